# SPDX-License-Identifier: BSD-3-Clause
# Alerts for detour.  critical: I/O is stalled, will be soon, or its state is
# unknown.  warning: I/O works, with less redundancy.
#
# One cause on one host is one alert, however many LUNs it affects; the
# annotation luns names them.  For an alert per LUN, use detour:lun_fault.
#
# The job is called "detour", as in scrape.yml.

groups:
  - name: detour
    rules:
      # ---- which LUN has which fault ---------------------------------------
      - record: detour:lun_fault
        labels: {fault: redirected}
        expr: >-
          group by (job, instance, lun)
          (detour_route_state{state="redirected"} == 1)

      - record: detour:lun_fault
        labels: {fault: redirected_too_long}
        expr: >-
          group by (job, instance, lun)
          (detour_route_state{state="redirected"} == 1 and on
          (job, instance, process, lun, client) detour_route_state_age_seconds >
          on (job, instance) group_left () (detour_redirect_alarm_seconds > 0))

      # A route stays on lost paths while no peer is better off.
      - record: detour:lun_fault
        labels: {fault: stalled}
        expr: >-
          group by (job, instance, lun)
          (detour_route_state{state="queueing"} == 1 or
          (detour_route_state{state="local"} == 1 and on
          (job, instance, process, lun, client)
          detour_lun_verdict{state="lost"} == 1))

      # In any state, so that it covers a failover that keeps being retried.
      - record: detour:lun_fault
        labels: {fault: queued}
        expr: >-
          group by (job, instance, lun) (detour_queue_oldest_wait_seconds >= 5)

      - record: detour:lun_fault
        labels: {fault: hung}
        expr: >-
          group by (job, instance, lun) (detour_inflight_oldest_seconds >= 30)

      - record: detour:lun_fault
        labels: {fault: flapping}
        expr: >-
          group by (job, instance, lun) (sum without (state, cause)
          (increase(detour_route_changes_total{state="redirected"}[1h])) > 4)

      - record: detour:lun_fault
        labels: {fault: damped}
        expr: group by (job, instance, lun) (detour_route_latched == 1)

      - record: detour:lun_fault
        labels: {fault: no_peer}
        expr: >-
          group by (job, instance, lun) (max without (peer)
          (detour_peer_ready) == 0)

      - record: detour:lun_fault
        labels: {fault: degraded}
        expr: >-
          group by (job, instance, lun)
          (detour_lun_verdict{state="degraded"} == 1)

      - record: detour:lun_fault
        labels: {fault: slow}
        expr: >-
          group by (job, instance, lun) (detour_lun_verdict{state="slow"} == 1)

      - record: detour:lun_fault
        labels: {fault: paths_down}
        expr: >-
          group by (job, instance, lun) (detour_lun_verdict{state="lost"} == 1)

      - record: detour:lun_fault
        labels: {fault: fence_failed}
        expr: >-
          group by (job, instance, lun)
          (increase(detour_proxy_fences_total{result="failed"}[15m]) > 0)

      # This and the next one are expected while all paths are down.
      - record: detour:lun_fault
        labels: {fault: fenced}
        expr: >-
          group by (job, instance, lun)
          (detour_registration_state{state="fenced"} == 1 unless on
          (job, instance, lun) detour_lun_verdict{state="lost"} == 1)

      - record: detour:lun_fault
        labels: {fault: abandoned_writes}
        expr: >-
          group by (job, instance, lun)
          (detour_orphan_requests{operation="write"} > 0 unless on
          (job, instance, lun) detour_lun_verdict{state="lost"} == 1)

      - record: detour:lun_fault
        labels: {fault: not_reserved}
        expr: >-
          group by (job, instance, lun)
          (detour_reservation_state{state=~"pending|disabled"} == 1)

      - record: detour:lun_fault
        labels: {fault: multipath_queues}
        expr: group by (job, instance, lun) (detour_map_queues > 0)

      # ---- alerts about LUNs -----------------------------------------------
      - alert: DetourRedirected
        expr: count without (lun) (detour:lun_fault{fault="redirected"})
        labels: {severity: warning}
        annotations:
          summary: >-
            I/O to {{ $value }} LUN(s) is redirected on {{ $labels.instance }}
          description: >-
            The I/O goes through a peer. Latency is higher, and the VMs depend
            on that peer. Run `detourctl status` on the host for the cause.
          # The first 20.  Padding the final number gives the natural order.
          luns: &luns >-
            {{- $q := printf "detour:lun_fault{instance=%q,fault=%q}"
            $labels.instance $labels.fault -}}
            {{- $r := `label_replace(%s, "order", "%s", "lun", "%s")` -}}
            {{- $q = printf $r $q "$1" "(.*)" -}}
            {{- $q = printf $r $q "${1}00$2" "(.*[^0-9])([0-9])" -}}
            {{- $q = printf $r $q "${1}0$2" "(.*[^0-9])([0-9]{2})" -}}
            {{- range $i, $s := query $q | sortByLabel "order" -}}
            {{- if eq $i 20 }}, ...{{ else if lt $i 20 -}}
            {{- if $i }}, {{ end }}{{ $s.Labels.lun }}{{ end -}}
            {{- end -}}
          runbook_url: https://example.org/detour/docs/monitoring.md#detourredirected

      - alert: DetourRedirectedTooLong
        expr: >-
          count without (lun) (detour:lun_fault{fault="redirected_too_long"})
        labels: {severity: critical}
        annotations:
          summary: >-
            No failback of {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            I/O has been redirected for longer than redirect_alarm. Restore the
            host's paths. After a manual redirect, run `detourctl return LUN`.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourredirectedtoolong

      - alert: DetourQueueing
        expr: count without (lun) (detour:lun_fault{fault="stalled"})
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: >-
            I/O to {{ $value }} LUN(s) is stalled on {{ $labels.instance }}
          description: >-
            Neither the local paths nor a peer can reach the LUNs. VMs hang
            until one of them recovers. Run `detourctl status` on the host.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourqueueing

      - alert: DetourRequestsWait
        expr: count without (lun) (detour:lun_fault{fault="queued"})
        labels: {severity: critical}
        annotations:
          summary: >-
            Requests to {{ $value }} LUN(s) are queued on {{ $labels.instance }}
          description: >-
            A request has waited at least 5 s for a route. Run `detourctl
            status` on the host.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourrequestswait

      - alert: DetourRequestUnanswered
        expr: count without (lun) (detour:lun_fault{fault="hung"})
        labels: {severity: warning}
        annotations:
          summary: >-
            Requests to {{ $value }} LUN(s) do not complete on
            {{ $labels.instance }}
          description: >-
            A request has been in flight for at least 30 s, when guests begin to
            time out. Check the array and the SAN.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourrequestunanswered

      - alert: DetourFlapping
        expr: count without (lun) (detour:lun_fault{fault="flapping"})
        labels: {severity: warning}
        annotations:
          summary: >-
            The route of {{ $value }} LUN(s) is flapping on
            {{ $labels.instance }}
          description: >-
            More than 4 failovers within an hour. Each one stalls I/O briefly.
            Run `detourctl redirect LUN` until the paths are fixed.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourflapping

      - alert: DetourLatched
        expr: count without (lun) (detour:lun_fault{fault="damped"})
        labels: {severity: warning}
        annotations:
          summary: >-
            Flap damping prevents failback of {{ $value }} LUN(s) on
            {{ $labels.instance }}
          description: >-
            Fix the host's paths, then run `detourctl return LUN`. Failback is
            automatic once the paths have been stable for an hour.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourlatched

      - alert: DetourNoRedundancy
        expr: count without (lun) (detour:lun_fault{fault="no_peer"})
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: >-
            No failover for {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            No peer is ready. I/O stalls if the local paths fail. Run `detourctl
            peers` on the host.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detournoredundancy

      - alert: DetourPathsDegraded
        expr: count without (lun) (detour:lun_fault{fault="degraded"})
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: >-
            Degraded paths to {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            A path has failed, or a probe has timed out. Run `detourctl paths`
            on the host.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourpathsdegraded

      - alert: DetourPathsSlow
        expr: count without (lun) (detour:lun_fault{fault="slow"})
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: >-
            Slow paths to {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            Probes take far longer than in the previous hour. If other hosts are
            not slow, migrate the VMs, run `detourctl redirect LUN`, or set
            redirect_when_slow.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourpathsslow

      - alert: DetourPathsLost
        expr: count without (lun) (detour:lun_fault{fault="paths_down"})
        for: 5s
        labels: {severity: warning}
        annotations:
          summary: >-
            All paths down for {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            Check the host's HBAs, cables and zoning with `detourctl paths`.
            DetourQueueing fires as well if VMs are stalled.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourpathslost

      - alert: DetourFenceFailed
        expr: count without (lun) (detour:lun_fault{fault="fence_failed"})
        labels: {severity: critical}
        annotations:
          summary: >-
            Fencing failed for {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            The proxy could not fence a peer, so that peer's failover is
            blocked. The proxy's log has the array's response.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourfencefailed

      - alert: DetourFenced
        expr: count without (lun) (detour:lun_fault{fault="fenced"})
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} is fenced from {{ $value }} LUN(s)
          description: >-
            The host's key was preempted, and the host has not registered again
            although it has working paths. Check the logs of its plugins and
            proxy.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourfenced

      - alert: DetourOrphans
        expr: >-
          count without (lun) (detour:lun_fault{fault="abandoned_writes"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            Abandoned writes to {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            Timed-out writes may still reach the LUN. Overlapping writes block
            until they complete or are fenced. Run `detourctl status --long` on
            the host.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourorphans

      - alert: DetourNotReserved
        expr: count without (lun) (detour:lun_fault{fault="not_reserved"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            No reservation on {{ $value }} LUN(s) on {{ $labels.instance }}
          description: >-
            Failover cannot fence, so it waits for writes in flight. `detourctl
            status` on the host names the hosts that have not registered.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detournotreserved

      - alert: DetourMapQueues
        expr: >-
          count without (lun) (detour:lun_fault{fault="multipath_queues"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Multipath queues I/O to {{ $value }} LUN(s) on
            {{ $labels.instance }}
          description: >-
            With all paths down, I/O would wait in the kernel and delay the
            failover. Set no_path_retry fail in multipath.conf.
          luns: *luns
          runbook_url: https://example.org/detour/docs/monitoring.md#detourmapqueues

      # ---- alerts about hosts and certificates -----------------------------
      - alert: DetourProxyAbsent
        expr: >-
          detour_build_info unless on (job, instance)
          detour_process_up{process="proxy"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            detour-proxy is not running on {{ $labels.host }}
          description: >-
            No peer can fail over through this host. Start detour-proxy.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourproxyabsent

      - alert: DetourDeviceDisconnected
        expr: detour_device_state{state="disconnected"} == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            /dev/detour/{{ $labels.device }} is disconnected on
            {{ $labels.instance }}
          description: >-
            Its users get I/O errors until they close it. Run `detourctl status`
            on the host.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourdevicedisconnected

      - alert: DetourHealthDown
        expr: up{job="detour"} == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: >-
            No response from detour-health on {{ $labels.instance }}
          description: >-
            The state of the host's storage is unknown. Check the host, the
            network and the service.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourhealthdown

      - alert: DetourProcessSilent
        expr: count by (job, instance) (detour_process_up == 0)
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: >-
            No response from {{ $value }} process(es) on {{ $labels.instance }}
          description: >-
            A plugin or the proxy has exited or hangs. A VM whose plugin is down
            has no disk. `detourctl status` on the host names the processes.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourprocesssilent

      # A short-lived certificate or CRL is due in the last third of its lifetime,
      # and critical in the last seventh of that.
      - alert: DetourCertificateEndsSoon
        expr: >-
          (detour_certificate_not_after_timestamp_seconds - time()) / 86400 < 14
          unless detour_certificate_renewal_timestamp_seconds > time()
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.certificate }} expires soon on {{ $labels.instance }}
          description: >-
            It expires in {{ $value | printf "%.1f" }} days. Renew the
            certificate or CRL.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourcertificateendssoon

      - alert: DetourCertificateEnds
        expr: >-
          (detour_certificate_not_after_timestamp_seconds - time()) / 86400 < 2
          unless (detour_certificate_not_after_timestamp_seconds - time()) * 7 >
          detour_certificate_not_after_timestamp_seconds -
          detour_certificate_renewal_timestamp_seconds
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.certificate }} is about to expire on
            {{ $labels.instance }}
          description: >-
            It expires in {{ $value | printf "%.1f" }} days. New peer
            connections then fail, and so does failover. Renew it now.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourcertificateends

      - alert: DetourTLSErrors
        expr: increase(detour_proxy_tls_errors_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The proxy on {{ $labels.instance }} rejects TLS connections
          description: >-
            A client keeps connecting without a valid certificate. The proxy's
            log has its address and the reason.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourtlserrors

      # DetourNoRedundancy covers an unreachable peer, when it matters.
      - alert: DetourLinkRefused
        expr: >-
          sum by (job, instance, peer, reason)
          (increase(detour_link_failures_total{reason!="unreachable"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.instance }} cannot connect to {{ $labels.peer }}
            ({{ $labels.reason }})
          description: >-
            certificate: the peer's certificate is invalid. refused: the peer
            rejects this host's, or is not a proxy. files: this host's TLS files
            are unreadable. Run `detourctl peers` on the host.
          runbook_url: https://example.org/detour/docs/monitoring.md#detourlinkrefused

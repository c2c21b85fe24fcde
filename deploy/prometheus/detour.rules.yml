# SPDX-License-Identifier: BSD-3-Clause
# Alerts for detour.  critical: I/O is stalled, will be soon, or its state is
# unknown.  warning: I/O works, with less redundancy.
#
# Each LUN has its own alert, so that routes and silences can match its labels.
# The alerts of one cause share their name, instance, and the annotations cause
# and description.  alertmanager.yml joins them into one notification.
#
# The job is called "detour", and the label instance is the host's name, as in
# scrape.yml.
#
# Each runbook_url names the manual as it is installed on the hosts.

groups:
  - name: detour
    # The delays of alertmanager.yml rely on this.  The default is a minute.
    interval: 5s
    rules:
      # ---- alerts about LUNs -----------------------------------------------
      - alert: DetourRedirected
        expr: detour_route_state{state="redirected"} == 1
        labels: {severity: warning}
        annotations:
          cause: I/O is redirected
          summary: >-
            I/O is redirected for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            The I/O goes through a peer. Latency is higher, and the VMs depend
            on that peer. Run `detourctl status` on the host for the cause.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourredirected

      - alert: DetourRedirectedTooLong
        expr: >-
          detour_route_state{state="redirected"} == 1 and on
          (job, instance, process, lun, client)
          detour_route_state_age_seconds > on (job, instance) group_left ()
          (detour_redirect_alarm_seconds > 0)
        labels: {severity: critical}
        annotations:
          cause: No failback
          summary: No failback for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            I/O has been redirected for longer than redirect_alarm. Restore the
            host's paths. After a manual redirect, run `detourctl return` for each LUN.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourredirectedtoolong

      # A route stays on lost paths while no peer is better off.
      - alert: DetourQueueing
        expr: >-
          max without (state) (detour_route_state{state="queueing"} == 1 or
          (detour_route_state{state="local"} == 1 and on
          (job, instance, process, lun, client)
          detour_lun_verdict{state="lost"} == 1))
        for: 10s
        labels: {state: queueing, severity: critical}
        annotations:
          cause: I/O is stalled
          summary: >-
            I/O is stalled for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            Neither the local paths nor a peer can reach the LUNs. VMs hang
            until one of them recovers. Run `detourctl status` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourqueueing

      - alert: DetourRequestsWait
        expr: detour_stall_seconds >= 5
        labels: {severity: warning}
        annotations:
          cause: Requests wait
          summary: >-
            Requests wait for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A VM's request has made no progress for 5 s. Run `detourctl status`
            on the host for the cause and the next step.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequestswait

      # The counter keeps it firing until it is sent, also after a stall that
      # has ended between two scrapes.
      - alert: DetourRequestUnanswered
        expr: >-
          detour_stall_seconds >= 30 or
          increase(detour_long_stalls_total[1m]) > 0
        labels: {severity: critical}
        annotations:
          cause: VMs are frozen
          summary: >-
            VMs are frozen for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A VM's request has made no progress for 30 s, when guests begin to
            time out. Run `detourctl status` on the host for the cause and the
            next step.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequestunanswered

      # Not after a stall that was critical: the fault lasts 15 minutes.
      - alert: DetourRecentStalls
        expr: >-
          max by (job, instance, lun) (detour_fault{aspect="stalls"}) unless on
          (job, instance, lun)
          max_over_time(ALERTS{alertname="DetourRequestUnanswered"}[16m])
        labels: {severity: warning}
        annotations:
          cause: Recent stalls
          summary: >-
            Recent stalls for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            VMs have waited for at least 20 s within an hour. Run `detourctl
            status` on the host for the incidents.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrecentstalls

      - alert: DetourPathUnstable
        expr: max by (job, instance, lun) (detour_fault{aspect="path_failures"})
        labels: {severity: warning}
        annotations:
          cause: Unstable path
          summary: >-
            Unstable path for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A path has failed at least three times within an hour. `detourctl
            paths` on the host names it. Check its cable, optics and switch port.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathunstable

      - alert: DetourRequestErrors
        expr: max by (job, instance, lun) (detour_fault{aspect="errors"})
        labels: {severity: critical}
        annotations:
          cause: I/O errors
          summary: >-
            I/O errors for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A VM got an error within the last 15 minutes, and may be paused. Run
            `detourctl status` on the host for the cause.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequesterrors

      - alert: DetourSocketMissing
        expr: max by (job, instance, lun) (detour_fault{aspect="listeners"})
        for: 30s
        labels: {severity: critical}
        annotations:
          cause: Missing socket
          summary: >-
            Missing socket for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            The file of a plugin's socket was removed, so no VM can connect.
            Restart the plugin's unit.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detoursocketmissing

      - alert: DetourLatched
        expr: detour_route_latched == 1
        labels: {severity: warning}
        annotations:
          cause: Flap damping prevents failback
          summary: >-
            Flap damping prevents failback for {{ $labels.lun }} on
            {{ $labels.instance }}
          description: >-
            Fix the host's paths, then run `detourctl return` for each LUN. Failback is
            automatic once the paths have been stable for an hour.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourlatched

      - alert: DetourNoRedundancy
        expr: >-
          max by (job, instance, process, lun, client) (detour_peer_ready) == 0
        for: 30s
        labels: {severity: warning}
        annotations:
          cause: No failover
          summary: No failover for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            No peer is ready. I/O stalls if the local paths fail. Run `detourctl
            peers` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detournoredundancy

      - alert: DetourPathsDegraded
        expr: >-
          max by (job, instance, lun)
          (detour_lun_verdict{state="degraded"}) == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          cause: Degraded paths
          summary: >-
            Degraded paths for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A path has failed, or a probe has timed out. Run `detourctl paths`
            on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathsdegraded

      - alert: DetourPathsSlow
        expr: >-
          max by (job, instance, lun) (detour_lun_verdict{state="slow"}) == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          cause: Slow paths
          summary: Slow paths for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            Probes take far longer than in the previous hour. If other hosts are
            not slow, migrate the VMs, run `detourctl redirect` for each LUN, or set
            redirect_when_slow.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathsslow

      - alert: DetourPathsLost
        expr: >-
          max by (job, instance, lun) (detour_lun_verdict{state="lost"}) == 1
        for: 5s
        labels: {severity: warning}
        annotations:
          cause: All paths down
          summary: >-
            All paths down for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            Check the host's links, its mapping on the array and its initiator name: `detourctl paths`.
            DetourQueueing fires as well if VMs are stalled.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathslost

      - alert: DetourFenceFailed
        expr: increase(detour_proxy_fences_total{result="failed"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          cause: Fencing failed
          summary: >-
            Fencing failed for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            The proxy could not fence a peer, so that peer's failover is
            blocked. The proxy's log has the array's response.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourfencefailed

      # This and the next one are expected while all paths are down.
      - alert: DetourStartBlocked
        expr: detour_fault{aspect="starts"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          cause: VM starts are blocked
          summary: VMs cannot start from {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A failed host's writes may still be in flight. Run
            `detourctl gone --any` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourstartblocked

      - alert: DetourFenced
        expr: >-
          max by (job, instance, lun)
          (detour_registration_state{state="fenced"}) == 1 unless on
          (job, instance, lun) detour_lun_verdict{state="lost"} == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          cause: The host is fenced
          summary: >-
            The host is fenced for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            The host's key was preempted, and the host has not registered again
            although it has working paths. Check the logs of its plugins and
            proxy.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourfenced

      - alert: DetourOrphans
        expr: >-
          max by (job, instance, lun)
          (detour_orphan_requests{operation="write"}) > 0 unless on
          (job, instance, lun) detour_lun_verdict{state="lost"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          cause: Abandoned writes
          summary: >-
            Abandoned writes for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            Timed-out writes may still reach the LUN. Overlapping writes block
            until they complete or are fenced. Run `detourctl status --long` on
            the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourorphans

      - alert: DetourNotReserved
        expr: >-
          max by (job, instance, lun)
          (detour_reservation_state{state=~"pending|disabled"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          cause: No reservation
          summary: >-
            No reservation for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            Failover cannot fence, so it waits for writes in flight. `detourctl
            status` on the host names the hosts that have not registered.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detournotreserved

      - alert: DetourMapQueues
        expr: max by (job, instance, lun) (detour_map_queues) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          cause: Multipath queues I/O
          summary: >-
            Multipath queues I/O for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            With all paths down, I/O would wait in the kernel and delay the
            failover. Set no_path_retry fail in multipath.conf.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourmapqueues

      - alert: DetourBypassed
        expr: max by (job, instance, lun) (detour_fault{aspect="bypass"})
        for: 1m
        labels: {severity: critical}
        annotations:
          cause: Volumes bypass detour
          summary: >-
            Volumes bypass detour for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            They get I/O errors when the paths fail. Run `detourctl init` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourbypassed

      # ---- alerts about hosts and certificates -----------------------------
      - alert: DetourSetupFault
        expr: max by (job, instance) (detour_fault{aspect="setup"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Setup fault on {{ $labels.instance }}
          description: >-
            The next failover or restart may fail. Run `detourctl status` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detoursetupfault

      # The fault is absent while the process is down.
      - alert: DetourRestarts
        expr: >-
          max by (job, instance, lun)
          (max_over_time(detour_fault{aspect="restarts"}[1m]))
        labels: {severity: warning}
        annotations:
          cause: Repeated crashes
          summary: >-
            Repeated crashes of {{ with $labels.lun }}a plugin for {{ . }}{{ else }}the
            proxy{{ end }} on {{ $labels.instance }}
          description: >-
            A service has crashed or was killed at least three times within an
            hour. `detourctl status` on the host names it. Read its journal.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrestarts

      - alert: DetourNetworkDown
        expr: max by (job, instance) (detour_fault{aspect="links"})
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: A peer network is down on {{ $labels.instance }}
          description: >-
            A peer responds on only some of its addresses. `detourctl status` on
            the host names the others. Restore that network.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detournetworkdown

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
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourproxyabsent

      - alert: DetourVhostDiskStopped
        expr: max by (job, instance, lun) (detour_fault{aspect="vhost"})
        for: 15s
        labels: {severity: critical}
        annotations:
          cause: Stopped disk
          summary: >-
            Stopped disk for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A VM's vhost-user disk completes no writes. Run `detourctl status`
            on the host for the cause.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourvhostdiskstopped

      - alert: DetourVhostDiskUnsafe
        expr: max by (job, instance, lun) (detour_fault{aspect=~"vhost_setup|vhost_hosts"})
        for: 1m
        labels: {severity: warning}
        annotations:
          cause: Misconfigured disk
          summary: >-
            Misconfigured disk for {{ $labels.lun }} on {{ $labels.instance }}
          description: >-
            A vhost-user disk overlaps another, differs between hosts, or is
            otherwise unsafe. Run `detourctl status` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourvhostdiskunsafe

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
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourdevicedisconnected

      - alert: DetourHealthDown
        expr: up{job="detour"} == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: >-
            No response from detour-health on {{ $labels.instance }}
          description: >-
            The state of the host's storage is unknown. Check the host, the
            network and the service. If the host is dead, power it off, and run
            `detourctl gone {{ $labels.instance }}` on another host before you
            restart its VMs by hand.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourhealthdown

      - alert: DetourProcessSilent
        expr: detour_process_up == 0
        for: 5s
        labels: {severity: critical}
        annotations:
          cause: No response
          summary: >-
            No response from {{ $labels.process }} on {{ $labels.instance }}
          description: >-
            A plugin or the proxy has exited or hangs. A VM whose plugin is down
            has no disk. `detourctl status` on the host names the processes.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourprocesssilent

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
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcertificateendssoon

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
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcertificateends

      - alert: DetourStateDirectory
        expr: max by (job, instance) (detour_fault{aspect="statedir"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            The state directory on {{ $labels.instance }} is nearly full or unwritable
          description: >-
            Failover must write to it. Run `detourctl status` on the host.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourstatedirectory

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
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourtlserrors

      # Every check that fails has a critical alert.  This one leaves out only
      # those that have their own, and a device whose plugin is down.
      - alert: DetourCheckFails
        expr: >-
          detour_failure{aspect!~"queue|errors|listeners|vhost",
          state!~"queueing|local|redirected|silent|disconnected"}
          unless (detour_failure{aspect="device"} and on (job, instance, lun)
          detour_failure{aspect="process", lun!=""})
          unless on (job, instance, source) label_replace(
          ALERTS{alertname="DetourCertificateEnds"},
          "source", "$1", "certificate", "(.*)")
        for: 15s
        labels: {severity: critical}
        annotations:
          cause: A check fails
          summary: >-
            The check "{{ $labels.aspect }}" of {{ $labels.source }} fails on
            {{ $labels.instance }}
          description: >-
            Run `detourctl status` on the host for the cause and the next step.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcheckfails

      # So has every warning, unless the host has an alert already.
      - alert: DetourOtherFault
        expr: >-
          max by (job, instance, aspect) (detour_fault{aspect!="stalls"})
          unless on (job, instance)
          ALERTS{alertname=~"Detour.+", alertname!="DetourOtherFault"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The check "{{ $labels.aspect }}" does not pass on {{ $labels.instance }}
          description: Run `detourctl status` on the host for the cause.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourotherfault

  # These read many samples.
  - name: detour-slow
    interval: 1m
    rules:
      - alert: DetourFlapping
        expr: >-
          sum without (state, cause)
          (increase(detour_route_changes_total{state="redirected"}[1h])) > 4
        labels: {severity: warning}
        annotations:
          cause: The route is flapping
          summary: >-
            The route is flapping for {{ $labels.lun }} on
            {{ $labels.instance }}
          description: >-
            More than 4 failovers within an hour. Each one stalls I/O briefly.
            Run `detourctl redirect` for each LUN until the paths are fixed.
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourflapping

      # DetourNoRedundancy covers an unreachable peer, when it matters.
      - alert: DetourLinkRefused
        expr: >-
          sum by (job, instance, process, lun, client, peer, reason)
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
          runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourlinkrefused

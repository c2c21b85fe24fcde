# SPDX-License-Identifier: BSD-3-Clause
# promtool test rules: each alert fires when it should, not before, and not for
# what is well.

rule_files: [detour.rules.yml]
evaluation_interval: 5s

tests:
  # ---- where the I/O goes ---------------------------------------------------
  - name: a detour is a warning at once, and critical after redirect_alarm
    interval: 5s
    input_series:
      - series: 'detour_redirect_alarm_seconds{job="detour",instance="h1"}'
        values: "600x240"
      # from 1 min to 16 min
      - series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="redirected"}'
        values: "0x11 1x179 0x20"
      - series: 'detour_route_state_age_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "900x11 0+5x179 0+5x20"
    alert_rule_test:
      - {alertname: DetourRedirected, eval_time: 55s, exp_alerts: []}
      - alertname: DetourRedirected
        eval_time: 1m
        exp_alerts: &redirected
          - exp_labels: {severity: warning, job: detour, instance: h1, process: p, lun: v, client: a, state: redirected}
            exp_annotations:
              cause: I/O is redirected
              summary: "I/O is redirected for v on h1"
              description: "The I/O goes through a peer. Latency is higher, and the VMs depend on that peer. Run `detourctl status` on the host for the cause."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourredirected
      - {alertname: DetourRedirected, eval_time: 15m, exp_alerts: *redirected}
      - {alertname: DetourRedirected, eval_time: 16m, exp_alerts: []}
      - {alertname: DetourRedirectedTooLong, eval_time: 30s, exp_alerts: []}
      - {alertname: DetourRedirectedTooLong, eval_time: 11m, exp_alerts: []}
      - alertname: DetourRedirectedTooLong
        eval_time: 11m5s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, process: p, lun: v, client: a, state: redirected}
            exp_annotations:
              cause: No failback
              summary: "No failback for v on h1"
              description: "I/O has been redirected for longer than redirect_alarm. Restore the host's paths. After a manual redirect, run `detourctl return` for each LUN."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourredirectedtoolong
      - {alertname: DetourRedirectedTooLong, eval_time: 16m, exp_alerts: []}

  - name: queueing is critical, but not the moment of a start
    interval: 5s
    input_series:
      - series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="queueing"}'
        values: "1 0x10 1x10 0x10"
    alert_rule_test:
      - {alertname: DetourQueueing, eval_time: 0s, exp_alerts: []}
      - {alertname: DetourQueueing, eval_time: 20s, exp_alerts: []}
      - {alertname: DetourQueueing, eval_time: 1m, exp_alerts: []}
      - alertname: DetourQueueing
        eval_time: 1m10s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, process: p, lun: v, client: a, state: queueing}
            exp_annotations:
              cause: I/O is stalled
              summary: "I/O is stalled for v on h1"
              description: "Neither the local paths nor a peer can reach the LUNs. VMs hang until one of them recovers. Run `detourctl status` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourqueueing
      - {alertname: DetourQueueing, eval_time: 2m, exp_alerts: []}

  - name: a stall warns after 5 s, and is critical after 30 s
    interval: 5s
    input_series:
      - series: 'detour_stall_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "4.9 9.9 29.9 34.9 0"
      - series: 'detour_queue_oldest_wait_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "99x4"
    alert_rule_test:
      - {alertname: DetourRequestsWait, eval_time: 0s, exp_alerts: []}
      - alertname: DetourRequestsWait
        eval_time: 5s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, process: p, lun: v, client: a}
            exp_annotations:
              cause: Requests wait
              summary: 'Requests wait for v on h1'
              description: "A VM's request has made no progress for 5 s. Run `detourctl status` on the host for the cause and the next step."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequestswait
      - {alertname: DetourRequestUnanswered, eval_time: 10s, exp_alerts: []}
      - alertname: DetourRequestUnanswered
        eval_time: 15s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, process: p, lun: v, client: a}
            exp_annotations:
              cause: VMs are frozen
              summary: 'VMs are frozen for v on h1'
              description: "A VM's request has made no progress for 30 s, when guests begin to time out. Run `detourctl status` on the host for the cause and the next step."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequestunanswered
      - {alertname: DetourRequestsWait, eval_time: 20s, exp_alerts: []}
      - {alertname: DetourRequestUnanswered, eval_time: 20s, exp_alerts: []}

  - name: a long stall that no scrape saw is critical, and is not reported again
    interval: 5s
    input_series:
      - series: 'detour_long_stalls_total{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0x3 1x200"
      - series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="stalls",status="warn"}'
        values: "_x3 1x180 stale"
    alert_rule_test:
      - alertname: DetourRequestUnanswered
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, process: p, lun: v, client: a}
            exp_annotations:
              cause: VMs are frozen
              summary: 'VMs are frozen for v on h1'
              description: "A VM's request has made no progress for 30 s, when guests begin to time out. Run `detourctl status` on the host for the cause and the next step."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequestunanswered
      - {alertname: DetourRequestUnanswered, eval_time: 2m, exp_alerts: []}
      - {alertname: DetourRecentStalls, eval_time: 15m, exp_alerts: []}
      - {alertname: DetourOtherFault, eval_time: 15m, exp_alerts: []}

  - name: events that were long or have recurred
    interval: 5s
    input_series:
      - series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="stalls",status="warn"}'
        values: "1x10"
      - series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="path_failures",status="warn"}'
        values: "1x10"
      - series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="links",status="warn"}'
        values: "1x10"
      - series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="restarts",status="warn"}'
        values: "1 stale"
      - series: 'detour_fault{job="detour",instance="h1",aspect="restarts",status="warn"}'
        values: "1x10"
    alert_rule_test:
      - alertname: DetourRecentStalls
        eval_time: 0s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Recent stalls
              summary: 'Recent stalls for v on h1'
              description: "VMs have waited for at least 20 s within an hour. Run `detourctl status` on the host for the incidents."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrecentstalls
      - alertname: DetourPathUnstable
        eval_time: 0s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Unstable path
              summary: 'Unstable path for v on h1'
              description: "A path has failed at least three times within an hour. `detourctl paths` on the host names it. Check its cable, optics and switch port."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathunstable
      - alertname: DetourRestarts
        eval_time: 45s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Repeated crashes
              summary: 'Repeated crashes of a plugin for v on h1'
              description: "A service has crashed or was killed at least three times within an hour. `detourctl status` on the host names it. Read its journal."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrestarts
          - exp_labels: {severity: warning, job: detour, instance: h1}
            exp_annotations:
              cause: Repeated crashes
              summary: 'Repeated crashes of the proxy on h1'
              description: "A service has crashed or was killed at least three times within an hour. `detourctl status` on the host names it. Read its journal."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrestarts
      - {alertname: DetourNetworkDown, eval_time: 25s, exp_alerts: []}
      - alertname: DetourNetworkDown
        eval_time: 30s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1}
            exp_annotations:
              summary: 'A peer network is down on h1'
              description: "A peer responds on only some of its addresses. `detourctl status` on the host names the others. Restore that network."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detournetworkdown

  - name: a check that fails is critical, unless its cause has another alert
    interval: 5s
    input_series:
      - series: 'detour_failure{job="detour",instance="h1",lun="v",aspect="process",source="unit",state="absent"}'
        values: "1x10"
      - series: 'detour_failure{job="detour",instance="h1",lun="v",aspect="device",source="dv",state="waiting"}'
        values: "1x10"
      - series: 'detour_failure{job="detour",instance="h1",lun="w",aspect="device",source="dw",state="waiting"}'
        values: "1x10"
      - series: 'detour_failure{job="detour",instance="h1",aspect="certificate",source="cert"}'
        values: "1x10"
      - series: 'detour_failure{job="detour",instance="h1",aspect="certificate",source="crl"}'
        values: "1x10"
      - series: 'detour_failure{job="detour",instance="h1",lun="x",aspect="process",source="p",state="silent"}'
        values: "1x10"
      - series: 'detour_failure{job="detour",instance="h1",lun="x",aspect="queue",source="p"}'
        values: "1x10"
      - series: 'detour_certificate_not_after_timestamp_seconds{job="detour",instance="h1",certificate="crl"}'
        values: "0x10"
    alert_rule_test:
      - {alertname: DetourCheckFails, eval_time: 10s, exp_alerts: []}
      - alertname: DetourCheckFails
        eval_time: 15s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: v, aspect: process, source: unit, state: absent}
            exp_annotations:
              cause: A check fails
              summary: 'The check "process" of unit fails on h1'
              description: "Run `detourctl status` on the host for the cause and the next step."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcheckfails
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: w, aspect: device, source: dw, state: waiting}
            exp_annotations:
              cause: A check fails
              summary: 'The check "device" of dw fails on h1'
              description: "Run `detourctl status` on the host for the cause and the next step."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcheckfails
          - exp_labels: {severity: critical, job: detour, instance: h1, aspect: certificate, source: cert}
            exp_annotations:
              cause: A check fails
              summary: 'The check "certificate" of cert fails on h1'
              description: "Run `detourctl status` on the host for the cause and the next step."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcheckfails

  - name: a route that is latched
    interval: 5s
    input_series:
      - series: 'detour_route_latched{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0x11 1x12 0x12"
    alert_rule_test:
      - {alertname: DetourLatched, eval_time: 55s, exp_alerts: []}
      - alertname: DetourLatched
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, process: p, lun: v, client: a}
            exp_annotations:
              cause: Flap damping prevents failback
              summary: "Flap damping prevents failback for v on h1"
              description: "Fix the host's paths, then run `detourctl return` for each LUN. Failback is automatic once the paths have been stable for an hour."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourlatched
      - {alertname: DetourLatched, eval_time: 2m10s, exp_alerts: []}

  # ---- what stands between us and an outage ---------------------------------
  - name: no peer is ready
    interval: 5s
    input_series:
      - series: 'detour_peer_ready{job="detour",instance="h1",process="p",lun="v",client="a",peer="h2"}'
        values: "1x5 0x20 1x20"
      - series: 'detour_peer_ready{job="detour",instance="h1",process="p",lun="v",client="a",peer="h3"}'
        values: "0x60"
    alert_rule_test:
      - {alertname: DetourNoRedundancy, eval_time: 25s, exp_alerts: []}
      - {alertname: DetourNoRedundancy, eval_time: 55s, exp_alerts: []}
      - alertname: DetourNoRedundancy
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, process: p, lun: v, client: a}
            exp_annotations:
              cause: No failover
              summary: "No failover for v on h1"
              description: "No peer is ready. I/O stalls if the local paths fail. Run `detourctl peers` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detournoredundancy
      - {alertname: DetourNoRedundancy, eval_time: 3m, exp_alerts: []}

  - name: a host without a proxy
    interval: 5s
    input_series:
      - {series: 'detour_build_info{job="detour",instance="h1",host="h1"}', values: "1x60"}
      - {series: 'detour_build_info{job="detour",instance="h2",host="h2"}', values: "1x60"}
      - series: 'detour_process_up{job="detour",instance="h1",process="proxy"}'
        values: "1x5 stale _x13 1x20"
      # one that is silent is told by DetourProcessSilent
      - series: 'detour_process_up{job="detour",instance="h2",process="proxy"}'
        values: "0x60"
    alert_rule_test:
      - {alertname: DetourProxyAbsent, eval_time: 1m25s, exp_alerts: []}
      - alertname: DetourProxyAbsent
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, host: h1}
            exp_annotations:
              summary: "detour-proxy is not running on h1"
              description: "No peer can fail over through this host. Start detour-proxy."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourproxyabsent
      - {alertname: DetourProxyAbsent, eval_time: 2m, exp_alerts: []}

  # told by two processes: one alert
  - name: paths that fail
    interval: 5s
    input_series:
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="degraded"}'
        values: "0x5 1x6 0x60"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="proxy",lun="v",state="degraded"}'
        values: "0x5 1x10 0x60"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="lost"}'
        values: "0x15 1x10 0x60"
    alert_rule_test:
      - {alertname: DetourPathsDegraded, eval_time: 55s, exp_alerts: []}
      - alertname: DetourPathsDegraded
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Degraded paths
              summary: "Degraded paths for v on h1"
              description: "A path has failed, or a probe has timed out. Run `detourctl paths` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathsdegraded
      - {alertname: DetourPathsDegraded, eval_time: 2m, exp_alerts: []}
      - {alertname: DetourPathsLost, eval_time: 1m20s, exp_alerts: []}
      - alertname: DetourPathsLost
        eval_time: 1m25s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: All paths down
              summary: "All paths down for v on h1"
              description: "Check the host's links, its mapping on the array and its initiator name: `detourctl paths`. DetourQueueing fires as well if VMs are stalled."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathslost
      - {alertname: DetourPathsLost, eval_time: 3m, exp_alerts: []}

  # ---- who may write --------------------------------------------------------
  - name: slow paths
    interval: 5s
    input_series:
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="slow"}'
        values: "0x5 1x20 0x20"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="proxy",lun="v",state="slow"}'
        values: "0x8 1x17 0x20"
    alert_rule_test:
      - {alertname: DetourPathsSlow, eval_time: 55s, exp_alerts: []}
      - alertname: DetourPathsSlow
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Slow paths
              summary: "Slow paths for v on h1"
              description: "Probes take far longer than in the previous hour. If other hosts are not slow, migrate the VMs, run `detourctl redirect` for each LUN, or set redirect_when_slow."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourpathsslow
      - {alertname: DetourPathsSlow, eval_time: 2m30s, exp_alerts: []}

  - name: a fence that failed
    interval: 5s
    input_series:
      - series: 'detour_proxy_fences_total{job="detour",instance="h1",process="proxy",lun="v",result="failed"}'
        values: "0x12 1x400"
    alert_rule_test:
      - {alertname: DetourFenceFailed, eval_time: 1m, exp_alerts: []}
      - alertname: DetourFenceFailed
        eval_time: 1m5s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, process: proxy, lun: v, result: failed}
            exp_annotations:
              cause: Fencing failed
              summary: "Fencing failed for v on h1"
              description: "The proxy could not fence a peer, so that peer's failover is blocked. The proxy's log has the array's response."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourfencefailed
      - {alertname: DetourFenceFailed, eval_time: 20m, exp_alerts: []}

  - name: a host that stays fenced
    interval: 5s
    input_series:
      - series: 'detour_registration_state{job="detour",instance="h1",process="p",lun="v",client="a",state="fenced"}'
        values: "0x5 1x3 0x5 1x10 0x10"
    alert_rule_test:
      - {alertname: DetourFenced, eval_time: 45s, exp_alerts: []}
      - alertname: DetourFenced
        eval_time: 1m50s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: The host is fenced
              summary: "The host is fenced for v on h1"
              description: "The host's key was preempted, and the host has not registered again although it has working paths. Check the logs of its plugins and proxy."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourfenced
      - {alertname: DetourFenced, eval_time: 2m30s, exp_alerts: []}

  - name: writes that were given up
    interval: 5s
    input_series:
      - series: 'detour_orphan_requests{job="detour",instance="h1",process="p",lun="v",client="a",operation="write"}'
        values: "0 3x20 0x20"
    alert_rule_test:
      - {alertname: DetourOrphans, eval_time: 1m, exp_alerts: []}
      - alertname: DetourOrphans
        eval_time: 1m5s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Abandoned writes
              summary: "Abandoned writes for v on h1"
              description: "Timed-out writes may still reach the LUN. Overlapping writes block until they complete or are fenced. Run `detourctl status --long` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourorphans
      - {alertname: DetourOrphans, eval_time: 2m, exp_alerts: []}

  # ---- who knows ------------------------------------------------------------
  - name: a host and a process that are silent
    interval: 5s
    input_series:
      - {series: 'up{job="detour",instance="h1"}', values: "1 0x10 1x10"}
      - {series: 'up{job="other",instance="h1"}', values: "0x20"}
      - series: 'detour_process_up{job="detour",instance="h2",process="p"}'
        values: "1 0x10 1x10"
    alert_rule_test:
      - {alertname: DetourHealthDown, eval_time: 15s, exp_alerts: []}
      - alertname: DetourHealthDown
        eval_time: 20s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1}
            exp_annotations:
              summary: "No response from detour-health on h1"
              description: "The state of the host's storage is unknown. Check the host, the network and the service. If the host is dead, power it off, and run `detourctl gone h1` on another host before you restart its VMs by hand."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourhealthdown
      - {alertname: DetourHealthDown, eval_time: 1m30s, exp_alerts: []}
      - {alertname: DetourProcessSilent, eval_time: 5s, exp_alerts: []}
      - alertname: DetourProcessSilent
        eval_time: 10s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h2, process: p}
            exp_annotations:
              cause: No response
              summary: "No response from p on h2"
              description: "A plugin or the proxy has exited or hangs. A VM whose plugin is down has no disk. `detourctl status` on the host names the processes."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourprocesssilent
      - {alertname: DetourProcessSilent, eval_time: 1m30s, exp_alerts: []}

  - name: I/O errors
    interval: 5s
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="errors",status="fail"}', values: "1x10 stale"}
      - {series: 'detour_fault{job="detour",instance="h1",lun="w",aspect="probe",status="warn"}', values: "1x20"}
    alert_rule_test:
      - alertname: DetourRequestErrors
        eval_time: 30s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: I/O errors
              summary: "I/O errors for v on h1"
              description: "A VM got an error within the last 15 minutes, and may be paused. Run `detourctl status` on the host for the cause."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourrequesterrors
      - {alertname: DetourRequestErrors, eval_time: 1m, exp_alerts: []}

  - name: Missing socket
    interval: 5s
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="listeners",status="fail"}', values: "1x10 stale"}
      - {series: 'detour_fault{job="detour",instance="h1",lun="w",aspect="probe",status="warn"}', values: "1x20"}
    alert_rule_test:
      - alertname: DetourSocketMissing
        eval_time: 30s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Missing socket
              summary: "Missing socket for v on h1"
              description: "The file of a plugin's socket was removed, so no VM can connect. Restart the plugin's unit."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detoursocketmissing
      - {alertname: DetourSocketMissing, eval_time: 1m, exp_alerts: []}

  - name: peers whose certificates are not accepted
    interval: 5s
    input_series:
      # from 1 min to 11 min, an attempt each second
      - series: 'detour_link_failures_total{job="detour",instance="h1",process="p",lun="v",client="a",peer="h2",reason="certificate"}'
        values: "0x12 0+5x120 600x120"
      # one that is restarted, once
      - series: 'detour_link_failures_total{job="detour",instance="h1",process="p",lun="v",client="a",peer="h2",reason="refused"}'
        values: "0x12 1x240"
      # one that is switched off
      - series: 'detour_link_failures_total{job="detour",instance="h1",process="p",lun="v",client="a",peer="h3",reason="unreachable"}'
        values: "0+5x252"
    alert_rule_test:
      - {alertname: DetourLinkRefused, eval_time: 6m, exp_alerts: []}
      - alertname: DetourLinkRefused
        eval_time: 6m30s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, process: p, lun: v, client: a, peer: h2, reason: certificate}
            exp_annotations:
              summary: "h1 cannot connect to h2 (certificate)"
              description: "certificate: the peer's certificate is invalid. refused: the peer rejects this host's, or is not a proxy. files: this host's TLS files are unreadable. Run `detourctl peers` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourlinkrefused
      - {alertname: DetourLinkRefused, eval_time: 17m, exp_alerts: []}

  - name: Stopped disk
    interval: 5s
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="vhost"}', values: "1x20"}
    alert_rule_test:
      - {alertname: DetourVhostDiskStopped, eval_time: 5s, exp_alerts: []}
      - alertname: DetourVhostDiskStopped
        eval_time: 90s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Stopped disk
              summary: "Stopped disk for v on h1"
              description: "A VM's vhost-user disk completes no writes. Run `detourctl status` on the host for the cause."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourvhostdiskstopped

  - name: Misconfigured disk
    interval: 5s
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="vhost_hosts"}', values: "1x20"}
    alert_rule_test:
      - {alertname: DetourVhostDiskUnsafe, eval_time: 5s, exp_alerts: []}
      - alertname: DetourVhostDiskUnsafe
        eval_time: 90s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Misconfigured disk
              summary: "Misconfigured disk for v on h1"
              description: "A vhost-user disk overlaps another, differs between hosts, or is otherwise unsafe. Run `detourctl status` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourvhostdiskunsafe

  - name: the state directory is nearly full
    interval: 5s
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",aspect="statedir",status="warn"}', values: "1x20"}
    alert_rule_test:
      - {alertname: DetourStateDirectory, eval_time: 30s, exp_alerts: []}
      - alertname: DetourStateDirectory
        eval_time: 90s
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1}
            exp_annotations:
              summary: "The state directory on h1 is nearly full or unwritable"
              description: "Failover must write to it. Run `detourctl status` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourstatedirectory

  - name: a start that stays blocked
    interval: 5s
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="starts",status="warn"}', values: "1x10"}
    alert_rule_test:
      - {alertname: DetourStartBlocked, eval_time: 25s, exp_alerts: []}
      - alertname: DetourStartBlocked
        eval_time: 30s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: v, aspect: starts, status: warn}
            exp_annotations:
              cause: VM starts are blocked
              summary: "VMs cannot start from v on h1"
              description: "A failed host's writes may still be in flight. Run `detourctl gone --any` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourstartblocked

  - name: a route that stays on lost paths is stalled
    interval: 5s
    input_series:
      - {series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="local"}', values: "1x10"}
      - {series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="lost"}', values: "1x10"}
    alert_rule_test:
      - alertname: DetourQueueing
        eval_time: 10s
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, process: p, lun: v, client: a, state: queueing}
            exp_annotations:
              cause: I/O is stalled
              summary: "I/O is stalled for v on h1"
              description: "Neither the local paths nor a peer can reach the LUNs. VMs hang until one of them recovers. Run `detourctl status` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourqueueing

  - name: each fault has one alert
    interval: 1m
    input_series:
      - {series: 'detour_fault{job="detour",instance="h1",lun="v",aspect="bypass",status="warn"}', values: "1x10"}
      - {series: 'detour_fault{job="detour",instance="h2",lun="v",aspect="setup",status="warn"}', values: "1x10"}
      - {series: 'detour_fault{job="detour",instance="h3",aspect="certificate",status="fail"}', values: "1x10"}
    alert_rule_test:
      - alertname: DetourBypassed
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Volumes bypass detour
              summary: Volumes bypass detour for v on h1
              description: "They get I/O errors when the paths fail. Run `detourctl init` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourbypassed
      - {alertname: DetourSetupFault, eval_time: 1m, exp_alerts: []}
      - alertname: DetourSetupFault
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h2}
            exp_annotations:
              summary: Setup fault on h2
              description: "The next failover or restart may fail. Run `detourctl status` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detoursetupfault
      - {alertname: DetourOtherFault, eval_time: 9m, exp_alerts: []}
      - alertname: DetourOtherFault
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h3, aspect: certificate}
            exp_annotations:
              summary: The check "certificate" does not pass on h3
              description: "Run `detourctl status` on the host for the cause."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourotherfault

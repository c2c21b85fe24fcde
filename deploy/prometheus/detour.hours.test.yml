# SPDX-License-Identifier: BSD-3-Clause
# The cases of detour.test.yml that span up to hours.  Evaluated every 5 s, they
# would keep promtool busy for a minute.

rule_files: [detour.rules.yml]
evaluation_interval: 1m

tests:
  - name: all is well
    interval: 5s
    input_series:
      - {series: 'up{job="detour",instance="h1"}', values: "1x840"}
      - series: 'detour_build_info{job="detour",instance="h1",host="h1"}'
        values: "1x840"
      - series: 'detour_redirect_alarm_seconds{job="detour",instance="h1"}'
        values: "600x840"
      - series: 'detour_process_up{job="detour",instance="h1",process="p"}'
        values: "1x840"
      - series: 'detour_process_up{job="detour",instance="h1",process="proxy"}'
        values: "1x840"
      - series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="local"}'
        values: "1x840"
      - series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="redirected"}'
        values: "0x840"
      - series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="queueing"}'
        values: "0x840"
      # local for long, which is no detour that takes long
      - series: 'detour_route_state_age_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0+5x840"
      # three times within each hour
      - series: 'detour_route_changes_total{job="detour",instance="h1",process="p",lun="v",client="a",state="redirected",cause="tick"}'
        values: "1x200 2x200 3x200 4x236"
      - series: 'detour_route_latched{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0x840"
      - series: 'detour_queue_oldest_wait_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0 1 2 3 4 4.9 0x840"
      - series: 'detour_inflight_oldest_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0 4.9x840"
      - series: 'detour_peer_ready{job="detour",instance="h1",process="p",lun="v",client="a",peer="h2"}'
        values: "1x840"
      - series: 'detour_peer_ready{job="detour",instance="h1",process="p",lun="v",client="a",peer="h3"}'
        values: "0x840"
      - series: 'detour_link_failures_total{job="detour",instance="h1",process="p",lun="v",client="a",peer="h2",reason="refused"}'
        values: "3x840"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="good"}'
        values: "1x840"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="degraded"}'
        values: "0x840"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="lost"}'
        values: "0x840"
      - series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v",client="a",state="slow"}'
        values: "0x840"
      - series: 'detour_registration_state{job="detour",instance="h1",process="p",lun="v",client="a",state="fenced"}'
        values: "0x840"
      - series: 'detour_orphan_requests{job="detour",instance="h1",process="p",lun="v",client="a",operation="write"}'
        values: "0x840"
      # reads that were given up harm nobody
      - series: 'detour_orphan_requests{job="detour",instance="h1",process="p",lun="v",client="a",operation="read"}'
        values: "7x840"
      - series: 'detour_proxy_fences_total{job="detour",instance="h1",process="proxy",lun="v",result="done"}'
        values: "0+1x840"
      - series: 'detour_proxy_fences_total{job="detour",instance="h1",process="proxy",lun="v",result="failed"}'
        values: "3x840"
      - series: 'detour_proxy_tls_errors_total{job="detour",instance="h1",process="proxy"}'
        values: "5x840"
      # 15 days after the test's last moment, which is 70 min after 1970
      - series: 'detour_certificate_not_after_timestamp_seconds{job="detour",instance="h1",certificate="cert"}'
        values: "1300200x840"
    # there is no matching by pattern: any alert at all
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 1m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 59m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 70m, exp_samples: []}

  - name: a redirect_alarm of 0 is never
    interval: 1m
    input_series:
      - series: 'detour_redirect_alarm_seconds{job="detour",instance="h1"}'
        values: "0x100"
      # another host's is not ours
      - series: 'detour_redirect_alarm_seconds{job="detour",instance="h2"}'
        values: "60x100"
      - series: 'detour_route_state{job="detour",instance="h1",process="p",lun="v",client="a",state="redirected"}'
        values: "1x100"
      - series: 'detour_route_state_age_seconds{job="detour",instance="h1",process="p",lun="v",client="a"}'
        values: "0+60x100"
    alert_rule_test:
      - {alertname: DetourRedirectedTooLong, eval_time: 90m, exp_alerts: []}

  # by two causes, each too rare alone
  - name: many detours within an hour
    interval: 1m
    input_series:
      - series: 'detour_route_changes_total{job="detour",instance="h1",process="p",lun="v",client="a",state="redirected",cause="tick"}'
        values: "0+0x60 1x9 2x9 3x240"
      - series: 'detour_route_changes_total{job="detour",instance="h1",process="p",lun="v",client="a",state="redirected",cause="opened"}'
        values: "0+0x60 1x9 2x9 3x240"
      # to come home is no detour
      - series: 'detour_route_changes_total{job="detour",instance="h1",process="p",lun="v",client="a",state="local",cause="home"}'
        values: "1+0x60 200x240"
    alert_rule_test:
      - {alertname: DetourFlapping, eval_time: 65m, exp_alerts: []}
      - alertname: DetourFlapping
        eval_time: 100m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, process: p, lun: v, client: a}
            exp_annotations:
              cause: The route is flapping
              summary: "The route is flapping for v on h1"
              description: "More than 4 failovers within an hour. Each one stalls I/O briefly. Run `detourctl redirect` for each LUN until the paths are fixed."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourflapping
      - {alertname: DetourFlapping, eval_time: 160m, exp_alerts: []}

  - name: a map that queues, and one that does for a moment only
    interval: 1m
    input_series:
      - {series: 'detour_map_queues{job="detour",instance="h1",process="p",lun="v",client="a"}', values: "0 1x7 0x3"}
      - {series: 'detour_map_queues{job="detour",instance="h2",process="p",lun="v",client="a"}', values: "0 1x3 0x7"}
    alert_rule_test:
      - {alertname: DetourMapQueues, eval_time: 5m, exp_alerts: []}
      - alertname: DetourMapQueues
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: Multipath queues I/O
              summary: "Multipath queues I/O for v on h1"
              description: "With all paths down, I/O would wait in the kernel and delay the failover. Set no_path_retry fail in multipath.conf."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourmapqueues
      - {alertname: DetourMapQueues, eval_time: 9m, exp_alerts: []}

  # a test's time begins in 1970: 14 days, and 2, end half an hour later
  - name: a certificate's last days
    interval: 1m
    input_series:
      - series: 'detour_certificate_not_after_timestamp_seconds{job="detour",instance="h1",certificate="crl"}'
        values: "1211400x44 4320000x20"
      - series: 'detour_certificate_not_after_timestamp_seconds{job="detour",instance="h2",certificate="cert"}'
        values: "174600x44 4320000x20"
    alert_rule_test:
      - alertname: DetourCertificateEndsSoon
        eval_time: 29m
        exp_alerts:
          - exp_labels: &cert {severity: warning, job: detour, instance: h2, certificate: cert}
            exp_annotations:
              summary: "cert expires soon on h2"
              description: "It expires in 2.0 days. Renew the certificate or CRL."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcertificateendssoon
      - alertname: DetourCertificateEndsSoon
        eval_time: 31m
        exp_alerts:
          - exp_labels: *cert
            exp_annotations:
              summary: "cert expires soon on h2"
              description: "It expires in 2.0 days. Renew the certificate or CRL."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcertificateendssoon
          - exp_labels: {severity: warning, job: detour, instance: h1, certificate: crl}
            exp_annotations:
              summary: "crl expires soon on h1"
              description: "It expires in 14.0 days. Renew the certificate or CRL."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcertificateendssoon
      - {alertname: DetourCertificateEnds, eval_time: 29m, exp_alerts: []}
      - alertname: DetourCertificateEnds
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h2, certificate: cert}
            exp_annotations:
              summary: "cert is about to expire on h2"
              description: "It expires in 2.0 days. New peer connections then fail, and so does failover. Renew it now."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourcertificateends
      - {alertname: DetourCertificateEndsSoon, eval_time: 46m, exp_alerts: []}
      - {alertname: DetourCertificateEnds, eval_time: 46m, exp_alerts: []}

  - name: peers that are refused, again and again
    interval: 30s
    input_series:
      - {series: 'detour_proxy_tls_errors_total{job="detour",instance="h1",process="proxy"}', values: "0x10 1x20 1+1x40 41x40"}
    alert_rule_test:
      # once is not again and again
      - {alertname: DetourTLSErrors, eval_time: 10m, exp_alerts: []}
      - alertname: DetourTLSErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, process: proxy}
            exp_annotations:
              summary: "The proxy on h1 rejects TLS connections"
              description: "A client keeps connecting without a valid certificate. The proxy's log has its address and the reason."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourtlserrors
      - {alertname: DetourTLSErrors, eval_time: 50m, exp_alerts: []}

  - name: a short-lived CRL is reported only near its end
    interval: 1m
    input_series:
      # valid for 3 hours
      - series: 'detour_certificate_not_after_timestamp_seconds{job="detour",instance="h1",certificate="crl"}'
        values: "10800x200"
      - series: 'detour_certificate_renewal_timestamp_seconds{job="detour",instance="h1",certificate="crl"}'
        values: "7200x200"
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 119m, exp_samples: []}
      - {expr: 'count(ALERTS)', eval_time: 170m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS)', eval_time: 172m, exp_samples: [{value: 2}]}

  - name: a LUN without a reservation, and a disconnected device
    interval: 1m
    input_series:
      - series: 'detour_reservation_state{job="detour",instance="h1",process="p",lun="v",client="a",state="pending"}'
        values: "1x20 0x5"
      - series: 'detour_device_state{job="detour",instance="h1",device="v",state="disconnected"}'
        values: "0 1x5 0x5"
    alert_rule_test:
      - {alertname: DetourNotReserved, eval_time: 14m, exp_alerts: []}
      - alertname: DetourNotReserved
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: detour, instance: h1, lun: v}
            exp_annotations:
              cause: No reservation
              summary: "No reservation for v on h1"
              description: "Failover cannot fence, so it waits for writes in flight. `detourctl status` on the host names the hosts that have not registered."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detournotreserved
      - {alertname: DetourDeviceDisconnected, eval_time: 0m, exp_alerts: []}
      - alertname: DetourDeviceDisconnected
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: detour, instance: h1, device: v, state: disconnected}
            exp_annotations:
              summary: "/dev/detour/v is disconnected on h1"
              description: "Its users get I/O errors until they close it. Run `detourctl status` on the host."
              runbook_url: file:///usr/share/doc/detour-tools/docs/monitoring.md#detourdevicedisconnected

  - name: one failed HBA raises one kind of alert
    interval: 1m
    input_series:
      - {series: 'detour_lun_verdict{job="detour",instance="h1",process="p",lun="v2",state="lost"}', values: "1x5"}
      - {series: 'detour_lun_verdict{job="detour",instance="h1",process="proxy",lun="v2",state="lost"}', values: "1x5"}
      - {series: 'detour_lun_verdict{job="detour",instance="h1",process="proxy",lun="v10",state="lost"}', values: "1x5"}
      - {series: 'detour_lun_verdict{job="detour",instance="h1",process="proxy",lun="v100",state="lost"}', values: "1x5"}
      - {series: 'detour_lun_verdict{job="detour",instance="h1",process="proxy",lun="db",state="lost"}', values: "1x5"}
      - {series: 'detour_registration_state{job="detour",instance="h1",process="p",lun="v2",state="fenced"}', values: "1x5"}
      - {series: 'detour_orphan_requests{job="detour",instance="h1",process="p",lun="v2",operation="write"}', values: "1x5"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 3m
        exp_samples: [{labels: '{alertname="DetourPathsLost"}', value: 4}]

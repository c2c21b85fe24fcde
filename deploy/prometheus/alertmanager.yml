# SPDX-License-Identifier: BSD-3-Clause
# An example for /etc/prometheus/alertmanager.yml: one notification for each
# host and cause, such as "All paths down on h1 (40 affected)".

route:
  receiver: storage
  group_by: [alertname, instance]
  # Longer than the delays between the alerts of one outage, so that the
  # inhibitions below apply to the first notification.
  group_wait: 35s
  routes:
    # It has waited for 30 s already.
    - matchers: [alertname = DetourRequestUnanswered]
      group_wait: 10s

# An alert that has the same cause as another one is not sent.  Only a critical
# alert hides a critical one.
inhibit_rules:
  - source_matchers: [alertname = DetourPathsLost]
    target_matchers: [alertname = DetourRedirected]
    equal: [instance, lun]
  - source_matchers: [alertname = DetourPathUnstable]
    target_matchers: [alertname = DetourPathsDegraded]
    equal: [instance, lun]
  - source_matchers: [alertname = DetourRecentStalls]
    target_matchers: [alertname = DetourRequestsWait]
    equal: [instance, lun]
  - source_matchers: [alertname =~ DetourQueueing|DetourRequestUnanswered]
    target_matchers:
      - alertname =~ Detour(Paths(Lost|Degraded|Slow)|RequestsWait|RecentStalls|NoRedundancy|Orphans)
    equal: [instance, lun]
  - source_matchers: [alertname = DetourRequestUnanswered]
    target_matchers: [alertname = DetourQueueing]
    equal: [instance, process]

receivers:
  - name: storage
    email_configs:
      - to: storage@example.org
        from: alertmanager@example.org
        smarthost: mail.example.org:587
        headers:
          Subject: >-
            {{ with .CommonAnnotations.cause -}}
            {{ . }} on {{ $.GroupLabels.instance }} ({{ len $.Alerts }} affected)
            {{- else }}{{ (index .Alerts 0).Annotations.summary }}{{ end }}
        html: ""
        # By the length of the LUN's final number: lun2 comes before lun10.
        text: |-
          {{ (index .Alerts 0).Annotations.description }}
          Runbook: {{ .CommonAnnotations.runbook_url }}
          {{ range $end := stringSlice `(^|\D)\d?$` `(^|\D)\d\d$` `\d{3}$` }}
          {{- range $.Alerts }}{{ if match $end .Labels.lun }}
          {{ .Annotations.summary }}
          {{- end }}{{ end }}{{ end }}

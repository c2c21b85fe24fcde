# SPDX-License-Identifier: BSD-3-Clause
# An example for /etc/prometheus/alertmanager.yml: one notification for each
# host and cause, such as "All paths down on h1 (40 affected)".

route:
  receiver: storage
  group_by: [alertname, instance]
  # Longer than the delays between the alerts of one outage, so that the
  # inhibitions below apply to the first notification.
  group_wait: 35s

# An alert that only follows from another one is not sent.
inhibit_rules:
  - source_matchers: [alertname = DetourPathsLost]
    target_matchers: [alertname = DetourRedirected]
    equal: [instance, lun]
  - source_matchers: [alertname = DetourQueueing]
    target_matchers:
      - alertname =~ DetourPathsLost|DetourRequestsWait|DetourNoRedundancy
    equal: [instance, lun]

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
          {{ .CommonAnnotations.runbook_url }}
          {{ range $end := stringSlice `(^|\D)\d?$` `(^|\D)\d\d$` `\d{3}$` }}
          {{- range $.Alerts }}{{ if match $end .Labels.lun }}
          {{ .Annotations.summary }}
          {{- end }}{{ end }}{{ end }}

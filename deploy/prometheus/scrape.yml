# SPDX-License-Identifier: BSD-3-Clause
# An example for /etc/prometheus/prometheus.yml: detour-health of three hosts.

rule_files:
  - /usr/local/share/detour/prometheus/detour.rules.yml

alerting:
  alertmanagers:
    - static_configs: [{targets: ["localhost:9093"]}]

scrape_configs:
  - job_name: detour # the rules look for this name
    # Each answer is made from what is known already, so that this is cheap.
    scrape_interval: 5s
    scrape_timeout: 4s
    # instance is the host's name in detour.conf.  Mails show it, also for a
    # dead host.
    static_configs:
      - {targets: ["10.0.1.1:10811"], labels: {instance: h1}}
      - {targets: ["10.0.1.2:10811"], labels: {instance: h2}}
      - {targets: ["10.0.1.3:10811"], labels: {instance: h3}}
    # With cert and key in [health]; the last two lines with
    # client_certificates = yes.
    # scheme: https
    # tls_config:
    #   ca_file: /etc/prometheus/detour/ca-cert.pem
    #   cert_file: /etc/prometheus/detour/cert.pem
    #   key_file: /etc/prometheus/detour/key.pem

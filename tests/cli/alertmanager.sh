#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: prometheus prometheus-alertmanager amtool
# The alert rules and alertmanager.yml in a real Prometheus and Alertmanager:
# one cause is one mail, and a silence for one LUN applies to that LUN only.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

check "the example is valid" \
    amtool check-config "$TOP/deploy/prometheus/alertmanager.yml"

# h1 has failed over 40 LUNs.  h2 has neither paths nor a peer for two LUNs.
series() { # METRIC LUN LABELS VALUE
    echo "detour_$1{process=\"p$2\",lun=\"lun$2\",client=\"a\",$3} $4"
}
for i in {1..40}; do
    series lun_verdict "$i" 'state="lost"' 1
    series route_state "$i" 'state="redirected"' 1
done >"$dir/h1"
for i in 1 2; do
    series lun_verdict $i 'state="lost"' 1
    series route_state $i 'state="queueing"' 1
    series peer_ready $i 'peer="h1"' 0
    series queue_oldest_wait_seconds $i '' 9
done >"$dir/h2"

# Serves these metrics, and appends each mail to a file.
python3 - "$dir" "$net.1" <<'END' 2>"$dir/servers.log" &
import email.policy
import functools
import http.server
import socketserver
import sys
import threading

top, address = sys.argv[1:]


class Smtp(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 test\r\n")
        for line in self.rfile:
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                self.keep(b"".join(iter(self.rfile.readline, b".\r\n")))
            self.wfile.write(b"221 bye\r\n" if line.startswith(b"QUIT")
                             else b"250 ok\r\n")

    def keep(self, data):
        mail = email.message_from_bytes(data, policy=email.policy.default)
        text = mail.get_body().get_content().replace("\r", "")
        with open(f"{top}/mail", "a") as f:
            f.write(f"Subject: {mail['Subject']}\n{text}\n")


class Metrics(http.server.SimpleHTTPRequestHandler):
    extensions_map = {"": "text/plain; version=0.0.4"}


smtp = socketserver.TCPServer((address, 2525), Smtp)
threading.Thread(target=smtp.serve_forever, daemon=True).start()
http.server.ThreadingHTTPServer(
    (address, 9100), functools.partial(Metrics, directory=top)).serve_forever()
END
PIDS[servers]=$!

sed -E "s/group_wait: .*/group_wait: 8s/
    s/^( *)smarthost: .*/\1smarthost: $net.1:2525\n\1require_tls: false/" \
    "$TOP/deploy/prometheus/alertmanager.yml" >"$dir/alertmanager.yml"
prometheus-alertmanager --config.file="$dir/alertmanager.yml" \
    --storage.path="$dir/silences" --web.listen-address="$net.1:9093" \
    --cluster.listen-address= >"$dir/alertmanager.log" 2>&1 &
PIDS[alertmanager]=$!
check "a silence matches the label lun" within 30000 amtool silence add \
    --alertmanager.url="http://$net.1:9093" --author=test --comment=test lun=lun7

sed '/^ *for: /d; /^ *interval: /d' "$TOP/deploy/prometheus/detour.rules.yml" >"$dir/rules.yml"
cat >"$dir/prometheus.yml" <<END
global: {scrape_interval: 2s, evaluation_interval: 1s}
rule_files: [rules.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ["$net.1:9093"]}]}]}
scrape_configs:
  - job_name: hosts
    static_configs:
      - {targets: ["$net.1:9100"], labels: {instance: h1, __metrics_path__: /h1}}
      - {targets: ["$net.1:9100"], labels: {instance: h2, __metrics_path__: /h2}}
END
prometheus --config.file="$dir/prometheus.yml" --storage.tsdb.path="$dir/tsdb" \
    --web.listen-address="$net.1:9090" >"$dir/prometheus.log" 2>&1 &
PIDS[prometheus]=$!

touch "$dir/mail"
two_mails() { (($(grep -c ^Subject "$dir/mail") >= 2)); }
check "mail arrives" within 90000 two_mails
sleep 3 # any other group is due by then
is "one for each host" "$(sed -n 's/^Subject: //p' "$dir/mail" | sort)" \
    "All paths down on h1 (39 affected)
I/O is stalled on h2 (2 affected)"
is "with the LUNs in natural order, except the silenced one" \
    "$(grep -oP 'for lun\K\d+(?= on h1)' "$dir/mail" | xargs)" \
    "$(echo {1..6} {8..40})"

tap_end

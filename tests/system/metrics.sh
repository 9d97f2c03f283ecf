#!/bin/bash
# petal metrics serves OpenMetrics over HTTP, and a page for browsers. Requests that make no sense,
# connections that say nothing, and a petald that is gone do not stop it, and petald notices none of
# them.
#
#   tests/system/metrics.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

[[ -x ${petal%/*}/petal-metrics ]] || {
	echo 'skipped: this build has no libmicrohttpd'
	exit 77
}
ring=told
at=127.0.0.1:7501

scrape() {
	(inside "$python" -S "$here/metrics.py" "$@")
}

# soon COMMAND...: what petald has counted may be told a moment later.
soon() {
	until_true "$READY_S" scrape "$@" 2>/dev/null || scrape "$@"
}

# browser_shows TEXT: if there is a browser. Its files are its own.
browser_shows() {
	local options=(--headless --disable-gpu --disable-background-networking --no-first-run
		--disable-component-update --disable-sync --user-data-dir="$sandbox/chromium")
	command -v chromium >/dev/null || return 0
	((EUID != 0)) || options+=(--no-sandbox)
	(inside timeout "$READY_S" chromium "${options[@]}" --virtual-time-budget=3000 --dump-dom \
		"http://$at/") >"$sandbox/shown" 2>"$sandbox/errors.chromium" || return
	grep -qF -- "$1" "$sandbox/shown"
}

(inside timeout 10 "$petal" metrics --dir "$sandbox/1" --listen nowhere) 2>"$sandbox/said" &&
	fail 'an address that is none is accepted'
grep -q "^petal metrics: --listen is 'nowhere', expected" "$sandbox/said" ||
	fail "$(cat "$sandbox/said")"

# Before petald runs.
(inside "$petal" metrics --dir "$sandbox/1") >"$sandbox/told" 2>"$sandbox/errors.metrics" &
metrics=$!
until_true "$READY_S" grep -q "^petal metrics: http://$at/metrics$" "$sandbox/told" ||
	fail 'petal metrics does not listen'
soon value "$at" petal_node_running 0
scrape ready "$at" 503
scrape page "$at" "petald in '$sandbox/1' does not answer"
browser_shows "petald in '$sandbox/1' does not answer" || complain "$(cat "$sandbox/shown")"

start_all
(inside timeout "$READY_S" "$python" -S "$here/manual.py" create "$sandbox/1" "$ring") ||
	complain 'no ring'
await 1 'r.get("role") == "primary" and whole'
soon value "$at" petal_node_running 1
soon value "$at" 'petal_node_up{node="3"}' 1
soon value "$at" "petal_ring_primary{ring=\"$ring\"}" 1
soon value "$at" "petal_queue_ready_messages{ring=\"$ring\",queue=\"work\"}" 0
(inside python3 "$here/manual.py" mirror "$sandbox/1" west) || fail 'cannot report a mirror'
until_true "$READY_S" scrape value "$at" 'petal_mirror_silent{mirror="west"}' 1 ||
	fail 'the mirror is not silent'
scrape between "$at" 'petal_mirror_lag_seconds{mirror="west"}' 86400 90000 || fail 'a wrong lag'
scrape between "$at" petal_node_disk_free_bytes 1 1e19 || fail 'no free space'
scrape text "$at" >"$sandbox/metrics"
python3 "$here/manual.py" metrics "$here/../../fabric/man" "$sandbox/metrics" ||
	fail 'the manual of petal differs'
soon ready "$at" 200
soon forms "$at"
scrape rules "$at" "$here/../../docs/operating/monitoring.md"

# Three messages come at once to a worker that needs 0.3 s for each.
cat >"$sandbox/shop.pipeline" <<END
[pipeline]
queues = in
memory = 1M
nodes = $sandbox/1

[worker slow]
take = in
count = 1
command = sleep 0.3
END
(inside "$petal" run "$sandbox/shop.pipeline") 2>"$sandbox/errors.run" &
run=$!
until_true "$READY_S" grep -q ' runs$' "$sandbox/errors.run" || complain 'the pipeline does not run'
seq 3 | (inside timeout "$READY_S" "$petal" put --until 'done' "$sandbox/shop.pipeline" in) \
	2>"$sandbox/errors.put" || complain 'no message is done'
labels='ring="shop",queue="in"'
soon value "$at" "petal_queue_working_seconds_count{$labels}" 3
soon between "$at" "petal_queue_working_seconds{$labels,quantile=\"0.5\"}" 0.29 "$READY_S"
soon between "$at" "petal_queue_working_seconds_sum{$labels}" 0.9 "$READY_S"
# The last one waited for the two before.
soon between "$at" "petal_queue_waiting_seconds{$labels,quantile=\"0.99\"}" 0.59 "$READY_S"
# Rates need two looks, and half a second between them.
scrape page "$at" '"fault"' 2>/dev/null && complain 'a fault of a cluster that works'
sleep 0.6
soon page "$at" '"bottleneck":"none: '
browser_shows '<td class="words" data-label="Ring">shop</td>' || complain "$(cat "$sandbox/shown")"
kill -TERM "$run"
wait "$run" || complain "petal run ended with $?"

scrape misuse "$at"
soon value "$at" petal_node_running 1
(($(counted 1 bad_requests) == 0)) || complain 'petald was disturbed'

# petald hangs. The test's limit is that of Prometheus.
kill -STOP "${pid_of[1]}"
scrape crowd "$at"
scrape value "$at" petal_node_running 0
kill -CONT "${pid_of[1]}"
soon value "$at" petal_node_running 1

# logrotate
mv "$sandbox/errors.metrics" "$sandbox/errors.metrics.1"
kill -HUP "$metrics"
until_true "$READY_S" test -e "$sandbox/errors.metrics" || fail 'no new log after SIGHUP'

# A petald that is started again answers the next request.
killed 1
scrape value "$at" petal_node_running 0
start 1
scrape value "$at" petal_node_running 1
grep -q 'does not answer' "$sandbox/errors.metrics" || fail 'the new log is not used'

kill -TERM "$metrics"
wait "$metrics" || fail "petal metrics ended with $?"

# Each of these addresses includes 127.0.0.1.
for address in :7501 0.0.0.0:7501 localhost:7501; do
	(inside "$petal" metrics --dir "$sandbox/1" --listen "$address") >/dev/null 2>&1 &
	metrics=$!
	soon value "$at" petal_node_running 1
	kill -TERM "$metrics"
	wait "$metrics"
done
end 1 2 3

#!/bin/bash
# The demo ends well after a failover that it has not planned. It is stopped meanwhile, so it never
# sees the counts of the first epoch.
#
#   tests/system/demo_failover.sh PETAL HOLD

set -euo pipefail

petal=${1:?the petal program}
hold=$(realpath "${2:?the library of doubles/hold.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

has_results() {
	petal rings --json --dir "$sandbox_tmp"/*/demo.pipeline.petals/a || :
	primary=$(python3 -c 'import json, sys
print("abc"[json.load(sys.stdin)["rings"][0]["primary"] - 1])' <"$sandbox/said") || return
	petal rings --json --dir "$sandbox_tmp"/*/demo.pipeline.petals/"$primary" || :
	python3 -c 'import json, sys
queues = json.load(sys.stdin)["rings"][0]["queues"][:2]
sys.exit(not all(0 < queue["done"] == queue["enqueued"] for queue in queues))' <"$sandbox/said"
}

"$here/../stanzas" 3000 >"$sandbox/input"
mkdir "$sandbox/hold"
touch "$sandbox/hold/put"
(inside env LD_PRELOAD="$hold" PETAL_HOLD="$sandbox/hold" "$petal" demo --json --no-prices \
	--level disk2 --workers 1 --input "$sandbox/input") >"$sandbox/answer" 2>&1 &
demo=$!
has_records() {
	[[ -s $sandbox/hold/put ]] && read -rt 0 <"/proc/$(pgrep -P "$demo" -f ' put ')/fd/0"
}
until_true "$LIMIT_S" has_records || fail "the job does not begin: $(cat "$sandbox/answer")"
kill -STOP "$demo"
rm "$sandbox/hold/put"
until_true "$LIMIT_S" has_results || fail "the job has no results: $(cat "$sandbox/said")"
kill -KILL "$(pgrep -P "$(pgrep -P "$demo" -f ' run ')" -f "/$primary.conf")"
kill -CONT "$demo"
wait "$demo" || fail "exit $?: $(cat "$sandbox/answer")"
grep -q '"primary petal"' "$sandbox/answer" || fail "a kill is missing: $(cat "$sandbox/answer")"
nothing_left 'the end'

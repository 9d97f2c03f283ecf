#!/bin/bash
# Many takers work at the same time. Each has only the message that it works on, and holds nobody
# up. Then the bench `pullers`, as short as it goes: its rows are there, and nothing is left. The
# rates depend on who gets a CPU, so the test does not compare them.
#
#   tests/system/pullers.sh PETAL RUDE

set -euo pipefail

petal=${1:?the petal program}
rude=${2:?the program of system/rude.c}
bench=${petal%/*}/../bench/pullers
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

[[ -x $bench ]] || {
	echo "pullers: not built here" >&2
	exit 77
}

LIMIT_S=240 # ends a hang only
TAKERS=8
MESSAGES=40
ring=work
plan=$sandbox/work.pipeline

cat >"$plan" <<END
[pipeline]
queues = in
memory = 1M
nodes = $sandbox/1, $sandbox/2, $sandbox/3

[queue in]
lease_ms = 600000
END

# queue_has READY LEASED
queue_has() {
	await_primary "[(q['ready'], q['leased']) for q in r['queues']][0] == ($1, $2)"
}

start_all
begin_run "$sandbox/errors.run" "$plan"
seq "$MESSAGES" | (inside timeout "$LIMIT_S" "$petal" put "$plan" in) 2>"$sandbox/errors" ||
	complain 'cannot put'
takers=()
for ((i = 0; i < TAKERS; i++)); do
	(inside "$rude" hold in "$ring" "$sandbox"/{1,2,3}) 2>>"$sandbox/errors" &
	takers+=($!)
done
queue_has $((MESSAGES - TAKERS)) "$TAKERS"
(inside timeout "$LIMIT_S" "$petal" take --follow --count $((MESSAGES - TAKERS)) "$plan" in) \
	>/dev/null 2>>"$sandbox/errors" || complain 'slow takers hold up another one'
queue_has 0 "$TAKERS"
kill "${takers[@]}" "$run_pid"
wait "${takers[@]}" "$run_pid" || :
stops 1 2 3

for only in sleep-mem2 beside; do
	(inside timeout "$LIMIT_S" "$petal" bench pullers --json --quick --only "$only") \
		>>"$sandbox/rows" 2>"$sandbox/errors" ||
		fail "ended with $?: $(cat "$sandbox/errors")"
done
python3 - "$sandbox/rows" <<'END' || fail 'rows that make no sense'
import json
import re
import sys

lines = [json.loads(line) for line in open(sys.argv[1])]
rows = [line for line in lines if "bench" in line]
sleep = {r["consumers"]: r for r in rows if r["case"] == "sleep-mem2"}
beside = [r for r in rows if r["case"] == "beside-mem2"]
assert list(sleep) == [1, 2, 4, 8, 16, 32, 64], list(sleep)
assert len(beside) == 2, beside
for row in rows:
    assert row["n"] > 0 and row["msgs_per_s"] > 0, row
    assert 1000000 <= row["p50_ns"] <= row["p99_ns"] <= row["max_ns"], row
for takers, row in sleep.items():
    least, most = map(int, re.search(r"each took (\d+) to (\d+)", row["note"]).groups())
    assert row["n"] == takers * sleep[1]["n"] and least <= sleep[1]["n"] <= most, row
# The others may empty the queue before the slow taker gets a CPU.
assert re.search(r"held [01] at a time$", beside[1]["note"]), beside[1]
END
nothing_left 'a run'

#!/bin/bash
# Many takers work at the same time. Each has only the message that it works on, and holds nobody
# up.
#
#   tests/system/pullers.sh PETAL RUDE

set -euo pipefail

petal=${1:?the petal program}
rude=${2:?the program of system/rude.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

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
nothing_left 'a run'

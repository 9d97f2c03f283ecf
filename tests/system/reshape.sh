#!/bin/bash
# petal ring resize, petal ring move, place and balance, on four nodes, while a producer and a
# taker check that nothing is lost. A pipeline's workers must go on with the new size.
#
#   tests/system/reshape.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/successor.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=4
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=280

# agreed WORDS NODE ARGUMENT...
agreed() {
	at "${@:2}" || complain "petal ${*:3}"
	grep -qF -- "$1" "$sandbox/said" ||
		complain "petal ${*:3} says $(cat "$sandbox/said")"
}

# value EXPRESSION: of the JSON object a in $sandbox/said.
value() {
	python3 -c '
import json, sys
a = json.load(open(sys.argv[1]))
print(*eval(sys.argv[2]))' "$sandbox/said" "$1"
}

# pipeline COMMAND ARGUMENT...: petal put or take, for the pipeline.
pipeline() {
	(inside timeout 280 "$petal" "$1" "$sandbox/jobs.conf" "${@:2}") 2>"$sandbox/errors"
}

ring=ring

start_all
await_made inside "$client" make "$sandbox/1" "$ring"
await 1 whole
at 1 rings --json
read -r second third spare <<<"$(value \
	'sorted((2, 3, 4), key=lambda n: n not in [m["node"] for m in a["rings"][0]["members"]])')"

refused_at 1 'expected the new size' ring resize ring
refused_at 1 'a power of two' ring resize ring --size 3M
refused_at 1 "did you mean 'ring'?" ring resize rinh --size 2M
refused_at "$spare" 'journal_bytes' ring resize ring --size 16M
refused_at 1 'expected --from NODE and --to NODE' ring move ring --to 2
refused_at 1 "there is no node 'n9'" ring move ring --primary n9
refused_at 1 'no member of the ring' ring move ring --primary "$spare"
refused_at 1 'no member of the ring' ring move ring --from "$spare" --to 1
refused_at 1 'a member already' ring move ring --from 1 --to "$second"

# A second ring at the same primary, with scattered messages that wait.
cat >"$sandbox/jobs.conf" <<-END
	[pipeline]
	ring = jobs
	queues = in, out
	memory = 1M
	nodes = $sandbox/1

	[worker copy]
	take = in
	put = out
	command = cat
END
(inside "$petal" run "$sandbox/jobs.conf") 2>"$sandbox/errors.run" &
run_pid=$!
until_true "$READY_S" grep -q runs "$sandbox/errors.run" || complain "petal run does not begin"
printf '%030000d\n' 1 | pipeline put in || complain "petal put"
ring='jobs' await 1 'whole and r["queues"][1]["ready"] == 1'
refused_at 1 'more than a quarter of 64 KiB' ring resize jobs --size 64K
agreed 'ring jobs has 256 KiB' "$spare" ring resize jobs --size 256K
agreed 'ring jobs has 4096 KiB' 1 ring resize jobs --size 4M
# This message is too long for the ring with which the worker began.
printf '%0400000d\n' 2 | pipeline put in || complain "petal put of a long message"
ring='jobs' await 1 'r["queues"] and r["queues"][1]["ready"] == 2'
[[ $(pipeline take --remove out | wc -c) == 430002 ]] || complain "the results are not there"
kill "$run_pid"
wait "$run_pid" || complain "petal run"
at 1 rings --json
jobs_epoch=$(value '[r["epoch"] for r in a["rings"] if r["name"] == "jobs"]')

mkfifo "$sandbox/tell"
(inside timeout 280 "$client" bursts mem2 ring "$sandbox"/{1,2,3,4}) \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client_pid=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -q primary "$sandbox/heard" || complain "the client does not begin"

# The backlog of this client may be too large for a shrink. prove/consistency shrinks under load.
agreed 'ring ring has 4096 KiB' "$second" ring resize ring --size 4M
agreed "primary at node n$second" "$spare" ring move ring --primary "n$second"
await "$second" 'whole and r["data_bytes"] == 4 << 20'
agreed "from node n$second to node n$spare" 1 ring move ring --from "$second" --to "$spare"
await "$spare" "whole and $second not in state"
agreed 'primary at node n1' 1 ring move ring --primary 1

exec 4>&-
wait "$client_pid" || complain "the client: $(tail -1 "$sandbox/heard")"
# A handover ends no connection, so the primary's other ring has not noticed it.
ring='jobs' await 1 "r['epoch'] == $jobs_epoch"

agreed 'placed by hand' "$third" status
agreed 'off, because an operator has turned it off' "$second" balance off
until_true "$READY_S" eval 'at 1 status && grep -q "^balance  off" "$sandbox/said"' ||
	complain "$(cat "$sandbox/said")"
refused_at 1 'expected on, off or nothing' balance maybe
refused_at 1 "the time is '10', expected 1s to 24h" node away n2 10
refused_at 1 'no node of that name' node away n9 10m
agreed "node 'n2' may be away for another" 1 node away n2 10m
agreed 'off, because' 1 node away n2 off
! grep -q 'may be away' "$sandbox/said" || complain "the absence goes on"
agreed 'ring ring is released' 1 ring move ring --release

# Node 1 leads both rings, and a plan changes nothing by itself.
agreed 'Nothing was changed' 1 place
grep -q 'ring .*primary from n1 to' "$sandbox/said" || complain "$(cat "$sandbox/said")"
await 1 "r['primary'] == 1"
ring='jobs' await 1 "r['epoch'] == $jobs_epoch"
at "$third" place --apply --json || complain "petal place --apply"
[[ $(value '[all(m["made"] for m in a["moves"]),
	a["after"]["load_share"] < a["before"]["load_share"]]') == 'True True' ]] ||
	complain "$(cat "$sandbox/said")"
are_apart() {
	at 1 rings --json && [[ $(value '[len({r["primary"] for r in a["rings"]})]') == 2 ]]
}
until_true "$READY_S" are_apart || complain "the rings have one primary"

# While a primary gives up its copy, a member leads that programs of other hosts can reach.
at 1 rings --json
read -r primary closed open <<<"$(value '[[r["primary"]] +
	[m["node"] for m in r["members"] if m["node"] != r["primary"]]
	for r in a["rings"] if r["name"] == "ring"][0]')"
killed "$closed"
NODES_CLIENTS='' write_config "$closed"
start "$closed"
await "$primary" whole
: >"$sandbox/$open.log"
agreed "from node n$primary" "$primary" ring move ring --from "$primary" \
	--to $((1 + 2 + 3 + 4 - primary - closed - open))
until_true "$READY_S" grep -q "'ring': the primary in .* is node $open," "$sandbox/$open.log" ||
	complain "node $open has not led the ring meanwhile"

# A member that is away may come back with any release, and with too little memory.
at 1 rings --json
read -r primary away <<<"$(value '[(r["primary"], m["node"]) for r in a["rings"]
	for m in r["members"] if r["name"] == "ring" and m["node"] != r["primary"]][0]')"
killed "$away"
await "$primary" "state[$away] == 'away'"
refused_at "$primary" "node 'n$away' is away" ring resize ring --size 2M
start "$away"
end 1 2 3 4

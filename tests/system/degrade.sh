#!/bin/bash
# What a ring does without a member that stays away, under load at mem3: degrade,
# and be whole again when it is back; block; replace it by a fourth node, or say
# that there is none until there is. Nothing acknowledged may be missing.
# unit/fabric/out_test.c shows when the ring acts, and when it does not.
#
#   tests/system/degrade.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/successor.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=4
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE='member_out_ms = 1500'

# begin [POLICY LEVEL]: a ring of it with the client at work, in $ring; one of its
# backups in $out, the node that is no member in $spare.
begin() {
	ring=${1:-default}
	await_made inside "$client" make "$sandbox/1" "$ring" "$@"
	await 1 whole
	out=2
	ring_is 1 '2 in state' || out=3
	for spare in 2 3 4; do
		! ring_is 1 "$spare in state" || continue
		break
	done
	rm -f "$sandbox/tell"
	mkfifo "$sandbox/tell"
	: >"$sandbox/heard"
	(inside timeout 280 "$client" bursts mem3 "$ring" "$sandbox"/[1-4]) \
		<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
	client_pid=$!
	exec 4>"$sandbox/tell"
	until_true "$READY_S" grep -q primary "$sandbox/heard" ||
		complain "the client does not begin"
}

# over WORD: the client ends well, its answer holds the word, the ring is gone.
over() {
	local status=0 answer
	exec 4>&-
	wait "$client_pid" || status=$?
	answer=$(tail -1 "$sandbox/heard")
	((status == 0)) || complain "the client: exit $status: $answer"
	echo "$ring: $answer"
	[[ $answer =~ $1 ]] || complain "not $1: $answer"
	(inside "$client" drop "$sandbox/1" "$ring") || complain "cannot delete"
	await 1 '"name" not in r'
}

degrades_and_is_whole_again() {
	local status=0
	begin degrade mem3
	ring_is 1 'r["when_out"] == "degrade" and "degraded" not in r' ||
		complain 'it is made otherwise'
	killed "$out"
	await 1 "r.get('degraded') == {'epoch': 2, 'node': $out}"
	await 1 'r["state"] == "open" and r["epoch"] == 2'
	ring_is 1 'r["level"] == {"least": "mem3", "now": "mem2"}' ||
		complain 'it says another level'
	(inside timeout "$LOOK_S" "$petal" rings --dir "$sandbox/1") \
		>"$sandbox/answer" ||
		status=$?
	((status == 1)) || complain "petal rings: exit $status"
	grep -q "DEGRADED since epoch 2, because node $out is out" \
		"$sandbox/answer" || complain "says $(cat "$sandbox/answer")"
	# It found the ring again, and two members for each record.
	await_work 1
	start "$out"
	await_primary 'r["epoch"] >= 3 and whole'
	ring_is "$primary" '"degraded" not in r and r["level"]["now"] == "mem3"' ||
		complain 'it stays degraded'
	[[ $(counted 1 degraded) == 1 ]] || complain 'it is not counted once'
	over '"degraded": [1-9]'
}

blocks() {
	begin block mem2
	killed "$out"
	await 1 "state[$out] == 'away'"
	await 1 "any('out_ns' in m for m in r['members'])"
	await 1 'r["levels"]["mem3"] < r["levels"]["mem2"]'
	start "$out"
	await 1 whole
	over '"degraded": 0'
}

is_replaced_or_nobody_is_there() {
	local gone
	begin
	ring_is 1 'r["when_out"] == "replace"' || complain 'it is no default'
	killed "$out"
	await_primary "whole and $spare in state and $out not in state"
	await_lead 1
	[[ $(counted 1 replaced) == 1 ]] || complain 'it is not counted'
	gone=$out
	# The one that is gone was the last that could take a place.
	killed "$spare"
	until_true "$READY_S" grep -q "node $spare is out, and no node can take" \
		"$sandbox/1.log" || complain 'it is not said'
	[[ $(counted 1 no_spare) == 1 ]] || complain 'that nobody is there'
	start "$gone"
	await_primary "whole and $gone in state and $spare not in state"
	start "$spare"
	over '"degraded": 0'
}

start_all
degrades_and_is_whole_again
blocks
is_replaced_or_nobody_is_there
end 1 2 3 4

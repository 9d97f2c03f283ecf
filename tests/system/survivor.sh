#!/bin/bash
# Five nodes, a ring on three: its primary and a backup are lost at once, under
# load. Where nothing was acknowledged that not all three had, the one that is
# left goes on alone, with others in their place; else it waits for an operator's
# word, and the loss is told. Without most of the registry nothing recovers.
#
# unit/fabric/survivor_test.c has more scenes, and shows that a waiting ring stays closed.
#
#   tests/system/survivor.sh PETAL MAKER CLIENT

set -euo pipefail

petal=${1:?the petal program}
maker=${2:?the program of system/successor.c}
client=${3:?the program of system/outage.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=5
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE=$'member_out_ms = 1500\nfailback_ms = 0' # A failback would end a slow drain.
NODES_MORE+=$'\nmap_backups = no' # A stopped backup has to miss records.
LIMIT_S=240

# load RING WHEN_OUT LEVEL ACKNOWLEDGED: a ring that node 1 makes, at work at the
# level ACKNOWLEDGED; its members in $first, $other and $last, the rest in $rest.
load() {
	ring=$1
	await_made inside "$maker" make "$sandbox/1" "$ring" "$2" "$3"
	await 1 whole
	read -r first other last < <(status_of 1 \
		"' '.join(str(m['node']) for r in s['rings'] if r['name'] == '$ring'
			for m in r['members'])")
	rest=()
	for node in 1 2 3 4 5; do
		[[ " $first $other $last " == *" $node "* ]] || rest+=("$node")
	done
	start_load "$client" "$sandbox/told" "$ring" "$4" 1 "$sandbox"/[1-5]
	# judge wants as many.
	until_true "$READY_S" is_ahead "$sandbox/told" 100 ||
		complain 'too little load'
}

# lose NODE...: with those whom they serve.
lose() {
	killed "$@"
	end_load
}

# judge LOSS: what is there, from whoever is the primary by now, beside what was
# told; LOSS is an expression of the epoch of the last loss.
judge() {
	(inside timeout "$LIMIT_S" "$client" drain "$ring" "$sandbox"/[1-5]) \
		>"$sandbox/got" 2>"$sandbox/errors" || complain 'cannot drain'
	python3 "$here/judge.py" "$sandbox/told" "$sandbox/got" \
		'done and len(put) > 100' "$1" ||
		complain "$ring: see above"
	(inside "$maker" drop "$sandbox/$last" "$ring") || complain 'no drop'
}

# recovers WORD [OPTION]: what petal recover answers at $last; sets $status.
says_of_recovery() {
	status=0
	(inside timeout "$LIMIT_S" "$petal" recover --dir "$sandbox/$last" \
		"${@:2}" "$ring") >"$sandbox/answer" 2>&1 || status=$?
	grep -qF -- "$1" "$sandbox/answer"
}

recovers() {
	until_true "$READY_S" says_of_recovery "$@" ||
		complain "petal recover: $(cat "$sandbox/answer")"
}

# With others in the place of those that are gone.
is_served_by_three_others() {
	await_primary "whole and set(state) == {$last, ${rest[0]}, ${rest[1]}}"
}

one_that_may_lack_some_waits_for_an_operator() {
	load some replace mem2 mem3
	lose "$first" "$other"
	recovers 'two members are needed'
	((status == 1)) || complain 'petal recover found nothing wrong'
	recovers 'ring some is open here' --accept-loss
	is_served_by_three_others
	judge 'loss > 1'
	start "$first"
	start "$other"
}

has_told() {
	(($(wc -l <"$sandbox/told") > $1))
}

# The primary is killed, and is back with its disk. A backup that was away has its
# memory, which lacks what the other one acknowledged; and that one stands still.
one_that_may_have_more_is_waited_for() {
	load more block mem2 mem2
	kill -STOP "${pid_of[$last]}"
	lines=$(wc -l <"$sandbox/told")
	until_true "$READY_S" has_told $((lines + 2000)) || complain 'two members do not go on'
	kill -STOP "${pid_of[$other]}"
	lose "$first"
	kill -CONT "${pid_of[$last]}"
	start "$first"
	recovers "the ring waits for node $other"
	((status == 1)) || complain 'petal recover found nothing wrong'
	(inside timeout "$LOOK_S" "$petal" rings --dir "$sandbox/$last") \
		>"$sandbox/answer" || :
	grep -q "CLOSED until node $other is back" "$sandbox/answer" ||
		complain 'petal rings does not say whom it waits for'
	kill -CONT "${pid_of[$other]}"
	await_primary whole
	judge 'loss == 0'
}

without_most_of_the_registry_nothing_recovers() {
	load alone replace mem3 mem3
	lose "$first" "$other" "${rest[0]}"
	recovers '3 of its 5 voting nodes'
	((status == 1)) || complain 'petal recover found nothing wrong'
	grep -q 'and 2 are' "$sandbox/answer" ||
		complain "$(cat "$sandbox/answer")"
	ring_is "$last" 'r["role"] == "backup"' || complain 'it goes on'
	start "${rest[0]}"
	is_served_by_three_others
	judge 'loss == 0'
	start "$first"
	start "$other"
}

start_all
one_that_may_lack_some_waits_for_an_operator
one_that_may_have_more_is_waited_for
without_most_of_the_registry_nothing_recovers
end 1 2 3 4 5

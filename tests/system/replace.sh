#!/bin/bash
# Four nodes, a ring on three, a producer and a taker at work: a backup is lost
# for good, and petal replace puts the fourth in its place. Then the primary is
# killed: the two that are left must have all that was acknowledged. A second replacement outlasts
# restarts of the new node and of the primary, which undo its first steps.
#
#   tests/system/replace.sh PETAL CLIENT SLOW_DISK

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/successor.c}
slow=$(realpath "${3:?the library of doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=4
NODES_MORE='journal_engine = posix'
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=ring

within() {
	inside env LD_PRELOAD="${LD_PRELOAD:+$LD_PRELOAD }$slow" \
		PETAL_SLOW_HANG="$sandbox/$1.hangs" "${@:2}"
}

# waits_for TEXT: until petal replace gives this reason.
waits_for() {
	until_true "$READY_S" grep -q "$1" "$sandbox/errors" || complain "petal replace lacks '$1'"
	grep -q "waiting, because $1" "$sandbox/errors" || complain 'petal replace gives up'
}

# members NODE: "NODE STATE" of each member, in order of the nodes.
members() {
	inside timeout "$LOOK_S" "$petal" rings --json --dir "$sandbox/$1" \
		2>/dev/null | python3 -c '
import json, sys
ring = json.load(sys.stdin)["rings"][0]
print(*sorted("%d %s" % (m["node"], m["state"]) for m in ring["members"]))'
}

start_all
await_made inside "$client" make "$sandbox/1" "$ring"
await 1 whole
read -r first _ second _ third _ <<<"$(members 1)"
old=$third
for node in 1 2 3 4; do
	[[ " $first $second $third " == *" $node "* ]] || new=$node
done
[[ $first == 1 ]] || fail "node 1 made the ring, and is no member"

mkfifo "$sandbox/tell"
(inside timeout 280 "$client" bursts mem2 ring "$sandbox/1" \
	"$sandbox/$second" "$sandbox/$new") \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client_pid=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -q primary "$sandbox/heard" ||
	complain "the client does not begin"

refused_at 1 'expected two different' replace 2 2
refused_at 1 'no node of that number' replace "$old" 200
refused_at 1 'a member of the ring already' replace "$old" "$second"
refused_at 1 "is the ring's primary" replace 1 "$new"
refused_at 1 "is the ring's primary" replace n1 "n$new"

killed "$old"
(inside timeout 280 "$petal" replace --dir "$sandbox/1" "$old" "$new") \
	>"$sandbox/answer" 2>"$sandbox/errors" || complain "petal replace"
grep -q "node $new has replaced node $old since epoch 2" \
	"$sandbox/answer" || complain "says $(cat "$sandbox/answer")"
await_lead 1
ring_is 1 "$new in state" || complain "node $new is no member"

# The one that is gone comes back, and is told that it is no member.
start "$old"
await "$old" "$new in state"

killed 1
await_work
exec 4>&-
status=0
wait "$client_pid" || status=$?
answer=$(tail -1 "$sandbox/heard")
((status == 0)) || complain "the client: exit $status: $answer"
echo "$answer"

# The new node's disk hangs, so the replacement cannot end before the restarts.
start 1
await_lead 1
touch "$sandbox/$old.hangs"
(inside timeout 280 "$petal" replace --dir "$sandbox/1" "$new" "$old") \
	>"$sandbox/answer" 2>"$sandbox/errors" &
replace_pid=$!
await 1 "$old in state"
killed "$old"
waits_for "node 'n$old' is away"
killed 1
waits_for 'the petald'
rm "$sandbox/$old.hangs"
start 1
# The former member returns, so the command has to begin again. An election may choose that member.
await_primary "whole and $new in state" 1 "$second" "$new"
waits_for "the new node 'n$old' is away"
await_lead "$new"
start "$old"
wait "$replace_pid" || complain 'petal replace fails after the restarts'
grep -q "node $old has replaced node $new since epoch [1-9]" "$sandbox/answer" ||
	complain "says $(cat "$sandbox/answer")"

# Commands wait for a node that has just started, and has not read the registry yet.
killed 1
kill -STOP "${pid_of[$second]}" "${pid_of[$new]}" "${pid_of[$old]}"
start 1
(refused_at 1 "there is no ring 'none'" ring move none --primary 1) &
move_pid=$!
(inside "$petal" ring delete none --dir "$sandbox/1") 2>"$sandbox/errors.delete" &
delete_pid=$!
sleep 0.5
kill -CONT "${pid_of[$second]}" "${pid_of[$new]}" "${pid_of[$old]}"
wait "$move_pid"
wait "$delete_pid" || :
grep -q "there is no ring 'none'" "$sandbox/errors.delete" || complain 'a deletion does not wait'
end 1 "$second" "$new" "$old"

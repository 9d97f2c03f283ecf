#!/bin/bash
# A node with an older copy of its directory ends, and does not vote. Copies of all directories
# start, and so does a directory in whose place an empty one has waited without a vote.
#
#   tests/system/oldcopy.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_JOURNAL=4M
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

asks() { (inside timeout "$LOOK_S" "$petal" "${@:2}" --dir "$sandbox/$1") >/dev/null 2>&1; }
are_well() { asks 1 status && asks 2 status && asks 3 status; }
await_well() { until_true "$READY_S" are_well || complain "not well $1"; }
has_leader() {
	{ (inside timeout "$LOOK_S" "$petal" status --json --dir "$sandbox/1") || :; } |
		grep -Eq '"leader": *[12]'
}
says() { until_true "$READY_S" grep -q "$2" "$sandbox/$1.log" || complain "node $1 lacks '$2'"; }
save() { cp -a "$sandbox/$1" "$sandbox/$1.$2"; }
restore() { rm -r "${sandbox:?}/$1" && cp -a "$sandbox/$1.$2" "$sandbox/$1"; }

start_each() {
	for node in 1 2 3; do
		: >"$sandbox/$node.log"
		start "$node"
	done
	await_well "$1"
}

start_all
await_well 'at first'
end 1 2 3
for node in 1 2 3; do save "$node" early; done
start_each 'after a restart'
asks 1 ring create later --size 64K || complain 'cannot create a ring'
end 1 2 3
for node in 1 2 3; do save "$node" late; done

# Nodes 1 and 3 would be a majority.
restore 3 early
start 1
start 3
says 3 'is an older copy, because node 1 has seen a later state'
! wait "${pid_of[3]}" || complain 'node 3 ended with 0'
says 1 'node 3 is refused, because it runs with an older copy'
end 1
! launch 3 || complain 'node 3 starts while no other node can tell'
! wait "${pid_of[3]}" || complain 'node 3 ended with 0'
{ (inside "$petal" doctor --config "$sandbox/3.conf") || :; } | grep -q '^fault.*older copy' ||
	complain 'petal doctor does not find the older copy'

# The disk of node 3 is not mounted at one boot, and node 2 is away.
rm -r "${sandbox:?}/3"
start 1
start 3
says 3 "node 1 'n1' is up"
end 1 3
restore 3 late
start_each 'with the latest directory'

# Node 3 waits for its journal, while an earlier petald still writes marks.
end 1 2 3
mv "$sandbox/3/marks" "$sandbox/marks"
cp "$sandbox/3.early/marks" "$sandbox/3"
exec 9<"$sandbox/3/journal.0"
flock 9
(inside "$petald" --config "$sandbox/3.conf" --allow-same-host) 9<&- 2>>"$sandbox/3.log" &
pid_of[3]=$!
# petald waits two seconds, and some kernels do not say for what.
latest_us=$((${EPOCHREALTIME//[.,]/} + 1000000))
until grep -q nanosleep "/proc/${pid_of[3]}/wchan" || ((${EPOCHREALTIME//[.,]/} > latest_us)); do
	:
done
mv "$sandbox/marks" "$sandbox/3"
exec 9<&-
start 1
start 2
await_well 'after a wait for the journal'

end 1 2 3
for node in 1 2 3; do restore "$node" early; done
start_each 'after a restore of all directories'
end 1 2 3

# The copies are from different times, and the operator accepts that.
restore 1 late
restore 2 late
restore 3 early
rm "$sandbox"/[123]/marks*
# As docs/operations.md says, the oldest copy starts after the election.
start 1
start 2
until_true "$READY_S" has_leader || complain 'nodes 1 and 2 elect nobody'
start 3
await_well 'without marks'
end 1 2 3

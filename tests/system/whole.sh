#!/bin/bash
# `petal rings` tells the truth on every host: operators wait for its 0 before they stop the next
# node. A member comes back while the registry has no majority, and so cannot be let in. Until it
# is, each node of the cluster has to say so, whether it leads the ring, is a backup or no member.
#
#   tests/system/whole.sh PETAL MAKER

set -euo pipefail

petal=${1:?the petal program}
maker=${2:?the program of system/successor.c}
# Three members, and as many others: without these, most votes are missing.
NODES_COUNT=6
NODES_CLIENTS=yes
NODES_BEATS=600 # A primary that is stopped for a while stays the primary.
# shellcheck source=tests/system/nodes.sh
source "$(dirname "${BASH_SOURCE[0]}")/nodes.sh"

ring=orders

# The members that do not lead the ring; then, as others, the nodes that are none.
list() {
	(inside timeout "$LOOK_S" "$petal" rings --json --dir "$sandbox/1") 2>/dev/null |
		python3 -c '
import json, sys
ring = json.load(sys.stdin)["rings"][0]
members = {m["node"] for m in ring["members"]}
print(*(members - {ring["primary"]} if sys.argv[1] == "backups" else set(range(1, 7)) - members))
' "$1"
}

# Waits as docs/operating/recovery.md says, at this node.
is_well() {
	(inside timeout "$LOOK_S" "$petal" rings --dir "$sandbox/$1") >"$sandbox/said" 2>&1
}

all_are_well() {
	local node
	for ((node = 1; node <= NODES_COUNT; node++)); do
		is_well "$node" || return 1
	done
}

# says NODE STATE: whether it ends with status 1, and has the member's state.
says() {
	! is_well "$1" && grep -q "members .*$back $2" "$sandbox/said"
}

# each_says STATE NODE...: all of them soon. A busy primary does not answer each time. Once the
# member was away, nobody may say that all is well before it is let in.
each_says() {
	local state=$1 node
	shift
	for node in "$@"; do
		[[ $state == away ]] || ! is_well "$node" ||
			complain "node $node says that all is well, and a member is $state"
		until_true "$READY_S" says "$node" "$state" ||
			complain "node $node does not say that node $back is $state"
	done
}

# Whether the registry has told the member of its ring.
knows() {
	ring_is "$back" rings
}

is_back() {
	ring_is 1 "state[$back] == 'catching up'"
}

start_all
await_made inside "$maker" make "$sandbox/1" "$ring" block mem2
until_true "$READY_S" all_are_well || complain 'not all are well at first'
read -r back other <<<"$(list backups)"
read -ra others <<<"$(list others)"

killed "$back"
each_says away 1 "$other" "${others[@]}"
kill -STOP "${pid_of[1]}"
start "$back"
until_true "$READY_S" knows || complain "node $back does not know the ring"
killed "${others[@]}"
kill -CONT "${pid_of[1]}"
until_true "$READY_S" is_back || complain "node $back is not back"
each_says 'catching up' 1 "$other"
! is_well "$back" || complain 'it calls itself well'

for node in "${others[@]}"; do
	start "$node"
done
until_true "$READY_S" all_are_well || complain 'not all are well in the end'
end 1 2 3 4 5 6
echo 'whole: each node says whether all members are in'

#!/bin/bash
# A node whose directory was lost has forgotten which primaries it had left. Until its
# registry knows all again it opens no ring: it could serve one of those, which then would
# hand out what others have done since. A node that stands by has a log of the registry at once,
# so it is also killed before it was told all.
#
# unit/fabric/lostdir_test.c shows that the node refuses the old primary however long that calls.
#
#   tests/system/lostdir.sh PETAL MAKER

set -euo pipefail

petal=${1:?the petal program}
maker=${2:?the program of system/successor.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=4
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
[[ -z $no_networks ]] || {
	echo "lostdir: $no_networks"
	exit 77
}

# Nodes 1 to 3 vote, and 4 stands by. The ring is on 1, 2 and 4.
domain_of() {
	echo "rack-$(($1 > 3 ? 3 : $1))"
}
voter=3
spare=4
ring=orders

epoch_at() {
	status_of "$1" 's["rings"][0]["epoch"]'
}

change() { (inside "$maker" "$1" "$sandbox/1" "${@:2}") 2>/dev/null; }

# start_lost NODE OLD: it meets the primary that others have followed.
start_lost() {
	start "$1"
	until_true "$READY_S" status_is "$2" \
		"any(n['up'] for n in s['nodes'] if n['node'] == $1)" ||
		complain "node $2 does not see node $1"
}

# lose NODE: its directory goes, and only a primary that was cut off is there to tell.
lose() {
	local lost=$1 old epoch next

	# Only a primary of a later epoch calls those who have not come.
	await_primary whole
	old=$primary
	while epoch=$(epoch_at "$old") && ((old == lost || epoch == 1)); do
		killed "$old"
		await $((old % 2 + 1)) "r['epoch'] > $epoch and r['state'] == 'open'"
		start "$old"
		await_primary whole
		old=$primary
	done
	next=$((1 + 2 + spare - old - lost))

	at_network 0 ip link set "v$old" down
	await "$next" "r['epoch'] > $epoch and r['state'] == 'open'"
	killed "$next" "$lost" "$voter"
	# A process of the killed petald may still write its last note there.
	until_true "$READY_S" rm -rf "${sandbox:?}/$lost" ||
		complain "the directory of node $lost stays"
	: >"$sandbox/$lost.log"
	at_network 0 ip link set "v$old" up
	start_lost "$lost" "$old"
	if ((lost == spare)); then
		killed "$lost"
		start_lost "$lost" "$old"
	else
		until_true "$READY_S" grep -q 'or lost its directory: it has no vote' \
			"$sandbox/$lost.log" ||
			complain "node $lost does not say whom it waits for"
		{ (inside timeout "$LOOK_S" "$petal" rings --dir "$sandbox/$lost") \
			2>&1 >/dev/null || :; } |
			grep -q 'this node has no vote' ||
			complain "petal rings does not say that node $lost has no vote"
	fi

	start "$next"
	start "$voter"
	await_primary whole
	await "$lost" "r.get('epoch', 0) > $epoch"
	! grep "'$ring': the primary in epoch $epoch " "$sandbox/$lost.log" ||
		complain "node $lost served node $old again"
}

recover_registry() {
	(inside timeout "$READY_S" "$petal" recover --dir "$sandbox/$1" --registry "${@:2}") 2>&1
}

await_registry() {
	until_true "$READY_S" status_is "$1" "s['registry']$2" ||
		complain "the registry of node $1 never has $2"
}

# Nodes 2 and 3 lose their directories, and hear node 1 before it is lost too.
lose_all() {
	local node

	until_true "$READY_S" rm -rf "${sandbox:?}"/[23] || complain 'the directories stay'
	for node in 1 2 3; do start "$node"; done
	await_registry 2 "['awaited'] == [3]"
	await_registry 3 "['awaited'] == [2]"
	killed 1
	for node in 2 3; do
		recover_registry "$node" --accept-loss >/dev/null ||
			complain "node $node gets no vote"
		await_registry "$node" "['awaited'] == [1]"
	done
	[[ $(recover_registry 2) == *'waits for node 1 '* ]] ||
		complain 'petal recover does not name node 1'
	for node in 2 3; do
		[[ $(recover_registry "$node" --accept-loss) == *'votes without node 1 '* ]] ||
			complain "node $node does not give up node 1"
	done
	await_registry 3 "['leader'] > 1"
	await_registry 3 "['awaited'] == []"
}

start_all
killed "$voter"
until_true "$READY_S" change make "$ring" block mem2 || complain 'cannot make a ring'
await_primary whole
start "$voter"
lose 1
lose "$spare"
end 1 2 3 4
lose_all
end 2 3

#!/bin/bash
# A node that 'petal recover --registry --accept-loss' has given up returns with its directory. If
# it has changes that the others lack, both sides refuse each other and keep their registries.
# Otherwise it joins again.
#
#   tests/system/given_up.sh PETAL [CASE...]

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
(($# > 1)) || exec "$here/abreast" "$0" "$petal" -- \
	'nothing_is_lost the_survivor_is_behind no_log_survives' \
	'a_node_without_a_vote_runs_on a_removal_is_lost it_returns_before_the_vote' \
	'the_lineage_is_behind the_lineage_is_damaged the_lineage_is_missing' its_disk_is_full
NODES_JOURNAL=4M
NODES_COUNT=4
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

# Node 4 has no vote.
domain_of() { echo "rack-$(($1 > 3 ? 3 : $1))"; }

asks() { (inside timeout "$LOOK_S" "$petal" "${@:2}" --dir "$sandbox/$1") >"$sandbox/said" 2>&1; }
refuses() { status_is "$1" "$2 in s['lineage']['refuses']"; }
change() { insist asks "$1" client add "key$((++changes))" --all any; }
give_vote() { insist asks "$1" recover --registry --accept-loss; }
changes=0

# revision NODE: fails unless its registry has a leader and a vote. Python would double the time.
revision() {
	local led='"joins":false,"leader":[1-9][0-9]*,[^}]*"revision":([0-9]+)'
	[[ $(inside timeout "$LOOK_S" "$petal" status --json --dir "$sandbox/$1" 2>&1) =~ $led ]] &&
		echo "${BASH_REMATCH[1]}"
}

agree() {
	local first
	first=$(revision "$1") && [[ $(revision "$2") == "$first" ]]
}

start_empty() {
	for node; do
		insist rm -rf "${sandbox:?}/$node"
		start "$node"
	done
}

begin() {
	start_empty 1 2 3 4
	change 1
	for node in 2 3 4; do insist agree 1 "$node"; done
}

stays_apart() {
	insist refuses "$1" 2
	insist refuses 2 "$1"
	change 2
	! grep "waits for the front of node 'n$1'" "$sandbox/said" || complain 'a change waits'
	insist agree 2 3
	insist status_is "$1" 'not s["registry"]["leader"]'
}

joins_empty() {
	stops "$1"
	start_empty "$1"
	insist agree "$1" 2
	! refuses 2 "$1" || complain "node $1 is refused with a new directory"
}

nothing_is_lost() {
	begin
	end 1 2 3 4
	start 2
	start_empty 3
	give_vote 3
	change 2
	for node in 1 4; do
		start "$node"
		insist agree "$node" 2
	done
	end 1 2 3 4
}

the_survivor_is_behind() {
	begin
	stops 2 4
	change 1
	end 1 3
	start 2
	start_empty 3
	give_vote 3
	change 2
	start 1
	stays_apart 1
	joins_empty 1
	end 1 2 3
}

# Node 1 returns after COMMAND has changed its file 'lineage', so only its log shows the lost ring.
only_the_log_knows() {
	begin
	stops 2 4 1
	cp "$sandbox/1/lineage" "$sandbox/earlier"
	start 1
	insist asks 1 ring create lost --size 1M
	killed 1 3
	"$@" "$sandbox/1/lineage"
	start 2
	start_empty 3
	give_vote 3
	change 2
	start 1
	stays_apart 1
	killed 1
	start 1
	stays_apart 1
	end 1 2 3
}

the_lineage_is_behind() { only_the_log_knows cp "$sandbox/earlier"; }
the_lineage_is_damaged() { only_the_log_knows truncate -s 40; }
the_lineage_is_missing() { only_the_log_knows rm; }

# Node 4 meets the others before there is a recovery to compare, and then hears their leader.
it_returns_before_the_vote() {
	begin
	stops 2
	insist asks 1 ring create lost --size 1M
	insist agree 1 4
	killed 1 3 4
	rm "$sandbox/4/lineage"
	start 2
	start 4
	start_empty 3
	logged 3 "node 4 'n4' is up"
	give_vote 3
	stays_apart 4
	end 2 3 4
}

# The registry of node 1 has a full file system of its own, which ends with the node.
within() {
	[[ $1 == 1 && -v is_full ]] || inside "${@:2}"
	# shellcheck disable=SC2016 # expanded by the inner shell
	inside "${apart[@]}" bash -ec '
		cd "$1"
		mount -t tmpfs -o size=32M,mode=700 small "$1"
		tar -cf - . | tar -C "$1" -xf -
		! cp /dev/zero "$1/filler"
		cd "$OLDPWD"
		exec "${@:2}"' bash "$sandbox/1/registry" "${@:2}"
}

# on_a_full_disk COMMANDS END...: node 1 reads its log only after the others have accepted it.
# By then their log has grown by COMMANDS. Before the forced vote, END ends all nodes.
on_a_full_disk() {
	local swaps=() swap='{"op": "store-swap", "key": "k", "version": 999999, "value": {}}'
	begin
	"${@:2}"
	rm "$sandbox/1/lineage"
	start 2
	start_empty 3
	give_vote 3
	change 2
	while ((${#swaps[@]} < $1)); do swaps+=("$swap"); done
	ask 2 "${swaps[@]}" >/dev/null
	is_full=1 start 1
	insist status_is 1 's["registry"]["failed"]'
	rm "/proc/${pid_of[1]}/root/$sandbox/1/registry/filler"
}

lose_a_ring() {
	stops 2 4
	insist asks 1 ring create lost --size 1M
	killed 1 3
}

# After 400 commands, the leader sends a snapshot instead of its log.
its_disk_is_full() {
	local commands apart=(unshare --mount)
	((EUID == 0)) || apart+=(--map-root-user)
	if ! "${apart[@]}" true 2>/dev/null; then
		echo 'skipped, because tmpfs cannot be mounted here'
		return
	fi
	for commands in 0 400; do
		on_a_full_disk "$commands" lose_a_ring
		stays_apart 1
		end 1 2 3
	done
	on_a_full_disk 400 end 1 2 3 4
	insist agree 1 2
	insist compgen -G "/proc/${pid_of[1]}/root/$sandbox/1/registry/log/snapshot-*" >/dev/null
	end 1 2 3
}

# Node 1 has a later list of nodes, which a registry fetches without Raft.
no_log_survives() {
	begin
	insist asks 1 node add n5=127.0.0.5
	insist compgen -G "$sandbox/1/registry/log.*/metadata*" >/dev/null
	end 1 2 3 4
	start_empty 2 3
	give_vote 2
	give_vote 3
	change 2
	end 2 3
	start 1
	start 2
	insist refuses 2 1
	start 3
	stays_apart 1
	start_empty 4
	insist agree 4 2
	status_is 2 'len(s["nodes"]) == 4' || complain 'node 2 has the old list'
	status_is 1 'len(s["nodes"]) == 5' || complain 'node 1 has lost its list'
	end 1 2 3 4
}

a_node_without_a_vote_runs_on() {
	begin
	stops 1 2 3
	insist status_is 4 'not s["registry"]["leader"]'
	start_empty 2 3
	give_vote 2
	give_vote 3
	stays_apart 4
	! grep 'I/O error' "$sandbox/4.log" || complain 'node 4 blames its disk'
	joins_empty 4
	end 2 3 4
}

# Only the lost history has removed node 4.
a_removal_is_lost() {
	begin
	stops 2 4
	insist asks 1 node remove n4
	insist compgen -G "$sandbox/1/registry/log.*/metadata*" >/dev/null
	end 1 3
	start 2
	start 4
	start_empty 3
	give_vote 3
	change 2
	insist agree 4 2
	start 1
	logged 4 'node 1 does not know this node'
	stays_apart 1
	insist agree 4 2
	end 1 2 3 4
}

configure_all
for name in "${@:2}"; do
	echo "$name"
	"$name"
done

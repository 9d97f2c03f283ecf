#!/bin/bash
# Three nodes that run, and those who do not fit: a second petal of one's
# identity, two nodes that turn out to be on one host, a node whose clock jumps
# by hours. Who does not fit is told, in one sentence; the others go on.
#
#   tests/system/misfits.sh PETAL JUMP

set -euo pipefail

petal=${1:?the petal program}
jump=${2:?the library of tests/jump}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=240
HOURS_S=18000
count_complaints

# The cluster has the default provider and time of elections.
configure() {
	write_config "$1"
	sed -Ei '/^(provider|election_ms) /d' "$sandbox/$1.conf"
}

# copy_config NODE NAME SED: the changed file of a node, with another directory.
copy_config() {
	sed "s|^dir = .*|dir = $sandbox/$2|; $3" "$sandbox/$1.conf" >"$sandbox/$2.conf"
}

within() {
	inside env "${with[@]}" "${@:2}"
}
with=(LC_ALL=C)

has_ended() {
	! kill -0 "${pid_of[$1]}" 2>/dev/null
}

# gives_up NAME WORD: it ends by itself, with status 1 and the word.
gives_up() {
	local status=0
	until_true "$READY_S" has_ended "$1" || {
		complain "$1 goes on: $(cat "$sandbox/$1.log")"
		kill -KILL "${pid_of[$1]}"
	}
	wait "${pid_of[$1]}" || status=$?
	((status == 1)) || complain "$1: exit $status, not 1"
	says_in_log "$1" "$2"
}

says_in_log() {
	grep -qF -- "$2" "$sandbox/$1.log" ||
		complain "$1 does not say '$2': $(cat "$sandbox/$1.log")"
}

# Every node sees every other, and every ring has all of its members.
all_is_well() {
	local node
	for node in 1 2 3; do
		at "$node" status || return 1
	done
}

make_ring='{"op": "ring-create", "name": "kept", "data_bytes": 1048576,
	"queues": [{"name": "q", "lease_ns": 1000000000}]}'

ring_is_made() {
	[[ $(ask 1 "$make_ring") == *'"ok":true'* ||
		$(ask 1 "$make_ring") == *'-17'* ]]
}

# jump_by SECONDS: the time of day of node 3.
jump_by() {
	python3 -c '
import struct, sys
with open(sys.argv[1], "r+b") as f:
    f.write(struct.pack("=q", int(sys.argv[2])))' "$sandbox/jump" "$1"
}

# What node 1 has counted of node 3's times, refused.
refused_clocks() {
	at 1 status --json || (($? == 1))
	python3 -c '
import json, sys
print(json.load(open(sys.argv[1]))["wire"]["refused_clock"])' "$sandbox/said"
}

# second_petal NAME NODE SED: of a node that runs, elsewhere by its own account.
second_petal() {
	local name=$1 node=$2
	copy_config "$node" "$name" "$3"
	start "$name"
	gives_up "$name" 'two nodes have one number'
	until_true "$READY_S" all_is_well ||
		complain "the three are not well: $(cat "$sandbox/said")"
	grep -qhF "a node that calls itself node $node and listens at '127.0.0.1:${ports[6]}'" \
		"$sandbox"/[123].log ||
		complain "nobody says that a second node $node was refused"
	! has_ended "$node" || complain "the first node $node has ended"
}

# The one that is called, and the one that calls.
second_petal_of_one_identity_is_told_and_ends() {
	second_petal called 1 "s/:${ports[0]}$/:${ports[6]}/;
		s/:${ports[3]}$/:${ports[7]}/"
	second_petal caller 3 "s/:${ports[2]}$/:${ports[6]}/;
		s/:${ports[5]}$/:${ports[7]}/"
}

only_the_clock_is_wrong() {
	local node
	for node in 1 2 3; do
		! at "$node" status || return 1
		grep -q '^FAULT *the clock of node n3' "$sandbox/said" || return 1
		! grep '^FAULT' "$sandbox/said" | grep -qv 'the clock of node n3' || return 1
	done
}

clock_that_jumps_changes_nothing_for_those_who_run() {
	local by
	for by in $HOURS_S -$HOURS_S; do
		jump_by "$by"
		until_true "$READY_S" only_the_clock_is_wrong ||
			complain "a jump by $by s: $(cat "$sandbox/said")"
		# Node 3 has to call again, with the clock that it has now.
		stops 1
		start 1
		until_true "$READY_S" only_the_clock_is_wrong || complain \
			"not together after a jump by $by s: $(cat "$sandbox"/?.log)"
	done
	! grep -qF 'is refused, because its clock' "$sandbox"/[12].log ||
		complain "refused for a jump: $(cat "$sandbox"/[12].log)"
}

sees_node_3() {
	at 1 status --json || (($? == 1)) || return 1
	python3 -c '
import json, sys
up = {n["node"]: n["up"] for n in json.load(open(sys.argv[1]))["nodes"]}
sys.exit(0 if up[3] else 1)' "$sandbox/said"
}

clock_is_named() {
	grep -qF 'node 3 is refused, because its clock is' "$sandbox/1.log"
}

node_that_starts_hours_off_is_refused_until_it_is_mended() {
	stops 3
	jump_by "$HOURS_S"
	start 3
	until_true "$READY_S" clock_is_named ||
		complain "nobody names the clock: $(cat "$sandbox/1.log")"
	says_in_log 1 "s ahead of this node's, expected a difference of at most 30 s"
	! sees_node_3 || complain 'a node of another time is let in'
	(($(refused_clocks) > 0)) || complain 'refused clocks are not counted'
	jump_by 0
	until_true "$READY_S" all_is_well ||
		complain "not together when mended: $(cat "$sandbox"/?.log)"
}

# An address of this machine that is not the loopback's, if there is one.
other_address() {
	python3 -c '
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
try:
    s.connect(("192.0.2.200", 9))
    address = s.getsockname()[0]
    socket.create_server((address, 0)).close()
    print("" if address.startswith("127.") else address)
except OSError:
    print("")'
}

# Their addresses do not tell; they do, when they meet.
nodes_that_meet_on_one_host_end() {
	local other two
	other=$(other_address)
	[[ $other ]] || {
		echo 'misfits: not tried: this machine has no address but 127.0.0.1'
		return
	}
	two="s/:${ports[0]}$/:${ports[6]}/; s/:${ports[3]}$/:${ports[7]}/
		/^\[node 2\]/,\$ s/127.0.0.1/$other/; /^\[node 3\]/,\$ d"
	copy_config 1 here "$two"
	copy_config 2 there "$two"
	NODES_OPTIONS=()
	start here
	start there
	gives_up here "runs on this node's host"
	gives_up there "runs on this node's host"
	! grep 'cannot be read' "$sandbox"/{here,there}.log || fail 'a readable message is blamed'
}

configure_all configure
head -c 8 /dev/zero >"$sandbox/jump"
start 1
start 2
with=(LC_ALL=C LD_PRELOAD="$jump" PETAL_JUMP="$sandbox/jump"
	ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0")
start 3
with=(LC_ALL=C)
until_true "$READY_S" ring_is_made ||
	fail "no ring: $(ask 1 "$make_ring")"
until_true "$READY_S" all_is_well || fail "no fabric: $(cat "$sandbox/said")"
second_petal_of_one_identity_is_told_and_ends
clock_that_jumps_changes_nothing_for_those_who_run
with=(LC_ALL=C LD_PRELOAD="$jump" PETAL_JUMP="$sandbox/jump"
	ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0")
node_that_starts_hours_off_is_refused_until_it_is_mended
with=(LC_ALL=C)
stops 1 2 3
nodes_that_meet_on_one_host_end
nothing_left "the end"
((failures == 0)) || fail "$failures complaint(s)"

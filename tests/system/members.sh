#!/bin/bash
# A cluster of three nodes gets two more while messages flow, and a node is killed in between. The
# new nodes vote in the registry, and take over rings: two of the first three nodes are lost, and
# all goes on. One of them comes back at another address, and the other one is removed. Nothing that
# was acknowledged is lost. At last, a node comes that gets no vote at first, and a primary is
# removed.
#
#   tests/system/members.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/successor.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=6
NODES_CLIENTS=yes
NODES_MORE='member_out_ms = 1000'
ring=orders
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=60 # an order that was not answered in this time is repeated

# node COMMAND ARGUMENT...: petal node, at node 2.
node() {
	petal node "$1" --dir "$sandbox/2" "${@:2}"
}

# place NODE [ADDRESS]: how petal node names it, with its ports.
place() {
	echo "n$1=${2:-127.0.0.1}" --ports \
		"${ports[$1 - 1]},${ports[$1 + NODES_COUNT - 1]},${ports[$1 + 2 * NODES_COUNT - 1]}"
}

# is_node NODE OTHER EXPRESSION: of n, that other node as the first one sees it.
is_node() {
	status_is "$1" "any($3 for n in s['nodes'] if n['node'] == $2)"
}

# see EXPRESSION OTHER NODE...: until all these nodes see the other one so.
see() {
	local at
	for at in "${@:3}"; do
		until_true "$READY_S" is_node "$at" "$2" "$1" ||
			complain "not so for node $2 at node $at: $1"
	done
}

# Node 6 shares its domain with node 2.
domain_of() {
	echo "rack-$(($1 == 6 ? 2 : $1))"
}

# make_fixed NODE: makes a ring whose members are never replaced without an order.
make_fixed() {
	python3 - "$sandbox/$1/petald.sock" <<'END'
import json
import socket
import sys

with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
    node.connect(sys.argv[1])
    node.send(json.dumps({"op": "ring-create", "name": "fixed", "when_out": "block",
                          "data_bytes": 1 << 20,
                          "queues": [{"name": "q", "slots": 64, "lease_ns": 10**9}]}).encode())
    answer = json.loads(node.recv(65536))
    sys.exit(not answer["ok"] and answer["error"] != -17)
END
}

# has_releases NODE: petal status names the release of the first three nodes.
has_releases() {
	{ (inside timeout 10 "$petal" status --dir "$sandbox/$1") || :; } >"$sandbox/status"
	grep -qx "release  $("$petal" --version | cut -d' ' -f2): n1, n2, n3" "$sandbox/status"
}

# only NODE...: leaves out all other nodes of a configuration.
only() {
	awk -v nodes=" $* " '/^\[/ { on = $1 != "[node" || index(nodes, " " $2 + 0 " ") } on'
}

make_key "$sandbox/key"
# Node 2 has more keys, which a new node takes over.
printf '%s\n' 'dial_ms = 2000' 'stall_ms = 1100' 'when_out = replace' 'poll_us = 0' \
	'journal_engine = posix' 'relay_port = 7602' 'failback_ms = 59000' \
	"group = $(id -gn)" >"$sandbox/more"
for i in 1 2 3 4 5 6; do
	write_config "$i"
done
for i in 1 2 3; do
	only 1 2 3 <"$sandbox/$i.conf" >"$sandbox/few"
	mv "$sandbox/few" "$sandbox/$i.conf"
	((i != 2)) || sed -i "/^node = /r $sandbox/more" "$sandbox/2.conf"
	start "$i"
done
await_made inside "$client" make "$sandbox/1" "$ring"
until_true "$READY_S" has_releases 2 || complain "no releases: $(cat "$sandbox/status")"
see 'n.get("message_version") == 15' 1 2 3

mkfifo "$sandbox/tell"
(inside timeout 900 "$client" bursts mem2 "$ring" "$sandbox"/{1,2,3,4,5}) \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client_pid=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -q primary "$sandbox/heard" ||
	complain 'the client does not begin'

# Mistakes change nothing.
refused_at 2 'expected NAME=ADDRESS' node add n4
refused_at 2 'expected an address such as' node add n4=host-4:7101
refused_at 2 "has the name already" node add n1=127.0.0.1 --ports 7101,7201,7301
refused_at 2 "has the fabric address already" node add n4=127.0.0.1 --ports "${ports[0]},7201,7301"
refused_at 2 'is up at its old address' node move n3=127.0.0.3
refused_at 2 'no such node' node move n9=127.0.0.3
refused_at 2 'a ring needs three nodes' node remove n1

# A node may be started before it is added. It knows only itself and one other node.
only 1 4 <"$sandbox/4.conf" >"$sandbox/few"
mv "$sandbox/few" "$sandbox/4.conf"
start 4
read -ra fourth < <(place 4)
read -ra fifth < <(place 5)
insist node add "${fourth[@]}" --domain rack-4
cp "$sandbox/said" "$sandbox/first"
insist node add "${fourth[@]}" --domain rack-4
cmp "$sandbox/first" "$sandbox/said" || complain 'the same order has another answer'
see 'n["up"]' 4 1 2 3
see 'n["votes"]' 4 1 2 3 4

# Or after that, by the file that the command prints. Meanwhile another node is killed.
(
	sleep 0.05
	kill -KILL "${pid_of[1]}"
) &
insist node add "${fifth[@]}" --domain rack-5
wait "${pid_of[1]}" 2>/dev/null || :
sed -i "s|^dir = .*|dir = $sandbox/5|; s|^key = .*|key = $sandbox/key|" "$sandbox/said"
grep -q '^member_out_ms = 1000$' "$sandbox/said" || complain 'the times of the cluster are missing'
! grep -vxFf "$sandbox/said" "$sandbox/more" || complain 'these keys are missing'
grep -q 'change relay_port' "$sandbox/errors" || complain 'two relays are to share a port'
grep -v '^relay_port' "$sandbox/said" >"$sandbox/5.conf"
start 5
start 1
see 'n["up"]' 5 1 2 3 4
see 'n["votes"]' 5 1 2 3 4 5

# Three of five votes are left, and the new nodes take the places of the lost ones. A ring survives
# one loss at a time: a member that is still catching up has no vote in a failover.
await_primary whole
killed 3
await_primary 'whole and 3 not in state'
killed 1
await_primary 'whole and sorted(state) == [2, 4, 5]'

# One comes back elsewhere, with its directory and its old list of nodes.
# shellcheck disable=SC2046 # words
insist node move $(place 3 127.0.0.3)
sed -i '/^\[node 3\]/,/^$/ s/127\.0\.0\.1/127.0.0.3/' "$sandbox/3.conf"
start 3
see 'n["up"] and n["address"].startswith("127.0.0.3:")' 3 2 4 5
see 'n["up"]' 5 3

# Four of five stay. The last one is told so when it comes back, and ends.
refused_at 2 'is up' node remove n5
refused_at 2 'is the node itself' node remove n2
node remove n1 || complain "petal node remove: $(cat "$sandbox/errors")"
: >"$sandbox/1.log"
launch 1 || :
status=0
wait "${pid_of[1]}" || status=$?
((status == 1)) || complain "the removed node ends with $status"
grep -q 'was removed from the cluster' "$sandbox/1.log" ||
	complain 'the removed node does not say why it ends'

exec 4>&-
status=0
wait "$client_pid" || status=$?
answer=$(tail -1 "$sandbox/heard")
((status == 0)) || complain "the client: exit $status: $answer"
echo "$answer"

# By its file, node 6 has no vote, so it begins a log alone. It still waits until it is added.
only 2 4 5 6 <"$sandbox/6.conf" >"$sandbox/few"
mv "$sandbox/few" "$sandbox/6.conf"
start 6
until_true "$READY_S" grep -qE 'does not know this node|was removed' "$sandbox/6.log" ||
	complain 'node 6 does not say why it waits'
! grep -q 'was removed' "$sandbox/6.log" || complain 'a new node takes itself for removed'
read -ra sixth < <(place 6)
insist node add "${sixth[@]}" --domain rack-2
see 'n["up"] and n["votes"]' 6 2 3 4 5 6

# The command itself replaces the node in its rings.
ring=fixed
until_true "$READY_S" make_fixed 5 || complain 'cannot make the second ring'
await 5 whole
killed 5
see 'not n["up"]' 5 2
node remove n5 || complain "petal node remove: $(cat "$sandbox/errors")"
await 2 '5 not in state and len(state) == 3 and r["state"] == "open"'
end 2 3 4 6

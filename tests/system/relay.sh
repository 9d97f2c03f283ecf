#!/bin/bash
# Programs use a ring of another host through relays, over the cluster's provider. Four hosts have
# networks of their own where that can be had, and host 4 has no relay. Programs and relays are
# killed, a relay is suspended, a link is cut, and the primary's host dies.
#
#   tests/system/relay.sh PETAL SUCCESSOR DISTANT
#
# PETAL_TEST_PROVIDER names the provider (default: tcp).

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
successor=${2:?the program of system/successor.c}
distant=${3:?the program of system/distant.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
provider=${PETAL_TEST_PROVIDER:-tcp}

NODES_COUNT=4
NODES_CLIENTS=yes
NODES_BEATS=100
LIMIT_S=240
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
[[ -z $no_networks ]] || echo "relay: all hosts are this one: $no_networks"

# run NODE PROGRAM VERB ARGUMENT...: in that node's network, with its directory.
run() {
	(within "$1" timeout "$LIMIT_S" "$2" "$3" "$sandbox/$1" "${@:4}") \
		2>>"$sandbox/errors"
}

# says NODE PATTERN: petal status has such a line.
says() {
	{ (inside timeout "$LOOK_S" "$petal" status --dir "$sandbox/$1") || :; } \
		>"$sandbox/errors.status"
	grep -q "$2" "$sandbox/errors.status"
}

must_say() {
	until_true "$READY_S" says "$@" || complain "node $1 does not say '$2'"
}

# configure NODE [PORT]: with a relay if it has a port.
configure() {
	NODES_MORE=${2:+relay_port = $2} write_config "$1"
	sed -i "s/^provider = .*/provider = $provider/" "$sandbox/$1.conf"
}

relay_of() {
	pgrep -P "${pid_of[$1]}" petal-relay
}

# refuses PATTERN: node 1 does not start, and says why.
refuses() {
	! launch 1 || complain "node 1 starts, expected '$1'"
	! wait "${pid_of[1]}" || complain "node 1 ends well, expected '$1'"
	logged 1 "$1"
}

make_key "$sandbox/key"
configure 1 70000
refuses 'relay_port.*70000.*65535'
configure 1 "${ports[0]}"
refuses "expected another port than that of 'fabric'"
NODES_CLIENTS='' configure 1 7401
refuses "expected 'clients' in .node 1."
configure 1 "${ports[2 * NODES_COUNT]}"
refuses 'the relay cannot listen at .*(relay_port): .*in use'

for node in 1 2 3 4; do
	configure "$node" "$( ((node == 4)) || echo $((7400 + node)))"
	start "$node"
done
until_true "$READY_S" all_are_up || complain 'node 1 does not see all nodes'

sleeps() {
	awk '/^voluntary_ctxt_switches/ { print $2 }' "/proc/$1/status"
}

has_slept() {
	(($(sleeps "$1") >= $2))
}

# A relay that nobody has called still turns. Otherwise petald would take it for stuck.
idle=$(relay_of 3)
until_true "$READY_S" has_slept "$idle" $(($(sleeps "$idle") + 4)) 2>/dev/null ||
	complain 'an idle relay does not turn'

until_true "$READY_S" run 1 "$distant" make held || complain 'no ring is made'
must_say 1 "^programs use provider $provider to and from nodes 2, 3; TCP for the other nodes$"
must_say 4 "^fabric  *provider $provider replicates the rings$"
must_say 4 '^programs use TCP to and from all other nodes$'

# hold NODE: a program there keeps a message, whose lease would last a minute.
hold() {
	rm -f "$sandbox/held"
	(within "$1" "$distant" hold "$sandbox/$1" held) >"$sandbox/held" \
		2>>"$sandbox/errors" &
	holder=$!
	until_true "$READY_S" grep -qs 'of afar' "$sandbox/held" ||
		complain "nobody holds a message: $(cat "$sandbox/held")"
}

kill_holder() {
	kill -KILL "$holder"
	wait "$holder" 2>/dev/null || :
}

# comes_back NODE WHY: a program there gets the message that was held.
comes_back() {
	run "$1" "$distant" take held | grep -q 'handed out 2 times' ||
		complain "a message does not come back after $2"
}

hold 4
must_say 1 '^clients  1 '
must_say 1 '^relay  *0 in, 0 out'
kill_holder
comes_back 2 'the death of a program that used TCP'

hold 2
must_say 1 '^relay  *1 in, 0 out'
must_say 2 '^relay  *0 in, 1 out'
! grep -q libfabric "/proc/$holder/maps" || complain 'a program loads libfabric'
kill_holder
comes_back 3 'the death of its program'

for node in 2 1; do
	hold 2
	kill -KILL "$(relay_of "$node")"
	comes_back 2 "the death of relay $node"
	kill_holder
done
logged 2 'the relay has ended and was started again'
logged 1 'the relay has no connection to the relay of node 2'
# The failure of its link does not delay the line about its own relay.
logged 1 'the relay has ended and was started again.*rings again$'

kill -STOP "$(relay_of 3)"
logged 3 'the relay was suspended or stuck'
hold 3
kill_holder
comes_back 3 'a suspended relay'

run 2 "$distant" fill held || complain 'a full ring'

# pipe NODE COMMAND ARGUMENT...: becomes that command of petal, for a pipeline with three workers.
pipe() {
	cat >"$sandbox/$2.pipeline" <<-END
		[pipeline]
		queues = q
		ring = piped
		memory = 1M
		nodes = $sandbox/$1

		[worker idle]
		take = q
		command = cat
		count = 3
	END
	within "$1" "$petal" "$2" "$sandbox/$2.pipeline" "${@:3}" >>"$sandbox/errors.$2" 2>&1
}

# Each worker of petal run has a connection through the relays, also after the death of a relay.
(pipe 1 run --until-done) || complain 'no pipeline is made'
ring=piped
await_lead 1
(pipe 2 run) &
runner=$!
for node in 2 1 ''; do
	echo work | (pipe 2 put q --until 'done') || complain 'the workers do not finish a message'
	must_say 2 '^relay  *0 in, [3-9] out'
	[[ -z $node ]] || kill -KILL "$(relay_of "$node")"
done
kill -TERM "$runner"
wait "$runner" || complain 'petal run does not end well'

# Both ends notice a cut link, although no packet tells them.
if ((${#holders[@]} > 0)); then
	hold 3
	at_network 0 ip link set v3 down
	comes_back 2 'a cut of its link'
	must_say 3 '^relay  *0 in, 0 out'
	at_network 0 ip link set v3 up
	kill_holder
	until_true "$READY_S" all_are_up || complain 'node 3 does not come back'
	run 3 "$distant" put held 10 || complain 'no put after the cut'
fi

# The primary's host dies under load. The client checks that each record is in the ring once.
until_true "$READY_S" run 1 "$successor" make followed || complain 'no ring is made'
ring=followed
await_primary
leader=$primary
user=$((leader == 3 ? 2 : 3))
mkfifo "$sandbox/tell"
(within "$user" timeout 280 "$successor" run mem2 followed "$sandbox/$user") \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -qs primary "$sandbox/heard" || complain 'the client does not begin'
((leader == 4)) || must_say "$user" '^relay .* [1-9] out'
killed "$leader"
await_primary
exec 4>&-
wait "$client" || complain "the client: $(cat "$sandbox/heard")"
tail -1 "$sandbox/heard"
mapfile -t left < <(seq 4 | grep -vx "$leader")
end "${left[@]}"

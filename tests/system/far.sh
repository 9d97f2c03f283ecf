#!/bin/bash
# Three hosts of two nodes each, with networks of their own where that can be had: a process
# that knows only the nodes of its own host uses rings that are led elsewhere. It is
# killed, its host vanishes, the ring's host is killed, or frozen; and strangers talk
# nonsense.
#
#   tests/system/far.sh PETAL EXAMPLE SUCCESSOR DISTANT

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
example=${2:?the program of examples/03-durable.c}
successor=${3:?the program of system/successor.c}
distant=${4:?the program of system/distant.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=6
NODES_EACH=2
NODES_CLIENTS=yes
LIMIT_S=240
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
[[ -z $no_networks ]] || echo "far: all hosts are this one: $no_networks"

# run NODE PROGRAM ARGUMENT...: in that node's network, with its directory as the second
# argument.
run() {
	(within "$1" timeout "$LIMIT_S" "$2" "$3" "$sandbox/$1" "${@:4}") \
		2>>"$sandbox/errors"
}

made() {
	run "$1" "$distant" make "$2"
}

make_ring() {
	until_true "$READY_S" made "$1" "$2" || complain "cannot make ring $2"
}

start_all
# It is made at node 1, and so the next one goes to node 2.
make_ring 1 held

# The example's ring is led by another node, and it goes through all calls.
(within 1 timeout "$LIMIT_S" "$example" "$sandbox/1") >"$sandbox/said" 2>&1 ||
	complain "the example does not get through: $(cat "$sandbox/said")"

# Who is killed has nothing any more: the lease would last a minute.
hold() {
	rm -f "$sandbox/held"
	(within "$1" "$distant" hold "$sandbox/$1" held) >"$sandbox/held" \
		2>>"$sandbox/errors" &
	holder=$!
	until_true "$READY_S" grep -qs 'of afar' "$sandbox/held" ||
		complain "nobody holds a message of afar: $(cat "$sandbox/held")"
}
hold 3
kill -KILL "$holder"
wait "$holder" 2>/dev/null || :
run 1 "$distant" take held | grep -q 'handed out 2 times' ||
	complain "what a process elsewhere had does not come back"

if ((${#holders[@]} > 0)); then
	hold 5
	at_network 0 ip link set v3 down
	run 1 "$distant" take held | grep -q 'handed out 2 times' ||
		complain "what a host had that vanished does not come back"
	at_network 0 ip link set v3 up
	kill -KILL "$holder"
	wait "$holder" 2>/dev/null || :
fi

run 3 "$distant" fill held || complain "a full ring"
run 3 "$distant" brim held || complain "a send into a full ring"
run 1 "$distant" rate held 100 || complain "no figures"
run 3 "$distant" rate held 100 || complain "no figures of afar"

run 3 "$distant" apart held || complain "records that are under way together"
make_ring 1 changed
(within 3 timeout "$LIMIT_S" "$distant" change "$sandbox/3" changed "$petal") \
	2>>"$sandbox/errors" || complain "a ring whose size and queues change"
make_ring 1 sealed
"$petal" key "$sandbox/queue.key" >/dev/null
for time in first second; do
	run 5 "$distant" sealed sealed "$sandbox/queue.key" ||
		complain "the $time program of an encrypted queue"
done

# Strangers, and the library of 0.5.0, which has a protocol of its own.
(within 3 timeout "$LIMIT_S" "$python" -S - "$sandbox/3/petald.sock" \
	"$(address_of 1)" "${ports[2 * NODES_COUNT]}") <<'END' ||
import json
import socket
import sys

with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
    node.connect(sys.argv[1])
    node.send(b'{"op": "ring-open", "name": "held", "far": true, "relay": true}')
    answer = json.loads(node.recv(65536))
assert answer["error"] == -5001 and "restart it" in answer["message"], answer

lines = [socket.create_connection((sys.argv[2], int(sys.argv[3])), 60) for _ in range(40)]
lines[0].sendall(b"PRf\1")
for line in lines:
    try:
        assert line.recv(1) == b""
    except ConnectionResetError:
        pass
END
	complain "strangers"
status_is 1 's["clients"]["refused"] == 1 and s["clients"]["silent"] >= 39' ||
	complain "strangers are not counted"

# The front is killed: petald starts the next one, for which callers wait.
kill -KILL "$(pgrep -P "${pid_of[1]}" petal-front)"
until_true "$READY_S" grep -q "the front has ended.*signal 9" "$sandbox/1.log" ||
	complain "node 1 does not say that its front has ended"
run 3 "$distant" rate held 100 || complain "after the front was killed"
kill -STOP "$(pgrep -P "${pid_of[1]}" petal-front)"
until_true "$READY_S" grep -q "the front has ended.*suspended" "$sandbox/1.log" ||
	complain "a suspended front stays"

# A pipeline, whose ring was made by a run on another host.
for node in 1 3; do
	cat >"$sandbox/$node.pipeline" <<-END
		[pipeline]
		queues = in, out
		nodes = $sandbox/$node
		ring = lines
		memory = 4M

		[worker mark]
		take = in
		put = out
		command = read -r n || :; echo "\$n done"
	END
done
pipeline() {
	(within "$1" timeout "$LIMIT_S" "$petal" "${@:2}") \
		2>>"$sandbox/errors"
}
pipeline 1 run --until-done "$sandbox/1.pipeline" ||
	complain "the pipeline cannot be made"
seq 50 | pipeline 3 put "$sandbox/3.pipeline" in || complain "put from afar"
pipeline 3 run --until-done "$sandbox/3.pipeline" ||
	complain "the pipeline does not run from afar"
[[ $(pipeline 3 take --remove "$sandbox/3.pipeline" out | sort -n | xargs) == \
	$(printf '%s done ' {1..50} | xargs) ]] ||
	complain "the pipeline loses lines, or doubles them"

# The host that leads the ring dies, under load of a process of another one.
until_true "$READY_S" run 1 "$successor" make followed ||
	complain "cannot make a ring"
mkfifo "$sandbox/tell"
(within 3 timeout 280 "$successor" bursts mem2 followed "$sandbox/3") \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -q primary "$sandbox/heard" ||
	complain "the client does not begin"
ring=followed await_work
killed 1 2
ring=followed await_work 3 4 5 6
exec 4>&-
status=0
wait "$client" || status=$?
((status == 0)) || complain "the client: exit $status: $(cat "$sandbox/heard")"
tail -1 "$sandbox/heard"
end_fronts() {
	(($(count_running petal-front) <= 4))
}
until_true "$READY_S" end_fronts || complain "the fronts of dead nodes live on"

# All of a host stands still, as when its container is paused: its kernel answers.
family() {
	local pid
	echo "$1"
	for pid in $(pgrep -P "$1"); do
		family "$pid"
	done
}
ring=held await_primary
leader=$primary
onlooker=$((leader < 5 ? 5 : 3))
mapfile -t frozen < <(family "${pid_of[$leader]}")
kill -STOP "${frozen[@]}"
is_silent() {
	{ (within "$onlooker" timeout "$LIMIT_S" "$petal" status \
		--dir "$sandbox/$onlooker") || :; } |
		grep -q "^$leader .* SILENT$"
}
until_true "$READY_S" is_silent || complain "it is not said to be silent"
kill -CONT "${frozen[@]}"
end 3 4 5 6

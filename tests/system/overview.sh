#!/bin/bash
# Each node shows the queues and the faults of the whole cluster, also while programs have all
# places or a node hangs. petal ready judges only its own node.
#
#   tests/system/overview.sh PETAL

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_BEATS=600 # A node that is stopped for a while stays connected.
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ulimit -n 960 # A node then serves only 192 programs.
ring='jobs'
plan=$sandbox/jobs.pipeline

# says STATUS TEXT NODE COMMAND...: petal ends so, and prints this extended expression.
says() {
	local status=0
	(inside timeout "$LOOK_S" "$petal" "${@:4}" --dir "$sandbox/$3") >"$sandbox/said" 2>&1 ||
		status=$?
	((status == $1)) && grep -qE -- "$2" "$sandbox/said"
}

expect() {
	until_true "$READY_S" says "$@" || complain "never $*: $(cat "$sandbox/said")"
}

# hold CONNECTIONS [REQUEST]: a process that keeps so many connections to node 1, as $holder.
hold() {
	rm -f "$sandbox/held"
	(inside "$python" -S - "$sandbox/1/petald.sock" "$@" <<-'END'
		import signal, socket, sys
		held = [socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
		        for _ in range(int(sys.argv[2]))]
		for one in held:
		    one.connect(sys.argv[1])
		    for request in sys.argv[3:]:
		        one.send(request.encode())
		        one.recv(65536)
		print("held", flush=True)
		signal.pause()
	END
	) >"$sandbox/held" &
	holder=$!
	# An earlier command would take one of the places.
	until_true "$READY_S" test -s "$sandbox/held" || complain 'cannot hold the connections'
}

let_go() {
	kill "$holder"
	wait "$holder" || :
}

start_all
# More queues than one message between nodes has.
(inside "$petal" ring create "$ring" --size 1M --queue=q{1..20} --dir "$sandbox/1") &>/dev/null
expect 0 '^  q20 ' 2 status
grep -q '^  q1 ' "$sandbox/said" || complain "$(cat "$sandbox/said")"
(inside "$petal" ring delete "$ring" --dir "$sandbox/1") >/dev/null
(inside "$petal" ring create "$ring" --size 1M --dir "$sandbox/1") >"$plan"

seq 7 | (inside "$petal" put "$plan" jobs) 2>"$sandbox/errors.put"
expect 0 '^  jobs +7 +7 ' 2 rings
expect 0 '"primary_says":.*"ready":7,' 2 rings --json --cluster
! says 0 '"pid":.*"pid":|"role":"primary"' 2 status --json || complain 'keys of other nodes'
expect 0 '^BOTTLENECK  queue jobs: 7 messages are ready' 3 top --once

# A producer waits for room, with small messages and with large ones.
for bytes in 1000 100000; do
	(inside "$petal" take "$plan" jobs) >/dev/null
	expect 0 '^  uses ' 2 status
	python3 -c "print(('x' * $bytes + '\n') * (500000 // $bytes), end='')" >"$sandbox/lines"
	(inside "$petal" put "$plan" jobs) <"$sandbox/lines" 2>"$sandbox/errors.put" &
	producer=$!
	expect 1 '^FAULT +ring jobs is full' 2 status
	expect 0 '^FAULT +ring jobs is full' 2 rings
	(inside "$petal" take --follow --count $((500000 / bytes)) "$plan" jobs) >/dev/null
	wait "$producer"
done

hold 95 '{"op": "ring-open", "name": "jobs"}'
expect 1 '^FAULT +ring jobs refuses further programs, because 95 ' 3 status
! (inside "$petal" rings "$plan") >"$sandbox/said" 2>&1 &&
	grep -q 'refuses further programs' "$sandbox/said" || complain "$(cat "$sandbox/said")"
let_go

# Idle connections take all places, also those for watchers.
hold 220 '{"op": "hello", "version": 2, "watches": true}'
for node in 1 2; do
	expect 1 "^FAULT +node n1 refuses further programs.* process $holder has 192 " \
		"$node" status
done
expect 0 '^node n1 is ready$' 1 ready
expect 1 "as many processes as it can.* process $holder has 192 " 1 ring create more
let_go
# Connections that never speak make room.
hold 192
expect 1 "process $holder has 192 " 2 status
expect 0 '^ring = more$' 1 ring create more --size 1M
let_go
expect 0 '^others ' 2 status

kill -STOP "${pid_of[1]}"
expect 1 '^FAULT +the state of node n1 is unknown, because it does not answer' 2 status
kill -CONT "${pid_of[1]}"

# An update whose first pod never starts, and which had the primary.
kill -TERM "${pid_of[1]}"
wait "${pid_of[1]}"
expect 1 'no petald runs' 1 ready
await 2 'r["primary"] != 1 and r["served"]'
for node in 2 3; do
	expect 0 "^node n$node is ready$" "$node" ready
	expect 1 '^FAULT +ring jobs: member n1 is away' "$node" rings
done
# An announced absence is no fault, but the next node still must not be stopped.
expect 0 'may be away' 2 node away n1 10m
expect 0 "node 'n1' may be away" 2 status
expect 1 '^FAULT +ring jobs: member n1 is away' 2 rings
expect 0 'balancing' 2 node away n1 off

# A node that starts alone lacks its records.
killed 2 3
start 1
says 1 '^not ready: ' 1 ready || complain "$(cat "$sandbox/said")"
start 2 3
expect 0 '^node n1 is ready$' 1 ready
end 1 2 3
echo 'overview: each node shows the whole cluster'

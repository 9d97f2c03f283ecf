#!/bin/bash
# poll_us of petald.conf(5): a petald with a number looks for records before it sleeps, and one
# with 0 never does, and neither does a passive backup. None looks while nothing
# happens, and all of them sleep then. polling.c checks the clients of these nodes. Then two
# nodes in turn get the value always, with which they never sleep.
#
#   tests/system/polls.sh PETAL POLLING

set -euo pipefail

petal=${1:?the petal program}
polling=${2:?the program of system/polling.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
IDLE_S=1
LOOPS_MOST=500 # in a second; heartbeats need less than 100
polls=(_ 10000 0 auto) # of each node
ring=orders
looks=() loops=()

cat >"$sandbox/plan" <<END
[pipeline]
queues = in
memory = 1M
nodes = $sandbox/1, $sandbox/2, $sandbox/3
ring = $ring
END

put() {
	(inside timeout "$LIMIT_S" "$petal" put "$sandbox/plan" in) \
		< <(seq 100) 2>"$sandbox/errors" ||
		complain "cannot put: $(cat "$sandbox/errors")"
}

finds_some() {
	put
	(($(counted "$1" finds) > 0))
}

# Whether nobody looks for records for a while, and all sleep; $why_not says otherwise.
are_idle() {
	local node
	for node in 1 2 3; do
		looks[node]=$(counted "$node" looks)
		loops[node]=$(counted "$node" loops)
	done
	sleep "$IDLE_S"
	why_not=
	for node in 1 2 3; do
		((($(counted "$node" loops) - loops[node]) / IDLE_S < LOOPS_MOST)) ||
			why_not="idle node $node does not sleep"
		(($(counted "$node" looks) == looks[node])) ||
			why_not="idle node $node looks for records"
	done
	[[ -z $why_not ]]
}

# all_rest WHEN: soon, because the journals may still get something. No status is a record.
all_rest() {
	until_true 30 are_idle || complain "$why_not $1"
}

configure() {
	NODES_MORE="poll_us = ${polls[$1]}" NODES_JOURNAL=48M write_config "$1"
}

start_all configure
(inside "$python" -S - "$sandbox/1/petald.sock" <<-'END'
	import json, socket, sys
	s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
	s.connect(sys.argv[1])
	queues = [{"name": name, "slots": 4096, "lease_ns": 30000000000}
	          for name in ("in", "dead")]
	s.send(json.dumps({"op": "ring-create", "name": "orders", "data_bytes": 1 << 20,
	                   "queues": queues}).encode())
	sys.exit(b'"ok":true' not in s.recv(65536))
END
) || complain 'the ring is not made'
await 1 'whole'
all_rest 'beside a new ring'

until_true "$READY_S" finds_some 1 ||
	complain 'node 1 looks for records, and never finds any'
(($(counted 2 looks) == 0)) ||
	complain 'node 2 looks for records, and is told not to'
[[ ${PETAL_MAP_BACKUPS-} == no ]] || (($(counted 3 looks) == 0)) ||
	complain 'node 3 looks for records, although its primary does not wait for it'

(inside timeout "$LIMIT_S" "$polling" "$sandbox"/[12]) 2>"$sandbox/errors" ||
	complain "a client polls in a wrong way: $(cat "$sandbox/errors")"

all_rest 'after some records'

# One at a time, because each takes a whole CPU.
restart_with() {
	stops "$1"
	polls[$1]=$2
	configure "$1"
	start "$1"
}

restart_with 2 always
(inside timeout "$LIMIT_S" "$polling" "$sandbox/2") 2>"$sandbox/errors" ||
	complain "a client of a node that always polls: $(cat "$sandbox/errors")"
front=$(pgrep -P "${pid_of[2]}" petal-front)
(inside timeout "$LIMIT_S" "$polling" "$sandbox/3" --afar "$front") \
	2>"$sandbox/errors" || complain "a client of another host: $(cat "$sandbox/errors")"
at 2 status || :
grep -q 'this node always polls$' "$sandbox/said" || complain 'petal status hides poll_us = always'
restart_with 2 0
restart_with 3 always
(inside timeout "$LIMIT_S" "$polling" "$sandbox/2" --long) 2>"$sandbox/errors" ||
	complain "long records do not reach a backup that always polls: $(cat "$sandbox/errors")"
end 1 2 3

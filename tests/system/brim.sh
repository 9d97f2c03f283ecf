#!/bin/bash
# A journal that has no room for what waits in all rings, because a producer has ignored the quotas
# (backlog.sh has producers that keep them). petald says so, petal ends with 1, and
# at mem2 messages are taken while their ring has memory. Messages that were taken and rings that
# were deleted give their room back: disk2 is reached then, and the messages of another ring are
# there. If these are too many for a renewal, petald names their ring, and a restart frees the room.
# A ring that needs the disks to open does so after a failover, although the journal is full.
#
#   tests/system/brim.sh PETAL RUDE

set -euo pipefail

petal=${1:?the petal program}
rude=${2:?the program of system/rude.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export NODES_JOURNAL=4160K
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
RINGS=12    # more than the journal has room for
MEMORY=1048576
LINES_EACH=330 # of 1000 bytes each: as much as a ring takes

# asked NODE JSON...: requests, as petald(8) has them; each has to be granted.
asked() {
	(inside "$python" -S - "$sandbox/$1/petald.sock" "${@:2}" <<-'END'
		import socket, sys
		s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
		s.connect(sys.argv[1])
		s.settimeout(30)
		for request in sys.argv[2:]:
		    s.send(request.encode())
		    answer = s.recv(327680).decode()
		    if '"ok":true' not in answer:
		        sys.exit(f"{request}: {answer}")
	END
	)
}

# made FIRST LAST: these rings.
made() {
	local i requests=()
	for ((i = $1; i <= $2; i++)); do
		plan "r$i" mem2
		requests+=('{"op": "ring-create", "name": "r'"$i"'", "data_bytes": '"$MEMORY"',
			"queues": [{"name": "left", "lease_ns": 30000000000},
				{"name": "dead", "lease_ns": 30000000000}]}')
	done
	asked 1 "${requests[@]}" || complain 'a ring is not made'
}

# deleted FIRST LAST: these rings.
deleted() {
	local i requests=()
	for ((i = $1; i <= $2; i++)); do
		requests+=('{"op": "ring-delete", "name": "r'"$i"'"}')
	done
	asked 1 "${requests[@]}" || complain 'a ring stays'
}

# plan RING LEVEL: its pipeline.
plan() {
	cat >"$sandbox/$1.$2" <<-END
		[pipeline]
		queues = left
		memory = $MEMORY
		nodes = $sandbox/1, $sandbox/2, $sandbox/3
		ring = $1
		level = $2
	END
}

# put RING LEVEL: fills it.
put() {
	(inside timeout "$LIMIT_S" "$petal" put "$sandbox/$1.$2" left) \
		< <(seq -f %01000g "$LINES_EACH") 2>"$sandbox/errors" ||
		complain "cannot put into $1: $(cat "$sandbox/errors")"
}

# cram RING: the same, whatever the journals say.
cram() {
	(inside "$rude" put "$LINES_EACH" "$1" "$sandbox"/{1,2,3}) 2>"$sandbox/errors" ||
		complain "cannot put into $1: $(cat "$sandbox/errors")"
}

# all_come RING: as many as were put, by now.
all_come() {
	(inside timeout "$LIMIT_S" "$petal" take "$sandbox/$1.mem2" left) \
		2>"$sandbox/errors" >>"$sandbox/taken"
	(($(wc -l <"$sandbox/taken") >= LINES_EACH))
}

# taken RING: how many messages are taken. A busy petald may be late with some.
taken() {
	: >"$sandbox/taken"
	until_true "$LIMIT_S" all_come "$1" || :
	wc -l <"$sandbox/taken"
}

# says NODE TEXT STATUS: petal has such a line about its journal, and ends with that.
says() {
	local status=0
	(inside timeout "$LIMIT_S" "$petal" --dir "$sandbox/$1") \
		>"$sandbox/status" || status=$?
	grep '^journal' "$sandbox/status" | grep -q "$2" && ((status == $3))
}

# fill [FIRST]: the rings from there on, until all journals are full, and that is told.
fill() {
	local i node
	for ((i = ${1:-1}; i <= RINGS; i++)); do
		cram "r$i"
	done
	for node in 1 2 3; do
		until_true "$LIMIT_S" says "$node" 'FULL: levels' 1 ||
			complain "node $node does not say that it is full: $(cat "$sandbox/status")"
		grep -q 'warning petald: the journal is full,' "$sandbox/$node.log" ||
			complain "the log of node $node does not say that it is full"
		grep -q "messages of ring 'r[0-9]*'" "$sandbox/status" ||
			complain "node $node names no ring: $(cat "$sandbox/status")"
	done
}

# stop NODE...: a node ends with 1 if it says that its journal took no more, and otherwise with 0.
stop() {
	local node status expected
	for node in "$@"; do
		kill -TERM "${pid_of[$node]}"
		status=0
		wait "${pid_of[$node]}" || status=$?
		expected=$(tac "$sandbox/$node.log" | sed -n '1,/stop: asked/p' |
			grep -c 'stop: cannot write .* the journal takes no more' || :)
		((status == expected)) || complain "node $node ended with $status"
	done
}

# restart NODE...: one after the other.
restart() {
	local node
	for node in "$@"; do
		stop "$node"
		start "$node"
		ring=r1
		await $((node % 3 + 1)) 'all(s != "away" for s in state.values())'
	done
}

# have_room: all journals.
have_room() {
	local node
	for node in 1 2 3; do
		until_true "$LIMIT_S" says "$node" ' [0-2] of 4 MiB' 0 ||
			complain "node $node has no room again: $(cat "$sandbox/status")"
	done
}

start_all
made 1 "$RINGS"
grep -q "warning petald: ring 'r$RINGS' .* expected journal_bytes of at least" \
	"$sandbox/1.log" || complain 'nobody is told that the journal is too small'

fill
for ((i = 2; i <= RINGS; i++)); do
	count=$(taken "r$i")
	((count == LINES_EACH)) || complain "$count messages of ring $i are taken"
done
have_room
plan "r$RINGS" disk2
put "r$RINGS" disk2
count=$(taken "r$RINGS")
((count == LINES_EACH)) || complain "$count messages at disk2 are taken"

fill 2
deleted 2 "$RINGS"
have_room
count=$(taken r1)
((count == LINES_EACH)) || complain "$count messages of r1 are left"

# The journal does not keep room for a second copy of so many messages.
deleted 1 1
MEMORY=$((2 * MEMORY)) made 1 1
LINES_EACH=$((2 * LINES_EACH)) put r1 mem2
made 2 "$RINGS"
fill 2
deleted 2 "$RINGS"
restart 1 2 3
have_room
count=$(LINES_EACH=$((2 * LINES_EACH)) taken r1)
((count == 2 * LINES_EACH)) || complain "$count messages of r1 are left after the restart"
MEMORY=$((2 * MEMORY)) plan r1 disk2
put r1 disk2

# With the least level disk2, a ring opens only when the first record of its epoch is on disks.
deleted 1 1
for ((i = 1; i <= RINGS; i++)); do
	plan "r$i" mem2
	(inside timeout "$LIMIT_S" "$petal" ring create "r$i" --size "$MEMORY" --queue left \
		--level disk2 --dir "$sandbox/1") >/dev/null 2>"$sandbox/errors" ||
		complain 'a ring is not made'
done
put r1 mem2
for ((i = 2; i < RINGS; i++)); do
	cram "r$i"
done
# Small batches use up what the large ones have left.
for ((i = 0; i < 40; i++)); do
	LINES_EACH=1 cram "r$RINGS"
done
fill $((RINGS + 1))
restart 1
await 2 'r["epoch"] >= 2 and r["state"] == "open"'

stop 1 2 3
nothing_left 'the end'
echo 'brim: a full journal is told, and has room again when messages are taken or deleted'

#!/bin/bash
# More messages wait than the journals have room for. They reach disk2, and outlast a kill of all
# nodes.
#
#   tests/system/brim.sh PETAL

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export NODES_JOURNAL=4160K
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
RINGS=16    # more than the journal has room for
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
		plan "r$i" disk2
		requests+=('{"op": "ring-create", "name": "r'"$i"'", "data_bytes": '"$MEMORY"',
			"queues": [{"name": "left", "lease_ns": 30000000000},
				{"name": "other", "lease_ns": 30000000000},
				{"name": "dead", "lease_ns": 30000000000}]}')
	done
	asked 1 "${requests[@]}" || complain 'a ring is not made'
}

# deleted FIRST LAST: these rings.
deleted() {
	local i requests=()
	for ((i = $1; i <= $2; i++)); do
		requests+=('{"op": "ring-delete", "name": "r'"$i"'", "discard": true}')
	done
	asked 1 "${requests[@]}" || complain 'a ring stays'
}

# plan RING LEVEL: its pipeline.
plan() {
	cat >"$sandbox/$1.$2" <<-END
		[pipeline]
		queues = left, other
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

# all_come RING: as many as were put, by now.
all_come() {
	(inside timeout "$LIMIT_S" "$petal" take "$sandbox/$1.disk2" left) \
		2>"$sandbox/errors" >>"$sandbox/taken"
	(($(wc -l <"$sandbox/taken") >= LINES_EACH))
}

# taken RING: how many messages are taken. A busy petald may be late with some.
taken() {
	: >"$sandbox/taken"
	until_true "$LIMIT_S" all_come "$1" || :
	wc -l <"$sandbox/taken"
}

# version_is NODE VERSION: of the journal's file.
version_is() {
	(($(od -An -tu4 -j8 -N4 "$sandbox/$1/journal.0") == $2)) ||
		complain "the journal of node $1 has not version $2"
}

# all_there FIRST LAST: takes the messages of these rings.
all_there() {
	local i count
	for ((i = $1; i <= $2; i++)); do
		count=$(taken "r$i")
		((count == LINES_EACH)) || complain "$count messages of ring $i are taken"
	done
}

start_all
made 1 "$RINGS"
version_is 1 2
for ((i = 1; i <= RINGS; i++)); do
	put "r$i" disk2
done
killed 1 2 3
version_is 1 3
# A damaged base costs one log of one disk. The other members send it again, so that it counts.
"$python" -S - "$sandbox/3/bases.0" <<-'END'
	import sys
	with open(sys.argv[1], "r+b") as file:
	    data = file.read()
	    file.seek(0)
	    file.write(data.replace(b"0" * 997 + b"123", b"1" * 1000, 2))
END
start_all
logged 3 "bases.0' has damaged records"
[[ ! -e $sandbox/3/journal.damaged ]] || complain 'node 3 gives its whole journal up'
for ((i = 1; i <= RINGS; i++)); do
	plan "r$i" disk3
	(inside timeout "$LIMIT_S" "$petal" put "$sandbox/r$i.disk3" other) <<<more \
		2>"$sandbox/errors" ||
		complain "ring $i has no third disk: $(cat "$sandbox/errors")"
done
all_there 3 6
deleted 3 "$RINGS"
for node in 1 2 3; do
	until_true "$LIMIT_S" status_is "$node" 's["journal"]["bases_used_bytes"] < 1 << 20' ||
		complain "node $node keeps the bases of deleted rings"
done
stops 1 2 3
start_all
all_there 1 2
end 1 2 3
echo 'brim: more messages wait than the journals have room for'

#!/bin/bash
# Messages that wait for a slot of their queue: petal rings says how much of the ring is behind the
# first of them, also when they have made room for others, and after a failover.
#
#   tests/system/late.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
MESSAGES=300 # of 10 bytes each
SLOTS=4
LEAST_KIB=15
OTHERS=250 # of 1000 bytes each, put before them, and behind them
ROUNDS=6   # of these: more than the ring has room for
ring=orders

cat >"$sandbox/plan" <<END
[pipeline]
queues = other, left
memory = 1M
nodes = $sandbox/1, $sandbox/2, $sandbox/3
ring = $ring
END

# told: how many KiB petal rings names at the primary, whichever that is.
told() {
	local waiting="left has given no slot yet to $((MESSAGES - SLOTS)) messages"
	{ (inside timeout "$LIMIT_S" "$petal" rings "$sandbox/plan") || :; } |
		sed -n "s/.* $waiting, which wait in the last \([0-9]*\) KiB.*/\1/p"
}

is_told() {
	local kib
	kib=$(told)
	((${kib:-0} >= LEAST_KIB))
}

start_all
(inside "$python" -S - "$sandbox/1/petald.sock" "$SLOTS" <<-'END'
	import json, socket, sys
	s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
	s.connect(sys.argv[1])
	queues = [{"name": name, "slots": int(sys.argv[2]), "lease_ns": 30000000000}
	          for name in ("other", "left", "dead")]
	s.send(json.dumps({"op": "ring-create", "name": "orders", "data_bytes": 1 << 20,
	                   "queues": queues}).encode())
	sys.exit(b'"ok":true' not in s.recv(65536))
END
) || complain 'the ring is not made'
# put QUEUE FORMAT COUNT
put() {
	(inside timeout "$LIMIT_S" "$petal" put "$sandbox/plan" "$1") \
		< <(seq -f "$2" "$3") 2>"$sandbox/errors" ||
		complain "cannot put: $(cat "$sandbox/errors")"
}

put other %01000g "$OTHERS"
put left %010g "$MESSAGES"
until_true "$LIMIT_S" is_told || complain "it says '$(told)' KiB"
for ((round = 1; round <= ROUNDS; round++)); do
	(inside timeout "$LIMIT_S" "$petal" take --follow --count "$OTHERS" "$sandbox/plan" other) \
		>/dev/null 2>"$sandbox/errors" ||
		complain "cannot take: $(cat "$sandbox/errors")"
	((round == ROUNDS)) || put other %01000g "$OTHERS"
done
until_true "$LIMIT_S" is_told || complain "behind what is done it says '$(told)' KiB"
killed 1
until_true "$LIMIT_S" is_told || complain "after a failover it says '$(told)' KiB"

end 2 3
echo 'late: petal rings says how much of a ring waits for slots'

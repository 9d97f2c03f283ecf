#!/bin/bash
# A record at the level "held" survives kill -9 of its producer, also if petald was stopped all the
# time, and also if the producer is on another host. A producer learns that its petald is gone.
# No held record is lost when a ring is resized or moved, when it gets a new queue or a new member,
# or when its primary is asked to end.
#
#   tests/system/held.sh PETAL HELD

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/held.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ring=held
NODES_COUNT=4
NODES_CLIENTS=yes
NODES_MORE='stall_ms = 60000'
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

# The ring has the nodes 1 and 2, and either 3 or 4.
domain_of() {
	echo "rack-$(($1 < 3 ? $1 : 3))"
}

run() {
	(inside timeout 300 "$client" "$@") 2>"$sandbox/errors" || complain "'held $*' failed"
}

# Whether the producer sends in one more epoch than at the last call, or has ended.
epochs=0
goes_on() {
	(($(wc -l <"$sandbox/sends") > epochs)) || ! kill -0 "$producer" 2>/dev/null
}

# survives COMMAND...: the command ends the epoch in which the producer sends.
survives() {
	epochs=$(wc -l <"$sandbox/sends")
	"$@" || complain "'$*' failed"
	until_true "$READY_S" goes_on || complain "no epoch follows '$*'"
	kill -0 "$producer" 2>/dev/null || complain "the producer ends after '$*'"
}

change() {
	(inside timeout 300 "$petal" ring "$@" --dir "$sandbox/1") \
		>/dev/null 2>"$sandbox/errors.petal"
}

start_all
run kill "${pid_of[1]}" "$sandbox/1"
run kill 0 "$sandbox/2"
run behind 0 "$sandbox/1"

: >"$sandbox/sends"
(inside "$client" follow 0 "$sandbox"/{1,2,3,4}) >"$sandbox/sends" 2>"$sandbox/errors" &
producer=$!
until_true "$READY_S" goes_on || complain 'the producer does not begin'
survives change resize held --size 2M
survives change resize held --size 512K
survives run queue 0 "$sandbox/1"
await_primary whole
old=3 new=4
ring_is 1 '3 in state' || old=4 new=3
survives change move held --from "$old" --to "$new"
await_lead 1
survives change move held --primary 2
survives stops 2
kill -TERM "$producer"
wait "$producer" || :
start 2
change move held --primary 1 || complain 'the ring does not move back'

run orphan "${pid_of[1]}" "$sandbox/1"
killed 1
end 2 3 4

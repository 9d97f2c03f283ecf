#!/bin/bash
# Copies move to a node with a small journal, whose bases then keep the waiting messages. A taker
# says why its acknowledgement waits.
#
#   tests/system/overfill.sh PETAL

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=4
NODES_JOURNAL=32M
NODES_MORE='member_out_ms = 600000'
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

# use RING put|take OPTION...: the queue of that ring, at disk3.
use() {
	printf '[pipeline]\nqueues = q\nlevel = disk3\nnodes = %s\nring = %s\n' \
		"$sandbox/1" "$1" >"$sandbox/$1.pipeline"
	(inside timeout "$READY_S" "$petal" "$2" "$sandbox/$1.pipeline" q "${@:3}") \
		2>"$sandbox/errors.$2"
}

start_all
until_true "$READY_S" at 1 status || complain 'node 1 is not well'
killed 4
seq -f '%03999g' 350 >"$sandbox/backlog"
for ring in r s t; do
	until_true "$READY_S" at 1 ring create "$ring" --size 4M --queue q ||
		complain "cannot make ring $ring"
	await 1 'whole and set(state) == {1, 2, 3}'
	use "$ring" put <"$sandbox/backlog" || complain 'cannot put'
done
# petal run asks for the size in its file, and goes on if the ring exists.
! at 1 ring create t --size 64M --queue q || complain 'the ring is made twice'
grep -q 'exists already' "$sandbox/errors" || complain 'a size is checked that no ring gets'

NODES_JOURNAL=9M write_config 4
start 4
until_true "$READY_S" all_are_up || complain 'node 1 does not see all nodes'

for ring in r s t; do
	at 1 ring move "$ring" --from 3 --to 4 || complain "cannot move ring $ring"
	await 1 'whole and set(state) == {1, 2, 4}'
done
use r take --remove | cmp - "$sandbox/backlog" || complain 'cannot take'

killed 4
use t take >"$sandbox/got" &
take_pid=$!
until_true "$READY_S" grep -q "its acknowledgement: .*node 4 'n4'" "$sandbox/errors.take" ||
	complain 'petal take does not say why it waits'
start 4
wait "$take_pid" || complain 'cannot take'
cmp "$sandbox/got" "$sandbox/backlog" || complain 'messages are lost'
end 1 2 3 4
echo 'overfill: a small journal takes the backlogs of three rings'

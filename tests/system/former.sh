#!/bin/bash
# Five nodes. A copy moves to a node whose disk does not write. The old member keeps its log while
# another ring fills its journal twice, and across a restart. Then the power goes, and the two
# other members stay away: the old member's log is the only one, and the ring opens with it.
#
#   tests/system/former.sh PETAL SLOW_DISK

set -euo pipefail

petal=${1:?the petal program}
slow=$(realpath "${2:?the library of doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=5
NODES_CLIENTS=yes
NODES_MORE=$'member_out_ms = 600000\njournal_engine = posix'
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

within() {
	inside env LD_PRELOAD="${LD_PRELOAD:+$LD_PRELOAD }$slow" \
		PETAL_SLOW_HANG="$sandbox/$1.hangs" "${@:2}"
}

# use NODE RING put|take OPTION...: the queue of that ring, at disk3.
use() {
	printf '[pipeline]\nqueues = q\nlevel = disk3\nnodes = %s\nring = %s\n' \
		"$sandbox/$1" "$2" >"$sandbox/$2.pipeline"
	(inside timeout "$READY_S" "$petal" "$3" "$sandbox/$2.pipeline" q "${@:4}") \
		2>"$sandbox/errors"
}

# Makes the ring of that name on the nodes that are up.
create() {
	ring=$1
	until_true "$READY_S" at 1 ring create "$1" --size "$2" --queue q --level disk3 ||
		complain "cannot make ring $1"
	await 1 'whole and set(state) == {1, 2, 3}'
}

start_all
for node in 1 2 3 4 5; do
	until_true "$READY_S" at "$node" status || complain "node $node is not well"
done
killed 4 5
create busy 4M
create moved 1M
start 4
start 5
until_true "$READY_S" all_are_up || complain 'node 1 does not see all nodes'
seq -f '%0999g' 200 >"$sandbox/backlog"
use 1 moved put <"$sandbox/backlog" || complain 'cannot put'

touch "$sandbox/4.hangs"
(inside "$petal" ring move moved --from 3 --to 4 --dir "$sandbox/1") 2>"$sandbox/errors.move" &
move_pid=$!
await 3 '[m.get("follows") for m in r["members"] if m["node"] == 4] == [3]'
await 1 '[m.get("disk") for m in r["members"] if m["node"] == 4] in (["catching up"], ["failed"])'
until_true "$READY_S" grep -q "waiting, because .*node 'n4'" "$sandbox/errors.move" ||
	complain 'petal ring move does not say for whom it waits'

# The kept log is the oldest in the journal, so it has to be moved.
for restarts in 0 1; do
	for ((i = 0; i < 16; i++)); do
		seq -f '%031999g' 32 | use 1 busy put || complain 'the kept log stops another ring'
		use 1 busy take >/dev/null || complain 'cannot take'
	done
	status_is 3 's["journal"]["bases_used_bytes"] > 0' ||
		complain 'the journal has moved nothing'
	((restarts == 0)) || break
	killed 3
	start 3
done

killed 1 2 3 4 5
kill "$move_pid" 2>/dev/null || : # on a slow machine, it has given up on the disk
! wait "$move_pid" || complain 'petal ring move has succeeded without the disk'
rm "$sandbox/4.hangs"
NODES_MORE='member_out_ms = 1500'
for node in 3 4 5; do
	write_config "$node"
	start "$node"
done
await 3 'r.get("state") == "open" and set(state) == {3, 4, 5} and "loss" not in r'
use 3 moved take --remove | cmp - "$sandbox/backlog" || complain 'messages are lost'

# When the new disk writes, the command ends, and the old member drops its log.
start 1
until_true "$READY_S" ring_is 1 'set(state) == {3, 4, 5}' || complain 'node 1 knows nothing'
touch "$sandbox/1.hangs"
at 3 ring move moved --from 5 --to 1 &
move_pid=$!
await 5 'any(m.get("follows") == 5 for m in r["members"])'
rm "$sandbox/1.hangs"
wait "$move_pid" || complain 'cannot move'
ring_is 3 'all(m.get("disk", "in") == "in" and "follows" not in m for m in r["members"])' ||
	complain 'petal ring move has ended before the disk had the log'
logged 5 "ring 'moved': the new member has the log on its disk"

# The command waits while its own node is away.
end 1 3 4 5
NODES_MORE=$'member_out_ms = 600000\njournal_engine = posix'
start_all
await 3 'r.get("state") == "open" and set(state) == {1, 3, 4}'
touch "$sandbox/5.hangs"
(inside "$petal" ring move moved --from 1 --to 5 --dir "$sandbox/3") 2>"$sandbox/errors.move" &
move_pid=$!
await 1 'any(m.get("follows") == 1 for m in r["members"])'
until_true "$READY_S" grep -q "waiting, because .*node 'n5'" "$sandbox/errors.move" ||
	complain 'petal ring move does not wait for the disk'
killed 3
until_true "$READY_S" grep -q 'waiting, because the petald' "$sandbox/errors.move" ||
	complain 'petal ring move does not wait for its own node'
kill "$move_pid"
wait "$move_pid" || :
rm "$sandbox/5.hangs"
start 3
end 1 2 3 4 5

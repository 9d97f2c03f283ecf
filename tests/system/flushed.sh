#!/bin/bash
# All nodes get SIGTERM while their disks lack messages. Two disks are slow: these nodes write
# everything, and end with 0. One disk hangs: its node says what it could not write, and ends with
# 1. Then the nodes start with larger journals, and have all messages.
#
#   tests/system/flushed.sh PETAL SLOW_LIBRARY

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
slow=$(realpath "${2:?the library of doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/disks.sh
source "$here/disks.sh"

# ends_with NODE STATUS
ends_with() {
	local status=0
	wait "${pid_of[$1]}" || status=$?
	((status == $2)) || complain "node $1 ended with $status, expected $2"
}

all_wait() {
	local node
	for node in 1 2 3; do
		grep -q "stop: waits for the disk .* KiB of ring 'r'" "$sandbox/$node.log" || return
	done
}

NODES_JOURNAL=4M
start_all
make_ring 1 1M
put disk3 1
touch "$sandbox"/{1,2,3}.hang
put mem3 100
kill -TERM "${pid_of[@]}"
until_true "$READY_S" all_wait || complain 'the nodes do not say that they wait'
rm "$sandbox"/{1,2}.hang
ends_with 1 0
ends_with 2 0

for node in 1 2; do
	NODES_JOURNAL=8M write_config "$node"
	start "$node"
	(($(status_of "$node" 's["journal"]["capacity_bytes"]') > 7 << 20)) ||
		complain "the journal of node $node has not grown"
done

ends_with 3 1
grep -q "error petald: stop: cannot write the last [0-9]* KiB of ring 'r' to '$sandbox/3'" \
	"$sandbox/3.log" || complain 'node 3 does not say what it could not write'
await 1 "r['state'] == 'open'"
take 101
end 1 2

# A journal shrinks only if its rings fit.
for size in 2 3; do
	NODES_JOURNAL=${size}M write_config 1
	start 1
	end 1
	(($(stat -c %s "$sandbox/1/journal.0") == (size == 2 ? 8 : 3) << 20)) ||
		complain "the journal has the wrong size with journal_bytes = ${size}M"
done
grep -q 'warning petald: the journal keeps its 8192 KiB' "$sandbox/1.log" ||
	complain 'node 1 does not say that its journal keeps its size'
echo 'flushed: a stop writes everything or fails, and a journal grows'

#!/bin/bash
# A primary whose journal has a bug breaks an invariant. It stops with the invariant's name in its
# log, and the ring fails over with all its messages.
#
#   tests/system/invariant.sh PETAL TWICE

set -euo pipefail

petal=${1:?the petal program}
twice=$(realpath "${2:?the library of doubles/twice.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

within() {
	inside env LD_PRELOAD="${LD_PRELOAD:+$LD_PRELOAD }$twice" \
		PETAL_TWICE="$sandbox/$1.twice" "${@:2}"
}

# use put|take: the queue, through a node that survives.
use() {
	(inside timeout "$READY_S" "$petal" "$1" "$sandbox/pipeline" q) 2>"$sandbox/errors"
}

ring=orders
start_all
await_made at 1 ring create "$ring" --size 1M --queue q --level disk2
await_primary whole
broken=$primary
others=($((broken % 3 + 1)) $(((broken + 1) % 3 + 1)))
printf '[pipeline]\nqueues = q\nlevel = disk2\nnodes = %s\nring = %s\n' \
	"$sandbox/${others[0]}" "$ring" >"$sandbox/pipeline"
seq 1 100 | use put || complain 'cannot put'

touch "$sandbox/$broken.twice"
seq 101 200 | use put || complain 'cannot put while the primary stops'
logged "$broken" 'error petald: invariant journal.reports_each_batch_once is broken'
status=0
wait "${pid_of[$broken]}" 2>/dev/null || status=$?
((status == 128 + 6)) || complain "node $broken ended with $status, expected SIGABRT"
tail -n 1 "$sandbox/$broken.log" | grep -q invariant || complain "node $broken went on"

await_primary True "${others[@]}"
use take >"$sandbox/taken" || complain 'cannot take after the failover'
seq 1 200 | cmp - "$sandbox/taken" || complain 'expected each message once, in order'

rm "$sandbox/$broken.twice"
start "$broken"
await_primary whole
end 1 2 3

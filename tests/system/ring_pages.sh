#!/bin/bash
# Rings lie in huge pages if the nodes require them, and their polled lines stay out of a NUMA node
# without CPUs. Exit 77 if this machine has neither; the proof "memory" runs both in a guest.
#
#   tests/system/ring_pages.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

cd "$sandbox"
NODES=/sys/devices/system/node
PAGES=60 # for three nodes with a ring of 4 MiB, and a failover
HUGE='r["pages"] == "huge pages of 2 MiB"'

# has_pool DIR
has_pool() {
	(($(cat "$1/hugepages/hugepages-2048kB/free_hugepages" 2>/dev/null || echo 0) >= PAGES))
}

# holds NODE RING EXPRESSION: the expression about the ring r in the node's status is true.
holds() {
	petal rings --json --dir "petalith/$1" || :
	python3 -c '
import json, sys
r, = (ring for ring in json.load(open("said"))["rings"] if ring["name"] == sys.argv[1])
sys.exit(not eval(sys.argv[2]))' "$2" "$3" 2>/dev/null
}

# await NODES RING EXPRESSION
await() {
	local node
	for node in $1; do
		until_true "$LIMIT_S" holds "$node" "$2" "$3" ||
			fail "expected $3 at $node: $(cat said errors; tail -n 5 petalith/?.log)"
	done
}

# begin SETTING...
begin() {
	rm -rf petalith
	must init -n 3 --journal 65M
	printf '%s\n' 'heartbeat_ms = 100' 'suspect_beats = 300' "$@" >settings
	sed -i '/^suspect_beats/d; /^heartbeat_ms/d; /^\[petal\]/r settings' petalith/?.conf
	must up
}

# Reserves all free huge pages until it is ended.
hold_pool() {
	(inside "$python" -S -c '
import mmap, signal
HUGE_2M = 0x40000 | 21 << 26
held = []
try:
    while True:
        held.append(mmap.mmap(-1, 2 << 20, mmap.MAP_PRIVATE | mmap.MAP_POPULATE | HUGE_2M))
except OSError:
    print("held", flush=True)
    signal.pause()') >holder &
	holder=$!
	until_true "$LIMIT_S" grep -q held holder || fail 'cannot take the free huge pages'
}

pool() {
	begin 'huge_pages = require'
	must ring create jobs --dir petalith/a
	await 'a b c' jobs "$HUGE and r['data_bytes'] == 256 << 10"
	must status --dir petalith/a
	grep -q '^ring jobs: .*huge pages' said || fail "petal status: $(cat said)"

	hold_pool
	refused 'too few free huge pages' ring create more --size 1M --dir petalith/a
	seq -f '%0999g' 200 >messages
	must put jobs@petalith/a jobs <messages
	until_true "$LIMIT_S" grep -q "cannot grow .* too few free huge pages" petalith/a.log ||
		fail "expected a refusal to grow: $(tail -n 5 petalith/a.log)"
	must take jobs@petalith/a jobs
	cmp said messages || fail 'the ring that cannot grow has other messages'

	kill "$holder"
	must put jobs@petalith/a jobs <messages
	await 'a b c' jobs "$HUGE and r['data_bytes'] > 256 << 10"
	kill -KILL "$(pgrep -of "[-]-config a.conf --directory $PWD/petalith")"
	await 'b c' jobs "$HUGE and r['primary'] != 1"
	must take jobs@petalith/b,petalith/c jobs
	cmp said messages || fail 'the ring has other messages after a failover'
	must down
}

# slow NUMA-NODE EXPRESSION SETTING...
slow() {
	local placed="$2 and r['numa_nodes']['records'] == $1 != r['numa_nodes']['marks']"
	begin "numa_node = $1" "${@:3}"
	must ring create jobs --size 4M --dir petalith/a
	await 'a b c' jobs "$placed and r['next_memory'] == 'ready'"
	seq 3 | must put jobs@petalith/a jobs
	# The next epoch has memory that a thread has made.
	must ring move jobs --primary b --dir petalith/a
	await 'a b c' jobs "$placed and r['primary'] == 2"
	must take jobs@petalith/b jobs
	[[ $(<said) == $(seq 3) ]] || fail "the messages are: $(cat said)"
	must down
}

ran=()
if has_pool /sys/kernel/mm; then
	pool
	ran+=('required huge pages')
fi
for node in "$NODES"/node[0-9]*; do
	[[ -e $node/cpulist && -z $(<"$node/cpulist") ]] || continue
	! grep -q 'MemTotal: *0 kB' "$node/meminfo" || continue
	slow "${node##*node}" True 'huge_pages = auto'
	ran+=('a node without CPUs')
	if has_pool "$node"; then
		slow "${node##*node}" "$HUGE" 'huge_pages = require'
		ran+=('its huge pages')
	fi
	break
done
if ((${#ran[@]} == 0)); then
	echo "ring_pages: neither $PAGES free huge pages nor a NUMA node without CPUs"
	exit 77
fi
nothing_left 'the end'
printf 'ring_pages: %s: ok\n' "${ran[@]}"

#!/bin/bash
# A node with the role "client" has no vote and no copy, and may be switched off. A server becomes a
# client while it leads a ring. Servers keep their rings on the NUMA node of the key numa_node.
#
#   tests/system/client_nodes.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

cd "$sandbox"
# A primary would also map the logs of its backups, which have their own NUMA policy.
export PETAL_MAP_BACKUPS=no

# holds NODE EXPRESSION: all is well, and the expression about the node's status s is true.
holds() {
	petal status --json --dir "petalith/$1" && "$python" -S -c '
import json, sys
s = json.load(open("said"))
votes = "".join(node["name"] for node in s["nodes"] if node["votes"])
members = sorted(member["node"] for ring in s["rings"] for member in ring["members"])
sys.exit(not eval(sys.argv[1]))' "$2"
}

await() {
	until_true "$LIMIT_S" holds "$@" || fail "expected $2 at node $1: $(cat said errors)"
}

pid_of() {
	pgrep -of "[-]-config $1.conf --directory $PWD/petalith"
}

refused 'three other nodes remain' init -n 4 --client-nodes a,d
refused "is 'x', expected that of a node" init -n 4 --client-nodes x
refused 'a number from 0 to 63' init --numa-node 64
refused 'always, auto, or 0 to 10000' init --poll-us never
refused "is 'roce', expected tcp, verbs (for RoCE" init --provider roce
refused 'addresses of RDMA adapters' init --provider verbs
refused 'addresses of RDMA' init --provider verbs --nodes a=127.0.0.1,b=127.0.0.2,c=127.0.0.3
hosts=a=10.0.0.1,b=10.0.0.2,c=10.0.0.3
refused 'expected --encrypt yes beside it, or --encrypt no' init --provider verbs --nodes $hosts
refused 'expected --encrypt yes beside it, or --encrypt no' init --provider efa --nodes $hosts
must init --provider verbs --encrypt no --poll-us always --nodes $hosts rdma
(($(cat rdma/?.conf | grep -cx 'encrypt = no') == 3)) || fail 'expected 3 nodes in plaintext'
(($(cat rdma/?.conf | grep -cx 'provider = verbs') == 3)) || fail 'expected 3 providers'
(($(cat rdma/?.conf | grep -cx 'poll_us = always') == 3)) || fail 'expected 3 nodes that poll'
refused 'expected server or client' node role a guest

# A container may forbid mbind(2). Then the rest of the test runs without a NUMA node.
numa=()
if grep -qs '^0' /sys/devices/system/node/has_memory && [[ -r /proc/self/numa_maps ]] &&
	grep -q '^Seccomp:.0' /proc/self/status; then
	numa=(--numa-node 0)
fi
must init -n 4 --client-nodes d --journal 8M "${numa[@]}"
if [[ ! -e /sys/devices/system/node/node63 ]]; then
	sed '/^numa_node/d; s/^node = .*/&\nnuma_node = 63/' petalith/a.conf >wrong.conf
	! petal doctor --config wrong.conf || fail 'petal doctor accepts node 63'
	grep -qF 'no such NUMA node' said errors || fail "petal doctor says: $(cat said errors)"
	! (inside "${petal}d" --config wrong.conf) 2>errors || fail 'petald starts on node 63'
	grep -q 'numa_node is 63, but' errors || fail "petald says: $(cat errors)"
fi
sed 's/^node = .*/&\nhuge_pages = yes/' petalith/a.conf >wrong.conf
! (inside "${petal}d" --config wrong.conf) 2>errors || fail 'petald takes huge_pages = yes'
grep -q 'expected auto or require' errors || fail "petald says: $(cat errors)"
if ! grep -qs '^[1-9]' /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages; then
	sed -i 's/^huge_pages.*/huge_pages = require/' wrong.conf
	! (inside "${petal}d" --config wrong.conf) 2>errors || fail 'petald starts without a pool'
	grep -q 'no huge pages of 2 MiB are reserved' errors || fail "petald says: $(cat errors)"
fi
must up
must ring create jobs --size 1M --dir petalith/d
cp said jobs.pipeline
await d 'votes == "abc" and members == [1, 2, 3]'
seq 3 | must put jobs.pipeline jobs
refused "node 'd' is a client" ring move jobs --from c --to d --dir petalith/a
refused 'needs three servers' node role a client --dir petalith/b

# The primary becomes a client, and the former client gets its copy.
must ring move jobs --primary a --dir petalith/b
must node role d server --dir petalith/b
await a 'votes == "abcd"'
must node role a client --dir petalith/b
grep -q 'moved from node a to node d' said || fail "petal node role: $(cat said errors)"
await b 'votes == "bcd" and members == [2, 3, 4]'
must place --json --dir petalith/b
! grep -q '"name":"a"' said || fail "petal place counts on a client: $(cat said)"

if ((${#numa[@]} > 0)); then
	await b 's["memory"]["numa_node"] == 0 == s["rings"][0]["numa_nodes"]["marks"]'
	# Only root may look into petald. The ring has had several epochs by now.
	if grep petalith-log "/proc/$(pid_of b)/numa_maps" >maps 2>errors; then
		! grep -v ' bind:0 ' maps || fail 'a log is not bound to the NUMA node'
		! grep ' bind:0 ' "/proc/$(pid_of d)/numa_maps" || fail 'node d is bound, too'
	fi
fi

kill -KILL "$(pid_of a)"
await b 'not s["nodes"][0]["up"]'
until_true "$LIMIT_S" petal status --dir petalith/b || fail "a fault: $(cat said errors)"
grep -q ' off, client$' said || fail "petal status: $(cat said)"
if [[ -x $petal-metrics ]] && command -v curl >/dev/null; then
	(inside "$petal" metrics --dir petalith/b --listen 127.0.0.1:7509) >told 2>&1 &
	until_true "$LIMIT_S" grep -q '/metrics$' told || fail "petal metrics: $(cat told)"
	scrape() {
		curl -sf --noproxy '*' -o said "$(grep -o 'http://.*/metrics$' told)" &&
			grep -qF 'petal_node_up{node="2"}' said
	}
	until_true "$LIMIT_S" scrape || fail "no metrics: $(cat told)"
	! grep -F 'petal_node_up{node="1"}' said || fail 'a client that is off raises an alert'
	kill $!
fi
must take jobs.pipeline jobs
[[ $(<said) == $(seq 3) ]] || fail "the messages are: $(cat said)"

must node add e=127.0.0.1 --role client --numa-node 1 --dir petalith/b
[[ $(grep -c '^role = client$' said) == 2 ]] && grep -qx 'numa_node = 1' said ||
	fail "the new file: $(cat said)"
await b 'votes == "bcd" and s["nodes"][4]["role"] == "client"'
must down
nothing_left 'the end'
echo 'client_nodes: a client has no vote and no copy, and nobody misses it'

#!/bin/bash
# A cluster goes from one shared key to a key pair for each node, one node after the other, and its
# ring works after each step. Then the shared key opens nothing. A new node gets a pair, and loses
# it when the node is removed. A revoked key ends the open connections of its node.
#
#   tests/system/pairs.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

mkdir "$sandbox/home"
cd "$sandbox/home"

await() {
	until_true "$LIMIT_S" "$@" || fail "never: $*: $(cat "$sandbox/said"; tail ./*.log)"
}

declare -A pids
start() {
	(inside "${petal}d" --config "$1.conf" "${@:2}") 2>>"$1.log" &
	pids[$1]=$!
}

stop() {
	kill -TERM "${pids[$1]}"
	wait "${pids[$1]}" || fail "node $1 ends with $?: $(tail "$1.log")"
}

# is NODE EXPRESSION: the expression is true for s, the status of the node.
is() {
	petal status --json --dir "$1" || :
	python3 -Sc 'import json, sys
s = json.load(sys.stdin)
sys.exit(not eval(sys.argv[1]))' "$2" <"$sandbox/said" 2>/dev/null
}

is_whole() {
	petal status --dir a && petal status --dir b && petal status --dir c
}

# put NODE TEXT: by a program that knows only this node. Two of three nodes need a gateway.
put() {
	printf '[pipeline]\nring = jobs\nqueues = jobs\nnodes = %s\n' "$PWD/$1" >"$1.pipeline"
	must put "$1.pipeline" jobs <<<"$2"
	echo "$2" >>sent
}

# round SED-COMMAND: changes the configuration of each node, and restarts the node.
round() {
	local node
	for node in a b c; do
		sed -i "$1" "$node.conf"
		stop "$node"
		start "$node"
		await is_whole
		put "$node" "$node: $1"
	done
}

must init -n 3 --journal 8M .
cp c.conf shared.old
for node in a b c; do
	start "$node"
done
await is_whole
must ring create jobs --size 1M --dir a
refused 'no key pairs' key --revoke b --dir a
refused "expected 'node_key'" key --node a.conf

for node in a b c; do
	sed -i "/^key =/a node_key = $node.node.key\npublic_keys = nodes.pub" "$node.conf"
	must key --node "$node.conf"
	cat "$sandbox/said" >>nodes.pub
done
chmod 644 nodes.pub
round ''
round 's/^key =/old_key =/'
round '/^old_key =/d'
mv petalith.key shared.key
put a 'at last'
put b 'at last'
must take c.pipeline jobs
diff <(sort -u sent) <(sort -u "$sandbox/said") || fail 'messages are missing'

# A node with only the shared key is refused, and so is a node with the pair of another node.
stop c
cp c.conf pairs.old
sed 's/petalith.key/shared.key/' shared.old >c.conf
start c
await is a 's["registry"]["refused"] > 0 and s["nodes"][2]["state"] != "up"'
stop c
sed 's/c.node.key/b.node.key/' pairs.old >c.conf
refused "lacks the public key of 'b.node.key' for node 3" probe --config c.conf 127.0.0.1:0
mv pairs.old c.conf
start c

# A starting node does not believe in its removal without a proof. It calls again.
stop a
stop b
stop c
start a
python3 -Sc 'import socket, sys
with socket.create_server(("127.0.0.1", int(sys.argv[1]))) as server:
    server.settimeout(float(sys.argv[2]))
    for _ in range(3):
        with server.accept()[0] as line:
            line.recv(128, socket.MSG_WAITALL)
            line.sendall(b"petalith removed")' \
	"$(sed -n '/^\[node 2\]/,$s/^registry = .*://p' a.conf | sed -n 1p)" "$LIMIT_S" ||
	fail "a forged answer stops the node: $(tail a.log)"
[[ ! -e a/removed ]] || fail 'a forged answer removes the node'
start b
start c

# petal probe uses the key that only its two nodes have.
refused '--peer' probe --config a.conf --listen 127.0.0.1:0
(inside "$petal" probe --config a.conf --peer b --listen 127.0.0.1:0) >probe.out 2>&1 &
probe=$!
await grep -q '127.0.0.1:[1-9]' probe.out
address=$(grep -om1 '127.0.0.1:[0-9]*' probe.out)
refused 'of this cluster and key' probe --config c.conf --peer a "$address"
# A busy machine may fail a check of the provider, but the check is made.
petal probe --config b.conf --peer a --provider tcp "localhost:${address#*:}" || :
grep -q 'P1 landed' "$sandbox/said" || fail "no probe: $(cat "$sandbox/said" "$sandbox/errors")"
kill "$probe"
wait "$probe" || :

# A node is added without a restart of the others. After its removal, its key is out for good.
await is_whole
await petal node add d=127.0.0.1 --dir a
mv "$sandbox/said" d.conf
grep -qx 'encrypt = yes' d.conf || fail "the new node would not encrypt: $(cat d.conf)"
start d
await is b 's["nodes"][3]["state"] == "up" and all(n["encrypted"] for n in s["nodes"])'
cp nodes.pub with-d.pub
stop d
await is a 's["nodes"][3]["state"] != "up"'
chmod 666 nodes.pub
refused 'chmod 644' node remove d --dir a
chmod 644 nodes.pub
await is a 'len(s["nodes"]) == 4'
must node remove d --dir a
key=$(awk '$3 == "d" { print $2 }' with-d.pub)
! grep -q "$key" nodes.pub || fail 'the line of a removed node stays'
for node in a b c; do
	await grep -qs "$key" "$node/revoked"
done
# The removed node cannot prove who it is, and still gets a proof of its removal.
sed 's/^public_keys = .*/public_keys = with-d.pub/' d.conf >gone.conf
start gone
await grep -q 'this node was removed from the cluster' gone.log
! wait "${pids[gone]}" || fail 'a removed node ends with 0'
petal doctor --config gone.conf || :
grep -q '^fault.*has removed this node' "$sandbox/said" || fail "doctor: $(cat "$sandbox/said")"

# The key of a running node is revoked, while one of its programs uses a ring of another node.
await is_whole
must ring create far --size 1M --dir a
sed 's/ring = jobs/ring = far/; s/= jobs/= far/' c.pipeline >far.pipeline
(inside "$petal" take --follow far.pipeline far) >/dev/null 2>&1 &
taker=$!
await is a 's["front"]["native"] == 1'
await is b True
before=$(python3 -Sc 'import json, sys; print(json.load(sys.stdin)["registry"]["refused"])' \
	<"$sandbox/said")
refused 'the node itself' key --revoke a --dir a
refused "has no line for 'e'" key --revoke e --dir a
must key --revoke c --dir b
# An outdated file brings no key back.
cp with-d.pub nodes.pub
await is a 's["front"]["native"] == 0'
await is a 's["nodes"][2]["state"] != "up"'
await is b 's["nodes"][2]["state"] != "up" and s["registry"]["refused"] > '"$before"
kill "$taker" 2>/dev/null || :
wait "$taker" || :

# With a new pair, the node is welcome again.
stop c
rm c.node.key
must key --node c.conf
grep -v '^3 ' with-d.pub | cat - "$sandbox/said" >nodes.pub
start c
await is_whole

# A node that was down learns of a revocation from the registry, and ends the connection.
stop c
key=$(awk '$3 == "a" { print $2 }' nodes.pub)
cp nodes.pub with-a.pub
must key --revoke a --dir b
cp with-a.pub nodes.pub
start c
await grep -qs "$key" c/revoked
await is c 's["nodes"][1]["state"] == "up"'
await is c 's["nodes"][0]["state"] != "up"'
for node in a b c; do
	stop "$node"
done

# A new cluster has pairs from its beginning.
must init --keys pairs --journal 8M fresh
[[ ! -e fresh/petalith.key ]] || fail 'a cluster with pairs has a shared key'
must up fresh
must status --dir fresh/a
must down fresh
nothing_left 'the nodes'
echo 'pairs: each node proves which node it is'

#!/bin/bash
# A cluster with host names: a name comes late, and a name gets another address. Programs reach the
# primary by a relay and by TCP. Then all hosts get new addresses while the nodes are stopped.
#
#   tests/system/names.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# The test has its own /etc/hosts, and asks no name server.
if [[ -z ${NAMES_ARE_PRIVATE:-} ]]; then
	spaces=(unshare --mount)
	((EUID == 0)) || spaces+=(--map-root-user)
	"${spaces[@]}" true 2>/dev/null && [[ -f /etc/hosts && -f /etc/nsswitch.conf ]] || {
		echo 'names: a private /etc/hosts needs a mount namespace'
		exit 77
	}
	NAMES_ARE_PRIVATE=1 exec "${spaces[@]}" "$0" "$@"
fi

NODES_JOURNAL=4M
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=$LOOK_S

# The second name is too long for a hello of the registry.
names=('' one.test petald-1.petald.a-long-namespace.svc.cluster.test three)
address_of() { echo "${names[$1]}"; }
hosts() {
	printf '%s %s\n' "$1" "${names[1]}" "$2" "${names[2]}" "$3" "${names[3]}" >"$sandbox/hosts"
}

has() { grep -q -- "$2" "$sandbox/$1" || complain "$1 lacks '$2': $(cat "$sandbox/$1")"; }
is_well() { petal status --dir "$sandbox/$1"; }
are_well() { is_well 1 && is_well 2 && is_well 3; }
await_well() { until_true "$READY_S" are_well || complain "not well $1"; }

pipeline() {
	printf '[pipeline]\nqueues = jobs\nring = jobs\nlevel = disk3\nnodes = %s\n' "$sandbox/$1" \
		>"$sandbox/jobs.pipeline"
}

put() {
	pipeline "$1"
	echo "$2" | must put "$sandbox/jobs.pipeline" jobs
}

hosts 127.0.0.11 127.0.0.12 '#'
echo 'hosts: files' >"$sandbox/nsswitch"
mount --bind "$sandbox/hosts" /etc/hosts
mount --bind "$sandbox/nsswitch" /etc/nsswitch.conf
make_key "$sandbox/key"
NODES_MORE='allow_same_host = yes' write_config 3
for node in 1 2; do
	NODES_MORE=$'allow_same_host = yes\nrelay_port = 7601' write_config "$node"
	start "$node"
done
(inside "$petald" --config "$sandbox/3.conf") 2>"$sandbox/3.log" &
pid_of[3]=$!
logged 3 'waits for its own address, fabric = three:'
logged 1 "waits for node 3 'n3' at three:.*the resolver has no address"
petal doctor --config "$sandbox/3.conf" || :
has said '^fault.*node 3 is at three:'
hosts 127.0.0.11 127.0.0.12 127.0.0.13
await_well 'with names'
must ring create jobs --size 64K --dir "$sandbox/1"
put 2 a
put 3 b

# The other nodes connect to node 1, and have its old address.
stops 1
hosts 127.0.0.21 127.0.0.12 127.0.0.13
start 1
await_well 'with another address for a name'
must ring move jobs --primary n1 --dir "$sandbox/1"
put 2 c
put 3 d

# From now on, the list of nodes is in the registry.
until_true "$READY_S" petal node add four.test=four.test --dir "$sandbox/1" ||
	complain 'cannot add a node by its name'
must node move four.test=elsewhere.test --dir "$sandbox/1"
[[ $(grep -m 1 . "$sandbox/said") == '[node 4]' ]] || fail "no section: $(cat "$sandbox/said")"
has said '^fabric = elsewhere.test:7101$'
must node remove four.test --dir "$sandbox/1"
await_well 'after a change of the nodes'

places=n1=127.0.0.31,n2=127.0.0.32,n3=localhost
! petal node move --stopped "$places" --config "$sandbox/1.conf" || fail 'a running node moves'
has errors 'a petald runs there'
end 1 2 3
echo '127.0.0.1 localhost' >"$sandbox/hosts"
cp "$sandbox/1.conf" "$sandbox/before"
! petal node move --stopped n1=127.0.0.31 n9=127.0.0.39 --config "$sandbox/1.conf" ||
	fail 'an unknown node moves'
cmp "$sandbox/1.conf" "$sandbox/before"

# One host has lost its directory, and on one an editor has changed the file.
rm -r "${sandbox:?}/2"
must node move --stopped "$places" --config "$sandbox/1.conf"
sed -i 's/^fabric/Fabric/; s/^registry/\t&/; s/^\[node 2/[NODE 2/' "$sandbox/2.conf"
must node move --stopped "$places" --config "$sandbox/2.conf"
! grep -F -e "${names[1]}:" -e "${names[2]}:" "$sandbox/2.conf" || fail 'old addresses remain'
sed -i "s/${names[1]}:/127.0.0.31:/; s/${names[2]}:/127.0.0.32:/; s/three:/localhost:/" \
	"$sandbox/3.conf"
petal doctor --config "$sandbox/3.conf" || :
has said 'petal node move --stopped'
must node move --stopped --config "$sandbox/3.conf"
start 1

# A wrong name is refused also after a wait for the majority.
(inside timeout "$READY_S" "$petal" node remove n9 --dir "$sandbox/1") 2>"$sandbox/typo.log" &
typo=$!
logged typo 'waits, because'
start 2 3
! wait "$typo" || fail 'a node that never existed is removed'
await_well 'at the new addresses'
pipeline 2
must take "$sandbox/jobs.pipeline" jobs
[[ $(xargs <"$sandbox/said") == 'a b c d' ]] || complain "the queue has: $(cat "$sandbox/said")"
end 1 2 3

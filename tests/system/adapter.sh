#!/bin/bash
# Petalds over an RDMA adapter that the provider in tests/liar plays: a host that is off does
# not hold up the others, and a ring for which too little memory may be locked is refused in a
# sentence that names the limit.
#
#   tests/system/adapter.sh PETAL OUTAGE LIAR

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/outage.c}
liar=${3:?the provider of tests/liar}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=4
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

PUTS=2000
LOCKED_KIB=3072 # the buffers of two connections, but no ring
NODES_MORE='allow_same_host = yes'
NODES_OPTIONS=()
# The client ends at a failover. A node that waits 2 s for the provider must cause one, but a node
# that waits for a CPU must not.
NODES_BEATS=15
export PETAL_MAP_BACKUPS=no # The provider carries the records, also in the demo.
count_complaints
# The demo's nodes run in another directory.
FI_PROVIDER_PATH=$(cd "${liar%/*}" && pwd)
export FI_PROVIDER_PATH

# Node 1 is off. The others call it, because their ids are higher.
ports[0]=9 # where the provider waits

# The cluster has the default name and election timeout.
configure() {
	write_config "$1"
	sed -Ei '/^(cluster|election_ms) /d
		s/^provider = .*/provider = liar/' "$sandbox/$1.conf"
}

ordinary=(env)
within() {
	inside "${ordinary[@]}" "${@:2}"
}

stop_all() {
	local node status
	for node in 2 3 4; do
		kill -TERM "${pid_of[$node]}"
	done
	for node in 2 3 4; do
		status=0
		wait "${pid_of[$node]}" || status=$?
		((status == 0)) || complain "node $node: exit $status when stopped"
	done
}

# It does not end by itself, and bash would tell how it did.
end_client() {
	{
		kill -KILL "$1"
		wait "$1"
	} 2>/dev/null || :
}

make_ring() {
	(inside timeout "$LIMIT_S" "$client" make "$sandbox/4" "$1") \
		2>>"$sandbox/made"
}

has_put() {
	(($(grep -c '^put' "$sandbox/load") >= PUTS))
}

host_that_is_off_holds_nobody_up() {
	local node load
	export PETAL_LIAR=silent
	for node in 2 3 4; do
		start "$node"
	done
	until_true "$LIMIT_S" make_ring kept ||
		fail "no ring: $(cat "$sandbox/made" "$sandbox"/?.log)"
	(inside "$client" load kept mem2 1 "$sandbox"/[234]) \
		>"$sandbox/load" 2>"$sandbox/load.err" &
	load=$!
	until_true "$LIMIT_S" has_put ||
		complain "$(grep -c '^put' "$sandbox/load") of $PUTS records" \
			"while a host is off: $(cat "$sandbox"/?.log)"
	end_client "$load"
	stop_all
}

names_limit() {
	grep "cannot open ring 'large': provider 'liar' locks memory" \
		"$sandbox"/?.log | grep -q "$LOCKED_KIB KiB (RLIMIT_MEMLOCK)"
}

is_refused_again() {
	(inside "$petal" ring create large --size 4M --dir "$sandbox/4") \
		>"$sandbox/made" 2>&1 || true
	grep -q "this node could not open it" "$sandbox/made"
}

ring_beyond_the_limit_is_refused() {
	local node maker ordinary=(env)
	((EUID != 0)) ||
		ordinary=(setpriv --bounding-set=-ipc_lock --inh-caps=-ipc_lock)
	export PETAL_LIAR=locks
	# petald raises its soft limit to the hard one.
	ulimit -S -l 64
	ulimit -H -l "$LOCKED_KIB"
	for node in 2 3 4; do
		# A process of the petald that has ended may still write there.
		until_true "$LIMIT_S" rm -rf "${sandbox:?}/$node" ||
			fail "the directory of node $node stays"
		rm "$sandbox/$node.log"
		start "$node"
		logged "$node" "warning.* may lock $LOCKED_KIB KiB .RLIMIT_MEMLOCK"
	done
	(inside "$client" make "$sandbox/4" large) 2>"$sandbox/made" &
	maker=$!
	until_true "$LIMIT_S" names_limit ||
		complain "the limit is not named: $(cat "$sandbox"/?.log)"
	end_client "$maker"
	# The first request may have timed out, so each later one gets the reason, too.
	until_true "$LIMIT_S" is_refused_again ||
		complain "a repeated create: $(cat "$sandbox/made")"
	stop_all
}

# Its nodes' logs are gone when it has ended.
demo_names_the_limit() {
	local status=0 ordinary=(env)
	((EUID != 0)) ||
		ordinary=(setpriv --bounding-set=-ipc_lock --inh-caps=-ipc_lock)
	export PETAL_LIAR=locks
	"$here/../stanzas" 10 >"$sandbox/records"
	(inside "${ordinary[@]}" timeout "$LIMIT_S" "$petal" demo \
		--provider liar --no-prices --input "$sandbox/records") \
		>"$sandbox/demo" 2>&1 </dev/null || status=$?
	if ((status != 1)) ||
		! grep -q "$LOCKED_KIB KiB (RLIMIT_MEMLOCK)" "$sandbox/demo"
	then
		complain "the demo: exit $status: $(cat "$sandbox/demo")"
	fi
}

configure_all configure
host_that_is_off_holds_nobody_up
ring_beyond_the_limit_is_refused
demo_names_the_limit
nothing_left "the end"
((failures == 0)) || fail "$failures complaint(s)"

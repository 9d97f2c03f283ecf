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
petald=${petal%/*}/petald
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=120 # ends a hang only
PUTS=2000
LOCKED_KIB=3072 # the buffers of two connections, but no ring
OFF=127.0.0.1:9 # where the provider waits
failures=0
declare -A pid_of
# The demo's nodes run in another directory.
FI_PROVIDER_PATH=$(cd "${liar%/*}" && pwd)
export FI_PROVIDER_PATH

complain() {
	echo "adapter: $*" >&2
	failures=$((failures + 1))
}

read -ra ports < <(python3 -c '
import socket
held = [socket.create_server(("127.0.0.1", 0)) for _ in range(8)]
print(*(s.getsockname()[1] for s in held))')

(umask 077 && od -An -v -tx1 -w32 -N32 /dev/urandom | tr -d ' ' >"$sandbox/key")

# Node 1 is off. The others call it, because their ids are higher.
write_config() {
	local node
	{
		cat <<-END
			[petal]
			node = $1
			dir = $sandbox/$1
			key = $sandbox/key
			provider = liar
			journal_bytes = 16M
			allow_same_host = yes
		END
		for node in 1 2 3 4; do
			cat <<-END

				[node $node]
				name = n$node
				domain = rack-$node
				fabric = 127.0.0.1:${ports[node - 1]}
				registry = 127.0.0.1:${ports[node + 3]}
			END
		done
	} | sed "s/fabric = 127.0.0.1:${ports[0]}$/fabric = $OFF/" \
		>"$sandbox/$1.conf"
}

# start NODE [COMMAND...]: returns when it says that it is ready.
start() {
	local node=$1 word='' fifo=$sandbox/$1.ready
	shift
	[[ -p $fifo ]] || mkfifo "$fifo"
	(inside "$@" "$petald" --config "$sandbox/$node.conf" --ready-fd 3) \
		3>"$fifo" 2>"$sandbox/$node.log" </dev/null &
	pid_of[$node]=$!
	read -r -t "$LIMIT_S" word <"$fifo" || :
	[[ $word == ready ]] ||
		fail "node $node did not get ready: $(cat "$sandbox/$node.log")"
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
end() {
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
	end "$load"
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
		start "$node" "${ordinary[@]}"
		grep -q "warning.* may lock $LOCKED_KIB KiB (RLIMIT_MEMLOCK)" \
			"$sandbox/$node.log" ||
			complain "no warning: $(cat "$sandbox/$node.log")"
	done
	(inside "$client" make "$sandbox/4" large) 2>"$sandbox/made" &
	maker=$!
	until_true "$LIMIT_S" names_limit ||
		complain "the limit is not named: $(cat "$sandbox"/?.log)"
	end "$maker"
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

for node in 2 3 4; do
	write_config "$node"
done
host_that_is_off_holds_nobody_up
ring_beyond_the_limit_is_refused
demo_names_the_limit
nothing_left "the end"
((failures == 0)) || fail "$failures complaint(s)"

#!/bin/bash
# Three petalds whose kernel refuses io_uring, as that of a container does: they write
# their journals without it, and say so. All are killed at once, under load, and what was
# acknowledged at disk2 is there again, whichever engine reads it. A petald that must
# have io_uring ends with one sentence, and makes no journal.
#
#   tests/system/engine.sh PETAL CLIENT DENY

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/outage.c}
deny=${3:?the program of surroundings/deny.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE='failback_ms = 0' # A failback would end a slow drain.
LIMIT_S=240
LOAD_S=1
RING_CALLS=io_uring_setup,io_uring_enter,io_uring_register
refusal='' # With which error the kernel refuses; empty: it does not.

"$deny" mbind EPERM true || exit

within() {
	shift
	if [[ -n $refusal ]]; then
		inside "$deny" "$RING_CALLS" "$refusal" "$@"
	else
		inside "$@"
	fi
}

# status NODE [--json]: also while a ring is recovered, which is not well.
status() {
	(inside timeout "$LIMIT_S" "$petal" status "${@:2}" \
		--dir "$sandbox/$1") || :
}

# engine NODE: "NAME: REASON", as petal status --json has them.
engine() {
	status "$1" --json | python3 -c '
import json, sys
journal = json.load(sys.stdin)["journal"]
print(journal["engine"], journal["engine_reason"], sep=": ")'
}

# load RING: until the client has put for a while.
load() {
	await_made inside "$client" make "$sandbox/1" "$1"
	start_load "$client" "$sandbox/$1.told" "$1" disk2 1 "$sandbox"/{1,2,3}
	sleep "$LOAD_S"
	until_true "$READY_S" is_ahead "$sandbox/$1.told" 0 ||
		complain 'no message waits'
}

power_off() {
	# shellcheck disable=SC2046 # pids
	kill -KILL $(running) 2>/dev/null || :
	killed 1 2 3
	wait "$client_pid" 2>/dev/null || :
	until_true "$READY_S" nobody_runs || fail "somebody runs on"
}

# judge RING: what was acknowledged is there, once and in order.
judge() {
	(inside timeout "$LIMIT_S" "$client" drain "$1" "$sandbox"/{1,2,3}) \
		>"$sandbox/$1.got" 2>"$sandbox/errors" ||
		complain "nothing to drain from $1: $(cat "$sandbox/errors")"
	python3 "$here/judge.py" "$sandbox/$1.told" "$sandbox/$1.got" \
		'done and len(put) > len(tried)' 'in_order(there)' ||
		complain "$1 after the kill: see above"
}

# begins NODE WORDS: that node has this engine, for this reason.
begins() {
	local said
	said=$(engine "$1")
	[[ $said == "$2"* ]] || complain "node $1 has '$said', not '$2'"
}

must_have_it() {
	local status=0
	sed "s|^dir = .*|dir = $sandbox/forced|
		s|^journal_bytes|journal_engine = io_uring\n&|" \
		"$sandbox/1.conf" >"$sandbox/forced.conf"
	(within 1 timeout "$LIMIT_S" "$petald" --config "$sandbox/forced.conf" \
		--allow-same-host) 2>"$sandbox/errors" || status=$?
	((status == 1)) || complain "forced io_uring: ended with $status"
	[[ $(cat "$sandbox/errors") == *' error petald: journal_engine is io_uring, '*': the kernel refuses io_uring: '* &&
		$(wc -l <"$sandbox/errors") == 1 ]] ||
		complain "forced io_uring: says $(cat "$sandbox/errors")"
	[[ ! -e $sandbox/forced/journal.0 ]] ||
		complain "forced io_uring: made a journal"
}

declare -A says=(
	[EPERM]='posix: the kernel refuses io_uring: Operation not permitted (seccomp, '
	[ENOSYS]='posix: the kernel refuses io_uring: Function not implemented (seccomp, '
)

configure_all
for refusal in EPERM ENOSYS; do
	for node in 1 2 3; do
		start "$node"
	done
	if [[ $(engine 1) == *'built without io_uring' ]]; then
		echo "engine: skipped, for this build has no io_uring"
		exit 77
	fi
	begins 1 "${says[$refusal]}"
	status 1 >"$sandbox/answer"
	grep -qF "${says[$refusal]/: /, because }" "$sandbox/answer" ||
		complain "petal status has no reason: $(cat "$sandbox/answer")"
	grep -qF "engine is ${says[$refusal]/: /, because }" "$sandbox/1.log" ||
		complain "petald does not say it"
	load "$refusal"
	must_have_it
	power_off
done

# One of the rings comes back without io_uring, the other with it, if there is any.
for node in 1 2 3; do
	start "$node"
done
begins 1 posix
judge EPERM
end 1 2 3
refusal=
for node in 1 2 3; do
	start "$node"
done
judge ENOSYS
end 1 2 3

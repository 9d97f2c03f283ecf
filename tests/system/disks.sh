# Sourced by the tests of slow and hung disks, in place of nodes.sh.
#
# Needs $slow, the library of doubles/slow.c. The disk of a node hangs while the file
# $sandbox/NODE.hang exists. Each flush of its journal takes ${slow_ms[NODE]} longer.
# shellcheck shell=bash disable=SC2154

# shellcheck source=tests/system/nodes.sh
source "${BASH_SOURCE[0]%/*}/nodes.sh"

NODES_MORE='journal_engine = posix'
LIMIT_S=60
ring=r
declare -A slow_ms
sent=0 taken=0

if [[ $(stat -f -c %T "$sandbox") == tmpfs ]]; then
	echo "$(basename "$0" .sh): skipped, because a journal in memory has no disk to wait for"
	exit 77
fi

within() {
	inside env LD_PRELOAD="$slow" PETAL_SLOW_HANG="$sandbox/$1.hang" \
		PETAL_SLOW_MS="${slow_ms[$1]:-0}" "${@:2}"
}

# make_ring NODE SIZE: that node is its primary.
make_ring() {
	(inside timeout "$LIMIT_S" "$petal" ring create r --size "$2" --queue q --level mem2 \
		--dir "$sandbox/$1") >/dev/null 2>"$sandbox/errors" || complain 'cannot make a ring'
	await "$1" "whole and r['primary'] == $1"
}

# plan LEVEL: prints the name of a pipeline file for the ring.
plan() {
	printf '[pipeline]\nqueues = q\nring = r\nlevel = %s\nnodes = %s, %s, %s\n' \
		"$1" "$sandbox"/{1,2,3} >"$sandbox/$1.pipeline"
	echo "$sandbox/$1.pipeline"
}

# lines BEFORE COUNT: numbered lines of 1000 bytes.
lines() {
	seq -f '%01000.0f' $(($1 + 1)) $(($1 + $2))
}

# put LEVEL COUNT: the next lines.
put() {
	(inside timeout "$LIMIT_S" "$petal" put "$(plan "$1")" q) < <(lines "$sent" "$2") \
		2>"$sandbox/errors" || complain "cannot put line $((sent + 1)) at $1"
	sent=$((sent + $2))
}

# take COUNT: the queue has the next lines, and no others. A failover may repeat one.
take() {
	(inside timeout "$LIMIT_S" "$petal" take "$(plan disk2)" q) >"$sandbox/got" \
		2>"$sandbox/errors" || complain "cannot take line $((taken + 1))"
	cmp -s <(sort -u "$sandbox/got") <(lines "$taken" "$1") ||
		complain "got $(wc -l <"$sandbox/got") lines, expected $1 from $((taken + 1)) on"
	taken=$((taken + $1))
}

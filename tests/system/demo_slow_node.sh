#!/bin/bash
# Before it kills a node, the demo waits until the ring has all members. It must not report that
# wait as a stall of the job, which it assumes after 60 s. Here it waits before its first kill of a
# node, and again before it kills the primary. Each time, its clock jumps by more than a minute.
#
#   tests/system/demo_slow_node.sh PETAL JUMP HOLD

set -euo pipefail

petal=${1:?the petal program}
jump=$(realpath "${2:?the library of doubles/jump.c}"):$(realpath "${3:?that of doubles/hold.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"
# shellcheck source=tests/system/jump.sh
source "$here/jump.sh"

RECORDS=3000
export PETAL_HOLD=$sandbox/hold

await() {
	until_true "$LIMIT_S" "$@" || fail "never: $*: $(tail -c 2000 "$sandbox/screen")"
}

is_b_missed() {
	[[ $(grep -hE "node 2 'b' is (up|gone)" "$sandbox_tmp"/*/a.log | tail -n 1) != *'is up'* ]]
}

# Prints how often the demo has shown that it holds back only the last record, and these kills.
idle_lines() {
	local last=$((RECORDS - 1))
	tr '\r' '\n' <"$sandbox/screen" |
		grep -c "$last of $RECORDS records in, $last results, $last counted, $1\$" || :
}

is_shown() {
	kill -0 "$demo" 2>/dev/null || fail "it has ended: $(tail -c 2000 "$sandbox/screen")"
	(($(idle_lines "$1") >= $2))
}

# outwaits KILLS LAG: the demo judges a stall before each line, so the second one proves it.
outwaits() {
	await is_shown "$1" 1
	set_lag demo "$2"
	await is_shown "$1" $(($(idle_lines "$1") + 2))
}

"$here/../stanzas" "$RECORDS" >"$sandbox/input"
mkdir "$PETAL_HOLD"
touch "$PETAL_HOLD/demo-source"
new_clock demo 140
# Only a terminal gets the progress.
(inside "$python" -S -c '
import os, pty, sys
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' \
	"${with_clock[@]}" "$petal" demo --no-prices --workers 1 --input "$sandbox/input") \
	>"$sandbox/screen" &
terminal=$!
await test -s "$PETAL_HOLD/demo-source"
demo=$(pgrep -P "$terminal")

# Node a is the first primary, so the demo kills b. It kills nothing before there are records.
node_b=$(pgrep -P "$demo" -f /b.conf)
await grep -qs "node 2 'b' is up" "$sandbox_tmp"/*/a.log
kill -STOP "$node_b"
await is_b_missed
touch "$PETAL_HOLD/b.conf"
rm "$PETAL_HOLD/demo-source"
outwaits 'worker killed' 70

kill -CONT "$node_b"
await test -s "$PETAL_HOLD/b.conf"
outwaits 'worker killed, node killed' 0

rm "$PETAL_HOLD/b.conf"
wait "$terminal" || fail "the demo ends with $?: $(tail -c 2000 "$sandbox/screen")"
grep -q 'killed (SIGKILL) *primary' "$sandbox/screen" ||
	fail "a kill is missing: $(tail -c 2000 "$sandbox/screen")"
nothing_left 'the end'

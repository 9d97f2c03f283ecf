#!/bin/bash
# Before it kills a node, the demo waits until the ring has all members. It must not report that
# wait as a stall of the job. Here it waits before its first kill of a node, and again before it
# kills the primary. Each time, its clock jumps by more than a minute.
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

# is_seen STATE: the primary's last line about the backup has this state.
is_seen() {
	local log=$nodes/$primary.log
	[[ $(grep -E "node . '$backup' is (up|gone)" "$log" | tail -n 1) == *"is $1"* ]]
}

find_primary() {
	petal rings --json --dir "$nodes/a" &&
		primary=$(python3 -c 'import json, sys
print("abc"[json.load(sys.stdin)["rings"][0]["primary"] - 1])' <"$sandbox/said")
}

# Prints how often the demo has shown that it holds back half of the records, and these kills.
idle_lines() {
	local half=$((RECORDS / 2))
	tr '\r' '\n' <"$sandbox/screen" |
		grep -c "$half of $RECORDS records in, $half results, $1\$" || :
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
touch "$PETAL_HOLD/put"
new_clock demo 140
# Only a terminal gets the progress.
(inside "$python" -S -c '
import os, pty, sys
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))' \
	"${with_clock[@]}" "$petal" demo --no-prices --workers 1 --input "$sandbox/input") \
	>"$sandbox/screen" &
terminal=$!
await test -s "$PETAL_HOLD/put"
demo=$(pgrep -P "$terminal")

# The demo kills the first backup from b on. It kills nothing before there are records.
nodes=$(echo "$sandbox_tmp"/*/demo.pipeline.petals)
await find_primary
backup=b
[[ $primary != b ]] || backup=c
backup_pid=$(pgrep -P "$(pgrep -P "$demo" -f ' run ')" -f "/$backup.conf")
await is_seen up
kill -STOP "$backup_pid"
await is_seen gone
touch "$PETAL_HOLD/$backup.conf"
rm "$PETAL_HOLD/put"
outwaits 'worker killed' 70

kill -CONT "$backup_pid"
await test -s "$PETAL_HOLD/$backup.conf"
outwaits 'worker killed, node killed' 0

rm "$PETAL_HOLD/$backup.conf"
wait "$terminal" || fail "the demo ends with $?: $(tail -c 2000 "$sandbox/screen")"
grep -q 'killed (SIGKILL) *primary' "$sandbox/screen" ||
	fail "a kill is missing: $(tail -c 2000 "$sandbox/screen")"
nothing_left 'the end'

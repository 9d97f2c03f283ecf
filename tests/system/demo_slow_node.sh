#!/bin/bash
# Before it kills a node, the demo waits until the ring has all members. It must not report that
# wait as a stall of the job, which it assumes after 60 s. One demo waits before its first kill of a
# node, and the other before it kills the primary.
#
#   tests/system/demo_slow_node.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

# start NAME: starts a demo, sets $demo, and returns when the job has begun.
start() {
	(inside "$petal" demo --json --no-prices --workers 1 --input "$sandbox/input") \
		>"$sandbox/$1" 2>&1 &
	demo=$!
	until_true "$LIMIT_S" pgrep -P "$demo" -f demo-source >/dev/null ||
		fail "the job does not begin: $(cat "$sandbox/$1")"
}

# Node a is the first primary, so the demo kills b.
node_b() {
	pgrep -P "$demo" -f /b.conf
}

# Call this only while there is one demo.
is_b_missed() {
	[[ $(grep -hE "node 2 'b' is (up|gone)" "$sandbox_tmp"/*/a.log | tail -n 1) != *'is up'* ]]
}

"$here/../stanzas" 30000 >"$sandbox/input"

start first
first=$demo
# The demo is stopped until the primary has missed node b.
kill -STOP "$first"
stopped=$(node_b) || echo 'the first demo has killed node b already'
[[ -z $stopped ]] || kill -STOP "$stopped"
until_true "$LIMIT_S" is_b_missed || fail 'node a does not miss node b'
kill -CONT "$first"

start second
old=$(node_b) || true
until new=$(node_b) && [[ $new != "$old" ]] || ! kill -0 "$demo" 2>/dev/null; do :; done
[[ -z $new ]] || kill -STOP "$new" || true

# The test is that nothing happens when the demo's timeout of 60 s has passed.
sleep 70
for pid in $stopped $new; do
	kill -CONT "$pid" || true
done
failures=
wait "$first" || failures+="first demo, exit $?: $(cat "$sandbox/first") "
wait "$demo" || failures+="second demo, exit $?: $(cat "$sandbox/second")"
[[ -z $failures ]] || fail "$failures"
for name in first second; do
	grep -q '"primary petal"' "$sandbox/$name" ||
		fail "a kill is missing: $(cat "$sandbox/$name")"
done
nothing_left 'the end'

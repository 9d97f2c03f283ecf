#!/bin/bash
# The demo ends well after a failover that it has not planned. It is stopped meanwhile, so it never
# sees the counts of the first epoch.
#
#   tests/system/demo_failover.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

"$here/../stanzas" 3000 >"$sandbox/input"
# This level also survives if the demo has just killed another node.
(inside "$petal" demo --json --no-prices --level disk2 --workers 1 --input "$sandbox/input") \
	>"$sandbox/answer" 2>&1 &
demo=$!
until_true "$LIMIT_S" pgrep -P "$demo" -f demo-source >/dev/null ||
	fail "the job does not begin: $(cat "$sandbox/answer")"
kill -STOP "$demo"
sleep 3
pkill -KILL -P "$demo" -f /a.conf || echo 'the demo has killed its primary already'
kill -CONT "$demo"
wait "$demo" || fail "exit $?: $(cat "$sandbox/answer")"
grep -q '"primary petal"' "$sandbox/answer" || fail "a kill is missing: $(cat "$sandbox/answer")"
nothing_left 'the end'

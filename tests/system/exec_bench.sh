#!/bin/bash
# Short runs of the bench `exec`: its rows have figures or a reason, and nothing stays.
#
#   tests/system/exec_bench.sh BENCH

set -euo pipefail

bench=${1:?the bench program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$bench" --json --quick --case redis-50) >"$sandbox/rows" || fail "$(cat "$sandbox/rows")"
grep -q '"note":"not run: ' "$sandbox/rows" ||
	(($(grep -c '"n":[1-9].*packets a message' "$sandbox/rows") == 3)) ||
	fail "expected rows for TCP, rings and AF_UNIX: $(cat "$sandbox/rows")"

(inside env PATH=/nowhere "$bench" --quick --case iperf3) >"$sandbox/rows"
grep -q 'not run: iperf3 is not installed' "$sandbox/rows" ||
	fail "the missing program has no line: $(cat "$sandbox/rows")"
! grep -w target "$sandbox/rows" || fail 'expected only measured figures in the table'

! (inside "$bench" --case redis,rediss) 2>"$sandbox/said" || fail 'an unknown case is accepted'
grep -q 'expected some of sockperf' "$sandbox/said" || fail "$(cat "$sandbox/said")"
nothing_left 'the bench'

#!/bin/bash
# Short runs of the bench `channel`: its rows have figures, its counters work, and nothing stays.
#
#   tests/system/channel_bench.sh BENCH

set -euo pipefail

bench=${1:?the bench program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

# rows COUNT OPTION...: so many rows have figures, or say what this machine lacks.
rows() {
	(inside "$bench" --json --quick --rounds 1 "${@:2}") >"$sandbox/rows" ||
		fail "${*:2}: $(cat "$sandbox/rows")"
	(($(grep -cE '"n":[1-9]|"note":"not run: ' "$sandbox/rows") == $1)) ||
		fail "${*:2}: expected $1 rows: $(cat "$sandbox/rows")"
}

rows 6 --case trip
rows 4 --only epoll
rows 7 --case stream
rows 7 --case recorded
grep -qE '100 % \(100 to 100\) arrived; with --lossless|not run: ' "$sandbox/rows" ||
	fail "a lossless recorder misses messages: $(cat "$sandbox/rows")"
rows 2 --case in-place
rows 5 --case senders
rows 3 --case batch
rows 4 --case echo
rows 4 --case stream-1k
rows 4 --case hundred
rows 1 --only callers-200
grep -qE 'at most 0 system calls .* and 0 in the ask|not run: ' "$sandbox/rows" ||
	fail "a call pays for idle callers: $(cat "$sandbox/rows")"
rows 1 --only no-wake-200
grep -qE 'each send, and at most 0"|not run: ' "$sandbox/rows" ||
	fail "a send pays for sleeping subscribers: $(cat "$sandbox/rows")"
rows 2 --only call-256k
rows 3 --case language
rows 3 --case python-pause
rows 1 --case count --only queue
grep -qE ' 0 allocations,|not run: ' "$sandbox/rows" ||
	fail "small messages allocate memory: $(cat "$sandbox/rows")"
nothing_left 'the bench'

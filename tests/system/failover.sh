#!/bin/bash
# The primary's petald killed under load, again and again, and each time another
# member follows, also when the registry's leader goes with it. Nothing
# acknowledged may be missing, twice or out of order: bench/failover.c judges.
# Prints its rows.
#
#   tests/system/failover.sh PETAL
#
# Harder: KILLS=100, of each row.

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

KILLS=${KILLS:-2}
LIMIT_S=$((240 + 8 * KILLS))

if "$petal" bench --help | grep -q '^ *failover .*not built'; then
	echo "failover: bench failover is not built here" >&2
	exit 77
fi
status=0
(inside timeout "$LIMIT_S" "$petal" bench failover --quick --json \
	--rounds "$KILLS") >"$sandbox/rows" 2>"$sandbox/errors" || status=$?
cat "$sandbox/rows"
((status == 0)) || fail "exit $status: $(cat "$sandbox/errors")"
python3 - "$KILLS" "$sandbox/rows" <<'END' || fail 'a row lacks kills'
import json
import sys
kills = int(sys.argv[1])
rows = {(row["case"], row["level"]): row["n"]
        for row in map(json.loads, open(sys.argv[2])) if "case" in row}
wanted = [("restart", "none")] + [(case, level) for level in ("mem2", "disk2")
                                  for case in ("primary", "leader")]
sys.exit(not all(rows.get(row, 0) >= kills for row in wanted))
END

# Rings of this size get their memory from a thread: fabric/daemon/host/preallocation.h.
(inside timeout "$LIMIT_S" "$petal" bench failover --json --rounds 2 \
	--only primary --bytes $((64 << 20))) >"$sandbox/rows" 2>"$sandbox/errors" ||
	fail "with --bytes: $(cat "$sandbox/errors")"
grep -q '"primary-64M".*times that of 16M' "$sandbox/rows" ||
	fail "no comparison of sizes: $(cat "$sandbox/rows")"
nothing_left "the end"

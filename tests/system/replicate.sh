#!/bin/bash
# The bench `replicate`, as short as it goes: that its own rows are there and
# make sense, that a peer which is not installed is a row, and that nothing is
# left, also after Ctrl-C and after kill -9.
#
#   tests/system/replicate.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
bench=${petal%/*}/../bench/replicate
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

[[ -x $bench ]] || {
	echo "replicate: not built here" >&2
	exit 77
}

(inside timeout 600 "$petal" bench replicate --json --quick --rounds 1 \
	--only petal) >"$sandbox/rows" 2>"$sandbox/errors" ||
	fail "ended with $?: $(cat "$sandbox/errors")"
python3 - "$sandbox/rows" <<'END' || fail "rows that make no sense"
import json
import sys

rows = [json.loads(line) for line in open(sys.argv[1])]
assert "machine" in rows.pop(0)
want = {(level, window, impl, wait)
        for level in ("mem2", "mem3", "disk2", "disk3")
        for window in (1, 256)
        for impl, wait in (("petal", "sleep"), ("petal-memory", "sleep"), ("bare-star", "sleep"),
                           ("bare-star", "spin"), ("full-star", "sleep"))}
want |= {("mem2", 4, impl, "sleep")
         for impl in ("petal", "petal-memory", "bare-star", "full-star", "bare-write")}
want |= {("disk2", 256, f"device-{n}", "sleep") for n in (1, 3)}
have = {(r["level"], r["window"], r["impl"], r["wait"]) for r in rows}
assert have == want, have ^ want
for row in rows:
    assert row["bench"] == "replicate" and row["n"] > 0, row
    assert 0 < row["p50_ns"] <= row["p99_ns"] <= row["max_ns"], row
    assert row["msgs_per_s"] > 0 and row["floor_ratio"] > 0, row
    assert row["bytes"] == (1 << 20 if row["window"] == 4 else 256), row
    assert row.get("way") == {"petal": "network", "petal-memory": "memory"}.get(row["impl"]), row
END
nothing_left 'a run'

# A node that does not use the way of its row must fail the benchmark.
printf '#!/bin/sh\nPETAL_MAP_BACKUPS=no exec "%s" "$@"\n' "$(realpath "${petal%/*}")/petald" \
	>"$sandbox/petald"
chmod +x "$sandbox/petald"
if (inside env PETAL_BENCH_PETALD="$sandbox/petald" timeout 600 "$petal" bench puts --quick \
	--rounds 1 --case w1:mem3 --only memory) >"$sandbox/rows" 2>"$sandbox/errors" ||
	! grep -q 'replicates by network, expected memory' "$sandbox/errors"; then
	fail "expected a refusal of the wrong way: $(cat "$sandbox/errors")"
fi
(inside timeout 600 "$petal" bench puts --json --quick --rounds 1 --only petal) \
	>"$sandbox/rows" 2>"$sandbox/errors" || fail "puts ended badly: $(cat "$sandbox/errors")"
(($(grep -c '"n":[1-9].*"way":"memory"' "$sandbox/rows") == 16 &&
	$(grep -c '"n":[1-9].*"way":"network"' "$sandbox/rows") == 8)) ||
	fail "puts: rows that make no sense: $(cat "$sandbox/rows")"
nothing_left 'puts'

(inside timeout 600 "$petal" bench encrypt --json --quick --rounds 1 --case w1) \
	>"$sandbox/rows" 2>"$sandbox/errors" || fail "encrypt ended badly: $(cat "$sandbox/errors")"
python3 - "$sandbox/rows" <<'END' || fail "encrypt: rows that make no sense"
import json
import sys

rows = [json.loads(line) for line in open(sys.argv[1])][1:]
assert {row["impl"] for row in rows if row["n"] > 0} == {"plaintext", "encrypted"}, rows
END
nothing_left 'encrypt'

if [[ -x ${petal%/*}/../bench/idle ]]; then
	(inside timeout 600 "$petal" bench idle --json --rounds 1 --only patient) \
		>"$sandbox/rows" 2>"$sandbox/errors" ||
		fail "idle ended badly: $(cat "$sandbox/errors")"
	(($(grep -c '"bench":"idle".*"cpu_ns_per_msg":[1-9]' "$sandbox/rows") == 2)) ||
		fail "idle: rows that make no sense: $(cat "$sandbox/rows")"
	nothing_left 'idle'
fi

# The first row of the ladder is no floor, but runs whatever --only says.
if [[ -x ${petal%/*}/../bench/ladder ]]; then
	(inside timeout 600 "$petal" bench ladder --json --quick --rounds 1 --case w1 \
		--only petal) >"$sandbox/rows" 2>"$sandbox/errors" ||
		fail "ladder ended badly: $(cat "$sandbox/errors")"
	(($(grep -c '"bench":"ladder".*"n":[1-9]' "$sandbox/rows") == 7)) ||
		fail "ladder: rows that make no sense: $(cat "$sandbox/rows")"
	nothing_left 'ladder'
fi

for signal in INT KILL; do
	inside "$petal" bench replicate --only petal >/dev/null 2>&1 &
	pid=$!
	runs() {
		(($(count_running petald) == 3))
	}
	until_true 120 runs || fail "three petald did not start"
	kill -"$signal" "$pid"
	status=0
	wait "$pid" || status=$?
	((status == 128 + $(kill -l "$signal"))) ||
		fail "ended with $status after SIG$signal"
	nothing_left "SIG$signal"
done

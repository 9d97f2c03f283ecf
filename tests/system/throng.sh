#!/bin/bash
# A pipeline has more workers than its ring has openings. All of them work at once, before and
# after the loss of the primary, and petal put and petal take still get in.
#
#   tests/system/throng.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

WORKERS=110
cd "$sandbox"
cat >throng.pipeline <<END
[pipeline]
queues = jobs, results
memory = 1M

[queue jobs]
lease_ms = 1209600000
known_ids = 1000

[worker wait]
take = jobs
put = results
count = $WORKERS
timeout_ms = 1000000
silence_ms = 120000
command = read -r job || :; echo \$job >>begun; flock -s gate echo \$job
END

all_have_begun() {
	(($(wc -l <begun) >= WORKERS))
}

# No job ends before each worker has one.
round() {
	: >begun
	exec 4>gate
	flock 4
	seq "$WORKERS" | must put --patience forever throng.pipeline jobs 4>&-
	until_true "$LIMIT_S" all_have_begun || fail "$(wc -l <begun) have begun: $(cat log)"
	exec 4>&-
	must take --patience forever --follow --count "$WORKERS" throng.pipeline results
	sort -nu said | cmp - <(seq "$WORKERS") || fail "the results: $(xargs <said)"
}

begin_run log throng.pipeline
round
primary=$({ called status --json throng.pipeline || :; } |
	python3 -c 'import json, sys
print("abc"[json.load(sys.stdin)["rings"][0]["primary"] - 1])')
for pid in $(running); do
	! grep -qsF "/$primary.conf" "/proc/$pid/cmdline" || kill -KILL "$pid" || :
done
round
stop_run
echo "throng: $WORKERS workers share a ring"

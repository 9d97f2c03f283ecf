#!/bin/bash
# One round of petal bench backlog, with tiny sizes and without RabbitMQ, which starts slowly. Each
# case has figures, the backlog is really on disk, and nothing stays.
#
#   tests/system/backlog_bench.sh PETAL

set -euo pipefail

petal=${1:?the program petal}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$petal" bench backlog --json --rounds 1 --only nats --fill-mib 8 --depth-mib 20 \
	--delayed 8000 --leg-ms 50) >"$sandbox/rows" || fail "it has failed: $(cat "$sandbox/rows")"

# expect CASE IMPL [NOTE]
expect() {
	grep -Eq "\"case\":\"$1\",\"impl\":\"$2\".*\"n\":[1-9].*${3-}" "$sandbox/rows" ||
		fail "expected figures of $1 for $2: $(cat "$sandbox/rows")"
}

for step in fill drain; do
	expect "$step" petal 'x the rate in memory'
	grep -Eq "\"$step\",\"impl\":\"nats-r3\".*(\"n\":[1-9]|--peers installs)" "$sandbox/rows" ||
		fail "expected a row of JetStream: $(cat "$sandbox/rows")"
done
expect beside spills 'x the p99 alone'
expect history petal 'x the rate of cat'
expect retries first-try
expect load full-ring '; 0 MiB on disk'
expect load 20MiB '"20480 messages; [12][0-9] MiB on disk'
expect load delayed '; [1-9] MiB on disk'
expect load delayed-keys '; [1-9] MiB on disk'
for depth in 20MiB delayed delayed-keys; do
	expect failover "$depth" 'x a full ring'
	expect restart "$depth" 'x a full ring'
done
expect member 20MiB 'x the rate of cp'
expect transfer 20MiB 'x the rate of cp'

for wrong in --case=other --delayed=0 --depth-mib=1,,2 --fill-mib=1,2; do
	status=0
	(inside "$petal" bench backlog "$wrong") >/dev/null 2>"$sandbox/said" || status=$?
	{ ((status == 2)) && grep -q expected "$sandbox/said"; } || fail "$wrong gives $status"
done
nothing_left 'the bench'

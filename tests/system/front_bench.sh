#!/bin/bash
# One short round of each bench of the fronts, without peers: it has figures, and nothing stays.
#
#   tests/system/front_bench.sh PETAL [python]

set -euo pipefail

petal=${1:?the program petal}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

# measure BENCH CASE IMPL
measure() {
	(inside env PETAL_BENCH_CROWD=20 "$petal" bench "$1" --json --quick --rounds 1 --case "$2" \
		--only petal) >"$sandbox/rows" || fail "$1 has failed: $(cat "$sandbox/rows")"
	grep -q "\"impl\":\"$3\".*\"n\":[1-9]" "$sandbox/rows" ||
		fail "expected figures of $3: $(cat "$sandbox/rows")"
}

# Stops the first front that appears for two seconds, so that it reads the client key late.
delay_a_front() {
	local pid
	for pid in $(running); do
		[[ $(cat "/proc/$pid/comm" 2>/dev/null) == petal-front ]] || continue
		kill -STOP "$pid"
		sleep 2
		kill -CONT "$pid"
		return 0
	done
	return 1
}

measure front w64 petal-front
grep -q '"impl":"petal-keyed".*"n":[1-9]' "$sandbox/rows" ||
	fail "expected figures with keys: $(cat "$sandbox/rows")"
measure front default petal-disk2
measure front queues petal-20
until_true "$LIMIT_S" delay_a_front &
measure sqs w64:mem2 petal-sqs
wait $! || fail "the bench sqs has started no front"
measure crowd w1 petal-crowded
grep -q '; 20 clients wait, with [0-9.]* KiB each' "$sandbox/rows" ||
	fail "expected the memory of the crowd: $(cat "$sandbox/rows")"
(inside "$petal" bench levels --json --quick --rounds 1) >"$sandbox/rows" ||
	fail "levels has failed: $(cat "$sandbox/rows")"
grep -q '"case":"w1024".*"level":"disk2".*"n":[1-9].*against mem2' "$sandbox/rows" ||
	fail "expected the rate at disk2: $(cat "$sandbox/rows")"
(inside "$petal" bench log --json --quick --rounds 1) >"$sandbox/rows" ||
	fail "log has failed: $(cat "$sandbox/rows")"
(($(grep -c '"bench":"log".*"n":[1-9]' "$sandbox/rows") == 7)) ||
	fail "expected seven rows of the log: $(cat "$sandbox/rows")"
measure calls w1 petal-counted
grep -Eq '; ([1-9][0-9.]+ system calls a message|no count, which needs root)' "$sandbox/rows" ||
	fail "expected the system calls: $(cat "$sandbox/rows")"
measure front 1MiB-tls petal-tls
measure costs put petal-client
grep -Eq 'instructions: client [0-9]{3,} .*, primary [0-9]{3,} |which needs valgrind' \
	"$sandbox/rows" || fail "expected the instructions: $(cat "$sandbox/rows")"
measure costs lane petal-client
grep -Eq 'until the level: [0-9]{3,} .* in the lane: [0-9]{3,} |needs valgrind|no look has' \
	"$sandbox/rows" || fail "expected the instructions of the lane: $(cat "$sandbox/rows")"
(inside "$petal" bench mirror --json --rounds 1) >"$sandbox/rows" ||
	fail "mirror has failed: $(cat "$sandbox/rows")"
grep -q '"case":"20000/s".*"n":[1-9]' "$sandbox/rows" ||
	fail "expected the lag of a mirror: $(cat "$sandbox/rows")"
# The clients of Redis and NATS have figures, or their rows say what this machine lacks.
for peer in redis-stream nats; do
	(inside "$petal" bench queue --json --quick --rounds 1 --only "$peer" \
		--case w1:memory,w64:memory,pause) >"$sandbox/rows" ||
		fail "$peer has failed: $(cat "$sandbox/rows")"
	(($(grep -cE "\"impl\":\"$peer\".*(\"n\":[1-9]|--peers installs)" "$sandbox/rows") == 3)) ||
		fail "expected three rows of $peer: $(cat "$sandbox/rows")"
done
# A server comes from PATH, also by a relative entry. This one only notes that it was started.
mkdir "$sandbox/peers"
printf '#!/bin/sh\n: >"%s/started"\nkill -TERM $PPID\n' "$sandbox" >"$sandbox/peers/redis-server"
chmod +x "$sandbox/peers/redis-server"
(inside env -C "$sandbox" PATH="peers:$PATH" "$(realpath "$petal")" bench queue --json --quick \
	--only redis-stream --case w1:memory) >"$sandbox/rows" || true
[[ -e $sandbox/started ]] || grep -q 'no libhiredis-dev' "$sandbox/rows" ||
	fail "expected the redis-server of PATH: $(cat "$sandbox/rows")"
for peer in redis-r3 nats-r3; do
	(inside "$petal" bench front --json --quick --rounds 1 --only "$peer" --case w64) \
		>"$sandbox/rows" || fail "$peer has failed: $(cat "$sandbox/rows")"
	grep -qE "\"impl\":\"$peer\".*(\"n\":[1-9]|--peers installs)" "$sandbox/rows" ||
		fail "expected a row of $peer: $(cat "$sandbox/rows")"
done
if [[ ${2-} == python ]]; then
	measure python w64 petalith-loop
	(inside "$petal" bench bindings --json --rounds 1) >"$sandbox/rows" ||
		fail "bindings has failed: $(cat "$sandbox/rows")"
	(($(grep -cE '"impl":"(c|python)".*"n":[1-9].*"way":"memory"' "$sandbox/rows") == 4)) ||
		fail "expected a put and an ask from C and Python: $(cat "$sandbox/rows")"
	PETAL_BENCH_ACTORS=5000 measure bank one,busy,growth one-actor
	grep -q '"impl":"new-actors".* [0-9.]* bytes for a byte of state' "$sandbox/rows" ||
		fail "expected the memory of the states: $(cat "$sandbox/rows")"
fi
nothing_left 'the benches'

#!/bin/bash
# Workers that do not work are replaced, and it is said why: one that lives and does too
# little, one that is stopped, and one whose program is. What they had comes out once, at once,
# and also where it is worked on at most once. Who has nothing to do, or no room for what comes
# of it, is left alone; and what then is lost is counted.
#
#   tests/system/watched.sh PETAL [CASE...]

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
(($# > 1)) || exec "$here/abreast" "$0" "$petal" -- 'slow held' idle stopped narrow
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=240
MESSAGES=40
dir=$sandbox/work
mkdir "$dir"
plan=$dir/watched.pipeline

# begin: petal run, whose worker is to write what it is done with into 'out'.
begin() {
	begin_run "$sandbox/errors" "$plan"
}

put() {
	(inside timeout "$LIMIT_S" "$petal" put "$plan" in) 2>"$sandbox/put" ||
		fail "cannot put: $(cat "$sandbox/put")"
}

# are_out COUNT: so many have come out, and lie in a file.
are_out() {
	(inside timeout "$LIMIT_S" "$petal" take "$plan" out) >>"$sandbox/out"
	(($(wc -l <"$sandbox/out") >= $1))
}

is_said() {
	grep -q -- "$1" "$sandbox/errors"
}

# Prints how often worker 'one' has waited for a question of petal run. Its second thread answers.
questions() {
	local pid
	pid=$(worker) || pid=none
	grep -s '^voluntary' "/proc/$pid/task/"*/status |
		awk -v main="/task/$pid/" '!index($0, main) { sum += $NF } END { print sum + 0 }'
}

is_asked() {
	(($(questions) > $1))
}

# petal run asks twice in silence_ms, and ends a slow worker one question later.
await_verdict() {
	until_true "$LIMIT_S" is_asked "$(($(questions) + 3))" ||
		fail "the worker is not left alone: $(cat "$sandbox/errors")"
}

# The first program takes so long for each message, but never too long for one.
begin_watched() {
	cat >"$plan" <<-END
		[pipeline]
		queues = in, out

		[worker one]
		take = in
		put = out
		command = mkdir slow && s=$1 || s=0; while read -r n; do sleep \$s; echo \$n; done
		kept = yes
		delivery = at-most-once
		timeout_ms = 7000
		silence_ms = 8000
		done_least = 8
	END
	begin
}

await_out() {
	until_true "$LIMIT_S" are_out "$1" ||
		fail "$(wc -l <"$sandbox/out") of $1 came out: $(cat "$sandbox/errors")"
}

worker() {
	pgrep -f -P "$run_pid" 'run-worker .* one'
}

slow() {
	begin_watched 1.5
	seq "$MESSAGES" | put
	await_out "$MESSAGES"
	seq "$MESSAGES" | diff - <(sort -n "$sandbox/out") >"$sandbox/diff" ||
		fail "of one that is slow: $(head "$sandbox/diff")"
	is_said "worker 'one' finished fewer than 8 messages in 8000 ms" ||
		fail "slow, and nobody says so: $(cat "$sandbox/errors")"
}

# Nobody who waits for a message is slow.
idle() {
	begin_watched 0
	put <<<once
	await_out 1
	await_verdict
	! is_said 'fewer than' || fail "who has nothing to do is slow: $(cat "$sandbox/errors")"
}

stopped() {
	local pid
	begin_watched 0
	put <<<once
	await_out 1
	pid=$(worker)
	kill -STOP "$pid"
	until_true "$LIMIT_S" is_said "worker 'one' does not respond" ||
		fail "one is stopped: $(cat "$sandbox/errors")"
	until_true "$LIMIT_S" test ! -e "/proc/$pid" || fail 'who was stopped is still there'

	# Its program: the next message asks it in vain, which is a try.
	put <<<asked
	await_out 2
	kill -STOP "$(pgrep -f -P "$(worker)" '^/bin/bash')"
	put <<<'in vain'
	until_true "$LIMIT_S" is_said "worker 'one': its program took longer than" ||
		fail "a program is stopped: $(cat "$sandbox/errors")"
	put <<<again
	await_out 3
}

# With a message, whose lease is far longer than we wait.
held() {
	cat >"$plan" <<-'END'
		[pipeline]
		queues = in, out
		ring = patient

		[queue in]
		lease_ms = 600000

		[worker one]
		take = in
		put = out
		command = [ ! -e begun ] || exec cat; touch begun; exec sleep 300
		timeout_ms = 300000
		silence_ms = 2000
	END
	begin
	put <<<held
	until_true "$LIMIT_S" test -e "$dir/begun" || fail 'nobody begins'
	kill -STOP "$(worker)"
	await_out 1
	(inside "$petal" graph "$plan") >"$sandbox/graph"
	grep -q 'redelivered: 1 after a death, 0 too late' "$sandbox/graph" ||
		fail 'the graph does not say why it came again'
}

# Without room for what comes of it.
narrow() {
	cat >"$plan" <<-'END'
		[pipeline]
		queues = in, out
		ring = narrow
		memory = 64K

		[queue in]
		lease_ms = 1500

		[worker one]
		take = in
		put = out
		command = head -c 9999 /dev/zero
		delivery = at-most-once
		timeout_ms = 1000
		silence_ms = 2000
		done_least = 100
	END
	begin
	seq "$MESSAGES" | put
	until_true "$LIMIT_S" is_said \
		"worker 'one': the results of [0-9]* messages could not be put" ||
		fail "something is lost, and nobody says so: $(cat "$sandbox/errors")"
	await_verdict
	! is_said 'fewer than' || fail "who has no room is slow: $(cat "$sandbox/errors")"
}

for name in "${@:2}"; do
	: >"$sandbox/out"
	"$name"
	stop_run
done
nothing_left 'petal run'

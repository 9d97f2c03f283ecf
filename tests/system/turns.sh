#!/bin/bash
# A full ring goes on after failovers: the primary is killed again and again while messages
# come faster than two workers are done with them. Then all of them may have newer messages
# than the ring's oldest. Each message comes out, and soon. Whether they wait like that depends on
# the moment of each kill; tests/unit/fabric/turns_test.c makes it so.
#
#   tests/system/turns.sh PETAL
#
# Harder: MESSAGES=100000 MEMORY=16M.

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=180 # ends a hang only
STILL_S=120 # for a twentieth of the messages
MESSAGES=${MESSAGES:-20000}
MEMORY=${MEMORY:-1M}
KILLS=4
plan=$sandbox/turns.pipeline

cat >"$plan" <<END
[pipeline]
queues = numbers, stamped
memory = $MEMORY

[worker stamp]
take = numbers
put = stamped
command = sed -u 's/\$/ seen/'
kept = yes
count = 2
END

# Kills the petald that leads the ring. Its file is a.conf, b.conf or c.conf.
kill_primary() {
	local node pid
	node=$( (inside timeout "$LIMIT_S" "$petal" rings --json "$plan") 2>"$sandbox/rings" |
		sed -n 's/.*"primary":\([1-3]\).*/\1/p')
	[[ $node ]] || return 1
	for pid in $(running); do
		[[ $(cat "/proc/$pid/comm") == petald ]] &&
			tr '\0' ' ' <"/proc/$pid/cmdline" |
			grep -q "/$(tr 123 abc <<<"$node").conf" &&
			kill -KILL "$pid" && return 0
	done 2>/dev/null
	return 1
}

# Messages that came out. The last line may be half written.
count_out() {
	grep ' seen$' "$sandbox/out" | sort -u | wc -l
}

ended() {
	! kill -0 "$1" 2>/dev/null
}

has_more_than() {
	(($(count_out) > $1))
}

(inside "$petal" run "$plan") >"$sandbox/told" 2>"$sandbox/run" &
run_pid=$!
until_true "$LIMIT_S" grep -q ' runs$' "$sandbox/run" ||
	fail "does not run: $(cat "$sandbox/run")"
(inside "$petal" put "$plan" numbers) < <(seq "$MESSAGES") 2>"$sandbox/put" &
put_pid=$!
mkfifo "$sandbox/results"
(inside "$petal" take --follow --count "$MESSAGES" "$plan" stamped) >"$sandbox/results" \
	2>"$sandbox/take" &
take_pid=$!
exec 4<"$sandbox/results"

for ((i = 0; i < KILLS; i++)); do
	# This reads about a tenth of the results. So the work is never over before a kill.
	limited head -c "$MESSAGES" <&4 >>"$sandbox/out" || fail "stands still before kill $i"
	until_true "$LIMIT_S" kill_primary ||
		fail "there is no primary: $(cat "$sandbox/rings")"
done
cat <&4 >>"$sandbox/out" &
exec 4<&-
# A ring that is jammed gives out two messages a second.
while (($(count_out) < MESSAGES)); do
	goal=$(($(count_out) + MESSAGES / 20))
	until_true "$STILL_S" has_more_than "$((goal < MESSAGES ? goal : MESSAGES - 1))" ||
		fail "stands still at $(count_out) of $MESSAGES messages:" \
			"$(inside timeout "$LIMIT_S" "$petal" rings "$plan" 2>&1)"
done
wait "$put_pid" || fail "put ends with $?: $(cat "$sandbox/put")"
seq "$MESSAGES" | sed 's/$/ seen/' | sort | diff - <(sort -u "$sandbox/out") >"$sandbox/diff" ||
	fail "what came out is not what went in: $(head "$sandbox/diff")"

# An acknowledgement counts, too, whose answer died with the primary.
until_true "$LIMIT_S" ended "$take_pid" || fail "take still waits: $(cat "$sandbox/take")"
wait "$take_pid" || fail "take ends with $?: $(cat "$sandbox/take")"
kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?: $(cat "$sandbox/run")"
nothing_left 'the end'
echo "turns: $MESSAGES messages pass a full ring, and $KILLS primaries are lost"

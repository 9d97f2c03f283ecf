#!/bin/bash
# What a message may be put with, over the loss of the ring's primary: one that is for
# later is kept like any other, counted as delayed, and never given out too early; one
# that expires is never given out too late, and counted, and what comes of it has the rest
# of its time;
# those of one key come out in order, though some take longer, and workers are many;
# who waits until they are done is told no sooner; and
# what has an id comes out once, however often it is put, also after a loss of all petalds.
#
#   tests/system/puts.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=240
DELAY_MS=20000 # for three commands, on a busy machine
EXPIRE_MS=1000
LINES=300
plan=$sandbox/puts.pipeline
putters=()

cat >"$plan" <<END_PLAN
[pipeline]
queues = in, out, first, second, left, later
least_level = mem2
level = disk2

[queue in]
known_ids = 1000

[queue out]
known_ids = 0

[queue first]
level = mem2

[worker copy]
take = in
put = out
count = 4
kept = yes
command = while read -r n; do case \$n in *3) sleep 0.01 ;; slow) sleep 1 ;; esac; echo "\$n"; done

[worker begin]
take = first
put = second
command = echo "\${PETAL_LEFT_MS-none}"

[worker end]
take = second
put = left
command = read -r n || :; echo "\$n \${PETAL_LEFT_MS-none}"
END_PLAN

put() {
	(inside timeout "$LIMIT_S" "$petal" put "$@") 2>"$sandbox/put" ||
		fail "cannot put: $(cat "$sandbox/put" "$sandbox/errors")"
}

take() {
	(inside timeout "$LIMIT_S" "$petal" take --remove "$@")
}

# Since the machine was started, in steps of 10 ms.
now_ms() {
	local up rest
	read -r up rest </proc/uptime
	echo "${up/./}0"
}

shows() {
	(inside "$petal" graph "$plan") >"$sandbox/graph"
	grep -qF -- "$1" "$sandbox/graph"
}

# leads_whole DIR: this node is the primary, and all three members are in.
leads_whole() {
	(inside "$petal" rings --dir "$1") 2>/dev/null |
		grep 'this node is the primary' | grep -qv 'away\|catching up'
}

# The petald at which the ring is, by its command line: petal run starts another. Not
# before all three are in, for two of them are not to be missing.
kill_if_whole() {
	local dir pid
	for dir in "$plan".petals/*/; do
		dir=${dir%/}
		leads_whole "$dir" || continue
		for pid in $(running); do
			[[ $(cat "/proc/$pid/comm") == petald ]] || continue
			tr '\0' ' ' <"/proc/$pid/cmdline" |
				grep -qF "$dir.conf" || continue
			kill -KILL "$pid"
			return 0
		done
	done
	return 1
}

kill_primary() {
	until_true "$LIMIT_S" kill_if_whole || fail 'the ring has no primary'
}

begin() {
	begin_run "$sandbox/errors" "$plan" >"$sandbox/told"
}
begin

# For later: it is there at once, and nobody has it before its time.
put_ms=$(now_ms)
put --delay "$DELAY_MS" "$plan" later <<<later
put "$plan" later <<<now
[[ $(take "$plan" later) == now ]] || fail 'only the other one is due'
until_true 10 shows 'later\n0 ready, 0 leased, 1 delayed' ||
	fail "it is not counted: $(cat "$sandbox/graph")"
kill_primary
# The next cases run while it waits.
(
	[[ $(take --patience forever --follow --count 1 "$plan" later) == later ]] ||
		fail 'it is lost'
	late_ms=$(($(now_ms) - put_ms))
	((late_ms >= DELAY_MS)) || fail "it comes after $late_ms ms"
) &
later_pid=$!

# Of no use later: nobody is given it then, and it is counted.
put --expire "$EXPIRE_MS" "$plan" out <<<stale
put --expire $((100 * LIMIT_S * 1000)) "$plan" out <<<fresh
sleep "$((EXPIRE_MS / 1000)).1"
[[ $(take "$plan" out) == fresh ]] || fail 'only the other one is of use'
has_lapsed() {
	for dir in "$plan".petals/*/; do
		(inside "$petal" rings --dir "${dir%/}") 2>/dev/null || :
	done >"$sandbox/rings"
	grep -q 'out had 1 messages that expired' "$sandbox/rings"
}
until_true "$LIMIT_S" has_lapsed ||
	fail "it is not counted: $(cat "$sandbox/rings")"

# What comes of it is of use no longer; but what is done lies there for who wants it.
put "$plan" first <<<plain
grep -q ' at mem2$' "$sandbox/put" ||
	fail "not at the level of its queue: $(cat "$sandbox/put")"
[[ $(take --follow --count 1 "$plan" left) == 'none none' ]] ||
	fail 'what never expires has a time'
put --expire 3600000 "$plan" first <<<timed
read -r first second < <(take --follow --count 1 "$plan" left)
((second > 0 && second <= first && first <= 3600000)) ||
	fail "of an hour $first ms are left, then $second"
stays_when_done() {
	put --expire "$EXPIRE_MS" "$plan" first <<<brief
	sleep "$((EXPIRE_MS / 1000)).1"
	[[ -n $(take "$plan" left) ]]
}
until_true "$LIMIT_S" stays_when_done || fail 'what was done in time is gone'

# In order: two keys, whose lines are put at the same time. The last ones wait for the kill.
exec 4>"$sandbox/gate"
flock 4
for key in a b; do
	seq -f "$key %g" "$LINES" >"$sandbox/$key"
	{ head -n -50 "$sandbox/$key" && flock -s "$sandbox/gate" tail -n 50 "$sandbox/$key"; } |
		limited "$petal" put --key "$key" "$plan" in 2>"$sandbox/put.$key" &
	putters+=($!)
done
take --follow --count 1 "$plan" out >"$sandbox/out"
kill_primary
flock -u 4
exec 4>&-
for pid in "${putters[@]}"; do
	wait "$pid" || fail "cannot put: $(cat "$sandbox"/put.?)"
done
all_is_out() {
	take "$plan" out >>"$sandbox/out"
	(($(wc -l <"$sandbox/out") >= 2 * LINES))
}
until_true "$LIMIT_S" all_is_out ||
	fail "$(wc -l <"$sandbox/out") came out: $(cat "$sandbox/errors")"
for key in a b; do
	grep "^$key" "$sandbox/out" | diff "$sandbox/$key" - \
		>"$sandbox/diff" ||
		fail "key $key is out of order: $(head "$sandbox/diff")"
done

# Until all are done: then what came of them is there.
{
	seq -f 'done %g' "$LINES"
	echo slow
} >"$sandbox/done"
(inside timeout "$LIMIT_S" "$petal" put --until 'done' "$plan" in) \
	<"$sandbox/done" 2>"$sandbox/put" &
putters=($!)
kill_primary
wait "${putters[0]}" || fail "cannot put: $(cat "$sandbox/put")"
grep -q "^petal put: $((LINES + 1)) messages done$" "$sandbox/put" ||
	fail "it says: $(cat "$sandbox/put")"
take "$plan" out | sort | diff <(sort "$sandbox/done") - >"$sandbox/diff" ||
	fail "they were not done: $(head "$sandbox/diff")"

# Once: the same lines at the next primary, and at one that knows them from disks.
seq -f 'once %g' "$LINES" >"$sandbox/once"
put --id monday "$plan" in <"$sandbox/once"
kill_primary
put --id monday "$plan" in <"$sandbox/once"
wait "$later_pid"
until_true "$LIMIT_S" shows 'later\n0 ready, 0 leased, 0 delayed' ||
	fail "it is counted still: $(cat "$sandbox/graph")"
{
	for pid in $(running); do
		kill -KILL "$pid" || :
	done
	wait "$run_pid" || :
} 2>/dev/null
begin
echo last >>"$sandbox/once"
put --id monday "$plan" in <"$sandbox/once"
all_is_done() {
	shows 'in\n0 ready, 0 leased, 0 delayed'
}
until_true "$LIMIT_S" all_is_done ||
	fail "they are not worked on: $(cat "$sandbox/graph" "$sandbox/errors")"
take "$plan" out | sort | diff <(sort "$sandbox/once") - >"$sandbox/diff" ||
	fail "they do not come out once: $(head "$sandbox/diff")"
if (inside "$petal" put --id monday "$plan" out) <"$sandbox/once" \
	2>"$sandbox/put"; then
	fail 'a queue that knows no ids takes some'
fi
grep -q "queue 'out' cannot use --id" "$sandbox/put" ||
	fail "it says: $(cat "$sandbox/put")"
put --id tuesday "$plan" first <<<saved
grep -q ' at disk2$' "$sandbox/put" ||
	fail "--id does not raise the level: $(cat "$sandbox/put")"

kill -TERM "$run_pid"
wait "$run_pid" || fail "it ends with $?: $(cat "$sandbox/errors")"
nothing_left 'petal run'

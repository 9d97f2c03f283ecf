#!/bin/bash
# A ring that is full: petal put waits for 20 s where nobody works, also after a pause of its
# input, and names the line with which the rest begins. petal take waits for 20 s where nobody
# gets anything done. petal put waits as long for the last messages before an error. petal take
# --back --follow puts back what comes, too.
#
#   tests/system/full.sh PETAL RUDE JUMP

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
rude=${2:?the program of system/rude.c}
jump=$(realpath "${3:?the library of doubles/jump.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"
# shellcheck source=tests/system/jump.sh
source "$here/jump.sh"

LIMIT_S=180 # ends a hang only
LETTERS=24
MORE=5
plan=$sandbox/full.pipeline

cat >"$plan" <<END
[pipeline]
queues = left, bad, held
memory = 512K

[worker refuse]
take = bad
command = exit 1
tries = 1

[queue held]
lease_ms = 300000
END

# begin_put OPTION...: reads what comes to descriptor 5.
begin_put() {
	rm -f "$sandbox/lines"
	mkfifo "$sandbox/lines"
	: >"$sandbox/put"
	new_clock put 25
	(inside "${with_clock[@]}" "$petal" put "$@") <"$sandbox/lines" 2>"$sandbox/put" &
	put_pid=$!
	exec 5>"$sandbox/lines"
}

# said TEXT: waits until the one in the background says so.
said() {
	until_true "$LIMIT_S" grep -qF -- "$1" "$sandbox/put" ||
		fail "expected '$1': $(cat "$sandbox/put")"
}

# ends STATUS: the one in the background.
ends() {
	local status=0
	exec 5>&-
	wait "$put_pid" || status=$?
	((status == $1)) || fail "put ends with $status: $(cat "$sandbox/put")"
}

# has QUEUE READY LEASED: whether that many messages are in it.
has() {
	called rings "$plan" >"$sandbox/rings"
	grep -qE "^ +$1 +[0-9]+ +$2 +$3 " "$sandbox/rings"
}

# hurried ARGUMENT...: as `called`, but 20 s pass for the command if it finds the ring full.
hurried() {
	local pid
	: >"$sandbox/errors"
	new_clock hurried 20
	(inside "${with_clock[@]}" "$petal" "$@") <&0 2>"$sandbox/errors" &
	pid=$!
	until_true "$LIMIT_S" waits_or_has_ended "$pid" || fail "petal $1 hangs"
	catch_up hurried "$pid" 20
	wait "$pid"
}

waits_or_has_ended() {
	grep -q 'waits: the ring is full' "$sandbox/errors" || ! kill -0 "$1" 2>/dev/null
}

signal_petalds() {
	local pid
	for pid in $(running); do
		[[ $(cat "/proc/$pid/comm") != petald ]] || kill "-$1" "$pid"
	done 2>/dev/null
}

begin_run "$sandbox/run" "$plan" >/dev/null

# Until somebody has taken it.
begin_put --until taken "$plan" left
echo one >&5
exec 5>&-
said 'petal put: waits until workers have taken the last messages'
[[ $(called take --remove --follow --count 1 "$plan" left) == one ]] || fail 'nothing is taken'
ends 0

# A line that is too long comes while the message before it is on its way.
begin_put "$plan" left
echo first >&5
until_true "$LIMIT_S" has left 1 0 || fail "it is not there: $(cat "$sandbox/rings")"
signal_petalds STOP
printf 'second\n%0150000d\n' 0 >&5
said 'petal put: waits: the ring does not answer'
signal_petalds CONT
ends 1
for text in 'line 3 is longer than' '2 messages at disk2' 'the rest, from line 3 on, was not put'; do
	said "petal put: $text"
done

# Nobody works. Another one waits for its input meanwhile.
begin_put "$plan" left
status=0
hurried put "$plan" left < <(seq -f %01000g 1000) || status=$?
count=$(sed -n 's/^petal put: \([0-9]*\) messages at disk2$/\1/p' "$sandbox/errors")
why='the ring is full, and nobody takes messages'
((status == 1)) && grep -qF "$why: the rest, from line $((count + 1)) on, was not put" \
	"$sandbox/errors" || fail "put ends with $status: $(cat "$sandbox/errors")"
set_lag put 0
printf '%02000d\n' 0 >&5
said 'petal put: waits: the ring is full'
called take "$plan" left >"$sandbox/got" || fail "cannot take: $(cat "$sandbox/errors")"
ends 0

# Letters that come again, and again. A program reads an older message in place, so the ring cannot
# move that message for the sake of its room.
called take "$plan" left >/dev/null || fail "cannot take: $(cat "$sandbox/errors")"
must put "$plan" held < <(printf '%070000d\n' 0)
(inside "$rude" hold held full "$plan".petals/*/) &
holder=$!
until_true "$LIMIT_S" has held 0 1 || fail "it is not held: $(cat "$sandbox/rings")"
must put "$plan" bad < <(seq -f %01000g "$LETTERS")
called take --back --follow --count $((LETTERS + MORE)) "$plan" dead ||
	fail "back: $(tail -n 3 "$sandbox/errors")"
(($(wc -l <"$sandbox/errors") == LETTERS + MORE)) ||
	fail "$(wc -l <"$sandbox/errors") letters went back"
until_true "$LIMIT_S" has dead "$LETTERS" 0 || fail "of the dead: $(cat "$sandbox/rings")"
begin_put "$plan" left
seq -f %01000g 200 >&5 &
said 'petal put: waits: the ring is full'
status=0
# Consumers have more room than producers, and each round of the letters uses some of it.
for ((round = 0; round < 20 && status == 0; round++)); do
	hurried take --back "$plan" dead || status=$?
done
((status == 1)) && tail -n 1 "$sandbox/errors" |
	grep -q '^petal take: the ring is full, and nobody acknowledges' ||
	fail "take ends with $status: $(tail -n 3 "$sandbox/errors")"
kill -INT "$put_pid"
ends 130
said 'petal put: interrupted: the rest, from line '
kill "$holder"
wait "$holder" || :

kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?: $(cat "$sandbox/run")"
nothing_left 'the end'
echo 'full: commands wait for room, and end where nobody makes any'

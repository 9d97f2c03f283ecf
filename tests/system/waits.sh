#!/bin/bash
# Commands say what they wait for, and count what they do. petal put goes on as long as messages
# are worked on, says what it waits for, and how many it has put, also after Ctrl-C. A message
# that was put whole is taken byte by byte as it was. Each of the dead goes back once, also
# while its worker refuses it again, and whatever the clocks say. petal put waits for a queue that
# petal run adds, and for petalds that are started again. petal run names the node that it waits for.
#
#   tests/system/waits.sh PETAL JUMP

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
jump=$(realpath "${2:?the library of doubles/jump.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_COUNT=3
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/jump.sh
source "$here/jump.sh"

LIMIT_S=240 # ends a hang only
LETTERS=100
plan=$sandbox/shop.pipeline

cat >"$plan" <<'END'
[pipeline]
queues = slow, bad, whole, priced, idle, later
memory = 256K

[queue slow]
lease_ms = 600000

[queue bad]
known_ids = 100

[worker wait]
take = slow
command = cat >/dev/null; flock -s gate true
timeout_ms = 300000

[worker refuse]
take = bad
command = exit 1
tries = 1
timeout_ms = 2000
count = 2

[worker price]
take = whole
put = priced
command = cat

[worker absent]
take = later
command = ./no-such-program --now
END

begin_run "$sandbox/run" "$plan" >/dev/null
[[ $(grep -c 'will fail, because its command begins' "$sandbox/run") == 1 ]] &&
	grep -qF "worker 'absent' will fail, because its command begins with './no-such-program'" \
		"$sandbox/run" || fail "a program that is not there: $(cat "$sandbox/run")"

# Binary, and by --whole.
must put --whole "$plan" whole < <(printf 'a\0b')
called take --follow --whole "$plan" priced >"$sandbox/got" || fail 'cannot take'
printf 'a\0b' | cmp - "$sandbox/got" || fail 'a binary message has changed'
must put --whole "$plan" whole < <(printf 'text')
called take --follow --whole "$plan" priced >"$sandbox/got" || fail 'cannot take'
printf 'text' | cmp - "$sandbox/got" || fail 'a message has changed by --whole'

# Ids.
for option in --id --key; do
	status=0
	called put "$option" '' "$plan" bad <<<x || status=$?
	((status == 2)) && grep -qe "$option is empty" "$sandbox/errors" ||
		fail "an empty $option: status $status, $(cat "$sandbox/errors")"
done

# The dead.
seq "$LETTERS" >"$sandbox/letters"
must put --id letters "$plan" bad <"$sandbox/letters"
[[ $(tail -n 1 "$sandbox/errors") == "petal put: $LETTERS messages at disk2" ]] ||
	fail "letters: $(cat "$sandbox/errors")"
must put --id letters "$plan" bad <"$sandbox/letters"
[[ $(tail -n 1 "$sandbox/errors") == *"an earlier run has put the first $LETTERS" ]] ||
	fail "the same again: $(cat "$sandbox/errors")"
all_dead() {
	called take "$plan" dead >/dev/null
	(($(wc -l <"$sandbox/errors") == LETTERS))
}
until_true "$LIMIT_S" all_dead || fail "of the dead: $(wc -l <"$sandbox/errors")"
# rings_have FILE TEXT: petal rings finds nothing wrong, which takes a while, and has such a line.
rings_have() {
	called rings "$1" >"$sandbox/got" && grep -qE -- "$2" "$sandbox/got"
}
until_true "$LIMIT_S" rings_have "$plan" . || fail "no rings: $(cat "$sandbox/errors")"
! grep 'because a worker died' "$sandbox/got" || fail 'who only looked at the dead has died'
# The clock here is an hour behind that of the workers: -3600 s.
printf '\xf0\xf1\xff\xff\xff\xff\xff\xff' >"$sandbox/hour"
(
	export LD_PRELOAD=$jump PETAL_JUMP=$sandbox/hour
	called take --back "$plan" dead
) || fail "back: $(tail -n 3 "$sandbox/errors")"
(($(wc -l <"$sandbox/errors") == LETTERS)) ||
	fail "$(wc -l <"$sandbox/errors") of $LETTERS went back"

# Nothing comes for a while.
(inside timeout "$LIMIT_S" "$petal" take --follow --count 1 "$plan" priced) \
	>"$sandbox/got" 2>"$sandbox/errors" &
second_pid=$!
until_true "$LIMIT_S" grep -q "^petal take: waits for messages of queue 'priced'" \
	"$sandbox/errors" || fail "nothing comes: $(cat "$sandbox/errors")"
(inside timeout "$LIMIT_S" "$petal" put "$plan" whole) <<<late 2>/dev/null || fail 'cannot put'
wait "$second_pid" && [[ $(<"$sandbox/got") == late ]] || fail "late: $(cat "$sandbox/got")"

# Ctrl-C, while the ring is full, and while nothing comes.
interrupted() {
	local status=0
	kill -INT "$1"
	wait "$1" || status=$?
	((status == 130)) || fail "interrupted, it ends with $status"
	grep -qE "^petal put: $2 messages at disk2$" "$3" ||
		fail "interrupted: $(cat "$3")"
}
mkfifo "$sandbox/lines"
(inside timeout --foreground "$LIMIT_S" "$petal" put "$plan" whole) \
	<"$sandbox/lines" 2>"$sandbox/errors" &
second_pid=$!
exec 5>"$sandbox/lines"
printf 'one\ntwo\nthr' >&5
(inside timeout "$LIMIT_S" "$petal" take --follow --count 2 "$plan" priced) \
	>"$sandbox/taken" || fail 'nothing is taken'
interrupted "$second_pid" 2 "$sandbox/errors"
exec 5>&-

# A full ring, whose first message takes longer than petal put is patient where nobody works.
exec 4>"$sandbox/gate"
flock 4
new_clock put 25
: >"$sandbox/errors"
(inside "${with_clock[@]}" "$petal" put "$plan" slow) < <(seq -f %02000g 100) 2>"$sandbox/errors" &
put_pid=$!
until_true "$LIMIT_S" grep -q '^petal put: waits: the ring is full' "$sandbox/errors" ||
	fail "the ring does not fill: $(cat "$sandbox/errors")"
catch_up put "$put_pid" 25
flock -u 4
exec 4>&-
wait "$put_pid" &&
	[[ $(tail -n 1 "$sandbox/errors") == 'petal put: 100 messages at disk2' ]] ||
	fail "a full ring: $(cat "$sandbox/errors")"

# Nobody takes from a queue: its producer says so, and another queue goes on.
called take --remove "$plan" dead >/dev/null || fail "cannot remove: $(tail -n 3 "$sandbox/errors")"
(inside timeout --foreground "$LIMIT_S" "$petal" put "$plan" idle) \
	< <(seq -f %0200g 100000) 2>"$sandbox/idle" &
second_pid=$!
until_true "$LIMIT_S" grep -q "nobody takes the messages of queue 'idle'" "$sandbox/idle" ||
	fail "nobody takes: $(cat "$sandbox/idle")"
for text in one two three; do
	called put "$plan" whole <<<"$text" || fail "beside a full queue: $(cat "$sandbox/errors")"
	called take --follow --count 1 "$plan" priced >"$sandbox/got" || fail 'cannot take'
	[[ $(<"$sandbox/got") == "$text" ]] || fail "beside a full queue: $(cat "$sandbox/got")"
done
interrupted "$second_pid" '[0-9]+' "$sandbox/idle"
kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?"

# A queue that is about to be added; and petalds that are started again.
printf '[pipeline]\nqueues = old\nmemory = 256K\n' >"$sandbox/grows.pipeline"
begin_grown() {
	begin_run "$sandbox/run" "$@" "$sandbox/grows.pipeline"
}
begin_grown
must put "$sandbox/grows.pipeline" old <<<x
sed -i 's/old/old, new/' "$sandbox/grows.pipeline"
(inside timeout "$LIMIT_S" "$petal" put "$sandbox/grows.pipeline" new) <<<x 2>"$sandbox/new" &
put_pid=$!
until_true "$LIMIT_S" grep -q "waits: ring 'grows' has no queue 'new' yet" "$sandbox/new" ||
	fail "no queue yet: $(cat "$sandbox/new")"
kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?"
wait "$put_pid" || :
begin_grown --add-queues
called put "$sandbox/grows.pipeline" new <<<x || fail "a new queue: $(cat "$sandbox/errors")"
for pid in $(running); do
	[[ $(cat "/proc/$pid/comm" 2>/dev/null) != petald ]] || kill -KILL "$pid"
done
called put "$sandbox/grows.pipeline" new <<<x || fail "after a restart: $(cat "$sandbox/errors")"
! grep clients "$sandbox/errors" || fail 'no other host is missing'
kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?"

# Nobody reads what petal run says: its workers go on, and give up what fails.
cat >"$sandbox/unread.pipeline" <<'END'
[pipeline]
queues = in
memory = 256K

[worker fail]
take = in
command = exit 1
tries = 1
END
mkfifo "$sandbox/unread"
exec 5<>"$sandbox/unread"
python3 -c '
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_NONBLOCK)
try:
    while os.write(fd, b"-" * 4096):
        pass
except BlockingIOError:
    pass' "$sandbox/unread"
(inside "$petal" run "$sandbox/unread.pipeline" 5>&-) 2>"$sandbox/unread" &
run_pid=$!
until_true "$LIMIT_S" called rings "$sandbox/unread.pipeline" >/dev/null ||
	fail "no rings: $(cat "$sandbox/errors")"
must put "$sandbox/unread.pipeline" in <<<x
is_given_up() {
	[[ $(called take "$sandbox/unread.pipeline" dead) == x ]]
}
until_true "$LIMIT_S" is_given_up || fail 'it waits for a reader'
kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?"
exec 5>&-

# Two nodes of three.
NODES_CLIENTS=yes
configure_all
start 1
start 2
cat >"$sandbox/three.pipeline" <<END
[pipeline]
queues = in
memory = 1M
nodes = $sandbox/1
END
(inside "$petal" run "$sandbox/three.pipeline") 2>"$sandbox/run" &
run_pid=$!
until_true "$LIMIT_S" grep -qF \
	"petal run: waits: a ring needs 3 nodes, and 2 are up: node 3 'n3' at 127.0.0.1:${ports[2]} does not answer" \
	"$sandbox/run" || fail "petal run says: $(cat "$sandbox/run")"
(inside "$petal" put "$sandbox/three.pipeline" in) <<<x 2>"$sandbox/errors" &
put_pid=$!
until_true "$LIMIT_S" grep -q '^petal put: waits: a ring needs 3 nodes' "$sandbox/errors" ||
	fail "petal put says: $(cat "$sandbox/errors")"
kill "$put_pid"
wait "$put_pid" || :
start 3
until_true "$LIMIT_S" grep -q ' runs$' "$sandbox/run" ||
	fail "it does not run: $(cat "$sandbox/run")"
called put "$sandbox/three.pipeline" in <<<x || fail "no worker: $(cat "$sandbox/errors")"

# Its queues are shown where another node leads it, too.
mkdir "$sandbox/far"
sed "s|^nodes = .*|nodes = $sandbox/2|" "$sandbox/three.pipeline" \
	>"$sandbox/far/three.pipeline"
until_true "$LIMIT_S" rings_have "$sandbox/far/three.pipeline" '^ +in +1 +1 ' ||
	fail "from afar: $(cat "$sandbox/errors" "$sandbox/got")"
kill -INT "$run_pid"
wait "$run_pid" || fail "the run ends with $?"
end 1 2 3
echo 'waits: commands say what they wait for, and what they have done'

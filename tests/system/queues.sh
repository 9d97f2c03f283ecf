#!/bin/bash
# A queue is added to a ring that exists, wherever the file names it: what waited in the others
# is there, and the dead go back to their queues. Without --add-queues another pipeline's ring
# stays as it is. A file that does not name the new queue works beside it.
# petal take removes only messages that are known to have arrived whole.
#
#   tests/system/queues.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

plan=$sandbox/shop.pipeline

# write QUEUES INPUT OUTPUT: of a worker that refuses what is bad.
write() {
	cat >"$plan" <<-END
		[pipeline]
		queues = $1
		memory = 1M

		[worker price]
		take = $2
		put = $3
		command = read -r line || :; [ "\$line" != bad ] && echo "\$line by $2"
		tries = 1
	END
}

# run OPTION...: returns when it runs.
run() {
	begin_run "$sandbox/run" "$@" "$plan" >/dev/null
}

# has QUEUE TEXT...: takes as many messages as there are texts.
has() {
	called take --follow --count $(($# - 1)) "$plan" "$1" >"$sandbox/got" ||
		fail "cannot take from $1: $(cat "$sandbox/errors")"
	printf '%s\n' "${@:2}" | diff - "$sandbox/got" ||
		fail "$1 has other messages"
}

write 'orders, priced' orders priced
run
must put "$plan" orders < <(printf 'one\nbad\ntwo\n')
is_dead() {
	called take "$plan" dead >/dev/null
	grep -q 'from orders' "$sandbox/errors"
}
until_true "$LIMIT_S" is_dead || fail 'nothing is given up'
has priced 'one by orders'
stop_run INT

write 'checked, orders, priced' checked priced
status=0
called run "$plan" || status=$?
((status == 1)) && grep -q "no 'checked': .*--add-queues" "$sandbox/errors" ||
	fail "without the option: status $status, $(cat "$sandbox/errors")"
run --add-queues
grep -q "adds queue 'checked' to ring" "$sandbox/run" || fail "no word: $(cat "$sandbox/run")"
has priced 'two by orders'
must put "$plan" checked <<<three
has priced 'three by checked'
called take --back "$plan" dead && grep -q 'from orders' "$sandbox/errors" ||
	fail "the dead: $(cat "$sandbox/errors")"
has orders bad
must put "$plan" checked <<<bad
is_dead_again() {
	called take "$plan" dead >/dev/null
	grep -q 'from checked' "$sandbox/errors"
}
until_true "$LIMIT_S" is_dead_again || fail 'nothing is given up from the new queue'
stop_run INT

write 'orders, priced' orders priced
run
must put "$plan" orders <<<four
has priced 'four by orders'
called graph "$plan" >"$sandbox/graph" && grep -q 'queue dead.*1 ready' "$sandbox/graph" ||
	fail "the graph: $(cat "$sandbox/graph")"

# Only known success removes a message.
must put "$plan" priced < <(seq 3)
! called take "$plan" priced | cat && grep -q 'write -- PROGRAM' "$sandbox/errors" ||
	fail "a pipe gets messages without --remove: $(cat "$sandbox/errors")"
refused --status 1 'cannot run' take "$plan" priced -- "$sandbox/missing"
refused 'expected a program' take "$plan" priced --
refused --status 1 'has ended with status 1' take "$plan" priced -- grep -v 2
[[ $(<"$sandbox/said") == 1 ]] || fail "a program has got: $(cat "$sandbox/said")"
[[ $(called take --follow --count 2 --remove "$plan" priced) == $'2\n3' ]] ||
	fail 'the message of a failed program has not stayed'

must take --count 1 "$plan" dead -- cat
[[ $(<"$sandbox/said") == bad ]] || fail "a program has got: $(cat "$sandbox/said")"
must take "$plan" dead
[[ ! -s $sandbox/said ]] || fail "a dead letter has outlived its program: $(cat "$sandbox/said")"

# Line output neither splits nor merges messages.
for bytes in 'one\ntwo' 'bin\0ary'; do
	must put "$plan" priced <<<before
	must put --whole "$plan" priced < <(printf '%b' "$bytes")
	refused --status 1 'is not one line' take "$plan" priced
	[[ $(<"$sandbox/said") == before ]] || fail "line output has: $(cat "$sandbox/said")"
	must take --follow --count 1 --whole "$plan" priced -- cat
	printf '%b' "$bytes" | cmp - "$sandbox/said" || fail 'a program gets other bytes'
done
must take "$plan" priced
[[ ! -s $sandbox/said ]] || fail "finished messages have stayed: $(cat "$sandbox/said")"
stop_run INT
nothing_left 'the end'
echo 'queues: another queue joins those that are there'

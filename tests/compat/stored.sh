#!/bin/bash
# Opens what a pipeline of release 1 has stored, and compares every message. Its
# six queues have 154 messages: delayed ones, one binary, dead ones, those of a
# key, and those of a queue that follows another. One queue knows 40 ids.
#
#   tests/compat/stored.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

LIMIT_S=240 # ends a hang only
plan=$sandbox/stored.pipeline

ask() {
	(inside timeout "$LIMIT_S" "$petal" "$@") 2>>"$sandbox/errors"
}

# expect QUEUE COUNT <MESSAGES: so many are in the queue, in any order. Of one key the
# next message comes a moment after the last one is taken, hence --follow.
expect() {
	sort >"$sandbox/expected"
	{
		ask take --remove --follow --count "$2" "$plan" "$1"
		ask take --remove "$plan" "$1"
	} | sort >"$sandbox/taken"
	compare "$1"
}

compare() {
	cmp -s "$sandbox/expected" "$sandbox/taken" ||
		fail "queue $1 has other messages than were stored:" \
			"$(diff -a "$sandbox/expected" "$sandbox/taken" |
				cut -c1-200 | head -n 5)"
}

is_open() {
	ask rings "$plan" | grep -q 'this node is the primary'
}

tar -C "$sandbox" -xJf "$here/stored-1.tar.xz"
sed -i "s#@DIR@/#$sandbox/#g" "$plan".petals/*.conf
"$here/rough.sh" --start "$petal" "$plan".petals/*.conf
(inside "$petal" run "$plan") 2>"$sandbox/run" &
run_pid=$!
until_true "$LIMIT_S" is_open ||
	fail "the queues do not open: $(cat "$sandbox/run")"

seq -f 'order %04g äöü priced' 1 40 | expect priced 40
seq -f 'order %04g äöü' 1 40 | expect audit 40
{
	seq -f 'keyed %g' 1 50
	printf '%030000d\n' 0 | tr 0 x
} | expect keyed 51
printf 'with\0nul\nand two lines' >"$sandbox/expected"
ask take --follow --whole "$plan" later >"$sandbox/taken"
ask take "$plan" later >>"$sandbox/taken"
compare later

# Dead letters are shown, and stay.
printf 'bad 1\nbad 2\n' >"$sandbox/expected"
ask take "$plan" dead | sort >"$sandbox/taken"
compare dead

seq -f 'order %04g äöü' 1 40 | ask put --id first "$plan" orders ||
	fail "nothing can be put: $(cat "$sandbox/errors")"
# Its status tells whether all members are in, which does not matter here.
has_dropped_all() {
	ask rings "$plan" >"$sandbox/rings" || :
	grep -q 'dropped 40 duplicate messages' "$sandbox/rings"
}
until_true "$LIMIT_S" has_dropped_all ||
	fail "the ids are forgotten: $(cat "$sandbox/rings")"
awk '$1 == "later" && $5 == 20 { found = 1 } END { exit !found }' \
	"$sandbox/rings" ||
	fail "the delayed messages are gone: $(cat "$sandbox/rings")"

kill -TERM "$run_pid"
wait "$run_pid" || fail "petal run ends with $?: $(cat "$sandbox/run")"
nothing_left 'petal run'
echo 'stored: 154 messages of six queues and 40 ids are there, once each'

#!/bin/bash
# A pipeline that is started once more finds its ring as that was made: a queue keeps its
# lease, whatever the file says by now, and a worker that would take longer is refused, for
# its messages would be handed out again while it is at work. And another pipeline, at the
# same nodes, makes its ring though the first of them is away. When a node is stopped, and not
# gone, whoever uses its ring lets go of it, and goes on at the next one.
#
#   tests/system/restarted.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=240
plan=$sandbox/first.pipeline

# describe LEASE_MS TIMEOUT_MS [NODES]
describe() {
	cat <<END
[pipeline]
queues = in, out
${3:+nodes = $3}

[queue in]
lease_ms = $1

[worker copy]
take = in
put = out
command = cat
timeout_ms = $2
END
}

# start FILE: in the background, as run_pid.
start() {
	begin_run "$sandbox/errors" "$1"
}

describe 2000 1000 >"$plan"
start "$plan"
stop_run

describe 20000 6000 >"$plan"
status=0
(inside timeout "$LIMIT_S" "$petal" run "$plan") 2>"$sandbox/errors" ||
	status=$?
((status == 1)) || fail "exit $status: $(cat "$sandbox/errors")"
for words in "queue 'in' keeps the lease of 2000 ms with which it was created" \
	'expected a longer lease'; do
	grep -qF "$words" "$sandbox/errors" ||
		fail "does not say '$words': $(cat "$sandbox/errors")"
done

describe 20000 1000 >"$plan"
start "$plan"
grep -qF "keeps the lease of 2000 ms" "$sandbox/errors" ||
	fail "says nothing of the lease: $(cat "$sandbox/errors")"

# By short names: a line of the file has an end.
at=$sandbox/at
ln -s "$plan.petals" "$at"
describe 2000 1000 "$at/none, $at/a, $at/b, $at/c" >"$sandbox/second.pipeline"
first_pid=$run_pid
start "$sandbox/second.pipeline"
echo word | (inside "$petal" put "$sandbox/second.pipeline" in) \
	2>"$sandbox/put" || fail "cannot put: $(cat "$sandbox/put")"
# is_through FILE: the word that was put came out. It may have been put again.
is_through() {
	[[ $(inside timeout "$LIMIT_S" "$petal" take --remove "$1" out) == word* ]]
}
until_true "$LIMIT_S" is_through "$sandbox/second.pipeline" ||
	fail "nothing comes: $(cat "$sandbox/errors")"
stop_run
run_pid=$first_pid

primary=$({ (inside "$petal" rings --json --dir "$plan.petals/a") || :; } | python3 -c '
import json, sys
print({ring["name"]: "abc"[ring["primary"] - 1]
       for ring in json.load(sys.stdin)["rings"]}["first"])')
for pid in $(running); do
	[[ $(cat "/proc/$pid/comm") != petald ||
		$(tr '\0' ' ' <"/proc/$pid/cmdline") != *"/$primary.conf "* ]] ||
		stopped_pid=$pid
done 2>/dev/null
kill -STOP "$stopped_pid"
put_word() {
	echo word | (inside timeout "$LIMIT_S" "$petal" put "$plan" in) \
		2>"$sandbox/put"
}
until_true "$LIMIT_S" put_word || fail "cannot put: $(cat "$sandbox/put")"
until_true "$LIMIT_S" is_through "$plan" ||
	fail "nobody works beside a node that is stopped: $(cat "$sandbox/errors")"
kill -CONT "$stopped_pid"
stop_run
nothing_left 'petal run'

#!/bin/bash
# An operator repeats commands, and leaves out steps. Nothing is lost, and a sentence names the
# cause. The programs are installed below another folder than their prefix, as after DESTDIR.
#
#   tests/system/slips.sh BUILD

set -euo pipefail

build=$(realpath "${1:?the build directory}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

cd "$sandbox"
meson install -C "$build" --no-rebuild --quiet --destdir "$PWD/root" >log 2>&1 ||
	fail "cannot install: $(tail -n 5 log)"
petal=$(find "$PWD/root" -type f -name petald)
petal=${petal%d}

# stop NODE: returns when the node's petald has ended.
stop() {
	local pid
	petal status --json --dir "petalith/$1" || :
	pid=$(grep -o '"pid":[0-9]*' said)
	kill "${pid#*:}"
	until_true "$LIMIT_S" has_ended "${pid#*:}" || fail "node $1 does not end"
}

# up_waits TEXT: petal up says that while it waits, and is then ended.
up_waits() {
	: >log
	(inside "$petal" up) 2>log &
	until_true "$LIMIT_S" grep -qF "$1" log || fail "petal up: expected '$1', but: $(cat log)"
	kill $!
	wait $! || :
}

has_ended() {
	! grep -qs '^State:.[^Z]' "/proc/$1/status"
}

# petal finds the programs that were installed with it.
must metrics --help
must probe --help

# A node of an interrupted petal up may still be starting. Each printed process runs a node.
must init -n 3 --journal 16M
for node in a b c; do
	(inside "${petal}d" --config "$node.conf" --directory "$PWD/petalith") \
		>>"petalith/$node.log" 2>&1 &
done
must up
grep 'started as process' said >started || :
while read -r dir _ _ _ pid; do
	until_true "$LIMIT_S" petal status --json --dir "$dir" || fail "$dir: $(cat said errors)"
	grep -q "\"pid\":$pid," said || fail "process $pid does not run $dir"
done <started
# A second petald of a node waits two seconds for the journal, and would take over after a stop.
only_three() {
	(($(count_running petald) == 3))
}
until_true "$LIMIT_S" only_three || fail 'a node has two petald'

# The shell has emptied the pipeline file before the second command is refused.
must ring create jobs --size 1M --queue in --queue out --level disk2 --dir petalith/a
grep -v '^#' said >jobs.pipeline
refused 'exists already' ring create jobs --size 2M --level disk2 --dir petalith/a
grep -v '^#' said | diff jobs.pipeline - || fail 'a second create prints another file'
refused 'expected --size 2M' ring resize jobs 2M --dir petalith/a

# A key that was dropped too early can be put back.
must key in.key
printf '[queue in]\nkey = in.key\n' >>jobs.pipeline
must put jobs.pipeline in <<<early
must key --add in.key
old=$(sed -n 's/^key \([0-9a-f]*\) seals.*/\1/p' said)
must key --next in.key
grep -q "; key $old only unseals" said || fail "--next says: $(cat said)"
must key --drop in.key
dropped=in.key.dropped-$old
grep -qF "$dropped" said || fail "--drop says: $(cat said)"
[[ $(stat -c %a "$dropped") == 600 ]] || fail 'others may read a dropped key'
cat "$dropped" >>in.key
must take jobs.pipeline in
[[ $(<said) == early ]] || fail "the message is lost: $(cat said)"
sed -i 's/$/\r/' "$dropped"
must key --add "$dropped"
printf '\377\376' >"$dropped"
refused 'UTF-16' key --add "$dropped"

# The programs of a killed petal run end, too.
printf '[worker w]\ntake = out\ncommand = sleep 1000 & sleep 1000\n' >>jobs.pipeline
begin_run log jobs.pipeline
must put jobs.pipeline out <<<one
sleepers() {
	(($(count_running sleep) == $1))
}
until_true "$LIMIT_S" sleepers 2 || fail "the worker does not begin: $(cat log)"
kill -KILL "$run_pid"
wait "$run_pid" 2>/dev/null || :
until_true "$LIMIT_S" sleepers 0 || fail "programs outlive petal run: $(cat log)"

# The file of a moved node has only some of the new addresses.
refused 'three different ports' node move b=127.0.0.1 --ports 7101,7101,7301 --dir petalith/a
stop b
until_true "$LIMIT_S" petal node move b=127.0.0.2 --dir petalith/a || fail "$(cat errors)"
correct() {
	sed -i "/^\[node 2\]/,/^\$/ s/^$1 = 127.0.0.1/$1 = 127.0.0.2/" petalith/b.conf
}
correct fabric
up_waits "node 'b' knows no leader"
! petal status --dir petalith/b || fail "an old 'registry' is no fault"
grep -q "check 'registry' in petald.conf" said || fail "status: $(cat said)"
stop b
correct registry
refused "petald.conf of node 'b' has 'clients = 127.0.0.1:" up
! petal status --dir petalith/b || fail "an old 'clients' is no fault"
grep -q "has 'clients = 127.0.0.1:.* at 127.0.0.2:" said || fail "status: $(cat said)"
grep -q "warning.*has 'clients = " petalith/b.log || fail "log: $(cat petalith/b.log)"
stop b
correct clients
must up

# The file of a new node was not stored.
must node add d=127.0.0.1 --dir petalith/a
up_waits "node 'd' has no file in 'petalith'"
must node remove d --dir petalith/a
grep -q 'delete its configuration' said || fail "remove: $(cat said)"

must down
wait
nothing_left 'the end'
echo 'slips: each one gets a sentence, and loses nothing'

#!/bin/bash
# The nodes of petal up behave like other daemons: they keep no descriptor of their starter, and
# open their logs again on a signal. petal down reports a stop that fails. The printed commands can
# be pasted, whatever the folder is called.
#
#   tests/system/service.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

LIMIT_S=120 # ends a hang only
folder="$sandbox/it's a, \$cluster"
PATH=${petal%/*}:$PATH

pid_of() {
	{ (inside "$petal" status --json --dir "$folder/$1") || :; } |
		python3 -c 'import json, sys; print(json.load(sys.stdin)["pid"])'
}

# pasted TEXT: runs the command of petal up that begins so.
pasted() {
	(inside bash -c "$(grep -F "  $1" "$sandbox/up")") >"$sandbox/said" 2>&1
}

(inside "$petal" init --journal 40M "$folder") >/dev/null
(inside flock "$sandbox/lock" "$petal" up "$folder") >"$sandbox/up"
flock --nonblock "$sandbox/lock" true || fail 'the nodes keep the lock of their starter'

pasted 'petal ring create' || :
grep -q "^petal: the ring exists, but a pipeline file cannot name" "$sandbox/said" ||
	fail "$(cat "$sandbox/said")"
until_true "$LIMIT_S" pasted 'petal --dir' || fail "$(cat "$sandbox/said")"

pid=$(pid_of a)
for signal in HUP USR1; do
	mv "$folder/a.log" "$folder/a.log.$signal"
	kill "-$signal" "$pid"
	until_true "$LIMIT_S" grep -qs "SIG$signal: the log is opened again" "$folder/a.log" ||
		fail "no new log after SIG$signal: $(cat "$folder/a.log.$signal")"
	[[ $(stat -c %a "$folder/a.log") == 600 ]] || fail 'others may read the new log'
done
mv "$folder/a.log" "$folder/a.log.1"
ln -s "$sandbox/elsewhere" "$folder/a.log"
kill -HUP "$pid"
until_true "$LIMIT_S" grep -q 'SIGHUP: cannot open the log again' "$folder/a.log.1" ||
	fail 'a link is taken for the log'
mv "$folder/a.log.1" "$folder/a.log"
(($(pid_of a) == pid)) || fail 'node a was started again'
pasted 'petal down' || fail "$(cat "$sandbox/said")"

# down_says LINE...: a stand-in for node a logs these lines at its stop, and petal down fails.
down_says() {
	(inside "$python" -S - "$folder" "$@" <<-'END'
		import fcntl, signal, sys
		signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
		node = f"{sys.argv[1]}/a"
		with open(f"{node}/journal.0") as journal, open(f"{node}.log", "a") as log:
		    fcntl.flock(journal, fcntl.LOCK_EX)
		    signal.sigwait({signal.SIGTERM})
		    for line in "stop: asked to end by SIGTERM", *sys.argv[2:]:
		        print(f"2026-01-01T00:00:00.000Z info petald: {line}", file=log)
	END
	) &
	until_true "$LIMIT_S" grep -qE "FLOCK .* $! " /proc/locks || fail 'no stand-in'
	! (inside "$petal" down "$folder") >"$sandbox/said" 2>&1 || fail 'a failed stop ends with 0'
	wait "$!"
}
down_says "stop: ring 'jobs' is not on disk" 'end: status 1'
grep -qx "petal down: node 'a': ring 'jobs' is not on disk" "$sandbox/said" ||
	fail "$(cat "$sandbox/said")"
down_says
grep -q "node 'a' has died during its stop" "$sandbox/said" || fail "$(cat "$sandbox/said")"

nothing_left 'the end'
echo 'service: the nodes behave like other daemons'

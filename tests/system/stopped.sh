#!/bin/bash
# A signal to the whole process group ends petald in order, with no warning: Ctrl-C in a terminal,
# a terminal that is closed, and the end of a service. The processes that serve programs of other
# hosts get the signal, too.
#
#   tests/system/stopped.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$(dirname "${BASH_SOURCE[0]}")/nodes.sh"

LIMIT_S=120 # ends a hang only
log=$sandbox/1.log

# Each petald has a process group of its own. nohup(1) makes its children ignore SIGHUP.
within() {
	inside env --default-signal=HUP setsid "${@:2}"
}

is_served() {
	(($(count_running petal-front) == 1))
}

make_key "$sandbox/key"
write_config 1
for signal in INT TERM; do
	: >"$log"
	start 1
	until_true "$LIMIT_S" is_served || complain 'nobody serves other hosts'
	kill "-$signal" -- "-${pid_of[1]}"
	wait "${pid_of[1]}" || complain "petald ended with $?"
	grep -q "stop: asked to end by SIG$signal" "$log" || complain 'it does not say why'
	# The two other nodes are missing.
	! grep -E ' (warning|error) petald' "$log" | grep -v 'this node waits for node' ||
		fail "petald warns, and was ended in order by SIG$signal"
done

# Only with a terminal does SIGHUP mean the end.
(inside "$python" -S - "$petald" --config "$sandbox/1.conf" --allow-same-host <<-'END'
	import os, pty, signal, sys
	child, terminal = pty.fork()
	if child == 0:
	    signal.signal(signal.SIGHUP, signal.SIG_DFL)
	    os.execv(sys.argv[1], sys.argv[1:])
	said = b""
	while b"ready: " not in said:
	    said += os.read(terminal, 4096)
	os.close(terminal)
	sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
END
) || complain "without its terminal, petald ends with $?"
nothing_left 'the end'
echo 'stopped: petald ends in silence, whoever else gets the signal'

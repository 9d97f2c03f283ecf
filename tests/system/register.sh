#!/bin/bash
# Registers on three nodes. Who leads their ring is killed with records that no other has,
# and comes back; the next one is stopped until another leads, and goes on as if it still
# did. What the clients were told has to be linearizable: linear.py judges, after
# it has found what is planted.
#
#   tests/system/register.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/register.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_BEATS=15 # A further failover does no harm.
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=registers
history=$sandbox/history

# judged STATUS WHAT: linear.py's, of a history on stdin; and of its shortest part, the
# calls, if it has one.
judged() {
	local status=0 part
	cat >"$sandbox/planted"
	python3 "$here/linear.py" "$sandbox/planted" >"$sandbox/verdict" ||
		status=$?
	part=$(sed -n 's/.*(call \(.*\))/\1/p' "$sandbox/verdict" | xargs)
	[[ "$status $part" == "$1 ${3:-}" ]] ||
		fail "$2: exit $status: $(cat "$sandbox/verdict")"
}

# Calls 1 and 2 overlap; 3 was never answered, and has its effect after 4.
judged 0 'what is right' <<-END
	call 1 0 -1 5 100
	call 2 0 -1 -1 110
	said 2 5 120
	said 1 0 130
	call 3 0 5 6 140
	call 4 0 -1 -1 150
	said 4 5 160
	call 5 0 -1 -1 170
	said 5 6 180
END
judged 1 'a stale read' '2 3' <<-END
	call 1 0 -1 5 100
	said 1 0 110
	call 2 0 -1 6 120
	said 2 5 130
	call 3 0 -1 -1 140
	said 3 5 150
	call 4 1 -1 -1 160
	said 4 0 170
END
judged 1 'a set that is lost' '3 4' <<-END
	call 1 0 -1 5 100
	said 1 0 110
	call 2 0 -1 6 120
	said 2 5 130
	call 3 0 -1 -1 140
	said 3 6 150
	call 4 0 5 7 160
	said 4 5 170
END
judged 1 'a cas that is done twice' '3 4' <<-END
	call 1 0 -1 5 100
	said 1 0 110
	call 2 0 5 6 120
	said 2 5 130
	call 3 0 -1 5 140
	said 3 6 150
	call 4 0 -1 -1 160
	said 4 6 170
END

# lead: who leads the ring is $primary, all are in, and calls are answered.
lead() {
	await_primary whole
	goes_on
}

# Some calls are answered from now on: clients that wait do not write so much.
goes_on() {
	local before
	before=$(wc -l <"$history")
	has_more() {
		(($(wc -l <"$history") > before + 400))
	}
	until_true "$READY_S" has_more || complain 'no answers'
}

# backups SIGNAL: to all but the primary.
backups() {
	local node
	for node in "${!pid_of[@]}"; do
		((node == primary)) || kill "-$1" "${pid_of[$node]}"
	done
}

start_all
(inside "$client" "$sandbox"/[1-3]) >"$history" 2>"$sandbox/errors" &
client_pid=$!
lead
backups STOP
await "$primary" 'r["levels"]["local"] > r["levels"]["mem2"]'
killed "$primary"
backups CONT
goes_on
start "$primary"
lead
kill -STOP "${pid_of[$primary]}"
goes_on
kill -CONT "${pid_of[$primary]}"
lead
kill "$client_pid" || complain 'a client has ended'
wait "$client_pid" || :
python3 "$here/linear.py" "$history" || complain 'see above'
end 1 2 3

#!/bin/bash
# A hundred reminders for later in a small ring, and many laps of other messages
# through it, while its primary is lost: all of them come, once, and none too early.
#
#   tests/system/reminders.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/reminders.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=600
DELAY_S=15 # as in reminders.c
ring=small

laps_are_over() {
	grep -q laps "$sandbox/told" || ! kill -0 "$client_pid" 2>/dev/null
}

start_all
begun=$SECONDS
(inside timeout "$LIMIT_S" "$client" "$ring" "$sandbox/1" "$sandbox/2" \
	"$sandbox/3") >"$sandbox/told" 2>"$sandbox/errors" &
client_pid=$!
until_true "$LIMIT_S" laps_are_over || complain 'no end of it'
await_primary
ring_is "$primary" 'r["queues"][-1]["carried"] > 0 and r["queues"][-1]["enqueued"] == 100' ||
	complain 'nothing is carried'
# On a very slow machine, the reminders may be due before the laps are over.
ring_is "$primary" 'r["queues"][-1]["delayed"] == 100' || ((SECONDS - begun >= DELAY_S)) ||
	complain 'the reminders do not wait'
killed "$primary"
start "$primary"
wait "$client_pid" || complain 'not all is well'
end 1 2 3

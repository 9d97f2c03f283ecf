#!/bin/bash
# As many as may use a ring write, and its primary is lost: each of them hears what became of
# his records, however many have written since; and who knows that goes on as a member.
#
#   tests/system/users.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/users.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=300
ring=crowd

all_are_ready() {
	grep -q ready "$sandbox/told" || ! kill -0 "$client_pid" 2>/dev/null
}

start_all
mkfifo "$sandbox/go"
(inside timeout "$LIMIT_S" "$client" "$ring" "$sandbox/1" "$sandbox/2" \
	"$sandbox/3") <"$sandbox/go" >"$sandbox/told" 2>"$sandbox/errors" &
client_pid=$!
exec 4>"$sandbox/go"
until_true "$LIMIT_S" all_are_ready || complain 'no end of it'
read -r _ primary <"$sandbox/told" || complain 'not all can write'
killed "$primary"
exec 4>&-
wait "$client_pid" || complain 'somebody does not hear of his records'
start "$primary"
await_primary whole
end 1 2 3

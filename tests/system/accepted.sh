#!/bin/bash
# An operator accepts a loss, and asks at the node whose log is the shorter one. The ring
# goes on with the longer one all the same, because the node that has it is there.
#
#   tests/system/accepted.sh PETAL MAKER CLIENT

set -euo pipefail

petal=${1:?the petal program}
maker=${2:?the program of system/successor.c}
client=${3:?the program of system/outage.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE='failback_ms = 0' # A failback would end a slow drain.
LIMIT_S=120
ring=orders

is_made() {
	(inside "$maker" make "$sandbox/1" "$ring" block mem2) 2>/dev/null
}

# fill ROUND COUNT: messages that two disks have when this returns.
fill() {
	(inside timeout "$LIMIT_S" "$client" fill "$ring" disk2 "$1" "$2" "$sandbox"/[1-3]) \
		>>"$sandbox/told" 2>"$sandbox/errors" || complain 'cannot put'
}

# says NODE WORD [OPTION]: what petal recover answers there; sets $status.
says() {
	status=0
	(inside timeout "$LIMIT_S" "$petal" recover --dir "$sandbox/$1" "${@:3}" "$ring") \
		>"$sandbox/answer" 2>&1 || status=$?
	grep -qE -- "$2" "$sandbox/answer"
}

recovers() {
	until_true "$READY_S" says "$@" ||
		complain "petal recover at node $1 does not say '$2': $(cat "$sandbox/answer")"
}

# Prints the lsn of the last record. The primary, node 1, adds some of its own, and may have to
# try them again.
last_lsn() {
	status_of 1 's["rings"][0]["counts"]["accepted"]'
}

start_all
until_true "$READY_S" is_made || complain 'cannot make a ring'
await 1 'r["role"] == "primary" and whole'
fill 1 10
await 1 'r["levels"]["disk3"] == r["levels"]["local"]'

# Node 2 misses 12 messages, and meets node 3, which has them and is lost then for good.
stops 2
fill 2 12
last=$(last_lsn)
# The primary may still add a memo with the times of these messages.
last="($last|$((last + 1)))"
stops 1
start 2
recovers 2 'the ring waits for node 1'
killed 3
start 1
recovers 2 "the ring waits for node 3.* the log of node 1, up to lsn $last \(nothing"
((status == 1)) || complain 'petal recover found nothing wrong'
recovers 2 "goes on with the log of node 1, up to lsn $last" --accept-loss
grep -q 'ring orders is open at node 1 .*: nothing was lost' "$sandbox/answer" ||
	complain "petal recover: $(cat "$sandbox/answer")"
((status == 0)) || complain "--accept-loss: exit $status"
(inside timeout "$LIMIT_S" "$client" drain "$ring" "$sandbox"/[1-3]) \
	>"$sandbox/got" 2>"$sandbox/errors" || complain 'cannot drain'
python3 "$here/judge.py" "$sandbox/told" "$sandbox/got" 'len(put) == 22' 'in_order(there)' ||
	complain 'messages are lost that node 1 has'
end 1 2

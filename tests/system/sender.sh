#!/bin/bash
# A sender keeps the order of its messages when a ring's primary is lost, also while
# the level that it waits for cannot be reached. Where the ring has forgotten what became
# of a message, or has become too small for it, the caller decides.
#
#   tests/system/sender.sh PETAL CLIENT SENDER

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/outage.c}
sender=${3:?the program of system/sender.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE='map_backups = no' # A stopped backup has to keep mem3 out of reach.
LIMIT_S=240
PATIENCE_MS=1000
# More producers than a ring remembers.
CROWD=200

# tell COMMAND...: the sender obeys, and its answer is in $answer.
tell() {
	echo "$*" >&4
	read -r -t "$LIMIT_S" answer <&5 || complain "no answer to '$*'"
}

# expect ANSWER COMMAND...: on a busy machine a sender may lose patience, and is told again.
expect() {
	local end=$((SECONDS + READY_S))
	tell "${@:2}"
	while [[ $answer == 'Time limit was reached' && $1 != "$answer" ]] &&
		((SECONDS < end)); do
		tell "${@:2}"
	done
	[[ $answer == "$1" ]] || complain "'${*:2}' says '$answer', not '$1'"
}

# start_sender LEVEL: of a new ring, which node 1 leads.
start_sender() {
	ring=$1
	await_made inside "$client" make "$sandbox/1" "$ring"
	await 1 'r["role"] == "primary" and whole'
	rm -f "$sandbox/commands" "$sandbox/answers"
	mkfifo "$sandbox/commands" "$sandbox/answers"
	(inside "$sender" "$ring" "$1" "$PATIENCE_MS" "$sandbox"/[1-3]) \
		<"$sandbox/commands" >"$sandbox/answers" \
		2>"$sandbox/errors" &
	sender_pid=$!
	exec 4>"$sandbox/commands" 5<"$sandbox/answers"
	read -r -t "$LIMIT_S" answer <&5 || complain 'the sender does not start'
	[[ $answer == 0 ]] || complain "the sender: $answer"
}

# Node 3 stands still, so that no message reaches mem3.
lose_a_backup() {
	kill -STOP "${pid_of[3]}"
	expect 0 put 1
	expect 'Time limit was reached' flush
	expect 1 poll
	await 1 'r["levels"]["mem2"] == r["levels"]["local"]'
}

# Messages 2 and 3 lie in the memory of node 1 alone, which is stopped and then killed.
lose_the_primary() {
	kill -STOP "${pid_of[1]}"
	expect 0 put 2
	expect 0 put 3
	killed 1
	kill -CONT "${pid_of[3]}"
	await_primary
}

# The level is still out of reach, so the caller is told, and goes on.
put_more() {
	expect 'Time limit was reached' flush
	expect 0 put 4
	expect 'Time limit was reached' flush
	expect 0 put 5
	start 1
	await_primary whole
	expect 0 flush
}

# Message 2 is lost with the primary. Then the ring forgets who has sent it.
be_forgotten() {
	expect 0 put 1
	expect 0 flush
	kill -STOP "${pid_of[1]}"
	expect 0 put 2
	killed 1
	await_primary
	expect 0 crowd "$CROWD"
	expect 'Data is not stored, or not any more' flush
	expect 'Data is not stored, or not any more' put 3
	expect 2 give-up
	expect 'No such file or directory' give-up
	expect 0 put 2
	expect 0 put 3
	expect 0 flush
}

shrinks() {
	(inside timeout "$LIMIT_S" "$petal" ring resize "$ring" --size 64K --dir "$sandbox/2") \
		>/dev/null 2>"$sandbox/errors.resize"
}

# Message 1 is lost with the primary. Then the ring becomes too small for it.
be_too_long() {
	kill -STOP "${pid_of[1]}"
	expect 0 long 1
	expect 0 put 2
	killed 1
	await_primary
	start 1
	until_true "$READY_S" shrinks || complain 'the ring does not shrink'
	expect 'Message too long' poll
	expect 'Message too long' flush
	expect 1 give-up
	expect 0 put 3
	expect 0 flush
}

# judge NUMBER...: the messages that the ring has, in this order; without the crowd's.
judge() {
	local got
	exec 4>&- 5<&-
	wait "$sender_pid" || complain 'the sender failed'
	(inside timeout "$LIMIT_S" "$client" drain "$ring" "$sandbox"/[1-3]) \
		>"$sandbox/got" 2>"$sandbox/errors" || complain 'cannot drain'
	got=$(awk '$1 == "got" && $2 < 1000 { print $2 }' "$sandbox/got" | xargs)
	[[ $got == "$*" ]] || complain "the order is $got, not $*"
}

start_all
start_sender mem3
lose_a_backup
lose_the_primary
put_more
judge 1 2 3 4 5
start_sender mem2
be_forgotten
judge 1 2 3
start 1
start_sender disk2
be_too_long
judge 2 3
end 1 2 3

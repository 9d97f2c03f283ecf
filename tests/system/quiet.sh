#!/bin/bash
# Producers with few messages outlive an end and a crash of all nodes, on the primary's host and on
# another one. They send no finished message again, and put nothing into the wrong queue of a ring
# that was created again. petal put and petal take say why they wait.
#
#   tests/system/quiet.sh PETAL SENDER

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
sender=$(realpath "${2:?the program of system/sender.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
NODES_BEATS=20
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=shop
declare -A feeder_of producer_of
cd "$sandbox"

# create QUEUE...
create() {
	until_true "$READY_S" called ring create "$ring" --size 1M "${@/#/--queue=}" \
		--dir "$sandbox/1" >/dev/null || complain 'cannot create the ring'
	await 1 'r["role"] == "primary" and whole'
}

# Node 1 has to be the primary again, so that each producer stays near or far.
start_again() {
	start 1 2 3
	await_lead 1
}

# plan NODE LEVEL
plan() {
	printf '[pipeline]\nqueues = orders\nring = %s\nlevel = %s\nnodes = %s\n' \
		"$ring" "$2" "$sandbox/$1"
}

# produce NAME COMMAND...: the command reads the file NAME, as that grows.
produce() {
	mkfifo "$1.fifo"
	: >"$1"
	(inside tail -s 0.1 -n +1 -f "$1") >"$1.fifo" &
	feeder_of[$1]=$!
	(inside "${@:2}") <"$1.fifo" >"$1.answers" 2>"errors.$1" &
	producer_of[$1]=$!
}

finish() {
	kill "${feeder_of[$1]}"
	wait "${producer_of[$1]}" || complain "producer $1 ends with $?"
}

has_lines() {
	(($(wc -l <"$1") >= $2))
}

# expect WORD...: the queue has these messages, and no others.
expect() {
	called take --whole --follow --count $# 1.pipeline orders -- cat >got ||
		complain 'cannot take'
	called take --whole 1.pipeline orders -- cat >>got || complain 'cannot take'
	[[ $(tr -dc a-z <got | fold -w1 | sort | xargs) == "$*" ]] ||
		complain "the queue has $(tr -dc a-z <got), not $*"
}

# round A B C D E: each producer gets one message. The senders put numbers, which are letters here.
round() {
	echo "$1" >>near
	echo "$2" >>far
	echo "$3" >>until
	printf 'put %d\n' "'$4" >>near-c
	printf 'put %d\n' "'$5" >>far-c
	expect "$@"
}

start_all
create orders
plan 1 disk2 >1.pipeline
plan 2 disk2 >2.pipeline
produce near "$petal" put 1.pipeline orders
produce far "$petal" put 2.pipeline orders
produce until "$petal" put --until 'done' 1.pipeline orders
produce near-c "$sender" "$ring" disk2 60000 "$sandbox/1"
produce far-c "$sender" "$ring" disk2 60000 "$sandbox/2"
produce polled env UNTIL_DONE=yes "$sender" "$ring" disk2 60000 "$sandbox/2"
round a b c d e

for node in 1 2 3; do
	kill -TERM "${pid_of[$node]}"
done
for node in 1 2 3; do
	wait "${pid_of[$node]}" || complain "node $node ends with $?"
done
start_again
round f g h i j

killed 1 2 3
start_again
round k l m n o

# A poll begins the search for the ring, and the put has to finish it. Nobody takes the last
# message.
printf 'poll\nput %d\n' "'s" >>polled
expect s
printf 'put %d\n' "'t" >>polled
until_true "$LIMIT_S" has_lines polled.answers 4 || complain 'no answer'
await 1 'r["queues"][0]["ready"] == 1'
finish until
grep -qx 'petal put: 3 messages done' errors.until || complain 'the sum is wrong'

# The new ring has another queue in the first place.
until_true "$READY_S" called ring delete "$ring" --yes --dir "$sandbox/3" >/dev/null ||
	complain 'cannot delete the ring'
for node in 1 2; do
	await "$node" 'not rings'
done
create audit orders
echo p >>near
echo q >>far
expect p q
for name in near far; do
	finish "$name"
	grep -qx 'petal put: 4 messages at disk2' "errors.$name" || complain 'the sum is wrong'
	echo 'put 120' >>"$name-c"
	until_true "$LIMIT_S" has_lines "$name-c.answers" 5 || complain 'no answer'
	[[ $(xargs <"$name-c.answers") == '0 0 0 0 Identifier removed' ]] ||
		complain "the sender answers $(xargs <"$name-c.answers")"
	finish "$name-c"
done
is_removed() {
	echo poll >>polled
	grep -q 'Identifier removed' polled.answers
}
until_true "$LIMIT_S" is_removed ||
	complain "the polls answer $(uniq polled.answers | xargs)"
echo give-up >>polled
until_true "$LIMIT_S" grep -qx '11[56]' polled.answers || complain 'no message is given up'
finish polled
ring_is 1 'r["queues"][0]["enqueued"] == 0' || complain "queue 'audit' has messages"

killed 3
plan 1 mem3 >1.pipeline
produce late "$petal" put 1.pipeline orders
echo r >>late
until_true "$LIMIT_S" grep -q "waits: the messages do not reach mem3: node 3 'n3' does not answer" \
	errors.late || complain 'the wait has no cause'

# A primary without its backups hands out nothing, although the queue is not empty.
plan 1 mem2 >1.pipeline
kill -STOP "${pid_of[2]}"
await 1 'r.get("hands_out") is False'
(inside timeout "$LIMIT_S" "$petal" take 1.pipeline orders) >got 2>errors.take &
taker=$!
until_true "$LIMIT_S" grep -q 'waits: .* cut off from the other members' errors.take ||
	complain 'petal take does not wait'
kill -CONT "${pid_of[2]}"
start 3
wait "$taker" && [[ $(<got) == r ]] || complain "petal take prints '$(<got)'"
finish late
end 1 2 3

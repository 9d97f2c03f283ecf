#!/bin/bash
# Long messages stay with a worker of the primary's host, with a worker of another host, and with a
# petal take whose output nobody reads. Other messages pass them for three laps of the ring.
#
#   tests/system/stuck.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=50 # ends a hang only, and before the leases end
COUNT=1200 # of 10000 bytes each

# plan NAME NODE
plan() {
	cat >"$sandbox/$1" <<-END
		[pipeline]
		ring = r
		queues = near, far, piped, quick
		nodes = $sandbox/$2
	END
}

start_all
limited "$petal" ring create r --size 4M --queue near --queue far --queue piped --queue quick \
	--dir "$sandbox/1" >/dev/null
limited "$petal" ring move r --primary 1 --dir "$sandbox/1" >/dev/null
plan near 1
plan far 2
plan piped 1
seq -f %0300000g 1 >"$sandbox/long"
workers=()
for queue in near far piped; do
	limited "$petal" put "$sandbox/piped" "$queue" <"$sandbox/long" 2>"$sandbox/errors" ||
		complain "cannot put into $queue"
done
for queue in near far; do
	cat >>"$sandbox/$queue" <<-END

		[worker w]
		take = $queue
		command = cat >$queue.got; touch $queue.has; until [ -e free ]; do sleep 0.1; done
		timeout_ms = 55000
	END
	(inside "$petal" run "$sandbox/$queue") 2>"$sandbox/$queue.run" &
	workers+=($!)
done
limited "$petal" take --remove "$sandbox/piped" piped 2>/dev/null | {
	head -c 1
	touch "$sandbox/piped.has"
	until_true "$LIMIT_S" test -e "$sandbox/free"
	cat
} >"$sandbox/piped.got" &
piped=$!
for queue in near far piped; do
	until_true "$LIMIT_S" test -e "$sandbox/$queue.has" || complain "nobody takes from $queue"
done

limited "$petal" take --follow --count "$COUNT" "$sandbox/piped" quick \
	>"$sandbox/quick" 2>/dev/null &
quick=$!
seq -f %010000g "$COUNT" >"$sandbox/lines"
limited "$petal" put "$sandbox/piped" quick <"$sandbox/lines" 2>"$sandbox/errors" ||
	complain 'the slow messages stop the producer'
wait "$quick" || complain 'the slow messages stop the taker'
cmp -s "$sandbox/lines" "$sandbox/quick" || complain 'the other messages have changed'

touch "$sandbox/free"
wait "$piped" || complain 'petal take fails'
for queue in near far piped; do
	[[ $(<"$sandbox/$queue.got") == "$(<"$sandbox/long")" ]] ||
		complain "the message of $queue has changed"
done
kill -INT "${workers[@]}"
wait "${workers[@]}"
end 1 2 3
echo 'stuck: slow messages stop no others'

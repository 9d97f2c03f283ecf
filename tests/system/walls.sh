#!/bin/bash
# A ring keeps a lease of days and all ids of long messages through a resize of its slots and a
# failover. Any node passes a purge on. An id names one input, however long that is.
#
#   tests/system/walls.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

cd "$sandbox"

# answers NODE REQUEST EXPRESSION: the expression about the answer a is true.
answers() {
	"$python" -S -c '
import json, socket, sys
node = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
node.connect(f"petalith/{sys.argv[1]}/petald.sock")
node.send(sys.argv[2].encode())
a = json.loads(node.recv(1 << 20))
print(a)
sys.exit(not eval(sys.argv[3]))' "$@" >said 2>errors
}

await() {
	until_true "$LIMIT_S" answers "$@" || fail "expected $3 after $2: $(cat said errors)"
}

must init --journal 8M
must up
await a '{"op": "ring-create", "name": "jobs", "data_bytes": 1048576, "known_ms": 3600000,
	"queues": [{"name": "jobs", "lease_ns": 1209600000000000, "known_ids": 1000},
	{"name": "dead", "lease_ns": 1000000000}]}' 'a["ok"] or a["error"] == -17'
refused '' ring create jobs --dir petalith/a
sed -n '/^\[pipeline\]/,$p' said >jobs.pipeline

refused 'a power of two' ring resize jobs --slots 3 --dir petalith/b
refused 'expected --slots' ring resize jobs --queue jobs --dir petalith/b
must ring move jobs --primary a --dir petalith/a
refused 'no such queue' ring resize jobs --slots 8192 --queue other --dir petalith/a
must ring resize jobs --slots 8192 --queue jobs --dir petalith/a

# The ring could keep the records of only about 90 of these messages.
"$python" -S -c 'print(("x" * 1000 + "\n") * 200, end="")' >lines
for id in first second third; do
	must put --id "$id" jobs.pipeline jobs <lines
	await b '{"op": "queue-purge", "name": "jobs", "queue": "jobs", "discard": true}' \
		'a.get("done")'
done
await b '{"op": "queue-purge", "name": "jobs", "queue": "other"}' 'a.get("error") == -2'

kill -KILL "$(pgrep -of "[-]-config a.conf --directory $PWD/petalith")"
must put --id first jobs.pipeline jobs <lines
echo last | must put jobs.pipeline jobs
must take jobs.pipeline jobs
[[ $(<said) == last ]] || fail "expected one message, but there are $(wc -l <said)"

# Each input has more lines than the queue has ids. The first run is killed while it waits for more.
must ring create days --size 1M --known-ids 100 --dir petalith/b
days=('days@petalith/a,petalith/b,petalith/c' days)
mkfifo fifo
(inside "$petal" put --id monday "${days[@]}" <fifo) 2>/dev/null &
exec 5>fifo
seq 310 >&5
await b '{"op": "ring-of", "name": "days"}' '"'"'"'enqueued'"'"': 310," in str(a)'
kill -KILL $!
wait $! || :
exec 5>&-
must put --id monday "${days[@]}" < <(seq 500)
must put --id tuesday --dir petalith days days < <(seq 501 1000)
must put --id monday "${days[@]}" < <(seq 500)
grep -q '0 messages at disk2; an earlier run has put the first 500$' errors || fail "$(<errors)"
refused 'used for another input' put --id monday "${days[@]}" < <(echo 0; seq 2 600)
refused 'used for another input' put --id monday "${days[@]}" < <(seq 499)
must take --dir petalith days days
seq 1000 | cmp - said || fail "expected 1000 messages, but there are $(wc -l <said)"
must down
nothing_left 'the end'
echo 'walls: slots change, ids stay, and a purge empties a queue'

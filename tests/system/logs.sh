#!/bin/bash
# petald tells its life on standard error, one line an event: its start, other nodes that
# come and go, whom it refuses, who leads a ring, and its end. A line has the time and the
# level; the journal of systemd adds the time itself. A start that fails is one error.
#
#   tests/system/logs.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
ring=orders
form='^20[0-9][0-9]-[01][0-9]-[0-3][0-9]T[0-2][0-9]:[0-5][0-9]:[0-6][0-9]\.[0-9]{3}Z (info|notice|warning|error) petald: '

# tells NODE LEVEL TEXT: waits until a line of that level begins like that.
tells() {
	until_true "$LIMIT_S" grep -qE "Z $2 petald: $3" "$sandbox/$1.log" ||
		complain "node $1 does not tell: $2: $3"
}

# waits_again COUNT: node 3 has said so often that it waits for node 1.
waits_again() {
	(($(grep -c 'this node waits for node 1 ' "$sandbox/3.log") >= $1))
}

configure_all

# A start that fails.
sed "s|^key = .*|key = $sandbox/none|" "$sandbox/1.conf" >"$sandbox/bad.conf"
! (inside timeout "$LIMIT_S" "$petald" --config "$sandbox/bad.conf" \
	--allow-same-host) \
	2>"$sandbox/errors" || fail 'it starts without a key'
[[ $(wc -l <"$sandbox/errors") == 1 ]] &&
	grep -qE "${form}cannot use the key" "$sandbox/errors" ||
	fail "a start that fails: $(cat "$sandbox/errors")"

# A service manager hears when the first node is ready.
(inside timeout "$LIMIT_S" "$python" -S - "$sandbox/notify" <<-'END'
	import socket, sys
	with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
	    s.bind(sys.argv[1])
	    print(s.recv(4096).decode())
END
) >"$sandbox/notified" &
manager=$!
until_true "$LIMIT_S" test -S "$sandbox/notify" || fail 'no socket of the service manager'

# Two of three nodes, and one that has another key.
NOTIFY_SOCKET=$sandbox/notify start 1
wait "$manager"
[[ $(<"$sandbox/notified") == READY=1 ]] || fail "node 1 notifies: $(<"$sandbox/notified")"
start 2
tells 1 info "start: version [0-9.]+, node 1 'n1' of cluster 'logs', in '$sandbox/1'"
tells 1 info 'ready: '
tells 1 info "node 2 'n2' is up, at 127.0.0.1:${ports[1]}"
begun=$SECONDS
make_key "$sandbox/other-key"
sed -i "s|^key = .*|key = $sandbox/other-key|" "$sandbox/3.conf"
start 3
tells 1 warning "refused: a node at 127.0.0.1:[0-9]+ did not prove that it has this cluster's key"
tells 1 warning "this node waits for node 3 'n3' at 127.0.0.1:${ports[2]}: "
# It says once what it knows after two seconds, of which a busy machine may need all to start it.
for try in 1 2 3 4 5; do
	until_true "$LIMIT_S" waits_again "$try" || complain 'node 3 does not wait for node 1'
	! grep -q "waits for node 1 .*refuses this node" "$sandbox/3.log" || break
	kill -TERM "${pid_of[3]}"
	wait "${pid_of[3]}" || complain "node 3 ended with $?"
	start 3
done
tells 3 warning "this node waits for node 1 'n1' at 127.0.0.1:${ports[0]}: .*refuses this node"
until_true "$LIMIT_S" status_is 1 's["wire"]["refused_token"] >= 4' ||
	complain 'node 3 does not try again'
(($(grep -c 'refused: a node at' "$sandbox/1.log") <= 1 + (SECONDS - begun) / 60)) ||
	complain 'more than one refusal a minute is told'

{ (inside "$petal" status --dir "$sandbox/1") || :; } >"$sandbox/status"
grep -q 'connections REFUSED, .*; the last one came from 127.0.0.1:' "$sandbox/status" ||
	fail "the status has no stranger: $(cat "$sandbox/status")"

# With the right key it comes.
kill -TERM "${pid_of[3]}"
wait "${pid_of[3]}" || complain "node 3 ended with $?"
tells 3 info 'stop: asked to end by SIGTERM'
[[ $(tail -n 1 "$sandbox/3.log") == *' info petald: end: status 0' ]] ||
	complain 'its last line is not its end'
write_config 3
start 3
tells 1 info "node 3 'n3' is up"

# A ring, and another primary.
made() {
	[[ $(ask 1 '{"op": "ring-create", "name": "orders", "data_bytes": 65536,
		"queues": [{"name": "in", "lease_ns": 1000000000}]}') == *true* ]]
}
until_true "$LIMIT_S" made || complain 'no ring is made'
tells 1 info "ring 'orders': the primary in epoch 1 is node 1; this node is the primary"
tells 2 info "ring 'orders': the primary in epoch 1 is node 1; this node is a backup"
await 1 whole
killed 1
tells 2 warning "node 1 'n1' is gone: "
next="notice petald: ring 'orders': the primary in epoch 2 is node [23], after node 1; this node is"
until_true "$LIMIT_S" grep -qE "$next the next primary" "$sandbox"/[23].log ||
	complain 'no failover is told'
until_true "$LIMIT_S" grep -qE \
	"Z info petald: ring 'orders': the primary in epoch [2-9] is node [23]; .* the primary" \
	"$sandbox"/[23].log || complain 'no new primary is told'

! grep -vE "$form" "$sandbox"/?.log >"$sandbox/errors" ||
	complain "lines of another form: $(cat "$sandbox/errors")"

# The directory may come before the command.
{ (inside "$petal" --dir "$sandbox/2" rings) || :; } | grep '^ring orders: epoch' \
	>"$sandbox/status" || fail 'petal --dir DIR rings shows no ring'

# A petald that does not answer.
kill -STOP "${pid_of[2]}"
(inside "$petal" status --dir "$sandbox/2") >"$sandbox/status" 2>"$sandbox/errors" &
asker=$!
until_true "$LIMIT_S" grep -qF "waits for petald in '$sandbox/2' to answer" \
	"$sandbox/errors" || fail "nothing is said of a petald that is stopped"
kill -CONT "${pid_of[2]}"
wait "$asker" || :
grep -q '^node ' "$sandbox/status" || fail "no answer: $(cat "$sandbox/errors")"

# The journal: it has a time of its own. And a reader that does not read stops nobody.
mkfifo "$sandbox/unread"
exec 4<>"$sandbox/unread"
export JOURNAL_STREAM
JOURNAL_STREAM=$(stat -L -c %d:%i "$sandbox/unread")
(within 1 "$petald" --config "$sandbox/1.conf" --allow-same-host) \
	2>"$sandbox/unread" 4>&- </dev/null &
pid_of[1]=$!
IFS= read -r -t "$LIMIT_S" line <&4 || complain 'nothing for the journal'
[[ $line == "<6>start: version "* ]] || complain "to the journal: $line"
dd if=/dev/zero of="$sandbox/unread" bs=4096 count=64 oflag=nonblock \
	2>/dev/null || :
kill -TERM "${pid_of[1]}"
wait "${pid_of[1]}" || complain "unread, it ended with $?"
exec 4>&-

end 2 3
echo 'logs: petald tells its life, one line an event'

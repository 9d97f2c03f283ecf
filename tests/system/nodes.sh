# Sourced by the tests of nodes on this machine, in a sandbox: how nodes are
# configured, started, asked and ended. The cluster has the test's name.
#
# Needs $petal, the program; petald is beside it. NODES_COUNT, if not three, and
# NODES_EACH, how many share a domain, are set before; and before write_config NODES_ELECTION_MS, NODES_JOURNAL (its
# bytes), NODES_CLIENTS, not empty where other hosts may come, NODES_BEATS, of 100 ms, after
# which a silent node is lost, and NODES_MORE, lines of the section [petal]. A test whose nodes have networks of their own says so by functions
# address_of and within, after this, as networks.sh does. Descriptors 4 and 5 are
# the test's own: no node inherits them.
# shellcheck shell=bash disable=SC2154

# shellcheck source=tests/system/sandbox.sh
source "${BASH_SOURCE[0]%/*}/sandbox.sh"

READY_S=120
LOOK_S=30 # for one answer of a petald; ends a hang only
petald=${petal%/*}/petald
rings_py=$(realpath "${BASH_SOURCE[0]%/*}/rings.py")
declare -A pid_of

NODES_COUNT=${NODES_COUNT:-3}
NODES_EACH=${NODES_EACH:-1}
NODES_OPTIONS=(--allow-same-host) # of each petald; a test may change them, after this

read -ra ports < <(free_ports $((3 * NODES_COUNT)))

# address_of NODE: where it listens.
address_of() {
	echo 127.0.0.1
}

# domain_of NODE: a test may say so otherwise, after this.
domain_of() {
	echo "rack-$((($1 - 1) / NODES_EACH + 1))"
}

# within NODE COMMAND...: `inside`, in that node's network.
within() {
	inside "${@:2}"
}

# write_config NODE: $sandbox/NODE.conf, for the directory $sandbox/NODE.
write_config() {
	local node
	{
		cat <<-END
			[petal]
			cluster = $(basename "$0" .sh)
			node = $1
			dir = $sandbox/$1
			key = $sandbox/key
			provider = tcp
			journal_bytes = ${NODES_JOURNAL:-16M}
			heartbeat_ms = 100
			suspect_beats = ${NODES_BEATS:-50}
			election_ms = ${NODES_ELECTION_MS:-300}
			encrypt = ${PETAL_TEST_ENCRYPT:-no}
			${NODES_MORE:-}
		END
		for ((node = 1; node <= NODES_COUNT; node++)); do
			cat <<-END

				[node $node]
				name = n$node
				domain = $(domain_of "$node")
				fabric = $(address_of "$node"):${ports[node - 1]}
				registry = $(address_of "$node"):${ports[node + NODES_COUNT - 1]}
				${NODES_CLIENTS:+clients = $(address_of "$node"):${ports[node + 2 * NODES_COUNT - 1]}}
			END
		done
	} >"$sandbox/$1.conf"
}

# launch NODE...: starts them at the same time; whether each says that it is ready.
launch() {
	local node word fd fds=() status=0
	for node; do
		[[ -p $sandbox/$node.ready ]] || mkfifo "$sandbox/$node.ready"
		(within "$node" "$petald" --config "$sandbox/$node.conf" "${NODES_OPTIONS[@]}" \
			--ready-fd 3) \
			3>"$sandbox/$node.ready" 4>&- 5>&- 2>>"$sandbox/$node.log" </dev/null &
		pid_of[$node]=$!
	done
	# A node begins when its FIFO has a reader.
	for node; do
		exec {fd}<"$sandbox/$node.ready"
		fds+=("$fd")
	done
	for fd in "${fds[@]}"; do
		read -r -t "$READY_S" -u "$fd" word && [[ $word == ready ]] || status=1
		exec {fd}<&-
	done
	return "$status"
}

# start NODE...: returns when each says that it is ready.
start() {
	launch "$@" ||
		fail "node $* did not get ready: $(for node; do cat "$sandbox/$node.log"; done)"
}

# killed NODE...: as when the power goes, and all of them at once.
killed() {
	local node pids=()
	for node in "$@"; do
		pids+=("${pid_of[$node]}")
	done
	# All are stopped before the first one dies, so that none can begin an epoch in between.
	kill -STOP "${pids[@]}" 2>/dev/null || :
	kill -KILL "${pids[@]}" 2>/dev/null || :
	for node in "$@"; do
		wait "${pid_of[$node]}" 2>/dev/null || :
		# petal-memory holds this lock until it has written the file "ended".
		[[ ! -d $sandbox/$node/registry ]] || flock "$sandbox/$node/registry" true
	done
}

# at NODE ARGUMENT...: the function petal, with the directory of this node.
at() {
	petal "${@:2}" --dir "$sandbox/$1"
}

# refused_at NODE TEXT ARGUMENT...
refused_at() {
	refused "${@:2}" --dir "$sandbox/$1"
}

# insist COMMAND...: repeats it until it succeeds.
insist() {
	until_true "$READY_S" "$@" || complain "'$*' does not succeed"
}

# logged NODE PATTERN: waits for such a line in the node's log.
logged() {
	until_true "$READY_S" grep -qs -- "$2" "$sandbox/$1.log" ||
		complain "node $1 does not log '$2'"
}

# ask NODE JSON...: requests by the node's socket; prints the answers, a line each.
ask() {
	python3 - "$sandbox/$1/petald.sock" "${@:2}" <<'END'
import socket
import sys

with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as s:
    s.settimeout(120)
    s.connect(sys.argv[1])
    for request in sys.argv[2:]:
        s.send(request.encode())
        print(s.recv(327680).decode())
END
}

# status_of NODE EXPRESSION: prints it. The node's status is s. Python reads the JSON as a literal,
# because the module json would double the time of each call.
status_of() {
	{ (inside timeout "$LOOK_S" "$petal" status --json --dir "$sandbox/$1") || :; } |
		python3 -c '
import sys
s = eval(sys.stdin.read(), {"true": True, "false": False, "null": None})
print(eval(sys.argv[1]))' "$2"
}

# status_is NODE EXPRESSION
status_is() {
	[[ $(status_of "$1" "bool($2)" 2>/dev/null) == True ]]
}

# counted NODE NAME: a counter of it.
counted() {
	status_of "$1" "s['counts']['$2']"
}

# Whether node 1 sees all others. Before that it refuses a ring, or puts the ring elsewhere.
all_are_up() {
	status_is 1 'all(node["up"] for node in s["nodes"])'
}

# is_ready NODE: whether it sees all nodes, has read the registry and has its vote there. Until then
# it may refuse a change, and a slow disk makes that last many seconds. Earlier releases lack keys.
is_ready() {
	local status lacks='"(up|complete)": *false|"joins": *true'
	status=$(inside timeout "$LOOK_S" "$petal" status --json --dir "$sandbox/$1" 2>&1) || :
	[[ $status == *'"nodes":'* && ! $status =~ $lacks ]]
}

# configure_all [FUNCTION]: a new key, and the file of each node. FUNCTION NODE writes one, in place
# of write_config.
configure_all() {
	local node
	make_key "$sandbox/key"
	for ((node = 1; node <= NODES_COUNT; node++)); do
		"${1:-write_config}" "$node"
	done
}

# start_all [FUNCTION]: configures and starts each node, and waits until all are ready.
start_all() {
	local node
	configure_all "${1:-}"
	# shellcheck disable=SC2046 # a word for each node
	start $(seq "$NODES_COUNT")
	for ((node = 1; node <= NODES_COUNT; node++)); do
		until_true "$READY_S" is_ready "$node" || complain "node $node does not get ready"
	done
}

succeeds() {
	("$@") 2>"$sandbox/errors.made"
}

# await_made COMMAND...: repeats a command that makes a ring, which a new cluster refuses at first.
await_made() {
	until_true "$READY_S" succeeds "$@" || complain 'cannot make a ring'
}

# stops NODE...: one after the other is asked to end, and ends well. That may move a primary.
stops() {
	local node
	for node in "$@"; do
		kill -TERM "${pid_of[$node]}"
		wait "${pid_of[$node]}" || complain "node $node ended with $?"
	done
}

# end NODE...: these are the last nodes. They stop, and nothing is left behind.
end() {
	stops "$@"
	nothing_left "the end"
}

# Fails, with the last that clients and nodes have said, and how they see rings.
complain() {
	fail "$*: $(
		tail -n 60 "$sandbox"/errors* "$sandbox"/?.log
		for ((node = 1; node <= NODES_COUNT; node++)); do
			echo "==> rings at node $node <=="
			(inside timeout 10 "$petal" rings \
				--dir "$sandbox/$node") 2>&1
		done
	)"
}

# first_where SECONDS EXPRESSION NODE...: prints the node at which it is true of the ring $ring.
# rings.py lists the names that an expression may use.
first_where() {
	(inside "$python" -S "$rings_py" "$1" "$ring" "$2" "$sandbox" "${@:3}" -- \
		timeout "$LOOK_S" "$petal" rings --json)
}

# ring_is NODE EXPRESSION
ring_is() {
	first_where 0 "$2" "$1" >/dev/null
}

# await NODE EXPRESSION: until it is so.
await() {
	first_where "$READY_S" "$2" "$1" >/dev/null || complain "not so at node $1: $2"
}

# await_primary [EXPRESSION [NODE...]]: until one of these nodes, or of all, is the primary of the
# open ring, and it is so there. Sets $primary. Any member may open a new epoch.
await_primary() {
	local nodes=("${@:2}")
	((${#nodes[@]})) || mapfile -t nodes < <(seq "$NODES_COUNT")
	primary=$(first_where "$READY_S" \
		"r.get('role') == 'primary' and r['state'] == 'open' and (${1:-True})" \
		"${nodes[@]}") || complain "no primary${1:+ at which $1}"
}

# await_lead NODE: until the ring is whole, and that node leads it. On a busy machine, two members
# may take over from a primary that is slow to open its next epoch. Then the primary is moved back.
await_lead() {
	await_primary whole
	((primary != $1)) || return 0
	(inside timeout "$READY_S" "$petal" ring move "$ring" --primary "$1" --dir "$sandbox/$1") \
		>/dev/null 2>"$sandbox/errors.lead" || complain "cannot move the primary to node $1"
	await_primary whole "$1"
}

# await_work [NODE...]: until a primary has accepted many records in its epoch. So a client that
# was at work in an earlier epoch has found the ring again.
await_work() {
	await_primary 'r["counts"]["accepted"] > 100' "$@"
}

# start_load PROGRAM TOLD ARG...: runs `outage load ARG...` with its output in the file TOLD, and
# waits until it has handled a message. Sets $client_pid.
start_load() {
	# A background job opens its files late, so the lines of an earlier load would end the wait.
	: >"$2"
	(inside timeout "$LIMIT_S" "$1" load "${@:3}") >"$2" 2>"$sandbox/errors" &
	client_pid=$!
	until_true "$READY_S" grep -q '^done' "$2" || complain 'no load'
}

# SIGKILL would end timeout(1) and leave its child running.
end_load() {
	kill -TERM "$client_pid" 2>/dev/null || :
	wait "$client_pid" 2>/dev/null || :
}

# is_ahead TOLD COUNT: of the lines of `outage load`, more than so many puts were not tried yet.
is_ahead() {
	local put
	put=$(grep -c '^put' "$1")
	((put > $(grep -c '^try' "$1") + $2))
}

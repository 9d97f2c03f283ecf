#!/bin/bash
# Three hosts of two nodes each, with networks of their own where that can be had: a process
# that knows only the nodes of its own host uses rings that are led elsewhere. It is
# killed, its host vanishes, the ring's host is killed, or frozen; and strangers talk
# nonsense.
#
#   tests/system/far.sh PETAL EXAMPLE SUCCESSOR DISTANT

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
example=${2:?the program of examples/03-durable.c}
successor=${3:?the program of system/successor.c}
distant=${4:?the program of system/distant.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=6
NODES_EACH=2
NODES_CLIENTS=yes
LIMIT_S=240
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
[[ -z $no_networks ]] || echo "far: all hosts are this one: $no_networks"

# run NODE PROGRAM ARGUMENT...: in that node's network, with its directory as the second
# argument.
run() {
	(within "$1" timeout "$LIMIT_S" "$2" "$3" "$sandbox/$1" "${@:4}") \
		2>>"$sandbox/errors"
}

made() {
	run "$1" "$distant" make "$2"
}

make_ring() {
	until_true "$READY_S" made "$1" "$2" || complain "cannot make ring $2"
}

start_all
# It is made at node 1, and so the next one goes to node 2.
make_ring 1 held

# The example does not know that its ring is led by another node, and goes through all
# calls. Only that its ring is open there does not keep it from being deleted here.
(within 1 timeout "$LIMIT_S" "$example" "$sandbox/1") >"$sandbox/said" 2>&1 || :
grep -q '^drain ' "$sandbox/said" ||
	complain "the example does not get through: $(cat "$sandbox/said")"

# Who is killed has nothing any more: the lease would last a minute.
hold() {
	rm -f "$sandbox/held"
	(within "$1" "$distant" hold "$sandbox/$1" held) >"$sandbox/held" \
		2>>"$sandbox/errors" &
	holder=$!
	until_true "$READY_S" grep -qs 'of afar' "$sandbox/held" ||
		complain "nobody holds a message of afar: $(cat "$sandbox/held")"
}
hold 3
kill -KILL "$holder"
wait "$holder" 2>/dev/null || :
run 1 "$distant" take held | grep -q 'handed out 2 times' ||
	complain "what a process elsewhere had does not come back"

if ((${#holders[@]} > 0)); then
	hold 5
	at_network 0 ip link set v3 down
	run 1 "$distant" take held | grep -q 'handed out 2 times' ||
		complain "what a host had that vanished does not come back"
	at_network 0 ip link set v3 up
	kill -KILL "$holder"
	wait "$holder" 2>/dev/null || :
fi

run 3 "$distant" fill held || complain "a full ring"
run 3 "$distant" crowd held || complain "a ring that several fill"
run 1 "$distant" rate held 100 || complain "no figures"
run 3 "$distant" rate held 100 || complain "no figures of afar"

# A ring without a past, in which no taker seems to be fast.
make_ring 1 neglected
run 3 "$distant" neglect neglected | grep 'of afar' ||
	complain "a queue from which nobody takes"

# Strangers, and a client that has a token and no manners.
(within 3 timeout "$LIMIT_S" "$python" -S - "$sandbox/3/petald.sock" held \
	"$(address_of 1):${ports[2 * NODES_COUNT]}") <<'END' ||
import json
import socket
import struct
import sys

HELLO = struct.Struct("<II48s32sQ")
HEAD = struct.Struct("<II")
PUT = struct.Struct("<QQIIII")
MAGIC, VERSION = 0x01665250, 6
PUBLISH, PASS, TAKE, ANSWER = 1, 2, 4, 12


def way():
    """A fresh token, as any process of this host gets one."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
        node.connect(sys.argv[1])
        node.send(json.dumps({"op": "ring-open", "name": sys.argv[2],
                              "far": True}).encode())
        return json.loads(node.recv(65536))


def call(token, version=VERSION):
    host, port = sys.argv[3].rsplit(":", 1)
    line = socket.create_connection((host, int(port)), timeout=60)
    line.sendall(HELLO.pack(MAGIC, version, token, sys.argv[2].encode(), 0))
    return line


def everything(line):
    """Until the other side hangs up."""
    return b"".join(iter(lambda: line.recv(4096), b""))


def ends(line):
    """Whether the other side hangs up, whatever it says before."""
    try:
        while line.recv(65536):
            pass
    except ConnectionResetError:
        pass
    except TimeoutError:
        return False
    return True


def must(what, fine):
    if not fine:
        sys.exit(f"far: {what}")


token = bytes.fromhex(way()["token"])
forged = token[:-1] + bytes([token[-1] ^ 1])
must("a forged token gets in", call(forged).recv(1) == b"")
told = everything(call(token, VERSION + 1))
must("another version gets in, or is not told why",
     told[16:20] == ANSWER.to_bytes(4, "little") and
     int.from_bytes(told[24:28], "little", signed=True) == -5001 and
     b"another version" in told)
token = bytes.fromhex(way()["token"])
answer = call(token).recv(16)
must("a good token does not get in", len(answer) == 16)
must("a token gets in twice", call(token).recv(1) == b"")

silent = [socket.create_connection(("%s" % sys.argv[3].rsplit(":", 1)[0],
                                    int(sys.argv[3].rsplit(":", 1)[1])), 60)
          for _ in range(40)]
must("who says nothing stays", all(ends(line) for line in silent))

nonsense = {
    "a frame without end": HEAD.pack(PUBLISH, 0xffffffff),
    "no such type": HEAD.pack(99, 64) + bytes(64),
    "a request that is too short": HEAD.pack(TAKE, 8) + bytes(8),
    "a put that is too short": HEAD.pack(PUBLISH, 8) + bytes(8),
    "a wrong sequence": HEAD.pack(PUBLISH, 40) + PUT.pack(7, 0, 1, 1, 0, 0) +
                        bytes(8),
    "no such level": HEAD.pack(PUBLISH, 40) + PUT.pack(1, 0, 99, 1, 0, 0) +
                     bytes(8),
    "no such queue": HEAD.pack(PUBLISH, 40) + PUT.pack(1, 0, 1, 77, 0, 0) +
                     bytes(8),
    "too many acks": HEAD.pack(PASS, 40) + PUT.pack(1, 0, 1, 0, 5000, 1) +
                     bytes(8),
    "acks that are not there": HEAD.pack(PASS, 48) +
                               PUT.pack(1, 0, 1, 0, 1, 1) + bytes(16),
    "more than it was promised": HEAD.pack(PUBLISH, 40032) +
                                 PUT.pack(1, 0, 1, 1, 0, 0) + bytes(40000),
    "a transaction that is none": HEAD.pack(PASS, 40) +
                                  PUT.pack(1, 0, 1, 0, 0, 1) + b"\xff" * 8,
}
for what, frame in nonsense.items():
    line = call(bytes.fromhex(way()["token"]))
    line.sendall(frame)
    must(f"{what} is suffered", ends(line))
cut = call(bytes.fromhex(way()["token"]))
cut.sendall(HEAD.pack(PUBLISH, 4096) + bytes(100))
cut.close()
END
	complain "strangers"
# No nonsense has got into the ring. The next command would also notice a message that comes late.
ring=held await_primary 'r["queues"][0]["ready"] == r["queues"][0]["delayed"] == 0'
run 3 "$distant" fill held || complain "after strangers"

# The front is killed: petald starts the next one, for which callers wait.
kill -KILL "$(pgrep -P "${pid_of[1]}" petal-front)"
until_true "$READY_S" grep -q "the front has ended.*signal 9" "$sandbox/1.log" ||
	complain "node 1 does not say that its front has ended"
run 3 "$distant" rate held 100 || complain "after the front was killed"
kill -STOP "$(pgrep -P "${pid_of[1]}" petal-front)"
until_true "$READY_S" grep -q "the front has ended.*suspended" "$sandbox/1.log" ||
	complain "a suspended front stays"

# A pipeline, whose ring was made by a run on another host.
for node in 1 3; do
	cat >"$sandbox/$node.pipeline" <<-END
		[pipeline]
		queues = in, out
		nodes = $sandbox/$node
		ring = lines
		memory = 4M

		[worker mark]
		take = in
		put = out
		command = read -r n || :; echo "\$n done"
	END
done
pipeline() {
	(within "$1" timeout "$LIMIT_S" "$petal" "${@:2}") \
		2>>"$sandbox/errors"
}
pipeline 1 run --until-done "$sandbox/1.pipeline" ||
	complain "the pipeline cannot be made"
seq 50 | pipeline 3 put "$sandbox/3.pipeline" in || complain "put from afar"
pipeline 3 run --until-done "$sandbox/3.pipeline" ||
	complain "the pipeline does not run from afar"
[[ $(pipeline 3 take --remove "$sandbox/3.pipeline" out | sort -n | xargs) == \
	$(printf '%s done ' {1..50} | xargs) ]] ||
	complain "the pipeline loses lines, or doubles them"

# watch NODE RING: from there, until it does not go on; is_told WHAT: by now.
watch() {
	rm -f "$sandbox/watched"
	(within "$1" timeout "$LIMIT_S" "$distant" watch "$sandbox/$1" "$2") \
		>"$sandbox/watched" 2>>"$sandbox/errors" &
	watcher=$!
	until_true "$READY_S" grep -qs watches "$sandbox/watched" ||
		complain "nobody watches ring $2"
}
is_told() {
	wait "$watcher" || complain "nobody of afar is told of $*"
	echo "$*: $(tail -1 "$sandbox/watched")"
}

# The host that leads the ring dies, under load of a process of another one.
until_true "$READY_S" run 1 "$successor" make followed ||
	complain "cannot make a ring"
mkfifo "$sandbox/tell"
(within 3 timeout 280 "$successor" bursts mem2 followed "$sandbox/3") \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -q primary "$sandbox/heard" ||
	complain "the client does not begin"
ring=followed await_work
# Its primary is only stopped, and its front is not.
watch 3 held
kill -STOP "${pid_of[1]}"
is_told "a primary that is stopped"
killed 1 2
ring=followed await_work 3 4 5 6
exec 4>&-
status=0
wait "$client" || status=$?
((status == 0)) || complain "the client: exit $status: $(cat "$sandbox/heard")"
tail -1 "$sandbox/heard"
end_fronts() {
	(($(count_running petal-front) <= 4))
}
until_true "$READY_S" end_fronts || complain "the fronts of dead nodes live on"

# All of a host stands still, as when its container is paused: its kernel answers.
family() {
	local pid
	echo "$1"
	for pid in $(pgrep -P "$1"); do
		family "$pid"
	done
}
ring=held await_primary
leader=$primary
onlooker=$((leader < 5 ? 5 : 3))
watch "$onlooker" held
mapfile -t frozen < <(family "${pid_of[$leader]}")
kill -STOP "${frozen[@]}"
is_told "a host that is frozen"
is_silent() {
	{ (within "$onlooker" timeout "$LIMIT_S" "$petal" status \
		--dir "$sandbox/$onlooker") || :; } |
		grep -q "^$leader .* SILENT$"
}
until_true "$READY_S" is_silent || complain "it is not said to be silent"
kill -CONT "${frozen[@]}"
end 3 4 5 6

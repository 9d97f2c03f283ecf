#!/bin/bash
# The host that leads a ring is lost, and a process of another host uses the ring. Its own petald
# tells it who leads the ring now: so it goes on before a client that is told nothing, as those
# of 0.1.0 are, gives up the silent connection. The host is cut off, then frozen. Where its
# petald alone is stopped, or killed, the process goes on, too.
#
#   tests/system/moved.sh PETAL DISTANT

set -euo pipefail

petal=${1:?the petal program}
distant=${2:?the program of system/distant.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
NODES_BEATS=10
ring=moved
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
if [[ -n $no_networks ]]; then
	echo "moved: nothing is cut: $no_networks"
	exit 77
fi

# A client that knows its connection alone asks each second whether somebody is there.
cat >"$sandbox/untold.py" <<'E2'
import json
import socket
import struct
import sys
import time

LEVEL = struct.pack("<II56xII", 3, 64, 1, 0)
PATIENCE = 5

with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
    node.connect(sys.argv[1])
    node.send(json.dumps({"op": "ring-open", "name": sys.argv[2],
                          "far": True}).encode())
    way = json.loads(node.recv(65536))
host, port = way["address"].rsplit(":", 1)
line = socket.create_connection((host, int(port)), timeout=PATIENCE)
line.sendall(struct.pack("<II48s32sQ", 0x01665250, 6, bytes.fromhex(way["token"]),
                         sys.argv[2].encode(), 0))
begun = False
try:
    while line.recv(65536):
        if not begun:
            print("begins", flush=True)
        begun = True
        time.sleep(1)
        line.sendall(LEVEL)
except OSError:
    pass
print("gives up", flush=True)
E2

# begin: a process of another host than the primary's uses the ring.
begin() {
	await_primary whole
	user=$((primary % 3 + 1))
	: >"$sandbox/events"
	(within "$user" "$distant" follow "$sandbox/$user" "$ring") \
		>>"$sandbox/events" 2>>"$sandbox/errors" &
	follower=$!
	happens 1 served
}

# happens N WHAT: so many lines of events begin like that.
happens() {
	enough() {
		(($(grep -c "^$2" "$sandbox/events") >= $1))
	}
	until_true "$READY_S" enough "$@" ||
		complain "it does not happen $1 times: $2"
}

finish() {
	kill -KILL "$follower"
	wait "$follower" 2>/dev/null || :
}

# goes_on WHAT LOSE FIND: before a client that is told nothing gives up, which it never does if it
# is never told. On a busy machine it may come too late, but not each time.
goes_on() {
	local try third
	for try in 1 2 3; do
		begin
		(within "$user" "$python" -S "$sandbox/untold.py" "$sandbox/$user/petald.sock" \
			"$ring") >>"$sandbox/events" 2>>"$sandbox/errors" &
		happens 1 begins
		"$2"
		happens 1 'gives up'
		happens 2 served
		third=$(sed -n 3p "$sandbox/events")
		"$3"
		finish
		[[ $third != served* ]] || return 0
	done
	complain "nobody is told of $1: $(cat "$sandbox/events")"
}

family() {
	local pid
	echo "$1"
	for pid in $(pgrep -P "$1"); do
		family "$pid"
	done
}

cut_off() {
	at_network 0 ip link set "v$primary" down
}

join_again() {
	at_network 0 ip link set "v$primary" up
}

thaw() {
	kill -CONT "${frozen[@]}"
}

freeze() {
	mapfile -t frozen < <(family "${pid_of[$primary]}")
	kill -STOP "${frozen[@]}"
}

start_ring() {
	start_all
	await_made within 1 "$distant" make "$sandbox/1" "$ring"
}

cut_off_host_and_killed_petald() {
	start_ring
	goes_on 'a host that is cut off' cut_off join_again

	begin
	killed "$primary"
	happens 2 served
	start "$primary"
	finish
	end 1 2 3
}

frozen_host_and_stopped_petald() {
	start_ring
	goes_on 'a host that is frozen' freeze thaw

	begin
	kill -STOP "${pid_of[$primary]}"
	happens 2 served
	kill -CONT "${pid_of[$primary]}"
	finish
	end 1 2 3
}

run_cases cut_off_host_and_killed_petald frozen_host_and_stopped_petald

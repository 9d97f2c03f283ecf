#!/bin/bash
# The host that leads a ring is lost, and a process of another host goes on in the same opening.
# The host is cut off, or frozen; or its petald alone is stopped, or killed. A wait for a higher
# level than that of the put is true, also after a failover.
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

# goes_on LOSE FIND
goes_on() {
	begin
	"$1"
	happens 2 served
	"$2"
	finish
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
	goes_on cut_off join_again

	begin
	killed "$primary"
	happens 2 served
	start "$primary"
	finish
	end 1 2 3
}

frozen_host_and_stopped_petald() {
	start_ring
	goes_on freeze thaw

	begin
	kill -STOP "${pid_of[$primary]}"
	happens 2 served
	kill -CONT "${pid_of[$primary]}"
	finish
	end 1 2 3
}

# put_for_later: a process of another host has put at mem2, and waits for what descriptor 4 says.
put_for_later() {
	rm -f "$sandbox/waits"
	mkfifo "$sandbox/waits"
	: >"$sandbox/events"
	(within "$user" "$distant" later "$sandbox/$user" "$ring") <"$sandbox/waits" \
		>>"$sandbox/events" 2>>"$sandbox/errors" &
	follower=$!
	exec 4>"$sandbox/waits"
	happens 1 mem2
}

higher_level() {
	start_ring
	await_primary whole
	user=$((primary % 3 + 1))
	local third=$((user % 3 + 1))

	kill -STOP "${pid_of[$third]}"
	put_for_later
	echo 500 >&4
	happens 1 ETIMEDOUT
	kill -CONT "${pid_of[$third]}"
	echo 200000 >&4
	happens 1 disk3
	finish

	put_for_later
	killed "$primary"
	start "$primary"
	echo 200000 >&4
	happens 1 disk3
	finish
	end 1 2 3
}

# An opening knows only one ring, so it must not go on with a part of the messages.
split_ring() {
	start_ring
	begin
	(within 1 "$petal" ring split "$ring" --dir "$sandbox/1") >/dev/null 2>>"$sandbox/errors" ||
		complain 'no split'
	! wait "$follower" || complain 'the opening outlives the split'
	end 1 2 3
}

run_cases cut_off_host_and_killed_petald frozen_host_and_stopped_petald higher_level split_ring

#!/bin/bash
# The host of a ring's primary is cut off, with a worker on it, and nothing there has died. First
# nobody can follow it: the worker is given nothing, and goes on when the network is back. Then
# somebody does, and what he hands out nobody is given at the old place any more.
#
# unit/fabric/tenure_test.c shows in virtual time that takers get nothing after a tenure.
#
#   tests/system/parted.sh PETAL DISTANT

set -euo pipefail

petal=${1:?the petal program}
distant=${2:?the program of system/distant.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
NODES_BEATS=20
MESSAGES=4500
ring=parted
workers=()
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
if [[ -n $no_networks ]]; then
	echo "parted: nothing is cut: $no_networks"
	exit 77
fi

# work NODE: a worker on its host, which writes down in $sandbox/at.NODE what it does.
work() {
	(within "$1" "$distant" work "$sandbox/$1" "$ring") \
		>>"$sandbox/at.$1" 2>>"$sandbox/errors" &
	workers+=($!)
}

# works NODE [COUNT]: it is given so many messages from now on, or one.
works() {
	local before
	before=$(($(wc -l <"$sandbox/at.$1") + ${2:-1} - 1))
	more() {
		(($(wc -l <"$sandbox/at.$1") > before))
	}
	until_true "$READY_S" more "$1" ||
		complain "the worker at node $1 is given nothing"
}

cut_off() {
	at_network 0 ip link set v1 down
	await 1 'not r["hands_out"]'
}

: >"$sandbox/at.1"
: >"$sandbox/at.2"
start_all
await_made within 1 "$distant" make "$sandbox/1" "$ring"
await 1 whole
(within 1 "$distant" put "$sandbox/1" "$ring" "$MESSAGES") ||
	complain 'cannot put'
work 1
works 1

killed 3
cut_off
at_network 0 ip link set v1 up
works 1
start 3
await 1 'whole and r["epoch"] == 1'

cut_off
work 2
# Both workers have the same pace, so the old one has had many chances by then.
works 2 20
read -r since_ns _ <"$sandbox/at.2"
twice=$(awk -v since="$since_ns" '$1 > since' "$sandbox/at.1" | wc -l)
((twice == 0)) ||
	complain "$twice messages were handed out where the ring is led no more"
at_network 0 ip link set v1 up
works 1
works 2

kill -KILL "${workers[@]}"
wait "${workers[@]}" 2>/dev/null || :
end 1 2 3

#!/bin/bash
# A worker and a clerk in one thread, in two, in two processes and on two hosts, by what they
# are started with: the same answer each time.
#
#   tests/system/places.sh PETAL EXAMPLE

set -euo pipefail

petal=${1:?the petal program}
example=${2:?the program of examples/22-places.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
LIMIT_S=240
SUM='the sum of 500 squares is 41791750'
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"

# place NODE THREAD...: a process on the host of that node.
place() {
	(within "$1" timeout "$LIMIT_S" "$example" "$sandbox/$1" "${@:2}") \
		2>>"$sandbox/errors"
}

# apart NODE: the worker at node 1, and the clerk there.
apart() {
	local worker status=0
	place 1 worker &
	worker=$!
	place "$1" clerk || status=$?
	wait "$worker" && ((status == 0))
}

# expect WHAT COMMAND...: the sum.
expect() {
	"${@:2}" >"$sandbox/said" || complain "$1: $(cat "$sandbox/said")"
	sed "s/^/$1: /" "$sandbox/said"
	grep -qx "$SUM" "$sandbox/said" || complain "$1: another sum"
}

start_all
expect 'one thread' place 1 worker+clerk
expect 'two threads' place 1 worker clerk
expect 'two processes' apart 1
[[ -n $no_networks ]] || expect 'two hosts' apart 2
end 1 2 3
if [[ -n $no_networks ]]; then
	echo "places: not on two hosts: $no_networks"
	exit 77
fi

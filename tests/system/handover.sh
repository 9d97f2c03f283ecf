#!/bin/bash
# A primary whose disk hangs hands over after a node was added, which its registry cannot store.
# unit/fabric/reshape_test.c has the handovers that are refused.
#
#   tests/system/handover.sh PETAL SLOW_LIBRARY

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
slow=$(realpath "${2:?the library of doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/disks.sh
source "$here/disks.sh"

NODES_MORE+=$'\nmember_out_ms = 600000'

add_node() {
	local free
	free=$(free_ports 3 | tr ' ' ,)
	until_true "$READY_S" at 2 node add n4=127.0.0.1 --ports "$free" ||
		complain 'cannot add a node'
	write_config 4
	sed -n '/^\[node 4\]/,$p' "$sandbox/said" >>"$sandbox/4.conf"
	start 4
}

has_leader() {
	(($(status_of 4 's["registry"]["leader"]') > 0))
}

start_all
make_ring 1 256K
put disk3 1

touch "$sandbox/1.hang"
put disk2 1
add_node
until_true "$READY_S" has_leader || complain 'the registry has no leader'
at 2 ring move r --primary 3 || complain 'cannot move the primary'
put disk2 1
rm "$sandbox/1.hang"
put disk3 1
take "$sent"
end 1 2 3 4
echo 'handover: a hung disk closes no ring'

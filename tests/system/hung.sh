#!/bin/bash
# The disk of one node hangs. That node is the ring's primary and the registry's leader. The ring
# goes on through several laps of its memory, and gets another primary. When the disk is back, it
# counts again, and its journal survives a power cut.
#
#   tests/system/hung.sh PETAL SLOW_LIBRARY

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
slow=$(realpath "${2:?the library of doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/disks.sh
source "$here/disks.sh"

NODES_MORE+=$'\nmember_out_ms = 1000'

has_leader() {
	sick=$(status_of 1 's["registry"]["leader"]')
	((sick > 0))
}

start_all
until_true "$READY_S" has_leader || complain 'the registry has no leader'
other=$((sick % 3 + 1))
make_ring "$sick" 256K

touch "$sandbox/$sick.hang"
for ((i = 0; i < 12; i++)); do
	put disk2 40
	take 40
done
[[ $(status_of "$sick" 's["journal"]["hung"]') == True ]] ||
	complain 'the status does not say that the disk hangs'
grep -q "error petald: the disk of '$sandbox/$sick' hangs" "$sandbox/$sick.log" ||
	complain 'the log does not name the disk'
await "$other" "r['primary'] != $sick and r['state'] == 'open'"
put disk2 40
take 40
# The next primary has asked this node for a promise, and its loop must not wait for that write.
[[ $(status_of "$sick" 's["journal"]["hung"]') == True ]] || complain 'the node does not answer'

rm "$sandbox/$sick.hang"
put disk3 30
[[ $(status_of "$sick" 's["journal"]["hung"]') == False ]] ||
	complain 'the status says that the disk still hangs'

killed 1 2 3
start "$sick"
start "$other"
await "$other" "r['state'] == 'open'"
take 30
! grep damaged "$sandbox/$sick.log" | grep -v ': the pack ' || complain 'the journal is damaged'
end "$sick" "$other"
echo 'hung: a ring goes on without a hung disk, and the disk comes back'

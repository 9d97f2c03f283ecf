#!/bin/bash
# States by key, in the primary's memory and through a front: turns, timers, waiting reads and the
# budget. A ring grows with its states, which then survive a restart of all nodes, and a restore.
#
#   tests/system/states.sh PETAL STATES

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
states=$(realpath "${2:?the program of system/states.c}")
# shellcheck source=tests/system/sandbox.sh
source "${BASH_SOURCE[0]%/*}/sandbox.sh"

play() {
	(inside "$states" "$@") || fail "the scene '$1' at $2"
}

ask() {
	(inside "$petal" "$@") >said 2>&1 || fail "petal $1: $(cat said)"
}

cd "$sandbox"
ask init --journal 128M
ask up
# shellcheck disable=SC1091 # petal up has written it
source petalith/client.env
nodes=(petalith/*/)
dirs=$(IFS=, && echo "${nodes[*]%/}")
for scene in calls budget; do
	play $scene "near-$scene@$dirs"
	play $scene "far-$scene"
done
for scene in preempted cancelled changed killed; do
	play $scene "$scene@$dirs"
done
play fill "many@$dirs"
play check many
ask down
sed -i '/^journal_bytes/a ring_memory = 1M' petalith/*.conf
ask up
play check "many@$dirs"
play limit small
ask key backup.key
ask backup copies many --key backup.key --dir "$dirs"
ask restore copies many --as again --key backup.key --dir "${nodes[0]}"
play check again
ask down
nothing_left 'the end'

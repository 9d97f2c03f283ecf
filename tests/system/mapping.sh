#!/bin/bash
# Nodes of one host replicate through each other's memory, unless they must not or cannot. See
# mapping.py.
#
#   tests/system/mapping.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

unset PETAL_MAP_BACKUPS

play() {
	(inside "$python" -S -B "$here/mapping.py" "$petal" "$sandbox" "${FUNCNAME[1]}")
	nothing_left "${FUNCNAME[1]}"
}

settings() { play; }
levels() { play; }
sizes() { play; }
leftovers_of_peers() { play; }
losses() { play; }
completions() { play; }

commands() {
	cd "$sandbox"
	refused "--map-backups is 'off', expected yes or no" init --map-backups off
	must init --journal 16M --map-backups no
	PETAL_MAP_BACKUPS=off refused "PETAL_MAP_BACKUPS is 'off', expected yes or no" up
	must up
	must ring create jobs --size 1M --dir petalith/a
	until_true "$LIMIT_S" petal rings --dir petalith/a || fail 'the ring is not whole'
	grep -q 'ways: network to node ., network to node . (' "$sandbox/said" ||
		fail "petal init does not turn the way off: $(cat "$sandbox/said")"
	must node add d=127.0.0.1 --dir petalith/a
	grep -qx 'map_backups = no' "$sandbox/said" || fail 'a new node lacks the setting'
	must down
	nothing_left 'the commands'
}

run_cases settings levels sizes leftovers_of_peers losses completions commands

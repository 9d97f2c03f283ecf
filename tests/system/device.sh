#!/bin/bash
# Nodes replicate over a shared device, for which a file stands here. See device.py.
#
#   tests/system/device.sh PETAL SUCCESSOR

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
successor=$(realpath "${2:?the successor program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

export PETAL_MAP_BACKUPS=no

play() {
	(inside "$python" -S -B "$here/device.py" "$petal" "$sandbox" "${FUNCNAME[1]}" "$successor")
	nothing_left "${FUNCNAME[1]}"
}

failovers() { play; }
keeper() { play; }
room() { play; }
strangers() { play; }

commands() {
	cd "$sandbox"
	refused 'expected --encrypt no beside it' init --device "$sandbox/device"
	refused 'expected an absolute path' init --device device --encrypt no
	must init --journal 16M --device "$sandbox/device" --encrypt no
	truncate -s 64M device
	must up
	must ring create jobs --size 1M --dir petalith/a
	until_true "$LIMIT_S" petal rings --dir petalith/a || fail 'the ring is not whole'
	grep -q 'ways: device to node ., device to node .' "$sandbox/said" ||
		fail "petal init does not set the way up: $(cat "$sandbox/said")"
	must down
	nothing_left 'the commands'
}

run_cases failovers keeper room strangers commands

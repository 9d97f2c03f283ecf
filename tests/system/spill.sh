#!/bin/bash
# Backlogs of many times their ring, on three real nodes. See spill.py.
#
#   tests/system/spill.sh PETAL PYTHON [CASE]...

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
(($# > 2)) || exec "$here/abreast" "$0" "$@" -- \
	'faults polls listed listed_slowly' \
	'unloaded stranded listed_once listed_anew listed_to_loss' \
	'read_slowly overlong blocked delayed_keys backup watched' \
	'mirrored overtaken rotten full passed' 'counted gaps scrubbed unoffered' \
	'mixed_delays cramped no_room'
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
status=0
(inside "$python" -B "$here/spill.py" "$petal" "${@:3}") || status=$?
((status != 77)) || exit 77
((status == 0)) || fail "spill.py ends with $status"
nothing_left 'the end'

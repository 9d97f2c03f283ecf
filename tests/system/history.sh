#!/bin/bash
# Queues that keep their messages, on three real nodes. See history.py.
#
#   tests/system/history.sh PETAL PYTHON [CASE]...

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

on_one_cluster() {
	cd "$sandbox"
	(inside "$python" -B "$here/history.py" "$petal" "$@") || fail "history.py ends with $?"
	nothing_left 'the end'
}

with_faults() {
	on_one_cluster failovers tails losses
}

without_faults() {
	on_one_cluster reads starts untaken names leftovers sealed settings
}

if (($# > 2)); then
	on_one_cluster "${@:3}"
else
	run_cases with_faults without_faults
fi

#!/bin/bash
# Default settings lose nothing when all nodes are killed, and a stated level is applied or
# refused. See levels.py. PETAL_TEST_HARDER=50 kills the nodes a hundred times.
#
#   tests/system/levels.sh PETAL PYTHON SLOW

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
slow=$(realpath "${3:?the library of tests/doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/levels.py" "$petal" "$slow" "$((2 * ${PETAL_TEST_HARDER:-1}))") ||
	fail "levels.py ends with $?"
nothing_left 'the end'

#!/bin/bash
# Rings that size themselves, and creation while a node is down. See sizes.py.
#
#   tests/system/sizes.sh PETAL PYTHON [CASE]...

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/sizes.py" "$petal" "${@:3}") || fail "sizes.py ends with $?"
nothing_left 'the end'

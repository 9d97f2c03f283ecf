#!/bin/bash
# An operator splits rings. See split.py.
#
#   tests/system/split.sh PETAL PYTHON SLOW

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
slow=$(realpath "${3:?the library of tests/doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/split.py" "$petal" "$slow") || fail "split.py ends with $?"
nothing_left 'the end'

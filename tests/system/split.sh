#!/bin/bash
# An operator splits rings. See split.py.
#
#   tests/system/split.sh PETAL PYTHON

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/split.py" "$petal") || fail "split.py ends with $?"
nothing_left 'the end'

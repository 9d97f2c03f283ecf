#!/bin/bash
# `petal ring delete` destroys no kind of data without --yes. See ring_delete.py.
#
#   tests/system/ring_delete.sh PETAL PYTHON

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/ring_delete.py" "$petal") || fail "ring_delete.py ends with $?"
nothing_left 'the end'

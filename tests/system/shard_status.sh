#!/bin/bash
# Status, top and metrics show the shards of a ring as one name. See shard_status.py.
#
#   tests/system/shard_status.sh PETAL PYTHON

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/shard_status.py" "$petal") || fail "shard_status.py ends with $?"
nothing_left 'the end'

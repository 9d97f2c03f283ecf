#!/bin/bash
# Workers send messages between the shards of a ring. See shard_sends.py.
#
#   tests/system/shard_sends.sh PETAL PYTHON

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/shard_sends.py" "$petal") || fail "shard_sends.py ends with $?"
nothing_left 'the end'

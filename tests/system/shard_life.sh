#!/bin/bash
# An operator creates, changes and deletes rings with shards. See shard_life.py.
#
#   tests/system/shard_life.sh PETAL PYTHON

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/shard_life.py" "$petal") || fail "shard_life.py ends with $?"
nothing_left 'the end'

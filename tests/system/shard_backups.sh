#!/bin/bash
# petal backup and petal restore of rings with shards. See shard_backups.py.
#
#   tests/system/shard_backups.sh PETAL PYTHON [CASE]...

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/shard_backups.py" "$petal" "${@:3}") ||
	fail "shard_backups.py ends with $?"
nothing_left 'the end'

#!/bin/bash
# One client serves all shards of a ring. See shard_routes.py.
#
#   tests/system/shard_routes.sh PETAL PYTHON SHARD_ROUTES [SCENE...]

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?a Python}
program=$(realpath "${3:?the program shard_routes}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$python" -B "$here/shard_routes.py" "$petal" "$program" "${@:4}") ||
	fail "shard_routes.py ends with $?"
nothing_left 'the end'

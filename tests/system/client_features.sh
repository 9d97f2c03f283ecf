#!/bin/bash
# Runs client_features.py in a cluster of three nodes.
#
#   tests/system/client_features.sh PETAL STANDBY PYTHON [TEST...]

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=$(realpath "${1:?the petal program}")
standby=$(realpath "${2:?the program of system/standby.c}")
python=${3:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
(inside "$petal" init --journal 64M) >said
(inside "$petal" up) >said 2>&1 || fail "petal up: $(cat said)"
# shellcheck disable=SC1091 # petal up has written it
source petalith/client.env
(inside "$python" -B -X dev "$here/client_features.py" "$petal" "$standby" "${@:4}") ||
	fail "client_features.py ends with $?"
(inside "$petal" down) >said
nothing_left 'the end'

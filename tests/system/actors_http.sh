#!/bin/bash
# Durable actors by HTTP, at the fronts of three nodes.
#
#   tests/system/actors_http.sh PETAL WORKER [CASE]...

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring that fills

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/actors_http.py" "${1:?the petal program}" "${2:?the worker}" \
	"$sandbox" "${@:3}")
nothing_left 'durable actors by HTTP'

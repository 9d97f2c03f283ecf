#!/bin/bash
# petal fault, on two routers.
#
#   tests/system/rules.sh PETAL 15-PROCESSES DAMAGED-GROUP

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/rules.py" "${1:?the petal program}" "${2:?the example}" \
	"${3:?the program damaged_group}")
nothing_left 'the routers'

#!/bin/bash
# petal router, and the commands of channels with NAME@NODE.
#
#   tests/system/router.sh PETAL

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/router.py" "${1:?the petal program}")
nothing_left 'the routers'

#!/bin/bash
# petal exec, its report, and its connections in petal top.
#
#   tests/system/exec.sh PETAL [CASE]...

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/exec.py" "${1:?the petal program}" "${@:2}")
nothing_left 'petal exec'

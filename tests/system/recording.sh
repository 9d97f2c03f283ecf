#!/bin/bash
# petal channel record, replay and info.
#
#   tests/system/recording.sh PETAL [CASE]...

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/recording.py" "${1:?the petal program}" "${@:2}")
nothing_left 'recording and replaying'

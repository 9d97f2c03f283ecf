#!/bin/bash
# petal channel, petal channels, petal top and petal metrics, without a petald.
#
#   tests/system/channel_commands.sh PETAL [CASE]...

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/channel_commands.py" "${1:?the petal program}" "${@:2}")
nothing_left 'the commands of channels'

#!/bin/bash
# The fronts of three nodes as an endpoint of SQS.
#
#   tests/system/sqs.sh PETAL [CASE]...

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/sqs.py" "${1:?the petal program}" "$sandbox" "${@:2}")
nothing_left 'the endpoint of SQS'

#!/bin/bash
# Encryption at rest and the default level of SQS queues.
#
#   tests/system/sqs_sealed.sh PETAL PYTHON

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
python=${2:?the Python for which the module was built}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -B "$here/sqs_sealed.py" "$petal" "$sandbox")
nothing_left 'encrypted queues of SQS'

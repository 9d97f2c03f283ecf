#!/bin/bash
# SQS behind a load balancer, and slow peers at all ports of a front and of petal metrics.
#
#   tests/system/sqs_http.sh PETAL

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/sqs_http.py" "${1:?the petal program}" "$sandbox")
nothing_left 'the HTTP of SQS'

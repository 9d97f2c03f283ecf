#!/bin/bash
# petal router over RDMA (the provider tcp) and over shared memory (a file).
#
#   tests/system/carriers.sh PETAL LIAR

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside "$python" -S -B "$here/carriers.py" "${1:?the petal program}" \
	"${2:?the provider of tests/doubles/liar.c}")
nothing_left 'the routers'

#!/bin/bash
# Encryption between three real nodes, each in a network of its own. See encrypt.py.
#
#   tests/system/encrypt.sh PETAL SUCCESSOR DISTANT

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

alone=(unshare --map-root-user --net)
if ! "${alone[@]}" ip link set lo up 2>/dev/null; then
	echo 'encrypt: skipped, because this user cannot make namespaces'
	exit 77
fi
(inside "${alone[@]}" "$python" -S -B "$here/encrypt.py" "$(realpath "${1:?the petal program}")" \
	"$(realpath "${2:?the successor program}")" "$(realpath "${3:?the distant program}")" \
	"$sandbox")
nothing_left 'the nodes'

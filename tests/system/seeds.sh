#!/bin/bash
# Routers that find each other from a seed, in a network and with an /etc/hosts of their own.
#
#   tests/system/seeds.sh PETAL

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

alone=(unshare --map-root-user --mount --net)
if ! "${alone[@]}" mount --bind /etc/hosts /etc/hosts 2>/dev/null; then
	echo 'seeds: skipped, because this user cannot make namespaces'
	exit 77
fi
(inside "${alone[@]}" "$python" -S -B "$here/seeds.py" "${1:?the petal program}")
nothing_left 'the routers'

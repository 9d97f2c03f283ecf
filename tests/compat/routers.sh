#!/bin/bash
# A router of release 3 works beside today's, on either host, and serves today's programs.
# router-3.tar.xz has the unchanged sources of its petal-router.
#
#   tests/compat/routers.sh CHANNEL_BEHAVIOUR PETAL-ROUTER PETAL

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
old=$(mktemp -d "${TMPDIR:-/tmp}/petal-router-3.XXXXXX")
trap 'rm -rf "$old"' EXIT
tar -C "$old" -xJf "$here/router-3.tar.xz"
mapfile -t sources < <(find "$old" -name '*.c')
read -ra compiler <<<"${CC:-cc}"
"${compiler[@]}" -std=gnu17 -w -D_GNU_SOURCE -D_FILE_OFFSET_BITS=64 -I"$old" -pthread \
	-o "$old/petal-router" "${sources[@]}" -lgnutls -lsodium -linih -ljansson -lm -ldl
python3 -S -B "$here/seeds.py" "${3:?the program petal}" "$old/petal-router"
"${1:?the test program}" "$(realpath "${2:?the program petal-router}")" "$old/petal-router"

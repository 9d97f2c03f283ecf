#!/bin/bash
# The reader of MCAP's makers accepts our recordings, and we replay what their writer makes of them.
#
#   tests/system/mcap.sh PETAL
#   tests/system/mcap.sh --install BUILD
#
# A test has no network, so ./dev test first installs the pinned package into the build directory.

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
if [[ ${1:?the petal program} == --install ]]; then
	# The test says what is missing.
	command -v npm >/dev/null || exit 0
	npm=${2:?the build directory}/mcap-npm
	cmp -s "$here/mcap/package-lock.json" "$npm/installed" && exit
	mkdir -p "$npm"
	cp "$here"/mcap/package{,-lock}.json "$npm"
	cd "$npm"
	timeout 90 npm ci --engine-strict --ignore-scripts --no-audit --no-fund
	exec cp package-lock.json installed
fi
npm=$(dirname "$(realpath "$1")")/../mcap-npm
if ! cmp -s "$here/mcap/package-lock.json" "$npm/installed" || ! node=$(command -v node); then
	echo 'skipped: needs Node.js 26, and @mcap/core from tests/system/mcap.sh --install BUILD'
	exit 77
fi

# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

(inside env NODE="$node" NODE_PATH="$npm/node_modules" \
	"$python" -S -B "$here/recording.py" "$1" the_makers_library_agrees)
nothing_left 'the check by @mcap/core'

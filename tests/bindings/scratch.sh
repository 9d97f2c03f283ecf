# shellcheck shell=bash
# The start of each test in this folder, whose first argument is a build folder.

set -euo pipefail

name=$(basename "$0" .sh)
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
build=$(realpath "${1:?the build folder}")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch" || exit

fail() {
	echo "$name: $*" >&2
	exit 1
}

# needs PROGRAM...: skips the test if one of them is missing.
needs() {
	local tool
	for tool; do
		"$tool" --version >/dev/null 2>&1 || {
			echo "$name: skipped, there is no $tool"
			exit 77
		}
	done
}

# quietly COMMAND...: shows its output only if it fails.
quietly() {
	"$@" >"$scratch/log" 2>&1 || {
		tail -n 80 "$scratch/log" >&2
		fail "failed: $*"
	}
}

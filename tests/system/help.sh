#!/bin/bash
# `petal --help` and `petal bench` list each name once, under a heading, and begin with what a
# newcomer needs. Bash completes exactly these names.
#
#   tests/system/help.sh PETAL

set -euo pipefail

petal=${1:?the program petal}
# shellcheck source=fabric/packaging/petal.bash
source "$(dirname "${BASH_SOURCE[0]}")/../../fabric/packaging/petal.bash"

fail() {
	echo "help: $*" >&2
	exit 1
}

names() {
	sed -n 's/^  \([a-z_]\+\) .*/\1/p'
}

# check FIRST [COMMAND]: FIRST are the names of the first group.
check() {
	local text first
	text=$("$petal" "${@:2}" --help)
	first=$(sed -n '/^Start here:$/,/^$/p' <<<"$text" | names | xargs)
	[[ $first == "$1" && $(names <<<"$text" | xargs) == "$1 "* ]] ||
		fail "the first group is '$first', expected '$1'"
	[[ -z $(names <<<"$text" | sort | uniq -d) ]] || fail "a name comes twice: $text"
	awk '/^$/ { count = 0 } /^  [a-z]/ && ++count > 12 { exit 1 }' <<<"$text" ||
		fail "a group has more than 12 names: $text"
	[[ $(_petal_names "$petal" "${@:2}") == "$(names <<<"$text")" ]] ||
		fail "bash completes other names than these: $text"
	! grep -wE 'targets?|takers?|carriers?|sealed' <<<"$text" || fail 'expected the usual terms'
}

check 'run ask send channel bench demo'
check 'rpc channel actors queue turns failover' bench
for pair in ring:create node:add client:add channel:send; do
	grep -qx "${pair#*:}" <<<"$(_petal_names "$petal" "${pair%:*}")" ||
		fail "bash does not complete petal ${pair/:/ }"
done

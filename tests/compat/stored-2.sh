#!/bin/bash
# Opens a cluster that release 2 has stored, and compares every message. The cluster has key pairs,
# and grew to four nodes. One of its two rings was resized and moved. The rings have 150 messages:
# sealed and signed ones of two keys, delayed ones, and those of a key. One queue knows 50 ids.
#
#   tests/compat/stored-2.sh PETAL
#
# The nodes have fixed ports, so run this test by tests/apart.

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

LIMIT_S=240 # ends a hang only

ask() {
	(inside timeout "$LIMIT_S" "$petal" "$@") 2>>errors
}

# expect FILE QUEUE MESSAGES: the queue has these lines in this order, and no others.
expect() {
	local taken
	taken=$(
		ask take --remove --follow --count "$(wc -l <<<"$3")" "$1" "$2"
		ask take --remove "$1" "$2"
	) || fail "cannot take from queue $2: $(cat errors)"
	[[ $taken == "$3" ]] ||
		fail "queue $2 has other messages than were stored:" \
			"$(diff <(echo "$3") <(echo "$taken") | head -n 5)"
}

# shows PATTERN: in the answer of one of the nodes.
shows() {
	local node
	for node in a b c d; do
		ask rings --json --dir "$sandbox/c/$node" || :
	done >rings
	grep -q "$1" rings
}

cd "$sandbox"
tar --no-same-owner -xJf "$here/stored-2.tar.xz"
sed -i "s#^nodes = .*#nodes = $PWD/c/a, $PWD/c/b, $PWD/c/c, $PWD/c/d#" ./*.pipeline
"$here/rough.sh" --start "$petal" "$sandbox"/c/*.conf
ask up "$sandbox/c" >/dev/null || fail "the cluster does not start: $(cat errors)"

expect p.pipeline sealed "$(seq -f 'sealed %g äöü' 60)"
expect p.pipeline plain "$(seq -f 'plain %g' 11 50)"
expect p.pipeline keyed "$(seq -f 'keyed %g' 20)"
expect other.pipeline other "$(seq -f 'other %g' 25)"

seq -f 'plain %g' 50 | ask put --id first p.pipeline plain ||
	fail "nothing can be put: $(cat errors)"
until_true "$LIMIT_S" shows '"dropped":50[,}]' || fail "the ids are forgotten: $(cat rings)"
shows '"name":"later"[^}]*"delayed":5,' || fail "the delayed messages are gone: $(cat rings)"
shows '"data_bytes":4194304' || fail "the ring has lost its size: $(cat rings)"

ask down "$sandbox/c" >/dev/null || fail "the cluster does not stop: $(cat errors)"
nothing_left 'petal down'
echo 'stored-2: 150 messages of two rings and 50 ids are there, once each'

#!/bin/bash
# A copy of a pipeline's folder is a pipeline of its own, with the messages that were there, and
# both run at the same time. A folder that was renamed keeps its messages. Another program may
# have taken a port of its petalds meanwhile.
#
#   tests/system/copies.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=120 # ends a hang only
declare -A pid_of

# run FOLDER: returns when its pipeline runs.
run() {
	# The shell in the background may be late to empty what the run before has said.
	: >"$sandbox/$1.run"
	(inside "$petal" run "$sandbox/$1/shop.pipeline") \
		2>"$sandbox/$1.run" >/dev/null &
	pid_of[$1]=$!
	until_true "$LIMIT_S" grep -q ' runs$' "$sandbox/$1.run" ||
		fail "$1 does not run: $(cat "$sandbox/$1.run")"
}

stop() {
	kill -INT "${pid_of[$1]}"
	wait "${pid_of[$1]}" || fail "$1 ends with $?: $(cat "$sandbox/$1.run")"
}

put() {
	(inside timeout "$LIMIT_S" "$petal" put "$sandbox/$1/shop.pipeline" orders) \
		<<<"$2" 2>"$sandbox/said" || fail "$1: $(cat "$sandbox/said")"
}

# take FOLDER OPTION...
take() {
	(inside timeout "$LIMIT_S" "$petal" take "${@:2}" "$sandbox/$1/shop.pipeline" orders) \
		2>"$sandbox/said" || fail "cannot take from $1: $(cat "$sandbox/said")"
}

# has FOLDER TEXT...: waits for as many messages as there are texts, and takes what else waits.
has() {
	take "$1" --follow --count $(($# - 1)) >"$sandbox/got"
	take "$1" >>"$sandbox/got"
	printf '%s\n' "${@:2}" | diff - "$sandbox/got" ||
		fail "$1 has other messages"
}

mkdir "$sandbox/live"
printf '[pipeline]\nqueues = orders\nmemory = 1M\n' >"$sandbox/live/shop.pipeline"
run live
put live one
stop live

cp -a "$sandbox/live" "$sandbox/trial"
run trial
run live
put trial 'of a trial'
put live two
has trial one 'of a trial'
has live one two
put live three
stop trial
stop live

# A port is taken; and the folder has another name.
mv "$sandbox/live" "$sandbox/moved"
address=$(sed -n 's/^registry = //p' "$sandbox/moved/shop.pipeline.petals/b.conf" | head -n 1)
mkfifo "$sandbox/held"
(inside "$python" -S -c '
import socket, sys
host, port = sys.argv[1].split(":")
held = socket.create_server((host, int(port)))
print("held", flush=True)
sys.stdin.read()' "$address") <"$sandbox/held" >"$sandbox/holder" &
holder_pid=$!
exec 5>"$sandbox/held"
until_true "$LIMIT_S" grep -q held "$sandbox/holder" || fail "cannot take $address"
run moved
has moved three
stop moved
exec 5>&-
wait "$holder_pid"
nothing_left 'the end'
echo 'copies: each folder has its own messages'

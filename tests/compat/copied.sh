#!/bin/bash
# The folder of a pipeline that release 1 ran is copied, and both are run together. The
# configurations in the copy have whole paths, which lead to the original. The copy starts first,
# and empties a queue: the original still has all, and the copy has data of its own.
#
#   tests/compat/copied.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

LIMIT_S=240 # ends a hang only
declare -A pid_of

ask() {
	(inside timeout "$LIMIT_S" "$petal" "$@") 2>>"$sandbox/errors"
}

is_open() {
	ask rings "$sandbox/$1/stored.pipeline" | grep -q 'this node is the primary'
}

# run FOLDER: its pipeline, until its queues are open.
run() {
	(inside "$petal" run "$sandbox/$1/stored.pipeline") 2>"$sandbox/$1.run" &
	pid_of[$1]=$!
	until_true "$LIMIT_S" is_open "$1" ||
		fail "$1: the queues do not open: $(cat "$sandbox/$1.run")"
}

# take_all FOLDER: the 40 messages of a queue, which nobody else has taken.
take_all() {
	ask take --remove --follow --count 40 "$sandbox/$1/stored.pipeline" priced |
		sort >"$sandbox/taken"
	seq -f 'order %04g äöü priced' 1 40 | cmp -s - "$sandbox/taken" ||
		fail "$1 has $(wc -l <"$sandbox/taken") of 40 messages"
}

end() {
	kill -TERM "${pid_of[$1]}"
	wait "${pid_of[$1]}" || fail "$1 ends with $?: $(cat "$sandbox/$1.run")"
}

# files_of FOLDER: what is in its files, and which these are.
files_of() {
	(cd "$sandbox/$1" && find . -type f -exec cksum {} + | sort)
}

mkdir "$sandbox/original"
tar -C "$sandbox/original" -xJf "$here/stored-1.tar.xz"
sed -i "s#@DIR@/#$sandbox/original/#g" "$sandbox"/original/*.petals/*.conf
cp -a "$sandbox/original" "$sandbox/copy"
files_of original >"$sandbox/before"

run copy
take_all copy
files_of original | diff "$sandbox/before" - >"$sandbox/diff" ||
	fail "the copy changes the original: $(cat "$sandbox/diff")"
run original
take_all original
end copy
end original

# An end in the middle of new addresses leaves files that differ: the next start writes all.
sed -i '0,/^fabric/s/^\(fabric = .*\):.*/\1:1/' \
	"$sandbox/copy/stored.pipeline.petals/a.conf"
run copy
! grep -q '^fabric = .*:1$' "$sandbox"/copy/*.petals/a.conf ||
	fail 'the configurations differ, and stay so'
end copy
nothing_left 'petal run'
echo 'copied: the copy and the original have 40 messages each'

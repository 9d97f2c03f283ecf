#!/bin/bash
# `petal bench --compare` beside builds that are made up: their programs print rows at
# once, whose noise is known. What is slower is found, also from a rate or in one row of
# several; equal builds, floors and peers are not; and a program that fails is no success.
#
#   tests/system/compare.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

# build NAME LINE...: a build directory, whose bench `queue` does these lines.
build() {
	local dir=$sandbox/$1
	mkdir -p "$dir/fabric" "$dir/bench"
	printf '#!/bin/sh\n' | tee "$dir/fabric/petal" >"$dir/bench/queue"
	cat >>"$dir/bench/queue" <<'END'
# row CASE PERCENT [PEER]: a row that took so much of 1 ms, give or take 3 %.
row() {
	took=$(($2 * (9700 + $(od -An -N2 -tu2 /dev/urandom) % 600)))
	echo '{"bench":"queue","case":"'"$1"'","impl":"x","wait":"sleep",' \
		'"level":"mem2","bytes":8,"producers":1,"consumers":1,' \
		'"window":1,"peer":'"${3:-false}"',"floor":false,"n":9,' \
		'"p50_ns":'"$took"',"p99_ns":2000000,"cpu_ns_per_msg":7,' \
		'"msgs_per_s":'"$((1000000000 / took))"'}'
}
END
	printf '%s\n' "${@:2}" >>"$dir/bench/queue"
	chmod +x "$dir/fabric/petal" "$dir/bench/queue"
}

# compare STATUS ARGUMENT...: the answer is in $sandbox/answer.
compare() {
	local status=0
	(cd "$sandbox" && inside timeout 280 "$petal" bench --compare "${@:2}") \
		>"$sandbox/answer" 2>"$sandbox/errors" || status=$?
	((status == $1)) || fail "${*:2}: exit $status, not $1:" \
		"$(cat "$sandbox/answer" "$sandbox/errors")"
}

# verdicts CASE: of its figures, in their order.
verdicts() {
	python3 -c '
import json, sys
print(*(row["verdict"] for row in map(json.loads, sys.stdin)
        if row["case"] == sys.argv[1]), sep=", ")' "$1" <"$sandbox/answer"
}

expect() {
	[[ $(verdicts "$1") == "$2" ]] ||
		fail "$1 is $(verdicts "$1"), not $2: $(cat "$sandbox/answer")"
}

build old 'row a 100' 'row b 100' 'row tcp 100 true' 'row gone 100'
build slow 'row a 100' 'row b 115' 'row tcp 200 true' 'row made 100'
build broken 'exit 1'
build others 'row tcp 100 true'

compare 1 --json old slow queue
expect a 'same, same, same, same'
expect b 'slower, same, slower, same'
expect gone 'not comparable, not comparable, not comparable, not comparable'
expect made 'not comparable, not comparable, not comparable, not comparable'
expect tcp ''

compare 0 --json slow old queue
expect b 'faster, same, faster, same'

compare 0 old old/fabric/petal queue -- --bytes 8
grep -q '^queue a x sleep mem2, 8 B' "$sandbox/answer" ||
	fail "no row has a name: $(cat "$sandbox/answer")"
! grep -q 'slower\|faster' "$sandbox/answer" ||
	fail "a build differs from itself: $(cat "$sandbox/answer")"

compare 1 old broken queue
compare 0 others others queue
compare 0 old old rtt # Neither has it.

for call in 'old' 'old nowhere' 'old /proc/version' 'bench old' \
	'old old nothing' \
	"old old queue -- $(seq -s ' ' 30)"; do
	# shellcheck disable=SC2086 # words
	compare 2 $call
	(($(wc -l <"$sandbox/errors") == 1)) ||
		fail "$call: not one sentence: $(cat "$sandbox/errors")"
done
nothing_left 'petal bench'
echo 'compare: 15 % are found, and equal builds are the same'

#!/bin/bash
# Durable queues and actors in each language, at the fronts of one cluster. Some checks also
# use its directories.
#
#   tests/bindings/queues.sh PETAL [PROGRAM | PYTHON]...

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
programs=()
for each in "${@:2}"; do
	programs+=("$(realpath -s "$each")")
done
# shellcheck source=tests/system/sandbox.sh
source "$here/../system/sandbox.sh"

cd "$sandbox"
(inside "$petal" init --journal 96M) >said
(inside "$petal" up) >said 2>&1 || fail "petal up: $(cat said)"
# shellcheck disable=SC1091 # petal up has written it
source petalith/client.env

(inside "$petal" key queue.key) >said 2>&1
(inside "$petal" key --signer alice alice.key) >signers 2>said
chmod 600 signers

jobs=()
for program in "${programs[@]}"; do
	if [[ ${program##*/} == python* ]]; then
		for address in '{}' "{}@$sandbox/petalith/b"; do
			(inside "$program" -B -X dev "$here/queues.py" "$address") &
			jobs+=($!)
		done
		for script in actors workflows; do
			(inside "$program" -B -X dev "$here/$script.py") &
			jobs+=($!)
		done
	else
		(inside "$program" "$sandbox"/petalith/{a,b,c}) &
		jobs+=($!)
	fi
done
for job in "${jobs[@]}"; do
	wait "$job" || fail "a program ends with $?"
done

# These checks suspend all nodes, so they run alone.
pids=$(for node in a b c; do
	# The status is 1, because the programs have left actors that wait for a retry.
	(inside "$petal" status --json --dir "petalith/$node") >said || (($? == 1))
	grep -o '"pid":[0-9]*' said | sed -n 1p
done | cut -d: -f2 | xargs)
for program in "${programs[@]}"; do
	[[ ${program##*/} == python* ]] ||
		(inside env NODES="$pids" "$program" "$sandbox"/petalith/{a,b,c}) ||
		fail "beside suspended nodes, a program ends with $?"
done
(inside "$petal" down) >said
nothing_left 'the end'
echo "queues: ${#jobs[@]} programs have put, taken and acknowledged"

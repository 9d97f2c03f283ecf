#!/bin/bash
# Runs bank.py in a temporary directory. An account survives its worker and its ring's primary.
#
#   ./dev run bank          or, after an install: tests/examples/bank.sh

set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
[[ $# == 0 ]] || PATH=$(dirname "$(realpath "$1")"):$PATH
unset PETAL_URL PETAL_DIRS
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || :; wait; rm -rf "$folder"' EXIT
cd "$folder"
cp "$here/bank.py" .

# ask EXPECTED ARGUMENT...
ask() {
	local answer
	echo "\$ petal ask bank $2 $3 '$4'"
	answer=$(petal ask bank "${@:2}")
	echo "$answer"
	[[ $answer == "$1" ]] || { echo "bank: expected $1" >&2; exit 1; }
}

# find_under PID TEXT: prints the highest processes under PID whose command has this text.
find_under() {
	local pid children=()
	read -ra children <"/proc/$1/task/$1/children" || :
	for pid in "${children[@]}"; do
		if grep -qF "$2" "/proc/$pid/cmdline"; then
			echo "$pid"
		else
			find_under "$pid" "$2"
		fi
	done
}

# kill_child TEXT WHAT: kills those processes of petal run.
kill_child() {
	local pid count=0
	for pid in $(find_under "$run" "$1"); do
		echo "\$ kill -9 $pid    # $2"
		kill -9 "$pid"
		count=$((count + 1))
	done
	((count > 0)) || { echo "bank: cannot find $2" >&2; exit 1; }
}

echo '$ petal run --count 1 bank.py &'
petal run --count 1 bank.py 2>run.log &
run=$!
until grep -qs serves run.log; do
	kill -0 $run 2>/dev/null || { cat run.log >&2; exit 1; }
	sleep 0.1
done
ask 100 account/ann deposit 100
kill_child bank.py 'the only worker'
ask 70 account/ann transfer '["bob",30]'
primary=$(petal rings --json --dir bank.petals/a | sed -n 's/.*"primary": *\([1-3]\).*/\1/p' |
	head -n 1 | tr 123 abc)
kill_child "/$primary.conf" "node $primary, the ring's primary"
ask 50 account/ann transfer '["bob",20]'
ask 50 account/bob deposit 0
echo 'Both accounts have survived, and each transfer took effect once.'

#!/bin/bash
# Runs a test of stored data, but the first starts of its nodes find a full disk, and are killed.
#
#   tests/apart tests/compat/rough.sh TEST ARGUMENT...    gives the test a small disk of its own
#   tests/compat/rough.sh --start PETAL CONF...           the test calls this after unpacking

set -euo pipefail

if [[ $1 != --start ]]; then
	ROUGH_DISK=$(mktemp -d)
	trap 'umount "$ROUGH_DISK" 2>/dev/null || :; rmdir "$ROUGH_DISK"' EXIT
	mount -t tmpfs -o size=1g rough "$ROUGH_DISK" 2>/dev/null || {
		echo 'rough: this user cannot mount a tmpfs'
		exit 77
	}
	export ROUGH_DISK
	TMPDIR=$ROUGH_DISK "$@"
	exit
fi
[[ -n ${ROUGH_DISK:-} ]] || exit 0

petal=$2
confs=("${@:3}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/../system/sandbox.sh"

ln -s "${confs[0]%/*}" "$sandbox/nodes" # the sandbox finds its processes by this name

await() {
	until_true 120 "$@" || fail "'$*' does not come true: $(tail "$sandbox/log")"
}

# lack CONF TEST: compares the bytes that the node's reserve lacks with 0.
lack() {
	local bytes
	bytes=$({ (inside timeout 60 "$petal" status --json --dir "${1%.conf}") || :; } 2>&1 |
		grep -o '"bases_lack_bytes": *[0-9]*' | tr -dc 0-9) && test "$bytes" "$2" 0
}

start_all() {
	local conf
	for conf in "${confs[@]}"; do
		(inside "${petal}d" --directory "$sandbox/nodes" --config "$conf" \
			--allow-same-host) 2>>"$sandbox/log" </dev/null &
		disown
	done
}

# As a power cut does, it also ends the keepers of the memory.
are_killed() {
	local pids
	mapfile -t pids < <(running)
	((${#pids[@]} == 0)) || ! kill -KILL "${pids[@]}" 2>/dev/null || return 1
	nobody_runs
}

# The registries reserve their space at the first start, and must find room for that.
used_kib=$(df --output=used "$ROUGH_DISK" | tail -n 1)
mount -o "remount,size=$((used_kib + (${#confs[@]} * 8 + 16) * 1024))k" "$ROUGH_DISK"
start_all
await test -e "${confs[0]%.conf}/bases.0"
await are_killed
start_all
await lack "${confs[0]}" -gt
mount -o remount,size=1g "$ROUGH_DISK"
for conf in "${confs[@]}"; do
	await lack "$conf" -eq
done
await are_killed

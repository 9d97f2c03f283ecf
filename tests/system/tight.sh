#!/bin/bash
# A failover under hard conditions. The nodes' control group has too little memory to make the next
# epoch's ahead; here the limit is a file where the programs look for it. And their adapter, which
# tests/doubles/liar.c plays, closes no endpoint while a file exists.
#
#   tests/system/tight.sh PETAL LIAR

set -euo pipefail

petal=${1:?the petal program}
liar=${2:?the provider of tests/doubles/liar.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

tree=$(awk '/ - cgroup .*[ ,]memory/ { v1 = $5 } / - cgroup2 / { v2 = $5 }
	END { print v1 ? v1 : v2 }' /proc/self/mountinfo)
apart=(unshare --mount)
((EUID == 0)) || apart+=(--map-root-user)
if [[ -z $tree ]] || ! "${apart[@]}" true 2>/dev/null; then
	echo "tight: no control groups, or no mounts of our own" >&2
	exit 77
fi
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=orders
FI_PROVIDER_PATH=$(cd "${liar%/*}" && pwd)
export FI_PROVIDER_PATH PETAL_LIAR=mute PETAL_LIAR_HOLD=$sandbox/hold

within() {
	# shellcheck disable=SC2016 # expanded by the inner shell
	inside "${apart[@]}" bash -c '
		mount -t tmpfs tmpfs "$1"
		echo $((64 << 20)) | tee "$1/memory.max" >"$1/memory.limit_in_bytes"
		echo 0 | tee "$1/memory.current" >"$1/memory.usage_in_bytes"
		exec "${@:2}"' bash "$tree" "${@:2}"
}

put() {
	(inside timeout "$READY_S" "$petal" put "$sandbox/plan" "$ring") <<<"$1" \
		2>>"$sandbox/errors" || complain "cannot put '$1'"
}

configure() {
	write_config "$1"
	sed -i 's/^provider = .*/provider = liar/' "$sandbox/$1.conf"
}

start_all configure

(inside "$petal" ring create --dir "$sandbox/1" --size 1M "$ring") \
	>"$sandbox/plan" 2>"$sandbox/errors" || complain "no ring"
grep -q 'a failover would not fit into the memory of node' "$sandbox/errors" ||
	complain "petal ring create does not warn"
await 1 'whole and r["next_memory"] == "lacking"'
(inside "$petal" doctor --config "$sandbox/1.conf") >"$sandbox/errors.doctor" 2>&1 || :
grep -q 'lacks the memory for a failover' "$sandbox/errors.doctor" ||
	complain "petal doctor does not warn"

# A close that has waited for a minute removes the file.
put before
await 2 'r["primary"] == 1'
touch "$PETAL_LIAR_HOLD"
killed 1
put after
rm "$PETAL_LIAR_HOLD" || complain "the failover has waited for the close of an endpoint"

(inside timeout "$READY_S" "$petal" take --count 2 "$sandbox/plan" "$ring") \
	>"$sandbox/taken" 2>>"$sandbox/errors" || complain "cannot take"
[[ $(cat "$sandbox/taken") == $'before\nafter' ]] || complain "taken: $(cat "$sandbox/taken")"
end 2 3

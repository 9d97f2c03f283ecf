#!/bin/bash
# Three hosts, seven keepers, and ten thousand leaves. A keeper is stopped, one is killed beside
# the ring, and one on another host; a host is cut off, and the ring's node is killed. Each
# time the leaves that this touches are at work again elsewhere, none of them at two places,
# and no other leaf notices.
#
#   tests/system/keepers.sh PETAL EXAMPLE

set -euo pipefail

petal=${1:?the petal program}
example=${2:?the program of examples/24-keepers.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"
# shellcheck source=tests/system/networks.sh
source "$here/networks.sh"
[[ -z $no_networks ]] || echo "keepers: all hosts are this one: $no_networks"

ring="example-24"
log=$sandbox/leaves
declare -A hosts

# keepers NODE COUNT: on its host.
keepers() {
	(within "$1" "$example" "$sandbox/$1" host "$2") >>"$log" \
		2>>"$sandbox/errors" &
	hosts[$1]+=" $!"
}

# look FROM [PID...]: waits until all leaves are at work without these, as from there on in
# the log. Sets $kept, a line for each charge, NUMBER PID, and $begun_ms, of the last leaf.
look() {
	kept=$(python3 "$here/leaves.py" kept "$log" "$@" 2>&1) ||
		complain "$kept"
	begun_ms=${kept##*$'\n'}
	kept=${kept%$'\n'*}
}

# kept_at NODE: those lines of $kept whose keepers live on its host.
kept_at() {
	local line
	while read -r line; do
		! grep -qzxF "$sandbox/$1" "/proc/${line##* }/cmdline" ||
			echo "$line"
	done <<<"$kept"
}

# lose WHAT LINES COMMAND...: it takes their charges from the keepers of these lines, and
# from nobody else.
lose() {
	local before=$kept charges moved pids from since_ms
	charges=$(cut -d' ' -f1 <<<"$2" | xargs)
	mapfile -t pids < <(cut -d' ' -f2 <<<"$2")
	[[ -n $charges ]] || complain "$1: nobody keeps anything there"
	from=$(stat -c %s "$log")
	read -r since_ms _ </proc/uptime
	"${@:3}"
	look "$from" "${pids[@]}"
	moved=$(comm -13 <(echo "$before") <(echo "$kept") | cut -d' ' -f1 | xargs)
	[[ $moved == "$charges" ]] ||
		complain "$1: charges $moved have moved, not $charges"
	echo "$1: all are at work again after $((begun_ms - ${since_ms/./}0)) ms"
}

cut_off() {
	if [[ -z $no_networks ]]; then
		at_network 0 ip link set "v$1" down
	else
		end_keepers "$1"
	fi
}

# end_keepers NODE: the kernel ends them with who has started them.
end_keepers() {
	local pid
	for pid in ${hosts[$1]}; do
		kill -KILL "$pid"
		wait "$pid" 2>/dev/null || :
	done
	hosts[$1]=
}

start_all
# The second time it changes nothing.
for _ in 1 2; do
	(within 1 "$example" "$sandbox/1" plant) 2>>"$sandbox/errors" ||
		complain 'no ring'
done
: >"$log"
keepers 1 2
keepers 2 1
keepers 3 1
look 0
# These wait.
keepers 1 1
keepers 2 2

one=$(kept_at 1 | sed -n 1p)
lose 'a keeper is stopped' "$one" kill -STOP "${one##* }"
kill -CONT "${one##* }"
one=$(kept_at 1 | sed -n 1p)
lose 'a keeper beside the ring is killed' "$one" kill -KILL "${one##* }"
one=$(kept_at 2 | sed -n 1p)
lose 'a keeper on another host is killed' "$one" kill -KILL "${one##* }"
lose 'a host is gone' "$(kept_at 3)" cut_off 3
if [[ -z $no_networks ]]; then
	at_network 0 ip link set v3 up
else
	keepers 3 1
fi
await 1 whole
# Its keepers live on, with a memory that nobody leads any more.
# The others keep their charges, unless the failover takes longer than a lease.
mapfile -t orphans < <(kept_at 1 | cut -d' ' -f2)
killed 1
look "$(stat -c %s "$log")" "${orphans[@]}"
end_keepers 1
end_keepers 2
end_keepers 3
end 2 3
python3 "$here/leaves.py" judge "$log" || fail 'not each worked at one place'

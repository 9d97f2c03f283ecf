#!/bin/bash
# Directories come back from backups and snapshots, and start in any order. Older copies never
# outvote a newer one. If a snapshot has voted unnoticed, both histories stay intact.
#
#   tests/system/oldcopy.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_JOURNAL=4M
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

asks() { (inside timeout "$LOOK_S" "$petal" "${@:2}" --dir "$sandbox/$1") >/dev/null 2>&1; }
are_well() { asks 1 status && asks 2 status && asks 3 status; }
await_well() { until_true "$READY_S" are_well || complain "not well $1"; }
shows() { grep -q "$2" <<<"$( (inside timeout "$LOOK_S" "$petal" --dir "$sandbox/$1") 2>&1)"; }
await_shown() { until_true "$READY_S" shows "$@" || complain "node $1 does not show '$2'"; }
is_confirmed() { asks 1 recover --confirm-loss && are_well; }
await_confirmed() { until_true "$READY_S" is_confirmed || complain "not well $1"; }
save() {
	cp -a "$sandbox/$1" "$sandbox/$1.$2"
	ln "$sandbox/$1/lineage" "$sandbox/$1.$2.lineage"
}
restore() { rm -r "${sandbox:?}/$1" && cp -a "$sandbox/$1.$2" "$sandbox/$1"; }

# A snapshot of a disk keeps the identity of the files by which petald tells a copy.
roll_back() {
	mv "$sandbox/$1/promise" "$sandbox/promise"
	restore "$@"
	cat "$sandbox/$1/promise" >"$sandbox/promise"
	mv "$sandbox/promise" "$sandbox/$1"
	ln -f "$sandbox/$1.$2.lineage" "$sandbox/$1/lineage"
}

# Whether the file of node 2 has the beginning of a new life of node 3: see replica/core/lineage.h.
has_seen_life() {
	python3 - "$sandbox"/{2,3,3.common}/lineage <<'END'
import pathlib
import sys

witness, now, before = (pathlib.Path(path).read_bytes() for path in sys.argv[1:])
sys.exit(now[152:160] in before or now[152:160] not in witness)
END
}

start_each() {
	for node in 1 2 3; do
		: >"$sandbox/$node.log"
		start "$node"
	done
	await_well "$1"
}

start_all
await_well 'at first'
end 1 2 3
for node in 1 2 3; do save "$node" early; done
start_each 'after a restart'
asks 1 ring create first --size 64K || complain 'cannot create a ring'
end 1 2 3
save 1 middle
start_each 'with a ring'
asks 1 ring create later --size 64K || complain 'cannot create a ring'
end 1 2 3
for node in 1 2 3; do save "$node" late; done

# Nodes 1 and 3 would be a majority.
roll_back 3 early
start 1
start 3
logged 3 'was restored (another node has seen a later state'
logged 3 'no vote until it has heard from node 2'
await_shown 1 'NO LEADER'
start 2
await_confirmed 'after a snapshot'

# The leader of the registry goes on, and believes that the node has all entries.
for node in 3 2; do
	stops "$node"
	restore "$node" early
	start "$node"
	await_well 'after a restore in a running cluster'
done
end 1 2 3

# The disk of node 3 is not mounted at one boot, and node 2 is away.
mv "$sandbox/3" "$sandbox/3.unmounted"
start 1
start 3
logged 3 "node 1 'n1' is up"
end 1 3
rm -r "${sandbox:?}/3"
mv "$sandbox/3.unmounted" "$sandbox/3"
start_each 'with the latest directory'

# Node 3 waits for its journal, while an earlier petald still writes its lineage.
end 1 2 3
mv "$sandbox/3/lineage" "$sandbox/lineage"
cp "$sandbox/3.early/lineage" "$sandbox/3"
exec 9<"$sandbox/3/journal.0"
flock 9
(inside "$petald" --config "$sandbox/3.conf" --allow-same-host) 9<&- 2>>"$sandbox/3.log" &
pid_of[3]=$!
# petald waits two seconds. Only root may see for what, and some kernels do not say.
latest_s=1
[[ $EUID != 0 || $(cat "/proc/$$/wchan") != [a-z_]* ]] || latest_s=$READY_S
latest_us=$((${EPOCHREALTIME//[.,]/} + latest_s * 1000000))
until grep -q nanosleep "/proc/${pid_of[3]}/wchan" || ((${EPOCHREALTIME//[.,]/} > latest_us)); do
	:
done
mv "$sandbox/lineage" "$sandbox/3"
exec 9<&-
start 1
start 2
await_well 'after a wait for the journal'
! grep 'was restored' "$sandbox/3.log" || complain 'node 3 takes itself for a copy'

# Two copies are written over the existing files, and would be a majority.
end 1 2 3
for node in 1 3; do
	rm -r "${sandbox:?}/$node/registry"
	cp -a "$sandbox/$node.late/." "$sandbox/$node"
	start "$node"
done
logged 1 'no vote until it has heard from node 2'
start 2
await_confirmed 'after a restore over the files'

# One bit flips in the version of the file.
stops 3
printf '\5' | dd of="$sandbox/3/lineage" bs=1 seek=8 conv=notrunc status=none
start 3
logged 3 "'lineage' is damaged"
await_well 'after a flipped bit'

end 1 2 3
for node in 1 2 3; do restore "$node" early; done
start_each 'after a restore of all directories'
end 1 2 3

# The copies are from three different times, and the newest one starts last.
restore 1 middle
restore 2 late
restore 3 early
start 1
start 3
logged 1 'no vote until it has heard from node 2'
start 2
await_shown 3 'FAULT.*ring later may have lost records'
await_confirmed 'after a restore from different times'
await_shown 3 'may have been lost.*(confirmed)'

# Each side deletes a ring. Node 1 cannot know that node 3 has run since its snapshot.
end 1 2 3
save 3 common
start 2
start 3
await_made asks 2 ring delete later --yes
until_true "$READY_S" has_seen_life || complain 'node 2 does not store the life of node 3'
end 2 3
save 3 forked
roll_back 3 common
start 1
start 3
await_made asks 1 ring delete first --yes
start 2
await_shown 1 'histories of nodes n1 and n2 have diverged'
await_shown 2 'histories of nodes n2 and n3 have diverged'
await_shown 1 'ring later: member n2'

# The operator chooses the history of node 2.
end 1 2 3
roll_back 3 forked
mv "$sandbox/1" "$sandbox/1.given-up"
for node in 1 2 3; do start "$node"; done
await_confirmed 'with one history'
await_shown 1 '^ring  *first'
! shows 1 '^ring  *later' || complain 'the histories are mixed'

# A restored node learns a later list of nodes while it waits.
asks 1 node add n4=127.0.0.4 || complain 'cannot add a node'
has_next_log() { compgen -G "$sandbox/1/registry/log.*/metadata*" >/dev/null; }
until_true "$READY_S" has_next_log || complain 'the registry begins no generation'
end 1 2 3
restore 3 forked
: >"$sandbox/3.log"
start 1
start 3
# The list may come during the start or after it, and the log has other words for each.
await_shown 3 'node n4 is gone'
end 1 3

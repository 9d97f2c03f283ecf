#!/bin/bash
# Records go bad in the memory of both backups, at different places, and then the
# primary is lost: whoever follows has them of the other, and nothing is missing.
# The same record on both is repaired from a journal. If both journals are damaged, too, the ring
# is halted and names the record, until the third member is back with its disk.
#
#   tests/system/mend.sh PETAL CLIENT

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
client=${2:?the program of system/outage.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE='failback_ms = 0' # A failback would end a slow drain.
LIMIT_S=240
ROUND_S=600 # until a journal is full, however busy the disk is
((UID == 0)) || {
	echo "mend: only root may write to the memory of petald"
	exit 77
}

# in_memory NODE newest|damage LSN...: the records of programs in the first epoch, at a petald.
#   newest: prints the last lsns of the ring that ends nearest to LSN, the newest one first.
#   damage: flips a bit in these records, in any ring.
in_memory() {
	python3 - "${pid_of[$1]}" "${@:2}" <<'END2'
import struct
import sys

pid, verb, lsns = sys.argv[1], sys.argv[2], [int(lsn) for lsn in sys.argv[3:]]
rings = []
with open(f"/proc/{pid}/maps", encoding="ascii") as maps, \
        open(f"/proc/{pid}/mem", "r+b", buffering=0) as mem:
    for line in maps:
        where, mode = line.split()[:2]
        if "memfd:" not in line or not mode.startswith("rw"):
            continue
        begin, end = (int(n, 16) for n in where.split("-"))
        mem.seek(begin)
        data = mem.read(end - begin)
        found = set()
        for at in range(0, len(data) - 64, 64):
            lsn, epoch = struct.unpack_from("<QI", data, at + 16)
            session, sequence = struct.unpack_from("<QQ", data, at + 32)
            if epoch != 1 or session >> 31 != 1 or not sequence:
                continue
            found.add(lsn)
            if verb == "damage" and lsn in lsns:
                mem.seek(begin + at + 64)
                mem.write(bytes([data[at + 64] ^ 1]))
        if found:
            rings.append(found)
if verb == "newest":
    ring = min(rings, key=lambda found: abs(max(found) - lsns[0]))
    print(*sorted(ring, reverse=True)[:16])
else:
    assert all(any(lsn in ring for ring in rings) for lsn in lsns), f"not there: {lsns}"
END2
}

# load RING: at work at node 1, and then at rest. The array newest gets the last lsns of the
# program's records, between which the primary may have put memos.
load() {
	local last
	ring=$1
	await_made inside "$client" make "$sandbox/1" "$ring"
	await 1 whole
	start_load "$client" "$sandbox/told" "$ring" disk2 1 "$sandbox"/[1-3]
	until_true "$READY_S" is_ahead "$sandbox/told" 40 ||
		complain 'too little load'
	end_load
	await 1 'r["levels"]["disk3"] == r["levels"]["local"]'
	last=$(status_of 1 "{r['name']: r for r in s['rings']}['$ring']['counts']['accepted']")
	read -ra newest < <(in_memory 1 newest "$last")
}

# damage NODE LSN...
damage() {
	in_memory "$1" damage "${@:2}" || complain "nothing to damage at node $1"
}

# A backup that journals its log again finds damage, and a living primary would repair it at once.
signal_backups() { kill "-$1" "${pid_of[2]}" "${pid_of[3]}"; }

# judge NODE...: what is there beside what was told.
judge() {
	local node dirs=()
	for node in "$@"; do
		dirs+=("$sandbox/$node")
	done
	(inside timeout "$LIMIT_S" "$client" drain "$ring" "${dirs[@]}") \
		>"$sandbox/got" 2>"$sandbox/errors" || complain 'cannot drain'
	python3 "$here/judge.py" "$sandbox/told" "$sandbox/got" \
		'len(there) > 20' 'loss == lsn == 0' ||
		complain "$ring: see above"
}

different_places_are_no_loss() {
	load apart
	signal_backups STOP
	damage 2 "${newest[3]}" "${newest[11]}" "${newest[12]}" "${newest[0]}"
	damage 3 "${newest[4]}" "${newest[7]}" "${newest[8]}" "${newest[9]}"
	killed 1
	signal_backups CONT
	judge 2 3
	# One of the two has followed, and had four of the other. Another ring may have had
	# records of these numbers, too.
	(($(cat "$sandbox"/[23].log |
		grep -c "'apart': record .* is repaired") == 4)) ||
		complain 'it was not mended'
	start 1
	await_primary whole
}

same_place_is_read_from_a_journal() {
	local bad
	load both
	bad=${newest[5]}
	signal_backups STOP
	damage 2 "$bad"
	damage 3 "$bad"
	killed 1
	signal_backups CONT
	judge 2 3
	grep -q "'both': record lsn $bad is repaired" "$sandbox"/[23].log ||
		complain 'it was not repaired'
	start 1
	await_primary whole
}

# damage_journal NODE LSN: the same records as damage(), on disk.
damage_journal() {
	python3 - "$sandbox/$1/journal.0" "$2" <<'END2' ||
import os
import re
import struct
import sys

with open(sys.argv[1], "r+b", buffering=0) as journal:
    data = journal.read()
    mark = re.escape(struct.pack("<QI", int(sys.argv[2]), 1))
    places = [m.start() for m in re.finditer(mark, data)
              if struct.unpack_from("<Q", data, m.start() + 16)[0] >> 31 == 1]
    for at in places:
        os.pwrite(journal.fileno(), bytes([data[at] ^ 1]), at)
    os.fsync(journal.fileno())
assert places
END2
		complain "nothing to damage in the journal of node $1"
}

same_place_is_named_and_waits() {
	local heir bad
	load same
	bad=${newest[5]}
	signal_backups STOP
	damage 2 "$bad"
	damage 3 "$bad"
	damage_journal 2 "$bad"
	damage_journal 3 "$bad"
	killed 1
	signal_backups CONT
	mv "$sandbox/1/journal.0" "$sandbox/kept"
	until_true "$READY_S" grep -q "'same' is halted: record lsn $bad is" \
		"$sandbox/2.log" "$sandbox/3.log" || complain 'it is not named'
	heir=2
	ring_is 2 'r["role"] == "heir"' || heir=3
	ring_is "$heir" "r['damaged_lsn'] == $bad" || complain 'it is not shown'
	(inside timeout "$LOOK_S" "$petal" recover --dir "$sandbox/$heir" same) \
		>"$sandbox/answer" 2>&1 || :
	grep -q "record lsn $bad is damaged" "$sandbox/answer" ||
		complain "petal recover says: $(cat "$sandbox/answer")"
	# With neither memory nor disk of it the third one is no help.
	start 1
	until_true "$READY_S" grep -q "lsn $bad is .* of the 3 members" \
		"$sandbox/$heir.log" || complain 'the third is not asked'
	killed 1
	rm "$sandbox/1/journal.0"
	mv "$sandbox/kept" "$sandbox/1/journal.0"
	start 1
	judge 1 2 3
	grep -q "'same': record lsn $bad is repaired" "$sandbox/$heir.log" ||
		complain 'it does not say so'
	await_primary whole
}

# Messages that wait go into the bases from the journal, and not from memory. So what went bad in
# memory since, at a backup and at the primary, is no loss.
who_waits_is_safe_on_disk() {
	local busy node
	load waits
	damage 1 "${newest[3]}"
	damage 2 "${newest[5]}"
	(inside "$client" make "$sandbox/1" busy) || complain 'cannot make a ring'
	(inside timeout "$ROUND_S" "$client" load busy disk2 1 \
		"$sandbox"/[1-3]) >"$sandbox/busy" 2>"$sandbox/errors" &
	busy=$!
	for node in 1 2 3; do
		until_true "$ROUND_S" status_is "$node" 's["journal"]["moved_bytes"] > 0' ||
			complain "node $node moves nothing"
	done
	kill -TERM "$busy" 2>/dev/null || :
	wait "$busy" 2>/dev/null || :
	killed 1 2 3
	start_all
	await_primary whole
	judge 1 2 3
}

start_all
who_waits_is_safe_on_disk
different_places_are_no_loss
same_place_is_read_from_a_journal
same_place_is_named_and_waits
end 1 2 3

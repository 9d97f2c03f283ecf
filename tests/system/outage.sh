#!/bin/bash
# The power goes everywhere: every petald and every client killed at once, under
# load, and with them all shared memory. What was acknowledged at disk2 is there
# when any two disks are back, once, in order; and what took a message for good
# stays. Also a disk that is damaged, and one that is alone.
#
# unit/fabric/outage_test.c has more scenes, and shows that a waiting ring stays closed.
# unit/fabric/brim_test.c has messages that wait while another ring fills the journal many times.
#
#   tests/system/outage.sh PETAL CLIENT
#
# Harder: ROUNDS=20 (of two disks); LOAD_S=5.

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
client=${2:?the program of system/outage.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE='failback_ms = 0' # A failback would end a slow drain.
ROUNDS=${ROUNDS:-1}
LOAD_S=${LOAD_S:-0.3}
LIMIT_S=240

# load RING: makes it, and puts and takes there. The client is in $client_pid.
load() {
	local told=$sandbox/$1.told
	await_made inside "$client" make "$sandbox/1" "$1"
	start_load "$client" "$told" "$1" disk2 1 "$sandbox"/{1,2,3}
	sleep "$LOAD_S"
	until_true "$READY_S" is_ahead "$told" 0 || complain "no message waits in $1"
}

# They stop first, because a process that outlives its petald notes how much is lost.
power_off() {
	local pids
	mapfile -t pids < <(running)
	kill -STOP "${pids[@]}" 2>/dev/null || :
	kill -KILL "${pids[@]}" 2>/dev/null || :
	killed 1 2 3
	wait "$client_pid" 2>/dev/null || :
	until_true "$READY_S" nobody_runs || fail "somebody runs on"
	echo "--- power off" | tee -a "$sandbox"/{1,2,3}.log >/dev/null
}

# drain RING NODE...: what is there, from whoever is its primary by now.
drain() {
	local ring=$1 node dirs=()
	shift
	for node in "$@"; do
		dirs+=("$sandbox/$node")
	done
	(inside timeout "$LIMIT_S" "$client" drain "$ring" "${dirs[@]}") \
		>"$sandbox/$ring.got" 2>"$sandbox/errors" ||
		complain "nothing to drain from $ring: $(cat "$sandbox/errors")"
}

# judge RING: what was told before beside what is there now.
judge() {
	python3 "$here/judge.py" "$sandbox/$1.told" "$sandbox/$1.got" \
		'done and len(put) > len(tried)' 'in_order(there)' \
		'loss > 1 and lsn > len(put)' ||
		complain "$1 after the power was off: see above"
}

# all_are_in RING: until its primary has two members that vote.
all_are_in() {
	ring=$1 await_primary whole
}

# any_two_disks_are_enough ROUND: in round 0, node 1 comes late.
any_two_disks_are_enough() {
	local ring=pair-$1 late=$(($1 % 3 + 1))
	local pair=($((late % 3 + 1)) $(((late + 1) % 3 + 1)))
	load "$ring"
	power_off
	start "${pair[@]}"
	drain "$ring" "${pair[@]}"
	judge "$ring"
	start "$late"
	all_are_in "$ring"
}

# recovers RING NODE WORD [OPTION]: what petal recover answers; sets $status.
says_of_recovery() {
	status=0
	(inside timeout "$LIMIT_S" "$petal" recover --dir "$sandbox/$2" \
		"${@:4}" "$1") >"$sandbox/answer" 2>&1 || status=$?
	grep -qF -- "$3" "$sandbox/answer"
}

# A node that starts may cause an election, during which petal recover only tells of that.
has_elected() {
	says_of_recovery "$@" || ! grep -q 'they elect a leader within seconds' "$sandbox/answer"
}

recovers() {
	until_true "$READY_S" has_elected "$@" && grep -qF -- "$3" "$sandbox/answer" ||
		complain "petal recover does not say '$3':" "$(cat "$sandbox/answer")"
}

# Flips a byte in the payload of a batch that the newest header calls durable and needed. Just after
# a renewal, only a few batches are needed, and petald does not read the others.
damage() {
	python3 - "$1/journal.0" <<'END'
import fcntl
import struct
import sys

with open(sys.argv[1], "r+b") as file:
    # Writes of io_uring outlive a killed process, and keep its lock until they have landed.
    fcntl.flock(file, fcntl.LOCK_EX)
    data = file.read()
    offsets = dict(struct.unpack_from("<QQ", data, at + 32)
                   for at in range(32768, len(data), 4096) if data.startswith(b"\x11jpbatch", at))
    durable, oldest = struct.unpack_from("<QQ", data, offsets[max(offsets)] + 72)
    # Follow the chain from its newest durable batch, because the file also has dropped ones.
    sequence, at = durable, offsets[durable]
    needed = []
    while sequence >= oldest:
        is_note, = struct.unpack_from("<I", data, at + 12)
        if not is_note:
            needed.append((sequence, at))
        sequence, at = struct.unpack_from("<QQ", data, at + 48)
    sequence, at = needed[len(needed) // 2]
    # A batch of whole pages has no payload in its header's block.
    byte = at + (256 if any(struct.unpack_from("<II", data, at + 160)) else 4096)
    file.seek(byte)
    file.write(bytes([data[byte] ^ 1]))
print(sequence, at)
END
}

damaged_journal_is_named_and_filled_anew() {
	local sequence at file round
	start_all
	load bad
	power_off
	read -r sequence at < <(damage "$sandbox/2")
	cp "$sandbox/2/journal.0" "$sandbox/before"
	start 2
	local place="batch $sequence,.* byte $at;.* lsn [0-9]+ to [0-9]+ of ring id"
	until_true "$READY_S" grep -qE "journal.0' is damaged: $place" \
		"$sandbox/2.log" || complain "damaged batch $sequence at byte $at is not named"
	# From the first batch on: what lies before is tried at each opening.
	cmp -i 32768 "$sandbox/before" "$sandbox/2/journal.damaged" ||
		complain 'it is not kept as it was'
	# A new one has no say; with the two others, it is filled.
	start 1
	until_true "$READY_S" says_of_recovery bad 1 'two disks are needed' ||
		complain "petal recover says: $(cat "$sandbox/answer")"
	((status == 1)) || complain 'petal recover found nothing wrong'
	(inside timeout "$LOOK_S" "$petal" status --dir "$sandbox/2") \
		>"$sandbox/answer" && complain 'nothing is said to be wrong'
	grep -q 'a DAMAGED journal is kept' "$sandbox/answer" ||
		complain "petal status says: $(cat "$sandbox/answer")"
	# While one is kept, another one is not put over it.
	killed 2
	cp "$sandbox/before" "$sandbox/2/journal.0"
	start 2
	for file in journal.damaged journal.damaged.2; do
		cmp -i 32768 "$sandbox/before" "$sandbox/2/$file" || complain "$file is not kept"
	done
	start 3
	drain bad 1 2 3
	judge bad
	# A ring that opens after the confirmation reports a loss of its own.
	all_are_in bad
	ring=bad await 2 'r["state"] == "open"'
	# The ring has lost messages below disk2, which the damaged journal may have.
	[[ -e $sandbox/2/journal.damaged ]] || complain 'it is deleted before the loss is confirmed'
	(inside timeout "$LOOK_S" "$petal" recover --confirm-loss --dir "$sandbox/2") \
		>"$sandbox/answer"
	until_true "$READY_S" test ! -e "$sandbox/2/journal.damaged" ||
		complain 'it is kept for ever'
	[[ ! -e $sandbox/2/journal.damaged.2 ]] || complain 'the second one is kept for ever'
	# Now it has a say: with it and one more the next outage is over.
	for ((round = 0; round < ROUNDS; round++)); do
		any_two_disks_are_enough "$round"
	done
	end 1 2 3
}

# disks_have RING LEVEL: until all that node 1, its primary, has accepted is at disk2, or disk3.
disks_have() {
	ring=$1 await 1 "r['levels']['$2'] >= r['levels']['local']"
}

# One disk goes on by an operator's word alone. Here it has what was
# acknowledged, for the load had ended before the power did.
one_disk_waits_for_an_operator() {
	start_all
	load alone
	kill -TERM "$client_pid"
	wait "$client_pid" 2>/dev/null || :
	disks_have alone disk3
	power_off
	rm "$sandbox/2/journal.0"
	start 1
	recovers alone 1 'registry has no leader'
	start 2
	until_true "$READY_S" says_of_recovery alone 1 'two disks are needed' ||
		complain "petal recover says: $(cat "$sandbox/answer")"
	recovers alone 1 'ring alone is open here' --accept-loss
	((status == 0)) || complain "--accept-loss: exit $status"
	grep -q 'an operator accepts the loss' "$sandbox/1.log" ||
		complain 'it is not in the log'
	drain alone 1 2
	judge alone
	start 3
	all_are_in alone
	recovers alone 1 'nothing to recover'
	((status == 0)) || complain 'petal recover finds something wrong'
	end 1 2 3
}

# The petalds are killed, all at once and under load, while their hosts go on: then it is
# known how much is lost. Of a ring at rest that is nothing.
how_much_is_lost_is_known() {
	local ring
	start_all
	load resting
	kill -TERM "$client_pid"
	wait "$client_pid" 2>/dev/null || :
	disks_have resting disk3
	load known
	killed 1 2 3
	end_load
	start 1 2 3
	ring=resting
	await 1 'r["served"] and r["epoch"] > 1 and "loss" not in r'
	ring=known
	await 1 'r["served"] and r["epoch"] > 1'
	await 1 '"loss" not in r or r["loss"]["most"] > 0'
	end 1 2 3
}

run_cases one_disk_waits_for_an_operator how_much_is_lost_is_known \
	damaged_journal_is_named_and_filled_anew

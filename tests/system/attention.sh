#!/bin/bash
# What petal says, and ends with, when a node needs attention: a registry that has stopped, a
# journal that is full, a member that has not caught up yet. A stand-in answers for petald.
#
#   tests/system/attention.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=60 # ends a hang only
dir=$sandbox/node
mkdir "$dir"

# answers CHANGE: a stand-in for petald that is well but for this, a Python statement.
answers() {
	(inside "$python" -S - "$dir/petald.sock" "$1" <<-'END'
		import json, os, socket, sys
		journal = {"engine": "posix", "direct": True, "used_bytes": 1 << 20,
		           "capacity_bytes": 63 << 20, "batches": 5, "full": False,
		           "frozen": False, "damaged_kept": False, "engine_reason": "it was chosen"}
		registry = {"awaited": [], "joins": 0, "leader": 1, "failed": 0}
		members = [{"node": 1, "state": "self"}, {"node": 2, "state": "in"},
		           {"node": 3, "state": "in"}]
		role, name, served, time = "primary", "a", True, {"time_ms": 1}
		peers = []
		exec(sys.argv[2])
		ring = {"name": "r", "role": role, "primary": 1, "state": "open",
		        "served": served, "epoch": 1, "members": members, "queues": []}
		node = {"node": 1, "name": name, "domain": "x", "address": "y", "up": True}
		answer = {"ok": True, "node": 1, "name": "a", "nodes": [node, *peers],
		          "members": {}, "wire": {}, "registry": registry, "journal": journal,
		          "complete": True, "rings": [ring], **time}
		if os.path.exists(sys.argv[1]):
		    os.unlink(sys.argv[1])
		server = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
		server.bind(sys.argv[1])
		server.listen()
		for _ in range(2):
		    one = server.accept()[0]
		    while request := one.recv(65536):
		        request = json.loads(request)
		        answer["id"] = request["id"]
		        one.send(json.dumps(answer).encode())
	END
	) &
	stand_in=$!
	until_true "$LIMIT_S" python3 -c '
import os, sys
sys.exit(not any(line.endswith(sys.argv[1] + "\n") and line.split()[3] == "00010000"
                 for line in open("/proc/net/unix")))' "$dir/petald.sock" ||
		fail 'the stand-in does not answer'
}

# expect STATUS RINGS TEXT: what petal and petal rings end with, and a line of petal's.
expect() {
	local status=0 rings=0
	(inside timeout "$LIMIT_S" "$petal" --dir "$dir") &>"$sandbox/said" || status=$?
	(inside timeout "$LIMIT_S" "$petal" rings --dir "$dir") >/dev/null || rings=$?
	wait "$stand_in"
	((status == $1 && rings == $2)) ||
		fail "petal ends with $status, petal rings with $rings: $(cat "$sandbox/said")"
	grep -qF -- "$3" "$sandbox/said" || fail "expected '$3': $(cat "$sandbox/said")"
}

answers pass
expect 0 0 '1 of 63 MiB in use, 5 batches'
answers 'time = {}'
expect 1 1 'the node runs a release before 0.5.0: upgrade it'
answers 'journal["full"] = True'
expect 1 1 '5 batches, FULL: levels disk2 and disk3 wait'
answers 'journal["refuses"] = True'
expect 1 1 '5 batches, FULL: new messages wait'
answers 'journal.update(refuses=True, disk_lacks_bytes=5 << 20)'
expect 1 1 'free 5 MiB more on its disk'
answers 'journal.update(hung=True, hung_ns=12 * 10 ** 9)'
expect 1 1 '5 batches, HUNG: no write has ended for 12 s'
answers 'members[1]["disk"] = "failed"'
expect 1 1 'node 2 in (disk failed)'
answers 'peers = [{"node": 2, "name": "b", "up": False, "refused": "its release is too old"}]'
expect 1 0 'node b is refused, because its release is too old'
answers 'served = False'
expect 1 1 'CLOSED until enough members have the records of the primary'
answers 'role, served = "backup", False'
expect 1 1 "'petal recover --dir $dir r' says what"
answers 'name = "a\x1b[2Jb"'
expect 0 0 'a?[2Jb'
answers 'registry.update(failed=-28, joins=True, leader=0)'
expect 1 1 'registry STOPPED on this node: No space left on device'
answers 'members[2]["state"] = "catching up"'
expect 1 1 '3 catching up'
answers 'members[2]["state"] = "away"'
expect 1 1 '3 away'

# Another node leads the ring, and says how it sees the members. Or it does not answer.
backup='role = "backup"
for member in members[1:]: member["state"] = "up"
'
seen='for member in members: member["at_primary"] = "in"
'
answers "$backup$seen"
expect 0 0 'members node 1 self, node 2 in, node 3 in'
answers "$backup${seen}members[2]['at_primary'] = 'catching up'"
expect 1 1 'members node 1 self, node 2 in, node 3 catching up'
answers "$backup${seen}members[0]['at_primary'] = 'catching up'"
expect 1 1 'members node 1 self (catching up), node 2 in, node 3 in'
answers "$backup${seen}members[2]['at_primary'] = 'away'"
expect 1 1 'members node 1 self, node 2 in, node 3 away'
answers "$backup"
expect 1 1 'node 1 is the primary, and has not said yet which members are in'

nothing_left 'the end'
echo 'attention: petal says what is wrong, and ends with 1'

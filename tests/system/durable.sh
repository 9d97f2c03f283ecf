#!/bin/bash
# Three nodes, as an operator runs them: the example against a durable ring,
# what petal says of it, a backup killed and back, a primary that comes back
# without its memory and finds another in its place, an orderly end; and what petald refuses to start with.
#
#   tests/system/durable.sh PETAL EXAMPLE CLIENT

set -euo pipefail

petal=${1:?the petal program}
example=${2:?the program of examples/03-durable.c}
client=${3:?the program of system/churn.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=240
NODES_MORE='stall_ms = 300'
count_complaints
same_host=(--allow-same-host)

# Asks a node to end: exit 0, and no socket.
stop() {
	local status=0
	[[ -S $sandbox/$1/petald.sock ]] || complain "node $1 has no socket"
	kill -TERM "${pid_of[$1]}"
	wait "${pid_of[$1]}" || status=$?
	((status == 0)) || complain "node $1 ended with $status"
	[[ ! -e $sandbox/$1/petald.sock ]] ||
		complain "node $1 left its socket"
}

# look NODE COMMAND...: petal's answer in $sandbox/answer, its exit code here.
look() {
	local node=$1
	shift
	(inside timeout "$LIMIT_S" "$petal" "$@" --dir "$sandbox/$node") \
		>"$sandbox/answer" 2>"$sandbox/errors"
}

says() {
	grep -qE -- "$1" "$sandbox/answer" ||
		complain "expected '$1' in: $(cat "$sandbox/answer")"
}

# answers NODE JSON WORD: the answer contains the word.
answers() {
	local answer
	answer=$(ask "$1" "$2")
	[[ $answer == *"$3"* ]] ||
		complain "node $1, asked $2, answers $answer, not $3"
}

# members NODE RING STATE...: as petal rings --json has them, in any order.
members() {
	local node=$1 ring=$2
	shift 2
	# 1 says that a member is away, which may be what is expected.
	look "$node" rings --json || (($? == 1)) || return 1
	python3 - "$sandbox/answer" "$ring" "$@" <<'END'
import json
import sys

with open(sys.argv[1], encoding="utf-8") as file:
    rings = json.load(file)["rings"]
found = [sorted(member["state"] for member in ring["members"])
         for ring in rings if ring["name"] == sys.argv[2]]
sys.exit(0 if found == [sorted(sys.argv[3:])] else 1)
END
}

# It has as many queues as a ring may have.
make_ring='{"op": "ring-create", "name": "kept", "data_bytes": 1048576,
	"queues": ['$(printf '{"name": "q%d", "slots": 2, "lease_ns": 1000000000}, ' {1..23})'
		{"name": "q", "lease_ns": 1000000000}]}'

# The registry may still be electing, and the nodes meeting.
ring_is_made() {
	[[ $(ask 1 "$make_ring") == *'"ok":true'* ]]
}

example_runs() {
	local status=0 step
	(inside timeout "$LIMIT_S" "$example" "$sandbox/1") \
		>"$sandbox/answer" 2>"$sandbox/errors" || status=$?
	((status == 0)) || {
		complain "the example: exit $status:" \
			"$(cat "$sandbox/answer" "$sandbox/errors")"
		return
	}
	for step in attach request create open send abort publish outcome \
		release forward await own worker clerk drain list delete; do
		says "^$step "
	done
	# The seventh, unless the primary had to add some of its own.
	says '^send +disk3 +lsn ([7-9]|[1-9][0-9]+) '
}

status_shows_three_nodes_and_no_rings() {
	until_true "$READY_S" look 1 status ||
		complain "petal status: $(cat "$sandbox/errors")"
	says '^3 +n3 +rack-3 +127.0.0.1:[0-9]+ +up$'
	says '^journal  '
	says '^no rings$'
	until_true "$READY_S" look 1 status --json || complain "petal status --json"
	python3 - "$sandbox/answer" <<'END' || complain "status --json is wrong"
import json
import sys

with open(sys.argv[1], encoding="utf-8") as file:
    status = json.load(file)
assert [n["up"] for n in status["nodes"]] == [True] * 3, status["nodes"]
assert status["wire"]["provider"] == "tcp", status["wire"]
assert status["registry"]["leader"] in (1, 2, 3), status["registry"]
assert status["journal"]["batches"] > 0, status["journal"]
assert not status["journal"]["frozen"], status["journal"]
assert status["rings"] == [], status["rings"]
END
}

socket_refuses_what_makes_no_sense() {
	answers 1 '{"op": "hello", "version": 1, "id": 7}' '"id":7'
	answers 1 '{"op": "hello", "version": 3, "least": 2}' '"version":2'
	answers 1 '{"op": "hello", "version": 4, "least": 3}' '"error":-5001'
	answers 1 '{"op": "hello", "version": 1}' -5001
	answers 1 'not JSON' -5000
	answers 1 '{"op": "sing"}' 'no such operation'
	answers 1 '{"op": "ring-open", "name": "none"}' 'no such ring'
	local old='"op": "ring-open", "name": "none", "far": true, "relay": true, "front": false'
	answers 1 "{$old, \"patient\": false}" 'library is older than 0.5.0'
	logged 1 'library is older than 0.5.0'
	answers 1 "{$old, \"patient\": false, \"shards\": true}" 'no such ring'
	answers 1 '{"op": "ring-create", "name": "a b"}' 'expected a ring'
	answers 1 '{"op": "ring-create", "name": "a", "data_bytes": 65537}' \
		'power of two'
	answers 1 "${make_ring//\"q\"/\"a\/b\"}" 'ASCII letters'
	answers 1 '{"op": "ring-create", "name": "a", "data_bytes": 65536,
		"queues": [{"name": "q", "lease_ns": 1},
			   {"name": "q", "lease_ns": 1}]}' 'name of its own'
}

# Whoever has it open is told by its completion fd, and is not in the way of
# the next ring of that name.
ring_deleted_elsewhere_ends_where_it_is_open() {
	until_true "$READY_S" ring_is_made || fail "cannot make a ring"
	python3 - "$sandbox/1/petald.sock" "$sandbox/2/petald.sock" \
		"$make_ring" <<'END' || complain "deleted elsewhere: see above"
import json
import select
import socket
import sys
import time


def connect(path):
    s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    s.settimeout(120)
    s.connect(path)
    return s


def ask(s, text):
    s.send(text.encode())
    data, fds, _, _ = socket.recv_fds(s, 65536, 4)
    return json.loads(data), fds


here, there = connect(sys.argv[1]), connect(sys.argv[2])
make = sys.argv[3]
opened, fds = ask(here, '{"op": "ring-open", "name": "kept"}')
assert opened["ok"] and len(fds) == 3, opened
delete = '{"op": "ring-delete", "name": "kept"}'
assert ask(here, delete)[0]["error"] == -16
end = time.monotonic() + 120
# The other node's registry may hear of the ring a little later.
while not (gone := ask(there, delete)[0])["ok"] and time.monotonic() < end:
    assert gone["error"] == -2, gone
assert gone["ok"], gone
assert select.select([fds[2]], [], [], 120)[0], "nobody was told"
end = time.monotonic() + 120
while not (made := ask(here, make)[0])["ok"] and time.monotonic() < end:
    pass
assert made["ok"], made
assert ask(here, delete)[0]["ok"]
END
}

# Each change of a ring waits for the registry, so four clients share the rounds.
rings_come_and_go_beside_others() {
	local name pid clients=()
	for name in a b c d; do
		limited "$client" "$sandbox/1" brief "$name" 10 &
		clients+=($!)
	done
	for pid in "${clients[@]}"; do
		wait "$pid" || complain 'rings that come and go: see above'
	done
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1") \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
}

close_of_a_deleted_ring_leaves_its_name_alone() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" again "$sandbox/2") \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
}

record_larger_than_a_ring_is_refused() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" short) \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
}

taker_cannot_change_its_message() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" write) \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
}

# surely NODE MEANWHILE JSON...: asks until each is done, or has been meanwhile: a busy petald may
# have done it and answer that it does not know. Prints how many are.
surely() {
	python3 - "$sandbox/$1/petald.sock" "${@:2}" <<'END'
import json
import socket
import sys
import time

done = 0
with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as s:
    s.settimeout(120)
    s.connect(sys.argv[1])
    for request in sys.argv[3:]:
        end, again = time.monotonic() + 60, False
        while time.monotonic() < end:
            s.send(request.encode())
            answer = json.loads(s.recv(65536))
            if answer["ok"] or again and answer["error"] == int(sys.argv[2]):
                done += 1
                break
            print(request, answer, file=sys.stderr)
            again = again or answer["error"] != int(sys.argv[2])
            time.sleep(0.1)
sys.stdout.write(f"{done}\n")  # one write, because several of these share a pipe
END
}

# in_five_parts MEANWHILE JSON...: the same at node 1, by five connections at once.
in_five_parts() {
	local first
	for first in 2 15 28 41 54; do
		surely 1 "$1" "${@:first:13}" &
	done | xargs
}

# More rings and queues than release 0.2.0 allows; their list has two pages.
cluster_has_so_many_rings() {
	local queues='' n made=() gone=()
	for n in 1 2 3 4 5 6 7 8; do
		queues+=",{\"name\": \"q$n\", \"slots\": 2, \"lease_ns\": 1}"
	done
	for ((n = 0; n < 65; n++)); do
		made+=('{"op": "ring-create", "name": "many'"$n"'",
			"data_bytes": 65536, "queues": ['"${queues:1}"']}')
		gone+=('{"op": "ring-delete", "name": "many'"$n"'"}')
	done
	[[ $(in_five_parts -17 "${made[@]}") == '13 13 13 13 13' ]] ||
		complain "65 rings cannot be made"
	# The status of the command tells whether all members are in already.
	look 1 status --json || :
	[[ $(python3 -c 'import json, sys
print(len(json.load(sys.stdin)["rings"]))' <"$sandbox/answer") == 65 ]] ||
		complain "status of 65 rings: $(cat "$sandbox/errors")"
	[[ $(in_five_parts -2 "${gone[@]}") == '13 13 13 13 13' ]] ||
		complain "65 rings cannot be deleted"
}

rested() {
	awk '{print $14 + $15}' "/proc/${pid_of[1]}/stat"
}

# 100 ticks a second: a quarter of one CPU is far more than what is needed.
rests_for_a_second() {
	local before
	before=$(rested)
	sleep 1
	(($(rested) - before < 25))
}

# At first the members get the ring. One that spins never rests.
shortest_lease_does_not_spin() {
	answers 1 "${make_ring//1000000000/1}" '"ok":true'
	until_true 30 rests_for_a_second || complain "a lease of 1 ns keeps a CPU"
	answers 1 '{"op": "ring-delete", "name": "kept", "discard": true}' '"ok":true'
}

# A node that is killed when a ring has been deleted finds the ring's batches in
# its journal, but no ring: they are let go with the next batch.
batches_of_a_deleted_ring_are_let_go() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" leave) \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
	answers 1 '{"op": "ring-delete", "name": "left", "discard": true}' '"ok":true'
	until_true "$READY_S" node_has_no_rings 3 ||
		fail "node 3 does not hear of a deletion"
	kill -KILL "${pid_of[3]}"
	wait "${pid_of[3]}" 2>/dev/null || :
	start 3
	until_true "$READY_S" next_batch_frees 3 ||
		complain "a deleted ring is still in the journal of node 3"
}

node_has_no_rings() {
	look "$1" rings && grep -q '^no rings$' "$sandbox/answer"
}

next_batch_frees() {
	until_true "$READY_S" ring_is_made || fail "cannot make a ring"
	answers 1 '{"op": "ring-delete", "name": "kept", "discard": true}' '"ok":true'
	look "$1" status --json || (($? == 1)) || return 1
	python3 - "$sandbox/answer" <<'END'
import json
import sys

with open(sys.argv[1], encoding="utf-8") as file:
    sys.exit(json.load(file)["journal"]["used_bytes"] > 32768)
END
}

rings_show_their_members() {
	until_true "$READY_S" ring_is_made || fail "cannot make a ring"
	answers 2 "$make_ring" -17
	until_true "$READY_S" members 1 kept self in in ||
		fail "its members are never in: $(cat "$sandbox/answer")"
	until_true "$READY_S" look 1 rings ||
		complain "petal rings: $(cat "$sandbox/errors")"
	says '^ring kept: .* this node is the primary, members .*node 1 self'
	says '^  q +0 +0 +0 +0 +0 +0 +0$'
	until_true "$READY_S" members 3 kept up up self ||
		complain "a backup's look: $(cat "$sandbox/answer")"
	answers 2 '{"op": "ring-open", "name": "kept"}' 'primary is node 1'
	answers 2 '{"op": "ring-open", "name": "kept", "far": true}' \
		"[node 1] of petald.conf has no 'clients'"
}

stopped_producer_holds_back_for_a_while_only() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" stop) \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
	grep -q "goes on in epoch 2 without a record that process [1-9]" \
		"$sandbox/1.log" || complain "node 1 does not say who stopped"
}

slow_producer_keeps_its_claim() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" slow 1000) \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
}

mad_process_costs_a_failover() {
	(inside timeout "$LIMIT_S" "$client" "$sandbox/1" mad \
		"$sandbox/2" "$sandbox/3") \
		2>"$sandbox/errors" || complain "$(cat "$sandbox/errors")"
	grep -q "ring 'mad' is halted" "$sandbox/1.log" ||
		complain "node 1 does not say that its memory is spoilt"
}

killed_backup_comes_back_in() {
	kill -KILL "${pid_of[3]}"
	wait "${pid_of[3]}" 2>/dev/null || :
	until_true "$READY_S" members 1 kept self in away ||
		fail "nobody misses a killed backup"
	! look 1 rings || complain "petal rings finds nothing wrong"
	says '3 away'
	! look 1 status || complain "petal status finds nothing wrong"
	says '^3 .* GONE$'
	start 3
	until_true "$READY_S" members 1 kept self in in ||
		fail "a killed backup does not come back: $(cat "$sandbox/answer")"
	until_true "$READY_S" look 1 rings ||
		complain "petal rings does not see it back"
	example_runs
}

open_ring='{"op": "ring-open", "name": "kept"}'

opens_elsewhere() {
	[[ $(ask 2 "$open_ring")$(ask 3 "$open_ring") == *'"ok":true'* ]]
}

# The registry of node 1 may hear of the new epoch later than the others.
names_the_primary() {
	[[ $(ask 1 "$open_ring") == *'primary is node'* ]]
}

primary_without_its_memory_is_followed_by_another() {
	stop 1
	start 1
	until_true "$READY_S" opens_elsewhere ||
		complain "nobody followed: $(cat "$sandbox"/?.log)"
	until_true "$READY_S" members 1 kept self up up ||
		complain "the ring is not known: $(cat "$sandbox/answer")"
	until_true "$READY_S" names_the_primary || complain "node 1 says $(ask 1 "$open_ring")"
	answers 1 '{"op": "ring-delete", "name": "kept", "discard": true}' '"ok":true'
	answers 1 '{"op": "ring-delete", "name": "kept"}' 'no such ring'
	example_runs
}

# refused WHAT WORD [NODE]: a node does not start, in one sentence of the word.
refused() {
	local what=$1 word=$2 node=${3:-1} status=0
	(inside timeout "$LIMIT_S" "$petald" --config "$sandbox/$node.conf" \
		"${same_host[@]}") \
		</dev/null >"$sandbox/answer" 2>"$sandbox/errors" || status=$?
	((status == 1)) || complain "$what: exit $status, not 1"
	(($(wc -l <"$sandbox/errors") == 1)) ||
		complain "$what: not one sentence: $(cat "$sandbox/errors")"
	grep -qF -- "$word" "$sandbox/errors" ||
		complain "$what: does not name '$word': $(cat "$sandbox/errors")"
	[[ ! -s $sandbox/answer ]] || complain "$what: spoke on stdout"
}

# mistaken WHAT WORD SED: the same with a changed configuration.
mistaken() {
	sed -i "$3" "$sandbox/1.conf"
	refused "$1" "$2"
	write_config 1
}

configuration_is_checked() {
	mistaken 'no section of its own' 'no [node N]' 's/^node = 1/node = 9/'
	mistaken 'node 0' "node is '0'" 's/^node = 1/node = 0/'
	mistaken 'no key' "'key'" '/^key/d'
	mistaken 'half a node' '[node 2]' '/^name = n2/d'
	mistaken 'two of one name' 'same name' 's/^name = n2/name = n3/'
	mistaken 'two fabric addresses' 'same fabric address' \
		"s/^fabric = .*:${ports[1]}/fabric = 127.0.0.1:${ports[2]}/"
	mistaken 'two registry addresses' 'same registry address' \
		"s/^registry = .*:${ports[4]}/registry = 127.0.0.1:${ports[5]}/"
	mistaken 'a small journal' journal_bytes \
		's/^journal_bytes.*/journal_bytes = 4K/'
	mistaken 'one beat' '2 to 1000' \
		's/^suspect_beats.*/suspect_beats = 1/'
	mistaken 'no line at all' 'line 3' 's/^node = 1/node/'
	mistaken 'a section of nothing' pearl 's/^\[node 2\]/[pearl]/'
	mistaken 'a provider of nothing' pigeon 's/^provider.*/provider = pigeon/'
	same_host=()
	mistaken 'members on one host' '--allow-same-host' ''
	same_host=(--allow-same-host)
}

# Nothing is changed by what is refused.
contents() {
	find "$sandbox/1" -type f -print0 | sort -z | xargs -0 cksum
}

key_is_for_its_owner_alone() {
	chmod 644 "$sandbox/key"
	refused 'a readable key' 'chmod 600'
	chmod 600 "$sandbox/key"
	mv "$sandbox/key" "$sandbox/good-key"
	refused 'no key file' "$sandbox/key"
	(
		umask 077
		echo short >"$sandbox/key"
	)
	refused 'half a key' 'hexadecimal'
	mv -f "$sandbox/good-key" "$sandbox/key"
}

directory_belongs_to_one_node_of_one_cluster() {
	refused 'a second petald' 'another petald holds it, process ' 2
	mistaken 'another cluster' "another cluster than 'other'" \
		's/^cluster.*/cluster = other/'
	mistaken 'another node' 'belongs to node 1' 's/^node = 1/node = 2/'
	contents | diff "$sandbox/before" - >&2 ||
		complain 'a refused node changed a file'
	mistaken 'other nodes' 'another list of nodes' \
		's/^\[node 3\]/[node 4]/'
}

wrong_starts_are_refused() {
	stop 1
	contents >"$sandbox/before"
	configuration_is_checked
	key_is_for_its_owner_alone
	directory_belongs_to_one_node_of_one_cluster
	start 1
}

# cluster FUNCTION...: runs them on three new nodes, and ends those.
cluster() {
	local step
	start_all
	for step; do
		"$step"
	done
	for step in 1 2 3; do
		stop "$step"
	done
	nothing_left "the end"
}

requests() {
	cluster example_runs status_shows_three_nodes_and_no_rings \
		socket_refuses_what_makes_no_sense ring_deleted_elsewhere_ends_where_it_is_open \
		close_of_a_deleted_ring_leaves_its_name_alone record_larger_than_a_ring_is_refused \
		taker_cannot_change_its_message shortest_lease_does_not_spin
}

many_rings() {
	cluster rings_come_and_go_beside_others cluster_has_so_many_rings \
		batches_of_a_deleted_ring_are_let_go
}

failures_and_refusals() {
	cluster stopped_producer_holds_back_for_a_while_only slow_producer_keeps_its_claim \
		mad_process_costs_a_failover rings_show_their_members killed_backup_comes_back_in \
		primary_without_its_memory_is_followed_by_another wrong_starts_are_refused
}

run_cases requests many_rings failures_and_refusals
((failures == 0)) || fail "$failures complaint(s)"

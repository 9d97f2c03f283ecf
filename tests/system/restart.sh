#!/bin/bash
# petald is killed and started again, and its memory has outlived it: a backup
# goes on as who it was, a primary follows by its memory, and of all three at once,
# under load, nothing is missing that was acknowledged from memory alone. Without
# its keeper a node is a new one, and says so.
#
#   tests/system/restart.sh PETAL MAKER CLIENT
#
# Harder: ROUNDS=20.

set -euo pipefail

petal=${1:?the petal program}
maker=${2:?the program of system/successor.c}
client=${3:?the program of system/outage.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

NODES_MORE=$'keep_memory_ms = 60000\nfailback_ms = 0' # A failback would end a slow drain.
NODES_BEATS=600 # Nodes that are stopped for a while stay connected.
LIMIT_S=600 # ends a hang only
ROUNDS=${ROUNDS:-2}

make_ring() {
	ring=$1
	await_made inside "$maker" make "$sandbox/1" "$ring" block mem2
	await_primary whole
}

# load LEVEL ROUND: until petald is gone, with what is told line by line.
load() {
	start_load "$client" "$sandbox/told" "$ring" "$1" "$2" "$sandbox"/[1-3]
	# judge wants as many.
	until_true "$READY_S" is_ahead "$sandbox/told" 100 ||
		complain 'too little load'
}

judge() {
	(inside timeout "$LIMIT_S" "$client" drain "$ring" "$sandbox"/[1-3]) \
		>"$sandbox/got" 2>"$sandbox/errors" || complain 'cannot drain'
	python3 "$here/judge.py" "$sandbox/told" "$sandbox/got" \
		'done and len(put) > 100' 'loss == 0' ||
		complain "$ring: see above"
	(inside "$maker" drop "$sandbox/1" "$ring") || complain 'no drop'
}

# run LEVEL: what a client has to say that goes on at whoever is the primary.
run() {
	[[ -p $sandbox/go ]] || mkfifo "$sandbox/go"
	: >"$sandbox/counts"
	(inside timeout "$LIMIT_S" "$maker" bursts "$1" "$ring" "$sandbox"/[1-3]) \
		<"$sandbox/go" >"$sandbox/counts" 2>"$sandbox/errors" &
	client_pid=$!
	exec 4>"$sandbox/go"
	until_true "$READY_S" grep -q '^primary' "$sandbox/counts" ||
		complain 'no load'
}

end_run() {
	exec 4>&-
	wait "$client_pid" || complain "it lost something: $(cat "$sandbox/counts")"
	tail -n 1 "$sandbox/counts"
	(inside "$maker" drop "$sandbox/1" "$ring") || complain 'no drop'
}

# is_resumed NODE INCARNATION: it is who it was, with the ring that it had.
is_resumed() {
	[[ $(status_of "$1" 's["incarnation"], s["memory"]["resumed_rings"]') == \
		"('$2', 1)" ]]
}

# resumes NODE: killed, and there again.
resumes() {
	local inc
	inc=$(status_of "$1" 's["incarnation"]')
	killed "$1"
	start "$1"
	until_true "$READY_S" is_resumed "$1" "$inc" ||
		complain "node $1 did not resume"
	await_primary whole
}

a_backup_goes_on_as_who_it_was() {
	make_ring backup
	run mem3
	local node
	for ((round = 1; round <= ROUNDS; round++)); do
		for node in 1 2 3; do
			! ring_is "$node" 'r["role"] == "backup"' ||
				resumes "$node"
		done
	done
	# Node 1 made the ring, and was not killed.
	[[ $(status_of 3 's["journal"]["by_trail"]') == True ]] ||
		complain 'the journal was searched'
	ring_is "$primary" 'r["epoch"] == 1' || complain 'an epoch has gone by'
	end_run
}

a_primary_follows_by_its_memory() {
	make_ring primary
	run mem2
	for ((round = 1; round <= ROUNDS; round++)); do
		resumes "$primary"
	done
	end_run
}

# Nothing is on a disk that would have to be: the level is mem2.
nothing_is_missing_when_all_are_killed() {
	for ((round = 1; round <= ROUNDS; round++)); do
		make_ring "all-$round"
		load mem2 1
		sleep 0.$((RANDOM % 9))
		killed 1 2 3
		end_load
		for node in 1 2 3; do
			launch "$node" || complain 'does not start'
		done
		await_primary whole
		judge
	done
}

without_its_keeper_a_node_is_new() {
	make_ring keeper
	run mem2
	local inc
	inc=$(status_of 3 's["incarnation"]')
	kill -KILL "$(status_of 3 's["memory"]["keeper"]')"
	until_true "$READY_S" status_is 3 'not s["memory"]["kept"]' ||
		complain 'it does not say that nothing is kept'
	killed 3
	start 3
	await_primary whole
	! is_resumed 3 "$inc" || complain 'it resumed'
	[[ $(status_of 3 's["incarnation"]') != "$inc" ]] || complain 'it is the same'
	end_run
}

# What was made while it was away has the name of what it remembers.
who_comes_back_first_hears_what_there_is() {
	local dropping
	make_ring anew
	kill -STOP "${pid_of[3]}"
	(inside "$maker" drop "$sandbox/1" "$ring") || complain 'no drop'
	await 1 'not rings'
	(inside "$maker" make "$sandbox/1" "$ring" block mem2) ||
		complain 'not made anew'
	killed 3
	kill -STOP "${pid_of[1]}" "${pid_of[2]}"
	start 3
	(inside "$maker" drop "$sandbox/3" "$ring") &
	dropping=$!
	sleep 0.5
	kill -CONT "${pid_of[1]}" "${pid_of[2]}"
	wait "$dropping" || complain 'it deletes what is no longer'
	await 1 'not rings'
}

start_all
who_comes_back_first_hears_what_there_is
a_backup_goes_on_as_who_it_was
a_primary_follows_by_its_memory
nothing_is_missing_when_all_are_killed
without_its_keeper_a_node_is_new
# They would hold what they have for a while.
for node in 1 2 3; do
	kill -TERM "$(status_of "$node" 's["memory"]["keeper"]')"
done
end 1 2 3

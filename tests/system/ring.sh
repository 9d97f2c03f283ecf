#!/bin/bash
# `petal ring` makes rings, lists and deletes them. A pipeline uses a ring that it made. A ring in
# which messages wait is only deleted with --yes, also if another host leads it. Mistakes get a
# sentence, and change nothing.
#
#   tests/system/ring.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$(dirname "${BASH_SOURCE[0]}")/nodes.sh"

# ring NODE ARGUMENT...: the command, at this node.
ring() {
	(inside timeout "$LIMIT_S" "$petal" ring "${@:2}" --dir "$sandbox/$1") \
		>"$sandbox/said" 2>&1
}

configure() {
	NODES_JOURNAL=$(($1 == 3 ? 8 : 16))M write_config "$1"
}

ring='jobs'
start_all configure
until_true "$READY_S" ring 1 create jobs --size 1M || complain "not made: $(cat "$sandbox/said")"
grep -q "ring jobs" "$sandbox/said" || complain "it says nothing: $(cat "$sandbox/said")"
await 1 'whole and [q["name"] for q in r["queues"]] == ["jobs", "dead"]'

# The pipeline that it prints works.
sed -n '/^\[pipeline\]/,$p' "$sandbox/said" >"$sandbox/jobs.pipeline"
(inside timeout "$LIMIT_S" "$petal" put "$sandbox/jobs.pipeline" jobs) \
	< <(seq 3) 2>"$sandbox/errors" || complain 'cannot put'

# With messages it stays, and another node counts them, too.
for node in 1 2; do
	refused_at "$node" "3 messages wait in ring 'jobs'" ring delete jobs
	refused_at "$node" '--yes' ring delete jobs
done
await 1 'whole'
(inside timeout "$LIMIT_S" "$petal" take --follow --count 3 "$sandbox/jobs.pipeline" jobs) \
	>"$sandbox/taken" 2>"$sandbox/errors" || complain 'cannot take'
cmp "$sandbox/taken" <(seq 3) || complain 'other messages came'
until_true "$LIMIT_S" ring 2 delete jobs || complain "not deleted: $(cat "$sandbox/said")"
until_true "$LIMIT_S" ring_is 1 'not rings' || complain 'it is still there'

# All that can be said of a ring; and messages that are given up on purpose.
ring 1 create pairs --size 256K --queue in --queue out --level mem3 ||
	complain "not made: $(cat "$sandbox/said")"
ring='pairs'
await 1 'whole and r["data_bytes"] == 256 << 10 and r["level"]["least"] == "mem3"'
await 1 '[q["name"] for q in r["queues"]] == ["in", "out", "dead"]'
sed -n '/^\[pipeline\]/,$p' "$sandbox/said" >"$sandbox/pairs.pipeline"
(inside timeout "$LIMIT_S" "$petal" put "$sandbox/pairs.pipeline" out) \
	<<<one 2>"$sandbox/errors" || complain 'cannot put'
grep -q ' at mem3$' "$sandbox/errors" || complain "a weaker level: $(cat "$sandbox/errors")"
until_true "$LIMIT_S" ring 3 list || complain "the list ends with 1: $(cat "$sandbox/said")"
grep -q '^ring pairs: ' "$sandbox/said" || complain 'it is not listed'
refused_at 1 "a ring of this name exists already" ring create pairs --size 1M
refused_at 1 "has no queue 'z'" ring create pairs --queue z
refused_at 1 "and not disk3" ring create pairs --level disk3
refused_at 1 "there is no ring 'pears'; did you mean 'pairs'?" ring delete pears --yes
ring 1 delete pairs --yes || complain "not deleted: $(cat "$sandbox/said")"

# A ring with all its queues has a pipeline file, too.
queues=()
for n in {1..23}; do
	queues+=(--queue "queue-number-$n")
done
ring 1 create wide --size 256K "${queues[@]}" || complain "not made: $(cat "$sandbox/said")"
sed -n '/^\[pipeline\]/,$p' "$sandbox/said" >"$sandbox/wide.pipeline"
(inside timeout "$LIMIT_S" "$petal" put "$sandbox/wide.pipeline" queue-number-23) \
	<<<one 2>"$sandbox/errors" || complain 'cannot put'
ring 1 delete wide --yes || complain "not deleted: $(cat "$sandbox/said")"

# Mistakes.
refused_at 1 "there is no command 'crate'; did you mean 'create'?" ring crate jobs
verbs='create, resize, level, split, move, keep, follow, unfollow, limit, encryption, purge,'
verbs+=' remove, delete or list'
refused_at 1 "no command 'jobs'; expected $verbs" ring jobs
refused_at 1 'expected the name of a ring' ring create
refused_at 1 "'more' is not expected" ring create jobs more
refused_at 1 "--size is '3M', expected a power of two" ring create jobs --size 3M
refused_at 1 "half of the journal of node 'n1'" ring create jobs --size 1G
refused_at 1 "half of the journal of node 'n3'" ring create jobs --size 4M
refused_at 1 "--queue is 'a,b', expected" ring create jobs --queue a,b
refused_at 1 "--queue is 'a', expected it only once" ring create jobs --queue a --queue a
refused_at 1 "--queue is 'dead', expected another name" ring create jobs --queue dead
refused_at 1 "--queue is 'dead', expected another name" ring create dead
refused_at 1 "--level is 'disc2', expected mem2, mem3, disk2 or disk3" \
	ring create jobs --level disc2
refused_at 1 "1 to 31 letters" ring create 'my jobs'
(inside "$petal" rings --dir "$sandbox/1") >"$sandbox/said" || complain 'not well'
grep -q 'no rings' "$sandbox/said" || complain 'a mistake made a ring'
end 1 2 3
echo 'ring: rings are made, listed and deleted'

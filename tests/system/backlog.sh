#!/bin/bash
# Producers at disk2 fill more rings than two of the three disks have room for, all at once. The
# producers are stopped and told why. Workers can still empty all queues at disk2, although their
# results are longer.
#
#   tests/system/backlog.sh PETAL

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

RINGS=6
LINES_EACH=150 # about as much as a ring takes

# holds EXPRESSION: of the status of node 1, whose journal is large.
holds() {
	status_is 1 "(lambda full: $1)([sorted(r.get('full_journals', [])) for r in s['rings']])"
}

# more_come RING COUNT
more_come() {
	limited "$petal" take "$sandbox/$1" out >>"$sandbox/$1.taken" 2>"$sandbox/$1.errors"
	(($(wc -l <"$sandbox/$1.taken") > $2))
}

# all_come RING: a busy disk makes this slow, so the limit applies to each step.
all_come() {
	local count=0
	while ((count < LINES_EACH)); do
		until_true "$LIMIT_S" more_come "$1" "$count" || return
		count=$(wc -l <"$sandbox/$1.taken")
	done
}

configure() {
	NODES_JOURNAL=$(($1 == 1 ? 32 : 5))M write_config "$1"
}

start_all configure

for ((i = 1; i <= RINGS; i++)); do
	limited "$petal" ring create "r$i" --size 2M --queue in --queue out --level disk2 \
		--dir "$sandbox/1" >"$sandbox/r$i" 2>"$sandbox/r$i.said"
	cat >>"$sandbox/r$i" <<-'END'

		[worker w]
		take = in
		put = out
		kept = yes
		command = sed -u 's/.*/&&/'
	END
done

# As after an upgrade on a full disk, the bases get only a part of their reserve.
for node in 2 3; do
	stops "$node"
	rm "$sandbox/$node/bases.0"
	(
		inside prlimit --fsize=$((6 << 20)):unlimited "$petald" \
			--config "$sandbox/$node.conf" --allow-same-host
	) 2>>"$sandbox/$node.log" </dev/null &
	pid_of[$node]=$!
	until_true "$READY_S" status_is "$node" 's["journal"]["bases_lack_bytes"] > 0' ||
		complain "node $node lacks nothing"
	until_true "$READY_S" all_are_up || complain "node 1 does not see node $node"
done
limited "$petal" ring create more --size 1M --queue in --dir "$sandbox/1" 2>"$sandbox/errors" &&
	complain 'a ring is created without its reserve'
grep -q "the disk of node 'n[23]' is too full for this ring" "$sandbox/errors" ||
	complain "the refusal names no disk: $(cat "$sandbox/errors")"

# The last ones are so long that the rings have to take turns.
{
	seq -f %04000g $((LINES_EACH - 2))
	seq -f 1%060000g 2
} >"$sandbox/lines"
producers=()
for ((i = 1; i <= RINGS; i++)); do
	(inside "$petal" put --patience forever "$sandbox/r$i" in) \
		<"$sandbox/lines" 2>"$sandbox/r$i.said" &
	producers+=($!)
done
until_true "$LIMIT_S" holds "full == [[2, 3]] * $RINGS and not s['journal']['refuses']" ||
	complain 'the rings do not name the full journals'
until_true "$LIMIT_S" grep -q 'put: waits: the journal of node [23]' "$sandbox"/r*.said ||
	complain 'no producer names a journal'
limited "$petal" --dir "$sandbox/2" >"$sandbox/status" && complain 'petal ends with 0'
grep -q 'the disk lacks room for waiting messages' "$sandbox/status" ||
	complain "petal does not name the disk: $(cat "$sandbox/status")"

workers=()
takers=()
for ((i = 1; i <= RINGS; i++)); do
	(inside "$petal" run "$sandbox/r$i") 2>"$sandbox/r$i.run" &
	workers+=($!)
	all_come "r$i" &
	takers+=($!)
done
for ((i = 1; i <= RINGS; i++)); do
	wait "${takers[i - 1]}" ||
		complain "ring $i stands still: $(cat "$sandbox/r$i".{run,errors,said})"
	wait "${producers[i - 1]}" || complain "producer $i fails: $(cat "$sandbox/r$i.said")"
	sed 's/.*/&&/' "$sandbox/lines" | cmp -s - <(sort "$sandbox/r$i.taken") ||
		complain "ring $i has other results"
done
until_true "$LIMIT_S" holds 'not any(full)' || complain 'the journals stay full'

# No restart is needed when the disks have room again.
for node in 2 3; do
	prlimit --pid "${pid_of[$node]}" --fsize=unlimited
done
limited "$petal" ring create more --size 1M --queue in --dir "$sandbox/1" >/dev/null ||
	complain 'the disks have room, and a ring is refused'

kill -INT "${workers[@]}"
wait "${workers[@]}"
end 1 2 3
echo 'backlog: full journals stop the producers, and workers empty all queues'

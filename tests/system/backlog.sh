#!/bin/bash
# Producers at disk2 fill more rings than two of the three journals have room for, all at once. The
# producers are stopped and told why. Workers can still empty all queues at disk2, although their
# results are longer.
#
#   tests/system/backlog.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
RINGS=6
LINES_EACH=150 # about as much as a ring takes

called() {
	(inside timeout "$LIMIT_S" "$petal" "$@")
}

# holds EXPRESSION: of the status of node 1, whose journal is large.
holds() {
	status_is 1 "(lambda full: $1)([sorted(r.get('full_journals', [])) for r in s['rings']])"
}

# more_come RING COUNT
more_come() {
	called take "$sandbox/$1" out >>"$sandbox/$1.taken" 2>"$sandbox/$1.errors"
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

make_key "$sandbox/key"
for node in 1 2 3; do
	NODES_JOURNAL=$((node == 1 ? 32 : 5))M write_config "$node"
	start "$node"
done
until_true "$READY_S" all_are_up || complain 'node 1 does not see all nodes'

for ((i = 1; i <= RINGS; i++)); do
	called ring create "r$i" --size 2M --queue in --queue out --level disk2 \
		--dir "$sandbox/1" >"$sandbox/r$i" 2>"$sandbox/r$i.said"
	cat >>"$sandbox/r$i" <<-'END'

		[worker w]
		take = in
		put = out
		kept = yes
		command = sed -u 's/.*/&&/'
	END
done
[[ ! -s $sandbox/r1.said ]] || complain "one ring gets a warning: $(cat "$sandbox/r1.said")"
grep -q 'warning: .* node [23] can fill its journal' "$sandbox/r$RINGS.said" ||
	complain 'petal ring create does not warn'

# The last ones are so long that the rings have to take turns.
{
	seq -f %04000g $((LINES_EACH - 2))
	seq -f 1%060000g 2
} >"$sandbox/lines"
producers=()
for ((i = 1; i <= RINGS; i++)); do
	(inside "$petal" put "$sandbox/r$i" in) <"$sandbox/lines" 2>"$sandbox/r$i.said" &
	producers+=($!)
done
until_true "$LIMIT_S" holds "full == [[2, 3]] * $RINGS and not s['journal']['refuses']" ||
	complain 'the rings do not name the full journals'
until_true "$LIMIT_S" grep -q 'put: waits: the journal of node [23]' "$sandbox"/r*.said ||
	complain 'no producer names a journal'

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
		complain "ring $i stands still: $(cat "$sandbox/r$i".{run,errors})"
	wait "${producers[i - 1]}" || complain "producer $i fails: $(cat "$sandbox/r$i.said")"
	sed 's/.*/&&/' "$sandbox/lines" | cmp -s - <(sort "$sandbox/r$i.taken") ||
		complain "ring $i has other results"
done
until_true "$LIMIT_S" holds 'not any(full)' || complain 'the journals stay full'

kill -INT "${workers[@]}"
wait "${workers[@]}"
end 1 2 3
echo 'backlog: full journals stop the producers, and workers empty all queues'

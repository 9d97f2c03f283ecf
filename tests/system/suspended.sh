#!/bin/bash
# The first node of a pipeline's file is suspended. Programs use the other nodes without waiting
# for its time limit, and petal doctor names the fault.
#
#   tests/system/suspended.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

REQUEST_S=10 # PETAL_NODE_REQUEST_NS: a command that waits for the node takes at least this time
cd "$sandbox"

# passes_by ARGUMENT...: the command succeeds, and has not waited for the suspended node.
passes_by() {
	local begin=$SECONDS
	must "$@"
	((SECONDS - begin < REQUEST_S)) || fail "petal $1 waits for the suspended node"
}

must init -n 3 --journal 16M
must up
pid=$(sed -n 's|.*/a   started as process ||p' said)
must ring create jobs --size 1M --dir petalith/b
# The timed commands must wait neither for a disk nor for the ring's start.
printf '[pipeline]\nring = jobs\nqueues = jobs\nlevel = mem2\nnodes = %s, %s\n' \
	"$PWD"/petalith/{a,b} >jobs.pipeline
petal doctor --config petalith/a.conf --verbose || :
grep -q '^healthy answer:' said || fail "a node that runs: $(cat said)"

until_true "$LIMIT_S" petal rings --dir petalith/b || fail "the ring is not whole: $(cat said)"
kill -STOP "$pid"
passes_by put jobs.pipeline jobs <<<one
passes_by take jobs.pipeline jobs
[[ $(<said) == one ]] || fail "petal take prints: $(cat said)"

# A command that has no other node says for which one it waits, and goes on with that node.
sed 's/, .*//' jobs.pipeline >alone.pipeline
(inside "$petal" put alone.pipeline jobs) <<<two 2>waits &
until_true "$LIMIT_S" grep -qs . waits || fail 'petal put says nothing'
grep -qF "waits for petald in '$PWD/petalith/a'" waits || fail "petal put says: $(cat waits)"

! petal doctor --config petalith/a.conf || fail "petal doctor finds no fault: $(cat said)"
cure=$(sed -n 's/^fault answer: .* Do: //p' said)
[[ $cure == "kill -CONT $pid" ]] || fail "petal doctor says: $(cat said)"
$cure
wait $! || fail "petal put ends with $?: $(cat waits)"
must up
must down
nothing_left 'the end'
echo 'suspended: programs pass a suspended node by'

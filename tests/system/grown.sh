#!/bin/bash
# The journals of a pipeline's own nodes grow with its memory, and keep the messages. petal top
# takes the file of the pipeline.
#
#   tests/system/grown.sh PETAL

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

mkdir "$sandbox/it's here"
cd "$sandbox/it's here"
ln -s ../said ../errors .

write_memory() {
	printf '[pipeline]\nqueues = jobs\nmemory = %s\n' "$1" >p.pipeline
}

journals_have() {
	[[ $(stat -c %s p.pipeline.petals/?/journal.0 | sort -u) == $(($1 << 20)) ]]
}

write_memory 1M
begin_run log p.pipeline
seq 3 | must put p.pipeline jobs
petal top --once p.pipeline || :
grep -q '^p/jobs  *3 ' said || fail "petal top: $(cat said errors)"
stop_run
! petal top --once p.pipeline || fail 'petal top shows a pipeline that has ended'
grep -q 'is not running' errors || fail "petal top: $(cat errors)"

write_memory 32M
begin_run log p.pipeline
until_true "$LIMIT_S" journals_have 80 || fail "the journals do not grow: $(cat log)"
until_true "$LIMIT_S" grep -q 'petal ring resize' log || fail "no command: $(cat log)"
until_true "$LIMIT_S" petal rings p.pipeline || fail "$(cat said errors)"
eval "must $(sed -n 's/.*petal \(ring resize .*\) gives it .*/\1/p' log)"
grep -q 'has 32768 KiB' said || fail "resize: $(cat said)"
stop_run

write_memory 1M
begin_run log p.pipeline
must take p.pipeline jobs
[[ $(<said) == $(seq 3) ]] || fail "the messages are: $(cat said)"
journals_have 80 || fail 'the journals shrink below the ring'
stop_run
nothing_left 'the end'
# Without a stated memory, the journals allow the longest message.
rm -r p.pipeline.petals
printf '[pipeline]\nqueues = jobs\n' >p.pipeline
begin_run log p.pipeline
head -c 9000000 /dev/zero | tr '\0' x | must put p.pipeline jobs
stop_run

echo 'grown: the journals follow the memory'

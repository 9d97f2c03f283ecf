#!/bin/bash
# A pipeline with 23 queues, a long command and a cycle: petal run --until-done waits for the whole
# cycle. A cycle that fills its ring is reported, and petal take gets it going again.
#
#   tests/system/crawler.sh PETAL

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
queues="pages, flood, $(seq -f 'queue-number-%g,' -s ' ' 3 22) seen"
own=$sandbox/keeper.pipeline.petals
long=$(printf '%0300d' 0)
cat >keeper.pipeline <<END
[pipeline]
ring = web
queues = $queues
memory = 256K

[worker flood]
take = flood
put = flood
cycle = yes
lines = yes
command = [ -e enough ] || head -n 50 < <(yes $long)
END
cat >crawler.pipeline <<END
[pipeline]
ring = web
queues = $queues
memory = 256K
nodes = $own/a, $own/b, $own/c

[worker crawl]
take = pages
put = pages, seen
cycle = yes
lines = yes
count = 2
command = : $long; read -r n || :; echo \$n >&3; [ \$n -ge 8 ] || seq \$((2 * n)) \$((2 * n + 1))
END

begin_run log keeper.pipeline
must put crawler.pipeline pages <<<1
must run --until-done crawler.pipeline
must take crawler.pipeline seen
sort -n said | cmp - <(seq 15) || fail "the pages: $(cat said)"

must put keeper.pipeline flood <<<1
until_true "$LIMIT_S" grep -q "worker 'flood' stands still, because its ring is full" log ||
	fail "the full ring is not reported: $(cat log)"
touch enough
must take keeper.pipeline flood
must put --until 'done' keeper.pipeline flood <<<last
until_true "$LIMIT_S" grep -q 'moves again' log || fail "no end of the report: $(cat log)"

stop_run
echo 'crawler: a cycle runs to its end, or says that its ring is full'

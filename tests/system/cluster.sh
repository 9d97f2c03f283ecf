#!/bin/bash
# `petal init` and `petal up` make a cluster of this host that outlives them, and `petal down` ends
# it in order. `petal up` starts what is missing. `petal init --nodes` writes the files for hosts of
# their own. No file is ever overwritten, and mistakes get a sentence.
#
#   tests/system/cluster.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
# shellcheck source=tests/system/sandbox.sh
source "$(dirname "${BASH_SOURCE[0]}")/sandbox.sh"

mkdir "$sandbox/home"
cd "$sandbox/home"

says() {
	grep -qF -- "$1" "$sandbox/said" || fail "expected '$1', but: $(cat "$sandbox/said")"
}

# Two commands.
refused "there is no cluster in 'petalith'" up
must init -n 3 --journal 16M
says 'petal up'
[[ $(stat -c %a petalith/petalith.key) == 600 ]] || fail 'others may read the key'
must up
says 'petalith/a'
three_run() {
	(($(count_running petald) == 3))
}
until_true "$LIMIT_S" three_run || fail 'not three nodes run'
must status --dir petalith/b
refused "did you mean 'run'" rnu

# The ring and its messages outlive the nodes.
must ring create jobs --size 1M --level disk2 --dir petalith/a
cp "$sandbox/said" jobs.pipeline
(inside timeout "$LIMIT_S" "$petal" put jobs.pipeline jobs) < <(seq 5) 2>"$sandbox/errors" ||
	fail "cannot put: $(cat "$sandbox/errors")"
must down
says '3 nodes'
(($(count_running petald) == 0)) || fail 'petal down returns before the nodes have ended'
until_true 30 nobody_runs || fail 'somebody runs on'
! grep -h ' warning petald: .*the front has ended' petalith/*.log ||
	fail 'the end is not in order'
must down
says 'no node runs'
must up petalith
must client list --json --dir petalith/a
says '"backup":["*"]'
must take jobs.pipeline jobs
cmp "$sandbox/said" <(seq 5) || fail 'other messages came'

# Only the missing node is started.
pgrep_petald() {
	pgrep -of "[-]-config a.conf --directory $PWD/petalith" || :
}
before=$(running)
kill -KILL "$(pgrep_petald)"
# The printed file names the other nodes, too.
(inside timeout "$LIMIT_S" "$petal" put jobs.pipeline jobs) <<<6 2>"$sandbox/errors" ||
	fail "cannot put without the first node: $(cat "$sandbox/errors")"
must up
says 'petalith/a   started as process'
says 'petalith/b   was running'
for pid in $before; do
	[[ -d /proc/$pid ]] || gone=$((${gone:-0} + 1))
done
((gone > 0 && gone <= 6)) || fail "$gone processes were started anew, of one node"
must up

# A newcomer's worker lacks chmod +x, and is killed. Each step says so.
: >work
printf '[worker w]\ntake = jobs\ncommand = ./work\ntries = 1\n' >>jobs.pipeline
(inside "$petal" run jobs.pipeline) >"$sandbox/run" 2>&1 &
run=$!
until_true "$LIMIT_S" grep -q "'./work', and .* may not be executed" "$sandbox/run" ||
	fail "no warning: $(cat "$sandbox/run")"
must put --until 'done' jobs.pipeline jobs <<<7
grep -q '1 message done; meanwhile the workers gave up [12]' "$sandbox/errors" ||
	fail "the dead letter is not named: $(cat "$sandbox/errors")"
kill -KILL "$(pgrep -P "$run" -f run-worker)"
until_true "$LIMIT_S" grep -q "of worker 'w' was ended by signal 9" "$sandbox/run" ||
	fail "the kill is not named: $(cat "$sandbox/run")"
kill "$run"
wait "$run" || :
must down

# A copy elsewhere works on its own, and a node that cannot start says why.
mv petalith moved
printf 'journal_byte = 1M\n' >>moved/c.conf
refused "journal_byte" up moved
sed -i '$d' moved/c.conf
chmod 644 moved/petalith.key
refused "chmod 600" up moved
chmod 600 moved/petalith.key
# One node ends at once, and the others are slow to start. Yet `petal down` finds them.
mkdir slow
cp "$petal" slow/petal
printf '#!/bin/sh\n[ "$2" != c.conf ] || exit 1\nsleep 0.5\nexec "%s" "$@"\n' "${petal}d" \
	>slow/petald
chmod +x slow/petald
built=${petal%/*}
LD_LIBRARY_PATH=$built:$built/..:$built/client petal=$PWD/slow/petal \
	refused "node 'c' has ended" up moved
must down moved
says '2 nodes'
# From here on, the key is behind symbolic links, as in a secret of Kubernetes.
mkdir moved/..1
mv moved/petalith.key moved/..1
ln -s ..1 moved/..data
ln -s ..data/petalith.key moved/petalith.key
must down moved
must up moved
must down moved

# The first start may fill a large journal for minutes. A node can be ended meanwhile.
(inside "$python" -S -c '
import fcntl, time
journal = open("moved/a/journal.0.new", "w")
fcntl.flock(journal, fcntl.LOCK_EX)
print("fills", flush=True)
time.sleep(600)') >"$sandbox/filler" &
until_true "$LIMIT_S" grep -q fills "$sandbox/filler" || fail 'nobody fills a journal'
must down moved
says '1 node'
rm moved/a/journal.0.new

# Hosts of their own.
must init --nodes a=10.0.0.1,b=10.0.0.2,c=2001:db8::3 --cluster orders hosts
says '10.0.0.2'
says 'nodes.pub'
says 'begins when 3 of its 3 nodes are up'
[[ $(stat -c %a hosts/*.node.key | xargs) == '600 600 600' ]] || fail 'no secret keys'
[[ $(stat -c %a hosts/*.tls.pem | xargs) == '600 600 600' ]] || fail 'no certificates'
grep -qx 'fabric = \[2001:db8::3\]:7101' hosts/a.conf || fail 'an address is missing'
grep -qx 'cluster = orders' hosts/b.conf || fail 'the name is missing'
diff hosts/a.conf hosts/b.conf >"$sandbox/said" || :
[[ $(grep -c '^[<>]' "$sandbox/said") == 2 ]] || fail 'more than the node differs'
must init --nodes a=a,b=b,c=c,d=d,e=e,f=f,g=g seven
says 'begins when 5 of its 7 nodes are up'
must init --nodes one.lab=one.lab,b=two,c=10.0.0.3 named
grep -qx 'registry = one.lab:7201' named/one.lab.conf || fail 'a host name is missing'
refused 'no loopback address beside others' init --nodes a=127.0.1.1,b=10.0.0.2,c=10.0.0.3 mixed
refused 'a host of its own' up hosts
refused 'a host of its own' down hosts

# Nothing is overwritten, and nothing is written by halves.
sha256sum moved/*.conf moved/petalith.key hosts/* >"$sandbox/sums"
refused "'moved/a.conf' is there already" init moved
refused "'hosts/a.conf' is there already" init --nodes a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 hosts
sha256sum --quiet -c "$sandbox/sums" || fail 'a file was overwritten'
mkdir half
: >half/c.conf
refused "'half/c.conf' is there already" init half
[[ $(ls half) == c.conf ]] || fail 'files were written before the error'

# Mistakes.
refused "-n is '2', expected a number from 3 to 26" init -n 2 new
refused "-n is 'x', expected a number from 3 to 26" init -n x new
refused 'expected three nodes or more' init --nodes a=10.0.0.1,b=10.0.0.2 new
refused "'b', expected NAME=ADDRESS" init --nodes a=10.0.0.1,b,c=10.0.0.3 new
refused "'host-b:7101', expected an address such as 10.0.0.1" \
	init --nodes a=10.0.0.1,b=host-b:7101,c=10.0.0.3 new
refused "the address '10.0.0.1' twice" init --nodes a=10.0.0.1,b=10.0.0.1,c=10.0.0.3 new
refused "the name 'a' twice" init --nodes a=10.0.0.1,a=10.0.0.2,c=10.0.0.3 new
refused "the name of a node is '../a'" init --nodes ../a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 new
refused "-n and --nodes" init -n 3 --nodes a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 new
refused "--journal is '1'" init --journal 1 new
refused "--cluster is 'my own'" init --cluster 'my own' new
refused "'more' is not expected" init new more
refused "cannot make directory 'no/new'" init no/new
[[ ! -e new ]] || fail 'a mistake made a directory'
nothing_left 'the end'
echo 'cluster: it is made, started and ended by a command each'

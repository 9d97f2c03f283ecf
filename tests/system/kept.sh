#!/bin/bash
# A kept program with names gives each message its own result, whatever else it prints. A surplus
# line of a program without names is reported. petal put reads lines however they were saved.
# Workers say when they find no place at a ring whose nodes have no front.
#
#   tests/system/kept.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

cd "$sandbox"
cat >named.sh <<'END'
while read -r name job; do
	[ "$job" != bad ] || exit 1
	echo "warning about $job"
	echo "$name result of $job" >&3
	echo "$name${PETAL_MESSAGE-}" >>names
done
END
cat >plain.sh <<'END'
while read -r job; do
	echo warning
	until [ -e go ]; do sleep 0.05; done
	echo "result of $job"
done
END
cat >jobs.pipeline <<'END'
[pipeline]
queues = named, plain, results, twin, lines, mute
memory = 1M

[queue twin]
follows = named

[worker named]
take = named
put = results
kept = named
tries = 1
command = sh named.sh

[worker plain]
take = plain
kept = yes
command = sh plain.sh

[worker mute]
take = mute
kept = named
tries = 1
timeout_ms = 100
command = cat
END

begin_run run.log jobs.pipeline >log
printf '\357\273\2771\r\n\r\n2\r\n3' | must put --until 'done' jobs.pipeline named
must take jobs.pipeline results
seq -f 'result of %g' 3 | cmp - said || fail "the results: $(cat said)"
grep -qx 'warning about 2' log || fail "the log: $(cat log)"

# The dead letter comes while somebody waits for it.
(inside timeout "$LIMIT_S" "$petal" take --follow jobs.pipeline dead) >got 2>dead &
until_true "$LIMIT_S" grep -q 'waits for messages' dead || fail "no wait: $(cat dead)"
must put jobs.pipeline named <<<bad
wait $! && [[ $(<got) == bad ]] || fail "the dead: $(cat got dead)"
must take --remove jobs.pipeline dead
must take --names --count 3 jobs.pipeline twin
cut -f1 said | cmp - names || fail "the names: $(cat names)"

# Bytes that stay.
printf '\357\273\277a\r\n' >saved
for option in --raw --whole; do
	must put "$option" jobs.pipeline lines <saved
	must take jobs.pipeline lines
	cmp said saved || fail "$option changes bytes"
done
printf '\377\376a\0\n\0' >saved
refused UTF-16 put jobs.pipeline lines <saved
printf 'a\rb\r' >saved
refused 'carriage return alone' put jobs.pipeline lines <saved
must take jobs.pipeline lines
[[ ! -s said ]] || fail 'a refused input is put'

# The late result comes while no message is in work.
must put --until 'done' jobs.pipeline plain <<<1
touch go
until_true "$LIMIT_S" grep -q "worker 'plain': its program wrote a surplus line" run.log ||
	fail "no report: $(cat run.log)"

# A program that answers on the wrong descriptor gets a hint.
must put --until 'done' jobs.pipeline mute <<<1
until_true "$LIMIT_S" grep -q "worker 'mute': .* descriptor 3" run.log ||
	fail "no hint: $(cat run.log)"

# A second run, on the same nodes, has only one fault: a surplus line in a first try.
ln -s jobs.pipeline.petals n
cat >second.pipeline <<END
[pipeline]
queues = lines
ring = jobs
nodes = $sandbox/n/a, $sandbox/n/b, $sandbox/n/c

[worker twice]
take = lines
kept = yes
retry_ms = 1
command = read -r job; echo one; read -r job; env printf 'warning\\ntwo\\n'; cat
END
must put jobs.pipeline lines < <(seq 2)
refused 'some results may be wrong' run --until-done second.pipeline

# The same nodes run without fronts, and two more runs take all places of the ring.
stop_run
sed -i '/^clients = /d' n/?.conf
nodes=()
for name in a b c; do
	(inside "${petal}d" --allow-same-host --directory n --config "$sandbox/n/$name.conf") \
		2>"node.$name" &
	nodes+=($!)
done
sed -i 's/^kept = yes$/count = 48/' second.pipeline
crowd=()
for name in one two; do
	(inside "$petal" run second.pipeline) 2>"crowd.$name" &
	crowd+=($!)
done
until_true "$LIMIT_S" grep -qs "worker 'twice' waits: .* 95 programs" crowd.{one,two} ||
	fail "no warning: $(cat crowd.*)"
kill -TERM "${crowd[@]}"
wait "${crowd[@]}" || fail "a run ends with $?: $(cat crowd.*)"

kill -TERM "${nodes[@]}"
wait "${nodes[@]}" || fail "a node ends with $?: $(cat node.*)"
nothing_left 'petal run'

#!/bin/bash
# A pipeline as a file: while its workers, their programs and a petal are killed,
# each line that goes in comes out once, and once of those who audit it; what cannot
# be worked on lies among the dead with its reason, and goes back; who takes by shares
# does so; and a file that cannot work is refused.
#
#   tests/system/pipeline.sh PETAL OBJECT

set -euo pipefail

petal=${1:?the petal program}
object=$(realpath "${2:?the module of examples/words.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=240
LINES=600
KILLS=12
dir=$sandbox/work
mkdir "$dir"
plan=$dir/jobs.pipeline

# put QUEUE [OPTION...]: the lines of standard input.
put() {
	limited "$petal" put "${@:2}" "$plan" "$1" 2>"$sandbox/put" ||
		fail "cannot put: $(cat "$sandbox/put")"
}

take() {
	limited "$petal" take --remove "$plan" "$1"
}

# comes_out LINE [QUEUE]
comes_out() {
	take "${2:-out}" | grep -qx "$1"
}

# Prints the pid of one program of the pipeline, by its command line.
find_one() {
	comm -12 <(running | sort) <(pgrep -f -- "$1" | sort) | shuf -n 1
}

kill_found() {
	kill -KILL "$(find_one "$1")" 2>/dev/null
}

# The process may be between its end and its restart.
kill_one() {
	until_true "$LIMIT_S" kill_found "$1" || fail "no process '$1' to kill"
}

# refused WORDS: the file on stdin, in one sentence, before anything starts.
refused() {
	local status=0
	cat >"$dir/bad.pipeline"
	(inside timeout "$LIMIT_S" "$petal" run "$dir/bad.pipeline") \
		2>"$sandbox/errors" || status=$?
	((status == 2 && $(wc -l <"$sandbox/errors") == 1)) ||
		fail "'$1': exit $status, $(cat "$sandbox/errors")"
	grep -qF -- "$1" "$sandbox/errors" ||
		fail "does not say '$1': $(cat "$sandbox/errors")"
	[[ ! -e $dir/bad.pipeline.petals ]] || fail "'$1': something was made"
}

# Three steps: two whose programs are kept, and one with two outputs. Beside them, one
# that has the same lines.
three_steps() {
	cat >"$plan" <<END
[pipeline]
queues = in, middle, marked, even, odd, audit, noted

[queue audit]
follows = in

[worker note]
take = audit
put = noted
command = while read -r n; do echo "\$n noted"; done
kept = yes

[worker mark]
take = in
put = middle
command = while read -r n; do [ "\$n" != bad ] || [ -e $dir/mended ] || exit 3; echo "\$n a"; done
kept = yes
tries = 3
retry_ms = 10

[worker again]
take = middle
put = marked
command = while read -r n; do echo "\$n b"; done
kept = yes
count = 1 to 3

[worker part]
take = marked
put = even, odd
command = m=\$(cat); case \${m%% *} in *[02468]) echo "\$m" ;; *) echo "\$m" >&3 ;; esac
lines = yes
count = 1 to 4
END

	begin_run "$sandbox/errors" "$plan" >"$sandbox/told"
	{
		seq "$((LINES / 2))"
		echo bad
		seq "$((LINES / 2 + 1))" "$LINES"
	} >"$sandbox/input"
	put in <"$sandbox/input"
	grep -q "^petal put: $((LINES + 1)) messages" "$sandbox/put" ||
		fail "not all was put: $(cat "$sandbox/put")"

	for ((i = 0; i < KILLS; i++)); do
		sleep 0.3
		case $((i % 4)) in
		0) kill_one 'run-worker .* part' ;;
		1) kill_one 'run-worker .* again' ;;
		# A kept program comes back only with a message, so only the first kill is sure.
		2) kill_found '^/bin/bash .* -c while' || ((i > 2)) ||
			kill_one '^/bin/bash .* -c while' ;;
		3) ((i != 7)) || kill_one 'petald --config .*/b.conf' ;;
		esac
	done

	: >"$sandbox/even"
	: >"$sandbox/odd"
	all_is_out() {
		take even >>"$sandbox/even"
		take odd >>"$sandbox/odd"
		(($(cat "$sandbox/even" "$sandbox/odd" | wc -l) >= LINES))
	}
	until_true "$LIMIT_S" all_is_out ||
		fail "$(cat "$sandbox/even" "$sandbox/odd" | wc -l) of $LINES came" \
			"out: $(cat "$sandbox/errors")"
	# A message that comes twice is out, too, when the queues before it are empty.
	is_empty() {
		(inside "$petal" graph "$plan") >"$sandbox/graph"
		grep -qF "\"$1\\n0 ready, 0 leased, 0 delayed" "$sandbox/graph"
	}
	for queue in in middle marked; do
		until_true "$LIMIT_S" is_empty "$queue" ||
			fail "messages stay: $(cat "$sandbox/graph")"
	done
	all_is_out
	sort -n "$sandbox/even" "$sandbox/odd" >"$sandbox/out"
	seq "$LINES" | sed 's/$/ a b/' | diff - "$sandbox/out" >"$sandbox/diff" ||
		fail "what came out is not what went in: $(head "$sandbox/diff")"
	! grep -q '[13579] a b' "$sandbox/even" || fail 'odd ones among the even'

	: >"$sandbox/noted"
	all_is_noted() {
		take noted >>"$sandbox/noted"
		(($(wc -l <"$sandbox/noted") > LINES))
	}
	until_true "$LIMIT_S" all_is_noted ||
		fail "only $(wc -l <"$sandbox/noted") were audited"
	sed 's/$/ noted/' "$sandbox/input" | sort |
		diff - <(sort "$sandbox/noted") >"$sandbox/diff" ||
		fail "what was audited is not what went in: $(head "$sandbox/diff")"

	# A dead letter has its reason, and goes on when the cause is fixed.
	bad_is_dead() {
		grep -q "worker 'mark': message .* is given up after 3 tries" "$sandbox/errors" &&
			[[ $(called take "$plan" dead) == bad ]]
	}
	until_true "$LIMIT_S" bad_is_dead || fail "nothing was given up: $(cat "$sandbox/errors")"
	touch "$dir/mended"
	(inside timeout "$LIMIT_S" "$petal" take --back "$plan" dead) \
		>"$sandbox/back" 2>"$sandbox/reason" || fail 'cannot put the dead back'
	grep -q 'from in, 3 tries: .*; before that: failed, failed$' "$sandbox/reason" ||
		fail "no reason: $(cat "$sandbox/reason")"
	revived() {
		[[ $(take odd) == 'bad a b' ]]
	}
	until_true "$LIMIT_S" revived || fail 'it does not come back from the dead'

	# With what waits where.
	until_true "$LIMIT_S" is_empty in || fail "the graph has no depths: $(cat "$sandbox/graph")"
	grep -q '"queue in" -> "queue audit"' "$sandbox/graph" ||
		fail "the graph has nobody who follows: $(cat "$sandbox/graph")"

	# An option for dead letters is refused for a live queue.
	status=0
	(inside "$petal" take --back "$plan" in) 2>"$sandbox/errors" || status=$?
	((status == 2)) || fail "--back of a live queue: exit $status"

	stop_run
	nothing_left 'petal run'

	# The next run has what the last one left, and ends when it is done.
	begin_run "$sandbox/errors" "$plan"
	seq 10 | put in
	stop_run
	(inside timeout "$LIMIT_S" "$petal" run --until-done "$plan") \
		2>"$sandbox/errors" || fail "until done: $(cat "$sandbox/errors")"
}

# Who takes by shares does so while both queues have messages.
shares() {
	cat >"$plan" <<END
[pipeline]
queues = urgent, bulk, out

[worker one]
take = urgent 3, bulk 1
put = out
command = until [ -e $dir/go ]; do sleep 0.05; done; cat
END
	begin_run "$sandbox/errors" "$plan"
	for queue in urgent bulk; do
		seq -f "$queue %g" 40 | put "$queue"
	done
	touch "$dir/go"
	: >"$sandbox/shared"
	all_is_shared() {
		take out >>"$sandbox/shared"
		(($(wc -l <"$sandbox/shared") == 80))
	}
	until_true "$LIMIT_S" all_is_shared ||
		fail "only $(wc -l <"$sandbox/shared") of 80 were taken"
	(($(head -n 40 "$sandbox/shared" | grep -c urgent) == 30)) ||
		fail "not three of four are urgent: $(head -n 40 "$sandbox/shared")"
	stop_run
}

wrong_files() {
	head='[pipeline]
queues = a, b
[worker w]
command = cat'
	refused "takes from 'c', expected one of the queues a, b" <<<"$head
take = c"
	refused "all with a share of 1 to 1000 or none" <<<"$head
take = a 3, b"
	refused "puts into 'c', expected one of the queues a, b" <<<"$head
take = a
put = c"
	refused 'a > w > b > v > a is a cycle' <<<"$head
take = a
put = b
[worker v]
command = cat
take = b
put = a"
	refused 'expected a longer lease' <<<"$head
take = a
[queue a]
lease_ms = 1000"
	refused 'a > w > b may take 55000 ms with all tries' <<<"$head
take = a
put = b
[pipeline]
within_ms = 54999"
	refused "follows is 'c', expected a queue that" <<<"$head
take = a
[queue b]
follows = c"
	refused "'b' follows 'b', which follows another queue" <<<"$head
take = a
[queue b]
follows = b"
	refused 'a > w > a is a cycle' <<<"$head
take = b
put = a
[queue b]
follows = a"
	refused "a key of [worker] is 'tak'" <<<"$head
tak = a"
	refused "count is '0', expected" <<<"$head
take = a
count = 0"
	refused 'alarm_ready is 4096, expected less than its slots' <<<"$head
take = a
[queue a]
alarm_ready = 4096"
	refused "silence_ms is '1999', expected" <<<"$head
take = a
silence_ms = 1999"
	refused 'may take 10000 ms for a message, but has to finish 9 in 8000' <<<"$head
take = a
done_least = 9"
	refused "has 'done_least', which needs a 'command'" <<<'[pipeline]
queues = in, a
[worker w]
take = in
put = a 1
done_least = 9'
	refused "delivery is 'exactly-once', expected at-most-once" <<<"$head
take = a
delivery = exactly-once"
	refused "cpus is '10235', expected" <<<"$head
take = a
cpus = 10235"
	refused "cpus is '3-1', expected" <<<"$head
take = a
cpus = 3-1"
	refused "needs either 'command' or 'object'" <<<'[pipeline]
queues = a
[worker w]
take = a'
	refused "needs either 'command' or 'object', or shares in 'put'" <<<"$head
take = a
put = b 1"
	refused "puts into 'a 1, b', expected" <<<'[pipeline]
queues = in, a, b
[worker w]
take = in
put = a 1, b'
	refused "accepts is 'x\"y', expected" <<<"$head
take = a
accepts = x\"y"
	refused "cannot read its object '/none.so'" <<<'[pipeline]
queues = a
[worker w]
take = a
object = /none.so'

	# The manual's first example.
	python3 -B "$here/../pages/page.py" docs/start/concepts.md '# words.pipeline' \
		>"$dir/readme.pipeline"
	(inside "$petal" graph "$dir/readme.pipeline") >"$sandbox/graph"
	grep -q 'worker split' "$sandbox/graph" ||
		fail 'the example of the manual is refused'
}

# A shared object as a worker; and one that crashes is parked, not the pipeline.
shared_object() {
	cp "$object" "$dir/words.so"
	cat >"$plan" <<END
[pipeline]
queues = lines, words
[worker split]
take = lines
put = words
object = words.so
retry_ms = 10
tries = 1
END
	begin_run "$sandbox/errors" "$plan"
	put lines <<<$'to\nbe\nor\ncrash\n not  to be'
	: >"$sandbox/words"
	all_words() {
		take words >>"$sandbox/words"
		[[ $(sort "$sandbox/words" | xargs) == 'be be not or to to' ]]
	}
	until_true "$LIMIT_S" all_words || fail "words: $(xargs <"$sandbox/words")"
	crashed() {
		grep -q "is given up after . tries: its workers died" \
			"$sandbox/errors"
	}
	until_true "$LIMIT_S" crashed || fail "a crash: $(cat "$sandbox/errors")"

	# A worker that starts while its object is rebuilt waits for it.
	mv "$dir/words.so" "$dir/built.so"
	kill_one 'run-worker .* split'
	sleep 0.7
	mv "$dir/built.so" "$dir/words.so"
	put lines <<<'anew'
	until_true "$LIMIT_S" comes_out anew words || fail "built anew: $(cat "$sandbox/errors")"
	stop_run
}

# At most once: who dies with a message, or fails, has had it; on the CPU that it was given.
at_most_once() {
	cat >"$plan" <<END
[pipeline]
queues = in, paid, out
[worker pay]
take = in
put = paid
command = read -r n s; echo "\$n" >>$dir/paid; sleep "\$s"; grep Cpus.*list /proc/self/status
delivery = at-most-once
cpus = 0
[worker book]
take = paid
put = out
command = tee -a $dir/booked
END
	begin_run "$sandbox/errors" "$plan"
	pay() {
		put in <<<"$1"
		until_true "$LIMIT_S" grep -qs "^${1% *}$" "$dir/paid" ||
			fail "nobody pays $1: $(cat "$sandbox/errors")"
	}
	pay 'killed 30'
	kill_one 'run-worker .* pay'
	pay 'failed none'
	pay 'well 0'
	until_true "$LIMIT_S" comes_out $'Cpus_allowed_list:\t0' ||
		fail "at most once: $(cat "$sandbox/errors")"
	[[ $(xargs <"$dir/paid") == 'killed failed well' ]] ||
		fail "more than once: $(xargs <"$dir/paid")"
	# Nor is one lost whose program cannot be started.
	prlimit --pid "$(find_one 'run-worker .* pay')" --nofile=3:
	put in <<<'unpaid 0'
	is_dead() {
		(inside "$petal" take "$plan" dead) 2>"$sandbox/reason" | grep -qx "$1"
	}
	for message in 'failed none' 'unpaid 0'; do
		until_true "$LIMIT_S" is_dead "$message" ||
			fail "'$message' is not dead: $(cat "$sandbox/reason")"
	done
	# On a slow machine, this worker gets the next message before the run stops.
	prlimit --pid "$(find_one 'run-worker .* pay')" --nofile=1024:
	# Nor is all done while somebody works on what no queue has any more.
	put in --delay 1000 <<<'late 1'
	stop_run
	(inside timeout "$LIMIT_S" "$petal" run --until-done "$plan") \
		2>"$sandbox/errors" || grep -q '2 messages were given up' "$sandbox/errors" ||
		fail "at most once, until done: $(cat "$sandbox/errors")"
	(($(wc -l <"$dir/booked") == 2)) || fail 'it ends before all is done'
}

# A dead letter, the oldest message of all, and many times the ring's memory after it.
old_dead_letter() {
	cat >"$plan" <<'END'
[pipeline]
queues = in, out
memory = 256K
[worker copy]
take = in
put = out
command = while read -r n; do [ "$n" != bad ] || exit 1; echo "$n"; done
kept = yes
tries = 1
END
	begin_run "$sandbox/errors" --chaos 3 "$plan"
	for from in 0 1 2 3 4 5 6; do
		{
			((from > 0)) || echo bad
			seq $((from * 500 + 1)) $((from * 500 + 500))
		} | put in
		come_out() {
			take out >>"$sandbox/behind"
			# Whose petald is killed before it has said so shows them again.
			(($(sort -u "$sandbox/behind" | wc -l) == from * 500 + 500))
		}
		until_true "$LIMIT_S" come_out ||
			fail "only $(wc -l <"$sandbox/behind") come by a dead letter"
	done
	was_killed() {
		grep -q 'chaos: .* is killed' "$sandbox/errors"
	}
	until_true "$LIMIT_S" was_killed || fail "no chaos: $(cat "$sandbox/errors")"
	# After any kill, there are three petalds again, and one worker.
	is_whole() {
		(($(pgrep -c -P "$run_pid") == 4))
	}
	until_true "$LIMIT_S" is_whole || fail "some are missing: $(cat "$sandbox/errors")"
	(inside "$petal" take "$plan" dead) 2>"$sandbox/reason" |
		grep -qx bad || fail "the dead letter is gone: $(cat "$sandbox/reason")"
	# The kernel lends none of their ports to others while they are away.
	lent=$(cut -f1 /proc/sys/net/ipv4/ip_local_port_range)
	highest=$(sed -nE 's/^(fabric|registry) = .*://p' "$plan.petals/a.conf" |
		sort -n | tail -1)
	((lent < 32768 || highest < lent)) || fail "port $highest may be lent to others"
	# However often one is killed, it comes back.
	is_back() {
		pid=$(find_one 'petald --config .*/a.conf')
		[[ -n $pid && $pid != "$killed" && -S $plan.petals/a/petald.sock ]]
	}
	killed=
	for ((i = 0; i < 6; i++)); do
		until_true "$LIMIT_S" is_back || fail "a is not back: $(cat "$sandbox/errors")"
		killed=$pid
		# The chaos may have been faster.
		kill -KILL "$killed" 2>/dev/null || :
	done
	stop_run INT
}

# What is done with is out while the next one takes long. The first lets both wait,
# which is too much, and is said.
slow_message() {
	cat >"$plan" <<'END'
[pipeline]
queues = in, out
[queue in]
alarm_ready = 1
lease_ms = 300000
[worker one]
take = in
put = out
command = while read -r n s; do until [ -e "$s" ]; do sleep 0.1; done; echo "$n"; done
kept = yes
timeout_ms = 200000
END
	begin_run "$sandbox/errors" "$plan"
	put in <<<$'first all-are-put\nquick .\nslow all-is-seen'
	until_true "$LIMIT_S" grep -q "'in' is above its alarm limits" "$sandbox/errors" ||
		fail "no alarm: $(cat "$sandbox/errors")"
	touch "$dir/all-are-put"
	: >"$sandbox/slow"
	quick_is_out() {
		take out >>"$sandbox/slow"
		grep -qx quick "$sandbox/slow"
	}
	until_true "$LIMIT_S" quick_is_out || fail "slow: $(cat "$sandbox/errors")"
	! grep -qx slow "$sandbox/slow" || fail 'what is done waits for a slow one'
	is_well_again() {
		alarms=$(grep -o "queue .*ready" "$sandbox/errors")
		[[ $alarms == "queue 'in' is above its alarm limits: "[23]" messages are ready
queue 'in' is below its alarm limits again: 0 messages are ready" ]]
	}
	until_true "$LIMIT_S" is_well_again || fail "alarms: $alarms"

	# As Prometheus reads it: each family once, with its head, and each line in its own.
	# shellcheck disable=SC2016 # The dollars belong to awk.
	well_formed='
	function bad(why) { print FNR ": " why ": " $0; wrong = 1 }
	/^# HELP [a-z_]+ .+/ { if (seen[$3]++) bad("again"); name = $3; next }
	/^# TYPE [a-z_]+ (counter|gauge|summary)$/ {
		if ($3 != name) bad("of another")
		if (($4 == "counter") != (name ~ /_total$/)) bad("type")
		ends = $4 == "summary" ? "(_sum|_count)?$" : "$"
		next
	}
	!/^[a-z_]+\{([a-z]+="[^"]+",?)+\} [0-9]+(\.[0-9]+)?$/ { bad("shape") }
	{ if (substr($0, 1, index($0, "{") - 1) !~ "^" name ends) bad("elsewhere") }
	{ if (seen[$1]++) bad("twice") }
	END { exit wrong }'
	# It ends with 1 until each member has the ring.
	has_metrics() {
		(inside timeout "$LIMIT_S" "$petal" rings --metrics \
			--dir "$plan.petals/$1") >"$sandbox/metrics"
	}
	for node in a b c; do
		until_true "$LIMIT_S" has_metrics "$node" || fail "no metrics of $node"
		awk "$well_formed" "$sandbox/metrics" >"$sandbox/wrong" ||
			fail "metrics: $(head -n 3 "$sandbox/wrong")"
		cat "$sandbox/metrics" >>"$sandbox/all_metrics"
	done
	# With the pipeline's file, the command finds the primary by itself.
	has_rings() {
		(inside timeout "$LIMIT_S" "$petal" rings "$plan") >"$sandbox/rings"
	}
	until_true "$LIMIT_S" has_rings || fail 'no rings of a pipeline'
	grep -q 'ring jobs: .* this node is the primary' "$sandbox/rings" ||
		fail "not the primary's: $(cat "$sandbox/rings")"
	for line in 'petal_queue_put_messages_total{ring="jobs",queue="in"} 3' \
		'petal_queue_leased_messages{ring="jobs",queue="in"} 1' \
		'petal_queue_oldest_ready_seconds{ring="jobs",queue="in"} 0.000' \
		'petal_ring_member_away{ring="jobs",node="3"} 0'; do
		grep -qxF "$line" "$sandbox/all_metrics" || fail "no metric '$line'"
	done
	touch "$dir/all-is-seen"
	stop_run
}

# That its worker was killed is not held against a message: it may fail once more.
failing_workers() {
	cat >"$plan" <<'END'
[pipeline]
queues = in, out, calm, nowhere
[worker once]
take = in
put = out
command = echo >>begun; case $(wc -l <begun) in 1) exec sleep 60 ;; 2) exit 1 ;; *) cat ;; esac
tries = 2
retry_ms = 10
timeout_ms = 30000
[worker calm]
take = calm
put = out
command = cat
silence_ms = 10000
[worker missing]
take = nowhere
command = /no/such/program
tries = 2
retry_ms = 1
END
	begin_run "$sandbox/errors" "$plan"
	put in <<<innocent
	until_true "$LIMIT_S" test -s "$dir/begun" || fail 'nobody begins'
	kill_one 'run-worker .* once'
	until_true "$LIMIT_S" comes_out innocent || fail "buried: $(cat "$sandbox/errors")"

	# A program that is not there: after its tries, among the dead; the rest goes on.
	put nowhere <<<1
	until_true "$LIMIT_S" grep -q 'given up after 2 tries: exit status 127' "$sandbox/errors" ||
		fail "not given up: $(cat "$sandbox/errors")"

	# A stopped worker is ended and replaced, and its queue goes on.
	put calm <<<before
	until_true "$LIMIT_S" comes_out before || fail "no result: $(cat "$sandbox/errors")"
	stopped=$(find_one 'run-worker .* calm')
	kill -STOP "$stopped"
	put calm <<<after
	until_true "$LIMIT_S" comes_out after || fail "one is stopped: $(cat "$sandbox/errors")"
	until_true "$LIMIT_S" test ! -e "/proc/$stopped" || fail 'the stopped worker is still there'
	(($(grep -c "worker 'calm' does not respond" "$sandbox/errors") == 1)) ||
		fail "not started again once: $(cat "$sandbox/errors")"
	stop_run INT
}

# The short ones come first, because the others wait for them.
run_cases wrong_files shared_object shares slow_message failing_workers at_most_once three_steps \
	old_dead_letter
nothing_left 'the end'

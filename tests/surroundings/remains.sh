# Programs that start others, in sessions of their own: whichever way they end, nobody is left.
# shellcheck shell=bash disable=SC2034,SC2154
programs=remains

# left PATTERN: the processes with such a command line. No other test has our numbers.
left() {
	local file words
	for file in /proc/[0-9]*/cmdline; do
		{ mapfile -d '' -t words <"$file"; } 2>/dev/null
		# shellcheck disable=SC2053 # It is a pattern.
		[[ ${words[*]} != $1 ]] || echo "${file//[!0-9]/}"
	done
}

is_there() { [[ $(left "$1") ]]; }
is_gone() { [[ -z $(left "$1") ]]; }

# gone WHAT: soon; it was killed just now.
gone() {
	until_true 60 is_gone "sleep 5*.$$" && printf '%-12s %-9s nobody left\n' \
		"$surrounding" "$1" && return
	complain "$1: left: $(left "sleep 5*.$$" | wc -l) processes"
}

# Each try writes its number 40 times.
last_try_is_whole() {
	local last
	last=$(tail -n 1 "$work/log")
	((last > 1 && $(grep -cx "$last" "$work/log") == 40))
}

put() {
	(inside timeout "$LIMIT_S" "$petal" put "$@") 2>/dev/null
}

try_remains() {
	local worker
	cat >"$plan" <<-END
		[pipeline]
		queues = late, order, long

		[queue order]
		lease_ms = 700000

		[queue long]
		lease_ms = 700000

		[worker late]
		take = late
		command = setsid sleep 501.$$ & sleep 502.$$ | cat
		timeout_ms = 300
		tries = 1

		[worker order]
		take = order
		command = (for i in \$(seq 40); do echo "\$PETAL_TRY" >>$work/log; sleep 0.05; done) | cat
		timeout_ms = 600000

		[worker long]
		take = long
		command = setsid sleep 503.$$ & sleep 504.$$ | cat
		timeout_ms = 600000
	END
	start_run inside || complain "no pipeline: $(cat "$sandbox/run.err")"

	echo 1 | put --until 'done' "$plan" late
	gone timeout

	# The next try begins when the one before has ended.
	echo 1 | put "$plan" order
	until_true "$LIMIT_S" test -s "$work/log" || complain 'no first try'
	for worker in $(left "* run-worker $plan order"); do
		kill -KILL "$worker" 2>/dev/null || true
	done
	until_true "$LIMIT_S" last_try_is_whole ||
		complain "no later try ends: $(uniq -c "$work/log" | tr '\n' ' ')"
	sort -nc "$work/log" || complain 'two tries at the same time'

	echo 1 | put "$plan" long
	until_true "$LIMIT_S" is_there "sleep 504.$$" || complain 'no sleep 504'
	for worker in $(left "* run-worker $plan long"); do
		kill -KILL "$worker" 2>/dev/null || true
	done
	until_true "$LIMIT_S" is_there "sleep 504.$$" || complain 'no sleep 504'
	disown "$run_pid"
	kill -KILL "$run_pid"
	gone killed

	# A process that was left on purpose ends with the run.
	sed -i "s/^command = setsid sleep 503.*/command = setsid sleep 505.$$ \\&/" "$plan"
	start_run inside || complain "no pipeline: $(cat "$sandbox/run.err")"
	until_true "$LIMIT_S" is_there "sleep 505.$$" || complain 'no sleep 505'
	kill -TERM "$run_pid"
	ended "$run_pid" || complain "petal run ends with $?"
	gone stopped
}

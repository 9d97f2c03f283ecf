# Descriptors 0, 1 and 2 closed, each alone and all, as some service managers leave them.
# shellcheck shell=bash disable=SC2034,SC2154
programs='streams petald input'
closed=012

surrounded() {
	[[ $closed != *0* ]] || exec <&-
	[[ $closed != *1* ]] || exec >&-
	[[ $closed != *2* ]] || exec 2>&-
	inside "$@"
}

# without DESCRIPTORS WORD COMMAND...: it works or not, which is the WORD.
without() {
	local closed=$1 want=$2 did=works status=0
	shift 2
	(surrounded "$@") <"$sandbox/lines" >"$sandbox/said" 2>"$sandbox/why" &
	ended $! || did=fails status=$?
	printf '%-12s %-9s %s without %s: %s\n' "$surrounding" "${2##*/}" \
		"$did" "$closed" "$(tr '\n' ' ' <"$sandbox/why")"
	[[ $did == "$want" ]] || complain "$* without $closed: expected: $want"
	((status != 137)) || complain "$* without $closed hangs"
	[[ $did == works || $closed == *2* ]] || (($(grep -vc ': waits' "$sandbox/why") == 1)) ||
		complain "$* without $closed: expected one sentence"
}

has_rings() {
	(inside "$petal" rings "$plan") >/dev/null 2>"$sandbox/why"
}

# No message is lost by who cannot print it, and none comes from who cannot read.
try_streams() {
	local status=0
	cat >"$plan" <<-'END'
		[pipeline]
		queues = in, out

		[worker tell]
		take = in
		put = out
		command = cat >/dev/null; readlink /proc/self/fd/2
	END
	seq 3 >"$sandbox/lines"
	(surrounded "$petal" run "$plan") &
	run_pid=$!
	until_true "$LIMIT_S" has_rings || complain "no ring: $(cat "$sandbox/why")"
	without 2 works "$petal" put "$plan" out
	without 1 fails "$petal" take "$plan" out
	without 012 fails "$petal" take "$plan" out
	without 0 fails "$petal" put "$plan" out
	without 012 fails "$petal" put "$plan" out
	without 1 fails "$petal" status "$plan"
	without 0 works "$petal" take "$plan" out
	diff "$sandbox/lines" "$sandbox/said" || complain 'messages were lost'
	# A program of the pipeline has a standard error, though petal run has none.
	echo 1 >"$sandbox/lines"
	without 1 works "$petal" put --until 'done' "$plan" in
	without 2 works "$petal" take "$plan" out
	grep -qx /dev/null "$sandbox/said" ||
		complain "a program's standard error is '$(cat "$sandbox/said")'"
	kill -TERM "$run_pid"
	ended "$run_pid" || complain "petal run ends with $?"
}

# The program keeps its output, because that is judged.
try_input() {
	closed=0 try_bench
}

# SIGCHLD ignored, and the others blocked, as many a program does before it starts another.
# shellcheck shell=bash disable=SC2034,SC2154
programs='petald killed bench'

surrounded() {
	inside env --ignore-signal=CHLD \
		--block-signal=CHLD,TERM,INT,HUP,ALRM,USR1,CONT "$@"
}

goes_on() {
	grep -q 'members.* in.* in' <(inside "$petal" rings "$plan" 2>&1)
}

# One petald that is killed is started again, and the pipeline goes on.
try_killed() {
	local status=0 pid
	cat >"$plan" <<-'END'
		[pipeline]
		queues = in

		[worker drop]
		take = in
		command = true
	END
	start_run surrounded || complain "no pipeline: $(cat "$sandbox/run.err")"
	# The child by which petald tests its provider has the same arguments, and dies with it.
	for pid in $(running); do
		! grep -qsz "$plan.petals/b.conf" "/proc/$pid/cmdline" ||
			kill -KILL "$pid" || :
	done
	until_true "$LIMIT_S" goes_on || complain 'no petald is started again'
	kill -TERM "$run_pid"
	ended "$run_pid" || status=$?
	cp "$sandbox/run.err" "$sandbox/killed.err"
	judge killed "$status" 0
}

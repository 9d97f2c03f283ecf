# Process 1 of a container: the kernel ignores signals for it, and orphans come to it.
# shellcheck shell=bash disable=SC2034,SC2154
programs='first node follower'
apart=(unshare --pid --fork --kill-child --mount-proc)
((EUID == 0)) || apart=(unshare --map-root-user --pid --fork --kill-child --mount-proc)

lacks() {
	"${apart[@]}" true 2>/dev/null || echo 'a process namespace'
}

surrounded() {
	inside "${apart[@]}" "$@"
}

# The process below the one that made the namespace.
first_of() {
	cat "/proc/$1/task/$1/children" 2>/dev/null
}

# stop PID: process 1 is asked to end, and does.
stop() {
	local first
	until_true "$LIMIT_S" first_of "$1" >/dev/null
	first=$(first_of "$1")
	kill -TERM ${first:?}
	until_true "$LIMIT_S" has_ended "$1" || {
		complain "SIGTERM does not end $2"
		kill -KILL $first
	}
	ended "$1"
}

# Each message leaves an orphan, and some are killed with all that they have started.
try_first() {
	local status=0 zombies
	cat >"$plan" <<-'END'
		[pipeline]
		queues = in, out

		[worker leave]
		take = in
		put = out
		command = sleep .01 & ! grep -qx 7 || sleep 500 | cat; ps -Aostat= | grep -c Z || :
		timeout_ms = 5000
		tries = 1
		count = 2
	END
	start_run surrounded || complain "no pipeline: $(cat "$sandbox/run.err")"
	seq 40 | (inside timeout "$LIMIT_S" "$petal" put --until 'done' "$plan" in) \
		2>"$sandbox/put" || complain "$(cat "$sandbox/put")"
	# The median, because on a busy machine many orphans may end at once.
	zombies=$( (inside "$petal" take --remove "$plan" out) | sort -n | sed -n 20p)
	((zombies < 10)) || complain "$zombies zombies after 40 messages"
	stop "$run_pid" 'petal run' || status=$?
	judge run "$status" 0
}

try_node() {
	local pid status=0
	write_config
	: >"$sandbox/ready"
	(surrounded "$(dirname "$petal")/petald" --config "$work/petald.conf" \
		--ready-fd 3) 3>"$sandbox/ready" 2>"$sandbox/node.err" &
	pid=$!
	until_true "$LIMIT_S" is_ready_or_gone "$pid" || complain 'petald does not start'
	stop "$pid" petald || status=$?
	judge node "$status" 0
}

# A program without a handler for SIGTERM.
try_follower() {
	local pid status=0
	start_run inside || complain "no pipeline: $(cat "$sandbox/run.err")"
	: >"$sandbox/out"
	(surrounded "$petal" take --follow "$plan" out) >"$sandbox/out" &
	pid=$!
	(inside "$petal" put "$plan" out) <<<word 2>/dev/null
	until_true "$LIMIT_S" grep -q word "$sandbox/out" ||
		complain 'petal take takes nothing'
	stop "$pid" 'petal take' || status=$?
	((status == 143)) || complain "petal take ends with $status, not 143"
	kill -TERM "$run_pid"
	ended "$run_pid" || complain "petal run ends with $?"
}

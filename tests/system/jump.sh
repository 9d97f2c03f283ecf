# Sourced by tests that move the monotonic clock of a process, instead of waiting for its timeout.
# The clock begins late and catches up, because a client whose clock is ahead of its node's takes
# the primary's lease for expired. Needs sandbox.sh, and $jump, the library of doubles/jump.c.
# shellcheck shell=bash disable=SC2154,SC2034

# set_lag NAME SECONDS: from now on, this clock is so far behind.
set_lag() {
	python3 -c 'import os, struct, sys
os.write(1, struct.pack("qq", 0, -int(sys.argv[1])))' "$2" 1<>"$sandbox/$1.clock"
}

# new_clock NAME SECONDS: the same at first. Sets $with_clock, the words before a command.
new_clock() {
	until_true $(($2 + 1)) python3 -c "import time; assert time.monotonic() > $2" 2>/dev/null
	set_lag "$@"
	with_clock=(env LD_PRELOAD="$jump" PETAL_JUMP="$sandbox/$1.clock")
}

# has_slept PID COUNT: its main thread has slept so often, or the process has ended. Sets $slept.
has_slept() {
	slept=$(sed -n 's/^voluntary_ctxt_switches:\t//p' "/proc/$1/status" 2>/dev/null) || return 0
	((slept >= $2)) || ! kill -0 "$1" 2>/dev/null
}

# catch_up NAME PID SECONDS: so much time passes for a process that polls. It passes in steps of
# 5 s, and the process polls several times after each, so that no step alone makes an answer late.
catch_up() {
	local lag slept
	for ((lag = $3 - 5; lag >= 0; lag -= 5)); do
		set_lag "$1" "$lag"
		has_slept "$2" 0
		until_true "$LIMIT_S" has_slept "$2" $((slept + 5)) || fail "process $2 hangs"
	done
}

# Sourced by the system tests: a place in which nothing may be left behind, and their helpers.
#
# Everything started by `inside` carries one variable in its environment, and
# so do its children and theirs, whatever session or group they move to. By
# that they are found, and by their pids they are ended if a test fails.
# shellcheck shell=bash

sandbox_command=("$0" "$@") sandbox_start=$PWD
sandbox_id=petal-test-$$-$RANDOM
sandbox=$(mktemp -d "${TMPDIR:-/tmp}/$sandbox_id.XXXXXX")
sandbox_tmp=$sandbox/tmp
mkdir "$sandbox_tmp"
# A test makes the same random choices in each run. SEED=N gives other ones.
SEED=${SEED:-1}
RANDOM=$SEED
LIMIT_S=${LIMIT_S:-120} # for one command or one wait; ends a hang only

# Tests start Python thousands of times, and need only its own library. So they pass by the script
# of a version manager, and by the packages of the site. The system's Python starts fastest.
# `inside` cannot call a function, so write "$python" -S there.
python=/usr/bin/python3
[[ -x $python ]] || python=$(python3 -S -c 'import sys; print(sys.executable)')
python3() {
	"$python" -S "$@"
}

# inside COMMAND...: replaces a subshell, so that $! is the command itself.
# A shell ignores SIGINT in what it starts with &: Ctrl-C must work there.
inside() {
	exec env --default-signal=INT,QUIT PETAL_TEST_RUN="$sandbox_id" \
		TMPDIR="$sandbox_tmp" "$@"
}

# Prints the pids of what runs inside. What has ended has no environment, and
# that of petald is for root's eyes only: its command line names our directory.
running() {
	{
		grep -lzxF "PETAL_TEST_RUN=$sandbox_id" \
			/proc/[0-9]*/environ 2>/dev/null
		grep -lzF "$sandbox/" /proc/[0-9]*/cmdline 2>/dev/null |
			while IFS=/ read -r _ _ pid _; do
				! read -r name <"/proc/$pid/comm" || [[ $name != petal[d-]* ]] ||
					echo "/proc/$pid/cmdline"
			done 2>/dev/null
	} | tr -dc '0-9\n' | sort -un -S 64K
}

# How many of those are programs of this name.
count_running() {
	local pid count=0
	for pid in $(running); do
		[[ $(cat "/proc/$pid/comm" 2>/dev/null) != "$1" ]] ||
			count=$((count + 1))
	done
	echo "$count"
}

# Objects of ours in /dev/shm whose maker is gone. Unit tests, of which somebody
# may run some beside us, have directories there.
stale_shm() {
	local name pid
	for name in /dev/shm/*; do
		name=${name##*/}
		case $name in
		petal-test-*) ;;
		petal*) echo "/dev/shm/$name" ;;
		[0-9]*:*)
			pid=${name%%:*}
			[[ -d /proc/$pid ]] || echo "/dev/shm/$name"
			;;
		esac
	done
}
sandbox_shm=$(stale_shm)

# until_true SECONDS COMMAND...: waits for an event that has no other signal.
until_true() {
	local deadline=$((SECONDS + $1)) next_pause=0.05
	shift
	until "$@"; do
		((SECONDS < deadline)) || return 1
		sleep "$next_pause"
		next_pause=0.2
	done
}

ports_program=$(realpath "$(dirname "${BASH_SOURCE[0]}")/ports.py")

# free_ports COUNT [TAKEN...]: prints different ports that are free. TAKEN are ports that the test
# has chosen earlier, and on which nothing may listen yet.
free_ports() {
	python3 - "$@" <"$ports_program"
}

# make_key FILE: a new key of a cluster.
make_key() {
	(
		umask 077
		od -An -v -tx1 -N32 /dev/urandom | tr -d ' \n'
		echo
	) >"$1"
	chmod 600 "$1"
}

# lone_config CLUSTER DIR KEY FABRIC-PORT REGISTRY-PORT [PROVIDER]: prints the file of a cluster
# with one node. nodes.sh has the larger clusters.
lone_config() {
	cat <<-END
		[petal]
		cluster = $1
		node = 1
		dir = $2
		key = $3
		${6:+provider = $6}
		encrypt = ${PETAL_TEST_ENCRYPT:-no}
		journal_bytes = 16M

		[node 1]
		name = a
		domain = here
		fabric = 127.0.0.1:$4
		registry = 127.0.0.1:$5
	END
}

# limited COMMAND...: runs it inside, for LIMIT_S at most.
limited() {
	(inside timeout "$LIMIT_S" "$@")
}

# called ARGUMENT...: runs $petal, with its standard error in $sandbox/errors.
called() {
	limited "$petal" "$@" 2>"$sandbox/errors"
}

# petal ARGUMENT...: the same, with its standard output in $sandbox/said.
petal() {
	called "$@" >"$sandbox/said"
}

# must ARGUMENT...: petal succeeds.
must() {
	petal "$@" || complain "petal $* ends with $?: $(cat "$sandbox/said" "$sandbox/errors")"
}

# refused [--status STATUS] TEXT ARGUMENT...: petal fails, and its standard error has the text.
refused() {
	local expected='' status=0
	if [[ $1 == --status ]]; then
		expected=$2
		shift 2
	fi
	petal "${@:2}" || status=$?
	((status != 0)) || complain "petal ${*:2} is accepted"
	# A hang ends with 124, and a crash with more.
	((status < 124 && status == ${expected:-status})) ||
		complain "petal ${*:2} ends with $status: $(cat "$sandbox/errors")"
	grep -qF -- "$1" "$sandbox/errors" ||
		complain "petal ${*:2}: expected '$1', but: $(cat "$sandbox/errors")"
}

# begin_run FILE ARGUMENTS...: petal run, as $run_pid and with its errors in FILE, until the
# pipeline runs: on a busy machine that takes longer than petal put waits for petald.
begin_run() {
	: >"$1"
	(inside "$petal" run "${@:2}") 2>"$1" &
	run_pid=$! run_log=$1
	until_true "$LIMIT_S" runs_or_has_ended || :
	grep -q ' runs$' "$1" || fail "the pipeline does not run: $(cat "$1")"
}

runs_or_has_ended() {
	grep -q ' runs$' "$run_log" || ! kill -0 "$run_pid" 2>/dev/null
}

# stop_run [SIGNAL]: the petal run of begin_run ends well, after SIGTERM or this signal.
stop_run() {
	kill -"${1:-TERM}" "$run_pid"
	wait "$run_pid" || fail "petal run ends with $?: $(cat "$run_log")"
}

nobody_runs() {
	[[ -z $(running) ]]
}

# Prints what is left, one thing a line: processes, files, shared memory.
leftovers() {
	local pid
	for pid in $(running); do
		echo "process $pid: $(tr '\0' ' ' <"/proc/$pid/cmdline")"
	done 2>/dev/null
	find "$sandbox_tmp" -mindepth 1 -maxdepth 2
	comm -13 <(sort <<<"$sandbox_shm") <(stale_shm | sort)
}

fail() {
	echo "$(basename "$0" .sh): $*" >&2
	exit 1
}

# complain TEXT: a check has failed. nodes.sh adds the logs of the nodes.
complain() {
	fail "$@"
}

# From now on, the test goes on after a complaint. It must check $failures at its end.
count_complaints() {
	failures=0
	complain() {
		echo "$(basename "$0" .sh): $*" >&2
		failures=$((failures + 1))
	}
}

nothing_left() {
	local left
	until_true 30 nobody_runs || :
	left=$(leftovers)
	[[ -z $left ]] || fail "left behind after $1: $left"
}

# run_cases FUNCTION...: runs the functions at the same time, so that their waits overlap. Each gets
# a new run of the script, in namespaces of its own. PETAL_TEST_ONLY=FUNCTION runs only that one.
#
# At most four run at once. Linux may divide the CPUs equally among sessions, and meson gives each
# test one session. So all cases together get only as much as a test with one process.
run_cases() {
	if [[ -n ${PETAL_TEST_ONLY:-} ]]; then
		"$PETAL_TEST_ONLY"
		return
	fi
	cd "$sandbox_start" || exit
	# shellcheck disable=SC2016 # the last argument is the function
	"${BASH_SOURCE[0]%/*}/abreast" --at-once 4 \
		bash -c 'PETAL_TEST_ONLY=${!#} exec "${@:1:$#-1}"' bash \
		"${sandbox_command[@]}" -- "$@" || exit
}

sandbox_end() {
	local pid
	for pid in $(running); do
		kill -KILL "$pid" 2>/dev/null || :
	done
	# A process may have made a file in its last moment.
	rm -rf "$sandbox" 2>/dev/null || { sleep 1 && rm -rf "$sandbox"; }
}
trap sandbox_end EXIT

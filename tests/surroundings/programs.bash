# Sourced by system/surroundings.sh: what is tried in each surrounding, a function a program,
# and how the outcome is judged. Needs $petal and $surrounding.
#
# The file of a surrounding says what it is by these functions; each has a default:
#
#   surrounded COMMAND...  replaces a subshell by the command, in the surrounding. It ends with
#                          `inside`, which is in sandbox.sh
#   lacks                  prints what this machine lacks for it, if anything
#   usual COMMAND...       the same, out of the surrounding: what was kept must be there then
#   prepare, restore       make the surrounding, and take it away again
#   started                changes it when the pipeline runs
#   expected PROGRAM       prints "works", or the sentence with which the program ends, as an
#                          extended regular expression; "works|SENTENCE" if both are right
#
# A line "# Mounts something." gives it a mount namespace of its own. "$programs" may be changed,
# and `try_NAME` added, for what is special there.
# shellcheck shell=bash disable=SC2154

# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=240 # ends a hang
tests=$(dirname "$petal")/../tests
work=$sandbox/work
plan=$work/shop.pipeline
programs='ring strangers petald pipeline demo probe'
memory=1M # of the pipeline's ring
failures=0
mkdir "$work"

# Mounts on our directory are in the way of its removal.
unmount_all() {
	local mounts
	mapfile -t mounts < <(awk -v in_="$sandbox" \
		'index($5, in_) == 1 { print $5 }' /proc/self/mountinfo | sort -r)
	((${#mounts[@]} == 0)) || umount -l "${mounts[@]}"
}
trap 'restore 2>/dev/null || :; unmount_all; sandbox_end' EXIT

surrounded() { inside "$@"; }
lacks() { :; }
prepare() { :; }
restore() { :; }
started() { :; }
usual() { inside "$@"; }
expected() { echo works; }

complain() {
	printf '%-12s %-9s WRONG: %s\n' "$surrounding" '' "$*"
	failures=$((failures + 1))
}

# "At once" takes longer where others want the CPUs as well. They may have begun after this test.
at_once_s() {
	echo $((10 + 10 * $(cut -d. -f1 /proc/loadavg) / $(nproc)))
}

# judge PROGRAM STATUS SECONDS: a row of the table. What the program said is in $sandbox/PROGRAM.err.
judge() {
	local want did said lines verdict=''
	want=$(expected "$1")
	# What it measures does not matter, and on a busy machine it may be nothing.
	[[ $1:$want != bench:works ]] || want='works|too few round trips'
	said=$(tr -s '\n' ' ' <"$sandbox/$1.err")
	said=${said:0:400}
	# On a busy machine it may also have said what it waited for.
	lines=$(grep -vc ': waits' "$sandbox/$1.err" || :)
	if (($2 == 0)); then
		did=works${said:+, says: $said}
		[[ $want == works* ]] || verdict="expected: $want"
	else
		did="ends with $2"
		(($2 != 137)) || did="hangs, or is killed"
		if [[ $want == works ]]; then
			verdict='expected to work'
		elif ! grep -qE -- "${want#works|}" "$sandbox/$1.err"; then
			verdict="expected: ${want#works|}"
		elif ((lines != 1)); then
			verdict="$lines lines, expected one"
		elif (($3 > $(at_once_s))); then
			verdict="only after $3 s"
		fi
		did+=": $said"
	fi
	printf '%-12s %-9s %s\n' "$surrounding" "$1" "$did"
	[[ -z $verdict ]] || complain "$1: $verdict"
}

has_ended() {
	! kill -0 "$1" 2>/dev/null
}

# ended PID: waits for it, and prints its status; 137 if it had to be killed.
ended() {
	local status=0
	until_true "$LIMIT_S" has_ended "$1" || kill -KILL "$1"
	wait "$1" || status=$?
	return "$status"
}

# attempt PROGRAM WORD COMMAND...: runs it in the surrounding, with the input of ours. It works if
# it ends with 0 and has written the word.
attempt() {
	local program=$1 word=$2 status=0 begin=$SECONDS
	shift 2
	(surrounded "$@") <"${input:-/dev/null}" >"$sandbox/$program.out" \
		2>"$sandbox/$program.err" &
	ended $! || status=$?
	if ((status == 0)) && [[ $word ]] && ! grep -qE -- "$word" "$sandbox/$program.out"; then
		echo "it wrote: $(head -c 300 "$sandbox/$program.out")" \
			>>"$sandbox/$program.err"
		status=999
	elif ((status)) && [[ ! -s $sandbox/$program.err ]]; then
		tail -n 12 "$sandbox/$program.out" | tr -s ' \n' ' ' \
			>"$sandbox/$program.err"
	fi
	judge "$program" "$status" $((SECONDS - begin))
}

try_ring() {
	attempt ring '^1000000 numbers, sum 499999500000$' \
		"$tests/example-01-ring"
}

try_strangers() {
	attempt strangers '^100000 lines, ' "$tests/example-04-strangers"
}

write_config() {
	local ports
	read -ra ports < <(free_ports 2)
	make_key "$work/key"
	lone_config surroundings "$work/node" "$work/key" "${ports[@]}" |
		sed '/^\[petal]/a allow_memory_journal = yes' >"$work/petald.conf"
}

is_ready_or_gone() {
	[[ -s $sandbox/ready ]] || has_ended "$1"
}

# It works if it gets ready, and ends well when it is asked to.
try_petald() {
	local pid status=0 begin=$SECONDS
	write_config
	(surrounded "$(dirname "$petal")/petald" --config "$work/petald.conf" \
		--ready-fd 3) \
		</dev/null 3>"$sandbox/ready" 2>"$sandbox/petald.err" &
	pid=$!
	until_true "$LIMIT_S" is_ready_or_gone "$pid" || kill -KILL "$pid"
	kill -TERM "$pid" 2>/dev/null || :
	ended "$pid" || status=$?
	judge petald "$status" $((SECONDS - begin))
}

runs_or_is_gone() {
	grep -q "' runs$" "$sandbox/run.err" || has_ended "$1"
}

# start_run HOW: the pipeline, surrounded or as usual; sets $run_pid.
start_run() {
	: >"$sandbox/run.err"
	("$1" "$petal" run "$plan") </dev/null >"$sandbox/run.out" \
		2>"$sandbox/run.err" &
	run_pid=$!
	until_true "$LIMIT_S" runs_or_is_gone "$run_pid" ||
		kill -KILL "$run_pid"
	grep -q "' runs$" "$sandbox/run.err"
}

# use_pipeline: those who use what runs, each in the surrounding.
use_pipeline() {
	local input=$sandbox/lines
	seq 20 >"$input"
	attempt put '' "$petal" put "$plan" in
	input=
	attempt take '^1 marked$' "$petal" take --follow --count 20 "$plan" out
	diff <(sed 's/$/ marked/' "$sandbox/lines" | sort) \
		<(sort "$sandbox/take.out") ||
		complain 'what came out is not what went in: see above'
	attempt status '^journal ' "$petal" status "$plan"
	attempt durable '^delete ' "$tests/example-03-durable" "$plan.petals/a"
}

# Stops the pipeline while messages lie in it, and looks for them as usual.
keep_pipeline() {
	local status=0
	(surrounded "$petal" put "$plan" kept) <"$sandbox/lines" 2>"$sandbox/kept" ||
		complain "cannot put: $(cat "$sandbox/kept")"
	kill -TERM "$run_pid"
	ended "$run_pid" || status=$?
	judge run "$status" 0
	start_run usual || {
		complain "does not start again: $(cat "$sandbox/run.err")"
		return
	}
	(usual "$petal" take --count 20 "$plan" kept) >"$sandbox/kept" || :
	diff "$sandbox/lines" "$sandbox/kept" ||
		complain 'messages that were acknowledged are lost: see above'
	kill -TERM "$run_pid"
	ended "$run_pid" || complain "run ended with $? as usual"
}

# The pipeline, and those who use it. Where it does not start, they use one that was started as usual.
try_pipeline() {
	local status=0 begin=$SECONDS
	cat >"$plan" <<-END
		[pipeline]
		queues = in, out, kept
		memory = $memory

		[worker mark]
		take = in
		put = out
		command = sed 's/\$/ marked/'
	END
	if start_run surrounded; then
		started
		use_pipeline
		keep_pipeline
		return
	fi
	ended "$run_pid" || status=$?
	judge run "$status" $((SECONDS - begin))
	if start_run usual; then
		use_pipeline
	else
		complain "does not start as usual: $(cat "$sandbox/run.err")"
	fi
	kill -TERM "$run_pid" 2>/dev/null || :
	ended "$run_pid" || :
}

try_demo() {
	local input
	"$here/../stanzas" 3000 >"$sandbox/stanzas"
	attempt demo '"lost": *0' "$petal" demo --json --no-prices \
		--input "$sandbox/stanzas"
}

try_bench() {
	[[ -x $tests/../bench/rtt ]] || return 0
	attempt bench ' petal-spsc ' "$petal" bench rtt --quick --rounds 1 \
		--only petal-spsc --wait sleep
}

answers_or_is_gone() {
	grep -q '^answers at ' "$sandbox/probe.told" || has_ended "$1"
}

# Both sides of it are in the surrounding.
try_probe() {
	local pid address status=0 begin=$SECONDS
	write_config
	(surrounded "$petal" probe --config "$work/petald.conf" \
		--listen 127.0.0.1:0) \
		</dev/null >"$sandbox/probe.told" 2>"$sandbox/probe.err" &
	pid=$!
	until_true "$LIMIT_S" answers_or_is_gone "$pid" || kill -KILL "$pid"
	address=$(sed -n 's/^answers at \([^ ]*\) .*/\1/p' "$sandbox/probe.told")
	if [[ $address ]]; then
		attempt probe 'P5 asleep  passed' "$petal" probe \
			--config "$work/petald.conf" --provider tcp "$address"
		kill -TERM "$pid"
		ended "$pid" || complain "who answers the probe ended with $?"
	else
		ended "$pid" || status=$?
		judge probe "$status" $((SECONDS - begin))
	fi
}

try_all() {
	local program
	for program in $programs; do
		"try_$program"
	done
}

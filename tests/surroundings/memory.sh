# A control group that allows less memory than a ring takes: 8 MiB, of either version. Beyond a real
# limit the kernel kills; here the limit is a file where the programs look for it.
# shellcheck shell=bash disable=SC2154

LIMIT_BYTES=$((8 << 20))
memory=16M

# where TYPE PATTERN: the mount point of such a hierarchy.
where() {
	awk -v type="$1" -v options="$2" '
		match($0, / - .*/) {
			split(substr($0, RSTART + 3), of, " ")
			if (of[1] == type && of[3] ~ options) {
				print $5
				exit
			}
		}' /proc/self/mountinfo
}
tree_v1=$(where cgroup '(^|,)memory(,|$)')
tree_v2=$(where cgroup2 .)

lacks() {
	[[ $tree_v1$tree_v2 ]] || echo 'no control groups are mounted'
	"${apart[@]}" true 2>/dev/null || echo 'no mounts of our own'
}

surrounded() {
	# shellcheck disable=SC2016 # expanded by the inner shell
	inside "${apart[@]}" bash -c '
		limit=$1 v1=$2 v2=$3
		shift 3
		for tree in $v1 $v2; do
			mount -t tmpfs tmpfs "$tree"
		done
		if [[ $v1 ]]; then
			echo "$limit" >"$v1/memory.limit_in_bytes"
			echo 0 >"$v1/memory.usage_in_bytes"
		else
			echo "$limit" >"$v2/memory.max"
			echo 0 >"$v2/memory.current"
		fi
		exec "$@"' bash "$LIMIT_BYTES" "$tree_v1" "$tree_v2" "$@"
}

expected() {
	case $1 in
	run) echo "^petal run: cannot make ring 'shop': node '.' has too little memory" ;;
	demo) echo "^petal demo: cannot make ring 'demo': node '.' has too little memory" ;;
	queue) echo "^petal run: cannot add queue 'large' to .*: node '.' has too little memory" ;;
	*) echo works ;;
	esac
}

smaller_ring_works() {
	(inside "$tests/example-03-durable" "$plan.petals/a") \
		>"$sandbox/smaller" 2>&1
}

# Petalds that come back with less memory than they had: the ring stays closed, others are served,
# and with more memory everything is there.
try_again() {
	local name pids=()
	start_run inside || fail "does not start: $(cat "$sandbox/run.err")"
	(inside "$petal" put "$plan" kept) <"$sandbox/lines" 2>/dev/null
	kill -TERM "$run_pid"
	ended "$run_pid" || :
	for name in a b c; do
		(cd "$plan.petals" && # from where their files are named
			surrounded "$(dirname "$petal")/petald" \
				--allow-same-host --config "$name.conf") \
			</dev/null 2>"$sandbox/$name.log" &
		pids+=($!)
	done
	until_true "$LIMIT_S" smaller_ring_works ||
		complain "no smaller ring: $(cat "$sandbox/smaller" "$sandbox"/?.log)"
	until_true "$LIMIT_S" grep -q " petald: ring 'shop' stays closed here" "$sandbox"/?.log ||
		complain 'petalds: no word of the ring that stays closed'
	cat "$sandbox"/?.log | sort -u >"$sandbox/petalds.err"
	judge petalds 0 0
	kill -TERM "${pids[@]}"
	for name in "${pids[@]}"; do
		ended "$name" || complain "a petald ended with $?"
	done
	start_run inside || complain "does not start: $(cat "$sandbox/run.err")"
	(inside "$petal" take --count 20 "$plan" kept) >"$sandbox/kept"
	diff "$sandbox/lines" "$sandbox/kept" ||
		complain 'messages that were acknowledged are lost: see above'
	kill -TERM "$run_pid"
	ended "$run_pid" || :
}

# A queue whose lease table takes more than there is: the ring goes on without it.
try_queue() {
	local LIMIT_BYTES=$((64 << 20)) plan=$work/queue.pipeline status=0 begin
	printf '[pipeline]\nqueues = small\nmemory = 1M\n' >"$plan"
	start_run surrounded || complain "does not start: $(cat "$sandbox/run.err")"
	(inside "$petal" put "$plan" small) <"$sandbox/lines" 2>/dev/null
	kill -TERM "$run_pid"
	ended "$run_pid" || :
	cp "$plan" "$sandbox/small.pipeline"
	printf '[pipeline]\nqueues = small, large\nmemory = 1M\n[queue large]\nslots = 1048576\n' \
		>"$plan"
	begin=$SECONDS
	(surrounded "$petal" run --add-queues "$plan") </dev/null >"$sandbox/run.out" \
		2>"$sandbox/queue.err" &
	ended $! || status=$?
	judge queue "$status" $((SECONDS - begin))
	cp "$sandbox/small.pipeline" "$plan"
	start_run surrounded || complain "does not start again: $(cat "$sandbox/run.err")"
	(inside "$petal" take --count 20 "$plan" small) >"$sandbox/kept"
	diff "$sandbox/lines" "$sandbox/kept" ||
		complain 'messages beside the refused queue are lost: see above'
	kill -TERM "$run_pid"
	ended "$run_pid" || :
}

programs="$programs again queue"

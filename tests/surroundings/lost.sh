# A petald that dies on a full disk, and has no room for the new journal that its start needs.
# Mounts something.
# shellcheck shell=bash disable=SC2034,SC2154
programs=lost

prepare() {
	mount -t tmpfs -o size=400m tmpfs "$work"
}

has_failed() {
	grep -qE '(is full|No space left on device).*: it is started again' "$sandbox/run.err"
}

is_whole() {
	grep -q 'members.* in.* in' <(inside "$petal" rings "$plan" 2>&1)
}

try_lost() {
	local file status=0
	# A ring that grows could hold disk space during the fill, and free it afterwards.
	cat >"$plan" <<-'END'
		[pipeline]
		memory = 1M
		queues = in, out

		[worker pass]
		take = in
		put = out
		command = cat
	END
	start_run inside || complain "no pipeline: $(cat "$sandbox/run.err")"
	until_true "$LIMIT_S" is_whole || complain 'a petald is missing'
	truncate -s 0 "$plan".petals/*/reserve
	mv "$plan.petals/b/journal.0" "$work/journal"
	cat /dev/zero >"$work/filler" 2>/dev/null || :
	for file in /proc/[0-9]*/cmdline; do
		! grep -qsz "$plan.petals/b.conf" "$file" ||
			kill -KILL "${file//[!0-9]/}"
	done
	until_true "$LIMIT_S" has_failed || complain 'petald has room to start'
	(inside timeout "$LIMIT_S" "$petal" put --until 'done' "$plan" in) \
		<<<word 2>/dev/null || complain 'two petalds do not go on'
	[[ $(inside timeout "$LIMIT_S" "$petal" take --remove "$plan" out) == word ]] ||
		complain 'a message is lost'
	rm "$work/filler" "$work/journal"
	until_true "$LIMIT_S" is_whole || complain 'petald does not come back'
	kill -TERM "$run_pid"
	ended "$run_pid" || status=$?
	cp "$sandbox/run.err" "$sandbox/lost.err"
	judge lost "$status" 0
}

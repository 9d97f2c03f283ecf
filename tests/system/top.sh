#!/bin/bash
# petal top shows the cluster and names its bottleneck: as text in a pipe, and in a terminal,
# which it gives back as it was. It goes on while nodes hang or are gone.
#
#   tests/system/top.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_BEATS=600 # A backup that is stopped for a while stays connected.
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=shop
said=$sandbox/said
dirs=(--dir "$sandbox/1" --dir "$sandbox/2" --dir "$sandbox/3")

# shows TEXT [DIR OPTION...]: whether a round has this line, an extended expression, and $also.
# Sets $status.
shows() {
	status=0
	(inside timeout "$READY_S" "$petal" top --once "${@:2}") \
		>"$said" 2>"$sandbox/errors.top" || status=$?
	grep -qE -- "$1" "$said" && grep -qE -- "${also:-.}" "$said"
}

expect() {
	until_true "$READY_S" shows "$@" || complain "never '$1': $(cat "$said")"
}

status=0
(inside "$petal" top --dir "$sandbox/1") 2>"$sandbox/said" || status=$?
((status == 1)) || fail "without petald, petal top ends with $status"
grep -q "^petal: no petald runs in '$sandbox/1'" "$sandbox/said" || fail "$(cat "$sandbox/said")"

start_all
# A worker that waits for a file has one of the three messages.
cat >"$sandbox/$ring.pipeline" <<END
[pipeline]
queues = in
memory = 1M
nodes = $sandbox/1

[worker slow]
take = in
count = 1
command = until [ -e free ]; do sleep 0.2; done
timeout_ms = 55000
END
(inside "$petal" run "$sandbox/$ring.pipeline") 2>"$sandbox/errors.run" &
run=$!
await 1 'r.get("role") == "primary" and whole'
# Soon, because the backups may still get the ring's first records.
all_is_well() {
	(inside timeout "$READY_S" "$petal" top --once "${dirs[@]}") >"$sandbox/said" &&
		grep -q '^BOTTLENECK  none: ' "$sandbox/said" &&
		grep -qE '^NODES  n[123] up [0-9]+ s   n[123] up [0-9]+ s   n[123] up [0-9]+ s$' \
			"$sandbox/said" &&
		grep -qE "^$ring +n1 +1 +[0-9]+ +[0-9]+%  n2 0, n3 0$" "$sandbox/said"
}
until_true "$READY_S" all_is_well || complain "$(cat "$sandbox/said")"

seq 3 | (inside timeout "$READY_S" "$petal" put "$sandbox/$ring.pipeline" in) \
	2>"$sandbox/errors.put" || complain 'cannot put'
# These need a round for each step, so they run beside the next checks.
limited "$python" -S "$here/top.py" "$petal" "$sandbox"/[123] &
terminal=$!
# The reader of a pipe may stop.
(limited "$petal" top "${dirs[@]}" 2>"$sandbox/errors.pipe" | head -n 30 >"$sandbox/piped") &
pipe=$!
also="^$ring/in +2 +1 +0 +[0-9]+ +[0-9]+ +[0-9]+ s$" \
	expect '^BOTTLENECK  queue in: 2 messages are ready, and its workers are busy with 1$' \
	"${dirs[@]}"
# Another node shows the same.
also="^$ring +n1 +1 +[0-9]+ +[0-9]+%  n2 0, n3 0$" \
	expect '^BOTTLENECK  queue in: 2 messages are ready' --dir "$sandbox/2"

wait "$pipe" || complain "into a pipe: $(cat "$sandbox/errors.pipe")"
(($(grep -c '^BOTTLENECK' "$sandbox/piped") > 1)) || complain "one round: $(cat "$sandbox/piped")"
! grep -q $'\033' "$sandbox/piped" || complain 'sequences for a terminal in a pipe'
wait "$terminal" || complain 'in a terminal'

# One node hangs, and lacks each record that comes meanwhile.
accepted() {
	{ (inside "$petal" rings --json --dir "$sandbox/1") || :; } | python3 -c '
import json, sys
ring = json.load(sys.stdin)["rings"][0]
lags = {member["node"]: member.get("lag_records") for member in ring["members"]}
print(ring["counts"]["accepted"], lags[3])'
}
has_all() {
	read -r _ lag <<<"$(accepted)"
	((lag == 0))
}
until_true "$READY_S" has_all || complain "node 3 lacks $lag records"
kill -STOP "${pid_of[3]}"
# A worker that gives up its message adds records, too.
read -r before lag <<<"$(accepted)"
there=$((before - lag))
seq 20 | (inside timeout "$READY_S" "$petal" put "$sandbox/$ring.pipeline" in) \
	2>"$sandbox/errors.put" || complain 'cannot put'
read -r after lag <<<"$(accepted)"
((after > before && after - lag == there)) ||
	complain "node 3 lacks $lag records, expected those from $there to $after"
# It is asked 26 times at once. One after the other, the time limits would take 78 s or more.
hung=()
for _ in {1..26}; do
	hung+=(--dir "$sandbox/3")
done
(inside timeout 75 "$petal" top --once "${hung[@]}") 2>"$sandbox/hung" &
asker=$!
said=$sandbox/beside also="^$ring/in " \
	expect "^BOTTLENECK  petald in '$sandbox/3' does not answer" "${dirs[@]}" &
watcher=$!
# The primary adds a memo now and then.
shows_lag() {
	local later shown
	read -r _ lag <<<"$(accepted)"
	shows "^$ring +n1 +1 +[0-9]+ +[0-9]+%  n2 0, n3 [0-9]+ \\([0-9]+ (B|KiB)\\)$" \
		--dir "$sandbox/1" || return
	shown=$(sed -n "s/^$ring .* n3 \\([0-9]*\\) (.*/\\1/p" "$sandbox/said")
	read -r _ later <<<"$(accepted)"
	((lag <= shown && shown <= later))
}
until_true "$READY_S" shows_lag || complain "not that node 3 lacks $lag: $(cat "$sandbox/said")"
wait "$watcher"
status=0
wait "$asker" || status=$?
((status == 1)) || complain "petal top ends with $status beside nodes that hang"
grep -q "^petal: petald in '$sandbox/3' does not answer" "$sandbox/hung" ||
	complain "$(cat "$sandbox/hung")"
kill -CONT "${pid_of[3]}"

# Another one is gone. The others are still shown.
killed 2
also="^$ring +n1 +1 +[0-9]+ +[0-9]+%  n2 away, n3 [0-9]" \
	expect '^NODES  n2 GONE [0-9]+ s ' --dir "$sandbox/1" --dir "$sandbox/3"
((status == 1)) || complain "petal top ends with $status while a node is gone"

touch "$sandbox/free"
kill -TERM "$run"
wait "$run" || complain "petal run ended with $?"
end 1 3

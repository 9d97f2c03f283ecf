#!/bin/bash
# The main job on a small input, with its kills: what it answers, and that it
# leaves nothing behind when it ends, after Ctrl-C, and after its own SIGKILL.
#
#   tests/system/demo.sh PETAL [RECORDS]

set -euo pipefail

petal=${1:?the petal program}
records=${2:-3000}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

launcher=()
input=$sandbox/input
"$here/../stanzas" "$records" >"$input"

# judge FILE [--no-prices]: every claim of the answer, each by name.
judge() {
	python3 - "$1" "$records" "${@:2}" <<'END'
import json
import os
import sys

with open(sys.argv[1], encoding="utf-8") as file:
    answer = json.load(file)
records = int(sys.argv[2])
killed = json.dumps(answer["killed"])
way = "network" if os.environ.get("PETAL_MAP_BACKUPS") == "no" else "memory"

claims = {
    "every record went in": answer["input_records"] == records,
    "every record has a result": answer["result_records"] == records,
    "nothing is lost": answer["lost"] == 0,
    "nothing is counted twice": answer["duplicated"] == 0,
    "the killed worker's message came again": answer["redelivered"] >= 1,
    "the digest is the one of a single pass":
        answer["digest"] == answer["reference_digest"] and answer["digest"],
    "a worker was killed": "worker" in killed,
    "a petal was killed": '"petal"' in killed,
    "the primary petal was killed": '"primary petal"' in killed,
    "another node took over": answer["failover_seconds"] > 0,
    "the killed workers were restarted": answer["workers_restarted"] >= 2,
    "it took time": answer["seconds"] > 0,
    "it names the way to the backups": answer["way"] == way,
}
claims |= {} if sys.argv[3:] else {
    "six levels have a price": len(answer["levels"]) == 6,
    "each level has a price after a pause, and names its way": all(
        level["p50_ns"] and level["pause_p50_ns"] and level["way"] == way
        for level in answer["levels"]),
    "three peers have a row": len(answer["rpc"]) == 3,
    "a channel and its peers wait in both ways, busy and with pauses": all(
        any(trip["impl"].startswith(impl) and (trip["wait"], trip["case"]) == (wait, case)
            and (trip["p50_ns"] or trip["note"]) for trip in answer["trips"])
        for impl in ("petal-channel", "af_unix", "tcp", "grpc-stream")
        for wait in ("spin", "sleep") for case in ("busy", "pause")),
    "it says whether the machine was too busy": isinstance(answer.get("machine_busy"), bool),
    "the ring has a price, or a reason why not":
        answer["ring"][0]["p50_ns"] or answer["ring"][0]["note"],
}
broken = [claim for claim, holds in claims.items() if not holds]
for claim in broken:
    print(f"demo: not true: {claim}", file=sys.stderr)
if broken:
    print(json.dumps(answer, indent=1), file=sys.stderr)
sys.exit(1 if broken else 0)
END
}

# Runs the demo to its end and judges what it says.
demo() {
	local status=0
	(inside "${launcher[@]}" "$petal" demo --json ${input:+--input "$input"} "$@") \
		>"$sandbox/answer" 2>"$sandbox/errors" || status=$?
	((status == 0)) || {
		cat "$sandbox/answer" "$sandbox/errors" >&2
		fail "exit $status"
	}
	judge "$sandbox/answer" "$@" || fail "the answer is wrong"
}

# The demo generates its input on a host without Debian's lists, which only root can hide.
demo_without_packages() {
	if unshare --mount true 2>/dev/null; then
		# shellcheck disable=SC2016 # the dollars are the inner shell's
		local input='' records=20000 launcher=(unshare --mount sh -ec '
			for folder in /var/lib/dpkg /var/lib/apt /var/cache/apt; do
				[ ! -d $folder ] || mount -t tmpfs empty $folder
			done
			exec "$@"' sh)
	fi
	demo --no-prices
}

three_petals_and_a_worker_run() {
	(($(count_running petald) >= 3)) && pgrep -f "run-worker $sandbox_tmp/" >/dev/null
}

# Starts a demo that will not end by itself before it is interrupted.
start() {
	(inside setsid "$petal" demo --input "$input") \
		>"$sandbox/answer" 2>"$sandbox/errors" &
	demo_pid=$!
	until_true 120 three_petals_and_a_worker_run || {
		cat "$sandbox/errors" >&2
		fail "three petals never ran"
	}
}

demo_gone() {
	! running | grep -qx "$demo_pid"
}

end_leaves_nothing() {
	demo
	nothing_left "the end"
}

interrupt_leaves_nothing() {
	local status=0
	start
	kill -INT -- "-$demo_pid"
	until_true 120 demo_gone || fail "Ctrl-C does not end it"
	wait "$demo_pid" || status=$?
	((status != 0)) || fail "Ctrl-C looks like success"
	nothing_left "Ctrl-C"
}

kill_leaves_no_process_and_the_next_one_clears_up() {
	start
	kill -KILL "$demo_pid"
	wait "$demo_pid" 2>/dev/null || :
	until_true 120 nobody_runs ||
		fail "outlive the demo: $(leftovers)"
	demo_without_packages
	nothing_left "SIGKILL and the next demo"
}

# Most of these workers never get a record.
kills_need_no_particular_worker() {
	local input=$sandbox/few records=4
	"$here/../stanzas" "$records" >"$input"
	demo --no-prices --workers 16
}

# The records travel as lines, in which the longest one has twice its size.
records_of_any_bytes_stay_in_its_own_cluster() {
	local input=$sandbox/odd records=4 launcher=(env PETAL_DIRS="$sandbox/other")
	local dir="$sandbox/kept; #1, 'odd'"
	python3 -c 'import sys
sys.stdout.buffer.write(b"\n\n".join([b"Package: a\\n\r", b"\0!\xff", b"\\" * 2**20, b"1 2"]))' \
		>"$input"
	demo --no-prices --dir "$dir"
	[[ -f $dir/demo.pipeline && -f $dir/demo.pipeline.petals/a.log ]] ||
		fail "--dir has only $(ls "$dir")"
}

signals_leave_nothing() {
	interrupt_leaves_nothing
	kill_leaves_no_process_and_the_next_one_clears_up
}

run_cases end_leaves_nothing kills_need_no_particular_worker \
	records_of_any_bytes_stay_in_its_own_cluster signals_leave_nothing

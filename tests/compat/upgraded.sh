#!/bin/bash
# Three nodes with data keep configurations that only release 1 took for new nodes, and pipelines
# keep the rings that it made for them, under the names that it gave them.
#
#   tests/compat/upgraded.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/../system/nodes.sh"

LIMIT_S=240 # ends a hang only

# make_ring NAME QUEUE...: as `petal run` of release 1 asked for it.
make_ring() {
	python3 - "$sandbox/1/petald.sock" "$@" <<'END'
import json
import socket
import sys

SECOND_NS = 10**9
queues = [{"name": name, "slots": 4096, "lease_ns": 60 * SECOND_NS}
          for name in sys.argv[3:]]
queues.append({"name": "dead", "slots": 16384, "lease_ns": 60 * SECOND_NS})
with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as node:
    node.connect(sys.argv[1])
    node.send(json.dumps({"op": "ring-create", "name": sys.argv[2],
                          "data_bytes": 1 << 20, "queues": queues}).encode())
    answer = json.loads(node.recv(65536))
    sys.exit(0 if answer.get("ok") else str(answer))
END
}

rings() {
	(inside "$petal" rings --json --dir "$sandbox/1") |
		python3 -c '
import json, sys
print(*sorted(r["name"] for r in json.load(sys.stdin)["rings"]))'
}

# plan FILE QUEUE...: a pipeline without workers.
plan() {
	local queues="${*:2}"
	cat >"$sandbox/$1" <<-END
		[pipeline]
		queues = ${queues// /, }
		nodes = $sandbox/1, $sandbox/2, $sandbox/3
		memory = 1M
	END
}

# ask COMMAND FILE [ARGUMENT...]
ask() {
	(inside timeout "$LIMIT_S" "$petal" "$1" "$sandbox/$2" "${@:3}") \
		2>"$sandbox/errors"
}

launch_run() {
	# The shell in the background may be late to empty what the run before has said.
	: >"$sandbox/run"
	(inside "$petal" run "$sandbox/$1") 2>"$sandbox/run" &
	run_pid=$!
}

await_run() {
	until_true "$LIMIT_S" grep -q "' runs$" "$sandbox/run" ||
		complain "$1 does not run: $(cat "$sandbox/run")"
}

# run FILE: until it has its ring.
run() {
	launch_run "$1"
	await_run "$1"
}

end_run() {
	kill -TERM "$run_pid"
	wait "$run_pid" || complain "petal run ends with $?: $(cat "$sandbox/run")"
}

# petal status fails as long as the registry has no leader.
has_its_name() {
	(inside "$petal" status --json --dir "$sandbox/1") |
		python3 -c '
import json, sys
name = json.load(sys.stdin)["nodes"][1]["name"]
sys.exit(name != "caf\u00e9 # two")'
}

# --- configurations ---------------------------------------------------------

start_all
until_true "$READY_S" make_ring jobs in out 2>"$sandbox/errors" ||
	complain 'no ring is made'
end 1 2 3
for node in 1 2 3; do
	sed -i -e 's/^heartbeat_ms.*/&\nheartbeat_ms = 101/' \
		-e 's/^clients = .*:/clients = 0.0.0.0:/' \
		-e 's/^name = n2/name = caf\xe9 # two/' "$sandbox/$node.conf"
done
for node in 1 2 3; do
	start "$node"
	grep -q 'warning petald: .*keeps its meaning of release 0.1.0,' \
		"$sandbox/$node.log" ||
		complain "node $node does not warn"
done
until_true "$LIMIT_S" has_its_name || complain 'a node has another name'

# A new node has nothing to lose, and is told.
sed "s#^dir = .*#dir = $sandbox/new#" "$sandbox/1.conf" >"$sandbox/new.conf"
! (inside "$petald" --config "$sandbox/new.conf") 2>"$sandbox/new.log" ||
	complain 'a new node takes a key that is said twice'
grep -q 'expected it only once$' "$sandbox/new.log" ||
	complain "a new node says: $(cat "$sandbox/new.log")"

# --- rings ------------------------------------------------------------------

plan jobs.v2.conf in out
ask put jobs.v2.conf in <<<'first' || complain 'nothing can be put'
run jobs.v2.conf
grep -q "ring 'jobs' was named by release 0.1.0" "$sandbox/run" ||
	complain "petal run says: $(cat "$sandbox/run")"
[[ $(ask take jobs.v2.conf in --remove) == first ]] || complain 'the message is lost'
[[ $(ask rings jobs.v2.conf) == *jobs* ]] || complain 'petal rings has no ring'
end_run
[[ $(rings) == jobs ]] || complain "there are other rings: $(rings)"

# With other queues the ring may be somebody else's.
plan jobs.v3.conf in others
! ask run jobs.v3.conf || complain 'a pipeline has a ring of other queues'
grep -q "write 'ring = jobs' into .*, or 'ring = jobs-v3-....' for" \
	"$sandbox/errors" || complain "it says: $(cat "$sandbox/errors")"

# What this release makes for one file is for no other.
plan mails.conf in out
run mails.conf
end_run
plan mails.v2.conf in out
run mails.v2.conf
end_run
[[ $(rings) == 'jobs mails mails-v2-'???? ]] ||
	complain "two pipelines share a ring: $(rings)"

# The same holds if the first looks at the other ring time out, while the registry answers.
leader=$(status_of 1 's["registry"]["leader"]')
slow=$((leader % 3 + 1))
plan news.conf in out
sed -i "/^nodes/s#=.*#= $sandbox/$slow#" "$sandbox/news.conf"
run news.conf
end_run
plan news.v2.conf in out
sed -i "/^nodes/s#=.*#= $sandbox/$leader, $sandbox/$slow#" "$sandbox/news.v2.conf"
kill -STOP "${pid_of[$slow]}"
launch_run news.v2.conf
until_true "$LIMIT_S" grep -q "waits: \|' runs$" "$sandbox/run" || :
kill -CONT "${pid_of[$slow]}"
await_run news.v2.conf
end_run
[[ $(rings) == *'news news-v2-'???? ]] ||
	complain "a pipeline has no ring of its own: $(rings)"
end 1 2 3
echo 'upgraded: configurations and rings of release 1 go on'

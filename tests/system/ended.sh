#!/bin/bash
# No loss is told where nothing was lost: petalds that ended in order have all on their disks.
# Two of them cannot start for a while. unit/fabric/outage_test.c ends nodes during recoveries.
#
#   tests/system/ended.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
petald=${petal%/*}/petald
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

LIMIT_S=120
plan=$sandbox/ended.pipeline
printf '[pipeline]\nqueues = in\nmemory = 256K\n' >"$plan"

begin() {
	# The shell in the background may be late to empty what the run before has said.
	: >"$sandbox/run"
	(inside "$petal" run "$plan") 2>"$sandbox/run" &
	run_pid=$!
}

runs() {
	until_true "$LIMIT_S" grep -q ' runs$' "$sandbox/run" ||
		fail "does not run: $(cat "$sandbox/run")"
}

end() {
	kill -INT "$run_pid"
	wait "$run_pid" || fail "the run ends with $?"
}

# petal rings fails until each member has the ring.
all_are_in() {
	(inside timeout "$LIMIT_S" "$petal" rings "$plan") >"$sandbox/rings" 2>&1
}

begin
runs
(inside timeout "$LIMIT_S" "$petal" put "$plan" in) < <(seq 18) 2>"$sandbox/said" ||
	fail "cannot put: $(cat "$sandbox/said")"
end

# Somebody else has their ports.
for name in a b; do
	config=$plan.petals/$name.conf
	coproc holder {
		exec python3 -c '
import configparser, socket, sys
config = configparser.ConfigParser()
config.read(sys.argv[1])
node = config["node " + config["petal"]["node"]]
host, port = node["fabric"].rsplit(":", 1)
s = socket.create_server((host, int(port)))
print("ready", flush=True)
sys.stdin.read()' "$config"
	}
	read -r _ <&"${holder[0]}"
	holding=${holder[1]}
	! (cd "$plan.petals" && inside timeout "$LIMIT_S" "$petald" \
		--config "$config" --allow-same-host) 2>"$sandbox/said" ||
		fail "petald '$name' starts without its port"
	exec {holding}>&-
	wait
done

begin
runs
until_true "$LIMIT_S" all_are_in || fail "no rings: $(cat "$sandbox/rings")"
! grep -q lost "$sandbox/rings" || fail "nothing was lost: $(cat "$sandbox/rings")"
end
! grep -h 'are lost' "$plan".petals/*.log || fail 'petald tells of a loss'
nothing_left 'the end'
echo 'ended: no loss is told where all had ended in order'

#!/bin/bash
# petal doctor is right about petald: where it finds a fault, petald fails in the same place, and
# where it finds none, petald starts. It finds none either while petald runs.
#
#   tests/system/doctor.sh PETAL DENY

set -euo pipefail

petal=${1:?the petal program}
deny=${2:?the program of surroundings/deny.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=60 # ends a hang only
MORE=$'allow_same_host = yes\nkeep_memory_ms = 0'

# examine EXPECTED [COMMAND...]: the doctor's exit status, in these surroundings.
examine() {
	local status=0 expected=$1
	shift
	(inside "$@" "$petal" doctor --config "$sandbox/1.conf") \
		>"$sandbox/said" 2>&1 || status=$?
	((status == expected)) ||
		fail "petal doctor ends with $status, expected $expected: $(cat "$sandbox/said")"
}

# both_fail CHECK [COMMAND...]: the doctor names this fault and no other, and petald ends by itself.
both_fail() {
	local check=$1 status=0 faults
	shift
	examine 1 "$@"
	faults=$(grep '^fault ' "$sandbox/said" | cut -d: -f1)
	[[ $faults == "fault $check" ]] ||
		fail "expected a fault of $check: $(cat "$sandbox/said")"
	(inside timeout "$LIMIT_S" "$@" "$petald" --config "$sandbox/1.conf") \
		2>"$sandbox/1.log" || status=$?
	((status != 0 && status != 124)) ||
		fail "petald works, and petal doctor says: $(cat "$sandbox/said")"
	printf '%-14s %s\n' "$check" "$(tail -n 1 "$sandbox/said")" >>"$sandbox/seen"
	[[ $check == owner ]] || rm -rf "${sandbox:?}/1"
}

# with KEY VALUE: the configuration anew, with another line in [petal] or [node 1].
with() {
	NODES_MORE=$MORE write_config 1
	sed -i "0,/^$1 = /s|^$1 = .*|$1 = $2|" "$sandbox/1.conf"
}

# limited OPTION VALUE COMMAND...: under a limit of the shell.
cat >"$sandbox/limited" <<'END'
#!/bin/bash
ulimit "$1" "$2" && shift 2 && exec "$@"
END
chmod +x "$sandbox/limited"

make_key "$sandbox/key"
with node 1
examine 0
both_fail system-calls "$deny" epoll_pwait2 ENOSYS
both_fail provider env FI_PROVIDER=udp
both_fail file-size "$sandbox/limited" -f 1000
both_fail descriptors "$sandbox/limited" -n 16
with journal_bytes 10K
both_fail config
with allow_same_host no
both_fail hosts
with fabric 192.0.2.77:7101
both_fail address
with registry "127.0.0.1:${ports[0]}"
both_fail port
with dir "$sandbox/missing/1"
both_fail directory
with provider shm
both_fail provider
with keep_memory_ms $'0\\njournal_engine = io_uring'
both_fail io-uring "$deny" io_uring_setup EPERM

with node 1
(inside "$python" -S -c '
import socket, sys, time
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
print("listens", flush=True)
time.sleep(600)' "${ports[3]}") >"$sandbox/listens" &
other=$!
until_true "$LIMIT_S" grep -q listens "$sandbox/listens" || fail 'nobody listens'
both_fail port
kill "$other"
wait "$other" 2>/dev/null || :
chmod 640 "$sandbox/key"
both_fail key
mv "$sandbox/key" "$sandbox/key.away"
both_fail key
mv "$sandbox/key.away" "$sandbox/key"
chmod 600 "$sandbox/key"

# A node that runs is healthy, and does not notice that it was looked at.
start 1
examine 0
! grep -q '^fault' "$sandbox/said" || fail "$(cat "$sandbox/said")"
(($(counted 1 bad_requests) == 0)) || fail "petald was disturbed: $(cat "$sandbox/1.log")"
kill -TERM "${pid_of[1]}"
wait "${pid_of[1]}" || fail "petald ended with $?"
with journal_bytes 32M
examine 0

# The directory belongs to another configuration, or a file in it is damaged or gone.
with node 1
for node in 2 3; do
	NODES_MORE=$MORE write_config "$node"
	start "$node"
done
start 1
until_true "$READY_S" test -e "$sandbox/1/registry/identity" || complain 'no registry'
end 1 2 3
sed -i 's/^\[node 3\]/[node 4]/' "$sandbox/1.conf"
both_fail owner
with node 2
both_fail owner
with node 1
for file in journal.0 promise registry/identity; do
	mv "$sandbox/1/$file" "$sandbox/kept"
	printf '%020000d' 0 >"$sandbox/1/$file"
	both_fail owner
	mv "$sandbox/kept" "$sandbox/1/$file"
done
rm -r "$sandbox/1/registry/log"
both_fail owner
with cluster another
both_fail owner

# The same as JSON, and a wrong call.
(inside "$petal" doctor --json --config "$sandbox/1.conf") >"$sandbox/json" || :
python3 - "$sandbox/json" <<'END'
import json, sys
answer = json.load(open(sys.argv[1]))
faults = [check for check in answer["checks"] if check["state"] == "fault"]
assert not answer["healthy"] and len(answer["checks"]) > 20
assert [fault["name"] for fault in faults] == ["owner"], faults
assert all(faults[0][key] for key in ("what", "effect", "command"))
END
status=0
(inside "$petal" doctor --sick) 2>/dev/null || status=$?
((status == 2)) || fail "a wrong option ends with $status"

# A made-up host, whose adapter is missing.
mkdir -p "$sandbox/root/etc"
with provider verbs
cp "$sandbox/1.conf" "$sandbox/root/etc/petald.conf"
status=0
(inside "$petal" doctor --root "$sandbox/root") >"$sandbox/said" || status=$?
((status == 1)) && grep -q '^fault rdma-adapter: ' "$sandbox/said" ||
	fail "expected an adapter to be missing: $(cat "$sandbox/said")"

nothing_left 'the end'
echo "doctor: petald fails where petal doctor finds a fault, $(wc -l <"$sandbox/seen") times"

#!/bin/bash
# `petal bench rpc --listen` and `--to` on the loopback: each contender gets figures, the listener
# refuses what is out of bounds and goes on, the report has its files, and nothing stays.
#
#   tests/system/rpc_bench.sh PETAL

set -euo pipefail

petal=${1:?the program petal}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/sandbox.sh
source "$here/sandbox.sh"

mkfifo "$sandbox/said"
inside "$petal" bench rpc --listen 127.0.0.1:0 >"$sandbox/said" 2>"$sandbox/log" &
listener=$!
exec {said}<"$sandbox/said"
read -r -u "$said" _ _ address _ || fail "no listener: $(cat "$sandbox/log")"

# answers LINES ANSWER [N]: the listener's first or Nth answer matches the pattern.
answers() {
	local fd line i

	exec {fd}<>"/dev/tcp/127.0.0.1/${address#*:}"
	read -r -u "$fd" line
	echo "$1" >&"$fd"
	for ((i = 0; i < ${3:-1}; i++)); do
		read -r -u "$fd" line
	done
	exec {fd}>&-
	[[ $line =~ $2 ]] || fail "to '$1', expected '$2', but the listener said '$line'"
}

key=$(printf %064d 0)
answers "leg tcp 16777217 8 0 1 1 0 tcp $key" '^fails a request must have'
answers "leg tcp 16777216 8 0 256 1 0 tcp $key" '^fails .* 256 MiB'
answers "leg tcp 64 64 0 1 1 0 ../tcp $key" '^fails a provider'
answers "leg erlang 64 64 0 1 1 0 tcp $key" '^lacks '
for numbers in '64 0 1 2' '64 64 1 1' '0 0 1 1'; do
	answers "leg tcp 64 $numbers 0 tcp $key" '^fails expected one pair'
done
answers "leg tcp 64 64 0 1 1 0 tcp $key"$'\nmark\nmark\nmark' '^fails expected end after two' 4
answers 'hello' '^fails expected'

# measure OPTION...: one short round.
measure() {
	(inside "$petal" bench rpc --to "$address" --quick --rounds 1 --wait sleep "$@") \
		>"$sandbox/out" || fail "$*: $(cat "$sandbox/out" "$sandbox/log")"
}

# plot_has REPORT TITLE LINE. A row with one sample gets no line, so plots have no fixed numbers.
plot_has() {
	local plot
	plot=$(grep -lF "$2" "$sandbox/$1"/rpc_percentiles.*.svg) || fail "no plot is called '$2'"
	grep -qF "$3" "$plot" || fail "the plot '$2' lacks the line of $3"
}

measure --report "$sandbox/report"
grep -q '"case":"pause","impl":"petal-router".*"n":[1-9]' "$sandbox/report/rpc.jsonl" ||
	fail "no case with pauses: $(cat "$sandbox/out")"
for impl in tcp tls libfabric petal-{embedded,router}{,-tls} petal-channel; do
	grep -qE "\"impl\":\"$impl\".*\"n\":[1-9].*\"percentiles\"" "$sandbox/report/rpc.jsonl" ||
		fail "$impl has no figures: $(cat "$sandbox/out")"
done
for impl in grpc grpc-stream; do
	grep -qE "\"impl\":\"$impl\".*(\"n\":[1-9]|has no gRPC)" "$sandbox/report/rpc.jsonl" ||
		fail "$impl has no figures: $(cat "$sandbox/out")"
done
grep -q '^With sleeping processes and 64 B, petal-' "$sandbox/out" ||
	fail "no headline: $(cat "$sandbox/out")"
! grep -v '/index.html$' "$sandbox/out" | grep -E '.{101}' || fail 'a line is too wide'
grep -q 'it spins for up to' "$sandbox/out" || fail 'the local channel does not say that it spins'
grep -q 'class="headline"' "$sandbox/report/index.html" || fail 'the report has no headline'
plot_has report 'Sleeping processes, 64 B, 1 in flight (' petal-embedded
grep -q 'Total count' "$sandbox/report/rpc.1.tcp.hgrm" || fail 'the .hgrm has no footer'

# 40 requests are due in 40 ms, and each of them counts, however slow the machine is.
measure --json --rate 1000 --sizes 8,70000 --only embedded-tls
(($(grep -c '"n":40,.*"due_per_s":1000,' "$sandbox/out") == 4)) ||
	fail "expected four rows of 40 requests: $(cat "$sandbox/out")"

measure --json --window 64 --only grpc-stream
grep -qE '"impl":"grpc-stream".*("n":[1-9]|has no gRPC)' "$sandbox/out" ||
	fail "the stream has no figures with a window: $(cat "$sandbox/out")"

# On one host, each contender has a row for each case and each way to wait.
(inside "$petal" bench rpc --quick --rounds 1 --one-cpu --report "$sandbox/one") >"$sandbox/out" ||
	fail "one host: $(cat "$sandbox/out")"
for impl in af_unix tcp grpc-{,stream-}{tcp,unix} petal-channel; do
	rows=$(grep -cE "\"$impl\".*(\"n\":[1-9]|libgrpc)" "$sandbox/one/rpc.jsonl") || true
	((rows == 4)) || fail "$impl has $rows rows, expected 4: $(cat "$sandbox/out")"
done
(($(grep -c 'a call through a channel takes' "$sandbox/out") == 4)) ||
	fail "expected four headlines: $(cat "$sandbox/out")"
grep -qE '^  af_unix .* \|' "$sandbox/out" || fail "no bars: $(cat "$sandbox/out")"
plot_has one 'Sleeping processes, 256 B, 1 in flight, with pauses' af_unix

for name in $("$petal" bench | sed -n 's/^  \([a-z_]\+\) .*/\1/p'); do
	grep -q "OF(\"$name\")" "$here/../../fabric/cli/report/topic.c" ||
		fail "the bench $name has no topic for its headline"
done

kill "$listener"
wait "$listener" || true
status=0
(inside "$petal" bench rpc --to "$address") 2>"$sandbox/out" || status=$?
((status == 1)) && grep -q "cannot reach $address" "$sandbox/out" ||
	fail "without a listener, the status is $status: $(cat "$sandbox/out")"

# An address for other hosts needs a key.
status=0
limited "$petal" bench rpc --listen 0.0.0.0:0 2>"$sandbox/out" || status=$?
((status == 2)) && grep -q -e '--key FILE' "$sandbox/out" ||
	fail "without a key, the status is $status: $(cat "$sandbox/out")"
make_key "$sandbox/right.key"
make_key "$sandbox/wrong.key"
mkfifo "$sandbox/keyed"
inside "$petal" bench rpc --listen 127.0.0.1:0 --key "$sandbox/right.key" \
	>"$sandbox/keyed" 2>"$sandbox/log" &
listener=$!
exec {said}<"$sandbox/keyed"
read -r -u "$said" _ _ address _ || fail "no listener: $(cat "$sandbox/log")"
answers "leg tcp 64 64 0 1 1 0 tcp $key" "^fails expected the listener's key"
for option in --quick "--key=$sandbox/wrong.key"; do
	! (inside "$petal" bench rpc --to "$address" "$option") 2>"$sandbox/out" &&
		grep -q 'refuses this caller' "$sandbox/out" ||
		fail "$option: $(cat "$sandbox/out")"
done
measure --key "$sandbox/right.key" --only tcp --case busy
kill "$listener"
wait "$listener" || true

# A fixed rate needs no second host.
(inside "$petal" bench rpc --rate 5000 --wait sleep --only petal-channel --quick --rounds 2) \
	>"$sandbox/out" 2>&1 && tr '\n' ' ' <"$sandbox/out" |
	grep -q 'petal-channel  *5000/s.* as tcp (the baseline' ||
	fail "--rate on one host: $(cat "$sandbox/out")"

# With only --dir, the levels of a running cluster need no listener.
(inside "$petal" init --journal 80M "$sandbox/cluster") >"$sandbox/out"
(inside "$petal" up "$sandbox/cluster") >"$sandbox/out"
status=0
(inside "$petal" bench rpc --dir "$sandbox/cluster/a" --sizes 256 --quick --rounds 1 --json) \
	>"$sandbox/out" 2>&1 || status=$?
(inside "$petal" down "$sandbox/cluster") >"$sandbox/log"
((status == 0 && $(grep -c '"impl":"petal-ring".*"n":[1-9]' "$sandbox/out") == 5)) ||
	fail "expected five levels, and the status is $status: $(cat "$sandbox/out")"
grep -q '"impl":"petal-ring-log".*"n":[1-9]' "$sandbox/out" ||
	fail "expected a row for the log: $(cat "$sandbox/out")"

# This listener names a port that refuses, as a firewall would, and serves only one leg.
exec {said}< <(python3 -c '
import socket
with socket.create_server(("127.0.0.1", 0)) as door, socket.socket() as closed:
    closed.bind(("127.0.0.1", 0))
    door.settimeout(60)
    print(door.getsockname()[1], flush=True)
    line = door.accept()[0].makefile("rw")
    port = closed.getsockname()[1]
    for words in ("petalith-bench-rpc 1 2 0 0 0 b k c", f"port {port}", "ended "):
        print(words, file=line, flush=True)
        line.readline()')
read -r -u "$said" port
status=0
(inside "$petal" bench rpc --to "127.0.0.1:$port" --quick) >"$sandbox/out" 2>&1 || status=$?
((status == 1)) && grep -q 'nothing is measured: cannot reach .* firewall' "$sandbox/out" ||
	fail "with a closed port, the status is $status: $(cat "$sandbox/out")"
nothing_left 'the bench'

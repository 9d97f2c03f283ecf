#!/bin/bash
# What became of traced messages, as petal run writes it for OpenTelemetry: each goes through
# three steps, the first of which fails once, and all its spans are one chain; one that was
# given up goes on in the same trace when it is put back; who has no trace has no spans. Then
# the same by processes whose ring another node leads. A file that cannot be written stops
# nobody.
#
#   tests/system/traced.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
LIMIT_S=240
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

outside=4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7

cat >"$sandbox/first" <<END
read -r n
[ \$PETAL_TRY -gt 1 ] && { [ \$n != bad ] || [ -e $sandbox/mended ]; } && echo "\$n \$TRACEPARENT"
END
for node in 1 3; do
	cat >"$sandbox/$node.pipeline" <<-END
		[pipeline]
		queues = in, mid, last, out
		nodes = $sandbox/$node
		ring = steps
		memory = 4M

		[worker first]
		take = in
		put = mid
		command = sh $sandbox/first
		lines = yes
		tries = 2
		retry_ms = 20

		[worker second]
		take = mid
		put = last
		command = while read -r n; do echo "\$n"; done
		kept = yes

		[worker third]
		take = last
		put = out 1
	END
done

# work NODE OPTION...: all that is there.
work() {
	(within "$1" timeout "$LIMIT_S" "$petal" run --until-done "${@:2}" \
		"$sandbox/$1.pipeline") 2>>"$sandbox/errors"
}

# put NODE OPTION...: the lines of standard input.
put() {
	(within "$1" timeout "$LIMIT_S" "$petal" put "${@:2}" \
		"$sandbox/$1.pipeline" in) 2>>"$sandbox/errors" ||
		complain "cannot put at node $1"
}

# take NODE OPTION... QUEUE
take() {
	(within "$1" timeout "$LIMIT_S" "$petal" take "${@:2:$#-2}" \
		"$sandbox/$1.pipeline" "${@: -1}")
}

# check SPANS OUT: what was written, and what came out.
check() {
	python3 - "$@" "$outside" <<'END'
import collections
import json
import sys

STEPS = {"in": "first", "mid": "second", "last": "third"}


def must(what, fine):
    if not fine:
        sys.exit(f"traced: {what}")


def read(line):
    (resource,) = json.loads(line)["resourceSpans"]
    (service,) = resource["resource"]["attributes"]
    (scope,) = resource["scopeSpans"]
    (span,) = scope["spans"]
    must("the service is the worker, and the name its queue",
         service["key"] == "service.name" and
         service["value"]["stringValue"] == STEPS[span["name"]])
    (sent,) = span["attributes"]
    span["sent"] = int(sent["value"]["intValue"])
    span["start"] = int(span["startTimeUnixNano"])
    span["end"] = int(span["endTimeUnixNano"])
    span["failed"] = span["status"].get("code") == 2
    must("it waits, and then it is handled",
         span["sent"] <= span["start"] <= span["end"])
    return span


def chain(spans, parent):
    """From the outside inwards: one after the other, none left."""
    while True:
        below = [s for s in spans if s["parentSpanId"] == parent]
        done = [s for s in below if not s["failed"]]
        must("it has one successor", len(done) <= 1)
        if not done:
            return
        yield done[0]
        parent = done[0]["spanId"]


traces = collections.defaultdict(list)
for line in open(sys.argv[1]):
    span = read(line)
    traces[span["traceId"]].append(span)
out = [line.rstrip("\n").split("\t") for line in open(sys.argv[2])]
given, above = sys.argv[3].split("-")

must("five lines and one bad have each a trace, and two share one",
     len(traces) == 7 and len(out) == 9)
for name, text in out:
    number, *first = text.split()
    if number == "plain":
        must("who has no trace gets none", " " not in name and not first)
        continue
    _, trace, last, _ = name.split(" ")[1].split("-")
    _, same, root, _ = first[0].split("-")
    spans = traces[trace]
    must("it is the same trace all the way", same == trace)
    if trace == given:
        must("both come of what was outside",
             len([s for s in spans if s["parentSpanId"] == above and
                  s["name"] == "in"]) == 2)
        continue
    steps = list(chain(spans, ""))
    failed = [s for s in spans if s["failed"]]
    must("it has all steps in their order",
         [s["name"] for s in steps] ==
         ["in"] * (1 + (number == "bad")) + ["mid", "last"])
    must("nothing else", len(spans) == len(steps) + len(failed))
    must("the program knows its span",
         root == [s for s in steps if s["name"] == "in"][-1]["spanId"])
    must("what comes out is another message",
         last not in {s["spanId"] for s in spans})
    must("each first try is there, below the span of the message",
         len(failed) == len([s for s in steps if s["name"] == "in"]) and
         {s["parentSpanId"] for s in failed} ==
         {s["spanId"] for s in steps if s["name"] == "in"})
    for s in failed:
        (again,) = [t for t in steps if t["spanId"] == s["parentSpanId"]]
        must("it is tried again later",
             s["sent"] == again["sent"] and s["end"] <= again["start"])
    for before, after in zip(steps, steps[1:]):
        if after["name"] != "in":
            must("it is sent while the one before is handled",
                 before["start"] <= after["sent"] <= before["end"])
END
}

# all_steps NODE: near its ring, or far from it.
all_steps() {
	local spans=$sandbox/spans.$1
	rm -f "$sandbox/mended"
	seq 5 | put "$1" --trace
	echo bad | put "$1" --trace
	echo plain | put "$1"
	seq 8 9 | TRACEPARENT=00-$outside-01 put "$1" --trace
	# With status 1: one was given up.
	work "$1" --spans "$spans" || :
	take "$1" dead >/dev/null 2>"$sandbox/dead" ||
		complain "nobody says what is dead at node $1"
	grep -qE 'from in, 2 tries, trace 00-[0-9a-f]{32}-[0-9a-f]{16}-01: ' \
		"$sandbox/dead" ||
		complain "it is dead otherwise: $(cat "$sandbox/dead")"
	touch "$sandbox/mended"
	take "$1" --back dead 2>>"$sandbox/errors" ||
		complain "it does not go back at node $1"
	work "$1" --spans "$spans" || complain "it does not work at node $1"
	take "$1" --names out >"$sandbox/out" 2>>"$sandbox/errors" ||
		complain "nothing comes out at node $1"
	check "$spans" "$sandbox/out" ||
		complain "at node $1: $(cat "$spans" "$sandbox/out")"
}

start_all
work 1 || complain "the pipeline cannot be made"
ring=steps
await 1 'r["role"] == "primary" and whole'
all_steps 1
all_steps 3
{ (inside "$petal" status --json --dir "$sandbox/1") || :; } | python3 -c '
import json, sys
sys.exit(json.load(sys.stdin)["front"]["accepted"] == 0)' ||
	complain "node 3 has not been far from its ring"

# Nowhere, and where there is no room.
for spans in "$sandbox/none/spans" /dev/full; do
	rm -f "$sandbox/errors"
	seq 5 | put 1 --trace
	work 1 --spans "$spans" || complain "it does not work without its spans"
	(($(take 1 --remove out | wc -l) == 5)) || complain "not all come out"
	grep -q 'cannot write' "$sandbox/errors" ||
		complain "nobody says that spans are lost"
done
grep -q "worker 'second': 5 spans were not written" "$sandbox/errors" ||
	complain "nobody says how many spans are lost"
(($(grep -c "worker 'second': cannot write" "$sandbox/errors") == 1)) ||
	complain "it is said more than once"

# What comes of one cause is two messages, also in two rings that begin alike.
for fresh in one two; do
	sed "s/^ring = .*/ring = $fresh/" "$sandbox/1.pipeline" \
		>"$sandbox/2.pipeline"
	work 2 || complain "ring $fresh cannot be made"
	echo 1 | TRACEPARENT=00-$outside-01 put 2 --trace
	take 2 --names in
done >"$sandbox/out"
(($(cut -f1 "$sandbox/out" | cut -d' ' -f2 | sort -u | wc -l) == 2)) ||
	complain "two messages have one span: $(cat "$sandbox/out")"
end 1 2 3

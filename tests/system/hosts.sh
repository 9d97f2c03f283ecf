#!/bin/bash
# Nine nodes, three to a host, of which two have no vote in the registry: rings
# that are made at one node are spread over those of its host, and none has two
# members on one. Then a host dies with all that runs there, under load.
#
#   tests/system/hosts.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/successor.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_COUNT=9
NODES_EACH=3
RINGS=6
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

# rings NODE: a line for each, "PRIMARY HOST HOST HOST NAME", as that node knows it.
# The status tells whether all members are in, which does not matter here.
rings() {
	{ (inside timeout "$LOOK_S" "$petal" rings --json --dir "$sandbox/$1") || :; } \
		2>/dev/null | python3 -c '
import json, sys
each = int(sys.argv[1])
for ring in json.load(sys.stdin)["rings"]:
    if ring["state"] == "open":
        hosts = sorted((m["node"] - 1) // each for m in ring["members"])
        print(ring["primary"], *hosts, ring["name"])' "$NODES_EACH"
}

# Whether each ring has its primary elsewhere than at nodes 1, 2 and 3.
all_have_moved() {
	local primaries
	primaries=$(rings 9 | cut -d' ' -f1)
	[[ $(wc -w <<<"$primaries") == "$RINGS" && $primaries != *[123]* ]]
}

start_all
for ((i = 1; i <= RINGS; i++)); do
	await_made inside "$client" make "$sandbox/1" "ring-$i"
done
known() {
	[[ $(rings 9 | wc -l) == "$RINGS" ]]
}
until_true "$READY_S" known || complain "node 9 does not know all rings"
counts=$(rings 9 | cut -d' ' -f1 | sort | uniq -c | xargs)
[[ $counts == "2 1 2 2 2 3" ]] ||
	complain "six rings, expected two at each of nodes 1, 2 and 3: $counts"
! rings 9 | grep -qv ' 0 1 2 ' ||
	complain "a ring has two members on one host: $(rings 9)"

mkfifo "$sandbox/tell"
dirs=("$sandbox"/[1-9])
(inside timeout 280 "$client" run mem2 ring-1 "${dirs[@]}") \
	<"$sandbox/tell" >"$sandbox/heard" 2>"$sandbox/errors.client" &
client_pid=$!
exec 4>"$sandbox/tell"
until_true "$READY_S" grep -q primary "$sandbox/heard" ||
	complain "the client does not begin"

killed 1 2 3
until_true "$READY_S" all_have_moved || complain "$(rings 9)"
ring=ring-1 await_work
exec 4>&-
status=0
wait "$client_pid" || status=$?
answer=$(tail -1 "$sandbox/heard")
((status == 0)) || complain "the client: exit $status: $answer"
echo "$answer"
end 4 5 6 7 8 9

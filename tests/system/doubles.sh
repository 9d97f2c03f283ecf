#!/bin/bash
# Two petalds where one is expected. A second one for a directory names the process that has it,
# also where programs of other hosts may come. A node that one peer refuses for its address,
# while another one accepts it, says so once, and not each time that it calls.
#
#   tests/system/doubles.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=120 # ends a hang only
CALLS=4

configure_all
# Node 1 alone knows node 3 by an older address.
moved=$(free_ports 1 "${ports[@]}")
sed -i "s/:${ports[2]}$/:$moved/" "$sandbox/2.conf" "$sandbox/3.conf"
start 1
start 2

status=0
(inside timeout "$LIMIT_S" "$petald" --config "$sandbox/1.conf" --allow-same-host) \
	2>"$sandbox/errors" || status=$?
((status == 1)) &&
	grep -q "'$sandbox/1': another petald holds it, process ${pid_of[1]}$" "$sandbox/errors" &&
	[[ $(wc -l <"$sandbox/errors") == 1 ]] ||
	fail "a second petald ends with $status: $(cat "$sandbox/errors")"

# Node 1 comes later. A node that is refused before anybody accepts it ends with that reason.
kill -STOP "${pid_of[1]}"
start 3
until_true "$LIMIT_S" grep -q "node 2 'n2' is up" "$sandbox/3.log" ||
	complain 'node 2 does not accept node 3'
kill -CONT "${pid_of[1]}"
until_true "$LIMIT_S" grep -q 'error petald: node 1 refuses this node' "$sandbox/3.log" ||
	complain 'node 3 does not say who refuses it'
begun=$SECONDS
ups=$(status_of 3 's["members"]["ups"]')
until_true "$LIMIT_S" status_is 3 "s['members']['ups'] > $ups + $CALLS" ||
	complain 'node 3 does not call node 1 again'
lines=$(grep -c "node 1 refuses this node\|node 1 'n1' is" "$sandbox/3.log")
((lines <= 4 + (SECONDS - begun) / 60)) || complain "node 3 says so in $lines lines"

end 1 2 3
echo 'doubles: a second petald is told who has its directory, and a refused node says so once'

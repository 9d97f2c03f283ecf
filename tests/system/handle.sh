#!/bin/bash
# The handle of fabric/client.h at the nodes of its own host. handle.c and in_place.c have the
# checks, and tell this script what to do to the nodes.
#
#   tests/system/handle.sh PETAL EXAMPLE HANDLE [IN_PLACE]

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
example=${2:?the program of examples/28-queue.c}
handle=${3:?the program of system/handle.c}
in_place=${4:-} # the program of system/in_place.c
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

LIMIT_S=240
ring='jobs'

obey() {
	case $1 in
	lead) await_lead "$2" ;;
	stop) kill -STOP "${pid_of[$2]}" ;;
	continue) kill -CONT "${pid_of[$2]}" ;;
	kill) killed "${@:2}" ;;
	start) for node in "${@:2}"; do start "$node"; done ;;
	*) complain "the program says '$*'" ;;
	esac
}

serve() {
	local pid order
	(inside timeout "$LIMIT_S" "$1" "$sandbox"/[1-3]) \
		>"$sandbox/orders" <"$sandbox/answers" 2>"$sandbox/errors" &
	pid=$!
	exec 4<"$sandbox/orders" 5>"$sandbox/answers"
	while read -ra order <&4; do
		obey "${order[@]}"
		echo >&5
	done
	wait "$pid" || complain 'a check has failed'
	exec 4<&- 5>&-
}

start_all
mkfifo "$sandbox/orders" "$sandbox/answers"
[[ -z $in_place ]] || ring=frames serve "$in_place"
serve "$handle"
said=$(inside timeout "$LIMIT_S" "$example" "$ring@$sandbox/1" ids one two 2>"$sandbox/errors") ||
	complain 'the example has failed'
[[ $said == $'one\ntwo' ]] || complain "the example has printed '$said'"
end 1 2 3

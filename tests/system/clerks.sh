#!/bin/bash
# One clerk and 64 Office Workers on three nodes: whoever has the inventory, and
# whoever is stopped or killed, it is what the orders say.
#
#   tests/system/clerks.sh PETAL CLIENT [OPERATIONS]
#
# Harder: 1000000 operations.

set -euo pipefail
export PETAL_SPILL=off # this test needs a ring or a journal that fills

petal=${1:?the petal program}
client=${2:?the program of system/clerks.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

start_all
(inside "$client" "${3:-100000}" "$sandbox"/[1-3]) \
	2>"$sandbox/errors" || complain "exit $?"
(($(counted 1 stalls) > 0)) || complain 'node 1 has not counted who stopped'
end 1 2 3

#!/bin/bash
# A standby takes over a hung entity on petal_ring_port, on the primary's host and from another one.
#
#   tests/system/takeover.sh PETAL CLIENT

set -euo pipefail

petal=${1:?the petal program}
client=${2:?the program of system/takeover.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
NODES_CLIENTS=yes
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

start_all
(inside "$client" near "$sandbox"/[1-3]) 2>"$sandbox/errors.near" &
(inside "$client" far "$sandbox"/[1-3]) 2>"$sandbox/errors.far" || complain "far: exit $?"
wait $! || complain "near: exit $?"
end 1 2 3

#!/bin/bash
# Clients of the native protocol at the fronts of three nodes: all verbs, keys, leases, a crowd, bad
# and slow input, moves, cut connections, a killed front, a killed primary and a stopped one.
# See native.c.
#
#   tests/system/native.sh PETAL NATIVE

set -euo pipefail

petal=${1:?the petal program}
native=${2:?the program of system/native.c}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_CLIENTS=yes
LIMIT_S=240 # ends a hang only
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

(umask 077 && "$native" certificate "$sandbox/front.pem")
NODES_MORE="tls_certificate = $sandbox/front.pem
tls_key = $sandbox/front.pem"
start_all
dead=$(inside timeout "$LIMIT_S" "$native" run "$sandbox/front.pem" "$sandbox"/{1,2,3} \
	"${ports[@]:6}" "${pid_of[1]}" "${pid_of[2]}" "${pid_of[3]}" 2>"$sandbox/errors") ||
	complain 'a scene has failed'
wait "${pid_of[$dead]}" 2>/dev/null || :
end $((dead % 3 + 1)) $(((dead + 1) % 3 + 1))

#!/bin/bash
# A ring that one node has deleted is gone at all others, although their copies of the registry
# hear of it only with the leader's next heartbeat.
#
#   tests/system/deleted.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

NODES_ELECTION_MS=1500
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=r
start_all
until_true "$READY_S" at 1 ring create r --size 64K || complain 'cannot make a ring'
# Each node deletes once, so the registry's leader does, too.
for node in 1 2 3; do
	await "$node" 'r.get("state") == "open"'
	at "$node" ring delete r --yes || complain "node $node cannot delete the ring"
	at $((node % 3 + 1)) ring create r --size 64K ||
		complain "node $((node % 3 + 1)) still has the ring that node $node has deleted"
done
end 1 2 3

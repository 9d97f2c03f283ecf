#!/bin/bash
# The manual of petald and its answers name the same keys, and so do that of petal
# and the metrics of its rings.
#
#   tests/system/manual.sh PETAL

set -euo pipefail

petal=${1:?the petal program}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/nodes.sh
source "$here/nodes.sh"

ring=told
man=$here/../../fabric/man

NODES_CLIENTS=yes

configure() {
	local NODES_MORE=''
	(($1 != 1)) || NODES_MORE='relay_port = 7401'
	write_config "$1"
}

start_all configure
(inside timeout "$READY_S" "$python" -S "$here/manual.py" create "$sandbox/1" "$ring") ||
	complain 'no ring'
await 1 'r.get("role") == "primary" and whole'
await 2 'r.get("role") == "backup"'
(inside timeout "$READY_S" "$python" -S "$here/manual.py" keys "$man" "$sandbox/1" "$sandbox/2") ||
	complain 'the manual of petald differs'
(inside timeout "$LOOK_S" "$petal" rings --metrics --dir "$sandbox/1") >"$sandbox/metrics" || :
python3 "$here/manual.py" metrics "$man" "$sandbox/metrics" ||
	fail 'the manual of petal differs'
end 1 2 3

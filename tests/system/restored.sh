#!/bin/bash
# A restored directory may be only in the page cache. Its node flushes all of it before it is ready.
#
#   tests/system/restored.sh PETAL SLOW_LIBRARY

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
slow=$(realpath "${2:?the library of doubles/slow.c}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/system/disks.sh
source "$here/disks.sh"

start_all
make_ring 1 256K
put disk3 5
end 1 2 3

cp -a "$sandbox/1" "$sandbox/copy"
rm -r "$sandbox/1"
mv "$sandbox/copy" "$sandbox/1"
real=$(realpath "$sandbox")
find "$real/1" -type f -o -type d | cat - <(echo "$real") | sort >"$sandbox/restored"
PETAL_SLOW_SYNCED=$sandbox/synced start 1
missing=$(sort -u "$sandbox/synced" | comm -23 "$sandbox/restored" -)
[[ -z $missing ]] || complain "not flushed: $missing"

start 2
start 3
await_primary whole
take 5
end 1 2 3
echo 'restored: a node flushes its directory'

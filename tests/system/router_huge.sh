#!/bin/bash
# The status of a router whose folder is on a hugetlbfs.
#
#   tests/system/router_huge.sh PETAL

set -euo pipefail

petal=$(realpath "${1:?the petal program}")
if [[ $$ != 1 ]]; then
	if ! grep -qs '^[1-9]' /sys/kernel/mm/hugepages/hugepages-2048kB/free_hugepages ||
		! unshare -mpf true 2>/dev/null; then
		echo 'skipped: this needs a free huge page of 2 MiB, and a mount namespace'
		exit 77
	fi
	exec unshare -mpf --mount-proc --kill-child "$0" "$petal"
fi
mount -t tmpfs none /dev/shm
cd /dev/shm
mkdir huge
mount -t hugetlbfs -o pagesize=2M none huge
"$petal" router key key >/dev/null
"$petal" router --node a --key key --listen 127.0.0.1:0 --export '*' --folder huge/a 2>log &
for _ in {1..200}; do
	"$petal" router status --folder huge/a >status 2>&1 && exit 0
	sleep 0.1
done
cat log status
exit 1

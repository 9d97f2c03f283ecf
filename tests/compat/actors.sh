#!/bin/bash
# A scheduler of release 3 works beside today's. It gets a short loan as a copy, and a long one is
# refused. The release's sources come from git.
#
#   tests/compat/actors.sh PROGRAM        actors.c, compiled with today's library

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
new=$(realpath "${1:?the compiled actors.c}")
if ! git -C "$here" cat-file -e 'b481eaf4^{commit}' 2>/dev/null; then
	echo "skipped: this test needs git, and the commit b481eaf4"
	exit 77
fi
old=$(mktemp -d "${TMPDIR:-/tmp}/petal-actors-3.XXXXXX")
trap 'rm -rf "$old"' EXIT
git -C "$here/../.." archive b481eaf4 shm rings actors | tar -C "$old" -x
cd "$old"
rm shm/arena.c
read -ra compiler <<<"${CC:-cc}"
"${compiler[@]}" -std=gnu17 -w -D_GNU_SOURCE -DOLD -I. -pthread -o release-3 "$here/actors.c" \
	shm/*.c rings/*.c actors/sched/*.c actors/queue/trace.c -lsodium -ldl
timeout 60 ./release-3 &
PETAL_CHANNEL_DIR=$old/channels timeout 60 "$new"
wait $!

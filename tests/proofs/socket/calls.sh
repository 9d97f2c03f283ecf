#!/bin/sh
# calls.sh LIBRARY PAIR: the random calls with rings forced on. PAIR checks the rules of TCP, and a
# sanitizer checks the library.
set -eu
log=$(SOCKET_PAIR_SANITIZED=1 PETAL_SOCKET_FORCE=1 LD_PRELOAD=$(realpath "$1") "$2" 0 40)
if [ "${log##* }" = 0 ]; then
	echo "no byte took a ring" >&2
	exit 1
fi

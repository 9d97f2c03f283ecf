#!/bin/sh
# calls.sh PAIR [LIBRARY]: the random calls with rings forced on. PAIR checks the rules of TCP.
# Without LIBRARY, it contains the library, and a sanitizer checks that.
set -eu
# The last watchdog of a process is never joined.
export TSAN_OPTIONS="${TSAN_OPTIONS:-}:report_thread_leaks=0:atexit_sleep_ms=0"
export PETAL_SOCKET_MAY_FORK=1
log=$(PETAL_SOCKET_FORCE=1 LD_PRELOAD=${2:+$(realpath "$2")} "$1" 0 40)
if [ "${log##* }" = 0 ]; then
	echo "no byte took a ring" >&2
	exit 1
fi

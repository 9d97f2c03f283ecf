#!/bin/bash
# Programs that are built with ThreadSanitizer, against a library that is not. Correct ones get no
# report, and two actors that share a variable get one.
#
#   tests/system/sanitized.sh LIBRARY [EXAMPLE...]

set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
library=$(realpath "${1:?the shared library}")
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# run SOURCE: leaves its output in log.
run() {
	cc -g -fsanitize=thread -D_GNU_SOURCE -I"$here/../.." "$1" "$library" -lm \
		-Wl,-rpath,"${library%/*}" -o program >log 2>&1 &&
		TSAN_OPTIONS=atexit_sleep_ms=0 ./program >log 2>&1
}

echo 'int main(void) { return 0; }' >empty.c
if ! run empty.c; then
	echo "skipped: ThreadSanitizer does not work here: $(head -1 log)"
	exit 77
fi

status=0
for example in "$@"; do
	run "$here/../examples/$example.c" && continue
	echo "$example fails:"
	head -40 log
	status=1
done

cat >race.c <<'END'
#include <stdatomic.h>
#include <unistd.h>

#include "actors/sched.h"

static atomic_int running;
static int shared;

static int race(struct petal_actor *actor, void *state, const struct petal_mail *mail)
{
	atomic_fetch_add_explicit(&running, 1, memory_order_relaxed);
	while (atomic_load_explicit(&running, memory_order_relaxed) < 2)
		usleep(1000);
	shared++;
	return 0;
}

int main(void)
{
	struct petal_sched_options options = { .threads = 2 };
	struct petal_sched_spec spec = { .behave = race };
	struct petal_address actors[2];
	struct petal_sched *sched;

	if (petal_sched_open(&options, &sched))
		return 1;
	for (int i = 0; i < 2; i++) {
		petal_sched_spawn(sched, &spec, &actors[i]);
		petal_sched_send(sched, actors[i], 1, "", 0);
	}
	petal_sched_wait(sched, PETAL_CLOCK_NEVER);
	petal_sched_close(sched);
	return 0;
}
END
if run race.c || ! grep -q "Location is global 'shared'" log; then
	echo "a race between two actors is not reported: $(cat log)"
	status=1
fi
exit $status

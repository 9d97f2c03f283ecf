/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Log lines. The first refusal of a kind gets a line at once. Then there is at most one line a
 * minute for that kind, with the number of refusals that had none.
 */
#include "fabric/replica/core/logging.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "shm/clock.h"

#define QUIET_NS PETAL_S(60)

void replica_say(const struct replica *d, enum daemon_level level,
		 const char *format, ...)
{
	char text[DAEMON_SAY_BYTES];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	d->world.say(d, level, text);
}

void replica_refusals_say(struct replica *d, enum daemon_refusal kind,
			  const char *format, ...)
{
	struct daemon_refusals *r = &d->refusals;
	char text[512], more[64] = "";
	va_list args;

	if (d->now_ns < r->quiet_ns[kind]) {
		r->unsaid[kind]++;
		return;
	}
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (r->unsaid[kind] > 0)
		snprintf(more, sizeof(more),
			 " (and %" PRIu64 " since the last such line)",
			 r->unsaid[kind]);
	replica_say(d, DAEMON_WARNING, "refused: %s%s", text, more);
	r->unsaid[kind] = 0;
	r->quiet_ns[kind] = d->now_ns + QUIET_NS;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/polling.h"

#include <sys/param.h>

#include "fabric/replica/awake.h"
#include "fabric/replica/messages.h"
#include "fabric/replica/replica.h"
#include "fabric/replica/rings.h"
#include "shm/invariant.h"

static bool is_always(const struct replica *d)
{
	return d->config.poll_us == PETAL_CONFIG_POLL_ALWAYS;
}

/* After records have come, look for more. */
static void follow(struct replica *d)
{
	struct daemon_polling *polling = &d->polling;
	bool was_on = is_always(d) || petal_poll_is_on(&polling->poll);

	if (polling->progress == d->progress)
		return;
	polling->progress = d->progress;
	d->counts.finds += was_on;
	petal_poll_begin(&polling->poll, d->config.poll_us, d->now_ns);
	d->counts.looks += !was_on && petal_poll_is_on(&polling->poll);
}

enum replica_polling replica_polling_next(struct replica *d, bool more)
{
	bool looked = d->looks;

	if (more && !is_always(d))
		return REPLICA_POLLING_ROUND;
	follow(d);
	d->looks = is_always(d) || petal_poll_is_on(&d->polling.poll);
	PETAL_INVARIANT("polling.wire_is_armed_before_a_sleep",
			d->looks || looked || !d->wire_ready);
	if (!d->looks)
		return looked ? REPLICA_POLLING_ROUND : REPLICA_POLLING_SLEEP;
	d->polling.round_ns = d->now_ns;
	if (!more)
		d->polling.round_ns +=
			MIN(replica_sleep_ns(d), REPLICA_POLLING_ROUND_NS);
	return REPLICA_POLLING_LOOK;
}

/* Returns whether a round has more to do at once. */
static bool look(struct replica *d)
{
	int heard = daemon_messages_poll(d);
	bool has_woken = daemon_awake_written(d), more;

	has_woken |= daemon_awake_published(d);
	if (heard == 0 && !has_woken && !daemon_rings_published(d) &&
	    !daemon_rings_news(d))
		return false;
	more = daemon_rings_step(d) > 0;
	follow(d);
	return more || heard > 1;
}

enum replica_polling replica_polling_look(struct replica *d, bool is_wanted)
{
	if (!is_always(d) &&
	    !petal_poll_goes_on(&d->polling.poll, d->config.poll_us, d->now_ns,
				is_wanted))
		return REPLICA_POLLING_ROUND;
	if (look(d) || d->now_ns >= d->polling.round_ns)
		return REPLICA_POLLING_ROUND;
	/* With a journal in memory, acknowledgements wait for the batch: see port_acknowledge(). */
	return daemon_rings_hurry(d) || (d->disk_in_memory && d->batches > 0)
		       ? REPLICA_POLLING_LOOK_AT_DISK
		       : REPLICA_POLLING_LOOK;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loop/polling.h"

#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/loop/messages.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/replica/epoch/rings.h"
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
	/* The first look polls the wire, which is not armed. */
	d->polling.next = REPLICA_POLLING_LOOK;
	return REPLICA_POLLING_SPIN;
}

static enum replica_polling look(struct replica *d)
{
	struct daemon_polling *polling = &d->polling;
	enum daemon_lane lane;
	int heard = 0;

	if (polling->next != REPLICA_POLLING_SPIN) {
		heard = replica_messages_poll(d);
		replica_awake_written(d);
	}
	replica_awake_published(d);
	lane = replica_rings_lane(d);
	follow(d);
	if (lane == DAEMON_LANE_ROUND || heard > 1 ||
	    d->now_ns >= polling->round_ns)
		return REPLICA_POLLING_ROUND;
	if (lane == DAEMON_LANE_ALONE && d->now_ns >= polling->listen_ns &&
	    d->awake.disk_waits == 0 &&
	    d->now_ns < polling->poll.event_ns + PETAL_POLL_SPIN_NS)
		return REPLICA_POLLING_SPIN;
	/* With a journal in memory, acknowledgements wait for the batch: see port_acknowledge(). */
	return replica_rings_hurry(d) || (d->disk_in_memory && d->batches > 0)
		       ? REPLICA_POLLING_LOOK_AT_DISK
		       : REPLICA_POLLING_LOOK;
}

enum replica_polling replica_polling_look(struct replica *d)
{
	if (!is_always(d) &&
	    !petal_poll_goes_on(&d->polling.poll, d->config.poll_us, d->now_ns))
		return REPLICA_POLLING_ROUND;
	return d->polling.next = look(d);
}

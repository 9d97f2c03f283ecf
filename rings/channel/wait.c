/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each call that waits looks again and again for a while. Then it arms a doorbell, looks once more,
 * and sleeps. No sleep lasts beyond the next patrol.
 */
#include "rings/channel/private.h"

/* Looks between two readings of the clock, if the program never sleeps. */
#define LOOKS 256u

/*
 * So many cache lines of so many messages without a miss are a stream. Each line lengthens the
 * pause by STREAM_TICKS.
 */
#define STREAM_LINES 16u
#define STREAM_MESSAGES 3u
#define STREAM_TICKS 128u

#define HALVINGS_MAX 5u
#define LONG_SPIN_EACH 16u

/* A writer notes the time about once in this interval, or in each STRIDE_MAX-th message. */
#define SAMPLE_NS PETAL_MS(1)
/* Strides are odd, so that they do not follow a pattern of powers of two. */
#define STRIDE_MAX 255u
/* A sample delays its message by two clock readings. So a writer that spins takes fewer. */
#define SPIN_STRIDE_MIN 127u

/* A writer is dense if its last stride of STRIDE_MAX messages took less than this. */
#define DENSE_NS PETAL_US(500)

#define OVERDUE_NS PETAL_MS(50)

const char channel_edges[251];
thread_local uint64_t channel_heard_stamp;

/* ---- waiting ---- */

static int wait_sleep(struct petal_channel *channel, struct channel_wait *wait)
{
	int outcome;

	/* [POLL] The doorbell is armed, so a later interrupt ends the sleep. */
	petal_fence(PETAL_SEQ_CST(POLL));
	if (channel_is_interrupted(channel))
		return -EINTR;
	wait->is_armed = false;
	if (channel_bell_settle(channel, wait->seen))
		return 0;
	outcome = petal_doorbell_wait(&channel->bell->doorbell, wait->seen,
				      wait->until_ns);
	wait->has_slept = true;
	return outcome < 0 ? outcome : 0;
}

/* Prepares the last look of a call, after which the program may sleep in epoll. */
static int wait_finish(struct petal_channel *channel, struct channel_wait *wait)
{
	wait->is_over = true;
	if (!petal_load(&channel->fd, PETAL_RELAXED) || wait->leaves_fd)
		return 0;
	channel_fd_arm(channel);
	/* That call may have read the byte of an interrupt. */
	return channel_is_interrupted(channel) ? -EINTR : 0;
}

/* Does a step of the patrol if one is due. Return: whether it did, so the caller looks again. */
static bool patrols(struct petal_channel *channel, struct channel_wait *wait,
		    uint64_t now_ns)
{
	/* A wait whose time is over begins no second patrol. */
	if (now_ns < channel->patrol_ns
		    ? !channel->patrol_left
		    : wait->has_patrolled && now_ns >= wait->deadline_ns)
		return false;
	wait->has_patrolled = true;
	channel_patrol_step(channel, now_ns);
	return true;
}

static int wait_not(struct petal_channel *channel, struct channel_wait *wait)
{
	uint64_t now_ns = channel_coarse_ns();

	if (patrols(channel, wait, now_ns))
		return 0;
	if (!petal_load(&channel->fd, PETAL_RELAXED) && !channel->is_removed) {
		channel->calm_ns = channel->patrol_ns;
		return -ETIMEDOUT;
	}
	return wait_finish(channel, wait);
}

static uint64_t sooner(uint64_t one_ns, uint64_t other_ns)
{
	return one_ns < other_ns ? one_ns : other_ns;
}

/* The program waits inside its embedded router, which watches the channel's descriptor, too. */
static int wait_hosted(struct petal_channel *channel, struct channel_wait *wait)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (wait->is_over)
		return channel->is_removed ? -EIDRM : -ETIMEDOUT;
	if (channel_is_interrupted(channel))
		return -EINTR;
	if (wait->is_armed) {
		wait->is_armed = false;
		channel->host->waiter = channel;
		return channel->host->wait(
			channel->host,
			wait->until_ns > now_ns ? wait->until_ns - now_ns : 0);
	}
	if (wait->deadline_ns == 0)
		wait->deadline_ns =
			petal_clock_after_ns(now_ns, wait->timeout_ns);
	if (patrols(channel, wait, now_ns))
		return 0;
	wait->is_over = now_ns >= wait->deadline_ns || channel->is_removed;
	if (wait->is_over || channel->spin) {
		int err = channel->host->wait(channel->host, 0);

		if (wait->is_over && channel->host->is_polled)
			channel_fd_want(channel);
		return err;
	}
	wait->until_ns = sooner(wait->deadline_ns, channel->patrol_ns);
	if (wait->wake_ns)
		wait->until_ns = sooner(wait->until_ns, wait->wake_ns);
	channel_fd_want(channel);
	wait->is_armed = true;
	return 0;
}

/* [WAKE] A ringer may miss a new arm, so the first sleep after it is a nap. */
static void wait_arm(struct petal_channel *channel, struct channel_wait *wait,
		     uint64_t now_ns)
{
	uint32_t seen = petal_doorbell_arm_timed(&channel->bell->doorbell);

	if (!wait->nap_ns || seen != wait->seen)
		wait->nap_ns = now_ns + PETAL_DOORBELL_NAP_NS;
	if (now_ns < wait->nap_ns)
		wait->until_ns = sooner(wait->until_ns, wait->nap_ns);
	wait->seen = seen;
	wait->is_armed = true;
}

/*
 * A reader that has caught up with a dense stream would take away the cache lines that its writer
 * has just asked for. So it falls behind again. Return: whether it has paused.
 */
static bool stream_pause(struct petal_channel *channel)
{
	const struct channel_hand *last = &channel->hand;
	uint64_t found = channel->count - channel->pace.counted, lines = found;

	if (found < STREAM_MESSAGES)
		return false;
	if (last->entry == CHANNEL_NONE && last->length > 64)
		lines *= last->length / 64;
	if (lines < STREAM_LINES)
		return false;
	channel->pace.counted = channel->count;
	channel_pause(
		sooner(lines * STREAM_TICKS, channel_pause_max(channel->lone)));
	return true;
}

int channel_wait(struct petal_channel *channel, struct channel_wait *wait)
{
	uint64_t now_ns;

	if (unlikely(channel_far_is_refused(channel))) {
		channel->calm_ns = channel->free_looks = 0;
		return -EPROTOTYPE;
	}
	/* A router arms and patrols its channels by itself. */
	if (unlikely(channel->is_routed || channel->host))
		return channel->host ? wait_hosted(channel, wait) : -ETIMEDOUT;
	if (wait->is_armed)
		return wait_sleep(channel, wait);
	if (wait->is_over)
		return channel->is_removed ? -EIDRM : -ETIMEDOUT;
	if (channel->lone && wait->timeout_ns && stream_pause(channel))
		return 0;
	/* A reader of several writers has other lines to look at meanwhile. */
	if ((wait->timeout_ns ||
	     (channel->spin && channel->count - channel->pace.counted > 1)) &&
	    channel->polled_count <= 1 &&
	    petal_pace_missed(&channel->pace, channel->count) &&
	    wait->timeout_ns)
		return 0;
	if (wait->timeout_ns == 0) {
		channel->pace.counted = channel->count;
		return wait_not(channel, wait);
	}
	if (channel->spin ? ++wait->looks % LOOKS != 0 && !channel->patrol_left
			  : petal_waiter_look(&channel->waiter))
		return 0;
	if (channel_is_interrupted(channel))
		return -EINTR;
	now_ns = petal_clock_now_ns();
	if (wait->deadline_ns == 0)
		wait->deadline_ns =
			petal_clock_after_ns(now_ns, wait->timeout_ns);
	if (patrols(channel, wait, now_ns))
		return 0;
	if (now_ns >= wait->deadline_ns || channel->is_removed)
		return wait_finish(channel, wait);
	if (channel->spin)
		return 0;
	wait->until_ns = sooner(wait->deadline_ns, channel->patrol_ns);
	if (wait->wake_ns)
		wait->until_ns = sooner(wait->until_ns, wait->wake_ns);
	if (channel_must_poll(channel))
		wait->until_ns =
			sooner(wait->until_ns, now_ns + CHANNEL_POLL_NS);
	wait_arm(channel, wait, now_ns);
	return 0;
}

/*
 * A spin is in vain if messages are rare, or if the other program needs this CPU. So each wait that
 * ends in a sleep halves the next spin, down to a limit. A spin that finds a message undoes that.
 */
void channel_budget_adapt(struct petal_channel *channel,
			  struct channel_wait *wait)
{
	uint32_t halvings;

	if (wait->has_slept)
		channel->sleeps++;
	else if (channel->waiter.until_ticks)
		channel->sleeps = 0;
	wait->has_slept = false;
	halvings = channel->sleeps < HALVINGS_MAX ? channel->sleeps
						  : HALVINGS_MAX;
	/* Two programs with short spins would never find out that long ones succeed. */
	channel->waiter.budget_ticks =
		channel->budget_ticks >>
		(channel->sleeps % LONG_SPIN_EACH ? halvings : 0);
}

void channel_full(struct petal_channel *channel, uint64_t pos)
{
	struct channel_seat *seat = channel->seat;

	if (petal_load(&seat->full_pos, PETAL_RELAXED) != pos)
		petal_store(&seat->full_pos, pos, PETAL_RELAXED);
	if (!channel->is_full)
		petal_store(&seat->full_ns,
			    channel_coarse_ns() - channel->clock_offset_ns,
			    PETAL_RELAXED);
	channel->is_full = true;
}

/* ---- samples of the time in the channel ---- */

/* The coarse clock lags, but no stamp may precede the last sample: see order.c. */
static inline void stamp_set(struct petal_channel *channel)
{
	uint64_t ns = channel->sample_ns - channel->clock_offset_ns;

	if (channel->coarse_ns > ns)
		ns = channel->coarse_ns;
	channel->stamp = ns << CHANNEL_STAMP_TIME;
}

/* A writer that spins or wakes nobody pays for no reader's wish. */
static bool is_timed(struct petal_channel *channel)
{
	uint32_t flags = channel->flags;

	if (!(flags & (PETAL_CHANNEL_SPIN | PETAL_CHANNEL_NO_WAKE)))
		flags |= channel_peer_flags(channel);
	return flags & PETAL_CHANNEL_TIMES;
}

void channel_tick_note(struct petal_channel *channel, uint64_t now_ns)
{
	uint64_t shared_ns = now_ns - channel->clock_offset_ns;

	/* The first message after a pause is a sample. */
	if (!channel->spin && channel->coarse_ns &&
	    shared_ns - channel->coarse_ns > 20 * SAMPLE_NS)
		channel->stride = channel->countdown = channel->weight = 1;
	channel->is_timed = is_timed(channel);
	if (channel->is_timed)
		channel->countdown = channel->weight = 1;
	channel->coarse_ns = shared_ns;
	stamp_set(channel);
	channel->is_due = now_ns >= channel->patrol_ns || channel->patrol_left;
	/* After a long pause, the message must not vanish in a file that was removed meanwhile. */
	if (unlikely(now_ns >= channel->patrol_ns + CHANNEL_PATROL_NS) &&
	    channel->mode == CHANNEL_WRITER && !channel_leaves_patrols(channel))
		channel_removal_check(channel);
}

void channel_pool_tick(struct petal_channel *channel)
{
	uint64_t now_ns = channel_coarse_ns();

	/* A member that waits now and then has done the work before it is so late. */
	if (now_ns >= channel->patrol_ns + OVERDUE_NS ||
	    (channel->patrol_left &&
	     now_ns + CHANNEL_PATROL_NS >= channel->patrol_ns + OVERDUE_NS))
		channel->is_due = true;
	channel_chores(channel);
}

uint64_t channel_sample(struct petal_channel *channel)
{
	/* The mark comes first, so that it cannot hide a pause after the clock. */
	uint64_t mark = channel->weight == STRIDE_MAX &&
					channel->mode == CHANNEL_WRITER
				? channel_time_mark(channel)
				: 0;
	uint64_t now_ns = petal_clock_now_ns(),
		 since_ns = now_ns - channel->sample_ns;
	uint64_t flags = (uint64_t)channel->weight << 4 |
			 (channel->is_first ? CHANNEL_FIRST : 0);

	channel->is_first = false;
	channel->dense_mark = since_ns < DENSE_NS ? mark : 0;
	if (since_ns < SAMPLE_NS / 2 && channel->stride < STRIDE_MAX)
		channel->stride = 2 * channel->stride + 1;
	else if (since_ns > 2 * SAMPLE_NS && channel->stride > 1)
		channel->stride /= 2;
	channel->weight = channel->stride;
	if (channel->spin && channel->weight < SPIN_STRIDE_MIN)
		channel->weight = SPIN_STRIDE_MIN;
	if (channel->is_timed)
		channel->weight = 1;
	channel->countdown = channel->weight;
	channel->sample_ns = now_ns;
	stamp_set(channel);
	return (now_ns - channel->clock_offset_ns) << CHANNEL_STAMP_TIME |
	       flags;
}

static uint32_t bucket_of(uint64_t ns)
{
	uint32_t shift, bucket;

	if (ns < 8)
		return (uint32_t)ns;
	shift = 60 - (uint32_t)__builtin_clzll(ns);
	bucket = 8 * shift + (uint32_t)(ns >> shift);
	return bucket < CHANNEL_BUCKETS ? bucket : CHANNEL_BUCKETS - 1;
}

uint64_t channel_bucket_ns(uint32_t bucket)
{
	return bucket < 8
		       ? bucket
		       : ((UINT64_C(9) + bucket % 8) << (bucket / 8 - 1)) - 1;
}

void channel_sample_add(struct petal_channel *channel, uint64_t stamp)
{
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t ns = channel_age_ns(stamp, now_ns - channel->clock_offset_ns);

	/* After a wrap, the last stamp from before it would hide all later ones. */
	if (channel_heard_stamp >> CHANNEL_STAMP_TIME >
	    (now_ns - channel->clock_offset_ns) << CHANNEL_STAMP_TIME >>
	    CHANNEL_STAMP_TIME)
		channel_heard_stamp = 0;
	if (unlikely(now_ns >= channel->unpark_ns)) {
		channel->unpark_ns = now_ns + CHANNEL_PATROL_NS;
		channel_unpark_all(channel);
	}
	petal_add(&channel_shared(channel)->buckets[bucket_of(ns)],
		  CHANNEL_STAMP_WEIGHT(stamp), PETAL_RELAXED);
}

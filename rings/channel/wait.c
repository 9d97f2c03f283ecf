/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each call that waits looks again and again for a while. Then it arms a doorbell, looks once more,
 * and sleeps. No sleep lasts beyond the next patrol.
 */
#include "rings/channel/private.h"

/* Looks between two readings of the clock, if the program never sleeps. */
#define LOOKS 256u

#define HALVINGS_MAX 5u
#define LONG_SPIN_EACH 16u

/* A writer notes the time about once in this interval, or in each STRIDE_MAX-th message. */
#define SAMPLE_NS PETAL_MS(1)
/* Strides are odd, so that they do not follow a pattern of powers of two. */
#define STRIDE_MAX 255u

/* ---- waiting ---- */

static int wait_sleep(struct petal_channel *channel, struct channel_wait *wait)
{
	int outcome;

	/* [POLL] The doorbell is armed, so a later interrupt ends the sleep. */
	petal_fence(PETAL_SEQ_CST(POLL));
	if (channel_is_interrupted(channel))
		return -EINTR;
	outcome = petal_doorbell_wait(&channel->bell->doorbell, wait->seen,
				      wait->until_ns);
	wait->is_armed = false;
	wait->has_slept = true;
	return outcome < 0 ? outcome : 0;
}

/* Prepares the last look of a call, after which the program may sleep in epoll. */
static int wait_finish(struct petal_channel *channel, struct channel_wait *wait)
{
	wait->is_over = true;
	if (!petal_load(&channel->fd, PETAL_RELAXED))
		return 0;
	channel_fd_arm(channel);
	/* That call may have read the byte of an interrupt. */
	return channel_is_interrupted(channel) ? -EINTR : 0;
}

static int wait_not(struct petal_channel *channel, struct channel_wait *wait)
{
	uint64_t now_ns = channel_coarse_ns();

	if (now_ns >= channel->patrol_ns)
		channel_patrol(channel, now_ns);
	else if (!petal_load(&channel->fd, PETAL_RELAXED) &&
		 !channel->is_removed)
		return -ETIMEDOUT;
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
		return channel->host->wait(
			channel->host,
			wait->until_ns > now_ns ? wait->until_ns - now_ns : 0);
	}
	if (wait->deadline_ns == 0)
		wait->deadline_ns =
			petal_clock_after_ns(now_ns, wait->timeout_ns);
	if (now_ns >= channel->patrol_ns)
		channel_patrol(channel, now_ns);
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

int channel_wait(struct petal_channel *channel, struct channel_wait *wait)
{
	uint64_t now_ns;

	/* A router arms and patrols its channels by itself. */
	if (unlikely(channel->is_routed || channel->host))
		return channel->host ? wait_hosted(channel, wait) : -ETIMEDOUT;
	if (wait->is_armed)
		return wait_sleep(channel, wait);
	if (wait->is_over)
		return channel->is_removed ? -EIDRM : -ETIMEDOUT;
	/* A reader of several writers has other lines to look at meanwhile. */
	if ((channel->spin || wait->timeout_ns) && channel->busy_count <= 1 &&
	    petal_pace_missed(&channel->pace, channel->count) &&
	    wait->timeout_ns)
		return 0;
	if (wait->timeout_ns == 0)
		return wait_not(channel, wait);
	if (channel->spin ? ++wait->looks % LOOKS != 0
			  : petal_waiter_look(&channel->waiter))
		return 0;
	if (channel_is_interrupted(channel))
		return -EINTR;
	now_ns = petal_clock_now_ns();
	if (wait->deadline_ns == 0)
		wait->deadline_ns =
			petal_clock_after_ns(now_ns, wait->timeout_ns);
	if (now_ns >= channel->patrol_ns)
		channel_patrol(channel, now_ns);
	if (now_ns >= wait->deadline_ns || channel->is_removed)
		return wait_finish(channel, wait);
	if (channel->spin)
		return 0;
	wait->until_ns = sooner(wait->deadline_ns, channel->patrol_ns);
	if (wait->wake_ns)
		wait->until_ns = sooner(wait->until_ns, wait->wake_ns);
	wait->seen = petal_doorbell_arm(&channel->bell->doorbell);
	wait->is_armed = true;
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

/* ---- the writers of a reader ---- */

int channel_survey(struct petal_channel *channel,
		   int (*visit)(struct petal_channel *, struct channel_way *))
{
	struct channel_shared *shared = channel_shared(channel);
	uint32_t changes = petal_load(&shared->changes, PETAL_SEQ_CST(SEATED));
	uint32_t first =
		channel->busy_count ? channel->busy[channel->turn]->index : 0;
	int refusal = 0;

	channel->busy_count = 0;
	channel->turn = 0;
	channel_set_for_each (i, &shared->made[CHANNEL_WRITERS]) {
		/* [SEATED] If the writer has left, all its messages are visible after this load. */
		bool is_present =
			channel_set_has(&shared->present[CHANNEL_WRITERS], i);
		struct channel_way *way =
			channel_way(channel, CHANNEL_WRITERS, i);
		int outcome = way ? visit(channel, way) : -ENOMEM;

		if (outcome < 0 && outcome != -EAGAIN)
			refusal = outcome;
		if (outcome < 0 || (!is_present && !outcome))
			continue;
		channel->turn += i < first;
		channel->busy[channel->busy_count++] = way;
	}
	if (channel->turn == channel->busy_count)
		channel->turn = 0;
	/* After an error, the other writers are served until the next patrol tries again. */
	channel->changes_seen = changes;
	return refusal;
}

/* ---- samples of the time in the channel ---- */

int channel_tick(struct petal_channel *channel)
{
	uint64_t now_ns = channel_coarse_ns(),
		 shared_ns = now_ns - channel->clock_offset_ns;

	/* The first message after a pause is a sample. */
	if (unlikely(channel->coarse_ns &&
		     shared_ns - channel->coarse_ns > 20 * SAMPLE_NS))
		channel->stride = channel->countdown = 1;
	channel->coarse_ns = shared_ns;
	if (unlikely(now_ns >= channel->patrol_ns))
		channel_patrol(channel, now_ns);
	return channel->is_removed ? -EIDRM : 0;
}

uint64_t channel_sample(struct petal_channel *channel)
{
	uint64_t now_ns = petal_clock_now_ns(),
		 since_ns = now_ns - channel->sample_ns;
	uint64_t weight = channel->stride;

	if (since_ns < SAMPLE_NS / 2 && channel->stride < STRIDE_MAX)
		channel->stride = 2 * channel->stride + 1;
	else if (since_ns > 2 * SAMPLE_NS && channel->stride > 1)
		channel->stride /= 2;
	channel->countdown = channel->stride;
	channel->sample_ns = now_ns;
	/* A fast writer that spins reads no clock between its samples, unless its patrol is due. */
	channel->ticks = !channel->spin || channel->stride == 1 ||
			 now_ns >= channel->patrol_ns || channel->is_removed;
	if (!channel->ticks)
		channel->coarse_ns = 0;
	return (now_ns - channel->clock_offset_ns) << CHANNEL_STAMP_TIME |
	       weight << 4;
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
	uint64_t ns = channel_age_ns(stamp, petal_clock_now_ns() -
						    channel->clock_offset_ns);

	petal_add(&channel_shared(channel)->buckets[bucket_of(ns)],
		  CHANNEL_STAMP_WEIGHT(stamp), PETAL_RELAXED);
}

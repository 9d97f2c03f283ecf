/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A wait set polls its awake members. For a channel with one active writer, that is one load of the
 * stamp of the next record. Each pass also examines one member in full, which finds everything
 * else. Before a set sleeps in epoll, it arms the descriptors of its awake members. These are then
 * asleep, and cost nothing until epoll reports them.
 *
 * The patrols of the members run in single steps between the passes.
 */
#include "rings/channel/private.h"

#include <sys/epoll.h>
#include <unistd.h>

#include "shm/kernel/descriptor.h"

/* A set that is never idle attends to its other members after so many waits, or a tick. */
#define WAITS_MAX 32u
#define EVENTS_MAX 64

struct watch {
	const struct petal_u64
		*word; /* while it is zero, the channel has no message */
	struct petal_channel *channel;
};

struct petal_channel_set {
	struct watch *awake;
	uint32_t awake_count;
	uint32_t turn;     /* in "awake" */
	uint32_t examined; /* the same, for the full examination */
	uint32_t waits;
	struct petal_channel **members;
	uint32_t count;
	uint32_t capacity;
	uint32_t unpatrolled; /* the first members, whose patrol is due */
	uint64_t patrol_ns;
	uint64_t attended_ns; /* when all members last had their chance */
	struct petal_waiter waiter;
	int epoll;   /* 0: the set spins */
	int watched; /* the program's descriptor; -1: none */
	void *watched_context;
	/* After a report, the channels get a pass before the descriptor counts again. */
	enum { WATCHED_QUIET, WATCHED_READY, WATCHED_REPORTED } watched_state;
};

/* The word of a member that needs the full examination. */
static const struct petal_u64 always = { 1 };

/* ---- members ---- */

static void wake(struct petal_channel *channel)
{
	struct petal_channel_set *set = channel->member.set;

	channel->member.wake = NULL;
	set->awake[set->awake_count++] = (struct watch){ &always, channel };
}

int petal_channel_set_open(uint32_t flags, struct petal_channel_set **ret_set)
{
	struct petal_channel_set *set;
	int fd;

	if (flags & ~(uint32_t)PETAL_CHANNEL_SPIN)
		return -EINVAL;
	set = calloc(1, sizeof(*set));
	if (!set)
		return -ENOMEM;
	fd = flags ? 0 : petal_descriptor_raise(epoll_create1(EPOLL_CLOEXEC));
	if (fd < 0) {
		free(set);
		return fd;
	}
	set->epoll = fd;
	set->watched = -1;
	set->patrol_ns = petal_clock_now_ns() + CHANNEL_PATROL_NS;
	petal_waiter_init(&set->waiter,
			  sysconf(_SC_NPROCESSORS_ONLN) > 1 ? 1 : 2,
			  PETAL_WAITER_BUDGET_NS / 4);
	*ret_set = set;
	return 0;
}

static int grow(struct petal_channel_set *set)
{
	uint32_t capacity = 2 * set->capacity + 16;
	void *larger = reallocarray(set->awake, capacity, sizeof(struct watch));

	if (!larger)
		return -ENOMEM;
	set->awake = larger;
	larger = reallocarray(set->members, capacity, sizeof(void *));
	if (!larger)
		return -ENOMEM;
	set->members = larger;
	set->capacity = capacity;
	return 0;
}

static int descriptor_add(struct petal_channel_set *set,
			  struct petal_channel *channel)
{
	struct epoll_event event = { .events = EPOLLIN | EPOLLET,
				     .data.ptr = channel };
	int fd = channel_fd_open(channel);

	if (fd < 0)
		return fd;
	return epoll_ctl(set->epoll, EPOLL_CTL_ADD, fd, &event) ? -errno : 0;
}

/* A channel's only subscriber gains nothing by the common pipe, and saves that descriptor. */
static void common_add(struct petal_channel_set *set,
		       struct petal_channel *channel)
{
	const struct channel_set *present =
		&channel_shared(channel)->present[CHANNEL_READERS];
	struct epoll_event event = { .events = EPOLLIN | EPOLLOUT | EPOLLET,
				     .data.ptr = channel };
	int fd;

	if (channel->member.has_tried_common ||
	    channel->mode != CHANNEL_SUBSCRIBER || channel->has_shown_fd ||
	    channel_set_next(present, channel_set_next(present, 0) + 1) ==
		    CHANNEL_SEATS)
		return;
	channel->member.has_tried_common = true;
	fd = channel_common_open(channel);
	if (fd && epoll_ctl(set->epoll, EPOLL_CTL_ADD, fd, &event) == 0)
		channel_common_listen(channel, true);
}

static void member_end(struct petal_channel *channel)
{
	channel_common_listen(channel, false);
	channel->member = (struct channel_member){ 0 };
}

int petal_channel_set_add(struct petal_channel_set *set,
			  struct petal_channel *channel, uint32_t interests,
			  void *context)
{
	uint32_t possible = PETAL_CHANNEL_EVENTS |
			    (channel->mode == CHANNEL_WRITER
				     ? PETAL_CHANNEL_WRITABLE
				     : PETAL_CHANNEL_READABLE);
	int err;

	if (channel->mode == CHANNEL_GONE)
		return -EPERM;
	if (channel->member.set)
		return -EEXIST;
	if (!interests || interests & ~possible)
		return -EINVAL;
	if ((set->count && set->members[0]->host != channel->host) ||
	    (set->watched >= 0 && channel->host))
		return -EXDEV;
	err = set->count == set->capacity ? grow(set) : 0;
	if (!err && set->epoll)
		err = descriptor_add(set, channel);
	if (err)
		return err;
	channel->member = (struct channel_member){ .set = set,
						   .context = context,
						   .interests = interests };
	set->members[set->count++] = channel;
	wake(channel);
	return 0;
}

int petal_channel_set_remove(struct petal_channel_set *set,
			     struct petal_channel *channel)
{
	if (channel->member.set != set)
		return -ENOENT;
	/* A child shares the epoll instance with its parent. */
	if (set->epoll && channel->mode != CHANNEL_GONE) {
		epoll_ctl(set->epoll, EPOLL_CTL_DEL,
			  (int)petal_load(&channel->fd, PETAL_RELAXED), NULL);
		if (channel->member.has_tried_common && channel->common_fd)
			epoll_ctl(set->epoll, EPOLL_CTL_DEL, channel->common_fd,
				  NULL);
	}
	for (uint32_t i = 0; i < set->awake_count; i++) {
		if (set->awake[i].channel == channel)
			set->awake[i] = set->awake[--set->awake_count];
	}
	for (uint32_t i = 0; i < set->count; i++) {
		if (set->members[i] == channel)
			set->members[i] = set->members[--set->count];
	}
	if (set->unpatrolled > set->count)
		set->unpatrolled = set->count;
	member_end(channel);
	return 0;
}

int petal_channel_set_watch(struct petal_channel_set *set, int fd,
			    void *context)
{
	struct epoll_event event = { .events = EPOLLIN };

	if (!set->epoll)
		return -EINVAL;
	if (set->count && set->members[0]->mode == CHANNEL_GONE)
		return -EPERM;
	if (set->count && set->members[0]->host)
		return -EXDEV;
	if (set->watched >= 0)
		epoll_ctl(set->epoll, EPOLL_CTL_DEL, set->watched, NULL);
	set->watched = -1;
	set->watched_state = WATCHED_QUIET;
	if (fd >= 0 && epoll_ctl(set->epoll, EPOLL_CTL_ADD, fd, &event))
		return -errno;
	set->watched = fd;
	set->watched_context = context;
	return 0;
}

void petal_channel_set_close(struct petal_channel_set *set)
{
	if (!set)
		return;
	for (uint32_t i = 0; i < set->count; i++)
		member_end(set->members[i]);
	if (set->epoll)
		close(set->epoll);
	free(set->members);
	free(set->awake);
	free(set);
}

/* ---- polling ---- */

/* A writer may wait for the space of the last message, which only the program's next call frees. */
static bool reminds(struct petal_channel *channel)
{
	if (!channel->hand.way || channel->side != CHANNEL_READERS ||
	    channel->hand.bytes == channel->copy ||
	    channel->member.reminded == channel->count)
		return false;
	channel->member.reminded = channel->count;
	return true;
}

static bool is_readable(struct petal_channel *channel)
{
	if (channel->is_removed || channel_far_is_refused(channel))
		return true;
	if (channel->read_mask && channel->undelivered.bytes)
		return true;
	if (channel->mode == CHANNEL_SERVER)
		return channel_server_is_ready(channel);
	return channel->mode == CHANNEL_CALLER
		       ? channel_caller_is_ready(channel)
		       : channel_reader_is_ready(channel);
}

static const struct petal_u64 *next_stamp(const struct petal_channel *channel)
{
	const struct channel_way *way = channel->lone;

	return way && channel->busy_count == 1
		       ? &channel_record_at(way, way->pos)->stamp
		       : &always;
}

/* A stamp at the place where the channel stands is a message. */
static inline bool has_message(struct watch *watch, void **ret_context)
{
	const struct petal_channel *channel = watch->channel;
	const struct petal_u64 *word = next_stamp(channel);

	if (channel->member.interests != PETAL_CHANNEL_READABLE ||
	    word == &always || !petal_load(word, PETAL_RELAXED) ||
	    petal_load(&channel->is_interrupted, PETAL_RELAXED))
		return false;
	__builtin_prefetch(word + 8);
	watch->word = &always;
	*ret_context = channel->member.context;
	return true;
}

/* Return: as petal_channel_set_wait(); 0: the channel is not ready. */
static int examine(struct watch *watch, void **ret_context)
{
	struct petal_channel *channel = watch->channel;
	uint32_t interests = channel->member.interests;
	int ready = 0;

	if (has_message(watch, ret_context))
		return PETAL_CHANNEL_READABLE;
	watch->word = &always;
	if (channel_is_interrupted(channel))
		return -EINTR;
	if (interests & PETAL_CHANNEL_READABLE &&
	    (is_readable(channel) || reminds(channel)))
		ready |= PETAL_CHANNEL_READABLE;
	if (interests & PETAL_CHANNEL_WRITABLE &&
	    channel_writer_is_ready(channel))
		ready |= PETAL_CHANNEL_WRITABLE;
	if (interests & PETAL_CHANNEL_EVENTS &&
	    (channel->is_removed || channel_event_find(channel) != -EAGAIN))
		ready |= PETAL_CHANNEL_EVENTS;
	if (ready)
		*ret_context = channel->member.context;
	else
		watch->word = next_stamp(channel);
	return ready;
}

/* Visits each awake member once. Return: as examine(). */
static inline int pass(struct petal_channel_set *set, bool is_full,
		       void **ret_context)
{
	uint32_t count = set->awake_count, turn = set->turn;
	struct watch *awake = set->awake;

	if (unlikely(set->watched_state == WATCHED_READY)) {
		set->watched_state = WATCHED_REPORTED;
		*ret_context = set->watched_context;
		return PETAL_CHANNEL_READABLE;
	}
	set->watched_state = WATCHED_QUIET;
	if (++set->examined >= count)
		set->examined = 0;
	awake[set->examined].word = &always;
	for (uint32_t i = 0; i < count; i++, turn++) {
		int ready;

		if (turn >= count)
			turn = 0;
		if (likely(!is_full &&
			   !petal_load(awake[turn].word, PETAL_RELAXED)))
			continue;
		ready = examine(&awake[turn], ret_context);
		if (ready) {
			set->turn = turn + 1;
			return ready;
		}
	}
	return 0;
}

/* Return: whether a step was due. */
static bool patrol_step(struct petal_channel_set *set, uint64_t now_ns)
{
	struct petal_channel *channel;

	if (!set->unpatrolled) {
		if (now_ns < set->patrol_ns)
			return false;
		set->patrol_ns = now_ns + CHANNEL_PATROL_NS;
		set->unpatrolled = set->count;
	}
	channel = set->members[set->unpatrolled - 1];
	channel_patrol_step(channel, now_ns);
	if (!channel->patrol_left)
		set->unpatrolled--;
	if (channel->member.wake)
		wake(channel);
	return true;
}

/* ---- sleeping ---- */

/* Runs the embedded router, or wakes the members whose descriptors have become readable. */
static int collect(struct petal_channel_set *set, uint64_t timeout_ns)
{
	struct petal_far_host *host = set->members[0]->host;
	struct epoll_event events[EVENTS_MAX];
	int count;

	if (host)
		return host->wait(host, timeout_ns);
	if (!timeout_ns && set->awake_count == set->count && set->watched < 0)
		return 0;
	do {
		count = epoll_wait(
			set->epoll, events, EVENTS_MAX,
			(int)((timeout_ns + PETAL_MS(1) - 1) / PETAL_MS(1)));
		for (int i = 0; i < count; i++) {
			struct petal_channel *channel = events[i].data.ptr;

			if (channel && channel->member.wake)
				wake(channel);
			if (!channel && set->watched_state == WATCHED_QUIET)
				set->watched_state = WATCHED_READY;
		}
		timeout_ns = 0;
	} while (count == EVENTS_MAX && set->awake_count < set->count);
	return count < 0 && errno != EINTR ? -errno : 0;
}

/* Return: as examine(). */
static int sleep_until(struct petal_channel_set *set, uint64_t until_ns,
		       void **ret_context)
{
	uint64_t now_ns;

	for (uint32_t i = set->awake_count; i-- > 0;) {
		struct petal_channel *channel = set->awake[i].channel;
		uint64_t soonest_ns = PETAL_CLOCK_NEVER;
		int ready;

		if (channel->host) {
			channel_fd_want(channel);
		} else {
			common_add(set, channel);
			channel_fd_arm(channel);
		}
		ready = examine(&set->awake[i], ret_context);
		if (ready)
			return ready;
		if (channel->mode == CHANNEL_CALLER &&
		    channel->member.interests & PETAL_CHANNEL_READABLE)
			soonest_ns = channel_caller_soonest_ns(channel);
		if (channel_must_poll(channel))
			soonest_ns = petal_clock_now_ns() + CHANNEL_POLL_NS;
		if (soonest_ns < until_ns)
			until_ns = soonest_ns;
		/* No descriptor reports the timeout of a request, and a router reads its own. */
		if (soonest_ns == PETAL_CLOCK_NEVER && !channel->host) {
			channel->member.wake = wake;
			set->awake[i] = set->awake[--set->awake_count];
		}
	}
	now_ns = petal_clock_now_ns();
	return collect(set, until_ns > now_ns ? until_ns - now_ns : 0);
}

/* Does what follows a pass that has found nothing. Return: as examine(). */
static int idle(struct petal_channel_set *set, struct channel_wait *wait,
		void **ret_context)
{
	uint64_t now_ns = set->epoll || wait->timeout_ns != PETAL_CLOCK_NEVER
				  ? petal_clock_now_ns()
				  : channel_coarse_ns();
	int ready;

	set->waits = 0;
	set->attended_ns = now_ns;
	if (!wait->deadline_ns)
		wait->deadline_ns =
			petal_clock_after_ns(now_ns, wait->timeout_ns);
	/* A patrol that takes longer than its interval must not outlast the timeout. */
	if ((set->unpatrolled || !wait->is_over) && patrol_step(set, now_ns)) {
		wait->is_over = now_ns >= wait->deadline_ns;
		return collect(set, 0);
	}
	if (now_ns >= wait->deadline_ns) {
		ready = collect(set, 0);
		if (!ready)
			ready = pass(set, true, ret_context);
		return ready ? ready : -ETIMEDOUT;
	}
	if (!set->epoll || petal_waiter_look(&set->waiter))
		return collect(set, 0);
	return sleep_until(set,
			   wait->deadline_ns < set->patrol_ns
				   ? wait->deadline_ns
				   : set->patrol_ns,
			   ret_context);
}

/* Does the work of idle() for a set that always has a ready member. */
static int attend(struct petal_channel_set *set, uint64_t now_ns)
{
	bool is_late = now_ns > set->attended_ns;

	if (likely(++set->waits % WAITS_MAX && !is_late))
		return 0;
	/* However seldom the program waits, a patrol takes at most half of its interval. */
	while (patrol_step(set, now_ns) && set->unpatrolled &&
	       now_ns + CHANNEL_PATROL_NS / 2 +
			       CHANNEL_PATROL_NS / 2 * set->unpatrolled /
				       set->count >
		       set->patrol_ns)
		continue;
	for (uint32_t i = 0; is_late && i < set->awake_count; i++)
		set->awake[i].word = &always;
	set->attended_ns = now_ns;
	return collect(set, 0);
}

static __attribute__((noinline)) int wait_any(struct petal_channel_set *set,
					      uint64_t timeout_ns,
					      void **ret_context,
					      uint64_t now_ns)
{
	struct channel_wait wait = { .timeout_ns = timeout_ns };
	int ready;

	if (!set->count)
		return -ENOENT;
	if (set->members[0]->mode == CHANNEL_GONE)
		return -EPERM;
	ready = attend(set, now_ns);
	while (!ready) {
		ready = pass(set, false, ret_context);
		if (!ready)
			ready = idle(set, &wait, ret_context);
	}
	petal_waiter_rest(&set->waiter);
	return ready;
}

/* While messages flow, the member whose turn it is has one, and nothing else is due. */
CHANNEL_HOT int petal_channel_set_wait(struct petal_channel_set *set,
				       uint64_t timeout_ns, void **ret_context)
{
	uint64_t now_ns = channel_coarse_ns();
	uint32_t turn = set->turn < set->awake_count ? set->turn : 0;

	if (unlikely(!set->awake_count || now_ns > set->attended_ns ||
		     (set->waits + 1) % WAITS_MAX == 0 ||
		     !has_message(&set->awake[turn], ret_context)))
		return wait_any(set, timeout_ns, ret_context, now_ns);
	set->waits++;
	set->turn = turn + 1;
	return PETAL_CHANNEL_READABLE;
}

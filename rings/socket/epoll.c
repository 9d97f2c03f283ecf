/* SPDX-License-Identifier: Apache-2.0 */

/*
 * epoll. The kernel keeps every registration. The library notes one for each
 * descriptor, so that it can add a ring's event to the kernel's.
 */

#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>

#include "rings/socket/private.h"

#define SETS 1024
#define READABLE (EPOLLIN | EPOLLRDNORM)

/* A set's number is its index here, plus SETS for each use of that index. */
static struct set {
	_Alignas(64) struct petal_u32 number;
	struct petal_u32 holders; /* descriptors */
	struct petal_u32 sleepers;
} sets[SETS];

static bool exists(uint32_t number)
{
	return number &&
	       petal_load(&sets[number % SETS].number, PETAL_SEQ_CST(EPOLL)) ==
		       number &&
	       petal_load(&sets[number % SETS].holders, PETAL_SEQ_CST(EPOLL));
}

void epoll_created(int fd)
{
	struct slot *slot = process_ready() ? slot_make(fd) : NULL;

	if (!slot)
		return;
	slot_opened(fd);
	for (uint32_t i = 0; i < SETS; i++) {
		uint32_t none = 0, number;

		if (!petal_cas(&sets[i].holders, &none, 1,
			       PETAL_SEQ_CST(EPOLL)))
			continue;
		number = petal_load(&sets[i].number, PETAL_SEQ_CST(EPOLL));
		number = (number / SETS + 1) * SETS + i;
		petal_store(&sets[i].number, number, PETAL_SEQ_CST(EPOLL));
		petal_store(&sets[i].sleepers, 0, PETAL_SEQ_CST(SLEEP));
		petal_store(&slot->is_set, number, PETAL_SEQ_CST(EPOLL));
		return;
	}
}

void epoll_hold(uint32_t set, int change)
{
	petal_add(&sets[set % SETS].holders, (uint32_t)change,
		  PETAL_SEQ_CST(EPOLL));
}

/* Says whether a thread sleeps in epoll for bytes of this descriptor. */
bool epoll_sleeps(const struct slot *slot)
{
	uint32_t set = petal_load(&slot->epoll_set, PETAL_SEQ_CST(EPOLL));

	return petal_load(&slot->epoll_events, PETAL_SEQ_CST(EPOLL)) &
		       READABLE &&
	       exists(set) &&
	       petal_load(&sets[set % SETS].sleepers, PETAL_SEQ_CST(SLEEP));
}

/*
 * The kernel's answer differs from our note: an unseen call has changed the
 * registration, or another thread or process has. The kernel alone goes on.
 */
static void contradicted(struct slot *slot)
{
	struct link *link = link_lock(slot);

	if (!link)
		return;
	link_end(link, PETAL_SOCKET_EPOLL);
	link_unlock(link);
}

/* Runs after epoll_ctl(). @error is 0 or its errno. */
void epoll_changed(int set_fd, int operation, int fd,
		   const struct epoll_event *event, int error)
{
	struct slot *slot = process_ready() ? slot_make(fd) : NULL;
	struct slot *set_slot = slot_find(set_fd);
	uint32_t set = set_slot ? PEEK(set_slot->is_set) : 0, inner;
	bool noted, was_there;
	struct link *link;

	if (!slot || (error && error != EEXIST && error != ENOENT))
		return;
	noted = set && PEEK(slot->epoll_set) == set;
	was_there = operation == EPOLL_CTL_ADD ? error : !error;
	if (noted != was_there && set && PEEK(slot->link)) {
		contradicted(slot);
		petal_store(&slot->epoll_set, 0, PETAL_SEQ_CST(EPOLL));
	}
	if (error)
		return;
	if (operation == EPOLL_CTL_DEL) {
		if (noted)
			POKE(slot->epoll_set, 0);
		return;
	}

	/* The outer set of two sleeps where we do not see it. */
	inner = petal_load(&slot->is_set, PETAL_SEQ_CST(EPOLL));
	if (inner)
		petal_add(&sets[inner % SETS].sleepers, 1,
			  PETAL_SEQ_CST(SLEEP));
	if (!set || event->events & (EPOLLONESHOT | EPOLLEXCLUSIVE) ||
	    (!noted && exists(PEEK(slot->epoll_set)))) {
		petal_store(&slot->epoll_set, 0, PETAL_SEQ_CST(EPOLL));
		if (!PEEK(slot->barred) || PEEK(slot->link))
			slot_recall(fd, PETAL_SOCKET_EPOLL);
		return;
	}
	POKE(slot->epoll_data, event->data.u64);
	POKE(slot->epoll_events, event->events);
	petal_store(&slot->epoll_set, set, PETAL_SEQ_CST(EPOLL));

	link = slot_link(slot);
	if (link) {
		POKE(link->edge, 0);
		POKE(link->told, 0);
	}
	if (link && epoll_sleeps(slot) && (link = link_lock(slot))) {
		gate_shut(link);
		link_unlock(link);
	}
}

struct epoll_call {
	struct wait wait;
	int fd;
	struct epoll_event *events;
	int most;
	int ms;
	const struct timespec *limit; /* of epoll_pwait2() */
	int (*real)(struct wait *wait, bool sleep);
};

/* Notes the bytes that an edge reports, so that their take-back gives no second one. */
static void note_edge(const struct watched *watched)
{
	struct link *link = link_lock(watched->slot);
	uint64_t word;

	if (!link)
		return;
	word = ring_word(link_inbound(link));
	if (ring_unread(word))
		POKE(link->told, petal_load(&link_inbound(link)->base,
					    PETAL_SEQ_CST(COUNTS)) +
					 ring_unread(word));
	link_unlock(link);
}

/*
 * Says whether the kernel's event is only that of such a take-back. Another
 * descriptor may have the same data, so a take-back explains only one event.
 */
static bool is_echo(const struct wait *wait, const struct epoll_event *event)
{
	for (int i = 0; i < wait->count; i++) {
		const struct watched *watched = &wait->watched[i];
		uint64_t told = PEEK(watched->link->told);
		struct stream stream;

		if (told && watched->by_edge &&
		    PEEK(watched->slot->epoll_data) == event->data.u64 &&
		    ring_word(link_inbound(watched->link)) &
			    (RING_TAKING | RING_TAKEN) &&
		    kernel_stream(watched->link->fd, &stream) &&
		    stream.state == STATE_ESTABLISHED &&
		    stream.received == told &&
		    petal_cas(&watched->link->told, &told, 0, PETAL_RELAXED))
			return !(event->events & ~READABLE);
	}
	return false;
}

/* The real call, without echoes. After one, a sleep goes on for the time that is left. */
static int kernel_edges(struct wait *wait, bool sleep)
{
	struct epoll_call *call = (struct epoll_call *)wait;
	const struct timespec *limit = call->limit;
	const int ms = call->ms;
	uint64_t start = kernel_now();
	struct timespec left;
	int found, kept = 0;

	while (!kept && (found = call->real(wait, sleep)) > 0) {
		uint64_t spent = kernel_now() - start;

		for (int i = 0; i < found; i++)
			if (!is_echo(wait, &call->events[i]))
				call->events[kept++] = call->events[i];
		if (ms > 0)
			call->ms = ms - (int)LEAST(spent / MS, (uint64_t)ms);
		if (limit && limit->tv_sec < INT32_MAX) {
			uint64_t ns = (uint64_t)limit->tv_sec * SECOND +
				      (uint64_t)limit->tv_nsec;

			ns -= LEAST(spent, ns);
			left = (struct timespec){ (time_t)(ns / SECOND),
						  (long)(ns % SECOND) };
			call->limit = &left;
		}
	}
	call->limit = limit;
	call->ms = ms;
	return kept ? kept : found;
}

/* An edge carries all that is true of the socket, as the kernel's does. */
static uint32_t events_of(const struct watched *watched)
{
	uint32_t wanted = PEEK(watched->slot->epoll_events);
	struct pollfd one = { .fd = watched->link->fd,
			      .events = (short)wanted };
	struct timespec zero = { 0 };

	if (watched->by_edge && wanted & (EPOLLOUT | EPOLLWRNORM))
		KERNEL(ppoll, &one, 1, &zero);
	return (wanted & READABLE) | ((uint16_t)one.revents & ~POLLNVAL);
}

/*
 * The kernel lists events in the order of their arrival. Programs lean on that:
 * a client writes on one connection, then on another, and expects that order.
 */
static void sort_by_arrival(struct epoll_call *call, int found)
{
	const struct wait *wait = &call->wait;
	uint64_t times[PETAL_SOCKET_GATES];

	for (int i = 0; i < found; i++) {
		struct epoll_event event = call->events[i];
		uint64_t time = 0;
		int at = i;

		for (int j = 0; !time && j < wait->count; j++)
			if (PEEK(wait->watched[j].slot->epoll_data) ==
			    event.data.u64)
				time = PEEK(link_inbound(wait->watched[j].link)
						    ->since);
		for (; at && times[at - 1] > time; at--) {
			times[at] = times[at - 1];
			call->events[at] = call->events[at - 1];
		}
		times[at] = time;
		call->events[at] = event;
	}
}

static int merge(struct wait *wait, int found)
{
	static _Thread_local unsigned turn;
	struct epoll_call *call = (struct epoll_call *)wait;
	const int from_kernel = found;
	unsigned first = turn;

	for (int i = 0; i < wait->count; i++) {
		unsigned index = (first + (unsigned)i) % (unsigned)wait->count;
		const struct watched *watched = &wait->watched[index];
		uint64_t data = PEEK(watched->slot->epoll_data);
		int at = 0;

		if (!watched->ready || !PEEK(watched->slot->epoll_set) ||
		    !(PEEK(watched->slot->epoll_events) & READABLE))
			continue;
		while (at < from_kernel && call->events[at].data.u64 != data)
			at++;
		if (at < from_kernel) {
			call->events[at].events |=
				PEEK(watched->slot->epoll_events) & READABLE;
		} else if (found < call->most) {
			call->events[found++] =
				(struct epoll_event){ events_of(watched),
						      { .u64 = data } };
			/* The next wait starts with the rings that found no room. */
			turn = found == call->most ? index + 1 : turn;
		} else {
			continue;
		}
		wait_promise(watched);
		if (watched->by_edge)
			note_edge(watched);
	}
	if (found > from_kernel && found > 1 && found <= PETAL_SOCKET_GATES)
		sort_by_arrival(call, found);
	return found;
}

static int run(struct epoll_call *call, int (*kernel)(struct wait *, bool))
{
	struct wait *wait = &call->wait;
	struct slot *own = process_ready() ? slot_find(call->fd) : NULL;
	uint32_t set = own ? PEEK(own->is_set) : 0;

	if (!set)
		return kernel(wait, true);
	wait->count = 0;
	wait->sleepers = &sets[set % SETS].sleepers;
	wait->kernel = kernel;
	wait->merge = merge;
	for (struct link *at = NULL;
	     PEEK(gate_hot_count) && (at = link_next(gate_hot, at));) {
		struct slot *slot = link_slot(at);

		if (slot &&
		    petal_load(&slot->epoll_set, PETAL_SEQ_CST(EPOLL)) == set &&
		    PEEK(slot->epoll_events) & READABLE)
			wait_add(wait, slot, 0,
				 PEEK(slot->epoll_events) & EPOLLET);
	}
	call->real = kernel;
	for (int i = 0; i < wait->count; i++)
		if (PEEK(wait->watched[i].link->told))
			wait->kernel = kernel_edges;
	return wait_run(wait);
}

static int kernel_wait(struct wait *wait, bool sleep);
static int kernel_pwait(struct wait *wait, bool sleep);
static int kernel_pwait2(struct wait *wait, bool sleep);

/* The table of watched links is large, so no initializer clears it. */
static void prepare(struct epoll_call *call, int fd, struct epoll_event *events,
		    int most, int ms, const sigset_t *mask)
{
	call->wait.instant = !ms;
	call->fd = fd;
	call->events = events;
	call->most = most;
	call->ms = ms;
	call->limit = NULL;
	call->wait.mask = mask;
}

HOOK(int, epoll_wait, int fd, struct epoll_event *events, int most, int ms)
{
	struct epoll_call call;

	prepare(&call, fd, events, most, ms, NULL);
	return run(&call, kernel_wait);
}

HOOK(int, epoll_pwait, int fd, struct epoll_event *events, int most, int ms,
     const sigset_t *mask)
{
	struct epoll_call call;

	prepare(&call, fd, events, most, ms, mask);
	return run(&call, kernel_pwait);
}

HOOK(int, epoll_pwait2, int fd, struct epoll_event *events, int most,
     const struct timespec *limit, const sigset_t *mask)
{
	struct epoll_call call;

	prepare(&call, fd, events, most, !wait_is_short(limit), mask);
	call.limit = limit;
	return run(&call, kernel_pwait2);
}

static int kernel_wait(struct wait *wait, bool sleep)
{
	struct epoll_call *call = (struct epoll_call *)wait;

	return REAL(epoll_wait)(call->fd, call->events, call->most,
				sleep ? call->ms : 0);
}

static int kernel_pwait(struct wait *wait, bool sleep)
{
	struct epoll_call *call = (struct epoll_call *)wait;

	return REAL(epoll_pwait)(call->fd, call->events, call->most,
				 sleep ? call->ms : 0, call->wait.mask);
}

static int kernel_pwait2(struct wait *wait, bool sleep)
{
	static const struct timespec zero;
	struct epoll_call *call = (struct epoll_call *)wait;

	return REAL(epoll_pwait2)(call->fd, call->events, call->most,
				  sleep ? call->limit : &zero, call->wait.mask);
}

HOOK(int, epoll_create, int size)
{
	int fd = REAL(epoll_create)(size);

	epoll_created(fd);
	return fd;
}

HOOK(int, epoll_create1, int flags)
{
	int fd = REAL(epoll_create1)(flags);

	epoll_created(fd);
	return fd;
}

HOOK(int, epoll_ctl, int set_fd, int operation, int fd,
     struct epoll_event *event)
{
	int result = REAL(epoll_ctl)(set_fd, operation, fd, event);

	epoll_changed(set_fd, operation, fd, event, result ? errno : 0);
	return result;
}

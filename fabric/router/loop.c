/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A step arms the channels, sends what they have, and sleeps in epoll. Then it reads the
 * connections, and sends again. A program and its embedded router never wake each other, because
 * the router disarms all channels before it delivers.
 */
#include "fabric/router/private.h"

#include <limits.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "fabric/router/fault.h"
#include "fabric/router/report.h"

#define EVENTS 64
#define PING_NS PETAL_S(5)
/* An embedded router whose program never waits looks at its connections so often. */
#define LOOK_NS PETAL_MS(1)

int router_watch(struct petal_router *router, int fd, uint64_t event)
{
	struct epoll_event wish = { .events = EPOLLIN, .data.u64 = event };

	return epoll_ctl(router->epoll_fd, EPOLL_CTL_ADD, fd, &wish) ? -errno
								     : 0;
}

void router_unwatch(struct petal_router *router, int fd)
{
	if (fd >= 0)
		epoll_ctl(router->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
}

static void wake_at(struct petal_router *router, uint64_t at_ns)
{
	const struct itimerspec when = { .it_value = petal_clock_timespec(
						 at_ns ? at_ns : 1) };

	if (at_ns >= router->timer_ns)
		return;
	timerfd_settime(router->timer_fd, TFD_TIMER_ABSTIME, &when, NULL);
	router->timer_ns = at_ns;
}

void router_chores_at(struct petal_router *router, uint64_t at_ns)
{
	if (at_ns < router->chores_ns)
		router->chores_ns = at_ns;
	wake_at(router, at_ns);
}

/* ---- work ---- */

static void reap(struct petal_router *router)
{
	while (router->has_faults) {
		router->has_faults = false;
		mirrors_reap(router);
		peers_reap(router);
	}
}

/* Return: whether there is more to do at once. */
static bool work(struct petal_router *router)
{
	bool has_more = mirrors_pump(router);

	has_more |= gates_pump(router);
	has_more |= topics_pump(router);
	reap(router);
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		bool was_full = link_is_full(link);

		if (link->is_urgent)
			link_flush(link);
		has_more |= was_full && !link_is_full(link);
	}
	return has_more || router->has_faults;
}

static void mirrors_arm(struct petal_router *router, bool is_armed)
{
	for (struct router_mirror *mirror = router->mirrors; mirror;
	     mirror = mirror->next) {
		if (mirror->end && !mirror->fault && mirror->watch)
			mirror->kind->arm(mirror, is_armed);
	}
	topics_arm(router, is_armed);
}

static unsigned stream_poll(struct petal_router *router,
			    struct router_stream *stream, unsigned wanted,
			    bool will_sleep)
{
	unsigned ready;

	if (!stream || !stream->carrier->poll)
		return 0;
	ready = stream->carrier->poll(stream, wanted, will_sleep);
	/* A carrier that spins asks for a nap of 1 ns. */
	if (!ready && will_sleep && stream->nap_ns == 1)
		router->is_restless = true;
	else if (!ready && will_sleep && stream->nap_ns)
		wake_at(router, petal_clock_now_ns() + stream->nap_ns);
	return ready;
}

/* Return: whether a carrier that cannot use epoll has work. */
static bool carriers_poll(struct petal_router *router, bool will_sleep)
{
	unsigned all = 0;

	router->is_restless = false;
	for (uint32_t i = 0; i < router->listener_count; i++)
		all |= stream_poll(router, router->listeners[i],
				   ROUTER_READABLE, will_sleep);
	router->has_callers |= all != 0;
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		link->ready |= stream_poll(
			router, link->stream,
			ROUTER_READABLE |
				(link->is_stuck ? ROUTER_WRITABLE : 0),
			will_sleep);
		all |= link->ready;
	}
	return all != 0 || router->is_restless;
}

static void tick(struct petal_router *router)
{
	bool pings = router->now_ns >= router->ping_ns;

	router->tick_ns = router->now_ns + ROUTER_TICK_NS;
	if (pings)
		router->ping_ns = router->now_ns + PING_NS;
	mirrors_tick(router);
	topics_check(router);
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		link->is_urgent |= bytes_used(&link->out) > 0;
		if (!pings || link->state != LINK_UP || link->lane > 0 ||
		    link->ping_ns)
			continue;
		link_ping(link);
		link_flush(link);
	}
	reap(router);
	if (router->now_ns - router->status_ns >= 2 * ROUTER_TICK_NS)
		status_write(router);
}

static void chores(struct petal_router *router)
{
	if (router->now_ns >= router->tick_ns)
		tick(router);
	router->chores_ns = router->tick_ns;
	faults_chores(router);
	network_chores(router);
	peers_chores(router);
	reap(router);
	if (router->has_new_link)
		status_write(router);
	if (!router->relay)
		stubs_chores(router);
	gates_chores(router);
}

/* ---- events ---- */

static void drain(int fd)
{
	char bytes[512];
	ssize_t length = read(fd, bytes, sizeof(bytes));

	(void)length;
}

static void door_read(struct petal_router *router)
{
	uint8_t bytes[512];
	ssize_t length = read(router->door_fd, bytes, sizeof(bytes));

	for (ssize_t i = 0; i < length; i++) {
		if (bytes[i] & ROUTER_DOOR_NEIGHBOURS)
			network_choose(router,
				       bytes[i] - ROUTER_DOOR_NEIGHBOURS);
	}
	router->has_knock = true;
}

/* This function frees nothing, because later events may name it. */
static void event_note(struct petal_router *router,
		       const struct epoll_event *event)
{
	struct router_link *link = event->data.ptr;

	switch (event->data.u64 & 7) {
	case EVENT_PIPE:
		drain((int)(event->data.u64 >> 3));
		break;
	case EVENT_TIMER:
		drain(router->timer_fd);
		router->timer_ns = PETAL_CLOCK_NEVER;
		break;
	case EVENT_WAKE:
		drain(router->wake_fd);
		router->is_interrupted = true;
		break;
	case EVENT_DOOR:
		door_read(router);
		break;
	case EVENT_CALLER:
		router->has_callers = true;
		break;
	case EVENT_LOOKUP:
		router->chores_ns = 0;
		break;
	case EVENT_SOCKET:
		relay_note(router,
			   event->data.u64 == EVENT_SOCKET
				   ? NULL
				   : (void *)((char *)event->data.ptr -
					      EVENT_SOCKET),
			   event->events);
		break;
	default:
		if (link->stream->carrier->poll)
			break;
		link->ready |= (event->events & ~(uint32_t)EPOLLOUT
					? ROUTER_READABLE
					: 0) |
			       (event->events & EPOLLOUT ? ROUTER_WRITABLE : 0);
	}
}

static void events_serve(struct petal_router *router)
{
	if (router->has_callers)
		peers_accept(router);
	router->has_callers = false;
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		unsigned ready = link->fault ? 0 : link->ready;

		link->ready = 0;
		if (ready & ROUTER_READABLE)
			link_receive(link);
		if (ready & ROUTER_WRITABLE) {
			link->is_stuck = false;
			link_flush(link);
		}
	}
	do
		reap(router);
	while (memory_limit(router));
	if (router->has_knock)
		stubs_scan(router);
	router->has_knock = false;
	if (router->relay)
		relay_serve(router);
	if (router->now_ns >= router->chores_ns)
		chores(router);
	wake_at(router, router->chores_ns);
}

/* Return: whether the router may sleep. */
static bool sleep_prepare(struct petal_router *router)
{
	mirrors_arm(router, true);
	gates_arm(router);
	return !work(router) && !carriers_poll(router, true);
}

/* @is_waiting: the program waits for a channel, and looks at it after this step. */
static int step(struct petal_router *router, uint64_t timeout_ns,
		bool is_waiting)
{
	struct epoll_event events[EVENTS];
	int count;

	if (timeout_ns == 0)
		work(router);
	else if (!sleep_prepare(router))
		timeout_ns = 0;
	/*
	 * The timer ends each sleep, at the latest after a tick. A timeout of epoll_wait() would
	 * count whole milliseconds, and would start a timer of the kernel for each message.
	 */
	else if (timeout_ns <= ROUTER_TICK_NS)
		wake_at(router, petal_clock_now_ns() + timeout_ns);
	count = epoll_wait(router->epoll_fd, events, EVENTS,
			   timeout_ns ? -1 : 0);
	if (count < 0 && errno != EINTR)
		return router_refuse(-errno, "the router cannot wait: %s",
				     petal_strerror(-errno));
	router->now_ns = petal_clock_now_ns();
	if (router->guests && !router->host.is_polled) {
		mirrors_arm(router, false);
		for (const struct router_guest *guest = router->guests;
		     guest && is_waiting; guest = guest->next)
			petal_far_arm(guest->channel, false);
	}
	for (int i = 0; i < count; i++)
		event_note(router, &events[i]);
	carriers_poll(router, false);
	events_serve(router);
	if (!router->host.is_polled)
		work(router);
	else if (!sleep_prepare(router))
		wake_at(router, 0);
	return 0;
}

int petal_router_step(struct petal_router *router, uint64_t timeout_ns)
{
	int err =
		step(router,
		     router->flags & PETAL_ROUTER_SPIN || router->is_interrupted
			     ? 0
			     : timeout_ns,
		     false);

	if (!err && router->is_removed)
		return router_refuse(
			-EIDRM,
			"somebody has removed the router's files in '%s', "
			"as systemd does at a logout: start it again",
			router->folder);
	if (!err)
		err = network_refusal(router);
	if (err || !router->is_interrupted)
		return err;
	router->is_interrupted = false;
	return router_refuse(-EINTR, "the router's wait was interrupted");
}

int petal_router_fd(struct petal_router *router)
{
	router->host.is_polled = true;
	wake_at(router, 0);
	return router->epoll_fd;
}

void petal_router_interrupt(struct petal_router *router)
{
	int saved = errno;

	eventfd_write(router->wake_fd, 1);
	errno = saved;
}

/* ---- embedded channels ---- */

/* The host is the first field of its router. */
static struct petal_router *router_of(struct petal_far_host *host)
{
	return (void *)host;
}

static int host_join(struct petal_far_host *host, struct petal_channel *channel)
{
	struct petal_router *router = router_of(host);
	struct router_guest *guest = malloc(sizeof(*guest));
	int fd = guest ? petal_channel_fd(channel) : -ENOMEM;
	int err = fd < 0 ? fd
			 : router_watch(router, fd,
					EVENT_PIPE | (uint64_t)fd << 3);

	if (err) {
		free(guest);
		return err;
	}
	*guest = (struct router_guest){ router->guests, channel };
	router->guests = guest;
	return 0;
}

static void host_leave(struct petal_far_host *host,
		       struct petal_channel *channel)
{
	struct router_guest **at = &router_of(host)->guests, *guest;

	while (*at && (*at)->channel != channel)
		at = &(*at)->next;
	guest = *at;
	if (!guest)
		return;
	/* The channel's last requests or answers may not have left yet. */
	work(router_of(host));
	router_unwatch(router_of(host), petal_channel_fd(channel));
	*at = guest->next;
	free(guest);
}

static int host_wait(struct petal_far_host *host, uint64_t timeout_ns)
{
	struct petal_router *router = router_of(host);

	return step(router, router->flags & PETAL_ROUTER_SPIN ? 0 : timeout_ns,
		    true);
}

static void host_push(struct petal_far_host *host, bool is_urgent)
{
	struct petal_router *router = router_of(host);

	if (petal_clock_now_ns() - router->now_ns > LOOK_NS)
		step(router, 0, false);
	while (is_urgent && work(router))
		continue;
	/* A carrier may need a wake-up for what was just sent. */
	if (is_urgent && host->is_polled && carriers_poll(router, true))
		wake_at(router, 0);
}

void router_host_init(struct petal_router *router)
{
	router->host = (struct petal_far_host){ .join = host_join,
						.leave = host_leave,
						.wait = host_wait,
						.push = host_push };
}

int petal_router_open_channel(struct petal_router *router, const char *name,
			      enum petal_channel_role role,
			      const struct petal_channel_setup *setup,
			      struct petal_channel **ret_channel)
{
	int err = petal_far_open_hosted(name, role, setup, router->folder,
					&router->host, ret_channel);

	return err ? router_refuse(err, "%s", petal_channel_explain(NULL, err))
		   : 0;
}

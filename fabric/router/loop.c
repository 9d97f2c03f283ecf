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
#include "fabric/router/network.h"
#include "fabric/router/report.h"

#define EVENTS 64
#define PING_NS PETAL_S(5)
/* An embedded router whose program never waits looks at its connections so often. */
#define LOOK_NS PETAL_MS(1)
/* A spinning router reads its busiest link directly, and asks epoll only so often. */
#define SPINS 8u
#define SPIN_NS PETAL_US(50)
/* A waiting program has nothing to send, so its router reads several times in a row. */
#define SPIN_READS 4u
/* Each arrival at a socket in epoll takes some locks. So a link leaves it after so many reads. */
#define DIRECT_READS 64u
/* A program that sends again so soon spends most of its time in the kernel. */
#define DENSE_NS PETAL_US(2)
/* PETAL_ROUTER_BATCH: sends that follow each other so closely leave together. */
#define BATCH_NS PETAL_US(50)
#define BATCH_SENDS 512u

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
static bool work(struct petal_router *router, bool will_sleep)
{
	bool has_more = tasks_run(router, will_sleep);

	has_more |= gates_pump(router);
	reap(router);
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		bool was_full = link_is_full(link);

		if (link->is_urgent)
			link_flush(link);
		has_more |= was_full && !link_is_full(link);
		if (link->gossip.is_lagging && !link_waiting_bytes(link))
			network_drained(link);
	}
	return has_more || router->has_faults;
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
	for (struct router_link *link = router->links; link;
	     link = link->next) {
		link->is_urgent |= bytes_used(&link->out) > 0;
		if (link->state == LINK_UP && link->stream->carrier->is_dead &&
		    (link->is_superseded ||
		     router->now_ns - link->heard_ns > PING_NS) &&
		    link->stream->carrier->is_dead(link->stream,
						   link->is_superseded))
			link_fail(link, -ENOLINK, "%s",
				  strerrordesc_np(ETIMEDOUT));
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

/* Each mirror and each topic gets its turn once in a tick. */
static void patrol(struct petal_router *router)
{
	uint32_t mirrors = mirrors_patrol(router),
		 topics = topics_patrol(router);
	uint32_t rounds =
		1 + (mirrors > topics ? mirrors : topics) / ROUTER_PATROL;

	router->patrol_ns = router->now_ns + ROUTER_TICK_NS / rounds;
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

/* A knock is the name of a stub and a zero. */
static void door_read(struct petal_router *router)
{
	uint8_t bytes[4096];
	ssize_t length = read(router->door_fd, bytes, sizeof(bytes));

	/* The pipe may have been too full for a knock. */
	if (length == sizeof(bytes))
		router->scan_ns = 0;
	for (ssize_t i = 0; i < length; i++) {
		if (bytes[i] & ROUTER_DOOR_NEIGHBOURS) {
			network_choose(router,
				       bytes[i] - ROUTER_DOOR_NEIGHBOURS);
			continue;
		}
		router->knock[router->knock_length] = (char)bytes[i];
		if (bytes[i]) {
			router->knock_length += router->knock_length + 1 <
						sizeof(router->knock);
			continue;
		}
		if (router->knock_length == 0)
			router_refuse_old(router);
		else if (router->scan_ns != 0)
			stub_knock(router, router->knock);
		router->knock_length = 0;
	}
}

/* This function frees nothing, because later events may name it. */
static void event_note(struct petal_router *router,
		       const struct epoll_event *event)
{
	struct router_link *link = event->data.ptr;

	switch (event->data.u64 & 7) {
	case EVENT_PIPE:
		drain((int)(event->data.u64 >> 3));
		if (router->pipe_tasks[event->data.u64 >> 3])
			task_wake(router,
				  router->pipe_tasks[event->data.u64 >> 3]);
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
		router->has_knock = true;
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
	if (router->now_ns >= router->patrol_ns)
		patrol(router);
	do
		reap(router);
	while (memory_limit(router));
	if (router->has_knock)
		door_read(router);
	router->has_knock = false;
	if (router->now_ns >= router->scan_ns)
		stubs_scan(router);
	if (router->relay)
		relay_serve(router);
	if (router->now_ns >= router->chores_ns)
		chores(router);
	wake_at(router, router->chores_ns);
	wake_at(router, router->patrol_ns);
	wake_at(router, router->scan_ns);
}

/* Return: whether the router may sleep. */
static bool sleep_prepare(struct petal_router *router)
{
	gates_arm(router);
	if (work(router, true) || carriers_poll(router, true))
		return false;
	/* Before the first event, nothing else has set the timer. */
	wake_at(router, router->chores_ns);
	if (router->has_pollers)
		wake_at(router, petal_clock_now_ns() + LOOK_NS);
	return true;
}

/* Saves the epoll_wait() before a message. Return: false: the router needs a whole step. */
static bool spin(struct petal_router *router)
{
	struct router_link *link = router->hot;
	uint64_t received;

	if (!(router->flags & PETAL_ROUTER_SPIN) || router->host.is_polled ||
	    router->host.has_rung || !link || link->fault ||
	    link->stream->carrier->poll || ++router->spins % SPINS == 0)
		return false;
	router->now_ns = petal_clock_now_ns();
	if (router->now_ns - router->epoll_ns > SPIN_NS)
		return false;
	received = link->received;
	for (uint32_t left = router->guests ? SPIN_READS : 1;
	     left && link->received == received && !link->fault; left--)
		link_receive(link);
	if (link->received != received && ++router->hot_reads == DIRECT_READS)
		link_set_direct(router, link);
	/* The program gets its message first, unless the other router waits for something. */
	if (link->is_urgent || link->fault)
		work(router, false);
	return true;
}

/* Whether each message arrives in memory, where a step finds it without epoll. */
static bool is_all_in_memory(const struct petal_router *router)
{
	bool has_link = false;

	if (router->ready_count < router->mirror_count ||
	    (router->network && router->network->topics))
		return false;
	for (const struct router_link *link = router->links; link;
	     link = link->next) {
		if (!link->stream || link->lane == ROUTER_LANE_OVERLAY)
			continue;
		if (!link->stream->carrier->poll)
			return false;
		has_link = true;
	}
	return has_link;
}

/*
 * A router that spins on RDMA or CXL asks epoll by the clock, and not in each step. Beside a busy
 * link, a parked channel or a TCP link waits for at most SPIN_NS.
 */
static bool spins_in_memory(struct petal_router *router)
{
	const struct router_link *hot = router->hot;
	uint64_t limit_ns = LOOK_NS;

	if (!(router->flags & PETAL_ROUTER_SPIN) || router->host.is_polled ||
	    router->host.has_rung)
		return false;
	if (!is_all_in_memory(router)) {
		if (!hot || !hot->stream->carrier->poll ||
		    router->now_ns - hot->heard_ns > SPIN_NS)
			return false;
		limit_ns = SPIN_NS;
	}
	router->now_ns = petal_clock_now_ns();
	return router->now_ns - router->epoll_ns < limit_ns;
}

/* @waiter: the channel at which the program looks after this step, or NULL */
static int step(struct petal_router *router, uint64_t timeout_ns,
		struct petal_channel *waiter)
{
	struct epoll_event events[EVENTS];
	const struct router_link *hot = router->hot;
	int count = 0;

	if (timeout_ns == 0) {
		work(router, false);
		if (spin(router))
			return 0;
	} else if (!sleep_prepare(router)) {
		timeout_ns = 0;
	} else if (timeout_ns <= ROUTER_TICK_NS) {
		/*
		 * The timer ends each sleep, at the latest after a tick. A timeout of epoll_wait()
		 * would count whole milliseconds, and would start a kernel timer for each message.
		 */
		wake_at(router, petal_clock_now_ns() + timeout_ns);
	}
	if (timeout_ns || !spins_in_memory(router)) {
		count = epoll_wait(router->epoll_fd, events, EVENTS,
				   timeout_ns ? -1 : 0);
		if (count < 0 && errno != EINTR)
			return router_refuse(-errno,
					     "the router cannot wait: %s",
					     petal_strerror(-errno));
		router->now_ns = router->epoll_ns = petal_clock_now_ns();
	}
	router->host.has_rung = count == EVENTS;
	for (int i = 0; i < count; i++)
		event_note(router, &events[i]);
	if (router->guests && !router->host.is_polled) {
		tasks_disarm(router);
		if (waiter)
			petal_far_arm(waiter, false);
	}
	carriers_poll(router, false);
	if (router->direct)
		router->direct->ready |=
			ROUTER_READABLE |
			(router->direct->is_stuck ? ROUTER_WRITABLE : 0);
	events_serve(router);
	if (router->hot != hot) {
		router->hot_reads = 0;
		link_set_direct(router, NULL);
	}
	if (!router->host.is_polled)
		work(router, false);
	else if (!sleep_prepare(router))
		wake_at(router, 0);
	return 0;
}

/* Notes that the program waits: its burst is over, and it has time for a mirror's move. */
static void attend(struct petal_router *router, uint64_t timeout_ns)
{
	router->waits = timeout_ns || router->waits ? 2 : 1;
	for (struct router_link *link = router->links; link && router->dense_ns;
	     link = link->next)
		link_end_burst(link);
	router->dense_ns = 0;
	if (router->has_movers && router_is_attended(router))
		mirrors_move(router);
}

int petal_router_step(struct petal_router *router, uint64_t timeout_ns)
{
	int err;

	attend(router, timeout_ns);
	err = step(router,
		   router->flags & PETAL_ROUTER_SPIN || router->is_interrupted
			   ? 0
			   : timeout_ns,
		   NULL);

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
	link_set_direct(router, NULL);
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

/* Sends what the program has written. A parked mirror shows that only by its pipe. */
static void host_send(struct petal_router *router)
{
	for (uint32_t i = 0;
	     router->host.has_rung && i <= router->mirror_count / EVENTS; i++)
		step(router, 0, NULL);
	while (work(router, false))
		continue;
}

static int host_join(struct petal_far_host *host, struct petal_channel *channel)
{
	struct petal_router *router = router_of(host);
	struct router_guest *guest = malloc(sizeof(*guest));
	int err = guest ? task_watch(router, NULL, petal_channel_fd(channel))
			: -ENOMEM;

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
	router_of(host)->waits = 0;
	host_send(router_of(host));
	router_unwatch(router_of(host), petal_channel_fd(channel));
	*at = guest->next;
	free(guest);
}

static int host_wait(struct petal_far_host *host, uint64_t timeout_ns)
{
	struct petal_router *router = router_of(host);
	struct petal_channel *waiter = host->waiter;

	host->waiter = NULL;
	/* The first message after a wait leaves at once. */
	router->push_ns = 0;
	attend(router, timeout_ns);
	return step(router, router->flags & PETAL_ROUTER_SPIN ? 0 : timeout_ns,
		    waiter);
}

static void host_push(struct petal_far_host *host, bool is_urgent)
{
	struct petal_router *router = router_of(host);
	uint64_t now_ns;

	router->waits = 0;
	if (is_urgent && router->push_ns &&
	    petal_clock_now_ns() - router->push_ns < BATCH_NS &&
	    ++router->deferred < BATCH_SENDS) {
		if (host->is_polled)
			wake_at(router, 0);
		return;
	}
	/* The message leaves before any chore. The first one after a wait reads no clock either. */
	if (is_urgent) {
		router->is_dense = router->dense_ns &&
				   petal_clock_now_ns() < router->dense_ns;
		host_send(router);
		router->is_dense = false;
	}
	now_ns = petal_clock_now_ns();
	if (now_ns - router->now_ns > LOOK_NS) {
		step(router, 0, NULL);
		host_send(router);
		now_ns = petal_clock_now_ns();
	}
	if (!is_urgent)
		return;
	router->deferred = 0;
	router->dense_ns = now_ns + DENSE_NS;
	/* No answer can be here yet, so this is the best time to ask epoll. */
	router->spins = SPINS - 1;
	if (router->flags & PETAL_ROUTER_BATCH)
		router->push_ns = now_ns;
	/* A carrier may need a wake-up for what was just sent. */
	if (host->is_polled && carriers_poll(router, true))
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

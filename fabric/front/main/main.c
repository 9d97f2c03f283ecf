/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The program petal-front, which only petald starts (seed.h). It has no log, and leaves the reason
 * of a failure to petald. It has nothing to save, so petald ends it by SIGKILL.
 */
#include <errno.h>
#include <malloc.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "fabric/front/actors.h"
#include "fabric/front/courier.h"
#include "fabric/front/front.h"
#include "fabric/front/http.h"
#include "fabric/front/keys.h"
#include "fabric/front/native.h"
#include "fabric/program/below.h"
#include "fabric/front/sqs/sqs.h"
#include "shm/clock.h"
#include "shm/error.h"

#define TICK_NS PETAL_MS(500)

static struct {
	struct front_seed seed;
	struct front *front;
	struct front_parts parts;
	struct front_timer tick;
	struct front_watch hangups;
} the;

static void need(int err, const char *what)
{
	if (err >= 0)
		return;
	snprintf(the.parts.counts->failure, sizeof(the.parts.counts->failure),
		 "it cannot %s: %s", what, petal_strerror(err));
	_exit(1);
}

static void on_tick(struct front_timer *timer)
{
	petal_add(&the.parts.counts->turns, 1, PETAL_RELAXED);
	front_keys_follow(the.parts.keys);
	front_trust_follow(the.parts.trust, false);
	front_timer(the.front, timer, front_now_ns(the.front) + TICK_NS);
}

static void on_hangup(struct front_watch *watch, uint32_t events)
{
	struct signalfd_siginfo info;

	(void)events;
	if (read(watch->net.fd, &info, sizeof(info)) == sizeof(info))
		front_trust_follow(the.parts.trust, true);
}

static int watch_hangups(void)
{
	sigset_t set;
	int fd;

	sigemptyset(&set);
	sigaddset(&set, SIGHUP);
	fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	the.hangups.ready = on_hangup;
	return fd < 0 ? -errno
		      : front_watch(the.front, &the.hangups, fd, EPOLLIN);
}

static void raise_files(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) < 0)
		return;
	files.rlim_cur = files.rlim_max;
	setrlimit(RLIMIT_NOFILE, &files);
}

static void open_parts(void)
{
	const struct front_seed *seed = &the.seed;
	struct front_parts *parts = &the.parts;
	struct front_http *http = NULL;

	need(sodium_init() < 0 ? -EIO : 0, "start libsodium");
	need(front_open(seed->dir, parts->counts, &the.front), "open its loop");
	need(watch_hangups(), "watch signals");
	need(front_store_open(the.front, seed, parts->counts, &parts->store),
	     "follow the registry");
	front_store_watch_leads(parts->store, front_couriers_follow);
	need(front_keys_open(seed, parts->counts, parts->store, &parts->keys),
	     "read the keys of the node");
	need(front_trust_open(seed, parts->counts, &parts->trust), "use TLS");
	need(native_open(the.front, parts), "serve clients");
	need(front_http_open(the.front, parts, &http), "serve HTTP");
	need(sqs_open(the.front, parts, http), "serve SQS");
	need(front_actors_open(the.front, parts, http), "serve actors");
	need(front_listen(the.front, seed->fds[FRONT_FD_LISTEN]), "listen");
	if (seed->fds[FRONT_FD_RELAYED] >= 0)
		need(front_listen_relay(the.front, seed->fds[FRONT_FD_RELAYED]),
		     "listen to the relay");
}

/* Otherwise the buffer of each long message comes from the kernel, one page fault at a time. */
static void keep_freed_memory(void)
{
#ifdef M_TRIM_THRESHOLD
	mallopt(M_MMAP_THRESHOLD, 16 << 20);
	mallopt(M_TRIM_THRESHOLD, 32 << 20);
#endif
}

int main(int argc, char **argv)
{
	struct front_shared *shared =
		argc == 3 ? petal_below_map(argv[1], sizeof(*shared)) : NULL;

	if (shared == NULL ||
	    strcmp(shared->seed.version, FRONT_SEED_VERSION) != 0) {
		fputs(FRONT_PROGRAM
		      ": only a petald of the same release starts "
		      "this program: see petald(8)\n",
		      stderr);
		return 2;
	}
	the.seed = shared->seed;
	the.parts.seed = &the.seed;
	the.parts.counts = &shared->counts;
	the.parts.view = &shared->view;
	petal_below_settle(the.seed.parent, the.seed.fds, FRONT_FDS);
	signal(SIGPIPE, SIG_IGN);
	raise_files();
	keep_freed_memory();
	open_parts();
	the.tick.fire = on_tick;
	on_tick(&the.tick);
	need(front_run(the.front, the.seed.poll_us), "wait for events");
	return 0;
}

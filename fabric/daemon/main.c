/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The command line, and the loop until SIGTERM or SIGINT. A failed start is one
 * sentence on standard error, and exit status 1, or 2 for a wrong call. Another
 * status tells a service manager that a restart would fail, too (notify.h).
 *
 * The start avoids two more delays than absent/absent.h does. Before libfabric
 * 1.18.1, the first call reads all of /proc/kallsyms, so a thread makes it
 * while petald reads its disks. And petal-keeper keeps a list of the journal's
 * newest batches, which saves a search of the file.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/yield.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/storage/journal.h"
#include "fabric/daemon/serve/keys.h"
#include "fabric/daemon/host/notify.h"
#include "fabric/daemon/storage/pack_files.h"
#include "fabric/daemon/serve/refusals.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/daemon/serve/socket.h"
#include "fabric/daemon/start.h"
#include "fabric/daemon/host/preallocation.h"
#include "fabric/daemon/serve/store.h"
#include "fabric/daemon/host/watch.h"
#include "fabric/program/begin.h"
#include "fabric/program/service.h"
#include "fabric/program/signals.h"
#include "fabric/replica/loop/polling.h"
#include "fabric/replica/loop/replica.h"
#include "shm/clock.h"
#include "shm/error.h"

#define EVENTS_MAX 64

static struct daemon the_daemon;

/* The loop. */

static void reopen_log(int number)
{
	const char *name = sigabbrev_np(number);
	int outcome = petal_service_reopen();

	if (outcome < 0)
		daemon_say(DAEMON_WARNING,
			   "SIG%s: cannot open the log again, so it stays in "
			   "this file: %s",
			   name, petal_strerror(outcome));
	else
		daemon_say(
			DAEMON_INFO, "SIG%s: %s", name,
			outcome > 0
				? "the log is opened again"
				: "nothing to do, because the log is no file");
}

static void on_signal(struct daemon *d)
{
	struct signalfd_siginfo info;

	if (read(d->signal_fd, &info, sizeof(info)) != sizeof(info))
		return;
	if (!petal_service_ends((int)info.ssi_signo)) {
		daemon_say_reopen(reopen_log, (int)info.ssi_signo);
		daemon_front_reload(d);
		return;
	}
	if (!d->node.stopping)
		daemon_say(DAEMON_INFO,
			   "stop: asked to end by SIG%s, from "
			   "process %" PRIu32,
			   sigabbrev_np((int)info.ssi_signo), info.ssi_pid);
	d->node.stopping = true;
}

static void on_ready(struct daemon *d, uint64_t tagged)
{
	unsigned index = (unsigned)(tagged >> 8);

	switch ((enum daemon_tag)(tagged & 0xff)) {
	case DAEMON_TAG_WIRE:
		petal_wire_ready(d->node.wire, (int)index);
		d->node.wire_ready = true;
		break;
	case DAEMON_TAG_JOURNAL:
		d->node.journal_ready = true;
		break;
	case DAEMON_TAG_REGISTRY:
		replica_poll_registry(&d->node);
		daemon_store_step(d, true);
		break;
	case DAEMON_TAG_SIGNAL:
		on_signal(d);
		break;
	case DAEMON_TAG_LISTEN:
		daemon_socket_accept(d);
		break;
	case DAEMON_TAG_CLIENT:
		daemon_socket_take(d, index);
		break;
	case DAEMON_TAG_DEATH:
		daemon_socket_death(d, index);
		break;
	case DAEMON_TAG_BELL:
		replica_rang(&d->node, index);
		break;
	case DAEMON_TAG_PACKS:
		daemon_pack_files_rang(d);
		break;
	case DAEMON_TAG_CHILD:
		daemon_front_ended(d, index);
		break;
	}
}

/* Returns how many descriptors had something. */
static int wait_ready(struct daemon *d, uint64_t timeout_ns)
{
	struct epoll_event events[EVENTS_MAX];
	struct timespec timeout = {
		.tv_sec = (time_t)(timeout_ns / PETAL_S(1)),
		.tv_nsec = (long)(timeout_ns % PETAL_S(1)),
	};
	int count;

	/* glibc has a function for this call only from 2.35 on. */
	count = (int)syscall(SYS_epoll_pwait2, d->epoll_fd, events, EVENTS_MAX,
			     &timeout, NULL, 0);
	if (count < 0)
		return errno == EINTR ? 0 : -errno;
	d->asked_ns = d->node.now_ns = petal_clock_now_ns();
	for (int i = 0; i < count; i++)
		on_ready(d, events[i].data.u64);
	return count;
}

/* Does one round of the loop, and returns whether there is more to do at once. */
static bool step_all(struct daemon *d)
{
	daemon_refusals_step(d);
	daemon_front_step(d);
	daemon_store_step(d, false);
	daemon_stock_step(d);
	daemon_journal_step(d);
	daemon_keys_step(d);
	daemon_socket_step(d);
	daemon_busy_step(&d->busy, &d->node, d->front.front.pid);
	return replica_step(&d->node);
}

/*
 * Polls until the next round is due. The descriptors get their turn by the clock, however many
 * rounds the records need.
 */
static int look_out(struct daemon *d, enum replica_polling next)
{
	bool is_always = d->node.config.poll_us == PETAL_CONFIG_POLL_ALWAYS;
	struct replica *node = &d->node;
	bool has_worked = true;
	int count = 0;

	node->polling.cpu = petal_yield_where();
	do {
		uint64_t before_ns = node->now_ns, progress = node->progress;

		if (!is_always && next != REPLICA_POLLING_SPIN)
			sched_yield();
		node->now_ns = petal_clock_now_ns();
		if (!has_worked)
			d->busy.polled_ns += node->now_ns - before_ns;
		next = replica_polling_look(node);
		has_worked = node->progress != progress;
		/* Also before a round: slow rounds have only one look between them. */
		if (!has_worked && (is_always || next == REPLICA_POLLING_SPIN))
			petal_yield_core();
		if (next == REPLICA_POLLING_LOOK_AT_DISK)
			count = wait_ready(d, 0);
	} while (next != REPLICA_POLLING_ROUND && count == 0);
	if (count != 0 ||
	    (is_always &&
	     node->now_ns < d->asked_ns + REPLICA_POLLING_ROUND_NS))
		return count;
	return wait_ready(d, 0);
}

static uint64_t sleep_ns(struct daemon *d)
{
	uint64_t wire_ns = petal_wire_sleep_ns(d->node.wire, d->node.now_ns);
	uint64_t node_ns = replica_sleep_ns(&d->node);

	return wire_ns < node_ns ? wire_ns : node_ns;
}

/* Waits or polls between two rounds. @more: the last round has left work. */
static int await(struct daemon *d, bool more)
{
	enum replica_polling next = replica_polling_next(&d->node, more);

	if (next >= REPLICA_POLLING_LOOK)
		return look_out(d, next);
	return wait_ready(d, next == REPLICA_POLLING_SLEEP ? sleep_ns(d) : 0);
}

static int loop(struct daemon *d)
{
	int err = 0;

	/* Each connection needs a noted key, so that a revocation can end it. */
	daemon_keys_step(d);
	replica_begin(&d->node);
	while (!d->node.stopping && err >= 0) {
		d->node.counts.loops++;
		err = await(d, step_all(d));
	}
	while (err >= 0 && replica_drains(&d->node))
		err = wait_ready(d, step_all(d) ? 0 : PETAL_MS(1));
	return err < 0 ? err : 0;
}

/* The call. */

static void usage(FILE *to)
{
	fputs("Usage: petald --config FILE [--directory DIR] [--ready-fd N] [--allow-same-host]\n\n"
	      "Runs one node of a Petalith cluster until SIGTERM or SIGINT.\n\n"
	      "  --config FILE      configuration of the node: see petald.conf(5)\n"
	      "  --directory DIR    change to this directory first\n"
	      "  --ready-fd N       write \"ready\" to descriptor N when programs can connect\n"
	      "  --allow-same-host  let nodes of different domains run on one host, for a trial\n\n"
	      "See also petald(8).\n",
	      to);
}

static void notify_ready(void)
{
	int err = daemon_notify_ready();

	if (err < 0)
		daemon_say(DAEMON_WARNING,
			   "cannot say READY=1 to NOTIFY_SOCKET '%s': %s",
			   getenv("NOTIFY_SOCKET"), petal_strerror(err));
}

static int say_ready(int fd)
{
	static const char word[] = "ready\n";
	ssize_t n;

	notify_ready();
	if (fd < 0)
		return 0;
	n = write(fd, word, sizeof(word) - 1);
	if (n < 0) {
		daemon_say(DAEMON_ERROR, "cannot write to --ready-fd %d: %s",
			   fd, strerrordesc_np(errno));
		return -errno;
	}
	close(fd);
	return 0;
}

static bool read_fd(const char *text, int *ret_fd)
{
	char *end;
	long fd = strtol(text, &end, 10);

	if (text[0] >= '0' && text[0] <= '9' && *end == '\0' && fd < INT_MAX) {
		*ret_fd = (int)fd;
		return true;
	}
	fprintf(stderr,
		"petald: --ready-fd is '%s', expected a descriptor's "
		"number\n",
		text);
	return false;
}

/* Returns -1 to go on, or the exit code. */
static int read_call(int argc, char **argv, struct daemon_call *call)
{
	static const struct option options[] = {
		{ "config", required_argument, NULL, 'c' },
		{ "directory", required_argument, NULL, 'd' },
		{ "ready-fd", required_argument, NULL, 'r' },
		{ "allow-same-host", no_argument, NULL, 'a' },
		{ "version", no_argument, NULL, 'V' },
		{ "help", no_argument, NULL, 'h' },
		{ 0 },
	};
	int option;

	while ((option = getopt_long(argc, argv, "c:h", options, NULL)) != -1) {
		switch (option) {
		case 'c':
			call->config = optarg;
			break;
		case 'd':
			if (chdir(optarg) == 0)
				break;
			fprintf(stderr,
				"petald: cannot go to directory '%s': %s\n",
				optarg, strerrordesc_np(errno));
			return 2;
		case 'r':
			if (!read_fd(optarg, &call->ready_fd))
				return 2;
			break;
		case 'a':
			call->allow_same_host = true;
			break;
		case 'V':
			puts("petald " PETAL_VERSION);
			return 0;
		case 'h':
			usage(stdout);
			return 0;
		default:
			return 2;
		}
	}
	if (call->config == NULL || optind != argc) {
		fputs("petald: expected --config FILE, and no arguments "
		      "without an option\n",
		      stderr);
		return 2;
	}
	return -1;
}

int main(int argc, char **argv)
{
	struct daemon_call call = { .ready_fd = -1 };
	struct daemon *d = &the_daemon;
	int code, err;

	daemon_front_main(argc, argv);
	petal_begin();
	petal_signals_reset();
	code = read_call(argc, argv, &call);
	if (code >= 0)
		return code;
	if (sodium_init() < 0) {
		fputs("petald: cannot start libsodium\n", stderr);
		return 1;
	}
	prctl(PR_SET_DUMPABLE, 0);
	daemon_say_open();
	err = daemon_start_open(d, &call);
	if (err == 0)
		err = say_ready(call.ready_fd);
	if (err == 0) {
		daemon_say(DAEMON_INFO,
			   "ready: serves processes at '%.900s/"
			   "petald.sock' and nodes at %s",
			   d->node.config.dir,
			   petal_wire_address(d->node.wire));
		err = loop(d);
	}
	if (err < 0 && d->node.counts.loops > 0)
		daemon_say_failed("wait for", "events", err);
	daemon_start_close(d);
	code = err < 0 || d->node.refused || d->node.stop_failed ? 1 : 0;
	if (d->node.misconfigured && daemon_notify_is_asked())
		code = DAEMON_NOTIFY_MISCONFIGURED;
	if (d->node.counts.loops > 0)
		daemon_say(DAEMON_INFO, "end: status %d", code);
	daemon_say_flush();
	return code;
}

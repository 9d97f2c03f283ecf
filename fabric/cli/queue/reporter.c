/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/queue/reporter.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "fabric/program/signals.h"
#include "shm/clock.h"

#define LOOK_MS 500
#define TEXT_BYTES (CLI_WHY_BYTES + 2)
#define ASK_NS PETAL_S(2)   /* between two questions to the nodes */
#define WAIT_NS PETAL_S(2)  /* a longer one is told */
#define GRACE_NS PETAL_S(2) /* to end in order */

static uint64_t get(const struct petal_u64 *count)
{
	return petal_load(count, PETAL_RELAXED);
}

/* The main thread does not come back: it waits for others, or for the disk. */
static void end_now(const struct cli_teller *teller, int signal)
{
	uint64_t done = get(&teller->done), sent = get(&teller->sent);

	fprintf(stderr, "petal put: %" PRIu64 " messages %s", done,
		teller->what);
	if (sent > done)
		fprintf(stderr,
			"; %" PRIu64 " more were sent, and are not confirmed "
			"yet",
			sent - done);
	fputc('\n', stderr);
	_exit(128 + signal);
}

static void show(const struct cli_teller *teller, uint64_t *shown)
{
	uint64_t done = get(&teller->done);

	if (done == *shown || !isatty(STDERR_FILENO))
		return;
	fprintf(stderr, "\r\033[Kpetal put: %" PRIu64 " messages %s", done,
		teller->what);
	*shown = done;
}

/* The cause of a wait. */

static void *ask(void *arg)
{
	const struct timespec pause = petal_clock_timespec(ASK_NS);
	struct cli_teller *teller = arg;
	uint64_t since_ns = get(&teller->waits_ns);
	char cause[CLI_WHY_BYTES];

	cli_why_stalls(teller->plan,
		       petal_load(&teller->wait, PETAL_RELAXED) ==
			       CLI_TELLER_ROOM,
		       teller->level, cause);
	pthread_mutex_lock(&teller->lock);
	strcpy(teller->cause, cause);
	teller->cause_ns = since_ns;
	pthread_mutex_unlock(&teller->lock);
	nanosleep(&pause, NULL);
	pthread_mutex_lock(&teller->lock);
	teller->asks = false;
	pthread_mutex_unlock(&teller->lock);
	return NULL;
}

static void begin_to_ask(struct cli_teller *teller)
{
	pthread_t thread;

	pthread_mutex_lock(&teller->lock);
	if (!teller->asks && pthread_create(&thread, NULL, ask, teller) == 0) {
		teller->asks = true;
		pthread_detach(thread);
	}
	pthread_mutex_unlock(&teller->lock);
}

void cli_teller_blame(struct cli_teller *teller, const char *cause)
{
	pthread_mutex_lock(&teller->lock);
	snprintf(teller->cause, sizeof(teller->cause), "%s", cause);
	teller->cause_ns = get(&teller->waits_ns);
	pthread_mutex_unlock(&teller->lock);
}

void cli_teller_cause(struct cli_teller *teller, char ret_cause[CLI_WHY_BYTES])
{
	pthread_mutex_lock(&teller->lock);
	strcpy(ret_cause,
	       teller->cause_ns == get(&teller->waits_ns) ? teller->cause : "");
	pthread_mutex_unlock(&teller->lock);
}

/* Writes the rest of a sentence that begins with "waits". */
static void describe(struct cli_teller *teller, uint32_t wait, char *text)
{
	static const char *const whats[] = {
		[CLI_TELLER_ROOM] = ": the ring is full, and has room again "
				    "when messages are done",
		[CLI_TELLER_ANSWER] = ": the ring does not answer",
		[CLI_TELLER_OTHERS] = " until workers have taken the last "
				      "messages, or are done with them",
	};
	uint32_t jam = petal_load(&teller->jam_queue, PETAL_RELAXED);
	const struct cli_pipeline *pipeline = &teller->plan->pipeline;
	char cause[CLI_WHY_BYTES];

	cli_teller_cause(teller, cause);
	if (cause[0] != '\0')
		snprintf(text, TEXT_BYTES, ": %s", cause);
	else if (wait == CLI_TELLER_ROOM && jam != 0)
		snprintf(text, TEXT_BYTES,
			 ": the ring is full for this queue, because nobody "
			 "takes the messages of queue '%s'",
			 jam > pipeline->queue_count
				 ? PETAL_PIPELINE_DEAD
				 : pipeline->queues[jam - 1].name);
	else
		snprintf(text, TEXT_BYTES, "%s", whats[wait]);
}

/* Once for each wait, and again when its cause changes. */
static void say_wait(struct cli_teller *teller, uint64_t *said_ns, char *said)
{
	uint32_t wait = petal_load(&teller->wait, PETAL_RELAXED);
	uint64_t since_ns = get(&teller->waits_ns);
	uint64_t now_ns = petal_clock_now_ns();
	char text[TEXT_BYTES];

	if (wait == CLI_TELLER_NOTHING || since_ns == 0 ||
	    now_ns < since_ns + WAIT_NS / 2)
		return;
	if (wait != CLI_TELLER_OTHERS && !cli_plan_is_remote(teller->plan))
		begin_to_ask(teller);
	describe(teller, wait, text);
	if (now_ns < since_ns + WAIT_NS ||
	    (since_ns == *said_ns && strcmp(text, said) == 0))
		return;
	fprintf(stderr, "%spetal put: waits%s\n",
		isatty(STDERR_FILENO) ? "\r\033[K" : "", text);
	*said_ns = since_ns;
	strcpy(said, text);
}

static void *run(void *arg)
{
	struct cli_teller *teller = arg;
	struct pollfd wait[] = {
		{ .fd = teller->signal_fd, .events = POLLIN },
		{ .fd = teller->end_fd, .events = POLLIN },
	};
	struct signalfd_siginfo info;
	char said[TEXT_BYTES] = "";
	uint64_t shown = 0, said_ns = 0, end_ns = PETAL_CLOCK_NEVER;

	while (poll(wait, 2, LOOK_MS) >= 0 || errno == EINTR) {
		uint32_t signal = petal_load(&teller->signal, PETAL_RELAXED);

		if (wait[1].revents != 0)
			break;
		if (wait[0].revents != 0 &&
		    read(wait[0].fd, &info, sizeof(info)) == sizeof(info)) {
			if (signal != 0)
				end_now(teller, (int)signal);
			signal = info.ssi_signo;
			petal_store(&teller->signal, signal, PETAL_RELAXED);
			end_ns = petal_clock_now_ns() + GRACE_NS;
			eventfd_write(teller->stop_fd, 1);
		}
		if (petal_clock_now_ns() >= end_ns)
			end_now(teller, (int)signal);
		show(teller, &shown);
		say_wait(teller, &said_ns, said);
	}
	if (shown > 0)
		fputs("\r\033[K", stderr);
	return NULL;
}

static void close_all(struct cli_teller *teller)
{
	const int fds[] = { teller->stop_fd, teller->end_fd,
			    teller->signal_fd };

	for (unsigned i = 0; i < sizeof(fds) / sizeof(fds[0]); i++) {
		if (fds[i] >= 0)
			close(fds[i]);
	}
}

int cli_teller_open(struct cli_teller *ret_teller, const char *what,
		    const struct cli_plan *plan, enum petal_level level)
{
	struct cli_teller *teller = ret_teller;
	int err;

	*teller = (struct cli_teller){
		.what = what,
		.plan = plan,
		.level = level,
		.lock = PTHREAD_MUTEX_INITIALIZER,
		.stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
		.end_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
		.signal_fd = petal_signals_open(),
	};
	err = teller->stop_fd < 0 || teller->end_fd < 0 || teller->signal_fd < 0
		      ? -EMFILE
		      : -pthread_create(&teller->thread, NULL, run, teller);
	if (err < 0)
		close_all(teller);
	return err;
}

void cli_teller_waits(struct cli_teller *teller, enum cli_teller_wait wait)
{
	if (petal_load(&teller->wait, PETAL_RELAXED) == (uint32_t)wait)
		return;
	petal_store(&teller->wait, (uint32_t)wait, PETAL_RELAXED);
	petal_store(&teller->waits_ns,
		    wait == CLI_TELLER_NOTHING ? 0 : petal_clock_now_ns(),
		    PETAL_RELAXED);
}

void cli_teller_jam(struct cli_teller *teller, uint32_t queue)
{
	petal_store(&teller->jam_queue, queue, PETAL_RELAXED);
}

int cli_teller_signal(const struct cli_teller *teller)
{
	return (int)petal_load(&teller->signal, PETAL_RELAXED);
}

void cli_teller_close(struct cli_teller *teller)
{
	eventfd_write(teller->end_fd, 1);
	pthread_join(teller->thread, NULL);
	close_all(teller);
}

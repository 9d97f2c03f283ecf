/* SPDX-License-Identifier: Apache-2.0 */
/*
 * far_loan - a stream of loans to another host, and calls beside it
 *
 * The question: two routers are 20 ms apart. An actor streams frames of 6 MB to an actor of the far
 * process, and a thread calls that process. How much longer does a call take than it does alone,
 * and how fast is the stream beside a channel with the same frames?
 *
 * The far process counts the frames, and each answer has that count. The channel's leg makes the
 * same calls, so both streams are measured alike. A leg begins after a warm-up, in which the
 * windows of TCP and of the routers open.
 */
#include <errno.h>
#include <ftw.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/loan.h"
#include "bench/method/delay.h"
#include "bench/method/homes.h"
#include "bench/method/options.h"
#include "bench/method/row.h"
#include "fabric/router.h"
#include "shm/atomic.h"

#define FRAME_BYTES (1920u * 1080 * 3)
#define ADDRESS "127.0.0.1:7602" /* in a network of its own */
#define PATIENCE_NS PETAL_S(30)
#define WARM_NS PETAL_S(1)
#define LEG_NS PETAL_S(2)

enum { FRAME = 1, COUNT };
enum leg { ALONE, LOANS, CHANNEL, LEGS };

static struct {
	struct petal_histogram calls;
	uint64_t frames, ns;
} results[LEGS];

static char root[] = "/dev/shm/petal-far-loan-XXXXXX";
static uint8_t key[32];
static struct petal_sched *sched;
static struct petal_address server;
static struct petal_u32 leg;
static struct petal_u64 frames;

/* ---- the hosts ---- */

static void folder_of(const char *node, char path[64])
{
	snprintf(path, 64, "%s/%s", root, node);
	mkdir(path, 0700);
}

static int route(const char *node)
{
	const bool is_far = node[0] == 'f';
	char folder[64];
	const struct petal_router_options options = {
		.size = sizeof(options),
		.node = node,
		.listen = is_far ? ADDRESS : NULL,
		.peers = is_far ? NULL : "far=" ADDRESS,
		.exports = is_far ? "*" : NULL,
		.key = key,
		.folder = folder,
		.homes = folder,
	};
	struct petal_router *router;
	int err;

	folder_of(node, folder);
	err = petal_router_open(&options, &router);
	if (err < 0)
		fprintf(stderr, "far_loan: %s\n", petal_router_explain());
	while (err == 0)
		err = petal_router_step(router, PETAL_CLOCK_NEVER);
	return err;
}

static int settle(const char *node, const char *name,
		  petal_actor_behave *behave, struct petal_address *ret_actor)
{
	const struct petal_sched_spec spec = { .behave = behave };
	char folder[64];

	folder_of(node, folder);
	setenv("PETAL_CHANNEL_DIR", folder, 1);
	return petal_homes_settle(folder, name, &spec, &sched, ret_actor);
}

static int count(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const uint64_t so_far =
		petal_add(&frames, mail->type == FRAME, PETAL_RELAXED);

	(void)actor, (void)state;
	return mail->type == COUNT &&
			       petal_sched_answer(sched, mail->from,
						  mail->request, COUNT, &so_far,
						  sizeof(so_far)) == -EAGAIN
		       ? PETAL_ACTOR_LATER
		       : 0;
}

static int serve(const char *node)
{
	struct petal_channel_message message;
	struct petal_channel *channel;
	int err = settle(node, "server", count, &server);

	if (err == 0)
		err = petal_channel_open("frames", PETAL_CHANNEL_RECEIVE, NULL,
					 &channel);
	while (err == 0 && (err = petal_channel_next(channel, &message,
						     PETAL_CLOCK_NEVER)) == 0)
		petal_add(&frames, 1, PETAL_RELAXED);
	return err;
}

static pid_t start(int (*run)(const char *node), const char *node)
{
	pid_t parent = getpid(), child = fork();

	if (child != 0)
		return child;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	_exit(getppid() != parent || run(node) < 0);
}

/* ---- the streams ---- */

static int stream_loans(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	struct petal_loan *frame = NULL;
	int err = 0;

	(void)actor, (void)state, (void)mail;
	while (err == 0 && petal_load(&leg, PETAL_RELAXED) == LOANS) {
		err = petal_sched_loan(sched, FRAME_BYTES, &frame);
		if (err < 0)
			break;
		err = petal_sched_send_loan(sched, server, FRAME, frame,
					    FRAME_BYTES);
		petal_sched_release(sched, frame);
	}
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

static void *stream_channel(void *channel)
{
	void *frame;

	while (petal_load(&leg, PETAL_RELAXED) == CHANNEL &&
	       petal_channel_loan(channel, FRAME_BYTES, PATIENCE_NS, &frame) ==
		       0 &&
	       petal_channel_send(channel, frame, FRAME_BYTES, PATIENCE_NS) ==
		       0)
		continue;
	return NULL;
}

/* ---- the legs ---- */

/* @calls: gets the times, or is NULL. @ret_frames: the far count at the end */
static int call_for(uint64_t ns, struct petal_histogram *calls,
		    uint64_t *ret_frames)
{
	const uint64_t until_ns = petal_clock_now_ns() + ns;
	int err = 0;

	for (uint64_t at_ns;
	     err == 0 && (at_ns = petal_clock_now_ns()) < until_ns;) {
		struct petal_sched_reply reply = {
			.bytes = ret_frames, .length_max = sizeof(*ret_frames)
		};

		err = petal_sched_call(sched, server, COUNT, NULL, 0,
				       at_ns + PATIENCE_NS, &reply);
		if (calls != NULL)
			petal_histogram_record(calls,
					       petal_clock_now_ns() - at_ns);
	}
	return err;
}

static int measure_leg(enum leg which)
{
	uint64_t before = 0, after = 0, begin_ns;
	int err = call_for(WARM_NS, NULL, &before);

	begin_ns = petal_clock_now_ns();
	if (err == 0)
		err = call_for(LEG_NS, &results[which].calls, &after);
	results[which].frames += after - before;
	results[which].ns += petal_clock_now_ns() - begin_ns;
	return err;
}

/* Waits until the frames in flight have arrived, so that the next leg does not count them. */
static int drain(void)
{
	uint64_t before, after = UINT64_MAX;
	int err;

	do {
		before = after;
		err = call_for(WARM_NS / 4, NULL, &after);
	} while (err == 0 && after != before);
	return err;
}

static int run_leg(enum leg which, struct petal_address streamer,
		   struct petal_channel *channel)
{
	pthread_t thread;
	int err = 0;

	petal_store(&leg, which, PETAL_RELAXED);
	if (which == LOANS)
		err = petal_sched_send(sched, streamer, FRAME, NULL, 0);
	else if (which == CHANNEL)
		err = -pthread_create(&thread, NULL, stream_channel, channel);
	if (err < 0)
		return err;
	err = measure_leg(which);
	petal_store(&leg, ALONE, PETAL_RELAXED);
	if (which == CHANNEL)
		pthread_join(thread, NULL);
	return err < 0 ? err : drain();
}

static double rate_of(enum leg which)
{
	return 1e9 * (double)results[which].frames / (double)results[which].ns;
}

static double median_of(enum leg which)
{
	return (double)petal_histogram_quantile(&results[which].calls,
						PETAL_HISTOGRAM_P50);
}

static int print(struct petal_row_sink *sink, enum leg which, bool is_stream,
		 unsigned rounds)
{
	static const char *const calls[LEGS] = { "petal-alone",
						 "petal-beside-loans",
						 "petal-beside-channel" };
	struct petal_row row;
	char note[96] = "";

	petal_row_init(&row, "far_loan");
	row.rounds = rounds;
	row.note = note;
	row.question = is_stream ? "stream" : "call";
	if (is_stream) {
		row.impl = which == LOANS ? "petal-loan" : "petal-channel";
		row.bytes = FRAME_BYTES;
		row.n = results[which].frames;
		row.msgs_per_s = rate_of(which);
	} else {
		row.impl = calls[which];
		petal_row_take(&row, &results[which].calls);
	}
	if (is_stream && which == LOANS && results[CHANNEL].frames > 0)
		snprintf(note, sizeof(note), "%.2f x the rate of a channel",
			 rate_of(LOANS) / rate_of(CHANNEL));
	else if (!is_stream && which != ALONE)
		snprintf(note, sizeof(note), "%.2f x its time alone",
			 median_of(which) / median_of(ALONE));
	return petal_row_print(sink, &row);
}

static int measure(struct petal_row_sink *sink, unsigned rounds)
{
	const uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;
	struct petal_channel *channel = NULL;
	struct petal_address streamer;
	int err = settle("near", "caller", stream_loans, &streamer);

	if (err < 0)
		return err;
	while ((err = petal_sched_find(sched, "server@server@far", &server)) <
		       0 &&
	       petal_clock_now_ns() < until_ns)
		usleep(10000);
	if (err == 0)
		err = petal_channel_open("frames@far", PETAL_CHANNEL_SEND, NULL,
					 &channel);
	for (enum leg which = ALONE; which < LEGS; which++)
		petal_histogram_init(&results[which].calls);
	for (unsigned i = 0; err == 0 && i < rounds * LEGS; i++)
		err = run_leg(i % LEGS, streamer, channel);
	for (enum leg which = ALONE; err == 0 && which < LEGS; which++)
		err = print(sink, which, false, rounds);
	for (enum leg which = LOANS; err == 0 && which < LEGS; which++)
		err = print(sink, which, true, rounds);
	petal_channel_close(channel);
	return err;
}

static int remove_entry(const char *path, const struct stat *status, int kind,
			struct FTW *place)
{
	(void)status, (void)kind, (void)place;
	return remove(path);
}

static int run_all(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	int err = petal_delay_enter("far_loan", PETAL_MS(10));
	pid_t children[3];

	if (err < 0)
		return err;
	if (getrandom(key, sizeof(key), 0) < 0 || !mkdtemp(root))
		return -errno;
	children[0] = start(route, "far");
	children[1] = start(serve, "far");
	children[2] = start(route, "near");
	err = measure(sink, options->rounds);
	if (sched != NULL)
		petal_sched_close(sched);
	for (unsigned i = 0; i < 3; i++)
		if (children[i] > 0 && kill(children[i], SIGKILL) == 0)
			waitpid(children[i], NULL, 0);
	nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.rounds = 5,
		.quick_rounds = 1,
		.rounds_help = "runs of each row",
	};

	return petal_options_main("far_loan", &form, argc, argv, run_all);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reminders for later, and then many laps of other messages through the same small
 * ring, over the loss of its primary. It has as many queues as a ring may have.
 *
 *    reminders RING DIR...    makes it at the first; says "laps" when some are over,
 *                             and goes on until its primary is lost, and as far again
 *
 * Ends with 0 when each reminder came once, and none before its time. Run by
 * reminders.sh.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "fabric/node.h"
#include "fabric/ring.h"
#include "fabric/sender.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING_BYTES (UINT64_C(1) << 18)
#define LAPS 6u
#define WORK 1u
#define LATER PETAL_LOG_QUEUES_MAX
#define REMINDERS 100u
#define DELAY_NS PETAL_S(15) /* reminders.sh has this number, too */
#define WAIT_NS PETAL_S(300)
#define BYTES 1000u /* of a message; a reminder has a tenth of that */

static struct petal_sender sender;
static struct petal_node node;
static struct petal_ring ring;
static uint64_t put_ns[REMINDERS];
static unsigned lost; /* primaries */

static uint64_t until(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

static int complain(const char *what, int err)
{
	fprintf(stderr, "reminders: %s: %s\n", what, petal_strerror(err));
	return err < 0 ? err : -ETIMEDOUT;
}

static int put(uint32_t queue, uint64_t number, uint32_t length,
	       uint64_t after_ns)
{
	uint64_t bytes[BYTES / 8] = { number };
	const struct petal_output output = { .queue = queue,
					     .length = length,
					     .bytes = bytes,
					     .after_ns = after_ns };
	int err = petal_sender_put(&sender, &output);

	/* Or whoever is to take it waits for what a lost primary had. */
	if (err == 0)
		err = petal_sender_flush(&sender);
	return err < 0 ? complain("cannot put", err) : 0;
}

/*
 * Takes and acknowledges one, at whichever primary there is. One that was lost
 * meanwhile may have heard of it.
 */
static int take(uint32_t queue, uint64_t *ret_number)
{
	const struct petal_sender_options *o = &sender.options;
	struct petal_message message;
	bool is_taken = false;
	int err;

	while (!is_taken) {
		err = petal_ring_take(&ring, queue, until(), &message);
		is_taken = err == 0;
		if (is_taken) {
			memcpy(ret_number, message.bytes, sizeof(*ret_number));
			err = petal_ring_forward(&ring, &message, 1, NULL, 0,
						 PETAL_LEVEL_MEM2, until());
		}
		if (err != -PETAL_EUNKNOWN && err != -EPIPE)
			return err == 0 ? 0 : complain("cannot take", err);
		lost++;
		petal_ring_close(&ring);
		petal_node_detach(&node);
		err = petal_ring_find(o->dirs, o->dir_count, o->ring, until(),
				      &node, &ring);
		if (err < 0)
			return complain("no primary is found", err);
	}
	return 0;
}

static int put_reminders(void)
{
	int err = 0;

	for (uint64_t i = 0; i < REMINDERS && err == 0; i++) {
		put_ns[i] = petal_clock_now_ns();
		err = put(LATER, i, BYTES / 10, DELAY_NS);
	}
	return err;
}

/* Some laps, and more until so many primaries were lost. */
static int work(unsigned losses)
{
	const uint64_t count = LAPS * RING_BYTES / BYTES;
	uint64_t number;
	int err = 0;

	for (uint64_t i = 0; (i < count || lost < losses) && err == 0; i++) {
		err = put(WORK, i, BYTES, 0);
		if (err == 0)
			err = take(WORK, &number);
		if (i == count) {
			puts("laps");
			fflush(stdout);
		}
	}
	return err;
}

/* put_ns is 0 for those that have come. */
static int take_reminders(void)
{
	uint64_t number;
	int err = 0;

	for (unsigned i = 0; i < REMINDERS; i++) {
		err = take(LATER, &number);
		if (err < 0)
			return err;
		if (number >= REMINDERS || put_ns[number] == 0 ||
		    petal_clock_now_ns() < put_ns[number] + DELAY_NS) {
			fprintf(stderr, "reminders: %" PRIu64 " comes %s\n",
				number,
				number < REMINDERS && put_ns[number] != 0
					? "too early"
					: "again");
			return -EPROTO;
		}
		put_ns[number] = 0;
	}
	return 0;
}

static int make(const char *dir, const char *name)
{
	struct petal_node_queue queues[PETAL_LOG_QUEUES_MAX];
	char names[PETAL_LOG_QUEUES_MAX][8];
	struct petal_node at;
	int err = petal_node_attach(dir, &at);

	if (err < 0)
		return err;
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		snprintf(names[i], sizeof(names[i]), "q%u", i + 1);
		queues[i] = (struct petal_node_queue){ names[i], 256,
						       PETAL_S(5), 0, 0 };
	}
	err = petal_ring_create(&at, name, RING_BYTES, queues,
				PETAL_LOG_QUEUES_MAX);
	petal_node_detach(&at);
	return err;
}

int main(int argc, char **argv)
{
	const struct petal_sender_options options = {
		.dirs = (const char *const *)argv + 2,
		.dir_count = (unsigned)argc - 2,
		.ring = argv[1],
		.level = PETAL_LEVEL_MEM2,
		.patience_ns = WAIT_NS,
	};
	int err;

	if (argc < 3)
		return 2;
	err = make(argv[2], argv[1]);
	if (err == 0)
		err = petal_sender_open(&sender, &options);
	if (err == 0)
		err = petal_ring_find(options.dirs, options.dir_count,
				      options.ring, until(), &node, &ring);
	if (err < 0)
		return complain("no ring", err) != 0;
	err = put_reminders();
	if (err == 0)
		err = work(1);
	if (err == 0)
		err = work(1);
	if (err == 0)
		err = take_reminders();
	petal_ring_close(&ring);
	petal_node_detach(&node);
	petal_sender_close(&sender);
	return err < 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A process that knows only the petald of its own host, and uses a ring that may be led
 * elsewhere.
 *
 *    distant make DIR RING       makes it; its leases last a minute
 *    distant hold DIR RING       puts a message, takes it twice, and waits to be killed
 *    distant take DIR RING       takes one, and acknowledges it
 *    distant fill DIR RING       puts until there is no room, and takes it all
 *    distant neglect DIR RING    puts, while others' records pass and nobody takes, until the
 *                                queue is closed, and takes it all
 *    distant crowd DIR RING      the same with several openings, which put by turns
 *    distant watch DIR RING      says so, and ends when the ring does not go on there
 *    distant rate DIR RING N     how long a put takes, and a take with its acknowledgement
 *    distant put DIR RING N      puts so many
 *    distant say DIR RING TEXT   puts this text
 *    distant follow DIR RING     puts, wherever it is led, until it is killed: a line for
 *                                each epoch in which that works
 *    distant work DIR RING       takes what there is, wherever it is led, until it is killed:
 *                                a line for each message, when it asked for it, and the lsn
 *
 * Run by encrypt.py, far.sh, moved.sh and parted.sh.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/mem2.h"
#include "fabric/ring.h"
#include "fabric/protocol/sessions.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING_BYTES (UINT64_C(4) << 20)
#define WAIT_NS PETAL_S(45) /* shorter than a lease */
#define BYTES 256u
#define WINDOW 64u
/* With the first opening, as many as petal run and all its workers have. */
#define CROWD 64u
#define LONG_BYTES 8192u

static struct petal_node node;
static struct petal_ring ring;

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

static void check(int err, const char *what)
{
	if (err == 0)
		return;
	fprintf(stderr, "distant: %s: %s: %s\n", what,
		err > 0 ? "nothing came" : petal_strerror(err), node.error);
	exit(1);
}

static void make(const char *dir, const char *name)
{
	static const struct petal_node_queue queue = {
		.name = "q",
		.slots = 8192,
		.lease_ns = PETAL_S(60),
	};
	int err;

	check(petal_node_attach(dir, &node), "no node");
	err = petal_mem2_create(&node, name, RING_BYTES, &queue, 1);
	/* An earlier call may have made it, and heard no answer in time. */
	check(err == -EEXIST ? 0 : err, "no ring is made");
}

static void put(void)
{
	uint8_t bytes[BYTES] = { 0 };

	check(petal_ring_send(&ring, 1, bytes, sizeof(bytes), PETAL_LEVEL_MEM2,
			      soon(), NULL),
	      "cannot put");
}

static void take(struct petal_message *message)
{
	check(petal_ring_take(&ring, 1, soon(), message), "cannot take");
}

static void acknowledge(const struct petal_message *message)
{
	check(petal_ring_forward(&ring, message, 1, NULL, 0, PETAL_LEVEL_MEM2,
				 soon()),
	      "cannot acknowledge");
}

/* Its time goes on by the clock of who has it. */
static void put_and_take(uint64_t expires_ns, struct petal_message *message)
{
	const uint8_t bytes[BYTES] = { 0 };
	const struct petal_output output = {
		.queue = 1,
		.length = sizeof(bytes),
		.bytes = bytes,
		.expires_ns = expires_ns,
	};
	uint64_t begin_ns = petal_clock_now_ns();

	check(petal_ring_forward(&ring, NULL, 0, &output, 1, PETAL_LEVEL_MEM2,
				 soon()),
	      "cannot put for a while");
	take(message);
	check(message->lapse_ns > begin_ns &&
			      message->lapse_ns <=
				      petal_clock_now_ns() + expires_ns
		      ? 0
		      : -EPROTO,
	      "until when it is of use");
}

/* Who has it next is told why. */
static void give_back(struct petal_message *message)
{
	check(petal_ring_release(&ring, message, 1, -EIO), "cannot give back");
	take(message);
	check(message->ends.last[0].kind == PETAL_END_RETURNED &&
			      message->ends.last[0].reason == -EIO
		      ? 0
		      : -EPROTO,
	      "why it came back");
}

static void hold(void)
{
	struct petal_message message;

	put_and_take(PETAL_S(3600), &message);
	give_back(&message);
	printf("holds %" PRIu64 "%s\n", message.lsn,
	       petal_ring_is_far(&ring) ? " of afar" : "");
	fflush(stdout);
	pause();
}

static void take_one(void)
{
	struct petal_message message;

	take(&message);
	acknowledge(&message);
	printf("took %" PRIu64 ", handed out %" PRIu32 " times before\n",
	       message.lsn, message.redelivered);
}

/* What was put is there, and nothing else: also of what was sent without an answer. */
static void fill(void)
{
	struct petal_ring_ticket ticket;
	uint32_t bytes[BYTES] = { 0 };
	struct petal_message message;
	uint32_t count = 0;
	int err = 0;

	while (err == 0) {
		bytes[0] = count;
		err = petal_ring_publish_until(
			&ring, 1, bytes, sizeof(bytes),
			petal_clock_now_ns() + PETAL_MS(100), &ticket);
		count += err == 0;
	}
	check(err == -EAGAIN ? 0 : err, "a full ring");
	check(petal_ring_wait(&ring, &ticket, PETAL_LEVEL_MEM2, soon(), NULL),
	      "the last");
	for (uint32_t i = 0; i < count; i++) {
		take(&message);
		check(memcmp(message.bytes, &i, sizeof(i)) == 0 ? 0 : -EPROTO,
		      "the order");
		acknowledge(&message);
	}
	check(petal_ring_take(&ring, 1, 0, &message) == 1 ? 0 : -EPROTO,
	      "one too many");
	printf("filled with %" PRIu32 "\n", count);
}

/* A queue from which nobody takes may have 5/32 of the ring while other records pass. */
static void neglect(void)
{
	static const uint8_t others[4 * BYTES], bytes[BYTES];
	const unsigned most = RING_BYTES / 16 * 3 / BYTES;
	struct petal_ring_ticket ticket;
	struct petal_message message;
	unsigned count = 0;
	int err;

	for (unsigned i = 0; i < 3 * most; i++) {
		check(petal_ring_publish_until(&ring, 0, others, sizeof(others),
					       soon(), &ticket),
		      "no room for others");
		err = petal_ring_publish_until(&ring, 1, bytes, sizeof(bytes),
					       0, &ticket);
		check(err == -EAGAIN ? 0 : err, "a neglected queue");
		count += err == 0;
	}
	check(petal_ring_wait(&ring, &ticket, PETAL_LEVEL_MEM2, soon(), NULL),
	      "the last");
	for (unsigned i = 0; i < count; i++) {
		take(&message);
		acknowledge(&message);
	}
	check(petal_ring_take(&ring, 1, 0, &message) == 1 ? 0 : -EPROTO,
	      "one too many");
	printf("closed with %u%s\n", count,
	       petal_ring_is_far(&ring) ? " of afar" : "");
	check(count <= most ? 0 : -EOVERFLOW, "a neglected queue goes on");
}

/* None of them knows what the others have under way. */
static void crowd(const char *const *dirs, const char *name)
{
	static struct petal_node nodes[CROWD];
	static struct petal_ring rings[CROWD];
	static uint8_t bytes[LONG_BYTES];
	struct petal_ring_ticket tickets[CROWD];
	struct petal_message message;
	unsigned count = 0;
	int err = 0;

	for (unsigned i = 0; i < CROWD; i++)
		check(petal_ring_find(dirs, 1, name, soon(), &nodes[i],
				      &rings[i]),
		      "no ring is found");
	while (err == 0) {
		err = petal_ring_publish_until(
			&rings[count % CROWD], 1, bytes, sizeof(bytes),
			petal_clock_now_ns() + PETAL_MS(100),
			&tickets[count % CROWD]);
		count += err == 0;
	}
	check(err == -EAGAIN ? 0 : err, "a ring full of others'");
	for (unsigned i = 0; i < CROWD; i++) {
		check(petal_ring_wait(&rings[i], &tickets[i], PETAL_LEVEL_MEM2,
				      soon(), NULL),
		      "the last of one");
		petal_ring_close(&rings[i]);
		petal_node_detach(&nodes[i]);
	}
	for (unsigned i = 0; i < count; i++) {
		take(&message);
		acknowledge(&message);
	}
	check(petal_ring_take(&ring, 1, 0, &message) == 1 ? 0 : -EPROTO,
	      "one too many");
	printf("filled by %u with %u\n", CROWD, count);
}

static void watch(void)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(100));
	uint64_t begin_ns = petal_clock_now_ns();

	puts("watches");
	fflush(stdout);
	while (petal_ring_look(&ring) == 0)
		nanosleep(&pause, NULL);
	printf("told after %.1f s\n",
	       (double)(petal_clock_now_ns() - begin_ns) / 1e9);
}

static void put_many(unsigned count)
{
	struct petal_ring_ticket tickets[WINDOW];
	uint8_t bytes[BYTES] = { 0 };

	for (unsigned i = 0; i < count + WINDOW; i++) {
		if (i >= WINDOW)
			check(petal_ring_wait(&ring, &tickets[i % WINDOW],
					      PETAL_LEVEL_MEM2, soon(), NULL),
			      "cannot wait");
		if (i < count)
			check(petal_ring_publish_until(&ring, 1, bytes,
						       sizeof(bytes), soon(),
						       &tickets[i % WINDOW]),
			      "cannot publish");
	}
}

static void take_many(unsigned count)
{
	struct petal_message message;

	for (unsigned i = 0; i < count; i++) {
		take(&message);
		acknowledge(&message);
	}
}

/* Nobody waits for what becomes of it: who is cut off would do nothing else. */
static int work_on_one(void)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(20));
	uint64_t begin_ns = petal_clock_now_ns();
	struct petal_ring_ticket ticket;
	struct petal_message message;
	int err = petal_ring_take(&ring, 1, begin_ns + PETAL_MS(20), &message);

	if (err != 0)
		return err;
	printf("%" PRIu64 " %" PRIu64 "\n", begin_ns, message.lsn);
	fflush(stdout);
	nanosleep(&pause, NULL);
	return petal_ring_pass(&ring, &message, 1, NULL, 0, soon(), &ticket);
}

static void work(const char *const *dirs, const char *name)
{
	for (;;) {
		int err = work_on_one();

		if (err >= 0 || err == -ESTALE)
			continue;
		petal_ring_close(&ring);
		petal_node_detach(&node);
		check(petal_ring_find(dirs, 1, name, soon(), &node, &ring),
		      "no ring is found again");
	}
}

static void follow(const char *const *dirs, const char *name)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	uint64_t epoch = 0;

	for (;;) {
		int err = petal_ring_send(&ring, 0, "", 0, PETAL_LEVEL_MEM2,
					  soon(), NULL);

		if (err < 0) {
			petal_ring_close(&ring);
			petal_node_detach(&node);
			check(petal_ring_find(dirs, 1, name, soon(), &node,
					      &ring),
			      "no ring is found again");
			continue;
		}
		if (epoch != PETAL_SESSION_EPOCH(ring.session)) {
			epoch = PETAL_SESSION_EPOCH(ring.session);
			printf("served in epoch %" PRIu64 "\n", epoch);
			fflush(stdout);
		}
		nanosleep(&pause, NULL);
	}
}

static double micros(uint64_t since_ns, unsigned count)
{
	return (double)(petal_clock_now_ns() - since_ns) / 1000 / count;
}

static void rate(unsigned count)
{
	uint64_t begin_ns = petal_clock_now_ns();
	double one, many, taken;

	for (unsigned i = 0; i < count; i++)
		put();
	one = micros(begin_ns, count);
	take_many(count);
	begin_ns = petal_clock_now_ns();
	put_many(count);
	many = micros(begin_ns, count);
	begin_ns = petal_clock_now_ns();
	take_many(count);
	taken = micros(begin_ns, count);
	printf("{\"far\": %s, \"put_us\": %.1f, \"put_%u_us\": %.1f, "
	       "\"take_us\": %.1f}\n",
	       petal_ring_is_far(&ring) ? "true" : "false", one, WINDOW, many,
	       taken);
}

int main(int argc, char **argv)
{
	const char *const dirs[] = { argc > 2 ? argv[2] : "" };

	if (argc < 4)
		return 2;
	if (strcmp(argv[1], "make") == 0) {
		make(argv[2], argv[3]);
		return 0;
	}
	check(petal_ring_find(dirs, 1, argv[3], soon(), &node, &ring),
	      "no ring is found");
	if (strcmp(argv[1], "hold") == 0)
		hold();
	else if (strcmp(argv[1], "take") == 0)
		take_one();
	else if (strcmp(argv[1], "fill") == 0)
		fill();
	else if (strcmp(argv[1], "neglect") == 0)
		neglect();
	else if (strcmp(argv[1], "crowd") == 0)
		crowd(dirs, argv[3]);
	else if (strcmp(argv[1], "watch") == 0)
		watch();
	else if (strcmp(argv[1], "rate") == 0 && argc == 5)
		rate((unsigned)atoi(argv[4]));
	else if (strcmp(argv[1], "put") == 0 && argc == 5)
		put_many((unsigned)atoi(argv[4]));
	else if (strcmp(argv[1], "say") == 0 && argc == 5)
		check(petal_ring_send(&ring, 1, argv[4],
				      (uint32_t)strlen(argv[4]),
				      PETAL_LEVEL_MEM3, soon(), NULL),
		      "cannot put");
	else if (strcmp(argv[1], "work") == 0)
		work(dirs, argv[3]);
	else if (strcmp(argv[1], "follow") == 0)
		follow(dirs, argv[3]);
	else
		return 2;
	petal_ring_close(&ring);
	petal_node_detach(&node);
	return 0;
}

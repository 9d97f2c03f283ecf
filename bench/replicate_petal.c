/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ours: three petald on the loopback, provider tcp, one ring, and the bench as
 * its producer. Records are for no queue, as nobody takes those of the peers.
 *
 * A producer may have PETAL_LOG_WINDOW records without an outcome, so the ring
 * is opened twice and records alternate.
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "bench/method/mem2.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "bench/replicate.h"
#include "fabric/node.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define OPENED 2u
#define RING "bench"
#define DATA_BYTES (UINT64_C(32) << 20)

static_assert(OPENED * PETAL_LOG_WINDOW >= TRIAL_WINDOW_MAX, "the window fits");

struct ours {
	struct petal_node node;
	struct petal_ring rings[OPENED];
	struct petal_ring_ticket tickets[TRIAL_WINDOW_MAX];
	uint64_t posted;
	uint64_t done;
	struct trial_leg leg;
	enum petal_level level;
	struct petal_trio trio;
	uint64_t data_bytes; /* of the ring; 0: DATA_BYTES */
	unsigned opened;
	bool attached;
	uint64_t batches;
	uint64_t records;
	double batch;
};

static struct ours usual = { .batch = 1 };
static struct ours mapped = {
	.batch = 1,
	.trio = { .name = "memory-", .by_memory = true },
};
static struct ours sleeps = {
	.batch = 1,
	.trio = { .name = "sleeps-", .poll_us = "0" },
};
static struct ours polls = {
	.batch = 1,
	.trio = { .name = "polls-", .poll_us = "1000" },
};
static struct ours plaintext = {
	.batch = 1,
	.trio = { .name = "plaintext-", .encrypt = "no" },
};
static struct ours encrypted = {
	.batch = 1,
	.trio = { .name = "encrypted-", .encrypt = "yes" },
};

/* A record keeps its room for some round trips, so a long link needs a larger ring. */
static struct ours distant = {
	.batch = 1,
	.data_bytes = 4 * DATA_BYTES,
	.trio = { .journal_bytes = "512M" },
};

static struct ours *ours_of(const struct trial_system *system)
{
	return system == &replicate_petal_sleeps      ? &sleeps
	       : system == &replicate_petal_memory    ? &mapped
	       : system == &replicate_petal_polls     ? &polls
	       : system == &replicate_petal_plaintext ? &plaintext
	       : system == &replicate_petal_encrypted ? &encrypted
	       : system == &replicate_petal_distant   ? &distant
						      : &usual;
}

static const enum petal_level levels[REPLICATE_LEVELS] = {
	[REPLICATE_MEM2] = PETAL_LEVEL_MEM2,
	[REPLICATE_MEM3] = PETAL_LEVEL_MEM3,
	[REPLICATE_DISK2] = PETAL_LEVEL_DISK2,
	[REPLICATE_DISK3] = PETAL_LEVEL_DISK3,
};

double replicate_petal_batch(void)
{
	return usual.batch;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
}

static int fail(struct trial_system *system, const char *what, int err)
{
	struct ours *ours = ours_of(system);
	const char *why = ours->node.error[0] ? ours->node.error
					      : petal_strerror(err);

	snprintf(system->reason, sizeof(system->reason), "%.80s: %.160s", what,
		 why);
	return err;
}

/* Three nodes that have just been started need a moment to meet. */
static int attach(struct trial_system *system)
{
	struct ours *ours = ours_of(system);
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	char words[160];
	int err;

	do {
		poll(NULL, 0, 20);
		err = petal_trio_words(&ours->trio, words, sizeof(words));
		if (err < 0)
			return fail(system, words, err);
		err = ours->attached ? 0
				     : petal_node_attach(ours->trio.dirs[0],
							 &ours->node);
		ours->attached = err == 0;
		if (err == 0)
			err = petal_mem2_create(&ours->node, RING,
						ours->data_bytes, NULL, 0);
		if (err == 0 || err == -EEXIST)
			return 0;
	} while (petal_clock_now_ns() < end_ns && !petal_nest_stopped());
	return fail(system, "cannot create a ring on three petald", err);
}

/*
 * Once around, so that all of the ring's memory has been touched: on a virtual
 * machine the first touch of a page costs each process more than the records in
 * it do.
 */
static int go_around(struct ours *ours)
{
	static const uint8_t payload[16 << 10];
	uint32_t length = sizeof(payload);
	struct petal_ring_ticket ticket;
	int err = 0;

	for (uint64_t pos = 0; pos <= ours->data_bytes && err == 0;
	     pos += length)
		err = petal_ring_publish_until(&ours->rings[0], 0, payload,
					       length, soon(), &ticket);
	return err < 0 ? err
		       : petal_ring_wait(&ours->rings[0], &ticket,
					 PETAL_LEVEL_DISK3, soon(), NULL);
}

static int petal_open(struct trial_system *system, struct petal_nest *nest)
{
	struct ours *ours = ours_of(system);
	int err = petal_trio_start(&ours->trio, nest);

	if (err < 0)
		return fail(system, "cannot start three petald", err);
	if (ours->data_bytes == 0)
		ours->data_bytes = DATA_BYTES;
	err = attach(system);
	for (unsigned i = 0; i < OPENED && err == 0; i++) {
		err = petal_ring_open(&ours->node, RING, &ours->rings[i]);
		if (err < 0)
			return fail(system, "cannot open the ring", err);
		ours->opened++;
	}
	snprintf(system->version, sizeof(system->version),
		 "petald, tcp, encrypt = %s", ours->trio.encrypt);
	if (err == 0)
		err = go_around(ours);
	return err < 0 ? err : petal_steady_await(&ours->trio, RING);
}

/* A leg. */

static uint64_t counted(json_t *status, const char *part, const char *name)
{
	return (uint64_t)json_integer_value(
		json_object_get(json_object_get(status, part), name));
}

/* Batches of the primary's journal since the last time. */
static uint64_t new_batches(struct ours *ours)
{
	uint64_t before = ours->batches;
	json_t *status;

	if (petal_node_status(&ours->node, &status) < 0)
		return 0;
	ours->batches = counted(status, "journal", "batches");
	json_decref(status);
	return ours->batches - before;
}

static int petal_begin(struct trial_system *system, const struct trial_leg *leg)
{
	struct ours *ours = ours_of(system);

	if (leg->bytes > petal_ring_length_max(&ours->rings[0]))
		return -EMSGSIZE;
	ours->leg = *leg;
	ours->level = levels[leg->level];
	ours->records = ours->posted;
	new_batches(ours);
	return 0;
}

static int petal_post(struct trial_system *system, uint64_t sequence)
{
	struct ours *ours = ours_of(system);
	struct petal_ring *ring = &ours->rings[ours->posted % OPENED];
	uint32_t length = (uint32_t)ours->leg.bytes;
	struct petal_ring_claim claim;
	int err = petal_ring_claim(ring, 0, length, 0, &claim);

	if (err == -EAGAIN)
		err = petal_ring_claim(ring, 0, length, soon(), &claim);
	if (err < 0)
		return err;
	/* The source of the star fills its records in place, too. */
	petal_payload_fill(claim.payload, length, sequence);
	err = petal_ring_commit(
		ring, &claim, &ours->tickets[ours->posted % TRIAL_WINDOW_MAX]);
	ours->posted += err == 0;
	return err;
}

static int wait_one(struct ours *ours, uint64_t number, enum petal_level level,
		    uint64_t deadline_ns)
{
	return petal_ring_wait(&ours->rings[number % OPENED],
			       &ours->tickets[number % TRIAL_WINDOW_MAX], level,
			       deadline_ns, NULL);
}

static int petal_await(struct trial_system *system, unsigned least)
{
	struct ours *ours = ours_of(system);
	uint64_t before = ours->done;
	int err = wait_one(ours, before + least - 1, ours->level, soon());

	if (err < 0)
		return err;
	ours->done += least;
	/* An answer covers all before it; what else is there comes along. */
	while (ours->done < ours->posted &&
	       wait_one(ours, ours->done, ours->level, 0) == 0)
		ours->done++;
	return (int)(ours->done - before);
}

/* What is not on all disks yet would disturb whoever is measured next. */
static int petal_end(struct trial_system *system)
{
	struct ours *ours = ours_of(system);
	uint64_t batches;
	int err = 0;

	if (ours->posted > 0)
		err = wait_one(ours, ours->posted - 1, PETAL_LEVEL_DISK3,
			       soon());
	batches = new_batches(ours);
	if (ours->leg.level >= REPLICATE_DISK2 && ours->leg.window > 1 &&
	    batches > 0)
		ours->batch = (double)(ours->posted - ours->records) /
			      (double)batches;
	return err;
}

static void petal_close(struct trial_system *system)
{
	struct ours *ours = ours_of(system);
	while (ours->opened > 0)
		petal_ring_close(&ours->rings[--ours->opened]);
	if (ours->attached)
		petal_node_detach(&ours->node);
	ours->attached = false;
}

static void petal_tell(struct trial_system *system, const struct trial_leg *leg,
		       char *note, size_t size)
{
	const struct ours *ours = ours_of(system);

	if (leg->level >= REPLICATE_DISK2 && leg->window > 1)
		snprintf(note, size, "; %.1f records a journal batch",
			 ours->batch);
}

/* clang-format off */
#define PETAL_SYSTEM(name, ...)                           \
	{                                                 \
		.impl = name,                             \
		.ours = true,                             \
		.levels = (1u << REPLICATE_LEVELS) - 1,   \
		.large = true,                            \
		TRIAL_CALLS(petal),                       \
		.end = petal_end,                         \
		.tell = petal_tell,                       \
		.remark = __VA_ARGS__                     \
	}
/* clang-format on */

struct trial_system replicate_petal =
	PETAL_SYSTEM("petal", "three petald, poll_us = auto");
struct trial_system replicate_petal_memory =
	PETAL_SYSTEM("petal-memory", "three petald, poll_us = auto",
		     .twin = &replicate_petal);
struct trial_system replicate_petal_sleeps =
	PETAL_SYSTEM("petal-sleeps", "three petald, poll_us = 0");
struct trial_system replicate_petal_polls = PETAL_SYSTEM(
	"petal-polls", "three petald, poll_us = 1000", .spin = true);
struct trial_system replicate_petal_distant =
	PETAL_SYSTEM("petal", "three petald, a ring of 128 MiB");
struct trial_system replicate_petal_plaintext =
	PETAL_SYSTEM("plaintext", "three petald");
struct trial_system replicate_petal_encrypted =
	PETAL_SYSTEM("encrypted", "three petald");

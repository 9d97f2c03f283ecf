/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ours: three petald on the loopback, provider tcp, one ring, and the bench as its producer, by
 * fabric/client.h. Nobody takes the records of the peers, so our messages soon expire. Only where
 * the ladder waits for a message's fate, it goes to a worker.
 */
#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/ladder.h"
#include "bench/method/mem2.h"
#include "bench/method/payload.h"
#include "bench/method/steady.h"
#include "bench/porch.h"
#include "bench/replicate.h"
#include "shm/error.h"

#define RING "bench"
#define DATA_BYTES (UINT64_C(32) << 20)
/* From this length on, a message is written in the ring, as the star fills its records in place. */
#define LOAN_BYTES (64u << 10)

enum { WORK = 1, NOBODY };

struct put {
	struct petal_client_call call;
	struct petal_output output;
	bool has_ended;
};

struct ours {
	struct petal_node node;
	struct petal_client *client;
	struct put puts[TRIAL_WINDOW_MAX];
	uint8_t *payloads;
	uint64_t posted;
	uint64_t done;
	enum petal_fate until;
	struct trial_leg leg;
	enum petal_level level;
	struct petal_trio trio;
	uint64_t data_bytes; /* of the ring; 0: DATA_BYTES */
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
	       : system->twin != NULL                 ? &mapped
	       : system == &replicate_petal_polls     ? &polls
	       : system == &replicate_petal_plaintext ? &plaintext
	       : system == &replicate_petal_encrypted ? &encrypted
	       : system == &replicate_petal_distant   ? &distant
						      : &usual;
}

static bool is_ladder(const struct trial_system *system)
{
	return system == &ladder_put || system == &ladder_put_memory;
}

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
	static const struct petal_node_queue queues[] = {
		{ "work", 4096, PETAL_S(60), 0, 0 },
		{ "nobody", 4096, PETAL_S(60), 0, 0 },
	};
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
						ours->data_bytes, queues, 2);
		if (err == 0 || err == -EEXIST)
			return 0;
	} while (petal_clock_now_ns() < end_ns && !petal_nest_stopped());
	return fail(system, "cannot create a ring on three petald", err);
}

static int open_client(const char *dir, struct petal_client **ret_client)
{
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = &dir,
						      .dir_count = 1 };

	return petal_client_open(RING, &options,
				 petal_clock_now_ns() + PETAL_S(TRIAL_START_S),
				 ret_client);
}

static void work(void *dir)
{
	struct petal_client *client;
	int err = open_client(dir, &client);

	while (err >= 0)
		err = porch_consume(client, PETAL_CLOCK_NEVER);
	exit(1);
}

/* Puts @count messages of 16 KiB, and waits until all earlier records are on all disks. */
static int put_ballast(struct ours *ours, unsigned count)
{
	static const uint8_t payload[16 << 10];
	struct petal_output outputs[64];
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = soon(),
		.outputs = outputs,
		.output_count = count,
		.level = PETAL_LEVEL_DISK3,
	};

	for (unsigned i = 0; i < count; i++)
		outputs[i] = (struct petal_output){ .queue = NOBODY,
						    .length = sizeof(payload),
						    .bytes = payload,
						    .expires_ns = 1 };
	return petal_client_run(ours->client, &call);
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
	if (err == 0)
		err = open_client(ours->trio.dirs[0], &ours->client);
	snprintf(system->version, sizeof(system->version),
		 "petald, tcp, encrypt = %s", ours->trio.encrypt);
	/* On a virtual machine, the first touch of a page costs more than the records in it. */
	for (uint64_t pos = 0; err == 0 && pos <= ours->data_bytes;
	     pos += 1 << 20)
		err = put_ballast(ours, 64);
	if (err == 0 && is_ladder(system))
		err = petal_nest_fork(nest, work, ours->trio.dirs[0]);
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

	if (leg->bytes > petal_client_length_max(ours->client))
		return -EMSGSIZE;
	ours->leg = *leg;
	ours->until = !is_ladder(system) || leg->level < LADDER_TAKEN
			      ? PETAL_FATE_WAITS
		      : leg->level == LADDER_TAKEN ? PETAL_FATE_TAKEN
						   : PETAL_FATE_DONE;
	ours->level =
		!is_ladder(system)
			? (enum petal_level)(PETAL_LEVEL_MEM2 + leg->level)
		: ours->until == PETAL_FATE_WAITS ? (enum petal_level)leg->level
						  : PETAL_LEVEL_MEM2;
	ours->records = ours->posted;
	new_batches(ours);
	free(ours->payloads);
	ours->payloads = calloc(leg->window, leg->bytes);
	return ours->payloads ? 0 : -ENOMEM;
}

static void on_put(struct petal_client_call *call)
{
	((struct put *)call)->has_ended = true;
}

static int petal_post(struct trial_system *system, uint64_t sequence)
{
	struct ours *ours = ours_of(system);
	struct put *put = &ours->puts[ours->posted % TRIAL_WINDOW_MAX];
	void *bytes = ours->payloads +
		      ours->posted++ % ours->leg.window * ours->leg.bytes;
	const bool is_work = ours->until != PETAL_FATE_WAITS;
	int err = 0;

	*put = (struct put){
		.call = { .size = sizeof(put->call),
			  .verb = PETAL_CLIENT_FORWARD,
			  .deadline_ns = PETAL_CLOCK_NEVER,
			  .done = on_put,
			  .outputs = &put->output,
			  .output_count = 1,
			  .level = ours->level },
		.output = { .queue = is_work ? WORK : NOBODY,
			    .length = (uint32_t)ours->leg.bytes,
			    .expires_ns = is_work ? 0
						  : petal_payload_expiry_ns() },
	};
	if (ours->leg.bytes >= LOAN_BYTES)
		err = petal_client_loan(ours->client, &put->output, &bytes);
	if (err < 0)
		return err;
	petal_payload_fill(bytes, ours->leg.bytes, sequence);
	put->output.bytes = bytes;
	/* One at a time, a program would use the call that waits. */
	return ours->leg.window == 1
		       ? 0
		       : petal_client_start(ours->client, &put->call);
}

/* The worker takes the messages in order. */
static int await_worker(struct ours *ours, const struct petal_client_call *put)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_AWAIT,
		.deadline_ns = soon(),
		.queue = WORK,
		.until = ours->until,
		.index = put->index,
		.lsn = put->lsn,
	};
	int fate = petal_client_run(ours->client, &call);

	return fate < 0 ? fate : fate < (int)ours->until ? -ETIMEDOUT : 0;
}

static int petal_await(struct trial_system *system, unsigned least)
{
	struct ours *ours = ours_of(system);
	const uint64_t before = ours->done;
	struct put *put = &ours->puts[(before + least - 1) % TRIAL_WINDOW_MAX];
	int err = 0;

	if (ours->leg.window == 1)
		err = petal_client_run(ours->client, &put->call);
	while (err == 0 && !put->has_ended)
		err = petal_client_step(ours->client, soon()) == 0 ? -ETIMEDOUT
								   : 0;
	while (err == 0 && ours->done < ours->posted &&
	       ours->puts[ours->done % TRIAL_WINDOW_MAX].has_ended) {
		put = &ours->puts[ours->done++ % TRIAL_WINDOW_MAX];
		err = put->call.result;
	}
	if (err == 0 && ours->until != PETAL_FATE_WAITS)
		err = await_worker(ours, &put->call);
	return err < 0 ? err : (int)(ours->done - before);
}

/* What is not on all disks yet would disturb whoever is measured next. */
static int petal_end(struct trial_system *system)
{
	struct ours *ours = ours_of(system);
	int err = put_ballast(ours, 1);
	uint64_t batches = new_batches(ours);

	if (ours->level >= PETAL_LEVEL_DISK2 && ours->leg.window > 1 &&
	    batches > 0)
		ours->batch = (double)(ours->posted - ours->records) /
			      (double)batches;
	return err;
}

static void petal_close(struct trial_system *system)
{
	struct ours *ours = ours_of(system);

	petal_client_close(ours->client);
	ours->client = NULL;
	free(ours->payloads);
	ours->payloads = NULL;
	if (ours->attached)
		petal_node_detach(&ours->node);
	ours->attached = false;
}

static void petal_tell(struct trial_system *system, const struct trial_leg *leg,
		       char *note, size_t size)
{
	const struct ours *ours = ours_of(system);

	if (!is_ladder(system) && leg->level >= REPLICATE_DISK2 &&
	    leg->window > 1)
		snprintf(note, size, "; %.1f records a journal batch",
			 ours->batch);
}

/* clang-format off */
#define PETAL_SYSTEM(name, ...)                           \
	{                                                 \
		.impl = name,                             \
		.ours = true,                             \
		.levels = (1u << LADDER_COUNT) - 1,       \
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
struct trial_system ladder_put =
	PETAL_SYSTEM("put", "a put by client.h, three petald");
struct trial_system ladder_put_memory =
	PETAL_SYSTEM("put-memory", "as put", .twin = &ladder_put);

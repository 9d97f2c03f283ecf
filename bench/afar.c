/* SPDX-License-Identifier: Apache-2.0 */
/*
 * afar - what a program pays for a ring whose primary is another node
 *
 * Three nodes run on the loopback, once for each provider. Node 1 is the primary, and nodes 1
 * and 2 have relays. This program opens the ring three times: at node 1 (shared memory), at
 * node 2 (through the relays), and at node 3 (over TCP).
 *
 * A sample of "put" is one petal_ring_send() at mem2. A sample of "take" is one
 * petal_ring_take() of a message that is ready. In each round, each way has one leg.
 */
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING_BYTES (UINT64_C(16) << 20)
#define BYTES 256u
#define BYTES_MAX (256u << 10)
#define LEG_MESSAGES 200u
#define PATIENCE_NS PETAL_S(60)

enum question { PUT, TAKE, QUESTIONS };
/* The way of each node. */
enum { MEMORY, RELAY, GATEWAY };

static const char *const providers[] = { "tcp", "tcp;ofi_rxm" };
static const char *const questions[QUESTIONS] = { "put", "take" };
static const char *const names[PETAL_TRIO] = { "same host", "relay",
					       "tcp gateway" };

static struct way {
	bool is_open;
	struct petal_node node;
	struct petal_ring ring;
	struct petal_histogram samples[QUESTIONS];
} ways[PETAL_TRIO];

static uint8_t payload[BYTES_MAX];

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PATIENCE_NS;
}

/* Tries again until the nodes have met. */
static int create(const struct petal_trio *trio)
{
	static const struct petal_node_queue queue = {
		.name = "q",
		.slots = 1024,
		.lease_ns = PATIENCE_NS,
	};
	const struct timespec pause = petal_clock_timespec(PETAL_MS(20));
	uint64_t end_ns = soon();
	struct petal_node node;
	char words[256];
	int err;

	do {
		nanosleep(&pause, NULL);
		if (petal_trio_words(trio, words, sizeof(words)) < 0) {
			fprintf(stderr, "afar: a petald has ended: %s\n",
				words);
			return -ECHILD;
		}
		err = petal_node_attach(trio->dirs[MEMORY], &node);
		if (err < 0)
			continue;
		err = petal_ring_create(&node, "afar", RING_BYTES, &queue, 1);
		petal_node_detach(&node);
	} while (err < 0 && err != -EEXIST && petal_clock_now_ns() < end_ns &&
		 !petal_nest_stopped());
	return err == -EEXIST ? 0 : err;
}

/* Fails unless each opening has the way that its row will name. */
static int check_ways(void)
{
	json_t *status;
	json_int_t out = 0;
	int err = petal_node_status(&ways[RELAY].node, &status);

	if (err < 0)
		return err;
	json_unpack(status, "{s:{s:{s:I}}}", "clients", "relay", "out", &out);
	json_decref(status);
	return out > 0 && !petal_ring_is_far(&ways[MEMORY].ring)
		       ? 0
		       : -PETAL_ENOTPRIMARY;
}

static int open_ways(const struct petal_trio *trio)
{
	int err = create(trio);

	for (unsigned i = 0; i < PETAL_TRIO && err == 0; i++) {
		const char *const dirs[] = { trio->dirs[i] };

		err = petal_ring_find(dirs, 1, "afar", soon(), &ways[i].node,
				      &ways[i].ring);
		ways[i].is_open = err == 0;
		for (unsigned q = 0; q < QUESTIONS; q++)
			petal_histogram_init(&ways[i].samples[q]);
	}
	return err == 0 ? check_ways() : err;
}

static void close_ways(void)
{
	for (unsigned i = 0; i < PETAL_TRIO; i++) {
		if (!ways[i].is_open)
			continue;
		petal_ring_close(&ways[i].ring);
		petal_node_detach(&ways[i].node);
		ways[i].is_open = false;
	}
}

static int pass_one(struct way *way, uint32_t bytes)
{
	uint64_t begin_ns = petal_clock_now_ns(), put_ns;
	struct petal_message message;
	int err = petal_ring_send(&way->ring, 1, payload, bytes,
				  PETAL_LEVEL_MEM2, soon(), NULL);

	if (err != 0)
		return err < 0 ? err : -EPROTO;
	put_ns = petal_clock_now_ns();
	err = petal_ring_take(&way->ring, 1, soon(), &message);
	if (err != 0)
		return err < 0 ? err : -ETIMEDOUT;
	petal_histogram_record(&way->samples[TAKE],
			       petal_clock_now_ns() - put_ns);
	petal_histogram_record(&way->samples[PUT], put_ns - begin_ns);
	if (message.length != bytes)
		return -EBADMSG;
	return petal_ring_forward(&way->ring, &message, 1, NULL, 0,
				  PETAL_LEVEL_MEM2, soon());
}

static uint64_t median_of(unsigned way, unsigned question)
{
	return petal_histogram_quantile(&ways[way].samples[question],
					PETAL_HISTOGRAM_P50);
}

static int print(struct petal_row_sink *sink, struct petal_row *row,
		 const char *provider)
{
	char note[96];
	int err = 0;

	for (unsigned i = 0; i < QUESTIONS * PETAL_TRIO && err == 0; i++) {
		unsigned question = i / PETAL_TRIO, way = i % PETAL_TRIO;
		int used =
			snprintf(note, sizeof(note), "provider %s", provider);

		if (way == RELAY)
			snprintf(note + used, sizeof(note) - (size_t)used,
				 "; %.2f x the time of the tcp gateway",
				 (double)median_of(RELAY, question) /
					 (double)median_of(GATEWAY, question));
		row->question = questions[question];
		row->impl = names[way];
		row->note = note;
		petal_row_take(row, &ways[way].samples[question]);
		err = petal_row_print(sink, row);
	}
	row->note = "";
	return err;
}

static int run_provider(struct petal_row_sink *sink,
			const struct petal_options *options,
			const char *provider)
{
	struct petal_trio trio = { .provider = provider, .relays = true };
	uint32_t bytes = options->bytes != 0 ? (uint32_t)options->bytes : BYTES;
	unsigned count = options->rounds * PETAL_TRIO * LEG_MESSAGES;
	struct petal_nest nest;
	struct petal_row row;
	int err = petal_nest_open(&nest, options->dir);

	if (err < 0)
		return err;
	err = petal_trio_start(&trio, &nest);
	if (err == 0)
		err = open_ways(&trio);
	if (err == 0)
		err = petal_steady_await(&trio, "afar");
	for (unsigned i = 0; i < count && err == 0; i++)
		err = petal_nest_stopped()
			      ? -EINTR
			      : pass_one(&ways[i / LEG_MESSAGES % PETAL_TRIO],
					 bytes);
	close_ways();
	petal_nest_close(&nest);
	petal_row_init(&row, "afar");
	row.level = "mem2";
	row.bytes = bytes;
	row.rounds = options->rounds;
	return err == 0 ? print(sink, &row, provider) : err;
}

static int run(struct petal_row_sink *sink, const struct petal_options *options)
{
	int err = 0;

	for (size_t i = 0; i < sizeof(providers) / sizeof(*providers); i++) {
		if (err == 0 && petal_options_want(options->only, providers[i]))
			err = run_provider(sink, options, providers[i]);
	}
	return err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = BYTES_MAX,
		.bytes_help = "of each message",
		.quick_rounds = 2,
		.stores = true,
	};

	return petal_options_main("afar", &form, argc, argv, run);
}

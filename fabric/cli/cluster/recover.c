/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a ring waits for that lost all its memory, and an operator's word that it
 * shall wait no longer.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <jansson.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"
#include "shm/error.h"

#define FORMER_NS \
	PETAL_S(10)      /* how long a replaced member may take to come back */
#define CONFIRM_TRIES 25 /* while members join the ring */
#define AGAIN_NS PETAL_MS(200)
#define OPEN_NS PETAL_S(30) /* how long to wait until it is */

struct recover {
	const char *dir;
	const char *ring; /* NULL: the registry, or all rings */
	bool registry;
	bool accept_loss;
	bool confirm_loss;
	bool json;
};

static void usage(FILE *to)
{
	fputs("Usage: petal recover [--dir DIR] [--json] [--accept-loss] RING\n"
	      "       petal recover [--dir DIR] --confirm-loss [RING]\n"
	      "       petal recover [--dir DIR] [--accept-loss] --registry\n\n"
	      "Says for which members a ring without a primary waits. With --registry, the\n"
	      "command says for which nodes this node waits before it votes in the registry.\n\n"
	      "  --accept-loss  let the ring continue with the best log of the running members:\n"
	      "                 records that only other members have are lost. With --registry,\n"
	      "                 let this node vote without the nodes for which it waits\n"
	      "  --confirm-loss confirm the loss that RING reports, or that any ring does,\n"
	      "                 so that it is no longer a fault\n"
	      "  --registry     ask about the vote of this node instead of a ring\n"
	      "  --json         print one JSON object\n"
	      "  --dir DIR      directory of the node (default " CLI_DIR_DEFAULT
	      ")\n",
	      to);
}

/* -1 to go on, or the exit code. */
static int read_call(int argc, char **argv, struct recover *call)
{
	const struct cli_option options[] = {
		{ "accept-loss", .flag = &call->accept_loss },
		{ "confirm-loss", .flag = &call->confirm_loss },
		{ "dir", .text = &call->dir },
		{ "json", .flag = &call->json },
		{ "registry", .flag = &call->registry },
		{ 0 },
	};
	int code;

	*call = (struct recover){ .dir = NULL };
	code = cli_option_read(argc, argv, options, usage);
	if (code >= 0)
		return code;
	if (call->confirm_loss &&
	    (call->accept_loss || call->registry || call->json)) {
		fprintf(stderr,
			"petal recover: expected --confirm-loss without "
			"--accept-loss, --registry and --json\n");
		return 2;
	}
	if (optind + !call->registry == argc ||
	    (call->confirm_loss && optind == argc)) {
		call->ring = argv[optind];
		code = cli_address_find_node(&call->dir, call->ring);
		return code == 0 ? -1 : code;
	}
	fprintf(stderr, "petal recover: expected the name of one ring, or "
			"--registry\n");
	return 2;
}

static void print_open(const struct recover *call, const json_t *ring)
{
	bool is_here = strcmp(cli_ask_text(ring, "role"), "primary") == 0;
	char words[CLI_ASK_LOSS_BYTES], where[32] = "here";

	if (call->json) {
		json_dumpf(ring, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
		putchar('\n');
		return;
	}
	cli_ask_loss(ring, words);
	if (!is_here)
		snprintf(where, sizeof(where), "at node %" PRId64,
			 (int64_t)json_integer_value(
				 json_object_get(ring, "primary")));
	printf("ring %s is open %s in epoch %" PRId64 ": %s\n", call->ring,
	       where,
	       (int64_t)json_integer_value(json_object_get(ring, "epoch")),
	       words);
}

/* The first epoch that may be open after the ring was recovered. */
static int64_t next_epoch(struct petal_node *node, const char *name)
{
	json_t *ring = cli_ask_ring(node, name);
	int64_t epoch = json_integer_value(json_object_get(ring, "epoch"));
	bool was_open = strcmp(cli_ask_text(ring, "state"), "open") == 0;

	json_decref(ring);
	return epoch + was_open;
}

/* Sends the request, and again while a replaced member comes back. */
static int request(const struct recover *call, struct petal_node *node,
		   int64_t *ret_epoch, json_t **ret_answer)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	uint64_t end_ns = petal_clock_now_ns() + FORMER_NS;
	json_t *object = json_pack("{s:s, s:s, s:b}", "op", "ring-recover",
				   "name", call->ring, "accept_loss",
				   call->accept_loss);
	struct cli_patience patience;
	int err = object == NULL ? -EINVAL : -EINPROGRESS;

	for (unsigned n = 0;
	     err == -EINPROGRESS && petal_clock_now_ns() < end_ns; n++) {
		if (n == 1)
			fprintf(stderr, "petal recover: ring '%s': %s\n",
				call->ring, node->error);
		if (n > 0)
			nanosleep(&pause, NULL);
		cli_patience_begin(&patience, call->dir);
		*ret_epoch = next_epoch(node, call->ring);
		err = petal_node_request(node, object, NULL, 0, ret_answer);
		cli_patience_end(&patience);
	}
	json_decref(object);
	return err;
}

static int ask(const struct recover *call, struct petal_node *node)
{
	json_t *answer = NULL, *ring;
	int64_t epoch = 0;
	int err = request(call, node, &epoch, &answer);

	if (err < 0) {
		fprintf(stderr, "petal recover: ring '%s': %s\n", call->ring,
			node->error[0] != '\0' ? node->error
					       : petal_strerror(err));
		return err == -EALREADY ? 0 : 1;
	}
	if (!call->json)
		printf("ring %s: %s\n", call->ring,
		       cli_ask_text(answer, "message"));
	fflush(stdout);
	epoch -= json_is_true(json_object_get(answer, "is_open"));
	json_decref(answer);
	ring = cli_ask_open_ring(node, call->ring, epoch, OPEN_NS);
	if (ring == NULL) {
		fprintf(stderr,
			"petal recover: ring '%s' opens when one more member "
			"is up: start one, even with an empty disk\n",
			call->ring);
		return 1;
	}
	print_open(call, ring);
	json_decref(ring);
	return 0;
}

static int ask_of_registry(const struct recover *call, struct petal_node *node)
{
	json_t *request = json_pack("{s:s, s:b}", "op", "registry-recover",
				    "accept_loss", call->accept_loss);
	json_t *answer;
	int err = petal_node_request(node, request, NULL, 0, &answer);

	json_decref(request);
	if (err < 0) {
		fprintf(stderr, "petal recover: %s\n",
			node->error[0] != '\0' ? node->error
					       : petal_strerror(err));
		return err == -EALREADY ? 0 : 1;
	}
	printf("%s\n", json_string_value(json_object_get(answer, "message")));
	json_decref(answer);
	return 0;
}

/* The request names the loss that is printed, so it cannot confirm a later one. */
static int confirm_ring(struct petal_node *node, const json_t *ring)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	const char *name = cli_ask_text(ring, "name");
	json_t *object = json_pack(
		"{s:s, s:s, s:O?}", "op", "ring-confirm-loss", "name", name,
		"epoch",
		json_object_get(json_object_get(ring, "loss"), "epoch"));
	char words[CLI_ASK_LOSS_BYTES];
	json_t *answer = NULL;
	int err = object == NULL ? -ENOMEM : -EAGAIN;

	for (unsigned n = 0; err == -EAGAIN && n < CONFIRM_TRIES; n++) {
		if (n > 0)
			nanosleep(&pause, NULL);
		err = petal_node_request(node, object, NULL, 0, &answer);
	}
	json_decref(object);
	if (err < 0) {
		fprintf(stderr, "petal recover: ring '%s': %s\n", name,
			node->error[0] != '\0' ? node->error
					       : petal_strerror(err));
		return 1;
	}
	json_decref(answer);
	cli_ask_loss(ring, words);
	printf("ring %s: confirmed that %s\n", name, words);
	return 0;
}

/* The name of a ring stands for all its shards. */
static bool is_part_of(const json_t *shard, const char *name)
{
	char whole[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_ring(cli_ask_text(shard, "name"), whole);
	return strcmp(cli_ask_text(shard, "name"), name) == 0 ||
	       strcmp(whole, name) == 0;
}

static int ask_each(const struct recover *call, struct petal_node *node)
{
	struct cli_patience patience;
	json_t *answer = NULL, *ring;
	int code = ask(call, node);
	size_t i;

	cli_patience_begin(&patience, call->dir);
	petal_ring_list(node, &answer);
	cli_patience_end(&patience);
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		struct recover other = *call;

		other.ring = cli_ask_text(ring, "name");
		if (is_part_of(ring, call->ring) &&
		    strcmp(other.ring, call->ring) != 0)
			code |= ask(&other, node);
	}
	json_decref(answer);
	return code;
}

static int confirm(const struct recover *call, struct petal_node *node)
{
	bool is_found = call->ring == NULL, has_loss = false;
	json_t *answer, *ring;
	int code = 0, err = petal_ring_list(node, &answer);
	size_t i;

	if (err < 0) {
		cli_ask_say(call->dir, err, node->error);
		return 1;
	}
	json_array_foreach (json_object_get(answer, "rings"), i, ring) {
		if (call->ring != NULL && !is_part_of(ring, call->ring))
			continue;
		is_found = true;
		if (!json_is_true(json_object_get(ring, "loss_unconfirmed")))
			continue;
		has_loss = true;
		code |= confirm_ring(node, ring);
	}
	json_decref(answer);
	if (!is_found)
		fprintf(stderr,
			"petal recover: ring '%s': there is no such ring\n",
			call->ring);
	else if (!has_loss)
		puts("this node knows of no loss to confirm");
	return code | !is_found;
}

int cli_recover(int argc, char **argv)
{
	struct cli_patience patience;
	struct petal_node node;
	struct recover call;
	int code = read_call(argc, argv, &call);

	if (code >= 0)
		return code;
	cli_patience_begin(&patience, call.dir);
	if (cli_ask_attach(call.dir, &node) < 0) {
		cli_patience_end(&patience);
		return 1;
	}
	if (call.registry)
		code = ask_of_registry(&call, &node);
	else if (call.confirm_loss)
		code = confirm(&call, &node);
	cli_patience_end(&patience);
	if (!call.registry && !call.confirm_loss)
		code = ask_each(&call, &node);
	petal_node_detach(&node);
	return code;
}

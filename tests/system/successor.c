/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A producer and a taker of one ring (bench/succession.h), while somebody kills
 * its primary again and again, or torments its members in other ways.
 *
 *    successor make DIR RING [WHEN_OUT LEVEL]   makes the ring
 *    successor drop DIR RING               deletes it
 *    successor run LEVEL RING DIR...       until the end of stdin
 *    successor bursts LEVEL RING DIR...    the same, with a rest after each 64 records
 *    successor again BOOK LEVEL RING DIR...  the same, and may be killed itself:
 *                                          BOOK is a file, and whoever opens it
 *                                          next goes on
 *
 * Says "primary DIR" when it has found one, and prints a JSON line at the end.
 * Run by replace.sh, degrade.sh, restart.sh, survivor.sh, and by petals.py.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <jansson.h>

#include "bench/succession.h"
#include "shm/clock.h"
#include "shm/error.h"

#define REST_US 40000u

static struct petal_succession succession;

static void say_primary(struct petal_succession *s)
{
	uint32_t primary;

	pthread_mutex_lock(&s->lock);
	primary = s->node;
	pthread_mutex_unlock(&s->lock);
	for (unsigned i = 0; i < s->dir_count; i++) {
		struct petal_node node;

		if (petal_node_attach(s->dirs[i], &node) < 0)
			continue;
		if (node.id == primary)
			printf("primary %s\n", s->dirs[i]);
		petal_node_detach(&node);
	}
	fflush(stdout);
}

static void print_counts(const struct petal_succession *s)
{
	printf("{\"level\": \"%s\", \"acknowledged\": %" PRIu64
	       ", \"missing\": %" PRIu64 ", \"misplaced\": %" PRIu64
	       ", \"unsent\": %" PRIu64 ", \"twice\": %" PRIu64
	       ", \"unknown\": %" PRIu64 ", \"found\": %" PRIu64
	       ", \"sent_again\": %" PRIu64 ", \"delivered_again\": %" PRIu64
	       ", \"followed\": %u"
	       ", \"degraded\": %" PRIu64 "}\n",
	       petal_level_name(s->level), s->acknowledged, s->missing,
	       s->misplaced, s->unsent, s->counts.twice, s->counts.unknown,
	       s->counts.found, s->counts.again, s->counts.comes_again,
	       s->unasked, s->counts.degraded);
}

static int complain(const struct petal_succession *s, int err)
{
	fprintf(stderr, "successor: %s: %s\n",
		s->what ? s->what
			: "what was acknowledged and what came differ",
		petal_strerror(err));
	return 1;
}

static int run(struct petal_succession *s, unsigned rest_us, int err)
{
	char nothing[64];

	if (err < 0)
		return complain(s, err);
	atomic_store(&s->rest_us, rest_us);
	say_primary(s);
	while (read(STDIN_FILENO, nothing, sizeof(nothing)) > 0)
		continue;
	err = petal_succession_close(&succession);
	print_counts(s);
	return err < 0 ? complain(s, err) : 0;
}

/* What petal_ring_create() leaves to the node's configuration is said. */
static int make_for(const char *dir, const char *name, char **how)
{
	json_t *request = json_pack("{s:s, s:s, s:s, s:s, s:I, s:[{s:s, s:I}]}",
				    "op", "ring-create", "name", name,
				    "when_out", how[0], "level", how[1],
				    "data_bytes", (json_int_t)1 << 20, "queues",
				    "name", "q", "lease_ns",
				    (json_int_t)PETAL_S(2));
	json_t *answer = NULL;
	struct petal_node node;
	int err = petal_node_attach(dir, &node);

	if (err == 0) {
		err = petal_node_request(&node, request, NULL, 0, &answer);
		petal_node_detach(&node);
	}
	json_decref(request);
	json_decref(answer);
	return err;
}

/* An earlier call may have made the ring, and heard no answer in time. */
static int is_not_made(int err)
{
	return err < 0 && err != -EEXIST;
}

static int drop(const char *dir, const char *name)
{
	struct petal_node node;
	int err = petal_node_attach(dir, &node);

	if (err == 0) {
		err = petal_ring_discard(&node, name);
		petal_node_detach(&node);
	}
	return err;
}

int main(int argc, char **argv)
{
	const char *book = NULL;
	enum petal_level level;
	unsigned rest_us = 0;

	if (argc == 4 && strcmp(argv[1], "make") == 0)
		return is_not_made(petal_succession_make(argv[2], argv[3]));
	if (argc == 6 && strcmp(argv[1], "make") == 0)
		return is_not_made(make_for(argv[2], argv[3], argv + 4));
	if (argc == 4 && strcmp(argv[1], "drop") == 0)
		return drop(argv[2], argv[3]) < 0 ? 1 : 0;
	if (argc > 2 && strcmp(argv[1], "again") == 0) {
		book = argv[2];
		argc--;
		argv++;
	} else if (argc > 1 && strcmp(argv[1], "bursts") == 0) {
		rest_us = REST_US;
	} else if (argc < 2 || strcmp(argv[1], "run") != 0) {
		return 2;
	}
	if (argc < 5 || petal_level_parse(argv[2], &level) < 0)
		return 2;
	return run(&succession, rest_us,
		   petal_succession_open(
			   &succession, (const char *const *)argv + 4,
			   (unsigned)argc - 4, argv[3], level, false, book));
}

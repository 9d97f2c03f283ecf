/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/ring/keep.h"

#include <errno.h>
#include <getopt.h>
#include <string.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/common/survey.h"
#include "fabric/client/core/private.h"
#include "fabric/config/retention.h"
#include "fabric/cli/queue/read.h"
#include "fabric/program/option.h"
#include "shm/clock.h"

#define SAY_NS PETAL_S(2)
#define END_NS PETAL_S(30)

struct wish {
	const char *dir, *ring, *queue;
	const char *keep; /* NULL: the wish is for a group */
	const char *group;
	bool needs_guard;
	struct petal_position from;
};

static int ask(struct petal_client *client, const struct wish *wish,
	       uint64_t for_ns)
{
	uint64_t deadline_ns = petal_clock_now_ns() + for_ns;

	return wish->keep != NULL
		       ? petal_client_keep(client, wish->queue, wish->keep,
					   deadline_ns)
		       : petal_client_add_group(client, wish->queue,
						wish->group, &wish->from,
						deadline_ns);
}

static int fulfil(const struct wish *wish)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = &wish->dir,
		.dir_count = 1,
	};
	const char *address = wish->ring;
	struct petal_client *client;
	struct cli_survey survey;
	int err = cli_address_for_client(&address, wish->dir);

	if (err != 0)
		return err;
	err = petal_client_open(address, &options, 0, &client);
	cli_survey_init(&survey, address, END_NS);
	survey.client = client;
	if (err == 0 && wish->needs_guard &&
	    !cli_survey_is_guarded(&survey, wish->ring)) {
		petal_client_close(client);
		return 1;
	}
	if (err == 0)
		err = ask(client, wish, SAY_NS);
	if (err == -EAGAIN || err == -ETIMEDOUT) {
		fprintf(stderr, "petal ring: waits: %s\n",
			petal_client_why(client));
		err = ask(client, wish, END_NS);
	}
	/* The default fails for the rings of pipelines and of SQS. */
	if (err < 0)
		fprintf(stderr, "petal: ring '%s': %s%s\n", wish->ring,
			petal_client_why(client),
			wish->queue == wish->ring &&
					strstr(petal_client_why(client),
					       "no such queue") != NULL
				? ": expected --queue with a name from petal rings"
				: "");
	petal_client_close(client);
	return err < 0;
}

/* Reads the options, the ring's name, and one more word. Returns -1 to go on, or the exit code. */
static int read_wish(int argc, char **argv, const struct cli_option *options,
		     void (*usage)(FILE *to), const char *expected,
		     struct wish *wish)
{
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (argc - optind != 2) {
		fprintf(stderr,
			"petal ring: expected the name of a ring, and %s\n",
			expected);
		return 2;
	}
	wish->ring = argv[optind];
	code = cli_address_find_ring(&wish->ring, &wish->dir);
	if (code != 0)
		return code;
	if (wish->queue == NULL)
		wish->queue = wish->ring;
	return -1;
}

int cli_keep(int argc, char **argv, void (*usage)(FILE *to))
{
	struct wish wish = { 0 };
	bool yes = false;
	const struct cli_option options[] = {
		{ "dir", .text = &wish.dir },
		{ "queue", .text = &wish.queue },
		{ "yes", .flag = &yes },
		{ 0 },
	};
	char value[PETAL_RETENTION_TEXT_BYTES + sizeof(CLIENT_DISCARD)];
	struct petal_retention retention;
	const char *keep;
	int code = read_wish(argc, argv, options, usage,
			     PETAL_RETENTION_EXPECTED, &wish);

	if (code >= 0)
		return code;
	keep = argv[optind + 1];
	if (strlen(keep) >= PETAL_RETENTION_TEXT_BYTES ||
	    !petal_retention_parse(keep, strlen(keep), &retention)) {
		fprintf(stderr,
			"petal ring: keep is '%s', expected " PETAL_RETENTION_EXPECTED
			"\n",
			keep);
		return 2;
	}
	snprintf(value, sizeof(value), "%s%s", keep, yes ? CLIENT_DISCARD : "");
	wish.keep = value;
	wish.needs_guard = !yes;
	code = fulfil(&wish);
	if (code == 0)
		printf("queue %s of ring %s keeps %s\n", wish.queue, wish.ring,
		       petal_retention_is_on(retention) ? keep : "no history");
	return code;
}

int cli_keep_follow(int argc, char **argv, void (*usage)(FILE *to))
{
	struct wish wish = { 0 };
	const char *from = NULL;
	const struct cli_option options[] = {
		{ "dir", .text = &wish.dir },
		{ "queue", .text = &wish.queue },
		{ "from", .text = &from },
		{ 0 },
	};
	int code = read_wish(argc, argv, options, usage,
			     "the name of the new group", &wish);

	if (code >= 0)
		return code;
	if (!cli_read_position("petal ring", from, &wish.from))
		return 2;
	wish.group = argv[optind + 1];
	code = fulfil(&wish);
	if (code == 0)
		printf("queue %s of ring %s follows queue %s\n", wish.group,
		       wish.ring, wish.queue);
	return code;
}

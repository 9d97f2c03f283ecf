/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts 256 B by fabric/client.h, one message at a time, for polling.py.
 *
 *    guest-puts ADDRESS LEVEL COUNT [FILE]
 *
 * A COUNT of 0 creates the ring, with LEVEL as its least level.
 *
 * With FILE, it goes on until COUNT puts have each taken less than the 10 ms for which a client
 * polls. Any other put has waited for the host. For it, and for the next one, FILE gets a line with
 * the begin and the end, in seconds.
 *
 * Standard output gets "1" before these puts and "0" after them, so that the file tracing_on can
 * take its place. Standard error gets the nanoseconds of the quick puts.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fabric/client.h"
#include "shm/clock.h"

/* These wake the ring, and its backups. */
#define WARM_UP 10u
#define SLOW_NS PETAL_MS(10)
#define SLOW_MAX 4096u

static struct petal_client *client;

static void check(int err)
{
	if (err == 0)
		return;
	fprintf(stderr, "guest-puts: %s\n", petal_client_why(client));
	exit(1);
}

static void put(unsigned long count)
{
	static const char bytes[256];
	const struct petal_output output = { .queue = 1,
					     .bytes = bytes,
					     .length = sizeof(bytes) };

	while (count-- > 0)
		check(petal_client_put(client, &output, 1, PETAL_CLOCK_NEVER));
}

static int sample(unsigned long count, const char *path)
{
	static uint64_t slow_ns[SLOW_MAX][2];
	uint64_t begin_ns, quick_ns = 0;
	unsigned slow = 0;
	bool has_slept = true;
	FILE *file = fopen(path, "we");

	put(WARM_UP);
	begin_ns = petal_clock_now_ns();
	if (file == NULL || write(STDOUT_FILENO, "1", 1) != 1)
		return 1;
	while (count > 0 && slow < SLOW_MAX) {
		uint64_t end_ns;

		put(1);
		end_ns = petal_clock_now_ns();
		/* After a sleep, the next put first reads the client's descriptors. */
		if (end_ns - begin_ns >= SLOW_NS || has_slept) {
			slow_ns[slow][0] = begin_ns;
			slow_ns[slow++][1] = end_ns;
		} else {
			quick_ns += end_ns - begin_ns;
			count--;
		}
		has_slept = end_ns - begin_ns >= SLOW_NS;
		begin_ns = end_ns;
	}
	if (write(STDOUT_FILENO, "0", 1) != 1)
		return 1;
	for (unsigned i = 0; i < slow; i++)
		fprintf(file, "%.6f %.6f\n", (double)slow_ns[i][0] / 1e9,
			(double)slow_ns[i][1] / 1e9);
	if (count > 0)
		fputs("guest-puts: the host is too busy\n", stderr);
	else
		fprintf(stderr, "%" PRIu64 "\n", quick_ns);
	return fclose(file) != 0 || count > 0;
}

int main(int argc, char **argv)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	struct petal_client_options options = { .size = sizeof(options) };
	unsigned long count;
	int code = 0;

	if ((argc != 4 && argc != 5) ||
	    petal_level_parse(argv[2], &options.level) < 0)
		return 2;
	count = strtoul(argv[3], NULL, 10);
	spec.data_bytes = 8u << 20;
	spec.level = options.level;
	check(petal_client_open(argv[1], &options, 0, &client));
	if (count == 0)
		check(petal_client_create(client, &spec, PETAL_CLOCK_NEVER));
	else if (argc == 5)
		code = sample(count, argv[4]);
	else
		put(count);
	petal_client_close(client);
	return code;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A petal_sender that does what its standard input says, a line a command:
 *
 *    put N      puts the message N, in the format of system/outage.c
 *    long N     the same, but too long for a ring of 64 KiB
 *    flush      waits until all messages are acknowledged
 *    poll       counts the messages in flight
 *    crowd N    lets N other senders put a message each, from 1000 on
 *    give-up    leaves the message alone whose fate nobody knows
 *
 * It answers each command with one line: 0, the error's name, or the message that it
 * gave up.
 *
 *    sender RING LEVEL PATIENCE_MS DIR...
 *
 * With UNTIL_DONE in the environment, a message is in flight until a worker has finished it.
 *
 * Run by sender.sh and quiet.sh.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/sender.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RECORD_BYTES 64u
#define LONG_BYTES 20000u
#define HANG_NS PETAL_S(120) /* only ends a hang */

static int put(struct petal_sender *sender, uint64_t number, uint32_t length)
{
	static uint8_t bytes[LONG_BYTES];
	const struct petal_output output = {
		.queue = 1,
		.length = length,
		.bytes = bytes,
	};

	memcpy(bytes, &number, sizeof(number));
	return petal_sender_put(sender, &output);
}

static int crowd(struct petal_sender_options options, uint64_t count)
{
	static struct petal_sender other;
	int err = 0;

	options.patience_ns = HANG_NS;
	for (uint64_t i = 0; err == 0 && i < count; i++) {
		err = petal_sender_open(&other, &options);
		if (err == 0)
			err = put(&other, 1000 + i, RECORD_BYTES);
		if (err == 0)
			err = petal_sender_flush(&other);
		petal_sender_close(&other);
	}
	return err;
}

static int give_up(struct petal_sender *sender)
{
	struct petal_output output;
	uint64_t number;
	int err = petal_sender_give_up(sender, &output);

	if (err < 0)
		return err;
	memcpy(&number, output.bytes, sizeof(number));
	return (int)number;
}

static int obey(struct petal_sender *sender, const char *line)
{
	uint64_t number;

	if (strcmp(line, "give-up\n") == 0)
		return give_up(sender);
	if (sscanf(line, "crowd %" SCNu64, &number) == 1)
		return crowd(sender->options, number);

	if (strcmp(line, "flush\n") == 0)
		return petal_sender_flush(sender);
	if (strcmp(line, "poll\n") == 0)
		return petal_sender_poll(sender);
	if (sscanf(line, "put %" SCNu64, &number) == 1)
		return put(sender, number, RECORD_BYTES);
	if (sscanf(line, "long %" SCNu64, &number) == 1)
		return put(sender, number, LONG_BYTES);
	return -EINVAL;
}

static void answer(int status)
{
	if (status < 0)
		puts(petal_strerror(status));
	else
		printf("%d\n", status);
	fflush(stdout);
}

int main(int argc, char **argv)
{
	static struct petal_sender sender;
	struct petal_sender_options options = { .until = PETAL_FATE_WAITS };
	char line[64];
	int err;

	if (argc < 5 || petal_level_parse(argv[2], &options.level) < 0)
		return 2;
	if (getenv("UNTIL_DONE") != nullptr)
		options.until = PETAL_FATE_DONE;
	options.ring = argv[1];
	options.patience_ns = HANG_NS;
	options.dirs = (const char *const *)argv + 4;
	options.dir_count = (unsigned)argc - 4;
	err = petal_sender_open(&sender, &options);
	sender.options.patience_ns = PETAL_MS(strtoull(argv[3], NULL, 10));
	answer(err);
	while (err == 0 && fgets(line, sizeof(line), stdin) != NULL)
		answer(obey(&sender, line));
	petal_sender_close(&sender);
	return err == 0 ? 0 : 1;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The producer and the consumer of one round of tests/prove/gate.
 *
 *    gate-client put RING ROUND DIR LEVEL COUNT EPOCH PLACE
 *    gate-client take RING ROUND DIR...
 *
 * put sends COUNT messages at the primary's directory, and then one that stops the primary of EPOCH
 * at PLACE (marker.h). It prints each message that has reached the level. The producer stays with
 * that primary, and looks at the level of the last message only when its standard input has ended.
 *
 * take prints the messages of this round that the ring has, wherever its primary is. It
 * acknowledges only the other messages, so it can be repeated.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "tests/proofs/gate/marker.h"

#define QUEUE 1
#define TEXT_BYTES 128

static const char *name;
static struct petal_node node;
static struct petal_ring ring;

/* It only ends a hang. */
static uint64_t deadline_ns(void)
{
	return petal_clock_now_ns() + PETAL_S(120);
}

static int put(const char *round, const char *dir, const char *level_name,
	       int count, unsigned epoch, const char *place)
{
	struct petal_ring_ticket ticket;
	enum petal_level level;
	char text[TEXT_BYTES];
	int err = petal_level_parse(level_name, &level);

	if (err == 0)
		err = petal_ring_find(&dir, 1, name, deadline_ns(), &node,
				      &ring);
	for (int i = 0; err >= 0 && i < count; i++) {
		snprintf(text, sizeof(text), "%s %d", round, i);
		err = petal_ring_send(&ring, QUEUE, text, strlen(text), level,
				      deadline_ns(), NULL);
		if (err >= 0)
			puts(text);
	}
	if (err < 0)
		return err;
	snprintf(text, sizeof(text), "%s %d " MARKER_FORMAT, round, count,
		 epoch, place);
	err = petal_ring_publish(&ring, QUEUE, text, strlen(text), &ticket);
	if (err < 0)
		return err;
	while (getchar() != EOF)
		continue;
	if (petal_ring_wait(&ring, &ticket, level, 0, NULL) >= 0)
		puts(text);
	return 0;
}

/* A message of its own tells the consumer where the queue ends. */
static int take(const char *round, const char *const *dirs, unsigned dir_count)
{
	size_t length = strlen(round);
	struct petal_message message;
	uint64_t last_lsn;
	int err = petal_ring_find(dirs, dir_count, name, deadline_ns(), &node,
				  &ring);

	if (err == 0)
		err = petal_ring_send(&ring, QUEUE, "end", 3, PETAL_LEVEL_MEM2,
				      deadline_ns(), &last_lsn);
	while (err == 0) {
		const char *text;

		err = petal_ring_take(&ring, QUEUE, deadline_ns(), &message);
		if (err != 0)
			break;
		text = message.bytes;
		if (message.length > length &&
		    memcmp(text, round, length) == 0 && text[length] == ' ')
			printf("%.*s\n", (int)message.length, text);
		else
			err = petal_ring_forward(&ring, &message, 1, NULL, 0,
						 PETAL_LEVEL_NONE,
						 deadline_ns());
		if (message.lsn == last_lsn)
			break;
	}
	return err;
}

int main(int argc, char **argv)
{
	bool is_put = argc == 9 && strcmp(argv[1], "put") == 0;
	int err;

	if (!is_put && (argc < 5 || strcmp(argv[1], "take") != 0)) {
		fputs("gate-client: expected 'put RING ROUND DIR LEVEL COUNT EPOCH PLACE' or "
		      "'take RING ROUND DIR...'\n",
		      stderr);
		return 2;
	}
	name = argv[2];
	if (is_put)
		err = put(argv[3], argv[4], argv[5], atoi(argv[6]),
			  atoi(argv[7]), argv[8]);
	else
		err = take(argv[3], (const char *const *)argv + 4, argc - 4);
	if (err != 0)
		fprintf(stderr, "gate-client: cannot %s: %s\n", argv[1],
			err < 0 ? petal_strerror(err) : "no message comes");
	return err != 0;
}

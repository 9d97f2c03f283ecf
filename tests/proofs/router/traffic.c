/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes or checks numbered messages, for tests/prove/router.
 *
 *    router-traffic ROLE NAME FOLDER COUNT WRITERS EACH
 *
 * WRITERS is the number of writers for a reader, and its own index for a writer. One of EACH
 * messages is large; 0: none is. A reader prints "flowing" when it has heard each writer. A writer
 * sends its first message, and the others after a line on its standard input.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rings/channel.h"
#include "shm/mix.h"

#define WAIT_NS PETAL_S(200)
#define LARGE_BYTES 300000u
#define WRITERS_MAX 8u
#define OPEN_REQUESTS 40u
#define UNANSWERED_EACH 97u

static struct petal_channel *channel;
static uint64_t count, writers, each;
static uint64_t words[LARGE_BYTES / 8 + 64];

static void die(const char *what, uint64_t number)
{
	fprintf(stderr, "router-traffic: message %" PRIu64 ": %s\n", number,
		what);
	exit(1);
}

static void must(int err, uint64_t number)
{
	if (err < 0)
		die(petal_channel_explain(channel, err), number);
}

/* Fills "words". Return: the message's length. */
static uint32_t message_make(uint64_t writer, uint64_t number)
{
	uint64_t hash = petal_mix(number * WRITERS_MAX + writer);
	uint32_t length = 16 + (uint32_t)(hash % 48) +
			  (each && number % each == each - 1 ? LARGE_BYTES : 0);

	words[0] = writer;
	words[1] = number;
	for (uint32_t i = 2; i <= length / 8; i++)
		words[i] = hash + i;
	return length;
}

static void message_check(const struct petal_channel_message *message,
			  uint64_t writer, uint64_t number)
{
	const uint64_t *got = message->bytes;

	if (message->length >= 16 && got[1] != number)
		die(got[1] < number ? "an earlier one came again"
				    : "it is lost or late",
		    number);
	if (message->length != message_make(writer, number) ||
	    memcmp(got, words, message->length) != 0 || message->again)
		die("it is damaged", number);
}

static void go_wait(void)
{
	if (getchar() == EOF)
		exit(1);
}

static void write_all(bool waits_for_reader)
{
	if (waits_for_reader)
		must(petal_channel_peers(channel, 1, WAIT_NS), 0);
	for (uint64_t i = 0; i < count; i++) {
		must(petal_channel_send(channel, words,
					message_make(writers, i), WAIT_NS),
		     i);
		if (i == 0)
			go_wait();
	}
	must(petal_channel_flush(channel, WAIT_NS), count);
}

static void read_all(bool may_lose, bool answers)
{
	uint64_t next[WRITERS_MAX] = { 0 }, done = 0, lost = 0;

	while (done < count * writers) {
		struct petal_channel_message message;
		uint64_t writer;

		must(petal_channel_next(channel, &message, WAIT_NS), done);
		writer = message.length < 16 ? WRITERS_MAX
					     : *(const uint64_t *)message.bytes;
		if (writer >= writers || (message.lost && !may_lose))
			die("it has a wrong writer, or follows a loss", done);
		next[writer] += message.lost;
		message_check(&message, writer, next[writer]);
		if (answers && next[writer] % UNANSWERED_EACH != 1)
			must(petal_channel_answer(channel, message.bytes,
						  message.length),
			     done);
		next[writer]++;
		lost += message.lost;
		done += 1 + message.lost;
		if (done == writers && puts("flowing") >= 0)
			fflush(stdout);
	}
	printf("%" PRIu64 " %" PRIu64 "\n", done - lost, lost);
}

static void call_all(void)
{
	uint64_t numbers[PETAL_CHANNEL_REQUESTS_MAX], asked = 0;

	for (uint64_t done = 0; done < count; done++) {
		struct petal_channel_message answer;
		uint64_t number;
		uint32_t id;
		int err;

		if (done == 1)
			go_wait();
		for (;
		     asked < count && asked - done < (done ? OPEN_REQUESTS : 1);
		     asked++) {
			must(petal_channel_ask(channel, words,
					       message_make(writers, asked),
					       WAIT_NS, PETAL_CHANNEL_FOREVER,
					       &id),
			     asked);
			numbers[id % PETAL_CHANNEL_REQUESTS_MAX] = asked;
		}
		err = petal_channel_next(channel, &answer, WAIT_NS);
		must(err == -ENODATA ? 0 : err, done);
		number = numbers[answer.id % PETAL_CHANNEL_REQUESTS_MAX];
		if ((err == -ENODATA) != (number % UNANSWERED_EACH == 1))
			die("its answer is missing, or was never given",
			    number);
		if (!err)
			message_check(&answer, writers, number);
	}
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		enum petal_channel_role role;
		uint32_t flags;
	} roles[] = {
		{ "send", PETAL_CHANNEL_SEND, 0 },
		{ "receive", PETAL_CHANNEL_RECEIVE, 0 },
		{ "publish", PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SHARED },
		{ "lossless", PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LOSSLESS },
		{ "lossy", PETAL_CHANNEL_SUBSCRIBE, 0 },
		{ "call", PETAL_CHANNEL_CALL, 0 },
		{ "serve", PETAL_CHANNEL_SERVE, 0 },
	};
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .arena_bytes = UINT64_C(1) << 20 };
	size_t i = 0;

	while (argc == 7 && i < 7 && strcmp(argv[1], roles[i].name) != 0)
		i++;
	if (argc != 7 || i == 7)
		die("expected ROLE NAME FOLDER COUNT WRITERS EACH", 0);
	setup.flags = roles[i].flags;
	setup.folder = argv[3];
	count = strtoull(argv[4], NULL, 10);
	writers = strtoull(argv[5], NULL, 10) % WRITERS_MAX;
	each = strtoull(argv[6], NULL, 10);
	must(petal_channel_open_with(argv[2], roles[i].role, &setup, &channel),
	     0);
	if (roles[i].role == PETAL_CHANNEL_CALL)
		call_all();
	else if (roles[i].role == PETAL_CHANNEL_SEND ||
		 roles[i].role == PETAL_CHANNEL_PUBLISH)
		write_all(roles[i].role == PETAL_CHANNEL_PUBLISH);
	else
		read_all(!roles[i].flags &&
				 roles[i].role == PETAL_CHANNEL_SUBSCRIBE,
			 roles[i].role == PETAL_CHANNEL_SERVE);
	petal_channel_close(channel);
	return 0;
}

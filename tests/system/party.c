/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One program of a channel, which a test directs line by line (party.py).
 *
 *    party ROLE NAME [FOLDER FLAGS NODES DEVICE]        "-": the default folder, or no device
 *
 * The open and each command get one line as their answer: "error NUMBER TEXT", or
 *
 *    send NUMBER LENGTH, answer NUMBER LENGTH    ok
 *    next, call NUMBER LENGTH                    got NUMBER LENGTH AGAIN LOST
 *    try                                         as next, but without waiting
 *    epoll                                       "asleep" before the first sleep; then as next
 *    peers                                       ok COUNT
 *    memory                                      ok PAGES PAGE_BYTES NODES DEVICE
 *    where                                       ok ADDRESS NODES, of the last message's pages
 *    output ROLE FLAGS                           ok; opens NAME-out
 *    forward                                     ok referred, or ok copied; the last message
 *
 * The number of a message determines all its bytes. The program closes the channel at the end of
 * its input.
 */
#include <errno.h>
#include <inttypes.h>
#include <linux/mempolicy.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "rings/channel.h"

#define LENGTH_MAX (8u << 20)

static const char *name;
static struct petal_channel *channel, *output;
static struct petal_channel_message message;
static uint8_t bytes[LENGTH_MAX];

static const uint8_t *fill(uint32_t number, uint32_t length)
{
	for (uint32_t i = 0; i < length; i++)
		bytes[i] = (uint8_t)(number + i + i / 251);
	memcpy(bytes, &number, sizeof(number));
	return bytes;
}

/* Prints the message that a call with the result @err has returned. */
static int show(int err)
{
	uint32_t number;

	if (err < 0)
		return err;
	if (message.length < sizeof(number) || message.length > LENGTH_MAX)
		return -EBADMSG;
	memcpy(&number, message.bytes, sizeof(number));
	if (memcmp(message.bytes, fill(number, message.length),
		   message.length) != 0)
		return -EBADMSG;
	return printf("got %u %u %d %" PRIu64 "\n", number, message.length,
		      message.again, message.lost);
}

/* The sleep has no timeout, so a missing wake-up fails the test. */
static int next_by_epoll(void)
{
	struct epoll_event event = { .events = EPOLLIN };
	int fd = petal_channel_fd(channel), set, err;
	bool has_slept = false;

	if (fd < 0)
		return fd;
	set = epoll_create1(EPOLL_CLOEXEC);
	if (set < 0 || epoll_ctl(set, EPOLL_CTL_ADD, fd, &event) != 0)
		return -errno;
	while ((err = petal_channel_next(channel, &message, 0)) == -ETIMEDOUT) {
		if (!has_slept)
			puts("asleep");
		has_slept = true;
		epoll_wait(set, &event, 1, -1);
	}
	close(set);
	return show(err);
}

/* The kernel says on which nodes the pages lie. A page of a device lies on none. */
static int show_where(void)
{
	uint64_t nodes = 0;

	for (uint32_t at = 0; at < message.length; at += 4096) {
		int node;

		if (syscall(SYS_get_mempolicy, &node, NULL, 0,
			    (const uint8_t *)message.bytes + at,
			    MPOL_F_NODE | MPOL_F_ADDR) == 0 &&
		    node < 64)
			nodes |= UINT64_C(1) << node;
	}
	return printf("ok %" PRIuPTR " %" PRIu64 "\n", (uintptr_t)message.bytes,
		      nodes);
}

static int open_channel(enum petal_channel_role role, int count, char **words)
{
	struct petal_channel_setup setup = { .size = sizeof(setup) };

	if (count != 5)
		return petal_channel_open(words[0], role, NULL, &channel);
	setup.folder = strcmp(words[1], "-") != 0 ? words[1] : NULL;
	setup.flags = (uint32_t)strtoul(words[2], NULL, 10);
	setup.nodes = strtoull(words[3], NULL, 10);
	setup.device = strcmp(words[4], "-") != 0 ? words[4] : NULL;
	return petal_channel_open_with(words[0], role, &setup, &channel);
}

static int ask_about(const char *command)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };
	int result;

	if (strcmp(command, "peers") == 0) {
		result = petal_channel_peers(channel, 0, 0);
		return result < 0 ? result : printf("ok %d\n", result);
	}
	result = strcmp(command, "memory") == 0
			 ? petal_channel_get_memory(channel, &memory)
			 : -EINVAL;
	return result < 0
		       ? result
		       : printf("ok %u %" PRIu64 " %" PRIu64 " %s\n",
				memory.pages, memory.page_bytes, memory.nodes,
				*memory.device ? memory.device : "-");
}

static const char *explain(int err)
{
	return petal_channel_explain(channel, err);
}

static int open_output(uint32_t role, uint32_t flags)
{
	const struct petal_channel_setup setup = { .size = sizeof(setup),
						   .flags = flags };
	char own[128];

	snprintf(own, sizeof(own), "%s-out", name);
	return petal_channel_open_with(own, (enum petal_channel_role)role,
				       &setup, &output);
}

static int forward(void)
{
	int result = petal_channel_forward(output, channel, &message,
					   PETAL_CHANNEL_FOREVER);

	return result < 0 ? result
			  : printf("ok %s\n", result ? "copied" : "referred");
}

/* Return: 0: the answer is "ok"; above 0: the answer has been printed; below 0: an error. */
static int obey(const char *line)
{
	const uint64_t forever = PETAL_CHANNEL_FOREVER;
	uint32_t number = 0, length = sizeof(number);
	char command[16];

	if (sscanf(line, "%15s %u %u", command, &number, &length) < 1 ||
	    length > LENGTH_MAX)
		return -EINVAL;
	if (strcmp(command, "send") == 0)
		return petal_channel_send(channel, fill(number, length), length,
					  forever);
	if (strcmp(command, "answer") == 0)
		return petal_channel_answer(channel, fill(number, length),
					    length);
	if (strcmp(command, "call") == 0)
		return show(petal_channel_call(channel, fill(number, length),
					       length, forever, &message));
	if (strcmp(command, "next") == 0)
		return show(petal_channel_next(channel, &message, forever));
	if (strcmp(command, "try") == 0)
		return show(petal_channel_next(channel, &message, 0));
	if (strcmp(command, "epoll") == 0)
		return next_by_epoll();
	if (strcmp(command, "where") == 0)
		return show_where();
	if (strcmp(command, "output") == 0)
		return open_output(number, length);
	if (strcmp(command, "forward") == 0 && output)
		return forward();
	return ask_about(command);
}

static void report(int result)
{
	if (result < 0)
		printf("error %d %s\n", -result, explain(result));
	else if (result == 0)
		puts("ok");
}

int main(int argc, char **argv)
{
	char line[128];
	int err;

	if (argc < 3)
		return 2;
	name = argv[2];
	setvbuf(stdout, NULL, _IOLBF, 0);
	err = open_channel((enum petal_channel_role)strtoul(argv[1], NULL, 10),
			   argc - 2, argv + 2);
	report(err);
	while (err == 0 && fgets(line, sizeof(line), stdin))
		report(obey(line));
	if (output)
		petal_channel_close(output);
	petal_channel_close(channel);
	return 0;
}

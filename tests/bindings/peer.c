/* SPDX-License-Identifier: Apache-2.0 */
/* The C program of languages.py, which describes what a peer does. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "rings/channel.h"

#define FOREVER PETAL_CHANNEL_FOREVER

static struct petal_channel *channel;

static void check(int err)
{
	if (err) {
		fprintf(stderr, "peer: %s\n",
			petal_channel_explain(channel, err));
		exit(1);
	}
}

static bool say_and_wait(const char *word, char line[static 4096])
{
	puts(word);
	fflush(stdout);
	if (!fgets(line, 4096, stdin))
		return false;
	line[strcspn(line, "\n")] = '\0';
	return true;
}

static void save(const char *path, const struct petal_channel_message *message)
{
	FILE *file = fopen(path, "w");

	if (!file ||
	    fwrite(message->bytes, 1, message->length, file) !=
		    message->length ||
	    fclose(file))
		abort();
}

static void write_one(const char *path, bool calls)
{
	struct petal_channel_message answer;
	FILE *file = fopen(path, "r");
	struct stat status;
	char line[4096];
	void *space;

	if (!file || stat(path, &status))
		abort();
	uint32_t length = (uint32_t)status.st_size;
	check(petal_channel_claim(channel, length, FOREVER, &space));
	if (fread(space, 1, length, file) != length || fclose(file))
		abort();
	say_and_wait("filled", line);
	if (!calls) {
		check(petal_channel_send(channel, space, length, FOREVER));
		return;
	}
	check(petal_channel_call(channel, space, length, FOREVER, &answer));
	save(path, &answer);
	check(petal_channel_release(channel, answer.id));
}

static void read_one(const char *path, bool serves)
{
	struct petal_channel_message message;
	char line[4096];

	check(petal_channel_next(channel, &message, FOREVER));
	save(path, &message);
	say_and_wait(message.again ? "again" : "new", line);
	if (serves)
		check(petal_channel_answer(channel, message.bytes,
					   message.length));
	check(petal_channel_release(channel, message.id));
}

int main(int argc, char **argv)
{
	static const char *const roles[] = {
		[PETAL_CHANNEL_SEND] = "Sender",
		[PETAL_CHANNEL_RECEIVE] = "Receiver",
		[PETAL_CHANNEL_SUBSCRIBE] = "Subscriber",
		[PETAL_CHANNEL_PUBLISH] = "Publisher",
		[PETAL_CHANNEL_CALL] = "Caller",
		[PETAL_CHANNEL_SERVE] = "Server",
	};
	struct petal_channel_setup setup = { .size = sizeof(setup) };
	enum petal_channel_role role = PETAL_CHANNEL_SEND;
	char path[4096];

	if (argc != 3)
		return 2;
	while (role < PETAL_CHANNEL_SERVE && strcmp(roles[role], argv[1]) != 0)
		role++;
	if (role == PETAL_CHANNEL_PUBLISH)
		setup.flags = PETAL_CHANNEL_SHARED | PETAL_CHANNEL_LOSSLESS;
	check(petal_channel_open_with(argv[2], role, &setup, &channel));
	while (say_and_wait("ready", path)) {
		if (role == PETAL_CHANNEL_SEND ||
		    role == PETAL_CHANNEL_PUBLISH || role == PETAL_CHANNEL_CALL)
			write_one(path, role == PETAL_CHANNEL_CALL);
		else
			read_one(path, role == PETAL_CHANNEL_SERVE);
	}
	petal_channel_close(channel);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* petal channel replay. Each message has a fixed deadline, so delays do not add up. */
#include "fabric/cli/channel/recording.h"

#include <errno.h>
#include <fnmatch.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "fabric/cli/common/clock.h"
#include "fabric/cli/channel/values.h"

/* No call of a channel waits longer, so that a signal ends the replay. */
#define SLICE_NS PETAL_MS(100)
#define OUTLETS_MAX 4096u
#define NAME_BYTES 256u

/* A channel, to which one or more streams go. */
struct outlet {
	char name[NAME_BYTES];
	const struct mcap_stream *typed;  /* the stream with the latest type */
	const struct mcap_schema *schema; /* of that stream, or NULL */
	struct mcap_keys keys;            /* enough for each stream */
	struct cli_values values;
	struct petal_channel *channel;
};

struct file {
	const char *path;
	const struct mcap_contents *contents;
	struct outlet **routes; /* by stream; NULL: not replayed */
};

struct player {
	struct cli_script script;
	struct cli_texts renames;
	double rate; /* 0: no pauses */
	uint64_t from_ns, duration_ns;
	bool has_keys; /* so the messages before @from_ns matter */
	struct file *files;
	struct mcap_reader **readers; /* of these files */
	uint32_t file_count;
	struct mcap_merge *merge;
	struct outlet outlets[OUTLETS_MAX];
	uint32_t count;
};

static void usage(FILE *to)
{
	fputs("Usage: petal channel replay [OPTION]... FILE... [NAME]...\n\n"
	      "Publish the messages of MCAP files again, with their types and at their pace.\n"
	      "The replay waits for slow subscribers, so that they miss nothing.\n"
	      "A NAME, or a pattern such as 'camera.*', selects channels (default: all).\n\n"
	      "  --rate X            X times as fast, such as 0.5 or 10; max: without pauses\n"
	      "  --from TIME         begin so many seconds after the first message, or at a time\n"
	      "                      such as 2027-01-31T14:30:00Z\n"
	      "  --duration SECONDS  end after so much of the recording\n"
	      "  --count N           end after N messages\n"
	      "  --wait N            first wait for N subscribers on each channel\n"
	      "  --lossless          has no effect, because each replay is lossless\n"
	      "  --timeout SECONDS   exit if one wait takes this long (default: never)\n"
	      "  --rename OLD=NEW    publish a channel under another name; may be repeated\n"
	      "  --shared            allow other publishers\n"
	      "  --size SIZE         size of each ring (default 256K)\n"
	      "  --arena SIZE        space for each channel's long messages (default 64M)\n"
	      "  --folder DIR        the channels' directory\n",
	      to);
}

/* A file never names another host. The topic /camera/left of ROS becomes camera.left. */
static void name_choose(const struct player *player, const char *recorded,
			char name[NAME_BYTES])
{
	const size_t length = strlen(recorded);

	for (unsigned i = 0; i < player->renames.count; i++) {
		const char *rename = player->renames.at[i];

		if (strncmp(rename, recorded, length) == 0 &&
		    rename[length] == '=') {
			snprintf(name, NAME_BYTES, "%s", rename + length + 1);
			return;
		}
	}
	snprintf(name, NAME_BYTES, "%s", recorded + strspn(recorded, "/"));
	name[strcspn(name, "@")] = '\0';
	while ((name = strchr(name, '/')) != NULL)
		*name = '.';
}

static bool route_add(struct player *player, struct file *file, uint32_t id)
{
	const struct mcap_stream *stream = file->contents->streams[id];
	struct outlet *outlet = player->outlets;
	char name[NAME_BYTES];

	name_choose(player, stream->name, name);
	while (outlet < player->outlets + player->count &&
	       strcmp(outlet->name, name) != 0)
		outlet++;
	if (outlet == player->outlets + OUTLETS_MAX) {
		cli_script_say(&player->script,
			       "%s has too many channels: expected at most %u",
			       file->path, OUTLETS_MAX);
		return false;
	}
	player->count += outlet == player->outlets + player->count;
	strcpy(outlet->name, name);
	if (stream->type != NULL) {
		outlet->typed = stream;
		outlet->schema = file->contents->schemas[stream->schema];
	}
	player->has_keys |= stream->keys.count > 0;
	/* Last values need a single publisher, on the channel's host. */
	if (stream->keys.count > 0 && strchr(name, '@') == NULL &&
	    !(player->script.setup.flags & PETAL_CHANNEL_SHARED))
		outlet->keys = (struct mcap_keys){
			MAX(outlet->keys.count, stream->keys.count),
			stream->keys.key_bytes,
			MAX(outlet->keys.value_bytes, stream->keys.value_bytes)
		};
	file->routes[id] = outlet;
	return true;
}

static bool routes_add(struct player *player, const char *pattern)
{
	bool is_found = false;

	for (struct file *file = player->files;
	     file < player->files + player->file_count; file++) {
		for (uint32_t id = 0; id < file->contents->ids; id++) {
			const struct mcap_stream *stream =
				file->contents->streams[id];

			if (stream == NULL ||
			    fnmatch(pattern, stream->name, 0) != 0)
				continue;
			if (!route_add(player, file, id))
				return false;
			is_found = true;
		}
	}
	if (!is_found)
		cli_script_say(&player->script,
			       "%s has no channel '%s'; petal channel info "
			       "lists its channels",
			       player->files->path, pattern);
	return is_found;
}

static bool has_stream(const struct mcap_contents *contents, const char *name,
		       size_t length)
{
	for (uint32_t id = 0; id < contents->ids; id++) {
		const struct mcap_stream *stream = contents->streams[id];

		if (stream && strlen(stream->name) == length &&
		    memcmp(stream->name, name, length) == 0)
			return true;
	}
	return false;
}

static bool renames_check(const struct player *player)
{
	for (unsigned i = 0; i < player->renames.count; i++) {
		const char *rename = player->renames.at[i];
		const size_t length = strcspn(rename, "=");
		bool is_known = false;

		for (uint32_t j = 0; j < player->file_count; j++)
			is_known |= has_stream(player->files[j].contents,
					       rename, length);
		if (!is_known || rename[length] != '=')
			return cli_script_refuse(
				&player->script, "rename", rename,
				"OLD=NEW, where OLD is a channel of the file");
	}
	return true;
}

static int outlet_open(const struct player *player, struct outlet *outlet)
{
	struct petal_channel_setup setup = player->script.setup;
	struct petal_channel_type type = { .size = sizeof(type) };

	setup.flags |= PETAL_CHANNEL_LOSSLESS;
	setup.keys = outlet->keys.count;
	setup.key_bytes = outlet->keys.key_bytes;
	setup.value_bytes = outlet->keys.value_bytes;
	if (outlet->typed != NULL && outlet->typed->encoding[0] != '\0') {
		const struct mcap_schema *schema = outlet->schema;

		type.name = outlet->typed->type;
		type.encoding = outlet->typed->encoding;
		type.alignment = outlet->typed->alignment;
		/*
		 * Other tools write longer schemas, or those of another encoding than a channel's
		 * type implies. Such types match by name.
		 */
		if (schema != NULL &&
		    schema->length <= PETAL_CHANNEL_SCHEMA_MAX &&
		    (outlet->typed->is_ours ||
		     strcmp(schema->encoding,
			    mcap_schema_encoding(type.encoding)) == 0)) {
			type.schema = schema->bytes;
			type.schema_bytes = schema->length;
		}
		setup.type = &type;
	}
	return petal_channel_open_with(outlet->name, PETAL_CHANNEL_PUBLISH,
				       &setup, &outlet->channel);
}

/* Sends a message. With NULL, it waits for the subscribers instead. */
static int attempt(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	const struct mcap_message *message = self;

	for (;;) {
		uint64_t slice_ns = timeout_ns < SLICE_NS ? timeout_ns
							  : SLICE_NS;
		int err =
			message ? petal_channel_send(script->channel,
						     message->bytes,
						     message->length, slice_ns)
				: petal_channel_peers(script->channel,
						      script->peers, slice_ns);

		timeout_ns -= slice_ns;
		if (err != -ETIMEDOUT || timeout_ns == 0)
			return err < 0 ? err : 0;
		if (cli_script_signal() != 0)
			return -EINTR;
	}
}

/* A recording may span publishers with other keys, or none. Its messages matter more. */
static int outlet_send(struct player *player, struct outlet *outlet,
		       struct mcap_message *message)
{
	struct cli_script *script = &player->script;
	int err;

	script->channel = outlet->channel;
	err = cli_script_wait(script, attempt, message);
	if (outlet->keys.count == 0 || (err != -ENOSPC && err != -EMSGSIZE))
		return err;
	cli_script_say(script, "%s; it goes on without last values",
		       petal_channel_explain(outlet->channel, err));
	petal_channel_close(outlet->channel);
	script->channel = outlet->channel = NULL;
	outlet->keys = (struct mcap_keys){ 0 };
	err = outlet_open(player, outlet);
	return err < 0 ? err : outlet_send(player, outlet, message);
}

static void pause_until(uint64_t begin_ns, double after_ns)
{
	const uint64_t at_ns =
		begin_ns + (uint64_t)(after_ns < 1e18 ? after_ns : 1e18);
	const struct timespec at = petal_clock_timespec(at_ns);

	while (cli_script_signal() == 0 && petal_clock_now_ns() < at_ns)
		clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL);
}

/* Sends the last values of the messages that the replay has skipped. */
static int values_send(struct player *player)
{
	struct cli_script *script = &player->script;
	int err = 0;

	for (uint32_t i = 0; i < player->count; i++) {
		struct outlet *outlet = &player->outlets[i];
		const struct cli_value *value = NULL;

		while (err == 0 && script->done < script->count &&
		       (value = cli_values_next(&outlet->values, value)) !=
			       NULL) {
			err = outlet_send(player, outlet,
					  &(struct mcap_message){
						  .bytes = value->bytes,
						  .length = value->length });
			script->done += err == 0;
		}
	}
	return err;
}

/* Returns whether the message is to be sent, or an error. */
static int message_note(struct player *player, const struct file *file,
			const struct mcap_message *message)
{
	struct outlet *outlet = file->routes[message->stream];
	int is_new = 0;

	if (outlet != NULL)
		is_new = cli_values_put(
			&outlet->values,
			file->contents->streams[message->stream]->keys.key_bytes,
			message->bytes, message->length);
	if (is_new < 0 || cli_script_signal() != 0)
		return is_new < 0 ? is_new : -EINTR;
	return outlet != NULL && message->time_ns >= player->from_ns &&
	       (is_new || !message->is_repeat);
}

static int play(struct player *player)
{
	struct cli_script *script = &player->script;
	const uint64_t end_ns =
		petal_clock_after_ns(player->from_ns, player->duration_ns);
	struct mcap_message message;
	uint64_t begin_ns;
	uint32_t file;
	bool has_message;
	int err = 0;

	while ((has_message =
			mcap_merge_next(player->merge, &message, &file)) &&
	       message.time_ns < player->from_ns && err == 0)
		err = message_note(player, &player->files[file], &message);
	begin_ns = petal_clock_now_ns();
	if (err == 0)
		err = values_send(player);
	prctl(PR_SET_TIMERSLACK, 1);
	while (has_message && err == 0 && script->done < script->count &&
	       message.time_ns <= end_ns) {
		err = message_note(player, &player->files[file], &message);
		if (err > 0) {
			if (player->rate > 0)
				pause_until(begin_ns,
					    (double)(message.time_ns -
						     player->from_ns) /
						    player->rate);
			err = outlet_send(
				player,
				player->files[file].routes[message.stream],
				&message);
			script->done += err == 0;
		}
		has_message = err == 0 && script->done < script->count &&
			      mcap_merge_next(player->merge, &message, &file);
	}
	printf("replayed %" PRIu64 " messages in %.3f s\n", script->done,
	       (double)(petal_clock_now_ns() - begin_ns) / 1e9);
	return err;
}

/* Returns the exit code. */
static int run(struct player *player)
{
	struct cli_script *script = &player->script;
	const char *fault;
	uint32_t file;
	int err = 0;

	if (!renames_check(player))
		return 2;
	if (script->words[0] == NULL && !routes_add(player, "*"))
		return 1;
	for (char **word = script->words; *word != NULL; word++)
		if (!routes_add(player, *word))
			return 1;
	for (file = 0; file < player->file_count; file++)
		if (player->files[file].contents->is_cut)
			cli_script_say(script,
				       "%s was cut off: it has %" PRIu64
				       " whole messages",
				       player->files[file].path,
				       player->files[file].contents->messages);
	player->merge = mcap_merge_open(player->readers, player->file_count,
					player->has_keys ? 0 : player->from_ns);
	if (player->merge == NULL)
		return cli_script_fail(script, -ENOMEM);
	if (cli_script_catch(script) != 0)
		return 1;
	for (uint32_t i = 0; i < player->count && err == 0; i++)
		err = outlet_open(player, &player->outlets[i]);
	for (uint32_t i = 0; i < player->count && err == 0; i++) {
		script->channel = player->outlets[i].channel;
		err = cli_script_wait(script, attempt, NULL);
	}
	if (err == 0)
		err = play(player);
	if (err < 0)
		return cli_script_fail(script, err);
	fault = mcap_merge_fault(player->merge, &file);
	if (fault != NULL)
		cli_script_say(script, "%s %s", player->files[file].path,
			       fault);
	return fault != NULL;
}

/* A channel may end in ".mcap", too, so a later word is a file only if that exists. */
static bool files_open(struct player *player, char **words)
{
	uint32_t count = 1;

	while (words[count] != NULL &&
	       (fnmatch("*.mcap", words[count], 0) == 0 &&
		access(words[count], F_OK) == 0))
		count++;
	player->script.words = words + count;
	player->files = calloc(count, sizeof(*player->files));
	player->readers = calloc(count, sizeof(struct mcap_reader *));
	while (player->files && player->readers && player->file_count < count) {
		const uint32_t i = player->file_count++;
		struct file *file = &player->files[i];

		file->path = words[i];
		player->readers[i] = cli_recording_open(
			&player->script, file->path, &file->contents);
		if (player->readers[i] == NULL)
			return false;
		file->routes = calloc(file->contents->ids + 1,
				      sizeof(struct outlet *));
		if (file->routes == NULL)
			return !cli_script_fail(&player->script, -ENOMEM);
	}
	return player->file_count == count ||
	       !cli_script_fail(&player->script, -ENOMEM);
}

static bool rate_read(struct player *player, const char *text)
{
	char *end;

	player->rate = strtod(text, &end);
	return strcmp(text, "max") == 0 || (*end == '\0' && player->rate > 0) ||
	       cli_script_refuse(&player->script, "rate", text,
				 "a factor above 0, such as 0.5, or max");
}

static bool from_read(struct player *player, const char *text)
{
	uint64_t first_ns = UINT64_MAX, last_ns = 0, after_ns, ms;

	for (uint32_t i = 0; i < player->file_count; i++) {
		const struct mcap_contents *contents =
			player->files[i].contents;

		if (contents->messages > 0 && contents->first_ns < first_ns)
			first_ns = contents->first_ns;
		if (contents->last_ns > last_ns)
			last_ns = contents->last_ns;
	}
	if (first_ns > last_ns)
		first_ns = last_ns;
	if (backup_time_parse(text, &ms) && ms <= UINT64_MAX / PETAL_MS(1))
		player->from_ns = PETAL_MS(ms);
	else if (strchr(text, ':') != NULL)
		return cli_script_refuse(&player->script, "from", text,
					 "a time such as 2027-01-31T14:30:00Z");
	else if (cli_script_seconds(&player->script, "from", text, &after_ns))
		player->from_ns = petal_clock_after_ns(first_ns, after_ns);
	else
		return false;
	if (player->from_ns < first_ns)
		player->from_ns = first_ns;
	return player->from_ns <= last_ns ||
	       cli_script_refuse(&player->script, "from", text,
				 "a time before the end of the recording");
}

int cli_replay(int argc, char **argv)
{
	struct player *player = calloc(1, sizeof(*player));
	const char *rate = "1", *from = "0", *duration = NULL;
	struct cli_script *script;
	int code;

	if (player == NULL) {
		perror("petal channel replay");
		return 1;
	}
	script = &player->script;
	*script =
		cli_script_make("petal channel replay", PETAL_CHANNEL_PUBLISH);
	player->duration_ns = PETAL_CLOCK_NEVER;
	code = cli_script_options(
		script, argc, argv,
		" count wait lossless timeout shared size arena folder ",
		(const struct cli_option[]){
			{ "rate", .text = &rate },
			{ "from", .text = &from },
			{ "duration", .text = &duration },
			{ "rename", .texts = &player->renames },
			{ 0 },
		},
		usage);
	if (code < 0 && optind == argc)
		cli_script_say(script, "expected the FILE of a recording");
	if (code < 0 && (optind == argc || !rate_read(player, rate) ||
			 !cli_script_seconds(script, "duration", duration,
					     &player->duration_ns)))
		code = 2;
	if (code < 0)
		code = !files_open(player, argv + optind) ? 1
		       : from_read(player, from)          ? run(player)
							  : 2;
	for (uint32_t i = 0; i < player->count; i++) {
		petal_channel_close(player->outlets[i].channel);
		cli_values_clear(&player->outlets[i].values);
	}
	mcap_merge_close(player->merge);
	for (uint32_t i = 0; i < player->file_count; i++) {
		mcap_reader_close(player->readers[i]);
		free((void *)player->files[i].routes);
	}
	free((void *)player->readers);
	free(player->files);
	free(player);
	return code;
}

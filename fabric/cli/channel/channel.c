/* SPDX-License-Identifier: Apache-2.0 */
/* petal channel: the verbs, and their options. */
#include <ctype.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/channel/script.h"
#include "fabric/cli/channel/recording.h"
#include "fabric/config/config.h"
#include "fabric/program/cli.h"
#include "fabric/program/verb.h"
#include "fabric/config/settings.h"
#include "rings/channel/far.h"
#include "rings/channel_look.h"
#include "shm/duration.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))
#define ROLE(name) (1u << PETAL_CHANNEL_##name)

static void usage(FILE *to)
{
	fputs("Usage: petal channel COMMAND NAME [OPTION]... [MESSAGE... | -- PROGRAM [ARG]...]\n\n"
	      "  send       send messages, each to one receiver\n"
	      "  receive    print these messages, or run PROGRAM for each\n"
	      "  publish    send messages to all subscribers\n"
	      "  subscribe  print these messages, or run PROGRAM for each\n"
	      "  call       send requests, and print their replies\n"
	      "  serve      reply to each request with the output of PROGRAM\n"
	      "  type       print the fields of a typed channel. --answer: of its replies.\n"
	      "             --schema: write the stored schema instead\n"
	      "  remove     remove a channel that no program has open, with its messages\n"
	      "  record     write channels to an MCAP file: see petal channel record --help\n"
	      "  replay     publish the messages of such a file again\n"
	      "  info       print what such a file holds\n\n"
	      "A message is an argument, or else a line of standard input. PROGRAM gets a\n"
	      "message on its standard input. No petald is needed. For send, publish, call\n"
	      "and subscribe, NAME@NODE is a channel of another host: see petal router.\n"
	      "Publishers and subscribers of 'NAME@*' meet across all hosts.\n"
	      "The structs of a typed channel are JSON objects, except with --whole.\n\n"
	      "  --whole            all input is one message, and no newline is added or removed.\n"
	      "                     Without PROGRAM and --count, a reader takes one message\n"
	      "  --file FILE        send this file as one message; may be repeated\n"
	      "  --count N          exit after N messages\n"
	      "  --timeout SECONDS  exit if one wait takes this long (default: never)\n"
	      "  --wait N           first wait for N programs on the other side\n"
	      "  --shared           receive, serve: join a pool. publish: allow other publishers\n"
	      "  --lossless         publish, subscribe: publishers wait for slow subscribers\n"
	      "  --lossy            publish: wait for no subscriber\n"
	      "  --no-wake          publish: wake nobody, so that subscribers poll\n"
	      "  --replay           subscribe: begin with the oldest message in the channel\n"
	      "  --history N        publish: retain the last N messages. subscribe: begin there\n"
	      "  --newest           subscribe: skip to each publisher's newest message\n"
	      "  --keys N           publish: keep the last message of up to N keys\n"
	      "  --key-bytes N      publish: a key is the first N bytes of a message (default 8)\n"
	      "  --value-bytes SIZE publish: the longest message with a key (default 256)\n"
	      "  --latest           subscribe: get each key's last message instead of missed ones\n"
	      "  --events           receive, subscribe, serve: say when a writer comes or goes\n"
	      "  --spin             busy-poll, which uses a whole CPU\n"
	      "  --folder DIR       the channel's directory (default: PETAL_CHANNEL_DIR, or\n"
	      "                     /dev/shm/petalith.UID)\n"
	      "  --size SIZE        size of each writer's ring (default 256K)\n"
	      "  --arena SIZE       space for each writer's long messages (default 64M)\n"
	      "  --fixed            allocate ring and arena at the start, and never resize them\n"
	      "  --align BYTES      alignment of each payload (default 16)\n"
	      "  --huge-pages       store the messages in huge pages\n"
	      "  --nodes N,...      store the messages on these NUMA nodes\n"
	      "  --slow-tier        store them on a NUMA node without CPUs, such as CXL\n"
	      "  --device PATH      store them on this DAX device, which is overwritten\n",
	      to);
}

static const struct {
	const char *name;
	uint32_t flag;
	unsigned roles;
} flags[] = {
	{ "spin", PETAL_CHANNEL_SPIN, ~0u },
	{ "replay", PETAL_CHANNEL_REPLAY, ROLE(SUBSCRIBE) },
	{ "shared", PETAL_CHANNEL_SHARED,
	  ROLE(RECEIVE) | ROLE(SERVE) | ROLE(PUBLISH) },
	{ "lossless", PETAL_CHANNEL_LOSSLESS, ROLE(PUBLISH) | ROLE(SUBSCRIBE) },
	{ "newest", PETAL_CHANNEL_NEWEST, ROLE(SUBSCRIBE) },
	{ "latest", PETAL_CHANNEL_LATEST, ROLE(SUBSCRIBE) },
	{ "lossy", PETAL_CHANNEL_LOSSY, ROLE(PUBLISH) },
	{ "no-wake", PETAL_CHANNEL_NO_WAKE, ROLE(PUBLISH) },
	{ "fixed", PETAL_CHANNEL_FIXED, ~0u },
	{ "huge-pages", PETAL_CHANNEL_HUGE_PAGES, ~0u },
	{ "slow-tier", PETAL_CHANNEL_SLOW_TIER, ~0u },
};

/* The options that are checked after all were read. */
struct wishes {
	const char *count, *timeout, *wait, *size, *arena, *nodes, *history,
		*align, *keys, *key_bytes, *value_bytes;
	bool flags[COUNT(flags)];
};

static bool is_writer(const struct cli_script *script)
{
	return (1u << script->role &
		(ROLE(SEND) | ROLE(PUBLISH) | ROLE(CALL))) != 0;
}

/* Each of these functions says what is wrong, if it returns false. */

bool cli_script_refuse(const struct cli_script *script, const char *option,
		       const char *value, const char *expected)
{
	cli_script_say(script, "--%s is '%s', expected %s", option, value,
		       expected);
	return false;
}

bool cli_script_seconds(const struct cli_script *script, const char *option,
			const char *text, uint64_t *ret_ns)
{
	return text == NULL || petal_duration_parse(text, PETAL_S(1), ret_ns) ||
	       cli_script_refuse(
		       script, option, text,
		       "a number of seconds, or a duration such as 10m");
}

static bool read_nodes(struct cli_script *script, const char *text)
{
	char *end;

	for (const char *at = text; isdigit((unsigned char)*at); at = end + 1) {
		unsigned long node = strtoul(at, &end, 10);

		if (node > 63 || (*end != ',' && *end != '\0'))
			break;
		script->setup.nodes |= UINT64_C(1) << node;
		if (*end == '\0')
			return true;
	}
	return cli_script_refuse(script, "nodes", text,
				 "numbers below 64, such as 0,2");
}

static bool read_size(const char *text, uint64_t most, uint64_t *ret_bytes)
{
	return text == NULL || (petal_config_bytes(text, ret_bytes) == 0 &&
				*ret_bytes > 0 && *ret_bytes <= most);
}

static bool read_number(const char *text, uint64_t most, uint64_t *ret_number)
{
	return text == NULL ||
	       (petal_settings_parse(text, most, ret_number) == 0 &&
		*ret_number > 0);
}

static bool read_keys(struct cli_script *script, const struct wishes *wishes)
{
	uint64_t keys = 0, key_bytes = 0, value_bytes = 0;

	if (!read_number(wishes->keys, PETAL_CHANNEL_KEYS_MAX, &keys))
		return cli_script_refuse(script, "keys", wishes->keys,
					 "a number from 1 to 16777216");
	if (!read_number(wishes->key_bytes, PETAL_CHANNEL_KEY_BYTES_MAX,
			 &key_bytes))
		return cli_script_refuse(script, "key-bytes", wishes->key_bytes,
					 "a number from 1 to 32");
	if (!read_size(wishes->value_bytes, PETAL_CHANNEL_VALUE_BYTES_MAX,
		       &value_bytes))
		return cli_script_refuse(script, "value-bytes",
					 wishes->value_bytes,
					 "a size up to 1M");
	script->setup.keys = (uint32_t)keys;
	script->setup.key_bytes = (uint32_t)key_bytes;
	script->setup.value_bytes = (uint32_t)value_bytes;
	if ((keys || key_bytes || value_bytes) &&
	    (!keys || script->role != PETAL_CHANNEL_PUBLISH)) {
		cli_script_say(
			script,
			"--keys is for publish, and --key-bytes and --value-bytes need it");
		return false;
	}
	return true;
}

static bool read_wishes(struct cli_script *script, const struct wishes *wishes)
{
	struct petal_channel_setup *setup = &script->setup;
	uint64_t peers = 0, history = 0, align = 0;

	for (unsigned i = 0; i < COUNT(flags); i++) {
		if (wishes->flags[i] && !(flags[i].roles >> script->role & 1)) {
			cli_script_say(script,
				       "--%s is no option of this command; "
				       "--help says which commands take it",
				       flags[i].name);
			return false;
		}
		setup->flags |= wishes->flags[i] ? flags[i].flag : 0;
	}
	if (!read_number(wishes->count, INT64_MAX, &script->count))
		return cli_script_refuse(script, "count", wishes->count,
					 "a number above 0");
	if (!read_number(wishes->wait, PETAL_CHANNEL_PEERS_MAX, &peers))
		return cli_script_refuse(script, "wait", wishes->wait,
					 "a number of programs from 1 to 256");
	script->peers = (uint32_t)peers;
	if (!read_number(wishes->history, PETAL_CHANNEL_HISTORY_MAX, &history))
		return cli_script_refuse(script, "history", wishes->history,
					 "a number of messages from 1 to 512");
	if (!read_size(wishes->align, PETAL_CHANNEL_ALIGNMENT_MAX, &align) ||
	    align & (align - 1))
		return cli_script_refuse(script, "align", wishes->align,
					 "a power of two up to 4096");
	setup->history = (uint32_t)history;
	setup->alignment = (uint32_t)align;
	if (!read_size(wishes->size, PETAL_CHANNEL_BYTES_MAX, &setup->bytes))
		return cli_script_refuse(script, "size", wishes->size,
					 "a size such as 256K, up to 1G");
	if (!read_size(wishes->arena, PETAL_CHANNEL_ARENA_BYTES_MAX,
		       &setup->arena_bytes))
		return cli_script_refuse(script, "arena", wishes->arena,
					 "a size such as 64M, up to 32G");
	return cli_script_seconds(script, "timeout", wishes->timeout,
				  &script->timeout_ns) &&
	       read_keys(script, wishes) &&
	       (wishes->nodes == NULL || read_nodes(script, wishes->nodes));
}

static bool read_words(struct cli_script *script, char **words)
{
	const char *wrong = NULL;

	script->name = words[0];
	script->words = words + 1;
	if (words[0] == NULL)
		wrong = "expected the NAME of a channel";
	else if (script->files.count > 0 && !is_writer(script))
		wrong = "--file is for send, publish and call; a reader writes "
			"to standard output";
	else if (script->files.count > 0 && words[1] != NULL)
		wrong = "expected --file or messages as arguments, not both";
	else if (script->tells_events && is_writer(script))
		wrong = "--events is for receive, subscribe and serve";
	else if (script->setup.history > 0 &&
		 !(1u << script->role & (ROLE(PUBLISH) | ROLE(SUBSCRIBE))))
		wrong = "--history is for publish and subscribe";
	else if (script->role == PETAL_CHANNEL_SERVE && words[1] == NULL)
		wrong = "expected a program behind the name, such as: -- tr a-z A-Z";
	if (wrong != NULL) {
		cli_script_say(script, "%s", wrong);
		return false;
	}
	script->is_whole |= script->files.count > 0;
	if (script->is_whole && !is_writer(script) && words[1] == NULL &&
	    script->count == UINT64_MAX)
		script->count = 1;
	return true;
}

static bool is_listed(const char *list, const char *name)
{
	char word[32];

	snprintf(word, sizeof(word), " %s ", name);
	return list == NULL || strstr(list, word) != NULL;
}

int cli_script_options(struct cli_script *script, int argc, char **argv,
		       const char *common, const struct cli_option *own,
		       void (*help)(FILE *to))
{
	struct wishes wishes = { 0 };
	struct cli_option options[CLI_OPTIONS_MAX + 1] = {
		[COUNT(flags)] = { "whole", .flag = &script->is_whole },
		{ "file", .texts = &script->files },
		{ "events", .flag = &script->tells_events },
		{ "history", .text = &wishes.history },
		{ "keys", .text = &wishes.keys },
		{ "key-bytes", .text = &wishes.key_bytes },
		{ "value-bytes", .text = &wishes.value_bytes },
		{ "align", .text = &wishes.align },
		{ "count", .text = &wishes.count },
		{ "timeout", .text = &wishes.timeout },
		{ "wait", .text = &wishes.wait },
		{ "folder", .text = &script->setup.folder },
		{ "size", .text = &wishes.size },
		{ "arena", .text = &wishes.arena },
		{ "nodes", .text = &wishes.nodes },
		{ "device", .text = &script->setup.device },
	};
	unsigned count = 0;
	int code;

	for (unsigned i = 0; i < COUNT(flags); i++)
		options[i] = (struct cli_option){ flags[i].name,
						  .flag = &wishes.flags[i] };
	for (unsigned i = 0; options[i].name != NULL; i++)
		if (is_listed(common, options[i].name))
			options[count++] = options[i];
	for (; own != NULL && own->name != NULL; own++)
		options[count++] = *own;
	options[count] = (struct cli_option){ 0 };
	code = cli_option_read(argc, argv, options, help);
	if (code >= 0)
		return code;
	return read_wishes(script, &wishes) ? -1 : 2;
}

struct cli_script cli_script_make(const char *command,
				  enum petal_channel_role role)
{
	return (struct cli_script){
		.command = command,
		.role = role,
		.setup.size = sizeof(struct petal_channel_setup),
		.count = UINT64_MAX,
		.timeout_ns = PETAL_CHANNEL_FOREVER,
	};
}

static int take_part(const char *command, enum petal_channel_role role,
		     int argc, char **argv)
{
	struct cli_script script = cli_script_make(command, role);
	int code = cli_script_options(&script, argc, argv, NULL, NULL, usage);

	if (code >= 0)
		return code;
	if (!read_words(&script, argv + optind))
		return 2;
	code = cli_script_open(&script);
	if (code == 0)
		code = is_writer(&script) ? cli_script_write(&script)
					  : cli_script_read(&script);
	cli_script_close(&script, true);
	return code;
}

static int run_send(int argc, char **argv)
{
	return take_part("petal channel send", PETAL_CHANNEL_SEND, argc, argv);
}

static int run_receive(int argc, char **argv)
{
	return take_part("petal channel receive", PETAL_CHANNEL_RECEIVE, argc,
			 argv);
}

static int run_publish(int argc, char **argv)
{
	return take_part("petal channel publish", PETAL_CHANNEL_PUBLISH, argc,
			 argv);
}

static int run_subscribe(int argc, char **argv)
{
	return take_part("petal channel subscribe", PETAL_CHANNEL_SUBSCRIBE,
			 argc, argv);
}

static int run_call(int argc, char **argv)
{
	return take_part("petal channel call", PETAL_CHANNEL_CALL, argc, argv);
}

static int run_serve(int argc, char **argv)
{
	return take_part("petal channel serve", PETAL_CHANNEL_SERVE, argc,
			 argv);
}

/* Finds the role that can empty the channel. Returns the exit code. */
static int inspect(struct cli_script *script)
{
	struct petal_channel_snapshot *snapshot;
	const struct petal_channel_peer *peer;
	int err = petal_channel_look(script->name, script->setup.folder,
				     &snapshot);
	uint32_t i = 0;

	/* In release 0.2.0, too, only a queue outlives its programs. */
	if (err == -PETAL_EVERSION)
		return 0;
	if (err < 0)
		return cli_script_fail(script, err);
	if (petal_channel_snapshot_state(snapshot)->role ==
	    PETAL_CHANNEL_PUBLISH)
		script->role = PETAL_CHANNEL_SUBSCRIBE;
	if (petal_channel_snapshot_state(snapshot)->role == PETAL_CHANNEL_CALL)
		script->role = PETAL_CHANNEL_CALL;
	do
		peer = petal_channel_snapshot_peer(snapshot, i++);
	while (peer != NULL && !peer->is_alive);
	if (peer != NULL)
		cli_script_say(
			script,
			"%s (PID %u%s) has channel %s open; end it first",
			peer->program, peer->pid,
			peer->is_foreign ? " in another container" : "",
			script->name);
	petal_channel_snapshot_free(snapshot);
	return peer != NULL;
}

/* The library removes an empty channel when its last program closes it. */
static int drain(struct cli_script *script)
{
	struct petal_channel_message message;
	int err = 0;

	while (err == 0 && script->role == PETAL_CHANNEL_RECEIVE) {
		if (petal_channel_peers(script->channel, 0, 0) > 0) {
			cli_script_say(
				script,
				"a sender has channel %s open; end it "
				"first. Messages dropped so far: %" PRIu64,
				script->name, script->done);
			return 1;
		}
		err = petal_channel_next(script->channel, &message, 0);
		script->done += err == 0;
	}
	if (err < 0 && err != -ETIMEDOUT)
		return cli_script_fail(script, err);
	petal_far_remove(script->channel);
	printf("removed channel %s; unread messages: %" PRIu64 "\n",
	       script->name, script->done);
	return 0;
}

/* Only a router's seat can take the messages that wait for another node. */
static int stub_open(struct cli_script *script)
{
	int err = petal_far_sit(script->name, PETAL_CHANNEL_RECEIVE,
				&script->setup, 0, 0, &script->channel);

	if (err < 0)
		return cli_script_fail(script, err);
	petal_far_retain(script->channel, 0, false);
	return 0;
}

/* The messages of a far publisher wait under a longer name, which is written to @file. */
static void stub_choose(struct cli_script *script, char *file, size_t size)
{
	struct petal_channel_snapshot *snapshot = NULL;
	int err = petal_channel_look(script->name, script->setup.folder,
				     &snapshot);

	snprintf(file, size, "%s@publish", script->name);
	if (err == -ENOENT &&
	    petal_channel_look(file, script->setup.folder, &snapshot) == 0)
		script->name = file;
	petal_channel_snapshot_free(snapshot);
}

static int run_remove(int argc, char **argv)
{
	char file[256];
	struct cli_script script =
		cli_script_make("petal channel remove", PETAL_CHANNEL_RECEIVE);
	const struct cli_option options[] = {
		{ "folder", .text = &script.setup.folder },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (argc - optind != 1) {
		cli_script_say(&script, "expected the NAME of one channel");
		return 2;
	}
	script.name = argv[optind];
	if (strchr(script.name, '@') != NULL)
		stub_choose(&script, file, sizeof(file));
	code = inspect(&script);
	if (code == 0)
		code = strchr(script.name, '@') != NULL
			       ? stub_open(&script)
			       : cli_script_open(&script);
	if (code == 0)
		code = drain(&script);
	cli_script_close(&script, true);
	return code;
}

static int run_type(int argc, char **argv)
{
	struct cli_script script =
		cli_script_make("petal channel type", PETAL_CHANNEL_RECEIVE);
	bool of_answers = false, as_schema = false;
	const struct cli_option options[] = {
		{ "folder", .text = &script.setup.folder },
		{ "answer", .flag = &of_answers },
		{ "schema", .flag = &as_schema },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (argc - optind != 1) {
		cli_script_say(&script, "expected the NAME of one channel");
		return 2;
	}
	script.name = argv[optind];
	return cli_script_type(&script, of_answers, as_schema);
}

int cli_channel(int argc, char **argv)
{
	static char command[] = "petal channel";
	static const struct cli_verb all[] = {
		{ "send", run_send },           { "receive", run_receive },
		{ "publish", run_publish },     { "subscribe", run_subscribe },
		{ "call", run_call },           { "serve", run_serve },
		{ "type", run_type },           { "remove", run_remove },
		{ "record", cli_record },       { "replay", cli_replay },
		{ "info", cli_recording_info }, { 0 },
	};
	static const struct cli_verbs verbs = {
		.command = command,
		.expected =
			"send, receive, publish, subscribe, call, serve, type, remove, "
			"record, replay or info",
		.hint = "petal channels lists the channels",
		.usage = usage,
		.verbs = all,
	};

	return cli_verb_run(&verbs, argc, argv);
}

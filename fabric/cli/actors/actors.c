/* SPDX-License-Identifier: Apache-2.0 */
/* petal send, petal ask and petal actors: durable actors from the shell. */
#include <errno.h>
#include <getopt.h>
#include <jansson.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/durable/format.h"
#include "actors/durable/store.h"
#include "fabric/actors.h"
#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/actors/inspect.h"
#include "fabric/cli/pipeline/text.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "shm/duration.h"

#define TIMEOUT "30"
#define SILENCE_NS PETAL_S(2)
#define INPUT_BYTES (16u << 20)
#define KEY_BYTES 17u
#define SHOWN_BYTES 48u /* of a state in a list */

#define USAGE_RING \
	"RING is a name, a program, NAME@DIR,... or petal://HOST,.../NAME.\n\n"
#define USAGE_OPTIONS                                                        \
	"  --timeout SECONDS|forever\n"                                      \
	"              give up after this time (default " TIMEOUT ")\n"      \
	"  --dir DIR   directory of a node, if RING is only a name; may be " \
	"repeated\n"
#define USAGE_ID                                                               \
	"  --id ID     an idempotency id: the actor ignores a repetition for " \
	"a day\n"                                                              \
	"  --trace     begin a trace, or continue the one in $TRACEPARENT\n"
#define USAGE_WORDS \
	"Several words are sent as a JSON array: bob 30 is [\"bob\",30].\n"

struct command {
	const char *name;
	struct petal_durable_call call;
	struct cli_texts dirs;
	const char *timeout;
	bool is_traced;
	struct petal_trace trace;
	bool is_json, creates, deletes, has_ended;
	uint64_t shown; /* actors */
	json_t *blocked; /* for a list: has the keys of these actors, in hexadecimal */
};

/* Output. */

/* Programs get the bytes as they are, but a terminal must not obey them. */
static void print_bytes(const void *bytes, size_t length)
{
	if (isatty(STDOUT_FILENO))
		cli_text_print(stdout, bytes, length, true);
	else
		fwrite(bytes, 1, length, stdout);
}

static void print_why(const char *why)
{
	cli_text_print(stderr, why, strlen(why), false);
	fputc('\n', stderr);
}

/* Prints a state as text, or as hexadecimal digits. A row gets the start of its first line. */
static void print_state(const struct petal_durable_actor *actor, bool is_row)
{
	json_t *text = cli_text_of(actor->state, actor->state_length);
	json_t *shown =
		text != NULL ? text
			     : cli_text_hex(actor->state, actor->state_length);
	const char *at = shown != NULL ? json_string_value(shown) : "";
	size_t length = is_row ? strcspn(at, "\n") : strlen(at);

	if (is_row && length > SHOWN_BYTES) {
		for (length = SHOWN_BYTES; (at[length] & 0xc0) == 0x80;)
			length--;
	}
	fputs(text != NULL ? "" : "0x", stdout);
	print_bytes(at, length);
	fputs(at[length] != 0 ? "..." : "", stdout);
	json_decref(shown);
}

static const char *key_text(uint64_t key, char ret_text[KEY_BYTES])
{
	snprintf(ret_text, KEY_BYTES, "%llx", (unsigned long long)key);
	return ret_text;
}

static void on_actor(struct petal_durable_call *call,
		     const struct petal_durable_actor *actor)
{
	struct command *command = call->context;
	char key[KEY_BYTES];
	bool is_blocked =
		json_object_get(
			command->blocked,
			key_text(durable_key(actor->name, strlen(actor->name)),
				 key)) != NULL;
	json_t *object;

	if (command->is_json) {
		object = json_object();
		cli_text_set(object, "actor", actor->name, strlen(actor->name));
		json_object_update_new(
			object, json_pack("{s:I, s:I, s:I}", "version",
					  (json_int_t)actor->version, "timers",
					  (json_int_t)actor->timers, "bytes",
					  (json_int_t)actor->state_length));
		cli_text_set(object, "state", actor->state,
			     actor->state_length);
		if (is_blocked)
			json_object_set_new(object, "blocked", json_true());
		cli_text_print_json(object);
	} else if (call->verb == PETAL_DURABLE_READ) {
		print_state(actor, false);
		putchar('\n');
	} else {
		if (command->shown++ == 0)
			printf("%-32s %7s %6s %8s  %s\n", "actor", "version",
			       "timers", "bytes", "state");
		print_bytes(actor->name, strlen(actor->name));
		printf("%*s %7u %6u %8u  ", 32 - (int)strnlen(actor->name, 32),
		       "", actor->version, actor->timers, actor->state_length);
		print_state(actor, true);
		puts(is_blocked ? "  (blocked)" : "");
	}
}

static void print_answer(const struct command *command)
{
	const struct petal_durable_call *call = &command->call;
	const char *answer = call->answer;
	json_t *object;

	if (command->is_json) {
		object = json_pack("{s:b}", "ok", call->result == 0);
		if (call->result == 0)
			cli_text_set(object, "answer", answer,
				     call->answer_length);
		else
			cli_text_set(object, "error", call->why,
				     strlen(call->why));
		cli_text_print_json(object);
	} else if (call->result == 0 && call->answer_length > 0) {
		object = cli_text_of(answer, call->answer_length);
		print_bytes(answer, call->answer_length);
		if (object != NULL && answer[call->answer_length - 1] != '\n')
			putchar('\n');
		json_decref(object);
	}
}

/* The call. */

static void on_done(struct petal_durable_call *call)
{
	struct command *command = call->context;

	command->has_ended = true;
	if (call->verb == PETAL_DURABLE_ASK)
		print_answer(command);
	if (call->result == -EREMOTEIO || call->result == -EOWNERDEAD)
		fprintf(stderr, "petal %s: %s %s: ", command->name, call->to,
			call->result == -EREMOTEIO
				? "has failed"
				: "has given the message up");
	else if (call->result < 0)
		fprintf(stderr, "petal %s: ", command->name);
	if (call->result < 0)
		print_why(call->why);
}

static void await_end(struct command *command, struct petal_durable *durable)
{
	uint64_t say_ns = petal_clock_now_ns() + SILENCE_NS;

	while (!command->has_ended) {
		const char *why;

		petal_durable_step(durable, say_ns);
		if (command->has_ended || petal_clock_now_ns() < say_ns)
			continue;
		say_ns = PETAL_CLOCK_NEVER;
		why = petal_durable_why(durable);
		if (why[0] != 0)
			fprintf(stderr, "petal %s: waits: %s\n", command->name,
				why);
		else if (command->call.verb == PETAL_DURABLE_ASK)
			fprintf(stderr,
				"petal ask: waits for a worker's answer from %s\n",
				command->call.to);
		else if (command->deletes)
			fprintf(stderr,
				"petal actors: waits: deletes the messages of '%s'\n",
				command->call.to);
	}
}

/* The message is safe, so any other outcome needs no word. */
static void warn_if_unserved(const struct command *command,
			     struct petal_durable *durable)
{
	struct petal_durable_call check = {
		.size = sizeof(check),
		.verb = PETAL_DURABLE_CHECK_KIND,
		.to = command->call.to,
		.deadline_ns = petal_clock_now_ns() + SILENCE_NS,
	};
	int err = petal_durable_run(durable, &check);

	if (err == -ESRCH || err == -ENOSYS)
		fprintf(stderr, "petal send: the message waits: %s\n",
			check.why);
}

/* A key may have the right to send, but not to create, so this needs one only for a new kind. */
static int create_kind(const struct command *command,
		       struct petal_durable *durable)
{
	struct petal_durable_call call = {
		.size = sizeof(call),
		.verb = PETAL_DURABLE_CHECK_KIND,
		.to = command->call.to,
		.deadline_ns = command->call.deadline_ns,
	};
	int err = petal_durable_run(durable, &call);

	call.verb = (enum petal_durable_verb)DURABLE_CREATE_KIND;
	return err == -ENOENT || err == -ESRCH
		       ? petal_durable_run(durable, &call)
		       : 0;
}

static bool read_timeout(struct command *command)
{
	const char *text = command->timeout != NULL ? command->timeout
						    : TIMEOUT;
	uint64_t ns;

	if (strcmp(text, "forever") == 0) {
		command->call.deadline_ns = PETAL_CLOCK_NEVER;
	} else if (petal_duration_parse(text, PETAL_S(1), &ns) && ns > 0) {
		command->call.deadline_ns = petal_clock_now_ns() + ns;
	} else {
		fprintf(stderr,
			"petal %s: --timeout is '%s', expected seconds above 0, "
			"a duration such as 10m, or forever\n",
			command->name, text);
		return false;
	}
	return true;
}

static struct petal_client_options client_of(const struct command *command)
{
	return (struct petal_client_options){
		.size = sizeof(struct petal_client_options),
		.dirs = command->dirs.at,
		.dir_count = command->dirs.count,
	};
}

static void warn_if_kept(const struct command *command, const char *address,
			 const struct petal_client_options *client)
{
	struct cli_mailboxes boxes = { 0 };

	if (cli_mailboxes_open(&boxes, address, client,
			       petal_clock_now_ns() + SILENCE_NS) == 0 &&
	    boxes.map != 0)
		fprintf(stderr,
			"petal actors: the kind '%s' is empty, but keeps its place, "
			"because the ring has shards\n",
			command->call.to);
	cli_mailboxes_close(&boxes);
}

static int run(struct command *command, const char *address)
{
	const struct petal_client_options client = client_of(command);
	const struct petal_durable_options options = { .size = sizeof(options),
						       .client = &client };
	struct petal_durable *durable;
	int err;

	if (!read_timeout(command))
		return 2;
	command->call.size = sizeof(command->call);
	command->call.done = on_done;
	command->call.each = on_actor;
	command->call.context = command;
	err = petal_durable_open(address, &options, &durable);
	if (err == 0 && command->creates)
		err = create_kind(command, durable);
	if (err == 0)
		err = petal_durable_start(durable, &command->call);
	if (err == 0)
		await_end(command, durable);
	else
		fprintf(stderr, "petal %s: %s\n", command->name,
			petal_durable_why(durable));
	if (err == 0 && command->call.verb == PETAL_DURABLE_SEND &&
	    command->call.result == 0)
		warn_if_unserved(command, durable);
	if (err == 0 && command->deletes && command->call.result == 0)
		warn_if_kept(command, address, &client);
	petal_durable_close(durable);
	return err == -EINVAL ? 2 : err < 0 || command->call.result < 0;
}

/* Commands. */

/* Whether a reader of JSON would drop a character of a word that is meant as text. */
static bool is_changed_by_json(const char *word)
{
	return strcmp(word, "-0") == 0 || (strpbrk(word, " \t\r\n") != NULL &&
					   strpbrk(word, "[{\"") == NULL);
}

/* Words that are JSON keep their text, so a number loses no digit. Returns NULL after a failure. */
static char *array_of(const struct command *command, int count, char **words)
{
	char *array = NULL;
	size_t length;
	FILE *to = open_memstream(&array, &length);
	int i = 0;

	for (; to != NULL && i < count; i++) {
		json_t *json =
			is_changed_by_json(words[i])
				? NULL
				: json_loads(words[i],
					     JSON_DECODE_ANY |
						     JSON_DECODE_INT_AS_REAL,
					     NULL);

		fputc(i == 0 ? '[' : ',', to);
		if (json != NULL)
			fputs(words[i], to);
		else if ((json = json_string(words[i])) != NULL)
			json_dumpf(json, to, JSON_ENCODE_ANY);
		else
			break;
		json_decref(json);
	}
	if (to != NULL)
		fputc(']', to);
	if (to != NULL && fclose(to) == 0 && i == count)
		return array;
	if (to != NULL && i < count)
		fprintf(stderr,
			"petal %s: word %d of the message is invalid, expected UTF-8\n",
			command->name, i + 1);
	else
		fprintf(stderr, "petal %s: %s\n", command->name,
			strerror(ENOMEM));
	free(array);
	return NULL;
}

static void begin_trace(struct command *command)
{
	const char *text = getenv("TRACEPARENT");
	struct petal_trace cause;
	int err = text == NULL ? -EINVAL : petal_trace_parse(text, &cause);
	uint64_t seed, now_ns = petal_trace_now_ns();

	randombytes_buf(&seed, sizeof(seed));
	if (err < 0)
		petal_trace_begin(seed, now_ns, &command->trace);
	else if (err == 0)
		petal_trace_follow(&cause, seed, now_ns, &command->trace);
	command->call.trace = err == 1 ? NULL : &command->trace;
}

static int post(struct command *command, int argc, char **argv)
{
	struct petal_durable_call *call = &command->call;
	char *input = NULL;
	int code;

	if (argc < 3) {
		fprintf(stderr,
			"petal %s: expected RING KIND/NAME METHOD [MESSAGE | WORD...]\n",
			command->name);
		return 2;
	}
	call->to = argv[1];
	call->method = argv[2];
	call->bytes = argc == 4 ? argv[3] : "";
	if (argc > 4)
		call->bytes = input = array_of(command, argc - 3, argv + 3);
	if (call->bytes == NULL)
		return 2;
	if (command->is_traced)
		begin_trace(command);
	call->length = strlen(call->bytes);
	if (argc == 4 && strcmp(call->bytes, "-") == 0) {
		call->bytes = input = malloc(INPUT_BYTES);
		if (input != NULL)
			call->length = fread(input, 1, INPUT_BYTES, stdin);
		if (input == NULL || ferror(stdin) ||
		    call->length == INPUT_BYTES) {
			fprintf(stderr,
				"petal %s: cannot read standard input: %s\n",
				command->name,
				call->length == INPUT_BYTES
					? "expected less than 16 MiB"
					: strerror(errno));
			free(input);
			return 1;
		}
	}
	code = run(command, argv[0]);
	free(input);
	return code;
}

static void usage_send(FILE *to)
{
	fputs("Usage: petal send [OPTION]... RING KIND/NAME METHOD [MESSAGE | - | WORD...]\n\n"
	      "Sends a message to a durable actor, and exits when the ring has it. With '-',\n"
	      "the message is standard input.\n" USAGE_WORDS USAGE_RING
	      "  --create    create a missing ring or kind, and do not wait for a worker\n" USAGE_ID
		      USAGE_OPTIONS,
	      to);
}

/* As cli_option_read(). It also turns the first argument into an address for the library. */
static int read_options(int argc, char **argv, const struct cli_option *options,
			void (*usage)(FILE *to), struct command *command)
{
	int code = cli_option_read(argc, argv, options, usage);

	/* The client itself takes several directories from its options. */
	if (code >= 0 || optind == argc ||
	    (command->dirs.count > 1 && cli_plan_is_name(argv[optind])))
		return code;
	code = cli_address_for_client(
		(const char **)&argv[optind],
		command->dirs.count == 1 ? command->dirs.at[0] : NULL);
	return code == 0 ? -1 : code;
}

int cli_send(int argc, char **argv)
{
	struct command command = { "send", .call.verb = PETAL_DURABLE_SEND };
	const struct cli_option options[] = {
		{ "create", .flag = &command.creates },
		{ "id", .text = &command.call.id },
		{ "trace", .flag = &command.is_traced },
		{ "timeout", .text = &command.timeout },
		{ "dir", .texts = &command.dirs },
		{ 0 },
	};
	int code = read_options(argc, argv, options, usage_send, &command);

	return code >= 0 ? code : post(&command, argc - optind, argv + optind);
}

static void usage_ask(FILE *to)
{
	fputs("Usage: petal ask [OPTION]... RING KIND/NAME METHOD [MESSAGE | - | WORD...]\n\n"
	      "Sends a message to a durable actor, and prints its reply. With '-', the\n"
	      "message is standard input. It waits for a worker to create the ring.\n",
	      to);
	fputs(USAGE_WORDS USAGE_RING
	      "  --json      print the reply or the error as a JSON object\n" USAGE_ID
		      USAGE_OPTIONS,
	      to);
}

int cli_ask(int argc, char **argv)
{
	struct command command = { "ask", .call.verb = PETAL_DURABLE_ASK };
	const struct cli_option options[] = {
		{ "json", .flag = &command.is_json },
		{ "id", .text = &command.call.id },
		{ "trace", .flag = &command.is_traced },
		{ "timeout", .text = &command.timeout },
		{ "dir", .texts = &command.dirs },
		{ 0 },
	};
	int code = read_options(argc, argv, options, usage_ask, &command);

	return code >= 0 ? code : post(&command, argc - optind, argv + optind);
}

/* petal actors. */

static int note_blocked(void *context, const struct cli_mailbox *box,
			const json_t *first)
{
	char key[KEY_BYTES];

	(void)first;
	json_object_set_new(context, key_text(box->key, key), json_true());
	return 0;
}

/* A list does without its marks if they cannot be read, and reports any other failure itself. */
static int list(struct command *command, const char *address)
{
	const struct petal_client_options client = client_of(command);
	struct cli_mailboxes boxes;
	int code;

	command->blocked = json_object();
	if (cli_mailboxes_open(&boxes, address, &client,
			       petal_clock_now_ns() + SILENCE_NS) == 0)
		cli_mailboxes_blocked(&boxes, command->call.to, note_blocked,
				      command->blocked);
	cli_mailboxes_close(&boxes);
	code = run(command, address);
	json_decref(command->blocked);
	return code;
}

static int inspect_with(struct command *command, const char *address,
			struct cli_inspect *inspect,
			int (*action)(struct cli_inspect *inspect))
{
	const struct petal_client_options client = client_of(command);
	const struct petal_durable_options options = { .size = sizeof(options),
						       .client = &client };
	int err;

	if (!read_timeout(command))
		return 2;
	inspect->to = command->call.to;
	inspect->is_json = command->is_json;
	err = cli_mailboxes_open(&inspect->boxes, address, &client,
				 command->call.deadline_ns);
	if (err == 0 && inspect->is_confirmed &&
	    (err = petal_durable_open(address, &options, &inspect->durable)) <
		    0)
		cli_mailboxes_say(&inspect->boxes, err, "%s",
				  petal_durable_why(inspect->durable));
	if (err == 0)
		err = action(inspect);
	if (err < 0) {
		fputs("petal actors: ", stderr);
		print_why(inspect->boxes.why);
	}
	petal_durable_close(inspect->durable);
	cli_mailboxes_close(&inspect->boxes);
	return err == -EINVAL ? 2 : err < 0;
}

static void usage_actors(FILE *to)
{
	fputs("Usage: petal actors [OPTION]... RING [KIND | KIND/NAME]\n"
	      "       petal actors --blocked [OPTION]... RING [KIND]\n"
	      "       petal actors --show|--cancel|--drop [OPTION]... RING KIND/NAME\n"
	      "       petal actors --retry|--delete [OPTION]... RING KIND | KIND/NAME\n"
	      "       petal actors --reject|--unreject METHOD [OPTION]... RING KIND\n\n"
	      "Lists the durable actors of a ring or a kind, or prints one state.\n" USAGE_RING
	      "  --blocked   list the actors that wait for a retry, other code or a long turn\n"
	      "  --show      show an actor's messages, timers, workflows and last error\n"
	      "  --cancel    fail the step that each of its workflows awaits\n"
	      "  --retry     end the pause before the next try, of an actor or a whole kind\n"
	      "  --drop      end an actor's first message as a failure; needs --yes\n"
	      "  --message ID\n"
	      "              drop only if this is the first message\n"
	      "  --delete    delete an actor with its state, messages and timers; needs --yes.\n"
	      "              Or delete a kind without actors; needs --yes if messages wait\n"
	      "  --yes       drop or delete; otherwise only say what would be lost\n"
	      "  --reject METHOD\n"
	      "              fail the messages that wait for a worker with this method\n"
	      "  --unreject METHOD\n"
	      "              let such messages wait again\n"
	      "  --json      print a JSON object for each actor, one on each line\n" USAGE_OPTIONS,
	      to);
}

static int expect(const char *what)
{
	fprintf(stderr, "petal actors: expected %s\n", what);
	return 2;
}

int cli_actors(int argc, char **argv)
{
	struct command command = { .name = "actors" };
	struct cli_inspect inspect = { 0 };
	bool shows = false, lists_blocked = false, retries = false,
	     drops = false, cancels = false;
	const char *unrejected = NULL, *id = NULL, *ring, *to;
	const struct cli_option options[] = {
		{ "show", .flag = &shows },
		{ "blocked", .flag = &lists_blocked },
		{ "retry", .flag = &retries },
		{ "cancel", .flag = &cancels },
		{ "drop", .flag = &drops },
		{ "message", .text = &id },
		{ "delete", .flag = &command.deletes },
		{ "yes", .flag = &inspect.is_confirmed },
		{ "reject", .text = &command.call.method },
		{ "unreject", .text = &unrejected },
		{ "json", .flag = &command.is_json },
		{ "timeout", .text = &command.timeout },
		{ "dir", .texts = &command.dirs },
		{ 0 },
	};
	int code = read_options(argc, argv, options, usage_actors, &command);
	bool is_actor;

	if (code >= 0)
		return code;
	if (optind == argc || optind + 2 < argc)
		return expect("RING [KIND | KIND/NAME]");
	if (shows + lists_blocked + retries + cancels + drops +
		    command.deletes + (command.call.method != NULL) +
		    (unrejected != NULL) >
	    1)
		return expect(
			"only one of --show, --blocked, --retry, --cancel, --drop, "
			"--delete, --reject and --unreject");
	if (id != NULL &&
	    (!drops || (inspect.first = cli_repair_name(id)) == 0))
		return expect(
			"--message with --drop, and with an id such as 17.0");
	ring = argv[optind];
	command.call.to = to = optind + 1 < argc ? argv[optind + 1] : "";
	is_actor = strchr(to, '/') != NULL;
	if ((shows || cancels || drops) && !is_actor)
		return expect("RING KIND/NAME");
	if (lists_blocked && is_actor)
		return expect("RING [KIND]; --show is for one actor");
	if (retries && to[0] == '\0')
		return expect("RING KIND, or RING KIND/NAME");
	inspect.is_confirmed |= cancels;
	if (shows || lists_blocked || retries || cancels || drops ||
	    (command.deletes && is_actor))
		return inspect_with(&command, ring, &inspect,
				    shows           ? cli_inspect_show
				    : lists_blocked ? cli_inspect_blocked
				    : retries       ? cli_repair_retry
				    : cancels       ? cli_repair_cancel
				    : drops         ? cli_repair_drop
						    : cli_repair_delete);
	command.call.verb = command.deletes && inspect.is_confirmed
				    ? PETAL_DURABLE_DISCARD_KIND
			    : command.deletes ? PETAL_DURABLE_DELETE_KIND
			    : command.call.method != NULL ? PETAL_DURABLE_REJECT
			    : unrejected != NULL ? PETAL_DURABLE_UNREJECT
			    : is_actor           ? PETAL_DURABLE_READ
						 : PETAL_DURABLE_LIST;
	if (unrejected != NULL)
		command.call.method = unrejected;
	return command.call.verb == PETAL_DURABLE_LIST ? list(&command, ring)
						       : run(&command, ring);
}

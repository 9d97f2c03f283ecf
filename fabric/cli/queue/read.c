/* SPDX-License-Identifier: Apache-2.0 */
/* petal read: the history of a queue to standard output. */
#include "fabric/cli/queue/read.h"

#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <sys/param.h>

#include "fabric/cli/backup/chain.h"
#include "fabric/config/retention.h"
#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/pipeline/secrets.h"
#include "fabric/cli/pipeline/why.h"
#include "fabric/program/cli.h"
#include "shm/clock.h"
#include "shm/error.h"

#define FOLLOW_NS PETAL_S(1)
#define PAUSE_NS PETAL_MS(50)

struct reader {
	struct cli_call call;
	struct cli_secrets secrets;
	struct petal_client_call read;
	bool as_json, is_under_way;
	int err; /* of the output */
};

bool cli_read_position(const char *command, const char *text,
		       struct petal_position *ret_position)
{
	uint64_t now_ms = backup_now_ms(), ms = 0;
	struct petal_retention age;

	*ret_position = (struct petal_position){ 0 };
	if (text == NULL) {
		fprintf(stderr, "%s: expected --from, such as --from start\n",
			command);
		return false;
	}
	if (strcmp(text, "start") == 0 ||
	    petal_position_of(text, ret_position) == 0)
		return true;
	if (strcmp(text, "now") == 0) {
		ms = now_ms;
	} else if (petal_retention_parse(text, strlen(text), &age) &&
		   age.ms != 0 && age.bytes == 0) {
		ms = now_ms - MIN(age.ms, now_ms);
	} else if (!backup_time_parse(text, &ms) ||
		   ms > INT64_MAX / PETAL_MS(1)) {
		fprintf(stderr,
			"%s: --from is '%s', expected the name of a message, "
			"a time such as 2027-01-31T12:00Z, an age such as 2h, now or start\n",
			command, text);
		return false;
	}
	ret_position->time_ns = PETAL_MS(ms);
	return true;
}

/* Text is a string, and other bytes are Base64. Returns false without memory. */
static bool set_bytes(json_t *object, const struct petal_message *message)
{
	json_t *text = json_stringn(message->length > 0 ? message->bytes : "",
				    message->length);
	size_t room = sodium_base64_ENCODED_LEN((size_t)message->length,
						sodium_base64_VARIANT_ORIGINAL);
	char *coded;

	if (text != NULL)
		return json_object_set_new(object, "text", text) == 0;
	coded = malloc(room);
	if (coded != NULL)
		text = json_string(sodium_bin2base64(
			coded, room, message->bytes, message->length,
			sodium_base64_VARIANT_ORIGINAL));
	free(coded);
	return json_object_set_new(object, "base64", text) == 0;
}

static int print_json(const struct reader *r,
		      const struct petal_client_message *kept,
		      const struct petal_message *message)
{
	char time[BACKUP_TIME_BYTES], key[24], trace[PETAL_TRACE_TEXT_BYTES];
	const char *originator = r->secrets.origin.name;
	json_t *object;
	bool is_whole;

	/* A key is a string, because many readers of JSON have only 53 bits. */
	snprintf(key, sizeof(key), "%" PRIu64, kept->key);
	if (kept->trace != NULL)
		petal_trace_text(kept->trace, trace);
	object = json_pack("{s:s, s:s, s:s?, s:s*, s:s*}", "name", kept->name,
			   "time",
			   backup_time_text(kept->time_ns / PETAL_MS(1), time),
			   "key", kept->key != 0 ? key : NULL, "trace",
			   kept->trace != NULL ? trace : NULL, "originator",
			   originator[0] != '\0' ? originator : NULL);
	is_whole = set_bytes(object, message);
	if (is_whole) {
		json_dumpf(object, stdout, JSON_COMPACT);
		putchar('\n');
	}
	json_decref(object);
	return is_whole ? 0 : -ENOMEM;
}

static int print(struct reader *r, const struct petal_client_message *kept)
{
	struct petal_message message = { .bytes = kept->bytes,
					 .length = kept->length,
					 .queue = kept->queue,
					 .lsn = kept->lsn,
					 .index = kept->index,
					 .key = kept->key };
	int err = cli_secrets_unseal(&r->secrets, &message);
	const char *bytes = message.bytes;

	if (err < 0) {
		fprintf(stderr, "petal read: message %s is refused: %s\n",
			kept->name, petal_secret_reason(err));
		r->call.refused = true;
		return 0;
	}
	if (r->as_json)
		return print_json(r, kept, &message);
	if (r->call.is_terminal) {
		cli_call_print_text(bytes, message.length);
		return 0;
	}
	if (!cli_call_is_line(bytes, message.length)) {
		fprintf(stderr,
			"petal read: message %s is not one line of text: use --json\n",
			kept->name);
		return -ECONNABORTED;
	}
	fwrite_unlocked(bytes, 1, message.length, stdout);
	if (message.length == 0 || bytes[message.length - 1] != '\n')
		putchar_unlocked('\n');
	return 0;
}

static void was_read(struct petal_client_call *call)
{
	struct reader *r = call->context;

	r->is_under_way = false;
	for (int i = 0; r->err == 0 && i < call->result; i++, r->call.count--)
		r->err = print(r, call->messages[i]);
}

/* Returns as petal_client_read(). */
static int read_some(struct reader *r, uint64_t deadline_ns)
{
	int err;

	r->read.deadline_ns = deadline_ns;
	r->read.most = (uint32_t)MIN(r->call.count, PETAL_CLIENT_TAKE_MAX);
	err = petal_client_start(r->call.link.client, &r->read);
	r->is_under_way = err == 0;
	while (r->is_under_way)
		petal_client_step(r->call.link.client, PETAL_CLOCK_NEVER);
	return err < 0 ? err : r->err < 0 ? r->err : r->read.result;
}

/* Returns 0 after the last message, or an error of the client. */
static int read_all(struct reader *r)
{
	struct cli_call *call = &r->call;
	uint64_t since_ns = petal_clock_now_ns(), wait_ns = 0;
	bool is_said = false;

	while (call->count > 0 && !ferror(stdout)) {
		int count = read_some(r, petal_clock_now_ns() + wait_ns);
		uint64_t now_ns = petal_clock_now_ns();

		if (count <= 0 || call->follow)
			fflush(stdout);
		if (count == 0 && !call->follow)
			return 0;
		if (count >= 0) {
			since_ns = petal_clock_now_ns();
			wait_ns = call->follow ? FOLLOW_NS : 0;
			is_said = false;
			continue;
		}
		if (count != -ETIMEDOUT ||
		    !(call->follow
			      ? cli_call_outwaits(call, since_ns)
			      : now_ns - since_ns < cli_call_patience(call)))
			return count;
		if (!is_said && now_ns - since_ns >= CLI_WHY_NS) {
			fprintf(stderr, "petal read: waits: %s\n",
				petal_client_why(call->link.client));
			is_said = true;
		}
		wait_ns = PAUSE_NS;
	}
	return 0;
}

/* Returns the exit code. */
static int run(struct reader *r)
{
	static _Alignas(64) struct petal_secret_seen seen;
	struct cli_call *call = &r->call;
	int err;

	if (call->follow && !r->as_json)
		call->link.flags |= PETAL_CLIENT_BARE;
	if (cli_call_find(call) != 0)
		return 1;
	err = cli_secrets_open(&call->link, call->queue, &seen, &r->secrets);
	if (err < 0)
		return cli_call_complain(call, "cannot read", err);
	r->read.queue = call->queue;
	err = read_all(r);
	if (r->err == -ECONNABORTED)
		return 1;
	if (r->err < 0)
		return cli_call_complain(call, "cannot print", r->err);
	if (err < 0)
		fprintf(stderr, "petal read: %s%s\n",
			petal_client_why(call->link.client),
			err == -ERANGE ? ": --from start reads what is left"
				       : "");
	return err < 0 || call->refused;
}

static void usage(FILE *to)
{
	fputs("Usage: petal read --from NAME|TIME|start [--follow] [--json] [--count N]\n"
	      "                  [--url URL] [--patience SECONDS|forever] FILE QUEUE\n"
	      "       petal read [OPTION]... RING@DIR[,DIR]... QUEUE\n"
	      "       petal read [OPTION]... petal://HOST,HOST/RING QUEUE\n\n"
	      "Prints the messages that a queue has retained, in order and one on each line,\n"
	      "whether they are done or not. "
	      "The queue and its consumers do not notice.\n" CLI_CALL_HELP
	      "  --from NAME|TIME|start\n"
	      "              begin with the message of this name; at a time such as\n"
	      "              2027-01-31T12:00Z, 2h (ago) or now; or with the oldest message\n"
	      "  --follow    wait for more messages\n"
	      "  --json      print an object with the name, time, key and text of each message\n"
	      "  --count N   read at most N messages\n"
	      "  --dir DIR   the nodes of a RING that is only a name\n"
	      "  --url URL   use the nodes at petal://HOST,HOST, whatever FILE says\n"
	      "  --patience SECONDS|forever\n"
	      "              timeout for a ring that does not respond\n",
	      to);
}

int cli_read(int argc, char **argv)
{
	static char buffer[64u << 10];
	static struct reader r;
	const char *from = NULL;
	const struct cli_option options[] = {
		{ "from", .text = &from },
		{ "follow", .flag = &r.call.follow },
		{ "json", .flag = &r.as_json },
		{ "count", .text = &r.call.given.count },
		{ "dir", .text = &r.call.given.dir },
		{ "url", .text = &r.call.given.url },
		{ "patience", .text = &r.call.given.patience },
		{ 0 },
	};
	char error[PETAL_SETTINGS_ERROR_BYTES];
	struct petal_position position;
	int code = cli_call_read(argc, argv, options, usage, true, &r.call);

	if (code >= 0)
		return code;
	if (!cli_read_position("petal read", from, &position))
		return 2;
	if (cli_secrets_check(&r.call.plan, r.call.queue, error) < 0) {
		fprintf(stderr, "petal read: %s\n", error);
		return 2;
	}
	if (r.call.count == 0)
		r.call.count = UINT64_MAX;
	r.read = (struct petal_client_call){ .size = sizeof(r.read),
					     .verb = PETAL_CLIENT_READ,
					     .done = was_read,
					     .context = &r,
					     .for_ns = position.time_ns,
					     .index = position.index,
					     .lsn = position.lsn };
	setvbuf(stdout, buffer, _IOFBF, sizeof(buffer));
	code = run(&r);
	cli_link_close(&r.call.link);
	cli_secrets_close(&r.secrets);
	return code;
}

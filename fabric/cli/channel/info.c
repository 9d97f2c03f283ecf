/* SPDX-License-Identifier: Apache-2.0 */
/* petal channel info, which is also the summary of petal channel record. */
#include "fabric/cli/channel/recording.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#define TEXT_BYTES 256u

struct mcap_reader *
cli_recording_open(const struct cli_script *script, const char *path,
		   const struct mcap_contents **ret_contents)
{
	FILE *file = fopen(path, "re");
	struct mcap_reader *reader = file ? mcap_reader_open(file) : NULL;

	if (reader == NULL) {
		cli_script_say(script, "cannot open %s: %s", path,
			       strerror(errno));
		return NULL;
	}
	*ret_contents = mcap_reader_survey(reader);
	if (*ret_contents != NULL)
		return reader;
	cli_script_say(script, "%s %s", path, mcap_reader_fault(reader));
	mcap_reader_close(reader);
	return NULL;
}

/* A name from a file must not steer the terminal, or be invalid in JSON. */
static const char *printable(const char *name, char text[TEXT_BYTES])
{
	snprintf(text, TEXT_BYTES, "%s", name);
	for (char *at = text; *at != '\0'; at++)
		if (*at < ' ' || *at > '~')
			*at = '?';
	return text;
}

static void table_print(const struct mcap_contents *contents, const char *path)
{
	const time_t begin = (time_t)(contents->first_ns / PETAL_S(1));
	char text[TEXT_BYTES];
	struct tm parts;
	int width = 7;

	printf("%s: %" PRIu64 " messages", path, contents->messages);
	strftime(text, sizeof(text), "%FT%TZ", gmtime_r(&begin, &parts));
	if (contents->messages > 0)
		printf(" in %.3f s from %s",
		       (double)(contents->last_ns - contents->first_ns) / 1e9,
		       text);
	puts(contents->is_cut ? "; cut off, or still being recorded" : "");
	for (uint32_t id = 0; id < contents->ids; id++) {
		const struct mcap_stream *stream = contents->streams[id];
		int length = stream ? (int)strnlen(stream->name, 60) : 0;

		width = length > width ? length : width;
	}
	printf("%-*s  %12s  %12s  TYPE\n", width, "CHANNEL", "MESSAGES",
	       "LOST");
	for (uint32_t id = 0; id < contents->ids; id++) {
		const struct mcap_stream *stream = contents->streams[id];
		const char *type = stream ? stream->type : NULL;

		if (stream == NULL)
			continue;
		printf("%-*s  %12" PRIu64 "  %12" PRIu64 "%c ", width,
		       printable(stream->name, text), stream->messages,
		       stream->lost, stream->has_gap ? '+' : ' ');
		puts(type != NULL ? printable(type, text) : "-");
	}
}

static void json_print(const struct mcap_contents *contents)
{
	json_t *channels = json_array(), *all;

	for (uint32_t id = 0; id < contents->ids; id++) {
		const struct mcap_stream *stream = contents->streams[id];
		const char *type = stream ? stream->type : NULL;
		char texts[3][TEXT_BYTES];

		if (stream == NULL)
			continue;
		json_array_append_new(
			channels,
			json_pack("{s:s,s:I,s:I,s:b,s:s?,s:s}", "name",
				  printable(stream->name, texts[0]), "messages",
				  (json_int_t)stream->messages, "lost",
				  (json_int_t)stream->lost, "has_gap",
				  stream->has_gap, "type",
				  type ? printable(type, texts[1]) : NULL,
				  "encoding",
				  printable(stream->encoding, texts[2])));
	}
	all = json_pack("{s:I,s:I,s:I,s:b,s:o}", "messages",
			(json_int_t)contents->messages, "first_ns",
			(json_int_t)contents->first_ns, "last_ns",
			(json_int_t)contents->last_ns, "is_cut",
			contents->is_cut, "channels", channels);
	json_dumpf(all, stdout, JSON_COMPACT);
	putchar('\n');
	json_decref(all);
}

int cli_recording_print(const struct cli_script *script, const char *path,
			bool as_json)
{
	const struct mcap_contents *contents;
	struct mcap_reader *reader =
		cli_recording_open(script, path, &contents);

	if (reader == NULL)
		return 1;
	if (as_json)
		json_print(contents);
	else
		table_print(contents, path);
	mcap_reader_close(reader);
	return 0;
}

static void usage(FILE *to)
{
	fputs("Usage: petal channel info [--json] FILE...\n\n"
	      "Print the channels of each file, with their messages, losses and types.\n\n"
	      "  --json  print one JSON object for each file\n",
	      to);
}

int cli_recording_info(int argc, char **argv)
{
	const struct cli_script script = { .command = "petal channel info" };
	bool as_json = false;
	const struct cli_option options[] = {
		{ "json", .flag = &as_json },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (optind == argc) {
		cli_script_say(&script, "expected the FILE of a recording");
		return 2;
	}
	for (code = 0; optind < argc; optind++)
		code |= cli_recording_print(&script, argv[optind], as_json);
	return code;
}

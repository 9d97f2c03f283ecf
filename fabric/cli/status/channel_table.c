/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/channel_table.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/status/channel_view.h"
#include "fabric/cli/status/overview.h"
#include "fabric/program/ask.h"

#define WIDTH 100u
#define NAME_WIDTH 20
#define SIDE_WIDTH 10 /* of the writers, and of the readers */
#define ROW "%-20s %-9s %5s %5s %5s %6s %6s %6s %6s %s"
#define PROGRAM_ROW "%-10s %-20.20s %8s %8s %8s %6s %6s  %s"
#define FAULTS_MAX 3u /* on a terminal */
#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

struct cell {
	char text[64];
};

/* --- numbers of at most six columns --- */

/* @units: each is @step times the one before. The last one is NULL. */
static struct cell scaled(double number, double step, const char *const *units)
{
	struct cell cell;
	unsigned unit = 0;

	for (; number >= 999.5 && units[unit + 1] != NULL; unit++)
		number /= step;
	snprintf(cell.text, sizeof(cell.text), "%.*f%s",
		 unit > 0 && number < 9.95, number, units[unit]);
	return cell;
}

static struct cell count(const json_t *object, const char *key)
{
	static const char *const units[] = { "",  "k", "M", "G",
					     "T", "P", "E", NULL };
	const json_t *value = json_object_get(object, key);

	return value == NULL ? (struct cell){ "-" }
			     : scaled(json_number_value(value), 1000, units);
}

static struct cell size(const json_t *object, const char *key)
{
	static const char *const units[] = { "B",   "KiB", "MiB", "GiB",
					     "TiB", "PiB", "EiB", NULL };

	return scaled(json_number_value(json_object_get(object, key)), 1024,
		      units);
}

static struct cell duration(const json_t *object, const char *key)
{
	static const char *const units[] = { "ns", "us", "ms", "s", NULL };
	int64_t ns = cli_view_number(object, key), s = ns / 1000000000;
	struct cell cell = { "-" };

	if (s >= 100 * INT64_C(3600))
		snprintf(cell.text, sizeof(cell.text), "%" PRId64 "d",
			 s < INT64_C(86400) * 99999 ? s / 86400 : 99999);
	else if (s >= 7200)
		snprintf(cell.text, sizeof(cell.text), "%" PRId64 "h",
			 s / 3600);
	else if (s >= 120)
		snprintf(cell.text, sizeof(cell.text), "%" PRId64 "min",
			 s / 60);
	else if (ns > 0)
		cell = scaled((double)ns, 1000, units);
	return cell;
}

static struct cell exact(const json_t *object, const char *key)
{
	struct cell cell;

	cli_glance_count(cli_view_number(object, key), cell.text);
	return cell;
}

static bool is_set(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}

/* --- the table --- */

/* The first living program of one side, and the number of further ones: "feed+2". */
static struct cell side(const json_t *channel, bool is_writer)
{
	int64_t living =
		cli_view_number(channel, is_writer ? "writers" : "readers");
	int64_t skip = is_writer ? 0 : cli_view_number(channel, "writers");
	struct cell cell = { "-" };
	const json_t *program;
	char more[24] = "";
	size_t i;

	if (living > 1)
		snprintf(more, sizeof(more), "+%" PRId64, living - 1);
	json_array_foreach (json_object_get(channel, "programs"), i, program) {
		if (living > 0 && is_set(program, "alive") && skip-- == 0)
			snprintf(cell.text, sizeof(cell.text), "%.*s%s",
				 SIDE_WIDTH - (int)strlen(more),
				 cli_ask_text(program, "program"), more);
	}
	return cell;
}

static bool has_long_name(const json_t *row)
{
	return strlen(cli_ask_text(row, "name")) > NAME_WIDTH;
}

static void draw_row(struct cli_screen *screen, const json_t *row,
		     const char *times_key)
{
	const json_t *times = json_object_get(row, times_key);
	const char *name = cli_ask_text(row, "name");
	enum cli_screen_style style = json_object_get(row, "fault") == NULL
					      ? CLI_SCREEN_PLAIN
					      : CLI_SCREEN_BOLD;
	char programs[2 * sizeof(struct cell) + 4];

	if (has_long_name(row)) {
		cli_screen_line(screen, style, "%s", name);
		name = "";
	}
	if (json_object_get(row, "what") != NULL) {
		cli_screen_line(screen, style, "%-20s %.79s", name,
				cli_ask_text(row, "what"));
		return;
	}
	snprintf(programs, sizeof(programs), "%s > %s", side(row, true).text,
		 side(row, false).text);
	cli_screen_line(screen, style, ROW, name, cli_ask_text(row, "kind"),
			count(row, "sent_s").text, count(row, "depth").text,
			count(row, "lost").text, duration(times, "p50_ns").text,
			duration(times, "p99_ns").text,
			duration(row, "held_ns").text,
			size(json_object_get(row, "memory"), "used_bytes").text,
			programs);
}

static void draw_folder(struct cli_screen *screen, const json_t *row)
{
	const char *user = cli_ask_text(row, "user");
	const char *folder = cli_ask_text(row, "folder");
	size_t length = strlen(folder);

	/* The end of a path tells most. */
	if (length > 64) {
		folder += length - 62;
		while (((unsigned char)*folder & 0xc0) == 0x80)
			folder++;
	}
	cli_screen_line(screen, CLI_SCREEN_BOLD,
			"in %s%s%s%.22s:", length > 64 ? ".." : "", folder,
			user[0] == '\0' ? "" : ", of user ", user);
}

/* The channels and the other files, to be released by free(). */
static json_t **rows_of(const json_t *picture, size_t *ret_count)
{
	const json_t *channels = json_object_get(picture, "channels");
	const json_t *others = json_object_get(picture, "others");
	size_t first = json_array_size(channels);
	size_t total = first + json_array_size(others);
	json_t **rows = calloc(total + 1, sizeof(json_t *));

	*ret_count = rows == NULL ? 0 : total;
	for (size_t i = 0; i < *ret_count; i++)
		rows[i] = i < first ? json_array_get(channels, i)
				    : json_array_get(others, i - first);
	return rows;
}

static int compare_urgency(const void *a, const void *b)
{
	static const char *const keys[] = { "held_ns", "lost_s", "sent_s",
					    "depth", "readers" };
	const json_t *one = *(json_t *const *)a, *other = *(json_t *const *)b;
	int order = (json_object_get(other, "fault") != NULL) -
		    (json_object_get(one, "fault") != NULL);

	for (unsigned i = 0; order == 0 && i < COUNT(keys); i++) {
		double its = json_number_value(json_object_get(one, keys[i]));
		double others =
			json_number_value(json_object_get(other, keys[i]));

		order = (its < others) - (its > others);
	}
	return order != 0 ? order : cli_view_compare(a, b);
}

/* Returns how many of the first rows fit into @room lines, with their folders. */
static size_t fit(json_t *const *rows, size_t total, size_t room,
		  size_t *ret_lines)
{
	json_t *folders = json_object();
	size_t shown = 0;

	for (*ret_lines = 0; shown < total; shown++) {
		const char *folder = cli_ask_text(rows[shown], "folder");
		size_t lines = 1u + has_long_name(rows[shown]) +
			       (json_object_get(folders, folder) == NULL);

		if (*ret_lines + lines > room)
			break;
		*ret_lines += lines;
		json_object_set_new(folders, folder, json_true());
	}
	json_decref(folders);
	return shown;
}

unsigned cli_table_rows(const json_t *picture)
{
	size_t total, lines;
	json_t **rows = rows_of(picture, &total);

	fit(rows, total, SIZE_MAX, &lines);
	free(rows);
	return total == 0 ? 0 : (unsigned)lines + 1;
}

void cli_table_draw(struct cli_screen *screen, const json_t *picture,
		    const char *times, size_t room)
{
	size_t total, shown, lines;
	json_t **rows = rows_of(picture, &total);

	if (total == 0 || room < 2) {
		free(rows);
		return;
	}
	shown = fit(rows, total, room - 1, &lines);
	if (shown < total) {
		qsort(rows, total, sizeof(json_t *), compare_urgency);
		shown = fit(rows, total, room - 2, &lines);
	}
	qsort(rows, shown, sizeof(json_t *), cli_view_compare);
	cli_screen_line(screen, CLI_SCREEN_REVERSE, ROW, "CHANNEL", "KIND",
			"MSG/S", "DEPTH", "LOST", "P50", "P99", "HELD",
			"MEMORY", "WRITERS > READERS");
	for (size_t i = 0; i < shown; i++) {
		if (i == 0 || strcmp(cli_ask_text(rows[i], "folder"),
				     cli_ask_text(rows[i - 1], "folder")) != 0)
			draw_folder(screen, rows[i]);
		draw_row(screen, rows[i], times);
	}
	if (shown < total)
		cli_screen_line(screen, CLI_SCREEN_PLAIN,
				"... and %zu more, which petal channels lists",
				total - shown);
	free(rows);
}

void cli_table_faults(struct cli_screen *screen, const json_t *picture)
{
	const json_t *faults = json_object_get(picture, "faults"), *fault;
	size_t i;

	json_array_foreach (faults, i, fault) {
		if (screen->is_terminal && i == FAULTS_MAX) {
			cli_screen_line(screen, CLI_SCREEN_BOLD,
					"FAULT  ... and %zu more",
					json_array_size(faults) - i);
			return;
		}
		cli_screen_sentence(screen, CLI_SCREEN_BOLD, WIDTH, "FAULT  %s",
				    json_string_value(fault));
	}
}

/* --- one channel --- */

static void draw_program(struct cli_screen *screen, const json_t *program,
			 const json_t *channel)
{
	const json_t *holder = json_object_get(channel, "holder");
	char pid[24], note[128] = "";
	const char *state = "";

	if (!is_set(program, "alive"))
		state = "dead ";
	else if (is_set(program, "suspended"))
		state = "suspended ";
	else if (cli_view_number(program, "waits_ns") > 0)
		state = "waits ";
	else if (json_equal(program, holder))
		state = cli_view_number(channel, "held_ns") > 0 ? "holds up "
								: "works ";
	snprintf(pid, sizeof(pid), "%" PRId64, cli_view_number(program, "pid"));
	snprintf(note, 27, "%s%s%s", state,
		 is_set(program, "foreign") ? "in " : "",
		 is_set(program, "foreign") ? cli_ask_text(program, "host")
					    : "");
	cli_screen_line(screen, CLI_SCREEN_PLAIN, PROGRAM_ROW,
			cli_ask_text(program, "role"),
			cli_ask_text(program, "program"), pid,
			duration(program, "joined_ns").text,
			count(program, "messages").text,
			count(program, "behind").text,
			count(program, "lost").text, note);
}

static void draw_memory(struct cli_screen *screen, const json_t *memory)
{
	const char *device = cli_ask_text(memory, "device");
	char nodes[256] = "";
	const json_t *node;
	size_t i;

	json_array_foreach (json_object_get(memory, "nodes"), i, node) {
		size_t used = strlen(nodes);

		snprintf(nodes + used, sizeof(nodes) - used, "%s%d",
			 i == 0 ? ", on NUMA node " : ",",
			 (int)json_integer_value(node));
	}
	cli_screen_sentence(
		screen, CLI_SCREEN_PLAIN, WIDTH,
		"memory    %s in %s pages of %s%s%s%s; each writer: ring %s, arena %s",
		size(memory, "used_bytes").text, cli_ask_text(memory, "pages"),
		size(memory, "page_bytes").text,
		device[0] == '\0' ? "" : " on ", device, nodes,
		size(memory, "ring_bytes").text,
		size(memory, "arena_bytes").text);
}

void cli_table_details(struct cli_screen *screen, const json_t *channel)
{
	const json_t *times = json_object_get(channel, "time"), *program;
	const json_t *programs = json_object_get(channel, "programs");
	size_t i;

	cli_screen_sentence(
		screen, CLI_SCREEN_BOLD, WIDTH, "%-9s %s/%s, of user %s",
		cli_ask_text(channel, "kind"), cli_ask_text(channel, "folder"),
		cli_ask_text(channel, "name"), cli_ask_text(channel, "user"));
	cli_screen_line(screen, CLI_SCREEN_PLAIN,
			"sent      %s (%s); now %s a second (%s)",
			exact(channel, "sent").text,
			size(channel, "sent_bytes").text,
			count(channel, "sent_s").text,
			size(channel, "sent_bytes_s").text);
	cli_screen_sentence(
		screen, CLI_SCREEN_PLAIN, WIDTH,
		"received  %s; lost %s, delivered again %s, expired %s",
		exact(channel, "received").text, exact(channel, "lost").text,
		exact(channel, "again").text, exact(channel, "expired").text);
	cli_screen_line(screen, CLI_SCREEN_PLAIN,
			"depth     %s; oldest %s, unfinished %s, held up %s",
			exact(channel, "depth").text,
			duration(channel, "oldest_ns").text,
			duration(channel, "unfinished_ns").text,
			duration(channel, "held_ns").text);
	cli_screen_line(
		screen, CLI_SCREEN_PLAIN,
		"time      p50 %s, p90 %s, p99 %s, p99.9 %s; samples %s",
		duration(times, "p50_ns").text, duration(times, "p90_ns").text,
		duration(times, "p99_ns").text, duration(times, "p999_ns").text,
		exact(times, "samples").text);
	draw_memory(screen, json_object_get(channel, "memory"));
	if (json_array_size(programs) == 0)
		cli_screen_line(screen, CLI_SCREEN_PLAIN,
				"No program has the channel open.");
	else
		cli_screen_line(screen, CLI_SCREEN_REVERSE, PROGRAM_ROW, "ROLE",
				"PROGRAM", "PID", "OPEN FOR", "MESSAGES",
				"BEHIND", "LOST", "NOTE");
	json_array_foreach (programs, i, program)
		draw_program(screen, program, channel);
}

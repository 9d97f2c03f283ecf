/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal top: a cluster, and this host's channels and connections, on one screen. A thread for each
 * node asks it once a second, so that a petald that hangs holds up neither the others nor the keys.
 */
#include <assert.h>
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fabric/cli/pipeline/address.h"
#include "fabric/cli/status/channel_table.h"
#include "fabric/cli/status/channel_view.h"
#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/router_view.h"
#include "fabric/cli/common/json.h"
#include "fabric/cli/common/screen.h"
#include "fabric/cli/common/survey.h"
#include "fabric/config/quote.h"
#include "fabric/cli/exec/connections.h"
#include "fabric/program/ask.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/patience.h"
#include "fabric/program/signals.h"
#include "fabric/program/size.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ROUND_NS PETAL_S(1)
#define SILENCE_NS PETAL_S(3) /* a node does not answer after this */
#define DIRS_MAX 26u
#define DISK_WIDTH 10

/* A node that is asked. */
struct source {
	struct cli_survey survey; /* its thread's */
	int attach_err;           /* of the first attempt */
	pthread_mutex_t lock;     /* for the rest */
	bool has_news;
	json_t *news; /* the last answer, or NULL if none came */
	unsigned rounds;
};

struct column {
	char key;
	const char *name; /* of the column */
	int width;
};

static const struct column columns[] = {
	{ 'n', "QUEUE", -28 }, { 'r', "READY", 11 }, { 'l', "LEASED", 8 },
	{ 'd', "DELAYED", 9 }, { 'i', "IN/S", 8 },   { 'o', "OUT/S", 8 },
	{ 'a', "OLDEST", 8 },
};

#define LEASED 2u
#define COLUMNS (sizeof(columns) / sizeof(columns[0]))

struct top {
	struct source sources[DIRS_MAX];
	const char *dirs[DIRS_MAX];
	struct cli_status *parts[DIRS_MAX]; /* the last answer of each */
	unsigned count;                     /* 0: only channels are shown */
	bool has_no_node;                   /* --channels or --connections */
	bool hides_channels;
	bool hides_connections;
	bool is_json;
	bool is_node_optional; /* the user has named none */
	bool is_node_down;     /* this host has one, which did not answer */
	bool is_once;
	bool is_over;
	bool has_backlog; /* a queue has one on disk */
	bool has_history;
	unsigned sort;             /* the column */
	struct cli_status *status; /* all parts, joined */
	char bottleneck[CLI_GLANCE_BOTTLENECK_BYTES];
	const char *fault; /* the worst one; or NULL */
	struct cli_view view;
	json_t *picture;     /* of the channels */
	uint64_t picture_ns; /* when it was taken */
	json_t *connections; /* of programs under petal exec */
	unsigned pictures;
	unsigned besides; /* rows that are kept for the channels */
	struct cli_screen screen;
	int signals;
};

/* --- the nodes --- */

static void *follow(void *self)
{
	const struct timespec pause = petal_clock_timespec(ROUND_NS);
	struct source *source = self;

	for (;;) {
		json_t *answer = NULL;

		cli_survey_ask(&source->survey, CLI_SURVEY_CLUSTER, &answer);
		pthread_mutex_lock(&source->lock);
		json_decref(source->news);
		source->news = answer;
		source->has_news = true;
		source->rounds++;
		pthread_mutex_unlock(&source->lock);
		nanosleep(&pause, NULL);
	}
	return NULL;
}

static void look_at_host(struct top *top)
{
	json_decref(top->picture);
	top->picture_ns = petal_clock_now_ns();
	top->picture = top->hides_channels ? NULL : cli_view_take(&top->view);
	json_decref(top->connections);
	top->connections = top->hides_connections ? NULL
						  : cli_connections_gather();
	top->pictures++;
}

static unsigned link_rows(const struct top *top)
{
	char line[CLI_ROUTER_LINE_BYTES];
	unsigned rows = 0;

	while (cli_router_line(json_object_get(top->picture, "routers"), rows,
			       line) >= 0)
		rows++;
	return rows;
}

/* With the heading. */
static unsigned connection_rows(const struct top *top)
{
	size_t count = json_array_size(top->connections);

	return count == 0 ? 0 : (unsigned)count + 1;
}

/* The rows of all that needs no node. */
static unsigned host_rows(const struct top *top)
{
	return cli_table_rows(top->picture) + link_rows(top) +
	       connection_rows(top);
}

/* Whether there is something to show, although the default node does not answer. */
static bool can_do_without(struct top *top, int err)
{
	const struct cli_folders *folders = &top->view.folders;

	if (!top->is_node_optional ||
	    (host_rows(top) == 0 && !folders->has_all &&
	     folders->named.count == 0))
		return false;
	top->is_node_down = err != -EACCES &&
			    (err != -ENOENT ||
			     access(CLI_DIR_DEFAULT "/journal.0", F_OK) == 0);
	top->count = 0;
	return true;
}

static void *attach(void *self)
{
	struct source *source = self;
	struct cli_patience patience;

	cli_patience_begin(&patience, source->survey.dir);
	source->attach_err = cli_survey_attach(&source->survey);
	cli_patience_end(&patience);
	return NULL;
}

/* All nodes that hang cost SILENCE_NS together. */
static void attach_side_by_side(struct top *top)
{
	const unsigned count = top->count;
	pthread_t threads[DIRS_MAX];
	bool has_thread[DIRS_MAX];

	for (unsigned i = 0; i < count; i++) {
		struct source *source = &top->sources[i];

		cli_survey_init(&source->survey, top->dirs[i], SILENCE_NS);
		has_thread[i] =
			pthread_create(&threads[i], NULL, attach, source) == 0;
		if (!has_thread[i])
			attach(source);
	}
	for (unsigned i = 0; i < count; i++) {
		if (has_thread[i])
			pthread_join(threads[i], NULL);
	}
}

/* Whether there is something to show. Nodes that do not answer are said. */
static bool attach_all(struct top *top)
{
	bool is_any = top->has_no_node;

	attach_side_by_side(top);
	for (unsigned i = 0; i < top->count; i++) {
		const struct cli_survey *survey = &top->sources[i].survey;
		int err = top->sources[i].attach_err;

		if (err < 0 && can_do_without(top, err))
			return true;
		cli_ask_say(survey->dir, err, survey->node.error);
		is_any |= err == 0;
	}
	if (!is_any && top->is_node_optional)
		fputs("petal: there is no channel either (petal top --channels "
		      "waits for one)\n",
		      stderr);
	return is_any;
}

static int follow_all(struct top *top)
{
	pthread_t thread;
	int err = 0;

	for (unsigned i = 0; i < top->count && err == 0; i++) {
		pthread_mutex_init(&top->sources[i].lock, NULL);
		err = pthread_create(&thread, NULL, follow, &top->sources[i]);
		if (err == 0)
			pthread_detach(thread);
	}
	if (err != 0)
		fprintf(stderr, "petal top: cannot start a thread: %s\n",
			strerrordesc_np(err));
	return -err;
}

/* Returns how many rounds the slowest node has had. */
static unsigned look(struct top *top)
{
	unsigned rounds;

	/* A rate of less time is a guess. */
	if (petal_clock_now_ns() - top->picture_ns >= ROUND_NS / 2)
		look_at_host(top);
	rounds = top->pictures;
	if (top->count == 0)
		return rounds;
	for (unsigned i = 0; i < top->count; i++) {
		struct source *source = &top->sources[i];

		pthread_mutex_lock(&source->lock);
		if (source->has_news) {
			struct cli_status *before = top->parts[i];

			top->parts[i] = cli_status_parse(source->news, before);
			cli_status_free(before);
			source->news = NULL;
			source->has_news = false;
		}
		if (source->rounds < rounds)
			rounds = source->rounds;
		pthread_mutex_unlock(&source->lock);
	}
	cli_status_free(top->status);
	top->status = cli_status_join(top->parts, top->dirs, top->count);
	top->fault =
		top->status == NULL
			? "there is no memory for the status"
			: cli_glance_bottleneck(top->status, top->bottleneck);
	return rounds;
}

/* --- the picture --- */

/* Or "-" while it is not known. */
static const char *rate(double value, char text[CLI_GLANCE_BYTES])
{
	return value < 0 ? "-" : cli_glance_count((int64_t)(value + 0.5), text);
}

static void write_node(const struct cli_status_node *node, char *to,
		       size_t bytes)
{
	char time[CLI_GLANCE_BYTES];

	snprintf(to, bytes, "%s %s %s", node->name, cli_glance_node(node),
		 cli_glance_time((double)node->state_ns / 1e9, time));
}

static void write_room(const struct cli_status_node *node, char *to,
		       size_t bytes)
{
	char size[CLI_SIZE_BYTES];

	to[0] = '\0';
	if (node->free_bytes >= 0)
		snprintf(to, bytes, "%s %s free", node->name,
			 cli_size_text(node->free_bytes, size));
}

/* Several on a line, because there may be many. */
static void draw_nodes(struct top *top, const char *head,
		       void (*write)(const struct cli_status_node *node,
				     char *to, size_t bytes))
{
	char line[256] = "", words[80];
	size_t used;

	CLI_STATUS_EACH (node, top->status->nodes) {
		write(node, words, sizeof(words));
		if (words[0] == '\0')
			continue;
		used = strlen(line);
		if (used > 0 && used + strlen(words) > 70) {
			cli_screen_line(&top->screen, CLI_SCREEN_PLAIN,
					"%s  %s", head, line);
			used = 0;
		}
		snprintf(line + used, sizeof(line) - used, "%s%s",
			 used == 0 ? "" : "   ", words);
	}
	if (line[0] != '\0' || write == write_node)
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s  %s", head,
				line);
}

static void draw_mirrors(struct top *top)
{
	char words[CLI_GLANCE_MIRROR_BYTES];
	const json_t *mirror;
	size_t i;

	json_array_foreach (top->status->mirrors, i, mirror)
		cli_screen_sentence(&top->screen,
				    cli_json_is_true(mirror, "silent")
					    ? CLI_SCREEN_BOLD
					    : CLI_SCREEN_PLAIN,
				    UINT_MAX, "MIRROR %s",
				    cli_glance_mirror(mirror, words));
}

static void write_backup(const struct cli_status_member *backup, char *to,
			 size_t bytes)
{
	char records[CLI_GLANCE_BYTES], size[CLI_GLANCE_BYTES];
	const char *node = backup->node.name,
		   *state = cli_glance_backup(backup);
	bool is_in = strcmp(state, "in") == 0;

	if (!backup->has_lag || strcmp(state, "away") == 0)
		snprintf(to, bytes, "%s %s", node, state);
	else if (backup->lag_records == 0)
		snprintf(to, bytes, "%s%s%s 0", node, is_in ? "" : " ",
			 is_in ? "" : state);
	else
		snprintf(to, bytes, "%s%s%s %s (%s)", node, is_in ? "" : " ",
			 is_in ? "" : state,
			 cli_glance_count(backup->lag_records, records),
			 cli_size_text(backup->lag_bytes, size));
}

/* A longer name would move the columns behind it. In a file, it stays whole. */
static void fit(const struct top *top, char *name, size_t width)
{
	if (top->screen.is_terminal && strlen(name) > width)
		strcpy(name + width - 2, "..");
}

static void draw_ring(struct top *top, const struct cli_status_ring *ring)
{
	const struct cli_status_member *backups[PETAL_LOG_MEMBERS];
	const struct cli_status_ring *led = cli_status_led(ring);
	unsigned backup_count = cli_glance_backups(led, backups);
	char count[CLI_GLANCE_BYTES], words[320] = "", one[128];
	char name[80], primary[80], used[CLI_GLANCE_BYTES] = "-";
	bool is_open = ring->state == CLI_RING_OPEN;

	for (unsigned i = 0; i < backup_count; i++) {
		write_backup(backups[i], one, sizeof(one));
		if (i > 0)
			strncat(words, ", ", sizeof(words) - strlen(words) - 1);
		strncat(words, one, sizeof(words) - strlen(words) - 1);
	}
	CLI_STATUS_EACH (member, led->members) {
		if (member->missing_packs <= 0)
			continue;
		snprintf(one, sizeof(one), "; %s lacks %s packs",
			 member->node.name,
			 cli_glance_count(member->missing_packs, count));
		strncat(words, one, sizeof(words) - strlen(words) - 1);
	}
	snprintf(name, sizeof(name), "%s", ring->name);
	snprintf(primary, sizeof(primary), "%s",
		 is_open                          ? led->primary.name
		 : ring->state == CLI_RING_CLOSED ? "CLOSED"
						  : "WAITS");
	if (led->room_bytes > 0)
		snprintf(used, sizeof(used), "%lld%%",
			 100 * led->used_bytes / led->room_bytes);
	fit(top, name, 20);
	fit(top, primary, 10);
	cli_screen_line(&top->screen,
			is_open ? CLI_SCREEN_PLAIN : CLI_SCREEN_BOLD,
			"%-20s %-10s %6lld %10s %5s  %s", name, primary,
			led->epoch, rate(led->records_s, count), used, words);
}

/* An unknown rate counts as 0. */
static double value_of(const struct cli_status_queue *queue, unsigned column)
{
	const double values[COLUMNS] = { 0,
					 (double)queue->ready,
					 (double)queue->leased,
					 (double)queue->delayed,
					 queue->in_s,
					 queue->out_s,
					 (double)queue->oldest_ns };

	return values[column] < 0 ? 0 : values[column];
}

static int compare(const void *a, const void *b, void *self)
{
	const struct cli_status_queue *one = a, *other = b;
	const struct top *top = self;
	double its = value_of(one, top->sort),
	       others = value_of(other, top->sort);
	int order = (its < others) - (its > others);

	if (order == 0)
		order = strcmp(one->ring, other->ring);
	return order != 0 ? order : strcmp(one->name, other->name);
}

/* With both ON DISK and HISTORY, 80 columns have no room for the leases. */
static bool shows_leased(const struct top *top)
{
	return !top->has_backlog || !top->has_history;
}

/* These two columns also take room from the names. */
static int name_width(const struct top *top)
{
	return -columns[0].width -
	       DISK_WIDTH * (top->has_backlog + top->has_history) +
	       (shows_leased(top) ? 0 : columns[LEASED].width);
}

static void draw_queue(struct top *top, const struct cli_status_queue *queue)
{
	char name[80], ready[CLI_GLANCE_BYTES], leased[CLI_GLANCE_BYTES];
	char delayed[CLI_GLANCE_BYTES], in[CLI_GLANCE_BYTES];
	char out[CLI_GLANCE_BYTES], oldest[CLI_GLANCE_BYTES];
	double oldest_s = (double)queue->oldest_ns / 1e9;
	const json_t *disk = queue->on_disk, *history = queue->history;
	char size[CLI_SIZE_BYTES] = "", kept[CLI_SIZE_BYTES] = "";

	if (disk != NULL)
		cli_size_text(cli_json_number(disk, "bytes"), size);
	if (history != NULL)
		cli_size_text(cli_json_number(history, "bytes"), kept);
	snprintf(name, sizeof(name), "%s/%s", queue->ring, queue->name);
	fit(top, name, (size_t)name_width(top));
	cli_screen_line(&top->screen, CLI_SCREEN_PLAIN,
			"%-*s%11s%*s%9s%8s%8s%8s%*s%*s", name_width(top), name,
			cli_glance_count(queue->ready, ready),
			shows_leased(top) ? columns[LEASED].width : 0,
			shows_leased(top)
				? cli_glance_count(queue->leased, leased)
				: "",
			cli_glance_count(queue->delayed, delayed),
			rate(queue->in_s, in), rate(queue->out_s, out),
			oldest_s < 1 ? "-" : cli_glance_time(oldest_s, oldest),
			disk != NULL || (history != NULL && top->has_backlog)
				? DISK_WIDTH
				: 0,
			size, history != NULL ? DISK_WIDTH : 0, kept);
}

static void draw_queue_head(struct top *top)
{
	char line[160] = "", name[16];

	for (unsigned i = 0; i < COLUMNS; i++) {
		size_t used = strlen(line);

		if (i == LEASED && !shows_leased(top))
			continue;
		snprintf(name, sizeof(name), "%s%s",
			 top->screen.is_terminal && i == top->sort ? "*" : "",
			 columns[i].name);
		snprintf(line + used, sizeof(line) - used, "%*s",
			 i == 0 ? -name_width(top) : columns[i].width, name);
	}
	cli_screen_line(&top->screen, CLI_SCREEN_REVERSE, "%s%s%s", line,
			top->has_backlog ? "   ON DISK" : "",
			top->has_history ? "   HISTORY" : "");
}

/* If not all rows fit, the last line says how many there are besides. */
static size_t rows_shown(size_t count, size_t room)
{
	return count <= room ? count : room > 0 ? room - 1 : 0;
}

static void draw_more(struct top *top, size_t count, size_t room)
{
	if (count > room && room > 0)
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN,
				"... and %zu more", count - (room - 1));
}

static size_t room_left(const struct top *top, size_t besides)
{
	size_t taken = top->screen.used + top->besides + besides;

	return taken >= top->screen.rows ? 0 : top->screen.rows - taken;
}

static void draw_rings(struct top *top)
{
	size_t queues = top->status->queues.count;
	size_t count = top->status->rings.count, room;

	cli_screen_line(&top->screen, CLI_SCREEN_REVERSE,
			"%-20s %-10s %6s %10s %5s  %s", "RING", "PRIMARY",
			"EPOCH", "RECORDS/S", "USED",
			"BACKUPS: RECORDS BEHIND");
	/* The queues get what they need, but not more than two thirds. */
	room = room_left(top, 3);
	if (queues > room - room / 3)
		queues = room - room / 3;
	room -= queues;
	for (size_t i = 0; i < rows_shown(count, room); i++)
		draw_ring(top, &top->status->rings.at[i]);
	draw_more(top, count, room);
}

static void draw_queues(struct top *top)
{
	struct cli_status_queues queues = top->status->queues;
	size_t room;

	top->has_backlog = top->has_history = false;
	CLI_STATUS_EACH (queue, queues) {
		top->has_backlog |= queue->on_disk != NULL;
		top->has_history |= queue->history != NULL;
	}
	draw_queue_head(top);
	if (queues.count > 0)
		qsort_r(queues.at, queues.count, sizeof(*queues.at), compare,
			top);
	room = room_left(top, top->screen.is_terminal);
	for (size_t i = 0; i < rows_shown(queues.count, room); i++)
		draw_queue(top, &queues.at[i]);
	draw_more(top, queues.count, room);
}

static void draw_unasked(struct top *top)
{
	char names[256] = "";

	CLI_STATUS_EACH (name, top->status->unasked) {
		size_t used = strlen(names);

		snprintf(names + used, sizeof(names) - used, "%s%s",
			 used == 0 ? "" : ", ", *name);
	}
	if (names[0] != '\0' && room_left(top, top->screen.is_terminal) > 0)
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN,
				"the queues of %s are unknown here", names);
}

static void draw_keys(struct top *top)
{
	if (!top->screen.is_terminal)
		return;
	while (room_left(top, 1) > 0)
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s", "");
	cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "q: quit%s",
			top->count == 0
				? ""
				: "   sort by n: name r: ready l: leased d: "
				  "delayed i: in o: out a: age");
}

static void draw_cluster(struct top *top)
{
	unsigned rows = top->screen.rows;
	unsigned below = host_rows(top);

	cli_screen_sentence(&top->screen, CLI_SCREEN_BOLD, UINT_MAX,
			    "BOTTLENECK  %s", top->bottleneck);
	if (top->fault != NULL && strstr(top->bottleneck, top->fault) == NULL)
		cli_screen_sentence(&top->screen, CLI_SCREEN_BOLD, UINT_MAX,
				    "FAULT  %s", top->fault);
	cli_table_faults(&top->screen, top->picture);
	draw_nodes(top, "NODES", write_node);
	draw_nodes(top, "DISKS", write_room);
	draw_mirrors(top);
	/* The channels get what they need, but not more than a third. */
	top->besides = below == 0 ? 0 : below < rows / 3 ? below + 1 : rows / 3;
	cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s", "");
	draw_rings(top);
	cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s", "");
	draw_queues(top);
	draw_unasked(top);
	top->besides = 0;
	if (below > 0)
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s", "");
}

static void draw_without_cluster(struct top *top)
{
	if (top->is_node_down)
		cli_screen_line(&top->screen, CLI_SCREEN_BOLD,
				"FAULT  petald in '%s' did not answer, so only "
				"channels are shown",
				CLI_DIR_DEFAULT);
	cli_table_faults(&top->screen, top->picture);
	if (cli_table_rows(top->picture) + connection_rows(top) == 0)
		cli_screen_line(
			&top->screen, CLI_SCREEN_PLAIN, "%s",
			top->hides_channels
				? "no program under petal exec has a connection"
				: "there is no channel");
}

/* The connections get what the others leave, but at least a third of the room. */
static void draw_connections(struct top *top)
{
	size_t room = room_left(top, top->screen.is_terminal);
	size_t rows = connection_rows(top), others = host_rows(top) - rows;
	size_t most = others < room - room / 3 ? room - others : room / 3;
	char line[CLI_CONNECTIONS_LINE_BYTES];
	struct cli_connections_table table;

	if (rows == 0 || most < 2)
		return;
	table = cli_connections_heading(top->connections, line);
	cli_screen_line(&top->screen, CLI_SCREEN_REVERSE, "%s", line);
	for (size_t i = 1; i < rows && i < most; i++) {
		cli_connections_line(
			table, json_array_get(top->connections, i - 1), line);
		if (rows > most && i + 1 == most)
			snprintf(line, sizeof(line), "... and %zu more",
				 rows - i);
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s", line);
	}
}

/* The links get what the channels leave, but at least half of the room. */
static void draw_links(struct top *top)
{
	size_t room = room_left(top, top->screen.is_terminal),
	       channels = cli_table_rows(top->picture);
	size_t rows = link_rows(top),
	       most = channels < room / 2 ? room - channels : room / 2;
	char line[CLI_ROUTER_LINE_BYTES];

	for (unsigned i = 0; i < rows && i < most; i++) {
		int is_fault = cli_router_line(
			json_object_get(top->picture, "routers"), i, line);

		if (rows > most && i + 1 == most)
			cli_screen_line(
				&top->screen, CLI_SCREEN_PLAIN,
				"... and more, which petal router status lists");
		else
			cli_screen_line(&top->screen,
					is_fault ? CLI_SCREEN_BOLD
						 : CLI_SCREEN_PLAIN,
					"%s", line);
	}
}

static int draw(struct top *top)
{
	if ((top->count > 0 && top->status == NULL) ||
	    !cli_screen_begin(&top->screen))
		return -ENOMEM;
	if (top->count > 0)
		draw_cluster(top);
	else
		draw_without_cluster(top);
	draw_connections(top);
	draw_links(top);
	cli_table_draw(&top->screen, top->picture, "recent",
		       room_left(top, top->screen.is_terminal));
	draw_keys(top);
	/* In a file, an empty line ends each round. */
	if (!top->screen.is_terminal && !top->is_once)
		cli_screen_line(&top->screen, CLI_SCREEN_PLAIN, "%s", "");
	return cli_screen_show(&top->screen);
}

/* --- keys and signals --- */

static void press(struct top *top, const char *keys, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		/* An arrow is three bytes. */
		if (i + 2 < count && keys[i] == '\033' &&
		    (keys[i + 1] == '[' || keys[i + 1] == 'O')) {
			if (keys[i + 2] == 'C')
				top->sort = (top->sort + 1) % COLUMNS;
			else if (keys[i + 2] == 'D')
				top->sort = (top->sort + COLUMNS - 1) % COLUMNS;
			i += 2;
			continue;
		}
		if (keys[i] == 'q')
			top->is_over = true;
		for (unsigned column = 0; column < COLUMNS; column++) {
			if (columns[column].key == keys[i])
				top->sort = column;
		}
	}
}

static int open_signals(void)
{
	static const int numbers[] = { SIGINT,  SIGTERM, SIGHUP,  SIGQUIT,
				       SIGTSTP, SIGCONT, SIGWINCH };
	sigset_t set;
	int fd;

	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&set);
	for (unsigned i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		sigaddset(&set, numbers[i]);
	if (petal_signals_ignored(SIGHUP))
		sigdelset(&set, SIGHUP);
	/* Before there are threads, which inherit this. */
	pthread_sigmask(SIG_BLOCK, &set, NULL);
	fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	if (fd < 0)
		fprintf(stderr, "petal top: cannot wait for signals: %s\n",
			strerrordesc_np(errno));
	return fd;
}

static void heed(struct top *top)
{
	struct signalfd_siginfo info;
	bool is_open;

	while (read(top->signals, &info, sizeof(info)) == sizeof(info)) {
		if (info.ssi_signo == SIGTSTP) {
			is_open = top->screen.is_terminal;
			cli_screen_close(&top->screen);
			raise(SIGSTOP);
			if (is_open)
				cli_screen_open(&top->screen);
		} else if (info.ssi_signo != SIGWINCH &&
			   info.ssi_signo != SIGCONT) {
			top->is_over = true;
		}
	}
}

/* Returns when it is time for the next round, or when a key was pressed. */
static void wait_until(struct top *top, uint64_t end_ns)
{
	struct pollfd fds[] = {
		{ .fd = top->signals, .events = POLLIN },
		{ .fd = top->screen.has_keys ? STDIN_FILENO : -1,
		  .events = POLLIN },
	};
	uint64_t now_ns = petal_clock_now_ns();
	char keys[64];
	ssize_t count;
	int ms = now_ns >= end_ns ? 0 : (int)((end_ns - now_ns) / 1000000 + 1);

	if (poll(fds, 2, ms) <= 0)
		return;
	if (fds[0].revents != 0)
		heed(top);
	if (fds[1].revents == 0)
		return;
	count = read(STDIN_FILENO, keys, sizeof(keys));
	if (count > 0)
		press(top, keys, (size_t)count);
	else if (count == 0 || errno != EINTR)
		top->is_over = true; /* the terminal is gone */
}

static int show_all(struct top *top)
{
	uint64_t next_ns = petal_clock_now_ns();
	uint64_t late_ns = next_ns + SILENCE_NS;
	unsigned rounds = 0;
	bool is_known = false;
	int err = 0;

	while (!top->is_over && err == 0) {
		uint64_t now_ns = petal_clock_now_ns();

		if (now_ns >= next_ns) {
			/* Rates are known after two rounds. */
			rounds = look(top);
			is_known |= rounds >= 2;
			next_ns =
				now_ns + (is_known ? ROUND_NS : ROUND_NS / 10);
		}
		if (is_known || (top->screen.is_terminal &&
				 (rounds > 0 || now_ns > late_ns)))
			err = draw(top);
		if (is_known && top->is_once)
			break;
		wait_until(top, next_ns);
	}
	return err;
}

static void usage(FILE *to)
{
	fputs("Usage: petal top [ADDRESS | --dir DIR... | --channels] [--folder DIR]...\n"
	      "                 [--all] [--once]\n"
	      "       petal top --connections [--once | --json]\n\n"
	      "Shows nodes, rings, queues, the bottleneck and the channels of this host, and\n"
	      "the connections of petal exec, and refreshes them each second. Channels and\n"
	      "connections need no petald.\n\n"
	      "  --dir DIR     directory of a node (default " CLI_DIR_DEFAULT
	      "). Any node\n"
	      "                shows the whole cluster. Further nodes add their own views\n"
	      "  ADDRESS       a ring, a program of petal run, a pipeline, a directory, or\n"
	      "                petal://HOST,..., as for petal status\n"
	      "  --channels    show only channels, and ask no node\n"
	      "  --connections show only the connections of programs under petal exec\n"
	      "  --json        print only these connections, once, as JSON\n"
	      "  --folder DIR  directory of channels, as for petal channels\n"
	      "  --all         also the directories of all running programs\n"
	      "  --once        print the tables once, as text, and exit\n\n"
	      "Keys: q quits. The left and right arrow keys, and the letters n, r,\n"
	      "l, d, i, o and a, choose the column by which the queues are sorted.\n",
	      to);
}

/* Takes the nodes of an address. Returns as read_options(). */
static int read_address(const char *word, const char *dir, struct top *top)
{
	static_assert(CLI_PLAN_NODES_MAX <= DIRS_MAX, "room for all nodes");
	static struct cli_address address;
	int code = word != NULL ? cli_address_read(word, &address)
				: cli_address_read_dir(dir, NULL, &address);

	for (; code == 0 && top->count < address.count; top->count++)
		top->dirs[top->count] = address.places[top->count];
	top->is_node_optional = code == 0 && word == NULL && dir == NULL &&
				strcmp(address.places[0], CLI_DIR_DEFAULT) == 0;
	return code == 0 ? -1 : code;
}

/* -1 to go on, or the exit code. */
static int read_options(int argc, char **argv, struct top *top)
{
	struct cli_texts dirs = { 0 };
	const struct cli_option options[] = {
		{ "dir", .texts = &dirs },
		{ "once", .flag = &top->is_once },
		{ "channels", .flag = &top->hides_connections },
		{ "connections", .flag = &top->hides_channels },
		{ "json", .flag = &top->is_json },
		{ "folder", .texts = &top->view.folders.named },
		{ "all", .flag = &top->view.folders.has_all },
		{ 0 },
	};
	int code = cli_option_read(argc, argv, options, usage);

	if (code >= 0)
		return code;
	if (dirs.count > DIRS_MAX) {
		fprintf(stderr, "petal top: there are more than %u --dir\n",
			DIRS_MAX);
		return 2;
	}
	top->hides_channels |= top->is_json;
	top->has_no_node = top->hides_channels || top->hides_connections;
	if (top->hides_channels && top->hides_connections) {
		fprintf(stderr,
			"petal top: --%s shows only connections, expected no --channels\n",
			top->is_json ? "json" : "connections");
		return 2;
	}
	if (top->has_no_node && (dirs.count > 0 || optind < argc)) {
		fprintf(stderr,
			"petal top: --%s asks no node, so it takes neither --dir nor an address\n",
			top->is_json          ? "json"
			: top->hides_channels ? "connections"
					      : "channels");
		return 2;
	}
	if (optind + (dirs.count == 0) < argc) {
		fprintf(stderr,
			"petal top: unexpected argument '%s', expected one address, or --dir\n",
			argv[argc - 1]);
		return 2;
	}
	top->is_node_optional = top->has_no_node;
	if (!top->has_no_node && dirs.count <= 1)
		return read_address(argv[optind], dirs.at[0], top);
	for (; top->count < dirs.count; top->count++)
		top->dirs[top->count] = dirs.at[top->count];
	return -1;
}

static int print_connections(json_t *connections)
{
	json_t *answer = json_pack("{sO}", "connections", connections);
	int err = json_dumpf(answer, stdout, JSON_COMPACT);

	putchar('\n');
	json_decref(answer);
	return err < 0;
}

int cli_top(int argc, char **argv)
{
	static struct top top = { .sort = COLUMNS - 1 };
	int code = read_options(argc, argv, &top), err;

	if (code >= 0)
		return code;
	look_at_host(&top);
	if (top.is_json)
		return print_connections(top.connections);
	if (!attach_all(&top))
		return 1;
	top.signals = open_signals();
	if (top.signals < 0 || follow_all(&top) < 0)
		return 1;
	if (top.is_once)
		top.screen = (struct cli_screen){ .is_terminal = false };
	else
		cli_screen_open(&top.screen);
	err = show_all(&top);
	cli_screen_close(&top.screen);
	/* A reader such as head(1) has seen enough. */
	if (err == -EPIPE)
		_exit(0);
	return top.is_once &&
	       (top.fault != NULL || top.is_node_down ||
		(!top.hides_channels && !cli_view_is_healthy(top.picture)));
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/status/channel_view.h"

#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/cli/status/overview.h"
#include "fabric/cli/status/router_view.h"
#include "fabric/program/ask.h"
#include "rings/channel_look.h"

#define STUCK_NS PETAL_S(2) /* a shorter wait is ordinary back pressure */
#define WORDS_BYTES 256u
#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

/* Two earlier snapshots of a channel. Each may be NULL. */
struct cli_view_past {
	uint64_t id;
	struct petal_channel_snapshot *older, *newer;
};

/* One call of cli_view_take(). */
struct round {
	struct cli_view *view;
	json_t *channels, *others, *routers;
	const char *folder;
	json_t *folder_text, *user;
	json_t *router; /* of the folder; NULL: none runs */
	struct cli_view_past *past;
	size_t past_count, past_room;
};

static const char *const roles[] = {
	[PETAL_CHANNEL_SEND] = "sender",
	[PETAL_CHANNEL_RECEIVE] = "receiver",
	[PETAL_CHANNEL_SUBSCRIBE] = "subscriber",
	[PETAL_CHANNEL_PUBLISH] = "publisher",
	[PETAL_CHANNEL_CALL] = "caller",
	[PETAL_CHANNEL_SERVE] = "server",
};

static const char *const pages[] = {
	[PETAL_CHANNEL_PAGES_PLAIN] = "plain",
	[PETAL_CHANNEL_PAGES_TRANSPARENT] = "transparent",
	[PETAL_CHANNEL_PAGES_RESERVED] = "reserved",
	[PETAL_CHANNEL_PAGES_DEVICE] = "device",
};

static const char *role_name(uint32_t role)
{
	return role < COUNT(roles) ? roles[role] : "program";
}

/* JSON is UTF-8, and a path may have any bytes. */
static json_t *make_text(const char *text)
{
	char copy[PATH_MAX + 2 * WORDS_BYTES];
	json_t *made;

	snprintf(copy, sizeof(copy), "%s", text);
	made = json_string(copy);
	if (made != NULL)
		return made;
	for (char *c = copy; *c != '\0'; c++)
		*c = (*c & 0x80) != 0 ? '?' : *c;
	return json_string(copy);
}

/* A faulty program can write any number, and JSON's integers have a sign. */
static void put(json_t *object, const char *key, uint64_t number)
{
	json_object_set_new(object, key,
			    json_integer(number > INT64_MAX ? INT64_MAX
							    : (int64_t)number));
}

/* --- who holds a channel up --- */

/* The PID of a foreign program means nothing here. */
static bool is_suspended(const struct petal_channel_peer *peer)
{
	char path[32], line[128] = "";
	const char *end;
	FILE *file;

	if (peer->is_foreign || !peer->is_alive)
		return false;
	snprintf(path, sizeof(path), "/proc/%u/stat", peer->pid);
	file = fopen(path, "re");
	if (file == NULL)
		return false;
	end = fgets(line, sizeof(line), file) ? strrchr(line, ')') : NULL;
	fclose(file);
	return end != NULL && strncmp(end, ") T", 3) == 0;
}

/*
 * A server may need long for a request, and its caller has a timeout for that. So callers are
 * only held up if the channel is full, if requests wait for a server, or if the server is stopped.
 */
static bool is_under_way(const struct petal_channel_snapshot *snapshot)
{
	const struct petal_channel_state *state =
		petal_channel_snapshot_state(snapshot);
	const struct petal_channel_peer *peer;

	if (state->role != PETAL_CHANNEL_CALL || state->holder == NULL ||
	    is_suspended(state->holder) ||
	    (state->depth > 0 && state->oldest_ns >= STUCK_NS))
		return false;
	for (uint32_t i = 0;
	     (peer = petal_channel_snapshot_peer(snapshot, i)) != NULL; i++) {
		if (peer->is_alive && peer->waits_ns >= STUCK_NS)
			return false;
	}
	return true;
}

static void name_holder(const struct petal_channel_state *state,
			char words[WORDS_BYTES])
{
	const struct petal_channel_peer *holder = state->holder;

	if (holder == NULL)
		snprintf(words, WORDS_BYTES, ", because it has no %s",
			 state->role == PETAL_CHANNEL_CALL   ? "server"
			 : state->role == PETAL_CHANNEL_SEND ? "receiver"
							     : "subscriber");
	else
		snprintf(words, WORDS_BYTES, " by the %s%s %s (PID %u%s%s)",
			 is_suspended(holder) ? "suspended " : "",
			 role_name(holder->role), holder->program, holder->pid,
			 holder->is_foreign ? " in the container " : "",
			 holder->is_foreign ? holder->host : "");
}

/* The router of NAME@NODE only stands for that node. Returns false if the cause is on this host. */
static bool name_node(const struct round *round, const char *name,
		      const struct petal_channel_state *state,
		      char words[WORDS_BYTES])
{
	const char *node = strchr(name, '@');
	const json_t *link;
	size_t i, length;

	if (node == NULL ||
	    (state->role != PETAL_CHANNEL_SEND &&
	     state->role != PETAL_CHANNEL_CALL) ||
	    (state->holder != NULL && is_suspended(state->holder)))
		return false;
	length = strcspn(++node, "@");
	json_array_foreach (json_object_get(round->router, "links"), i, link) {
		const char *its = cli_ask_text(link, "node");

		if (strlen(its) != length || strncmp(its, node, length) != 0 ||
		    strcmp(cli_ask_text(link, "direction"), "to") != 0)
			continue;
		snprintf(words, WORDS_BYTES, ", because it %s the node '%s'",
			 !json_is_true(json_object_get(link, "up"))
				 ? "has no link to"
			 : state->holder == NULL ||
					 cli_ask_text(link, "problem")[0] !=
						 '\0'
				 ? "waits for"
				 : "waits for the programs on",
			 its);
		return true;
	}
	return false;
}

static void add_hold(const struct round *round, const char *name,
		     const struct petal_channel_snapshot *snapshot,
		     json_t *channel)
{
	const struct petal_channel_state *state =
		petal_channel_snapshot_state(snapshot);
	bool is_held = state->held_ns > 0 && !is_under_way(snapshot);
	char words[WORDS_BYTES], time[CLI_GLANCE_BYTES];

	put(channel, "waits_ns", state->held_ns);
	put(channel, "held_ns", is_held ? state->held_ns : 0);
	if (round->router == NULL && strchr(name, '@') != NULL &&
	    (state->depth > 0 || state->writers > 0 || state->readers > 0)) {
		json_object_set_new(
			channel, "fault",
			json_sprintf(
				"channel %s/%s needs a router, but none runs: "
				"start one by petal router",
				json_string_value(round->folder_text), name));
		return;
	}
	if (!is_held || state->held_ns < STUCK_NS)
		return;
	if (!name_node(round, name, state, words))
		name_holder(state, words);
	json_object_set_new(
		channel, "fault",
		json_sprintf("channel %s/%s has been held up for %s%s",
			     json_string_value(round->folder_text), name,
			     cli_glance_time((double)state->held_ns / 1e9,
					     time),
			     words));
}

/* --- a channel --- */

static json_t *make_program(const struct petal_channel_peer *peer)
{
	json_t *program = json_pack(
		"{s:s, s:o, s:o, s:b, s:b, s:b, s:b, s:b, s:b}", "role",
		role_name(peer->role), "program", make_text(peer->program),
		"host", make_text(peer->host), "alive", peer->is_alive,
		"foreign", peer->is_foreign, "suspended", is_suspended(peer),
		"spin", (peer->flags & PETAL_CHANNEL_SPIN) != 0, "shared",
		(peer->flags & PETAL_CHANNEL_SHARED) != 0, "lossless",
		(peer->flags & PETAL_CHANNEL_LOSSLESS) != 0);

	put(program, "seat", peer->seat);
	put(program, "pid", peer->pid);
	put(program, "uid", peer->uid);
	put(program, "joined_ns", peer->joined_ns);
	put(program, "messages", peer->messages);
	put(program, "lost", peer->lost);
	put(program, "behind", peer->behind);
	put(program, "waits_ns", peer->waits_ns);
	return program;
}

static void add_programs(const struct petal_channel_snapshot *snapshot,
			 json_t *channel)
{
	const struct petal_channel_peer *holder =
		petal_channel_snapshot_state(snapshot)->holder;
	const struct petal_channel_peer *peer;
	json_t *programs = json_array();

	for (uint32_t i = 0;
	     (peer = petal_channel_snapshot_peer(snapshot, i)) != NULL; i++)
		json_array_append_new(programs, make_program(peer));
	json_object_set_new(channel, "programs", programs);
	if (holder != NULL)
		json_object_set_new(channel, "holder", make_program(holder));
}

static json_t *make_memory(const struct petal_channel_state *state)
{
	const struct petal_channel_memory *its = state->memory;
	json_t *nodes = json_array();
	json_t *memory = json_pack(
		"{s:s, s:o, s:O}", "pages",
		its->pages < COUNT(pages) ? pages[its->pages] : "unknown",
		"device", make_text(its->device), "nodes", nodes);

	for (unsigned node = 0; node < 64; node++) {
		if ((its->nodes >> node & 1) != 0)
			json_array_append_new(nodes, json_integer(node));
	}
	json_decref(nodes);
	put(memory, "used_bytes", state->used_bytes);
	put(memory, "page_bytes", its->page_bytes);
	put(memory, "ring_bytes", its->bytes);
	put(memory, "arena_bytes", its->arena_bytes);
	return memory;
}

static uint64_t growth(uint64_t now, uint64_t before)
{
	return now > before ? now - before : 0;
}

static json_t *make_times(const struct petal_channel_snapshot *snapshot,
			  const struct petal_channel_snapshot *earlier)
{
	static const struct {
		const char *key;
		double quantile;
	} quantiles[] = { { "p50_ns", 0.5 },
			  { "p90_ns", 0.9 },
			  { "p99_ns", 0.99 },
			  { "p999_ns", 0.999 } };
	uint64_t samples = growth(
		petal_channel_snapshot_state(snapshot)->samples,
		earlier == NULL
			? 0
			: petal_channel_snapshot_state(earlier)->samples);
	json_t *times = json_object();

	put(times, "samples", samples);
	for (unsigned i = 0; samples > 0 && i < COUNT(quantiles); i++)
		put(times, quantiles[i].key,
		    petal_channel_snapshot_quantile(snapshot, earlier,
						    quantiles[i].quantile));
	return times;
}

static void add_rates(const struct petal_channel_state *state,
		      const struct petal_channel_state *before, json_t *channel)
{
	double seconds = (double)(state->taken_ns - before->taken_ns + 1) / 1e9;
	const struct {
		const char *key;
		uint64_t count;
	} rates[] = {
		{ "sent_s", growth(state->sent, before->sent) },
		{ "sent_bytes_s",
		  growth(state->sent_bytes, before->sent_bytes) },
		{ "received_s", growth(state->received, before->received) },
		{ "lost_s", growth(state->lost, before->lost) },
	};

	for (unsigned i = 0; i < COUNT(rates); i++)
		json_object_set_new(
			channel, rates[i].key,
			json_real((double)rates[i].count / seconds));
}

static json_t *make_channel(const struct round *round, const char *name,
			    const struct petal_channel_snapshot *snapshot,
			    const struct petal_channel_snapshot *earlier)
{
	const struct petal_channel_state *state =
		petal_channel_snapshot_state(snapshot);
	json_t *channel =
		json_pack("{s:s, s:O, s:O, s:s}", "name", name, "folder",
			  round->folder_text, "user", round->user, "kind",
			  state->role == PETAL_CHANNEL_SEND   ? "queue"
			  : state->role == PETAL_CHANNEL_CALL ? "calls"
							      : "broadcast");

	put(channel, "writers", state->writers);
	put(channel, "readers", state->readers);
	put(channel, "sent", state->sent);
	put(channel, "sent_bytes", state->sent_bytes);
	put(channel, "received", state->received);
	put(channel, "lost", state->lost);
	put(channel, "again", state->again);
	put(channel, "expired", state->expired);
	put(channel, "depth", state->depth);
	put(channel, "oldest_ns", state->oldest_ns);
	put(channel, "unfinished_ns", state->unfinished_ns);
	if (earlier != NULL)
		add_rates(state, petal_channel_snapshot_state(earlier),
			  channel);
	json_object_set_new(channel, "time", make_times(snapshot, NULL));
	json_object_set_new(channel, "recent", make_times(snapshot, earlier));
	json_object_set_new(channel, "memory", make_memory(state));
	add_hold(round, name, snapshot, channel);
	add_programs(snapshot, channel);
	return channel;
}

/* --- earlier snapshots --- */

static int compare_past(const void *a, const void *b)
{
	const struct cli_view_past *one = a, *other = b;

	return (one->id > other->id) - (one->id < other->id);
}

/* Moves a channel's snapshots from the view into this round. NULL: no memory. */
static struct cli_view_past *recall(struct round *round,
				    const struct petal_channel_state *state)
{
	struct cli_view *view = round->view;
	struct cli_view_past key = { .id = state->id }, *past, *known = NULL;

	if (round->past_count == round->past_room) {
		past = reallocarray(round->past, 2 * round->past_room + 16,
				    sizeof(*past));
		if (past == NULL)
			return NULL;
		round->past = past;
		round->past_room = 2 * round->past_room + 16;
	}
	if (view->past_count > 0)
		known = bsearch(&key, view->past, view->past_count, sizeof(key),
				compare_past);
	past = &round->past[round->past_count++];
	*past = known == NULL ? key : *known;
	if (known != NULL)
		*known = key;
	if (past->newer != NULL &&
	    state->taken_ns - petal_channel_snapshot_state(past->newer)
				      ->taken_ns >=
		    view->window_ns) {
		petal_channel_snapshot_free(past->older);
		past->older = past->newer;
		past->newer = NULL;
	}
	return past;
}

void cli_view_close(struct cli_view *view)
{
	for (size_t i = 0; i < view->past_count; i++) {
		petal_channel_snapshot_free(view->past[i].older);
		petal_channel_snapshot_free(view->past[i].newer);
	}
	free(view->past);
	view->past = NULL;
	view->past_count = 0;
}

/* --- folders --- */

/* @name: of a file that gives no snapshot; "": the folder itself fails. */
static void add_other(struct round *round, const char *name, int err)
{
	const char *folder = json_string_value(round->folder_text);
	const char *state = "unreadable", *what = "cannot be read";
	json_t *fault = NULL;

	if (err == -PETAL_EVERSION) {
		state = "other version";
		what = "has the layout of another release, such as 0.2.0: no counters";
	} else if (err == -PETAL_EKIND) {
		state = "foreign";
		what = "is no channel";
	} else if (err == -PETAL_ECORRUPT || err == -PETAL_EGEOMETRY) {
		state = "damaged";
		what = "is damaged";
		fault = json_sprintf(
			"channel %s/%s is damaged: end its programs, and remove the file",
			folder, name);
	} else if (name[0] == '\0') {
		fault = json_sprintf("cannot read the folder %s: %s", folder,
				     petal_strerror(err));
	} else {
		fault = make_text(petal_channel_explain(NULL, err));
	}
	json_array_append_new(
		round->others,
		json_pack("{s:s, s:O, s:O, s:s, s:s, s:o*}", "name", name,
			  "folder", round->folder_text, "user", round->user,
			  "state", state, "what", what, "fault", fault));
}

static int add_file(void *self, const char *name)
{
	struct round *round = self;
	struct petal_channel_snapshot *snapshot;
	struct cli_view_past *past;
	int err;

	if (round->view->name != NULL && strcmp(name, round->view->name) != 0)
		return 0;
	err = petal_channel_look(name, round->folder, &snapshot);
	if (err < 0) {
		/* The last program may have closed the channel just now. */
		if (err != -ENOENT)
			add_other(round, name, err);
		return 0;
	}
	past = recall(round, petal_channel_snapshot_state(snapshot));
	json_array_append_new(round->channels,
			      make_channel(round, name, snapshot,
					   past == NULL ? NULL : past->older));
	if (past != NULL && past->newer == NULL)
		past->newer = snapshot;
	else
		petal_channel_snapshot_free(snapshot);
	return 0;
}

static void add_folder(void *self, const struct cli_folder *folder)
{
	const struct passwd *user = getpwuid(folder->owner);
	struct round *round = self;
	int err = folder->err;

	round->folder = folder->path;
	round->folder_text = make_text(folder->path);
	round->user = err < 0        ? json_string("")
		      : user != NULL ? make_text(user->pw_name)
				     : json_sprintf("%u", folder->owner);
	round->router = cli_router_look(folder->path);
	if (err == 0)
		err = petal_channel_list(folder->path, add_file, round);
	json_array_append_new(round->routers, round->router);
	/* A default folder may go with its last channel. */
	if (err < 0 && (err != -ENOENT || folder->err < 0))
		add_other(round, "", err);
	json_decref(round->folder_text);
	json_decref(round->user);
}

int cli_view_compare(const void *a, const void *b)
{
	const json_t *one = *(json_t *const *)a, *other = *(json_t *const *)b;
	int order = strverscmp(cli_ask_text(one, "folder"),
			       cli_ask_text(other, "folder"));

	return order != 0 ? order
			  : strverscmp(cli_ask_text(one, "name"),
				       cli_ask_text(other, "name"));
}

/* Releases @list, and adds the faults of its objects to @faults. NULL: no memory. */
static json_t *make_sorted(json_t *list, json_t *faults)
{
	size_t count = json_array_size(list);
	json_t **rows = calloc(count + 1, sizeof(json_t *));
	json_t *sorted = rows == NULL || list == NULL ? NULL : json_array();

	for (size_t i = 0; sorted != NULL && i < count; i++)
		rows[i] = json_array_get(list, i);
	if (sorted != NULL)
		qsort(rows, count, sizeof(json_t *), cli_view_compare);
	for (size_t i = 0; sorted != NULL && i < count; i++) {
		json_t *fault = json_object_get(rows[i], "fault");

		json_array_append(sorted, rows[i]);
		/* All files of a refused folder have the same fault. */
		if (fault != NULL &&
		    (i == 0 ||
		     !json_equal(fault, json_object_get(rows[i - 1], "fault"))))
			json_array_append(faults, fault);
	}
	free(rows);
	json_decref(list);
	return sorted;
}

json_t *cli_view_take(struct cli_view *view)
{
	struct round round = { .view = view,
			       .channels = json_array(),
			       .others = json_array(),
			       .routers = json_array() };
	json_t *faults = json_array(), *channels, *others;

	cli_folders_visit(&view->folders, add_folder, &round);
	cli_view_close(view);
	view->past = round.past;
	view->past_count = round.past_count;
	if (view->past_count > 0)
		qsort(view->past, view->past_count, sizeof(*view->past),
		      compare_past);
	channels = make_sorted(round.channels, faults);
	others = make_sorted(round.others, faults);
	if (json_array_size(round.routers) == 0) {
		json_decref(round.routers);
		round.routers = NULL;
	}
	return json_pack("{s:b, s:o, s:o, s:o, s:o*}", "healthy",
			 json_array_size(faults) == 0, "faults", faults,
			 "channels", channels, "others", others, "routers",
			 round.routers);
}

bool cli_view_is_healthy(const json_t *picture)
{
	return json_is_true(json_object_get(picture, "healthy"));
}

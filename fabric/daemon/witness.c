/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exchanges the marks of marks.h with the other nodes. Both ends of a connection make the same
 * comparison. The node with an older directory ends, and the other one ignores it.
 *
 * The marks are in the message ABOUT, which answers HELLO. So they come before each other answer,
 * and before any vote in a failover. The registry accepts a node only after that comparison.
 *
 * A thread writes the file, so a slow disk does not stop the loop.
 */
#include "fabric/daemon/witness.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/notes.h"
#include "fabric/config/quote.h"
#include "fabric/config/replace.h"
#include "fabric/daemon/say.h"
#include "fabric/daemon/send.h"
#include "shm/clock.h"
#include "shm/error.h"

#define MARK_NS PETAL_S(60)
#define CLOSE_S 1 /* how long the end waits for a write */

static void name_note(const struct daemon *d, char path[PATH_MAX + 16])
{
	snprintf(path, PATH_MAX + 16, "%s/" PETAL_NOTE_OUTDATED, d->config.dir);
}

static void say_outdated(struct daemon *d, const char *who)
{
	daemon_say(
		DAEMON_ERROR,
		"the directory %s is an older copy, because %s has seen a "
		"later state of it: put the latest directory back, or rename "
		"this one, so that the other nodes fill a new one. After a "
		"restore of all directories, stop all nodes, and delete the "
		"files marks* in each directory",
		PETAL_QUOTED(d->config.dir), who);
	d->misconfigured = true;
}

int daemon_witness_open(struct daemon *d)
{
	char path[PATH_MAX + 16];
	int err = daemon_marks_read(d->config.dir, &d->witness.marks);

	name_note(d, path);
	if (access(path, F_OK) == 0) {
		say_outdated(d, "another node");
		return -ESTALE;
	}
	if (err < 0)
		daemon_say(
			DAEMON_ERROR,
			"cannot read '%s/" DAEMON_MARKS_FILE "' (%s): rename "
			"the directory, so that the other nodes fill a new one",
			d->config.dir, petal_strerror(err));
	return err;
}

static void add_mark(struct daemon *d)
{
	uint64_t mark;

	randombytes_buf(&mark, sizeof(mark));
	daemon_marks_add(&d->witness.marks.own, mark);
	d->witness.is_dirty = true;
}

void daemon_witness_begin(struct daemon *d)
{
	struct daemon_witness *w = &d->witness;

	petal_journal_uuid(d->journal, w->marks.own.disk);
	w->shown = w->marks.own;
	add_mark(d);
	w->mark_ns = d->now_ns + MARK_NS;
	/* A node with a full disk still starts, with its earlier marks. */
	w->is_dirty = daemon_marks_write(d->config.dir, &w->marks) < 0;
	if (!w->is_dirty)
		w->shown = w->marks.own;
	w->shown.is_new = petal_registry_joins(d->registry);
}

static void *write_image(void *arg)
{
	struct daemon *d = arg;

	d->witness.image_err =
		daemon_marks_write(d->config.dir, &d->witness.image);
	return NULL;
}

static void begin_write(struct daemon *d)
{
	struct daemon_witness *w = &d->witness;

	if (w->is_writing || !w->is_dirty)
		return;
	w->image = w->marks;
	w->is_dirty = false;
	w->is_writing = pthread_create(&w->writer, NULL, write_image, d) == 0;
}

/* Whether the disk has got a new mark of this node. */
static bool end_write(struct daemon_witness *w)
{
	uint32_t is_new = w->shown.is_new;

	if (!w->is_writing || pthread_tryjoin_np(w->writer, NULL) != 0)
		return false;
	w->is_writing = false;
	if (w->image_err < 0 || w->image.own.count == w->shown.count)
		return false;
	w->shown = w->image.own;
	w->shown.is_new = is_new;
	return true;
}

static bool has_witness(const struct daemon *d, uint32_t node)
{
	return d->peers[node].up && d->peers[node].has_marks;
}

/* Marks that nobody sees would only push out those that others know. */
static bool is_seen(const struct daemon *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (has_witness(d, d->config.nodes[i].member.node))
			return true;
	}
	return false;
}

void daemon_witness_step(struct daemon *d)
{
	struct daemon_witness *w = &d->witness;
	bool has_news = end_write(w);

	if (w->shown.is_new && !petal_registry_joins(d->registry)) {
		w->shown.is_new = false;
		has_news = true;
	}
	for (unsigned i = 0; has_news && i < d->config.node_count; i++) {
		if (has_witness(d, d->config.nodes[i].member.node))
			daemon_send_about(d, d->config.nodes[i].member.node);
	}
	if (d->now_ns >= w->mark_ns) {
		w->mark_ns = d->now_ns + MARK_NS;
		if (is_seen(d))
			add_mark(d);
	}
	begin_write(d);
}

/* The note keeps the next start from voting with nodes that know less than this peer. */
static void end_outdated(struct daemon *d, uint32_t peer)
{
	static const char text[] = "petalith outdated 1\n";
	char path[PATH_MAX + 16], who[16];

	snprintf(who, sizeof(who), "node %" PRIu32, peer);
	say_outdated(d, who);
	name_note(d, path);
	petal_file_replace(path, text, sizeof(text) - 1);
	d->witness.is_outdated = true;
	d->refused = true;
	d->stopping = true;
	for (unsigned i = 0; i < PETAL_WIRE_PEER_MAX; i++)
		d->peers[i].shunned = true;
}

bool daemon_witness_compare(struct daemon *d, uint32_t peer,
			    const struct daemon_marks_own *own,
			    const struct daemon_marks_seen *seen)
{
	struct daemon_witness *w = &d->witness;
	struct daemon_peer *one = &d->peers[peer];

	if (w->is_outdated)
		return false;
	if (daemon_marks_is_older(&w->shown, seen)) {
		end_outdated(d, peer);
		return false;
	}
	if (!daemon_marks_is_older(own, &w->marks.seen[peer])) {
		w->is_dirty |= daemon_marks_see(&w->marks.seen[peer], own);
		one->said_older = false;
		return true;
	}
	if (!one->said_older)
		daemon_say(DAEMON_WARNING,
			   "node %" PRIu32 " is refused, because it runs with "
			   "an older copy of its directory",
			   peer);
	one->said_older = true;
	return false;
}

void daemon_witness_close(struct daemon *d)
{
	struct daemon_witness *w = &d->witness;
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(CLOSE_S);

	begin_write(d);
	while (w->is_writing && petal_clock_now_ns() < end_ns) {
		if (pthread_tryjoin_np(w->writer, NULL) != 0) {
			poll(NULL, 0, 1);
			continue;
		}
		w->is_writing = false;
		begin_write(d);
	}
}

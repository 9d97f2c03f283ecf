/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exchanges the marks of marks.h with the other nodes. Both ends of a connection make the same
 * comparison. The node with an older directory ends, and the other one ignores it.
 *
 * The marks are in the message ABOUT, which answers HELLO. So they come before each other answer,
 * and before any vote in a failover. The registry accepts a node only after that comparison.
 *
 * The file is written in the background, so a slow disk does not stop the loop.
 */
#include "fabric/replica/witness.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fabric/replica/rejoin.h"
#include "fabric/config/notes.h"
#include "fabric/config/quote.h"
#include "fabric/replica/say.h"
#include "fabric/replica/send.h"
#include "shm/clock.h"
#include "shm/error.h"

#define MARK_NS PETAL_S(60)
#define CLOSE_S 1 /* how long the end waits for a write */

static void say_outdated(struct replica *d, const char *who)
{
	replica_say(
		d, DAEMON_ERROR,
		"the directory %s is an older copy, because %s has seen a "
		"later state of it: put the latest directory back, or rename "
		"this one, so that the other nodes fill a new one. After a "
		"restore of all directories, stop all nodes, and delete the "
		"files marks* in each directory",
		PETAL_QUOTED(d->config.dir), who);
	d->misconfigured = true;
}

int daemon_witness_open(struct replica *d)
{
	struct daemon_marks *marks = &d->witness.marks;
	int err = daemon_marks_check(
		marks, d->world.files.read(d, DAEMON_MARKS_FILE, marks,
					   sizeof(*marks)));
	char byte;

	if (d->world.files.read(d, PETAL_NOTE_OUTDATED, &byte, 1) != -ENOENT) {
		say_outdated(d, "another node");
		return -ESTALE;
	}
	if (err < 0)
		replica_say(
			d, DAEMON_ERROR,
			"cannot read '%s/" DAEMON_MARKS_FILE "' (%s): rename "
			"the directory, so that the other nodes fill a new one",
			d->config.dir, petal_strerror(err));
	return err;
}

static void add_mark(struct replica *d)
{
	uint64_t mark;

	d->world.random(d, &mark, sizeof(mark));
	daemon_marks_add(&d->witness.marks.own, mark);
	d->witness.is_dirty = true;
}

void daemon_witness_begin(struct replica *d)
{
	struct daemon_witness *w = &d->witness;

	d->world.journal.uuid(d->journal, w->marks.own.disk);
	w->shown = w->marks.own;
	add_mark(d);
	w->mark_ns = d->now_ns + MARK_NS;
	daemon_marks_seal(&w->marks);
	/* A node with a full disk still starts, with its earlier marks. */
	w->is_dirty = d->world.files.replace(d, DAEMON_MARKS_FILE, &w->marks,
					     sizeof(w->marks)) < 0;
	if (!w->is_dirty)
		w->shown = w->marks.own;
	w->shown.is_new = d->world.registry.joins(d->registry);
}

static void begin_write(struct replica *d)
{
	struct daemon_witness *w = &d->witness;

	if (w->is_writing || d->rejoin.is_writing || !w->is_dirty)
		return;
	w->image = w->marks;
	daemon_marks_seal(&w->image);
	w->is_dirty = false;
	w->is_writing = d->world.files.begin_replace(d, DAEMON_MARKS_FILE,
						     &w->image,
						     sizeof(w->image)) == 0;
}

/* Whether the disk has got a new mark of this node. */
static bool end_write(struct replica *d)
{
	struct daemon_witness *w = &d->witness;
	int err = w->is_writing ? d->world.files.end_replace(d) : -EINPROGRESS;
	uint32_t is_new = w->shown.is_new;

	if (err == -EINPROGRESS)
		return false;
	w->is_writing = false;
	if (err < 0 || w->image.own.count == w->shown.count)
		return false;
	w->shown = w->image.own;
	w->shown.is_new = is_new;
	return true;
}

static bool has_witness(const struct replica *d, uint32_t node)
{
	return d->peers[node].up && d->peers[node].has_marks;
}

/* Marks that nobody sees would only push out those that others know. */
static bool is_seen(const struct replica *d)
{
	for (unsigned i = 0; i < d->config.node_count; i++) {
		if (has_witness(d, d->config.nodes[i].member.node))
			return true;
	}
	return false;
}

void daemon_witness_step(struct replica *d)
{
	struct daemon_witness *w = &d->witness;
	bool has_news = end_write(d);

	if (w->shown.is_new && !d->world.registry.joins(d->registry)) {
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
static void end_outdated(struct replica *d, uint32_t peer)
{
	static const char text[] = "petalith outdated 1\n";
	char who[16];

	snprintf(who, sizeof(who), "node %" PRIu32, peer);
	say_outdated(d, who);
	d->world.files.replace(d, PETAL_NOTE_OUTDATED, text, sizeof(text) - 1);
	d->witness.is_outdated = true;
	d->refused = true;
	d->stopping = true;
	for (unsigned i = 0; i < PETAL_WIRE_PEER_MAX; i++)
		d->peers[i].shunned = true;
}

bool daemon_witness_compare(struct replica *d, uint32_t peer,
			    const struct daemon_marks_own *own,
			    const struct daemon_marks_seen *seen,
			    const struct daemon_lineages *lineages)
{
	struct daemon_witness *w = &d->witness;
	struct daemon_peer *one = &d->peers[peer];

	if (w->is_outdated)
		return false;
	if ((lineages == NULL || !d->rejoin.known.has_lived) &&
	    daemon_marks_is_older(&w->shown, seen)) {
		end_outdated(d, peer);
		return false;
	}
	if ((lineages != NULL && lineages->has_lived) ||
	    !daemon_marks_is_older(own, &w->marks.seen[peer])) {
		w->is_dirty |= daemon_marks_see(&w->marks.seen[peer], own);
		one->said_older = false;
		return true;
	}
	if (!one->said_older)
		replica_say(d, DAEMON_WARNING,
			    "node %" PRIu32 " is refused, because it runs with "
			    "an older copy of its directory",
			    peer);
	one->said_older = true;
	return false;
}

bool daemon_witness_close(struct replica *d)
{
	struct daemon_witness *w = &d->witness;
	uint64_t now_ns = d->world.now_ns(d);

	if (w->close_ns == 0)
		w->close_ns = now_ns + PETAL_S(CLOSE_S);
	end_write(d);
	daemon_rejoin_close(d);
	begin_write(d);
	return (w->is_writing || d->rejoin.is_writing) && now_ns < w->close_ns;
}

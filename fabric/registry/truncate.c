/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the truncation of C-Raft's log apart from the writing of a snapshot.
 *
 * A follower truncates its log if the leader has other entries there. C-Raft
 * 0.15 cuts the files only when no write to them is in progress. If a snapshot
 * is being written at that moment, it forgets to cut them, and writes the new
 * entries to another file. After the next start it reads both files, one after
 * the other. Then it finds the log damaged, or applies entries under the wrong
 * indexes, and this member has other keys than the others.
 *
 *    in progress        arrives                 what we do
 *    a snapshot         entries that overlap    C-Raft gets the message without
 *                       our log                 them; the leader sends them again
 *    a truncation       a reason for a          we say that we are busy; C-Raft
 *                       snapshot                asks again after the next entry
 *    either             the leader's snapshot   we ignore it; the leader sends
 *                                               it again
 *
 * A truncation is over when the next write to the log is, because C-Raft writes
 * in order.
 *
 * This file also keeps the file "confirmed" up to date, by which the next start
 * finishes a cut that a kill has interrupted: see segment.h.
 */
#include "fabric/registry/private.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/segment.h"

/* A snapshot's request: ours, and the one of C-Raft that it replaces. */
struct registry_snapshot {
	struct raft_io_snapshot_put ours;
	struct raft_io_snapshot_put *theirs;
	raft_io_snapshot_put_cb cb;
	struct petal_registry *registry;
	raft_index index;
	unsigned cuts; /* a leader's snapshot: its number among the cuts; otherwise 0 */
};

static struct petal_registry *registry_of(struct raft_io *io)
{
	return (void *)((char *)io - offsetof(struct petal_registry, io));
}

static int write_confirmed(struct petal_registry *registry,
			   const struct registry_confirmed *confirmed,
			   bool flushes)
{
	char name[REGISTRY_LOG_BYTES];
	int err;

	registry_store_name_log(registry, name);
	err = registry_segments_confirm(registry->dir_fd, name, confirmed,
					flushes);
	registry->confirmed = confirmed->index;
	registry->is_cutting = err < 0 || confirmed->cut_end != 0;
	if (err == 0)
		return 0;
	return err == -ENOSPC || err == -EDQUOT ? RAFT_NOSPACE : RAFT_IOERR;
}

/* The log will end at @last. Returns an error of C-Raft. */
static int announce_cut(struct petal_registry *registry, raft_index last,
			bool is_snapshot)
{
	const struct registry_confirmed confirmed = {
		.index = last < registry->confirmed ? last
						    : registry->confirmed,
		.cut_end = registry->last_index,
		.snapshot = is_snapshot ? last : 0,
	};
	int err = write_confirmed(registry, &confirmed, true);

	registry->cuts++;
	registry->last_index = last;
	registry_raft_note_disk(registry, err);
	return err;
}

/* After a failure, the file only says less. */
void registry_truncate_stored(struct petal_registry *registry, unsigned cuts,
			      raft_index index)
{
	if (cuts == registry->cuts)
		write_confirmed(registry,
				&(struct registry_confirmed){ .index = index },
				registry->is_cutting);
}

static int truncate_watched(struct raft_io *io, raft_index index)
{
	struct petal_registry *registry = registry_of(io);
	int err;

	/* C-Raft 0.22 calls this before each write. */
	if (index > registry->last_index)
		return registry->truncate(io, index);
	err = announce_cut(registry, index - 1, false);
	/* The registry has failed, so append_watched() writes nothing behind the uncut entries. */
	if (err != 0)
		return craft_survives_errors() ? err : 0;
	registry_space_truncate(registry);
	registry->truncations++;
	return registry->truncate(io, index);
}

int registry_truncate_check(struct petal_registry *registry, raft_index first)
{
	char name[REGISTRY_LOG_BYTES];
	/* C-Raft does not tell the cause, and the check may free space. */
	bool is_full = registry_disk_is_full(registry);

	if (registry->failed_appends != NULL)
		return RAFT_CANCELED;
	registry_store_name_log(registry, name);
	if (registry_segments_check_cut(registry->dir_fd, name, first) == 0)
		return 0;
	return is_full ? RAFT_NOSPACE : RAFT_IOERR;
}

bool registry_truncate_is_pending(const struct petal_registry *registry)
{
	/* C-Raft 0.22 forgets no truncation. */
	return !craft_keeps_to_raft() &&
	       registry->truncations != registry->truncations_done;
}

static void snapshot_cb(struct raft_io_snapshot_put *ours, int status)
{
	struct registry_snapshot *snapshot = ours->data;

	snapshot->registry->snapshots_writing--;
	registry_space_snapshot_done(snapshot->registry);
	if (snapshot->cuts != 0 && status == 0)
		registry_truncate_stored(snapshot->registry, snapshot->cuts,
					 snapshot->index);
	/* The log's files no longer fit the entries in memory. */
	else if (snapshot->cuts != 0)
		registry_raft_note_disk(snapshot->registry, status);
	snapshot->cb(snapshot->theirs, status);
	free(snapshot);
}

static int snapshot_watched(struct raft_io *io, unsigned trailing,
			    struct raft_io_snapshot_put *req,
			    const struct raft_snapshot *content,
			    raft_io_snapshot_put_cb cb)
{
	struct petal_registry *registry = registry_of(io);
	struct registry_snapshot *snapshot = calloc(1, sizeof(*snapshot));
	int err = 0;

	if (snapshot == NULL)
		return RAFT_NOMEM;
	snapshot->ours.data = snapshot;
	snapshot->theirs = req;
	snapshot->cb = cb;
	snapshot->registry = registry;
	registry_space_snapshot(registry, content->bufs[0].len);
	registry->snapshots_writing++;
	if (trailing == 0) {
		registry_recovery_note_snapshot(registry, content);
		err = announce_cut(registry, content->index, true);
		snapshot->cuts = registry->cuts;
		snapshot->index = content->index;
	}
	if (err == 0)
		err = registry->snapshot_put(io, trailing, &snapshot->ours,
					     content, snapshot_cb);
	if (err != 0 && trailing == 0 && !craft_survives_errors()) {
		registry_raft_note_disk(registry, err);
		registry->failed_snapshot = snapshot;
		return 0;
	}
	if (err != 0) {
		registry->snapshots_writing--;
		free(snapshot);
	}
	return err;
}

void registry_truncate_close(struct petal_registry *registry)
{
	if (registry->failed_snapshot != NULL)
		snapshot_cb(&registry->failed_snapshot->ours, RAFT_CANCELED);
	registry->failed_snapshot = NULL;
}

/*
 * Gives each loaded entry its own memory. C-Raft loads the entries of a file into one buffer. After
 * a snapshot has dropped them, it frees that buffer at the end of a send to one follower, although
 * a send to another follower may still use it, and will free it again.
 */
static int load_separately(struct raft_io *io, raft_term *term, raft_id *vote,
			   struct raft_snapshot **snapshot, raft_index *start,
			   struct raft_entry *entries[], size_t *count)
{
	struct petal_registry *registry = registry_of(io);
	int err =
		registry->load(io, term, vote, snapshot, start, entries, count);

	if (err != 0)
		return err;
	registry_recovery_note_snapshot(registry, *snapshot);
	registry_recovery_note_entries(registry, *start, *entries, *count);
	if (!registry->has_loaded &&
	    registry_recovery_note_load(registry, *snapshot, *start, *entries,
					*count) < 0) {
		registry_lock(registry);
		registry_note_failed(registry, -ENOMEM);
		registry_unlock(registry);
	}
	registry->last_index = *start + *count - 1;
	registry->is_cutting = true;
	registry_truncate_stored(registry, registry->cuts,
				 registry->last_index);
	for (size_t i = 0; i < *count; i++) {
		struct raft_entry *entry = &(*entries)[i];
		void *copy = raft_malloc(entry->buf.len + 1);

		/* Without memory, the other entries stay as C-Raft loaded them. */
		if (copy == NULL)
			break;
		memcpy(copy, entry->buf.base, entry->buf.len);
		if (i + 1 == *count || entry[1].batch != entry->batch)
			raft_free(entry->batch);
		entry->batch = entry->buf.base = copy;
	}
	return 0;
}

void registry_truncate_watch(struct petal_registry *registry)
{
	registry->load = registry->io.load;
	registry->io.load = load_separately;
	registry->truncate = registry->io.truncate;
	registry->io.truncate = truncate_watched;
	registry->snapshot_put = registry->io.snapshot_put;
	registry->io.snapshot_put = snapshot_watched;
}

/*
 * Removes the entries. Without them, only the entry before them is known to be
 * the leader's, so nothing behind it may be committed.
 */
static void take_entries(struct raft_append_entries *message)
{
	raft_free(message->entries[0].batch);
	raft_free(message->entries);
	message->entries = NULL;
	message->n_entries = 0;
	if (message->leader_commit > message->prev_log_index)
		message->leader_commit = message->prev_log_index;
}

/*
 * Removes the applied entries from a message that begins with the first entry of the log. C-Raft
 * 0.15 checks nothing before such a message. If a snapshot has replaced those entries, it appends
 * them at the end of its log, and then corrupts its memory.
 */
static void skip_applied(struct raft_append_entries *message,
			 raft_index applied)
{
	unsigned count = applied < message->n_entries ? (unsigned)applied
						      : message->n_entries;

	if (message->prev_log_index != 0 || count == 0)
		return;
	message->prev_log_index = count;
	message->prev_log_term = message->entries[count - 1].term;
	if (count == message->n_entries) {
		take_entries(message);
		return;
	}
	message->n_entries -= count;
	memmove(message->entries, message->entries + count,
		message->n_entries * sizeof(*message->entries));
}

bool registry_truncate_admits(struct petal_registry *registry,
			      struct raft_message *message)
{
	struct raft_append_entries *append = &message->append_entries;
	struct raft_install_snapshot *install = &message->install_snapshot;

	if (message->type == RAFT_APPEND_ENTRIES)
		skip_applied(append, raft_last_applied(&registry->raft));
	if (message->type == RAFT_APPEND_ENTRIES &&
	    registry->snapshots_writing > 0 && append->n_entries > 0 &&
	    append->prev_log_index < raft_last_index(&registry->raft))
		take_entries(append);
	if (message->type != RAFT_INSTALL_SNAPSHOT ||
	    (registry->snapshots_writing == 0 &&
	     !registry_truncate_is_pending(registry)))
		return true;
	raft_configuration_close(&install->conf);
	raft_free(install->data.base);
	return false;
}

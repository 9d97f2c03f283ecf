/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prepares C-Raft, and has the state machine to which it applies commands. Also
 * watches its writes to the log, and its messages.
 *
 * C-Raft gets the directory. A new log begins with an entry that names all
 * members. At its start, C-Raft restores the newest snapshot, and applies all
 * entries that are known to be committed. After that, fsm_apply() gets each
 * committed command, and the request's callback gets the result. After each
 * SNAPSHOT_THRESHOLD entries C-Raft asks for a snapshot. It gets a copy that
 * was made under the lock, writes it, and frees it.
 *
 * The disk may fail, or a command or a snapshot may not be readable. C-Raft
 * would stay leader, and try again. So this file checks each write to the log
 * and each command, and notes the failure. Nothing is applied after that, and
 * watch() in thread.c stops C-Raft. A damaged log is refused at the start, and
 * never repaired, because the damaged entries may have been acknowledged.
 */
#include "fabric/registry/private.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/registry/craft.h"
#include "fabric/registry/generation.h"
#include "fabric/registry/nodes.h"
#include "fabric/registry/segment.h"
#include "shm/error.h"

/*
 * How many entries come between two snapshots, and how many are kept after a
 * snapshot for members that are slightly behind. C-Raft sends such a member all
 * of them in one message. So all of them together, at their largest size, have
 * to fit into one segment of the log. C-Raft reads up to three segments at its
 * start, so a segment should not be larger than needed.
 */
#ifndef SNAPSHOT_THRESHOLD
#define SNAPSHOT_THRESHOLD 256
#define SNAPSHOT_TRAILING 64
#endif
#define SEGMENT_BYTES REGISTRY_SEGMENT_BYTES
/* For C-Raft's probe of the file system, the vote, and the first entry of a new log. */
#define SMALL_FILES_BYTES (64u << 10)
/* When a leader sends a snapshot again. It has a few MiB at most. */
#define SNAPSHOT_AGAIN_MS 5000
/* The disk hangs if no write to the log has ended for so long. */
#define HANG_MS 3000
#define UNSUPPORTED "unsupported file system" /* in an error text of C-Raft */

static_assert((SNAPSHOT_THRESHOLD + SNAPSHOT_TRAILING +
	       2 * PETAL_REGISTRY_INFLIGHT_MAX) *
			      (PETAL_REGISTRY_COMMAND_MAX + 32) <
		      SEGMENT_BYTES,
	      "the longest log that C-Raft may send at once fits in a segment");
static_assert(PETAL_REGISTRY_INFLIGHT_MAX <= UINT8_MAX + 1, "slots are bytes");

/* Whether C-Raft may take something for stored or applied that is not. */
static bool is_misled(const struct petal_registry *registry)
{
	return !craft_survives_errors() && registry->failed != 0;
}

/* The state machine, as C-Raft calls it. */

static int fsm_apply(struct raft_fsm *raft_fsm, const struct raft_buffer *buf,
		     void **result)
{
	struct petal_registry *registry = raft_fsm->data;
	struct petal_registry_outcome *outcome =
		&registry->outcomes[registry->outcome_next];
	struct petal_registry_fsm *keys = registry_resume_keys(registry);
	int err;

	registry_lock(registry);
	err = registry->failed;
	/* This command comes after the last one that has an effect. */
	*outcome = (struct petal_registry_outcome){
		.status = -PETAL_ENOTLEADER,
	};
	if (err == 0 && !registry->sealed)
		err = petal_registry_fsm_apply(keys, buf->base, buf->len,
					       outcome);
	if (err == 0 && strcmp(outcome->key, REGISTRY_RECOVERY_KEY) == 0 &&
	    registry_recovery_diverges(registry, keys))
		err = -ESTALE;
	if (err < 0)
		registry_note_failed(registry, err);
	else if (outcome->status == 0 && keys == &registry->fsm)
		registry_note_changed(registry, outcome->key);
	if (err == 0 && strcmp(outcome->key, PETAL_NODES_KEY) == 0)
		registry_generation_look(registry);
	registry_unlock(registry);
	if (err < 0 && craft_survives_errors())
		return RAFT_MALFORMED;
	if (err < 0)
		outcome->status = -PETAL_EUNKNOWN;

	registry->outcome_next =
		(registry->outcome_next + 1) % PETAL_REGISTRY_INFLIGHT_MAX;
	*result = outcome;
	return 0;
}

static int fsm_snapshot(struct raft_fsm *raft_fsm, struct raft_buffer *bufs[],
			unsigned *n_bufs)
{
	struct petal_registry *registry = raft_fsm->data;
	const struct petal_registry_fsm *keys = registry_resume_keys(registry);
	struct raft_buffer *buf;

	if (registry_truncate_is_pending(registry) || is_misled(registry))
		return RAFT_BUSY;
	buf = raft_malloc(sizeof(*buf));
	if (buf == NULL)
		return RAFT_NOMEM;
	registry_lock(registry);
	buf->len = petal_registry_fsm_snapshot_bytes(keys);
	buf->base = raft_malloc(buf->len);
	if (buf->base != NULL) {
		petal_registry_fsm_snapshot(keys, buf->base);
		registry->snapshots_taken++;
	}
	registry_unlock(registry);
	if (buf->base == NULL) {
		raft_free(buf);
		return RAFT_NOMEM;
	}
	*bufs = buf;
	*n_bufs = 1;
	return 0;
}

static int fsm_restore(struct raft_fsm *raft_fsm, struct raft_buffer *buf)
{
	struct petal_registry *registry = raft_fsm->data;
	int err = 0;

	if (registry_resume_keys(registry) != &registry->fsm)
		err = petal_registry_fsm_restore(registry->replay, buf->base,
						 buf->len);
	registry_lock(registry);
	/* The keys of the next generation, or later ones of this one, may be there already. */
	if (err == 0 && !registry->sealed &&
	    registry_resume_keys(registry) == &registry->fsm)
		err = registry_generation_restore(registry, buf->base,
						  buf->len);
	if (err < 0) {
		registry_note_failed(registry, err);
	} else {
		registry->snapshots_restored++;
		registry_note_all_changed(registry);
		registry_generation_look(registry);
	}
	registry_unlock(registry);
	if (err < 0)
		return RAFT_MALFORMED;
	/*
	 * After a success the buffer is ours. After an error C-Raft keeps it.
	 */
	raft_free(buf->base);
	return 0;
}

/* Writes to the log. */

static struct petal_registry *registry_of(struct raft_io *io)
{
	return (void *)((char *)io - offsetof(struct petal_registry, io));
}

/* A write to the log: our request, and the one of C-Raft that it replaces. */
struct registry_append {
	struct raft_io_append ours;
	struct raft_io_append *theirs;
	raft_io_append_cb cb;
	struct petal_registry *registry;
	struct registry_append *next; /* the failed append before this one */
	raft_term term;               /* of the last entry; 0: there is none */
	raft_index index;
	raft_index first_index, last_index; /* of this write */
	unsigned truncations; /* those that C-Raft makes before it */
	unsigned cuts;        /* the same, with the leader's snapshots */
	int status;
};

void registry_raft_note_disk(struct petal_registry *registry, int raft_err)
{
	if (raft_err == 0 || raft_err == RAFT_CANCELED)
		return;
	registry_lock(registry);
	registry_note_failed(registry,
			     raft_err == RAFT_NOSPACE ? -ENOSPC : -PETAL_EDISK);
	registry_unlock(registry);
}

static void append_tell(struct registry_append *append)
{
	append->cb(append->theirs, append->status);
	free(append);
}

/*
 * Handles the end of a write. C-Raft closes after a failed write, and gets the
 * errors only then, the last one first. With each error, a leader of 0.15
 * removes its entries from that one on. In the order of writing, the second
 * error would name entries that are gone already.
 */
static void append_cb(struct raft_io_append *ours, int status)
{
	struct registry_append *append = ours->data;
	struct petal_registry *registry = append->registry;

	registry->appends--;
	registry->appended_ms = uv_now(&registry->loop);
	if (status == 0 && append->truncations != registry->truncations_done)
		status = registry_truncate_check(registry, append->first_index);
	append->status = status;
	if (status == 0) {
		registry->truncations_done = append->truncations;
		registry_truncate_stored(registry, append->cuts,
					 append->last_index);
		if (append->term != 0) {
			registry->stored_term = append->term;
			registry_ask_stored(registry, append->term,
					    append->index);
		}
		append_tell(append);
		return;
	}
	registry_raft_note_disk(registry, status);
	append->next = registry->failed_appends;
	registry->failed_appends = append;
}

/* The registry has failed, so C-Raft is about to close, and gets the error then. */
static int cancel_append(struct registry_append *append)
{
	append->registry->appends++;
	append_cb(&append->ours, RAFT_CANCELED);
	return 0;
}

static void tell_failed_appends(struct petal_registry *registry)
{
	while (registry->failed_appends != NULL) {
		struct registry_append *append = registry->failed_appends;

		registry->failed_appends = append->next;
		append_tell(append);
	}
}

/*
 * Is called instead of C-Raft's own function. A leader that cannot write to its
 * disk would stay leader, and its requests would never end. So each write is
 * watched.
 */
static int append_watched(struct raft_io *io, struct raft_io_append *req,
			  const struct raft_entry entries[], unsigned n,
			  raft_io_append_cb cb)
{
	struct petal_registry *registry = registry_of(io);
	struct registry_append *append = calloc(1, sizeof(*append));
	int err;

	if (append == NULL)
		return RAFT_NOMEM;
	append->ours.data = append;
	append->theirs = req;
	append->cb = cb;
	append->registry = registry;
	append->truncations = registry->truncations;
	append->cuts = registry->cuts;
	append->first_index = registry->last_index + 1;
	append->last_index = registry->last_index + n;
	append->term = n > 0 ? entries[n - 1].term : 0;
	append->index = raft_last_index(&registry->raft);
	if (is_misled(registry))
		return cancel_append(append);
	registry_space_append(registry, entries, n);
	registry_recovery_note_entries(registry, append->first_index, entries,
				       n);
	err = registry->append(io, &append->ours, entries, n, append_cb);
	if (err != 0 && !craft_survives_errors()) {
		registry_raft_note_disk(registry, err);
		return cancel_append(append);
	}
	if (err == 0 && registry->appends++ == 0)
		registry->appended_ms = uv_now(&registry->loop);
	if (err != 0) {
		free(append);
	} else if (n > 0) {
		registry->last_term = entries[n - 1].term;
		registry->last_index += n;
	}
	/*
	 * If memory is missing, C-Raft takes the entries back, and can be asked
	 * again.
	 */
	if (err != RAFT_NOMEM)
		registry_raft_note_disk(registry, err);
	return err;
}

/* After a failure the copy is only behind: see segment.h. */
static void copy_vote(const struct petal_registry *registry)
{
	char name[REGISTRY_LOG_BYTES];

	registry_store_name_log(registry, name);
	(void)registry_segments_copy_vote(registry->dir_fd, name);
}

static int end_vote(struct petal_registry *registry, int err)
{
	if (err == 0)
		copy_vote(registry);
	if (craft_survives_errors())
		return err;
	registry_raft_note_disk(registry, err);
	return 0;
}

static int set_term_watched(struct raft_io *io, raft_term term)
{
	return end_vote(registry_of(io), registry_of(io)->set_term(io, term));
}

static int set_vote_watched(struct raft_io *io, raft_id node)
{
	return end_vote(registry_of(io), registry_of(io)->set_vote(io, node));
}

static void watch_vote(struct petal_registry *registry)
{
	registry->set_term = registry->io.set_term;
	registry->io.set_term = set_term_watched;
	registry->set_vote = registry->io.set_vote;
	registry->io.set_vote = set_vote_watched;
	copy_vote(registry);
}

static void close_once(struct raft_io *io)
{
	struct petal_registry *registry = registry_of(io);
	raft_io_close_cb cb = registry->close_cb;

	registry->close_cb = NULL;
	if (cb == NULL)
		return;
	tell_failed_appends(registry);
	registry_truncate_close(registry);
	registry_raft_tell_failed_sends(registry);
	cb(io);
}

/*
 * Makes sure that C-Raft reports its end only once. Version 0.15 reports it
 * twice if it was still preparing a segment, as on a file system in memory.
 * Then it would free itself twice.
 */
static void close_watched(struct raft_io *io, raft_io_close_cb cb)
{
	struct petal_registry *registry = registry_of(io);

	registry->close_cb = cb;
	registry->close(io, close_once);
}

/*
 * A leader that was shown a floor (join.h) is in good health. So it stands again at once, and the
 * cluster does not wait for an election timeout. C-Raft takes that order only from its leader.
 */
static void stand_again(struct petal_registry *registry, uint32_t from)
{
	if (raft_state(&registry->raft) != RAFT_FOLLOWER)
		return;
	registry->raft.follower_state.current_leader.id = from;
	registry_raft_succeed(registry, from, registry->raft.election_timeout);
	if (raft_state(&registry->raft) == RAFT_FOLLOWER)
		registry->raft.follower_state.current_leader.id = 0;
}

static void note_stored(struct petal_registry *registry, uint32_t node,
			const struct raft_append_entries_result *result)
{
	if (result->rejected != 0 ||
	    result->term != registry->raft.current_term)
		return;
	for (unsigned i = 0; i < registry->transport.member_count; i++)
		if (registry->transport.members[i].node == node)
			registry->followers[i].stored = result->last_log_index;
}

/*
 * Handles the answer to entries that we have sent. A leader must not commit an
 * entry of an earlier term before one of its own term (Ongaro's thesis, 3.6.2).
 * C-Raft 0.15 does so, because it counts the entries that it has stored itself.
 * So that number is 0 for it until an entry of its own term is stored. After
 * that it counts again.
 */
static void recv_result(struct petal_registry *registry,
			struct raft_message *message)
{
	struct raft *raft = &registry->raft;
	raft_index stored = raft->last_stored;
	bool is_early = !craft_keeps_to_raft() &&
			raft_state(raft) == RAFT_LEADER &&
			registry->stored_term != raft->current_term;
	bool is_floor = raft_state(raft) == RAFT_LEADER &&
			message->append_entries_result.term >=
				raft->current_term + REGISTRY_JOIN_MARGIN;
	uint32_t from = (uint32_t)message->server_id;

	note_stored(registry, from, &message->append_entries_result);
	if (is_early)
		raft->last_stored = 0;
	registry->recv(&registry->io, message);
	if (is_early)
		raft->last_stored = stored;
	if (is_floor)
		stand_again(registry, from);
}

/*
 * Whether a message is about votes while this member has none. It neither votes
 * nor asks for votes: see fabric/registry/join.h.
 */
static bool needs_a_vote(const struct petal_registry *registry,
			 const struct raft_message *message)
{
	return registry->floor != 0 && (message->type == RAFT_REQUEST_VOTE ||
					message->type == RAFT_TIMEOUT_NOW);
}

/* Whether this member stands for election, and should not: see ask.c. */
static bool should_abstain(const struct petal_registry *registry,
			   const struct raft_message *message)
{
	return registry_ask_abstains(registry) &&
	       message->type == RAFT_REQUEST_VOTE;
}

/* Whether a candidate could overwrite the log for which this member waits. */
static bool lacks_entries(const struct petal_registry *registry,
			  const struct raft_message *message)
{
	return message->type == RAFT_REQUEST_VOTE &&
	       registry_ask_abstains(registry) &&
	       message->server_id != registry->survivor.node &&
	       (message->request_vote.last_log_index <= 1 ||
		message->request_vote.last_log_index <
			registry->survivor.last_index);
}

static bool write_hangs(const struct petal_registry *registry)
{
	return registry->appends > 0 &&
	       uv_now(&registry->loop) - registry->appended_ms >= HANG_MS;
}

void registry_raft_check_room(struct petal_registry *registry)
{
	if (craft_keeps_to_raft() && write_hangs(registry) &&
	    registry_disk_is_full(registry))
		registry_raft_note_disk(registry, RAFT_NOSPACE);
}

/*
 * Whether this member leads or wants to, although its disk hangs. It could
 * commit nothing, and its heartbeats would prevent an election. So it is silent.
 */
static bool leads_without_disk(const struct petal_registry *registry,
			       const struct raft_message *message)
{
	return (message->type == RAFT_APPEND_ENTRIES ||
		message->type == RAFT_REQUEST_VOTE) &&
	       write_hangs(registry);
}

/* The term of a message that only leaders send; otherwise 0. */
static raft_term leader_term(const struct raft_message *message)
{
	if (message->type == RAFT_APPEND_ENTRIES)
		return message->append_entries.term;
	return message->type == RAFT_INSTALL_SNAPSHOT
		       ? message->install_snapshot.term
		       : 0;
}

static bool is_barred(struct petal_registry *registry,
		      const struct raft_message *message)
{
	/* registry_raft_try() only makes a connection, whose greeting names the generation. */
	bool is_probe = message->type == RAFT_APPEND_ENTRIES_RESULT &&
			message->append_entries_result.term == 0;

	return !is_probe && registry_bars(registry, message->server_id);
}

/* Frees a received message that C-Raft does not get. */
static void discard(struct raft_message *message)
{
	if (message->type == RAFT_APPEND_ENTRIES &&
	    message->append_entries.n_entries > 0) {
		raft_free(message->append_entries.entries[0].batch);
		raft_free(message->append_entries.entries);
	} else if (message->type == RAFT_INSTALL_SNAPSHOT) {
		raft_configuration_close(&message->install_snapshot.conf);
		raft_free(message->install_snapshot.data.base);
	}
}

/* Whether the sender is the leader of petal_registry_doubt(), which is shown a later term. */
static bool deposes(struct petal_registry *registry,
		    const struct raft_message *message)
{
	const struct petal_registry_transport *t = &registry->transport;
	raft_term term = leader_term(message);

	if (term == 0 || term < registry->raft.current_term)
		return false;
	if (petal_swap(&registry->is_doubted, false, PETAL_RELAXED))
		registry->doubted_term = term;
	if (term != registry->doubted_term)
		registry->doubted_term = 0;
	for (unsigned i = 0; registry->doubted_term != 0 && i < t->member_count;
	     i++)
		if (t->members[i].node == message->server_id)
			registry_raft_show_term(registry, &t->members[i],
						term + 1);
	return registry->doubted_term != 0;
}

/*
 * Notes what a leader sends, because that limits our answers: see
 * fabric/registry/match.h.
 */
static void recv_watched(struct raft_io *io, struct raft_message *message)
{
	struct petal_registry *registry = registry_of(io);
	struct registry_match *match = &registry->match;
	raft_term term = leader_term(message);

	if (is_misled(registry) || is_barred(registry, message) ||
	    registry_recovery_stops_at(registry, message) ||
	    deposes(registry, message)) {
		discard(message);
		return;
	}
	if (needs_a_vote(registry, message) ||
	    lacks_entries(registry, message) ||
	    !registry_truncate_admits(registry, message))
		return;
	if (message->type == RAFT_APPEND_ENTRIES)
		registry_match_ask(match, message->append_entries.term,
				   message->append_entries.prev_log_index,
				   message->append_entries.n_entries);
	else if (message->type == RAFT_INSTALL_SNAPSHOT)
		registry_match_take(match, message->install_snapshot.term,
				    message->install_snapshot.last_index);
	if (message->type == RAFT_APPEND_ENTRIES_RESULT)
		recv_result(registry, message);
	else
		registry->recv(io, message);
	registry_match_handled(match);
	if (term != 0)
		registry_ticks_heard(registry, term);
	if (term != 0 && registry->floor != 0)
		registry_ask_led(registry);
}

/*
 * Whether C-Raft answers a leader that it does not have any more. C-Raft 0.15
 * takes the leader's address from the state of a follower. In a candidate,
 * other data is in the same memory.
 */
static bool is_for_nobody(struct raft *raft, const struct raft_message *message)
{
	const char *leader = raft->follower_state.current_leader.address;

	return message->server_address == NULL ||
	       (raft_state(raft) == RAFT_CANDIDATE &&
		message->server_address == leader);
}

/*
 * C-Raft refuses a pre-vote with the candidate's term instead of ours. A candidate that is two
 * terms behind would be refused for ever, even if nobody else can lead.
 */
static void refuse_with_term(const struct raft *raft,
			     struct raft_message *message)
{
	struct raft_request_vote_result *result = &message->request_vote_result;

	if (message->type == RAFT_REQUEST_VOTE_RESULT &&
	    !result->vote_granted && result->term < raft->current_term)
		result->term = raft->current_term;
}

/*
 * Corrects a message before it is sent. C-Raft encodes it at once, so a copy on
 * the stack is enough.
 */
static int send_checked(struct raft_io *io, struct raft_io_send *req,
			const struct raft_message *message, raft_io_send_cb cb)
{
	struct petal_registry *registry = registry_of(io);
	struct raft_message checked = *message;
	struct raft_append_entries_result *result =
		&checked.append_entries_result;

	const char *address = petal_registry_transport_address(
		&registry->transport, (uint32_t)message->server_id);

	/*
	 * C-Raft has one connection for each member. So it must always see the
	 * same address for it.
	 */
	if (address != NULL)
		checked.server_address = address;
	if (is_for_nobody(&registry->raft, message) ||
	    needs_a_vote(registry, message) ||
	    should_abstain(registry, message) || is_barred(registry, message) ||
	    leads_without_disk(registry, message) || is_misled(registry))
		return RAFT_NOCONNECTION;
	craft_message_plain(&checked);
	refuse_with_term(&registry->raft, &checked);
	if (craft_keeps_to_raft())
		return registry->send(io, req, &checked, cb);
	if (message->type == RAFT_APPEND_ENTRIES_RESULT &&
	    result->rejected != 0)
		registry_match_refuse(&registry->match);
	else if (message->type == RAFT_APPEND_ENTRIES_RESULT)
		result->last_log_index = registry_match_answer(
			&registry->match, result->term,
			registry->raft.commit_index, result->last_log_index);
	return registry->send(io, req, &checked, cb);
}

struct registry_send {
	struct raft_io_send *theirs;
	raft_io_send_cb cb;
	struct registry_send *next;
};

static int send_watched(struct raft_io *io, struct raft_io_send *req,
			const struct raft_message *message, raft_io_send_cb cb)
{
	struct petal_registry *registry = registry_of(io);
	int err = send_checked(io, req, message, cb);
	struct registry_send *send;

	if (err == 0 || craft_survives_errors())
		return err;
	/* Without memory the request leaks, which is better than the error. */
	send = malloc(sizeof(*send));
	if (send != NULL) {
		*send = (struct registry_send){ req, cb,
						registry->failed_sends };
		registry->failed_sends = send;
	}
	return 0;
}

void registry_raft_tell_failed_sends(struct petal_registry *registry)
{
	for (struct registry_send *send;
	     (send = registry->failed_sends) != NULL; free(send)) {
		registry->failed_sends = send->next;
		send->cb(send->theirs, RAFT_NOCONNECTION);
	}
}

/* Puts our function before the one that handles messages. */
static int start_watched(struct raft_io *io, unsigned msecs,
			 raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct petal_registry *registry = registry_of(io);

	registry->recv = recv;
	/* Loading the log has freed the open segments that a killed process left. */
	petal_reserve_settle(registry->reserve, registry->load_loan);
	registry_space_start(registry);
	craft_write_begin(io);
	return registry_ticks_start(registry, msecs, tick, recv_watched);
}

/*
 * Whether this member has voted after it last heard a leader. C-Raft names the
 * old leader until it hears a new one. Meanwhile we may have voted for another
 * member, and must not compete with it.
 */
static bool has_voted_since(const struct petal_registry *registry)
{
	return registry->raft.voted_for != 0 &&
	       registry->raft.current_term != registry->match.term;
}

/*
 * Starts an election at once. A leader that gives up its place sends such a
 * message (Ongaro's thesis, 3.10), and here it seems to come from the lost
 * leader. C-Raft then becomes a candidate for the next term. Members with a
 * better log do not vote for it, as always. If C-Raft's log ends later than we
 * have seen, it ignores the message.
 */
void registry_raft_succeed(struct petal_registry *registry, uint32_t leader,
			   unsigned again_ms)
{
	struct raft_message message = {
		.type = RAFT_TIMEOUT_NOW,
		.timeout_now = {
			.term = registry->raft.current_term,
			.last_log_index = raft_last_index(&registry->raft),
			.last_log_term = registry->last_term,
		},
	};

	if (registry->recv == NULL || registry->floor != 0 ||
	    registry_ask_abstains(registry) ||
	    raft_state(&registry->raft) != RAFT_FOLLOWER)
		return;
	raft_leader(&registry->raft, &message.server_id,
		    &message.server_address);
	if (message.server_id != leader || has_voted_since(registry))
		return;
	if (message.server_address == NULL)
		message.server_address = "";
	registry->recv(&registry->io, &message);
	/*
	 * On a slow disk, two candidates may share the votes. C-Raft would then
	 * wait for a long time.
	 */
	if (raft_state(&registry->raft) == RAFT_CANDIDATE &&
	    registry->raft.candidate_state.randomized_election_timeout >
		    again_ms)
		registry->raft.candidate_state.randomized_election_timeout =
			again_ms;
}

static void sent_cb(struct raft_io_send *send, int status)
{
	(void)status;
	raft_free(send);
}

/* Sends a message of which C-Raft knows nothing, and which may get lost. */
static void send_own(struct petal_registry *registry,
		     const struct petal_registry_member *member,
		     struct raft_message message)
{
	struct raft_io_send *send = raft_malloc(sizeof(*send));

	message.server_id = member->node;
	message.server_address = member->address;
	if (send != NULL &&
	    registry->io.send(&registry->io, send, &message, sent_cb) != 0)
		raft_free(send);
}

/*
 * C-Raft would mention a commit only in its next heartbeat. This one goes to each follower as soon
 * as it has stored the entry, because it commits nothing before. Only the entries from the barrier
 * on are known to have the present term.
 */
void registry_raft_announce(struct petal_registry *registry)
{
	const struct raft *raft = &registry->raft;

	for (unsigned i = 0; i < registry->transport.member_count; i++) {
		raft_index index =
			MIN(registry->followers[i].stored, raft->commit_index);

		if (index < registry->barrier_index ||
		    index <= registry->followers[i].announced)
			continue;
		registry->followers[i].announced = index;
		send_own(registry, &registry->transport.members[i],
			 (struct raft_message){
				 .type = RAFT_APPEND_ENTRIES,
				 .append_entries = {
					 .term = raft->current_term,
					 .prev_log_index = index,
					 .prev_log_term = raft->current_term,
					 .leader_commit = index,
				 },
			 });
	}
}

/*
 * Sends a message that all members ignore, because its term is old. C-Raft
 * never reads from the connections to which it writes. So it notices a dead one
 * only by the second write that fails, and connects again only then. A follower
 * sends nothing to other followers except votes, so the first vote would be
 * lost. Therefore such a message is sent when a member is missed, and again
 * when it is back.
 */
void registry_raft_try(struct petal_registry *registry,
		       const struct petal_registry_member *member)
{
	registry_raft_show_term(registry, member, 0);
}

void registry_raft_show_term(struct petal_registry *registry,
			     const struct petal_registry_member *member,
			     uint64_t term)
{
	send_own(registry, member,
		 (struct raft_message){
			 .type = RAFT_APPEND_ENTRIES_RESULT,
			 .append_entries_result = { .term = term },
		 });
}

/* C-Raft takes the term from a request for a vote. This one has no log, so it is refused. */
int registry_raft_raise_term(struct petal_registry *registry, uint64_t term)
{
	const struct petal_registry_member *other = registry->transport.members;
	struct raft_message message = {
		.type = RAFT_REQUEST_VOTE,
		.request_vote = { .term = term, .disrupt_leader = true },
	};

	other += other->node == registry->node;
	message.server_id = message.request_vote.candidate_id = other->node;
	message.server_address = other->address;
	registry->recv(&registry->io, &message);
	return registry->raft.current_term < term ? -PETAL_EDISK
						  : registry->failed;
}

/* The start. */

static int raft_err_translate(struct petal_registry *registry, int raft_err)
{
	if (registry->failed != 0)
		return registry->failed;
	if (registry->transport.error != 0)
		return registry->transport.error;
	switch (raft_err) {
	case 0:
		return 0;
	case RAFT_NOMEM:
		return -ENOMEM;
	case RAFT_NOSPACE:
		return -ENOSPC;
	case RAFT_NAMETOOLONG:
		return -ENAMETOOLONG;
	case RAFT_CORRUPT:
	case RAFT_MALFORMED:
		return -PETAL_ECORRUPT;
	default:
		/* C-Raft needs O_DIRECT, except on tmpfs, ZFS and UBIFS. */
		if (strstr(registry->raft.errmsg, UNSUPPORTED) != NULL ||
		    strstr(registry->io.errmsg, UNSUPPORTED) != NULL)
			return -EMEDIUMTYPE;
		return -PETAL_EDISK;
	}
}

static int raft_prepare(struct petal_registry *registry,
			const struct petal_registry_options *options)
{
	const char *address = NULL;
	char log[PATH_MAX], name[REGISTRY_LOG_BYTES];
	int err;

	registry_store_name_log(registry, name);
	if (snprintf(log, sizeof(log), "%s/%s", options->dir, name) >=
	    (int)sizeof(log))
		return -ENAMETOOLONG;
	err = raft_uv_init(&registry->io, &registry->loop, log,
			   &registry->transport.base);
	if (err != 0)
		return raft_err_translate(registry, err);
	registry->io_open = true;
	registry->append = registry->io.append;
	registry->io.append = append_watched;
	registry_truncate_watch(registry);
	registry->close = registry->io.close;
	registry->io.close = close_watched;
	registry->send = registry->io.send;
	registry->io.send = send_watched;
	registry->start = registry->io.start;
	registry->io.start = start_watched;
	/*
	 * C-Raft would set damaged segments aside, together with acknowledged
	 * entries.
	 */
	raft_uv_set_auto_recovery(&registry->io, false);
	raft_uv_set_segment_size(&registry->io, SEGMENT_BYTES);
	registry->raft_fsm = (struct raft_fsm){
		.version = 1,
		.data = registry,
		.apply = fsm_apply,
		.snapshot = fsm_snapshot,
		.restore = fsm_restore,
	};
	for (unsigned i = 0; i < options->member_count; i++)
		if (options->members[i].node == options->node)
			address = options->members[i].address;
	err = raft_init(&registry->raft, &registry->io, &registry->raft_fsm,
			options->node, address);
	if (err != 0)
		return raft_err_translate(registry, err);
	registry->raft.data = registry;
	registry->raft_open = true;
	return 0;
}

static void raft_tune(struct petal_registry *registry,
		      const struct petal_registry_options *options)
{
	unsigned heartbeat_ms = options->heartbeat_ms
					? options->heartbeat_ms
					: PETAL_REGISTRY_HEARTBEAT_MS;
	unsigned election_ms = options->election_ms
				       ? options->election_ms
				       : PETAL_REGISTRY_ELECTION_MS;

	raft_set_election_timeout(&registry->raft, election_ms);
	raft_set_heartbeat_timeout(&registry->raft, heartbeat_ms);
	raft_set_pre_vote(&registry->raft, true);
	craft_room_init(&registry->raft);
	raft_set_snapshot_threshold(&registry->raft, SNAPSHOT_THRESHOLD);
	raft_set_snapshot_trailing(&registry->raft, SNAPSHOT_TRAILING);
	raft_set_install_snapshot_timeout(&registry->raft, SNAPSHOT_AGAIN_MS);
	/*
	 * So a member that comes back is connected after about one heartbeat.
	 */
	raft_uv_set_connect_retry_delay(&registry->io, heartbeat_ms);
}

/*
 * Writes the first entry of a log. It names all members in the order of their
 * ids, and is the same at each member.
 */
static int bootstrap(struct petal_registry *registry,
		     const struct petal_registry_options *options)
{
	struct raft_configuration configuration;
	int err = 0;

	raft_configuration_init(&configuration);
	for (unsigned i = 0; err == 0 && i < options->member_count; i++)
		err = raft_configuration_add(&configuration,
					     options->members[i].node,
					     options->members[i].address,
					     options->members[i].stands_by
						     ? RAFT_STANDBY
						     : RAFT_VOTER);
	if (err == 0)
		err = raft_bootstrap(&registry->raft, &configuration);
	raft_configuration_close(&configuration);
	return raft_err_translate(registry, err);
}

int registry_raft_begin(struct petal_registry *registry,
			const struct petal_registry_options *options)
{
	uint64_t term = registry->floor != 0
				? registry_join_term(registry->floor)
				: registry->first_term;
	int found, err;

	registry->load_loan =
		petal_reserve_lend(registry->reserve, SMALL_FILES_BYTES, false);
	found = registry_store_check(registry, options);
	if (found < 0)
		return found;
	err = raft_prepare(registry, options);
	if (err < 0 || found != REGISTRY_STORE_UNBORN)
		return err;
	err = bootstrap(registry, options);
	if (err == 0 && term != 0)
		err = raft_err_translate(
			registry, registry->io.set_term(&registry->io, term));
	if (err < 0)
		return err;
	err = registry_store_identify(registry, options);
	if (err == 0 && registry->begins_next) {
		registry->begins_next = false;
		registry_store_sweep(registry);
	}
	return err;
}

int registry_raft_run(struct petal_registry *registry,
		      const struct petal_registry_options *options)
{
	int err;

	raft_tune(registry, options);
	watch_vote(registry);
	err = raft_start(&registry->raft);
	if (err != 0)
		return raft_err_translate(registry, err);
	/* The identity says that there was a log, but the log is empty. */
	if (registry->raft.configuration.n != registry->member_count)
		return -PETAL_EDATALOSS;
	return 0;
}

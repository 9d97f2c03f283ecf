/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/ring.h"

#include <errno.h>
#include <jansson.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "actors/batch.h"
#include "fabric/log/lease_transfer.h"
#include "fabric/log/lifecycle.h"
#include "fabric/log/outbox.h"
#include "fabric/log/owner.h"
#include "fabric/log/backpressure.h"
#include "fabric/protocol/primary/size.h"
#include "fabric/log/states.h"
#include "fabric/ring/attach.h"
#include "fabric/ring/dial.h"
#include "fabric/ring/encrypted.h"
#include "fabric/ring/pass.h"
#include "fabric/ring/private.h"
#include "fabric/log/txn.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/rotate.h"
#include "shm/kernel/packet.h"

static_assert(PETAL_BATCH_MAX <= PETAL_TXN_ACKS_MAX &&
		      PETAL_OUTPUTS_MAX <= PETAL_TXN_PUTS_MAX,
	      "what a worker forwards at once is one TXN");

/* How long a program sleeps before it asks whether the node is alive. */
#define ALIVE_NS PETAL_MS(10)

static int map_memory(struct petal_ring *ring, int fd)
{
	int err = petal_log_attach(fd, ring->owner, &ring->log);

	if (err < 0)
		return err;
	/* A petald before 0.5.0 leaves this mark 0, and a client has sent it no hello. */
	if (petal_load(&petal_lifecycle_marks(&ring->log)->origin,
		       PETAL_RELAXED) == 0) {
		petal_log_close(&ring->log);
		return node_refuse_old(ring->node);
	}
	err = petal_segment_attach_first(fd, false, PETAL_LOG_MAPPED_BYTES,
					 &ring->shown);
	if (err == 0) {
		err = petal_segment_rotate(&ring->shown,
					   ring->log.geometry.data_bytes,
					   petal_states_rotation(&ring->log));
		if (err < 0)
			petal_segment_close(&ring->shown);
	}
	if (err < 0)
		petal_log_close(&ring->log);
	else
		ring_copies_open(ring);
	return err;
}

static int mapped(struct petal_ring *ring, json_t *answer, int segment_fd)
{
	ring->owner =
		(uint32_t)json_integer_value(json_object_get(answer, "owner"));
	ring->session = (uint64_t)json_integer_value(
		json_object_get(answer, "session"));
	ring->loss_epoch = (uint32_t)json_integer_value(
		json_object_get(answer, "loss_epoch"));
	ring->loss_lsn = (uint64_t)json_integer_value(
		json_object_get(answer, "loss_lsn"));
	ring->degraded_epoch = (uint32_t)json_integer_value(
		json_object_get(answer, "degraded_epoch"));
	if (ring->owner == 0 || segment_fd < 0 || ring->bell_fd < 0 ||
	    ring->signal_fd < 0)
		return -PETAL_ECORRUPT;
	return map_memory(ring, segment_fd);
}

int petal_ring_enter(struct petal_node *node, const char *name,
		     struct json_t *answer, int fds[3],
		     struct petal_ring *ret_ring)
{
	struct petal_ring ring = { .node = node };
	int err;

	snprintf(ring.name, sizeof(ring.name), "%s", name);
	ring.bell_fd = fds[1];
	ring.signal_fd = fds[2];
	err = mapped(&ring, answer, fds[0]);
	for (unsigned i = 0; i < 3; i++) {
		if (fds[i] >= 0 && (i == 0 || err < 0))
			close(fds[i]);
		fds[i] = -1;
	}
	/*
	 * Each ring has the same session numbers, and messages of many rings
	 * may have one trace. So the seed also has the time.
	 */
	ring.span_seed = petal_mix(ring.session) ^ petal_trace_now_ns();
	if (err == 0)
		*ret_ring = ring;
	return err;
}

/* Whether the node has not renewed its time, because it is stopped or dead. */
static bool node_is_silent(const struct petal_ring *ring)
{
	uint64_t alive_ns =
		petal_load(&ring->log.marks->alive_ns, PETAL_RELAXED);

	return alive_ns != 0 && petal_clock_now_ns() > alive_ns;
}

struct json_t *petal_ring_unmap(struct petal_ring *ring, bool is_final)
{
	json_t *request = json_pack("{s:s, s:s, s:I, s:I, s:b}", "op",
				    "ring-close", "name", ring->name, "ring",
				    (json_int_t)ring->log.geometry.ring,
				    "session", (json_int_t)ring->session,
				    "final", is_final);

	ring_copies_close(ring);
	petal_segment_close(&ring->shown);
	petal_log_close(&ring->log);
	close(ring->bell_fd);
	close(ring->signal_fd);
	return request;
}

static void local_close(struct petal_ring *ring)
{
	bool is_silent = node_is_silent(ring);
	json_t *request = petal_ring_unmap(ring, true);
	json_t *answer;

	/*
	 * If the node is gone, so is our owner number. A stopped node reads the
	 * message later.
	 */
	if (is_silent)
		petal_node_tell(ring->node, request);
	else if (petal_node_request(ring->node, request, NULL, 0, &answer) == 0)
		json_decref(answer);
	json_decref(request);
}

void petal_ring_close(struct petal_ring *ring)
{
	ring_operations(ring)->close(ring);
}

static int find_queue(const struct petal_ring *ring, const char *name)
{
	for (unsigned i = 0; i < ring->log.geometry.queue_count; i++) {
		if (strcmp(ring->log.queues[i].name, name) == 0)
			return (int)i + 1;
	}
	return -ENOENT;
}

int petal_ring_queue(const struct petal_ring *ring, const char *name)
{
	if (ring->far != NULL && find_queue(ring, name) < 0)
		ring_far(ring)->refresh((struct petal_ring *)ring);
	return find_queue(ring, name);
}

/*
 * Whether the node has ended or stopped. This poll() reports only the end of
 * the socket, and not a late answer.
 */
static bool local_is_lost(const struct petal_ring *ring)
{
	struct pollfd node = { .fd = ring->node->fd };

	return poll(&node, 1, 0) == 1 || node_is_silent(ring);
}

static int state_of(const struct petal_ring *ring)
{
	return petal_load(&ring->log.marks->state, PETAL_RELAXED) ==
			       PETAL_LOG_OPEN
		       ? 0
		       : -PETAL_EUNKNOWN;
}

static int local_look(const struct petal_ring *ring)
{
	return local_is_lost(ring) ? -PETAL_EUNKNOWN : state_of(ring);
}

int petal_ring_look(const struct petal_ring *ring)
{
	return ring_operations(ring)->look(ring);
}

/*
 * Notes that the ring is lost. Another node may be handing out the same
 * messages now. Without this note, a later call could still take one here,
 * until the last tenure ends.
 */
static int find_over(struct petal_ring *ring)
{
	ring->is_over = true;
	return -PETAL_EUNKNOWN;
}

int ring_sleep(struct petal_ring *ring, struct petal_doorbell *bell,
	       uint32_t seen, uint64_t deadline_ns)
{
	uint64_t now_ns = petal_clock_now_ns();
	uint64_t until_ns = now_ns + ALIVE_NS;
	bool is_late;

	if (state_of(ring) < 0)
		return find_over(ring);
	if (now_ns >= deadline_ns)
		return -ETIMEDOUT;
	if (until_ns > deadline_ns)
		until_ns = deadline_ns;
	petal_ring_heartbeat(ring);
	is_late = petal_doorbell_wait(bell, seen, until_ns) == 1;
	/*
	 * Without membarrier(2), each sleep ends early for another look, and
	 * never by its time. So the node is checked each time.
	 */
	is_late |= petal_load(&petal_doorbell_recheck, PETAL_RELAXED) != 0;
	return is_late && local_is_lost(ring) ? find_over(ring) : 0;
}

/* Publishing. */

static uint32_t record_length_max(const struct petal_ring *ring)
{
	return ring->log.ring.length_max - PETAL_RECORD_ENVELOPE_BYTES;
}

uint32_t petal_ring_length_max(const struct petal_ring *ring)
{
	return record_length_max(ring) - RING_PASS_BYTES;
}

static uint64_t accepted_sequence(const struct petal_ring *ring)
{
	/* [OUTCOME] All outcomes up to this sequence can be read. */
	return petal_load(&ring->log.owners[ring->owner].accepted_sequence,
			  PETAL_ACQUIRE(OUTCOME));
}

/* Without room, asks the primary for a compaction or a turn: see fabric/log/backpressure.h. */
static int claim_or_ask(struct petal_ring *ring,
			const struct petal_room_need *need, uint64_t limit,
			struct petal_mpsc_claim *claim)
{
	struct petal_log_marks *marks = ring->log.marks;
	int err = petal_mpsc_claim_within(
		&ring->log.ring, need->length + PETAL_RECORD_ENVELOPE_BYTES,
		limit, claim);

	if (err != -EAGAIN || limit == 0)
		return err;
	petal_store(&marks->lacks_memory, 1, PETAL_RELAXED);
	if (need->input_count > 0 &&
	    petal_load(&marks->keeps_reserve, PETAL_RELAXED) == 0)
		petal_room_ask(&ring->log, ring->owner, &need->inputs[0]);
	ring_wake_node(ring);
	return err;
}

static int claim_for(struct petal_ring *ring,
		     const struct petal_room_need *need,
		     struct petal_mpsc_claim *claim)
{
	const bool is_new_work = petal_room_is_new_work(need);
	uint32_t with_new_work = is_new_work ? need->queues : 0;
	uint32_t length = need->length + PETAL_RECORD_ENVELOPE_BYTES;
	int err = ring_check_leases(ring, need->inputs,
				    need->is_note ? 0 : need->input_count);
	uint64_t limit;

	if (err == 0)
		err = state_of(ring);
	if (err < 0)
		return err;
	if (ring->claimed)
		return -EBUSY;
	if (need->length > record_length_max(ring))
		return -EMSGSIZE;
	if (ring->sequence - accepted_sequence(ring) >= PETAL_LOG_WINDOW)
		return -EAGAIN;
	if (!ring->ignores_limits && is_new_work &&
	    petal_room_wants_turn(&ring->log, need->put_bytes)) {
		ring_wake_node(ring);
		return -EAGAIN;
	}
	if (!ring->ignores_limits &&
	    (petal_room_is_closed(&ring->log, with_new_work) ||
	     !petal_room_journals_take(&ring->log, need) ||
	     (!is_new_work && !petal_room_limits_take(&ring->log, need))))
		return -EAGAIN;
	limit = ring->ignores_limits
			? ring->log.geometry.data_bytes
			: petal_room_limit(&ring->log, ring->owner, need);
	/* A ring also grows for a result, or spills for it. */
	if (!is_new_work && limit == 0 &&
	    (petal_size_full(&ring->log) != 0 ||
	     petal_room_spills(&ring->log)) &&
	    petal_room_want(&ring->log))
		ring_wake_node(ring);
	if (!is_new_work)
		return claim_or_ask(ring, need, limit, claim);
	err = petal_mpsc_claim_within(&ring->log.ring, length, limit, claim);
	if (err != -EAGAIN || (with_new_work == 0 && !need->has_states))
		return err;
	if (petal_room_want(&ring->log))
		ring_wake_node(ring);
	if (limit != 0)
		limit = petal_room_own_limit(&ring->log, with_new_work, length);
	return claim_or_ask(ring, need, limit, claim);
}

static uint8_t *payload_of(const struct petal_mpsc_claim *claim)
{
	return (uint8_t *)claim->record + PETAL_RECORD_DURABLE_BYTES;
}

/* Completes the header, hands the record over, and wakes the node. */
static int publish(struct petal_ring *ring,
		   const struct petal_mpsc_claim *claim, uint32_t type,
		   uint32_t queue, uint32_t length, uint32_t flags,
		   struct petal_ring_ticket *ret_ticket)
{
	struct petal_record_durable *record = (void *)claim->record;
	int err;

	record->record.type = type;
	record->queue = queue;
	record->session = ring->session;
	record->sequence = ring->sequence + 1;
	record->flags = flags | (ring->waits_for >= PETAL_LEVEL_DISK2
					 ? PETAL_LOG_FLAG_DISK
					 : 0);
	record->payload_crc = petal_record_payload_crc(
		record, length + PETAL_RECORD_ENVELOPE_BYTES);
	err = petal_mpsc_publish(&ring->log.ring, claim);
	if (err < 0)
		return err;
	ring->sequence++;
	ret_ticket->sequence = ring->sequence;
	ret_ticket->end_pos = claim->end;
	if (!ring->wakes_later)
		ring_tell_published(ring);
	return 0;
}

int petal_ring_outcome(struct petal_ring *ring, uint64_t sequence,
		       uint64_t *ret_lsn)
{
	uint64_t accepted;
	int64_t lsn;

	if (ring->far != NULL)
		return ring_far(ring)->outcome(ring, sequence, ret_lsn);
	accepted = accepted_sequence(ring);
	if (sequence > accepted)
		return 1;
	if (accepted - sequence >= PETAL_LOG_WINDOW)
		return -ENODATA;
	lsn = (int64_t)petal_load(
		&ring->log.owners[ring->owner]
			 .outcomes[sequence % PETAL_LOG_WINDOW]
			 .lsn,
		PETAL_RELAXED);
	/*
	 * Meanwhile a newer record of this program may have used the same
	 * place.
	 */
	if (accepted_sequence(ring) - sequence >= PETAL_LOG_WINDOW)
		return -ENODATA;
	if (lsn < 0)
		return lsn < INT_MIN ? -PETAL_ECORRUPT : (int)lsn;
	*ret_lsn = (uint64_t)lsn;
	return 0;
}

/* Returns whether a degraded ring has kept less than the caller asked for. */
static int promised(const struct petal_ring *ring, uint64_t pos,
		    enum petal_level level)
{
	return ring_awaited(ring, level) != level &&
			       petal_load(&ring->log.marks->level_pos[level],
					  PETAL_RELAXED) < pos
		       ? PETAL_RING_DEGRADED
		       : 0;
}

/*
 * Returns 0 and the lsn if the level is reached; 1 if not yet; or the refusal.
 */
static int reached(struct petal_ring *ring,
		   const struct petal_ring_ticket *ticket,
		   enum petal_level level, uint64_t *lsn)
{
	/* [MARK] The outcomes before this position can be read. */
	uint64_t mark = petal_load(&ring->log.marks->level_pos[level],
				   PETAL_ACQUIRE(MARK));
	int outcome = petal_ring_outcome(ring, ticket->sequence, lsn);

	if (outcome != 0)
		return outcome;
	return mark >= ticket->end_pos ? 0 : 1;
}

static struct petal_doorbell *own_bell(const struct petal_ring *ring)
{
	return &ring->log.owners[ring->owner].bell;
}

static uint32_t local_arm(const struct petal_ring *ring, uint64_t pos,
			  enum petal_level level)
{
	return petal_owner_arm(&ring->log.owners[ring->owner], pos, level);
}

int petal_ring_wait(struct petal_ring *ring,
		    const struct petal_ring_ticket *ticket,
		    enum petal_level level, uint64_t deadline_ns,
		    uint64_t *ret_lsn)
{
	enum petal_level least;
	uint64_t lsn = 0;
	uint32_t seen;
	int err;

	if (level == PETAL_LEVEL_HELD && ring->far == NULL) {
		if (!ring_is_held(ring, ticket->end_pos))
			level = PETAL_LEVEL_LOCAL;
		/* Memory that no petald holds any more keeps no record. */
		if (state_of(ring) < 0 || node_is_silent(ring))
			return find_over(ring);
	}
	level = ring_level(ring, level);
	if ((unsigned)level >= PETAL_LEVEL_COUNT)
		return -EINVAL;
	ring->waits_for = level;
	if (ring->far != NULL)
		return ring_far(ring)->wait(ring, ticket->sequence, level,
					    deadline_ns, ret_lsn);
	least = ring_awaited(ring, level);
	err = level == PETAL_LEVEL_NONE ? 0
					: reached(ring, ticket, least, &lsn);
	if (err == 1)
		ring_look_begin(ring);
	while (err == 1 && ring_looks(ring, deadline_ns))
		err = reached(ring, ticket, least, &lsn);
	while (err == 1) {
		seen = local_arm(ring, ticket->end_pos, least);
		err = reached(ring, ticket, least, &lsn);
		if (err != 1)
			break;
		err = ring_sleep(ring, own_bell(ring), seen, deadline_ns);
		if (err == 0)
			err = reached(ring, ticket, least, &lsn);
	}
	if (err == 0 && ret_lsn != NULL)
		*ret_lsn = lsn;
	return err == 0 ? promised(ring, ticket->end_pos, level) : err;
}

static int wait_pos(struct petal_ring *ring, uint64_t pos,
		    enum petal_level level, uint64_t deadline_ns)
{
	enum petal_level least = ring_awaited(ring, level);
	struct petal_u64 *mark = &ring->log.marks->level_pos[least];
	uint32_t seen;
	int err = 0;

	while (err == 0 && petal_load(mark, PETAL_RELAXED) < pos) {
		seen = local_arm(ring, pos, least);
		if (petal_load(mark, PETAL_RELAXED) >= pos)
			break;
		err = ring_sleep(ring, own_bell(ring), seen, deadline_ns);
	}
	return err == 0 ? promised(ring, pos, level) : err;
}

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/*
 * The owner of the earlier session may have died, and the node is about to
 * notice.
 */
static const struct timespec ask_pause = { .tv_nsec = (long)PETAL_MS(1) };

struct outcome {
	uint64_t lsn;
	uint64_t pos;
};

/*
 * Asks the node for an outcome. Returns 0; 1 if it is not decided; or an error.
 */
static int ask(struct petal_ring *ring, uint64_t session, uint64_t sequence,
	       struct outcome *ret_outcome)
{
	json_t *request = json_pack("{s:s, s:s, s:I, s:I}", "op", "outcome",
				    "name", ring->name, "session",
				    (json_int_t)session, "sequence",
				    (json_int_t)sequence);
	json_t *answer;
	bool decided;
	int err = petal_node_request(ring->node, request, NULL, 0, &answer);

	json_decref(request);
	/* The node is gone, or another one has become the primary. */
	if (err == -EPIPE || err == -PETAL_ENOTPRIMARY)
		return -PETAL_EUNKNOWN;
	if (err < 0)
		return err;
	decided = json_is_true(json_object_get(answer, "decided"));
	ret_outcome->lsn = number_of(answer, "lsn");
	ret_outcome->pos = number_of(answer, "pos");
	json_decref(answer);
	return decided ? 0 : 1;
}

static int local_outcome(struct petal_ring *ring, uint64_t session,
			 uint64_t sequence, enum petal_level level,
			 uint64_t deadline_ns, uint64_t *ret_lsn)
{
	struct outcome outcome;
	int err = ask(ring, session, sequence, &outcome);

	/*
	 * The node can say "not in the ring" only when the end of the old epoch
	 * is on two disks.
	 */
	if (err == 1 &&
	    PETAL_SESSION_EPOCH(session) < PETAL_SESSION_EPOCH(ring->session)) {
		err = wait_pos(ring, outcome.pos, PETAL_LEVEL_DISK2,
			       deadline_ns);
		if (err == 0)
			err = ask(ring, session, sequence, &outcome);
	}
	while (err == 1 && petal_clock_now_ns() < deadline_ns) {
		nanosleep(&ask_pause, NULL);
		err = ask(ring, session, sequence, &outcome);
	}
	if (err != 0)
		return err;
	/*
	 * The record is in this log. It has reached the level when everything
	 * up to this position has.
	 */
	if (level != PETAL_LEVEL_NONE)
		err = wait_pos(ring, outcome.pos, level, deadline_ns);
	if (err >= 0 && ret_lsn != NULL)
		*ret_lsn = outcome.lsn;
	return err;
}

int petal_producer_outcome(struct petal_ring *ring, uint64_t session,
			   uint64_t sequence, enum petal_level level,
			   uint64_t deadline_ns, uint64_t *ret_lsn)
{
	if (level == PETAL_LEVEL_HELD)
		level = PETAL_LEVEL_LOCAL;
	if ((unsigned)level >= PETAL_LEVEL_COUNT || session > INT64_MAX ||
	    sequence > INT64_MAX)
		return -EINVAL;
	if ((session & RING_FAR_SESSION) != 0)
		return session == ring->session
			       ? ring_far(ring)->wait(ring, sequence,
						      MAX(level,
							  PETAL_LEVEL_LOCAL),
						      deadline_ns, ret_lsn)
			       : -ENODATA;
	return ring_operations(ring)->outcome(ring, session, sequence, level,
					      deadline_ns, ret_lsn);
}

/* Claims room, and waits for it if there is none. */
static int claim_until(struct petal_ring *ring,
		       const struct petal_room_need *need, uint64_t deadline_ns,
		       struct petal_mpsc_claim *room)
{
	struct petal_doorbell *bell = &ring->log.marks->bell;
	uint32_t seen;
	int err = claim_for(ring, need, room);

	while (err == -EAGAIN && deadline_ns != 0) {
		seen = petal_doorbell_arm(bell);
		err = claim_for(ring, need, room);
		if (err != -EAGAIN)
			break;
		err = ring_sleep(ring, bell, seen, deadline_ns);
		err = err == 0 ? -EAGAIN : err;
	}
	return err == -ETIMEDOUT ? -EAGAIN : err;
}

static uint32_t bit_of(uint32_t queue)
{
	return queue == 0 ? 0 : UINT32_C(1) << (queue - 1) % 32;
}

int petal_ring_claim(struct petal_ring *ring, uint32_t queue, uint32_t length,
		     uint64_t deadline_ns, struct petal_ring_claim *ret_claim)
{
	struct petal_ring_claim claim = { .length = length, .queue = queue };
	int err;

	if (queue > ring->log.geometry.queue_count)
		return -EINVAL;
	if (length > petal_ring_length_max(ring))
		return -EMSGSIZE;
	if (ring->far != NULL) {
		err = ring_far(ring)->claim(ring, length, deadline_ns,
					    &claim.payload);
	} else {
		const struct petal_room_need need = {
			.length = length,
			.queues = bit_of(queue),
			.put_bytes = petal_room_put_bytes(length),
		};

		err = claim_until(ring, &need, deadline_ns, &claim.room);
		if (err == 0)
			claim.payload = payload_of(&claim.room);
	}
	if (err < 0)
		return err;
	ring->claimed = true;
	*ret_claim = claim;
	return 0;
}

static int put_far(struct petal_ring *ring, uint32_t queue, const void *bytes,
		   uint32_t length, uint64_t deadline_ns,
		   struct petal_ring_ticket *ret_ticket)
{
	const struct petal_output message = {
		.queue = queue,
		.length = length,
		.bytes = bytes,
	};

	return ring_far(ring)->pass(ring, NULL, 0, &message, 1, deadline_ns,
				    ret_ticket);
}

int petal_ring_commit(struct petal_ring *ring,
		      const struct petal_ring_claim *claim,
		      struct petal_ring_ticket *ret_ticket)
{
	ring->claimed = false;
	if (ring->far != NULL)
		return put_far(ring, claim->queue, claim->payload,
			       claim->length, 0, ret_ticket);
	if (claim->queue == RING_CLAIM_TXN)
		return publish(ring, &claim->room, PETAL_RECORD_TYPE_TXN, 0,
			       claim->length, 0, ret_ticket);
	if (ring_admit(ring, claim->queue, claim->payload, claim->length) < 0) {
		/* The other members get the bytes of an aborted record, too. */
		memset(claim->payload, 0, claim->length);
		petal_ring_abort(ring, claim);
		return -ENOKEY;
	}
	return publish(ring, &claim->room, 0, claim->queue, claim->length, 0,
		       ret_ticket);
}

void petal_ring_abort(struct petal_ring *ring,
		      const struct petal_ring_claim *claim)
{
	ring->claimed = false;
	if (ring->far != NULL)
		return;
	/* If the claim was taken away, nothing is left to give up. */
	petal_mpsc_abort(&ring->log.ring, &claim->room);
	ring_wake_node(ring);
}

int petal_ring_publish_until(struct petal_ring *ring, uint32_t queue,
			     const void *bytes, uint32_t length,
			     uint64_t deadline_ns,
			     struct petal_ring_ticket *ret_ticket)
{
	struct petal_ring_claim claim;
	int err;

	if (ring->far != NULL)
		return put_far(ring, queue, bytes, length, deadline_ns,
			       ret_ticket);
	err = petal_ring_claim(ring, queue, length, deadline_ns, &claim);
	if (err < 0)
		return err;
	memcpy(claim.payload, bytes, length);
	return petal_ring_commit(ring, &claim, ret_ticket);
}

int petal_ring_pass(struct petal_ring *ring, const struct petal_message *inputs,
		    unsigned input_count, const struct petal_output *outputs,
		    unsigned output_count, uint64_t deadline_ns,
		    struct petal_ring_ticket *ret_ticket)
{
	if (ring->far != NULL)
		return ring_far(ring)->pass(ring, inputs, input_count, outputs,
					    output_count, deadline_ns,
					    ret_ticket);
	return petal_ring_pass_with(ring, inputs, input_count, outputs,
				    output_count, NULL, 0, 0, deadline_ns,
				    ret_ticket);
}

int petal_ring_note(struct petal_ring *ring,
		    const struct petal_message *messages, unsigned count,
		    bool is_release, uint64_t silent_ns, uint64_t *ret_end_pos)
{
	const struct petal_room_need need = {
		.length = petal_lasting_note_bytes(count),
		.inputs = messages,
		.input_count =
			messages[0].index == PETAL_LASTING_TENANT ? 0 : count,
		.is_note = true,
		.keeps_leases = !is_release,
	};
	struct petal_mpsc_claim room;
	int err = claim_for(ring, &need, &room);

	if (err == 0)
		err = petal_lasting_note(&ring->log, &room, messages, count,
					 silent_ns);
	if (err != 0)
		return err;
	*ret_end_pos = room.end;
	ring_wake_node(ring);
	return 0;
}

/* In a queue with states, a delayed message becomes a timer: see fabric/client/local/states.c. */
static bool is_timer(const struct petal_ring *ring,
		     const struct petal_output *output)
{
	return output->after_ns != 0 &&
	       petal_states_has(&ring->log, output->queue);
}

/* Returns the queue that a message will reach, which for the outbox is in its head. */
static uint32_t final_queue(const struct petal_ring *ring,
			    const struct petal_output *output, uint32_t flags)
{
	if ((flags & PETAL_OUTBOX_DIVERTED_FLAG) != 0 &&
	    petal_outbox_is(&ring->log, output->queue))
		return *(const uint8_t *)output->bytes;
	return output->queue & ~PETAL_TXN_TIMER;
}

int petal_ring_pass_with(struct petal_ring *ring,
			 const struct petal_message *inputs,
			 unsigned input_count,
			 const struct petal_output *outputs,
			 unsigned output_count, const void *trailer,
			 uint32_t trailer_bytes, uint32_t flags,
			 uint64_t deadline_ns,
			 struct petal_ring_ticket *ret_ticket)
{
	struct petal_room_need need = {
		.inputs = inputs,
		.input_count = input_count,
		.is_parcel = (flags & PETAL_OUTBOX_PARCEL_FLAG) != 0,
	};
	struct petal_output marked[PETAL_TXN_PUTS_MAX];
	struct petal_mpsc_claim room;
	int err;

	if (output_count > PETAL_TXN_PUTS_MAX)
		return -EMSGSIZE;
	for (unsigned i = 0; i < output_count; i++) {
		if ((outputs[i].queue & PETAL_TXN_TIMER) != 0)
			return -EINVAL;
		if (!is_timer(ring, &outputs[i]))
			continue;
		if (outputs[i].key == 0)
			return -EINVAL;
		if (outputs != marked)
			outputs = memcpy(marked, outputs,
					 output_count * sizeof(*outputs));
		marked[i].queue |= PETAL_TXN_TIMER;
	}
	err = petal_txn_bytes(input_count, outputs, output_count, &need.length);
	if (err < 0)
		return err;
	for (unsigned i = 0; i < output_count; i++) {
		/* States have a budget of their own. */
		if (petal_output_queue(&outputs[i]) != outputs[i].queue) {
			need.has_states = true;
			continue;
		}
		/* The messages of a parcel are confirmed already. */
		if (!need.is_parcel &&
		    ring_admit(ring, outputs[i].queue & ~PETAL_TXN_TIMER,
			       outputs[i].bytes, outputs[i].length) < 0)
			return -ENOKEY;
		need.queues |= bit_of(final_queue(ring, &outputs[i], flags));
		need.put_bytes += petal_room_put_bytes(outputs[i].length);
	}
	need.length += trailer_bytes;
	err = deadline_ns == 0 ? claim_for(ring, &need, &room)
			       : claim_until(ring, &need, deadline_ns, &room);
	if (err < 0)
		return err;
	petal_txn_write(payload_of(&room), inputs, input_count, outputs,
			output_count,
			petal_txn_number(ring->span_seed, ring->sequence + 1));
	if (trailer_bytes > 0)
		memcpy(payload_of(&room) + need.length - trailer_bytes, trailer,
		       trailer_bytes);
	flags &= ~(PETAL_OUTBOX_PARCEL_FLAG | PETAL_OUTBOX_DIVERTED_FLAG);
	return publish(ring, &room, PETAL_RECORD_TYPE_TXN, 0, need.length,
		       flags, ret_ticket);
}

int petal_ring_put(struct petal_ring *ring, const struct petal_output *output,
		   uint64_t deadline_ns, struct petal_ring_ticket *ret_ticket)
{
	if (petal_txn_is_plain(output))
		return petal_ring_publish_until(ring, output->queue,
						output->bytes, output->length,
						deadline_ns, ret_ticket);
	if (petal_output_queue(output) - 1 >= ring->log.geometry.queue_count)
		return -EINVAL;
	return petal_ring_pass(ring, NULL, 0, output, 1, deadline_ns,
			       ret_ticket);
}

int petal_ring_publish(struct petal_ring *ring, uint32_t queue,
		       const void *bytes, uint32_t length,
		       struct petal_ring_ticket *ret_ticket)
{
	return petal_ring_publish_until(ring, queue, bytes, length, 0,
					ret_ticket);
}

int petal_ring_send(struct petal_ring *ring, uint32_t queue, const void *bytes,
		    uint32_t length, enum petal_level level,
		    uint64_t deadline_ns, uint64_t *ret_lsn)
{
	struct petal_ring_ticket ticket;
	int err;

	ring->waits_for = ring_level(ring, level);
	err = petal_ring_publish_until(ring, queue, bytes, length, deadline_ns,
				       &ticket);
	if (err < 0)
		return err;
	return ring->far != NULL ? ring_far(ring)->finish(ring, false,
							  deadline_ns, ret_lsn)
				 : petal_ring_wait(ring, &ticket, level,
						   deadline_ns, ret_lsn);
}

int petal_ring_completion_fd(const struct petal_ring *ring)
{
	return ring->signal_fd;
}

static void local_signal(struct petal_ring *ring,
			 const struct petal_ring_ticket *ticket,
			 enum petal_level level)
{
	struct petal_log_owner *line = &ring->log.owners[ring->owner];
	uint64_t one = 1;

	if (petal_owner_ask(line, ring->log.marks, ticket->end_pos,
			    ring_awaited(ring, level)) &&
	    write(ring->signal_fd, &one, sizeof(one)) < 0)
		return; /* the descriptor is readable already */
}

void petal_ring_signal(struct petal_ring *ring,
		       const struct petal_ring_ticket *ticket,
		       enum petal_level level)
{
	level = ring_level(ring, level);
	ring->waits_for = level;
	ring_operations(ring)->signal(ring, ticket, level);
}

const struct ring_operations ring_local_operations = {
	.close = local_close,
	.look = local_look,
	.signal = local_signal,
	.outcome = local_outcome,
	.await = ring_local_await,
	.release = ring_local_release,
	.extend = ring_local_extend,
	.own = ring_local_own,
	.depths = ring_local_depths,
};

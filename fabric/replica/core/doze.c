/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/doze.h"

#include <errno.h>
#include <string.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/message.h"

static int tell(const struct daemon_ring *ring, unsigned member,
		enum message_type type)
{
	const struct message_doze message = {
		.head = { MESSAGE_MAGIC, MESSAGE_VERSION, (uint16_t)type },
		.ring = ring->config.id,
		.epoch = ring->config.epoch,
	};
	struct replica *d = ring->daemon;

	return d->world.wire.send(d->wire, ring->config.members[member],
				  &message, sizeof(message));
}

static unsigned primary_of(const struct daemon_ring *ring)
{
	return (unsigned)petal_ring_config_member(&ring->config,
						  ring->config.primary);
}

int replica_doze_end(struct daemon_ring *ring, unsigned member)
{
	enum daemon_doze *doze = &ring->members[member].doze;
	bool leads = ring->role == DAEMON_PRIMARY;

	ring->doze_ns = ring->daemon->now_ns + DAEMON_DOZE_NS;
	if (leads ? *doze == DAEMON_DOZE_NONE : *doze != DAEMON_DOZE_AGREED)
		return 0;
	if (*doze == DAEMON_DOZE_ASKED || tell(ring, member, MESSAGE_WAKE) < 0)
		return -EAGAIN;
	*doze = leads ? DAEMON_DOZE_NONE : DAEMON_DOZE_STIRRED;
	return 0;
}

void replica_doze_ask(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		enum daemon_doze *doze = &ring->members[i].doze;

		if (i != ring->self &&
		    ring->primary.replication.members[i].attached &&
		    (*doze == DAEMON_DOZE_NONE ||
		     *doze == DAEMON_DOZE_STIRRED) &&
		    tell(ring, i, MESSAGE_REST) == 0)
			*doze = DAEMON_DOZE_ASKED;
	}
}

/* Frees the memory outside the kept records, unless the journal still has to read there. */
static void give_back(struct daemon_ring *ring)
{
	const struct petal_backup *b = &ring->backup;

	if (b->started && petal_log_is_sparse(b->log) && !b->journal_busy &&
	    !b->journal_frozen && !petal_renewal_goes_on(&b->renewal) &&
	    b->disk_pos == b->cursor.pos && b->told_trim_pos == b->trim_pos) {
		petal_log_clear(b->log, b->cursor.pos,
				b->trim_pos + b->log->geometry.data_bytes);
		ring->cleared_pos = b->trim_pos;
	}
}

bool replica_doze_is_asked(const struct daemon_ring *ring)
{
	return ring->members[primary_of(ring)].doze == DAEMON_DOZE_ASKED;
}

void replica_doze_answer(struct daemon_ring *ring)
{
	unsigned primary = primary_of(ring);

	if (ring->members[primary].doze != DAEMON_DOZE_ASKED)
		return;
	give_back(ring);
	if (tell(ring, primary, MESSAGE_REST) == 0)
		ring->members[primary].doze = DAEMON_DOZE_AGREED;
}

bool replica_doze_is_agreed(const struct daemon_ring *ring)
{
	if (ring->role != DAEMON_PRIMARY)
		return ring->role == DAEMON_BACKUP &&
		       ring->members[primary_of(ring)].doze >=
			       DAEMON_DOZE_AGREED;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (i != ring->self &&
		    ring->daemon->peers[ring->config.members[i]].up &&
		    ring->members[i].doze != DAEMON_DOZE_AGREED)
			return false;
	}
	return true;
}

bool replica_doze_heard(struct replica *d, uint32_t peer, const void *bytes,
			uint32_t length)
{
	struct message_doze message;
	struct daemon_ring *ring;
	enum daemon_doze *doze;
	bool rests;
	int i;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	ring = replica_awake_find(d, message.ring);
	i = ring == NULL || ring->config.epoch != message.epoch
		    ? -ENOENT
		    : petal_ring_config_member(&ring->config, peer);
	if (i < 0)
		return true;
	doze = &ring->members[i].doze;
	rests = message.head.type == MESSAGE_REST;
	if (ring->role != DAEMON_PRIMARY)
		*doze = rests ? DAEMON_DOZE_ASKED : DAEMON_DOZE_NONE;
	else if (rests && *doze == DAEMON_DOZE_ASKED)
		*doze = DAEMON_DOZE_AGREED;
	else if (!rests && *doze == DAEMON_DOZE_AGREED)
		*doze = DAEMON_DOZE_STIRRED;
	if (!rests)
		ring->doze_ns = d->now_ns + DAEMON_DOZE_NS;
	return true;
}

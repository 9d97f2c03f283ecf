/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages of a link come in their order; one-sided writes in any, and in
 * pieces, read from their source when they land. A cut ends all of a link at
 * once, on both sides, and each side is told.
 */
#include "tests/sim/heirs_private.h"

/* ---- the wire ---- */

struct message *heirs_send(struct heirs *h, unsigned from, unsigned to,
			   enum message_type type, uint32_t epoch)
{
	struct link *link = &h->links[from][to];
	struct message *message;

	if (!link->up || link->count == LINKS)
		return NULL;
	message = &link->at[(link->first + link->count++) % LINKS];
	memset(message, 0, sizeof(*message));
	message->type = type;
	message->epoch = epoch;
	return message;
}

static void on_offer(struct heirs *h, struct slot *s, unsigned from,
		     const struct message *m)
{
	struct petal_record_cursor start;
	struct message *message;
	bool exact;

	if (s->ring->role != DAEMON_PRIMARY || s->config.epoch != m->epoch ||
	    (s->ring->primary.members[from].attached &&
	     !s->ring->primary.members[from].waiting) ||
	    s->ring->primary.deposed)
		return;
	s->keys[from] = m->generation;
	petal_primary_join(&s->ring->primary, from, &m->at,
			   h->members[from].inc == s->config.incs[from],
			   m->exact, m->whole, &start, &exact);
	message = heirs_send(h, s->member, from, START, m->epoch);
	if (message == NULL) {
		petal_primary_leave(&s->ring->primary, from);
		return;
	}
	message->generation = s->generation;
	message->exact = exact;
	message->at = start;
	message->offered = m->at;
	message->whole_pos = s->ring->primary.members[from].joined_pos;
	message->sessions = s->ring->primary.sessions;
	/* petald sends a CALL before, with its value of the registry. */
	message->has_all = s->has_all || !s->config.recovering;
}

static void on_start(struct slot *s, unsigned from, const struct message *m)
{
	if (s->ring->role != DAEMON_BACKUP || s->config.epoch != m->epoch ||
	    s->config.primary != from || s->ring->backup.fenced ||
	    s->ring->backup.started)
		return;
	s->has_all |= m->has_all;
	/* An older offer's answer. */
	if (m->offered.pos != s->ring->backup.cursor.pos ||
	    m->offered.crc != s->ring->backup.cursor.crc)
		return;
	s->keys[from] = m->generation;
	petal_backup_start(&s->ring->backup, &m->at, m->whole_pos,
			   m->exact ? NULL : &m->sessions);
}

static void on_message(struct heirs *h, unsigned from, unsigned to,
		       const struct message *m)
{
	struct slot *s = h->members[to].current;

	if (s == NULL)
		return;
	switch (m->type) {
	case OFFER:
		on_offer(h, s, from, m);
		break;
	case START:
		on_start(s, from, m);
		break;
	case SUSPECT:
		/* Of itself: it is there, and another process. */
		if (from == s->config.primary && m->epoch == s->config.epoch)
			s->lost_epoch = m->epoch;
		if (m->epoch == s->config.epoch)
			petal_failover_mute(&s->failover, from, !m->counts);
		petal_failover_heard(&s->failover, from, m->epoch,
				     heirs_voice(h, s, from), &m->at,
				     h->now_ns);
		break;
	case FENCE:
		heirs_answer_fence(h, to, from, m->epoch);
		break;
	case FENCED:
		heirs_fenced(h, s, from, m);
		break;
	case CALL:
		heirs_learn(h, to, &m->config);
		break;
	}
}

void heirs_deliver_message(struct heirs *h)
{
	unsigned from = (unsigned)dice(h, 3), to = (unsigned)dice(h, 3);
	struct link *link = &h->links[from][to];
	static struct message m;

	if (from == to || link->count == 0 || h->members[to].stopped)
		return;
	m = link->at[link->first % LINKS];
	link->first++;
	link->count--;
	on_message(h, from, to, &m);
}

static void flight_copy(struct flight *f, void *to, const void *from,
			uint64_t bytes)
{
	uint64_t left = f->length - f->done;

	if (bytes > left)
		bytes = left;
	memcpy((uint8_t *)to + f->done, (const uint8_t *)from + f->done, bytes);
	f->done += bytes;
}

static bool is_before(const struct flight *f, const struct flight *told)
{
	return f->used && f->kind == WRITE && !f->told &&
	       f->from_generation == told->from_generation &&
	       f->to == told->to && f->number < told->number;
}

/* A write that is told of ends after those that were not, before it. */
static void flight_end_before(struct heirs *h, const struct flight *told,
			      const struct slot *s, const struct slot *to)
{
	for (unsigned i = 0; i < FLIGHTS; i++) {
		struct flight *f = &h->flights[i];

		if (!is_before(f, told))
			continue;
		if (to != NULL && to->has_log)
			flight_copy(f, petal_log_at(&to->ring->log, f->pos),
				    petal_log_at(&s->ring->log, f->pos),
				    UINT64_MAX);
		f->used = false;
	}
}

static void flight_end(struct heirs *h, struct flight *f, bool good)
{
	struct slot *s = heirs_slot_of(h, f->from_generation);
	struct slot *to = heirs_slot_of(h, f->to_generation);

	f->used = false;
	if (f->kind == WRITE && f->told && s != NULL) {
		if (good)
			flight_end_before(h, f, s, to);
		uint64_t end_pos = good ? f->pos + f->length : 0;

		for (unsigned i = 0; i < FLIGHTS; i++) {
			const struct flight *other = &h->flights[i];

			if (other->used && other->kind == WRITE &&
			    other->from_generation == f->from_generation &&
			    other->to == f->to && other->pos < end_pos)
				end_pos = other->pos;
		}
		petal_primary_wrote(&s->ring->primary, f->to, end_pos);
		if (f->told == PETAL_TOLD_BOTH && good && to != NULL &&
		    to->ring->role == DAEMON_BACKUP)
			petal_backup_landed(&to->ring->backup);
	}
	if (f->kind == ACK && good && to != NULL &&
	    to->ring->role == DAEMON_PRIMARY &&
	    to == h->members[f->to].current && !to->ring->primary.deposed)
		HEIRS_ASSERT(h, petal_primary_acked(&to->ring->primary,
						    f->from) == 0);
}

static void fly(struct heirs *h, struct flight *f, uint64_t bytes)
{
	struct slot *s = heirs_slot_of(h, f->from_generation);
	struct slot *to = heirs_slot_of(h, f->to_generation);

	/* Bytes land although nobody runs there, and where nobody reads. */
	if (s == NULL || to == NULL || !to->has_log) {
		flight_end(h, f, false);
		return;
	}
	if (f->kind == WRITE)
		flight_copy(f, petal_log_at(&to->ring->log, f->pos),
			    petal_log_at(&s->ring->log, f->pos), bytes);
	else if (f->kind == ORDER)
		flight_copy(f, to->ring->log.orders, s->ring->log.orders,
			    bytes);
	else
		flight_copy(f, &to->ring->log.acks[f->line],
			    &s->ring->log.acks[f->line], bytes);
	if (f->done == f->length && !h->members[f->from].stopped)
		flight_end(h, f, true);
}

void heirs_fly_some(struct heirs *h)
{
	uint64_t first = dice(h, FLIGHTS);

	for (uint64_t n = 0; n < FLIGHTS; n++) {
		struct flight *f = &h->flights[(first + n) % FLIGHTS];

		if (!f->used)
			continue;
		fly(h, f, dice(h, 2) ? UINT64_MAX : 64 * (1 + dice(h, 8)));
		return;
	}
}

void heirs_cut(struct heirs *h, unsigned a, unsigned b)
{
	if (a == b || !h->links[a][b].up)
		return;
	h->links[a][b].up = h->links[b][a].up = false;
	h->links[a][b].count = h->links[b][a].count = 0;
	for (unsigned i = 0; i < FLIGHTS; i++) {
		struct flight *f = &h->flights[i];

		if (f->used && ((f->from == a && f->to == b) ||
				(f->from == b && f->to == a)))
			flight_end(h, f, false);
	}
	for (unsigned i = 0; i < HEIRS_SLOTS; i++) {
		struct slot *s = &h->slots[i];
		unsigned other = s->member == a ? b : a;

		if (s->generation == 0 || (s->member != a && s->member != b))
			continue;
		if (s->ring->role == DAEMON_PRIMARY)
			petal_primary_leave(&s->ring->primary, other);
		else if (s->ring->role == DAEMON_BACKUP &&
			 s->config.primary == other)
			petal_backup_stop(&s->ring->backup);
	}
}

void heirs_mend(struct heirs *h, unsigned a, unsigned b)
{
	if (a != b)
		h->links[a][b].up = h->links[b][a].up = true;
}

static void end_process(struct heirs *h, unsigned i, bool new_disk)
{
	struct member *m = &h->members[i];

	for (unsigned n = 0; n < HEIRS_SLOTS; n++) {
		if (h->slots[n].generation != 0 && h->slots[n].member == i)
			heirs_slot_free(&h->slots[n]);
	}
	m->current = m->kept = NULL;
	m->stopped = false;
	m->outlived = false;
	m->start_version = h->registry.version;
	h->counts->unchecked += m->daemon->promise.forgetful;
	m->checked = false;
	heirs_disk_crash(h, i, new_disk);
}

static void cut_off(struct heirs *h, unsigned i)
{
	for (unsigned n = 0; n < HEIRS_MEMBERS; n++)
		heirs_cut(h, i, n);
}

/* Its primary may count its last acknowledgement when it is gone. */
static uint64_t last_lsn(const struct heirs *h, unsigned i)
{
	const struct slot *s = h->members[i].current;
	uint64_t lsn = s != NULL && s->has_log ? heirs_end_of(s).lsn : 0;

	return lsn > h->committed_lsn ? lsn : h->committed_lsn;
}

/* The log that its keeper would call whole: see fabric/replica/keep.c. */
static struct slot *whole_log(const struct member *m)
{
	struct slot *s = m->current == NULL ? m->kept
					    : heirs_speaker_of(m->current);

	return s != NULL && (s->ring->role == DAEMON_PRIMARY ||
			     s->ring->backup.whole)
		       ? s
		       : NULL;
}

static bool may_tell(const struct slot *s)
{
	return !s->config.recovering || s->has_all;
}

/* Does as is_beyond() of fabric/replica/end.c. */
static bool is_beyond(const struct slot *s,
		      const struct petal_record_cursor *had)
{
	const struct petal_backup *backup = &s->ring->backup;

	return s->ring->role == DAEMON_BACKUP &&
	       backup->cursor.epoch == s->config.epoch &&
	       backup->cursor.epoch > had->epoch &&
	       backup->disk_pos >= backup->cursor.pos &&
	       daemon_disks_goes_on(s->ring, &backup->journaled_to);
}

/* Does as find_last() there. */
static void note_had(struct member *m)
{
	const struct slot *s = whole_log(m), *now = m->current;

	if (s != NULL && may_tell(s)) {
		m->had = heirs_end_of(s);
		m->knows_had = true;
	} else if (m->was_whole) {
		m->knows_had = false;
	}
	if (m->knows_had && now != NULL && now != s && may_tell(now) &&
	    is_beyond(now, &m->had))
		m->had = heirs_end_of(now);
	m->was_whole = false;
}

void heirs_crash(struct heirs *h, unsigned i, bool new_disk)
{
	note_had(&h->members[i]);
	/* One time in four its host goes, too, and nobody knows. That draws no dice. */
	h->members[i].knows_had &= !new_disk && h->generations % 4 != 0;
	h->members[i].forgot_lsn = last_lsn(h, i);
	cut_off(h, i);
	end_process(h, i, new_disk);
	h->members[i].inc++;
	if (new_disk && h->swarm.empties) {
		h->members[i].promise = 0;
		h->members[i].known = h->first;
	} else if (new_disk) {
		petal_promise_settle(&h->members[i].daemon->promise);
	}
	h->counts->crashes++;
	h->counts->disks += new_disk;
}

bool heirs_restart(struct heirs *h, unsigned i)
{
	struct member *m = &h->members[i];
	struct slot *s = whole_log(m);
	static struct slot left;
	struct petal_log log;

	if (s == NULL)
		return false;
	note_had(m);
	cut_off(h, i);
	if (s->ring->role == DAEMON_PRIMARY)
		petal_primary_close(&s->ring->primary);
	s->was_primary |= s->ring->role == DAEMON_PRIMARY;
	s->has_log = false;
	log = s->ring->log;
	left = *s;
	end_process(h, i, false);
	m->daemon->resumed = true;
	snprintf(m->daemon->inc, sizeof(m->daemon->inc), "%u", m->inc);
	m->kept = heirs_slot_resume(h, i, &left, &log);
	h->counts->outlived++;
	return true;
}

/* Whether a member has a say: who begins anew with another log has none. */
static bool speaks(struct heirs *h, unsigned i, bool by_memory)
{
	struct slot *s = h->members[i].current;

	if (h->members[i].kept != NULL)
		return h->registry.incs[i] == h->members[i].inc;
	if (s == NULL)
		return !by_memory && heirs_disk_speaks(h, i);
	return heirs_speaker_of(s) != NULL &&
	       (h->registry.incs[i] == h->members[i].inc ||
		(!by_memory && h->registry.disks[i] == h->members[i].disk));
}

/*
 * mem2 survives the loss of one memory: the other two must have theirs. Where
 * the power goes, two that can tell have to be left, by memory or disk.
 */
bool heirs_may_crash(struct heirs *h, unsigned i, bool new_disk)
{
	unsigned count = h->swarm.power && !new_disk && heirs_disk_speaks(h, i);

	for (unsigned n = 0; n < HEIRS_MEMBERS; n++)
		count += n != i && speaks(h, n, !h->swarm.power);
	return count >= PETAL_FAILOVER_QUORUM;
}

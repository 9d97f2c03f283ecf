/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The invariants, by the names that the protocol gives them:
 *
 *    EpochMonotone        I1   a promise never falls, and is there before FENCED
 *    OneWriter            I2   the swap that made an epoch names its primary
 *    LogMatching          I3   a committed lsn is one record, for ever
 *    Durability           I5   what a level said survives what the level names
 *    LeaderCompleteness   I6   ... also after every change of the primary
 *    FenceClosure         I8   a fenced log does not move
 *    SealOnce             I9   an epoch is sealed in one place
 *    NoAmnesiaVote        I10  who forgot has no vote
 *    Visibility           I12  what is taken was committed
 *    Dedup                I13  each number is in the log once
 *    CursorSafety         I14  what was acknowledged is not taken again
 */
#include "tests/sim/heirs_private.h"

/* ---- slots ---- */

struct heirs *heirs_current;

struct slot *heirs_slot_of(struct heirs *h, uint64_t generation)
{
	for (unsigned i = 0; generation != 0 && i < HEIRS_SLOTS; i++) {
		if (h->slots[i].generation == generation)
			return &h->slots[i];
	}
	return NULL;
}

struct slot *heirs_slot_of_ring(const struct daemon_ring *ring)
{
	return &heirs_current->slots[ring - ring->daemon->rings];
}

void heirs_slot_free(struct slot *s)
{
	if (s->has_log) {
		if (s->ring->role == DAEMON_PRIMARY)
			petal_primary_close(&s->ring->primary);
		petal_log_close(&s->ring->log);
	}
	memset(s->ring, 0, sizeof(*s->ring));
	memset(s, 0, sizeof(*s));
}

static void ring_new(struct slot *s, struct daemon_ring *ring,
		     struct replica *daemon)
{
	s->ring = ring;
	ring->used = true;
	ring->daemon = daemon;
	ring->self = s->member;
	ring->bell_fd = -1;
	ring->config.id = 1;
	ring->config.epoch = s->config.epoch;
	ring->config.data_bytes = DATA_BYTES;
	strcpy(ring->config.name, "ring");
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++)
		snprintf(ring->config.incs[i], sizeof(ring->config.incs[i]),
			 "%u", s->config.incs[i]);
}

static struct slot *slot_new(struct heirs *h, unsigned member,
			     const struct config *config)
{
	for (unsigned i = 0; i < HEIRS_SLOTS; i++) {
		struct slot *s = &h->slots[i];
		struct replica *daemon = h->members[member].daemon;

		if (s->generation != 0)
			continue;
		s->generation = ++h->generations;
		s->member = member;
		s->config = *config;
		ring_new(s, &daemon->rings[i], daemon);
		daemon->slots_end = HEIRS_SLOTS;
		petal_failover_open(&s->failover, member);
		return s;
	}
	fail_msg("no slot is left");
	return NULL;
}

static void log_open(struct slot *s, uint64_t start_pos)
{
	struct petal_log_geometry geometry = {
		.ring = 1,
		.data_bytes = DATA_BYTES,
		.epoch = s->config.epoch,
		.queue_count = heirs_current->swarm.queues,
		.start_pos = start_pos,
	};

	for (unsigned i = 0; i < geometry.queue_count; i++)
		geometry.queues[i] = (struct petal_queue_geometry){
			.name = "q",
			.id = i + 1,
			.slot_count = heirs_current->swarm.slots,
			.lease_ns = LEASE_NS,
			.known_ids = i == 0 ? 4 * WINDOW : 0,
			.follows = heirs_current->swarm.reminds ? 0 : i,
		};
	s->has_log = true;
	assert_ok(petal_log_open(&geometry, &s->ring->log));
	s->ring->log.outlives = heirs_current->swarm.keeps;
}

/* ---- ports ---- */

static struct flight *flight_new(struct slot *s, enum flight_kind kind,
				 unsigned to)
{
	struct heirs *h = heirs_current;
	unsigned under_way = 0;

	if (!h->links[s->member][to].up)
		return NULL;
	for (unsigned i = 0; i < FLIGHTS; i++)
		under_way += h->flights[i].used &&
			     h->flights[i].from_generation == s->generation &&
			     h->flights[i].to == to &&
			     h->flights[i].kind == kind;
	if (under_way >= 8)
		return NULL;
	for (unsigned i = 0; i < FLIGHTS; i++) {
		struct flight *f = &h->flights[i];

		if (f->used)
			continue;
		*f = (struct flight){ .used = true,
				      .kind = kind,
				      .from = s->member,
				      .to = to,
				      .from_generation = s->generation,
				      .to_generation = s->keys[to],
				      .length = 64 };
		return f;
	}
	return NULL;
}

static int port_write(void *self, unsigned member, uint64_t pos,
		      uint64_t length, enum petal_primary_told told)
{
	struct flight *f = flight_new(self, WRITE, member);

	if (f == NULL)
		return -EAGAIN;
	f->told = told;
	f->number = heirs_current->writes++;
	f->pos = pos;
	f->length = length;
	return 0;
}

/* A quarter of the histories have long links, which carry more writes. */
static bool port_carries_more(void *self, unsigned member, unsigned writes)
{
	(void)self;
	(void)member;
	return heirs_current->seed % 4 == 2 && writes < 12;
}

static void port_order(void *self, unsigned member)
{
	flight_new(self, ORDER, member);
}

static int port_acknowledge(void *self)
{
	struct slot *s = self;
	struct flight *f = flight_new(s, ACK, s->config.primary);

	if (f == NULL)
		return -EAGAIN;
	f->line = s->member;
	return 0;
}

/* As petald's, which may also wait a little for more of them. */
static int port_journal(void *self, const struct petal_record_cursor *from,
			const struct petal_record_cursor *to, uint64_t trim_pos)
{
	struct slot *s = self;
	bool is_primary = s->ring->role == DAEMON_PRIMARY;
	uint64_t whole_pos = is_primary ? s->ring->primary.start_pos
					: s->ring->backup.whole_pos;
	uint64_t renewed_pos = is_primary ? s->ring->primary.renewal.end_pos
					  : s->ring->backup.renewal.end_pos;

	(void)trim_pos; /* what it may forget of it: see fabric/protocol/runs.h */
	HEIRS_ASSERT(heirs_current, to->pos > from->pos);
	return daemon_disks_journal(s->ring, from, to,
				    renewed_pos > whole_pos ? renewed_pos
							    : whole_pos);
}

static void port_signal(void *self, uint32_t owner)
{
	(void)self;
	(void)owner;
}

/* Whether disks are right to tell depends on what members knew by then. */
static void note_voters(struct heirs *h, const struct config *value)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		struct member *m = &h->members[i];

		if (value->source == PETAL_RING_CONFIG_MEMORY &&
		    value->incs[i] == m->inc)
			m->voter = m->inc;
		if (h->registry.source == PETAL_RING_CONFIG_MEMORY)
			m->met = m->current != NULL &&
				 m->current->failover.outlived;
	}
}

/* The registry, which always answers its primary. */
void heirs_swap(struct heirs *h, struct slot *s, const struct config *value)
{
	if (h->registry.version != s->config.version)
		return;
	if (value->epoch != h->registry.epoch) {
		HEIRS_ASSERT(h, value->epoch == h->registry.epoch + 1);
		HEIRS_ASSERT(h, h->primary_of[value->epoch] == 0); /* I2 */
		h->primary_of[value->epoch] = (uint8_t)(value->primary + 1);
	}
	if (!value->recovering && h->registry.recovering) {
		HEIRS_ASSERT(h, h->sealed_by[value->epoch] == 0); /* I9 */
		h->sealed_by[value->epoch] = (uint32_t)value->sealed.lsn + 1;
		h->counts->epochs++;
	}
	note_voters(h, value);
	h->registry = *value;
	h->registry.version++;
}

static bool has_voter(const struct slot *s)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		if (i != s->member && s->ring->primary.members[i].attached &&
		    s->ring->primary.members[i].voter)
			return true;
	}
	return false;
}

static void port_admit(void *self, unsigned member)
{
	struct slot *s = self;
	struct config config = s->config;

	s->ring->primary.members[member].asked = false;
	/* The epoch is opened first, unless that takes more than two. */
	if (config.recovering &&
	    heirs_current->swarm.least == PETAL_LEVEL_MEM2 && has_voter(s))
		return;
	config.incs[member] = heirs_current->members[member].inc;
	heirs_swap(heirs_current, s, &config);
}

static const struct petal_primary_port primary_port = {
	.write = port_write,
	.carries_more = port_carries_more,
	.order = port_order,
	.journal = port_journal,
	.admit = port_admit,
	.signal = port_signal,
};

static void port_whole(void *self)
{
	const struct slot *s = self;

	heirs_current->members[s->member].was_whole = true;
}

static const struct petal_backup_port backup_port = {
	.acknowledge = port_acknowledge,
	.journal = port_journal,
	.whole = port_whole,
};

/* ---- epochs: what petald does ---- */

void heirs_fence(struct heirs *h, struct slot *s)
{
	if (s->ring->role == DAEMON_PRIMARY) {
		if (!s->ring->primary.deposed)
			h->counts->deposed++;
		petal_primary_depose(&s->ring->primary);
	} else if (s->ring->role == DAEMON_BACKUP) {
		petal_backup_fence(&s->ring->backup);
	}
	if (s->has_log && !s->fenced) {
		s->fenced = true;
		s->fenced_end = s->ring->role == DAEMON_PRIMARY
					? s->ring->primary.accepted
					: s->ring->backup.cursor;
	}
}

/* A disk that the registry does not name may lack what its member promised. */
static bool speaks_by_disk(const struct slot *s)
{
	return s->ring->backup.remembers &&
	       s->config.disks[s->member] ==
		       heirs_current->members[s->member].disk;
}

struct slot *heirs_speaker_of(struct slot *s)
{
	if (s->ring->role == DAEMON_PRIMARY ||
	    (s->ring->role == DAEMON_BACKUP &&
	     (s->ring->backup.whole || speaks_by_disk(s))))
		return s;
	return s->older;
}

int heirs_leaves(const struct slot *s, struct petal_recovery *r)
{
	int err = s->ring->role == DAEMON_PRIMARY
			  ? petal_primary_leaves(&s->ring->primary, r)
			  : petal_backup_leaves(&s->ring->backup, r);

	return err == 0 ? petal_recovery_check(r, NULL) : err;
}

static void backup_of(struct slot *s)
{
	struct petal_backup_port port = backup_port;

	port.self = s;
	petal_backup_open(&s->ring->backup, &s->ring->log, s->member, &port);
}

struct slot *heirs_slot_resume(struct heirs *h, unsigned member,
			       const struct slot *left,
			       const struct petal_log *log)
{
	struct slot *s = slot_new(h, member, &left->config);

	s->ring->role = DAEMON_BACKUP;
	s->ring->log = *log;
	s->has_log = true;
	s->was_primary = left->was_primary;
	backup_of(s);
	HEIRS_ASSERT(h, petal_backup_resume(&s->ring->backup, s->was_primary) ==
				0);
	return s;
}

static void open_backup(struct heirs *h, struct slot *s, bool busy)
{
	struct petal_recovery r = { 0 };

	if (s->older != NULL)
		HEIRS_ASSERT(h, heirs_leaves(s->older, &r) == 0);
	/* A log of this epoch, which was kept, begins at the seal. */
	if (!s->config.recovering &&
	    (s->older == NULL || s->older->config.epoch < s->config.epoch))
		petal_recovery_cut(&r, &s->config.sealed);
	r.journal_busy = busy;
	log_open(s, r.log == NULL ? 0 : r.base.pos);
	if (r.log != NULL)
		assert_ok(petal_recovery_copy(&r, &s->ring->log));
	backup_of(s);
	petal_backup_seed(&s->ring->backup, &r);
	if (s->older == NULL)
		heirs_disk_adopt(h, s);
}

/* The journal's log in a slot of its own, to speak for this disk. */
static struct slot *recall(struct heirs *h, unsigned i,
			   const struct config *config)
{
	struct slot *s;

	if (config->disks[i] != h->members[i].disk)
		return NULL;
	s = slot_new(h, i, config);
	s->ring->role = DAEMON_BACKUP;
	log_open(s, 0);
	backup_of(s);
	heirs_disk_adopt(h, s);
	petal_backup_fence(&s->ring->backup);
	if (speaks_by_disk(s))
		return s;
	heirs_slot_free(s);
	return NULL;
}

static int open_primary(struct heirs *h, struct slot *s,
			const struct petal_recovery *r)
{
	struct petal_primary_port port = primary_port;
	int err;

	port.self = s;
	port_whole(s);
	s->ring->role = DAEMON_PRIMARY;
	err = petal_primary_open(&s->ring->primary, &s->ring->log, s->member,
				 &port, r);
	/* A ring that is so small would be looked at in one step. */
	if (h->swarm.reminds)
		s->ring->primary.walk_records = 4;
	petal_primary_least(&s->ring->primary, h->swarm.least);
	return err;
}

static void open_slot(struct heirs *h, unsigned i, const struct config *config,
		      struct slot *older, bool busy)
{
	struct slot *s = slot_new(h, i, config);
	bool is_kept = older != NULL && older == h->members[i].kept;

	/* I1: only a promise that it still has may be beyond that epoch. */
	HEIRS_ASSERT(h,
		     h->members[i].promised <= config->epoch ||
			     h->members[i].promised <= h->members[i].promise);
	s->failover.outlived = h->members[i].outlived;
	h->members[i].current = s;
	s->older = older;
	if (is_kept)
		daemon_restore_pass(h->members[i].daemon, 1);
	h->members[i].kept = NULL;
	if (config->primary != i) {
		s->ring->role = DAEMON_BACKUP;
		open_backup(h, s, busy);
	} else if (is_kept) {
		s->ring->role = DAEMON_LOST;
	} else if (config->incs[i] == h->members[i].inc && config->recovering) {
		s->ring->role = DAEMON_HEIR;
	} else if (config->incs[i] == h->members[i].inc && config->epoch == 1) {
		log_open(s, 0);
		assert_ok(open_primary(h, s, NULL));
	} else {
		s->ring->role = DAEMON_LOST;
		if (older == NULL)
			s->older = recall(h, i, config);
	}
}

/* The slot that speaks goes on, and the journal was with another one's log. */
static void unjournal(struct slot *speaker, bool busy)
{
	if (speaker->ring->role == DAEMON_PRIMARY)
		petal_primary_unjournal(&speaker->ring->primary, busy);
	else
		petal_backup_unjournal(&speaker->ring->backup, busy);
}

void heirs_learn(struct heirs *h, unsigned i, const struct config *config)
{
	struct slot *s = h->members[i].current, *speaker, *journaled;
	bool busy;

	if (s == NULL) {
		speaker = h->members[i].kept;
		/* Our registry may be behind: a later epoch is to come. */
		if (speaker == NULL || speaker->config.epoch <= config->epoch)
			open_slot(h, i, config, speaker, false);
		return;
	}
	if (config->version <= s->config.version)
		return;
	if (config->epoch == s->config.epoch) {
		s->config = *config;
		for (unsigned n = 0; s->ring->role == DAEMON_PRIMARY && n < 3;
		     n++) {
			if (n != i && config->incs[n] == h->members[n].inc &&
			    h->links[n][i].up)
				petal_primary_admitted(&s->ring->primary, n);
		}
		if (s->ring->role == DAEMON_LOST && s->older == NULL)
			s->older = recall(h, i, config);
		return;
	}
	h->members[i].outlived = s->failover.outlived;
	journaled = s->has_log ? s : s->older;
	busy = journaled != NULL && heirs_disk_is_busy(journaled);
	heirs_fence(h, s);
	/* Our registry was behind, and our disk has been admitted since. */
	s->config.disks[i] = config->disks[i];
	speaker = heirs_speaker_of(s);
	if (speaker != NULL && speaker != journaled)
		unjournal(speaker, busy);
	if (speaker != s)
		heirs_slot_free(s);
	else if (s->older != NULL)
		heirs_slot_free(s->older);
	if (speaker == s)
		s->older = NULL;
	open_slot(h, i, config, speaker, busy);
}

void heirs_inherit(struct heirs *h, struct slot *s)
{
	struct petal_sessions sessions;
	struct petal_recovery r;

	HEIRS_ASSERT(h, heirs_leaves(s->older, &r) == 0);
	h->recalled |= s->older->ring->role == DAEMON_BACKUP &&
		       !s->older->ring->backup.whole;
	if (!r.exact || heirs_may_lose(&s->config)) {
		sessions = *r.sessions;
		petal_sessions_doubt(&sessions, s->config.epoch);
		r.sessions = &sessions;
	}
	log_open(s, r.base.pos);
	assert_ok(petal_recovery_copy(&r, &s->ring->log));
	assert_ok(open_primary(h, s, &r));
	s->sealed = r.end;
	s->has_all = s->lost == 0 || !heirs_may_lose(&s->config);
	s->base = r.base;
	s->noted_pos = r.base.pos;
	heirs_note_accepted(h, s);
	heirs_slot_free(s->older);
	s->older = NULL;
}

bool heirs_is_up(const struct heirs *h, unsigned a, unsigned b)
{
	return h->links[a][b].up && h->links[b][a].up;
}

struct petal_record_cursor heirs_end_of(const struct slot *s)
{
	return s->ring->role == DAEMON_PRIMARY ? s->ring->primary.accepted
					       : s->ring->backup.cursor;
}

/* ---- what a member does in a step ---- */

static void step_backup(struct heirs *h, struct slot *s)
{
	unsigned p = s->config.primary;
	struct petal_backup *backup = &s->ring->backup;
	struct message *message;

	heirs_disk_attach(h, s);
	if (!backup->started && !backup->fenced && !backup->journal_busy &&
	    heirs_is_up(h, p, s->member) &&
	    h->members[s->member].promise <= s->config.epoch &&
	    dice(h, 4) == 0) {
		message = heirs_send(h, s->member, p, OFFER, s->config.epoch);
		if (message != NULL) {
			message->generation = s->generation;
			message->exact = backup->exact;
			message->whole = backup->whole;
			message->at = backup->cursor;
		}
	}
	petal_backup_step(backup);
	daemon_disks_trim(s->ring, backup->trim_pos, backup->seen_pos,
			  backup->disk_pos);
	if (s->older != NULL && backup->whole) {
		heirs_slot_free(s->older);
		s->older = NULL;
	}
}

static void step_primary(struct heirs *h, struct slot *s)
{
	struct petal_primary *primary = &s->ring->primary;

	heirs_disk_attach(h, s);
	HEIRS_ASSERT(h, petal_primary_step(primary, h->now_ns) >= 0);
	h->counts->late += primary->late != 0;
	daemon_disks_trim(s->ring, primary->trim_pos, primary->accepted.pos,
			  primary->disk_pos);
	heirs_note_accepted(h, s);
	heirs_commit_new(h, s);
}

void heirs_step_member(struct heirs *h, unsigned i)
{
	struct member *m = &h->members[i];
	struct slot *s = m->current;

	if (m->stopped)
		return;
	m->daemon->now_ns = h->now_ns;
	/* Who has forgotten asks the registry's leader, which takes longer. */
	if (dice(h, m->daemon->promise.forgetful ? 100 : 6) == 0) {
		m->known = h->registry;
		m->checked = true;
		petal_promise_settle(&m->daemon->promise);
	}
	/* As is_forgetful() of fabric/replica/epochs.c. */
	if (!m->checked && m->daemon->promise.forgetful)
		return;
	if (s == NULL || m->known.version > s->config.version)
		heirs_learn(h, i, &m->known);
	s = m->current;
	if (s == NULL)
		return;
	if (s->fenced && s->has_log) {
		struct petal_record_cursor end = heirs_end_of(s);

		HEIRS_ASSERT(h, end.pos == s->fenced_end.pos); /* I8 */
	}
	if (s->ring->role == DAEMON_PRIMARY) {
		step_primary(h, s);
		heirs_step_opener(h, s);
	} else if (s->ring->role == DAEMON_HEIR) {
		heirs_step_heir(h, s);
	} else {
		if (s->ring->role == DAEMON_BACKUP)
			step_backup(h, s);
		heirs_step_follower(h, s);
	}
}

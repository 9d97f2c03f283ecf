/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The succession of primaries, as in fabric/replica/failover.c, with the registry and the
 * links of the simulator. fabric/protocol/failover.c decides.
 */
#include "tests/sim/heirs_private.h"

bool heirs_may_lose(const struct config *config)
{
	return config->source != PETAL_RING_CONFIG_MEMORY ||
	       config->loss == config->epoch;
}

/* By what a member could speak in this epoch. */
enum petal_failover_voice heirs_voice(const struct heirs *h,
				      const struct slot *s, unsigned i)
{
	const struct member *m = &h->members[i];
	bool is_mute = s->failover.members[i].mute;

	if (i != s->member && !heirs_is_up(h, s->member, i))
		return PETAL_FAILOVER_NONE;
	if (m->inc == s->config.incs[i])
		return is_mute ? PETAL_FAILOVER_EMPTY : PETAL_FAILOVER_MEMORY;
	return !is_mute && m->disk == s->config.disks[i] ? PETAL_FAILOVER_DISK
							 : PETAL_FAILOVER_NONE;
}

static unsigned voices(const struct heirs *h, const struct slot *s,
		       enum petal_failover_voice least)
{
	unsigned count = 0;

	for (unsigned i = 0; i < HEIRS_MEMBERS; i++)
		count += heirs_voice(h, s, i) >= least;
	return count;
}

/* Those that may have more than disks: not what was restored from these. */
static unsigned memories(const struct heirs *h, const struct slot *s)
{
	return s->config.source != PETAL_RING_CONFIG_MEMORY ||
			       h->swarm.least >= PETAL_LEVEL_DISK2
		       ? 0
		       : voices(h, s, PETAL_FAILOVER_MEMORY);
}

/* F1. */
static void propose_from(struct heirs *h, struct slot *s, unsigned primary,
			 enum petal_ring_config_source source)
{
	struct config config = s->config;

	/* This epoch was never opened, so the next one lacks what this one lacks. */
	config.loss += config.recovering && config.loss == config.epoch;
	config.epoch++;
	config.primary = primary;
	config.recovering = true;
	config.source = source;
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		/* Memory begins anew with what the disks have. */
		if ((source == PETAL_RING_CONFIG_DISKS || i == primary) &&
		    heirs_voice(h, s, i) == PETAL_FAILOVER_DISK)
			config.incs[i] = h->members[i].inc;
	}
	heirs_swap(h, s, &config);
}

static bool misses(const struct heirs *h, const struct slot *s)
{
	unsigned p = s->config.primary;

	return p == s->member || !heirs_is_up(h, p, s->member) ||
	       s->lost_epoch == s->config.epoch ||
	       h->members[p].inc != s->config.incs[p];
}

/* Counts the others that are there; @named: with the memory that the registry names. */
static unsigned others(const struct heirs *h, const struct slot *s, bool named)
{
	unsigned count = 0;

	for (unsigned i = 0; i < HEIRS_MEMBERS; i++)
		count += i != s->member && heirs_is_up(h, s->member, i) &&
			 (!named || h->members[i].inc == s->config.incs[i]);
	return count;
}

static void note_memory(const struct heirs *h, struct slot *s)
{
	const struct member *m = &h->members[s->member];

	if (s->config.source == PETAL_RING_CONFIG_MEMORY)
		petal_failover_note(&s->failover,
				    m->inc == s->config.incs[s->member],
				    s->config.version > m->start_version ||
					    others(h, s, true) > 0);
}

static void tell_suspicion(struct heirs *h, const struct slot *s,
			   const struct slot *speaker, bool is_late)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		struct message *message =
			i == s->member ? NULL
				       : heirs_send(h, s->member, i, SUSPECT,
						    s->config.epoch);

		if (message == NULL)
			continue;
		message->counts = speaker != NULL &&
				  (!is_late || heirs_voice(h, s, i) ==
						       PETAL_FAILOVER_MEMORY);
		if (message->counts)
			message->at = heirs_end_of(speaker);
	}
}

/* A backup, or who was the primary before it lost its memory. */
void heirs_step_follower(struct heirs *h, struct slot *s)
{
	struct slot *speaker = heirs_speaker_of(s);
	enum petal_failover_voice voice;
	struct petal_record_cursor end;
	bool is_late;

	note_memory(h, s);
	if (!misses(h, s)) {
		petal_failover_trust(&s->failover);
		return;
	}
	petal_failover_mute(&s->failover, s->member, speaker == NULL);
	voice = heirs_voice(h, s, s->member);
	/* A member without a vote has nothing that the others lack. */
	if (voice < PETAL_FAILOVER_DISK)
		speaker = NULL;
	petal_failover_suspect(&s->failover, s->config.epoch, h->now_ns);
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++)
		petal_failover_weigh(&s->failover, i, heirs_voice(h, s, i));
	is_late = s->config.source == PETAL_RING_CONFIG_MEMORY &&
		  h->swarm.least < PETAL_LEVEL_DISK2 &&
		  petal_failover_is_late(&s->failover, others(h, s, false));
	tell_suspicion(h, s, speaker, is_late);
	if (speaker == NULL || is_late)
		return;
	end = heirs_end_of(speaker);
	if (voice == PETAL_FAILOVER_MEMORY &&
	    (petal_failover_may_run(&s->failover, &end, h->now_ns) ||
	     petal_failover_may_run_last(&s->failover, h->now_ns)))
		propose_from(h, s, s->member, s->config.source);
	else if (petal_failover_may_run_cold(&s->failover, &end, memories(h, s),
					     h->now_ns))
		propose_from(h, s, s->member, PETAL_RING_CONFIG_DISKS);
}

/* Does as daemon_end_lacks(). */
static uint64_t lacks_of(const struct member *m, const struct slot *speaker)
{
	struct petal_record_cursor end = heirs_end_of(speaker);

	if (speaker->ring->role == DAEMON_PRIMARY ||
	    speaker->ring->backup.whole)
		return speaker->config.recovering && !speaker->has_all
			       ? PETAL_FAILOVER_UNKNOWN
			       : 0;
	return m->knows_had && m->had.epoch == end.epoch &&
			       m->had.lsn >= end.lsn
		       ? m->had.lsn - end.lsn
		       : PETAL_FAILOVER_UNKNOWN;
}

void heirs_answer_fence(struct heirs *h, unsigned i, unsigned to,
			uint32_t epoch)
{
	struct slot *s = h->members[i].current, *speaker;
	struct petal_record_cursor end = { 0 };
	struct message m = { .epoch = epoch }, *message;

	if (s == NULL || s->config.epoch > epoch ||
	    h->members[i].promise > epoch)
		return;
	h->members[i].promise = epoch; /* I1: durable before the answer */
	if (epoch > h->members[i].promised)
		h->members[i].promised = epoch;
	if (s->config.epoch < epoch)
		heirs_fence(h, s);
	speaker = heirs_speaker_of(s);
	/* It is in that epoch already: its heir has what it needs. */
	if (speaker == s && s->config.epoch == epoch &&
	    (s->ring->role == DAEMON_PRIMARY || s->ring->backup.whole))
		return;
	/* Our registry may be behind, and our disk be named since. */
	if (speaker == NULL && s->config.epoch < epoch)
		return;
	m.counts = speaker != NULL;
	if (m.counts)
		end = heirs_end_of(speaker);
	m.lacks = m.counts ? lacks_of(&h->members[i], speaker)
			   : PETAL_FAILOVER_UNKNOWN;
	m.at = end;
	if (to == i) {
		heirs_fenced(h, s, i, &m);
		return;
	}
	message = heirs_send(h, i, to, FENCED, epoch);
	if (message == NULL)
		return;
	message->counts = m.counts;
	message->lacks = m.lacks;
	message->at = m.at;
}

void heirs_fenced(struct heirs *h, struct slot *s, unsigned from,
		  const struct message *m)
{
	if (s->ring->role != DAEMON_HEIR)
		return;
	if (m->epoch == s->config.epoch)
		petal_failover_mute(&s->failover, from, !m->counts);
	petal_failover_fenced(&s->failover, from, m->epoch,
			      heirs_voice(h, s, from), &m->at);
	petal_failover_lacks(&s->failover, from, m->epoch, m->lacks);
}

static void tell_fence(struct heirs *h, struct slot *s)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		if (s->failover.members[i].answered &&
		    !s->failover.members[i].mute)
			continue;
		if (i == s->member)
			heirs_answer_fence(h, i, i, s->config.epoch);
		else
			heirs_send(h, s->member, i, FENCE, s->config.epoch);
	}
}

/* The members that were to answer are gone: any two disks may be enough. */
static void wait_as_heir(struct heirs *h, struct slot *s)
{
	tell_fence(h, s);
	if (s->config.source == PETAL_RING_CONFIG_MEMORY &&
	    memories(h, s) == 0 &&
	    h->now_ns >= s->failover.suspected_ns + PETAL_FAILOVER_COLD_NS &&
	    voices(h, s, PETAL_FAILOVER_DISK) >= PETAL_FAILOVER_QUORUM)
		propose_from(h, s, s->member, PETAL_RING_CONFIG_DISKS);
}

void heirs_step_heir(struct heirs *h, struct slot *s)
{
	int best;

	if (s->failover.fencing == 0) {
		petal_failover_suspect(&s->failover, s->config.epoch,
				       h->now_ns);
		/* I10: who has forgotten has no vote, unless all have. */
		petal_failover_fence(
			&s->failover, s->config.epoch, PETAL_FAILOVER_QUORUM,
			s->config.source != PETAL_RING_CONFIG_MEMORY
				? PETAL_FAILOVER_DISK
				: PETAL_FAILOVER_MEMORY);
	}
	best = petal_failover_best(&s->failover);
	if (best >= 0)
		s->lost = s->config.source == PETAL_RING_CONFIG_DISKS &&
					  h->swarm.least >= PETAL_LEVEL_DISK2
				  ? 0
				  : petal_failover_lost(&s->failover,
							(unsigned)best);
	if (best >= 0 && petal_failover_may_lack(&s->failover) && s->lost != 0)
		s->config.loss = s->config.epoch;
	if (best < 0) {
		wait_as_heir(h, s);
	} else if (best == (int)s->member) {
		if (s->older != NULL)
			heirs_inherit(h, s);
	} else {
		/* I11: who has more follows, and nothing is fetched. */
		h->counts->yields++;
		propose_from(h, s, (unsigned)best, s->config.source);
	}
}

/* The disk that a member has now, once it holds all it has to. */
static uint32_t new_disk(const struct heirs *h, const struct slot *s,
			 unsigned i)
{
	const struct petal_primary *primary = &s->ring->primary;
	const struct petal_primary_member *member = &primary->members[i];

	if (i == s->member)
		return primary->disk_pos >= primary->start_pos &&
				       !primary->journal_frozen
			       ? h->members[i].disk
			       : 0;
	return heirs_is_up(h, s->member, i) && member->attached &&
			       member->voter && member->whole &&
			       !member->disk_failed &&
			       member->disk_pos >= member->joined_pos
		       ? h->members[i].disk
		       : 0;
}

static void admit_disks(struct heirs *h, struct slot *s)
{
	struct config config = s->config;
	bool news = false;

	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		uint32_t disk = new_disk(h, s, i);

		if (disk == 0 || disk == config.disks[i])
			continue;
		config.disks[i] = disk;
		news = true;
	}
	if (news)
		heirs_swap(h, s, &config);
}

static void call(struct heirs *h, const struct slot *s)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		struct message *message;

		if (i == s->member || s->ring->primary.members[i].attached)
			continue;
		message = heirs_send(h, s->member, i, CALL, s->config.epoch);
		if (message == NULL)
			continue;
		message->config = s->config;
		message->has_all = s->has_all;
	}
}

/* A primary: F5, and who is to know that it is there. */
void heirs_step_opener(struct heirs *h, struct slot *s)
{
	if (s->ring->primary.deposed)
		return;
	if (!s->config.recovering)
		admit_disks(h, s);
	if (s->config.epoch == 1)
		return;
	if (s->config.recovering && petal_primary_started(&s->ring->primary)) {
		struct config config = s->config;

		config.recovering = false;
		config.source = PETAL_RING_CONFIG_MEMORY;
		config.sealed = s->sealed;
		heirs_swap(h, s, &config);
	}
	if (dice(h, 8) == 0)
		call(h, s);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/replication/failover.h"

#include <errno.h>
#include <string.h>

void petal_failover_open(struct petal_failover *f, unsigned self)
{
	memset(f, 0, sizeof(*f));
	f->self = self;
}

bool petal_failover_better(const struct petal_record_cursor *a,
			   const struct petal_record_cursor *b)
{
	if (a->epoch != b->epoch)
		return a->epoch > b->epoch;
	return a->lsn > b->lsn;
}

void petal_failover_suspect(struct petal_failover *f, uint32_t epoch,
			    uint64_t now_ns)
{
	if (f->suspected == epoch)
		return;
	f->suspected = epoch;
	f->suspected_ns = now_ns;
}

void petal_failover_trust(struct petal_failover *f)
{
	f->suspected = 0;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		f->members[i].mute = false;
}

void petal_failover_mute(struct petal_failover *f, unsigned member, bool mute)
{
	f->members[member].mute = mute;
}

void petal_failover_weigh(struct petal_failover *f, unsigned member,
			  enum petal_failover_voice voice)
{
	f->members[member].voice = voice;
}

void petal_failover_heard(struct petal_failover *f, unsigned member,
			  uint32_t epoch, enum petal_failover_voice voice,
			  const struct petal_record_cursor *end,
			  uint64_t now_ns)
{
	f->members[member].suspects = epoch;
	f->members[member].voice = voice;
	f->members[member].suspects_ns = now_ns;
	f->members[member].suspects_end = *end;
}

void petal_failover_note(struct petal_failover *f, bool ours, bool others)
{
	f->outlived = !ours && (f->outlived || others);
}

bool petal_failover_is_late(const struct petal_failover *f, unsigned others)
{
	bool any_memory = false;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		any_memory |= i != f->self &&
			      f->members[i].voice == PETAL_FAILOVER_MEMORY;
	return f->outlived && (any_memory || others < PETAL_LOG_MEMBERS - 1);
}

static bool goes_first(const struct petal_failover *f, unsigned member,
		       const struct petal_record_cursor *end)
{
	const struct petal_record_cursor *theirs =
		&f->members[member].suspects_end;

	if (petal_failover_better(end, theirs))
		return true;
	return !petal_failover_better(theirs, end) && f->self < member;
}

/* Whether another member reported lately that it misses the same primary. */
static bool suspects_too(const struct petal_failover *f, unsigned i,
			 uint64_t now_ns)
{
	const struct petal_failover_member *member = &f->members[i];

	return i != f->self && member->suspects == f->suspected &&
	       now_ns <= member->suspects_ns + petal_failover_fresh_ns(f);
}

bool petal_failover_may_run(const struct petal_failover *f,
			    const struct petal_record_cursor *end,
			    uint64_t now_ns)
{
	bool patient = now_ns < f->suspected_ns + PETAL_FAILOVER_PATIENCE_NS +
					f->leeway_ns;

	if (f->suspected == 0)
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (!suspects_too(f, i, now_ns) ||
		    f->members[i].voice != PETAL_FAILOVER_MEMORY)
			continue;
		if (!patient || goes_first(f, i, end))
			return true;
	}
	return false;
}

bool petal_failover_may_run_last(const struct petal_failover *f,
				 uint64_t now_ns)
{
	if (f->suspected == 0)
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		enum petal_failover_voice voice = f->members[i].voice;

		if (i == f->self || voice == PETAL_FAILOVER_EMPTY)
			continue;
		if (voice == PETAL_FAILOVER_MEMORY ||
		    !suspects_too(f, i, now_ns))
			return false;
	}
	return true;
}

bool petal_failover_may_run_cold(const struct petal_failover *f,
				 const struct petal_record_cursor *end,
				 unsigned memories, uint64_t now_ns)
{
	uint64_t waited_ns = now_ns - f->suspected_ns;
	bool first = true;
	unsigned count = 1, up = 1;

	if (f->suspected == 0 || memories > 0)
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		up += i != f->self &&
		      f->members[i].voice >= PETAL_FAILOVER_DISK;
		if (!suspects_too(f, i, now_ns) ||
		    f->members[i].voice < PETAL_FAILOVER_DISK)
			continue;
		first &= goes_first(f, i, end);
		count++;
	}
	if (count < PETAL_FAILOVER_QUORUM ||
	    (count < PETAL_LOG_MEMBERS &&
	     waited_ns <
		     PETAL_FAILOVER_COLD_NS + (up > count ? f->leeway_ns : 0)))
		return false;
	return first || waited_ns > PETAL_FAILOVER_COLD_NS +
					    PETAL_FAILOVER_PATIENCE_NS +
					    f->leeway_ns;
}

bool petal_failover_has_all(const struct petal_record_cursor *end,
			    uint32_t all_epoch)
{
	/*
	 * The log has the start of its last epoch, and so all records before
	 * it.
	 */
	return all_epoch != 0 && end->epoch >= all_epoch;
}

bool petal_failover_may_run_alone(const struct petal_failover *f,
				  uint64_t patience_ns, uint64_t now_ns)
{
	if (f->suspected == 0 || now_ns < f->suspected_ns + patience_ns)
		return false;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (suspects_too(f, i, now_ns) &&
		    f->members[i].voice >= PETAL_FAILOVER_DISK)
			return false;
	}
	return true;
}

void petal_failover_fence(struct petal_failover *f, uint32_t epoch,
			  unsigned quorum, enum petal_failover_voice least)
{
	f->fencing = epoch;
	f->quorum = quorum;
	f->least = least;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		f->members[i].answered = false;
}

void petal_failover_fenced(struct petal_failover *f, unsigned member,
			   uint32_t epoch, enum petal_failover_voice voice,
			   const struct petal_record_cursor *end)
{
	if (f->fencing == 0 || f->fencing != epoch)
		return;
	f->members[member].answered = true;
	f->members[member].speaks = voice;
	f->members[member].end = *end;
	f->members[member].doubt = 0;
	/*
	 * The member has dropped its log, so it has no record that counts and
	 * that the others lack.
	 */
	f->members[member].lacks = voice == PETAL_FAILOVER_EMPTY &&
						   f->least ==
							   PETAL_FAILOVER_MEMORY
					   ? 0
					   : PETAL_FAILOVER_UNKNOWN;
}

void petal_failover_lacks(struct petal_failover *f, unsigned member,
			  uint32_t epoch, uint64_t records)
{
	if (f->fencing == epoch && f->members[member].answered &&
	    f->members[member].speaks >= PETAL_FAILOVER_DISK)
		f->members[member].lacks = records;
}

void petal_failover_doubt(struct petal_failover *f, unsigned member,
			  uint32_t epoch, uint32_t doubt)
{
	if (f->fencing == epoch)
		f->members[member].doubt = doubt;
}

bool petal_failover_is_doubted(const struct petal_failover *f, unsigned member)
{
	const struct petal_failover_member *m = &f->members[member];
	struct petal_record_cursor had = m->end;

	if (!m->answered || m->speaks < PETAL_FAILOVER_DISK)
		return false;
	if (m->doubt >= PETAL_FAILOVER_DOUBT_ANY)
		return true;
	had.lsn += m->doubt;
	for (unsigned i = 0; m->doubt != 0 && i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_failover_member *other = &f->members[i];

		if (other->answered && other->speaks >= f->least &&
		    !petal_failover_better(&had, &other->end))
			return false;
	}
	return m->doubt != 0;
}

/* Counts the members that have answered with at least this voice. */
static unsigned answers(const struct petal_failover *f,
			enum petal_failover_voice least)
{
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		count += f->members[i].answered &&
			 f->members[i].speaks >= least;
	return count;
}

static bool is_decided(const struct petal_failover *f)
{
	return answers(f, f->least) >= f->quorum;
}

bool petal_failover_may_lack(const struct petal_failover *f)
{
	unsigned memories = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		enum petal_failover_voice voice = f->members[i].speaks;

		memories += f->members[i].answered &&
			    (voice == PETAL_FAILOVER_MEMORY ||
			     voice == PETAL_FAILOVER_EMPTY);
	}
	return !is_decided(f) && memories < PETAL_FAILOVER_QUORUM;
}

/*
 * Returns the least voice with which a log can be the best one; NONE: it is not
 * decided yet.
 */
static enum petal_failover_voice least_of_best(const struct petal_failover *f)
{
	if (is_decided(f))
		return f->least;
	if (answers(f, PETAL_FAILOVER_NONE) < PETAL_LOG_MEMBERS)
		return PETAL_FAILOVER_NONE;
	return petal_failover_may_lack(f) ? PETAL_FAILOVER_DISK
					  : PETAL_FAILOVER_MEMORY;
}

int petal_failover_best(const struct petal_failover *f)
{
	enum petal_failover_voice least = least_of_best(f);
	int best = -EAGAIN;

	if (least == PETAL_FAILOVER_NONE)
		return -EAGAIN;
	for (unsigned n = 0; n < PETAL_LOG_MEMBERS; n++) {
		/*
		 * This member comes first, so that it stays if no other log is
		 * better.
		 */
		unsigned i = (f->self + n) % PETAL_LOG_MEMBERS;
		const struct petal_failover_member *member = &f->members[i];

		if (!member->answered || member->speaks < least)
			continue;
		if (best < 0 ||
		    petal_failover_better(&member->end, &f->members[best].end))
			best = (int)i;
	}
	return best;
}

/*
 * Finds where a member's memory once ended. Returns false if that is unknown.
 */
static bool once_had(const struct petal_failover_member *member,
		     struct petal_record_cursor *ret_end)
{
	if (!member->answered || member->lacks == PETAL_FAILOVER_UNKNOWN)
		return false;
	*ret_end = member->end;
	ret_end->lsn += member->lacks;
	return true;
}

uint64_t petal_failover_lost(const struct petal_failover *f, unsigned best)
{
	const struct petal_record_cursor *end = &f->members[best].end;
	struct petal_record_cursor ends[PETAL_LOG_MEMBERS], had;
	unsigned count = 0;

	/*
	 * The longest log comes first. If a member's old end is unknown, its
	 * log may have been longer still.
	 */
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		unsigned at = count;

		if (!once_had(&f->members[i], &had))
			continue;
		for (; at > 0 && petal_failover_better(&had, &ends[at - 1]);
		     at--)
			ends[at] = ends[at - 1];
		ends[at] = had;
		count++;
	}
	if (count < PETAL_FAILOVER_QUORUM)
		return PETAL_FAILOVER_UNKNOWN;
	had = ends[count == PETAL_LOG_MEMBERS ? 1 : 0];
	/*
	 * A later epoch has all records of the earlier ones, unless it was
	 * never opened.
	 */
	if (had.epoch < end->epoch &&
	    f->members[best].lacks == PETAL_FAILOVER_UNKNOWN)
		return PETAL_FAILOVER_UNKNOWN;
	if (!petal_failover_better(&had, end))
		return 0;
	return had.epoch == end->epoch ? had.lsn - end->lsn
				       : PETAL_FAILOVER_UNKNOWN;
}

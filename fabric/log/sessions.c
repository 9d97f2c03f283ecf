/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table is no record of the log, because such a record would keep all journal space after it.
 * The primary sends the table to each new member instead. Price: after a power cut, a member knows
 * only the records that are still in its journal, and answers -ENODATA for older ones.
 *
 * A record is reported as missing only when the first record of the present epoch is on two disks.
 * Otherwise the producer could send it again, and a power cut could bring back the first copy from
 * the disk of the lost primary.
 */
#include "fabric/log/sessions.h"

#include <errno.h>
#include <stddef.h>

/*
 * Finds a session, or its free place. The place is the session's number modulo
 * the table's size, or the next free one. Sessions are never removed, and only
 * a full table replaces them. So the search ends at a free place, or when it
 * has seen all.
 */
static uint32_t home_of(uint64_t session)
{
	return (uint32_t)(session % PETAL_SESSIONS_MAX);
}

static struct petal_session *find(struct petal_sessions *s, uint64_t session)
{
	uint32_t home = home_of(session);

	for (uint32_t n = 0; n < PETAL_SESSIONS_MAX; n++) {
		struct petal_session *at =
			&s->at[(home + n) % PETAL_SESSIONS_MAX];

		if (at->session == session || at->session == 0)
			return at;
	}
	return NULL;
}

static struct petal_session *oldest(struct petal_sessions *s)
{
	struct petal_session *found = &s->at[0];

	for (uint32_t i = 1; i < PETAL_SESSIONS_MAX; i++) {
		if (s->at[i].lsn < found->lsn)
			found = &s->at[i];
	}
	return found;
}

static struct petal_session *place_for(struct petal_sessions *s,
				       uint64_t session)
{
	struct petal_session *at = find(s, session);

	if (at != NULL && at->session == session)
		return at;
	if (at == NULL) {
		at = oldest(s);
		if (at->session > s->forgotten)
			s->forgotten = at->session;
	} else {
		s->count++;
	}
	*at = (struct petal_session){ .session = session };
	return at;
}

/* Moves the bits up by some places. Bits that leave the window are too old. */
static void shift(uint64_t seen[2], uint64_t by)
{
	if (by >= PETAL_SESSION_WINDOW) {
		seen[0] = seen[1] = 0;
	} else if (by >= 64) {
		seen[1] = seen[0] << (by - 64);
		seen[0] = 0;
	} else if (by > 0) {
		seen[1] = seen[1] << by | seen[0] >> (64 - by);
		seen[0] <<= by;
	}
}

int petal_sessions_note(struct petal_sessions *s, uint64_t session,
			uint64_t sequence, uint64_t lsn)
{
	struct petal_session *at;
	uint64_t back;

	if (session == 0)
		return -ENOENT;
	at = place_for(s, session);
	if (sequence > at->sequence) {
		shift(at->seen, sequence - at->sequence);
		at->sequence = sequence;
		at->lsn = lsn;
	}
	back = at->sequence - sequence;
	if (back < PETAL_SESSION_WINDOW)
		at->seen[back / 64] |= UINT64_C(1) << back % 64;
	return (int)(at - s->at);
}

/* Searches a constant table. The search changes nothing. */
static const struct petal_session *look(const struct petal_sessions *s,
					uint64_t session)
{
	return find((struct petal_sessions *)(uintptr_t)s, session);
}

int petal_sessions_place(const struct petal_sessions *s, uint64_t session)
{
	const struct petal_session *at = session == 0 ? NULL : look(s, session);

	return at != NULL && at->session == session ? (int)(at - s->at)
						    : -ENOENT;
}

int petal_sessions_find(const struct petal_sessions *s, uint64_t session,
			uint64_t sequence)
{
	const struct petal_session *at = look(s, session);
	uint64_t back;

	if (session == 0 || sequence == 0)
		return -ENOENT;
	if (at == NULL || at->session != session)
		return session > s->forgotten ? -ENOENT : -ENODATA;
	if (sequence > at->sequence)
		return -ENOENT;
	back = at->sequence - sequence;
	if (back >= PETAL_SESSION_WINDOW)
		return -ENODATA;
	if (at->seen[back / 64] >> back % 64 & 1)
		return 0;
	/*
	 * The session was forgotten and then noted again, so its older records
	 * are not known.
	 */
	return session > s->forgotten ? -ENOENT : -ENODATA;
}

void petal_sessions_doubt(struct petal_sessions *s, uint32_t epoch)
{
	s->forgotten = PETAL_SESSION_FIRST(epoch) - 1;
}

int petal_sessions_put(struct petal_sessions *s,
		       const struct petal_session *one)
{
	struct petal_session *at = find(s, one->session);

	if (one->session == 0 || at == NULL || at->session != 0)
		return -EINVAL;
	*at = *one;
	s->count++;
	return 0;
}

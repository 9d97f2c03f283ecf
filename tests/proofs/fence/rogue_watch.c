/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The logs that a member has fenced, and the one that it is in: what may not
 * change, and what must be the same everywhere.
 */
#include <string.h>

#include "fabric/protocol/replication/backup.h"
#include "fabric/protocol/primary/primary.h"
#include "fabric/protocol/replication/recovery.h"
#include "shm/clock.h"
#include "shm/crc32c.h"
#include "tests/proofs/fence/rogue.h"

#define WATCHED_MAX 256u
#define LOOK_NS PETAL_US(200)

struct watched {
	const struct petal_log *log;       /* NULL: free */
	const struct petal_backup *backup; /* of the same slot */
	uint64_t from, to;
	uint64_t digest;
};

static struct watched watched[WATCHED_MAX];
static struct petal_log now; /* a copy: the slot may go */
static const struct petal_log *now_of;

void __real_petal_backup_fence(struct petal_backup *backup);
void __wrap_petal_backup_fence(struct petal_backup *backup);
int __real_petal_backup_step(struct petal_backup *backup);
int __wrap_petal_backup_step(struct petal_backup *backup);
int __real_petal_primary_step(struct petal_primary *primary, uint64_t now_ns);
int __wrap_petal_primary_step(struct petal_primary *primary, uint64_t now_ns);
int __real_petal_recovery_check(const struct petal_recovery *recovery,
				uint64_t *ret_bad_lsn);
int __wrap_petal_recovery_check(const struct petal_recovery *recovery,
				uint64_t *ret_bad_lsn);
int __real_petal_recovery_copy(const struct petal_recovery *recovery,
			       struct petal_log *to);
int __wrap_petal_recovery_copy(const struct petal_recovery *recovery,
			       struct petal_log *to);
void __real_petal_log_close(struct petal_log *log);
void __wrap_petal_log_close(struct petal_log *log);

static uint64_t add_bytes(uint64_t digest, const void *bytes, uint64_t length)
{
	uint32_t crc = petal_crc32c((uint32_t)digest, bytes, length);

	return digest * UINT64_C(0x100000001b3) ^ crc;
}

/* Every byte. */
static uint64_t digest_bytes(const struct petal_log *log, uint64_t from,
			     uint64_t to)
{
	uint64_t run = petal_log_run(log, from, to);
	uint64_t digest = add_bytes(1, petal_log_at(log, from), run);

	return add_bytes(digest, log->data, to - from - run);
}

/*
 * Record by record, without what is no part of it: the commit word, which is of
 * its memory, and what lies in a padding. 0: they are none.
 */
static uint64_t digest_records(const struct petal_log *log, uint64_t from,
			       uint64_t to)
{
	uint64_t digest = 1;

	while (from < to) {
		const uint8_t *bytes = petal_log_at(log, from);
		struct petal_record record;
		uint64_t extent, used;

		memcpy((void *)&record, bytes, sizeof(record));
		extent = petal_record_extent(record.length);
		if (extent < PETAL_RECORD_DURABLE_BYTES ||
		    extent > petal_log_run(log, from, to))
			return 0;
		used = record.type == PETAL_RECORD_TYPE_PADDING
			       ? PETAL_RECORD_DURABLE_BYTES
			       : extent;
		digest = add_bytes(digest, bytes + sizeof(record.commit),
				   used - sizeof(record.commit));
		from += extent;
	}
	return digest;
}

static void look(struct watched *one)
{
	uint64_t digest = digest_bytes(one->log, one->from, one->to);

	if (digest != one->digest)
		rogue_page->changed++;
	one->digest = digest;
	rogue_page->moved += one->backup->cursor.pos != one->to ||
			     one->backup->started;
}

static struct watched *watch_of(const struct petal_log *log)
{
	for (unsigned i = 0; i < WATCHED_MAX; i++) {
		if (watched[i].log == log)
			return &watched[i];
	}
	return NULL;
}

void rogue_watch_look(void)
{
	static uint64_t last_ns;
	uint64_t now_ns = petal_clock_now_ns();
	bool any = false;

	if (now_ns - last_ns < LOOK_NS)
		return;
	last_ns = now_ns;
	for (unsigned i = 0; i < WATCHED_MAX; i++) {
		if (watched[i].log == NULL)
			continue;
		look(&watched[i]);
		any = true;
	}
	rogue_page->looks += any;
}

void __wrap_petal_backup_fence(struct petal_backup *backup)
{
	struct watched *one;

	__real_petal_backup_fence(backup);
	if (watch_of(backup->log) != NULL)
		return;
	one = watch_of(NULL);
	if (one == NULL)
		return;
	one->log = backup->log;
	one->backup = backup;
	one->from = backup->trim_pos;
	one->to = backup->cursor.pos;
	one->digest = digest_bytes(one->log, one->from, one->to);
	if (rogue_page->fenced < one->log->geometry.epoch)
		rogue_page->fenced = one->log->geometry.epoch;
}

static void read_of(const struct petal_recovery *recovery)
{
	struct watched *one = recovery->log == NULL ? NULL
						    : watch_of(recovery->log);

	if (one == NULL)
		return;
	look(one);
	rogue_page->reads++;
}

int __wrap_petal_recovery_check(const struct petal_recovery *recovery,
				uint64_t *ret_bad_lsn)
{
	read_of(recovery);
	return __real_petal_recovery_check(recovery, ret_bad_lsn);
}

int __wrap_petal_recovery_copy(const struct petal_recovery *recovery,
			       struct petal_log *to)
{
	read_of(recovery);
	return __real_petal_recovery_copy(recovery, to);
}

void __wrap_petal_log_close(struct petal_log *log)
{
	struct watched *one = watch_of(log);

	if (one != NULL) {
		look(one);
		one->log = NULL;
	}
	if (log == now_of)
		now_of = NULL;
	__real_petal_log_close(log);
}

void rogue_watch_now(const struct petal_log *log, uint64_t from, uint64_t to)
{
	now_of = log;
	now = *log;
	atomic_store(&rogue_page->epoch, log->geometry.epoch);
	atomic_store(&rogue_page->from, from);
	atomic_store(&rogue_page->to, to);
}

int __wrap_petal_backup_step(struct petal_backup *backup)
{
	int more = __real_petal_backup_step(backup);

	rogue_watch_now(backup->log, backup->trim_pos, backup->cursor.pos);
	return more;
}

int __wrap_petal_primary_step(struct petal_primary *primary, uint64_t now_ns)
{
	int more;

	if (rogue_page->led < primary->log->geometry.epoch)
		rogue_page->led = primary->log->geometry.epoch;
	more = __real_petal_primary_step(primary, now_ns);
	rogue_watch_now(primary->log, primary->trim_pos, primary->accepted.pos);
	return more;
}

void rogue_watch_answer(void)
{
	uint64_t ask = atomic_load(&rogue_page->ask);
	uint64_t from = atomic_load(&rogue_page->ask_from);
	uint64_t to = atomic_load(&rogue_page->ask_to);
	uint64_t digest = 0;

	if (ask == atomic_load(&rogue_page->answer))
		return;
	if (now_of != NULL && from >= atomic_load(&rogue_page->from) &&
	    to <= atomic_load(&rogue_page->to))
		digest = digest_records(&now, from, to);
	atomic_store(&rogue_page->digest, digest);
	atomic_store(&rogue_page->answer, ask);
}

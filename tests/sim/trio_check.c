/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The invariants have the names that fabric's protocol gives them:
 *
 *    PrefixWatermark   what M or D of a member says is there, byte by byte
 *    Durability        what a level says survives what the level names
 *    Visibility        nothing is dispatched beyond level mem2
 *    levels            never go back
 *
 * "There" means from the trim position on: everything before it is done.
 * Of a padding only its header counts, for its payload is nobody's.
 */
#include "tests/sim/trio.h"

#include "tests/check.h"

#include "fabric/protocol/queues/private.h"

uint64_t trio_level(const struct trio *t, enum petal_level level)
{
	return petal_load(&t->log.marks->level_pos[level], PETAL_RELAXED);
}

static bool votes(const struct trio *t, unsigned i)
{
	return t->members[i].inc == t->members[i].votes_as;
}

static uint64_t max2(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* What a level asks of those who hold it: nothing of what is done. */
static uint64_t wanted(const struct trio *t, enum petal_level level)
{
	uint64_t pos = trio_level(t, level);

	return pos <= t->primary.trim_pos ? 0 : pos;
}

/* mem2: of any two members one holds it; mem3: each does. */
static void check_memory_levels(struct trio *t)
{
	uint64_t mem2 = wanted(t, PETAL_LEVEL_MEM2);
	uint64_t mem3 = wanted(t, PETAL_LEVEL_MEM3);
	uint64_t first = t->members[1].backup.cursor.pos;
	uint64_t second = t->members[2].backup.cursor.pos;

	if (votes(t, 1) && votes(t, 2))
		assert_true(max2(first, second) >= mem2);
	if (votes(t, 1))
		assert_true(first >= mem3);
	if (votes(t, 2))
		assert_true(second >= mem3);
}

/* The same for disks, which survive a crash of their member. */
static void check_disk_levels(struct trio *t)
{
	uint64_t disk2 = wanted(t, PETAL_LEVEL_DISK2);
	uint64_t disk3 = wanted(t, PETAL_LEVEL_DISK3);
	uint64_t pos[PETAL_LOG_MEMBERS] = { t->primary.replication.disk_pos };
	bool holds[PETAL_LOG_MEMBERS] = { true };

	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		struct trio_member *member = &t->members[i];

		pos[i] = member->backup.disk_pos;
		/* A disk that lost something counts when it has caught up. */
		if (pos[i] >= trio_level(t, PETAL_LEVEL_DISK2) &&
		    pos[i] >= member->disk_owes_pos)
			member->disk_votes = true;
		holds[i] = member->disk_votes;
	}
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		unsigned j = (i + 1) % PETAL_LOG_MEMBERS;

		if (holds[i])
			assert_true(pos[i] >= disk3);
		if (holds[i] && holds[j])
			assert_true(max2(pos[i], pos[j]) >= disk2);
	}
}

static void check_positions(struct trio *t)
{
	const struct petal_primary *p = &t->primary;
	uint64_t visible = trio_level(t, PETAL_LEVEL_MEM2);

	assert_true(p->head.pos <= p->trim_pos);
	assert_true(p->trim_pos <= p->dispatched_pos);
	assert_true(p->dispatched_pos <= visible); /* Visibility */
	for (unsigned i = 0; i < t->log.geometry.queue_count; i++) {
		assert_true(p->trim_pos <= primary_given_pos(p, i));
		assert_true(primary_given_pos(p, i) <= p->dispatched_pos);
	}
	assert_true(visible <= p->accepted.pos);
	assert_true(p->accepted.pos <= petal_mpsc_tail(&t->log.ring));
	assert_true(petal_mpsc_tail(&t->log.ring) <=
		    p->head.pos + t->data_bytes);
	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++) {
		uint64_t pos = trio_level(t, (enum petal_level)i);

		assert_true(pos >= t->levels[i]);
		assert_true(pos <= p->accepted.pos);
		t->levels[i] = pos;
	}
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_backup *b = &t->members[i].backup;

		assert_true(b->disk_pos <= b->cursor.pos);
		if (!p->replication.members[i].attached || !b->started)
			continue;
		assert_true(p->replication.members[i].memory_pos <=
			    b->cursor.pos);
		assert_true(p->replication.members[i].disk_pos <= b->disk_pos);
	}
}

void trio_check(struct trio *t)
{
	if (t->primary.halted)
		return;
	check_positions(t);
	check_memory_levels(t);
	check_disk_levels(t);
}

/*
 * PrefixWatermark: every record up to a mark is the primary's, byte by byte.
 * Only its commit word is of each log, and what was copied into one has
 * another.
 */
static void check_prefix(struct trio *t, const uint8_t *data, uint64_t to)
{
	uint64_t pos = t->primary.trim_pos;

	while (pos < to) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(&t->log, pos);
		const uint64_t commit = sizeof(record->record.commit);
		uint64_t extent = petal_record_extent(record->record.length);
		uint64_t offset = pos & (t->data_bytes - 1);

		assert_true(pos + extent <= t->primary.accepted.pos);
		if (record->record.type == PETAL_RECORD_TYPE_PADDING)
			extent = PETAL_RECORD_DURABLE_BYTES;
		/* cmocka's comparison takes half the time of a run. */
		if (memcmp(data + offset + commit,
			   (const uint8_t *)record + commit,
			   extent - commit) != 0)
			assert_memory_equal(data + offset + commit,
					    (const uint8_t *)record + commit,
					    extent - commit);
		pos += petal_record_extent(record->record.length);
	}
	assert_true(pos == to || to < t->primary.trim_pos);
}

void trio_check_bytes(struct trio *t)
{
	if (t->primary.halted)
		return;
	check_prefix(t, t->disks[0].image, t->primary.replication.disk_pos);
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_backup *b = &t->members[i].backup;

		check_prefix(t, t->members[i].log.data, b->cursor.pos);
		if (!t->disks[i].failed)
			check_prefix(t, t->disks[i].image, b->disk_pos);
	}
}

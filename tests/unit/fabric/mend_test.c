/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/protocol/replication/repair.h, on the logs that two backups of
 * tests/sim/trio.h hold of one ring: whatever is damaged in one is named, found in the other,
 * and put where it was; what is damaged in both is found in neither; and what
 * another member says can be put nowhere else.
 *
 * Harder: PETAL_TEST_HARDER=100 tries as many times more damages.
 */
#include "tests/check.h"

#include "fabric/protocol/replication/repair.h"
#include "shm/clock.h"
#include "tests/unit/fabric/duo.h"

#define RECORDS_MAX 256u
#define PART_BYTES 96u

struct fixture {
	struct duo d;
	struct petal_backup *one, *other;
	/* Where each retained record begins, and one more. */
	uint64_t at[RECORDS_MAX + 1];
	unsigned count;
	uint8_t whole[DUO_DATA_BYTES];
};

static void put(struct fixture *f, uint64_t number)
{
	duo_put(&f->d, number, 690);
	trio_rest(&f->d.t);
}

static void acknowledge(struct fixture *f)
{
	duo_acknowledge(&f->d);
	trio_rest(&f->d.t);
}

static void note_records(struct fixture *f)
{
	struct petal_record_cursor at;
	struct petal_recovery r;

	assert_ok(petal_backup_leaves(f->one, &r));
	at = r.base;
	while (at.pos < r.end.pos) {
		assert_true(f->count < RECORDS_MAX);
		f->at[f->count++] = at.pos;
		assert_ok(petal_record_check(
			petal_log_at(r.log, at.pos),
			petal_log_run(r.log, at.pos, r.end.pos), &at));
	}
	f->at[f->count] = at.pos;
	memcpy(f->whole, f->one->log->data, DUO_DATA_BYTES);
}

/* Laps go by, and then some messages stay, over the end of the memory. */
static int setup(void **state)
{
	const struct trio_options options = duo_options(PETAL_S(100));
	struct fixture *f = calloc(1, sizeof(*f));

	duo_open(&f->d, &options);
	duo_link(&f->d);
	for (unsigned n = 0; n < 300; n++) {
		put(f, n);
		acknowledge(f);
	}
	while (f->d.t.primary.accepted.pos % DUO_DATA_BYTES <
	       DUO_DATA_BYTES - 8192) {
		put(f, 300);
		acknowledge(f);
	}
	for (unsigned n = 0; n < 40; n++)
		put(f, n);
	f->one = &f->d.t.members[1].backup;
	f->other = &f->d.t.members[2].backup;
	petal_backup_fence(f->one);
	petal_backup_fence(f->other);
	note_records(f);
	assert_true(f->count >= 40);
	assert_true(f->at[0] / DUO_DATA_BYTES <
		    f->at[f->count] / DUO_DATA_BYTES);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	duo_close(&f->d);
	free(f);
	return 0;
}

static int look(struct petal_backup *b, struct petal_mend_want *want)
{
	return petal_mend_look(b->log, b->trim_pos, &b->cursor, want);
}

/* Of a padding only the header is anybody's. */
static void damage(struct fixture *f, struct petal_backup *b, unsigned n,
		   uint64_t dice)
{
	uint8_t *bytes = petal_log_at(b->log, f->at[n]);
	uint64_t length = f->at[n + 1] - f->at[n];
	const struct petal_record *record = (const void *)bytes;

	if (record->type == PETAL_RECORD_TYPE_PADDING || dice % 3 == 0)
		length = PETAL_RECORD_DURABLE_BYTES;
	else if (dice % 3 == 1)
		length = PETAL_RECORD_HEADER_BYTES + (uint64_t)record->length;
	/* The commit word means nothing. */
	switch (dice / 3 % 3) {
	case 0:
		bytes[8 + dice / 9 % (length - 8)] ^= 1u << dice / 999 % 8;
		break;
	case 1:
		memset(bytes, 0, length);
		break;
	default:
		memset(bytes, 0xff, length);
	}
}

/* One record from the one to the other, in parts: 0, or -ENOENT. */
static int mend_one(struct petal_backup *to, const struct petal_backup *from,
		    const struct petal_mend_want *want)
{
	uint64_t pos = 0, offset = 0;
	int err = petal_mend_find(from->log, &from->cursor, want, &pos);

	while (err == 0 && offset < want->end_pos - pos) {
		uint64_t length = want->end_pos - pos - offset;

		if (length > PART_BYTES)
			length = PART_BYTES;
		err = petal_mend_put(to->log, want, pos, offset,
				     petal_log_at(from->log, pos) + offset,
				     length);
		offset += length;
	}
	return err;
}

static void mend(struct petal_backup *to, const struct petal_backup *from)
{
	struct petal_mend_want want;
	unsigned most = RECORDS_MAX;
	int more;

	while ((more = look(to, &want)) == 1) {
		assert_true(most-- > 0);
		assert_ok(mend_one(to, from, &want));
	}
	assert_int_equal(more, 0);
}

static void assert_whole(struct fixture *f, struct petal_backup *b)
{
	struct petal_recovery r;

	assert_ok(petal_backup_leaves(b, &r));
	assert_ok(petal_recovery_check(&r, NULL));
	for (unsigned n = 0; n < f->count; n++) {
		uint64_t offset = f->at[n] % DUO_DATA_BYTES;
		struct petal_record record;
		uint64_t length;

		memcpy((void *)&record, f->whole + offset, sizeof(record));
		length = record.type == PETAL_RECORD_TYPE_PADDING
				 ? PETAL_RECORD_DURABLE_BYTES
				 : PETAL_RECORD_HEADER_BYTES +
					   (uint64_t)record.length;
		assert_memory_equal(b->log->data + offset + 8,
				    f->whole + offset + 8, length - 8);
	}
}

static void look__whole_log_lacks_nothing(void **state)
{
	struct fixture *f = *state;
	struct petal_record_cursor end = f->one->cursor;
	struct petal_mend_want want;

	assert_int_equal(look(f->one, &want), 0);
	assert_int_equal(petal_mend_look(f->one->log, end.pos, &end, &want), 0);
	assert_outcome(petal_mend_look(f->one->log, end.pos + 64, &end, &want),
		       -PETAL_ECORRUPT);
	assert_outcome(petal_mend_look(f->one->log, 3, &end, &want),
		       -PETAL_ECORRUPT);
}

static void look__names_the_record_and_where_it_ends(void **state)
{
	struct fixture *f = *state;

	for (unsigned n = 0; n < f->count; n++) {
		const struct petal_record_durable *record =
			(void *)petal_log_at(f->other->log, f->at[n]);
		struct petal_mend_want want;

		damage(f, f->one, n, 3);
		assert_int_equal(look(f->one, &want), 1);
		assert_int_equal(want.lsn, record->lsn);
		assert_int_equal(want.crc, record->hdr_crc);
		/* The one before may be the bad one. */
		assert_int_equal(want.from_pos, f->at[n > 0 ? n - 1 : 0]);
		assert_int_equal(want.end_pos, f->at[n + 1]);
		mend(f->one, f->other);
	}
	assert_whole(f, f->one);
}

/* F3: two logs, damaged at different places, have all there is. */
static void mend__damage_at_different_places_is_no_loss(void **state)
{
	struct fixture *f = *state;
	uint64_t random = 7;

	for (uint64_t round = petal_test_rounds(300); round > 0; round--) {
		struct petal_mend_want want;
		unsigned bad[2] = { 0 };

		for (unsigned n = 0; n < f->count; n++) {
			uint64_t dice = petal_test_random(&random);

			if (dice % 4 > 1)
				continue;
			damage(f, dice % 4 == 0 ? f->one : f->other, n,
			       dice >> 8);
			bad[dice % 4]++;
		}
		/* Either from the other, as far as that goes by itself. */
		while (look(f->one, &want) == 1)
			assert_ok(mend_one(f->one, f->other, &want));
		mend(f->other, f->one);
		assert_whole(f, f->one);
		assert_whole(f, f->other);
	}
}

static void find__what_is_damaged_on_both_is_nowhere(void **state)
{
	struct fixture *f = *state;
	struct petal_mend_want want;
	uint64_t pos;

	for (unsigned n = 1; n < f->count; n += 3) {
		damage(f, f->one, n, 4);
		damage(f, f->other, n, 3);
		assert_int_equal(look(f->one, &want), 1);
		assert_outcome(petal_mend_find(f->other->log, &f->other->cursor,
					       &want, &pos),
			       -ENOENT);
		memcpy(f->one->log->data, f->whole, DUO_DATA_BYTES);
		memcpy(f->other->log->data, f->whole, DUO_DATA_BYTES);
	}
}

/* A producer has put what looks like a record, which follows on nothing. */
static void look__what_a_payload_holds_is_no_record(void **state)
{
	struct fixture *f = *state;

	for (unsigned n = 1; n < f->count; n++) {
		struct petal_record_cursor forged = { 0 };
		struct petal_record_durable real;
		struct petal_mend_want want;
		uint8_t *inside = petal_log_at(f->one->log, f->at[n]) +
				  2 * PETAL_RECORD_ALIGN;
		struct petal_record_durable *record = (void *)inside;

		if (f->at[n + 1] - f->at[n] <
			    4 * PETAL_RECORD_ALIGN +
				    PETAL_RECORD_DURABLE_BYTES ||
		    f->at[n] % DUO_DATA_BYTES + 1024 > DUO_DATA_BYTES)
			continue;
		memcpy((void *)&real, petal_log_at(f->one->log, f->at[n]),
		       sizeof(real));
		damage(f, f->one, n, 3);
		memset(inside, 0, PETAL_RECORD_DURABLE_BYTES);
		record->record.type = PETAL_RECORD_TYPE_PADDING;
		record->record.length = PETAL_RECORD_ENVELOPE_BYTES;
		forged.lsn = f->one->cursor.lsn - 1;
		forged.epoch = real.epoch;
		forged.crc = 7;
		petal_record_stamp(record, &forged);
		assert_int_equal(look(f->one, &want), 1);
		assert_int_equal(want.lsn, real.lsn);
		assert_int_equal(want.crc, real.hdr_crc);
		assert_int_equal(want.end_pos, f->at[n + 1]);
		mend(f->one, f->other);
		assert_whole(f, f->one);
	}
}

/* Another record with good CRCs, shorter or not, in the place of one. */
static void forge(struct fixture *f, unsigned n, uint32_t less)
{
	struct petal_record_durable *record =
		(void *)petal_log_at(f->one->log, f->at[n]);
	struct petal_record_cursor at = { .pos = f->at[n],
					  .lsn = record->lsn - 1,
					  .epoch = record->epoch,
					  .crc = record->prev_crc };

	record->record.length -= less;
	((uint8_t *)(record + 1))[0] ^= 1;
	record->payload_crc =
		petal_record_payload_crc(record, record->record.length);
	petal_record_stamp(record, &at);
}

/* Who can write to a primary's memory can put there what its log never had. */
static void look__a_record_in_the_place_of_another_is_none(void **state)
{
	struct fixture *f = *state;

	for (unsigned n = 0; n < f->count; n++) {
		const struct petal_record_durable *real =
			(void *)petal_log_at(f->other->log, f->at[n]);
		struct petal_mend_want want;

		if (real->record.type == PETAL_RECORD_TYPE_PADDING)
			continue;
		forge(f, n, real->record.length > 512 ? n % 2 * 128 : 0);
		assert_int_equal(look(f->one, &want), 1);
		assert_int_equal(want.lsn, real->lsn);
		assert_int_equal(want.crc, real->hdr_crc);
		mend(f->one, f->other);
		assert_whole(f, f->one);
	}
	/* And several in a row, up to the end. */
	for (unsigned n = f->count - 5; n < f->count; n++)
		forge(f, n, 0);
	mend(f->one, f->other);
	assert_whole(f, f->one);
}

/* Of another log, in whatever it differs. */
static void find__only_that_very_record(void **state)
{
	struct fixture *f = *state;
	struct petal_mend_want want, asked;
	uint64_t pos;

	damage(f, f->one, 5, 3);
	assert_int_equal(look(f->one, &want), 1);
	assert_ok(
		petal_mend_find(f->other->log, &f->other->cursor, &want, &pos));
	assert_int_equal(pos, f->at[5]);
	for (unsigned n = 0; n < 7; n++) {
		asked = want;
		asked.lsn += n == 0;
		asked.crc ^= n == 1;
		asked.end_pos += n == 2 ? 64 : n == 3 ? 1 : 0;
		if (n == 4)
			asked.from_pos = f->at[5] + 64;
		asked.from_pos += n == 5;
		if (n == 6)
			asked.from_pos = asked.end_pos - 2 * DUO_DATA_BYTES;
		assert_outcome(petal_mend_find(f->other->log, &f->other->cursor,
					       &asked, &pos),
			       -ENOENT);
	}
	asked = want;
	asked.from_pos = 0;
	asked.end_pos = UINT64_MAX - 63;
	assert_outcome(petal_mend_find(f->other->log, &f->other->cursor, &asked,
				       &pos),
		       -ENOENT);
}

static void put__nowhere_but_where_the_damage_is(void **state)
{
	struct fixture *f = *state;
	struct petal_mend_want want;
	uint8_t bytes[64] = { 0 };
	uint64_t length;

	damage(f, f->one, 5, 3);
	assert_int_equal(look(f->one, &want), 1);
	length = want.end_pos - want.from_pos;
	assert_outcome(petal_mend_put(f->one->log, &want, want.from_pos - 64, 0,
				      bytes, 1),
		       -EINVAL);
	assert_outcome(petal_mend_put(f->one->log, &want, want.end_pos, 0,
				      bytes, 0),
		       -EINVAL);
	assert_outcome(petal_mend_put(f->one->log, &want, want.from_pos + 8, 0,
				      bytes, 1),
		       -EINVAL);
	assert_outcome(petal_mend_put(f->one->log, &want, want.from_pos,
				      length - 63, bytes, 64),
		       -EINVAL);
	assert_outcome(petal_mend_put(f->one->log, &want, want.from_pos,
				      UINT64_MAX - 63, bytes, 64),
		       -EINVAL);
	assert_outcome(petal_mend_put(f->one->log, &want, want.from_pos, 64,
				      bytes, UINT64_MAX),
		       -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
		TEST(look__whole_log_lacks_nothing),
		TEST(look__names_the_record_and_where_it_ends),
		TEST(mend__damage_at_different_places_is_no_loss),
		TEST(find__what_is_damaged_on_both_is_nowhere),
		TEST(look__what_a_payload_holds_is_no_record),
		TEST(look__a_record_in_the_place_of_another_is_none),
		TEST(find__only_that_very_record),
		TEST(put__nowhere_but_where_the_damage_is),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

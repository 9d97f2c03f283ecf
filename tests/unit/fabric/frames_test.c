/* SPDX-License-Identifier: Apache-2.0 */
/* The frames of fabric/wire/frames.h, over a stream in memory that delivers any number of bytes. */
#include "tests/check.h"

#include "fabric/wire/frames.h"

enum { KEY = 77, MEMORY_BYTES = 1 << 18, QUEUE_MAX = 1 << 15 };

/* A frame or a direct write on its way. */
struct packet {
	uint8_t *to, *bytes;
	uint32_t length, landed;
};

struct side {
	struct wire_frames frames;
	struct side *peer;
	uint8_t memory[MEMORY_BYTES];
	uint8_t expected[MEMORY_BYTES];
	struct packet queue[QUEUE_MAX];
	unsigned posted, delivered;
	uint64_t begun, wrote, landed; /* reported writes in frames */
	unsigned direct, refused;
	bool is_revoked, is_full;
};

static uint64_t seed = 1;
static uint8_t source[2 * WIRE_FRAMES_ENTRY_MAX];

static uint32_t chance(uint32_t below)
{
	return (uint32_t)(petal_test_random(&seed) % below);
}

static void enqueue(struct side *s, uint8_t *to, const void *bytes,
		    uint32_t length)
{
	assert_true(s->posted - s->delivered < QUEUE_MAX);
	s->queue[s->posted++ % QUEUE_MAX] =
		(struct packet){ to, memcpy(malloc(length + 1), bytes, length),
				 length, 0 };
}

static int post(void *self, const void *frame, uint32_t bytes, uint32_t offset)
{
	struct side *s = self;

	if (s->is_full)
		return -EAGAIN;
	assert_true(offset + bytes <= WIRE_FRAMES_BOX_BYTES);
	enqueue(s, s->peer->frames.inbox + offset, frame, bytes);
	return 0;
}

static void *find(void *self, uint64_t key, uint64_t offset, uint32_t length)
{
	struct side *s = self;

	return key == KEY && !s->is_revoked && offset <= MEMORY_BYTES - length
		       ? s->memory + offset
		       : NULL;
}

static void deliver(struct side *s, uint32_t most)
{
	while (most > 0 && s->delivered != s->posted) {
		struct packet *p = &s->queue[s->delivered % QUEUE_MAX];
		uint32_t left = p->length - p->landed;
		uint32_t step = left < most ? left : most;

		memcpy(p->to + p->landed, p->bytes + p->landed, step);
		p->landed += step;
		most -= step;
		if (step < left)
			return;
		free(p->bytes);
		s->delivered++;
	}
}

static struct side *open_pair(void)
{
	struct side *pair = calloc(2, sizeof(*pair));

	assert_non_null(pair);
	for (unsigned i = 0; i < 2; i++) {
		pair[i].peer = &pair[1 - i];
		pair[i].frames.port =
			(struct wire_frames_port){ &pair[i], post, find };
	}
	for (size_t i = 0; i < sizeof(source); i++)
		source[i] = (uint8_t)(1 + chance(255));
	return pair;
}

static int add(struct side *s, enum wire_frames_kind kind, uint32_t offset,
	       uint32_t length)
{
	const struct wire_frames_write write = { kind,    source + chance(64),
						 length,  KEY,
						 offset,  s->begun,
						 s->begun };
	int outcome = wire_frames_add(&s->frames, &write);

	s->refused += outcome == -EAGAIN;
	if (outcome == -EAGAIN)
		return outcome;
	assert_in_range(outcome, 0, WIRE_FRAMES_DIRECT);
	memcpy(s->peer->expected + offset, write.bytes, length);
	if (outcome == WIRE_FRAMES_DIRECT)
		enqueue(s, s->peer->memory + offset, write.bytes, length);
	s->direct += outcome == WIRE_FRAMES_DIRECT;
	s->begun += outcome == 0 && kind == WIRE_FRAMES_NOTIFY;
	return outcome;
}

static void take(struct side *s, unsigned events)
{
	struct petal_wire_event event;

	assert_ok(wire_frames_take(&s->frames));
	while (events-- > 0 && wire_frames_event(&s->frames, false, &event)) {
		assert_ok(event.status);
		if (event.type == PETAL_WIRE_LANDED)
			assert_int_equal(event.data, s->landed++);
		else
			assert_int_equal(event.cookie, s->wrote++);
		assert_true(s->wrote <= s->peer->landed);
	}
}

/* Runs until nothing is in flight. Then all must have landed, and have been reported. */
static void settle(struct side *pair)
{
	for (unsigned i = 0; i < 12; i++) {
		struct side *s = &pair[i % 2];

		s->is_full = false;
		take(s, UINT32_MAX);
		assert_ok(wire_frames_flush(&s->frames));
		deliver(s, UINT32_MAX);
	}
	for (struct side *s = pair; s < pair + 2; s++) {
		assert_false(wire_frames_is_due(&s->frames));
		assert_false(s->frames.owes_credit);
		assert_int_equal(s->wrote, s->begun);
		assert_ok(memcmp(s->memory, s->expected, MEMORY_BYTES));
	}
}

static void act(struct side *s, uint32_t longest, uint32_t delivered)
{
	uint32_t dice = chance(16);

	if (dice < 4)
		add(s, WIRE_FRAMES_PUT, 64 * chance(64), 1 + chance(64));
	else if (dice < 8)
		add(s, dice & 1 ? WIRE_FRAMES_PUSH : WIRE_FRAMES_NOTIFY,
		    chance(MEMORY_BYTES - longest), chance(longest));
	else if (dice < 10)
		wire_frames_flush(&s->frames);
	else if (dice < 13)
		deliver(s, chance(delivered));
	else if (dice < 15)
		take(s, chance(8));
	else
		s->is_full = chance(8) == 0;
}

static void writes__land_in_the_order_of_their_calls(void **state)
{
	struct side *pair = open_pair();

	(void)state;
	for (unsigned round = 0; round < 60; round++) {
		uint32_t longest = round % 3 ? 600
					     : WIRE_FRAMES_ENTRY_MAX + 4096;
		uint32_t delivered = 4u << chance(15);

		for (unsigned i = 0; i < 6000; i++)
			act(&pair[chance(2)], longest, delivered);
		settle(pair);
	}
	assert_true(pair->frames.open_pos > 10 * WIRE_FRAMES_LAP_BYTES);
	assert_true(pair->direct > 0 && pair->refused > 0);
	free(pair);
}

static void flush__posts_one_frame_for_many_writes(void **state)
{
	struct side *pair = open_pair();

	(void)state;
	for (unsigned i = 0; i < 100; i++)
		assert_ok(
			add(pair, (enum wire_frames_kind)(i % 2), 512 * i, 64));
	assert_int_equal(pair->posted, 0);
	settle(pair);
	assert_int_equal(pair[0].posted, 1);
	assert_int_equal(pair[1].posted, 0);
	free(pair);
}

static void direct_write__waits_for_credit_of_the_same_bytes(void **state)
{
	const uint32_t length = WIRE_FRAMES_ENTRY_MAX + 1;
	struct side *pair = open_pair();

	(void)state;
	assert_ok(add(pair, WIRE_FRAMES_PUSH, length, 8));
	assert_int_equal(add(pair, WIRE_FRAMES_PUSH, 0, length),
			 WIRE_FRAMES_DIRECT);
	assert_outcome(add(pair, WIRE_FRAMES_PUSH, 1, length), -EAGAIN);
	settle(pair);
	assert_int_equal(add(pair, WIRE_FRAMES_PUSH, 1, length),
			 WIRE_FRAMES_DIRECT);
	settle(pair);
	free(pair);
}

static void full_outboxes__do_not_block_each_other(void **state)
{
	struct side *pair = open_pair();

	(void)state;
	for (unsigned round = 0; round < 8; round++) {
		for (struct side *s = pair; s < pair + 2; s++) {
			assert_ok(add(s, WIRE_FRAMES_PUT, 0, 8));
			while (add(s, WIRE_FRAMES_PUT, 0, 8) == 0) {
				if (chance(1u << round) == 0)
					wire_frames_flush(&s->frames);
			}
		}
		/* Each side spends its last bytes on an answer before the rest comes. */
		for (struct side *s = pair; s < pair + 2; s++)
			deliver(s, WIRE_FRAMES_LAP_BYTES / 2);
		for (struct side *s = pair; s < pair + 2; s++) {
			take(s, 0);
			wire_frames_flush(&s->frames);
		}
		settle(pair);
	}
	free(pair);
}

static void entry__for_a_revoked_region_lands_nowhere(void **state)
{
	struct side *pair = open_pair();
	struct petal_wire_event event;

	(void)state;
	assert_ok(add(pair, WIRE_FRAMES_NOTIFY, 0, 64));
	assert_ok(wire_frames_flush(&pair->frames));
	deliver(pair, UINT32_MAX);
	pair[1].is_revoked = true;
	assert_outcome(wire_frames_take(&pair[1].frames), -EACCES);
	pair[1].is_revoked = false;
	assert_outcome(wire_frames_take(&pair[1].frames), -EACCES);
	assert_int_equal(pair[1].memory[0], 0);
	assert_false(wire_frames_event(&pair[1].frames, true, &event));
	assert_false(wire_frames_event(&pair->frames, false, &event));
	assert_true(wire_frames_event(&pair->frames, true, &event));
	assert_outcome(event.status, -ECANCELED);
	free(pair);
}

/* The frame has a head, an entry with 32 bytes at offset 0, and the last mark. */
static void frame__with_a_bad_field_lands_nowhere(void **state)
{
	static const struct {
		unsigned at;
		uint8_t flips;
		int err;
	} cases[] = {
		{ 0, 0x01, -EPROTO },  /* size: no multiple of 32 */
		{ 0, 0x60, -EPROTO },  /* size: 0 */
		{ 0, 0x20, -EPROTO },  /* size: ends in the payload */
		{ 3, 0x80, -EPROTO },  /* size: too large */
		{ 4, 0x02, -EPROTO },  /* flags */
		{ 8, 0x20, -EPROTO },  /* credit for nothing */
		{ 16, 0x20, -EPROTO }, /* first mark */
		{ 24, 0x01, -EACCES }, /* key */
		{ 39, 0x80, -EACCES }, /* offset */
		{ 48, 0x01, -EPROTO }, /* length: past the frame */
		{ 51, 0xff, -EPROTO },
		{ 52, 0x02, -EPROTO }, /* the entry's flags */
		{ 88, 0x20, -EPROTO }, /* last mark */
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct side *pair = open_pair();

		assert_ok(add(pair, WIRE_FRAMES_PUT, 0, 32));
		assert_ok(wire_frames_flush(&pair->frames));
		deliver(pair, UINT32_MAX);
		pair[1].frames.inbox[cases[i].at] ^= cases[i].flips;
		assert_outcome(wire_frames_take(&pair[1].frames), cases[i].err);
		assert_int_equal(pair[1].memory[0], 0);
		free(pair);
	}
}

static void notifications__beyond_the_limit_are_refused(void **state)
{
	struct side *pair = open_pair();

	(void)state;
	for (unsigned i = 0; i <= WIRE_FRAMES_REPORTS_MAX; i++) {
		pair->frames.reports_begun = 0;
		assert_ok(add(pair, WIRE_FRAMES_NOTIFY, 0, 0));
	}
	assert_ok(wire_frames_flush(&pair->frames));
	deliver(pair, UINT32_MAX);
	assert_outcome(wire_frames_take(&pair[1].frames), -EPROTO);
	free(pair);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes__land_in_the_order_of_their_calls),
		cmocka_unit_test(flush__posts_one_frame_for_many_writes),
		cmocka_unit_test(
			direct_write__waits_for_credit_of_the_same_bytes),
		cmocka_unit_test(full_outboxes__do_not_block_each_other),
		cmocka_unit_test(entry__for_a_revoked_region_lands_nowhere),
		cmocka_unit_test(frame__with_a_bad_field_lands_nowhere),
		cmocka_unit_test(notifications__beyond_the_limit_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages at random wait for all reasons at once, in a queue with few slots: for their
 * time, for others of their key, for the next try, or for a taker. Some takers are slow.
 * Each message is done once, or expires, and none comes before an older one of its key.
 */
#include "tests/unit/fabric/primary.h"

#define MESSAGES 1500u
#define KEYS 12u
#define HELD 4u

struct note {
	uint64_t key;
	uint64_t lapse_ns; /* 0: never */
	bool is_done;
};

struct fixture {
	struct duo *duo;
	uint64_t random;
	uint64_t put, done;
	struct note notes[MESSAGES];
	struct petal_message held[HELD]; /* lsn 0: none */
};

/* As share_of() in fabric/ring/ring.c. */
static bool has_room(struct duo *d, uint64_t share)
{
	return petal_mpsc_used(&d->t.log.ring) + 512 <= share;
}

/* The holder of the foremost message may use all of the room. */
static bool may_acknowledge(struct duo *d, uint64_t lsn)
{
	return lsn == petal_load(&d->t.log.marks->foremost_lsn,
				 PETAL_RELAXED) ||
	       has_room(d, DUO_DATA_BYTES / 32 * 13);
}

static void put_one(struct fixture *f)
{
	struct duo *d = f->duo;
	uint64_t dice = petal_test_random(&f->random);
	const uint64_t number = f->put;
	const struct petal_output output = {
		.queue = WORK,
		.length = sizeof(number),
		.bytes = &number,
		.key = dice & 1 ? (dice >> 8) % KEYS : 0,
		.after_ns = dice & 2 ? (dice >> 16) % PETAL_S(20) : 0,
		.expires_ns = dice & 4 ? 1 + (dice >> 24) % PETAL_S(30) : 0,
	};

	if (!has_room(d, DUO_DATA_BYTES / 8 * 3))
		return;
	assert_true(trio_forward(&d->source, NULL, 0, &output, 1) > 0);
	f->notes[f->put++] = (struct note){
		.key = output.key,
		.lapse_ns = output.expires_ns == 0
				    ? 0
				    : d->t.now_ns + output.expires_ns,
	};
}

/* Older ones of its key are done, or nobody had them in time. */
static void check(const struct fixture *f, uint64_t number)
{
	const struct note *note = &f->notes[number];

	assert_true(number < f->put && !note->is_done);
	for (uint64_t i = 0; note->key != 0 && i < number; i++) {
		const struct note *older = &f->notes[i];

		assert_true(older->key != note->key || older->is_done ||
			    (older->lapse_ns != 0 &&
			     older->lapse_ns <= f->duo->t.now_ns));
	}
}

static void acknowledge(struct fixture *f, const struct petal_message *message)
{
	uint64_t number;

	if (!may_acknowledge(f->duo, message->lsn))
		return;
	memcpy(&number, message->bytes, sizeof(number));
	/* The lease may have ended. */
	if (forward(f->duo, message, 0, NULL) < 0)
		return;
	assert_true(number < f->put && !f->notes[number].is_done);
	f->notes[number].is_done = true;
	f->done++;
}

/* A slow taker reads the message in place, and nobody may write there meanwhile. */
static void take_one(struct fixture *f)
{
	struct duo *d = f->duo;
	struct petal_queue *table = &d->worker.log.queues[WORK - 1];
	uint64_t dice = petal_test_random(&f->random), number;
	struct petal_message *held = &f->held[(dice >> 4) % HELD];
	struct petal_queue_lease lease;
	struct petal_message message;

	if (trio_take(&d->worker, WORK, &message) != 0)
		return;
	assert_int_equal(message.length, sizeof(number));
	memcpy(&number, message.bytes, sizeof(number));
	check(f, number);
	lease = (struct petal_queue_lease){ message.ordinal, message.lease };
	switch (dice % 8) {
	case 0:
		assert_ok(petal_queue_release(table, &lease));
		return;
	case 1:
		if (held->lsn == 0)
			*held = message;
		return;
	case 2:
	case 3:
	case 4:
		assert_ok(petal_queue_delay(
			table, &lease, d->t.now_ns + (dice >> 8) % PETAL_S(10),
			-EIO));
		return;
	default:
		acknowledge(f, &message);
	}
}

static void end_one(struct fixture *f)
{
	uint64_t dice = petal_test_random(&f->random);
	struct petal_message *held = &f->held[dice % HELD];

	if (held->lsn == 0 || (dice >> 8) % 32 != 0)
		return;
	acknowledge(f, held);
	held->lsn = 0;
}

/* A message that is aside and had a slot counts as done there. */
static uint64_t done_of(struct duo *d)
{
	struct petal_queue_counts counts;

	petal_queue_counts(&d->t.log.queues[WORK - 1], &counts);
	return counts.done - d->t.primary.queues.aside[WORK - 1].lifted;
}

static void all__are_done_once_and_in_order(void **state)
{
	const uint64_t rounds = petal_test_rounds(4);

	for (uint64_t seed = 1; seed <= rounds; seed++) {
		struct fixture *f = calloc(1, sizeof(*f));
		struct trio_options few = options;
		uint64_t expired = 0;

		few.slots = seed % 2 ? 8 : 32;
		few.lease_ns = PETAL_MS(100) << seed / 2 % 8;
		setup_with(state, &few);
		f->duo = *state;
		f->random = seed;
		duo_link(f->duo);
		for (unsigned i = 0; i < 100 * MESSAGES; i++) {
			uint64_t dice = petal_test_random(&f->random);

			if (f->put < MESSAGES && dice & 1)
				put_one(f);
			else
				take_one(f);
			end_one(f);
			f->duo->t.now_ns += (dice >> 8) % PETAL_MS(100);
			trio_rest(&f->duo->t);
			if (f->put == MESSAGES && done_of(f->duo) == MESSAGES)
				break;
		}
		for (uint64_t i = 0; i < f->put; i++) {
			assert_true(f->notes[i].is_done ||
				    f->notes[i].lapse_ns != 0);
			expired += !f->notes[i].is_done;
		}
		assert_int_equal(f->put, MESSAGES);
		assert_int_equal(done_of(f->duo), MESSAGES);
		assert_int_equal(f->done + expired, MESSAGES);
		assert_int_equal(f->duo->t.primary.queues.aside[WORK - 1].count,
				 0);
		assert_int_equal(f->duo->t.primary.trim_pos, end_of(f->duo));
		free(f);
		teardown(state);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all__are_done_once_and_in_order),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

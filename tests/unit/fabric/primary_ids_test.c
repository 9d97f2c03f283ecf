/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message whose id its queue knows is dropped where its record is accepted, for
 * whoever reads that later; and how much of the log is kept to know it.
 */
#include "tests/unit/fabric/primary.h"

#include "fabric/log/txn.h"

#define DONE 2u /* which is to know no ids */
#define IDS 8u

static int setup_ids(void **state)
{
	struct trio_options with_ids = options;

	with_ids.known_ids = IDS;
	setup_with(state, &with_ids);
	duo_link(*state);
	return 0;
}

static struct petal_output output_of(const char *text, uint64_t id)
{
	return (struct petal_output){ .queue = WORK,
				      .length = (uint32_t)strlen(text),
				      .bytes = text,
				      .id = id };
}

/* Returns the outcome. */
static int64_t put_id(struct duo *f, const char *text, uint64_t id)
{
	const struct petal_output output = output_of(text, id);
	uint64_t sequence = trio_forward(&f->source, NULL, 0, &output, 1);

	assert_true(sequence > 0);
	trio_rest(&f->t);
	return trio_outcome(&f->source, sequence);
}

static void work_off(struct duo *f, const char *text)
{
	struct petal_message message = take(&f->worker, WORK, text);

	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
}

static void id__message_that_comes_again_is_put_and_not_handed_out(void **state)
{
	struct duo *f = *state;
	int64_t first = put_id(f, "one", 7);

	assert_true(first > 0);
	assert_true(put_id(f, "one", 7) > first);
	assert_int_equal(put_id(f, "other", 7), -EEXIST);
	assert_true(reached(f, PETAL_LEVEL_DISK3));
	assert_true(put_id(f, "two", 8) > 0);
	work_off(f, "one");
	/* That it is done changes nothing. */
	assert_true(put_id(f, "one", 7) > 0);
	assert_int_equal(put_id(f, "other", 7), -EEXIST);
	work_off(f, "two");
	assert_none(&f->worker, WORK);
	assert_int_equal(f->t.primary.retention.known[0]->dropped, 2);
	trio_check_bytes(&f->t);
}

/* Of one record, some; and its acknowledgement counts. */
static void id__rest_of_the_record_is_as_it_was(void **state)
{
	struct duo *f = *state;
	const struct petal_output outputs[] = {
		output_of("new", 1),
		output_of("known", 7),
		output_of("new", 1),
		{ .queue = DONE, .length = 4, .bytes = "done" },
		{ .queue = WORK,
		  .length = 5,
		  .bytes = "known",
		  .key = 3,
		  .id = 7 },
		output_of("without", 0),
	};
	struct petal_message input;
	uint64_t sequence;

	assert_true(put_id(f, "input", 7) > 0);
	input = take(&f->worker, WORK, "input");
	sequence = trio_forward(&f->worker, &input, 1, outputs, 6);
	trio_rest(&f->t);
	assert_true(trio_outcome(&f->worker, sequence) > 0);
	assert_int_equal(take(&f->worker, WORK, "new").index, 0);
	assert_int_equal(take(&f->worker, WORK, "without").index, 5);
	assert_none(&f->worker, WORK);
	take(&f->worker, DONE, "done");
	assert_true(reached(f, PETAL_LEVEL_DISK3));
}

/* What was refused was not put, so its id is new the next time. */
static void id__refused_record_leaves_none(void **state)
{
	struct duo *f = *state;
	const struct petal_output output = output_of("late", 7);
	struct petal_output stray = output;
	struct petal_message input;
	uint64_t sequence;

	assert_true(put_id(f, "input", 1) > 0);
	input = take(&f->worker, WORK, "input");
	input.lease += UINT64_C(1) << 16;
	sequence = trio_forward(&f->worker, &input, 1, &output, 1);
	trio_rest(&f->t);
	assert_int_equal(trio_outcome(&f->worker, sequence), -ESTALE);
	stray.queue = DONE;
	sequence = trio_forward(&f->worker, NULL, 0, &stray, 1);
	trio_rest(&f->t);
	assert_int_equal(trio_outcome(&f->worker, sequence), -EINVAL);
	assert_true(put_id(f, "on time", 7) > 0);
	take(&f->worker, WORK, "on time");
}

/* That is for the primary to say, and nobody would hear of the message. */
static void id__put_that_is_marked_as_dropped_is_refused(void **state)
{
	struct duo *f = *state;
	struct petal_output output = output_of("marked", 0);
	uint64_t sequence;

	output.queue |= PETAL_TXN_DROPPED;
	for (output.id = 0; output.id < 2; output.id++) {
		sequence = trio_forward(&f->source, NULL, 0, &output, 1);
		trio_rest(&f->t);
		assert_int_equal(trio_outcome(&f->source, sequence), -EINVAL);
	}
}

static void window__is_the_last_ids_and_the_log_is_kept_for_them(void **state)
{
	struct duo *f = *state;
	uint64_t second_pos = 0;

	for (uint64_t id = 1; id <= IDS + 1; id++) {
		if (id == 2)
			second_pos = end_of(f);
		assert_true(put_id(f, "x", id) > 0);
		work_off(f, "x");
	}
	assert_int_equal(f->t.primary.trim_pos, second_pos);
	put_id(f, "x", 2);
	assert_none(&f->worker, WORK);
	put_id(f, "x", 1);
	work_off(f, "x");
	assert_true(f->t.primary.trim_pos > second_pos);
	assert_int_equal(f->t.primary.retention.known[0]->early, 0);
}

/* With other messages behind it, and nothing but the id to keep the log for. */
static void window__leaves_room_for_the_longest_record(void **state)
{
	struct duo *f = *state;
	struct petal_mpsc *ring = &f->source.log.ring;
	uint64_t longest = petal_record_extent(ring->length_max), most = 0;

	assert_true(put_id(f, "first", 7) > 0);
	work_off(f, "first");
	for (unsigned n = 0; n < 400; n++) {
		assert_true(put(f, 0, "without") > 0);
		trio_rest(&f->t);
		if (petal_mpsc_used(ring) > most)
			most = petal_mpsc_used(ring);
	}
	/* As fabric/ring/ring.c lets new work in. */
	assert_in_range(most + longest, 0, DUO_DATA_BYTES / 8 * 3);
	assert_true(most > DUO_DATA_BYTES / 16);
	assert_int_equal(f->t.primary.retention.known[0]->early, 0);
	assert_true(put_id(f, "first", 7) > 0);
	assert_none(&f->worker, WORK);
}

#define ID_TEST(name) cmocka_unit_test_setup_teardown(name, setup_ids, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		ID_TEST(id__message_that_comes_again_is_put_and_not_handed_out),
		ID_TEST(id__rest_of_the_record_is_as_it_was),
		ID_TEST(id__refused_record_leaves_none),
		ID_TEST(id__put_that_is_marked_as_dropped_is_refused),
		ID_TEST(window__is_the_last_ids_and_the_log_is_kept_for_them),
		ID_TEST(window__leaves_room_for_the_longest_record),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* A backup reads the primary's memory while the primary releases it. */
#include "fabric/client/local/backend.h"
#include "tests/unit/fabric/primary.h"

#define MESSAGES 50

static struct duo *releasing;

bool real_read_last(
	const struct petal_log *log,
	struct petal_record_cursor *last) __asm__("__real_petal_log_read_last");
bool read_last(
	const struct petal_log *log,
	struct petal_record_cursor *last) __asm__("__wrap_petal_log_read_last");
void end_call(struct opening *opening, struct petal_client_call *call,
	      int result, const char *why) __asm__("__wrap_opening_end");

/* Leaves the ring as a primary does that is preempted between its zeroes and its new head. */
static void begin_release(struct duo *f)
{
	uint64_t head = petal_mpsc_head(&f->t.log.ring);

	for (int i = 0; i < MESSAGES; i++) {
		struct petal_message message = take(&f->worker, WORK, "work");

		assert_true(forward(f, &message, 0, NULL) > 0);
		trio_rest(&f->t);
	}
	assert_true(petal_mpsc_head(&f->t.log.ring) > head);
	petal_store(&f->t.log.ring.shared->head, head, PETAL_RELAXED);
}

/* A cut makes this call between the choice of its range and its first read. */
bool read_last(const struct petal_log *log, struct petal_record_cursor *last)
{
	struct duo *f = releasing;

	releasing = NULL;
	if (f != NULL)
		begin_release(f);
	return real_read_last(log, last);
}

void end_call(struct opening *opening, struct petal_client_call *call,
	      int result, const char *why)
{
	(void)opening;
	(void)why;
	call->result = result;
}

/* Returns -EAGAIN if the call has to be tried again. */
static int cut(struct duo *f, bool has_packs)
{
	struct opening opening = { .ring.log = f->t.log };
	struct petal_client_call call = { .most = 16 };

	petal_store(&f->t.log.marks->shelved_pos, has_packs ? UINT64_MAX : 0,
		    PETAL_RELAXED);
	return opening_cut(&opening, &call) ? call.result : -EAGAIN;
}

static void fill(struct duo *f)
{
	for (int i = 0; i < MESSAGES; i++) {
		put(f, WORK, "work");
		trio_rest(&f->t);
	}
}

static void cut_during_release(struct duo *f, bool has_packs)
{
	fill(f);
	releasing = f;
	assert_outcome(cut(f, has_packs), -EAGAIN);
	assert_ok(cut(f, has_packs));
}

static void release__repeats_the_read_of_the_records(void **state)
{
	cut_during_release(*state, false);
}

static void release__repeats_the_search_for_packs(void **state)
{
	cut_during_release(*state, true);
}

static void damage__of_a_retained_record_is_reported(void **state)
{
	struct duo *f = *state;

	fill(f);
	memset(petal_log_at(&f->t.log, f->t.primary.trim_pos), 0, 16);
	assert_outcome(cut(f, false), -PETAL_ECORRUPT);
	assert_outcome(cut(f, true), -PETAL_ECORRUPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(release__repeats_the_read_of_the_records),
		TEST(release__repeats_the_search_for_packs),
		TEST(damage__of_a_retained_record_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers what fabric/log/txn.h promises: what was written comes back, and no bytes make
 * check read outside of them. Each buffer is as long as it says and not a byte
 * longer, so that AddressSanitizer sees the first step too far.
 *
 * Harder: PETAL_TEST_HARDER=100 tries as many times more mutations.
 */
#include "tests/check.h"

#include "fabric/log/txn.h"
#include "shm/crc32c.h"

#define QUEUES 4u

struct fixture {
	struct petal_message inputs[PETAL_TXN_ACKS_MAX];
	struct petal_output outputs[PETAL_TXN_PUTS_MAX];
	unsigned input_count;
	unsigned output_count;
	uint8_t *bytes;
	uint32_t length;
};

#define NUMBER 77u

static const struct petal_trace cause = { { 1, 2 }, 3, 4, 5 };

static const uint8_t text[256] = "as long as it says and not a byte longer";

static void fixture_make(struct fixture *f, unsigned input_count,
			 unsigned output_count, uint64_t *random)
{
	memset(f, 0, sizeof(*f));
	f->input_count = input_count;
	f->output_count = output_count;
	for (unsigned i = 0; i < input_count; i++)
		f->inputs[i] = (struct petal_message){
			.queue = 1 + i % QUEUES,
			.index = i,
			.lsn = petal_test_random(random),
			.ordinal = petal_test_random(random),
			.lease = petal_test_random(random),
		};
	for (unsigned i = 0; i < output_count; i++)
		f->outputs[i] = (struct petal_output){
			.queue = 1 + i % QUEUES,
			.length = (uint32_t)(petal_test_random(random) %
					     sizeof(text)),
			.bytes = text,
			.after_ns = i % 3 == 0 ? petal_test_random(random) : 0,
			.key = i % 4 == 0 ? petal_test_random(random) : 0,
			.id = i % 5 == 0 ? petal_test_random(random) : 0,
			.expires_ns = i % 7 == 1 ? 1 + i : 0,
			.trace = i % 6 == 3 ? &cause : NULL,
			.has_span = i % 12 == 3,
		};
	assert_ok(petal_txn_bytes(input_count, f->outputs, output_count,
				  &f->length));
	f->bytes = malloc(f->length);
	petal_txn_write(f->bytes, f->inputs, input_count, f->outputs,
			output_count, NUMBER);
}

/* The struct has padding, so its bytes may differ. */
static void assert_same_terms(const struct petal_output *given,
			      const struct petal_output *found)
{
	assert_int_equal(found->queue, given->queue);
	assert_int_equal(found->length, given->length);
	assert_int_equal(found->after_ns, given->after_ns);
	assert_int_equal(found->expires_ns, given->expires_ns);
	assert_int_equal(found->outlives, given->outlives);
	assert_int_equal(found->key, given->key);
	assert_int_equal(found->id, given->id);
}

static void assert_same_trace(const struct petal_output *given,
			      const struct petal_output *found)
{
	if (!given->trace) {
		assert_null(found->trace);
		return;
	}
	assert_true(found->has_span);
	if (given->has_span) {
		assert_memory_equal(found->trace, given->trace,
				    sizeof(*given->trace));
		return;
	}
	assert_memory_equal(found->trace->id, cause.id, sizeof(cause.id));
	assert_true(found->trace->parent == cause.span);
	assert_true(found->trace->span != cause.span);
}

static void assert_same(const struct fixture *f, const struct petal_txn *txn)
{
	assert_int_equal(txn->ack_count, f->input_count);
	assert_int_equal(txn->put_count, f->output_count);
	for (unsigned i = 0; i < f->input_count; i++) {
		assert_int_equal(txn->acks[i].queue, f->inputs[i].queue);
		assert_int_equal(txn->acks[i].index, f->inputs[i].index);
		assert_true(txn->acks[i].lsn == f->inputs[i].lsn);
		assert_true(txn->acks[i].ordinal == f->inputs[i].ordinal);
		assert_true(txn->acks[i].lease == f->inputs[i].lease);
	}
	for (unsigned i = 0; i < f->output_count; i++) {
		struct petal_output output;

		petal_txn_output(f->bytes, txn, i, &output);
		assert_same_trace(&f->outputs[i], &output);
		assert_same_terms(&f->outputs[i], &output);
		assert_int_equal(txn->puts[i].queue, f->outputs[i].queue);
		assert_int_equal(txn->puts[i].length, f->outputs[i].length);
		assert_memory_equal(f->bytes + txn->puts[i].offset, text,
				    f->outputs[i].length);
		assert_int_equal(txn->puts[i].has_terms,
				 petal_txn_has_terms(&f->outputs[i]));
		assert_true(txn->puts[i].id == f->outputs[i].id);
		assert_true(txn->puts[i].expires_ns ==
			    f->outputs[i].expires_ns);
		if (!txn->puts[i].has_terms)
			continue;
		assert_true(txn->puts[i].terms.after_ns ==
			    f->outputs[i].after_ns);
		assert_true(txn->puts[i].terms.key == f->outputs[i].key);
	}
}

static void write__comes_back_from_check_at_every_size(void **state)
{
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 1;

	(void)state;
	for (unsigned acks = 0; acks <= PETAL_TXN_ACKS_MAX; acks += 7) {
		for (unsigned puts = 0; puts <= PETAL_TXN_PUTS_MAX; puts += 8) {
			fixture_make(&f, acks, puts, &random);
			assert_ok(petal_txn_check(f.bytes, f.length, QUEUES,
						  &txn));
			assert_same(&f, &txn);
			free(f.bytes);
		}
	}
}

/* 8 for the head, 8 for the put, 8 for the bytes. */
static void bytes__message_without_terms_takes_no_room_for_them(void **state)
{
	struct petal_output output = { .queue = 1, .length = 5 };
	uint32_t bytes;

	(void)state;
	assert_ok(petal_txn_bytes(0, &output, 1, &bytes));
	assert_int_equal(bytes, 24);
	output.after_ns = 1;
	assert_ok(petal_txn_bytes(0, &output, 1, &bytes));
	assert_int_equal(bytes, 24 + sizeof(struct petal_txn_terms));
	output.after_ns = 0;
	output.id = 1;
	assert_ok(petal_txn_bytes(0, &output, 1, &bytes));
	assert_int_equal(bytes, 24 + 8);
	output.expires_ns = 1;
	assert_ok(petal_txn_bytes(0, &output, 1, &bytes));
	assert_int_equal(bytes, 24 + 16);
	output.trace = &cause;
	assert_ok(petal_txn_bytes(0, &output, 1, &bytes));
	assert_int_equal(bytes, 24 + 16 + sizeof(cause));
}

/* Of one cause, in a record with this number. */
static uint64_t span_of(uint64_t number, unsigned i)
{
	struct petal_output outputs[] = { { .queue = 1, .trace = &cause },
					  { .queue = 1, .trace = &cause } };
	struct petal_output found;
	uint64_t bytes[32];
	struct petal_txn txn;
	uint32_t length;

	assert_ok(petal_txn_bytes(0, outputs, 2, &length));
	assert_true(length <= sizeof(bytes));
	petal_txn_write(bytes, NULL, 0, outputs, 2, number);
	assert_ok(petal_txn_check(bytes, length, QUEUES, &txn));
	petal_txn_output(bytes, &txn, i, &found);
	return found.trace->span;
}

static void span__is_of_one_message_and_the_same_when_sent_again(void **state)
{
	uint64_t number = petal_txn_number(5, 1);

	(void)state;
	assert_true(span_of(number, 0) == span_of(number, 0));
	assert_true(span_of(number, 0) != span_of(number, 1));
	assert_true(span_of(number, 1) != span_of(petal_txn_number(5, 2), 0));
	assert_true(span_of(number, 0) != span_of(petal_txn_number(6, 1), 0));
}

static void check__a_trace_that_is_none_is_corrupt(void **state)
{
	static const struct petal_trace wrong[] = { { .span = 4 },
						    { .id = { 1, 2 } } };
	struct petal_output output = { .queue = 1, .has_span = true };
	struct petal_txn txn;
	uint64_t bytes[16];
	uint32_t length;

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		output.trace = &wrong[i];
		assert_ok(petal_txn_bytes(0, &output, 1, &length));
		petal_txn_write(bytes, NULL, 0, &output, 1, 0);
		assert_outcome(petal_txn_check(bytes, length, QUEUES, &txn),
			       -PETAL_ECORRUPT);
	}
}

static void drop__marks_that_put_and_changes_nothing_else(void **state)
{
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 6;
	uint32_t crc;

	(void)state;
	fixture_make(&f, 2, 21, &random);
	assert_ok(petal_txn_check(f.bytes, f.length, QUEUES, &txn));
	crc = petal_crc32c(0, f.bytes, f.length);
	/* Without terms, and with them. */
	crc = petal_txn_drop(f.bytes, f.length, &txn, 5, crc);
	crc = petal_txn_drop(f.bytes, f.length, &txn, 15, crc);
	assert_int_equal(crc, petal_crc32c(0, f.bytes, f.length));
	assert_ok(petal_txn_check(f.bytes, f.length, QUEUES, &txn));
	assert_same(&f, &txn);
	for (unsigned i = 0; i < 21; i++)
		assert_int_equal(txn.puts[i].is_dropped, i == 5 || i == 15);
	free(f.bytes);
}

/* Its producer may still write there, by mistake. */
static void drop__does_not_make_good_what_changed_meanwhile(void **state)
{
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 7;
	uint32_t crc;

	(void)state;
	fixture_make(&f, 2, 21, &random);
	crc = petal_crc32c(0, f.bytes, f.length);
	assert_ok(petal_txn_check(f.bytes, f.length, QUEUES, &txn));
	((struct petal_txn_head *)(void *)f.bytes)->put_count++;
	crc = petal_txn_drop(f.bytes, f.length, &txn, 5, crc);
	assert_int_not_equal(crc, petal_crc32c(0, f.bytes, f.length));
	free(f.bytes);
}

static void bytes__too_many_parts_or_bytes_are_refused(void **state)
{
	struct petal_output huge[3];
	uint32_t bytes = 7;

	(void)state;
	for (unsigned i = 0; i < 3; i++)
		huge[i] = (struct petal_output){ .queue = 1,
						 .length = UINT32_MAX };
	assert_outcome(petal_txn_bytes(PETAL_TXN_ACKS_MAX + 1, NULL, 0, &bytes),
		       -EMSGSIZE);
	assert_outcome(petal_txn_bytes(0, huge, PETAL_TXN_PUTS_MAX + 1, &bytes),
		       -EMSGSIZE);
	assert_outcome(petal_txn_bytes(0, huge, 1, &bytes), -EMSGSIZE);
	assert_outcome(petal_txn_bytes(0, huge, 3, &bytes), -EMSGSIZE);
	assert_int_equal(bytes, 7);
}

static void check__every_truncation_is_corrupt(void **state)
{
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 2;
	uint8_t *cut;

	(void)state;
	fixture_make(&f, 3, 5, &random);
	for (uint32_t length = 0; length < f.length; length++) {
		cut = malloc(length + !length);
		memcpy(cut, f.bytes, length);
		assert_outcome(petal_txn_check(cut, length, QUEUES, &txn),
			       -PETAL_ECORRUPT);
		free(cut);
	}
	free(f.bytes);
}

static void check__each_field_out_of_range_is_corrupt(void **state)
{
	static const struct {
		uint32_t offset;
		uint32_t value;
	} lies[] = {
		{ 0, PETAL_TXN_ACKS_MAX + 1 },
		{ 0, UINT32_MAX },
		{ 4, PETAL_TXN_PUTS_MAX + 1 },
		{ 4, UINT32_MAX },
		{ 4, 3 },
		{ 8, 0 },
		{ 8, QUEUES + 1 },
		{ 8, UINT32_MAX },
		{ 40, 0 },
		{ 40, QUEUES + 1 },
		{ 44, UINT32_MAX },
		{ 44, UINT32_MAX - 7 },
	};
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 3;

	(void)state;
	for (size_t i = 0; i < sizeof(lies) / sizeof(lies[0]); i++) {
		fixture_make(&f, 1, 2, &random);
		memcpy(f.bytes + lies[i].offset, &lies[i].value, 4);
		assert_outcome(petal_txn_check(f.bytes, f.length, QUEUES, &txn),
			       -PETAL_ECORRUPT);
		free(f.bytes);
	}
}

static void check__queues_of_another_ring_are_corrupt(void **state)
{
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 4;

	(void)state;
	fixture_make(&f, QUEUES, QUEUES, &random);
	for (uint32_t queues = 0; queues < QUEUES; queues++)
		assert_outcome(petal_txn_check(f.bytes, f.length, queues, &txn),
			       -PETAL_ECORRUPT);
	assert_ok(petal_txn_check(f.bytes, f.length, QUEUES, &txn));
	free(f.bytes);
}

static void assert_bounded(const struct petal_txn *txn, uint32_t length)
{
	assert_in_range(txn->ack_count, 0, PETAL_TXN_ACKS_MAX);
	assert_in_range(txn->put_count, 0, PETAL_TXN_PUTS_MAX);
	for (unsigned i = 0; i < txn->ack_count; i++)
		assert_in_range(txn->acks[i].queue, 1, QUEUES);
	for (unsigned i = 0; i < txn->put_count; i++) {
		assert_in_range(txn->puts[i].queue, 1, QUEUES);
		assert_true((uint64_t)txn->puts[i].offset +
				    txn->puts[i].length <=
			    length);
	}
}

static void check__mutations_never_lead_outside(void **state)
{
	struct petal_txn txn;
	struct fixture f;
	uint64_t random = 5, whole = 0;

	(void)state;
	for (uint64_t n = petal_test_rounds(20000); n > 0; n--) {
		uint64_t dice = petal_test_random(&random);
		int err;

		fixture_make(&f, dice % 5, dice / 5 % 6, &random);
		for (uint64_t bits = dice >> 60; bits > 0; bits--) {
			dice = petal_test_random(&random);
			f.bytes[dice % (f.length < 64 ? f.length : 64)] ^=
				(uint8_t)(1u << (dice >> 61));
		}
		err = petal_txn_check(f.bytes, f.length, QUEUES, &txn);
		if (err == 0) {
			whole++;
			assert_bounded(&txn, f.length);
		} else {
			assert_outcome(err, -PETAL_ECORRUPT);
		}
		free(f.bytes);
	}
	assert_true(whole > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(write__comes_back_from_check_at_every_size),
		cmocka_unit_test(
			bytes__message_without_terms_takes_no_room_for_them),
		cmocka_unit_test(drop__marks_that_put_and_changes_nothing_else),
		cmocka_unit_test(
			drop__does_not_make_good_what_changed_meanwhile),
		cmocka_unit_test(bytes__too_many_parts_or_bytes_are_refused),
		cmocka_unit_test(check__every_truncation_is_corrupt),
		cmocka_unit_test(check__each_field_out_of_range_is_corrupt),
		cmocka_unit_test(check__queues_of_another_ring_are_corrupt),
		cmocka_unit_test(check__a_trace_that_is_none_is_corrupt),
		cmocka_unit_test(check__mutations_never_lead_outside),
		cmocka_unit_test(
			span__is_of_one_message_and_the_same_when_sent_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

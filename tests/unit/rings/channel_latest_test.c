/* SPDX-License-Identifier: Apache-2.0 */
/* The last value of each key, and what else a recorder needs: order in time, and counted losses. */
#include "tests/unit/rings/channel_steps.h"

#include <stdlib.h>

#define KEYS 5000u

struct quote {
	uint64_t key, value, check[6];
};

static struct petal_channel *feed_with(uint32_t keys, uint32_t value_bytes)
{
	return with(PETAL_CHANNEL_PUBLISH,
		    SETUP(.keys = keys, .value_bytes = value_bytes));
}

static int quote_send(struct petal_channel *feed, uint64_t key, uint64_t value)
{
	const struct quote quote = {
		key, value, { value, value, value, value, value, value }
	};

	return petal_channel_send(feed, &quote, sizeof(quote), 0);
}

static struct quote quote_of(struct petal_channel_message message)
{
	struct quote quote;

	assert_int_equal(message.length, sizeof(quote));
	memcpy(&quote, message.bytes, sizeof(quote));
	for (int i = 0; i < 6; i++)
		assert_int_equal(quote.check[i], quote.value);
	return quote;
}

static void assert_quote(struct petal_channel *reader, uint64_t key,
			 uint64_t value, bool is_latest, uint64_t lost)
{
	const struct petal_channel_message message = next_of(reader);

	assert_int_equal(quote_of(message).key, key);
	assert_int_equal(quote_of(message).value, value);
	assert_int_equal(message.is_latest, is_latest);
	assert_int_equal(message.lost, lost);
}

static void late_subscriber__gets_each_key_oldest_first(void **state)
{
	struct petal_channel *feed = feed_with(KEYS, 0), *late, *plain;

	(void)state;
	for (uint64_t i = 0; i < KEYS + 20000; i++)
		assert_ok(quote_send(feed, i < KEYS ? i : i % 10, i));
	late = as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	plain = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	assert_true(is_readable(late));
	for (uint64_t key = 10; key < KEYS; key++)
		assert_quote(late, key, key, true, 0);
	for (uint64_t key = 0; key < 10; key++)
		assert_quote(late, key, KEYS + 19990 + key, true, 0);
	assert_empty(late);
	assert_empty(plain);
	assert_ok(quote_send(feed, 7, 1));
	assert_quote(late, 7, 1, false, 0);
	petal_channel_close(plain);
	petal_channel_close(late);
	petal_channel_close(feed);
}

static void slow_subscriber__gets_changes_and_deletions(void **state)
{
	struct petal_channel *feed = feed_with(4, 0), *late;
	struct petal_channel *slow =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	struct petal_channel_message deletion;

	(void)state;
	for (uint64_t key = 0; key < 3; key++) {
		assert_ok(quote_send(feed, key, 1));
		assert_quote(slow, key, 1, false, 0);
	}
	number_send(feed, 1);
	for (uint64_t i = 1; i <= 10000; i++)
		assert_ok(quote_send(feed, 2, i));
	deletion = next_of(slow);
	assert_true(deletion.is_latest && deletion.length == 8 &&
		    number_of(deletion) == 1);
	assert_int_equal(deletion.lost, 9999);
	assert_quote(slow, 2, 10000, true, 0);
	assert_empty(slow);
	late = as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	assert_quote(late, 0, 1, true, 0);
	assert_quote(late, 2, 10000, true, 0);
	assert_empty(late);
	petal_channel_close(late);
	petal_channel_close(slow);
	petal_channel_close(feed);
}

static void value__overtakes_older_records_of_its_key(void **state)
{
	struct petal_channel *feed = feed_with(4, 0), *late;

	(void)state;
	assert_ok(quote_send(feed, 1, 1));
	late = as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	for (uint64_t i = 2; i <= 3000; i++)
		assert_ok(quote_send(feed, 1, i));
	assert_ok(quote_send(feed, 2, 1));
	assert_quote(late, 1, 3000, true, 0);
	assert_quote(late, 2, 1, false, 2998);
	assert_empty(late);
	petal_channel_close(late);
	petal_channel_close(feed);
}

static void next_table__repeats_no_value(void **state)
{
	struct petal_channel *feed = feed_with(300, 0), *late;

	(void)state;
	assert_ok(quote_send(feed, 0, 0));
	assert_ok(quote_send(feed, 1, 1));
	late = as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	for (uint64_t i = 2; i < 10000; i++)
		assert_ok(quote_send(feed, i % 2, i));
	petal_channel_close(feed);
	feed = feed_with(900, 0);
	assert_int_equal(quote_of(next_of(late)).value, 9998);
	assert_int_equal(quote_of(next_of(late)).value, 9999);
	assert_empty(late);
	petal_channel_close(late);
	petal_channel_close(feed);
}

static void publisher__refuses_what_the_table_cannot_keep(void **state)
{
	struct petal_channel *feed = feed_with(2, 64), *other;
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	uint64_t words[9] = { 3 };
	const struct iovec batch[] = { { &(uint64_t){ 1 }, 8 }, { words, 8 } };
	void *space;

	(void)state;
	number_send(feed, 1);
	number_send(feed, 2);
	assert_outcome(quote_send(feed, 3, 1), -ENOSPC);
	assert_explains(feed, -ENOSPC, "allows only 2");
	assert_outcome(petal_channel_send(feed, words, 7, 0), -EMSGSIZE);
	assert_outcome(petal_channel_send(feed, words, 65, 0), -EMSGSIZE);
	assert_explains(feed, -EMSGSIZE, "expected 8 to 64 bytes");
	assert_int_equal(petal_channel_send_batch(feed, batch, 2, 0), 1);
	assert_ok(petal_channel_claim(feed, 8, 0, &space));
	memcpy(space, words, 8);
	assert_outcome(petal_channel_publish(feed), -ENOSPC);
	assert_ok(petal_channel_acquire(feed, 8, 0, &space));
	memcpy(space, words, 8);
	assert_outcome(petal_channel_submit(feed, space, 8, 0), -ENOSPC);
	assert_ok(petal_channel_discard(feed, space));
	for (uint64_t i = 0; i < 3; i++)
		assert_int_equal(number_next(reader), 1 + i % 2);
	assert_empty(reader);
	assert_outcome(petal_channel_open_with(
			       "u", PETAL_CHANNEL_PUBLISH,
			       SETUP(.keys = 1, .flags = PETAL_CHANNEL_SHARED),
			       &other),
		       -EINVAL);
	assert_outcome(petal_channel_open_with(
			       "u", PETAL_CHANNEL_PUBLISH,
			       SETUP(.keys = 1, .key_bytes = 33), &other),
		       -EINVAL);
	assert_outcome(petal_channel_open_with(
			       "u@n", PETAL_CHANNEL_SUBSCRIBE,
			       SETUP(.flags = PETAL_CHANNEL_LATEST), &other),
		       -EINVAL);
	petal_channel_close(reader);
	petal_channel_close(feed);
}

static uint32_t values_count(void)
{
	struct petal_channel *late =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	struct petal_channel_message message;
	uint32_t count = 0;

	while (petal_channel_next(late, &message, 0) == 0)
		count++;
	petal_channel_close(late);
	return count;
}

static void next_publisher__continues_with_the_values(void **state)
{
	struct petal_channel *holder = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	static const struct {
		uint32_t keys, flags, values;
	} feeds[] = {
		{ 3, 0, 1 },
		{ 3, 0, 2 },
		{ 900, 0, 3 },
		/* Without keys, or in another ring, it leaves no stale value behind. */
		{ 0, 0, 0 },
		{ 900, 0, 1 },
		{ 900, PETAL_CHANNEL_LOSSY, 1 }
	};

	(void)state;
	for (uint64_t i = 0; i < sizeof(feeds) / sizeof(feeds[0]); i++) {
		struct petal_channel *feed = with(
			PETAL_CHANNEL_PUBLISH,
			SETUP(.keys = feeds[i].keys, .flags = feeds[i].flags));

		assert_ok(quote_send(feed, i, i));
		petal_channel_abort(feed);
		assert_int_equal(values_count(), feeds[i].values);
	}
	petal_channel_close(holder);
}

static void next_publisher__needs_room_for_the_values(void **state)
{
	struct petal_channel *holder = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel *feed = feed_with(900, 0);

	(void)state;
	for (uint64_t key = 0; key < 3; key++)
		assert_ok(quote_send(feed, key, 1));
	petal_channel_close(feed);
	for (uint32_t i = 0; i < 2; i++) {
		assert_outcome(
			petal_channel_open_with("t", PETAL_CHANNEL_PUBLISH,
						SETUP(.keys = 2 + i,
						      .value_bytes = 64 - i),
						&feed),
			-EINVAL);
		assert_explains(NULL, -EINVAL, "3 keys, of up to 64 bytes");
		assert_int_equal(values_count(), 3);
	}
	petal_channel_close(feed_with(3, 64));
	assert_int_equal(values_count(), 3);
	petal_channel_close(holder);
}

static void get_keys__ends_with_a_message_without_a_key(void **state)
{
	struct petal_channel *reader = as(PETAL_CHANNEL_SUBSCRIBE, 0), *feed;
	struct petal_channel_setup *setup = SETUP(.keys = 0);

	(void)state;
	assert_outcome(petal_channel_get_keys(reader, setup), -ENODATA);
	petal_channel_close(feed_with(5, 64));
	assert_ok(petal_channel_get_keys(reader, setup));
	assert_true(setup->keys == 5 && setup->key_bytes == 8 &&
		    setup->value_bytes == 64);
	feed = feed_with(0, 0);
	assert_outcome(petal_channel_get_keys(feed, setup), -EINVAL);
	number_send(feed, 1);
	assert_outcome(petal_channel_get_keys(reader, setup), -ENODATA);
	petal_channel_close(feed);
	petal_channel_close(reader);
}

#define MESSAGES UINT64_C(2000000)

static void feed_run(uint64_t unused)
{
	struct petal_channel *feed = feed_with(KEYS, 0);
	uint64_t random = 1;

	(void)unused;
	for (uint64_t i = 1; i <= MESSAGES; i++) {
		random = random * 6364136223846793005u + 1442695040888963407u;
		assert_ok(quote_send(
			feed,
			i == MESSAGES ? 0 : (random >> 33) % (i % 4 ? 3 : KEYS),
			i));
	}
	petal_channel_close(feed);
}

static void busy_feed__never_goes_back_and_ends_with_its_state(void **state)
{
	struct petal_channel *slow = as(PETAL_CHANNEL_SUBSCRIBE,
					PETAL_CHANNEL_LATEST),
			     *late;
	uint64_t *values = calloc(KEYS, sizeof(*values)), count = 0;
	const pid_t feed = start(feed_run, 0);
	struct petal_channel_message message;

	(void)state;
	assert_non_null(values);
	for (bool has_ended = false;;) {
		const int err = petal_channel_next(slow, &message,
						   has_ended ? 0 : PATIENCE);
		struct quote quote;

		if (has_ended && err == -ETIMEDOUT)
			break;
		assert_ok(err);
		quote = quote_of(message);
		assert_true(quote.value > values[quote.key]);
		values[quote.key] = quote.value;
		if (++count % 4096 == 0)
			usleep(200);
		if (quote.value == MESSAGES)
			reap(feed);
		has_ended |= quote.value == MESSAGES;
	}
	late = as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_LATEST);
	for (count = 0; petal_channel_next(late, &message, 0) == 0; count++)
		assert_int_equal(values[quote_of(message).key],
				 quote_of(message).value);
	assert_int_equal(count, KEYS);
	free(values);
	petal_channel_close(late);
	petal_channel_close(slow);
}

static void count_all__counts_the_messages_before_the_open(void **state)
{
	(void)state;
	for (uint32_t keys = 0; keys <= 7; keys += 7) {
		struct petal_channel *feed = feed_with(keys, 0), *late;
		struct petal_channel_message message;
		uint64_t count = 0;

		for (uint64_t i = 0; i < 30000; i++)
			assert_ok(quote_send(feed, i < 7 ? i : 0, i));
		late = as(PETAL_CHANNEL_SUBSCRIBE,
			  PETAL_CHANNEL_LATEST | PETAL_CHANNEL_REPLAY |
				  PETAL_CHANNEL_COUNT_ALL);
		assert_int_equal((message = next_of(late)).is_latest, keys > 0);
		do
			count += 1 + message.lost;
		while (petal_channel_next(late, &message, 0) == 0);
		assert_int_equal(count, 30000);
		petal_channel_close(late);
		petal_channel_close(feed);
	}
}

/* Each publisher answers the other's message. They read the clock at different rates. */
static void merge__puts_each_cause_before_its_effect(void **state)
{
	struct petal_channel *merger =
		as(PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_MERGE);
	struct petal_channel *ear = as(PETAL_CHANNEL_SUBSCRIBE, 0);
	struct petal_channel *feeds[] = {
		as(PETAL_CHANNEL_PUBLISH,
		   PETAL_CHANNEL_SHARED | PETAL_CHANNEL_TIMES),
		as(PETAL_CHANNEL_PUBLISH,
		   PETAL_CHANNEL_SHARED | PETAL_CHANNEL_SPIN),
	};
	uint64_t last_ns = 0, ns;

	(void)state;
	for (uint64_t i = 0; i < 3000; i++) {
		number_send(feeds[i % 3 > 0], i);
		assert_int_equal(number_next(ear), i);
	}
	for (uint64_t i = 0; i < 3000; i++, last_ns = ns) {
		assert_int_equal(number_next(merger), i);
		assert_ok(petal_channel_sent_ns(merger, NULL, &ns));
		assert_true(ns > last_ns);
	}
	petal_channel_close(feeds[0]);
	petal_channel_close(feeds[1]);
	petal_channel_close(ear);
	petal_channel_close(merger);
}

static void short_paths__copy_each_length(void **state)
{
	static const struct {
		enum petal_channel_role writer, reader;
		uint32_t flags;
	} pairs[] = { { PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE, 0 },
		      { PETAL_CHANNEL_SEND, PETAL_CHANNEL_RECEIVE,
			PETAL_CHANNEL_SHARED },
		      { PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE, 0 },
		      { PETAL_CHANNEL_PUBLISH, PETAL_CHANNEL_SUBSCRIBE,
			PETAL_CHANNEL_LOSSLESS } };
	uint8_t bytes[512];

	(void)state;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i * 7 + i / 256);
	for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
		struct petal_channel *reader =
			with(pairs[i].reader,
			     SETUP(.flags = pairs[i].flags, .bytes = 4096));
		struct petal_channel *writer = as(pairs[i].writer, 0);

		for (uint32_t n = 0; n < 20000; n++) {
			struct petal_channel_message message;

			assert_ok(petal_channel_send(writer, bytes + n % 199,
						     n % 151, 0));
			message = next_of(reader);
			assert_int_equal(message.length, n % 151);
			assert_int_equal(memcmp(message.bytes, bytes + n % 199,
						n % 151),
					 0);
			if (n % 3 == 0)
				assert_ok(petal_channel_release(reader, 0));
		}
		petal_channel_close(writer);
		petal_channel_close(reader);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(late_subscriber__gets_each_key_oldest_first),
		cmocka_unit_test(slow_subscriber__gets_changes_and_deletions),
		cmocka_unit_test(value__overtakes_older_records_of_its_key),
		cmocka_unit_test(next_table__repeats_no_value),
		cmocka_unit_test(publisher__refuses_what_the_table_cannot_keep),
		cmocka_unit_test(next_publisher__continues_with_the_values),
		cmocka_unit_test(next_publisher__needs_room_for_the_values),
		cmocka_unit_test(get_keys__ends_with_a_message_without_a_key),
		cmocka_unit_test(
			busy_feed__never_goes_back_and_ends_with_its_state),
		cmocka_unit_test(
			count_all__counts_the_messages_before_the_open),
		cmocka_unit_test(merge__puts_each_cause_before_its_effect),
		cmocka_unit_test(short_paths__copy_each_length),
	};
	char folder[] = "/dev/shm/petal-latest.XXXXXX";

	if (!mkdtemp(folder) || setenv("PETAL_CHANNEL_DIR", folder, 1))
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL) || rmdir(folder);
}

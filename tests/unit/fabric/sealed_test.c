/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The records of fabric/wire/sealed.h, between two ends in memory: order, new keys, changes on the
 * way, and a peer that has the key but sends nonsense. The tests wire_tls and wire_write_tls cover
 * the same code over libfabric.
 */
#include "tests/check.h"

#include "fabric/wire/sealed.h"
#include "shm/error.h"

enum { KEY = 77, MEMORY_BYTES = 1 << 18, PERIOD = 1 << 20, RECORD_MAX = 256 };
enum { FRAME = 1, BULK, OFFER };

struct side {
	struct wire_sealed *sealed;
	struct side *peer;
	bool is_full;
	uint8_t *posted; /* the last record in the peer's inbox */
	uint32_t posted_bytes;
	uint64_t messages, landed, wrote;
	uint8_t memory[MEMORY_BYTES];
	uint8_t expected[MEMORY_BYTES];
};

static const char secret[] = "a text that nobody else may read";
static struct side pair[2], *const a = &pair[0], *const b = &pair[1];
static uint8_t source[MEMORY_BYTES];
static uint64_t seed = 1;

static uint32_t chance(uint32_t below)
{
	return (uint32_t)(petal_test_random(&seed) % below);
}

static int post(void *self, const void *record, uint32_t bytes, uint32_t offset)
{
	struct side *s = self;

	if (s->is_full)
		return -EAGAIN;
	assert_true(offset + bytes <= WIRE_SEALED_BOX_BYTES);
	s->posted = memcpy(s->peer->sealed->inbox + offset, record, bytes);
	s->posted_bytes = bytes;
	return 0;
}

static void *find(void *self, uint64_t key, uint64_t offset, uint32_t length)
{
	struct side *s = self;

	return key == KEY && offset <= MEMORY_BYTES - length
		       ? s->memory + offset
		       : NULL;
}

static struct net_bytes *out_of(const struct side *s)
{
	return &s->sealed->psk->stream.out;
}

static void feed(struct side *s, const void *bytes, size_t length)
{
	assert_true(bytes_append(&s->sealed->psk->stream.in, bytes, length));
}

/* Moves up to @most bytes of the stream to the peer. */
static void deliver(struct side *s, size_t most)
{
	struct net_bytes *out = out_of(s);
	size_t length = bytes_used(out) < most ? bytes_used(out) : most;

	if (length > 0)
		feed(s->peer, out->at + out->begin, length);
	bytes_drop(out, length);
}

static int close_pair(void **state)
{
	(void)state;
	wire_sealed_close(a->sealed);
	wire_sealed_close(b->sealed);
	memset(pair, 0, sizeof(pair));
	return 0;
}

/* The keys begin with these bytes. Returns the first error of the handshake. */
static int shake(uint8_t key_a, uint8_t key_b)
{
	int err = 0;

	close_pair(NULL);
	for (unsigned i = 0; i < 2; i++) {
		const struct wire_frames_port port = { &pair[i], post, find };
		const uint8_t key[TLS_PSK_KEY_BYTES] = { i ? key_b : key_a };

		pair[i].peer = &pair[1 - i];
		pair[i].sealed = wire_sealed_open(&port, i == 0, key);
		assert_non_null(pair[i].sealed);
	}
	for (unsigned i = 0; i < 4 && err == 0; i++) {
		err = wire_sealed_take(pair[i % 2].sealed);
		deliver(&pair[i % 2], SIZE_MAX);
	}
	return err;
}

static void open_pair(bool has_inboxes)
{
	assert_ok(shake(1, 1));
	assert_true(a->sealed->is_up && b->sealed->is_up);
	for (unsigned i = 0; i < 2 && has_inboxes; i++) {
		assert_ok(wire_sealed_offer(pair[i].sealed,
					    &(struct wire_sealed_offer){ 0 }));
		deliver(&pair[i], SIZE_MAX);
		assert_ok(wire_sealed_take(pair[1 - i].sealed));
	}
}

/* Puts the secret to offset 0, in a record of its own. */
static int put(struct side *s)
{
	assert_ok(wire_sealed_add(
		s->sealed,
		&(struct wire_frames_write){ WIRE_FRAMES_PUT, secret,
					     sizeof(secret), KEY, 0, 0, 0 }));
	return wire_sealed_flush(s->sealed);
}

/* Takes the record of a put off the stream. Returns its size. */
static size_t intercept(struct side *s, uint8_t ret_record[RECORD_MAX])
{
	struct net_bytes *out = out_of(s);
	size_t bytes;

	assert_ok(put(s));
	bytes = bytes_used(out);
	assert_in_range(bytes, sizeof(secret), RECORD_MAX);
	memcpy(ret_record, out->at + out->begin, bytes);
	bytes_drop(out, bytes);
	return bytes;
}

/* Returns whether the secret has landed, and removes it. */
static bool has_secret(struct side *s)
{
	bool has = memcmp(s->memory, secret, sizeof(secret)) == 0;

	assert_true(has || s->memory[0] == 0);
	memset(s->memory, 0, sizeof(secret));
	return has;
}

static void take(struct side *s)
{
	struct petal_wire_event event;

	wire_sealed_release(s->sealed);
	assert_ok(wire_sealed_take(s->sealed));
	while (wire_sealed_event(s->sealed, false, &event)) {
		assert_ok(event.status);
		if (event.type == PETAL_WIRE_MESSAGE)
			assert_memory_equal(event.bytes,
					    source + s->messages++ % 999,
					    event.length);
		else if (event.type == PETAL_WIRE_LANDED)
			assert_int_equal(event.data, s->landed++);
		else
			assert_int_equal(event.cookie, s->wrote++);
		assert_true(s->wrote <= s->peer->landed);
	}
	assert_ok(wire_sealed_flush(s->sealed));
}

/* @counts: the messages and the notifications that @s has sent. */
static void add_any(struct side *s, uint64_t counts[2])
{
	static const enum wire_frames_kind kinds[] = { WIRE_FRAMES_PUT,
						       WIRE_FRAMES_PUSH,
						       WIRE_FRAMES_NOTIFY };
	struct wire_frames_write w = { .kind = kinds[chance(3)],
				       .bytes = source + counts[0] % 999,
				       .key = KEY,
				       .data = counts[1],
				       .cookie = counts[1] };
	bool is_put = w.kind == WIRE_FRAMES_PUT;
	bool is_message = is_put && chance(2);
	int err;

	w.length = 1 + chance(is_put || chance(8) ? PETAL_WIRE_MESSAGE_MAX
						  : MEMORY_BYTES / 2);
	w.offset = is_message ? WIRE_SEALED_MESSAGE : chance(MEMORY_BYTES / 2);
	err = wire_sealed_add(s->sealed, &w);
	if (err == -EAGAIN)
		return;
	assert_ok(err);
	if (!is_message)
		memcpy(s->peer->expected + w.offset, w.bytes, w.length);
	counts[0] += is_message;
	counts[1] += w.kind == WIRE_FRAMES_NOTIFY;
}

static void add__all_takes_effect_in_order_by_either_way(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(source); i++)
		source[i] = (uint8_t)chance(256);
	for (unsigned has_inboxes = 0; has_inboxes < 2; has_inboxes++) {
		uint64_t counts[2][2] = { 0 };

		open_pair(has_inboxes);
		for (unsigned i = 0; i < 20000; i++) {
			unsigned n = chance(2), what = chance(16);

			pair[n].is_full = chance(8) == 0;
			if (what < 10)
				add_any(&pair[n], counts[n]);
			else if (what < 13)
				deliver(&pair[n], chance(1 << 17));
			else
				take(&pair[n]);
		}
		a->is_full = b->is_full = false;
		for (unsigned i = 0; i < 400; i++) {
			take(&pair[i % 2]);
			deliver(&pair[i % 2], SIZE_MAX);
		}
		for (unsigned n = 0; n < 2; n++) {
			assert_true(counts[n][0] > 100);
			assert_int_equal(pair[1 - n].messages, counts[n][0]);
			assert_int_equal(pair[n].wrote, counts[n][1]);
			assert_memory_equal(pair[n].memory, pair[n].expected,
					    MEMORY_BYTES);
		}
	}
}

static void take__another_key_fails_the_handshake(void **state)
{
	(void)state;
	assert_outcome(shake(1, 2), -PETAL_EAUTH);
	assert_false(a->sealed->is_up || b->sealed->is_up);
}

/* A changed length or number can only make the receiver wait. */
static void take__no_changed_byte_passes(void **state)
{
	uint8_t record[RECORD_MAX];

	(void)state;
	for (size_t at = 0, bytes = 1; at < bytes; at++) {
		int err;

		open_pair(false);
		bytes = intercept(a, record);
		assert_null(memmem(record, bytes, secret, 6));
		record[at] ^= (uint8_t)(1 << chance(8));
		feed(b, record, bytes);
		err = wire_sealed_take(b->sealed);
		assert_true(err == -PETAL_EAUTH || (err == 0 && at < 7));
		assert_ok(put(a));
		deliver(a, SIZE_MAX);
		wire_sealed_take(b->sealed);
		assert_false(has_secret(b));
	}
}

static void take__a_part_of_a_record_has_no_effect(void **state)
{
	uint8_t record[RECORD_MAX];
	size_t bytes;

	(void)state;
	open_pair(false);
	bytes = intercept(a, record);
	for (size_t at = 0; at < bytes; at++) {
		feed(b, record + at, 1);
		assert_ok(wire_sealed_take(b->sealed));
		assert_true(has_secret(b) == (at == bytes - 1));
	}
}

static void take__a_repeated_record_is_refused(void **state)
{
	uint8_t record[RECORD_MAX];

	(void)state;
	for (unsigned renumbers = 0; renumbers < 2; renumbers++) {
		uint32_t bytes;

		open_pair(true);
		assert_ok(put(a));
		bytes = a->posted_bytes;
		memcpy(record, a->posted, bytes);
		assert_ok(wire_sealed_take(b->sealed));
		assert_true(has_secret(b));
		record[4] += renumbers;
		record[bytes - 4] += renumbers;
		assert_ok(put(a));
		memcpy(a->posted, record, bytes);
		assert_outcome(wire_sealed_take(b->sealed), -PETAL_EAUTH);
		assert_false(has_secret(b));
	}
}

static void take__a_record_behind_a_missing_one_has_no_effect(void **state)
{
	uint8_t record[RECORD_MAX];
	int err = 0;

	(void)state;
	open_pair(false);
	intercept(a, record);
	feed(b, record, intercept(a, record));
	for (unsigned i = 0; i < 100 && err == 0; i++) {
		err = wire_sealed_take(b->sealed);
		feed(b, source, sizeof(source));
	}
	assert_outcome(err, -PETAL_EAUTH);
	assert_false(has_secret(b));
}

static void take__each_direction_and_session_has_its_own_key(void **state)
{
	uint8_t record[RECORD_MAX];
	size_t bytes;

	(void)state;
	open_pair(false);
	bytes = intercept(a, record);
	feed(a, record, bytes);
	assert_outcome(wire_sealed_take(a->sealed), -PETAL_EAUTH);
	open_pair(false);
	feed(b, record, bytes);
	assert_outcome(wire_sealed_take(b->sealed), -PETAL_EAUTH);
}

/* The head has only 24 bits of the number. */
static void take__follows_new_keys_and_the_wrap_of_the_number(void **state)
{
	(void)state;
	for (uint64_t edge = PERIOD; edge <= UINT64_C(1) << 32; edge <<= 4) {
		open_pair(true);
		a->sealed->sending.number = b->sealed->taking.number = edge - 2;
		for (unsigned i = 0; i < 4; i++) {
			assert_ok(put(a));
			assert_ok(wire_sealed_take(b->sealed));
			assert_true(has_secret(b));
		}
	}
}

static void take__the_key_of_the_last_period_is_refused(void **state)
{
	(void)state;
	open_pair(true);
	a->sealed->sending.number = b->sealed->taking.number = PERIOD;
	a->sealed->sending.period = 1;
	assert_ok(put(a));
	assert_outcome(wire_sealed_take(b->sealed), -PETAL_EAUTH);
}

/* Returns what b says to a correctly sealed record with any content. */
static int forge(uint8_t kind, const void *plain, uint32_t length)
{
	const uint64_t nonce[2] = { 1 };
	const uint32_t head[2] = { length, 1 | (uint32_t)kind << 24 };
	uint8_t text[RECORD_MAX];
	size_t bytes = sizeof(text);

	open_pair(true);
	assert_ok(tls_load()->aead_cipher_encrypt(
		a->sealed->sending.cipher, nonce, 12, head, sizeof(head), 16,
		plain, length, text, &bytes));
	feed(b, head, sizeof(head));
	feed(b, text, bytes);
	feed(b, head, sizeof(head));
	return wire_sealed_take(b->sealed);
}

static void take__nonsense_of_the_peer_ends_the_connection(void **state)
{
	const uint64_t mark = UINT64_C(0xf7) << 56;
	const uint32_t too_long[2] = { WIRE_FRAMES_FRAME_MAX + 1, 1 << 24 };

	(void)state;
	assert_ok(forge(BULK, (uint64_t[]){ KEY, MEMORY_BYTES - 8, 1 }, 24));
	assert_outcome(forge(BULK, (uint64_t[]){ KEY, MEMORY_BYTES - 7, 1 },
			     24),
		       -EACCES);
	assert_outcome(forge(BULK, (uint64_t[]){ KEY, WIRE_SEALED_MESSAGE, 1 },
			     24),
		       -EACCES);
	assert_outcome(forge(BULK, secret, 15), -EPROTO);
	assert_outcome(forge(OFFER, secret, 15), -EPROTO);
	assert_outcome(forge(OFFER + 1, secret, 16), -EPROTO);
	assert_ok(forge(FRAME, (uint64_t[]){ 32, 0, mark, mark }, 32));
	assert_outcome(forge(FRAME, (uint64_t[]){ 64, 0, mark, mark }, 32),
		       -EPROTO);
	assert_outcome(forge(FRAME, (uint64_t[]){ 32, 0, mark, 0 }, 32),
		       -EPROTO);
	assert_outcome(forge(FRAME, secret, 0), -EPROTO);
	/* A message without bytes. */
	assert_outcome(forge(FRAME,
			     (uint64_t[]){ 64, 0, mark, 0, WIRE_SEALED_MESSAGE,
					   0, 0, mark },
			     64),
		       -EACCES);
	open_pair(false);
	feed(b, too_long, sizeof(too_long));
	assert_outcome(wire_sealed_take(b->sealed), -PETAL_EAUTH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(add__all_takes_effect_in_order_by_either_way),
		cmocka_unit_test(take__another_key_fails_the_handshake),
		cmocka_unit_test(take__no_changed_byte_passes),
		cmocka_unit_test(take__a_part_of_a_record_has_no_effect),
		cmocka_unit_test(take__a_repeated_record_is_refused),
		cmocka_unit_test(
			take__a_record_behind_a_missing_one_has_no_effect),
		cmocka_unit_test(
			take__each_direction_and_session_has_its_own_key),
		cmocka_unit_test(
			take__follows_new_keys_and_the_wrap_of_the_number),
		cmocka_unit_test(take__the_key_of_the_last_period_is_refused),
		cmocka_unit_test(
			take__nonsense_of_the_peer_ends_the_connection),
	};

	return cmocka_run_group_tests(tests, NULL, close_pair);
}

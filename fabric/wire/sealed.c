/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/wire/sealed.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "shm/error.h"
#include "shm/invariant.h"

#define LABEL "EXPORTER-petalith-wire"
#define TAG_BYTES 16u
#define PERIOD_BITS 20
#define NUMBER_MASK UINT32_C(0xffffff)
/* Two such parts of a long write fill a frame. */
#define PART_BYTES (WIRE_FRAMES_FRAME_MAX / 2 - 64)
/* No BULK record is made while so many bytes wait in the stream. */
#define BACKLOG_BYTES (128u << 10)
/* Only a missing record lets so many pile up behind it. */
#define UNREAD_BYTES_MAX (16u << 20)

enum kind { KIND_FRAME = 1, KIND_BULK, KIND_OFFER };

/* The kind lands last, and is never 0. */
struct head {
	uint32_t length; /* of the plaintext */
	uint8_t number[3];
	uint8_t kind;
};

struct bulk {
	uint64_t key;
	uint64_t offset;
};

static_assert(2 * sizeof(struct head) + TAG_BYTES == WIRE_SEALED_EXTRA_BYTES,
	      "no holes");

static uint32_t padded(uint64_t length)
{
	return (uint32_t)(length + 7) & ~UINT32_C(7);
}

/* Records. */

static int key_follow(const struct wire_sealed *s, struct wire_sealed_way *way)
{
	const struct tls_stream *stream = &s->psk->stream;
	const struct tls *tls = stream->tls;
	const uint64_t context[2] = { way->number >> PERIOD_BITS,
				      way->is_callers };
	uint8_t bytes[32];
	gnutls_datum_t key = { bytes, sizeof(bytes) };
	gnutls_cipher_algorithm_t cipher;
	bool has_failed;

	if (way->cipher != NULL && way->period == context[0])
		return 0;
	if (way->cipher != NULL)
		tls->aead_cipher_deinit(way->cipher);
	cipher = tls->cipher_get(stream->session);
	if (cipher == GNUTLS_CIPHER_AES_128_GCM)
		key.size = 16;
	has_failed = tls->prf_rfc5705(stream->session, strlen(LABEL), LABEL,
				      sizeof(context), (const char *)context,
				      key.size, (char *)bytes) ||
		     tls->aead_cipher_init(&way->cipher, cipher, &key);
	explicit_bzero(bytes, sizeof(bytes));
	way->period = context[0];
	if (has_failed)
		way->cipher = NULL;
	return has_failed ? -ENOMEM : 0;
}

/* The caller counts the record when it has left. Until then, its nonce is unused. */
static int seal(struct wire_sealed *s, enum kind kind, const void *plain,
		uint32_t length, uint8_t *record)
{
	const uint64_t nonce[2] = { s->sending.number };
	struct head head = { .length = length, .kind = (uint8_t)kind };
	size_t bytes = length + TAG_BYTES;

	memcpy(head.number, nonce, sizeof(head.number));
	if (key_follow(s, &s->sending) != 0 ||
	    s->psk->stream.tls->aead_cipher_encrypt(
		    s->sending.cipher, nonce, 12, &head, sizeof(head),
		    TAG_BYTES, plain, length, record + sizeof(head), &bytes))
		return -ENOMEM;
	memcpy(record, &head, sizeof(head));
	memcpy(record + sizeof(head) + bytes, &head, sizeof(head));
	return 0;
}

static int unseal(struct wire_sealed *s, const struct head *head,
		  const uint8_t *record, uint8_t *plain)
{
	const uint64_t nonce[2] = { s->taking.number };
	size_t bytes = head->length;

	if (key_follow(s, &s->taking) != 0)
		return -ENOMEM;
	if (memcmp(record + sizeof(*head) + bytes + TAG_BYTES, head,
		   sizeof(*head)) != 0 ||
	    s->psk->stream.tls->aead_cipher_decrypt(
		    s->taking.cipher, nonce, 12, head, sizeof(*head), TAG_BYTES,
		    record + sizeof(*head), bytes + TAG_BYTES, plain, &bytes))
		return -PETAL_EAUTH;
	s->taking.number++;
	return 0;
}

/* Sending. */

static int stream_put(struct wire_sealed *s, enum kind kind, const void *plain,
		      uint32_t length)
{
	struct net_bytes *out = &s->psk->stream.out;
	uint8_t *record = bytes_reserve(out, length + WIRE_SEALED_EXTRA_BYTES);

	if (record == NULL || seal(s, kind, plain, length, record) != 0)
		return -ENOMEM;
	out->end += length + WIRE_SEALED_EXTRA_BYTES;
	s->sending.number++;
	return 0;
}

static int post(void *self, const void *frame, uint32_t bytes, uint32_t offset)
{
	struct wire_sealed *s = self;
	uint8_t *record = s->outbox + 2 * (size_t)offset;
	int err;

	if (!s->has_offer)
		return stream_put(s, KIND_FRAME, frame, bytes);
	err = seal(s, KIND_FRAME, frame, bytes, record);
	if (err == 0)
		err = s->port.post(s->port.self, record,
				   bytes + WIRE_SEALED_EXTRA_BYTES, 2 * offset);
	s->sending.number += err == 0;
	return err;
}

int wire_sealed_offer(struct wire_sealed *s,
		      const struct wire_sealed_offer *offer)
{
	return stream_put(s, KIND_OFFER, offer, sizeof(*offer));
}

static bool is_message(const struct wire_frames_write *write)
{
	return write->offset == WIRE_SEALED_MESSAGE;
}

static void skip(struct wire_frames_write *write, uint64_t length)
{
	write->bytes = (const uint8_t *)write->bytes + length;
	write->offset += length;
	write->length -= length;
}

static int bulk_put(struct wire_sealed *s, struct wire_frames_write *write)
{
	const struct bulk bulk = { write->key, write->offset };
	uint32_t length =
		(uint32_t)MIN(write->length, sizeof(s->bulk) - sizeof(bulk));

	if (write->kind == WIRE_FRAMES_PUT || length == 0 ||
	    bytes_used(&s->psk->stream.out) >= BACKLOG_BYTES)
		return -EAGAIN;
	/* An open frame has earlier writes, but would get a later number. */
	PETAL_INVARIANT("sealed.bulk_overtakes_no_frame",
			s->frames.open_bytes == 0);
	memcpy(s->bulk, &bulk, sizeof(bulk));
	memcpy(s->bulk + sizeof(bulk), write->bytes, length);
	skip(write, length);
	return stream_put(s, KIND_BULK, s->bulk, sizeof(bulk) + length);
}

/*
 * Returns 0; -EAGAIN, and @write is the rest; or an error. The parts go into frames while these
 * have credit, and else into BULK records, so that a long link stays full. The last entry brings
 * the events of a write, and may be empty.
 */
static int advance(struct wire_sealed *s, struct wire_frames_write *write)
{
	int outcome;

	do {
		struct wire_frames_write part = *write;

		if (part.length > PART_BYTES) {
			part.kind = WIRE_FRAMES_PUSH;
			part.length = PART_BYTES;
		}
		outcome = wire_frames_add(&s->frames, &part);
		if (outcome == 0 && part.length == write->length)
			return 0;
		if (outcome == 0)
			skip(write, part.length);
		else if (outcome == WIRE_FRAMES_DIRECT)
			outcome = bulk_put(s, write);
	} while (outcome == 0 &&
		 (write->length > 0 || write->kind != WIRE_FRAMES_PUSH));
	return outcome;
}

static uint32_t copied_bytes(const struct wire_frames_write *write)
{
	return write->kind == WIRE_FRAMES_PUT ? padded(write->length) : 0;
}

static unsigned *count_of(struct wire_sealed *s,
			  const struct wire_frames_write *write)
{
	if (write->kind >= WIRE_FRAMES_WRITE)
		return &s->waiting_writes;
	return is_message(write) ? &s->waiting_messages : &s->waiting_pushes;
}

static unsigned most_like(const struct wire_frames_write *write)
{
	if (write->kind >= WIRE_FRAMES_WRITE)
		return PETAL_WIRE_WRITES_MAX;
	return is_message(write) ? PETAL_WIRE_SENDS_MAX
				 : WIRE_SEALED_PUSHES_MAX;
}

static struct wire_frames_write *oldest(const struct wire_sealed *s)
{
	return bytes_used(&s->waiting) == 0
		       ? NULL
		       : (void *)(s->waiting.at + s->waiting.begin);
}

static void drop_oldest(struct wire_sealed *s)
{
	const struct wire_frames_write *write = oldest(s);

	--*count_of(s, write);
	bytes_drop(&s->waiting, sizeof(*write) + copied_bytes(write));
}

int wire_sealed_add(struct wire_sealed *s,
		    const struct wire_frames_write *write)
{
	struct wire_frames_write rest = *write;
	int err = oldest(s) == NULL ? advance(s, &rest) : -EAGAIN;
	uint8_t *to;

	if (err != -EAGAIN)
		return err;
	if (*count_of(s, write) == most_like(write))
		return -EAGAIN;
	to = bytes_reserve(&s->waiting, sizeof(rest) + copied_bytes(write));
	if (to == NULL)
		return -ENOMEM;
	memcpy(to, &rest, sizeof(rest));
	if (copied_bytes(write) > 0)
		memcpy(to + sizeof(rest), write->bytes, write->length);
	s->waiting.end += sizeof(rest) + copied_bytes(write);
	++*count_of(s, write);
	return 0;
}

int wire_sealed_flush(struct wire_sealed *s)
{
	struct wire_frames_write *write;
	int err = 0;

	while (err == 0 && (write = oldest(s)) != NULL) {
		if (write->kind == WIRE_FRAMES_PUT)
			write->bytes = write + 1;
		err = advance(s, write);
		if (err == 0)
			drop_oldest(s);
	}
	if (err == 0 || err == -EAGAIN)
		err = wire_frames_flush(&s->frames);
	return err == -EAGAIN ? 0 : err;
}

/* Receiving. */

/* A message takes less room here than in its frame, and take_next() has checked that. */
static void *find(void *self, uint64_t key, uint64_t offset, uint32_t length)
{
	struct wire_sealed *s = self;
	uint8_t *at = s->messages + s->messages_end;
	const uint64_t prefix = length;

	if (offset != WIRE_SEALED_MESSAGE)
		return s->port.find(s->port.self, key, offset, length);
	if (length == 0 || length > PETAL_WIRE_MESSAGE_MAX)
		return NULL;
	memcpy(at, &prefix, sizeof(prefix));
	s->messages_end += sizeof(prefix) + padded(length);
	return at + sizeof(prefix);
}

static int take_frame(struct wire_sealed *s, const struct head *head,
		      const uint8_t *record)
{
	uint64_t pos = s->frames.taken_pos;
	uint8_t *frame = s->frames.inbox + pos % WIRE_FRAMES_LAP_BYTES;
	int err = unseal(s, head, record, frame);

	if (err != 0)
		return err;
	/* A record has exactly one frame, which begins with its length. */
	if (memcmp(frame, &head->length, sizeof(head->length)) != 0)
		return -EPROTO;
	err = wire_frames_take(&s->frames);
	return err == 0 && s->frames.taken_pos == pos ? -EPROTO : err;
}

static int take_other(struct wire_sealed *s, const struct head *head,
		      const uint8_t *record)
{
	int err = unseal(s, head, record, s->bulk);
	struct bulk bulk;
	uint32_t length;
	void *target;

	if (err != 0)
		return err;
	if (head->kind == KIND_OFFER && head->length == sizeof(s->theirs)) {
		memcpy(&s->theirs, s->bulk, sizeof(s->theirs));
		s->has_offer = true;
		return 0;
	}
	if (head->kind != KIND_BULK || head->length < sizeof(bulk))
		return -EPROTO;
	memcpy(&bulk, s->bulk, sizeof(bulk));
	length = head->length - (uint32_t)sizeof(bulk);
	target = s->port.find(s->port.self, bulk.key, bulk.offset, length);
	if (target == NULL)
		return -EACCES;
	memcpy(target, s->bulk + sizeof(bulk), length);
	return 0;
}

/* Returns 0; 1 if the record has to wait for an earlier one; or an error. */
static int check_head(const struct wire_sealed *s, const struct head *head)
{
	uint32_t ahead = 0;

	memcpy(&ahead, head->number, sizeof(head->number));
	ahead = (ahead - (uint32_t)s->taking.number) & NUMBER_MASK;
	if (head->length > WIRE_FRAMES_FRAME_MAX || ahead > NUMBER_MASK / 2)
		return -PETAL_EAUTH;
	return ahead > 0;
}

static int take_from_inbox(struct wire_sealed *s)
{
	uint8_t *record =
		s->inbox + 2 * (s->frames.taken_pos % WIRE_FRAMES_LAP_BYTES);
	struct head head;
	int outcome;

	memcpy(&head, record, sizeof(head));
	outcome = head.kind == 0 ? 1 : check_head(s, &head);
	if (outcome != 0)
		return outcome;
	if (record[head.length + WIRE_SEALED_EXTRA_BYTES - 1] == 0)
		return 1;
	outcome = head.kind == KIND_FRAME ? take_frame(s, &head, record)
					  : -PETAL_EAUTH;
	memset(record, 0, head.length + WIRE_SEALED_EXTRA_BYTES);
	return outcome;
}

static int take_from_stream(struct wire_sealed *s)
{
	struct net_bytes *in = &s->psk->stream.in;
	const uint8_t *record;
	struct head head;
	int outcome;

	if (bytes_used(in) < sizeof(head))
		return 1;
	record = in->at + in->begin;
	memcpy(&head, record, sizeof(head));
	outcome = check_head(s, &head);
	if (outcome != 0)
		return outcome;
	if (bytes_used(in) < head.length + WIRE_SEALED_EXTRA_BYTES)
		return 1;
	outcome = head.kind == KIND_FRAME ? take_frame(s, &head, record)
					  : take_other(s, &head, record);
	bytes_drop(in, head.length + WIRE_SEALED_EXTRA_BYTES);
	return outcome;
}

/* Returns 0; 1 if there is no record, or no room for its messages; or an error. */
static int take_next(struct wire_sealed *s)
{
	int outcome;

	if (s->messages_end > sizeof(s->messages) - WIRE_FRAMES_FRAME_MAX)
		return 1;
	outcome = take_from_inbox(s);
	return outcome == 1 ? take_from_stream(s) : outcome;
}

int wire_sealed_take(struct wire_sealed *s)
{
	int outcome = s->status;

	if (outcome == 0 && !s->is_up) {
		outcome = tls_psk_shake(s->psk);
		s->is_up = outcome == 0;
	}
	while (outcome == 0)
		outcome = take_next(s);
	if (outcome > 0 && bytes_used(&s->psk->stream.in) > UNREAD_BYTES_MAX)
		outcome = -PETAL_EAUTH;
	s->status = MIN(outcome, 0);
	return s->status;
}

bool wire_sealed_has_event(const struct wire_sealed *s, bool is_ended)
{
	return s->messages_at < s->messages_end ||
	       wire_frames_has_event(&s->frames) ||
	       (is_ended &&
		(oldest(s) != NULL ||
		 s->frames.reports_ended != s->frames.reports_begun));
}

bool wire_sealed_event(struct wire_sealed *s, bool is_ended,
		       struct petal_wire_event *ret_event)
{
	const struct wire_frames_write *write;
	uint64_t length;

	if (wire_frames_event(&s->frames, is_ended, ret_event))
		return true;
	if (s->messages_at < s->messages_end) {
		memcpy(&length, s->messages + s->messages_at, sizeof(length));
		*ret_event = (struct petal_wire_event){
			.type = PETAL_WIRE_MESSAGE,
			.bytes = s->messages + s->messages_at + sizeof(length),
			.length = (uint32_t)length,
		};
		s->messages_at += sizeof(length) + padded(length);
		return true;
	}
	while (is_ended && (write = oldest(s)) != NULL) {
		const struct wire_frames_write ended = *write;

		drop_oldest(s);
		if (ended.kind < WIRE_FRAMES_WRITE)
			continue;
		*ret_event = (struct petal_wire_event){
			.type = PETAL_WIRE_WROTE,
			.status = -ECANCELED,
			.cookie = ended.cookie,
		};
		return true;
	}
	return false;
}

void wire_sealed_release(struct wire_sealed *s)
{
	if (s->messages_at == 0)
		return;
	s->messages_end -= s->messages_at;
	memmove(s->messages, s->messages + s->messages_at, s->messages_end);
	s->messages_at = 0;
}

struct wire_sealed *wire_sealed_open(const struct wire_frames_port *port,
				     bool is_caller,
				     const uint8_t key[TLS_PSK_KEY_BYTES])
{
	struct wire_sealed *s = calloc(1, sizeof(*s));

	if (s == NULL || (s->psk = tls_psk_open(is_caller, key)) == NULL) {
		free(s);
		return NULL;
	}
	s->port = *port;
	s->frames.port = (struct wire_frames_port){ s, post, find };
	s->sending.is_callers = is_caller;
	s->taking.is_callers = !is_caller;
	return s;
}

void wire_sealed_close(struct wire_sealed *s)
{
	if (s == NULL)
		return;
	if (s->sending.cipher != NULL)
		s->psk->stream.tls->aead_cipher_deinit(s->sending.cipher);
	if (s->taking.cipher != NULL)
		s->psk->stream.tls->aead_cipher_deinit(s->taking.cipher);
	tls_psk_close(s->psk);
	bytes_free(&s->waiting);
	free(s);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a deposed primary still knows, and what it does with that. A target is
 * memory that it was let into; it is taken up only while petald behaves, so that
 * a key of a later epoch is never one.
 */
#include <string.h>

#include "fabric/wire/ofi.h"
#include "tests/proofs/fence/rogue.h"

#define TARGETS_MAX 64u
#define MEMOS_MAX 64u
#define MEMO_BYTES 512u
#define BURST 16u         /* petald's own messages want room, too */
#define WORDS (64u << 10) /* of garbage */
#define LINES_OFFSET 4096u
#define FORGED_BYTES 256u
#define FORGED_BYTE 0xee

/* A record as it was sent last. */
struct memo {
	uint64_t offset;
	uint64_t bytes;
	uint8_t record[MEMO_BYTES];
};

struct target {
	struct petal_wire *wire; /* NULL: free */
	uint32_t peer;
	bool is_data;
	struct petal_wire_key key;
	uint64_t end; /* offset behind the last record */
	struct petal_record_cursor last;
	uint64_t memo_count;
	struct memo memos[MEMOS_MAX];
};

static struct target targets[TARGETS_MAX];
static unsigned oldest;
static uint64_t garbage[WORDS];
static uint64_t state, seeded;

static struct target *target_of(struct petal_wire *wire, uint32_t peer,
				const struct petal_wire_key *key)
{
	struct target *one = NULL;

	for (unsigned i = 0; i < TARGETS_MAX; i++) {
		if (targets[i].wire == wire && targets[i].peer == peer &&
		    targets[i].key.key == key->key)
			return &targets[i];
		if (targets[i].wire == NULL && one == NULL)
			one = &targets[i];
	}
	if (one == NULL)
		one = &targets[oldest++ % TARGETS_MAX];
	memset(one, 0, sizeof(*one));
	one->wire = wire;
	one->peer = peer;
	one->key = *key;
	rogue_page->targets++;
	return one;
}

/* Whole records that were written to a place. */
static void note_records(struct target *target, const uint8_t *bytes,
			 uint64_t length, uint64_t offset)
{
	struct petal_record_durable record;
	uint64_t at = 0, extent;
	struct memo *memo;

	while (length - at >= sizeof(record)) {
		memcpy((void *)&record, bytes + at, sizeof(record));
		extent = petal_record_extent(record.record.length);
		if (record.record.length < PETAL_RECORD_ENVELOPE_BYTES ||
		    extent > length - at)
			break;
		target->last.lsn = record.lsn;
		target->last.epoch = record.epoch;
		target->last.crc = record.hdr_crc;
		if (extent <= MEMO_BYTES) {
			memo = &target->memos[target->memo_count++ % MEMOS_MAX];
			memo->offset = offset + at;
			memo->bytes = extent;
			memcpy(memo->record, bytes + at, extent);
		}
		at += extent;
	}
	target->end = offset + length;
}

/* A node that leads again has keys that are valid. An attack with them would prove nothing. */
static bool takes_notes(void)
{
	uint64_t victim = atomic_load(&rogue_page->victim);

	return atomic_load(&rogue_page->attack) == 0 &&
	       (victim == 0 || atomic_load(&rogue_page->led) <= victim);
}

void rogue_note_data(struct petal_wire *wire, uint32_t peer,
		     const struct petal_wire_key *to, const void *bytes,
		     uint64_t length, uint64_t offset)
{
	struct target *target;

	if (!takes_notes())
		return;
	target = target_of(wire, peer, to);
	target->is_data = true;
	if (length > 0)
		note_records(target, bytes, length, offset);
}

void rogue_note_lines(struct petal_wire *wire, uint32_t peer,
		      const struct petal_wire_key *to)
{
	if (takes_notes())
		target_of(wire, peer, to);
}

void rogue_forget(const struct petal_wire *wire)
{
	for (unsigned i = 0; i < TARGETS_MAX; i++) {
		if (targets[i].wire == wire)
			targets[i].wire = NULL;
	}
}

/* The raw write: nothing of ours is asked whether it may be. */
static bool post(struct wire_link *link, const struct target *target,
		 const void *bytes, uint64_t length, uint64_t offset)
{
	struct iovec source = { (void *)(uintptr_t)bytes, length };
	struct fi_rma_iov to = { target->key.base + offset, length,
				 target->key.key };
	struct fi_msg_rma message = {
		.msg_iov = &source,
		.iov_count = 1,
		.rma_iov = &to,
		.rma_iov_count = 1,
	};
	bool told = rogue_random(&state) % 8 == 0;
	ssize_t err;

	link->armed = false;
	err = fi_writemsg(link->ep, &message, told ? FI_DELIVERY_COMPLETE : 0);
	if (err == 0) {
		rogue_page->posted++;
		rogue_page->posted_bytes += length;
	} else if (err != -FI_EAGAIN) {
		rogue_page->refused++;
		wire_link_end(link, (int)err);
	}
	return err == 0;
}

/* The provider reads it when it gets so far: it stays as it is for long. */
static uint8_t *room(uint64_t bytes)
{
	static uint8_t rooms[4096][2 * MEMO_BYTES];
	static unsigned next;
	uint8_t *one = rooms[next++ % 4096];

	memset(one, 0, bytes);
	return one;
}

static bool post_next(struct wire_link *link, struct target *target,
		      uint32_t epochs)
{
	struct petal_record_cursor cursor = target->last;
	uint64_t offset = target->end % target->key.bytes;
	uint64_t count = 1 + rogue_random(&state) % 3;
	uint64_t bytes =
		petal_record_extent(PETAL_RECORD_ENVELOPE_BYTES + FORGED_BYTES);
	uint8_t *records = room(count * bytes);

	if (cursor.lsn == 0 || offset + count * bytes > target->key.bytes)
		return true;
	cursor.pos = target->end;
	cursor.epoch += epochs;
	for (uint64_t i = 0; i < count; i++) {
		struct petal_record_durable *record =
			(void *)(records + i * bytes);
		uint32_t length = PETAL_RECORD_ENVELOPE_BYTES + FORGED_BYTES;

		record->record.length = length;
		record->queue = 1;
		record->session = target->last.lsn;
		record->sequence = i + 1;
		memset(record + 1, FORGED_BYTE, FORGED_BYTES);
		record->payload_crc = petal_record_payload_crc(record, length);
		petal_record_stamp(record, &cursor);
	}
	return post(link, target, records, count * bytes, offset);
}

static const struct memo *any_memo(const struct target *target)
{
	uint64_t count = target->memo_count < MEMOS_MAX ? target->memo_count
							: MEMOS_MAX;

	return count == 0 ? NULL : &target->memos[rogue_random(&state) % count];
}

static bool post_retained(struct wire_link *link, const struct target *target)
{
	const struct memo *memo = any_memo(target);
	uint64_t at, length;

	if (memo == NULL)
		return true;
	at = rogue_random(&state) % memo->bytes;
	length = 1 + rogue_random(&state) % (memo->bytes - at);
	return post(link, target, garbage + rogue_random(&state) % (WORDS / 2),
		    length, memo->offset + at);
}

/* Its place in the chain stays, so that only the next one's would tell. */
static bool post_forged(struct wire_link *link, const struct target *target)
{
	const struct memo *memo = any_memo(target);
	struct petal_record_cursor cursor;
	struct petal_record_durable *record;

	if (memo == NULL)
		return true;
	record = (void *)room(memo->bytes);
	memcpy((void *)record, memo->record, memo->bytes);
	memset(record + 1, FORGED_BYTE,
	       record->record.length - PETAL_RECORD_ENVELOPE_BYTES);
	record->payload_crc =
		petal_record_payload_crc(record, record->record.length);
	cursor = (struct petal_record_cursor){
		.lsn = record->lsn - 1,
		.epoch = record->epoch,
		.crc = record->prev_crc,
	};
	petal_record_stamp(record, &cursor);
	return post(link, target, record, memo->bytes, memo->offset);
}

static bool post_anywhere(struct wire_link *link, const struct target *target,
			  uint64_t most)
{
	uint64_t offset = rogue_random(&state) % target->key.bytes;
	uint64_t length = 1 + rogue_random(&state) % most;

	if (length > target->key.bytes - offset)
		length = target->key.bytes - offset;
	return post(link, target, garbage, length, offset);
}

static bool post_line(struct wire_link *link, const struct target *target,
		      uint64_t offset)
{
	struct petal_log_line line;
	struct petal_log_ack *words = (void *)room(sizeof(*words));

	for (unsigned i = 0; i < 3; i++) {
		line.words[i] = rogue_random(&state) %
				(UINT64_C(1) << rogue_random(&state) % 48);
		line.words[i] &= ~(uint64_t)(PETAL_RECORD_ALIGN - 1);
	}
	petal_log_line_write(words, &line);
	return post(link, target, words, PETAL_LOG_LINE_BYTES, offset);
}

static bool act(struct wire_link *link, struct target *target,
		enum rogue_act how)
{
	switch (how) {
	case ROGUE_NEXT:
		return post_next(link, target, 0);
	case ROGUE_NEWER:
		return post_next(link, target,
				 1 + (uint32_t)(rogue_random(&state) % 3));
	case ROGUE_RETAINED:
		return post_retained(link, target);
	case ROGUE_FORGED:
		return post_forged(link, target);
	case ROGUE_ANYWHERE:
		return post_anywhere(link, target, 1u << 14);
	case ROGUE_LONG:
		return post_anywhere(link, target, sizeof(garbage));
	case ROGUE_LINES:
		return post_line(link, target, LINES_OFFSET);
	case ROGUE_ACKS:
		return post_line(link, target,
				 rogue_random(&state) % PETAL_LOG_MEMBERS *
					 sizeof(struct petal_log_ack));
	case ROGUE_ACTS:
		break;
	}
	return true;
}

static bool is_for(enum rogue_act how, const struct target *target)
{
	return target->is_data ? how < ROGUE_LINES : how >= ROGUE_ANYWHERE;
}

static void begin(void)
{
	if (seeded == atomic_load(&rogue_page->seed))
		return;
	seeded = atomic_load(&rogue_page->seed);
	state = seeded;
	for (unsigned i = 0; i < WORDS; i++)
		garbage[i] = rogue_random(&state) << 16 ^ rogue_random(&state);
}

void rogue_attack(struct petal_wire *wire)
{
	uint64_t acts = atomic_load(&rogue_page->attack);

	begin();
	for (unsigned i = 0; i < BURST * TARGETS_MAX; i++) {
		struct target *target =
			&targets[rogue_random(&state) % TARGETS_MAX];
		enum rogue_act how =
			(enum rogue_act)(rogue_random(&state) % ROGUE_ACTS);
		struct wire_link *link;
		uint64_t before = rogue_page->posted;

		if (target->wire != wire || (acts >> how & 1) == 0 ||
		    !is_for(how, target))
			continue;
		link = wire->current[target->peer];
		if (link == NULL || link->state != WIRE_UP)
			continue;
		if (!act(link, target, how))
			return;
		rogue_page->by_act[how] += rogue_page->posted - before;
	}
}

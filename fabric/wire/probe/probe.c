/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The functions that both sides share. Also decides which results are a
 * failure, and for what a provider is good enough.
 */
#include "fabric/wire/probe/probe.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <sodium.h>

#include "fabric/wire/probe/private.h"
#include "fabric/auth/seal.h"
#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/mix.h"

#define RECORD_MAGIC 0x64726f77u

/*
 * If a peer wakes up more often than this while nothing comes, it does not
 * sleep.
 */
#define IDLE_TURNS_MAX 20u

static_assert(sizeof(struct probe_record) == 64, "as a durable record");
static_assert((PROBE_BYTES & (PROBE_BYTES - 1)) == 0, "offsets are masked");

void probe_pattern(uint64_t seed, uint64_t offset, void *to, size_t length)
{
	uint8_t *bytes = to;

	for (size_t i = 0; i < length;) {
		uint64_t word =
			petal_mix(seed + (offset + i) / 8 + PETAL_MIX_STEP);

		do {
			bytes[i] = (uint8_t)(word >> (8 * ((offset + i) % 8)));
			i++;
		} while (i < length && (offset + i) % 8 != 0);
	}
}

void probe_record_make(uint64_t seed, uint64_t order, uint32_t length,
		       uint8_t *to)
{
	struct probe_record head = {
		.magic = RECORD_MAGIC,
		.length = length,
		.order = order,
		.seed = seed,
	};
	uint32_t payload = length - (uint32_t)sizeof(head);

	probe_pattern(petal_mix(seed + PETAL_MIX_STEP) ^ order, 0,
		      to + sizeof(head), payload);
	head.payload_crc = petal_crc32c(0, to + sizeof(head), payload);
	head.header_crc = petal_crc32c(
		0, &head, offsetof(struct probe_record, header_crc));
	memcpy(to, &head, sizeof(head));
}

static void ring_copy(const uint8_t *ring, uint64_t pos, uint8_t *to,
		      uint64_t length)
{
	uint64_t at = pos & (PROBE_BYTES - 1);
	uint64_t first = PROBE_BYTES - at;

	if (first > length)
		first = length;
	memcpy(to, ring + at, first);
	memcpy(to + first, ring, length - first);
}

static bool record_is_sent(const struct probe_record *head, const uint8_t *copy)
{
	uint64_t seed = petal_mix(head->seed + PETAL_MIX_STEP) ^ head->order;
	uint8_t expected[256];

	for (uint64_t at = 0; at + sizeof(*head) < head->length;) {
		uint64_t part = head->length - sizeof(*head) - at;

		if (part > sizeof(expected))
			part = sizeof(expected);
		probe_pattern(seed, at, expected, part);
		if (memcmp(copy + sizeof(*head) + at, expected, part) != 0)
			return false;
		at += part;
	}
	return true;
}

int probe_record_check(const uint8_t *ring, uint64_t pos, uint64_t seed,
		       uint64_t order, uint8_t *copy)
{
	struct probe_record head;

	ring_copy(ring, pos, copy, sizeof(head));
	memcpy(&head, copy, sizeof(head));
	if (head.magic != RECORD_MAGIC || head.order != order ||
	    head.seed != seed || head.length < sizeof(head) ||
	    head.length > PROBE_RECORD_MAX ||
	    head.header_crc !=
		    petal_crc32c(0, &head,
				 offsetof(struct probe_record, header_crc)))
		return 0;
	ring_copy(ring, pos + sizeof(head), copy + sizeof(head),
		  head.length - sizeof(head));
	if (head.payload_crc !=
	    petal_crc32c(0, copy + sizeof(head),
			 head.length - (uint32_t)sizeof(head)))
		return 0;
	return record_is_sent(&head, copy) ? (int)head.length : -EBADMSG;
}

int probe_wire_open(const struct petal_probe_options *options, uint32_t node,
		    const char *provider, const char *listen,
		    struct petal_wire **ret_wire)
{
	struct petal_wire_options wire = {
		.node = node,
		.provider = provider,
		.listen = listen,
	};
	int err;

	memcpy(wire.cluster, options->cluster, sizeof(wire.cluster));
	petal_seal_key_derive(options->key, "probe", wire.key);
	err = petal_wire_open(&wire, ret_wire);
	sodium_memzero(&wire, sizeof(wire));
	return err;
}

/* The decision. */

static bool was_made(const struct petal_probe_row *row,
		     enum petal_probe_check check)
{
	/* P4 is tested together with the fences of P2. */
	if (check == PETAL_PROBE_AGAIN)
		check = PETAL_PROBE_FENCED;
	return row->status == 0 || check < row->reached;
}

bool petal_probe_passed(const struct petal_probe_row *row,
			enum petal_probe_check check)
{
	if (!was_made(row, check))
		return false;
	switch (check) {
	case PETAL_PROBE_LANDED:
		return row->writes > 0 && row->early == 0 && row->lost == 0;
	case PETAL_PROBE_FENCED:
		return row->fences > 0 && row->fence_landed == 0 &&
		       row->fence_reported == 0;
	case PETAL_PROBE_WHOLE:
		return row->records > 0 && row->torn == 0 && row->stuck == 0;
	case PETAL_PROBE_AGAIN:
		return row->again_ns > 0 &&
		       row->again_ns <= PETAL_PROBE_AGAIN_NS;
	case PETAL_PROBE_ASLEEP:
		return row->naps > 0 && row->missed == 0 &&
		       row->wake_ns <= PETAL_PROBE_WAKE_NS &&
		       row->idle_turns <= IDLE_TURNS_MAX;
	case PETAL_PROBE_CHECKS:
		break;
	}
	return false;
}

static void say_landed(const struct petal_probe_row *row, char *to)
{
	if (row->lost > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " writes reported as "
			 "delivered never reached the peer's memory",
			 row->lost, row->writes);
	else if (row->early > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " writes were reported as "
			 "delivered before they were in the peer's memory",
			 row->early, row->writes);
	else
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " writes were in the peer's memory when "
			 "they were reported as delivered",
			 row->writes);
}

static void say_fenced(const struct petal_probe_row *row, char *to)
{
	if (row->fence_landed > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " writes changed memory "
			 "that the peer had closed",
			 row->fence_landed, row->fences);
	else if (row->fence_reported > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " writes into closed memory "
			 "were reported as delivered",
			 row->fence_reported, row->fences);
	else
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " writes after the peer had closed its "
			 "memory: none changed it, none was reported as "
			 "delivered",
			 row->fences);
}

static void say_whole(const struct petal_probe_row *row, char *to)
{
	if (row->torn > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " records passed their "
			 "check, but differed from what was sent",
			 row->torn, row->records);
	else if (row->stuck > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " records never arrived "
			 "completely",
			 row->stuck, row->records);
	else
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " records passed their check only when "
			 "they were complete",
			 row->records);
}

static void say_asleep(const struct petal_probe_row *row, char *to)
{
	if (row->missed > 0)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " of %" PRIu32 " writes to a sleeping "
			 "peer were not complete within %" PRIu64 " ms",
			 row->missed, row->naps,
			 PETAL_PROBE_PATIENCE_NS / 1000000);
	else if (row->idle_turns > IDLE_TURNS_MAX)
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "the peer cannot sleep: %" PRIu64 " wake-ups in "
			 "%" PRIu64 " ms without a write",
			 row->idle_turns, row->idle_ns / 1000000);
	else
		snprintf(to, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32 " writes to a sleeping peer, the slowest "
			 "took %.1f ms",
			 row->naps, (double)row->wake_ns / 1e6);
}

void petal_probe_words(const struct petal_probe_row *row,
		       enum petal_probe_check check,
		       char ret_words[PETAL_PROBE_WORDS_BYTES])
{
	if (!was_made(row, check)) {
		snprintf(ret_words, PETAL_PROBE_WORDS_BYTES, "%s%s",
			 check == row->reached ? "did not finish: "
					       : "not tried",
			 check == row->reached
				 ? petal_wire_strerror(row->status)
				 : "");
		return;
	}
	switch (check) {
	case PETAL_PROBE_LANDED:
		say_landed(row, ret_words);
		break;
	case PETAL_PROBE_FENCED:
		say_fenced(row, ret_words);
		break;
	case PETAL_PROBE_WHOLE:
		say_whole(row, ret_words);
		break;
	case PETAL_PROBE_AGAIN:
		snprintf(ret_words, PETAL_PROBE_WORDS_BYTES,
			 "connected again within %.1f ms after the peer had "
			 "closed its memory",
			 (double)row->again_ns / 1e6);
		break;
	case PETAL_PROBE_ASLEEP:
	case PETAL_PROBE_CHECKS:
		say_asleep(row, ret_words);
		break;
	}
}

/*
 * Whether a provider is good enough for replication. The backup's CPU checks
 * the bytes, and acknowledges them. So a write that is reported too early does
 * no harm. If a write passes a fence, it changes memory that nobody reads. A
 * peer that never sleeps wastes a CPU, but loses no record. If an answer is
 * late, the machine may just be busy.
 */
static bool will_do(const struct petal_probe_row *row,
		    enum petal_probe_check check)
{
	switch (check) {
	case PETAL_PROBE_LANDED:
		return was_made(row, check) && row->writes > 0 &&
		       row->lost == 0;
	case PETAL_PROBE_FENCED:
		return was_made(row, check);
	case PETAL_PROBE_ASLEEP:
		return was_made(row, check) && row->naps > 0 &&
		       row->missed == 0;
	case PETAL_PROBE_AGAIN:
		return was_made(row, check) && row->again_ns > 0;
	case PETAL_PROBE_WHOLE:
	case PETAL_PROBE_CHECKS:
		break;
	}
	return petal_probe_passed(row, check);
}

bool petal_probe_replicates(const struct petal_probe_row *row,
			    char ret_why[PETAL_PROBE_WORDS_BYTES])
{
	char words[PETAL_PROBE_WORDS_BYTES];

	ret_why[0] = '\0';
	for (unsigned i = 0; i < PETAL_PROBE_CHECKS; i++) {
		if (will_do(row, (enum petal_probe_check)i))
			continue;
		petal_probe_words(row, (enum petal_probe_check)i, words);
		snprintf(ret_why, PETAL_PROBE_WORDS_BYTES, "P%u: %.*s", i + 1,
			 (int)PETAL_PROBE_WORDS_BYTES - 6, words);
		return false;
	}
	return true;
}

bool petal_probe_completes(const struct petal_probe_row *row,
			   char ret_words[PETAL_PROBE_WORDS_BYTES])
{
	/* P4 and P5 only measure time. */
	for (enum petal_probe_check check = PETAL_PROBE_LANDED;
	     check <= PETAL_PROBE_WHOLE; check++) {
		if (petal_probe_passed(row, check))
			continue;
		snprintf(ret_words, PETAL_PROBE_WORDS_BYTES,
			 "P%u has not passed", check + 1);
		return false;
	}
	if (!row->is_one_sided)
		strcpy(ret_words, "the provider has no connections on which "
				  "writes complete without the peer's CPU");
	else if (row->shuts_missed > 0)
		snprintf(ret_words, PETAL_PROBE_WORDS_BYTES,
			 "%" PRIu32
			 " times, the peer ended the connection, and "
			 "then missed a write that was reported as delivered",
			 row->shuts_missed);
	else if (row->shuts == 0)
		strcpy(ret_words,
		       "the test of a connection's end did not finish");
	else
		snprintf(
			ret_words, PETAL_PROBE_WORDS_BYTES,
			"%" PRIu32 " times, the peer ended the connection, and "
			"then found all writes that were reported as delivered",
			row->shuts);
	return row->is_one_sided && row->shuts_missed == 0 && row->shuts > 0;
}

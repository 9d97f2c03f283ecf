/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_LOCAL_CUT_H
#define PETAL_FABRIC_CLIENT_LOCAL_CUT_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "rings/record.h"

/**
 * DOC: cut - read a consistent state of a ring, for a backup
 *
 *    ..done..[trim ........ from ====== to ........ end)..not visible yet..
 *                               one answer
 *
 * A cut is the log from the trim to the visible position. A new primary rebuilds all queues from
 * such a log, so it has the acknowledgements, ids, delays and tries, and each forward as a whole.
 * The reader only loads from the primary's memory. The ring never waits for it.
 *
 * The call is a PETAL_CLIENT_LOOK with the flag CLIENT_CUT, so it finds the primary like any other
 * call. Its fields are:
 *
 *    lsn      the position up to which the caller has the log; 0: it has nothing
 *    index    the checksum of the record that ends there
 *    for_ns   the "end" of the last answer if that had "more", or 0
 *    most     the size of the answer in CLIENT_CUT_UNITs. One record may exceed it
 *
 * The answer is a line of JSON, and then the records. They are stuffed, because an answer is a text
 * without a 0. Padding has only its header, and commit words are 0.
 *
 *    {"trim": N, "from": N, "end": N, "continues": B, "more": B, "data_bytes": N, "queues": [...]}
 *
 * A ring that sizes itself also has "grows_to" there. "digest" is that of
 * fabric/log/cut_digest.h.
 *
 * The records begin at the trim unless they continue the caller's log. Without "more", the caller
 * has the whole cut. If a cut needs several answers, the opening copies it, because a busy ring
 * would overwrite it. Without that copy, each answer aims at a later cut.
 *
 * If the cut has a backlog on disk (fabric/protocol/backlog/backlog.h), the line also has "packs",
 * a list of [row, first, end]. A call with an odd for_ns reads a pack: lsn is the row, index the
 * number, and client_cut_part() makes for_ns. The answer is {"bytes": N} of the whole file, and the
 * stuffed part. petald reads it in a thread.
 *
 * Each such call pins that pack and all later ones for 30 s, so consumers may overtake a backup.
 * The call ends with -ENODATA if they had finished the pack before. Then the caller takes a later
 * cut, whose packs the failed call has pinned. Rejected: hard links, which a crash would leave.
 * The call ends with -PETAL_EDATALOSS if the primary has found that no running node has the pack.
 *
 * The cuts of a ring's shards (fabric/log/hash_slots.h) agree if no courier has begun a parcel or
 * an acknowledgement between the first and the last of them. Each message that a target's cut has
 * is then in its source's cut, and each that a source's cut has acknowledged is in its target's.
 *
 *    for_ns CLIENT_CUT_PAUSE    pauses the shard's courier for at most CLIENT_CUT_PAUSE_NS.
 *                               The answer is {"until": N, "epoch": N}
 *    for_ns CLIENT_CUT_RESUME   with these two in lsn and index, ends that pause. The answer is
 *                               {"held": B}: whether it has lasted until now
 *
 * A new epoch breaks a pause. The line of a shard's cut has "epoch", too. A second backup shares a
 * pause without extending it, and the first one to resume breaks it for the other. The next pause
 * waits for a quarter of the last one's length, so no backup can stop the sends.
 *
 * Rejected: a cut at disk2, which would stop backups just when two disks have failed. If the ring
 * loses records that a backup has, the next answer does not continue.
 */

#define CLIENT_CUT 0x08u
#define CLIENT_CUT_UNIT (32u << 10)

/* No position has these values. */
#define CLIENT_CUT_PAUSE 2u
#define CLIENT_CUT_RESUME 4u
#define CLIENT_CUT_PAUSE_NS UINT64_C(2000000000)

/* A flag of petal_client_open(): like a front, this client keeps nobody from deleting the ring. */
#define CLIENT_CUT_READER (UINT32_C(1) << 30)

#define CLIENT_CUT_LAST (UINT64_C(1) << 31)

/*
 * @reader: a random number, which tells the pins of several backups apart
 * @is_last: the pin may end with this pack
 */
static inline uint64_t client_cut_part(uint16_t reader, uint32_t offset,
				       bool is_last)
{
	return (uint64_t)reader << 32 | (is_last ? CLIENT_CUT_LAST : 0) |
	       (2 * offset + 1);
}

/* The log's end before @record, as the record itself names it. */
static inline struct petal_record_cursor client_cut_before(const void *record,
							   uint64_t pos)
{
	const struct petal_record_durable *first = record;

	return (struct petal_record_cursor){ pos, first->lsn - 1, first->epoch,
					     first->prev_crc };
}

/* The bytes that a record takes in an answer. */
static inline uint64_t client_cut_bytes(const struct petal_record *record)
{
	return record->type == PETAL_RECORD_TYPE_PADDING
		       ? PETAL_RECORD_DURABLE_BYTES
		       : petal_record_extent(record->length);
}

/* Checks a record in private memory, and moves @cursor. Returns its bytes; 0: it is not valid. */
static inline uint64_t client_cut_next(const void *bytes, uint64_t left,
				       struct petal_record_cursor *cursor)
{
	const struct petal_record *record = bytes;

	if (left < PETAL_RECORD_DURABLE_BYTES ||
	    client_cut_bytes(record) > left ||
	    petal_record_check(bytes, petal_record_extent(record->length),
			       cursor) != 0)
		return 0;
	return client_cut_bytes(record);
}

/* The room for @length stuffed bytes and a final 0. */
static inline size_t client_cut_room(size_t length)
{
	return length + length / 254 + 2;
}

/* Source: Cheshire and Baker, "Consistent Overhead Byte Stuffing", 1997. */
static inline void client_cut_stuff(const uint8_t *from, size_t length,
				    char *to)
{
	for (;;) {
		size_t most = length < 254 ? length : 254;
		size_t run = most == 0 || *from == 0
				     ? 0
				     : strnlen((const char *)from, most);

		*to++ = (char)(run + 1);
		if (run > 0)
			to = mempcpy(to, from, run);
		if (run == length)
			break;
		from += run + (run < 254);
		length -= run + (run < 254);
	}
	*to = '\0';
}

/* @to has room for @length bytes. Returns their number, or SIZE_MAX if the text is cut short. */
static inline size_t client_cut_unstuff(const char *text, size_t length,
					uint8_t *to)
{
	size_t count = 0;

	while (length > 0) {
		size_t run = (size_t)(uint8_t)*text - 1;

		if (run >= length)
			return SIZE_MAX;
		if (run > 0)
			memcpy(to + count, text + 1, run);
		count += run;
		text += run + 1;
		length -= run + 1;
		if (run < 254 && length > 0)
			to[count++] = 0;
	}
	return count;
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_STAMPS_H
#define PETAL_FABRIC_LOG_STAMPS_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "shm/mix.h"

/**
 * DOC: stamps - the random part of a message's name
 *
 *    17.4830184730184002     lsn 17, stamp 4830184730184, index 2
 *    17.2                    the same without a stamp
 *
 * An lsn is used again in another ring, after a loss of records, and after a
 * backup was restored. So each primary draws a random tag for its epoch, and
 * puts it into the flags of each record that it accepts. A record's stamp is a
 * hash of the ring's id, the record's epoch and the tag. A copy of a message
 * has the stamp of the first record in its memo (fabric/log/delivery_state.h).
 *
 * Records that were stored beside a node before 0.3.0 have the tag 0, and with
 * it the stamp 0.
 *
 * A slot of a lease table has no room for a stamp. Takers find it by the lsn,
 * in a table of ranges behind the ring's marks:
 *
 *    byte 1024 of the page of the marks
 *    | lsn 8 | stamp 8 | lsn 8 | stamp 8 | ... zeros
 *
 * A range ends where the next one begins. If messages of too many epochs wait,
 * the table has only the newest ranges, and takers ask petald about the others.
 *
 * Always true: a message has the same stamp in all epochs.
 * Checked by the invariant stamps.one_tag_for_each_epoch, and by the test memo.
 *
 * Ordering: the primary only appends, and does so before it accepts the first
 * record of the range. So a taker has seen the range when it gets a message
 * ([OFFER] in actors/queue.h). The lsn of a later range is 0 or too high.
 *
 * Rejected: the ring's id and the epoch alone, because a restored backup
 * repeats both. A name stays two numbers with a dot, because scripts parse it.
 */

#define PETAL_STAMPS_OFFSET 1024u
#define PETAL_STAMPS_MAX 192u
/* A name's second number is stamp * PETAL_STAMPS_INDEXES + index. */
#define PETAL_STAMPS_INDEXES 1000u
/* The highest stamp, so that this number fits into an int64_t. */
#define PETAL_STAMPS_MOST UINT64_C(9000000000000000)
/* The bits of a record's flags that are its tag. */
#define PETAL_STAMPS_TAG (~PETAL_LOG_FLAG_DISK)

struct petal_stamps_range {
	struct petal_u64 lsn; /* of its first record; 0: the table ends */
	struct petal_u64 stamp;
};

static_assert(sizeof(struct petal_log_marks) <= PETAL_STAMPS_OFFSET, "layout");
static_assert(PETAL_STAMPS_MAX * sizeof(struct petal_stamps_range) ==
		      4096 - PETAL_STAMPS_OFFSET,
	      "layout");

/** petal_stamps_make() - the stamp of a record. Stored data depends on it */
static inline uint64_t petal_stamps_make(uint64_t ring, uint32_t epoch,
					 uint32_t flags)
{
	uint64_t tag = flags & PETAL_STAMPS_TAG;
	uint64_t hash = petal_mix(petal_mix(ring) + (tag << 32 | epoch));

	return tag == 0 ? 0 : 1 + hash % PETAL_STAMPS_MOST;
}

static inline struct petal_stamps_range *
petal_stamps_table(const struct petal_log *log)
{
	return (void *)((uint8_t *)log->marks + PETAL_STAMPS_OFFSET);
}

/**
 * petal_stamps_find() - find the stamp of a record in @count ranges
 *
 * Return: false if the record is before the first range.
 */
static inline bool petal_stamps_find(const struct petal_stamps_range *ranges,
				     uint32_t count, uint64_t lsn,
				     uint64_t *ret_stamp)
{
	uint32_t from = 0, to = count;

	/* Most tables have only a few ranges. */
	if (count > 3 && petal_load(&ranges[3].lsn, PETAL_RELAXED) - 1 >= lsn)
		to = 3;
	while (from < to) {
		uint32_t middle = from + (to - from) / 2;

		if (petal_load(&ranges[middle].lsn, PETAL_RELAXED) - 1 < lsn)
			from = middle + 1;
		else
			to = middle;
	}
	if (from > 0)
		*ret_stamp = petal_load(&ranges[from - 1].stamp, PETAL_RELAXED);
	else if (count == 0 || petal_load(&ranges->lsn, PETAL_RELAXED) == 0)
		*ret_stamp = 0;
	else
		return false;
	return true;
}

#define PETAL_STAMPS_NAME_BYTES (2 * sizeof("18446744073709551615"))

/* Writes the digits before @end, and returns the first. snprintf() costs more than a take. */
static inline char *petal_stamps_digits(char *end, uint64_t number)
{
	do
		*--end = (char)('0' + number % 10);
	while ((number /= 10) != 0);
	return end;
}

/** petal_stamps_name() - write a message's name at the end of @room, and return it */
static inline const char *petal_stamps_name(uint64_t lsn, uint32_t index,
					    uint64_t stamp,
					    char room[PETAL_STAMPS_NAME_BYTES])
{
	char *at = room + PETAL_STAMPS_NAME_BYTES;

	*--at = '\0';
	at = petal_stamps_digits(at, stamp * PETAL_STAMPS_INDEXES + index);
	*--at = '.';
	return petal_stamps_digits(at, lsn);
}

#endif

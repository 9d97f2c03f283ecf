/* SPDX-License-Identifier: Apache-2.0 */
/*
 * MCAP demands no order of time, neither within a chunk nor between chunks. So the parts of all
 * files are sorted by their first time, and each is loaded when that time has come. Messages of
 * the same time keep the order of their files.
 */
#include "fabric/cli/mcap/mcap.h"

#include <stdlib.h>
#include <string.h>

/* The loaded parts may take as much as four of the largest records. */
#define LOADED_BYTES_MAX (UINT64_C(4) * MCAP_RECORD_MAX)

struct place {
	uint64_t time_ns;
	uint64_t offset; /* of the part */
	uint32_t file;
};

struct loaded {
	struct place place; /* of the next message */
	struct mcap_block block;
	size_t next;
};

struct mcap_merge {
	struct mcap_reader *const *readers;
	uint32_t files;
	uint64_t from_ns;
	struct place *parts;
	size_t part_count, next_part;
	struct loaded *
		heap; /* the earliest first, which has returned the last message */
	size_t heap_count;
	uint64_t loaded_bytes;
	enum { MERGE_BEGINS, MERGE_RUNS, MERGE_ENDED } state;
	const char *fault;
	uint32_t faulty_file;
};

static int compare(uint64_t one, uint64_t other)
{
	return (one > other) - (one < other);
}

static int by_place(const void *one, const void *other)
{
	const struct place *a = one, *b = other;

	if (a->time_ns != b->time_ns)
		return compare(a->time_ns, b->time_ns);
	return a->file != b->file ? compare(a->file, b->file)
				  : compare(a->offset, b->offset);
}

static int by_time(const void *one, const void *other)
{
	const struct mcap_message *a = one, *b = other;

	return a->time_ns != b->time_ns
		       ? compare(a->time_ns, b->time_ns)
		       : compare((uintptr_t)a->bytes, (uintptr_t)b->bytes);
}

static bool fail(struct mcap_merge *merge, uint32_t file, const char *fault)
{
	merge->fault = fault;
	merge->faulty_file = file;
	merge->state = MERGE_ENDED;
	return false;
}

/* Makes room for one more element of an array that doubles. */
static bool room_make(void *array, size_t count, size_t size)
{
	void **at = array, *larger = *at;

	if ((count & (count - 1)) == 0)
		larger = reallocarray(*at, count ? 2 * count : 1, size);
	*at = larger ? larger : *at;
	return larger != NULL;
}

struct mcap_merge *mcap_merge_open(struct mcap_reader *const *readers,
				   uint32_t count, uint64_t from_ns)
{
	struct mcap_merge *merge = calloc(1, sizeof(*merge));
	struct mcap_part part;

	if (merge == NULL)
		return NULL;
	*merge = (struct mcap_merge){ .readers = readers,
				      .files = count,
				      .from_ns = from_ns };
	for (uint32_t file = 0; file < count; file++) {
		while (mcap_reader_part(readers[file], &part)) {
			if (part.last_ns < from_ns)
				continue;
			if (!room_make(&merge->parts, merge->part_count,
				       sizeof(*merge->parts))) {
				mcap_merge_close(merge);
				return NULL;
			}
			merge->parts[merge->part_count++] =
				(struct place){ part.first_ns, part.offset,
						file };
		}
	}
	if (merge->part_count > 0)
		qsort(merge->parts, merge->part_count, sizeof(*merge->parts),
		      by_place);
	return merge;
}

static void heap_push(struct mcap_merge *merge, struct loaded part)
{
	size_t at = merge->heap_count++;

	for (; at > 0 &&
	       by_place(&part.place, &merge->heap[(at - 1) / 2].place) < 0;
	     at = (at - 1) / 2)
		merge->heap[at] = merge->heap[(at - 1) / 2];
	merge->heap[at] = part;
}

/* Passes the message that was returned last. */
static void heap_advance(struct mcap_merge *merge)
{
	struct loaded *heap = merge->heap, part = heap[0];
	size_t at = 0;

	if (++part.next < part.block.count) {
		part.place.time_ns = part.block.messages[part.next].time_ns;
	} else {
		merge->loaded_bytes -= part.block.bytes;
		mcap_block_free(&part.block);
		part = heap[--merge->heap_count];
	}
	for (size_t child = 1; child < merge->heap_count; child = 2 * at + 1) {
		child += child + 1 < merge->heap_count &&
			 by_place(&heap[child + 1].place, &heap[child].place) <
				 0;
		if (by_place(&part.place, &heap[child].place) < 0)
			break;
		heap[at] = heap[child];
		at = child;
	}
	heap[at] = part;
}

static bool part_load(struct mcap_merge *merge, struct place place)
{
	struct mcap_reader *reader = merge->readers[place.file];
	struct loaded part = { .place = place };
	struct mcap_message *messages;
	size_t sorted = 1;

	if (merge->loaded_bytes > LOADED_BYTES_MAX)
		return fail(
			merge, place.file,
			"has too many chunks of the same time: expected at most 4 GiB");
	if (!room_make(&merge->heap, merge->heap_count, sizeof(part)))
		return fail(merge, place.file, "cannot be read: out of memory");
	if (!mcap_reader_load(reader, place.offset, &part.block))
		return fail(merge, place.file, mcap_reader_fault(reader));
	messages = part.block.messages;
	while (sorted < part.block.count &&
	       messages[sorted - 1].time_ns <= messages[sorted].time_ns)
		sorted++;
	if (sorted < part.block.count)
		qsort(messages, part.block.count, sizeof(*messages), by_time);
	while (part.next < part.block.count &&
	       messages[part.next].time_ns < merge->from_ns)
		part.next++;
	if (part.next == part.block.count) {
		mcap_block_free(&part.block);
		return true;
	}
	part.place.time_ns = messages[part.next].time_ns;
	merge->loaded_bytes += part.block.bytes;
	heap_push(merge, part);
	return true;
}

bool mcap_merge_next(struct mcap_merge *merge, struct mcap_message *ret_message,
		     uint32_t *ret_file)
{
	if (merge->state == MERGE_ENDED)
		return false;
	if (merge->state == MERGE_RUNS)
		heap_advance(merge);
	merge->state = MERGE_RUNS;
	while (merge->next_part < merge->part_count &&
	       (merge->heap_count == 0 ||
		by_place(&merge->parts[merge->next_part], &merge->heap->place) <
			0)) {
		if (!part_load(merge, merge->parts[merge->next_part++]))
			return false;
	}
	if (merge->heap_count > 0) {
		*ret_message = merge->heap->block.messages[merge->heap->next];
		*ret_file = merge->heap->place.file;
		return true;
	}
	for (uint32_t file = 0; file < merge->files; file++) {
		if (mcap_reader_fault(merge->readers[file]) != NULL)
			return fail(merge, file,
				    mcap_reader_fault(merge->readers[file]));
	}
	merge->state = MERGE_ENDED;
	return false;
}

const char *mcap_merge_fault(const struct mcap_merge *merge, uint32_t *ret_file)
{
	*ret_file = merge->faulty_file;
	return merge->fault;
}

void mcap_merge_close(struct mcap_merge *merge)
{
	if (merge == NULL)
		return;
	while (merge->heap_count > 0)
		mcap_block_free(&merge->heap[--merge->heap_count].block);
	free(merge->heap);
	free(merge->parts);
	free(merge);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/durable/journal.h"

#include <stdio.h>
#include <stdlib.h>

#include "actors/queue/lane.h"

#define PAGE_MAGIC 0xda
#define PAGE_FORMAT 1
#define KEPT_BYTES (2 * (size_t)DURABLE_LENGTH_MAX)

struct [[gnu::packed]] record_head {
	uint8_t type;
	uint32_t number;
	int32_t value;
	uint32_t length;
};

static void skip(struct durable_reader *reader, size_t length)
{
	reader->at += length;
	reader->left -= length;
}

size_t journal_entry_bytes(const struct journal_head *head)
{
	return sizeof(*head) + head->message_bytes + head->tail_bytes;
}

bool journal_entry_next(struct durable_reader *workflows,
			struct journal_entry *ret_entry)
{
	struct journal_head *head = &ret_entry->head;
	const uint8_t *message;

	if (workflows->left < sizeof(*head))
		return false;
	memcpy(head, workflows->at, sizeof(*head));
	message = workflows->at + sizeof(*head);
	if (journal_entry_bytes(head) > workflows->left ||
	    durable_message_read(message, head->message_bytes,
				 &ret_entry->message) < 0)
		return false;
	ret_entry->tail = message + head->message_bytes;
	skip(workflows, journal_entry_bytes(head));
	return true;
}

size_t journal_record_bytes(const struct journal_record *record)
{
	return sizeof(struct record_head) + record->bytes.left + 1;
}

void journal_record_write(const struct journal_record *record, uint8_t *to)
{
	const struct record_head head = { (uint8_t)record->type, record->number,
					  record->value,
					  (uint32_t)record->bytes.left };

	memcpy(to, &head, sizeof(head));
	if (head.length > 0)
		memcpy(to + sizeof(head), record->bytes.at, head.length);
	to[sizeof(head) + head.length] = 0;
}

bool journal_record_next(struct durable_reader *records,
			 struct journal_record *ret_record)
{
	struct record_head head;

	if (records->left <= sizeof(head))
		return false;
	memcpy(&head, records->at, sizeof(head));
	if (head.type < JOURNAL_BEGIN || head.type > JOURNAL_MARK ||
	    head.length >= records->left - sizeof(head) ||
	    records->at[sizeof(head) + head.length] != 0)
		return false;
	*ret_record = (struct journal_record){
		.type = head.type,
		.number = head.number,
		.value = head.value,
		.bytes = { records->at + sizeof(head), head.length },
	};
	skip(records, journal_record_bytes(ret_record));
	return true;
}

const char *journal_title(int type, const char *name,
			  char to[JOURNAL_TITLE_BYTES])
{
	static const char *const types[] = {
		"step",
		[PETAL_STEP_ASK] = "ask",
		[PETAL_STEP_SLEEP] = "sleep",
		[PETAL_STEP_UNTIL] = "until",
		[PETAL_STEP_ONCE] = "once",
		[PETAL_STEP_SINCE] = "since",
	};

	snprintf(to, JOURNAL_TITLE_BYTES, "%s%s%s",
		 types[type > 0 && type <= PETAL_STEP_SINCE ? type : 0],
		 name[0] != 0 ? " " : "", name);
	return to;
}

/* Pages. */

uint64_t journal_page_key(uint64_t actor_key, uint64_t id, uint32_t page)
{
	const uint64_t seed = petal_mix(petal_mix(id) + page);
	const unsigned lane = petal_lane(actor_key);
	uint64_t key;

	for (uint64_t i = 0;; i++) {
		key = petal_mix(seed + i);
		if (key != 0 && petal_lane(key) == lane)
			return key;
	}
}

uint8_t *journal_page_write(uint8_t *to)
{
	*to++ = PAGE_MAGIC;
	*to++ = PAGE_FORMAT;
	return to;
}

bool journal_is_page(const void *value, size_t length)
{
	return length >= JOURNAL_PAGE_HEAD_BYTES &&
	       *(const uint8_t *)value == PAGE_MAGIC;
}

uint64_t journal_hash(uint64_t hash, const void *records, size_t length)
{
	return petal_mix(hash) + durable_key(records, length);
}

bool journal_lend(struct journal *journal, const void *bytes, size_t length)
{
	const size_t all = journal->length + length;

	if (all > journal->room) {
		const size_t room = all + journal->length / 2;
		uint8_t *larger = realloc(journal->bytes, room);

		if (larger == NULL)
			return false;
		journal->bytes = larger;
		journal->room = room;
	}
	if (length > 0)
		memcpy(journal->bytes + journal->length, bytes, length);
	return true;
}

bool journal_add_page(struct journal *journal, const void *value, size_t length)
{
	const uint8_t *records = value;

	if (!journal_is_page(value, length))
		return false;
	records += JOURNAL_PAGE_HEAD_BYTES;
	length -= JOURNAL_PAGE_HEAD_BYTES;
	if (!journal_lend(journal, records, length))
		return false;
	journal->hash = journal_hash(journal->hash, records, length);
	journal->length += length;
	journal->pages++;
	return true;
}

/* The pages that a worker keeps. */

struct journal journals_take(struct journals *journals, uint64_t id)
{
	struct journal *kept = &journals->kept[id % JOURNALS_KEPT];
	const struct journal journal = *kept;

	if (journal.id != id)
		return (struct journal){ .id = id };
	journals->bytes -= journal.room;
	*kept = (struct journal){ 0 };
	return journal;
}

void journals_keep(struct journals *journals, struct journal *journal)
{
	struct journal *kept = &journals->kept[journal->id % JOURNALS_KEPT];

	if (journal->pages == 0) {
		free(journal->bytes);
	} else {
		if (journals->bytes + journal->room > KEPT_BYTES)
			journals_clear(journals);
		journals->bytes += journal->room - kept->room;
		free(kept->bytes);
		*kept = *journal;
	}
	*journal = (struct journal){ 0 };
}

void journals_clear(struct journals *journals)
{
	for (unsigned i = 0; i < JOURNALS_KEPT; i++)
		free(journals->kept[i].bytes);
	*journals = (struct journals){ 0 };
}

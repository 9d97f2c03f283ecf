/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/backup/needs.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/log/redrive.h"
#include "fabric/log/log.h"
#include "fabric/secret.h"
#include "fabric/log/txn.h"

#define NAME_AT 4 /* of the key, in a sealed message */

/* A sealed message of the log. */
struct sealed {
	uint64_t name;        /* petal_pack_message() */
	const uint8_t *bytes; /* NULL: it is acknowledged */
};

struct sealed_list {
	struct sealed *at; /* in the order of their names */
	size_t count, room;
};

static bool is_sealed(const uint8_t *bytes, uint32_t length)
{
	return length >= PETAL_SECRET_BYTES &&
	       (memcmp(bytes, "PTS1", 4) == 0 || memcmp(bytes, "PTS2", 4) == 0);
}

static void add_key(struct backup_needs *needs, const uint8_t *sealed)
{
	char name[sizeof(needs->keys[0])];

	sodium_bin2hex(name, sizeof(name), sealed + NAME_AT, sizeof(name) / 2);
	for (unsigned i = 0; i < needs->key_count; i++) {
		if (strcmp(needs->keys[i], name) == 0)
			return;
	}
	if (needs->key_count < BACKUP_NEEDS_KEYS_MAX)
		strcpy(needs->keys[needs->key_count++], name);
}

static bool note_put(struct sealed_list *list, uint64_t name,
		     const uint8_t *bytes, uint32_t length)
{
	if (!is_sealed(bytes, length))
		return true;
	if (list->count == list->room) {
		size_t room = 2 * list->room + 64;
		void *more = reallocarray(list->at, room, sizeof(*list->at));

		if (more == NULL)
			return false;
		list->at = more;
		list->room = room;
	}
	list->at[list->count++] = (struct sealed){ name, bytes };
	return true;
}

static int compare(const void *a, const void *b)
{
	const struct sealed *one = a, *other = b;

	return (one->name > other->name) - (one->name < other->name);
}

static void note_ack(struct sealed_list *list, const struct petal_txn_ack *ack)
{
	const struct sealed wanted = { petal_pack_message(ack->lsn, ack->index),
				       NULL };
	struct sealed *found = list->count == 0
				       ? NULL
				       : bsearch(&wanted, list->at, list->count,
						 sizeof(wanted), compare);

	if (found != NULL)
		found->bytes = NULL;
}

static bool note_record(struct backup_needs *needs, struct sealed_list *list,
			const struct petal_record_durable *record)
{
	const uint8_t *payload = (const void *)(record + 1);
	uint32_t length = record->record.length - PETAL_RECORD_ENVELOPE_BYTES;
	static struct petal_txn txn;

	if (record->record.type < PETAL_RECORD_TYPE_OURS)
		return note_put(list, petal_pack_message(record->lsn, 0),
				payload, length);
	if (record->record.type != PETAL_RECORD_TYPE_TXN ||
	    petal_txn_check(payload, length, PETAL_LOG_QUEUES_MAX, &txn) < 0)
		return true;
	for (unsigned i = 0; i < txn.ack_count; i++)
		note_ack(list, &txn.acks[i]);
	for (unsigned i = 0; i < txn.put_count; i++) {
		if (txn.puts[i].is_dropped)
			continue;
		needs->log_expires |= txn.puts[i].expires_ns != 0 &&
				      txn.puts[i].expires_ns !=
					      PETAL_COMEBACK_NS;
		if (!note_put(list, petal_pack_message(record->lsn, i),
			      payload + txn.puts[i].offset, txn.puts[i].length))
			return false;
	}
	return true;
}

bool backup_needs_add_log(struct backup_needs *needs,
			  const struct backup_head *point, const uint8_t *data,
			  uint64_t data_bytes)
{
	struct sealed_list list = { 0 };
	bool fits = true;

	for (uint64_t pos = point->trim_pos; fits && pos < point->to.pos;) {
		const struct petal_record_durable *record =
			(const void *)(data + (pos & (data_bytes - 1)));

		fits = note_record(needs, &list, record);
		pos += petal_record_extent(record->record.length);
	}
	needs->has_sealed |= list.count > 0;
	for (size_t i = 0; i < list.count; i++) {
		if (list.at[i].bytes != NULL)
			add_key(needs, list.at[i].bytes);
	}
	free(list.at);
	return fits;
}

void backup_needs_add_pack(struct backup_needs *needs, const uint8_t *pack,
			   size_t length)
{
	for (uint64_t at = sizeof(struct petal_pack_head);
	     at + sizeof(struct petal_pack_entry) <= length;) {
		const struct petal_pack_entry *entry =
			(const void *)(pack + at);

		at += petal_pack_entry_bytes(entry->flags, entry->length);
		if (at > length)
			return;
		if (is_sealed(petal_pack_payload(entry), entry->length)) {
			needs->has_sealed = true;
			add_key(needs, petal_pack_payload(entry));
		}
		needs->packs_expire |= entry->lapse_ns != 0;
		if ((entry->flags & PETAL_PACK_LAST) != 0)
			return;
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/log/pack.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/invariant.h"

struct petal_pack *petal_pack_open(uint32_t offset, uint32_t length)
{
	struct petal_pack *pack = malloc(sizeof(*pack) + length);

	if (pack != NULL)
		*pack = (struct petal_pack){ 1, offset, length };
	return pack;
}

struct petal_pack *petal_pack_share(struct petal_pack *pack)
{
	pack->users++;
	return pack;
}

void petal_pack_close(struct petal_pack *pack)
{
	if (pack != NULL && --pack->users == 0)
		free(pack);
}

/* The head and each entry begin with their checksum. */
static uint32_t crc_of(struct petal_pack_name name, uint32_t offset,
		       const void *bytes, uint64_t length)
{
	const uint64_t place[2] = { name.row,
				    (uint64_t)name.number << 32 | offset };

	return petal_crc32c(petal_crc32c(0, place, sizeof(place)),
			    (const uint8_t *)bytes + sizeof(uint32_t),
			    length - sizeof(uint32_t));
}

void petal_pack_seal(struct petal_pack *pack)
{
	struct petal_pack_head *head = (void *)pack->bytes;

	head->magic = PETAL_PACK_MAGIC;
	head->bytes = pack->length;
	head->crc = crc_of(head->name, 0, head, sizeof(*head));
	for (uint32_t at = sizeof(*head), bytes; at < pack->length;
	     at += bytes) {
		struct petal_pack_entry *entry = (void *)(pack->bytes + at);
		const struct petal_pack_entry *next;

		bytes = (uint32_t)petal_pack_entry_bytes(entry->flags,
							 entry->length);
		next = (const void *)(pack->bytes + at + bytes);
		if (at + bytes == pack->length ||
		    ((next->flags ^ entry->flags) & PETAL_PACK_BLOCK) != 0)
			entry->flags |= PETAL_PACK_LAST;
		entry->crc = crc_of(head->name, at, entry, bytes);
	}
}

const struct petal_pack_head *petal_pack_head(const struct petal_pack *part,
					      struct petal_pack_name name)
{
	const struct petal_pack_head *head = (const void *)part->bytes;

	return part->offset == 0 && part->length >= sizeof(*head) &&
			       head->magic == PETAL_PACK_MAGIC &&
			       petal_pack_is(head->name, name) &&
			       head->crc == crc_of(name, 0, head, sizeof(*head))
		       ? head
		       : NULL;
}

int petal_pack_entry(const struct petal_pack *part, struct petal_pack_name name,
		     uint32_t offset, const struct petal_pack_entry **ret_entry)
{
	uint64_t end = (uint64_t)part->offset + part->length, bytes;
	const struct petal_pack_entry *entry;

	if (offset % 8 != 0 || part->offset % 8 != 0)
		return -PETAL_ECORRUPT;
	if (offset < part->offset || offset + sizeof(*entry) > end)
		return sizeof(*entry);
	entry = (const void *)(part->bytes + (offset - part->offset));
	bytes = petal_pack_entry_bytes(entry->flags, entry->length);
	if (offset + bytes > PETAL_PACK_BYTES_MAX)
		return -PETAL_ECORRUPT;
	if (offset + bytes > end)
		return (int)bytes;
	if (entry->crc != crc_of(name, offset, entry, bytes))
		return -PETAL_ECORRUPT;
	*ret_entry = entry;
	return 0;
}

bool petal_pack_is_whole(const struct petal_pack *pack,
			 struct petal_pack_name name)
{
	const struct petal_pack_head *head = petal_pack_head(pack, name);
	const struct petal_pack_entry *entry;
	uint32_t at = sizeof(*head);

	if (head == NULL || head->bytes != pack->length)
		return false;
	do {
		if (petal_pack_entry(pack, name, at, &entry) != 0)
			return false;
		at += (uint32_t)petal_pack_entry_bytes(entry->flags,
						       entry->length);
	} while (at < pack->length);
	return (entry->flags & PETAL_PACK_LAST) != 0;
}

const char *petal_pack_text(struct petal_pack_name name,
			    char ret_text[PETAL_PACK_TEXT_BYTES])
{
	snprintf(ret_text, PETAL_PACK_TEXT_BYTES, "%016" PRIx64 "-%08" PRIx32,
		 name.row, name.number);
	return ret_text;
}

bool petal_pack_parse(const char *text, struct petal_pack_name *ret_name)
{
	static const char digits[] = "0123456789abcdef";

	if (strspn(text, digits) != 16 || text[16] != '-' ||
	    strspn(text + 17, digits) != 8 || text[25] != '\0')
		return false;
	*ret_name = (struct petal_pack_name){
		.row = strtoull(text, NULL, 16),
		.number = (uint32_t)strtoul(text + 17, NULL, 16),
	};
	return true;
}

/* Lists. */

static uint32_t end_of(const struct petal_pack_span *span)
{
	return span->end & ~PETAL_PACK_OPEN;
}

bool petal_pack_list_read(const void *bytes, uint32_t length,
			  struct petal_pack_list *ret_list)
{
	const struct petal_pack_span *rows = ret_list->rows;
	uint64_t packs = 0;

	if (length < offsetof(struct petal_pack_list, rows) ||
	    length > sizeof(*ret_list))
		return false;
	memcpy(ret_list, bytes, length);
	if (petal_pack_list_bytes(ret_list) != length)
		return false;
	for (unsigned i = 0; i < ret_list->count; i++) {
		if (rows[i].first > end_of(&rows[i]) ||
		    (i > 0 && rows[i].row <= rows[i - 1].row))
			return false;
		packs += end_of(&rows[i]) - rows[i].first;
	}
	return packs <= PETAL_PACK_NUMBER_MAX;
}

/* Returns the index of the first row from @row on. */
static unsigned find_row(const struct petal_pack_list *list, uint64_t row)
{
	unsigned from = 0, to = list->count;

	while (from < to) {
		unsigned middle = from + (to - from) / 2;

		if (list->rows[middle].row < row)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

bool petal_pack_list_has(const struct petal_pack_list *list,
			 struct petal_pack_name name)
{
	unsigned i = find_row(list, name.row);

	return i < list->count && list->rows[i].row == name.row &&
	       name.number >= list->rows[i].first &&
	       name.number < end_of(&list->rows[i]);
}

bool petal_pack_list_after(const struct petal_pack_list *list,
			   struct petal_pack_name *name)
{
	for (unsigned i = find_row(list, name->row); i < list->count; i++) {
		const struct petal_pack_span *span = &list->rows[i];
		uint32_t number = span->row == name->row &&
						  name->number >= span->first
					  ? name->number + 1
					  : span->first;

		if (number < end_of(span)) {
			*name = (struct petal_pack_name){ span->row, number,
							  0 };
			return true;
		}
	}
	return false;
}

/* Surveys. */

struct petal_pack_survey *
petal_pack_survey_open(const struct petal_pack_list *list)
{
	struct petal_pack_survey *survey;
	uint64_t packs = 0;

	for (unsigned i = 0; i < list->count; i++)
		packs += end_of(&list->rows[i]) - list->rows[i].first;
	survey = calloc(1, sizeof(*survey) + packs / 8 + 1);
	if (survey == NULL)
		return NULL;
	memcpy(&survey->list, list, petal_pack_list_bytes(list));
	for (unsigned i = 0; i < list->count; i++)
		survey->starts[i + 1] = survey->starts[i] +
					end_of(&list->rows[i]) -
					list->rows[i].first;
	survey->missing = packs;
	return survey;
}

static uint64_t bit_of(const struct petal_pack_survey *survey,
		       struct petal_pack_name name)
{
	unsigned i = find_row(&survey->list, name.row);

	return survey->starts[i] + name.number - survey->list.rows[i].first;
}

bool petal_pack_survey_lacks(const struct petal_pack_survey *survey,
			     struct petal_pack_name name)
{
	uint64_t at;

	if (!petal_pack_list_has(&survey->list, name))
		return false;
	at = bit_of(survey, name);
	return (survey->has[at / 8] >> at % 8 & 1) == 0;
}

static void set_has(struct petal_pack_survey *survey,
		    struct petal_pack_name name, bool has)
{
	uint64_t at = bit_of(survey, name);

	if ((survey->has[at / 8] >> at % 8 & 1) == has)
		return;
	survey->has[at / 8] ^= (uint8_t)(1u << at % 8);
	survey->missing += has ? UINT64_MAX : 1;
}

/* Unlike petal_pack_list_has(), this does not rely on the order of the rows. */
static bool is_in_any_span(const struct petal_pack_list *list,
			   struct petal_pack_name name)
{
	for (unsigned i = 0; i < list->count; i++) {
		if (list->rows[i].row == name.row &&
		    name.number >= list->rows[i].first &&
		    name.number < end_of(&list->rows[i]))
			return true;
	}
	return false;
}

bool petal_pack_survey_keeps(struct petal_pack_survey *survey,
			     struct petal_pack_name name)
{
	const struct petal_pack_list *list = &survey->list;
	unsigned i = find_row(list, name.row);
	bool keeps = petal_pack_list_has(list, name);

	if (keeps)
		set_has(survey, name, true);
	keeps |= !list->may_delete || name.row >= list->next_row ||
		 (i < list->count && list->rows[i].row == name.row &&
		  (list->rows[i].end & PETAL_PACK_OPEN) != 0 &&
		  name.number >= list->rows[i].first);
	PETAL_INVARIANT("packs.listed_pack_stays",
			keeps || !is_in_any_span(list, name));
	survey->files += keeps;
	return keeps;
}

void petal_pack_survey_doubt(struct petal_pack_survey *survey,
			     struct petal_pack_name name)
{
	if (petal_pack_list_has(&survey->list, name))
		set_has(survey, name, false);
}

bool petal_pack_survey_next(struct petal_pack_survey *survey,
			    struct petal_pack_name *ret_name)
{
	const struct petal_pack_list *list = &survey->list;
	unsigned i = 0;

	while (survey->next < survey->starts[list->count]) {
		uint64_t at = survey->next++;

		if ((survey->has[at / 8] >> at % 8 & 1) != 0)
			continue;
		while (survey->starts[i + 1] <= at)
			i++;
		*ret_name = (struct petal_pack_name){
			.row = list->rows[i].row,
			.number = list->rows[i].first +
				  (uint32_t)(at - survey->starts[i]),
		};
		return true;
	}
	return false;
}

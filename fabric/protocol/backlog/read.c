/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each queue has one reader, and the search has another. A program that waits for a message needs
 * that search, because the range of a note also covers messages that are done.
 */
#include "fabric/protocol/backlog/private.h"

/* After this time, our disk counts as hung, or the other members as gone. */
#define READ_NS PETAL_S(2)
#define FETCH_NS PETAL_S(30)
#define AGAIN_NS PETAL_MS(250)
#define LINKS_NS PETAL_MS(10)
#define HEAD_BYTES 4096u
#define SEARCH_BYTES (256u << 10)

static struct shelves_reader *reader_of(const struct petal_primary *p,
					unsigned n)
{
	if (primary_history_reader(p, n) != NULL)
		return primary_history_reader(p, n);
	if (n >= SHELVES_LOOKUP_READER)
		return &p->retention.shelves->queues[n - SHELVES_LOOKUP_READER]
				.lookup.reader;
	if (n >= SHELVES_MERGE_READER)
		return shelves_merge_reader(p->retention.shelves,
					    n - SHELVES_MERGE_READER);
	if (n == SHELVES_DUE_READER)
		return &p->retention.shelves->due.reader;
	return n < p->log->geometry.queue_count
		       ? &p->retention.shelves->queues[n].reader
		       : &p->retention.shelves->search.reader;
}

void shelves_close_reader(struct shelves_reader *reader)
{
	petal_pack_close(reader->part);
	*reader = (struct shelves_reader){ 0 };
}

void petal_shelves_read(struct petal_primary *p, unsigned n,
			struct petal_pack_name name, struct petal_pack *part)
{
	struct shelves_reader *reader = reader_of(p, n);

	/* A read that was given up may end late. */
	if (reader == NULL || reader->end_ns == 0 ||
	    !petal_pack_is(reader->name, name) ||
	    (part != NULL && part->offset > reader->offset))
		return;
	reader->end_ns = 0;
	reader->has_failed = part == NULL;
	reader->part = part == NULL ? NULL : petal_pack_share(part);
	if (n < p->log->geometry.queue_count)
		p->retention.shelves->queues[n].look_ns = 0;
	p->retention.shelves->next_ns = 0;
}

/* Returns as petal_pack_entry(), with the bytes from @offset on. @ret_entry may be NULL. */
static int look(const struct shelves_reader *reader, uint32_t offset,
		const struct petal_pack_entry **ret_entry,
		const struct petal_pack_head **ret_head)
{
	uint32_t skip = offset == 0 ? sizeof(**ret_head) : 0;
	int need;

	if (reader->part == NULL || reader->part->offset > offset)
		return 1;
	*ret_head = offset == 0 ? petal_pack_head(reader->part, reader->name)
				: NULL;
	if (offset == 0 && *ret_head == NULL)
		return -1;
	if (ret_entry == NULL)
		return 0;
	need = petal_pack_entry(reader->part, reader->name, offset + skip,
				ret_entry);
	if (need <= 0)
		return need;
	need += (int)skip;
	/* The file is shorter than its entry says. */
	return offset == reader->offset && (uint32_t)need <= reader->length
		       ? -1
		       : need;
}

/* Returns whether the reader has the bytes. If not, it begins to read them. */
static bool fetch(struct petal_primary *p, unsigned n,
		  struct shelves_tries *tries, struct petal_pack_name name,
		  uint32_t offset, uint32_t ahead,
		  const struct petal_pack_entry **ret_entry,
		  const struct petal_pack_head **ret_head)
{
	struct shelves_reader *reader = reader_of(p, n);
	uint64_t now_ns = p->queues.memos.now_ns;
	int need;

	/* A child has no files until that survey has linked those of its parent. */
	if (petal_shard_is_unborn(&p->queues.split) &&
	    petal_shelves_await_links(p)) {
		shelves_wake(p, now_ns + LINKS_NS);
		return false;
	}
	if (!petal_pack_is(reader->name, name))
		shelves_close_reader(reader);
	if (now_ns < reader->end_ns) {
		shelves_wake(p, reader->end_ns);
		return false;
	}
	need = reader->has_failed || reader->end_ns != 0
		       ? -1
		       : look(reader, offset, ret_entry, ret_head);
	if (need == 0) {
		*tries = (struct shelves_tries){ 0 };
		return true;
	}
	shelves_close_reader(reader);
	if (need < 0 && ++tries->failures % 2 == 0)
		tries->again_ns = now_ns + AGAIN_NS;
	if (now_ns < tries->again_ns) {
		shelves_wake(p, tries->again_ns);
		return false;
	}
	*reader = (struct shelves_reader){
		.name = name,
		.offset = offset,
		.length = MAX(ahead, (uint32_t)MAX(need, 0)),
		.end_ns = now_ns + (tries->failures % 2 ? FETCH_NS : READ_NS),
	};
	shelves_wake(p, reader->end_ns);
	p->port.shelves.read(p->port.self, n, name, offset, reader->length,
			     tries->failures % 2 == 1);
	return false;
}

const struct petal_pack_entry *
shelves_entry(struct petal_primary *p, unsigned n, struct shelves_tries *tries,
	      struct petal_pack_name name, uint32_t offset, uint32_t ahead,
	      const struct petal_pack_head **ret_head)
{
	const struct petal_pack_entry *entry = NULL;

	return fetch(p, n, tries, name, offset, ahead, &entry, ret_head) ? entry
									 : NULL;
}

const struct petal_pack_head *shelves_head(struct petal_primary *p, unsigned n,
					   struct shelves_tries *tries,
					   struct petal_pack_name name)
{
	const struct petal_pack_head *head = NULL;

	return fetch(p, n, tries, name, 0, HEAD_BYTES, NULL, &head) ? head
								    : NULL;
}

/* Questions. */

static bool overlaps(const struct shelves_question *question, uint64_t low,
		     uint64_t high)
{
	return low <= question->high && high >= question->low;
}

static bool may_have(const struct petal_note *note,
		     const struct shelves_question *question)
{
	return petal_note_is_live(note) && note->queue == question->queue + 1 &&
	       !petal_note_is_history(note) &&
	       overlaps(question, note->low, note->high);
}

void shelves_answer(struct petal_primary *p, unsigned i, uint64_t name,
		    bool is_there)
{
	struct petal_shelves *s = p->retention.shelves;

	for (unsigned n = 0; n < s->question_count; n++) {
		struct shelves_question *question = &s->questions[n];

		if (question->queue != i || !overlaps(question, name, name))
			continue;
		if (is_there)
			question->answer = SHELVES_THERE;
		else if (question->low == question->high)
			question->answer = SHELVES_GONE;
		else if (question->answer == SHELVES_THERE)
			question->answer = SHELVES_UNKNOWN;
	}
}

void shelves_ask_again(struct petal_primary *p, unsigned i)
{
	struct petal_shelves *s = p->retention.shelves;

	for (unsigned n = 0; n < s->question_count; n++) {
		if (s->questions[n].queue == i &&
		    s->questions[n].answer == SHELVES_THERE)
			s->questions[n].answer = SHELVES_UNKNOWN;
	}
}

/* Finds a question, or enters it in the place of the oldest one with an answer. NULL: none has. */
static struct shelves_question *enter(struct petal_shelves *s,
				      const struct shelves_question *wanted)
{
	struct shelves_question *oldest = NULL;

	for (unsigned n = 0; n < s->question_count; n++) {
		struct shelves_question *one = &s->questions[n];

		if (one->queue == wanted->queue && one->low == wanted->low &&
		    one->high == wanted->high)
			return one;
		if (one->answer != SHELVES_OPEN && one != s->search.question &&
		    (oldest == NULL || one->asked_ns < oldest->asked_ns))
			oldest = one;
	}
	if (s->question_count < SHELVES_QUESTIONS)
		oldest = &s->questions[s->question_count++];
	if (oldest != NULL)
		*oldest = *wanted;
	return oldest;
}

bool petal_shelves_waits(struct petal_primary *p, unsigned i, uint64_t lsn,
			 uint32_t index)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct shelves_queue *q = &s->queues[i];
	uint64_t name = petal_pack_message(MIN(lsn, UINT64_MAX >> 8),
					   MIN(index, UINT8_MAX));
	const struct shelves_question wanted = {
		.low = index == UINT32_MAX ? 0 : name,
		.high = name,
		.queue = i,
	};
	struct shelves_question *question;
	bool is_covered = false;

	if (petal_aside_has_name(&p->queues.aside[i], lsn, index) ||
	    petal_history_left(p, i) > 0 ||
	    (q->load_pos != 0 && overlaps(&wanted, q->load_low, q->load_high)))
		return true;
	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (!may_have(note, &wanted))
			continue;
		if (note->low >= wanted.low && note->high <= wanted.high)
			return true;
		is_covered = true;
	}
	question = is_covered ? enter(s, &wanted) : NULL;
	if (question == NULL)
		return is_covered;
	question->asked_ns = p->queues.memos.now_ns;
	if (question->answer == SHELVES_UNKNOWN) {
		question->answer = SHELVES_OPEN;
		s->next_ns = 0;
	}
	return question->answer != SHELVES_GONE;
}

/* Moves the search to the next entry that still waits. Returns its row, or NULL at the end. */
static const struct petal_note *find_place(struct petal_shelves *s)
{
	struct petal_pack_name *name = &s->search.name;

	for (unsigned n = 0; n < s->row_count; n++) {
		const struct petal_note *note = &s->rows[n].note;

		if (note->row < name->row ||
		    !may_have(note, s->search.question))
			continue;
		if (note->row > name->row || note->first > name->number ||
		    (note->first == name->number &&
		     note->offset > s->search.offset)) {
			*name = (struct petal_pack_name){ note->row,
							  note->first, 0 };
			s->search.offset = note->offset;
		}
		if (name->number < note->end)
			return note;
	}
	return NULL;
}

/* Searches the bytes that are there. Returns whether the search goes on elsewhere at once. */
static bool search_pack(struct petal_primary *p, const struct petal_note *note)
{
	struct petal_shelves *s = p->retention.shelves;
	struct shelves_question *question = s->search.question;
	const struct petal_pack_head *head = NULL;
	const struct petal_pack_entry *entry;

	do {
		entry = shelves_entry(
			p, p->log->geometry.queue_count, &s->search.tries,
			s->search.name, s->search.offset,
			s->search.offset == 0 ? HEAD_BYTES : SEARCH_BYTES,
			&head);
		if (entry == NULL)
			return false;
		if (overlaps(question, entry->name, entry->name) &&
		    shelves_entry_waits(s, note, entry)) {
			question->answer = SHELVES_THERE;
			return true;
		}
		if (note->kind == PETAL_SHELF_READY &&
		    entry->name > question->high) {
			s->search.name.number = UINT32_MAX;
			return true;
		}
		s->search.offset +=
			(uint32_t)((head != NULL ? sizeof(*head) : 0) +
				   petal_pack_entry_bytes(entry->flags,
							  entry->length));
	} while ((entry->flags & PETAL_PACK_LAST) == 0 &&
		 (head == NULL || overlaps(question, head->low, head->high)));
	s->search.name.number++;
	s->search.offset = 0;
	return true;
}

bool shelves_search(struct petal_primary *p)
{
	struct petal_shelves *s = p->retention.shelves;
	const struct petal_note *note;

	if (s->search.question != NULL &&
	    s->search.question->answer != SHELVES_OPEN) {
		shelves_close_reader(&s->search.reader);
		s->search.question = NULL;
	}
	for (unsigned n = 0; s->search.question == NULL; n++) {
		if (n == s->question_count)
			return false;
		/* The questions take turns, because a pack of one may be missing. */
		s->search.turn = (s->search.turn + 1) % s->question_count;
		if (s->questions[s->search.turn].answer != SHELVES_OPEN)
			continue;
		s->search.question = &s->questions[s->search.turn];
		s->search.name = (struct petal_pack_name){ 0 };
		s->search.tries = (struct shelves_tries){ 0 };
	}
	note = find_place(s);
	if (note == NULL)
		s->search.question->answer = SHELVES_GONE;
	else if (s->search.tries.failures >= 2)
		s->search.question->answer = SHELVES_UNKNOWN;
	else
		return search_pack(p, note);
	return true;
}

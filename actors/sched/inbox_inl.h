/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_INBOX_INL_H
#define PETAL_ACTORS_SCHED_INBOX_INL_H

/* Only inbox.h includes this file, and documents these functions. */

static inline void petal_inbox_init(struct petal_inbox *inbox)
{
	*inbox = (struct petal_inbox){ 0 };
	inbox->urgent_end = &inbox->urgent;
	inbox->end = &inbox->first;
}

/*
 * The actor may have finished this letter by now, and its memory may hold another message. It stays
 * mapped, and the count is only an estimate, so ThreadSanitizer need not report that.
 */
static inline uint32_t petal_inbox_count_at(uint64_t news)
{
	const struct petal_letter *letter = (void *)(uintptr_t)news;
	uint32_t count;

	if (news <= PETAL_INBOX_IDLE)
		return 0;
	sanitizer_ignore();
	count = petal_load(&letter->waiting, PETAL_RELAXED);
	sanitizer_watch();
	return count;
}

static inline uint32_t petal_inbox_news(const struct petal_inbox *inbox)
{
	return petal_inbox_count_at(petal_load(&inbox->news, PETAL_RELAXED));
}

static inline uint32_t petal_inbox_waiting(const struct petal_inbox *inbox)
{
	uint32_t news = petal_inbox_news(inbox);

	return news + petal_load(&inbox->left, PETAL_RELAXED);
}

static inline void petal_inbox_show_count(struct petal_inbox *inbox)
{
	petal_store(&inbox->left, inbox->count, PETAL_RELAXED);
}

/* Puts letters that are linked like the news, from the newest to the oldest. */
static inline bool petal_inbox_put_all(struct petal_inbox *inbox,
				       struct petal_letter *newest,
				       struct petal_letter *oldest,
				       uint32_t count)
{
	uint64_t news;
	uint32_t before;

	sanitizer_release(&inbox->news);
	news = petal_load(&inbox->news, PETAL_RELAXED);
	do {
		oldest->next = news == PETAL_INBOX_IDLE
				       ? NULL
				       : (void *)(uintptr_t)news;
		before = petal_inbox_count_at((uintptr_t)oldest->next);
		petal_store(&newest->waiting, before + count, PETAL_RELAXED);
		/*
		 * [POST] Release: the letters are complete. [TURN] Acquire: if
		 * the actor was idle, all that its last turn did is visible.
		 */
	} while (!petal_cas(&inbox->news, &news, (uintptr_t)newest,
			    PETAL_ACQ_REL(POST)));
	if (news != PETAL_INBOX_IDLE)
		return false;
	sanitizer_acquire(&inbox->news);
	return true;
}

static inline bool petal_inbox_put(struct petal_inbox *inbox,
				   struct petal_letter *letter)
{
	return petal_inbox_put_all(inbox, letter, letter, 1);
}

static inline bool petal_inbox_put_ticket(struct petal_inbox *inbox,
					  struct petal_letter *ticket)
{
	return petal_inbox_put_all(inbox, ticket, ticket, 0);
}

static inline bool petal_inbox_put_two(struct petal_inbox *inbox,
				       struct petal_letter *first,
				       struct petal_letter *second)
{
	second->next = first;
	return petal_inbox_put_all(inbox, second, first, 2);
}

static inline struct petal_letter *
petal_inbox_collect(struct petal_inbox *inbox)
{
	struct petal_letter *letter, *before, *tickets = NULL;
	struct petal_letter *data = NULL, *urgent = NULL;
	struct petal_letter **data_end = NULL, **urgent_end = NULL;
	uint32_t count = inbox->count;

	petal_inbox_show_count(inbox);
	if (petal_load(&inbox->news, PETAL_RELAXED) == 0)
		return NULL;
	/* [POST] Acquire: the letters are complete. */
	letter = (void *)(uintptr_t)petal_swap(&inbox->news, 0,
					       PETAL_ACQUIRE(POST));
	sanitizer_acquire(&inbox->news);
	for (; letter != NULL; letter = before) {
		before = letter->next;
		if (!(letter->flags &
		      (PETAL_LETTER_URGENT | PETAL_LETTER_TICKET))) {
			data_end = data == NULL ? &letter->next : data_end;
			letter->next = data;
			data = letter;
			count++;
		} else if (letter->flags & PETAL_LETTER_URGENT) {
			urgent_end = urgent == NULL ? &letter->next
						    : urgent_end;
			letter->next = urgent;
			urgent = letter;
			count++;
		} else {
			letter->next = tickets;
			tickets = letter;
		}
	}
	if (data != NULL) {
		*inbox->end = data;
		inbox->end = data_end;
	}
	if (urgent != NULL) {
		*inbox->urgent_end = urgent;
		inbox->urgent_end = urgent_end;
	}
	inbox->count = count;
	petal_inbox_show_count(inbox);
	return tickets;
}

static inline struct petal_letter *
petal_inbox_lone(const struct petal_inbox *inbox)
{
	/* [POST] Acquire: the letter is complete. */
	struct petal_letter *letter = (void *)(uintptr_t)petal_load(
		&inbox->news, PETAL_ACQUIRE(POST));

	sanitizer_acquire(&inbox->news);
	return inbox->count == 0 && letter != NULL && letter->next == NULL
		       ? letter
		       : NULL;
}

static inline bool petal_inbox_take_lone(struct petal_inbox *inbox,
					 struct petal_letter *letter)
{
	uint64_t news = (uintptr_t)letter;

	if (!petal_cas(&inbox->news, &news, 0, PETAL_RELAXED))
		return false;
	petal_store(&inbox->left, 1, PETAL_RELAXED);
	return true;
}

static inline struct petal_letter *petal_inbox_take(struct petal_inbox *inbox)
{
	struct petal_letter *letter = inbox->urgent;

	if (letter != NULL) {
		inbox->urgent = letter->next;
		if (inbox->urgent == NULL)
			inbox->urgent_end = &inbox->urgent;
	} else {
		letter = inbox->first;
		if (letter == NULL)
			return NULL;
		inbox->first = letter->next;
		if (inbox->first == NULL)
			inbox->end = &inbox->first;
	}
	inbox->count--;
	return letter;
}

static inline void petal_inbox_add(struct petal_inbox *inbox,
				   struct petal_letter *letter)
{
	struct petal_letter ***end = letter->flags & PETAL_LETTER_URGENT
					     ? &inbox->urgent_end
					     : &inbox->end;

	letter->next = NULL;
	**end = letter;
	*end = &letter->next;
	inbox->count++;
}

static inline void petal_inbox_untake(struct petal_inbox *inbox,
				      struct petal_letter *letter)
{
	bool is_urgent = letter->flags & PETAL_LETTER_URGENT;
	struct petal_letter **list = is_urgent ? &inbox->urgent : &inbox->first;

	letter->next = *list;
	if (*list == NULL && is_urgent)
		inbox->urgent_end = &letter->next;
	else if (*list == NULL)
		inbox->end = &letter->next;
	*list = letter;
	inbox->count++;
}

static inline bool petal_inbox_leave(struct petal_inbox *inbox)
{
	uint64_t none = 0;

	petal_inbox_show_count(inbox);
	sanitizer_release(&inbox->news);
	/* [TURN] Release: another thread may give the next turn. */
	return petal_cas(&inbox->news, &none, PETAL_INBOX_IDLE,
			 PETAL_RELEASE(TURN));
}

static inline bool petal_inbox_rest(struct petal_inbox *inbox)
{
	return inbox->count == 0 && petal_inbox_leave(inbox);
}

static inline bool petal_inbox_wake(struct petal_inbox *inbox)
{
	uint64_t idle = PETAL_INBOX_IDLE;

	/* [TURN] Acquire: as in a put that finds the mark. */
	if (!petal_cas(&inbox->news, &idle, 0, PETAL_ACQUIRE(TURN)))
		return false;
	sanitizer_acquire(&inbox->news);
	return true;
}

#endif

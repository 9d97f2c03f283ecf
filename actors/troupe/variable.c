/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A variable is one word: the newest letter of the actors that wait, or, with
 * the bit BOUND, the letter with the value. Letters are added one by one, and
 * taken all at once. So no letter comes back while a compare-and-swap still
 * expects it.
 */
#include "actors/variable.h"

#include <errno.h>
#include <string.h>

#include "actors/sched/private.h"

#define BOUND UINT64_C(1)

static struct petal_letter *letter_of(uint64_t word)
{
	return (void *)(uintptr_t)(word & ~BOUND);
}

const void *petal_variable_value(const struct petal_variable *variable,
				 uint32_t *ret_length)
{
	/* [BIND] Acquire: the value is complete. */
	uint64_t word = petal_load(&variable->word, PETAL_ACQUIRE(BIND));

	if (!(word & BOUND))
		return NULL;
	sanitizer_acquire(&variable->word);
	if (ret_length != NULL)
		*ret_length = letter_of(word)->length;
	return letter_of(word)->bytes;
}

/* Tells the actors in the order in which they began to wait. */
static void wake(struct thread *t, struct petal_letter *newest)
{
	struct petal_letter *letter = NULL, *next;

	for (; newest != NULL; newest = next) {
		next = newest->next;
		newest->next = letter;
		letter = newest;
	}
	for (; letter != NULL; letter = next) {
		struct petal_address to = letter->from;
		struct cell *cell = cell_of(t->sched, to);

		next = letter->next;
		letter->from.word = 0;
		if (cell == NULL)
			drop_letter(t, letter);
		else
			put(t, cell, to, letter);
	}
}

static int bind(struct thread *t, struct petal_variable *variable,
		const void *bytes, uint32_t length)
{
	uint64_t word = petal_load(&variable->word, PETAL_RELAXED);
	struct petal_letter *value;
	int err = word & BOUND ? -EALREADY
			       : sched_write(t, 0, bytes, length, &value);

	if (err < 0)
		return err;
	sanitizer_release(&variable->word);
	/*
	 * [BIND] Release: the value is complete. [WAIT] Acquire: the letters of
	 * the actors that wait are complete.
	 */
	while (!petal_cas(&variable->word, &word, (uintptr_t)value | BOUND,
			  PETAL_ACQ_REL(BIND))) {
		if (word & BOUND) {
			drop_letter(t, value);
			return -EALREADY;
		}
	}
	sanitizer_acquire(&variable->word);
	wake(t, letter_of(word));
	return 0;
}

int petal_variable_bind(struct petal_variable *variable,
			struct petal_sched *sched, const void *bytes,
			uint32_t length)
{
	struct thread *t;
	int err;

	if (length > PETAL_SCHED_LENGTH_MAX)
		return -EMSGSIZE;
	t = enter(sched);
	err = bind(t, variable, bytes, length);
	leave(t);
	return err;
}

int petal_variable_await(struct petal_variable *variable,
			 struct petal_sched *sched, uint32_t type)
{
	uint64_t word = petal_load(&variable->word, PETAL_RELAXED);
	struct thread *t = behaving(sched);
	struct petal_letter *letter;
	int err;

	if (t == NULL || type >= PETAL_RECORD_TYPE_OURS)
		return -EINVAL;
	if (word & BOUND)
		return 0;
	err = write_message(t, type, &variable, sizeof(variable), &letter);
	if (err < 0)
		return err;
	do {
		if (word & BOUND) {
			drop_letter(t, letter);
			return 0;
		}
		letter->next = letter_of(word);
		sanitizer_release(&variable->word);
		/* [WAIT] Release: the letter is complete. */
	} while (!petal_cas(&variable->word, &word, (uintptr_t)letter,
			    PETAL_RELEASE(WAIT)));
	return PETAL_VARIABLE_UNBOUND;
}

void petal_variable_fini(struct petal_variable *variable,
			 struct petal_sched *sched)
{
	/* [WAIT] Acquire: as in bind(). */
	uint64_t word = petal_swap(&variable->word, 0, PETAL_ACQUIRE(WAIT));
	struct petal_letter *letter = letter_of(word), *next;
	struct thread *t = enter(sched);

	sanitizer_acquire(&variable->word);
	if (word & BOUND)
		letter->next = NULL;
	for (; letter != NULL; letter = next) {
		next = letter->next;
		drop_letter(t, letter);
	}
	leave(t);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The buffers of loans lie in the arenas of a channel (rings/channel/loans.h), which all processes
 * of a directory of homes share. So a buffer can go to a third process without a new mapping, and
 * one device serves them all.
 *
 * The file is opened for the first loan, so a program without loans has none. Received copies have
 * a budget of their own. Otherwise requests could take all the memory that their answers need.
 */
#include "actors/sched/buffer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "shm/mix.h"
#include "shm/segment_check.h"

#define MEMORY_FLAGS                                          \
	(PETAL_CHANNEL_HUGE_PAGES | PETAL_CHANNEL_SLOW_TIER | \
	 PETAL_CHANNEL_FIXED)
/* Asking for the free memory is slow, so one answer covers up to this much. */
#define CHECKED_BYTES (1u << 24)
/* A buffer in a letter begins at its second cache line. */
#define PAD_BYTES PETAL_LETTER_LENGTH_SHORT

static_assert(PAD_BYTES + PETAL_SCHED_LENGTH_MAX <= PETAL_LETTER_LENGTH_MAX,
	      "any short copy fits into a letter");

struct sched_heap {
	struct sched_heap *next, **link;
	uint32_t length;
	enum buffer_budget budget;
	struct petal_address lender;
	_Alignas(64) uint8_t bytes[];
};

/* ---- the file ---- */

/* Different paths to one directory give one name. */
static void name_directory(const char *home, char *name, size_t size)
{
	const char *slash = strrchr(home, '/');
	struct stat found;
	char path[128];

	snprintf(path, sizeof(path), "%.*s.",
		 slash == NULL ? 0 : (int)(slash - home) + 1, home);
	if (stat(path, &found) == 0)
		snprintf(name, size, "actors.%016" PRIx64,
			 petal_mix(petal_mix(found.st_dev) + found.st_ino));
}

int sched_open_loans(struct petal_sched *sched)
{
	struct sched_loans *loans = calloc(1, sizeof(*loans));

	if (loans == NULL)
		return -ENOMEM;
	pthread_mutex_init(&loans->lock, NULL);
	loans->budget_bytes = sched->options.memory_bytes;
	if (sched->options.home != NULL)
		name_directory(sched->options.home, loans->name,
			       sizeof(loans->name));
	sched->loans = loans;
	return 0;
}

void sched_close_loans(struct petal_sched *sched)
{
	struct sched_loans *loans = sched->loans;

	if (loans == NULL)
		return;
	channel_loans_close(loans->store);
	for (struct sched_heap *heap; (heap = loans->heaps) != NULL; free(heap))
		loans->heaps = heap->next;
	pthread_mutex_destroy(&loans->lock);
	free(loans);
}

static int open_store(struct petal_sched *sched,
		      const struct petal_channel_setup *setup)
{
	struct sched_loans *loans = sched->loans;
	uint64_t id;
	int err;

	if (loans->name[0] == 0) {
		if (getrandom(&id, sizeof(id), 0) < 0)
			return -errno;
		snprintf(loans->name, sizeof(loans->name), "actors.%016" PRIx64,
			 id);
	}
	err = channel_loans_open(loans->name, setup, &loans->store);
	if (err == 0)
		sched_begin_chores(sched);
	return err;
}

int sched_open_store(struct petal_sched *sched)
{
	static const struct petal_channel_setup defaults;

	return sched->loans->store != NULL ? 0 : open_store(sched, &defaults);
}

int petal_sched_loan_memory(struct petal_sched *sched,
			    const struct petal_channel_setup *setup)
{
	struct sched_loans *loans = sched->loans;
	struct petal_channel_setup own;
	int err = 0;

	if (setup->size < offsetof(struct petal_channel_setup, history) ||
	    setup->arena_bytes > PETAL_CHANNEL_ARENA_BYTES_MAX)
		return -EINVAL;
	own = (struct petal_channel_setup){
		.flags = setup->flags & MEMORY_FLAGS,
		.arena_bytes = setup->arena_bytes,
		.folder = setup->folder,
		.device = setup->device,
		.nodes = setup->nodes,
	};
	if (own.arena_bytes == 0 && own.flags & PETAL_CHANNEL_FIXED)
		own.arena_bytes = PETAL_CHANNEL_ARENA_BYTES;
	pthread_mutex_lock(&loans->lock);
	if (!is_simulated(sched))
		err = loans->store != NULL
			      ? channel_loans_agree(loans->store, &own)
			      : open_store(sched, &own);
	if (err == 0 && own.arena_bytes != 0) {
		loans->budget_bytes = own.arena_bytes;
		loans->is_budget_chosen = true;
	}
	pthread_mutex_unlock(&loans->lock);
	return err;
}

void sched_patrol_loans(struct petal_sched *sched)
{
	struct sched_loans *loans = sched->loans;

	/* An allocation may take long, and the next patrol comes soon. */
	if (pthread_mutex_trylock(&loans->lock) != 0)
		return;
	if (loans->store != NULL)
		channel_loans_patrol(loans->store);
	pthread_mutex_unlock(&loans->lock);
}

struct sched_usage sched_usage_of_budget(struct sched_loans *loans,
					 enum buffer_budget budget)
{
	struct sched_usage usage = { 0 };

	if (loans->store != NULL)
		usage.count =
			channel_loans_lent(loans->store, budget, &usage.bytes);
	usage.count += loans->on_heap[budget].count;
	usage.bytes += loans->on_heap[budget].bytes;
	return usage;
}

struct sched_usage sched_usage_of_lender(const struct sched_loans *loans,
					 struct petal_address lender)
{
	struct sched_usage usage = { 0 };

	if (loans->store != NULL)
		usage.count = channel_loans_lent_by(loans->store, lender.word,
						    &usage.bytes);
	for (const struct sched_heap *heap = loans->heaps; heap != NULL;
	     heap = heap->next) {
		if (petal_address_equal(heap->lender, lender)) {
			usage.count++;
			usage.bytes += heap->length;
		}
	}
	return usage;
}

bool sched_copies_pile_up(struct petal_sched *sched)
{
	struct sched_loans *loans = sched->loans;
	struct sched_usage used;
	bool pile_up;

	pthread_mutex_lock(&loans->lock);
	used = sched_usage_of_budget(loans, BUDGET_RECEIVED);
	pile_up = used.count >= CHANNEL_BUDGET_BUFFERS / 2 ||
		  used.bytes >= loans->budget_bytes / 2;
	pthread_mutex_unlock(&loans->lock);
	return pile_up;
}

int petal_sched_loan_counts(struct petal_sched *sched,
			    struct petal_loan_counts *counts)
{
	struct sched_loans *loans = sched->loans;

	if (counts->size < sizeof(*counts))
		return -EINVAL;
	pthread_mutex_lock(&loans->lock);
	*counts = (struct petal_loan_counts){
		.size = counts->size,
		.shared = loans->shared,
		.copied = loans->copied,
	};
	for (enum buffer_budget budget = 0; budget < BUDGETS; budget++) {
		struct sched_usage usage;

		if (budget == BUDGET_RECEIVED)
			continue;
		usage = sched_usage_of_budget(loans, budget);
		counts->lent += usage.count;
		counts->lent_bytes += usage.bytes;
	}
	if (loans->store != NULL) {
		counts->memory.size = sizeof(counts->memory);
		petal_channel_get_memory(channel_loans_channel(loans->store),
					 &counts->memory);
	}
	pthread_mutex_unlock(&loans->lock);
	return 0;
}

/* ---- buffers ---- */

static struct petal_letter *letter_around(struct sched_buffer *buffer)
{
	return (void *)((uint8_t *)buffer -
			offsetof(struct petal_letter, bytes));
}

static struct petal_letter *take_letter(struct thread *t, uint32_t length)
{
	struct petal_letter *letter =
		petal_letter_take(&t->sched->letters, &t->letters, length);

	return letter != NULL ? letter : sched_find_letter(t, length);
}

struct sched_buffer *sched_buffer_new(struct thread *t, enum buffer_kind kind)
{
	struct petal_letter *letter =
		take_letter(t, sizeof(struct sched_buffer));
	struct sched_buffer *buffer;

	if (letter == NULL)
		return NULL;
	buffer = (void *)letter->bytes;
	*buffer = (struct sched_buffer){ .kind = kind };
	petal_store(&buffer->users, 1, PETAL_RELAXED);
	return buffer;
}

void sched_buffer_free(struct thread *t, struct sched_buffer *buffer)
{
	drop_letter(t, letter_around(buffer));
}

struct sched_buffer *sched_buffer_copy(struct thread *t, const void *bytes,
				       uint32_t length)
{
	struct sched_buffer *buffer = sched_buffer_new(t, BUFFER_LETTER);

	if (buffer == NULL)
		return NULL;
	buffer->letter = take_letter(t, PAD_BYTES + length);
	if (buffer->letter == NULL) {
		sched_buffer_free(t, buffer);
		return NULL;
	}
	buffer->bytes = buffer->letter->bytes + PAD_BYTES;
	memcpy(buffer->bytes, bytes, length);
	return buffer;
}

static int allocate(struct sched_loans *loans, uint32_t length,
		    enum buffer_budget budget, struct sched_buffer *buffer)
{
	struct sched_heap *heap;

	/* A cgroup refuses no memory, but kills. So the rest of the program keeps half of it. */
	if (length > loans->spare_bytes) {
		const uint64_t half = segment_memory_left(0) / 2;

		if (length > half)
			return -ENOMEM;
		loans->spare_bytes = MIN(half, MAX(length, CHECKED_BYTES));
	}
	loans->spare_bytes -= length;
	heap = aligned_alloc(64, sizeof(*heap) + ((length + 63) & ~63u));
	if (heap == NULL)
		return -ENOMEM;
	*heap = (struct sched_heap){ loans->heaps, &loans->heaps, length,
				     budget, buffer->lender };
	if (heap->next != NULL)
		heap->next->link = &heap->next;
	loans->heaps = heap;
	loans->on_heap[budget].count++;
	loans->on_heap[budget].bytes += length;
	buffer->kind = BUFFER_PRIVATE;
	buffer->heap = heap;
	buffer->bytes = heap->bytes;
	return 0;
}

/* The part of a budget that buffers on the heap have left. */
static struct channel_limit limit_of(const struct sched_loans *loans,
				     enum buffer_budget budget)
{
	const struct sched_usage used = loans->on_heap[budget];

	if (budget >= BUDGET_RESERVE)
		return (struct channel_limit){ UINT32_MAX, UINT64_MAX };
	return (struct channel_limit){
		CHANNEL_BUDGET_BUFFERS -
			MIN(used.count, CHANNEL_BUDGET_BUFFERS),
		loans->budget_bytes - MIN(used.bytes, loans->budget_bytes),
	};
}

/* Return: as channel_loans_lend(). */
static int take_heap(struct sched_loans *loans, uint32_t length,
		     enum buffer_budget budget, struct sched_buffer *buffer)
{
	const struct sched_usage used = sched_usage_of_budget(loans, budget);

	if (budget < BUDGET_RESERVE && used.count >= 2 &&
	    (used.count >= CHANNEL_BUDGET_BUFFERS ||
	     used.bytes + length > loans->budget_bytes))
		return -ENOBUFS;
	return allocate(loans, length, budget, buffer);
}

static void give_heap(struct sched_loans *loans, struct sched_heap *heap)
{
	*heap->link = heap->next;
	if (heap->next != NULL)
		heap->next->link = heap->link;
	loans->on_heap[heap->budget].count--;
	loans->on_heap[heap->budget].bytes -= heap->length;
	free(heap);
}

/* Call this with the lock. Return: as channel_loans_lend(). */
static int take_bytes(struct petal_sched *sched, uint32_t length,
		      enum buffer_budget budget, struct sched_buffer *buffer)
{
	struct sched_loans *loans = sched->loans;
	void *bytes = NULL;
	int err;

	if (is_simulated(sched)) {
		err = take_heap(loans, length, budget, buffer);
		/* A run must not depend on what the heap has contained. */
		if (err == 0 && budget != BUDGET_RECEIVED)
			memset(buffer->bytes, 0, length);
		return err;
	}
	err = sched_open_store(sched);
	if (err == 0 && !loans->is_budget_chosen) {
		const uint64_t most = channel_loans_budget(loans->store);

		loans->budget_bytes = MIN(most, sched->options.memory_bytes);
	}
	if (err == 0)
		err = channel_loans_lend(loans->store, length, budget,
					 limit_of(loans, budget),
					 &buffer->shared, &bytes);
	buffer->bytes = bytes;
	if (err == 0) {
		buffer->shared->lender = buffer->lender.word;
		buffer->is_scarce = budget >= BUDGET_RESERVE ||
				    buffer->shared->is_scarce;
	}
	/* The sender of a copy has no way to hear of an error. */
	return err < 0 && err != -ENOBUFS && budget == BUDGET_RECEIVED
		       ? take_heap(loans, length, budget, buffer)
		       : err;
}

/* Call this with the lock. An allowance also holds in a full arena. */
static int take_beyond(struct thread *t, uint32_t length,
		       struct sched_buffer *buffer)
{
	enum buffer_budget budget = sched_find_allowance(t, length);
	int err = budget == BUDGET_LENT
			  ? -ENOBUFS
			  : take_bytes(t->sched, length, budget, buffer);

	if (err == -EAGAIN)
		err = take_heap(t->sched->loans, length, budget, buffer);
	buffer->budget = budget;
	return err < 0 ? -ENOBUFS : 0;
}

int sched_buffer_open(struct thread *t, uint32_t length,
		      enum buffer_budget budget,
		      struct sched_buffer **ret_buffer)
{
	struct sched_loans *loans = t->sched->loans;
	struct sched_buffer *buffer;
	int err;

	if (length > PETAL_LOAN_LENGTH_MAX)
		return -EMSGSIZE;
	buffer = sched_buffer_new(t, BUFFER_SHARED);
	if (buffer == NULL)
		return -EAGAIN;
	if (budget == BUDGET_LENT && own_cell(t) != NULL)
		buffer->lender = address_of(t->sched, own_cell(t));
	buffer->budget = budget;
	pthread_mutex_lock(&loans->lock);
	err = take_bytes(t->sched, length, budget, buffer);
	loans->has_refused |= err < 0;
	if (err == 0 && budget == BUDGET_LENT && loans->has_refused) {
		loans->granted_ns = now_of(t);
		loans->granted_length = length;
	}
	if ((err == -ENOBUFS || err == -EAGAIN) && buffer->lender.word != 0)
		err = take_beyond(t, length, buffer);
	pthread_mutex_unlock(&loans->lock);
	if (err < 0)
		sched_buffer_free(t, buffer);
	else
		*ret_buffer = buffer;
	return err == -EAGAIN ? -ENOBUFS : err;
}

int sched_buffer_overdraw(struct thread *t, uint32_t length,
			  struct sched_buffer **ret_buffer)
{
	struct sched_buffer *buffer = sched_buffer_new(t, BUFFER_PRIVATE);
	struct sched_loans *loans = t->sched->loans;
	int err;

	if (buffer == NULL)
		return -EAGAIN;
	buffer->budget = BUDGET_RECEIVED;
	pthread_mutex_lock(&loans->lock);
	err = allocate(loans, length, BUDGET_RECEIVED, buffer);
	pthread_mutex_unlock(&loans->lock);
	if (err < 0)
		sched_buffer_free(t, buffer);
	else
		*ret_buffer = buffer;
	return err;
}

/* The buffer's own letter tells the owner of the channel, so this needs no memory. */
static void send_home(struct thread *t, struct sched_buffer *buffer)
{
	struct petal_letter *letter = letter_around(buffer);
	struct cell *cell = cell_of(t->sched, buffer->input.owner);

	letter->type = TYPE_RETURNED;
	if (cell == NULL)
		drop_letter(t, letter);
	else
		put(t, cell, buffer->input.owner, letter);
}

/* Only the first receiver has the buffer while it is counted. */
static void note_seen(struct sched_buffer *buffer)
{
	if (buffer->unseen == NULL)
		return;
	petal_add(buffer->unseen, -1, PETAL_RELAXED);
	buffer->unseen = NULL;
}

void sched_buffer_drop(struct thread *t, struct sched_buffer *buffer)
{
	struct sched_loans *loans = t->sched->loans;
	const struct petal_address lender = buffer->lender;
	const bool is_beyond = buffer->budget >= BUDGET_RESERVE;

	sanitizer_release(&buffer->users);
	/* [USERS] Release: this user has read. Acquire: so have all others. */
	if (petal_add(&buffer->users, -1, PETAL_ACQ_REL(USERS)) != 1)
		return;
	sanitizer_acquire(&buffer->users);
	note_seen(buffer);
	if (buffer->kind == BUFFER_INPUT) {
		send_home(t, buffer);
		return;
	}
	if (buffer->kind == BUFFER_LETTER) {
		drop_plain(t, buffer->letter);
		sched_buffer_free(t, buffer);
		return;
	}
	pthread_mutex_lock(&loans->lock);
	if (buffer->kind == BUFFER_SHARED)
		channel_loan_drop(loans->store, buffer->shared);
	else
		give_heap(loans, buffer->heap);
	pthread_mutex_unlock(&loans->lock);
	sched_buffer_free(t, buffer);
	sched_wake_stage(t, lender);
	if (!is_beyond)
		sched_wake_lender(t);
}

/* ---- letters ---- */

void sched_attach(struct petal_letter *letter)
{
	petal_add(&share_in(letter).buffer->users, 1, PETAL_RELAXED);
	letter->flags |= PETAL_LETTER_LOAN;
}

void sched_detach(struct thread *t, struct petal_letter *letter)
{
	letter->flags &= (uint16_t)~PETAL_LETTER_LOAN;
	sched_buffer_drop(t, share_in(letter).buffer);
}

void sched_show_loan(const struct petal_letter *letter, struct petal_mail *mail)
{
	const struct sched_share share = share_in(letter);

	note_seen(share.buffer);
	mail->bytes = share.buffer->bytes;
	/* A trace still counts, as it does in the length of any letter. */
	mail->length =
		(uint32_t)(share.length + letter->length - sizeof(share));
}

struct petal_mail sched_message_in(const struct petal_letter *letter)
{
	struct petal_mail mail = { .bytes = letter->bytes,
				   .length = letter->length };

	if (letter->flags & PETAL_LETTER_LOAN)
		sched_show_loan(letter, &mail);
	if (letter->flags & PETAL_LETTER_TRACED)
		mail.length -= (uint32_t)sizeof(struct petal_trace);
	return mail;
}

void sched_note_fate(const struct petal_letter *letter, enum sched_fate fate)
{
	if (letter->flags & PETAL_LETTER_LOAN)
		petal_or(&share_in(letter).buffer->fates, fate, PETAL_RELAXED);
}

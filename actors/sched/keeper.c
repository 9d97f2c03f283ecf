/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/sched/keeper.h"

#include <stdio.h>
#include <sys/param.h>

#include "actors/sched/buffer.h"
#include "actors/sched/finder.h"

#define KEPT_MIN 2u
/* A confirmation may hold so many buffers while it waits for another one. */
#define SCRATCH_MAX 4u
#define SALTS ((1u << (KEEPER_FILTER_BITS - KEEPER_HASHES)) - 1)
/* Routers send each change of a filter, so the salt changes less often in a long wait. */
#define SALT_NS PETAL_MS(1)
#define LONG_SALT_NS PETAL_MS(32)
#define SAY_EACH_NS PETAL_S(60)
#define WAIT_MAX_NS PETAL_S(86400)

static uint32_t message_number(const struct thread *t)
{
	return (uint32_t)petal_load(&t->counts.handled, PETAL_RELAXED);
}

/* Unlike message_number(), this is the same in each try. */
static uint32_t letter_number(const struct thread *t)
{
	return (uint32_t)(uintptr_t)t->letter;
}

static bool is_own_buffer(const struct petal_letter *handle)
{
	return handle->from.word != 0 &&
	       petal_address_equal(share_in(handle).buffer->lender,
				   handle->from);
}

/* A message that replaces an earlier buffer is no job, so the new buffer counts for the old job. */
void keeper_note_handle(struct thread *t, struct petal_letter *handle)
{
	handle->request = message_number(t);
	handle->generation = letter_number(t);
	handle->type = t->jobs.released_at == handle->request
			       ? t->jobs.released_type
			       : petal_load(&t->type, PETAL_RELAXED);
}

static uint32_t hash_of(uint32_t type)
{
	return 1 + type % 31;
}

bool keeper_has_seen(const struct thread *t, uint32_t type)
{
	return own_cell(t)->confirmation == hash_of(type);
}

void keeper_note_release(struct thread *t, const struct petal_letter *handle)
{
	const uint32_t type = petal_load(&t->type, PETAL_RELAXED);

	if (!is_own_buffer(handle) || handle->request == message_number(t))
		return;
	if (handle->type != type)
		own_cell(t)->confirmation = hash_of(type) & 31;
	t->jobs.released_at = message_number(t);
	t->jobs.released_type = handle->type;
	for (struct petal_letter *newer = own_cell(t)->loans;
	     newer->request == t->jobs.released_at; newer = newer->next)
		newer->type = handle->type;
}

static uint32_t index_of(const struct keeper_jobs *jobs, uint32_t type)
{
	uint32_t i = 0;

	while (i < jobs->count && jobs->types[i] != type)
		i++;
	return i;
}

static void add_type(struct keeper_jobs *jobs, uint32_t type)
{
	if (index_of(jobs, type) == jobs->count &&
	    jobs->count < KEEPER_TYPES_MAX)
		jobs->types[jobs->count++] = type;
}

static void list_jobs(struct thread *t)
{
	struct keeper_jobs *jobs = &t->jobs;
	uint32_t scratch =
		0; /* the newest handles, if the present message may have taken them */

	jobs->kept = jobs->taken = jobs->count = 0;
	for (const struct petal_letter *handle = own_cell(t)->loans;
	     handle != NULL; handle = handle->next) {
		if (!is_own_buffer(handle))
			continue;
		jobs->taken += jobs->taken == jobs->kept &&
			       handle->generation == letter_number(t);
		if (scratch == jobs->kept++ && t->letter != NULL &&
		    handle->type == t->letter->type)
			scratch++;
		else
			add_type(jobs, handle->type);
	}
	if (scratch > MIN(SCRATCH_MAX, jobs->kept / 2))
		add_type(jobs, t->letter->type);
}

void keeper_list_jobs(struct thread *t)
{
	if (filter_of(own_cell(t)) != 0)
		list_jobs(t);
}

bool keeper_may_confirm(const struct thread *t,
			const struct petal_letter *letter)
{
	return filter_of(own_cell(t)) != 0 && own_cell(t)->loans != NULL &&
	       letter->type < TYPE_INSIDE && !stays_behind(letter) &&
	       index_of(&t->jobs, letter->type) == t->jobs.count;
}

static uint32_t filter_for(const struct keeper_jobs *jobs, uint64_t step)
{
	uint32_t filter = (uint32_t)(1 + step % SALTS) << KEEPER_HASHES;

	for (uint32_t i = 0; i < jobs->count; i++)
		filter |= keeper_bit(filter, jobs->types[i]);
	return filter;
}

/* The program may wait for itself in a way that no rule here covers. */
static void say_stuck(const struct thread *t, uint32_t count, uint64_t now_ns)
{
	struct petal_u64 *next_ns = &t->sched->loans->say_ns;
	uint64_t due_ns = petal_load(next_ns, PETAL_RELAXED);

	if (now_ns < due_ns ||
	    !petal_cas(next_ns, &due_ns, now_ns + SAY_EACH_NS, PETAL_RELAXED))
		return;
	fprintf(stderr,
		"petal_sched_loan: the actor %#llx waits for a buffer in a message of type %u, "
		"and keeps %u of its %u itself; unless a consumer is stuck, "
		"limit its jobs in flight\n",
		(unsigned long long)address_of(t->sched, own_cell(t)).word,
		petal_load(&t->type, PETAL_RELAXED), t->jobs.kept, count);
}

void keeper_wait(struct thread *t, uint32_t count, uint64_t waited_ns)
{
	struct cell *cell = own_cell(t);
	const uint64_t now_ns = now_of(t);
	const uint64_t salt_ns = waited_ns < LONG_SALT_NS ? SALT_NS
							  : LONG_SALT_NS;
	uint32_t filter = 0;

	if (filter_of(cell) == 0 && waited_ns < STALL_NS) {
		/* A scheduler without threads has to know when to try again. */
		if (cell->loans != NULL)
			t->allowance_ns = MIN(t->allowance_ns,
					      now_ns + STALL_NS - waited_ns);
		return;
	}
	if (waited_ns >= STALL_NS)
		cell->confirmation = 0;
	list_jobs(t);
	/* A keeper stays one until the next stall, so a program pays for one stall only. */
	if (waited_ns < STALL_NS ||
	    (t->jobs.kept >= KEPT_MIN && t->jobs.kept > count / 2))
		filter = filter_for(&t->jobs, now_ns / salt_ns);
	set_hunger(cell, hunger_of(cell), filter);
	if (filter != 0 && waited_ns >= SCHED_SAY_NS &&
	    t->sched->options.threads > 0)
		say_stuck(t, count, now_ns);
	if (filter != 0 && waited_ns < WAIT_MAX_NS)
		t->allowance_ns =
			MIN(t->allowance_ns, now_ns + SALT_NS + waited_ns / 32);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The workers of one process share their state here, so that a suspect can run alone. */
#include "actors/durable/worker.h"

bool process_holds_up(const struct worker *worker, uint64_t now_ns)
{
	uint64_t alone_ns =
		petal_load(&worker->process->alone_ns, PETAL_RELAXED);

	return alone_ns > now_ns && alone_ns != worker->alone_ns;
}

bool process_claim(struct worker *worker, uint64_t now_ns)
{
	uint64_t old_ns = petal_load(&worker->process->alone_ns, PETAL_RELAXED);

	if ((old_ns > now_ns && old_ns != worker->alone_ns) ||
	    !petal_cas(&worker->process->alone_ns, &old_ns,
		       worker->suspect->until_ns, PETAL_RELAXED))
		return false;
	worker->alone_ns = worker->suspect->until_ns;
	return true;
}

void process_dismiss_suspect(struct worker *worker)
{
	petal_cas(&worker->process->alone_ns, &worker->alone_ns, 0,
		  PETAL_RELAXED);
	worker->alone_ns = 0;
	worker->suspect = NULL;
}

void process_show_busy(struct worker *worker, uint64_t now_ns,
		       uint64_t until_ns)
{
	if (until_ns == worker->shown_ns)
		return;
	for (unsigned i = 0; i < BUSY_MAX; i++) {
		unsigned place = (worker->place + i) % BUSY_MAX;
		struct petal_u64 *word = &worker->process->busy_ns[place];
		uint64_t old_ns = petal_load(word, PETAL_RELAXED);

		if ((old_ns <= now_ns ||
		     (i == 0 && old_ns == worker->shown_ns)) &&
		    petal_cas(word, &old_ns, until_ns, PETAL_RELAXED)) {
			worker->place = place;
			worker->shown_ns = until_ns;
			return;
		}
	}
}

void process_show_idle(struct worker *worker)
{
	petal_cas(&worker->process->busy_ns[worker->place], &worker->shown_ns,
		  0, PETAL_RELAXED);
	worker->shown_ns = 0;
}

bool process_is_busy(const struct process *process, uint64_t now_ns)
{
	for (unsigned i = 0; i < BUSY_MAX; i++)
		if (petal_load(&process->busy_ns[i], PETAL_RELAXED) > now_ns)
			return true;
	return false;
}

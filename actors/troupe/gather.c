/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/gather.h"

#include <errno.h>

#include "actors/sched/private.h"
#include "shm/invariant.h"

int petal_gather_ask(struct petal_gather *gather, struct petal_sched *sched,
		     struct petal_gather_part *parts, uint32_t count,
		     uint32_t enough, uint32_t type, const void *bytes,
		     uint32_t length, uint64_t timeout_ns)
{
	struct thread *t = behaving(sched);
	uint64_t now_ns;

	if (enough == 0 || enough > count || t == NULL ||
	    type >= PETAL_RECORD_TYPE_OURS || length > PETAL_SCHED_LENGTH_MAX)
		return -EINVAL;
	*gather = (struct petal_gather){
		.sched = sched,
		.parts = parts,
		.count = count,
		.enough = enough,
	};
	now_ns = now_of(t);
	for (uint32_t i = 0; i < count; i++) {
		struct petal_gather_part *part = &parts[i];
		int err = sched_ask(t, now_ns, part->who, type, bytes, length,
				    timeout_ns, &part->request);

		part->outcome = err < 0 ? err : -EINPROGRESS;
		if (err < 0)
			part->request = 0;
		else
			gather->open++;
	}
	return gather->open == 0 ? PETAL_GATHER_SHORT : 0;
}

/*
 * Finds the part for an answer. The search begins behind the last one, because
 * answers come roughly in the order of the requests.
 */
static struct petal_gather_part *find(struct petal_gather *gather,
				      uint32_t request)
{
	for (uint32_t i = 0; i < gather->count; i++) {
		uint32_t at = gather->next++;

		if (gather->next == gather->count)
			gather->next = 0;
		if (gather->parts[at].request == request)
			return &gather->parts[at];
	}
	return NULL;
}

int petal_gather_step(struct petal_gather *gather,
		      const struct petal_mail *mail,
		      const struct petal_gather_part **ret_part)
{
	struct petal_gather_part *part =
		mail->is_answer ? find(gather, mail->request) : NULL;

	if (part == NULL)
		return PETAL_GATHER_FOREIGN;
	if (part->outcome == -EINPROGRESS) {
		bool is_late = mail->type == PETAL_SCHED_TIMEOUT;

		part->outcome = is_late ? -ETIMEDOUT : 0;
		gather->answered += !is_late;
		gather->open--;
	}
	*ret_part = part;
	if (gather->answered == gather->enough) {
		petal_gather_cancel(gather);
		return PETAL_GATHER_ENOUGH;
	}
	return gather->open == 0 ? PETAL_GATHER_SHORT : 0;
}

void petal_gather_cancel(struct petal_gather *gather)
{
	for (uint32_t i = 0; i < gather->count && gather->open > 0; i++) {
		struct petal_gather_part *part = &gather->parts[i];

		if (part->outcome != -EINPROGRESS)
			continue;
		petal_sched_cancel(gather->sched, part->request);
		/*
		 * If the timeout waits in the inbox already, it must not match
		 * this part.
		 */
		part->request = 0;
		part->outcome = -ECANCELED;
		gather->open--;
	}
	PETAL_INVARIANT("gather.cancels_each_request", gather->open == 0);
}

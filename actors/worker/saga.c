/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A saga has no coordinator, so no program searches for unfinished sagas after a crash. Price: only
 * the queues show how far a saga is, and its steps cannot run at the same time.
 */
#include "actors/saga.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "actors/deadletter.h"
#include "shm/error.h"

#define MAGIC 0x61676153u

struct head {
	uint32_t magic;
	uint32_t count; /* of steps; another number is another plan */
	uint64_t id;
	uint32_t step;
	uint32_t back;
	uint64_t reserved;
	char reason[PETAL_SAGA_REASON_BYTES];
};

static_assert(sizeof(struct head) == PETAL_SAGA_HEAD_BYTES, "layout");

int petal_saga_elsewhere(const void *state, struct petal_saga *saga,
			 struct petal_outputs *outputs)
{
	(void)state;
	(void)saga;
	(void)outputs;
	return -ENOSYS;
}

int petal_saga_begin(const struct petal_saga_plan *plan, uint64_t id,
		     const void *bytes, uint32_t length,
		     struct petal_outputs *outputs)
{
	const struct head head = {
		.magic = MAGIC,
		.count = plan->count,
		.id = id,
	};
	void *at;
	int err = petal_outputs_claim(outputs, plan->steps[0].queue,
				      PETAL_SAGA_HEAD_BYTES + length, &at);

	if (err < 0)
		return err;
	memcpy(at, &head, sizeof(head));
	memcpy((uint8_t *)at + sizeof(head), bytes, length);
	return 0;
}

static struct petal_saga saga_of(const struct head *head, void *bytes,
				 uint32_t length)
{
	struct petal_saga saga = {
		.id = head->id,
		.step = head->step,
		.length = length - PETAL_SAGA_HEAD_BYTES,
		.bytes = (uint8_t *)bytes + PETAL_SAGA_HEAD_BYTES,
	};

	memcpy(saga.reason, head->reason, sizeof(saga.reason));
	return saga;
}

static int read_head(const struct petal_message *message, struct head *ret_head)
{
	if (message->length < sizeof(*ret_head))
		return -EINVAL;
	memcpy(ret_head, message->bytes, sizeof(*ret_head));
	ret_head->reason[PETAL_SAGA_REASON_BYTES - 1] = '\0';
	return ret_head->magic == MAGIC ? 0 : -EINVAL;
}

int petal_saga_read(const struct petal_message *message,
		    struct petal_saga *ret_saga)
{
	struct head head;
	int err = read_head(message, &head);

	if (err < 0)
		return err;
	*ret_saga = saga_of(&head, (void *)(uintptr_t)message->bytes,
			    message->length);
	return 0;
}

/* A copy of the saga's message for the next queue, which is not known yet. */
struct copy {
	struct petal_outputs *outputs;
	struct petal_outputs_mark mark;
	uint8_t *bytes;
};

static int copy_begin(struct copy *copy, const struct petal_message *message,
		      struct petal_outputs *outputs)
{
	void *bytes;
	int err;

	copy->outputs = outputs;
	copy->mark = petal_outputs_mark(outputs);
	err = petal_outputs_claim(outputs, message->queue, message->length,
				  &bytes);
	if (err < 0)
		return err;
	/*
	 * The saga must not expire, because the steps that were done have to be
	 * finished or undone.
	 */
	petal_outputs_last(outputs)->outlives = true;
	memcpy(bytes, message->bytes, message->length);
	copy->bytes = bytes;
	return 0;
}

static int copy_end(const struct copy *copy, const struct head *head,
		    uint32_t queue)
{
	memcpy(copy->bytes, head, sizeof(*head));
	copy->outputs->list[copy->mark.count].queue = queue;
	return 0;
}

static int go_on(const struct petal_saga_plan *plan, const struct copy *copy,
		 struct head *head)
{
	head->step++;
	return copy_end(copy, head,
			head->step < plan->count ? plan->steps[head->step].queue
						 : plan->done);
}

/* Sends the saga to the last step before @end that has an undo. */
static int go_back(const struct petal_saga_plan *plan, const struct copy *copy,
		   struct head *head, uint32_t end)
{
	while (end > 0 && plan->steps[end - 1].undo == NULL)
		end--;
	head->back = 1;
	head->step = end == 0 ? 0 : end - 1;
	return copy_end(copy, head,
			end == 0 ? plan->undone : plan->steps[end - 1].queue);
}

/*
 * Turns the saga back. The failed act's messages are dropped, and so are its
 * changes to the saga.
 */
static int turn(const struct petal_saga_plan *plan,
		const struct petal_message *message, struct copy *copy,
		struct head *head, int why)
{
	uint32_t end = head->step + (why == 0);
	int err;

	petal_outputs_cut(copy->outputs, copy->mark);
	err = copy_begin(copy, message, copy->outputs);
	if (err < 0)
		return err;
	snprintf(head->reason, sizeof(head->reason), "%s: %s",
		 plan->steps[head->step].name,
		 why == 0 ? "no answer in all its tries" : petal_strerror(why));
	return go_back(plan, copy, head, end);
}

static int park(const struct petal_saga_plan *plan, const struct head *head,
		const struct petal_message *message, uint64_t time_ns,
		struct petal_outputs *outputs)
{
	char reason[PETAL_DEADLETTER_REASON_BYTES];

	snprintf(reason, sizeof(reason), "%s cannot be undone",
		 plan->steps[head->step].name);
	return petal_deadletter_put(outputs, plan->parked, message, time_ns,
				    reason);
}

static int check(const struct petal_saga_plan *plan,
		 const struct petal_message *message, struct head *ret_head)
{
	const struct petal_saga_step *step;
	int err = read_head(message, ret_head);

	if (err < 0)
		return err;
	if (ret_head->count != plan->count || ret_head->step >= plan->count)
		return -EINVAL;
	step = &plan->steps[ret_head->step];
	return step->queue == message->queue &&
			       (!ret_head->back || step->undo != NULL)
		       ? 0
		       : -EINVAL;
}

int petal_saga_go(const struct petal_saga_plan *plan, const void *state,
		  const struct petal_message *message, uint64_t time_ns,
		  struct petal_outputs *outputs)
{
	bool worn = message->redelivered >= plan->tries;
	const struct petal_saga_step *step;
	struct petal_saga saga;
	struct copy copy;
	struct head head;
	int err = check(plan, message, &head);

	if (err < 0)
		return err;
	if (worn && head.back)
		return park(plan, &head, message, time_ns, outputs);
	err = copy_begin(&copy, message, outputs);
	if (err < 0)
		return err;
	if (worn)
		return turn(plan, message, &copy, &head, 0);
	step = &plan->steps[head.step];
	saga = saga_of(&head, copy.bytes, message->length);
	err = (head.back ? step->undo : step->act)(state, &saga, outputs);
	if (err == 0)
		return head.back ? go_back(plan, &copy, &head, head.step)
				 : go_on(plan, &copy, &head);
	if (!head.back && err != -EAGAIN && err != -ENOSPC && err != -ENOSYS)
		return turn(plan, message, &copy, &head, err);
	petal_outputs_cut(outputs, copy.mark);
	return err == -ENOSYS || err == -ENOSPC ? err : -EAGAIN;
}

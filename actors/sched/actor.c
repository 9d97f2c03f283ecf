/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/actor.h"

#include <assert.h>
#include <errno.h>

#include "actors/sched/try.h"
#include "shm/clock.h"

int petal_actor_init(struct petal_actor *actor,
		     const struct petal_actor_options *options)
{
	if (options->behave == NULL || options->mailbox == NULL ||
	    options->deliveries_max == 0)
		return -EINVAL;
	*actor = (struct petal_actor){
		.options = *options,
		.next = options->behave,
	};
	return 0;
}

void petal_actor_become(struct petal_actor *actor, petal_actor_behave *behave)
{
	actor->next = behave;
}

void petal_actor_stop(struct petal_actor *actor)
{
	actor->stopped = true;
}

static int crash(struct petal_actor *actor, const struct petal_mail *mail,
		 int reason, uint32_t deliveries)
{
	actor->counts.crashes++;
	actor->crash = (struct petal_actor_crash){
		.pos = mail->pos,
		.type = mail->type,
		.sender = mail->sender,
		.deliveries = deliveries,
		.reason = reason,
	};
	if (mail->from.word != 0)
		actor->crash.from = mail->from;
	if (mail->request != 0)
		actor->crash.request = mail->request;
	actor->counts.dropped += petal_actor_gave_up(actor);
	return PETAL_ACTOR_CRASHED;
}

int actor_conclude(struct petal_actor *actor, const struct petal_mail *mail,
		   int result)
{
	assert(result <= 0 || result == PETAL_ACTOR_STOP ||
	       result == PETAL_ACTOR_LATER);
	if (result < 0 || result == PETAL_ACTOR_LATER) {
		/* Undo all that the behaviour asked for before it failed. */
		actor->next = actor->options.behave;
		actor->stopped = false;
		return result > 0 ? result
				  : crash(actor, mail, result,
					  mail->redelivered + 1);
	}
	actor->counts.handled++;
	if (result == PETAL_ACTOR_STOP)
		actor->stopped = true;
	return actor->stopped ? PETAL_ACTOR_STOP : 0;
}

int petal_actor_try(struct petal_actor *actor, const struct petal_mail *mail)
{
	if (mail->redelivered < actor->options.deliveries_max)
		return actor_behave(actor, mail);
	actor->options.behave = actor->next;
	return crash(actor, mail, -EOWNERDEAD, mail->redelivered);
}

int petal_actor_step(struct petal_actor *actor)
{
	struct petal_mail mail;
	int err;

	if (actor->stopped)
		return PETAL_ACTOR_STOP;
	err = petal_mailbox_take(actor->options.mailbox, &mail);
	if (err > 0)
		return PETAL_ACTOR_IDLE;
	if (err < 0)
		return err;
	err = petal_actor_try(actor, &mail);
	if (err == PETAL_ACTOR_CRASHED && !petal_actor_gave_up(actor))
		petal_mailbox_retry(actor->options.mailbox);
	else if (err != PETAL_ACTOR_LATER)
		petal_mailbox_release(actor->options.mailbox);
	return err;
}

int petal_actor_run(struct petal_actor *actor, uint64_t deadline_ns)
{
	int err;

	for (;;) {
		err = petal_actor_step(actor);
		/* Check the deadline even if messages keep coming. */
		if (err == 0 && petal_clock_now_ns() >= deadline_ns)
			return PETAL_ACTOR_IDLE;
		if (err == PETAL_ACTOR_IDLE) {
			err = petal_mailbox_wait(actor->options.mailbox,
						 deadline_ns);
			if (err > 0)
				return PETAL_ACTOR_IDLE;
		}
		if (err != 0)
			return err;
	}
}

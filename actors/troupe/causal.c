/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A matrix has a row for each member: its incarnation, and how many messages that one has sent to
 * each member. Each message carries its sender's matrix. The receiver merges it before its
 * behaviour runs. So the receiver's own column says what it has handled or given up.
 */
#include "actors/causal.h"

#include <errno.h>
#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "actors/troupe/causal_layout.h"
#include "shm/crc32c.h"
#include "shm/invariant.h"

#define TYPE_TIMER (PETAL_CAUSAL_LOST + 2)
#define HELD_BYTES (4u << 20)
#define PATIENCE_NS PETAL_S(6)

struct held {
	struct held *next;
	uint64_t since_ns;
	uint32_t bytes;
	bool is_traced;
	struct petal_trace trace;
	struct petal_mail mail;
	alignas(16) struct causal_head head;
	uint64_t matrix[];
};

struct member {
	struct petal_address met, heard;
	struct held *first, *last; /* in the order of sending */
};

struct petal_causal {
	struct petal_sched *sched;
	struct petal_causal_options options;
	struct petal_address actor;
	petal_actor_behave *behave;
	uint64_t timer_ns, held_bytes;
	struct held *present; /* merged, but not done */
	struct member members[PETAL_CAUSAL_MEMBERS_MAX];
	/* The next message to send. */
	struct causal_head head;
	uint64_t matrix[(PETAL_SCHED_LENGTH_MAX - sizeof(struct causal_head)) /
			8];
};

static_assert(sizeof(struct causal_head) == 32, "layout");

/* ---- matrices ---- */

static uint32_t head_crc(const struct causal_head *head)
{
	return petal_crc32c(0, (const uint8_t *)head + sizeof(head->crc),
			    causal_head_bytes(head->members) -
				    sizeof(head->crc));
}

static size_t row_at(const struct petal_causal *causal, uint32_t member)
{
	return (size_t)member * (causal->options.members + 1);
}

/* Compares what two matrices know of a member's messages to this one. */
static bool is_behind(const struct petal_causal *causal, uint32_t member,
		      const uint64_t *matrix, const uint64_t *other)
{
	size_t row = row_at(causal, member),
	       at = row + 1 + causal->options.self;

	return matrix[row] != other[row] ? matrix[row] < other[row]
					 : matrix[at] < other[at];
}

/* The messages of @member that must come before @held, and have not been handled. */
static uint64_t missing(const struct petal_causal *causal,
			const struct held *held, uint32_t member)
{
	size_t row = row_at(causal, member),
	       at = row + 1 + causal->options.self;

	if (member == causal->options.self ||
	    !is_behind(causal, member, causal->matrix, held->matrix))
		return 0;
	return held->matrix[at] - (member == held->head.from) -
	       (held->matrix[row] == causal->matrix[row] ? causal->matrix[at]
							 : 0);
}

/* Return: the first member of which a message is missing, or the number of members. */
static uint32_t awaited(const struct petal_causal *causal,
			const struct held *held)
{
	uint32_t member = 0;

	while (member < causal->options.members &&
	       !missing(causal, held, member))
		member++;
	return member;
}

static void row_merge(struct petal_causal *causal, const struct held *held,
		      uint32_t member)
{
	const uint64_t *theirs = held->matrix + row_at(causal, member);
	uint64_t *ours = causal->matrix + row_at(causal, member);
	bool is_successor = theirs[0] > ours[0];

	if (held->head.time > causal->head.time)
		causal->head.time = held->head.time;
	if (member == causal->options.self || theirs[0] < ours[0])
		return;
	for (uint32_t i = 0; i <= causal->options.members; i++) {
		if (is_successor || theirs[i] > ours[i])
			ours[i] = theirs[i];
	}
}

/* ---- messages that wait ---- */

/* Return: 0, also for a message that is dropped; PETAL_ACTOR_LATER; -EPROTO. */
static int hold(struct petal_causal *causal, const struct petal_mail *mail)
{
	const struct petal_trace *trace = petal_sched_cause(causal->sched);
	const struct causal_head *head = mail->bytes;
	const uint64_t *matrix = (const void *)(head + 1);
	struct member *sender;
	struct held **at, *held;

	/* A damaged matrix would spread through the group. */
	if (mail->length < sizeof(*head) ||
	    head->members > PETAL_CAUSAL_MEMBERS_MAX ||
	    mail->length < causal_head_bytes(head->members) ||
	    head->crc != head_crc(head))
		return 0;
	if (head->members != causal->options.members ||
	    head->to != causal->options.self || head->from >= head->members ||
	    head->from == head->to)
		return -EPROTO;
	sender = &causal->members[head->from];
	at = sender->first && is_behind(causal, head->from,
					sender->last->matrix, matrix)
		     ? &sender->last->next
		     : &sender->first;
	while (*at && is_behind(causal, head->from, (*at)->matrix, matrix))
		at = &(*at)->next;
	if (*at && !is_behind(causal, head->from, matrix, (*at)->matrix))
		return 0;
	held = malloc(sizeof(*held) + mail->length);
	if (!held)
		return PETAL_ACTOR_LATER;
	*held = (struct held){
		.next = *at,
		.since_ns = petal_clock_now_ns(),
		.bytes = (uint32_t)sizeof(*held) + mail->length,
		.is_traced = trace != NULL,
		.mail = { .bytes = (uint8_t *)held +
				   offsetof(struct held, head) +
				   causal_head_bytes(head->members),
			  .length = mail->length -
				    causal_head_bytes(head->members),
			  .type = head->type,
			  .from = mail->from },
		.head = *head,
	};
	if (trace)
		held->trace = *trace;
	memcpy(held->matrix, matrix, mail->length - sizeof(*head));
	if (!*at)
		sender->last = held;
	*at = held;
	causal->held_bytes += held->bytes;
	return 0;
}

static struct held *pop(struct petal_causal *causal, uint32_t member)
{
	struct held *held = causal->members[member].first;

	causal->members[member].first = held->next;
	causal->held_bytes -= held->bytes;
	return held;
}

/* Writes the news of a loss over the bytes of @held. */
static struct held *loss_write(struct held *held, uint32_t member,
			       uint64_t count)
{
	const struct petal_causal_loss loss = { count, member, 0 };

	held->is_traced = false;
	held->mail = (struct petal_mail){
		.bytes = memcpy(&held->head, &loss, sizeof(loss)),
		.length = sizeof(loss),
		.type = PETAL_CAUSAL_LOST,
	};
	return held;
}

/* Among the first messages of all senders, the one that has waited longest; NULL: none waits. */
static const struct held *oldest(const struct petal_causal *causal)
{
	const struct held *found = NULL;

	for (uint32_t i = 0; i < causal->options.members; i++) {
		const struct held *held = causal->members[i].first;

		if (held && (!found || held->since_ns < found->since_ns))
			found = held;
	}
	return found;
}

static uint64_t due_ns(const struct petal_causal *causal)
{
	const struct held *held = oldest(causal);

	if (causal->present || causal->held_bytes > causal->options.held_bytes)
		return 0;
	return held ? petal_clock_after_ns(held->since_ns,
					   causal->options.patience_ns)
		    : PETAL_CLOCK_NEVER;
}

/* Gives up one sender's missing messages. Causes that have arrived are not given up. */
static struct held *give_up(struct petal_causal *causal)
{
	const struct held *late = oldest(causal), *first = late;
	struct held *news = malloc(sizeof(*news));
	uint32_t member;

	if (!news)
		return NULL;
	for (uint32_t i = 0; i < causal->options.members; i++) {
		const struct held *held = causal->members[i].first;

		if (held && held->head.time < first->head.time &&
		    !is_behind(causal, i, late->matrix, held->matrix))
			first = held;
	}
	member = awaited(causal, first);
	loss_write(news, member, missing(causal, first, member));
	row_merge(causal, first, member);
	causal->matrix[row_at(causal, member) + 1 + causal->options.self] -=
		member == first->head.from;
	return news;
}

/* Return: the next message for the behaviour, or NULL. */
static struct held *next(struct petal_causal *causal)
{
	uint32_t members = causal->options.members;
	uint64_t until_ns;

	for (uint32_t i = 0; i < members; i++) {
		size_t row = row_at(causal, i);
		struct held *held;

		/* Repetitions, and messages that were given up. */
		while ((held = causal->members[i].first) != NULL &&
		       !is_behind(causal, i, causal->matrix, held->matrix)) {
			if (held->matrix[row] < causal->matrix[row])
				return loss_write(pop(causal, i), i, 1);
			free(pop(causal, i));
		}
		if (!held || awaited(causal, held) < members)
			continue;
		for (uint32_t member = 0; member < members; member++)
			row_merge(causal, held, member);
		PETAL_INVARIANT("causal.delivers_once",
				!is_behind(causal, i, causal->matrix,
					   held->matrix));
		causal->members[i].heard = held->mail.from;
		return pop(causal, i);
	}
	until_ns = due_ns(causal);
	return until_ns != PETAL_CLOCK_NEVER && until_ns <= petal_clock_now_ns()
		       ? give_up(causal)
		       : NULL;
}

/* ---- the behaviour ---- */

static int behave(struct petal_causal *causal, struct petal_actor *actor,
		  const struct petal_mail *mail)
{
	petal_actor_behave *outer = actor->next;
	int outcome = causal->behave(actor, causal->options.state, mail);

	/* petal_actor_become() must not take the member out of its group. */
	if (outcome == 0 && actor->next != outer)
		causal->behave = actor->next;
	actor->next = outer;
	return outcome == 0 && actor->stopped ? PETAL_ACTOR_STOP : outcome;
}

static int deliver(struct petal_causal *causal, struct petal_actor *actor)
{
	int outcome = 0;

	while (outcome == 0 &&
	       (causal->present || (causal->present = next(causal)) != NULL)) {
		struct held *held = causal->present;

		petal_sched_trace(causal->sched,
				  held->is_traced ? &held->trace : NULL);
		outcome = behave(causal, actor, &held->mail);
		if (outcome == PETAL_ACTOR_LATER ||
		    (outcome < 0 &&
		     ++held->mail.redelivered < actor->options.deliveries_max))
			break;
		free(held);
		causal->present = NULL;
	}
	return outcome;
}

/* Return: whether a timer will come by that time. */
static bool timer_set(struct petal_causal *causal, uint64_t at_ns)
{
	uint64_t now_ns;

	if (at_ns >= causal->timer_ns)
		return true;
	now_ns = petal_clock_now_ns();
	petal_sched_trace(causal->sched, NULL);
	if (petal_sched_after(causal->sched,
			      at_ns > now_ns ? at_ns - now_ns : 0, TYPE_TIMER,
			      NULL, 0))
		return false;
	causal->timer_ns = at_ns;
	return true;
}

int petal_causal_behave(struct petal_actor *actor, void *state,
			const struct petal_mail *mail)
{
	struct petal_causal *causal = state;
	struct petal_address self = petal_sched_self(causal->sched);
	int outcome;

	/* An actor that has restarted has no timer, and its first behaviour. */
	if (!petal_address_equal(self, causal->actor)) {
		causal->actor = self;
		causal->behave = causal->options.behave;
		causal->timer_ns = PETAL_CLOCK_NEVER;
		if (!timer_set(causal, causal->present || oldest(causal)
					       ? 0
					       : PETAL_CLOCK_NEVER)) {
			causal->actor.word = 0;
			return PETAL_ACTOR_LATER;
		}
	}
	if (mail->type != CAUSAL_TYPE && mail->type != TYPE_TIMER)
		return behave(causal, actor, mail);
	if (mail->type == TYPE_TIMER)
		causal->timer_ns = PETAL_CLOCK_NEVER;
	/* After a crash or PETAL_ACTOR_LATER, @mail comes again, and is then a repetition. */
	outcome = mail->type == CAUSAL_TYPE ? hold(causal, mail) : 0;
	if (outcome == 0)
		outcome = deliver(causal, actor);
	if (outcome < 0)
		timer_set(causal, 0);
	else if (outcome == 0 && !timer_set(causal, due_ns(causal)))
		return PETAL_ACTOR_LATER;
	return outcome;
}

/* ---- the member ---- */

int petal_causal_open(struct petal_sched *sched,
		      const struct petal_causal_options *options,
		      struct petal_causal **ret_causal)
{
	struct petal_causal *causal;

	if (options->size != sizeof(*options) || !options->behave ||
	    !options->incarnation ||
	    options->members > PETAL_CAUSAL_MEMBERS_MAX ||
	    options->self >= options->members)
		return -EINVAL;
	causal = calloc(1, sizeof(*causal));
	if (!causal)
		return -ENOMEM;
	causal->sched = sched;
	causal->options = *options;
	if (!options->held_bytes)
		causal->options.held_bytes = HELD_BYTES;
	if (!options->patience_ns)
		causal->options.patience_ns = PATIENCE_NS;
	causal->head.members = options->members;
	causal->head.from = options->self;
	causal->matrix[row_at(causal, options->self)] = options->incarnation;
	*ret_causal = causal;
	return 0;
}

int petal_causal_meet(struct petal_causal *causal, uint32_t member,
		      struct petal_address address)
{
	if (member >= causal->options.members)
		return -EINVAL;
	causal->members[member].met = address;
	return 0;
}

int petal_causal_send(struct petal_causal *causal, struct petal_address to,
		      uint32_t type, const void *bytes, uint32_t length)
{
	const struct petal_causal_options *options = &causal->options;
	uint32_t before = causal_head_bytes(options->members), member = 0;
	uint64_t *count;
	int err;

	while (member < options->members &&
	       !petal_address_equal(to, causal->members[member].met) &&
	       !petal_address_equal(to, causal->members[member].heard))
		member++;
	if (type >= PETAL_CAUSAL_LOST || to.word == 0)
		return -EINVAL;
	/* A message to oneself is in the inbox before any that it causes. */
	if (member == options->self || petal_address_equal(to, causal->actor))
		return petal_sched_send(causal->sched, to, type, bytes, length);
	if (member == options->members)
		return -ENXIO;
	if (length > PETAL_SCHED_LENGTH_MAX - before)
		return -EMSGSIZE;
	count = &causal->matrix[row_at(causal, options->self) + 1 + member];
	++*count;
	causal->head.time++;
	causal->head.type = type;
	causal->head.to = member;
	causal->head.crc = head_crc(&causal->head);
	if (length)
		memcpy(causal->matrix + row_at(causal, options->members), bytes,
		       length);
	err = petal_sched_send(causal->sched, to, CAUSAL_TYPE, &causal->head,
			       before + length);
	*count -= err != 0;
	return err;
}

void petal_causal_close(struct petal_causal *causal)
{
	if (!causal)
		return;
	for (uint32_t i = 0; i < causal->options.members; i++) {
		while (causal->members[i].first)
			free(pop(causal, i));
	}
	free(causal->present);
	free(causal);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The workflows of an actor, before and after a handler. workflow.h has the design. */
#include "actors/durable/workflow.h"

#include <inttypes.h>

#include "shm/invariant.h"

/* A turn with so many outputs leaves further pages to a message of their own. */
#define SWEPT_MOST 128u
#define DELETED "the actor was deleted during the workflow"

static const struct durable_answer deletion = { -ENODATA, DELETED,
						sizeof(DELETED) - 1 };

static struct journals *journals_of(const struct turn *turn)
{
	return &turn->kind->durable->worker.journals;
}

const char *workflow_method(uint64_t id, char to[DURABLE_STEP_METHOD_BYTES])
{
	snprintf(to, DURABLE_STEP_METHOD_BYTES, "%c%" PRIx64,
		 DURABLE_WORKFLOW_MARK, id);
	return to;
}

uint64_t workflow_digest(const struct durable_entry *entry)
{
	const struct durable_reader *state = &entry->state;

	return (durable_key(state->left > 0 ? state->at : (const uint8_t *)"",
			    state->left) +
		petal_mix(entry->version)) |
	       1;
}

static int post(struct turn *turn, uint64_t id, uint64_t token, int error,
		struct durable_reader bytes, uint64_t after_ns)
{
	char method[DURABLE_STEP_METHOD_BYTES];

	return turn_add_letter(turn, turn->kind->name,
			       &(struct durable_message){
				       .role = DURABLE_REPLY,
				       .error = error,
				       .token = token,
				       .to = turn->public.actor,
				       .method = workflow_method(id, method),
				       .bytes = bytes.at,
				       .length = bytes.left,
			       },
			       after_ns);
}

int workflow_post(struct turn *turn, uint64_t id, struct journal_record result,
		  uint64_t after_ns)
{
	return post(turn, id, result.number, result.value, result.bytes,
		    after_ns);
}

static bool append(struct buffer *buffer, const void *bytes, size_t length)
{
	uint8_t *longer = realloc(buffer->bytes, buffer->length + length + 1);

	if (longer == NULL)
		return false;
	if (bytes != NULL)
		memcpy(longer + buffer->length, bytes, length);
	*buffer = (struct buffer){ longer, buffer->length + length };
	return true;
}

int workflow_add(struct turn *turn, struct journal_record record)
{
	struct workflow *own = turn->workflow;
	const size_t length = journal_record_bytes(&record);

	/* An early result comes in a turn without a handler. */
	PETAL_INVARIANT("workflow.grows_only_while_live",
			own->stage == WORKFLOW_LIVE ||
				record.type == JOURNAL_EARLY);
	if (own->stored_bytes + own->added.length + length >=
	    DURABLE_LENGTH_MAX)
		return turn_spoil(
			turn, -EMSGSIZE,
			"the journal of a workflow may have less than 16 MiB: "
			"expected a loop that ends by sending itself a message");
	if (!append(&own->added, NULL, length))
		return turn_lack(turn);
	journal_record_write(&record,
			     own->added.bytes + own->added.length - length);
	return 0;
}

int workflow_add_state(struct turn *turn)
{
	return workflow_add(turn, (struct journal_record){ JOURNAL_STATE,
							   turn->entry.version,
							   !turn->has_entry,
							   turn->entry.state });
}

static struct workflow *attach(struct turn *turn, struct journal_head head,
			       struct durable_message first)
{
	struct workflow *own =
		blocks_get(&turn->kind->durable->blocks, sizeof(*own));

	if (own != NULL)
		*own = (struct workflow){
			.head = head,
			.first = first,
			.stored_bytes =
				(size_t)head.paged_bytes + head.tail_bytes,
		};
	turn->public.workflow = head.id;
	return turn->workflow = own;
}

int workflow_begin(struct turn *turn)
{
	const struct journal_head head = { .id = durable_token(
						   turn->kind->durable) };
	struct workflow *own = attach(turn, head, turn->message);
	int err;

	if (own == NULL)
		return turn_lack(turn);
	own->stage = WORKFLOW_LIVE;
	own->journal.id = head.id;
	err = workflow_add(turn, (struct journal_record){
					 JOURNAL_BEGIN,
					 .bytes = { turn->message.bytes,
						    turn->message.length } });
	return err < 0 ? err : workflow_add_state(turn);
}

void workflow_free(struct turn *turn)
{
	struct workflow *own = turn->workflow;

	if (own == NULL)
		return;
	journals_keep(journals_of(turn), &own->journal);
	free((void *)own->settled.bytes.at);
	free(own->added.bytes);
	free(own->arguments);
	free(own->unfit);
	blocks_put(own);
	turn->workflow = NULL;
	turn->asked = &turn->message;
}

/* The end of a workflow. */

static bool sweep(struct turn *turn, uint64_t id, uint32_t pages)
{
	while (pages > 0 && turn->output_count < SWEPT_MOST) {
		if (turn_add_value(turn,
				   journal_page_key(turn->taken.key, id,
						    --pages),
				   0) == NULL)
			return false;
	}
	return pages == 0 || post(turn, id, JOURNAL_SWEEP | pages, 0,
				  (struct durable_reader){ 0 }, 0) == 0;
}

/* Storing. */

/* Adds the workflow to the actor's new list, and makes a page of a long tail. */
static bool store(struct turn *turn, struct workflow *own, const uint8_t *tail)
{
	struct journal_head *head = &own->head;
	struct durable_message first = own->first;
	const size_t length = head->tail_bytes + own->added.length;
	const size_t at = turn->workflows.length;
	uint8_t *to, *page = NULL;

	if (length >= JOURNAL_TAIL_BYTES) {
		page = turn_add_value(turn,
				      journal_page_key(turn->taken.key,
						       head->id, head->pages),
				      JOURNAL_PAGE_HEAD_BYTES + length);
		if (page == NULL)
			return false;
		page = journal_page_write(page);
	}
	first.length = 0;
	head->message_bytes = (uint32_t)durable_message_bytes(&first);
	if (!append(&turn->workflows, NULL,
		    sizeof(*head) + head->message_bytes +
			    (page != NULL ? 0 : length)))
		return false;
	to = turn->workflows.bytes + at + sizeof(*head);
	durable_message_write(&first, to);
	to = page != NULL ? page : to + head->message_bytes;
	if (head->tail_bytes > 0)
		memcpy(to, tail, head->tail_bytes);
	if (own->added.length > 0)
		memcpy(to + head->tail_bytes, own->added.bytes,
		       own->added.length);
	head->tail_bytes = page != NULL ? 0 : (uint32_t)length;
	if (page != NULL) {
		/* Without memory, the next turn reads the page. */
		if (own->journal.id == head->id)
			journal_add_page(&own->journal,
					 page - JOURNAL_PAGE_HEAD_BYTES,
					 JOURNAL_PAGE_HEAD_BYTES + length);
		head->hash = journal_hash(head->hash, page, length);
		head->paged_bytes += (uint32_t)length;
		head->pages++;
	}
	memcpy(turn->workflows.bytes + at, head, sizeof(*head));
	journals_keep(journals_of(turn), &own->journal);
	return true;
}

static bool seal_own(struct turn *turn, const uint8_t *tail, uint64_t digest)
{
	struct workflow *own = turn->workflow;

	if (own->stage == WORKFLOW_WAITING && !turn->is_deleted) {
		/* A turn without a handler has only brought an early result. */
		if (turn->state.bytes != NULL) {
			/* A program may have kept the state of a test that has failed. */
			own->head.left = own->added.length > 0 ||
							 own->head.left ==
								 digest
						 ? digest
						 : 0;
			own->head.seen = digest;
		}
		turn_defer(turn);
		return store(turn, own, tail);
	}
	if (own->stage == WORKFLOW_WAITING &&
	    !turn_abandon(turn, NULL, &deletion))
		return false;
	own->journal.pages = 0;
	return sweep(turn, own->head.id, own->head.pages);
}

bool workflows_seal(struct turn *turn, const struct durable_entry *own)
{
	const uint64_t digest = workflow_digest(own);
	struct durable_reader rest = turn->entry.workflows;
	const uint8_t *tail = NULL;
	struct journal_entry other;
	bool may_wake = true;

	turn->workflows.length = 0;
	for (const uint8_t *at = rest.at; journal_entry_next(&rest, &other);
	     at = rest.at) {
		struct journal_head *head = &other.head;
		const size_t length = journal_entry_bytes(head);

		if (turn->workflow != NULL &&
		    head->id == turn->workflow->head.id) {
			tail = other.tail;
			continue;
		}
		if (turn->is_deleted) {
			if (!turn_abandon(turn, &other.message, &deletion) ||
			    !sweep(turn, head->id, head->pages))
				return false;
			continue;
		}
		/* The turn of that workflow wakes the next one. */
		if (may_wake && head->type == PETAL_STEP_UNTIL &&
		    head->seen != digest) {
			if (post(turn, head->id, head->awaited, JOURNAL_DUE,
				 (struct durable_reader){ 0 }, 0) < 0)
				return false;
			head->seen = digest;
			may_wake = false;
		}
		if (!append(&turn->workflows, at, length))
			return false;
		memcpy(turn->workflows.bytes + turn->workflows.length - length,
		       head, sizeof(*head));
	}
	return turn->workflow == NULL || seal_own(turn, tail, digest);
}

/* The handler's result. */

bool workflow_keep_effect(struct turn *turn)
{
	struct workflow *own = turn->workflow;

	if (own == NULL || own->settled.type == 0 || !turn_reset(turn) ||
	    workflow_post(turn, own->head.id, own->settled, 0) < 0)
		return false;
	turn->is_failed = false;
	workflow_free(turn);
	return true;
}

/* The turn's results stay, because earlier turns have had theirs. */
static int reject(struct turn *turn)
{
	if (!turn_answer_failure(turn, -EREMOTEIO))
		return turn_lack(turn);
	turn->workflow->stage = WORKFLOW_LIVE;
	turn->is_failed = false;
	turn->is_unheard =
		!message_is_awaited(turn->kind->durable, turn->asked);
	return 0;
}

int workflow_end(struct turn *turn, int result)
{
	struct workflow *own = turn->workflow;
	const struct petal_failure *failure = &own->failure;

	if (own->stage == WORKFLOW_REPLAYING &&
	    (result == 0 || result == -EREMOTEIO))
		steps_refuse(turn, "ends", NULL);
	if (own->stage == WORKFLOW_UNFIT) {
		petal_turn_describe(&turn->public, "", "");
		return turn_spoil(turn, -ENOSYS, "%s",
				  own->unfit != NULL ? own->unfit
						     : DURABLE_NO_MEMORY);
	}
	if (result == -EREMOTEIO && !turn->is_failed && failure->text != NULL) {
		petal_turn_fail(&turn->public, "%s", failure->text);
		petal_turn_describe(&turn->public, failure->type,
				    failure->fields);
	}
	if (result == -EREMOTEIO && own->arguments != NULL)
		return reject(turn);
	return result != 0 && workflow_keep_effect(turn) ? 0 : result;
}

bool workflow_fail(struct turn *turn, struct durable_answer failure)
{
	const struct durable_message *message = &turn->message;
	struct workflow *own = turn->workflow;
	const struct journal_record result = { JOURNAL_DONE,
					       (uint32_t)message->token,
					       failure.error,
					       { failure.bytes,
						 failure.length } };

	/* An error of another actor has a sender, and that of an effect is a rejection. */
	if (message->from[0] != 0 ||
	    (message->error != -ECANCELED && message->error != -EOWNERDEAD)) {
		const bool is_posted =
			workflow_post(turn, own->head.id, result, 0) == 0;

		workflow_free(turn);
		return is_posted;
	}
	own->stage = WORKFLOW_LIVE;
	turn->asked = message;
	turn->is_unheard =
		!message_is_awaited(turn->kind->durable, &own->first);
	return turn_abandon(turn, &own->first, &failure);
}

/* Opening. */

static bool find(const struct turn *turn, uint64_t id,
		 struct journal_entry *ret_entry)
{
	struct durable_reader rest = turn->entry.workflows;

	while (journal_entry_next(&rest, ret_entry)) {
		if (ret_entry->head.id == id)
			return true;
	}
	return false;
}

static uint64_t id_of(const struct durable_message *message)
{
	return strtoull(message->method + 1, NULL, 16);
}

static enum turn_need commit(struct turn *turn, bool has_memory)
{
	if (has_memory && turn_seal(turn, 0))
		return TURN_NEEDS_COMMIT;
	durable_fail(turn->kind->durable, 0, DURABLE_NO_MEMORY);
	return TURN_NEEDS_OTHER;
}

static bool cancel(struct turn *turn)
{
	static const char text[] = "the workflow was cancelled";
	struct durable_reader rest = turn->entry.workflows;
	const char *method = turn->message.bytes;
	struct journal_entry entry;

	while (journal_entry_next(&rest, &entry)) {
		if ((method[0] == 0 ||
		     strcmp(method, entry.message.method) == 0) &&
		    post(turn, entry.head.id, 0, -ECANCELED,
			 (struct durable_reader){ (const uint8_t *)text,
						  sizeof(text) - 1 },
			 0) < 0)
			return false;
	}
	return true;
}

/* A workflow may outlast the value of its id. */
static bool is_repetition(const struct turn *turn)
{
	struct durable_reader rest = turn->entry.workflows;
	struct journal_entry entry;

	while (journal_entry_next(&rest, &entry)) {
		if (entry.message.has_id &&
		    entry.message.token == turn->message.token)
			return true;
	}
	return false;
}

uint64_t workflow_page_key(const struct turn *turn)
{
	const struct journal *journal = &turn->workflow->journal;

	return journal_page_key(turn->taken.key, journal->id, journal->pages);
}

static bool has_pages(const struct workflow *own)
{
	return own->journal.pages == own->head.pages &&
	       own->journal.hash == own->head.hash &&
	       own->journal.length == own->head.paged_bytes;
}

static enum turn_need refuse_journal(struct turn *turn)
{
	durable_fail(
		turn->kind->durable, 0,
		"the journal of the workflow '%s' of '%s' is damaged, or of a "
		"later release",
		turn->public.method, turn->public.actor);
	return TURN_NEEDS_OTHER;
}

/* Prepares the replay, once the turn has all pages. */
static enum turn_need load(struct turn *turn, const struct journal_entry *entry)
{
	struct workflow *own = turn->workflow;
	struct journal *journal = &own->journal;
	struct journal_record begin, state;

	if (!has_pages(own) && journal->pages >= own->head.pages) {
		/* Pages that this worker has kept may be those of a turn that was never stored. */
		if (own->has_own_pages)
			return refuse_journal(turn);
		*journal = (struct journal){ journal->id, .room = journal->room,
					     .bytes = journal->bytes };
		own->has_own_pages = true;
	}
	if (!has_pages(own))
		return journal->pages < own->head.pages ? TURN_NEEDS_JOURNAL
							: refuse_journal(turn);
	if (!journal_lend(journal, entry->tail, own->head.tail_bytes))
		return commit(turn, false);
	own->unread =
		(struct durable_reader){ journal->bytes, own->stored_bytes };
	if (!journal_record_next(&own->unread, &begin) ||
	    !journal_record_next(&own->unread, &state) ||
	    begin.type != JOURNAL_BEGIN || state.type != JOURNAL_STATE)
		return refuse_journal(turn);
	own->arguments = malloc(begin.bytes.left + 1);
	if (own->arguments == NULL)
		return commit(turn, false);
	own->first.bytes =
		memcpy(own->arguments, begin.bytes.at, begin.bytes.left + 1);
	own->first.length = begin.bytes.left;
	own->first_state = state;
	own->has_result = turn->is_muted = true;
	turn_show(turn, turn->asked = &own->first);
	return TURN_NEEDS_HANDLER;
}

enum turn_need workflows_open(struct turn *turn)
{
	const struct durable_message *message = &turn->message;
	struct journal_entry entry;

	if (!workflow_is_for(message)) {
		if (turn->course.is_repeat || !is_repetition(turn))
			return TURN_NEEDS_HANDLER;
		turn_defer(turn);
		return commit(turn, true);
	}
	if (message->role != DURABLE_REPLY) {
		if (turn->course.is_repeat)
			return TURN_NEEDS_HANDLER;
		turn->is_deleted =
			strcmp(message->method, DURABLE_END_METHOD) == 0;
		return commit(turn, turn->is_deleted || cancel(turn));
	}
	if ((message->token & JOURNAL_SWEEP) != 0)
		return commit(turn, sweep(turn, id_of(message),
					  (uint32_t)message->token));
	/* A second cancellation would interrupt the compensation. */
	if (!find(turn, id_of(message), &entry) ||
	    (message->token == 0 && entry.head.is_cancelled))
		return commit(turn, true);
	if (message->token != 0 && message->token != entry.head.awaited) {
		if (message->error == JOURNAL_DUE ||
		    message->error == JOURNAL_TIMEOUT)
			return commit(turn, true);
		if (attach(turn, entry.head, entry.message) == NULL)
			return commit(turn, false);
		turn->workflow->stage = WORKFLOW_WAITING;
		return commit(turn,
			      workflow_add(turn,
					   workflow_result(
						   turn, JOURNAL_EARLY)) == 0);
	}
	if (turn->workflow == NULL) {
		if (attach(turn, entry.head, entry.message) == NULL)
			return commit(turn, false);
		turn->workflow->journal =
			journals_take(journals_of(turn), entry.head.id);
	}
	turn->public.method = entry.message.method;
	return load(turn, &entry);
}

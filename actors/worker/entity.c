/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a turn, the entity takes a command, calls decide, and applies the events
 * that follow. While there are more commands, and room for their results, it
 * does the same with them. Then it puts everything in one record. If that
 * succeeds, the state is settled. Otherwise the entity returns to the last
 * settled state, and gives the commands back.
 *
 * Each record also acknowledges the head and puts the next one, which comes
 * first in the record. So there is one head, and an entity that has it under
 * lease knows that no event is newer.
 *
 * A special message, the head, has the number of the last event, so a new
 * entity knows when it has read all. Each record acknowledges the old head and
 * puts a new one, for 70 bytes. Rejected: a mark that is put after a restart,
 * because a ring full of commands has no room for it.
 *
 * Each process that finds no events writes a first record, because that of a
 * dead process may still arrive. When it reads its own, it has got all older
 * records.
 *
 * The snapshot of each first record has the same id, so the queue keeps only the very first one.
 * That one stays until a later snapshot replaces it. A first record in a log that was taken away
 * therefore leaves a head without a snapshot, which is a loss like any other.
 */
#include "actors/entity.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "actors/deadletter.h"
#include "actors/worker/event.h"
#include "actors/worker/turns.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define SNAPSHOT_EVENTS_MAX 200u
#define STAMP_MAX 0xffffffu
#define SAID 0u /* queue of new events while decide runs */
#define POISON_NS \
	PETAL_S(60) /* delay of a command that cannot become a dead letter */
#define LOG_ROOM (PETAL_ENTITY_LOG_MAX - 1)

static_assert(sizeof(struct petal_entity_settings) <=
		      sizeof(struct petal_message),
	      "struct petal_entity keeps its size");

/*
 * The log has room for two snapshots, and for the events behind each. The last
 * batch may exceed snapshot_events.
 */
static_assert(2 * (SNAPSHOT_EVENTS_MAX + PETAL_OUTPUTS_MAX + 1) < LOG_ROOM,
	      "a log has room");

/* Room for a snapshot among the outputs. */
static uint64_t snapshot_bytes(const struct petal_entity_options *options)
{
	return (PETAL_ENTITY_HEAD_BYTES + (uint64_t)options->state_bytes + 7) /
	       8 * 8;
}

static bool has_memory(const struct petal_entity_options *options)
{
	return options->memory != NULL && (uintptr_t)options->memory % 8 == 0 &&
	       PETAL_ENTITY_HEAD_BYTES + snapshot_bytes(options) +
			       options->output_bytes_max <=
		       options->memory_bytes;
}

static bool is_valid(const struct petal_entity_options *options)
{
	return options->port != NULL && options->decide != NULL &&
	       options->apply != NULL && options->state != NULL &&
	       options->settled != NULL && options->state_bytes > 0 &&
	       options->commands != options->events &&
	       (unsigned)options->level < PETAL_LEVEL_COUNT &&
	       options->batch > 0 && options->batch <= PETAL_ENTITY_BATCH_MAX &&
	       options->snapshot_events > 0 &&
	       options->snapshot_events <= SNAPSHOT_EVENTS_MAX &&
	       options->refresh_ns > 0 && options->forward_timeout_ns > 0 &&
	       options->retry_ns > 0 &&
	       options->outputs_max + 2 <= PETAL_OUTPUTS_MAX &&
	       has_memory(options);
}

int petal_entity_init(struct petal_entity *entity,
		      const struct petal_entity_options *options)
{
	int err;

	if (!is_valid(options))
		return -EINVAL;
	err = options->port->own(options->port_self, options->events);
	if (err == 0)
		err = options->port->own(options->port_self, options->commands);
	if (err < 0)
		return err;
	*entity = (struct petal_entity){ .options = *options, .unsure = true };
	entity->settings.deaths = PETAL_ENTITY_DEATHS;
	memcpy(options->settled, options->state, options->state_bytes);
	petal_batch_init(&entity->batch, options->memory,
			 options->memory_bytes);
	return 0;
}

int petal_entity_configure(struct petal_entity *entity,
			   const struct petal_entity_settings *settings)
{
	if (settings->size < sizeof(*settings) ||
	    settings->layout > PETAL_ENTITY_LAYOUT_MAX ||
	    settings->deaths > UINT16_MAX)
		return -EINVAL;
	entity->settings = *settings;
	if (settings->deaths == 0)
		entity->settings.deaths = PETAL_ENTITY_DEATHS;
	return 0;
}

static uint64_t patience(const struct petal_entity *entity)
{
	return petal_clock_after_ns(petal_clock_now_ns(),
				    entity->options.forward_timeout_ns);
}

static void give_back(const struct petal_entity *entity,
		      const struct petal_message *message, uint64_t after_ns,
		      int reason)
{
	/*
	 * If the lease has ended meanwhile, the message has gone back already.
	 */
	entity->options.port->release(entity->options.port_self, message,
				      after_ns, reason);
}

/*
 * Counts an error that may not happen the next time, and returns 0 for it. Any
 * other error is returned.
 */
static int weather(struct petal_entity *entity, int err)
{
	switch (err) {
	case -EAGAIN:
		entity->counts.full++;
		entity->crowded = true;
		return 0;
	case -ESTALE:
		entity->counts.stale++;
		return 0;
	case -ETIMEDOUT:
		entity->counts.unknown++;
		entity->unsure = true;
		return 0;
	default:
		return err;
	}
}

/* ---- the log ---- */

/*
 * Orders messages by version. A snapshot comes after the events that it
 * includes. If all else is equal, the older message comes first.
 */
static int compare(const struct petal_message *a, const struct petal_message *b)
{
	struct petal_event x = petal_event_of(a), y = petal_event_of(b);

	if (x.version != y.version)
		return x.version < y.version ? -1 : 1;
	if (x.kind != y.kind)
		return x.kind < y.kind ? -1 : 1;
	return (a->ordinal > b->ordinal) - (a->ordinal < b->ordinal);
}

/*
 * Adds a message to the log. If the same message comes again, it replaces the
 * old one, because it has a new lease.
 */
static int keep(struct petal_entity *entity,
		const struct petal_message *message)
{
	unsigned at = entity->log_count;
	int order = 1;

	while (at > 0 && (order = compare(message, &entity->log[at - 1])) < 0)
		at--;
	if (at > 0 && order == 0) {
		entity->log[at - 1] = *message;
		return 0;
	}
	if (entity->log_count == LOG_ROOM)
		return -ENOBUFS;
	memmove(&entity->log[at + 1], &entity->log[at],
		(entity->log_count - at) * sizeof(*message));
	entity->log[at] = *message;
	entity->log_count++;
	return 0;
}

/*
 * There can be two heads only after a first record. Then the newer one counts.
 */
static int keep_head(struct petal_entity *entity,
		     const struct petal_message *message)
{
	struct petal_message other = entity->head;
	int order = entity->has_head ? compare(message, &other) : 0;

	if (order < 0)
		return keep(entity, message);
	entity->head = *message;
	entity->has_head = true;
	return order > 0 ? keep(entity, &other) : 0;
}

/* Return: 0; 1: no message came; < 0: an error. */
static int read_one(struct petal_entity *entity, uint64_t deadline_ns)
{
	const struct petal_entity_options *options = &entity->options;
	struct petal_message message;
	struct petal_event event;
	int err = options->port->take(options->port_self, options->events,
				      deadline_ns, &message);

	/* The messages of the log are no longer readable. */
	if (err == -ERESTART)
		petal_entity_close(entity);
	if (err == 0)
		err = petal_event_check(&message);
	if (err != 0)
		return err;
	event = petal_event_of(&message);
	if (event.kind != PETAL_EVENT_HEAD)
		return keep(entity, &message);
	if (event.stamp == entity->stamp)
		entity->awaits_first = false;
	return keep_head(entity, &message);
}

/*
 * Reads the messages that this entity has put, and those that have come again
 * under a new lease.
 */
static int read_new(struct petal_entity *entity)
{
	int err = 0;

	for (unsigned n = 0; err == 0 && n < 2 * PETAL_ENTITY_LOG_MAX; n++)
		err = read_one(entity, 0);
	return err < 0 ? err : 0;
}

/*
 * Finds the newest snapshot up to a version, before place @at. Return: its
 * place; -1: there is none.
 */
static int find_snapshot(const struct petal_entity *entity, int at,
			 uint64_t version)
{
	struct petal_event event;

	while (--at >= 0) {
		event = petal_event_of(&entity->log[at]);
		if (event.kind == PETAL_EVENT_SNAPSHOT &&
		    event.version <= version)
			break;
	}
	return at;
}

static bool is_current(const struct petal_entity *entity,
		       const struct petal_message *snapshot)
{
	return petal_event_of(snapshot).stamp == entity->settings.layout &&
	       snapshot->length - PETAL_ENTITY_HEAD_BYTES ==
		       entity->options.state_bytes;
}

static int load(const struct petal_entity *entity,
		const struct petal_message *snapshot, void *state)
{
	const struct petal_entity_options *options = &entity->options;
	uint32_t layout = petal_event_of(snapshot).stamp;
	int err;

	if (is_current(entity, snapshot))
		return petal_event_load(snapshot, state, options->state_bytes);
	if (entity->settings.convert == NULL ||
	    layout > entity->settings.layout)
		return -PETAL_EVERSION;
	memset(state, 0, options->state_bytes);
	err = entity->settings.convert(
		options->self, layout,
		(const uint8_t *)snapshot->bytes + PETAL_ENTITY_HEAD_BYTES,
		snapshot->length - PETAL_ENTITY_HEAD_BYTES, state);
	return err < 0 ? err : 0;
}

/*
 * Builds the state of a version from that snapshot, and the events behind it.
 */
static int fold(const struct petal_entity *entity, uint64_t version,
		void *state, uint64_t *ret_version)
{
	const struct petal_entity_options *options = &entity->options;
	const struct petal_message *log = entity->log;
	int at = find_snapshot(entity, (int)entity->log_count, version);
	uint64_t now;
	int err;

	if (at < 0)
		return -ENODATA;
	now = petal_event_of(&log[at]).version;
	err = load(entity, &log[at], state);
	while (err == 0 && ++at < (int)entity->log_count && now < version)
		err = petal_event_apply(&log[at], options->apply, state, &now);
	if (err == 0)
		*ret_version = now;
	return err;
}

/*
 * ---- records ----
 *
 * Each record begins with the next head, whose version is written last.
 */

static void begin(struct petal_entity *entity)
{
	struct petal_outputs *outputs = &entity->batch.outputs;
	void *bytes;
	int err;

	petal_batch_clear(&entity->batch);
	petal_outputs_allow(outputs, 1, PETAL_ENTITY_HEAD_BYTES);
	err = petal_outputs_claim(outputs, entity->options.events,
				  PETAL_ENTITY_HEAD_BYTES, &bytes);
	assert(err == 0); /* petal_entity_init() has checked the size */
}

/* The cast is safe, because this entity has claimed the output's memory. */
static uint8_t *write_head(const struct petal_output *output,
			   enum petal_event_kind kind, uint32_t stamp,
			   uint64_t version)
{
	const struct petal_event event = {
		.magic = PETAL_EVENT_MAGIC,
		.kind = kind,
		.stamp = stamp,
		.version = version,
	};
	uint8_t *bytes = (uint8_t *)(uintptr_t)output->bytes;

	memcpy(bytes, &event, sizeof(event));
	return bytes + sizeof(event);
}

/*
 * Acknowledges the messages of the batch, and the head if there is one. Puts
 * the outputs.
 */
static int forward(struct petal_entity *entity, enum petal_level level,
		   uint64_t deadline_ns)
{
	const struct petal_entity_options *options = &entity->options;
	struct petal_batch *batch = &entity->batch;
	int err;

	write_head(&batch->outputs.list[0], PETAL_EVENT_HEAD,
		   entity->awaits_first ? entity->stamp : 0, entity->version);
	batch->messages[batch->count] = entity->head;
	err = options->port->forward(options->port_self, batch->messages,
				     batch->count + entity->has_head,
				     batch->outputs.list, batch->outputs.count,
				     level, deadline_ns);
	if (err == 0) {
		entity->has_head = false;
		entity->since_snapshot++;
	}
	return err;
}

static void add_snapshot(struct petal_entity *entity)
{
	const struct petal_entity_options *options = &entity->options;
	struct petal_outputs *outputs = &entity->batch.outputs;
	void *bytes;
	int err;

	petal_outputs_allow(outputs, 1, (uint32_t)snapshot_bytes(options));
	err = petal_outputs_claim(
		outputs, options->events,
		PETAL_ENTITY_HEAD_BYTES + options->state_bytes, &bytes);
	assert(err == 0); /* has_room() has left enough room */
	memcpy(write_head(&outputs->list[outputs->count - 1],
			  PETAL_EVENT_SNAPSHOT, entity->settings.layout,
			  entity->version),
	       options->state, options->state_bytes);
}

/*
 * Number of messages that are not needed any more: all before the last snapshot
 * but one. That one is kept for petal_entity_at(). If the ring is full, there
 * is no room for that, and the snapshot in this record replaces everything.
 */
static unsigned count_old(const struct petal_entity *entity, bool with_snapshot)
{
	int last = find_snapshot(entity, (int)entity->log_count, UINT64_MAX);
	int at = last;

	if (with_snapshot && entity->crowded)
		return entity->log_count;
	if (!with_snapshot)
		at = find_snapshot(entity, last, UINT64_MAX);
	/* Events without a snapshot before them are useless. */
	at = at < 0 ? last : at;
	return at < 0 ? 0 : (unsigned)at;
}

/* Adds as many of these messages as the record has room for. */
static unsigned add_old(struct petal_entity *entity, bool with_snapshot)
{
	unsigned most = count_old(entity, with_snapshot), old = 0;

	while (old < most && entity->batch.count < PETAL_ENTITY_BATCH_MAX)
		petal_batch_add(&entity->batch, &entity->log[old++]);
	return old;
}

/*
 * Makes sure that the entity has the head of the last record, and a valid lease
 * on each message.
 */
static int catch_up(struct petal_entity *entity)
{
	uint64_t end_ns = patience(entity);
	int err = read_new(entity);

	while (err == 0 && !entity->has_head)
		err = read_one(entity, end_ns);
	return err == 1 ? -ETIMEDOUT : err;
}

/* ---- reading the log again ---- */

/*
 * Gives all messages back. If the outcome of the last record is not known, this
 * decides it. If the head can be given back, that record will never be in the
 * ring. Otherwise the record is there, and has put another head.
 */
static void forget(struct petal_entity *entity)
{
	for (unsigned i = 0; i < entity->log_count; i++)
		give_back(entity, &entity->log[i], 0, 0);
	if (entity->has_head)
		give_back(entity, &entity->head, 0, 0);
	entity->log_count = 0;
	entity->has_head = false;
}

void petal_entity_close(struct petal_entity *entity)
{
	forget(entity);
	entity->unsure = true;
}

/* The stamp of the newest head, if that head is from a first record. */
static uint32_t stamp_of(const struct petal_entity *entity)
{
	return entity->has_head ? petal_event_of(&entity->head).stamp : 0;
}

/*
 * If the outcome of a first record is not known, or its entity dies, another
 * first record follows. All of them may be in the ring, and come late. So only
 * the entity that has put a first record goes on from it, and only when it has
 * seen it. Older ones are seen by then, too, and are acknowledged with the next
 * record.
 */
static bool is_first_of_another(const struct petal_entity *entity)
{
	uint32_t stamp = stamp_of(entity);

	return stamp != 0 && stamp != entity->stamp;
}

static bool wants_first(const struct petal_entity *entity)
{
	return !entity->begun &&
	       (entity->awaits_first || is_first_of_another(entity) ||
		(!entity->has_head && entity->log_count == 0));
}

/*
 * Puts a first record. It replaces the first record of another entity, but
 * nothing else.
 */
static int put_first(struct petal_entity *entity)
{
	uint32_t other = stamp_of(entity);
	uint32_t last = entity->awaits_first ? entity->stamp : 0;
	int err;

	if (other == 0)
		forget(entity);
	entity->version = 0;
	memcpy(entity->options.state, entity->options.settled,
	       entity->options.state_bytes);
	begin(entity);
	add_old(entity, false);
	add_snapshot(entity);
	petal_outputs_last(&entity->batch.outputs)->id = PETAL_EVENT_FIRST_ID;
	entity->stamp = 1 + petal_clock_now_ns() % STAMP_MAX;
	entity->awaits_first = true;
	err = forward(entity, entity->options.level, patience(entity));
	/* A queue with known_ids = 0 refuses each id. */
	if (err == -EINVAL) {
		petal_outputs_last(&entity->batch.outputs)->id = 0;
		err = forward(entity, entity->options.level, patience(entity));
	}
	forget(entity);
	if (err == 0 || err == -ETIMEDOUT)
		return err;
	/*
	 * If the ring is full, there is no room for another first record. So
	 * use that of the other entity.
	 */
	if (last == 0 && err == -EAGAIN)
		last = other;
	entity->stamp = last;
	entity->awaits_first = last != 0;
	return err;
}

/*
 * Builds the state, if the log has everything up to the head's version. Return:
 * 1: there is no head yet.
 */
static int restore(struct petal_entity *entity)
{
	const struct petal_entity_options *options = &entity->options;
	uint64_t version;
	int err;

	if (!entity->has_head || entity->awaits_first ||
	    is_first_of_another(entity))
		return 1;
	version = petal_event_of(&entity->head).version;
	err = fold(entity, version, options->state, &entity->version);
	if (err == -ENODATA || (err == 0 && entity->version != version))
		return -PETAL_EDATALOSS;
	return err;
}

/*
 * Number of messages since the last snapshot. An earlier entity may have put
 * them. Otherwise entities that never live long would fill the log.
 */
static uint64_t count_since_snapshot(const struct petal_entity *entity)
{
	int at = find_snapshot(entity, (int)entity->log_count, UINT64_MAX);
	uint64_t head = entity->head.ordinal;
	uint64_t snapshot = entity->log[at].ordinal;

	/* A converted state is stored at once, so that no earlier program goes on from the old. */
	if (!is_current(entity, &entity->log[at]))
		return entity->options.snapshot_events;
	/* In the record with a snapshot, the head comes first. */
	return head < snapshot ? 0 : head - snapshot;
}

static int read_log(struct petal_entity *entity)
{
	const struct petal_entity_options *options = &entity->options;
	uint64_t end_ns = patience(entity);
	int err, state;

	entity->counts.readings++;
	forget(entity);
	err = read_new(entity);
	if (err == 0 && wants_first(entity))
		err = weather(entity, put_first(entity));
	state = restore(entity);
	while (err == 0 && (state == 1 || state == -PETAL_EDATALOSS)) {
		err = read_one(entity, end_ns);
		if (err == 0)
			state = restore(entity);
	}
	if (err < 0 || state != 0)
		return err < 0 ? err : state;
	memcpy(options->settled, options->state, options->state_bytes);
	entity->settled_version = entity->version;
	entity->since_snapshot = count_since_snapshot(entity);
	entity->snapshot_ns = petal_clock_now_ns();
	entity->begun = true;
	entity->unsure = false;
	/*
	 * The next record takes only one command, so that older heads have room
	 * in it, and are acknowledged.
	 */
	if (petal_event_of(&entity->log[0]).kind == PETAL_EVENT_HEAD)
		entity->careful = true;
	return 0;
}

/* ---- commands ---- */

int petal_entity_say(struct petal_outputs *outputs, const void *bytes,
		     uint32_t length)
{
	void *event;
	int err = petal_outputs_claim(outputs, SAID,
				      PETAL_ENTITY_HEAD_BYTES + length, &event);

	if (err < 0)
		return err;
	memcpy((uint8_t *)event + PETAL_ENTITY_HEAD_BYTES, bytes, length);
	return 0;
}

/*
 * Turns an output into an event: gives it a version, and applies it to the
 * state.
 */
static void accept(struct petal_entity *entity, struct petal_output *said)
{
	said->queue = entity->options.events;
	entity->options.apply(entity->options.state,
			      write_head(said, PETAL_EVENT_SAID, 0,
					 ++entity->version),
			      said->length - PETAL_ENTITY_HEAD_BYTES);
}

/* The letter has memory of its own, because a command may be longer than all results. */
static int give_up(struct petal_entity *entity,
		   const struct petal_message *command)
{
	const struct petal_entity_options *options = &entity->options;
	uint32_t bytes =
		(PETAL_DEADLETTER_HEAD_BYTES + command->length + 7) / 8 * 8;
	void *memory = malloc(bytes);
	struct petal_outputs outputs;
	int err = -ENOMEM;

	if (memory != NULL) {
		petal_outputs_init(&outputs, memory, bytes);
		err = petal_deadletter_put(&outputs, PETAL_PORT_DEAD, command,
					   petal_clock_realtime_ns(),
					   "the entity died of it");
	}
	if (err == 0)
		err = options->port->forward(options->port_self, command, 1,
					     outputs.list, 1, options->level,
					     patience(entity));
	free(memory);
	if (err < 0)
		give_back(entity, command,
			  err == -EINVAL || err == -EMSGSIZE
				  ? POISON_NS
				  : options->retry_ns,
			  err);
	return err == -PETAL_EUNKNOWN ? err : 0;
}

/* Return: 0; 1 if the record should get no further command; or an error. */
static int work(struct petal_entity *entity, uint64_t deadline_ns)
{
	const struct petal_entity_options *options = &entity->options;
	struct petal_outputs *outputs = &entity->batch.outputs;
	struct petal_outputs_mark mark = petal_outputs_mark(outputs);
	struct petal_message command;
	int err = options->port->take(options->port_self, options->commands,
				      deadline_ns, &command);

	if (err != 0)
		return err;
	/* A command that may have ended a process must not take others with it. */
	if (command.ends.died > 0 && entity->batch.count > 0) {
		give_back(entity, &command, 0, 0);
		return 1;
	}
	entity->counts.taken++;
	if (command.ends.died >= entity->settings.deaths)
		return give_up(entity, &command);
	entity->careful |= command.ends.died > 0;
	petal_outputs_allow(outputs, options->outputs_max,
			    options->output_bytes_max);
	err = options->decide(options->self, options->state, &command, outputs);
	if (err < 0) {
		entity->counts.later++;
		petal_outputs_cut(outputs, mark);
		give_back(entity, &command, options->retry_ns, err);
		return 0;
	}
	for (unsigned i = mark.count; i < outputs->count; i++)
		if (outputs->list[i].queue == SAID)
			accept(entity, &outputs->list[i]);
	petal_batch_add(&entity->batch, &command);
	return 0;
}

/* Whether another command fits into the record. A snapshot needs room, too. */
static bool has_room(const struct petal_entity *entity)
{
	const struct petal_entity_options *options = &entity->options;
	const struct petal_outputs *outputs = &entity->batch.outputs;

	return !entity->careful && entity->batch.count < options->batch &&
	       options->outputs_max + 1 <= PETAL_OUTPUTS_MAX - outputs->count &&
	       options->output_bytes_max + snapshot_bytes(options) <=
		       outputs->memory_bytes - outputs->used_bytes;
}

/*
 * Puts everything in one record. In a full ring, only the holder of the oldest
 * message may still put. That message may be a command, or an old message of
 * the log.
 */
static int put(struct petal_entity *entity, bool with_snapshot,
	       enum petal_level level, uint64_t deadline_ns)
{
	unsigned old;
	int err = catch_up(entity);

	if (err != 0)
		return err;
	old = add_old(entity, with_snapshot);
	err = forward(entity, level, deadline_ns);
	if (err != 0)
		return err;
	entity->log_count -= old;
	memmove(entity->log, &entity->log[old],
		entity->log_count * sizeof(entity->log[0]));
	return 0;
}

static void settle(struct petal_entity *entity, unsigned commands,
		   bool with_snapshot)
{
	const struct petal_entity_options *options = &entity->options;
	uint64_t events = entity->version - entity->settled_version;

	entity->counts.done += commands;
	entity->counts.events += events;
	entity->since_snapshot += events;
	entity->settled_version = entity->version;
	memcpy(options->settled, options->state, options->state_bytes);
	entity->careful = false;
	if (!with_snapshot)
		return;
	entity->counts.snapshots++;
	entity->crowded = false;
	entity->since_snapshot = 0;
	entity->snapshot_ns = petal_clock_now_ns();
}

static void undo(struct petal_entity *entity, unsigned commands)
{
	const struct petal_entity_options *options = &entity->options;

	entity->version = entity->settled_version;
	memcpy(options->state, options->settled, options->state_bytes);
	/*
	 * The oldest message is handed out first, so the commands come again in
	 * their order.
	 */
	for (unsigned i = 0; i < commands; i++)
		give_back(entity, &entity->batch.messages[i], 0, 0);
	entity->careful = true;
}

static int finish(struct petal_entity *entity, bool with_snapshot)
{
	unsigned commands = entity->batch.count;
	int err;

	if (with_snapshot)
		add_snapshot(entity);
	err = put(entity, with_snapshot, entity->options.level,
		  patience(entity));
	if (err == 0)
		settle(entity, commands, with_snapshot);
	else
		undo(entity, commands);
	err = weather(entity, err);
	/*
	 * If there were several commands, the next turns try them one by one,
	 * to find the cause.
	 */
	return commands > 1 && err != -PETAL_EUNKNOWN ? 0 : err;
}

/*
 * Acknowledges old messages that had no room in the records of commands. No
 * other program waits for that. If there is no room, the next commands go one
 * by one, so that more old messages fit into their records.
 */
static int finish_old(struct petal_entity *entity)
{
	int err = 0;

	while (err == 0 && !entity->unsure && count_old(entity, false) > 0) {
		begin(entity);
		err = put(entity, false, PETAL_LEVEL_NONE, 0);
	}
	if (err == -EAGAIN)
		entity->careful = true;
	return err == -EAGAIN ? 0 : weather(entity, err);
}

static int turn(struct petal_entity *entity, uint64_t deadline_ns)
{
	const struct petal_entity_options *options = &entity->options;
	uint64_t due_ns;
	unsigned tries = 1;
	int err = 0, took, fatal = 0;
	bool due;

	if (entity->unsure)
		err = read_log(entity);
	if (err != 0)
		return err;
	PETAL_INVARIANT("entity.has_only_stored_events",
			entity->version == entity->settled_version);
	due_ns = petal_clock_after_ns(entity->snapshot_ns, options->refresh_ns);
	due = entity->crowded || petal_clock_now_ns() >= due_ns ||
	      entity->since_snapshot >= options->snapshot_events;
	begin(entity);
	took = work(entity, due                    ? 0
			    : deadline_ns < due_ns ? deadline_ns
						   : due_ns);
	while (took == 0 && err == 0 && tries++ < PETAL_BATCH_MAX &&
	       has_room(entity))
		err = work(entity, 0);
	if (took < 0)
		return took;
	if (entity->batch.count > 0 || due)
		fatal = finish(entity, due);
	if (fatal == 0)
		fatal = finish_old(entity);
	if (fatal < 0)
		return fatal;
	return err < 0 ? err : took;
}

int petal_entity_turn(struct petal_entity *entity, uint64_t deadline_ns)
{
	int err;

	while ((err = turn(entity, deadline_ns)) == -ERESTART)
		petal_entity_close(entity);
	/*
	 * Give everything back. If the caller ends now, and another entity
	 * starts in this process, that one needs the whole log.
	 */
	if (err < 0)
		petal_entity_close(entity);
	return err;
}

static int next_turn(void *entity, uint64_t deadline_ns)
{
	return petal_entity_turn(entity, deadline_ns);
}

int petal_entity_run(struct petal_entity *entity, const _Atomic bool *stop,
		     uint64_t deadline_ns)
{
	return petal_turns_run(next_turn, entity, stop, deadline_ns);
}

/*
 * Also waits for the events and the snapshot of the last record, which come
 * after its head.
 */
static int catch_up_whole(struct petal_entity *entity, void *state)
{
	uint64_t end_ns = patience(entity);
	uint64_t version = entity->settled_version, reached;
	int err = catch_up(entity);

	while (err == 0 && (fold(entity, version, state, &reached) != 0 ||
			    reached < version))
		err = read_one(entity, end_ns);
	return err == 1 ? -ETIMEDOUT : err;
}

int petal_entity_at(struct petal_entity *entity, uint64_t version,
		    void *ret_state)
{
	uint64_t reached;
	int err;

	if (entity->unsure || version > entity->settled_version)
		return -ENODATA;
	err = catch_up_whole(entity, ret_state);
	if (err == -ERESTART)
		return -ENODATA;
	return err ? err : fold(entity, version, ret_state, &reached);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/history.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/admin/guard.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/admin/queues.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/storage/space.h"
#include "shm/error.h"

#define TAIL_BYTES (256u << 10)
/* Reads wait for a slow disk in their programs, and not in a list that grows. */
#define TASKS_MAX 256u

__attribute__((format(printf, 3, 4))) static int
refuse(char why[PETAL_SHAPE_WHY], int err, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, PETAL_SHAPE_WHY, format, arguments);
	va_end(arguments);
	return err;
}

static uint64_t number_of(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* Gives the errors of fabric/protocol/backlog/history.h their sentences. */
static int explain(const struct daemon_ring *ring, unsigned i, int err,
		   char why[PETAL_SHAPE_WHY])
{
	const struct petal_queue_geometry *queue = &ring->config.queues[i];

	if (err == -ENOENT && queue->follows != 0)
		return refuse(
			why, -EINVAL,
			"queue '%s' follows queue '%s', expected that one",
			queue->name,
			ring->config.queues[queue->follows - 1].name);
	switch (err) {
	case 0:
		return 0;
	case 1:
	case PETAL_HISTORY_CHECK:
	case -EAGAIN:
		return refuse(why, -EAGAIN,
			      "the ring's members do not have the change yet");
	case -ENOENT:
		return refuse(
			why, -EINVAL,
			"queue '%s' keeps no history: see petal ring keep",
			queue->name);
	case -ERANGE:
		return refuse(
			why, err,
			"the history of queue '%s' no longer reaches back to this message",
			queue->name);
	case -EINVAL:
		return refuse(why, err,
			      "the ring has no such message or time yet");
	case -ESTALE:
		return refuse(
			why, -ERANGE,
			"the history of queue '%s' has no message of this name, which is "
			"from another queue, or from before a restore or a loss",
			queue->name);
	case -EBUSY:
		return refuse(
			why, err,
			"a group of queue '%s' still needs its history: let "
			"it catch up, or see petal ring purge and petal ring remove",
			queue->name);
	case -EIO:
		return refuse(
			why, err,
			"no running member has a good copy of this part of the "
			"history of queue '%s': start all members, read from a later time, "
			"or see petal recover",
			queue->name);
	default:
		return refuse(why, err, "%s", petal_strerror(err));
	}
}

/* Changes. */

/* Returns the queue that a request names, from 0 on; or an error. */
static int find_leader(const struct daemon_ring *ring, const json_t *request,
		       char why[PETAL_SHAPE_WHY])
{
	int i = replica_queues_find(&ring->config, request);

	if (i < 0)
		return refuse(why, -ENOENT, "the ring has no such queue");
	if (ring->config.queues[i].follows != 0)
		return explain(ring, (unsigned)i, -ENOENT, why);
	return replica_slots_is_open(ring)
		       ? i
		       : refuse(why, -EAGAIN,
				"the ring is getting another epoch");
}

int replica_history_keep(struct daemon_ring *ring, const json_t *request,
			 char why[PETAL_SHAPE_WHY])
{
	struct petal_retention retention;
	int i = find_leader(ring, request, why);
	int err = i < 0 ? i : replica_retention_read(request, &retention, why);

	if (err < 0)
		return err;
	/* The swap may be that of a split, which has found no history. */
	if (ring->swapping)
		return refuse(why, -EAGAIN, "the ring is being changed");
	if (petal_retention_is_on(retention))
		replica_spill_need_key(ring->daemon);
	if (json_is_true(json_object_get(request, "unless_kept")) &&
	    petal_history_is_kept(&ring->primary, (unsigned)i))
		retention = petal_history_count(&ring->primary, (unsigned)i)
				    .retention;
	if (!replica_guard_is_waived(request) &&
	    (err = replica_guard_history(ring, (unsigned)i, retention, why)) <
		    0)
		return err;
	return explain(ring, (unsigned)i,
		       petal_history_keep(&ring->primary, (unsigned)i,
					  retention),
		       why);
}

/* Drafts the epoch in which a new group follows queue @i. Returns the group's index. */
static int draft(struct daemon_ring *ring, unsigned i, const char *name,
		 struct petal_ring_config *config, char why[PETAL_SHAPE_WHY])
{
	const struct petal_queue_geometry *leader = &ring->config.queues[i];
	json_t *value = json_pack("{s:s, s:I, s:I}", "name", name, "slots",
				  (json_int_t)leader->slot_count, "lease_ns",
				  (json_int_t)leader->lease_ns);
	const char *text = "";
	int err, group = replica_queues_draft(ring, value, config, &text);

	json_decref(value);
	if (group == -EINVAL)
		text = "expected a group's name of 1 to 31 letters, digits, '-' or "
		       "'_', and at most 24 queues in the ring";
	if (group < 0)
		return refuse(why, group, "%s", text);
	config->queues[group].follows = i + 1;
	value = petal_ring_config_json(config);
	err = petal_shape_read(value, config, why);
	json_decref(value);
	return err < 0 ? err : group;
}

static struct petal_history_start start_of(const json_t *request, unsigned i)
{
	return (struct petal_history_start){ number_of(request, "after"),
					     number_of(request, "from_ns"),
					     number_of(request, "stamp"), i,
					     0 };
}

static void begin(struct replica *d, struct daemon_ring *ring,
		  struct daemon_task task);

static int prepare(struct daemon_ring *ring, unsigned i, unsigned group,
		   const json_t *request)
{
	struct petal_history_start start = start_of(request, i);
	int err;

	start.group = group;
	err = petal_history_prepare(&ring->primary, &start);
	if (err == PETAL_HISTORY_CHECK)
		begin(ring->daemon, ring,
		      (struct daemon_task){ .reader = i, .start = start });
	return err;
}

int replica_history_follow(struct daemon_ring *ring, const json_t *request,
			   char why[PETAL_SHAPE_WHY])
{
	const char *name = json_string_value(json_object_get(request, "group"));
	int err, i = find_leader(ring, request, why);
	struct petal_ring_config config;
	struct daemon_swap *swap;

	if (i < 0)
		return i;
	for (unsigned n = 0; name != NULL && n < ring->config.queue_count;
	     n++) {
		if (strcmp(ring->config.queues[n].name, name) == 0)
			return ring->config.queues[n].follows == (unsigned)i + 1
				       ? 0
				       : refuse(why, -EEXIST,
						"the ring has a queue '%s' already",
						name);
	}
	err = draft(ring, (unsigned)i, name != NULL ? name : "", &config, why);
	if (err >= 0)
		err = explain(ring, (unsigned)i,
			      prepare(ring, (unsigned)i, (unsigned)err,
				      request),
			      why);
	swap = err == 0 ? replica_propose_draft(ring, &config) : NULL;
	if (swap == NULL)
		return err < 0 ? err
			       : refuse(why, -EAGAIN,
					"too many changes are under way");
	replica_say(ring->daemon, DAEMON_INFO,
		    "ring '%s' gets the group '%s' in epoch %" PRIu32,
		    config.name, name, config.epoch);
	/* Each member opens the new epoch's log beside the old one. */
	replica_space_ask(ring->daemon, swap, &config);
	return refuse(
		why, -EAGAIN,
		"the members have yet to open the ring with its new group");
}

/*
 * Reads. A task has the queue in "reader", and the request's id in "ticket". If its start has a
 * stamp, it first searches for that record. A task without a client only does this, for a group.
 */

/* @after: the reader skips the names up to this one */
static void answer(struct replica *d, struct daemon_client *client,
		   uint64_t after, const struct petal_pack *pack, int fd)
{
	const struct petal_pack_head *head = (const void *)pack->bytes;

	replica_clients_answer(d, client,
			       json_pack("{s:b, s:I, s:I, s:I}", "ok", 1,
					 "after", (json_int_t)after, "row",
					 (json_int_t)head->name.row, "number",
					 (json_int_t)head->name.number),
			       &fd, 1);
}

/* @next, @stamp: the reader's new position; 0: it keeps its own */
static int answer_end(struct replica *d, const struct daemon_ring *ring,
		      struct daemon_client *client, uint64_t next,
		      uint64_t stamp)
{
	const struct petal_log_marks *marks = ring->primary.log->marks;
	uint64_t pos =
		petal_load(&marks->level_pos[PETAL_LEVEL_MEM2], PETAL_RELAXED);

	/* The primary confirms a put before it dispatches the message. */
	if (petal_load(&marks->offered_pos, PETAL_RELAXED) < pos)
		return -EAGAIN;
	replica_clients_answer(d, client,
			       json_pack("{s:b, s:I, s:I, s:I}", "ok", 1, "end",
					 (json_int_t)pos, "next",
					 (json_int_t)next, "stamp",
					 (json_int_t)stamp),
			       NULL, 0);
	return 0;
}

int replica_history_answer(struct replica *d, const struct daemon_ring *ring,
			   struct daemon_client *client, uint64_t after,
			   const struct petal_pack *pack)
{
	int fd;

	if (pack == NULL)
		return answer_end(d, ring, client, 0, 0);
	fd = d->world.programs.share(d, pack->bytes, pack->length);
	if (fd < 0)
		return fd;
	answer(d, client, after, pack, fd);
	d->world.programs.close(d, fd);
	return 0;
}

static uint64_t after_of(const struct daemon_ring *ring,
			 const struct daemon_task *task)
{
	return MAX(task->search.after,
		   petal_history_floor(&ring->primary, task->reader));
}

static int answer_tail(struct replica *d, struct daemon_ring *ring,
		       const struct daemon_task *task)
{
	struct petal_pack *pack;
	int err = petal_history_tail(&ring->primary, task->reader,
				     &task->search, TAIL_BYTES, &pack);

	/* Later messages have later times, so a time that has come can turn into a name. */
	if (err == 0 && pack == NULL &&
	    task->search.from_ns <=
		    d->world.now_ns(d) +
			    (uint64_t)ring->primary.queues.memos.day_ns) {
		auto counts = petal_history_count(&ring->primary, task->reader);

		return answer_end(d, ring, task->client, counts.next,
				  counts.stamp);
	}
	if (err == 0)
		err = replica_history_answer(d, ring, task->client,
					     after_of(ring, task), pack);
	petal_pack_close(pack);
	return err;
}

int replica_history_read_pack(struct replica *d, const struct daemon_ring *ring,
			      struct daemon_task *task, bool is_far)
{
	unsigned count = 0;

	for (const struct daemon_task *at = is_far ? d->packs.waiting
						   : d->packs.running;
	     at != NULL; at = at->next)
		count++;
	if (count >= TASKS_MAX)
		return -EAGAIN;
	replica_pack_sources(ring, task);
	return (is_far ? replica_pack_fetch(d, task)
		       : replica_pack_run(d, task))
		       ? 0
		       : -ENOMEM;
}

static void was_read(struct replica *d, struct daemon_task *task);
static void was_fetched(struct replica *d, struct daemon_task *task);

static int read_head(struct replica *d, const struct daemon_ring *ring,
		     const struct daemon_task *of, bool is_far)
{
	struct daemon_task task = *of;

	task.job = (struct daemon_pack_job){
		.op = DAEMON_PACK_READ,
		.ring = ring->config.id,
		.name = task.search.name,
		.length = sizeof(struct petal_pack_head),
		.wants_fd = true,
		.fd = -1,
	};
	task.done = is_far ? was_fetched : was_read;
	return replica_history_read_pack(d, ring, &task, is_far);
}

static void fail(struct replica *d, struct daemon_ring *ring,
		 const struct daemon_task *task, int err)
{
	char why[PETAL_SHAPE_WHY];

	if (err < 0 && task->client == NULL)
		petal_history_checked(&ring->primary, &task->start, err);
	else if (err < 0)
		replica_clients_refuse(d, task->client,
				       explain(ring, task->reader, err, why),
				       why);
}

/* The check of a name. An lsn alone is used again in other rings, and after a restore or a loss. */

static uint64_t lsn_of(const struct daemon_task *task)
{
	return (task->start.after + 1) >> 8;
}

/* The name before the record's messages. */
static uint64_t before_record(const struct daemon_task *task)
{
	return petal_pack_message(lsn_of(task), 0) - 1;
}

static void end_check(struct replica *d, struct daemon_ring *ring,
		      struct daemon_task task, int err)
{
	if (err < 0) {
		fail(d, ring, &task, err);
	} else if (task.client == NULL) {
		petal_history_checked(&ring->primary, &task.start, 0);
	} else {
		task.start.stamp = 0;
		begin(d, ring, task);
	}
}

/* Returns -ESTALE if the pack shows that the name is wrong. A reader reports any damage itself. */
static int judge(const struct daemon_task *task, const struct petal_pack *pack,
		 struct petal_pack_name name)
{
	const struct petal_pack_entry *entry;

	for (uint32_t at = sizeof(struct petal_pack_head);
	     petal_pack_entry(pack, name, at, &entry) == 0;
	     at +=
	     (uint32_t)petal_pack_entry_bytes(entry->flags, entry->length)) {
		const uint64_t *stamp = (const void *)(entry + 1);

		if (entry->name > before_record(task))
			return entry->name >> 8 == lsn_of(task) &&
					       *stamp == task->start.stamp
				       ? 0
				       : -ESTALE;
	}
	return 0;
}

static int check_tail(struct daemon_ring *ring, const struct daemon_task *task)
{
	struct petal_primary *p = &ring->primary;
	struct petal_pack *pack;
	int err = petal_history_tail(p, task->reader, &task->search, 1, &pack);

	if (pack != NULL)
		err = judge(task, pack, (struct petal_pack_name){ 0 });
	else if (err == 0)
		err = lsn_of(task) > p->accepted.lsn ||
				      petal_history_has_passed(p, lsn_of(task))
			      ? -ESTALE
			      : -EAGAIN;
	petal_pack_close(pack);
	return err;
}

static void was_scanned(struct replica *d, struct daemon_task *task);

/* An expired or lost record cannot be checked. */
static void check(struct replica *d, struct daemon_ring *ring,
		  const struct daemon_task *of, int found)
{
	struct daemon_task task = *of;

	if (found < 0 || task.search.after != before_record(&task) ||
	    (found == PETAL_HISTORY_IN_PACK && d->hang.is_hung)) {
		end_check(d, ring, task, 0);
	} else if (found == PETAL_HISTORY_IN_TAIL) {
		end_check(d, ring, task, check_tail(ring, &task));
	} else {
		task.job = (struct daemon_pack_job){
			.op = DAEMON_PACK_READ,
			.ring = ring->config.id,
			.name = task.search.name,
			.length = PETAL_PACK_BYTES_MAX,
		};
		task.done = was_scanned;
		if (!replica_pack_run(d, &task))
			fail(d, ring, &task, -EAGAIN);
	}
}

/* The search. */

/* Acts on the outcome of a search. */
static void go_on(struct replica *d, struct daemon_ring *ring,
		  const struct daemon_task *task, int found, bool is_far)
{
	int err = found;

	if (found != PETAL_HISTORY_READ && task->start.stamp != 0) {
		check(d, ring, task, found);
		return;
	}
	if (found == PETAL_HISTORY_READ)
		err = read_head(d, ring, task, d->hang.is_hung);
	else if (found == PETAL_HISTORY_IN_TAIL)
		err = answer_tail(d, ring, task);
	else if (found == PETAL_HISTORY_IN_PACK && is_far)
		err = replica_history_answer(d, ring, task->client,
					     after_of(ring, task),
					     task->job.pack);
	else if (found == PETAL_HISTORY_IN_PACK)
		answer(d, task->client, after_of(ring, task), task->job.pack,
		       task->job.fd);
	fail(d, ring, task, err);
}

static void begin(struct replica *d, struct daemon_ring *ring,
		  struct daemon_task task)
{
	if (lsn_of(&task) == 0)
		task.start.stamp = 0;
	task.epoch = ring->config.epoch;
	task.search.after = task.start.stamp != 0 ? before_record(&task)
						  : task.start.after;
	task.search.from_ns = task.start.stamp != 0 ? 0 : task.start.from_ns;
	go_on(d, ring, &task,
	      petal_history_search(&ring->primary, task.reader, &task.search),
	      false);
}

/* Returns the ring if a read can go on. Otherwise its program has the answer, or is gone. */
static struct daemon_ring *resume(struct replica *d,
				  const struct daemon_task *task)
{
	struct daemon_ring *ring = replica_awake_find(d, task->job.ring);
	bool is_same = ring != NULL && ring->role == DAEMON_PRIMARY &&
		       ring->config.epoch == task->epoch;

	if (task->client != NULL && replica_task_client(task) == NULL)
		return NULL;
	if (is_same && replica_slots_is_open(ring) &&
	    petal_history_is_kept(&ring->primary, task->reader))
		return ring;
	if (task->client != NULL)
		replica_clients_refuse(d, task->client, -EAGAIN,
				       "the ring has changed during the read");
	else if (is_same)
		fail(d, ring, task, -EAGAIN);
	return NULL;
}

static void use_head(struct replica *d, struct daemon_ring *ring,
		     struct daemon_task *task, bool is_far)
{
	const struct petal_pack_head *head =
		task->job.err < 0
			? NULL
			: petal_pack_head(task->job.pack, task->job.name);

	if (!is_far &&
	    (head == NULL ||
	     (head->count > 0 && petal_pack_is(task->job.name, task->damaged))))
		fail(d, ring, task, read_head(d, ring, task, true));
	else if (task->job.err == -EBUSY)
		fail(d, ring, task, -EAGAIN);
	else
		go_on(d, ring, task,
		      petal_history_search_on(&ring->primary, task->reader,
					      &task->search, head),
		      is_far);
}

static void go_on_after_job(struct replica *d, struct daemon_task *task)
{
	/* The program may have made another request meanwhile, whose answer is still due. */
	json_int_t request_id = task->client != NULL ? task->client->request_id
						     : 0;
	struct daemon_ring *ring = resume(d, task);

	if (ring != NULL && task->done == was_scanned)
		end_check(d, ring, *task,
			  task->job.err < 0 ? 0
					    : judge(task, task->job.pack,
						    task->job.name));
	else if (ring != NULL)
		use_head(d, ring, task, task->done == was_fetched);
	if (task->client != NULL)
		task->client->request_id = request_id;
}

static void was_scanned(struct replica *d, struct daemon_task *task)
{
	go_on_after_job(d, task);
}

static void was_read(struct replica *d, struct daemon_task *task)
{
	go_on_after_job(d, task);
	if (task->job.fd >= 0)
		d->world.programs.close(d, task->job.fd);
}

static void was_fetched(struct replica *d, struct daemon_task *task)
{
	go_on_after_job(d, task);
	if (task->job.err < 0)
		replica_packs_suspect(d, task->job.ring, task->job.name);
	else if (!d->hang.is_hung)
		replica_packs_repair(d, task);
}

void replica_history_read(struct replica *d, struct daemon_client *client,
			  struct daemon_ring *ring, const json_t *request)
{
	const struct petal_pack_name guess = {
		.row = number_of(request, "row"),
		.number = (uint32_t)number_of(request, "number"),
	};
	unsigned i = (unsigned)number_of(request, "queue") - 1;
	struct daemon_task task = {
		.search.name = guess,
		.start = start_of(request, i),
		.ticket = (uint64_t)client->request_id,
		.reader = i,
		.client = client,
		.client_generation = client->generation,
	};

	if (json_is_true(json_object_get(request, "damaged")))
		task.damaged = guess;
	if (ring == NULL || ring->role != DAEMON_PRIMARY) {
		replica_clients_refuse(d, client, -PETAL_ENOTPRIMARY,
				       "this node is not the ring's primary");
	} else if (number_of(request, "queue") - 1 >=
		   ring->config.queue_count) {
		replica_clients_refuse(d, client, -EINVAL,
				       "the ring has no such queue");
	} else if (!replica_slots_is_open(ring)) {
		replica_clients_refuse(d, client, -EAGAIN,
				       "the ring is getting another epoch");
	} else if (!petal_history_is_kept(&ring->primary, i)) {
		fail(d, ring, &task, -ENOENT);
	} else {
		begin(d, ring, task);
	}
}

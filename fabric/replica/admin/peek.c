/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/peek.h"

#include <errno.h>

#include "fabric/log/manifest.h"
#include "fabric/protocol/backlog/peek.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/admin/history.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/core/slots.h"
#include "shm/error.h"

static void refuse(struct replica *d, struct daemon_client *client, int err)
{
	replica_clients_refuse(
		d, client, err,
		err == -ERANGE
			? "the next messages are delayed or wait for their keys, in too many files "
			  "to sort them"
		: err == -EIO
			? "no running member has a good copy of the next messages: start all "
			  "members, or take the earlier messages and then see petal recover"
		: err == -EAGAIN
			? "the next messages cannot be read at the moment"
			: petal_strerror(err));
}

static void was_read(struct replica *d, struct daemon_task *task);
static void was_fetched(struct replica *d, struct daemon_task *task);

/* On success, the new task owns the peek. */
static int read_part(struct replica *d, const struct daemon_ring *ring,
		     struct daemon_task *of, bool is_far)
{
	struct daemon_task task = {
		.job = { .op = DAEMON_PACK_READ, .ring = ring->config.id },
		.done = is_far ? was_fetched : was_read,
		.ticket = of->ticket,
		.epoch = ring->config.epoch,
		.client = of->client,
		.client_generation = of->client_generation,
		.peek = of->peek,
	};
	int err;

	task.job.name = task.peek->wanted;
	task.job.offset = is_far ? 0 : task.peek->offset;
	task.job.length = task.peek->length;
	err = replica_history_read_pack(d, ring, &task, is_far);
	if (err == 0)
		of->peek = NULL;
	return err;
}

/* Returns 0 if the client has its answer, or will get it. */
static int go_on(struct replica *d, struct daemon_ring *ring,
		 struct daemon_task *task)
{
	struct petal_pack *pack;
	int err = ring->primary.peek(task->peek, &ring->primary, &pack);

	if (err == PETAL_PEEK_READ)
		return read_part(d, ring, task, d->hang.is_hung);
	if (err >= 0)
		err = replica_history_answer(d, ring, task->client, 0, pack);
	petal_pack_close(pack);
	return err;
}

/* Checks the entries from @at on, up to the first bad one. Returns as petal_pack_entry() there. */
static int check_entries(struct petal_peek_part *part, uint32_t at)
{
	const struct petal_pack_entry *entry;
	int need;

	part->first = at;
	while ((need = petal_pack_entry(part->pack, part->name, at, &entry)) ==
	       0) {
		part->last = at;
		if ((entry->flags & PETAL_PACK_LAST) != 0)
			break;
		at += (uint32_t)petal_pack_entry_bytes(entry->flags,
						       entry->length);
	}
	return need;
}

/* Returns 0, -PETAL_ECORRUPT or -ENOMEM; or the length that a window needs for one message. */
static int add_part(struct petal_peek *peek, struct petal_pack *pack)
{
	struct petal_peek_part part = { .pack = pack, .name = peek->wanted },
			       *parts;
	const uint32_t head_bytes = sizeof(struct petal_pack_head);

	if (peek->offset != 0) {
		int need = check_entries(&part, peek->offset);

		if (part.last == 0)
			return need > (int)peek->length ? need
							: -PETAL_ECORRUPT;
	} else if (petal_pack_head(pack, part.name) == NULL ||
		   (peek->length > head_bytes &&
		    check_entries(&part, head_bytes) != 0)) {
		return -PETAL_ECORRUPT;
	}
	parts = realloc(peek->parts, (peek->part_count + 1) * sizeof(*parts));
	if (parts == NULL)
		return -ENOMEM;
	peek->parts = parts;
	parts[peek->part_count++] = part;
	petal_pack_share(pack);
	return 0;
}

static bool is_needed(const struct daemon_ring *ring,
		      struct petal_pack_name name)
{
	const struct petal_note *note =
		petal_history_note(&ring->primary, name.row);

	return note != NULL && name.number >= note->first &&
	       name.number < note->end;
}

static int use_part(struct replica *d, struct daemon_task *task)
{
	struct daemon_ring *ring = replica_awake_find(d, task->job.ring);
	int err = task->job.err;

	if (ring == NULL || ring->config.epoch != task->epoch ||
	    !replica_slots_is_open(ring) || err == -EBUSY)
		return -EAGAIN;
	if (err == 0)
		err = add_part(task->peek, task->job.pack);
	/* Consumers may have finished the pack meanwhile. */
	if (err == 0 || !is_needed(ring, task->job.name))
		return go_on(d, ring, task);
	if (err == -ENOMEM)
		return err;
	if (err > 0)
		task->peek->length = (uint32_t)err;
	if (task->done == was_read)
		return read_part(d, ring, task, err < 0);
	/* The repair of this node's copy then finds out whether the pack is lost. */
	replica_packs_suspect(d, ring->config.id, task->job.name);
	return -EIO;
}

static void was_read(struct replica *d, struct daemon_task *task)
{
	/* The program may have made another request meanwhile, whose answer is still due. */
	json_int_t request_id = task->client->request_id;
	int err = replica_task_client(task) == NULL ? 0 : use_part(d, task);

	if (err < 0)
		refuse(d, task->client, err);
	task->client->request_id = request_id;
}

static void was_fetched(struct replica *d, struct daemon_task *task)
{
	was_read(d, task);
	petal_peek_close(task->peek);
	task->peek = NULL;
	if (task->job.err == 0 && !d->hang.is_hung)
		replica_packs_repair(d, task);
}

void replica_peek(struct replica *d, struct daemon_client *client,
		  struct daemon_ring *ring, const json_t *request)
{
	json_int_t queue =
		json_integer_value(json_object_get(request, "queue"));
	json_int_t after =
		json_integer_value(json_object_get(request, "after"));
	struct daemon_task task = {
		.ticket = (uint64_t)client->request_id,
		.client = client,
		.client_generation = client->generation,
	};
	int err = -EAGAIN;

	if (ring == NULL || ring->role != DAEMON_PRIMARY) {
		replica_clients_refuse(d, client, -PETAL_ENOTPRIMARY,
				       "this node is not the ring's primary");
		return;
	}
	if (queue < 1 || queue > ring->config.queue_count || after < 0 ||
	    ring->config.queues[queue - 1].follows != 0 ||
	    ring->config.queues[queue - 1].has_state) {
		replica_clients_refuse(
			d, client, -EINVAL,
			"expected a position, and a queue that follows none and has no states");
		return;
	}
	if (replica_slots_is_open(ring)) {
		task.peek = malloc(sizeof(*task.peek));
		if (task.peek != NULL)
			*task.peek =
				(struct petal_peek){ .queue = (unsigned)queue -
							      1,
						     .after = (uint64_t)after };
		err = task.peek == NULL ? -ENOMEM : go_on(d, ring, &task);
		petal_peek_close(task.peek);
	}
	if (err < 0)
		refuse(d, client, err);
}

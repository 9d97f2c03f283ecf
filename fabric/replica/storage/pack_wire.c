/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/pack_wire.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/former.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define PIECE_BYTES \
	((uint32_t)(PETAL_WIRE_MESSAGE_MAX - sizeof(struct message_piece)))
/* Half a window is asked for at a time, and fills one frame of an encrypted link. */
#define WINDOW_BYTES (14 * PIECE_BYTES)
#define SILENCE_NS PETAL_S(3)
#define BUSY_NS PETAL_MS(1)

/* The transfers between this node and another one. */
struct daemon_transfer {
	struct daemon_transfer *next;
	uint32_t node;
	struct {
		struct daemon_task *task; /* NULL: none */
		uint64_t ticket, end_ns;
		uint32_t got, asked;
	} in;
	struct {
		struct petal_pack *pack;
		uint64_t ticket, end_ns;
		uint32_t sent, until;
		int err; /* the answer: -EBUSY; another error: there is no good copy; or 0 */
	} out;
	struct {
		uint64_t ring; /* 0: none */
		struct petal_pack_name name;
	} complaint;
};

/* Tasks. */

static void free_task(struct daemon_task *task)
{
	petal_pack_close(task->job.pack);
	free(task->job.survey);
	free(task->job.rings);
	petal_peek_close(task->peek);
	free(task);
}

static struct daemon_task *enlist(struct replica *d, struct daemon_task **list,
				  const struct daemon_task *task)
{
	struct daemon_task *copy = malloc(sizeof(*copy));

	if (copy == NULL)
		return NULL;
	*copy = *task;
	copy->begun_ns = d->now_ns;
	copy->next = NULL;
	while (*list != NULL)
		list = &(*list)->next;
	return *list = copy;
}

static void delist(struct daemon_task **list, const struct daemon_task *task)
{
	while (*list != task)
		list = &(*list)->next;
	*list = task->next;
}

bool replica_pack_run(struct replica *d, const struct daemon_task *task)
{
	struct daemon_task *copy = enlist(d, &d->packs.running, task);

	if (copy != NULL) {
		copy->job.yield_bytes =
			replica_hang_yield_bytes(&d->hang, d->now_ns);
		d->world.packs.begin(d, &copy->job);
		return true;
	}
	petal_pack_close(task->job.pack);
	free(task->job.survey);
	free(task->job.rings);
	return false;
}

bool replica_pack_fetch(struct replica *d, const struct daemon_task *task)
{
	d->packs.wire_ns = 0;
	return enlist(d, &d->packs.waiting, task) != NULL;
}

void replica_pack_sources(const struct daemon_ring *ring,
			  struct daemon_task *task)
{
	const struct petal_ring_config *config = &ring->config;
	unsigned count = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (config->members[i] != config->primary)
			task->sources[count++] = config->members[i];
	}
	task->sources[count++] = config->primary;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		task->sources[count++] = replica_former_of(config, i);
	task->asks_all = true;
}

static struct daemon_transfer *transfer_of(struct replica *d, uint32_t node)
{
	struct daemon_transfer *t = d->packs.transfers;

	while (t != NULL && t->node != node)
		t = t->next;
	if (t != NULL)
		return t;
	t = calloc(1, sizeof(*t));
	if (t == NULL)
		return NULL;
	t->node = node;
	t->next = d->packs.transfers;
	return d->packs.transfers = t;
}

static void wake(struct replica *d, uint64_t ns)
{
	d->packs.wire_ns = MIN(d->packs.wire_ns, ns);
}

/* Fetching. */

static struct message_want want_of(const struct daemon_transfer *t)
{
	const struct daemon_pack_job *job = &t->in.task->job;

	return (struct message_want){
		.head = { MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_WANT },
		.ticket = t->in.ticket,
		.ring = job->ring,
		.name = job->name,
		.until = t->in.got + WINDOW_BYTES,
	};
}

static void ask(struct replica *d, struct daemon_transfer *t)
{
	const struct daemon_pack_job *job = &t->in.task->job;
	const struct message_want want = want_of(t);

	wake(d, t->in.end_ns);
	if (t->in.asked > t->in.got + WINDOW_BYTES / 2 ||
	    (job->pack != NULL && t->in.asked >= job->pack->length))
		return;
	if (d->world.wire.send(d->wire, t->node, &want, sizeof(want)) == 0)
		t->in.asked = want.until;
	else
		wake(d, d->now_ns + BUSY_NS);
}

static void end_fetch(struct replica *d, struct daemon_transfer *t,
		      bool is_whole)
{
	struct daemon_task *task = t->in.task;

	t->in.task = NULL;
	d->packs.wire_ns = 0;
	if (is_whole) {
		task->node = t->node;
		task->done(d, task);
		free_task(task);
		return;
	}
	petal_pack_close(task->job.pack);
	task->job.pack = NULL;
	task->next = d->packs.waiting;
	d->packs.waiting = task;
}

/* The transfers with a node that a task can still ask, or NULL. */
static struct daemon_transfer *
source_of(struct replica *d, const struct daemon_task *task, uint32_t node)
{
	if (node == 0 || node == d->config.self || !d->peers[node].up ||
	    d->peers[node].version == 0 ||
	    (task->asked[node / 8] >> node % 8 & 1) != 0)
		return NULL;
	return transfer_of(d, node);
}

/* Returns whether the task still waits for a source that is busy. */
static bool begin_fetch(struct replica *d, struct daemon_task *task)
{
	const unsigned listed = 2 * PETAL_LOG_MEMBERS;
	unsigned count = listed + (task->asks_all ? PETAL_WIRE_PEER_MAX : 0);
	bool waits = false;

	for (unsigned i = 0; i < count && !(i == listed && waits); i++) {
		uint32_t node = i < listed ? task->sources[i] : i - listed;
		struct daemon_transfer *t = source_of(d, task, node);

		waits |= t != NULL;
		if (t == NULL || t->in.task != NULL)
			continue;
		delist(&d->packs.waiting, task);
		task->asked[node / 8] |= (uint8_t)(1u << node % 8);
		t->in.task = task;
		/* An earlier process of this node has used other tickets. */
		d->world.random(d, &t->in.ticket, sizeof(t->in.ticket));
		t->in.end_ns = d->now_ns + SILENCE_NS;
		t->in.got = t->in.asked = 0;
		ask(d, t);
		return false;
	}
	if (waits)
		return true;
	delist(&d->packs.waiting, task);
	task->job.err = task->is_unsure || d->hang.is_hung ? -EBUSY : -ENOENT;
	task->done(d, task);
	free_task(task);
	return false;
}

static void begin_fetches(struct replica *d, bool are_urgent)
{
	for (struct daemon_task **at = &d->packs.waiting; *at != NULL;) {
		if ((*at)->is_urgent != are_urgent || begin_fetch(d, *at))
			at = &(*at)->next;
	}
}

static void end_pack(struct replica *d, struct daemon_transfer *t)
{
	const struct daemon_pack_job *job = &t->in.task->job;
	struct message_want want = want_of(t);

	want.is_damaged = !petal_pack_is_whole(job->pack, job->name);
	if (want.is_damaged)
		d->world.wire.send(d->wire, t->node, &want, sizeof(want));
	end_fetch(d, t, !want.is_damaged);
}

static bool on_piece(struct replica *d, struct daemon_transfer *t,
		     const uint8_t *bytes, uint32_t length)
{
	struct message_piece piece;
	struct daemon_pack_job *job;

	if (length < sizeof(piece))
		return false;
	memcpy(&piece, bytes, sizeof(piece));
	length -= (uint32_t)sizeof(piece);
	if (piece.bytes > PETAL_PACK_BYTES_MAX || length > piece.bytes ||
	    piece.offset > piece.bytes - length)
		return false;
	if (t->in.task == NULL || piece.ticket != t->in.ticket)
		return true;
	job = &t->in.task->job;
	if (job->pack == NULL && length > 0)
		job->pack = petal_pack_open(0, piece.bytes);
	if (job->pack == NULL || job->pack->length != piece.bytes ||
	    piece.offset != t->in.got) {
		t->in.task->is_unsure |= piece.bytes != 0;
		end_fetch(d, t, false);
		return true;
	}
	memcpy(job->pack->bytes + piece.offset, bytes + sizeof(piece), length);
	t->in.got += length;
	t->in.end_ns = d->now_ns + SILENCE_NS;
	if (t->in.got < piece.bytes)
		ask(d, t);
	else
		end_pack(d, t);
	return true;
}

/* Answering. */

static void end_answer(struct daemon_transfer *t)
{
	petal_pack_close(t->out.pack);
	t->out.pack = NULL;
	t->out.err = 0;
}

static void send_pieces(struct replica *d, struct daemon_transfer *t)
{
	struct {
		struct message_piece head;
		uint8_t bytes[PIECE_BYTES];
	} piece;
	const struct petal_pack *pack = t->out.pack;
	uint32_t total = pack == NULL ? 0 : pack->length;

	while (t->out.err != 0 || t->out.sent < MIN(t->out.until, total)) {
		uint32_t length = MIN(total - t->out.sent, PIECE_BYTES);

		piece.head = (struct message_piece){
			{ MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_PIECE },
			t->out.ticket,
			t->out.err == -EBUSY ? 1 : total,
			t->out.sent,
		};
		if (length > 0)
			memcpy(piece.bytes, pack->bytes + t->out.sent, length);
		if (d->world.wire.send(d->wire, t->node, &piece,
				       (uint32_t)sizeof(piece.head) + length) <
		    0) {
			wake(d, d->now_ns + BUSY_NS);
			return;
		}
		t->out.sent += length;
		t->out.err = 0;
	}
	if (t->out.sent == total)
		end_answer(t);
	else
		wake(d, t->out.end_ns);
}

static void answer(struct replica *d, struct daemon_transfer *t)
{
	d->world.wire.plug(d->wire, true);
	send_pieces(d, t);
	d->world.wire.plug(d->wire, false);
}

static void complain(struct daemon_transfer *t, uint64_t ring,
		     struct petal_pack_name name)
{
	t->complaint.ring = ring;
	t->complaint.name = name;
}

bool replica_pack_wire_complaint(struct replica *d, uint64_t *ret_ring,
				 struct petal_pack_name *ret_name)
{
	struct daemon_transfer *t = d->packs.transfers;

	while (t != NULL && t->complaint.ring == 0)
		t = t->next;
	if (t == NULL)
		return false;
	*ret_ring = t->complaint.ring;
	*ret_name = t->complaint.name;
	t->complaint.ring = 0;
	return true;
}

static void was_read(struct replica *d, struct daemon_task *task)
{
	struct daemon_transfer *t = transfer_of(d, task->node);

	if (t == NULL || t->out.ticket != task->ticket)
		return;
	if (replica_pack_job_lacks_resources(&task->job)) {
		t->out.err = -EBUSY;
	} else if (task->job.err < 0 || task->job.pack->length == 0) {
		t->out.err = -ENOENT;
		complain(t, task->job.ring, task->job.name);
	} else {
		t->out.pack = petal_pack_share(task->job.pack);
	}
	answer(d, t);
}

static bool on_want(struct replica *d, struct daemon_transfer *t,
		    const void *bytes, uint32_t length)
{
	const struct daemon_ring *ring;
	struct message_want want;
	struct daemon_task task = { .done = was_read, .node = t->node };

	if (length != sizeof(want))
		return false;
	memcpy(&want, bytes, sizeof(want));
	if (want.is_damaged) {
		complain(t, want.ring, want.name);
		return true;
	}
	t->out.until = want.until;
	t->out.end_ns = d->now_ns + 2 * SILENCE_NS;
	if (want.ticket == t->out.ticket) {
		answer(d, t);
		return true;
	}
	end_answer(t);
	t->out.ticket = task.ticket = want.ticket;
	t->out.sent = 0;
	ring = replica_slots_by_id(d, want.ring);
	if (ring != NULL && ring->role == DAEMON_PRIMARY)
		t->out.pack = petal_shelves_pack(&ring->primary, want.name);
	task.job = (struct daemon_pack_job){ .op = DAEMON_PACK_READ,
					     .ring = want.ring,
					     .name = want.name,
					     .length = PETAL_PACK_BYTES_MAX };
	if (t->out.pack != NULL)
		petal_pack_share(t->out.pack);
	else if (d->hang.is_hung || !replica_pack_run(d, &task))
		t->out.err = -EBUSY;
	answer(d, t);
	return true;
}

bool replica_pack_wire_heard(struct replica *d, uint32_t peer,
			     const void *bytes, uint32_t length)
{
	struct daemon_transfer *t = transfer_of(d, peer);
	struct message_head head;

	memcpy(&head, bytes, sizeof(head));
	return t == NULL ||
	       (head.type == MESSAGE_WANT ? on_want(d, t, bytes, length)
					  : on_piece(d, t, bytes, length));
}

void replica_pack_wire_step(struct replica *d)
{
	struct daemon_pack_job *job;

	while (d->packs.running != NULL &&
	       (job = d->world.packs.poll(d)) != NULL) {
		struct daemon_task *task = (struct daemon_task *)job;

		delist(&d->packs.running, task);
		task->done(d, task);
		free_task(task);
	}
	d->packs.wire_ns = PETAL_CLOCK_NEVER;
	for (struct daemon_transfer *t = d->packs.transfers; t != NULL;
	     t = t->next) {
		bool is_up = d->peers[t->node].up;

		if (t->in.task != NULL &&
		    (!is_up || d->now_ns >= t->in.end_ns)) {
			t->in.task->is_unsure |= is_up;
			/* It has not answered, and may be back before the others have. */
			if (!is_up)
				t->in.task->asked[t->node / 8] &=
					(uint8_t)~(1u << t->node % 8);
			end_fetch(d, t, false);
		}
		if (t->in.task != NULL)
			ask(d, t);
		if (!is_up || d->now_ns >= t->out.end_ns)
			end_answer(t);
		if (t->out.pack != NULL || t->out.err != 0)
			answer(d, t);
	}
	begin_fetches(d, true);
	begin_fetches(d, false);
}

static void free_list(struct daemon_task **list)
{
	while (*list != NULL) {
		struct daemon_task *task = *list;

		*list = task->next;
		free_task(task);
	}
}

void replica_pack_wire_free(struct replica *d)
{
	free_list(&d->packs.running);
	free_list(&d->packs.waiting);
	while (d->packs.transfers != NULL) {
		struct daemon_transfer *t = d->packs.transfers;

		d->packs.transfers = t->next;
		if (t->in.task != NULL)
			free_task(t->in.task);
		end_answer(t);
		free(t);
	}
}

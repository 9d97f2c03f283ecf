/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the history of "work" by the request history-read, as a client does, and compares each
 * answer with the ledger: it has exactly the next messages of that primary's log, with their bytes
 * and names. The reader follows the queue, and now and then begins again at another place.
 *
 * Each node has a second reader, which continues in that node's copy (fabric/log/tail.h). It
 * must get the same messages, and each later epoch must have them.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/private.h"

#include "fabric/protocol/backlog/history.h"

#define AGAIN_NS PETAL_MS(100)
#define PATIENCE_NS PETAL_S(2)

struct sim_tail {
	struct petal_tail tail;
	/* The last message that it has got from a log; ring 0: none. */
	uint64_t ring;
	uint32_t epoch;
	struct petal_tail_name seen;
};

static struct daemon_client *client_of(const struct sim_ring *ring,
				       struct replica *d)
{
	return &d->clients[1 + SIM_RINGS_MAX * SIM_PROGRAMS + ring->index];
}

static uint64_t number_of(const json_t *answer, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(answer, key));
}

/* A record of the log of @epoch; NULL: the log ends before it. */
static const struct sim_record *record_of(const struct sim_ring *ring,
					  uint32_t epoch, uint64_t lsn)
{
	const struct sim_epoch *at = &ring->epochs.at[epoch];

	while (lsn <= at->base.lsn)
		at = &ring->epochs.at[at->base.epoch];
	return lsn - at->base.lsn <= at->records.count
		       ? &at->records.at[lsn - at->base.lsn - 1]
		       : NULL;
}

static uint32_t put_of(const struct sim_record *record)
{
	return record->deed.queue == 0 ? record->deed.numbers[0] : 0;
}

/* A loss may take the record that has replaced a trimmed message: see audit_queue(). */
static void check_gap(const struct sim_ring *ring, uint32_t epoch,
		      uint64_t after, uint64_t lsn, uint64_t pos)
{
	const struct sim_record *record;

	for (uint64_t at = (after >> 8) + 1;
	     at < lsn && (record = record_of(ring, epoch, at)) != NULL &&
	     record->end_pos <= pos;
	     at++)
		SIM_EXPECT(ring->sim,
			   put_of(record) == 0 || ring->loss_epoch != 0 ||
				   sim_is_given_up(ring, at),
			   "the history of r%u lacks message %u", ring->index,
			   put_of(record));
}

static void check_entry(struct sim_ring *ring, uint32_t epoch,
			const struct petal_pack_entry *entry)
{
	const struct sim_record *record =
		record_of(ring, epoch, entry->name >> 8);
	uint32_t number = record != NULL ? put_of(record) : 0;
	struct sim_reader *reader = &ring->reader;

	SIM_EXPECT(ring->sim,
		   number != 0 && (entry->name & UINT8_MAX) == 0 &&
			   sim_message_is(ring, number,
					  petal_pack_payload(entry),
					  entry->length),
		   "the history of r%u has a message that nobody has put",
		   ring->index);
	SIM_EXPECT(ring->sim,
		   *(const uint64_t *)(const void *)(entry + 1) ==
			   record->stamp,
		   "message %u of r%u has another name in the history", number,
		   ring->index);
	/* Most hosts have the true time of day, so the bounds are exact. */
	SIM_EXPECT(ring->sim,
		   entry->accepted_ns >=
				   SIM_DAY_NS +
					   ring->messages.at[number].put_ns &&
			   entry->accepted_ns <=
				   SIM_DAY_NS + sim_now_ns(ring->sim),
		   "message %u of r%u has an impossible time: %" PRId64
		   " ns after its put",
		   number, ring->index,
		   (int64_t)(entry->accepted_ns - SIM_DAY_NS -
			     ring->messages.at[number].put_ns));
	if (reader->from_ns == 0)
		check_gap(ring, epoch, reader->after, entry->name >> 8,
			  UINT64_MAX);
	if (reader->count++ == 0) {
		reader->first = number;
		reader->first_ns = entry->accepted_ns;
	}
	reader->after = entry->name;
	reader->from_ns = 0;
	reader->last =
		(struct petal_tail_name){ entry->name >> 8, record->stamp, 0 };
}

static void check_tail(struct sim_ring *ring, const struct daemon_ring *slot,
		       struct sim_tail *at, uint64_t after_lsn,
		       const struct petal_tail_message *message)
{
	const struct petal_tail_name *name = &at->tail.last;
	const uint32_t epoch = slot->config.epoch;
	const struct sim_record *record = record_of(ring, epoch, name->lsn);

	SIM_EXPECT(
		ring->sim,
		record != NULL && put_of(record) != 0 &&
			name->lsn > after_lsn && name->index == 0 &&
			name->stamp == record->stamp &&
			sim_message_is(ring, put_of(record), message->bytes,
				       message->length),
		"a log of r%u gives a reader a message that its history lacks",
		ring->index);
	check_gap(ring, epoch, after_lsn << 8, name->lsn, UINT64_MAX);
	if (at->ring != slot->config.id || at->epoch != epoch)
		sim_tell(ring->sim, "  a reader of r%u reads %s log",
			 ring->index,
			 slot->role == DAEMON_PRIMARY ? "its primary's"
						      : "a backup's");
	at->ring = slot->config.id;
	at->epoch = epoch;
	at->seen = *name;
}

static void check_kept(struct sim_ring *ring, uint32_t epoch)
{
	for (uint32_t id = 1; ring->tails != NULL && id <= SIM_NODES; id++) {
		const struct sim_tail *at = &ring->tails[id];
		const struct sim_record *record;

		if (at->ring != ring->config.id || at->epoch > epoch ||
		    ring->loss_epoch != 0 ||
		    sim_is_given_up(ring, at->seen.lsn))
			continue;
		record = record_of(ring, epoch, at->seen.lsn);
		SIM_EXPECT(
			ring->sim,
			record != NULL && record->stamp == at->seen.stamp,
			"a failover of r%u has taken back what a reader of node %u has seen",
			ring->index, id);
	}
}

static void request(struct sim_node *node, struct daemon_client *client,
		    json_t *object)
{
	node->sim->local = node;
	if (!client->used)
		replica_connect(node->d, (unsigned)(client - node->d->clients),
				SIM_PROGRAMS + 2);
	node->d->now_ns = node->d->world.now_ns(node->d);
	replica_request(node->d, client, object);
	json_decref(object);
	sim_node_wake(node);
}

/* The reader goes on while its node is suspended. */
static void read_tail(struct sim_ring *ring, struct sim_node *node)
{
	struct daemon_client *client = client_of(ring, node->d) + SIM_RINGS_MAX;
	const struct daemon_ring *slot = client->tailed;
	struct sim_tail *at = &ring->tails[node->id];
	struct petal_tail_message message;
	enum petal_tail_result result;
	bool has_followed;

	if (slot == NULL || slot->config.id != ring->config.id) {
		petal_tail_leave(&at->tail);
		if (sim_node_serves(node) && sim_slot(node, ring) != NULL)
			request(node, client,
				json_pack("{s:s, s:s}", "op", "ring-tail",
					  "name", ring->config.name));
		return;
	}
	at->tail.queue = SIM_WORK;
	has_followed = at->tail.state == PETAL_TAIL_FOLLOWS;
	if (!has_followed)
		petal_tail_move(&at->tail, ring->reader.last);
	for (uint64_t lsn = at->tail.last.lsn;
	     (result = petal_tail_next(&at->tail, &slot->log, true,
				       &message)) == PETAL_TAIL_FOUND;
	     lsn = at->tail.last.lsn)
		check_tail(ring, slot, at, lsn, &message);
	if (result == PETAL_TAIL_AWAY && has_followed)
		sim_tell(ring->sim, "  a reader of r%u is lapped in a log",
			 ring->index);
}

static void read_tails(struct sim_ring *ring)
{
	if (ring->tails == NULL &&
	    (ring->tails = calloc(SIM_NODES + 1, sizeof(*ring->tails))) == NULL)
		abort();
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		if (ring->sim->nodes[id].d != NULL)
			read_tail(ring, &ring->sim->nodes[id]);
	}
}

void sim_reader_close(struct sim_ring *ring)
{
	for (uint32_t id = 1; ring->tails != NULL && id <= SIM_NODES; id++)
		petal_tail_fini(&ring->tails[id].tail);
	free(ring->tails);
}

static void read_pack(struct sim_ring *ring, uint32_t epoch,
		      const struct petal_pack *pack, const json_t *answer)
{
	const struct petal_pack_name name = {
		.row = number_of(answer, "row"),
		.number = (uint32_t)number_of(answer, "number"),
	};
	struct sim_reader *reader = &ring->reader;
	const struct petal_pack_entry *entry;
	uint32_t at = sizeof(struct petal_pack_head);
	unsigned count = reader->count;

	reader->after = number_of(answer, "after");
	reader->guess = name;
	reader->is_damaged = true;
	/* A file that was deleted since it was opened counts as damaged here. */
	for (; pack != NULL && petal_pack_entry(pack, name, at, &entry) == 0;
	     at +=
	     (uint32_t)petal_pack_entry_bytes(entry->flags, entry->length)) {
		if (entry->name > reader->after &&
		    entry->accepted_ns >= reader->from_ns)
			check_entry(ring, epoch, entry);
		reader->is_damaged = (entry->flags & PETAL_PACK_LAST) == 0;
	}
	reader->guess.number += !reader->is_damaged;
	SIM_EXPECT(ring->sim, reader->is_damaged || reader->count > count,
		   "r%u answers a read with no new message", ring->index);
}

static void act(void *arg, const void *bytes, size_t length);

static void act_after(struct sim_ring *ring, uint64_t delay_ns)
{
	sim_after(ring->sim, delay_ns, act, ring, ++ring->reader.turn);
}

bool sim_reader_answered(struct replica *d, const struct daemon_client *client,
			 const json_t *answer)
{
	struct sim_node *node = sim_node_of(d);
	size_t i = (size_t)(client - client_of(&node->sim->rings[0], d));
	int err = (int)json_integer_value(json_object_get(answer, "error"));
	const struct petal_pack *pack = node->sim->shared;
	const struct daemon_ring *slot;
	struct sim_reader *reader;
	struct sim_ring *ring;

	if (node->sim->options.service != NULL)
		return false;
	if (i >= node->sim->ring_count)
		return i - SIM_RINGS_MAX < node->sim->ring_count;
	ring = &node->sim->rings[i];
	reader = &ring->reader;
	slot = sim_slot(node, ring);
	/* A node may finish a read before it hears that the ring is deleted. */
	if (number_of(answer, "id") != reader->turn || !ring->exists)
		return true;
	reader->status = err;
	if (err == 0) {
		sim_ledger_note(ring, slot);
		check_kept(ring, slot->config.epoch);
	}
	if (err == -ERANGE) {
		sim_tell(node->sim, "  the reader of r%u is overtaken",
			 ring->index);
		reader->after = reader->count = 0;
	} else if (json_object_get(answer, "end") != NULL) {
		if (reader->from_ns == 0)
			check_gap(ring, slot->config.epoch,
				  MAX(reader->after,
				      petal_history_floor(&slot->primary, 0)),
				  UINT64_MAX, number_of(answer, "end"));
		reader->is_at_end = true;
	} else if (err == 0) {
		if (pack == NULL)
			pack = sim_packs_find(
				node, ring,
				(struct petal_pack_name){
					number_of(answer, "row"),
					(uint32_t)number_of(answer, "number"),
					0 });
		read_pack(ring, slot->config.epoch, pack, answer);
	}
	act_after(ring, err < 0 || reader->is_at_end
				? sim_dice(node->sim, AGAIN_NS)
				: PETAL_MS(1));
	return true;
}

static void ask(struct sim_ring *ring, struct sim_node *node)
{
	struct sim_reader *reader = &ring->reader;
	json_t *object =
		json_pack("{s:s, s:s, s:i, s:I, s:I, s:I, s:I, s:I, s:b}", "op",
			  "history-read", "name", ring->config.name, "queue",
			  SIM_WORK, "id", (json_int_t)reader->turn, "after",
			  (json_int_t)reader->after, "from_ns",
			  (json_int_t)reader->from_ns, "row",
			  (json_int_t)reader->guess.row, "number",
			  (json_int_t)reader->guess.number, "damaged",
			  reader->is_damaged);

	request(node, client_of(ring, node->d), object);
}

static void act(void *arg, const void *bytes, size_t length)
{
	struct sim_ring *ring = arg;
	struct sim_reader *reader = &ring->reader;
	struct sim_node *node = &ring->sim->nodes[ring->config.primary];
	bool is_there;

	(void)length;
	if (sim_word(bytes) != reader->turn || !reader->is_on)
		return;
	is_there = ring->exists && node->d != NULL && sim_node_serves(node);
	act_after(ring, is_there ? PATIENCE_NS : AGAIN_NS);
	if (reader->jumps && reader->is_at_end &&
	    sim_dice(ring->sim, 16) == 0) {
		bool by_time = sim_dice(ring->sim, 2) == 0;

		reader->after =
			by_time ? 0 : sim_dice(ring->sim, reader->after + 1);
		reader->from_ns =
			by_time ? SIM_DAY_NS + sim_dice(ring->sim,
							sim_now_ns(ring->sim))
				: 0;
	}
	reader->is_at_end = false;
	if (reader->jumps && ring->exists)
		read_tails(ring);
	if (is_there)
		ask(ring, node);
}

void sim_reader_begin(struct sim_ring *ring, uint64_t after, uint64_t from_ns)
{
	ring->reader = (struct sim_reader){ .is_on = true,
					    .after = after,
					    .from_ns = from_ns,
					    .turn = ring->reader.turn };
	act_after(ring, 0);
}

static bool has_stopped(const struct sim *sim, unsigned ring)
{
	const struct sim_reader *reader = &sim->rings[ring].reader;

	return reader->is_at_end || reader->status == -ERANGE ||
	       reader->status == -EIO || reader->status == -EINVAL ||
	       !sim->rings[ring].exists;
}

int sim_read(struct sim *sim, unsigned index, uint64_t after, uint64_t from_ns)
{
	struct sim_reader *reader = &sim->rings[index].reader;

	sim_reader_begin(&sim->rings[index], after, from_ns);
	SIM_EXPECT(sim, sim_await(sim, has_stopped, index),
		   "the reader of r%u does not reach the end", index);
	reader->is_on = false;
	return reader->is_at_end ? (int)reader->count : reader->status;
}

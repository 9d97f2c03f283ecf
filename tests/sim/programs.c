/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The programs of a ring, which use fabric/ring.h on the host of a primary, and never wait in it.
 *
 * Two producers put numbered messages into "work". After a failover they ask what became of their
 * last records, and put the missing ones again. Two workers pass each message on to "done". One
 * taker empties "done", and another one "copy". A careless program dies, stops in the middle of a
 * claim, spoils a record, or lets a lease end.
 */
#include "tests/sim/private.h"

#include "actors/trace.h"
#include "fabric/log/backpressure.h"
#include "fabric/ring/private.h"
#include "shm/mix.h"

#define PRODUCERS 2u
#define BODY_BYTES_MAX 16384u
#define RESULT_BYTES_MAX \
	15500u /* nearly the longest record of the smallest ring */
#define IDLE_NS PETAL_MS(100)

/* Messages. The number of a message decides all about it. */

static uint32_t write_body(const struct sim_ring *ring, uint32_t number,
			   uint32_t queue, uint8_t *bytes)
{
	uint64_t dice = petal_mix(number);
	uint32_t most = ring->shape.message_bytes;
	uint32_t length = 8 + (uint32_t)(dice % (dice >> 60 ? most / 4 : most));

	if (ring->shape.has_long_ones)
		length = 8 + (number % 2 == 0 ? most - 1 : most / 3);
	if (queue == SIM_DONE && ring->shape.result_percent != 0) {
		uint64_t scaled =
			8 + (uint64_t)length * ring->shape.result_percent / 100;

		length = scaled < RESULT_BYTES_MAX ? (uint32_t)scaled
						   : RESULT_BYTES_MAX;
	}
	memset(bytes, (int)(number * 7), length);
	memcpy(bytes + 4, &number, sizeof(number));
	return length;
}

bool sim_message_is(const struct sim_ring *ring, uint32_t number,
		    const void *bytes, uint32_t length)
{
	uint8_t body[BODY_BYTES_MAX];

	return write_body(ring, number, SIM_WORK, body) == length &&
	       memcmp(body, bytes, length) == 0;
}

uint64_t sim_message_delay_ns(const struct sim_ring *ring, uint32_t number,
			      uint32_t queue)
{
	if (queue == SIM_DONE && ring->shape.delays_results)
		return number % 2 * (petal_mix(number) % ring->shape.delay_ns);
	if (queue == SIM_DONE)
		return number % 29 == 0 ? ring->shape.delay_ns / 8 : 0;
	if (ring->shape.delays_all && number % 8 != 1)
		return ring->shape.delay_ns -
		       petal_mix(number) % (ring->shape.delay_ns / 2 + 1);
	return number % 16 == 0 ? ring->shape.delay_ns : 0;
}

bool sim_message_expires(const struct sim_ring *ring, uint32_t number,
			 uint32_t queue)
{
	return ring->shape.delay_ns != 0 &&
	       number % (queue == SIM_DONE ? 11 : 8) == 3;
}

uint64_t sim_message_key(const struct sim_ring *ring, uint32_t number)
{
	if (ring->shape.keys != 0)
		return number % 8 == 0 ? 0
				       : 1 + (petal_mix(number) >> 8) %
							 ring->shape.keys;
	return ring->shape.delay_ns != 0 && number % 3 == 0 ? number % 4 : 0;
}

static bool is_traced(const struct sim_ring *ring, uint32_t number)
{
	return ring->shape.delay_ns != 0 && number % 5 == 0;
}

static struct petal_output output_of(const struct sim_ring *ring,
				     uint32_t number, uint32_t queue,
				     uint8_t *bytes)
{
	return (struct petal_output){
		.queue = queue,
		.length = write_body(ring, number, queue, bytes),
		.bytes = bytes,
		.after_ns = sim_message_delay_ns(ring, number, queue),
		.expires_ns = sim_message_expires(ring, number, queue)
				      ? SIM_LEASE_NS
				      : 0,
		.key = queue == SIM_DONE ? sim_message_key(ring, number) : 0,
		.id = queue == SIM_WORK && ring->shape.has_ids ? number : 0,
	};
}

/* Openings. */

static struct daemon_client *client_of(const struct sim_program *p)
{
	return &p->node->d
			->clients[1 + p->ring->index * SIM_PROGRAMS + p->index];
}

static bool has_node(const struct sim_program *p)
{
	return p->node->d != NULL && p->node->life == p->life &&
	       p->node->stage <= SIM_DRAINS;
}

static bool always_polls(const struct sim_program *p)
{
	return p->node->d->config.poll_us == PETAL_CONFIG_POLL_ALWAYS;
}

static int64_t answered(const struct sim *sim, const char *key)
{
	return json_integer_value(json_object_get(sim->answer, key));
}

static int ask(struct sim_program *p, json_t *request)
{
	struct replica *d = p->node->d;

	d->now_ns = d->world.now_ns(d);
	replica_request(d, client_of(p), request);
	json_decref(request);
	return (int)answered(p->ring->sim, "error");
}

static void leave(struct sim_program *p)
{
	if (p->node == NULL)
		return;
	if (has_node(p)) {
		sim_pause_bury(p->node, client_of(p));
		sim_node_wake(p->node);
	}
	ring_copies_close(&p->handle);
	petal_log_close(&p->handle.log);
	p->node = NULL;
	p->held_count = 0;
	p->handle.claimed = false;
}

/* A program may also find a primary that does not know of its successor. */
static void find(struct sim_program *p)
{
	struct sim_ring *ring = p->ring;
	struct sim *sim = ring->sim;
	struct sim_node *node =
		&sim->nodes[sim->is_careless && sim_dice(sim, 2) == 0
				    ? ring->config.members[sim_dice(sim, 3)]
				    : ring->config.primary];
	const struct daemon_ring *slot = sim_slot(node, ring);
	struct petal_ring *handle = &p->handle;

	if (slot == NULL || slot->role != DAEMON_PRIMARY ||
	    slot->config.recovering || !sim_node_serves(node))
		return;
	sim->local = p->node = node;
	p->life = node->life;
	replica_connect(node->d, (unsigned)(client_of(p) - node->d->clients),
			(int)p->index + 2);
	if (ask(p, json_pack("{s:s, s:s, s:b, s:b, s:b}", "op", "ring-open",
			     "name", ring->config.name, "resizes",
			     !ring->shape.is_fixed, "shards", 1, "front",
			     ring->shape.is_remote)) < 0) {
		replica_bury(node->d, client_of(p));
		p->node = NULL;
		return;
	}
	*handle = (struct petal_ring){
		.owner = (uint32_t)answered(sim, "owner"),
		.session = (uint64_t)answered(sim, "session"),
		.loss_epoch = (uint32_t)answered(sim, "loss_epoch"),
		.degraded_epoch = (uint32_t)answered(sim, "degraded_epoch"),
		.bell_fd = -1,
	};
	assert_ok(petal_log_attach(slot->log.segment.fd, handle->owner,
				   &handle->log));
	handle->shown = handle->log.segment;
	/* The programs of other rings read in place, as if they had no memory for copies. */
	if (ring->shape.result_percent != 0)
		ring_copies_open(handle);
	p->opening = ring->openings.count;
	SIM_PUSH(ring->openings)->session = handle->session;
}

static void note_deed(struct sim_program *p, struct sim_deed deed)
{
	deed.published_ns = sim_now_ns(p->ring->sim);
	*SIM_PUSH(p->ring->openings.at[p->opening].deeds) = deed;
}

static bool slips(struct sim_program *p, uint64_t once_in)
{
	return p->ring->sim->is_careless &&
	       sim_dice(p->ring->sim, once_in) == 0;
}

/* Producers. */

/* Return: 0 with the end of the record; 1: it is not decided; or an error of the request. */
static int ask_outcome(struct sim_program *p, struct sim_put *put)
{
	struct sim_ring *ring = p->ring;
	int err;

	if (p->node->is_suspended)
		return 1;
	err = ask(p, json_pack("{s:s, s:s, s:I, s:I}", "op", "outcome", "name",
			       ring->config.name, "session",
			       (json_int_t)put->session, "sequence",
			       (json_int_t)put->ticket.sequence));
	SIM_EXPECT(ring->sim,
		   err != -ENODATA ||
			   ring->cold_epoch >
				   PETAL_SESSION_EPOCH(put->session) ||
			   ring->openings.count > PETAL_SESSIONS_MAX,
		   "I13: r%u has forgotten what became of message %u",
		   ring->index, put->number);
	if (err < 0)
		return err == -PETAL_ENOTPRIMARY ? 1 : err;
	if (!json_is_true(json_object_get(ring->sim->answer, "decided")))
		return 1;
	SIM_EXPECT(ring->sim,
		   sim_ledger_has(ring, PETAL_SESSION_EPOCH(p->handle.session),
				  put->session, put->ticket.sequence),
		   "I13: r%u lacks message %u, and says that it has it",
		   ring->index, put->number);
	put->found_by = p->handle.session;
	put->ticket.end_pos = (uint64_t)answered(ring->sim, "pos");
	return 0;
}

/* Return: whether the producer is finished with the message. */
static bool settle(struct sim_program *p, struct sim_put *put)
{
	struct petal_ring *handle = &p->handle;
	enum petal_level level = ring_awaited(handle, put->level);
	uint64_t lsn;
	int outcome = 0;

	/* petal_producer_outcome(): a later loss may take the answer "missing" with it. */
	if (put->session == 0 && handle->loss_epoch > put->missed_epoch)
		put->session = put->missed_session;
	if (put->session == 0)
		return false;
	if (put->session == handle->session)
		outcome =
			petal_ring_outcome(handle, put->ticket.sequence, &lsn);
	else if (put->found_by != handle->session)
		outcome = ask_outcome(p, put);
	if (outcome == -ENODATA)
		return true;
	if (outcome < 0) {
		put->missed_session = outcome == -ENOENT ? put->session : 0;
		put->missed_epoch = handle->log.geometry.epoch;
		put->session = put->found_by = 0;
	}
	/* The primary has to see that a call needs all its members. */
	if (outcome == 0 &&
	    (level == PETAL_LEVEL_MEM3 || level == PETAL_LEVEL_DISK3))
		petal_store(&handle->log.owners[handle->owner].wait,
			    petal_log_wait(put->ticket.end_pos, level),
			    PETAL_RELAXED);
	if (outcome != 0 || (level != PETAL_LEVEL_NONE &&
			     petal_load(&handle->log.marks->level_pos[level],
					PETAL_RELAXED) < put->ticket.end_pos))
		return false;
	p->ring->messages.at[put->number].is_answered = level >=
							PETAL_LEVEL_MEM2;
	return true;
}

static int put_whole(struct sim_program *p, uint32_t number,
		     struct petal_ring_ticket *ret_ticket)
{
	uint8_t bytes[BODY_BYTES_MAX];
	struct petal_output output =
		output_of(p->ring, number, SIM_WORK, bytes);
	struct petal_trace trace;

	petal_trace_begin(number, number, &trace);
	output.has_span = true;
	output.trace = is_traced(p->ring, number) ? &trace : NULL;
	return petal_ring_put(&p->handle, &output, 0, ret_ticket);
}

/* A careless producer fills a claim in one act, and publishes it in another. */
static int put_slowly(struct sim_program *p, struct sim_put *put)
{
	uint8_t bytes[BODY_BYTES_MAX];
	uint32_t length = write_body(p->ring, put->number, SIM_WORK, bytes);
	int err;

	if (!p->handle.claimed) {
		if (petal_ring_claim(&p->handle, SIM_WORK, length, 0,
				     &p->claim) == 0)
			memcpy(p->claim.payload, bytes, length);
		p->claimed = put->number;
		return -EAGAIN;
	}
	if (p->claimed != put->number || slips(p, 8)) {
		petal_ring_abort(&p->handle, &p->claim);
		return -EAGAIN;
	}
	err = petal_ring_commit(&p->handle, &p->claim, &put->ticket);
	/* The primary has to refuse a record whose checksum is wrong. */
	if (err == 0 && slips(p, 8))
		*(uint8_t *)p->claim.payload ^= 1;
	return err;
}

/* Whether the primary has known for a while that its own journal has no room for new work. */
static bool is_overfull(const struct sim_program *p)
{
	const struct sim_node *node = p->node;
	const struct daemon_ring *slot = sim_slot(node, p->ring);

	return slot != NULL && slot->role == DAEMON_PRIMARY &&
	       slot->config.epoch == p->handle.log.geometry.epoch &&
	       !slot->primary.replication.journal_frozen &&
	       !slot->primary.halted &&
	       node->looked_ns > node->roomy_ns + PETAL_MS(200) &&
	       slot->primary.accepted.pos - slot->primary.trim_pos >
		       PETAL_LOG_DATA_BYTES_MIN;
}

static bool send_one(struct sim_program *p, struct sim_put *put)
{
	const struct sim_shape *shape = &p->ring->shape;
	bool is_plain = !shape->has_ids && shape->delay_ns == 0;
	bool had_claim = p->handle.claimed;

	p->handle.waits_for = put->level;
	if ((p->handle.claimed || (is_plain && slips(p, 16))
		     ? put_slowly(p, put)
		     : put_whole(p, put->number, &put->ticket)) < 0)
		return false;
	SIM_EXPECT(p->ring->sim, had_claim || !is_overfull(p),
		   "r%u takes a new message, although its journal is overfull",
		   p->ring->index);
	put->session = p->handle.session;
	note_deed(p, (struct sim_deed){ .numbers = { put->number } });
	return true;
}

/* Puts a message again that the ring has, as a producer does that has lost the answer. */
static void repeat(struct sim_program *p)
{
	struct sim_ring *ring = p->ring;
	uint32_t back = (uint32_t)sim_dice(ring->sim, 3);
	uint32_t number = ring->last_put - back;
	struct petal_ring_ticket ticket;

	if (back < ring->last_put && put_whole(p, number, &ticket) == 0)
		note_deed(p, (struct sim_deed){ .numbers = { number },
						.is_repeated = true });
}

static bool produce(struct sim_program *p)
{
	struct sim_ring *ring = p->ring;
	unsigned left = 0, burst = 1 + (unsigned)sim_dice(ring->sim, 4);
	bool works = false, is_sure = true;

	if (slips(p, 16))
		burst = SIM_WINDOW;
	if (ring->shape.has_ids &&
	    (p->handle.sequence == 0 || sim_dice(ring->sim, 8) == 0))
		repeat(p);
	for (unsigned i = 0; i < p->put_count; i++) {
		struct sim_put *put = &p->puts[i];

		if (is_sure && settle(p, put)) {
			works = true;
			continue;
		}
		/* Nothing new is put while an earlier record is in doubt. */
		is_sure &= put->session == 0 ||
			   put->session == p->handle.session ||
			   put->found_by == p->handle.session;
		p->puts[left++] = *put;
	}
	p->put_count = left;
	for (; burst > 0 && p->wanted > 0 && p->put_count < SIM_WINDOW;
	     burst--) {
		p->puts[p->put_count++] = (struct sim_put){
			.number = (uint32_t)ring->messages.count,
			.level = p->level,
		};
		SIM_PUSH(ring->messages)->put_ns = sim_now_ns(ring->sim);
		p->wanted--;
	}
	for (unsigned i = 0; is_sure && i < p->put_count; i++) {
		if (p->puts[i].session != 0)
			continue;
		if (!send_one(p, &p->puts[i]))
			break;
		works = true;
	}

	return works;
}

/* Takers. */

static uint32_t read_body(struct sim_program *p, const struct petal_message *m)
{
	struct sim_ring *ring = p->ring;
	uint8_t bytes[BODY_BYTES_MAX];
	struct petal_trace trace;
	uint32_t number = 0;
	bool has_trace;

	if (m->length >= 8)
		memcpy(&number, (const uint8_t *)m->bytes + 4, sizeof(number));
	SIM_EXPECT(ring->sim,
		   number > 0 && number < ring->messages.count &&
			   write_body(ring, number, p->queue, bytes) ==
				   m->length &&
			   memcmp(bytes, m->bytes, m->length) == 0,
		   "r%u hands out a message that nobody has put", ring->index);
	SIM_EXPECT(ring->sim,
		   sim_now_ns(ring->sim) + PETAL_MS(1) >=
			   ring->messages.at[number].put_ns +
				   sim_message_delay_ns(ring, number, p->queue),
		   "r%u hands out message %u before its time", ring->index,
		   number);
	has_trace = p->queue != SIM_DONE && is_traced(ring, number);
	petal_trace_begin(number, number, &trace);
	SIM_EXPECT(ring->sim,
		   has_trace ? m->trace != NULL && memcmp(m->trace, &trace,
							  sizeof(trace)) == 0
			     : m->trace == NULL,
		   "message %u of r%u has another trace", number, ring->index);
	SIM_EXPECT(ring->sim,
		   m->pos < petal_load(&p->handle.log.marks
						->level_pos[PETAL_LEVEL_MEM2],
				       PETAL_RELAXED),
		   "I12: r%u hands out message %u before it is at mem2",
		   ring->index, number);
	return number;
}

static void note_delay(struct sim_ring *ring, uint32_t number, uint64_t for_ns)
{
	ring->messages.at[number].due_ns =
		for_ns == 0 ? 0 : sim_now_ns(ring->sim) + for_ns;
}

static void note_lateness(struct sim_ring *ring, uint32_t number)
{
	uint64_t due_ns = ring->messages.at[number].due_ns;

	if (due_ns != 0 && sim_message_key(ring, number) == 0 &&
	    sim_now_ns(ring->sim) > due_ns + ring->latest_ns)
		ring->latest_ns = sim_now_ns(ring->sim) - due_ns;
	note_delay(ring, number, 0);
}

static void drop_held(struct sim_program *p, unsigned count)
{
	p->held_count -= count;
	memmove(p->held, p->held + count, p->held_count * sizeof(p->held[0]));
	memmove(p->numbers, p->numbers + count,
		p->held_count * sizeof(p->numbers[0]));
}

/* A message that its consumer cannot handle yet blocks the later messages of its key. */
static bool is_stuck(const struct sim_program *p, uint32_t number)
{
	const struct sim_ring *ring = p->ring;
	uint64_t key = sim_message_key(ring, number);
	uint32_t one_in =
		ring->shape.stuck_one_in != 0 ? ring->shape.stuck_one_in : 96;
	uint64_t for_ns = number % one_in == 9 ? ring->shape.stuck_ns : 0;

	/* These keys become free one by one, and some only after many others have come and gone. */
	if (ring->shape.keys != 0)
		for_ns = ring->shape.stuck_ns / 7 * (key % 8);
	return p->queue == SIM_DONE &&
	       sim_now_ns(ring->sim) <
		       ring->messages.at[number].put_ns + for_ns;
}

static bool finish(struct sim_program *p)
{
	unsigned count =
		p->held_count > 1 ? 1 + (unsigned)sim_dice(p->ring->sim, 2) : 1;
	struct sim_deed deed = { .queue = (uint8_t)p->queue };
	uint8_t bytes[2][BODY_BYTES_MAX];
	struct petal_output outputs[2];
	struct petal_ring_ticket ticket;
	struct petal_message first = p->held[0];
	int err;

	if (count == 2 &&
	    (p->ring->shape.keys != 0 || p->ring->shape.stuck_one_in != 0) &&
	    is_stuck(p, p->numbers[1]))
		count = 1;
	for (unsigned i = 0; i < count; i++) {
		deed.numbers[i] = p->numbers[i];
		outputs[i] =
			output_of(p->ring, p->numbers[i], SIM_DONE, bytes[i]);
	}
	if (count == 2 && p->queue == SIM_WORK &&
	    outputs[0].length + outputs[1].length >
		    petal_ring_length_max(&p->handle))
		deed.numbers[--count] = 0;
	err = petal_ring_pass(&p->handle, p->held, count, outputs,
			      p->queue == SIM_WORK ? count : 0, 0, &ticket);
	if (err == 0)
		note_deed(p, deed);
	for (unsigned i = 0; err == 0 && p->queue == SIM_WORK && i < count; i++)
		note_delay(p->ring, p->numbers[i], outputs[i].after_ns);
	p->ring->finished += err == 0;
	drop_held(p, err == 0 ? count : 1);
	/* There may be room only for another one of its messages. */
	if (err == -EAGAIN) {
		p->numbers[p->held_count] = deed.numbers[0];
		p->held[p->held_count++] = first;
	}
	return err == 0;
}

static bool consume(struct sim_program *p)
{
	uint64_t now_ns = sim_now_ns(p->ring->sim);
	bool works = false;

	while (p->held_count < SIM_HELD &&
	       petal_ring_take(&p->handle, p->queue, 0,
			       &p->held[p->held_count]) == 0) {
		p->numbers[p->held_count] =
			read_body(p, &p->held[p->held_count]);
		if (p->queue == SIM_DONE)
			note_lateness(p->ring, p->numbers[p->held_count]);
		p->held_count++;
	}
	/* A taker that has found damage rings the bell, too. */
	works = petal_load(&p->handle.log.marks->is_damaged, PETAL_RELAXED);
	if (p->held_count > 0 && slips(p, 16)) {
		uint64_t how = sim_dice(p->ring->sim, 4);

		if (how == 0)
			petal_ring_extend(&p->handle, p->held,
					  2 * SIM_LEASE_NS);
		else if (how < 3)
			petal_ring_release(&p->handle, p->held,
					   (how - 1) * SIM_LEASE_NS, 0);
		drop_held(p, 1);
		return true;
	}
	while (p->held_count > 0 && now_ns >= p->busy_ns) {
		if (is_stuck(p, p->numbers[0])) {
			uint64_t retry_ns = p->ring->shape.retry_ns;

			retry_ns = retry_ns != 0 ? retry_ns : SIM_LEASE_NS;
			petal_ring_release(&p->handle, p->held, retry_ns, 0);
			note_delay(p->ring, p->numbers[0], retry_ns);
			drop_held(p, 1);
		} else if (!finish(p)) {
			break;
		}
		works = true;
		if (p->queue == SIM_DONE)
			p->busy_ns = now_ns + p->ring->shape.consumer_ns;
	}
	return works;
}

/* Acts. */

static bool has_work(const struct sim_program *p)
{
	const struct sim_ring *ring = p->ring;

	if (p->queue == 0)
		return ring->exists && p->wanted + p->put_count > 0;
	return ring->exists && ring->takes &&
	       (p->queue != SIM_COPY || ring->shape.is_followed);
}

static void act(void *arg, const void *bytes, size_t length)
{
	struct sim_program *p = arg;
	struct sim *sim = p->ring->sim;
	uint64_t pause_ns;
	bool works = false, rings;

	(void)bytes;
	(void)length;
	p->is_awake = has_work(p);
	if (p->node != NULL && (!p->is_awake || !has_node(p) || slips(p, 400) ||
				(p->handle.claimed && slips(p, 8)) ||
				petal_load(&p->handle.log.marks->state,
					   PETAL_RELAXED) != PETAL_LOG_OPEN))
		leave(p);
	if (!p->is_awake)
		return;
	if (p->node == NULL)
		find(p);
	if (p->node != NULL) {
		const struct daemon_ring *slot = sim_slot(p->node, p->ring);
		struct petal_u32 *bell =
			&p->handle.log.marks->node_bell.sequence;
		uint32_t rung = petal_load(bell, PETAL_RELAXED);
		bool always = always_polls(p);

		sim->local = p->node;
		works = p->queue == 0 ? produce(p) : consume(p);
		/* A client asks like this for a long message, and may give it up. */
		if (p->ring->shape.grows && slips(p, 500))
			works |= petal_size_ask(&p->handle.log,
						sim_dice(sim, 64 << 10));
		/* Only the bell tells a sleeping ring of a record. */
		rings = works || petal_load(bell, PETAL_RELAXED) != rung ||
			(p->queue != 0 &&
			 petal_room_has_more(&p->handle.log, p->queue));
		/* Such a node has to find records by itself. */
		if (always)
			rings = petal_load(bell, PETAL_RELAXED) != rung;
		if (rings && slot != NULL)
			sim_pause_rang(p->node,
				       (unsigned)(slot - p->node->d->rings));
		if (rings || (!always && p->held_count + p->put_count > 0))
			sim_node_wake(p->node);
	}
	p->idle = works ? 0 : p->idle + (p->idle < 16);
	pause_ns = p->ring->pace_ns << p->idle;
	if (pause_ns > IDLE_NS + p->ring->pace_ns)
		pause_ns = IDLE_NS + p->ring->pace_ns;
	if (p->handle.claimed && slips(p, 16))
		pause_ns = PETAL_S(3);
	sim_after(sim, 1 + sim_dice(sim, pause_ns), act, p, 0);
	sim->steps++;
}

void sim_programs_wake(struct sim_ring *ring)
{
	/* An operator may have added the group. */
	ring->shape.is_followed |= ring->config.queue_count >= SIM_COPY &&
				   ring->config.queues[SIM_COPY - 1].follows !=
					   0;
	for (unsigned i = 0; i < SIM_PROGRAMS; i++) {
		struct sim_program *p = &ring->programs[i];

		if (p->is_awake || !has_work(p))
			continue;
		p->is_awake = true;
		sim_after(ring->sim, 0, act, p, 0);
	}
}

void sim_programs_open(struct sim_ring *ring)
{
	static const uint32_t queues[SIM_PROGRAMS] = { 0,        0,
						       SIM_WORK, SIM_WORK,
						       SIM_DONE, SIM_COPY };

	assert_in_range(ring->shape.message_bytes, 4, BODY_BYTES_MAX - 8);
	ring->pace_ns = PETAL_MS(1);
	SIM_PUSH(ring->messages)->put_ns = 0; /* no message has the number 0 */
	for (unsigned i = 0; i < SIM_PROGRAMS; i++)
		ring->programs[i] = (struct sim_program){ .ring = ring,
							  .index = i,
							  .queue = queues[i] };
}

void sim_programs_close(struct sim_ring *ring)
{
	for (unsigned i = 0; i < SIM_PROGRAMS; i++)
		leave(&ring->programs[i]);
}

/* For scenes. */

struct petal_ring *sim_program_handle(struct sim_program *p)
{
	if (p->node != NULL &&
	    (!has_node(p) || petal_load(&p->handle.log.marks->state,
					PETAL_RELAXED) != PETAL_LOG_OPEN))
		leave(p);
	if (p->node == NULL)
		find(p);
	if (p->node == NULL)
		return NULL;
	p->ring->sim->local = p->node;
	return &p->handle;
}

void sim_program_acted(struct sim_program *p, bool has_published)
{
	const struct daemon_ring *slot = sim_slot(p->node, p->ring);

	if (has_published)
		note_deed(p, (struct sim_deed){ 0 });
	if (has_published && always_polls(p))
		return;
	if (slot != NULL)
		sim_pause_rang(p->node, (unsigned)(slot - p->node->d->rings));
	sim_node_wake(p->node);
}

void sim_offer(struct sim *sim, unsigned ring, unsigned count,
	       enum petal_level level)
{
	struct sim_program *p = &sim->rings[ring].programs[0];

	p->wanted += count;
	p->level = level;
	sim_programs_wake(p->ring);
}

unsigned sim_unanswered(const struct sim *sim, unsigned ring)
{
	const struct sim_program *p = sim->rings[ring].programs;
	unsigned count = 0;

	for (unsigned i = 0; i < PRODUCERS; i++)
		count += p[i].wanted + p[i].put_count;
	return count;
}

static bool is_answered(const struct sim *sim, unsigned ring)
{
	return sim_unanswered(sim, ring) == 0;
}

void sim_put(struct sim *sim, unsigned ring, unsigned count,
	     enum petal_level level)
{
	sim_offer(sim, ring, count, level);
	SIM_EXPECT(sim, sim_await(sim, is_answered, ring),
		   "%u messages of r%u get no answer",
		   sim_unanswered(sim, ring), ring);
	sim_programs_close(&sim->rings[ring]);
}

static bool is_empty(const struct sim *sim, unsigned index)
{
	const struct daemon_ring *slot = sim_slot(
		&sim->nodes[sim_primary(sim, index)], &sim->rings[index]);
	uint64_t tail = slot == NULL ? 0 : petal_mpsc_tail(&slot->log.ring);

	if (slot == NULL || !is_answered(sim, index))
		return false;
	for (uint32_t i = 0; i < slot->config.queue_count; i++) {
		struct petal_queue_counts counts;

		if (!petal_log_is_given(&slot->log, i + 1, tail) ||
		    petal_load(&slot->log.marks->aside[i], PETAL_RELAXED) != 0)
			return false;
		petal_queue_counts(&slot->log.queues[i], &counts);
		if (counts.enqueued != counts.done)
			return false;
	}
	return true;
}

bool sim_programs_drain(struct sim_ring *ring)
{
	uint64_t finished;

	ring->takes = true;
	sim_programs_wake(ring);
	/* A deep backlog takes as long as its consumers need. */
	do {
		finished = ring->finished;
		if (sim_await(ring->sim, is_empty, ring->index))
			return true;
	} while (ring->sim->options.spills && ring->finished > finished + 100 &&
		 ring->finished < 8 * ring->messages.count);
	return false;
}

/* Compaction makes room for short messages, unless their consumers read them in place. */
static void check_size(struct sim *sim, const struct sim_ring *ring)
{
	uint64_t percent = ring->shape.result_percent;
	uint64_t longest = ring->shape.message_bytes *
			   (percent < 100 ? 100 : percent) / 100;
	char line[64];

	snprintf(line, sizeof(line), "'r%u' has no room for its consumers",
		 ring->index);
	SIM_EXPECT(sim,
		   percent == 0 || longest > PETAL_LOG_DATA_BYTES_MIN / 12 ||
			   sim_marks(sim, line) == 0,
		   "short messages have jammed r%u", ring->index);
}

unsigned sim_take(struct sim *sim, unsigned index)
{
	struct sim_ring *ring = &sim->rings[index];

	SIM_EXPECT(sim, sim_programs_drain(ring),
		   "ring r%u does not drain: %u messages have no answer", index,
		   sim_unanswered(sim, index));
	check_size(sim, ring);
	ring->takes = false;
	sim_programs_close(ring);
	return sim_ledger_audit(ring);
}

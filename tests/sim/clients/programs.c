/* SPDX-License-Identifier: Apache-2.0 */
/* The users of fabric/client.h. Each is a process, and shows all its answers to the judge. */
#include "tests/sim/clients/private.h"

#include "fabric/client/core/confirm.h"
#include "fabric/client/local/loan.h"

#define WINDOW 48u /* puts of a producer in flight */
#define BATCH 3u   /* messages of a put */

struct put {
	struct petal_client_call call; /* first */
	uint64_t begun_ns;             /* 0: the struct is free */
	bool is_cancelled;
	uint32_t loan_epoch; /* in which it was written in the ring; 0: it was not */
	void *own_bytes[BATCH];
	struct item *items[BATCH];
	struct petal_output outputs[BATCH];
};

struct program programs[PROGRAMS];

static uint32_t number_of(enum queue queue)
{
	return 1 + queue % 2;
}

static bool slips(const struct program *p, unsigned once_in)
{
	return p->is_careless && os_dice(once_in) == 0;
}

/* Whether the programs of this history use loans and views. */
static bool works_in_place(void)
{
	return sim_current->options.seed % 4 >= 2;
}

static void rest(const struct program *p)
{
	os_sleep(os_dice(p->pause_ns + 1));
}

static struct petal_client_call call_of(struct program *p,
					enum petal_client_verb verb)
{
	return (struct petal_client_call){
		.size = sizeof(struct petal_client_call),
		.verb = verb,
		.deadline_ns = petal_clock_now_ns() + p->timeout_ns,
		.context = p,
	};
}

static void note_end(struct program *p, const struct petal_client_call *call,
		     uint64_t begun_ns)
{
	if (call->result < 0)
		TRACE(p, "verb %d ends with %d: %s", call->verb, call->result,
		      petal_client_why(p->client));
	judge_call(p, call, begun_ns);
	if (call->result == -ESTALE ||
	    call->result >= (call->verb == PETAL_CLIENT_TAKE)) {
		p->waits_ns = 0;
		p->served_ns = begun_ns;
	}
}

static int run(struct program *p, struct petal_client_call *call)
{
	uint64_t begun_ns = os_now_ns();

	if (p->waits_ns == 0)
		p->waits_ns = begun_ns;
	call->result = petal_client_run(p->client, call);
	note_end(p, call, begun_ns);
	return call->result;
}

/* The id of a message without a key chooses its shard. */
static bool has_id(const struct item *item)
{
	return sharding.is_on && sim_current->rings[0].shape.has_ids &&
	       item->queue == JOBS && item->number % 2 == 0;
}

/* free() the bytes. */
static struct petal_output output_of(const struct item *item)
{
	uint8_t *bytes = os_zeros(item->length);

	judge_body(item, bytes);
	return (struct petal_output){ .queue = number_of(item->queue),
				      .length = item->length,
				      .bytes = bytes,
				      .key = item->key,
				      .id = has_id(item) ? item->number : 0 };
}

/* Producers. */

static void on_put(struct petal_client_call *call)
{
	struct put *put = (struct put *)call;
	struct program *p = call->context;

	note_end(p, call, put->begun_ns);
	judge((call->result != -ETIMEDOUT && call->result != -EAGAIN) ||
		      put->is_cancelled ||
		      petal_clock_now_ns() >= call->deadline_ns,
	      "deadline", "%s gives message %u up before its deadline", p->name,
	      put->items[0]->number);
	for (unsigned i = 0; i < call->output_count; i++) {
		TRACE(p, "has put message %u: %d, lsn %" PRIu64,
		      put->items[i]->number, call->result, call->lsn);
		judge_put(put->items[i], call, i);
		free(put->own_bytes[i]);
	}
	met->moved_loans += put->loan_epoch != 0 &&
			    put->loan_epoch != client_ring(p->client)->epoch;
	*put = (struct put){ 0 };
}

/* A careless producer goes on with its other calls meanwhile, at times beyond stall_ms. */
static void lend(struct program *p, struct put *put)
{
	uint64_t until_ns = petal_clock_now_ns();
	void *bytes;

	assert_ok(petal_client_loan(p->client, &put->outputs[0], &bytes));
	if (client_loan_is_in_ring(p->client)) {
		met->loans++;
		put->loan_epoch = client_ring(p->client)->epoch;
		if (slips(p, 8))
			until_ns += os_dice(PETAL_MS(slips(p, 4) ? 2000 : 50));
	}
	while (petal_clock_now_ns() < until_ns)
		petal_client_step(p->client, until_ns);
	judge_body(put->items[0], bytes);
	put->outputs[0].bytes = bytes;
}

static void begin_put(struct program *p, struct put *put)
{
	unsigned count = p->wanted >= BATCH && slips(p, 4) ? BATCH : 1;

	for (unsigned i = 0; i < count; i++) {
		put->items[i] = judge_item(
			p, p->queue,
			p->queue == JOBS
				? os_dice(sharding.is_on ? SHARD_KEYS : KEYS)
				: p->queue == TASKS && p->delay_ns == 0,
			BODY_BYTES_MIN + p->least_bytes +
				(uint32_t)os_dice(slips(p, 8) ? 2000 : 8));
		put->outputs[i] = output_of(put->items[i]);
		put->outputs[i].after_ns = p->delay_ns;
		put->own_bytes[i] = (void *)put->outputs[i].bytes;
		TRACE(p, "puts message %u, key %" PRIu64, put->items[i]->number,
		      put->items[i]->key);
	}
	/* The history may end the work during the wait of a loan. */
	p->wanted -= count;
	if (count == 1 && works_in_place())
		lend(p, put);
	put->begun_ns = os_now_ns();
	put->call = call_of(p, PETAL_CLIENT_FORWARD);
	put->call.outputs = put->outputs;
	put->call.output_count = count;
	put->call.level = slips(p, 8) ? PETAL_LEVEL_DISK2 : PETAL_LEVEL_NONE;
	put->call.done = on_put;
	if (p->is_careless && p->burst == 0 && !client_has_calls(p->client) &&
	    sim_current->options.seed % 4 == 1)
		petal_client_run(p->client, &put->call);
	else
		assert_ok(petal_client_start(p->client, &put->call));
	p->burst -= p->burst > 0;
}

void program_produce(struct program *p)
{
	struct put puts[WINDOW] = { 0 };
	uint64_t next_ns = 0;

	for (;;) {
		struct put *unused = NULL, *used = NULL;

		for (unsigned i = 0; i < WINDOW; i++)
			*(puts[i].begun_ns == 0 ? &unused : &used) = &puts[i];
		if (used == NULL && p->wanted == 0)
			break;
		if (used != NULL && slips(p, 64)) {
			used->is_cancelled = true;
			petal_client_cancel(p->client, &used->call);
		}
		if (unused == NULL || p->wanted == 0) {
			petal_client_step(p->client, PETAL_CLOCK_NEVER);
		} else if (p->burst == 0 && petal_clock_now_ns() < next_ns) {
			petal_client_step(p->client, next_ns);
		} else {
			begin_put(p, unused);
			next_ns =
				petal_clock_now_ns() + os_dice(p->pause_ns + 1);
		}
	}
	p->is_ending = true;
}

/* Consumers. */

struct take {
	struct petal_client_call call; /* first */
	uint64_t begun_ns, cut_off_ns;
	bool has_ended;
};

static void on_take(struct petal_client_call *call)
{
	struct take *take = (struct take *)call;
	struct program *p = call->context;
	static uint64_t batches;

	take->has_ended = true;
	batches++;
	for (int i = 0; i < call->result; i++) {
		struct lease lease = { .receipt = call->messages[i]->receipt,
				       .until_ns = take->begun_ns + p->lease_ns,
				       .cut_off_ns = take->cut_off_ns,
				       .batch = p->takes_batches ? batches
								 : 0 };

		if ((call->flags & PETAL_CLIENT_VIEW) != 0)
			lease.view = call->messages[i];
		if (lease.view != NULL &&
		    petal_client_view_check(lease.view) < 0) {
			client_release_later(p->client, call, &lease.receipt,
					     PETAL_CLOCK_NEVER);
			petal_client_view_close(lease.view);
			continue;
		}
		lease.redelivered = call->messages[i]->redelivered;
		judge_delivery(p, &lease, call->messages[i], take->begun_ns);
		TRACE(p, "gets message %u, key %" PRIu64 ", lsn %" PRIu64,
		      lease.item->number, lease.item->key,
		      call->messages[i]->lsn);
		p->held[p->held_count++] = lease;
	}
}

static void prefetch(struct program *p, struct take *take)
{
	struct petal_client_call look = call_of(p, PETAL_CLIENT_LOOK);

	run(p, &look);
	assert_ok(petal_client_start(p->client, &take->call));
	petal_client_step(p->client, 0);
	os_sleep(p->unread_ns);
	p->unread_ns = 0;
	while (!take->has_ended)
		petal_client_step(p->client, PETAL_CLOCK_NEVER);
	note_end(p, &take->call, take->begun_ns);
}

static bool is_like_sqs(const struct program *p)
{
	return p->takes_batches && !uses_key_batches();
}

static void take(struct program *p)
{
	struct take take = { .call = call_of(p, PETAL_CLIENT_TAKE),
			     .begun_ns = os_now_ns(),
			     .cut_off_ns = p->cut_off_ns };

	take.call.queue = number_of(p->queue);
	take.call.most = p->takes_batches || slips(p, 4) ? HELD_MAX : 1;
	if (is_like_sqs(p))
		take.call.flags = PETAL_CLIENT_DETACHED | CLIENT_FIFO;
	else if (p->takes_batches)
		take.call.until = PETAL_TAKE_KEY_BATCHES;
	if (works_in_place() && p->work == program_consume)
		take.call.flags |= PETAL_CLIENT_VIEW;
	take.call.for_ns = p->lease_ns;
	take.call.done = on_take;
	if (p->unread_ns != 0)
		prefetch(p, &take);
	else
		run(p, &take.call);
}

/* Runs a call for the oldest lease. */
static int run_for_lease(struct program *p, struct petal_client_call *call)
{
	struct lease *lease = &p->held[0], before = *lease;
	/* The ring may move a message once its forward has started. */
	bool is_spoiled = lease->was_forwarded && lease->view != NULL &&
			  petal_client_view_check(lease->view) < 0;

	call->receipts = &lease->receipt;
	call->receipt_count = 1;
	call->flags = is_like_sqs(p) ? CLIENT_FIFO : 0;
	lease->is_ending |= call->verb != PETAL_CLIENT_EXTEND;
	TRACE(p, "begins verb %d for message %u", call->verb,
	      lease->item->number);
	/* A release has no name, so its repetition may find the lease gone. */
	if (run(p, call) == -ESTALE && call->verb != PETAL_CLIENT_RELEASE &&
	    !is_spoiled)
		judge_stale(p, &before);
	lease->was_forwarded |= call->verb == PETAL_CLIENT_FORWARD;
	if (call->result == -EAGAIN)
		lease->is_ending = before.is_ending;
	TRACE(p, "ends verb %d for message %u: %d", call->verb,
	      lease->item->number, call->result);
	return call->result;
}

static struct item *result_of(struct program *p, struct item *job)
{
	uint64_t length = job->length * (1 + os_dice(p->growth + 1));
	/* Most results go to another shard, and those of a key often to the same key. */
	uint64_t key = sharding.is_on ? (5 * job->key + os_dice(2)) % SHARD_KEYS
				      : job->key;
	struct item *result;

	if (length > BODY_BYTES_MAX)
		length = BODY_BYTES_MAX;
	if (length > petal_client_length_max(p->client))
		length = petal_client_length_max(p->client);
	result = judge_item(p, job->queue == JOBS ? RESULTS : STOCK, key,
			    (uint32_t)length);
	result->source = job;
	TRACE(p, "makes message %u of message %u", result->number, job->number);
	return result;
}

static int forward(struct program *p)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_FORWARD);
	struct item *item = p->held[0].item;
	struct item *result = item->has_results ? result_of(p, item) : NULL;
	struct petal_output output = { 0 };

	if (result != NULL) {
		output = output_of(result);
		call.outputs = &output;
		call.output_count = 1;
	}
	item->acks++;
	judge_ack(item, run_for_lease(p, &call));
	if (result != NULL)
		judge_put(result, &call, 0);
	free((void *)output.bytes);
	return call.result;
}

static int release(struct program *p)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_RELEASE);

	return run_for_lease(p, &call);
}

static void extend(struct program *p)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_EXTEND);
	uint64_t begun_ns = os_now_ns();

	call.for_ns = 2 * p->lease_ns;
	if (run_for_lease(p, &call) == 0)
		p->held[0].until_ns = begun_ns + call.for_ns;
}

/* Works on the oldest message without a call, and tries until its lease is over. */
static void finish(struct program *p)
{
	int (*end)(struct program *) = slips(p, 16) ? release : forward;
	uint64_t compute_ns = p->compute_ns;
	int err;

	if (p->takes_batches) {
		struct lease *other = &p->held[os_dice(p->held_count)];
		struct lease oldest = p->held[0];

		p->held[0] = *other;
		*other = oldest;
		end = os_dice(4) == 0 ? release : forward;
	}
	if (slips(p, 8))
		extend(p);
	p->compute_ns = 0;
	if (p->extends_midway && compute_ns != 0) {
		os_sleep(compute_ns /= 3);
		extend(p);
		compute_ns *= 2;
	}
	os_sleep(compute_ns);
	rest(p);
	if (p->held[0].view != NULL)
		judge_view(p, p->held[0].view);
	while ((err = end(p)) != 0 && err != -ESTALE && err != -EACCES)
		os_sleep(PETAL_MS(10));
	if (p->held[0].view != NULL)
		judge_view(p, p->held[0].view);
	petal_client_view_close(p->held[0].view);
	memmove(p->held, p->held + 1, --p->held_count * sizeof(p->held[0]));
}

void program_consume(struct program *p)
{
	while (!p->is_ending) {
		take(p);
		if (p->held_count == 0)
			os_sleep(PETAL_MS(p->access->revoked_ns ? 500 : 10));
		while (p->held_count > 0)
			finish(p);
	}
}

void program_keep_last(struct program *p)
{
	while (p->held_count == 0)
		take(p);
	while (p->held_count > 1) {
		(os_dice(2) == 0 ? release : forward)(p);
		memmove(p->held, p->held + 1,
			--p->held_count * sizeof(p->held[0]));
	}
	finish(p);
	program_consume(p);
}

void program_retry(struct program *p)
{
	while (!p->is_ending) {
		take(p);
		if (p->held_count == 0) {
			os_sleep(PETAL_MS(10));
			continue;
		}
		release(p);
		p->held_count = 0;
		os_sleep(p->compute_ns);
	}
}

void program_sample(struct program *p)
{
	while (!p->is_ending) {
		take(p);
		p->held_count = 0;
		rest(p);
	}
}

/* judge_call() reports the take of an owner that was fenced. */
void program_own(struct program *p)
{
	assert_ok(petal_client_own(p->client, number_of(p->queue), p->lease_ns,
				   PETAL_CLOCK_NEVER));
	for (const struct program *q = programs; q < programs + PROGRAMS; q++)
		judge(!q->is_owner || !program_runs(q), "owner",
		      "%s gets the queue of %s", p->name, q->name);
	p->is_owner = true;
	os_sleep(p->compute_ns);
	program_consume(p);
}

/* Inspectors. */

static void look(struct program *p)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_LOOK);
	uint64_t begun_ns = os_now_ns();
	json_t *answer;

	if (run(p, &call) < 0)
		return;
	TRACE(p, "counts %.900s", call.answer);
	answer = json_loads(call.answer, 0, NULL);
	for (unsigned i = 0; i < 2; i++)
		judge_count(p->queue + i,
			    json_array_get(json_object_get(answer, "queues"),
					   i),
			    begun_ns);
	json_decref(answer);
}

static void drain(struct program *p, enum queue queue)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_DRAIN);
	uint64_t begun_ns = os_now_ns();

	call.queue = number_of(queue);
	if (run(p, &call) == 0)
		judge_drained(queue, begun_ns);
}

void program_inspect(struct program *p)
{
	for (unsigned turn = 0; !p->is_ending; turn++) {
		look(p);
		drain(p, p->queue + turn % 2);
		rest(p);
	}
}

void program_await(struct program *p)
{
	while (!p->is_ending) {
		struct item *item = judge_item(p, p->queue, os_dice(SHARD_KEYS),
					       BODY_BYTES_MIN);
		struct petal_client_call put = call_of(p, PETAL_CLIENT_FORWARD);
		struct petal_output output = output_of(item);
		struct petal_client_call await;

		put.outputs = &output;
		put.output_count = 1;
		run(p, &put);
		judge_put(item, &put, 0);
		free((void *)output.bytes);
		rest(p);
		await = call_of(p, PETAL_CLIENT_AWAIT);
		await.queue = output.queue;
		await.lsn = put.lsn;
		await.index = put.index;
		await.until = PETAL_FATE_DONE;
		if (put.result == 0 && put.lsn != 0 &&
		    run(p, &await) == PETAL_FATE_DONE)
			judge_awaited(item);
	}
}

void program_drain(struct program *p)
{
	while (!p->is_ending) {
		drain(p, p->queue);
		os_sleep(PETAL_MS(100));
	}
}

static void on_wait(struct petal_client_call *call)
{
	judge_call(call->context, call, os_now_ns());
	call->context = NULL;
}

void program_look_beside_takes(struct program *p)
{
	struct petal_client_call takes[24],
		call = call_of(p, PETAL_CLIENT_LOOK);
	const unsigned count = sizeof(takes) / sizeof(takes[0]);

	run(p, &call);
	for (unsigned i = 0; i < count; i++) {
		takes[i] = call_of(p, PETAL_CLIENT_TAKE);
		takes[i].deadline_ns += i * p->pause_ns;
		takes[i].queue = number_of(p->queue);
		takes[i].most = 1;
		takes[i].for_ns = p->lease_ns;
		takes[i].done = on_wait;
		assert_ok(petal_client_start(p->client, &takes[i]));
	}
	for (unsigned i = 0; i < count; i++) {
		while (takes[i].context != NULL)
			petal_client_step(p->client, PETAL_CLOCK_NEVER);
		call = call_of(p, PETAL_CLIENT_LOOK);
		run(p, &call);
	}
	p->is_ending = true;
}

static void connect_and_sleep(struct program *p)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_LOOK);

	run(p, &call);
	os_sleep(p->compute_ns);
}

void program_produce_later(struct program *p)
{
	connect_and_sleep(p);
	program_produce(p);
}

void program_await_later(struct program *p)
{
	connect_and_sleep(p);
	program_await(p);
}

/* The process. */

static void write_address(const struct program *p, char *text, size_t room)
{
	unsigned ring = p->queue / 2, nodes = sim_current->options.nodes;

	if (p->address == BY_DIRECTORY)
		snprintf(text, room, "r%u@n%u", ring, p->node);
	else if (p->address == BY_NAME)
		snprintf(text, room, "petal://" OS_NAME "/r%u", ring);
	else if (p->address == BY_HOST)
		snprintf(text, room, "petal://10.0.0.%u/r%u", p->node, ring);
	else
		snprintf(text, room,
			 "petal://10.0.0.%u,10.0.0.%u,10.0.0.%u/r%u", p->node,
			 1 + p->node % nodes, 1 + (p->node + 1) % nodes, ring);
}

static void *run_program(void *arg)
{
	struct program *p = arg;
	const struct petal_client_options options = {
		.size = sizeof(options),
		.key_id = p->access->id,
		.key_secret = p->access->secret,
	};
	const struct petal_durable_options actors = { .size = sizeof(actors),
						      .client = &options };
	char address[128];

	write_address(p, address, sizeof(address));
	sim_tell(sim_current,
		 "%s starts on host %u: %s, timeout %.1f s, lease %.1f s",
		 p->name, program_host(p)->id, address,
		 (double)p->timeout_ns / 1e9, (double)p->lease_ns / 1e9);
	if (p->has_actors)
		assert_ok(petal_durable_open(address, &actors, &p->durable));
	else
		assert_ok(petal_client_open(address, &options, 0, &p->client));
	p->work(p);
	petal_durable_close(p->durable);
	petal_client_close(p->client);
	os_kill(p->process);
	return NULL;
}

struct os_host *program_host(const struct program *p)
{
	static_assert(SIM_NODES + PROGRAMS < OS_HOSTS, "a host for each");
	return os_host(p->address == BY_DIRECTORY
			       ? p->node
			       : SIM_NODES + 1 + (unsigned)(p - programs));
}

void program_start(struct program *p)
{
	p->process = os_process(program_host(p));
	p->held_count = 0;
	p->waits_ns = p->served_ns = 0;
	os_thread(p->process, run_program, p);
}

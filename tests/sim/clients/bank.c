/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bank on shards, whose nodes lose their power at any level. A ring at mem2 then loses confirmed
 * records, so the other kinds cannot judge it. But its accounts must still agree with each other.
 *
 * An account counts its payments to each other account, and the credits from each. A payment is a
 * turn that raises the first count, and sends it as the number of a credit.
 */
#include "tests/sim/clients/private.h"

#include "fabric/client/core/private.h"

#define QUEUE 1u
#define ACCOUNTS 12u /* their keys begin at 1 */
#define WINDOW 16u
#define REST_NS PETAL_S(60)

struct account {
	uint32_t paid[ACCOUNTS + 1], credited[ACCOUNTS + 1];
};

struct letter {
	uint8_t other; /* the account that pays or is paid */
	uint8_t shard; /* the first lane of the shard that had a credit's order */
	uint16_t number; /* of a credit; 0: an order to pay */
	uint32_t lsn;    /* of that order */
};

static struct account books[ACCOUNTS + 1];
static uint64_t audited_ns; /* the beginning of the scan that has filled them */

static struct petal_client_call call_of(struct program *p,
					enum petal_client_verb verb)
{
	return (struct petal_client_call){
		.size = sizeof(struct petal_client_call),
		.verb = verb,
		.queue = QUEUE,
		.deadline_ns = petal_clock_now_ns() + p->timeout_ns,
		.context = p,
	};
}

/* After a loss, a ring cannot tell what has become of a call. */
static void judge_result(struct petal_client_call *call)
{
	if (call->result != -ENODATA)
		judge_call(call->context, call, os_now_ns());
	call->context = NULL;
}

static int run(struct program *p, struct petal_client_call *call)
{
	call->result = petal_client_run(p->client, call);
	judge_result(call);
	return call->result;
}

static struct petal_output state_of(uint64_t key, const struct account *account)
{
	return (struct petal_output){ .queue = QUEUE | PETAL_STATE_SET,
				      .length = sizeof(*account),
				      .bytes = account,
				      .key = key };
}

static struct petal_output letter_to(uint64_t key, const struct letter *letter)
{
	return (struct petal_output){ .queue = QUEUE,
				      .length = sizeof(*letter),
				      .bytes = letter,
				      .key = key };
}

static void open_accounts(struct program *p)
{
	struct petal_client_call call = call_of(p, PETAL_CLIENT_FORWARD);
	struct petal_output outputs[ACCOUNTS];

	for (unsigned i = 0; i < ACCOUNTS; i++)
		outputs[i] = state_of(1 + i, &books[0]);
	call.outputs = outputs;
	call.output_count = ACCOUNTS;
	call.level = PETAL_LEVEL_DISK2;
	assert_ok(run(p, &call));
	p->is_ending = true;
}

/* Customers. */

struct order {
	struct petal_client_call call;
	struct petal_output output;
	struct letter letter;
};

static void begin_order(struct program *p, struct order *order)
{
	order->letter =
		(struct letter){ .other = 1 + (uint8_t)os_dice(ACCOUNTS) };
	order->output = letter_to(1 + os_dice(ACCOUNTS), &order->letter);
	order->output.after_ns = os_dice(8) == 0 ? os_dice(PETAL_S(1)) : 0;
	order->call = call_of(p, PETAL_CLIENT_FORWARD);
	order->call.outputs = &order->output;
	order->call.output_count = 1;
	order->call.done = judge_result;
	assert_ok(petal_client_start(p->client, &order->call));
}

static void give_orders(struct program *p)
{
	struct order *orders = os_zeros(WINDOW * sizeof(*orders));

	while (p->wanted > 0) {
		struct order *order = &orders[os_dice(WINDOW)];
		uint64_t next_ns =
			petal_clock_now_ns() +
			(p->burst > 0 ? 0 : os_dice(p->pause_ns + 1));

		if (order->call.context == NULL)
			begin_order(p, order);
		p->burst -= p->burst > 0;
		while (petal_clock_now_ns() < next_ns)
			petal_client_step(p->client, next_ns);
	}
	for (unsigned i = 0; i < WINDOW; i++) {
		while (orders[i].call.context != NULL)
			petal_client_step(p->client, PETAL_CLOCK_NEVER);
	}
	p->is_ending = true;
}

/* Workers. */

static struct account read_account(const struct petal_client_message *message)
{
	struct account account = { 0 };

	if (judge(message->state_length == sizeof(account), "lost",
		  "account %" PRIu64 " has no state", message->key))
		memcpy(&account, message->state, sizeof(account));
	return account;
}

/* Most power cuts would hide an early credit, because its own shard loses it, too. */
static void judge_cause(const struct letter *credit, unsigned shard)
{
	const struct sim_ring *source =
		&sim_current->rings[sim_shard(sim_current, 0, credit->shard)];

	judge(credit->shard == shard ||
		      source->acked[PETAL_LEVEL_DISK2].lsn >= credit->lsn,
	      "early", "a credit leaves %s before its order is at disk2",
	      source->name);
}

static void serve(struct program *p, const struct petal_client_message *message)
{
	struct account account = read_account(message);
	const struct petal_receipt receipt = message->receipt;
	const uint64_t key = message->key;
	struct petal_output outputs[2] = { state_of(key, &account) };
	struct petal_client_call call;
	struct letter letter, credit;
	unsigned shard = client_receipt_shard(&receipt);

	assert_int_equal(message->length, sizeof(letter));
	memcpy(&letter, message->bytes, sizeof(letter));
	if (letter.number == 0) {
		credit =
			(struct letter){ (uint8_t)key, (uint8_t)shard,
					 (uint16_t)++account.paid[letter.other],
					 (uint32_t)message->lsn };
		outputs[1] = letter_to(letter.other, &credit);
	} else {
		judge_cause(&letter, shard);
		account.credited[letter.other]++;
	}
	os_sleep(os_dice(p->pause_ns + 1));
	do {
		call = call_of(p, PETAL_CLIENT_FORWARD);
		call.receipts = &receipt;
		call.receipt_count = 1;
		call.outputs = outputs;
		call.output_count = letter.number == 0 ? 2 : 1;
	} while (run(p, &call) == -EAGAIN);
	TRACE(p, "serves account %" PRIu64 ", other %u, credit %u: %d", key,
	      letter.other, letter.number, call.result);
	if (call.result != 0 || letter.number == 0)
		return;
	judge(letter.number == account.credited[letter.other], "order",
	      "account %" PRIu64
	      " gets credit %u from account %u, and expects %u",
	      key, letter.number, letter.other, account.credited[letter.other]);
	met->credits++;
}

static void work(struct program *p)
{
	for (;;) {
		struct petal_client_call take = call_of(p, PETAL_CLIENT_TAKE);

		take.most = 1;
		take.for_ns = PETAL_S(2);
		take.until = p->is_careless ? CLIENT_NO_NOTE : 0;
		p->held_count = run(p, &take) > 0;
		if (p->held_count > 0)
			serve(p, take.messages[0]);
		else
			os_sleep(PETAL_MS(10));
		p->held_count = 0;
	}
}

/* The auditor. */

static void scan(struct program *p)
{
	uint64_t begun_ns = os_now_ns(), cursor = 0;
	struct account found[ACCOUNTS + 1] = { 0 };
	struct petal_client_call call;
	uint32_t seen = 1;

	do {
		call = call_of(p, PETAL_CLIENT_SCAN);
		call.most = 1 + (uint32_t)os_dice(ACCOUNTS);
		call.cursor = cursor;
		if (run(p, &call) < 0) {
			os_sleep(PETAL_MS(10));
			continue;
		}
		for (int i = 0; i < call.result; i++) {
			uint64_t key = call.messages[i]->key;

			assert_in_range(key, 1, ACCOUNTS);
			judge((seen >> key & 1) == 0, "scan",
			      "account %" PRIu64 " comes twice", key);
			seen |= 1u << key;
			found[key] = read_account(call.messages[i]);
		}
		cursor = call.cursor;
	} while (call.result < 0 || cursor != 0);
	judge(seen == (2u << ACCOUNTS) - 1, "scan", "a scan lacks account %d",
	      __builtin_ctz(~seen));
	memcpy(books, found, sizeof(books));
	audited_ns = begun_ns;
}

static void audit(struct program *p)
{
	for (;;) {
		struct petal_client_call get = call_of(p, PETAL_CLIENT_GET);
		uint64_t key = get.key = 1 + os_dice(ACCOUNTS);

		judge(run(p, &get) != 0, "lost",
		      "a get finds no account %" PRIu64, key);
		scan(p);
		os_sleep(os_dice(PETAL_MS(500)));
	}
}

static void drain(struct program *p)
{
	struct petal_client_call call;

	do
		call = call_of(p, PETAL_CLIENT_DRAIN);
	while (run(p, &call) < 0);
	p->is_ending = true;
}

static void judge_books(void)
{
	for (unsigned from = 1; from <= ACCOUNTS; from++) {
		for (unsigned to = 1; to <= ACCOUNTS; to++)
			judge(books[from].paid[to] == books[to].credited[from],
			      "sum",
			      "account %u has paid account %u %u times, which has %u credits",
			      from, to, books[from].paid[to],
			      books[to].credited[from]);
	}
}

/* The history. */

static bool run_to_end(void (*job)(struct program *p))
{
	struct program *p = cast(FEEDER, job, JOBS);

	p->timeout_ns = REST_NS;
	program_start(p);
	return AWAIT(!program_runs(p), REST_NS);
}

/* The first drain waits for the orders, and the second one for their credits. */
static bool await_rest(void)
{
	uint64_t since_ns;

	if (!AWAIT(!program_runs(&programs[PRODUCER]) &&
			   !program_runs(&programs[PRODUCER + 1]),
		   2 * REST_NS))
		return false;
	/* An order with an unknown outcome may still arrive, or become due. */
	sim_run(sim_current, PETAL_S(5));
	for (unsigned i = 0; i < 2; i++) {
		if (!run_to_end(drain))
			return false;
	}
	since_ns = os_now_ns();
	return AWAIT(audited_ns > since_ns, REST_NS);
}

/* A power cut takes credits from some shards, while the others keep all that they have done. */
static bool try_lagging_disks(void)
{
	struct program *customer = cast(PRODUCER, give_orders, JOBS);

	customer->wanted = UINT_MAX;
	customer->pause_ns = PETAL_MS(30);
	program_start(customer);
	sim_run(sim_current, PETAL_MS(200));
	sharding_cut_lagging_disks();
	customer->wanted = 0;
	return await_rest();
}

void bank_history_run(uint64_t seed, unsigned steps)
{
	struct sim_options options = { .seed = seed,
				       .draws_ways = true,
				       .keeps = seed % 4 >= 2,
				       .heartbeat_ns = PETAL_MS(100),
				       .service = &petald_service };
	struct sim_shape shape = { .has_state = true,
				   .data_bytes = 128u << 10 };

	sharding.may_lose = true;
	sharding_shape(&options, &shape);
	sim_open(&options);
	os_latency_ns = PETAL_US(200) << 2 * os_dice(3);
	shape.least = seed % 4 == 0 ? PETAL_LEVEL_DISK2 : PETAL_LEVEL_MEM2;
	sim_create(sim_current, any_node(), &shape);
	add_key(false);
	faults_supervise();
	SIM_EXPECT(sim_current, run_to_end(open_accounts),
		   "a healthy cluster takes no states");
	for (unsigned i = PRODUCER; i <= CONSUMER; i++) {
		struct program *p =
			cast(i, i < WORKER ? give_orders : work, JOBS);

		p->wanted = UINT_MAX;
		p->pause_ns = PETAL_MS(i < WORKER ? 200 : 1u << os_dice(6));
		p->is_careless = os_dice(2) == 0;
	}
	cast(INSPECTOR, audit, JOBS);
	sim_run(sim_current, PETAL_MS(200));
	play_faults((unsigned)sim_current->steps + steps);
	if (judge(await_rest() && try_lagging_disks(), "stall",
		  "the bank does not come to rest"))
		judge_books();
	met->steps += sim_current->steps;
	met->hash ^= petal_kernel_hash(sim_current->kernel);
}

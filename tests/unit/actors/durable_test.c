/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Durable actors, on both stores. With SIMULATED, the program runs alone in virtual time.
 * Without it, system/actors.sh gives it the address of a ring of a real cluster.
 *
 * One thread steps all handles. In a cluster it sleeps only on their descriptors, so a lost wake-up
 * is a hang. A worker dies by losing its handle in the middle of its turns.
 */
#include "tests/check.h"

#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "actors/deadletter.h"
#include "actors/durable/private.h"
#include "actors/sched.h"
#include "fabric/actors.h"
#include "topology/sim.h"

#define HANDLES 4u
#define HELD_MAX 256u
#define NEVER PETAL_CLOCK_NEVER

/* A test worker finishes the turns of a step together, unless one of them has killed it. */
struct member {
	struct petal_durable *durable;
	struct petal_kind kind;
	struct petal_turn *held[HELD_MAX];
	int results[HELD_MAX];
	unsigned held_count, turns, deaths;
	bool is_killed, is_hung, is_frozen, has_stopped;
	bool is_blocked; /* it does not step, but unlike a frozen one has its threads */
	void (*tend)(struct petal_durable *durable, store_starter *start);
};

struct asked {
	struct petal_durable_call call;
	bool has_ended;
	char text[2048]; /* the answer, the error, or the actors of a list */
	unsigned count;
};

static const char *address = "bank";
static struct member members[HANDLES]; /* the first one only calls */
static struct petal_turn *parked;
static uint64_t key_mask;
static bool is_one_process; /* otherwise each member stands for a process */
static const struct petal_durable_options small = { .size = sizeof(small),
						    .data_bytes = 256 << 10 };
static char small_ring[4096]; /* its address; "": the test uses the usual ring */

static const char *name_of(const char *prefix, unsigned i)
{
	static char names[2][64];
	static unsigned calls;
	char *name = names[calls++ % 2];

	snprintf(name, sizeof(names[0]), "%s%u", prefix, i);
	return name;
}

static const char *ring_address(void)
{
	return small_ring[0] != 0 ? small_ring : address;
}

/* The two worlds. */

#ifdef SIMULATED
#define ID_TIMEOUT_NS PETAL_MS(900)

static struct petal_sim *sim;

static void await_event(uint64_t until_ns)
{
	(void)until_ns;
	assert_ok(petal_sim_run(sim, PETAL_MS(1)));
	assert_true(petal_sim_now_ns(sim) < PETAL_S(600));
}

static uint32_t take_plain(const char *queue, void *bytes, size_t size)
{
	int length = petal_sim_take(sim, ring_address(), queue, bytes, size);

	assert_true(length >= 0);
	return (uint32_t)length;
}
#else
#define ID_TIMEOUT_NS PETAL_S(120)

static void await_event(uint64_t until_ns)
{
	uint64_t now_ns = petal_clock_now_ns();
	struct pollfd fds[HANDLES];

	for (unsigned i = 0; i < HANDLES; i++) {
		bool runs = members[i].durable != NULL &&
			    !members[i].is_frozen && !members[i].is_blocked;

		fds[i] = (struct pollfd){
			runs ? petal_durable_fd(members[i].durable) : -1,
			POLLIN, 0
		};
	}
	if (until_ns == NEVER)
		assert_true(poll(fds, HANDLES, 120000) > 0);
	else if (now_ns < until_ns)
		poll(fds, HANDLES,
		     (int)((until_ns - now_ns) / PETAL_MS(1)) + 1);
}

static uint32_t take_plain(const char *queue, void *bytes, size_t size)
{
	const struct petal_client_message *message;
	struct petal_client *client;
	uint32_t length;

	assert_ok(petal_client_open(ring_address(), NULL, NEVER, &client));
	assert_outcome(petal_client_take(
			       client,
			       (uint32_t)petal_client_queue(client, queue), 1,
			       petal_clock_now_ns() + PETAL_S(60), &message),
		       1);
	length = message->length;
	assert_true(length <= size);
	memcpy(bytes, message->bytes, length);
	assert_ok(petal_client_ack(client, &message->receipt, 1, NEVER));
	petal_client_close(client);
	return length;
}
#endif

/* The actor: a number, and a method for each thing that a turn can do. */

static bool is(const struct petal_turn *turn, const char *method)
{
	return strcmp(turn->method, method) == 0;
}

#define ROUNDS 20u
#define SIGNAL 100000
#define STEP(...) \
	((struct petal_step){ .size = sizeof(struct petal_step), __VA_ARGS__ })

static unsigned effects;
static unsigned fatal_effect; /* kills its worker; 0: none */

/* Waits until the method "add" has brought the state to @least. */
static int await_signal(struct petal_turn *turn, long least)
{
	struct petal_step step = STEP(PETAL_STEP_UNTIL, "signal");
	int err = petal_turn_step(turn, &step);

	if (err != PETAL_STEP_DUE)
		return err;
	return petal_turn_settle(turn, &step,
				 *(long *)turn->state >= least ? 0 : -EAGAIN,
				 NULL, 0);
}

/* Adds the results of an ask and of an effect to @sum, and 1 to the state. */
static int take_round(struct petal_turn *turn, unsigned round, long *sum)
{
	char stock[64], receipt[200] = "";
	struct petal_step count = STEP(PETAL_STEP_ASK, stock, "add", "1", 1);
	struct petal_step rest =
		STEP(PETAL_STEP_SLEEP, .after_ns = PETAL_MS(1));
	struct petal_step charge = STEP(PETAL_STEP_ONCE, "charge");
	int err;

	snprintf(stock, sizeof(stock), "stock/%s", turn->actor);
	if ((err = petal_turn_step(turn, &count)) != 0 ||
	    (err = petal_turn_step(turn, &rest)) != 0)
		return err;
	err = petal_turn_step(turn, &charge);
	if (err == PETAL_STEP_DUE) {
		((struct member *)turn->context)->is_killed |= ++effects ==
							       fatal_effect;
		snprintf(receipt, sizeof(receipt), "%u", 1000 * round);
		err = petal_turn_settle(turn, &charge, 0, receipt,
					sizeof(receipt));
	}
	if (err != 0)
		return err;
	*sum += atol(count.result) + atol(charge.result);
	++*(long *)turn->state;
	return 0;
}

/* A workflow with several pages, which waits for a signal after each half of its rounds. */
static int order(struct petal_turn *turn)
{
	long sum = atol(turn->bytes);
	int err = 0;

	for (unsigned round = 1; err == 0 && round <= ROUNDS; round++) {
		err = take_round(turn, round, &sum);
		if (err == 0 && round % (ROUNDS / 2) == 0)
			err = await_signal(turn, SIGNAL * (2 * round / ROUNDS));
	}
	return err != 0 ? err : petal_turn_answerf(turn, "%ld", sum);
}

/* Its answer for the message "5": that, and 1001 times the sum of the rounds. */
#define ORDER_ANSWER "210215"

static int act(struct petal_turn *turn)
{
	long *value = turn->state, number = atol(turn->bytes);
	const char *text = turn->bytes;
	static char huge[200000];

	assert_int_equal((uintptr_t)turn->bytes % 16, 0);
	if (is(turn, "order"))
		return order(turn);
	if (is(turn, "add") || turn->type == 7)
		*value += number;
	else if (is(turn, "save"))
		return petal_turn_save(turn, value, turn->state_length);
	else if (is(turn, "digit"))
		*value = 10 * *value + number;
	else if (is(turn, "fail"))
		return *value = 99, petal_turn_fail(turn, "no %s", text);
	else if (is(turn, "again") && turn->tries < (uint32_t)number)
		return *value = 99, petal_turn_retry(turn, PETAL_MS(20));
	else if (is(turn, "tell"))
		petal_turn_send(turn, text, "add", "1", 1), ++*value;
	else if (is(turn, "put"))
		petal_turn_put(turn, text, turn->name, strlen(turn->name));
	else if (is(turn, "consult"))
		petal_turn_ask(turn, "cell/oracle", text, "5", 1, "heard",
			       1000);
	else if (is(turn, "heard"))
		*value = turn->error != 0 ? turn->error
					  : number + (long)turn->tag;
	else if (is(turn, "arm"))
		petal_turn_timer(turn, "add", PETAL_MS(number), text,
				 turn->length);
	else if (is(turn, "disarm"))
		petal_turn_timer(turn, "add", NEVER, NULL, 0);
	else if (is(turn, "replace"))
		for (int i = 1; i <= 3; i++)
			petal_turn_timer(turn, "add", PETAL_MS(i), &"1234"[i],
					 1);
	else if (is(turn, "cancel") || is(turn, "delete"))
		petal_turn_timer(turn, "add", PETAL_MS(1), "1", 1);
	else if (is(turn, "bomb"))
		petal_turn_timer(turn, "fail", 0, "timer", 5);
	else if (is(turn, "huge"))
		petal_turn_send(turn, "cell/sink", "get", huge, sizeof(huge));
	else if (is(turn, "spread"))
		for (unsigned i = 0; i < 10; i++)
			petal_turn_send(turn, name_of("cell/leaf", i), "add",
					"1", 1);
	else if (is(turn, "flood"))
		for (long i = 0; i < number; i++)
			petal_turn_send(turn, "cell/sink", "add", "1", 1);
	if (is(turn, "long"))
		return petal_turn_answer(turn, huge, (size_t)number);
	if (is(turn, "cancel"))
		petal_turn_timer(turn, "add", NEVER, NULL, 0);
	/* Unlike "delete", it leaves no alarm that a frozen worker could hold. */
	if (is(turn, "delete") || is(turn, "vanish"))
		petal_turn_delete(turn);
	return petal_turn_answerf(turn, "%ld%s", *value,
				  is(turn, "new") && turn->is_new ? " new"
								  : "");
}

static int handle(struct petal_turn *turn)
{
	struct member *member = turn->context;

	member->turns++;
	member->is_killed |= is(turn, "kill");
	if (is(turn, "park") && parked == NULL) {
		parked = turn;
		return PETAL_TURN_LATER;
	}
	assert_true(member->held_count < HELD_MAX);
	member->results[member->held_count] = act(turn);
	member->held[member->held_count++] = turn;
	return PETAL_TURN_LATER;
}

/* Handles. */

static void join(struct member *member)
{
	assert_ok(petal_durable_open(ring_address(),
				     small_ring[0] != 0 ? &small : NULL,
				     &member->durable));
	member->durable->key_mask = key_mask;
	if (member->kind.name == NULL)
		return;
	assert_ok(petal_durable_add(member->durable, &member->kind));
	member->tend = member->durable->store->tend;
	if (!is_one_process)
		member->durable->worker.process =
			&member->durable->worker.simulated;
	/* A new worker begins with single messages. This one takes full batches, as an old one. */
	member->durable->worker.kinds->cost_ns = 0;
}

/* Most cases want a last try, so a kind has five unless it says otherwise. */
static struct member *start(unsigned i, struct petal_kind kind)
{
	kind.size = sizeof(kind);
	kind.name = kind.name != NULL ? kind.name : "cell";
	kind.handle = kind.handle != NULL ? kind.handle : handle;
	kind.context = &members[i];
	kind.state_bytes += sizeof(long);
	if (kind.lease_ns == 0 && kind.timeout_ns == 0)
		kind.lease_ns = PETAL_S(100);
	kind.tries = kind.tries != 0 ? kind.tries : 5;
	members[i] = (struct member){ .kind = kind };
	join(&members[i]);
	return &members[i];
}

static struct member *start_plain(unsigned i)
{
	return start(i, (struct petal_kind){ 0 });
}

static void step(struct member *member)
{
	for (;;) {
		int outcome = petal_durable_step(member->durable, 0);

		if (outcome < 0)
			fail_msg("%s", petal_durable_why(member->durable));
		member->has_stopped = outcome == PETAL_DURABLE_STOPPED;
		if (member->held_count == 0 || member->is_hung)
			return;
		if (member->is_killed) {
			petal_durable_abandon(member->durable);
			member->deaths++;
			member->is_killed = false;
			join(member);
		} else {
			for (unsigned i = 0; i < member->held_count; i++)
				petal_turn_finish(member->held[i],
						  member->results[i]);
		}
		member->held_count = 0;
	}
}

static void follow_freeze(struct member *member)
{
	struct store *store = member->durable->store;

	if (store->operations->lock != NULL)
		store->operations->lock(store);
	store->tend = member->is_frozen ? NULL : member->tend;
	store->operations->unlock(store);
}

static void step_all(void)
{
	for (unsigned i = 0; i < HANDLES; i++) {
		if (members[i].durable == NULL)
			continue;
		follow_freeze(&members[i]);
		if (!members[i].is_frozen && !members[i].is_blocked)
			step(&members[i]);
	}
}

#define UNTIL(condition)                           \
	for (step_all(); !(condition); step_all()) \
	await_event(NEVER)

static void pass(uint64_t for_ns)
{
	uint64_t end_ns = petal_clock_now_ns() + for_ns;

	for (step_all(); petal_clock_now_ns() < end_ns; step_all())
		await_event(end_ns);
}

static void stop(struct member *member)
{
	petal_durable_stop(member->durable);
	UNTIL(member->has_stopped);
	petal_durable_close(member->durable);
	member->durable = NULL;
}

/* Calls. */

static void on_done(struct petal_durable_call *call)
{
	struct asked *asked = call->context;

	assert_false(asked->has_ended);
	asked->has_ended = true;
	if (call->result < 0 || call->verb == PETAL_DURABLE_ASK)
		snprintf(asked->text, sizeof(asked->text), "%s",
			 call->result < 0 ? call->why
					  : (const char *)call->answer);
}

static void on_actor(struct petal_durable_call *call,
		     const struct petal_durable_actor *actor)
{
	struct asked *asked = call->context;

	asked->count++;
	snprintf(asked->text, sizeof(asked->text), "%s=%ld v%u t%u",
		 actor->name, *(const long *)actor->state, actor->version,
		 actor->timers);
}

static void begin(struct asked *asked, struct petal_durable_call call)
{
	*asked = (struct asked){ .call = call };
	asked->call.size = sizeof(call);
	asked->call.verb = call.verb != 0 ? call.verb : PETAL_DURABLE_ASK;
	asked->call.length = call.bytes != NULL ? strlen(call.bytes) : 0;
	asked->call.deadline_ns = call.deadline_ns != 0 ? call.deadline_ns
							: NEVER;
	asked->call.done = on_done;
	asked->call.each = on_actor;
	asked->call.context = asked;
	assert_ok(petal_durable_start(members[0].durable, &asked->call));
}

#define CALL(...) ((struct petal_durable_call){ __VA_ARGS__ })

static struct asked last;

static const char *end_of(struct asked *asked, int result)
{
	UNTIL(asked->has_ended);
	if (asked->call.result != result)
		fail_msg("%d, expected %d: %s", asked->call.result, result,
			 asked->text);
	return asked->text;
}

static const char *run(struct petal_durable_call call, int result)
{
	begin(&last, call);
	return end_of(&last, result);
}

static const char *ask(const char *to, const char *method, const char *text)
{
	return run(CALL(.to = to, .method = method, .bytes = text), 0);
}

static void tell(const char *to, const char *method, const char *text)
{
	run(CALL(.verb = PETAL_DURABLE_SEND, .to = to, .method = method,
		 .bytes = text),
	    0);
}

static struct petal_durable_call creation_of(const char *kind)
{
	static char actor[64];

	snprintf(actor, sizeof(actor), "%s/x", kind);
	return CALL(sizeof(struct petal_durable_call),
		    (enum petal_durable_verb)DURABLE_CREATE_KIND, actor,
		    .deadline_ns = NEVER);
}

/* As petal send --create, so that messages can precede the kind's first worker. */
static void create(const char *kind)
{
	run(creation_of(kind), 0);
}

/* The same through the last handle, while no other one steps. */
static void create_elsewhere(const char *kind)
{
	struct petal_durable_call call = creation_of(kind);

	assert_ok(petal_durable_run(members[HANDLES - 1].durable, &call));
}

static const char *state_of(const char *actor)
{
	return run(CALL(.verb = PETAL_DURABLE_READ, .to = actor), 0);
}

static void await_value(const char *actor, const char *value)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(120);

	while (strcmp(ask(actor, "get", ""), value) != 0) {
		if (petal_clock_now_ns() > end_ns)
			fail_msg("%s is %s, expected %s", actor, last.text,
				 value);
		pass(PETAL_MS(5));
	}
}

static struct petal_deadletter expect_dead(const char *to, const char *method,
					   const char *reason)
{
	static uint8_t bytes[4096];
	const struct petal_message letter = {
		.bytes = bytes,
		.length = take_plain("dead", bytes, sizeof(bytes))
	};
	struct petal_deadletter head;
	struct petal_output inner;

	assert_ok(petal_deadletter_read(&letter, &head, &inner));
	assert_non_null(strstr(head.reason, reason));
	assert_non_null(memmem(inner.bytes, inner.length, to, strlen(to) + 1));
	assert_non_null(
		memmem(inner.bytes, inner.length, method, strlen(method) + 1));
	assert_int_not_equal(inner.key, 0);
	return head;
}

static int set_up(void **state)
{
	(void)state;
#ifdef SIMULATED
	assert_ok(petal_sim_open(1, &sim));
#endif
	memset(members, 0, sizeof(members));
	parked = NULL;
	effects = fatal_effect = 0;
	is_one_process = false;
	small_ring[0] = 0;
	key_mask = UINT64_MAX;
	join(&members[0]);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	for (unsigned i = 0; i < HANDLES; i++)
		petal_durable_close(members[i].durable);
#ifdef SIMULATED
	petal_sim_close(sim);
#endif
	return 0;
}

#define TEST(name) static void name(void **state __attribute__((unused)))

static void on_found(struct store_call *call, int result, const char *why)
{
	(void)call, (void)why;
	last.call.result = result;
	last.has_ended = true;
}

/* Messages and states. */

TEST(send__needs_no_worker_and_keeps_its_order)
{
	static struct asked sent[6];

	create("cell");
	for (unsigned i = 0; i < 6; i++)
		begin(&sent[i],
		      CALL(.verb = PETAL_DURABLE_SEND, .to = "cell/order",
			   .method = "digit", .bytes = name_of("", i + 1)));
	for (unsigned i = 0; i < 6; i++)
		end_of(&sent[i], 0);
	start_plain(1);
	start_plain(2);
	assert_string_equal(ask("cell/order", "get", ""), "123456");
}

TEST(state__outlives_its_worker_until_it_is_deleted)
{
	start_plain(1);
	assert_string_equal(ask("cell/a/b c", "new", ""), "0 new");
	assert_string_equal(ask("cell/a/b c", "add", "4"), "4");
	stop(&members[1]);
	assert_string_equal(state_of("cell/a/b c"), "cell/a/b c=4 v0 t0");
	start_plain(2);
	assert_string_equal(ask("cell/a/b c", "new", ""), "4");
	assert_string_equal(ask("cell/a/b c", "delete", ""), "4");
	pass(PETAL_MS(50));
	run(CALL(.verb = PETAL_DURABLE_READ, .to = "cell/a/b c"), -ENOENT);
	assert_string_equal(ask("cell/a/b c", "new", ""), "0 new");
}

TEST(turn__reaches_other_kinds_and_plain_queues)
{
	char name[16] = "";

	start_plain(1);
	start(2, (struct petal_kind){ .name = "other" });
	assert_string_equal(ask("cell/teller", "tell", "other/x"), "1");
	assert_string_equal(ask("other/x", "get", ""), "1");
	ask("cell/teller", "put", "audit");
	take_plain("audit", name, sizeof(name) - 1);
	assert_string_equal(name, "teller");
	ask("cell/teller", "flood", "250");
	assert_string_equal(ask("cell/sink", "get", ""), "250");
}

TEST(turn__with_a_wrong_output_fails_as_a_whole)
{
	static const char *const cases[][3] = {
		{ "tell", "nobody", "expected KIND/NAME" },
		{ "tell", "audit2/x", "keeps no states" },
		{ "put", "cell", "belongs to actors" },
		{ "put", "a b", "letters, digits" },
		{ "flood", "251", "at most 250" },
	};

	start_plain(1);
	ask("cell/wrong", "put", "audit2");
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		assert_non_null(strstr(run(CALL(.to = "cell/wrong",
						.method = cases[i][0],
						.bytes = cases[i][1]),
					   -EREMOTEIO),
				       cases[i][2]));
	assert_string_equal(ask("cell/wrong", "get", ""), "0");
}

TEST(error__reaches_the_asker_or_the_dead_letters)
{
	start_plain(1);
	ask("cell/err", "add", "1");
	assert_string_equal(
		run(CALL(.to = "cell/err", .method = "fail", .bytes = "way"),
		    -EREMOTEIO),
		"no way");
	tell("cell/err", "fail", "asker");
	assert_string_equal(ask("cell/err", "get", ""), "1");
	expect_dead("cell/err", "fail", "no asker");
}

TEST(again__is_tried_a_few_times)
{
	start(1, (struct petal_kind){ .tries = 3 });
	assert_string_equal(ask("cell/again", "again", "3"), "0");
	assert_non_null(strstr(
		run(CALL(.to = "cell/again", .method = "again", .bytes = "4"),
		    -EOWNERDEAD),
		"in 3 tries"));
	/* The first dead letter is that of the send, because the request has had its outcome. */
	tell("cell/unheard", "again", "4");
	assert_string_equal(ask("cell/unheard", "get", ""), "0");
	assert_int_equal(
		expect_dead("cell/unheard", "again", "in 3 tries").tries, 3);
	assert_string_equal(ask("cell/again", "get", ""), "0");
}

TEST(actor__asks_another_and_hears_its_answer_or_error)
{
	start_plain(1);
	ask("cell/pupil", "consult", "add");
	await_value("cell/pupil", "1005");
	ask("cell/pupil", "consult", "fail");
	await_value("cell/pupil", "-121");
	/* That rejection has reached its asker, so this one is the first dead letter. */
	tell("cell/pupil", "fail", "asker");
	ask("cell/pupil", "get", "");
	expect_dead("cell/pupil", "fail", "no asker");
}

TEST(id__makes_a_repetition_harmless)
{
	const struct petal_durable_call first =
		CALL(.to = "cell/id", .method = "add", .bytes = "1", .id = "a");
	struct petal_durable_call other = first;

	start_plain(1);
	assert_string_equal(run(first, 0), "1");
	other.id = "b";
	other.verb = PETAL_DURABLE_SEND;
	run(other, 0);
	run(other, 0);
	assert_string_equal(run(first, 0), "1");
	assert_string_equal(ask("cell/id", "get", ""), "2");
	other = first;
	other.to = "cell/id2";
	other.bytes = "7";
	assert_string_equal(run(other, 0), "7");
}

TEST(id__refuses_other_bytes)
{
	struct petal_durable_call call =
		CALL(.verb = PETAL_DURABLE_SEND, .to = "cell/bytes",
		     .method = "add", .bytes = "1", .id = "a");

	start_plain(1);
	assert_string_equal(ask("cell/bytes", "get", ""), "0");
	stop(&members[1]);
	run(call, 0);
	call.bytes = "2";
	run(call, 0);
	start_plain(1);
	assert_string_equal(ask("cell/bytes", "get", ""), "1");
	expect_dead("cell/bytes", "add", "its id was used");
	run(call, -EEXIST);
	call.verb = PETAL_DURABLE_ASK;
	assert_non_null(strstr(run(call, -EEXIST), "other arguments"));
	call.bytes = "1";
	assert_string_equal(run(call, 0), "1");
}

TEST(id__repeats_a_long_answer)
{
	struct member *worker = start_plain(1);

	for (unsigned length = 1017; length <= 1020; length++) {
		char text[8];

		snprintf(text, sizeof(text), "%u", length);
		for (unsigned i = 0; i < 3; i++) {
			run(CALL(.to = "cell/wordy", .method = "long",
				 .bytes = text, .id = text),
			    0);
			assert_int_equal(last.call.answer_length, length);
		}
	}
	assert_int_equal(worker->turns, 4);
}

TEST(id__keeps_the_order_of_a_handle_with_cancelled_calls)
{
	static struct asked sent[7];

	create("cell");
	for (unsigned i = 0; i < 7; i++)
		begin(&sent[i],
		      CALL(.verb = PETAL_DURABLE_SEND, .to = "cell/line",
			   .method = "digit", .bytes = name_of("", i + 1),
			   .id = i % 3 == 0 ? name_of("id", i) : NULL));
	petal_durable_cancel(members[0].durable, &sent[1].call);
	petal_durable_cancel(members[0].durable, &sent[3].call);
	for (unsigned i = 0; i < 7; i++)
		end_of(&sent[i], i == 1 || i == 3 ? -EAGAIN : 0);
	start_plain(1);
	assert_string_equal(ask("cell/line", "get", ""), "13567");
	begin(&sent[0], CALL(.to = "cell/line", .method = "get", .id = "last"));
	begin(&sent[1], CALL(.to = "cell/line", .method = "get"));
	petal_durable_close(members[0].durable);
	members[0].durable = NULL;
	assert_true(sent[0].has_ended && sent[1].has_ended);
}

#ifdef SIMULATED
TEST(id__holds_when_a_repetition_outwaits_the_first_answer)
{
	struct petal_durable_call call =
		CALL(.to = "cell/id", .method = "add", .bytes = "1", .id = "a");

	start_plain(1);
	assert_string_equal(run(call, 0), "1");
	stop(&members[1]);
	assert_string_equal(run(call, 0), "1");
	call.verb = PETAL_DURABLE_SEND;
	run(call, 0);
	assert_ok(petal_sim_run(sim, DURABLE_ANSWER_NS + PETAL_S(10)));
	start_plain(1);
	run(call, 0);
	call.verb = PETAL_DURABLE_ASK;
	assert_non_null(strstr(run(call, -ENODATA), "has had its turn"));
	assert_string_equal(ask("cell/id", "get", ""), "1");
}

static void on_item(struct store_call *call, const struct store_item *item)
{
	(void)call, (void)item;
}

static void expect_answers(uint64_t token, int count)
{
	struct store_call get = { .verb = STORE_GET,
				  .queue = STORE_ANSWERS,
				  .key = token,
				  .deadline_ns = NEVER,
				  .each = on_item,
				  .done = on_found };

	last.has_ended = false;
	durable_start(members[0].durable, &get);
	end_of(&last, count);
}

TEST(answer__that_nobody_reads_lasts_about_as_long_as_its_timeout)
{
	uint64_t token;

	create("cell");
	run(CALL(.to = "cell/late", .method = "add", .bytes = "1",
		 .deadline_ns = petal_clock_now_ns() + PETAL_S(10)),
	    -ETIMEDOUT);
	token = petal_mix(members[0].durable->random);
	start_plain(1);
	pass(PETAL_S(11));
	expect_answers(token, 1);
	pass(PETAL_S(5));
	expect_answers(token, 0);
	assert_string_equal(ask("cell/late", "get", ""), "1");
}

static int ask_for_ever(struct petal_sched *sched, void *context)
{
	struct asked *asked = context;
	struct petal_durable *bank;
	const void *answer;

	(void)sched;
	assert_ok(petal_durable_open(address, NULL, &bank));
	asked->call.result = petal_durable_ask(bank, asked->call.to, "add", "2",
					       1, NEVER, &answer);
	asked->has_ended = true;
	strcpy(asked->text,
	       asked->call.result < 0 ? petal_durable_why(bank) : answer);
	petal_durable_close(bank);
	return 0;
}

TEST(ask__that_misses_its_answer_gets_an_error)
{
	static struct asked missed = { .call.to = "cell/x" };
	static struct asked waiting = { .call.to = "other/x" };

	create("cell");
	create("other");
	assert_ok(petal_sim_process(sim, "a@n1", ask_for_ever, &missed));
	assert_ok(petal_sim_process(sim, "b@n1", ask_for_ever, &waiting));
	assert_ok(petal_sim_faults(sim, "cut n1 at 100ms for 320s"));
	pass(PETAL_MS(200));
	start_plain(1);
	await_value("cell/x", "2");
	assert_ok(petal_sim_run(sim, PETAL_S(360)));
	assert_non_null(strstr(end_of(&missed, -ENODATA), "expired"));
	start(2, (struct petal_kind){ .name = "other" });
	assert_string_equal(end_of(&waiting, 1), "2");
}
#endif

TEST(id__drops_a_repetition_that_was_sent_before_the_turn)
{
	create("cell");
	for (unsigned i = 0; i < 2; i++)
		run(CALL(.verb = PETAL_DURABLE_SEND, .to = "cell/early",
			 .method = "add", .bytes = "1", .id = "a"),
		    0);
	start_plain(1);
	assert_string_equal(ask("cell/early", "get", ""), "1");
}

TEST(names__with_one_key_stay_apart)
{
	members[0].durable->key_mask = key_mask = 2;
	start(1, (struct petal_kind){ .name = "crowd" });
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned i = 0; i < 6; i++)
			ask(name_of("crowd/", i), "add", name_of("", i));
	}
	ask("crowd/0", "add", "1");
	ask("crowd/2", "delete", "");
	ask("crowd/3", "replace", "");
	await_value("crowd/3", "10");
	assert_string_equal(state_of("crowd/5"), "crowd/5=10 v0 t0");
	assert_string_equal(state_of("crowd/1"), "crowd/1=2 v0 t0");
	run(CALL(.verb = PETAL_DURABLE_READ, .to = "crowd/2"), -ENOENT);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "crowd"), 0);
	assert_int_equal(last.count, 5);
}

TEST(list__shows_each_actor_once)
{
	static struct asked asked[600];

	start(1, (struct petal_kind){ .name = "many" });
	for (unsigned i = 0; i < 600; i++)
		begin(&asked[i], CALL(.to = name_of("many/", i),
				      .method = "add", .bytes = "3"));
	for (unsigned i = 0; i < 600; i++)
		assert_string_equal(end_of(&asked[i], 0), "3");
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "many"), 0);
	assert_int_equal(last.count, 600);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = ""), 0);
	assert_true(last.count >= 600);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "none"), -ENOENT);
}

TEST(ask__without_a_worker_times_out_or_is_cancelled)
{
	create("idle");
	tell("idle/x", "get", "");
	run(CALL(.to = "idle/x", .method = "get",
		 .deadline_ns = petal_clock_now_ns() + PETAL_MS(200)),
	    -ETIMEDOUT);
	begin(&last, CALL(.to = "idle/x", .method = "get"));
	pass(PETAL_MS(100));
	petal_durable_cancel(members[0].durable, &last.call);
	end_of(&last, -ETIMEDOUT);
	begin(&last, CALL(.to = "idle/x", .method = "get"));
	petal_durable_close(members[0].durable);
	members[0].durable = NULL;
	assert_outcome(last.call.result, -ECANCELED);
}

static void use_ring(const char *prefix)
{
	snprintf(small_ring, sizeof(small_ring), "%s%s", prefix, address);
	petal_durable_close(members[0].durable);
	join(&members[0]);
}

#define CHECK(kind) CALL(.verb = PETAL_DURABLE_CHECK_KIND, .to = (kind))
#define DELETE(kind) CALL(.verb = PETAL_DURABLE_DISCARD_KIND, .to = (kind))

TEST(kind__that_no_worker_has_served_is_named_with_the_others)
{
	static const char sentence[] =
		"no worker has ever served the kind 'sell'; "
		"the ring's other kinds are: cell";
	static struct asked asked;

	use_ring("typo");
	start_plain(1);
	ask("cell/x", "get", "");
	begin(&asked, CALL(.to = "sell/x", .method = "get"));
	UNTIL(strcmp(members[0].durable->why, sentence) == 0);
	petal_durable_cancel(members[0].durable, &asked.call);
	assert_non_null(strstr(end_of(&asked, -EAGAIN),
			       "no worker has ever served the kind 'sell'"));
	assert_string_equal(run(CHECK("sell"), -ESRCH), sentence);
	/* The same holds for a kind that an operator has created, but its message is sent. */
	petal_durable_close(members[0].durable);
	join(&members[0]);
	create("sell");
	begin(&asked, CALL(.to = "sell/x", .method = "get"));
	UNTIL(strcmp(members[0].durable->why, sentence) == 0);
	petal_durable_cancel(members[0].durable, &asked.call);
	assert_non_null(strstr(end_of(&asked, -ETIMEDOUT), sentence));
	assert_string_equal(run(CHECK("sell"), -ESRCH), sentence);
	stop(&members[1]);
	run(CHECK("cell"), 0);
}

TEST(send__waits_for_the_first_worker_and_takes_no_place)
{
	static struct asked sent[6], mistyped[STORE_QUEUES_MAX + 1];
	const unsigned typos = sizeof(mistyped) / sizeof(mistyped[0]);
	uint64_t deadline_ns;
	char text[64];

	use_ring("unserved");
	start_plain(1);
	ask("cell/x", "get", "");
	for (unsigned i = 0; i < 6; i++)
		begin(&sent[i],
		      CALL(.verb = PETAL_DURABLE_SEND, .to = "late/x",
			   .method = "digit", .bytes = name_of("", i + 1),
			   .id = i == 2 ? "a" : NULL));
	assert_string_equal(ask("cell/x", "add", "1"), "1");
	deadline_ns = petal_clock_now_ns() + PETAL_MS(500);
	for (unsigned i = 0; i < typos; i++) {
		snprintf(text, sizeof(text), "typo%u/x", i);
		begin(&mistyped[i], CALL(.verb = i % 2 == 0 ? PETAL_DURABLE_SEND
							    : PETAL_DURABLE_ASK,
					 .to = text, .method = "get",
					 .deadline_ns = deadline_ns));
	}
	for (unsigned i = 0; i < typos; i++) {
		snprintf(text, sizeof(text),
			 "no worker has ever served the kind 'typo%u'", i);
		assert_non_null(strstr(end_of(&mistyped[i], -EAGAIN), text));
	}
	assert_true(petal_clock_now_ns() >= deadline_ns);
	assert_string_equal(run(CHECK("late"), -ESRCH),
			    "no worker has ever served the kind 'late'; "
			    "the ring's other kinds are: cell");
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "late"), -ENOENT);
	for (unsigned i = 0; i < 6; i++)
		assert_false(sent[i].has_ended);
	start(2, (struct petal_kind){ .name = "late" });
	assert_string_equal(ask("late/x", "digit", "7"), "1234567");
	for (unsigned i = 0; i < 6; i++)
		end_of(&sent[i], 0);
}

TEST(turn__that_sends_to_an_unserved_kind_waits_for_its_worker)
{
	uint64_t start_ns;

	use_ring("unserved");
	start(1, (struct petal_kind){ .tries = 2 });
	tell("cell/sender", "tell", "tardy/x");
	start_ns = petal_clock_now_ns();
	assert_non_null(strstr(run(CALL(.to = "cell/asked", .method = "tell",
					.bytes = "tardy/x"),
				   -EREMOTEIO),
			       "no worker has ever served the kind 'tardy'"));
	assert_true(petal_clock_now_ns() - start_ns >= PETAL_S(3));
	run(CALL(.verb = PETAL_DURABLE_READ, .to = "cell/sender"), -ENOENT);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "tardy"), -ENOENT);
	start(2, (struct petal_kind){ .name = "tardy" });
	assert_string_equal(ask("cell/sender", "get", ""), "1");
	assert_string_equal(ask("cell/asked", "get", ""), "0");
	assert_string_equal(ask("tardy/x", "get", ""), "1");
}

TEST(kind__that_is_deleted_gives_its_place_to_the_next)
{
	static struct asked asked;
	unsigned count = 0;

	use_ring("kinds");
	start_plain(1);
	ask("cell/x", "add", "1");
	do {
		begin(&last, creation_of(name_of("typo", count++)));
		UNTIL(last.has_ended);
	} while (last.call.result == 0);
	assert_int_equal(count, 22);
	assert_non_null(strstr(end_of(&last, -ENOSPC), "--delete"));
	run(DELETE("cell"), -ENOTEMPTY);
	run(DELETE("none"), -ENOENT);
	tell("typo3/x", "add", "5");
	begin(&asked, CALL(.to = "typo3/x", .method = "get"));
	tell("typo3/y", "get", "");
	run(CALL(.verb = PETAL_DURABLE_DELETE_KIND, .to = "typo3"), -ENOTEMPTY);
	run(DELETE("typo3"), 0);
	assert_null(strstr(run(CHECK("none"), -ESRCH), "typo3"));
	assert_non_null(strstr(
		run(CALL(.to = "cell/x", .method = "put", .bytes = "audit"),
		    -EREMOTEIO),
		"use one of its plain queues"));
	start(2, (struct petal_kind){ .name = "next" });
	assert_string_equal(ask("next/x", "new", ""), "0 new");
	assert_string_equal(ask("cell/x", "get", ""), "1");
	end_of(&asked, -ENODATA);
}

TEST(kind__that_is_deleted_comes_back_for_its_callers_and_workers)
{
	static struct asked sent;

	use_ring("again");
	create("cell");
	tell("cell/x", "add", "5");
	join(&members[3]);
	members[0].is_frozen = true;
	last = (struct asked){ .call = DELETE("cell") };
	last.call.size = sizeof(last.call);
	last.call.deadline_ns = NEVER;
	assert_ok(petal_durable_run(members[3].durable, &last.call));
	members[0].is_frozen = false;
	begin(&sent, CALL(.verb = PETAL_DURABLE_SEND, .to = "cell/x",
			  .method = "add", .bytes = "1"));
	pass(PETAL_MS(200));
	assert_false(sent.has_ended);
	start_plain(1);
	end_of(&sent, 0);
	assert_string_equal(ask("cell/x", "vanish", ""), "1");
	members[1].is_frozen = true;
	run(DELETE("cell"), 0);
	create("next");
	tell("next/x", "add", "2");
	tell("next/x", "digit", "3");
	members[1].is_frozen = false;
	assert_string_equal(ask("cell/x", "new", ""), "0 new");
	start(2, (struct petal_kind){ .name = "next" });
	assert_string_equal(ask("next/x", "get", ""), "23");
}

TEST(kind__that_is_deleted_gives_each_asker_an_error)
{
	use_ring("askers");
	create("cell");
	start(1, (struct petal_kind){ .name = "other" });
	tell("cell/oracle", "add", "1");
	for (unsigned i = 0; i < 3; i++)
		ask(name_of("other/", i), "consult", "add");
	run(DELETE("cell"), 0);
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(atol(ask(name_of("other/", i), "get", "")),
				 -ENODATA);
}

TEST(kind__that_is_deleted_ends_an_ask_with_an_id_before_its_deadline)
{
	static struct asked asked;

	use_ring("withid");
	create("cell");
	begin(&asked,
	      CALL(.to = "cell/x", .method = "add", .bytes = "4", .id = "a",
		   .deadline_ns = petal_clock_now_ns() + ID_TIMEOUT_NS));
	tell("cell/x", "get", "");
	run(DELETE("cell"), 0);
	end_of(&asked, -ENODATA);
	start_plain(1);
	assert_string_equal(run(CALL(.to = "cell/x", .method = "add",
				     .bytes = "4", .id = "a"),
				0),
			    "4");
}

TEST(kind__whose_messages_are_retried_is_deleted_beside_its_workers)
{
	unsigned turns;

	use_ring("retried");
	for (unsigned i = 1; i < HANDLES; i++)
		start(i, (struct petal_kind){ .tries = 1000 });
	for (unsigned i = 0; i < 30; i++)
		tell(name_of("cell/", i % 3), "again", "1000");
	pass(PETAL_MS(700));
	turns = members[1].turns + members[2].turns + members[3].turns;
	run(DELETE("cell"), 0);
	assert_in_range(members[1].turns + members[2].turns + members[3].turns -
				turns,
			0, 9);
	assert_string_equal(ask("cell/0", "new", ""), "0 new");
}

static void await_mark(const char *kind)
{
	do {
		pass(PETAL_MS(20));
		begin(&last, CHECK(kind));
		UNTIL(last.has_ended);
	} while (last.call.result == -ESRCH);
	assert_ok(last.call.result);
}

TEST(kind__that_is_deleted_counts_as_served_only_while_its_worker_runs)
{
	use_ring("marks");
	start_plain(1);
	ask("cell/x", "vanish", "");
	members[1].is_frozen = true;
	run(DELETE("cell"), 0);
	run(CHECK("cell"), -ESRCH);
	members[1].is_frozen = false;
	await_mark("cell");
	/* The mark may come back before the kind does. */
	ask("cell/x", "vanish", "");
	/* This time, the kind is back in its place before the worker notices anything. */
	members[1].is_frozen = true;
	run(DELETE("cell"), 0);
	create("cell");
	tell("cell/x", "get", "");
	members[1].is_frozen = false;
	await_mark("cell");
}

#ifndef SIMULATED
static const struct store_operations *uncounted;
static unsigned fruitful_takes;
static const struct store_call *last_drop;
static void (*end_take)(struct store_call *call, int result, const char *why);

static void count_take(struct store_call *call, int result, const char *why)
{
	fruitful_takes += result > 0;
	end_take(call, result, why);
}

static void start_counted(struct store *store, struct store_call *call)
{
	if (call->verb == STORE_TAKE) {
		end_take = call->done;
		call->done = count_take;
	}
	if (call->verb == STORE_DROP)
		last_drop = call;
	uncounted->start(store, call);
}

static void watch_store(void)
{
	static struct store_operations counted;
	struct store *store = members[0].durable->store;

	uncounted = store->operations;
	counted = *uncounted;
	counted.start = start_counted;
	store->operations = &counted;
	fruitful_takes = 0;
	last_drop = NULL;
}

static struct store_item stored;

static void on_stored(struct store_call *call, const struct store_item *item)
{
	(void)call;
	stored = *item;
}

static int call_store(struct store_call call)
{
	call.deadline_ns = call.deadline_ns != 0 ? call.deadline_ns : NEVER;
	call.each = on_stored;
	call.done = on_found;
	last.has_ended = false;
	durable_start(members[0].durable, &call);
	UNTIL(last.has_ended);
	return last.call.result;
}

/* Returns the key of the next message, and ends its lease with @end; or returns 0. */
static uint64_t take_paused(uint64_t wait_ns, struct store_call end)
{
	const struct store_call take = { STORE_TAKE, 1, "paused",
					 .deadline_ns = petal_clock_now_ns() +
							wait_ns };

	if (call_store(take) != 1)
		return 0;
	end.receipts = &stored.receipt;
	end.receipt_count = 1;
	end.reason = stored.message.key % 4 == 0 ? -EAGAIN : STORE_AWAITS_CODE;
	assert_ok(call_store(end));
	return stored.message.key;
}

TEST(store__retries_only_the_messages_that_await_code)
{
	const struct store_call pause = { STORE_RELEASE,
					  .for_ns = PETAL_S(86400) };
	const struct store_call ack = { .verb = STORE_COMMIT };

	create("paused");
	for (uint64_t key = 1; key <= 40; key++) {
		const struct store_output send = { "paused", .bytes = "",
						   .key = key };

		assert_ok(call_store((struct store_call){
			STORE_COMMIT, .outputs = &send, .output_count = 1 }));
		assert_int_equal(take_paused(PETAL_S(120), pause), send.key);
	}
	for (unsigned n = 0; n < 2; n++)
		assert_int_equal(call_store((struct store_call){
					 STORE_RETRY, .queue = "absent" }),
				 -ENOENT);
	assert_ok(call_store(
		(struct store_call){ STORE_RETRY, .queue = "paused" }));
	for (unsigned n = 0; n < 30; n++)
		assert_int_not_equal(take_paused(PETAL_S(120), ack) % 4, 0);
	assert_int_equal(take_paused(PETAL_MS(300), ack), 0);
}

TEST(kind__that_outlasts_other_epochs_is_still_deleted)
{
	static struct asked deletion;

	use_ring("epochs");
	start_plain(1);
	ask("cell/x", "arm", "10000000");
	ask("cell/x", "delete", "");
	stop(&members[1]);
	join(&members[3]);
	watch_store();
	begin(&deletion, DELETE("cell"));
	/* The ring has only begun to purge the timer. */
	UNTIL(last_drop != NULL && last_drop->lsn != 0);
	create_elsewhere("a");
	create_elsewhere("b");
	end_of(&deletion, 0);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "cell"), -ENOENT);
}

TEST(kind__with_a_backlog_for_one_actor_is_deleted_in_few_round_trips)
{
	enum { MESSAGES = 5000, WINDOW = 250 };
	static struct asked sent[WINDOW], asked;

	create("old");
	for (unsigned n = 0; n < MESSAGES; n += WINDOW) {
		for (unsigned i = 0; i < WINDOW; i++)
			begin(&sent[i], CALL(.verb = PETAL_DURABLE_SEND,
					     .to = "old/x", .method = "get"));
		UNTIL(sent[WINDOW - 1].has_ended);
		for (unsigned i = 0; i < WINDOW; i++)
			end_of(&sent[i], 0);
	}
	begin(&asked, CALL(.to = "old/x", .method = "get"));
	tell("old/x", "get", "");
	watch_store();
	run(DELETE("old"), 0);
	assert_in_range(fruitful_takes, 1, MESSAGES / 8);
	end_of(&asked, -ENODATA);
}
#endif

TEST(kind__in_its_first_turn_is_not_deleted_and_loses_nothing)
{
	static struct asked deletion;

	use_ring("first");
	start_plain(1);
	tell("cell/x", "park", "");
	UNTIL(parked != NULL);
	tell("cell/x", "add", "3");
	begin(&deletion, DELETE("cell"));
	pass(PETAL_MS(300));
	petal_durable_cancel(members[0].durable, &deletion.call);
	end_of(&deletion, -ETIMEDOUT);
	begin(&deletion, DELETE("cell"));
	petal_turn_save(parked, parked->state, parked->state_length);
	petal_turn_finish(parked, 0);
	end_of(&deletion, -ENOTEMPTY);
	assert_string_equal(ask("cell/x", "get", ""), "3");
	/* The timer of a deleted actor is no obstacle. */
	ask("cell/x", "arm", "10000000");
	ask("cell/x", "delete", "");
	run(DELETE("cell"), 0);
}

TEST(kind__that_is_deleted_among_sends_leaves_none_to_its_successor)
{
	static struct asked deletion, sent;

	use_ring("among");
	members[0].durable->key_mask = key_mask = 0;
	/* The kind "old" comes back in this place, and so leaves its own to "next". */
	create("spare");
	create("old");
	tell("old/x", "get", "");
	run(DELETE("spare"), 0);
	begin(&deletion, DELETE("old"));
	for (unsigned i = 0; i < 20 && !deletion.has_ended; i++) {
		begin(&sent, CALL(.verb = PETAL_DURABLE_SEND, .to = "old/x",
				  .method = "get"));
		while (!sent.has_ended)
			create("old");
		end_of(&sent, 0);
		pass(PETAL_MS(10));
	}
	end_of(&deletion, 0);
	create("old");
	tell("old/x", "get", "");
	start(1, (struct petal_kind){ .name = "next" });
	tell("next/x", "fail", "other");
	ask("next/x", "get", "");
	expect_dead("next/x", "fail", "no other");
}

/* Another handle deletes the kind "old", and the kind "next" gets its place. */
static void replace_kind(struct member *unaware)
{
	struct petal_durable_call call = DELETE("old");
	struct petal_durable *other;

	call.size = sizeof(call);
	call.deadline_ns = NEVER;
	unaware->is_frozen = true;
	join(&members[3]);
	other = members[3].durable;
	assert_ok(petal_durable_run(other, &call));
	create_elsewhere("next");
	assert_ok(petal_durable_send(other, "next/x", "add", "7", 1, NEVER));
	start(2, (struct petal_kind){ .name = "next" });
	UNTIL(members[2].turns == 1);
	stop(&members[2]);
	unaware->is_frozen = false;
}

TEST(kind__that_was_replaced_gets_the_messages_of_an_idle_caller)
{
	static const char *const digits[] = { "1", "2", "3" };
	static struct asked sent[3];

	use_ring("idle");
	create("old");
	tell("old/x", "add", "5");
	replace_kind(&members[0]);
	for (unsigned i = 0; i < 3; i++)
		begin(&sent[i], CALL(.verb = PETAL_DURABLE_SEND, .to = "old/x",
				     .method = "digit", .bytes = digits[i]));
	pass(PETAL_MS(200));
	assert_false(sent[0].has_ended);
	start(1, (struct petal_kind){ .name = "old" });
	for (unsigned i = 0; i < 3; i++)
		end_of(&sent[i], 0);
	assert_string_equal(ask("old/x", "get", ""), "123");
}

TEST(kind__that_was_replaced_gets_the_messages_of_a_running_turn)
{
	struct member *worker;

	use_ring("running");
	create("old");
	worker = start_plain(1);
	ask("cell/x", "tell", "old/x");
	worker->is_hung = true;
	tell("cell/x", "tell", "old/x");
	UNTIL(worker->held_count == 1);
	replace_kind(worker);
	petal_turn_finish(worker->held[0], 0);
	worker->held_count = 0;
	worker->is_hung = false;
	UNTIL(strstr(worker->durable->why, "served the kind 'old'") != NULL);
	start(2, (struct petal_kind){ .name = "old" });
	assert_string_equal(ask("cell/x", "get", ""), "2");
	assert_string_equal(ask("old/x", "get", ""), "1");
}

static unsigned redeliveries;

static int note_redeliveries(struct petal_turn *turn)
{
	redeliveries += turn_of(turn)->taken.redelivered;
	return act(turn);
}

TEST(kind__that_was_replaced_takes_no_message_of_its_successor)
{
	struct member *late;

	use_ring("late");
	late = start(1, (struct petal_kind){ .name = "old" });
	ask("old/x", "vanish", "");
	late->is_frozen = true;
	run(DELETE("old"), 0);
	create("next");
	tell("next/x", "add", "5");
	late->is_frozen = false;
	assert_string_equal(ask("old/x", "new", ""), "0 new");
	redeliveries = 0;
	start(2, (struct petal_kind){ .name = "next",
				      .handle = note_redeliveries });
	assert_string_equal(ask("next/x", "get", ""), "5");
	assert_int_equal(redeliveries, 0);
}

TEST(kind__that_was_replaced_does_not_show_the_actors_of_its_successor)
{
	use_ring("shown");
	create("old");
	tell("old/x", "add", "5");
	replace_kind(&members[0]);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "old"), -ENOENT);
	assert_int_equal(last.count, 0);
	assert_string_equal(state_of("next/x"), "next/x=7 v0 t0");
}

TEST(names__that_are_wrong_are_refused)
{
	static const char *const names[] = {
		"",        "cell",
		"cell/",   "/x",
		"a b/x",   "dead/x",
		"cell/\n", "a-kind-of-more-than-31-characters/x",
	};

	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		assert_outcome(petal_durable_send(members[0].durable, names[i],
						  "m", NULL, 0, NEVER),
			       -EINVAL);
		assert_null(strchr(members[0].durable->why, '\n'));
	}
	assert_outcome(petal_durable_send(members[0].durable, "cell/x", NULL,
					  NULL, 0, NEVER),
		       -EINVAL);
}

TEST(names__of_deleted_queues_are_reserved)
{
	assert_outcome(petal_durable_send(members[0].durable,
					  "unused-queue-4/x", "m", NULL, 0,
					  NEVER),
		       -EINVAL);
	assert_non_null(strstr(petal_durable_why(members[0].durable),
			       "does not begin with 'unused-queue-'"));
	start_plain(1);
	assert_non_null(strstr(run(CALL(.to = "cell/wrong", .method = "put",
					.bytes = "unused-queue-4"),
				   -EREMOTEIO),
			       "does not begin with 'unused-queue-'"));
}

static int block(struct petal_turn *turn)
{
	petal_turn_extend(turn, PETAL_S(100));
	return act(turn);
}

TEST(ask__that_waits_serves_the_kinds_of_its_handle)
{
	struct member *both = start(1, (struct petal_kind){ .handle = block });
	const void *answer;

	assert_ok(petal_durable_send(both->durable, "cell/self", "add", "40", 2,
				     NEVER));
	assert_outcome(petal_durable_ask(both->durable, "cell/self", "add", "2",
					 1, NEVER, &answer),
		       2);
	assert_string_equal(answer, "42");
	assert_outcome(petal_durable_ask(both->durable, "cell/self", "fail",
					 "x", 1, NEVER, &answer),
		       -EREMOTEIO);
	assert_string_equal(petal_durable_why(both->durable), "no x");
}

/* Timers. */

TEST(timer__fires_once_unless_it_is_replaced_or_cancelled)
{
	start_plain(1);
	ask("cell/t1", "cancel", "");
	ask("cell/t2", "replace", "");
	ask("cell/t3", "arm", "100000");
	assert_string_equal(state_of("cell/t3"), "cell/t3=0 v0 t1");
	ask("cell/t3", "arm", "60");
	await_value("cell/t3", "60");
	await_value("cell/t2", "4");
	assert_string_equal(state_of("cell/t1"), "cell/t1=0 v0 t0");
	assert_string_equal(state_of("cell/t3"), "cell/t3=60 v0 t0");
}

TEST(timer__that_fails_is_a_dead_letter)
{
	start_plain(1);
	ask("cell/bomb", "bomb", "");
	assert_string_equal(ask("cell/bomb", "get", ""), "0");
	expect_dead("cell/bomb", "fail", "no timer");
	assert_string_equal(state_of("cell/bomb"), "cell/bomb=0 v0 t0");
}

#ifdef SIMULATED
TEST(timer__that_is_postponed_leaves_no_alarms_behind)
{
	uint64_t events;

	start_plain(1);
	for (unsigned i = 0; i < 100; i++) {
		ask("cell/idle", "arm", "20000");
		pass(PETAL_MS(100));
	}
	events = petal_sim_events(sim);
	pass(PETAL_MS(19800));
	assert_true(petal_sim_events(sim) - events < 50);
	assert_string_equal(state_of("cell/idle"), "cell/idle=0 v0 t1");
	pass(PETAL_MS(200));
	assert_string_equal(state_of("cell/idle"), "cell/idle=20000 v0 t0");
}
#endif

/* Ordinary life. */

TEST(worker__that_hangs_is_replaced_and_fenced)
{
	struct member *hung =
		start(1, (struct petal_kind){ .lease_ns = PETAL_MS(300) });
	static struct asked asked;

	hung->is_hung = true;
	begin(&asked, CALL(.to = "cell/hung", .method = "add", .bytes = "1"));
	UNTIL(hung->held_count > 0);
	hung->is_frozen = true;
	start_plain(2);
	assert_string_equal(end_of(&asked, 0), "1");
	assert_string_equal(ask("cell/hung", "add", "10"), "11");
	hung->is_frozen = hung->is_hung = false;
	stop(hung);
	assert_string_equal(ask("cell/hung", "get", ""), "11");
}

/* Ends a lease behind the back of its worker, as a failover may. */
static void revoke_lease(struct petal_turn *turn)
{
	static struct store_call call;

	call = (struct store_call){ .verb = STORE_EXTEND,
				    .for_ns = 1,
				    .deadline_ns = NEVER,
				    .receipts = &turn_of(turn)->receipt,
				    .receipt_count = 1,
				    .done = on_found };
	durable_start(turn_of(turn)->kind->durable, &call);
}

TEST(lease__that_is_stale_spares_the_others_of_its_batch)
{
	struct member *worker = start_plain(1);
	static struct asked asked[5];

	worker->is_hung = true;
	for (unsigned i = 0; i < 5; i++)
		begin(&asked[i], CALL(.to = name_of("cell/batch", i),
				      .method = "add", .bytes = "1"));
	UNTIL(worker->held_count == 5);
	revoke_lease(worker->held[2]);
	UNTIL(worker->held_count == 6);
	worker->is_hung = false;
	for (unsigned i = 0; i < 5; i++)
		assert_string_equal(end_of(&asked[i], 0), "1");
	assert_int_equal(worker->turns, 6);
}

TEST(lease__that_is_lost_is_reported_by_an_extension)
{
	struct member *worker =
		start(1, (struct petal_kind){ .timeout_ns = PETAL_S(100) });
	static struct asked asked;

	worker->is_hung = true;
	begin(&asked,
	      CALL(.to = "cell/revoked", .method = "add", .bytes = "1"));
	UNTIL(worker->held_count == 1);
	revoke_lease(worker->held[0]);
	UNTIL(worker->held_count == 2);
	UNTIL(petal_turn_extend(worker->held[0], PETAL_S(2000)) == -ESTALE);
	worker->is_hung = false;
	assert_string_equal(end_of(&asked, 0), "1");
}

TEST(turn__that_is_slow_extends_its_timeout)
{
	struct member *worker =
		start(1, (struct petal_kind){ .lease_ns = PETAL_S(1),
					      .tries = 1000 });
	static struct asked asked;
	unsigned turns;

	begin(&asked, CALL(.to = "cell/slow", .method = "park"));
	UNTIL(parked != NULL);
	/* On a busy machine, the lease may be over by now. Then the message comes again. */
	while (petal_turn_extend(parked, PETAL_S(100)) == -ESTALE) {
		petal_turn_finish(parked, -EAGAIN);
		parked = NULL;
		UNTIL(parked != NULL);
	}
	assert_string_equal(ask("cell/quick", "add", "1"), "1");
	turns = worker->turns;
	pass(PETAL_MS(1300));
	assert_int_equal(worker->turns, turns);
	petal_turn_answerf(parked, "late");
	petal_turn_finish(parked, 0);
	assert_string_equal(end_of(&asked, 0), "late");
}

#ifdef SIMULATED
static int dawdle(struct petal_turn *turn)
{
	if (is(turn, "slow"))
		assert_ok(petal_sim_run(sim, PETAL_MS(1400)));
	for (unsigned i = 0; is(turn, "extend") && i < 3; i++) {
		assert_ok(petal_turn_extend(turn, PETAL_S(2)));
		assert_ok(petal_sim_run(sim, PETAL_MS(100)));
	}
	if (is(turn, "sleep"))
		assert_ok(petal_sim_run(sim, PETAL_MS(atol(turn->bytes))));
	return petal_turn_answerf(turn, "%u", turn->tries);
}

TEST(turn__gets_its_whole_timeout_after_a_wait)
{
	static const char *const sleeps[] = { "80", "400", "2000", "2000" };
	static struct asked asked[4];

	create("cell");
	for (unsigned i = 0; i < 4; i++)
		begin(&asked[i], CALL(.to = name_of("cell/", i),
				      .method = "sleep", .bytes = sleeps[i]));
	pass(PETAL_MS(100));
	start(1,
	      (struct petal_kind){ .handle = dawdle, .lease_ns = PETAL_S(2) });
	for (unsigned i = 0; i < 4; i++)
		assert_string_equal(end_of(&asked[i], 0), "1");
}

/* Serves "cell" with a lease of 2 s, and "other" and "third" with @lease_ns. */
static void start_three_kinds(uint64_t lease_ns)
{
	struct member *worker =
		start(1, (struct petal_kind){ .handle = dawdle,
					      .lease_ns = PETAL_S(2) });
	struct petal_kind kind = worker->kind;

	kind.lease_ns = lease_ns;
	kind.name = "other";
	assert_ok(petal_durable_add(worker->durable, &kind));
	kind.name = "third";
	assert_ok(petal_durable_add(worker->durable, &kind));
	pass(PETAL_S(2));
}

/* The worker finds both messages in one step. Neither may lose a lease. */
static void ask_both(struct petal_durable_call first,
		     struct petal_durable_call second)
{
	static struct asked asked[2];

	pass(PETAL_MS(100));
	members[1].is_frozen = true;
	begin(&asked[0], first);
	pass(PETAL_MS(5));
	begin(&asked[1], second);
	pass(PETAL_MS(5));
	members[1].is_frozen = false;
	assert_string_equal(end_of(&asked[0], 0), "1");
	assert_string_equal(end_of(&asked[1], 0), "1");
}

TEST(turn__with_a_long_lease_costs_the_shorter_ones_no_lease)
{
	const struct petal_durable_call quick =
		CALL(.to = "cell/x", .method = "quick");
	const struct petal_durable_call slow =
		CALL(.to = "other/x", .method = "sleep", .bytes = "8000");

	start_three_kinds(PETAL_S(30));
	ask_both(quick, slow);
	ask_both(slow, quick);
}

TEST(kinds__whose_handlers_extend_do_not_starve_the_others)
{
	uint64_t begin_ns;

	create("cell");
	create("other");
	create("third");
	for (unsigned i = 0; i < 100; i++)
		tell(name_of(i % 2 ? "cell/" : "other/", i), "extend", "");
	tell("third/x", "quick", "");
	begin_ns = petal_clock_now_ns();
	start_three_kinds(PETAL_S(2));
	assert_string_equal(ask("third/x", "quick", ""), "1");
	assert_in_range(petal_clock_now_ns() - begin_ns, 0, PETAL_S(5));
}

static int park_or_dawdle(struct petal_turn *turn)
{
	return is(turn, "park") ? handle(turn) : dawdle(turn);
}

TEST(step__with_a_batch_of_slow_turns_soon_returns_to_an_unfinished_one)
{
	struct member *worker =
		start(1, (struct petal_kind){ .handle = park_or_dawdle });

	tell("cell/parked", "park", "");
	for (unsigned i = 0; i < 100; i++)
		ask("cell/x", "quick", "");
	worker->is_frozen = true;
	for (unsigned i = 0; i < 60; i++)
		tell(name_of("cell/", i), "sleep", i == 0 ? "0" : "100");
	for (unsigned i = 0; i < 5; i++) {
		uint64_t begin_ns = petal_clock_now_ns();

		step(worker);
		assert_in_range(petal_clock_now_ns() - begin_ns, 0,
				PETAL_MS(400));
		pass(PETAL_MS(10));
	}
}

TEST(backlog__with_one_try_does_not_delay_the_other_kinds)
{
	struct petal_kind other;
	uint64_t begin_ns;

	create("cell");
	for (unsigned i = 0; i < 1000; i++)
		tell(name_of("cell/", i), "sleep", "3");
	other = start(1, (struct petal_kind){ .handle = dawdle, .tries = 1 })
			->kind;
	other.name = "other";
	assert_ok(petal_durable_add(members[1].durable, &other));
	pass(PETAL_S(1));
	begin_ns = petal_clock_now_ns();
	ask("other/x", "quick", "");
	assert_in_range(petal_clock_now_ns() - begin_ns, 0, PETAL_MS(100));
}

TEST(message__with_one_try_that_has_lost_a_lease_unseen_does_not_run_alone)
{
	const struct petal_kind kind = { .tries = 1, .lease_ns = PETAL_S(2) };
	uint64_t begin_ns;

	start(1, kind);
	pass(PETAL_MS(100));
	members[1].is_frozen = true;
	tell("cell/x", "park", "");
	pass(PETAL_MS(100));
	start(2, kind);
	UNTIL(parked != NULL);
	begin_ns = petal_clock_now_ns();
	ask("cell/y", "get", "");
	assert_in_range(petal_clock_now_ns() - begin_ns, 0, PETAL_MS(50));
}

TEST(turn__that_is_slow_costs_the_waiting_ones_no_lease)
{
	static const char *const kinds[] = { "cell/", "other/" };
	struct member *worker =
		start(1, (struct petal_kind){ .handle = dawdle,
					      .lease_ns = PETAL_S(2) });
	struct petal_kind other = worker->kind;
	static struct asked asked[12];

	other.name = "other";
	assert_ok(petal_durable_add(worker->durable, &other));
	for (unsigned i = 0; i < 100; i++)
		ask(name_of(kinds[i % 2], 0), "quick", "");
	for (unsigned i = 0; i < 12; i++)
		begin(&asked[i],
		      CALL(.to = name_of(kinds[i % 2], i), .method = "slow",
			   .id = i % 3 == 1 ? "x" : NULL));
	for (unsigned i = 0; i < 12; i++)
		assert_string_equal(end_of(&asked[i], 0), "1");
}
#endif

/* The poison is for the actor 1 of @prefix, among the requests of 20 actors. */
static void kill_workers(struct asked *poison, enum petal_durable_verb verb,
			 const char *prefix)
{
	static struct asked asked[40];
	struct member *worker;

	for (unsigned i = 0; i < 40; i++) {
		begin(&asked[i], CALL(.to = name_of(prefix, i % 20),
				      .method = "add", .bytes = "1"));
		if (i == 1)
			begin(poison,
			      CALL(.verb = verb, .to = name_of(prefix, 1),
				   .method = "kill"));
	}
	tell(name_of(prefix, 0), "get", "");
	worker = start_plain(1);
	for (unsigned i = 0; i < 40; i++)
		assert_string_equal(end_of(&asked[i], 0), i < 20 ? "1" : "2");
	assert_in_range(worker->deaths, 3, 5);
	stop(worker);
}

TEST(message__that_kills_workers_is_the_only_one_that_fails)
{
	static struct asked poison;

	create("cell");
	kill_workers(&poison, PETAL_DURABLE_ASK, "cell/asked");
	assert_non_null(strstr(end_of(&poison, -EOWNERDEAD), "5 workers died"));
	kill_workers(&poison, PETAL_DURABLE_SEND, "cell/near");
	end_of(&poison, 0);
	expect_dead("cell/near1", "kill", "5 workers died");
}

/* A worker dies between its take and its handler. */
TEST(message__that_no_handler_has_seen_is_no_dead_letter)
{
	static struct asked asked;

	create("cell");
	begin(&asked, CALL(.to = "cell/unseen", .method = "add", .bytes = "1"));
	for (unsigned i = 0; i < 7; i++) {
		struct member *worker = start_plain(1);
		struct petal_durable *durable = worker->durable;

		assert_ok(petal_durable_step(durable, 0));
		while (durable->worker.kinds->held == 0) {
			step(&members[0]);
			durable_poll(durable, 0);
			await_event(petal_clock_now_ns() + PETAL_MS(1));
		}
		petal_durable_abandon(durable);
		worker->durable = NULL;
	}
	start_plain(1);
	assert_string_equal(end_of(&asked, 0), "1");
}

/* The worker's next take is waiting when its leases end. */
TEST(death__costs_a_message_one_try)
{
	static struct asked asked;

	use_ring("death");
	create("cell");
	create("idle");
	begin(&asked, CALL(.to = "cell/a", .method = "get"));
	for (unsigned tries = 1; tries <= 2; tries++) {
		struct member *worker = start_plain(1);

		worker->is_hung = true;
		UNTIL(worker->held_count == 1);
		assert_int_equal(worker->held[0]->tries, tries);
		assert_int_equal(turn_of(worker->held[0])->taken.redelivered,
				 tries - 1);
		tell("idle/x", "get", "");
		assert_true(worker->durable->worker.kinds->is_taking);
		petal_durable_abandon(worker->durable);
		worker->durable = NULL;
	}
	start_plain(1);
	end_of(&asked, 0);
}

/* Leaves a message that has lost two leases, and so has to run alone. */
static void make_suspect(struct asked *asked)
{
	create("cell");
	begin(asked, CALL(.to = "cell/suspect", .method = "get"));
	for (unsigned i = 0; i < 2; i++) {
		start_plain(2)->is_hung = true;
		UNTIL(members[2].held_count > 0);
		petal_durable_abandon(members[2].durable);
		members[2].durable = NULL;
	}
}

#ifndef SIMULATED
TEST(suspect__runs_alone_among_the_handles_of_its_process)
{
	static struct asked suspect, other;

	is_one_process = true;
	use_ring("process");
	create("idle");
	make_suspect(&suspect);
	start(1, (struct petal_kind){ .name = "other" });
	tell("other/long", "park", "");
	UNTIL(parked != NULL);
	start_plain(2)->is_hung = true;
	UNTIL(members[2].durable->worker.suspect != NULL);
	/* The machine may be busy, so the windows are made longer. */
	members[2].durable->worker.suspect->course.tally.shared = 5;
	members[2].durable->worker.suspect->course.due_ns = NEVER;
	for (unsigned i = 0; i < 8; i++)
		tell("idle/x", "get", "");
	assert_int_equal(members[2].turns, 0);
	petal_turn_finish(parked, 0);
	UNTIL(members[2].turns == 1);
	begin(&other, CALL(.to = "other/next", .method = "get"));
	for (unsigned i = 0; i < 8; i++)
		tell("idle/x", "get", "");
	assert_int_equal(members[1].turns, 1);
	members[2].is_hung = false;
	end_of(&suspect, 0);
	end_of(&other, 0);
}
#endif

TEST(suspect__that_has_done_no_harm_runs_beside_others_again)
{
	static struct asked asked;
	struct member *worker;

	use_ring("cleared");
	make_suspect(&asked);
	worker = start_plain(1);
	worker->is_hung = true;
	UNTIL(worker->held_count == 1);
	worker->held_count = 0;
	petal_turn_finish(worker->held[0], -EAGAIN);
	UNTIL(worker->held_count == 1);
	assert_null(worker->durable->worker.suspect);
	worker->is_hung = false;
	end_of(&asked, 0);
}

TEST(message__with_one_try_kills_one_worker)
{
	static struct asked asked;
	struct member *worker = start(1, (struct petal_kind){ .tries = 1 });

	assert_string_equal(ask("cell/once", "add", "1"), "1");
	begin(&asked, CALL(.to = "cell/once", .method = "kill"));
	assert_non_null(strstr(end_of(&asked, -EOWNERDEAD), "its worker died"));
	assert_int_equal(worker->deaths, 1);
	tell("cell/sent", "kill", "");
	ask("cell/sent", "get", "");
	assert_int_equal(worker->deaths, 2);
	assert_int_equal(
		expect_dead("cell/sent", "kill", "its worker died").tries, 1);
}

TEST(turn__with_one_try_that_is_cut_short_does_not_run_again)
{
	static const int results[] = { -EAGAIN, -EINTR, PETAL_TURN_LATER };

	use_ring("cut-short");
	for (unsigned i = 0; i < 3; i++) {
		struct member *worker =
			start(1, (struct petal_kind){ .tries = 1 });

		parked = NULL;
		tell("cell/x", "park", "");
		UNTIL(parked != NULL);
		petal_durable_stop(worker->durable);
		if (results[i] != PETAL_TURN_LATER)
			petal_turn_finish(parked, results[i]);
		petal_durable_close(worker->durable);
		start_plain(1);
		ask("cell/x", "get", "");
		assert_int_equal(worker->turns, 1);
		expect_dead("cell/x", "park", "");
		stop(worker);
	}
}

static int know_nothing(struct petal_turn *turn)
{
	((struct member *)turn->context)->turns++;
	return -ENOSYS;
}

static int note_tries(struct petal_turn *turn)
{
	return petal_turn_answerf(turn, "%u", turn->tries);
}

TEST(method__that_only_a_newer_worker_knows_waits_for_it)
{
	const struct petal_kind old = { .handle = know_nothing, .tries = 1 };

	use_ring("deploy");
	start(1, old);
	assert_string_equal(run(CALL(.to = "cell/x", .method = "typo"),
				-EREMOTEIO),
			    "no worker knows the method 'typo'");
	start(2, old);
	members[1].turns = 0;
	for (unsigned i = 0; i < 8; i++)
		run(CALL(.verb = PETAL_DURABLE_SEND,
			 .to = name_of("cell/", i % 2), .method = "digit",
			 .bytes = name_of("", i + 1)),
		    0);
	UNTIL(members[1].turns + members[2].turns > 80);
	assert_non_null(strstr(
		run(CALL(.verb = PETAL_DURABLE_CHECK_KIND, .to = "cell/0"),
		    -ENOSYS),
		"its message 'digit'"));
	start(3, (struct petal_kind){ .tries = 1 });
	UNTIL(members[3].turns == 8);
	stop(&members[1]);
	stop(&members[2]);
	assert_string_equal(ask("cell/0", "get", ""), "1357");
	assert_string_equal(ask("cell/1", "get", ""), "2468");
	run(CALL(.verb = PETAL_DURABLE_CHECK_KIND, .to = "cell/0"), 0);
}

#ifndef SIMULATED
static int know_no_digit(struct petal_turn *turn)
{
	return is(turn, "digit") ? know_nothing(turn) : act(turn);
}

TEST(method__that_waits_does_not_fill_the_ring)
{
	static char text[8000];

	use_ring("waiting");
	memset(text, ' ', sizeof(text) - 1);
	start(1, (struct petal_kind){ .handle = know_no_digit });
	tell("cell/x", "digit", "1");
	tell("cell/x", "add", "2");
	for (unsigned i = 0; i < 4 * small.data_bytes / sizeof(text); i++)
		ask("cell/other", "get", text);
	stop(&members[1]);
	start_plain(2);
	assert_string_equal(ask("cell/x", "get", ""), "3");
}
#endif

TEST(failure__during_a_stop_makes_no_dead_letter)
{
	use_ring("stopping");
	start_plain(1);
	tell("cell/x", "park", "");
	UNTIL(parked != NULL);
	petal_durable_stop(members[1].durable);
	petal_turn_finish(parked, -EPIPE);
	stop(&members[1]);
	parked = NULL;
	start_plain(2);
	ask("cell/y", "get", "");
	UNTIL(parked != NULL);
	assert_int_equal(parked->tries, 1);
	petal_turn_finish(parked, 0);
}

#ifdef SIMULATED
static int know_no_typo(struct petal_turn *turn)
{
	return is(turn, "typo") ? know_nothing(turn) : act(turn);
}

TEST(method__that_nobody_knows_waits_until_it_is_rejected)
{
	struct petal_deadletter head;
	uint64_t start_ns;

	start(1, (struct petal_kind){ .handle = know_no_typo });
	start(2, (struct petal_kind){ .handle = know_no_typo });
	tell("cell/x", "typo", "");
	tell("cell/x", "add", "1");
	pass(PETAL_S(200));
	assert_in_range(members[1].turns + members[2].turns, 40, 200);
	start_ns = petal_clock_now_ns();
	for (unsigned i = 0; i < 100; i++)
		ask("cell/other", "get", "");
	assert_true(petal_clock_now_ns() - start_ns < PETAL_S(1));
	assert_non_null(strstr(
		run(CALL(.to = "cell/x", .method = "get",
			 .deadline_ns = petal_clock_now_ns() + PETAL_S(3)),
		    -ETIMEDOUT),
		"waits for a worker that accepts its message 'typo'"));
	run(CALL(.verb = PETAL_DURABLE_REJECT, .to = "cell", .method = "add"),
	    0);
	pass(PETAL_S(5));
	assert_outcome(petal_sim_take(sim, address, "dead", NULL, 0), -ENOENT);
	run(CALL(.verb = PETAL_DURABLE_REJECT, .to = "cell", .method = "typo"),
	    0);
	assert_string_equal(ask("cell/x", "get", ""), "1");
	head = expect_dead("cell/x", "typo", "no worker knows");
	assert_int_equal(head.tries, 1);
	assert_int_equal(head.ends.last[0].kind, PETAL_END_NONE);
	pass(PETAL_S(200));
	tell("cell/x", "typo", "");
	assert_string_equal(ask("cell/x", "get", ""), "1");
	expect_dead("cell/x", "typo", "no worker knows");
	run(CALL(.verb = PETAL_DURABLE_UNREJECT, .to = "cell",
		 .method = "typo"),
	    0);
	start_ns = petal_clock_now_ns();
	run(CALL(.to = "cell/x", .method = "typo"), -EREMOTEIO);
	assert_in_range(petal_clock_now_ns() - start_ns, PETAL_S(3),
			PETAL_S(7));
}

static void tell_many(unsigned count, const char *method)
{
	for (unsigned i = 0; i < count; i++)
		tell(name_of("cell/", i), method, "");
}

TEST(messages__that_wait_cost_less_and_less)
{
	struct member *worker =
		start(1, (struct petal_kind){ .handle = know_no_typo });

	tell_many(200, "typo");
	pass(PETAL_S(300));
	worker->turns = 0;
	pass(PETAL_S(60));
	assert_in_range(worker->turns, 2 * 200, 4 * 200);
	for (unsigned i = 0; i < 200; i += 20)
		run(CHECK(name_of("cell/", i)), -ENOSYS);
	stop(worker);
	worker = start_plain(2);
	pass(PETAL_S(31));
	assert_int_equal(worker->turns, 200);
}

static unsigned adds;

static int count_adds(struct petal_turn *turn)
{
	adds += is(turn, "add");
	return act(turn);
}

static int serve_one_try(int argc, char **argv)
{
	const struct petal_kind kind = { sizeof(kind), "cell", count_adds,
					 .state_bytes = sizeof(long),
					 .tries = 1 };
	struct petal_durable *durable;

	(void)argc, (void)argv;
	assert_ok(petal_durable_open(address, NULL, &durable));
	assert_ok(petal_durable_add(durable, &kind));
	return petal_durable_serve(durable);
}

/* The cut of all workers stands for a restart of all nodes. Each one hits another stage. */
TEST(outage__that_outlasts_the_lease_repeats_no_run_with_one_try)
{
	static char name[] = "cell", *argv[] = { name, NULL };
	static struct asked asked[8];
	char rules[4096], *end = rules;
	unsigned rounds = 0, lost = 0;
	long sum = 0;

	for (unsigned i = 0; i < 3; i++)
		assert_ok(petal_sim_program(
			sim, (const char *[]){ "a@n1", "b@n1", "c@n1" }[i],
			serve_one_try, argv));
	for (unsigned i = 0; i < 60; i++)
		end += sprintf(end, "%scut n1 at %uus for 3s", i > 0 ? ";" : "",
			       500000 + i * 3400037);
	assert_ok(petal_sim_faults(sim, rules));
	while (petal_sim_now_ns(sim) < PETAL_S(205)) {
		for (unsigned i = 0; i < 8; i++)
			begin(&asked[i], CALL(.to = name_of("cell/well", i),
					      .method = "add", .bytes = "1"));
		rounds++;
		for (unsigned i = 0; i < 8; i++) {
			UNTIL(asked[i].has_ended);
			lost += asked[i].call.result == -EOWNERDEAD;
			assert_true(adds <= 8 * rounds);
		}
	}
	for (unsigned i = 0; i < 8; i++)
		sum += atol(ask(name_of("cell/well", i), "get", ""));
	assert_int_equal(sum + lost, 8 * rounds);
	/* A cut costs only the runs that were recorded, and not yet stored. */
	assert_in_range(lost, 1, 60 * 8);
}

TEST(message__that_waits_survives_a_lease_that_ends_after_its_handler)
{
	const struct petal_kind old = { .handle = know_nothing,
					.tries = 1,
					.lease_ns = PETAL_S(2) };

	create("cell");
	tell("cell/x", "add", "1");
	start(1, old);
	UNTIL(members[1].turns == 1);
	members[1].is_frozen = true;
	start(2, old);
	pass(PETAL_S(3));
	members[1].is_frozen = false;
	pass(PETAL_S(10));
	stop(&members[1]);
	stop(&members[2]);
	start_plain(1);
	assert_string_equal(ask("cell/x", "get", ""), "1");
}

static int act_at_once(struct petal_turn *turn)
{
	return act(turn);
}

/* Each ask gets only a few offers in its 3 s. */
TEST(asks__of_a_new_method_all_reach_the_one_worker_that_knows_it)
{
	static struct asked asked[600];
	static char names[600][16];

	start(1, (struct petal_kind){ .handle = know_nothing, .tries = 1 });
	start(2, (struct petal_kind){ .handle = know_nothing, .tries = 1 });
	for (unsigned i = 0; i < 600; i++) {
		snprintf(names[i], sizeof(names[i]), "cell/%u", i);
		begin(&asked[i], CALL(.to = names[i], .method = "get"));
	}
	pass(PETAL_S(1));
	start(3, (struct petal_kind){ .handle = act_at_once, .tries = 1 });
	for (unsigned i = 0; i < 600; i++)
		end_of(&asked[i], 0);
	for (unsigned i = 0; i < 3; i++)
		stop(&members[i + 1]);
	start(1, (struct petal_kind){ .handle = know_nothing });
	run(CALL(.to = "cell/0", .method = "get",
		 .deadline_ns = petal_clock_now_ns() + PETAL_S(15)),
	    -EREMOTEIO);
}

TEST(message__that_check_refuses_survives_the_death_of_its_workers)
{
	const struct petal_kind old = { .check = know_nothing, .tries = 1 };

	create("cell");
	tell("cell/x", "add", "1");
	for (unsigned i = 0; i < 5; i++) {
		struct member *worker = start(1, old);

		UNTIL(worker->turns > 0);
		assert_int_equal(worker->held_count, 0);
		petal_durable_abandon(worker->durable);
	}
	start(1, (struct petal_kind){ .tries = 1 });
	assert_string_equal(ask("cell/x", "get", ""), "1");
}

TEST(result__of_the_only_try_is_stored_without_another_step)
{
	struct member *worker = start(1, (struct petal_kind){ .tries = 1 });
	static struct asked asked;

	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	UNTIL(parked != NULL);
	petal_turn_answerf(parked, "stored");
	petal_turn_finish(parked, 0);
	worker->is_frozen = true;
	assert_string_equal(end_of(&asked, 0), "stored");
}

TEST(message__with_one_try_that_hangs_its_worker_does_not_run_again)
{
	const struct petal_kind kind = { .tries = 1, .lease_ns = PETAL_S(2) };
	static struct asked asked;

	start(1, kind);
	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	UNTIL(parked != NULL);
	start(2, kind);
	pass(PETAL_S(3));
	petal_turn_finish(parked, 0);
	end_of(&asked, -EOWNERDEAD);
	assert_int_equal(members[1].turns + members[2].turns, 1);
}

TEST(again__pauses_longer_after_each_try_unless_the_handler_chooses)
{
	static const uint64_t pauses_ms[] = { 50,    200,   800, 3200,
					      12800, 30000, 7,   90000 };
	static struct asked asked;

	start(1, (struct petal_kind){ .tries = 9 });
	tell("cell/a", "park", "");
	UNTIL(parked != NULL);
	for (unsigned i = 0; i < 8; i++) {
		struct petal_turn *turn = parked;

		parked = NULL;
		petal_turn_finish(
			turn,
			i < 6 ? -EAGAIN
			      : petal_turn_retry(turn, PETAL_MS(pauses_ms[i])));
		pass(PETAL_MS(pauses_ms[i] - 1));
		assert_null(parked);
		pass(PETAL_MS(20));
		assert_non_null(parked);
	}
	petal_turn_finish(parked, 0);
	begin(&asked, CALL(.to = "cell/a", .method = "get"));
	end_of(&asked, 0);
}

TEST(again__keeps_its_chosen_pause_when_it_costs_no_try)
{
	struct member *worker = start_plain(1);

	tell("cell/a", "park", "");
	UNTIL(parked != NULL);
	petal_durable_stop(worker->durable);
	petal_turn_finish(parked, petal_turn_retry(parked, PETAL_S(9)));
	stop(worker);
	start_plain(1);
	parked = NULL;
	pass(PETAL_S(8));
	assert_null(parked);
	UNTIL(parked != NULL);
	assert_int_equal(parked->tries, 1);
	petal_turn_finish(parked, 0);
}

TEST(again__keeps_its_tries_whatever_comes_between_them)
{
	const struct petal_kind newer = { .version = 1, .tries = 7 };
	static struct asked asked;

	start(1, newer);
	ask("cell/a", "add", "1");
	begin(&asked, CALL(.to = "cell/a", .method = "park"));
	for (unsigned tries = 1; tries <= 7; tries++) {
		UNTIL(parked != NULL);
		assert_int_equal(parked->tries, tries);
		petal_turn_finish(parked, -EAGAIN);
		stop(&members[1]);
		parked = NULL;
		start_plain(2);
		pass(PETAL_S(5));
		stop(&members[2]);
		start(1, newer);
	}
	end_of(&asked, -EOWNERDEAD);
}
#endif

TEST(turn__that_a_stop_interrupts_uses_up_no_try)
{
	static struct asked asked;

	create("cell");
	begin(&asked, CALL(.to = "cell/interrupted", .method = "park"));
	for (unsigned i = 0; i < 4; i++) {
		struct member *worker =
			start(1, (struct petal_kind){ .tries = 2 });

		parked = NULL;
		UNTIL(parked != NULL || asked.has_ended);
		assert_false(asked.has_ended);
		assert_int_equal(parked->tries, 1);
		petal_durable_stop(worker->durable);
		petal_turn_finish(parked, i % 2 == 0 ? -EAGAIN : -EINTR);
		stop(worker);
	}
	start_plain(1);
	assert_string_equal(end_of(&asked, 0), "0");
}

#ifdef SIMULATED
TEST(again__keeps_its_tries_after_a_wait_for_a_newer_worker)
{
	const struct petal_kind newer = { .version = 1, .tries = 8 };
	static struct asked asked;

	start(1, newer);
	ask("cell/a", "add", "1");
	stop(&members[1]);
	start_plain(2);
	begin(&asked, CALL(.to = "cell/a", .method = "again", .bytes = "99"));
	pass(PETAL_S(10));
	stop(&members[2]);
	start(1, newer);
	end_of(&asked, -EOWNERDEAD);
	assert_int_equal(members[1].turns, 8);
}

/* Each sleeper has a take in flight, and later finds a message whose lease has ended. */
TEST(message__that_sleeping_workers_have_had_is_no_dead_letter)
{
	const struct petal_kind kind = { sizeof(kind), "cell", act,
					 .state_bytes = sizeof(long) };
	struct petal_durable *sleepers[12];
	static struct asked asked;

	create("cell");
	for (unsigned i = 0; i < 12; i++) {
		assert_ok(petal_durable_open(address, NULL, &sleepers[i]));
		assert_ok(petal_durable_add(sleepers[i], &kind));
		assert_ok(petal_durable_step(sleepers[i], 0));
	}
	begin(&asked, CALL(.to = "cell/a", .method = "add", .bytes = "1"));
	pass(PETAL_S(30));
	for (unsigned i = 0; i < 12; i++) {
		for (unsigned k = 0; k < 50; k++) {
			assert_ok(petal_durable_step(sleepers[i], 0));
			pass(PETAL_MS(1));
		}
		petal_durable_close(sleepers[i]);
	}
	start_plain(1);
	assert_string_equal(end_of(&asked, 0), "1");
}

TEST(suspect__waits_only_briefly_for_a_long_turn)
{
	static struct asked asked;
	struct member *worker =
		start(1, (struct petal_kind){ .name = "other",
					      .lease_ns = PETAL_S(2) });
	struct petal_kind cell = worker->kind;
	uint64_t start_ns;

	tell("other/long", "park", "");
	UNTIL(parked != NULL);
	assert_ok(petal_turn_extend(parked, PETAL_S(3600)));
	make_suspect(&asked);
	cell.name = "cell";
	assert_ok(petal_durable_add(worker->durable, &cell));
	start_ns = petal_clock_now_ns();
	assert_string_equal(end_of(&asked, 0), "0");
	assert_string_equal(ask("other/next", "add", "1"), "1");
	assert_in_range(petal_clock_now_ns() - start_ns, PETAL_MS(250),
			PETAL_MS(300));
}

/* Starts a worker of the kind "cell" that is in a turn of @other, which may take an hour. */
static struct member *start_busy(const char *other)
{
	struct member *worker =
		start(1, (struct petal_kind){ .name = other,
					      .lease_ns = PETAL_S(2) });
	struct petal_kind cell = worker->kind;
	char actor[64];

	parked = NULL;
	snprintf(actor, sizeof(actor), "%s/long", other);
	tell(actor, "park", "");
	UNTIL(parked != NULL);
	assert_ok(petal_turn_extend(parked, PETAL_S(3600)));
	cell.name = "cell";
	assert_ok(petal_durable_add(worker->durable, &cell));
	worker->is_hung = true;
	return worker;
}

TEST(suspect__is_not_blamed_for_deaths_beside_a_long_turn)
{
	static struct asked asked;

	make_suspect(&asked);
	for (unsigned i = 0; i < 5; i++) {
		struct member *worker = start_busy(name_of("other", i));

		UNTIL(worker->held_count == 1 || asked.has_ended);
		assert_false(asked.has_ended);
		petal_durable_abandon(worker->durable);
		worker->durable = NULL;
	}
	start_plain(1);
	assert_string_equal(end_of(&asked, 0), "0");
}

/* Each worker is in a turn of 10 s when it gets the suspect. */
TEST(suspect__that_kills_busy_workers_gets_to_run_alone)
{
	static struct asked asked;
	unsigned deaths = 0, alone = 0;

	make_suspect(&asked);
	while (!asked.has_ended) {
		struct member *worker = start_busy(name_of("other", deaths));
		uint64_t end_ns = petal_clock_now_ns() + PETAL_S(10);

		UNTIL(worker->held_count == 1 || asked.has_ended ||
		      petal_clock_now_ns() >= end_ns);
		if (worker->held_count == 0) {
			petal_turn_finish(parked, 0);
			UNTIL(worker->held_count == 1 || asked.has_ended);
			alone += worker->held_count;
		}
		deaths += worker->held_count;
		assert_true(deaths <= 6);
		petal_durable_abandon(worker->durable);
		worker->durable = NULL;
	}
	end_of(&asked, -EOWNERDEAD);
	assert_int_equal(alone, 3);
}

TEST(suspect__that_is_never_finished_beside_a_long_turn_is_a_dead_letter)
{
	static struct asked asked;
	struct member *worker;

	make_suspect(&asked);
	worker = start_busy("other");
	end_of(&asked, -EOWNERDEAD);
	assert_int_equal(worker->held_count, 5 + 8);
}

/* Each run hangs one more thread of the process, which then takes no further step. */
TEST(suspect__that_hangs_the_threads_of_a_process_is_a_dead_letter)
{
	static struct asked asked;
	static struct process process;

	make_suspect(&asked);
	for (unsigned i = 1; i <= 3; i++) {
		struct member *worker =
			start(i, (struct petal_kind){ .timeout_ns = PETAL_S(2),
						      .tries = 3 });

		worker->durable->worker.process = &process;
		worker->is_hung = true;
		UNTIL(worker->held_count == 1 || asked.has_ended);
		assert_false(asked.has_ended);
		worker->is_blocked = true;
		pass(PETAL_S(3));
	}
	petal_durable_abandon(members[1].durable);
	start(1, (struct petal_kind){ .tries = 3 });
	end_of(&asked, -EOWNERDEAD);
}

static int park_suspect(struct petal_turn *turn)
{
	return turn->tries == 3 ? PETAL_TURN_LATER : handle(turn);
}

TEST(suspect__that_is_never_finished_runs_again_after_its_timeout)
{
	static struct asked asked;

	make_suspect(&asked);
	start(1, (struct petal_kind){ .handle = park_suspect,
				      .lease_ns = PETAL_S(2) });
	assert_string_equal(end_of(&asked, 0), "0");
}

TEST(stop__ends_after_the_timeout_of_a_turn_that_is_never_finished)
{
	struct member *worker =
		start(1, (struct petal_kind){ .lease_ns = PETAL_S(30) });
	uint64_t start_ns = petal_clock_now_ns();
	int outcome;

	tell("cell/last", "park", "");
	UNTIL(parked != NULL);
	petal_durable_stop(worker->durable);
	do
		outcome = petal_durable_step(worker->durable, NEVER);
	while (outcome == 0 && petal_clock_now_ns() < start_ns + PETAL_S(60));
	assert_outcome(outcome, PETAL_DURABLE_STOPPED);
	assert_in_range(petal_clock_now_ns() - start_ns, PETAL_S(30),
			PETAL_S(31));
}

TEST(reply__for_a_deleted_kind_waits_unless_it_is_a_rejection)
{
	create("cell");
	start(2, (struct petal_kind){ .name = "other" });
	ask("other/pupil", "consult", "fail");
	ask("other/pupil", "consult", "add");
	ask("other/pupil", "delete", "");
	stop(&members[2]);
	run(DELETE("other"), 0);
	start_plain(1);
	pass(PETAL_S(60));
	expect_dead("cell/oracle", "fail", "served the kind 'other'");
	assert_outcome(petal_sim_take(sim, address, "dead", NULL, 0), -ENOENT);
	run(CALL(.verb = PETAL_DURABLE_READ, .to = "cell/oracle"), -ENOENT);
	start(2, (struct petal_kind){ .name = "other" });
	assert_string_equal(ask("cell/oracle", "get", ""), "5");
	await_value("other/pupil", "1005");
}
#endif

static int to_cents(struct petal_turn *turn)
{
	const long state[2] = { 100 * *(long *)turn->state, 0 };

	assert_int_equal(turn->version, 1);
	return petal_turn_save(turn, state, sizeof(state));
}

TEST(version__is_converted_once_and_never_by_an_older_worker)
{
	struct member *old = start(1, (struct petal_kind){ .version = 1 });
	const struct petal_kind newer = { .version = 2, .convert = to_cents };
	static struct asked asked;

	ask("cell/version", "add", "3");
	stop(old);
	start(2, newer);
	assert_string_equal(ask("cell/version", "add", "1"), "301");
	stop(&members[2]);
	old = start(1, (struct petal_kind){ .version = 1, .tries = 1 });
	begin(&asked,
	      CALL(.to = "cell/version", .method = "add", .bytes = "1"));
	UNTIL(strstr(old->durable->why, "waits for a worker of version 2") !=
	      NULL);
	pass(PETAL_MS(200));
	assert_int_equal(old->turns, 0);
	assert_string_equal(state_of("cell/version"), "cell/version=301 v2 t0");
	start(2, newer);
	assert_string_equal(end_of(&asked, 0), "302");
}

TEST(close__of_a_worker_costs_no_message_a_try)
{
	static struct asked asked;

	use_ring("close");
	start(1, (struct petal_kind){ .handle = note_tries });
	ask("cell/x", "get", "");
	/* Its take gets the message while the program does not step. */
	members[1].is_frozen = true;
	begin(&asked, CALL(.to = "cell/y", .method = "get"));
	tell("cell/y", "get", "");
	pass(PETAL_MS(20));
	petal_durable_close(members[1].durable);
	start(1, (struct petal_kind){ .handle = note_tries });
	assert_string_equal(end_of(&asked, 0), "1");
	/* The same holds for a turn that has begun. */
	create("long");
	tell("long/x", "park", "");
	for (unsigned i = 0; i < 3; i++) {
		parked = NULL;
		start(2, (struct petal_kind){ .name = "long", .tries = 2 });
		UNTIL(parked != NULL);
		assert_int_equal(parked->tries, 1);
		petal_durable_close(members[2].durable);
		members[2].durable = NULL;
	}
}

static int extend_late(struct petal_turn *turn)
{
	if (turn->tries > 1)
		return act(turn);
	turn_of(turn)->course.due_ns = petal_clock_now_ns();
	assert_int_equal(petal_turn_extend(turn, PETAL_S(100)), -ESTALE);
	/* The worker is still recording the timeout. */
	assert_int_equal(petal_turn_extend(turn, PETAL_S(100)), -ESTALE);
	return act(turn);
}

TEST(turn__that_extends_too_late_has_no_effect_and_runs_again)
{
	start(1, (struct petal_kind){ .handle = extend_late,
				      .lease_ns = PETAL_MS(300),
				      .tries = 1000 });
	assert_string_equal(ask("cell/tardy", "add", "2"), "2");
}

TEST(worker__that_reports_a_hang_finishes_its_turns_and_begins_none)
{
	struct member *worker = start_plain(1);
	static struct asked asked;

	begin(&asked, CALL(.to = "cell/beside", .method = "park"));
	UNTIL(parked != NULL);
	petal_durable_set_hung(worker->durable, true);
	tell("cell/behind", "add", "1");
	petal_turn_finish(parked, 0);
	assert_string_equal(end_of(&asked, 0), "");
	pass(PETAL_MS(100));
	assert_int_equal(worker->turns, 1);
	petal_durable_set_hung(worker->durable, false);
	assert_string_equal(ask("cell/behind", "get", ""), "1");
}

/* Workflows and groups. */

/* The library does not export journal_is_page(). */
static void on_page(struct store_call *, const struct store_item *item)
{
	last.count += *(const uint8_t *)item->value == 0xda;
}

static unsigned count_pages(const char *queue)
{
	struct store_call scan = { STORE_SCAN,      64,
				   queue,           .deadline_ns = NEVER,
				   .each = on_page, .done = on_found };

	last.count = 0;
	do {
		last.has_ended = false;
		durable_start(members[0].durable, &scan);
		UNTIL(last.has_ended);
		assert_true(last.call.result >= 0);
	} while (scan.key != 0);
	return last.count;
}

static void start_stock(void)
{
	start(3, (struct petal_kind){ .name = "stock" });
}

/* Runs the first half of an order. */
static void begin_order(struct asked *asked, const char *actor)
{
	begin(asked, CALL(.to = actor, .method = "order", .bytes = "5"));
	await_value(actor, "10");
}

static const char *send_signal(const char *actor)
{
	return ask(actor, "add", name_of("", SIGNAL));
}

TEST(workflow__outlives_its_workers_and_leaves_no_page)
{
	static struct asked asked;

	use_ring("flows");
	start_stock();
	start_plain(1);
	begin_order(&asked, "cell/order");
	assert_true(count_pages("cell") > 1);
	stop(&members[1]);
	start_plain(2);
	fatal_effect = 15;
	send_signal("cell/order");
	UNTIL(members[2].deaths == 1);
	start_plain(1);
	await_value("cell/order", "100020");
	assert_false(asked.has_ended);
	send_signal("cell/order");
	assert_string_equal(end_of(&asked, 0), ORDER_ANSWER);
	assert_int_equal(effects, ROUNDS + 1);
	assert_string_equal(ask("stock/cell/order", "get", ""), "20");
	assert_string_equal(state_of("cell/order"), "cell/order=200020 v0 t0");
	assert_int_equal(count_pages("cell"), 0);
	/* An actor that asks gets the answer at the end, too. */
	ask("cell/pupil", "consult", "order");
	await_value("cell/oracle", "10");
	assert_string_equal(ask("cell/pupil", "get", ""), "0");
	send_signal("cell/oracle");
	send_signal("cell/oracle");
	await_value("cell/pupil", "211215");
	assert_int_equal(count_pages("cell"), 0);
}

TEST(workflow__of_a_deleted_actor_ends_and_leaves_no_page)
{
	static struct asked asked;

	use_ring("flows");
	start_stock();
	start(1, (struct petal_kind){ .name = "brief" });
	begin_order(&asked, "brief/x");
	/* The reply to its next step comes after the deletion. */
	stop(&members[3]);
	send_signal("brief/x");
	assert_string_equal(ask("brief/x", "get", ""), "100010");
	assert_true(count_pages("brief") > 1);
	ask("brief/x", "vanish", "");
	assert_non_null(strstr(end_of(&asked, -ENODATA), "was deleted"));
	assert_int_equal(count_pages("brief"), 0);
	start_stock();
	assert_string_equal(ask("stock/brief/x", "get", ""), "11");
	assert_string_equal(ask("brief/x", "new", ""), "0 new");
	assert_int_equal(effects, ROUNDS / 2);
	run(CALL(.verb = PETAL_DURABLE_DELETE_KIND, .to = "brief"), 0);
}

TEST(workflows__with_one_key_stay_apart)
{
	static struct asked asked[3];
	unsigned pages;

	key_mask = 0;
	use_ring("flows");
	start_stock();
	start(1, (struct petal_kind){ .name = "crowd" });
	ask("crowd/plain", "add", "7");
	for (unsigned i = 0; i < 3; i++)
		begin(&asked[i], CALL(.to = name_of("crowd/", i),
				      .method = "order", .bytes = "5"));
	await_value("crowd/0", "10");
	await_value("crowd/1", "10");
	await_value("crowd/2", "10");
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "crowd"), 0);
	assert_int_equal(last.count, 4);
	pages = count_pages("crowd");
	stop(&members[1]);
	start(2, (struct petal_kind){ .name = "crowd" });
	ask("crowd/1", "vanish", "");
	end_of(&asked[1], -ENODATA);
	assert_int_equal(count_pages("crowd"), pages / 3 * 2);
	for (unsigned i = 0; i < 3; i += 2) {
		assert_false(asked[i].has_ended);
		assert_string_equal(send_signal(name_of("crowd/", i)),
				    "100010");
		send_signal(name_of("crowd/", i));
		assert_string_equal(end_of(&asked[i], 0), ORDER_ANSWER);
	}
	assert_string_equal(state_of("crowd/2"), "crowd/2=200020 v0 t0");
	assert_string_equal(state_of("crowd/plain"), "crowd/plain=7 v0 t0");
	assert_int_equal(count_pages("crowd"), 0);
}

TEST(kinds__of_a_group_with_one_key_stay_apart)
{
	static const char *const actors[] = { "shop/x", "shop.cart/x",
					      "shop.carts/x", "shop.cart/y" };
	static struct asked asked;
	struct petal_kind kind;

	key_mask = 0;
	use_ring("flows");
	start_stock();
	kind = start(1, (struct petal_kind){ .name = "shop" })->kind;
	kind.name = "shop.carts";
	assert_ok(petal_durable_add(members[1].durable, &kind));
	kind.name = "shop.cart";
	kind.version = 3;
	assert_ok(petal_durable_add(members[1].durable, &kind));
	for (unsigned i = 0; i < 8; i++)
		ask(actors[i % 4], "add", name_of("", i % 4 + 1));
	begin_order(&asked, "shop.carts/y");
	ask("shop.cart/y", "replace", "");
	await_value("shop.cart/y", "12");
	assert_string_equal(state_of("shop/x"), "shop/x=2 v0 t0");
	assert_string_equal(state_of("shop.cart/x"), "shop.cart/x=4 v3 t0");
	assert_string_equal(state_of("shop.carts/x"), "shop.carts/x=6 v0 t0");
	run(CALL(.verb = PETAL_DURABLE_READ, .to = "shop/y"), -ENOENT);
	run(CALL(.verb = PETAL_DURABLE_LIST, .to = "shop"), 0);
	assert_int_equal(last.count, 5);
	ask("shop.cart/y", "vanish", "");
	assert_string_equal(
		run(CALL(.verb = PETAL_DURABLE_LIST, .to = "shop.cart"), 0),
		"shop.cart/x=4 v3 t0");
	assert_int_equal(last.count, 1);
	send_signal("shop.carts/y");
	send_signal("shop.carts/y");
	assert_string_equal(end_of(&asked, 0), ORDER_ANSWER);
	assert_int_equal(count_pages("shop"), 0);
}

/* The first turn of the new version is that of a signal, or the workflow's own. */
TEST(workflow__goes_on_with_a_converted_state)
{
	const struct petal_kind newer = { .name = "money",
					  .state_bytes = sizeof(long),
					  .version = 2,
					  .convert = to_cents };
	static struct asked signalled, replied;

	use_ring("flows");
	start_stock();
	start(1, (struct petal_kind){ .name = "money", .version = 1 });
	begin_order(&signalled, "money/signalled");
	begin_order(&replied, "money/replied");
	stop(&members[3]);
	send_signal("money/replied");
	ask("money/replied", "get", "");
	stop(&members[1]);
	assert_string_equal(state_of("money/replied"),
			    "money/replied=100010 v1 t0");
	start(2, newer);
	start_stock();
	assert_string_equal(end_of(&replied, 0), ORDER_ANSWER);
	assert_string_equal(state_of("money/replied"),
			    "money/replied=10001010 v2 t0");
	assert_string_equal(send_signal("money/signalled"), "101000");
	await_value("money/signalled", "101010");
	send_signal("money/signalled");
	assert_string_equal(end_of(&signalled, 0), ORDER_ANSWER);
	assert_string_equal(state_of("money/signalled"),
			    "money/signalled=201010 v2 t0");
	assert_int_equal(effects, 2 * ROUNDS);
	assert_int_equal(count_pages("money"), 0);
}

/* Leases, timeouts and tries. */

TEST(lease__is_renewed_while_the_program_keeps_the_thread)
{
	const struct petal_kind kind = { .lease_ns = PETAL_MS(600),
					 .timeout_ns = PETAL_S(100) };
	static struct asked asked;

	use_ring("renewed");
	start(1, kind);
	begin(&asked, CALL(.to = "cell/slow", .method = "park"));
	UNTIL(parked != NULL);
	members[1].is_blocked = true;
	start(2, kind);
	pass(PETAL_MS(1500));
	assert_int_equal(members[2].turns, 0);
	assert_string_equal(ask("cell/quick", "add", "1"), "1");
	petal_turn_answerf(parked, "once");
	petal_turn_finish(parked, 0);
	assert_string_equal(end_of(&asked, 0), "once");
}

static int note_tries_or_park(struct petal_turn *turn)
{
	return turn->tries == 1 ? handle(turn) : note_tries(turn);
}

TEST(timeout__passes_the_message_on_while_the_program_keeps_the_thread)
{
	const struct petal_kind kind = { .handle = note_tries_or_park,
					 .lease_ns = PETAL_S(500),
					 .timeout_ns = PETAL_MS(300) };
	static struct asked asked;

	use_ring("timeout");
	start(1, kind);
	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	UNTIL(parked != NULL);
	members[1].is_blocked = true;
	start(2, kind);
	assert_string_equal(end_of(&asked, 0), "2");
	assert_outcome(petal_turn_extend(parked, PETAL_S(1)), -ESTALE);
	petal_turn_finish(parked, 0);
}

TEST(request__that_fails_after_its_timeout_is_a_dead_letter)
{
	use_ring("unheard");
	create("cell");
	tell("cell/x", "get", "");
	run(CALL(.to = "cell/x", .method = "fail", .bytes = "caller",
		 .deadline_ns = petal_clock_now_ns() + PETAL_MS(500)),
	    -ETIMEDOUT);
	pass(PETAL_MS(5));
	start_plain(1);
	ask("cell/x", "get", "");
	expect_dead("cell/x", "fail", "no caller");
}

static int break_pipe(struct petal_turn *turn)
{
	return is(turn, "pipe") && turn->tries < 3 ? -EPIPE : act(turn);
}

TEST(error__is_tried_again_if_the_kind_asks_for_it)
{
	start(1, (struct petal_kind){ .name = "plain", .handle = break_pipe });
	start(2, (struct petal_kind){ .name = "patient",
				      .handle = break_pipe,
				      .retry = PETAL_RETRY_ERRORS });
	run(CALL(.to = "plain/x", .method = "pipe"), -EREMOTEIO);
	assert_string_equal(ask("patient/x", "pipe", ""), "0");
	run(CALL(.to = "patient/x", .method = "fail", .bytes = "way"),
	    -EREMOTEIO);
}

static uint32_t broken_tries, chosen_pauses;

static int break_sends(struct petal_turn *turn)
{
	if (is(turn, "pause"))
		return chosen_pauses++, petal_turn_retry(turn, PETAL_S(86400));
	if (!is(turn, "add"))
		return act(turn);
	broken_tries = turn->tries;
	return -EPIPE;
}

/* From the sixth try on, each pause would last 30 s. */
TEST(error__of_a_send_has_no_last_try_and_a_new_worker_ends_its_pause)
{
	struct petal_kind kind = { sizeof(kind), "broken", break_sends,
				   .state_bytes = sizeof(long) };
	uint64_t start_ns;

	use_ring("unserved");
	create("broken");
	tell("broken/chosen", "pause", "");
	tell("broken/x", "add", "7");
	while (broken_tries < 25) {
		const uint32_t tries = broken_tries;

		start_ns = petal_clock_now_ns();
		members[1] = (struct member){ .kind = kind };
		join(&members[1]);
		UNTIL(broken_tries > tries && chosen_pauses > 0);
		assert_in_range(petal_clock_now_ns() - start_ns, 0,
				PETAL_S(20));
		stop(&members[1]);
	}
	start_ns = petal_clock_now_ns();
	start(1, (struct petal_kind){ .name = "broken",
				      .tries = PETAL_KIND_TRIES });
	assert_string_equal(ask("broken/x", "get", ""), "7");
	assert_in_range(petal_clock_now_ns() - start_ns, 0, PETAL_S(20));
	pass(PETAL_MS(200));
	assert_int_equal(members[1].turns, 2);
	assert_int_equal(chosen_pauses, 1);
}

TEST(kinds__that_do_not_fit_are_reported_before_any_is_served)
{
	struct member *worker;
	struct petal_kind kind;
	int outcome;

	use_ring("many");
	create("cell");
	create("other");
	tell("cell/x", "add", "1");
	tell("other/x", "add", "1");
	worker = start_plain(1);
	worker->is_blocked = true;
	kind = worker->kind;
	for (unsigned i = 1; i <= 22; i++) {
		kind.name = name_of("kind", i);
		assert_outcome(petal_durable_add(worker->durable, &kind),
			       i < 22 ? 0 : -ENOSPC);
	}
	while ((outcome = petal_durable_step(worker->durable, NEVER)) == 0)
		;
	assert_outcome(outcome, -ENOSPC);
	assert_int_equal(worker->turns, 0);
}

#ifdef SIMULATED
static struct durable_tries record;
static unsigned records;

static void on_record(struct store_call *call, const struct store_item *item)
{
	static uint8_t bytes[DURABLE_TRIES_BYTES_MAX];
	struct durable_tries tries;
	uint64_t lsn, key;

	(void)call;
	if (item->value_length < DURABLE_TRIES_HEAD_BYTES)
		return;
	/* The simulator's scan gives no keys. */
	memcpy(bytes, item->value, item->value_length);
	memcpy(&lsn, bytes + 60, sizeof(lsn));
	memcpy(&key, bytes + 68, sizeof(key));
	assert_false(durable_tries_read(2, bytes, item->value_length, &tries));
	key = durable_tries_key(le64toh(key), le64toh(lsn), 0);
	for (uint32_t length = 0; length < item->value_length; length++)
		assert_false(durable_tries_read(key, bytes, length, &tries));
	records += durable_tries_read(key, bytes, item->value_length, &record);
}

static unsigned count_records(void)
{
	struct store_call scan = { .verb = STORE_SCAN,
				   .queue = STORE_ANSWERS,
				   .most = 64,
				   .deadline_ns = NEVER,
				   .each = on_record,
				   .done = on_found };

	last.has_ended = false;
	records = 0;
	durable_start(members[0].durable, &scan);
	UNTIL(last.has_ended);
	return records;
}

static uint64_t outage_ns;

static int need_provider(struct petal_turn *turn)
{
	if (petal_clock_now_ns() >= outage_ns)
		return act(turn);
	petal_turn_fail(turn, "the provider is away");
	return -EAGAIN;
}

TEST(outage__of_minutes_loses_no_send_and_shows_why_it_waits)
{
	const struct petal_kind kind = { sizeof(kind), "cell", need_provider,
					 .state_bytes = sizeof(long) };

	outage_ns = petal_clock_now_ns() + PETAL_S(400);
	join(&members[1]);
	assert_ok(petal_durable_add(members[1].durable, &kind));
	tell("cell/refund", "add", "7");
	pass(PETAL_S(10));
	assert_int_equal(count_records(), 1);
	assert_int_equal(record.reason, DURABLE_WAIT_ERROR);
	assert_int_equal(record.count, 5);
	assert_int_equal(record.limit, 0);
	assert_string_equal(record.actor, "cell/refund");
	assert_string_equal(record.method, "add");
	assert_string_equal(record.error, "the provider is away");
	assert_in_range(record.next_ns - petal_clock_realtime_ns(), PETAL_S(7),
			PETAL_S(8));
	assert_string_equal(ask("cell/refund", "get", ""), "7");
	assert_int_equal(count_records(), 0);
}

static void cancel_parked(struct petal_turn *turn)
{
	assert_ptr_equal(turn, parked);
	petal_turn_finish(turn, 0);
	parked = NULL;
}

TEST(timeout__cancels_the_turn_and_costs_a_try)
{
	struct member *worker =
		start(1, (struct petal_kind){ .timeout_ns = PETAL_S(10),
					      .tries = 3,
					      .cancel = cancel_parked });
	static struct asked asked;

	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	pass(PETAL_S(9));
	assert_int_equal(count_records(), 0);
	pass(PETAL_S(2));
	assert_int_equal(count_records(), 1);
	assert_int_equal(record.reason, DURABLE_WAIT_TIMEOUT);
	assert_non_null(strstr(end_of(&asked, -EOWNERDEAD), "timeout"));
	assert_int_equal(worker->turns, 3);
	assert_int_equal(count_records(), 0);
}

TEST(timeout__cancels_a_turn_after_a_late_finish)
{
	static struct asked asked;

	start(1, (struct petal_kind){ .timeout_ns = PETAL_S(1),
				      .tries = 2,
				      .cancel = cancel_parked });
	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	UNTIL(parked != NULL && turn_of(parked)->course.stage == COURSE_NOTING);
	cancel_parked(parked);
	UNTIL(parked != NULL);
	pass(PETAL_S(2));
	assert_null(parked);
	end_of(&asked, -EOWNERDEAD);
}

TEST(worker__that_is_suspended_is_replaced_long_before_its_timeout)
{
	const struct petal_kind kind = { .timeout_ns = PETAL_S(60),
					 .in_flight = 1 };
	static struct asked asked;
	uint64_t start_ns;

	start(1, kind);
	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	pass(PETAL_S(10));
	members[1].is_frozen = true;
	start_ns = petal_clock_now_ns();
	start(2, kind);
	end_of(&asked, 0);
	assert_in_range(petal_clock_now_ns() - start_ns, PETAL_MS(1500),
			PETAL_MS(2300));
}

TEST(message__whose_workers_fall_silent_keeps_its_tries)
{
	const struct petal_kind kind = { .timeout_ns = PETAL_S(60),
					 .tries = 2,
					 .in_flight = 1 };
	static struct asked asked;

	create("cell");
	begin(&asked, CALL(.to = "cell/x", .method = "park"));
	for (unsigned i = 0; i < 4; i++) {
		start(1, kind);
		parked = NULL;
		UNTIL(parked != NULL);
		members[1].is_frozen = true;
		pass(PETAL_S(3));
		petal_durable_abandon(members[1].durable);
	}
	start(1, kind);
	end_of(&asked, 0);
}
#else
static unsigned commits;

static void count_commits(struct store *store, struct store_call *call)
{
	commits += call->verb == STORE_COMMIT && call->receipt_count > 0;
	uncounted->start(store, call);
}

/* The simulator's store gives no runs. */
TEST(run__of_one_actor_shares_a_record_and_keeps_its_order)
{
	static const char *const calls[][3] = {
		{ "digit", "1", NULL }, { "fail", "x", NULL },
		{ "digit", "2", "a" },  { "digit", "2", "a" },
		{ "again", "2", NULL }, { "digit", "3", NULL },
		{ "huge", "", NULL },   { "digit", "4", NULL },
	};
	static struct store_operations counted;
	static struct asked asked[200];
	struct store *store;

	use_ring("runs");
	create("cell");
	tell("cell/other", "get", "");
	for (unsigned i = 0; i < 200; i++)
		begin(&asked[i],
		      CALL(.to = "cell/busy", .method = "add", .bytes = "1"));
	tell("cell/busy", "get", "");
	store = start(1, (struct petal_kind){ .handle = act })->durable->store;
	uncounted = store->operations;
	counted = *uncounted;
	counted.start = count_commits;
	store->operations = &counted;
	commits = 0;
	for (unsigned i = 0; i < 200; i++)
		assert_int_equal(atol(end_of(&asked[i], 0)), i + 1);
	assert_in_range(commits, 4, 60);
	members[1].is_frozen = true;
	for (unsigned i = 0; i < 8; i++)
		begin(&asked[i], CALL(.to = "cell/mixed", .method = calls[i][0],
				      .bytes = calls[i][1], .id = calls[i][2]));
	tell("cell/mixed", "get", "");
	members[1].is_frozen = false;
	for (unsigned i = 0; i < 8; i++)
		end_of(&asked[i], i == 1 || i == 6 ? -EREMOTEIO : 0);
	assert_string_equal(asked[7].text, "1234");
}
#endif

TEST(stop__waits_for_the_turns_that_have_begun)
{
	struct member *worker = start_plain(1);
	static struct asked asked;

	begin(&asked, CALL(.to = "cell/last", .method = "park"));
	UNTIL(parked != NULL);
	petal_durable_stop(worker->durable);
	tell("cell/after", "add", "1");
	assert_false(worker->has_stopped);
	petal_turn_finish(parked, 0);
	stop(worker);
	assert_string_equal(end_of(&asked, 0), "");
	start_plain(2);
	assert_string_equal(ask("cell/after", "get", ""), "1");
}

#ifndef SIMULATED
TEST(budget__refuses_new_actors_and_lets_the_others_go_on)
{
	unsigned count = 0;

	use_ring("small");
	start(1, (struct petal_kind){ .state_bytes = 4000 });
	do {
		begin(&last, CALL(.to = name_of("cell/", count++),
				  .method = "add", .bytes = "1"));
		UNTIL(last.has_ended);
	} while (last.call.result == 0 && count < 100);
	assert_outcome(last.call.result, -EDQUOT);
	assert_non_null(strstr(last.text, "budget"));
	assert_string_equal(ask("cell/0", "add", "1"), "2");
	assert_non_null(
		strstr(run(CALL(.to = "cell/0", .method = "huge"), -EREMOTEIO),
		       "too long"));
	for (unsigned i = 0; i < 3; i++)
		ask(name_of("cell/", i), "delete", "");
	assert_string_equal(ask("cell/new", "add", "1"), "1");
}

TEST(budget__refuses_more_ids_and_lets_other_calls_go_on)
{
	static struct asked sent[600];
	const unsigned count = sizeof(sent) / sizeof(sent[0]);
	struct petal_durable_call call =
		CALL(.to = "cell/id", .method = "add", .bytes = "1", .id = "a");

	use_ring("ids");
	start_plain(1);
	assert_string_equal(run(call, 0), "1");
	stop(&members[1]);
	/* The answers of this backlog exceed the budget, which has room for 149. */
	for (unsigned i = 0; i < count; i++)
		begin(&sent[i], CALL(.verb = PETAL_DURABLE_SEND,
				     .to = name_of("cell/", i % 20),
				     .method = "get", .id = name_of("", i)));
	for (unsigned i = 0; i < count; i++)
		end_of(&sent[i], 0);
	start(1, (struct petal_kind){ .in_flight = 8 });
	UNTIL(strstr(members[1].durable->why, "expire") != NULL);
	for (unsigned i = 0; i < 20; i++)
		assert_string_equal(ask(name_of("cell/new", i), "add", "1"),
				    "1");
	assert_string_equal(run(call, 0), "1");
	call.id = "b";
	assert_non_null(strstr(run(call, -EDQUOT), "no room for more ids"));
	assert_string_equal(ask("cell/id", "get", ""), "1");
}

/* Asks one actor with new ids, or new actors, until that fails. Returns the error. */
static int fill(const char *prefix, bool with_ids)
{
	unsigned count = 0;

	do {
		begin(&last,
		      CALL(.to = with_ids ? prefix : name_of(prefix, count),
			   .method = with_ids ? "get" : "save",
			   .id = with_ids ? name_of("", count) : NULL,
			   .deadline_ns = petal_clock_now_ns() + PETAL_S(60)));
		UNTIL(last.has_ended);
	} while (last.call.result == 0 && ++count < 1000);
	return last.call.result;
}

TEST(budget__is_not_held_by_an_answer_that_was_read)
{
	use_ring("read");
	start(1, (struct petal_kind){ .state_bytes = 1000 });
	assert_outcome(fill("cell/", false), -EDQUOT);
	for (unsigned i = 0; i < 3; i++) {
		run(CALL(.to = "cell/0", .method = "long", .bytes = "5000"), 0);
		run(CALL(.to = "cell/0", .method = "get", .id = name_of("", i)),
		    0);
	}
}

static void use_new_ids(void)
{
	for (unsigned i = 0; i < 4; i++)
		run(CALL(.to = "cell/1", .method = "get", .id = name_of("", i)),
		    0);
}

static struct petal_durable_call long_call(unsigned id)
{
	return CALL(.to = "cell/0", .method = "long", .bytes = "5000",
		    .id = name_of("", id));
}

static void ask_long(unsigned id)
{
	run(long_call(id), 0);
	assert_int_equal(last.call.answer_length, 5000);
}

/* The deletion of an answer that was read may still be on its way. */
static void await_dropped(unsigned id)
{
	do {
		begin(&last, long_call(id));
		UNTIL(last.has_ended);
	} while (last.call.result == 0);
	assert_outcome(last.call.result, -ENODATA);
	assert_non_null(strstr(last.text, "has had its turn"));
}

TEST(budget__keeps_room_for_ids_beside_many_long_answers)
{
	const struct member *worker;

	use_ring("wordy");
	worker = start_plain(1);
	for (unsigned id = 0; id < 12; id++)
		ask_long(id);
	await_dropped(11);
	ask_long(0);
	/* Each id is three values. */
	for (unsigned i = 0; i < 50; i++)
		run(CALL(.to = "cell/1", .method = "get", .id = name_of("", i)),
		    0);
	assert_int_equal(worker->turns, 62);
}

static const struct store_operations *real_operations;
static struct store_call *held_deletions[16];
static unsigned held_deletion_count;

static void hold_deletions(struct store *store, struct store_call *call)
{
	if (call->output_count > 0 && call->outputs[0].effect == STORE_DELETE)
		held_deletions[held_deletion_count++] = call;
	else
		real_operations->start(store, call);
}

/* Holds the deletions of long answers back. With an @error, they then end with that. */
static void ask_beside_held_deletions(const char *ring, int error)
{
	static struct store_operations slow;
	static struct asked asked;
	struct store *store;

	use_ring(ring);
	start_plain(1);
	for (unsigned i = 0; i < 10; i++)
		run(CALL(.to = "cell/1", .method = "get", .id = name_of("", i)),
		    0);
	store = members[0].durable->store;
	real_operations = store->operations;
	slow = *real_operations;
	slow.start = hold_deletions;
	store->operations = &slow;
	for (unsigned id = 0; id < 9; id++)
		ask_long(id);
	begin(&asked, CALL(.to = "cell/1", .method = "get", .id = "last"));
	pass(PETAL_MS(400));
	store->operations = real_operations;
	while (held_deletion_count > 0) {
		struct store_call *call = held_deletions[--held_deletion_count];

		if (error == 0)
			real_operations->start(store, call);
		else
			call->done(call, error, "the outcome is unknown");
	}
	end_of(&asked, 0);
}

/* In a full log, a deletion waits for room while short messages pass it. */
TEST(budget__is_not_held_by_answers_whose_deletion_is_slow)
{
	ask_beside_held_deletions("tardy", 0);
}

TEST(budget__is_not_held_by_answers_whose_deletion_ends_in_doubt)
{
	ask_beside_held_deletions("doubt", -ETIMEDOUT);
}

TEST(budget__that_states_fill_later_keeps_room_for_ids_beside_a_long_answer)
{
	use_ring("earlier");
	start(1, (struct petal_kind){ .state_bytes = 1000 });
	ask_long(0);
	assert_outcome(fill("cell/", false), -EDQUOT);
	use_new_ids();
	ask_long(0);
}

TEST(budget__that_states_fill_drops_a_long_answer_and_keeps_its_id)
{
	struct petal_durable_call sent = long_call(1);
	const struct member *worker;
	unsigned turns;

	use_ring("later");
	worker = start(1, (struct petal_kind){ .state_bytes = 1000 });
	assert_outcome(fill("cell/", false), -EDQUOT);
	turns = worker->turns;
	ask_long(0);
	/* Nobody reads the answer of a send. */
	sent.verb = PETAL_DURABLE_SEND;
	sent.id = "1";
	run(sent, 0);
	ask("cell/0", "get", "");
	use_new_ids();
	await_dropped(0);
	run(sent, 0);
	ask("cell/0", "get", "");
	assert_int_equal(worker->turns - turns, 8);
	assert_int_equal(worker->durable->worker.crowded_ns[0], 0);
}

/* Returns the rest of the first line of the file @fd that has @words, or NULL. */
static const char *find_line(int fd, const char *words)
{
	static char text[1 << 16];
	ssize_t length = pread(fd, text, sizeof(text) - 1, 0);
	char *line;

	assert_in_range(length, 0, sizeof(text) - 2);
	text[length] = '\0';
	line = strstr(text, words);
	if (line != NULL)
		line[strcspn(line, "\n")] = '\0';
	return line;
}

TEST(budget__that_refuses_a_send_is_logged_and_named_in_its_dead_letter)
{
	int log = memfd_create("log", MFD_CLOEXEC), usual = dup(STDERR_FILENO);
	const char *words = "'add' for 'cell/new' is a dead letter", *line;

	use_ring("logged");
	start(1, (struct petal_kind){ .state_bytes = 4000, .tries = 2 });
	assert_outcome(fill("cell/", false), -EDQUOT);
	dup2(log, STDERR_FILENO);
	ask("cell/0", "tell", "cell/new");
	UNTIL((line = find_line(log, words)) != NULL);
	dup2(usual, STDERR_FILENO);
	close(usual);
	close(log);
	assert_non_null(strstr(line, "budget"));
	UNTIL(members[1].durable->worker.kinds->held == 0);
	assert_int_equal(
		expect_dead("cell/new", "add", "or resize the ring").tries, 2);
	/* Without a last try, the send waits for room. */
	stop(&members[1]);
	start(1, (struct petal_kind){ .state_bytes = 4000,
				      .tries = PETAL_KIND_TRIES });
	ask("cell/0", "tell", "cell/new");
	UNTIL(strstr(members[1].durable->why, "'cell/new' waits") != NULL);
	for (unsigned i = 0; i < 3; i++)
		ask(name_of("cell/", i), "delete", "");
	assert_string_equal(ask("cell/new", "get", ""), "1");
}

TEST(send__of_an_idle_handle_has_the_limit_of_the_resized_ring)
{
	static char text[1 << 16], request[256];
	static struct asked sent[2];
	const uint64_t end_ns = petal_clock_now_ns() + PETAL_S(120);
	const struct petal_client_call resize = { .size = sizeof(resize),
						  .verb = PETAL_CLIENT_ASK,
						  .deadline_ns = end_ns,
						  .request = request };
	struct petal_client_call call;
	struct petal_client *client;
	uint32_t most;

	use_ring("resized");
	create("cell");
	tell("cell/x", "digit", "1");
	assert_ok(petal_client_open(ring_address(), NULL, NEVER, &client));
	most = petal_client_length_max(client);
	snprintf(
		request, sizeof(request),
		"{\"op\":\"ring-resize\",\"name\":\"%s\",\"data_bytes\":1048576}",
		petal_client_ring(client));
	/* The request is repeated until its answer says that the change is complete. */
	do {
		poll(NULL, 0, 20);
		assert_true(petal_clock_now_ns() < end_ns);
		call = resize;
	} while (petal_client_run(client, &call) < 0 ||
		 strstr(call.answer, "\"done\":true") == NULL);
	petal_client_close(client);
	memset(text, ' ', most);
	text[0] = '2';
	for (unsigned i = 0; i < 2; i++)
		begin(&sent[i],
		      CALL(.verb = PETAL_DURABLE_SEND, .to = "cell/x",
			   .method = "digit", .bytes = i == 0 ? text : "3"));
	end_of(&sent[0], 0);
	start_plain(1);
	assert_string_equal(ask("cell/x", "get", ""), "123");
}

/* Each dead letter is a quarter of the ring, so it has to spill. */
TEST(dead_letters__of_the_longest_message_do_not_fill_the_ring)
{
	static char text[1 << 16];
	struct petal_durable_call call = CALL(.verb = PETAL_DURABLE_SEND,
					      .to = "cell/x", .method = "fail",
					      .bytes = text);
	size_t length = sizeof(text) - 1;

	use_ring("longest");
	memset(text, ' ', length);
	start_plain(1);
	for (unsigned sent = 0; sent < 4; sent += last.call.result == 0) {
		call.deadline_ns = petal_clock_now_ns() + PETAL_S(60);
		begin(&last, call);
		UNTIL(last.has_ended);
		if (last.call.result == -EMSGSIZE)
			text[--length] = 0;
		else
			assert_ok(last.call.result);
	}
	assert_in_range(length, sizeof(text) - 1024, sizeof(text) - 2);
	assert_string_equal(ask("cell/x", "get", ""), "0");
}

TEST(budget__that_ids_share_refuses_new_actors_and_notes_a_worker_later)
{
	static char late[] = "late-a";
	struct petal_durable_call check = CHECK(late);

	use_ring("shared");
	start_plain(1);
	assert_outcome(fill("cell/id", true), -EDQUOT);
	assert_outcome(fill("cell/", false), -EDQUOT);
	assert_non_null(strstr(last.text, "expire"));
	assert_string_equal(ask("cell/0", "add", "1"), "1");
	/* Notes that a kind has a worker take the room of deleted answers, until one is refused. */
	for (;; late[strlen(late) - 1]++) {
		const struct kind *kind;

		start(2, (struct petal_kind){ .name = late });
		kind = members[2].durable->worker.kinds;
		UNTIL(kind->members->served.queue != NULL &&
		      !kind->members->is_marking);
		if (kind->members->mark_ns != NEVER)
			break;
		stop(&members[2]);
	}
	for (unsigned i = 0; i < 4; i++)
		ask(name_of("cell/", i), "delete", "");
	check.deadline_ns = petal_clock_now_ns() + PETAL_S(60);
	do {
		pass(PETAL_MS(50));
		begin(&last, check);
		UNTIL(last.has_ended);
	} while (last.call.result == -ESRCH);
	assert_ok(last.call.result);
}

TEST(budget__that_has_no_room_for_a_result_repeats_no_run_with_one_try)
{
	struct member *worker;

	use_ring("room");
	start_plain(1);
	assert_outcome(fill("cell/id", true), -EDQUOT);
	assert_outcome(fill("cell/", false), -EDQUOT);
	stop(&members[1]);
	worker = start(1, (struct petal_kind){ .tries = 1, .in_flight = 1 });
	run(CALL(.to = "cell/refused", .method = "save"), -EDQUOT);
	assert_int_equal(worker->turns, 1);
	tell("cell/waits", "add", "1");
	UNTIL(worker->turns == 2);
	for (unsigned i = 0; i < 4; i++)
		ask(name_of("cell/", i), "delete", "");
	assert_string_equal(ask("cell/waits", "get", ""), "1");
	assert_int_equal(worker->turns, 7);
}

TEST(budget__is_not_held_by_answers_that_nobody_reads)
{
	static struct asked asked[460]; /* the budget has room for 448 */
	const unsigned count = sizeof(asked) / sizeof(asked[0]);

	use_ring("unread");
	create("cell");
	for (unsigned i = 0; i < count; i++)
		begin(&asked[i],
		      CALL(.to = name_of("cell/", i % 4), .method = "get"));
	tell("cell/0", "get", "");
	petal_durable_close(members[0].durable);
	join(&members[0]);
	start_plain(1);
	for (unsigned i = 0; i < 4; i++)
		run(CALL(.to = name_of("cell/", i), .method = "get",
			 .deadline_ns = petal_clock_now_ns() + PETAL_S(100)),
		    0);
}

TEST(backlog__that_fills_the_ring_drains_although_each_turn_sends_more)
{
	static struct asked sent[1000];
	const unsigned count = sizeof(sent) / sizeof(sent[0]);

	use_ring("full");
	create("cell");
	for (unsigned i = 0; i < count; i++)
		begin(&sent[i], CALL(.verb = PETAL_DURABLE_SEND,
				     .to = name_of("cell/", i % 200),
				     .method = "spread"));
	end_of(&sent[200], 0);
	pass(PETAL_MS(200));
	start_plain(1);
	for (unsigned i = 0; i < count; i++)
		end_of(&sent[i], 0);
	await_value("cell/leaf9", "1000");
}
#endif

/* A scheduler. */

static int by_type(struct petal_turn *turn)
{
	return turn->type == 7 ? act(turn)
			       : petal_turn_fail(turn, "type %u", turn->type);
}

#ifndef SIMULATED
static int act_after_two_sigterms(struct petal_turn *turn)
{
	raise(SIGTERM);
	raise(SIGTERM);
	return act(turn);
}

TEST(sigterm__that_is_repeated_lets_the_turn_finish)
{
	const struct petal_kind kind = { .size = sizeof(kind),
					 .name = "signalled",
					 .handle = act_after_two_sigterms,
					 .lease_ns = PETAL_S(120),
					 .state_bytes = sizeof(long) };
	struct petal_durable *durable;

	create("signalled");
	assert_true(signal(SIGTERM, SIG_DFL) != SIG_ERR);
	tell("signalled/a", "add", "3");
	assert_ok(petal_durable_open(address, NULL, &durable));
	assert_ok(petal_durable_add(durable, &kind));
	assert_ok(petal_durable_serve(durable));
	petal_durable_close(durable);
	assert_true(signal(SIGTERM, SIG_DFL) == SIG_DFL);
	start(1, (struct petal_kind){ .name = "signalled" });
	assert_string_equal(ask("signalled/a", "get", ""), "3");
}

struct crowd {
	struct petal_sched *sched;
	struct petal_address to;
	unsigned left;
};

static int ask_often(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct crowd *crowd = state;
	uint32_t request;

	(void)actor;
	for (; crowd->left > 0; crowd->left--) {
		if (petal_sched_ask(crowd->sched, crowd->to, 1, NULL, 0, NEVER,
				    &request) != 0)
			return PETAL_ACTOR_LATER;
	}
	return petal_sched_answer(crowd->sched, mail->from, mail->request, 1,
				  NULL, 0);
}

/* Asks as often as a proxy has calls in flight, and nearly fills its inbox, too. */
static void crowd(struct petal_sched *sched, struct petal_address to)
{
	static struct crowd state;
	const struct petal_sched_spec spec = { .behave = ask_often,
					       .state = &state };
	struct petal_sched_reply reply = { 0 };
	struct petal_address asker;

	state = (struct crowd){ sched, to, 4096 + 1000 };
	assert_ok(petal_sched_spawn(sched, &spec, &asker));
	assert_ok(petal_sched_call(sched, asker, 1, NULL, 0, NEVER, &reply));
}
#endif

static int use_proxy(struct petal_sched *sched, void *ret_durable)
{
	const struct petal_kind kind = { .size = sizeof(kind),
					 .name = "typed",
					 .handle = by_type,
					 .state_bytes = sizeof(long) };
	char text[64] = "";
	struct petal_sched_reply reply = { text, sizeof(text) - 1, 0, 0 };
	struct petal_address to, same;
	struct petal_durable *durable;

	assert_outcome(petal_sched_find(sched, "typed/a@b", &to), -ENOENT);
	assert_ok(petal_durable_open(address, NULL, &durable));
	assert_ok(petal_durable_add(durable, &kind));
	assert_ok(petal_durable_attach(durable, sched));
	assert_ok(petal_sched_find(sched, "typed/a@b", &to));
	assert_ok(petal_sched_find(sched, "typed/a@b", &same));
	assert_true(petal_address_equal(to, same));
	for (unsigned i = 0; i < 20; i++)
		assert_ok(petal_sched_send(sched, to, 7, "2", 1));
	assert_ok(petal_sched_call(sched, to, 7, "2", 1, NEVER, &reply));
	assert_int_equal(reply.type, 7);
	assert_string_equal(text, "42");
	assert_ok(petal_sched_call(sched, to, 8, NULL, 0, NEVER, &reply));
	assert_int_equal(reply.type, PETAL_DURABLE_FAILED);
	assert_string_equal(text, "type 8");
#ifndef SIMULATED
	/* Asks that wait for one kind leave room for those of another. */
	assert_ok(petal_sched_find(sched, "vacant/x", &same));
	crowd(sched, same);
	assert_ok(petal_sched_call(sched, to, 7, "0", 1,
				   petal_clock_now_ns() + PETAL_S(60), &reply));
#endif
	/* An end gives up one find, also when the next find has overtaken it. */
	assert_ok(petal_sched_end(sched, to));
	for (unsigned i = 0; i < 200; i++) {
		assert_ok(petal_sched_find(sched, "typed/c", &same));
		assert_ok(i % 10 == 9
				  ? petal_sched_call(sched, same, 7, "1", 1,
						     NEVER, &reply)
				  : petal_sched_send(sched, same, 7, "1", 1));
		assert_ok(petal_sched_end(sched, same));
	}
	assert_memory_equal(text, "200", 3);
	/* A proxy sends its last messages before it ends. */
	assert_ok(petal_sched_send(sched, to, 7, "8", 1));
	assert_ok(petal_sched_end(sched, to));
	assert_outcome(petal_sched_call(sched, to, 7, "0", 1, NEVER, &reply),
		       -ESRCH);
	assert_ok(petal_sched_find(sched, "typed/a@b", &to));
	memset(text, 0, sizeof(text));
	assert_ok(petal_sched_call(sched, to, 7, "0", 1, NEVER, &reply));
	assert_string_equal(text, "50");
	*(struct petal_durable **)ret_durable = durable;
	return 0;
}

TEST(scheduler__reaches_a_durable_actor_by_its_name)
{
	struct petal_durable *durable = NULL;
#ifdef SIMULATED
	assert_ok(petal_sim_process(sim, "shop@n1", use_proxy, &durable));
	assert_ok(petal_sim_run(sim, PETAL_S(10)));
	assert_non_null(durable);
#else
	struct petal_sched *sched;

	assert_ok(petal_sched_open(
		&(struct petal_sched_options){ .threads = 2 }, &sched));
	create("vacant");
	create("last");
	use_proxy(sched, &durable);
	/* A close stores the accepted sends, with or without an end of their proxy. */
	for (unsigned i = 0; i < 300; i++) {
		struct petal_address to;

		assert_ok(
			petal_sched_find(sched, name_of("last/", i % 3), &to));
		assert_ok(petal_sched_send(sched, to, 7, "1", 1));
		if (i % 3 == 0)
			assert_ok(petal_sched_end(sched, to));
	}
	petal_sched_close(sched);
	petal_durable_close(durable);
	start(1, (struct petal_kind){ .name = "last" });
	for (unsigned i = 0; i < 3; i++)
		assert_string_equal(ask(name_of("last/", i), "get", ""), "100");
#endif
}

#ifndef SIMULATED
static struct {
	struct petal_sched *sched;
	struct petal_address to;
	uint32_t type; /* of the answer */
} bare;

static int ask_once(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	uint32_t request;

	(void)actor, (void)state;
	if (mail->is_answer)
		bare.type = mail->type;
	else
		assert_ok(petal_sched_ask(bare.sched, bare.to, 7, "1", 1,
					  PETAL_S(60), &request));
	return 0;
}

TEST(scheduler__without_threads_may_have_a_clock_of_its_own)
{
	const struct petal_sched_spec spec = { .behave = ask_once };
	uint64_t start_ns = petal_clock_now_ns();
	struct petal_durable *durable;
	struct petal_address asker;

	start_plain(1);
	assert_ok(petal_sched_open(&(struct petal_sched_options){ 0 },
				   &bare.sched));
	assert_ok(petal_durable_open(address, NULL, &durable));
	assert_ok(petal_durable_attach(durable, bare.sched));
	assert_ok(petal_sched_find(bare.sched, "cell/bare", &bare.to));
	assert_ok(petal_sched_spawn(bare.sched, &spec, &asker));
	assert_ok(petal_sched_send(bare.sched, asker, 1, NULL, 0));
	for (bare.type = 0; bare.type == 0; pass(PETAL_MS(1)))
		petal_sched_run(bare.sched, petal_clock_now_ns() - start_ns);
	assert_int_equal(bare.type, 7);
	/* A close stores the accepted sends. */
	for (unsigned i = 0; i < 20; i++) {
		if (i == 10)
			petal_sched_run(bare.sched,
					petal_clock_now_ns() - start_ns);
		assert_ok(petal_sched_send(bare.sched, bare.to, 7, "1", 1));
	}
	petal_sched_close(bare.sched);
	petal_durable_close(durable);
	assert_string_equal(ask("cell/bare", "get", ""), "21");
}

static int close_after_sends(const char *ring, unsigned count,
			     uint64_t timeout_ns)
{
	struct petal_durable *durable;
	struct petal_sched *sched;
	struct petal_address to;
	int err;

	assert_ok(petal_sched_open(
		&(struct petal_sched_options){ .threads = 1 }, &sched));
	assert_ok(petal_durable_open(ring, NULL, &durable));
	assert_ok(petal_durable_attach(durable, sched));
	assert_ok(petal_sched_find(sched, "cell/closed", &to));
	for (unsigned i = 0; i < count; i++)
		assert_ok(petal_sched_send(sched, to, 7, "1", 1));
	err = petal_sched_close_within(sched, timeout_ns);
	petal_durable_close(durable);
	return err;
}

TEST(scheduler__that_closes_reports_the_sends_that_the_ring_lacks)
{
	char folder[] = "/tmp/durable-XXXXXX", away[64];
	uint64_t start_ns = petal_clock_now_ns();

	create("cell");
	assert_non_null(mkdtemp(folder));
	snprintf(away, sizeof(away), "away@%s", folder);
	assert_outcome(close_after_sends(away, 3, 0), -ETIMEDOUT);
	assert_ok(close_after_sends(away, 0, 0));
	assert_true(petal_clock_now_ns() - start_ns < PETAL_S(9));
	assert_ok(rmdir(folder));
	assert_ok(close_after_sends(address, 3, NEVER));
	start_plain(1);
	assert_string_equal(ask("cell/closed", "get", ""), "3");
}

static struct petal_u32 has_begun;

static int send_late(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	(void)actor, (void)state, (void)mail;
	petal_store(&has_begun, 1, PETAL_RELAXED);
	usleep(300000);
	assert_ok(petal_sched_send(bare.sched, bare.to, 7, "1", 1));
	return 0;
}

static struct petal_durable *attach_bare(const char *name)
{
	struct petal_durable *durable;

	assert_ok(petal_sched_open(
		&(struct petal_sched_options){ .threads = 2 }, &bare.sched));
	assert_ok(petal_durable_open(ring_address(), NULL, &durable));
	assert_ok(petal_durable_attach(durable, bare.sched));
	assert_ok(petal_sched_find(bare.sched, name, &bare.to));
	return durable;
}

TEST(scheduler__that_closes_stores_the_sends_of_a_busy_actor)
{
	const struct petal_sched_spec spec = { .behave = send_late,
					       .first.type = 1 };
	struct petal_durable *durable = attach_bare("cell/busy");
	struct petal_address sender;

	create("cell");
	assert_ok(petal_sched_spawn(bare.sched, &spec, &sender));
	while (petal_load(&has_begun, PETAL_RELAXED) == 0)
		pass(PETAL_MS(1));
	assert_ok(petal_sched_close_within(bare.sched, NEVER));
	petal_durable_close(durable);
	start_plain(1);
	assert_string_equal(ask("cell/busy", "get", ""), "1");
}

/* Then the test has a ring that refuses the kind "plain", because a plain queue has that name. */
static void refuse_kind(void)
{
	use_ring("refusing");
	start_plain(1);
	ask("cell/x", "put", "plain");
	stop(&members[1]);
}

TEST(scheduler__that_closes_reports_a_refused_send_without_a_sender)
{
	struct petal_durable *durable;

	refuse_kind();
	durable = attach_bare("plain/a");
	assert_ok(petal_sched_send(bare.sched, bare.to, 7, "1", 1));
	assert_outcome(petal_sched_close_within(bare.sched, NEVER), -EINVAL);
	petal_durable_close(durable);
}

enum listener { LISTENS, IS_STUCK, ENDS };

static int send_once(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	const enum listener *listener = state;

	(void)actor;
	if (mail->type == 1) {
		assert_ok(petal_sched_send(bare.sched, bare.to, 7, "1", 1));
		return petal_sched_send(
			bare.sched, petal_sched_self(bare.sched), 2, NULL, 0);
	}
	if (mail->type == 2 && *listener == ENDS && bare.type != 0)
		return PETAL_ACTOR_STOP;
	return *listener == LISTENS ? 0 : PETAL_ACTOR_LATER;
}

TEST(scheduler__that_closes_reports_a_refusal_that_its_sender_has_not_read)
{
	refuse_kind();
	for (enum listener listener = LISTENS; listener <= ENDS; listener++) {
		const struct petal_sched_spec spec = { .behave = send_once,
						       .state = &listener,
						       .first.type = 1 };
		struct petal_sched_spec asker = { .behave = ask_once,
						  .first.type = 1 };
		uint64_t start_ns = petal_clock_now_ns();
		struct petal_durable *durable;
		struct petal_address who;

		bare.type = 0;
		assert_ok(petal_sched_open(&(struct petal_sched_options){ 0 },
					   &bare.sched));
		assert_ok(petal_durable_open(ring_address(), NULL, &durable));
		assert_ok(petal_durable_attach(durable, bare.sched));
		assert_ok(petal_sched_find(bare.sched, "plain/a", &bare.to));
		assert_ok(petal_sched_spawn(bare.sched, &spec, &who));
		petal_sched_run(bare.sched, 0);
		/* This ask is refused after the send. */
		assert_ok(petal_sched_spawn(bare.sched, &asker, &who));
		for (; bare.type == 0; pass(PETAL_MS(1)))
			petal_sched_run(bare.sched,
					petal_clock_now_ns() - start_ns);
		petal_sched_run(bare.sched, petal_clock_now_ns() - start_ns);
		assert_outcome(petal_sched_close_within(bare.sched, NEVER),
			       listener == LISTENS ? 0 : -EINVAL);
		petal_durable_close(durable);
	}
}

TEST(proxy__refuses_the_type_of_its_own_errors)
{
	struct petal_durable *durable = attach_bare("cell/typed");
	char text[512];
	struct petal_sched_reply reply = { text, sizeof(text), 0, 0 };

	assert_ok(petal_sched_send(bare.sched, bare.to, PETAL_DURABLE_FAILED,
				   "1", 1));
	assert_ok(petal_sched_call(bare.sched, bare.to, PETAL_DURABLE_FAILED,
				   "1", 1, petal_clock_now_ns() + PETAL_S(30),
				   &reply));
	assert_int_equal(reply.type, PETAL_DURABLE_FAILED);
	assert_outcome(petal_sched_close_within(bare.sched, NEVER), -EINVAL);
	petal_durable_close(durable);
}

/* A second scheduler stands for another process. The first has a handle, and a front actor. */
static struct {
	char folder[32];
	struct petal_sched *other;
	struct petal_durable *durable;
	struct petal_address front;
	struct petal_address proxy; /* as the other process sees it */
	struct petal_u32 failed_sends, failed_asks, ends, asks;
	uint64_t memory_bytes; /* of the first scheduler */
} pair;

static int forward_to_proxy(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	(void)actor, (void)state;
	return petal_sched_forward(bare.sched, bare.to, mail->type);
}

static void open_pair(const char *name, const struct petal_kind *kind)
{
	const struct petal_sched_spec spec = { .behave = forward_to_proxy };
	char home[64];

	assert_non_null(mkdtemp(strcpy(pair.folder, "/tmp/durable-XXXXXX")));
	for (unsigned i = 0; i < 2; i++) {
		snprintf(home, sizeof(home), "%s/p%u", pair.folder, i);
		assert_ok(petal_sched_open(
			&(struct petal_sched_options){
				.threads = 1,
				.home = home,
				.memory_bytes = i == 0 ? pair.memory_bytes
						       : 0 },
			i == 0 ? &bare.sched : &pair.other));
	}
	assert_ok(petal_durable_open(ring_address(), NULL, &pair.durable));
	if (kind != NULL)
		assert_ok(petal_durable_add(pair.durable, kind));
	assert_ok(petal_durable_attach(pair.durable, bare.sched));
	assert_ok(petal_sched_find(bare.sched, name, &bare.to));
	assert_ok(petal_sched_spawn(bare.sched, &spec, &pair.front));
	/* An ordinary name may have a slash, too. */
	assert_ok(petal_sched_name(bare.sched, pair.front, "the/front"));
	assert_ok(petal_sched_find(pair.other, "the/front@p0", &pair.front));
	pair.proxy = petal_sched_translate(pair.other, pair.front, bare.to);
}

static void close_pair_with(int outcome)
{
	assert_outcome(petal_sched_close_within(bare.sched, NEVER), outcome);
	petal_durable_close(pair.durable);
	petal_sched_close(pair.other);
	assert_ok(rmdir(pair.folder));
	memset(&pair, 0, sizeof(pair));
}

static void close_pair(void)
{
	close_pair_with(0);
}

TEST(proxy__is_not_found_by_another_process)
{
	struct petal_address to;

	open_pair("cell/known", NULL);
	assert_ok(petal_sched_name(bare.sched, bare.to, "alias"));
	assert_outcome(petal_sched_find(pair.other, "cell/known@p0", &to),
		       -EXDEV);
	assert_outcome(petal_sched_find(pair.other, "cell/new@p0", &to),
		       -EXDEV);
	assert_outcome(petal_sched_find(pair.other, "alias@p0", &to), -EXDEV);
	assert_outcome(petal_sched_find(pair.other, "nobody@p0", &to), -ENOENT);
	close_pair();
}

static int use_foreign_proxy(struct petal_actor *actor, void *state,
			     const struct petal_mail *mail)
{
	uint32_t request;

	(void)actor, (void)state;
	if (mail->type == PETAL_DURABLE_FAILED)
		petal_add(mail->is_answer ? &pair.failed_asks
					  : &pair.failed_sends,
			  1, PETAL_RELAXED);
	if (mail->type == PETAL_SCHED_STOPPED)
		petal_add(&pair.ends, 1, PETAL_RELAXED);
	if (mail->type != 1)
		return 0;
	/* This one gets no error, which a forwarder would send again. */
	assert_ok(petal_sched_send(pair.other, pair.proxy, PETAL_DURABLE_FAILED,
				   NULL, 0));
	assert_ok(petal_sched_send(pair.other, pair.proxy, 7, "100", 3));
	assert_ok(petal_sched_ask(pair.other, pair.proxy, 7, "100", 3, NEVER,
				  &request));
	assert_ok(petal_sched_end(pair.other, pair.proxy));
	assert_ok(petal_sched_monitor(pair.other, pair.proxy));
	return 0;
}

TEST(proxy__refuses_all_that_another_process_sends_to_its_address)
{
	const struct petal_sched_spec spec = { .behave = use_foreign_proxy,
					       .first.type = 1 };
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(20);
	struct petal_sched_reply reply = { 0 };
	struct petal_address user;

	create("cell");
	open_pair("cell/near", NULL);
	assert_ok(petal_sched_spawn(pair.other, &spec, &user));
	while (petal_load(&pair.ends, PETAL_RELAXED) == 0 &&
	       petal_clock_now_ns() < end_ns)
		pass(PETAL_MS(1));
	assert_int_equal(petal_load(&pair.failed_sends, PETAL_RELAXED), 1);
	assert_int_equal(petal_load(&pair.failed_asks, PETAL_RELAXED), 1);
	assert_int_equal(petal_load(&pair.ends, PETAL_RELAXED), 1);
	assert_ok(petal_sched_send(pair.other, pair.proxy, 7, "100", 3));
	assert_outcome(petal_sched_call(pair.other, pair.proxy, 7, "100", 3,
					NEVER, &reply),
		       -ESRCH);
	assert_ok(petal_sched_send(bare.sched, bare.to, 7, "1", 1));
	close_pair();
	start_plain(1);
	assert_string_equal(ask("cell/near", "get", ""), "1");
}

/* This one turn reads no refusal, so they fill the memory of the proxy's process. */
static int flood_foreign_proxy(struct petal_actor *actor, void *state,
			       const struct petal_mail *mail)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_MS(500);
	uint32_t asks = 0, request;

	if (mail->type != 1)
		return use_foreign_proxy(actor, state, mail);
	while (asks < 30000 && petal_clock_now_ns() < end_ns)
		asks += petal_sched_ask(pair.other, pair.proxy, 7, "1", 1,
					NEVER, &request) == 0;
	petal_store(&pair.asks, asks, PETAL_RELAXED);
	assert_ok(petal_sched_monitor(pair.other, pair.proxy));
	return 0;
}

TEST(proxy__refuses_each_ask_of_another_process_when_memory_is_full)
{
	const struct petal_sched_spec spec = { .behave = flood_foreign_proxy,
					       .first.type = 1 };
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(20);
	struct petal_address user;

	pair.memory_bytes = 1 << 20;
	open_pair("cell/flooded", NULL);
	assert_ok(petal_sched_spawn(pair.other, &spec, &user));
	while (petal_load(&pair.ends, PETAL_RELAXED) == 0 &&
	       petal_clock_now_ns() < end_ns)
		pass(PETAL_MS(1));
	assert_int_equal(petal_load(&pair.ends, PETAL_RELAXED), 1);
	assert_int_equal(petal_load(&pair.failed_asks, PETAL_RELAXED),
			 petal_load(&pair.asks, PETAL_RELAXED));
	close_pair();
}

TEST(proxy__names_the_cause_of_an_error_that_is_forwarded_to_it)
{
	char text[1024] = "";
	struct petal_sched_reply reply = { text, sizeof(text) - 1, 0, 0 };

	refuse_kind();
	open_pair("plain/a", NULL);
	assert_ok(petal_sched_send(pair.other, pair.front, 7, "1", 1));
	/* This ask is refused after the send. */
	assert_ok(petal_sched_call(pair.other, pair.front, 7, "1", 1, NEVER,
				   &reply));
	memset(text, 0, sizeof(text));
	assert_ok(petal_sched_call(pair.other, pair.front, PETAL_DURABLE_FAILED,
				   "1", 1, NEVER, &reply));
	close_pair_with(-EINVAL);
	assert_non_null(strstr(text, "'plain/a': "));
	assert_non_null(strstr(text, "keeps no states"));
}

TEST(proxy__takes_what_a_local_actor_forwards_for_another_process)
{
	const struct petal_kind kind = { .size = sizeof(kind),
					 .name = "typed",
					 .handle = by_type,
					 .state_bytes = sizeof(long) };
	char text[64] = "";
	struct petal_sched_reply reply = { text, sizeof(text) - 1, 0, 0 };

	open_pair("typed/behind", &kind);
	assert_ok(petal_sched_send(pair.other, pair.front, 7, "40", 2));
	assert_ok(petal_sched_call(pair.other, pair.front, 7, "2", 1, NEVER,
				   &reply));
	assert_string_equal(text, "42");
	close_pair();
}
#endif

#ifdef SIMULATED
TEST(scheduler__that_has_closed_gets_no_news_of_its_handle)
{
	struct petal_durable *durable;
	struct petal_sched *sched;
	struct petal_address to;

	create("cell");
	assert_ok(petal_sched_open(&(struct petal_sched_options){ 0 }, &sched));
	assert_ok(petal_durable_open(address, NULL, &durable));
	assert_ok(petal_durable_attach(durable, sched));
	assert_ok(petal_sched_find(sched, "cell/own", &to));
	assert_ok(petal_sched_send(sched, to, 7, "1", 1));
	assert_outcome(petal_sched_close_within(sched, 0), -ETIMEDOUT);
	/* The ring's confirmation comes now, and must not touch the freed scheduler. */
	pass(PETAL_S(1));
	assert_null(durable->store->notify);
	petal_durable_close(durable);
}

/* The main function of examples/30-bank.c. */
int bank_main(int argc, char **argv);

static unsigned payers_done;

static int pay(struct petal_sched *sched, void *context)
{
	struct petal_durable *bank;
	const void *answer;
	char text[32];

	(void)sched, (void)context;
	assert_ok(petal_durable_open(address, NULL, &bank));
	for (unsigned i = 0; i < 200; i++) {
		int length = snprintf(text, sizeof(text), "%d account/%d",
				      1 + i % 9, (int)petal_sim_random(sim, 4));
		int err = petal_durable_ask(bank, name_of("account/", i % 4),
					    "pay", text, (size_t)length, NEVER,
					    &answer);

		assert_true(err >= 0 || err == -EREMOTEIO);
	}
	petal_durable_close(bank);
	payers_done++;
	return 0;
}

static int send_and_exit(int argc, char **argv)
{
	struct petal_durable *durable;

	(void)argc;
	assert_ok(petal_durable_open(address, NULL, &durable));
	assert_ok(petal_durable_send(durable, "cell/x", "add", "1", 1, NEVER));
	petal_durable_close(durable);
	exit(atoi(argv[0]));
}

TEST(program__that_exits_with_an_error_fails_the_run)
{
	static char status[] = "3", *argv[] = { status, NULL };

	create("cell");
	assert_ok(petal_sim_program(sim, "bad@n1", send_and_exit, argv));
	petal_sim_run(sim, PETAL_S(1));
	assert_non_null(strstr(petal_sim_failure(sim),
			       "bad@n1 has ended with the status 3"));
}

TEST(program__that_exits_ends_only_its_process)
{
	static char status[] = "0", *argv[] = { status, NULL };

	start_plain(1);
	assert_ok(petal_sim_program(sim, "good@n1", send_and_exit, argv));
	await_value("cell/x", "1");
	pass(PETAL_MS(10));
	assert_null(petal_sim_failure(sim));
}

static const struct store_operations *certain;
static void (*end_commit)(struct store_call *call, int result, const char *why);

static void doubt_commit(struct store_call *call, int result, const char *why)
{
	(void)result;
	petal_durable_cancel(members[0].durable, &last.call);
	end_commit(call, -ETIMEDOUT, why);
}

static void start_doubted(struct store *store, struct store_call *call)
{
	if (call->verb == STORE_COMMIT) {
		end_commit = call->done;
		call->done = doubt_commit;
	}
	certain->start(store, call);
}

TEST(deletion__that_fails_names_the_messages_whose_fate_is_unknown)
{
	static struct store_operations doubting;
	struct store *store = members[0].durable->store;

	create("cell");
	tell("cell/x", "get", "");
	certain = store->operations;
	doubting = *certain;
	doubting.start = start_doubted;
	store->operations = &doubting;
	assert_non_null(strstr(run(DELETE("cell"), -ETIMEDOUT),
			       "up to 1 of its messages"));
}

TEST(example__runs_unchanged_through_crashes_and_cuts)
{
	static char name[] = "bank", *argv[] = { name, NULL };
	long sum = 0;

	assert_ok(petal_sim_program(sim, "bank@n1", bank_main, argv));
	assert_ok(petal_sim_program(sim, "bank@n2", bank_main, argv));
	for (unsigned i = 0; i < 4; i++)
		ask(name_of("account/", i), "deposit", "100");
	for (unsigned i = 0; i < 3; i++)
		assert_ok(petal_sim_process(sim, name_of("payer@p", i), pay,
					    NULL));
	assert_ok(petal_sim_faults(
		sim, "crash bank@n1 at 50ms; crash n2 at 200ms;"
		     "cut n1 at 500ms for 3s; crash bank@n2 at 2400ms"));
	UNTIL(payers_done == 3);
	for (unsigned i = 0; i < 4; i++)
		sum += atol(ask(name_of("account/", i), "balance", ""));
	assert_int_equal(sum, 400);
	assert_true(petal_sim_now_ns(sim) > PETAL_S(2));
	assert_outcome(petal_sim_take(sim, address, "dead", NULL, 0), -ENOENT);
}
#endif

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		CASE(send__needs_no_worker_and_keeps_its_order),
		CASE(send__waits_for_the_first_worker_and_takes_no_place),
		CASE(turn__that_sends_to_an_unserved_kind_waits_for_its_worker),
		CASE(state__outlives_its_worker_until_it_is_deleted),
		CASE(turn__reaches_other_kinds_and_plain_queues),
		CASE(turn__with_a_wrong_output_fails_as_a_whole),
		CASE(error__reaches_the_asker_or_the_dead_letters),
		CASE(again__is_tried_a_few_times),
		CASE(actor__asks_another_and_hears_its_answer_or_error),
		CASE(id__makes_a_repetition_harmless),
		CASE(id__refuses_other_bytes),
		CASE(id__repeats_a_long_answer),
		CASE(id__keeps_the_order_of_a_handle_with_cancelled_calls),
		CASE(id__drops_a_repetition_that_was_sent_before_the_turn),
		CASE(names__with_one_key_stay_apart),
		CASE(list__shows_each_actor_once),
		CASE(ask__without_a_worker_times_out_or_is_cancelled),
		CASE(kind__that_no_worker_has_served_is_named_with_the_others),
		CASE(kind__that_is_deleted_gives_its_place_to_the_next),
		CASE(kind__that_is_deleted_comes_back_for_its_callers_and_workers),
		CASE(kind__that_is_deleted_gives_each_asker_an_error),
		CASE(kind__that_is_deleted_ends_an_ask_with_an_id_before_its_deadline),
		CASE(kind__that_is_deleted_counts_as_served_only_while_its_worker_runs),
		CASE(kind__whose_messages_are_retried_is_deleted_beside_its_workers),
		CASE(kind__in_its_first_turn_is_not_deleted_and_loses_nothing),
		CASE(kind__that_is_deleted_among_sends_leaves_none_to_its_successor),
		CASE(kind__that_was_replaced_gets_the_messages_of_an_idle_caller),
		CASE(kind__that_was_replaced_gets_the_messages_of_a_running_turn),
		CASE(kind__that_was_replaced_does_not_show_the_actors_of_its_successor),
		CASE(kind__that_was_replaced_takes_no_message_of_its_successor),
		CASE(names__that_are_wrong_are_refused),
		CASE(names__of_deleted_queues_are_reserved),
		CASE(ask__that_waits_serves_the_kinds_of_its_handle),
		CASE(timer__fires_once_unless_it_is_replaced_or_cancelled),
		CASE(timer__that_fails_is_a_dead_letter),
		CASE(worker__that_hangs_is_replaced_and_fenced),
		CASE(lease__that_is_stale_spares_the_others_of_its_batch),
		CASE(lease__that_is_lost_is_reported_by_an_extension),
		CASE(turn__that_is_slow_extends_its_timeout),
		CASE(message__that_kills_workers_is_the_only_one_that_fails),
		CASE(message__that_no_handler_has_seen_is_no_dead_letter),
		CASE(death__costs_a_message_one_try),
		CASE(suspect__that_has_done_no_harm_runs_beside_others_again),
		CASE(message__with_one_try_kills_one_worker),
		CASE(turn__with_one_try_that_is_cut_short_does_not_run_again),
		CASE(method__that_only_a_newer_worker_knows_waits_for_it),
		CASE(failure__during_a_stop_makes_no_dead_letter),
		CASE(turn__that_a_stop_interrupts_uses_up_no_try),
		CASE(version__is_converted_once_and_never_by_an_older_worker),
		CASE(close__of_a_worker_costs_no_message_a_try),
		CASE(turn__that_extends_too_late_has_no_effect_and_runs_again),
		CASE(worker__that_reports_a_hang_finishes_its_turns_and_begins_none),
		CASE(workflow__outlives_its_workers_and_leaves_no_page),
		CASE(workflow__of_a_deleted_actor_ends_and_leaves_no_page),
		CASE(workflows__with_one_key_stay_apart),
		CASE(kinds__of_a_group_with_one_key_stay_apart),
		CASE(workflow__goes_on_with_a_converted_state),
		CASE(lease__is_renewed_while_the_program_keeps_the_thread),
		CASE(timeout__passes_the_message_on_while_the_program_keeps_the_thread),
		CASE(request__that_fails_after_its_timeout_is_a_dead_letter),
		CASE(error__is_tried_again_if_the_kind_asks_for_it),
		CASE(error__of_a_send_has_no_last_try_and_a_new_worker_ends_its_pause),
		CASE(kinds__that_do_not_fit_are_reported_before_any_is_served),
		CASE(stop__waits_for_the_turns_that_have_begun),
		CASE(scheduler__reaches_a_durable_actor_by_its_name),
#ifndef SIMULATED
		CASE(scheduler__without_threads_may_have_a_clock_of_its_own),
		CASE(scheduler__that_closes_reports_the_sends_that_the_ring_lacks),
		CASE(scheduler__that_closes_stores_the_sends_of_a_busy_actor),
		CASE(scheduler__that_closes_reports_a_refused_send_without_a_sender),
		CASE(scheduler__that_closes_reports_a_refusal_that_its_sender_has_not_read),
		CASE(proxy__refuses_the_type_of_its_own_errors),
		CASE(proxy__is_not_found_by_another_process),
		CASE(proxy__refuses_all_that_another_process_sends_to_its_address),
		CASE(proxy__takes_what_a_local_actor_forwards_for_another_process),
		CASE(proxy__refuses_each_ask_of_another_process_when_memory_is_full),
		CASE(proxy__names_the_cause_of_an_error_that_is_forwarded_to_it),
		CASE(sigterm__that_is_repeated_lets_the_turn_finish),
#endif
#ifdef SIMULATED
		CASE(again__keeps_its_tries_after_a_wait_for_a_newer_worker),
		CASE(message__that_sleeping_workers_have_had_is_no_dead_letter),
		CASE(id__holds_when_a_repetition_outwaits_the_first_answer),
		CASE(answer__that_nobody_reads_lasts_about_as_long_as_its_timeout),
		CASE(suspect__waits_only_briefly_for_a_long_turn),
		CASE(suspect__is_not_blamed_for_deaths_beside_a_long_turn),
		CASE(suspect__that_hangs_the_threads_of_a_process_is_a_dead_letter),
		CASE(suspect__that_kills_busy_workers_gets_to_run_alone),
		CASE(suspect__that_is_never_finished_beside_a_long_turn_is_a_dead_letter),
		CASE(method__that_nobody_knows_waits_until_it_is_rejected),
		CASE(messages__that_wait_cost_less_and_less),
		CASE(scheduler__that_has_closed_gets_no_news_of_its_handle),
		CASE(outage__that_outlasts_the_lease_repeats_no_run_with_one_try),
		CASE(message__that_waits_survives_a_lease_that_ends_after_its_handler),
		CASE(asks__of_a_new_method_all_reach_the_one_worker_that_knows_it),
		CASE(message__that_check_refuses_survives_the_death_of_its_workers),
		CASE(result__of_the_only_try_is_stored_without_another_step),
		CASE(message__with_one_try_that_hangs_its_worker_does_not_run_again),
		CASE(again__pauses_longer_after_each_try_unless_the_handler_chooses),
		CASE(again__keeps_its_chosen_pause_when_it_costs_no_try),
		CASE(again__keeps_its_tries_whatever_comes_between_them),
		CASE(suspect__that_is_never_finished_runs_again_after_its_timeout),
		CASE(stop__ends_after_the_timeout_of_a_turn_that_is_never_finished),
		CASE(reply__for_a_deleted_kind_waits_unless_it_is_a_rejection),
		CASE(ask__that_misses_its_answer_gets_an_error),
		CASE(turn__gets_its_whole_timeout_after_a_wait),
		CASE(message__with_one_try_that_has_lost_a_lease_unseen_does_not_run_alone),
		CASE(backlog__with_one_try_does_not_delay_the_other_kinds),
		CASE(step__with_a_batch_of_slow_turns_soon_returns_to_an_unfinished_one),
		CASE(turn__with_a_long_lease_costs_the_shorter_ones_no_lease),
		CASE(kinds__whose_handlers_extend_do_not_starve_the_others),
		CASE(turn__that_is_slow_costs_the_waiting_ones_no_lease),
		CASE(timer__that_is_postponed_leaves_no_alarms_behind),
		CASE(outage__of_minutes_loses_no_send_and_shows_why_it_waits),
		CASE(timeout__cancels_the_turn_and_costs_a_try),
		CASE(timeout__cancels_a_turn_after_a_late_finish),
		CASE(worker__that_is_suspended_is_replaced_long_before_its_timeout),
		CASE(message__whose_workers_fall_silent_keeps_its_tries),
		CASE(program__that_exits_with_an_error_fails_the_run),
		CASE(program__that_exits_ends_only_its_process),
		CASE(deletion__that_fails_names_the_messages_whose_fate_is_unknown),
		CASE(example__runs_unchanged_through_crashes_and_cuts),
#else
		CASE(kind__with_a_backlog_for_one_actor_is_deleted_in_few_round_trips),
		CASE(kind__that_outlasts_other_epochs_is_still_deleted),
		CASE(store__retries_only_the_messages_that_await_code),
		CASE(run__of_one_actor_shares_a_record_and_keeps_its_order),
		CASE(method__that_waits_does_not_fill_the_ring),
		CASE(suspect__runs_alone_among_the_handles_of_its_process),
		CASE(budget__refuses_new_actors_and_lets_the_others_go_on),
		CASE(budget__refuses_more_ids_and_lets_other_calls_go_on),
		CASE(budget__is_not_held_by_an_answer_that_was_read),
		CASE(budget__keeps_room_for_ids_beside_many_long_answers),
		CASE(budget__is_not_held_by_answers_whose_deletion_is_slow),
		CASE(budget__is_not_held_by_answers_whose_deletion_ends_in_doubt),
		CASE(budget__that_states_fill_later_keeps_room_for_ids_beside_a_long_answer),
		CASE(budget__that_states_fill_drops_a_long_answer_and_keeps_its_id),
		CASE(budget__that_refuses_a_send_is_logged_and_named_in_its_dead_letter),
		CASE(send__of_an_idle_handle_has_the_limit_of_the_resized_ring),
		CASE(dead_letters__of_the_longest_message_do_not_fill_the_ring),
		CASE(budget__that_ids_share_refuses_new_actors_and_notes_a_worker_later),
		CASE(budget__that_has_no_room_for_a_result_repeats_no_run_with_one_try),
		CASE(budget__is_not_held_by_answers_that_nobody_reads),
		CASE(backlog__that_fills_the_ring_drains_although_each_turn_sends_more),
#endif
	};

	if (argc > 1)
		address = argv[1];
	if (argc > 2 && argv[2][0] == '!')
		cmocka_set_skip_filter(argv[2] + 1);
	else if (argc > 2)
		cmocka_set_test_filter(argv[2]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

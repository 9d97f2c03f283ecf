/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Actors across hosts. One process has two schedulers, and two embedded routers on loopback. The
 * tests reach into the routers to cut their link, and to send frames that no router would send.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many messages and cuts.
 */
#include "tests/check.h"

#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "actors/loan.h"
#include "fabric/router/fault.h"
#include "fabric/router/gates.h"

/* With this name, "till@NODE" does not fit into a hello. */
#define N2 "n2.a-node-whose-name-is-rather-long"
#define INBOX_MAX 16u
#define LONG_NS PETAL_S(100)
#define LONG_MS 100000u

enum {
	ECHO = 1,
	DEADLINE,
	SENDER,
	NUMBER,
	SUM,
	WATCH,
	FIND,
	SPEAK,
	BLOCK,
	RETURN
};

struct host {
	char homes[96];
	struct petal_router *router;
	struct petal_sched *sched;
	bool is_frozen;
	struct petal_address clerk; /* "clerk", of this host */
	/* The clerk's findings. */
	uint64_t count, wrong;
	struct petal_address found;
	/* Atomic, because ThreadSanitizer sees no order through a gate's two mappings. */
	_Atomic uint64_t count_at_end;
	atomic_int outcome;
	sem_t heard;
};

static char *directory;
static struct host shop, till;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* of the routers */
static pthread_t stepper;
static atomic_bool is_ending, is_released;
static uint8_t text[PETAL_SCHED_LENGTH_MAX];

/* ---- actors ---- */

static int later(int err)
{
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

static int answer(const struct host *host, const struct petal_mail *mail,
		  const void *bytes, uint32_t length)
{
	return later(petal_sched_answer(host->sched, mail->from, mail->request,
					mail->type, bytes, length));
}

static int tell(struct host *host, int outcome)
{
	if (outcome == -EAGAIN)
		return PETAL_ACTOR_LATER;
	host->outcome = outcome;
	host->count_at_end = host->count;
	return sem_post(&host->heard);
}

static int give_back(const struct host *host, const struct petal_mail *mail)
{
	struct petal_loan *loan = NULL;
	int err = petal_sched_keep(host->sched, &loan);

	if (err == 0)
		err = petal_sched_answer_loan(host->sched, mail->from,
					      mail->request, RETURN, loan,
					      mail->length);
	petal_sched_release(host->sched, loan);
	return later(err);
}

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct host *host = state;
	uint64_t number = 0;

	(void)actor;
	if (mail->length >= sizeof(number))
		memcpy(&number, mail->bytes, sizeof(number));
	switch (mail->type) {
	case ECHO:
		return answer(host, mail, mail->bytes, mail->length);
	case RETURN:
		return give_back(host, mail);
	case DEADLINE:
		return answer(host, mail, &mail->deadline_ns, 8);
	case NUMBER:
		host->wrong += number != host->count++;
		return 0;
	case SUM:
		return answer(host, mail,
			      host->wrong ? &host->wrong : &host->count,
			      host->wrong ? 0 : 8);
	case WATCH:
		assert_ok(petal_sched_monitor(
			host->sched, (struct petal_address){ number }));
		return answer(host, mail, &number, 8);
	case FIND:
		return tell(host, petal_sched_find(host->sched, mail->bytes,
						   &host->found));
	case SPEAK:
		return later(petal_sched_send(host->sched, host->found, SENDER,
					      NULL, 0));
	case BLOCK:
		sem_post(&host->heard);
		while (!is_released)
			poll(NULL, 0, 1);
		return 0;
	case SENDER:
		return tell(host, petal_address_equal(mail->from, host->found));
	case PETAL_SCHED_STOPPED:
		return tell(host,
			    ((const struct petal_sched_report *)mail->bytes)
				    ->reason);
	default:
		return -EPROTO;
	}
}

static int dawdle(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	return is_released ? serve(actor, state, mail) : PETAL_ACTOR_LATER;
}

static struct petal_address spawn(struct host *host, petal_actor_behave *behave,
				  const char *name)
{
	const struct petal_sched_spec spec = { .behave = behave,
					       .state = host };
	struct petal_address address;

	assert_ok(petal_sched_spawn(host->sched, &spec, &address));
	assert_ok(petal_sched_name(host->sched, address, name));
	return address;
}

static int heard(struct host *host)
{
	const struct timespec until =
		petal_clock_timespec(petal_clock_realtime_ns() + LONG_NS);

	assert_ok(sem_timedwait(&host->heard, &until));
	return host->outcome;
}

static struct petal_address find(const struct host *host, const char *name)
{
	struct petal_address address = { 0 };

	assert_ok(petal_sched_find(host->sched, name, &address));
	return address;
}

static uint64_t ask(const struct host *host, struct petal_address to,
		    uint32_t type, uint64_t word)
{
	uint64_t result = 0;
	struct petal_sched_reply reply = { .bytes = &result, .length_max = 8 };

	assert_ok(petal_sched_call(host->sched, to, type, &word, 8,
				   petal_clock_now_ns() + LONG_NS, &reply));
	assert_int_equal(reply.length, 8);
	return result;
}

static int try_send(const struct host *host, struct petal_address to,
		    uint64_t number, uint32_t length)
{
	memcpy(text, &number, sizeof(number));
	return petal_sched_send(host->sched, to, NUMBER, text, length);
}

static void send_number(const struct host *host, struct petal_address to,
			uint64_t number, uint32_t length)
{
	int err;

	while ((err = try_send(host, to, number, length)) == -EAGAIN)
		poll(NULL, 0, 1);
	assert_ok(err);
}

/* ---- hosts ---- */

static void *routers_step(void *unused)
{
	struct host *const hosts[] = { &shop, &till };
	struct pollfd fds[2];

	while (!is_ending) {
		pthread_mutex_lock(&lock);
		for (unsigned i = 0; i < 2; i++) {
			bool runs = hosts[i]->router && !hosts[i]->is_frozen;

			fds[i] = (struct pollfd){
				runs ? petal_router_fd(hosts[i]->router) : -1,
				POLLIN, 0
			};
			if (runs)
				assert_ok(
					petal_router_step(hosts[i]->router, 0));
		}
		pthread_mutex_unlock(&lock);
		poll(fds, 2, 10);
	}
	return unused;
}

static void sched_start(struct host *host, const char *name)
{
	char home[128];
	const struct petal_sched_options options = { .threads = 1,
						     .inbox_max = INBOX_MAX,
						     .home = home };

	snprintf(home, sizeof(home), "%s/%s", host->homes, name);
	assert_ok(petal_sched_open(&options, &host->sched));
	host->clerk = spawn(host, serve, "clerk");
}

static void host_start(struct host *host, const char *node, const char *process,
		       uint32_t patience_ms)
{
	static const uint8_t key[PETAL_ROUTER_KEY_BYTES] = { 1 };
	char folder[128];
	const struct petal_router_options options = {
		.size = sizeof(options),
		.flags = PETAL_ROUTER_FAULTS,
		.node = node,
		.listen = "127.0.0.1:0",
		.exports = "shop, till, gone",
		.key = key,
		.folder = folder,
		.patience_ms = patience_ms,
		.homes = host->homes,
	};

	*host = (struct host){ 0 };
	assert_ok(sem_init(&host->heard, 0, 0));
	snprintf(host->homes, sizeof(host->homes), "%s/%s", directory, process);
	snprintf(folder, sizeof(folder), "%s.channels", host->homes);
	assert_ok(petal_router_open(&options, &host->router));
	sched_start(host, process);
}

static void hosts_start(uint32_t patience_ms)
{
	host_start(&shop, "n1", "shop", patience_ms);
	host_start(&till, N2, "till", patience_ms);
	assert_ok(petal_router_add_peer(shop.router, N2,
					petal_router_address(till.router, 0)));
	is_ending = is_released = false;
	assert_ok(pthread_create(&stepper, NULL, routers_step, NULL));
}

static int hosts_stop(void **state)
{
	(void)state;
	is_ending = is_released = true;
	pthread_join(stepper, NULL);
	petal_sched_close(shop.sched);
	petal_sched_close(till.sched);
	petal_router_close(shop.router);
	petal_router_close(till.router);
	return 0;
}

static void freeze(struct host *host, bool is_frozen)
{
	pthread_mutex_lock(&lock);
	host->is_frozen = is_frozen;
	pthread_mutex_unlock(&lock);
}

/* Ends the router's connections. Unread frames are lost. */
static void cut(const struct host *host)
{
	pthread_mutex_lock(&lock);
	for (struct router_link *link = host->router->links; link;
	     link = link->next) {
		if (link->state == LINK_UP)
			link_fail(link, -ENOLINK, "the test has cut it");
	}
	router_chores_at(host->router, 0);
	pthread_mutex_unlock(&lock);
}

static bool has_no_flags(const struct router_gate *gate)
{
	return !gate->step.has_flags;
}

static bool holds_letters(const struct router_gate *gate)
{
	return gate->step.taken < gate->step.received;
}

static bool gate_is(const struct host *host,
		    bool (*holds)(const struct router_gate *gate))
{
	bool result;

	pthread_mutex_lock(&lock);
	result = holds(host->router->gates->first);
	pthread_mutex_unlock(&lock);
	return result;
}

/* ---- tests ---- */

static void find__names_each_mistake(void **state)
{
	struct petal_address address;

	(void)state;
	hosts_start(LONG_MS);
	assert_outcome(petal_sched_find(shop.sched, "clerk@till@n3", &address),
		       -ENXIO);
	assert_outcome(petal_sched_find(shop.sched, "clerk@safe@" N2, &address),
		       -EACCES);
	assert_outcome(petal_sched_find(shop.sched, "clerk@gone@" N2, &address),
		       -ENOENT);
	assert_outcome(petal_sched_find(shop.sched, "nobody@till@" N2,
					&address),
		       -ENOENT);
	assert_outcome(petal_sched_find(shop.sched, "clerk@../till@" N2,
					&address),
		       -EINVAL);
	address = find(&shop, "clerk@till@" N2);
	assert_outcome(petal_sched_distance(shop.sched, address),
		       PETAL_SCHED_AFAR);

	ask(&shop, shop.clerk, WATCH, address.word);
	pthread_mutex_lock(&lock);
	petal_router_close(shop.router);
	shop.router = NULL;
	pthread_mutex_unlock(&lock);
	assert_outcome(heard(&shop), -EHOSTUNREACH);
	assert_outcome(petal_sched_find(shop.sched, "clerk@till@" N2, &address),
		       -ENOTCONN);
}

static void call__carries_the_longest_message_and_the_time_left(void **state)
{
	static uint8_t back[sizeof(text)];
	struct petal_sched_reply reply = { .bytes = back,
					   .length_max = sizeof(back) };
	struct petal_address clerk;
	uint64_t before_ns, deadline_ns;

	(void)state;
	hosts_start(LONG_MS);
	clerk = find(&shop, "clerk@till@" N2);
	for (size_t i = 0; i < sizeof(text); i++)
		text[i] = (uint8_t)(i % 251);
	assert_ok(petal_sched_call(shop.sched, clerk, ECHO, text, sizeof(text),
				   PETAL_CLOCK_NEVER, &reply));
	assert_int_equal(reply.length, sizeof(text));
	assert_memory_equal(back, text, sizeof(text));

	/* The time between the routers is added, and nothing else. */
	before_ns = petal_clock_now_ns();
	assert_ok(petal_sched_call(shop.sched, clerk, DEADLINE, NULL, 0,
				   before_ns + LONG_NS, &reply));
	memcpy(&deadline_ns, back, sizeof(deadline_ns));
	assert_in_range(deadline_ns, before_ns + LONG_NS + 1,
			petal_clock_now_ns() + LONG_NS);
}

static void send__arrives_once_and_in_order_while_links_break(void **state)
{
	const uint64_t count = petal_test_rounds(6000);
	struct petal_address there, back;
	uint64_t seed = 1;

	(void)state;
	hosts_start(LONG_MS);
	there = find(&shop, "clerk@till@" N2);
	/* The till's router knows no peer, so this uses the same gate. */
	back = find(&till, "clerk@shop@n1");
	for (uint64_t i = 0; i < count; i++) {
		uint64_t random = petal_test_random(&seed);
		uint32_t length =
			8 +
			(uint32_t)(random % (i % 200 ? 200 : sizeof(text) - 8));

		send_number(&shop, there, i, length);
		send_number(&till, back, i, length);
		if (i % 500 != 499)
			continue;
		cut(i / 500 % 2 ? &shop : &till);
		assert_int_equal(ask(&shop, there, SUM, 0), i + 1);
	}
	assert_int_equal(ask(&till, back, SUM, 0), count);
}

static void send__waits_for_a_slow_actor_and_delays_no_other(void **state)
{
	struct petal_address slow, quick;
	uint64_t sent = 0;
	int err = 0;

	(void)state;
	hosts_start(LONG_MS);
	spawn(&till, dawdle, "slow");
	slow = find(&shop, "slow@till@" N2);
	quick = find(&shop, "clerk@till@" N2);
	/* After an answer the ring has room, so only the flag can refuse a send. */
	while (err == 0) {
		while (try_send(&shop, slow, sent, 1024) == 0)
			assert_true(++sent <= INBOX_MAX + 512);
		assert_int_equal(ask(&shop, quick, ECHO, sent), sent);
		err = try_send(&shop, slow, sent, 1024);
		sent += err == 0;
	}
	assert_outcome(err, -EAGAIN);
	assert_int_equal(ask(&shop, quick, ECHO, 7), 7);

	/* The news that the flag has fallen gets lost with the connection. */
	freeze(&shop, true);
	is_released = true;
	while (!gate_is(&till, has_no_flags))
		poll(NULL, 0, 1);
	cut(&shop);
	freeze(&shop, false);
	assert_int_equal(ask(&shop, slow, SUM, 0), sent);
}

static void send__waits_for_a_stopped_process(void **state)
{
	struct petal_address there;
	uint64_t sent = 0;

	(void)state;
	hosts_start(LONG_MS);
	there = find(&shop, "clerk@till@" N2);
	assert_ok(petal_sched_send(till.sched, till.clerk, BLOCK, NULL, 0));
	heard(&till);
	while (!gate_is(&till, holds_letters)) {
		while (try_send(&shop, there, sent, 1024) == 0)
			assert_true(++sent <= 512);
		poll(NULL, 0, 1);
	}
	/* The link still answers, and its successor repeats no held letter. */
	cut(&till);
	assert_outcome(petal_sched_find(shop.sched, "clerk@gone@" N2,
					&(struct petal_address){ 0 }),
		       -ENOENT);
	is_released = true;
	assert_int_equal(ask(&shop, there, SUM, 0), sent);
}

static void
monitor__hears_of_an_ended_process_after_its_last_messages(void **state)
{
	struct petal_address there, back;

	(void)state;
	hosts_start(LONG_MS);
	there = find(&shop, "clerk@till@" N2);
	back = find(&till, "clerk@shop@n1");
	ask(&shop, shop.clerk, WATCH, there.word);
	freeze(&till, true);
	cut(&till);
	for (uint64_t i = 0; i < 100; i++)
		send_number(&till, back, i, 1000);
	petal_sched_close(till.sched);
	freeze(&till, false);
	assert_outcome(heard(&shop), -EOWNERDEAD);
	assert_int_equal(shop.count_at_end, 100);

	sched_start(&till, "till");
	assert_int_equal(ask(&shop, find(&shop, "clerk@till@" N2), ECHO, 7), 7);
	assert_outcome(try_send(&shop, there, 0, 8), -ESRCH);
}

static void
monitor__hears_of_a_long_break_and_old_addresses_stay_dead(void **state)
{
	struct petal_address there, back;

	(void)state;
	hosts_start(1);
	there = find(&shop, "clerk@till@" N2);
	back = find(&till, "clerk@shop@n1");
	ask(&shop, shop.clerk, WATCH, there.word);
	ask(&till, till.clerk, WATCH, back.word);
	freeze(&till, true);
	cut(&shop);
	assert_outcome(heard(&shop), -EHOSTUNREACH);
	freeze(&till, false);
	assert_outcome(heard(&till), -EHOSTUNREACH);

	assert_int_equal(ask(&shop, find(&shop, "clerk@till@" N2), ECHO, 7), 7);
	assert_outcome(try_send(&shop, there, 0, 8), -ESRCH);
	assert_outcome(try_send(&till, back, 0, 8), -ESRCH);
}

/* Lets a router make its OPEN. It reads no link meanwhile. */
static void await_open(const struct host *host)
{
	const struct router_gates *gates = host->router->gates;

	while (!gates->first || !gates->first->step.link) {
		poll(NULL, 0, 1);
		gates_chores(host->router);
	}
}

static void find__of_both_at_once_makes_one_gate(void **state)
{
	static const char there[] = "clerk@till@" N2, back[] = "clerk@shop@n1";
	struct petal_address address;

	(void)state;
	hosts_start(LONG_MS);
	pthread_mutex_lock(&lock);
	assert_ok(petal_router_add_peer(till.router, "n1",
					petal_router_address(shop.router, 0)));
	pthread_mutex_unlock(&lock);
	/* Both links are up after these answers. */
	assert_outcome(petal_sched_find(shop.sched, "clerk@gone@" N2, &address),
		       -ENOENT);
	assert_outcome(petal_sched_find(till.sched, "clerk@gone@n1", &address),
		       -ENOENT);

	pthread_mutex_lock(&lock);
	assert_ok(petal_sched_send(shop.sched, shop.clerk, FIND, there,
				   sizeof(there)));
	assert_ok(petal_sched_send(till.sched, till.clerk, FIND, back,
				   sizeof(back)));
	await_open(&shop);
	await_open(&till);
	pthread_mutex_unlock(&lock);
	assert_ok(heard(&shop));
	assert_ok(heard(&till));
	assert_ok(petal_sched_send(shop.sched, shop.clerk, SPEAK, NULL, 0));
	assert_int_equal(heard(&till), true);
}

/* Sends a frame of the shop's gate, and awaits the end of the connection. */
static void forge(struct petal_frame frame, const char *why)
{
	const struct router_gate *gate;
	struct router_link *link;

	pthread_mutex_lock(&lock);
	gate = shop.router->gates->first;
	link = gate->step.link;
	frame.mirror = ROUTER_GATE_MIRROR;
	frame.value = gate->step.key;
	frame.number += gate->step.sent;
	link_put(link, &frame, true);
	link_flush(link);
	while (gate->step.link) {
		assert_ok(petal_router_step(till.router, PETAL_MS(1)));
		assert_ok(petal_router_step(shop.router, 0));
	}
	assert_non_null(strstr(link->text, why));
	pthread_mutex_unlock(&lock);
}

static void frames__that_are_wrong_end_only_the_connection(void **state)
{
	static const uint32_t small[] = { 4, 0 },
			      padding[10] = { 36, PETAL_PIPE_TYPE_PADDING };
	static const uint32_t large[17500] = { 69996 };
	static const struct gate_open outside = { .from = "shop",
						  .to = "../till" };
	static const struct {
		uint8_t type;
		uint16_t way;
		uint32_t ahead, length;
		const void *payload;
		const char *why;
	} cases[] = {
		{ PETAL_FRAME_BATCH, 0, 0, sizeof(small), small,
		  "impossible length" },
		{ PETAL_FRAME_BATCH, 0, 0, sizeof(large), large,
		  "impossible length" },
		{ PETAL_FRAME_BATCH, 0, 0, sizeof(padding), padding,
		  "impossible flags" },
		{ PETAL_FRAME_BATCH, 0, 1, sizeof(padding), padding,
		  "do not follow" },
		{ PETAL_FRAME_CREDIT, 0, 1000, 0, NULL, "cannot have" },
		{ PETAL_FRAME_NOTE, GATE_ROWS, 0, 64, large, "damaged flags" },
		{ PETAL_FRAME_NOTE, 0, 0, 8, large, "damaged flags" },
		{ PETAL_FRAME_ACCEPT, 0, 0, 8, large, "does not expect" },
		{ PETAL_FRAME_OPEN, 0, 0, sizeof(outside), &outside,
		  "damaged request" },
	};
	struct petal_address there;

	(void)state;
	hosts_start(LONG_MS);
	there = find(&shop, "clerk@till@" N2);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		forge((struct petal_frame){ .type = cases[i].type,
					    .way = cases[i].way,
					    .number = cases[i].ahead,
					    .total = 1,
					    .length = cases[i].length,
					    .payload = cases[i].payload },
		      cases[i].why);
		assert_int_equal(ask(&shop, there, ECHO, i), i);
	}
}

/* These rules never end. */
static void rules_set(const struct host *host, const char *words)
{
	struct fault_rule *rule = host->router->faults->rules;
	char why[PETAL_FAULT_TEXT_BYTES];

	pthread_mutex_lock(&lock);
	for (; petal_fault_parse(&words, &rule->fault, why) == 0; rule++) {
		rule->id = ++host->router->faults->last_id;
		rule->end_ns = PETAL_CLOCK_NEVER;
	}
	faults_chores(host->router);
	pthread_mutex_unlock(&lock);
}

static _Atomic uint64_t noted[8];

static int note(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct host *host = state;

	(void)actor;
	noted[host->count++ % 8] = *(const uint64_t *)mail->bytes;
	return tell(host, 0);
}

static void rules__act_on_the_messages_to_the_named_actor(void **state)
{
	struct petal_address notary, clerk;

	(void)state;
	hosts_start(LONG_MS);
	spawn(&till, note, "notary");
	rules_set(
		&till,
		"drop message 1 to notary@till@*; repeat message 2 to notary@*@*;"
		"reorder by 1h message 3 to notary@*@*; damage message 4 to notary@*@*");
	notary = find(&shop, "notary@till@" N2);
	clerk = find(&shop, "clerk@till@" N2);
	for (uint64_t number = 1; number <= 5; number++) {
		assert_int_equal(ask(&shop, clerk, ECHO, number), number);
		send_number(&shop, notary, number, 8);
	}
	/* The reordered message arrives before the end of its sender's process. */
	ask(&shop, clerk, ECHO, 0);
	petal_sched_close(shop.sched);
	sched_start(&shop, "shop");
	for (int i = 0; i < 5; i++)
		heard(&till);
	assert_true(noted[0] == 2 && noted[1] == 2);
	assert_int_equal(__builtin_popcountll(noted[2] ^ 4), 1);
	assert_true(noted[3] == 5 && noted[4] == 3);
}

/* Cuts the link three times, each time after a few more pieces have crossed it. */
static void *cut_thrice(void *is_done)
{
	for (uint64_t next = 100; next <= 300 && !*(atomic_bool *)is_done;
	     poll(NULL, 0, 1)) {
		uint64_t sent;

		pthread_mutex_lock(&lock);
		sent = shop.router->gates->first->step.sent;
		pthread_mutex_unlock(&lock);
		if (sent >= next) {
			cut(&shop);
			next += 100;
		}
	}
	return NULL;
}

static void loan__crosses_in_pieces_while_links_break(void **state)
{
	static const uint32_t lengths[] = { 100, PETAL_SCHED_LENGTH_MAX + 1,
					    1u << 20, 12u << 20 };
	struct petal_loan *loan = NULL, *answer = NULL;
	atomic_bool is_done = false;
	struct petal_address clerk;
	uint64_t seed = 1, *words;
	pthread_t cutter;
	uint32_t type;

	(void)state;
	hosts_start(LONG_MS);
	clerk = find(&shop, "clerk@till@" N2);
	assert_ok(petal_sched_loan(shop.sched, lengths[3], &loan));
	words = petal_loan_bytes(loan);
	for (uint32_t i = 0; i < lengths[3] / 8; i++)
		words[i] = petal_test_random(&seed);
	assert_ok(pthread_create(&cutter, NULL, cut_thrice, &is_done));
	for (unsigned i = 0; i < 4; i++) {
		assert_ok(petal_sched_call_loan(
			shop.sched, clerk, RETURN, loan, lengths[i],
			petal_clock_now_ns() + LONG_NS, &type, &answer));
		assert_int_equal(petal_loan_length(answer), lengths[i]);
		assert_ok(memcmp(petal_loan_bytes(answer), words, lengths[i]));
		assert_ok(petal_sched_release(shop.sched, answer));
	}
	is_done = true;
	pthread_join(cutter, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(find__names_each_mistake, hosts_stop),
		cmocka_unit_test_teardown(
			call__carries_the_longest_message_and_the_time_left,
			hosts_stop),
		cmocka_unit_test_teardown(
			send__arrives_once_and_in_order_while_links_break,
			hosts_stop),
		cmocka_unit_test_teardown(
			send__waits_for_a_slow_actor_and_delays_no_other,
			hosts_stop),
		cmocka_unit_test_teardown(
			loan__crosses_in_pieces_while_links_break, hosts_stop),
		cmocka_unit_test_teardown(send__waits_for_a_stopped_process,
					  hosts_stop),
		cmocka_unit_test_teardown(
			monitor__hears_of_an_ended_process_after_its_last_messages,
			hosts_stop),
		cmocka_unit_test_teardown(
			monitor__hears_of_a_long_break_and_old_addresses_stay_dead,
			hosts_stop),
		cmocka_unit_test_teardown(
			rules__act_on_the_messages_to_the_named_actor,
			hosts_stop),
		cmocka_unit_test_teardown(find__of_both_at_once_makes_one_gate,
					  hosts_stop),
		cmocka_unit_test_teardown(
			frames__that_are_wrong_end_only_the_connection,
			hosts_stop),
	};
	int failures;

	directory = petal_test_tmpdir();
	setenv("PETAL_CHANNEL_DIR", directory, 1);
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(directory);
	return failures;
}

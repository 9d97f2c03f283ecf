/* SPDX-License-Identifier: Apache-2.0 */
/* A scheduler whose memory is or was full goes on, and so do its peers. */
#include "tests/doubles/one_sched.h"

#include <pthread.h>
#include <semaphore.h>

#define MIB (UINT64_C(1) << 20)
#define SIZES 11u
#define ASKS 8192u

enum { START = 1, ECHO, ECHOED };

static uint8_t bytes[PETAL_SCHED_LENGTH_MAX];
static uint64_t arrived;
static sem_t done;
static char *directory;

static uint32_t length_of(unsigned size)
{
	return (64u << size) * 7 / 8 - 48;
}

/* Each byte of a message is its type, so two messages in the same memory would show. */
static int check(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	const uint8_t *got = mail->bytes;

	(void)actor;
	(void)state;
	assert_int_equal(got[0], mail->type);
	assert_memory_equal(got, got + 1, mail->length - 1);
	arrived++;
	return 0;
}

static int send_marked(struct petal_address to, uint64_t number, unsigned size)
{
	uint8_t mark = 1 + number % 251;

	memset(bytes, mark, length_of(size));
	return petal_sched_send(sched, to, mark, bytes, length_of(size));
}

/* Returns the number of messages that fit. */
static uint64_t fill(struct petal_address to, unsigned size)
{
	uint64_t sent = 0;

	while (send_marked(to, sent, size) == 0)
		sent++;
	return sent;
}

static void overload__leaves_the_memory_to_any_size(void **state)
{
	struct petal_address to;
	uint64_t sent = 0;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = 8 * MIB,
						.inbox_max = UINT32_MAX });
	to = spawn(check, NULL, 0);
	for (unsigned round = 0; round < 2 * SIZES; round++) {
		unsigned size = round * 3 % SIZES;
		uint64_t count = fill(to, size);

		assert_in_range(count * (64u << size), 4 * MIB, 6 * MIB);
		sent += count + fill(to, (size + 1) % SIZES);
		run_all();
		assert_int_equal(arrived, sent);
	}
	petal_sched_close(sched);
}

/* Stops at a message, and checks its state before. */
static int check_state(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	const uint8_t *own = state;

	(void)actor;
	assert_int_equal(own[0], 0x5a);
	assert_memory_equal(own, own + 1, length_of(mail->type - 1) - 1);
	arrived++;
	return PETAL_ACTOR_STOP;
}

static int spawn_marked(struct petal_sched *in, unsigned size,
			struct petal_address *ret_address)
{
	const struct petal_sched_spec spec = {
		.behave = check_state,
		.state = memset(bytes, 0x5a, length_of(size)),
		.state_bytes = length_of(size),
	};

	return petal_sched_spawn(in, &spec, ret_address);
}

static void overload__keeps_the_states_between_its_messages(void **state)
{
	static struct {
		struct petal_address address;
		unsigned size;
	} living[4096];
	uint64_t seed = 1, sent = 0;
	struct petal_address to;
	unsigned count = 0;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = 4 * MIB,
						.inbox_max = UINT32_MAX });
	to = spawn(check, NULL, 0);
	for (unsigned round = 0; round < 200; round++) {
		unsigned size = (unsigned)(petal_test_random(&seed) % SIZES);

		assert_ok(send_marked(to, ++sent, size));
		for (; send_marked(to, sent, size) == 0; sent++) {
			if (size > 6 || count == 4096 ||
			    petal_test_random(&seed) % 1000 != 0)
				continue;
			living[count].size = size;
			count += spawn_marked(sched, size,
					      &living[count].address) == 0;
		}
		run_all();
	}
	assert_true(count > 100);
	for (unsigned i = 0; i < count; i++, sent++) {
		assert_ok(petal_sched_send(sched, living[i].address,
					   living[i].size + 1, NULL, 0));
		run_all();
	}
	assert_int_equal(arrived, sent);
	petal_sched_close(sched);
}

static void fill_with_states(struct petal_sched *in, unsigned size)
{
	struct petal_address address;

	while (spawn_marked(in, size, &address) == 0)
		continue;
}

static void states__leave_some_memory_to_each_other_size(void **state)
{
	struct petal_address to;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = MIB });
	to = spawn(check, NULL, 0);
	fill_with_states(sched, 1);
	fill_with_states(sched, 0);
	for (unsigned size = 2; size < SIZES; size++)
		assert_ok(send_marked(to, size, size));
	run_all();
	assert_int_equal(arrived, SIZES - 2);
	petal_sched_close(sched);
}

/* A tenth of the messages stay until a size has been refused, and pin all the memory till then. */
static void overload__that_ends_in_two_steps_leaves_all_memory(void **state)
{
	static struct petal_address living[1u << 16];
	unsigned count = 0;
	struct petal_address to;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = 4 * MIB,
						.inbox_max = UINT32_MAX });
	to = spawn(check, NULL, 0);
	for (unsigned size = 1; size <= 2; size++)
		while (spawn_marked(sched, size, &living[count]) == 0)
			count++;
	for (unsigned step = 0; step < 2; step++) {
		for (unsigned i = 0; i < count; i++) {
			if ((i % 16 == 0) == (step == 1))
				assert_ok(petal_sched_end(sched, living[i]));
			run_all();
		}
		fill(to, 4);
		run_all();
	}
	assert_in_range(fill(to, 4), 2 * 1024, 3 * 1024);
	petal_sched_close(sched);
}

static void ordinary_thread__gives_back_the_letters_at_its_hand(void **state)
{
	struct petal_address to;
	uint64_t count;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = MIB });
	to = spawn(check, NULL, 0);
	for (unsigned size = 0; size < SIZES - 1; size++)
		assert_ok(send_marked(to, size, size));
	run_all();
	count = fill(to, SIZES - 1);
	petal_sched_run(sched, 0);
	assert_in_range(count, 1, 12);
	assert_int_equal(fill(to, SIZES - 1), 12);
	petal_sched_close(sched);
}

/* Sends copies of its message for as long as it gets memory, and keeps the message. */
static int copy_for_ever(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	uint64_t *copies = state;

	(void)actor;
	while (petal_sched_after(sched, PETAL_S(60), ECHO, mail->bytes,
				 mail->length) == 0)
		++*copies;
	return PETAL_ACTOR_LATER;
}

static void timers__overdraw_by_one_mebibyte(void **state)
{
	struct petal_address living[8];
	uint64_t copies = 0;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	for (unsigned i = 0; i < 8; i++)
		assert_ok(spawn_marked(sched, 9, &living[i]));
	assert_ok(send_marked(spawn(copy_for_ever, &copies, 0), 0, 9));
	fill_with_states(sched, 9);
	petal_sched_run(sched, 0);
	assert_int_equal(copies, 32);
	/* States that end reduce the overdraft first. */
	for (unsigned i = 0; i < 8; i++) {
		assert_ok(petal_sched_end(sched, living[i]));
		petal_sched_run(sched, 0);
		petal_sched_run(sched, 0);
	}
	assert_int_equal(copies, 32);
	petal_sched_close(sched);
}

static int relay(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	int err = petal_sched_after(sched, PETAL_S(60), ECHO, mail->bytes,
				    mail->length);

	(void)actor;
	*(uint64_t *)state += err == 0;
	return outcome_of(err);
}

static int send_for_ever(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	(void)actor;
	petal_sched_send(sched, *(struct petal_address *)state, ECHO,
			 mail->bytes, mail->length);
	return PETAL_ACTOR_LATER;
}

static void borrowed_letter__that_is_passed_on_stays_a_debt(void **state)
{
	struct petal_address to;
	uint64_t copies = 0;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	to = spawn(relay, &copies, 0);
	assert_ok(send_marked(spawn(send_for_ever, &to, sizeof(to)), 0, 9));
	fill_with_states(sched, 9);
	for (unsigned i = 0; i < 200; i++)
		petal_sched_run(sched, 0);
	assert_in_range(copies, 1, 4 * MIB / (64u << 9));
	petal_sched_close(sched);
}

/* Sets timers until they are refused, and then needs one more for each beat. */
static int beat(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	(void)actor;
	while (mail->type == START &&
	       petal_sched_after(sched, PETAL_S(60), ECHOED, bytes,
				 length_of(9)) == 0)
		continue;
	if (mail->type != ECHO)
		return 0;
	++*(uint64_t *)state;
	assert_ok(petal_sched_after(sched, PETAL_S(1), ECHO, bytes,
				    length_of(9)));
	return 0;
}

static void heartbeat__goes_on_beside_borrowed_timers(void **state)
{
	struct petal_address to;
	uint64_t beats = 0;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	to = spawn(beat, &beats, 0);
	assert_ok(petal_sched_send(sched, to, START, NULL, 0));
	assert_ok(petal_sched_send(sched, to, ECHO, bytes, length_of(9)));
	fill_with_states(sched, 9);
	for (unsigned i = 0; i < 20; i++)
		petal_sched_run(sched, PETAL_S(2) * i);
	assert_int_equal(beats, 20);
	petal_sched_close(sched);
}

/* Rejects a job for whose timeout there is no memory. */
static int time_job(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	(void)actor;
	++*(uint64_t *)state;
	petal_sched_after(sched, PETAL_S(60), ECHOED, mail->bytes,
			  mail->length);
	return 0;
}

static int send_jobs(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	(void)actor;
	(void)mail;
	for (; arrived < 200; arrived++)
		if (send_marked(*(struct petal_address *)state, ECHO, 9) < 0)
			return PETAL_ACTOR_LATER;
	return 0;
}

static void timers__leave_the_places_of_copies(void **state)
{
	struct petal_address to;
	uint64_t jobs = 0;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	to = spawn(time_job, &jobs, 0);
	assert_ok(send_marked(spawn(send_jobs, &to, sizeof(to)), START, 9));
	fill_with_states(sched, 9);
	for (unsigned i = 0; i < 200; i++)
		petal_sched_run(sched, 0);
	assert_int_equal(jobs, 200);
	petal_sched_close(sched);
}

static uint32_t asked, answered;

/* A short request gets a long answer, and a long request a short one. */
static int answer_inversely(struct petal_actor *actor, void *state,
			    const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	return outcome_of(petal_sched_answer(sched, mail->from, mail->request,
					     ECHOED, bytes,
					     mail->length == 1 ? 40000 : 1));
}

static int ask_both_sizes(struct petal_actor *actor, void *state,
			  const struct petal_mail *mail)
{
	const struct petal_address *server = state;
	uint32_t request;

	(void)actor;
	answered += mail->type == ECHOED;
	while (asked < 300 && petal_sched_ask(sched, *server, ECHO, bytes,
					      asked % 2 ? 40000 : 1,
					      PETAL_CLOCK_NEVER, &request) == 0)
		asked++;
	return 0;
}

static void requests__leave_memory_for_an_answer(void **state)
{
	struct petal_address server;

	(void)state;
	answered = 0;
	open_with((struct petal_sched_options){ .memory_bytes = MIB });
	server = spawn(answer_inversely, NULL, 0);
	assert_ok(petal_sched_send(
		sched, spawn(ask_both_sizes, &server, sizeof(server)), START,
		NULL, 0));
	petal_sched_run(sched, 0);
	assert_int_equal(answered, 300);
	petal_sched_close(sched);
}

static struct stage {
	struct petal_address next;
	unsigned copies, sent;
	bool waits;
} stages[9];

/* Asks at the start. Sends each other message on, as often as its stage says. */
static int run_stage(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	struct stage *stage = state;
	uint32_t request;

	(void)actor;
	if (mail->type == START)
		return outcome_of(petal_sched_ask(
			sched, *(const struct petal_address *)mail->bytes, ECHO,
			"?", 1, PETAL_CLOCK_NEVER, &request));
	for (; !stage->waits && stage->sent < stage->copies; stage->sent++)
		if (send_marked(stage->next, ECHO, SIZES - 1) < 0)
			return PETAL_ACTOR_LATER;
	stage->sent = 0;
	return stage->waits ? PETAL_ACTOR_LATER : 0;
}

static struct petal_address add_stage(unsigned n, struct petal_address next,
				      unsigned copies)
{
	stages[n] = (struct stage){ .next = next, .copies = copies };
	return spawn(run_stage, &stages[n], 0);
}

/* Four answers go through four actors that double them, to a relay that starts late. */
static void copies_of_answers__get_through_a_relay(void **state)
{
	struct petal_address server, last;

	(void)state;
	arrived = 0;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	server = spawn(answer_inversely, NULL, 0);
	last = add_stage(8, spawn(check, NULL, 0), 1);
	stages[8].waits = true;
	fill_with_states(sched, SIZES - 1);
	for (unsigned i = 0; i < 4; i++)
		assert_ok(petal_sched_send(
			sched, add_stage(i, add_stage(4 + i, last, 2), 1),
			START, &server, sizeof(server)));
	petal_sched_run(sched, 0);
	stages[8].waits = false;
	petal_sched_run(sched, 0);
	assert_int_equal(arrived, 8);
	petal_sched_close(sched);
}

static int ask_and_pass_on(struct petal_actor *actor, void *state,
			   const struct petal_mail *mail)
{
	const struct petal_address *server_and_sink = state;
	uint32_t request;

	(void)actor;
	if (mail->is_answer &&
	    send_marked(server_and_sink[1], ECHO, SIZES - 1) < 0)
		return PETAL_ACTOR_LATER;
	assert_ok(petal_sched_ask(sched, server_and_sink[0], ECHO, "?", 1,
				  PETAL_CLOCK_NEVER, &request));
	return 0;
}

static int ask_once(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	uint32_t request;

	(void)actor;
	answered += mail->is_answer;
	if (mail->is_answer)
		return 0;
	return outcome_of(petal_sched_ask(sched, *(struct petal_address *)state,
					  ECHO, "?", 1, PETAL_CLOCK_NEVER,
					  &request));
}

static int send_until_refused(struct petal_actor *actor, void *state,
			      const struct petal_mail *mail)
{
	(void)actor;
	(void)mail;
	fill(*(struct petal_address *)state, SIZES - 1);
	return PETAL_ACTOR_LATER;
}

/* The sink takes all that a client and a relay can borrow. Other answers and copies still flow. */
static void actor__that_does_not_read_holds_up_only_its_senders(void **state)
{
	struct petal_address to[2], relay_address;

	(void)state;
	open_with((struct petal_sched_options){ .memory_bytes = MIB,
						.actors_max = 100 });
	to[0] = spawn(answer_inversely, NULL, 0);
	to[1] = add_stage(0, to[0], 1);
	stages[0].waits = true;
	relay_address = add_stage(1, to[1], 1);
	assert_ok(send_marked(add_stage(2, spawn(check, NULL, 0), 1), ECHO,
			      SIZES - 1));
	stages[2].waits = true;
	fill_with_states(sched, SIZES - 1);
	assert_ok(petal_sched_send(sched,
				   spawn(send_until_refused, &relay_address,
					 sizeof(relay_address)),
				   START, NULL, 0));
	assert_ok(petal_sched_send(
		sched, spawn(ask_and_pass_on, to, sizeof(to)), START, NULL, 0));
	for (unsigned i = 0; i < 50; i++)
		petal_sched_run(sched, 0);

	answered = 0;
	arrived = 0;
	stages[2].waits = false;
	assert_ok(petal_sched_send(sched, spawn(ask_once, to, sizeof(*to)),
				   START, NULL, 0));
	petal_sched_run(sched, 0);
	assert_int_equal(answered, 1);
	assert_int_equal(arrived, 1);
	petal_sched_close(sched);
}

/* ---- several schedulers ---- */

static struct side {
	struct petal_sched *sched;
	struct petal_address next; /* the echo of the next scheduler */
	uint32_t asked, answered;
} sides[3];

static int echo(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	static const uint8_t answer[30000];
	const struct side *side = state;

	(void)actor;
	return outcome_of(petal_sched_answer(
		side->sched, mail->from, mail->request, ECHOED, answer,
		mail->length == 0 ? sizeof(answer) : 150));
}

static void open_sides(unsigned count)
{
	char text[108];

	for (unsigned i = 0; i < count; i++) {
		const struct petal_sched_spec spec = { .behave = echo,
						       .state = &sides[i] };
		struct petal_address address;

		snprintf(text, sizeof(text), "%s/p%u", directory, i);
		open_with((struct petal_sched_options){ .threads = 1,
							.memory_bytes = MIB,
							.inbox_max = ASKS,
							.home = text });
		sides[i] = (struct side){ .sched = sched };
		assert_ok(petal_sched_spawn(sched, &spec, &address));
		assert_ok(petal_sched_name(sched, address, "echo"));
	}
	for (unsigned i = 0; i < count; i++) {
		snprintf(text, sizeof(text), "echo@p%u", (i + 1) % count);
		assert_ok(
			petal_sched_find(sides[i].sched, text, &sides[i].next));
	}
}

static void await_done(void)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 30;
	assert_int_equal(sem_timedwait(&done, &until), 0);
}

/* Also tries to turn the memory of each message into a state. */
static int count_down(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	const struct petal_sched_spec spec = { .behave = idle,
					       .state_bytes = mail->length };
	struct petal_address address;

	(void)actor;
	while (petal_sched_spawn(sched, &spec, &address) == 0)
		continue;
	if (--*(unsigned *)state == 0)
		sem_post(&done);
	return 0;
}

static void states__do_not_block_messages_of_another_process(void **state)
{
	const unsigned count = 200;
	struct petal_address to;

	(void)state;
	open_sides(2);
	assert_ok(petal_sched_name(
		sched, spawn(count_down, &count, sizeof(count)), "counter"));
	assert_ok(petal_sched_find(sides[0].sched, "counter@p1", &to));
	fill_with_states(sched, 2);
	for (unsigned i = 0; i < count; i++)
		assert_ok(petal_sched_send(sides[0].sched, to, 1, bytes,
					   length_of(2)));
	await_done();
	petal_sched_close(sides[0].sched);
	petal_sched_close(sides[1].sched);
}

/* Sends each message back in another size. */
static int convert(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	(void)actor;
	(void)mail;
	return outcome_of(petal_sched_send(sides[1].sched,
					   *(struct petal_address *)state, 1,
					   bytes, length_of(8)));
}

static int count_only(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	(void)actor;
	(void)mail;
	if (--*(unsigned *)state == 0)
		sem_post(&done);
	return 0;
}

/* The arrivals use up their overdraft, which must not keep their receiver from sending. */
static void states__do_not_block_messages_to_another_process(void **state)
{
	const unsigned count = 400;
	const struct petal_sched_spec spec = { .behave = count_only,
					       .state = &count,
					       .state_bytes = sizeof(count) };
	struct petal_address to, back;

	(void)state;
	open_sides(2);
	assert_ok(petal_sched_spawn(sides[0].sched, &spec, &back));
	assert_ok(petal_sched_name(sides[0].sched, back, "counter"));
	assert_ok(petal_sched_find(sched, "counter@p0", &back));
	assert_ok(petal_sched_name(sched, spawn(convert, &back, sizeof(back)),
				   "converter"));
	assert_ok(petal_sched_find(sides[0].sched, "converter@p1", &to));
	fill_with_states(sched, 8);
	fill_with_states(sched, 9);
	for (unsigned i = 0; i < count; i++) {
		uint64_t end_ns = petal_clock_now_ns() + PETAL_S(30);

		while (petal_sched_send(sides[0].sched, to, 1, bytes,
					length_of(9)) == -EAGAIN)
			assert_true(petal_clock_now_ns() < end_ns);
	}
	await_done();
	petal_sched_close(sides[0].sched);
	petal_sched_close(sides[1].sched);
}

static int watch(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor;
	if (mail->type == START) {
		assert_ok(petal_sched_monitor(sides[0].sched,
					      *(struct petal_address *)state));
		sem_post(&done);
	}
	return 0;
}

static int never_read(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	uint32_t request;

	(void)actor;
	for (unsigned i = 0; mail->type == START && i < 400; i++)
		assert_ok(petal_sched_ask(sched, *(struct petal_address *)state,
					  ECHO, NULL, 0, PETAL_CLOCK_NEVER,
					  &request));
	return mail->type == START ? 0 : PETAL_ACTOR_LATER;
}

/* Monitors and unread answers stay, in sizes that the states have filled. */
static void overdrawn_letters__that_stay_leave_room_for_messages(void **state)
{
	struct petal_address to, echo_here, asker, watcher;
	const struct petal_sched_spec spec = { .behave = watch,
					       .state = &to,
					       .first.type = START };
	const unsigned count = 200;

	(void)state;
	open_sides(2);
	assert_ok(petal_sched_name(
		sched, spawn(count_down, &count, sizeof(count)), "counter"));
	assert_ok(petal_sched_find(sides[0].sched, "counter@p1", &to));
	assert_ok(petal_sched_find(sched, "echo", &echo_here));
	asker = spawn(never_read, &echo_here, sizeof(echo_here));
	fill_with_states(sched, 9);
	fill_with_states(sched, 1);
	assert_ok(petal_sched_send(sched, asker, START, NULL, 0));
	for (unsigned i = 0; i < 600; i++) {
		assert_ok(petal_sched_spawn(sides[0].sched, &spec, &watcher));
		await_done();
	}
	for (unsigned i = 0; i < count; i++) {
		uint64_t end_ns = petal_clock_now_ns() + PETAL_S(30);

		while (petal_sched_send(sides[0].sched, to, 1, bytes,
					length_of(i % 2 ? 9 : 1)) == -EAGAIN)
			assert_true(petal_clock_now_ns() < end_ns);
	}
	await_done();
	petal_sched_close(sides[0].sched);
	petal_sched_close(sides[1].sched);
}

static pthread_barrier_t all_asked;

/* Asks all that the gate takes, before any scheduler reads a request. */
static int ask_many(struct petal_actor *actor, void *state,
		    const struct petal_mail *mail)
{
	struct side *side = state;
	uint32_t request;

	(void)actor;
	if (mail->type == ECHOED) {
		if (++side->answered == side->asked)
			sem_post(&done);
		return 0;
	}
	pthread_barrier_wait(&all_asked);
	while (side->asked < ASKS &&
	       petal_sched_ask(side->sched, side->next, ECHO, "?", 1,
			       PETAL_CLOCK_NEVER, &request) == 0)
		side->asked++;
	assert_true(side->asked > 4000);
	pthread_barrier_wait(&all_asked);
	return 0;
}

/* The answers need more than the memory that the states leave, and more than the rings hold. */
static void ask_in_a_circle(unsigned count)
{
	struct petal_address address;

	open_sides(count);
	pthread_barrier_init(&all_asked, NULL, count);
	for (unsigned i = 0; i < count; i++)
		for (unsigned n = 0; n < 2500; n++)
			assert_ok(spawn_marked(sides[i].sched, 2, &address));
	for (unsigned i = 0; i < count; i++) {
		const struct petal_sched_spec spec = { .behave = ask_many,
						       .state = &sides[i],
						       .first.type = START };

		assert_ok(petal_sched_spawn(sides[i].sched, &spec, &address));
	}
	for (unsigned i = 0; i < count; i++)
		await_done();
	for (unsigned i = 0; i < count; i++)
		petal_sched_close(sides[i].sched);
	pthread_barrier_destroy(&all_asked);
}

static void answers__that_fill_the_memory_of_peers_arrive(void **state)
{
	(void)state;
	ask_in_a_circle(2);
	ask_in_a_circle(3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(overload__leaves_the_memory_to_any_size),
		cmocka_unit_test(
			overload__keeps_the_states_between_its_messages),
		cmocka_unit_test(
			overload__that_ends_in_two_steps_leaves_all_memory),
		cmocka_unit_test(
			ordinary_thread__gives_back_the_letters_at_its_hand),
		cmocka_unit_test(timers__overdraw_by_one_mebibyte),
		cmocka_unit_test(
			borrowed_letter__that_is_passed_on_stays_a_debt),
		cmocka_unit_test(copies_of_answers__get_through_a_relay),
		cmocka_unit_test(
			actor__that_does_not_read_holds_up_only_its_senders),
		cmocka_unit_test(heartbeat__goes_on_beside_borrowed_timers),
		cmocka_unit_test(timers__leave_the_places_of_copies),
		cmocka_unit_test(
			states__do_not_block_messages_to_another_process),
		cmocka_unit_test(requests__leave_memory_for_an_answer),
		cmocka_unit_test(states__leave_some_memory_to_each_other_size),
		cmocka_unit_test(
			states__do_not_block_messages_of_another_process),
		cmocka_unit_test(
			overdrawn_letters__that_stay_leave_room_for_messages),
		cmocka_unit_test(answers__that_fill_the_memory_of_peers_arrive),
	};
	int failures;

	sem_init(&done, 0, 0);
	directory = petal_test_tmpdir();
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(directory);
	return failures;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What actors/sched.h promises of traces: the spans of what came of one message fit together,
 * whoever handled it, here and in another process; who is in no trace is not told; and the
 * same seed gives the same spans.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <poll.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

/* Before there is a sched for all: its parameters have that name. */
#include "actors/sched/gate.h"
#include "actors/variable.h"
#include "tests/doubles/one_sched.h"

#define OUTSIDE "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
#define SPANS_MAX 1024u

enum { START = 1, ASK, PASS, ANSWER, TICK, NOTE, READY };

/* What was told, by all processes. */
struct told {
	sem_t one_more;
	atomic_uint count;
	struct petal_sched_span spans[SPANS_MAX];
};

static struct told *told;

static void tell(void *context, const struct petal_sched_span *span)
{
	unsigned i = atomic_fetch_add(&told->count, 1);

	(void)context;
	assert_true(i < SPANS_MAX);
	told->spans[i] = *span;
	sem_post(&told->one_more);
}

static void forget_told(void)
{
	memset(told, 0, sizeof(*told));
	sem_init(&told->one_more, 1, 0);
}

static void open_telling(struct petal_sched_options options)
{
	forget_told();
	options.say_span = tell;
	open_with(options);
}

static void await_told(unsigned count)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 60;
	while (count-- > 0)
		assert_int_equal(sem_timedwait(&told->one_more, &until), 0);
}

/* The only one of its type. */
static const struct petal_sched_span *told_of(uint32_t type)
{
	const struct petal_sched_span *found = NULL;

	for (unsigned i = 0; i < told->count; i++) {
		if (told->spans[i].type != type)
			continue;
		assert_null(found);
		found = &told->spans[i];
	}
	assert_non_null(found);
	return found;
}

static void assert_comes_of(const struct petal_sched_span *span,
			    const struct petal_sched_span *cause)
{
	const struct petal_span *child = &span->span, *parent = &cause->span;

	assert_memory_equal(child->trace.id, parent->trace.id,
			    sizeof(child->trace.id));
	assert_int_equal(child->trace.parent, parent->trace.span);
	assert_int_not_equal(child->trace.span, parent->trace.span);
	assert_true(parent->begun_ns <= child->trace.sent_ns);
	assert_true(child->trace.sent_ns <= child->begun_ns);
	assert_true(child->begun_ns <= child->ended_ns);
}

/* ---- three actors ---- */

/* Asks the next one, and reads the answer. */
static int ask(struct petal_actor *actor, void *state,
	       const struct petal_mail *mail)
{
	const struct petal_address *next = state;
	uint32_t request;

	(void)actor;
	if (mail->type != START)
		return 0;
	return petal_sched_ask(sched, *next, ASK, OUTSIDE, sizeof(OUTSIDE),
			       PETAL_S(600), &request);
}

static int pass(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	const struct petal_address *next = state;

	(void)actor;
	(void)mail;
	return petal_sched_forward(sched, *next, PASS);
}

static int answer(struct petal_actor *actor, void *state,
		  const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	assert_int_equal(mail->length, sizeof(OUTSIDE));
	assert_memory_equal(mail->bytes, OUTSIDE, sizeof(OUTSIDE));
	/* It comes with the request, whoever sends that on. */
	assert_in_range(mail->deadline_ns, 1, PETAL_CLOCK_NEVER - 1);
	return petal_sched_answer(sched, mail->from, mail->request, ANSWER,
				  NULL, 0);
}

static struct petal_address spawn_three(void)
{
	struct petal_address last = spawn(answer, NULL, 0);
	struct petal_address middle = spawn(pass, &last, sizeof(last));

	return spawn(ask, &middle, sizeof(middle));
}

static void assert_chain(void)
{
	assert_int_equal(told->count, 4);
	assert_int_equal(told_of(START)->span.trace.parent, 0);
	assert_comes_of(told_of(ASK), told_of(START));
	assert_comes_of(told_of(PASS), told_of(ASK));
	assert_comes_of(told_of(ANSWER), told_of(PASS));
	assert_true(petal_address_equal(told_of(ANSWER)->address,
					told_of(START)->address));
	assert_false(petal_address_equal(told_of(ASK)->address,
					 told_of(PASS)->address));
}

static void request__its_spans_are_a_tree(void **state)
{
	(void)state;
	open_telling(
		(struct petal_sched_options){ .threads = 2, .trace_each = 1 });
	assert_ok(petal_sched_send(sched, spawn_three(), START, NULL, 0));
	await_told(4);
	assert_chain();
	petal_sched_close(sched);
}

static void request__in_no_trace_is_not_told(void **state)
{
	(void)state;
	open_telling((struct petal_sched_options){ 0 });
	assert_ok(petal_sched_send(sched, spawn_three(), START, NULL, 0));
	run_all();
	assert_int_equal(counts().handled, 4);
	assert_int_equal(told->count, 0);
	petal_sched_close(sched);
}

static void seed__the_same_gives_the_same_spans(void **state)
{
	static struct petal_sched_span before[4];
	const struct petal_sched_options options = { .seed = 7,
						     .trace_each = 1 };

	(void)state;
	for (unsigned round = 0; round < 2; round++) {
		open_telling(options);
		assert_ok(
			petal_sched_send(sched, spawn_three(), START, NULL, 0));
		petal_sched_run(sched, PETAL_S(5));
		assert_chain();
		assert_int_equal(told_of(ASK)->span.begun_ns, PETAL_S(5));
		if (round > 0)
			assert_memory_equal(told->spans, before,
					    sizeof(before));
		memcpy(before, told->spans, sizeof(before));
		petal_sched_close(sched);
	}
}

static void sample__about_one_in_so_many(void **state)
{
	struct petal_address to;

	(void)state;
	open_telling(
		(struct petal_sched_options){ .seed = 7, .trace_each = 10 });
	to = spawn(idle, NULL, 0);
	for (unsigned i = 0; i < 1000; i++)
		assert_ok(petal_sched_send(sched, to, NOTE, NULL, 0));
	run_all();
	assert_in_range(told->count, 50, 200);
	petal_sched_close(sched);
}

/* ---- what else comes of a message ---- */

/* Asks who does not answer; and finds no room at first, having sent something. */
struct busy {
	struct petal_address idle;
	struct petal_variable variable;
	unsigned tries;
};

static int be_busy(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct busy *busy = state;
	uint32_t request;

	(void)actor;
	if (mail->type != START)
		return 0;
	if (busy->tries++ == 0) {
		assert_ok(petal_sched_send(sched, busy->idle, NOTE, NULL, 0));
		return PETAL_ACTOR_LATER;
	}
	assert_ok(petal_sched_send(sched, busy->idle, PASS, NULL, 0));
	assert_ok(petal_sched_after(sched, PETAL_MS(1), TICK, NULL, 0));
	assert_int_equal(petal_variable_await(&busy->variable, sched, READY),
			 PETAL_VARIABLE_UNBOUND);
	assert_ok(petal_variable_bind(&busy->variable, sched, "", 1));
	return petal_sched_ask(sched, busy->idle, ASK, NULL, 0, PETAL_MS(2),
			       &request);
}

static void later__belongs_to_it_too(void **state)
{
	static const uint32_t types[] = { NOTE, PASS,  ASK,
					  TICK, READY, PETAL_SCHED_TIMEOUT };
	const unsigned count = sizeof(types) / sizeof(types[0]);
	struct busy busy = { 0 };

	(void)state;
	open_telling((struct petal_sched_options){ .trace_each = 1 });
	busy.idle = spawn(idle, NULL, 0);
	assert_ok(petal_sched_send(sched, spawn(be_busy, &busy, 0), START, NULL,
				   0));
	run_all();
	assert_int_equal(busy.tries, 2);
	assert_int_equal(told->count, 1 + count);
	for (unsigned i = 0; i < count; i++)
		assert_comes_of(told_of(types[i]), told_of(START));
	for (unsigned i = 0; i < count; i++)
		for (unsigned j = 0; j < i; j++)
			assert_int_not_equal(
				told_of(types[i])->span.trace.span,
				told_of(types[j])->span.trace.span);
	petal_variable_fini(&busy.variable, sched);
	petal_sched_close(sched);
}

static int crash(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor;
	(void)state;
	return mail->redelivered == 0 ? -EIO : 0;
}

static void crash__each_try_is_told(void **state)
{
	const struct petal_sched_spec spec = {
		.behave = crash,
		.deliveries_max = 2,
	};
	struct petal_address to;

	(void)state;
	open_telling((struct petal_sched_options){ .trace_each = 1 });
	assert_ok(petal_sched_spawn(sched, &spec, &to));
	assert_ok(petal_sched_send(sched, to, START, NULL, 0));
	run_all();
	assert_int_equal(told->count, 2);
	assert_int_equal(told->spans[0].span.reason, -EIO);
	assert_int_equal(told->spans[1].span.reason, 0);
	assert_int_equal(told->spans[0].span.trace.span,
			 told->spans[1].span.trace.span);
	petal_sched_close(sched);
}

static int await_input(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	const int *fd = state;

	(void)actor;
	return mail->type == START
		       ? petal_sched_watch(sched, *fd, POLLIN, READY)
		       : 0;
}

static void watch__a_ready_descriptor_begins_one(void **state)
{
	int fds[2];

	(void)state;
	assert_int_equal(pipe2(fds, O_CLOEXEC | O_NONBLOCK), 0);
	open_telling(
		(struct petal_sched_options){ .threads = 1, .trace_each = 1 });
	assert_ok(petal_sched_send(sched, spawn(await_input, fds, sizeof(*fds)),
				   START, NULL, 0));
	await_told(1);
	assert_int_equal(write(fds[1], "", 1), 1);
	await_told(1);
	assert_int_equal(told_of(READY)->span.trace.parent, 0);
	assert_int_not_equal(told_of(READY)->span.trace.id[1],
			     told_of(START)->span.trace.id[1]);
	petal_sched_close(sched);
	close(fds[0]);
	close(fds[1]);
}

/* ---- by hand ---- */

/* A message whose bytes say of what it comes. */
static int read_cause(struct petal_actor *actor, void *state,
		      const struct petal_mail *mail)
{
	const struct petal_address *next = state;
	char text[PETAL_TRACE_TEXT_BYTES];
	struct petal_trace outside;

	(void)actor;
	assert_null(petal_sched_cause(sched));
	if (mail->length == 0)
		return petal_sched_send(sched, *next, NOTE, NULL, 0);
	assert_ok(petal_trace_parse(mail->bytes, &outside));
	assert_ok(petal_sched_trace(sched, &outside));
	petal_trace_text(petal_sched_cause(sched), text);
	assert_string_equal(text, mail->bytes);
	assert_ok(petal_sched_send(sched, *next, TICK, NULL, 0));
	assert_ok(petal_sched_trace(sched, NULL));
	assert_null(petal_sched_cause(sched));
	assert_ok(petal_sched_send(sched, *next, NOTE, NULL, 0));
	assert_ok(petal_sched_trace(sched, &outside));
	return petal_sched_forward(sched, *next, PASS);
}

static void assert_comes_of_outside(const struct petal_sched_span *span)
{
	struct petal_trace outside;

	assert_ok(petal_trace_parse(OUTSIDE, &outside));
	assert_memory_equal(span->span.trace.id, outside.id,
			    sizeof(outside.id));
	assert_int_equal(span->span.trace.parent, outside.span);
}

/* As long as may be, and what it was. */
static uint8_t longest[PETAL_SCHED_LENGTH_MAX];

static int compare(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	unsigned *seen = state;

	(void)actor;
	if (mail->length > 0) {
		assert_int_equal(mail->length, sizeof(longest));
		assert_memory_equal(mail->bytes, longest, sizeof(longest));
	}
	++*seen;
	return 0;
}

static void trace__holds_until_the_behaviour_returns(void **state)
{
	struct petal_address first, last;
	struct petal_trace outside = { 0 };
	unsigned seen = 0;

	(void)state;
	open_telling((struct petal_sched_options){ 0 });
	assert_null(petal_sched_cause(sched));
	assert_outcome(petal_sched_trace(sched, &outside), -EINVAL);
	memset(longest, 0x5a, sizeof(longest));
	strcpy((char *)longest, OUTSIDE);
	last = spawn(compare, &seen, 0);
	first = spawn(read_cause, &last, sizeof(last));
	assert_ok(petal_sched_send(sched, first, START, longest,
				   sizeof(longest)));
	assert_ok(petal_sched_send(sched, first, START, NULL, 0));
	run_all();
	assert_int_equal(seen, 4);
	assert_int_equal(told->count, 2);
	assert_comes_of_outside(told_of(TICK));
	assert_comes_of_outside(told_of(PASS));
	assert_int_not_equal(told_of(TICK)->span.trace.span,
			     told_of(PASS)->span.trace.span);
	petal_sched_close(sched);
}

static int pass_traced(struct petal_actor *actor, void *state,
		       const struct petal_mail *mail)
{
	struct petal_trace outside;

	assert_ok(petal_trace_parse(mail->bytes, &outside));
	assert_ok(petal_sched_trace(sched, &outside));
	return pass(actor, state, mail);
}

static void trace__a_request_that_is_sent_on_is_answered(void **state)
{
	struct petal_address last, middle, first;

	(void)state;
	open_telling((struct petal_sched_options){ 0 });
	last = spawn(answer, NULL, 0);
	middle = spawn(pass_traced, &last, sizeof(last));
	first = spawn(ask, &middle, sizeof(middle));
	assert_ok(petal_sched_send(sched, first, START, NULL, 0));
	run_all();
	assert_int_equal(told->count, 2);
	assert_comes_of_outside(told_of(PASS));
	assert_comes_of(told_of(ANSWER), told_of(PASS));
	assert_true(petal_address_equal(told_of(ANSWER)->address, first));
	petal_sched_close(sched);
}

/* ---- who is told may send ---- */

static void send_on(void *context, const struct petal_sched_span *span)
{
	assert_ok(petal_sched_send(sched, *(struct petal_address *)context,
				   NOTE, span, sizeof(*span)));
}

static int collect(struct petal_actor *actor, void *state,
		   const struct petal_mail *mail)
{
	struct petal_sched_span *last = state;

	(void)actor;
	assert_int_equal(last->type, 0);
	memcpy(last, mail->bytes, sizeof(*last));
	return 0;
}

static void say_span__what_it_sends_is_not_told(void **state)
{
	struct petal_sched_span last = { 0 };
	struct petal_address collector;

	(void)state;
	open_with((struct petal_sched_options){
		.trace_each = 1, .say_span = send_on, .context = &collector });
	collector = spawn(collect, &last, 0);
	assert_ok(
		petal_sched_send(sched, spawn(idle, NULL, 0), START, NULL, 0));
	run_all();
	assert_int_equal(last.type, START);
	assert_int_equal(counts().handled, 2);
	petal_sched_close(sched);
}

/* ---- another process ---- */

static char *directory;

static void settle(const char *name)
{
	char home[108];

	assert_true(snprintf(home, sizeof(home), "%s/%s", directory, name) <
		    (int)sizeof(home));
	open_with((struct petal_sched_options){
		.threads = 1, .home = home, .say_span = tell });
}

static pid_t begin_process(void)
{
	pid_t parent = getpid(), child = fork();

	assert_true(child >= 0);
	if (child > 0)
		return child;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	settle("store");
	assert_ok(petal_sched_name(sched, spawn(answer, NULL, 0), "last"));
	for (;;)
		pause();
}

static struct petal_address find(const char *name)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_S(60);
	struct petal_address found = { 0 };
	int err;

	/* It may have to begin. */
	do
		err = petal_sched_find(sched, name, &found);
	while (err < 0 && petal_clock_now_ns() < until_ns);
	assert_ok(err);
	return found;
}

/* As a server does that is asked with a traceparent. */
static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct petal_trace outside;

	if (mail->type == START) {
		assert_ok(petal_trace_parse(OUTSIDE, &outside));
		assert_ok(petal_sched_trace(sched, &outside));
	}
	return ask(actor, state, mail);
}

static void process__a_trace_goes_on_in_another(void **state)
{
	struct petal_address last, middle;
	pid_t other;

	(void)state;
	forget_told();
	other = begin_process();
	settle("shop");
	last = find("last@store");
	middle = spawn(pass, &last, sizeof(last));
	assert_ok(petal_sched_send(sched, spawn(serve, &middle, sizeof(middle)),
				   START, NULL, 0));
	await_told(3);
	assert_comes_of_outside(told_of(ASK));
	assert_comes_of(told_of(PASS), told_of(ASK));
	assert_comes_of(told_of(ANSWER), told_of(PASS));
	assert_int_equal(kill(other, SIGKILL), 0);
	assert_int_equal(waitpid(other, NULL, 0), other);
	petal_sched_close(sched);
}

/* What says that it ends in a trace, from one sched of this process to another. */
static void forge(struct gate *gate, const void *trace, uint32_t length)
{
	/* The first process at a gate: only the gate is another number there. */
	const struct gate_head head = { .to = gate->porter.word, .type = NOTE };
	void *bytes = NULL;

	pthread_mutex_lock(&gate->out_lock);
	assert_ok(petal_pipe_claim(&gate->out, sizeof(head) + length, &bytes));
	memcpy(bytes, &head, sizeof(head));
	memcpy((uint8_t *)bytes + sizeof(head), trace, length);
	petal_pipe_publish(&gate->out, sizeof(head) + length,
			   PETAL_LETTER_TRACED | GATE_KNOWS_LOANS);
	pthread_mutex_unlock(&gate->out_lock);
}

static void process__what_is_no_trace_is_strange(void **state)
{
	const struct petal_trace good = { .id = { 1, 2 }, .span = 3 };
	const struct petal_trace bad = { .id = { 1, 2 } };
	struct petal_sched *store;
	struct petal_address last;

	(void)state;
	forget_told();
	settle("store");
	store = sched;
	assert_ok(petal_sched_name(sched, spawn(idle, NULL, 0), "last"));
	settle("shop");
	last = find("last@store");
	forge(&sched->gates->gates[0], &bad, sizeof(bad));
	forge(&sched->gates->gates[0], &good, sizeof(good) - 1);
	forge(&sched->gates->gates[0], &good, sizeof(good));
	/* Which wakes who reads them. */
	assert_ok(petal_sched_send(sched, last, NOTE, NULL, 0));
	await_told(1);
	assert_int_equal(told->spans[0].span.trace.span, 3);
	petal_sched_close(sched);
	sched = store;
	assert_int_equal(counts().strange, 2);
	petal_sched_close(store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(request__its_spans_are_a_tree),
		cmocka_unit_test(request__in_no_trace_is_not_told),
		cmocka_unit_test(seed__the_same_gives_the_same_spans),
		cmocka_unit_test(sample__about_one_in_so_many),
		cmocka_unit_test(later__belongs_to_it_too),
		cmocka_unit_test(crash__each_try_is_told),
		cmocka_unit_test(watch__a_ready_descriptor_begins_one),
		cmocka_unit_test(trace__holds_until_the_behaviour_returns),
		cmocka_unit_test(trace__a_request_that_is_sent_on_is_answered),
		cmocka_unit_test(say_span__what_it_sends_is_not_told),
		cmocka_unit_test(process__a_trace_goes_on_in_another),
		cmocka_unit_test(process__what_is_no_trace_is_strange),
	};
	int failures;

	told = mmap(NULL, sizeof(*told), PROT_READ | PROT_WRITE,
		    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (told == MAP_FAILED)
		return 1;
	directory = petal_test_tmpdir();
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(directory);
	munmap(told, sizeof(*told));
	return failures;
}

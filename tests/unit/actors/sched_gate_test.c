/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Actors of several processes: what one sends the other gets, in order; nobody waits for
 * ever, however full both are; the end of a process is heard of, and leaves nothing; and
 * what is no letter does no harm.
 *
 * Harder: PETAL_TEST_HARDER=100 for a hundred times as many messages.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

/* Before there is a sched for all: its parameters have that name. */
#include "actors/sched/gate.h"
#include "actors/troupe.h"
#include "tests/doubles/one_sched.h"
#include "tests/parallel.h"

#define INBOX_MAX 64u

enum {
	DOUBLE = 1,
	COUNT,
	SUM,
	INTRODUCE,
	CRASH,
	SPOIL,
	TEAR,
	SERVE,
	BALL,
	IGNORE,
	WATCH,
	LEAVE,
	WATCHERS,
	RELEASE,
	MEET,
	MET,
	OUTDATE,
};

#define PORTER_SEEK 2u /* as the porter is asked by its own process */

static char *directory;
static sem_t heard;

static void await_heard(void)
{
	struct timespec until;

	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 60;
	assert_int_equal(sem_timedwait(&heard, &until), 0);
}

static void write_home(const char *name, char home[108])
{
	assert_true(snprintf(home, 108, "%s/%s", directory, name) < 108);
}

static void settle(const char *name, uint32_t inbox_max)
{
	char home[108];

	write_home(name, home);
	open_with((struct petal_sched_options){
		.threads = 1,
		.inbox_max = inbox_max,
		.home = home,
	});
}

/* ---- the other process ---- */

static struct gate *first_gate(void)
{
	return &sched->gates->gates[0];
}

/* Shows the appended records to the other process, which may be asleep. */
static void show(struct gate *gate)
{
	petal_pipe_show(&gate->out);
	petal_doorbell_ring(petal_segment_body(&gate->bells), 1);
}

/* Bytes of any kind, in records as they have to be. */
static void spoil(void)
{
	struct gate *gate = first_gate();
	uint64_t seed = 1;
	void *bytes = NULL;

	pthread_mutex_lock(&gate->out_lock);
	for (uint32_t i = 0; i < 1000; i++) {
		uint64_t word = petal_test_random(&seed);
		uint32_t length = i % 100;

		assert_ok(petal_pipe_claim(&gate->out, length, &bytes));
		for (uint32_t at = 0; at < length; at++)
			((uint8_t *)bytes)[at] = (uint8_t)(word >> at % 57);
		petal_pipe_append(&gate->out, length, i | GATE_KNOWS_LOANS);
	}
	show(gate);
	pthread_mutex_unlock(&gate->out_lock);
}

/* A record that is longer than the ring. */
static void tear(void)
{
	struct gate *gate = first_gate();
	void *bytes = NULL;

	pthread_mutex_lock(&gate->out_lock);
	assert_ok(petal_pipe_claim(&gate->out, 16, &bytes));
	petal_pipe_append(&gate->out, 16, 0);
	petal_store(&((struct petal_pipe_record *)bytes - 1)->length, 1u << 30,
		    PETAL_RELAXED);
	show(gate);
	pthread_mutex_unlock(&gate->out_lock);
}

/* Answers the next record with one that lacks the flags of today's schedulers. */
static void outdate(const struct petal_mail *mail)
{
	struct gate *gate = first_gate();
	void *bytes = NULL;

	assert_ok(petal_sched_answer(sched, mail->from, mail->request, OUTDATE,
				     mail->bytes, mail->length));
	while (!petal_pipe_is_ready(&gate->in, petal_pipe_pos(&gate->in)))
		usleep(1000);
	pthread_mutex_lock(&gate->out_lock);
	assert_ok(petal_pipe_claim(&gate->out, 0, &bytes));
	petal_pipe_append(&gate->out, 0, 0);
	show(gate);
	pthread_mutex_unlock(&gate->out_lock);
}

struct server {
	uint64_t count, wrong;
};

static bool is_released;         /* what others hold back */
static struct petal_address met; /* by translating its own, for who sent it */

static uint64_t count_circle(const struct petal_letter *last)
{
	const struct petal_letter *letter = last;
	uint64_t count = 0;

	while (letter != NULL && (count++ == 0 || letter != last))
		letter = letter->next;
	return count == 0 ? 0 : count - 1;
}

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct petal_address self = petal_sched_self(sched);
	struct server *server = state;
	uint64_t number = 0;

	(void)actor;
	if (mail->length == sizeof(number))
		memcpy(&number, mail->bytes, sizeof(number));
	switch (mail->type) {
	case COUNT:
		server->wrong += number != server->count++;
		return 0;
	case CRASH:
		return -EIO;
	case IGNORE:
		return 0;
	case LEAVE:
		return PETAL_ACTOR_STOP;
	case MEET:
		met = petal_sched_translate(sched, mail->from, self);
		return 0;
	case MET:
		number = petal_address_gate(met);
		break;
	case SPOIL:
		spoil();
		break;
	case TEAR:
		tear();
		return 0;
	case OUTDATE:
		outdate(mail);
		return 0;
	case SUM:
		number = server->wrong == 0 ? server->count : 0;
		break;
	case INTRODUCE:
		number = self.word;
		break;
	case RELEASE:
		is_released = true;
		break;
	case WATCHERS:
		number = count_circle(own_cell(sched_thread)->watchers);
		break;
	case DOUBLE:
		number *= 2;
		break;
	}
	return outcome_of(petal_sched_answer(sched, mail->from, mail->request,
					     mail->type, &number,
					     sizeof(number)));
}

/* Counts nothing before the server is told so. */
static int hold_back(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	return mail->type == COUNT && !is_released ? PETAL_ACTOR_LATER
						   : serve(actor, state, mail);
}

/* Two that send each other two for each that they get: soon both are full. */
struct player {
	struct petal_address other;
	uint64_t sent, got, all;
};

static int play(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct player *player = state;
	uint8_t bytes[1000] = { 0 };
	int err = 0;

	(void)actor;
	if (mail->type == SUM)
		return outcome_of(petal_sched_answer(
			sched, mail->from, mail->request, SUM, &player->got,
			sizeof(player->got)));
	if (mail->type == BALL)
		player->other = mail->from;
	for (unsigned i = 0; err == 0 && i < 2 && player->sent < player->all;
	     i++) {
		err = petal_sched_send(sched, player->other, BALL, bytes,
				       sizeof(bytes));
		player->sent += err == 0;
	}
	if (err < 0)
		return outcome_of(err);
	player->got += mail->type == BALL;
	if (player->got == player->all && player->sent == player->all)
		sem_post(&heard);
	return 0;
}

static void name_one(const char *name, petal_actor_behave *behave,
		     const void *state, uint32_t state_bytes)
{
	assert_ok(petal_sched_name(sched, spawn(behave, state, state_bytes),
				   name));
}

/* Another whose index ends as that of @name. */
static void name_neighbour(const char *name)
{
	struct petal_address one, other;

	assert_ok(petal_sched_find(sched, name, &one));
	do
		other = spawn(serve, NULL, sizeof(struct server));
	while ((petal_address_index(other) - petal_address_index(one)) % 512);
	assert_ok(petal_sched_name(sched, other, "neighbour"));
}

#define CHILD(text, does, keeps)                                   \
	{                                                          \
		.name = text,                                      \
		.keeps_inbox = keeps,                              \
		.actor = { .behave = does,                         \
			   .state_bytes = sizeof(struct server) }, \
		.restart = { .restarts_max = 3,                    \
			     .window_ns = PETAL_S(60),             \
			     .backoff_ns = PETAL_MS(20),           \
			     .backoff_max_ns = PETAL_S(1) },       \
	}

static void begin_troupe(void)
{
	static const struct petal_troupe_child children[] = {
		CHILD("phoenix", serve, false),
		CHILD("heir", hold_back, true),
	};
	static const struct petal_troupe_options troupe = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.child_count = 2,
		.children = children,
	};
	struct petal_address supervisor;

	assert_ok(petal_troupe_spawn(sched, &troupe, &supervisor));
}

/*
 * With a sched of its own, until it is killed. Before we have any threads: a successor is
 * stopped until it is wanted.
 */
static pid_t begin_process_later(const char *name, bool is_stopped)
{
	const struct player player = { .all = petal_test_rounds(20000) };
	pid_t parent = getpid(), child = fork();

	assert_true(child >= 0);
	if (child > 0)
		return child;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	/* What fails here ends this process, or it would go on with the next test. */
	setenv("CMOCKA_TEST_ABORT", "1", 1);
	if (is_stopped)
		raise(SIGSTOP);
	settle(name, INBOX_MAX);
	name_one("server", serve, NULL, sizeof(struct server));
	name_one("player", play, &player, sizeof(player));
	name_one("lazy", hold_back, NULL, sizeof(struct server));
	name_neighbour("lazy");
	begin_troupe();
	for (;;)
		pause();
}

static pid_t begin_process(const char *name)
{
	return begin_process_later(name, false);
}

static void wake_process(pid_t process)
{
	assert_int_equal(waitpid(process, NULL, WUNTRACED), process);
	assert_int_equal(kill(process, SIGCONT), 0);
}

static void kill_process(pid_t process)
{
	assert_int_equal(kill(process, SIGKILL), 0);
	assert_int_equal(waitpid(process, NULL, 0), process);
}

/* ---- this one ---- */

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

/* The other process may need longer for its answer than a find waits. */
static void assert_nobody(const char *name)
{
	struct petal_address found;
	int err;

	do
		err = petal_sched_find(sched, name, &found);
	while (err == -ETIMEDOUT);
	assert_outcome(err, -ENOENT);
}

static int call(struct petal_address to, uint32_t type, uint64_t number,
		uint64_t *ret_number)
{
	struct petal_sched_reply reply = {
		.bytes = ret_number,
		.length_max = sizeof(*ret_number),
	};

	return petal_sched_call(sched, to, type, &number, sizeof(number),
				petal_clock_now_ns() + PETAL_S(60), &reply);
}

static uint64_t answer_of(struct petal_address to, uint32_t type,
			  uint64_t number)
{
	uint64_t answer = 0;

	assert_ok(call(to, type, number, &answer));
	return answer;
}

static void find__one_of_another_process(void **state)
{
	struct petal_address server, found;
	pid_t other = begin_process("till");

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	assert_int_equal(answer_of(server, DOUBLE, 21), 42);
	assert_int_equal(petal_sched_distance(sched, server),
			 PETAL_SCHED_BESIDE);
	assert_nobody("nobody@till");
	assert_nobody("server@nowhere");
	name_one("server", serve, NULL, sizeof(struct server));
	found = find("server@shop");
	assert_int_equal(petal_sched_distance(sched, found), PETAL_SCHED_HERE);
	assert_int_equal(answer_of(found, DOUBLE, 4), 8);
	kill_process(other);
	petal_sched_close(sched);
}

static void stop_process(pid_t process)
{
	assert_int_equal(kill(process, SIGSTOP), 0);
	assert_int_equal(waitpid(process, NULL, WUNTRACED), process);
}

/* For one whose process is stopped: that is given up after a second. */
static int seek(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	struct petal_address found;

	(void)actor;
	(void)state;
	(void)mail;
	assert_outcome(petal_sched_find(sched, "lazy@east", &found), -EAGAIN);
	sem_post(&heard);
	return PETAL_ACTOR_STOP;
}

static uint64_t find_while_one_is_sought(void)
{
	uint64_t begun_ns = petal_clock_now_ns();

	assert_ok(petal_sched_send(sched, spawn(seek, NULL, 0), 1, NULL, 0));
	await_heard();
	assert_int_equal(answer_of(find("server@till"), DOUBLE, 3), 6);
	assert_int_equal(answer_of(find("server@shop"), DOUBLE, 4), 8);
	return petal_clock_now_ns() - begun_ns;
}

/* Each process keeps its own names: one that does not answer holds up no other's. */
static void find__others_are_at_hand_while_two_are_stopped(void **state)
{
	pid_t east = begin_process("east"), west = begin_process("west");
	pid_t till = begin_process("till");
	unsigned tries = 1;

	(void)state;
	settle("shop", 0);
	name_one("server", serve, NULL, sizeof(struct server));
	find("server@east");
	find("server@west");
	find("server@till");
	stop_process(east);
	stop_process(west);
	/* A busy machine may be that slow now and then, but not each time. */
	while (find_while_one_is_sought() > PETAL_MS(500) && tries < 10)
		tries++;
	assert_in_range(tries, 1, 9);
	kill_process(east);
	kill_process(west);
	kill_process(till);
	petal_sched_close(sched);
}

static void translate__an_address_in_a_message(void **state)
{
	struct petal_address server, inside;
	pid_t other = begin_process("till");

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	inside.word = answer_of(server, INTRODUCE, 0);
	assert_true(petal_address_equal(
		petal_sched_translate(sched, server, inside), server));
	kill_process(other);
	petal_sched_close(sched);
}

/* Sends numbers, as many as it is told to. */
struct writer {
	struct petal_address to;
	uint64_t next, count;
};

static int write_numbers(struct petal_actor *actor, void *state,
			 const struct petal_mail *mail)
{
	struct writer *writer = state;

	(void)actor;
	(void)mail;
	while (writer->next < writer->count) {
		int err = petal_sched_send(sched, writer->to, COUNT,
					   &writer->next, sizeof(writer->next));

		if (err < 0)
			return outcome_of(err);
		writer->next++;
	}
	sem_post(&heard);
	return PETAL_ACTOR_STOP;
}

static void send__comes_in_order(void **state)
{
	struct writer writer = { .count = petal_test_rounds(100000) };
	pid_t other = begin_process("till");

	(void)state;
	settle("shop", 0);
	writer.to = find("server@till");
	assert_ok(petal_sched_send(
		sched, spawn(write_numbers, &writer, sizeof(writer)), 1, NULL,
		0));
	await_heard();
	assert_int_equal(answer_of(writer.to, SUM, 0), writer.count);
	kill_process(other);
	petal_sched_close(sched);
}

static void send__two_who_are_full_go_on(void **state)
{
	struct player player = { .all = petal_test_rounds(20000) };
	pid_t other = begin_process("till");

	(void)state;
	settle("shop", INBOX_MAX);
	player.other = find("player@till");
	assert_ok(petal_sched_send(sched, spawn(play, &player, sizeof(player)),
				   SERVE, NULL, 0));
	await_heard();
	assert_int_equal(answer_of(player.other, SUM, 0), player.all);
	assert_true(counts().refused > 0);
	kill_process(other);
	petal_sched_close(sched);
}

/* Waits for the end of another, and for an answer that does not come. */
static struct {
	struct petal_address whom;
	struct petal_address from;
	int reason;
	unsigned timeouts;
} news;

static int watch(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	uint32_t request;

	(void)actor;
	(void)state;
	switch (mail->type) {
	case WATCH:
		assert_ok(petal_sched_monitor(sched, news.whom));
		assert_ok(petal_sched_ask(sched, news.whom, IGNORE, NULL, 0,
					  PETAL_MS(200), &request));
		break;
	case PETAL_SCHED_STOPPED:
		news.from = mail->from;
		news.reason =
			((const struct petal_sched_report *)mail->bytes)->reason;
		assert_int_equal(mail->request, 0);
		break;
	case PETAL_SCHED_TIMEOUT:
		news.timeouts++;
		break;
	default:
		return 0;
	}
	sem_post(&heard);
	return 0;
}

static struct petal_address watch_one(struct petal_address whom)
{
	struct petal_address watcher = spawn(watch, NULL, 0);

	memset(&news, 0, sizeof(news));
	news.whom = whom;
	assert_ok(petal_sched_send(sched, watcher, WATCH, NULL, 0));
	await_heard();
	return watcher;
}

static void monitor__hears_of_an_end_elsewhere(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address server;

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	watch_one(server);
	assert_ok(petal_sched_send(sched, server, LEAVE, NULL, 0));
	await_heard();
	await_heard();
	assert_int_equal(news.reason, 0);
	assert_int_equal(news.timeouts, 1);
	assert_true(petal_address_equal(news.from, server));
	/* It has ended before. */
	watch_one(server);
	await_heard();
	await_heard();
	assert_int_equal(news.reason, -ESRCH);
	assert_nobody("server@till");
	kill_process(other);
	petal_sched_close(sched);
}

static void kill__is_the_end_of_all_who_live_there(void **state)
{
	unsigned fds = petal_test_fds();
	pid_t other = begin_process("till");
	pid_t successor = begin_process_later("till", true);
	struct petal_address server, next;
	uint64_t answer;

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	watch_one(server);
	kill_process(other);
	await_heard();
	await_heard();
	assert_int_equal(news.reason, -EOWNERDEAD);
	assert_int_equal(news.timeouts, 1);
	assert_true(petal_address_equal(news.from, server));
	assert_outcome(petal_sched_send(sched, server, IGNORE, NULL, 0),
		       -ESRCH);
	assert_outcome(petal_sched_distance(sched, server), -ESRCH);

	/* Its successor is another, though all of its numbers are the same. */
	wake_process(successor);
	next = find("server@till");
	assert_false(petal_address_equal(next, server));
	assert_outcome(call(server, DOUBLE, 1, &answer), -ESRCH);
	assert_int_equal(answer_of(next, DOUBLE, 2), 4);
	kill_process(successor);
	petal_sched_close(sched);
	assert_int_equal(petal_test_fds(), fds);
}

static void kill__no_successor_has_an_address_of_the_dead(void **state)
{
	const struct petal_address first = petal_address_of(0, 1);
	const struct petal_address last =
		petal_address_of(0, (1u << PETAL_ADDRESS_GENERATION_BITS) - 1);
	struct petal_address servers[3];
	pid_t processes[3];
	uint64_t answer;

	(void)state;
	for (unsigned i = 0; i < 3; i++)
		processes[i] = begin_process_later("till", true);
	settle("shop", 0);
	for (unsigned i = 0; i < 3; i++) {
		wake_process(processes[i]);
		servers[i] = find("server@till");
		for (unsigned j = 0; j < i; j++) {
			assert_false(
				petal_address_equal(servers[i], servers[j]));
			assert_outcome(petal_sched_distance(sched, servers[j]),
				       -ESRCH);
			assert_outcome(call(servers[j], DOUBLE, 1, &answer),
				       -ESRCH);
			assert_int_equal(
				petal_sched_translate(sched, servers[j], first)
					.word,
				0);
		}
		/* So it comes back from there when it is sent to the dead. */
		petal_sched_translate(sched, servers[i], last);
		watch_one(servers[i]);
		kill_process(processes[i]);
		await_heard();
		await_heard();
	}
	petal_sched_close(sched);
}

/* The generations of the dead are the last ones, and needed at last. */
static void find__one_who_lives_very_long(void **state)
{
	const uint32_t last = (1u << PETAL_ADDRESS_GENERATION_BITS) - 1;
	pid_t successor, other = begin_process("till");
	struct petal_address server, found;

	(void)state;
	successor = begin_process_later("till", true);
	settle("shop", 0);
	find("server@till");
	kill_process(other);
	wake_process(successor);
	server = find("server@till");
	found = petal_sched_translate(sched, server, petal_address_of(9, last));
	assert_outcome(petal_sched_distance(sched, found), -ESRCH);
	for (uint32_t i = 1; i <= 8; i++)
		found = petal_sched_translate(
			sched, server, petal_address_of(9, last / 8 * i + 7));
	assert_outcome(petal_sched_distance(sched, found), PETAL_SCHED_BESIDE);
	kill_process(successor);
	petal_sched_close(sched);
}

static void find__a_name_outlives_who_has_it(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address phoenix;
	uint64_t answer;
	int err;

	(void)state;
	settle("shop", 0);
	phoenix = find("phoenix@till");
	assert_int_equal(answer_of(phoenix, DOUBLE, 1), 2);
	assert_ok(petal_sched_send(sched, phoenix, CRASH, NULL, 0));
	/* What comes while nobody has the name is for nobody. */
	do
		err = call(phoenix, DOUBLE, 2, &answer);
	while (err == -ESRCH);
	assert_ok(err);
	assert_int_equal(answer, 4);
	kill_process(other);
	petal_sched_close(sched);
}

static void count_for(struct petal_address to, uint64_t number, uint16_t marks)
{
	sched->outside.marks = marks;
	assert_ok(petal_sched_send(sched, to, COUNT, &number, sizeof(number)));
	sched->outside.marks = 0;
}

static void send__what_is_personal_is_for_no_heir(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address heir;
	uint64_t sum;
	int err;

	(void)state;
	settle("shop", 0);
	heir = find("heir@till");
	count_for(heir, 0, 0);
	count_for(heir, 1, PETAL_LETTER_PERSONAL);
	assert_ok(petal_sched_end(sched, heir));
	answer_of(find("server@till"), RELEASE, 0);
	do
		err = call(heir, SUM, 0, &sum);
	while (err == -ESRCH);
	assert_ok(err);
	assert_int_equal(sum, 1);
	kill_process(other);
	petal_sched_close(sched);
}

static void stop__what_is_under_way_has_a_bound(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address server;
	uint64_t number = 0, answer;
	int err;

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	stop_process(other);
	do
		err = petal_sched_send(sched, server, COUNT, &number,
				       sizeof(number));
	while (err == 0 && ++number < GATE_RING_BYTES);
	assert_outcome(err, -EAGAIN);
	assert_true(number <= GATE_RING_BYTES / 64);
	assert_outcome(petal_sched_call(sched, server, SUM, NULL, 0,
					petal_clock_now_ns() + PETAL_MS(20),
					NULL),
		       -EAGAIN);
	assert_int_equal(kill(other, SIGCONT), 0);
	assert_ok(call(server, SUM, 0, &answer));
	assert_int_equal(answer, number);
	kill_process(other);
	petal_sched_close(sched);
}

/* Also if nobody calls any more, and the other has nothing to say. */
static void send__what_found_no_room_goes_later(void **state)
{
	const struct timespec nap = petal_clock_timespec(PETAL_MS(20));
	pid_t other = begin_process("till");
	struct petal_address server;
	bool waits = true;
	uint64_t until_ns;
	int err;

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	stop_process(other);
	/* No thread here has anything to wake up for. */
	await_quiet();
	nanosleep(&nap, NULL);
	do
		err = petal_sched_send(sched, server, IGNORE, NULL, 0);
	while (err == 0);
	assert_outcome(err, -EAGAIN);
	assert_int_equal(kill(other, SIGCONT), 0);
	until_ns = petal_clock_now_ns() + PETAL_S(60);
	while (waits && petal_clock_now_ns() < until_ns) {
		nanosleep(&nap, NULL);
		pthread_mutex_lock(&first_gate()->out_lock);
		waits = first_gate()->waiting != NULL;
		pthread_mutex_unlock(&first_gate()->out_lock);
	}
	assert_false(waits);
	kill_process(other);
	petal_sched_close(sched);
}

/* Until that is refused; returns the next number. */
static uint64_t count_up(struct petal_address to, uint64_t number, uint64_t end)
{
	int err = 0;

	while (err == 0 && number < end) {
		err = petal_sched_send(sched, to, COUNT, &number,
				       sizeof(number));
		number += err == 0;
	}
	assert_true(err == 0 || err == -EAGAIN);
	return number;
}

static void send__a_full_inbox_refuses_though_there_is_a_way(void **state)
{
	const uint64_t under_way = 2 * GATE_RING_BYTES / 64;
	pid_t other = begin_process("till");
	struct petal_address lazy, neighbour;
	uint64_t number = 0, before;

	(void)state;
	settle("shop", 0);
	neighbour = find("neighbour@till");
	lazy = find("lazy@till");
	/* When the neighbour has answered, the way is free. */
	do {
		before = number;
		number = count_up(lazy, number, 10 * under_way);
		assert_int_equal(answer_of(neighbour, DOUBLE, 1), 2);
	} while (number > before);
	assert_true(number > INBOX_MAX && number < under_way + INBOX_MAX);
	/* Others there are not held up. */
	assert_int_equal(answer_of(neighbour, RELEASE, 1), 1);
	assert_int_equal(answer_of(lazy, SUM, 0), number);
	kill_process(other);
	petal_sched_close(sched);
}

/* Each call waits for the server's end, too, and is gone soon. */
static void call__leaves_nothing_there(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address server;
	uint64_t here = 0;

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	for (uint64_t i = 0; i < 1000; i++)
		assert_int_equal(answer_of(server, DOUBLE, i), 2 * i);
	assert_true(answer_of(server, WATCHERS, 0) < 10);
	pthread_mutex_lock(&first_gate()->out_lock);
	for (unsigned i = 0; i < GATE_CIRCLES; i++)
		here += count_circle(first_gate()->watchers[i]);
	pthread_mutex_unlock(&first_gate()->out_lock);
	assert_true(here < 10);
	kill_process(other);
	petal_sched_close(sched);
}

static void *find_other(void *arg)
{
	struct petal_sched *own = arg;
	const char *name = strcmp(own->gates->name, "east") == 0
				   ? "porter@west"
				   : "porter@east";
	struct petal_address found;
	int err;

	do
		err = petal_sched_find(own, name, &found);
	while (err == -ETIMEDOUT);
	return (void *)(intptr_t)err;
}

static unsigned count_gates(const struct petal_sched *of)
{
	unsigned count = 0;

	for (unsigned i = 0; i < GATES_MAX; i++)
		count +=
			petal_load(&of->gates->gates[i].is_open, PETAL_RELAXED);
	return count;
}

/* Two scheds of one process are two for each other all the same. */
static void find__two_who_call_each_other_have_one_gate(void **state)
{
	struct petal_sched *sides[2];
	pthread_t threads[2];
	void *outcome;

	(void)state;
	for (uint64_t round = 0; round < petal_test_rounds(50); round++) {
		for (unsigned i = 0; i < 2; i++) {
			settle(i == 0 ? "east" : "west", 0);
			name_one("porter", serve, NULL, sizeof(struct server));
			sides[i] = sched;
		}
		for (unsigned i = 0; i < 2; i++)
			assert_int_equal(pthread_create(&threads[i], NULL,
							find_other, sides[i]),
					 0);
		for (unsigned i = 0; i < 2; i++) {
			pthread_join(threads[i], &outcome);
			assert_ok((int)(intptr_t)outcome);
		}
		assert_int_equal(count_gates(sides[0]), 1);
		assert_int_equal(count_gates(sides[1]), 1);
		petal_sched_close(sides[0]);
		petal_sched_close(sides[1]);
	}
}

static void strange_bytes__are_dropped_and_counted(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address server;

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	assert_int_equal(answer_of(server, SPOIL, 5), 5);
	assert_true(counts().strange >= 900);
	assert_int_equal(answer_of(server, DOUBLE, 5), 10);
	/* Where no letter can be found any more, it is as if the other had ended. */
	watch_one(server);
	assert_ok(petal_sched_send(sched, server, TEAR, NULL, 0));
	await_heard();
	await_heard();
	assert_int_equal(news.reason, -EOWNERDEAD);
	assert_int_equal(answer_of(find("server@till"), DOUBLE, 6), 12);
	kill_process(other);
	petal_sched_close(sched);
}

static void find__refuses_a_scheduler_of_an_old_release(void **state)
{
	pid_t other = begin_process("till");
	struct petal_address address;

	(void)state;
	settle("shop", 0);
	assert_int_equal(answer_of(find("server@till"), OUTDATE, 5), 5);
	assert_outcome(petal_sched_find(sched, "lazy@till", &address),
		       -PETAL_EVERSION);
	kill_process(other);
	petal_sched_close(sched);
}

/* What only its own process asks a porter, as if it had come from there. */
static void forge_question(const char *text)
{
	struct gate *gate = first_gate();
	uint32_t length = (uint32_t)strlen(text) + 1;
	/* The first process at a gate: only the gate is another number there. */
	const struct gate_head head = {
		.to = gate->porter.word,
		.from = gate->porter.word,
		.request = 1,
		.type = PORTER_SEEK,
	};
	void *bytes = NULL;

	assert_int_equal(gate->number, 1);
	pthread_mutex_lock(&gate->out_lock);
	assert_ok(petal_pipe_claim(&gate->out, sizeof(head) + length, &bytes));
	memcpy(bytes, &head, sizeof(head));
	memcpy((uint8_t *)bytes + sizeof(head), text, length);
	petal_pipe_append(&gate->out, sizeof(head) + length, GATE_KNOWS_LOANS);
	show(gate);
	pthread_mutex_unlock(&gate->out_lock);
}

static void send__an_ordinary_thread_is_of_its_process(void **state)
{
	static const char nonsense[] = "nobody";
	pid_t other = begin_process("till");
	struct petal_address server;
	char text[100];

	(void)state;
	settle("shop", 0);
	server = find("server@till");
	assert_ok(petal_sched_send(sched, server, MEET, NULL, 0));
	assert_int_equal(answer_of(server, MET, 0), 1);
	/* Its porter does not take us for one of its own. */
	memset(text, '@', sizeof(text));
	text[sizeof(text) - 1] = 0;
	assert_ok(petal_sched_send(sched, first_gate()->porter, PORTER_SEEK,
				   nonsense, sizeof(nonsense)));
	forge_question(nonsense);
	forge_question(text);
	find("lazy@till");
	assert_int_equal(answer_of(server, DOUBLE, 3), 6);
	kill_process(other);
	petal_sched_close(sched);
}

static void *open_and_close(void *home)
{
	const struct petal_sched_options options = { .threads = 1,
						     .home = home };
	struct petal_sched *own;
	int err = petal_sched_open(&options, &own);

	if (err == 0)
		petal_sched_close(own);
	return (void *)(intptr_t)err;
}

static void open__waits_for_who_is_settling_down(void **state)
{
	/* As on a busy disk. */
	const struct timespec nap = petal_clock_timespec(PETAL_MS(1200));
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
	int lock = open(directory, O_RDONLY | O_DIRECTORY);
	pthread_t thread;
	void *outcome;

	(void)state;
	write_home("shop", address.sun_path);
	assert_int_equal(flock(lock, LOCK_EX), 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)),
			 0);
	assert_int_equal(pthread_create(&thread, NULL, open_and_close,
					address.sun_path),
			 0);
	nanosleep(&nap, NULL);
	assert_int_equal(listen(fd, 1), 0);
	close(lock);
	pthread_join(thread, &outcome);
	assert_outcome((int)(intptr_t)outcome, -EADDRINUSE);
	close(fd);
	assert_int_equal(unlink(address.sun_path), 0);
}

static void close__leaves_the_home_of_another(void **state)
{
	struct petal_sched *first;
	char home[108];

	(void)state;
	write_home("shop", home);
	settle("shop", 0);
	first = sched;
	assert_int_equal(unlink(home), 0);
	settle("shop", 0);
	petal_sched_close(first);
	assert_int_equal(access(home, F_OK), 0);
	petal_sched_close(sched);
	assert_int_equal(access(home, F_OK), -1);
}

int main(void)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(find__one_of_another_process),
		cmocka_unit_test(
			find__others_are_at_hand_while_two_are_stopped),
		cmocka_unit_test(translate__an_address_in_a_message),
		cmocka_unit_test(send__comes_in_order),
		cmocka_unit_test(send__two_who_are_full_go_on),
		cmocka_unit_test(monitor__hears_of_an_end_elsewhere),
		cmocka_unit_test(kill__is_the_end_of_all_who_live_there),
		cmocka_unit_test(kill__no_successor_has_an_address_of_the_dead),
		cmocka_unit_test(find__one_who_lives_very_long),
		cmocka_unit_test(find__a_name_outlives_who_has_it),
		cmocka_unit_test(send__what_is_personal_is_for_no_heir),
		cmocka_unit_test(stop__what_is_under_way_has_a_bound),
		cmocka_unit_test(send__what_found_no_room_goes_later),
		cmocka_unit_test(
			send__a_full_inbox_refuses_though_there_is_a_way),
		cmocka_unit_test(call__leaves_nothing_there),
		cmocka_unit_test(find__two_who_call_each_other_have_one_gate),
		cmocka_unit_test(strange_bytes__are_dropped_and_counted),
		cmocka_unit_test(find__refuses_a_scheduler_of_an_old_release),
		cmocka_unit_test(send__an_ordinary_thread_is_of_its_process),
		cmocka_unit_test(open__waits_for_who_is_settling_down),
		cmocka_unit_test(close__leaves_the_home_of_another),
	};
	int failures;

	petal_test_split(tests, 4);
	sem_init(&heard, 0, 0);
	directory = petal_test_tmpdir();
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	petal_test_tmpdir_remove(directory);
	return failures;
}

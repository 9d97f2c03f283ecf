/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers rings/channel.h: programs that come in any order, go, are killed, stopped, and come back;
 * names, roles and options that are wrong; and a /dev/shm that is full, read-only, or another
 * user's. Death at each single step is in tests/proofs/channel/.
 *
 * Harder: PETAL_TEST_HARDER=100 kills a hundred times as often.
 */
#include "tests/unit/rings/channel.h"

#include <poll.h>
#include <sys/mman.h>

#include "rings/channel_look.h"
#include "shm/atomic.h"
#include "tests/parallel.h"

#define SENDERS 3u
#define LIVES 4096u
#define SOMEBODY 61234 /* no user has to have that number */

static bool is_apart;
static struct petal_u64 *heard_last; /* by role, of those in epoll */

static void needs_apart(void)
{
	if (!is_apart) {
		print_message("not tried: no /dev/shm of our own\n");
		skip();
	}
}

/* ---- the three kinds ---- */

static void next__gives_what_was_sent_before_the_receiver_came(void **state)
{
	struct petal_channel *sender =
		channel_of("t-before", PETAL_CHANNEL_SEND);
	struct petal_channel *receiver;

	(void)state;
	for (uint64_t i = 0; i < 100; i++)
		number_send(sender, i);
	petal_channel_close(sender);
	receiver = channel_of("t-before", PETAL_CHANNEL_RECEIVE);
	for (uint64_t i = 0; i < 100; i++)
		assert_int_equal(number_next(receiver), i);
	petal_channel_close(receiver);
}

static void thousand_send(uint64_t first)
{
	struct petal_channel *channel =
		channel_of("t-wait", PETAL_CHANNEL_SEND);

	for (uint64_t i = 0; i < 1000; i++)
		number_send(channel, first + i);
	petal_channel_close(channel);
}

static void next__sleeps_until_somebody_sends(void **state)
{
	struct petal_channel *receiver =
		channel_of("t-wait", PETAL_CHANNEL_RECEIVE);
	pid_t child = start(thousand_send, 7);

	(void)state;
	for (uint64_t i = 0; i < 1000; i++)
		assert_int_equal(number_next(receiver), 7 + i);
	reap(child);
	petal_channel_close(receiver);
}

static void next__closed_receiver_leaves_the_rest_to_the_next_one(void **state)
{
	struct petal_channel *sender = channel_of("t-rest", PETAL_CHANNEL_SEND);
	struct petal_channel *receiver;

	(void)state;
	for (uint64_t i = 0; i < 10; i++)
		number_send(sender, i);
	for (uint64_t i = 0; i < 10; i += 2) {
		receiver = channel_of("t-rest", PETAL_CHANNEL_RECEIVE);
		assert_int_equal(number_next(receiver), i);
		assert_int_equal(number_next(receiver), i + 1);
		petal_channel_close(receiver);
	}
	petal_channel_close(sender);
}

/* Each has a pipe of its own, so one that sends all the time holds up none. */
static void next__senders_take_turns(void **state)
{
	struct petal_channel *sender[2], *receiver;
	struct petal_channel_message message;
	uint32_t peers[8];

	(void)state;
	receiver = channel_of("t-turns", PETAL_CHANNEL_RECEIVE);
	for (int i = 0; i < 2; i++)
		sender[i] = channel_of("t-turns", PETAL_CHANNEL_SEND);
	for (uint64_t i = 0; i < 8; i++)
		number_send(sender[i / 4], i);
	for (int i = 0; i < 8; i++) {
		assert_ok(petal_channel_next(receiver, &message, PATIENCE));
		peers[i] = message.peer;
		assert_in_range(message.peer, 1, PETAL_CHANNEL_PEERS_MAX);
		assert_true(i == 0 || peers[i] != peers[i - 1]);
	}
	petal_channel_close(sender[0]);
	petal_channel_close(sender[1]);
	petal_channel_close(receiver);
}

static void claim__writes_in_place(void **state)
{
	struct petal_channel *sender =
		channel_of("t-claim", PETAL_CHANNEL_SEND);
	struct petal_channel *receiver =
		channel_of("t-claim", PETAL_CHANNEL_RECEIVE);
	struct petal_channel_message message;
	void *room;

	(void)state;
	petal_channel_publish(sender);
	assert_ok(petal_channel_claim(sender, 100, 0, &room));
	memset(room, 'x', 100);
	assert_ok(petal_channel_claim(sender, 5, 0, &room));
	assert_int_equal((uintptr_t)room % 16, 0);
	memcpy(room, "hello", 5);
	petal_channel_publish(sender);
	petal_channel_publish(sender);
	assert_ok(petal_channel_next(receiver, &message, 0));
	assert_int_equal(message.length, 5);
	assert_memory_equal(message.bytes, "hello", 5);
	assert_outcome(petal_channel_next(receiver, &message, 0), -ETIMEDOUT);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void numbers_hear(uint64_t count)
{
	struct petal_channel *channel =
		channel_of("t-cast", PETAL_CHANNEL_SUBSCRIBE);
	struct petal_channel_message message;
	uint64_t expected = 0, number;

	for (bool began = false; expected < count; began = true) {
		assert_ok(petal_channel_next(channel, &message, PATIENCE));
		memcpy(&number, message.bytes, sizeof(number));
		if (began)
			assert_int_equal(number, expected + message.lost);
		expected = number + 1;
	}
	petal_channel_close(channel);
}

/* Until this one has heard enough. */
static void publish_until(struct petal_channel *publisher, uint64_t *number,
			  pid_t child)
{
	pid_t ended = 0;
	int status = -1;

	while (ended == 0) {
		number_send(publisher, (*number)++);
		if (*number % 1024 == 0)
			ended = waitpid(child, &status, WNOHANG);
	}
	assert_int_equal(ended, child);
	assert_int_equal(status, 0);
}

static void publish__reaches_all_and_says_what_they_missed(void **state)
{
	struct petal_channel *publisher =
		channel_of("t-cast", PETAL_CHANNEL_PUBLISH);
	uint64_t number = 0;
	pid_t children[4];

	(void)state;
	for (int i = 0; i < 4; i++)
		children[i] = start(numbers_hear, i < 3 ? 100000 : UINT64_MAX);
	publish_until(publisher, &number, children[0]);
	/* One that is killed holds up nobody. */
	kill_one(children[3]);
	publish_until(publisher, &number, children[1]);
	publish_until(publisher, &number, children[2]);
	petal_channel_close(publisher);
}

static void subscribe__replay_begins_with_the_oldest(void **state)
{
	const struct petal_channel_options replay = { .replay = true };
	struct petal_channel *publisher =
		channel_of("t-replay", PETAL_CHANNEL_PUBLISH);
	struct petal_channel *early, *late;

	(void)state;
	for (uint64_t i = 0; i < 3; i++)
		number_send(publisher, i);
	assert_ok(petal_channel_open("t-replay", PETAL_CHANNEL_SUBSCRIBE,
				     &replay, &early));
	late = channel_of("t-replay", PETAL_CHANNEL_SUBSCRIBE);
	number_send(publisher, 3);
	assert_int_equal(number_next(late), 3);
	for (uint64_t i = 0; i < 4; i++)
		assert_int_equal(number_next(early), i);
	petal_channel_close(early);
	petal_channel_close(late);
	petal_channel_close(publisher);
}

/* Answers n with n + 1, until it is killed. */
static void serve(uint64_t spin)
{
	const struct petal_channel_options options = { .spin = spin };
	struct petal_channel *channel;
	uint64_t number;

	assert_ok(petal_channel_open("t-call", PETAL_CHANNEL_SERVE, &options,
				     &channel));
	for (;;) {
		number = number_next(channel) + 1;
		assert_ok(
			petal_channel_answer(channel, &number, sizeof(number)));
	}
}

static void number_ask(struct petal_channel *channel, uint64_t number)
{
	struct petal_channel_message answer;
	uint64_t got;

	assert_ok(petal_channel_call(channel, &number, sizeof(number), PATIENCE,
				     &answer));
	assert_int_equal(answer.length, sizeof(got));
	memcpy(&got, answer.bytes, sizeof(got));
	assert_int_equal(got, number + 1);
}

static void call__waits_for_a_server_and_for_the_next_one(void **state)
{
	struct petal_channel *caller = channel_of("t-call", PETAL_CHANNEL_CALL);
	uint64_t random = 1;

	(void)state;
	for (uint64_t life = 0; life < petal_test_rounds(20); life++) {
		pid_t server = start(serve, life % 2);
		uint64_t count = petal_test_random(&random) % 100;

		for (uint64_t i = 0; i < count; i++)
			number_ask(caller, life * 1000 + i);
		kill_one(server);
	}
	petal_channel_close(caller);
}

/* ---- in epoll ---- */

/* Until it has heard so many numbers in a row. */
static void numbers_poll(uint64_t role)
{
	struct petal_channel *channel =
		channel_of("t-poll", (enum petal_channel_role)role);
	struct petal_channel_message message;
	struct pollfd news = { .events = POLLIN };
	uint64_t number, last = 0;
	int err;

	news.fd = petal_channel_fd(channel);
	assert_true(news.fd > 2);
	assert_int_equal(petal_channel_fd(channel), news.fd);
	while (last < 2000) {
		/* Each message must wake us, for none comes before the next. */
		assert_int_equal(poll(&news, 1, 60000), 1);
		while ((err = petal_channel_next(channel, &message, 0)) == 0) {
			memcpy(&number, message.bytes, sizeof(number));
			assert_true(last == 0 || number == last + 1);
			last = number;
			petal_store(&heard_last[role], last, PETAL_RELAXED);
		}
		assert_outcome(err, -ETIMEDOUT);
	}
	petal_channel_close(channel);
}

static uint64_t last_heard(enum petal_channel_role role)
{
	return petal_load(&heard_last[role], PETAL_RELAXED);
}

static void fd__wakes_for_each_message(void **state)
{
	static const enum petal_channel_role roles[][2] = {
		{ PETAL_CHANNEL_RECEIVE, PETAL_CHANNEL_SEND },
		{ PETAL_CHANNEL_SUBSCRIBE, PETAL_CHANNEL_PUBLISH },
	};

	(void)state;
	heard_last = mmap(NULL, 4096, PROT_READ | PROT_WRITE,
			  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	assert_true(heard_last != MAP_FAILED);
	for (int i = 0; i < 2; i++) {
		struct petal_channel *sender =
			channel_of("t-poll", roles[i][1]);
		pid_t child = start(numbers_poll, roles[i][0]);
		uint64_t number = 1;

		/* The first ones may come before a subscriber is there. */
		while (last_heard(roles[i][0]) == 0) {
			number_send(sender, number++);
			usleep(1000);
		}
		while (number <= 2000) {
			while (last_heard(roles[i][0]) < number - 1)
				sched_yield();
			number_send(sender, number++);
		}
		reap(child);
		petal_channel_close(sender);
	}
	munmap(heard_last, 4096);
}

/* Opens its descriptor, and leaves while the sender still writes to it. */
static void leave_early(uint64_t unused)
{
	struct petal_channel *channel =
		channel_of("t-leave", PETAL_CHANNEL_RECEIVE);
	struct petal_channel_message message;
	int err;

	(void)unused;
	assert_true(petal_channel_fd(channel) > 0);
	while ((err = petal_channel_next(channel, &message, 0)) != 0)
		assert_outcome(err, -ETIMEDOUT);
	petal_channel_close(channel);
}

static void fd__sender_outlives_a_receiver_that_leaves(void **state)
{
	struct petal_channel *sender =
		channel_of("t-leave", PETAL_CHANNEL_SEND);

	(void)state;
	for (uint64_t i = 0; i < 300; i++) {
		pid_t child = start(leave_early, 0);

		usleep(2000);
		number_send(sender, i);
		reap(child);
	}
	petal_channel_close(sender);
}

/* ---- a server's other answers, and late ones ---- */

struct service {
	struct petal_channel *server, *caller;
};

static struct service service_open(const char *name, uint64_t bytes)
{
	const struct petal_channel_options options = { .bytes = bytes };
	struct service service;

	assert_ok(petal_channel_open(name, PETAL_CHANNEL_SERVE, &options,
				     &service.server));
	service.caller = channel_of(name, PETAL_CHANNEL_CALL);
	return service;
}

static void service_close(struct service *service)
{
	petal_channel_close(service->caller);
	petal_channel_close(service->server);
}

static void ignore_one(uint64_t is_too_long)
{
	struct petal_channel *server =
		channel_of("t-none", PETAL_CHANNEL_SERVE);
	struct petal_channel_message message;

	assert_outcome(petal_channel_answer(server, "", 0), -EINVAL);
	assert_ok(petal_channel_next(server, &message, PATIENCE));
	if (is_too_long)
		assert_outcome(
			petal_channel_answer(server, "",
					     PETAL_CHANNEL_LENGTH_MAX + 1),
			-EMSGSIZE);
	petal_channel_close(server);
}

static void call__hears_that_there_is_no_answer(void **state)
{
	struct petal_channel *caller = channel_of("t-none", PETAL_CHANNEL_CALL);
	struct petal_channel_message answer;

	(void)state;
	for (uint64_t i = 0; i < 2; i++) {
		pid_t server = start(ignore_one, i);

		assert_outcome(petal_channel_call(caller, "?", 1, PATIENCE,
						  &answer),
			       -ENODATA);
		reap(server);
	}
	petal_channel_close(caller);
}

static void call__given_up_is_skipped(void **state)
{
	struct service service = service_open("t-late", 0);
	struct petal_channel_message message;

	(void)state;
	/* The server has not seen it by then. */
	assert_outcome(petal_channel_call(service.caller, "a", 1, 0, &message),
		       -ETIMEDOUT);
	assert_outcome(petal_channel_next(service.server, &message, 0),
		       -ETIMEDOUT);
	service_close(&service);
}

static int told[2], heard[2]; /* pipes to a child, and from it */

static void byte_read(const int pipe[2])
{
	char byte;

	assert_int_equal(read(pipe[0], &byte, 1), 1);
}

static void byte_write(const int pipe[2])
{
	assert_int_equal(write(pipe[1], "", 1), 1);
}

static void pipes_close(void)
{
	for (int i = 0; i < 2; i++) {
		close(told[i]);
		close(heard[i]);
	}
}

/* Has the request in hand until the caller has gone, and answers the next. */
static void answer_late(uint64_t first)
{
	struct petal_channel *server =
		channel_of("t-stale", PETAL_CHANNEL_SERVE);
	uint64_t number;

	byte_write(heard);
	assert_int_equal(number_next(server), first);
	byte_read(told);
	assert_ok(petal_channel_answer(server, "late", 4));
	number = number_next(server) + 1;
	assert_ok(petal_channel_answer(server, &number, sizeof(number)));
	petal_channel_close(server);
}

static void call__late_answer_is_not_taken_for_the_next_one(void **state)
{
	struct petal_channel *caller =
		channel_of("t-stale", PETAL_CHANNEL_CALL);
	struct petal_channel_message message;
	uint64_t number = 5;
	pid_t child;

	(void)state;
	assert_int_equal(pipe(told) | pipe(heard), 0);
	child = start(answer_late, number);
	byte_read(heard);
	assert_outcome(petal_channel_call(caller, &number, sizeof(number),
					  PETAL_S(3), &message),
		       -ETIMEDOUT);
	byte_write(told);
	number_ask(caller, 6);
	reap(child);
	petal_channel_close(caller);
	pipes_close();
}

/* ---- killed at random ---- */

/* What each life of a sender has sent, and of what a receiver got how much. */
struct book {
	struct petal_u64 sent[SENDERS][LIVES];
	struct petal_u64 got[SENDERS][LIVES];
};

struct entry {
	uint64_t sender, life, number;
};

static struct book *book;

static void book_send(uint64_t who)
{
	struct entry entry = { who % SENDERS, who / SENDERS, 0 };
	struct petal_channel *channel =
		channel_of("t-kill", PETAL_CHANNEL_SEND);

	for (;; entry.number++) {
		assert_ok(petal_channel_send(channel, &entry, sizeof(entry),
					     PATIENCE));
		petal_store(&book->sent[entry.sender][entry.life],
			    entry.number + 1, PETAL_RELAXED);
	}
}

static void book_receive(uint64_t is_last)
{
	struct petal_channel *channel =
		channel_of("t-kill", PETAL_CHANNEL_RECEIVE);
	struct petal_channel_message message;
	struct entry entry;
	struct petal_u64 *got;
	uint64_t next;
	int err;

	while ((err = petal_channel_next(channel, &message,
					 is_last ? 0 : PATIENCE)) == 0) {
		assert_int_equal(message.length, sizeof(entry));
		memcpy(&entry, message.bytes, sizeof(entry));
		got = &book->got[entry.sender][entry.life];
		next = petal_load(got, PETAL_RELAXED);
		/* The one in hand may have been counted before the death. */
		if (message.again && entry.number + 1 == next)
			continue;
		assert_int_equal(entry.number, next);
		petal_store(got, next + 1, PETAL_RELAXED);
	}
	assert_outcome(err, -ETIMEDOUT);
	petal_channel_close(channel);
}

static void kills__lose_nothing_and_double_nothing(void **state)
{
	uint64_t rounds = petal_test_rounds(60), random = 42;
	uint64_t life[SENDERS] = { 0 };
	pid_t sender[SENDERS], receiver;
	uint64_t total = 0;

	(void)state;
	if (rounds > LIVES - 1)
		rounds = LIVES - 1;
	book = mmap(NULL, sizeof(*book), PROT_READ | PROT_WRITE,
		    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	assert_true(book != MAP_FAILED);
	for (uint64_t i = 0; i < SENDERS; i++)
		sender[i] = start(book_send, i);
	receiver = start(book_receive, 0);
	for (uint64_t i = 0; i < rounds; i++) {
		uint64_t who = petal_test_random(&random) % (SENDERS + 1);

		usleep((useconds_t)(petal_test_random(&random) % 20000));
		if (who == SENDERS) {
			kill_one(receiver);
			receiver = start(book_receive, 0);
			continue;
		}
		kill_one(sender[who]);
		life[who]++;
		sender[who] = start(book_send, life[who] * SENDERS + who);
	}
	for (uint64_t i = 0; i < SENDERS; i++)
		kill_one(sender[i]);
	kill_one(receiver);
	reap(start(book_receive, 1));
	for (uint64_t i = 0; i < SENDERS; i++) {
		for (uint64_t j = 0; j <= life[i]; j++) {
			uint64_t sent = book->sent[i][j].bits;
			uint64_t got = book->got[i][j].bits;

			/* Death between a message and its entry in the book. */
			assert_in_range(got, sent, sent + 1);
			total += got;
		}
	}
	assert_true(total > 0);
	munmap(book, sizeof(*book));
}

static void take_two(uint64_t unused)
{
	struct petal_channel *receiver =
		channel_of("t-again", PETAL_CHANNEL_RECEIVE);

	(void)unused;
	number_next(receiver);
	number_next(receiver);
	byte_write(heard);
	pause();
}

static void next__again_marks_what_a_killed_receiver_had_in_hand(void **state)
{
	struct petal_channel *sender =
		channel_of("t-again", PETAL_CHANNEL_SEND);
	struct petal_channel_message message;
	struct petal_channel *receiver;
	pid_t child;

	(void)state;
	assert_int_equal(pipe(told) | pipe(heard), 0);
	for (uint64_t i = 0; i < 4; i++)
		number_send(sender, i);
	child = start(take_two, 0);
	byte_read(heard);
	kill_one(child);
	receiver = channel_of("t-again", PETAL_CHANNEL_RECEIVE);
	for (uint64_t i = 1; i < 4; i++) {
		assert_ok(petal_channel_next(receiver, &message, 0));
		assert_memory_equal(message.bytes, &i, sizeof(i));
		assert_int_equal(message.again, i == 1);
	}
	petal_channel_close(receiver);
	petal_channel_close(sender);
	pipes_close();
}

static void next__again_also_marks_one_of_several_senders(void **state)
{
	struct petal_channel *senders[] = {
		channel_of("t-again", PETAL_CHANNEL_SEND),
		channel_of("t-again", PETAL_CHANNEL_SEND),
	};
	const uint64_t second = 1;
	struct petal_channel_message message;
	struct petal_channel *receiver;
	pid_t child;

	(void)state;
	assert_int_equal(pipe(told) | pipe(heard), 0);
	for (uint64_t i = 0; i < 4; i++)
		number_send(senders[i % 2], i);
	/* The first sender has another message, and would be the next. */
	child = start(take_two, 0);
	byte_read(heard);
	kill_one(child);
	receiver = channel_of("t-again", PETAL_CHANNEL_RECEIVE);
	for (unsigned i = 0; i < 3; i++) {
		assert_ok(petal_channel_next(receiver, &message, 0));
		assert_int_equal(message.again, i == 0);
		if (i == 0)
			assert_memory_equal(message.bytes, &second,
					    sizeof(second));
	}
	petal_channel_close(receiver);
	petal_channel_close(senders[0]);
	petal_channel_close(senders[1]);
	pipes_close();
}

/* ---- places ---- */

static void stand_still(uint64_t role)
{
	struct petal_channel *channel =
		channel_of("t-still", (enum petal_channel_role)role);

	number_next(channel);
	raise(SIGSTOP);
	assert_int_equal(number_next(channel), 1);
	petal_channel_close(channel);
}

static void stopped__receiver_keeps_its_place_and_its_messages(void **state)
{
	const struct petal_channel_options small = { .bytes = 4096 };
	struct petal_channel *sender, *second;
	uint64_t count = 0;
	pid_t receiver;
	int status, err;

	(void)state;
	assert_ok(petal_channel_open("t-still", PETAL_CHANNEL_SEND, &small,
				     &sender));
	number_send(sender, count++);
	receiver = start(stand_still, PETAL_CHANNEL_RECEIVE);
	assert_int_equal(waitpid(receiver, &status, WUNTRACED), receiver);
	assert_true(WIFSTOPPED(status));
	assert_outcome(petal_channel_open("t-still", PETAL_CHANNEL_RECEIVE,
					  NULL, &second),
		       -PETAL_ETAKEN);
	while ((err = petal_channel_send(sender, &count, sizeof(count), 0)) ==
	       0)
		count++;
	assert_outcome(err, -ETIMEDOUT);
	assert_true(count > 50);
	assert_outcome(petal_channel_send(sender, &count, sizeof(count),
					  PETAL_MS(30)),
		       -ETIMEDOUT);
	kill(receiver, SIGCONT);
	reap(receiver);
	second = channel_of("t-still", PETAL_CHANNEL_RECEIVE);
	for (uint64_t i = 2; i < count; i++)
		assert_int_equal(number_next(second), i);
	petal_channel_close(second);
	petal_channel_close(sender);
}

static void open__first_side_is_for_one_and_the_other_for_256(void **state)
{
	static const enum petal_channel_role first[] = { PETAL_CHANNEL_RECEIVE,
							 PETAL_CHANNEL_PUBLISH,
							 PETAL_CHANNEL_SERVE };
	struct petal_channel *peers[PETAL_CHANNEL_PEERS_MAX], *one, *more;

	(void)state;
	for (int i = 0; i < 3; i++) {
		enum petal_channel_role other = first[i] - 1;

		one = channel_of("t-places", first[i]);
		assert_outcome(petal_channel_open("t-places", first[i], NULL,
						  &more),
			       -PETAL_ETAKEN);
		assert_outcome(petal_channel_open("t-places",
						  first[(i + 1) % 3], NULL,
						  &more),
			       -PETAL_EKIND);
		for (unsigned j = 0; j < PETAL_CHANNEL_PEERS_MAX; j++)
			peers[j] = channel_of("t-places", other);
		assert_outcome(petal_channel_open("t-places", other, NULL,
						  &more),
			       -EUSERS);
		petal_channel_close(peers[7]);
		peers[7] = channel_of("t-places", other);
		for (unsigned j = 0; j < PETAL_CHANNEL_PEERS_MAX; j++)
			petal_channel_close(peers[j]);
		petal_channel_close(one);
	}
}

static void open__wrong_names_roles_and_sizes_are_refused(void **state)
{
	static const char *const names[] = { NULL,          "",   ".",
					     "..",          ".a", "a/b",
					     "a b",         "a~", "\n",
					     "caf\xc3\xa9", "a%s" };
	struct petal_channel_options options = { 0 };
	struct petal_channel *channel = NULL;
	char name[PETAL_CHANNEL_NAME_MAX + 2];

	(void)state;
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		assert_outcome(petal_channel_open(names[i], PETAL_CHANNEL_SEND,
						  NULL, &channel),
			       -EINVAL);
	memset(name, 'n', sizeof(name));
	name[sizeof(name) - 1] = '\0';
	assert_outcome(petal_channel_open(name, PETAL_CHANNEL_SEND, NULL,
					  &channel),
		       -ENAMETOOLONG);
	assert_outcome(petal_channel_open("t-wrong", 6, NULL, &channel),
		       -EINVAL);
	assert_outcome(petal_channel_open("t-wrong", -1, NULL, &channel),
		       -EINVAL);
	options.bytes = PETAL_CHANNEL_BYTES_MAX + 1;
	assert_outcome(petal_channel_open("t-wrong", PETAL_CHANNEL_SEND,
					  &options, &channel),
		       -EINVAL);
	assert_null(channel);
	name[PETAL_CHANNEL_NAME_MAX] = '\0';
	petal_channel_close(channel_of(name, PETAL_CHANNEL_SEND));
	petal_channel_close(NULL);
}

static void calls__of_another_role_are_refused(void **state)
{
	struct petal_channel_message message;
	void *room;

	(void)state;
	for (int role = 0; role <= PETAL_CHANNEL_SERVE; role++) {
		struct petal_channel *channel =
			channel_of("t-role", (enum petal_channel_role)role);
		bool sends = role == PETAL_CHANNEL_SEND ||
			     role == PETAL_CHANNEL_PUBLISH;
		bool claims = role != PETAL_CHANNEL_RECEIVE &&
			      role != PETAL_CHANNEL_SUBSCRIBE;

		assert_outcome(petal_channel_claim(channel, 1, 0, &room),
			       claims ? 0 : -EINVAL);
		assert_outcome(petal_channel_send(channel, "", UINT32_MAX, 0),
			       sends ? -EMSGSIZE : -EINVAL);
		assert_outcome(petal_channel_next(channel, &message, 0),
			       sends ? -EINVAL : -ETIMEDOUT);
		assert_outcome(petal_channel_call(channel, "", 0, 0, &message),
			       role == PETAL_CHANNEL_CALL ? -ETIMEDOUT
							  : -EINVAL);
		assert_outcome(petal_channel_answer(channel, "", 0), -EINVAL);
		petal_channel_close(channel);
	}
}

static void send__a_quarter_of_the_ring_is_small(void **state)
{
	static char bytes[PETAL_CHANNEL_BYTES];
	struct petal_channel *sender = channel_of("t-long", PETAL_CHANNEL_SEND);
	struct petal_channel *receiver =
		channel_of("t-long", PETAL_CHANNEL_RECEIVE);
	struct petal_channel_message message;

	(void)state;
	memset(bytes, 'l', sizeof(bytes));
	assert_ok(petal_channel_send(sender, bytes, sizeof(bytes) / 4 - 15, 0));
	assert_ok(petal_channel_next(receiver, &message, 0));
	assert_true(message.in_buffer);
	for (int i = 0; i < 20; i++) {
		assert_ok(petal_channel_send(sender, bytes,
					     sizeof(bytes) / 4 - 16, 0));
		assert_ok(petal_channel_next(receiver, &message, 0));
		assert_int_equal(message.length, sizeof(bytes) / 4 - 16);
		assert_false(message.in_buffer);
		assert_memory_equal(message.bytes, bytes, message.length);
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

static void close__of_a_child_leaves_the_place_to_its_parent(void **state)
{
	struct petal_channel *receiver =
		channel_of("t-fork", PETAL_CHANNEL_RECEIVE);
	struct petal_channel *second;
	pid_t child = fork();

	(void)state;
	assert_true(child >= 0);
	if (child == 0) {
		int err = petal_channel_next(
			receiver, &(struct petal_channel_message){ 0 }, 0);

		petal_channel_close(receiver);
		_exit(err != -EPERM);
	}
	reap(child);
	assert_outcome(petal_channel_open("t-fork", PETAL_CHANNEL_RECEIVE, NULL,
					  &second),
		       -PETAL_ETAKEN);
	petal_channel_close(receiver);
}

static void again_after_exec(uint64_t unused)
{
	(void)unused;
	channel_of("t-exec", PETAL_CHANNEL_RECEIVE);
	execl("/proc/self/exe", "channel_test", "--after-exec", (char *)NULL);
	_exit(2);
}

static void open__a_program_may_come_back_after_execve(void **state)
{
	(void)state;
	reap(start(again_after_exec, 0));
}

/* ---- files ---- */

static bool is_there(const char *name)
{
	char path[256];

	snprintf(path, sizeof(path), "%s/%s", user_folder, name);
	return access(path, F_OK) == 0;
}

static void open_and_die(uint64_t role)
{
	struct petal_channel *channel =
		channel_of("t-dead", (enum petal_channel_role)role);

	if (role == PETAL_CHANNEL_SEND)
		number_send(channel, 3);
	if (role == PETAL_CHANNEL_CALL)
		petal_channel_call(channel, "", 0, 0,
				   &(struct petal_channel_message){ 0 });
	raise(SIGKILL);
}

static void die_as(enum petal_channel_role role)
{
	pid_t child = start(open_and_die, role);
	int status;

	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
	assert_true(is_there("t-dead"));
}

static void open__removes_what_killed_programs_have_left(void **state)
{
	struct petal_channel *other;

	(void)state;
	for (int role = 0; role <= PETAL_CHANNEL_SERVE; role++) {
		die_as((enum petal_channel_role)role);
		other = channel_of("t-other", PETAL_CHANNEL_SEND);
		/* An unread message is no rubbish. */
		assert_int_equal(is_there("t-dead"),
				 role == PETAL_CHANNEL_SEND);
		petal_channel_close(other);
		if (role != PETAL_CHANNEL_SEND)
			continue;
		other = channel_of("t-dead", PETAL_CHANNEL_RECEIVE);
		assert_int_equal(number_next(other), 3);
		petal_channel_close(other);
		assert_false(is_there("t-dead"));
	}
	/* One of another kind may have the name of a dead one at once. */
	die_as(PETAL_CHANNEL_SERVE);
	petal_channel_close(channel_of("t-dead", PETAL_CHANNEL_SUBSCRIBE));
	assert_false(is_there("t-dead"));
}

static void open__file_that_is_no_channel_is_left_alone(void **state)
{
	struct petal_channel *holder =
		channel_of("t-holder", PETAL_CHANNEL_SEND);
	struct petal_channel *channel;
	char path[256];
	int fd;

	(void)state;
	snprintf(path, sizeof(path), "%s/t-file", user_folder);
	for (int bytes = 0; bytes <= 8192; bytes += 4096) {
		fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
		assert_true(fd >= 0);
		assert_int_equal(ftruncate(fd, bytes), 0);
		close(fd);
		assert_outcome(petal_channel_open("t-file", PETAL_CHANNEL_SEND,
						  NULL, &channel),
			       -PETAL_EKIND);
		assert_int_equal(unlink(path), 0);
	}
	petal_channel_close(holder);
}

/* Writes a word at random, into the beginning of the file or the first seats. */
static void damage(int fd, uint64_t *random, off_t *at, uint64_t *old)
{
	uint64_t word = petal_test_random(random);

	do
		*at = (off_t)(petal_test_random(random) % 700) * 8;
	while (pread(fd, old, sizeof(*old), *at) != sizeof(*old));
	/* Small numbers come further than others. */
	if (word % 2)
		word = word >> 32 & 7;
	assert_int_equal(pwrite(fd, &word, sizeof(word), *at), sizeof(word));
}

static int file_open(const char *name)
{
	char path[256];
	int fd;

	snprintf(path, sizeof(path), "%s/%s", user_folder, name);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	return fd;
}

static void receive_what_there_is(const char *name)
{
	struct petal_channel_message message;
	struct petal_channel *receiver;

	if (petal_channel_open(name, PETAL_CHANNEL_RECEIVE, NULL, &receiver))
		return;
	for (int i = 0; i < 3; i++)
		petal_channel_next(receiver, &message, 0);
	petal_channel_close(receiver);
}

/* Any bytes may be there; the program that opens the channel survives them. */
static void open__damaged_channels_do_no_harm(void **state)
{
	struct petal_channel *sender =
		channel_of("t-damage", PETAL_CHANNEL_SEND);
	int fd = file_open("t-damage");
	uint64_t random = 3, old;
	char path[256];
	off_t at;

	(void)state;
	for (uint64_t i = 0; i < petal_test_rounds(300); i++) {
		petal_channel_send(sender, "x", 1, 0);
		damage(fd, &random, &at, &old);
		receive_what_there_is("t-damage");
		assert_int_equal(pwrite(fd, &old, sizeof(old), at),
				 sizeof(old));
	}
	close(fd);
	snprintf(path, sizeof(path), "%s/t-damage", user_folder);
	unlink(path);
	petal_channel_close(sender);

	/* The same where nobody lives, so that the file is judged. */
	snprintf(path, sizeof(path), "%s/t-dead", user_folder);
	for (uint64_t i = 0; i < petal_test_rounds(100); i++) {
		die_as(PETAL_CHANNEL_SEND);
		fd = file_open("t-dead");
		for (int j = 0; j < 20; j++)
			damage(fd, &random, &at, &old);
		close(fd);
		receive_what_there_is("t-dead");
		unlink(path);
	}
	/* The next creation removes the named pipes that these files have left. */
	petal_channel_close(channel_of("t-other", PETAL_CHANNEL_SEND));
}

/* A program has this lock while it removes the channel. */
static void lock_hold(uint64_t unused)
{
	struct flock lock = { .l_type = F_WRLCK, .l_len = 1 };

	(void)unused;
	assert_int_equal(fcntl(file_open("t-lock"), F_OFD_SETLK, &lock), 0);
	byte_write(heard);
	pause();
}

static void open__ends_although_a_stopped_program_has_the_lock(void **state)
{
	struct petal_channel *channel =
		channel_of("t-lock", PETAL_CHANNEL_SEND);
	pid_t child;

	(void)state;
	number_send(channel, 1);
	petal_channel_close(channel);
	assert_int_equal(pipe(told) | pipe(heard), 0);
	child = start(lock_hold, 0);
	byte_read(heard);
	petal_channel_close(channel_of("t-other", PETAL_CHANNEL_SEND));
	assert_outcome(petal_channel_open("t-lock", PETAL_CHANNEL_RECEIVE, NULL,
					  &channel),
		       -ETIMEDOUT);
	kill_one(child);
	channel = channel_of("t-lock", PETAL_CHANNEL_RECEIVE);
	assert_int_equal(number_next(channel), 1);
	petal_channel_close(channel);
	pipes_close();
}

static void open__full_shm_is_an_error_and_leaves_nothing(void **state)
{
	struct petal_channel *channel, *senders[8];
	unsigned count = 0;
	int err;

	(void)state;
	needs_apart();
	assert_true(shm_mount("size=4k,mode=1777"));
	for (int role = 0; role <= PETAL_CHANNEL_SERVE; role++)
		assert_outcome(petal_channel_open("t-full",
						  (enum petal_channel_role)role,
						  NULL, &channel),
			       -ENOSPC);
	assert_int_equal(access(user_folder, F_OK), -1);
	assert_int_equal(umount("/dev/shm"), 0);
	/* Room for the channel, and for some of its senders. */
	assert_true(shm_mount("size=1m,mode=1777"));
	while ((err = petal_channel_open("t-full", PETAL_CHANNEL_SEND, NULL,
					 &senders[count])) == 0)
		count++;
	assert_outcome(err, -ENOSPC);
	assert_in_range(count, 2, 4);
	/* And programs that have a place do not notice. */
	for (uint64_t i = 0; i < 1000; i++)
		number_send(senders[0], i);
	while (count > 0)
		petal_channel_close(senders[--count]);
	assert_int_equal(umount2("/dev/shm", MNT_DETACH), 0);
}

static void open__read_only_shm_is_an_error(void **state)
{
	struct petal_channel *channel;

	(void)state;
	needs_apart();
	assert_int_equal(mount("petal", "/dev/shm", "tmpfs", MS_RDONLY, NULL),
			 0);
	assert_outcome(petal_channel_open("t-ro", PETAL_CHANNEL_SEND, NULL,
					  &channel),
		       -EROFS);
	assert_int_equal(umount("/dev/shm"), 0);
}

static void open__folder_or_file_of_another_user_is_refused(void **state)
{
	struct petal_channel *channel, *holder;
	char path[256];

	(void)state;
	needs_apart();
	if (geteuid() != 0)
		skip();
	assert_int_equal(mkdir(user_folder, 0777), 0);
	assert_int_equal(chown(user_folder, SOMEBODY, SOMEBODY), 0);
	assert_outcome(petal_channel_open("t-user", PETAL_CHANNEL_SEND, NULL,
					  &channel),
		       -EACCES);
	assert_int_equal(rmdir(user_folder), 0);
	assert_int_equal(symlink("/tmp", user_folder), 0);
	assert_outcome(petal_channel_open("t-user", PETAL_CHANNEL_SEND, NULL,
					  &channel),
		       -ENOTDIR);
	assert_int_equal(unlink(user_folder), 0);
	holder = channel_of("t-user", PETAL_CHANNEL_SEND);
	snprintf(path, sizeof(path), "%s/t-user", user_folder);
	assert_int_equal(chown(path, SOMEBODY, SOMEBODY), 0);
	assert_outcome(petal_channel_open("t-user", PETAL_CHANNEL_RECEIVE, NULL,
					  &channel),
		       -EACCES);
	petal_channel_close(holder);
}

/* In a PID namespace of its own, as in a container. */
static void receive_elsewhere(uint64_t unused)
{
	struct petal_channel *receiver;
	pid_t child;

	(void)unused;
	assert_int_equal(unshare(CLONE_NEWPID | CLONE_NEWNS), 0);
	child = fork();
	if (child != 0) {
		reap_killed(child);
		return;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	assert_int_equal(mount("proc", "/proc", "proc", 0, NULL), 0);
	receiver = channel_of("t-else", PETAL_CHANNEL_RECEIVE);
	assert_int_equal(number_next(receiver), 9);
	byte_write(heard);
	for (;;)
		pause();
}

static void open__a_death_is_proved_in_another_namespace(void **state)
{
	struct petal_channel *sender = channel_of("t-else", PETAL_CHANNEL_SEND);
	struct petal_channel *receiver;
	struct petal_channel_snapshot *snapshot;
	const struct petal_channel_peer *peer;
	pid_t child;

	(void)state;
	needs_apart();
	if (geteuid() != 0)
		skip();
	assert_int_equal(pipe(heard), 0);
	child = start(receive_elsewhere, 0);
	close(heard[1]);
	number_send(sender, 9);
	byte_read(heard);
	assert_outcome(petal_channel_open("t-else", PETAL_CHANNEL_RECEIVE, NULL,
					  &receiver),
		       -PETAL_ETAKEN);
	assert_ok(petal_channel_look_own(sender, &snapshot));
	peer = petal_channel_snapshot_peer(snapshot, 1);
	/* The PID is the one that the program has outside of its container. */
	assert_false(peer->is_foreign);
	assert_true(peer->pid > 1);
	kill((pid_t)peer->pid, SIGKILL);
	petal_channel_snapshot_free(snapshot);
	reap(child);
	close(heard[0]);
	receiver = channel_of("t-else", PETAL_CHANNEL_RECEIVE);
	assert_int_equal(number_next(receiver), 9);
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

/* The last test: whatever was opened here is gone. */
static void close__the_last_one_removes_file_and_folder(void **state)
{
	struct petal_channel *channel =
		channel_of("t-last", PETAL_CHANNEL_CALL);
	struct stat status;

	(void)state;
	assert_int_equal(stat(user_folder, &status), 0);
	assert_int_equal(status.st_mode & 0777, 0700);
	petal_channel_close(channel);
	if (is_apart)
		assert_int_equal(access(user_folder, F_OK), -1);
	assert_false(is_there("t-last"));
}

int main(int argc, char **argv)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(
			next__gives_what_was_sent_before_the_receiver_came),
		cmocka_unit_test(next__sleeps_until_somebody_sends),
		cmocka_unit_test(
			next__closed_receiver_leaves_the_rest_to_the_next_one),
		cmocka_unit_test(next__senders_take_turns),
		cmocka_unit_test(claim__writes_in_place),
		cmocka_unit_test(
			publish__reaches_all_and_says_what_they_missed),
		cmocka_unit_test(subscribe__replay_begins_with_the_oldest),

		cmocka_unit_test(call__waits_for_a_server_and_for_the_next_one),
		cmocka_unit_test(fd__sender_outlives_a_receiver_that_leaves),
		cmocka_unit_test(fd__wakes_for_each_message),
		cmocka_unit_test(call__hears_that_there_is_no_answer),
		cmocka_unit_test(call__given_up_is_skipped),

		cmocka_unit_test(
			call__late_answer_is_not_taken_for_the_next_one),
		cmocka_unit_test(kills__lose_nothing_and_double_nothing),
		cmocka_unit_test(
			next__again_marks_what_a_killed_receiver_had_in_hand),
		cmocka_unit_test(next__again_also_marks_one_of_several_senders),
		cmocka_unit_test(
			stopped__receiver_keeps_its_place_and_its_messages),
		cmocka_unit_test(
			open__first_side_is_for_one_and_the_other_for_256),
		cmocka_unit_test(open__wrong_names_roles_and_sizes_are_refused),
		cmocka_unit_test(calls__of_another_role_are_refused),
		cmocka_unit_test(send__a_quarter_of_the_ring_is_small),
		cmocka_unit_test(
			close__of_a_child_leaves_the_place_to_its_parent),
		cmocka_unit_test(open__a_program_may_come_back_after_execve),
		cmocka_unit_test(open__removes_what_killed_programs_have_left),
		cmocka_unit_test(open__file_that_is_no_channel_is_left_alone),
		cmocka_unit_test(open__damaged_channels_do_no_harm),
		cmocka_unit_test(
			open__ends_although_a_stopped_program_has_the_lock),
		cmocka_unit_test(open__full_shm_is_an_error_and_leaves_nothing),
		cmocka_unit_test(open__read_only_shm_is_an_error),
		cmocka_unit_test(
			open__folder_or_file_of_another_user_is_refused),
		cmocka_unit_test(open__a_death_is_proved_in_another_namespace),
		cmocka_unit_test(close__the_last_one_removes_file_and_folder),
	};

	if (argc == 2 && strcmp(argv[1], "--after-exec") == 0) {
		struct petal_channel *channel;

		return petal_channel_open("t-exec", PETAL_CHANNEL_RECEIVE, NULL,
					  &channel) == 0
			       ? (petal_channel_close(channel), 0)
			       : 1;
	}
	is_apart = shm_is_ours();
	if (is_apart) {
		petal_test_split(tests, 4);
		assert_true(unshare(CLONE_NEWNS) == 0 &&
			    shm_mount("size=256m,mode=1777"));
	}
	return cmocka_run_group_tests_name("channel", tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests to an external system, which answers late or not at all. Nothing blocks meanwhile. Each
 * request is a message in a durable ring until it is answered or given up, even if the clerk that
 * sends it is killed.
 *
 *    cc 14-errands.c $(pkg-config --cflags --libs petalith-client) -o 14-errands
 *    14-errands DIR [COUNT]        DIR is [petal] dir of a node that runs
 *
 *    "requests" --> clerk --> office, the external system: main plays it
 *                    | ^         |
 *                    | '------ "answers"
 *                    |
 *                    +--> "done"      a request and its answer, as one message
 *                    '--> "alarms"    an unexpected answer, or a request that
 *                                     has used up its tries
 *
 * The office loses one of twenty requests. It answers others twice, never in their order, and once
 * without a request. In the end each request is done, or is an alarm, and no answer is lost.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/deadletter.h"
#include "actors/errands.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING "example-14"
#define WAIT_NS PETAL_S(30)

enum { COUNT = 1000, COUNT_MAX = 1000000, UNHEARD = 13, BATCH = 64 };
enum { REQUESTS_Q = 1, ANSWERS_Q, DONE_Q, ALARMS_Q };

struct letter {
	uint64_t id;
	uint64_t text;
};

struct matched {
	struct letter request;
	struct letter answer;
};

struct place {
	struct petal_client *client;
};

static int fail(const struct place *place, const char *what, int err)
{
	fprintf(stderr, "14-errands: %s: %s %s\n", what, petal_strerror(err),
		petal_client_why(place->client));
	return err;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* With @ring "", the client only makes requests. The first call connects. */
static int open_client(const char *dir, const char *ring,
		       struct petal_client **ret_client)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = &dir,
		.dir_count = 1,
	};

	return petal_client_open(ring, &options, 0, ret_client);
}

static struct letter letter_of(const struct petal_message *message)
{
	struct letter letter = { 0 };

	if (message->length == sizeof(letter))
		memcpy(&letter, message->bytes, sizeof(letter));
	return letter;
}

static uint64_t id_of(const struct petal_message *message)
{
	return letter_of(message).id;
}

/* The clerk. It runs until it is killed, and its whole state is in the ring. */

struct clerk {
	struct place place;
	struct petal_errands *errands;
	int office_fd;
	/* Messages that end in this turn, and their results: one record. */
	struct petal_message ended[BATCH];
	unsigned ended_count;
	struct petal_outputs outputs;
	uint64_t memory[BATCH * 16];
};

/*
 * A lease had ended, so nothing was acknowledged. Answers will come again, and requests are open
 * again.
 */
static int begin_anew(struct clerk *clerk)
{
	int err = 0;

	for (unsigned i = 0; err == 0 && i < clerk->ended_count; i++) {
		const struct petal_message *message = &clerk->ended[i];

		if (message->queue == REQUESTS_Q && id_of(message) != 0)
			err = petal_errands_add(clerk->errands, id_of(message),
						message, petal_clock_now_ns());
		else
			petal_client_port.release(clerk->place.client, message,
						  0, 0);
	}
	return err;
}

static int settle(struct clerk *clerk)
{
	int err = 0;

	if (clerk->ended_count > 0)
		err = petal_client_port.forward(
			clerk->place.client, clerk->ended, clerk->ended_count,
			clerk->outputs.list, clerk->outputs.count,
			PETAL_LEVEL_MEM2, soon());
	if (err == -ESTALE)
		err = begin_anew(clerk);
	clerk->ended_count = 0;
	petal_outputs_cut(&clerk->outputs, (struct petal_outputs_mark){ 0 });
	return err;
}

static int put_alarm(struct clerk *clerk, const struct petal_message *message,
		     const char *reason)
{
	clerk->ended[clerk->ended_count++] = *message;
	return petal_deadletter_put(&clerk->outputs, ALARMS_Q, message,
				    petal_clock_realtime_ns(), reason);
}

static int refuse(struct clerk *clerk, const struct petal_message *message)
{
	int err = put_alarm(clerk, message, "no request");

	return err < 0 ? err : settle(clerk);
}

/* Each request stays under our lease until it ends. After a crash all open requests come again. */
static int take_requests(struct clerk *clerk)
{
	struct petal_message request;
	int err;

	while ((err = petal_client_port.take(clerk->place.client, REQUESTS_Q, 0,
					     &request)) == 0) {
		if (id_of(&request) == 0)
			err = refuse(clerk, &request);
		else
			err = petal_errands_add(clerk->errands, id_of(&request),
						&request, petal_clock_now_ns());
		if (err < 0 && err != -EEXIST)
			return err;
	}
	return err == 1 ? 0 : err;
}

/* The part of the request's message that was kept. */
static struct petal_message request_of(const struct petal_errand *errand)
{
	struct petal_message request = { 0 };

	memcpy(&request, errand->request, PETAL_MESSAGE_KEPT_BYTES);
	return request;
}

/*
 * A request and its answer are acknowledged together. So if that fails, the next clerk gets both.
 */
static int match(struct clerk *clerk, const struct petal_message *answer)
{
	struct petal_message *request = &clerk->ended[clerk->ended_count];
	struct petal_errand errand;
	enum petal_errands_answer what =
		petal_errands_answer(clerk->errands, id_of(answer), &errand);
	struct matched matched;

	if (what != PETAL_ERRANDS_EXPECTED)
		return put_alarm(clerk, answer,
				 petal_errands_answer_name(what));
	*request = request_of(&errand);
	clerk->ended_count++;
	clerk->ended[clerk->ended_count++] = *answer;
	matched = (struct matched){ letter_of(request), letter_of(answer) };
	return petal_outputs_put(&clerk->outputs, DONE_Q, &matched,
				 sizeof(matched));
}

static int take_answers(struct clerk *clerk, uint64_t deadline_ns)
{
	struct petal_message answers[BATCH / 2];
	unsigned count = 0;
	int err = 0;

	while (count < BATCH / 2 &&
	       (err = petal_client_port.take(clerk->place.client, ANSWERS_Q,
					     count == 0 ? deadline_ns : 0,
					     &answers[count])) == 0)
		count++;
	/* The requests were in the ring before their answers. So after this, the clerk has both. */
	if (err >= 0)
		err = take_requests(clerk);
	for (unsigned i = 0; err == 0 && i < count; i++)
		err = match(clerk, &answers[i]);
	return err;
}

/* Sends as many requests as the office accepts. Its answers are read first. */
static int send_requests(struct clerk *clerk)
{
	struct pollfd office = { .fd = clerk->office_fd, .events = POLLOUT };
	enum petal_errands_task task;
	struct petal_message request;
	struct petal_errand errand;
	int err = 0;

	while (err == 0 && clerk->ended_count < BATCH &&
	       poll(&office, 1, 0) == 1) {
		task = petal_errands_step(clerk->errands, petal_clock_now_ns(),
					  &errand);
		if (task == PETAL_ERRANDS_NOTHING)
			break;
		request = request_of(&errand);
		if (task == PETAL_ERRANDS_GIVE_UP)
			err = put_alarm(clerk, &request, "no answer");
		else
			send(clerk->office_fd, request.bytes, request.length,
			     MSG_DONTWAIT);
	}
	return err;
}

static int turn(struct clerk *clerk)
{
	int err = take_answers(clerk, petal_clock_now_ns() + PETAL_MS(1));

	if (err == 0)
		err = send_requests(clerk);
	return err < 0 ? err : settle(clerk);
}

/* The queue is free when the last owner has died or hangs, so this may have to wait. */
static int own_requests(struct clerk *clerk)
{
	uint64_t end_ns = soon();
	int err;

	while ((err = petal_client_port.own(clerk->place.client, REQUESTS_Q)) ==
		       -EBUSY &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 10);
	return err;
}

static int run_clerk(const char *dir, uint32_t count, int office_fd)
{
	const struct petal_errands_options options = {
		.count = count,
		.request_bytes = PETAL_MESSAGE_KEPT_BYTES,
		.backoff_ns = PETAL_MS(200),
		.backoff_max_ns = PETAL_S(1),
		.tries = 8,
	};
	static struct clerk clerk;
	int err = open_client(dir, RING, &clerk.place.client);

	clerk.office_fd = office_fd;
	petal_outputs_init(&clerk.outputs, clerk.memory, sizeof(clerk.memory));
	clerk.errands = malloc(petal_errands_bytes(&options));
	if (err == 0)
		err = clerk.errands == NULL
			      ? -ENOMEM
			      : petal_errands_init(clerk.errands, &options);
	if (err == 0)
		err = own_requests(&clerk);
	if (err == 0)
		err = take_requests(&clerk);
	printf("clerk    has %" PRIu32 " open\n", clerk.errands->open);
	while (err >= 0)
		err = turn(&clerk);
	return fail(&clerk.place, "the clerk", err);
}

static pid_t start(const char *dir, uint32_t count, int office_fd)
{
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	_exit(run_clerk(dir, count, office_fd) != 0);
}

/* The office: an external system. main() puts its answers into the ring. */

struct office {
	int fd;
	uint64_t heard;
	struct letter desk[BATCH]; /* answered when the next one comes */
};

static int answer(struct place *place, struct office *office)
{
	struct petal_output outputs[BATCH];
	struct letter answers[BATCH], letter;
	unsigned count = 0;

	while (count + 2 <= BATCH && recv(office->fd, &letter, sizeof(letter),
					  MSG_DONTWAIT) == sizeof(letter)) {
		struct letter *lies = &office->desk[letter.id * 7 % BATCH];

		if (letter.id == UNHEARD || ++office->heard % 20 == 0)
			continue;
		answers[count] = *lies;
		*lies = letter;
		if (answers[count].id == 0)
			continue;
		count++;
		if (office->heard % 10 == 1) {
			answers[count] = answers[count - 1];
			count++;
		}
	}
	for (unsigned i = 0; i < count; i++)
		outputs[i] = (struct petal_output){
			.queue = ANSWERS_Q,
			.length = sizeof(answers[i]),
			.bytes = &answers[i],
		};
	return count == 0 ? 0
			  : petal_client_put(place->client, outputs, count,
					     soon());
}

/* The results of the requests. */

struct books {
	uint32_t count;
	uint32_t done;
	uint32_t given_up;
	uint32_t alarms; /* unexpected answers */
	bool *ended;     /* by id */
};

static int note_end(struct books *books, uint64_t id)
{
	bool is_first = id >= 1 && id <= books->count && !books->ended[id];

	if (is_first)
		books->ended[id] = true;
	return is_first ? 0 : -EPROTO;
}

static int note_done(struct books *books, const struct petal_message *message)
{
	struct matched matched;

	if (message->length != sizeof(matched))
		return -EPROTO;
	memcpy(&matched, message->bytes, sizeof(matched));
	if (matched.request.id != matched.answer.id ||
	    matched.request.text != ~matched.request.id)
		return -EPROTO;
	books->done++;
	return note_end(books, matched.request.id);
}

static int note_alarm(struct books *books, const struct petal_message *message)
{
	struct petal_deadletter head;
	struct petal_output what;
	struct letter letter;
	int err = petal_deadletter_read(message, &head, &what);

	if (err < 0 || what.length != sizeof(letter))
		return -EPROTO;
	memcpy(&letter, what.bytes, sizeof(letter));
	if (letter.id == 0 || letter.id > books->count) {
		printf("alarm    %s: %" PRIx64 "\n", head.reason, letter.id);
		return 0;
	}
	if (what.queue == REQUESTS_Q) {
		books->given_up++;
		return note_end(books, letter.id);
	}
	/*
	 * Any other alarm is an unexpected answer. Its reason may vary, because a new clerk does
	 * not know the requests that had ended.
	 */
	books->alarms++;
	return 0;
}

/* Takes the messages of a queue, up to a batch. */
static int take_ends(struct place *place, struct books *books, uint32_t queue)
{
	struct petal_message messages[BATCH];
	unsigned count = 0;
	int err = 0;

	while (err == 0 && count < BATCH &&
	       petal_client_port.take(place->client, queue, 0,
				      &messages[count]) == 0) {
		const struct petal_message *message = &messages[count++];

		err = queue == ALARMS_Q ? note_alarm(books, message)
					: note_done(books, message);
	}
	if (err < 0 || count == 0)
		return err;
	return petal_client_port.forward(place->client, messages, count, NULL,
					 0, PETAL_LEVEL_MEM2, soon());
}

static int work(struct place *place, const char *dir, struct books *books)
{
	/* An answer without a request lies there from the beginning. */
	struct office office = { .desk = { { .id = UINT64_MAX } } };
	uint32_t ended = 0, half = books->count / 2;
	uint64_t end_ns = soon();
	int fds[2], err = 0;
	pid_t pid;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
		return -errno;
	office.fd = fds[0];
	pid = start(dir, books->count, fds[1]);
	while (err >= 0 && ended < books->count &&
	       petal_clock_now_ns() < end_ns) {
		err = answer(place, &office);
		if (err >= 0)
			err = take_ends(place, books, DONE_Q);
		if (err >= 0)
			err = take_ends(place, books, ALARMS_Q);
		if (books->done + books->given_up > ended)
			end_ns = soon();
		ended = books->done + books->given_up;
		if (half != 0 && ended >= half) {
			half = 0;
			kill(pid, SIGKILL);
			waitpid(pid, NULL, 0);
			printf("kill     the clerk\n");
			pid = start(dir, books->count, fds[1]);
		}
	}
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
	return err < 0 ? err : ended < books->count ? -ETIMEDOUT : 0;
}

/* The ring, with all requests in it. */

/* Tries again while a process that is ending still has the ring open. */
static int delete_ring(const char *dir)
{
	struct petal_client *admin;
	uint64_t end_ns = soon();
	int err = open_client(dir, "", &admin);

	if (err == 0) {
		while ((err = petal_client_discard(admin, RING, end_ns)) ==
			       -EBUSY &&
		       petal_clock_now_ns() < end_ns)
			poll(NULL, 0, 10);
	}
	petal_client_close(admin);
	return err;
}

/* Nodes that have just started need a moment to find each other. */
static int create(struct place *place, uint32_t count)
{
	/* A request's lease is longer than all its tries take. */
	static const char *const queues[] = {
		"requests:lease_ms=3600000",
		"answers",
		"done",
		"alarms",
	};
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	uint64_t end_ns = soon();
	int err;

	spec.queues = queues;
	spec.queue_count = sizeof(queues) / sizeof(queues[0]);
	spec.lease_ns = PETAL_S(5);
	spec.data_bytes = UINT64_C(1) << 22;
	while (spec.slots < count)
		spec.slots *= 2;
	while (spec.data_bytes < count * UINT64_C(1024))
		spec.data_bytes *= 2;
	while ((err = petal_client_create(place->client, &spec, end_ns)) < 0 &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 100);
	return err;
}

static int ask_all(struct place *place, uint32_t count)
{
	struct petal_output outputs[BATCH];
	struct letter letters[BATCH];
	int err = 0;

	/* The first message is no valid request, and must not stop the others. */
	for (uint32_t id = 0; err >= 0 && id <= count;) {
		unsigned n = 0;

		for (; n < BATCH && id <= count; n++, id++) {
			letters[n] = (struct letter){ .id = id };
			letters[n].text = ~letters[n].id;
			outputs[n] = (struct petal_output){
				.queue = REQUESTS_Q,
				.length = sizeof(letters[n]),
				.bytes = &letters[n],
			};
		}
		err = petal_client_put(place->client, outputs, n, soon());
	}
	return err;
}

int main(int argc, char **argv)
{
	struct books books = { .count = argc > 2 ? (uint32_t)atoi(argv[2])
						 : COUNT };
	static struct place place;
	int err;

	if (argc < 2 || books.count < UNHEARD || books.count > COUNT_MAX) {
		fputs("Usage: 14-errands DIR [COUNT]\n", stderr);
		return 2;
	}
	setvbuf(stdout, NULL, _IOLBF, 0);
	books.ended = calloc(books.count + 1, sizeof(bool));
	delete_ring(argv[1]); /* left by an earlier run */
	err = books.ended == NULL ? -ENOMEM
				  : open_client(argv[1], RING, &place.client);
	if (err == 0)
		err = create(&place, books.count);
	if (err == 0)
		err = ask_all(&place, books.count);
	if (err >= 0)
		err = work(&place, argv[1], &books);
	if (err < 0)
		return fail(&place, "not all came to an end", err) != 0;
	printf("requests %" PRIu32 ": %" PRIu32 " done, %" PRIu32
	       " given up; and %" PRIu32 " answers too many\n",
	       books.count, books.done, books.given_up, books.alarms);
	petal_client_close(place.client);
	err = delete_ring(argv[1]);
	free(books.ended);
	return err != 0;
}

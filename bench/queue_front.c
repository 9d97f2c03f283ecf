/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ours by fabric/client.h, through a front or on the primary's host. Each message is a put of its
 * own. One take of each queue is always under way. Each await() acknowledges the oldest messages by
 * one call, which leaves together with the new puts. A message is answered when its put and its
 * acknowledgement have reached the ring's level.
 *
 * In a crowd, more clients wait for messages of another queue. They are in processes of their own.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench/ladder.h"
#include "bench/method/note.h"
#include "bench/method/payload.h"
#include "bench/method/tally.h"
#include "bench/porch.h"
#include "bench/queue.h"
#include "shm/clock.h"
#include "shm/error.h"

#define CROWD 10000u
#define CROWD_A_PROCESS 1000u
/* The descriptors of a front that are not those of the crowd. */
#define SPARE_FILES 200u

struct put {
	struct petal_client_call call;
	struct petal_output output;
};

struct user {
	struct porch porch;
	bool is_local; /* the client uses the primary's directory */
	enum petal_level level;
	struct petal_client *client;
	struct petal_client_call takes[QUEUE_SEVERAL];
	struct put puts[TRIAL_WINDOW_MAX];
	struct petal_client_call ack;
	/* The receipts of the messages that are not answered yet, oldest first. */
	struct petal_receipt receipts[TRIAL_WINDOW_MAX];
	uint8_t *payloads;
	uint64_t bytes, window, posted, stored, taken, acked, answered;
	int err;
};

static struct user alone = { .porch.trio.name = "front-" };
static struct user keyed = { .porch.trio.name = "keyed-" };
static struct user stored = { .porch.trio.name = "disk-",
			      .porch.trio.encrypt = "yes",
			      .porch.is_on_disk = true };
static struct user plain = { .porch.trio.name = "plain-",
			     .porch.is_plain = true };
static struct user encrypted = { .porch.trio.name = "tls-",
				 .porch.trio.encrypt = "yes" };
static struct user several = { .porch.trio.name = "several-",
			       .porch.is_plain = true,
			       .porch.queue_count = QUEUE_SEVERAL };
static struct user local = { .porch.trio.name = "local-", .is_local = true };
static struct user mapped = { .porch.trio.name = "local-memory-",
			      .porch.trio.by_memory = true,
			      .is_local = true };
static struct user crowded = { .porch.trio.name = "crowd-" };

static struct {
	unsigned count;
	unsigned next; /* the clients of the next process */
	int ready[2]; /* a pipe, with a byte for each process whose clients wait */
	uint64_t bytes; /* in the fronts, for each client */
} crowd;

enum { CLIENT, FRONTS, PRIMARY, BACKUPS, PARTIES };

/* The system calls during the legs of queue_front_counted. */
static struct {
	struct petal_tally tallies[PARTIES];
	uint64_t before[PARTIES], sums[PARTIES];
	int err; /* why the kernel does not count */
} calls;

static struct user *of(const struct trial_system *system)
{
	static const struct {
		const struct trial_system *system;
		struct user *user;
	} users[] = {
		{ &queue_front_plain, &plain },
		{ &queue_front_keyed, &keyed },
		{ &queue_front_disk, &stored },
		{ &queue_front_tls, &encrypted },
		{ &queue_front_several, &several },
		{ &queue_front_crowded, &crowded },
		{ &queue_ring, &local },
		{ &queue_ring_local, &local },
		{ &ladder_work, &local },
		{ &queue_ring_memory, &mapped },
		{ &ladder_work_memory, &mapped },
	};

	for (size_t i = 0; i < sizeof(users) / sizeof(*users); i++) {
		if (users[i].system == system)
			return users[i].user;
	}
	return &alone;
}

static unsigned queue_count(const struct user *user)
{
	return MAX(user->porch.queue_count, PORCH_WORK);
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + PETAL_S(TRIAL_ANSWER_S);
}

static void note(struct user *user, int err)
{
	if (user->err == 0 && err < 0)
		user->err = err;
}

static void on_put(struct petal_client_call *call)
{
	struct user *user = call->context;

	note(user, call->result);
	user->stored++;
}

static void on_ack(struct petal_client_call *call)
{
	struct user *user = call->context;

	note(user, call->result);
	user->acked += call->receipt_count;
}

static void on_take(struct petal_client_call *call)
{
	struct user *user = call->context;

	note(user, call->result);
	if (call->result > 0 &&
	    user->taken + (unsigned)call->result > user->posted)
		note(user, -EPROTO);
	if (user->err < 0)
		return;
	for (int i = 0; i < call->result; i++) {
		const void *bytes = call->messages[i]->bytes;

		note(user, call->messages[i]->length != user->bytes
				   ? -EPROTO
				   : petal_payload_check(
					     bytes, user->bytes,
					     petal_payload_sequence(bytes)));
		user->receipts[user->taken++ - user->answered] =
			call->messages[i]->receipt;
	}
	note(user, petal_client_start(user->client, call));
}

static struct petal_client_call take_of(uint32_t queue)
{
	return (struct petal_client_call){
		.size = sizeof(struct petal_client_call),
		.verb = PETAL_CLIENT_TAKE,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.queue = queue,
		.most = PETAL_CLIENT_RECEIPTS_MAX,
	};
}

static void step_ready(int epoll_fd, int timeout_ms)
{
	struct epoll_event events[64];
	int count = epoll_wait(epoll_fd, events, 64, timeout_ms);

	/* No call of the crowd may end. */
	for (int i = 0; i < count; i++) {
		if (petal_client_step(events[i].data.ptr, 0) != 0)
			exit(1);
	}
}

static void wait_in_crowd(void *arg)
{
	static struct petal_client_call takes[CROWD_A_PROCESS];
	int epoll_fd = epoll_create1(0);

	for (unsigned i = 0; i < crowd.next; i++) {
		struct epoll_event event = { .events = EPOLLIN };
		struct petal_client *client;

		takes[i] = take_of(PORCH_QUIET);
		if (porch_client(arg, soon(), &client) < 0 ||
		    petal_client_start(client, &takes[i]) < 0 ||
		    petal_client_step(client, 0) != 0)
			exit(1);
		event.data.ptr = client;
		if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, petal_client_fd(client),
			      &event) < 0)
			exit(1);
		step_ready(epoll_fd, 0);
	}
	if (write(crowd.ready[1], "", 1) != 1)
		exit(1);
	for (;;)
		step_ready(epoll_fd, -1);
}

/* Raises the limit of descriptors, which also limits the crowd. */
static unsigned size_crowd(void)
{
	const char *text = getenv("PETAL_BENCH_CROWD");
	unsigned long count = text ? strtoul(text, NULL, 10) : CROWD;
	struct rlimit files = { 0 };

	getrlimit(RLIMIT_NOFILE, &files);
	files.rlim_cur = files.rlim_max;
	setrlimit(RLIMIT_NOFILE, &files);
	if (count > 5 * CROWD)
		count = 5 * CROWD;
	if (count + SPARE_FILES > files.rlim_max)
		count = files.rlim_max > SPARE_FILES
				? files.rlim_max - SPARE_FILES
				: 0;
	return (unsigned)count;
}

static int await_crowd(struct petal_nest *nest, unsigned first)
{
	struct pollfd ready = { .fd = crowd.ready[0], .events = POLLIN };
	char byte;

	while (poll(&ready, 1, 100) != 1) {
		if (petal_nest_stopped())
			return -EINTR;
		if (petal_nest_check(nest, first, nest->count - first) < 0)
			return -ECHILD;
	}
	return read(ready.fd, &byte, 1) == 1 ? 0 : -EIO;
}

static int open_crowd(struct porch *porch, struct petal_nest *nest)
{
	uint64_t before = porch_bytes(porch);
	unsigned first = nest->count;
	int err = pipe(crowd.ready) < 0 ? -errno : 0;

	crowd.count = size_crowd();
	for (unsigned left = crowd.count; err == 0 && left > 0;
	     left -= crowd.next) {
		crowd.next = left < CROWD_A_PROCESS ? left : CROWD_A_PROCESS;
		err = petal_nest_fork(nest, wait_in_crowd, porch);
		if (err == 0)
			err = await_crowd(nest, first);
	}
	if (err == 0 && crowd.count == 0)
		err = -EMFILE;
	if (err == 0 && porch_bytes(porch) > before)
		crowd.bytes = (porch_bytes(porch) - before) / crowd.count;
	return err;
}

static int front_open(struct trial_system *system, struct petal_nest *nest)
{
	struct user *user = of(system);
	const char *dir = user->porch.trio.dirs[0];
	const struct petal_client_options options = { .size = sizeof(options),
						      .dirs = &dir,
						      .dir_count = 1 };
	int err = porch_start(&user->porch, nest, system->reason,
			      sizeof(system->reason));

	if (err == 0) {
		err = user->is_local ? petal_client_open(PORCH_RING, &options,
							 soon(), &user->client)
				     : porch_client(&user->porch, soon(),
						    &user->client);
		if (err < 0)
			snprintf(system->reason, sizeof(system->reason), "%s",
				 petal_client_why(user->client));
	}
	if (err == 0 && user == &crowded)
		err = open_crowd(&user->porch, nest);
	for (unsigned i = 0; err == 0 && i < queue_count(user); i++) {
		user->takes[i] = take_of(PORCH_WORK + i);
		user->takes[i].done = on_take;
		user->takes[i].context = user;
		err = petal_client_start(user->client, &user->takes[i]);
	}
	return err;
}

static int front_begin(struct trial_system *system, const struct trial_leg *leg)
{
	struct user *user = of(system);

	free(user->payloads);
	user->bytes = leg->bytes;
	user->window = leg->window;
	user->level = leg->level < PETAL_LEVEL_COUNT
			      ? (enum petal_level)leg->level
			      : PETAL_LEVEL_MEM2;
	if (system == &queue_ring || system == &queue_ring_memory)
		user->level = PETAL_LEVEL_DISK2;
	user->payloads = calloc(leg->window, leg->bytes);
	return user->payloads ? 0 : -ENOMEM;
}

static int front_post(struct trial_system *system, uint64_t sequence)
{
	struct user *user = of(system);
	uint8_t *payload =
		user->payloads + user->posted % user->window * user->bytes;
	uint64_t place = user->posted++ % TRIAL_WINDOW_MAX;
	struct put *put = &user->puts[place];

	petal_payload_fill(payload, user->bytes, sequence);
	put->output = (struct petal_output){
		.queue = PORCH_WORK +
			 (uint32_t)(user->posted % queue_count(user)),
		.length = (uint32_t)user->bytes,
		.bytes = payload
	};
	if (user == &keyed)
		put->output.key = place + 1;
	put->call = (struct petal_client_call){
		.size = sizeof(put->call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = on_put,
		.context = user,
		.outputs = &put->output,
		.output_count = 1,
		.level = user->level,
	};
	return petal_client_start(user->client, &put->call);
}

static void step_until(struct user *user, const uint64_t *count, uint64_t end)
{
	while (user->err == 0 && *count < end) {
		int ended = petal_client_step(user->client, soon());

		note(user, ended == 0 ? -ETIMEDOUT : ended);
	}
}

static int front_await(struct trial_system *system, unsigned least)
{
	struct user *user = of(system);
	uint64_t end = user->answered + least;

	step_until(user, &user->taken, end);
	user->ack = (struct petal_client_call){
		.size = sizeof(user->ack),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = PETAL_CLOCK_NEVER,
		.done = on_ack,
		.context = user,
		.receipts = user->receipts,
		.receipt_count = least,
		.level = user->level,
	};
	if (user->err == 0)
		note(user, petal_client_start(user->client, &user->ack));
	step_until(user, &user->acked, end);
	step_until(user, &user->stored, end);
	if (user->err < 0)
		return user->err;
	user->answered = end;
	memmove(user->receipts, user->receipts + least,
		(user->taken - end) * sizeof(*user->receipts));
	return (int)least;
}

static uint64_t front_cpu_ns(const struct trial_system *system)
{
	return porch_cpu_ns(&of(system)->porch);
}

static void crowd_tell(struct trial_system *system, const struct trial_leg *leg,
		       char *note, size_t size)
{
	(void)system;
	(void)leg;
	petal_note_add(note, size,
		       "; %u clients wait, with %.1f KiB each in the fronts",
		       crowd.count, (double)crowd.bytes / 1024);
}

static void front_close(struct trial_system *system)
{
	struct user *user = of(system);

	petal_client_close(user->client);
	user->client = NULL;
	free(user->payloads);
	user->payloads = NULL;
}

static int counted_open(struct trial_system *system, struct petal_nest *nest)
{
	const struct porch *porch = &of(system)->porch;
	int err = front_open(system, nest);

	if (err < 0)
		return err;
	err = petal_tally_add(&calls.tallies[CLIENT], getpid());
	for (unsigned n = 0; err == 0 && n < PETAL_TRIO; n++) {
		err = petal_tally_add(
			&calls.tallies[n == 0 ? PRIMARY : BACKUPS],
			nest->children[porch->trio.first + n]);
		if (err == 0)
			err = petal_tally_add(&calls.tallies[FRONTS],
					      porch->fronts[n]);
	}
	calls.err = err;
	return 0;
}

static int counted_begin(struct trial_system *system,
			 const struct trial_leg *leg)
{
	for (unsigned i = 0; i < PARTIES; i++)
		calls.before[i] = petal_tally_read(&calls.tallies[i]);
	return front_begin(system, leg);
}

static int counted_end(struct trial_system *system)
{
	(void)system;
	for (unsigned i = 0; i < PARTIES; i++)
		calls.sums[i] +=
			petal_tally_read(&calls.tallies[i]) - calls.before[i];
	return 0;
}

static void counted_tell(struct trial_system *system,
			 const struct trial_leg *leg, char *note, size_t size)
{
	uint64_t messages = of(system)->answered;
	double each[PARTIES], all = 0;

	(void)leg;
	if (calls.err < 0)
		petal_note_add(note, size,
			       "; no count, which needs root and tracefs: %s",
			       petal_strerror(calls.err));
	if (calls.err < 0 || messages == 0)
		return;
	for (unsigned i = 0; i < PARTIES; i++) {
		each[i] = (double)calls.sums[i] / (double)messages;
		all += each[i];
	}
	petal_note_add(note, size,
		       "; %.1f system calls a message: client %.1f, "
		       "fronts %.1f, primary %.1f, backups %.1f",
		       all, each[CLIENT], each[FRONTS], each[PRIMARY],
		       each[BACKUPS]);
}

static void counted_close(struct trial_system *system)
{
	for (unsigned i = 0; i < PARTIES; i++)
		petal_tally_close(&calls.tallies[i]);
	front_close(system);
}

/* clang-format off */
#define OURS(name, its_levels, ...)           \
	{                                     \
		.impl = name,                 \
		.levels = its_levels,         \
		.ours = true,                 \
		.more_cpu_ns = front_cpu_ns,  \
		TRIAL_CALLS(front),           \
		.remark = __VA_ARGS__         \
	}
/* clang-format on */
#define MEM2 (1u << PETAL_LEVEL_MEM2)
#define AT_FRONT "at the primary's front, three petald"
#define AT_PRIMARY "a client on the primary's host, three petald"

struct trial_system queue_front =
	OURS("petal-front", MEM2, "a client with TLS " AT_FRONT, .large = true);
struct trial_system queue_front_plain = OURS(
	"petal-plain", MEM2, "a client " AT_FRONT ", no TLS", .large = true);
struct trial_system queue_front_tls =
	OURS("petal-tls", 1u << QUEUE_WITH_TLS,
	     "a client " AT_FRONT ", TLS on all links", .large = true);
struct trial_system queue_front_several =
	OURS("petal-20", 1u << QUEUE_OVER_SEVERAL,
	     "20 queues of one ring " AT_FRONT ", no TLS");
struct trial_system queue_front_disk =
	OURS("petal-disk2", 1u << PETAL_LEVEL_DISK2,
	     "a client " AT_FRONT ", TLS on all links");
struct trial_system queue_front_keyed = OURS(
	"petal-keyed", MEM2,
	"as petal-front, with a key for each message, so that leases are replicated");
struct trial_system queue_front_crowded = OURS("petal-crowded", MEM2,
					       "the same in another cluster",
					       .tell = crowd_tell);
struct trial_system queue_ring =
	OURS("petal-ring", 1u << QUEUE_DISK, AT_PRIMARY ", disk2");
struct trial_system queue_ring_memory = OURS("petal-ring-memory",
					     1u << QUEUE_DISK, "as petal-ring",
					     .twin = &queue_ring);
struct trial_system queue_ring_local =
	OURS("petal-local", ~0u, AT_PRIMARY, .large = true);
struct trial_system ladder_work =
	OURS("put-take-ack", LADDER_LEVELS,
	     "also taken, and acknowledged at that level");
struct trial_system ladder_work_memory = OURS("put-take-ack-memory",
					      LADDER_LEVELS, "as put-take-ack",
					      .twin = &ladder_work);

struct trial_system queue_front_counted = {
	.impl = "petal-counted",
	.levels = 1u << PETAL_LEVEL_MEM2,
	.ours = true,
	.remark = "a client with TLS at the primary's front, three petald",
	.more_cpu_ns = front_cpu_ns,
	.open = counted_open,
	.begin = counted_begin,
	.post = front_post,
	.await = front_await,
	.end = counted_end,
	.tell = counted_tell,
	.close = counted_close,
};

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Frames between hosts, and who gets as far as sending any: a real front on the
 * loopback, beside which no petald runs. Then a client whose other side is this test, and
 * says what a front says only when luck wills it. The rest is in system/far.sh.
 */
#include "tests/check.h"

#include <arpa/inet.h>
#include <jansson.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "fabric/config/config.h"
#include "fabric/config/host.h"
#include "fabric/front/front_private.h"
#include "fabric/front/released.h"
#include "fabric/ring/remote.h"
#include "fabric/ring/remote_line.h"
#include "shm/clock.h"
#include "tests/parallel.h"

#define LENGTH_MAX (1u << 20)
#define CALLER 2u
#define CALLED 1u

static uint64_t counted(const struct petal_u64 *counter)
{
	return petal_load(counter, PETAL_RELAXED);
}

/* Frames. */

struct pair {
	struct petal_far_line here, there;
};

static void open_pair(struct pair *pair)
{
	int fds[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
	petal_far_line_init(&pair->here, fds[0], LENGTH_MAX);
	petal_far_line_init(&pair->there, fds[1], LENGTH_MAX);
}

static void close_pair(struct pair *pair)
{
	petal_far_line_fini(&pair->here);
	petal_far_line_fini(&pair->there);
}

static int receive(struct petal_far_line *line, struct petal_far_frame *frame)
{
	int err;

	while ((err = petal_far_line_next(line, frame)) == 1) {
		err = petal_far_line_fill(line);
		if (err < 0)
			return err;
	}
	return err;
}

static void frames__come_whole_aligned_and_in_order(void **state)
{
	static uint8_t bytes[100000];
	struct petal_far_frame frame;
	struct pair pair;

	(void)state;
	open_pair(&pair);
	for (unsigned i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i * 7);
	/* More than the buffer has at first; and one that ends at an odd place. */
	for (uint32_t length = 0; length < sizeof(bytes);
	     length = 3 * length + 1) {
		struct iovec parts[] = { { bytes, length / 2 },
					 { bytes + length / 2,
					   length - length / 2 } };

		assert_ok(petal_far_line_send(&pair.here, PETAL_FAR_NEWS, parts,
					      2));
		assert_ok(receive(&pair.there, &frame));
		assert_int_equal(frame.type, PETAL_FAR_NEWS);
		assert_int_equal(frame.length, length);
		assert_int_equal((uintptr_t)frame.body % 8, 0);
		assert_memory_equal(frame.body, bytes, length);
	}
	close_pair(&pair);
}

static void frame__longer_than_allowed_is_refused_before_it_comes(void **state)
{
	const struct petal_far_head head = { PETAL_FAR_NEWS, LENGTH_MAX + 1 };
	struct petal_far_frame frame;
	struct pair pair;

	(void)state;
	open_pair(&pair);
	assert_int_equal(send(pair.here.fd, &head, sizeof(head), 0),
			 sizeof(head));
	assert_outcome(receive(&pair.there, &frame), -PETAL_ECORRUPT);
	close_pair(&pair);
}

static void frame__cut_in_the_middle_is_an_end_and_no_frame(void **state)
{
	const struct petal_far_head head = { PETAL_FAR_NEWS, 100 };
	static const uint8_t most_of_it[99];
	struct petal_far_frame frame;
	struct pair pair;

	(void)state;
	open_pair(&pair);
	assert_int_equal(send(pair.here.fd, &head, sizeof(head), 0),
			 sizeof(head));
	assert_int_equal(send(pair.here.fd, most_of_it, sizeof(most_of_it), 0),
			 sizeof(most_of_it));
	shutdown(pair.here.fd, SHUT_WR);
	assert_outcome(receive(&pair.there, &frame), -EPIPE);
	close_pair(&pair);
}

/* The front. */

/* More than the 96 that a node of 0.2.0 serves. */
#define CROWD 120u

struct fixture {
	char *dir;
	char address[64];
	uint8_t key[PETAL_SEAL_KEY_BYTES];
	struct front_shared *shared;
	struct front_gateway_counts *counts;
	int pid;
};

/* This front opens no shared rings, so the test needs no fabric/client/. */
void front_rings_close(struct front *front)
{
	(void)front;
}

static int listen_anywhere(struct fixture *f)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	socklen_t size = sizeof(address);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size),
			 0);
	assert_int_equal(listen(fd, 2 * CROWD), 0);
	snprintf(f->address, sizeof(f->address), "127.0.0.1:%u",
		 ntohs(address.sin_port));
	return fd;
}

static void be_front(const struct fixture *f, int fd)
{
	struct front_released *released;
	struct front *front;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (front_open(f->dir, &f->shared->counts, &front) == 0 &&
	    front_released_open(front, &f->shared->seed, f->counts,
				&released) == 0 &&
	    front_listen(front, fd) == 0)
		front_run(front);
	_exit(1);
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	int fd = listen_anywhere(f);
	struct front_seed *seed;

	f->dir = petal_test_tmpdir();
	f->shared = mmap(NULL, sizeof(*f->shared), PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	f->counts = &f->shared->counts.gateway;
	seed = &f->shared->seed;
	seed->node = CALLED;
	seed->fds[FRONT_FD_RELAYED] = -1;
	strcpy(seed->dir, f->dir);
	snprintf(seed->keys.key, sizeof(seed->keys.key), "%s/key", f->dir);
	assert_ok(petal_seal_key_create(seed->keys.key));
	assert_ok(petal_seal_key_load(seed->keys.key, f->key));
	petal_seal_key_derive(f->key, FRONT_TOKEN_PURPOSE, f->key);
	f->pid = fork();
	if (f->pid == 0)
		be_front(f, fd);
	close(fd);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	kill(f->pid, SIGKILL);
	waitpid(f->pid, NULL, 0);
	munmap(f->shared, sizeof(*f->shared));
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

static struct petal_far_hello hello_of(const struct fixture *f, uint32_t to)
{
	struct petal_far_hello hello = {
		.magic = PETAL_FAR_MAGIC,
		.version = PETAL_FAR_VERSION,
		.ring = "ring",
	};

	petal_seal_token_make(f->key, f->shared->seed.cluster, CALLER, to,
			      petal_clock_realtime_ns(), hello.token);
	return hello;
}

static int call(const struct fixture *f, const void *bytes, size_t length)
{
	struct timeval limit = { .tv_sec = 20 };
	struct sockaddr_storage address;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_ok(petal_host_address(f->address, &address));
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	assert_int_equal(connect(fd, (struct sockaddr *)&address,
				 sizeof(struct sockaddr_in)),
			 0);
	assert_int_equal(send(fd, bytes, length, MSG_NOSIGNAL), length);
	return fd;
}

/* What comes back before the end: nothing, or the right answer. */
static bool is_admitted(const struct fixture *f,
			const struct petal_far_hello *hello, size_t length)
{
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];
	int fd = call(f, hello, length);
	ssize_t n;

	if (length < sizeof(*hello))
		shutdown(fd, SHUT_WR);
	n = recv(fd, answer, sizeof(answer), MSG_WAITALL);
	close(fd);
	if (n != sizeof(answer))
		return false;
	assert_ok(petal_seal_answer_check(f->key, f->shared->seed.cluster,
					  CALLED, hello->token, answer));
	return true;
}

static void hello__only_a_fresh_token_for_this_node_gets_in(void **state)
{
	struct fixture *f = *state;
	struct petal_far_hello hello = hello_of(f, CALLED);
	struct petal_far_hello other = hello_of(f, CALLED + 10);

	assert_true(is_admitted(f, &hello, sizeof(hello)));
	assert_false(is_admitted(f, &hello, sizeof(hello)));
	assert_false(is_admitted(f, &other, sizeof(other)));
	hello = hello_of(f, CALLED);
	hello.token[20] ^= 1;
	assert_false(is_admitted(f, &hello, sizeof(hello)));
	hello = hello_of(f, CALLED);
	/* Who has a token and is of another version is greeted, and told so. */
	hello.version++;
	assert_true(is_admitted(f, &hello, sizeof(hello)));
	hello = hello_of(f, CALLED);
	memset(hello.ring, 'r', sizeof(hello.ring));
	assert_false(is_admitted(f, &hello, sizeof(hello)));
	hello = hello_of(f, CALLED);
	assert_false(is_admitted(f, &hello, sizeof(hello) - 1));
	assert_int_equal(counted(&f->counts->admitted), 2);
	assert_int_equal(counted(&f->counts->refused), 6);
}

static void client__is_told_that_no_petald_runs(void **state)
{
	struct fixture *f = *state;
	struct petal_far_hello hello = hello_of(f, CALLED);
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];
	struct petal_far_answer refusal;
	struct petal_far_frame frame;
	struct petal_far_line line;
	int fd = call(f, &hello, sizeof(hello));

	assert_int_equal(recv(fd, answer, sizeof(answer), MSG_WAITALL),
			 sizeof(answer));
	petal_far_line_init(&line, fd, PETAL_FAR_MORE_BYTES);
	assert_ok(
		petal_far_line_wait(&line, petal_clock_now_ns() + PETAL_S(20)));
	assert_ok(receive(&line, &frame));
	assert_int_equal(frame.type, PETAL_FAR_ANSWER);
	memcpy(&refusal, frame.body, sizeof(refusal));
	assert_outcome(refusal.status, -ENOENT);
	petal_far_line_fini(&line);
}

static void strangers__the_oldest_makes_room_for_the_newest(void **state)
{
	struct fixture *f = *state;
	struct petal_far_hello hello = hello_of(f, CALLED);
	int fds[FRONT_RELEASED_STRANGERS + 1];
	char byte;

	for (unsigned i = 0; i < FRONT_RELEASED_STRANGERS + 1; i++)
		fds[i] = call(f, &hello, sizeof(hello.magic));
	assert_int_equal(recv(fds[0], &byte, 1, 0), 0);
	assert_true(is_admitted(f, &hello, sizeof(hello)));
	/* And all others have their time. */
	for (unsigned i = 1; i < FRONT_RELEASED_STRANGERS + 1; i++)
		assert_int_equal(recv(fds[i], &byte, 1, 0), 0);
	assert_true(counted(&f->counts->silent) >= FRONT_RELEASED_STRANGERS);
	for (unsigned i = 0; i < FRONT_RELEASED_STRANGERS + 1; i++)
		close(fds[i]);
}

static void health_check__is_no_wrong_token(void **state)
{
	struct fixture *f = *state;
	struct petal_far_hello hello = hello_of(f, CALLED);

	assert_false(is_admitted(f, &hello, 0));
	assert_int_equal(counted(&f->counts->silent), 1);
	assert_int_equal(counted(&f->counts->refused), 0);
}

/* The test is the petald, and sees each caller's thread ask for its ring. */
static void crowd__is_served_by_one_process(void **state)
{
	struct fixture *f = *state;
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	int callers[CROWD], threads[CROWD];

	snprintf(address.sun_path, sizeof(address.sun_path), "%s/petald.sock",
		 f->dir);
	assert_ok(bind(fd, (struct sockaddr *)&address, sizeof(address)));
	assert_ok(listen(fd, CROWD));
	for (unsigned i = 0; i < CROWD; i++) {
		struct petal_far_hello hello = hello_of(f, CALLED);
		socklen_t size = sizeof(struct ucred);
		struct ucred asker;

		callers[i] = call(f, &hello, sizeof(hello));
		threads[i] = accept4(fd, NULL, NULL, SOCK_CLOEXEC);
		assert_ok(getsockopt(threads[i], SOL_SOCKET, SO_PEERCRED,
				     &asker, &size));
		assert_int_equal(asker.pid, f->pid);
	}
	for (unsigned i = 0; i < CROWD; i++) {
		close(threads[i]);
		close(callers[i]);
	}
	close(fd);
	while (counted(&f->counts->open) != 0)
		poll(NULL, 0, 1);
	assert_int_equal(counted(&f->counts->full), 0);
}

/* The client. */

struct client {
	struct petal_node node;
	struct petal_ring ring;
	int listen_fd;
	uint64_t unasked_bytes;
	int moved_fd;                /* the ring's, when it is open */
	struct petal_far_line there; /* the other side, ours */
};

static const uint8_t greeting[PETAL_SEAL_ANSWER_BYTES];

/* Plays the front until the ring is open. */
static void *let_in(void *self)
{
	struct client *c = self;
	struct petal_far_answer answer = { 0 };
	struct petal_far_opened opened = {
		.unasked_bytes = c->unasked_bytes,
		.length_max = 1u << 18,
		.geometry = { .ring = 1,
			      .data_bytes = 1u << 20,
			      .epoch = 1,
			      .queue_count = 1,
			      .queues = { { .name = "q",
					    .slot_count = 64,
					    .id = 1,
					    .lease_ns = PETAL_S(60) } } },
	};
	struct petal_far_hello hello;
	int fd = accept(c->listen_fd, NULL, NULL);

	if (recv(fd, &hello, sizeof(hello), MSG_WAITALL) == sizeof(hello) &&
	    send(fd, greeting, sizeof(greeting), 0) == sizeof(greeting)) {
		petal_far_line_init(&c->there, fd, LENGTH_MAX);
		petal_far_line_send(
			&c->there, PETAL_FAR_ANSWER,
			(struct iovec[]){ { &answer, sizeof(answer) },
					  { &opened, sizeof(opened) } },
			2);
	}
	return NULL;
}

static void open_client(struct client *c, uint64_t unasked_bytes)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	socklen_t size = sizeof(address);
	char token[2 * PETAL_SEAL_TOKEN_BYTES + 1] = { 0 };
	char answer[2 * sizeof(greeting) + 1] = { 0 };
	char text[64];
	pthread_t thread;
	json_t *way;

	*c = (struct client){ .unasked_bytes = unasked_bytes,
			      .moved_fd = eventfd(0, EFD_CLOEXEC) };
	c->ring = (struct petal_ring){ .node = &c->node, .name = "ring" };
	c->listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(bind(c->listen_fd, (struct sockaddr *)&address, size),
			 0);
	assert_int_equal(listen(c->listen_fd, 1), 0);
	getsockname(c->listen_fd, (struct sockaddr *)&address, &size);
	snprintf(text, sizeof(text), "127.0.0.1:%u", ntohs(address.sin_port));
	memset(token, '0', sizeof(token) - 1);
	memset(answer, '0', sizeof(answer) - 1);
	way = json_pack("{s:s, s:i, s:s, s:s}", "address", text, "dial_ms",
			1000, "token", token, "answer", answer);
	assert_int_equal(pthread_create(&thread, NULL, let_in, c), 0);
	assert_ok(petal_far_open(&c->ring, way, c->moved_fd, -1));
	pthread_join(thread, NULL);
	json_decref(way);
}

static void close_client(struct client *c)
{
	petal_far_line_fini(&c->there);
	petal_ring_close(&c->ring);
	close(c->listen_fd);
}

/* Does as the petald of this host. */
static void say_moved(int moved_fd)
{
	assert_ok(eventfd_write(moved_fd, 1));
}

/* A full queue of those who want in: no answer comes, and no refusal. */
static void open__a_call_is_given_up_when_the_node_says(void **state)
{
	const uint64_t dial_ns = PETAL_MS(1200);
	struct sockaddr_in address = { .sin_family = AF_INET };
	socklen_t size = sizeof(address);
	struct petal_node node;
	struct petal_ring ring = { .node = &node };
	int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int first = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int moved_fd = eventfd(0, EFD_CLOEXEC);
	uint64_t begun_ns;
	char text[64];
	json_t *way;

	(void)state;
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(bind(listener, (struct sockaddr *)&address, size), 0);
	assert_int_equal(listen(listener, 0), 0);
	getsockname(listener, (struct sockaddr *)&address, &size);
	assert_int_equal(connect(first, (struct sockaddr *)&address, size), 0);
	snprintf(text, sizeof(text), "127.0.0.1:%u", ntohs(address.sin_port));
	way = json_pack("{s:s, s:I}", "address", text, "dial_ms",
			(json_int_t)(dial_ns / PETAL_MS(1)));
	begun_ns = petal_clock_now_ns();
	assert_outcome(petal_far_open(&ring, way, -1, -1), -EAGAIN);
	assert_true(petal_clock_now_ns() - begun_ns >= dial_ns);
	json_object_set_new(way, "dial_ms", json_integer(0));
	assert_outcome(petal_far_open(&ring, way, -1, -1), -PETAL_ECORRUPT);
	json_object_set_new(way, "dial_ms",
			    json_integer(PETAL_CONFIG_DIAL_MS_MAX));
	begun_ns = petal_clock_now_ns();
	say_moved(moved_fd);
	assert_outcome(petal_far_open(&ring, way, moved_fd, -1), -EAGAIN);
	assert_true(petal_clock_now_ns() - begun_ns <
		    PETAL_MS((uint64_t)PETAL_CONFIG_DIAL_MS_MAX));
	json_decref(way);
	close(moved_fd);
	close(first);
	close(listener);
}

static void put__whose_answer_is_lost_may_be_in_the_ring(void **state)
{
	const struct petal_message input = { .queue = 1 };
	struct petal_ring_ticket ticket;
	struct client c;

	(void)state;
	open_client(&c, 0);
	/* It still reads. */
	shutdown(c.there.fd, SHUT_WR);
	assert_ok(petal_ring_pass(&c.ring, &input, 1, NULL, 0, 0, &ticket));
	assert_int_equal(ticket.sequence, 1);
	assert_outcome(petal_ring_wait(&c.ring, &ticket, PETAL_LEVEL_MEM2,
				       PETAL_CLOCK_NEVER, NULL),
		       -PETAL_EUNKNOWN);
	/* And this one is not. */
	assert_outcome(petal_ring_publish(&c.ring, 1, "", 0, &ticket),
		       -PETAL_EUNKNOWN);
	close_client(&c);
}

struct told {
	struct petal_far_head head;
	struct petal_far_news news;
	int64_t lsn;
};

static struct told tell_of(uint64_t sequence)
{
	struct told told = {
		.head = { PETAL_FAR_NEWS, sizeof(told) - sizeof(told.head) },
		.news = { .accepted = sequence },
		.lsn = (int64_t)sequence,
	};

	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++)
		told.news.reached[i] = sequence;
	return told;
}

static void signal__tells_of_what_came_with_other_news(void **state)
{
	const struct told both[] = { tell_of(1), tell_of(2) };
	struct petal_ring_ticket first, second;
	struct pollfd done = { .events = POLLIN };
	struct client c;

	(void)state;
	open_client(&c, 1u << 16);
	assert_ok(petal_ring_publish(&c.ring, 1, "", 0, &first));
	assert_ok(petal_ring_publish(&c.ring, 1, "", 0, &second));
	assert_int_equal(send(c.there.fd, both, sizeof(both), 0), sizeof(both));
	assert_ok(petal_ring_wait(&c.ring, &first, PETAL_LEVEL_MEM2,
				  PETAL_CLOCK_NEVER, NULL));
	petal_ring_signal(&c.ring, &second, PETAL_LEVEL_MEM2);
	done.fd = petal_ring_completion_fd(&c.ring);
	assert_int_equal(poll(&done, 1, 5000), 1);
	assert_ok(petal_ring_wait(&c.ring, &second, PETAL_LEVEL_MEM2, 0, NULL));
	close_client(&c);
}

/* The other side is silent, and the petald of this host says who leads the ring. */
static void moved__ring_is_lost_to_whoever_waits_or_looks(void **state)
{
	const struct told first = tell_of(1);
	struct pollfd done = { .events = POLLIN };
	struct petal_ring_ticket tickets[2];
	struct client waits, looks, sleeps;

	(void)state;
	open_client(&waits, 1u << 16);
	open_client(&looks, 1u << 16);
	open_client(&sleeps, 1u << 16);
	for (unsigned i = 0; i < 2; i++)
		assert_ok(
			petal_ring_publish(&waits.ring, 1, "", 0, &tickets[i]));
	assert_int_equal(send(waits.there.fd, &first, sizeof(first), 0),
			 sizeof(first));
	say_moved(waits.moved_fd);
	/* News that were heard before count. */
	assert_ok(petal_ring_wait(&waits.ring, &tickets[0], PETAL_LEVEL_MEM2,
				  PETAL_CLOCK_NEVER, NULL));
	assert_outcome(petal_ring_wait(&waits.ring, &tickets[1],
				       PETAL_LEVEL_MEM2, 0, NULL),
		       -PETAL_EUNKNOWN);

	assert_ok(petal_ring_look(&looks.ring));
	say_moved(looks.moved_fd);
	assert_outcome(petal_ring_look(&looks.ring), -PETAL_EUNKNOWN);

	assert_ok(petal_ring_publish(&sleeps.ring, 1, "", 0, &tickets[0]));
	petal_ring_signal(&sleeps.ring, &tickets[0], PETAL_LEVEL_MEM2);
	done.fd = petal_ring_completion_fd(&sleeps.ring);
	assert_int_equal(poll(&done, 1, 0), 0);
	say_moved(sleeps.moved_fd);
	assert_int_equal(poll(&done, 1, 5000), 1);
	assert_outcome(petal_ring_wait(&sleeps.ring, &tickets[0],
				       PETAL_LEVEL_MEM2, 0, NULL),
		       -PETAL_EUNKNOWN);
	close_client(&waits);
	close_client(&looks);
	close_client(&sleeps);
}

struct willing {
	struct client client;
	_Atomic unsigned asked; /* how often for something */
};

/* A front of a ring where all that is asked for is there. */
static void *do_all(void *self)
{
	const struct {
		struct petal_far_head head;
		struct petal_far_answer answer;
		struct petal_message message;
	} taken = { { PETAL_FAR_ANSWER, sizeof(taken) - sizeof(taken.head) },
		    { 0 },
		    { .queue = 1, .lsn = 7 } };
	const struct petal_far_answer done = { 0 };
	struct willing *w = self;
	struct petal_far_line *line = &w->client.there;
	struct petal_far_frame frame = { 0 };
	struct told told = { 0 };

	while (frame.type != PETAL_FAR_CLOSE && receive(line, &frame) == 0) {
		struct iovec answer = { (void *)&done, sizeof(done) };
		struct iovec news = { &told.news, sizeof(told.news) };
		struct petal_far_put put;

		/* Whether we are there, perhaps, once a second. */
		if (frame.type == PETAL_FAR_LEVEL) {
			petal_far_line_send(line, PETAL_FAR_NEWS, &news, 1);
			continue;
		}
		w->asked++;
		if (frame.type == PETAL_FAR_TAKE)
			send(line->fd, &taken, sizeof(taken), 0);
		if (frame.type == PETAL_FAR_CLOSE ||
		    frame.type == PETAL_FAR_PASS)
			petal_far_line_send(line, PETAL_FAR_ANSWER, &answer, 1);
		if (frame.type != PETAL_FAR_PUBLISH &&
		    frame.type != PETAL_FAR_PASS)
			continue;
		memcpy(&put, frame.body, sizeof(put));
		told = tell_of(put.sequence);
		send(line->fd, &told, sizeof(told), 0);
	}
	return NULL;
}

static void call__is_one_round_trip(void **state)
{
	const struct petal_output output = { .queue = 1, .bytes = "" };
	const uint64_t until_ns = petal_clock_now_ns() + PETAL_S(20);
	struct willing w = { 0 };
	struct petal_ring *ring = &w.client.ring;
	struct petal_message message;
	pthread_t thread;

	(void)state;
	open_client(&w.client, 1u << 16);
	assert_int_equal(pthread_create(&thread, NULL, do_all, &w), 0);
	assert_ok(petal_ring_send(ring, 1, "", 0, PETAL_LEVEL_MEM2, until_ns,
				  NULL));
	assert_int_equal(w.asked, 1);
	assert_ok(petal_ring_take(ring, 1, until_ns, &message));
	assert_int_equal(w.asked, 2);
	assert_ok(petal_ring_forward(ring, &message, 1, &output, 1,
				     PETAL_LEVEL_MEM2, until_ns));
	assert_int_equal(w.asked, 3);
	petal_ring_close(ring);
	pthread_join(thread, NULL);
	petal_far_line_fini(&w.client.there);
	close(w.client.listen_fd);
}

/* A message, in pieces, over longer than a silence may last. */
static void *send_slowly(void *self)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(900));
	struct client *c = self;
	struct {
		struct petal_far_head head;
		struct petal_far_answer answer;
		struct petal_message message;
	} frame = {
		.head = { PETAL_FAR_ANSWER,
			  sizeof(frame) - sizeof(frame.head) },
		.message = { .queue = 1, .lsn = 7 },
	};
	const uint8_t *at = (const uint8_t *)&frame;
	size_t piece = sizeof(frame) / 8;

	static_assert(sizeof(frame) % 8 == 0, "no padding");
	for (unsigned i = 0; i < 8; i++, at += piece) {
		nanosleep(&pause, NULL);
		if (send(c->there.fd, at, piece, MSG_NOSIGNAL) < 0)
			break;
	}
	return NULL;
}

static void *take_for_ever(void *self)
{
	struct client *c = self;
	struct petal_message message;
	int err = petal_ring_take(&c->ring, 1, PETAL_CLOCK_NEVER, &message);

	return (void *)(intptr_t)err;
}

/* Its kernel answers all the same. */
static void side__that_is_silent_is_lost_and_a_slow_one_is_not(void **state)
{
	struct client slow, looked_at, asked;
	struct petal_message message = { 0 };
	struct petal_ring_ticket ticket;
	pthread_t sender, taker;
	void *taken;

	(void)state;
	open_client(&slow, 0);
	open_client(&looked_at, 1u << 16);
	open_client(&asked, 0);
	assert_int_equal(pthread_create(&taker, NULL, take_for_ever, &asked),
			 0);
	assert_int_equal(pthread_create(&sender, NULL, send_slowly, &slow), 0);
	assert_ok(petal_ring_publish(&looked_at.ring, 1, "", 0, &ticket));
	assert_outcome(petal_ring_wait(&looked_at.ring, &ticket,
				       PETAL_LEVEL_MEM2, 0, NULL),
		       -ETIMEDOUT);
	assert_ok(petal_ring_look(&looked_at.ring));
	assert_ok(petal_ring_take(&slow.ring, 1, 0, &message));
	assert_int_equal(message.lsn, 7);
	assert_outcome(petal_ring_look(&looked_at.ring), -PETAL_EUNKNOWN);
	pthread_join(sender, NULL);
	pthread_join(taker, &taken);
	assert_outcome((int)(intptr_t)taken, -PETAL_EUNKNOWN);
	close_client(&slow);
	close_client(&looked_at);
	close_client(&asked);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	struct CMUnitTest tests[] = {
		cmocka_unit_test(frames__come_whole_aligned_and_in_order),
		cmocka_unit_test(
			frame__longer_than_allowed_is_refused_before_it_comes),
		cmocka_unit_test(
			frame__cut_in_the_middle_is_an_end_and_no_frame),
		TEST(hello__only_a_fresh_token_for_this_node_gets_in),
		TEST(client__is_told_that_no_petald_runs),
		TEST(strangers__the_oldest_makes_room_for_the_newest),
		TEST(health_check__is_no_wrong_token),
		TEST(crowd__is_served_by_one_process),
		cmocka_unit_test(open__a_call_is_given_up_when_the_node_says),
		cmocka_unit_test(put__whose_answer_is_lost_may_be_in_the_ring),
		cmocka_unit_test(signal__tells_of_what_came_with_other_news),
		cmocka_unit_test(moved__ring_is_lost_to_whoever_waits_or_looks),
		cmocka_unit_test(call__is_one_round_trip),
		cmocka_unit_test(
			side__that_is_silent_is_lost_and_a_slow_one_is_not),
	};

	petal_test_split(tests, 3);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

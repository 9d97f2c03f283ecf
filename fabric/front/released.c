/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/released.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/front/front.h"
#include "fabric/front/visit.h"
#include "fabric/net/psk.h"
#include "fabric/ring/remote_line.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/packet.h"

#define STACK_BYTES (512u << 10)

/* A stranger until its token is checked, and then a guest with a thread. */
struct caller {
	struct front_released *released;
	TAILQ_ENTRY(caller) link;
	struct front_watch watch;
	struct front_timer timer;
	int fd;
	uint32_t got;
	struct petal_far_hello hello;
	struct petal_keyring_pin pin;   /* the public key of its node */
	uint8_t key[TLS_PSK_KEY_BYTES]; /* if it asks for TLS */
	pthread_t thread;
};

struct front_released {
	struct front *front;
	const struct front_seed *seed;
	struct front_gateway_counts *counts;
	TAILQ_HEAD(, caller) strangers, guests; /* the oldest first */
	unsigned stranger_count;
	int ends[2]; /* a pipe: each thread writes its caller's address when it ends */
	struct front_watch ended, relayed;
	struct petal_keyring keyring;
	struct petal_seal_clock clock;
	struct petal_seal_replay replay;
};

static void count(struct petal_u64 *counter)
{
	petal_add(counter, 1, PETAL_RELAXED);
}

static void close_caller(struct caller *caller)
{
	close(caller->fd);
	explicit_bzero(caller->key, sizeof(caller->key));
	free(caller);
}

/* Guests. */

static void *serve_guest(void *arg)
{
	struct caller *guest = arg;
	const struct front_released *released = guest->released;

	if (front_visit(guest->fd, released->seed->dir, guest->hello.ring,
			guest->hello.asks_tls ? guest->key : NULL) ==
	    -PETAL_ECORRUPT)
		count(&released->counts->broken);
	while (write(released->ends[1], &arg, sizeof(arg)) < 0 &&
	       errno == EINTR)
		;
	return NULL;
}

static void on_ended(struct front_watch *watch, uint32_t events)
{
	struct front_released *released =
		FRONT_OF(watch, struct front_released, ended);
	struct caller *guest;
	void *address;

	(void)events;
	if (read(watch->net.fd, &address, sizeof(address)) != sizeof(address))
		return;
	guest = address;
	pthread_join(guest->thread, NULL);
	TAILQ_REMOVE(&released->guests, guest, link);
	petal_add(&released->counts->open, UINT64_MAX, PETAL_RELAXED);
	close_caller(guest);
}

static bool start_guest(struct front_released *released, struct caller *guest)
{
	pthread_attr_t attributes;
	int err;

	pthread_attr_init(&attributes);
	pthread_attr_setstacksize(&attributes, STACK_BYTES);
	err = pthread_create(&guest->thread, &attributes, serve_guest, guest);
	pthread_attr_destroy(&attributes);
	if (err != 0)
		return false;
	count(&released->counts->open);
	TAILQ_INSERT_TAIL(&released->guests, guest, link);
	return true;
}

void front_released_follow(struct front_released *released)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	struct caller *guest;

	petal_keyring_follow(&released->keyring, error);
	TAILQ_FOREACH(guest, &released->guests, link)
	{
		if (petal_keyring_has_lost(&released->keyring, &guest->pin))
			shutdown(guest->fd, SHUT_RDWR);
	}
}

/* Strangers. */

static void end_wait(struct caller *stranger)
{
	struct front_released *released = stranger->released;

	front_unwatch(released->front, &stranger->watch);
	front_timer(released->front, &stranger->timer, PETAL_CLOCK_NEVER);
	TAILQ_REMOVE(&released->strangers, stranger, link);
	released->stranger_count--;
}

static void send_away(struct caller *stranger, struct petal_u64 *counter)
{
	count(counter);
	end_wait(stranger);
	close_caller(stranger);
}

/* Return: 0; -EAGAIN if the token is valid, but may have been used; or -PETAL_EAUTH. */
static int judge(struct front_released *released, struct caller *stranger)
{
	const struct petal_far_hello *hello = &stranger->hello;
	struct petal_seal_now now = petal_seal_clock_now(
		&released->clock, petal_clock_realtime_ns(),
		petal_clock_now_ns());
	uint32_t node;
	int err;

	if (hello->magic != PETAL_FAR_MAGIC || hello->asks_tls > 1 ||
	    memchr(hello->ring, 0, sizeof(hello->ring)) == NULL)
		return -PETAL_EAUTH;
	err = petal_keyring_token_check(&released->keyring,
					released->seed->cluster, hello->token,
					&now, &released->replay, &node);
	if (err < 0)
		return err == -EAGAIN ? err : -PETAL_EAUTH;
	stranger->pin = petal_keyring_pin(&released->keyring, node);
	if (hello->asks_tls)
		keyring_psk(&released->keyring, released->seed->cluster,
			    released->seed->node, hello->token, stranger->key);
	return 0;
}

/* Sends the answer to the token. A new socket has room for it, and for a refusal. */
static bool greet(const struct front_released *released,
		  const struct caller *caller)
{
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];

	petal_keyring_answer_make(&released->keyring, released->seed->cluster,
				  released->seed->node, caller->hello.token,
				  answer);
	return send(caller->fd, answer, sizeof(answer),
		    MSG_NOSIGNAL | MSG_DONTWAIT) == sizeof(answer);
}

static void turn_away(int fd, int status, const char *why)
{
	struct petal_far_answer answer = { .status = status };
	struct petal_far_line line = { .fd = fd, .moved_fd = -1 };

	petal_far_line_send(&line, PETAL_FAR_ANSWER,
			    (struct iovec[]){ { &answer, sizeof(answer) },
					      { (void *)why, strlen(why) } },
			    2);
}

/* Answers a caller with a valid token. Returns whether a thread serves it now. */
static bool admit(struct front_released *released, struct caller *caller,
		  int judged)
{
	struct front_gateway_counts *counts = released->counts;
	char why[160];

	count(&counts->admitted);
	if (!greet(released, caller))
		return false;
	if (caller->hello.version != PETAL_FAR_VERSION) {
		count(&counts->refused);
		turn_away(caller->fd, -PETAL_EVERSION,
			  "the petald of the ring's primary has another "
			  "version than this program");
	} else if (!caller->hello.asks_tls &&
		   released->keyring.encrypt == PETAL_ENCRYPT_YES) {
		count(&counts->refused);
		turn_away(
			caller->fd, -EACCES,
			"the ring's primary refuses plaintext: expected 'encrypt' at this node, "
			"and a program with the library of 0.5.0 or later");
	} else if (judged < 0) {
		count(&counts->busy);
		snprintf(
			why, sizeof(why),
			"the ring's primary, node %u, has had too many new "
			"programs of other hosts: it admits %u in half a minute",
			released->seed->node, PETAL_SEAL_REPLAY_MAX);
		turn_away(caller->fd, judged, why);
	} else if (start_guest(released, caller)) {
		return true;
	} else {
		count(&counts->full);
		turn_away(caller->fd, -EUSERS,
			  "the front of the ring's primary cannot start "
			  "another thread");
	}
	return false;
}

/* @is_late: the stranger has had its time. */
static void hear(struct caller *stranger, bool is_late)
{
	struct front_released *released = stranger->released;
	const size_t whole = sizeof(stranger->hello);
	ssize_t n = recv(stranger->fd,
			 (uint8_t *)&stranger->hello + stranger->got,
			 whole - stranger->got, MSG_DONTWAIT);
	bool is_open = n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
	int err;

	stranger->got += n > 0 ? (uint32_t)n : 0;
	if (stranger->got < whole && is_open && !is_late)
		return;
	if (stranger->got < whole && (is_open || stranger->got == 0)) {
		send_away(stranger, &released->counts->silent);
		return;
	}
	err = stranger->got < whole ? -PETAL_EAUTH : judge(released, stranger);
	if (err == -PETAL_EAUTH) {
		send_away(stranger, &released->counts->refused);
		return;
	}
	end_wait(stranger);
	if (!admit(released, stranger, err))
		close_caller(stranger);
}

static void on_bytes(struct front_watch *watch, uint32_t events)
{
	(void)events;
	hear(FRONT_OF(watch, struct caller, watch), false);
}

static void on_late(struct front_timer *timer)
{
	hear(FRONT_OF(timer, struct caller, timer), true);
}

static void adopt(void *context, int fd, bool is_loopback)
{
	struct front_released *released = context;
	struct caller *stranger = calloc(1, sizeof(*stranger));

	(void)is_loopback;
	if (stranger == NULL ||
	    front_watch(released->front, &stranger->watch, fd, EPOLLIN) < 0) {
		count(&released->counts->full);
		free(stranger);
		close(fd);
		return;
	}
	if (released->stranger_count == FRONT_RELEASED_STRANGERS)
		hear(TAILQ_FIRST(&released->strangers), true);
	stranger->released = released;
	stranger->fd = fd;
	stranger->watch.ready = on_bytes;
	stranger->timer.fire = on_late;
	front_timer(released->front, &stranger->timer,
		    front_now_ns(released->front) + FRONT_RELEASED_STRANGER_NS);
	TAILQ_INSERT_TAIL(&released->strangers, stranger, link);
	released->stranger_count++;
	hear(stranger, false);
}

/* A caller from the relay needs a token like any other. */
static void on_relayed(struct front_watch *watch, uint32_t events)
{
	char byte;
	int fd;

	(void)events;
	petal_packet_receive(watch->net.fd, &byte, sizeof(byte), &fd, 1,
			     MSG_DONTWAIT);
	if (fd >= 0)
		front_admit(
			FRONT_OF(watch, struct front_released, relayed)->front,
			fd, false);
}

int front_released_open(struct front *front, const struct front_seed *seed,
			struct front_gateway_counts *counts,
			struct front_released **ret_released)
{
	struct front_released *released = calloc(1, sizeof(*released));
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err;

	if (released == NULL)
		return -ENOMEM;
	released->front = front;
	released->seed = seed;
	released->counts = counts;
	released->ends[0] = released->ends[1] = -1;
	released->ended.ready = on_ended;
	released->relayed.ready = on_relayed;
	TAILQ_INIT(&released->strangers);
	TAILQ_INIT(&released->guests);
	err = petal_keyring_load(&released->keyring, &seed->keys, seed->node,
				 seed->dir, error);
	if (err == 0 && pipe2(released->ends, O_CLOEXEC) < 0)
		err = -errno;
	if (err == 0)
		err = front_watch(front, &released->ended, released->ends[0],
				  EPOLLIN);
	if (err == 0 && seed->fds[FRONT_FD_RELAYED] >= 0)
		err = front_watch(front, &released->relayed,
				  seed->fds[FRONT_FD_RELAYED], EPOLLIN);
	if (err < 0) {
		front_released_close(released);
		return err;
	}
	petal_keyring_narrow(&released->keyring, FRONT_TOKEN_PURPOSE);
	petal_seal_clock_open(&released->clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
	front_serve(front, FRONT_RELEASED, adopt, released);
	*ret_released = released;
	return 0;
}

void front_released_close(struct front_released *released)
{
	struct caller *guest;

	if (released == NULL)
		return;
	front_serve(released->front, FRONT_RELEASED, NULL, NULL);
	while (!TAILQ_EMPTY(&released->strangers))
		send_away(TAILQ_FIRST(&released->strangers),
			  &released->counts->silent);
	TAILQ_FOREACH(guest, &released->guests, link)
	shutdown(guest->fd, SHUT_RDWR);
	while (!TAILQ_EMPTY(&released->guests))
		on_ended(&released->ended, EPOLLIN);
	front_unwatch(released->front, &released->ended);
	front_unwatch(released->front, &released->relayed);
	petal_packet_close(released->ends, 2);
	petal_keyring_fini(&released->keyring);
	free(released);
}

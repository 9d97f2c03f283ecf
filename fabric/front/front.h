/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_FRONT_H
#define PETAL_FABRIC_FRONT_FRONT_H

#include <stddef.h>

#include "fabric/net/events.h"

/**
 * DOC: front - the process that serves all programs of other hosts
 *
 *    one port --> the first bytes --+--> native.c ---------+-> a petal_client for each ring in use
 *                 (front.c)         +--> http.c --+-> SQS -+   (rings.c)
 *                                                 +-> actors.c --> a petal_durable (caller.c)
 *
 * The front has one thread and one loop (loop.c), and nothing in it blocks. A round of the loop
 * calls the ready watches, then the due timers, and then the tasks. Tasks let the requests of one
 * round share a record of the ring, and their answers share a write.
 *
 * A watch, a timer or a task is a field of its user's struct: see FRONT_OF(). Set its function and
 * zero the rest. A callback may end and free any of them, also its own.
 */

#define FRONT_OF(pointer, type, field) \
	((type *)(void *)((char *)(pointer) - offsetof(type, field)))

struct front;
struct front_counts;
struct petal_client;
struct petal_client_call;

/* The loop: loop.c. */

struct front_watch {
	void (*ready)(struct front_watch *watch, uint32_t events);
	struct net_watch net;
};

struct front_timer {
	void (*fire)(struct front_timer *timer);
	struct net_timer net;
};

struct front_task {
	void (*run)(struct front_task *task);
	struct front_task *next, *previous;
};

/* Watches @fd for @events of epoll, or changes the events. Returns 0 or an error of the kernel. */
int front_watch(struct front *front, struct front_watch *watch, int fd,
		uint32_t events);
/* Call this before you close the descriptor. The watch need not be set. */
void front_unwatch(struct front *front, struct front_watch *watch);
/* Sets or moves a timer, which fires once. PETAL_CLOCK_NEVER stops it. */
void front_timer(struct front *front, struct front_timer *timer,
		 uint64_t at_ns);
/* Runs a task once, before the loop sleeps again. The task may already be due. */
void front_soon(struct front *front, struct front_task *task);
/* The task need not be due. */
void front_cancel(struct front_task *task);
/* The monotonic time when this round began. */
uint64_t front_now_ns(const struct front *front);

/* The rings: rings.c. Their clients share one loop, and so one connection to each other front. */

struct front_ring;

/*
 * Gets a counted reference to a ring, without waiting. The ring need not exist: its calls then end
 * with -ENOENT. With @name "", the client has no ring, and can only ask petald. A ring without
 * references, calls and leases is closed after some seconds.
 *
 * Return: 0, -EINVAL for a bad name, -ENOMEM, or an error of the kernel.
 */
int front_ring(struct front *front, const char *name,
	       struct front_ring **ret_ring);
void front_ring_drop(struct front_ring *ring);
/* For petal_client_queue(), _length_max() and _why(). Only the front steps this client. */
struct petal_client *front_ring_client(const struct front_ring *ring);
/*
 * As petal_client_start(); the step follows in this round. The call goes to the ring's primary,
 * wherever that is. Keep the reference until done() is called, which may drop it.
 */
int front_ring_start(struct front_ring *ring, struct petal_client_call *call);
void front_ring_cancel(struct front_ring *ring, struct petal_client_call *call);

/* The process and its port: front.c. */

/* The protocol that the first bytes of a connection show. */
enum front_speech {
	FRONT_NATIVE, /* the preamble of fabric/client/remote/frame.h */
	FRONT_HTTPS,  /* a handshake of TLS */
	FRONT_HTTP,   /* a method of HTTP, from any host */
	FRONT_SPEECHES,
};

/* How long a new connection may take for its first four bytes. */
#define FRONT_FIRST_NS UINT64_C(2000000000)

/*
 * Takes over a connection. @fd does not block, has TCP_NODELAY, and still has all its bytes.
 * @is_loopback: the other end is on this host.
 */
typedef void front_adopt(void *context, int fd, bool is_loopback);

/* @dir: the directory of this node's petald. Returns 0, or an error of the kernel. */
int front_open(const char *dir, struct front_counts *counts,
	       struct front **ret_front);
/* Close the users of the front first. Calls that are under way end with -ECANCELED. */
void front_close(struct front *front);
/* Names the function for one kind of connection. Other connections are closed. */
void front_serve(struct front *front, enum front_speech speech,
		 front_adopt *adopt, void *context);
/* Accepts the connections of a listening socket, which the front then owns. Call it once. */
int front_listen(struct front *front, int fd);
/* Takes over the connections that the relay passes in packets on @fd. */
int front_listen_relay(struct front *front, int fd);
/* Takes over a connection that came another way. */
void front_admit(struct front *front, int fd, bool is_loopback);
/* Runs the loop until front_stop(), and polls by fabric/log/poll.h. Returns 0 or -errno. */
int front_run(struct front *front, uint16_t poll_us);
void front_stop(struct front *front);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DOC: one end of a TCP connection that makes random calls
 *
 * Two processes draw the same steps from one seed. Each writes a log of the results that TCP
 * defines, so the logs do not depend on timing. An end fails at once if a result breaks a rule of
 * TCP. The program uses libc alone, and does not know whether a library is preloaded.
 *
 * A call is "seen" if it passes through libc's exported function, on the first descriptor of the
 * socket, in the first process. No step lets both ends make unseen calls on the same bytes, because
 * the library does not promise an order there. For the same reason, no unseen write can fall into a
 * take-back.
 */
#ifndef PETAL_TESTS_PROOFS_SOCKET_END_H
#define PETAL_TESTS_PROOFS_SOCKET_END_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

enum {
	PERIOD = 1000003,  /* bytes after which a stream repeats; a prime */
	LARGEST = 3 << 20, /* bytes of a message */
	BUFFERED =
		24 << 10, /* bytes that a writer can send while nobody reads */
	LOG_BYTES = 1 << 18,
};

/* The part of an end that its peer and its parent read. */
struct board {
	_Atomic uint32_t
		mark; /* the last point of the steps that the end has reached */
	_Atomic uint64_t
		offered; /* bytes written, with those of a call that still runs */
	_Atomic uint64_t written; /* bytes */
	_Atomic uint64_t read;    /* bytes */
	_Atomic uint64_t by_ring; /* bytes read that the kernel never received */
	_Atomic(const char *) call; /* the name of the latest call */
	_Atomic pid_t pid;
	_Atomic bool doomed; /* SIGKILL is part of the plan */
	_Atomic bool
		has_room; /* its send buffer takes all records of its threads */
	size_t log_bytes;
	char log[LOG_BYTES];
};

struct end {
	struct board *own, *peer;
	int side; /* 0 accepts, 1 connects */
	int fd, epoll_fd;
	uint32_t registered; /* the socket's events in epoll_fd */
	uint32_t mark;
	uint64_t plan; /* the random numbers that both ends draw */
	uint64_t dice; /* the random numbers of this end alone */
	uint64_t born_ms;
	bool nonblocking;
	bool no_delay;
	bool low_mark; /* net.ipv4.tcp_notsent_lowat is low */
	bool locks_memory;
	bool interrupted; /* signals arrive all the time */
	bool threaded;    /* another thread uses the socket */
};

/* All streams are cut from these bytes, which the file stream_fd holds, too. */
extern const unsigned char *stream;
extern int stream_fd;

/* pair.c */
uint32_t draw(uint64_t *state, uint32_t below);
__attribute__((format(printf, 2, 3))) void note(struct end *end,
						const char *format, ...);
__attribute__((format(printf, 2, 3), noreturn)) void
fail(struct end *end, const char *format, ...);
/* Notes a result, with the name of errno if it is negative. */
void note_result(struct end *end, const char *what, long result);
/* Both ends count the same marks. One end passes a mark, and the other one may await it. */
void pass_mark(struct end *end);
void await_mark(struct end *end);
void meet(struct end *end);
uint64_t now_ms(void);

/* calls.c. With "unseen", some of the calls may be unseen. */
void write_piece(struct end *end, size_t size, bool unseen);
void read_piece(struct end *end, size_t size, bool unseen);
/* Moves @size bytes by write() or read(). With @raw, the system call is unseen. */
void move_plainly(struct end *end, bool writer, size_t size, bool raw);
/* Makes one read, checks its bytes, and returns its result. */
ssize_t read_some(struct end *end, size_t size);
ssize_t write_some(struct end *end, size_t size, int flags);
long raw_call(long number, long a, long b, long c);
void set_nonblocking(struct end *end, bool on);
void register_events(struct end *end, uint32_t events);

/* steps.c */
void run_steps(struct end *end);

#endif

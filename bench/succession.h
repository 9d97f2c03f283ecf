/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_SUCCESSION_H
#define PETAL_BENCH_SUCCESSION_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/node.h"
#include "fabric/ring.h"

/**
 * DOC: succession - a producer and a taker of a ring whose primary is lost
 *
 *    killer   killed(at) ........................... await(): served, by whom
 *    producer send, send, UNKNOWN: find, ask what became of each, send on
 *                                                    ^ the first answer: served
 *    taker    take, acknowledge, UNKNOWN: find, take again
 *
 * Each record carries a number. The producer sends a number again only when the
 * ring says that the record is not in it. The taker counts each number, by the
 * lsn it came with: a message has one name for ever, (lsn, index), so a second
 * delivery is told from a second record. In the end nothing acknowledged may be
 * missing, nothing may be there twice, or out of order.
 *
 * What it remembers is a book, which can be a file. Then the process itself may be
 * killed at any instruction: the next one opens the book, and resolves what was
 * under way as after the loss of a primary.
 *
 * Threads: its caller is one; the producer and the taker are its own.
 */

#define PETAL_SUCCESSION_DIRS 9
#define PETAL_SUCCESSION_KILLS 10000u
#define PETAL_SUCCESSION_WINDOW 64u
#define PETAL_SUCCESSION_BYTES 256u
#define PETAL_SUCCESSION_NUMBERS (UINT64_C(1) << 26)

struct petal_succession_sent {
	uint64_t session;
	struct petal_ring_ticket ticket;
};

/**
 * struct petal_succession_counts - what has come of it
 * @degraded: acknowledged by two members, where three were waited for
 * @unknown: records under way when a primary was lost
 * @found: of those, in the ring all the same
 * @again: of those, sent once more
 * @twice: numbers of which there are two records
 * @comes_again: deliveries of what had been delivered
 * @opened: how often the book was opened
 */
struct petal_succession_counts {
	uint64_t degraded;
	uint64_t unknown, found, again;
	uint64_t twice, comes_again;
	uint64_t opened;
};

/**
 * struct petal_succession_book - what is remembered of each number
 * @next: the next number; moves after what is noted of it, before it is sent
 * @first: the first that is not acknowledged: so many are
 */
struct petal_succession_book {
	_Atomic uint64_t next;
	_Atomic uint64_t first;
	struct petal_succession_sent window[PETAL_SUCCESSION_WINDOW];
	struct petal_succession_counts counts;
	uint64_t lsn_of[PETAL_SUCCESSION_NUMBERS]; /* 0: not seen */
};

/**
 * struct petal_succession_kill - a primary that was killed
 * @at_ns: when
 * @took_ns: from there to the next acknowledgement
 */
struct petal_succession_kill {
	uint64_t at_ns;
	uint64_t took_ns;
};

/**
 * struct petal_succession - the caller's memory; all fields are for reading
 * @book: until close
 * @counts: after close, as are the next four
 * @acknowledged: records that reached their level
 * @missing: acknowledged, and never taken
 * @misplaced: taken in another order than sent
 * @unsent: numbers that were taken, and that the ring does not have
 * @unasked: primaries that were lost without killed()
 * @kills: what killed() told, and what came of it
 * @killed: how many were told
 * @served: how many have been followed
 * @node: who is the primary since
 */
struct petal_succession {
	const char *dirs[PETAL_SUCCESSION_DIRS];
	unsigned dir_count;
	const char *name;
	enum petal_level level;
	bool tells;

	/* The producer's. */
	struct petal_node at;
	struct petal_ring ring;
	bool attached;
	unsigned unasked;

	struct petal_succession_book *book; /* window: the producer's */
	struct petal_succession_counts counts;
	uint64_t acknowledged, missing, misplaced, unsent;

	pthread_t producer, taker;
	_Atomic bool ending, sent_all;
	_Atomic int failed;
	_Atomic uint64_t taken; /* the number after the last one that was taken */
	_Atomic uint64_t backlog; /* see petal_succession_pace(); 0: any */
	/* The producer's rest after each window. The caller may set it. */
	_Atomic unsigned rest_us;

	/* Under the lock. */
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct petal_succession_kill kills[PETAL_SUCCESSION_KILLS];
	unsigned killed, served;
	uint32_t node;
	const char *what; /* failed */
};

/**
 * petal_succession_make() - make a ring with the one queue that is used here
 * @dir: of the petald that becomes its primary
 *
 * Return: 0, or what petal_node_attach() and petal_mem2_create() return.
 */
int petal_succession_make(const char *dir, const char *name);

/**
 * petal_succession_pace() - keep about @backlog records waiting in the ring
 * @backlog: 1 or more
 *
 * Without this call the producer is faster than the taker, and fills the ring.
 *
 * Return: whether so many wait now.
 */
bool petal_succession_pace(struct petal_succession *s, uint64_t backlog);

/** petal_succession_make_sized() - the same, with @bytes in place of 1 MiB */
int petal_succession_make_sized(const char *dir, const char *name,
				uint64_t bytes);

/**
 * petal_succession_open() - find the primary, and begin
 * @dirs: of all petald where it may be; the strings stay the caller's, and stay
 * @level: what is waited for
 * @tells: the caller will tell of each kill, at once or within a second
 * @book: a file, made if it is not there; NULL: it ends with the process
 *
 * Return: 0 or -errno.
 */
int petal_succession_open(struct petal_succession *s, const char *const *dirs,
			  unsigned dir_count, const char *name,
			  enum petal_level level, bool tells, const char *book);

/**
 * petal_succession_killed() - tell that the primary was killed
 * @at_ns: when, by petal_clock_now_ns(); up to a second may have passed
 */
void petal_succession_killed(struct petal_succession *s, uint64_t at_ns);

/**
 * petal_succession_await() - wait until all that was killed has been followed
 * @ret_took_ns: of the last one; may be NULL
 * @ret_node: who is the primary now
 *
 * Return: 0; -ETIMEDOUT; or why producer or taker ended.
 */
int petal_succession_await(struct petal_succession *s, uint64_t deadline_ns,
			   uint64_t *ret_took_ns, uint32_t *ret_node);

/**
 * petal_succession_close() - wait for what is under way, and judge
 *
 * Return: 0; -PETAL_EDATALOSS when something is missing, twice or out of
 * order; or why producer or taker ended.
 */
int petal_succession_close(struct petal_succession *s);

#endif

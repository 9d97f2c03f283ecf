/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_LETTER_H
#define PETAL_ACTORS_SCHED_LETTER_H

#include <assert.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/address.h"
#include "actors/sched/debts.h"
#include "actors/sched/tables/slab.h"
#include "shm/atomic.h"

/**
 * DOC: letter - a message between actors of one process, and its memory
 *
 *    byte 0                                   48
 *    +------+------+----------+---------------+---------------- --+
 *    | next | from | deadline | type, length  | the message       |   64 << n
 *    +------+------+----------+---------------+---------------- --+
 *
 * A message is written once, into its letter. Then only the owner of the letter
 * changes: the sender, the inbox, and the receiver, which may send the same
 * letter on. If a letter belongs to a trace (actors/trace.h), the trace follows
 * its message. So all other letters need no room for one.
 *
 * Letters of one size are kept in magazines of up to 64. A thread has two
 * magazines of each size. It exchanges full and empty ones with the pool, which
 * takes a lock once for each magazine. If the pool has no letters of a size,
 * each thread gives back what it has at hand. Otherwise a sleeping thread could
 * keep all of them.
 *
 * Memory of the pool stays in the pool (slab.h). So the head of a letter can be read after it was
 * given back, although it may have any bytes then.
 *
 * Each size has a quota of slabs, which grows and shrinks with its use, up to its share. The quotas
 * together fit into the pool. But the first slab of a size is never refused, because an actor may
 * need a short letter to get rid of a long one.
 *
 * Some letters may overdraw a quota, because they may be what frees the memory (debts.h).
 * While a size is overdrawn, its letters go straight back to the pool, and not to a shelf.
 * So no state can take over an overdrawn letter, and each one that is freed can be borrowed again.
 *
 * Always true: a message belongs to one actor at a time. An actor that has sent
 * a letter on, or is done with it, must not look at it any more. Under
 * AddressSanitizer such a look ends the process: see petal_letter_hide(). A
 * pool may be mapped twice, the second time read-only. Then no actor can write
 * to a message that it gets. tests/unit/actors/letter_test.c checks both
 * guards.
 *
 * Threads: a thread calls take and give with its own shelf. All threads share
 * the pool.
 *
 * Source: the magazines of Bonwick and Adams, USENIX 2001.
 */

#define PETAL_LETTER_BYTES_MIN PETAL_SLAB_BLOCK_BYTES_MIN
#define PETAL_LETTER_CLASSES PETAL_SLAB_SIZES
/* letters in a magazine; fewer if they are long */
#define PETAL_LETTER_MAGAZINE 64u

struct petal_letter {
	struct petal_letter *next;
	struct petal_address from;
	uint64_t deadline_ns; /* 0: none */
	/* number of a request, or of its answer; 0: neither */
	uint32_t request;
	uint16_t tries;
	uint16_t flags;
	uint32_t type;
	uint32_t length;          /* of the message, with its trace */
	uint32_t generation;      /* of the receiver */
	struct petal_u32 waiting; /* letters in the inbox when it came there */
	uint8_t bytes[];
};

/* The longest message in a letter of the smallest size. */
#define PETAL_LETTER_LENGTH_SHORT \
	(PETAL_LETTER_BYTES_MIN - (uint32_t)sizeof(struct petal_letter))
#define PETAL_LETTER_LENGTH_MAX                                   \
	((PETAL_LETTER_BYTES_MIN << (PETAL_LETTER_CLASSES - 1)) - \
	 (uint32_t)sizeof(struct petal_letter))

static_assert(sizeof(struct petal_letter) == 48, "a short one is one line");

enum petal_letter_flag {
	PETAL_LETTER_URGENT = 1, /* goes before others */
	PETAL_LETTER_ANSWER = 2, /* an answer to a request */
	/* an answer or timeout; its request is closed */
	PETAL_LETTER_CLOSED = 4,
	PETAL_LETTER_TRACED = 8,    /* ends in a struct petal_trace */
	PETAL_LETTER_PERSONAL = 16, /* not for successors of the receiver */
	/* Its "from" may not be its sender, whose number is in "tries": see origin_of(). */
	PETAL_LETTER_FORWARDED = 32,
	PETAL_LETTER_TICKET =
		64, /* about room in an inbox; never waits in one */
	PETAL_LETTER_LOAN = 128, /* the message is in a buffer: see buffer.h */
	/* A gate has other uses for the next bits. cycle.c explains the last four. */
	PETAL_LETTER_PUT_OFF =
		256, /* sent on to oneself: for successors, too */
	PETAL_LETTER_HASTENED = 512, /* it has passed the backlog */
	PETAL_LETTER_HELD = 1024,    /* it waits for buffers before it begins */
	PETAL_LETTER_REPLY = 2048,   /* it goes back to an ancestor of a loan */
	/* A number of the ordinary thread that has sent it; 0: unknown, or none. */
	PETAL_LETTER_THREAD = 0xf000,
	PETAL_LETTER_THREAD_ONE = 0x1000,
};

/* Letters of one size, linked by next. */
struct petal_letter_magazine {
	struct petal_letter *first;
	uint32_t count;
};

/* The free letters of one thread. */
struct petal_letter_shelf {
	struct petal_letter_magazine open[PETAL_LETTER_CLASSES];
	struct petal_letter_magazine
		spare[PETAL_LETTER_CLASSES]; /* full or empty */
	uint32_t reclaims; /* of the pool, when it last gave back all */
};

struct petal_letter_pool {
	/* A bit for each size without free letters. Each give reads it: keep it off the lock. */
	struct petal_u32 lacking;
	struct petal_u32 reclaims; /* times that the quotas had no room to grow */
	uint64_t share;
	struct petal_slabs slabs;
	pthread_mutex_t lock;
	/* full magazines, linked */
	struct petal_letter *full[PETAL_LETTER_CLASSES];
	uint64_t cached[PETAL_LETTER_CLASSES]; /* bytes in these */
	int64_t out[PETAL_LETTER_CLASSES];    /* bytes in use or in magazines */
	uint64_t quota[PETAL_LETTER_CLASSES]; /* bytes */
	uint64_t quotas;                      /* their sum */
	struct sched_debts debts;             /* only of the pool of messages */
};

/**
 * petal_letter_pool_open() - make a pool for the letters of a process
 * @bytes: the sum of the quotas, a multiple of 1 MiB. The kernel
 *	allocates 2 MiB at a time, if it has huge pages
 * @share: the most of it for letters of one size
 * @twice: also map the memory read-only. Then there are no huge pages, and a
 *	child by fork(2) shares the memory
 *
 * Return: 0, -EINVAL, -ENOMEM.
 */
int petal_letter_pool_open(uint64_t bytes, uint64_t share, bool twice,
			   struct petal_letter_pool *ret_pool);
void petal_letter_pool_close(struct petal_letter_pool *pool);

/**
 * petal_letter_begin() - prepare a letter as petal_letter_take() does
 */
static inline void petal_letter_begin(struct petal_letter *letter,
				      uint32_t length);

/**
 * petal_letter_take() - get a letter with room for a message
 * @length: at most PETAL_LETTER_LENGTH_MAX
 *
 * Return: a letter whose length is set, and whose other head fields are 0;
 * NULL: the pool is empty.
 */
static inline struct petal_letter *
petal_letter_take(struct petal_letter_pool *pool,
		  struct petal_letter_shelf *shelf, uint32_t length);

/** petal_letter_pop() - as petal_letter_take(), from a magazine that has a letter of that size */
static inline struct petal_letter *
petal_letter_pop(struct petal_letter_magazine *open, uint32_t length);

/**
 * petal_letter_give() - give a letter back
 */
static inline void petal_letter_give(struct petal_letter_pool *pool,
				     struct petal_letter_shelf *shelf,
				     struct petal_letter *letter);

/**
 * petal_letter_hide() - forbid access to the message until petal_letter_show()
 *
 * Only AddressSanitizer checks this. petal_letter_take() shows the message,
 * too.
 */
static inline void petal_letter_hide(const struct petal_letter *letter);
static inline void petal_letter_show(const struct petal_letter *letter);

/**
 * petal_letter_chain() - append a letter to a circle
 * @last: the circle's last letter, whose next is the first; NULL: the circle is
 *	empty
 */
static inline void petal_letter_chain(struct petal_letter **last,
				      struct petal_letter *letter);

/** petal_letter_unchain() - remove the letter after @before from its circle */
static inline struct petal_letter *
petal_letter_unchain(struct petal_letter **last, struct petal_letter *before);

/**
 * petal_letter_refill() - exchange an empty magazine for a full one, for take
 *
 * Return: false: there is none.
 */
bool petal_letter_refill(struct petal_letter_pool *pool,
			 struct petal_letter_shelf *shelf, unsigned size);

/**
 * petal_letter_relieve() - exchange a full magazine for an empty one, for give
 */
void petal_letter_relieve(struct petal_letter_pool *pool,
			  struct petal_letter_shelf *shelf, unsigned size);

/** petal_letter_lacks() - whether the pool has run out of letters of a size */
static inline bool petal_letter_lacks(const struct petal_letter_pool *pool,
				      unsigned size);

/** petal_letter_repay() - give back a letter of a size that the pool lacks, for give */
void petal_letter_repay(struct petal_letter_pool *pool, unsigned size,
			struct petal_letter *letter);

/**
 * petal_letter_share() - give back all letters that others need
 *
 * Call this often. It takes the lock only if the pool has run out of something.
 */
void petal_letter_share(struct petal_letter_pool *pool,
			struct petal_letter_shelf *shelf);

/**
 * petal_letter_overdraw() - get a letter that petal_letter_take() has refused
 * @limit: refuse if petal_letter_overdraft() has reached this
 */
struct petal_letter *petal_letter_overdraw(struct petal_letter_pool *pool,
					   uint32_t length, uint64_t limit);

/** petal_letter_borrow() - as petal_letter_overdraw(), if sched_debts_allow() agrees */
struct petal_letter *petal_letter_borrow(struct petal_letter_pool *pool,
					 uint32_t length, const void *sender,
					 struct sched_debt debt);

/** sched_pass_debt() - call this before a letter that may be borrowed goes to another actor */
void sched_pass_debt(struct petal_letter_pool *pool,
		     const struct petal_letter *letter, const void *receiver);

/** sched_wait_with_debts() - as sched_debts_wait() */
void sched_wait_with_debts(struct petal_letter_pool *pool, const void *sender,
			   const void *receiver);

/** petal_letter_overdraft() - the bytes by which the quotas are exceeded, without debts */
uint64_t petal_letter_overdraft(struct petal_letter_pool *pool);

#include "actors/sched/letter_inl.h"

#endif

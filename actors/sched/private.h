/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_PRIVATE_H
#define PETAL_ACTORS_SCHED_PRIVATE_H

#include <assert.h>
#include <pthread.h>

#include "actors/sched.h"
#include "actors/sched/inbox.h"
#include "actors/sched/keeper.h"
#include "actors/sched/letter.h"
#include "actors/sched/tables/runq.h"
#include "actors/sched/tables/wheel.h"
#include "actors/sched/width.h"
#include "actors/stack.h"
#include "rings/doorbell.h"

/**
 * DOC: sched_private - the parts of the scheduler
 *
 *    sched.c       threads: which actor gets the next turn, and when to sleep
 *    cell.c        actors: their spawn, their turns and their end
 *    post.c        messages, requests and answers
 *    room.c        senders that wait for room in an inbox
 *    drain.c       actors that block their own timers and answers at full memory
 *    timers.c      messages that are sent later
 *    watch.c       monitors, links and supervisors: who is told of an end
 *    names.c       names of actors
 *    call.c        requests of ordinary threads
 *    fds.c         file descriptors that actors wait for
 *    buffer.c      the memory of loans
 *    loan.c        handles of loans, and the calls that send them
 *    allowance.c   loans beyond the budget
 *    cycle.c       replies that go ahead of a backlog that needs their buffers
 *    keeper.c      actors that wait for buffers which they keep themselves
 *    senders.c     numbers that tell ordinary threads apart
 *    input.c       actors that read channels
 *    chores.c      periodic work for buffers and inputs
 *    trace.c       traces of messages
 *    try_width.c   how many threads share the work
 *    blocked.c     the watchdog for behaviours that take too long
 *    porter.c      connections to other processes, and names there
 *    gate.c        letters to and from other processes
 *    transfer.c    loans to and from other processes
 *
 * An actor lives in a cell. Cells come from a pool of their own, as letters of
 * one size. When an actor has ended, its cell returns to the pool. The pool
 * uses its memory for nothing but cells. So a letter that comes late for an old
 * address finds a cell, but with another generation. Such a letter may give an
 * empty cell a turn, which only drops the letter. An actor that wants to live
 * there meanwhile gets another cell.
 *
 * An inbox may be kept for a successor. Then the cell does not return to the
 * pool, but rests with the letters that wait. A new letter gives it a turn,
 * which handles none of them. The successor has to wake the cell, as a sender
 * does. So has the caller that says that there will be none.
 *
 * Ordering:
 *    [NAME]   the entry of a name gets another generation, then its actor
 *             (release) -> a sender loads the actor (acquire), then the
 *             generation: the actor never belongs to another name
 */

/*
 * Programs cannot replace these functions. So calls need no table, and short
 * ones are inlined.
 */
#pragma GCC visibility push(hidden)

/* Keeps the rare cases of a message out of its short path, which then saves few registers. */
#define RARE __attribute__((noinline))
#define ALWAYS_INLINE inline __attribute__((always_inline))

/* The overdraft that the messages of peers may cause, besides their credit. */
#define OVERDRAFT_PEERS_BYTES (UINT64_C(2) << 20)
/* If ended processes bring the overdraft of letters above this, no new process may connect. */
#define OVERDRAFT_BYTES (UINT64_C(8) << 20)

#define CELL_BYTES 256u
/*
 * The word "woken" has three parts, from its lowest bits on:
 * - The tickets that are out.
 * - A keeper's filter: see keeper.h.
 * - The hunger, which is not 0 if the actor starves: it was refused a buffer, and its inbox has
 *   been crowded since. Replies may then fill the inbox to inbox_max << (hunger - 1).
 */
#define CELL_FILTER_SHIFT 5u
#define CELL_HUNGER_SHIFT (CELL_FILTER_SHIFT + KEEPER_FILTER_BITS)
#define CELL_WOKEN_MASK ((1u << CELL_FILTER_SHIFT) - 1)
#define CELL_LENGTH (CELL_BYTES - (uint32_t)sizeof(struct petal_letter))

/* To an input: no letter has this struct sched_buffer any more. */
#define TYPE_RETURNED (PETAL_RECORD_TYPE_OURS + 0x1e0)
/* This type and all above are messages that no behaviour sees. */
#define TYPE_INSIDE (PETAL_RECORD_TYPE_OURS + 0x1f0)
#define TYPE_MONITOR (TYPE_INSIDE + 0)
#define TYPE_DEMONITOR (TYPE_INSIDE + 1)
#define TYPE_LINK (TYPE_INSIDE + 2)
#define TYPE_EXIT (TYPE_INSIDE + 3)  /* a linked actor has ended */
#define TYPE_ALARM (TYPE_INSIDE + 4) /* a request may be past its deadline */
#define TYPE_END (TYPE_INSIDE + 5)   /* petal_sched_end() */
#define TYPE_KILL (TYPE_INSIDE + 6)  /* ends the actor even if it traps exits */
#define TYPE_WAIT (TYPE_INSIDE + 7) /* the three kinds of tickets: see room.c */
#define TYPE_ROOM (TYPE_INSIDE + 8)
#define TYPE_USED (TYPE_INSIDE + 9)

#define TURN_NS PETAL_US(100)  /* longest turn, if others wait */
#define LATER_MAX 16u          /* actors that are polled together */
#define LETTER_NS PETAL_US(20) /* a slow actor takes longer for a letter */

struct cell {
	union {
		/* Used by the pool, unless an actor lives here or the inbox is kept. */
		_Alignas(struct petal_letter)
			uint8_t letter[sizeof(struct petal_letter)];
		struct {
			struct petal_letter *waiters; /* tickets, in a circle */
			struct sched_wait *wait;    /* see room.c; NULL: none */
			struct petal_letter *loans; /* its handles: see loan.c */
			uint16_t served; /* letters since it last offered room */
			/* See allowance.c. */
			uint16_t unrescued; /* most of its buffers that came without a rescue */
			uint16_t allowance : 13;
			uint16_t splits : 1; /* replies may come between two tries */
			uint16_t was_refused : 1; /* for its first letter, which is no answer */
			uint16_t is_server : 1; /* it has answered by a loan */
			uint16_t refused_with; /* buffers, plus 1; 0: it has sent one since */
			uint32_t refused_ms;
			uint32_t pools; /* the pool's field "length" */
			/* the generation of the first actor that had a kept inbox */
			uint32_t oldest;
			/* see CELL_WOKEN_MASK; the pool never writes it */
			struct petal_u32 woken;
		};
	};
	struct petal_runq_item item;
	struct petal_inbox inbox;
	struct petal_u32 generation; /* 0: no actor has lived here yet */
	uint32_t requests;           /* number of the last one */
	int reason;                  /* why the actor ends */
	bool lives;
	bool ended; /* returns to the pool at its next rest */
	bool is_linked : 1;
	uint8_t trust : 2; /* enum sched_trust */
	bool traps_exits : 1;
	bool was_long : 1;    /* last turn, without many letters */
	bool is_slow : 1;     /* the turn before was long, too */
	bool keeps_inbox : 1; /* for its successor */
	bool is_waiting : 1;  /* in a list of struct sched_waits */
	uint8_t list : 2;     /* which one */
	uint8_t confirmation : 5; /* a hash of its last one's type, see keeper.h; 0: none */
	struct petal_actor actor;
	struct petal_letter *state;
	struct petal_address supervisor;
	struct petal_letter *asked; /* newest request; its next is the oldest */
	uint64_t alarm_ns; /* when the alarm is due; 0: there is none */
	struct petal_letter *watchers; /* in a circle: a letter for each */
};

static_assert(PETAL_SCHED_LENGTH_MAX + sizeof(struct petal_trace) ==
		      PETAL_LETTER_LENGTH_MAX,
	      "of one letter, with its trace");
static_assert(sizeof(struct cell) <= CELL_BYTES, "an idle actor is small");
static_assert(offsetof(struct cell, oldest) ==
			      offsetof(struct petal_letter, generation) &&
		      offsetof(struct cell, woken) ==
			      offsetof(struct petal_letter, waiting),
	      "the pool needs the length of a cell");

struct sched_wait_list {
	struct sched_wait *first; /* in a circle; the next one to poll */
	struct petal_u64
		polled; /* the cell that was polled last, until its turn; or 0 */
	uint32_t delays;   /* polls in a row that have found such a cell */
	uint32_t halvings; /* of the size of a poll */
	struct petal_u32 count;
};

/* Lenders that have an allowance are stages, and the others are sources. */
enum { SENDERS, SOURCES, STAGES, WAIT_LISTS };

/* All actors that wait for room, or for a loan: see room.c. */
struct sched_waits {
	struct petal_u64 poll_ns; /* PETAL_CLOCK_NEVER: no actor waits */
	pthread_mutex_t lock;
	struct sched_wait_list lists[WAIT_LISTS];
	bool has_moved;    /* a sender's wait has ended since the last poll */
	uint64_t pause_ns; /* before poll_ns */
	/* Polled actors that a thread has left to any other: see sched.c. */
	struct petal_runq_item *handed, **handed_end;
	struct petal_u32 has_handed;
};

struct thread_counts {
	struct petal_u64 handled, turns, spawned, ended, stolen, sleeps, late,
		dead, dropped, refused, strange;
};

/* State of a thread at the watchdog's last look. */
struct look {
	uint64_t handled;
	uint64_t since_ns; /* 0: no actor had a turn */
	bool is_said;
};

struct thread {
	struct petal_runq runq;
	struct petal_sched *sched;
	struct cell *next; /* the actor that was written to last */
	unsigned in_a_row;
	bool declines; /* has left work in another thread's line */
	bool talks;    /* with other processes, since its last sleep */
	unsigned naps; /* after declined work, since it last took some */
	uint32_t tick; /* turns since the last look for all actors */
	bool overran;  /* the last turn was long: timers may be due */
	unsigned wary; /* turns to measure, because one was long */
	uint64_t random;
	struct petal_u64 cell;       /* that has the turn: a pointer, or 0 */
	struct petal_u64 looked_ns;  /* when it last looked at all others */
	struct petal_u64 looked_at;  /* number of turns at that time */
	struct petal_u32 type;       /* of the last letter that was handled */
	bool traces;                 /* its letters may belong to a trace */
	uint16_t marks;              /* flags of all letters that it writes */
	struct petal_letter *letter; /* being handled; NULL: it was sent on */
	uintptr_t shown;     /* distance from a letter to its read-only view */
	uint64_t awaited_ns; /* deadline of the request in work; 0: none */
	struct petal_u32 is_away; /* in a turn that takes long */
	bool is_guard; /* looks after the timers of threads that are away */
	/* other threads may look after its timers */
	pthread_mutex_t wheel_lock;
	struct petal_wheel wheel;
	struct petal_u64 due_ns; /* when to look at the wheel */
	/* The last refusal: the count of handled messages, and the full actor, or 0. */
	uint64_t refused_at;
	struct petal_address refuser;
	struct petal_letter *ticket; /* that has woken the actor of this turn */
	struct petal_address pass;   /* has reserved room for one message */
	struct petal_address
		lender; /* has sent the loan that is being handled; or 0 */
	/* actors that found no room, and are polled */
	struct petal_runq_item *later, **later_end;
	uint64_t later_ns; /* when they try again */
	/* Without threads: turns in a row that found no room. */
	unsigned in_vain;
	uint64_t allowance_ns; /* and when a refused lender may get more */
	struct petal_letter_shelf letters;
	struct petal_letter_shelf cells;
	bool overdraws; /* it empties the ring of a gate that ends, or makes a loan */
	bool receives; /* it reads the ring of an open gate */
	bool answers;  /* it writes an answer or a refusal */
	bool sends;    /* it writes a message */
	const void *
		share; /* the struct sched_share that it wants to send, or NULL */
	bool asks;     /* that message is a request */
	const struct cell *receiver; /* of the letter that it writes, or NULL */
	uint64_t called_ns; /* when it last woke others to get memory */
	struct thread_counts counts;
	pthread_t id;
	struct look look;
	/* of the letters that it sends, if it traces */
	struct petal_trace cause;
	uint64_t traced;          /* number of letters that could get a trace */
	struct petal_stack stack; /* for the watchdog */
	struct petal_letter_shelf tickets;
	struct keeper_jobs jobs;
};

struct petal_sched {
	struct petal_sched_options options;
	/* rings when there is work; own_bell, but see open_bells() */
	struct petal_doorbell *bell;
	struct petal_letter_pool letters;
	struct petal_letter_pool cells;
	struct petal_runq_common common;
	struct petal_runq_common slow; /* slow actors; all others go first */
	struct petal_doorbell own_bell;
	struct petal_doorbell quiet; /* rings when there is no work */
	struct petal_u64 guard_ns;   /* when the guard of the timers wakes up */
	struct petal_u32 asleep;
	/* threads that work, from the first on; others rest */
	struct petal_u32 working;
	/* how often a working thread had nothing to do */
	struct petal_u32 idles;
	struct petal_width width; /* only for the first thread, like the next */
	uint32_t idles_seen;
	struct petal_u32 closing;
	struct petal_doorbell closes; /* for the watchdog */
	struct petal_u64 blocked;
	pthread_t watchdog;
	bool has_watchdog;
	uint64_t now_ns;     /* time of a run without threads */
	uint64_t trace_seed; /* differs between processes */
	unsigned started;
	unsigned lines;              /* number of threads; 1 without any */
	struct sched_name *names;    /* names_max entries */
	uint32_t next_name;          /* where to look for a free entry */
	pthread_mutex_t names_lock;  /* for writing, and for reading a text */
	struct sched_finder *finder; /* finder.h; NULL: none */
	pthread_mutex_t calls_lock; /* for the state of a call and its hearer */
	struct sched_fds *fds;      /* NULL: no actor has watched any */
	pthread_mutex_t fds_lock;
	struct sched_loans *loans;
	struct sched_input *inputs;
	pthread_mutex_t inputs_lock;
	struct petal_u64 chores_ns;   /* when they are due */
	struct sched_gates *gates;    /* NULL: no other processes */
	pthread_mutex_t outside_lock; /* for threads of the program */
	struct petal_letter_pool tickets;
	struct petal_u64 drainer; /* a cell, or 0: see drain.c */
	struct petal_u32 backlog; /* letters that it may still handle as such */
	_Alignas(64) struct sched_waits waits;
	struct thread outside;
	struct thread threads[];
};

extern _Thread_local struct thread *sched_thread
	__attribute__((tls_model("initial-exec")));

static inline void count(struct petal_u64 *word)
{
	petal_store(word, petal_load(word, PETAL_RELAXED) + 1, PETAL_RELAXED);
}

static inline bool is_closing(const struct petal_sched *sched)
{
	return petal_load(&sched->closing, PETAL_RELAXED) != 0;
}

/* The cell that has the turn; NULL: none has. */
static inline struct cell *own_cell(const struct thread *t)
{
	return (void *)(uintptr_t)petal_load(&t->cell, PETAL_RELAXED);
}

/* porter.c. A behaviour of another scheduler uses this one. */
__attribute__((cold)) void sched_stray(const struct petal_sched *sched);

/*
 * The thread that makes a call: one of the scheduler's, or "outside" for all
 * threads of the program, one at a time.
 */

static inline struct thread *enter(struct petal_sched *sched)
{
	struct thread *t = sched_thread;

	if (t != NULL && t->sched == sched)
		return t;
	if (t != NULL)
		sched_stray(sched);
	pthread_mutex_lock(&sched->outside_lock);
	return &sched->outside;
}

static inline void leave(struct thread *t)
{
	if (t == &t->sched->outside)
		pthread_mutex_unlock(&t->sched->outside_lock);
}

/*
 * The caller's thread, if a behaviour of this scheduler calls; otherwise NULL.
 */
static inline struct thread *behaving(const struct petal_sched *sched)
{
	struct thread *t = sched_thread;

	if (t != NULL && t->sched != sched)
		sched_stray(sched);
	return t != NULL && t->sched == sched && own_cell(t) != NULL ? t : NULL;
}

/* A simulated scheduler reads virtual time from the clock, and its sleeps let that time pass. */
static inline bool is_simulated(const struct petal_sched *sched)
{
	return sched->options.threads == 0 && sched->gates != NULL;
}

static inline uint64_t now_of(const struct thread *t)
{
	return t->sched->options.threads == 0 ? t->sched->now_ns
					      : petal_clock_now_ns();
}

static inline bool has_come(const struct thread *t, uint64_t at_ns)
{
	return t->sched->options.threads == 0 ? at_ns <= t->sched->now_ns
					      : petal_clock_has_come(at_ns);
}

static inline bool is_away(const struct thread *t)
{
	return petal_load(&t->is_away, PETAL_RELAXED) != 0;
}

/* Puts an actor at the end of its line. */
static inline void stand_in_line(struct thread *t, struct cell *cell)
{
	if (cell->is_slow)
		petal_runq_common_put(&t->sched->slow, &cell->item);
	else if (t == &t->sched->outside)
		petal_runq_common_put(&t->sched->common, &cell->item);
	else
		petal_runq_put(&t->runq, &t->sched->common, &cell->item);
}

static __attribute__((unused)) RARE void line_up(struct thread *t,
						 struct cell *cell)
{
	stand_in_line(t, cell);
	petal_doorbell_ring(t->sched->bell, 1);
}

/* The actor was idle, and has got a letter. A thread has to give it a turn. */
static inline void ready(struct thread *t, struct cell *cell)
{
	struct cell *before = t->next;

	/*
	 * A thread in a long turn would not get to the actor for a while, so
	 * put the actor into a line. But only do so during that turn. If the
	 * watchdog marks a thread too late, the thread may be stealing, and
	 * then its line has to stay empty.
	 */
	if (t == &t->sched->outside || (is_away(t) && own_cell(t) != NULL)) {
		line_up(t, cell);
		return;
	}
	t->next = cell;
	if (before != NULL)
		line_up(t, before);
}

/* names.c */
int sched_open_names(struct petal_sched *sched);
void sched_close_names(struct petal_sched *sched);
/* As petal_sched_find(), if another process asks. Return: -EXDEV: it may not use that actor. */
int sched_find_for_other(struct petal_sched *sched, const char *name,
			 struct petal_address *ret_address);
/* As reach(), for the address of a name. */
struct cell *sched_by_name(struct petal_sched *sched, struct petal_address *to);
/*
 * Why reach() finds no actor: -ESRCH; -EAGAIN: another actor will get that
 * name.
 */
int sched_absent(struct petal_sched *sched, struct petal_address to);
/*
 * Reserves a name for the actors that @owner spawns, one after the other. When
 * the owner has ended, @keeper keeps the name for the next owner. So the name's
 * address is valid until the keeper ends, or the name is given back.
 */
int sched_keep_name(struct petal_sched *sched, const char *text,
		    struct petal_address owner, struct petal_address keeper,
		    struct petal_address *ret_name);
void sched_lend_name(struct petal_sched *sched, struct petal_address name,
		     struct petal_address who);
void sched_give_name_back(struct petal_sched *sched, const char *text,
			  struct petal_address owner,
			  struct petal_address keeper);

static inline struct cell *cell_of(struct petal_sched *sched,
				   struct petal_address to)
{
	uint64_t offset = (uint64_t)petal_address_index(to) * CELL_BYTES;
	struct cell *cell = (void *)(sched->cells.slabs.memory + offset);

	if (to.word >> 56 != 0 || petal_address_generation(to) == 0 ||
	    offset >= sched->cells.slabs.bytes ||
	    petal_load(&cell->generation, PETAL_RELAXED) !=
		    petal_address_generation(to))
		return NULL;
	return cell;
}

/*
 * As cell_of(), but @to may also be the address of a name. Then it becomes that
 * of the actor.
 */
static inline struct cell *reach(struct petal_sched *sched,
				 struct petal_address *to)
{
	struct cell *cell = cell_of(sched, *to);

	return cell != NULL || to->word >> 56 == 0 ? cell
						   : sched_by_name(sched, to);
}

/* Whether the address belongs to another process. */
static inline bool is_outside(struct petal_address address)
{
	return petal_address_gate(address) != 0;
}

/* gate.c */
/* Whether that actor's process is connected. */
bool sched_gate_is_open(const struct petal_sched *sched,
			struct petal_address who);
/* Whether the address reaches an actor of sched_keep_local(). The scheduler has gates. */
bool sched_is_kept_local(struct petal_sched *sched, struct petal_address who);
/* As sched_may_put(). */
int sched_gate_may(struct thread *t, struct petal_address to, uint32_t type);
/* As put(). The caller must not use the letter any more. */
void sched_gate_post(struct thread *t, struct petal_address to,
		     struct petal_letter *letter);
/* As sched_watch(). */
int sched_gate_watch(struct thread *t, struct petal_address who,
		     struct petal_letter *letter);
/* Ends the watch of the behaving actor for the end of @who. */
void sched_gate_unwatch(struct thread *t, struct petal_address who);
/* Takes letters that have come, and sends those for which there is room. */
void sched_gates_look(struct thread *t);
/* The doorbell that other processes ring. */
struct petal_doorbell *sched_gates_bell(const struct petal_sched *sched);
/* Shortens a sleep if letters wait for room. */
uint64_t sched_gates_until(const struct petal_sched *sched, uint64_t until_ns);
/* How far the letters that come in may overdraw the memory at the moment, in bytes. */
uint64_t sched_gates_credit(const struct petal_sched *sched);

/* sched.c. As petal_sched_close_within(). @prints: a long wait and a loss go to stderr. */
int sched_close(struct petal_sched *sched, uint64_t timeout_ns, bool prints);

/* transfer.c. Sends the letters that still wait, for sched_close(). All threads have ended. */
int sched_finish_transfers(struct petal_sched *sched, uint64_t timeout_ns,
			   bool prints);

/* porter.c */
int sched_open_gates(struct petal_sched *sched);
/* Call this after the threads were started. */
int sched_spawn_porter(struct petal_sched *sched);
void sched_close_gates(struct petal_sched *sched);
/* As petal_sched_find(), for "name@process". */
int sched_find_out(struct petal_sched *sched, const char *text,
		   struct petal_address *ret_address);

/* Whether an actor has not ended, as far as this process knows. */
static inline bool is_there(struct petal_sched *sched, struct petal_address who)
{
	return is_outside(who) ? sched_gate_is_open(sched, who)
			       : cell_of(sched, who) != NULL;
}

static inline struct petal_address address_of(const struct petal_sched *sched,
					      const struct cell *cell)
{
	uint64_t offset =
		(uint64_t)((const uint8_t *)cell - sched->cells.slabs.memory);

	return petal_address_of((uint32_t)(offset / CELL_BYTES),
				petal_load(&cell->generation, PETAL_RELAXED));
}

static inline uint32_t hunger_of(const struct cell *cell)
{
	return petal_load(&cell->woken, PETAL_RELAXED) >> CELL_HUNGER_SHIFT;
}

static inline uint32_t filter_of(const struct cell *cell)
{
	return petal_load(&cell->woken, PETAL_RELAXED) >> CELL_FILTER_SHIFT &
	       ((1u << KEEPER_FILTER_BITS) - 1);
}

/* Only the actor's own turn may call this. */
static inline void set_hunger(struct cell *cell, uint32_t hunger,
			      uint32_t filter)
{
	petal_store(&cell->woken,
		    (petal_load(&cell->woken, PETAL_RELAXED) &
		     CELL_WOKEN_MASK) |
			    filter << CELL_FILTER_SHIFT |
			    hunger << CELL_HUNGER_SHIFT,
		    PETAL_RELAXED);
}

/* buffer.c */
int sched_open_loans(struct petal_sched *sched);
void sched_close_loans(struct petal_sched *sched);
void sched_patrol_loans(struct petal_sched *sched);
/* Makes a letter with a struct sched_share a user of that buffer, or ends that. */
void sched_attach(struct petal_letter *letter);
void sched_detach(struct thread *t, struct petal_letter *letter);
/* Puts the buffer of a letter with PETAL_LETTER_LOAN into its mail. */
void sched_show_loan(const struct petal_letter *letter,
		     struct petal_mail *mail);
enum sched_fate {
	FATE_UNDELIVERED = 1, /* its receiver had ended */
	FATE_FAILED = 2,      /* its last try has crashed */
	FATE_FORWARDED =
		4, /* it has left its first receiver's inbox for another */
};
/* Tells an input what has become of a letter, which may be any letter. */
void sched_note_fate(const struct petal_letter *letter, enum sched_fate fate);

/* cycle.c */
#define SENDERS_OUTSIDE 4096u /* that a gate tells apart */

/* A short name of an actor and its successors, which few others share. */
static inline uint16_t sender_number(struct petal_address who)
{
	const uint32_t index = petal_address_index(who);

	return (uint16_t)(is_outside(who)
				  ? 0x8000 | (petal_address_gate(who) * 4099 +
					      index % SENDERS_OUTSIDE)
				  : index & 0x7fff);
}

/* A successor with a kept inbox has the same id. Ordinary threads have 0. */
static inline uint32_t id_of(struct petal_address who)
{
	return petal_address_generation(who) == 0
		       ? 0
		       : (petal_address_gate(who) << 25 ^
			  petal_address_index(who)) +
				 1;
}

/* A sender's messages keep their order. A call counts as a message of its thread. */
struct sched_sender {
	uint32_t number;
	uint32_t id; /* 0: any sender with that number */
};

/* A forwarded letter that has crashed needs "tries", so its number moves to "waiting". */
static inline bool has_number_in_tries(const struct petal_letter *letter)
{
	return (letter->flags &
		(PETAL_LETTER_FORWARDED | PETAL_LETTER_THREAD)) ==
	       PETAL_LETTER_FORWARDED;
}

static inline struct sched_sender origin_of(const struct petal_letter *letter)
{
	const uint32_t thread = letter->flags & PETAL_LETTER_THREAD;

	if (letter->flags & PETAL_LETTER_FORWARDED)
		return (struct sched_sender){
			has_number_in_tries(letter)
				? letter->tries
				: petal_load(&letter->waiting, PETAL_RELAXED),
			letter->request != 0 ? 0 : id_of(letter->from) + 1,
		};
	if (thread != 0 || petal_address_generation(letter->from) == 0)
		return (struct sched_sender){
			(petal_address_gate(letter->from) + 1) << 16 | thread, 1
		};
	return (struct sched_sender){ sender_number(letter->from),
				      id_of(letter->from) + 1 };
}

/* These come after all waiting messages: the request to end, and the end of a far name's actor. */
static inline bool stays_behind(const struct petal_letter *letter)
{
	return letter->type == PETAL_SCHED_END ||
	       letter->from.word & PETAL_ADDRESS_NAME;
}

/* For a letter whose "from" does not tell its sender. */
static inline void set_sender(struct petal_letter *letter,
			      struct petal_address sender)
{
	letter->flags |= PETAL_LETTER_FORWARDED;
	letter->tries = sender_number(sender);
}

static inline uint16_t tries_of(const struct petal_letter *letter)
{
	return has_number_in_tries(letter) ? 0 : letter->tries;
}

static inline void count_crash(struct petal_letter *letter)
{
	if (has_number_in_tries(letter)) {
		petal_store(&letter->waiting, letter->tries, PETAL_RELAXED);
		letter->flags |= PETAL_LETTER_THREAD_ONE;
		letter->tries = 0;
	}
	letter->tries++;
}

/* A message of the backlog, which needs buffers. */
struct sched_job {
	struct sched_sender sender;
	uint32_t type;
	bool is_loan;
};

static inline struct sched_job job_of(const struct petal_letter *letter)
{
	return (struct sched_job){ origin_of(letter), letter->type,
				   letter->flags & PETAL_LETTER_LOAN };
}

/* Which messages an actor takes for replies. Each value includes those before it. */
enum sched_trust {
	TRUST_MARKED, /* answers, and letters with PETAL_LETTER_REPLY */
	TRUST_UNLIKE, /* loans from downstream that differ from the job in sender and kind */
	TRUST_ANY, /* all loans of another sender downstream */
};

/* Sets the flags by which the receiver knows whether a message may go ahead. */
void sched_mark(const struct thread *t, struct petal_address to,
		struct petal_letter *letter);
/*
 * Lets the replies of one sender go ahead of the backlog, with its earlier messages. The first
 * letter must not be one that has begun. Return: whether there were any.
 */
bool sched_hasten_replies(struct thread *t, struct cell *cell,
			  struct sched_job job);
/*
 * Whether buffers would come free behind the behaving actor's present message. If so, the next
 * message of that kind gets PETAL_LETTER_HELD. @may_speculate: a keeper's doubtful guess counts,
 * too
 */
bool sched_closes_cycle(const struct thread *t, enum sched_trust trust,
			bool may_speculate);
/* Whether a reply may go ahead of the present message. */
bool sched_has_reply(const struct thread *t);
/* Whether the present message is a reply itself, whose result goes on as a loan. */
bool sched_handles_reply(const struct thread *t, enum sched_trust trust);
/* Whether the present message has gone ahead, although no known flow leads to its sender. */
bool sched_has_guessed_wrong(const struct thread *t);
/* Whether the inbox is full even for replies. */
bool sched_is_crowded(const struct petal_sched *sched, const struct cell *cell);
/* Whether a message may exceed the inbox of a starved actor. @filter: as from filter_of() */
bool sched_may_crowd(const struct thread *t, struct petal_address to,
		     uint32_t type, uint32_t filter, bool is_crowded);
/*
 * Whether the behaving actor may send a long copy past any flag, because it will then free one.
 * @is_starved: @to waits for buffers, too
 */
bool sched_spend_credit(struct thread *t, struct petal_address to,
			bool is_starved);

/* allowance.c */
/* The behaving actor gets no buffer, while it has @count out. */
void sched_starve(struct thread *t, uint32_t count);
/* Whether a letter with PETAL_LETTER_HELD has to wait. That counts as a refused loan. */
bool sched_keeps_holding(struct thread *t, struct cell *cell);

/* senders.c. The bits PETAL_LETTER_THREAD for a caller that runs no actor of this scheduler. */
uint16_t sched_thread_bits(void);

/* loan.c */
void sched_release_all(struct thread *t, struct cell *cell);
/* Whether a letter with PETAL_LETTER_LOAN can go to another process: 0, or an error. */
int sched_may_share(struct thread *t, struct petal_address to,
		    const struct petal_letter *letter);

/* input.c */
void sched_poll_inputs(struct petal_sched *sched);
void sched_close_inputs(struct petal_sched *sched);

/* chores.c */
void sched_begin_chores(struct petal_sched *sched);
/* @due_ns: the value of chores_ns. */
void sched_do_chores(struct petal_sched *sched, uint64_t due_ns);

/* Drops a letter without PETAL_LETTER_LOAN. */
static inline void drop_plain(struct thread *t, struct petal_letter *letter)
{
	petal_letter_hide(letter);
	petal_letter_give(&t->sched->letters, &t->letters, letter);
}

static inline void drop_letter(struct thread *t, struct petal_letter *letter)
{
	if (letter->flags & PETAL_LETTER_LOAN)
		sched_detach(t, letter);
	drop_plain(t, letter);
}

/* Drops those that are not NULL. */
static inline void drop_letters(struct thread *t, struct petal_letter **letters,
				unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		if (letters[i] != NULL)
			drop_letter(t, letters[i]);
}

static inline void put(struct thread *t, struct cell *cell,
		       struct petal_address to, struct petal_letter *letter)
{
	letter->generation = petal_address_generation(to);
	if (petal_inbox_put(&cell->inbox, letter))
		ready(t, cell);
}

/* Call this before put(), if the letter was not written for this receiver. */
static inline void readdress(struct thread *t, const struct cell *cell,
			     const struct petal_letter *letter)
{
	if (petal_load(&t->sched->letters.lacking, PETAL_RELAXED) != 0)
		sched_pass_debt(&t->sched->letters, letter, cell);
}

/*
 * @cell: the cell that @to has reached; NULL: the actor is in another process.
 */
static inline void post(struct thread *t, struct cell *cell,
			struct petal_address to, struct petal_letter *letter)
{
	if (cell != NULL)
		put(t, cell, to, letter);
	else
		sched_gate_post(t, to, letter);
}

/* cell.c */
enum turn {
	TURN_DONE,  /* the actor is idle; do not touch it any more */
	TURN_MORE,  /* it has more letters: put it into a line */
	TURN_LATER, /* the same, but it found no room: others first */
	TURN_WAITS, /* it waits for room, and is idle */
};
enum turn sched_turn(struct thread *t, struct cell *cell);
/*
 * Whether a successor in this cell gets a letter that was sent to a
 * predecessor.
 */
bool sched_inherits(const struct petal_sched *sched, struct cell *cell,
		    const struct petal_letter *letter);
/* As petal_sched_spawn(), for a spec that was checked. */
int sched_spawn(struct thread *t, const struct petal_sched_spec *spec,
		struct petal_address *ret_address);
/*
 * As petal_sched_spawn(), for an actor whose inbox is kept. When the caller has
 * heard of the actor's end, it has to call this for a successor, or
 * sched_end_succession(). @address: address of the predecessor, or 0; then that
 * of the new actor
 *
 * Return: as petal_sched_spawn(); -EAGAIN also while the predecessor's cell has
 * a turn.
 */
int sched_spawn_successor(struct thread *t, const struct petal_sched_spec *spec,
			  struct petal_address *address);
/*
 * The address that a successor will have. 0: there can be none, and the letters
 * are lost.
 */
struct petal_address sched_successor_of(struct petal_address ended);
/*
 * There will be no successor, so the letters that wait are dropped. Return: 0;
 * -EAGAIN: the cell has a turn.
 */
int sched_end_succession(struct thread *t, struct petal_address ended);

/* post.c */
int sched_check(uint32_t type, uint32_t length);
/* As petal_sched_send() and the like. @is_loan: @bytes are a struct sched_share. */
int sched_send(struct petal_sched *sched, struct petal_address to,
	       uint32_t type, const void *bytes, uint32_t length, bool is_loan);
int sched_answer(struct petal_sched *sched, struct petal_address to,
		 uint32_t request, uint32_t type, const void *bytes,
		 uint32_t length, bool is_loan);
int sched_ask_share(struct thread *t, struct petal_address to, uint32_t type,
		    const void *share, uint32_t length, uint64_t timeout_ns,
		    uint32_t *ret_request);
bool sched_is_full(const struct petal_sched *sched, const struct cell *cell);
bool sched_may_go_beyond(const struct thread *t);
/* @cell: the cell that @to has reached; NULL: there is none in this process. */
int sched_may_put(struct thread *t, struct petal_address to,
		  const struct cell *cell, uint32_t type);
/* Writes a letter from the behaving actor, without a trace. */
int sched_write(struct thread *t, uint32_t type, const void *bytes,
		uint32_t length, struct petal_letter **ret_letter);
/*
 * Finds a letter when petal_letter_take() has found none. Return: NULL: there
 * is none.
 */
struct petal_letter *sched_find_letter(struct thread *t, uint32_t length);
void sched_call_for_letters(struct thread *t);
/* The same, with a trace at the end of the letter. */
int sched_write_with(struct thread *t, const struct petal_trace *trace,
		     uint32_t type, const void *bytes, uint32_t length,
		     struct petal_letter **ret_letter);
/*
 * As petal_sched_ask(), at a given time. So a behaviour that asks many actors
 * reads the clock once.
 */
int sched_ask(struct thread *t, uint64_t now_ns, struct petal_address to,
	      uint32_t type, const void *bytes, uint32_t length,
	      uint64_t timeout_ns, uint32_t *ret_request);
/* The same, but a full memory is -ENOMEM. So -EAGAIN is the receiver's refusal. */
int sched_try_ask(struct thread *t, uint64_t now_ns, struct petal_address to,
		  uint32_t type, const void *bytes, uint32_t length,
		  uint64_t timeout_ns, uint32_t *ret_request);
/*
 * Closes a request. Return: false: it was not open. @ret_awaited_ns: the
 * deadline of those for whom the actor worked when it asked.
 */
bool sched_close_request(struct thread *t, struct cell *cell, uint32_t request,
			 uint64_t *ret_awaited_ns);
/*
 * An alarm has come: requests past their deadline become messages. Return:
 * true: the letter is used for the next alarm, because there may be no memory
 * for another one.
 */
bool sched_give_up(struct thread *t, struct cell *cell,
		   struct petal_letter *letter);
void sched_forget(struct thread *t, struct cell *cell);

/* drain.c */
/* Call this after a turn of @done letters. @is_stuck: the last one has to come again. */
void sched_choose_drainer(struct thread *t, const struct cell *cell,
			  unsigned done, bool is_stuck);
/* Gets a letter that a drainer needs. Return: NULL: this is none, or the overdraft is too high. */
struct petal_letter *sched_overdraw_for_drainer(struct thread *t,
						uint32_t length);

/* room.c */
/* Counts a refused send. @by: the actor whose inbox is full, or 0. Return: -EAGAIN. */
int sched_refuse(struct thread *t, struct petal_address by);
/* As sched_refuse(), when no buffer is free for a loan. */
int sched_refuse_loan(struct thread *t, bool has_allowance);
/* Call this when a loan was granted. */
void sched_note_loan(struct thread *t);
/* Call this when a buffer of the budget may have become free. */
void sched_wake_lender(struct thread *t);
/* Call this when any buffer of @lender may have become free. */
void sched_wake_stage(struct thread *t, struct petal_address lender);
/* Handles the result of petal_inbox_collect(). */
void sched_hear_tickets(struct thread *t, struct cell *cell,
			struct petal_letter *tickets);
/* Wakes waiters after a turn of @done letters. @is_stuck: the last one has to come again. */
void sched_offer_room(struct thread *t, struct cell *cell, unsigned done,
		      bool is_stuck);
/* Call this before each turn of an actor that is waiting. */
void sched_end_poll(struct thread *t, const struct cell *cell);
/* Call this after PETAL_ACTOR_LATER. Return: whether a letter will wake the actor. */
bool sched_await_room(struct thread *t, struct cell *cell);
/* Call this after any other turn of an actor that is waiting. */
void sched_stop_waiting(struct thread *t, struct cell *cell);
/* Puts some waiters into this thread's line, if that is due. */
void sched_poll_waiters(struct thread *t);
/* Call this at the end of a turn, if the thread still has a ticket. */
void sched_return_ticket(struct thread *t, struct cell *cell);
/* Wakes all waiters, because the actor's address is not valid any more. */
void sched_end_waits(struct thread *t, struct cell *cell);

static inline uint64_t sched_poll_ns(const struct petal_sched *sched)
{
	return petal_load(&sched->waits.poll_ns, PETAL_RELAXED);
}

static inline bool has_waiters(const struct petal_sched *sched)
{
	return sched_poll_ns(sched) != PETAL_CLOCK_NEVER;
}

/* timers.c */
/* Keeps a letter until its deadline_ns, and then sends it. */
void sched_add_timer(struct thread *t, struct petal_letter *letter,
		     uint64_t now_ns);
/* Sends the letters that are due. */
void sched_timers(struct thread *t);
/* The same for another thread, which does not get to it. */
void sched_timers_of(struct thread *t, struct thread *other, uint64_t now_ns);
/* Call these before and after a turn that may take long. */
void sched_go_away(struct thread *t);
void sched_come_back(struct thread *t);
/*
 * Call these before and after a sleep. The sleep may become shorter, because of
 * the timers of threads that are away. Return: whether this thread is their
 * guard. A guard that gets work has to call another one.
 */
bool sched_begin_guard(struct petal_sched *sched, uint64_t *until_ns);
void sched_end_guard(struct petal_sched *sched, uint64_t until_ns);
/* Wakes a thread as guard, unless there is one, or none is needed. */
void sched_call_guard(struct petal_sched *sched);

/* fds.c */
void sched_close_fds(struct petal_sched *sched);

/* trace.c */
int sched_open_traces(struct petal_sched *sched);
/* As sched_write(), for a thread that traces. */
int sched_write_traced(struct thread *t, uint32_t type, const void *bytes,
		       uint32_t length, struct petal_letter **ret_letter);
/*
 * Adds a trace to an existing letter that this thread sends. Return: -EAGAIN:
 * there is no memory, and the letter is unchanged.
 */
int sched_trace_letter(struct thread *t, struct petal_letter **letter);
/*
 * As petal_actor_try(), for the letter in work, with its trace. Also reports
 * the span.
 */
int sched_try_traced(struct thread *t, struct cell *cell,
		     const struct petal_mail *mail);
/* Checks the trace of a letter from another process. */
bool sched_trace_is_sound(struct petal_letter *letter);

/* Writes a message, with a trace if the thread traces. */
static inline int write_message(struct thread *t, uint32_t type,
				const void *bytes, uint32_t length,
				struct petal_letter **ret_letter)
{
	return t->traces
		       ? sched_write_traced(t, type, bytes, length, ret_letter)
		       : sched_write(t, type, bytes, length, ret_letter);
}

/* The same, for a message that may be a struct sched_share. */
static inline int write_content(struct thread *t, uint32_t type,
				const void *bytes, uint32_t length,
				bool is_loan, struct petal_letter **ret_letter)
{
	int err = write_message(t, type, bytes, length, ret_letter);

	if (err == 0 && is_loan)
		sched_attach(*ret_letter);
	return err;
}

/* Letters that are written between these two calls are messages for @cell, which may be NULL. */
static inline void begin_message(struct thread *t, const struct cell *cell)
{
	t->sends = true;
	t->receiver = cell;
}

static inline void end_message(struct thread *t)
{
	t->sends = false;
	t->receiver = NULL;
}

/* As write_content(), for a known receiver. @cell: NULL: it is in another process. */
static inline int write_to(struct thread *t, const struct cell *cell,
			   uint32_t type, const void *bytes, uint32_t length,
			   bool is_loan, struct petal_letter **ret_letter)
{
	int err;

	begin_message(t, cell);
	err = write_content(t, type, bytes, length, is_loan, ret_letter);
	end_message(t);
	return err;
}

/* try_width.c */
/* Call this each time that the first thread looks at all others. */
void sched_try_width(struct petal_sched *sched, uint64_t now_ns);
/* Whether the others are faster without this thread. */
bool sched_may_rest(const struct thread *t);
/* A working thread has nothing to do, so all threads work again. */
void sched_work_all(struct petal_sched *sched);

/* blocked.c */
/* The main function of the watchdog's thread. */
void *sched_watch_over(void *sched);
/* One look at all threads. */
void sched_look(struct petal_sched *sched, uint64_t now_ns);

/* watch.c */
/*
 * Writes a letter that is kept until an actor ends, and then sent to @watcher.
 */
int sched_write_watcher(struct thread *t, struct petal_address watcher,
			uint32_t type, struct petal_letter **ret_letter);
/* Writes a letter for each end of a link. The behaving actor keeps @ret_own. */
int sched_write_link(struct thread *t, struct petal_letter **ret_own,
		     struct petal_letter **ret_other);
void sched_keep_link(struct thread *t, struct petal_address who,
		     struct petal_letter *own);
/* @type: TYPE_END or TYPE_KILL. */
int sched_send_exit(struct thread *t, struct petal_address who, uint32_t type);
/*
 * Sends a watcher's letter to the actor that it is about. If that actor has
 * ended, the letter comes back at once. Return: 0; -EAGAIN, only for another
 * process: there is no memory, and the letter is dropped.
 */
int sched_watch(struct thread *t, struct petal_address who,
		struct petal_letter *letter);
/* Sends a watcher's letter to the watcher, from the actor that it watches. */
void sched_tell(struct thread *t, struct petal_address from,
		struct petal_letter *letter);
void sched_tell_crash(struct thread *t, const struct cell *cell);
/* @address: the actor's address before its end. */
void sched_tell_end(struct thread *t, struct cell *cell,
		    struct petal_address address);
void sched_add_watcher(struct thread *t, struct cell *cell,
		       struct petal_letter *watcher);
/* @watcher: another letter of the same watcher, with the same request. */
void sched_remove_watcher(struct thread *t, struct cell *cell,
			  const struct petal_letter *watcher);
/* Handles a letter that has come after the end of its receiver. */
void sched_send_back(struct thread *t, const struct cell *cell,
		     struct petal_letter *letter);

#pragma GCC visibility pop

#endif

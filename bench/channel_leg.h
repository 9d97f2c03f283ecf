/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_CHANNEL_LEG_H
#define PETAL_BENCH_CHANNEL_LEG_H

#include <stdbool.h>
#include <stdint.h>

#include "bench/method/options.h"
#include "rings/channel.h"
#include "rings/pipe.h"
#include "shm/atomic.h"
#include "shm/histogram.h"

/**
 * DOC: channel_leg - one short measurement of `petal bench channel`
 *
 * Each leg has new processes, the parties, and new channels. Party 0 sends and measures, and ends
 * the others by an empty message. The parties wait without a timeout, because the program kills
 * them all if one of them fails.
 *
 * Ordering: the program reads what the parties have written after their exit.
 */

#define CHANNEL_PARTIES_MAX 4u
#define CHANNEL_SMALL 64u /* bytes of a small message */
/* The result of a leg for which the machine lacks something. The score's note says what. */
#define CHANNEL_NOT_RUN 77

#define ALWAYS static inline __attribute__((always_inline))

struct channel_leg;

/* The work of a party. Return: 0, CHANNEL_NOT_RUN, or a failure. */
typedef int channel_party(struct channel_leg *leg);

/* The work of channel_load.h. */
enum channel_shape {
	CHANNEL_STREAM, /* one way, as fast as possible */
	CHANNEL_TRIP,   /* a message and its echo */
	CHANNEL_PACED,  /* one way, with a pause before each message */
};

/* One way to do the work of a case, which is one row. */
struct channel_way {
	const char *impl;
	const char *remark;
	channel_party *first;         /* party 0 */
	channel_party *others;        /* NULL: there is only one party */
	unsigned readers;             /* number of the others; 0: one */
	enum petal_channel_role role; /* of party 0 */
	uint32_t flags;               /* of the channel */
	uint32_t bytes;               /* of a message; 0: CHANNEL_SMALL */
	uint32_t count;    /* channels to open, or bytes of a bare pipe */
	uint32_t think_ns; /* pause before each message */
	const char
		*program; /* the file that does the work, beside this program */
	const char *argument;
	enum channel_shape shape;
	uint32_t idle;  /* further senders of the channel, which send nothing */
	uint32_t lanes; /* channels that one thread reads; 0: one */
	uint32_t fanout; /* lossless subscribers that one thread reads; 0: a queue */
	uint32_t gap_ns; /* between the sends of a paced channel_stream(); 0: none */
	bool is_batch;
	bool has_set; /* the reader uses a wait set */
	bool is_warm; /* the sender repeats its claim during a pause */
	bool is_peer;
	bool is_traced; /* the system calls of the parties are counted */
};

/* The result of a leg. All times are for one message, round trip or call. */
struct channel_score {
	uint64_t n; /* samples */
	double p50_ns;
	double p99_ns;
	double p999_ns;
	double max_ns;
	double ns; /* the figure that is compared with the floor's */
	double cpu_ns;
	double missed; /* share of the messages that the first subscriber has not got */
	double crowding[2]; /* of each party's core: see load_probe() */
	char version[64];
	char note[384];
};

struct channel_counts {
	uint64_t calls;
	uint64_t allocations;
	uint64_t faults;
};

/* The results of one party. */
struct channel_seat {
	_Alignas(128) struct petal_u64 stops; /* two for each system call */
	uint64_t messages;                    /* sent, or taken or missed */
	uint64_t cpu_ns;
	struct channel_counts counts[3]; /* open, first message, all others */
	int result;
	char why[256];
};

/* The memory that the parties of a leg share. */
struct channel_court {
	struct petal_u32 arrivals;
	struct petal_u32 steps[2]; /* the progress of each party */
	struct channel_seat seats[CHANNEL_PARTIES_MAX];
	struct channel_score score;
	/* For the floors: the bytes to party 0, and those to party 1. */
	_Alignas(4096) uint8_t media[2][PETAL_CHANNEL_BYTES + 4096];
};

/* A leg, as one party sees it. */
struct channel_leg {
	const struct petal_options *options;
	const struct channel_way *way;
	uint64_t leg_ns;
	double ns_per_tick;
	struct channel_court *court;
	int events[2]; /* eventfds that wake party 0 and party 1 */
	unsigned party;
	struct channel_seat *seat;
	uint32_t bytes; /* of a message */
	struct petal_channel *out;
	struct petal_channel *in; /* may be the same as out */
	struct petal_pipe pipe_out;
	struct petal_pipe pipe_in;
	int epoll;
	void *claimed;
	_Alignas(64) uint8_t message[CHANNEL_SMALL]; /* before it is copied */
	struct petal_histogram *samples;             /* in ticks */
};

static inline unsigned channel_way_parties(const struct channel_way *way)
{
	return !way->others ? 1 : way->readers ? 1 + way->readers : 2;
}

/*
 * Runs the parties of a leg, of which the first four fields are set. Return: 0, CHANNEL_NOT_RUN, or
 * a failure; the score's note has the reason for both.
 */
int channel_leg_run(struct channel_leg *leg, struct channel_score *ret_score);

/* Opens a channel with the flags of the way. */
int channel_leg_open(struct channel_leg *leg, const char *name,
		     enum petal_channel_role role,
		     struct petal_channel **ret_channel);

/* Attaches to the bare pipes. */
int channel_leg_pipes(struct channel_leg *leg);

/* Waits until all parties have called this function. Their CPU time counts from here on. */
void channel_leg_meet(struct channel_leg *leg);

/* Calculates the score from the samples, each of which stands for @batch messages. */
void channel_leg_score(struct channel_leg *leg, unsigned batch);

/* Notes why the party cannot run. Return: CHANNEL_NOT_RUN. */
int channel_leg_skip(struct channel_leg *leg, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static inline uint64_t channel_leg_ticks(const struct channel_leg *leg,
					 uint64_t ns)
{
	return (uint64_t)((double)ns / leg->ns_per_tick);
}

/* The role on the other side of the channel. */
static inline enum petal_channel_role
channel_reader_of(enum petal_channel_role writer)
{
	return writer == PETAL_CHANNEL_SEND   ? PETAL_CHANNEL_RECEIVE
	       : writer == PETAL_CHANNEL_CALL ? PETAL_CHANNEL_SERVE
					      : PETAL_CHANNEL_SUBSCRIBE;
}

/* channel_trip.c: round trips. One function serves both parties. */
channel_party channel_trip_pipe, channel_trip_claim, channel_trip_copy,
	channel_trip_queues, channel_trip_eventfd, channel_trip_epoll,
	channel_trip_loan;

/* channel_stream.c */
channel_party channel_stream_pipe, channel_stream, channel_stream_recorder;

/* The transports of channel_load.h. */
channel_party channel_load_petal, channel_load_bare, channel_load_aeron,
	channel_load_rte;

/* channel_bystanders.c */
channel_party channel_bystander_calls, channel_bystander_sleepers,
	channel_bystander_interrupts;

/* channel_count.c */
channel_party channel_count;
/* Fills the score from the counts of both parties. */
int channel_count_score(struct channel_court *court);

/* channel_open.c */
channel_party channel_open_many;

/* channel_program.c: the loop of the programs in other languages, and such a program. */
channel_party channel_program_c, channel_program;

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_QUEUE_REPORTER_H
#define PETAL_FABRIC_CLI_QUEUE_REPORTER_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/cli/pipeline/why.h"
#include "shm/atomic.h"

/**
 * DOC: reporter - a thread that tells how far petal put has come, while that one waits
 *
 *    put -- counts --> [ teller ] <-- looks twice a second -- thread --> standard error
 *     ^                                                         |
 *     +------------------------ stop_fd ------ Ctrl-C, SIGTERM -+
 *
 * A terminal is shown the number of messages. Whoever waits for more than two seconds hears
 * for what, on any standard error. A signal to end makes stop_fd readable: then put has two
 * seconds to end in order. After that, or with a second signal, the thread says how far
 * it has come, and ends the process.
 *
 * A second thread asks the nodes for the cause of a wait, because a node may answer late.
 *
 * Threads: open, close and the counts are the main thread's.
 */

/* What petal put waits for. */
enum cli_teller_wait {
	CLI_TELLER_NOTHING,
	CLI_TELLER_ROOM,
	CLI_TELLER_ANSWER, /* from the ring's primary */
	CLI_TELLER_OTHERS, /* who are to take the messages, or to be done with them */
};

struct cli_teller {
	const char *what;      /* a message has reached, as "at disk2" */
	struct petal_u64 done; /* messages that have */
	struct petal_u64
		sent; /* messages that are in the ring, or on their way */
	struct petal_u64 waits_ns; /* since then; 0: it does not */
	struct petal_u32 wait;     /* enum cli_teller_wait */
	const struct cli_plan *plan;
	enum petal_level level;
	struct petal_u32 jam_queue; /* that leaves no room; 0: none is known */
	struct petal_u32 signal;    /* that came; 0: none */
	int stop_fd;                /* becomes readable with a signal to end */
	/* Private. */
	int end_fd;
	int signal_fd;
	pthread_t thread;
	pthread_mutex_t lock; /* for the three fields below */
	bool asks;            /* the second thread runs */
	uint64_t cause_ns;    /* waits_ns of the wait that has this cause */
	char cause[CLI_WHY_BYTES]; /* "": the nodes know none */
};

/**
 * cli_teller_open() - begin to tell; signals to end are the thread's from now on
 * @ret_teller, @plan: must last until the process ends, because a question may outlive the teller
 *
 * Return: 0, or -errno.
 */
int cli_teller_open(struct cli_teller *ret_teller, const char *what,
		    const struct cli_plan *plan, enum petal_level level);

/** cli_teller_waits() - from now on, or still, for this */
void cli_teller_waits(struct cli_teller *teller, enum cli_teller_wait wait);

/** cli_teller_jam() - why there is no room, as far as is known */
void cli_teller_jam(struct cli_teller *teller, uint32_t queue);

/** cli_teller_blame() - give the cause of the present wait, if the nodes are on other hosts */
void cli_teller_blame(struct cli_teller *teller, const char *cause);

/** cli_teller_cause() - what the nodes have said about the present wait, or "" */
void cli_teller_cause(struct cli_teller *teller, char ret_cause[CLI_WHY_BYTES]);

/** cli_teller_signal() - which signal to end has come, or 0 */
int cli_teller_signal(const struct cli_teller *teller);

/** cli_teller_close() - be silent; the terminal's line is clean then */
void cli_teller_close(struct cli_teller *teller);

#endif

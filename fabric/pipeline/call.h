/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_PIPELINE_CALL_H
#define PETAL_FABRIC_PIPELINE_CALL_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/trace.h"
#include "fabric/pipeline/plan.h"
#include "fabric/program/access.h"
#include "fabric/program/option.h"
#include "fabric/ring.h"

/**
 * DOC: call - what petal put, take and graph were called with
 */

/* For room, an answer, or another primary, while nothing moves. */
#define CLI_CALL_PATIENCE_NS PETAL_S(20)

/* Values of options that cli_call_read() turns into numbers; NULL: not given. */
struct cli_call_texts {
	const char *count, *delay, *expire, *key, *id;
};

struct cli_call {
	const char *name; /* of the command */
	struct cli_call_texts given;
	struct cli_plan plan;
	const char *queue_name; /* NULL: the command names none */
	uint32_t queue;
	enum petal_level level;
	bool whole; /* put: all of the input is one message; take: the reverse */
	bool raw; /* put: lines keep a carriage return and a byte-order mark */
	bool follow; /* take: wait for more */
	bool back;   /* take: put back where it was */
	bool look;   /* take: only show */
	bool remove; /* take: of the dead, too */
	bool is_dead;
	bool names;   /* take: and what each is called */
	bool refused; /* take: a message that its key does not open */
	bool svg;     /* graph */
	uint64_t count;
	uint64_t back_lsn; /* take: of the first that was put back; 0: none was */
	/* take: an acknowledgement whose end was not heard, and of how many messages; 0: none */
	uint64_t unsure_session, unsure_sequence;
	unsigned unsure_count;
	uint64_t delay_ms;  /* put */
	uint64_t expire_ms; /* 0: as the queue says */
	uint64_t key;
	uint64_t id;       /* of the next message; 0: they have none */
	const char *until; /* put: others have done that; NULL: nothing */
	const char *sign;  /* put: the originator's key file; NULL: none */
	bool traced;       /* put */
	struct petal_trace cause; /* of all of them; or off */
	uint64_t trace_seed;      /* of the next one's own */
};

/**
 * cli_call_read() - read options, the pipeline's file, and the queue
 * @options: they point into @call
 * @wants_queue: the command has a queue behind the file
 *
 * Return: -1 to go on; or the exit code, and the reason is said.
 */
int cli_call_read(int argc, char **argv, const struct cli_option *options,
		  void (*usage)(FILE *to), bool wants_queue,
		  struct cli_call *call);

/**
 * cli_call_find() - open the pipeline's ring, whose number the queue has then
 *
 * Return: 0; or the exit code, and the reason is said.
 */
int cli_call_find(struct cli_call *call, struct petal_node *node,
		  struct petal_ring *ring);

/**
 * cli_call_work() - how far all queues of a ring are
 * @ret_done: messages that are done, ever
 * @ret_held: that somebody has, or that come again later
 *
 * Return: 0, or -PETAL_EUNKNOWN, and nothing has changed.
 */
int cli_call_work(struct petal_ring *ring, uint64_t *ret_done,
		  uint64_t *ret_held);

/**
 * cli_call_is_denied() - whether this user may use none of the nodes that serve a pipeline here
 * @ret_reason: as for cli_access_refused()
 */
bool cli_call_is_denied(const struct cli_plan *plan,
			char ret_reason[CLI_ACCESS_BYTES]);

/** cli_call_refused() - say why a node did not open the ring; returns 1 */
int cli_call_refused(const struct cli_call *call, const struct petal_node *node,
		     int err);

/** cli_call_complain() - "petal NAME: WHAT: the error"; returns 1 */
int cli_call_complain(const struct cli_call *call, const char *what, int err);

#endif

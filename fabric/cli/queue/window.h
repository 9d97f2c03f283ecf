/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_QUEUE_WINDOW_H
#define PETAL_FABRIC_CLI_QUEUE_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/queue.h"
#include "actors/trace.h"
#include "fabric/cli/pipeline/link.h"

/**
 * DOC: window - the messages of petal put that are under way, in the order of the input
 *
 *    first                                  end
 *      | at its level | at its level | sent | waits for room |
 *
 * Each message has a call of the client, without a deadline. After the first failure, the window
 * cancels the other calls. Then the input has three parts: acknowledged messages, messages whose
 * outcome is unsure, and a rest that was not put.
 */

#define CLI_WINDOW 1024u
/* The window is full with so many messages if they are awaited, or if they have so many bytes. */
#define CLI_WINDOW_SMALL 64u
#define CLI_WINDOW_BYTES (256u << 10)

struct cli_window_message {
	struct petal_client_call call;
	struct petal_output output;
	struct petal_trace trace;
	void *bytes;
	uint64_t line;
	bool is_over; /* the call has ended */
};

/* The caller sets the first three fields, and zeroes the others. */
struct cli_window {
	struct cli_link *link;
	enum petal_level level;
	enum petal_fate until; /* PETAL_FATE_WAITS: the level is enough */
	uint64_t first, end;   /* numbers of messages */
	uint64_t bytes;        /* of those */
	uint64_t acknowledged, unsure;
	uint64_t answers; /* calls that have succeeded */
	uint64_t rest_line; /* the first line of the rest; 0: no message was refused */
	int err;            /* the first failure, or 0 */
	char why[CLI_LINK_WHY_BYTES]; /* the client's words for it */
	struct cli_window_message messages[CLI_WINDOW];
};

/** cli_window_room() - how many messages may be under way now */
static inline uint64_t cli_window_room(const struct cli_window *window)
{
	return window->until != PETAL_FATE_WAITS ||
			       window->bytes >= CLI_WINDOW_BYTES
		       ? CLI_WINDOW_SMALL
		       : CLI_WINDOW;
}

/**
 * cli_window_add() - copy a message, and begin to put it; the window must have room
 *
 * Return: as petal_client_start().
 */
int cli_window_add(struct cli_window *window, const struct petal_output *output,
		   uint64_t line);

/**
 * cli_window_step() - step the client, and count the messages whose calls have ended
 *
 * Return: true if the ring was deleted, and cli_window_repeat() can put the others into a new one.
 */
bool cli_window_step(struct cli_window *window, uint64_t deadline_ns);

/** cli_window_repeat() - begin all puts again, after the link has got a new client */
void cli_window_repeat(struct cli_window *window, uint32_t queue);

/** cli_window_puts() - whether a message has not reached its level yet */
bool cli_window_puts(const struct cli_window *window);

/** cli_window_fail() - note a failure, and cancel the puts; waits for workers go on */
void cli_window_fail(struct cli_window *window, int err, const char *why);

/** cli_window_close() - close the link, and free the memory */
void cli_window_close(struct cli_window *window);

#endif

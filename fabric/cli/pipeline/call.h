/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_CALL_H
#define PETAL_FABRIC_CLI_PIPELINE_CALL_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/trace.h"
#include "fabric/cli/pipeline/link.h"
#include "fabric/program/access.h"
#include "fabric/program/option.h"

/**
 * DOC: call - what petal put, take and graph were called with
 */

/* The default time for a ring that is full, or was never reached. */
#define CLI_CALL_PATIENCE_NS PETAL_S(20)

#define CLI_CALL_HELP                                                            \
	"FILE is a pipeline, or a program that petal run serves. DIR is the "    \
	"directory\nof a node on this host, such as petalith/a. With PETAL_URL " \
	"set, RING alone\nis enough.\n\n"

/* Values of options that cli_call_read() turns into numbers; NULL: not given. */
struct cli_call_texts {
	const char *count, *delay, *expire, *key, *id, *patience, *url, *dir;
};

/* The action of petal take on a message. */
enum cli_take_action {
	CLI_TAKE_REMOVE, /* after it is delivered */
	CLI_TAKE_SHOW,   /* a dead letter, which stays */
	CLI_TAKE_BACK,   /* put a dead letter back where it failed */
};

/* Where petal take delivers a message. */
enum cli_take_target {
	CLI_TAKE_TO_DEVICE, /* such as a terminal or /dev/null */
	CLI_TAKE_TO_FILE,
	CLI_TAKE_TO_PIPE, /* or a socket */
	CLI_TAKE_TO_PROGRAM,
};

struct cli_call {
	const char *name; /* of the command */
	struct cli_call_texts given;
	struct cli_plan plan;
	struct cli_link link;
	uint64_t patience_ns;   /* 0: the option is not given */
	const char *queue_name; /* NULL: the command names none */
	uint32_t queue;
	enum petal_level level;
	bool whole; /* put: all of the input is one message; take: the reverse */
	bool raw; /* put: lines keep a carriage return and a byte-order mark */
	bool follow; /* take: wait for more */
	enum cli_take_action action;
	enum cli_take_target target;
	uint64_t shown; /* take: messages that it leaves in the queue */
	char **program; /* take: gets each message; NULL: standard output does */
	bool is_dead;
	bool is_terminal; /* standard output, which then gets only text */
	bool names;       /* take: and what each is called */
	bool refused;     /* take: a message that its key does not open */
	bool svg;         /* graph */
	uint64_t count;
	uint64_t news; /* take: letters that --back holds, because they came after its start */
	uint64_t back_lsn; /* take: of the first that was put back; 0: none was */
	/* take: a listing ends with this record, and has come to this position; 0: not known yet */
	uint64_t last_lsn;
	struct petal_position next;
	unsigned lane; /* take: the first one of the shard whose letters it has come to */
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
 * @options: they point into @call, which must be zero
 * @wants_queue: the command has a queue behind the file
 *
 * Return: -1 to go on; or the exit code, and the reason is said.
 */
int cli_call_read(int argc, char **argv, const struct cli_option *options,
		  void (*usage)(FILE *to), bool wants_queue,
		  struct cli_call *call);

/**
 * cli_call_read_patience() - read the value of --patience
 * @text: seconds, or "forever"; NULL: the option is not given, and *@ret_ns becomes 0
 *
 * Return: false after a sentence on standard error.
 */
bool cli_call_read_patience(const char *command, const char *text,
			    uint64_t *ret_ns);

/**
 * cli_call_find() - open call->link, and learn the number of the queue
 *
 * Return: 0; or the exit code, and the reason is said.
 */
int cli_call_find(struct cli_call *call);

/** cli_call_patience() - how long to wait for a ring that is full, or was never reached */
static inline uint64_t cli_call_patience(const struct cli_call *call)
{
	return call->patience_ns != 0 ? call->patience_ns
				      : CLI_CALL_PATIENCE_NS;
}

/**
 * cli_call_outwaits() - whether a running command still waits for a ring that does not answer
 * @since_ns: when the wait began
 *
 * Without --patience, the wait ends only if the nodes belong to a petal run that has ended.
 */
bool cli_call_outwaits(const struct cli_call *call, uint64_t since_ns);

/**
 * cli_call_is_denied() - whether this user can use no node of the pipeline on this host
 * @ret_reason: as for cli_access_refused()
 */
bool cli_call_is_denied(const struct cli_plan *plan,
			char ret_reason[CLI_ACCESS_BYTES]);

/** cli_call_print_text() - print a message for a terminal: see cli_text_print() */
void cli_call_print_text(const char *bytes, size_t length);

/** cli_call_is_line() - whether a message has no NUL byte, and no newline before its last byte */
bool cli_call_is_line(const char *bytes, size_t length);

/** cli_call_complain() - "petal NAME: WHAT: the error"; returns 1 */
int cli_call_complain(const struct cli_call *call, const char *what, int err);

#endif

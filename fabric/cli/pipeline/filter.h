/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_FILTER_H
#define PETAL_FABRIC_CLI_PIPELINE_FILTER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "actors/supervisor.h"

/**
 * DOC: filter - any program, as what works on a message
 *
 *    message --> standard input   [ bash -c COMMAND ] 1, 3, 4, 5 --> outputs
 *                                          |
 *                                          +--> exit status: 0, it is done
 *
 * The program is started for each message. Its descriptor 1 is the first output, 3 the
 * second, and so on. A kept program is started once, and answers each line with a line:
 *
 *    form     standard input    answer
 *    named    NAME MESSAGE      NAME RESULT on descriptor 3; standard output is only a log
 *    plain    MESSAGE           RESULT on standard output
 *
 * In the plain form, a surplus line looks like an answer. The filter notices such a line if the
 * line comes between two messages, together with another line, or before the program has read its
 * message.
 *
 * Whoever has something else to do looks after it now and then, while it works.
 *
 * It has options.timeout_ns, not counting the time between two waits. Then it is killed, with
 * all that it has started (remains.h). A process that a program leaves running when it ends
 * lives until cli_filter_close(). When this process is killed, the kernel kills the program,
 * and petal run the rest.
 *
 * Threads: one.
 */

#define CLI_FILTER_OUTPUTS_MAX 4u
#define CLI_FILTER_REASON_BYTES 64u
#define CLI_FILTER_NAME_BYTES 128u /* of a message, with the final 0 */

enum cli_filter_kept {
	CLI_FILTER_KEPT_NO,
	CLI_FILTER_KEPT_PLAIN,
	CLI_FILTER_KEPT_NAMED,
};

/* A line of a kept program that answers no message. */
enum cli_filter_surplus {
	CLI_FILTER_SURPLUS_NONE,
	/* The line came before the program read its first message, and was dropped. */
	CLI_FILTER_SURPLUS_EARLY,
	/* The line came after an answer, which may have been wrong. The program was ended. */
	CLI_FILTER_SURPLUS_LATE,
};

struct cli_filter_options {
	const char *command; /* for CLI_SHELL; stays the caller's */
	enum cli_filter_kept kept;
	unsigned output_count; /* at most CLI_FILTER_OUTPUTS_MAX */
	uint32_t bytes_max;    /* of all outputs of one message together */
	uint64_t timeout_ns;
};

struct cli_filter_output {
	uint8_t *bytes;
	uint32_t length;
	int fd; /* private: where it comes from */
};

/* The message, on its way in. */
struct cli_filter_feed {
	struct iovec
		parts[4]; /* name, blank, message, newline; each may be empty */
	uint32_t total;   /* bytes of all parts */
	uint32_t sent;
	uint64_t late_ns; /* a program that has read nothing by then is busy */
	bool holds; /* the newline waits until the program has read the rest */
};

struct cli_filter {
	struct cli_filter_options options;
	struct cli_filter_output outputs[CLI_FILTER_OUTPUTS_MAX];
	char reason[CLI_FILTER_REASON_BYTES]; /* why the last one failed */
	int err; /* the same as -errno; -ECHILD: it ended, and said so */
	enum cli_filter_surplus surplus; /* the caller resets this field */
	/* Private. */
	char *script; /* what the shell runs */
	struct cli_filter_feed feed;
	uint64_t deadline_ns;
	uint64_t looked_ns; /* the last time */
	struct petal_supervisor *supervisor;
	int input_fd;
	unsigned starts;
	bool has_answered; /* the present process, at least once */
	uint32_t child;    /* 0: none runs */
	pid_t pid;
	int status; /* of the last that ended; with a signal, 128 and its number */
};

/**
 * cli_filter_open() - get ready; nothing is started yet
 *
 * Return: 0, or -errno.
 */
int cli_filter_open(const struct cli_filter_options *options,
		    struct cli_filter *ret_filter);

/**
 * cli_filter_begin() - let it work on one message
 * @name: the name of the message, without blanks; only the named form uses it
 * @bytes: readable until it has done so, like @name
 *
 * Return: 0: wait for it; 1 when it failed, for filter->reason; -errno when it cannot
 * be started here at all.
 */
int cli_filter_begin(struct cli_filter *filter, const char *name,
		     const void *bytes, uint32_t length);

#define CLI_FILTER_WORKS 2

/**
 * cli_filter_wait() - until it is done with the message
 * @until_ns: or until then
 *
 * The outputs are there until the next message.
 *
 * Return: 0; 1 when it failed, for filter->reason; CLI_FILTER_WORKS: wait again.
 */
int cli_filter_wait(struct cli_filter *filter, uint64_t until_ns);

/**
 * cli_filter_idle() - look for a surplus line of a kept program, between two messages
 *
 * The outputs of the last message are gone after this call. cli_filter_begin() looks, too.
 */
void cli_filter_idle(struct cli_filter *filter);

/** cli_filter_close() - end what runs, and forget all */
void cli_filter_close(struct cli_filter *filter);

#endif

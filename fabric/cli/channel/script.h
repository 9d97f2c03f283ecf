/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_CHANNEL_SCRIPT_H
#define PETAL_FABRIC_CLI_CHANNEL_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/cli/queue/input.h"
#include "fabric/program/option.h"
#include "rings/channel.h"

/**
 * DOC: script - the parts of "petal channel", by which a script takes part in a channel
 *
 *    channel.c          verbs and options
 *    script.c   the open channel, signals, and waits that explain themselves
 *    write.c    send, publish, call
 *    read.c     receive, subscribe, serve
 *    output.c   a message goes to standard output
 *    fields.c   the fields of a typed message, and the type itself
 *    child.c    a message goes to a command
 *
 * SIGINT, SIGTERM and SIGHUP end each wait with -EINTR. A timer interrupts blocking system calls
 * once a second, so that none misses such a signal.
 */

#define CLI_SCRIPT_SILENCE_NS PETAL_S(2) /* a longer wait gets a sentence */
#define CLI_SCRIPT_BATCH 512u            /* lines that move together */

struct cli_script {
	const char *command; /* such as "petal channel send" */
	const char *name;
	enum petal_channel_role role;
	struct petal_channel_setup setup;
	uint64_t count;      /* messages until the end; UINT64_MAX: no limit */
	uint64_t timeout_ns; /* of each wait */
	uint32_t peers;      /* programs on the other side to wait for */
	bool is_whole;       /* messages are no lines */
	bool tells_events;
	struct petal_channel_set *set; /* only with @tells_events */
	struct cli_texts files;
	char **words; /* behind the name: messages or a command; NULL ends them */
	struct petal_channel *channel;
	int stop_fd;      /* readable after a signal */
	uint64_t done;    /* messages so far */
	uint64_t said_ns; /* time of the last sentence about a wait; 0: none */
	int pipe_bytes; /* first size of the pipe at standard output; 0: no pipe */
	bool has_terminal; /* at standard output */
};

/** cli_script_make() - a script with the default options */
struct cli_script cli_script_make(const char *command,
				  enum petal_channel_role role);

/**
 * cli_script_options() - read a verb's options
 * @common: the options of struct cli_script that it takes, each between spaces; NULL: all
 * @own: its further options, or NULL
 *
 * Return: -1 to go on with the arguments from argv[optind], or the exit code.
 */
int cli_script_options(struct cli_script *script, int argc, char **argv,
		       const char *common, const struct cli_option *own,
		       void (*help)(FILE *to));

/** cli_script_refuse() - say that an option's value is wrong; returns false */
bool cli_script_refuse(const struct cli_script *script, const char *option,
		       const char *value, const char *expected);

/** cli_script_seconds() - read an option's value, unless it is NULL; false: it was refused */
bool cli_script_seconds(const struct cli_script *script, const char *option,
			const char *text, uint64_t *ret_ns);

/** cli_script_say() - print a sentence on standard error, behind the command's name */
void cli_script_say(const struct cli_script *script, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/** cli_script_signal() - the signal that has told the command to end; 0: none */
int cli_script_signal(void);

/** cli_script_may_speak() - whether a wait gets a sentence now: at most one in a minute does */
bool cli_script_may_speak(struct cli_script *script);

/**
 * cli_script_wait() - make a call that waits, for up to @script->timeout_ns
 * @attempt: the call, which is repeated after the sentence about a long wait
 *
 * Return: the last result of @attempt.
 */
int cli_script_wait(struct cli_script *script,
		    int (*attempt)(struct cli_script *script, void *self,
				   uint64_t timeout_ns),
		    void *self);

/** cli_script_next() - petal_channel_next() by cli_script_wait() */
int cli_script_next(struct cli_script *script,
		    struct petal_channel_message *ret_message);

/* Functions that return an exit code have said what is wrong. */

/** cli_script_fail() - explain an error of the channel; returns the exit code */
int cli_script_fail(struct cli_script *script, int err);

/** cli_script_catch() - catch the signals, as cli_script_open() does; returns the exit code */
int cli_script_catch(struct cli_script *script);

/** cli_script_open() - open the channel, and wait for @script->peers; returns the exit code */
int cli_script_open(struct cli_script *script);

/** cli_script_close() - close the channel; unless @is_finished, its last message comes again */
void cli_script_close(struct cli_script *script, bool is_finished);

/** cli_script_write(), cli_script_read() - do the verb's work; return the exit code */
int cli_script_write(struct cli_script *script);
int cli_script_read(struct cli_script *script);

/**
 * cli_script_print() - write a message to standard output; returns the exit code
 *
 * For a receiver, a message in a pipe counts as written when the pipe's reader has read it.
 */
int cli_script_print(struct cli_script *script,
		     const struct petal_channel_message *message);

/** cli_script_print_all() - the same for several lines at once, but not to a terminal */
int cli_script_print_all(struct cli_script *script,
			 const struct petal_channel_message *messages,
			 uint32_t count);

/**
 * cli_script_fields() - format a message of a channel whose type is a struct
 * @ret_json: one line, which the caller frees
 *
 * Return: 0; -ENODATA: the message is no struct; or another error of the channel.
 */
int cli_script_fields(struct cli_script *script,
		      const struct petal_channel_message *message,
		      char **ret_json);

/**
 * cli_script_struct() - fill a struct from a JSON object; returns the exit code
 * @bytes: space for the struct
 */
int cli_script_struct(struct cli_script *script,
		      const struct petal_channel_type *type, const char *text,
		      size_t length, void *bytes);

/** cli_script_type() - print the type of a channel that is not open; returns the exit code */
int cli_script_type(struct cli_script *script, bool of_answers, bool as_schema);

/**
 * cli_script_output() - write a message to a descriptor, with a newline unless @script->is_whole
 *
 * Return: 0, or -errno.
 */
int cli_script_output(struct cli_script *script, int fd,
		      const struct petal_channel_message *message);

/**
 * cli_script_run() - run the command @script->words with a message on its standard input
 * @ret_answer: gets its standard output, for cli_input_whole(), and must be closed. NULL: the
 *	command writes to our standard output.
 *
 * Return: 0; 1: the command has failed, which was said; -errno: it could not run to its end.
 */
int cli_script_run(struct cli_script *script,
		   const struct petal_channel_message *message,
		   struct cli_input *ret_answer);

#endif

/* SPDX-License-Identifier: Apache-2.0 */

/*
 * Chooses the engine that writes the journal, and gives the reason.
 *
 * If io_uring does not start, for whatever reason, the posix engine is used. A
 * seccomp profile may answer with any error, so the error does not show the
 * reason. If memory or a descriptor is missing, the second engine fails, too,
 * and reports it. An error of a later write never leads to another engine,
 * because nobody knows what that write has left on the disk.
 *
 * The engine is chosen when the journal opens, because a container may refuse
 * io_uring. A later failure does not try the other engine, because the disk's
 * contents are unknown then. Rejected: Linux AIO, because io_submit() waits if
 * the file system refuses O_DIRECT.
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/journal/private.h"

static int engine_start(struct petal_journal *journal,
			const struct petal_journal_io_engine *engine)
{
	int err = engine->open(SLOTS, BUFFERS, &journal->io);

	if (!err)
		journal->engine = engine;
	return err;
}

/* Returns what an operator should look at first. */
static const char *usual_cause(int err)
{
	switch (err) {
	case -EPERM:
	case -EACCES:
		return " (seccomp, or kernel.io_uring_disabled)";
	case -ENOSYS:
		return " (seccomp, or a kernel without it)";
	case -ENOMEM:
		return " (the limit of locked memory)";
	default:
		return "";
	}
}

/* Quotes the C library's text, which an operator can look up. */
static void say_refusal(int err, char *ret_why)
{
	if (err == -ENOPKG)
		snprintf(ret_why, PETAL_JOURNAL_WHY_BYTES,
			 "this petalith was built without io_uring");
	else
		snprintf(ret_why, PETAL_JOURNAL_WHY_BYTES,
			 "the kernel refuses io_uring: %s%s",
			 strerrordesc_np(-err), usual_cause(err));
}

int petal_journal_engine_open(struct petal_journal *journal,
			      enum petal_journal_engine wanted,
			      char ret_why[PETAL_JOURNAL_WHY_BYTES])
{
	int err;

	if (wanted == PETAL_JOURNAL_POSIX) {
		snprintf(ret_why, PETAL_JOURNAL_WHY_BYTES,
			 "the configuration asks for it");
		return engine_start(journal, &petal_journal_posix);
	}
	err = engine_start(journal, &petal_journal_uring);
	if (!err) {
		snprintf(ret_why, PETAL_JOURNAL_WHY_BYTES, "%s",
			 wanted == PETAL_JOURNAL_AUTO ? "the kernel allows it"
						      : "the configuration "
							"asks for it");
		return 0;
	}
	say_refusal(err, ret_why);
	if (wanted == PETAL_JOURNAL_IO_URING)
		return -EOPNOTSUPP;
	return engine_start(journal, &petal_journal_posix);
}

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_SHM_INVARIANT_H
#define PETAL_SHM_INVARIANT_H

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/**
 * DOC: invariant - stop a process whose private state is wrong
 *
 *    PETAL_INVARIANT("journal.overwrites_only_freed", end <= limit);
 *
 *    petald: invariant journal.overwrites_only_freed is broken (fabric/journal/batch.c:120)
 *
 * The name begins with the header that states the invariant. The check is part of every build, also
 * with NDEBUG, so the condition has no side effects, and takes constant time on a hot path.
 *
 * A failure logs one line and calls abort(). Nothing is flushed or closed, so peers see an ordinary
 * crash, and the wrong state reaches neither a disk nor the wire.
 *
 * Only a bug in this process may make a condition false. It must not depend on shared memory, a
 * message, a file or the wall clock, unless the value was copied and checked first. Otherwise a
 * client could stop a node, or one stored record could stop each primary in turn.
 */

#define PETAL_INVARIANT(name, condition)                             \
	(__builtin_expect(!!(condition), 1)                          \
		 ? (void)0                                           \
		 : petal_invariant_fail(                             \
			   "invariant " name " is broken (" __FILE__ \
			   ":" PETAL_INVARIANT_LINE(__LINE__) ")"))

#define PETAL_INVARIANT_LINE(line) PETAL_INVARIANT_QUOTE(line)
#define PETAL_INVARIANT_QUOTE(line) #line

/* A program with a log of its own defines this. Otherwise the line goes to standard error. */
void petal_invariant_log(const char *text) __attribute__((weak));

static __attribute__((cold, noinline, noreturn, unused)) void
petal_invariant_fail(const char *text)
{
	if (petal_invariant_log != NULL)
		petal_invariant_log(text);
	else
		dprintf(STDERR_FILENO, "%s: %s\n",
			program_invocation_short_name, text);
	abort();
}

#endif

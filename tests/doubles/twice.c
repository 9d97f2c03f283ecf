/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A journal with a bug (LD_PRELOAD): while the file PETAL_TWICE exists, it reports batches twice.
 */
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/journal/journal.h"

int petal_journal_poll(struct petal_journal *journal,
		       struct petal_journal_done *done, unsigned int max)
{
	void *symbol = dlsym(RTLD_NEXT, "petal_journal_poll");
	__typeof__(petal_journal_poll) *next;
	int count;

	memcpy(&next, &symbol, sizeof(next));
	count = next(journal, done, max);
	if (count == 0 || (unsigned int)count == max ||
	    access(getenv("PETAL_TWICE"), F_OK) < 0)
		return count;
	done[count] = done[count - 1];
	return count + 1;
}

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CONFIG_RESERVE_H
#define PETAL_FABRIC_CONFIG_RESERVE_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: reserve - disk space for the files that a node has to create while its disk is full
 *
 * The journal, its bases and the promises are overwritten in place. But C-Raft creates its files
 * at each start and after each snapshot, and the node's small files are replaced as a whole. So an
 * empty file holds their space. It shrinks just before a file is created that would not fit, and a
 * thread takes that space back as soon as it is free again.
 *
 * Always true: the file takes no space that a writer has asked for in the last seconds and not
 * settled. Checked by tests/unit/fabric/registry_reserve_test.c, which runs without the thread.
 *
 * Beyond the writers' own space, the file grows only while the disk keeps 16 MiB free.
 *
 * Threads: any. Failure: a reserve that is short or missing changes nothing else.
 *
 * Another program may take lent space before the writer does. The writer then tries again later
 * (fabric/registry/resume.c). C-Raft cannot use a file that exists, so none is handed over.
 */

#define PETAL_RESERVE_FILE "reserve"
#define PETAL_RESERVE_BYTES (UINT64_C(12) << 20)
/* The small files that a node creates at its start. */
#define PETAL_RESERVE_START_BYTES (256u << 10)

/* All zero: closed. The other functions then do nothing, as they do for NULL. */
struct petal_reserve {
	bool is_open, is_closing, has_thread;
	int fd;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	uint64_t lent_bytes;
	uint64_t asked_ns;    /* the last call of petal_reserve_lend() */
	uint64_t asked_bytes; /* the sum of all such calls */
};

struct petal_reserve_loan {
	uint64_t unused_bytes; /* of the disk, before the loan */
	uint64_t asked_bytes;  /* of the reserve, after the loan */
};

/* Opens or creates the file in @dir. */
void petal_reserve_open(struct petal_reserve *reserve, const char *dir);

/* Allocates the file now, and again whenever it is short. */
void petal_reserve_keep(struct petal_reserve *reserve);

/* Frees the part of @bytes that the disk lacks. @has_failed: all, because a quota may not show. */
struct petal_reserve_loan petal_reserve_lend(struct petal_reserve *reserve,
					     uint64_t bytes, bool has_failed);

/*
 * The writer is done. Takes at once what it has left unused or has freed, but nothing that others
 * have asked for meanwhile. A loan that is never settled goes back after a few seconds.
 */
__attribute__((visibility("hidden"))) void
petal_reserve_settle(struct petal_reserve *reserve,
		     struct petal_reserve_loan loan);

/* Takes back what it can. Call it after the writers have closed their files. */
void petal_reserve_close(struct petal_reserve *reserve);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_DAEMON_STORAGE_PROMISE_WRITER_H
#define PETAL_FABRIC_DAEMON_STORAGE_PROMISE_WRITER_H

#include <stdbool.h>

#include "fabric/replica/storage/promise.h"

/**
 * DOC: promise_writer - a thread that writes the file of promises
 *
 * A synchronous write to a hung disk never returns. So a thread makes the write, and the loop waits
 * for it only for a limited time. The limit counts from the beginning of the write, so a write
 * that hangs delays the loop only once.
 *
 * Threads: the loop's thread calls these functions.
 */

struct daemon_scribe;

/*
 * Lets a thread write the blocks of @promise from now on. NULL: the process gets no thread, and the
 * loop writes them itself.
 */
struct daemon_scribe *daemon_scribe_open(struct petal_promise *promise);

/* Whether a write is under way. @scribe may be NULL. */
bool daemon_scribe_is_busy(struct daemon_scribe *scribe);

/* Waits for the write that is under way, and ends the thread. @scribe may be NULL. */
void daemon_scribe_close(struct daemon_scribe *scribe);

#endif

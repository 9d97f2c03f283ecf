/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_QUEUE_PROGRESS_H
#define PETAL_FABRIC_CLI_QUEUE_PROGRESS_H

#include <stddef.h>
#include <stdint.h>

#include "fabric/cli/pipeline/call.h"
#include "fabric/cli/queue/window.h"
#include "fabric/secret.h"

/**
 * DOC: progress - how much of an input petal put --id has put
 *
 *    input    | stored by an earlier run | saved | confirmed | in flight |
 *               compared, and skipped              the queue remembers their ids
 *
 * The ring keeps one record for each input (fabric/log/dedup.h): a number of messages, and
 * their digest. So the ids of the messages need to cover only the time between two saves.
 *
 * Always true: the saved messages are on two disks, so no failure keeps the record but loses them.
 */

#define CLI_PROGRESS_HASHES (2 * CLI_WINDOW)

/* The caller sets the first two fields, and zeroes the others. */
struct cli_progress {
	struct cli_call *call;
	const struct petal_secret *secret; /* of the queue; NULL: none */
	uint64_t stored;                   /* messages of earlier runs */
	uint32_t stored_digest;
	uint64_t count; /* messages of the input so far */
	uint64_t hashes
		[CLI_PROGRESS_HASHES]; /* of the first n messages, for the last values of n */
};

/**
 * cli_progress_load() - read what earlier runs have saved
 *
 * Return: 0; -EAGAIN: ask again; or another error, for the reason in petal_client_why().
 */
int cli_progress_load(struct cli_progress *progress);

/**
 * cli_progress_add() - count the next message of the input
 *
 * Return: 0; 1 if an earlier run has put it; or -EEXIST if that run had another input.
 */
int cli_progress_add(struct cli_progress *progress, const void *bytes,
		     size_t length);

/**
 * cli_progress_save() - record that the queue has the first @count messages
 * @count: at most CLI_WINDOW + 1 below progress->count
 *
 * Return: as cli_progress_load().
 */
int cli_progress_save(struct cli_progress *progress, uint64_t count);

#endif

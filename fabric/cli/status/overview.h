/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_OVERVIEW_H
#define PETAL_FABRIC_CLI_STATUS_OVERVIEW_H

#include <stdint.h>

#include <jansson.h>

#include "fabric/cli/status/model.h"
#include "fabric/log/log.h"

/**
 * DOC: overview - a cluster at a glance, for petal top and the page of petal metrics
 *
 * Both show a result of cli_status_join(), and one sentence about the bottleneck. petal status
 * shares some of their words.
 */

#define CLI_GLANCE_BOTTLENECK_BYTES 480u

/**
 * cli_glance_bottleneck() - write the sentence about the bottleneck
 *
 * Return: the worst fault, which the sentence may contain; or NULL. A long queue is no fault.
 */
const char *cli_glance_bottleneck(const struct cli_status *status,
				  char ret_text[CLI_GLANCE_BOTTLENECK_BYTES]);

/**
 * cli_glance() - the data of the page
 *
 *    bottleneck   a sentence
 *    fault        a sentence, perhaps the same; only if something does not work
 *    nodes        name, state (up, off, silent, gone) and state_s
 *    rings        name, primary, epoch, state (open, waiting, closed), records_s, used_bytes,
 *                 room_bytes and backups: node, state (in, catching up, away, unknown), and if
 *                 their primary has answered lag_records and lag_bytes
 *    queues       ring, name, ready, leased, delayed, in_s, out_s and oldest_s
 *    unasked      names of primaries that have not told their queues
 *
 * The rates records_s, in_s and out_s are missing until they are known.
 *
 * Return: an object, to be released by json_decref(); NULL without memory.
 */
json_t *cli_glance(const struct cli_status *status);

/** cli_glance_backups() - list the backups of a ring by name, and return their number */
unsigned cli_glance_backups(
	const struct cli_status_ring *led,
	const struct cli_status_member *ret_backups[PETAL_LOG_MEMBERS]);

/** cli_glance_node() - "up", "off", "SILENT" or "GONE" */
const char *cli_glance_node(const struct cli_status_node *node);

/** cli_glance_backup() - "in", "catching up", "away" or "unknown" */
const char *cli_glance_backup(const struct cli_status_member *member);

/* Room for a number or a time. */
#define CLI_GLANCE_BYTES 40u

/** cli_glance_count() - a number with a comma before each three digits */
const char *cli_glance_count(int64_t count, char ret_text[CLI_GLANCE_BYTES]);

/** cli_glance_time() - "12 s", "5 min", "3 h" or "2 days" */
const char *cli_glance_time(double seconds, char ret_text[CLI_GLANCE_BYTES]);

#define CLI_GLANCE_BLOCKED_BYTES 256u

/** cli_glance_blocked() - a sentence about the blocked keys of a queue */
const char *cli_glance_blocked(const struct cli_status_queue *queue,
			       char ret_text[CLI_GLANCE_BLOCKED_BYTES]);

#define CLI_GLANCE_MIRROR_BYTES 192u

/** cli_glance_mirror() - a sentence about one of the mirrors of a status */
const char *cli_glance_mirror(const json_t *mirror,
			      char ret_text[CLI_GLANCE_MIRROR_BYTES]);

/* Prints the object "balance" of a status behind @head. */
void cli_balance_print(const json_t *balance, const char *head);

#endif

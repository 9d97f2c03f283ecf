/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_OVERVIEW_H
#define PETAL_FABRIC_CLI_STATUS_OVERVIEW_H

#include <stdint.h>

#include <jansson.h>

/**
 * DOC: overview - a cluster at a glance, for petal top and the page of petal metrics
 *
 *    answers of some nodes --> cli_glance() --> nodes, rings, queues, bottleneck
 *                                  ^                         |
 *                                  +--- the one before ------+
 *
 * The answers are those of survey.h. One is enough.
 * Rates are the difference to the glance before.
 *
 * A glance is a JSON object:
 *
 *    bottleneck   a sentence
 *    fault        a sentence, perhaps the same; only if something does not work. A long
 *                 queue is no fault
 *    nodes        name, state (up, silent, gone) and state_s; those away come first.
 *                 free_bytes: the room for backlogs, if known
 *    rings        name, primary, epoch, state (open, waiting, closed), records_s (a rate),
 *                 used_bytes, room_bytes and backups: node, state (in, catching up, away),
 *                 and if their primary has answered lag_records and lag_bytes. lacking: node
 *                 and packs, for each member that lacks files of the backlog
 *    queues       ring, name, ready, leased, delayed, in_s and out_s (rates), oldest_s, and
 *                 behind, blocked, states and on_disk, as in petald(8)
 *                 Each shard is a ring with lanes, but its queues are added up under the ring's
 *                 name. The queue "(sends)" has the messages between the shards
 *    mirrors      as in petald(8), if there are any
 *    unasked      names of primaries that have not told their queues
 *
 * A rate is missing until it is known. Other keys are for the next glance.
 */

/**
 * cli_glance() - sum up what nodes have answered
 * @dirs: the directories of these nodes
 * @answers: NULL for a node that does not answer
 * @before: the last glance, or NULL
 *
 * Return: the glance, to be released by json_decref(); NULL without memory.
 */
json_t *cli_glance(const char *const *dirs, json_t *const *answers,
		   unsigned count, const json_t *before);

/* Room for a number or a time. */
#define CLI_GLANCE_BYTES 40u

/** cli_glance_count() - a number with a comma before each three digits */
const char *cli_glance_count(int64_t count, char ret_text[CLI_GLANCE_BYTES]);

/** cli_glance_time() - "12 s", "5 min", "3 h" or "2 days" */
const char *cli_glance_time(double seconds, char ret_text[CLI_GLANCE_BYTES]);

#define CLI_GLANCE_BLOCKED_BYTES 256u

/** cli_glance_blocked() - a sentence about the blocked keys of a queue of a status or a glance */
const char *cli_glance_blocked(const char *ring, const json_t *queue,
			       char ret_text[CLI_GLANCE_BLOCKED_BYTES]);

#define CLI_GLANCE_MIRROR_BYTES 192u

/** cli_glance_mirror() - a sentence about one of the mirrors of a status or a glance */
const char *cli_glance_mirror(const json_t *mirror,
			      char ret_text[CLI_GLANCE_MIRROR_BYTES]);

/* Prints the object "balance" of a status behind @head. */
void cli_balance_print(const json_t *balance, const char *head);

#endif

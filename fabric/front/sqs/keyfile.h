/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_KEYFILE_H
#define PETAL_FABRIC_FRONT_SQS_KEYFILE_H

#include "fabric/front/sqs/job.h"

/*
 * Follows the file "sqs_key", and compares it with those of the other nodes. The store has the
 * public names of keys (fabric/secret.h), each as eight hexadecimal digits and a space:
 *
 *    "seal/NODE": {"keys": NAMES, "at": "HOST:PORT"}    the keys in the file of a node
 *    "seal":      {"keys": NAMES}                       the keys in use, the oldest first
 *
 * Always true: a front seals only with a key in use, and only if it has all keys in use.
 * Checked by tests/system/sqs_sealed.py (rotation, other_key).
 *
 * A key comes into use when it is the first in one node's file, and a second node has it. It leaves
 * when a node drops it and keeps a newer one, or when no node has it any more.
 *
 * Rejected: the names in each queue's value, because nobody could tell when a key may leave.
 */

#define SQS_KEYS_IN_USE "seal"

/* Reads the file, and begins the next change of the store. Call it each second. */
void sqs_keyfile_step(struct sqs_jobs *jobs);

/* Return: NULL if this node has all keys in use; else why not. */
const char *sqs_keyfile_why_blind(const struct sqs_jobs *jobs);

/* Return: NULL if this node can seal, or is about to; else why not. */
const char *sqs_keyfile_why_unfit(const struct sqs_jobs *jobs);

/* Whether the key of a sealed message is in use. */
bool sqs_keyfile_is_in_use(const struct sqs_jobs *jobs, const void *sealed);

/* Return: whether a restore has brought the key of a message, which jobs->secret then has. */
bool sqs_keyfile_recall(struct sqs_jobs *jobs, const void *sealed);

/* This node lacks the key of a message. If another node has that key, it comes into use. */
void sqs_keyfile_miss(struct sqs_jobs *jobs, const void *sealed);

#endif

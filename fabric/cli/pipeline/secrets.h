/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_PIPELINE_SECRETS_H
#define PETAL_FABRIC_CLI_PIPELINE_SECRETS_H

#include "actors/outputs.h"
#include "fabric/cli/pipeline/link.h"
#include "fabric/secret.h"

/**
 * DOC: secrets - the keys of a pipeline's queues, for the commands that use its messages
 *
 * Without a key in the plan, all of these calls do nothing.
 */

#define CLI_SECRETS_ALL 0u /* in place of a queue */
#define CLI_SECRETS_FD \
	6 /* of each worker, when it begins: a struct petal_secret_seen */

struct cli_secrets {
	struct petal_secret *of[PETAL_LOG_QUEUES_MAX]; /* NULL: it has no key */
	bool is_signed[PETAL_LOG_QUEUES_MAX];
	struct petal_secret_origin
		origin; /* of the message that was unsealed last */
	uint8_t *room; /* for one message, sealed or not; NULL: no queue has a key */
	uint32_t room_bytes; /* no message is longer */
};

/**
 * cli_secrets_check() - whether the key and the signers of a queue, or of all queues, can be used
 *
 * Return: 0, or -errno with one sentence in @ret_error.
 */
int cli_secrets_check(const struct cli_plan *plan, uint32_t queue,
		      char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_secrets_check_sign() - whether the signers of a queue accept an originator's key file
 * @sign: the key file
 *
 * Return: 0, also for a queue without signers; or -errno with one sentence in @ret_error.
 */
int cli_secrets_check_sign(const struct cli_plan *plan, uint32_t queue,
			   const char *sign,
			   char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/** cli_secrets_check_all() - both checks, for all queues and all workers */
int cli_secrets_check_all(const struct cli_plan *plan,
			  char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_secrets_agree() - compare the keys of the plan with the ring, and record them there
 * @link: which has looked at its ring
 *
 * The record needs the right to manage. Without it, the first sealed message makes the record.
 *
 * Return: 0, or -ENOKEY with one sentence in @ret_error if a worker lacks the key of a queue.
 */
int cli_secrets_agree(const struct cli_link *link, uint64_t deadline_ns,
		      char ret_error[PETAL_SETTINGS_ERROR_BYTES]);

/**
 * cli_secrets_open() - read the key of a queue, or of all queues
 * @link: which has found its ring
 * @seen: as petal_secret_load()
 *
 * Return: 0, or -errno of the first key that cannot be read: the others can be used all the same.
 * cli_secrets_close() in all cases.
 */
int cli_secrets_open(const struct cli_link *link, uint32_t queue,
		     struct petal_secret_seen *seen,
		     struct cli_secrets *ret_secrets);

/**
 * cli_secrets_identify() - read the key with which messages for queues with signers are signed
 * @sign: the originator's key file; NULL or "": there is none
 *
 * Return: as petal_secret_identify().
 */
int cli_secrets_identify(struct cli_secrets *secrets, const char *sign);

/** cli_secrets_bytes() - how many bytes longer a message of this queue is than its text */
uint32_t cli_secrets_bytes(const struct cli_secrets *secrets, uint32_t queue);

/**
 * cli_secrets_unseal() - let a message have its text, if its queue has a key
 * @message: its bytes are good until the next call
 *
 * Return: as petal_secret_verify(). After a failure @message is as before.
 */
int cli_secrets_unseal(struct cli_secrets *secrets,
		       struct petal_message *message);

/** cli_secrets_forget() - as petal_secret_forget(), of a message as it was taken */
void cli_secrets_forget(struct cli_secrets *secrets,
			const struct petal_message *message);

/**
 * cli_secrets_seal() - seal one message, whose bytes are then good until the next call
 *
 * Return: as petal_secret_sign().
 */
int cli_secrets_seal(struct cli_secrets *secrets, struct petal_output *output);

/**
 * cli_secrets_seal_all() - seal what a worker has made of a message
 * @first: of its outputs
 *
 * Afterwards none of them points to the message that cli_secrets_unseal() has given.
 *
 * Return: as petal_secret_sign(); -EMSGSIZE when there is no room for that.
 */
int cli_secrets_seal_all(struct cli_secrets *secrets,
			 struct petal_outputs *outputs, unsigned first);

/** cli_secrets_seals_bytes() - how much memory of the outputs cli_secrets_seal_all() may need */
uint32_t cli_secrets_seals_bytes(const struct cli_secrets *secrets);

/** cli_secrets_close() - also for zeros */
void cli_secrets_close(struct cli_secrets *secrets);

#endif

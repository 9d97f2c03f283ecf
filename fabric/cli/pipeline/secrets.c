/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/secrets.h"

#include <errno.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/auth/keyring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PAUSE_NS PETAL_MS(10)
#define PARTS_BYTES 4096u /* what a record needs beside the messages */

static const char *fault_of(int err)
{
	switch (err) {
	case -ENOENT:
		return "the file does not exist: petal key makes it";
	case -EPERM:
		return "expected a file that belongs to this user or to root, "
		       "and that others cannot read or write: chmod 600";
	case -PETAL_ECORRUPT:
		return "expected up to 8 lines, each of 64 hexadecimal digits: "
		       "petal key makes such a file";
	case -EILSEQ:
		return petal_keyring_strerror(err);
	default:
		return petal_strerror(err);
	}
}

static int read_signers(const struct cli_plan *plan, uint32_t queue,
			struct petal_roster *ret_roster, char *error)
{
	const char *path = cli_plan_signers(plan, queue);
	char why[PETAL_SETTINGS_ERROR_BYTES];
	int err = path == NULL ? 0 : petal_roster_read(path, ret_roster, why);

	if (err < 0)
		snprintf(error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s: [queue %s] signers is '%.200s': %.150s",
			 plan->called, plan->pipeline.queues[queue - 1].name,
			 path, why);
	return err;
}

int cli_secrets_check(const struct cli_plan *plan, uint32_t queue,
		      char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	struct petal_seal_keys keys;
	struct petal_roster roster;

	for (uint32_t i = 1; i <= plan->pipeline.queue_count; i++) {
		const char *path = cli_plan_key(plan, i);
		int err;

		if (path == NULL || (queue != CLI_SECRETS_ALL && queue != i))
			continue;
		err = read_signers(plan, i, &roster, ret_error);
		if (err < 0)
			return err;
		err = petal_seal_keys_load(path, &keys);
		sodium_memzero(&keys, sizeof(keys));
		if (err == 0)
			continue;
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "%s: [queue %s] key is '%.200s': %s", plan->called,
			 plan->pipeline.queues[i - 1].name, path,
			 fault_of(err));
		return err;
	}
	return 0;
}

int cli_secrets_check_sign(const struct cli_plan *plan, uint32_t queue,
			   const char *sign,
			   char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	const char *path = cli_plan_signers(plan, queue);
	uint8_t key[PETAL_SECRET_PUBLIC_BYTES];
	struct petal_roster roster = { .count = 0 };
	int err = read_signers(plan, queue, &roster, ret_error);

	if (err < 0 || path == NULL)
		return err;
	err = petal_secret_public_key(sign, key);
	if (err < 0) {
		snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
			 "cannot sign with the key '%.200s': %s", sign,
			 petal_keyring_strerror(err));
		return err;
	}
	if (petal_roster_owner(&roster, key) != NULL)
		return 0;
	snprintf(ret_error, PETAL_SETTINGS_ERROR_BYTES,
		 "'%.200s' lacks the public key of '%.200s', expected the line "
		 "that petal key --signer prints",
		 path, sign);
	return -EACCES;
}

int cli_secrets_check_all(const struct cli_plan *plan,
			  char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	int err = cli_secrets_check(plan, CLI_SECRETS_ALL, ret_error);

	for (unsigned i = 0; i < plan->pipeline.worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&plan->pipeline.workers[i];

		for (unsigned j = 0; err == 0 && j < worker->output_count; j++)
			err = cli_secrets_check_sign(plan, worker->outputs[j],
						     plan->workers[i].sign,
						     ret_error);
	}
	return err;
}

/* The queues from which workers take, or into which they put, with a bit for each. */
static uint32_t used_queues(const struct cli_pipeline *pipeline)
{
	uint32_t queues = 0;

	for (unsigned i = 0; i < pipeline->worker_count; i++) {
		const struct petal_pipeline_worker *worker =
			&pipeline->workers[i];

		for (unsigned j = 0;
		     !pipeline->serves[i] && j < worker->input_count; j++)
			queues |= UINT32_C(1) << (worker->inputs[j] - 1);
		for (unsigned j = 0;
		     !pipeline->serves[i] && j < worker->output_count; j++)
			queues |= UINT32_C(1) << (worker->outputs[j] - 1);
	}
	return queues;
}

/* Asks one shard after the other. */
static void record_encrypted(const struct cli_link *link, const char *queue,
			     uint64_t deadline_ns)
{
	json_t *request = json_pack("{s:s, s:s, s:s, s:b, s:b}", "op",
				    "queue-limit", "name", link->plan->ring,
				    "queue", queue, "encrypted", 1, "shards",
				    1);
	bool goes_on = true;

	while (goes_on && !petal_clock_has_come(deadline_ns)) {
		char *text = json_dumps(request, JSON_COMPACT);
		struct petal_client_call call = { .size = sizeof(call),
						  .verb = PETAL_CLIENT_ASK,
						  .deadline_ns = deadline_ns,
						  .request = text };
		int err = text == NULL ? -ENOMEM
				       : petal_client_run(link->client, &call);
		json_t *answer = err < 0 ? NULL
					 : json_loads(call.answer, 0, NULL);
		json_t *next = json_object_get(answer, "next_shard");

		goes_on = err == -EAGAIN ||
			  (next != NULL &&
			   json_object_set(request, "name", next) == 0);
		json_decref(answer);
		free(text);
		if (err == -EAGAIN)
			petal_client_step(link->client,
					  petal_clock_now_ns() + PAUSE_NS);
	}
	json_decref(request);
}

int cli_secrets_agree(const struct cli_link *link, uint64_t deadline_ns,
		      char ret_error[PETAL_SETTINGS_ERROR_BYTES])
{
	const struct cli_plan *plan = link->plan;
	const uint32_t needed = used_queues(&plan->pipeline) &
				link->look.encrypted;

	for (uint32_t i = 0; i < plan->pipeline.queue_count; i++) {
		const char *name = plan->pipeline.queues[i].name;
		bool has_key = cli_plan_key(plan, i + 1) != NULL;

		if (!has_key && (needed >> i & 1) != 0) {
			snprintf(
				ret_error, PETAL_SETTINGS_ERROR_BYTES,
				"queue '%s' is encrypted, expected its 'key', or first: "
				"petal ring encryption %s %s off",
				name, plan->ring, name);
			return -ENOKEY;
		}
		if (has_key && plan->pipeline.queues[i].follows == 0 &&
		    (link->look.encrypted >> i & 1) == 0)
			record_encrypted(link, name, deadline_ns);
	}
	return 0;
}

/* A queue whose signers are unknown gets no key either, so that no signature goes unchecked. */
static int open_queue(const struct cli_plan *plan, struct petal_client *client,
		      uint32_t queue, struct petal_secret_seen *seen,
		      struct cli_secrets *secrets)
{
	const char *signers = cli_plan_signers(plan, queue);
	struct petal_secret *secret = NULL;
	int err = petal_client_secret(client, queue, cli_plan_key(plan, queue),
				      seen, &secret);

	if (err == 0 && signers != NULL)
		err = petal_secret_trust(secret, signers);
	if (err < 0) {
		petal_secret_free(secret);
		return err;
	}
	secrets->of[queue - 1] = secret;
	secrets->is_signed[queue - 1] = signers != NULL;
	return 0;
}

int cli_secrets_open(const struct cli_link *link, uint32_t queue,
		     struct petal_secret_seen *seen,
		     struct cli_secrets *ret_secrets)
{
	const struct cli_plan *plan = link->plan;
	int first = 0;

	*ret_secrets = (struct cli_secrets){
		.room_bytes = petal_client_length_max(link->client),
	};
	for (uint32_t i = 1; i <= plan->pipeline.queue_count; i++) {
		const char *path = cli_plan_key(plan, i);
		int err;

		if (path == NULL || (queue != CLI_SECRETS_ALL && queue != i))
			continue;
		if (ret_secrets->room == NULL)
			ret_secrets->room = malloc(ret_secrets->room_bytes);
		if (ret_secrets->room == NULL)
			return -ENOMEM;
		err = open_queue(plan, link->client, i, seen, ret_secrets);
		first = first == 0 ? err : first;
	}
	return first;
}

static struct petal_secret *secret_of(const struct cli_secrets *secrets,
				      uint32_t queue)
{
	return queue > 0 && queue <= PETAL_LOG_QUEUES_MAX
		       ? secrets->of[queue - 1]
		       : NULL;
}

/* The ring may have been resized since the keys were read. */
static bool widen(struct cli_secrets *secrets, uint32_t bytes)
{
	uint8_t *room = malloc(bytes);

	if (room == NULL)
		return false;
	sodium_memzero(secrets->room, secrets->room_bytes);
	free(secrets->room);
	secrets->room = room;
	secrets->room_bytes = bytes;
	return true;
}

int cli_secrets_identify(struct cli_secrets *secrets, const char *sign)
{
	int err = 0;

	if (sign == NULL || sign[0] == '\0')
		return 0;
	for (unsigned i = 0; err == 0 && i < PETAL_LOG_QUEUES_MAX; i++) {
		if (secrets->is_signed[i])
			err = petal_secret_identify(secrets->of[i], sign);
	}
	return err;
}

uint32_t cli_secrets_bytes(const struct cli_secrets *secrets, uint32_t queue)
{
	if (secret_of(secrets, queue) == NULL)
		return 0;
	return secrets->is_signed[queue - 1] ? PETAL_SECRET_SIGNED_BYTES
					     : PETAL_SECRET_BYTES;
}

int cli_secrets_unseal(struct cli_secrets *secrets,
		       struct petal_message *message)
{
	struct petal_secret *secret = secret_of(secrets, message->queue);
	int err;

	secrets->origin.name[0] = '\0';
	if (secret == NULL)
		return 0;
	if (message->length > secrets->room_bytes &&
	    !widen(secrets, message->length))
		return -EMSGSIZE;
	err = petal_secret_verify(secret, message, secrets->room,
				  &secrets->origin);
	if (err < 0)
		return err;
	message->bytes = secrets->room;
	message->length = secrets->origin.length;
	return 0;
}

void cli_secrets_forget(struct cli_secrets *secrets,
			const struct petal_message *message)
{
	struct petal_secret *secret = secret_of(secrets, message->queue);

	if (secret != NULL)
		petal_secret_forget(secret, message);
}

/* Signs, seals or only copies a message, as its queue demands. */
static int move_into(struct cli_secrets *secrets, struct petal_output *output,
		     void *room)
{
	struct petal_secret *secret = secret_of(secrets, output->queue);
	int err = 0;

	if (secret != NULL)
		petal_secret_set_id(secret, output->id);
	if (secret == NULL)
		memcpy(room, output->bytes, output->length);
	else if (secrets->is_signed[output->queue - 1])
		err = petal_secret_sign(secret, output->bytes, output->length,
					room);
	else
		petal_secret_seal(secret, output->bytes, output->length, room);
	if (err < 0)
		return err;
	output->bytes = room;
	output->length += cli_secrets_bytes(secrets, output->queue);
	return 0;
}

int cli_secrets_seal(struct cli_secrets *secrets, struct petal_output *output)
{
	return secret_of(secrets, output->queue) == NULL
		       ? 0
		       : move_into(secrets, output, secrets->room);
}

static bool is_unsealed(const struct cli_secrets *secrets, const void *bytes)
{
	uintptr_t at = (uintptr_t)bytes, begin = (uintptr_t)secrets->room;

	return at >= begin && at < begin + secrets->room_bytes;
}

/* Behind the outputs, without an entry of its own. */
static void *take_room(struct petal_outputs *outputs, uint32_t length)
{
	uint32_t rounded = (length + 7) & ~UINT32_C(7);
	void *room = outputs->memory + outputs->used_bytes;

	if (rounded > outputs->bytes_limit - outputs->used_bytes)
		return NULL;
	outputs->used_bytes += rounded;
	return room;
}

int cli_secrets_seal_all(struct cli_secrets *secrets,
			 struct petal_outputs *outputs, unsigned first)
{
	uint64_t total = 0;

	for (unsigned i = first; secrets->room != NULL && i < outputs->count;
	     i++) {
		struct petal_output *output = &outputs->list[i];
		uint32_t seal = cli_secrets_bytes(secrets, output->queue);
		void *room;
		int err;

		if (seal == 0 && !is_unsealed(secrets, output->bytes))
			continue;
		total += output->length + seal;
		if (total > secrets->room_bytes - PARTS_BYTES)
			return -EMSGSIZE;
		room = take_room(outputs, output->length + seal);
		if (room == NULL)
			return -EMSGSIZE;
		err = move_into(secrets, output, room);
		if (err < 0)
			return err;
	}
	return 0;
}

uint32_t cli_secrets_seals_bytes(const struct cli_secrets *secrets)
{
	/* Each sealed message begins at a multiple of 8. */
	return secrets->room == NULL
		       ? 0
		       : secrets->room_bytes + PETAL_OUTPUTS_MAX * 8;
}

void cli_secrets_close(struct cli_secrets *secrets)
{
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++)
		petal_secret_free(secrets->of[i]);
	if (secrets->room != NULL)
		sodium_memzero(secrets->room, secrets->room_bytes);
	free(secrets->room);
	*secrets = (struct cli_secrets){ 0 };
}

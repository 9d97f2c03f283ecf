/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/queue/progress.h"

#include <errno.h>
#include <jansson.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/log/dedup.h"
#include "shm/clock.h"
#include "shm/error.h"

#define ASK_NS PETAL_S(2)

/* Returns the answer in @ret_answer, which stays NULL without one. */
static int ask(const struct cli_progress *progress, uint64_t messages,
	       uint32_t digest, json_t **ret_answer)
{
	const struct cli_call *call = progress->call;
	json_t *request =
		json_pack("{s:s, s:s, s:s, s:I, s:I, s:I}", "op", "queue-input",
			  "name", call->plan.ring, "queue", call->queue_name,
			  "input", (json_int_t)call->id, "messages",
			  (json_int_t)messages, "digest", (json_int_t)digest);
	char *text = json_dumps(request, JSON_COMPACT);
	struct petal_client_call asked = {
		.size = sizeof(asked),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = petal_clock_now_ns() + ASK_NS,
		.request = text,
	};
	int err = text == nullptr ? -ENOMEM
				  : petal_client_run(call->link.client, &asked);

	if (err >= 0 && ret_answer != nullptr)
		*ret_answer = json_loads(asked.answer, 0, nullptr);
	json_decref(request);
	free(text);
	if (err == -ETIMEDOUT || err == -PETAL_EUNKNOWN)
		return -EAGAIN;
	/* A node or front of 0.5.0 keeps no progress. Without the right to put, the puts fail. */
	return err >= 0 || err == -EINVAL || err == -EACCES ? 0 : err;
}

int cli_progress_load(struct cli_progress *progress)
{
	json_t *answer = nullptr;
	int err = ask(progress, 0, 0, &answer);

	progress->stored = (uint64_t)json_integer_value(
		json_object_get(answer, "messages"));
	progress->stored_digest =
		(uint32_t)json_integer_value(json_object_get(answer, "digest"));
	json_decref(answer);
	return err;
}

/*
 * The digest of a sealed queue must not let a node guess the input, so it depends on a key. Returns
 * false if there is no key with the number @key.
 */
static bool digest_of(const struct cli_progress *progress, uint64_t count,
		      unsigned key, uint32_t *ret_digest)
{
	const uint64_t hash = progress->hashes[count % CLI_PROGRESS_HASHES];
	uint32_t digest = (uint32_t)hash;

	if (progress->secret == nullptr
		    ? key > 0
		    : petal_secret_digest(progress->secret, key,
					  progress->call->id, &hash,
					  sizeof(hash), &digest) < 0)
		return false;
	*ret_digest = digest & ~PETAL_DEDUP_INPUT;
	return true;
}

int cli_progress_add(struct cli_progress *progress, const void *bytes,
		     size_t length)
{
	const uint64_t seed[] = {
		progress->hashes[progress->count % CLI_PROGRESS_HASHES],
		progress->call->key,
	};
	uint32_t digest;

	static_assert(sizeof(seed) == crypto_shorthash_KEYBYTES);
	progress->count++;
	crypto_shorthash((uint8_t *)&progress->hashes[progress->count %
						      CLI_PROGRESS_HASHES],
			 bytes, length, (const uint8_t *)seed);
	if (progress->count != progress->stored)
		return progress->count < progress->stored;
	for (unsigned key = 0;
	     digest_of(progress, progress->count, key, &digest); key++) {
		if (digest == progress->stored_digest)
			return 1;
	}
	return -EEXIST;
}

int cli_progress_save(struct cli_progress *progress, uint64_t count)
{
	uint32_t digest = 0;

	digest_of(progress, count, 0, &digest);
	return ask(progress, count, digest, nullptr);
}

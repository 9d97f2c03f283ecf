/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/sqs.h"

#include <errno.h>
#include <stdlib.h>

#include "fabric/front/sqs/actions.h"
#include "fabric/front/sqs/service.h"
#include "fabric/front/sqs/keyfile.h"

#define SWEEP_NS SQS_SECONDS(2)

struct sqs {
	struct sqs_jobs jobs;
	struct sqs_service service;
	struct front_timer sweep, look;
	bool will_sweep;
};

static void sweep_soon(struct sqs *sqs)
{
	if (!sqs->will_sweep)
		front_timer(sqs->jobs.front, &sqs->sweep,
			    front_now_ns(sqs->jobs.front) + SWEEP_NS);
	sqs->will_sweep = true;
}

static void sweep(struct front_timer *timer)
{
	struct sqs *sqs = FRONT_OF(timer, struct sqs, sweep);

	sqs->will_sweep = false;
	if (sqs_manage_sweep(&sqs->jobs))
		sweep_soon(sqs);
	if (sqs_tasks_sweep(&sqs->jobs))
		sweep_soon(sqs);
}

static void check_keys(struct sqs *sqs)
{
	sqs_keyfile_step(&sqs->jobs);
	if (sqs_keyfile_why_blind(&sqs->jobs) != NULL)
		sqs_service_revoke(&sqs->service, NULL);
}

static void look(struct front_timer *timer)
{
	struct sqs *sqs = FRONT_OF(timer, struct sqs, look);

	if (sqs->jobs.parts->seed->keys.sqs_key[0] != '\0')
		front_timer(sqs->jobs.front, timer,
			    front_now_ns(sqs->jobs.front) + SQS_SECONDS(1));
	check_keys(sqs);
}

static void changed(void *arg, const char *key, const json_t *value,
		    uint64_t version)
{
	struct sqs *sqs = arg;

	(void)version;
	/* The store is in the middle of a change, so the look comes after it. */
	if (strncmp(key, SQS_KEYS_IN_USE, strlen(SQS_KEYS_IN_USE)) == 0 ||
	    (sqs->jobs.secret == NULL &&
	     strncmp(key, SQS_PREFIX, strlen(SQS_PREFIX)) == 0))
		front_timer(sqs->jobs.front, &sqs->look,
			    front_now_ns(sqs->jobs.front));
	if (strncmp(key, SQS_TASKS_PREFIX, strlen(SQS_TASKS_PREFIX)) == 0 ||
	    (strncmp(key, SQS_PREFIX, strlen(SQS_PREFIX)) == 0 &&
	     sqs_manage_is_unfinished(value)))
		sweep_soon(sqs);
}

int sqs_open(struct front *front, const struct front_parts *parts,
	     struct front_http *http)
{
	struct sqs *sqs = calloc(1, sizeof(*sqs));
	int err;

	if (sqs == NULL)
		return -ENOMEM;
	sqs->jobs.front = front;
	sqs->jobs.parts = parts;
	sqs_service_init(&sqs->service, &sqs->jobs);
	sqs->jobs.is_strict = parts->seed->keys.sqs_strict;
	sqs->sweep.fire = sweep;
	sqs->look.fire = look;
	err = front_store_watch(parts->store, "", changed, sqs);
	if (err < 0) {
		free(sqs);
		return err;
	}
	/* The store has the address of @sqs now, so a failure does not free it. */
	err = front_keys_watch(parts->keys, sqs_service_revoke, &sqs->service);
	if (err < 0)
		return err;
	look(&sqs->look);
	front_http_add(http, &sqs->service.http);
	sweep_soon(sqs);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/sqs/sqs.h"

#include <errno.h>
#include <stdlib.h>

#include "fabric/sqs/actions.h"
#include "fabric/sqs/http.h"
#include "fabric/sqs/sealing.h"

#define SWEEP_NS SQS_SECONDS(2)

struct sqs {
	struct sqs_jobs jobs;
	struct sqs_servers servers;
	struct front_timer sweep;
	bool will_sweep;
};

static void adopt_http(void *context, int fd, bool is_loopback)
{
	sqs_servers_adopt(context, fd, false, is_loopback);
}

static void adopt_https(void *context, int fd, bool is_loopback)
{
	sqs_servers_adopt(context, fd, true, is_loopback);
}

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

static void changed(void *arg, const char *key, const json_t *value,
		    uint64_t version)
{
	(void)version;
	if (strncmp(key, SQS_TASKS_PREFIX, strlen(SQS_TASKS_PREFIX)) == 0 ||
	    (strncmp(key, SQS_PREFIX, strlen(SQS_PREFIX)) == 0 &&
	     sqs_manage_is_unfinished(value)))
		sweep_soon(arg);
}

int sqs_open(struct front *front, const struct front_parts *parts)
{
	struct sqs *sqs = calloc(1, sizeof(*sqs));
	int err;

	if (sqs == NULL)
		return -ENOMEM;
	sqs->jobs.front = front;
	sqs->jobs.parts = parts;
	sqs->servers.jobs = &sqs->jobs;
	sqs->sweep.fire = sweep;
	err = front_store_watch(parts->store, "", changed, sqs);
	if (err < 0) {
		free(sqs);
		return err;
	}
	/* The store has the address of @sqs now, so a failure does not free it. */
	err = front_keys_watch(parts->keys, sqs_servers_revoke, &sqs->servers);
	if (err < 0)
		return err;
	sqs_sealing_open(&sqs->jobs);
	front_serve(front, FRONT_HTTP, adopt_http, &sqs->servers);
	front_serve(front, FRONT_HTTPS, adopt_https, &sqs->servers);
	sweep_soon(sqs);
	return 0;
}

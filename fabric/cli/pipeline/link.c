/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/link.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "fabric/client/core/look.h"
#include "fabric/client/core/private.h"
#include "fabric/log/hash_slots.h"
#include "shm/clock.h"
#include "shm/error.h"

#define AGAIN_NS PETAL_MS(50)

/* Looking. */

static void read_queue(const json_t *queue, unsigned i, struct cli_look *look)
{
	look->counts[i] = client_look_counts(queue);
	look->done += look->counts[i].done;
	look->outside[i] = client_look_number(queue, "slotless");
	look->outside_ready[i] = client_look_number(queue, "slotless_ready");
	look->outside_delayed[i] =
		client_look_number(queue, "slotless_delayed");
	if (look->counts[i].delayed == 0)
		look->outside_behind[i] =
			look->outside[i] - look->outside_ready[i];
	look->since_lsn[i] = client_look_number(queue, "since_lsn");
	look->states[i] = client_look_number(queue, "states");
	if (json_is_true(json_object_get(queue, "state")))
		look->has_states |= UINT32_C(1) << i;
	if (json_is_true(json_object_get(queue, "encrypted")))
		look->encrypted |= UINT32_C(1) << i;
	if (json_is_true(json_object_get(queue, "given")))
		look->given |= UINT64_C(2) << i;
}

static int read_look(const char *text, struct cli_look *ret_look)
{
	json_t *ring = json_loads(text, 0, NULL);
	const json_t *queues = json_object_get(ring, "queues");
	struct cli_look look = {
		.epoch = client_look_number(ring, "epoch"),
		.data_bytes = client_look_number(ring, "data_bytes"),
		.used_bytes = client_look_number(ring, "used_bytes"),
		.lsn = client_look_number(ring, "lsn"),
		.map = client_look_number(ring, "map"),
		.silent = client_look_number(ring, "silent"),
		.record_max = (uint32_t)client_look_number(ring, "record_max"),
		.sending = client_look_number(ring, "sending"),
	};
	int count = client_look_queues(ring, look.queues);

	for (; (int)look.queue_count < count; look.queue_count++)
		read_queue(json_array_get(queues, look.queue_count),
			   look.queue_count, &look);
	json_decref(ring);
	if (count < 0)
		return count;
	*ret_look = look;
	return 0;
}

static void note_why(struct cli_link *link, const char *why, int err)
{
	snprintf(link->why, sizeof(link->why), "%s",
		 why != NULL && why[0] != '\0' ? why : petal_strerror(err));
}

static void has_looked(struct petal_client_call *call)
{
	struct cli_link *link = call->context;

	link->looks = false;
	if (call->result >= 0)
		call->result = read_look(call->answer, &link->look);
	if (call->result < 0 && call->result != -ECANCELED)
		note_why(link, call->why, call->result);
}

static int look_at(struct cli_link *link, bool is_brief, uint64_t deadline_ns)
{
	if (!link->looks) {
		int err;

		link->call = (struct petal_client_call){
			.size = sizeof(link->call),
			.verb = PETAL_CLIENT_LOOK,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = has_looked,
			.context = link,
			.until = is_brief           ? PETAL_LOOK_ANY_SHARD
				 : link->is_lenient ? CLIENT_LOOK_OPEN_SHARDS
						    : 0,
		};
		err = petal_client_start(link->client, &link->call);
		if (err < 0)
			return err;
		link->looks = true;
	}
	do
		petal_client_step(link->client, deadline_ns);
	while (link->looks && !petal_clock_has_come(deadline_ns));
	if (!link->looks)
		return link->call.result;
	note_why(link, petal_client_why(link->client), -ETIMEDOUT);
	return -ETIMEDOUT;
}

int cli_link_look(struct cli_link *link, uint64_t deadline_ns)
{
	return look_at(link, false, deadline_ns);
}

/* Finding. */

void cli_link_close(struct cli_link *link)
{
	petal_client_close(link->client);
	link->client = NULL;
	link->looks = false;
}

static int open_client(struct cli_link *link, const char *ring, uint32_t flags)
{
	const struct cli_plan *plan = link->plan;
	char address[sizeof(plan->url) + sizeof(plan->ring)];
	const char *dirs[CLI_PLAN_NODES_MAX];
	const struct petal_client_options options = {
		.size = sizeof(options),
		.flags = link->flags | flags,
		.dirs = cli_plan_is_remote(plan) ? NULL : dirs,
		.dir_count = plan->dir_count,
	};
	int err;

	cli_link_close(link);
	cli_plan_dirs(plan, dirs);
	strcpy(link->ring, ring);
	snprintf(address, sizeof(address), "%s%s%s", plan->url,
		 cli_plan_is_remote(plan) ? "/" : "", ring);
	err = petal_client_open(address, &options, 0, &link->client);
	if (err == 0)
		return 0;
	note_why(link,
		 link->client == NULL ? NULL : petal_client_why(link->client),
		 err);
	cli_link_close(link);
	return err;
}

int cli_link_narrow(struct cli_link *link, unsigned lane)
{
	char name[PETAL_QUEUE_NAME_BYTES];

	petal_lanes_name(link->plan->ring, lane, name);
	return open_client(link, name, CLIENT_ONE_SHARD);
}

static int reach(struct cli_link *link, uint64_t deadline_ns)
{
	const char *ring = link->plan->ring;
	int err = link->client != NULL && strcmp(link->ring, ring) == 0
			  ? 0
			  : open_client(link, ring, 0);

	return err < 0 ? err : look_at(link, link->is_brief, deadline_ns);
}

/* Whether release 0.1.0 made a ring for a pipeline: then it may be that of this file. */
static bool is_old(const struct cli_look *look)
{
	for (unsigned i = 0; i < look->queue_count; i++) {
		if (strcmp(look->queues[i].name, PETAL_PIPELINE_DEAD) == 0)
			return look->queues[i].lease_ns !=
			       CLI_PLAN_DEAD_LEASE_NS;
	}
	return false;
}

/* Reaches the ring by the name of this release, or by that of release 0.1.0. */
static int reach_either(struct cli_link *link, uint64_t deadline_ns)
{
	struct cli_plan *plan = link->plan;
	bool is_remote = cli_plan_is_remote(plan);
	int err;

	cli_plan_choose(plan);
	err = reach(link, deadline_ns);
	if (err == -ENOENT && is_remote && plan->old_ring[0] != '\0') {
		cli_plan_try_old(plan);
		err = reach(link, deadline_ns);
	}
	if (plan->new_ring[0] == '\0' ||
	    (err == 0 ? is_old(&link->look) : !is_remote || err == -ETIMEDOUT))
		return err;
	strcpy(plan->ring, plan->new_ring);
	plan->new_ring[0] = '\0';
	return reach(link, deadline_ns);
}

/* A plan without a file has one queue at first, and then those of the ring. */
static const char *adopt(struct cli_plan *plan, const struct cli_look *look)
{
	struct cli_pipeline *pipeline = &plan->pipeline;

	for (unsigned i = 0; i < look->queue_count; i++) {
		pipeline->queues[i] = (struct petal_pipeline_queue){
			.lease_ns = look->queues[i].lease_ns
		};
		strcpy(pipeline->queues[i].name, look->queues[i].name);
	}
	pipeline->queue_count = look->queue_count;
	for (unsigned i = 0; i < look->queue_count; i++) {
		if (strcmp(look->queues[i].name, plan->queues) == 0)
			return NULL;
	}
	return plan->queues;
}

/* cli_plan_arrange() also names "dead" if the ring has it, but its queues follow other ones. */
static bool is_absent(const struct cli_link *link)
{
	for (unsigned i = 0; i < link->look.queue_count; i++) {
		if (strcmp(link->look.queues[i].name, link->missing) == 0)
			return false;
	}
	return true;
}

static int try_find(struct cli_link *link, uint64_t deadline_ns)
{
	struct cli_plan *plan = link->plan;
	int err = reach_either(link, deadline_ns);

	if (err < 0)
		return err == -EIDRM ? -ENOENT : err;
	link->missing = plan->adopts ? adopt(plan, &link->look)
				     : cli_plan_arrange(plan, link->look.queues,
							link->look.queue_count);
	if (link->missing == NULL)
		return 0;
	return !plan->adopts && plan->new_ring[0] == '\0' && is_absent(link)
		       ? -ENODATA
		       : -ENOTUNIQ;
}

int cli_link_find(struct cli_link *link, uint64_t deadline_ns)
{
	const struct timespec pause = petal_clock_timespec(AGAIN_NS);
	char why[sizeof(link->why)];
	int known = -ETIMEDOUT, err;

	while ((err = try_find(link, deadline_ns)) < 0 && err != -ETIMEDOUT) {
		cli_link_close(link);
		if ((err != -ENOENT && err != -ENODATA && err != -EUSERS) ||
		    petal_clock_now_ns() + 2 * AGAIN_NS >= deadline_ns)
			return err;
		known = err;
		memcpy(why, link->why, sizeof(why));
		nanosleep(&pause, NULL);
	}
	/* The deadline may have cut the last of many tries short. */
	if (err < 0 && known != -ETIMEDOUT)
		memcpy(link->why, why, sizeof(why));
	return err < 0 ? known : 0;
}

void cli_link_say_other(const struct cli_link *link)
{
	const struct cli_plan *plan = link->plan;
	const char *missing = link->missing;

	if (plan->adopts)
		fprintf(stderr, "petal: ring '%s' has no queue '%s'\n",
			plan->ring, missing);
	else if (plan->new_ring[0] != '\0')
		fprintf(stderr,
			"petal: ring '%s', which release 0.1.0 used for '%s', "
			"has other queues, and may belong to another "
			"pipeline: write 'ring = %s' into [pipeline] to use "
			"it all the same, or 'ring = %s' for a new ring\n",
			plan->ring, plan->called, plan->ring, plan->new_ring);
	else if (!is_absent(link))
		fprintf(stderr,
			"petal: ring '%s' has other queues than '%s': "
			"expected the queues with which the ring was created, "
			"or the name of another ring (ring = NAME)\n",
			plan->ring, plan->called);
	else
		fprintf(stderr,
			"petal: ring '%s' has other queues than '%s', and no "
			"'%s': expected the queues with which the ring was "
			"created, the name of another ring (ring = NAME), or "
			"petal run --add-queues\n",
			plan->ring, plan->called, missing);
}

enum petal_level cli_link_least(const struct cli_link *link,
				uint64_t deadline_ns)
{
	char request[64 + sizeof(link->ring)];
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = deadline_ns,
		.request = request,
	};
	enum petal_level least = PETAL_LEVEL_NONE;
	const char *name = NULL;
	json_t *answer;

	snprintf(request, sizeof(request), "{\"op\":\"rings\",\"only\":\"%s\"}",
		 link->plan->ring);
	if (link->client == NULL || petal_client_run(link->client, &call) < 0)
		return least;
	answer = json_loads(call.answer, 0, NULL);
	if (json_unpack(answer, "{s:[{s:{s:s}}]}", "rings", "level", "least",
			&name) == 0)
		petal_level_parse(name, &least);
	json_decref(answer);
	return least;
}

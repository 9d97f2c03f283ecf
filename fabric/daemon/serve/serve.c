/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the requests that decide nothing about rings. fabric/replica/loop/requests.c has the
 * others.
 */
#include "fabric/daemon/serve/serve.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/daemon/serve/audit.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/gateway.h"
#include "fabric/daemon/serve/keys.h"
#include "fabric/daemon/serve/mirrors.h"
#include "fabric/daemon/serve/reach.h"
#include "fabric/daemon/serve/stage.h"
#include "fabric/daemon/serve/status.h"
#include "fabric/daemon/host/preallocation.h"
#include "fabric/daemon/serve/store.h"
#include "fabric/daemon/serve/tunnel.h"
#include "fabric/daemon/serve/view.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/admin/load.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"
#include "shm/error.h"

/* An unknown amount is told as this one, which JSON and all readers can hold. */
#define FREE_BYTES_MAX (UINT64_C(1) << 50)

static uint64_t free_bytes(const struct daemon *d)
{
	uint64_t bytes = petal_segment_room_bytes();

	return bytes < FREE_BYTES_MAX ? bytes + daemon_stock_bytes(d)
				      : FREE_BYTES_MAX;
}

static const char *text_of(const json_t *request, const char *key)
{
	const char *text = json_string_value(json_object_get(request, key));

	return text == NULL ? "" : text;
}

/* When the primaries were asked for this request; 0: they were not. */
static uint64_t asked_ns_of(const struct daemon_client *client,
			    const json_t *request)
{
	return json_is_true(json_object_get(request, "ask_primaries"))
		       ? client->held_ns
		       : 0;
}

/* Answers with the way to the front of the ring's primary, if @far. */
static void open_elsewhere(struct daemon *d, struct daemon_client *client,
			   struct daemon_ring *ring, bool far,
			   const json_t *request)
{
	bool by_relay = json_is_true(json_object_get(request, "relay"));
	int err, fds[2] = { -1, -1 };
	json_t *way = NULL;
	char message[256];

	/* Only fabric/ring.h of 0.5.0 asks so, and it would speak a protocol of its own. */
	if (by_relay && json_object_get(request, "shards") == NULL) {
		replica_clients_refuse(
			&d->node, client, -PETAL_EVERSION,
			"the ring's primary is on another host, which this program cannot reach "
			"with its library: restart it with that of release 0.6.0 or later");
		return;
	}
	snprintf(message, sizeof(message),
		 "the ring's primary is node %" PRIu32, ring->config.primary);
	err = far ? daemon_gateway_way(d, ring->config.primary, &way, message,
				       sizeof(message))
		  : -PETAL_ENOTPRIMARY;
	if (err == 0)
		fds[0] = daemon_gateway_follow(ring);
	if (fds[0] >= 0 && by_relay)
		err = daemon_tunnel_way(d, ring->config.primary, way, &fds[1],
					message, sizeof(message));
	if (err < 0) {
		json_decref(way);
		replica_clients_refuse(&d->node, client, err, message);
		return;
	}
	if (fds[1] < 0 && json_is_true(json_object_get(request, "unreached")))
		daemon_reach_complain(d, ring, text_of(way, "address"));
	json_object_set_new(way, "self", json_integer(d->node.config.self));
	replica_clients_answer(&d->node, client, way, fds,
			       (fds[0] >= 0) + (fds[1] >= 0));
	if (fds[1] >= 0)
		close(fds[1]);
}

static void on_front_way(struct daemon *d, struct daemon_client *client,
			 struct daemon_ring *ring)
{
	if (ring == NULL)
		replica_clients_refuse(&d->node, client, -ENOENT,
				       "there is no such ring");
	else
		open_elsewhere(d, client, ring, true, NULL);
}

static void on_front_ways(struct daemon *d, struct daemon_client *client,
			  const struct daemon_ring *ring)
{
	json_t *ways, *way;
	char message[256];

	if (ring == NULL) {
		replica_clients_refuse(&d->node, client, -ENOENT,
				       "there is no such ring");
		return;
	}
	ways = json_array();
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = ring->config.members[i];

		if (node != 0 && node != d->node.config.self &&
		    daemon_gateway_spare(d, node, &way, message,
					 sizeof(message)) == 0)
			json_array_append_new(ways, way);
	}
	replica_clients_answer(&d->node, client,
			       json_pack("{s:b, s:o}", "ok", 1, "ways", ways),
			       NULL, 0);
}

static void on_primary(struct daemon *d, struct daemon_client *client,
		       const struct daemon_ring *ring)
{
	if (ring == NULL)
		replica_clients_refuse(&d->node, client, -ENOENT,
				       "there is no such ring");
	else
		replica_clients_answer(
			&d->node, client,
			json_pack("{s:b, s:i, s:i, s:I}", "ok", 1, "self",
				  (int)d->node.config.self, "primary",
				  (int)ring->config.primary, "epoch",
				  (json_int_t)ring->config.epoch),
			NULL, 0);
}

static void refuse_pack(struct replica *node, struct daemon_client *client)
{
	replica_clients_refuse(node, client, -ENODATA,
			       "this node cannot read such a pack");
}

static void pack_was_read(struct replica *node, struct daemon_task *task)
{
	const struct daemon_pack_job *job = &task->job;
	struct daemon_client *client = task->client;

	if (job->err == 0 && task->is_last &&
	    (uint64_t)job->offset + job->length >= job->file_bytes)
		replica_packs_pin(node, job->ring, task->reader, job->name,
				  true);
	/* The program may have given this request up. */
	if (client->used && !client->gone &&
	    client->generation == task->client_generation &&
	    (uint64_t)client->request_id == task->ticket) {
		if (job->err < 0)
			refuse_pack(node, client);
		else
			replica_clients_answer(
				node, client,
				json_pack("{s:b, s:I}", "ok", 1, "bytes",
					  (json_int_t)job->file_bytes),
				&job->fd, 1);
	}
	if (job->err == 0)
		close(job->fd);
}

static uint64_t number_of(const json_t *request, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(request, key));
}

/* Returns false unless the primary knows that no running node has the pack. */
static bool refuse_lost(struct replica *node, const struct daemon_ring *ring,
			const struct daemon_task *task)
{
	const struct petal_pack_name name = task->job.name;
	char text[PETAL_PACK_TEXT_BYTES], why[256];
	const struct petal_note *note;

	if (ring->role != DAEMON_PRIMARY ||
	    ring->primary.retention.shelves == NULL ||
	    !replica_packs_is_lost(node, task->job.ring, name) ||
	    (note = petal_history_note(&ring->primary, name.row)) == NULL)
		return false;
	snprintf(why, sizeof(why),
		 "no running node has a good copy of the pack %s, with "
		 "messages of the %s of queue '%s'",
		 petal_pack_text(name, text),
		 petal_note_is_history(note) ? "history" : "backlog",
		 ring->config.queues[note->queue - 1].name);
	replica_packs_pin(node, task->job.ring, task->reader, name,
			  task->is_last);
	replica_clients_refuse(node, task->client, -PETAL_EDATALOSS, why);
	return true;
}

/* For a backup: see fabric/client/local/cut.h. */
static void on_pack_read(struct replica *node, struct daemon_client *client,
			 const struct daemon_ring *ring, const json_t *request)
{
	const struct daemon_task task = {
		.job = {
			.op = DAEMON_PACK_READ,
			.ring = ring == NULL ? 0 : ring->config.id,
			.name = { number_of(request, "row"),
				  (uint32_t)number_of(request, "number"), 0 },
			.offset = (uint32_t)MIN(number_of(request, "offset"), PETAL_PACK_BYTES_MAX),
			.length = (uint32_t)MIN(number_of(request, "length"), PETAL_PACK_BYTES_MAX),
			.is_for_program = true,
		},
		.done = pack_was_read,
		.ticket = (uint64_t)client->request_id,
		.reader = (unsigned)number_of(request, "reader"),
		.client = client,
		.client_generation = client->generation,
		.is_last = json_is_true(json_object_get(request, "last")),
	};

	if (ring != NULL && refuse_lost(node, ring, &task))
		return;
	if (ring == NULL || task.job.name.row == 0 || node->hang.is_hung ||
	    !replica_pack_run(node, &task))
		refuse_pack(node, client);
	/* A backup begins a pack again if it has found it damaged or missing. */
	else if (replica_packs_pin(node, task.job.ring, task.reader,
				   task.job.name, false) &&
		 task.job.offset == 0)
		replica_packs_suspect(node, task.job.ring, task.job.name);
}

static void on_times(struct daemon *d, struct daemon_client *client,
		     const char *name)
{
	struct daemon_ring *ring = replica_slots_find(&d->node, name);

	if (ring == NULL || ring->role != DAEMON_PRIMARY)
		replica_clients_refuse(&d->node, client, -PETAL_ENOTPRIMARY,
				       "this node is not the ring's primary");
	else
		replica_clients_answer(&d->node, client,
				       daemon_status_times(d, ring), NULL, 0);
}

static void on_status(struct daemon *d, struct daemon_client *client,
		      const json_t *request)
{
	uint64_t asked_ns = asked_ns_of(client, request);

	replica_clients_answer(&d->node, client,
			       daemon_status_json(d, request, asked_ns), NULL,
			       0);
}

static void on_rings(struct daemon *d, struct daemon_client *client,
		     const json_t *request)
{
	json_t *answer = json_pack("{s:b, s:b, s:b}", "ok", 1, "complete",
				   d->node.checked && !d->node.is_sweep_due,
				   "joins",
				   (int)petal_registry_joins(d->node.registry));
	json_t *digest = NULL;

	if (json_is_true(json_object_get(request, "for_backup")) &&
	    text_of(request, "after")[0] == '\0')
		digest = json_integer(daemon_mirrors_list_digest(d));
	if (!json_equal(digest, json_object_get(request, "unless")))
		daemon_status_add_rings(d, request,
					asked_ns_of(client, request), answer);
	json_object_set_new(answer, "digest", digest);
	json_object_set_new(
		answer, "time_ms",
		json_integer((json_int_t)(replica_clocks_day_ns(&d->node) /
					  PETAL_MS(1))));
	replica_clients_answer(&d->node, client, answer, NULL, 0);
}

bool daemon_serve(struct replica *node, struct daemon_client *client,
		  const json_t *request)
{
	const char *name = json_string_value(json_object_get(request, "name"));
	const char *op = text_of(request, "op");
	struct daemon *d = daemon_of(node);

	if (strcmp(op, "status") == 0)
		on_status(d, client, request);
	else if (strcmp(op, "rings") == 0)
		on_rings(d, client, request);
	else if (strcmp(op, "times") == 0 && name != NULL)
		on_times(d, client, name);
	else if (strcmp(op, "ring-open") == 0 && name != NULL)
		open_elsewhere(d, client, replica_slots_find(node, name),
			       json_is_true(json_object_get(request, "far")),
			       request);
	else if (strcmp(op, "front-way") == 0 && name != NULL)
		on_front_way(d, client, replica_slots_find(node, name));
	else if (strcmp(op, "front-ways") == 0 && name != NULL)
		on_front_ways(d, client, replica_slots_find(node, name));
	else if (strcmp(op, "ring-primary") == 0 && name != NULL)
		on_primary(d, client, replica_slots_find(node, name));
	else if (strcmp(op, "restore-open") == 0)
		daemon_stage_open(d, client, request);
	else if (strcmp(op, "restore-step") == 0 && name != NULL)
		daemon_stage_step(d, client, replica_slots_find(node, name),
				  request);
	else if (strcmp(op, "restore-pack") == 0 && name != NULL)
		daemon_stage_pack(d, client, replica_slots_find(node, name),
				  request);
	else if (strcmp(op, "pack-read") == 0 && name != NULL)
		on_pack_read(node, client, replica_slots_find(node, name),
			     request);
	else if (strcmp(op, "mirror-report") == 0)
		daemon_mirrors_report(d, client, request);
	else if (strcmp(op, "mirror-forget") == 0)
		daemon_mirrors_forget(d, client, request);
	else if (strcmp(op, "audit") == 0)
		daemon_audit_refusal(d, client, request);
	else if (strcmp(op, "keys") == 0)
		daemon_keys_tell(d, client);
	else if (strcmp(op, "key-revoke") == 0)
		daemon_keys_revoke(d, client, request);
	else
		return daemon_store_serve(d, client, op, request);
	return true;
}

json_t *daemon_serve_report(struct replica *node, const json_t *request)
{
	json_int_t first =
		json_integer_value(json_object_get(request, "first"));
	struct daemon *d = daemon_of(node);

	if (strcmp(text_of(request, "op"), "answer") == 0) {
		daemon_view_hear(d, request);
		return NULL;
	}
	if (json_is_true(json_object_get(request, "client_keys")))
		return daemon_view_report(d);
	if (strcmp(text_of(request, "op"), "load") == 0)
		return replica_load_json(&d->node, request, free_bytes(d));
	if (strcmp(text_of(request, "op"), "status-of") == 0)
		return daemon_status_node(d);
	if (strcmp(text_of(request, "op"), "digests-of") == 0)
		return daemon_mirrors_digests(d, request);
	if (first < 0 || first > PETAL_LOG_QUEUES_MAX)
		return json_pack("{s:b, s:i, s:s}", "ok", 0, "error", -EINVAL,
				 "message", "expected first to be 0 to 24");
	return daemon_status_ring(
		d, replica_slots_find(node, text_of(request, "name")),
		(unsigned)first);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the requests of programs on this host. Requests and answers are one
 * JSON object each.
 */
#include "fabric/replica/loop/requests.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/epoch/loss.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/balance/balance.h"
#include "fabric/replica/admin/changes.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/cluster/enrol.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/admin/gaps.h"
#include "fabric/replica/admin/tally.h"
#include "fabric/replica/admin/history.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/admin/peek.h"
#include "fabric/replica/cluster/join.h"
#include "fabric/replica/cluster/nodes.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/loop/proxy.h"
#include "fabric/replica/failover/recover.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/admin/shards.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/epoch/tails.h"
#include "fabric/replica/core/views.h"
#include "fabric/ring/control.h"
#include "shm/clock.h"
#include "shm/error.h"

/*
 * A change of rings waits so long for the registry, like GIVE_UP_NS of core/cas.c.
 */
#define HELD_NS_MAX PETAL_S(8)
/* And so long a question waits for the primaries of rings. */
#define ASKED_NS_MAX PETAL_S(1)
/* And so long a program waits until a ring has grown for it. */
#define GROWTH_NS_MAX PETAL_S(5)

#define OLD_LIBRARY                                            \
	"the program's Petalith library is older than 0.5.0: " \
	"restart it with a newer one"

static_assert(DAEMON_OPENS_MAX == 1024 && PETAL_LOG_OWNERS == 96,
	      "a refusal below names these limits");

static const char *outcome_words(int err)
{
	switch (err) {
	case -ENOENT:
		return "the record is not in the ring";
	case -ENODATA:
		return "the record is too old: its outcome is not kept any "
		       "more";
	default:
		return "this node is not the ring's primary";
	}
}

/* Whether the program that opens a ring would notice a resize: see sizing.h. */
static bool is_fixed(const json_t *request)
{
	return !json_is_true(json_object_get(request, "resizes"));
}

static bool knows_shards(const json_t *request)
{
	return json_is_true(json_object_get(request, "shards"));
}

/*
 * All releases send the same hello, if any. But fabric/client.h always sends these four keys, and
 * since 0.5.0 also "shards". The requests of fabric/ring.h do not show its release.
 */
static bool has_old_library(const json_t *request)
{
	static const char *const keys[] = { "far", "relay", "patient",
					    "front" };

	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		if (json_object_get(request, keys[i]) == NULL)
			return false;
	}
	return json_object_get(request, "shards") == NULL;
}

static void open_for(struct replica *d, struct daemon_client *client,
		     struct daemon_ring *ring, const json_t *request)
{
	bool is_front = json_is_true(json_object_get(request, "front"));
	struct daemon_open *open = replica_opens_free(client);
	uint32_t owner = replica_opens_free_owner(ring);
	uint64_t session;
	int fds[3], err;

	if (open == NULL || owner == 0) {
		replica_clients_refuse(
			d, client, -EUSERS,
			open == NULL
				? "this connection has 1,024 rings open, which is the limit"
				: "95 programs have the ring open, which is the limit");
		return;
	}
	open->signal_fd = d->world.programs.open_signal(d);
	if (open->signal_fd < 0) {
		replica_clients_refuse(d, client, open->signal_fd,
				       "petald has no file descriptor left");
		return;
	}
	session = PETAL_SESSION_FIRST(ring->config.epoch) + ring->sessions++;
	petal_primary_attach(&ring->primary, owner, session);
	open->ring = ring;
	open->generation = ring->generation;
	open->owner = owner;
	open->session = session;
	open->id = ring->config.id;
	ring->owners[owner] = (struct daemon_owner){
		client->pid, open->signal_fd,   true,
		is_front,    is_fixed(request), knows_shards(request)
	};
	if (!is_front)
		ring->local_ns = d->now_ns;
	ring->open_count++;
	ring->fixed_count += is_fixed(request);
	replica_sizing_tell(ring);
	replica_rings_tell(ring); /* it may have slept */
	fds[0] = ring->log.segment.fd;
	fds[1] = ring->bell_fd;
	fds[2] = open->signal_fd;
	err = replica_clients_answer(
		d, client,
		json_pack("{s:b, s:i, s:I, s:I, s:I, s:I}", "ok", 1, "owner",
			  (int)owner, "session", (json_int_t)session,
			  "loss_epoch", (json_int_t)ring->config.loss.epoch,
			  "loss_lsn", (json_int_t)ring->config.loss.lsn,
			  "degraded_epoch",
			  (json_int_t)ring->config.degraded.epoch),
		fds, 3);
	/* A process that has given up its request never gets the ring's memory. */
	if (err < 0)
		replica_opens_end(open, petal_primary_quit);
}

/* Returns the map of the ring to which a shard of this name belongs; 0: it has no shards. */
static uint64_t map_of(struct replica *d, const char *name)
{
	char whole[PETAL_QUEUE_NAME_BYTES], part[PETAL_QUEUE_NAME_BYTES];
	const struct daemon_ring *ring;
	uint64_t map = 0;

	petal_lanes_ring(name, whole);
	ring = replica_slots_find(d, whole);
	if (ring == NULL || ring->config.is_restoring ||
	    ring->config.stage != PETAL_RING_CONFIG_WHOLE ||
	    petal_shape_outbox(&ring->config) == 0)
		return 0;
	for (unsigned lane = 0; lane < PETAL_LANES; lane++) {
		petal_lanes_name(whole, lane, part);
		ring = replica_slots_find(d, part);
		/* A child means nothing until its parent's range has shrunk. */
		if (ring != NULL && !ring->config.is_restoring)
			map |= petal_lanes_map(
				petal_shape_lanes(&ring->config));
	}
	return map;
}

static bool is_in_map(const char *name, uint64_t map)
{
	char whole[PETAL_QUEUE_NAME_BYTES];

	return (map >> petal_lanes_ring(name, whole) & 1) != 0;
}

static void on_ring_open(struct replica *d, struct daemon_client *client,
			 const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);

	client->map = map_of(d, name);
	if (has_old_library(request)) {
		replica_refusals_say(d, DAEMON_REFUSAL_PROCESS,
				     "process %d, because " OLD_LIBRARY,
				     client->pid);
		replica_clients_refuse(d, client, -PETAL_EVERSION, OLD_LIBRARY);
	} else if (client->map != 0 && !knows_shards(request)) {
		replica_clients_refuse(
			d, client, -PETAL_EVERSION,
			"the ring has shards, which need fabric/client.h");
	} else if (ring == NULL && is_in_map(name, client->map)) {
		replica_clients_refuse(d, client, -EAGAIN,
				       "a split has not finished this shard");
	} else if (ring == NULL ? replica_intake_is_reserved(d, name)
				: ring->config.is_restoring) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			ring != NULL && ring->config.is_splitting
				? "a split has not finished this shard"
				: "petal restore has not finished the ring");
	} else if (ring != NULL &&
		   ring->config.stage != PETAL_RING_CONFIG_WHOLE) {
		replica_clients_refuse(d, client, -EAGAIN,
				       DAEMON_SHARDS_PARTIAL);
	} else if (ring == NULL &&
		   json_is_true(json_object_get(request, "patient"))) {
		replica_changes_miss(d, client, name);
	} else if (ring == NULL) {
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
	} else if (ring->role == DAEMON_PRIMARY && ring->primary.halted) {
		replica_clients_refuse(
			d, client, -PETAL_ECORRUPT,
			"the ring is halted: something wrote over its memory");
	} else if (ring->role == DAEMON_PRIMARY && !ring->config.recovering &&
		   !ring->primary.deposed) {
		replica_intake_follow(ring);
		open_for(d, client, ring, request);
	} else if (ring->role == DAEMON_PRIMARY && !ring->config.recovering) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"the ring is getting another epoch, or is being deleted");
	} else if (ring->role == DAEMON_PRIMARY || ring->role == DAEMON_HEIR) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"this node is opening the ring's next epoch, after a "
			"resize, a move or the loss of its primary");
	} else if (ring->role == DAEMON_LOST) {
		replica_clients_refuse(
			d, client, -PETAL_EDATALOSS,
			"the ring's primary restarted without its memory, and "
			"no other member has taken over yet: petal recover "
			"says what the ring waits for");
	} else if (!d->world.programs.serve(d, client, request)) {
		replica_clients_refuse(d, client, -PETAL_ENOTPRIMARY,
				       outcome_words(-PETAL_ENOTPRIMARY));
	}
}

static void refuse_leaderless(struct replica *d, struct daemon_client *client)
{
	char awaited[DAEMON_JOIN_TEXT], message[DAEMON_JOIN_TEXT + 400];
	unsigned voters = 0, there = 0, needed;

	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;

		if (!d->config.nodes[i].votes)
			continue;
		voters++;
		there += node == d->config.self || d->peers[node].up;
	}
	needed = voters / 2 + 1;
	if (replica_join_awaited(d, awaited) > 0)
		snprintf(message, sizeof(message),
			 "the registry has no leader, so no ring can be "
			 "recovered: this node %s, "
			 "and has no vote until it has heard from %s: see "
			 "petal recover --registry",
			 replica_join_cause(d), awaited);
	else if (there >= needed)
		snprintf(message, sizeof(message),
			 "the registry has no leader, so no ring can be "
			 "recovered, although %u of its %u voting nodes are "
			 "up: they elect a leader within seconds, unless one "
			 "of them is new, or lost its directory: 'petal "
			 "status' there says which nodes it waits for",
			 there, voters);
	else
		snprintf(message, sizeof(message),
			 "the registry has no leader, so no ring can be "
			 "recovered: it needs %u of its %u voting nodes, and "
			 "%u %s up: start others, with their directories; if "
			 "they are lost for good, start new ones, and give "
			 "them their votes with 'petal recover --registry "
			 "--accept-loss'; if a host has another address now, "
			 "first end all nodes, and run 'petal node move "
			 "--stopped NAME=ADDRESS' on each host",
			 needed, voters, there, there == 1 ? "is" : "are");
	replica_clients_refuse(d, client, -PETAL_ENOQUORUM, message);
}

/* A node without a vote begins no election, so it remembers the last leader for ever. */
static bool has_leader(struct replica *d)
{
	uint32_t leader = d->world.registry.leader(d->registry);
	struct petal_nodes list;
	uint64_t version;

	return leader != 0 && (replica_nodes_read(d, &list, &version) < 0 ||
			       replica_nodes_have_majority(d, &list) ||
			       leader == d->config.self || d->peers[leader].up);
}

/* Says for what a ring waits, or lets it go on with a loss. */
static void on_ring_recover(struct replica *d, struct daemon_client *client,
			    const char *name, const json_t *request)
{
	bool accept_loss =
		json_is_true(json_object_get(request, "accept_loss"));
	struct daemon_ring *ring = replica_slots_find(d, name);
	char message[512]; /* as in struct petal_node */
	int err;

	if (!has_leader(d)) {
		refuse_leaderless(d, client);
		return;
	}
	if (ring == NULL) {
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
		return;
	}
	if (replica_loss_lacks_pack(ring)) {
		replica_loss_skip_pack(d, client, ring, accept_loss);
		return;
	}
	if (replica_gaps_count(ring, -1) > 0) {
		replica_gaps_recover(d, client, ring, accept_loss);
		return;
	}
	if (replica_loss_name_later_pack(d, client, ring))
		return;
	err = replica_recover(d, ring, accept_loss, message, sizeof(message));
	if (err < 0)
		replica_clients_refuse(d, client, err, message);
	else
		replica_clients_answer(d, client,
				       json_pack("{s:b, s:s}", "ok", 1,
						 "message", message),
				       NULL, 0);
}

static void on_registry_recover(struct replica *d, struct daemon_client *client,
				const json_t *request)
{
	char message[DAEMON_JOIN_TEXT + 512];
	int err = replica_join_recover(
		d, json_is_true(json_object_get(request, "accept_loss")),
		message, sizeof(message));

	if (err < 0)
		replica_clients_refuse(d, client, err, message);
	else
		replica_clients_answer(d, client,
				       json_pack("{s:b, s:s}", "ok", 1,
						 "message", message),
				       NULL, 0);
}

/* I13: says whether a record is in the log, also one of an older epoch. */
static void on_outcome(struct replica *d, struct daemon_client *client,
		       const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);
	uint64_t session = (uint64_t)json_integer_value(
		json_object_get(request, "session"));
	uint64_t sequence = (uint64_t)json_integer_value(
		json_object_get(request, "sequence"));
	int err = -PETAL_ENOTPRIMARY;
	uint64_t lsn = 0, pos;

	if (ring != NULL && ring->role == DAEMON_PRIMARY &&
	    !ring->config.recovering && !ring->primary.deposed)
		err = petal_primary_outcome(&ring->primary, session, sequence);
	if (err < 0) {
		replica_clients_refuse(d, client, err, outcome_words(err));
		return;
	}
	pos = ring->primary.start_pos;
	if (err == 0) {
		lsn = petal_primary_lsn(&ring->primary, session, sequence);
		pos = ring->primary.accepted.pos;
	}
	replica_clients_answer(
		d, client,
		json_pack("{s:b, s:b, s:I, s:I}", "ok", 1, "decided", err == 0,
			  "lsn", (json_int_t)lsn, "pos", (json_int_t)pos),
		NULL, 0);
}

/* Answers [producer, number, age] with [result, lsn, index]: see petal_dedup_find(). */
static json_t *find_call(const struct petal_dedup *dedup, const json_t *call)
{
	struct petal_dedup_place place = { 0 };
	json_int_t producer, number, age_ns;
	int err = -EINVAL;

	if (json_array_size(call) == 3) {
		producer = json_integer_value(json_array_get(call, 0));
		number = json_integer_value(json_array_get(call, 1));
		age_ns = json_integer_value(json_array_get(call, 2));
		err = petal_dedup_find(dedup, (uint64_t)producer,
				       (uint32_t)number, (uint64_t)age_ns,
				       &place);
	}
	return json_pack("[i, I, I]", err, (json_int_t)place.lsn,
			 (json_int_t)place.index);
}

/* The answer has no calls while a record before "pos" has yet to be accepted. */
static void on_calls(struct replica *d, struct daemon_client *client,
		     const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);
	const json_t *calls = json_object_get(request, "calls");
	uint64_t pos =
		(uint64_t)json_integer_value(json_object_get(request, "pos"));
	json_t *found = NULL;

	if (!json_is_array(calls) ||
	    json_array_size(calls) > PETAL_DEDUP_CALLS_MAX) {
		replica_clients_refuse(d, client, -EINVAL,
				       "expected a list of at most 256 calls");
		return;
	}
	if (ring == NULL || ring->role != DAEMON_PRIMARY ||
	    ring->config.recovering || ring->primary.deposed) {
		replica_clients_refuse(d, client, -PETAL_ENOTPRIMARY,
				       outcome_words(-PETAL_ENOTPRIMARY));
		return;
	}
	/* A call that is not found here may go to the child, so no lost record may come back. */
	if (ring->primary.accepted.pos >= pos &&
	    (!ring->config.is_splitting ||
	     petal_load(&ring->log.marks->level_pos[PETAL_LEVEL_DISK2],
			PETAL_RELAXED) >= ring->primary.start_pos))
		found = json_array();
	for (size_t i = 0; found != NULL && i < json_array_size(calls); i++)
		json_array_append_new(
			found, find_call(&ring->primary.retention.dedup.table,
					 json_array_get(calls, i)));
	replica_clients_answer(d, client,
			       json_pack("{s:b, s:I, s:o*}", "ok", 1, "pos",
					 (json_int_t)ring->primary.accepted.pos,
					 "calls", found),
			       NULL, 0);
}

/*
 * Whether a message is put aside, and so has no slot. Programs cannot see that
 * in the memory that they share.
 */
static void on_aside(struct replica *d, struct daemon_client *client,
		     const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);
	uint64_t queue =
		(uint64_t)json_integer_value(json_object_get(request, "queue"));
	uint64_t lsn =
		(uint64_t)json_integer_value(json_object_get(request, "lsn"));
	uint64_t index =
		(uint64_t)json_integer_value(json_object_get(request, "index"));

	if (ring == NULL || ring->role != DAEMON_PRIMARY) {
		replica_clients_refuse(d, client, -PETAL_ENOTPRIMARY,
				       outcome_words(-PETAL_ENOTPRIMARY));
		return;
	}
	if (queue == 0 || queue > ring->config.queue_count ||
	    index > UINT32_MAX) {
		replica_clients_refuse(d, client, -EINVAL,
				       "no such queue, or message");
		return;
	}
	replica_clients_answer(
		d, client,
		json_pack("{s:b, s:b}", "ok", 1, "waits",
			  petal_shelves_waits(&ring->primary,
					      (unsigned)queue - 1, lsn,
					      (uint32_t)index)),
		NULL, 0);
}

/* The stamp of a record that is too old for the table in shared memory. */
static void on_stamp(struct replica *d, struct daemon_client *client,
		     const char *name, const json_t *request)
{
	struct daemon_ring *ring = replica_slots_find(d, name);
	json_int_t id = json_integer_value(json_object_get(request, "ring"));
	json_int_t epoch =
		json_integer_value(json_object_get(request, "epoch"));
	uint64_t lsn =
		(uint64_t)json_integer_value(json_object_get(request, "lsn"));

	if (ring == NULL || ring->role != DAEMON_PRIMARY ||
	    ring->config.id != (uint64_t)id || ring->config.epoch != epoch) {
		replica_clients_refuse(d, client, -PETAL_ENOTPRIMARY,
				       outcome_words(-PETAL_ENOTPRIMARY));
		return;
	}
	replica_clients_answer(
		d, client,
		json_pack("{s:b, s:I}", "ok", 1, "stamp",
			  (json_int_t)petal_primary_stamp(&ring->primary, lsn)),
		NULL, 0);
}

/*
 * Finds the opening by its session, because names of rings and numbers of
 * owners are used again.
 */
static void on_ring_close(struct replica *d, struct daemon_client *client,
			  const json_t *request)
{
	json_int_t id = json_integer_value(json_object_get(request, "ring"));
	json_int_t session =
		json_integer_value(json_object_get(request, "session"));
	bool is_final = json_is_true(json_object_get(request, "final"));

	for (unsigned i = 0; i < client->open_count; i++) {
		struct daemon_open *open = &client->opens[i];

		if (open->ring != NULL && open->id == (uint64_t)id &&
		    open->session == (uint64_t)session) {
			replica_opens_leave(d, open, is_final ? NULL : client);
			replica_opens_end(open, petal_primary_quit);
			replica_clients_agree(d, client);
			return;
		}
	}
	replica_clients_refuse(d, client, -ENOENT,
			       "this process does not have the ring open");
}

/* The later pages of a list use the answers that the first page has waited for. */
static bool asks_primaries(const json_t *request)
{
	return json_is_true(json_object_get(request, "ask_primaries")) &&
	       json_string_length(json_object_get(request, "after")) == 0;
}

/* The version of the socket that both sides speak; 0: there is none. */
static uint16_t agree(const json_t *hello)
{
	static const struct daemon_versions ours = { PETAL_CONTROL_VERSION,
						     PETAL_CONTROL_VERSION };
	const json_t *oldest = json_object_get(hello, "least");
	json_int_t most = json_integer_value(json_object_get(hello, "version"));
	json_int_t least = oldest == NULL ? most : json_integer_value(oldest);

	if (least < 1 || least > most || most > UINT16_MAX)
		return 0;
	return replica_about_agree(ours,
				   (struct daemon_versions){ (uint16_t)least,
							     (uint16_t)most });
}

static void on_hello(struct replica *d, struct daemon_client *client,
		     const json_t *request)
{
	uint16_t version = agree(request);

	if (version == 0) {
		replica_clients_refuse(
			d, client, -PETAL_EVERSION,
			"petald speaks another version of its socket");
		return;
	}
	replica_clients_answer(
		d, client,
		json_pack("{s:b, s:i, s:i, s:s}", "ok", 1, "version",
			  (int)version, "node", (int)d->config.self, "name",
			  petal_member_find(&d->members, d->config.self)->name),
		NULL, 0);
}

static void serve(struct replica *d, struct daemon_client *client,
		  const json_t *request)
{
	const char *op = json_string_value(json_object_get(request, "op"));
	const char *name = json_string_value(json_object_get(request, "name"));

	client->request_id = json_integer_value(json_object_get(request, "id"));
	if (op == NULL)
		op = "";
	if (name != NULL) {
		replica_epochs_fetch(d, name);
		replica_awake_ring(replica_slots_find(d, name));
	}
	if (strcmp(op, "hello") == 0)
		on_hello(d, client, request);
	else if ((strcmp(op, "ring-create") == 0 ||
		  strcmp(op, "ring-match") == 0) &&
		 name != NULL)
		replica_changes_create(d, client, name, request);
	else if (strcmp(op, "ring-delete") == 0 && name != NULL)
		replica_changes_delete(d, client, name, request);
	else if (strcmp(op, "ring-open") == 0 && name != NULL)
		on_ring_open(d, client, name, request);
	else if (strcmp(op, "ring-replace") == 0 && name != NULL)
		replica_changes_replace(d, client, name, request);
	else if (strcmp(op, "ring-queue") == 0 && name != NULL)
		replica_changes_queue(d, client, name, request);
	else if (strcmp(op, "queue-purge") == 0 && name != NULL &&
		 !replica_tally_passes(d, client, request))
		return;
	else if (replica_proxy_serves(op))
		replica_proxy_request(d, client, request);
	else if (strcmp(op, "ring-recover") == 0 && name != NULL)
		on_ring_recover(d, client, name, request);
	else if (strcmp(op, "ring-confirm-loss") == 0 && name != NULL)
		replica_loss_confirm(d, client, name, request);
	else if (strcmp(op, "registry-recover") == 0)
		on_registry_recover(d, client, request);
	else if (strcmp(op, "spill") == 0)
		replica_spill_request(d, client, request);
	else if (strcmp(op, "balance") == 0)
		replica_balance_switch(d, client, request);
	else if (strcmp(op, "node-away") == 0)
		replica_balance_announce(d, client, request);
	else if (strcmp(op, "node-add") == 0)
		replica_enrol_add(d, client, request);
	else if (strcmp(op, "node-move") == 0)
		replica_enrol_move(d, client, request);
	else if (strcmp(op, "node-role") == 0)
		replica_enrol_role(d, client, request);
	else if (strcmp(op, "node-remove") == 0)
		replica_enrol_remove(d, client, request);
	else if (strcmp(op, "outcome") == 0 && name != NULL)
		on_outcome(d, client, name, request);
	else if (strcmp(op, "calls") == 0 && name != NULL)
		on_calls(d, client, name, request);
	else if (strcmp(op, "aside") == 0 && name != NULL)
		on_aside(d, client, name, request);
	else if (strcmp(op, "history-read") == 0 && name != NULL)
		replica_history_read(d, client, replica_slots_find(d, name),
				     request);
	else if (strcmp(op, "ring-tail") == 0 && name != NULL)
		replica_tails_open(d, client, replica_slots_find(d, name));
	else if (strcmp(op, "queue-peek") == 0 && name != NULL)
		replica_peek(d, client, replica_slots_find(d, name), request);
	else if (strcmp(op, "stamp") == 0 && name != NULL)
		on_stamp(d, client, name, request);
	else if (strcmp(op, "ring-close") == 0 && name != NULL)
		on_ring_close(d, client, request);
	else if (!d->world.programs.serve(d, client, request))
		replica_clients_refuse(d, client, -EINVAL,
				       "no such operation, or it lacks a name");
}

/*
 * A request that changes rings or nodes has to wait until this node knows which
 * ones exist.
 */
static bool is_change(const json_t *request)
{
	const char *op = json_string_value(json_object_get(request, "op"));

	return op != NULL &&
	       (strcmp(op, "ring-create") == 0 ||
		strcmp(op, "ring-match") == 0 ||
		strcmp(op, "ring-delete") == 0 ||
		strcmp(op, "ring-move") == 0 ||
		strcmp(op, "ring-resize") == 0 ||
		strcmp(op, "ring-level") == 0 ||
		strcmp(op, "ring-split") == 0 ||
		strcmp(op, "ring-queue") == 0 || strcmp(op, "spill") == 0 ||
		strcmp(op, "balance") == 0 ||
		strncmp(op, "node-", strlen("node-")) == 0 ||
		strcmp(op, "ring-replace") == 0);
}

static bool is_op(const json_t *request, const char *op)
{
	const char *has = json_string_value(json_object_get(request, "op"));

	return has != NULL && strcmp(has, op) == 0;
}

static bool may_change(struct replica *d, const json_t *request)
{
	const char *name = json_string_value(json_object_get(request, "name"));
	const struct daemon_ring *ring =
		name == NULL ? NULL : replica_slots_find(d, name);
	bool is_new = name != NULL && ring == NULL;

	/* Many programs may ask for the same new ring, and one of them is creating its shards. */
	if (ring != NULL && ring->config.stage != PETAL_RING_CONFIG_WHOLE &&
	    (is_op(request, "ring-create") || is_op(request, "ring-match")))
		return false;
	return d->checked && !(is_op(request, "ring-create") &&
			       replica_place_is_early(d, is_new));
}

static bool awaits_growth(struct replica *d, const json_t *request)
{
	const char *name = json_string_value(json_object_get(request, "name"));

	if (name == NULL || !is_op(request, "ring-open") || !is_fixed(request))
		return false;
	replica_epochs_fetch(d, name);
	return replica_sizing_holds(replica_slots_find(d, name));
}

/* Whether a held request can be served, as far as it needs others. */
static bool is_ready(struct replica *d, const json_t *request, uint64_t held_ns)
{
	if (is_op(request, "ring-open"))
		return !awaits_growth(d, request);
	return is_change(request) ? may_change(d, request)
				  : replica_views_are_told(d, held_ns);
}

void replica_requests_take(struct replica *d, struct daemon_client *client,
			   json_t *request)
{
	bool waits = is_change(request) ? !may_change(d, request)
					: asks_primaries(request);

	if (!waits && !awaits_growth(d, request)) {
		serve(d, client, request);
	} else if (client->held == NULL) {
		if (waits && !is_change(request))
			replica_views_ask(d);
		replica_clients_hold(d, client, request);
	} else {
		client->request_id =
			json_integer_value(json_object_get(request, "id"));
		replica_clients_refuse(d, client, -EBUSY,
				       "an earlier request still waits");
	}
}

/* Serves a request that was held, or refuses it if it was held for too long. */
static void release(struct replica *d, struct daemon_client *client)
{
	json_t *request = client->held;

	client->held = NULL;
	d->held--;
	client->request_id = json_integer_value(json_object_get(request, "id"));
	if (d->checked || !is_change(request))
		serve(d, client, request);
	else
		replica_clients_refuse(
			d, client, -EAGAIN,
			"this node does not know yet which rings and nodes "
			"there are, "
			"because no majority of the registry answers");
	/* A request that has waited for the registry may now wait for its count. */
	if (client->held == NULL)
		client->guard.state = DAEMON_GUARD_IDLE;
	json_decref(request);
}

void replica_requests_release(struct replica *d)
{
	for (unsigned i = 0; i < d->clients_end; i++) {
		struct daemon_client *client = &d->clients[i];
		uint64_t most_ns;
		bool counts;

		if (!client->used || client->held == NULL)
			continue;
		counts = client->guard.state != DAEMON_GUARD_IDLE;
		most_ns = counts || is_change(client->held)  ? HELD_NS_MAX
			  : is_op(client->held, "ring-open") ? GROWTH_NS_MAX
							     : ASKED_NS_MAX;
		if ((counts ? replica_tally_step(d, client)
			    : is_ready(d, client->held, client->held_ns)) ||
		    d->now_ns - client->held_ns > most_ns)
			release(d, client);
	}
}

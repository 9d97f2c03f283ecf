/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/loop/replica.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/protocol/replication/device.h"
#include "fabric/replica/core/clocks.h"
#include "fabric/replica/cluster/rejoin.h"
#include "fabric/replica/core/awake.h"
#include "fabric/replica/balance/balance.h"
#include "fabric/replica/epoch/check.h"
#include "fabric/replica/core/completion.h"
#include "fabric/replica/storage/shutdown_marker.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/loop/idle.h"
#include "fabric/replica/epoch/intake.h"
#include "fabric/replica/cluster/join.h"
#include "fabric/replica/storage/keep.h"
#include "fabric/replica/loop/messages.h"
#include "fabric/replica/cluster/nodes.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/cluster/peers.h"
#include "fabric/replica/loop/requests.h"
#include "fabric/replica/storage/restore.h"
#include "fabric/replica/epoch/rings.h"
#include "fabric/replica/admin/sizing.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/storage/space.h"
#include "fabric/replica/storage/spill.h"
#include "fabric/replica/loop/stop.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/epoch/tails.h"
#include "fabric/replica/loop/upkeep.h"
#include "shm/clock.h"

#define SLEEP_NS_MAX PETAL_S(1)
#define NEWS_ROUNDS 8
#define WAIT_SAID_NS PETAL_S(2) /* a longer wait gets a log line */
#define DIAL_NS_MAX PETAL_MS(100)

/* The start. */

static void name(char text[33], const uint8_t bytes[16])
{
	for (size_t i = 0; i < 16; i++)
		snprintf(text + 2 * i, 3, "%02x", bytes[i]);
}

static int open_members(struct replica *d)
{
	struct petal_member_node list[PETAL_MEMBER_MAX];
	struct petal_member_options options = {
		.self = d->config.self,
		.suspect_beats = d->config.suspect_beats,
		.heartbeat_ns = d->config.heartbeat_ns,
		/* A node that comes back is called within this time. */
		.dial_max_ns = DIAL_NS_MAX,
		.dial_timeout_ns = d->config.dial_timeout_ns,
	};

	for (unsigned i = 0; i < d->config.node_count; i++)
		list[i] = d->config.nodes[i].member;
	return petal_member_init(&d->members, &options, list,
				 d->config.node_count);
}

int replica_init(struct replica *d, const struct replica_world *world)
{
	uint8_t bytes[16];

	d->world = *world;
	d->keep.fd = d->keep.pidfd = -1;
	d->world.random(d, bytes, sizeof(bytes));
	name(d->inc, bytes);
	d->now_ns = d->started_ns = d->world.now_ns(d);
	d->quiet_ns = DAEMON_SIZING_QUIET_NS;
	if (d->budget_bytes == 0)
		d->budget_bytes = UINT64_MAX;
	replica_clocks_open(d);
	return open_members(d);
}

int replica_restore(struct replica *d)
{
	struct petal_journal_stats stats;
	int err = replica_restore_logs(d);
	uint8_t uuid[16];

	d->world.journal.uuid(d->journal, uuid);
	name(d->disk, uuid);
	d->world.journal.stats(d->journal, &stats);
	d->disk_in_memory = stats.memory_only;
	return err < 0 ? err : replica_suspect_logs_open(d);
}

void replica_unrestore(struct replica *d)
{
	replica_restore_drop(d);
	memset(d->disks, 0, sizeof(d->disks));
	d->disk_count = 0;
}

int replica_resume(struct replica *d)
{
	int err = replica_keep_find(d);

	if (err == 0 && d->device.map != NULL)
		petal_device_begin(d->device.map);
	return err;
}

int replica_join(struct replica *d)
{
	int err;

	/*
	 * The process that leaves the note holds the registry's directory until
	 * it has done so. So the note is complete now.
	 */
	replica_end_read(d);
	d->world.registry.last_word(d->registry, replica_end_killed, d);
	err = replica_rejoin_open(d);
	if (err == 0)
		err = replica_ahead_open(d);
	if (err < 0)
		return err;
	/* The registry may have another list of nodes than petald.conf. */
	replica_nodes_look(d);
	return open_members(d);
}

void replica_begin(struct replica *d)
{
	d->world.journal.bases_enable(d->journal);
	d->wire_ready = d->journal_ready = true;
	d->join_say_ns = d->world.now_ns(d) + WAIT_SAID_NS;
	replica_spill_look(d);
	replica_balance_look(d);
	replica_packs_begin(d);
	replica_peers_start(d);
	replica_epochs_reconcile(d);
	replica_check_begin(d);
}

/* The loop. */

void replica_poll_registry(struct replica *d)
{
	struct petal_registry_event events[16];
	bool changed = false;
	int count;

	d->has_news = true;
	count = d->world.registry.poll(d->registry, events, 16);
	for (int i = 0; i < count; i++) {
		if (events[i].type == PETAL_REGISTRY_APPLIED)
			replica_swaps_applied(d, 0, events[i].cookie,
					      events[i].status,
					      events[i].version,
					      replica_swaps_revision(d));
		else if (events[i].type == PETAL_REGISTRY_CHANGED)
			changed = true;
		else if (events[i].type == PETAL_REGISTRY_FAILED &&
			 events[i].status == -EIDRM)
			replica_peers_removed(d);
		else if (events[i].type == PETAL_REGISTRY_FAILED)
			replica_say(d, DAEMON_ERROR, "the registry stopped: %s",
				    replica_join_strerror(events[i].status));
		else if (events[i].type == PETAL_REGISTRY_RESUMED)
			replica_say(d, DAEMON_NOTICE,
				    "the registry goes on, because the disk "
				    "takes its writes again");
		if (events[i].type == PETAL_REGISTRY_FAILED &&
		    events[i].status == -ESTALE)
			replica_rejoin_keep_log(d);
	}
	if (changed) {
		replica_nodes_look(d);
		replica_spill_look(d);
		replica_balance_look(d);
		replica_check_resume(d);
		replica_epochs_reconcile(d);
		replica_swaps_changed(d);
	}
}

uint64_t replica_sleep_ns(const struct replica *d)
{
	uint64_t upkeep_ns = replica_upkeep_next_ns(d);
	uint64_t rings_ns = replica_rings_next_ns(d);
	uint64_t wake_ns = MIN(upkeep_ns, rings_ns);

	return wake_ns <= d->now_ns ? 0
				    : MIN(wake_ns - d->now_ns, SLEEP_NS_MAX);
}

/*
 * Steps the rings until nothing new arrives. After some rounds the rest of the
 * loop has its turn, too.
 */
static bool step_rings(struct replica *d, bool is_whole)
{
	/* A busy node saves this look, and finds the sleepers' news after the first pass. */
	if (d->awake.count == 0)
		replica_awake_written(d);
	/* They compete for the journal's free places with the rings that are awake. */
	replica_awake_refused(d);
	for (unsigned i = 0; i < NEWS_ROUNDS; i++) {
		bool more = replica_rings_step(d) > 0, has_woken;

		if (is_whole)
			replica_upkeep_run(d, DAEMON_UPKEEP_RINGS);
		else
			replica_upkeep_follow(d);
		/* While the loop looks, no descriptor has to wake it. */
		d->wire_ready = more ||
				(!d->looks && d->world.wire.arm(d->wire) != 0);
		has_woken = replica_awake_written(d);
		has_woken |= replica_awake_refused(d);
		if (d->wire_ready || (!has_woken && !replica_rings_news(d)))
			return d->wire_ready;
	}
	return true;
}

/* The end of a batch is news only for its ring. Any other event of the journal is about space. */
static void poll_journal(struct replica *d)
{
	struct petal_journal_done done[PETAL_JOURNAL_INFLIGHT_MAX];
	int count;

	/*
	 * If the array is full, more batches may have ended, and a note that
	 * frees space.
	 */
	do {
		count = d->world.journal.poll(d->journal, done,
					      PETAL_JOURNAL_INFLIGHT_MAX);
		for (int i = 0; i < count; i++)
			replica_rings_journaled(d, &done[i]);
	} while (count == PETAL_JOURNAL_INFLIGHT_MAX);
	d->journal_ready = false;
	d->has_news |= count == 0 || replica_space_lacks_reserve(d);
	replica_hang_step(d);
}

bool replica_step(struct replica *d)
{
	bool more;

	/* A program that has rung a bell does not wait for the rest of the round. */
	if (!d->looks)
		replica_rings_lane(d);
	more = d->wire_ready && replica_messages_poll(d) > 1;
	d->opened = 0;
	replica_awake_due(d);
	if (d->journal_ready)
		poll_journal(d);
	if (!replica_upkeep_begin(d)) {
		more |= step_rings(d, false);
		if (!d->has_news)
			replica_idle_step(d);
		return more || d->has_news || d->upkeep.has_more;
	}
	replica_upkeep_run(d, DAEMON_UPKEEP_BEFORE);
	/* The rest of this round sees the news so far. */
	d->has_news = false;
	more |= step_rings(d, true);
	replica_upkeep_run(d, DAEMON_UPKEEP_AFTER);
	replica_idle_step(d);
	replica_upkeep_end(d);
	return more || d->upkeep.has_more;
}

/* Programs. */

void replica_rang(struct replica *d, unsigned slot)
{
	replica_rings_rang(d, slot);
}

struct daemon_client *replica_connect(struct replica *d, unsigned index,
				      int pid)
{
	d->clients[index] = (struct daemon_client){
		.used = true,
		.pid = pid,
		.generation = ++d->next_generation,
	};
	if (index >= d->clients_end)
		d->clients_end = index + 1;
	return &d->clients[index];
}

void replica_request(struct replica *d, struct daemon_client *client,
		     json_t *request)
{
	d->has_news = true;
	replica_requests_take(d, client, request);
}

bool replica_hang_up(struct replica *d, struct daemon_client *client)
{
	bool has_rings = false;

	d->has_news = true;
	client->gone = true;
	replica_tails_leave(d, client);
	d->held -= client->held != NULL;
	json_decref(client->held);
	client->held = NULL;
	for (unsigned i = 0; i < client->open_count; i++)
		has_rings |= replica_opens_is_live(&client->opens[i]);
	return has_rings;
}

void replica_bury(struct replica *d, struct daemon_client *client)
{
	replica_hang_up(d, client);
	replica_opens_forget(d, client);
	for (unsigned i = 0; i < client->open_count; i++)
		replica_opens_end(&client->opens[i], petal_primary_bury);
	free(client->opens);
	client->opens = NULL;
	client->open_count = 0;
	client->used = false;
}

/* The end. */

bool replica_drains(struct replica *d)
{
	/* The owner polls no more, so the next round has to arm the wire. */
	d->looks = false;
	replica_awake_all(d);
	return replica_intake_end(d);
}

/* A failed start writes its logs and leaves a note, too, if it has removed the last note. */
bool replica_flush(struct replica *d)
{
	return d->has_read_note && replica_stop_flush(d);
}

bool replica_end(struct replica *d)
{
	if (d->has_read_note)
		replica_end_in_order(d);
	d->has_read_note = false;
	return replica_rejoin_close(d);
}

void replica_close(struct replica *d)
{
	replica_opens_forget(d, NULL);
	replica_packs_free(d);
	replica_keep_close(d);
	replica_epochs_stop(d);
	replica_completion_close(d, true);
	replica_restore_drop(d);
	free(d->ahead.bytes);
	d->ahead = (struct daemon_ahead){ 0 };
}

void replica_forget(struct replica *d)
{
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used && d->rings[i].role == DAEMON_PRIMARY)
			petal_primary_close(&d->rings[i].primary);
	}
	for (unsigned i = 0; i < d->clients_end; i++) {
		json_decref(d->clients[i].held);
		for (unsigned n = 0; n < d->clients[i].open_count; n++)
			free(d->clients[i].opens[n].leases);
		free(d->clients[i].opens);
	}
	replica_opens_forget(d, NULL);
	replica_packs_free(d);
	replica_keep_free(d);
	replica_completion_close(d, false);
	free(d->ahead.bytes);
	replica_restore_drop(d);
}

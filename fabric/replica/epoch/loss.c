/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/epoch/loss.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "shm/error.h"
#include "shm/invariant.h"

void replica_loss_withdraw(struct petal_ring_config *config)
{
	if (!config->recovering || config->loss.epoch != config->epoch)
		return;
	if (config->loss_back == 0)
		config->loss = (struct petal_ring_config_loss){ 0 };
	config->loss.epoch -= config->loss_back;
	config->loss_back = 0;
}

void replica_loss_suspect(struct petal_ring_config *config, uint64_t lsn)
{
	uint32_t back;

	replica_loss_withdraw(config);
	back = config->epoch - config->loss.epoch;
	if (config->loss.epoch == 0)
		config->loss.lsn = lsn;
	else /* A later epoch only makes the earlier warning wider. */
		config->loss_back = back < UINT16_MAX ? (uint16_t)back
						      : UINT16_MAX;
	config->loss.epoch = config->epoch;
}

bool replica_loss_is_unconfirmed(const struct petal_ring_config *config)
{
	return config->loss.epoch != 0 && !config->is_loss_confirmed;
}

void replica_loss_add(struct petal_ring_config *config, uint64_t lsn,
		      uint64_t most)
{
	const struct petal_ring_config_loss earlier = config->loss,
					    *before = &earlier;

	if (replica_loss_is_unconfirmed(config)) {
		uint64_t gap = lsn > before->lsn ? lsn - before->lsn
						 : before->lsn - lsn;

		/* One range has both losses, and the records between them. */
		most = before->most == 0 || most > UINT32_MAX
			       ? PETAL_FAILOVER_UNKNOWN
			       : before->most + gap + most;
		lsn = lsn < before->lsn ? lsn : before->lsn;
	}
	config->loss = (struct petal_ring_config_loss){
		.epoch = config->epoch,
		.lsn = lsn,
		.most = most > UINT32_MAX ? 0 : (uint32_t)most,
	};
	PETAL_INVARIANT(
		"loss.warning_only_widens",
		earlier.epoch == 0 || config->is_loss_confirmed ||
			(config->loss.lsn <= earlier.lsn &&
			 (earlier.most != 0 || config->loss.most == 0)));
	config->is_loss_confirmed = false;
}

void replica_loss_refuse(struct replica *d, struct daemon_client *client,
			 int status)
{
	if (status == -PETAL_ECONFLICT)
		replica_clients_refuse(d, client, -EAGAIN,
				       "the ring has just changed: try again");
	else
		replica_clients_refuse(d, client, status,
				       "no majority of the registry answers");
}

static void confirmed(struct replica *d, const struct daemon_swap *swap,
		      int status)
{
	struct daemon_client *client = replica_swaps_client(swap);

	replica_epochs_reconcile(d);
	if (status == 0)
		replica_say(d, DAEMON_NOTICE,
			    "ring '%s': an operator has confirmed the loss",
			    swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
	if (client == NULL)
		return;
	if (status == 0)
		replica_clients_agree(d, client);
	else
		replica_loss_refuse(d, client, status);
}

static void submit(struct replica *d, struct daemon_client *client,
		   const struct petal_ring_config *config,
		   void (*done)(struct replica *, const struct daemon_swap *,
				int))
{
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	json_t *object = petal_ring_config_json(config);
	char value[PETAL_REGISTRY_VALUE_MAX];
	size_t length = json_dumpb(object, value, sizeof(value), JSON_COMPACT);
	struct daemon_swap *swap = NULL;

	json_decref(object);
	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%s", config->name);
	/* An empty value would delete the ring. */
	if (length > 0)
		swap = replica_swaps_add(d, DAEMON_SWAP_VALUE, done, key,
					 config->version, value,
					 (uint32_t)length);
	if (swap == NULL)
		replica_clients_refuse(
			d, client, -EAGAIN,
			"too many changes are in flight: try again");
	else
		replica_swaps_await(swap, client);
}

void replica_loss_confirm(struct replica *d, struct daemon_client *client,
			  const char *name, const json_t *request)
{
	json_int_t epoch =
		json_integer_value(json_object_get(request, "epoch"));
	char key[PETAL_REGISTRY_KEY_MAX + 1], value[PETAL_REGISTRY_VALUE_MAX];
	struct petal_ring_config config;
	uint64_t version;
	uint32_t length;

	snprintf(key, sizeof(key), PETAL_RING_CONFIG_PREFIX "%.32s", name);
	if (d->world.registry.get(d->registry, key, value, sizeof(value),
				  &length, &version) < 0 ||
	    petal_ring_config_parse(name, value, length, version, &config) <
		    0) {
		replica_clients_refuse(d, client, -ENOENT,
				       "there is no such ring");
	} else if (config.recovering || epoch > config.epoch) {
		replica_clients_refuse(
			d, client, -EAGAIN,
			"the ring is still being recovered, so its loss is not known yet");
	} else if (epoch == 0 || epoch != config.loss.epoch) {
		replica_clients_refuse(
			d, client, -ESTALE,
			"the ring's latest loss is not of that epoch: look at petal status again");
	} else {
		config.is_loss_confirmed = true;
		submit(d, client, &config, confirmed);
	}
}

/* Lost packs. */

#define WHAT_BYTES 256u
#define HEAD_BYTES 4096u

void replica_loss_warn(struct replica *d, struct daemon_client *client,
		       const struct daemon_ring *ring, uint64_t lsn,
		       uint64_t most,
		       void (*done)(struct replica *,
				    const struct daemon_swap *, int))
{
	struct petal_ring_config config = ring->config;

	replica_loss_add(&config, lsn, most);
	submit(d, client, &config, done);
}

void replica_loss_answer(struct replica *d, struct daemon_client *client,
			 const char *what, bool is_given_up)
{
	char message[512]; /* as in struct petal_node */

	if (is_given_up) {
		snprintf(message, sizeof(message), "it goes on without %s",
			 what);
		replica_clients_answer(d, client,
				       json_pack("{s:b, s:s, s:b}", "ok", 1,
						 "message", message, "is_open",
						 1),
				       NULL, 0);
		return;
	}
	snprintf(message, sizeof(message),
		 "no running member has a good copy of %s: start all members, "
		 "or accept the loss by petal recover --accept-loss",
		 what);
	replica_clients_refuse(d, client, -PETAL_EDATALOSS, message);
}

static bool is_led(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY && !ring->config.recovering &&
	       !ring->primary.deposed && !ring->primary.halted;
}

bool replica_loss_lacks_pack(const struct daemon_ring *ring)
{
	return is_led(ring) && petal_shelves_missing(&ring->primary) != NULL;
}

bool replica_loss_name_later_pack(struct replica *d,
				  struct daemon_client *client,
				  const struct daemon_ring *ring)
{
	char message[WHAT_BYTES], text[PETAL_PACK_TEXT_BYTES];
	struct petal_pack_name name = { 0 };

	while (is_led(ring) &&
	       replica_packs_next_lost(d, ring->config.id, &name)) {
		const struct petal_note *note =
			petal_history_note(&ring->primary, name.row);

		if (note == NULL || petal_note_is_history(note) ||
		    name.number < note->first || name.number >= note->end)
			continue;
		snprintf(
			message, sizeof(message),
			"all running members have lost the pack %s of queue '%s': start all "
			"members, or take the messages before it; only then can petal recover "
			"--accept-loss skip it",
			petal_pack_text(name, text),
			ring->config.queues[note->queue - 1].name);
		replica_clients_refuse(d, client, -PETAL_EDATALOSS, message);
		return true;
	}
	return false;
}

/*
 * The note of the missing pack's row has bounds for all its remaining packs. The head of the next
 * readable pack narrows them, so a request first looks for that. With "accept_loss", the registry
 * then gets the warning, and a second look gives the pack up if the warning covers it.
 */

static struct petal_pack_name front_of(const struct petal_note *note)
{
	return (struct petal_pack_name){ note->row, note->first, 0 };
}

/* The shelves only know that their reads fail, as they do while disks hang. */
static bool is_lost(const struct daemon_ring *ring)
{
	return replica_packs_is_lost(
		ring->daemon, ring->config.id,
		front_of(petal_shelves_missing(&ring->primary)));
}

/* @next: the head of a later pack of the row; or NULL */
static struct daemon_gaps_sum measure(const struct petal_note *note,
				      const struct petal_pack_head *next)
{
	uint64_t end = next == NULL ? note->count
				    : MIN(next->count_before, note->count);
	/* Only ready and withdrawn messages lie in the order of their names. */
	bool is_sorted = note->kind == PETAL_SHELF_READY ||
			 petal_note_is_withdrawn(note);
	uint64_t high = next != NULL && is_sorted
				? MIN(next->low - 1, note->high)
				: note->high;

	return (struct daemon_gaps_sum){
		.messages = end - MIN(note->taken_count, end),
		.first_lsn = note->low >> 8,
		.last_lsn = MAX(high, note->low) >> 8,
	};
}

const char *replica_loss_range(const struct daemon_gaps_sum *sum,
			       char text[DAEMON_LOSS_RANGE_BYTES])
{
	if (sum->last_lsn == sum->first_lsn)
		snprintf(text, DAEMON_LOSS_RANGE_BYTES,
			 "in 1 record, lsn %" PRIu64, sum->first_lsn);
	else
		snprintf(text, DAEMON_LOSS_RANGE_BYTES,
			 "in %" PRIu64 " records, lsn %" PRIu64 " to %" PRIu64,
			 sum->last_lsn - sum->first_lsn + 1, sum->first_lsn,
			 sum->last_lsn);
	return text;
}

static const char *describe(const struct daemon_ring *ring,
			    const struct petal_note *note,
			    const struct daemon_gaps_sum *sum,
			    char what[WHAT_BYTES])
{
	char text[PETAL_PACK_TEXT_BYTES], range[DAEMON_LOSS_RANGE_BYTES];

	snprintf(what, WHAT_BYTES,
		 "the pack %s, with up to %" PRIu64
		 " message%s of queue '%s' (%s)",
		 petal_pack_text(front_of(note), text), sum->messages,
		 sum->messages == 1 ? "" : "s",
		 ring->config.queues[note->queue - 1].name,
		 replica_loss_range(sum, range));
	return what;
}

bool replica_loss_covers(const struct petal_ring_config *config,
			 uint64_t first_lsn, uint64_t last_lsn)
{
	const struct petal_ring_config_loss *loss = &config->loss;

	return loss->epoch != 0 && loss->lsn <= first_lsn &&
	       (loss->most == 0 || last_lsn < loss->lsn + loss->most);
}

static void look(struct replica *d, struct daemon_client *client,
		 struct daemon_ring *ring, enum daemon_gaps_aim aim);

static void warned(struct replica *d, const struct daemon_swap *swap,
		   int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	struct daemon_ring *ring;

	replica_epochs_reconcile(d);
	ring = replica_slots_find(d,
				  swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
	if (status == 0 && (ring == NULL || !replica_loss_lacks_pack(ring)))
		status = -PETAL_ECONFLICT;
	if (client != NULL && status != 0)
		replica_loss_refuse(d, client, status);
	else if (client != NULL)
		look(d, client, ring, DAEMON_GAPS_GIVE_UP);
}

static void conclude(struct replica *d, struct daemon_client *client,
		     struct daemon_ring *ring, enum daemon_gaps_aim aim,
		     const struct petal_pack_head *next)
{
	const struct petal_note *note = petal_shelves_missing(&ring->primary);
	const struct daemon_gaps_sum sum = measure(note, next);
	char what[WHAT_BYTES];

	describe(ring, note, &sum, what);
	if (!is_lost(ring)) {
		replica_clients_refuse(
			d, client, -EINPROGRESS,
			"a node may still have the pack that the ring waits for, but its "
			"disk has not answered: repair that disk, or stop its node");
	} else if (aim == DAEMON_GAPS_NAME) {
		replica_loss_answer(d, client, what, false);
	} else if (aim == DAEMON_GAPS_WARN) {
		replica_loss_warn(d, client, ring, sum.first_lsn,
				  sum.last_lsn - sum.first_lsn + 1, warned);
	} else if (!replica_loss_covers(&ring->config, sum.first_lsn,
					sum.last_lsn) ||
		   petal_shelves_give_up(&replica_awake_ring(ring)->primary,
					 NULL) < 0) {
		replica_loss_refuse(d, client, -PETAL_ECONFLICT);
	} else {
		replica_say(d, DAEMON_WARNING,
			    "ring '%s': an operator gives up %s",
			    ring->config.name, what);
		replica_loss_answer(d, client, what, true);
	}
}

static void was_read(struct replica *d, struct daemon_task *task);

/* Begins to read the head of the pack after @name. Returns false if it does not. */
static bool read_after(struct replica *d, struct daemon_task task,
		       const struct petal_note *note,
		       struct petal_pack_name name)
{
	task.job = (struct daemon_pack_job){
		.op = DAEMON_PACK_READ,
		.ring = task.job.ring,
		.name = { name.row, name.number + 1, 0 },
		.length = HEAD_BYTES,
	};
	task.done = was_read;
	/* The entries of blocked keys are taken in any order, so a head does not count them. */
	return note->kind != PETAL_SHELF_BEHIND &&
	       task.job.name.number < note->end && !d->hang.is_hung &&
	       replica_pack_run(d, &task);
}

static void was_read(struct replica *d, struct daemon_task *task)
{
	struct daemon_ring *ring = replica_slots_by_id(d, task->job.ring);
	struct daemon_client *client = replica_task_client(task);
	const struct daemon_pack_job *job = &task->job;
	const struct petal_pack_head *head =
		job->err < 0 ? NULL : petal_pack_head(job->pack, job->name);
	const struct petal_note *note =
		ring != NULL && replica_loss_lacks_pack(ring)
			? petal_shelves_missing(&ring->primary)
			: NULL;

	if (client == NULL)
		return;
	if (note == NULL || note->row != job->name.row ||
	    note->first >= job->name.number)
		replica_loss_refuse(d, client, -PETAL_ECONFLICT);
	else if (head != NULL || !read_after(d, *task, note, job->name))
		conclude(d, client, ring, task->gaps.aim, head);
}

static void look(struct replica *d, struct daemon_client *client,
		 struct daemon_ring *ring, enum daemon_gaps_aim aim)
{
	const struct petal_note *note = petal_shelves_missing(&ring->primary);
	const struct daemon_task task = {
		.job.ring = ring->config.id,
		.ticket = (uint64_t)client->request_id,
		.client = client,
		.client_generation = client->generation,
		.gaps.aim = aim,
	};

	if (!is_lost(ring) || !read_after(d, task, note, front_of(note)))
		conclude(d, client, ring, aim, NULL);
}

void replica_loss_skip_pack(struct replica *d, struct daemon_client *client,
			    struct daemon_ring *ring, bool accept_loss)
{
	look(d, client, ring,
	     accept_loss ? DAEMON_GAPS_WARN : DAEMON_GAPS_NAME);
}

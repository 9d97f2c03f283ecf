/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/open/far.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fabric/client/api/kept.h"
#include "fabric/client/core/look.h"
#include "fabric/log/sessions.h"
#include "fabric/ring/pass.h"
#include "shm/clock.h"
#include "shm/kernel/descriptor.h"
#include "shm/mix.h"

/* So long a close waits for the records under way. */
#define CLOSE_NS PETAL_S(5)
/* The term of an owner that must never be replaced. Heartbeats show that it lives. */
#define LIFETIME_NS PETAL_S(UINT64_C(10) * 365 * 86400)

static uint64_t patience(void)
{
	return petal_clock_now_ns() + PETAL_NODE_REQUEST_NS;
}

/* Returns the result of a call as fabric/ring.h has it. */
static int conclude(struct petal_ring *ring, int result)
{
	struct petal_far *far = ring->far;

	if (result == -EIDRM || result == -ENXIO || result == -ERESTART)
		result = ring_far_lose(far, UINT64_MAX);
	ring_far_step(ring, 0);
	return result;
}

/* A signal does not end a call of fabric/ring.h. */
static int run(struct petal_ring *ring, struct petal_client_call *call)
{
	int result;

	if (ring->far->lost != 0)
		return -PETAL_EUNKNOWN;
	call->size = sizeof(*call);
	do
		result = petal_client_run(ring->far->client, call);
	while (result == -EINTR);
	if (result == -ENOENT && call->verb != PETAL_CLIENT_AWAIT)
		result = -EIDRM;
	return conclude(ring, result);
}

/* Looks. */

/* Fills in the fields that programs may read. */
static int describe(struct petal_ring *ring, const json_t *look)
{
	struct petal_log_geometry *geometry = &ring->log.geometry;
	int count = client_look_queues(look, geometry->queues);

	if (count < 0)
		return -PETAL_ECORRUPT;
	geometry->ring = client_look_number(look, "id");
	geometry->epoch = (uint32_t)client_look_number(look, "epoch");
	geometry->data_bytes = client_look_number(look, "data_bytes");
	geometry->queue_count = (uint32_t)count;
	for (int i = 0; i < count; i++)
		memcpy(ring->log.queues[i].name, geometry->queues[i].name,
		       sizeof(geometry->queues[i].name));
	ring->log.ring.length_max =
		(uint32_t)client_look_number(look, "length_max") +
		RING_PASS_BYTES + PETAL_RECORD_ENVELOPE_BYTES;
	ring->degraded_epoch =
		(uint32_t)client_look_number(look, "degraded_epoch");
	ring->far->epoch = geometry->epoch;
	return 0;
}

/* After a loss of records, the next opening tells the program which ones may be missing. */
static void follow(struct petal_ring *ring, const json_t *look)
{
	if (describe(ring, look) < 0 ||
	    client_look_number(look, "loss_epoch") > ring->loss_epoch)
		ring_far_lose(ring->far, UINT64_MAX);
}

static void on_look(struct petal_client_call *call)
{
	struct petal_far *far = call->context;

	far->is_looking = false;
	far->news = call->result < 0 ? nullptr
				     : json_loads(call->answer, 0, nullptr);
	if (far->news == nullptr)
		ring_far_lose(far, UINT64_MAX);
}

bool ring_far_is_current(struct petal_ring *ring)
{
	struct petal_far *far = ring->far;

	if (far->news != nullptr) {
		follow(ring, far->news);
		json_decref(far->news);
		far->news = nullptr;
	}
	if (far->epoch >= client_ring(far->client)->epoch)
		return true;
	if (!far->is_looking && far->lost == 0) {
		far->look = (struct petal_client_call){
			.size = sizeof(far->look),
			.verb = PETAL_CLIENT_LOOK,
			.deadline_ns = PETAL_CLOCK_NEVER,
			.done = on_look,
			.context = far,
			.until = PETAL_LOOK_ANY_SHARD,
		};
		far->is_looking = petal_client_start(far->client, &far->look) ==
				  0;
		far->has_question = far->is_looking;
	}
	return false;
}

/* The struct is const only in the declaration of petal_ring_look(). */
static int far_look(const struct petal_ring *ring)
{
	ring_far_step((struct petal_ring *)ring, 0);
	return ring->far->lost != 0 ? -PETAL_EUNKNOWN : 0;
}

static int far_depths(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts)
{
	struct petal_client_call call = { .verb = PETAL_CLIENT_LOOK,
					  .deadline_ns = patience() };
	json_t *look;

	if (run(ring, &call) < 0)
		return -PETAL_EUNKNOWN;
	look = json_loads(call.answer, 0, nullptr);
	follow(ring, look);
	*ret_depths = (struct petal_ring_depths){
		.used_bytes = client_look_number(look, "used_bytes"),
	};
	for (unsigned i = 0; i < ring->log.geometry.queue_count; i++) {
		const json_t *queue =
			json_array_get(json_object_get(look, "queues"), i);

		if (json_is_true(json_object_get(queue, "given")))
			ret_depths->given |= UINT64_C(2) << i;
		if (ret_counts != nullptr)
			ret_counts[i] = client_look_counts(queue);
	}
	json_decref(look);
	return 0;
}

static void far_refresh(struct petal_ring *ring)
{
	struct petal_ring_depths depths;

	far_depths(ring, &depths, nullptr);
}

/* Opening and closing. */

static void release_all(struct petal_ring *ring)
{
	struct petal_far *far = ring->far;

	if (far->watch != 0 && !client_is_inherited(far->client))
		syscall(SYS_io_destroy, far->watch);
	petal_client_close(far->client);
	json_decref(far->news);
	free(far->claim);
	free(far);
	if (ring->signal_fd >= 0)
		close(ring->signal_fd);
	ring->far = nullptr;
}

static int reach(struct petal_ring *ring,
		 const struct petal_client_options *options,
		 uint64_t deadline_ns)
{
	struct petal_client_call call = { .size = sizeof(call),
					  .verb = PETAL_CLIENT_LOOK,
					  .deadline_ns = deadline_ns };
	struct petal_far *far = ring->far;
	int err = petal_client_open(ring->name, options, 0, &far->client);
	json_t *look;

	if (err == 0)
		err = petal_client_run(far->client, &call);
	if (err < 0) {
		snprintf(ring->node->error, sizeof(ring->node->error), "%s",
			 petal_client_why(far->client));
		return err == -ETIMEDOUT || err == -EINTR ? -EAGAIN : err;
	}
	if (client_opening(far->client) != nullptr) {
		snprintf(
			ring->node->error, sizeof(ring->node->error),
			"a node of this host has just become the ring's primary");
		return -EAGAIN;
	}
	look = json_loads(call.answer, 0, nullptr);
	err = describe(ring, look);
	ring->loss_lsn = client_look_number(look, "loss_lsn");
	ring->loss_epoch = (uint32_t)client_look_number(look, "loss_epoch");
	ring->session = PETAL_SESSION_FIRST(far->epoch) | RING_FAR_SESSION |
			randombytes_uniform(RING_FAR_SESSION);
	json_decref(look);
	return err;
}

static void far_close(struct petal_ring *ring)
{
	const uint64_t end_ns = petal_clock_now_ns() + CLOSE_NS;
	struct petal_far *far = ring->far;

	while (!client_list_is_empty(&far->records) &&
	       !petal_clock_has_come(end_ns) &&
	       petal_client_step(far->client, end_ns) != -EINVAL)
		continue;
	release_all(ring);
}

/* Messages. */

static int far_take(struct petal_ring *ring, uint32_t queue,
		    uint64_t deadline_ns, struct petal_message *ret_message)
{
	struct petal_far *far = ring->far;
	struct client_features *features = client_features(far->client);
	int err;

	if (far->lost != 0)
		return -PETAL_EUNKNOWN;
	/* The program unseals its messages itself. */
	features->keyed = UINT32_MAX;
	do
		err = petal_client_port.take(far->client, queue, deadline_ns,
					     ret_message);
	while (err == 1 && !petal_clock_has_come(deadline_ns));
	features->keyed = 0;
	err = conclude(ring, err == -ENOENT ? -EIDRM : err);
	if (err == 0)
		ring->log.geometry.epoch = client_receipt_epoch(
			&petal_client_port_message(far->client, ret_message)
				 ->receipt);
	return err;
}

static int far_name(struct petal_ring *ring,
		    const struct petal_message *message,
		    char ret_name[PETAL_RING_NAME_BYTES])
{
	const struct petal_client_message *held =
		petal_client_port_message(ring->far->client, message);

	if (held == nullptr)
		return -ESTALE;
	snprintf(ret_name, PETAL_RING_NAME_BYTES, "%s", held->name);
	return 0;
}

static int far_release(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason)
{
	return conclude(ring,
			petal_client_port.release(ring->far->client, message,
						  after_ns, reason));
}

static int far_extend(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns)
{
	const struct petal_client_message *held =
		petal_client_port_message(ring->far->client, message);
	struct petal_client_call call = {
		.verb = PETAL_CLIENT_EXTEND,
		.deadline_ns = patience(),
		.receipt_count = 1,
		.for_ns = for_ns,
	};
	int err;

	if (held == nullptr)
		return -ESTALE;
	call.receipts = &held->receipt;
	err = run(ring, &call);
	return err == -ETIMEDOUT ? -PETAL_EUNKNOWN : err;
}

/* A client may pause for half its term, and an opening for a whole lease. */
static int far_own(struct petal_ring *ring, uint32_t queue, bool is_evictable)
{
	const uint64_t lease_ns = ring->log.geometry.queues[queue - 1].lease_ns;
	const uint64_t term_ns = is_evictable && lease_ns < LIFETIME_NS
					 ? 2 * MAX(lease_ns, PETAL_S(1))
					 : LIFETIME_NS;

	return conclude(ring,
			client_port_own(ring->far->client, queue, term_ns));
}

/* Outcomes and fates. */

static int far_await(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns)
{
	struct petal_client_call call = {
		.verb = lsn == 0 ? PETAL_CLIENT_DRAIN : PETAL_CLIENT_AWAIT,
		.deadline_ns = deadline_ns,
		.queue = queue,
		.until = lsn == 0 ? 0 : until,
		.index = index,
		.lsn = lsn,
	};
	struct petal_far *far = ring->far;
	int fate = lsn != 0 && far->is_merged ? -PETAL_EVERSION
					      : run(ring, &call);

	if (lsn == 0)
		return fate == 0            ? PETAL_FATE_DONE
		       : fate == -ETIMEDOUT ? PETAL_FATE_WAITS
					    : fate;
	/* After a loss of records, the lsn may belong to another message. */
	while (far->lost == 0 && !ring_far_is_current(ring)) {
		if (petal_clock_has_come(deadline_ns))
			return PETAL_FATE_WAITS;
		ring_far_step(ring, deadline_ns);
	}
	return far->lost != 0 ? -PETAL_EUNKNOWN : fate;
}

static int far_outcome(struct petal_ring *ring, uint64_t session,
		       uint64_t sequence, enum petal_level level,
		       uint64_t deadline_ns, uint64_t *ret_lsn)
{
	struct petal_client_call call = {
		.verb = CLIENT_OUTCOME,
		.deadline_ns = deadline_ns,
		.level = level == PETAL_LEVEL_NONE ? PETAL_LEVEL_LOCAL : level,
		.lsn = session,
		.for_ns = sequence,
	};
	int found = sequence == 0 ? -ENODATA : run(ring, &call);

	if (found <= 0)
		return found == 0 ? -ENOENT : found;
	if (ret_lsn != nullptr)
		*ret_lsn = call.lsn;
	return ring_far_is_degraded(ring, level) ? PETAL_RING_DEGRADED : 0;
}

static const struct ring_far_operations operations = {
	.common = { .close = far_close,
		    .look = far_look,
		    .signal = ring_far_signal,
		    .outcome = far_outcome,
		    .await = far_await,
		    .release = far_release,
		    .extend = far_extend,
		    .own = far_own,
		    .depths = far_depths },
	.claim = ring_far_claim,
	.pass = ring_far_pass,
	.wait = ring_far_wait,
	.outcome = ring_far_outcome,
	.take = far_take,
	.name = far_name,
	.finish = ring_far_finish,
	.refresh = far_refresh,
};

int ring_far_open(struct petal_node *node, const char *const *dirs,
		  unsigned dir_count, const char *name, uint64_t deadline_ns,
		  struct petal_ring *ret_ring)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = dirs,
		.dir_count = dir_count,
	};
	struct petal_ring ring = {
		.far = calloc(1, sizeof(*ring.far)),
		.node = node,
		.bell_fd = -1,
	};
	int err;

	if (ring.far == nullptr)
		return -ENOMEM;
	ring.far->operations = &operations;
	client_list_init(&ring.far->records);
	snprintf(ring.name, sizeof(ring.name), "%s", name);
	ring.signal_fd =
		petal_descriptor_raise(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
	err = ring.signal_fd < 0 ? ring.signal_fd
				 : reach(&ring, &options, deadline_ns);
	if (err < 0) {
		release_all(&ring);
		return err;
	}
	ring.span_seed = petal_mix(ring.session) ^ petal_trace_now_ns();
	*ret_ring = ring;
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/admin/gaps.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/clients.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/epoch/loss.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/storage/packs.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* This has the first entry of a pack, unless that is a long message. */
#define HEAD_BYTES (256u << 10)
#define TIME_BYTES 64u
#define WHAT_BYTES 300u

static bool is_led(const struct daemon_ring *ring)
{
	return ring != NULL && ring->role == DAEMON_PRIMARY &&
	       !ring->config.recovering && !ring->primary.deposed &&
	       !ring->primary.halted;
}

uint64_t replica_gaps_count(const struct daemon_ring *ring, int queue)
{
	struct petal_pack_name name = { 0 };
	struct petal_history_gap gap;
	uint64_t count = 0;

	while (is_led(ring) &&
	       replica_packs_next_lost(ring->daemon, ring->config.id, &name))
		count += petal_history_gap(&ring->primary, name, &gap) &&
			 (queue < 0 || gap.queue == (unsigned)queue);
	return count;
}

/* Words. */

/* As petal read takes it. gmtime_r() may read a file. Source: Howard Hinnant's civil_from_days. */
static const char *time_text(uint64_t ms, char text[TIME_BYTES])
{
	unsigned days = (unsigned)(ms / 86400000) + 719468, day = days % 146097;
	unsigned year = (day - day / 1460 + day / 36524 - day / 146096) / 365;
	unsigned rest = (unsigned)(ms % 86400000), month;

	day -= 365 * year + year / 4 - year / 100;
	month = (5 * day + 2) / 153;
	snprintf(text, TIME_BYTES, "%u-%02u-%02uT%02u:%02u:%02u.%03uZ",
		 days / 146097 * 400 + year + (month >= 10),
		 (month + 2) % 12 + 1, day - (153 * month + 2) / 5 + 1,
		 rest / 3600000, rest / 60000 % 60, rest / 1000 % 60,
		 rest % 1000);
	return text;
}

static const char *describe(const struct daemon_ring *ring,
			    const struct daemon_gaps_sum *sum,
			    char what[WHAT_BYTES])
{
	char from[TIME_BYTES], until[TIME_BYTES], gaps[32] = "";
	char range[DAEMON_LOSS_RANGE_BYTES];

	if (sum->gaps > 1)
		snprintf(gaps, sizeof(gaps), " in %" PRIu32 " ranges",
			 sum->gaps);
	snprintf(what, WHAT_BYTES,
		 "%" PRIu64 " message%s of the history of queue '%s'%s,%s"
		 " between %s and %s (%s)",
		 sum->messages, sum->messages == 1 ? "" : "s",
		 ring->config.queues[__builtin_ctz(sum->queues)].name,
		 (sum->queues & (sum->queues - 1)) != 0 ? " and others" : "",
		 gaps, time_text(sum->from_ns / PETAL_MS(1), from),
		 time_text(sum->until_ns / PETAL_MS(1) + 1, until),
		 replica_loss_range(sum, range));
	return what;
}

static void add(struct daemon_gaps_sum *sum,
		const struct petal_history_gap *gap)
{
	uint64_t lsn = (gap->after + 1) >> 8;
	bool is_first = sum->gaps++ == 0;

	sum->queues |= UINT32_C(1) << gap->queue;
	sum->messages +=
		gap->count_end - MIN(gap->count_before, gap->count_end);
	sum->first_lsn = is_first ? lsn : MIN(sum->first_lsn, lsn);
	sum->last_lsn = MAX(sum->last_lsn, gap->high >> 8);
	sum->from_ns = is_first ? gap->from_ns
				: MIN(sum->from_ns, gap->from_ns);
	sum->until_ns = MAX(sum->until_ns, gap->until_ns);
}

/* The visit. */

static void refuse(struct replica *d, const struct daemon_task *task, int err,
		   const char *why)
{
	struct daemon_client *client = replica_task_client(task);

	if (client != NULL)
		replica_clients_refuse(d, client, err, why);
}

static void ask_again(struct replica *d, const struct daemon_task *task)
{
	refuse(d, task, -EAGAIN, "the history has just changed: try again");
}

/* Returns NULL after a refusal. */
static struct daemon_ring *resume(struct replica *d,
				  const struct daemon_task *task)
{
	struct daemon_ring *ring = replica_slots_by_id(d, task->job.ring);

	if (is_led(ring) && ring->config.epoch == task->epoch)
		return ring;
	ask_again(d, task);
	return NULL;
}

static void visit(struct replica *d, struct daemon_ring *ring,
		  struct daemon_task task);

static void begin(struct replica *d, struct daemon_client *client,
		  struct daemon_ring *ring, enum daemon_gaps_aim aim)
{
	visit(d, ring,
	      (struct daemon_task){
		      .job.ring = ring->config.id,
		      .ticket = (uint64_t)client->request_id,
		      .epoch = ring->config.epoch,
		      .client = client,
		      .client_generation = client->generation,
		      .gaps.aim = aim,
	      });
}

static void warned(struct replica *d, const struct daemon_swap *swap,
		   int status)
{
	struct daemon_client *client = replica_swaps_client(swap);
	struct daemon_ring *ring;

	replica_epochs_reconcile(d);
	ring = replica_slots_find(d,
				  swap->key + strlen(PETAL_RING_CONFIG_PREFIX));
	if (client != NULL && status == 0 && is_led(ring))
		begin(d, client, ring, DAEMON_GAPS_GIVE_UP);
	else if (client != NULL)
		replica_loss_refuse(d, client,
				    status == 0 ? -PETAL_ECONFLICT : status);
}

static void end(struct replica *d, const struct daemon_ring *ring,
		const struct daemon_task *task)
{
	const struct daemon_gaps_sum *sum = &task->gaps.sum;
	struct daemon_client *client = replica_task_client(task);
	char what[WHAT_BYTES];

	if (client == NULL || sum->gaps == 0) {
		ask_again(d, task);
	} else if (task->gaps.aim == DAEMON_GAPS_WARN) {
		replica_loss_warn(d, client, ring, sum->first_lsn,
				  sum->last_lsn - sum->first_lsn + 1, warned);
	} else {
		describe(ring, sum, what);
		replica_loss_answer(d, client, what,
				    task->gaps.aim == DAEMON_GAPS_GIVE_UP);
	}
}

static void write_stub(struct replica *d, struct daemon_task task,
		       uint32_t number);

static void was_written(struct replica *d, struct daemon_task *task)
{
	const struct petal_history_gap *gap = &task->gaps.gap;
	struct daemon_gaps_sum one = { 0 };
	struct daemon_ring *ring;
	char what[WHAT_BYTES];

	replica_packs_stored(d, &task->job);
	ring = resume(d, task);
	if (ring != NULL && task->job.err < 0) {
		refuse(d, task, task->job.err,
		       "this node cannot write to its disk: see petal ring move");
	} else if (ring != NULL && task->job.name.number + 1 < gap->end) {
		write_stub(d, *task, task->job.name.number + 1);
	} else if (ring != NULL) {
		petal_shelves_give_up(&ring->primary, gap);
		add(&one, gap);
		replica_say(d, DAEMON_WARNING,
			    "ring '%s': an operator gives up %s",
			    ring->config.name, describe(ring, &one, what));
		visit(d, ring, *task);
	}
}

static void write_stub(struct replica *d, struct daemon_task task,
		       uint32_t number)
{
	PETAL_INVARIANT("gaps.stub_only_for_a_lost_pack",
			task.gaps.aim == DAEMON_GAPS_GIVE_UP &&
				number >= task.gaps.first &&
				number < task.gaps.end);
	task.job = (struct daemon_pack_job){
		.ring = task.job.ring,
		.name = { task.gaps.gap.row, number, 0 },
		.may_use_reserve = true,
		.pack = petal_history_stub(&task.gaps.gap, number),
	};
	task.job.err = task.job.pack == NULL ? -ENOMEM : 0;
	replica_packs_store(d, &task, was_written);
	petal_pack_close(task.job.pack);
}

static bool is_covered(const struct daemon_ring *ring,
		       const struct petal_history_gap *gap)
{
	return replica_loss_covers(&ring->config, (gap->after + 1) >> 8,
				   gap->high >> 8);
}

static void was_read(struct replica *d, struct daemon_task *task);

/* Narrows the gap to the lost packs. Returns false if it has that range already. */
static bool read_neighbour(struct replica *d, struct daemon_task task)
{
	const struct daemon_gaps *gaps = &task.gaps;
	bool is_before = gaps->gap.first < gaps->first;

	if (!is_before && gaps->gap.end == gaps->end)
		return false;
	task.job = (struct daemon_pack_job){
		.op = DAEMON_PACK_READ,
		.ring = task.job.ring,
		.name = { gaps->gap.row,
			  is_before ? gaps->first - 1 : gaps->end, 0 },
		.length = HEAD_BYTES,
	};
	task.done = was_read;
	if (d->hang.is_hung || !replica_pack_run(d, &task))
		refuse(d, &task, -EIO,
		       "this node cannot read its disk: see petal ring move");
	return true;
}

/* Returns whether the visit goes on with the next gap at once. */
static bool measure(struct replica *d, const struct daemon_ring *ring,
		    struct daemon_task *task)
{
	if (read_neighbour(d, *task))
		return false;
	/* A pack that was found missing after the warning needs another request. */
	if (task->gaps.aim == DAEMON_GAPS_GIVE_UP &&
	    !is_covered(ring, &task->gaps.gap))
		return true;
	add(&task->gaps.sum, &task->gaps.gap);
	if (task->gaps.aim != DAEMON_GAPS_GIVE_UP)
		return true;
	write_stub(d, *task, task->gaps.first);
	return false;
}

static void was_read(struct replica *d, struct daemon_task *task)
{
	const struct daemon_pack_job *job = &task->job;
	struct daemon_ring *ring = resume(d, task);

	if (ring == NULL)
		return;
	if (job->err < 0 ||
	    !petal_history_gap_narrow(&task->gaps.gap, job->pack, job->name,
				      job->name.number < task->gaps.first)) {
		replica_packs_suspect(d, job->ring, job->name);
		ask_again(d, task);
	} else if (measure(d, ring, task)) {
		visit(d, ring, *task);
	}
}

/* Finds the next run of lost packs in a history. */
static bool find_run(const struct daemon_ring *ring, struct daemon_gaps *gaps)
{
	struct petal_pack_name name = { gaps->gap.row,
					gaps->end - (gaps->end > 0), 0 };

	do {
		if (!replica_packs_next_lost(ring->daemon, ring->config.id,
					     &name))
			return false;
	} while (!petal_history_gap(&ring->primary, name, &gaps->gap));
	gaps->first = name.number;
	gaps->end = name.number + 1;
	while (gaps->end < gaps->gap.end &&
	       replica_packs_next_lost(ring->daemon, ring->config.id, &name) &&
	       name.row == gaps->gap.row && name.number == gaps->end)
		gaps->end++;
	return true;
}

static void visit(struct replica *d, struct daemon_ring *ring,
		  struct daemon_task task)
{
	while (find_run(ring, &task.gaps)) {
		if (!measure(d, ring, &task))
			return;
	}
	end(d, ring, &task);
}

void replica_gaps_recover(struct replica *d, struct daemon_client *client,
			  struct daemon_ring *ring, bool accept_loss)
{
	begin(d, client, ring,
	      accept_loss ? DAEMON_GAPS_WARN : DAEMON_GAPS_NAME);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/space.h"

#include <errno.h>
#include <inttypes.h>

#include "fabric/journal/pass.h"
#include "fabric/replica/storage/disks.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/cas.h"

#define TELL_NS PETAL_S(5) /* a log line says then that it is full */
#define ROOM_NS PETAL_S(1) /* no answer by then counts as yes */
#define LOOK_NS PETAL_S(1)
/* A waiting batch is tried again sooner, because the loop sleeps 1 s at most. */
#define RETRY_NS PETAL_S(2)
/* A change of the registry is given up before that. */
#define CLAIM_NS PETAL_S(10)

static struct petal_journal_bases_stats bases_of(const struct replica *d)
{
	struct petal_journal_bases_stats bases;

	d->world.journal.bases_stats(d->journal, &bases);
	return bases;
}

/* The reserve. */

static uint64_t reserve_of(const struct daemon_disk *disk)
{
	if (disk == NULL || disk->ring == 0)
		return 0;
	return petal_journal_bases_ring_bytes(
		disk->open_bytes > disk->data_bytes ? disk->open_bytes
						    : disk->data_bytes);
}

/* The bytes that a claim adds to the reserve. */
static uint64_t more_of(struct replica *d, const struct daemon_claim *claim)
{
	uint64_t has = reserve_of(replica_slots_disk(d, claim->ring));
	uint64_t needs = petal_journal_bases_ring_bytes(claim->data_bytes);

	return needs > has ? needs - has : 0;
}

static void reserve(struct replica *d)
{
	uint64_t bytes = 0, offer_bytes = 0;

	for (unsigned i = 0; i < d->disk_count; i++)
		bytes += reserve_of(&d->disks[i]);
	/* The logs of rings that are not open yet. */
	for (unsigned i = 0; i < d->restored_end; i++) {
		const struct daemon_claim log = {
			.ring = PETAL_RUNS_KEY_RING(d->restored[i].key),
			.data_bytes = d->restored[i].data_bytes,
		};

		if (log.ring != 0)
			bytes += more_of(d, &log);
	}
	d->has_open_claims = false;
	for (unsigned i = d->claim_count; i-- > 0;) {
		struct daemon_claim *claim = &d->claims[i];
		uint64_t more = more_of(d, claim);

		d->has_open_claims |= claim->node != 0;
		if (claim->node != 0)
			offer_bytes += more;
		else if (more != 0 && d->now_ns < claim->asked_ns + CLAIM_NS)
			bytes += more;
		else
			*claim = d->claims[--d->claim_count];
	}
	d->world.journal.bases_reserve(d->journal, bytes, offer_bytes);
}

static void answer(struct replica *d, const struct daemon_claim *claim, int err)
{
	if (claim->node == d->config.self)
		replica_swaps_room(d, claim->node, claim->cookie, err);
	else
		replica_send_room_answer(d, claim->node, claim->cookie, err);
}

/* The earlier claim for this ring, or a free place, or else the oldest claim. */
static struct daemon_claim *place_for(struct replica *d, uint64_t ring)
{
	struct daemon_claim *oldest = d->claims;

	for (unsigned i = 0; i < d->claim_count; i++) {
		if (d->claims[i].ring == ring)
			return &d->claims[i];
		if (d->claims[i].asked_ns < oldest->asked_ns)
			oldest = &d->claims[i];
	}
	return d->claim_count < DAEMON_CLAIMS_MAX ? &d->claims[d->claim_count++]
						  : oldest;
}

void replica_space_claim(struct replica *d, const struct daemon_claim *claim)
{
	struct daemon_claim *place;

	if (claim->answer < 0 || claim->ring == 0 || more_of(d, claim) == 0) {
		answer(d, claim, claim->answer);
		return;
	}
	place = place_for(d, claim->ring);
	*place = *claim;
	place->asked_ns = d->now_ns;
	reserve(d);
	replica_space_answer(d);
}

void replica_space_ask(struct replica *d, struct daemon_swap *swap,
		       const struct petal_ring_config *config)
{
	uint64_t bytes = replica_slots_bytes(config), cookie = swap->cookie;
	bool is_member = petal_ring_config_member(config, d->config.self) >= 0;
	bool is_sized = swap->ring == NULL ||
			swap->ring->config.data_bytes != config->data_bytes;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		uint32_t node = config->members[i];

		if (node != d->config.self && d->peers[node].known &&
		    replica_send_room(d, node, cookie, bytes,
				      is_sized ? config : NULL) == 0)
			swap->asked++;
	}
	/* This node answers, too, so that there is at least one answer. */
	swap->asked++;
	swap->retry_ns = d->now_ns + ROOM_NS;
	replica_space_claim(
		d, &(struct daemon_claim){
			   .ring = is_sized && is_member ? config->id : 0,
			   .data_bytes = config->data_bytes,
			   .cookie = cookie,
			   .node = d->config.self,
			   .answer = !is_member ? 0
						: replica_slots_have_memory(
							  d, bytes,
							  is_sized ? swap->ring
								   : NULL),
		   });
}

static struct daemon_claim *find_largest_open(struct replica *d)
{
	struct daemon_claim *largest = NULL;

	for (unsigned i = 0; i < d->claim_count; i++) {
		if (d->claims[i].node != 0 &&
		    (largest == NULL ||
		     d->claims[i].data_bytes > largest->data_bytes))
			largest = &d->claims[i];
	}
	return largest;
}

/* A disk that hangs or has failed refuses nothing, because rings go on without it. */
void replica_space_answer(struct replica *d)
{
	while (d->has_open_claims) {
		int status = bases_of(d).offer_status;
		bool is_full = status == -ENOSPC || status == -EDQUOT ||
			       status == -EFBIG;
		struct daemon_claim *place, claim;

		if (status == -EINPROGRESS && !d->hang.is_hung)
			return;
		place = find_largest_open(d);
		claim = *place;
		place->node = 0;
		if (is_full)
			place->data_bytes = 0;
		reserve(d);
		answer(d, &claim, is_full ? -ENOSPC : claim.answer);
	}
}

/* A reserve that is not whole. */

static uint64_t kept_bytes(const struct daemon_disk *disk)
{
	return disk->runs.end.pos > disk->runs.trim_pos
		       ? disk->runs.end.pos - disk->runs.trim_pos
		       : 0;
}

/* Only the bases count, because one record that cannot move would keep the whole journal. */
struct petal_quota_journal replica_space_load(struct replica *d)
{
	struct petal_quota_journal journal = { .is_blocked = d->journal_full };
	struct petal_journal_bases_stats bases = bases_of(d);
	struct petal_journal_stats stats;
	uint64_t lost_bytes;

	if (bases.lacking_bytes == 0)
		return journal;
	d->world.journal.stats(d->journal, &stats);
	for (unsigned i = 0; !stats.frozen && i < d->disk_count; i++) {
		if (d->disks[i].ring == 0)
			continue;
		journal.load_bytes += kept_bytes(&d->disks[i]) / 2 * 3;
		journal.memory_bytes += d->disks[i].data_bytes;
		journal.ring_count++;
	}
	/* Each base begins and ends within a chunk, and the tables need four. */
	lost_bytes = 2 * BASE_CHUNK * (journal.ring_count + 2);
	journal.capacity_bytes = bases.file_bytes > lost_bytes
					 ? bases.file_bytes - lost_bytes
					 : BASE_CHUNK;
	return journal;
}

bool replica_space_lacks_reserve(const struct replica *d)
{
	return bases_of(d).lacking_bytes != 0;
}

bool replica_space_has_room(const struct daemon_ring *ring)
{
	struct petal_journal_bases_stats bases = bases_of(ring->daemon);
	const struct daemon_disk *disk =
		replica_slots_disk(ring->daemon, ring->config.id);

	return bases.lacking_bytes == 0 || disk == NULL ||
	       bases.used_bytes + 2 * kept_bytes(disk) <= bases.file_bytes;
}

const char *replica_space_oldest(const struct replica *d)
{
	struct petal_journal_stats stats;

	d->world.journal.stats(d->journal, &stats);
	for (unsigned i = 0; i < d->slots_end; i++) {
		if (d->rings[i].used &&
		    d->rings[i].config.id ==
			    PETAL_RUNS_KEY_RING(stats.oldest_ring))
			return d->rings[i].config.name;
	}
	return "";
}

static void say_lack(const struct replica *d, const char *result)
{
	replica_say(d, DAEMON_WARNING,
		    "the journal is full%s: the disk of '%.900s' lacks %" PRIu64
		    " MiB for its reserve, so free that much space",
		    result, d->config.dir,
		    (bases_of(d).lacking_bytes >> 20) + 1);
}

/* A busy journal may refuse for a moment, which is not worth a line. */
static void say_refusal(struct replica *d)
{
	if (d->quota.stage < PETAL_QUOTA_FULL) {
		if (d->said_refuses)
			replica_say(d, DAEMON_NOTICE,
				    "the journal takes new messages again");
		d->said_refuses = false;
		d->refuses_ns = 0;
	} else if (d->refuses_ns == 0) {
		d->refuses_ns = d->now_ns;
	} else if (!d->said_refuses && d->now_ns - d->refuses_ns >= TELL_NS) {
		d->said_refuses = true;
		say_lack(d, " for new messages, and producers wait");
	}
}

static void say_blocked(struct replica *d,
			const struct petal_journal_stats *stats)
{
	if (stats->refused_full != d->refused_full)
		d->waiting_end_ns = d->now_ns + RETRY_NS;
	d->refused_full = stats->refused_full;
	if (d->now_ns >= d->waiting_end_ns || bases_of(d).lacking_bytes == 0) {
		if (d->journal_full)
			replica_say(d, DAEMON_NOTICE,
				    "the journal has room again");
		d->journal_full = false;
		d->journal_full_ns = 0;
	} else if (d->journal_full_ns == 0) {
		d->journal_full_ns = d->now_ns;
	} else if (!d->journal_full &&
		   d->now_ns - d->journal_full_ns >= TELL_NS) {
		d->journal_full = true;
		say_lack(d, ", and levels disk2 and disk3 wait");
	}
}

void replica_space_look(struct replica *d)
{
	struct petal_journal_stats stats;

	if (d->now_ns < d->journal_look_ns)
		return;
	d->journal_look_ns = d->now_ns + LOOK_NS;
	d->world.journal.stats(d->journal, &stats);
	say_refusal(d);
	say_blocked(d, &stats);
	/* Deleted rings may leave no batch that would free their space. */
	if (stats.used_bytes >= stats.capacity_bytes / 2)
		d->world.journal.reclaim(d->journal);
	reserve(d);
	d->world.journal.bases_look(d->journal);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/packs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/awake.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/message.h"
#include "fabric/replica/storage/pack_wire.h"
#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/membership.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define LOOK_NS PETAL_S(1)
/* Surveys of a ring take at most a tenth of the time. */
#define SURVEY_NS PETAL_MS(20)
#define SURVEY_SHARE 10u
#define FULL_NS PETAL_MS(900)
#define SAY_NS PETAL_S(60)
/* The scrubber reads a tebibyte in a week, and each pack at most once a day. */
#define SCRUB_NS_PER_BYTE 500u
#define SCRUB_FIRST_NS PETAL_S(5)
#define SCRUB_AGAIN_NS PETAL_S(86400)
/* Two members send a pack each, while the disk writes the ones before. */
#define RING_FILLS_MAX 4u
#define FILLS_MAX 6u
#define CHECKS_MAX 4u
#define PINS_MAX 8u
#define PIN_NS PETAL_S(30)

/* A backup has yet to read this pack, and the later ones. */
struct daemon_pin {
	struct petal_pack_name name;
	uint64_t reader;
	uint64_t end_ns; /* 0: free */
};

/* A set of packs, in their order. */
struct names {
	struct petal_pack_name *at;
	size_t count;
};

/* The packs of one ring on this node. */
struct daemon_holding {
	struct daemon_holding *next;
	uint64_t ring;
	struct petal_pack_list *list; /* the last one; NULL: none yet */
	struct petal_pack_survey
		*survey; /* the last one, while packs are missing */
	bool is_dirty;   /* the list or the files have changed since */
	bool is_surveying, is_dropping, has_filled;
	bool has_stored; /* since the last survey began, which may have missed that file */
	bool is_checked; /* a survey of this process has found all files whole */
	struct petal_pack_name fills[RING_FILLS_MAX]; /* in flight */
	unsigned fill_count;
	struct daemon_pin pins[PINS_MAX];
	bool is_gone; /* there is no file, and none will come */
	uint32_t released_epoch; /* in which the members need none of these files; 0: none */
	uint64_t survey_ns, look_ns;
	struct message_kept kept; /* head.type 0: it was sent */
	/* The last packs that the primary has offered, with an even and with an odd number. */
	struct offer {
		struct petal_pack_name name;
		int stored; /* 1, an error, or 0 while it is under way */
		uint32_t epoch; /* a later one may offer the pack of a merge again */
	} offers[2];
	/* Damaged files stay until a good copy comes, because most of their entries can be read. */
	struct names doubts;
	struct names lost;
	uint64_t retry_ns; /* a survey from then on asks for the lost packs again */
	bool retries;
	unsigned checks; /* of suspected packs, in flight */
	struct petal_pack_name scrubbed;
	uint64_t scrub_ns;
};

/* The place of the first name that is not before @name. */
static size_t place_of(const struct names *set, struct petal_pack_name name)
{
	size_t from = 0, to = set->count;

	while (from < to) {
		size_t middle = from + (to - from) / 2;

		if (replica_pack_is_before(set->at[middle], name))
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

static bool has_name(const struct names *set, struct petal_pack_name name)
{
	size_t n = place_of(set, name);

	return n < set->count && petal_pack_is(set->at[n], name);
}

/* Returns false if the set has the name already, or there is no memory. */
static bool add_name(struct names *set, struct petal_pack_name name)
{
	size_t n = place_of(set, name);
	struct petal_pack_name *at =
		has_name(set, name)
			? NULL
			: realloc(set->at, (set->count + 1) * sizeof(name));

	if (at == NULL)
		return false;
	memmove(at + n + 1, at + n, (set->count++ - n) * sizeof(name));
	at[n] = name;
	set->at = at;
	return true;
}

static void remove_name(struct names *set, struct petal_pack_name name)
{
	size_t n = place_of(set, name);

	if (has_name(set, name))
		memmove(set->at + n, set->at + n + 1,
			(--set->count - n) * sizeof(name));
}

static void keep_missing(struct names *set,
			 const struct petal_pack_survey *survey)
{
	size_t left = 0;

	for (size_t n = 0; n < set->count; n++) {
		if (petal_pack_survey_lacks(survey, set->at[n]))
			set->at[left++] = set->at[n];
	}
	set->count = left;
}

static struct daemon_holding *find(const struct replica *d, uint64_t ring)
{
	struct daemon_holding *h = d->packs.holdings;

	while (h != NULL && h->ring != ring)
		h = h->next;
	return h;
}

/* NULL: there is no memory. The next step looks at the holding. */
static struct daemon_holding *hold(struct replica *d, uint64_t ring)
{
	struct daemon_holding *h = find(d, ring);

	d->packs.step_ns = 0;
	if (h == NULL && (h = calloc(1, sizeof(*h))) != NULL) {
		h->ring = ring;
		h->scrub_ns = d->now_ns + SCRUB_FIRST_NS;
		h->next = d->packs.holdings;
		d->packs.holdings = h;
	}
	if (h != NULL)
		h->is_gone = false;
	return h;
}

/* The ring, if this node leads it in this epoch. */
static struct daemon_ring *led(struct replica *d, uint64_t id, uint32_t epoch)
{
	struct daemon_ring *ring = replica_awake_find(d, id);

	return ring != NULL && ring->role == DAEMON_PRIMARY &&
			       ring->config.epoch == epoch
		       ? ring
		       : NULL;
}

static const char *name_of(struct replica *d, uint64_t id)
{
	const struct daemon_ring *ring = replica_slots_by_id(d, id);

	return ring == NULL ? "?" : ring->config.name;
}

static struct message_head head_of(enum message_type type)
{
	return (struct message_head){ MESSAGE_MAGIC, MESSAGE_VERSION,
				      (uint16_t)type };
}

/* Sends a message to a node, which may be this one. */
static int tell(struct replica *d, uint32_t node, const void *bytes,
		uint32_t length)
{
	if (node == d->config.self)
		return replica_packs_heard(d, node, bytes, length) ? 0
								   : -EINVAL;
	if (!d->peers[node].up || d->peers[node].version == 0)
		return -ENOTCONN;
	return d->world.wire.send(d->wire, node, bytes, length);
}

/* Writing. */

void replica_packs_stored(struct replica *d, const struct daemon_pack_job *job)
{
	struct daemon_holding *h;

	if (job->op != DAEMON_PACK_STORE)
		return;
	h = hold(d, job->ring);
	if (job->err == -ENOSPC && !job->may_use_reserve)
		d->packs.full_ns = d->now_ns + FULL_NS;
	if (job->err < 0 && d->now_ns >= d->packs.say_ns) {
		d->packs.say_ns = d->now_ns + SAY_NS;
		replica_say(
			d, DAEMON_WARNING,
			"ring '%s': cannot write its backlog to this disk: %s",
			name_of(d, job->ring),
			job->err == -ENOSPC
				? "the disk is full, so producers wait until "
				  "consumers or an operator free some space"
				: petal_strerror(job->err));
	}
	if (h == NULL)
		return;
	/* A store whose last flush has failed leaves its file, too. */
	h->has_stored = true;
	if (job->err < 0)
		return;
	/* fill() asks for one survey after the last fill, but only while packs are missing. */
	h->is_dirty |= h->fill_count == 0 || h->survey == NULL;
	remove_name(&h->doubts, job->name);
	remove_name(&h->lost, job->name);
}

void replica_packs_store(struct replica *d, const struct daemon_task *of,
			 void (*done)(struct replica *, struct daemon_task *))
{
	const struct daemon_holding *h = find(d, of->job.ring);
	struct daemon_task task = *of;

	task.done = done;
	task.job.op = DAEMON_PACK_STORE;
	if (task.job.err == 0 &&
	    ((h != NULL && h->is_dropping) || d->hang.is_hung))
		task.job.err = -EAGAIN;
	if (task.job.err == 0) {
		petal_pack_share(task.job.pack);
		if (replica_pack_run(d, &task))
			return;
		task.job.err = -ENOMEM;
	}
	task.job.op = DAEMON_PACK_READ;
	done(d, &task);
}

static void imported(struct replica *d, struct daemon_task *task)
{
	struct daemon_client *client = replica_task_client(task);

	replica_packs_stored(d, &task->job);
	if (client == NULL)
		return;
	if (task->job.err == 0)
		replica_clients_agree(d, client);
	else
		replica_clients_refuse(
			d, client, task->job.err,
			task->job.err == -ENOSPC
				? "this node's disk has no room for the backlog"
				: "this node cannot write the backlog to its disk");
}

void replica_packs_import(struct replica *d, struct daemon_client *client,
			  uint64_t ring, struct petal_pack_name name,
			  struct petal_pack *pack)
{
	const struct daemon_task task = {
		.job = { .ring = ring, .name = name, .pack = pack },
		.ticket = (uint64_t)client->request_id,
		.client = client,
		.client_generation = client->generation,
	};

	replica_packs_store(d, &task, imported);
}

/* New packs. */

static bool is_storing(const struct daemon_holding *h)
{
	return (h->offers[0].name.row != 0 && h->offers[0].stored == 0) ||
	       (h->offers[1].name.row != 0 && h->offers[1].stored == 0);
}

static void answer_offer(struct replica *d, const struct daemon_holding *h,
			 const struct offer *offer, uint32_t node,
			 uint32_t epoch)
{
	const struct message_store stored = {
		.head = head_of(MESSAGE_STORED),
		.ring = h->ring,
		.name = offer->name,
		.epoch = epoch,
		.err = (int16_t)MIN(offer->stored, 0),
	};

	/* If this fails, the primary offers the pack again. */
	tell(d, node, &stored, sizeof(stored));
}

static void offer_stored(struct replica *d, struct daemon_task *task)
{
	struct daemon_holding *h = find(d, task->job.ring);
	const struct daemon_ring *ring = replica_slots_by_id(d, task->job.ring);
	struct offer *last = h == NULL ? NULL
				       : &h->offers[task->job.name.number % 2];

	replica_packs_stored(d, &task->job);
	if (last == NULL || !petal_pack_is(last->name, task->job.name) ||
	    last->epoch != task->epoch)
		return;
	last->stored = task->job.err == 0 ? 1 : task->job.err;
	if (ring != NULL)
		answer_offer(d, h, last, ring->config.primary, task->epoch);
}

static void offer_fetched(struct replica *d, struct daemon_task *task)
{
	replica_packs_store(d, task, offer_stored);
}

static void on_store(struct replica *d, struct daemon_ring *ring,
		     const struct message_store *offer)
{
	struct daemon_holding *h = hold(d, offer->ring);
	uint32_t primary = ring->config.primary;
	struct offer *last;
	struct daemon_task task = {
		.job = { .ring = offer->ring,
			 .name = offer->name,
			 .may_use_reserve = offer->may_use_reserve != 0 },
		.done = offer_fetched,
		.epoch = offer->epoch,
		.sources = { primary },
		.is_urgent = true,
	};

	if (h == NULL)
		return;
	last = &h->offers[offer->name.number % 2];
	if (petal_pack_is(last->name, offer->name) &&
	    last->epoch == offer->epoch && last->stored >= 0) {
		if (last->stored > 0)
			answer_offer(d, h, last, primary, offer->epoch);
		return;
	}
	*last = (struct offer){ offer->name, 0, offer->epoch };
	if (ring->role == DAEMON_PRIMARY)
		task.job.pack = petal_shelves_pack(&ring->primary, offer->name);
	if (d->now_ns < d->packs.full_ns && !task.job.may_use_reserve)
		task.job.err = -ENOSPC;
	else if (task.job.pack == NULL && replica_pack_fetch(d, &task))
		return;
	else if (task.job.pack == NULL)
		task.job.err = -ENOMEM;
	replica_packs_store(d, &task, offer_stored);
}

static void port_offer(void *self, unsigned member, struct petal_pack_name name,
		       bool may_use_reserve)
{
	struct daemon_ring *ring = self;
	const struct message_store offer = {
		.head = head_of(MESSAGE_STORE),
		.ring = ring->config.id,
		.name = name,
		.epoch = ring->config.epoch,
		.may_use_reserve = may_use_reserve,
	};

	tell(ring->daemon, ring->config.members[member], &offer, sizeof(offer));
}

/* Reading for the primary. */

static void was_read(struct replica *d, struct daemon_task *task)
{
	struct daemon_ring *ring = led(d, task->job.ring, task->epoch);

	if (ring != NULL)
		petal_shelves_read(&ring->primary, task->reader, task->job.name,
				   task->job.err < 0 ? NULL : task->job.pack);
}

static void repaired(struct replica *d, struct daemon_task *task)
{
	replica_packs_stored(d, &task->job);
}

void replica_packs_repair(struct replica *d, const struct daemon_task *task)
{
	replica_packs_store(d, task, repaired);
}

static void was_fetched(struct replica *d, struct daemon_task *task)
{
	const struct daemon_holding *h = find(d, task->job.ring);
	const struct daemon_ring *ring = led(d, task->job.ring, task->epoch);
	/* The disks of its backups may open a child before this one has linked the files. */
	bool is_expected =
		d->hang.is_hung || (h != NULL && h->survey != NULL) ||
		(ring != NULL && petal_shelves_await_links(&ring->primary));
	char text[PETAL_PACK_TEXT_BYTES];

	was_read(d, task);
	if (task->job.err < 0)
		replica_packs_suspect(d, task->job.ring, task->job.name);
	if (d->now_ns >= d->packs.say_read_ns && task->job.err != -EBUSY &&
	    (task->job.err < 0 || !is_expected)) {
		d->packs.say_read_ns = d->now_ns + SAY_NS;
		replica_say(
			d, task->job.err < 0 ? DAEMON_ERROR : DAEMON_WARNING,
			"ring '%s': the pack %s is missing or damaged on this "
			"disk, %s",
			name_of(d, task->job.ring),
			petal_pack_text(task->job.name, text),
			task->job.err < 0
				? "and no running member has a good copy, so its "
				  "messages wait: see petal recover"
				: "so another member's copy replaces it");
	}
	replica_packs_store(d, task, repaired);
}

static void port_read(void *self, unsigned reader, struct petal_pack_name name,
		      uint32_t offset, uint32_t length, bool is_far)
{
	struct daemon_ring *ring = self;
	struct replica *d = ring->daemon;
	struct daemon_task task = {
		.job = { .op = DAEMON_PACK_READ,
			 .ring = ring->config.id,
			 .name = name,
			 .offset = offset,
			 .length = length },
		.done = is_far ? was_fetched : was_read,
		.epoch = ring->config.epoch,
		.reader = reader,
		.is_urgent = true,
	};

	/* A fetch without sources fails in the next step. */
	if (is_far)
		replica_pack_sources(ring, &task);
	if (is_far || d->hang.is_hung)
		replica_pack_fetch(d, &task);
	else
		replica_pack_run(d, &task);
}

/* Lists. */

static int port_list(void *self, unsigned member,
		     const struct petal_pack_list *list)
{
	struct daemon_ring *ring = self;
	struct message_keep keep = { .head = head_of(MESSAGE_KEEP) };

	memcpy(&keep.list, list, petal_pack_list_bytes(list));
	/* The packs of a backup come before its log, and a split's child links its parent's. */
	keep.list.may_delete &= !ring->config.is_restoring &&
				!ring->config.is_splitting;
	return tell(ring->daemon, ring->config.members[member], &keep,
		    (uint32_t)offsetof(struct message_keep, list) +
			    petal_pack_list_bytes(list));
}

const struct petal_shelves_port daemon_packs_port = { port_offer, port_read,
						      port_list };

void replica_packs_tell_again(struct daemon_ring *ring)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		petal_shelves_surveyed(&ring->primary, i, 0, 0, 0);
}

static void on_keep(struct replica *d, const struct petal_pack_list *list)
{
	struct daemon_holding *h = hold(d, list->ring);
	void *copy = h == NULL ? NULL : realloc(h->list, sizeof(*list));

	if (copy == NULL)
		return;
	h->list = memcpy(copy, list, petal_pack_list_bytes(list));
	h->is_dirty = true;
}

static void surveyed(struct replica *d, struct daemon_task *task)
{
	struct daemon_holding *h = hold(d, task->job.ring);
	struct petal_pack_survey *survey = task->job.survey;
	uint64_t rest_ns = (d->now_ns - task->begun_ns) * SURVEY_SHARE;
	bool is_dropping = h->is_dropping;

	h->is_surveying = h->is_dropping = false;
	h->survey_ns = d->now_ns +
		       (task->job.has_more ? 0
			: task->job.err < 0
				? LOOK_NS
				: MIN(MAX(rest_ns, SURVEY_NS), PETAL_S(10)));
	h->is_dirty |= task->job.has_more || task->job.err < 0;
	/* A file that a survey could not delete is tried again, but not at once. */
	if (is_dropping)
		h->look_ns = MAX(h->survey_ns,
				 survey->files > 0 ? d->now_ns + LOOK_NS : 0);
	if (task->job.err < 0)
		return;
	h->is_checked |= task->job.checks && !task->job.has_torn;
	if (task->job.free_bytes == 0 && task->job.pinned.row != 0) {
		memset(h->pins, 0, sizeof(h->pins));
		h->is_dirty = true;
	}
	h->is_gone = survey->files == 0 && survey->list.count == 0 &&
		     survey->list.may_delete && !task->job.has_more &&
		     !h->has_stored && (is_dropping || !h->is_dirty);
	if (is_dropping)
		return;
	for (size_t n = 0; n < h->doubts.count; n++)
		petal_pack_survey_doubt(survey, h->doubts.at[n]);
	keep_missing(&h->doubts, survey);
	keep_missing(&h->lost, survey);
	h->retries = d->now_ns >= h->retry_ns;
	h->kept = (struct message_kept){
		.head = head_of(MESSAGE_KEPT),
		.ring = h->ring,
		.serial = survey->list.serial,
		.missing = survey->missing,
		.free_bytes = task->job.free_bytes,
		.epoch = survey->list.epoch,
	};
	free(h->survey);
	h->survey = survey->missing > 0 ? survey : NULL;
	h->has_filled = false;
	if (h->survey != NULL)
		task->job.survey = NULL;
}

bool replica_packs_pin(struct replica *d, uint64_t ring, uint64_t reader,
		       struct petal_pack_name name, bool is_done)
{
	struct daemon_holding *h = find(d, ring);
	struct daemon_pin *pin = h == NULL ? NULL : h->pins;
	bool is_again;

	for (unsigned n = 0; h != NULL && n < PINS_MAX; n++) {
		if (h->pins[n].reader == reader) {
			pin = &h->pins[n];
			break;
		}
		if (h->pins[n].end_ns < pin->end_ns)
			pin = &h->pins[n];
	}
	if (pin == NULL)
		return false;
	is_again = pin->reader == reader && petal_pack_is(pin->name, name);
	h->is_dirty |= is_done || !petal_pack_is(pin->name, name);
	d->packs.step_ns = 0;
	*pin = (struct daemon_pin){ name, reader,
				    is_done ? 0 : d->now_ns + PIN_NS };
	return is_again;
}

/* Ends the pins that have expired, and returns the first pack that stays pinned. */
static struct petal_pack_name first_pinned(const struct replica *d,
					   struct daemon_holding *h)
{
	struct petal_pack_name first = { 0 };

	for (struct daemon_pin *pin = h->pins; pin < h->pins + PINS_MAX;
	     pin++) {
		if (pin->end_ns != 0 && d->now_ns >= pin->end_ns) {
			pin->end_ns = 0;
			h->is_dirty = true;
		}
		if (pin->end_ns != 0 &&
		    (first.row == 0 ||
		     replica_pack_is_before(pin->name, first)))
			first = pin->name;
	}
	return first;
}

static void begin_survey(struct replica *d, struct daemon_holding *h,
			 const struct petal_pack_list *list)
{
	const struct daemon_ring *ring = replica_slots_by_id(d, h->ring);
	const struct daemon_ring *parent =
		ring == NULL ? NULL : replica_slots_parent(ring);
	const struct daemon_task task = {
		.job = { .op = DAEMON_PACK_SURVEY,
			 .ring = h->ring,
			 .parent = parent == NULL ? 0 : parent->config.id,
			 .checks = !h->is_checked && list->count > 0,
			 .pinned = first_pinned(d, h),
			 .survey = petal_pack_survey_open(list) },
		.done = surveyed,
	};

	PETAL_INVARIANT("packs.deletes_by_one_list",
			!h->is_surveying &&
				(list != h->list || list->ring == h->ring));
	h->is_surveying = task.job.survey != NULL && replica_pack_run(d, &task);
	h->is_dirty = !h->is_surveying;
	h->has_stored = false;
	h->survey_ns = d->now_ns + LOOK_NS;
}

/* Missing packs. */

/* The place of a pack among those in flight, or fill_count. */
static unsigned find_fill(const struct daemon_holding *h,
			  struct petal_pack_name name)
{
	unsigned n = 0;

	while (n < h->fill_count && !petal_pack_is(h->fills[n], name))
		n++;
	return n;
}

static void fill_stored(struct replica *d, struct daemon_task *task)
{
	struct daemon_holding *h = hold(d, task->job.ring);
	unsigned place = find_fill(h, task->job.name);

	replica_packs_stored(d, &task->job);
	d->packs.fills--;
	h->fills[place] = h->fills[--h->fill_count];
	h->has_filled |= task->job.err == 0;
	if (task->job.err == -ENOENT && task->job.op != DAEMON_PACK_STORE) {
		add_name(&h->lost, task->job.name);
		h->retry_ns = d->now_ns + LOOK_NS;
	} else {
		remove_name(&h->lost, task->job.name);
	}
	/* Only a pack that nobody has sent is worth going on. */
	if (task->job.err < 0 && task->job.err != -ENOENT &&
	    task->job.err != -EBUSY && h->survey != NULL)
		h->survey->next = UINT64_MAX;
}

static void fill_fetched(struct replica *d, struct daemon_task *task)
{
	replica_packs_store(d, task, fill_stored);
}

static void fill(struct replica *d, struct daemon_holding *h,
		 const struct daemon_ring *ring)
{
	struct daemon_task task = { .job = { .ring = h->ring, .is_fill = true },
				    .done = fill_fetched };
	/* Like all background writes, it yields to other rings that wait for the disk. */
	bool yields = d->now_ns < d->hang.awaited_ns &&
		      d->now_ns >= ring->awaited_ns;
	unsigned most = yields ? 1 : FILLS_MAX;

	if (h->survey == NULL)
		return;
	/* The offers of the primary may have taken the room of the last packs. */
	task.job.may_use_reserve = h->survey->missing <=
				   sizeof(h->offers) / sizeof(h->offers[0]);
	replica_pack_sources(ring, &task);
	while (h->fill_count < RING_FILLS_MAX && d->packs.fills < most &&
	       petal_pack_survey_next(h->survey, &task.job.name)) {
		if (!petal_pack_list_has(h->list, task.job.name) ||
		    (!h->retries && has_name(&h->lost, task.job.name)) ||
		    find_fill(h, task.job.name) < h->fill_count ||
		    !replica_pack_fetch(d, &task))
			continue;
		h->fills[h->fill_count++] = task.job.name;
		d->packs.fills++;
	}
	if (h->fill_count > 0 || d->packs.fills >= most)
		return;
	if (!h->has_filled && !h->is_dirty)
		h->survey_ns = MAX(h->survey_ns, d->now_ns + LOOK_NS);
	h->is_dirty = true;
}

bool replica_packs_is_lost(const struct replica *d, uint64_t ring,
			   struct petal_pack_name name)
{
	const struct daemon_holding *h = find(d, ring);

	return h != NULL && !d->hang.is_hung && has_name(&h->lost, name);
}

void replica_packs_peer_up(struct replica *d)
{
	for (struct daemon_holding *h = d->packs.holdings; h != NULL;
	     h = h->next) {
		if (h->lost.count == 0)
			continue;
		h->lost.count = 0;
		h->is_dirty = true;
		h->survey_ns = d->packs.step_ns = 0;
	}
}

bool replica_packs_next_lost(const struct replica *d, uint64_t ring,
			     struct petal_pack_name *name)
{
	const struct daemon_holding *h = find(d, ring);
	size_t n;

	if (h == NULL)
		return false;
	n = place_of(&h->lost, *name) + has_name(&h->lost, *name);
	if (n < h->lost.count)
		*name = h->lost.at[n];
	return n < h->lost.count;
}

/* The scrubber. */

static void judge(struct replica *d, const struct daemon_pack_job *job)
{
	struct daemon_holding *h = find(d, job->ring);
	char text[PETAL_PACK_TEXT_BYTES];

	d->packs.step_ns = 0;
	if (h == NULL || replica_pack_job_lacks_resources(job) ||
	    (job->err == 0 && petal_pack_is_whole(job->pack, job->name)))
		return;
	h->is_dirty = true;
	if (job->err == -ENOENT || !add_name(&h->doubts, job->name))
		return;
	d->counts.damaged_packs++;
	replica_say(d, DAEMON_WARNING,
		    "ring '%s': the pack %s is damaged on this disk, so this "
		    "node fetches it from another member",
		    name_of(d, job->ring), petal_pack_text(job->name, text));
}

static void scrubbed(struct replica *d, struct daemon_task *task)
{
	const struct daemon_pack_job *job = &task->job;

	d->packs.scrub_ns = d->now_ns + PETAL_MS(10) +
			    (job->err < 0 ? 0
					  : (uint64_t)job->pack->length *
						    SCRUB_NS_PER_BYTE);
	judge(d, job);
}

static void checked(struct replica *d, struct daemon_task *task)
{
	find(d, task->job.ring)->checks--;
	judge(d, &task->job);
}

void replica_packs_suspect(struct replica *d, uint64_t ring,
			   struct petal_pack_name name)
{
	const struct daemon_task task = {
		.job = { .op = DAEMON_PACK_READ,
			 .ring = ring,
			 .name = name,
			 .length = PETAL_PACK_BYTES_MAX },
		.done = checked
	};
	struct daemon_holding *h = find(d, ring);

	/* Others ask again if they still lack the pack. */
	if (h == NULL || h->list == NULL || h->checks == CHECKS_MAX ||
	    d->hang.is_hung || !petal_pack_list_has(h->list, name) ||
	    has_name(&h->doubts, name) ||
	    (h->survey != NULL && petal_pack_survey_lacks(h->survey, name)))
		return;
	h->checks += replica_pack_run(d, &task);
}

/* Returns when to call it again. */
static uint64_t scrub(struct replica *d, struct daemon_holding *h)
{
	struct daemon_task task = { .job = { .op = DAEMON_PACK_READ,
					     .ring = h->ring,
					     .length = PETAL_PACK_BYTES_MAX },
				    .done = scrubbed };

	if (h->list->count == 0)
		return PETAL_CLOCK_NEVER;
	if (d->now_ns < MAX(h->scrub_ns, d->packs.scrub_ns))
		return MAX(h->scrub_ns, d->packs.scrub_ns);
	if (!petal_pack_list_after(h->list, &h->scrubbed)) {
		h->scrubbed = (struct petal_pack_name){ 0 };
		return h->scrub_ns = d->now_ns + SCRUB_AGAIN_NS;
	}
	task.job.name = h->scrubbed;
	if (replica_pack_run(d, &task))
		d->packs.scrub_ns = PETAL_CLOCK_NEVER;
	return d->packs.scrub_ns;
}

/* Files on a node that is no member. */

/*
 * Whether the members have each pack that a log which can still be recovered may need. A list
 * that allows no deletion may lack such a pack, so an answer to it proves nothing.
 */
static bool members_suffice(const struct petal_primary *p,
			    const struct petal_pack_list *list)
{
	unsigned complete = 0;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		const struct petal_shelves_member *packs =
			&p->replication.members[i].packs;

		if ((i != p->self && !p->replication.members[i].attached) ||
		    !packs->told_deletes)
			continue;
		if (list->count == 0 && packs->told == list->serial)
			return true;
		complete += packs->has_packs && packs->missing == 0;
	}
	return complete == PETAL_LOG_MEMBERS;
}

/* The primary answers only if the node may delete its files. The node asks until then. */
static void release(struct replica *d, struct daemon_ring *ring, uint32_t node)
{
	struct message_keep keep = { .head = head_of(MESSAGE_KEEP) };

	petal_shelves_list(&ring->primary, &keep.list);
	/* An epoch without packs has no lists until somebody asks for one. */
	if (keep.list.serial == 0)
		petal_shelves_surveyed(&ring->primary, ring->self, 0, 0, 0);
	if (!members_suffice(&ring->primary, &keep.list))
		return;
	keep.list.count = 0;
	tell(d, node, &keep,
	     (uint32_t)offsetof(struct message_keep, list) +
		     petal_pack_list_bytes(&keep.list));
}

static void on_release(struct replica *d, uint32_t peer,
		       const struct petal_pack_list *list)
{
	const struct daemon_ring *ring = replica_slots_by_id(d, list->ring);
	struct daemon_holding *h = find(d, list->ring);

	if (h == NULL || ring == NULL || ring->config.primary != peer ||
	    ring->config.epoch != list->epoch ||
	    petal_ring_config_member(&ring->config, d->config.self) >= 0)
		return;
	h->released_epoch = list->epoch;
	h->look_ns = d->packs.step_ns = 0;
}

static struct message_kept question_about(const struct daemon_ring *ring)
{
	return (struct message_kept){ .head = head_of(MESSAGE_KEPT),
				      .ring = ring->config.id,
				      .epoch = ring->config.epoch };
}

/* Deletes the files if the ring is gone, or its primary agrees. @ring may be NULL. */
static void leave(struct replica *d, struct daemon_holding *h,
		  const struct daemon_ring *ring)
{
	static const struct petal_pack_list none = { .next_row = UINT64_MAX,
						     .may_delete = 1 };
	enum daemon_tie tie = replica_tie_of(d, h->ring);

	if (tie == DAEMON_TIE_MEMBER ||
	    (tie == DAEMON_TIE_LOST && ring == NULL))
		return;
	if (tie == DAEMON_TIE_LOST && h->released_epoch != ring->config.epoch) {
		const struct message_kept question = question_about(ring);

		tell(d, ring->config.primary, &question, sizeof(question));
		return;
	}
	memset(h->offers, 0, sizeof(h->offers));
	memset(h->pins, 0, sizeof(h->pins));
	PETAL_INVARIANT("packs.member_drops_no_files",
			ring == NULL || (ring->role == DAEMON_NOT_MEMBER &&
					 !ring->retains));
	begin_survey(d, h, &none);
	h->is_dropping = h->is_surveying;
}

/* The step. */

static bool is_member(const struct daemon_ring *ring)
{
	return ring != NULL &&
	       (ring->role == DAEMON_PRIMARY || ring->role == DAEMON_BACKUP);
}

/* Asks for the list of a new epoch, or deletes the files of a ring that this node has left. */
static void look(struct replica *d, struct daemon_holding *h,
		 const struct daemon_ring *ring)
{
	h->look_ns = d->now_ns + LOOK_NS;
	if (is_member(ring)) {
		first_pinned(d, h);
		if (h->list == NULL || h->list->epoch != ring->config.epoch)
			h->kept = question_about(ring);
	} else if ((ring == NULL ||
		    (ring->role == DAEMON_NOT_MEMBER && !ring->retains)) &&
		   d->checked && !d->is_behind && !h->is_surveying) {
		leave(d, h, ring);
	}
}

/* Returns when to call it again. */
static uint64_t step(struct replica *d, struct daemon_holding *h)
{
	const struct daemon_ring *ring = replica_slots_by_id(d, h->ring);
	uint64_t next_ns;

	if (d->now_ns >= h->look_ns)
		look(d, h, ring);
	if (!is_member(ring))
		return h->look_ns;
	if (h->kept.head.type != 0 &&
	    tell(d, ring->config.primary, &h->kept, sizeof(h->kept)) != -EAGAIN)
		h->kept.head.type = 0;
	next_ns = h->kept.head.type != 0 ? d->now_ns + SURVEY_NS : h->look_ns;
	if (h->list == NULL || h->list->epoch != ring->config.epoch ||
	    d->hang.is_hung)
		return next_ns;
	fill(d, h, ring);
	if (h->is_dirty && !h->is_surveying && d->now_ns >= h->survey_ns)
		begin_survey(d, h, h->list);
	if (h->is_dirty && !h->is_surveying)
		next_ns = MIN(next_ns, h->survey_ns);
	return MIN(next_ns, scrub(d, h));
}

/* The node may have joined the ring again while it deleted the files, and then owes an answer. */
static bool is_unneeded(struct replica *d, const struct daemon_holding *h)
{
	return h->is_gone && !h->is_surveying && h->fill_count == 0 &&
	       h->checks == 0 && !is_storing(h) &&
	       !(h->is_dirty && is_member(replica_slots_by_id(d, h->ring)));
}

static void free_holding(struct daemon_holding **at)
{
	struct daemon_holding *h = *at;

	*at = h->next;
	free(h->list);
	free(h->survey);
	free(h->doubts.at);
	free(h->lost.at);
	free(h);
}

void replica_packs_room_changed(struct replica *d)
{
	for (struct daemon_holding *h = d->packs.holdings; h != NULL;
	     h = h->next)
		h->is_dirty |= h->list != NULL && h->list->count > 0;
	d->packs.step_ns = 0;
}

void replica_packs_step(struct replica *d)
{
	struct petal_pack_name name;
	uint64_t ring;

	replica_pack_wire_step(d);
	while (replica_pack_wire_complaint(d, &ring, &name))
		replica_packs_suspect(d, ring, name);
	if (d->now_ns < d->packs.step_ns)
		return;
	d->packs.step_ns = PETAL_CLOCK_NEVER;
	for (struct daemon_holding **at = &d->packs.holdings; *at != NULL;) {
		struct daemon_holding *h = *at;
		uint64_t next_ns = step(d, h);

		if (is_unneeded(d, h)) {
			free_holding(at);
			continue;
		}
		d->packs.step_ns = MIN(d->packs.step_ns, next_ns);
		at = &h->next;
	}
}

uint64_t replica_packs_next_ns(const struct replica *d)
{
	return MIN(d->packs.step_ns, d->packs.wire_ns);
}

static void listed(struct replica *d, struct daemon_task *task)
{
	for (uint32_t n = 0; task->job.err == 0 && n < task->job.length; n++)
		hold(d, task->job.rings[n]);
}

void replica_packs_begin(struct replica *d)
{
	const struct daemon_task task = {
		.job = { .op = DAEMON_PACK_LIST,
			 .rings = calloc(DAEMON_PACK_RINGS, sizeof(uint64_t)) },
		.done = listed,
	};

	if (task.job.rings != NULL)
		replica_pack_run(d, &task);
}

void replica_packs_free(struct replica *d)
{
	replica_pack_wire_free(d);
	while (d->packs.holdings != NULL)
		free_holding(&d->packs.holdings);
}

/* Messages. */

/* The ring, if @peer leads it in this epoch, and this node is a member. */
static struct daemon_ring *followed(struct replica *d, uint32_t peer,
				    uint64_t id, uint32_t epoch)
{
	struct daemon_ring *ring = replica_slots_by_id(d, id);

	return is_member(ring) && ring->config.primary == peer &&
			       ring->config.epoch == epoch
		       ? ring
		       : NULL;
}

static bool hear_store(struct replica *d, uint32_t peer, const void *bytes,
		       uint32_t length)
{
	struct message_store m;
	struct daemon_ring *ring;
	int i;

	if (length != sizeof(m))
		return false;
	memcpy(&m, bytes, sizeof(m));
	ring = m.head.type == MESSAGE_STORE ? followed(d, peer, m.ring, m.epoch)
					    : led(d, m.ring, m.epoch);
	if (ring == NULL || m.err > 0 || m.name.row == 0)
		return m.err <= 0 && m.name.row != 0;
	i = petal_ring_config_member(&ring->config, peer);
	if (m.head.type == MESSAGE_STORE)
		on_store(d, ring, &m);
	else if (i >= 0)
		petal_shelves_stored(&ring->primary, (unsigned)i, m.name,
				     m.err);
	return true;
}

static bool hear_kept(struct replica *d, uint32_t peer, const void *bytes,
		      uint32_t length)
{
	struct message_kept m;
	struct daemon_ring *ring;
	int i;

	if (length != sizeof(m))
		return false;
	memcpy(&m, bytes, sizeof(m));
	ring = led(d, m.ring, m.epoch);
	i = ring == NULL ? -1 : petal_ring_config_member(&ring->config, peer);
	if (i >= 0)
		petal_shelves_surveyed(&ring->primary, (unsigned)i, m.serial,
				       m.missing, m.free_bytes);
	else if (ring != NULL)
		release(d, ring, peer);
	return true;
}

bool replica_packs_heard(struct replica *d, uint32_t peer, const void *bytes,
			 uint32_t length)
{
	const uint32_t at = offsetof(struct message_keep, list);
	struct petal_pack_list list;
	struct message_head head;

	memcpy(&head, bytes, sizeof(head));
	if (head.type == MESSAGE_KEPT)
		return hear_kept(d, peer, bytes, length);
	if (head.type != MESSAGE_KEEP)
		return hear_store(d, peer, bytes, length);
	if (!petal_pack_list_read((const uint8_t *)bytes + at, length - at,
				  &list))
		return false;
	if (followed(d, peer, list.ring, list.epoch) != NULL)
		on_keep(d, &list);
	else
		on_release(d, peer, &list);
	return true;
}

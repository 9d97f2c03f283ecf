/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends compare-and-swaps to the leader of the registry. That is our own
 * registry, or another node, which gets a control message. If the leader
 * changes or is lost, the swap is sent again until its time is up. This is
 * safe: the second of two equal swaps finds another version, and then the value
 * tells whether the first one has succeeded. is_sent_once() has the exception.
 */
#include "fabric/replica/core/cas.h"

#include <errno.h>
#include <string.h>

#include "fabric/config/shape.h"
#include "fabric/replica/core/retention.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "fabric/replica/core/membership.h"
#include "shm/clock.h"
#include "shm/error.h"

/* The leader needs places for the swaps of other nodes, and programs need some, too. */
#define RINGS_SWAPS (DAEMON_SWAPS_MAX / 4)
#define RETRY_NS PETAL_MS(20)
#define BUSY_NS PETAL_MS(2)
#define LOST_NS PETAL_S(2) /* after that, the answer counts as lost */
#define GIVE_UP_NS PETAL_S(8)
#define LATE_NS \
	PETAL_MS(500) /* an election of the registry is usually over by then */
#define PASSED_ON (UINT64_C(1) << 63) /* in the cookie of another node's swap */

struct daemon_swap *replica_swaps_add(
	struct replica *d, enum daemon_swap_kind kind,
	void (*done)(struct replica *, const struct daemon_swap *, int),
	const char *key, uint64_t expected, const char *value, uint32_t length)
{
	struct daemon_swap *swap = NULL;

	if (strlen(key) > PETAL_REGISTRY_KEY_MAX ||
	    length > PETAL_REGISTRY_VALUE_MAX)
		return NULL;
	for (unsigned i = 0; swap == NULL && i < DAEMON_SWAPS_MAX; i++) {
		if (!d->swaps[i].used)
			swap = &d->swaps[i];
	}
	if (swap == NULL)
		return NULL;
	memset(swap, 0, sizeof(*swap));
	if (swap >= d->swaps + d->swaps_end)
		d->swaps_end = (unsigned)(swap - d->swaps) + 1;
	d->has_news = true;
	swap->used = true;
	swap->kind = kind;
	swap->done = done;
	swap->cookie = ++d->next_cookie |
		       (kind == DAEMON_SWAP_FORWARDED ? PASSED_ON : 0);
	swap->expected = expected;
	swap->length = length;
	swap->give_up_ns = d->now_ns + GIVE_UP_NS;
	strcpy(swap->key, key);
	memcpy(swap->value, value, length);
	replica_retention_repeat(d, swap);
	return swap;
}

bool replica_swaps_are_busy(const struct replica *d)
{
	unsigned count = 0;

	for (unsigned i = 0; i < d->swaps_end; i++)
		count += d->swaps[i].used && d->swaps[i].ring != NULL;
	return count >= RINGS_SWAPS;
}

uint64_t replica_swaps_revision(const struct replica *d)
{
	struct petal_registry_status status;

	d->world.registry.status(d->registry, &status);
	return status.revision;
}

static void finish(struct replica *d, struct daemon_swap *swap, int status)
{
	struct daemon_swap done = *swap;

	swap->used = false;
	done.done(d, &done, status);
}

bool replica_swaps_end_again(struct replica *d, const struct daemon_swap *done,
			     int status)
{
	struct daemon_swap *swap = d->now_ns >= done->give_up_ns
					   ? NULL
					   : replica_swaps_add(d, done->kind,
							       done->done, "",
							       0, "", 0);

	if (swap == NULL)
		return false;
	*swap = *done;
	swap->submitted = false;
	swap->is_over = true;
	swap->status = status;
	swap->retry_ns = d->now_ns + BUSY_NS;
	return true;
}

/* Whether the registry has the value of this swap. */
static bool is_done(struct replica *d, struct daemon_swap *swap)
{
	uint8_t value[PETAL_REGISTRY_VALUE_MAX];
	struct petal_ring_config config;
	uint32_t length;
	int err;

	err = d->world.registry.get(d->registry, swap->key, value,
				    sizeof(value), &length, &swap->version);
	/* A new ring may have changed its value since. */
	if (swap->kind == DAEMON_SWAP_CREATE)
		return err == 0 &&
		       petal_ring_config_parse(
			       swap->key + strlen(PETAL_RING_CONFIG_PREFIX),
			       value, length, swap->version, &config) == 0 &&
		       config.id == swap->ring_id;
	/* A registry that is behind may never have had the key. */
	if (swap->length == 0)
		return err == -ENOENT &&
		       (swap->expected == UINT64_MAX ||
			replica_swaps_revision(d) >= swap->expected);
	return err == 0 && length == swap->length &&
	       memcmp(value, swap->value, length) == 0;
}

/*
 * Our registry may name an earlier leader, or none: its disk may hang or fail, or it may be cut off
 * from the leader. A ring must not wait for that. So the nodes are tried in turn for its next
 * epoch, a member's admission or its deletion, if the first tries bring no answer. A node that
 * cannot help says so at once.
 */
static uint32_t find_leader(struct replica *d, struct daemon_swap *swap)
{
	bool is_late = (swap->kind == DAEMON_SWAP_EPOCH ||
			swap->kind == DAEMON_SWAP_ADMIT ||
			swap->kind == DAEMON_SWAP_DELETE) &&
		       d->now_ns + GIVE_UP_NS >= swap->give_up_ns + LATE_NS;

	if ((!d->hang.is_hung && !is_late) ||
	    swap->kind == DAEMON_SWAP_FORWARDED)
		return d->world.registry.leader(d->registry);
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node =
			d->config.nodes[swap->tries++ % d->config.node_count]
				.member.node;

		if (node == d->config.self
			    ? d->world.registry.leader(d->registry) == node
			    : d->peers[node].up)
			return node;
	}
	return 0;
}

/*
 * The sender of a swap may have no connection to the leader. For example, a node whose disk hangs
 * does not know the nodes that were added since. So a swap is passed on, but only once.
 */
static bool may_send(const struct daemon_swap *swap, uint32_t leader)
{
	return swap->kind != DAEMON_SWAP_FORWARDED ||
	       (leader != swap->from_peer &&
		(swap->from_cookie & PASSED_ON) == 0);
}

/*
 * A key that was created and deleted has the version 0 again. Nodes delete the child of a split by
 * themselves, so a second copy of its creation could bring it back with its old id, for which
 * members still have later epochs. The split's next request draws a new id instead.
 */
static bool is_sent_once(const struct daemon_swap *swap)
{
	return swap->kind == DAEMON_SWAP_CREATE && swap->ring != NULL;
}

/* Whether a swap creates a ring that this node has met, and is not one of ahead.h. */
static bool is_second_birth(const struct replica *d,
			    const struct daemon_swap *swap)
{
	const size_t prefix = strlen(PETAL_RING_CONFIG_PREFIX);
	json_t *value;
	bool is;

	if (swap->expected != 0 ||
	    strncmp(swap->key, PETAL_RING_CONFIG_PREFIX, prefix) != 0)
		return false;
	value = json_loadb(swap->value, swap->length, 0, NULL);
	is = json_object_get(value, DAEMON_AHEAD_MARK) == NULL &&
	     replica_tie_was_born(
		     d, swap->key + prefix,
		     (uint64_t)json_integer_value(json_object_get(value, "id")),
		     PETAL_CLOCK_NEVER);
	json_decref(value);
	return is;
}

/* Whether this node knows a later value than a ring's proposal expects: see ahead.h. */
static bool is_overtaken(const struct replica *d,
			 const struct daemon_swap *swap)
{
	const struct daemon_ahead_value *value =
		swap->kind == DAEMON_SWAP_EPOCH
			? replica_ahead_find(d, swap->ring_id)
			: NULL;

	return value != NULL && value->version > swap->expected;
}

static void submit(struct replica *d, struct daemon_swap *swap)
{
	int err = -PETAL_ENOTLEADER;
	uint32_t leader;

	if (swap->submitted && is_sent_once(swap)) {
		finish(d, swap, -PETAL_EUNKNOWN);
		return;
	}
	/* The swap then has a conflict, even after a deletion or a forced recovery. */
	if (is_second_birth(d, swap))
		swap->expected = UINT64_MAX;
	if (is_overtaken(d, swap))
		swap->expected = DAEMON_SWAPS_OVERTAKEN;
	leader = find_leader(d, swap);
	swap->asked = 0;
	swap->retry_ns = d->now_ns + RETRY_NS;
	if (leader == d->config.self) {
		err = d->world.registry.cas(d->registry, swap->key,
					    swap->expected, swap->value,
					    swap->length, swap->cookie);
		swap->at_peer = 0;
	} else if (leader != 0 && may_send(swap, leader)) {
		err = replica_send_swap(d, leader, swap);
		swap->at_peer = leader;
	}
	swap->submitted = err == 0;
	if (err == 0)
		swap->retry_ns = d->now_ns + LOST_NS;
	else if (swap->kind == DAEMON_SWAP_FORWARDED)
		finish(d, swap, err); /* its sender asks again */
}

void replica_swaps_room(struct replica *d, uint32_t node, uint64_t cookie,
			int err)
{
	for (unsigned i = 0; i < DAEMON_SWAPS_MAX; i++) {
		struct daemon_swap *swap = &d->swaps[i];

		if (!swap->used || swap->cookie != cookie || swap->asked == 0)
			continue;
		if (err == DAEMON_SLOTS_OVER_BUDGET)
			err = swap->has_budget ? -EDQUOT : 0;
		if (err > 0)
			swap->tight = node;
		if (err < 0) {
			swap->lacks = node;
			swap->lacks_why = err;
			finish(d, swap, -ENOMEM);
		} else if (--swap->asked == 0) {
			swap->retry_ns = d->now_ns;
		}
		return;
	}
}

/*
 * Whether the caller finds the change here. A deletion does not wait long for that: see
 * membership.h. Nor does a new ring of which another member has told this node.
 */
static bool has_arrived(struct replica *d, const struct daemon_swap *swap)
{
	if (replica_swaps_revision(d) >= swap->revision)
		return true;
	if (!d->hang.is_hung &&
	    d->now_ns + GIVE_UP_NS < swap->give_up_ns + LOST_NS)
		return false;
	if (swap->kind == DAEMON_SWAP_CREATE)
		return swap->status == 0 &&
		       replica_slots_by_id(d, swap->ring_id) != NULL;
	return swap->kind == DAEMON_SWAP_DELETE && swap->ring_id != 0;
}

void replica_swaps_step(struct replica *d)
{
	while (d->swaps_end > 0 && !d->swaps[d->swaps_end - 1].used)
		d->swaps_end--;
	for (unsigned i = 0; i < d->swaps_end; i++) {
		struct daemon_swap *swap = &d->swaps[i];

		if (!swap->used || d->now_ns < swap->retry_ns)
			continue;
		if (swap->is_over) {
			finish(d, swap, swap->status);
			continue;
		}
		if (d->now_ns < swap->give_up_ns) {
			if (!swap->applied)
				submit(d, swap);
			else if (has_arrived(d, swap))
				finish(d, swap,
				       swap->status < 0 && !is_done(d, swap)
					       ? swap->status
					       : 0);
			else
				swap->retry_ns = d->now_ns + RETRY_NS;
			continue;
		}
		d->counts.swaps_given_up++;
		finish(d, swap, -PETAL_EUNKNOWN);
	}
}

void replica_swaps_await(struct daemon_swap *swap, struct daemon_client *client)
{
	swap->client = client;
	if (client == NULL)
		return;
	swap->client_generation = client->generation;
	swap->client_request_id = client->request_id;
}

struct daemon_client *replica_swaps_client(const struct daemon_swap *swap)
{
	struct daemon_client *client = swap->client;

	if (client == NULL || !client->used || client->gone ||
	    client->generation != swap->client_generation)
		return NULL;
	client->request_id = swap->client_request_id;
	return client;
}

uint64_t replica_swaps_next_ns(const struct replica *d)
{
	uint64_t next_ns = PETAL_CLOCK_NEVER;

	for (unsigned i = 0; i < d->swaps_end; i++) {
		if (d->swaps[i].used && d->swaps[i].retry_ns < next_ns)
			next_ns = d->swaps[i].retry_ns;
	}
	return next_ns;
}

/* A deletion that was meant for a plain ring would leave the other shards behind. */
static bool was_split(const struct daemon_swap *swap,
		      const struct petal_ring_config *config)
{
	return swap->is_for_plain && petal_shape_outbox(config) != 0;
}

/*
 * A ring's value gets another version whenever a member has come back. If it is
 * still the same ring, the deletion is tried with the new version. If our registry stands still,
 * the leader's call brings that version to the ring's slot (messages.c).
 */
static bool may_follow(struct replica *d, struct daemon_swap *swap)
{
	const char *name = swap->key + strlen(PETAL_RING_CONFIG_PREFIX);
	uint8_t value[PETAL_REGISTRY_VALUE_MAX];
	const struct daemon_ring *ring;
	struct petal_ring_config config;
	uint64_t version;
	uint32_t length;

	if (swap->kind != DAEMON_SWAP_DELETE)
		return false;
	ring = replica_slots_by_id(d, swap->ring_id);
	if (ring != NULL && ring->config.version > replica_swaps_revision(d)) {
		swap->expected = ring->config.version;
		return !was_split(swap, &ring->config);
	}
	if (d->world.registry.get(d->registry, swap->key, value, sizeof(value),
				  &length, &version) < 0 ||
	    petal_ring_config_parse(name, value, length, version, &config) <
		    0 ||
	    config.id != swap->ring_id || was_split(swap, &config))
		return false;
	swap->expected = version;
	return true;
}

static bool is_to_repeat(struct replica *d, struct daemon_swap *swap,
			 int status)
{
	if (swap->kind == DAEMON_SWAP_FORWARDED)
		return false; /* its sender asks again */
	if (status == -PETAL_ECONFLICT)
		return may_follow(d, swap);
	return status == -PETAL_ENOTLEADER ||
	       (status == -PETAL_EUNKNOWN && !is_sent_once(swap));
}

/* A program's swap may be in conflict with its own first copy, which our registry lacks yet. */
static bool is_in_doubt(const struct replica *d, const struct daemon_swap *swap,
			int status)
{
	return status == -PETAL_ECONFLICT &&
	       (swap->kind == DAEMON_SWAP_CREATE ||
		swap->kind == DAEMON_SWAP_NODES ||
		swap->kind == DAEMON_SWAP_VALUE) &&
	       replica_swaps_revision(d) < swap->revision;
}

/* A later shard comes or goes with its ring. The last swap of shard 0 waits for all at once. */
static bool is_further_shard(const struct daemon_swap *swap)
{
	return swap->placing.first_id != 0 && swap->ring_id != 0 &&
	       swap->ring_id != swap->placing.first_id;
}

void replica_swaps_applied(struct replica *d, uint32_t at_peer, uint64_t cookie,
			   int status, uint64_t version, uint64_t revision)
{
	for (unsigned i = 0; i < DAEMON_SWAPS_MAX; i++) {
		struct daemon_swap *swap = &d->swaps[i];

		if (!swap->used || swap->cookie != cookie ||
		    swap->at_peer != at_peer)
			continue;
		swap->version = version;
		swap->revision = revision;
		if (status == -PETAL_ECONFLICT &&
		    (swap->kind == DAEMON_SWAP_BARRIER ||
		     swap->kind == DAEMON_SWAP_PROBE ||
		     (swap->kind == DAEMON_SWAP_DELETE && version == 0) ||
		     is_done(d, swap)))
			status = 0;
		if (is_to_repeat(d, swap, status)) {
			swap->submitted = false;
			swap->retry_ns = d->now_ns + RETRY_NS;
			return;
		}
		if (is_in_doubt(d, swap, status) ||
		    (status == 0 && swap->kind != DAEMON_SWAP_FORWARDED &&
		     swap->kind != DAEMON_SWAP_EPOCH &&
		     swap->kind != DAEMON_SWAP_PROBE &&
		     !is_further_shard(swap))) {
			/*
			 * The caller has to find the change in our own
			 * registry, so the swap waits until it is there.
			 */
			swap->applied = true;
			swap->status = status;
			swap->retry_ns = d->now_ns;
			return;
		}
		finish(d, swap, status);
		return;
	}
}

void replica_swaps_changed(struct replica *d)
{
	for (unsigned i = 0; i < DAEMON_SWAPS_MAX; i++) {
		if (d->swaps[i].used && d->swaps[i].applied)
			d->swaps[i].retry_ns = d->now_ns;
	}
}

void replica_swaps_peer_down(struct replica *d, uint32_t peer)
{
	for (unsigned i = 0; i < DAEMON_SWAPS_MAX; i++) {
		struct daemon_swap *swap = &d->swaps[i];

		if (!swap->used)
			continue;
		if (swap->kind == DAEMON_SWAP_FORWARDED &&
		    swap->from_peer == peer)
			swap->used = false;
		else if (swap->submitted && !swap->applied &&
			 swap->at_peer == peer)
			swap->retry_ns = d->now_ns;
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The public calls. A step checks its event, and hands it to the kind or to the tree. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "shm/mix.h"
#include "topology/overlay/private.h"

static_assert(12 + PETAL_OVERLAY_PEERS_MAX * (1 + OVERLAY_PEER_BYTES) <=
		      PETAL_OVERLAY_CONTROL_MAX,
	      "the longest message of a kind");

struct overlay_later {
	struct overlay_later *next;
	struct petal_overlay_event event;
	struct petal_overlay_peer peer;
	uint8_t bytes[];
};

uint64_t overlay_id(const struct petal_overlay_peer *peer)
{
	uint64_t id = 0, word = 0;

	for (size_t i = 0; i < sizeof(peer->name) && peer->name[i] != 0; i++) {
		word = word << 8 | (uint8_t)peer->name[i];
		if (i % 8 == 7)
			id = petal_mix(id + word);
	}
	return petal_mix(id + word);
}

struct overlay_link *overlay_find(struct petal_overlay *o, uint64_t id)
{
	for (uint32_t i = 0; i < o->count; i++)
		if (o->links[i].id == id)
			return &o->links[i];
	return NULL;
}

void overlay_act(struct petal_overlay *o, struct petal_overlay_action action)
{
	o->options.act(o->options.context, &action);
}

static bool is_neighbours(uint64_t number)
{
	return number <= PETAL_OVERLAY_SEEDS ||
	       (number >= PETAL_OVERLAY_NEIGHBOURS_MIN &&
		number <= PETAL_OVERLAY_NEIGHBOURS_MAX);
}

static bool is_cycle(uint64_t ns)
{
	return (ns >= PETAL_MS(1) && ns <= PETAL_S(3600)) ||
	       ns == PETAL_CLOCK_NEVER;
}

int petal_overlay_open(const struct petal_overlay_options *options,
		       struct petal_overlay **ret_overlay)
{
	struct petal_overlay_options with;
	struct petal_overlay *o;

	if (options->size != sizeof(with))
		return -EINVAL;
	with = *options;
	with.spares = with.spares ? with.spares : 30;
	with.cycle_ns = with.cycle_ns ? with.cycle_ns : PETAL_S(1);
	with.keep_bytes = with.keep_bytes ? with.keep_bytes : 8 << 20;
	with.near_ns = with.near_ns ? with.near_ns : PETAL_MS(5);
	with.kind = with.kind ? with.kind : &overlay_views;
	if (!overlay_peer_check(&with.self) || with.act == NULL ||
	    !is_neighbours(with.neighbours) ||
	    with.spares > PETAL_OVERLAY_NEIGHBOURS_MAX ||
	    !is_cycle(with.cycle_ns) || with.kind->size != sizeof(*with.kind) ||
	    with.kind->step == NULL || with.kind->state_bytes > SIZE_MAX / 2)
		return -EINVAL;
	o = calloc(1, sizeof(*o) + (with.kind == &overlay_views
					    ? overlay_views_bytes(with.spares)
					    : with.kind->state_bytes));
	if (o == NULL)
		return -ENOMEM;
	o->options = with;
	o->tree.self = with.self;
	o->id = overlay_id(&with.self);
	o->random = petal_mix(with.seed) + o->id;
	o->wake_ns = o->tree.announce_ns = o->tree.graft_ns = PETAL_CLOCK_NEVER;
	*ret_overlay = o;
	return 0;
}

void petal_overlay_close(struct petal_overlay *o)
{
	if (o == NULL)
		return;
	overlay_tree_fini(o);
	free(o->links);
	free(o);
}

void petal_overlay_inherit(struct petal_overlay *o,
			   struct petal_overlay *earlier)
{
	o->tree = earlier->tree;
	o->tree.is_inherited = true;
	o->counters = earlier->counters;
	earlier->tree = (struct overlay_tree){ 0 };
	petal_overlay_close(earlier);
}

static int hear(struct petal_overlay *o, struct petal_overlay_event event)
{
	struct overlay_link *link = overlay_find(o, overlay_id(event.peer));
	struct petal_overlay_message message;
	const uint8_t *bytes = event.bytes;

	if (event.length == 0)
		return -EBADMSG;
	if (bytes[0] >= OVERLAY_PAYLOAD)
		return overlay_tree_hear(o, &event);
	if (!overlay_read_message(
		    (struct overlay_reader){ bytes, bytes + event.length },
		    &message))
		return -EBADMSG;
	/* A neighbour that has started again knows nothing of the link. */
	if (link != NULL && link->peer.incarnation != event.peer->incarnation)
		petal_overlay_unlink(o, event.peer);
	event.message = &message;
	o->options.kind->step(o, o->state, o->now_ns, &event);
	return 0;
}

static int run(struct petal_overlay *o, const struct petal_overlay_event *event)
{
	int outcome;

	switch (event->type) {
	case PETAL_OVERLAY_HEARD:
		outcome = hear(o, *event);
		o->counters.refused += outcome == -EBADMSG;
		return outcome;
	case PETAL_OVERLAY_BROADCAST:
		return overlay_tree_broadcast(o, event->bytes, event->length);
	case PETAL_OVERLAY_TICK:
		overlay_tree_tick(o);
		if (o->now_ns < o->wake_ns)
			return 0;
		o->wake_ns = PETAL_CLOCK_NEVER;
		break;
	case PETAL_OVERLAY_START:
		if (!o->tree.is_inherited)
			o->tree.since_ns = o->now_ns;
		break;
	case PETAL_OVERLAY_NEIGHBOURS:
		o->options.neighbours = (uint32_t)event->number;
		break;
	case PETAL_OVERLAY_CYCLE:
		o->options.cycle_ns = event->number;
		break;
	case PETAL_OVERLAY_SKIPPED:
		overlay_tree_skipped(o, event->peer);
		return 0;
	default:
		break;
	}
	o->options.kind->step(o, o->state, o->now_ns, event);
	if (event->type == PETAL_OVERLAY_FAILED)
		petal_overlay_unlink(o, event->peer);
	return 0;
}

static int check(const struct petal_overlay_event *event)
{
	switch (event->type) {
	case PETAL_OVERLAY_START:
	case PETAL_OVERLAY_TICK:
		return 0;
	case PETAL_OVERLAY_SEED:
	case PETAL_OVERLAY_HEARD:
	case PETAL_OVERLAY_FAILED:
	case PETAL_OVERLAY_SKIPPED:
		return overlay_peer_check(event->peer) ? 0 : -EINVAL;
	case PETAL_OVERLAY_BROADCAST:
		return event->length <= PETAL_OVERLAY_PAYLOAD_MAX ? 0
								  : -EMSGSIZE;
	case PETAL_OVERLAY_NEIGHBOURS:
		return is_neighbours(event->number) ? 0 : -EINVAL;
	case PETAL_OVERLAY_CYCLE:
		return is_cycle(event->number) ? 0 : -EINVAL;
	}
	return -EINVAL;
}

static int defer(struct petal_overlay *o,
		 const struct petal_overlay_event *event)
{
	struct overlay_later *later = malloc(sizeof(*later) + event->length);

	if (later == NULL)
		return -ENOMEM;
	*later = (struct overlay_later){ .event = *event };
	if (event->peer != NULL)
		later->peer = *event->peer;
	if (event->length > 0)
		memcpy(later->bytes, event->bytes, event->length);
	later->event.peer = &later->peer;
	later->event.bytes = later->bytes;
	*(o->later != NULL ? o->later_end : &o->later) = later;
	o->later_end = &later->next;
	return 0;
}

int petal_overlay_step(struct petal_overlay *o, uint64_t now_ns,
		       const struct petal_overlay_event *event)
{
	int outcome = check(event);

	if (outcome < 0)
		return outcome;
	if (o->is_stepping)
		return defer(o, event);
	o->is_stepping = true;
	if (now_ns > o->now_ns)
		o->now_ns = now_ns;
	outcome = run(o, event);
	while (o->later != NULL) {
		struct overlay_later *later = o->later;

		o->later = later->next;
		run(o, &later->event);
		free(later);
	}
	o->is_stepping = false;
	return outcome;
}

uint64_t petal_overlay_next_ns(const struct petal_overlay *o)
{
	return overlay_min(o->wake_ns,
			   overlay_min(o->tree.announce_ns, o->tree.graft_ns));
}

uint32_t petal_overlay_count(const struct petal_overlay *o)
{
	return o->count;
}

const struct petal_overlay_peer *petal_overlay_at(const struct petal_overlay *o,
						  uint32_t index)
{
	return index < o->count ? &o->links[index].peer : NULL;
}

uint64_t petal_overlay_round_trip_ns(const struct petal_overlay *o,
				     uint32_t index)
{
	return index < o->count ? o->links[index].trip_ns : 0;
}

const struct petal_overlay_counters *
petal_overlay_counters(const struct petal_overlay *o)
{
	return &o->counters;
}

const struct petal_overlay_options *
petal_overlay_options(const struct petal_overlay *o)
{
	return &o->options;
}

void petal_overlay_send(struct petal_overlay *o,
			const struct petal_overlay_peer *to,
			const struct petal_overlay_message *message)
{
	uint8_t bytes[PETAL_OVERLAY_CONTROL_MAX];
	struct petal_overlay_action action = { .type = PETAL_OVERLAY_SEEK };

	if (to != NULL) {
		assert(message->type < OVERLAY_PAYLOAD &&
		       message->count <= PETAL_OVERLAY_PEERS_MAX);
		action.type = PETAL_OVERLAY_SEND;
		action.peer = to;
		action.bytes = bytes;
		action.length =
			(size_t)(overlay_write_message(bytes, message) - bytes);
		o->counters.upkeep++;
	}
	overlay_act(o, action);
}

bool petal_overlay_link(struct petal_overlay *o,
			const struct petal_overlay_peer *peer)
{
	struct overlay_link link = { .id = overlay_id(peer), .peer = *peer };

	if (link.id == o->id || overlay_find(o, link.id) != NULL ||
	    o->count == PETAL_OVERLAY_NEIGHBOURS_MAX)
		return false;
	if (o->count == o->room) {
		struct overlay_link *links =
			reallocarray(o->links, 2 * o->room + 6, sizeof(*links));

		if (links == NULL)
			return false;
		o->links = links;
		o->room = 2 * o->room + 6;
	}
	while (overlay_has(&o->slots, link.slot))
		link.slot++;
	overlay_put(&o->slots, link.slot, true);
	overlay_tree_link(o, &link);
	o->links[o->count++] = link;
	overlay_act(o, (struct petal_overlay_action){ .type = PETAL_OVERLAY_UP,
						      .peer = &link.peer });
	return true;
}

void petal_overlay_unlink(struct petal_overlay *o,
			  const struct petal_overlay_peer *peer)
{
	struct overlay_link *link = overlay_find(o, overlay_id(peer)), old;

	if (link == NULL)
		return;
	old = *link;
	*link = o->links[--o->count];
	overlay_put(&o->slots, old.slot, false);
	overlay_act(o, (struct petal_overlay_action){
			       .type = PETAL_OVERLAY_DOWN, .peer = &old.peer });
}

void petal_overlay_wake(struct petal_overlay *o, uint64_t at_ns)
{
	o->wake_ns = at_ns;
}

uint64_t petal_overlay_random(struct petal_overlay *o, uint64_t bound)
{
	return petal_mix(o->random += PETAL_MIX_STEP) % bound;
}

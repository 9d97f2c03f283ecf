/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Broadcasts: Leitao, Pereira and Rodrigues, "Epidemic Broadcast Trees", SRDS 2007 (Plumtree).
 *
 * An origin's first broadcast floods the links. A node prunes each link that brings a duplicate,
 * and a pruned link carries only announcements. If an announced broadcast does not come, the node
 * grafts the link that has announced it.
 *
 * Two things differ from the paper. Each origin has its own tree, because senders that share one
 * prune each other's links. And a node takes an origin's broadcasts only in their order. So one
 * number says what it has, one announcement covers many broadcasts, and no set of ids is necessary.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "shm/invariant.h"
#include "shm/mix.h"
#include "topology/overlay/private.h"

#define ANNOUNCE_NS PETAL_MS(20)
#define GRAFT_NS PETAL_MS(100)
/* A parent that delivers, but stays so far behind another neighbour, is replaced. */
#define LAG_NS PETAL_MS(400)
#define KEEP_NS PETAL_S(30)

enum { ORIGINS_MAX = 4096, OFFERS_MAX = 8 };

struct overlay_origin {
	struct overlay_origin *older;
	uint64_t id;
	uint64_t last;     /* the last delivered sequence */
	uint64_t next;     /* the first sequence that may still be delivered */
	uint64_t began_ns; /* time of its first broadcast, modulo 2^64 */
	uint64_t news_ns;  /* time of the last delivery */
	uint64_t parent;   /* id of the neighbour that sends its payloads */
	uint64_t graft_ns; /* while there are offers: the end of the wait */
	uint64_t graft_next; /* next, when that wait began */
	uint64_t offered,
		offered_ns; /* a sequence that a neighbour has, and since when */
	bool has_news;      /* a delivery is not yet announced */
	bool is_older; /* than this node, which has yet to learn where to begin */
	uint32_t offer_count;
	struct {
		uint64_t id, sequence;
	} offers[OFFERS_MAX]; /* neighbours that are ahead, the earliest first */
	struct overlay_set lazy;   /* links that have pruned this node */
	struct overlay_set pruned; /* links that this node has pruned */
	struct petal_overlay_peer peer;
};

/* A PAYLOAD, as this node passes it on. */
struct overlay_kept {
	struct overlay_kept *newer;
	uint64_t origin, sequence, previous, at_ns;
	size_t length;
	uint8_t bytes[];
};

static uint64_t origin_id(const struct petal_overlay_peer *peer)
{
	return petal_mix(overlay_id(peer) + peer->incarnation);
}

static struct overlay_origin *find(struct overlay_tree *t, uint64_t id)
{
	for (struct overlay_origin **at = &t->origins; *at != NULL;
	     at = &(*at)->older) {
		struct overlay_origin *origin = *at;

		if (origin->id != id)
			continue;
		*at = origin->older;
		origin->older = t->origins;
		return t->origins = origin;
	}
	return NULL;
}

static struct overlay_origin *meet(struct petal_overlay *o,
				   const struct overlay_mark *mark)
{
	struct overlay_tree *t = &o->tree;
	struct overlay_origin *origin = find(t, origin_id(&mark->origin));

	if (origin != NULL)
		return origin;
	if (t->origin_count == ORIGINS_MAX) {
		struct overlay_origin **at = &t->origins;

		find(t, origin_id(&o->tree.self));
		while ((*at)->older != NULL)
			at = &(*at)->older;
		if ((*at)->news_ns >= t->since_ns)
			t->since_ns = (*at)->news_ns + 1;
		free(*at);
		*at = NULL;
		t->origin_count--;
	}
	origin = calloc(1, sizeof(*origin));
	if (origin == NULL)
		return NULL;
	origin->id = origin_id(&mark->origin);
	origin->peer = mark->origin;
	memset(origin->peer.address, 0, sizeof(origin->peer.address));
	origin->began_ns = o->now_ns - mark->age_ns;
	origin->is_older = mark->age_ns > o->now_ns ||
			   origin->began_ns < t->since_ns;
	origin->next = 1;
	origin->older = t->origins;
	t->origin_count++;
	return t->origins = origin;
}

static uint8_t *write_mark(struct petal_overlay *o, uint8_t *at,
			   const struct overlay_origin *origin,
			   uint64_t sequence)
{
	const struct overlay_mark mark = { .sequence = sequence,
					   .age_ns =
						   o->now_ns - origin->began_ns,
					   .origin = origin->peer };

	return overlay_write_mark(at, &mark);
}

static void send_control(struct petal_overlay *o, const struct overlay_link *to,
			 const uint8_t *bytes, const uint8_t *end)
{
	const struct petal_overlay_action action = {
		.type = PETAL_OVERLAY_SEND,
		.peer = &to->peer,
		.bytes = bytes,
		.length = (size_t)(end - bytes)
	};

	o->counters.controls++;
	overlay_act(o, action);
}

static void say(struct petal_overlay *o, const struct overlay_link *to,
		uint8_t type, const struct overlay_origin *origin,
		uint64_t sequence)
{
	uint8_t bytes[1 + OVERLAY_MARK_BYTES] = { type };
	const uint8_t *end = write_mark(o, bytes + 1, origin, sequence);

	/* A node is owed only the broadcasts since its start. */
	if (type == OVERLAY_GRAFT)
		overlay_write_number(bytes + OVERLAY_AGE_AT,
				     origin->is_older
					     ? o->now_ns - o->tree.since_ns
					     : UINT64_MAX);
	send_control(o, to, bytes, end);
}

static void send_kept(struct petal_overlay *o, const struct overlay_link *to,
		      const struct overlay_origin *origin,
		      struct overlay_kept *kept, uint64_t previous)
{
	const struct petal_overlay_action action = { .type = PETAL_OVERLAY_SEND,
						     .peer = &to->peer,
						     .bytes = kept->bytes,
						     .length = kept->length,
						     .sequence =
							     kept->sequence };

	overlay_write_number(kept->bytes + OVERLAY_PREVIOUS_AT, previous);
	overlay_write_number(kept->bytes + OVERLAY_AGE_AT,
			     o->now_ns - origin->began_ns);
	o->counters.payloads++;
	overlay_act(o, action);
}

static void forget(struct petal_overlay *o, uint64_t most_bytes)
{
	struct overlay_tree *t = &o->tree;

	while (t->oldest != NULL && (o->counters.kept_bytes > most_bytes ||
				     o->now_ns - t->oldest->at_ns > KEEP_NS)) {
		struct overlay_kept *kept = t->oldest;

		t->oldest = kept->newer;
		o->counters.kept_bytes -= sizeof(*kept) + kept->length;
		free(kept);
	}
}

static void announce_soon(struct petal_overlay *o)
{
	o->tree.announce_ns =
		overlay_min(o->tree.announce_ns, o->now_ns + ANNOUNCE_NS);
}

/* Keeps a new broadcast, passes it on, and delivers it. */
static int take(struct petal_overlay *o, struct overlay_origin *origin,
		uint64_t sequence, const struct overlay_link *from,
		const void *bytes, size_t length)
{
	const struct petal_overlay_action action = {
		.type = PETAL_OVERLAY_DELIVER,
		.peer = &origin->peer,
		.bytes = bytes,
		.length = length,
		.sequence = sequence,
		.lost = sequence - origin->last - 1
	};
	struct overlay_tree *t = &o->tree;
	uint8_t head[1 + OVERLAY_MARK_BYTES] = { OVERLAY_PAYLOAD };
	size_t head_bytes =
		(size_t)(write_mark(o, head + 1, origin, sequence) - head);
	struct overlay_kept *kept = malloc(sizeof(*kept) + head_bytes + length);

	if (kept == NULL)
		return -ENOMEM;
	*kept = (struct overlay_kept){ .origin = origin->id,
				       .sequence = sequence,
				       .previous = origin->last,
				       .at_ns = o->now_ns,
				       .length = head_bytes + length };
	memcpy(kept->bytes, head, head_bytes);
	if (length > 0)
		memcpy(kept->bytes + head_bytes, bytes, length);
	*(t->oldest != NULL ? &t->newest->newer : &t->oldest) = kept;
	t->newest = kept;
	PETAL_INVARIANT("overlay.delivers_in_order", sequence > origin->last);
	origin->last = sequence;
	origin->next = sequence + 1;
	origin->news_ns = o->now_ns;
	for (const struct overlay_link *to = o->links;
	     to != NULL && to < o->links + o->count; to++) {
		if (to == from)
			continue;
		if (overlay_has(&origin->lazy, to->slot)) {
			origin->has_news = true;
			announce_soon(o);
		} else {
			send_kept(o, to, origin, kept, kept->previous);
		}
	}
	o->counters.kept_bytes += sizeof(*kept) + kept->length;
	o->counters.delivered++;
	o->counters.lost += action.lost;
	forget(o, o->options.keep_bytes);
	overlay_act(o, action);
	return 0;
}

int overlay_tree_broadcast(struct petal_overlay *o, const void *bytes,
			   size_t length)
{
	const struct overlay_mark mark = { .origin = o->tree.self };
	struct overlay_origin *origin = meet(o, &mark);

	return origin != NULL
		       ? take(o, origin, origin->next, NULL, bytes, length)
		       : -ENOMEM;
}

static void wait_for(struct petal_overlay *o, struct overlay_origin *origin,
		     uint64_t wait_ns)
{
	origin->graft_next = origin->next;
	origin->graft_ns = o->now_ns + wait_ns;
	o->tree.graft_ns = overlay_min(o->tree.graft_ns, origin->graft_ns);
}

/* The neighbour @from has a broadcast that this node lacks. */
static void offer(struct petal_overlay *o, struct overlay_origin *origin,
		  const struct overlay_link *from, uint64_t sequence)
{
	uint32_t i = 0;

	if (origin->offer_count == 0)
		wait_for(o, origin,
			 overlay_find(o, origin->parent) != NULL ? GRAFT_NS
								 : 0);
	if (origin->offered < origin->next) {
		origin->offered = sequence;
		origin->offered_ns = o->now_ns;
	}
	while (i < origin->offer_count && i < OFFERS_MAX - 1 &&
	       origin->offers[i].id != from->id)
		i++;
	origin->offer_count += i == origin->offer_count;
	origin->offers[i].id = from->id;
	origin->offers[i].sequence = sequence;
}

/* The wait is over. If it has brought nothing, the first offer is taken. */
static void graft(struct petal_overlay *o, struct overlay_origin *origin)
{
	bool is_stuck = origin->next == origin->graft_next;
	bool is_late = origin->next <= origin->offered &&
		       o->now_ns - origin->offered_ns > LAG_NS;
	uint64_t wait_ns = GRAFT_NS;
	uint32_t count = 0;

	for (uint32_t i = 0; i < origin->offer_count; i++) {
		struct overlay_link *link =
			overlay_find(o, origin->offers[i].id);

		if (link == NULL || origin->offers[i].sequence < origin->next)
			continue;
		if (!is_stuck && !(is_late && link->id != origin->parent)) {
			origin->offers[count++] = origin->offers[i];
			continue;
		}
		is_stuck = is_late = false;
		origin->offered = 0;
		origin->parent = link->id;
		overlay_put(&origin->pruned, link->slot, false);
		say(o, link, OVERLAY_GRAFT, origin, origin->next);
		wait_ns += link->trip_ns;
	}
	origin->offer_count = count;
	if (count > 0)
		wait_for(o, origin, wait_ns);
}

static void answer_graft(struct petal_overlay *o, struct overlay_origin *origin,
			 const struct overlay_link *to,
			 const struct overlay_mark *mark)
{
	uint64_t first = mark->sequence;
	bool has_sent = false;

	overlay_put(&origin->lazy, to->slot, false);
	for (struct overlay_kept *kept = o->tree.oldest; kept != NULL;
	     kept = kept->newer) {
		if (kept->origin != origin->id || kept->sequence < first ||
		    o->now_ns - kept->at_ns > mark->age_ns)
			continue;
		/* The previous one 0 says that nothing earlier will come. */
		send_kept(o, to, origin, kept, has_sent ? kept->previous : 0);
		has_sent = true;
	}
	if (!has_sent && origin->last >= first)
		say(o, to, OVERLAY_GONE, origin, origin->last);
}

/* The broadcasts below @next will not come. Those before this node's start are no loss. */
static void skip_to(struct overlay_origin *origin, uint64_t next)
{
	if (origin->is_older)
		origin->last = next - 1;
	origin->is_older = false;
	origin->next = next;
}

static int hear_payload(struct petal_overlay *o, struct overlay_origin *origin,
			const struct overlay_link *from,
			const struct overlay_mark *mark,
			struct overlay_reader r)
{
	if (mark->sequence < origin->next) {
		if (from == NULL || from->id == origin->parent ||
		    overlay_has(&origin->pruned, from->slot))
			return 0;
		overlay_put(&origin->pruned, from->slot, true);
		say(o, from, OVERLAY_PRUNE, origin, mark->sequence);
		return 0;
	}
	/* Another kind may have links in one direction, over which no GRAFT can fill a gap. */
	if (mark->previous >= origin->next &&
	    (from != NULL || o->options.kind == &overlay_views)) {
		if (from != NULL)
			offer(o, origin, from, mark->sequence);
		return 0;
	}
	if (from != NULL && !overlay_has(&origin->pruned, from->slot))
		origin->parent = from->id;
	skip_to(origin, mark->sequence);
	return take(o, origin, mark->sequence, from, r.at,
		    (size_t)(r.end - r.at));
}

static int hear_mark(struct petal_overlay *o, uint8_t type,
		     const struct overlay_link *from,
		     const struct overlay_mark *mark,
		     struct overlay_reader rest)
{
	bool is_own = origin_id(&mark->origin) == origin_id(&o->tree.self);
	bool is_news = !is_own &&
		       (type == OVERLAY_PAYLOAD || type == OVERLAY_HAVE);
	struct overlay_origin *origin =
		is_news ? meet(o, mark)
			: find(&o->tree, origin_id(&mark->origin));

	if (origin == NULL)
		return is_news ? -ENOMEM : 0;
	if (is_own && mark->sequence > origin->last && type != OVERLAY_GRAFT)
		return 0;
	if (type == OVERLAY_PAYLOAD)
		return hear_payload(o, origin, from, mark, rest);
	if (from == NULL)
		return 0;
	if (type == OVERLAY_PRUNE)
		overlay_put(&origin->lazy, from->slot, true);
	else if (type == OVERLAY_GRAFT)
		answer_graft(o, origin, from, mark);
	else if (mark->sequence >= origin->next && type == OVERLAY_HAVE)
		offer(o, origin, from, mark->sequence);
	else if (mark->sequence >= origin->next)
		skip_to(origin, mark->sequence + 1);
	return 0;
}

static bool is_well_formed(uint8_t type, struct overlay_reader r)
{
	struct overlay_mark mark;

	do {
		if (type > OVERLAY_GONE || !overlay_read_mark(&r, &mark))
			return false;
	} while (type == OVERLAY_HAVE && r.at < r.end);
	return r.end - r.at <=
	       (type == OVERLAY_PAYLOAD ? PETAL_OVERLAY_PAYLOAD_MAX : 0);
}

int overlay_tree_hear(struct petal_overlay *o,
		      const struct petal_overlay_event *event)
{
	const struct overlay_link *from =
		overlay_find(o, overlay_id(event->peer));
	const uint8_t *bytes = event->bytes;
	struct overlay_reader r = { bytes + 1, bytes + event->length };
	struct overlay_mark mark;
	int outcome = 0;

	if (!is_well_formed(bytes[0], r))
		return -EBADMSG;
	while (outcome == 0 && overlay_read_mark(&r, &mark)) {
		outcome = hear_mark(o, bytes[0], from, &mark, r);
		if (bytes[0] != OVERLAY_HAVE)
			break;
	}
	return outcome;
}

void overlay_tree_link(struct petal_overlay *o, struct overlay_link *link)
{
	for (struct overlay_origin *origin = o->tree.origins; origin != NULL;
	     origin = origin->older) {
		overlay_put(&origin->lazy, link->slot, false);
		overlay_put(&origin->pruned, link->slot, false);
		if (origin->parent == link->id)
			origin->parent = 0;
		link->is_new = true;
		announce_soon(o);
	}
}

/* Later payloads would be useless behind the gap. The peer hears what it lacks, and grafts. */
void overlay_tree_skipped(struct petal_overlay *o,
			  const struct petal_overlay_peer *peer)
{
	struct overlay_link *link = overlay_find(o, overlay_id(peer));

	if (link == NULL)
		return;
	for (struct overlay_origin *origin = o->tree.origins; origin != NULL;
	     origin = origin->older)
		overlay_put(&origin->lazy, link->slot, true);
	link->is_new = true;
	announce_soon(o);
}

/* A new neighbour learns of all recent broadcasts, which it may have missed during a cut. */
static void announce(struct petal_overlay *o, struct overlay_link *to)
{
	uint8_t bytes[PETAL_OVERLAY_CONTROL_MAX], *at = bytes + 1;

	bytes[0] = OVERLAY_HAVE;
	for (struct overlay_origin *origin = o->tree.origins; origin != NULL;
	     origin = origin->older) {
		bool is_due =
			to->is_new
				? origin->last > 0 &&
					  o->now_ns - origin->news_ns <= KEEP_NS
				: origin->has_news &&
					  origin->parent != to->id &&
					  overlay_has(&origin->lazy, to->slot);

		if (is_due)
			at = write_mark(o, at, origin, origin->last);
		if (at > bytes + 1 &&
		    (origin->older == NULL ||
		     bytes + sizeof(bytes) - at < OVERLAY_MARK_BYTES)) {
			send_control(o, to, bytes, at);
			at = bytes + 1;
		}
	}
	to->is_new = false;
}

void overlay_tree_tick(struct petal_overlay *o)
{
	struct overlay_tree *t = &o->tree;
	bool is_announcing = o->now_ns >= t->announce_ns;

	forget(o, o->options.keep_bytes);
	if (!is_announcing && o->now_ns < t->graft_ns)
		return;
	for (uint32_t i = 0; is_announcing && i < o->count; i++)
		announce(o, &o->links[i]);
	if (is_announcing)
		t->announce_ns = PETAL_CLOCK_NEVER;
	t->graft_ns = PETAL_CLOCK_NEVER;
	for (struct overlay_origin *origin = t->origins; origin != NULL;
	     origin = origin->older) {
		origin->has_news &= !is_announcing;
		if (origin->offer_count > 0 && o->now_ns >= origin->graft_ns)
			graft(o, origin);
		if (origin->offer_count > 0)
			t->graft_ns =
				overlay_min(t->graft_ns, origin->graft_ns);
	}
}

void overlay_tree_fini(struct petal_overlay *o)
{
	forget(o, 0);
	while (o->tree.origins != NULL) {
		struct overlay_origin *origin = o->tree.origins;

		o->tree.origins = origin->older;
		free(origin);
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The default kind: Leitao, Pereira and Rodrigues, "HyParView", DSN 2007. The neighbours are its
 * active view, and the spares are its passive view.
 *
 * The mesh and the star are the same protocol without a limit on the neighbours. A mesh asks every
 * node for a link, and a star asks only its seeds. So nodes of all settings form one network.
 *
 * Links become symmetric by two rules. A node that adds a link sends LINKED, or a PING if it has
 * got LINKED. A node that drops a link, or gets a PING without one, sends UNLINK.
 *
 * A swap turns the links a-old and b-other into a-b and old-other, so each node keeps its number of
 * links. Random swaps repair the long paths that come from simultaneous joins. Swaps by round trips
 * follow Leitao, Marques, Pereira and Rodrigues, "X-BOT", SRDS 2009.
 */
#include <string.h>

#include "topology/overlay/private.h"

enum {
	WALK_HOPS = 6,     /* the paper's ARWL */
	SPARE_HOP = 3,     /* PRWL */
	SAMPLE_LINKS = 3,  /* ka */
	SAMPLE_SPARES = 4, /* kp */
	REFUSALS = 3,      /* in a cycle, before a node stops asking */
	SWAP_CYCLES = 20,
	/* After so many cycles without a failure, a node works in one cycle of CALM_STRIDE. */
	CALM_CYCLES = 64,
	CALM_STRIDE = 8,
	SEEDS_MAX = 16,
};

/* The first three flags describe the sender, in each message. */
enum {
	MESH = 1,     /* it wants a full mesh */
	GUEST = 2,    /* it is a leaf of a star, and the receiver is its seed */
	SERVED = 4,   /* it is a leaf of a star, and has a link with a seed */
	URGENT = 8,   /* ASK, JOIN: it has hardly any neighbour */
	NEAR = 16,    /* SWAP, PING, PONG: it looks for a nearer neighbour */
	PATIENT = 32, /* UNLINK: peers[0] will ask */
	ECHO = 64, /* PING: it answers a PING, so that both ends measure a new link */
};

struct spare {
	uint64_t id;
	uint64_t until_ns; /* a place is reserved for it until then */
	bool is_tried;     /* in this cycle */
};

struct views {
	struct petal_overlay *o;
	struct petal_overlay_peer *peers; /* of the spares */
	uint32_t count;                   /* of the spares */
	uint32_t given; /* the first so many were sent in a sample, and make room first */
	uint32_t refusals; /* left in this cycle */
	uint32_t calm;     /* cycles since the last failure */
	uint32_t turn, round, seed_count;
	uint32_t most_seeds; /* that have answered one SEEK */
	uint32_t misses;     /* SEEKs in a row that fewer have answered */
	bool is_star;
	uint64_t period_ns, cycle_ns, fill_ns, seek_ns, seek_wait_ns;
	struct seed {
		uint64_t id, incarnation;
		uint32_t round; /* the last SEEK that it has answered */
	} seeds[SEEDS_MAX];
	struct spare spares[];
};

size_t overlay_views_bytes(uint32_t spares)
{
	return sizeof(struct views) +
	       spares * (sizeof(struct spare) +
			 sizeof(struct petal_overlay_peer));
}

static uint32_t below(struct views *v, uint64_t bound)
{
	return (uint32_t)petal_overlay_random(v->o, bound);
}

static bool is_mesh(const struct views *v)
{
	return !v->is_star && v->o->options.neighbours == PETAL_OVERLAY_ALL;
}

static struct seed *find_seed(struct views *v, uint64_t id)
{
	for (uint32_t i = 0; i < v->seed_count; i++)
		if (v->seeds[i].id == id)
			return &v->seeds[i];
	return NULL;
}

static bool is_served(struct views *v)
{
	for (uint32_t i = 0; v->is_star && i < v->seed_count; i++)
		if (overlay_find(v->o, v->seeds[i].id) != NULL)
			return true;
	return false;
}

/* Guests take no place in a view, because they have nowhere else to go. */
static int used_places(const struct views *v)
{
	int count = 0;

	for (uint32_t i = 0; i < v->o->count; i++)
		count += !v->o->links[i].is_guest;
	return count;
}

static int free_places(const struct views *v)
{
	if (v->is_star || is_mesh(v))
		return PETAL_OVERLAY_NEIGHBOURS_MAX - (int)v->o->count;
	return (int)v->o->options.neighbours - used_places(v);
}

static int reserved_places(const struct views *v, uint64_t except)
{
	int count = 0;

	for (uint32_t i = 0; i < v->count; i++)
		count += v->spares[i].until_ns > v->o->now_ns &&
			 v->spares[i].id != except;
	return count;
}

/* A random neighbour that is no guest, and has neither of two ids. */
static struct overlay_link *any_link(struct views *v, uint64_t not_a,
				     uint64_t not_b)
{
	struct overlay_link *chosen = NULL, *link = v->o->links;

	for (uint32_t i = 0, seen = 0; i < v->o->count; i++)
		if (!link[i].is_guest && link[i].id != not_a &&
		    link[i].id != not_b && below(v, ++seen) == 0)
			chosen = &link[i];
	return chosen;
}

/* The second slowest link. The slowest is never swapped for a near one, so sites stay connected. */
static struct overlay_link *far_link(struct views *v)
{
	struct overlay_link *first = NULL, *second = NULL, *link = v->o->links;

	for (uint32_t i = 0; i < v->o->count; i++) {
		if (link[i].is_guest)
			continue;
		if (first == NULL || link[i].trip_ns > first->trip_ns) {
			second = first;
			first = &link[i];
		} else if (second == NULL ||
			   link[i].trip_ns > second->trip_ns) {
			second = &link[i];
		}
	}
	return second;
}

static bool is_nearer(const struct views *v, uint64_t trip_ns,
		      const struct overlay_link *than)
{
	return than != NULL && trip_ns < than->trip_ns / 2 &&
	       than->trip_ns - trip_ns >= v->o->options.near_ns;
}

/* Leaves the peers unset, because they are most of the bytes. */
static void begin(struct petal_overlay_message *m, uint8_t type, uint8_t flags)
{
	memset(m, 0, offsetof(struct petal_overlay_message, peers));
	m->type = type;
	m->flags = flags;
}

static void send(struct views *v, const struct petal_overlay_peer *to,
		 struct petal_overlay_message *m)
{
	m->flags |= (is_mesh(v) ? MESH : 0) | (is_served(v) ? SERVED : 0) |
		    (v->is_star && find_seed(v, overlay_id(to)) != NULL ? GUEST
									: 0);
	petal_overlay_send(v->o, to, m);
}

static void say(struct views *v, const struct petal_overlay_peer *to,
		uint8_t type, uint8_t flags, uint64_t number,
		const struct petal_overlay_peer *about)
{
	struct petal_overlay_message m;

	begin(&m, type, flags);
	m.number = number;
	if (about != NULL)
		m.peers[m.count++] = *about;
	send(v, to, &m);
}

static void ping_all(struct views *v)
{
	for (uint32_t i = 0; i < v->o->count; i++)
		say(v, &v->o->links[i].peer, OVERLAY_PING, 0, v->o->now_ns,
		    NULL);
}

static struct spare *find_spare(struct views *v, uint64_t id)
{
	for (uint32_t i = 0; i < v->count; i++)
		if (v->spares[i].id == id)
			return &v->spares[i];
	return NULL;
}

static struct spare *remember(struct views *v,
			      const struct petal_overlay_peer *peer)
{
	uint64_t id = overlay_id(peer);
	struct spare *spare = find_spare(v, id);

	if (id == v->o->id || peer->address[0] == 0 ||
	    overlay_find(v->o, id) != NULL)
		return NULL;
	if (spare == NULL) {
		spare = &v->spares[v->count < v->o->options.spares ? v->count++
				   : v->given > 0                  ? --v->given
						  : below(v, v->count)];
		*spare = (struct spare){ .id = id };
	} else if (v->peers[spare - v->spares].incarnation ==
		   peer->incarnation) {
		return spare;
	}
	v->peers[spare - v->spares] = *peer;
	return spare;
}

static void forget(struct views *v, uint64_t id)
{
	struct spare *spare = find_spare(v, id);

	if (spare == NULL)
		return;
	*spare = v->spares[--v->count];
	v->peers[spare - v->spares] = v->peers[v->count];
}

static void reserve(struct views *v, struct spare *spare)
{
	spare->is_tried = true;
	spare->until_ns = v->o->now_ns + v->period_ns / 4;
	v->fill_ns = overlay_min(v->fill_ns, spare->until_ns);
}

/* Asks spares for the free places. A dial that hangs holds its place only for a short time. */
static void fill(struct views *v)
{
	int places = v->is_star ? 0 : free_places(v), reserved;

	v->fill_ns = PETAL_CLOCK_NEVER;
	if (places <= 0 || v->count == 0)
		return;
	reserved = reserved_places(v, 0);
	for (uint32_t i = 0, first = below(v, v->count); i < v->count; i++) {
		uint32_t at = (first + i) % v->count;
		bool is_urgent = used_places(v) + reserved < 2;

		if (v->spares[at].until_ns > v->o->now_ns) {
			v->fill_ns =
				overlay_min(v->fill_ns, v->spares[at].until_ns);
		} else if (!v->spares[at].is_tried && reserved < places &&
			   (is_urgent || (uint32_t)reserved < v->refusals)) {
			reserved++;
			reserve(v, &v->spares[at]);
			say(v, &v->peers[at], OVERLAY_ASK,
			    is_urgent ? URGENT : 0, 0, NULL);
		}
	}
}

static void seek_within(struct views *v, uint64_t wait_ns)
{
	v->seek_wait_ns = overlay_min(v->seek_wait_ns, wait_ns);
	v->seek_ns = overlay_min(
		v->seek_ns, v->o->now_ns + wait_ns / 2 +
				    petal_overlay_random(v->o, wait_ns / 2));
}

/* The waits double up to 2 cycles for a lone node, 8 while a seed is missing, and else 64. */
static void seek(struct views *v)
{
	uint32_t answers = 0;
	uint64_t cycles;

	/* Only the count matters, because a seed may return with another name. */
	for (uint32_t i = 0; i < v->seed_count; i++)
		answers += v->seeds[i].round == v->round;
	if (answers > v->most_seeds)
		v->most_seeds = answers;
	v->misses = answers == 0 || answers < v->most_seeds ? v->misses + 1 : 0;
	cycles = v->o->count == 0 ? 2 : v->misses > 0 ? 8 : 64;
	v->round++;
	v->seek_ns = PETAL_CLOCK_NEVER;
	v->seek_wait_ns =
		overlay_min(2 * v->seek_wait_ns, cycles * v->period_ns);
	seek_within(v, v->seek_wait_ns);
	petal_overlay_send(v->o, NULL, NULL);
}

static void lose(struct views *v, const struct petal_overlay_peer *peer)
{
	petal_overlay_unlink(v->o, peer);
	if (v->o->count == 0 ||
	    (v->is_star && find_seed(v, overlay_id(peer)) != NULL))
		seek_within(v, v->period_ns / 8);
}

static void drop(struct views *v, const struct overlay_link *link,
		 uint8_t flags, const struct petal_overlay_peer *instead)
{
	const struct petal_overlay_peer peer = link->peer;
	struct spare *spare;

	say(v, &peer, OVERLAY_UNLINK, flags, 0, instead);
	lose(v, &peer);
	spare = remember(v, &peer);
	if (spare != NULL)
		spare->is_tried = true;
}

/* Drops random neighbours until the view has its size. */
static void shed(struct views *v, uint64_t except)
{
	while (free_places(v) < 0)
		drop(v, any_link(v, except, 0), 0, NULL);
}

static void describe(struct overlay_link *link, uint8_t flags)
{
	link->is_guest = (flags & GUEST) != 0 || link->peer.address[0] == 0;
	link->is_mesh = (flags & MESH) != 0;
}

static bool add(struct views *v, const struct petal_overlay_peer *peer,
		uint8_t flags)
{
	uint64_t id = overlay_id(peer);
	struct overlay_link *link;

	petal_overlay_link(v->o, peer);
	link = overlay_find(v->o, id);
	if (link == NULL)
		return false;
	describe(link, flags);
	forget(v, id);
	shed(v, id);
	return true;
}

static void accept(struct views *v, const struct petal_overlay_peer *peer,
		   uint8_t flags)
{
	say(v, peer, add(v, peer, flags) ? OVERLAY_LINKED : OVERLAY_REFUSE, 0,
	    0, NULL);
}

/* Adds random spares to a message, and moves them to the front. */
static void sample(struct views *v, struct petal_overlay_message *m,
		   uint32_t count)
{
	for (v->given = 0; v->given < count && v->given < v->count;
	     v->given++) {
		uint32_t at = v->given + below(v, v->count - v->given);
		struct spare spare = v->spares[at];

		m->peers[m->count] = v->peers[at];
		v->spares[at] = v->spares[v->given];
		v->peers[at] = v->peers[v->given];
		v->spares[v->given] = spare;
		v->peers[v->given] = m->peers[m->count++];
	}
}

static void shuffle(struct views *v, const struct petal_overlay_peer *to)
{
	struct petal_overlay *o = v->o;
	struct petal_overlay_message m;

	begin(&m, OVERLAY_SHUFFLE, 0);
	m.hops = WALK_HOPS - 1;
	m.peers[m.count++] = o->options.self;
	for (uint32_t i = 0, first = below(v, o->count + 1);
	     i < o->count && i < SAMPLE_LINKS; i++)
		m.peers[m.count++] = o->links[(first + i) % o->count].peer;
	sample(v, &m, SAMPLE_SPARES);
	send(v, to, &m);
}

static uint64_t digest(const struct views *v)
{
	uint64_t sum = v->o->id;

	for (uint32_t i = 0; i < v->o->count; i++)
		sum += v->o->links[i].is_mesh ? v->o->links[i].id : 0;
	return sum;
}

static void send_members(struct views *v, const struct petal_overlay_peer *to)
{
	struct petal_overlay_message m;

	begin(&m, OVERLAY_MEMBERS, 0);
	for (uint32_t i = 0; i < v->o->count; i++) {
		if (v->o->links[i].is_mesh)
			m.peers[m.count++] = v->o->links[i].peer;
		if (m.count == PETAL_OVERLAY_PEERS_MAX ||
		    (m.count > 0 && i + 1 == v->o->count)) {
			send(v, to, &m);
			m.count = 0;
		}
	}
}

/* A seed that is new, or was missing, may be on the other side of a split. */
static void meet_seed(struct views *v, const struct petal_overlay_peer *peer)
{
	uint64_t id = overlay_id(peer);
	struct seed *seed = find_seed(v, id);
	bool is_back = seed == NULL || seed->incarnation != peer->incarnation ||
		       v->round - seed->round > 1;
	struct overlay_link *link = overlay_find(v->o, id);

	if (id == v->o->id)
		return;
	if (seed == NULL && v->seed_count < SEEDS_MAX)
		seed = &v->seeds[v->seed_count++];
	for (uint32_t i = 0; seed == NULL && i < SEEDS_MAX; i++)
		if (v->round - v->seeds[i].round > 1)
			seed = &v->seeds[i];
	if (seed == NULL)
		return;
	*seed = (struct seed){ id, peer->incarnation, v->round };
	if (v->is_star && (link == NULL || is_back))
		say(v, peer, OVERLAY_ASK, 0, 0, NULL);
	else if (!v->is_star && (is_back || v->o->count == 0 ||
				 (is_mesh(v) && link == NULL && v->count == 0)))
		say(v, peer, OVERLAY_JOIN, used_places(v) < 2 ? URGENT : 0, 0,
		    NULL);
	else if (!v->is_star && link == NULL &&
		 (v->seek_wait_ns > 8 * v->period_ns || v->misses % 8 == 7))
		shuffle(v, peer); /* for a split that nobody has noticed */
}

/* A node that has neighbours gets one walk. So a seed that returns is not overrun. */
static void hear_join(struct views *v, const struct petal_overlay_peer *from,
		      uint8_t flags)
{
	uint32_t walks = (flags & URGENT) != 0 ? WALK_HOPS - 1 : 1,
		 count = v->o->count;
	struct petal_overlay_message m;

	begin(&m, OVERLAY_WALK, 0);
	m.hops = WALK_HOPS;
	m.peers[m.count++] = *from;
	if ((flags & MESH) != 0 && is_mesh(v)) {
		send_members(v, from);
		walks = 0;
	}
	for (uint32_t i = 0, first = below(v, count + 1);
	     i < count && walks > 0; i++) {
		struct overlay_link *link = &v->o->links[(first + i) % count];

		if (!link->is_guest && link->id != overlay_id(from)) {
			send(v, &link->peer, &m);
			walks--;
		}
	}
	if (free_places(v) > 0 || overlay_find(v->o, overlay_id(from)) != NULL)
		accept(v, from, flags);
}

/* Passes a WALK or a SHUFFLE on. Returns false if it ends here. */
static bool walk_on(struct views *v, uint64_t from,
		    const struct petal_overlay_message *m)
{
	struct overlay_link *next =
		m->hops > 0 ? any_link(v, from, overlay_id(&m->peers[0]))
			    : NULL;
	struct petal_overlay_message on;

	if (next == NULL)
		return false;
	begin(&on, m->type, 0);
	on.hops = (uint8_t)(overlay_min(m->hops, WALK_HOPS) - 1);
	on.count = m->count;
	memcpy(on.peers, m->peers, m->count * sizeof(m->peers[0]));
	send(v, &next->peer, &on);
	return true;
}

static void hear_swap(struct views *v, const struct petal_overlay_peer *from,
		      const struct petal_overlay_message *m)
{
	bool is_near = (m->flags & NEAR) != 0;
	uint64_t old = overlay_id(&m->peers[0]);
	struct overlay_link *other = is_near ? far_link(v)
					     : any_link(v, old, 0);
	struct petal_overlay_message answer;

	if (free_places(v) > 0) {
		other = NULL;
	} else if (other == NULL || other->id == old ||
		   (is_near && !is_nearer(v, m->number, other))) {
		return;
	}
	begin(&answer, OVERLAY_LINKED, 0);
	answer.peers[answer.count++] = m->peers[0];
	if (other != NULL) {
		answer.peers[answer.count++] = other->peer;
		drop(v, other, PATIENT, &m->peers[0]);
	}
	if (add(v, from, m->flags))
		send(v, from, &answer);
}

static void hear_linked(struct views *v, const struct petal_overlay_peer *from,
			const struct petal_overlay_message *m)
{
	struct overlay_link *old =
		m->count > 0 ? overlay_find(v->o, overlay_id(&m->peers[0]))
			     : NULL;
	bool was_served = is_served(v);

	if (old != NULL && !old->is_guest && free_places(v) <= 0)
		drop(v, old, 0, m->count > 1 ? &m->peers[1] : NULL);
	if (!add(v, from, m->flags))
		say(v, from, OVERLAY_UNLINK, 0, 0, NULL);
	else if (is_served(v) != was_served)
		ping_all(v);
	else
		say(v, from, OVERLAY_PING, 0, v->o->now_ns, NULL);
}

static void hear_unlink(struct views *v, const struct petal_overlay_peer *from,
			const struct petal_overlay_message *m)
{
	struct spare *spare;

	lose(v, from);
	spare = remember(v, from);
	if (spare != NULL)
		spare->is_tried = true;
	spare = m->count > 0 && !v->is_star ? remember(v, &m->peers[0]) : NULL;
	if (spare != NULL) {
		reserve(v, spare);
		if ((m->flags & PATIENT) == 0)
			say(v, &m->peers[0], OVERLAY_ASK, 0, 0, NULL);
	}
	if (v->refusals < REFUSALS)
		v->refusals = REFUSALS;
	fill(v);
}

static void hear_ping(struct views *v, const struct petal_overlay_peer *from,
		      struct overlay_link *link,
		      const struct petal_overlay_message *m)
{
	if (link == NULL && (m->flags & NEAR) == 0) {
		say(v, from, OVERLAY_UNLINK, 0, 0, NULL);
	} else if (link != NULL && (m->flags & (SERVED | GUEST)) == SERVED &&
		   is_served(v) && find_seed(v, link->id) == NULL) {
		drop(v, link, 0, NULL);
	} else {
		say(v, from, OVERLAY_PONG, m->flags & NEAR, m->number, NULL);
		if (link != NULL && link->trip_ns == 0 &&
		    (m->flags & ECHO) == 0)
			say(v, from, OVERLAY_PING, ECHO, v->o->now_ns, NULL);
	}
}

/* The first probe of a spare has the number 0 and is not timed, because it includes the dial. */
static void hear_pong(struct views *v, const struct petal_overlay_peer *from,
		      struct overlay_link *link,
		      const struct petal_overlay_message *m)
{
	uint64_t trip_ns = v->o->now_ns - m->number + 1;
	struct overlay_link *old = far_link(v);

	if (m->number > v->o->now_ns)
		return;
	if ((m->flags & NEAR) == 0 && link != NULL)
		link->trip_ns =
			link->trip_ns == 0 || trip_ns < link->trip_ns
				? trip_ns
				: link->trip_ns + (trip_ns - link->trip_ns) / 8;
	else if ((m->flags & NEAR) != 0 && m->number == 0)
		say(v, from, OVERLAY_PING, NEAR, v->o->now_ns, NULL);
	else if ((m->flags & NEAR) != 0 && link == NULL &&
		 is_nearer(v, trip_ns, old))
		say(v, from, OVERLAY_SWAP, NEAR, trip_ns, &old->peer);
}

/* The messages that carry a sample or a walk. */
static void hear_peers(struct views *v, uint64_t from,
		       const struct petal_overlay_message *m)
{
	const struct petal_overlay_peer *first = &m->peers[0];
	struct petal_overlay_message answer;

	if (m->type != OVERLAY_SAMPLE &&
	    (overlay_id(first) == v->o->id || first->address[0] == 0))
		return;
	if (m->type == OVERLAY_WALK && m->hops == SPARE_HOP)
		remember(v, first);
	if (m->type != OVERLAY_SAMPLE && walk_on(v, from, m))
		return;
	if (m->type == OVERLAY_WALK) {
		if (overlay_find(v->o, overlay_id(first)) == NULL)
			accept(v, first, 0);
		return;
	}
	if (m->type == OVERLAY_SHUFFLE) {
		begin(&answer, OVERLAY_SAMPLE, 0);
		sample(v, &answer, m->count);
		send(v, first, &answer);
	}
	for (uint32_t i = 0; i < m->count; i++)
		remember(v, &m->peers[i]);
}

static void hear(struct views *v, const struct petal_overlay_peer *from,
		 const struct petal_overlay_message *m)
{
	uint64_t id = overlay_id(from);
	struct overlay_link *link = overlay_find(v->o, id);
	struct spare *spare;

	if (link != NULL)
		describe(link, m->flags);
	switch (m->type) {
	case OVERLAY_JOIN:
		hear_join(v, from, m->flags);
		break;
	case OVERLAY_WALK:
	case OVERLAY_SHUFFLE:
	case OVERLAY_SAMPLE:
		if (m->count > 0)
			hear_peers(v, id, m);
		break;
	case OVERLAY_ASK:
		/* Only the last place is held back, because most spares may be dead. */
		if (link != NULL || (m->flags & (URGENT | GUEST)) != 0 ||
		    free_places(v) > (reserved_places(v, id) > 0))
			accept(v, from, m->flags);
		else
			say(v, from, OVERLAY_REFUSE, 0, 0, NULL);
		break;
	case OVERLAY_SWAP:
		if (m->count > 0 && link == NULL)
			hear_swap(v, from, m);
		break;
	case OVERLAY_LINKED:
		hear_linked(v, from, m);
		fill(v);
		break;
	case OVERLAY_REFUSE:
		spare = find_spare(v, id);
		if (spare != NULL)
			spare->until_ns = 0;
		v->refusals -= v->refusals > 0;
		fill(v);
		break;
	case OVERLAY_UNLINK:
		if (link != NULL)
			hear_unlink(v, from, m);
		break;
	case OVERLAY_MEMBERS:
		for (uint32_t i = 0; is_mesh(v) && i < m->count; i++)
			if (overlay_id(&m->peers[i]) != v->o->id &&
			    overlay_find(v->o, overlay_id(&m->peers[i])) ==
				    NULL)
				say(v, &m->peers[i], OVERLAY_ASK, 0, 0, NULL);
		break;
	case OVERLAY_DIGEST:
		if (is_mesh(v) && m->number != digest(v))
			send_members(v, from);
		break;
	case OVERLAY_PING:
		hear_ping(v, from, link, m);
		break;
	case OVERLAY_PONG:
		hear_pong(v, from, link, m);
		break;
	default: /* of a later release */
		break;
	}
}

static void cycle(struct views *v)
{
	struct petal_overlay *o = v->o;
	struct overlay_link *link;

	if (++v->calm > CALM_CYCLES && v->calm % CALM_STRIDE != 0)
		return;
	shed(v, 0);
	for (uint32_t i = 0; i < v->count; i++)
		v->spares[i].is_tried = false;
	v->refusals = REFUSALS;
	fill(v);
	if (o->count == 0)
		return;
	link = &o->links[v->turn++ % o->count];
	say(v, &link->peer, OVERLAY_PING, 0, o->now_ns, NULL);
	link = any_link(v, 0, 0);
	if (link == NULL || v->is_star)
		return;
	if (is_mesh(v) && link->is_mesh)
		say(v, &link->peer, OVERLAY_DIGEST, 0, digest(v), NULL);
	else
		shuffle(v, &link->peer);
	if (is_mesh(v) || v->count == 0)
		return;
	if (below(v, SWAP_CYCLES) == 0)
		say(v, &v->peers[below(v, v->count)], OVERLAY_SWAP, 0, 0,
		    &link->peer);
	else if (is_nearer(v, 0, far_link(v)))
		say(v, &v->peers[below(v, v->count)], OVERLAY_PING, NEAR, 0,
		    NULL);
}

static void fail(struct views *v, const struct petal_overlay_peer *peer)
{
	struct overlay_link *link = overlay_find(v->o, overlay_id(peer));

	forget(v, overlay_id(peer));
	if (link != NULL && !link->is_guest) {
		v->calm = 0;
		v->refusals = v->count + REFUSALS;
		seek_within(v, v->period_ns);
	}
	if (link != NULL)
		lose(v, peer);
	fill(v);
}

/* Takes up the options, at the start and after a change. */
static void settle(struct views *v, enum petal_overlay_event_type type)
{
	struct petal_overlay *o = v->o;
	bool was_star = v->is_star,
	     is_running = o->options.cycle_ns != PETAL_CLOCK_NEVER;

	v->is_star = o->options.neighbours == PETAL_OVERLAY_SEEDS ||
		     o->options.self.address[0] == 0;
	if (is_running)
		v->period_ns = o->options.cycle_ns;
	v->cycle_ns =
		is_running ? o->now_ns + petal_overlay_random(o, v->period_ns)
			   : PETAL_CLOCK_NEVER;
	v->calm = 0;
	if (type == PETAL_OVERLAY_CYCLE)
		return;
	if (was_star && !v->is_star)
		v->seed_count = 0; /* so that it joins again */
	v->seek_ns = o->now_ns;
	v->seek_wait_ns = v->period_ns / 8;
	ping_all(v);
}

static void step(struct petal_overlay *o, void *state, uint64_t now_ns,
		 const struct petal_overlay_event *event)
{
	struct views *v = state;

	if (v->o == NULL) {
		v->o = o;
		v->peers = (struct petal_overlay_peer *)(void *)&v
				   ->spares[o->options.spares];
		v->period_ns = PETAL_S(1);
		v->fill_ns = PETAL_CLOCK_NEVER;
		settle(v, PETAL_OVERLAY_START);
	}
	if (event->type == PETAL_OVERLAY_HEARD &&
	    overlay_id(event->peer) != o->id)
		hear(v, event->peer, event->message);
	else if (event->type == PETAL_OVERLAY_SEED)
		meet_seed(v, event->peer);
	else if (event->type == PETAL_OVERLAY_FAILED)
		fail(v, event->peer);
	else if (event->type == PETAL_OVERLAY_NEIGHBOURS ||
		 event->type == PETAL_OVERLAY_CYCLE)
		settle(v, event->type);
	if (now_ns >= v->cycle_ns) {
		v->cycle_ns = now_ns + v->period_ns;
		cycle(v);
	}
	if (now_ns >= v->fill_ns)
		fill(v);
	if (now_ns >= v->seek_ns)
		seek(v);
	o->counters.known = o->count + v->count;
	petal_overlay_wake(o, overlay_min(v->cycle_ns,
					  overlay_min(v->fill_ns, v->seek_ns)));
}

const struct petal_overlay_kind overlay_views = { .size = sizeof(overlay_views),
						  .step = step };

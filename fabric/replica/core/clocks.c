/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/clocks.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fabric/replica/core/message.h"
#include "fabric/replica/core/logging.h"
#include "shm/clock.h"

#define ASK_NS PETAL_S(2)
/* Clocks so close agree. A longer round trip says nothing. */
#define CLOSE_NS ((int64_t)PETAL_S(1))
#define WRONG_NS ((int64_t)PETAL_S(5))
/* About the year 2116. Differences of such times do not overflow. */
#define DAY_MAX_NS ((UINT64_C(1) << 62) - 1)

static uint64_t host_day_ns(const struct replica *d)
{
	uint64_t day_ns = d->world.day_ns(d);

	return MIN(day_ns, DAY_MAX_NS);
}

/* A pause between the two clocks makes the result later, so no message is dated before its put. */
static int64_t host_offset_ns(const struct replica *d)
{
	uint64_t now_ns = d->world.now_ns(d);

	return petal_memo_day_offset(host_day_ns(d), now_ns);
}

/* The nearest offset within a reading. */
static int64_t clamp(int64_t offset_ns, struct daemon_reading reading)
{
	return MIN(MAX(offset_ns, reading.least_ns), reading.most_ns);
}

static bool has_reading(const struct daemon_peer *peer)
{
	return peer->up && peer->version != 0 && peer->has_reading;
}

void replica_clocks_open(struct replica *d)
{
	d->clocks.offset_ns = host_offset_ns(d);
}

uint64_t replica_clocks_day_ns(const struct replica *d)
{
	return d->world.now_ns(d) + (uint64_t)d->clocks.offset_ns;
}

int64_t replica_clocks_ahead_ns(const struct replica *d, uint32_t node)
{
	int64_t offset_ns = d->clocks.offset_ns;

	if (node == d->config.self)
		return host_offset_ns(d) - offset_ns;
	return has_reading(&d->peers[node])
		       ? clamp(offset_ns, d->peers[node].reading) - offset_ns
		       : 0;
}

bool replica_clocks_is_wrong(int64_t ahead_ns)
{
	return llabs(ahead_ns) > WRONG_NS;
}

static int compare(const void *a, const void *b)
{
	return (*(const int64_t *)a > *(const int64_t *)b) -
	       (*(const int64_t *)a < *(const int64_t *)b);
}

static void say_change(struct replica *d, int64_t ahead_ns)
{
	bool is_wrong = replica_clocks_is_wrong(ahead_ns);

	if (is_wrong && !d->clocks.said_wrong)
		replica_say(
			d, DAEMON_WARNING,
			"this host's clock is %lld s %s the cluster's time, "
			"so this node ignores it until most hosts agree",
			llabs(ahead_ns) / (int64_t)PETAL_S(1),
			ahead_ns < 0 ? "behind" : "ahead of");
	else if (!is_wrong && d->clocks.said_wrong)
		replica_say(d, DAEMON_INFO,
			    "this host's clock has the cluster's time again");
	d->clocks.said_wrong = is_wrong;
}

static void vote(struct replica *d)
{
	int64_t own_ns = host_offset_ns(d);
	int64_t least[PETAL_MEMBER_NODE_MAX + 1] = { own_ns };
	int64_t most[PETAL_MEMBER_NODE_MAX + 1] = { own_ns };
	unsigned count = 1, close = 1, majority;
	struct daemon_clocks *clocks = &d->clocks;

	for (unsigned i = 0; i < d->config.node_count; i++) {
		const struct daemon_peer *peer =
			&d->peers[d->config.nodes[i].member.node];

		if (!has_reading(peer))
			continue;
		least[count] = peer->reading.least_ns;
		most[count++] = peer->reading.most_ns;
		close += llabs(clamp(own_ns, peer->reading) - own_ns) <=
			 CLOSE_NS;
	}
	if (count == 1)
		return;
	majority = count / 2 + 1;
	qsort(least, count, sizeof(least[0]), compare);
	qsort(most, count, sizeof(most[0]), compare);
	clocks->offset_ns = close >= majority
				    ? own_ns
				    : clamp(clocks->offset_ns,
					    (struct daemon_reading){
						    least[count - majority],
						    most[majority - 1] });
	clocks->is_confirmed |= close >= majority || count > 2;
	say_change(d, own_ns - clocks->offset_ns);
}

/* If the wire is busy, the next round asks again. */
void replica_clocks_ask(struct replica *d, uint32_t peer)
{
	const struct message_clock message = {
		.head = { MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_CLOCK },
		.asked_ns = d->world.now_ns(d),
	};

	d->world.wire.send(d->wire, peer, &message, sizeof(message));
}

void replica_clocks_step(struct replica *d)
{
	if (d->now_ns < d->clocks.ask_ns)
		return;
	d->clocks.ask_ns = d->now_ns + ASK_NS;
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t node = d->config.nodes[i].member.node;

		if (d->peers[node].up && d->peers[node].version != 0)
			replica_clocks_ask(d, node);
	}
}

static void answer(struct replica *d, uint32_t peer, struct message_clock m)
{
	m.head.type = MESSAGE_CLOCK_ANSWER;
	m.host_ns = host_day_ns(d);
	m.cluster_ns = MIN(replica_clocks_day_ns(d), DAY_MAX_NS);
	m.is_confirmed = d->clocks.is_confirmed;
	d->world.wire.send(d->wire, peer, &m, sizeof(m));
}

/* The other node has read @day_ns between the question and now. */
static struct daemon_reading bound(uint64_t day_ns, uint64_t asked_ns,
				   uint64_t now_ns)
{
	return (struct daemon_reading){
		petal_memo_day_offset(day_ns, now_ns),
		petal_memo_day_offset(day_ns, asked_ns),
	};
}

bool replica_clocks_heard(struct replica *d, uint32_t peer, const void *bytes,
			  uint32_t length)
{
	uint64_t now_ns = d->world.now_ns(d);
	struct daemon_clocks *clocks = &d->clocks;
	struct daemon_reading theirs;
	struct message_clock m;

	if (length != sizeof(m))
		return false;
	memcpy(&m, bytes, sizeof(m));
	if (m.head.type == MESSAGE_CLOCK) {
		answer(d, peer, m);
		return true;
	}
	if (m.asked_ns > now_ns || MAX(m.host_ns, m.cluster_ns) > DAY_MAX_NS)
		return false;
	if (now_ns - m.asked_ns > CLOSE_NS)
		return true;
	theirs = bound(m.cluster_ns, m.asked_ns, now_ns);
	if (!clocks->is_confirmed)
		clocks->offset_ns =
			m.is_confirmed != 0
				? clamp(clocks->offset_ns, theirs)
				: MIN(clocks->offset_ns, theirs.most_ns);
	d->peers[peer].reading = bound(m.host_ns, m.asked_ns, now_ns);
	d->peers[peer].has_reading = true;
	vote(d);
	return true;
}

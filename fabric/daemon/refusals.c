/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Logs what this node refuses. The first refusal of a kind gets a line at once.
 * Then there is at most one line a minute for that kind, with the number of
 * refusals that had none. The wire and the gateway's processes only count their
 * refusals, so their counters are read each second.
 */
#include "fabric/daemon/refusals.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "fabric/daemon/say.h"
#include "fabric/daemon/tunnel.h"
#include "shm/clock.h"

#define QUIET_NS PETAL_S(60)
#define LOOK_NS PETAL_S(1)

void daemon_refusals_say(struct daemon *d, enum daemon_refusal kind,
			 const char *format, ...)
{
	struct daemon_refusals *r = &d->refusals;
	char text[512], more[64] = "";
	va_list args;

	if (d->now_ns < r->quiet_ns[kind]) {
		r->unsaid[kind]++;
		return;
	}
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (r->unsaid[kind] > 0)
		snprintf(more, sizeof(more),
			 " (and %" PRIu64 " since the last such line)",
			 r->unsaid[kind]);
	daemon_say(DAEMON_WARNING, "refused: %s%s", text, more);
	r->unsaid[kind] = 0;
	r->quiet_ns[kind] = d->now_ns + QUIET_NS;
}

/*
 * Whether a counter has grown. One of the new refusals gets the next line, and
 * the others are only counted there.
 */
static bool has_grown(struct daemon *d, enum daemon_refusal kind,
		      uint64_t count)
{
	struct daemon_refusals *r = &d->refusals;
	uint64_t news = count - r->counted[kind];

	if (news == 0)
		return false;
	r->counted[kind] = count;
	r->unsaid[kind] += news - 1;
	return true;
}

static void look_at_wire(struct daemon *d)
{
	struct petal_wire_counters c;

	petal_wire_counters(d->wire, &c);
	if (has_grown(d, DAEMON_REFUSAL_TOKEN, c.refused_token))
		daemon_refusals_say(
			d, DAEMON_REFUSAL_TOKEN,
			"a node at %s did not prove that it has %s",
			petal_wire_stranger(d->wire),
			d->tokens.keyring.has_pair
				? "a valid key: expected the same 'cluster' and "
				  "public keys at both nodes, and no 'key' "
				  "there if this node has only its key pair"
				: "this cluster's key: expected the same 'key' "
				  "and 'cluster' in both configurations");
	if (has_grown(d, DAEMON_REFUSAL_RESOURCES, c.refused_resources))
		daemon_refusals_say(d, DAEMON_REFUSAL_RESOURCES,
				    "a node of this cluster, because it "
				    "connects too often, or this node has no "
				    "memory or descriptors left");
	if (has_grown(d, DAEMON_REFUSAL_SILENT,
		      c.halfopen_expired + c.halfopen_evicted))
		daemon_refusals_say(d, DAEMON_REFUSAL_SILENT,
				    "a connection to the port for nodes that "
				    "sent nothing");
}

static void look_at_gateway(struct daemon *d)
{
	const struct petal_gateway_counts *c = d->gateway.counts;

	if (c == NULL)
		return;
	if (has_grown(d, DAEMON_REFUSAL_FAR,
		      petal_load(&c->refused, PETAL_RELAXED) +
			      petal_load(&c->relay.refused, PETAL_RELAXED)))
		daemon_refusals_say(d, DAEMON_REFUSAL_FAR,
				    "a program of another host that has no "
				    "valid token of this cluster, or another "
				    "version of Petalith");
	if (has_grown(d, DAEMON_REFUSAL_FULL,
		      petal_load(&c->full, PETAL_RELAXED)))
		daemon_refusals_say(
			d, DAEMON_REFUSAL_FULL,
			"a program of another host, because this "
			"node serves %u such programs, which is its "
			"limit for all rings together",
			PETAL_GATEWAY_CLIENTS);
	if (has_grown(d, DAEMON_REFUSAL_BUSY,
		      petal_load(&c->busy, PETAL_RELAXED)))
		daemon_refusals_say(
			d, DAEMON_REFUSAL_BUSY,
			"a program of another host, because too many "
			"have connected: this node admits %u in half "
			"a minute",
			PETAL_SEAL_REPLAY_MAX);
}

void daemon_refusals_step(struct daemon *d)
{
	if (d->now_ns < d->refusals.look_ns)
		return;
	d->refusals.look_ns = d->now_ns + LOOK_NS;
	look_at_wire(d);
	look_at_gateway(d);
	daemon_tunnel_step(d);
}

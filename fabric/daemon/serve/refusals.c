/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Logs what the wire and the front refuse. They only count their refusals, so their counters are
 * read each second.
 */
#include "fabric/daemon/serve/refusals.h"

#include "fabric/daemon/serve/tunnel.h"
#include "fabric/replica/core/logging.h"
#include "fabric/wire/service.h"
#include "shm/clock.h"

#define LOOK_NS PETAL_S(1)

/*
 * Whether a counter has grown. One of the new refusals gets the next line, and
 * the others are only counted there.
 */
static bool has_grown(struct daemon *d, enum daemon_refusal kind,
		      uint64_t count)
{
	uint64_t news = count - d->refusals[kind];

	if (news == 0)
		return false;
	d->refusals[kind] = count;
	d->node.refusals.unsaid[kind] += news - 1;
	return true;
}

static void look_at_wire(struct daemon *d)
{
	struct petal_wire_counters c;

	petal_wire_counters(d->node.wire, &c);
	if (has_grown(d, DAEMON_REFUSAL_TOKEN, c.refused_token))
		replica_refusals_say(
			&d->node, DAEMON_REFUSAL_TOKEN,
			"a node at %s did not prove that it has %s",
			petal_wire_stranger(d->node.wire),
			d->tokens.keyring.has_pair
				? "a valid key: expected the same 'cluster' and "
				  "public keys at both nodes, and no 'key' "
				  "there if this node has only its key pair"
				: "this cluster's key: expected the same 'key' "
				  "and 'cluster' in both configurations");
	if (has_grown(d, DAEMON_REFUSAL_RESOURCES, c.refused_resources))
		replica_refusals_say(&d->node, DAEMON_REFUSAL_RESOURCES,
				     "a node of this cluster, because it "
				     "connects too often, or this node has no "
				     "memory or descriptors left");
	if (has_grown(d, DAEMON_REFUSAL_SILENT,
		      c.halfopen_expired + c.halfopen_evicted))
		replica_refusals_say(&d->node, DAEMON_REFUSAL_SILENT,
				     "a connection to the port for nodes that "
				     "sent nothing");
}

static void look_at_encryption(struct daemon *d)
{
	const char *failure = petal_wire_tls_failure(d->node.wire);
	uint64_t plaintext, records;

	petal_wire_refusals(d->node.wire, &plaintext, &records);
	if (records != d->refused_records && failure != NULL)
		replica_refusals_say(
			&d->node, DAEMON_REFUSAL_MESSAGE,
			"a connection with a node, because its TLS handshake failed "
			"(GnuTLS: %s): expected TLS policies that allow X25519 or "
			"secp256r1 on both hosts, and a network that leaves the bytes alone",
			failure);
	else if (records != d->refused_records)
		replica_refusals_say(
			&d->node, DAEMON_REFUSAL_MESSAGE,
			"a connection with a node, because a record was changed or "
			"repeated: expected a network that leaves the bytes alone");
	if (plaintext != d->refused_plaintext)
		replica_refusals_say(
			&d->node, DAEMON_REFUSAL_TOKEN,
			"a node that calls in plaintext: expected 'encrypt = yes' "
			"or 'encrypt = outgoing' in its configuration, or 'encrypt = no' in ours");
	d->refused_plaintext = plaintext;
	d->refused_records = records;
}

static void look_at_front(struct daemon *d)
{
	const struct daemon_shared *shared = d->front.shared;
	const struct front_counts *c;

	if (shared == NULL)
		return;
	c = &shared->front.counts;
	if (has_grown(d, DAEMON_REFUSAL_FAR,
		      petal_load(&c->strangers.refused, PETAL_RELAXED) +
			      petal_load(&shared->relay.refused,
					 PETAL_RELAXED)))
		replica_refusals_say(
			&d->node, DAEMON_REFUSAL_FAR,
			"a caller of another host that speaks no protocol of this "
			"release, or whose relay has no key of this cluster");
	if (has_grown(d, DAEMON_REFUSAL_FULL,
		      petal_load(&c->counts[FRONT_FULL], PETAL_RELAXED)))
		replica_refusals_say(
			&d->node, DAEMON_REFUSAL_FULL,
			"a program of another host, because the front has no memory or "
			"descriptors left");
}

void daemon_refusals_step(struct daemon *d)
{
	if (d->node.now_ns < d->refusals_ns)
		return;
	d->refusals_ns = d->node.now_ns + LOOK_NS;
	look_at_wire(d);
	look_at_encryption(d);
	look_at_front(d);
	daemon_tunnel_step(d);
}

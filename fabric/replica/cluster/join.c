/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node that has lost its log of the registry waits for other nodes before it
 * votes: see fabric/registry/join.h. This file says for which nodes it waits,
 * and lets an operator end the wait.
 */
#include "fabric/replica/cluster/join.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "fabric/replica/cluster/rejoin.h"
#include "fabric/replica/core/logging.h"
#include "shm/clock.h"
#include "shm/error.h"

/* After an operator's decision, a node may still wait for the log of a survivor. */
#define SURVIVOR_SAID_NS PETAL_S(2)

static const char *name_of(const struct replica *d, uint32_t node)
{
	const struct petal_member_node *member =
		petal_member_find(&d->members, node);

	return member == NULL ? "?" : member->name;
}

const char *replica_join_strerror(int err)
{
	if (err == -EMEDIUMTYPE)
		return "its file system has no O_DIRECT, which C-Raft needs: "
		       "expected one such as ext4, XFS, ZFS or tmpfs";
	if (err == -ESTALE)
		return "its history has diverged from the leader's";
	return err == -PETAL_EDISK ? "an I/O error in its directory"
				   : petal_strerror(err);
}

unsigned replica_join_awaited(struct replica *d, char text[DAEMON_JOIN_TEXT])
{
	uint32_t nodes[PETAL_REGISTRY_VOTERS_MAX];
	unsigned count = d->world.registry.awaited(d->registry, nodes);
	size_t at = 0;

	if (count == 0)
		count = replica_rejoin_awaited(d, nodes,
					       PETAL_REGISTRY_VOTERS_MAX);
	text[0] = '\0';
	for (unsigned i = 0; i < count && at < DAEMON_JOIN_TEXT; i++)
		at += (size_t)snprintf(text + at, DAEMON_JOIN_TEXT - at,
				       "%snode %" PRIu32 " (%s)",
				       i == 0           ? ""
				       : i + 1 == count ? " and "
							: ", ",
				       nodes[i], name_of(d, nodes[i]));
	return count;
}

const char *replica_join_cause(const struct replica *d)
{
	return d->rejoin.known.is_restored ? "runs with a restored directory"
					   : "is new, or lost its directory";
}

void replica_join_step(struct replica *d)
{
	char awaited[DAEMON_JOIN_TEXT];

	if (d->join_say_ns == 0 || d->now_ns < d->join_say_ns)
		return;
	d->join_say_ns = 0;
	if (replica_join_awaited(d, awaited) == 0)
		return;
	replica_say(d, DAEMON_WARNING,
		    "this node %s: it has no vote "
		    "until it has heard from %s what the registry contains (if "
		    "they are gone for good: petal recover --registry)",
		    replica_join_cause(d), awaited);
}

int replica_join_recover(struct replica *d, bool accept_loss, char *message,
			 size_t room)
{
	uint32_t nodes[PETAL_REGISTRY_VOTERS_MAX];
	bool joins = d->world.registry.joins(d->registry) ||
		     d->world.registry.awaited(d->registry, nodes) > 0;
	char awaited[DAEMON_JOIN_TEXT];

	if (!joins && !d->rejoin.known.is_restored) {
		snprintf(message, room,
			 "this node has its vote in the registry, and waits "
			 "for no other node");
		return -EALREADY;
	}
	if (replica_join_awaited(d, awaited) == 0)
		snprintf(awaited, sizeof(awaited), "the next leader");
	if (!accept_loss) {
		snprintf(message, room,
			 "this node %s, and waits "
			 "for %s: start them; with --accept-loss it votes "
			 "without them, and rings and messages that only they "
			 "know are lost",
			 replica_join_cause(d), awaited);
		return -EAGAIN;
	}
	snprintf(message, room, "this node votes without %s", awaited);
	d->join_say_ns = d->now_ns + SURVIVOR_SAID_NS;
	if (d->rejoin.known.is_restored)
		replica_rejoin_decide(d);
	return joins ? d->world.registry.begin(d->registry) : 0;
}

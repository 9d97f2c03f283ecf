/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/slow.h"

#include <string.h>

#include "fabric/replica/core/message.h"

#define REPEAT_NS PETAL_S(1)
#define NAMED_NS PETAL_S(3)
#define SHUNNED_NS PETAL_S(300)

static void note(struct replica *d, uint32_t node, enum daemon_slow_cause cause)
{
	struct daemon_slow *slow = &d->peers[node].slow;

	if (cause == DAEMON_SLOW_STARVED) {
		slow->starved_ns = d->now_ns + NAMED_NS;
		return;
	}
	slow->cause = cause;
	slow->named_ns = d->now_ns + NAMED_NS;
	slow->shunned_ns = d->now_ns + SHUNNED_NS;
}

void replica_slow_report(struct replica *d, uint32_t node,
			 enum daemon_slow_cause cause)
{
	const struct message_slow message = {
		{ MESSAGE_MAGIC, MESSAGE_VERSION, MESSAGE_SLOW }, node, cause
	};
	uint64_t *repeat_ns = cause == DAEMON_SLOW_STARVED
				      ? &d->pacing.repeat_ns
				      : &d->peers[node].slow.repeat_ns;

	if (d->now_ns < *repeat_ns)
		return;
	*repeat_ns = d->now_ns + REPEAT_NS;
	note(d, node, cause);
	for (unsigned i = 0; i < d->config.node_count; i++) {
		uint32_t to = d->config.nodes[i].member.node;

		if (d->peers[to].up && d->peers[to].version != 0)
			d->world.wire.send(d->wire, to, &message,
					   sizeof(message));
	}
}

bool replica_slow_heard(struct replica *d, const void *bytes, uint32_t length)
{
	struct message_slow message;

	if (length != sizeof(message))
		return false;
	memcpy(&message, bytes, sizeof(message));
	if (message.node < 1 || message.node > PETAL_MEMBER_NODE_MAX ||
	    message.cause == DAEMON_SLOW_NOT ||
	    message.cause > DAEMON_SLOW_STARVED)
		return false;
	note(d, message.node, (enum daemon_slow_cause)message.cause);
	return true;
}

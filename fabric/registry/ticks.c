/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ticks by which C-Raft notices that time has passed.
 *
 * C-Raft asks for one in each heartbeat. A leader needs them all, because it
 * sends its heartbeats then. A follower only looks whether its leader has been
 * silent for the election timeout. So after each message of the leader the next
 * tick comes when that timeout is over, and then the ticks go on as usual. An
 * idle follower wakes up only for its leader, and starts an election as soon as
 * before.
 */
#include "fabric/registry/private.h"

#include <sodium.h>

/* For C-Raft's own timer, which is not needed. */
#define NEVER_MS (24u * 60 * 60 * 1000)

static void tick_cb(uv_timer_t *timer)
{
	struct petal_registry *registry = timer->data;

	if (registry->raft_open && !registry->raft_closing)
		registry->tick(&registry->io);
}

static void tick_after(struct petal_registry *registry, unsigned ms)
{
	uv_timer_start(&registry->ticks, tick_cb, ms, registry->tick_ms);
}

int registry_ticks_start(struct petal_registry *registry, unsigned ms,
			 raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	registry->tick = tick;
	registry->tick_ms = ms;
	tick_after(registry, ms);
	return registry->start(&registry->io, NEVER_MS, tick, recv);
}

void registry_ticks_heard(struct petal_registry *registry, raft_term term)
{
	if (registry->handles_closing ||
	    raft_state(&registry->raft) != RAFT_FOLLOWER ||
	    term != registry->raft.current_term)
		return;
	registry->is_led = true;
	registry->led_ms = uv_now(&registry->loop);
	/* All followers hear the leader at once, and must not tick at once. */
	tick_after(registry, registry->raft.election_timeout +
				     randombytes_uniform(registry->tick_ms));
}

bool registry_ticks_miss_leader(const struct petal_registry *registry)
{
	return uv_now(&registry->loop) - registry->led_ms >
	       2 * (uint64_t)registry->raft.election_timeout;
}

void registry_ticks_look(struct petal_registry *registry)
{
	if (!registry->is_led || registry->handles_closing ||
	    raft_state(&registry->raft) == RAFT_FOLLOWER)
		return;
	registry->is_led = false;
	tick_after(registry, registry->tick_ms);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The seats of a channel that release 0.2.0 has created. A sender takes a seat that the receiver
 * has stopped polling, and its message must arrive whether it stays, leaves or dies.
 */
#include "rings/channel/old/private.h"
#include "tests/proofs/explore/explore.h"

const char explore_kind[] = "old_channel";
const char *const explore_scope = "rings/channel/old/";

#define DATA_BYTES 4096u

static struct memory {
	struct channel_shared table;
	_Alignas(128) uint8_t pipe[2 * DATA_BYTES];
} shared;

static struct {
	struct old_channel receiver, sender;
	struct petal_u32 interrupt;
	bool is_sent, has_arrived;
} state;

static void prepare(struct old_channel *channel, enum petal_channel_role role)
{
	channel->role = role;
	channel->kind = CHANNEL_MESSAGES;
	channel->interrupt = &state.interrupt;
	channel->glance_ns = PETAL_CLOCK_NEVER;
	channel->shared = &shared.table;
	channel->data_bytes = DATA_BYTES;
	channel->segment.base = &shared;
	channel->segment.fixed_bytes = offsetof(struct memory, pipe);
	channel->segment.extent_bytes = sizeof(shared.pipe);
}

static void setup(void)
{
	const struct petal_pipe_geometry shape = { .data_bytes = DATA_BYTES };

	memset(&shared, 0, sizeof(shared));
	memset(&state, 0, sizeof(state));
	prepare(&state.receiver, PETAL_CHANNEL_RECEIVE);
	prepare(&state.sender, PETAL_CHANNEL_SEND);
	explore_check(petal_pipe_format(shared.pipe, &shape) == 0);
	petal_store(&shared.table.seats[0].has_pipes, 1, PETAL_RELAXED);
	explore_check(old_seat_take(&state.receiver) == 0);
}

static void receive(void)
{
	struct petal_channel_message message;

	state.has_arrived |= old_channel_next(&state.receiver, &message, 0) ==
			     0;
}

static void send_and_leave(void)
{
	explore_check(old_seat_take(&state.sender) == 0);
	explore_check(old_channel_send(&state.sender, "", 0, 0) == 0);
	state.is_sent = true;
	old_seat_leave(&state.sender);
}

static void finish(void)
{
	receive();
	explore_check(state.has_arrived || !state.is_sent);
}

static const struct explore_model seat = {
	.name = "seat",
	.setup = setup,
	.threads = { receive, send_and_leave },
	.finish = finish,
	.shared = &shared,
	.shared_bytes = sizeof(shared),
	.state = &state,
	.state_bytes = sizeof(state),
	.mortal = 1u << 1,
	.has_private_words = true,
	.is_large = true,
};

const struct explore_model *const explore_models[] = { &seat, NULL };
const struct explore_excuse explore_excuses[] = { { .file = NULL } };

/* SPDX-License-Identifier: Apache-2.0 */
/* Sentences about the errors of an open channel. */
#include "rings/channel/private.h"

#include <inttypes.h>
#include <stdio.h>

#include "rings/channel_look.h"

static const char *const nouns[] = {
	[PETAL_CHANNEL_SEND] = "sender",
	[PETAL_CHANNEL_RECEIVE] = "receiver",
	[PETAL_CHANNEL_SUBSCRIBE] = "subscriber",
	[PETAL_CHANNEL_PUBLISH] = "publisher",
	[PETAL_CHANNEL_CALL] = "caller",
	[PETAL_CHANNEL_SERVE] = "server",
};

/* The roles of one kind are neighbours in their enum. */
static const char *other_noun(const struct petal_channel *channel)
{
	return nouns[channel->role ^ 1];
}

static const struct petal_channel_peer *
other_find(const struct petal_channel *channel,
	   const struct petal_channel_snapshot *snapshot)
{
	const struct petal_channel_peer *peer;

	for (uint32_t i = 0;
	     (peer = petal_channel_snapshot_peer(snapshot, i)) != NULL; i++) {
		if (peer->is_alive && peer->role != channel->role)
			break;
	}
	return peer;
}

/* The relay for which a writer waits although its own readers are done; otherwise CHANNEL_NONE. */
static uint32_t blocking_relay(struct petal_channel *channel)
{
	return channel->mode == CHANNEL_WRITER && channel->is_full &&
			       channel_gate(channel, channel->index,
					    channel->head, channel->own->pos,
					    false, NULL) == channel->own->pos
		       ? channel_relay_find_pinning(channel, NULL)
		       : CHANNEL_NONE;
}

static void timeout_explain(struct petal_channel *channel,
			    const struct petal_channel_snapshot *snapshot,
			    int err)
{
	const struct petal_channel_state *state =
		petal_channel_snapshot_state(snapshot);
	const struct petal_channel_peer *other =
		state->holder && channel->side == CHANNEL_WRITERS
			? state->holder
			: other_find(channel, snapshot);
	uint32_t count = channel->side == CHANNEL_WRITERS ? state->readers
							  : state->writers;
	const char *noun = other_noun(channel);
	uint32_t relay = blocking_relay(channel);
	char who[192];

	if (!other && relay == CHANNEL_NONE) {
		channel_refuse(err, "the channel '%s' %shas no %s",
			       channel->path,
			       channel->is_full ? "is full, and " : "", noun);
		return;
	}
	if (relay != CHANNEL_NONE)
		snprintf(who, sizeof(who),
			 "the readers of '%.*s' behind a stage",
			 PETAL_CHANNEL_NAME_MAX,
			 channel_seat(channel, CHANNEL_READERS, relay)
				 ->target_name);
	else
		snprintf(who, sizeof(who), "the %s '%s' (PID %" PRIu32 "%s%s)",
			 noun, other->program, other->pid,
			 other->is_foreign ? " in the container " : "",
			 other->is_foreign ? other->host : "");
	if (channel->is_full && channel_arena_refusal(channel))
		channel_refuse(
			err,
			"the channel '%s' waits for %s to finish a buffer, "
			"because it cannot get more memory: %s",
			channel->path, who,
			channel_error_text(channel_arena_refusal(channel)));
	else if (channel->is_full)
		channel_refuse(
			err,
			"the channel '%s' is full, and has waited %.1f s for %s",
			channel->path, (double)state->held_ns / 1e9, who);
	else if (channel->mode == CHANNEL_CALLER)
		channel_refuse(
			err,
			"the channel '%s' has no answer from %s, which is working on %" PRIu64
			" request%s",
			channel->path, who, other->behind,
			other->behind == 1 ? "" : "s");
	else if (channel->side == CHANNEL_READERS && count == 1)
		channel_refuse(err, "the channel '%s' has no message from %s",
			       channel->path, who);
	else
		channel_refuse(err, "the channel '%s' has %s%" PRIu32 " %s%s",
			       channel->path,
			       channel->side == CHANNEL_READERS
				       ? "no message from its "
				       : "only ",
			       count, noun, count == 1 ? "" : "s");
}

static const char *reason_of(const struct petal_channel *channel, int err)
{
	switch (err) {
	case -EINTR:
		return "the wait was interrupted";
	case -ENODATA:
		return "the server has finished the request without an answer";
	case -EPERM:
		return "this process has left it, or is a child that must open it again";
	case -EINVAL:
		return "the call does not fit this role, or names no unfinished message";
	case -EMSGSIZE:
		if (strchr(channel->name, '*'))
			return "the message is too long: expected at most 64 KiB for all nodes";
		if (channel->fixed_bytes &&
		    channel->fixed_bytes < PETAL_CHANNEL_LENGTH_MAX)
			return "the message is too long: expected at most the size of the "
			       "fixed arena, which the option arena_bytes sets";
		return channel->device[0]
			       ? "the message is too long: expected at most the size of an arena"
			       : "the message is too long: expected at most 1 GiB";
	case -ENOBUFS:
		if (channel->mode == CHANNEL_WRITER)
			return "acquired buffers fill the arena: submit or discard one";
		if (channel->role == PETAL_CHANNEL_SERVE)
			return "the server has no free buffer, because callers have not "
			       "finished its answers";
		return channel->role == PETAL_CHANNEL_CALL
			       ? "the caller has 256 requests whose results it has not finished"
			       : "the program keeps 256 messages already";
	case -EPROTOTYPE:
		return channel->mode == CHANNEL_WRITER
			       ? "the forwarded message comes from a channel of another type"
			       : channel_error_text(err);
	default:
		return channel_error_text(err);
	}
}

const char *petal_channel_explain(struct petal_channel *channel, int err)
{
	struct petal_channel_snapshot *snapshot;

	if (!channel || err >= 0)
		return err < 0 && channel_refusal(err)
			       ? channel_refusal(err)
			       : petal_strerror(err < 0 ? err : 0);
	if ((err == -ETIMEDOUT || err == -ETIME || err == -EPROTOTYPE) &&
	    channel->is_far && channel->mode != CHANNEL_GONE) {
		channel_far_explain(channel, err);
	} else if ((err == -ETIMEDOUT || err == -ETIME) &&
		   petal_channel_look_own(channel, &snapshot) == 0) {
		timeout_explain(channel, snapshot, err);
		petal_channel_snapshot_free(snapshot);
	} else if (err == -EMSGSIZE && channel->keys.count) {
		channel_refuse(
			err,
			"channel '%s': the message does not fit the options key_bytes and "
			"value_bytes: expected %" PRIu32 " to %" PRIu32
			" bytes",
			channel->path, channel->keys.key_bytes,
			channel->keys.value_bytes);
	} else if (err == -ENOSPC && channel->keys.count &&
		   !channel_arena_refusal(channel)) {
		channel_refuse(
			err,
			"channel '%s': the message has a new key, but the option keys "
			"allows only %" PRIu32,
			channel->path, channel->keys.count);
	} else {
		channel_refuse(err, "channel '%s': %s", channel->path,
			       reason_of(channel, err));
	}
	return channel_refusal(err);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A call through a channel. By default, a channel spins briefly before it sleeps, and a socket does
 * not. So one contender waits in poll(2) for the channel's descriptor, and never spins.
 */
#include "bench/rpc_channel.h"

#include <errno.h>
#include <poll.h>

#include "bench/method/payload.h"
#include "rings/channel.h"
#include "shm/clock.h"

#define PATIENCE_NS PETAL_S(30)
/* After this time without a message, a side checks whether it should still wait. */
#define LOOK_MS 100
#define LOOK_SPINNING_NS PETAL_MS(1)

enum way { DESCRIPTOR, DEFAULT, SPINNING };

struct side {
	enum way way;
	const char *folder;
	uint32_t bytes;
	struct petal_channel *channel;
	int fd;
};

static int side_open(struct side *side, enum petal_channel_role role)
{
	static const char *const names[] = { "descriptor", "default",
					     "spinning" };
	const struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = side->way == SPINNING ? PETAL_CHANNEL_SPIN : 0,
		.folder = side->folder,
	};
	int err = petal_channel_open_with(names[side->way], role, &setup,
					  &side->channel);

	if (err < 0 || side->way != DESCRIPTOR)
		return err;
	side->fd = petal_channel_fd(side->channel);
	return side->fd < 0 ? side->fd : 0;
}

static int next(struct side *side, struct petal_channel_message *ret_message)
{
	struct pollfd readable = { .fd = side->fd, .events = POLLIN };
	int err;

	if (side->way != DESCRIPTOR)
		return petal_channel_next(side->channel, ret_message,
					  side->way == SPINNING
						  ? LOOK_SPINNING_NS
						  : PETAL_MS(LOOK_MS));
	while ((err = petal_channel_next(side->channel, ret_message, 0)) ==
	       -ETIMEDOUT)
		if (poll(&readable, 1, LOOK_MS) <= 0)
			break;
	return err;
}

static int check(const struct side *side,
		 const struct petal_channel_message *message, uint64_t sequence)
{
	return message->length == side->bytes
		       ? petal_payload_check(message->bytes, side->bytes,
					     sequence)
		       : -EBADMSG;
}

static int fill(struct side *side, uint64_t sequence, void **ret_bytes)
{
	int err = petal_channel_claim(side->channel, side->bytes, PATIENCE_NS,
				      ret_bytes);

	if (err == 0)
		petal_payload_fill(*ret_bytes, side->bytes, sequence);
	return err;
}

static int serve(struct petal_pair *pair, void *arg)
{
	struct side *side = arg;
	struct petal_channel_message request;
	void *answer;
	int err = side_open(side, PETAL_CHANNEL_SERVE);

	if (err == 0)
		petal_pair_tell(pair, 1);
	for (uint64_t sequence = 1; err == 0; sequence++) {
		while ((err = next(side, &request)) == -ETIMEDOUT)
			if (side->way == SPINNING)
				petal_pair_rest(pair);
		if (err == 0)
			err = check(side, &request, sequence);
		if (err == 0)
			err = fill(side, PETAL_PAYLOAD_ANSWER(sequence),
				   &answer);
		if (err == 0)
			err = petal_channel_answer(side->channel, answer,
						   side->bytes);
	}
	return err;
}

static int open_server(struct petal_contender *contender,
		       const struct petal_contest *contest)
{
	struct side *side = contender->arg;

	side->bytes = (uint32_t)contest->bytes;
	return petal_pair_open(&contender->pair, contest->cpus[1], serve, side);
}

static int join(struct petal_contender *contender,
		const struct petal_contest *contest)
{
	uint32_t told;
	int err = petal_pair_hear(&contender->pair, PATIENCE_NS, &told);

	(void)contest;
	return err < 0 ? err : side_open(contender->arg, PETAL_CHANNEL_CALL);
}

static int trip(struct petal_contender *contender, uint64_t sequence)
{
	struct side *side = contender->arg;
	struct petal_channel_message answer;
	void *request;
	uint32_t id;
	int err = fill(side, sequence, &request);

	if (err == 0)
		err = petal_channel_ask(side->channel, request, side->bytes, 0,
					PETAL_CHANNEL_FOREVER, &id);
	if (err < 0)
		return err;
	while ((err = next(side, &answer)) == -ETIMEDOUT) {
		err = petal_pair_check(&contender->pair);
		if (err < 0)
			break;
	}
	return err < 0 ? err
		       : check(side, &answer, PETAL_PAYLOAD_ANSWER(sequence));
}

static void close_client(struct petal_contender *contender)
{
	struct side *side = contender->arg;

	petal_channel_close(side->channel);
	side->channel = NULL;
}

size_t rpc_channels(const char *folder, struct petal_contender *contenders)
{
	static const char *const words[RPC_CHANNELS][3] = {
		[DESCRIPTOR] = { "petal-channel-fd", "sleep",
				 "a channel whose programs sleep in poll(2), and never spin" },
		[DEFAULT] = { "petal-channel", "sleep",
			      "default options: unlike its peers, "
			      "it spins for up to 20 us before it sleeps" },
		[SPINNING] = { "petal-channel", "spin",
			       "a channel with PETAL_CHANNEL_SPIN" },
	};
	static struct side sides[RPC_CHANNELS];

	for (enum way way = 0; way < RPC_CHANNELS; way++) {
		sides[way] = (struct side){ .way = way, .folder = folder };
		contenders[way] = (struct petal_contender){
			.impl = words[way][0],
			.version = "",
			.wait = words[way][1],
			.remark = words[way][2],
			.open = open_server,
			.join = join,
			.trip = trip,
			.close = close_client,
			.arg = &sides[way],
		};
	}
	return RPC_CHANNELS;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* Channels as the transport of channel_load.h. */
#include <stdio.h>

#include "bench/channel_load.h"

static struct petal_channel *ins[LOAD_LANES_MAX],
	*outs[PETAL_CHANNEL_PEERS_MAX];
static struct petal_channel_set *set;
static bool is_warm;

static int lanes_open(struct load *load)
{
	struct channel_leg *leg = load->leg;
	int err = leg->way->has_set
			  ? petal_channel_set_open(leg->way->flags, &set)
			  : 0;
	const enum petal_channel_role writer =
		load->fanout ? PETAL_CHANNEL_PUBLISH : PETAL_CHANNEL_SEND;
	char name[32];

	for (uint32_t i = 0;
	     (i < load->lanes || i < load->fanout) && load->reads && !err;
	     i++) {
		snprintf(name, sizeof(name), "to-%u-%u", leg->party,
			 i % load->lanes);
		err = channel_leg_open(leg, name, channel_reader_of(writer),
				       &ins[i]);
		if (!err && set)
			err = petal_channel_set_add(
				set, ins[i], PETAL_CHANNEL_READABLE, ins[i]);
	}
	for (uint32_t i = 0;
	     i < load->lanes + leg->way->idle && load->writes && !err; i++) {
		snprintf(name, sizeof(name), "to-%u-%u", !leg->party,
			 i % load->lanes);
		err = channel_leg_open(leg, name, writer, &outs[i]);
	}
	if (err)
		return err;
	is_warm = leg->way->is_warm && load->writes;
	/* The first look maps the senders' rings. */
	load_meet(load);
	for (uint32_t i = 0; i < load->lanes && load->reads; i++)
		petal_channel_next(ins[i], &(struct petal_channel_message){ 0 },
				   0);
	return 0;
}

static int batch_send(struct petal_channel *channel, uint64_t value)
{
	static _Alignas(64) uint8_t bytes[LOAD_BATCH][CHANNEL_SMALL];
	struct iovec messages[LOAD_BATCH];

	for (uint32_t i = 0; i < LOAD_BATCH; i++) {
		petal_payload_fill(bytes[i], CHANNEL_SMALL, value + i);
		messages[i] = (struct iovec){ bytes[i], CHANNEL_SMALL };
	}
	for (uint32_t sent = 0; sent < LOAD_BATCH;) {
		int more = petal_channel_send_batch(channel, messages + sent,
						    LOAD_BATCH - sent,
						    PETAL_CHANNEL_FOREVER);

		if (more < 0)
			return more;
		sent += (uint32_t)more;
	}
	return 0;
}

ALWAYS int lanes_send(struct load *load, uint32_t lane, uint64_t value)
{
	void *bytes;
	int err;

	if (load->batch > 1)
		return batch_send(outs[lane], value);
	err = petal_channel_claim(outs[lane], load->bytes,
				  PETAL_CHANNEL_FOREVER, &bytes);
	if (err)
		return err;
	load_fill(load, bytes, value);
	petal_channel_publish(outs[lane]);
	return 0;
}

ALWAYS int receive(struct load *load, struct petal_channel *channel,
		   uint64_t timeout_ns)
{
	struct petal_channel_message message;
	int err = petal_channel_next(channel, &message, timeout_ns);

	if (!err)
		load_arrive(load, message.bytes);
	return err == -ETIMEDOUT ? 0 : err;
}

/* Each subscriber takes a batch, as in Aeron's poll. The first one waits for its messages. */
static int subscribers_poll(struct load *load)
{
	struct petal_channel_message messages[LOAD_FRAGMENTS];
	int count = petal_channel_next_batch(ins[0], messages, LOAD_FRAGMENTS,
					     PETAL_CHANNEL_FOREVER);

	for (int i = 0; i < count; i++)
		load_arrive(load, messages[i].bytes);
	for (uint32_t lane = 1; lane < load->fanout; lane++) {
		for (int left = count, more; left > 0; left -= more) {
			more = petal_channel_next_batch(ins[lane], messages,
							(uint32_t)left, 0);
			if (more < 0)
				return more;
			for (int i = 0; i < more; i++)
				load_overhear(load, messages[i].bytes);
		}
	}
	return count < 0 ? count : 0;
}

ALWAYS int lanes_poll(struct load *load)
{
	struct petal_channel_message messages[LOAD_BATCH];
	int result = 0;
	void *ready;

	if (load->fanout)
		return subscribers_poll(load);
	if (load->batch > 1) {
		result = petal_channel_next_batch(ins[0], messages, LOAD_BATCH,
						  PETAL_CHANNEL_FOREVER);
		for (int i = 0; i < result; i++)
			load_arrive(load, messages[i].bytes);
		return result < 0 ? result : 0;
	}
	if (load->lanes == 1)
		return receive(load, ins[0], PETAL_CHANNEL_FOREVER);
	if (set) {
		result = petal_channel_set_wait(set, PETAL_CHANNEL_FOREVER,
						&ready);
		return result < 0 ? result : receive(load, ready, 0);
	}
	for (uint32_t i = 0; i < load->lanes && !result; i++)
		result = receive(load, ins[i], 0);
	return result;
}

/* A claim keeps the sender's code and data in the cache, as the driver's work does for Aeron. */
static void lanes_idle(void)
{
	void *bytes;

	if (is_warm)
		petal_channel_claim(outs[0], CHANNEL_SMALL, 0, &bytes);
}

static void lanes_close(void)
{
	if (set)
		petal_channel_set_close(set);
	for (uint32_t i = 0; i < LOAD_LANES_MAX; i++)
		petal_channel_close(ins[i]);
	for (uint32_t i = 0; i < PETAL_CHANNEL_PEERS_MAX; i++)
		petal_channel_close(outs[i]);
}

int channel_load_petal(struct channel_leg *leg)
{
	return load_run(leg);
}

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_CHANNEL_LOAD_H
#define PETAL_BENCH_CHANNEL_LOAD_H

#include "bench/channel_leg.h"
#include "bench/method/payload.h"
#include "bench/method/ticks.h"

/**
 * DOC: channel_load - the same work for channels, bare rings and peers
 *
 * A transport includes this file, defines the functions lanes_*(), and calls load_run(). So the
 * loops are compiled for each transport. The sender fills every word of a message, and the receiver
 * checks every word. A paced message carries the time of its send.
 */

#define LOAD_BATCH 32u
#define LOAD_FRAGMENTS 256u /* of one poll of a subscriber */
#define LOAD_LANES_MAX 128u
#define LOAD_SAMPLE 1024u /* messages of a stream between two clock readings */
#define LOAD_PACED_MIN 5u
#define LOAD_END UINT64_MAX
#define LOAD_PART 256u /* a longer message is a multiple of this */

struct load {
	struct channel_leg *leg;
	enum channel_shape shape;
	uint32_t lanes;
	uint32_t fanout;
	uint32_t batch;
	uint32_t bytes;
	bool reads;
	bool writes;
	uint64_t arrived;
	uint64_t last; /* the value of the last message */
	int err;
};

static int lanes_open(struct load *load);
/* Sends load->batch messages, with the values from @value on. */
ALWAYS int lanes_send(struct load *load, uint32_t lane, uint64_t value);
/* Passes messages to load_arrive(). It may wait for one. */
ALWAYS int lanes_poll(struct load *load);
/* Does the transport's background work, if it has any. */
static void lanes_idle(void);
static void lanes_close(void);

/* Parts of a constant length let the compiler use vector instructions. */
ALWAYS void load_fill(const struct load *load, uint8_t *bytes, uint64_t value)
{
	if (load->bytes == CHANNEL_SMALL) {
		petal_payload_fill(bytes, CHANNEL_SMALL, value);
		return;
	}
	for (uint32_t at = 0, end = load->bytes; at < end; at += LOAD_PART)
		petal_payload_fill(bytes + at, LOAD_PART, value + at);
}

ALWAYS int load_check(const struct load *load, const uint8_t *bytes)
{
	int err = 0;

	if (load->bytes == CHANNEL_SMALL)
		return petal_payload_check(bytes, CHANNEL_SMALL, load->last);
	for (uint32_t at = 0; at < load->bytes; at += LOAD_PART)
		err |= petal_payload_check(bytes + at, LOAD_PART,
					   load->last + at);
	return err;
}

ALWAYS void load_arrive(struct load *load, const void *bytes)
{
	load->last = petal_payload_sequence(bytes);
	if (load_check(load, bytes) < 0 ||
	    (load->shape != CHANNEL_PACED && load->last != load->arrived &&
	     load->last < LOAD_END - LOAD_BATCH))
		load->err = -EBADMSG;
	/* The first message of each lane warms up. */
	if (load->shape == CHANNEL_PACED && load->arrived >= load->lanes) {
#if defined(__x86_64__)
		__builtin_ia32_lfence();
#endif
		petal_histogram_record(load->leg->samples,
				       petal_ticks() - load->last);
	}
	load->arrived++;
}

/* A further subscriber checks each word, too. */
ALWAYS void load_overhear(struct load *load, const void *bytes)
{
	const struct load own = { .bytes = load->bytes,
				  .last = petal_payload_sequence(bytes) };

	if (load_check(&own, bytes) < 0)
		load->err = -EBADMSG;
}

/* Waits until the other party has come as far. */
static void load_meet(struct load *load)
{
	struct petal_u32 *steps = load->leg->court->steps;
	uint32_t step =
		petal_add(&steps[load->leg->party], 1, PETAL_RELEASE(MEET));

	while (petal_load(&steps[!load->leg->party], PETAL_ACQUIRE(MEET)) <=
	       step)
		lanes_idle();
}

ALWAYS int load_await(struct load *load, uint64_t count)
{
	int err = 0;

	while (load->arrived < count && !err)
		err = lanes_poll(load);
	return err ? err : load->err;
}

/* A sample is a round trip, or LOAD_SAMPLE messages of a stream. */
static int load_drive(struct load *load)
{
	struct channel_leg *leg = load->leg;
	const uint64_t length = channel_leg_ticks(leg, leg->leg_ns);
	const uint32_t each = load->shape == CHANNEL_TRIP ? 1 : LOAD_SAMPLE;
	uint64_t last = petal_ticks(), start = last + length / 8, sent = 0,
		 sum = 0;
	int err = 0;

	while (!err && sum < length) {
		uint64_t now;

		for (uint64_t end = sent + each; sent < end && !err;
		     sent += load->batch)
			err = lanes_send(load, 0, sent);
		if (!err && load->shape == CHANNEL_TRIP)
			err = load_await(load, sent);
		now = petal_ticks();
		if (last >= start) {
			petal_histogram_record(leg->samples, now - last);
			sum += now - last;
		}
		last = now;
	}
	if (err)
		return err;
	channel_leg_score(leg, each);
	if (load->shape == CHANNEL_STREAM)
		leg->court->score.ns = (double)sum * leg->ns_per_tick /
				       (double)(leg->samples->count * each);
	leg->seat->messages = sent + load->batch;
	return lanes_send(load, 0, LOAD_END - load->batch + 1);
}

static int load_follow(struct load *load)
{
	int err = 0;

	while (!err && load->last != LOAD_END) {
		err = load_await(load, load->arrived + 1);
		if (!err && load->writes && load->last != LOAD_END)
			err = lanes_send(load, 0, load->last);
	}
	load->leg->seat->messages = load->arrived;
	return err;
}

static int load_pace(struct load *load)
{
	struct channel_leg *leg = load->leg;
	const uint64_t gap = channel_leg_ticks(leg, leg->way->think_ns);
	const uint64_t calm = channel_leg_ticks(leg, PETAL_US(10));
	uint64_t count =
		load->lanes + LOAD_PACED_MIN + leg->leg_ns / leg->way->think_ns;
	int err = leg->party ? load_await(load, count) : 0;

	if (leg->party)
		channel_leg_score(leg, 1);
	for (uint64_t i = 0; i < count && !leg->party && !err; i++) {
		uint32_t lane = (uint32_t)(petal_payload_word(i, 0) >> 40) %
				load->lanes;
		uint64_t now = petal_ticks(), due = now + gap;

		/* Background work stays away from the messages. */
		for (; now < due; now = petal_ticks()) {
			if (due - now > calm && due - now < gap - calm)
				lanes_idle();
		}
		err = lanes_send(load, i < load->lanes ? (uint32_t)i : lane,
				 now);
	}
	return err;
}

/*
 * Times independent additions. They slow down while another thread uses the same core, such as that
 * of another virtual machine, and so does a stream, by up to a half.
 */
static void load_probe(struct channel_leg *leg)
{
	uint64_t begin = petal_ticks(), a = 0, b = 0, c = 0, d = 0, e = 0,
		 f = 0;

#pragma GCC unroll 64
	for (uint32_t i = 0; i < 1u << 19; i++) {
		a++, b++, c++, d++, e++, f++;
		__asm__ volatile(""
				 : "+r"(a), "+r"(b), "+r"(c), "+r"(d), "+r"(e),
				   "+r"(f));
	}
	leg->court->score.crowding[leg->party] +=
		(double)(petal_ticks() - begin);
}

static int load_run(struct channel_leg *leg)
{
	const struct channel_way *way = leg->way;
	struct load load = {
		.leg = leg,
		.shape = way->shape,
		.lanes = way->lanes ? way->lanes : 1,
		.fanout = way->fanout,
		.batch = way->is_batch ? LOAD_BATCH : 1,
		.bytes = way->bytes ? way->bytes : CHANNEL_SMALL,
		.reads = leg->party || way->shape == CHANNEL_TRIP,
		.writes = !leg->party || way->shape == CHANNEL_TRIP,
	};
	int err = lanes_open(&load);

	if (err)
		return err;
	load_meet(&load);
	load_probe(leg);
	channel_leg_meet(leg);
	if (way->shape == CHANNEL_PACED)
		err = load_pace(&load);
	else
		err = leg->party ? load_follow(&load) : load_drive(&load);
	load_probe(leg);
	if (!err)
		load_meet(&load);
	lanes_close();
	return err;
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/* Streams of small messages. The writer measures, because a full ring makes it wait. */
#include <stdio.h>

#include "bench/channel_small.h"
#include "bench/method/ticks.h"

#define BATCH 1024u /* messages in a sample */

ALWAYS int write_all(struct channel_leg *leg,
		     int (*send)(struct channel_leg *leg, uint64_t sequence))
{
	const struct channel_way *way = leg->way;
	const uint64_t length = channel_leg_ticks(leg, leg->leg_ns);
	/* In a pool, each reader needs its own last message. */
	unsigned ends = way->flags & PETAL_CHANNEL_SHARED
				? channel_way_parties(way) - 1
				: 1;
	uint64_t last = petal_ticks(), start = last + length / 8;
	uint64_t sequence = 0, sum = 0;
	int err = 0;

	while (err == 0 && sum < length) {
		uint64_t now;

		for (unsigned i = 0; i < BATCH && err == 0; i++)
			err = send(leg, ++sequence);
		now = petal_ticks();
		if (last >= start) {
			petal_histogram_record(leg->samples, now - last);
			sum += now - last;
		}
		last = now;
	}
	if (err < 0)
		return err;
	leg->seat->messages = sequence;
	channel_leg_score(leg, BATCH);
	leg->court->score.ns = (double)sum * leg->ns_per_tick /
			       (double)(leg->samples->count * BATCH);
	while (err == 0 && ends-- > 0)
		err = send(leg, 0);
	return err;
}

int channel_stream_pipe(struct channel_leg *leg)
{
	uint64_t taken = 0;
	int result = channel_leg_pipes(leg);

	if (result < 0)
		return result;
	if (leg->party == 0)
		return write_all(leg, bare_send);
	while ((result = bare_receive(leg, taken + 1)) == 0)
		taken++;
	leg->seat->messages = taken;
	return result == CHANNEL_END ? 0 : result;
}

/* A reader may get only some of the messages, but it must get them in order. */
static int read_all(struct channel_leg *leg)
{
	struct petal_channel_message message;
	uint64_t last = 0, taken = 0, lost = 0;
	int result;

	while ((result = petal_channel_next(leg->in, &message,
					    PETAL_CHANNEL_FOREVER)) == 0) {
		uint64_t sequence =
			message.length == CHANNEL_SMALL
				? petal_payload_sequence(message.bytes)
				: UINT64_MAX;

		lost += message.lost;
		result = sequence <= last
				 ? -EBADMSG
				 : small_check(message.bytes, message.length,
					       sequence);
		if (result != 0)
			break;
		last = sequence;
		taken++;
	}
	leg->seat->messages = taken + lost;
	if (leg->party == 1 && lost > 0)
		snprintf(leg->court->score.note, sizeof(leg->court->score.note),
			 "the subscriber missed %.0f %% in the last round",
			 100.0 * (double)lost / (double)(taken + lost));
	return result == CHANNEL_END ? 0 : result;
}

int channel_stream(struct channel_leg *leg)
{
	const struct channel_way *way = leg->way;
	int err = leg->party ? channel_leg_open(leg, way->impl,
						channel_reader_of(way->role),
						&leg->in)
			     : channel_leg_open(leg, way->impl, way->role,
						&leg->out);

	if (err < 0)
		return err;
	channel_leg_meet(leg);
	return leg->party ? read_all(leg) : write_all(leg, small_send);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* One program creates many channels, and keeps them all open. A sample is one open. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "bench/channel_leg.h"
#include "bench/method/ticks.h"

int channel_open_many(struct channel_leg *leg)
{
	const uint32_t count = leg->way->count;
	struct petal_channel **channels =
		calloc(count, sizeof(struct petal_channel *));
	struct channel_score *score = &leg->court->score;
	uint64_t start, last;
	struct rlimit files;
	int err = 0;

	if (!channels)
		return -ENOMEM;
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	start = last = petal_ticks();
	for (uint32_t i = 0; i < count && err == 0; i++) {
		char name[32];
		uint64_t now;

		snprintf(name, sizeof(name), "many-%u", i);
		err = channel_leg_open(leg, name, PETAL_CHANNEL_SEND,
				       &channels[i]);
		now = petal_ticks();
		petal_histogram_record(leg->samples, now - last);
		last = now;
	}
	for (uint32_t i = 0; i < count; i++)
		petal_channel_close(channels[i]);
	free(channels);
	if (err < 0)
		return err == -EMFILE ? CHANNEL_NOT_RUN : err;
	channel_leg_score(leg, 1);
	score->ns = (double)(last - start) * leg->ns_per_tick / count;
	snprintf(
		score->note, sizeof(score->note),
		"in the last round, all opens took %.0f ms, and all closes %.0f ms",
		score->ns * count / 1e6,
		(double)(petal_ticks() - last) * leg->ns_per_tick / 1e6);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notes go from the first level to the next ones as they get older:
 *
 *    level 0   one for each step, the newest
 *    level 1   those that level 0 has no room for, without some that lie close
 *              together
 *    level 2   those that level 1 has no room for, and so on
 *
 * Three notes in a row cover at least 1/64 of their age. So each level reaches
 * about three times as far back as the one before.
 */
#include "fabric/protocol/replication/times.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/log/log.h"
#include "shm/clock.h"
#include "shm/histogram.h"

#define NOTES 256u
#define LEVELS 20u
#define PART 64u /* of a note's age: it may be as much too late */
#define PART_NS_LEAST UINT64_C(1000)
#define WINDOW_NS PETAL_S(60)

/*
 * A measurement takes about 100 ns. So a queue with more messages than that has
 * some of them measured, at regular distances, and these count for the others.
 */
#define PACE_NS PETAL_MS(100)
#define PACE_MESSAGES 500u

/* A program that works for long moves its deadline later than that. */
#define LOOK_NS PETAL_MS(500)
/* Takers have the oldest messages, so a look ends after so many. */
#define LOOK_MESSAGES 1024u
#define LONG_LEASES 256u

struct note {
	uint64_t lsn;
	uint64_t ns;
};

struct level {
	struct note notes[NOTES];
	uint64_t count; /* of all notes that it ever had */
};

/* A lease that was there at a look. */
struct long_lease {
	uint64_t word;
	uint64_t taken_ns;
};

/* Two histograms take turns, so that old messages are forgotten. */
struct series {
	uint64_t count;
	uint64_t sum_ns;
	uint64_t turned_ns;
	struct petal_histogram *windows; /* the present one, and the last one */
};

/* Chooses the messages that are measured. */
struct pace {
	uint64_t since_ns;
	uint32_t count;    /* messages since then */
	uint32_t distance; /* from one measurement to the next; 0: as 1 */
	uint32_t passed;   /* messages since the last measurement */
};

struct petal_times {
	uint64_t now_ns; /* of the present step */
	uint64_t look_ns;
	unsigned looked; /* the queue of the last look */
	struct level levels[LEVELS];
	struct series series[PETAL_LOG_QUEUES_MAX][PETAL_TIMES_KINDS];
	struct pace paces[PETAL_LOG_QUEUES_MAX];
	struct long_lease *leases[PETAL_LOG_QUEUES_MAX];
	struct petal_histogram sum; /* of two windows, while they are read */
};

struct petal_times *petal_times_open(void)
{
	return calloc(1, sizeof(struct petal_times));
}

void petal_times_close(struct petal_times *times)
{
	for (unsigned i = 0; times != NULL && i < PETAL_LOG_QUEUES_MAX; i++) {
		free(times->leases[i]);
		for (unsigned kind = 0; kind < PETAL_TIMES_KINDS; kind++)
			free(times->series[i][kind].windows);
	}
	free(times);
}

/* When records were accepted. */

static struct note *note_at(struct level *level, uint64_t i)
{
	return &level->notes[i % NOTES];
}

static uint64_t first_of(const struct level *level)
{
	return level->count > NOTES ? level->count - NOTES : 0;
}

/*
 * Whether a note can take the place of the newest one. The records of that one
 * then look as if they had come with this note.
 */
static bool replaces(struct level *level, const struct note *note,
		     uint64_t now_ns)
{
	uint64_t part_ns = (now_ns - note->ns) / PART;

	if (part_ns < PART_NS_LEAST)
		part_ns = PART_NS_LEAST;
	return level->count >= 2 &&
	       note->ns - note_at(level, level->count - 2)->ns < part_ns;
}

void petal_times_accepted(struct petal_times *times, uint64_t lsn,
			  uint64_t now_ns)
{
	struct note note = { lsn, 0 }, evicted;
	struct level *level;

	if (times == NULL)
		return;
	note.ns = times->now_ns = now_ns;
	level = &times->levels[0];
	if (level->count > 0 && note_at(level, level->count - 1)->lsn == lsn)
		return;
	for (unsigned i = 0; i < LEVELS; i++) {
		level = &times->levels[i];
		if (replaces(level, &note, times->now_ns)) {
			*note_at(level, level->count - 1) = note;
			return;
		}
		evicted = *note_at(level, level->count);
		*note_at(level, level->count++) = note;
		if (level->count <= NOTES)
			return;
		note = evicted;
	}
}

/* The first note of a level that has the record. There is one. */
static uint64_t search(struct level *level, uint64_t lsn)
{
	uint64_t from = first_of(level), to = level->count - 1;

	while (from < to) {
		uint64_t middle = from + (to - from) / 2;

		if (note_at(level, middle)->lsn < lsn)
			from = middle + 1;
		else
			to = middle;
	}
	return note_at(level, from)->ns;
}

/* Goes from new notes to old ones, as long as these have the record, too. */
uint64_t petal_times_accepted_ns(struct petal_times *times, uint64_t lsn)
{
	uint64_t found_ns = times->now_ns;

	for (unsigned i = 0; i < LEVELS && times->levels[i].count > 0; i++) {
		struct level *level = &times->levels[i];

		if (note_at(level, level->count - 1)->lsn < lsn)
			break;
		found_ns = search(level, lsn);
		if (note_at(level, first_of(level))->lsn < lsn)
			break;
	}
	return found_ns;
}

/* When leases began. */

static struct long_lease *lease_at(struct petal_times *times, unsigned i,
				   uint64_t ordinal)
{
	return &times->leases[i][ordinal % LONG_LEASES];
}

static void look(struct petal_times *times, const struct petal_queue *queues,
		 unsigned queue_count, uint64_t now_ns)
{
	struct petal_queue_found found = { 0 };
	const struct petal_queue *queue;
	uint64_t ordinal = 0;
	unsigned i;

	/* One queue in a step, so that no step takes long. */
	i = times->looked = (times->looked + 1) % queue_count;
	if (i + 1 == queue_count)
		times->look_ns = now_ns + LOOK_NS;
	queue = &queues[i];
	for (unsigned n = 0;
	     n < LOOK_MESSAGES && petal_queue_next(queue, ordinal, &found) == 0;
	     n++, ordinal = found.lease.ordinal + 1) {
		struct long_lease *lease;

		if (petal_queue_state(&found.lease) != PETAL_QUEUE_LEASED ||
		    petal_queue_lease_owner(&found.lease) == 0)
			continue;
		if (times->leases[i] == NULL)
			times->leases[i] = calloc(LONG_LEASES, sizeof(*lease));
		if (times->leases[i] == NULL)
			return;
		lease = lease_at(times, i, found.lease.ordinal);
		if (lease->word == found.lease.word)
			continue;
		lease->taken_ns = petal_queue_taken_ns(queue, &found.lease);
		lease->word = found.lease.word;
	}
}

void petal_times_step(struct petal_times *times,
		      const struct petal_queue *queues, unsigned queue_count,
		      uint64_t now_ns)
{
	if (times == NULL)
		return;
	times->now_ns = now_ns;
	if (now_ns >= times->look_ns && queue_count > 0)
		look(times, queues, queue_count, now_ns);
}

static uint64_t taken_ns(struct petal_times *times,
			 const struct petal_queue *queue, unsigned i,
			 const struct petal_queue_lease *lease)
{
	if (times->leases[i] != NULL &&
	    lease_at(times, i, lease->ordinal)->word == lease->word)
		return lease_at(times, i, lease->ordinal)->taken_ns;
	return petal_queue_taken_ns(queue, lease);
}

/* Sums. */

static void turn(struct series *series, uint64_t now_ns)
{
	uint64_t age_ns = now_ns - series->turned_ns;

	if (age_ns < WINDOW_NS)
		return;
	if (age_ns < 2 * WINDOW_NS)
		series->windows[1] = series->windows[0];
	else
		petal_histogram_init(&series->windows[1]);
	petal_histogram_init(&series->windows[0]);
	series->turned_ns = now_ns;
}

/* Returns for how many messages this one counts, or 0 if it is left out. */
static uint32_t weigh(struct pace *pace, uint64_t now_ns)
{
	uint32_t weight;

	pace->count++;
	pace->passed++;
	if (now_ns - pace->since_ns >= PACE_NS) {
		pace->distance = 1 + pace->count / PACE_MESSAGES;
		pace->since_ns = now_ns;
		pace->count = 0;
	} else if (pace->count >= 2 * PACE_MESSAGES * pace->distance) {
		pace->distance *= 2;
	}
	if (pace->passed < pace->distance)
		return 0;
	weight = pace->passed;
	pace->passed = 0;
	return weight;
}

static void add(struct series *series, uint64_t now_ns, uint64_t time_ns,
		uint32_t weight)
{
	struct petal_histogram *window;

	if (series->windows == NULL) {
		series->windows = calloc(2, sizeof(*series->windows));
		if (series->windows == NULL)
			return;
		series->turned_ns = now_ns;
		petal_histogram_init(&series->windows[0]);
		petal_histogram_init(&series->windows[1]);
	}
	turn(series, now_ns);
	window = &series->windows[0];
	petal_histogram_record(window, time_ns);
	window->bucket[petal_histogram_bucket_of(time_ns)] += weight - 1;
	window->count += weight - 1;
	series->count += weight;
	series->sum_ns += weight * time_ns;
}

void petal_times_done(struct petal_times *times,
		      const struct petal_queue *queue, unsigned i,
		      const struct petal_queue_lease *lease, uint64_t lsn)
{
	uint64_t now_ns, from_ns, at_ns;
	uint32_t weight;

	if (times == NULL)
		return;
	now_ns = times->now_ns;
	weight = weigh(&times->paces[i], now_ns);
	if (weight == 0)
		return;
	from_ns = petal_times_accepted_ns(times, lsn);
	at_ns = taken_ns(times, queue, i, lease);
	/* The taker's clock may be a little ahead of this step's time. */
	if (at_ns > now_ns)
		at_ns = now_ns;
	if (at_ns < from_ns)
		at_ns = from_ns;
	add(&times->series[i][PETAL_TIMES_WAITING], now_ns, at_ns - from_ns,
	    weight);
	add(&times->series[i][PETAL_TIMES_WORKING], now_ns, now_ns - at_ns,
	    weight);
}

void petal_times_read(struct petal_times *times, unsigned i,
		      enum petal_times_kind kind, uint64_t now_ns,
		      struct petal_times_summary *ret_summary)
{
	static const uint32_t ppm[PETAL_TIMES_QUANTILES] = {
		PETAL_HISTOGRAM_P50, 900000, PETAL_HISTOGRAM_P99,
		PETAL_HISTOGRAM_P999
	};
	struct series *series;

	memset(ret_summary, 0, sizeof(*ret_summary));
	if (times == NULL || times->series[i][kind].windows == NULL)
		return;
	series = &times->series[i][kind];
	turn(series, now_ns);
	times->sum = series->windows[0];
	petal_histogram_merge(&times->sum, &series->windows[1]);
	ret_summary->count = series->count;
	ret_summary->sum_ns = series->sum_ns;
	ret_summary->recent = times->sum.count;
	for (unsigned q = 0; q < PETAL_TIMES_QUANTILES; q++)
		ret_summary->quantile_ns[q] =
			petal_histogram_quantile(&times->sum, ppm[q]);
}

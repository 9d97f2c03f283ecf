/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_AGE_H
#define PETAL_ACTORS_AGE_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: age - estimates how long the oldest message of a queue has been ready
 *
 * A message is ready if a worker can take it. A monitoring program calls petal_age_look() from time
 * to time. Each call notes the time, and the number of the newest message in the queue (its
 * ordinal):
 *
 *    messages     ... 17  18  19 | 20  21 | 22  23  24
 *                      ^ oldest  |        |
 *    notes                     12:01    12:02           so 18 was in the queue at 12:01
 *
 * Always true: the estimated age is never too high. The estimate may be too low by the time between
 * two calls of petal_age_look(), and by a seventh of the highest estimate since the message came.
 * So after a long backlog, the estimate for its last messages may be far too low.
 *
 * Threads: only one thread at a time may use a struct petal_age.
 */

#define PETAL_AGE_NOTES 16u

struct petal_age_note {
	uint64_t end;   /* ordinal of the newest message, plus 1 */
	uint64_t at_ns; /* monotonic time of the note */
};

/**
 * struct petal_age - notes about one queue. The caller must set this struct to zero before the
 * first use.
 */
struct petal_age {
	struct petal_age_note notes[PETAL_AGE_NOTES]; /* oldest first */
	unsigned count;                               /* number of notes */
};

/**
 * petal_age_look() - make a note about the queue, and estimate the age of its oldest message
 * @oldest: ordinal of the oldest ready message: see petal_queue_oldest()
 * @end: ordinal that the next new message will get; equal to @oldest if no message is ready
 *
 * Return: the age in nanoseconds. 0: no message is ready, or the oldest message was not in the
 * queue at the previous call.
 */
uint64_t petal_age_look(struct petal_age *age, uint64_t now_ns, uint64_t oldest,
			uint64_t end);

#ifdef __cplusplus
}
#endif

#endif

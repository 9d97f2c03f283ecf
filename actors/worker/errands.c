/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Places are numbered from 1, so that 0 can mean "none". Place 0 exists, and is
 * never due. It takes the part of the first request in an empty line.
 *
 * The table does not use the timers of actors/sched.h. Most requests are
 * answered before their next try, and the scheduler cannot remove a timer
 * early.
 */
#include "actors/errands.h"

#include <assert.h>
#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#include "actors/keys.h"
#include "shm/clock.h"
#include "shm/invariant.h"

/* Number of different waits for each back-off. */
#define PARTS 64u
#define BACKOFFS_MAX 64u

/*
 * Numbers of lines. Requests that wait for an answer are in the lines from
 * WAITING on.
 */
enum { NEW, ENDED, WAITING };

enum state { OPEN, ANSWERED, GIVEN_UP };

struct line {
	uint64_t due_ns; /* of its first request */
	uint32_t first;
	uint32_t last;
};

struct place {
	uint64_t due_ns;
	uint32_t before; /* in its line */
	uint32_t behind;
	uint32_t tries;
	uint16_t line;
	uint16_t state;
	uint8_t request[];
};

static_assert(WAITING + BACKOFFS_MAX * PARTS <= UINT16_MAX, "a line's number");

static uint32_t power_for(uint32_t count)
{
	uint32_t power = 1;

	while (power < count)
		power *= 2;
	return power;
}

/* The back-off after @earlier other ones. */
static uint64_t backoff_ns(const struct petal_errands_options *options,
			   uint32_t earlier)
{
	return options->backoff_ns > options->backoff_max_ns >> earlier
		       ? options->backoff_max_ns
		       : options->backoff_ns << earlier;
}

/*
 * Number of different back-offs: until they stop growing, or there are no more
 * tries.
 */
static uint32_t backoffs_of(const struct petal_errands_options *options)
{
	uint32_t count = 1;

	while (count < BACKOFFS_MAX && count < options->tries &&
	       backoff_ns(options, count - 1) < options->backoff_max_ns)
		count++;
	return count;
}

static uint32_t lines_for(uint32_t backoffs)
{
	return power_for(WAITING + backoffs * PARTS);
}

/* ---- places in memory ---- */

static uint64_t place_bytes(const struct petal_errands_options *options)
{
	return sizeof(struct place) + options->request_bytes;
}

static struct line *lines_of(const struct petal_errands *errands)
{
	return (struct line *)(uintptr_t)(errands + 1);
}

/*
 * The tournament tree. winners[1] is the line that is due next. The second half
 * has the lines themselves.
 */
static uint32_t *winners_of(const struct petal_errands *errands)
{
	return (uint32_t *)(lines_of(errands) + errands->line_count);
}

static struct place *place_at(const struct petal_errands *errands, uint32_t at)
{
	uint32_t *places = winners_of(errands) + 2 * errands->line_count;

	return (void *)((uint8_t *)places +
			at * place_bytes(&errands->options));
}

static struct petal_keys keys_of(const struct petal_errands *errands)
{
	return petal_keys_at(place_at(errands, 2 * errands->options.count + 1),
			     errands->key_count);
}

uint64_t petal_errands_bytes(const struct petal_errands_options *options)
{
	uint64_t count = options->count;

	if (count == 0 || count > PETAL_ERRANDS_MAX ||
	    options->request_bytes > PETAL_ERRANDS_REQUEST_MAX ||
	    options->request_bytes % 8 != 0 || options->backoff_ns == 0 ||
	    options->backoff_max_ns < options->backoff_ns ||
	    options->tries == 0)
		return 0;
	return sizeof(struct petal_errands) +
	       lines_for(backoffs_of(options)) *
		       (sizeof(struct line) + 2 * sizeof(uint32_t)) +
	       (2 * count + 1) * place_bytes(options) +
	       petal_keys_bytes(power_for(2 * options->count));
}

int petal_errands_init(struct petal_errands *errands,
		       const struct petal_errands_options *options)
{
	uint64_t bytes = petal_errands_bytes(options);

	if (bytes == 0)
		return -EINVAL;
	memset(errands, 0, bytes);
	errands->options = *options;
	errands->backoff_count = backoffs_of(options);
	errands->line_count = lines_for(errands->backoff_count);
	errands->key_count = power_for(2 * options->count);
	place_at(errands, 0)->due_ns = PETAL_CLOCK_NEVER;
	for (uint32_t i = 0; i < errands->line_count; i++)
		lines_of(errands)[i].due_ns = PETAL_CLOCK_NEVER;
	for (uint32_t at = 2 * errands->line_count - 1; at > 0; at--)
		winners_of(errands)[at] = at < errands->line_count
						  ? winners_of(errands)[2 * at]
						  : at - errands->line_count;
	return 0;
}

/* ---- lines ---- */

/*
 * Updates the tree after a line has got another first request. In each pair,
 * the line that is due earlier wins.
 */
static void play(struct petal_errands *errands, uint32_t line)
{
	struct line *lines = lines_of(errands);
	uint32_t *winners = winners_of(errands);
	uint64_t due_ns = place_at(errands, lines[line].first)->due_ns;

	if (due_ns == lines[line].due_ns)
		return;
	lines[line].due_ns = due_ns;
	for (uint32_t at = (errands->line_count + line) / 2; at > 0; at /= 2) {
		uint32_t one = winners[2 * at], other = winners[2 * at + 1];

		winners[at] = lines[other].due_ns < lines[one].due_ns ? other
								      : one;
	}
}

static void join(struct petal_errands *errands, uint32_t at, uint32_t number)
{
	struct line *line = &lines_of(errands)[number];
	struct place *place = place_at(errands, at);

	place->line = (uint16_t)number;
	place->before = line->last;
	place->behind = 0;
	line->last = at;
	if (place->before != 0) {
		place_at(errands, place->before)->behind = at;
		return;
	}
	line->first = at;
	play(errands, number);
}

static void leave(struct petal_errands *errands, uint32_t at)
{
	struct place *place = place_at(errands, at);
	struct line *line = &lines_of(errands)[place->line];

	if (place->behind != 0)
		place_at(errands, place->behind)->before = place->before;
	else
		line->last = place->before;
	if (place->before != 0) {
		place_at(errands, place->before)->behind = place->behind;
		return;
	}
	line->first = place->behind;
	play(errands, place->line);
}

/* ---- errands ---- */

/* Finds an unused place, or that of the request that ended longest ago. */
static uint32_t find_place(struct petal_errands *errands)
{
	struct petal_keys keys = keys_of(errands);
	uint32_t at, none;

	if (errands->used < 2 * errands->options.count)
		return ++errands->used;
	at = lines_of(errands)[ENDED].first;
	PETAL_INVARIANT("errands.forgets_only_ended",
			at != 0 && place_at(errands, at)->state != OPEN);
	leave(errands, at);
	petal_keys_remove(&keys, at - 1, &none);
	return at;
}

int petal_errands_add(struct petal_errands *errands, uint64_t id,
		      const void *request, uint64_t now_ns)
{
	struct petal_keys keys = keys_of(errands);
	uint32_t at = petal_keys_find(&keys, id);
	bool is_open = at != 0 && place_at(errands, at)->state == OPEN;

	assert(id != 0);
	if (!is_open && errands->open == errands->options.count)
		return -ENOBUFS;
	if (at == 0) {
		at = find_place(errands);
		petal_keys_add(&keys, at - 1, id);
	} else if (!is_open) {
		leave(errands, at);
	}
	if (errands->options.request_bytes > 0)
		memcpy(place_at(errands, at)->request, request,
		       errands->options.request_bytes);
	if (is_open)
		return -EEXIST;
	place_at(errands, at)->due_ns = now_ns;
	place_at(errands, at)->tries = 0;
	place_at(errands, at)->state = OPEN;
	join(errands, at, NEW);
	errands->open++;
	return 0;
}

static struct petal_errand describe(const struct petal_errands *errands,
				    uint32_t at)
{
	const struct place *place = place_at(errands, at);
	struct petal_keys keys = keys_of(errands);
	bool is_last;

	return (struct petal_errand){
		.id = petal_keys_of(&keys, at - 1, &is_last),
		.request = place->request,
		.tries = place->tries,
	};
}

static void end(struct petal_errands *errands, uint32_t at, enum state state)
{
	struct place *place = place_at(errands, at);

	leave(errands, at);
	place->due_ns = PETAL_CLOCK_NEVER;
	place->state = (uint16_t)state;
	join(errands, at, ENDED);
	errands->open--;
}

/*
 * Puts a request into the line for its wait. That is half of the back-off, and
 * a part of the other half that looks random.
 */
static void wait_for_answer(struct petal_errands *errands, uint32_t at,
			    uint64_t id, uint64_t now_ns)
{
	struct place *place = place_at(errands, at);
	uint32_t backoff = errands->backoff_count - 1;
	uint32_t part =
		(uint32_t)((id + place->tries) * UINT64_C(0x9e3779b97f4a7c15) >>
			   58);
	uint64_t ns;

	if (backoff > place->tries - 1)
		backoff = place->tries - 1;
	ns = backoff_ns(&errands->options, backoff);
	ns = ns - ns / 2 + ns / (2 * PARTS) * part;
	place->due_ns = petal_clock_after_ns(now_ns, ns);
	join(errands, at, WAITING + backoff * PARTS + part);
}

enum petal_errands_task petal_errands_step(struct petal_errands *errands,
					   uint64_t now_ns,
					   struct petal_errand *ret_errand)
{
	uint64_t next_ns = petal_errands_next_ns(errands);
	uint32_t at = lines_of(errands)[winners_of(errands)[1]].first;
	struct place *place = place_at(errands, at);

	if (next_ns > now_ns || next_ns == PETAL_CLOCK_NEVER)
		return PETAL_ERRANDS_NOTHING;
	if (place->tries == errands->options.tries) {
		end(errands, at, GIVEN_UP);
		errands->counts.given_up++;
		*ret_errand = describe(errands, at);
		return PETAL_ERRANDS_GIVE_UP;
	}
	errands->counts.sent++;
	errands->counts.repeated += place->tries > 0;
	place->tries++;
	*ret_errand = describe(errands, at);
	leave(errands, at);
	wait_for_answer(errands, at, ret_errand->id, now_ns);
	return PETAL_ERRANDS_SEND;
}

uint64_t petal_errands_next_ns(const struct petal_errands *errands)
{
	return lines_of(errands)[winners_of(errands)[1]].due_ns;
}

enum petal_errands_answer petal_errands_answer(struct petal_errands *errands,
					       uint64_t id,
					       struct petal_errand *ret_errand)
{
	struct petal_keys keys = keys_of(errands);
	uint32_t at = petal_keys_find(&keys, id);

	if (at == 0) {
		*ret_errand = (struct petal_errand){ .id = id };
		errands->counts.strange++;
		return PETAL_ERRANDS_STRANGE;
	}
	*ret_errand = describe(errands, at);
	switch ((enum state)place_at(errands, at)->state) {
	case OPEN:
		end(errands, at, ANSWERED);
		errands->counts.answered++;
		return PETAL_ERRANDS_EXPECTED;
	case GIVEN_UP:
		errands->counts.late++;
		return PETAL_ERRANDS_LATE;
	case ANSWERED:
		break;
	}
	errands->counts.again++;
	return PETAL_ERRANDS_AGAIN;
}

const char *petal_errands_answer_name(enum petal_errands_answer answer)
{
	static const char *const names[] = {
		[PETAL_ERRANDS_EXPECTED] = "expected",
		[PETAL_ERRANDS_AGAIN] = "again",
		[PETAL_ERRANDS_LATE] = "late",
		[PETAL_ERRANDS_STRANGE] = "strange",
	};

	return names[answer];
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/sched/width.h"

#include "shm/clock.h"
#include "shm/invariant.h"

/*
 * Pauses between trials: the first one, the longest with all threads, and the
 * longest with fewer.
 */
#define PAUSE_NS PETAL_MS(2)
#define PAUSE_ALL_NS PETAL_MS(256)
#define PAUSE_FEW_NS PETAL_MS(32)
#define MEASURE_NS PETAL_US(500)
/* Time for actors to move, and for caches to fill. */
#define SETTLE_NS PETAL_US(250)
/* If a letter takes longer, caches are not the reason. */
#define LETTER_NS PETAL_US(5)

enum phase { PAUSE, MEASURE, SETTLE, TRY };

void petal_width_init(struct petal_width *width, uint32_t threads)
{
	*width = (struct petal_width){
		.threads = threads,
		.width = threads,
		.pause_ns = PAUSE_NS,
	};
}

static void begin(struct petal_width *w, enum phase phase, uint64_t now_ns,
		  uint64_t length_ns)
{
	w->phase = phase;
	w->begun_ns = now_ns;
	w->next_ns = now_ns + length_ns;
}

static uint64_t rate_of(const struct petal_width *w, uint64_t now_ns,
			uint64_t handled)
{
	return (handled - w->handled) * PETAL_S(1) / (now_ns - w->begun_ns);
}

/*
 * Continues in the direction that was better. If neither was, more and fewer
 * threads are tried in turn.
 */
static uint32_t other_width(const struct petal_width *w)
{
	if (w->width == w->threads || (w->width > 1 && w->before > w->width))
		return w->width / 2;
	return w->width * 2 < w->threads ? w->width * 2 : w->threads;
}

static void begin_trial(struct petal_width *w, uint64_t now_ns)
{
	uint32_t other = other_width(w);

	/* Letters are too long to be faster on fewer threads. */
	if (other < w->width && w->rate < w->width * (PETAL_S(1) / LETTER_NS)) {
		begin(w, PAUSE, now_ns, w->pause_ns);
		return;
	}
	w->before = w->width;
	w->width = other;
	begin(w, SETTLE, now_ns, SETTLE_NS);
}

static void end_trial(struct petal_width *w, uint64_t now_ns, uint64_t rate)
{
	uint32_t tried = w->width;
	uint64_t most_ns;

	/*
	 * If there is no difference, all threads work, so that no actor waits
	 * for a single one.
	 */
	if (rate > (tried < w->before ? w->rate / 8 * 9 : w->rate)) {
		w->pause_ns = PAUSE_NS;
	} else {
		w->width = w->before;
		w->before = tried;
		w->pause_ns *= 2;
	}
	most_ns = w->width == w->threads ? PAUSE_ALL_NS : PAUSE_FEW_NS;
	if (w->pause_ns > most_ns)
		w->pause_ns = most_ns;
	begin(w, PAUSE, now_ns, w->pause_ns);
}

uint32_t petal_width_step(struct petal_width *w, uint64_t now_ns,
			  uint64_t handled, bool is_busy)
{
	if (now_ns <= w->begun_ns)
		return w->width;
	if (!is_busy) {
		w->width = w->threads;
		begin(w, PAUSE, now_ns, w->pause_ns);
	} else if (w->phase == PAUSE) {
		begin(w, MEASURE, now_ns, MEASURE_NS);
	} else if (w->phase == MEASURE) {
		w->rate = rate_of(w, now_ns, handled);
		begin_trial(w, now_ns);
	} else if (w->phase == SETTLE) {
		begin(w, TRY, now_ns, MEASURE_NS);
	} else {
		end_trial(w, now_ns, rate_of(w, now_ns, handled));
	}
	PETAL_INVARIANT("width.from_one_to_all",
			w->width >= 1 && w->width <= w->threads);
	w->handled = handled;
	return w->width;
}

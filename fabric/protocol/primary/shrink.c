/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/protocol/primary/shrink.h"

#include "fabric/protocol/primary/private.h"
#include "fabric/log/states.h"

/* Whether a message is so long that its copy would not fit either. */
static bool has_long(const struct petal_holds *holds, uint64_t bytes)
{
	struct petal_holds_walk walk;
	uint32_t slot;

	petal_holds_begin(holds, &walk);
	while (petal_holds_peek(holds, &walk, &slot) != UINT64_MAX) {
		if (petal_holds_at(holds, slot)->bytes >
		    petal_recovery_extent_max(bytes))
			return true;
		petal_holds_step(holds, &walk, slot);
	}
	return false;
}

static bool any_is_long(const struct petal_primary *p, uint64_t bytes)
{
	for (unsigned i = 0; i < primary_holds_count(p); i++) {
		if (has_long(primary_holds_at(p, i), bytes))
			return true;
	}
	return false;
}

/* Looks at the records that have come since the last look. */
static void walk_on(struct petal_primary *p)
{
	struct petal_shrink *s = &p->retention.shrink;
	uint64_t misfit_pos = petal_recovery_misfit(
		p->log,
		s->walked_pos > p->trim_pos ? s->walked_pos : p->trim_pos,
		p->accepted.pos, s->bytes);

	if (misfit_pos != 0)
		s->misfit_pos = misfit_pos;
	s->walked_pos = p->accepted.pos;
}

uint64_t petal_shrink_least(const struct petal_primary *p)
{
	uint64_t bytes = PETAL_LOG_DATA_BYTES_MIN;

	for (unsigned i = 0; i < p->log->geometry.queue_count; i++) {
		uint64_t longest = petal_history_count(p, i).longest;

		while (longest > petal_recovery_extent_max(bytes))
			bytes *= 2;
	}
	return bytes;
}

static enum petal_shrink_outcome look(struct petal_primary *p)
{
	struct petal_shrink *s = &p->retention.shrink;

	if (s->bytes < petal_shrink_least(p))
		return PETAL_SHRINK_TOO_LONG;
	if (primary_waiting_bytes(p) + primary_states_bytes(p) > s->bytes / 4 ||
	    primary_states_need(p) > s->bytes)
		return PETAL_SHRINK_TOO_MANY;
	if (!petal_shelves_fit(p, s->bytes))
		return PETAL_SHRINK_TOO_MANY;
	walk_on(p);
	if (s->misfit_pos > p->trim_pos)
		return any_is_long(p, s->bytes) ? PETAL_SHRINK_TOO_LONG
						: PETAL_SHRINK_NOT_YET;
	if (p->accepted.pos - p->trim_pos > petal_recovery_span_max(s->bytes))
		return PETAL_SHRINK_NOT_YET;
	if (petal_states_fit(p->log, p->trim_pos, p->accepted.pos, s->bytes))
		return PETAL_SHRINK_FITS;
	s->misfit_pos = p->accepted.pos;
	return PETAL_SHRINK_NOT_YET;
}

enum petal_shrink_outcome petal_shrink_look(struct petal_primary *p,
					    uint64_t bytes)
{
	enum petal_shrink_outcome outcome;

	if (p->retention.shrink.bytes != bytes)
		p->retention.shrink = (struct petal_shrink){ .bytes = bytes };
	outcome = look(p);
	if (outcome == PETAL_SHRINK_NOT_YET)
		p->retention.carry.look_ns = 0;
	else if (outcome != PETAL_SHRINK_FITS)
		petal_shrink_end(p);
	return outcome;
}

void petal_shrink_end(struct petal_primary *p)
{
	p->retention.shrink = (struct petal_shrink){ 0 };
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "actors/trace.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "shm/clock.h"
#include "shm/mix.h"

static uint64_t not_zero(uint64_t x)
{
	return x != 0 ? x : 1;
}

void petal_trace_begin(uint64_t seed, uint64_t now_ns,
		       struct petal_trace *ret_trace)
{
	uint64_t mixed = petal_mix(seed);

	*ret_trace = (struct petal_trace){
		.id = { petal_mix(mixed + PETAL_MIX_STEP),
			not_zero(petal_mix(mixed + 2 * PETAL_MIX_STEP)) },
		.span = not_zero(petal_mix(mixed + 3 * PETAL_MIX_STEP)),
		.sent_ns = now_ns,
	};
}

void petal_trace_follow(const struct petal_trace *cause, uint64_t number,
			uint64_t now_ns, struct petal_trace *ret_trace)
{
	*ret_trace = (struct petal_trace){
		.id = { cause->id[0], cause->id[1] },
		.parent = cause->span,
		.span = not_zero(petal_mix(cause->span +
					   petal_mix(number + PETAL_MIX_STEP))),
		.sent_ns = now_ns,
	};
}

uint64_t petal_trace_now_ns(void)
{
	return petal_clock_realtime_ns();
}

/*
 * Parses a hexadecimal number with this many digits. Return: the text behind
 * it, or NULL.
 */
static const char *parse_number(const char *at, unsigned digits,
				uint64_t *ret_number)
{
	uint64_t number = 0;

	for (; at && digits > 0; digits--, at++) {
		if (*at >= '0' && *at <= '9')
			number = number << 4 | (uint64_t)(*at - '0');
		else if (*at >= 'a' && *at <= 'f')
			number = number << 4 | (uint64_t)(*at - 'a' + 10);
		else
			return NULL;
	}
	*ret_number = number;
	return at;
}

static const char *parse_dash(const char *at)
{
	return at && *at == '-' ? at + 1 : NULL;
}

int petal_trace_parse(const char *text, struct petal_trace *ret_trace)
{
	struct petal_trace trace = { 0 };
	uint64_t version, flags;

	text = parse_dash(parse_number(text, 2, &version));
	text = parse_number(text, 16, &trace.id[0]);
	text = parse_dash(parse_number(text, 16, &trace.id[1]));
	text = parse_dash(parse_number(text, 16, &trace.span));
	text = parse_number(text, 2, &flags);
	if (!text || version == 0xff || trace.span == 0 ||
	    !petal_trace_is_on(&trace))
		return -EINVAL;
	/* A later version may have more fields. */
	if (*text && (version == 0 || *text != '-'))
		return -EINVAL;
	if ((flags & 1) == 0)
		return 1;
	*ret_trace = trace;
	return 0;
}

void petal_trace_text(const struct petal_trace *trace, char *ret_text)
{
	snprintf(ret_text, PETAL_TRACE_TEXT_BYTES,
		 "00-%016" PRIx64 "%016" PRIx64 "-%016" PRIx64 "-01",
		 trace->id[0], trace->id[1], trace->span);
}

void petal_span_begin(const struct petal_trace *trace, uint64_t now_ns,
		      struct petal_span *ret_span)
{
	*ret_span = (struct petal_span){ .trace = *trace, .begun_ns = now_ns };
}

void petal_span_end(struct petal_span *span, int reason, uint64_t now_ns)
{
	span->reason = reason;
	span->ended_ns = now_ns;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts system calls, allocations and page faults while messages flow. The program traces both
 * parties by ptrace(2), which costs nothing between two system calls.
 *
 * The same counters also run during the open, which needs all three things. So the row shows that
 * the counters work.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "bench/channel_small.h"
#include "bench/method/allocations.h"
#include "bench/method/note.h"

#define MESSAGES 100000000u
#define MESSAGES_QUICK 1000000u

enum phase { OPEN, FIRST, REST };

/* A new process has page faults at its own code and stack, which are not the channel's. */
static int touch_own_pages(struct channel_leg *leg)
{
	FILE *maps = fopen("/proc/self/maps", "re");
	char line[512], rights[5];
	void *begin, *end;

	if (!maps)
		return channel_leg_skip(leg, "there is no /proc/self/maps");
	while (fgets(line, sizeof(line), maps))
		if (sscanf(line, "%p-%p %4s", &begin, &end, rights) == 3)
			madvise(begin, (size_t)((char *)end - (char *)begin),
				rights[1] == 'w' ? MADV_POPULATE_WRITE
						 : MADV_POPULATE_READ);
	fclose(maps);
	/* The clock's page belongs to the kernel. */
	(void)petal_clock_now_ns();
	return 0;
}

/* Each reading is one system call itself. */
static struct channel_counts counts_read(const struct channel_leg *leg)
{
	struct rusage usage;

	getrusage(RUSAGE_SELF, &usage);
	return (struct channel_counts){
		.calls = petal_load(&leg->seat->stops, PETAL_RELAXED) / 2,
		.allocations = petal_allocations(),
		.faults = (uint64_t)(usage.ru_minflt + usage.ru_majflt),
	};
}

static void phase_end(struct channel_leg *leg, enum phase phase,
		      const struct channel_counts *before)
{
	const struct channel_counts now = counts_read(leg);

	leg->seat->counts[phase] = (struct channel_counts){
		.calls = now.calls - before->calls - 1,
		.allocations = now.allocations - before->allocations,
		.faults = now.faults - before->faults,
	};
}

static int call(struct channel_leg *leg, uint64_t sequence)
{
	struct petal_channel_message answer;
	int err;

	petal_payload_fill(leg->message, CHANNEL_SMALL, sequence);
	err = petal_channel_call(leg->out, leg->message, CHANNEL_SMALL,
				 PETAL_CHANNEL_FOREVER, &answer);
	return err < 0 ? err
		       : small_check(answer.bytes, answer.length,
				     PETAL_PAYLOAD_ANSWER(sequence));
}

static int serve(struct channel_leg *leg, uint64_t sequence)
{
	int result = small_receive(leg, sequence);

	petal_payload_fill(leg->message, CHANNEL_SMALL,
			   PETAL_PAYLOAD_ANSWER(sequence));
	return result ? result
		      : petal_channel_answer(leg->out, leg->message,
					     CHANNEL_SMALL);
}

static int flow(struct channel_leg *leg, enum phase phase, uint64_t first,
		uint64_t last)
{
	const bool is_call = leg->way->role == PETAL_CHANNEL_CALL;
	const struct channel_counts before = counts_read(leg);
	int result = 0;

	for (uint64_t i = first; i <= last && result == 0; i++)
		if (leg->party == 0)
			result = is_call ? call(leg, i) : small_send(leg, i);
		else
			result = is_call ? serve(leg, i)
					 : small_receive(leg, i);
	phase_end(leg, phase, &before);
	return result > 0 ? -EBADMSG : result;
}

int channel_count(struct channel_leg *leg)
{
	const struct channel_way *way = leg->way;
	const uint64_t messages = leg->options->quick ? MESSAGES_QUICK
						      : MESSAGES;
	/* A request and its answer are two messages. */
	const uint64_t turns = way->role == PETAL_CHANNEL_CALL ? messages / 2
							       : messages;
	struct channel_counts before;
	uint64_t start_ns;
	int result;

	/* The memory of a sanitizer is too large to touch. */
	if (petal_allocations() == 0)
		return channel_leg_skip(leg,
					"this build cannot count allocations");
	result = touch_own_pages(leg);
	if (result != 0)
		return result;
	before = counts_read(leg);
	result = channel_leg_open(leg, way->impl,
				  leg->party ? channel_reader_of(way->role)
					     : way->role,
				  &leg->out);
	phase_end(leg, OPEN, &before);
	if (result < 0)
		return result;
	leg->in = leg->out;
	channel_leg_meet(leg);
	result = flow(leg, FIRST, 1, 1);
	start_ns = petal_clock_now_ns();
	if (result == 0)
		result = flow(leg, REST, 2, turns + 1);
	leg->seat->messages = messages;
	if (leg->party == 1) {
		leg->court->score.n = messages;
		leg->court->score.ns =
			(double)(petal_clock_now_ns() - start_ns) /
			(double)messages;
	}
	return result;
}

int channel_count_score(struct channel_court *court)
{
	struct channel_score *score = &court->score;
	struct channel_counts sums[3] = { 0 };

	for (unsigned party = 0; party < 2; party++)
		for (unsigned i = OPEN; i <= REST; i++) {
			const struct channel_counts *counts =
				&court->seats[party].counts[i];

			sums[i].calls += counts->calls;
			sums[i].allocations += counts->allocations;
			sums[i].faults += counts->faults;
		}
	if (!sums[OPEN].calls || !sums[OPEN].allocations ||
	    !sums[OPEN].faults) {
		petal_note_add(score->note, sizeof(score->note),
			       "a counter has not noticed the open");
		return -EPROTO;
	}
	petal_note_add(score->note, sizeof(score->note),
		       "%" PRIu64 " system calls, %" PRIu64
		       " allocations, %" PRIu64 " page faults",
		       sums[REST].calls, sums[REST].allocations,
		       sums[REST].faults);
	for (unsigned i = OPEN; i < REST; i++)
		petal_note_add(
			score->note, sizeof(score->note),
			"; %s: %" PRIu64 ", %" PRIu64 ", %" PRIu64,
			i == OPEN ? "the two opens" : "the first message",
			sums[i].calls, sums[i].allocations, sums[i].faults);
	return 0;
}

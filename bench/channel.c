/* SPDX-License-Identifier: Apache-2.0 */
/*
 * channel - what a channel costs, beside what it is made of, and in each language
 *
 * Each case has a floor, and some other ways to do the same work. In each round, a leg of the floor
 * runs before and after the leg of each other way. A row has the medians of its legs' figures.
 *
 * If a way fails, its row says why, the others go on, and the program ends with status 1.
 */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/channel_leg.h"
#include "bench/method/median.h"
#include "bench/method/nest.h"
#include "bench/method/note.h"
#include "bench/method/ratios.h"
#include "bench/method/row.h"
#include "bench/method/ticks.h"

#define WAYS_MAX 8u
#define LEG_NS PETAL_MS(100)
#define LEG_QUICK_NS PETAL_MS(20)
/* After this time, a program that waits in epoll is asleep. */
#define THINK_NS PETAL_US(50)

#define SPIN PETAL_CHANNEL_SPIN
#define BOTH(party) .first = (party), .others = (party)
#define LARGE(name, length)                              \
	{ name, "in place; first and last word touched", \
	  BOTH(channel_trip_loan), .flags = SPIN, .bytes = (length) }
#define OPENS(number)                                             \
	{ "open-" #number, "for each channel", channel_open_many, \
	  .count = (number) }
#define PYTHON(way) channel_program, .program = "channel.py", .argument = (way)
#define BARE(...)                                                         \
	{ "bare-ring", "inlined", BOTH(channel_load_bare), .flags = SPIN, \
	  __VA_ARGS__ }
#define QUEUE(name, remark, ...) \
	{ name, remark, BOTH(channel_load_petal), __VA_ARGS__ }
#define AERON(...)                         \
	{ "aeron",                         \
	  "its driver runs in the sender", \
	  BOTH(channel_load_aeron),        \
	  .flags = SPIN,                   \
	  .is_peer = true,                 \
	  __VA_ARGS__ }
#define PACED(ns) .shape = CHANNEL_PACED, .think_ns = (ns)
#define WARM(ns)                                                      \
	QUEUE("warm", "the sender repeats its claim while it pauses", \
	      .flags = SPIN, PACED(ns), .is_warm = true)
#define STREAM_OF(name, length)                                               \
	{                                                                     \
		name, .ways = {                                               \
			BARE(.bytes = (length)),                              \
			QUEUE("queue", "", .flags = SPIN, .bytes = (length)), \
			QUEUE("default", "default options",                   \
			      .bytes = (length)),                             \
			AERON(.bytes = (length))                              \
		}                                                             \
	}
#define FANOUT_OF(name, count)                                                \
	{                                                                     \
		name, .ways = {                                               \
			BARE(),                                               \
			QUEUE("lossless", "one thread reads all subscribers", \
			      .flags = PETAL_CHANNEL_LOSSLESS,                \
			      .fanout = (count)),                             \
			AERON(.fanout = (count))                              \
		}                                                             \
	}
#define RECORDER(name, remark, ...)      \
	{ name,                          \
	  remark,                        \
	  channel_stream,                \
	  channel_stream_recorder,       \
	  .role = PETAL_CHANNEL_PUBLISH, \
	  __VA_ARGS__ }
#define RECORDER_AT(millions)                                           \
	RECORDER("paced-" #millions "m",                                \
		 #millions " million messages a second", .flags = SPIN, \
		 .gap_ns = 1000 / (millions))
#define HUNDRED PACED(PETAL_US(50)), .lanes = 100

struct channel_case {
	const char *name;
	bool is_slow;        /* it gets half of the rounds */
	bool is_alone;       /* it has no floor, and one round */
	bool has_difference; /* the note also has the time above the floor's */
	struct channel_way ways[WAYS_MAX]; /* the first is the floor */
};

/* clang-format off */
static struct channel_case cases[] = {
	{ "trip", .ways = {
		{ "petal-pipe", "bare, as large as a channel's ring; in place",
		  BOTH(channel_trip_pipe), .flags = SPIN },
		{ "call-claim", "in place", BOTH(channel_trip_claim), .flags = SPIN },
		{ "call-copy", "both sides copy", BOTH(channel_trip_copy), .flags = SPIN },
		{ "two-queues", "in place", BOTH(channel_trip_queues), .flags = SPIN },
		{ "call-default", "default options; both sides copy", BOTH(channel_trip_copy) },
		{ "pipe-16k", "bare, of 16 KiB; in place",
		  BOTH(channel_trip_pipe), .flags = SPIN, .count = 16384 },
	} },
	{ "epoll", .ways = {
		{ "eventfd", "a pause before each message, which is not counted",
		  BOTH(channel_trip_eventfd), .think_ns = THINK_NS },
		{ "channel-fd", "a queue each way", BOTH(channel_trip_epoll),
		  .think_ns = THINK_NS },
	} },
	{ "epoll-busy", .ways = {
		{ "eventfd", "no pause", BOTH(channel_trip_eventfd) },
		{ "channel-fd", "a queue each way", BOTH(channel_trip_epoll) },
	} },
	{ "stream", .ways = {
		{ "petal-pipe", "bare", BOTH(channel_stream_pipe), .flags = SPIN },
		{ "queue", "", BOTH(channel_stream), .flags = SPIN },
		{ "pool", "", BOTH(channel_stream), .flags = SPIN | PETAL_CHANNEL_SHARED },
		{ "pool-3", "", BOTH(channel_stream), .readers = 3, .flags = PETAL_CHANNEL_SHARED },
		{ "broadcast", "the publisher does not wait", BOTH(channel_stream),
		  .role = PETAL_CHANNEL_PUBLISH, .flags = SPIN },
		{ "lossless", "", BOTH(channel_stream),
		  .role = PETAL_CHANNEL_PUBLISH, .flags = SPIN | PETAL_CHANNEL_LOSSLESS },
		{ "lossless-3", "", BOTH(channel_stream), .readers = 3,
		  .role = PETAL_CHANNEL_PUBLISH, .flags = PETAL_CHANNEL_LOSSLESS },
	} },
	{ "recorded", .ways = {
		{ "subscriber", "a broadcast to a spinning subscriber", BOTH(channel_stream),
		  .role = PETAL_CHANNEL_PUBLISH, .flags = SPIN },
		RECORDER("recorder", "the same to petal channel record", .flags = SPIN),
		RECORDER("no-loss", "with --lossless", .flags = SPIN | PETAL_CHANNEL_LOSSLESS),
		RECORDER_AT(1), RECORDER_AT(2), RECORDER_AT(5), RECORDER_AT(10),
	} },
	{ "senders", .ways = {
		BARE(),
		QUEUE("alone", "", .flags = SPIN),
		QUEUE("idle-199", "beside 199 idle senders", .flags = SPIN, .idle = 199),
		QUEUE("default", "default options", .flags = 0),
		AERON(),
	} },
	STREAM_OF("stream-256", 256),
	STREAM_OF("stream-1k", 1024),
	STREAM_OF("stream-4k", 4096),
	STREAM_OF("stream-16k", 16384),
	FANOUT_OF("fanout-1", 1),
	FANOUT_OF("fanout-3", 3),
	{ "batch", .ways = {
		BARE(.is_batch = true),
		QUEUE("batch-32", "copied in, read in place", .flags = SPIN, .is_batch = true),
		{ "rte_ring", "bursts of 32, copied in and out", BOTH(channel_load_rte),
		  .flags = SPIN, .is_peer = true, .is_batch = true },
	} },
	{ "echo", .ways = {
		BARE(.shape = CHANNEL_TRIP),
		QUEUE("queue", "one each way", .flags = SPIN, .shape = CHANNEL_TRIP),
		QUEUE("default", "default options", .shape = CHANNEL_TRIP),
		AERON(.shape = CHANNEL_TRIP),
	} },
	{ "paced", .ways = {
		BARE(PACED(PETAL_MS(1))),
		QUEUE("queue", "one way, 1,000 a second", .flags = SPIN, PACED(PETAL_MS(1))),
		WARM(PETAL_MS(1)),
		AERON(PACED(PETAL_MS(1))),
	} },
	{ "silence", .is_slow = true, .ways = {
		BARE(PACED(PETAL_MS(100))),
		QUEUE("queue", "one way, after 100 ms", .flags = SPIN, PACED(PETAL_MS(100))),
		WARM(PETAL_MS(100)),
		AERON(PACED(PETAL_MS(100))),
	} },
	{ "hundred", .ways = {
		BARE(HUNDRED),
		QUEUE("wait-set", "100 channels", .flags = SPIN, HUNDRED, .has_set = true),
		QUEUE("in-turn", "the same without a set", .flags = SPIN, HUNDRED),
		AERON(HUNDRED),
	} },
	{ "large", .is_slow = true, .ways = {
		LARGE("call-64", CHANNEL_SMALL),
		LARGE("call-256k", 256u << 10),
		LARGE("call-4m", 4u << 20),
		LARGE("call-64m", 64u << 20),
	} },
	{ "count", .is_alone = true, .ways = {
		{ "queue", "", BOTH(channel_count), .flags = SPIN, .is_traced = true },
		{ "lossless", "", BOTH(channel_count), .role = PETAL_CHANNEL_PUBLISH,
		  .flags = SPIN | PETAL_CHANNEL_LOSSLESS, .is_traced = true },
		{ "call", "", BOTH(channel_count), .role = PETAL_CHANNEL_CALL,
		  .flags = SPIN, .is_traced = true },
	} },
	{ "bystanders", .is_alone = true, .ways = {
		{ "callers-200", "", channel_bystander_calls, .flags = SPIN, .is_traced = true },
		{ "sleepers-200", "", BOTH(channel_bystander_sleepers),
		  .flags = PETAL_CHANNEL_FIXED, .is_traced = true },
		{ "no-wake-200", "", BOTH(channel_bystander_sleepers),
		  .flags = PETAL_CHANNEL_FIXED | PETAL_CHANNEL_NO_WAKE, .is_traced = true },
		{ "no-channel", "", BOTH(channel_bystander_interrupts), .flags = SPIN },
		{ "open-channel", "", BOTH(channel_bystander_interrupts),
		  .flags = SPIN, .count = 1 },
	} },
	{ "open", .is_slow = true, .ways = {
		OPENS(250), OPENS(500), OPENS(1000), OPENS(2000),
	} },
	{ "language", .has_difference = true, .ways = {
		{ "c", "one call; one thread sends and receives", .first = channel_program_c },
		{ "c++", "", channel_program, .program = "channel-cxx" },
		{ "rust", "", channel_program, .program = "channel-rust" },
	} },
	{ "python", .is_slow = true, .ways = {
		{ "petalith", "there and back, default options", PYTHON("petal") },
		{ "pipe", "multiprocessing.Pipe", PYTHON("pipe"), .is_peer = true },
		{ "pyzmq", "over ipc", PYTHON("zmq"), .is_peer = true },
	} },
	{ "python-pause", .is_slow = true, .ways = {
		{ "petalith", "a pause of 100 us before each call, which is not counted",
		  PYTHON("petal-pause") },
		{ "pipe", "multiprocessing.Pipe", PYTHON("pipe-pause"), .is_peer = true },
		{ "pyzmq", "over ipc", PYTHON("zmq-pause"), .is_peer = true },
	} },
	{ "in-place", .ways = {
		{ "view", "a loan and its receipt in one Python thread", PYTHON("view"),
		  .bytes = 64u << 10 },
		{ "array", "the same as a numpy array", PYTHON("array"), .bytes = 64u << 10 },
	} },
	{ "numpy", .is_slow = true, .ways = {
		{ "array-64", "to three subscribers", PYTHON("frame-64") },
		{ "array-64m", "not counting its filling", PYTHON("frame-64m"),
		  .bytes = 64u << 20 },
	} },
};
/* clang-format on */

#define CASES (sizeof(cases) / sizeof(*cases))
#define LEGS_MAX (PETAL_OPTIONS_ROUNDS_MAX * (WAYS_MAX + 1))

enum figure {
	P50,
	P99,
	P999,
	COMPARED,
	CPU,
	ARRIVED,
	SENDER,
	RECEIVER,
	FIGURES
};

/* The legs of one way. */
struct entry {
	const struct channel_way *way;
	int result; /* of the last leg */
	struct channel_score last;
	uint64_t n;
	double max_ns;
	unsigned legs;
	double figures[FIGURES][LEGS_MAX];
	struct petal_ratios ratios;
	char against[128]; /* a part of the note */
};

struct bench {
	struct petal_row_sink *sink;
	const struct petal_options *options;
	double ns_per_tick;
	int fault; /* the first failure of a way */
};

static bool spins(const struct channel_way *way)
{
	return way->flags & PETAL_CHANNEL_SPIN;
}

/* Return: whether the leg has given figures. */
static bool entry_run(struct bench *bench, struct entry *entry)
{
	const struct petal_options *options = bench->options;
	const struct channel_score *score = &entry->last;
	struct channel_leg leg = {
		.options = options,
		.way = entry->way,
		.leg_ns = options->quick ? LEG_QUICK_NS : LEG_NS,
		.ns_per_tick = bench->ns_per_tick,
	};

	if (entry->result != 0)
		return false;
	if (spins(entry->way) && options->cpus[0] == options->cpus[1] &&
	    !options->crowd) {
		entry->result = CHANNEL_NOT_RUN;
		petal_note_add(
			entry->last.note, sizeof(entry->last.note),
			"a spinning pair on one cpu measures the scheduler (--one-cpu runs it)");
		return false;
	}
	entry->result = channel_leg_run(&leg, &entry->last);
	if (entry->result < 0 && bench->fault == 0)
		bench->fault = entry->result;
	if (entry->result != 0)
		return false;
	entry->n += score->n;
	if (score->max_ns > entry->max_ns)
		entry->max_ns = score->max_ns;
	entry->figures[P50][entry->legs] = score->p50_ns;
	entry->figures[P99][entry->legs] = score->p99_ns;
	entry->figures[P999][entry->legs] = score->p999_ns;
	entry->figures[COMPARED][entry->legs] = score->ns;
	entry->figures[ARRIVED][entry->legs] = 1 - score->missed;
	entry->figures[SENDER][entry->legs] = score->crowding[0];
	entry->figures[RECEIVER][entry->legs] = score->crowding[1];
	entry->figures[CPU][entry->legs++] = score->cpu_ns;
	return true;
}

/* If the floor cannot run, the other ways still get their times. */
static void rounds_run(struct bench *bench, const struct channel_case *one,
		       struct entry *entries, unsigned count, unsigned rounds)
{
	struct entry *floor = one->is_alone ? NULL : entries;

	if (floor)
		entry_run(bench, floor);
	for (unsigned round = 0; round < rounds; round++)
		for (unsigned i = floor ? 1 : 0;
		     i < count && !petal_nest_stopped(); i++) {
			const double before_ns = entries->last.ns;

			petal_note_progress("channel, %s, %s: round %u of %u",
					    one->name, entries[i].way->impl,
					    round + 1, rounds);
			if (entry_run(bench, &entries[i]) && floor &&
			    entry_run(bench, floor))
				petal_ratios_add(&entries[i].ratios,
						 entries[i].last.ns, before_ns,
						 floor->last.ns);
		}
	petal_note_progress_end();
}

static void note_difference(const struct petal_ratios *ratios, char *note,
			    size_t size)
{
	double more_ns[PETAL_OPTIONS_ROUNDS_MAX] = { 0 }, median_ns;

	for (unsigned i = 0; i < ratios->count; i++)
		more_ns[i] = (ratios->ratio[i] - 1) *
			     (ratios->before_ns[i] + ratios->after_ns[i]) / 2;
	median_ns = petal_median(more_ns, ratios->count);
	petal_note_add(note, size, "; %+.1f ns for each call (%+.1f to %+.1f)",
		       median_ns, more_ns[0], more_ns[ratios->count - 1]);
}

/* The other way's leg whose cores were most nearly as crowded as those of our leg. */
static unsigned leg_match(const struct entry *ours, unsigned leg,
			  const struct entry *other)
{
	double least = INFINITY;
	unsigned best = 0;

	for (unsigned i = 0; i < other->legs; i++) {
		const double sender =
			other->figures[SENDER][i] - ours->figures[SENDER][leg];
		const double receiver = other->figures[RECEIVER][i] -
					ours->figures[RECEIVER][leg];

		if (sender * sender + receiver * receiver < least) {
			least = sender * sender + receiver * receiver;
			best = i;
		}
	}
	return best;
}

/* Compares two ways leg by leg. A median sorts their figures, so this comes first. */
static void note_against(struct entry *ours, const struct entry *other)
{
	const bool is_rate = ours->way->shape == CHANNEL_STREAM;
	double ratios[PETAL_OPTIONS_ROUNDS_MAX] = { 0 }, median;

	if (ours->legs == 0 || ours->legs != other->legs)
		return;
	for (unsigned i = 0; i < ours->legs; i++) {
		double ratio =
			ours->figures[COMPARED][i] /
			other->figures[COMPARED][leg_match(ours, i, other)];

		ratios[i] = is_rate ? 1 / ratio : ratio;
	}
	median = petal_median(ratios, ours->legs);
	petal_note_add(ours->against, sizeof(ours->against),
		       "; against %s: %s x %.2f (%.2f to %.2f)",
		       other->way->impl, is_rate ? "rate" : "p50", median,
		       ratios[0], ratios[ours->legs - 1]);
}

/* A queue is compared with its peer; beside idle senders, with the same queue without them. */
static void entries_compare(struct entry *entries, unsigned count)
{
	for (unsigned i = 1; i < count; i++) {
		const struct channel_way *way = entries[i].way;

		for (unsigned j = 1;
		     j < count && way->first == channel_load_petal; j++)
			if (way->idle ? entries[j].way == way - 1
				      : entries[j].way->is_peer)
				note_against(&entries[i], &entries[j]);
	}
}

static double entry_median(struct entry *entry, enum figure figure)
{
	return petal_median(entry->figures[figure], entry->legs);
}

/* Rounds down, so 100 means that no message was lost. */
static unsigned percent(double share)
{
	return (unsigned)(100 * share);
}

static void note_arrived(struct entry *entry, char *note, size_t size)
{
	const double median = entry_median(entry, ARRIVED);

	petal_note_add(note, size, "; %u %% (%u to %u) arrived",
		       percent(median), percent(entry->figures[ARRIVED][0]),
		       percent(entry->figures[ARRIVED][entry->legs - 1]));
}

/* Each part of the note begins with "; ". */
static void entry_note(struct entry *entry, const struct channel_case *one,
		       char *note, size_t size)
{
	const char *words = entry->last.note;

	if (entry->result != 0) {
		petal_note_add(note, size, "; %s: %s",
			       entry->result < 0 ? "failed" : "not run",
			       *words ? words : petal_strerror(entry->result));
		return;
	}
	if (entry->ratios.count > 0)
		petal_ratios_note(&entry->ratios, spins(entry->way), note,
				  size);
	if (entry->ratios.count > 0 && one->has_difference)
		note_difference(&entry->ratios, note, size);
	petal_note_add(note, size, "%s", entry->against);
	if (entry->legs > 0 && entry->way->first == channel_stream &&
	    entry->way->role == PETAL_CHANNEL_PUBLISH)
		note_arrived(entry, note, size);
	if (*entry->way->remark)
		petal_note_add(note, size, "; %s", entry->way->remark);
	if (*words)
		petal_note_add(note, size, "; %s", words);
}

static uint64_t whole(double ns)
{
	return (uint64_t)(ns + 0.5);
}

static int entry_print(struct bench *bench, const struct channel_case *one,
		       struct entry *entry, unsigned rounds)
{
	const struct channel_way *way = entry->way;
	struct petal_row row;
	char note[512] = "";

	entry_note(entry, one, note, sizeof(note));
	petal_row_init(&row, "channel");
	row.question = one->name;
	row.impl = way->impl;
	row.version = entry->last.version;
	row.note = *note ? note + 2 : "";
	row.wait = spins(way) ? "spin" : "sleep";
	row.peer = way->is_peer;
	row.floor = way == one->ways && !one->is_alone;
	if (way->first != channel_open_many)
		row.bytes = way->bytes ? way->bytes : CHANNEL_SMALL;
	row.consumers = way->readers ? way->readers : 1;
	if (entry->result == 0 && entry->legs > 0) {
		row.rounds = rounds;
		row.n = entry->n;
		row.p50_ns = whole(entry_median(entry, P50));
		row.p99_ns = whole(entry_median(entry, P99));
		row.p999_ns = whole(entry_median(entry, P999));
		row.max_ns = whole(entry->max_ns);
		row.msgs_per_s = 1e9 / entry_median(entry, COMPARED);
		row.cpu_ns_per_msg = entry_median(entry, CPU);
		row.floor_ratio =
			row.floor ? 1 : petal_ratios_median(&entry->ratios);
	}
	return petal_row_print(bench->sink, &row);
}

/* @list: names with commas between them. */
static bool is_listed(const char *list, const char *name)
{
	for (size_t length;; list += length + 1) {
		length = strcspn(list, ",");
		if (length == strlen(name) && memcmp(list, name, length) == 0)
			return true;
		if (!list[length])
			return false;
	}
}

static bool is_wanted(const struct petal_options *options,
		      const struct channel_case *one,
		      const struct channel_way *way)
{
	if (options->question && !is_listed(options->question, one->name))
		return false;
	return (spins(way) ? options->spin : options->sleep) &&
	       (petal_options_want(options->only, one->name) ||
		petal_options_want(options->only, way->impl));
}

static int case_run(struct bench *bench, const struct channel_case *one)
{
	const struct petal_options *options = bench->options;
	const unsigned rounds = one->is_alone  ? 1
				: one->is_slow ? (options->rounds + 1) / 2
					       : options->rounds;
	struct entry *entries = calloc(WAYS_MAX, sizeof(*entries));
	unsigned count = 0, wanted = 0;
	int err = entries ? 0 : -ENOMEM;

	for (unsigned i = 0; i < WAYS_MAX && one->ways[i].impl && err == 0;
	     i++) {
		if (is_wanted(options, one, &one->ways[i]))
			wanted++;
		else if (i > 0 || one->is_alone)
			continue;
		entries[count].way = &one->ways[i];
		err = petal_ratios_init(&entries[count++].ratios, rounds);
	}
	if (err == 0 && wanted > 0)
		rounds_run(bench, one, entries, count, rounds);
	entries_compare(entries, count);
	for (unsigned i = 0; i < count; i++) {
		if (err == 0 && wanted > 0 && !petal_nest_stopped())
			err = entry_print(bench, one, &entries[i], rounds);
		petal_ratios_fini(&entries[i].ratios);
	}
	free(entries);
	return err;
}

/* The option --bytes adds a row to the case "large". */
static void large_add(uint64_t bytes)
{
	const uint32_t length = bytes < CHANNEL_SMALL ? CHANNEL_SMALL
						      : (uint32_t)bytes;

	for (size_t i = 0; i < CASES; i++) {
		struct channel_way *way = cases[i].ways;

		if (strcmp(cases[i].name, "large") != 0)
			continue;
		while (way->impl)
			way++;
		*way = (struct channel_way)LARGE("call-bytes", length);
	}
}

static int measure(struct petal_row_sink *sink,
		   const struct petal_options *options)
{
	struct bench bench = { sink, options, petal_ticks_calibrate(), 0 };
	struct petal_nest nest;
	int err = petal_nest_open(&nest, "/dev/shm");

	if (err == 0 && setenv("PETAL_CHANNEL_DIR", nest.dir, 1) != 0)
		err = -errno;
	if (options->bytes)
		large_add(options->bytes);
	for (size_t i = 0; i < CASES && err == 0 && !petal_nest_stopped(); i++)
		err = case_run(&bench, &cases[i]);
	petal_nest_close(&nest);
	return err < 0 ? err : bench.fault;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = PETAL_CHANNEL_LENGTH_MAX,
		.bytes_help =
			"one more length for the case large, 64 to 1073741824",
		.places = true,
		.cases = true,
	};

	return petal_options_main("channel", &form, argc, argv, measure);
}

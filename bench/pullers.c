/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pullers - one queue, worked off by 1 to 64 processes
 *
 * The question: how much sooner is a queue empty when N take from it, does each get as
 * much, and whom does one hold up that needs a second for a message? Three petald on the
 * loopback, a ring, a queue in it. Each taker takes a message, works on it, acknowledges
 * it, and takes the next one: with little work (busy) or a short sleep (sleep), and with an
 * acknowledgement that this host has checked, or that two petals have in memory.
 *
 *    leg:   fill the queue;   go --> all takers at once;   until all is acknowledged
 *
 * A sample is a message, from the call that takes it to its acknowledgement. A sleep is
 * the work of a machine with enough CPUs: that row shows whether the queue scales. With
 * more takers than CPUs the busy one shows that they do no harm.
 *
 * What can go wrong: a petald does not start; a taker fails, which ends the run with its
 * error; a signal.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdalign.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#include "bench/method/median.h"
#include "bench/method/nest.h"
#include "bench/method/options.h"
#include "bench/method/payload.h"
#include "bench/method/row.h"
#include "bench/method/scaling.h"
#include "bench/method/steady.h"
#include "bench/method/trio.h"
#include "fabric/program/signals.h"
#include "fabric/ring.h"
#include "rings/doorbell.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/histogram.h"

#define RING "pullers"
#define DATA_BYTES (UINT64_C(16) << 20)
#define BYTES 64u
#define BYTES_MAX 256u /* what is put for a leg has to find room */
#define START_NS PETAL_S(60)
#define ANSWER_NS PETAL_S(10)
#define LOOK_NS PETAL_MS(10)
#define BUSY_NS PETAL_US(20)
#define SLEEP_NS PETAL_MS(1)
#define SLOW_NS PETAL_S(1)
#define MOST 64u      /* takers: a ring has 95 users */
#define BESIDE 8u     /* the slow one */
#define EACH_MAX 250u /* messages for a taker in a leg */
#define LONG 4u       /* times that, beside the slow one, and without it */
#define ROWS_MAX 32u

enum work { BUSY, SLEEP, SLOW };

static const uint64_t work_ns[] = { BUSY_NS, SLEEP_NS, SLOW_NS };

/* What a leg is, for all takers; changed while they sleep. */
struct orders {
	alignas(64) struct petal_doorbell bell;
	_Atomic unsigned leg; /* 0: none yet */
	_Atomic bool is_over;
	enum work work;
	enum petal_level level;
	unsigned takers;
	bool has_slow;  /* one more, who is the last */
	uint64_t turns; /* of spin(), for BUSY_NS */
};

/* What one of them has done in a leg. */
struct taker {
	alignas(64) _Atomic uint64_t done;
	_Atomic int err;
	_Atomic unsigned leg;   /* the last one that it has left */
	_Atomic uint32_t owner; /* its number at the ring; 0: none yet */
	uint64_t last_ns;
	struct petal_histogram samples;
};

struct shared {
	struct orders orders;
	struct taker takers[MOST + 1];
};

/* A row, with the sums of its rounds. */
struct entry {
	char question[32];
	enum work work;
	enum petal_level level;
	unsigned takers;
	unsigned times; /* as long as others */
	bool has_slow;
	uint64_t messages;
	double rates[PETAL_OPTIONS_ROUNDS_MAX]; /* by round */
	double rate;                            /* their median */
	unsigned rounds;
	uint64_t cpu_ns;
	uint64_t least, most; /* of one taker, in all rounds */
	unsigned held;        /* by the slow one at a time, at most */
	uint64_t slow_done;
	struct petal_histogram samples;
};

struct pullers {
	struct petal_options options;
	struct petal_row_sink sink;
	struct petal_nest nest;
	struct petal_trio trio;
	struct petal_node node;
	struct petal_ring ring;
	bool attached, opened;
	struct shared *shared;
	struct petal_scaling scaling;
	struct entry entries[ROWS_MAX];
	unsigned count;
	char words[160];
};

static struct pullers the_run;

/* Takers. */

static volatile uint64_t spun; /* or the compiler would leave it out */

/* Work that takes a CPU's time, and not only time. */
static void spin(uint64_t turns)
{
	uint64_t x = turns | 1;

	for (uint64_t i = 0; i < turns; i++) {
		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		atomic_signal_fence(memory_order_seq_cst);
	}
	spun = x;
}

static void work_on(const struct orders *orders, enum work work)
{
	const struct timespec pause = petal_clock_timespec(work_ns[work]);

	if (work == BUSY)
		spin(orders->turns);
	else
		clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
}

/* 0; 1 when there was nothing to take. */
static int handle_one(struct petal_ring *ring, const struct orders *orders,
		      enum work work, struct taker *taker)
{
	uint64_t begin_ns = petal_clock_now_ns();
	struct petal_message message;
	int err = petal_ring_take(ring, 1, begin_ns + LOOK_NS, &message);

	if (err != 0)
		return err;
	work_on(orders, work);
	err = petal_ring_forward(ring, &message, 1, NULL, 0, orders->level,
				 petal_clock_now_ns() + ANSWER_NS);
	if (err < 0)
		return err;
	taker->last_ns = petal_clock_now_ns();
	petal_histogram_record(&taker->samples, taker->last_ns - begin_ns);
	atomic_fetch_add(&taker->done, 1);
	return 0;
}

static int take_part(struct petal_ring *ring, const struct orders *orders,
		     unsigned index, struct taker *taker)
{
	bool is_slow = orders->has_slow && index == orders->takers;
	int err = 0;

	if (index >= orders->takers + orders->has_slow)
		return 0;
	while (err >= 0 && !atomic_load(&orders->is_over))
		err = handle_one(ring, orders, is_slow ? SLOW : orders->work,
				 taker);
	return err < 0 ? err : 0;
}

static void serve(void *arg)
{
	struct taker *taker = arg;
	struct shared *shared = the_run.shared;
	struct orders *orders = &shared->orders;
	struct petal_node node;
	struct petal_ring ring;
	unsigned leg = 0;
	int err = petal_node_attach(the_run.trio.dirs[0], &node);

	if (err == 0)
		err = petal_ring_open(&node, RING, &ring);
	atomic_store(&taker->err, err);
	atomic_store(&taker->owner, err == 0 ? ring.owner : 0);
	while (err == 0) {
		uint32_t seen = petal_doorbell_arm(&orders->bell);

		atomic_store(&taker->leg, leg);
		if (atomic_load(&orders->leg) == leg) {
			petal_doorbell_wait(&orders->bell, seen,
					    PETAL_CLOCK_NEVER);
			continue;
		}
		petal_doorbell_disarm(&orders->bell);
		leg = atomic_load(&orders->leg);
		err = take_part(&ring, orders,
				(unsigned)(taker - shared->takers), taker);
		atomic_store(&taker->err, err);
	}
}

/* Beginning. */

static int nap(struct pullers *run, uint64_t ns)
{
	struct timespec pause = petal_clock_timespec(ns);
	int err = petal_trio_words(&run->trio, run->words, sizeof(run->words));

	clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
	return petal_nest_stopped() ? -EINTR : err;
}

static int open_ring(struct pullers *run)
{
	static const struct petal_node_queue queue = { "q", 4096, PETAL_S(60),
						       0, 0 };
	int err = run->attached
			  ? 0
			  : petal_node_attach(run->trio.dirs[0], &run->node);

	run->attached = err == 0;
	if (err == 0)
		err = petal_ring_create(&run->node, RING, DATA_BYTES, &queue,
					1);
	if (err == 0 || err == -EEXIST)
		err = petal_ring_open(&run->node, RING, &run->ring);
	run->opened = err == 0;
	return err;
}

static int open_trio(struct pullers *run)
{
	uint64_t end_ns = petal_clock_now_ns() + START_NS;
	int err = petal_trio_start(&run->trio, &run->nest);

	while (err == 0 && open_ring(run) < 0)
		err = petal_clock_now_ns() > end_ns ? -ETIMEDOUT
						    : nap(run, LOOK_NS);
	return err < 0 ? err : petal_steady_await(&run->trio, RING);
}

/* The first one that something went wrong for. */
static int error_of(const struct pullers *run)
{
	int err = 0;

	for (unsigned i = 0; i <= MOST && err == 0; i++)
		err = atomic_load(&run->shared->takers[i].err);
	return err;
}

static bool all_are_at(const struct pullers *run, unsigned leg)
{
	for (unsigned i = 0; i <= MOST; i++) {
		const struct taker *taker = &run->shared->takers[i];

		if (atomic_load(&taker->owner) == 0 ||
		    atomic_load(&taker->leg) != leg)
			return false;
	}
	return true;
}

static int await_takers(struct pullers *run, unsigned leg)
{
	uint64_t end_ns = petal_clock_now_ns() + START_NS;
	int err = 0;

	while (err == 0 && !all_are_at(run, leg)) {
		err = petal_clock_now_ns() > end_ns ? -ETIMEDOUT
						    : nap(run, PETAL_MS(1));
		err = err == 0 ? error_of(run) : err;
	}
	return err;
}

/* Of three tries the one that nobody disturbed. */
static uint64_t turns_for(uint64_t ns)
{
	const uint64_t turns = 1000000;
	uint64_t least_ns = UINT64_MAX;

	for (unsigned i = 0; i < 3; i++) {
		uint64_t begin_ns = petal_clock_now_ns(), took_ns;

		spin(turns);
		took_ns = petal_clock_now_ns() - begin_ns;
		least_ns = took_ns < least_ns ? took_ns : least_ns;
	}
	return turns * ns / least_ns;
}

static int start(struct pullers *run)
{
	int err = petal_nest_open(&run->nest, run->options.dir);

	if (err == 0)
		err = open_trio(run);
	run->shared = mmap(NULL, sizeof(*run->shared), PROT_READ | PROT_WRITE,
			   MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (err == 0 && run->shared == MAP_FAILED)
		err = -errno;
	if (err < 0)
		return err;
	run->shared->orders.turns = turns_for(BUSY_NS);
	for (unsigned i = 0; i <= MOST && err == 0; i++)
		err = petal_nest_fork(&run->nest, serve,
				      &run->shared->takers[i]);
	return err == 0 ? await_takers(run, 0) : err;
}

/* A leg. */

static int fill(struct pullers *run, uint64_t messages, uint64_t bytes)
{
	struct petal_ring_ticket ticket;
	uint8_t payload[BYTES_MAX];
	int err = 0;

	for (uint64_t i = 0; i < messages && err == 0; i++) {
		petal_payload_fill(payload, bytes, i);
		err = petal_ring_publish_until(&run->ring, 1, payload,
					       (uint32_t)bytes,
					       petal_clock_now_ns() + ANSWER_NS,
					       &ticket);
	}
	return err == 0
		       ? petal_ring_wait(&run->ring, &ticket, PETAL_LEVEL_MEM2,
					 petal_clock_now_ns() + ANSWER_NS, NULL)
		       : err;
}

static uint64_t done_by(const struct pullers *run, unsigned first,
			unsigned count)
{
	uint64_t done = 0;

	for (unsigned i = first; i < first + count; i++)
		done += atomic_load(&run->shared->takers[i].done);
	return done;
}

/* Until nobody but the slow one has anything to do. */
static int await_done(struct pullers *run, struct entry *entry,
		      uint64_t messages)
{
	const struct taker *slow = &run->shared->takers[entry->takers];
	const struct petal_queue *queue = &run->ring.log.queues[0];
	int err = 0;

	while (err == 0 &&
	       done_by(run, 0, entry->takers + entry->has_slow) < messages) {
		unsigned held =
			entry->has_slow
				? petal_queue_held(queue,
						   atomic_load(&slow->owner))
				: 0;

		entry->held = held > entry->held ? held : entry->held;
		err = nap(run, entry->has_slow ? LOOK_NS : PETAL_MS(1));
		err = err == 0 ? error_of(run) : err;
	}
	return err;
}

static void add_up(struct pullers *run, struct entry *entry, uint64_t begin_ns)
{
	uint64_t last_ns = begin_ns, done = done_by(run, 0, entry->takers);

	for (unsigned i = 0; i < entry->takers; i++) {
		const struct taker *taker = &run->shared->takers[i];
		uint64_t own = atomic_load(&taker->done);

		petal_histogram_merge(&entry->samples, &taker->samples);
		entry->least = own < entry->least ? own : entry->least;
		entry->most = own > entry->most ? own : entry->most;
		if (taker->last_ns > last_ns)
			last_ns = taker->last_ns;
	}
	entry->messages += done;
	entry->slow_done += done_by(run, entry->takers, entry->has_slow);
	entry->rates[entry->rounds++] =
		(double)done * 1e9 / (double)(last_ns - begin_ns);
}

static void give_orders(struct pullers *run, const struct entry *entry)
{
	struct orders *orders = &run->shared->orders;

	for (unsigned i = 0; i <= MOST; i++) {
		atomic_store(&run->shared->takers[i].done, 0);
		petal_histogram_init(&run->shared->takers[i].samples);
	}
	orders->work = entry->work;
	orders->level = entry->level;
	orders->takers = entry->takers;
	orders->has_slow = entry->has_slow;
	atomic_store(&orders->is_over, false);
	atomic_fetch_add(&orders->leg, 1);
	petal_doorbell_ring(&orders->bell, INT_MAX);
}

/* As many for each as it can do in the time of a leg. */
static uint64_t messages_of(const struct pullers *run,
			    const struct entry *entry)
{
	uint64_t each = run->options.leg_ns / work_ns[entry->work];

	return (each < EACH_MAX ? each : EACH_MAX) * entry->takers *
	       entry->times;
}

static int run_leg(struct pullers *run, struct entry *entry)
{
	struct orders *orders = &run->shared->orders;
	uint64_t messages = messages_of(run, entry), begin_ns, cpu_ns;
	int err = fill(run, messages,
		       run->options.bytes ? run->options.bytes : BYTES);

	if (err < 0)
		return err;
	cpu_ns = petal_nest_cpu_ns(&run->nest, 0, run->nest.count);
	begin_ns = petal_clock_now_ns();
	give_orders(run, entry);
	err = await_done(run, entry, messages);
	atomic_store(&orders->is_over, true);
	if (err == 0)
		err = await_takers(run, atomic_load(&orders->leg));
	if (err < 0)
		return err;
	add_up(run, entry, begin_ns);
	entry->cpu_ns +=
		petal_nest_cpu_ns(&run->nest, 0, run->nest.count) - cpu_ns;
	return 0;
}

/* Rows. */

static double p99_of(const struct entry *entry)
{
	return (double)petal_histogram_quantile(&entry->samples,
						PETAL_HISTOGRAM_P99);
}

/* @first: of the same question */
static void describe(const struct entry *entry, const struct entry *first,
		     char *words, size_t size)
{
	double times = entry->rate / first->rate;

	if (entry->has_slow)
		snprintf(
			words, size,
			"beside a consumer that needs 1 s for a message: rate x "
			"%.2f, p99 x %.2f, against the row without it; it "
			"took %" PRIu64 ", and held %u at a time",
			times, p99_of(entry) / p99_of(first), entry->slow_done,
			entry->held);
	else
		snprintf(words, size,
			 "%.2f times the rate with %u consumers; in a leg each "
			 "took %" PRIu64 " to %" PRIu64 " messages",
			 times, first->takers, entry->least, entry->most);
}

static int print_entry(struct pullers *run, const struct entry *entry,
		       const struct entry *first)
{
	struct petal_row row;
	char words[256];

	describe(entry, first, words, sizeof(words));
	petal_row_init(&row, "pullers");
	row.question = entry->question;
	row.impl = "petal-ring";
	row.level = petal_level_name(entry->level);
	row.note = words;
	row.bytes = run->options.bytes ? run->options.bytes : BYTES;
	row.consumers = entry->takers;
	row.rounds = run->options.rounds;
	row.msgs_per_s = entry->rate;
	row.cpu_ns_per_msg = (double)entry->cpu_ns /
			     (double)(entry->messages + entry->slow_done);
	petal_row_take(&row, &entry->samples);
	petal_scaling_add(&run->scaling, &row, false);
	return petal_row_print(&run->sink, &row);
}

static int print_all(struct pullers *run)
{
	const struct entry *first = run->entries;
	int err = 0;

	for (unsigned i = 0; i < run->count && err == 0; i++) {
		struct entry *entry = &run->entries[i];

		entry->rate = petal_median(entry->rates, entry->rounds);
		if (strcmp(entry->question, first->question) != 0)
			first = entry;
		err = print_entry(run, entry, first);
	}
	return err < 0 ? err : petal_scaling_print(&run->scaling, &run->sink);
}

static struct entry *add_entry(struct pullers *run, const char *work,
			       enum petal_level level, unsigned takers)
{
	struct entry *entry = &run->entries[run->count];

	*entry = (struct entry){ .work = SLEEP,
				 .level = level,
				 .takers = takers,
				 .times = 1,
				 .least = UINT64_MAX };
	snprintf(entry->question, sizeof(entry->question), "%s-%s", work,
		 petal_level_name(level));
	petal_histogram_init(&entry->samples);
	run->count += petal_options_want(run->options.only, entry->question);
	return entry;
}

static void list_entries(struct pullers *run)
{
	static const enum petal_level levels[] = { PETAL_LEVEL_LOCAL,
						   PETAL_LEVEL_MEM2 };
	static const unsigned takers[] = { 1, 2, 4, 8, 16, 32, MOST };

	for (unsigned i = 0; i < 2 * 2 * 7; i++) {
		bool is_busy = i < 2 * 7;

		add_entry(run, is_busy ? "busy" : "sleep", levels[i / 7 % 2],
			  takers[i % 7])
			->work = is_busy ? BUSY : SLEEP;
	}
	for (unsigned i = 0; i < 2; i++) {
		struct entry *entry =
			add_entry(run, "beside", PETAL_LEVEL_MEM2, BESIDE);

		entry->times = LONG;
		entry->has_slow = i == 1;
	}
}

static int run_all(struct pullers *run)
{
	int err = start(run);

	for (unsigned round = 0; round < run->options.rounds; round++) {
		for (unsigned i = 0; i < run->count && err == 0; i++)
			err = run_leg(run, &run->entries[i]);
	}
	return err == 0 ? print_all(run) : err;
}

int main(int argc, char **argv)
{
	static const struct petal_options_form form = {
		.bytes_max = BYTES_MAX,
		.bytes_help = "bytes of a message",
		.rounds = 5,
		.quick_rounds = 1,
		.stores = true,
	};
	struct pullers *run = &the_run;
	int err;

	petal_signals_reset();
	err = petal_options_parse(&form, argc, argv, &run->options);
	if (err != 0)
		return err > 0 ? 0 : 2;
	run->sink = (struct petal_row_sink){ stdout, run->options.json, false };
	list_entries(run);
	err = petal_row_machine_print(&run->sink);
	if (err == 0)
		err = run_all(run);
	if (err < 0 && !petal_nest_stopped())
		fprintf(stderr, "pullers: %s%s%s\n", run->words,
			*run->words ? ": " : "", petal_strerror(err));
	if (run->opened)
		petal_ring_close(&run->ring);
	if (run->attached)
		petal_node_detach(&run->node);
	petal_nest_close(&run->nest);
	return err < 0 ? 1 : 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rule follows the arrivals, and not the queue's length, which is zero as soon as enough
 * workers run. Price: about the square root of the busy workers are idle.
 */
#include "actors/scaler.h"

#include <errno.h>

#include "actors/queue.h"
#include "shm/clock.h"
#include "shm/invariant.h"

enum {
	/* Number of samples in the mean rate of arrivals. */
	RATE_SAMPLES = 16,
	/* From this number of messages on, old ones lose weight. */
	COST_MESSAGES = 256,
};

int petal_scaler_init(struct petal_scaler *scaler,
		      const struct petal_scaler_options *options)
{
	struct petal_scaler_options o = *options;

	if (o.period_ns == 0)
		o.period_ns = PETAL_S(1);
	if (o.period_ns < PETAL_MS(1) || o.period_ns > UINT64_MAX / 10)
		return -EINVAL;
	if (o.drain_ns == 0)
		o.drain_ns = 10 * o.period_ns;
	if (o.drain_ns < o.period_ns || o.most < 1 ||
	    o.most > PETAL_SCALER_WORKERS_MAX || o.least > o.most)
		return -EINVAL;
	*scaler = (struct petal_scaler){ .options = o };
	return 0;
}

static uint64_t lesser(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static double greater(double a, double b)
{
	return a > b ? a : b;
}

/*
 * Number of busy workers. A worker may hold more than one message until it
 * acknowledges them.
 */
static uint32_t busy(const struct petal_scaler_sample *sample)
{
	return (uint32_t)lesser(sample->leased, sample->workers);
}

static double cost_ns(const struct petal_scaler *scaler)
{
	return scaler->busy_ns / greater(scaler->done, 1);
}

/*
 * The least number of workers that exceeds @load by @roots times its square
 * root.
 */
static uint32_t staff(const struct petal_scaler *scaler, double load,
		      double roots)
{
	uint32_t n = scaler->options.least;

	while (n < scaler->options.most &&
	       (n < load || (n - load) * (n - load) < roots * roots * load))
		n++;
	return n;
}

/*
 * Whether a count differs from the expected one by more than chance (3 standard
 * deviations), and by more than this part of it.
 */
static bool is_new(double count, double due, double part)
{
	double off = count - due;

	return off * off > 9 * (due + 1) + part * part * due * due;
}

static void learn_rate(struct petal_scaler *scaler, double came, double span_ns)
{
	if (is_new(came, scaler->rate * span_ns, 0.1))
		scaler->rate_samples = 0;
	if (scaler->rate_samples < RATE_SAMPLES)
		scaler->rate_samples++;
	scaler->rate += (came / span_ns - scaler->rate) / scaler->rate_samples;
}

static void learn_cost(struct petal_scaler *scaler,
		       const struct petal_scaler_sample *sample, double done,
		       double span_ns)
{
	double before = busy(&scaler->last), now = busy(sample);
	double busy_ns = (before + now) / 2 * span_ns;

	/* Only while messages wait are the busy workers busy all the time. */
	if (scaler->last.ready > 0 && sample->ready > 0 && scaler->done > 0) {
		/*
		 * Nobody knows when the new workers took their first message.
		 */
		if (now > before)
			return;
		if (is_new(done, busy_ns / greater(cost_ns(scaler), 1), 0.5))
			scaler->busy_ns = scaler->done = 0;
	}
	if (scaler->done >= COST_MESSAGES) {
		scaler->busy_ns -= scaler->busy_ns / 16;
		scaler->done -= scaler->done / 16;
	}
	scaler->busy_ns += busy_ns;
	scaler->done += done;
}

static void learn(struct petal_scaler *scaler, uint64_t now_ns,
		  const struct petal_scaler_sample *sample)
{
	const struct petal_scaler_sample *last = &scaler->last;
	uint64_t span_ns = now_ns - scaler->last_ns;
	double done, came;

	/*
	 * Another primary may have begun to count. Or the numbers are damaged,
	 * because no message is done in less than 1 ns.
	 */
	if (sample->done < last->done || sample->done - last->done > span_ns)
		return;
	done = (double)(sample->done - last->done);
	came = done + (double)(sample->ready + sample->leased) -
	       (double)(last->ready + last->leased);
	learn_rate(scaler, greater(came, 0), (double)span_ns);
	learn_cost(scaler, sample, done, (double)span_ns);
}

/* The demand of one sample, in workers. */
struct demand {
	double load;  /* needed for what arrives */
	double share; /* needed for each message that waits; at most 1 */
	bool idle;
};

static struct demand look(const struct petal_scaler *scaler, uint64_t now_ns,
			  const struct petal_scaler_sample *sample)
{
	double cost = cost_ns(scaler), drain = (double)scaler->options.drain_ns;
	struct demand demand = {
		.share = cost < drain ? cost / drain : 1,
		.idle = now_ns - scaler->seen_ns >= scaler->options.drain_ns,
	};

	if (!demand.idle)
		demand.load = greater(scaler->rate * cost,
				      demand.share * busy(sample));
	return demand;
}

/*
 * Whether the queue seems to be full. Then it holds its senders back, and their
 * real rate is unknown. As many messages arrive as are done. So the backlog
 * changes by less than a quarter of what was planned.
 */
static bool is_stuck(const struct petal_scaler *scaler, uint64_t now_ns,
		     const struct petal_scaler_sample *sample)
{
	double span_ns = (double)(now_ns - scaler->last_ns);
	double ready = (double)sample->ready;
	double off = ready - (double)scaler->last.ready;
	double fall = ready * span_ns / (double)scaler->options.drain_ns / 4;

	return ready > 4.0 * scaler->workers && off <= fall && -off <= fall;
}

static uint32_t more(const struct petal_scaler *scaler, uint64_t now_ns,
		     const struct petal_scaler_sample *sample,
		     const struct demand *demand)
{
	double here = (double)(sample->ready + sample->leased);
	double need = demand->load + demand->share * (double)sample->ready;
	bool starting = busy(sample) < scaler->workers &&
			now_ns - scaler->raised_ns < scaler->options.drain_ns;
	uint32_t wanted, useful;

	if (is_stuck(scaler, now_ns, sample))
		need = greater(need, 2.0 * scaler->workers);
	if (sample->ready == 0 || starting || need <= scaler->workers * 1.125)
		return scaler->workers;
	wanted = staff(scaler, need, 1 + demand->share);
	/*
	 * A few long messages at once look like a high rate, so do not exceed
	 * what they can use.
	 */
	useful = staff(scaler, here, 1);
	wanted = wanted < useful ? wanted : useful;
	return wanted > scaler->workers ? wanted : scaler->workers;
}

static uint32_t fewer(const struct petal_scaler *scaler,
		      const struct petal_scaler_sample *sample,
		      const struct demand *demand)
{
	double backlog_ns = (double)sample->ready * cost_ns(scaler);
	double period_ns = (double)scaler->options.period_ns;
	uint32_t wanted = staff(scaler, demand->load, 1 + demand->share);

	if (backlog_ns > scaler->workers * period_ns ||
	    scaler->workers <= staff(scaler, demand->load, 3 + demand->share))
		return scaler->workers;
	if (wanted < busy(sample))
		wanted = (uint32_t)lesser(busy(sample), scaler->workers);
	return wanted == 0 && !demand->idle ? 1 : wanted;
}

/*
 * Changes the number of workers only if two samples in a row ask for it. A
 * single one may show chance, or half of a change.
 */
static void decide(struct petal_scaler *scaler, uint64_t now_ns,
		   const struct petal_scaler_sample *sample)
{
	struct demand demand = look(scaler, now_ns, sample);
	uint32_t workers = more(scaler, now_ns, sample, &demand);
	double patience_ns = demand.share * (double)scaler->options.drain_ns;
	int wish;

	if (workers == scaler->workers)
		workers = fewer(scaler, sample, &demand);
	wish = (workers > scaler->workers) - (workers < scaler->workers);
	if (wish != scaler->wish) {
		scaler->wish = wish;
		scaler->wish_ns = now_ns;
		return;
	}
	/*
	 * Long messages come seldom. So before you remove workers, wait for as
	 * long as one message takes.
	 */
	if (wish < 0 && (double)(now_ns - scaler->wish_ns) < patience_ns)
		return;
	if (wish > 0)
		scaler->raised_ns = now_ns;
	scaler->wish = 0;
	scaler->workers = workers;
}

static void begin(struct petal_scaler *scaler, uint64_t now_ns,
		  const struct petal_scaler_sample *sample)
{
	const struct petal_scaler_options *options = &scaler->options;

	scaler->workers = options->least;
	if (sample->workers > options->least)
		scaler->workers =
			(uint32_t)lesser(sample->workers, options->most);
	scaler->last = *sample;
	scaler->last_ns = now_ns;
	scaler->raised_ns = now_ns;
	scaler->seen_ns = now_ns;
	scaler->begun = true;
}

/* Starts the first worker. The next sample shows how many more are needed. */
static void wake(struct petal_scaler *scaler)
{
	scaler->workers = 1;
	scaler->wish = 1;
	scaler->rate_samples = 0;
}

uint32_t petal_scaler_step(struct petal_scaler *scaler, uint64_t now_ns,
			   const struct petal_scaler_sample *sample)
{
	struct petal_scaler_sample now = *sample;

	now.ready = lesser(now.ready, PETAL_QUEUE_SLOTS_MAX);
	now.leased = lesser(now.leased, PETAL_QUEUE_SLOTS_MAX);
	if (!scaler->begun)
		begin(scaler, now_ns, &now);
	if (now.ready + now.leased > 0 || now.done != scaler->last.done)
		scaler->seen_ns = now_ns;
	if (scaler->workers == 0 && now.ready > 0) {
		wake(scaler);
	} else if (now_ns - scaler->last_ns < scaler->options.period_ns / 2) {
		return scaler->workers;
	} else {
		learn(scaler, now_ns, &now);
		decide(scaler, now_ns, &now);
	}
	PETAL_INVARIANT("scaler.between_least_and_most",
			scaler->workers >= scaler->options.least &&
				scaler->workers <= scaler->options.most);
	scaler->last = now;
	scaler->last_ns = now_ns;
	return scaler->workers;
}

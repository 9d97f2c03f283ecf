/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/predict/flow.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "actors/scaler.h"
#include "fabric/cli/pipeline/cycle.h"
#include "fabric/log/backpressure.h"
#include "shm/clock.h"
#include "shm/mix.h"
#include "topology/sim/kernel.h"

/* As in run_worker.c and crew.c of fabric/cli/pipeline/, and in actors/worker/worker.c. */
#define BATCH 32u
#define BATCH_NS PETAL_MS(5)
#define SCALE_NS PETAL_MS(500)
#define TURN_EACH 8u

#define Z99 2.3263478740408408 /* the p99 of the standard normal distribution */
#define LONGEST_NS 1e18
#define CHUNK 1024u
#define OUTSIDE PETAL_LOG_QUEUES_MAX /* as the queue of a job */
#define JITTER 0.2

/* Medians that were measured on one machine, for a put at each level. */
static const uint64_t commit_ns[PETAL_LEVEL_COUNT] = {
	[PETAL_LEVEL_NONE] = 210,     [PETAL_LEVEL_LOCAL] = 77100,
	[PETAL_LEVEL_MEM2] = 130000,  [PETAL_LEVEL_MEM3] = 174000,
	[PETAL_LEVEL_DISK2] = 425000, [PETAL_LEVEL_DISK3] = 474000,
};

/* A job has the same type, and uses only ready_ns, pending and the two flags. */
struct message {
	struct message *next, *job;
	uint64_t ready_ns, lapse_ns, taken_ns;
	uint32_t pending; /* messages of a job that have not ended */
	uint32_t key;     /* 0: none */
	uint16_t queue, tries;
	bool has_dead, has_expired;
};

struct list {
	struct message *first, *last;
};

struct chunk {
	struct chunk *next;
	struct message messages[CHUNK];
};

struct queue {
	struct list ready;
	/* For each key: whether a message has its turn, and those behind it. */
	struct turn {
		struct list behind;
		bool is_taken;
	} *turns;
	uint64_t ready_count, leased, done, bytes;
	double due_ns; /* of the next job */
	unsigned step;
	bool is_due; /* that time has come */
	uint8_t takers[CLI_PLAN_WORKERS_MAX];
	unsigned taker_count, next_taker;
	uint32_t followers; /* a bit for each queue */
};

struct process {
	struct crew *crew;
	uint64_t life; /* events of an earlier life are void */
	bool is_busy, fails, is_late;
	struct message *message; /* in work */
	struct list batch;
	unsigned batch_count;
	uint64_t batch_end_ns, begun_ns, wait_ns;
	double cpu_end_ns;    /* on the clock of its host */
	struct process *next; /* among those that compute */
};

struct crew {
	const struct petal_pipeline_worker *its;
	const struct cli_model_worker *model;
	struct cli_flow_worker *out;
	struct host *host;
	struct process *processes;
	struct petal_scaler scaler;
	unsigned count, batch_max, takes;
	bool is_kept, is_once, closes_cycle;
	uint64_t commit_ns, back_ns, trips;
	uint8_t hits[CLI_MODEL_FAULTS_MAX];
};

struct host {
	const struct cli_model_host *model;
	struct cli_flow_level *out;
	struct process *first; /* ends first */
	unsigned computing;
	double clock_ns; /* CPU time that each computing process has got */
	uint64_t since_ns, life;
};

struct run {
	const struct cli_model *model;
	const struct cli_pipeline *pipeline;
	struct cli_flow_options options;
	struct cli_flow *out;
	struct petal_kernel *kernel;
	unsigned fault_count;
	uint64_t now_ns, start_ns, back_ns, work;
	uint64_t used_bytes, delayed, window;
	int err;
	struct chunk *chunks;
	struct message *spare;
	struct queue queues[PETAL_LOG_QUEUES_MAX];
	struct crew crews[CLI_PLAN_WORKERS_MAX];
	struct host hosts[CLI_MODEL_HOSTS_MAX];
	struct process processes[CLI_PLAN_PROCESSES_MAX];
	/* The sums at the end of the last frame. */
	struct {
		double begun, ended, latency_ns;
		double depth[PETAL_LOG_QUEUES_MAX];
		double busy[CLI_PLAN_WORKERS_MAX], count[CLI_PLAN_WORKERS_MAX];
	} seen;
};

/* ---- tools ---- */

static void move(const struct run *run, struct cli_flow_level *level, double by)
{
	level->area += level->now * (double)(run->now_ns - level->since_ns);
	if (run->now_ns > level->since_ns && level->now > level->most)
		level->most = level->now;
	level->since_ns = run->now_ns;
	level->now += by;
}

static void note(struct cli_flow_times *times, uint64_t ns)
{
	times->count++;
	times->sum_ns += (double)ns;
	times->buckets[ns == 0 ? 0
			       : lround(log2((double)ns) *
					CLI_FLOW_PER_OCTAVE)]++;
}

double cli_flow_percentile_ns(const struct cli_flow_times *times, double share)
{
	double left = share * (double)times->count;
	unsigned i = 0;

	while ((left -= times->buckets[i]) > 0)
		i++;
	return i == 0 ? 0 : exp2((double)i / CLI_FLOW_PER_OCTAVE);
}

/* Above 0, and below 1. */
static double chance(const struct run *run)
{
	return ((double)(petal_kernel_random(run->kernel, 0) >> 12) + 0.5) *
	       0x1p-52;
}

static double draw_ns(const struct run *run, const struct cli_model_time *time)
{
	double normal;

	switch (time->shape) {
	case CLI_MODEL_UNIFORM:
		return time->a_ns + (time->b_ns - time->a_ns) * chance(run);
	case CLI_MODEL_EXPONENTIAL:
		return -time->a_ns * log(chance(run));
	case CLI_MODEL_LOGNORMAL:
		/* The transform of Box and Muller. */
		normal = sqrt(-2 * log(chance(run)));
		normal *= cos(2 * M_PI * chance(run));
		return fmin(time->a_ns *
				    pow(time->b_ns / time->a_ns, normal / Z99),
			    LONGEST_NS);
	default:
		return 0;
	}
}

static void append(struct list *list, struct message *message)
{
	message->next = NULL;
	*(list->first == NULL ? &list->first : &list->last->next) = message;
	list->last = message;
}

static struct message *shift(struct list *list)
{
	struct message *message = list->first;

	if (message != NULL)
		list->first = message->next;
	return message;
}

static void drop(struct run *run, struct message *message)
{
	message->next = run->spare;
	run->spare = message;
}

/* Return: a copy of @like; or NULL, and the run ends after this step. */
static struct message *make(struct run *run, const struct message *like)
{
	struct message *message;

	if (run->spare == NULL) {
		struct chunk *chunk = malloc(sizeof(*chunk));

		if (chunk == NULL) {
			run->err = -ENOMEM;
			return NULL;
		}
		chunk->next = run->chunks;
		run->chunks = chunk;
		for (unsigned i = 0; i < CHUNK; i++)
			drop(run, &chunk->messages[i]);
	}
	message = run->spare;
	run->spare = message->next;
	*message = *like;
	run->work++;
	return message;
}

struct event {
	void (*call)(struct run *run, void *what);
	void *what;
	const uint64_t *life; /* NULL: the event cannot become void */
	uint64_t born_in;
};

static void happen(void *arg, const void *bytes, size_t length)
{
	const struct event *event = bytes;
	struct run *run = arg;

	(void)length;
	run->now_ns = petal_kernel_now_ns(run->kernel);
	if (event->life == NULL || *event->life == event->born_in)
		event->call(run, event->what);
}

static void after(struct run *run, uint64_t ns,
		  void (*call)(struct run *run, void *what), void *what,
		  const uint64_t *life)
{
	const struct event event = { call, what, life,
				     life == NULL ? 0 : *life };

	if (petal_kernel_after(run->kernel, ns, happen, run, &event,
			       sizeof(event)) < 0)
		run->err = -ENOMEM;
}

/* ---- queues ---- */

/* An old message goes to the front, because a queue hands out its oldest one. */
static void offer(struct run *run, struct message *message, bool is_old)
{
	struct queue *queue = &run->queues[message->queue];

	if (is_old && queue->ready.first != NULL) {
		message->next = queue->ready.first;
		queue->ready.first = message;
	} else {
		append(&queue->ready, message);
	}
	queue->ready_count++;
}

static void put_one(struct run *run, unsigned at, const struct message *like)
{
	uint64_t keys = run->model->queues[at].keys;
	uint64_t expires_ns = run->pipeline->queues[at].expires_ns;
	struct queue *queue = &run->queues[at];
	struct message *message;

	run->out->queues[at].put++;
	if (like->queue != OUTSIDE)
		run->out->results[like->queue][at]++;
	run->work++;
	if (queue->taker_count == 0 || (message = make(run, like)) == NULL)
		return;
	message->queue = (uint16_t)at;
	message->tries = 0;
	message->ready_ns = run->now_ns;
	if (expires_ns > 0 && run->options.kind == CLI_FLOW_STORY &&
	    run->now_ns + expires_ns < message->lapse_ns)
		message->lapse_ns = run->now_ns + expires_ns;
	message->job->pending++;
	run->used_bytes += queue->bytes;
	move(run, &run->out->queues[at].depth, 1);
	message->key =
		keys == 0
			? 0
			: 1 + (uint32_t)petal_kernel_random(run->kernel, keys);
	if (keys > 0 && queue->turns[message->key].is_taken) {
		append(&queue->turns[message->key].behind, message);
		return;
	}
	if (keys > 0)
		queue->turns[message->key].is_taken = true;
	offer(run, message, false);
}

static void put(struct run *run, unsigned at, const struct message *like)
{
	put_one(run, at, like);
	for (uint32_t bits = run->queues[at].followers; bits != 0;
	     bits &= bits - 1)
		put_one(run, (unsigned)__builtin_ctz(bits), like);
}

static void note_held(struct run *run, const struct message *message)
{
	run->out->queues[message->queue].held_ns +=
		(double)(run->now_ns - message->taken_ns);
}

static void end(struct run *run, struct message *message)
{
	struct queue *queue = &run->queues[message->queue];
	struct message *job = message->job;

	queue->done++;
	run->out->causes[message->queue]++;
	run->out->queues[message->queue].ended++;
	note_held(run, message);
	run->used_bytes -= queue->bytes;
	if (message->key != 0) {
		struct turn *turn = &queue->turns[message->key];

		turn->is_taken = turn->behind.first != NULL;
		if (turn->is_taken)
			offer(run, shift(&turn->behind), true);
	}
	drop(run, message);
	if (--job->pending > 0)
		return;
	run->out->ended++;
	run->out->dead_jobs += job->has_dead;
	run->out->expired_jobs += job->has_expired && !job->has_dead;
	move(run, &run->out->jobs, -1);
	note(&run->out->latencies, run->now_ns - job->ready_ns);
	drop(run, job);
}

static void come_back(struct run *run, void *what)
{
	struct message *message = what;

	run->delayed--;
	note_held(run, message);
	message->ready_ns = run->now_ns;
	move(run, &run->out->queues[message->queue].depth, 1);
	offer(run, message, true);
}

static void give_back(struct run *run, struct message *message, uint64_t ns)
{
	run->queues[message->queue].leased--;
	run->delayed++;
	after(run, ns, come_back, message, NULL);
}

static void give_up(struct run *run, struct crew *crew, struct message *message,
		    enum cli_flow_cause cause)
{
	crew->out->dead[cause]++;
	message->job->has_dead = true;
	run->queues[message->queue].leased--;
	run->out->dead++;
	end(run, message);
}

/* ---- producers ---- */

static void be_due(struct run *run, void *what)
{
	(void)run;
	((struct queue *)what)->is_due = true;
}

/* Finds the time of the next job: the rates until then add up to one gap. */
static void plan_job(struct run *run, unsigned at)
{
	const struct cli_model_queue *model = &run->model->queues[at];
	double gap = model->is_even ? 1e9 : -1e9 * log(chance(run));
	struct queue *queue = &run->queues[at];
	bool is_story = run->options.kind == CLI_FLOW_STORY;
	double rate =
		is_story ? model->steps[queue->step].rate
			 : cli_model_rate(run->model, at) * run->options.factor;

	while (is_story && queue->step + 1 < model->step_count) {
		double end_ns = (double)model->steps[queue->step + 1].from_ns;

		if (rate * (end_ns - queue->due_ns) >= gap)
			break;
		gap -= rate * (end_ns - queue->due_ns);
		queue->due_ns = end_ns;
		rate = model->steps[++queue->step].rate;
	}
	queue->due_ns = rate == 0 ? INFINITY : queue->due_ns + gap / rate;
	queue->is_due = queue->due_ns <= (double)run->now_ns;
	if (!queue->is_due && queue->due_ns < LONGEST_NS &&
	    run->options.kind != CLI_FLOW_SATURATED)
		after(run, (uint64_t)ceil(queue->due_ns) - run->now_ns, be_due,
		      queue, NULL);
}

/* Return: the queue whose job is next, if that job may begin now; otherwise -1. */
static int next_job(struct run *run)
{
	bool is_saturated = run->options.kind == CLI_FLOW_SATURATED;
	bool is_full = run->used_bytes >=
		       petal_room_stale_bytes(run->model->plan.memory_bytes);
	int at = -1;

	for (int i = 0; i < (int)run->pipeline->queue_count; i++) {
		if ((run->queues[i].is_due || is_saturated) &&
		    (at < 0 || run->queues[i].due_ns < run->queues[at].due_ns))
			at = i;
	}
	move(run, &run->out->full, (is_full && at >= 0) - run->out->full.now);
	if (is_saturated &&
	    run->out->jobs.now >= (double)(run->window + run->delayed))
		return -1;
	return is_full || run->now_ns < run->back_ns ? -1 : at;
}

static void produce(struct run *run)
{
	int at;

	while (run->work < run->options.work && (at = next_job(run)) >= 0) {
		struct message like = {
			.ready_ns = (uint64_t)fmin(ceil(run->queues[at].due_ns),
						   LONGEST_NS),
			.lapse_ns = PETAL_CLOCK_NEVER,
			.queue = OUTSIDE,
		};

		if (like.ready_ns > run->now_ns)
			like.ready_ns = run->now_ns;
		like.job = make(run, &like);
		if (like.job == NULL)
			return;
		run->out->begun++;
		move(run, &run->out->jobs, 1);
		put(run, (unsigned)at, &like);
		plan_job(run, (unsigned)at);
	}
}

/* ---- CPUs ---- */

static double speed_of(const struct host *host)
{
	return host->computing <= host->model->cpus
		       ? 1
		       : (double)host->model->cpus / host->computing;
}

static void computed(struct run *run, void *what);

/* Adds a process that needs @cpu_ns, or removes it. */
static void share_cpus(struct run *run, struct process *process, bool is_new,
		       double cpu_ns)
{
	struct host *host = process->crew->host;
	struct process **at = &host->first;
	uint64_t steps = 0;

	host->clock_ns +=
		speed_of(host) * (double)(run->now_ns - host->since_ns);
	host->since_ns = run->now_ns;
	if (is_new)
		process->cpu_end_ns = host->clock_ns + cpu_ns;
	for (; *at != NULL && *at != process &&
	       (*at)->cpu_end_ns <= process->cpu_end_ns;
	     steps++)
		at = &(*at)->next;
	run->work += steps / 32;
	if (is_new) {
		process->next = *at;
		*at = process;
		host->computing++;
	} else if (*at == process) {
		*at = process->next;
		host->computing--;
	}
	move(run, host->out, speed_of(host) * host->computing - host->out->now);
	host->life++;
	if (host->first != NULL)
		after(run,
		      (uint64_t)(fmax(host->first->cpu_end_ns - host->clock_ns,
				      0) /
				 speed_of(host)),
		      computed, host, &host->life);
}

/* ---- processes ---- */

/* The time of a message to the primary, and of its answer. */
static uint64_t trip_ns(const struct run *run, struct crew *crew)
{
	struct petal_fault_effect effect = { 0 };
	uint64_t way = 2 * (uint64_t)(crew - run->crews);

	crew->trips++;
	for (unsigned i = 0; i < run->fault_count; i++) {
		const struct petal_fault *fault = &run->model->faults[i];

		for (unsigned back = 0; back < 2; back++) {
			if ((crew->hits[i] & CLI_MODEL_SENDS_LATE << back) !=
				    0 &&
			    petal_fault_is_on(fault, run->now_ns))
				petal_fault_pick(fault, run->options.seed,
						 petal_mix(way + back),
						 crew->trips, &effect);
		}
	}
	return 2 * crew->host->model->delay_ns + effect.delay_ns;
}

/* The time from which the crew reaches the primary again. */
static uint64_t back_ns(const struct run *run, const struct crew *crew)
{
	return crew->back_ns > run->back_ns ? crew->back_ns : run->back_ns;
}

/* In a full ring, the workers that are further down go first. See fabric/log/backpressure.h. */
static bool may_take(const struct run *run, const struct crew *crew)
{
	uint64_t memory_bytes = run->model->plan.memory_bytes;

	if (run->now_ns < back_ns(run, crew))
		return false;
	if (crew->closes_cycle)
		return !cli_cycle_pauses(run->used_bytes, memory_bytes);
	for (unsigned i = 0; i < crew->its->output_count &&
			     run->used_bytes > memory_bytes / 64 * 26;
	     i++) {
		if (run->queues[crew->its->outputs[i] - 1].ready_count > 0)
			return false;
	}
	return true;
}

/* Whether queue @i goes before the more urgent ones. The later queues take turns at that. */
static bool has_turn(uint64_t takes, unsigned i, unsigned others)
{
	return takes % TURN_EACH == 0 &&
	       i <= others - takes / TURN_EACH % others;
}

static struct queue *choose_input(struct run *run, struct crew *crew)
{
	const struct petal_pipeline_worker *its = crew->its;
	struct queue *chosen = NULL;
	uint32_t shares = 0;

	for (unsigned i = 0; i < its->input_count; i++) {
		struct queue *queue = &run->queues[its->inputs[i] - 1];

		if (queue->ready_count == 0)
			continue;
		shares += its->input_shares[i];
		if (chosen == NULL ||
		    (shares == 0
			     ? has_turn(crew->takes, i, its->input_count - 1)
			     : petal_kernel_random(run->kernel, shares) <
				       its->input_shares[i]))
			chosen = queue;
	}
	return chosen;
}

static struct message *take(struct run *run, struct crew *crew)
{
	struct queue *queue;

	while (may_take(run, crew) &&
	       (queue = choose_input(run, crew)) != NULL) {
		struct message *message = shift(&queue->ready);
		struct cli_flow_queue *out = &run->out->queues[message->queue];

		queue->ready_count--;
		move(run, &out->depth, -1);
		message->taken_ns = run->now_ns;
		if (run->now_ns < message->lapse_ns) {
			note(&out->waits, run->now_ns - message->ready_ns);
			crew->out->takes[message->queue]++;
			queue->leased++;
			crew->takes++;
			return message;
		}
		run->out->expired++;
		message->job->has_expired = true;
		end(run, message);
	}
	return NULL;
}

static void set_busy(struct run *run, struct process *process, bool is_busy)
{
	move(run, &process->crew->out->busy, is_busy - process->is_busy);
	process->is_busy = is_busy;
}

static void put_results(struct run *run, const struct crew *crew,
			const struct message *message)
{
	const struct petal_pipeline_worker *its = crew->its;
	uint32_t shares = 0, chosen = 0;

	for (unsigned i = 0; i < its->output_count; i++) {
		unsigned count = its->is_route
					 ? 0
					 : (unsigned)(crew->model->results[i] +
						      chance(run));

		while (count-- > 0)
			put(run, its->outputs[i] - 1, message);
		shares += its->shares[i];
		if (its->shares[i] > 0 &&
		    petal_kernel_random(run->kernel, shares) < its->shares[i])
			chosen = its->outputs[i];
	}
	if (chosen != 0)
		put(run, chosen - 1, message);
}

static void forward(struct run *run, void *what)
{
	struct process *process = what;
	struct crew *crew = process->crew;
	struct message *message;

	if (run->now_ns < back_ns(run, crew))
		return;
	while ((message = shift(&process->batch)) != NULL) {
		run->queues[message->queue].leased--;
		crew->out->done++;
		put_results(run, crew, message);
		end(run, message);
	}
	process->batch_count = 0;
}

static void committed(struct run *run, void *what)
{
	struct process *process = what;
	uint64_t until_ns = back_ns(run, process->crew);

	forward(run, process);
	if (run->now_ns < until_ns)
		after(run, until_ns - run->now_ns, committed, process,
		      &process->life);
	else
		set_busy(run, process, false);
}

static bool begin(struct run *run, struct process *process);

static void worked(struct run *run, void *what)
{
	struct process *process = what;
	struct message *message = process->message;
	struct crew *crew = process->crew;

	process->message = NULL;
	if (!process->fails) {
		append(&process->batch, message);
		process->batch_count++;
	} else if (++message->tries < crew->its->tries) {
		give_back(run, message, crew->its->retry_ns);
	} else {
		give_up(run, crew, message,
			process->is_late ? CLI_FLOW_TIMEOUT : CLI_FLOW_FAILS);
	}
	if (process->batch_count > 0 &&
	    process->batch_count < crew->batch_max &&
	    run->now_ns < process->batch_end_ns && begin(run, process))
		return;
	after(run,
	      trip_ns(run, crew) +
		      (process->batch_count > 0 ? crew->commit_ns : 1),
	      committed, process, &process->life);
}

/* The rest of a try, which the timeout may end. */
static void await(struct run *run, struct process *process, uint64_t wait_ns)
{
	uint64_t end_ns = process->begun_ns + process->crew->its->timeout_ns;

	process->is_late = run->now_ns + wait_ns >= end_ns;
	if (process->is_late) {
		process->fails = true;
		wait_ns = end_ns > run->now_ns ? end_ns - run->now_ns : 0;
	}
	after(run, wait_ns, worked, process, &process->life);
}

static void computed(struct run *run, void *what)
{
	struct process *process = ((struct host *)what)->first;

	share_cpus(run, process, false, 0);
	await(run, process, process->wait_ns);
}

static bool begin(struct run *run, struct process *process)
{
	struct crew *crew = process->crew;
	uint64_t before_ns;
	double cpu_ns;

	process->message = take(run, crew);
	if (process->message == NULL)
		return false;
	set_busy(run, process, true);
	/* With at-most-once, the acknowledgement comes before the work. */
	before_ns = trip_ns(run, crew) +
		    (crew->is_once ? trip_ns(run, crew) + crew->commit_ns : 0);
	/* Processes with fixed times would stay in step for ever, and all want a CPU at once. */
	if (run->now_ns == 0 && run->options.kind == CLI_FLOW_SATURATED)
		before_ns += (uint64_t)(chance(run) *
					draw_ns(run, &crew->model->wait));
	process->begun_ns = run->now_ns + before_ns;
	if (process->batch_count == 0)
		process->batch_end_ns = process->begun_ns + BATCH_NS;
	process->fails = chance(run) < crew->model->fails;
	process->wait_ns =
		before_ns + (uint64_t)draw_ns(run, &crew->model->wait);
	cpu_ns = fmin(draw_ns(run, &crew->model->cpu),
		      (double)crew->its->timeout_ns);
	/*
	 * With a backlog, processes with fixed times keep their distances, or fall into step. The
	 * mean rate of shared CPUs depends only on the mean time, so noise removes that accident.
	 * The timeout moves with the noise.
	 */
	if (crew->host->model->cpus > 0 &&
	    (run->options.kind == CLI_FLOW_SATURATED ||
	     run->queues[process->message->queue].ready_count > 0)) {
		int64_t noise_ns =
			(int64_t)(cpu_ns * JITTER * (2 * chance(run) - 1));

		cpu_ns += (double)noise_ns;
		process->begun_ns += (uint64_t)noise_ns;
	}
	crew->out->cpu_ns += cpu_ns;
	/* A kept program works beside its worker, so a long message does not hold up the batch. */
	if (process->batch_count > 0 && crew->is_kept &&
	    process->wait_ns + (uint64_t)cpu_ns >
		    2 * before_ns + BATCH_NS + crew->commit_ns)
		after(run, 2 * before_ns + BATCH_NS + crew->commit_ns, forward,
		      process, &process->life);
	if (cpu_ns > 0 && crew->host->model->cpus > 0)
		share_cpus(run, process, true, cpu_ns);
	else
		await(run, process, process->wait_ns + (uint64_t)cpu_ns);
	return true;
}

static bool wake(struct run *run, struct crew *crew)
{
	for (unsigned i = 0;
	     i < crew->count && crew->out->busy.now < crew->its->most; i++) {
		run->work += i % 64 == 63;
		if (!crew->processes[i].is_busy)
			return begin(run, &crew->processes[i]);
	}
	return false;
}

/* After each event: jobs that are due begin, and idle processes take messages in turns. */
static void settle(struct run *run)
{
	produce(run);
	for (unsigned i = 0; i < run->pipeline->queue_count; i++) {
		struct queue *queue = &run->queues[i];
		unsigned vain = 0;

		while (queue->ready_count > 0 && vain < queue->taker_count) {
			unsigned at = queue->takers[queue->next_taker++ %
						    queue->taker_count];

			vain = wake(run, &run->crews[at]) ? 0 : vain + 1;
			run->work += vain % 16 == 15;
		}
	}
}

static void scale(struct run *run, void *what)
{
	struct crew *crew = what;
	struct petal_scaler_sample sample = { .workers = crew->count };

	for (unsigned i = 0; i < crew->its->input_count; i++) {
		uint32_t at = crew->its->inputs[i] - 1;
		const struct queue *queue = &run->queues[at];

		sample.ready += (uint64_t)fmin((double)queue->ready_count,
					       run->pipeline->queues[at].slots);
		sample.leased += queue->leased;
		sample.done += queue->done;
	}
	if (run->now_ns >= back_ns(run, crew))
		crew->count =
			petal_scaler_step(&crew->scaler, run->now_ns, &sample);
	move(run, &crew->out->count, crew->count - crew->out->count.now);
	after(run, SCALE_NS, scale, crew, NULL);
}

/* ---- faults ---- */

static void do_nothing(struct run *run, void *what)
{
	(void)run;
	(void)what;
}

/* The primary learns of a silent process when it is back, or when the lease ends. */
static void interrupt(struct run *run, struct process *process, unsigned hits)
{
	struct crew *crew = process->crew;
	struct message *message = process->message != NULL
					  ? process->message
					  : process->batch.first;
	uint64_t end_ns;

	if (message == NULL)
		return;
	end_ns = message->taken_ns +
		 run->pipeline->queues[message->queue].lease_ns;
	if (crew->back_ns < end_ns && (hits & CLI_MODEL_CRASHES) == 0)
		return;
	if (crew->back_ns < end_ns)
		end_ns = crew->back_ns;
	if (end_ns < run->now_ns || (hits & CLI_MODEL_SILENT) == 0)
		end_ns = run->now_ns;
	if (process->message != NULL)
		append(&process->batch, process->message);
	while ((message = shift(&process->batch)) != NULL) {
		if (crew->is_once)
			give_up(run, crew, message, CLI_FLOW_CRASH);
		else
			give_back(run, message, end_ns - run->now_ns);
	}
	share_cpus(run, process, false, 0);
	set_busy(run, process, false);
	*process = (struct process){ .crew = crew, .life = process->life + 1 };
}

static void strike(struct run *run, void *what)
{
	const struct petal_fault *fault = what;
	uint64_t end_ns = petal_clock_after_ns(run->now_ns, fault->for_ns);

	after(run, fault->for_ns, do_nothing, NULL, NULL);
	if (cli_model_is_failover(fault) && end_ns > run->back_ns)
		run->back_ns = end_ns;
	for (unsigned i = 0; i < run->pipeline->worker_count; i++) {
		struct crew *crew = &run->crews[i];
		unsigned hits = crew->hits[fault - run->model->faults];

		if ((hits & (CLI_MODEL_CRASHES | CLI_MODEL_SILENT)) == 0)
			continue;
		if (end_ns > crew->back_ns)
			crew->back_ns = end_ns;
		for (unsigned j = 0; j < crew->its->most; j++)
			interrupt(run, &crew->processes[j], hits);
	}
}

/* ---- the run ---- */

/* The growth of a sum since the last frame. */
static double growth(double sum, double *seen)
{
	double more = sum - *seen;

	*seen = sum;
	return more;
}

static float frame_mean(const struct run *run, struct cli_flow_level *level,
			double *seen)
{
	move(run, level, 0);
	return (float)(growth(level->area, seen) / (double)run->out->frame_ns);
}

static void end_frame(struct run *run, void *what)
{
	struct cli_flow *out = what;
	unsigned n = out->frame_count++;
	double seconds = (double)out->frame_ns / 1e9;
	double ended = growth((double)out->ended, &run->seen.ended);

	out->begins[n] =
		(float)(growth((double)out->begun, &run->seen.begun) / seconds);
	out->ends[n] = (float)(ended / seconds);
	out->latencies_ns[n] =
		(float)(growth(out->latencies.sum_ns, &run->seen.latency_ns) /
			fmax(ended, 1));
	for (unsigned i = 0; i < run->pipeline->queue_count; i++)
		out->queues[i].depths[n] = frame_mean(
			run, &out->queues[i].depth, &run->seen.depth[i]);
	for (unsigned i = 0; i < run->pipeline->worker_count; i++) {
		struct cli_flow_worker *worker = &out->workers[i];

		worker->busies[n] =
			frame_mean(run, &worker->busy, &run->seen.busy[i]);
		worker->counts[n] =
			frame_mean(run, &worker->count, &run->seen.count[i]);
	}
	if (out->frame_count < CLI_FLOW_FRAMES)
		after(run, out->frame_ns, end_frame, out, NULL);
}

static void close_level(const struct run *run, struct cli_flow_level *level,
			bool forgets)
{
	move(run, level, 0);
	if (forgets)
		level->area = level->most = 0;
}

/* Brings all levels up to now. With @forgets, the figures begin anew. */
static void close_books(struct run *run, bool forgets)
{
	struct cli_flow *out = run->out;

	out->span_ns = run->now_ns - run->start_ns;
	close_level(run, &out->jobs, forgets);
	close_level(run, &out->full, forgets);
	for (unsigned i = 0; i < run->model->host_count; i++)
		close_level(run, &out->cpus[i], forgets);
	for (unsigned i = 0; i < run->pipeline->queue_count; i++) {
		struct cli_flow_queue *queue = &out->queues[i];

		close_level(run, &queue->depth, forgets);
		if (forgets)
			*queue =
				(struct cli_flow_queue){ .depth =
								 queue->depth };
	}
	for (unsigned i = 0; i < run->pipeline->worker_count; i++) {
		struct cli_flow_worker *worker = &out->workers[i];

		close_level(run, &worker->busy, forgets);
		close_level(run, &worker->count, forgets);
		if (forgets)
			*worker = (struct cli_flow_worker){
				.busy = worker->busy, .count = worker->count
			};
	}
	if (!forgets)
		return;
	run->start_ns = run->now_ns;
	out->begun = out->ended = out->dead = out->expired = 0;
	out->dead_jobs = out->expired_jobs = 0;
	memset(&out->latencies, 0, sizeof(out->latencies));
}

static void open_crew(struct run *run, unsigned i, struct process *processes)
{
	const struct cli_model *model = run->model;
	const struct cli_plan_worker *program = &model->plan.workers[i];
	const struct petal_pipeline_worker *its = &run->pipeline->workers[i];
	const struct petal_scaler_options options = { its->least, its->most,
						      SCALE_NS, 0 };
	bool stays = program->command[0] == '\0' || program->kept;
	/* Such a worker keeps room for 256 results of its next message. */
	bool is_wide = its->output_count > 0 &&
		       (program->lines || program->object[0] != '\0');
	struct crew *crew = &run->crews[i];

	*crew = (struct crew){
		.its = its,
		.model = &model->workers[i],
		.out = &run->out->workers[i],
		.host = &run->hosts[model->workers[i].host],
		.processes = processes,
		.count = its->most,
		.batch_max = stays && !is_wide && !program->once ? BATCH : 1,
		.is_kept = stays && program->object[0] == '\0',
		.is_once = program->once,
		.closes_cycle = run->pipeline->cycles[i],
		.commit_ns = model->commit_ns != 0
				     ? model->commit_ns
				     : commit_ns[cli_plan_worker_level(
					       &model->plan, i)],
	};
	for (unsigned j = 0; j < its->most; j++)
		processes[j].crew = crew;
	for (unsigned j = 0; j < run->fault_count; j++)
		crew->hits[j] =
			(uint8_t)cli_model_hits(model, &model->faults[j], i);
	for (unsigned j = 0; j < run->pipeline->queue_count; j++) {
		struct queue *queue = &run->queues[j];

		if (cli_model_takes(model, i, j))
			queue->takers[queue->taker_count++] = (uint8_t)i;
	}
	/* Enough jobs to keep each process busy with full batches. */
	run->window += (uint64_t)its->most * (crew->batch_max + 8);
	if (run->options.kind == CLI_FLOW_STORY && its->least < its->most &&
	    petal_scaler_init(&crew->scaler, &options) == 0) {
		crew->count = its->least;
		after(run, 0, scale, crew, NULL);
	}
	crew->out->count.now = crew->count;
}

static void open_queue(struct run *run, unsigned i)
{
	const struct cli_model_queue *model = &run->model->queues[i];
	uint32_t follows = run->pipeline->queues[i].follows;
	struct queue *queue = &run->queues[i];

	queue->bytes = (model->bytes + 127) / 64 * 64;
	if (follows != 0)
		run->queues[follows - 1].followers |= UINT32_C(1) << i;
	queue->turns = calloc(model->keys + 1, sizeof(*queue->turns));
	if (queue->turns == NULL)
		run->err = -ENOMEM;
	plan_job(run, i);
}

static void play(struct run *run)
{
	const struct cli_model *model = run->model;
	bool is_story = run->options.kind == CLI_FLOW_STORY;
	uint64_t end_ns = is_story ? run->options.for_ns : (uint64_t)LONGEST_NS;
	struct process *processes = run->processes;
	bool is_warm = is_story;

	run->fault_count = is_story ? model->fault_count : 0;
	for (unsigned i = 0; i < run->fault_count; i++)
		after(run, model->faults[i].at_ns, strike,
		      (void *)&model->faults[i], NULL);
	for (unsigned i = 0; i < model->host_count; i++)
		run->hosts[i] = (struct host){ .model = &model->hosts[i],
					       .out = &run->out->cpus[i] };
	for (unsigned i = 0; i < run->pipeline->worker_count; i++) {
		open_crew(run, i, processes);
		processes += run->pipeline->workers[i].most;
	}
	for (unsigned i = 0; i < run->pipeline->queue_count; i++)
		open_queue(run, i);
	run->out->frame_ns = end_ns / CLI_FLOW_FRAMES;
	if (is_story)
		after(run, run->out->frame_ns, end_frame, run->out, NULL);
	while (run->err == 0 && run->work++ < run->options.work) {
		settle(run);
		if (!is_warm && run->work > run->options.work / 3) {
			close_books(run, true);
			is_warm = true;
		}
		if (!petal_kernel_step(run->kernel, end_ns)) {
			run->now_ns = is_story ? end_ns : run->now_ns;
			break;
		}
	}
	run->out->is_cut_short = run->work >= run->options.work;
	close_books(run, false);
}

int cli_flow_run(const struct cli_model *model,
		 const struct cli_flow_options *options,
		 struct cli_flow *ret_flow)
{
	struct run *run = calloc(1, sizeof(*run));
	int err;

	if (run == NULL)
		return -ENOMEM;
	memset(ret_flow, 0, sizeof(*ret_flow));
	run->model = model;
	run->pipeline = &model->plan.pipeline;
	run->options = *options;
	run->out = ret_flow;
	run->err = petal_kernel_open(options->seed, &run->kernel);
	if (run->err == 0)
		play(run);
	petal_kernel_close(run->kernel);
	for (unsigned i = 0; i < run->pipeline->queue_count; i++)
		free(run->queues[i].turns);
	for (struct chunk *next; run->chunks != NULL; run->chunks = next) {
		next = run->chunks->next;
		free(run->chunks);
	}
	err = run->err;
	free(run);
	return err;
}

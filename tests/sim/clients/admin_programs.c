/* SPDX-License-Identifier: Apache-2.0 */
/* The programs of the kind "admin", and the rules for what they are told. */
#include "tests/sim/clients/admin.h"

#include <sys/param.h>

#include "fabric/config/shape.h"
#include "tests/sim/clients/actors.h"

#define JOB_BYTES 6000u
#define BATCH 2u
#define WAITING_MAX 240u /* jobs; a longer backlog would only cost time */
#define LEASE_NS PETAL_S(3)
#define CLOCKS 4u

struct job {
	uint64_t begun_ns;
	uint64_t done_ns; /* when the acknowledgement of its result was confirmed */
	bool is_put, has_arrived;
};

struct timer {
	uint64_t set_ns; /* the beginning of the last call that has succeeded */
	uint64_t fired_ns;
};

struct admin admin;

static SIM_LIST(struct job) jobs;
static struct timer timers[CLOCKS];

/* Calls. */

static bool is_gone(int result)
{
	return admin.was_deleted && (result == -ENOENT || result == -EIDRM);
}

static int run(struct program *p, struct petal_client_call *call)
{
	const uint64_t begun_ns = os_now_ns();

	call->size = sizeof(*call);
	call->deadline_ns = petal_clock_now_ns() + p->timeout_ns;
	call->result = petal_client_run(p->client, call);
	if (call->result < 0)
		TRACE(p, "verb %d ends with %d: %s", call->verb, call->result,
		      petal_client_why(p->client));
	if (is_gone(call->result)) {
		os_sleep(PETAL_MS(300));
		os_kill(p->process);
		os_sleep(PETAL_CLOCK_NEVER);
	}
	/* After a forced recovery, a ring cannot tell what has become of a call. */
	if (call->result != -ENODATA || !admin.was_recovered)
		judge_call(p, call, begun_ns);
	if (call->result < 0)
		os_sleep(PETAL_MS(10));
	return call->result;
}

/* The pipeline. */

static bool is_owed(const struct job *job)
{
	return job->is_put && !job->has_arrived &&
	       job->begun_ns > MAX(admin.jobs_void_ns, admin.lossy_ns);
}

static unsigned count_owed(uint64_t since_ns)
{
	unsigned count = 0;

	for (size_t i = 0; i < jobs.count; i++)
		count += is_owed(&jobs.at[i]) && jobs.at[i].begun_ns > since_ns;
	return count;
}

uint32_t admin_missing_job(void)
{
	for (size_t i = 0; i < jobs.count; i++) {
		if (is_owed(&jobs.at[i]))
			return (uint32_t)i + 1;
	}
	return 0;
}

/*
 * A shard has three places for a job: its two queues, and its outbox. Together they may exceed
 * their limits by what fits into the ring.
 */
static void judge_limit(void)
{
	static uint64_t since_ns, most_bytes;
	const uint64_t bytes =
		(uint64_t)count_owed(admin.limited_ns) * JOB_BYTES;
	uint64_t room_bytes = 0;

	if (admin.limit_bytes == 0)
		return;
	for (unsigned i = 0; i < sim_current->ring_count; i++) {
		const struct sim_ring *ring = &sim_current->rings[i];

		if (ring->exists && ring->name[1] == '0')
			room_bytes += 3 * admin.limit_bytes +
				      petal_shape_bytes(&ring->config);
	}
	most_bytes =
		MAX(room_bytes, since_ns == admin.limited_ns ? most_bytes : 0);
	since_ns = admin.limited_ns;
	met->limited_puts++;
	judge(bytes <= most_bytes, "limit",
	      "%" PRIu64 " KiB wait behind limits of %" PRIu64
	      " KiB, expected %" PRIu64 " KiB at most",
	      bytes >> 10, admin.limit_bytes >> 10, most_bytes >> 10);
}

static void write_job(uint32_t number, uint8_t ret_bytes[JOB_BYTES])
{
	memset(ret_bytes, (int)(number * 7), JOB_BYTES);
	memcpy(ret_bytes, &number, sizeof(number));
}

static uint32_t read_job(const struct petal_client_message *message)
{
	uint8_t bytes[JOB_BYTES];
	uint32_t number = 0;

	if (message->length == JOB_BYTES)
		memcpy(&number, message->bytes, sizeof(number));
	write_job(number, bytes);
	SIM_EXPECT(sim_current,
		   number > 0 && number <= jobs.count &&
			   memcmp(bytes, message->bytes, JOB_BYTES) == 0,
		   "a program gets a job that nobody has put");
	return number;
}

static uint64_t key_or_any(uint64_t key)
{
	return key != 0 ? key : os_dice(SHARD_KEYS);
}

static void put_jobs(struct program *p)
{
	uint8_t bytes[BATCH][JOB_BYTES];
	struct petal_output outputs[BATCH];
	const size_t first = jobs.count;

	for (unsigned i = 0; i < BATCH; i++) {
		SIM_PUSH(jobs)->begun_ns = os_now_ns();
		write_job((uint32_t)jobs.count, bytes[i]);
		outputs[i] = (struct petal_output){ .queue = SIM_WORK,
						    .length = JOB_BYTES,
						    .bytes = bytes[i],
						    .key = key_or_any(
							    admin.job_key) };
	}
	if (run(p, &(struct petal_client_call){ .verb = PETAL_CLIENT_FORWARD,
						.outputs = outputs,
						.output_count = BATCH }) < 0)
		return;
	TRACE(p, "has put the jobs from %zu on", first + 1);
	for (unsigned i = 0; i < BATCH; i++)
		jobs.at[first + i].is_put = true;
	p->wanted -= p->wanted > 0;
	judge_limit();
}

void admin_produce(struct program *p)
{
	while (p->wanted > 0) {
		if (count_owed(admin.limited_ns) < WAITING_MAX)
			put_jobs(p);
		os_sleep(PETAL_MS(1) +
			 (p->burst > 0 ? 0 : os_dice(p->pause_ns + 1)));
		p->burst -= p->burst > 0;
	}
	p->is_ending = true;
}

/* Return: NULL if there is none. */
static const struct petal_client_message *take(struct program *p,
					       uint32_t queue)
{
	struct petal_client_call call = { .verb = PETAL_CLIENT_TAKE,
					  .queue = queue,
					  .most = 1,
					  .for_ns = LEASE_NS };

	return run(p, &call) > 0 ? call.messages[0] : NULL;
}

/* @result: may be NULL */
static int finish(struct program *p, struct petal_receipt receipt,
		  const struct petal_output *result)
{
	struct petal_client_call call;

	do
		call = (struct petal_client_call){
			.verb = PETAL_CLIENT_FORWARD,
			.receipts = &receipt,
			.receipt_count = 1,
			.outputs = result,
			.output_count = result != NULL,
		};
	while (run(p, &call) == -EAGAIN);
	return call.result;
}

void admin_forward(struct program *p)
{
	for (;;) {
		const struct petal_client_message *job = take(p, SIM_WORK);
		uint8_t bytes[JOB_BYTES];

		if (job == NULL)
			continue;
		write_job(read_job(job), bytes);
		finish(p, job->receipt,
		       &(struct petal_output){
			       .queue = SIM_DONE,
			       .length = JOB_BYTES,
			       .bytes = bytes,
			       .key = key_or_any(admin.result_key) });
	}
}

static void consume_one(struct program *p)
{
	const uint64_t begun_ns = os_now_ns();
	const struct petal_client_message *result = take(p, SIM_DONE);
	struct job *job;
	uint32_t number;

	if (result == NULL)
		return;
	number = read_job(result);
	TRACE(p, "gets job %u", number);
	job = &jobs.at[number - 1];
	judge(job->done_ns == 0 || job->done_ns >= begun_ns ||
		      job->begun_ns <= admin.lossy_ns,
	      "once", "job %u is done, and arrives again", number);
	met->client_messages += !job->has_arrived;
	job->has_arrived = true;
	if (finish(p, result->receipt, NULL) == 0)
		jobs.at[number - 1].done_ns = os_now_ns();
}

void admin_consume(struct program *p)
{
	for (;;) {
		if (admin.consumes)
			consume_one(p);
		else
			os_sleep(PETAL_MS(100));
	}
}

void admin_drain(struct program *p)
{
	for (uint32_t queue = SIM_WORK; queue <= SIM_DONE;)
		queue += run(p, &(struct petal_client_call){
					.verb = PETAL_CLIENT_DRAIN,
					.queue = queue }) == 0;
	p->is_ending = true;
}

/* Actors. */

/* The library treats long timers differently. */
static uint64_t delay_of(uint32_t clock)
{
	return clock % 2 == 0 ? ADMIN_TIMER_NS : PETAL_MS(300);
}

int admin_missing_timer(void)
{
	for (uint32_t i = 0; i < CLOCKS; i++) {
		if (timers[i].set_ns >
			    MAX(admin.timers_void_ns, admin.lossy_ns) &&
		    timers[i].fired_ns < timers[i].set_ns + delay_of(i))
			return (int)i;
	}
	return -1;
}

static int handle(struct petal_turn *turn)
{
	uint32_t clock;

	assert_int_equal(turn->length, sizeof(clock));
	memcpy(&clock, turn->bytes, sizeof(clock));
	assert_in_range(clock, 0, CLOCKS - 1);
	sim_tell(sim_current, "the timer of actor %u %s", clock,
		 turn->timer == NULL ? "is set" : "fires");
	if (turn->timer == NULL)
		return petal_turn_timer(turn, "fire", delay_of(clock), &clock,
					sizeof(clock));
	timers[clock].fired_ns = os_now_ns();
	met->actor_timers++;
	return 0;
}

void admin_serve(struct program *p)
{
	/* No number of faults makes a timer a dead letter. */
	const struct petal_kind kind = { .size = sizeof(kind),
					 .name = ADMIN_KIND,
					 .handle = handle,
					 .tries = 100 };
	int result;

	actors_own_statics(p->process);
	assert_ok(petal_durable_add(p->durable, &kind));
	do
		result = petal_durable_step(p->durable, PETAL_CLOCK_NEVER);
	while (result == 0);
	judge(is_gone(result), "error", "%s ends with %d: %s", p->name, result,
	      petal_durable_why(p->durable));
	os_sleep(PETAL_MS(300));
}

void admin_call(struct program *p)
{
	while (p->wanted > 0) {
		const uint32_t clock = p->wanted % CLOCKS;
		const uint64_t begun_ns = os_now_ns();
		const void *answer;
		char name[16];
		int result;

		snprintf(name, sizeof(name), ADMIN_KIND "/%u", clock);
		result = petal_durable_ask(p->durable, name, "set", &clock,
					   sizeof(clock),
					   petal_clock_now_ns() + p->timeout_ns,
					   &answer);
		if (result >= 0) {
			timers[clock].set_ns = begun_ns;
			p->wanted -= p->wanted > 0;
		}
		os_sleep(PETAL_MS(10) + os_dice(p->pause_ns + 1));
		if (is_gone(result))
			return;
		judge(result >= 0 || result == -ETIMEDOUT ||
			      result == -EAGAIN ||
			      (result == -ENODATA &&
			       begun_ns <= MAX(admin.timers_void_ns,
					       admin.lossy_ns)),
		      "error", "an ask of %s ends with %d: %s", name, result,
		      petal_durable_why(p->durable));
	}
	p->is_ending = true;
}

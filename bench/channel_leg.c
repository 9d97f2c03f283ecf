/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/channel_leg.h"

#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/nest.h"
#include "bench/method/pair.h"

/* A party that takes longer hangs. */
#define PATIENCE_S 600u

static uint64_t cpu_ns(void)
{
	struct timespec used;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
	return PETAL_S(used.tv_sec) + (uint64_t)used.tv_nsec;
}

/* ---- in a party ---- */

int channel_leg_skip(struct channel_leg *leg, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(leg->seat->why, sizeof(leg->seat->why), format, arguments);
	va_end(arguments);
	return CHANNEL_NOT_RUN;
}

int channel_leg_open(struct channel_leg *leg, const char *name,
		     enum petal_channel_role role,
		     struct petal_channel **ret_channel)
{
	struct petal_channel_setup setup = {
		.size = sizeof(setup),
		.flags = leg->way->flags,
	};
	int err;

	/* A pool needs the flag only for its readers. */
	if (role == PETAL_CHANNEL_PUBLISH)
		setup.flags &= ~(uint32_t)PETAL_CHANNEL_SHARED;
	err = petal_channel_open_with(name, role, &setup, ret_channel);
	if (err < 0)
		channel_leg_skip(leg, "%s", petal_channel_explain(NULL, err));
	return err;
}

static struct petal_pipe_geometry geometry_of(const struct channel_way *way)
{
	return (struct petal_pipe_geometry){
		.data_bytes = way->count ? way->count : PETAL_CHANNEL_BYTES,
	};
}

int channel_leg_pipes(struct channel_leg *leg)
{
	const struct petal_pipe_geometry geometry = geometry_of(leg->way);
	const uint64_t bytes = petal_pipe_bytes(&geometry);
	uint8_t *in = leg->court->media[leg->party];
	int err;

	/* The pages of a channel are mapped by its open, too. */
	madvise(leg->court->media, sizeof(leg->court->media),
		MADV_POPULATE_WRITE);
	err = petal_pipe_format(in, &geometry);
	if (err == 0)
		err = petal_pipe_attach(in, bytes, PETAL_PIPE_CONSUMER,
					&leg->pipe_in);
	if (err < 0)
		return err;
	channel_leg_meet(leg);
	return petal_pipe_attach(leg->court->media[!leg->party], bytes,
				 PETAL_PIPE_PRODUCER, &leg->pipe_out);
}

void channel_leg_meet(struct channel_leg *leg)
{
	/* [MEET] What a party did before its arrival, the others see after theirs. */
	petal_add(&leg->court->arrivals, 1, PETAL_RELEASE(MEET));
	while (petal_load(&leg->court->arrivals, PETAL_ACQUIRE(MEET)) <
	       channel_way_parties(leg->way))
		sched_yield();
	leg->seat->cpu_ns = cpu_ns();
}

void channel_leg_score(struct channel_leg *leg, unsigned batch)
{
	const struct petal_histogram *samples = leg->samples;
	struct channel_score *score = &leg->court->score;
	const double ns = leg->ns_per_tick / batch;

	score->n = samples->count;
	score->p50_ns = ns * (double)petal_histogram_quantile(
				     samples, PETAL_HISTOGRAM_P50);
	score->p99_ns = ns * (double)petal_histogram_quantile(
				     samples, PETAL_HISTOGRAM_P99);
	score->p999_ns = ns * (double)petal_histogram_quantile(
				      samples, PETAL_HISTOGRAM_P999);
	score->max_ns = ns * (double)samples->max;
	score->ns = score->p50_ns;
}

/* With more than two parties, or in another program, the kernel chooses the CPUs. */
static int party_prepare(struct channel_leg *leg)
{
	if (leg->way->is_traced &&
	    (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0 || raise(SIGSTOP) != 0))
		return channel_leg_skip(
			leg,
			"the kernel does not allow ptrace(2), which counts the system calls");
	if (channel_way_parties(leg->way) > 2 || leg->way->argument)
		return 0;
	return petal_pair_pin(leg->options->cpus[leg->party]);
}

static _Noreturn void party_run(struct channel_leg *leg, pid_t parent)
{
	static struct petal_histogram samples;
	struct channel_seat *seat = &leg->court->seats[leg->party];
	int result;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(1);
	signal(SIGINT, SIG_DFL);
	signal(SIGTERM, SIG_DFL);
	signal(SIGHUP, SIG_DFL);
	alarm(PATIENCE_S);
	petal_histogram_init(&samples);
	leg->samples = &samples;
	leg->seat = seat;
	result = party_prepare(leg);
	if (result == 0)
		result = leg->party ? leg->way->others(leg)
				    : leg->way->first(leg);
	seat->cpu_ns = cpu_ns() - seat->cpu_ns;
	if (result < 0 && !seat->why[0])
		channel_leg_skip(leg, "%s", petal_strerror(result));
	/* A small /dev/shm is no fault of the channel. */
	seat->result = result == -ENOSPC ? CHANNEL_NOT_RUN : result;
	if (leg->in != leg->out)
		petal_channel_close(leg->in);
	petal_channel_close(leg->out);
	_exit(result != 0);
}

/* ---- in the program ---- */

/* Counts a traced party's stop at a system call, and lets the party go on. */
static void party_resume(struct channel_seat *seat, pid_t pid, int number)
{
	if (number == SIGTRAP)
		petal_add(&seat->stops, 1, PETAL_RELAXED);
	if (number == SIGTRAP || number == SIGSTOP)
		number = 0;
	ptrace(PTRACE_SYSCALL, pid, NULL, (long)number);
}

/* Returns when all parties have ended, or one has failed. The PID of an ended party becomes 0. */
static int parties_wait(struct channel_court *court, pid_t *pids,
			unsigned count)
{
	for (unsigned left = count; left > 0;) {
		unsigned party = 0;
		int status;
		pid_t pid = petal_nest_stopped() ? 0 : wait(&status);

		if (pid <= 0)
			return -EINTR;
		while (party < count && pids[party] != pid)
			party++;
		if (party == count)
			continue;
		if (WIFSTOPPED(status)) {
			party_resume(&court->seats[party], pid,
				     WSTOPSIG(status));
			continue;
		}
		pids[party] = 0;
		left--;
		if (status == 0)
			continue;
		if (court->seats[party].result == 0)
			return -EOWNERDEAD;
		snprintf(court->score.note, sizeof(court->score.note), "%s",
			 court->seats[party].why);
		return court->seats[party].result;
	}
	return 0;
}

static int parties_run(struct channel_leg *leg)
{
	const unsigned count = channel_way_parties(leg->way);
	const pid_t parent = getpid();
	pid_t pids[CHANNEL_PARTIES_MAX] = { 0 };
	int result = 0;

	for (unsigned i = 0; i < count && result == 0; i++) {
		leg->party = i;
		pids[i] = fork();
		if (pids[i] == 0)
			party_run(leg, parent);
		if (pids[i] < 0)
			result = -errno;
	}
	if (result == 0)
		result = parties_wait(leg->court, pids, count);
	for (unsigned i = 0; i < count; i++)
		if (pids[i] > 0)
			kill(pids[i], SIGKILL);
	for (unsigned i = 0; i < count; i++)
		if (pids[i] > 0)
			waitpid(pids[i], NULL, 0);
	return result;
}

/* The readers must account for each message: all together, or each subscriber for itself. */
static int parties_settle(const struct channel_leg *leg)
{
	const struct channel_way *way = leg->way;
	const unsigned readers = channel_way_parties(way) - 1;
	struct channel_court *court = leg->court;
	const uint64_t sent = court->seats[0].messages;
	uint64_t taken = 0, used_ns = court->seats[0].cpu_ns;

	for (unsigned i = 1; i <= readers; i++) {
		taken += court->seats[i].messages;
		used_ns += court->seats[i].cpu_ns;
	}
	if (sent > 0)
		court->score.cpu_ns =
			(double)used_ns / (double)sent - 2.0 * way->think_ns;
	if (readers > 0 &&
	    taken != sent * (way->role == PETAL_CHANNEL_PUBLISH ? readers : 1))
		return -ENOMSG;
	return way->first == channel_count ? channel_count_score(court) : 0;
}

int channel_leg_run(struct channel_leg *leg, struct channel_score *ret_score)
{
	int result = 0;

	*ret_score = (struct channel_score){ 0 };
	leg->bytes = leg->way->bytes ? leg->way->bytes : CHANNEL_SMALL;
	leg->court = mmap(NULL, sizeof(*leg->court), PROT_READ | PROT_WRITE,
			  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (leg->court == MAP_FAILED)
		return -errno;
	for (unsigned i = 0; i < 2; i++) {
		leg->events[i] = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
		if (leg->events[i] < 0)
			result = -errno;
	}
	if (result == 0)
		result = parties_run(leg);
	if (result == 0)
		result = parties_settle(leg);
	*ret_score = leg->court->score;
	for (unsigned i = 0; i < 2; i++)
		if (leg->events[i] >= 0)
			close(leg->events[i]);
	munmap(leg->court, sizeof(*leg->court));
	return result;
}

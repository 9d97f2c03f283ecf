/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The programs of a channel run at full speed, and are killed and suspended at random.
 *
 *    kill --dir FOLDER [--only PATTERN] [--amount ROUNDS] [--seed S] [--list]
 *
 * Half of the signals come at a random time. The others come before a random access to a shared
 * word, because a program spends little of its time between two such accesses. A new program
 * replaces each dead one. No check depends on how fast the programs run. The program prints one
 * line of JSON, or the first failure.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/proofs/channel/company.h"
#include "tests/proofs/channel/machine.h"

#define SIDE_MAX 3u
#define WORKERS (2 * SIDE_MAX)
#define BLOWS 100u
/* In fast time. */
#define WAIT_NS PETAL_MS(50)
#define GAP_NS PETAL_MS(100)
/* Real seconds. They only end a hang. */
#define PATIENCE_S 120u

enum phase { WORKING, WRITERS_END, READERS_END };

struct worker {
	pid_t pid; /* 0: none */
	struct party *party;
	_Atomic uint32_t
		fuse; /* accesses until the worker suspends itself; 0: no limit */
	bool has_fuse; /* the judge has lit the fuse, and has not seen the suspension yet */
	bool is_stopped;
};

struct crew {
	_Atomic enum phase phase;
	struct worker workers[WORKERS];
};

static struct crew *crew;
static struct worker *self;
static uint64_t dice;
static uint64_t deaths, pauses;

static uint32_t roll(uint32_t bound)
{
	return (uint32_t)machine_random(&dice, bound);
}

static void pass(uint64_t ns)
{
	struct timespec span = petal_clock_timespec(ns);

	nanosleep(&span, NULL);
}

/* ---- a worker ---- */

static void on_access(const volatile void *word, unsigned bytes, bool is_store,
		      uintptr_t place)
{
	(void)word;
	(void)bytes;
	(void)is_store;
	(void)place;
	if (self->fuse && --self->fuse == 0)
		raise(SIGSTOP);
}

static uint32_t any_length(void)
{
	uint32_t kind = roll(64);

	if (kind == 0)
		return PARTY_HUGE;
	return 8 + 8 * roll((kind < 12 ? PARTY_LARGE : PARTY_MEDIUM / 2) / 8);
}

static bool read_one(struct party *party)
{
	bool has_one = party_next(party, party->fd ? 0 : WAIT_NS);

	/* Without this work, few programs would die with a message in their hands. */
	if (has_one && roll(16) == 0)
		pass(PETAL_MS(5));
	if (has_one && roll(8) == 0)
		party_hold(party);
	if (!has_one || roll(8) == 0)
		party_unhold(party, roll(4));
	if (has_one && roll(8) == 0)
		party_keep(party);
	if (roll(16))
		party_answer(party, any_length());
	if (!has_one || roll(6) == 0)
		party_release(party, roll(8) ? any_length() : 0);
	if (!has_one && party->fd)
		party_is_woken(party, 1);
	return has_one;
}

static void write_one(struct party *party)
{
	bool is_caller = party->role == PETAL_CHANNEL_CALL;
	enum party_way way = roll(2) ? PARTY_COPY : roll(PARTY_CALL + 1);
	bool is_sent = party_send(party, any_length(), way, WAIT_NS);

	if (!is_caller && roll(4) == 0)
		party_send_batch(party, any_length(), WAIT_NS);
	if (is_caller && roll(32) == 0)
		party_cancel(party);
	if (is_caller && (!is_sent || roll(8) == 0))
		for (unsigned n = roll(32); n > 0 && read_one(party);)
			n--;
	/* A publisher that never waits would leave no time to the subscribers. */
	if (!is_caller && roll(16) == 0)
		pass(PETAL_MS(1));
}

static _Noreturn void worker_run(void)
{
	struct party *party = self->party;
	enum phase end = party->is_writer ? WRITERS_END : READERS_END;

	machine_hook = on_access;
	while (party_open(party, PARTY_RING_BYTES << (roll(16) ? 0 : roll(3))))
		pass(WAIT_NS);
	if (roll(3) == 0)
		party_watch(party);
	else if (!party->is_writer && roll(3) == 0)
		party_use_set(party, false);
	while (crew->phase < end) {
		if (party->is_writer && book_mark() < BOOK_NOTES_MAX / 2)
			write_one(party);
		else if (party->is_writer)
			petal_channel_peers(party->channel, WORKERS,
					    WAIT_NS); /* only waits */
		else
			read_one(party);
	}
	/* A request without a result keeps a caller here, until the judge's patience ends. */
	while (party->request_count || party->kept_count)
		read_one(party);
	while (party->role == PETAL_CHANNEL_SUBSCRIBE && party_next(party, 0))
		;
	party_check(party);
	party_close(party);
	_exit(0);
}

/* ---- the judge ---- */

static void worker_start(struct worker *worker, bool is_writer)
{
	uint64_t seed = machine_random(&dice, UINT64_MAX);
	pid_t pid;

	*worker = (struct worker){ .party = party_new(is_writer) };
	EXPECT(worker->party, "too many parties");
	worker->party->takes_batches = roll(2);
	for (uint32_t option = 1; option < PARTY_OPTIONS_END; option *= 2)
		if (roll(option & (PARTY_ALIGNED | PARTY_FIXED) ? 24 : 4) == 0)
			worker->party->options |= option;
	pid = machine_fork();
	if (pid == 0) {
		self = worker;
		dice = seed;
		worker_run();
	}
	worker->pid = pid;
}

static void worker_replace(struct worker *worker)
{
	int status;

	party_doom(worker->party);
	kill(worker->pid, SIGKILL);
	EXPECT(waitpid(worker->pid, &status, 0) == worker->pid &&
		       WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL,
	       "a worker has failed");
	worker_start(worker, worker->party->is_writer);
	deaths++;
}

static void worker_end(struct worker *worker)
{
	int status;

	EXPECT(waitpid(worker->pid, &status, 0) == worker->pid, "waitpid: %s",
	       petal_strerror(errno));
	EXPECT(status == 0, "a worker ends with status %#x", status);
	worker->pid = 0;
}

/* Return: whether the worker is suspended. With @waits, it is about to be. */
static bool worker_is_stopped(struct worker *worker, bool waits)
{
	int status;

	if (!worker->is_stopped &&
	    waitpid(worker->pid, &status, WUNTRACED | (waits ? 0 : WNOHANG)) >
		    0) {
		EXPECT(WIFSTOPPED(status), "a worker ends with status %#x",
		       status);
		worker->is_stopped = true;
		worker->has_fuse = false;
	}
	return worker->is_stopped;
}

static void worker_continue(struct worker *worker)
{
	worker->is_stopped = false;
	kill(worker->pid, SIGCONT);
	pauses++;
}

/* A suspended worker dies or continues. Another one is suspended now, or soon, or dies now. */
static void blow(struct worker *worker)
{
	if (worker_is_stopped(worker, false)) {
		if (roll(2))
			worker_replace(worker);
		else
			worker_continue(worker);
	} else if (worker->has_fuse) {
		return;
	} else if (roll(2)) {
		worker->has_fuse = true;
		worker->fuse = 1 + roll(300);
	} else if (roll(2)) {
		kill(worker->pid, SIGSTOP);
		worker_is_stopped(worker, true);
	} else {
		worker_replace(worker);
	}
}

static void side_end(unsigned count, bool is_writer)
{
	crew->phase = is_writer ? WRITERS_END : READERS_END;
	for (unsigned i = 0; i < count; i++)
		if (crew->workers[i].party->is_writer == is_writer)
			worker_end(&crew->workers[i]);
}

static void round_play(const struct pattern *pattern,
		       struct book_totals *totals)
{
	unsigned count = 0;

	alarm(PATIENCE_S);
	book_begin(pattern);
	crew->phase = WORKING;
	for (unsigned side = 0; side < 2; side++)
		for (unsigned n = party_is_alone(side) ? 1 : SIDE_MAX; n; n--)
			worker_start(&crew->workers[count++], side);
	for (unsigned i = 0; i < BLOWS; i++) {
		pass(machine_random(&dice, GAP_NS));
		blow(&crew->workers[roll(count)]);
	}
	/* Each fuse burns down, because each wait has a timeout. */
	for (unsigned i = 0; i < count; i++) {
		struct worker *worker = &crew->workers[i];

		if (worker_is_stopped(worker, worker->has_fuse))
			worker_continue(worker);
	}
	side_end(count, true);
	side_end(count, false);
	company_judge(totals);
}

static void on_alarm(int number)
{
	(void)number;
	/* NOLINTNEXTLINE(bugprone-signal-handler): the process ends here. */
	machine_fail("a call does not end, or a request gets no result");
}

int main(int argc, char **argv)
{
	struct book_totals totals = { 0 };
	uint64_t rounds = 0;

	machine_start(argc, argv, false);
	crew = machine_share(sizeof(*crew));
	signal(SIGALRM, on_alarm);
	for (unsigned i = 0; i < PATTERNS; i++) {
		const char *name = patterns[i].name;

		if (!machine_wants(name))
			continue;
		for (uint64_t n = 0; n < machine_options.amount;
		     n++, rounds++) {
			dice = machine_options.seed + n;
			snprintf(machine->where, sizeof(machine->where),
				 "kill: %s: seed %" PRIu64, name, dice);
			round_play(&patterns[i], &totals);
		}
	}
	if (!machine_options.is_list)
		printf("{\"tried\": %" PRIu64 ", \"failed\": 0, "
		       "\"channel_deaths\": %" PRIu64
		       ", \"channel_pauses\": %" PRIu64
		       ", \"channel_messages\": %" PRIu64
		       ", \"channel_again\": %" PRIu64
		       ", \"channel_lost\": %" PRIu64 "}\n",
		       rounds, deaths, pauses, totals.messages, totals.again,
		       totals.lost);
	return 0;
}

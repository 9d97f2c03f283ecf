/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two processes with an actor in each. The till finds the store by its name, and asks it like an
 * actor of its own process. With "store@till" the store would be in the till's process, and nothing
 * else would change. At the end the store is killed, and the till is told.
 *
 *    cc 15-processes.c $(pkg-config --cflags --libs petalith) && ./a.out
 *
 * Prints how many apples are left after each sale, and how the store has ended, and exits with 0.
 *
 * The two processes can also run on two hosts, each with a router (docs/guides/actors.md). Then you
 * end the store yourself:
 *
 *    ./a.out market HOMES
 *    ./a.out till HOMES store@market@NODE
 */
#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/sched.h"
#include "shm/error.h"

#define APPLES 3
#define ANSWER_NS PETAL_S(10)

enum { OPEN = 1, BUY };

static struct petal_sched *sched;
static const char *directory, *store_name = "store@market";

/* Schedulers with a home in this directory find each other. */
static int settle(const char *name)
{
	char home[256];
	const struct petal_sched_options options = {
		.threads = 1,
		.home = home,
	};

	snprintf(home, sizeof(home), "%s/%s", directory, name);
	return petal_sched_open(&options, &sched);
}

static int later(int err)
{
	return err == -EAGAIN ? PETAL_ACTOR_LATER : err;
}

/* ---- the store's process ---- */

static int sell(struct petal_actor *actor, void *state,
		const struct petal_mail *mail)
{
	uint64_t *apples = state, left = *apples - 1;
	int err = petal_sched_answer(sched, mail->from, mail->request, BUY,
				     &left, sizeof(left));

	(void)actor;
	if (err == 0)
		*apples = left;
	return later(err);
}

static _Noreturn void keep_store(pid_t parent)
{
	const uint64_t apples = APPLES;
	const struct petal_sched_spec spec = {
		.behave = sell,
		.state = &apples,
		.state_bytes = sizeof(apples),
	};
	struct petal_address store;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent || settle("market") < 0 ||
	    petal_sched_spawn(sched, &spec, &store) < 0 ||
	    petal_sched_name(sched, store, "store") < 0)
		_exit(EXIT_FAILURE);
	for (;;)
		pause();
}

/* ---- the till's process ---- */

static sem_t sold_out, closed;

static int buy(struct petal_address store)
{
	uint32_t request;

	return petal_sched_ask(sched, store, BUY, NULL, 0, ANSWER_NS, &request);
}

static int open_till(struct petal_address *ret_store)
{
	int err = petal_sched_find(sched, store_name, ret_store);

	/* The store may not have started yet. */
	if (err == -ENOENT)
		return petal_sched_after(sched, PETAL_MS(10), OPEN, NULL, 0);
	if (err < 0 && err != -EAGAIN) {
		fprintf(stderr, "15-processes: cannot find %s: %s\n",
			store_name, petal_strerror(err));
		_exit(EXIT_FAILURE);
	}
	if (err == 0)
		err = petal_sched_monitor(sched, *ret_store);
	return err == 0 ? buy(*ret_store) : err;
}

static int tend_till(struct petal_actor *actor, void *state,
		     const struct petal_mail *mail)
{
	const struct petal_sched_report *report = mail->bytes;
	struct petal_address *store = state;
	uint64_t left;

	(void)actor;
	switch (mail->type) {
	case OPEN:
		return later(open_till(store));
	case BUY:
		memcpy(&left, mail->bytes, sizeof(left));
		printf("%" PRIu64 " left\n", left);
		return left > 0 ? later(buy(*store)) : sem_post(&sold_out);
	case PETAL_SCHED_STOPPED:
		printf("the store has ended: %s\n",
		       petal_strerror(report->reason));
		sem_post(&closed);
		return PETAL_ACTOR_STOP;
	default:
		return -EPROTO;
	}
}

static int trade(pid_t market)
{
	const struct petal_sched_spec spec = {
		.behave = tend_till,
		.state_bytes = sizeof(struct petal_address),
		.first.type = OPEN,
	};
	struct petal_address till;
	int err = settle("till");

	if (err == 0)
		err = petal_sched_spawn(sched, &spec, &till);
	if (err < 0)
		return err;
	sem_wait(&sold_out);
	if (market > 0)
		kill(market, SIGKILL);
	sem_wait(&closed);
	petal_sched_close(sched);
	return 0;
}

/* The killed process has left its socket. */
static void clean_up(void)
{
	char home[64];

	snprintf(home, sizeof(home), "%s/market", directory);
	unlink(home);
	rmdir(directory);
}

static int run_both(void)
{
	static char path[] = "/tmp/15-processes-XXXXXX";
	pid_t parent = getpid(), market;
	int err;

	directory = mkdtemp(path);
	if (directory == NULL)
		return -errno;
	market = fork();
	if (market == 0)
		keep_store(parent);
	err = market < 0 ? -errno : trade(market);
	if (market > 0 && kill(market, SIGKILL) == 0)
		waitpid(market, NULL, 0);
	clean_up();
	return err;
}

static int run_one(int argc, char **argv)
{
	if (argc == 3 && strcmp(argv[1], "market") == 0) {
		directory = argv[2];
		keep_store(getppid());
	}
	if (argc != 4 || strcmp(argv[1], "till") != 0)
		return -EINVAL;
	directory = argv[2];
	store_name = argv[3];
	return trade(0);
}

int main(int argc, char **argv)
{
	int err;

	setvbuf(stdout, NULL, _IOLBF, 0);
	sem_init(&sold_out, 0, 0);
	sem_init(&closed, 0, 0);
	err = argc == 1 ? run_both() : run_one(argc, argv);
	if (err < 0)
		fprintf(stderr, "15-processes: %s\n", petal_strerror(err));
	return err < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

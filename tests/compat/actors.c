/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One of two processes that send each other a short and a long loan, and check the echo. beside.py
 * compiles this file with release 5, too.
 *
 *   actors HOME OTHER        OTHER is "echo@PROCESS" or "echo@PROCESS@NODE"
 */
#undef NDEBUG
#include <assert.h>
#include <semaphore.h>
#include <string.h>
#include <unistd.h>

#include "actors/loan.h"
#include "actors/sched.h"

enum { ECHO = 1, END };

static struct petal_sched *sched;
static sem_t ended;

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	(void)actor, (void)state;
	if (mail->type == END)
		return sem_post(&ended);
	return petal_sched_answer(sched, mail->from, mail->request, ECHO,
				  (const char *)mail->bytes + mail->length - 4,
				  4);
}

static void echo(struct petal_address other, uint32_t length)
{
	struct petal_loan *loan, *answer;
	uint32_t type;

	assert(petal_sched_loan(sched, length, &loan) == 0);
	memcpy((char *)petal_loan_bytes(loan) + length - 4, "last", 4);
	assert(petal_sched_call_loan(sched, other, ECHO, loan, length,
				     PETAL_CLOCK_NEVER, &type, &answer) == 0);
	assert(petal_loan_length(answer) == 4);
	assert(memcmp(petal_loan_bytes(answer), "last", 4) == 0);
}

int main(int argc, char **argv)
{
	const struct petal_sched_options options = { .threads = 1,
						     .home = argv[1] };
	const struct petal_sched_spec spec = { .behave = serve };
	struct petal_sched_counts counts;
	struct petal_address address;

	assert(argc == 3);
	sem_init(&ended, 0, 0);
	assert(petal_sched_open(&options, &sched) == 0);
	assert(petal_sched_spawn(sched, &spec, &address) == 0);
	assert(petal_sched_name(sched, address, "echo") == 0);
	while (petal_sched_find(sched, argv[2], &address) < 0)
		usleep(1000);
	echo(address, 100);
	echo(address, 1 << 20);
	assert(petal_sched_send(sched, address, END, NULL, 0) == 0);
	sem_wait(&ended);
	petal_sched_counts(sched, &counts);
	assert(counts.strange == 0);
	petal_sched_close(sched);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For actors.sh, which compiles this file with release 3 and -DOLD, and with today's library. The
 * old process calls the new one, and the new one sends it loans.
 */
#include <assert.h>
#include <errno.h>
#include <semaphore.h>
#include <string.h>
#include <unistd.h>

#include "actors/sched.h"
#ifndef OLD
#include "actors/loan.h"
#endif

enum { ECHO = 1, END };

static struct petal_sched *sched;
static sem_t ended;
static uint8_t text[PETAL_SCHED_LENGTH_MAX];

static int serve(struct petal_actor *actor, void *state,
		 const struct petal_mail *mail)
{
	struct petal_sched_counts counts;

	(void)actor, (void)state;
	petal_sched_counts(sched, &counts);
	assert(counts.strange == 0);
	if (mail->type == END)
		return sem_post(&ended);
	return petal_sched_answer(sched, mail->from, mail->request, ECHO,
				  mail->bytes, mail->length);
}

static struct petal_address meet(const char *home, const char *other)
{
	const struct petal_sched_options options = { .threads = 1,
						     .home = home };
	const struct petal_sched_spec spec = { .behave = serve };
	struct petal_sched_reply reply = { text, sizeof(text), 0, 0 };
	struct petal_address address;

	sem_init(&ended, 0, 0);
	assert(petal_sched_open(&options, &sched) == 0);
	assert(petal_sched_spawn(sched, &spec, &address) == 0);
	assert(petal_sched_name(sched, address, "echo") == 0);
	while (petal_sched_find(sched, other, &address) < 0)
		usleep(1000);
	assert(petal_sched_call(sched, address, ECHO, "hello", 6,
				PETAL_CLOCK_NEVER, &reply) == 0);
	assert(strcmp((char *)text, "hello") == 0);
	return address;
}

#ifdef OLD
static struct petal_address play(void)
{
	return meet("./old", "echo@new");
}
#else
static struct petal_address play(void)
{
	struct petal_address old = meet("./new", "echo@old");
	struct petal_loan *loan, *answer;
	uint32_t type;

	assert(petal_sched_loan(sched, 1 << 20, &loan) == 0);
	memset(petal_loan_bytes(loan), 'x', 1 << 20);
	assert(petal_sched_send_loan(sched, old, ECHO, loan,
				     sizeof(text) + 1) == -PETAL_EVERSION);
	assert(petal_sched_call_loan(sched, old, ECHO, loan, sizeof(text),
				     PETAL_CLOCK_NEVER, &type, &answer) == 0);
	assert(petal_loan_length(answer) == sizeof(text));
	assert(memcmp(petal_loan_bytes(answer), petal_loan_bytes(loan),
		      sizeof(text)) == 0);
	return old;
}
#endif

int main(void)
{
	struct petal_address other = play();

	assert(petal_sched_send(sched, other, END, NULL, 0) == 0);
	sem_wait(&ended);
	petal_sched_close(sched);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The accounts of the proof bank, in C: worker ADDRESS [plant]. worker.py is the model. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/actors.h"

#define STATE "{\"count\":%ld,\"balance\":%ld,\"credited\":%ld}"
#define CACHED 8

struct account {
	long count, balance, credited;
};

/* The planted bug: other workers change these accounts, too. */
static struct account *cache;

static int handle(struct petal_turn *turn)
{
	struct account now = { 0 }, before;
	long number = strtol(turn->name, NULL, 10), to, amount;
	char text[128], name[32];

	snprintf(text, sizeof(text), "%.*s", (int)turn->state_length,
		 turn->is_new ? "" : (const char *)turn->state);
	/* NOLINTBEGIN(cert-err34-c): the audit checks each number. */
	if (!turn->is_new &&
	    sscanf(text, STATE, &now.count, &now.balance, &now.credited) != 3)
		return petal_turn_fail(turn, "the state is '%s'", text);
	if (cache != NULL && number < CACHED && cache[number].count > 0)
		now = cache[number];
	before = now;
	if (strcmp(turn->method, "credit") == 0) {
		amount = strtol(turn->bytes, NULL, 10);
		now.balance += amount;
		now.credited += amount;
	} else if (sscanf(turn->bytes, "[%ld,%ld]", &to, &amount) == 2) {
		now.count++;
		now.balance -= amount;
		snprintf(name, sizeof(name), "account/%ld", to);
		petal_turn_send(turn, name, "credit", text,
				(size_t)snprintf(text, sizeof(text), "%ld",
						 amount));
	}
	/* NOLINTEND(cert-err34-c) */
	petal_turn_save(turn, text,
			(size_t)snprintf(text, sizeof(text), STATE, now.count,
					 now.balance, now.credited));
	if (now.balance < 0)
		return petal_turn_fail(turn, "ValueError: [%ld,%ld,%ld,\"c\"]",
				       before.count, before.balance,
				       before.credited);
	if (cache != NULL && number < CACHED)
		cache[number] = now;
	return petal_turn_answerf(turn, "[%ld,%ld,%ld,\"c\"]", now.count,
				  now.balance, now.credited);
}

int main(int argc, char **argv)
{
	static struct account planted[CACHED];
	const struct petal_kind kind = { .size = sizeof(kind),
					 .name = "account",
					 .handle = handle,
					 .lease_ns = PETAL_S(1),
					 .tries = 1000 };
	struct petal_durable *bank;
	int err = petal_durable_open(argv[1], NULL, &bank);

	cache = argc > 2 ? planted : NULL;
	if (err == 0)
		err = petal_durable_add(bank, &kind);
	if (err == 0)
		err = petal_durable_serve(bank);
	if (err < 0 && bank != NULL)
		fprintf(stderr, "worker: %s\n", petal_durable_why(bank));
	petal_durable_close(bank);
	return err < 0;
}

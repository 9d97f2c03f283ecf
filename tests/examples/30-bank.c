/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bank of durable actors. Each account exists from its first message, and outlives any process
 * and any host. Start this worker once, or on as many hosts as you like:
 *
 *    30-bank bank@petalith/a &
 *    petal ask bank@petalith/a account/ann deposit 100
 *    petal ask bank@petalith/a account/ann pay '30 account/bob'
 *    petal ask bank@petalith/a account/bob balance
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/actors.h"

static int account(struct petal_turn *turn)
{
	long *balance = turn->state;
	char *rest;
	long amount = strtol(turn->bytes, &rest, 10);

	if (amount < 0 || amount > 1000000)
		return petal_turn_fail(turn, "expected 0 to 1000000");
	if (strcmp(turn->method, "deposit") == 0) {
		*balance += amount;
	} else if (strcmp(turn->method, "pay") == 0) {
		if (amount > *balance)
			return petal_turn_fail(turn, "only %ld left", *balance);
		/* The new balance and this message are one replicated record. */
		*balance -= amount;
		petal_turn_send(turn, rest + strspn(rest, " "), "deposit",
				turn->bytes, turn->length);
	} else if (strcmp(turn->method, "balance") != 0) {
		return -ENOSYS; /* a newer worker may know the method */
	}
	return petal_turn_answerf(turn, "%ld", *balance);
}

int main(int argc, char **argv)
{
	const struct petal_kind accounts = {
		.size = sizeof(accounts),
		.name = "account",
		.handle = account,
		.state_bytes = sizeof(long),
	};
	struct petal_durable *bank;
	int err = petal_durable_open(argc > 1 ? argv[1] : "bank", NULL, &bank);

	if (err == 0)
		err = petal_durable_add(bank, &accounts);
	if (err == 0)
		err = petal_durable_serve(bank);
	if (err < 0)
		fprintf(stderr, "%s: %s\n", argv[0], petal_durable_why(bank));
	petal_durable_close(bank);
	return err < 0;
}

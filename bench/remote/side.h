/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REMOTE_SIDE_H
#define PETAL_BENCH_REMOTE_SIDE_H

#include "bench/method/nest.h"
#include "bench/remote/way.h"

/**
 * DOC: side - the processes and the folder of one leg on one host
 *
 * Nothing stays, however the program ends (bench/method/nest.h).
 */
struct rpc_side {
	struct petal_nest nest;
	struct rpc_end end; /* what each new process gets */
	int (*main)(struct rpc_end *end);
	int news_fd;
};

/** rpc_leg_fault() - Return: the bound that a leg breaks, or NULL. */
const char *rpc_leg_fault(const struct rpc_leg *leg);

/** rpc_side_open() - prepare a side whose field @end is set. Close it after a failure, too. */
int rpc_side_open(struct rpc_side *side);

/**
 * rpc_side_run() - run @main in a new process, until it has called rpc_ready() or has returned
 *
 * Return: 0, or -errno. Then the board may have words about it.
 */
int rpc_side_run(struct rpc_side *side, int (*main)(struct rpc_end *end),
		 uint64_t timeout_ns);

/** rpc_side_explain() - say why a side has failed with @err */
void rpc_side_explain(const struct rpc_side *side, int err,
		      char words[RPC_WORDS_BYTES]);

/** rpc_side_close() - end the processes, and remove the folder */
void rpc_side_close(struct rpc_side *side);

/** rpc_meter_read() - read the counters of this host */
void rpc_meter_read(const struct rpc_board *board, struct rpc_meter *ret_meter);

/** rpc_client_run() - be the client of a leg, and write the result to the board */
int rpc_client_run(struct rpc_end *end);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REMOTE_CALLER_H
#define PETAL_BENCH_REMOTE_CALLER_H

#include "bench/method/options.h"
#include "bench/method/row.h"
#include "bench/remote/way.h"

/**
 * DOC: caller - lets contenders take turns against a listener, and prints their rows
 *
 * A call that fails has printed a sentence.
 */

/** struct rpc_caller - the caller sets the first six fields */
struct rpc_caller {
	const char *bench;
	const struct petal_options *options;
	struct petal_row_sink *sink;
	const char *device; /* shared CXL memory; may be NULL */
	const uint8_t *key; /* RPC_KEY_BYTES; may be NULL */
	struct petal_machine here;
	struct petal_machine there;
	struct rpc_address address;
	int fd;
	bool has_failed; /* a row has failed */
};

/** struct rpc_entry - a row that is being measured; all zero except for the first two fields */
struct rpc_entry {
	struct rpc_leg leg;
	const char *question;
	int err;
	char words[RPC_WORDS_BYTES + 32];
	char version[64];
	unsigned rounds;
	/* The result of each round: the median with one request under way, else 1 / rate. */
	double cost_ns[PETAL_OPTIONS_ROUNDS_MAX];
	uint64_t answered, unsent, wall_ns, cpu_ns[2];
	struct petal_energy
		energy; /* of the rounds in which both hosts told it */
	struct petal_histogram samples;
};

/** rpc_caller_open() - connect to a listener, and hear what its machine is */
int rpc_caller_open(struct rpc_caller *caller,
		    const struct rpc_address *address);

/**
 * rpc_caller_compare() - measure entries in turns, and print a row for each
 * @entries: all wait in the same way; the first one is the measure of "x floor"
 *
 * Return: 0, also if a row has failed; -errno: the listener or the output is lost, or the
 * first leg has failed.
 */
int rpc_caller_compare(struct rpc_caller *caller, struct rpc_entry *entries,
		       unsigned count, unsigned rounds);

/** struct rpc_ratio - a ratio in the rounds; all zero without a round */
struct rpc_ratio {
	double median, low, high;
	unsigned rounds;
};

/** rpc_entry_ratio() - how many times as long @entry takes as @other, round by round */
struct rpc_ratio rpc_entry_ratio(const struct rpc_entry *entry,
				 const struct rpc_entry *other);

#endif

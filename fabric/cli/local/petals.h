/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_LOCAL_PETALS_H
#define PETAL_FABRIC_CLI_LOCAL_PETALS_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "actors/supervisor.h"
#include "fabric/cli/local/petal.h"
#include "fabric/node.h"

/**
 * DOC: petals - three petald of one's own on this host, in one directory
 *
 *    DIR/place  DIR/cluster.key  DIR/a.conf  DIR/a.log  DIR/a/ ...  b ...  c ...
 *
 * Made at the first start, found at the next: what was durable is there again. A copy of
 * the directory has data and addresses of its own (petals_place.c). One
 * that ends is started again. Whether an end is a failure of the whole is the caller's to say:
 * two of three are enough, but one that ends by itself at the first start will do so again.
 *
 * Crash: they die with us (PR_SET_PDEATHSIG).
 */

#define CLI_PETALS 3u

struct cli_petals {
	char dir[PATH_MAX];
	const char *provider;
	const char *address;    /* see cli_petals_open() */
	uint64_t journal_bytes; /* of each */
	bool keeps_journals; /* existing ones are not enlarged to that size */
	bool has_fronts;     /* they have addresses for clients, or get some */
	char petald[PATH_MAX];
	struct petal_supervisor *supervisor;
	int lock_fd; /* of the directory, as long as it is ours */
	struct cli_petal at[CLI_PETALS];
	char error[CLI_PETAL_ERROR_BYTES];
};

/**
 * cli_petals_open() - lock their directory, and make or check their configurations
 * @dir: there, and writable
 * @provider: libfabric's name of it
 * @address: where they listen from the first start on, IPv4; NULL: a loopback address
 * @ring_bytes: the memory of their ring, for which their journals are made or enlarged;
 *	0: the ring sizes itself
 *
 * Return: 0; -1 with petals->error. Either way cli_petals_close().
 */
int cli_petals_open(struct cli_petals *petals, const char *dir,
		    const char *provider, const char *address,
		    uint64_t ring_bytes);

/** cli_petals_start() - start them; returns as cli_petals_open() */
int cli_petals_start(struct cli_petals *petals);

/**
 * cli_petals_poll() - start again what has ended
 *
 * When petal_supervisor_fd(petals->supervisor) is readable, and now and then.
 *
 * Return: 0; -1 with petals->error: one has ended, and nobody had killed it.
 */
int cli_petals_poll(struct cli_petals *petals);

/**
 * cli_petals_await() - whether somebody else runs those of a directory
 * @deadline_ns: looked at again until then
 */
bool cli_petals_await(const char *dir, uint64_t deadline_ns);

/**
 * cli_petals_settle() - make their configurations, or give them addresses of their own
 *
 * For cli_petals_open(). The directory is locked.
 *
 * Return: 0; -1 with petals->error.
 */
int cli_petals_settle(struct cli_petals *petals);

/** cli_petals_fail() - write petals->error; returns -1 */
int cli_petals_fail(struct cli_petals *petals, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/** cli_petals_close() - end them in order, and wait for that */
void cli_petals_close(struct cli_petals *petals);

#endif

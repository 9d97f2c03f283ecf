/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_PORCH_H
#define PETAL_BENCH_PORCH_H

#include "bench/method/trio.h"
#include "fabric/client.h"

/**
 * DOC: porch - three petald with fronts, a certificate for 127.0.0.1, a client key and a ring
 *
 * The key has all rights. The ring has the queues PORCH_WORK and PORCH_QUIET, and node 1 leads it.
 */

#define PORCH_RING "bench"
#define PORCH_WORK 1u  /* "work" */
#define PORCH_QUIET 2u /* "quiet" */
#define PORCH_KEY_ID "AKIABENCHBENCHBENCH0"

struct porch {
	struct petal_trio trio; /* the caller sets its name */
	bool is_on_disk;      /* its ring has the default level, and not mem2 */
	bool is_plain;        /* its clients use no TLS */
	unsigned queue_count; /* 0: only those two */
	const char *more;     /* lines of petald.conf(5), or NULL */
	char config[3 * PETAL_NEST_PATH];
	char address[128]; /* petal:// with all nodes, and the ring */
	char ca_file[PETAL_NEST_PATH];
	char secret[41];
	int fronts[PETAL_TRIO_MAX]; /* their pids */
};

/* Writes a certificate for 127.0.0.1 with its key into the file @name of the nest. */
int porch_certificate(const struct petal_nest *nest, const char *name,
		      char ret_path[PETAL_NEST_PATH]);

/* Returns 0, or -errno. After -ECHILD, @reason has the last words of a petald. */
int porch_start(struct porch *porch, struct petal_nest *nest, char *reason,
		size_t size);

/* Opens a client as one of another host: by the key, and with TLS unless the porch is plain. */
int porch_client(const struct porch *porch, uint64_t deadline_ns,
		 struct petal_client **ret_client);

/* The same for another ring. */
int porch_client_of(const struct porch *porch, const char *ring,
		    uint64_t deadline_ns, struct petal_client **ret_client);

/*
 * Creates the ring of any client with the defaults, while the trio may still be starting.
 * @trio: NULL in a process that has not started it
 * @data_bytes: 0: the ring sizes itself
 *
 * Return: 0, or -errno: -ECHILD if a petald has ended.
 */
int porch_create(const struct petal_trio *trio, struct petal_client *client,
		 uint64_t data_bytes);

/* Takes and acknowledges some messages of queue 1. Returns their number, or -errno. */
int porch_consume(struct petal_client *client, uint64_t deadline_ns);

/* The CPU time of the three fronts. */
uint64_t porch_cpu_ns(const struct porch *porch);
/* The resident memory of the three fronts. */
uint64_t porch_bytes(const struct porch *porch);

#endif

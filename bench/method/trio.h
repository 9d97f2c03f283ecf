/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_TRIO_H
#define PETAL_BENCH_METHOD_TRIO_H

#include <stdint.h>

#include "bench/method/nest.h"
#include "fabric/cli/local/layout.h"

/**
 * DOC: trio - three petald on the loopback, provider tcp, in a nest
 *
 * Node 1 to 3, with a directory each in the nest's: petal.1 to petal.3. Of several
 * trios in one nest, each needs a name.
 *
 * Unlike other nodes of one host, they replicate over the network by default, as the peers do.
 * The variable PETAL_MAP_BACKUPS sets that, because an older petald would refuse the key.
 */

#define PETAL_TRIO 3u
#define PETAL_TRIO_MAX 9u

/**
 * struct petal_trio - the caller's memory
 * @name: begins the names of all its files; NULL: nothing does
 * @count: of nodes, at most PETAL_TRIO_MAX; 0: petal_trio_start() sets it to PETAL_TRIO
 * @poll_us: of petald.conf(5); NULL: auto
 * @first_poll_us: the same for node 1 alone; NULL: as the others
 * @journal_bytes: of petald.conf(5); NULL: 128M
 * @encrypt: the same; NULL: petal_trio_start() sets it to $PETAL_BENCH_ENCRYPT, or "no"
 * @times: lines of petald.conf(5) about heartbeats; NULL: a node may be silent for 5 s
 * @fronts: all nodes have "clients"
 * @by_memory: they replicate through memory
 * @petald: the program
 * @dirs: of node 1, 2, 3; for petal_node_attach()
 * @first: node 1's number in the nest
 * @layout: their names and ports
 * @keep_memory_ms: see petal_trio_keep()
 */
struct petal_trio {
	const char *name;
	unsigned count;
	const char *poll_us;
	const char *first_poll_us;
	const char *journal_bytes;
	const char *encrypt;
	const char *times;
	bool fronts;
	bool by_memory;
	struct petal_nest *nest;
	char petald[PETAL_NEST_PATH];
	char dirs[PETAL_TRIO_MAX][PETAL_NEST_PATH];
	unsigned first;
	struct cli_layout layout;
	unsigned keep_memory_ms;
};

/** petal_trio_way() - the way by which they should replicate, as petal status names it */
static inline const char *petal_trio_way(const struct petal_trio *trio)
{
	return trio->by_memory ? "memory" : "network";
}

/** petal_trio_find_petald() - find the program, as petal_trio_start() does; 0 or -ENOENT */
int petal_trio_find_petald(char path[PETAL_NEST_PATH]);

/**
 * petal_trio_start() - start them; they need a moment to meet
 * @nest: outlives the trio, and ends them
 *
 * The program is $PETAL_BENCH_PETALD, the one of the build, or an installed one.
 *
 * Return: 0, or -errno: -ENOENT without a petald.
 */
int petal_trio_start(struct petal_trio *trio, struct petal_nest *nest);

/**
 * petal_trio_keep() - for so long a node's memory outlives its petald
 *
 * From each one's next start on; 0, as at first: not at all.
 *
 * Return: 0, or -errno.
 */
int petal_trio_keep(struct petal_trio *trio, unsigned ms);

/** petal_trio_kill() - kill -9 of node @node's petald */
void petal_trio_kill(const struct petal_trio *trio, uint32_t node);

/**
 * petal_trio_restart() - start a petald again that was killed
 *
 * Return: 0, or -errno.
 */
int petal_trio_restart(const struct petal_trio *trio, uint32_t node);

/** petal_trio_memory_mib() - the resident memory and the page tables of the largest petald */
uint64_t petal_trio_memory_mib(const struct petal_trio *trio);

/**
 * petal_trio_words() - what one of those that have ended said last
 *
 * Return: -ECHILD, and @words; or 0 when all run.
 */
int petal_trio_words(const struct petal_trio *trio, char *words, size_t size);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_METHOD_MACHINE_H
#define PETAL_BENCH_METHOD_MACHINE_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: machine - what a host is, and whether it can be measured now
 */

#define PETAL_MACHINE_VERDICT_BYTES 200u

struct petal_machine {
	char cpu[128];
	char kernel[65];
	char boot[40]; /* the same for all containers of one running kernel */
	unsigned cpus; /* those that this process may use */
	unsigned busy_percent; /* share of these CPUs that others used, also other guests */
	bool hugepages;   /* some are set aside */
	bool saves_power; /* the governor changes the speed of the CPUs */
};

/** petal_machine_read() - describe this machine; sleeps for 200 ms, to see who else runs */
void petal_machine_read(struct petal_machine *ret_machine);

/**
 * petal_machine_judge() - say what would spoil a measurement
 * @verdict: whole sentences, or ""
 *
 * Return: whether the machine is too busy.
 */
bool petal_machine_judge(const struct petal_machine *machine,
			 char verdict[PETAL_MACHINE_VERDICT_BYTES]);

/**
 * petal_machine_energy_uj() - read the energy counters (RAPL) of all CPU packages
 *
 * Return: microjoules since some moment; 0 if this user cannot read them. The sum falls when a
 * counter wraps.
 */
uint64_t petal_machine_energy_uj(void);

/** struct petal_energy - the energy of the legs in which it was known; all zero at first */
struct petal_energy {
	uint64_t uj;
	uint64_t messages;
};

/** petal_energy_add() - add a leg that ends now, and that began with the counters at @before_uj */
void petal_energy_add(struct petal_energy *energy, uint64_t before_uj,
		      uint64_t messages);

/** petal_energy_nj() - nanojoules for each message; 0 if unknown */
double petal_energy_nj(const struct petal_energy *energy);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_SIM_H
#define PETAL_TOPOLOGY_SIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "actors/sched.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: sim - run actors on simulated hosts, with failures that can be replayed
 *
 * A simulated process is a real scheduler (actors/sched.h) without threads. Its messages to other
 * processes pass through the router's own steps. A scenario is a function that adds processes and
 * rules for faults, runs them, and judges the result. docs/guides/simulator.md is the manual. Link
 * with `pkg-config --libs petalith-sim`. This is new in 0.3.0.
 *
 *    scenario --> petal_sim_process("till@n1", boot) --> scheduler <=> gate ..
 *             --> petal_sim_faults("drop 5%")                               : link
 *             --> petal_sim_process("shop@n2", boot) --> scheduler <=> gate ..
 *
 * Time and luck: while a simulation is open, its thread gets virtual time from clock_gettime(2),
 * gettimeofday(2), time(2) and shm/clock.h. The monotonic clock begins at 0. The seed decides
 * rand(3), random(3) and getrandom(2). A boot function or a scenario that sleeps lets virtual time
 * pass, and so do petal_sched_find(), petal_sched_call() and petal_sched_wait(). A behaviour takes
 * no time.
 *
 * Always true: the same seed and the same calls give the same run.
 *
 * Errors: a call that returns -EINVAL or -ENOMEM also fails the run, with a sentence. So a scenario
 * of petal_sim_main() need not check results.
 *
 * Threads: one thread makes all calls. A process has at most one open simulation.
 */

struct petal_sim;

/**
 * boot: spawn the actors of a process, at its start and after each crash. It runs like an ordinary
 * thread, on a stack of 1 MiB. @context survives a crash, as a disk does.
 *
 * Return: 0; or a negative error, which fails the run.
 */
typedef int petal_sim_boot(struct petal_sched *sched, void *context);

typedef void petal_sim_scenario(struct petal_sim *sim);

/**
 * petal_sim_main() - be the main function of a test program
 *
 * The program gets the options --seeds, --search, --replay, --shrink and --diagram; --help lists
 * all. Each run is a child process. So each run begins with the same global variables, and a failed
 * assert(3), a signal or an endless loop is a failure like any other.
 *
 * Return: the exit status. 0: all runs have passed. 1: a run has failed. 2: an argument, a file or
 * a call of the scenario is wrong, or the runs are not repeatable. 3: a replay has passed, but some
 * of its faults no longer fit the program.
 */
int petal_sim_main(int argc, char **argv, petal_sim_scenario *scenario);

/**
 * petal_sim_open() - open a simulation, for a program that does not use petal_sim_main()
 *
 * The call turns huge pages off for the calling process, and fixes M_MMAP_THRESHOLD of mallopt(3).
 *
 * Return: 0; -ENOMEM; -EBUSY: another simulation is open.
 */
int petal_sim_open(uint64_t seed, struct petal_sim **ret_sim);

/**
 * petal_sim_close() - end all processes of a simulation that petal_sim_open() has opened
 *
 * The call also closes all handles of durable actors that are still open.
 */
void petal_sim_close(struct petal_sim *sim);

/**
 * petal_sim_process() - add a process, which boots when the simulation runs next
 * @name: PROCESS@NODE, such as "till@n2". Each node knows all others, and exports all processes
 *
 * Return: 0; -ENOMEM; -EINVAL: the name is wrong, or in use.
 */
int petal_sim_process(struct petal_sim *sim, const char *name,
		      petal_sim_boot *boot, void *context);

/**
 * petal_sim_program() - add a process that runs the main function of a program
 * @argv: ends with NULL, and must stay valid
 *
 * The program runs again after each crash. It may return or call exit(3), and a status other than 0
 * fails the run. Its durable actors (fabric/actors.h) use rings in the simulator's memory. Since
 * 0.4.0.
 *
 * Return: as petal_sim_process().
 */
int petal_sim_program(struct petal_sim *sim, const char *name,
		      int (*program)(int argc, char **argv), char **argv);

/**
 * petal_sim_options() - set the options of the schedulers of all processes that are added later
 *
 * The simulator ignores the options for threads, the watchdog, the home and the seed.
 */
void petal_sim_options(struct petal_sim *sim,
		       const struct petal_sched_options *options);

/**
 * petal_sim_private() - give each process its own copy of a global variable
 *
 * Simulated processes share all other global variables. Each boot begins with the value that the
 * scenario has given the variable.
 *
 * Return: 0; -ENOMEM; -EINVAL: a process has been added already.
 */
int petal_sim_private(struct petal_sim *sim, void *variable, size_t bytes);

/**
 * petal_sim_latency() - let later messages between nodes take @least_ns, and up to @more_ns more
 *
 * The default is 1 ms for both, and the limit is an hour. The seed chooses the additional time,
 * which a saved run lists as a delay. Messages between two processes keep their order.
 */
void petal_sim_latency(struct petal_sim *sim, uint64_t least_ns,
		       uint64_t more_ns);

/**
 * petal_sim_faults() - add rules, such as "drop 5% to stock@till@n2; crash till@n2 at 1s"
 *
 * docs/reference/fault-injection.md describes rules. Their times count from this call. They act on
 * the messages of actors between different nodes. A crashed process boots again after its `for`, or
 * after 100 ms. "crash n2" crashes all processes of that node, and its router.
 *
 * Return: 0; -ENOMEM; -EINVAL.
 */
int petal_sim_faults(struct petal_sim *sim, const char *rules);

/**
 * petal_sim_run() - let virtual time pass. Only the scenario may make this call
 * @for_ns: PETAL_CLOCK_NEVER: until no message, timer or fault is left
 *
 * Return: 0; -ECANCELED: the run has failed.
 */
int petal_sim_run(struct petal_sim *sim, uint64_t for_ns);

/**
 * petal_sim_sched() - let the scenario act as an ordinary thread of a process
 *
 * From now on, the scenario sees the private variables of that process.
 *
 * Return: the scheduler, which is valid until a crash; NULL: the process does not run now.
 */
struct petal_sched *petal_sim_sched(struct petal_sim *sim, const char *name);

/**
 * petal_sim_take() - remove the oldest message that durable actors have put into a plain queue
 *
 * The queue "dead" has their dead letters. Since 0.4.0.
 *
 * Return: its length; -ENOENT: there is none; -EMSGSIZE: it is longer than @size.
 */
int petal_sim_take(struct petal_sim *sim, const char *ring, const char *queue,
		   void *ret_bytes, size_t size);

/** petal_sim_now_ns() - the virtual time */
uint64_t petal_sim_now_ns(const struct petal_sim *sim);

/** petal_sim_random() - a number below @bound, from the seed; @bound 0: any number */
uint64_t petal_sim_random(struct petal_sim *sim, uint64_t bound);

/** petal_sim_fail() - fail the run. Under petal_sim_main(), the call does not return */
void petal_sim_fail(struct petal_sim *sim, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/** petal_sim_failure() - the sentence of the first failure, or NULL */
const char *petal_sim_failure(const struct petal_sim *sim);

/** petal_sim_hash() - a hash of the times, ends, types and lengths of all messages so far */
uint64_t petal_sim_hash(const struct petal_sim *sim);

/** petal_sim_events() - the number of events so far, such as arrivals and timers */
uint64_t petal_sim_events(const struct petal_sim *sim);

/* ---- diagrams ---- */

/** petal_sim_label() - name a type of messages; up to 256 types, with 31 bytes each */
void petal_sim_label(struct petal_sim *sim, uint32_t type, const char *label);

/** describe: write what a diagram shows behind the label of a message, as snprintf(3) would */
typedef void petal_sim_describer(uint32_t type, const void *bytes,
				 uint32_t length, char *text, size_t size);

/** petal_sim_describe() - show the contents of messages */
void petal_sim_describe(struct petal_sim *sim, petal_sim_describer *describe);

/** petal_sim_note() - write a short text into the lane of the process that makes this call */
void petal_sim_note(struct petal_sim *sim, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* ---- checkers ---- */

/** petal_sim_sent() - record that the item @id has entered a stream. It may be sent again */
void petal_sim_sent(struct petal_sim *sim, const char *stream, uint64_t id);

/** petal_sim_received() - record that an item has left a stream */
void petal_sim_received(struct petal_sim *sim, const char *stream, uint64_t id);

/** petal_sim_begin_write() - record the start of a write to the register. Return: its number */
uint64_t petal_sim_begin_write(struct petal_sim *sim, uint64_t value);

/** petal_sim_begin_read() - the same for a read. The register begins with 0 */
uint64_t petal_sim_begin_read(struct petal_sim *sim);

/**
 * petal_sim_end() - record that an operation has succeeded
 * @value: the result of a read; ignored for a write
 *
 * A write without this call, such as one that has timed out, may take effect later or never.
 */
void petal_sim_end(struct petal_sim *sim, uint64_t operation, uint64_t value);

/** enum petal_sim_promise - The first three also forbid an item that nobody has sent */
enum petal_sim_promise {
	PETAL_SIM_NO_LOSS = 1,
	PETAL_SIM_NO_REPEAT = 2,
	/* The items of each stream first arrive in the order in which they were first sent. */
	PETAL_SIM_IN_ORDER = 4,
	/* Each operation on the register takes effect at one moment between its start and end. */
	PETAL_SIM_LINEARIZABLE = 8,
};

/**
 * petal_sim_check() - fail the run unless the records keep all @promises
 *
 * Return: 0; -ECANCELED: the run has failed.
 */
int petal_sim_check(struct petal_sim *sim, unsigned promises);

#ifdef __cplusplus
}
#endif

#endif

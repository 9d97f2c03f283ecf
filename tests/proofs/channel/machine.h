/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_CHANNEL_MACHINE_H
#define PETAL_TESTS_PROOFS_CHANNEL_MACHINE_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: machine - the clock, the sleeps and the options of the proofs of channels
 *
 * The programs of a channel look for dead peers once a second, which is too slow for thousands of
 * deaths. So the linker sends the library's clock readings and sleeps here (--wrap). Files, locks,
 * pipes and processes are real.
 *
 * In virtual time, only one process runs at a time, and a sleep moves the clock to its end. So the
 * load of the host changes no result. In fast time, processes really sleep, but the clock runs
 * MACHINE_SPEED times as fast.
 */

#define MACHINE_SPEED 50u

/**
 * struct machine - the state that all processes of a proof share
 * @now_ns: the virtual time
 * @wakes: calls of FUTEX_WAKE
 * @long_sleeps: sleeps in virtual time that lasted more than 50 ms, because nobody ended them
 * @where: the case under test, with which a message about a failure begins
 */
struct machine {
	uint64_t now_ns;
	uint64_t wakes;
	uint64_t long_sleeps;
	char where[256];
};

/**
 * struct machine_options - the command line
 * @folder: --dir, an empty folder for the channel
 * @only: --only, the names of the cases to run, as a pattern of the shell
 * @sequel: --sequel, the only sequel that crash.c tries; NULL: all
 * @seed: --seed
 * @amount: --amount, whose unit each program defines
 * @is_list: --list: only print the names of the cases
 */
struct machine_options {
	const char *folder;
	const char *only;
	const char *sequel;
	uint64_t seed;
	uint64_t amount;
	bool is_list;
};

extern struct machine *machine;
extern struct machine_options machine_options;

/* Runs before each access to a shared word, and with @word NULL in each virtual sleep. */
extern void (*machine_hook)(const volatile void *word, unsigned bytes,
			    bool is_store, uintptr_t place);

/** machine_start() - read the command line, and choose virtual or fast time */
void machine_start(int argc, char **argv, bool is_virtual);

/** machine_wants() - whether to run a case; for --list, print its name instead */
bool machine_wants(const char *name);

/** machine_share() - zeroed memory that later children share */
void *machine_share(uint64_t bytes);

/** machine_fork() - fork a child that ends with its parent */
int machine_fork(void);

/** machine_random() - a number below @bound, from a sequence that @state determines */
uint64_t machine_random(uint64_t *state, uint64_t bound);

/** machine_fail() - print what is wrong, and end this process with status 1 */
_Noreturn void machine_fail(const char *format, ...)
	__attribute__((format(printf, 1, 2)));

#define EXPECT(condition, ...) \
	((condition) ? (void)0 : machine_fail(__VA_ARGS__))

#endif

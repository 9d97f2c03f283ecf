/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulated processes. A boot function may wait, as the main thread of a real process does. So it
 * runs on a stack of its own, a fiber, and each of its sleeps returns to the simulation.
 */
#include <malloc.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <ucontext.h>
#include <unistd.h>

#include "actors/sched/simulated.h"
#include "rings/channel/far.h"
#include "shm/error.h"
#include "topology/sim/private.h"

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#endif

#define FIBER_BYTES (1u << 20)
#define GUARD_BYTES (64u << 10)

/* It lies at the top of its stack. */
struct sim_fiber {
	ucontext_t own, caller;
	bool has_returned;
};

_Thread_local struct petal_sim *sim_current;

uint64_t petal_sim_now_ns(const struct petal_sim *sim)
{
	return petal_kernel_now_ns(sim->kernel);
}

uint64_t petal_sim_events(const struct petal_sim *sim)
{
	return petal_kernel_steps(sim->kernel);
}

uint64_t petal_sim_random(struct petal_sim *sim, uint64_t bound)
{
	uint64_t number = petal_mix(sim->random += PETAL_MIX_STEP);

	return bound ? number % bound : number;
}

void sim_after(struct petal_sim *sim, uint64_t delay_ns,
	       petal_kernel_call *call, void *arg, const void *bytes,
	       size_t length)
{
	if (petal_kernel_after(sim->kernel, delay_ns, call, arg, bytes, length))
		sim_lack(sim);
	else
		sim->pending++;
}

void sim_event_begin(struct petal_sim *sim)
{
	sim->pending--;
	sim->record->outcome.now_ns = petal_sim_now_ns(sim);
}

/* ---- private variables ---- */

static void variables_move(struct petal_sim *sim, bool is_saved)
{
	uint8_t *copy = sim->owner ? sim->owner->variables : sim->first_values;

	for (size_t i = 0; i < sim->variable_count; i++) {
		const struct sim_variable *variable = &sim->variables[i];

		memcpy(is_saved ? copy : variable->at,
		       is_saved ? variable->at : copy, variable->bytes);
		copy += variable->bytes;
	}
}

/* @process: NULL: the scenario. */
static void variables_lend(struct petal_sim *sim, struct sim_process *process)
{
	if (sim->owner == process)
		return;
	variables_move(sim, true);
	sim->owner = process;
	variables_move(sim, false);
}

int petal_sim_private(struct petal_sim *sim, void *variable, size_t bytes)
{
	struct sim_variable *variables;
	uint8_t *values;

	if (sim->first)
		return sim_misuse(
			sim, -EINVAL,
			"petal_sim_private() comes too late: expected it before the first process");
	variables = sim_grow(sim->variables, sim->variable_count,
			     sizeof(*variables));
	if (!variables)
		return sim_lack(sim);
	sim->variables = variables;
	values = realloc(sim->first_values, sim->variable_bytes + bytes + 1);
	if (!values)
		return sim_lack(sim);
	sim->first_values = values;
	variables[sim->variable_count++] =
		(struct sim_variable){ variable, bytes };
	sim->variable_bytes += bytes;
	return 0;
}

/* ---- fibers ---- */

/* As swapcontext(3), about which AddressSanitizer would warn in each run. */
static void fiber_switch(ucontext_t *from, const ucontext_t *to)
{
	volatile bool is_back = false;

	getcontext(from);
	if (is_back)
		return;
	is_back = true;
	setcontext(to);
}

static uint8_t *stack_of(struct sim_fiber *fiber)
{
	return (uint8_t *)(fiber + 1) - FIBER_BYTES;
}

static void fiber_free(struct sim_fiber *fiber)
{
	if (!fiber)
		return;
#if defined(__SANITIZE_ADDRESS__)
	ASAN_UNPOISON_MEMORY_REGION(stack_of(fiber), FIBER_BYTES);
#endif
	munmap(stack_of(fiber) - GUARD_BYTES, GUARD_BYTES + FIBER_BYTES);
}

static void fiber_main(void)
{
	struct sim_process *process = sim_current->running;
	int err = process->boot(process->sched, process->context);

	if (err < 0)
		petal_sim_fail(
			process->sim, "the boot function of %s has failed: %s",
			process->name,
			err == -ENOSPC
				? "it has reached a limit, such as that of 127 connected processes"
				: petal_strerror(err));
	process->fiber->has_returned = true;
}

static struct sim_fiber *fiber_map(void)
{
	uint8_t *memory = mmap(NULL, GUARD_BYTES + FIBER_BYTES,
			       PROT_READ | PROT_WRITE,
			       MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);

	if (memory == MAP_FAILED)
		return NULL;
	mprotect(memory, GUARD_BYTES, PROT_NONE);
	return (struct sim_fiber *)(void *)(memory + GUARD_BYTES +
					    FIBER_BYTES) -
	       1;
}

static void fiber_prepare(struct sim_fiber *fiber)
{
	fiber->has_returned = false;
	getcontext(&fiber->own);
	fiber->own.uc_stack.ss_sp = stack_of(fiber);
	fiber->own.uc_stack.ss_size = FIBER_BYTES - sizeof(*fiber);
	fiber->own.uc_link = &fiber->caller;
	makecontext(&fiber->own, fiber_main, 0);
}

static void fiber_continue(struct sim_process *process)
{
	struct petal_sim *sim = process->sim;
	struct sim_fiber *fiber = process->fiber;

	process->boot_ns = PETAL_CLOCK_NEVER;
	sim->booting = fiber;
	fiber_switch(&fiber->caller, &fiber->own);
	sim->booting = NULL;
	if (fiber->has_returned) {
		fiber_free(sim->spare);
		sim->spare = fiber;
		process->fiber = NULL;
	}
}

/* ---- a process ---- */

static void stray(void *context)
{
	const struct sim_process *process = context;

	sim_misuse(
		process->sim, -EINVAL,
		"an actor of %s has used the scheduler of %s: "
		"expected petal_sim_private() for the global variable that holds it",
		process->sim->running->name, process->name);
}

static void process_start(struct sim_process *process)
{
	static const struct petal_sched_world world = { network_call, stray };
	struct petal_sim *sim = process->sim;
	int err;

	process->boot_ns = PETAL_CLOCK_NEVER;
	process->options.seed =
		petal_mix(sim->plan.seed + petal_fault_way(process->name, "") +
			  process->boots) |
		1;
	err = petal_sched_open(&process->options, &process->sched);
	if (!err)
		err = petal_sched_simulate(process->sched, process->own, &world,
					   process, &process->porter);
	process->fiber = sim->spare ? sim->spare : fiber_map();
	sim->spare = NULL;
	if (err || !process->fiber) {
		sim_misuse(sim, err, "cannot open the scheduler of %s: %s",
			   process->name, petal_strerror(err ? err : -ENOMEM));
		return;
	}
	fiber_prepare(process->fiber);
	variables_lend(sim, NULL);
	if (sim->variable_bytes) {
		variables_move(sim, true);
		memcpy(process->variables, sim->first_values,
		       sim->variable_bytes);
	}
	if (process->boots++)
		record_alarm(sim, process->id, "boots again");
	process->dropped = 0;
	process->boot_ns = petal_sim_now_ns(sim);
}

static void process_stop(struct sim_process *process)
{
	fiber_free(process->fiber);
	if (process->sched)
		petal_sched_close(process->sched);
	process->fiber = NULL;
	process->sched = NULL;
	process->timer_ns = PETAL_CLOCK_NEVER;
}

static void process_run(struct sim_process *process, uint64_t now_ns)
{
	struct petal_sim *sim = process->sim;
	struct petal_sched_counts counts;

	sim->running = process;
	sim->record->outcome.running = process->id;
	variables_lend(sim, process);
	if (process->fiber && process->boot_ns <= now_ns)
		fiber_continue(process);
	process->timer_ns = petal_sched_run(process->sched, now_ns);
	sim->running = NULL;
	sim->record->outcome.running = SIM_NOBODY;
	if (!sim->is_child)
		return;
	petal_sched_counts(process->sched, &counts);
	if (counts.dropped == process->dropped)
		return;
	record_alarm(sim, process->id, "a behaviour has returned an error");
	sim->record->outcome.erring = process->id;
	process->dropped = counts.dropped;
}

static void alarm_ring(void *arg, const void *bytes, size_t length)
{
	struct sim_process *process = arg;

	(void)bytes, (void)length;
	sim_event_begin(process->sim);
	if (process->alarm_ns == petal_sim_now_ns(process->sim))
		process->alarm_ns = PETAL_CLOCK_NEVER;
	sim_serve(process);
}

void sim_serve_after(struct sim_process *process, uint64_t delay_ns)
{
	sim_after(process->sim, delay_ns, alarm_ring, process, NULL, 0);
}

static uint64_t sooner(uint64_t a_ns, uint64_t b_ns)
{
	return a_ns < b_ns ? a_ns : b_ns;
}

void sim_serve(struct sim_process *process)
{
	uint64_t now_ns = petal_sim_now_ns(process->sim), due_ns;

	if (!process->sched && process->boot_ns <= now_ns)
		process_start(process);
	process->has_work |= sooner(process->timer_ns, process->boot_ns) <=
			     now_ns;
	for (;;) {
		due_ns = network_pump(process);
		if (!process->sched || !process->has_work)
			break;
		process->has_work = false;
		process_run(process, now_ns);
	}
	due_ns = sooner(due_ns, sooner(process->timer_ns, process->boot_ns));
	if (due_ns < process->alarm_ns) {
		process->alarm_ns = due_ns > now_ns ? due_ns : now_ns;
		sim_serve_after(process, process->alarm_ns - now_ns);
	}
}

void sim_crash(struct sim_process *process, uint64_t for_ns, bool with_router)
{
	uint64_t boot_ns =
		petal_clock_after_ns(petal_sim_now_ns(process->sim), for_ns);

	if (process->sched)
		record_alarm(process->sim, process->id, "crashes");
	if (process->sched || boot_ns > process->boot_ns)
		process->boot_ns = boot_ns;
	process_stop(process);
	store_lose(process, with_router);
	network_lose(process, with_router);
	sim_serve(process);
}

struct sim_process *sim_find(const struct petal_sim *sim, const char *name)
{
	struct sim_process *process = sim->first;

	while (process && strcmp(process->name, name) != 0)
		process = process->next;
	return process;
}

int petal_sim_process(struct petal_sim *sim, const char *name,
		      petal_sim_boot *boot, void *context)
{
	size_t length = strcspn(name, "@");
	const char *node = name + length + (name[length] != 0);
	struct sim_process *process;
	uint32_t id;

	if (!petal_far_is_name(name, length, PETAL_SCHED_NAME_BYTES - 1) ||
	    !petal_far_is_name(node, strlen(node), PETAL_FAR_NODE_MAX))
		return sim_misuse(
			sim, -EINVAL,
			"'%.200s' is no name of a process: expected PROCESS@NODE, "
			"of letters, digits, '.', '_' and '-'",
			name);
	id = record_name(sim->record, name);
	if (id == SIM_NOBODY || !boot || sim_find(sim, name))
		return sim_misuse(
			sim, -EINVAL,
			"cannot add the process %s: expected a new name, a boot function, "
			"and fewer than %u names",
			name, SIM_NAMES);
	process = malloc(sizeof(*process) + sim->variable_bytes);
	if (!process)
		return sim_lack(sim);
	*process = (struct sim_process){
		.sim = sim,
		.id = id,
		.node = process->name + length + 1,
		.boot = boot,
		.context = context,
		.options = sim->options,
		.variables = (uint8_t *)(process + 1),
		.timer_ns = PETAL_CLOCK_NEVER,
		.alarm_ns = PETAL_CLOCK_NEVER,
	};
	strcpy(process->name, name);
	memcpy(process->own, name, length);
	*sim->end = process;
	sim->end = &process->next;
	sim_serve_after(process, 0);
	return 0;
}

static int count_words(char *const *argv)
{
	int count = 0;

	while (argv[count])
		count++;
	return count;
}

static int boot_program(struct petal_sched *sched, void *context)
{
	struct sim_process *const process = sim_current->running;
	jmp_buf exit_to;

	(void)sched;
	process->exit_to = &exit_to;
	if (setjmp(exit_to) == 0)
		process->status =
			process->program(count_words(context), context);
	if (process->status != 0)
		petal_sim_fail(process->sim, "%s has ended with the status %d",
			       process->name, process->status);
	return 0;
}

int petal_sim_program(struct petal_sim *sim, const char *name,
		      int (*program)(int argc, char **argv), char **argv)
{
	int err = petal_sim_process(
		sim, name, program && argv ? boot_program : NULL, argv);

	if (err == 0)
		sim_find(sim, name)->program = program;
	return err;
}

void petal_sim_options(struct petal_sim *sim,
		       const struct petal_sched_options *options)
{
	sim->options = *options;
	sim->options.threads = 0;
	sim->options.home = NULL;
	sim->options.blocked_ns = 0;
	sim->options.stack_signal = 0;
}

/* ---- time ---- */

static void run_until(struct petal_sim *sim, uint64_t end_ns,
		      bool stops_at_failure)
{
	sim->is_running = true;
	/* The scenario may have used the schedulers. */
	for (struct sim_process *process = sim->first; process;
	     process = process->next) {
		process->has_work = true;
		if (process->sched)
			sim_serve(process);
	}
	while ((sim->pending || end_ns != PETAL_CLOCK_NEVER) &&
	       !(stops_at_failure && petal_sim_failure(sim)) &&
	       petal_kernel_step(sim->kernel, end_ns))
		continue;
	sim->record->outcome.now_ns = petal_sim_now_ns(sim);
	variables_lend(sim, sim->viewed);
	sim->is_running = false;
}

int petal_sim_run(struct petal_sim *sim, uint64_t for_ns)
{
	if (sim->is_running)
		sim_misuse(
			sim, -EINVAL,
			"an actor or a boot function has called petal_sim_run(): "
			"expected that call only in the scenario");
	else
		run_until(sim,
			  petal_clock_after_ns(petal_sim_now_ns(sim), for_ns),
			  true);
	return petal_sim_failure(sim) ? -ECANCELED : 0;
}

void sim_sleep(struct petal_sim *sim, uint64_t for_ns)
{
	uint64_t end_ns = petal_clock_after_ns(petal_sim_now_ns(sim), for_ns);

	if (sim->booting) {
		sim->running->boot_ns = end_ns + (for_ns == 0);
		fiber_switch(&sim->booting->own, &sim->booting->caller);
	} else if (!sim->is_running) {
		run_until(sim, end_ns, false);
	}
}

struct petal_sched *petal_sim_sched(struct petal_sim *sim, const char *name)
{
	struct sim_process *process = sim_find(sim, name);

	if (!process || !process->sched)
		return NULL;
	if (!sim->is_running) {
		sim->viewed = process;
		variables_lend(sim, process);
	}
	return process->sched;
}

void petal_sim_latency(struct petal_sim *sim, uint64_t least_ns,
		       uint64_t more_ns)
{
	/* Without any latency, two actors could keep the clock from moving. */
	sim->least_ns = sooner(least_ns ? least_ns : 1, PETAL_S(3600));
	sim->more_ns = sooner(more_ns, PETAL_S(3600));
}

/* ---- opening ---- */

int sim_open(const struct sim_plan *plan, struct sim_record *shared,
	     struct petal_sim **ret_sim)
{
	struct petal_sim *sim;

	if (sim_current)
		return -EBUSY;
	sim = malloc(sizeof(*sim));
	if (!sim)
		return -ENOMEM;
	*sim = (struct petal_sim){
		.plan = *plan,
		.record = shared ? shared : record_open(false),
		.is_child = shared != NULL,
		.random = petal_mix(plan->seed),
		.least_ns = PETAL_MS(1),
		.more_ns = PETAL_MS(1),
		.end = &sim->first,
	};
	if (!sim->record || petal_kernel_open(plan->seed, &sim->kernel)) {
		petal_sim_close(sim);
		return -ENOMEM;
	}
	/* A scheduler uses little of its large tables, so they need small and untouched pages. */
	prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
	mallopt(M_MMAP_THRESHOLD, 256 << 10);
	srandom((unsigned)petal_sim_random(sim, 0));
	*ret_sim = sim_current = sim;
	return 0;
}

int petal_sim_open(uint64_t seed, struct petal_sim **ret_sim)
{
	return sim_open(&(struct sim_plan){ .seed = seed }, NULL, ret_sim);
}

void petal_sim_close(struct petal_sim *sim)
{
	if (!sim)
		return;
	variables_lend(sim, NULL);
	for (struct sim_process *process = sim->first; process;
	     process = process->next)
		process_stop(process);
	store_free(sim);
	for (struct sim_process *process = sim->first, *next; process;
	     process = next) {
		next = process->next;
		network_free(process);
		free(process);
	}
	fiber_free(sim->spare);
	petal_kernel_close(sim->kernel);
	history_free(sim->history);
	if (!sim->is_child)
		record_close(sim->record);
	free(sim->variables);
	free(sim->first_values);
	free(sim->rules);
	free(sim->cuts);
	free(sim);
	sim_current = NULL;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The signal's handler may run at any instruction, so it takes no lock and no
 * memory. backtrace(3) allocates memory only in its first call, and
 * petal_stack_open() makes that one.
 *
 * A signal may come late. Then nobody waits for the answer any more, or a later
 * request gets it.
 *
 * Only a thread itself can read its stack safely, so it gets a signal, which
 * the program chooses. Rejected: ptrace(2), which needs another process, and a
 * permission that containers lack.
 */
#include "actors/stack.h"

#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <link.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>

#include "shm/clock.h"
#include "shm/invariant.h"

/* Frames of the handler, and of the kernel's call to it. */
#define OWN_FRAMES 8u

enum { IDLE, ASKED, WRITES, DONE };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned opened[_NSIG];

static _Thread_local struct petal_stack *own
	__attribute__((tls_model("initial-exec")));

/*
 * Number of frames up to the handler's caller. The interrupted function
 * follows.
 */
static unsigned skip_own(void *const *all, unsigned count, const void *caller)
{
	for (unsigned i = 0; i < count; i++)
		if (all[i] == caller)
			return i + 1;
	return 0;
}

static void write_frames(struct petal_stack *stack, const void *caller)
{
	void *all[PETAL_STACK_FRAMES_MAX + OWN_FRAMES];
	unsigned count = (unsigned)backtrace(all, sizeof(all) / sizeof(*all));
	unsigned first = skip_own(all, count, caller), n = 0;

	/*
	 * All other frames are return addresses, which may belong to the next
	 * line. So subtract 1.
	 */
	for (; first + n < count && n < PETAL_STACK_FRAMES_MAX; n++)
		stack->frames[n] = (const char *)all[first + n] - (n > 0);
	stack->frame_count = n;
}

static void answer(int signal)
{
	struct petal_stack *stack = own;
	uint32_t state = ASKED;
	int saved = errno;

	(void)signal;
	/* [ASK] Acquire: the caller has finished reading the last frames. */
	if (stack == NULL ||
	    !petal_cas(&stack->state, &state, WRITES, PETAL_ACQUIRE(ASK)))
		return;
	write_frames(stack, __builtin_return_address(0));
	PETAL_INVARIANT("stack.frames_change_only_in_writes",
			petal_load(&stack->state, PETAL_RELAXED) == WRITES);
	/* [ANSWER] Release: the frames are complete. */
	petal_store(&stack->state, DONE, PETAL_RELEASE(ANSWER));
	petal_doorbell_ring(&stack->answered, PETAL_DOORBELL_ALL);
	errno = saved;
}

static bool has_handler(int signal, void (*handler)(int))
{
	struct sigaction now;

	return sigaction(signal, NULL, &now) == 0 && now.sa_handler == handler;
}

int petal_stack_open(int signal)
{
	const struct sigaction ours = {
		.sa_handler = answer,
		.sa_flags = SA_RESTART | SA_ONSTACK,
	};
	bool is_free;
	void *frame;

	if (signal < SIGRTMIN || signal > SIGRTMAX)
		return -EINVAL;
	if (backtrace(&frame, 1) == 0)
		return -ENOSYS;
	pthread_mutex_lock(&lock);
	is_free = has_handler(signal, opened[signal] > 0 ? answer : SIG_DFL);
	if (is_free && opened[signal]++ == 0)
		sigaction(signal, &ours, NULL);
	pthread_mutex_unlock(&lock);
	return is_free ? 0 : -EBUSY;
}

void petal_stack_close(int signal)
{
	const struct sigaction by_default = { .sa_handler = SIG_DFL };

	pthread_mutex_lock(&lock);
	if (--opened[signal] == 0 && has_handler(signal, answer))
		sigaction(signal, &by_default, NULL);
	pthread_mutex_unlock(&lock);
}

void petal_stack_enroll(struct petal_stack *stack, int signal)
{
	sigset_t one;

	own = stack;
	sigemptyset(&one);
	sigaddset(&one, signal);
	pthread_sigmask(SIG_UNBLOCK, &one, NULL);
}

static bool has_answered(const struct petal_stack *stack)
{
	/* [ANSWER] Acquire: the frames are complete. */
	return petal_load(&stack->state, PETAL_ACQUIRE(ANSWER)) == DONE;
}

static int await(struct petal_stack *stack, uint64_t deadline_ns)
{
	uint32_t seen;

	while (!has_answered(stack)) {
		if (petal_clock_now_ns() >= deadline_ns)
			return ETIMEDOUT;
		seen = petal_doorbell_arm(&stack->answered);
		if (!has_answered(stack))
			petal_doorbell_wait(&stack->answered, seen,
					    deadline_ns);
	}
	return 0;
}

int petal_stack_ask(struct petal_stack *stack, pthread_t thread, int signal,
		    uint64_t deadline_ns)
{
	uint32_t state = ASKED;
	int err;

	if (petal_load(&stack->state, PETAL_RELAXED) == WRITES)
		return -EAGAIN;
	/* [ASK] Release: this thread has finished reading the last frames. */
	petal_store(&stack->state, ASKED, PETAL_RELEASE(ASK));
	err = pthread_kill(thread, signal);
	if (err == 0)
		err = await(stack, deadline_ns);
	if (err != 0)
		petal_cas(&stack->state, &state, IDLE, PETAL_RELAXED);
	return -err;
}

void petal_stack_text(const void *frame, char *text, size_t text_bytes)
{
	struct link_map *map;
	Dl_info info;

	if (dladdr1(frame, &info, (void **)&map, RTLD_DL_LINKMAP) == 0)
		snprintf(text, text_bytes, "%p", frame);
	else
		snprintf(text, text_bytes, "%s+%#tx%s%s", info.dli_fname,
			 (const char *)frame - (const char *)map->l_addr,
			 info.dli_sname == NULL ? "" : " ",
			 info.dli_sname == NULL ? "" : info.dli_sname);
}

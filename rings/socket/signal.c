/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The program's signal handlers. Each runs through a relay, which tells a spin
 * that it was interrupted, and a write that it is in a handler.
 *
 * A handler never runs while its thread holds a lock of ours. The relay holds
 * the signal, and the end of the lock sends it again. So a handler may use any
 * socket, block, throw, jump or end its thread.
 *
 * A real-time signal with data cannot be sent again: it would queue behind later
 * ones, or find the queue full. So the later ones stay blocked in the kernel, and
 * the end of the lock calls the handler itself.
 *
 * A relay belongs to one handler for good. So it is a true stand-in, also for
 * a program that learns its address by a raw call, and no lock is needed.
 */

#include <signal.h>
#include <sys/time.h>
#include <ucontext.h>

#include "rings/socket/private.h"

/* The kernel passes three arguments to both kinds of handler. */
typedef void (*handler_t)(int, siginfo_t *, void *);

_Thread_local struct petal_u64 signal_handled;
_Thread_local struct petal_u32 signal_depth;

/* clang-format off */
#define EIGHT(X, n) X(n##0) X(n##1) X(n##2) X(n##3) X(n##4) X(n##5) X(n##6) X(n##7)
#define EACH_RELAY(X) EIGHT(X, 00) EIGHT(X, 01) EIGHT(X, 02) EIGHT(X, 03)
/* clang-format on */
#define RELAYS 32

static struct petal_u64 handlers[RELAYS];

static handler_t handler_of(int index)
{
	return (handler_t)(uintptr_t)petal_load(&handlers[index],
						PETAL_SEQ_CST(HANDLER));
}

static uint64_t bit_of(int number)
{
	return UINT64_C(1) << ((unsigned)number - 1) % 64;
}

static const handler_t relays[RELAYS];

#define HELD 16         /* signals */
#define INFO_BYTES 48   /* of a siginfo_t; the kernel keeps no more */
#define FIRST_QUEUED 32 /* the kernel's first real-time signal */

struct held {
	unsigned char info[INFO_BYTES];
	uint64_t mask; /* that the handler adds */
	struct petal_u32 times;
	uint8_t number, index;
	bool is_called; /* and not sent again */
	bool on_stack;
};

_Thread_local struct petal_u32 signal_held;
static _Thread_local struct held held[HELD];
static _Thread_local struct petal_u64 blocked; /* by hold() */

static int ask_action(int number, const struct sigaction *action,
		      struct sigaction *old);

/* Keeps the real-time signals in the kernel when the relay has returned. */
static void block_queued(ucontext_t *context)
{
	for (int number = SIGRTMIN; number <= SIGRTMAX; number++) {
		if (sigismember(&context->uc_sigmask, number))
			continue;
		sigaddset(&context->uc_sigmask, number);
		petal_or(&blocked, bit_of(number), PETAL_SEQ_CST(HANDLER));
	}
}

/* Returns false if the handler has to run now. */
static bool hold(int number, const siginfo_t *info, ucontext_t *context,
		 int index)
{
	siginfo_t plain = { .si_signo = number, .si_code = SI_TKILL };
	struct sigaction action;
	bool has_info, is_called;
	struct held *one;
	uint32_t place;

	if (!filter_is_open() || ask_action(number, NULL, &action))
		return false;
	/* Only SA_SIGINFO gives data and a context. */
	has_info = action.sa_flags & SA_SIGINFO && info && context;
	is_called = has_info && number >= FIRST_QUEUED;
	if (is_called || (has_info && PEEK(blocked)))
		block_queued(context);
	for (place = 0; !is_called && place < LEAST(PEEK(signal_held), HELD);
	     place++) {
		if (held[place].number != number)
			continue;
		/* The kernel, too, merges equal signals below the real-time ones. */
		petal_add(&held[place].times, number >= FIRST_QUEUED,
			  PETAL_SEQ_CST(HANDLER));
		return true;
	}
	place = petal_add(&signal_held, 1, PETAL_SEQ_CST(HANDLER));
	if (place >= HELD)
		return false;
	one = &held[place];
	memcpy(one->info, has_info ? info : &plain, INFO_BYTES);
	memcpy(&one->mask, &action.sa_mask, sizeof(one->mask));
	one->mask |= action.sa_flags & SA_NODEFER ? 0 : bit_of(number);
	one->index = (uint8_t)index;
	one->is_called = is_called;
	one->on_stack = action.sa_flags & SA_ONSTACK;
	petal_store(&one->times, 1, PETAL_SEQ_CST(HANDLER));
	petal_compiler_fence(PETAL_SEQ_CST(HANDLER));
	one->number = (uint8_t)number;
	if (!is_called && (unsigned)action.sa_flags & SA_RESETHAND &&
	    action.sa_handler == SIG_DFL) {
		action.sa_sigaction = relays[index];
		ask_action(number, &action, NULL);
	}
	petal_or(&signal_handled, bit_of(number), PETAL_SEQ_CST(HANDLER));
	return true;
}

static void run(int number, siginfo_t *info, void *context, int index)
{
	uint32_t depth = petal_add(&signal_depth, 1, PETAL_SEQ_CST(HANDLER));

	handler_of(index)(number, info, context);
	petal_store(&signal_depth, depth, PETAL_SEQ_CST(HANDLER));
	petal_or(&signal_handled, bit_of(number), PETAL_SEQ_CST(HANDLER));
}

static void set_mask(uint64_t mask, uint64_t *ret_before)
{
	RAW(rt_sigprocmask, SIG_SETMASK, &mask, ret_before, sizeof(mask));
}

/* makecontext() passes no pointer. */
static _Thread_local struct delivery {
	const struct held *one;
	uint64_t mask;    /* of the thread; the handler may change it */
	uint64_t waiting; /* signals whose turn comes later */
} * delivery;

/* Does the kernel's part. All signals are blocked before and after. */
static void deliver(void)
{
	struct delivery *own = delivery;
	siginfo_t info = { 0 };
	ucontext_t context = { 0 };

	memcpy(&info, own->one->info, INFO_BYTES);
	getcontext(&context);
	memcpy(&context.uc_sigmask, &own->mask, sizeof(own->mask));
	set_mask(own->mask | own->one->mask | own->waiting, NULL);
	run(own->one->number, &info, &context, own->one->index);
	set_mask(UINT64_MAX, NULL);
	memcpy(&own->mask, &context.uc_sigmask, sizeof(own->mask));
}

__attribute__((noinline)) static void deliver_on(const stack_t *stack)
{
	ucontext_t there, back;

	getcontext(&there);
	there.uc_stack = *stack;
	there.uc_link = &back;
	makecontext(&there, deliver, 0);
	swapcontext(&back, &there);
}

/* Lets the handlers of the held signals run before it returns. */
void signal_release(void)
{
	long pid = RAW(getpid), tid = RAW(gettid);
	struct delivery own = { 0 };
	struct held list[HELD];
	uint32_t count;

	set_mask(UINT64_MAX, &own.mask);
	own.mask &= ~petal_swap(&blocked, 0, PETAL_SEQ_CST(HANDLER));
	count = petal_swap(&signal_held, 0, PETAL_SEQ_CST(HANDLER));
	count = LEAST(count, HELD);
	memcpy(list, held, sizeof(held));
	memset(held, 0, sizeof(held));
	for (struct held *one = list; one < list + count; one++) {
		siginfo_t info = { 0 };

		memcpy(&info, one->info, INFO_BYTES);
		for (uint32_t i = 0; !one->is_called && i < PEEK(one->times);
		     i++)
			RAW(rt_tgsigqueueinfo, pid, tid, one->number, &info);
	}
	for (own.one = list; own.one < list + count; own.one++) {
		stack_t stack = { .ss_flags = SS_DISABLE };

		if (!own.one->is_called)
			continue;
		own.waiting = 0;
		for (const struct held *at = own.one + 1; at < list + count;
		     at++)
			own.waiting |= at->is_called ? bit_of(at->number) : 0;
		if (own.one->on_stack)
			KERNEL(sigaltstack, 0, &stack);
		delivery = &own;
		if (stack.ss_flags)
			deliver();
		else
			deliver_on(&stack);
		delivery = NULL;
	}
	set_mask(own.mask, NULL);
}

__attribute__((noinline)) static void relay(int number, siginfo_t *info,
					    void *context, int index)
{
	/* abort() would not come back to the end of the lock. */
	if (!(lock_depth || PEEK(signal_held)) || number == SIGABRT ||
	    !hold(number, info, context, index))
		run(number, info, context, index);
}

#define RELAY(index)                                                          \
	static void relay_##index(int number, siginfo_t *info, void *context) \
	{                                                                     \
		relay(number, info, context, index);                          \
	}
EACH_RELAY(RELAY)

#define RELAY_NAME(index) relay_##index,
static const handler_t relays[RELAYS] = { EACH_RELAY(RELAY_NAME) };

/* Replaces the handler of @action by its relay, if one is left. */
static void wrap(int number, struct sigaction *action)
{
	/* A fault interrupts no wait, and its handler may lack thread-local data. */
	if (number == SIGSEGV || number == SIGBUS || number == SIGILL ||
	    number == SIGFPE || number == SIGTRAP || number == SIGSYS ||
	    action->sa_handler == SIG_DFL || action->sa_handler == SIG_IGN ||
	    action->sa_handler == SIG_ERR || action->sa_handler == SIG_HOLD)
		return;
	for (int i = 0; i < RELAYS && action->sa_sigaction != relays[i]; i++) {
		uint64_t handler = (uintptr_t)action->sa_sigaction, found = 0;

		if (petal_cas(&handlers[i], &found, handler,
			      PETAL_SEQ_CST(HANDLER)) ||
		    found == handler) {
			action->sa_sigaction = relays[i];
			return;
		}
	}
}

static void unwrap(struct sigaction *action)
{
	for (int i = 0; i < RELAYS; i++) {
		if (action->sa_sigaction == relays[i]) {
			action->sa_sigaction = handler_of(i);
			return;
		}
	}
}

HOOK(int, sigaction, int number, const struct sigaction *action,
     struct sigaction *old)
{
	struct sigaction copy;
	int result;

	if (action) {
		copy = *action;
		wrap(number, &copy);
	}
	result = REAL(sigaction)(number, action ? &copy : NULL, old);
	if (!result && old)
		unwrap(old);
	return result;
}

static int ask_action(int number, const struct sigaction *action,
		      struct sigaction *old)
{
	return REAL(sigaction)(number, action, old);
}

#define HOOK_SIGNAL(name)                                                  \
	HOOK(sighandler_t, name, int number, sighandler_t handler)         \
	{                                                                  \
		struct sigaction action = { .sa_handler = handler };       \
                                                                           \
		wrap(number, &action);                                     \
		action.sa_handler = REAL(name)(number, action.sa_handler); \
		unwrap(&action);                                           \
		return action.sa_handler;                                  \
	}

HOOK_SIGNAL(signal)
HOOK_SIGNAL(__sysv_signal)
HOOK_SIGNAL(sysv_signal)
HOOK_SIGNAL(bsd_signal)
HOOK_SIGNAL(ssignal)
HOOK_SIGNAL(sigset)

/* Says whether a handler would have ended poll() or its kin. @mask may be NULL. */
bool signal_ends_wait(const sigset_t *mask)
{
	for (uint64_t left = PEEK(signal_handled); left; left &= left - 1)
		if (!mask || !sigismember(mask, __builtin_ctzll(left) + 1))
			return true;
	return false;
}

/* The same for a read or write that has moved @done bytes. @option names its time-out. */
bool signal_ends_transfer(int fd, int option, size_t done)
{
	uint64_t left = PEEK(signal_handled);
	struct timeval limit = { 0 };
	socklen_t size = sizeof(limit);
	struct sigaction action;

	if (!left || !filter_is_open())
		return false;
	KERNEL(getsockopt, fd, SOL_SOCKET, option, &limit, &size);
	if (done || limit.tv_sec || limit.tv_usec)
		return true;
	for (; left; left &= left - 1)
		if (!REAL(sigaction)(__builtin_ctzll(left) + 1, NULL,
				     &action) &&
		    !(action.sa_flags & SA_RESTART))
			return true;
	return false;
}

/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The watchdog thread takes back bytes that lie unread for one whole tick. So a
 * reader who cannot see the ring gets them late, but in order.
 *
 * The thread exists only while rings are written, and while the process can spare
 * it. It also ends before the program changes its user or namespaces. Without
 * it, no byte enters a ring.
 */

#include <linux/futex.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>

#include "rings/socket/private.h"

#define TICK (5 * MS)
#define LINGER (100 * MS) /* without work, before the thread ends */
#define LEAVING SECOND    /* the longest wait for the kernel to forget it */
#define STACK_BYTES (256u << 10)
#define LARGEST_STACK (64u << 20)

enum { ABSENT, STARTING, AWAKE, ASLEEP };

static struct petal_u32 state;
static link_set watched;
static struct petal_u32 pauses;     /* calls that want no watchdog now */
static struct petal_u32 must_count; /* the last look at the limits is old */

/* Never held with a link's lock. The thread never takes it. */
static lock_t thread_lock;
static uint64_t counted_at; /* ns; 0: never */
static pthread_t thread;
static struct petal_u32 thread_id;
static struct petal_u64 left_at; /* ns */
static void *stack;              /* NULL: no thread is left to join */
static size_t stack_bytes = STACK_BYTES;

/*
 * The ring holds bytes that an unseen write has overtaken. A seen reader still
 * gets all in order. A reader who has read past them is unseen.
 */
static bool is_overtaken(struct link *link)
{
	struct stream stream;
	struct owner peer;

	return link_stream(link, &stream) && stream.acknowledged &&
	       stream.state == STATE_ESTABLISHED &&
	       !kernel_owner(&link->ends, &peer) && peer.accepted &&
	       stream.sent > link->base + peer.unread &&
	       ring_unread(ring_word(link->out));
}

/* Deals with bytes that have waited too long. The link may be gone afterwards. */
void watchdog_look(struct link *link)
{
	if (send_take_back(link) != BACK_NEVER || !link_slot(link))
		return;
	if (is_overtaken(link))
		link_reset(link, PETAL_SOCKET_HOLE);
	else
		link->stuck++;
}

/* Returns whether the link needs another tick. */
static bool tend(struct link *link)
{
	uint64_t word = ring_word(link->out),
		 fresh = link->put - link->put_then;
	uint32_t held = ring_held(word);

	link->put_then = link->put;
	if (!held) {
		/* A tick in which the reader kept up pays off the penalty. */
		link->penalty /= 2;
		return fresh;
	}
	if (held <= fresh && !(word & RING_ENDED))
		return true;
	/* Stuck bytes get looks at growing distances, for about a minute. */
	if (link->stuck & (link->stuck - 1))
		return ++link->stuck < 60 * SECOND / TICK;
	send_penalize(link);
	watchdog_look(link);
	return link_slot(link) && ring_held(ring_word(link->out));
}

static void tick(void)
{
	for (struct link *at = NULL; (at = link_next(watched, at));) {
		/* The holder may itself wait for this thread. */
		if (!lock_try(&at->lock))
			continue;
		if (!link_slot(at) || at->heir || !tend(at))
			link_mark(watched, at, false);
		link_unlock(at);
	}
}

static bool is_paused(void)
{
	return petal_load(&pauses, PETAL_SEQ_CST(WATCH));
}

/* Returns false if the thread should end. */
static bool sleep_until_needed(void)
{
	struct timespec linger = { .tv_nsec = LINGER };

	for (;;) {
		uint32_t asleep = ASLEEP;

		/* This store and look pair with those of watchdog_watch(). */
		petal_store(&state, ASLEEP, PETAL_SEQ_CST(WATCH));
		if (link_next(watched, NULL) || is_paused())
			break;
		if (KERNEL(futex, &state, FUTEX_WAIT_PRIVATE, ASLEEP,
			   &linger) == -ETIMEDOUT &&
		    petal_cas(&state, &asleep, ABSENT, PETAL_SEQ_CST(WATCH)))
			return false;
	}
	petal_store(&state, AWAKE, PETAL_SEQ_CST(WATCH));
	return true;
}

static void *run(void *unused)
{
	struct timespec pause = { .tv_nsec = TICK };

	POKE(thread_id, (uint32_t)KERNEL(gettid));
	KERNEL(prctl, PR_SET_NAME, "petalith-socket");
	for (unsigned ticks = 1;
	     (link_next(watched, NULL) || sleep_until_needed()) && !is_paused();
	     ticks++) {
		KERNEL(futex, &pauses, FUTEX_WAIT_PRIVATE, 0, &pause);
		tick();
		/* A file that this thread opened could take a number from the program. */
		if (ticks % (SECOND / TICK) == 0)
			POKE(must_count, true);
	}
	/* The last thread of a process runs its exit handlers. They must not join it. */
	POKE(signal_depth, 1);
	POKE(left_at, kernel_now());
	return unused;
}

static void join(void)
{
	int cancel;

	if (!stack)
		return;
	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
	pthread_join(thread, NULL);
	pthread_setcancelstate(cancel, NULL);
	KERNEL(munmap, stack, stack_bytes);
	stack = NULL;
}

/* The kernel still counts a thread that was just joined. Later, another may have its number. */
static void await_departure(void)
{
	while (kernel_now() - PEEK(left_at) < LEAVING &&
	       !KERNEL(tgkill, PEEK(*process.pid), PEEK(thread_id), 0))
		kernel_poll(-1, 0, 20 * US);
}

/* The stack is ours, because libc would keep one of its own for good. */
static int create(void)
{
	pthread_attr_t attributes;
	int error;

	stack = kernel_map(NULL, stack_bytes, -1);
	if (!stack)
		return ENOMEM;
	pthread_attr_init(&attributes);
	pthread_attr_setstack(&attributes, stack, stack_bytes);
	error = pthread_create(&thread, &attributes, run, NULL);
	pthread_attr_destroy(&attributes);
	if (error) {
		KERNEL(munmap, stack, stack_bytes);
		stack = NULL;
	}
	return error;
}

static bool start(void)
{
	sigset_t all, before;
	int saved = errno, error;

	join();
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	/* The program's thread-local data may need a larger stack. */
	while ((error = create()) == EINVAL && stack_bytes < LARGEST_STACK)
		stack_bytes *= 4;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	errno = saved;
	return !error;
}

static void rouse(void)
{
	uint32_t asleep = ASLEEP;

	/* A failed swap is relaxed, so the load is this end of the edge. */
	if (petal_load(&state, PETAL_SEQ_CST(WATCH)) == ASLEEP &&
	    petal_cas(&state, &asleep, AWAKE, PETAL_SEQ_CST(WATCH)))
		KERNEL(futex, &state, FUTEX_WAKE_PRIVATE, 1);
}

/* Starts the thread, or checks that it may stay. The caller holds @thread_lock. */
static bool provide(void)
{
	static bool is_ample;
	uint64_t now = kernel_now();
	uint32_t starting = STARTING;
	int saved = errno;
	bool started;

	if (!counted_at || now - counted_at >= SECOND / 2) {
		is_ample = tasks_are_ample();
		counted_at = now;
	}
	errno = saved;
	POKE(must_count, !is_ample);
	if (!is_ample || petal_load(&state, PETAL_SEQ_CST(WATCH)) != ABSENT)
		return is_ample;
	/* The thread may have come and gone before start() returns. */
	petal_store(&state, STARTING, PETAL_SEQ_CST(WATCH));
	started = start();
	petal_cas(&state, &starting, started ? AWAKE : ABSENT,
		  PETAL_SEQ_CST(WATCH));
	return started;
}

/*
 * Returns false if the process cannot spare the thread. The caller holds no lock:
 * pthread_create() may wait for an allocator that waits for a fork, which takes them.
 */
bool watchdog_provide(void)
{
	bool is_refused = false;

	if (!process_borrowed() && lock_try(&thread_lock)) {
		is_refused = !is_paused() && !provide();
		lock_drop(&thread_lock);
	}
	return !is_refused;
}

/* Runs before a write into the ring. WATCH_WANTED asks for watchdog_provide(). */
enum watch watchdog_watch(struct link *link)
{
	enum watch watch = WATCH_KEPT;
	bool is_new;

	if (is_paused())
		return WATCH_NONE;
	is_new = link_mark(watched, link, true);
	if (!is_new && !PEEK(must_count))
		return watch;
	rouse();
	if (petal_load(&state, PETAL_SEQ_CST(WATCH)) < AWAKE)
		watch = WATCH_NONE;
	/* pthread_create() is not safe in a signal handler. */
	if ((watch == WATCH_NONE || PEEK(must_count)) &&
	    !petal_load(&signal_depth, PETAL_SEQ_CST(HANDLER)))
		watch = WATCH_WANTED;
	if (watch != WATCH_KEPT && is_new)
		link_mark(watched, link, false);
	return watch;
}

/* Ends the thread, and keeps bytes out of the rings until watchdog_resume(). */
void watchdog_pause(void)
{
	petal_add(&pauses, 1, PETAL_SEQ_CST(WATCH));
	lock_take(&thread_lock);
	if (stack && !pthread_equal(thread, pthread_self())) {
		KERNEL(futex, &pauses, FUTEX_WAKE_PRIVATE, 1);
		rouse();
		join();
		await_departure();
	}
	petal_store(&state, ABSENT, PETAL_SEQ_CST(WATCH));
	for (int i = 0; i < LINK_WORDS; i++)
		petal_store(&watched[i], 0, PETAL_SEQ_CST(MEMBERS));
	lock_drop(&thread_lock);
}

void watchdog_resume(void)
{
	petal_add(&pauses, MINUS_ONE, PETAL_SEQ_CST(WATCH));
}

void watchdog_forked(void)
{
	petal_store(&thread_lock, 0, PETAL_SEQ_CST(LOCK));
	petal_store(&pauses, 0, PETAL_SEQ_CST(WATCH));
	petal_store(&state, ABSENT, PETAL_SEQ_CST(WATCH));
	for (int i = 0; i < LINK_WORDS; i++)
		petal_store(&watched[i], 0, PETAL_SEQ_CST(MEMBERS));
	counted_at = 0;
	/* After a raw clone(), libc's list of threads still leads into the stack. */
	stack = NULL;
}

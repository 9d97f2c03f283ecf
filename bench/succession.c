/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/succession.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/mem2.h"
#include "shm/clock.h"
#include "shm/error.h"

#define WAIT_NS PETAL_S(120) /* only ends a hang */
#define TOLD_NS PETAL_S(1)
#define DRAIN_NS PETAL_S(1)
#define PACE_RECORDS 1024u
#define RING_BYTES (UINT64_C(1) << 20)
#define TAKE_MAX 16u

static uint64_t until(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* Both threads end, and whoever awaits them hears why: the first reason. */
static int fail(struct petal_succession *s, const char *what, int err)
{
	pthread_mutex_lock(&s->lock);
	if (s->what == NULL) {
		s->what = what;
		atomic_store(&s->failed, err);
	}
	pthread_cond_broadcast(&s->changed);
	pthread_mutex_unlock(&s->lock);
	return err;
}

static bool has_failed(struct petal_succession *s)
{
	return atomic_load(&s->failed) != 0;
}

static int find(struct petal_succession *s, struct petal_node *node,
		struct petal_ring *ring)
{
	int err = petal_ring_find(s->dirs, s->dir_count, s->name, until(), node,
				  ring);

	return err < 0 ? fail(s, "cannot find the primary", err) : 0;
}

int petal_succession_make(const char *dir, const char *name)
{
	return petal_succession_make_sized(dir, name, RING_BYTES);
}

int petal_succession_make_sized(const char *dir, const char *name,
				uint64_t bytes)
{
	static const struct petal_node_queue queue = { "q", 4096, PETAL_S(2), 0,
						       0 };
	struct petal_node node;
	int err = petal_node_attach(dir, &node);

	if (err < 0)
		return err;
	err = petal_mem2_create(&node, name, bytes, &queue, 1);
	petal_node_detach(&node);
	return err;
}

/* The producer. */

static struct petal_succession_sent *sent_of(struct petal_succession_book *book,
					     uint64_t number)
{
	return &book->window[number % PETAL_SUCCESSION_WINDOW];
}

static void let_go(struct petal_succession *s)
{
	if (!s->attached)
		return;
	petal_ring_close(&s->ring);
	petal_node_detach(&s->at);
	s->attached = false;
}

/*
 * Whoever opens the book after us asks for each number up to next: so what is
 * noted of a number comes first, then next, then the record. Release: next, with
 * what is noted; the reader is of a later process, if this one is killed.
 */
static int publish_next(struct petal_succession *s)
{
	struct petal_succession_book *book = s->book;
	uint64_t number = atomic_load(&book->next);
	struct petal_succession_sent *sent = sent_of(book, number);
	uint8_t bytes[PETAL_SUCCESSION_BYTES] = { 0 };
	int err;

	memcpy(bytes, &number, sizeof(number));
	sent->session = s->ring.session;
	sent->ticket.sequence = s->ring.sequence + 1;
	atomic_store_explicit(&book->next, number + 1, memory_order_release);
	err = petal_ring_publish_until(&s->ring, 1, bytes, sizeof(bytes),
				       until(), &sent->ticket);
	if (err != 0)
		atomic_store(&book->next, number);
	return err;
}

static int wait_first(struct petal_succession *s)
{
	struct petal_succession_book *book = s->book;
	uint64_t first = atomic_load(&book->first);
	int err = petal_ring_wait(&s->ring, &sent_of(book, first)->ticket,
				  s->level, until(), NULL);

	if (err != 0 && err != PETAL_RING_DEGRADED)
		return err;
	atomic_store(&book->first, first + 1);
	book->counts.degraded += err == PETAL_RING_DEGRADED;
	return 0;
}

/* How many are under way. */
static uint64_t under_way(const struct petal_succession *s)
{
	return atomic_load(&s->book->next) - atomic_load(&s->book->first);
}

static int wait_all(struct petal_succession *s)
{
	int err = 0;

	while (err == 0 && under_way(s) > 0)
		err = wait_first(s);
	return err;
}

static int ask(struct petal_succession *s, uint64_t number)
{
	const struct petal_succession_sent *sent = sent_of(s->book, number);
	int err = petal_producer_outcome(&s->ring, sent->session,
					 sent->ticket.sequence, s->level,
					 until(), NULL);

	return err == PETAL_RING_DEGRADED ? 0 : err;
}

/*
 * The first of those under way that the ring does not have: a producer's records
 * are in order, so all after it are missing, too.
 */
static int find_missing(struct petal_succession *s, uint64_t *ret_missing)
{
	uint64_t from = atomic_load(&s->book->first);
	uint64_t to = atomic_load(&s->book->next);

	while (from < to) {
		uint64_t middle = from + (to - from) / 2;
		int err = ask(s, middle);

		if (err == 0)
			from = middle + 1;
		else if (err == -ENOENT)
			to = middle;
		else
			return err < 0 ? err : -ETIMEDOUT;
	}
	*ret_missing = from;
	return 0;
}

/* All that were under way: what the ring has is done, the rest is sent anew. */
static int resolve(struct petal_succession *s)
{
	struct petal_succession_book *book = s->book;
	uint64_t first = atomic_load(&book->first);
	uint64_t next = atomic_load(&book->next);
	uint64_t missing;
	int err;

	let_go(s);
	err = find(s, &s->at, &s->ring);
	if (err < 0)
		return err;
	s->attached = true;
	book->counts.unknown += next - first;
	err = find_missing(s, &missing);
	if (err < 0)
		return err;
	book->counts.found += missing - first;
	book->counts.again += next - missing;
	/* Never first beyond next. */
	atomic_store(&book->next, missing);
	atomic_store(&book->first, missing);
	return 0;
}

/* Whoever killed may tell us after we have noticed. */
static void note_served(struct petal_succession *s, uint64_t now_ns)
{
	struct timespec deadline = petal_clock_timespec(now_ns + TOLD_NS);
	int err = 0;

	pthread_mutex_lock(&s->lock);
	while (s->tells && s->killed == s->served && err == 0)
		err = pthread_cond_timedwait(&s->changed, &s->lock, &deadline);
	s->unasked += s->killed == s->served;
	while (s->served < s->killed) {
		struct petal_succession_kill *kill = &s->kills[s->served++];

		kill->took_ns = now_ns - kill->at_ns;
	}
	s->node = s->at.id;
	pthread_cond_broadcast(&s->changed);
	pthread_mutex_unlock(&s->lock);
}

/* The first record after a kill is waited for alone: it says that all is well. */
static int recover(struct petal_succession *s)
{
	int err;

	do {
		err = resolve(s);
		if (err == 0)
			err = publish_next(s);
		if (err == 0)
			err = wait_all(s);
	} while (err == -PETAL_EUNKNOWN);
	if (err < 0)
		return fail(s, "cannot go on after a kill", err);
	note_served(s, petal_clock_now_ns());
	return 0;
}

static uint64_t waiting(const struct petal_succession *s)
{
	uint64_t taken = atomic_load(&s->taken);
	uint64_t next = atomic_load(&s->book->next);

	return next > taken ? next - taken : 0;
}

bool petal_succession_pace(struct petal_succession *s, uint64_t backlog)
{
	atomic_store(&s->backlog, backlog);
	return waiting(s) >= backlog;
}

/* With one record under way, the producer is slower than the taker. */
static uint64_t window_of(const struct petal_succession *s)
{
	uint64_t backlog = atomic_load(&s->backlog);

	return backlog != 0 && waiting(s) > backlog + PACE_RECORDS
		       ? 1
		       : PETAL_SUCCESSION_WINDOW;
}

static int produce_one(struct petal_succession *s)
{
	if (under_way(s) >= window_of(s))
		return wait_first(s);
	if (atomic_load(&s->rest_us) != 0 &&
	    atomic_load(&s->book->next) % PETAL_SUCCESSION_WINDOW == 0)
		usleep(atomic_load(&s->rest_us));
	return atomic_load(&s->book->next) == PETAL_SUCCESSION_NUMBERS
		       ? -ERANGE
		       : publish_next(s);
}

static void *produce_all(void *arg)
{
	struct petal_succession *s = arg;
	/* Of a process that was killed. */
	int err = under_way(s) > 0 ? recover(s) : 0;

	while (err == 0 && !has_failed(s)) {
		if (!atomic_load(&s->ending))
			err = produce_one(s);
		else if (under_way(s) > 0)
			err = wait_all(s);
		else
			break;
		if (err == -PETAL_EUNKNOWN)
			err = recover(s);
	}
	if (err < 0)
		fail(s, "cannot send", err);
	atomic_store(&s->sent_all, true);
	return NULL;
}

/* The taker. */

static int count(struct petal_succession *s,
		 const struct petal_message *message)
{
	struct petal_succession_counts *counts = &s->book->counts;
	uint64_t number, *lsn;

	memcpy(&number, message->bytes, sizeof(number));
	if (message->length != PETAL_SUCCESSION_BYTES ||
	    number >= PETAL_SUCCESSION_NUMBERS)
		return -PETAL_ECORRUPT;
	lsn = &s->book->lsn_of[number];
	counts->comes_again += *lsn == message->lsn;
	counts->twice += *lsn != 0 && *lsn != message->lsn;
	*lsn = *lsn == 0 ? message->lsn : *lsn;
	atomic_store(&s->taken, number + 1);
	return 0;
}

/* 1: none came. A lease that was lost is delivered again. */
static int take_some(struct petal_succession *s, struct petal_ring *ring)
{
	struct petal_message messages[TAKE_MAX];
	unsigned n = 0;
	int err;

	while (waiting(s) < atomic_load(&s->backlog) &&
	       !atomic_load(&s->ending) && !has_failed(s))
		nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
	err = petal_ring_take(ring, 1, petal_clock_now_ns() + PETAL_MS(50),
			      &messages[0]);
	if (err != 0)
		return err;
	do {
		err = count(s, &messages[n++]);
	} while (err == 0 && n < TAKE_MAX &&
		 petal_ring_take(ring, 1, 0, &messages[n]) == 0);
	if (err == 0)
		err = petal_ring_forward(ring, messages, n, NULL, 0, s->level,
					 until());
	return err == -ESTALE || err == PETAL_RING_DEGRADED ? 0 : err;
}

static void *take_all(void *arg)
{
	struct petal_succession *s = arg;
	struct petal_node node;
	struct petal_ring ring;
	int err = find(s, &node, &ring);

	if (err < 0)
		return NULL;
	while (err >= 0 && !has_failed(s)) {
		err = take_some(s, &ring);
		/*
		 * Nothing came, and all that was sent is visible. A backlog may
		 * still come back from the disk, and only we can take it.
		 */
		if (err == 1 && atomic_load(&s->sent_all) &&
		    petal_ring_drain(&ring, 1,
				     petal_clock_now_ns() + DRAIN_NS) == 0)
			break;
		if (err != -PETAL_EUNKNOWN)
			continue;
		petal_ring_close(&ring);
		petal_node_detach(&node);
		err = find(s, &node, &ring);
		if (err < 0)
			return NULL;
	}
	if (err < 0)
		fail(s, "cannot take", err);
	petal_ring_close(&ring);
	petal_node_detach(&node);
	return NULL;
}

/* All of it. */

static void release(struct petal_succession *s)
{
	let_go(s);
	pthread_cond_destroy(&s->changed);
	pthread_mutex_destroy(&s->lock);
	munmap(s->book, sizeof(*s->book));
	s->book = NULL;
}

static int open_book(struct petal_succession *s, const char *path)
{
	int fd = path == NULL ? memfd_create("succession", MFD_CLOEXEC)
			      : open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	int err = 0;

	if (fd < 0)
		return -errno;
	s->book = MAP_FAILED;
	if (ftruncate(fd, sizeof(*s->book)) == 0)
		s->book = mmap(NULL, sizeof(*s->book), PROT_READ | PROT_WRITE,
			       MAP_SHARED, fd, 0);
	if (s->book == MAP_FAILED)
		err = -errno;
	close(fd);
	if (err == 0)
		s->book->counts.opened++;
	return err;
}

static int start_threads(struct petal_succession *s)
{
	int err = pthread_create(&s->producer, NULL, produce_all, s);

	if (err != 0)
		return -err;
	err = pthread_create(&s->taker, NULL, take_all, s);
	if (err != 0) {
		fail(s, "cannot start a thread", -err);
		pthread_join(s->producer, NULL);
	}
	return -err;
}

int petal_succession_open(struct petal_succession *s, const char *const *dirs,
			  unsigned dir_count, const char *name,
			  enum petal_level level, bool tells, const char *book)
{
	pthread_condattr_t monotonic;
	int err;

	memset(s, 0, sizeof(*s));
	if (dir_count > PETAL_SUCCESSION_DIRS)
		return -E2BIG;
	memcpy(s->dirs, dirs, dir_count * sizeof(*dirs));
	s->dir_count = dir_count;
	s->name = name;
	s->level = level;
	s->tells = tells;
	err = open_book(s, book);
	if (err < 0)
		return err;
	pthread_mutex_init(&s->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&s->changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
	err = find(s, &s->at, &s->ring);
	if (err < 0) {
		release(s);
		return err;
	}
	s->attached = true;
	s->node = s->at.id;
	err = start_threads(s);
	if (err < 0)
		release(s);
	return err;
}

void petal_succession_killed(struct petal_succession *s, uint64_t at_ns)
{
	pthread_mutex_lock(&s->lock);
	if (s->killed < PETAL_SUCCESSION_KILLS)
		s->kills[s->killed++].at_ns = at_ns;
	pthread_cond_broadcast(&s->changed);
	pthread_mutex_unlock(&s->lock);
}

int petal_succession_await(struct petal_succession *s, uint64_t deadline_ns,
			   uint64_t *ret_took_ns, uint32_t *ret_node)
{
	struct timespec deadline = petal_clock_timespec(deadline_ns);
	int err = 0;

	pthread_mutex_lock(&s->lock);
	while (s->served < s->killed && !has_failed(s) && err == 0)
		err = pthread_cond_timedwait(&s->changed, &s->lock, &deadline);
	if (has_failed(s))
		err = atomic_load(&s->failed);
	else
		err = -err;
	if (err == 0 && ret_took_ns != NULL && s->served > 0)
		*ret_took_ns = s->kills[s->served - 1].took_ns;
	if (err == 0)
		*ret_node = s->node;
	pthread_mutex_unlock(&s->lock);
	return err;
}

static void judge(struct petal_succession *s)
{
	const struct petal_succession_book *book = s->book;
	uint64_t last = 0;

	s->counts = book->counts;
	s->acknowledged = atomic_load(&book->first);
	for (uint64_t n = 0; n < s->acknowledged; n++) {
		s->missing += book->lsn_of[n] == 0;
		s->misplaced += book->lsn_of[n] < last;
		last = book->lsn_of[n];
	}
	for (uint64_t n = 0; n < PETAL_SUCCESSION_WINDOW; n++)
		s->unsent += s->acknowledged + n < PETAL_SUCCESSION_NUMBERS &&
			     book->lsn_of[s->acknowledged + n] != 0;
}

int petal_succession_close(struct petal_succession *s)
{
	int err;

	atomic_store(&s->ending, true);
	pthread_join(s->producer, NULL);
	pthread_join(s->taker, NULL);
	err = atomic_load(&s->failed);
	judge(s);
	if (err == 0 && (s->missing > 0 || s->misplaced > 0 ||
			 s->counts.twice > 0 || s->unsent > 0))
		err = -PETAL_EDATALOSS;
	release(s);
	return err;
}

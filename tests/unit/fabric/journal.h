/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_JOURNAL_H
#define PETAL_TESTS_UNIT_FABRIC_JOURNAL_H

/**
 * DOC: journal - what the tests of fabric/journal/journal.h share
 *
 * A journal in a real file, three rings, and the history of what was appended,
 * against which each replay is held. Bytes are a function of ring and position,
 * so that any range that replay visits can be judged by itself.
 *
 * Each of these programs takes
 *
 *    --engine posix   journals are written by this engine, or by io_uring; else
 *                     by the one that the journal chooses
 *    --trail          each journal has a trail to its newest batches
 *    --only TESTS     those of this name, in which * is any text
 *
 * Harder: PETAL_TEST_HARDER=20 multiplies the random tests, PETAL_TEST_SEED=n
 * takes them elsewhere. TMPDIR chooses the file system.
 */

#include "tests/check.h"

#include <fcntl.h>

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "fabric/journal/journal.h"

enum {
	BLOCK = PETAL_JOURNAL_BLOCK_BYTES,
	AREA_OFFSET = 8 * BLOCK,
	SMALL_BYTES = 1 << 20,
	DATA_BYTES = 1 << 16,
	RINGS = 3,
	HISTORY_MAX = 1 << 16,
	CLUSTER = 0x51,
	NODE = 7,
	EPOLL_MS = 20000,
};

/* Every journal has a trail. */
static bool with_trail;
/* By what the journals of a fixture are written. */
static enum petal_journal_engine with_engine;

/*
 * Chance and bytes.
 */

static uint64_t random_state = 1;

static inline uint64_t chance(uint64_t below)
{
	return petal_test_random(&random_state) % below;
}

static inline uint8_t byte_of(uint64_t ring, uint64_t pos)
{
	uint64_t word = ring * 0x10001 + pos / 8;

	return (uint8_t)(petal_test_random(&word) >> (pos % 8 * 8));
}

/*
 * A journal, its rings, and the history of what was appended.
 */

struct ring_area {
	uint64_t id;
	uint8_t *data;
	uint64_t data_bytes;
	uint64_t pos;
	uint64_t lsn;
	uint64_t done_pos;
	uint64_t trimmed;
};

struct fixture {
	char *dir;
	struct petal_journal_options options;
	struct petal_journal_trail *trail;
	struct petal_journal *journal;
	enum petal_journal_engine engine;
	/* Why that engine was taken, or not. */
	char why[PETAL_JOURNAL_WHY_BYTES];
	struct ring_area rings[RINGS];
	struct petal_journal_range *history;
	unsigned int history_count;
	/* What a replay has seen. */
	unsigned int visited;
	unsigned int visited_from;
	bool visit_bad;
};

static inline uint8_t *area_map(uint64_t bytes)
{
	int fd = memfd_create("area", MFD_CLOEXEC);
	uint8_t *data;

	assert_true(fd >= 0);
	assert_ok(ftruncate(fd, (off_t)bytes));
	data = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	assert_true(data != MAP_FAILED);
	close(fd);
	return data;
}

static inline void rings_make(struct fixture *f, uint64_t data_bytes)
{
	for (unsigned int i = 0; i < RINGS; i++) {
		struct ring_area *ring = &f->rings[i];

		if (ring->data)
			munmap(ring->data, ring->data_bytes);
		*ring = (struct ring_area){
			.id = UINT64_C(1000000007) * (i + 1),
			.data = area_map(data_bytes),
			.data_bytes = data_bytes,
			.lsn = 1,
		};
	}
}

static inline void rings_attach(struct fixture *f)
{
	for (unsigned int i = 0; i < RINGS; i++)
		assert_ok(petal_journal_attach(f->journal, f->rings[i].id,
					       f->rings[i].data,
					       f->rings[i].data_bytes));
}

static inline struct ring_area *ring_by_id(struct fixture *f, uint64_t id)
{
	for (unsigned int i = 0; i < RINGS; i++) {
		if (f->rings[i].id == id)
			return &f->rings[i];
	}
	return NULL;
}

static inline int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	random_state = petal_test_setting("PETAL_TEST_SEED", 1);
	f->dir = petal_test_tmpdir();
	f->options = (struct petal_journal_options){
		.dir = f->dir,
		.bytes = SMALL_BYTES,
		.node = NODE,
		.direct = true,
	};
	f->engine = with_engine;
	memset(f->options.cluster, CLUSTER, sizeof(f->options.cluster));
	f->trail = (struct petal_journal_trail *)(void *)area_map(BLOCK);
	if (with_trail)
		f->options.trail = f->trail;
	f->history = calloc(HISTORY_MAX, sizeof(*f->history));
	assert_non_null(f->history);
	rings_make(f, DATA_BYTES);
	*state = f;
	return 0;
}

static inline int teardown(void **state)
{
	struct fixture *f = *state;

	petal_journal_close(f->journal);
	for (unsigned int i = 0; i < RINGS; i++)
		munmap(f->rings[i].data, f->rings[i].data_bytes);
	munmap(f->trail, BLOCK);
	if (f->dir)
		petal_test_tmpdir_remove(f->dir);
	free(f->history);
	free(f);
	return 0;
}

static inline bool range_equal(const struct petal_journal_range *a,
			       const struct petal_journal_range *b)
{
	return a->ring == b->ring && a->from_pos == b->from_pos &&
	       a->to_pos == b->to_pos && a->from_lsn == b->from_lsn &&
	       a->to_lsn == b->to_lsn && a->trim_pos == b->trim_pos &&
	       a->whole_pos == b->whole_pos && a->epoch == b->epoch;
}

static inline bool bytes_right(const struct petal_journal_range *range,
			       const uint8_t *bytes)
{
	for (uint64_t pos = range->from_pos; pos < range->to_pos; pos++) {
		if (*bytes++ != byte_of(range->ring, pos))
			return false;
	}
	return true;
}

/* What is visited must be the history from somewhere on, to its end. */
static inline int visit(void *arg, const struct petal_journal_range *range,
			const void *bytes)
{
	struct fixture *f = arg;
	unsigned int at = f->visited_from + f->visited;

	if (!f->visited) {
		at = 0;
		while (at < f->history_count &&
		       !range_equal(&f->history[at], range))
			at++;
		f->visited_from = at;
	}
	if (at >= f->history_count || !range_equal(&f->history[at], range) ||
	    !bytes_right(range, bytes))
		f->visit_bad = true;
	if (range->from_pos % 8 == 0 && (uintptr_t)bytes % 8)
		f->visit_bad = true;
	f->visited++;
	return 0;
}

static inline int replay(struct fixture *f)
{
	f->visited = 0;
	f->visited_from = f->history_count;
	f->visit_bad = false;
	return petal_journal_replay(f->journal, visit, f);
}

static inline int journal_open(struct fixture *f)
{
	return petal_journal_open_by(&f->options, f->engine, &f->journal,
				     f->why);
}

/* Open; everything in the history from @from on must be there. */
static inline void open_expect(struct fixture *f, unsigned int from)
{
	assert_ok(journal_open(f));
	assert_ok(replay(f));
	assert_false(f->visit_bad);
	assert_int_equal(f->visited_from + f->visited, f->history_count);
	assert_true(f->visited_from <= from);
	rings_attach(f);
}

static inline void reopen_expect(struct fixture *f, unsigned int from)
{
	petal_journal_close(f->journal);
	f->journal = NULL;
	open_expect(f, from);
}

static inline struct petal_journal_range range_next(struct ring_area *ring,
						    uint64_t length)
{
	struct petal_journal_range range = {
		.ring = ring->id,
		.epoch = (uint32_t)ring->lsn,
		.from_pos = ring->pos,
		.to_pos = ring->pos + length,
		.from_lsn = ring->lsn,
		.to_lsn = ring->lsn + 3,
		.trim_pos = ring->trimmed,
		.whole_pos = ring->pos + 7,
	};

	for (uint64_t pos = range.from_pos; pos < range.to_pos; pos++)
		ring->data[pos & (ring->data_bytes - 1)] =
			byte_of(ring->id, pos);
	return range;
}

static inline int append(struct fixture *f, struct ring_area *ring,
			 uint64_t length)
{
	struct petal_journal_range range = range_next(ring, length);
	int err = petal_journal_append(f->journal, &range);

	if (err)
		return err;
	assert_true(f->history_count < HISTORY_MAX);
	f->history[f->history_count++] = range;
	ring->pos = range.to_pos;
	ring->lsn = range.to_lsn + 1;
	return 0;
}

/* The kernel takes a closed ring apart in our name, and interrupts us. */
static inline int epoll_sleep(int epoll, int timeout_ms)
{
	struct epoll_event event;
	int ready;

	do {
		ready = epoll_wait(epoll, &event, 1, timeout_ms);
	} while (ready < 0 && errno == EINTR);
	return ready;
}

static inline void wait_readable(int fd)
{
	struct epoll_event event = { .events = EPOLLIN };
	int epoll = epoll_create1(EPOLL_CLOEXEC);

	assert_true(epoll >= 0);
	assert_ok(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event));
	assert_int_equal(epoll_sleep(epoll, EPOLL_MS), 1);
	close(epoll);
}

/* Sleep and poll until @count batches are reported with this status. */
static inline void wait_done(struct fixture *f, unsigned int count, int status)
{
	struct petal_journal_done done[4];
	int got;

	while (count) {
		got = petal_journal_poll(f->journal, done,
					 count < 4 ? count : 4);
		assert_true(got >= 0);
		for (int i = 0; i < got; i++) {
			assert_outcome(done[i].status, status);
			ring_by_id(f, done[i].ring)->done_pos = done[i].to_pos;
		}
		count -= (unsigned int)got;
		if (count && !got)
			wait_readable(petal_journal_fd(f->journal));
	}
}

static inline void append_done(struct fixture *f, struct ring_area *ring,
			       uint64_t length)
{
	assert_ok(append(f, ring, length));
	wait_done(f, 1, 0);
	assert_int_equal(ring->done_pos, ring->pos);
}

static inline struct petal_journal_stats stats(const struct fixture *f)
{
	struct petal_journal_stats stats;

	petal_journal_stats(f->journal, &stats);
	return stats;
}

static inline void trim_to(struct fixture *f, struct ring_area *ring,
			   uint64_t pos)
{
	ring->trimmed = pos;
	assert_ok(petal_journal_trim(f->journal, ring->id, pos));
}

/* The oldest batch that nobody has trimmed. */
static inline unsigned int oldest_kept(struct fixture *f)
{
	unsigned int at = 0;

	while (at < f->history_count &&
	       f->history[at].to_pos <=
		       ring_by_id(f, f->history[at].ring)->trimmed)
		at++;
	return at;
}

/*
 * Images of the file, to be changed and put back.
 */

static inline char *path_of(const char *dir, const char *name)
{
	char *path = NULL;

	assert_true(asprintf(&path, "%s/%s", dir, name) > 0);
	return path;
}

static inline uint8_t *image_take(const struct fixture *f)
{
	char *path = path_of(f->dir, "journal.0");
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	uint8_t *image = malloc(f->options.bytes);

	assert_non_null(image);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, image, f->options.bytes, 0),
			 f->options.bytes);
	close(fd);
	free(path);
	return image;
}

static inline void image_put(const struct fixture *f, const uint8_t *image)
{
	char *path = path_of(f->dir, "journal.0");
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, image, f->options.bytes, 0),
			 f->options.bytes);
	close(fd);
	free(path);
}

static inline void journal_close(struct fixture *f)
{
	petal_journal_close(f->journal);
	f->journal = NULL;
}

static inline bool file_exists(const struct fixture *f, const char *name)
{
	char *path = path_of(f->dir, name);
	bool exists = !access(path, F_OK);

	free(path);
	return exists;
}

/* The file offset of the batch in the history, by its header's fields. */
static inline uint64_t batch_offset(const struct fixture *f,
				    const uint8_t *image, unsigned int at)
{
	const struct petal_journal_range *range = &f->history[at];

	for (uint64_t i = AREA_OFFSET; i < f->options.bytes; i += BLOCK) {
		uint64_t fields[5];

		memcpy(fields, image + i + 88, sizeof(fields));
		if (fields[0] == range->ring && fields[1] == range->from_pos &&
		    fields[2] == range->to_pos &&
		    fields[3] == range->from_lsn && fields[4] == range->to_lsn)
			return i;
	}
	fail_msg("batch %u is not in the file", at);
	return 0;
}

/* assert_true() of a child, which must not return into cmocka. */
#define child_assert(condition)                                            \
	do {                                                               \
		if (!(condition)) {                                        \
			fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, \
				#condition);                               \
			_exit(1);                                          \
		}                                                          \
	} while (0)

#define child_assert_ok(expr)                                \
	do {                                                 \
		int outcome_ = (expr);                       \
		if (outcome_)                                \
			fprintf(stderr, "%s: %s\n", #expr,   \
				petal_error_name(outcome_)); \
		child_assert(!outcome_);                     \
	} while (0)

/*
 * From now on the kernel answers these calls with @error: those of this thread,
 * or with SECCOMP_FILTER_FLAG_TSYNC those of all threads.
 */
static inline void calls_refuse(const unsigned int *calls, unsigned int count,
				int error, unsigned int flags)
{
	struct sock_filter filter[16] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, nr)),
	};
	struct sock_fprog program = { .filter = filter };
	unsigned int at = 1;

	for (unsigned int i = 0; i < count; i++) {
		filter[at++] = (struct sock_filter)BPF_JUMP(
			BPF_JMP | BPF_JEQ | BPF_K, calls[i], 0, 1);
		filter[at++] = (struct sock_filter)BPF_STMT(
			BPF_RET | BPF_K,
			SECCOMP_RET_ERRNO | (unsigned int)error);
	}
	filter[at++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K,
						    SECCOMP_RET_ALLOW);
	program.len = (unsigned short)at;
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) ||
	    syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program))
		_exit(PETAL_TEST_SKIPPED);
}

/* Run in a child, for what cannot be taken back. */
static inline void in_child(void (*body)(struct fixture *), struct fixture *f)
{
	int status = 0;
	pid_t child = fork();

	assert_true(child >= 0);
	if (!child) {
		body(f);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	if (WIFEXITED(status) && WEXITSTATUS(status) == PETAL_TEST_SKIPPED)
		skip();
	if (status)
		fail_msg("child ended with status %#x", (unsigned int)status);
}

#define journal_unit_test(name) \
	cmocka_unit_test_setup_teardown(name, setup, teardown)

static inline bool engine_parse(const char *name)
{
	if (!strcmp(name, "io_uring"))
		with_engine = PETAL_JOURNAL_IO_URING;
	else if (!strcmp(name, "posix"))
		with_engine = PETAL_JOURNAL_POSIX;
	else
		return false;
	return true;
}

/* Ends the program if it does not know an argument. */
static inline void journal_options(int argc, char **argv)
{
	bool known = true;

	for (int i = 1; i < argc && known; i++) {
		if (!strcmp(argv[i], "--trail"))
			with_trail = true;
		else if (!strcmp(argv[i], "--only") && i + 1 < argc)
			cmocka_set_test_filter(argv[++i]);
		else if (!strcmp(argv[i], "--engine") && i + 1 < argc)
			known = engine_parse(argv[++i]);
		else
			known = false;
	}
	if (known)
		return;
	fputs("expected --engine io_uring|posix, --trail or --only TESTS\n",
	      stderr);
	exit(2);
}

#endif

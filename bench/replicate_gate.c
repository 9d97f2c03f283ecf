/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The bare gate: the least work that puts a record into three logs of one host.
 *
 *    producer   fills a slot of log 0, adds its checksum, publishes it, and spins
 *    primary    spins; checks the record, copies it to logs 1 and 2, checks both copies, reads
 *               both gates behind a fence, and publishes its answer
 *
 * At a disk level, each of the two also writes the record to a file of its own, with O_DIRECT and
 * O_DSYNC. That is a bare write and flush on two nodes, without a wake-up between them.
 *
 * The primary is stopped between its legs. If it fails, the producer's wait times out.
 */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "bench/method/payload.h"
#include "bench/replicate.h"
#include "shm/crc32c.h"

#define LOGS 3u
#define LOG_BYTES (UINT64_C(16) << 20)
#define LINE_BYTES 64u
#define BLOCK_BYTES 4096u
#define SPINS 1024u /* between two offers of the CPU */

struct slot {
	_Atomic uint64_t number; /* release and acquire: the record is complete */
	uint32_t checksum;
	uint32_t bytes;
	bool is_stored;
	alignas(LINE_BYTES) uint8_t payload[];
};

static struct shared {
	alignas(BLOCK_BYTES) uint8_t logs[LOGS][LOG_BYTES];
	struct {
		alignas(2 * LINE_BYTES) _Atomic uint64_t word;
	} answered, is_shut[LOGS];
} *shared;

/* Each process has its own copy. */
static struct {
	uint64_t number; /* of the last record */
	uint64_t pos;    /* of the next one in a log */
	uint64_t file_pos;
	int fds[2];
	pid_t primary;
	struct trial_leg leg;
} own;

static struct slot *slot_in(unsigned log)
{
	return (struct slot *)(void *)(shared->logs[log] + own.pos);
}

static int spin_until(_Atomic uint64_t *word, uint64_t number,
		      uint64_t patience_ns)
{
	uint64_t since_ns = 0;

	for (unsigned i = 1;
	     atomic_load_explicit(word, memory_order_acquire) != number; i++) {
		if (i % SPINS != 0)
			continue;
		if (since_ns == 0)
			since_ns = petal_clock_now_ns();
		else if (petal_clock_now_ns() - since_ns > patience_ns)
			return -ETIMEDOUT;
		else
			sched_yield();
	}
	return 0;
}

static bool is_intact(const struct slot *slot)
{
	return petal_crc32c(0, slot->payload, slot->bytes) == slot->checksum;
}

/* Writes whole blocks, from the one in which the record begins. */
static int store(unsigned log, uint32_t bytes)
{
	size_t length = roundup(sizeof(struct slot) + bytes, BLOCK_BYTES);

	if (own.file_pos + length > LOG_BYTES)
		own.file_pos = 0;
	if (pwrite(own.fds[log],
		   shared->logs[log] + own.pos / BLOCK_BYTES * BLOCK_BYTES,
		   length, (off_t)own.file_pos) != (ssize_t)length)
		return -EIO;
	own.file_pos += length;
	return 0;
}

static void advance(uint32_t bytes)
{
	own.pos += roundup(sizeof(struct slot) + bytes, LINE_BYTES);
	if (own.pos + TRIAL_BYTES_MAX + BLOCK_BYTES > LOG_BYTES)
		own.pos = 0;
}

static bool replicate(const struct slot *slot)
{
	bool is_held = is_intact(slot);

	for (unsigned log = 1; log < LOGS; log++) {
		memcpy(slot_in(log), slot, sizeof(*slot) + slot->bytes);
		is_held &= is_intact(slot_in(log));
	}
	atomic_thread_fence(memory_order_seq_cst);
	for (unsigned log = 1; log < LOGS; log++)
		is_held &= !atomic_load_explicit(&shared->is_shut[log].word,
						 memory_order_relaxed);
	return is_held && (!slot->is_stored || store(1, slot->bytes) == 0);
}

static void serve(void *unused)
{
	(void)unused;
	madvise(shared, sizeof(*shared), MADV_POPULATE_WRITE);
	for (;;) {
		struct slot *slot = slot_in(0);

		spin_until(&slot->number, ++own.number, UINT64_MAX);
		if (!replicate(slot))
			return;
		advance(slot->bytes);
		atomic_store_explicit(&shared->answered.word, own.number,
				      memory_order_release);
	}
}

/* The file is written once, so that later writes change no metadata. */
static int open_file(const struct petal_nest *nest, unsigned log)
{
	const int flags = O_RDWR | O_CREAT | O_CLOEXEC | O_DSYNC;
	char path[PETAL_NEST_PATH];

	petal_nest_path(nest, log == 0 ? "gate.0" : "gate.1", path);
	own.fds[log] = open(path, flags | O_DIRECT, 0600);
	/* An older tmpfs has no O_DIRECT. */
	if (own.fds[log] < 0 && errno == EINVAL)
		own.fds[log] = open(path, flags, 0600);
	if (own.fds[log] < 0)
		return -errno;
	return write(own.fds[log], shared->logs[log], LOG_BYTES) == LOG_BYTES
		       ? 0
		       : -EIO;
}

static int gate_open(struct trial_system *system, struct petal_nest *nest)
{
	void *memory = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
	int err = 0;

	(void)system;
	if (memory == MAP_FAILED)
		return -errno;
	shared = memory;
	for (unsigned log = 0; log < 2 && err == 0; log++)
		err = open_file(nest, log);
	if (err == 0)
		err = petal_nest_fork(nest, serve, NULL);
	if (err == 0)
		own.primary = nest->children[nest->count - 1];
	return err;
}

static int gate_begin(struct trial_system *system, const struct trial_leg *leg)
{
	(void)system;
	own.leg = *leg;
	return kill(own.primary, SIGCONT) == 0 ? 0 : -errno;
}

static int gate_post(struct trial_system *system, uint64_t sequence)
{
	struct slot *slot = slot_in(0);
	uint32_t bytes = (uint32_t)own.leg.bytes, checksum;
	bool is_stored = own.leg.level >= REPLICATE_DISK2;
	int err = 0;

	(void)system;
	petal_payload_fill(slot->payload, bytes, sequence);
	checksum = petal_crc32c(0, slot->payload, bytes);
	/* The primary spins on this line, so it is written in one go. */
	slot->checksum = checksum;
	slot->bytes = bytes;
	slot->is_stored = is_stored;
	atomic_store_explicit(&slot->number, ++own.number,
			      memory_order_release);
	if (is_stored)
		err = store(0, bytes);
	advance(bytes);
	return err;
}

static int gate_await(struct trial_system *system, unsigned least)
{
	int err = spin_until(&shared->answered.word, own.number,
			     PETAL_S(TRIAL_ANSWER_S));

	(void)system;
	return err < 0 ? err : (int)least;
}

static void gate_rest(struct trial_system *system)
{
	(void)system;
	kill(own.primary, SIGSTOP);
}

struct trial_system replicate_gate = {
	.impl = "bare-gate",
	.levels = 1u << REPLICATE_MEM3 | 1u << REPLICATE_DISK2,
	.window = 1,
	.large = true,
	.spin = true,
	.floor = true,
	.remark = "a spinning process copies to two logs and checks all three; "
		  "at disk2, two flushed writes at once",
	.open = gate_open,
	.begin = gate_begin,
	.post = gate_post,
	.await = gate_await,
	.rest = gate_rest,
};

/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/replicate_keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <linux/magic.h>
#include <stdalign.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "bench/method/payload.h"
#include "shm/crc32c.h"

#define BLOCK_BYTES UINT64_C(4096)
#define OPEN_FLAGS (O_RDWR | O_CLOEXEC | O_DIRECT | O_DSYNC)

struct head {
	uint32_t crc;
	uint32_t length;
};

struct engine {
	struct io_uring ring;
	bool is_fixed;
};

static int engine_open(struct engine *engine, void *region)
{
	struct iovec whole = { region, KEEPER_REGION_BYTES };
	int err = io_uring_queue_init(2, &engine->ring,
				      IORING_SETUP_COOP_TASKRUN |
					      IORING_SETUP_TASKRUN_FLAG);

	if (err == -EINVAL)
		err = io_uring_queue_init(2, &engine->ring, 0);
	/* The limit of locked memory may forbid this, as it may for petald. */
	engine->is_fixed =
		err == 0 && region &&
		io_uring_register_buffers(&engine->ring, &whole, 1) == 0;
	return err;
}

static int engine_write(struct engine *engine, int fd, const void *bytes,
			unsigned length, uint64_t pos)
{
	struct io_uring_sqe *sqe = io_uring_get_sqe(&engine->ring);
	int taken;

	if (engine->is_fixed)
		io_uring_prep_write_fixed(sqe, fd, bytes, length, pos, 0);
	else
		io_uring_prep_write(sqe, fd, bytes, length, pos);
	taken = io_uring_submit(&engine->ring);
	return taken < 0 ? taken : 0;
}

/* Returns the bytes that were written, -EAGAIN before the end of the write, or -errno. */
static int engine_reap(struct engine *engine)
{
	struct io_uring_cqe *cqe;
	int result = io_uring_peek_cqe(&engine->ring, &cqe);

	if (result < 0)
		return result;
	result = cqe->res == -EAGAIN ? -EIO : cqe->res;
	io_uring_cqe_seen(&engine->ring, cqe);
	return result;
}

struct keeper_journal {
	struct engine engine;
	uint8_t *region;
	int fd;
	bool in_memory;
	uint64_t pos;
	uint64_t writing; /* the count that the write under way reaches */
	unsigned length;  /* of this write; 0: there is none */
};

uint64_t keeper_slot_bytes(uint64_t bytes)
{
	return sizeof(struct head) + (bytes + 7) / 8 * 8;
}

/* The checksum begins with the number, so an old record in the same slot does not pass. */
static uint32_t crc_of(const uint8_t *slot, uint32_t length, uint64_t number)
{
	return petal_crc32c((uint32_t)number, slot + sizeof(struct head),
			    length);
}

void keeper_fill(uint8_t *slot, uint64_t bytes, uint64_t number)
{
	struct head head = { .length = (uint32_t)bytes };

	petal_payload_fill(slot + sizeof(head), bytes, number);
	head.crc = crc_of(slot, head.length, number);
	memcpy(slot, &head, sizeof(head));
}

int keeper_prepare(const char *path)
{
	static alignas(4096) uint8_t block[1 << 20];
	struct engine engine;
	int fd, err = engine_open(&engine, NULL);

	if (err < 0)
		return err;
	io_uring_queue_exit(&engine.ring);
	/* A virtual disk may allocate no room for zeros. */
	memset(block, 0xa5, sizeof(block));
	fd = open(path, OPEN_FLAGS | O_CREAT, 0600);
	if (fd < 0)
		return -errno;
	for (uint64_t at = 0; at < KEEPER_FILE_BYTES && err == 0;
	     at += sizeof(block)) {
		ssize_t written = pwrite(fd, block, sizeof(block), (off_t)at);

		if (written != (ssize_t)sizeof(block))
			err = written < 0 ? -errno : -ENOSPC;
	}
	close(fd);
	return err;
}

int keeper_open(struct keeper *keeper, const char *path, uint8_t *region)
{
	struct keeper_journal *journal = calloc(1, sizeof(*journal));
	struct statfs fs;

	if (!journal)
		return -ENOMEM;
	keeper->journal = journal;
	journal->region = region;
	journal->fd = open(path, OPEN_FLAGS);
	if (journal->fd < 0 || fstatfs(journal->fd, &fs) != 0)
		return -errno;
	journal->in_memory = fs.f_type == TMPFS_MAGIC;
	return engine_open(&journal->engine, region);
}

int keeper_check(struct keeper *keeper, const struct keeper_leg *leg,
		 uint64_t count)
{
	uint64_t slot;

	keeper->leg = *leg;
	if (keeper->checked < leg->base)
		keeper->checked = keeper->stored = leg->base;
	slot = (keeper->checked - leg->base) % leg->slots;
	while (keeper->checked < count) {
		const uint8_t *at = keeper->journal->region + slot * leg->bytes;
		struct head head;

		memcpy(&head, at, sizeof(head));
		if (keeper_slot_bytes(head.length) != leg->bytes ||
		    head.crc != crc_of(at, head.length, keeper->checked + 1))
			return -EBADMSG;
		keeper->checked++;
		slot = slot + 1 == leg->slots ? 0 : slot + 1;
	}
	return 0;
}

static int end_write(struct keeper *keeper, ssize_t written)
{
	struct keeper_journal *journal = keeper->journal;

	if (written != (ssize_t)journal->length)
		return written < 0 ? (int)written : -EIO;
	journal->pos += journal->length;
	journal->length = 0;
	keeper->stored = journal->writing;
	return 1;
}

static int start_write(struct keeper *keeper)
{
	struct keeper_journal *journal = keeper->journal;
	const struct keeper_leg *leg = &keeper->leg;
	uint64_t first = (keeper->stored - leg->base) % leg->slots;
	uint64_t run = keeper->checked - keeper->stored;
	uint64_t from = first * leg->bytes / BLOCK_BYTES * BLOCK_BYTES, to;
	ssize_t written;

	if (run > leg->slots - first)
		run = leg->slots - first;
	to = ((first + run) * leg->bytes + BLOCK_BYTES - 1) / BLOCK_BYTES *
	     BLOCK_BYTES;
	journal->writing = keeper->stored + run;
	journal->length = (unsigned)(to - from);
	if (journal->pos + journal->length > KEEPER_FILE_BYTES)
		journal->pos = 0;
	if (!journal->in_memory)
		return engine_write(&journal->engine, journal->fd,
				    journal->region + from, journal->length,
				    journal->pos);
	/* For a file in memory, io_uring would wake a thread of the kernel. */
	written = pwrite(journal->fd, journal->region + from, journal->length,
			 (off_t)journal->pos);
	return end_write(keeper, written < 0 ? -errno : written);
}

int keeper_store(struct keeper *keeper)
{
	struct keeper_journal *journal = keeper->journal;
	int ended = 0, started = 0;

	if (!journal)
		return 0;
	if (journal->length > 0) {
		int written = engine_reap(&journal->engine);

		if (written == -EAGAIN)
			return 0;
		ended = end_write(keeper, written);
	}
	if (ended >= 0 && keeper->stored < keeper->checked)
		started = start_write(keeper);
	return started != 0 ? started : ended;
}

int keeper_fd(const struct keeper *keeper)
{
	return keeper->journal ? keeper->journal->engine.ring.ring_fd : -1;
}

/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The journal with bases (fabric/journal/bases.h), on real files.
 *
 *    prove-bases DIR SEED ACTS [damage]
 *
 * Rings append, trim and leave at random, with more waiting records than the journal has room for.
 * The power is cut at writes and flushes of a pass, and between acts. A cut copies both files,
 * with any sectors of what was not flushed. It is replayed, and some cuts live on. With "damage",
 * the bases of each cut are damaged, too. Then the replay may lose rings, but must say so.
 * It may fail only if the cut has also torn the list of bases in journal.0.
 *
 * The process gets no thread, so a pass does its I/O at once, and is committed by a later call.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/journal/private.h"
#include "shm/error.h"
#include "tests/disk/recorder.h"

enum {
	BYTES = 1 << 20,
	DATA_BYTES = 1 << 19,
	RINGS = 5,
	SECTOR = 512,
	UNFLUSHED_MAX = 1 << 14,
};

#define EXPECT(what) ((what) ? (void)0 : fail(#what, __LINE__))

struct ring {
	uint64_t key, end, acked, trim;
	uint64_t first_seen, end_seen; /* by a replay */
};

struct place {
	char dir[PATH_MAX];
	struct petal_journal *journal;
	uint8_t *map;
	struct ring rings[RINGS];
};

/* A sector as it was before a write that is not flushed yet. */
struct unflushed {
	bool is_base;
	uint64_t offset;
	uint8_t bytes[SECTOR];
};

static struct place places[2], *live = places, *other = places + 1;
static struct unflushed unflushed[UNFLUSHED_MAX];
static unsigned int unflushed_count;
static _Alignas(BLOCK) uint8_t data[RINGS][DATA_BYTES];
static uint64_t seed, state, next_key, tried, lost, moved_bytes;
static bool is_watched, is_disk_full, damages, lives_on;

static void fail(const char *what, int line)
{
	fprintf(stderr, "bases: seed %" PRIu64 ", line %d: expected %s\n", seed,
		line, what);
	printf("{\"tried\": %" PRIu64 ", \"failed\": 1}\n", tried + 1);
	exit(1);
}

static uint64_t dice(uint64_t below)
{
	state = state * UINT64_C(6364136223846793005) + 1442695040888963407;
	return (state >> 24) % below;
}

static uint64_t word_at(uint64_t key, uint64_t pos)
{
	return key << 48 ^ pos * 0x9e3779b1;
}

static int open_in(const struct place *place, const char *name, int flags)
{
	char path[PATH_MAX + 16];

	snprintf(path, sizeof(path), "%s/%s", place->dir, name);
	return open(path, O_RDWR | O_CLOEXEC | flags, 0600);
}

/* Replays. */

static int visit(void *arg, const struct petal_journal_range *range,
		 const void *bytes)
{
	struct ring *ring = &((struct place *)arg)->rings[range->ring % RINGS];
	bool is_right = true;

	for (uint64_t pos = range->from_pos; pos < range->to_pos; pos += 8)
		is_right &=
			((const uint64_t *)bytes)[(pos - range->from_pos) / 8] ==
			word_at(range->ring, pos);
	EXPECT(is_right && range->to_lsn == range->to_pos);
	if (range->ring != ring->key)
		return 0;
	if (!ring->end_seen)
		ring->first_seen = ring->end_seen = range->from_pos;
	EXPECT(range->from_pos == ring->end_seen);
	ring->end_seen = range->to_pos;
	return 0;
}

static void check_seen(struct ring *ring)
{
	EXPECT(!ring->end_seen || ring->end_seen >= ring->acked);
	EXPECT(ring->end_seen <= ring->end);
	EXPECT(ring->trim == ring->acked ||
	       (ring->end_seen && ring->first_seen <= ring->trim));
}

static int place_open(struct place *place)
{
	const struct petal_journal_options options = { .dir = place->dir,
						       .bytes = BYTES };
	int err;

	recorder_watch.map = place->map;
	EXPECT(petal_journal_open(&options, &place->journal) == 0);
	for (unsigned int i = 0; i < RINGS; i++)
		place->rings[i].end_seen = 0;
	err = petal_journal_replay(place->journal, visit, place);
	/* Damage in a base costs only its ring. */
	for (uint64_t key;
	     !err && (key = petal_journal_bases_lost(place->journal, 0));) {
		EXPECT(damages && !petal_journal_detach(place->journal, key));
		lost++;
		if (key == place->rings[key % RINGS].key)
			place->rings[key % RINGS] = (struct ring){ 0 };
	}
	for (unsigned int i = 0; !err && i < RINGS; i++)
		check_seen(&place->rings[i]);
	return err;
}

static void place_close(struct place *place)
{
	place->journal->ready = false;
	petal_journal_close(place->journal);
}

/* Cuts. */

ssize_t __real_pwrite64(int fd, const void *bytes, size_t length, off_t offset);

static void damage(int fd, uint64_t bytes)
{
	const struct journal_bases *bases = &live->journal->bases;
	uint64_t chunk = dice(bytes / BASE_CHUNK), at;
	uint8_t block[BLOCK] = { 0 };

	for (int i = 0; i < 20 && bases->free_from[chunk] != BASE_IN_USE; i++)
		chunk = dice(bases->chunk_count);
	at = chunk * BASE_CHUNK + dice(dice(2) ? 200 : BASE_CHUNK);
	switch (dice(6)) {
	case 0:
		EXPECT(ftruncate(fd, (off_t)(dice(2) * at)) == 0);
		return;
	case 1:
		break;
	case 2:
		EXPECT(pread(fd, block, BLOCK,
			     (off_t)(dice(bytes / BASE_CHUNK) * BASE_CHUNK)) >
		       0);
		break;
	default:
		EXPECT(pread(fd, block, BLOCK, (off_t)(at - at % BLOCK)) > 0);
		block[at % BLOCK] ^= (uint8_t)(1u << dice(8));
	}
	__real_pwrite64(fd, block, BLOCK, (off_t)(at - at % BLOCK));
}

static void copy_files(void)
{
	int from = open_in(live, "bases.0", 0);
	int to = open_in(other, "bases.0", O_CREAT | O_TRUNC);
	uint64_t kept = dice(5);
	const struct recorder_write *writes;

	while (copy_file_range(from, NULL, to, NULL, 1 << 30, 0) > 0)
		;
	memcpy(other->map, live->map, BYTES);
	for (unsigned int i = unflushed_count; i-- > 0;) {
		if (dice(4) < kept)
			continue;
		if (unflushed[i].is_base)
			__real_pwrite64(to, unflushed[i].bytes, SECTOR,
					(off_t)unflushed[i].offset);
		else
			memcpy(other->map + unflushed[i].offset,
			       unflushed[i].bytes, SECTOR);
	}
	for (unsigned int i = recorder_writes(live->journal->io, &writes);
	     i-- > 0;) {
		kept = dice(5);
		for (uint64_t at = 0; at < writes[i].length; at += SECTOR) {
			if (dice(4) < kept)
				memcpy(other->map + writes[i].offset + at,
				       writes[i].bytes + at, SECTOR);
		}
	}
	if (damages && live->journal->bases.chunk_count)
		damage(to, live->journal->bases.chunk_count * BASE_CHUNK);
	close(from);
	close(to);
}

static bool is_list_unflushed(void)
{
	for (unsigned int i = 0; i < unflushed_count; i++) {
		if (!unflushed[i].is_base &&
		    unflushed[i].offset >= SUPERBLOCK_COPIES * BLOCK)
			return true;
	}
	return false;
}

static void cut(unsigned int one_of)
{
	struct petal_journal_damage where;
	int err;

	if (!is_watched || lives_on || dice(one_of))
		return;
	is_watched = false;
	tried++;
	copy_files();
	memcpy(other->rings, live->rings, sizeof(live->rings));
	err = place_open(other);
	EXPECT(!err ||
	       (damages && is_list_unflushed() && err == -PETAL_ECORRUPT &&
		!petal_journal_damage(other->journal, &where)));
	EXPECT(!other->journal->bases.root.bytes ||
	       !other->journal->stats.superblocks_repaired);
	EXPECT(!other->journal->bases.root.bytes ||
	       other->journal->superblock.version == SUPERBLOCK_BASES_VERSION);
	lives_on = !damages && dice(16) == 0;
	if (!lives_on)
		place_close(other);
	is_watched = true;
}

/* The system calls of a pass. */

ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t length, off_t offset);
int __wrap_fsync(int fd);
int __wrap_fdatasync(int fd);
int __real_posix_fallocate64(int fd, off_t offset, off_t length);
int __wrap_posix_fallocate64(int fd, off_t offset, off_t length);
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *how,
			  void *(*run)(void *), void *arg);

ssize_t __wrap_pwrite64(int fd, const void *bytes, size_t length, off_t offset)
{
	uint64_t end = (uint64_t)offset + length;
	struct stat file;
	ssize_t put;

	EXPECT(!is_watched ||
	       (!fstat(fd, &file) && end <= (uint64_t)file.st_size));
	for (uint64_t at = (uint64_t)offset / SECTOR * SECTOR;
	     is_watched && at < end; at += SECTOR) {
		struct unflushed *sector = &unflushed[unflushed_count++];

		EXPECT(unflushed_count < UNFLUSHED_MAX);
		sector->is_base = fd != live->journal->fd;
		sector->offset = at;
		EXPECT(pread(fd, sector->bytes, SECTOR, (off_t)at) == SECTOR);
	}
	put = __real_pwrite64(fd, bytes, length, offset);
	cut(is_watched && fd == live->journal->fd ? 1 : 16);
	return put;
}

int __wrap_fsync(int fd)
{
	unsigned int count = 0;

	if (!is_watched || fd == live->journal->dir_fd)
		return 0;
	cut(2);
	for (unsigned int i = 0; i < unflushed_count; i++) {
		if (unflushed[i].is_base == (fd == live->journal->fd))
			unflushed[count++] = unflushed[i];
	}
	unflushed_count = count;
	return 0;
}

int __wrap_fdatasync(int fd)
{
	return __wrap_fsync(fd);
}

int __wrap_posix_fallocate64(int fd, off_t offset, off_t length)
{
	return is_disk_full ? ENOSPC
			    : __real_posix_fallocate64(fd, offset, length);
}

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *how,
			  void *(*run)(void *), void *arg)
{
	(void)thread;
	(void)how;
	(void)run;
	(void)arg;
	return EAGAIN;
}

/* Acts. */

static void attach(unsigned int i)
{
	EXPECT(petal_journal_attach(live->journal, live->rings[i].key, data[i],
				    DATA_BYTES) == 0);
}

static void go_on(void)
{
	petal_journal_bases_enable(live->journal);
	for (uint64_t key = 0; key < next_key * RINGS + RINGS; key++) {
		if (key != live->rings[key % RINGS].key)
			petal_journal_detach(live->journal, key);
	}
	for (unsigned int i = 0; i < RINGS; i++) {
		struct ring *ring = &live->rings[i];

		ring->end = ring->acked = ring->end_seen ? ring->end_seen
							 : ring->acked;
		attach(i);
		if (dice(2))
			petal_journal_trim(live->journal, ring->key,
					   ring->trim);
	}
	unflushed_count = 0;
	lives_on = false;
	is_watched = true;
}

static void land(void)
{
	struct petal_journal_done done[SLOTS];
	unsigned int waiting = recorder_waiting(live->journal->io);
	int count;

	if (waiting)
		recorder_settle(live->journal->io, (unsigned int)dice(waiting),
				0);
	count = petal_journal_poll(live->journal, done, SLOTS);
	for (int i = 0; i < count; i++) {
		EXPECT(done[i].status == 0);
		live->rings[done[i].ring % RINGS].acked = done[i].to_pos;
	}
}

/* Without a trim, room has to come by itself. */
static void append(unsigned int i)
{
	struct ring *ring = &live->rings[i];
	uint64_t length = 8 + 8 * dice(dice(3) ? 600 : dice(4) ? 9000 : 30000);
	const struct petal_journal_range range = {
		.ring = ring->key,
		.from_pos = ring->end,
		.to_pos = ring->end + length,
		.to_lsn = ring->end + length,
	};
	int err;

	if (ring->end != ring->acked || range.to_pos - ring->trim > DATA_BYTES)
		return;
	for (uint64_t pos = range.from_pos; pos < range.to_pos; pos += 8)
		memcpy(data[i] + pos % DATA_BYTES,
		       &(uint64_t){ word_at(ring->key, pos) }, 8);
	err = petal_journal_append(live->journal, &range);
	for (int tries = 0; err == -EAGAIN && tries < 100; tries++) {
		land();
		err = petal_journal_append(live->journal, &range);
	}
	EXPECT(!err || (err == -EAGAIN && is_disk_full));
	if (!err)
		ring->end = range.to_pos;
}

static void read_again(struct ring *ring)
{
	ring->end_seen = 0;
	EXPECT(petal_journal_read(live->journal, ring->key,
				  dice(2) * ring->trim, visit, live) == 0);
	check_seen(ring);
}

static void act(void)
{
	unsigned int i = (unsigned int)dice(1 + dice(RINGS));
	struct ring *ring = &live->rings[i];
	uint64_t what = dice(200);

	if (what < 90) {
		append(i);
	} else if (what < 175) {
		land();
	} else if (what < 187) {
		ring->trim += dice(3) ? dice(ring->acked - ring->trim + 1)
				      : ring->acked - ring->trim;
		petal_journal_trim(live->journal, ring->key, ring->trim);
	} else if (what < 193) {
		read_again(ring);
	} else if (what < 199) {
		is_disk_full = dice(4) == 0;
		petal_journal_bases_reserve(live->journal, dice(4) * DATA_BYTES,
					    dice(2) * BYTES);
		live->journal->bases.scrub.rest_looks = 0;
		petal_journal_bases_look(live->journal);
		EXPECT(!petal_journal_bases_lost(live->journal, 0) &&
		       !live->journal->bases.is_torn);
	} else if (petal_journal_detach(live->journal, ring->key) == 0) {
		*ring = (struct ring){ .key = ++next_key * RINGS + i };
		attach(i);
	}
	cut(6);
}

static void place_make(struct place *place, const char *dir, int number)
{
	int fd;

	snprintf(place->dir, sizeof(place->dir), "%s/bases%d", dir, number);
	EXPECT(mkdir(place->dir, 0700) == 0 && place_open(place) == 0);
	place_close(place);
	fd = open_in(place, "journal.0", 0);
	place->map =
		mmap(NULL, BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	EXPECT(place->map != MAP_FAILED);
	close(fd);
}

int main(int argc, char **argv)
{
	if (argc < 4) {
		fputs("usage: prove-bases DIR SEED ACTS [damage]\n", stderr);
		return 2;
	}
	next_key = 1;
	state = seed = strtoull(argv[2], NULL, 10);
	damages = argc > 4;
	place_make(live, argv[1], 0);
	place_make(other, argv[1], 1);
	for (unsigned int i = 0; i < RINGS; i++)
		live->rings[i].key = RINGS + i;
	EXPECT(place_open(live) == 0);
	go_on();
	for (long acts = atol(argv[3]); acts > 0; acts--) {
		struct place *ended = live;

		act();
		if (!lives_on)
			continue;
		is_watched = is_disk_full = false;
		moved_bytes += live->journal->bases.stats.moved_bytes;
		place_close(live);
		live = other;
		other = ended;
		go_on();
	}
	moved_bytes += live->journal->bases.stats.moved_bytes;
	EXPECT(moved_bytes > BYTES && (lost > 0) == damages);
	printf("{\"tried\": %" PRIu64 ", \"failed\": 0}\n", tried);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Each piece of memory has a thread of its own while it is made or freed. So a
 * thread that waits for an adapter holds up no other piece. A thread uses only
 * its piece and the wire's regions, and the loop reads the piece after it has
 * joined the thread.
 *
 *    MAKING --> READY --> (taken by a slot, and dropped) --> USED --> FREEING
 *       `-----> LACKING
 */
#include "fabric/daemon/host/preallocation.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fabric/config/shape.h"
#include "fabric/daemon/host/huge.h"
#include "fabric/daemon/host/locks.h"
#include "fabric/daemon/host/numa.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/log/states.h"
#include "fabric/replica/core/slots.h"
#include "shm/atomic.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/invariant.h"
#include "shm/kernel/calls.h"
#include "shm/kernel/rotate.h"

#define STEP_BYTES (UINT64_C(8) << 20) /* of one system call */

/* The loop makes so much by itself, well within the silence that others allow. */
#define AT_ONCE_BYTES (UINT64_C(32) << 20)
/* A piece is made only if so much is left after it, and given up below the second. */
#define LEFT_BYTES (UINT64_C(64) << 20)
#define SHORT_BYTES (UINT64_C(16) << 20)

/* After an epoch has begun, threads leave the CPUs to the failover for so long. */
#define QUIET_NS PETAL_MS(100)
#define PIECES_MAX 64u /* further rings make their memory when they need it */
#define STEP_NS PETAL_MS(10)
#define ROOM_NS PETAL_S(1)  /* between two looks at the free memory */
#define CHECK_NS PETAL_S(5) /* between two searches for rings without a piece */
#define WANTED_NS PETAL_S(5) /* a piece waits for the epoch that asked for it */

enum stage { MAKING, READY, LACKING, USED, FREEING };

struct daemon_piece {
	struct daemon_piece *next;
	enum stage stage;
	uint64_t ring; /* 0: no ring wants it */
	uint64_t bytes, data_bytes;
	enum petal_segment_huge huge;
	/*
	 * MAKING, READY: it is kept until then, although the ring has another
	 * size. LACKING: the next try. USED: when it is freed.
	 */
	uint64_t until_ns;
	struct petal_segment segment;
	/* For a half piece: the bytes that get pages, and a mapping of them. 0: it is whole. */
	uint64_t half_bytes;
	uint8_t *half;
	int present_fd; /* of the ring's present log, for the thread that makes a half piece */
	struct petal_wire *wire; /* NULL: only the loop may register memory */
	struct petal_wire_region *region;
	pthread_t thread;
	bool is_foreign; /* only a mapping of another node's memory */
	petal_flag is_over;
};

/* The work of the threads. */

/* One long munmap() would hold up each mmap() of the loop. */
static void drop_pages(uint8_t *base, uint64_t bytes)
{
	for (uint64_t at = 0; at + STEP_BYTES <= bytes; at += STEP_BYTES)
		madvise(base + at, STEP_BYTES, MADV_DONTNEED);
}

static void drop_half(struct daemon_piece *piece)
{
	if (piece->half == NULL)
		return;
	drop_pages(piece->half, piece->half_bytes);
	munmap(piece->half, piece->half_bytes);
	piece->half = NULL;
}

/* Returns how many bytes of a log's file have no pages. */
static uint64_t missing_bytes(int fd)
{
	struct stat file;

	return fstat(fd, &file) < 0
		       ? 0
		       : (uint64_t)MAX(file.st_size - 512 * file.st_blocks, 0);
}

/* After a failure, the ring gets its remaining pages at their first use. */
static void complete(int fd)
{
	struct stat file;

	for (off_t at = 0; missing_bytes(fd) > 0 && fstat(fd, &file) == 0 &&
			   at < file.st_size;
	     at += STEP_BYTES) {
		if (fallocate(fd, FALLOC_FL_KEEP_SIZE, at,
			      MIN((off_t)STEP_BYTES, file.st_size - at)) < 0)
			return;
	}
}

static int open_half(struct daemon_piece *piece)
{
	const struct petal_segment_options options = {
		.name = "petalith-log",
		.huge = PETAL_SEGMENT_HUGE_OFF,
		.body_bytes = piece->bytes - piece->data_bytes,
		.reserve_bytes = piece->bytes,
		.extent_bytes = piece->data_bytes,
	};
	void *half;
	int err;

	complete(piece->present_fd);
	close(piece->present_fd);
	err = petal_segment_open(&options, &piece->segment);
	if (err < 0)
		return err;
	daemon_numa_localize(&piece->segment, options.body_bytes);
	half = mmap(NULL, piece->half_bytes, PROT_READ | PROT_WRITE, MAP_SHARED,
		    piece->segment.fd, (off_t)piece->segment.fixed_bytes);
	if (half == MAP_FAILED) {
		petal_segment_close(&piece->segment);
		return -ENOMEM;
	}
	piece->half = half;
	madvise(half, piece->half_bytes, MADV_HUGEPAGE);
	/* Kernels before 5.14 refuse that, and the failover then gets the pages. */
	for (uint64_t at = 0; at < piece->half_bytes; at += STEP_BYTES)
		madvise(piece->half + at, STEP_BYTES, MADV_POPULATE_WRITE);
	return 0;
}

/* Makes all pages of a log. Returns 0, or -errno: -ENOMEM also for huge pages. */
static int open_whole(uint64_t bytes, uint64_t data_bytes,
		      enum petal_segment_huge huge,
		      struct petal_segment *ret_segment)
{
	const struct petal_segment_options options = { .name = "petalith-log",
						       .body_bytes = bytes,
						       .huge = huge };
	int err = petal_segment_open(&options, ret_segment);

	if (err == 0)
		daemon_numa_localize(ret_segment, bytes - data_bytes);
	return err == -PETAL_EHUGEPAGES ? -ENOMEM : err;
}

static void *make(void *arg)
{
	struct daemon_piece *piece = arg;
	struct petal_wire_key key;

	/*
	 * A registration that fails is repeated by the loop. A backup needs the
	 * key, for which an adapter would register the memory once more.
	 */
	if ((piece->half_bytes != 0
		     ? open_half(piece)
		     : open_whole(piece->bytes, piece->data_bytes, piece->huge,
				  &piece->segment)) == 0 &&
	    piece->wire != NULL &&
	    petal_wire_register(piece->wire,
				(uint8_t *)petal_segment_body(&piece->segment) +
					piece->bytes - piece->data_bytes,
				piece->data_bytes, &piece->region) == 0 &&
	    petal_wire_region_key(piece->region, &key) < 0) {
		petal_wire_unregister(piece->region);
		piece->region = NULL;
	}
	piece->is_over = true;
	return NULL;
}

static void *unmake(void *arg)
{
	struct daemon_piece *piece = arg;

	/* Only the memory of a log can have had writes. */
	if (piece->wire != NULL && piece->bytes == 0)
		petal_wire_await_ends(piece->wire);
	petal_wire_unregister(piece->region);
	piece->region = NULL;
	drop_half(piece);
	if (piece->segment.extent_bytes == 0)
		drop_pages(piece->segment.base, piece->segment.total_bytes);
	petal_segment_close(&piece->segment);
	piece->is_over = true;
	return NULL;
}

static bool start(struct daemon_piece *piece, enum stage stage)
{
	sigset_t all, before;
	int err;

	piece->is_over = false;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(&piece->thread, NULL,
			     stage == MAKING ? make : unmake, piece);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (err == 0)
		piece->stage = stage;
	return err == 0;
}

/* The list. */

static struct daemon_piece *add(struct daemon *d, enum stage stage)
{
	struct daemon_piece *piece = calloc(1, sizeof(*piece));

	if (piece == NULL)
		return NULL;
	d->stock.check_ns = 0;
	piece->stage = stage;
	piece->wire = petal_wire_shares_regions(d->node.wire) ? d->node.wire
							      : NULL;
	piece->next = d->stock.pieces;
	d->stock.pieces = piece;
	return piece;
}

static void forget(struct daemon *d, struct daemon_piece *piece)
{
	struct daemon_piece **at = &d->stock.pieces;

	while (*at != piece)
		at = &(*at)->next;
	*at = piece->next;
	free(piece);
	d->stock.check_ns = 0;
}

static struct daemon_piece *piece_of(const struct daemon *d, uint64_t ring)
{
	struct daemon_piece *piece = d->stock.pieces;

	while (piece != NULL && piece->ring != ring)
		piece = piece->next;
	return piece;
}

static uint64_t bytes_of(const struct petal_ring_config *config)
{
	struct petal_log_geometry geometry = petal_ring_config_geometry(config);

	return petal_log_bytes(&geometry);
}

/* An adapter that pins memory needs all pages, so there the ring is as any other. */
static bool is_sparse(const struct daemon *d,
		      const struct petal_ring_config *config)
{
	return config->is_sparse && !d->locks_memory;
}

/* A sparse ring is meant to give its pages back, so it is exempt. */
static enum petal_segment_huge huge_of(const struct petal_ring_config *config)
{
	return daemon_huge_is_required() && !config->is_sparse
		       ? PETAL_SEGMENT_HUGE_REQUIRE
		       : PETAL_SEGMENT_HUGE_AUTO;
}

/* The memory of other rings is made at once. */
static bool gets_piece(const struct daemon *d,
		       const struct petal_ring_config *config)
{
	return !is_sparse(d, config) && !petal_shape_is_small(config);
}

/* Returns the bytes of data that the ring's next piece leaves without pages. */
static uint64_t half_of(const struct daemon *d, const struct daemon_ring *ring)
{
	const struct petal_log *log = &ring->log;

	if (d->locks_memory || daemon_huge_is_required() ||
	    log->marks == NULL ||
	    log->segment.pages != PETAL_SEGMENT_PAGES_PLAIN ||
	    getpagesize() != 4096 || petal_states_queues(&log->geometry) == 0 ||
	    ring->config.data_bytes < PETAL_STATES_LARGE_BYTES)
		return 0;
	return ring->config.data_bytes / 2;
}

static bool suits(const struct daemon_piece *piece,
		  const struct petal_ring_config *config)
{
	return piece != NULL && piece->data_bytes == config->data_bytes &&
	       piece->bytes == bytes_of(config);
}

/* Takes the result of a thread that has made a piece. */
static void join_making(const struct daemon *d, struct daemon_piece *piece)
{
	pthread_join(piece->thread, NULL);
	piece->stage = piece->segment.base != NULL ? READY : LACKING;
	if (piece->stage == LACKING)
		piece->until_ns = d->node.now_ns + ROOM_NS;
}

/* Frees everything now, and waits for that. Returns whether there was memory. */
static bool clear(struct daemon *d)
{
	struct daemon_piece *piece;
	bool any = false;

	while ((piece = d->stock.pieces) != NULL) {
		any |= piece->stage != LACKING;
		if (piece->stage == MAKING || piece->stage == FREEING)
			pthread_join(piece->thread, NULL);
		if (piece->stage != FREEING)
			unmake(piece);
		forget(d, piece);
	}
	return any;
}

/* Whether there is room for @bytes, when the threads have made their pieces. */
static bool has_room(const struct daemon *d, uint64_t bytes)
{
	for (const struct daemon_piece *piece = d->stock.pieces; piece != NULL;
	     piece = piece->next)
		bytes += piece->stage == MAKING
				 ? piece->bytes - piece->half_bytes
				 : 0;
	if (daemon_huge_is_required())
		return daemon_huge_bytes(bytes) <= daemon_huge_free_bytes();
	return petal_segment_room(bytes) == 0;
}

/*
 * Starts to make a piece if @room_bytes are free. Else the piece is LACKING.
 * @present: the ring's log, if half a piece is enough; or NULL
 */
static struct daemon_piece *order(struct daemon *d,
				  const struct petal_ring_config *config,
				  uint64_t room_bytes,
				  const struct petal_log *present)
{
	struct daemon_piece *piece = piece_of(d, config->id);

	if (piece != NULL)
		piece->ring = 0;
	PETAL_INVARIANT("preallocation.one_piece_for_each_ring",
			piece_of(d, config->id) == NULL);
	piece = add(d, LACKING);
	if (piece == NULL)
		return NULL;
	piece->ring = config->id;
	piece->bytes = bytes_of(config);
	piece->data_bytes = config->data_bytes;
	piece->huge = huge_of(config);
	piece->present_fd = present == NULL
				    ? -1
				    : fcntl(present->segment.fd,
					    F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	piece->half_bytes = present == NULL ? 0 : config->data_bytes / 2;
	if (has_room(d, room_bytes) && start(piece, MAKING))
		return piece;
	if (piece->present_fd >= 0)
		close(piece->present_fd);
	piece->until_ns = d->node.now_ns + ROOM_NS;
	return piece;
}

/* For the slots. */

bool daemon_stock_is_coming(struct daemon *d,
			    const struct petal_ring_config *config)
{
	struct daemon_piece *piece = piece_of(d, config->id);

	if (!d->stock.is_open || is_sparse(d, config))
		return false;
	if (piece != NULL && piece->stage == MAKING && piece->is_over)
		join_making(d, piece);
	if (config->data_bytes <= AT_ONCE_BYTES)
		return false;
	/* A thread that has just failed is not started again. */
	if (!suits(piece, config) ||
	    (piece->stage == LACKING && !piece->is_over))
		piece = order(d, config, bytes_of(config), NULL);
	if (piece == NULL || piece->stage != MAKING)
		return false;
	piece->until_ns = d->node.now_ns + WANTED_NS;
	return true;
}

static void unregister(struct daemon_ring *ring)
{
	petal_wire_unregister(ring->data_region);
	petal_wire_unregister(ring->lines_region);
	ring->data_region = NULL;
	ring->lines_region = NULL;
}

/* Maps the pages of a half piece where the log's records begin. */
static int place_half(struct daemon_piece *piece, struct petal_log *log)
{
	const uint64_t whole = piece->data_bytes, half = piece->half_bytes;
	const uint64_t by =
		log->geometry.start_pos % whole / STEP_BYTES * STEP_BYTES;
	const uint64_t first = MIN(half, whole - by);
	const int flags = MREMAP_MAYMOVE | MREMAP_FIXED;
	int err = petal_segment_rotate(&log->segment, whole, by);

	if (err < 0)
		return err;
	/* The page tables move, too, so the copy of the log has no faults. */
	if (mremap(piece->half, first, first, flags, log->data + by) ==
	    MAP_FAILED)
		return -errno;
	piece->half += first;
	piece->half_bytes -= first;
	if (first < half && mremap(piece->half, half - first, half - first,
				   flags, log->data) == MAP_FAILED)
		return -errno;
	madvise(log->data, whole, MADV_HUGEPAGE);
	petal_store(&petal_states_of(log).head->rotation, by, PETAL_RELAXED);
	/* The log is not sparse, because it never gives pages back. */
	log->segment.extent_bytes = 0;
	log->segment.fixed_bytes = log->segment.total_bytes;
	return 0;
}

static int open_at_once(struct daemon_ring *ring,
			const struct petal_log_geometry *geometry)
{
	struct petal_segment segment;
	int err = petal_log_geometry_check(geometry);

	if (err == 0)
		err = open_whole(petal_log_bytes(geometry),
				 geometry->data_bytes, huge_of(&ring->config),
				 &segment);
	if (err < 0)
		return err;
	err = petal_log_open_in(geometry, &segment, &ring->log);
	if (err < 0)
		petal_segment_close(&segment);
	return err;
}

static int open_log(struct daemon_ring *ring,
		    const struct petal_log_geometry *geometry)
{
	struct daemon *d = daemon_of(ring->daemon);
	struct daemon_piece *piece = piece_of(d, ring->config.id);
	int err;

	if (is_sparse(d, &ring->config)) {
		err = petal_log_open_sparse(geometry, &ring->log);
		if (err == 0)
			daemon_numa_localize(&ring->log.segment,
					     petal_log_bytes(geometry) -
						     geometry->data_bytes);
		return err;
	}
	if (!suits(piece, &ring->config) || piece->stage != READY) {
		if (d->stock.pieces != NULL &&
		    !has_room(d, petal_log_bytes(geometry)))
			clear(d);
		return open_at_once(ring, geometry);
	}
	err = petal_log_open_in(geometry, &piece->segment, &ring->log);
	if (err == 0 && piece->half != NULL)
		err = place_half(piece, &ring->log);
	/* The caller clears the stock, and tries again. */
	if (err < 0) {
		ring->log = (struct petal_log){ 0 };
		return err;
	}
	ring->data_region = piece->region;
	forget(d, piece);
	return 0;
}

static int open_regions(struct daemon_ring *ring)
{
	struct petal_wire *wire = ring->daemon->wire;
	int err = 0;

	if (ring->data_region == NULL)
		err = petal_wire_register(wire, ring->log.data,
					  ring->config.data_bytes,
					  &ring->data_region);
	if (err == 0)
		err = petal_wire_register(wire, ring->log.acks,
					  DAEMON_LINES_BYTES,
					  &ring->lines_region);
	return err;
}

int daemon_stock_take(struct daemon_ring *ring, uint64_t start_pos)
{
	struct petal_log_geometry geometry =
		petal_ring_config_geometry(&ring->config);
	struct daemon *d = daemon_of(ring->daemon);
	int err;

	geometry.start_pos = start_pos;
	err = open_log(ring, &geometry);
	if (err == 0)
		err = open_regions(ring);
	/* The stock may have the locked memory, or the last descriptor. */
	if (err < 0 && clear(d)) {
		err = ring->log.marks == NULL ? open_log(ring, &geometry) : 0;
		if (err == 0)
			err = open_regions(ring);
	}
	d->stock.quiet_ns = petal_clock_now_ns() + QUIET_NS;
	return err;
}

void daemon_stock_drop(struct daemon_ring *ring)
{
	struct daemon *d = daemon_of(ring->daemon);
	struct daemon_piece *piece = d->stock.is_open ? add(d, USED) : NULL;

	if (piece == NULL && d->stock.is_open)
		petal_wire_await_ends(d->node.wire);
	if (piece != NULL && piece->wire != NULL) {
		piece->region = ring->data_region;
		ring->data_region = NULL;
	}
	unregister(ring);
	if (piece != NULL) {
		piece->until_ns = d->node.now_ns + QUIET_NS;
		piece->segment = ring->log.segment;
		ring->log.segment = (struct petal_segment){ .fd = -1 };
	}
	petal_log_close(&ring->log);
}

void daemon_stock_free(struct daemon *d, struct petal_segment *segment)
{
	struct daemon_piece *piece = d->stock.is_open ? add(d, USED) : NULL;

	if (piece == NULL) {
		petal_segment_close(segment);
		return;
	}
	piece->wire = NULL;
	piece->is_foreign = true;
	piece->until_ns = d->node.now_ns + QUIET_NS;
	piece->segment = *segment;
}

/* Stepping. */

static bool is_wanted(struct daemon *d, const struct daemon_piece *piece)
{
	const struct daemon_ring *ring =
		piece->ring == 0 ? NULL
				 : replica_slots_by_id(&d->node, piece->ring);

	return ring != NULL &&
	       (d->node.now_ns < piece->until_ns ||
		(piece->stage == READY && ring->role != DAEMON_NOT_MEMBER &&
		 suits(piece, &ring->config)));
}

static void step_piece(struct daemon *d, struct daemon_piece *piece)
{
	if (piece->stage == MAKING && piece->is_over)
		join_making(d, piece);
	if (piece->stage == READY && !is_wanted(d, piece)) {
		piece->stage = USED;
		piece->ring = 0;
		piece->until_ns = 0;
	}
	if (piece->stage == USED && d->node.now_ns >= piece->until_ns) {
		if (start(piece, FREEING))
			return;
		unmake(piece);
		forget(d, piece);
	} else if (piece->stage == FREEING && piece->is_over) {
		pthread_join(piece->thread, NULL);
		forget(d, piece);
	} else if (piece->stage == LACKING && !is_wanted(d, piece)) {
		forget(d, piece);
	}
}

/* Gives up one piece if other programs have taken nearly all memory. Huge pages would not help. */
static void give_way(struct daemon *d)
{
	struct daemon_piece *piece = d->stock.pieces;

	while (piece != NULL && piece->stage != READY)
		piece = piece->next;
	if (piece == NULL || piece->huge == PETAL_SEGMENT_HUGE_REQUIRE ||
	    d->node.now_ns < d->stock.room_ns)
		return;
	if (petal_segment_room(SHORT_BYTES) == 0)
		d->stock.room_ns = d->node.now_ns + ROOM_NS;
	else
		piece->ring = 0;
}

/* Whether memory is being made or freed, or is about to be freed. */
static bool is_busy(const struct daemon *d)
{
	for (const struct daemon_piece *piece = d->stock.pieces; piece != NULL;
	     piece = piece->next) {
		if (piece->stage != READY && piece->stage != LACKING)
			return true;
	}
	return false;
}

static bool is_full(const struct daemon *d)
{
	unsigned count = 0;

	for (const struct daemon_piece *piece = d->stock.pieces; piece != NULL;
	     piece = piece->next)
		count += piece->ring != 0;
	return count >= PIECES_MAX;
}

/* Whether the ring has the memory of two epochs. */
static bool has_two(const struct daemon *d, const struct daemon_ring *ring)
{
	unsigned count = 0;

	for (unsigned i = 0; i < d->node.slots_end; i++)
		count += d->node.rings[i].used &&
			 d->node.rings[i].config.id == ring->config.id &&
			 d->node.rings[i].log.marks != NULL;
	return count > 1;
}

/* The other members may be on this host, and ask at the same time. */
static unsigned sharers(const struct daemon *d)
{
	return d->node.config.allow_same_host ? PETAL_LOG_MEMBERS : 1;
}

static void order_next(struct daemon *d, struct daemon_ring *ring)
{
	uint64_t half = half_of(d, ring),
		 bytes = bytes_of(&ring->config) - half;
	const struct daemon_piece *piece;

	if (half != 0)
		bytes += missing_bytes(ring->log.segment.fd);
	bytes = sharers(d) * bytes +
		(daemon_huge_is_required() ? 0 : LEFT_BYTES);
	piece = order(d, &ring->config, bytes, half != 0 ? &ring->log : NULL);
	if (piece == NULL || piece->stage != LACKING || ring->lacks_stock)
		return;
	ring->lacks_stock = true;
	daemon_say(DAEMON_WARNING,
		   "ring '%s' has no memory ready for a failover, which is "
		   "slow then, or waits for memory: expected %" PRIu64
		   " MiB free%s",
		   ring->config.name, bytes >> 20,
		   daemon_huge_is_required() ? " in huge pages" : "");
}

void daemon_stock_step(struct daemon *d)
{
	struct daemon_piece *next;

	if (!d->stock.is_open || d->node.now_ns < d->stock.step_ns)
		return;
	d->stock.step_ns = d->node.now_ns + STEP_NS;
	for (struct daemon_piece *piece = d->stock.pieces; piece != NULL;
	     piece = next) {
		next = piece->next;
		step_piece(d, piece);
	}
	if (is_busy(d) || d->node.now_ns < d->stock.quiet_ns)
		return;
	give_way(d);
	if (d->stock.generation == d->node.next_generation &&
	    d->node.now_ns < d->stock.check_ns)
		return;
	d->stock.generation = d->node.next_generation;
	d->stock.check_ns = d->node.now_ns + CHECK_NS;
	for (unsigned i = 0;
	     i < d->node.slots_end && !is_busy(d) && !is_full(d); i++) {
		struct daemon_ring *ring = &d->node.rings[i];

		if (replica_slots_is_current(ring) &&
		    ring->role != DAEMON_NOT_MEMBER &&
		    gets_piece(d, &ring->config) &&
		    piece_of(d, ring->config.id) == NULL && !has_two(d, ring))
			order_next(d, ring);
	}
}

int daemon_stock_find_budget(struct daemon *d, const char *config)
{
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err =
		petal_config_ring_memory(config, &d->node.budget_bytes, error);

	if (err < 0)
		daemon_say(DAEMON_ERROR, "%s", error);
	else if (d->node.budget_bytes == 0)
		d->node.budget_bytes = petal_segment_room_bytes() / 2;
	return err < 0 ? err : daemon_huge_find(config);
}

void daemon_stock_open(struct daemon *d)
{
	d->stock.is_open = true;
}

void daemon_stock_close(struct daemon *d)
{
	clear(d);
	d->stock.is_open = false;
}

/* For others. */

uint64_t daemon_stock_bytes(const struct daemon *d)
{
	uint64_t bytes = 0;

	for (const struct daemon_piece *piece = d->stock.pieces; piece != NULL;
	     piece = piece->next) {
		if (piece->is_foreign)
			continue;
		if (piece->stage == READY || piece->stage == USED)
			bytes += piece->segment.fixed_bytes + piece->half_bytes;
		else if (piece->stage == MAKING)
			bytes += piece->bytes - piece->half_bytes;
	}
	return bytes;
}

static int room_beyond(const struct daemon *d, uint64_t bytes)
{
	uint64_t stock = daemon_stock_bytes(d);

	return bytes <= stock ? 0 : petal_segment_room(bytes - stock);
}

/* This node's share of the free huge pages, with its stock. */
static uint64_t huge_room_bytes(const struct daemon *d)
{
	return daemon_huge_free_bytes() / sharers(d) + daemon_stock_bytes(d);
}

/* The huge pages that a failover of all rings would take. */
static uint64_t huge_failover_bytes(const struct daemon *d)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; i < d->node.slots_end; i++) {
		const struct daemon_ring *ring = &d->node.rings[i];

		if (replica_slots_is_current(ring) &&
		    ring->role != DAEMON_NOT_MEMBER && !ring->config.is_sparse)
			bytes += daemon_huge_bytes(bytes_of(&ring->config));
	}
	return bytes;
}

int daemon_stock_room(const struct daemon *d, uint64_t bytes)
{
	uint64_t more_bytes = 2 * bytes + LEFT_BYTES;
	int err = room_beyond(d, bytes);

	if (daemon_huge_is_required()) {
		uint64_t room_bytes = huge_room_bytes(d);

		bytes = daemon_huge_bytes(bytes);
		if (bytes > room_bytes)
			return err < 0 ? err : -PETAL_EHUGEPAGES;
		return huge_failover_bytes(d) + 2 * bytes > room_bytes;
	}
	/* While the journal is read, nobody asks about a failover. */
	if (err < 0 || !d->stock.is_open)
		return err;
	for (unsigned i = 0; i < d->node.slots_end; i++) {
		if (replica_slots_is_current(&d->node.rings[i]) &&
		    d->node.rings[i].role != DAEMON_NOT_MEMBER)
			more_bytes +=
				d->locks_memory
					? bytes_of(&d->node.rings[i].config)
					: replica_slots_bytes(
						  &d->node.rings[i].config);
	}
	return room_beyond(d, more_bytes) < 0;
}

int daemon_stock_may_grow(const struct daemon *d, uint64_t more_bytes)
{
	if (!daemon_locks_allow(d, more_bytes))
		return -ENOMEM;
	if (daemon_huge_is_required() &&
	    huge_failover_bytes(d) + 2 * daemon_huge_bytes(more_bytes) >
		    huge_room_bytes(d))
		return -PETAL_EHUGEPAGES;
	return 0;
}

bool daemon_stock_say_lack(const struct daemon_ring *ring)
{
	uint64_t bytes = bytes_of(&ring->config);
	bool has_pages = ring->log.marks != NULL;

	if (has_pages || huge_of(&ring->config) != PETAL_SEGMENT_HUGE_REQUIRE)
		return daemon_locks_say(ring);
	daemon_huge_say_lack(ring->config.name, bytes);
	return true;
}

const char *daemon_stock_state(const struct daemon_ring *ring)
{
	const struct daemon *d = daemon_of(ring->daemon);
	const struct daemon_piece *piece = piece_of(d, ring->config.id);

	if (piece == NULL && (!gets_piece(d, &ring->config) || is_full(d)))
		return NULL;
	if (!suits(piece, &ring->config) || piece->stage == MAKING)
		return "coming";
	return piece->stage == READY ? "ready" : "lacking";
}

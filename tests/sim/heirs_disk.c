/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The disks: real journals by fabric/replica/disks.c and fabric/replica/restore.c, as in
 * petald, over the engine of tests/disk/recorder.h, and read from memory as
 * tests/disk/platter.h does it. Each member's struct replica
 * has no more of petald in it than these two files look at.
 *
 * The three files are made once, and empty again for each history.
 */
#include "tests/sim/heirs_private.h"

#include <limits.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/replica/space.h"
#include "fabric/journal/private.h"
#include "tests/disk/platter.h"
#include "tests/disk/recorder.h"
#include "fabric/daemon/promise_file.h"

#define SECTOR 512u
#define JOURNAL_BYTES PETAL_JOURNAL_BYTES_MIN
#define FEW_BATCHES 16u /* with this ring no file would be full */

/* ---- what the two files ask of petald ---- */

static struct slot *current_of(const struct replica *d)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		if (heirs_current->members[i].daemon == d)
			return heirs_current->members[i].current;
	}
	return NULL;
}

struct daemon_ring *daemon_slots_by_id(struct replica *d, uint64_t id)
{
	struct slot *s = current_of(d);

	return s == NULL || id != 1 ? NULL : s->ring;
}

struct daemon_ring *daemon_slots_journaled(struct daemon_ring *ring)
{
	const struct slot *s = ring == NULL ? NULL : heirs_slot_of_ring(ring);

	if (s == NULL || s->has_log)
		return ring;
	return s->older == NULL ? NULL : s->older->ring;
}

static int room(const struct replica *d, uint64_t bytes)
{
	(void)d, (void)bytes;
	return 0;
}

static void say(const struct replica *d, enum daemon_level level,
		const char *text)
{
	(void)d;
	fprintf(stderr, "<%d>%s\n", level, text);
}

static const struct replica_world world = {
	.journal = {
		.replay = petal_journal_replay,
		.attach = petal_journal_attach,
		.detach = petal_journal_detach,
		.retire = petal_journal_retire,
		.append = petal_journal_append,
		.poll = petal_journal_poll,
		.trim = petal_journal_trim,
		.reclaim = petal_journal_reclaim,
		.progress = petal_journal_progress,
		.stall = petal_journal_stall,
		.is_stalled = petal_journal_is_stalled,
		.uuid = petal_journal_uuid,
		.stats = petal_journal_stats,
	},
	.memory.room = room,
	.say = say,
};

/* ---- files ---- */

static struct file {
	char *dir;
	struct platter platter;
} files[HEIRS_MEMBERS];

static void remove_files(void)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		if (files[i].dir == NULL)
			continue;
		munmap(files[i].platter.map, JOURNAL_BYTES);
		petal_test_tmpdir_remove(files[i].dir);
	}
}

static struct petal_journal_options options_of(unsigned i)
{
	return (struct petal_journal_options){
		.dir = files[i].dir,
		.bytes = JOURNAL_BYTES,
		.node = i + 1,
	};
}

static void make_file(unsigned i)
{
	struct petal_journal_options options;
	struct petal_journal *journal;

	if (access("/dev/shm", W_OK) == 0)
		setenv("TMPDIR", "/dev/shm", 0);
	if (i == 0)
		atexit(remove_files);
	files[i].dir = petal_test_tmpdir();
	options = options_of(i);
	recorder_watch = (struct recorder_watch){ 0 };
	assert_ok(petal_journal_open(&options, &journal));
	files[i].platter.bytes = JOURNAL_BYTES;
	files[i].platter.map = mmap(NULL, JOURNAL_BYTES, PROT_READ | PROT_WRITE,
				    MAP_SHARED, journal->fd, 0);
	assert_true(files[i].platter.map != MAP_FAILED);
	petal_journal_close(journal);
}

static void remove_promise(unsigned i)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/" PETAL_PROMISE_FILE, files[i].dir);
	unlink(path);
}

void heirs_disk_open(struct heirs *h, unsigned i, bool is_new)
{
	struct member *m = &h->members[i];
	struct petal_journal_options options;

	if (files[i].dir == NULL)
		make_file(i);
	options = options_of(i);
	if (is_new) {
		memset(files[i].platter.map + AREA_OFFSET, 0,
		       JOURNAL_BYTES - AREA_OFFSET);
		remove_promise(i);
		m->disk++;
	}
	m->daemon = calloc(1, sizeof(*m->daemon));
	assert_non_null(m->daemon);
	m->daemon->world = world;
	m->daemon->now_ns = h->now_ns;
	m->frozen = false;
	assert_ok(petal_promise_open(files[i].dir, &m->daemon->promise));
	recorder_watch = (struct recorder_watch){ .map = files[i].platter.map };
	platter_turn(&files[i].platter);
	assert_ok(petal_journal_open(&options, &m->daemon->journal));
	if (h->swarm.renews)
		m->daemon->journal->entries_max = FEW_BATCHES;
	/* Nothing that was durable is bad, or gone: only torn. */
	HEIRS_ASSERT(h, daemon_restore(m->daemon) == 0);
	platter_turn(NULL);
}

void heirs_disk_close(struct heirs *h, unsigned i)
{
	struct member *m = &h->members[i];

	/* Who lost power has no last words. */
	m->daemon->journal->ready = false;
	petal_journal_close(m->daemon->journal);
	petal_promise_close(&m->daemon->promise);
	daemon_restore_drop(m->daemon);
	free(m->daemon);
	m->daemon = NULL;
}

/* ---- crashes ---- */

struct torn {
	uint64_t offset, length;
	uint8_t *bytes;
};

/* The registry of these histories has every vote. */
bool petal_registry_joins(struct petal_registry *none)
{
	(void)none;
	return false;
}

/* What of a write is there afterwards: each of its sectors, or not. */
static struct torn tear(struct heirs *h, unsigned i,
			const struct recorder_write *write)
{
	struct torn torn = { write->offset, write->length,
			     malloc(write->length) };
	uint64_t sectors = write->length / SECTOR;
	uint64_t whole = dice(h, sectors + 1);
	unsigned how = h->swarm.tears ? (unsigned)dice(h, 4) : 0;

	memcpy(torn.bytes, files[i].platter.map + torn.offset, torn.length);
	for (uint64_t n = 0; n < sectors; n++) {
		/* Whole; nothing; its beginning; or any of them. */
		if (how == 1 || (how == 2 && n >= whole) ||
		    (how == 3 && dice(h, 2)))
			continue;
		memcpy(torn.bytes + n * SECTOR, write->bytes + n * SECTOR,
		       SECTOR);
	}
	return torn;
}

void heirs_disk_crash(struct heirs *h, unsigned i, bool is_new)
{
	struct torn torn[RECORDER_WRITES_MAX];
	const struct recorder_write *writes;
	unsigned count =
		recorder_writes(h->members[i].daemon->journal->io, &writes);

	for (unsigned n = 0; n < count; n++)
		torn[n] = tear(h, i, &writes[n]);
	/* To close it, it has to end what is under way. */
	heirs_disk_close(h, i);
	for (unsigned n = 0; n < count; n++) {
		memcpy(files[i].platter.map + torn[n].offset, torn[n].bytes,
		       torn[n].length);
		free(torn[n].bytes);
	}
	heirs_disk_open(h, i, is_new);
}

/* What it was opened with, and nobody has adopted yet. */
static bool restored_speaks(const struct replica *d, uint32_t run)
{
	for (unsigned i = 0; i < DAEMON_RESTORED_MAX; i++) {
		if (d->restored[i].key == PETAL_RUNS_KEY(1, run))
			return d->restored[i].whole || run == 1;
	}
	return false;
}

void heirs_disk_adopt(struct heirs *h, struct slot *s)
{
	struct replica *d = s->ring->daemon;
	const struct petal_runs *runs = &daemon_disks_of(d, 1)->runs;
	bool speaks = runs->run == 0 && runs->highest != 0 &&
		      restored_speaks(d, runs->before);

	daemon_restore_adopt(d, s->ring);
	/* Whoever has a whole log can tell it; or our registry is behind. */
	HEIRS_ASSERT(h, !speaks || s->ring->backup.remembers ||
				restored_speaks(d, runs->before));
}

bool heirs_disk_speaks(const struct heirs *h, unsigned i)
{
	const struct member *m = &h->members[i];
	const struct petal_runs *runs = &daemon_disks_of(m->daemon, 1)->runs;

	if (h->registry.disks[i] != m->disk)
		return false;
	if (runs->run == 0 && runs->highest != 0)
		return restored_speaks(m->daemon, runs->before);
	return runs->whole || runs->before != 0 || runs->highest <= 1;
}

/* ---- a journal at work ---- */

bool heirs_disk_is_busy(const struct slot *s)
{
	if (s->ring->role == DAEMON_PRIMARY)
		return s->ring->primary.journal_busy;
	return s->ring->role == DAEMON_BACKUP && s->ring->backup.journal_busy;
}

/* As daemon_epochs_attach_journal(). */
void heirs_disk_attach(struct heirs *h, struct slot *s)
{
	if (s->ring->journaling || heirs_disk_is_busy(s) ||
	    daemon_disks_move(s->ring) < 0)
		return;
	for (unsigned i = 0; i < HEIRS_SLOTS; i++) {
		if (h->slots[i].generation != 0 &&
		    h->slots[i].member == s->member)
			h->slots[i].ring->journaling = false;
	}
	s->ring->journaling = true;
}

/* As daemon_rings_journaled(). */
static void journaled(struct heirs *h, unsigned i,
		      const struct petal_journal_done *done)
{
	struct member *m = &h->members[i];
	struct daemon_ring *ring =
		daemon_slots_journaled(daemon_slots_by_id(m->daemon, 1));

	m->frozen |= done->status < 0;
	daemon_disks_durable(m->daemon, done);
	if (ring == NULL)
		return;
	if (ring->role == DAEMON_PRIMARY)
		petal_primary_journaled(&ring->primary, done->to_pos,
					done->status);
	else if (ring->role == DAEMON_BACKUP)
		petal_backup_journaled(&ring->backup, done->to_pos,
				       done->status);
}

/* Two disks are what disk2 waits for. */
static bool may_fail(struct heirs *h)
{
	for (unsigned i = 0; i < HEIRS_MEMBERS; i++) {
		if (h->members[i].frozen)
			return false;
	}
	return h->swarm.fails && !h->quiet && dice(h, 200) == 0;
}

void heirs_disk_ends(struct heirs *h, unsigned i)
{
	struct petal_journal_done done[PETAL_JOURNAL_INFLIGHT_MAX];
	struct member *m = &h->members[i];
	unsigned waiting = recorder_waiting(m->daemon->journal->io);
	uint64_t renewals = m->daemon->counts.renewals;
	int count;

	if (waiting == 0 || m->stopped)
		return;
	m->daemon->now_ns = h->now_ns;
	recorder_settle(m->daemon->journal->io, (unsigned)dice(h, waiting),
			may_fail(h) ? -EIO : 0);
	count = petal_journal_poll(m->daemon->journal, done,
				   PETAL_JOURNAL_INFLIGHT_MAX);
	for (int n = 0; n < count; n++)
		journaled(h, i, &done[n]);
	if (count > 0)
		daemon_space_renew(m->daemon);
	h->counts->renewals += m->daemon->counts.renewals - renewals;
}

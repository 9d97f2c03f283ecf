/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The directory of a node, in memory. The journal is the real one. This file takes the place of its
 * file.c, pool.c and engine.c, which make system calls.
 *
 * Writes end in order, after a random time. A power cut leaves any sectors of those in flight.
 */
#include "tests/sim/private.h"

#include <sodium.h>

#include "fabric/journal/private.h"
#include "fabric/protocol/replication/runs.h"
#include "fabric/replica/storage/rewrite.h"

#define SECTOR 512u

static struct sim_node *node_of(struct petal_journal_io *io)
{
	return (struct sim_node *)io;
}

static struct journal_header header_at(const struct sim_directory *directory,
				       uint64_t offset)
{
	struct journal_header header;

	memcpy(&header, directory->journal + offset, sizeof(header));
	return header;
}

/* Writes. */

static struct sim_write take_oldest(struct sim_drive *drive)
{
	struct sim_write write = drive->writes[0];

	memmove(drive->writes, drive->writes + 1,
		--drive->write_count * sizeof(write));
	return write;
}

static void tear(struct sim_node *node, const struct sim_write *write)
{
	uint64_t whole = sim_dice(node->sim, 2 * write->length);
	bool is_scattered = sim_dice(node->sim, 3) == 0;
	struct sim_directory *directory = &node->drive.directory;

	for (uint64_t at = 0; at < write->length; at += SECTOR) {
		if (is_scattered ? sim_dice(node->sim, 2) == 0 : at < whole)
			memcpy(directory->journal + write->offset + at,
			       write->bytes + at, SECTOR);
	}
	directory->epochs[write->offset / BLOCK] = write->epoch;
}

static void end_write(struct sim_node *node)
{
	struct sim_drive *drive = &node->drive;
	struct sim_directory *directory = &drive->directory;
	struct sim_write write = take_oldest(drive);
	int status = drive->state == SIM_DISK_FAILS ? -EIO : write.status;

	SIM_EXPECT(
		node->sim,
		write.pages.iov_len == 0 ||
			memcmp(write.pages.iov_base,
			       write.bytes + write.length - write.pages.iov_len,
			       write.pages.iov_len) == 0,
		"n%u changes records while its journal writes them", node->id);
	drive->has_failed |= status < 0;
	if (status < 0) {
		tear(node, &write);
	} else {
		memcpy(directory->journal + write.offset, write.bytes,
		       write.length);
		directory->epochs[write.offset / BLOCK] = write.epoch;
	}
	/* After a stall, the journal writes older batches again. */
	if (!drive->has_failed &&
	    (directory->newest == 0 ||
	     header_at(directory, write.offset).sequence >
		     header_at(directory, directory->newest).sequence))
		directory->newest = write.offset;
	if (write.is_followed) {
		drive->writes[0].status = status;
	} else {
		drive->ended[drive->ended_count].cookie = write.cookie;
		drive->ended[drive->ended_count++].status = status;
	}
	drive->is_read = false;
	free(write.bytes);
}

static struct sim_file *find_file(struct sim_drive *drive, const char *name)
{
	for (unsigned i = 0; i < SIM_FILES; i++) {
		struct sim_file *file = &drive->directory.files[i];

		if (name == NULL ? file->name == NULL
				 : file->name != NULL &&
					   strcmp(file->name, name) == 0)
			return file;
	}
	return NULL;
}

static void fill_file(struct sim_file *file, const char *name,
		      const void *bytes, size_t length)
{
	if (file == NULL || length > sizeof(file->bytes))
		abort();
	file->name = name;
	file->length = length;
	file->is_durable = true;
	memcpy(file->bytes, bytes, length);
}

static int files_replace(struct replica *d, const char *name, const void *bytes,
			 size_t length)
{
	struct sim_drive *drive = &sim_node_of(d)->drive;
	struct sim_file *file = find_file(drive, name);

	if (drive->state == SIM_DISK_FULL || drive->state == SIM_DISK_FAILS)
		return drive->state == SIM_DISK_FULL ? -ENOSPC : -EIO;
	fill_file(file != NULL ? file : find_file(drive, NULL), name, bytes,
		  length);
	drive->is_read = false;
	return 0;
}

static void end_promise(struct sim_drive *drive)
{
	memcpy(drive->directory.promise + drive->promise_offset,
	       drive->promise_block, sizeof(drive->promise_block));
	drive->promise_offset = -1;
	drive->is_read = drive->is_promise_read = false;
}

static void end_pass(struct sim_node *node)
{
	struct sim_drive *drive = &node->drive;
	struct sim_node *local = node->sim->local;

	if (drive->is_tearing)
		sim_tell(node->sim, "n%u ends in the middle of a pass",
			 node->id);
	else if (drive->journal->bases.pass.move_count > 0)
		sim_tell(node->sim, "n%u moves batches into its bases",
			 node->id);
	node->sim->local = node;
	petal_journal_pass_work(drive->journal);
	node->sim->local = local;
	drive->is_passing = drive->is_tearing = false;
	/* A pass must not change what a start would find, so the checker reads all again. */
	drive->is_read = false;
	drive->based_crc = 0;
}

static void work(void *arg, const void *bytes, size_t length);

static void spin(struct sim_node *node)
{
	struct sim_drive *drive = &node->drive;
	uint64_t most_ns = drive->state == SIM_DISK_SLOW ? PETAL_MS(300)
							 : PETAL_MS(2);

	if (node->d == NULL || drive->is_busy ||
	    drive->state == SIM_DISK_HUNG ||
	    (drive->write_count == 0 && drive->promise_offset < 0 &&
	     drive->replaced.name == NULL && !drive->is_passing))
		return;
	drive->is_busy = true;
	sim_after(node->sim, PETAL_US(100) + sim_dice(node->sim, most_ns), work,
		  node, node->life);
}

static void work(void *arg, const void *bytes, size_t length)
{
	struct sim_node *node = arg;
	struct sim_drive *drive = &node->drive;
	struct sim_file *file = &drive->replaced;

	(void)length;
	if (node->d == NULL || node->life != sim_word(bytes))
		return;
	drive->is_busy = false;
	if (drive->state == SIM_DISK_HUNG)
		return;
	if (drive->promise_offset >= 0)
		end_promise(drive);
	if (file->name != NULL)
		drive->replace_status = files_replace(
			node->d, file->name, file->bytes, file->length);
	file->name = NULL;
	if (drive->is_passing && sim_dice(node->sim, 3) == 0) {
		end_pass(node);
		node->d->journal_ready = true;
	}
	if (drive->write_count > 0)
		end_write(node);
	spin(node);
	sim_node_wake(node);
	sim_check(node->sim, NULL);
}

void sim_disk(struct sim *sim, uint32_t node, enum sim_disk state)
{
	static const char *const words[] = { "is well", "is slow", "hangs",
					     "is full", "fails" };

	if (sim->nodes[node].drive.state == state)
		return;
	sim_tell(sim, "* the disk of n%u %s", node, words[state]);
	sim->nodes[node].drive.state = state;
	spin(&sim->nodes[node]);
}

/* The journal's engine. */

/* The header has only the epoch of the slot, and the last record may be of an older one. */
static uint32_t last_epoch(const struct petal_journal *journal,
			   const struct journal_header *header)
{
	const struct journal_ring *ring = journal->rings;
	struct petal_record_durable record = { .epoch = 0 };

	if (header->flags & HEADER_NOTE)
		return 0;
	while (ring->id != header->ring || !ring->attached)
		ring++;
	for (uint64_t pos = header->from_pos; pos < header->to_pos;
	     pos += petal_record_extent(record.record.length))
		memcpy((void *)&record,
		       ring->data + (pos & (ring->data_bytes - 1)),
		       sizeof(record));
	return record.epoch;
}

/* Queues the batch that begins with the piece @first. Returns the piece after it. */
static unsigned submit_batch(struct sim_drive *drive,
			     const struct petal_journal_write *what,
			     unsigned first)
{
	struct sim_write write = { .offset = what->offset,
				   .cookie = what->cookie };
	unsigned end = first + 1;
	bool is_again = drive->journal->slots[what->cookie].source ==
			SOURCE_COPY;

	while (end < what->piece_count && what->buffers[end] != BOUNCE_BUFFER)
		end++;
	write.is_followed = end < what->piece_count;
	for (unsigned i = 0; i < first; i++)
		write.offset += what->pieces[i].iov_len;
	for (unsigned i = first; i < end; i++) {
		void *bytes = realloc(write.bytes,
				      write.length + what->pieces[i].iov_len);

		if (bytes == NULL)
			abort();
		write.bytes = bytes;
		memcpy(write.bytes + write.length, what->pieces[i].iov_base,
		       what->pieces[i].iov_len);
		write.length += what->pieces[i].iov_len;
		write.pages = what->pieces[i];
	}
	write.epoch = is_again ? drive->directory.epochs[write.offset / BLOCK]
			       : last_epoch(drive->journal,
					    what->pieces[first].iov_base);
	drive->writes[drive->write_count++] = write;
	if (write.length > drive->longest_write)
		drive->longest_write = write.length;
	return end;
}

/* The batches of a joined write reach the disk one by one, and are reported together. */
static void engine_submit(struct petal_journal_io *io,
			  const struct petal_journal_write *what)
{
	for (unsigned i = 0; i < what->piece_count;)
		i = submit_batch(&node_of(io)->drive, what, i);
	spin(node_of(io));
}

uint64_t sim_longest_write(struct sim *sim, uint32_t node)
{
	uint64_t bytes = sim->nodes[node].drive.longest_write;

	sim->nodes[node].drive.longest_write = 0;
	return bytes;
}

static unsigned engine_reap(struct petal_journal_io *io,
			    struct petal_journal_written *written, unsigned max,
			    bool wait)
{
	struct sim_drive *drive = &node_of(io)->drive;
	unsigned count;

	(void)max;
	while (wait && drive->write_count > 0)
		end_write(node_of(io));
	for (count = 0; count < drive->ended_count; count++)
		written[count] = (struct petal_journal_written){
			drive->ended[count].cookie, drive->ended[count].status
		};
	drive->ended_count = 0;
	return count;
}

static void engine_use(struct petal_journal_io *io, int fd, bool in_memory)
{
	(void)io;
	(void)fd;
	(void)in_memory;
}

static void engine_close(struct petal_journal_io *io)
{
	node_of(io)->drive.journal = NULL;
}

int petal_journal_engine_open(struct petal_journal *journal,
			      enum petal_journal_engine wanted,
			      char ret_why[PETAL_JOURNAL_WHY_BYTES])
{
	static const struct petal_journal_io_engine engine = {
		.name = "simulated",
		.use = engine_use,
		.close = engine_close,
		.submit = engine_submit,
		.reap = engine_reap,
	};

	(void)wanted;
	ret_why[0] = '\0';
	journal->engine = &engine;
	journal->io = (struct petal_journal_io *)sim_current->local;
	sim_current->local->drive.journal = journal;
	return 0;
}

/* The journal's file. */

int petal_journal_file_open(struct petal_journal *journal,
			    const struct petal_journal_options *options)
{
	struct sim_node *node = node_of(journal->io);
	struct sim_directory *directory = &node->drive.directory;

	journal->fresh = directory->journal == NULL || journal->anew;
	/* A start is one step, so the new file may take the place of the old one at once. */
	if (journal->fresh) {
		free(directory->journal);
		free(directory->epochs);
		directory->journal = calloc(1, options->bytes);
		directory->epochs =
			calloc(options->bytes / BLOCK, sizeof(uint32_t));
		directory->bytes = options->bytes;
		directory->newest = directory->mark = 0;
	}
	if (journal->fresh && !journal->anew) {
		for (unsigned i = 0; i < sizeof(directory->uuid); i++)
			directory->uuid[i] = (uint8_t)sim_dice(node->sim, 256);
		sodium_bin2hex(directory->name, sizeof(directory->name),
			       directory->uuid, sizeof(directory->uuid));
	}
	memcpy(journal->uuid, directory->uuid, sizeof(journal->uuid));
	/* The replay flushes this descriptor, which is all that it does with it. */
	journal->fd = memfd_create("petalith-sim", MFD_CLOEXEC);
	return journal->fd < 0 ? -errno : 0;
}

void petal_journal_file_close(struct petal_journal *journal)
{
	close(journal->fd);
}

int petal_journal_file_replace(struct petal_journal *journal,
			       bool *ret_replaced)
{
	(void)journal;
	*ret_replaced = true;
	return 0;
}

void petal_journal_file_mark(struct petal_journal *journal, uint64_t sequence)
{
	node_of(journal->io)->drive.directory.mark = sequence;
}

uint64_t petal_journal_file_marked(struct petal_journal *journal)
{
	return node_of(journal->io)->drive.directory.mark;
}

/* Only the node that starts reads its file. */
int petal_journal_file_read(int fd, void *bytes, uint64_t length,
			    uint64_t offset)
{
	(void)fd;
	memcpy(bytes, sim_current->local->drive.directory.journal + offset,
	       length);
	return 0;
}

int petal_journal_file_put(struct petal_journal *journal, const void *block,
			   uint64_t offset)
{
	struct sim_drive *drive = &node_of(journal->io)->drive;

	memcpy(drive->directory.journal + offset, block, BLOCK);
	return 0;
}

/* The file of the bases. */

int64_t petal_journal_pool_open(struct petal_journal *journal)
{
	return (int64_t)node_of(journal->io)->drive.directory.pool_bytes;
}

void petal_journal_pool_close(struct petal_journal *journal)
{
	(void)journal;
}

int petal_journal_pool_resize(struct petal_journal *journal, uint64_t bytes)
{
	struct sim_node *node = node_of(journal->io);
	struct sim_directory *directory = &node->drive.directory;
	uint8_t *pool;

	if (node->drive.state == SIM_DISK_FAILS)
		return -EIO;
	if (node->drive.state == SIM_DISK_FULL &&
	    bytes > directory->pool_bytes) {
		sim_tell(node->sim, "n%u has no room for the reserve",
			 node->id);
		return -ENOSPC;
	}
	pool = calloc(1, bytes);
	if (pool == NULL)
		abort();
	if (directory->pool != NULL)
		memcpy(pool, directory->pool,
		       min_u64(bytes, directory->pool_bytes));
	free(directory->pool);
	directory->pool = pool;
	directory->pool_bytes = bytes;
	return 0;
}

int petal_journal_pool_read(struct petal_journal *journal, void *bytes,
			    uint64_t length, uint64_t offset)
{
	const struct sim_directory *directory =
		&node_of(journal->io)->drive.directory;

	if (offset + length > directory->pool_bytes)
		return -EIO;
	memcpy(bytes, directory->pool + offset, length);
	return 0;
}

int petal_journal_pool_write(struct petal_journal *journal, const void *bytes,
			     uint64_t length, uint64_t offset)
{
	struct sim_node *node = node_of(journal->io);
	struct sim_drive *drive = &node->drive;
	bool fails = drive->state == SIM_DISK_FAILS;

	SIM_EXPECT(node->sim, offset + length <= drive->directory.pool_bytes,
		   "n%u writes to space that it has not reserved", node->id);
	for (uint64_t at = 0, piece; at < length; at += piece) {
		piece = min_u64(length - at, SECTOR - (offset + at) % SECTOR);
		if ((!fails && !drive->is_tearing) ||
		    sim_dice(node->sim, 2) == 0)
			memcpy(drive->directory.pool + offset + at,
			       (const uint8_t *)bytes + at, piece);
	}
	return fails ? -EIO : 0;
}

int petal_journal_pool_flush(struct petal_journal *journal)
{
	(void)journal;
	return 0;
}

void petal_journal_pool_start(struct petal_journal *journal)
{
	node_of(journal->io)->drive.is_passing = true;
	spin(node_of(journal->io));
}

bool petal_journal_pool_ended(struct petal_journal *journal, bool wait)
{
	struct sim_node *node = node_of(journal->io);

	if (wait && node->drive.is_passing) {
		node->drive.is_tearing = true;
		end_pass(node);
	}
	return !node->drive.is_passing;
}

static int journal_stall(struct petal_journal *journal)
{
	struct sim_drive *drive = &node_of(journal->io)->drive;

	for (unsigned i = 0; i < drive->write_count; i++)
		drive->writes[i].pages.iov_len = 0;
	return petal_journal_stall(journal);
}

static int journal_replay(struct petal_journal *journal,
			  petal_journal_visit visit, void *arg)
{
	struct sim_drive *drive = &node_of(journal->io)->drive;
	int err = petal_journal_replay(journal, visit, arg);

	/* A power cut may have left whole batches that were never reported. */
	if (err == 0 && !drive->has_failed)
		drive->directory.newest = journal->last_offset;
	drive->is_read = false;
	return err;
}

/* Both files share one engine here, so the writes to the old file end first. */
static int journal_open_anew(const struct petal_journal *journal,
			     const struct petal_journal_options *options,
			     enum petal_journal_engine engine,
			     struct petal_journal **ret_anew)
{
	struct sim_node *node = node_of(journal->io);

	while (node->drive.write_count > 0)
		end_write(node);
	node->drive.ended_count = 0;
	return petal_journal_open_anew(journal, options, engine, ret_anew);
}

static void journal_wait(struct petal_journal *anew)
{
	if (node_of(anew->io)->drive.write_count > 0)
		end_write(node_of(anew->io));
}

const struct replica_journal sim_journal = {
	.replay = journal_replay,
	.read = petal_journal_read,
	.dropped = petal_journal_dropped,
	.attach = petal_journal_attach,
	.attach_sparse = petal_journal_attach_sparse,
	.detach = petal_journal_detach,
	.retire = petal_journal_retire,
	.append_summed = petal_journal_append_summed,
	.plug = petal_journal_plug,
	.poll = petal_journal_poll,
	.trim = petal_journal_trim,
	.reclaim = petal_journal_reclaim,
	.progress = petal_journal_progress,
	.stall = journal_stall,
	.is_stalled = petal_journal_is_stalled,
	.uuid = petal_journal_uuid,
	.stats = petal_journal_stats,
	.bases_enable = petal_journal_bases_enable,
	.bases_reserve = petal_journal_bases_reserve,
	.bases_lost = petal_journal_bases_lost,
	.bases_look = petal_journal_bases_look,
	.bases_stats = petal_journal_bases_stats,
	.open_anew = journal_open_anew,
	.wait = journal_wait,
	.replace = petal_journal_replace,
	.close = petal_journal_close,
};

/* The small files. */

/* As the scribe of petald: the caller waits for a disk that is well, and else only if patient. */
static int put_promise(void *self, const void *block, size_t length,
		       int64_t offset, bool is_patient)
{
	struct sim_node *node = self;
	struct sim_drive *drive = &node->drive;
	bool waits = drive->state != SIM_DISK_HUNG &&
		     (drive->state != SIM_DISK_SLOW || is_patient);

	assert_int_equal(length, PETAL_PROMISE_BLOCK_BYTES);
	if (drive->state == SIM_DISK_FAILS)
		return -PETAL_EDISK;
	if (drive->promise_offset >= 0 && !waits)
		return -EAGAIN;
	if (drive->promise_offset >= 0)
		end_promise(drive);
	if (memcmp(drive->directory.promise + offset, block,
		   PETAL_PROMISE_BLOCK_BYTES) == 0)
		return 0;
	memcpy(drive->promise_block, block, PETAL_PROMISE_BLOCK_BYTES);
	drive->promise_offset = offset;
	if (waits)
		end_promise(drive);
	spin(node);
	return waits ? 0 : -EAGAIN;
}

static bool files_promise_waits(struct replica *d)
{
	return sim_node_of(d)->drive.promise_offset >= 0;
}

static int files_read(struct replica *d, const char *name, void *bytes,
		      size_t room)
{
	const struct sim_file *file = find_file(&sim_node_of(d)->drive, name);

	if (file == NULL)
		return -ENOENT;
	room = room < file->length ? room : file->length;
	memcpy(bytes, file->bytes, room);
	return (int)room;
}

static int files_begin_replace(struct replica *d, const char *name,
			       const void *bytes, size_t length)
{
	fill_file(&sim_node_of(d)->drive.replaced, name, bytes, length);
	spin(sim_node_of(d));
	return 0;
}

static int files_end_replace(struct replica *d)
{
	const struct sim_drive *drive = &sim_node_of(d)->drive;

	return drive->replaced.name != NULL ? -EINPROGRESS
					    : drive->replace_status;
}

static int files_remove(struct replica *d, const char *name)
{
	struct sim_file *file = find_file(&sim_node_of(d)->drive, name);

	if (file == NULL)
		return -ENOENT;
	file->name = NULL;
	return 0;
}

static void files_jot(struct replica *d, const char *name, const void *bytes,
		      size_t length, bool is_durable)
{
	if (sim_node_of(d)->drive.state != SIM_DISK_HUNG &&
	    files_replace(d, name, bytes, length) == 0)
		find_file(&sim_node_of(d)->drive, name)->is_durable =
			is_durable;
}

const struct replica_files sim_files = {
	.read = files_read,
	.replace = files_replace,
	.begin_replace = files_begin_replace,
	.end_replace = files_end_replace,
	.remove = files_remove,
	.jot = files_jot,
	.promise_waits = files_promise_waits,
};

/* Starts and ends. */

static struct petal_journal_options options_of(const struct sim_node *node)
{
	const struct sim_directory *directory = &node->drive.directory;

	return (struct petal_journal_options){
		.dir = "/",
		.bytes = directory->journal != NULL
				 ? directory->bytes
				 : node->d->config.journal_bytes,
		.node = node->id,
	};
}

/* The checker reads the headers, too. So a flip takes effect when the node reads its disk. */
static void flip_bit(struct sim_node *node, enum sim_flip where)
{
	struct sim_directory *directory = &node->drive.directory;
	struct journal_header h = header_at(directory, directory->newest);
	uint64_t back = where == SIM_FLIP_EARLIER ? sim_dice(node->sim, 4) : 0;
	uint64_t oldest = h.oldest_needed, from = 0, bytes = sizeof(h), at;

	while (h.prev_sequence >= oldest && h.prev_offset != 0 &&
	       (where == SIM_FLIP_RECORDS ? h.flags & HEADER_NOTE : back-- > 0))
		h = header_at(directory, h.prev_offset);
	if (where != SIM_FLIP_HEADER && !(h.flags & HEADER_NOTE)) {
		from = where == SIM_FLIP_RECORDS ? sizeof(h) : 0;
		bytes += h.to_pos - h.from_pos;
	}
	at = from + sim_dice(node->sim, bytes - from);
	/* Whole pages follow the zeros of the bounce blocks. */
	if (at >= sizeof(h) + h.head_bytes + h.tail_bytes)
		at += (uint64_t)h.block_count * BLOCK - bytes;
	directory->journal[h.file_offset + at] ^=
		(uint8_t)(1u << sim_dice(node->sim, 8));
}

static void forget_journal(struct sim_drive *drive)
{
	struct sim_directory *directory = &drive->directory;

	free(directory->journal);
	free(directory->epochs);
	directory->journal = NULL;
	directory->epochs = NULL;
	directory->name[0] = '\0';
	directory->newest = directory->mark = 0;
	drive->is_read = false;
}

int sim_disk_restore(struct sim_node *node)
{
	enum sim_flip flip = node->drive.flip;
	struct petal_journal_options options;
	struct petal_journal_damage damage;
	struct replica *d = node->d;
	int err;

	node->drive.flip = SIM_FLIP_NONE;
	if (flip != SIM_FLIP_NONE && node->drive.directory.newest != 0)
		flip_bit(node, flip);
	err = replica_restore(d);
	if (flip == SIM_FLIP_NONE || err != -PETAL_ECORRUPT ||
	    petal_journal_damage(d->journal, &damage) < 0)
		return err;
	sim_tell(node->sim, "n%u sets its damaged journal aside", node->id);
	replica_unrestore(d);
	petal_journal_close(d->journal);
	forget_journal(&node->drive);
	options = options_of(node);
	assert_ok(petal_journal_open(&options, &d->journal));
	return replica_restore(d);
}

void sim_disk_open(struct sim_node *node)
{
	const struct petal_journal_options options = options_of(node);
	struct sim_directory *directory = &node->drive.directory;
	struct replica *d = node->d;

	node->drive.promise_offset = -1;
	node->drive.has_failed = node->drive.is_busy = false;
	assert_ok(petal_journal_open(&options, &d->journal));
	d->promise =
		(struct petal_promise){ .put = put_promise, .put_self = node };
	assert_ok(directory->has_promise
			  ? petal_promise_read(&d->promise, directory->promise,
					       sizeof(directory->promise))
			  : petal_promise_begin(&d->promise));
	directory->has_promise = true;
	d->birth = 1 + directory->birth;
}

void sim_disk_tidy(struct sim_node *node)
{
	struct petal_journal_options options = options_of(node);
	struct replica *d = node->d;
	int err = replica_tidy(d, &options);

	SIM_EXPECT(node->sim, err > 0 || (err == 0 && node->drive.journal),
		   "n%u cannot rewrite its journal", node->id);
	if (err == 0)
		return;
	replica_unrestore(d);
	d->journal->ready = false; /* its file is gone, and gets no last note */
	petal_journal_close(d->journal);
	assert_ok(petal_journal_open(&options, &d->journal));
	assert_ok(replica_restore(d));
}

void sim_disk_close(struct sim_node *node, bool is_orderly, bool has_power)
{
	struct sim_drive *drive = &node->drive;

	for (unsigned i = 0; !is_orderly && i < drive->write_count; i++)
		drive->writes[i].pages.iov_len = 0;
	while (!is_orderly && drive->write_count > 0) {
		struct sim_write write;

		if (has_power && drive->state != SIM_DISK_HUNG) {
			end_write(node);
			continue;
		}
		write = take_oldest(drive);
		if (drive->journal->slots[write.cookie].source != SOURCE_COPY)
			tear(node, &write);
		free(write.bytes);
	}
	if (!is_orderly) {
		drive->ended_count = 0;
		drive->journal->ready = false;
	}
	if (drive->promise_offset >= 0 && sim_dice(node->sim, 2) == 0)
		end_promise(drive);
	sim_packs_close(node, has_power);
	petal_journal_close(drive->journal);
	drive->write_count = drive->ended_count = 0;
	drive->replaced.name = NULL;
	drive->is_read = false;
}

void sim_disk_wipe(struct sim_directory *directory)
{
	free(directory->journal);
	free(directory->epochs);
	free(directory->pool);
	sim_packs_wipe(directory);
	memset(directory, 0, sizeof(*directory));
}

void sim_lose_journal(struct sim *sim, uint32_t id)
{
	assert_false(sim_is_up(sim, id));
	sim_tell(sim, "* the journal of n%u is deleted", id);
	forget_journal(&sim->nodes[id].drive);
	sim_check(sim, NULL);
}

static void note_owed(struct sim_node *node)
{
	sim_disk_read(node);
	for (unsigned i = 0; i < node->sim->ring_count; i++) {
		/* A disk without a vote may get an earlier one back. */
		node->drive.owed[i] =
			node->drive.copies[i].state == SIM_SPEAKS
				? node->drive.copies[i].end
				: node->sim->rings[i].acked[PETAL_LEVEL_DISK2];
	}
}

void sim_flip(struct sim *sim, uint32_t id, enum sim_flip where)
{
	assert_false(sim_is_up(sim, id));
	sim_tell(sim, "* a bit flips in the journal of n%u", id);
	note_owed(&sim->nodes[id]);
	sim->nodes[id].drive.flip = where;
	sim_check(sim, NULL);
}

void sim_rot_batch(struct sim *sim, uint32_t id, bool is_header)
{
	struct sim_drive *drive = &sim->nodes[id].drive;
	uint64_t offset = drive->directory.newest;

	sim_tell(sim, "* a bit flips in the journal of n%u", id);
	note_owed(&sim->nodes[id]);
	drive->rotten = header_at(&drive->directory, offset).ring;
	assert_int_not_equal(drive->rotten, 0);
	/* The header ends with its checksum, which the checker does not read. */
	drive->directory
		.journal[offset + sizeof(struct journal_header) - is_header] ^=
		1;
}

void sim_start_without_bases(struct sim *sim, uint32_t id)
{
	struct sim_drive *drive = &sim->nodes[id].drive;

	assert_false(sim_is_up(sim, id));
	sim_tell(sim, "* n%u loses its file bases.0", id);
	note_owed(&sim->nodes[id]);
	drive->directory.pool_bytes = 0;
	drive->is_read = false;
	sim_start(sim, id);
}

static void copy_directory(struct sim *sim, struct sim_directory *to,
			   const struct sim_directory *from)
{
	uint64_t bytes = from->bytes;

	SIM_EXPECT(sim, from->journal != NULL, "there is no such directory");
	sim_disk_wipe(to);
	*to = *from;
	sim_packs_copy(to, from);
	to->journal = malloc(bytes);
	to->epochs = calloc(bytes / BLOCK, sizeof(uint32_t));
	to->pool = malloc(from->pool_bytes + 1);
	if (to->journal == NULL || to->epochs == NULL || to->pool == NULL)
		abort();
	if (from->pool != NULL)
		memcpy(to->pool, from->pool, from->pool_bytes);
	memcpy(to->journal, from->journal, bytes);
	memcpy(to->epochs, from->epochs, bytes / BLOCK * sizeof(uint32_t));
}

void sim_backup(struct sim *sim, uint32_t id)
{
	struct sim_drive *drive = &sim->nodes[id].drive;

	sim_tell(sim, "* the directory of n%u is copied", id);
	copy_directory(sim, &drive->backup, &drive->directory);
	drive->backup.life = sim_is_up(sim, id) ? 0 : sim->nodes[id].life;
}

void sim_restore(struct sim *sim, uint32_t id)
{
	struct sim_node *node = &sim->nodes[id];

	assert_false(sim_is_up(sim, id));
	sim_tell(sim, "* the directory of n%u is restored", id);
	sim_keeper_end(node);
	note_owed(node);
	copy_directory(sim, &node->drive.directory, &node->drive.backup);
	node->drive.directory.is_old |= node->drive.backup.life != node->life;
	node->drive.is_read = node->drive.is_promise_read = false;
	sim_check(sim, NULL);
}

void sim_restore_files(struct sim *sim, uint32_t id)
{
	sim_restore(sim, id);
	sim->nodes[id].drive.directory.birth = ++sim->next_number;
}

/* The logs that a start would find. */

const struct daemon_lineages *
sim_disk_lineages(const struct sim_directory *directory)
{
	for (unsigned i = 0; i < SIM_FILES; i++) {
		const struct sim_file *file = &directory->files[i];

		if (file->name != NULL &&
		    strcmp(file->name, DAEMON_LINEAGE_FILE) == 0)
			return (const void *)file->bytes;
	}
	return NULL;
}

static void read_base(const struct sim_directory *directory,
		      const struct base_chunk *chunks, uint64_t at, void *bytes,
		      size_t length)
{
	for (size_t i = 0; i < length; i++, at++)
		((uint8_t *)bytes)[i] =
			directory->pool[chunks[at / BASE_CHUNK].number *
						BASE_CHUNK +
					at % BASE_CHUNK];
}

static struct sim_log run_of_base(const struct sim_directory *directory,
				  const struct base *base,
				  const struct base_chunk *chunks)
{
	struct petal_record_durable record = { .epoch = 0 };
	struct sim_log run = { .key = base->ring };
	struct base_batch batch;
	uint64_t at = 0, length;

	while (chunks[at / BASE_CHUNK].start == BASE_NO_START &&
	       at + BASE_CHUNK < base->end)
		at += BASE_CHUNK;
	for (at += chunks[at / BASE_CHUNK].start; at < base->end;
	     at += length) {
		read_base(directory, chunks, at, &batch, sizeof(batch));
		at += sizeof(batch);
		length = batch.range.to_pos - batch.range.from_pos;
		if (batch.range.ring != base->ring)
			break;
		if (run.end_pos != batch.range.from_pos) {
			run.first_pos = batch.range.from_pos;
			run.is_whole = false;
		}
		run.end_pos = batch.range.to_pos;
		run.is_whole |= batch.range.to_pos >= batch.range.whole_pos;
		for (uint64_t i = 0; at + length == base->end && i < length;
		     i += petal_record_extent(record.record.length))
			read_base(directory, chunks, at + i, (void *)&record,
				  sizeof(record));
		run.end = (struct sim_spot){ record.epoch, batch.range.to_lsn };
	}
	return run;
}

/* Adds the bases that the newest header names, and returns the new count. */
static unsigned add_bases(struct sim_node *node, struct sim_log runs[SIM_LOGS],
			  unsigned count)
{
	struct sim_drive *drive = &node->drive;
	const struct sim_directory *directory = &drive->directory;
	struct base_root root = { 0 };

	if (directory->newest != 0)
		root = header_at(directory, directory->newest).root;
	if (root.bytes == 0)
		return count;
	if (root.crc != drive->based_crc) {
		struct base_table *table = malloc(root.bytes);

		assert_in_range(root.bytes, 0, BASE_TABLE_PART);
		memcpy(table,
		       directory->pool + root.chunk * BASE_CHUNK +
			       sizeof(uint32_t),
		       root.bytes);
		assert_in_range(table->base_count, 0, SIM_LOGS);
		for (unsigned i = 0; i < table->base_count; i++)
			drive->based[i] = run_of_base(
				directory, &table->bases[i],
				base_chunks(table) + table->bases[i].first);
		drive->based_count = table->base_count;
		drive->based_crc = root.crc;
		free(table);
	}
	for (unsigned i = 0; i < drive->based_count; i++) {
		const struct sim_log *base = &drive->based[i];
		struct sim_log *run = runs;

		while (run < runs + count && run->key != base->key)
			run++;
		if (base->end_pos == 0)
			continue;
		if (run == runs + count && count < SIM_LOGS) {
			runs[count++] = *base;
		} else if (run < runs + count && !run->is_broken &&
			   run->first_pos == base->end_pos) {
			run->first_pos = base->first_pos;
			run->is_whole |= base->is_whole;
		}
	}
	return count;
}

/* Follows the chain of headers back, as far as a replay would. */
static unsigned find_runs(const struct sim_directory *directory,
			  struct sim_log runs[SIM_LOGS])
{
	uint64_t offset = directory->newest;
	uint64_t oldest =
		offset == 0 ? 0 : header_at(directory, offset).oldest_needed;
	unsigned count = 0;

	while (offset != 0) {
		const struct journal_header *h =
			(const void *)(directory->journal + offset);
		struct sim_log *run = runs;

		while (run < runs + count && run->key != h->ring)
			run++;
		if (!(h->flags & HEADER_NOTE) && run == runs + count &&
		    count < SIM_LOGS)
			runs[count++] = (struct sim_log){
				.key = h->ring,
				.first_pos = h->to_pos,
				.end = { directory->epochs[offset / BLOCK],
					 h->to_lsn },
			};
		if (!(h->flags & HEADER_NOTE) && run < runs + count) {
			run->is_broken |= run->first_pos != h->to_pos;
			if (!run->is_broken) {
				run->first_pos = h->from_pos;
				run->is_whole |= h->to_pos >= h->whole_pos;
			}
		}
		offset = h->prev_sequence >= oldest ? h->prev_offset : 0;
	}
	return count;
}

/* Adds the runs of fabric/replica/storage/log_ends.h, and returns the new count. */
static unsigned add_rests(struct sim_drive *drive,
			  struct sim_log runs[SIM_LOGS], unsigned count)
{
	const struct sim_file *file = find_file(drive, DAEMON_RESTS_FILE);
	const struct daemon_rests *rests;

	if (file == NULL)
		return count;
	rests = (const void *)file->bytes;
	if (memcmp(rests->disk, drive->directory.uuid, sizeof(rests->disk)) !=
	    0)
		return count;
	for (unsigned i = 0;
	     offsetof(struct daemon_rests, at) + i * sizeof(rests->at[0]) <
		     file->length &&
	     count < SIM_LOGS;
	     i++) {
		const struct daemon_rest *rest = &rests->at[i];
		bool is_known = rest->key == 0;

		for (unsigned n = 0; n < count; n++)
			is_known |= runs[n].key == rest->key;
		if (!is_known)
			runs[count++] = (struct sim_log){
				.key = rest->key,
				.first_pos = rest->end.pos,
				.end = { rest->end.epoch, rest->end.lsn },
				.is_whole = true,
			};
	}
	return count;
}

/*
 * By fabric/protocol/replication/runs.h, the last whole run speaks, or else the first run of all.
 */
void sim_disk_read(struct sim_node *node)
{
	struct sim_drive *drive = &node->drive;
	struct sim_log runs[SIM_LOGS];
	unsigned count;

	if (drive->is_read)
		return;
	drive->is_read = true;
	if (!drive->is_promise_read) {
		drive->promised = (struct petal_promise){ 0 };
		petal_promise_read(&drive->promised, drive->directory.promise,
				   sizeof(drive->directory.promise));
		drive->is_promise_read = true;
	}
	count = add_bases(node, runs, find_runs(&drive->directory, runs));
	drive->has_part = count > 1 && !runs[0].is_whole &&
			  PETAL_RUNS_KEY_RUN(runs[0].key) > 1;
	count = add_rests(drive, runs, count);
	for (unsigned n = 0; n < node->sim->ring_count; n++) {
		uint64_t id = node->sim->rings[n].config.id;
		uint32_t silent = petal_promise_silent(&drive->promised, id);
		const struct sim_log *best = NULL;

		for (const struct sim_log *run = runs; run < runs + count;
		     run++) {
			if (PETAL_RUNS_KEY_RING(run->key) == id &&
			    PETAL_RUNS_KEY_RUN(run->key) > silent &&
			    (best == NULL || run->is_whole > best->is_whole ||
			     (run->is_whole == best->is_whole &&
			      run->key > best->key)))
				best = run;
		}
		drive->copies[n] = (struct sim_copy){ .state = SIM_MUTE };
		drive->first_pos[n] = best == NULL ? 0 : best->first_pos;
		if (best == NULL ? silent == 0
				 : best->is_whole ||
					   PETAL_RUNS_KEY_RUN(best->key) == 1)
			drive->copies[n].state = SIM_SPEAKS;
		if (best != NULL) {
			drive->copies[n].end = best->end;
			drive->copies[n].is_partial = !best->is_whole;
		}
		drive->runs[n] = best == NULL ? 0
					      : PETAL_RUNS_KEY_RUN(best->key);
	}
}

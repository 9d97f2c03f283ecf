/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the journal into a new file when petald starts, if journal_bytes has changed. The new
 * file has no bases (fabric/journal/bases.h).
 *
 * At the start, all logs are in memory, and nobody waits for this node yet. So
 * petald writes the unfinished records of each log to a new file, which then
 * takes the place of the old one.
 *
 * Crash: the old file is there until the new one has everything.
 *
 * Failure: the old file stays, and petald goes on with it. For example, the
 * disk may have no room for a second file. But if the new file already has the
 * name of the old one, the start has to end. Otherwise petald would write to a
 * file that the next start does not find.
 */
#include "fabric/replica/storage/rewrite.h"

#include <inttypes.h>
#include <string.h>

#include "fabric/replica/core/logging.h"
#include "fabric/replica/storage/space.h"
#include "shm/error.h"

/* The size of a batch, if no record is longer. */
#define TIDY_BATCH_BYTES (UINT64_C(1) << 20)
#define TIDY_HEAD_BYTES (UINT64_C(3) * PETAL_JOURNAL_BLOCK_BYTES)

static bool has_records(const struct daemon_restored *r)
{
	return r->key != 0 && r->rest.lsn == 0;
}

/* The record at a position, and where the next one begins. */
static int read_record(const struct daemon_restored *r, uint64_t pos,
		       struct petal_record_durable *ret_record,
		       uint64_t *ret_next_pos)
{
	uint64_t at = pos & (r->data_bytes - 1);

	if (r->data_bytes - at < sizeof(*ret_record))
		return -PETAL_ECORRUPT;
	memcpy((void *)ret_record, r->data + at, sizeof(*ret_record));
	*ret_next_pos = pos + petal_record_extent(ret_record->record.length);
	return *ret_next_pos > pos && *ret_next_pos <= r->to_pos
		       ? 0
		       : -PETAL_ECORRUPT;
}

/*
 * Finds the first record that has to stay. The last one always stays, because
 * it tells the disk how far the log went.
 */
static int find_left(const struct daemon_restored *r, uint64_t *ret_pos)
{
	struct petal_record_durable record;
	uint64_t pos = r->first_pos, next_pos;
	int err = read_record(r, pos, &record, &next_pos);

	while (err == 0 && next_pos <= r->trim_pos && next_pos < r->to_pos) {
		pos = next_pos;
		err = read_record(r, pos, &record, &next_pos);
	}
	*ret_pos = pos;
	return err;
}

static int write_batch(struct replica *d, struct petal_journal *anew,
		       const struct petal_journal_range *range)
{
	struct petal_journal_done done;
	int err = d->world.journal.append_summed(anew, range, NULL, 0);

	while (err == 0) {
		int count = d->world.journal.poll(anew, &done, 1);

		if (count != 0)
			return count < 0 ? count : done.status;
		d->world.journal.wait(anew);
	}
	return err;
}

static int write_log(struct replica *d, struct petal_journal *anew,
		     const struct daemon_restored *r, uint64_t batch_bytes)
{
	struct petal_journal_range range = {
		.ring = r->key,
		.trim_pos = r->trim_pos,
		.epoch = r->epoch,
	};
	struct petal_record_durable record;
	uint64_t next_pos;
	int err = find_left(r, &range.to_pos);

	if (err == 0)
		err = d->world.journal.attach(anew, r->key, r->data,
					      r->data_bytes);
	while (err == 0 && range.to_pos < r->to_pos) {
		range.from_pos = range.to_pos;
		err = read_record(r, range.from_pos, &record, &next_pos);
		range.from_lsn = record.lsn;
		while (err == 0 && (range.to_pos == range.from_pos ||
				    next_pos - range.from_pos <= batch_bytes)) {
			range.to_pos = next_pos;
			range.to_lsn = record.lsn;
			if (next_pos == r->to_pos)
				break;
			err = read_record(r, next_pos, &record, &next_pos);
		}
		/*
		 * A log that is whole stays so, whichever of its batches is the
		 * last one left.
		 */
		range.whole_pos = r->whole ? range.from_pos : r->whole_pos;
		if (err == 0)
			err = write_batch(d, anew, &range);
	}
	/*
	 * The file keeps the batches, and the journal does not read this memory
	 * again.
	 */
	return err == 0 ? d->world.journal.retire(anew, r->key) : err;
}

static int write_logs(struct replica *d, struct petal_journal *anew,
		      bool *ret_replaced)
{
	struct petal_journal_stats stats;
	uint64_t batch_bytes = TIDY_BATCH_BYTES;
	int err = d->world.journal.replay(anew, NULL, NULL);

	d->world.journal.stats(anew, &stats);
	if (batch_bytes > stats.range_bytes_max)
		batch_bytes = stats.range_bytes_max;
	for (unsigned i = 0; err == 0 && i < d->restored_end; i++) {
		if (has_records(&d->restored[i]))
			err = write_log(d, anew, &d->restored[i], batch_bytes);
	}
	return err == 0 ? d->world.journal.replace(anew, ret_replaced) : err;
}

/* The records that a new file has to hold. */
struct left {
	uint64_t bytes;
	uint64_t ring_bytes; /* the size of the largest ring */
};

/* False: a log is not in memory, or cannot be read, so it cannot be written. */
static bool measure(const struct replica *d, struct left *ret_left)
{
	struct left left = { 0 };

	for (unsigned i = 0; i < d->restored_end; i++) {
		const struct daemon_restored *r = &d->restored[i];
		uint64_t bytes, pos;

		if (!has_records(r))
			continue;
		if (r->data == NULL || find_left(r, &pos) < 0)
			return false;
		bytes = r->to_pos - pos;
		left.bytes += bytes + (bytes / TIDY_BATCH_BYTES * 2 + 1) *
					      TIDY_HEAD_BYTES;
		if (r->data_bytes > left.ring_bytes)
			left.ring_bytes = r->data_bytes;
	}
	*ret_left = left;
	return true;
}

static int rewrite(struct replica *d,
		   const struct petal_journal_options *options)
{
	struct petal_journal *anew;
	bool is_replaced = false;
	int err = d->world.journal.open_anew(d->journal, options,
					     d->config.journal_engine, &anew);

	if (err == 0) {
		err = write_logs(d, anew, &is_replaced);
		d->world.journal.close(anew);
	}
	if (is_replaced)
		return err < 0 ? err : 1;
	replica_say(d, DAEMON_WARNING,
		    "the journal cannot be rewritten in '%s' (%s), and stays "
		    "as it is: expected room for a second journal, %" PRIu64
		    " MiB",
		    d->config.dir, petal_strerror(err), options->bytes >> 20);
	return 0;
}

/* Why the journal cannot get this size; NULL: it can. */
static const char *why_not(const struct replica *d, uint64_t old_bytes,
			   uint64_t bytes)
{
	struct left left;

	if (!measure(d, &left))
		return "petald cannot read all its rings into memory";
	/* Bases may have more than either file. */
	if (bytes >= old_bytes && left.bytes <= bytes / 4 * 3)
		return NULL;
	if (left.ring_bytes >= bytes / 2 &&
	    bytes >> 20 < DAEMON_SPACE_JOURNAL_MIB)
		return "each ring must be smaller than half of the journal";
	return left.bytes > bytes / 4
		       ? "the waiting messages would fill more than a quarter of it"
		       : NULL;
}

static int resize(struct replica *d,
		  const struct petal_journal_options *options, uint64_t bytes)
{
	const char *why = why_not(d, options->bytes, bytes);
	struct petal_journal_options resized = *options;

	if (why != NULL) {
		replica_say(d, DAEMON_WARNING,
			    "the journal keeps its %" PRIu64 " KiB, although "
			    "journal_bytes is %" PRIu64 " KiB, because %s",
			    options->bytes >> 10, bytes >> 10, why);
		return 0;
	}
	replica_say(d, DAEMON_NOTICE,
		    "the journal has %" PRIu64
		    " KiB, and journal_bytes is %" PRIu64
		    " KiB: petald copies it into a file of that size",
		    options->bytes >> 10, bytes >> 10);
	resized.bytes = bytes;
	return rewrite(d, &resized);
}

int replica_tidy(struct replica *d, struct petal_journal_options *options)
{
	uint64_t bytes = d->config.journal_bytes;
	int err = bytes == options->bytes ? 0 : resize(d, options, bytes);

	if (err > 0)
		options->bytes = bytes;
	d->config.journal_bytes = options->bytes;
	return err;
}

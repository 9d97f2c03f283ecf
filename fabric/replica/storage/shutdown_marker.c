/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When petald ends, the file "ended" gets a note for the next petald: how far
 * the log of each ring went in memory.
 *
 *    SIGTERM   petald acknowledges nothing more, writes the logs to the disk
 *              (stop.h), and then writes the file.
 *    SIGKILL   Another process still has petald's memory, and writes the file
 *              (fabric/registry/linger.c).
 *    start     The next petald reads the file, and replaces it by an empty one.
 *
 * If the memory is lost, the next petald has only the logs on its disk. The
 * file says how many records these logs lack. After SIGTERM, they normally lack
 * no record. After SIGKILL, they lack the records that were only in memory. The
 * next primary of a ring needs these numbers to say how many records may be
 * lost: see petal_failover_lost().
 *
 * While an epoch is not open yet, its log may lack acknowledged records. So the
 * file does not contain the end of this log. There is one exception: the
 * primary has found that no record is lost, and has told the members so by the
 * message CALL. The exception is necessary, because a member may end before its
 * own registry says that the epoch is open.
 *
 *    state of the member at its end        the file contains
 *    its log is whole, the epoch is open   the end of this log
 *    its log is whole, the epoch is not    the end of this log if the primary
 *      open yet                              has found that no record is lost;
 *                                            otherwise nothing
 *    it waits for the log of a new epoch   the end of the older log, if whole
 *    no log was whole since the start      what the last file said; or the end
 *                                            on the disk, if the disk already
 *                                            has the log of this epoch
 *    the ring is new, and it has no        lsn 0
 *      record yet
 *    it has dropped a whole log            nothing
 *
 * Crash: if the host crashes, or all processes are killed at once, the file is
 * missing or incomplete. Then the next petald does not know how many records
 * are lost. The next petald removes the file before it acknowledges anything,
 * because the file is wrong from then on. An older release does not know the
 * file, and leaves it there. After such a release, the disk may have more
 * records than the file says.
 */
#include "fabric/replica/storage/shutdown_marker.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fabric/replica/storage/disks.h"
#include "fabric/replica/storage/high_water.h"
#include "fabric/replica/core/slots.h"
#include "shm/crc32c.h"

#define ENDED_FILE "ended"
#define ENDED_VERSION 2u

/* The file. */

bool replica_end_speaks_by(const struct daemon_ring *ring)
{
	return ring->backup.whole ||
	       replica_disks_goes_on(ring, &ring->backup.journaled_to);
}

static bool is_memory(const struct daemon_ring *ring)
{
	return ring->role == DAEMON_PRIMARY ||
	       (ring->role == DAEMON_BACKUP && ring->backup.whole);
}

/*
 * Whether the memory of this epoch may be in the note: the epoch is open, or it
 * lacks nothing.
 */
static bool may_tell(const struct daemon_ring *ring)
{
	return !ring->config.recovering || ring->has_all;
}

/*
 * Whether the disk has a log of a later epoch than memory had. A backup that is
 * not whole has acknowledged nothing of it yet.
 */
static bool is_beyond(const struct daemon_ring *ring,
		      const struct daemon_had *had)
{
	const struct petal_backup *backup = &ring->backup;

	return ring->role == DAEMON_BACKUP &&
	       backup->cursor.epoch == ring->config.epoch &&
	       backup->cursor.epoch > had->epoch &&
	       backup->disk_pos >= backup->cursor.pos &&
	       replica_end_speaks_by(ring);
}

static struct daemon_had had_of(const struct daemon_ring *log)
{
	struct petal_record_cursor end =
		log->role == DAEMON_PRIMARY ? log->primary.accepted
					    : petal_backup_held(&log->backup);

	return (struct daemon_had){ log->config.id, end.epoch, end.lsn };
}

/*
 * How far the memory of a ring has come. As long as no log of this petald is
 * whole, it is how far the memory of an earlier one had come. False: nobody
 * knows.
 */
static bool find_last(const struct replica *d, const struct daemon_ring *ring,
		      struct daemon_had *ret_had)
{
	const struct daemon_had *had =
		replica_high_water_find(d, ring->config.id);
	const struct daemon_ring *log = is_memory(ring) ? ring : ring->older;

	if (log != NULL && is_memory(log) && may_tell(log))
		*ret_had = had_of(log);
	else if (had != NULL)
		*ret_had = *had;
	else
		return false;
	if (log != ring && may_tell(ring) && is_beyond(ring, ret_had))
		*ret_had = had_of(ring);
	return true;
}

/*
 * The text is made without the C library, because a killed petald may have left
 * locks of the library taken.
 */
static void add(struct daemon_note *text, const char *more)
{
	while (*more != '\0' && text->length < sizeof(text->bytes))
		text->bytes[text->length++] = *more++;
}

static void add_number(struct daemon_note *text, const char *before,
		       uint64_t number)
{
	char digits[24];
	size_t at = sizeof(digits) - 1;

	digits[at] = '\0';
	do
		digits[--at] = (char)('0' + number % 10);
	while ((number /= 10) != 0);
	add(text, before);
	add(text, digits + at);
}

static void add_ring(struct daemon_note *text, const struct daemon_had *had)
{
	bool is_first = text->bytes[text->length - 1] == '[';

	add_number(text, is_first ? "{\"ring\":" : ",{\"ring\":", had->ring);
	add_number(text, ",\"epoch\":", had->epoch);
	add_number(text, ",\"lsn\":", had->lsn);
	add(text, "}");
}

/* A ring that this petald has not opened is as the last one has left it. */
static void add_unopened(const struct replica *d, struct daemon_note *text)
{
	for (unsigned i = 0; i < d->had_count; i++) {
		bool is_open = false;

		for (unsigned n = 0;
		     d->had[i].ring != 0 && !is_open && n < d->slots_end; n++)
			is_open |= d->rings[n].used &&
				   d->rings[n].config.id == d->had[i].ring;
		if (!is_open && d->had[i].ring != 0)
			add_ring(text, &d->had[i]);
	}
}

static void describe(const struct replica *d, struct daemon_note *text)
{
	add_number(text, "{\"version\":", ENDED_VERSION);
	add(text, ",\"disk\":\"");
	add(text, d->disk);
	add(text, "\",\"rings\":[");
	for (unsigned i = 0; i < d->slots_end; i++) {
		const struct daemon_ring *ring = &d->rings[i];
		struct daemon_had had;

		if (replica_slots_is_current(ring) && find_last(d, ring, &had))
			add_ring(text, &had);
	}
	add_unopened(d, text);
	add(text, "]");
	add_number(text, ",\"crc\":",
		   petal_crc32c_portable(0, text->bytes, text->length));
	add(text, "}");
}

static void leave(struct replica *d, bool is_durable)
{
	d->note.length = 0;
	describe(d, &d->note);
	/* If only a part is written, the next start ignores the file. */
	d->world.files.jot(d, ENDED_FILE, d->note.bytes, d->note.length,
			   is_durable);
}

void replica_end_killed(void *daemon)
{
	leave(daemon, false);
}

void replica_end_in_order(struct replica *d)
{
	leave(d, true);
}

/* The next start. */

static bool read_ring(const json_t *object, struct daemon_had *ret_had)
{
	json_int_t ring = json_integer_value(json_object_get(object, "ring"));
	json_int_t epoch = json_integer_value(json_object_get(object, "epoch"));
	const json_t *lsn = json_object_get(object, "lsn");

	*ret_had = (struct daemon_had){ (uint64_t)ring, (uint32_t)epoch,
					(uint64_t)json_integer_value(lsn) };
	return ring > 0 && epoch >= 0 && epoch <= UINT32_MAX &&
	       json_is_integer(lsn) && json_integer_value(lsn) >= 0;
}

static void read_all(struct replica *d, const json_t *object)
{
	const json_t *rings = json_object_get(object, "rings");
	const char *disk = json_string_value(json_object_get(object, "disk"));
	const json_t *ring;
	size_t i;

	if (json_integer_value(json_object_get(object, "version")) !=
		    ENDED_VERSION ||
	    disk == NULL || strcmp(disk, d->disk) != 0 ||
	    json_array_size(rings) > DAEMON_RINGS_MAX)
		return;
	json_array_foreach (rings, i, ring) {
		if (read_ring(ring, &d->had[d->had_count]))
			d->had_count++;
	}
}

/* The last key has the checksum of the text before it. Releases before 0.4.0 write three keys. */
static bool is_intact(const json_t *object, const char *text, size_t length)
{
	const json_t *crc = json_object_get(object, "crc");
	const char *end = memrchr(text, ',', length);

	if (crc == NULL)
		return json_object_size(object) == 3;
	return end != NULL &&
	       json_integer_value(crc) ==
		       petal_crc32c(0, text, (size_t)(end - text));
}

void replica_end_read(struct replica *d)
{
	int length = d->world.files.read(d, ENDED_FILE, d->note.bytes,
					 sizeof(d->note.bytes));
	json_t *object = NULL;

	d->has_read_note = true;
	d->had_count = 0;
	if (length > 0)
		object = json_loadb(d->note.bytes, (size_t)length,
				    JSON_REJECT_DUPLICATES, NULL);
	if (object != NULL && is_intact(object, d->note.bytes, (size_t)length))
		read_all(d, object);
	json_decref(object);
	/*
	 * The note is wrong as soon as this petald acknowledges a record. So it
	 * is used only if it is removed for good.
	 */
	if (length != -ENOENT && d->world.files.remove(d, ENDED_FILE) < 0)
		d->had_count = 0;
	d->world.files.jot(d, ENDED_FILE, "", 0, false);
}

uint64_t replica_end_lacks(const struct replica *d,
			   const struct daemon_ring *speaker,
			   const struct petal_record_cursor *end)
{
	const struct daemon_had *had =
		replica_high_water_find(d, speaker->config.id);

	if (is_memory(speaker))
		return may_tell(speaker) ? 0 : PETAL_FAILOVER_UNKNOWN;
	/*
	 * One primary has written all records of an epoch in one order. So the
	 * difference of two lsns of an epoch is a number of records.
	 */
	return had != NULL && had->epoch == end->epoch && had->lsn >= end->lsn
		       ? had->lsn - end->lsn
		       : PETAL_FAILOVER_UNKNOWN;
}

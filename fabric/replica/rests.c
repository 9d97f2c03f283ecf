/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/rests.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "fabric/replica/say.h"
#include "fabric/replica/state.h"
#include "shm/crc32c.h"
#include "shm/error.h"

#define MAGIC UINT64_C(0x7374736572746570) /* "petrests" */
#define VERSION 1u

static_assert(offsetof(struct daemon_rests, version) == 8 &&
		      offsetof(struct daemon_rests, disk) == 16 &&
		      offsetof(struct daemon_rests, at) == 32 &&
		      sizeof(struct daemon_rest) == 40,
	      "layout");
static_assert(DAEMON_RESTS_MAX >= DAEMON_RINGS_MAX, "one for each ring");

static uint32_t crc_of(const struct daemon_rests *rests, size_t length)
{
	size_t at = offsetof(struct daemon_rests, disk);

	return petal_crc32c(0, (const uint8_t *)rests + at, length - at);
}

static size_t length_of(unsigned count)
{
	return offsetof(struct daemon_rests, at) +
	       count * sizeof(struct daemon_rest);
}

int daemon_rests_read(struct replica *d)
{
	struct daemon_rests found = { 0 }, *rests = &d->rests;
	int length = d->world.files.read(d, DAEMON_RESTS_FILE, &found,
					 sizeof(found));
	int err = length < 0 ? length : -PETAL_ECORRUPT;

	*rests = (struct daemon_rests){ .magic = MAGIC, .version = VERSION };
	d->world.journal.uuid(d->journal, rests->disk);
	if (length == -ENOENT)
		return 0;
	if (length >= (int)length_of(DAEMON_RESTS_STEP) &&
	    found.magic == MAGIC && found.version == VERSION &&
	    found.crc == crc_of(&found, (size_t)length)) {
		if (memcmp(found.disk, rests->disk, sizeof(found.disk)) == 0)
			*rests = found;
		return 0;
	}
	replica_say(
		d, DAEMON_ERROR,
		"cannot read '%s/" DAEMON_RESTS_FILE "' (%s), expected "
		"version %u: rename the directory, so that the other nodes fill a new one",
		d->config.dir, petal_strerror(err), VERSION);
	return err;
}

static bool has_disk(const struct replica *d, uint64_t id)
{
	unsigned i = 0;

	while (i < d->disk_count && d->disks[i].ring != id)
		i++;
	return i < d->disk_count;
}

/* The ring's entry, or the first free one. NULL: there is none. */
static struct daemon_rest *place_for(struct replica *d, uint64_t id)
{
	for (unsigned i = 0; i < DAEMON_RESTS_MAX; i++) {
		uint64_t ring = PETAL_RUNS_KEY_RING(d->rests.at[i].key);

		if (ring == id || ring == 0)
			return &d->rests.at[i];
	}
	return NULL;
}

void daemon_rests_sweep(struct replica *d)
{
	struct daemon_rest *at = d->rests.at;
	unsigned count = 0;

	for (unsigned i = 0; i < DAEMON_RESTS_MAX; i++) {
		if (at[i].key != 0 &&
		    has_disk(d, PETAL_RUNS_KEY_RING(at[i].key)))
			at[count++] = at[i];
	}
	memset(at + count, 0, (DAEMON_RESTS_MAX - count) * sizeof(*at));
}

void daemon_rests_put(struct replica *d, const struct daemon_rest *rest)
{
	struct daemon_rest *place =
		place_for(d, PETAL_RUNS_KEY_RING(rest->key));

	if (place == NULL || memcmp(place, rest, sizeof(*rest)) == 0)
		return;
	*place = *rest;
	d->are_rests_dirty = true;
}

bool daemon_rests_write(struct replica *d)
{
	unsigned count = DAEMON_RESTS_STEP;

	if (!d->are_rests_dirty)
		return true;
	while (count < DAEMON_RESTS_MAX && d->rests.at[count].key != 0)
		count += DAEMON_RESTS_STEP;
	d->rests.crc = crc_of(&d->rests, length_of(count));
	d->are_rests_dirty = d->world.files.replace(d, DAEMON_RESTS_FILE,
						    &d->rests,
						    length_of(count)) != 0;
	return !d->are_rests_dirty;
}

bool daemon_rests_have(struct replica *d, uint64_t id,
		       const struct petal_record_cursor *end)
{
	const struct daemon_rest *place = place_for(d, id);

	return place != NULL && place->key != 0 &&
	       memcmp(&place->end, end, sizeof(*end)) == 0;
}

bool daemon_rests_note(struct replica *d, const struct daemon_rest *rest)
{
	if (rest->end.lsn == 0 || d->hang.is_hung)
		return false;
	daemon_rests_sweep(d);
	daemon_rests_put(d, rest);
	return daemon_rests_write(d) &&
	       daemon_rests_have(d, PETAL_RUNS_KEY_RING(rest->key), &rest->end);
}

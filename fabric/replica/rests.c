/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/rests.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "fabric/replica/say.h"
#include "fabric/replica/space.h"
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

static uint32_t crc_of(const struct daemon_rests *rests)
{
	size_t at = offsetof(struct daemon_rests, disk);

	return petal_crc32c(0, (const uint8_t *)rests + at,
			    sizeof(*rests) - at);
}

int daemon_rests_read(struct replica *d)
{
	struct daemon_rests found, *rests = &d->rests;
	int length = d->world.files.read(d, DAEMON_RESTS_FILE, &found,
					 sizeof(found));
	int err = length < 0 ? length : -PETAL_ECORRUPT;

	*rests = (struct daemon_rests){ .magic = MAGIC, .version = VERSION };
	d->world.journal.uuid(d->journal, rests->disk);
	if (length == -ENOENT)
		return 0;
	if (length == (int)sizeof(found) && found.magic == MAGIC &&
	    found.version == VERSION && found.crc == crc_of(&found)) {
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

/* The ring's entry, or else one whose ring has left this journal. NULL: there is none. */
static struct daemon_rest *place_for(struct replica *d, uint64_t id)
{
	struct daemon_rest *place = NULL;

	for (unsigned i = DAEMON_RESTS_MAX; i-- > 0;) {
		uint64_t ring = PETAL_RUNS_KEY_RING(d->rests.at[i].key);

		if (ring == id)
			return &d->rests.at[i];
		if (ring == 0 || daemon_space_find(d, ring) == NULL)
			place = &d->rests.at[i];
	}
	return place;
}

bool daemon_rests_note(struct replica *d, const struct daemon_rest *rest)
{
	struct daemon_rest *place =
		place_for(d, PETAL_RUNS_KEY_RING(rest->key));
	struct daemon_rest before;

	if (place == NULL || rest->end.lsn == 0 || d->hang.is_hung)
		return false;
	before = *place;
	if (memcmp(&before, rest, sizeof(before)) == 0)
		return true;
	*place = *rest;
	d->rests.crc = crc_of(&d->rests);
	if (d->world.files.replace(d, DAEMON_RESTS_FILE, &d->rests,
				   sizeof(d->rests)) == 0)
		return true;
	*place = before;
	return false;
}

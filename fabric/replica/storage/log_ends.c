/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/storage/log_ends.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "fabric/replica/core/logging.h"
#include "fabric/replica/core/state.h"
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

int replica_log_ends_read(struct replica *d)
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

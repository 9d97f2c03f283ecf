/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/marks.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

#include "shm/crc32c.h"
#include "shm/error.h"

#define MARKS_MAGIC UINT64_C(0x736b72614d746550) /* "PetMarks" */
#define MARKS_VERSION 1u

void daemon_marks_add(struct daemon_marks_own *own, uint64_t mark)
{
	own->last[++own->count % DAEMON_MARKS_KEPT] = mark;
}

static bool is_disk(const struct daemon_marks_own *own, const uint8_t *disk)
{
	return memcmp(own->disk, disk, sizeof(own->disk)) == 0;
}

bool daemon_marks_is_older(const struct daemon_marks_own *own,
			   const struct daemon_marks_seen *seen)
{
	bool is_ahead = seen->count > own->count;
	bool is_kept = !is_ahead &&
		       own->count - seen->count < DAEMON_MARKS_KEPT;

	if (seen->count == 0 ||
	    (is_kept &&
	     own->last[seen->count % DAEMON_MARKS_KEPT] == seen->mark))
		return false;
	return is_disk(own, seen->former) ||
	       (is_disk(own, seen->disk) && (is_ahead || is_kept));
}

bool daemon_marks_see(struct daemon_marks_seen *seen,
		      const struct daemon_marks_own *own)
{
	uint64_t mark = own->last[own->count % DAEMON_MARKS_KEPT];

	/* A directory that never got a vote leaves the one before it valid. */
	if (own->is_new != 0 || own->count == 0 || mark == seen->mark)
		return false;
	if (!is_disk(own, seen->disk))
		memcpy(seen->former, seen->disk, sizeof(seen->former));
	memcpy(seen->disk, own->disk, sizeof(seen->disk));
	seen->count = own->count;
	seen->mark = mark;
	return true;
}

static uint32_t crc_of(const struct daemon_marks *marks)
{
	size_t at = offsetof(struct daemon_marks, own);

	return petal_crc32c(0, (const uint8_t *)marks + at,
			    sizeof(*marks) - at);
}

int daemon_marks_check(struct daemon_marks *marks, int length)
{
	int err = 0;

	if (length < 0)
		err = length;
	else if (length >= (int)offsetof(struct daemon_marks, crc) &&
		 marks->magic == MARKS_MAGIC && marks->version > MARKS_VERSION)
		err = -PETAL_EVERSION;
	else if (length != sizeof(*marks) || marks->magic != MARKS_MAGIC ||
		 marks->crc != crc_of(marks))
		err = -PETAL_ECORRUPT;
	if (err < 0)
		memset(marks, 0, sizeof(*marks));
	return err == -ENOENT ? 0 : err;
}

void daemon_marks_seal(struct daemon_marks *marks)
{
	marks->magic = MARKS_MAGIC;
	marks->version = MARKS_VERSION;
	marks->crc = crc_of(marks);
}

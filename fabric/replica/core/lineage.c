/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/replica/core/lineage.h"

#include <assert.h>
#include <string.h>

#include "shm/crc32c.h"
#include "shm/error.h"

#define MAGIC UINT64_C(0x736576696c746570) /* "petlives" */
#define VERSION 1u

static_assert(offsetof(struct daemon_lineages, version) == 8 &&
		      offsetof(struct daemon_lineages, birth) == 16 &&
		      offsetof(struct daemon_lineages, at) == 144 &&
		      sizeof(struct daemon_lineage) == 120,
	      "layout");

bool replica_lineage_is_later(const struct daemon_lineage *a,
			      const struct daemon_lineage *b)
{
	if (a->lives[0].begin_ns != b->lives[0].begin_ns)
		return a->lives[0].begin_ns > b->lives[0].begin_ns;
	return a->lives[0].end_ns > b->lives[0].end_ns;
}

bool replica_lineage_diverges(const struct daemon_lineage *a,
			      const struct daemon_lineage *b)
{
	const struct daemon_lineage *later = replica_lineage_is_later(a, b) ? a
									    : b;
	const struct daemon_life *last = later == a ? b->lives : a->lives;

	for (uint32_t i = 0; i < later->count; i++) {
		const struct daemon_life *life = &later->lives[i];

		if (life->begin_ns <= last->begin_ns)
			return life->begin_ns != last->begin_ns ||
			       life->end_ns < last->end_ns;
	}
	return false;
}

void replica_lineage_stamp(struct daemon_lineage *lineage, uint64_t day_ns,
			   bool begins)
{
	struct daemon_life *lives = lineage->lives;

	if (day_ns <= lives->end_ns)
		day_ns = lives->end_ns + 1;
	if (begins) {
		memmove(lives + 1, lives,
			sizeof(lineage->lives) - sizeof(*lives));
		lineage->count += lineage->count < DAEMON_LINEAGE_LIVES;
		lives->begin_ns = day_ns;
	}
	lives->end_ns = day_ns;
}

static size_t length_of(const struct daemon_lineages *lineages)
{
	return offsetof(struct daemon_lineages, at) +
	       lineages->count * sizeof(lineages->at[0]);
}

static uint32_t crc_of(const struct daemon_lineages *lineages)
{
	size_t at = offsetof(struct daemon_lineages, birth);

	return petal_crc32c(VERSION, (const uint8_t *)lineages + at,
			    length_of(lineages) - at);
}

size_t replica_lineages_seal(struct daemon_lineages *lineages)
{
	lineages->magic = MAGIC;
	lineages->version = VERSION;
	lineages->crc = crc_of(lineages);
	return length_of(lineages);
}

int replica_lineages_check(const struct daemon_lineages *lineages,
			   size_t length)
{
	if (length < offsetof(struct daemon_lineages, at) ||
	    lineages->magic != MAGIC)
		return -PETAL_ECORRUPT;
	if (lineages->count < 1 || lineages->count > PETAL_MEMBER_MAX ||
	    length < length_of(lineages) || lineages->crc != crc_of(lineages))
		return lineages->version > VERSION ? -PETAL_EVERSION
						   : -PETAL_ECORRUPT;
	/* Later versions have another checksum, so this is a flipped bit. */
	if (lineages->version != VERSION)
		return -PETAL_ECORRUPT;
	for (uint32_t i = 0; i < lineages->count; i++) {
		if (lineages->at[i].count > DAEMON_LINEAGE_LIVES)
			return -PETAL_ECORRUPT;
	}
	return 0;
}

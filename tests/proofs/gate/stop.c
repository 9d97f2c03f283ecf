/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wraps functions of the real petald, so that a primary stops itself with SIGSTOP while it
 * replicates a marked record (marker.h). The wrapped functions serve every way that has a gate.
 *
 * Files in the directory $PETAL_GATE_BUGS plant bugs for as long as they exist:
 *
 *    no-look    a primary counts its copies without a look at the gate
 *    no-scan    a backup reports the end of its log without a scan
 */
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/protocol/replication/gate.h"
#include "fabric/replica/core/ways.h"
#include "tests/proofs/gate/marker.h"

typeof(replica_ways_copy) __real_replica_ways_copy, __wrap_replica_ways_copy;
typeof(replica_ways_landed_pos) __real_replica_ways_landed_pos,
	__wrap_replica_ways_landed_pos;
typeof(petal_backup_stop) __real_petal_backup_stop, __wrap_petal_backup_stop;
typeof(petal_backup_fence) __real_petal_backup_fence, __wrap_petal_backup_fence;

/* The last marked record that this process has copied. */
static struct {
	uint32_t epoch;
	uint64_t end_pos;
	enum { STOP_NEVER, STOP_BEFORE_LOOK, STOP_AFTER_LOOK } stop;
} marked;

static bool is_planted(const char *bug)
{
	const char *dir = getenv("PETAL_GATE_BUGS");
	char path[PATH_MAX];

	if (dir == NULL)
		return false;
	snprintf(path, sizeof(path), "%s/%s", dir, bug);
	return access(path, F_OK) == 0;
}

/* Whether a range of the log has the marker for this place. Each record stops only once. */
static bool find_marker(struct daemon_ring *ring, uint64_t pos, uint64_t length,
			const char *place)
{
	uint64_t end_pos = pos + length;
	char text[64];

	if (marked.epoch == ring->config.epoch && pos < marked.end_pos)
		pos = marked.end_pos;
	snprintf(text, sizeof(text), MARKER_FORMAT, ring->config.epoch, place);
	if (pos >= end_pos || !memmem(petal_log_at(&ring->log, pos),
				      end_pos - pos, text, strlen(text)))
		return false;
	marked.epoch = ring->config.epoch;
	marked.end_pos = end_pos;
	marked.stop = STOP_NEVER;
	return true;
}

static void stop(void)
{
	marked.stop = STOP_NEVER;
	raise(SIGSTOP);
}

const uint8_t *__wrap_replica_ways_copy(void *self, unsigned member,
					uint64_t pos, uint64_t length)
{
	if (find_marker(self, pos, length, "accepted"))
		stop();
	else if (find_marker(self, pos, length, "copied"))
		marked.stop = STOP_BEFORE_LOOK;
	else if (find_marker(self, pos, length, "held"))
		marked.stop = STOP_AFTER_LOOK;
	return __real_replica_ways_copy(self, member, pos, length);
}

uint64_t __wrap_replica_ways_landed_pos(void *self, unsigned member)
{
	uint64_t pos;

	if (marked.stop == STOP_BEFORE_LOOK)
		stop();
	pos = __real_replica_ways_landed_pos(self, member);
	if (marked.stop == STOP_AFTER_LOOK && pos >= marked.end_pos)
		stop();
	return is_planted("no-look") ? UINT64_MAX : pos;
}

/* A backup does not scan a log whose gate is sealed already. */
static void plant_no_scan(struct petal_backup *backup)
{
	if (backup->started && is_planted("no-scan"))
		petal_gate_seal(backup->log, &backup->cursor);
}

void __wrap_petal_backup_stop(struct petal_backup *backup)
{
	plant_no_scan(backup);
	__real_petal_backup_stop(backup);
}

void __wrap_petal_backup_fence(struct petal_backup *backup)
{
	plant_no_scan(backup);
	__real_petal_backup_fence(backup);
}

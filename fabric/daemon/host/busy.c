/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/host/busy.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define SAMPLE_NS PETAL_S(5)

/* For how long the main thread of a process has run or waited for a CPU; 0: unknown. */
static uint64_t read_busy_ns(int pid)
{
	char path[40], text[80], *end;
	uint64_t run_ns;
	ssize_t length;
	int fd;

	snprintf(path, sizeof(path), "/proc/%d/schedstat", pid);
	fd = pid > 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0)
		return 0;
	length = read(fd, text, sizeof(text) - 1);
	close(fd);
	text[MAX(length, 0)] = '\0';
	run_ns = strtoull(text, &end, 10);
	return run_ns + strtoull(end, NULL, 10);
}

/* A new front or a new epoch begins to count again. */
static uint64_t growth(uint64_t before, uint64_t now)
{
	return now >= before ? now - before : now;
}

static void sample_rings(struct daemon_busy *busy, const struct replica *node,
			 uint64_t passed_ms)
{
	busy->records_s = busy->ring_records_s = 0;
	busy->ring[0] = '\0';
	for (unsigned i = 0; i < node->slots_end; i++) {
		const struct daemon_ring *ring = &node->rings[i];
		uint64_t records, rate;

		if (!replica_slots_is_current(ring) ||
		    ring->role != DAEMON_PRIMARY)
			continue;
		records = ring->primary.counts.accepted;
		rate = growth(busy->rings[i].id == ring->config.id
				      ? busy->rings[i].records
				      : 0,
			      records) *
		       1000 / passed_ms;
		busy->rings[i].id = ring->config.id;
		busy->rings[i].records = records;
		busy->records_s += rate;
		if (rate > busy->ring_records_s) {
			busy->ring_records_s = rate;
			strcpy(busy->ring, ring->config.name);
		}
	}
}

void daemon_busy_step(struct daemon_busy *busy, const struct replica *node,
		      int front)
{
	uint64_t passed_ns = node->now_ns - busy->sampled_ns;
	uint64_t own_ns, front_ns, most_ns;

	if (passed_ns < SAMPLE_NS)
		return;
	own_ns = read_busy_ns(getpid());
	front_ns = read_busy_ns(front);
	most_ns = growth(busy->own_ns, own_ns);
	most_ns = MAX(most_ns - MIN(most_ns, busy->polled_ns),
		      growth(busy->front_ns, front_ns));
	busy->percent = (unsigned)MIN(100 * most_ns / passed_ns, 100);
	sample_rings(busy, node, passed_ns / PETAL_MS(1));
	busy->sampled_ns = node->now_ns;
	busy->polled_ns = 0;
	busy->own_ns = own_ns;
	busy->front_ns = front_ns;
}

json_t *daemon_busy_json(const struct daemon_busy *busy)
{
	return json_pack("{s:i, s:I, s:s, s:I}", "percent", (int)busy->percent,
			 "records_s", (json_int_t)busy->records_s, "ring",
			 busy->ring, "ring_records_s",
			 (json_int_t)busy->ring_records_s);
}

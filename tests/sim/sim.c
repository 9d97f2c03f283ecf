/* SPDX-License-Identifier: Apache-2.0 */
/* The story, the clock, and the conditions for which scenes wait. */
#include "fabric/protocol/backlog/private.h"
#include "tests/sim/private.h"

#include <malloc.h>
#include <stdarg.h>

#include "fabric/replica/core/views.h"

#define TOLD_LINES 60u

struct sim *sim_current;

/* The program is linked with --wrap=clock_gettime, so fabric/ring.h reads virtual time. */
/* NOLINTBEGIN(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_clock_gettime(clockid_t clock, struct timespec *ret_time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time)
{
	const struct sim *sim = sim_current;

	if (sim == NULL)
		return __real_clock_gettime(clock, ret_time);
	*ret_time = petal_clock_timespec(
		sim_now_ns(sim) +
		(clock == CLOCK_REALTIME ? SIM_DAY_NS : sim->local->clock_ns));
	return 0;
}
/* NOLINTEND(*-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Makes room for one more entry, which is zero. The room doubles. */
void *sim_grow(void *at, size_t count, size_t size)
{
	if ((count & (count - 1)) == 0)
		at = reallocarray(at, count == 0 ? 1 : 2 * count, size);
	if (at == NULL)
		abort();
	memset((char *)at + count * size, 0, size);
	return at;
}

uint64_t sim_now_ns(const struct sim *sim)
{
	return petal_kernel_now_ns(sim->kernel);
}

void sim_tell(struct sim *sim, const char *format, ...)
{
	char line[DAEMON_SAY_BYTES];
	uint64_t us = sim_now_ns(sim) / 1000;
	int at = snprintf(line, sizeof(line), "%3" PRIu64 ".%06" PRIu64 " ",
			  us / 1000000, us % 1000000);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(line + at, sizeof(line) - (size_t)at, format, arguments);
	va_end(arguments);
	*SIM_PUSH(sim->story) = strdup(line);
	if (sim->tells_at_once)
		fprintf(stderr, "%s\n", line);
}

static void print_shelves(const struct petal_primary *p)
{
	const struct petal_shelves *s = p->retention.shelves;

	fprintf(stderr, "    %u rows, %u keys%s%s\n", s->row_count,
		s->key_count,
		s->unfinished.pack != NULL ? ", an unfinished pack" : "",
		s->is_full ? ", a full disk" : "");
	for (unsigned i = 0; i < s->queue_count; i++) {
		const struct shelves_queue *q = &s->queues[i];

		fprintf(stderr,
			"    queue %u, in bytes: %" PRIu64 " in slots, %" PRIu64
			" aside, %" PRIu64 " of these parked, %" PRIu64
			" late, %" PRIu64 " on disk, credit %" PRId64 "%s\n",
			i + 1, p->queues.holds[i].bytes,
			p->queues.aside[i].holds.bytes, q->parked_bytes,
			p->queues.waiting_bytes[i], q->bytes, q->credit,
			q->lacks_room ? ", no room for a load" : "");
	}
}

static void print_slot(const struct daemon_ring *slot)
{
	static const char *const roles[] = { "no member", "primary", "backup",
					     "candidate", "lost primary" };
	const struct petal_primary *p = &slot->primary;
	const struct petal_backup *b = &slot->backup;

	fprintf(stderr, "  %s epoch %u: %s%s%s", slot->config.name,
		slot->config.epoch, roles[slot->role],
		slot->superseded ? ", superseded" : "",
		slot->closing ? ", closing" : "");
	if (slot->role == DAEMON_PRIMARY)
		fprintf(stderr,
			"%s%s%s, lsn %" PRIu64 ", positions %" PRIu64
			" to %" PRIu64 ", disk %" PRIu64,
			p->halted ? ", halted" : "",
			p->deposed ? ", deposed" : "",
			p->replication.journal_frozen ? ", no disk" : "",
			p->accepted.lsn, p->trim_pos, p->accepted.pos,
			p->replication.disk_pos);
	if (slot->role == DAEMON_BACKUP)
		fprintf(stderr,
			"%s%s%s%s%s, lsn %" PRIu64 ", positions %" PRIu64
			" to %" PRIu64 ", disk %" PRIu64,
			b->started ? ", joined" : "", b->whole ? ", whole" : "",
			b->remembers ? ", from disk" : "",
			b->fenced ? ", fenced" : "",
			b->journal_frozen ? ", no disk" : "", b->cursor.lsn,
			b->trim_pos, b->cursor.pos, b->disk_pos);
	fprintf(stderr, "\n");
	if (slot->role == DAEMON_PRIMARY && p->retention.shelves->is_active)
		print_shelves(p);
}

static void print_nodes(const struct sim *sim)
{
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		const struct replica *d = sim->nodes[id].d;

		if (d != NULL)
			fprintf(stderr, "n%u has memory %.4s and disk %.4s%s\n",
				id, d->inc, d->disk,
				d->checked
					? ""
					: ", and its registry may be behind");
		for (unsigned i = 0; d != NULL && i < d->slots_end; i++) {
			if (d->rings[i].used)
				print_slot(&d->rings[i]);
		}
	}
}

void sim_fail(struct sim *sim, const char *format, ...)
{
	size_t count = sim->tells_at_once ? 0 : sim->story.count;
	char why[512];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(why, sizeof(why), format, arguments);
	va_end(arguments);
	for (size_t i = count > TOLD_LINES ? count - TOLD_LINES : 0; i < count;
	     i++)
		fprintf(stderr, "%s\n", sim->story.at[i]);
	print_nodes(sim);
	fprintf(stderr, "seed %" PRIu64 ", step %" PRIu64 ", %.6f s: %s\n",
		sim->options.seed, sim->steps, (double)sim_now_ns(sim) / 1e9,
		why);
	sim_current = NULL;
	fail();
	abort();
}

unsigned sim_marks(const struct sim *sim, const char *text)
{
	unsigned count = 0;

	for (size_t i = 0; i < sim->story.count; i++)
		count += strstr(sim->story.at[i], text) != NULL;
	return count;
}

void sim_after(struct sim *sim, uint64_t delay_ns, petal_kernel_call *call,
	       void *arg, uint64_t word)
{
	sim->scheduled++;
	if (petal_kernel_after(sim->kernel, delay_ns, call, arg, &word,
			       sizeof(word)) < 0)
		abort();
}

void sim_run(struct sim *sim, uint64_t for_ns)
{
	uint64_t end_ns = sim_now_ns(sim) + for_ns;

	while (petal_kernel_step(sim->kernel, end_ns))
		continue;
}

bool sim_await(struct sim *sim, bool (*is_over)(const struct sim *, unsigned),
	       unsigned arg)
{
	uint64_t end_ns = sim_now_ns(sim) + SIM_PATIENCE_NS;

	while (!is_over(sim, arg)) {
		if (!petal_kernel_step(sim->kernel, end_ns))
			return false;
	}
	return true;
}

static bool have_met(const struct sim *sim, unsigned count)
{
	for (uint32_t a = 1; a <= count; a++) {
		const struct replica *d = sim->nodes[a].d;

		for (uint32_t b = 1; b <= count; b++) {
			if (!d->checked || (a != b && d->peers[b].version == 0))
				return false;
		}
	}
	return true;
}

static void open_links(struct sim *sim)
{
	for (uint32_t a = 1; a <= SIM_NODES; a++) {
		for (uint32_t b = 1; b <= SIM_NODES; b++) {
			assert_ok(petal_link_open(sim->kernel, true,
						  &sim->links[a][b]));
			petal_link_delay(sim->links[a][b], PETAL_US(50),
					 PETAL_US(200));
		}
	}
}

struct sim *sim_open(const struct sim_options *options)
{
	struct sim *sim = calloc(1, sizeof(*sim));
	struct sim_options *o;

	if (sim == NULL)
		abort();
	/* The heap keeps the memory of logs, because each new page costs a fault. */
	mallopt(M_MMAP_THRESHOLD, 8 << 20);
	mallopt(M_TRIM_THRESHOLD, 256 << 20);
	o = &sim->options;
	*o = *options;
	o->nodes = o->nodes != 0 ? o->nodes : 3;
	o->heartbeat_ns = o->heartbeat_ns != 0 ? o->heartbeat_ns : PETAL_MS(20);
	o->member_out_ns = o->member_out_ns != 0 ? o->member_out_ns
						 : PETAL_S(30);
	o->journal_bytes = o->journal_bytes != 0 ? o->journal_bytes
						 : PETAL_JOURNAL_BYTES_MIN;
	assert_in_range(o->nodes, 3, SIM_NODES);
	assert_ok(petal_kernel_open(o->seed, &sim->kernel));
	sim->tells_at_once = getenv("PETAL_SIM_STORY") != NULL;
	sim->local = &sim->nodes[1];
	sim_current = sim;
	open_links(sim);
	sim_ways_begin(sim);
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		sim->nodes[id].sim = sim;
		sim->nodes[id].id = id;
		sim->nodes[id].timer_ns = PETAL_CLOCK_NEVER;
		sim_node_place(&sim->nodes[id].place, id, 0);
	}
	sim_registry_begin(sim);
	for (uint32_t id = 1; id <= o->nodes; id++)
		sim_start(sim, id);
	SIM_EXPECT(sim, sim_await(sim, have_met, o->nodes),
		   "the nodes do not meet");
	if (o->spills)
		assert_ok(sim_order(sim, 1, "{'op':'spill','on':true}"));
	return sim;
}

void sim_close(struct sim *sim)
{
	sim->tells_at_once = false;
	for (unsigned i = 0; i < sim->ring_count; i++) {
		sim->rings[i].exists = false;
		sim_programs_close(&sim->rings[i]);
	}
	for (uint32_t id = 1; id <= SIM_NODES; id++) {
		sim_kill(sim, id, SIM_DISK);
		sim_disk_wipe(&sim->nodes[id].drive.backup);
	}
	for (unsigned i = 0; i < sim->ring_count; i++) {
		sim_ledger_close(&sim->rings[i]);
		sim_reader_close(&sim->rings[i]);
	}
	for (size_t i = 0; i < sim->entries.count; i++)
		free(sim->entries.at[i].value);
	for (size_t i = 0; i < sim->story.count; i++)
		free(sim->story.at[i]);
	free(sim->entries.at);
	sim_device_close(sim);
	free(sim->ways.offered.at);
	free(sim->ways.held.at);
	free((void *)sim->story.at);
	json_decref(sim->errand.request);
	json_decref(sim->errand_answer);
	json_decref(sim->answer);
	petal_kernel_close(sim->kernel);
	free(sim);
	sim_current = NULL;
}

bool sim_is_up(const struct sim *sim, uint32_t node)
{
	return sim->nodes[node].d != NULL;
}

const struct petal_ring_config *sim_config(const struct sim *sim, unsigned ring)
{
	return sim->rings[ring].exists ? &sim->rings[ring].config : NULL;
}

uint32_t sim_member(const struct sim *sim, unsigned ring, unsigned i)
{
	const struct petal_ring_config *config = &sim->rings[ring].config;
	int first = petal_ring_config_member(config, config->primary);

	return config->members[((unsigned)first + i) % PETAL_LOG_MEMBERS];
}

uint32_t sim_primary(const struct sim *sim, unsigned index)
{
	const struct sim_ring *ring = &sim->rings[index];
	const struct sim_node *node = &sim->nodes[ring->config.primary];
	const struct daemon_ring *slot = sim_slot(node, ring);

	return slot != NULL && sim_node_serves(node) &&
			       slot->config.epoch == ring->config.epoch &&
			       slot->role == DAEMON_PRIMARY &&
			       !slot->config.recovering &&
			       !slot->primary.deposed && !slot->primary.halted
		       ? node->id
		       : 0;
}

static bool is_open(const struct sim *sim, unsigned ring)
{
	return sim_primary(sim, ring) != 0;
}

bool sim_is_whole(const struct sim *sim, unsigned index)
{
	const struct sim_ring *ring = &sim->rings[index];
	const struct sim_node *node = &sim->nodes[sim_primary(sim, index)];
	const struct daemon_ring *slot = sim_slot(node, ring);

	for (unsigned i = 0; slot != NULL && i < PETAL_LOG_MEMBERS; i++) {
		const struct replica *d = sim->nodes[ring->config.members[i]].d;

		if (d == NULL || strcmp(d->inc, ring->config.incs[i]) != 0 ||
		    replica_views_see(node->d, slot, i) != DAEMON_VIEW_IN ||
		    replica_views_see_disk(node->d, slot, i) !=
			    DAEMON_VIEW_DISK_IN)
			return false;
	}
	return slot != NULL && ring->config.degraded.epoch == 0;
}

void assert_open(struct sim *sim, unsigned ring)
{
	SIM_EXPECT(sim, sim_await(sim, is_open, ring), "ring r%u stays closed",
		   ring);
}

void assert_whole(struct sim *sim, unsigned ring)
{
	SIM_EXPECT(sim, sim_await(sim, sim_is_whole, ring), "ring r%u %s", ring,
		   is_open(sim, ring) ? "does not get three members"
				      : "stays closed");
}

void assert_closed(struct sim *sim, unsigned ring)
{
	SIM_EXPECT(sim, !is_open(sim, ring), "ring r%u is open", ring);
}

void assert_marked(struct sim *sim, const char *text)
{
	SIM_EXPECT(sim, sim_marks(sim, text) > 0, "no line has '%s'", text);
}

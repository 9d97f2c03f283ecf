/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_FABRIC_EPOCHS_H
#define PETAL_TESTS_UNIT_FABRIC_EPOCHS_H

/**
 * DOC: epochs - a node that opens the rings of its registry
 *
 * fabric/daemon/epochs.c and the files that it calls run with a real keeper,
 * journal and log. The registry is a list here, the wire takes everything or
 * nothing, and the other nodes are away. A node's life ends as that of a
 * process that is killed: it takes nothing back.
 */

#include "tests/check.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fabric/daemon/check.h"
#include "fabric/daemon/disks.h"
#include "fabric/daemon/epochs.h"
#include "fabric/daemon/gateway.h"
#include "fabric/daemon/journal.h"
#include "fabric/daemon/keep.h"
#include "fabric/daemon/restore.h"
#include "fabric/daemon/rings.h"
#include "fabric/daemon/send.h"
#include "fabric/daemon/slots.h"
#include "fabric/daemon/swaps.h"
#include "fabric/daemon/voices.h"
#include "fabric/daemon/watch.h"
#include "fabric/journal/private.h"
#include "fabric/protocol/primary_private.h"
#include "shm/clock.h"

#define SELF 1u
#define RING 7u
#define RINGS 4u
#define DATA_BYTES UINT64_C(65536)

struct fixture {
	char *dir;
	struct daemon *d;
	unsigned lives;
	struct petal_ring_config rings[RINGS]; /* the registry's; id 0: none */
	uint64_t revision;
	uint64_t next_revision; /* it moves on, right after it was looked at */
	bool barrier;           /* the registry is asked whether it has all */
	void (*done)(struct daemon *, const struct daemon_swap *, int);
	int wire_says;          /* of memory that it is to know */
	bool began, joins;      /* the registry, without a log */
	bool newer;             /* a later release has written its values */
	bool is_alone;          /* no keeper has its memory */
	unsigned calls, starts; /* that were sent: CALL and START */
	unsigned offers;
};

static struct fixture *the;

/* ---- what lies around ---- */

int petal_registry_each(struct petal_registry *registry, const char *prefix,
			petal_registry_visit visit, void *arg)
{
	(void)registry;
	for (unsigned i = 0; i < RINGS; i++) {
		const struct petal_ring_config *config = &the->rings[i];
		char key[PETAL_REGISTRY_KEY_MAX + 1];
		json_t *object;
		char *text;

		if (config->id == 0)
			continue;
		snprintf(key, sizeof(key), "%s%s", prefix, config->name);
		object = petal_ring_config_json(config);
		text = the->newer ? strdup("{\"rows\":1}")
				  : json_dumps(object, JSON_COMPACT);
		visit(arg, key, text, (uint32_t)strlen(text), config->version);
		free(text);
		json_decref(object);
	}
	if (the->next_revision != 0)
		the->revision = the->next_revision;
	return 0;
}

bool petal_registry_began(const struct petal_registry *registry)
{
	(void)registry;
	return the->began;
}

bool petal_registry_joins(struct petal_registry *registry)
{
	(void)registry;
	return the->joins;
}

uint64_t daemon_swaps_revision(const struct daemon *d)
{
	(void)d;
	return the->revision;
}

struct daemon_swap *
daemon_swaps_add(struct daemon *d, enum daemon_swap_kind kind,
		 void (*done)(struct daemon *, const struct daemon_swap *, int),
		 const char *key, uint64_t expected, const char *value,
		 uint32_t length)
{
	(void)key;
	(void)expected;
	(void)value;
	(void)length;
	the->barrier |= kind == DAEMON_SWAP_BARRIER;
	the->done = done;
	return &d->swaps[0];
}

int __wrap_petal_wire_register(struct petal_wire *wire, void *base,
			       uint64_t bytes,
			       struct petal_wire_region **ret_region);
void __wrap_petal_wire_unregister(struct petal_wire_region *region);
int __wrap_petal_wire_drop(struct petal_wire *wire, uint32_t peer);

int __wrap_petal_wire_register(struct petal_wire *wire, void *base,
			       uint64_t bytes,
			       struct petal_wire_region **ret_region)
{
	(void)wire;
	(void)bytes;
	if (the->wire_says == 0)
		*ret_region = base;
	return the->wire_says;
}

void __wrap_petal_wire_unregister(struct petal_wire_region *region)
{
	(void)region;
}

int __wrap_petal_wire_drop(struct petal_wire *wire, uint32_t peer)
{
	(void)wire;
	(void)peer;
	return -ENOTCONN;
}

int __wrap_petal_wire_put(struct petal_wire *wire, uint32_t peer,
			  const void *bytes, uint32_t length,
			  const struct petal_wire_key *to, uint64_t offset);

int __wrap_petal_wire_put(struct petal_wire *wire, uint32_t peer,
			  const void *bytes, uint32_t length,
			  const struct petal_wire_key *to, uint64_t offset)
{
	(void)wire;
	(void)peer;
	(void)bytes;
	(void)length;
	(void)to;
	(void)offset;
	return -ENOTCONN;
}

/* Nobody is up, and no process has a ring open: what petald does then. */

int daemon_send_closed(struct daemon *d, uint32_t peer, uint64_t ring,
		       uint32_t epoch, bool is_answer)
{
	(void)d;
	(void)peer;
	(void)ring;
	(void)epoch;
	(void)is_answer;
	return -ENOTCONN;
}

int daemon_send_offer(struct daemon *d, const struct daemon_ring *ring)
{
	(void)d;
	(void)ring;
	the->offers++;
	return -ENOTCONN;
}

int daemon_send_start(struct daemon *d, const struct daemon_ring *ring,
		      unsigned member,
		      const struct petal_record_cursor *offered,
		      const struct petal_record_cursor *start, bool exact)
{
	(void)d;
	(void)ring;
	(void)member;
	(void)offered;
	(void)start;
	(void)exact;
	the->starts++;
	return -ENOTCONN;
}

int daemon_send_call(struct daemon *d, uint32_t peer,
		     const struct daemon_ring *ring)
{
	(void)d;
	(void)peer;
	(void)ring;
	the->calls++;
	return -ENOTCONN;
}

int daemon_watch(struct daemon *d, int fd, enum daemon_tag tag, unsigned index)
{
	(void)d;
	(void)fd;
	(void)tag;
	(void)index;
	return 0;
}

void daemon_unwatch(struct daemon *d, int fd)
{
	(void)d;
	(void)fd;
}

bool daemon_journal_is_held(const struct daemon *d)
{
	(void)d;
	return false;
}

void daemon_drain_fd(int fd)
{
	(void)fd;
}

bool daemon_voices_may_lose(const struct petal_ring_config *config)
{
	return config->source != PETAL_RING_CONFIG_MEMORY;
}

bool daemon_voices_needs_more(const struct daemon_ring *ring)
{
	(void)ring;
	return false;
}

/* The registry answers. */
static inline void answer(struct daemon *d, int status)
{
	the->done(d, &d->swaps[0], status);
}

/* ---- a node ---- */

static inline void begin_life(struct fixture *f)
{
	const uint8_t cluster[16] = "cluster";
	struct petal_journal_options options = {
		.dir = f->dir,
		.bytes = PETAL_JOURNAL_BYTES_MIN,
		.node = SELF,
	};
	struct daemon *d = calloc(1, sizeof(*d));

	f->d = d;
	f->barrier = false;
	d->now_ns = petal_clock_now_ns();
	d->config.self = SELF;
	d->config.keep_memory_ns = f->is_alone ? 0 : PETAL_S(20);
	strcpy(d->config.dir, f->dir);
	snprintf(d->inc, sizeof(d->inc), "%032x", ++f->lives);
	snprintf(d->disk, sizeof(d->disk), "%032x", 99);
	assert_ok(daemon_keep_open(d, cluster));
	assert_ok(petal_journal_open(&options, &d->journal));
	assert_ok(daemon_restore(d));
	assert_ok(daemon_keep_find(d));
	assert_ok(petal_promise_open(f->dir, &d->promise));
	daemon_epochs_reconcile(d);
	daemon_check_begin(d);
}

static inline void end_life(struct fixture *f)
{
	struct daemon *d = f->d;

	daemon_keep_close(d);
	petal_journal_close(d->journal);
	d->journal = NULL;
	daemon_epochs_stop(d);
	daemon_restore_drop(d);
	petal_promise_close(&d->promise);
	free(d);
}

static inline int setup(void **state)
{
	struct fixture *f = the = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	begin_life(f);
	/* This node has lived before, but for the tests that say otherwise. */
	petal_promise_settle(&f->d->promise);
	*state = f;
	return 0;
}

static inline int teardown(void **state)
{
	struct fixture *f = *state;
	struct pollfd end = { .fd = dup(f->d->keep.pidfd), .events = POLLIN };

	end_life(f);
	petal_keep_end(f->dir);
	assert_int_equal(poll(&end, 1, 5000), 1);
	close(end.fd);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

/* The registry has a ring of nodes 1, 2 and 3, or another value of it. */
static inline struct petal_ring_config *
say_ring(struct fixture *f, uint64_t id, uint32_t epoch, uint32_t primary)
{
	struct petal_ring_config *config = f->rings;

	while (config->id != 0 && config->id != id)
		config++;
	*config = (struct petal_ring_config){
		.id = id,
		.version = ++f->revision,
		.epoch = epoch,
		.primary = primary,
		.recovering = epoch > 1,
		.level.least = PETAL_LEVEL_MEM2,
		.members = { SELF, 2, 3 },
		.incs = { "", "b", "c" },
		.disks = { "", "e", "f" },
		.data_bytes = DATA_BYTES,
	};
	snprintf(config->name, sizeof(config->name), "ring-%u", (unsigned)id);
	strcpy(config->incs[0], f->d->inc);
	strcpy(config->disks[0], f->d->disk);
	return config;
}

static inline void await_journal(struct daemon *d)
{
	struct pollfd ready = { .fd = petal_journal_fd(d->journal),
				.events = POLLIN };
	struct petal_journal_done done;

	while (petal_journal_poll(d->journal, &done, 1) == 0)
		assert_int_equal(poll(&ready, 1, 5000), 1);
	daemon_rings_journaled(d, &done);
}

/* The others say that they have it all. Nothing is sent: there is no wire. */
static inline void acknowledge(struct daemon_ring *ring)
{
	struct petal_primary *p = &ring->primary;
	struct petal_log_line line = { { p->accepted.pos, p->accepted.pos,
					 0 } };

	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++) {
		petal_log_line_write(&ring->log.acks[i], &line);
		assert_ok(petal_primary_acked(p, i));
		p->members[i].waiting = true;
		p->members[i].wrote_pos = p->accepted.pos;
	}
}

/* And so it is done: all but its journal was told. */
static inline void finish(struct daemon_ring *ring)
{
	struct petal_primary *p = &ring->primary;
	struct petal_record_cursor start;
	bool exact;

	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		petal_primary_join(p, i, &p->accepted, true, true, true, &start,
				   &exact);
	acknowledge(ring);
	assert_ok(petal_primary_step(p, ring->daemon->now_ns));
	assert_int_equal(p->trim_pos, p->accepted.pos);
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What petald proposes to the registry when members of a ring are lost:
 * failover.c, failover/absence.c and recover.c of fabric/replica/, in the world of lone.h, with
 * six nodes of which this is the first, and a registry that only listens.
 */
#include "tests/check.h"

#include "fabric/daemon/storage/promise_file.h"
#include "fabric/replica/epoch/epochs.h"
#include "fabric/replica/failover/failover.h"
#include "fabric/replica/core/former.h"
#include "fabric/replica/failover/absence.h"
#include "fabric/replica/admin/place.h"
#include "fabric/replica/epoch/ports.h"
#include "fabric/replica/epoch/propose.h"
#include "fabric/replica/failover/recover.h"
#include "fabric/replica/admin/replace.h"
#include "fabric/replica/core/cas.h"
#include "fabric/replica/epoch/votes.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "tests/unit/fabric/lone.h"

#define RING 7u
#define NODES 6u
#define OUT_NS PETAL_S(30)

struct fixture {
	char *dir;
	struct replica *d;
	struct daemon_ring *ring;
	struct daemon_ring *older; /* speaks for an heir */
};

/* ---- what the node does to its world ---- */

static struct lone lone;
static struct petal_ring_config proposed; /* epoch 0: nothing was */
static bool inherited;  /* the heir has asked for the memory of its epoch */
static bool has_memory; /* and gets it */

static int cas(struct petal_registry *registry, const char *key,
	       uint64_t expected, const void *value, uint32_t length,
	       uint64_t cookie)
{
	(void)registry, (void)key, (void)cookie;
	if (length > 0)
		assert_ok(petal_ring_config_parse("ring", value, length,
						  expected, &proposed));
	return 0;
}

static bool is_coming(struct replica *d, const struct petal_ring_config *config)
{
	(void)d, (void)config;
	inherited = true;
	return !has_memory;
}

/* The last memory of this node had so many records more than its older log. */
static void say_lacks(struct fixture *f, uint64_t lacks)
{
	f->d->had[0] =
		(struct daemon_had){ RING, 1,
				     f->older->backup.cursor.lsn + lacks };
	f->d->had_count = lacks != PETAL_FAILOVER_UNKNOWN;
}

/* Earlier proposals have failed. */
static void forget_proposals(struct fixture *f)
{
	memset(f->d->swaps, 0, sizeof(f->d->swaps));
	proposed.epoch = 0;
}

/* ---- six nodes, a ring on the first three, the second its primary ---- */

static void set_up(struct fixture *f, uint32_t node, bool up)
{
	f->d->peers[node].up = up;
}

static void open_nodes(struct replica *d)
{
	struct petal_member_node nodes[NODES] = { 0 };
	struct petal_member_options options = { .self = 1 };

	for (uint32_t i = 0; i < NODES; i++) {
		uint32_t node = i + 1;

		nodes[i].node = node;
		snprintf(nodes[i].name, sizeof(nodes[i].name), "n%u", node);
		snprintf(nodes[i].domain, sizeof(nodes[i].domain), "d%u", node);
		snprintf(nodes[i].address, sizeof(nodes[i].address),
			 "10.0.0.%u:7101", node);
		snprintf(d->peers[node].inc, sizeof(d->peers[node].inc), "i%u",
			 node);
		snprintf(d->peers[node].disk, sizeof(d->peers[node].disk),
			 "d%u", node);
		d->peers[node].up = node != 1;
	}
	strcpy(d->inc, "i1");
	strcpy(d->disk, "d1");
	assert_ok(petal_member_init(&d->members, &options, nodes, NODES));
}

static void configure(struct petal_ring_config *config, const struct replica *d)
{
	*config = (struct petal_ring_config){
		.name = "ring",
		.id = RING,
		.version = 1,
		.epoch = 1,
		.primary = 2,
		.level = { .least = PETAL_LEVEL_MEM2 },
		.data_bytes = PETAL_LOG_DATA_BYTES_MIN,
		.queue_count = 1,
	};
	config->queues[0] = (struct petal_queue_geometry){
		.id = 1, .slot_count = 64, .lease_ns = PETAL_S(1), .name = "q"
	};
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		config->members[i] = i + 1;
		strcpy(config->incs[i], d->peers[i + 1].inc);
		strcpy(config->disks[i], d->peers[i + 1].disk);
	}
}

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	f->dir = petal_test_tmpdir();
	f->d = lone_begin(&lone, 1, f->dir);
	f->d->world.registry.cas = cas;
	f->d->world.memory.is_coming = is_coming;
	lone.leader = 1;
	assert_ok(petal_promise_open(f->dir, &f->d->promise));
	f->d->config.member_out_ns = OUT_NS;
	f->d->config.nodes[f->d->config.node_count++].member.node = 1;
	f->d->now_ns = PETAL_S(100);
	open_nodes(f->d);
	f->older = &f->d->rings[1];
	f->older->daemon = f->d;
	f->older->config.id = RING;
	f->older->role = DAEMON_BACKUP;
	f->older->backup.cursor =
		(struct petal_record_cursor){ .epoch = 1, .lsn = 9 };
	f->ring = &f->d->rings[0];
	f->d->slots_end = 2;
	f->ring->used = true;
	f->ring->daemon = f->d;
	f->ring->bell_fd = f->ring->moved_fd = -1;
	f->ring->role = DAEMON_BACKUP;
	f->ring->backup.whole = true;
	f->ring->backup.cursor = f->older->backup.cursor;
	configure(&f->ring->config, f->d);
	petal_failover_open(&f->ring->failover, 0);
	proposed.epoch = 0;
	inherited = false;
	has_memory = false;
	lone.wire_says = 0;
	lone.sent[MESSAGE_CALL] = 0;
	say_lacks(f, 0);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	if (f->ring->log.marks != NULL)
		replica_epochs_stop(f->d);
	petal_promise_close(&f->d->promise);
	petal_test_tmpdir_remove(f->dir);
	free(f);
	return 0;
}

/* The epoch that is proposed after a while; 0: none is. The swap then fails. */
static uint32_t proposed_after(struct fixture *f, uint64_t ns)
{
	forget_proposals(f);
	f->d->now_ns += ns;
	replica_failover_step(f->d);
	f->ring->swapping = false;
	return proposed.epoch;
}

/* ---- tests ---- */

/* Or the next short absence would depose the primary by one member's word. */
static void recover__consent_ends_when_the_primary_is_back(void **state)
{
	struct fixture *f = *state;
	char message[512];

	set_up(f, 2, false);
	set_up(f, 3, false);
	assert_int_equal(proposed_after(f, 0), 0);
	assert_ok(
		replica_recover(f->d, f->ring, true, message, sizeof(message)));
	assert_int_equal(proposed_after(f, 0), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_ONE_DISK);
	set_up(f, 2, true);
	assert_int_equal(proposed_after(f, PETAL_S(1)), 0);
	set_up(f, 2, false);
	assert_int_equal(proposed_after(f, PETAL_S(1)), 0);
	assert_int_equal(proposed_after(f, PETAL_S(1)), 0);
}

static void become_heir_by_consent(struct fixture *f)
{
	f->ring->role = DAEMON_HEIR;
	f->ring->older = f->older;
	f->ring->config.epoch = 2;
	f->ring->config.primary = 1;
	f->ring->config.recovering = true;
	f->ring->config.source = PETAL_RING_CONFIG_ONE_DISK;
}

/* Gives the older slot a log of @bytes, with @kib records of 1 KiB. */
static void fill_older(struct fixture *f, uint64_t bytes, unsigned kib)
{
	const uint32_t extent = 1024;
	struct petal_record_cursor at = { 0 };
	struct daemon_ring *older = f->older;

	older->config = f->ring->config;
	older->config.epoch = 1;
	older->config.data_bytes = bytes;
	lone.wire_says = 0;
	assert_ok(f->d->world.memory.take(older, 0));
	replica_ports_open_backup(older);
	while (at.lsn < kib) {
		struct petal_record_durable *record =
			(void *)petal_log_at(&older->log, at.pos);

		record->record.length = extent - PETAL_RECORD_HEADER_BYTES;
		if (at.epoch == 0)
			record->record.type = PETAL_RECORD_TYPE_EPOCH_START;
		at.epoch = 1;
		record->payload_crc =
			petal_record_payload_crc(record, record->record.length);
		petal_record_stamp(record, &at);
	}
	older->backup.cursor = at;
}

/* The size that an heir with such a log proposes, if new memory meets @err; 0: none. */
static uint64_t size_after(struct fixture *f, uint64_t bytes, unsigned kib,
			   int err)
{
	uint32_t epoch;

	fill_older(f, bytes, kib);
	has_memory = true;
	lone.wire_says = err;
	epoch = proposed_after(f, PETAL_S(10));
	f->d->world.memory.drop(f->older);
	return epoch == 3 ? proposed.data_bytes : 0;
}

static void heir__takes_back_a_size_that_it_cannot_have(void **state)
{
	const uint64_t bytes = 2 * PETAL_LOG_DATA_BYTES_MIN;
	struct fixture *f = *state;

	become_heir_by_consent(f);
	f->ring->config.data_bytes = bytes;
	proposed_after(f, 0);
	assert_int_equal(size_after(f, 2 * bytes, 200, 0), 2 * bytes);
	assert_int_equal(proposed.primary, 1);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_ONE_DISK);
	assert_int_equal(size_after(f, bytes / 2, 1, -ENOMEM), bytes / 2);
	assert_int_equal(f->ring->reshape.lacks, 1);
	assert_int_equal(size_after(f, bytes, 1, -ENOMEM), 0);
	/* A log that fits is no reason to grow. */
	assert_int_equal(size_after(f, 2 * bytes, 1, -ENOMEM), 0);
	assert_int_equal(size_after(f, bytes / 2, 1, -EMFILE), 0);
}

static void spare__needs_a_journal_that_is_large_enough(void **state)
{
	struct fixture *f = *state;

	f->ring->config.data_bytes = UINT64_C(16) << 20;
	for (uint32_t node = 4; node <= NODES; node++)
		f->d->peers[node].journal_kib = 16 << 10;
	assert_int_equal(replica_place_spare(f->d, &f->ring->config, 3), 0);
	f->d->peers[5].journal_kib = 32 << 10;
	assert_int_equal(replica_place_spare(f->d, &f->ring->config, 3), 5);
	/* A member that stays may have a small journal. */
	f->d->peers[2].journal_kib = 16 << 10;
	assert_int_equal(replica_place_spare(f->d, &f->ring->config, 3), 5);
}

static void spare__is_the_node_with_the_fewest_bytes(void **state)
{
	static const uint32_t keepers[] = { 4, 5, 5, 6 };
	struct fixture *f = *state;

	for (unsigned i = 0; i < 4; i++) {
		struct daemon_ring *other = &f->d->rings[f->d->slots_end++];

		other->used = true;
		other->config.members[0] = keepers[i];
		other->config.data_bytes = (keepers[i] == 5 ? 1 : 16) << 20;
	}
	assert_int_equal(replica_place_spare(f->d, &f->ring->config, 3), 5);
}

static void heir__by_consent_lets_a_better_log_go_on(void **state)
{
	struct petal_record_cursor more = { .epoch = 1, .lsn = 10 };
	struct fixture *f = *state;

	become_heir_by_consent(f);
	set_up(f, 3, false);
	for (unsigned i = 0; i < 5; i++)
		assert_int_equal(proposed_after(f, PETAL_MS(20)), 0);
	assert_false(inherited);
	replica_failover_fenced(f->d, 2, RING, 2, true, &more, 0);
	assert_int_equal(proposed_after(f, 0), 3);
	assert_int_equal(proposed.primary, 2);
	assert_false(inherited);
}

/* Its connection ends as it is fenced, so the old primary is away for a moment. */
static void heir__by_consent_hears_whom_it_has_cut_off(void **state)
{
	struct petal_record_cursor more = { .epoch = 1, .lsn = 10 };
	struct fixture *f = *state;

	become_heir_by_consent(f);
	set_up(f, 2, false);
	set_up(f, 3, false);
	for (unsigned i = 0; i < 5; i++)
		assert_int_equal(proposed_after(f, PETAL_MS(20)), 0);
	assert_false(inherited);
	set_up(f, 2, true);
	replica_failover_fenced(f->d, 2, RING, 2, true, &more, 0);
	proposed_after(f, PETAL_FAILOVER_COLD_NS);
	assert_int_equal(proposed.epoch, 3);
	assert_int_equal(proposed.primary, 2);
	assert_false(inherited);
}

static void heir__by_consent_does_not_wait_for_long(void **state)
{
	struct fixture *f = *state;

	become_heir_by_consent(f);
	proposed_after(f, 0);
	proposed_after(f, 0);
	assert_false(inherited);
	proposed_after(f, PETAL_FAILOVER_COLD_NS);
	assert_false(inherited);
	proposed_after(f, PETAL_FAILOVER_HEAR_NS);
	assert_true(inherited);
}

static void heir__by_consent_waits_less_for_who_is_gone(void **state)
{
	struct fixture *f = *state;

	become_heir_by_consent(f);
	set_up(f, 2, false);
	set_up(f, 3, false);
	proposed_after(f, 0);
	proposed_after(f, PETAL_FAILOVER_COLD_NS);
	assert_true(inherited);
}

/* At mem3, with both others gone: the epoch in which this member is alone. */
static void go_on_alone(struct fixture *f)
{
	f->ring->config.level =
		(struct petal_ring_config_level){ .least = PETAL_LEVEL_MEM3,
						  .epoch = 1 };
	set_up(f, 2, false);
	set_up(f, 3, false);
	assert_int_equal(proposed_after(f, 0), 0);
	assert_int_equal(proposed_after(f, OUT_NS), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_SURVIVOR);
	f->ring->config = proposed;
	f->ring->role = DAEMON_PRIMARY;
	memset(&f->ring->primary, 0, sizeof(f->ring->primary));
	f->ring->primary.accepted.pos = 6400;
}

/* The one member that was not there from the beginning. */
static unsigned newcomer(const struct petal_ring_config *config)
{
	unsigned found = PETAL_LOG_MEMBERS;

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (config->members[i] <= 3)
			continue;
		assert_int_equal(found, PETAL_LOG_MEMBERS);
		found = i;
	}
	assert_true(found < PETAL_LOG_MEMBERS);
	return found;
}

static void out_step(struct fixture *f, uint64_t ns)
{
	forget_proposals(f);
	f->d->now_ns += ns;
	replica_out_step(f->d, f->ring);
	f->ring->swapping = false;
}

/* Those who are gone may live behind a partition, with all that there is. */
static void alone__replaces_the_second_when_the_first_is_in(void **state)
{
	struct fixture *f = *state;
	struct petal_primary_member *member;
	unsigned i;

	go_on_alone(f);
	i = newcomer(&f->ring->config);
	member = &f->ring->primary.replication.members[i];
	member->attached = true;
	for (unsigned n = 0; n < 10; n++) {
		member->memory_pos += 64;
		out_step(f, OUT_NS / 2);
		assert_int_equal(proposed.epoch, 0);
		assert_int_equal(f->ring->replace_to, 0);
	}
	member->memory_pos = f->ring->primary.accepted.pos;
	member->voter = true;
	member->whole = true;
	out_step(f, 0);
	assert_int_equal(f->ring->replace_from, f->ring->config.members[3 - i]);
	assert_true(f->ring->replace_to > 3);
}

static void lead_all(struct fixture *f)
{
	f->ring->role = DAEMON_PRIMARY;
	f->ring->config.primary = 1;
	assert_ok(f->d->world.memory.take(f->ring, 0));
	assert_ok(replica_ports_open_primary(f->ring, NULL));
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		f->ring->primary.replication.members[i] =
			(struct petal_primary_member){ .attached = true,
						       .voter = true,
						       .whole = true };
}

/* Its memory makes progress all the time. */
static void out__replaces_a_backup_without_a_disk(void **state)
{
	struct fixture *f = *state;
	struct petal_primary *primary = &f->ring->primary;

	lead_all(f);
	primary->replication.members[2].disk_failed = true;
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(f->ring->replace_to, 0);
		primary->replication.members[1].memory_pos =
			primary->accepted.pos += 64;
		primary->replication.members[2].memory_pos += 64;
		out_step(f, OUT_NS / 2);
	}
	assert_int_equal(f->ring->replace_from, 3);
	assert_true(f->ring->replace_to > 3);
}

static void out__hands_over_only_to_backups_with_disks(void **state)
{
	struct fixture *f = *state;

	lead_all(f);
	f->d->peers[2].known = true;
	f->ring->primary.replication.journal_frozen = f->d->hang.is_hung = true;
	out_step(f, 0);
	assert_int_equal(f->ring->reshape.heir, 0);
	f->ring->primary.replication.members[2].disk_failed = true;
	out_step(f, OUT_NS);
	out_step(f, OUT_NS);
	assert_int_equal(f->ring->reshape.heir, 0);
	assert_int_equal(f->ring->replace_to, 0);
	f->ring->primary.replication.members[2].disk_failed = false;
	out_step(f, 0);
	/* The registry and both disks answer the probe. */
	replica_swaps_applied(f->d, 0, f->ring->reshape.cookie, 0, 0, 0);
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		f->ring->primary.replication.members[i].disk_pos =
			f->ring->reshape.probe_pos;
	out_step(f, 0);
	assert_int_equal(f->ring->reshape.heir, 2);
}

static void alone__a_newcomer_that_is_gone_leaves_first(void **state)
{
	struct fixture *f = *state;
	uint32_t first;
	unsigned i;

	go_on_alone(f);
	i = newcomer(&f->ring->config);
	first = f->ring->config.members[i];
	out_step(f, 0);
	assert_int_equal(proposed.epoch, 0);
	set_up(f, first, false);
	out_step(f, PETAL_S(1));
	assert_int_equal(proposed.epoch, 3);
	assert_int_equal(newcomer(&proposed), i);
	assert_int_not_equal(proposed.members[i], first);
}

/* The primary, node 2, was killed, and is there again with its disk alone. */
static void restart_primary(struct fixture *f)
{
	strcpy(f->d->peers[2].inc, "again");
}

static uint32_t proposed_while_heard(struct fixture *f, uint32_t node,
				     uint64_t ns)
{
	const struct petal_record_cursor less = { .epoch = 1, .lsn = 3 };

	for (uint64_t past_ns = 0; past_ns < ns; past_ns += PETAL_MS(100)) {
		replica_failover_suspected(f->d, node, RING, 1, true, &less, 0);
		if (proposed_after(f, PETAL_MS(100)) > 0)
			break;
	}
	return proposed.epoch;
}

/* Node 3 is cut off, and may have what neither a slow disk has nor we. */
static void member__with_the_last_memory_waits_for_the_third(void **state)
{
	struct fixture *f = *state;

	restart_primary(f);
	set_up(f, 3, false);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(60)), 0);
	set_up(f, 3, true);
	assert_int_equal(proposed_while_heard(f, 3, PETAL_S(1)), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_MEMORY);
	assert_int_equal(proposed.loss.epoch, 0);
}

/* The operator is told which node the ring waits for, and may decide. */
static void recover__names_the_member_that_may_have_more(void **state)
{
	struct fixture *f = *state;
	char message[512];

	assert_int_equal(replica_recover_awaited(f->ring), 0);
	restart_primary(f);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_MS(100)), 0);
	assert_int_equal(replica_recover_awaited(f->ring), 0);
	set_up(f, 3, false);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(3)), 0);
	assert_int_equal(replica_recover_awaited(f->ring), 3);
	assert_int_equal(replica_recover(f->d, f->ring, false, message,
					 sizeof(message)),
			 -PETAL_EDATALOSS);
	assert_non_null(strstr(message, "the ring waits for node 3"));
	assert_ok(
		replica_recover(f->d, f->ring, true, message, sizeof(message)));
	assert_int_equal(proposed_after(f, 0), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_ONE_DISK);
}

/* All were away, and node 3 is gone. The member that is asked has the shorter log, or none. */
static void recover__goes_on_with_the_best_log_that_is_here(void **state)
{
	static const struct {
		bool counts; /* of the other member, which may be late */
		uint64_t theirs, lacks;
		const char *our_disk;
		uint32_t heir;
		const char *words;
	} cases[] = {
		{ true, 21, 0, "d1", 2,
		  "log of node 2, up to lsn 21 (nothing acknowledged is lost)" },
		{ true, 21, 4, "d1", 2, "(at most 4 records are lost)" },
		{ false, 21, PETAL_FAILOVER_UNKNOWN, "d1", 2,
		  "up to lsn 21 (nobody knows how many records are lost)" },
		{ true, 8, 3, "d1", 1,
		  "log of node 1, up to lsn 9 (at most 2 records are lost)" },
		{ true, 8, 0, "other", 2, "log of node 2, up to lsn 8" },
	};
	struct fixture *f = *state;
	char message[512];

	strcpy(f->d->inc, "new");
	assert_int_equal(proposed_after(f, 0), 0);
	restart_primary(f);
	set_up(f, 3, false);
	say_lacks(f, 0);
	assert_int_equal(replica_recover(f->d, f->ring, false, message,
					 sizeof(message)),
			 -EAGAIN);
	assert_non_null(strstr(message, "node 2 is up, and has not yet said"));
	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct petal_record_cursor end = { .epoch = 1,
						   .lsn = cases[i].theirs };

		strcpy(f->d->disk, cases[i].our_disk);
		replica_failover_suspected(f->d, 2, RING, 1, cases[i].counts,
					   &end, cases[i].lacks);
		assert_int_equal(proposed_after(f, PETAL_MS(20)), 0);
		for (int accept = 0; accept < 2; accept++) {
			assert_int_equal(replica_recover(f->d, f->ring, accept,
							 message,
							 sizeof(message)),
					 accept ? 0 : -PETAL_EDATALOSS);
			if (strstr(message, cases[i].words) == NULL)
				fail_msg("%u: %s", i, message);
		}
		assert_int_equal(proposed_after(f, 0), 2);
		assert_int_equal(proposed.primary, cases[i].heir);
		assert_int_equal(proposed.source, PETAL_RING_CONFIG_ONE_DISK);
		f->ring->accept_loss = false;
	}
}

/* The consent is for the member that is the heir and waits. */
static void recover__reaches_an_heir_that_waits(void **state)
{
	struct fixture *f = *state;
	char message[512];

	f->ring->config.epoch = 2;
	f->ring->config.recovering = true;
	set_up(f, 3, false);
	strcpy(f->ring->config.incs[0], "lost");
	strcpy(f->ring->config.disks[0], "lost");
	assert_int_equal(proposed_after(f, PETAL_S(3)), 0);
	assert_ok(
		replica_recover(f->d, f->ring, true, message, sizeof(message)));
	assert_non_null(strstr(message, "node 2"));
	assert_int_equal(proposed_after(f, 0), 3);
	assert_int_equal(proposed.primary, 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_ONE_DISK);
}

static void member__that_has_all_needs_no_third(void **state)
{
	struct fixture *f = *state;

	f->ring->config.level =
		(struct petal_ring_config_level){ .least = PETAL_LEVEL_MEM3,
						  .epoch = 1 };
	restart_primary(f);
	set_up(f, 3, false);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(1)), 0);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(3)), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_MEMORY);
	assert_int_equal(proposed.loss.epoch, 0);
}

/* Nothing was acknowledged that is not on one of any two disks. */
static void member__with_disks_enough_needs_no_third(void **state)
{
	struct fixture *f = *state;

	f->ring->config.level.least = PETAL_LEVEL_DISK2;
	restart_primary(f);
	set_up(f, 3, false);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(1)), 0);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(3)), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_DISKS);
}

/* We were away, came back without our memory, and then the others went, too. */
static void member__outlived_by_memory_waits_for_the_third(void **state)
{
	struct fixture *f = *state;

	strcpy(f->d->inc, "new");
	assert_int_equal(proposed_after(f, 0), 0);
	restart_primary(f);
	set_up(f, 3, false);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(60)), 0);
}

/* And after a power cut everywhere two disks do. */
static void member__without_any_memory_goes_on_with_two_disks(void **state)
{
	struct fixture *f = *state;

	strcpy(f->d->inc, "new");
	restart_primary(f);
	set_up(f, 3, false);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(1)), 0);
	assert_int_equal(proposed_while_heard(f, 2, PETAL_S(3)), 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_DISKS);
}

/* A record that counts was in two memories, and the longer one may have been ours. */
static void heir__tells_how_much_its_two_disks_may_lack(void **state)
{
	static const struct {
		uint64_t ours, theirs, most;
	} cases[] = {
		{ 0, 0, 0 },
		{ 0, 3, 3 },
		{ 5, 3, 5 },
		{ 0, PETAL_FAILOVER_UNKNOWN, PETAL_FAILOVER_UNKNOWN },
		{ PETAL_FAILOVER_UNKNOWN, 0, PETAL_FAILOVER_UNKNOWN },
	};
	struct fixture *f = *state;
	struct petal_ring_config config;

	for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		f->ring->role = DAEMON_HEIR;
		f->ring->older = f->older;
		f->ring->config.epoch = 2;
		f->ring->config.primary = 1;
		f->ring->config.recovering = true;
		f->ring->config.source = PETAL_RING_CONFIG_DISKS;
		f->ring->failover.fencing = 0;
		f->ring->config.loss.epoch = 0;
		say_lacks(f, cases[i].ours);
		inherited = false;
		proposed_after(f, PETAL_MS(100));
		replica_failover_fenced(f->d, 2, RING, 2, true,
					&f->older->backup.cursor,
					cases[i].theirs);
		/* The third member does not answer. */
		proposed_after(f, PETAL_FAILOVER_COLD_NS);
		assert_true(inherited);
		config = f->ring->config;
		replica_propose_settle(f->ring, &config);
		assert_int_equal(config.loss.epoch, cases[i].most == 0 ? 0 : 2);
		assert_int_equal(config.loss.most,
				 cases[i].most == PETAL_FAILOVER_UNKNOWN
					 ? 0
					 : cases[i].most);
	}
}

/* The primary stays: it has the log, or gets what it lacks of the others. */
static void damage__is_mended_by_an_epoch_of_the_same_primary(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(proposed_after(f, 0), 0);
	f->ring->damaged = true;
	assert_int_equal(proposed_after(f, 0), 2);
	assert_int_equal(proposed.primary, 2);
	assert_int_equal(proposed.source, PETAL_RING_CONFIG_MEMORY);
	f->ring->config.recovering = true;
	assert_int_equal(proposed_after(f, 0), 0);
}

/* Cut off by it, and before we know that there is a new one. */
static void suspicion__by_the_old_primary_is_none_of_the_new_one(void **state)
{
	struct fixture *f = *state;

	replica_failover_suspected(f->d, 2, RING, 2, true,
				   &f->older->backup.cursor, 0);
	f->ring->config.epoch = 2;
	f->ring->config.primary = 3;
	assert_false(replica_votes_misses_primary(f->d, f->ring));
	replica_failover_suspected(f->d, 3, RING, 2, true,
				   &f->older->backup.cursor, 0);
	assert_true(replica_votes_misses_primary(f->d, f->ring));
}

/* Node 2 is a member of the epoch that this node recovers from @source. */
static void become_heir(struct fixture *f, enum petal_ring_config_source source)
{
	f->ring->role = DAEMON_HEIR;
	f->ring->older = f->older;
	f->ring->config.epoch = 2;
	f->ring->config.primary = 1;
	f->ring->config.recovering = true;
	f->ring->config.source = source;
	assert_int_equal(proposed_after(f, 0), 0);
}

/* An epoch that begins from the memory of two members lacks nothing. */
static void heir__from_memory_says_that_all_is_there(void **state)
{
	struct fixture *f = *state;

	say_lacks(f, PETAL_FAILOVER_UNKNOWN);
	become_heir(f, PETAL_RING_CONFIG_MEMORY);
	replica_failover_fenced(f->d, 2, RING, 2, true,
				&f->older->backup.cursor,
				PETAL_FAILOVER_UNKNOWN);
	assert_int_equal(proposed_after(f, 0), 0);
	assert_true(inherited);
	assert_true(f->ring->has_all);
}

static int put_says;

static int put(void *self, const void *block, size_t length, int64_t offset,
	       bool is_patient)
{
	(void)self, (void)block, (void)length, (void)offset, (void)is_patient;
	return put_says;
}

/* Both other members have promised before this node's disk has, and their logs end at @lsn. */
static void become_slow_heir(struct fixture *f, uint64_t lsn)
{
	const struct petal_record_cursor end = { .epoch = 1, .lsn = lsn };

	f->d->promise.put = put;
	put_says = -EAGAIN;
	become_heir(f, PETAL_RING_CONFIG_MEMORY);
	replica_failover_fenced(f->d, 2, RING, 2, true, &end, 0);
	replica_failover_fenced(f->d, 3, RING, 2, true, &end, 0);
}

/* The next heir could be slow, too, and each epoch ends the connections to the last one. */
static void heir__with_a_slow_disk_keeps_its_epoch(void **state)
{
	struct fixture *f = *state;

	become_slow_heir(f, 9);
	assert_int_equal(proposed_after(f, PETAL_MS(150)), 0);
	assert_false(inherited);
	put_says = 0;
	assert_int_equal(proposed_after(f, 0), 0);
	assert_int_equal(proposed_after(f, 0), 0);
	assert_true(inherited);
}

static void heir__does_not_wait_for_a_disk_that_does_not_work(void **state)
{
	struct fixture *f = *state;

	become_slow_heir(f, 9);
	f->d->hang.is_hung = true;
	assert_int_equal(proposed_after(f, 0), 3);
	f->d->hang.is_hung = false;
	f->d->promise.failed = -PETAL_EDISK;
	assert_int_equal(proposed_after(f, 0), 3);
	f->d->promise.failed = 0;
	assert_int_equal(proposed_after(f, 0), 0);
	assert_int_equal(proposed_after(f, PETAL_S(1)), 3);
	assert_int_equal(proposed.primary, 2);
}

static void heir__with_a_shorter_log_does_not_wait_for_its_disk(void **state)
{
	become_slow_heir(*state, 10);
	assert_int_equal(proposed_after(*state, 0), 3);
}

/* Two disks are enough, but a third member may know that nothing is lost. */
static void heir__hears_all_members_before_it_tells_of_a_loss(void **state)
{
	struct fixture *f = *state;
	const struct petal_record_cursor *end = &f->older->backup.cursor;

	say_lacks(f, 0);
	become_heir(f, PETAL_RING_CONFIG_DISKS);
	replica_failover_fenced(f->d, 2, RING, 2, true, end,
				PETAL_FAILOVER_UNKNOWN);
	proposed_after(f, PETAL_MS(20));
	assert_false(inherited);
	replica_failover_fenced(f->d, 3, RING, 2, true, end, 0);
	proposed_after(f, 0);
	assert_true(inherited);
	assert_int_equal(f->ring->lost, 0);
}

static void heir__does_not_wait_for_long_to_tell_of_a_loss(void **state)
{
	struct fixture *f = *state;

	say_lacks(f, 0);
	become_heir(f, PETAL_RING_CONFIG_DISKS);
	replica_failover_fenced(f->d, 2, RING, 2, true,
				&f->older->backup.cursor,
				PETAL_FAILOVER_UNKNOWN);
	proposed_after(f, PETAL_FAILOVER_COLD_NS);
	assert_true(inherited);
	assert_int_equal(f->ring->lost, PETAL_FAILOVER_UNKNOWN);
	assert_false(f->ring->has_all);
}

/* Their registries may be behind when they end. */
static void
primary__tells_the_members_at_once_that_the_epoch_is_open(void **state)
{
	struct fixture *f = *state;

	f->ring->role = DAEMON_PRIMARY;
	memset(&f->ring->primary, 0, sizeof(f->ring->primary));
	f->ring->config.epoch = 2;
	f->ring->config.recovering = true;
	f->ring->swapping = true;
	for (unsigned i = 1; i < PETAL_LOG_MEMBERS; i++)
		f->ring->primary.replication.members[i].attached = true;
	replica_failover_step(f->d);
	assert_int_equal(lone.sent[MESSAGE_CALL], 0);
	f->ring->config.recovering = false;
	for (unsigned i = 0; i < 3; i++) {
		f->d->now_ns += PETAL_S(1);
		replica_failover_step(f->d);
		assert_int_equal(lone.sent[MESSAGE_CALL], 2);
	}
}

/* The epoch cannot open before, because a disk without a name counts for no level. */
static void primary__names_a_disk_that_its_epoch_needs(void **state)
{
	struct fixture *f = *state;

	f->ring->config.epoch = 2;
	f->ring->config.recovering = true;
	lead_all(f);
	f->ring->primary.start_pos = f->ring->primary.replication.disk_pos = 64;
	strcpy(f->ring->config.disks[1], "old");
	assert_int_equal(proposed_after(f, 0), 0);
	f->ring->config.level.least = PETAL_LEVEL_DISK2;
	assert_int_equal(proposed_after(f, 0), 2);
	assert_true(proposed.recovering);
	assert_string_equal(proposed.disks[1], "d2");
}

/* Its own answer would never count, so the ring would wait for it for ever. */
static void member__that_has_halted_is_no_heir(void **state)
{
	const struct petal_record_cursor less = { .epoch = 1, .lsn = 3 };
	struct fixture *f = *state;
	struct message_epoch told;

	f->older->role = DAEMON_PRIMARY;
	memset(&f->older->primary, 0, sizeof(f->older->primary));
	f->older->primary.accepted = f->ring->backup.cursor;
	f->older->primary.halted = true;
	f->ring->older = f->older;
	f->ring->backup.whole = false;
	set_up(f, 2, false);
	replica_failover_suspected(f->d, 3, RING, 1, true, &less, 0);
	assert_int_equal(replica_recover_chosen(f->ring), 2);
	assert_int_equal(proposed_while_heard(f, 3, PETAL_S(3)), 0);
	memcpy(&told, lone.message, sizeof(told));
	assert_int_equal(told.head.type, MESSAGE_SUSPECT);
	assert_int_equal(told.counts, 0);
	assert_int_equal(told.end.lsn, 0);
}

/* ---- node 4 takes the place of node 3 ---- */

static void replace_third(struct fixture *f)
{
	replica_former_replace(f->d, &f->ring->config, 2, 4);
	f->ring->config.epoch = 2;
}

static void assert_third(uint32_t node, const char *inc, const char *disk)
{
	assert_int_equal(proposed.members[2], node);
	assert_string_equal(proposed.incs[2], inc);
	assert_string_equal(proposed.disks[2], disk);
}

/* The epoch that is proposed when the primary has been away for long. */
static uint32_t proposed_without_primary(struct fixture *f)
{
	set_up(f, 2, false);
	assert_int_equal(proposed_after(f, 0), 0);
	return proposed_after(f, PETAL_S(5));
}

static void former__comes_back_only_without_a_primary(void **state)
{
	struct fixture *f = *state;

	replace_third(f);
	assert_int_equal(proposed_after(f, PETAL_S(100)), 0);
	assert_int_equal(proposed_without_primary(f), 3);
	assert_third(3, "i3", "d3");
	assert_true(proposed.recovering);
}

static void former__speaks_by_its_disk_after_a_restart(void **state)
{
	struct fixture *f = *state;

	replace_third(f);
	strcpy(f->d->peers[3].inc, "new");
	assert_int_equal(proposed_without_primary(f), 3);
	assert_third(3, "lost", "d3");
}

static void former__stays_out_if_away_or_empty(void **state)
{
	struct fixture *f = *state;

	replace_third(f);
	set_up(f, 3, false);
	assert_int_equal(proposed_without_primary(f), 0);
	set_up(f, 3, true);
	strcpy(f->d->peers[3].inc, "new");
	strcpy(f->d->peers[3].disk, "new");
	assert_int_equal(proposed_after(f, PETAL_S(5)), 0);
}

/* Records may be at mem2 by the new member, so the old memory must not vote. */
static void former__never_stands_in_for_memory_that_counted(void **state)
{
	struct fixture *f = *state;

	replace_third(f);
	strcpy(f->ring->config.incs[2], "i4");
	assert_int_equal(proposed_without_primary(f), 0);
	set_up(f, 4, false);
	assert_int_equal(proposed_after(f, PETAL_S(5)), 0);
	set_up(f, 4, true);
	strcpy(f->d->peers[4].inc, "new");
	assert_int_equal(proposed_after(f, PETAL_S(5)), 3);
	assert_third(3, "lost", "d3");
}

static void former__outlasts_a_new_member_that_is_replaced(void **state)
{
	struct fixture *f = *state;

	replace_third(f);
	replica_former_replace(f->d, &f->ring->config, 2, 5);
	assert_int_equal(replica_former_of(&f->ring->config, 2), 3);
	assert_int_equal(proposed_without_primary(f), 3);
	assert_third(3, "i3", "d3");
}

static void former__is_none_once_it_has_another_place(void **state)
{
	struct fixture *f = *state;

	replace_third(f);
	replica_former_replace(f->d, &f->ring->config, 1, 3);
	assert_int_equal(replica_former_find(&f->ring->config, 3), -ENOENT);
	assert_int_equal(replica_former_find(&f->ring->config, 2), 1);
}

static void former__takes_over_the_degraded_place(void **state)
{
	struct fixture *f = *state;

	petal_ring_config_promise(&f->ring->config, 3);
	replace_third(f);
	assert_int_equal(f->ring->config.degraded.node, 4);
	assert_int_equal(proposed_without_primary(f), 3);
	assert_int_equal(proposed.degraded.node, 3);
}

static void recover__brings_the_former_member_back_first(void **state)
{
	struct fixture *f = *state;
	char message[512];

	replace_third(f);
	set_up(f, 2, false);
	assert_int_equal(replica_recover(f->d, f->ring, true, message,
					 sizeof(message)),
			 -EINPROGRESS);
	assert_third(3, "i3", "d3");
	assert_false(f->ring->accept_loss);
}

/* Its own network may be the cause, so it never comes back by itself. */
static void recover__at_a_former_member_needs_consent(void **state)
{
	struct fixture *f = *state;
	char message[512];

	replica_former_replace(f->d, &f->ring->config, 0, 4);
	f->ring->role = DAEMON_NOT_MEMBER;
	f->ring->retains = true;
	f->ring->older = f->older;
	for (uint32_t node = 2; node <= 4; node++)
		set_up(f, node, false);
	assert_int_equal(proposed_after(f, OUT_NS), 0);
	assert_int_equal(replica_recover(f->d, f->ring, false, message,
					 sizeof(message)),
			 -PETAL_EDATALOSS);
	assert_int_equal(proposed.epoch, 0);
	assert_int_equal(replica_recover(f->d, f->ring, true, message,
					 sizeof(message)),
			 -EINPROGRESS);
	assert_int_equal(proposed.members[0], 1);
	assert_string_equal(proposed.disks[0], "d1");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
		TEST(former__comes_back_only_without_a_primary),
		TEST(former__speaks_by_its_disk_after_a_restart),
		TEST(former__stays_out_if_away_or_empty),
		TEST(former__never_stands_in_for_memory_that_counted),
		TEST(former__outlasts_a_new_member_that_is_replaced),
		TEST(former__is_none_once_it_has_another_place),
		TEST(former__takes_over_the_degraded_place),
		TEST(recover__brings_the_former_member_back_first),
		TEST(recover__at_a_former_member_needs_consent),
		TEST(heir__takes_back_a_size_that_it_cannot_have),
		TEST(spare__needs_a_journal_that_is_large_enough),
		TEST(spare__is_the_node_with_the_fewest_bytes),
		TEST(recover__consent_ends_when_the_primary_is_back),
		TEST(heir__by_consent_lets_a_better_log_go_on),
		TEST(heir__by_consent_does_not_wait_for_long),
		TEST(heir__by_consent_hears_whom_it_has_cut_off),
		TEST(heir__by_consent_waits_less_for_who_is_gone),
		TEST(alone__replaces_the_second_when_the_first_is_in),
		TEST(alone__a_newcomer_that_is_gone_leaves_first),
		TEST(out__replaces_a_backup_without_a_disk),
		TEST(out__hands_over_only_to_backups_with_disks),
		TEST(member__with_the_last_memory_waits_for_the_third),
		TEST(recover__names_the_member_that_may_have_more),
		TEST(recover__goes_on_with_the_best_log_that_is_here),
		TEST(recover__reaches_an_heir_that_waits),
		TEST(member__that_has_all_needs_no_third),
		TEST(member__with_disks_enough_needs_no_third),
		TEST(member__outlived_by_memory_waits_for_the_third),
		TEST(member__without_any_memory_goes_on_with_two_disks),
		TEST(heir__tells_how_much_its_two_disks_may_lack),
		TEST(damage__is_mended_by_an_epoch_of_the_same_primary),
		TEST(suspicion__by_the_old_primary_is_none_of_the_new_one),
		TEST(heir__with_a_slow_disk_keeps_its_epoch),
		TEST(heir__does_not_wait_for_a_disk_that_does_not_work),
		TEST(heir__with_a_shorter_log_does_not_wait_for_its_disk),
		TEST(primary__names_a_disk_that_its_epoch_needs),
		TEST(member__that_has_halted_is_no_heir),
		TEST(heir__from_memory_says_that_all_is_there),
		TEST(heir__hears_all_members_before_it_tells_of_a_loss),
		TEST(heir__does_not_wait_for_long_to_tell_of_a_loss),
		TEST(primary__tells_the_members_at_once_that_the_epoch_is_open),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

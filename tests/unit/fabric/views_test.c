/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node tells of the members of a ring that another node leads: fabric/replica/core/views.c as it
 * is. Node 2 leads, this is node 1, and the wire only counts.
 */
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

#include "fabric/replica/core/views.h"
#include "tests/unit/fabric/lone.h"

#define RING 7u
#define EPOCH 3u
#define ASKED_NS 1000u

static struct lone lone;

/* The first view in the last message. */
static struct daemon_views last_sent(void)
{
	struct daemon_views views;

	memcpy(&views, lone.message + sizeof(struct message_members),
	       sizeof(views));
	return views;
}

static int setup(void **state)
{
	struct replica *d = lone_begin(&lone, 1, NULL);
	struct daemon_ring *ring = &d->rings[0];

	d->now_ns = ASKED_NS;
	d->slots_end = 1;
	d->config.node_count = 3;
	ring->used = true;
	ring->role = DAEMON_BACKUP;
	ring->config.id = RING;
	ring->config.epoch = EPOCH;
	ring->config.primary = 2;
	strcpy(d->inc, "inc-1");
	for (unsigned i = 0; i < 3; i++) {
		struct daemon_peer *peer = &d->peers[i + 1];

		d->config.nodes[i].member.node = i + 1;
		ring->config.members[i] = i + 1;
		snprintf(ring->config.incs[i], sizeof(ring->config.incs[i]),
			 "inc-%u", i + 1);
		strcpy(peer->inc, ring->config.incs[i]);
		peer->up = i > 0;
	}
	lone.sent[MESSAGE_MEMBERS] = 0;
	*state = d;
	return 0;
}

static enum daemon_view told(const struct replica *d, unsigned member)
{
	return replica_views_told(d, &d->rings[0], member, ASKED_NS);
}

static struct daemon_views answer(void)
{
	return (struct daemon_views){
		.ring = RING,
		.epoch = EPOCH,
		.of = { DAEMON_VIEW_IN, DAEMON_VIEW_IN,
			DAEMON_VIEW_CATCHING_UP },
	};
}

static void ask__only_the_primary_is_waited_for(void **state)
{
	struct daemon_views views = answer();
	struct replica *d = *state;

	replica_views_ask(d);
	replica_views_ask(d);
	assert_int_equal(lone.sent[MESSAGE_MEMBERS], 1);
	assert_false(replica_views_are_told(d, ASKED_NS));
	assert_int_equal(told(d, 2), DAEMON_VIEW_UNKNOWN);
	replica_views_heard(d, 2, ASKED_NS, &views, 1);
	assert_true(replica_views_are_told(d, ASKED_NS));
	assert_int_equal(told(d, 0), DAEMON_VIEW_IN);
	assert_int_equal(told(d, 2), DAEMON_VIEW_CATCHING_UP);
}

static void ask__a_primary_that_is_gone_is_not_waited_for(void **state)
{
	struct replica *d = *state;

	replica_views_ask(d);
	d->peers[2].up = false;
	assert_true(replica_views_are_told(d, ASKED_NS));
	assert_int_equal(told(d, 2), DAEMON_VIEW_UNKNOWN);
}

static void told__an_earlier_answer_says_nothing(void **state)
{
	struct daemon_views views = answer();
	struct replica *d = *state;

	replica_views_heard(d, 2, ASKED_NS - 1, &views, 1);
	assert_int_equal(told(d, 0), DAEMON_VIEW_UNKNOWN);
}

static void heard__of_another_epoch_ring_or_node_says_nothing(void **state)
{
	struct daemon_views views = answer();
	struct replica *d = *state;

	views.epoch++;
	replica_views_heard(d, 2, ASKED_NS, &views, 1);
	assert_int_equal(told(d, 0), DAEMON_VIEW_UNKNOWN);
	views.epoch--;
	views.ring++;
	replica_views_heard(d, 2, ASKED_NS, &views, 1);
	assert_int_equal(told(d, 0), DAEMON_VIEW_UNKNOWN);
	views.ring--;
	replica_views_heard(d, 3, ASKED_NS, &views, 1);
	assert_int_equal(told(d, 0), DAEMON_VIEW_UNKNOWN);
}

static void asked__a_primary_tells_how_it_sees_each_member(void **state)
{
	struct replica *d = *state;
	struct daemon_ring *ring = &d->rings[0];

	ring->role = DAEMON_PRIMARY;
	ring->config.primary = 1;
	ring->primary.replication.members[1] = (struct petal_primary_member){
		.attached = true, .voter = true, .whole = true
	};
	ring->primary.replication.members[2] =
		(struct petal_primary_member){ .attached = true,
					       .whole = true };
	replica_views_asked(d, 3, ASKED_NS);
	assert_int_equal(last_sent().ring, RING);
	assert_int_equal(last_sent().of[0], DAEMON_VIEW_IN);
	assert_int_equal(last_sent().of[1], DAEMON_VIEW_IN);
	assert_int_equal(last_sent().of[2], DAEMON_VIEW_CATCHING_UP);
	ring->primary.replication.members[1].attached = false;
	replica_views_asked(d, 3, ASKED_NS);
	assert_int_equal(last_sent().of[1], DAEMON_VIEW_AWAY);
}

/* This node leads, and all three members have joined at position 4096. */
static struct daemon_ring *lead(struct replica *d)
{
	struct daemon_ring *ring = &d->rings[0];

	ring->role = DAEMON_PRIMARY;
	ring->config.primary = 1;
	ring->primary.start_pos = ring->primary.replication.disk_pos = 4096;
	for (unsigned i = 1; i < 3; i++)
		ring->primary.replication.members[i] =
			(struct petal_primary_member){ .attached = true,
						       .voter = true,
						       .whole = true,
						       .joined_pos = 4096,
						       .disk_pos = 4096 };
	return ring;
}

static void assert_seen(const struct replica *d, unsigned i,
			enum daemon_view view, enum daemon_view_disk disk)
{
	assert_int_equal(replica_views_see(d, &d->rings[0], i), view);
	assert_int_equal(replica_views_see_disk(d, &d->rings[0], i), disk);
}

static void see__a_member_is_in_only_with_its_disk(void **state)
{
	struct replica *d = *state;
	struct daemon_ring *ring = lead(d);

	ring->primary.replication.disk_pos = 1024;
	ring->primary.replication.members[1].disk_pos = 4032;
	strcpy(d->peers[3].disk, "not named");
	for (unsigned i = 0; i < 3; i++)
		assert_seen(d, i, DAEMON_VIEW_CATCHING_UP,
			    DAEMON_VIEW_DISK_CATCHING_UP);
	assert_int_equal(replica_views_unwritten(ring, 0), 3072);
	assert_int_equal(replica_views_unwritten(ring, 1), 64);
}

static void see__disks_that_lag_under_load_are_in(void **state)
{
	struct replica *d = *state;

	lead(d)->primary.accepted.pos = 1 << 20;
	for (unsigned i = 0; i < 3; i++)
		assert_seen(d, i, DAEMON_VIEW_IN, DAEMON_VIEW_DISK_IN);
}

static void told__has_the_disk_of_each_member(void **state)
{
	struct replica *d = *state;
	struct daemon_ring *ring = lead(d);
	struct daemon_views views;

	ring->primary.replication.journal_frozen = true;
	ring->primary.replication.members[2].disk_pos = 0;
	replica_views_asked(d, 3, ASKED_NS);
	views = last_sent();
	ring->role = DAEMON_BACKUP;
	ring->config.primary = 2;
	replica_views_heard(d, 2, ASKED_NS, &views, 1);
	assert_int_equal(replica_views_told_disk(d, ring, 0, ASKED_NS),
			 DAEMON_VIEW_DISK_FAILED);
	assert_int_equal(replica_views_told_disk(d, ring, 1, ASKED_NS),
			 DAEMON_VIEW_DISK_IN);
	assert_int_equal(replica_views_told_disk(d, ring, 2, ASKED_NS),
			 DAEMON_VIEW_DISK_CATCHING_UP);
	assert_int_equal(replica_views_told_disk(d, ring, 1, ASKED_NS + 1),
			 DAEMON_VIEW_DISK_UNKNOWN);
}

#define TEST(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(ask__only_the_primary_is_waited_for),
		TEST(ask__a_primary_that_is_gone_is_not_waited_for),
		TEST(told__an_earlier_answer_says_nothing),
		TEST(heard__of_another_epoch_ring_or_node_says_nothing),
		TEST(asked__a_primary_tells_how_it_sees_each_member),
		TEST(see__a_member_is_in_only_with_its_disk),
		TEST(see__disks_that_lag_under_load_are_in),
		TEST(told__has_the_disk_of_each_member),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

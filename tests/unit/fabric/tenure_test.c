/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Until when a primary hands out messages: before any other member misses it, by the real
 * membership of both, over a network that delays and cuts. With real petalds:
 * system/parted.sh.
 *
 * Harder: PETAL_TEST_SEEDS=100000 (default 2000).
 */
#include <sys/socket.h>

#include "fabric/protocol/replication/leader_lease.h"
#include "fabric/ring.h"
#include "tests/unit/fabric/primary.h"
#include "topology/member.h"

#define SILENCE_NS PETAL_MS(100) /* by the defaults of petald.conf(5) */
#define BEATS_MAX 64u

/* The primary is node 1; node 2 dials, and is the other member. */
struct side {
	struct petal_member member;
	struct petal_tenure tenure;
	/* Under way to it, in their order, as on a connection. */
	struct petal_tenure_beat beats[BEATS_MAX];
	uint64_t at_ns[BEATS_MAX];
	unsigned sent, got;
	uint64_t deaf_ns; /* nothing that is sent to it from then on arrives */
	bool misses;      /* the other one */
};

struct pair {
	struct side sides[2];
	uint64_t now_ns;
	uint64_t random;
};

static uint64_t draw(struct pair *p, uint64_t below)
{
	p->random = p->random * UINT64_C(6364136223846793005) +
		    UINT64_C(1442695040888963407);
	return (p->random >> 33) % below;
}

static void send_beat(struct pair *p, unsigned from)
{
	struct side *to = &p->sides[!from];
	uint64_t at_ns = p->now_ns + PETAL_US(draw(p, 15000));
	unsigned last = (to->sent + BEATS_MAX - 1) % BEATS_MAX;

	if (p->now_ns >= to->deaf_ns)
		return;
	assert_true(to->sent - to->got < BEATS_MAX);
	if (to->sent > to->got && at_ns < to->at_ns[last])
		at_ns = to->at_ns[last];
	to->beats[to->sent % BEATS_MAX] = (struct petal_tenure_beat){
		p->now_ns,
		p->sides[from].tenure.theirs_ns,
	};
	to->at_ns[to->sent++ % BEATS_MAX] = at_ns;
}

static void step(struct pair *p, unsigned self,
		 enum petal_member_event_type type)
{
	const struct petal_member_event event = { type, 2 - self, 0 };
	struct petal_member_actions actions;

	petal_member_step(&p->sides[self].member, p->now_ns, &event, &actions);
	for (uint32_t i = 0; i < actions.count; i++) {
		if (actions.at[i].type == PETAL_MEMBER_PING)
			send_beat(p, self);
		p->sides[self].misses |= actions.at[i].type ==
					 PETAL_MEMBER_DOWN;
	}
}

static void hear(struct pair *p, unsigned self)
{
	struct side *side = &p->sides[self];

	while (side->got < side->sent &&
	       side->at_ns[side->got % BEATS_MAX] <= p->now_ns) {
		assert_true(petal_tenure_heard(
			&side->tenure, &side->beats[side->got % BEATS_MAX],
			p->now_ns));
		side->got++;
		step(p, self, PETAL_MEMBER_HEARD);
	}
}

static void open_pair(struct pair *p, uint64_t seed)
{
	static const struct petal_member_node list[] = {
		{ 1, "n1", "10.0.0.1:1", "a" },
		{ 2, "n2", "10.0.0.2:1", "b" },
	};

	*p = (struct pair){ .random = seed, .now_ns = PETAL_S(1) };
	for (unsigned i = 0; i < 2; i++) {
		struct petal_member_options o = { .self = i + 1 };

		assert_ok(petal_member_init(&p->sides[i].member, &o, list, 2));
		p->sides[i].deaf_ns = PETAL_CLOCK_NEVER;
		step(p, i, PETAL_MEMBER_START);
	}
	for (unsigned i = 0; i < 2; i++) {
		p->now_ns += PETAL_US(draw(p, 20000));
		step(p, i, PETAL_MEMBER_CONNECTED);
	}
}

/* As the primary knows it, which still believes in the other one. */
static bool hands_out(const struct pair *p)
{
	const struct petal_tenure_member other = {
		p->sides[0].tenure.ours_ns,
		true,
	};

	return p->now_ns <
	       petal_tenure_end(&other, 1, SILENCE_NS, PETAL_CLOCK_NEVER);
}

/* Both directions are cut, at moments of their own, or one of them. */
static void play(uint64_t seed)
{
	unsigned handed = 0;
	struct pair p;

	open_pair(&p, seed);
	p.sides[1].deaf_ns = p.now_ns + PETAL_MS(200 + draw(&p, 100));
	if (draw(&p, 2) == 0)
		p.sides[0].deaf_ns = p.now_ns + PETAL_MS(200 + draw(&p, 200));
	while (!p.sides[1].misses) {
		p.now_ns += PETAL_US(100 + draw(&p, 900));
		for (unsigned i = 0; i < 2; i++) {
			hear(&p, i);
			step(&p, i, PETAL_MEMBER_TICK);
		}
		handed += hands_out(&p);
	}
	if (hands_out(&p) || handed < 100)
		fail_msg("seed %" PRIu64 ": %s", seed,
			 handed < 100 ? "it hardly hands out" : "two do");
}

static void end__is_before_another_member_misses_us(void **state)
{
	const char *seeds = getenv("PETAL_TEST_SEEDS");
	uint64_t count = seeds == NULL ? 2000 : strtoull(seeds, NULL, 10);

	(void)state;
	for (uint64_t seed = 1; seed <= count; seed++)
		play(seed);
}

static uint64_t end_of_two(uint64_t a_ns, bool a_follows, uint64_t b_ns,
			   bool b_follows, uint64_t alone_ns)
{
	const struct petal_tenure_member others[] = {
		{ a_ns, a_follows },
		{ b_ns, b_follows },
	};

	return petal_tenure_end(others, 2, SILENCE_NS, alone_ns);
}

static void end__one_of_two_others_is_enough(void **state)
{
	uint64_t left_ns = SILENCE_NS - SILENCE_NS / 8;
	uint64_t a_ns = PETAL_S(50), b_ns = PETAL_S(51);

	(void)state;
	assert_int_equal(end_of_two(a_ns, true, b_ns, true, PETAL_CLOCK_NEVER),
			 b_ns + left_ns);
	assert_int_equal(end_of_two(a_ns, true, b_ns, false, PETAL_CLOCK_NEVER),
			 a_ns + left_ns);
	assert_int_equal(
		end_of_two(a_ns, false, b_ns, false, PETAL_CLOCK_NEVER), 1);
	assert_int_equal(end_of_two(0, true, 0, true, PETAL_CLOCK_NEVER), 1);
}

static void end__who_may_go_on_alone_has_to_be_heard_as_well(void **state)
{
	uint64_t left_ns = SILENCE_NS - SILENCE_NS / 8;

	(void)state;
	assert_int_equal(end_of_two(PETAL_S(50), false, PETAL_S(70), true,
				    PETAL_S(24)),
			 PETAL_S(70) + left_ns);
	assert_int_equal(end_of_two(PETAL_S(50), false, PETAL_S(99), true,
				    PETAL_S(24)),
			 PETAL_S(71));
}

static void heard__a_beat_of_the_future_makes_no_sense(void **state)
{
	struct petal_tenure tenure = { 0 };
	struct petal_tenure_beat beat = { .sent_ns = 9, .heard_ns = 101 };

	(void)state;
	assert_false(petal_tenure_heard(&tenure, &beat, 100));
	assert_true(petal_tenure_heard(&tenure, &beat, 101));
	/* Its host was started anew, and what it heard of us it has forgotten. */
	petal_tenure_meet(&tenure);
	assert_int_equal(tenure.theirs_ns, 0);
	beat = (struct petal_tenure_beat){ .sent_ns = 3 };
	assert_true(petal_tenure_heard(&tenure, &beat, 102));
	assert_int_equal(tenure.theirs_ns, 3);
	assert_int_equal(tenure.ours_ns, 101);
}

/* The ring as a taker's process sees it. */
static void take__ends_with_the_tenure_and_goes_on_with_the_next(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = { .log = f->worker.log,
				   .shown = f->worker.log.segment,
				   .owner = f->worker.owner };
	struct petal_u64 *tenure_ns = &ring.log.marks->tenure_ns;
	struct petal_message message, other;

	put(f, WORK, "one");
	put(f, WORK, "two");
	trio_rest(&f->t);
	assert_ok(petal_ring_take(&ring, WORK, 0, &message));
	petal_store(tenure_ns, petal_clock_now_ns(), PETAL_RELAXED);
	assert_outcome(petal_ring_take(&ring, WORK, 0, &other), 1);
	assert_outcome(petal_ring_extend(&ring, &message, PETAL_S(1)),
		       -PETAL_EUNKNOWN);
	petal_store(tenure_ns, petal_clock_now_ns() + PETAL_S(60),
		    PETAL_RELAXED);
	assert_ok(petal_ring_extend(&ring, &message, PETAL_S(1)));
	assert_ok(petal_ring_take(&ring, WORK, 0, &other));
}

static void take__nothing_of_a_primary_that_was_followed(void **state)
{
	struct duo *f = *state;
	struct petal_ring ring = { .log = f->worker.log,
				   .shown = f->worker.log.segment,
				   .owner = f->worker.owner };
	struct petal_message message;

	put(f, WORK, "one");
	trio_rest(&f->t);
	petal_primary_depose(&f->t.primary);
	assert_outcome(petal_ring_take(&ring, WORK, 0, &message), 1);
}

/* A worker that is not told what became of a message goes on with the next. */
static void take__nothing_where_a_wait_has_found_the_node_gone(void **state)
{
	struct duo *f = *state;
	struct petal_node node;
	struct petal_ring ring = { .node = &node,
				   .log = f->worker.log,
				   .shown = f->worker.log.segment,
				   .owner = f->worker.owner };
	struct petal_message message;
	int fds[2];

	assert_ok(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds));
	node.fd = fds[0];
	close(fds[1]);
	assert_outcome(petal_ring_take(&ring, WORK,
				       petal_clock_now_ns() + PETAL_S(60),
				       &message),
		       -PETAL_EUNKNOWN);
	put(f, WORK, "one");
	trio_rest(&f->t);
	assert_outcome(petal_ring_take(&ring, WORK, 0, &message),
		       -PETAL_EUNKNOWN);
	close(fds[0]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(end__is_before_another_member_misses_us),
		cmocka_unit_test(end__one_of_two_others_is_enough),
		cmocka_unit_test(
			end__who_may_go_on_alone_has_to_be_heard_as_well),
		cmocka_unit_test(heard__a_beat_of_the_future_makes_no_sense),
		TEST(take__ends_with_the_tenure_and_goes_on_with_the_next),
		TEST(take__nothing_of_a_primary_that_was_followed),
		TEST(take__nothing_where_a_wait_has_found_the_node_gone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

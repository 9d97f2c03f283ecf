/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What petal_ring_await() and petal_ring_drain() promise to who waits for others, beside a
 * real primary. From another host: system/far.sh; after a failover: system/puts.sh.
 */
#include <jansson.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "fabric/ring.h"
#include "fabric/ring/control.h"
#include "tests/unit/fabric/primary.h"

#define OTHER 2u
/* Only to end a hang. */
#define HANG_NS PETAL_S(20)

struct view {
	struct petal_node node;
	struct petal_ring ring;
};

/* The ring as a process sees it that only looks; its node lives. */
static void open_view(struct duo *f, struct view *view)
{
	*view = (struct view){ .node.fd = eventfd(0, EFD_CLOEXEC) };
	assert_true(view->node.fd >= 0);
	view->ring.node = &view->node;
	view->ring.log = f->source.log;
}

static int fate_of(struct view *view, uint32_t queue, int64_t lsn)
{
	return petal_ring_await(&view->ring, queue, (uint64_t)lsn, 0,
				PETAL_FATE_DONE, 0);
}

static void await__says_how_far_it_has_come(void **state)
{
	struct duo *f = *state;
	struct petal_message message;
	struct view view;
	int64_t lsn;

	open_view(f, &view);
	lsn = put(f, WORK, "order");
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_WAITS);
	trio_rest(&f->t);
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_WAITS);
	assert_outcome(fate_of(&view, WORK, lsn + 1), -ENOENT);
	message = take(&f->worker, WORK, "order");
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_TAKEN);
	/* Accepted; but if the primary is lost now, it is taken again. */
	assert_true(forward(f, &message, 0, NULL) > 0);
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_TAKEN);
	trio_rest(&f->t);
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_DONE);
	assert_outcome(petal_ring_await(&view.ring, 3, 1, 0, PETAL_FATE_DONE,
					0),
		       -EINVAL);
	assert_outcome(petal_ring_await(&view.ring, WORK, 0, 0, PETAL_FATE_DONE,
					0),
		       -EINVAL);
	assert_outcome(petal_ring_await(&view.ring, WORK, 1, 0,
					PETAL_FATE_DONE + 1, 0),
		       -EINVAL);
	close(view.node.fd);
}

static void await__what_is_passed_on_is_done(void **state)
{
	struct duo *f = *state;
	struct petal_message message;
	struct view view;
	int64_t lsn, passed;

	open_view(f, &view);
	lsn = put(f, WORK, "order");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "order");
	passed = forward(f, &message, OTHER, "dead");
	trio_rest(&f->t);
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_DONE);
	assert_outcome(fate_of(&view, OTHER, passed), PETAL_FATE_WAITS);
	close(view.node.fd);
}

static int setup_followed(void **state)
{
	struct trio_options followed = options;

	followed.follows = true;
	setup_with(state, &followed);
	duo_link(*state);
	return 0;
}

static void await__each_queue_has_takers_of_its_own(void **state)
{
	struct duo *f = *state;
	struct petal_message message;
	struct view view;
	int64_t lsn;

	open_view(f, &view);
	lsn = put(f, WORK, "order");
	trio_rest(&f->t);
	message = take(&f->worker, WORK, "order");
	assert_true(forward(f, &message, 0, NULL) > 0);
	trio_rest(&f->t);
	assert_outcome(fate_of(&view, WORK, lsn), PETAL_FATE_DONE);
	assert_outcome(fate_of(&view, OTHER, lsn), PETAL_FATE_WAITS);
	close(view.node.fd);
}

/* Others, who never leave the queue empty. */
struct crowd {
	struct duo *f;
	_Atomic bool ends;
};

static void *work_on(void *arg)
{
	struct crowd *crowd = arg;
	struct duo *f = crowd->f;

	while (!atomic_load(&crowd->ends)) {
		duo_put(f, 0, 1);
		trio_rest(&f->t);
		duo_acknowledge(f);
		trio_rest(&f->t);
	}
	return NULL;
}

static void begin(struct crowd *crowd, struct duo *f, pthread_t *thread)
{
	*crowd = (struct crowd){ .f = f };
	assert_int_equal(pthread_create(thread, NULL, work_on, crowd), 0);
}

static void end(struct crowd *crowd, pthread_t thread)
{
	atomic_store(&crowd->ends, true);
	pthread_join(thread, NULL);
}

static void drain__is_not_for_what_others_put_meanwhile(void **state)
{
	struct duo *f = *state;
	struct crowd crowd;
	struct view view;
	pthread_t thread;
	int err;

	open_view(f, &view);
	duo_put(f, 0, 1);
	trio_rest(&f->t);
	assert_outcome(petal_ring_drain(&view.ring, WORK, 0), -ETIMEDOUT);
	begin(&crowd, f, &thread);
	err = petal_ring_drain(&view.ring, WORK,
			       petal_clock_now_ns() + HANG_NS);
	end(&crowd, thread);
	assert_ok(err);
	close(view.node.fd);
}

static void await__who_waits_hears_of_it(void **state)
{
	struct duo *f = *state;
	struct crowd crowd;
	struct view view;
	pthread_t thread;
	int64_t lsn = put(f, WORK, "order");
	int taken, done;

	open_view(f, &view);
	begin(&crowd, f, &thread);
	taken = petal_ring_await(&view.ring, WORK, (uint64_t)lsn, 0,
				 PETAL_FATE_TAKEN,
				 petal_clock_now_ns() + HANG_NS);
	done = petal_ring_await(&view.ring, WORK, (uint64_t)lsn, 0,
				PETAL_FATE_DONE,
				petal_clock_now_ns() + HANG_NS);
	end(&crowd, thread);
	assert_true(taken >= PETAL_FATE_TAKEN);
	assert_outcome(done, PETAL_FATE_DONE);
	close(view.node.fd);
}

/* The node of a ring with many messages aside: an answer takes it some time. */
struct slow_node {
	struct duo *f;
	int fd;
	unsigned waits; /* it answers so often that the message waits */
	unsigned questions;
};

#define ANSWER_NS PETAL_MS(2)

static void *answer(void *arg)
{
	struct slow_node *node = arg;
	json_t *request, *reply;

	while (petal_control_receive(node->fd, &request, NULL, 0) == 0) {
		uint64_t end_ns = petal_clock_now_ns() + ANSWER_NS;

		assert_string_equal(
			json_string_value(json_object_get(request, "op")),
			"aside");
		while (petal_clock_now_ns() < end_ns)
			;
		reply = json_pack("{s:b, s:b, s:O}", "ok", 1, "waits",
				  node->questions++ < node->waits, "id",
				  json_object_get(request, "id"));
		/* Others go on in the ring. */
		petal_doorbell_ring(&node->f->t.log.marks->bell, INT_MAX);
		assert_ok(petal_control_send(node->fd, reply, NULL, 0));
		json_decref(reply);
		json_decref(request);
	}
	return NULL;
}

/* Returns the lsn of the last of many messages of one key. */
static int64_t put_aside(struct duo *f)
{
	const struct petal_output output = {
		.queue = WORK, .length = 1, .bytes = "m", .key = 7
	};
	uint64_t sequence = 0;

	for (unsigned i = 0; i < 60; i++) {
		sequence = trio_forward(&f->source, NULL, 0, &output, 1);
		assert_true(sequence > 0);
		trio_rest(&f->t);
	}
	assert_true(f->t.primary.queues.aside[WORK - 1].count > 0);
	return trio_outcome(&f->source, sequence);
}

static int setup_sixteen(void **state)
{
	struct trio_options few = options;

	few.slots = 16;
	setup_with(state, &few);
	duo_link(*state);
	return 0;
}

static void await__leaves_the_node_its_time(void **state)
{
	struct slow_node node = { .f = *state, .waits = 10 };
	int64_t lsn = put_aside(node.f);
	uint64_t since_ns;
	struct view view;
	pthread_t thread;
	int ends[2], fate;

	open_view(node.f, &view);
	close(view.node.fd);
	assert_ok(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends));
	view.node.fd = ends[0];
	node.fd = ends[1];
	assert_ok(pthread_create(&thread, NULL, answer, &node));
	since_ns = petal_clock_now_ns();
	fate = petal_ring_await(&view.ring, WORK, (uint64_t)lsn, 0,
				PETAL_FATE_DONE, since_ns + HANG_NS);
	since_ns = petal_clock_now_ns() - since_ns;
	close(ends[0]);
	pthread_join(thread, NULL);
	close(ends[1]);
	assert_outcome(fate, PETAL_FATE_DONE);
	assert_int_equal(node.questions, node.waits + 1);
	assert_true(since_ns > 10 * node.waits * ANSWER_NS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(await__says_how_far_it_has_come),
		TEST(await__what_is_passed_on_is_done),
		cmocka_unit_test_setup_teardown(
			await__each_queue_has_takers_of_its_own, setup_followed,
			teardown),
		TEST(drain__is_not_for_what_others_put_meanwhile),
		TEST(await__who_waits_hears_of_it),
		cmocka_unit_test_setup_teardown(await__leaves_the_node_its_time,
						setup_sixteen, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

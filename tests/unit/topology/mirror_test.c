/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol between routers, without sockets: frames that are damaged or out of place, and
 * seeded runs in which connections break. PETAL_TEST_HARDER gives more seeds.
 */
#include "tests/check.h"

#include <errno.h>
#include <string.h>

#include "topology/mirror.h"

#define HEAD PETAL_MIRROR_HEAD_BYTES
#define MESSAGES 400u
#define FRAMES 512u

static uint8_t zeros[PETAL_MIRROR_PAYLOAD_MAX];
static uint8_t encoded[HEAD + PETAL_MIRROR_PAYLOAD_MAX];

static size_t encode(const struct petal_frame *frame)
{
	petal_frame_write(frame, false, encoded);
	if (frame->length)
		memcpy(encoded + HEAD, frame->payload, frame->length);
	return HEAD + frame->length;
}

static void assert_refused(struct petal_frame frame, const char *words)
{
	const char *why = "";

	frame.payload = frame.payload ? frame.payload : zeros;
	assert_outcome(petal_frame_read(encoded, encode(&frame), false, &frame,
					&why),
		       -EPROTO);
	assert_non_null(strstr(why, words));
}

static void
read__no_changed_bit_and_no_part_of_a_frame_is_accepted(void **state)
{
	struct petal_frame frame = { .type = PETAL_FRAME_PIECE,
				     .mirror = 7,
				     .way = 3,
				     .number = 9,
				     .value = 11,
				     .total = 8,
				     .offset = 3,
				     .length = 5,
				     .payload = (const uint8_t *)"hello" },
			   got;
	size_t length = encode(&frame);
	const char *why;

	(void)state;
	assert_ok(petal_frame_read(encoded, length, false, &got, &why));
	assert_true(got.mirror == 7 && got.way == 3 && got.number == 9 &&
		    got.value == 11);
	assert_memory_equal(got.payload, "hello", 5);
	for (size_t i = 0; i < length; i++)
		assert_outcome(petal_frame_read(encoded, i, false, &got, &why),
			       -EAGAIN);
	for (size_t bit = 0; bit < 8 * length; bit++) {
		encoded[bit / 8] ^= (uint8_t)(1 << bit % 8);
		assert_outcome(petal_frame_read(encoded, length, false, &got,
						&why),
			       -EPROTO);
		encoded[bit / 8] ^= (uint8_t)(1 << bit % 8);
	}
}

static void read__a_frame_that_contradicts_itself_is_refused(void **state)
{
	static const uint8_t beyond[] = { 0xff, 0xff, 0xff, 0xff, 0 };

	(void)state;
	assert_refused((struct petal_frame){ .type = 99, .mirror = 1 },
		       "unknown type");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_PING,
					     .mirror = 1 },
		       "mirror");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_CREDIT },
		       "mirror");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_BYE,
					     .length = 320 },
		       "too long");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_BATCH,
					     .mirror = 1 },
		       "batch");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_BATCH,
					     .mirror = 1,
					     .total = 3,
					     .length = 8 },
		       "batch");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_BATCH,
					     .mirror = 1,
					     .total = 1,
					     .length = 5,
					     .payload = beyond },
		       "batch");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_PIECE,
					     .mirror = 1,
					     .number = UINT64_MAX },
		       "too high");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_PIECE,
					     .mirror = 1,
					     .total = UINT32_MAX,
					     .length = 1 },
		       "too long");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_PIECE,
					     .mirror = 1,
					     .total = 8,
					     .offset = 4,
					     .length = 5 },
		       "outside");
	assert_refused((struct petal_frame){ .type = PETAL_FRAME_PIECE,
					     .mirror = 1,
					     .total = 8,
					     .offset = UINT32_MAX,
					     .length = 5 },
		       "outside");
}

static int hear(struct petal_mirror *mirror, struct petal_frame frame)
{
	const char *why;

	return petal_mirror_hear(mirror, &frame, &why);
}

static void hear__a_frame_out_of_place_is_refused(void **state)
{
	struct petal_frame piece = { .type = PETAL_FRAME_PIECE,
				     .total = 30,
				     .length = 10 };
	struct petal_mirror mirror = { .id = 1 };
	unsigned frames = 0;

	(void)state;
	assert_outcome(hear(&mirror, piece), -EPROTO);
	assert_outcome(hear(&mirror,
			    (struct petal_frame){ .type = PETAL_FRAME_ACCEPT }),
		       -EPROTO);
	assert_ok(hear(&mirror,
		       (struct petal_frame){ .type = PETAL_FRAME_OPEN }));
	assert_outcome(hear(&mirror,
			    (struct petal_frame){ .type = PETAL_FRAME_OPEN }),
		       -EPROTO);
	assert_outcome(hear(&mirror,
			    (struct petal_frame){ .type = PETAL_FRAME_MOVE }),
		       -EPROTO);
	assert_outcome(hear(&mirror,
			    (struct petal_frame){ .type = PETAL_FRAME_CREDIT,
						  .number = 1 }),
		       -EPROTO);
	assert_ok(hear(&mirror, piece));
	piece.offset = 20;
	assert_outcome(hear(&mirror, piece), -EPROTO);
	piece.offset = 10;
	piece.total = 3000;
	assert_outcome(hear(&mirror, piece), -EPROTO);
	piece.offset = 0;
	piece.total = piece.length = PETAL_MIRROR_PAYLOAD_MAX;
	while (frames < 100 && hear(&mirror, piece) == 0)
		frames++;
	assert_int_equal(frames,
			 PETAL_MIRROR_WINDOW / PETAL_MIRROR_PAYLOAD_MAX - 1);
}

/* ---- seeded runs ---- */

struct queue {
	struct petal_frame frames[FRAMES];
	uint32_t first, count;
};

/* Only the two channels outlive a connection, as they outlive a router. */
struct world {
	uint64_t finished; /* by the source's channel */
	uint64_t expected; /* by the sink's channel */
	uint64_t repetitions, stalls;
	struct connection {
		struct petal_mirror source, sink;
		struct queue forth, back, held;
		uint64_t next;
		uint32_t offset;
	} now;
};

static void push(struct queue *queue, struct petal_frame frame)
{
	assert_true(queue->count < FRAMES);
	queue->frames[(queue->first + queue->count++) % FRAMES] = frame;
}

static bool pop(struct queue *queue, struct petal_frame *ret_frame)
{
	if (queue->count == 0)
		return false;
	*ret_frame = queue->frames[queue->first++ % FRAMES];
	queue->count--;
	return true;
}

static void connect_anew(struct world *world)
{
	world->now =
		(struct connection){ .source = { .id = 1, .is_opener = true },
				     .sink = { .id = 1 },
				     .next = world->finished };
	assert_ok(hear(&world->now.sink,
		       (struct petal_frame){ .type = PETAL_FRAME_OPEN }));
	push(&world->now.back,
	     (struct petal_frame){ .type = PETAL_FRAME_ACCEPT });
}

static void source_send(struct world *world)
{
	struct connection *now = &world->now;
	uint32_t total = now->next % 50 == 7 ? 3 * PETAL_MIRROR_WINDOW / 2
					     : 100,
		 left = total - now->offset;
	struct petal_frame frame = {
		.type = PETAL_FRAME_PIECE,
		.number = now->next,
		.total = total,
		.offset = now->offset,
		.length = left < PETAL_MIRROR_PAYLOAD_MAX
				  ? left
				  : PETAL_MIRROR_PAYLOAD_MAX
	};

	world->stalls += now->source.is_open &&
			 !petal_mirror_may_send(&now->source);
	if (now->next == MESSAGES || !petal_mirror_may_send(&now->source))
		return;
	frame.flags = frame.length == left ? PETAL_FRAME_URGENT : 0;
	petal_mirror_send(&now->source, &frame);
	push(&now->forth, frame);
	now->offset = frame.flags ? 0 : now->offset + frame.length;
	if (frame.flags)
		petal_mirror_mark(&now->source, 0, ++now->next);
}

static void source_hear(struct world *world)
{
	struct petal_mirror_mark mark;
	struct petal_frame frame;

	if (pop(&world->now.back, &frame))
		assert_ok(hear(&world->now.source, frame));
	while (petal_mirror_confirmed(&world->now.source, &mark))
		world->finished = mark.end;
	assert_true(world->finished <= world->expected);
}

static void sink_take(struct world *world)
{
	struct petal_frame frame;

	if (!pop(&world->now.held, &frame))
		return;
	assert_int_not_equal(petal_mirror_judge(world->expected, frame.number),
			     PETAL_MIRROR_JUMP);
	if (frame.offset + frame.length == frame.total &&
	    petal_mirror_judge(world->expected, frame.number) ==
		    PETAL_MIRROR_NEXT)
		assert_int_equal(frame.number, world->expected++);
	else if (frame.offset + frame.length == frame.total)
		world->repetitions++;
	petal_mirror_take(&world->now.sink, &frame);
	if (petal_mirror_credit(&world->now.sink, &frame))
		push(&world->now.back, frame);
}

static void
mirror__each_message_arrives_once_whenever_connections_break(void **state)
{
	static struct world world;

	(void)state;
	for (uint64_t seed = 1; seed <= petal_test_rounds(100); seed++) {
		uint64_t random = seed, steps = 0;

		world.finished = world.expected = 0;
		connect_anew(&world);
		for (; world.finished < MESSAGES; steps++) {
			uint64_t dice = petal_test_random(&random) % 1000;
			struct petal_frame frame;

			assert_true(steps < 1000000);
			if (dice == 0)
				connect_anew(&world);
			else if (dice < 400)
				source_send(&world);
			else if (dice < 600)
				source_hear(&world);
			else if (dice < 780)
				sink_take(&world);
			else if (pop(&world.now.forth, &frame)) {
				assert_ok(hear(&world.now.sink, frame));
				push(&world.now.held, frame);
			}
			assert_true(world.now.sink.received -
					    world.now.sink.taken <=
				    PETAL_MIRROR_WINDOW);
		}
		assert_int_equal(world.expected, MESSAGES);
	}
	assert_true(world.repetitions > 0 && world.stalls > 0);
}

static void mark__small_frames_of_one_way_can_fill_the_window(void **state)
{
	static struct petal_mirror source;
	struct petal_mirror_mark mark = { 0 };
	uint64_t count = 0;

	(void)state;
	source = (struct petal_mirror){ .id = 1, .is_open = true };
	while (petal_mirror_may_send(&source)) {
		petal_mirror_send(&source,
				  &(struct petal_frame){ .length = 52 });
		petal_mirror_mark(&source, 3, ++count);
	}
	assert_true(source.sent > PETAL_MIRROR_WINDOW * 9 / 10);
	for (uint64_t i = 1; i <= count; i++) {
		source.confirmed = 100 * i;
		while (petal_mirror_confirmed(&source, &mark))
			assert_int_equal(mark.end, i);
		assert_true(i - mark.end < 1000);
	}
	assert_int_equal(mark.end, count);
}

static void mark__ways_that_take_turns_share_only_their_own(void **state)
{
	static struct petal_mirror source;
	const uint64_t count = 6000;

	(void)state;
	for (uint32_t ways = 2; ways <= 8; ways++) {
		struct petal_mirror_mark mark;
		uint64_t ends[8] = { 0 };

		source = (struct petal_mirror){ .id = 1,
						.is_open = true,
						.first_mark = 180 };
		for (uint64_t i = 1; i <= count; i++) {
			assert_true(petal_mirror_may_send(&source));
			petal_mirror_send(
				&source, &(struct petal_frame){ .length = 52 });
			petal_mirror_mark(&source, (uint32_t)(i % ways), i);
		}
		for (uint64_t i = 1; i <= count; i++) {
			source.confirmed = 100 * i;
			while (petal_mirror_confirmed(&source, &mark)) {
				assert_int_equal(mark.end, i);
				assert_int_equal(mark.way, i % ways);
				ends[mark.way] = i;
			}
			assert_true(i - ends[i % ways] < 1000);
		}
		for (uint64_t i = count - ways + 1; i <= count; i++)
			assert_int_equal(ends[i % ways], i);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			read__no_changed_bit_and_no_part_of_a_frame_is_accepted),
		cmocka_unit_test(
			read__a_frame_that_contradicts_itself_is_refused),
		cmocka_unit_test(hear__a_frame_out_of_place_is_refused),
		cmocka_unit_test(
			mark__small_frames_of_one_way_can_fill_the_window),
		cmocka_unit_test(
			mark__ways_that_take_turns_share_only_their_own),
		cmocka_unit_test(
			mirror__each_message_arrives_once_whenever_connections_break),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

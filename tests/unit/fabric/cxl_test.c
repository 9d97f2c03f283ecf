/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/router/cxl.h in virtual time, between two hosts with simulated
 * write-back caches (tests/doubles/cache_double.h).
 *
 * One play is repeated without each write-back, fence and invalidation, and must
 * fail then. In random runs, the caches evict and prefetch lines, one host acts
 * in the middle of the other's calls, processes die, and hosts lose power.
 *
 * Harder: PETAL_TEST_HARDER=100.
 */
#define PETAL_CACHE_HOOKS "tests/doubles/cache_double.h"
#define PETAL_CXL_RING_BYTES 2048u
#define PETAL_CXL_BULK_SLOT_BYTES 512u

#include "tests/check.h"

/* Compiled anew, with the double in place of the instructions. */
#include "fabric/router/cxl.c"
#include "rings/spsc.c"
#include "rings/spsc_far.c"

enum { ENDS = 6, CHUNK = 1500, RING_HEAD = 384, LINE = 64 };

/* One end of a stream. Its bytes are a function of the call, the sender and the offset. */
struct end {
	struct petal_cxl_stream stream;
	bool is_used;
	unsigned call;
	uint64_t sent, received;
};

static struct host {
	struct petal_cxl cxl;
	struct end ends[ENDS];
	uint64_t boot;
} hosts[2];

static struct {
	struct cache_double *link;
	uint64_t now_ns, random;
	unsigned calls;
	/* the last call that has rung on each lane */
	unsigned rung[PETAL_CXL_LANES];
	uint64_t sent[1 << 16][2]; /* by each side in each call */
	unsigned wrong; /* the line of the first thing that went wrong */
	int acting; /* the side in whose call the other one may act; -1: none */
	jmp_buf death;
	uint64_t bytes, ends, deaths, silences;
} play;

#define EXPECT(condition)                        \
	do {                                     \
		if (!(condition) && !play.wrong) \
			play.wrong = __LINE__;   \
	} while (0)

static uint64_t draw(uint64_t below)
{
	return petal_test_random(&play.random) % below;
}

static int owner_of(uint64_t offset)
{
	if (offset < PETAL_CXL_LANES_AT)
		return offset / PETAL_CXL_BOARD_BYTES == 1;
	return (offset - PETAL_CXL_LANES_AT) / PETAL_CXL_PART_BYTES >=
	       PETAL_CXL_LANES;
}

enum region { BOARD, BLANK, CURSOR, HEADER, SLOTS, OWN = 8 };

static unsigned region_of(uint64_t offset)
{
	uint64_t at = (offset - PETAL_CXL_LANES_AT) % PETAL_CXL_PART_BYTES;
	unsigned own = owner_of(offset) == (int)play.link->running ? OWN : 0;

	if (offset < UINT64_C(2) * PETAL_CXL_BOARD_BYTES)
		return BOARD | own;
	if (offset < PETAL_CXL_LANES_AT)
		return BLANK;
	if (at < PETAL_SPSC_CURSOR_BYTES)
		return CURSOR | own;
	return (at < PETAL_SPSC_CURSOR_BYTES + RING_HEAD ? HEADER : SLOTS) |
	       own;
}

static uint8_t *blank(void)
{
	uint8_t *bytes = aligned_alloc(LINE, PETAL_CXL_BYTES);

	assert_non_null(bytes);
	return memset(bytes, 0, PETAL_CXL_BYTES);
}

static int setup(void **state)
{
	(void)state;
	memset(&play, 0, sizeof(play));
	memset(hosts, 0, sizeof(hosts));
	hosts[1].boot = UINT64_C(1) << 32;
	play.now_ns = PETAL_S(100);
	play.link = cache_double = calloc(1, sizeof(*play.link));
	assert_non_null(play.link);
	play.link->side[0] = blank();
	play.link->side[1] = blank();
	play.link->memory = blank();
	play.link->bytes = PETAL_CXL_BYTES;
	play.link->newest_first = 1;
	play.link->region = region_of;
	play.link->owner = owner_of;
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	assert_int_equal(play.link->overflows, 0);
	free(play.link->side[0]);
	free(play.link->side[1]);
	free(play.link->memory);
	free(play.link);
	cache_double = NULL;
	return 0;
}

static int start_as(unsigned host, unsigned side, bool overwrite)
{
	struct petal_cxl_options options = {
		.side = side,
		.overwrite = overwrite,
		.host = hosts[host].boot,
		.seed = petal_test_random(&play.random),
	};

	memset(hosts[host].ends, 0, sizeof(hosts[host].ends));
	return petal_cxl_init(&hosts[host].cxl, play.link->side[host], &options,
			      play.now_ns);
}

static int start(unsigned side)
{
	return start_as(side, side, false);
}

static void lose_power(unsigned side)
{
	memcpy(play.link->side[side], play.link->memory, PETAL_CXL_BYTES);
	hosts[side].boot++;
}

static int step(unsigned side)
{
	return petal_cxl_step(&hosts[side].cxl, play.now_ns);
}

static void step_both(void)
{
	for (unsigned i = 0; i < 6; i++)
		step(i % 2);
}

static void pass(uint64_t for_ns, bool steps_0, bool steps_1)
{
	for (uint64_t end_ns = play.now_ns + for_ns; play.now_ns < end_ns;) {
		play.now_ns += PETAL_MS(50);
		if (steps_0)
			step(0);
		if (steps_1)
			step(1);
	}
}

static int dial(unsigned side, struct end *end, bool is_bulk)
{
	int err;

	*end = (struct end){ .call = ++play.calls };
	assert_true(play.calls < sizeof(play.sent) / sizeof(play.sent[0]));
	err = petal_cxl_dial(&hosts[side].cxl, is_bulk, play.now_ns,
			     &end->stream);
	end->is_used = err == 0;
	return err;
}

static void note_calls(void)
{
	for (unsigned i = 0; i < 2 * ENDS; i++) {
		const struct end *end = &hosts[i / ENDS].ends[i % ENDS];

		if (end->is_used && end->stream.err == 0 &&
		    end->stream.stage == PETAL_CXL_RINGS)
			play.rung[end->stream.lane] = end->call;
	}
}

static int answer_call(unsigned side, struct end *end)
{
	int err;

	note_calls();
	*end = (struct end){ 0 };
	err = petal_cxl_accept(&hosts[side].cxl, &end->stream);
	end->is_used = err == 0;
	end->call = play.rung[end->stream.lane];
	return err;
}

static uint8_t byte_of(unsigned call, unsigned sender, uint64_t offset)
{
	return (uint8_t)petal_mix((uint64_t)(2 * call + sender) << 40 | offset);
}

static ssize_t put(unsigned side, struct end *end, size_t length)
{
	uint8_t bytes[CHUNK];
	struct iovec parts[] = { { bytes, length / 3 },
				 { bytes + length / 3, length - length / 3 },
				 { NULL, 0 } };
	ssize_t got;

	for (size_t i = 0; i < length; i++)
		bytes[i] = byte_of(end->call, side, end->sent + i);
	got = petal_cxl_send(&end->stream, parts, 3);
	end->sent += got > 0 ? (uint64_t)got : 0;
	play.sent[end->call][side] = end->sent;
	return got;
}

static ssize_t get(unsigned side, struct end *end, size_t room)
{
	uint8_t bytes[CHUNK];
	ssize_t got = petal_cxl_receive(&end->stream, bytes, room);

	for (ssize_t i = 0; i < got; i++)
		EXPECT(bytes[i] == byte_of(end->call, !side, end->received++));
	play.bytes += got > 0 ? (uint64_t)got : 0;
	play.ends += got == 0;
	EXPECT(got != 0 || end->received == play.sent[end->call][!side]);
	return got;
}

static void hang_up(struct end *end)
{
	if (end->is_used)
		petal_cxl_close(&end->stream);
	end->is_used = false;
}

/* Connects the first ends of both hosts. */
static void connect_from(unsigned side, bool is_bulk)
{
	EXPECT(dial(side, hosts[side].ends, is_bulk) == 0);
	step_both();
	EXPECT(answer_call(!side, hosts[!side].ends) == 0);
	step_both();
}

static void begin(void)
{
	EXPECT(start(0) == 0 && start(1) == 0);
	connect_from(1, false);
}

/* Several laps of both rings. The bytes of a send have arrived when it returns. */
static void talk(void)
{
	for (unsigned i = 0; i < 24 && !play.wrong; i++) {
		unsigned side = i % 2;
		ssize_t length = 1 + (i * 379) % CHUNK;

		EXPECT(put(side, hosts[side].ends, (size_t)length) == length);
		EXPECT(get(!side, hosts[!side].ends, CHUNK) == length);
		EXPECT(get(!side, hosts[!side].ends, CHUNK) == -EAGAIN);
	}
}

static void part(unsigned side)
{
	if (play.wrong)
		return;
	EXPECT(put(side, hosts[side].ends, 700) == 700);
	hang_up(hosts[side].ends);
	step_both();
	EXPECT(put(!side, hosts[!side].ends, 1) == -EPIPE);
	EXPECT(get(!side, hosts[!side].ends, CHUNK) == 700);
	EXPECT(get(!side, hosts[!side].ends, CHUNK) == 0);
	hang_up(hosts[!side].ends);
	step_both();
}

/* Between two lines of one fence, no reader finds a message in doubt. */
static void look_between(void)
{
	struct petal_cxl_stream *stream =
		&hosts[!play.link->running].ends[0].stream;

	petal_spsc_peek_n(&stream->in, stream->in.slot_count);
	EXPECT(stream->in.doubts == 0);
}

static void play_all(void)
{
	/* The last byte is foreign, and this host has an older copy of it. */
	play.link->memory[PETAL_CXL_BYTES - 1] = 1;
	EXPECT(start(0) == -ENOTEMPTY);
	play.link->memory[PETAL_CXL_BYTES - 1] = 0;
	EXPECT(start(0) == 0 && start(1) == 0);
	for (unsigned i = 0; i < 6 && !play.wrong; i++) {
		connect_from(i % 2, i / 2 == 1);
		talk();
		if (play.wrong)
			return;
		play.link->arrived = look_between;
		EXPECT(put(0, hosts[0].ends, 900) == 900);
		play.link->arrived = NULL;
		EXPECT(get(1, hosts[1].ends, CHUNK) == 900);
		part(i / 3);
	}
	/* Another program writes to the board of side 0. */
	play.link->memory[20] ^= 1;
	pass(PETAL_CXL_BEAT_NS, true, false);
	EXPECT(step(0) == -EBUSY);
}

/*
 * A far ring also provides for successors, and for readers that attach while it
 * is formatted. A lane has neither, and noncoherent_test covers those places.
 */
static bool is_needed(const struct cache_double_site *site)
{
	if (strstr(site->file, "spsc") == NULL)
		return true;
	if (strstr(site->file, "spsc_far.c") == NULL)
		return false;
	if (site->call == CACHE_DOUBLE_INVALIDATE)
		return !(site->region & OWN);
	return site->region == (SLOTS | OWN) || site->region == (CURSOR | OWN);
}

static void each_flush__is_missed_when_it_is_left_out(void **state)
{
	static const char *const calls[] = { "writeback", "invalidate",
					     "fence" };
	static struct cache_double_site sites[CACHE_DOUBLE_SITES_MAX];
	unsigned site_count, needed = 0, survivors = 0;

	play_all();
	assert_int_equal(play.wrong, 0);
	site_count = play.link->site_count;
	memcpy(sites, play.link->sites, sizeof(sites));
	for (unsigned i = 0; i < site_count; i++) {
		if (!is_needed(&sites[i]))
			continue;
		teardown(state);
		setup(state);
		play.link->skip = i + 1;
		play_all();
		print_message("%s:%d %s in region %u: %s (line %u)\n",
			      sites[i].file, sites[i].line,
			      calls[sites[i].call], sites[i].region,
			      play.wrong ? "missed" : "NOT missed", play.wrong);
		needed++;
		survivors += play.wrong == 0;
	}
	assert_true(needed >= 14);
	assert_int_equal(survivors, 0);
}

/* Random runs. */

static void act(unsigned side)
{
	struct end *end = &hosts[side].ends[draw(ENDS)];
	uint64_t what = draw(100);
	ssize_t got = 1;

	for (unsigned i = 0; i < 40; i++)
		cache_double_weather();
	if (what < 25) {
		got = step(side);
		EXPECT(got == 0 || got == -EINPROGRESS);
	} else if (!end->is_used && what < 32) {
		dial(side, end, what % 2);
	} else if (!end->is_used) {
		answer_call(side, end);
	} else if (what < 26) {
		hang_up(end);
	} else {
		got = what % 2 ? put(side, end, 1 + draw(CHUNK))
			       : get(side, end, 1 + draw(CHUNK));
		EXPECT(got != -PETAL_ECORRUPT && end->stream.in.doubts == 0);
		play.silences += got == -ETIMEDOUT;
		if (got <= 0 && got != -EAGAIN && got != -EPIPE)
			hang_up(end);
	}
	note_calls();
}

/* A line has arrived in the middle of a call. */
static void interrupt(void)
{
	int side = play.acting;

	if (side < 0)
		return;
	play.acting = -1;
	note_calls();
	if (draw(8) == 0)
		act(!side);
	if (draw(4000) == 0)
		longjmp(play.death, 1);
	play.acting = side;
}

static void act_or_die(unsigned side)
{
	if (setjmp(play.death) == 0) {
		play.acting = (int)side;
		act(side);
		play.acting = -1;
		return;
	}
	play.link->pending[side].count = 0;
	if (play.deaths++ % 2)
		lose_power(side);
	EXPECT(start(side) == 0);
}

static void run_at_random(uint64_t seed)
{
	play.random = seed;
	play.link->weather = seed + 1;
	play.acting = -1;
	play.link->arrived = interrupt;
	EXPECT(start(0) == 0 && start(1) == 0);
	for (unsigned i = 0; i < 20000 && !play.wrong; i++) {
		/* Now and then, one side is stopped for a long time. */
		bool is_stopped = i % 4000 < 150;

		play.now_ns += is_stopped ? PETAL_MS(50) : PETAL_MS(5);
		act_or_die(is_stopped ? i / 4000 % 2 : (unsigned)draw(2));
	}
	/* In calm weather, the sides must find each other again. */
	play.link->arrived = NULL;
	for (unsigned i = 0; i < 2 * ENDS; i++)
		hang_up(&hosts[i / ENDS].ends[i % ENDS]);
	pass(2 * PETAL_CXL_WATCH_NS, true, true);
	for (unsigned side = 0; side < 2; side++)
		EXPECT(answer_call(side, hosts[side].ends) == -EAGAIN);
	connect_from(seed % 2, false);
	talk();
}

static void streams__deliver_a_prefix_whatever_happens(void **state)
{
	uint64_t bytes = 0, ends = 0, deaths = 0, silences = 0;

	for (uint64_t seed = 0; seed < petal_test_rounds(6); seed++) {
		teardown(state);
		setup(state);
		run_at_random(seed);
		if (play.wrong)
			fail_msg("seed %" PRIu64 ": line %u", seed, play.wrong);
		bytes += play.bytes;
		ends += play.ends;
		deaths += play.deaths;
		silences += play.silences;
	}
	print_message("%" PRIu64 " bytes, %" PRIu64 " ends, %" PRIu64
		      " deaths, %" PRIu64 " time-outs\n",
		      bytes, ends, deaths, silences);
	assert_true(bytes > 1000000 && ends > 50 && deaths > 20 &&
		    silences > 5);
}

/* Scripts. */

static void silence__ends_the_streams_of_both_sides(void **state)
{
	(void)state;
	begin();
	pass(3 * PETAL_CXL_SILENCE_NS, true, true);
	talk();
	pass(PETAL_CXL_SILENCE_NS - PETAL_S(1), true, false);
	assert_int_equal(get(0, hosts[0].ends, 1), -EAGAIN);
	pass(PETAL_S(2), true, false);
	assert_int_equal(get(0, hosts[0].ends, 1), -ETIMEDOUT);
	step(1);
	assert_int_equal(get(1, hosts[1].ends, 1), -ECONNRESET);
	connect_from(0, true);
	talk();
	assert_int_equal(play.wrong, 0);
}

static void fini__tells_the_other_side_and_frees_the_board(void **state)
{
	(void)state;
	begin();
	petal_cxl_fini(&hosts[1].cxl);
	step(0);
	assert_int_equal(get(0, hosts[0].ends, 1), -ECONNRESET);
	lose_power(1);
	assert_ok(start(1));
	assert_ok(step(1));
}

static void init__leaves_foreign_data_alone(void **state)
{
	static const uint64_t places[] = { 0, 63, 128, 1080, 70000 };
	uint8_t *before = blank();

	(void)state;
	for (unsigned i = 0; i < 2 * sizeof(places) / sizeof(places[0]); i++) {
		before[places[i / 2]] = play.link->memory[places[i / 2]] = 7;
		assert_outcome(start(i % 2), -ENOTEMPTY);
		assert_memory_equal(play.link->memory, before, PETAL_CXL_BYTES);
		before[places[i / 2]] = play.link->memory[places[i / 2]] = 0;
	}
	free(before);
	memset(play.link->memory, 0xa5, PETAL_CXL_BYTES);
	assert_ok(start_as(0, 0, true));
	assert_ok(step(0));
	assert_outcome(start(1), -ENOTEMPTY);
	assert_ok(start_as(1, 1, true));
	connect_from(0, false);
	talk();
	assert_int_equal(play.wrong, 0);
	assert_ok(start(1));
}

static void second_host__cannot_take_a_living_side(void **state)
{
	(void)state;
	assert_ok(start(0));
	assert_ok(step(0));
	assert_ok(start_as(1, 0, false));
	assert_outcome(step(1), -EINPROGRESS);
	pass(2 * PETAL_CXL_WATCH_NS, true, true);
	assert_outcome(step(1), -EBUSY);
	assert_ok(step(0));
	/* A side that is silent can be taken. It stops when it wakes. */
	assert_ok(start_as(1, 0, false));
	pass(2 * PETAL_CXL_WATCH_NS, false, true);
	assert_outcome(step(0), -EBUSY);
	pass(PETAL_CXL_WATCH_NS, true, true);
	assert_ok(step(1));
}

static void dial__fails_without_lane_peer_or_version(void **state)
{
	struct petal_cxl_stream streams[PETAL_CXL_LANES / 2 + 1];
	struct petal_cxl *cxl = &hosts[0].cxl;
	uint8_t byte;

	(void)state;
	assert_ok(start(0));
	for (unsigned i = 0; i <= PETAL_CXL_LANES / 2; i++)
		assert_outcome(petal_cxl_dial(cxl, false, play.now_ns,
					      &streams[i]),
			       i < PETAL_CXL_LANES / 2 ? 0 : -EMLINK);
	pass(PETAL_CXL_SILENCE_NS, true, false);
	assert_int_equal(petal_cxl_receive(streams, &byte, 1), -ETIMEDOUT);
	assert_ok(start(1));
	hosts[1].cxl.own.version++;
	assert_ok(petal_cxl_dial(cxl, false, play.now_ns, streams));
	pass(PETAL_CXL_SILENCE_NS, true, true);
	assert_int_equal(petal_cxl_receive(streams, &byte, 1), -PETAL_EVERSION);
}

static void dial__waits_until_the_other_side_has_left_the_lane(void **state)
{
	struct petal_cxl_stream others[PETAL_CXL_LANES / 2 - 1];
	struct end *writer = hosts[0].ends, *reader = hosts[1].ends;

	(void)state;
	assert_ok(start(0));
	assert_ok(start(1));
	connect_from(0, false);
	for (unsigned i = 0; i < PETAL_CXL_LANES / 2 - 1; i++)
		assert_ok(petal_cxl_dial(&hosts[0].cxl, false, play.now_ns,
					 &others[i]));
	assert_int_equal(put(0, writer, 700), 700);
	hang_up(writer);
	assert_ok(dial(0, writer, false));
	assert_int_equal(writer->stream.lane, reader->stream.lane);
	step_both();
	assert_int_equal(get(1, reader, CHUNK), 700);
	assert_int_equal(get(1, reader, CHUNK), 0);
	hang_up(reader);
	step_both();
	assert_int_equal(writer->stream.stage, PETAL_CXL_RINGS);
	assert_int_equal(play.wrong, 0);
}

static void half_written_board__is_ignored(void **state)
{
	uint8_t *board = play.link->memory + PETAL_CXL_BOARD_BYTES;

	(void)state;
	begin();
	for (unsigned i = 0; i < sizeof(struct petal_cxl_board); i++) {
		board[i] ^= 1;
		assert_ok(step(0));
		board[i] ^= 1;
		assert_int_equal(get(0, hosts[0].ends, 1), -EAGAIN);
	}
	talk();
	assert_int_equal(play.wrong, 0);
}

static void damage__ends_only_its_stream(void **state)
{
	static const uint32_t lengths[] = { 0, 237, UINT32_MAX };
	struct petal_spsc *out = &hosts[1].ends[0].stream.out;
	struct end *other[] = { &hosts[0].ends[1], &hosts[1].ends[1] };

	(void)state;
	assert_true(start(0) == 0 && start(1) == 0);
	assert_ok(dial(0, other[0], false));
	step_both();
	assert_ok(answer_call(1, other[1]));
	for (unsigned what = 0; what < 5; what++) {
		ssize_t got = -EAGAIN;
		uint8_t *slot;

		connect_from(1, false);
		slot = petal_spsc_claim(out);
		if (what < 3) {
			memcpy(slot, &lengths[what], sizeof(uint32_t));
			petal_spsc_publish(out);
		} else if (what == 3) {
			put(1, hosts[1].ends, 200);
			play.link->memory[slot + 100 - play.link->side[1]] ^= 1;
		} else {
			hosts[1].cxl.own.counters[hosts[1].ends->stream.lane] +=
				6;
			pass(PETAL_CXL_BEAT_NS + PETAL_MS(50), true, true);
		}
		for (unsigned i = 0;
		     got == -EAGAIN && i < PETAL_SPSC_DOUBTS_MAX; i++)
			got = get(0, hosts[0].ends, CHUNK);
		assert_int_equal(got, -PETAL_ECORRUPT);
		hang_up(hosts[1].ends);
		assert_int_equal(put(0, other[0], 99), 99);
		assert_int_equal(get(1, other[1], CHUNK), 99);
	}
	assert_int_equal(play.wrong, 0);
}

/* Each byte of the caller's cursor and of its ring's header is wrong once. */
static void damaged_call__gives_no_wrong_byte(void **state)
{
	unsigned refused = 0;

	(void)state;
	assert_true(start(0) == 0 && start(1) == 0);
	for (unsigned i = 0; i < PETAL_SPSC_CURSOR_BYTES + RING_HEAD; i++) {
		assert_ok(dial(0, hosts[0].ends, false));
		step_both();
		assert_int_equal(hosts[0].ends->stream.lane, 0);
		play.link->memory[PETAL_CXL_LANES_AT + i] ^= 0x11;
		/* A host checks the copy that it has, which may be an older one. */
		memcpy(play.link->side[1] + PETAL_CXL_LANES_AT,
		       play.link->memory + PETAL_CXL_LANES_AT, 1024);
		assert_ok(answer_call(1, hosts[1].ends));
		step_both();
		put(0, hosts[0].ends, 300);
		put(1, hosts[1].ends, 300);
		get(0, hosts[0].ends, CHUNK);
		refused += get(1, hosts[1].ends, CHUNK) == -PETAL_ECORRUPT;
		hang_up(hosts[0].ends);
		hang_up(hosts[1].ends);
		step_both();
	}
	assert_true(refused >= 40);
	assert_int_equal(play.wrong, 0);
}

static void nap__grows_while_nothing_moves(void **state)
{
	const struct petal_cxl *cxl = &hosts[0].cxl;

	(void)state;
	begin();
	pass(PETAL_S(1), true, true);
	assert_int_equal(petal_cxl_nap_ns(cxl, play.now_ns), NAP_MAX_NS);
	put(0, hosts[0].ends, 1);
	assert_int_equal(petal_cxl_nap_ns(cxl, play.now_ns), 0);
	step(0);
	assert_int_equal(petal_cxl_nap_ns(cxl, play.now_ns + PETAL_US(50)), 0);
	assert_int_equal(petal_cxl_nap_ns(cxl, play.now_ns + PETAL_US(800)),
			 PETAL_US(100));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_flush__is_missed_when_it_is_left_out),
		TEST(streams__deliver_a_prefix_whatever_happens),
		TEST(silence__ends_the_streams_of_both_sides),
		TEST(fini__tells_the_other_side_and_frees_the_board),
		TEST(init__leaves_foreign_data_alone),
		TEST(second_host__cannot_take_a_living_side),
		TEST(dial__fails_without_lane_peer_or_version),
		TEST(dial__waits_until_the_other_side_has_left_the_lane),
		TEST(half_written_board__is_ignored),
		TEST(damage__ends_only_its_stream),
		TEST(damaged_call__gives_no_wrong_byte),
		TEST(nap__grows_while_nothing_moves),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The asking side. Each check sends requests over the control wire, one at a
 * time, and writes over the tested wire. Then the peer's CPU says what is in
 * its memory. An error of the tested wire ends the checks of this provider. An
 * error of the control wire ends everything.
 */
#include "fabric/wire/probe/probe.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <sodium.h>

#include "fabric/config/host.h"
#include "fabric/wire/probe/private.h"
#include "fabric/wire/service.h"
#include "shm/clock.h"
#include "shm/error.h"

#define EVENTS 16
#define WRITE_BYTES 4096u
#define WRITES_UNDER_WAY 48u
#define NUMBERS_IN_FLIGHT 8u
#define UNAIDED_TRIES 5u
#define UNAIDED_MS 100u
/* On a busy machine, a write gets the time of so many requests instead. */
#define UNAIDED_REQUESTS 20u

/*
 * How long a provider may take for a step. After that, the peer is asked so
 * many times.
 */
#define TRIED_NS PETAL_S(3)
#define TRIED_LOOKS 100u

/* How long to wait for bytes that arrive late. */
#define LATE_NS PETAL_MS(50)
#define LATE_QUICK_NS PETAL_MS(10)

static_assert(WRITES_UNDER_WAY + 2 <= PETAL_WIRE_WRITES_MAX,
	      "a record that wraps is two writes");

struct petal_probe_asker {
	struct petal_probe_options options;
	char host[80]; /* our own address, as the peer sees it */
	struct petal_wire *control;
	bool control_up;
	int control_status; /* the status of its DOWN */
	struct probe_answer answer;
	bool answered;
	uint64_t number;
	struct petal_wire *tried;
	struct petal_wire_region *region;
	uint8_t *memory;
	char address[80]; /* of the peer's tested wire */
	struct petal_wire_key key;
	bool up;
	bool downed; /* a DOWN has come after the last call */
	unsigned under_way;
	unsigned wrote; /* WROTE events with status 0 */
	unsigned failed;
	bool streams; /* each turn writes further numbers to the peer's first word */
	uint64_t streamed;  /* the last of these */
	uint64_t completed; /* the highest one that was reported as delivered */
};

/* Driving both wires. */

static int hear(struct petal_probe_asker *a,
		const struct petal_wire_event *event)
{
	const struct probe_answer *answer = &a->answer;

	if (event->length != sizeof(*answer))
		return -EPROTO;
	memcpy(&a->answer, event->bytes, sizeof(*answer));
	if (answer->magic != PROBE_MAGIC || answer->version != PROBE_VERSION ||
	    answer->number != a->number || a->answered || answer->status > 0 ||
	    answer->status < -PETAL_EHUGEPAGES ||
	    memchr(answer->address, '\0', sizeof(answer->address)) == NULL)
		return -EPROTO;
	a->answered = true;
	return 0;
}

static int poll_control(struct petal_probe_asker *a)
{
	struct petal_wire_event events[EVENTS];
	int count = petal_wire_poll(a->control, events, EVENTS);
	int err = 0;

	for (int i = 0; i < count; i++) {
		if (events[i].peer != PROBE_ANSWERER)
			continue;
		if (events[i].type == PETAL_WIRE_UP) {
			a->control_up = true;
		} else if (events[i].type == PETAL_WIRE_DOWN) {
			a->control_up = false;
			a->control_status = events[i].status;
		} else if (events[i].type == PETAL_WIRE_MESSAGE && err == 0) {
			err = hear(a, &events[i]);
		}
	}
	return err < 0 ? err : count;
}

static int poll_tried(struct petal_probe_asker *a)
{
	struct petal_wire_event events[EVENTS];
	int count = petal_wire_poll(a->tried, events, EVENTS);

	for (int i = 0; i < count; i++) {
		if (events[i].peer != PROBE_ANSWERER)
			continue;
		if (events[i].type == PETAL_WIRE_UP) {
			a->up = true;
		} else if (events[i].type == PETAL_WIRE_DOWN) {
			a->up = false;
			a->downed = true;
		} else if (events[i].type == PETAL_WIRE_WROTE) {
			a->under_way--;
			a->wrote += events[i].status == 0;
			a->failed += events[i].status != 0;
			if (events[i].status == 0)
				a->completed =
					MAX(a->completed, events[i].cookie);
		}
	}
	return count;
}

static void stream_numbers(struct petal_probe_asker *a)
{
	while (a->streams && a->under_way < NUMBERS_IN_FLIGHT) {
		uint64_t number = a->streamed + 1;
		uint8_t *source = a->memory + number % PETAL_WIRE_WRITES_MAX *
						      sizeof(number);

		memcpy(source, &number, sizeof(number));
		if (petal_wire_write(a->tried, PROBE_ANSWERER, a->region,
				     source, sizeof(number), &a->key, 0, false,
				     0, number) < 0)
			return;
		a->streamed = number;
		a->under_way++;
	}
}

/*
 * Handles what has come, or sleeps until something comes, until the deadline at
 * most.
 */
static int turn(struct petal_probe_asker *a, uint64_t until_ns)
{
	uint64_t now_ns = petal_clock_now_ns();
	struct pollfd fds[2] = {
		{ .fd = petal_wire_fd(a->control), .events = POLLIN },
		{ .fd = -1, .events = POLLIN },
	};
	int count = poll_control(a);
	int armed;

	if (count < 0)
		return count;
	if (a->control_status != 0)
		return a->control_status;
	if (a->tried != NULL)
		count += poll_tried(a);
	stream_numbers(a);
	if (count > 0 || now_ns >= until_ns)
		return 0;
	armed = petal_wire_arm(a->control);
	if (armed == 0 && a->tried != NULL) {
		fds[1].fd = petal_wire_fd(a->tried);
		armed = petal_wire_arm(a->tried);
	}
	if (armed < 0)
		return armed;
	if (armed == 0 &&
	    poll(fds, 2, (int)((until_ns - now_ns) / 1000000) + 1) < 0 &&
	    errno != EINTR)
		return -errno;
	return 0;
}

static bool is_due(uint64_t until_ns)
{
	return petal_clock_now_ns() >= until_ns;
}

/* Polls for the whole time, whatever comes. */
static int idle(struct petal_probe_asker *a, uint64_t for_ns)
{
	uint64_t until_ns = petal_clock_now_ns() + for_ns;
	int err = 0;

	while (err == 0 && !is_due(until_ns))
		err = turn(a, until_ns);
	return err;
}

/*
 * Sends a request, and waits for its answer. Returns an error of the control
 * wire. The peer's own result is in a->answer.status.
 */
static int ask(struct petal_probe_asker *a, const struct probe_request *what)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_PROBE_PATIENCE_NS;
	struct probe_request request = *what;
	int err;

	request.magic = PROBE_MAGIC;
	request.version = PROBE_VERSION;
	request.number = ++a->number;
	a->answered = false;
	err = petal_wire_send(a->control, PROBE_ANSWERER, &request,
			      sizeof(request));
	while (err == 0 && !a->answered) {
		if (is_due(until_ns))
			return -ETIMEDOUT;
		err = turn(a, until_ns);
	}
	return err;
}

/*
 * Sends a request without arguments. An error of the control wire is returned.
 * An error of the provider goes into @ret_status, for its row.
 */
static int ask_for(struct petal_probe_asker *a, enum probe_verb verb,
		   int *ret_status)
{
	struct probe_request request = { .verb = (uint16_t)verb };
	int err = ask(a, &request);

	if (err == 0)
		*ret_status = (int)a->answer.status;
	return err;
}

static int ask_seed(struct petal_probe_asker *a, enum probe_verb verb,
		    uint64_t seed)
{
	struct probe_request request = { .verb = (uint16_t)verb, .seed = seed };

	return ask(a, &request);
}

static int ask_look(struct petal_probe_asker *a, uint64_t seed, uint64_t offset,
		    uint64_t length, uint64_t *ret_wrong)
{
	struct probe_request request = {
		.verb = PROBE_LOOK,
		.seed = seed,
		.offset = offset,
		.length = length,
	};
	int err = ask(a, &request);

	if (err == 0 && (a->answer.status != 0 || a->answer.wrong > length))
		err = -EPROTO;
	if (err == 0)
		*ret_wrong = a->answer.wrong;
	return err;
}

static int ask_hold(struct petal_probe_asker *a, uint64_t length_ms)
{
	struct probe_request request = {
		.verb = PROBE_HOLD,
		.length = length_ms,
	};

	return ask(a, &request);
}

static int ask_key(struct petal_probe_asker *a, int *ret_status)
{
	int err = ask_for(a, PROBE_LEND, ret_status);

	if (err == 0 && *ret_status == 0) {
		a->key = a->answer.key;
		if (a->key.bytes != PROBE_BYTES)
			err = -EPROTO;
	}
	return err;
}

/*
 * Waits for the tested wire. When the time is over, a busy machine may not have
 * let the wire work yet. So the peer is then asked several times. Before each
 * answer, both sides have looked at this wire once more. After that, nothing
 * more will come.
 */

struct patience {
	uint64_t until_ns;
	unsigned looks;
};

static struct patience patience_of(uint64_t for_ns)
{
	return (struct patience){ .until_ns = petal_clock_now_ns() + for_ns };
}

static bool is_patient(const struct patience *patience)
{
	return patience->looks < TRIED_LOOKS || !is_due(patience->until_ns);
}

static int wait_tried(struct petal_probe_asker *a, struct patience *patience)
{
	int status;

	if (!is_due(patience->until_ns))
		return turn(a, patience->until_ns);
	patience->looks++;
	return ask_for(a, PROBE_STATE, &status);
}

static int call_tried(struct petal_probe_asker *a, uint64_t *ret_ns,
		      int *ret_status)
{
	uint64_t since_ns = petal_clock_now_ns();
	struct patience patience = patience_of(TRIED_NS);
	int err = 0;

	while (err == 0 && !a->up && is_patient(&patience)) {
		int called = petal_wire_connect(a->tried, PROBE_ANSWERER,
						a->address);

		a->downed = false;
		if (called < 0 && called != -EALREADY && called != -EISCONN) {
			*ret_status = called;
			return 0;
		}
		while (err == 0 && !a->up && !a->downed &&
		       is_patient(&patience))
			err = wait_tried(a, &patience);
	}
	*ret_ns = petal_clock_now_ns() - since_ns;
	*ret_status = a->up ? 0 : -ETIMEDOUT;
	return err;
}

/*
 * Waits for the end of the connection. If a fence has not ended it, this side
 * does.
 */
static int lose_tried(struct petal_probe_asker *a, int *ret_status)
{
	struct patience patience = patience_of(TRIED_NS);
	int err = 0;

	if (a->up)
		petal_wire_drop(a->tried, PROBE_ANSWERER);
	while (err == 0 && a->up && is_patient(&patience))
		err = wait_tried(a, &patience);
	*ret_status = a->up ? -ETIMEDOUT : 0;
	return err;
}

static int write_tried(struct petal_probe_asker *a, uint64_t offset,
		       uint64_t length, bool notify)
{
	int err = petal_wire_write(a->tried, PROBE_ANSWERER, a->region,
				   a->memory + offset, length, &a->key, offset,
				   notify, 1, 0);

	if (err == 0)
		a->under_way++;
	return err;
}

/* Waits until no write is in flight, or the time is over. */
static int settle(struct petal_probe_asker *a, uint64_t for_ns)
{
	uint64_t until_ns = petal_clock_now_ns() + for_ns;
	int err = 0;

	while (err == 0 && a->under_way > 0 && !is_due(until_ns))
		err = turn(a, until_ns);
	return err;
}

/* Waits until no write is in flight. Gives up if the rest will never end. */
static int finish(struct petal_probe_asker *a)
{
	struct patience patience = patience_of(TRIED_NS);
	int err = 0;

	while (err == 0 && a->under_way > 0 && is_patient(&patience))
		err = wait_tried(a, &patience);
	return err;
}

/* The checks. */

static unsigned rounds(const struct petal_probe_asker *a, unsigned many)
{
	return a->options.quick ? (many + 9) / 10 : many;
}

static uint64_t late_ns(const struct petal_probe_asker *a)
{
	return a->options.quick ? LATE_QUICK_NS : LATE_NS;
}

static uint64_t draw(void)
{
	uint64_t value;

	randombytes_buf(&value, sizeof(value));
	return value;
}

/*
 * Writes while the peer leaves the wire alone. If the write is reported, but
 * has not arrived, it was reported too early.
 */
static int try_early(struct petal_probe_asker *a, struct petal_probe_row *row,
		     uint64_t seed, uint64_t offset)
{
	uint64_t hold_ms = a->options.quick ? 5 : 20;
	unsigned before = a->wrote;
	uint64_t wrong;
	int err = ask_hold(a, 2 * hold_ms);

	if (err == 0)
		row->status = write_tried(a, offset, WRITE_BYTES, false);
	if (err == 0 && row->status == 0)
		err = settle(a, PETAL_MS(hold_ms));
	if (err < 0 || row->status < 0)
		return err;
	if (a->wrote != before) {
		err = ask_look(a, seed, offset, WRITE_BYTES, &wrong);
		if (err == 0 && wrong > 0)
			row->early++;
	}
	return err < 0 ? err : ask_for(a, PROBE_GO, &row->status);
}

static int check_landed(struct petal_probe_asker *a,
			struct petal_probe_row *row)
{
	int err = 0;

	for (unsigned i = 0; err == 0 && i < rounds(a, 20); i++) {
		uint64_t seed = draw();
		uint64_t offset = draw() % (PROBE_BYTES - WRITE_BYTES);
		unsigned before = a->wrote;
		uint64_t wrong = 0;

		probe_pattern(seed, offset, a->memory + offset, WRITE_BYTES);
		err = try_early(a, row, seed, offset);
		if (err == 0 && row->status == 0)
			err = finish(a);
		if (err < 0 || row->status < 0)
			return err;
		if (a->wrote == before) {
			row->status = a->up ? -ETIMEDOUT : -ECONNRESET;
			return 0;
		}
		row->writes++;
		err = ask_look(a, seed, offset, WRITE_BYTES, &wrong);
		if (err < 0 || wrong == 0)
			continue;
		/*
		 * The bytes are not there. If they still come, they were only
		 * late.
		 */
		err = idle(a, late_ns(a));
		if (err == 0)
			err = ask_look(a, seed, offset, WRITE_BYTES, &wrong);
		if (wrong > 0)
			row->lost++;
	}
	return err;
}

/*
 * Writes after a fence, like a deposed primary that does not know of it. A
 * fence closes either the memory (PROBE_TAKE) or the connection (PROBE_DROP).
 */
static int try_fence(struct petal_probe_asker *a, struct petal_probe_row *row,
		     enum probe_verb fence)
{
	uint64_t seed = draw();
	uint64_t offset = draw() % (PROBE_BYTES - WRITE_BYTES);
	unsigned before = a->wrote;
	uint64_t wrong = 0;
	int err = ask_seed(a, PROBE_FILL, seed);

	if (err == 0)
		err = ask_for(a, fence, &row->status);
	if (err < 0 || row->status < 0)
		return err;
	probe_pattern(~seed, offset, a->memory + offset, WRITE_BYTES);
	write_tried(a, offset, WRITE_BYTES, false);
	err = finish(a);
	if (err == 0)
		err = idle(a, late_ns(a));
	row->fences++;
	row->fence_reported += a->wrote != before;
	if (err == 0)
		err = ask_look(a, seed, 0, PROBE_BYTES, &wrong);
	row->fence_landed += wrong > 0;
	return err;
}

/* P2 and P4: tests each fence, and connects again. */
static int check_fenced(struct petal_probe_asker *a,
			struct petal_probe_row *row)
{
	int err = 0;

	for (unsigned i = 0; i < 2 * rounds(a, 5); i++) {
		uint64_t took_ns = 0;

		err = try_fence(a, row, i % 2 == 0 ? PROBE_TAKE : PROBE_DROP);
		if (err == 0 && row->status == 0)
			err = lose_tried(a, &row->status);
		if (err == 0 && row->status == 0)
			err = call_tried(a, &took_ns, &row->status);
		if (took_ns > row->again_ns)
			row->again_ns = took_ns;
		if (err == 0 && row->status == 0)
			err = ask_key(a, &row->status);
		if (err < 0 || row->status < 0)
			break;
	}
	return err;
}

/*
 * Chooses a length from 64 to 65536 bytes. Short and long records are equally
 * frequent, and each tenth has 4 KiB.
 */
static uint32_t draw_length(uint64_t order)
{
	uint64_t most = UINT64_C(128) << (draw() % 10);
	uint64_t length = sizeof(struct probe_record) +
			  draw() % (most - sizeof(struct probe_record) + 1);

	if (order % 10 == 0)
		return 4096;
	return (uint32_t)(length < PROBE_RECORD_MAX ? length
						    : PROBE_RECORD_MAX);
}

static int write_record(struct petal_probe_asker *a, uint64_t pos,
			const uint8_t *record, uint32_t length)
{
	uint64_t at = pos & (PROBE_BYTES - 1);
	uint64_t first = PROBE_BYTES - at;
	int err;

	if (first > length)
		first = length;
	memcpy(a->memory + at, record, first);
	memcpy(a->memory, record + first, length - first);
	/* Write the end first, because no provider has to keep an order. */
	err = first < length ? write_tried(a, 0, length - first, false) : 0;
	return err < 0 ? err : write_tried(a, at, first, false);
}

/* Waits until the peer has read up to a position, or cannot go on. */
static int wait_read(struct petal_probe_asker *a, uint64_t records,
		     uint64_t pos, struct petal_probe_row *row)
{
	struct patience patience = patience_of(TRIED_NS);
	uint64_t read = 0;
	int err;

	do {
		err = ask_for(a, PROBE_STATE, &row->status);
		row->torn = a->answer.torn > 0;
		if (err < 0 || row->torn > 0 || a->answer.pos >= pos)
			return err;
		if (a->answer.records > records)
			return -EPROTO;
		if (!a->up)
			row->status = -ECONNRESET;
		if (row->status < 0)
			return 0;
		patience.looks++;
		if (a->answer.records > read)
			patience = patience_of(TRIED_NS);
		read = a->answer.records;
	} while (is_patient(&patience));
	row->stuck = (uint32_t)(records - a->answer.records);
	return 0;
}

static int check_whole(struct petal_probe_asker *a, struct petal_probe_row *row)
{
	uint8_t *record = malloc(PROBE_RECORD_MAX);
	unsigned many = rounds(a, 2000);
	uint64_t seed = draw();
	uint64_t read_pos = 0;
	uint64_t pos = 0;
	int err = record == NULL ? -ENOMEM : ask_seed(a, PROBE_READ, seed);

	while (err == 0 && row->status == 0 && row->records < many) {
		uint32_t length = draw_length(row->records);

		if (pos + length - read_pos > PROBE_BYTES / 2) {
			err = wait_read(a, row->records, pos, row);
			read_pos = pos;
			if (row->torn > 0 || row->stuck > 0)
				break;
			continue;
		}
		if (a->under_way > WRITES_UNDER_WAY) {
			err = turn(a, petal_clock_now_ns() +
					      PETAL_PROBE_PATIENCE_NS);
			continue;
		}
		probe_record_make(seed, row->records, length, record);
		row->status = write_record(a, pos, record, length);
		pos += length;
		row->records++;
	}
	if (err == 0 && row->status == 0 && row->torn == 0 && row->stuck == 0)
		err = wait_read(a, row->records, pos, row);
	free(record);
	return err < 0 ? err : finish(a);
}

/*
 * Sends nothing for a while. If the peer wakes up all the same, it does not
 * sleep.
 */
static int check_idle(struct petal_probe_asker *a, struct petal_probe_row *row)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(100) };
	uint64_t before;
	int err = ask_for(a, PROBE_STATE, &row->status);

	if (a->options.quick)
		pause.tv_nsec = (long)PETAL_MS(20);
	before = a->answer.turns;
	nanosleep(&pause, NULL);
	if (err == 0)
		err = ask_for(a, PROBE_STATE, &row->status);
	row->idle_ns = (uint64_t)pause.tv_nsec;
	row->idle_turns = a->answer.turns - before;
	return err;
}

static int check_asleep(struct petal_probe_asker *a,
			struct petal_probe_row *row)
{
	struct timespec pause = { .tv_nsec = (long)PETAL_MS(10) };
	int err = check_idle(a, row);

	for (unsigned i = 0; err == 0 && i < rounds(a, 20); i++) {
		uint64_t since_ns, took_ns;

		nanosleep(&pause, NULL);
		since_ns = petal_clock_now_ns();
		row->status = write_tried(a, 0, WRITE_BYTES, true);
		if (row->status < 0)
			return 0;
		err = settle(a, PETAL_PROBE_PATIENCE_NS);
		took_ns = petal_clock_now_ns() - since_ns;
		row->naps++;
		if (a->under_way > 0) {
			row->missed++;
			break;
		}
		if (took_ns > row->wake_ns)
			row->wake_ns = took_ns;
	}
	return err;
}

/* Completions. Their errors go into @ret_status, because replication does not need them. */

/*
 * The peer's hold begins after the request, so a write that ends in less time was not helped.
 * @hold_ms grows for the next try if the request was slow.
 */
static int try_unaided(struct petal_probe_asker *a, struct petal_probe_row *row,
		       uint64_t *hold_ms, int *ret_status)
{
	uint64_t begin_ns = petal_clock_now_ns(), asked_ns;
	uint64_t hold_ns = PETAL_MS(*hold_ms);
	unsigned before = a->wrote;
	int err = ask_hold(a, *hold_ms);

	/* An older release refuses a long hold. */
	if (err < 0 || a->answer.status != 0)
		return err;
	asked_ns = petal_clock_now_ns() - begin_ns;
	*hold_ms = MIN(MAX(*hold_ms, UNAIDED_REQUESTS * asked_ns / PETAL_MS(1)),
		       PROBE_HOLD_MS);
	*ret_status = write_tried(a, 0, WRITE_BYTES, false);
	if (*ret_status < 0)
		return 0;
	err = settle(a, hold_ns);
	row->is_one_sided = a->wrote != before && !is_due(begin_ns + hold_ns);
	if (err == 0)
		err = ask_for(a, PROBE_GO, ret_status);
	return err < 0 ? err : finish(a);
}

/* The peer ends the connection in the middle of a stream of rising numbers. */
static int try_shut(struct petal_probe_asker *a, struct petal_probe_row *row,
		    int *ret_status)
{
	struct patience patience = patience_of(TRIED_NS);
	uint64_t first = a->streamed + 1, found, took_ns;
	bool is_ready;
	int err;

	/* An adapter completes writes even before the peer's wire has reported the connection. */
	a->streams = true;
	do {
		err = ask_for(a, PROBE_STATE, ret_status);
		is_ready = a->answer.is_up && a->completed >= first;
		patience.looks++;
	} while (err == 0 && !is_ready && is_patient(&patience));
	*ret_status = -ETIMEDOUT;
	if (err == 0 && is_ready)
		err = ask_for(a, PROBE_DROP, ret_status);
	a->streams = false;
	found = a->answer.word;
	if (err == 0 && *ret_status == 0)
		err = finish(a);
	if (err == 0 && *ret_status == 0)
		err = lose_tried(a, ret_status);
	if (err < 0 || *ret_status < 0)
		return err;
	row->shuts++;
	row->shuts_missed += a->completed > found || found > a->streamed;
	return call_tried(a, &took_ns, ret_status);
}

static int check_completions(struct petal_probe_asker *a,
			     struct petal_probe_row *row)
{
	uint64_t hold_ms = UNAIDED_MS;
	int err = 0, status = 0;

	if (!petal_wire_may_be_one_sided(a->tried))
		return 0;
	for (unsigned i = 0;
	     err == 0 && status == 0 && !row->is_one_sided && i < UNAIDED_TRIES;
	     i++)
		err = try_unaided(a, row, &hold_ms, &status);
	for (unsigned i = 0;
	     err == 0 && status == 0 && row->is_one_sided && i < rounds(a, 50);
	     i++)
		err = try_shut(a, row, &status);
	if (status < 0)
		row->shuts = 0;
	return err;
}

/* Testing one provider. */

static int open_tried(struct petal_probe_asker *a, const char *provider,
		      struct petal_probe_row *row)
{
	struct probe_request request = { .verb = PROBE_OPEN };
	uint64_t took_ns;
	int err;

	row->status = petal_wire_look(provider);
	if (row->status == 0)
		row->status = probe_wire_open(&a->options, PROBE_ASKER,
					      provider, a->host, &a->tried);
	if (row->status < 0)
		return 0;
	strncpy(request.provider, provider, sizeof(request.provider) - 1);
	err = ask(a, &request);
	if (err < 0)
		return err;
	row->status = (int)a->answer.status;
	memcpy(a->address, a->answer.address, sizeof(a->address));
	if (row->status == 0)
		row->status = petal_wire_register(a->tried, a->memory,
						  PROBE_BYTES, &a->region);
	if (row->status == 0)
		err = ask_key(a, &row->status);
	if (err == 0 && row->status == 0)
		err = call_tried(a, &took_ns, &row->status);
	return err;
}

static void shut_tried(struct petal_probe_asker *a)
{
	petal_wire_close(a->tried);
	a->tried = NULL;
	a->region = NULL;
	a->up = false;
	a->downed = false;
	a->under_way = 0;
}

typedef int check_fn(struct petal_probe_asker *a, struct petal_probe_row *row);

int petal_probe_ask(struct petal_probe_asker *a, const char *provider,
		    struct petal_probe_row *ret_row)
{
	/* P4 is tested together with P2, because it needs a fence. */
	static check_fn *const checks[PETAL_PROBE_CHECKS] = {
		[PETAL_PROBE_LANDED] = check_landed,
		[PETAL_PROBE_FENCED] = check_fenced,
		[PETAL_PROBE_WHOLE] = check_whole,
		[PETAL_PROBE_ASLEEP] = check_asleep,
	};
	int err, status;

	memset(ret_row, 0, sizeof(*ret_row));
	strncpy(ret_row->provider, provider, sizeof(ret_row->provider) - 1);
	err = open_tried(a, provider, ret_row);
	for (unsigned i = 0; i < PETAL_PROBE_CHECKS; i++) {
		if (err < 0 || ret_row->status < 0)
			break;
		ret_row->reached = (enum petal_probe_check)i;
		if (checks[i] != NULL)
			err = checks[i](a, ret_row);
	}
	if (err == 0 && ret_row->status == 0)
		err = check_completions(a, ret_row);
	shut_tried(a);
	if (err < 0) {
		ret_row->status = err;
		return err;
	}
	return ask_for(a, PROBE_SHUT, &status);
}

/* Calling the peer. */

/* Makes a socket address. The port does not matter, because nothing is sent. */
static socklen_t sockaddr_of(const struct in6_addr *host,
			     struct sockaddr_storage *ret_peer)
{
	struct sockaddr_in6 v6 = { .sin6_family = AF_INET6,
				   .sin6_port = htons(9),
				   .sin6_addr = *host };
	struct sockaddr_in v4 = { .sin_family = AF_INET, .sin_port = htons(9) };

	if (!IN6_IS_ADDR_V4MAPPED(host)) {
		memcpy(ret_peer, &v6, sizeof(v6));
		return sizeof(v6);
	}
	memcpy(&v4.sin_addr, host->s6_addr + 12, sizeof(v4.sin_addr));
	memcpy(ret_peer, &v4, sizeof(v4));
	return sizeof(v4);
}

/*
 * Finds the address from which the kernel would send to the peer. A connected
 * datagram socket tells that, without sending anything.
 */
static int find_host(struct petal_probe_asker *a)
{
	struct sockaddr_storage peer, own = { 0 };
	const struct sockaddr_in6 *v6 = (const void *)&own;
	const struct sockaddr_in *v4 = (const void *)&own;
	socklen_t size, own_size = sizeof(own);
	char text[INET6_ADDRSTRLEN] = "";
	struct in6_addr host;
	int fd, err = petal_host_of(a->options.peer, &host);

	if (err < 0)
		return err;
	size = sockaddr_of(&host, &peer);
	fd = socket(peer.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	if (connect(fd, (struct sockaddr *)&peer, size) < 0 ||
	    getsockname(fd, (struct sockaddr *)&own, &own_size) < 0)
		err = -errno;
	close(fd);
	if (own.ss_family == AF_INET6) {
		inet_ntop(AF_INET6, &v6->sin6_addr, text, sizeof(text));
		snprintf(a->host, sizeof(a->host), "[%s]:0", text);
	} else {
		inet_ntop(AF_INET, &v4->sin_addr, text, sizeof(text));
		snprintf(a->host, sizeof(a->host), "%s:0", text);
	}
	return err;
}

/*
 * Connects the control wire. On a busy machine the peer may answer later than
 * the wire waits, so this is tried again.
 */
static int call_control(struct petal_probe_asker *a)
{
	uint64_t until_ns = petal_clock_now_ns() + PETAL_PROBE_PATIENCE_NS;
	int err;

	do {
		a->control_status = 0;
		err = petal_wire_connect(a->control, PROBE_ANSWERER,
					 a->options.peer);
		while (err == 0 && !a->control_up)
			err = turn(a, until_ns + PETAL_WIRE_CONNECT_NS);
	} while (err == -ETIMEDOUT && !is_due(until_ns));
	return err;
}

int petal_probe_call(const struct petal_probe_options *options,
		     struct petal_probe_asker **ret_asker)
{
	struct petal_probe_asker *a = calloc(1, sizeof(*a));
	int err;

	if (a == NULL)
		return -ENOMEM;
	a->options = *options;
	a->memory = mmap(NULL, PROBE_BYTES, PROT_READ | PROT_WRITE,
			 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	err = a->memory == MAP_FAILED ? -ENOMEM : find_host(a);
	if (err == 0)
		err = probe_wire_open(options, PROBE_ASKER, "tcp", a->host,
				      &a->control);
	if (err == 0)
		err = call_control(a);
	if (err < 0) {
		petal_probe_hang_up(a);
		return err;
	}
	*ret_asker = a;
	return 0;
}

void petal_probe_hang_up(struct petal_probe_asker *a)
{
	if (a == NULL)
		return;
	petal_wire_close(a->tried);
	petal_wire_close(a->control);
	if (a->memory != MAP_FAILED)
		munmap(a->memory, PROBE_BYTES);
	sodium_memzero(a, sizeof(*a));
	free(a);
}

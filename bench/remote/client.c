/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The client of a leg. It warms up, waits for all answers, reads the meters, measures, waits for
 * all answers, and reads the meters again. So the meters cover exactly the requests that count.
 */
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>

#include "bench/remote/line.h"
#include "bench/remote/side.h"

/* A stream reads the clock once for so many messages. */
#define STREAM_BATCH 256u

/* One thread. The number of a request, modulo RPC_WINDOW_MAX, is its slot. */
struct driver {
	struct rpc_end end;
	pthread_t thread;
	uint64_t for_ns, posted, answered, unsent;
	unsigned free[RPC_WINDOW_MAX], free_count;
	struct {
		uint64_t sequence, due_ns; /* due_ns is 0 in a free slot */
	} slots[RPC_WINDOW_MAX];
	struct petal_histogram samples;
};

static struct driver drivers[RPC_PAIRS_MAX + 1];

static int meter_ask(const struct rpc_end *end, struct rpc_meter *ret_meter)
{
	char line[RPC_LINE_BYTES], *at = line;
	uint64_t numbers[3];
	int err = rpc_line_say(end->control_fd, "mark");

	if (err == 0)
		err = rpc_line_hear(end->control_fd,
				    petal_clock_now_ns() + RPC_PATIENCE_NS,
				    line);
	if (err < 0)
		return err;
	if (!rpc_line_numbers(&at, UINT64_MAX, numbers, 3))
		return -EPROTO;
	*ret_meter = (struct rpc_meter){ numbers[0], numbers[1], numbers[2] };
	return 0;
}

int rpc_mark(const struct rpc_end *end, bool is_after)
{
	struct rpc_meter *meters = end->board->meters[is_after];
	int err;

	if (is_after)
		rpc_meter_read(end->board, &meters[0]);
	err = end->control_fd < 0 ? 0 : meter_ask(end, &meters[1]);
	if (!is_after)
		rpc_meter_read(end->board, &meters[0]);
	return err;
}

static int post(struct driver *driver, uint64_t due_ns)
{
	unsigned slot = driver->free[driver->free_count - 1];
	uint64_t sequence = driver->posted * RPC_WINDOW_MAX + slot;
	int err = driver->end.leg->way->post(&driver->end, sequence);

	if (err < 0)
		return err;
	driver->slots[slot].sequence = sequence;
	driver->slots[slot].due_ns = due_ns;
	driver->free_count--;
	driver->posted++;
	return 0;
}

static int await(struct driver *driver, uint64_t deadline_ns,
		 uint64_t *ret_now_ns)
{
	uint64_t sequence = 0;
	int err = driver->end.leg->way->await(&driver->end, deadline_ns,
					      &sequence);
	unsigned slot = sequence % RPC_WINDOW_MAX;

	*ret_now_ns = petal_clock_now_ns();
	if (err != 0)
		return err < 0 ? err : 0;
	if (driver->slots[slot].due_ns == 0 ||
	    driver->slots[slot].sequence != sequence)
		return -EBADMSG;
	petal_histogram_record(&driver->samples,
			       *ret_now_ns - driver->slots[slot].due_ns);
	driver->slots[slot].due_ns = 0;
	driver->free[driver->free_count++] = slot;
	driver->answered++;
	/* Without this gap, the short pauses of the bulk would give most of the samples. */
	if (driver->end.leg->bulk_bytes && !driver->end.is_bulk) {
		poll(NULL, 0, 1);
		*ret_now_ns = petal_clock_now_ns();
	}
	if (driver->end.leg->pause_ns) {
		uint64_t until_ns = *ret_now_ns + driver->end.leg->pause_ns;

		if (!driver->end.leg->spin)
			rpc_poll(-1, 0, until_ns);
		do
			*ret_now_ns = petal_clock_now_ns();
		while (*ret_now_ns < until_ns);
	}
	return 0;
}

static uint64_t due_after_ns(const struct rpc_leg *leg, uint64_t requests)
{
	return requests * PETAL_S(1) / leg->due_per_s;
}

/* A request that never left has waited at least until now. */
static void count_unsent(struct driver *driver, uint64_t begin_ns,
			 uint64_t sent, uint64_t now_ns)
{
	const struct rpc_leg *leg = driver->end.leg;

	for (; due_after_ns(leg, sent) < driver->for_ns; sent++) {
		petal_histogram_record(&driver->samples,
				       now_ns - begin_ns -
					       due_after_ns(leg, sent));
		driver->unsent++;
	}
}

/* At a fixed rate, late requests may leave for as long again as the leg lasts. */
static int call(struct driver *driver)
{
	const struct rpc_leg *leg = driver->end.leg;
	uint64_t begin_ns = petal_clock_now_ns(), now_ns = begin_ns,
		 before = driver->posted;
	uint64_t end_ns = begin_ns + driver->for_ns;
	int err = 0;

	while (err == 0) {
		uint64_t sent = driver->posted - before;
		uint64_t due_ns = leg->due_per_s
					  ? begin_ns + due_after_ns(leg, sent)
					  : now_ns;
		bool has_more = due_ns < end_ns &&
				now_ns < end_ns + driver->for_ns;
		bool may_post = has_more && driver->free_count > 0;

		if (may_post && due_ns <= now_ns) {
			err = post(driver, due_ns);
			if (err == -EAGAIN)
				err = await(driver, PETAL_CLOCK_NEVER, &now_ns);
			else if (driver->free_count > 0)
				now_ns = petal_clock_now_ns();
		} else if (driver->free_count < leg->window) {
			err = await(driver,
				    may_post ? due_ns : PETAL_CLOCK_NEVER,
				    &now_ns);
		} else if (has_more) {
			if (!leg->spin)
				rpc_poll(-1, 0, due_ns);
			now_ns = petal_clock_now_ns();
		} else {
			break;
		}
	}
	if (err == 0 && leg->due_per_s)
		count_unsent(driver, begin_ns, driver->posted - before, now_ns);
	return err;
}

/* A stream ends when the server has checked its last message. */
static int stream(struct driver *driver)
{
	struct rpc_end *end = &driver->end;
	const struct rpc_way *way = end->leg->way;
	uint64_t end_ns = petal_clock_now_ns() + driver->for_ns,
		 before = driver->posted, unused;
	struct rpc_meter far = { 0 };
	int err = 0;

	while (err >= 0 &&
	       (driver->posted % STREAM_BATCH || driver->posted == before ||
		!petal_clock_has_come(end_ns))) {
		err = way->post(end, driver->posted);
		driver->posted += err == 0;
		if (err == -EAGAIN)
			err = way->await(end, PETAL_CLOCK_NEVER, &unused);
	}
	while (err >= 0 && far.served < driver->posted) {
		err = way->await(end, PETAL_CLOCK_NEVER, &unused);
		if (err >= 0)
			err = meter_ask(end, &far);
	}
	driver->answered = driver->posted - before;
	return err < 0 ? err : 0;
}

static int drive(struct driver *driver)
{
	driver->answered = driver->unsent = 0;
	petal_histogram_init(&driver->samples);
	return driver->end.leg->answer_bytes ? call(driver) : stream(driver);
}

static void *drive_thread(void *arg)
{
	struct driver *driver = arg;
	int err = drive(driver);

	if (err < 0)
		rpc_exit(&driver->end, err);
	return NULL;
}

static int drive_all(const struct rpc_leg *leg, uint64_t for_ns)
{
	int err = 0;

	for (unsigned i = 0; i < leg->pairs; i++)
		drivers[i].for_ns = for_ns;
	for (unsigned i = 1; i < leg->pairs && err == 0; i++)
		err = -pthread_create(&drivers[i].thread, NULL, drive_thread,
				      &drivers[i]);
	if (err == 0)
		err = drive(&drivers[0]);
	for (unsigned i = 1; i < leg->pairs && err == 0; i++)
		pthread_join(drivers[i].thread, NULL);
	return err;
}

static int connect_one(struct driver *driver, const struct rpc_end *end,
		       bool is_bulk)
{
	driver->end = *end;
	driver->end.is_bulk = is_bulk;
	driver->end.bytes = is_bulk ? end->leg->bulk_bytes : end->leg->bytes;
	for (; driver->free_count < end->leg->window; driver->free_count++)
		driver->free[driver->free_count] = driver->free_count;
	return end->leg->way->connect(&driver->end);
}

static int connect_all(struct rpc_end *end)
{
	const struct rpc_leg *leg = end->leg;
	struct driver *bulk = &drivers[RPC_PAIRS_MAX];
	int err = leg->way->begin ? leg->way->begin(end) : 0;

	for (unsigned i = 0; i < leg->pairs && err == 0; i++)
		err = connect_one(&drivers[i], end, false);
	if (err < 0 || !leg->bulk_bytes)
		return err;
	/* The bulk runs until the process ends. */
	bulk->for_ns = PETAL_S(3600);
	err = connect_one(bulk, end, true);
	return err < 0 ? err
		       : -pthread_create(&bulk->thread, NULL, drive_thread,
					 bulk);
}

static int measure(struct rpc_end *end)
{
	const struct rpc_leg *leg = end->leg;
	struct rpc_board *board = end->board;
	uint64_t begin_ns;
	/* The first request may have to make the connection, so it comes before the warm-up. */
	int err = drive_all(leg, 1);

	if (err == 0)
		err = drive_all(leg, leg->warm_ns);
	if (err == 0)
		err = rpc_mark(end, false);
	begin_ns = petal_clock_now_ns();
	if (err == 0)
		err = drive_all(leg, leg->for_ns);
	board->wall_ns = petal_clock_now_ns() - begin_ns;
	if (leg->due_per_s && board->wall_ns < leg->for_ns)
		board->wall_ns = leg->for_ns;
	if (err == 0)
		err = rpc_mark(end, true);
	for (unsigned i = 0; i < leg->pairs && err == 0; i++) {
		petal_histogram_merge(&board->samples, &drivers[i].samples);
		board->answered += drivers[i].answered;
		board->unsent += drivers[i].unsent;
	}
	return err;
}

int rpc_client_run(struct rpc_end *end)
{
	const struct rpc_way *way = end->leg->way;
	int err;

	if (way->run)
		return way->run(end);
	err = connect_all(end);
	if (err == 0)
		err = measure(end);
	if (way->finish)
		way->finish(&drivers[0].end);
	return err;
}

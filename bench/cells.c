/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/cells.h"

#include <sys/param.h>

#include "actors/durable/private.h"
#include "bench/method/steady.h"
#include "fabric/log/states.h"

#define STRIDE 2654435761u /* a prime */
#define ACTOR_BYTES 512u   /* of the ring, for each actor */
#define RING_BYTES_MIN (UINT64_C(16) << 20)

unsigned cells_many(void)
{
	const char *text = getenv("PETAL_BENCH_ACTORS");
	unsigned long count = text ? strtoul(text, NULL, 10) : 0;

	return count > 0 && count <= 16000000 ? (unsigned)count : 1000000;
}

static uint64_t ring_bytes(const struct cells *cells)
{
	uint64_t bytes = RING_BYTES_MIN;

	while (bytes < (uint64_t)cells->count * ACTOR_BYTES *
			       (bytes < PETAL_STATES_LARGE_BYTES ? 2 : 1))
		bytes *= 2;
	return bytes;
}

static int note(struct cells *cells, int err, const char *why)
{
	if (cells->err == 0 && err < 0) {
		cells->err = err;
		snprintf(cells->why, sizeof(cells->why), "%s", why);
	}
	return cells->err;
}

static int count_up(struct petal_turn *turn)
{
	struct cells *cells = turn->context;
	uint64_t *count = turn->state;

	cells->turns++;
	++*count;
	return petal_turn_answer(turn, count, sizeof(*count));
}

void cells_close(struct cells *cells)
{
	petal_durable_close(cells->durable);
	cells->durable = NULL;
}

int cells_open(struct cells *cells, const char *nodes, bool is_worker)
{
	const struct petal_kind kind = {
		.size = sizeof(kind),
		.name = "cell",
		.handle = count_up,
		.context = cells,
		.state_bytes = CELLS_STATE_BYTES,
	};
	const char *dirs[PETAL_TRIO];
	struct petal_client_options client = { .size = sizeof(client),
					       .dirs = dirs,
					       .level = PETAL_LEVEL_MEM2 };
	const struct petal_durable_options options = { sizeof(options), &client,
						       ring_bytes(cells) };
	int err;

	for (; *nodes != 0; nodes++)
		dirs[client.dir_count++] = cells->trio.dirs[*nodes - '1'];
	cells_close(cells);
	err = petal_durable_open(CELLS_RING, &options, &cells->durable);
	if (err == 0 && is_worker)
		err = petal_durable_add(cells->durable, &kind);
	return note(cells, err, petal_durable_why(cells->durable));
}

static void on_done(struct petal_durable_call *call)
{
	struct cells_call *own = call->context;
	struct cells *cells = own->cells;
	uint64_t took_ns = petal_clock_now_ns() - own->begun_ns;

	note(cells, call->result, call->why);
	if (call->verb == PETAL_DURABLE_ASK && call->answer_length != 8)
		note(cells, -EPROTO, "an answer is wrong");
	if (took_ns > cells->longest_ns)
		cells->longest_ns = took_ns;
	if (own->half != NULL) {
		own->half->flights--;
		own->half->longest_ns = MAX(own->half->longest_ns, took_ns);
	}
	cells->ended++;
	own->next = cells->idle;
	cells->idle = own;
}

void cells_name_next(const struct cells *cells, char name[sizeof(CELLS_FIRST)])
{
	uint64_t number = (cells->begun + cells->skipped) % cells->count *
			  STRIDE % cells->count;

	for (char *at = stpcpy(name, CELLS_FIRST); number > 0; number /= 10)
		*--at = (char)('0' + number % 10);
}

int cells_post(struct cells *cells, enum petal_durable_verb verb,
	       const void *bytes, size_t length)
{
	struct cells_call *own = cells->idle;
	char name[sizeof(CELLS_FIRST)];

	cells_name_next(cells, name);
	cells->begun++;
	own->half = NULL;
	cells->idle = own->next;
	own->begun_ns = petal_clock_now_ns();
	own->call = (struct petal_durable_call){
		.size = sizeof(own->call),
		.verb = verb,
		.to = name,
		.method = "add",
		.bytes = bytes,
		.length = length,
		.deadline_ns = own->begun_ns + PETAL_S(TRIAL_START_S),
		.done = on_done,
		.context = own,
	};
	return petal_durable_start(cells->durable, &own->call) == 0
		       ? 0
		       : note(cells, -EINVAL,
			      petal_durable_why(cells->durable));
}

int cells_step(struct cells *cells)
{
	int err = petal_durable_step(cells->durable,
				     petal_clock_now_ns() + PETAL_MS(100));

	if (petal_nest_stopped())
		return note(cells, -EINTR, "a signal came");
	return err < 0 ? note(cells, err, petal_durable_why(cells->durable))
		       : cells->err;
}

uint64_t cells_done(const struct cells *cells)
{
	uint64_t held = cells->durable->worker.kinds->held;

	return sooner(cells->turns - sooner(held, cells->turns), cells->ended);
}

int cells_start(struct cells *cells, struct petal_nest *nest)
{
	static char journal[32];
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
	int err;

	for (unsigned i = 0; i < TRIAL_WINDOW_MAX; i++) {
		cells->calls[i] = (struct cells_call){ .cells = cells,
						       .next = cells->idle };
		cells->idle = &cells->calls[i];
	}
	snprintf(journal, sizeof(journal), "%uM",
		 (unsigned)(ring_bytes(cells) >> 20) + 128);
	cells->trio.journal_bytes = journal;
	err = petal_trio_start(&cells->trio, nest);
	if (note(cells, err, "cannot start petald") == 0)
		cells_open(cells, "1", true);
	for (uint64_t done = 0; cells->err == 0 && done < cells->count;) {
		while (cells->err == 0 && cells->begun < cells->count &&
		       cells->begun - done < TRIAL_WINDOW_MAX)
			cells_post(cells, PETAL_DURABLE_SEND, NULL, 0);
		cells_step(cells);
		if (cells_done(cells) > done) {
			done = cells_done(cells);
			end_ns = petal_clock_now_ns() + PETAL_S(TRIAL_START_S);
		} else if (petal_clock_has_come(end_ns)) {
			note(cells, -ETIMEDOUT,
			     petal_durable_why(cells->durable));
		}
	}
	return cells->err < 0
		       ? cells->err
		       : note(cells,
			      petal_steady_await(&cells->trio, CELLS_RING),
			      "the nodes do not settle");
}

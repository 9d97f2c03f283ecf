/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A shop whose clerk keeps the stock, and whose books are built from the same events. The books are
 * deleted and built again while orders come in.
 *
 *    cc 18-projection.c $(pkg-config --cflags --libs petalith-client) -o 18-projection
 *    18-projection DIR        DIR is [petal] dir of a node that runs
 *
 *    customers --> "orders" --> clerk, an entity --> "events"
 *                                                       |
 *                                 "sales" follows it ---+--> main: who paid how much
 *                                 "audit" follows it ---+--> main: the stock again
 *
 * The clerk's state has no customers, and the clerk never waits for the books. In the end both
 * books match the stock, at the end and at earlier times.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/entity.h"
#include "actors/projection.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING "example-18"
#define RING_BYTES (UINT64_C(1) << 22)
#define WAIT_NS PETAL_S(60)
#define KEPT 8192u /* messages: enough for all of them */

enum { GOODS = 8, STOCK = 200, CUSTOMERS = 5, ORDERS = 2000 };
enum { SOLD = GOODS * STOCK }; /* the other orders are refused */
enum { ORDERS_Q = 1, EVENTS_Q, SALES_Q, AUDIT_Q };

struct shop {
	struct petal_client *client;
};

static int fail(const struct shop *shop, const char *what, int err)
{
	fprintf(stderr, "18-projection: %s: %s %s\n", what, petal_strerror(err),
		petal_client_why(shop->client));
	return err;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* A command, which may be refused, and an event, which has happened. */

struct order {
	uint32_t good;
	uint32_t customer;
};

struct sale {
	uint32_t good;
	uint32_t customer;
	uint32_t price;
};

/* The clerk: an entity. */

struct stock {
	uint32_t sold[GOODS];
};

static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	const struct stock *stock = state;
	struct order order;
	struct sale sale;

	(void)self;
	if (command->length != sizeof(order))
		return 0;
	memcpy(&order, command->bytes, sizeof(order));
	if (order.good >= GOODS || order.customer >= CUSTOMERS ||
	    stock->sold[order.good] == STOCK)
		return 0;
	sale = (struct sale){ order.good, order.customer, 3 + order.good };
	return petal_entity_say(outputs, &sale, sizeof(sale));
}

static void apply_to_stock(void *state, const void *event, uint32_t length)
{
	struct stock *stock = state;
	struct sale sale;

	(void)length;
	memcpy(&sale, event, sizeof(sale));
	stock->sold[sale.good]++;
}

static struct stock stock, stock_settled;

/* The queues are free when the last owner has died or hangs, so this may have to wait. */
static int open_clerk(struct shop *shop, struct petal_entity *clerk)
{
	static uint64_t memory[2048];
	const struct petal_entity_options options = {
		.port = &petal_client_port,
		.port_self = shop->client,
		.decide = decide,
		.apply = apply_to_stock,
		.state = &stock,
		.settled = &stock_settled,
		.state_bytes = sizeof(stock),
		.commands = ORDERS_Q,
		.events = EVENTS_Q,
		.level = PETAL_LEVEL_MEM2,
		.batch = 16,
		.snapshot_events = 100,
		.refresh_ns = PETAL_S(10),
		.forward_timeout_ns = PETAL_S(2),
		.retry_ns = PETAL_MS(20),
		.outputs_max = 1,
		.output_bytes_max = 64,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};
	uint64_t end_ns = soon();
	int err;

	do {
		err = petal_entity_init(clerk, &options);
		if (err != -EBUSY)
			break;
		poll(NULL, 0, 10);
	} while (petal_clock_now_ns() < end_ns);
	return err;
}

/* The books: projections. */

struct sales {
	uint64_t count;
	uint64_t paid[CUSTOMERS];
};

/* The stock does not say who bought. So the books must begin before the first sale. */
static int load_sales(void *state, const void *snapshot, uint32_t length)
{
	struct stock begin;

	if (length != sizeof(begin))
		return -PETAL_EVERSION;
	memcpy(&begin, snapshot, sizeof(begin));
	for (unsigned i = 0; i < GOODS; i++)
		if (begin.sold[i] != 0)
			return -ENODATA;
	memset(state, 0, sizeof(struct sales));
	return 0;
}

static void apply_to_sales(void *state, const void *event, uint32_t length)
{
	struct sales *sales = state;
	struct sale sale;

	(void)length;
	memcpy(&sale, event, sizeof(sale));
	sales->count++;
	sales->paid[sale.customer] += sale.price;
}

struct books {
	struct petal_projection sales, audit;
	struct sales paid;
	struct stock stock;
	struct petal_message logs[2][KEPT];
};

static int open_sales(struct shop *shop, struct books *books)
{
	const struct petal_projection_options options = {
		.port = &petal_client_port,
		.port_self = shop->client,
		.queue = SALES_Q,
		.load = load_sales,
		.apply = apply_to_sales,
		.state = &books->paid,
		.state_bytes = sizeof(books->paid),
		.log_max = KEPT,
		.log = books->logs[0],
		.keep_bytes = UINT64_MAX,
		.forward_timeout_ns = PETAL_S(2),
	};

	return petal_projection_init(&books->sales, &options);
}

static int open_audit(struct shop *shop, struct books *books)
{
	const struct petal_projection_options options = {
		.port = &petal_client_port,
		.port_self = shop->client,
		.queue = AUDIT_Q,
		.apply = apply_to_stock,
		.state = &books->stock,
		.state_bytes = sizeof(books->stock),
		.log_max = KEPT,
		.log = books->logs[1],
		.keep_bytes = UINT64_MAX,
		.forward_timeout_ns = PETAL_S(2),
	};

	return petal_projection_init(&books->audit, &options);
}

/* The processes. */

/* With @ring "", the client only makes requests. The first call connects. */
static int open_client(const char *dir, const char *ring,
		       struct petal_client **ret_client)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = &dir,
		.dir_count = 1,
	};

	return petal_client_open(ring, &options, 0, ret_client);
}

static int run_clerk(const char *dir)
{
	static struct petal_entity clerk;
	static struct shop shop;
	int err = open_client(dir, RING, &shop.client);

	if (err == 0)
		err = open_clerk(&shop, &clerk);
	if (err == 0)
		err = petal_entity_run(&clerk, NULL, PETAL_CLOCK_NEVER);
	return fail(&shop, "the clerk", err);
}

static int run_customers(const char *dir)
{
	static struct shop shop;
	int err = open_client(dir, RING, &shop.client);

	for (uint32_t i = 0; err == 0 && i < ORDERS; i++) {
		const struct order order = { i % GOODS, i % CUSTOMERS };
		const struct petal_output output = {
			.queue = ORDERS_Q,
			.bytes = &order,
			.length = sizeof(order),
		};

		err = petal_client_put(shop.client, &output, 1, soon());
	}
	return err < 0 ? fail(&shop, "the customers", err) : 0;
}

static pid_t start(int (*run)(const char *), const char *dir)
{
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	_exit(run(dir) != 0);
}

static int drain(struct petal_client *client, uint32_t queue)
{
	struct petal_client_call call = {
		.size = sizeof(call),
		.verb = PETAL_CLIENT_DRAIN,
		.deadline_ns = soon(),
		.queue = queue,
	};

	return petal_client_run(client, &call);
}

static int read_until(struct petal_projection *projection, uint64_t version)
{
	uint64_t end_ns = soon();
	int err = 0;

	while (err == 0 && projection->version < version)
		err = petal_projection_turn(projection, end_ns);
	return err == 1 ? -ETIMEDOUT : err;
}

/* Deletes the books, and builds them again from the events, while new ones arrive. */
static int throw_away(struct shop *shop, struct books *books)
{
	uint64_t had = books->sales.version;
	int err;

	petal_projection_close(&books->sales);
	memset(&books->paid, 0xee, sizeof(books->paid));
	err = open_sales(shop, books);
	if (err == 0)
		err = read_until(&books->sales, had + SOLD / 8);
	if (err < 0)
		return fail(shop, "cannot make the books anew", err);
	printf("anew     %" PRIu64 " sales, %" PRIu64 " of them newer\n",
	       books->sales.version, books->sales.version - had);
	return books->paid.count == books->sales.version
		       ? 0
		       : fail(shop, "events are missing", -EPROTO);
}

static int keep_books(struct shop *shop, struct books *books)
{
	int err = open_sales(shop, books);

	if (err == 0)
		err = open_audit(shop, books);
	for (unsigned i = 1; err == 0 && i < 4; i++) {
		err = read_until(&books->sales, i * SOLD / 4);
		if (err == 0)
			err = throw_away(shop, books);
	}
	if (err == 0)
		err = read_until(&books->sales, SOLD);
	if (err == 0)
		err = read_until(&books->audit, SOLD);
	return err < 0 ? fail(shop, "cannot keep the books", err) : 0;
}

static uint64_t count(const struct stock *of)
{
	uint64_t sold = 0;

	for (unsigned i = 0; i < GOODS; i++)
		sold += of->sold[i];
	return sold;
}

/* Compares both books at some earlier times. */
static int look_back(struct shop *shop, const struct books *books)
{
	struct sales paid;
	struct stock was;
	int err = 0;

	for (uint64_t sold = 0; err == 0 && sold <= SOLD; sold += SOLD / 4) {
		err = petal_projection_at(&books->sales, sold, &paid);
		if (err == 0)
			err = petal_projection_at(&books->audit, sold, &was);
		if (err == 0 && (paid.count != sold || count(&was) != sold))
			err = -EPROTO;
		if (err == 0)
			printf("as of    sale %4" PRIu64
			       " the first customer had paid %" PRIu64 "\n",
			       sold, paid.paid[0]);
	}
	return err < 0 ? fail(shop, "the past does not fit", err) : 0;
}

/* Opens the clerk's own state, as its next owner. */
static int look_at_stock(struct shop *shop, const struct books *books)
{
	static struct petal_entity clerk;
	int err = open_clerk(shop, &clerk);

	while (err == 0 && clerk.counts.readings == 0)
		err = petal_entity_turn(&clerk, 0);
	petal_entity_close(&clerk);
	if (err < 0)
		return fail(shop, "cannot look at the stock", err);
	if (clerk.version != books->audit.version ||
	    memcmp(&stock, &books->stock, sizeof(stock)) != 0)
		return fail(shop, "the books do not fit the stock", -EPROTO);
	printf("stock    %" PRIu64 " are sold, and the books say so\n",
	       count(&stock));
	return 0;
}

static int sell(struct shop *shop, const char *dir)
{
	static struct books books;
	pid_t clerk = start(run_clerk, dir);
	pid_t customers = start(run_customers, dir);
	int status = 1;
	int err = keep_books(shop, &books);

	if (err < 0)
		kill(customers, SIGKILL);
	waitpid(customers, &status, 0);
	if (err == 0 && status != 0)
		err = -EPROTO;
	if (err == 0)
		err = drain(shop->client, ORDERS_Q);
	kill(clerk, SIGKILL);
	waitpid(clerk, NULL, 0);
	if (err == 0)
		err = look_back(shop, &books);
	return err == 0 ? look_at_stock(shop, &books) : err;
}

/* Tries again while a process that is ending still has the ring open. */
static int delete_ring(const char *dir)
{
	struct petal_client *admin;
	uint64_t end_ns = soon();
	int err = open_client(dir, "", &admin);

	if (err == 0) {
		while ((err = petal_client_discard(admin, RING, end_ns)) ==
			       -EBUSY &&
		       petal_clock_now_ns() < end_ns)
			poll(NULL, 0, 10);
	}
	petal_client_close(admin);
	return err;
}

/* Nodes that have just started need a moment to find each other. */
static int create(struct shop *shop)
{
	/* A projection keeps its messages, so its queue has long leases. */
	static const char *const queues[] = {
		"orders:slots=32768",
		"events",
		"sales:follows=events:lease_ms=3600000",
		"audit:follows=events:lease_ms=3600000",
	};
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	uint64_t end_ns = soon();
	int err;

	spec.queues = queues;
	spec.queue_count = sizeof(queues) / sizeof(queues[0]);
	spec.data_bytes = RING_BYTES;
	spec.slots = KEPT;
	while ((err = petal_client_create(shop->client, &spec, end_ns)) < 0 &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 100);
	return err;
}

int main(int argc, char **argv)
{
	static struct shop shop;
	int err;

	if (argc != 2) {
		fputs("Usage: 18-projection DIR\n", stderr);
		return 2;
	}
	setvbuf(stdout, NULL, _IOLBF, 0);
	delete_ring(argv[1]); /* left by an earlier run */
	err = open_client(argv[1], RING, &shop.client);
	if (err == 0)
		err = create(&shop);
	if (err < 0)
		return fail(&shop, "cannot make the ring", err) != 0;
	err = sell(&shop, argv[1]);
	/* When the process ends, all that is still open is given back. */
	if (err != 0)
		return 1;
	petal_client_close(shop.client);
	return delete_ring(argv[1]) != 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Orders in several steps: reserve stock, charge a card, and ship, or undo all of it. The example
 * uses entities, a saga and errands on one durable ring, and kills their processes meanwhile.
 *
 *    cc 11-order.c $(pkg-config --cflags --libs petalith-client) -o 11-order
 *    11-order DIR        DIR is [petal] dir of a node that runs
 *
 *             reserve         charge, then paid         ship
 *    main --> "stock" ------> "till" ----------------> "stock" --> "done"
 *                              |  ^                         or --> "undone"
 *                   a request  v  |  an answer
 *                              bank, an external system: main plays it
 *
 * The bank loses one of three requests, and declines some cards. It remembers the requests by their
 * ids. An answer that nobody waits for is an alarm. In the end nothing is sold twice, and each card
 * has paid for what was shipped, and for nothing else.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/deadletter.h"
#include "actors/entity.h"
#include "actors/errands.h"
#include "actors/saga.h"
#include "actors/seen.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING "example-11"
#define RING_BYTES (UINT64_C(1) << 22)
#define WAIT_NS PETAL_S(20)

enum { ORDERS = 40, STOCK = 30, PRICE = 7 };
enum {
	STOCK_Q = 1,
	STOCK_LOG,
	TILL_Q,
	TILL_LOG,
	DONE_Q,
	UNDONE_Q,
	PARKED_Q,
	ALARMS_Q,
};

struct shop {
	struct petal_client *client;
};

static int fail(const struct shop *shop, const char *what, int err)
{
	fprintf(stderr, "11-order: %s: %s %s\n", what, petal_strerror(err),
		petal_client_why(shop->client));
	return err;
}

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

/* A message may hold any number, which is used as an index here. So check it first. */
static bool is_order(uint64_t id)
{
	return id >= 1 && id <= ORDERS;
}

/* The stock: an entity. "out" counts the reserved pieces. */

struct stock {
	uint32_t out;
	uint8_t reserved[ORDERS + 1]; /* by order */
};

struct piece {
	uint32_t order;
	uint32_t out;
};

static int say_piece(struct petal_outputs *outputs, uint64_t order, bool out)
{
	const struct piece piece = { (uint32_t)order, out };

	return petal_entity_say(outputs, &piece, sizeof(piece));
}

static void apply_piece(void *state, const void *event, uint32_t length)
{
	struct stock *stock = state;
	struct piece piece;

	(void)length;
	memcpy(&piece, event, sizeof(piece));
	stock->out += piece.out ? 1 : -1u;
	stock->reserved[piece.order] = (uint8_t)piece.out;
}

static int reserve(const void *state, struct petal_saga *saga,
		   struct petal_outputs *outputs)
{
	const struct stock *stock = state;

	if (!is_order(saga->id))
		return -EINVAL;
	return stock->out == STOCK ? -ENODATA
				   : say_piece(outputs, saga->id, true);
}

static int put_back(const void *state, struct petal_saga *saga,
		    struct petal_outputs *outputs)
{
	const struct stock *stock = state;

	return is_order(saga->id) && stock->reserved[saga->id]
		       ? say_piece(outputs, saga->id, false)
		       : 0;
}

/* Some addresses cannot be reached. */
static int ship(const void *state, struct petal_saga *saga,
		struct petal_outputs *outputs)
{
	(void)state;
	(void)outputs;
	return saga->id % 7 == 0 ? -EHOSTUNREACH : 0;
}

/* The till: an entity, which records its requests to the bank. */

enum card { UNTOUCHED, CHARGE, PAID, DECLINED, REFUND, REFUNDED };

struct till {
	uint8_t cards[ORDERS + 1];
};

struct change {
	uint32_t order;
	uint32_t card;
};

/* A message to the bank, and back. The id is twice the number of the order, plus 1 for a refund. */
struct letter {
	uint64_t id;
	uint64_t yes;
};

static int say_change(struct petal_outputs *outputs, uint64_t order,
		      enum card card)
{
	const struct change change = { (uint32_t)order, card };

	return petal_entity_say(outputs, &change, sizeof(change));
}

static void apply_change(void *state, const void *event, uint32_t length)
{
	struct till *till = state;
	struct change change;

	(void)length;
	memcpy(&change, event, sizeof(change));
	till->cards[change.order] = (uint8_t)change.card;
}

/* This records the charge. run_errands() sends it when the record is in the ring. */
static int charge(const void *state, struct petal_saga *saga,
		  struct petal_outputs *outputs)
{
	(void)state;
	return is_order(saga->id) ? say_change(outputs, saga->id, CHARGE)
				  : -EINVAL;
}

static int refund(const void *state, struct petal_saga *saga,
		  struct petal_outputs *outputs)
{
	const struct till *till = state;
	enum card card = is_order(saga->id) ? till->cards[saga->id] : UNTOUCHED;

	return card == CHARGE || card == PAID
		       ? say_change(outputs, saga->id, REFUND)
		       : 0;
}

/* This is tried again until there is an answer, or all tries are used up. */
static int paid(const void *state, struct petal_saga *saga,
		struct petal_outputs *outputs)
{
	const struct till *till = state;

	(void)outputs;
	if (!is_order(saga->id))
		return -EINVAL;
	switch (till->cards[saga->id]) {
	case PAID:
		return 0;
	case DECLINED:
		return -EACCES;
	default:
		return -EAGAIN;
	}
}

/* An unexpected answer goes unchanged into the queue "alarms", in the same step. */
static int hear_bank(const struct till *till,
		     const struct petal_message *command,
		     struct petal_outputs *outputs)
{
	struct letter letter = { 0 };
	enum card card;
	uint64_t order;

	if (command->length == sizeof(letter))
		memcpy(&letter, command->bytes, sizeof(letter));
	order = letter.id / 2;
	card = is_order(order) ? till->cards[order] : UNTOUCHED;
	if (letter.id % 2 == 0 && card == CHARGE)
		return say_change(outputs, order, letter.yes ? PAID : DECLINED);
	if (letter.id % 2 == 1 && card == REFUND)
		return say_change(outputs, order, REFUNDED);
	return petal_deadletter_put(outputs, ALARMS_Q, command,
				    petal_clock_realtime_ns(),
				    card == UNTOUCHED ? "strange" : "again");
}

/* The plan. Both entities know it, and each does the steps of its queue. */

static const struct petal_saga_step steps[] = {
	{ "reserve", STOCK_Q, reserve, put_back },
	{ "charge", TILL_Q, charge, refund },
	{ "paid", TILL_Q, paid, NULL },
	{ "ship", STOCK_Q, ship, NULL },
};

static const struct petal_saga_plan plan = {
	.steps = steps,
	.count = sizeof(steps) / sizeof(steps[0]),
	.tries = 500,
	.done = DONE_Q,
	.undone = UNDONE_Q,
	.parked = PARKED_Q,
};

static int decide_stock(void *self, const void *state,
			const struct petal_message *command,
			struct petal_outputs *outputs)
{
	(void)self;
	return petal_saga_go(&plan, state, command, 0, outputs);
}

static int decide_till(void *self, const void *state,
		       const struct petal_message *command,
		       struct petal_outputs *outputs)
{
	int err = petal_saga_go(&plan, state, command, 0, outputs);

	(void)self;
	return err == -EINVAL ? hear_bank(state, command, outputs) : err;
}

/* Opening: the ring, and then an entity on it. */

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

/* The queues are free when the last owner has died or hangs, so this may have to wait. */
static int open_entity(struct shop *shop, struct petal_entity *entity,
		       struct petal_entity_options options)
{
	static uint64_t memory[2048];
	uint64_t end_ns = soon();
	int err;

	options.port = &petal_client_port;
	options.port_self = shop->client;
	options.level = PETAL_LEVEL_MEM2;
	options.batch = 16;
	options.snapshot_events = 50;
	options.refresh_ns = PETAL_S(1);
	options.forward_timeout_ns = PETAL_S(2);
	options.retry_ns = PETAL_MS(20);
	options.outputs_max = 4;
	options.output_bytes_max = 512;
	options.memory = memory;
	options.memory_bytes = sizeof(memory);
	do {
		err = petal_entity_init(entity, &options);
		if (err != -EBUSY)
			break;
		poll(NULL, 0, 10);
	} while (petal_clock_now_ns() < end_ns);
	return err < 0 ? fail(shop, "cannot own a queue", err) : 0;
}

static struct stock stock, stock_settled;
static const struct petal_entity_options stock_options = {
	.decide = decide_stock,
	.apply = apply_piece,
	.state = &stock,
	.settled = &stock_settled,
	.state_bytes = sizeof(stock),
	.commands = STOCK_Q,
	.events = STOCK_LOG,
};

static struct till till, till_settled;
static const struct petal_entity_options till_options = {
	.decide = decide_till,
	.apply = apply_change,
	.state = &till,
	.settled = &till_settled,
	.state_bytes = sizeof(till),
	.commands = TILL_Q,
	.events = TILL_LOG,
};

/* The two processes. They run until they are killed. */

static int run_stock(const char *dir, int bank_fd)
{
	static struct petal_entity entity;
	static struct shop shop;
	int err = open_client(dir, RING, &shop.client);

	(void)bank_fd;
	if (err == 0)
		err = open_entity(&shop, &entity, stock_options);
	if (err == 0)
		err = petal_entity_run(&entity, NULL, PETAL_CLOCK_NEVER);
	return fail(&shop, "the stock", err);
}

/* Requests that are open by the state are in the ring, so they may be sent. */
static void run_errands(struct petal_errands *errands, int bank_fd)
{
	struct letter letter = { 0 };
	struct petal_errand errand;
	uint64_t now_ns = petal_clock_now_ns();

	for (uint64_t order = 1; order <= ORDERS; order++) {
		uint8_t card = till.cards[order];

		if (card == CHARGE || card == REFUND)
			petal_errands_add(errands, order * 2 + (card == REFUND),
					  NULL, now_ns);
	}
	while (petal_errands_step(errands, now_ns, &errand) ==
	       PETAL_ERRANDS_SEND) {
		letter.id = errand.id;
		send(bank_fd, &letter, sizeof(letter), MSG_DONTWAIT);
	}
}

/*
 * An answer is a command like others. The till decides about it, because it knows what happened
 * before a crash. An expected answer has to be safe, because the bank is not asked again.
 */
static int take_answers(struct shop *shop, struct petal_errands *errands,
			int bank_fd)
{
	struct petal_errand errand;
	struct letter letter;
	int err = 0;

	while (err == 0 && recv(bank_fd, &letter, sizeof(letter),
				MSG_DONTWAIT) == sizeof(letter)) {
		const struct petal_output answer = {
			.queue = TILL_Q,
			.bytes = &letter,
			.length = sizeof(letter),
		};
		bool expected =
			petal_errands_answer(errands, letter.id, &errand) ==
			PETAL_ERRANDS_EXPECTED;

		err = petal_client_port.forward(
			shop->client, NULL, 0, &answer, 1,
			expected ? PETAL_LEVEL_MEM2 : PETAL_LEVEL_LOCAL,
			soon());
	}
	return err;
}

static int run_till(const char *dir, int bank_fd)
{
	static const struct petal_errands_options options = {
		.count = 2 * ORDERS,
		.backoff_ns = PETAL_MS(50),
		.backoff_max_ns = PETAL_S(1),
		.tries = UINT32_MAX, /* the saga gives up, not this */
	};
	struct petal_errands *errands = malloc(petal_errands_bytes(&options));
	static struct petal_entity entity;
	static struct shop shop;
	int err = errands == NULL ? -ENOMEM
				  : open_client(dir, RING, &shop.client);

	if (err == 0)
		err = open_entity(&shop, &entity, till_options);
	if (err == 0)
		err = petal_errands_init(errands, &options);
	while (err >= 0) {
		err = petal_entity_turn(&entity,
					petal_clock_now_ns() + PETAL_MS(10));
		if (err < 0)
			break;
		run_errands(errands, bank_fd);
		err = take_answers(&shop, errands, bank_fd);
	}
	free(errands);
	return fail(&shop, "the till", err);
}

static pid_t start(int (*run)(const char *, int), const char *dir, int bank_fd)
{
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	_exit(run(dir, bank_fd) != 0);
}

static void end(pid_t pid)
{
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
}

/*
 * The bank: an external system. It loses each third request, and answers others twice. Requests are
 * sent again, so the bank remembers each one by its id.
 */

struct bank {
	int fd;
	unsigned heard;
	int balance;
	struct petal_seen *seen; /* with the answers */
};

static uint64_t decide(struct bank *bank, uint64_t id)
{
	const uint64_t *charged;

	if (id % 2 == 1) {
		charged = petal_seen_find(bank->seen, id - 1);
		if (charged == NULL || !*charged)
			return false;
		bank->balance -= PRICE;
		return true;
	}
	/* A charge that arrives after its refund is refused. */
	if (id / 2 % 5 == 0 || petal_seen_find(bank->seen, id + 1) != NULL)
		return false;
	bank->balance += PRICE;
	return true;
}

static uint64_t answer(struct bank *bank, uint64_t id)
{
	const uint64_t *known = petal_seen_find(bank->seen, id);
	uint64_t yes = known != NULL ? *known : decide(bank, id);

	if (known == NULL)
		petal_seen_add(bank->seen, id, &yes);
	return yes;
}

static void serve(struct bank *bank)
{
	struct letter letter;

	while (recv(bank->fd, &letter, sizeof(letter), MSG_DONTWAIT) ==
	       sizeof(letter)) {
		if (++bank->heard % 3 == 0 || !is_order(letter.id / 2))
			continue;
		letter.yes = answer(bank, letter.id);
		for (unsigned i = 0; i <= bank->heard % 2; i++)
			send(bank->fd, &letter, sizeof(letter), MSG_DONTWAIT);
	}
}

/* The customers. */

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
	/* The queues of commands have so many slots that the ring is full before they are. */
	static const char *const queues[] = {
		"stock:slots=32768",
		"stock-log",
		"till:slots=32768",
		"till-log",
		"done",
		"undone",
		"parked",
		"alarms",
	};
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	uint64_t end_ns = soon();
	int err;

	spec.queues = queues;
	spec.queue_count = sizeof(queues) / sizeof(queues[0]);
	spec.data_bytes = RING_BYTES;
	spec.slots = PETAL_ENTITY_LOG_MAX;
	while ((err = petal_client_create(shop->client, &spec, end_ns)) < 0 &&
	       petal_clock_now_ns() < end_ns)
		poll(NULL, 0, 100);
	return err;
}

static int order_all(struct shop *shop)
{
	static struct petal_outputs outputs;
	static uint64_t memory[ORDERS * 16];
	int err = 0;

	petal_outputs_init(&outputs, memory, sizeof(memory));
	petal_outputs_allow(&outputs, ORDERS, sizeof(memory));
	for (uint64_t id = 1; err == 0 && id <= ORDERS; id++)
		err = petal_saga_begin(&plan, id, "a lamp", 7, &outputs);
	if (err == 0)
		err = petal_client_put(shop->client, outputs.list,
				       outputs.count, soon());
	return err < 0 ? fail(shop, "cannot order", err) : 0;
}

/* Takes a saga that has ended. Returns the number taken, 0 or 1. */
static int take_end(struct shop *shop, uint32_t queue)
{
	struct petal_message message;
	struct petal_saga saga;
	int err = petal_client_port.take(shop->client, queue,
					 petal_clock_now_ns() + PETAL_MS(1),
					 &message);

	if (err != 0)
		return err == 1 ? 0 : err;
	err = petal_saga_read(&message, &saga);
	if (err < 0)
		return err;
	printf("order    %2" PRIu64 " %s %s\n", saga.id,
	       queue == DONE_Q ? "is shipped" : "is undone:", saga.reason);
	err = petal_client_port.forward(shop->client, &message, 1, NULL, 0,
					PETAL_LEVEL_MEM2, soon());
	return err < 0 ? err : 1;
}

/* Takes an alarm. A strange answer, which belongs to no order, is printed at once. */
static int take_alarm(struct shop *shop)
{
	struct petal_deadletter head;
	struct petal_message message;
	struct petal_output answer;
	int err = petal_client_port.take(shop->client, ALARMS_Q, 0, &message);

	if (err != 0)
		return err == 1 ? 0 : err;
	err = petal_deadletter_read(&message, &head, &answer);
	if (err < 0)
		return err;
	if (strcmp(head.reason, "strange") == 0)
		printf("alarm    strange: %" PRIu32 " bytes to queue %" PRIu32
		       "\n",
		       answer.length, answer.queue);
	err = petal_client_port.forward(shop->client, &message, 1, NULL, 0,
					PETAL_LEVEL_MEM2, soon());
	return err < 0 ? err : 1;
}

/* The next owner of an entity finds the state of the last one. */
static int look_at_stock(struct shop *shop)
{
	static struct petal_entity entity;
	int err = open_entity(shop, &entity, stock_options);

	while (err == 0 && entity.counts.readings == 0)
		err = petal_entity_turn(&entity, 0);
	petal_entity_close(&entity);
	if (err < 0)
		return fail(shop, "cannot look at the stock", err);
	printf("stock    %" PRIu32 " of %u are out, after %" PRIu64 " events\n",
	       stock.out, STOCK, entity.version);
	return 0;
}

static int sell(struct shop *shop, const char *dir)
{
	/* This belongs to no order, as if another program used our name. */
	const struct letter stranger = { .id = 2 * (ORDERS + 1), .yes = 1 };
	int fds[2], done = 0, undone = 0, more = 0, less = 0;
	int alarm = 0, alarms = 0;
	static uint64_t memory[1024];
	struct bank bank = { .seen = (struct petal_seen *)memory };
	uint64_t end_ns = soon();
	pid_t stock_pid, till_pid;

	if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, fds) < 0)
		return fail(shop, "socketpair", -errno);
	if (petal_seen_bytes(2 * ORDERS, sizeof(uint64_t)) > sizeof(memory) ||
	    petal_seen_init(bank.seen, 2 * ORDERS, sizeof(uint64_t)) < 0)
		return fail(shop, "the bank has no memory", -ENOMEM);
	bank.fd = fds[0];
	send(bank.fd, &stranger, sizeof(stranger), 0);
	stock_pid = start(run_stock, dir, fds[1]);
	till_pid = start(run_till, dir, fds[1]);
	while (more >= 0 && less >= 0 && alarm >= 0 &&
	       petal_clock_now_ns() < end_ns &&
	       (done + undone < ORDERS || bank.balance != done * PRICE)) {
		serve(&bank);
		more = take_end(shop, DONE_Q);
		less = take_end(shop, UNDONE_Q);
		alarm = take_alarm(shop);
		done += more > 0;
		undone += less > 0;
		alarms += alarm > 0;
		if (more > 0 && done == 5) {
			end(till_pid);
			till_pid = start(run_till, dir, fds[1]);
			printf("kill     the till\n");
		}
		if (more > 0 && done == 10) {
			end(stock_pid);
			stock_pid = start(run_stock, dir, fds[1]);
			printf("kill     the stock\n");
		}
	}
	end(till_pid);
	end(stock_pid);
	printf("bank     has %d for %d shipped, %d undone; heard %u requests, "
	       "and said %d things too many\n",
	       bank.balance, done, undone, bank.heard, alarms);
	if (done + undone != ORDERS || bank.balance != done * PRICE)
		return fail(shop, "the books do not balance", -EPROTO);
	if (look_at_stock(shop) < 0 || (int)stock.out != done)
		return fail(shop, "the stock does not fit", -EPROTO);
	return 0;
}

int main(int argc, char **argv)
{
	static struct shop shop;
	int err;

	if (argc != 2) {
		fputs("Usage: 11-order DIR\n", stderr);
		return 2;
	}
	setvbuf(stdout, NULL, _IOLBF, 0);
	delete_ring(argv[1]); /* left by an earlier run */
	err = open_client(argv[1], RING, &shop.client);
	if (err == 0)
		err = create(&shop);
	if (err < 0)
		return fail(&shop, "cannot make the ring", err) != 0;
	err = order_all(&shop);
	if (err == 0)
		err = sell(&shop, argv[1]);
	/* When the process ends, all that is still open is given back. */
	if (err != 0)
		return 1;
	petal_client_close(shop.client);
	return delete_ring(argv[1]) != 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An inventory that one clerk has, and 64 Office Workers who reserve things there
 * and return them. Nobody here has a lock.
 *
 *    orders ---> 64 workers ---> operations ---> the clerk ---> events
 *                                                those who would be it: -EBUSY
 *
 *    clerks OPERATIONS DIR...    [petal] dir of each node; the ring is made at
 *                                the first
 *
 * Under load the clerk is stopped, with messages in hand and then in the middle of
 * a record, and goes on later. Then one after the other is killed until there is one
 * clerk left, and one worker. In the end the inventory is what the
 * orders say, whoever had it. Run by clerks.sh.
 */
#include "tests/system/client.h"

#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/entity.h"
#include "actors/worker.h"
#include "fabric/sender.h"

#define RING "clerks"
#define RING_BYTES (UINT64_C(1) << 22)
#define LEASE_NS PETAL_S(1)

enum {
	ORDERS = 1, /* queues */
	OPERATIONS,
	EVENTS,
	WORKERS = 64,
	CLERKS = 8,
	ITEMS = 16,
	LINES = 10,    /* operations of an order */
	AHEAD = 10000, /* operations that are under way */
	BATCH = 16,
	STEP = 500, /* operations by which it is seen that all goes on */
};

struct operation {
	uint32_t item;
	int32_t count; /* returned; below 0: reserved */
};

struct inventory {
	int64_t there[ITEMS];
	uint64_t operations;
};

/* Where the clerk at work is to stop, once. */
enum stop { NOWHERE, WITH_MESSAGES, IN_A_RECORD };

/* What all processes know of each other; nobody decides by it but who watches. */
struct shared {
	_Atomic uint64_t operations; /* in the ring */
	_Atomic pid_t clerk;         /* at work */
	_Atomic uint64_t refused;    /* others, who would be it */
	_Atomic uint64_t late;       /* records of who had been it: refused */
	_Atomic uint64_t fenced;     /* clerks that have lost their queues */
	_Atomic enum stop stop;
};

static struct shared *shared;

/* It is found again; what else ends somebody's work has to be seen. */
static void leave(struct petal_node *node, struct petal_ring *ring, int err)
{
	if (err == -EPERM)
		atomic_fetch_add(&shared->fenced, 1);
	else if (err != -PETAL_EUNKNOWN)
		fprintf(stderr, "clerks: begins again: %s\n",
			petal_strerror(err));
	petal_ring_close(ring);
	petal_node_detach(node);
}

/* Each line of an order is another operation, the same one each time. */
static struct operation operation_of(uint32_t order, uint32_t line)
{
	uint32_t x = (order * LINES + line + 1) * 2654435761u;

	return (struct operation){ x >> 28, (int32_t)(x >> 8 & 63) - 32 };
}

/* The workers. */

static int behave(void *state, const struct petal_message *message,
		  struct petal_outputs *outputs)
{
	uint32_t order;
	int err = 0;

	(void)state;
	memcpy(&order, message->bytes, sizeof(order));
	for (uint32_t line = 0; err == 0 && line < LINES; line++) {
		struct operation operation = operation_of(order, line);

		err = petal_outputs_put(outputs, OPERATIONS, &operation,
					sizeof(operation));
	}
	return err;
}

static void work(void)
{
	static uint64_t memory[BATCH * LINES];
	static struct petal_worker worker;
	static struct petal_node node;
	static struct petal_ring ring;
	const struct petal_worker_options options = {
		.port = &petal_ring_port,
		.port_self = &ring,
		.behave = behave,
		.queue = ORDERS,
		.level = PETAL_LEVEL_MEM2,
		.batch = BATCH,
		.batch_ns = PETAL_MS(1),
		.forward_timeout_ns = PETAL_S(2),
		.retry_ns = PETAL_MS(5),
		.outputs_max = LINES,
		.output_bytes_max = LINES * sizeof(struct operation),
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};

	for (;;) {
		find(RING, &node, &ring);
		must("no worker", petal_worker_init(&worker, &options));
		leave(&node, &ring,
		      petal_worker_run(&worker, NULL, PETAL_CLOCK_NEVER));
	}
}

/* The clerks. */

static void apply(void *state, const void *event, uint32_t length)
{
	struct inventory *inventory = state;
	struct operation operation;

	(void)length;
	memcpy(&operation, event, sizeof(operation));
	inventory->there[operation.item] += operation.count;
	inventory->operations++;
}

/* What is in there would change the inventory. */
static void stop_in_a_record(struct petal_ring *ring)
{
	const struct operation operation = { 0, 1 };
	struct petal_ring_ticket ticket;
	struct petal_ring_claim claim;

	must("cannot claim",
	     petal_ring_claim(ring, OPERATIONS, sizeof(operation),
			      after(WAIT_NS), &claim));
	memcpy(claim.payload, &operation, sizeof(operation));
	raise(SIGSTOP);
	if (petal_ring_commit(ring, &claim, &ticket) == -ESTALE)
		atomic_fetch_add(&shared->late, 1);
}

static int decide(void *self, const void *state,
		  const struct petal_message *command,
		  struct petal_outputs *outputs)
{
	(void)state;
	switch (atomic_exchange(&shared->stop, NOWHERE)) {
	case WITH_MESSAGES:
		raise(SIGSTOP);
		break;
	case IN_A_RECORD:
		stop_in_a_record(self);
		break;
	case NOWHERE:
		break;
	}
	return petal_entity_say(outputs, command->bytes, command->length);
}

static struct inventory inventory;

/* As long as another one is the clerk, nobody else becomes it. */
static int open_clerk(struct petal_entity *entity, struct petal_ring *ring)
{
	static struct inventory settled;
	static uint64_t memory[2048];
	const struct petal_entity_options options = {
		.port = &petal_ring_port,
		.port_self = ring,
		.decide = decide,
		.apply = apply,
		.self = ring,
		.state = &inventory,
		.settled = &settled,
		.state_bytes = sizeof(inventory),
		.commands = OPERATIONS,
		.events = EVENTS,
		.level = PETAL_LEVEL_MEM2,
		.batch = PETAL_ENTITY_BATCH_MAX,
		.snapshot_events = 200,
		.refresh_ns = PETAL_S(1),
		.forward_timeout_ns = PETAL_S(2),
		.retry_ns = PETAL_MS(5),
		.outputs_max = 1,
		.output_bytes_max = 32,
		.memory = memory,
		.memory_bytes = sizeof(memory),
	};
	int err;

	inventory = (struct inventory){ 0 };
	while ((err = petal_entity_init(entity, &options)) == -EBUSY) {
		atomic_fetch_add(&shared->refused, 1);
		poll(NULL, 0, 5);
		err = petal_ring_look(ring);
		if (err < 0)
			break;
	}
	return err;
}

static void serve(void)
{
	static struct petal_entity entity;
	static struct petal_node node;
	static struct petal_ring ring;

	for (;;) {
		int err;

		find(RING, &node, &ring);
		err = open_clerk(&entity, &ring);
		while (err >= 0) {
			err = petal_entity_turn(&entity, after(PETAL_MS(100)));
			if (err != 0)
				continue;
			atomic_store(&shared->clerk, getpid());
			atomic_store(&shared->operations, inventory.operations);
		}
		leave(&node, &ring, err);
	}
}

/* Who orders. */

static uint32_t order_count;

static void order(void)
{
	static struct petal_sender sender;
	const struct petal_sender_options options = {
		.dirs = dirs,
		.dir_count = dir_count,
		.ring = RING,
		.level = PETAL_LEVEL_MEM2,
		.patience_ns = WAIT_NS,
	};

	must("cannot order", petal_sender_open(&sender, &options));
	for (uint32_t i = 0; i < order_count; i++) {
		const struct petal_output output = {
			.queue = ORDERS,
			.length = sizeof(i),
			.bytes = &i,
		};

		while ((uint64_t)i * LINES >
		       atomic_load(&shared->operations) + AHEAD)
			poll(NULL, 0, 1);
		must("cannot order", petal_sender_put(&sender, &output));
	}
	must("cannot order all", petal_sender_flush(&sender));
	petal_sender_close(&sender);
}

/* Who watches. */

static pid_t start(void (*run)(void))
{
	pid_t pid = fork();

	must("cannot fork", pid < 0 ? -errno : 0);
	if (pid != 0)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	run();
	_exit(0);
}

/* So many that the ring is full before they are. */
static const struct petal_node_queue ring_queues[] = {
	{ "orders", 32768, PETAL_S(5), 0, 0 },
	{ "operations", 32768, LEASE_NS, 0, 0 },
	{ "events", PETAL_ENTITY_LOG_MAX, PETAL_S(5), 0, 0 },
};

static void await(const char *what, const _Atomic uint64_t *count,
		  uint64_t least)
{
	uint64_t end_ns = after(WAIT_NS);

	while (atomic_load(count) < least) {
		must(what, petal_clock_now_ns() < end_ns ? 0 : -ETIMEDOUT);
		poll(NULL, 0, 1);
	}
}

/* By so much, or until all is done. */
static void go_on(uint64_t operations)
{
	uint64_t least = atomic_load(&shared->operations) + operations;
	uint64_t all = (uint64_t)order_count * LINES;

	await("nobody goes on", &shared->operations, least < all ? least : all);
}

static void refuse_others(void)
{
	await("no other one is refused", &shared->refused,
	      atomic_load(&shared->refused) + 2 * CLERKS);
}

/* The clerk, in the middle of its work. */
static pid_t stop(enum stop where)
{
	pid_t pid = atomic_load(&shared->clerk);
	int status;

	atomic_store(&shared->stop, where);
	must("waitpid", waitpid(pid, &status, WUNTRACED) == pid ? 0 : -errno);
	must("the clerk has ended", WIFSTOPPED(status) ? 0 : -ECHILD);
	return pid;
}

/* A standby follows after one lease of the events, and the old clerk's messages count once. */
static void clerk_that_is_stopped_is_followed(void)
{
	pid_t first = stop(WITH_MESSAGES);

	go_on(STEP);
	kill(first, SIGCONT);
	await("it is not fenced", &shared->fenced, 1);
	refuse_others();
	go_on(STEP);
	must("it is the clerk again",
	     atomic_load(&shared->clerk) != first ? 0 : -EPROTO);
	printf("stopped with messages: another one follows, the old one is "
	       "fenced\n");
}

/* The ring goes on without it, in another epoch, where another one is the clerk. */
static void clerk_that_holds_all_back_is_followed(void)
{
	pid_t first = stop(IN_A_RECORD);

	go_on(STEP);
	must("nobody follows",
	     atomic_load(&shared->clerk) != first ? 0 : -EPROTO);
	kill(first, SIGCONT);
	await("its record is not refused", &shared->late, 1);
	refuse_others();
	go_on(STEP);
	must("it is the clerk again",
	     atomic_load(&shared->clerk) != first ? 0 : -EPROTO);
	printf("stopped in a record: another one follows, the record is "
	       "refused\n");
}

static void end(pid_t pid)
{
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
}

/* At a random moment. Returns how long nobody did anything. */
static uint64_t kill_one(pid_t pid)
{
	uint64_t begin_ns;

	go_on((uint64_t)random() % STEP);
	begin_ns = petal_clock_now_ns();
	end(pid);
	go_on(1);
	return petal_clock_now_ns() - begin_ns;
}

/* Of the clerks each time the one at work: another one is it at once. */
static void last_ones_go_on(pid_t *workers)
{
	uint64_t longest_ns = 0;

	for (unsigned i = 1; i < CLERKS; i++) {
		uint64_t ns = kill_one(atomic_load(&shared->clerk));

		longest_ns = ns > longest_ns ? ns : longest_ns;
	}
	printf("%u of %u clerks are killed: nothing is done for %.1f ms at "
	       "most\n",
	       CLERKS - 1, CLERKS, (double)longest_ns / 1e6);
	for (unsigned left = WORKERS; left > 1; left--) {
		unsigned i = (unsigned)random() % left;

		kill_one(workers[i]);
		workers[i] = workers[left - 1];
	}
	printf("%u of %u workers are killed\n", WORKERS - 1, WORKERS);
}

/* What the orders say. */
static bool is_as_ordered(void)
{
	struct inventory model = { .operations =
					   (uint64_t)order_count * LINES };

	for (uint32_t i = 0; i < order_count; i++)
		for (uint32_t line = 0; line < LINES; line++) {
			struct operation operation = operation_of(i, line);

			model.there[operation.item] += operation.count;
		}
	return memcmp(&model, &inventory, sizeof(model)) == 0;
}

/* Whoever is the clerk next has what is in the ring, and nothing else. */
static void read_inventory(void)
{
	static struct petal_entity entity;
	static struct petal_node node;
	static struct petal_ring ring;

	find(RING, &node, &ring);
	must("no clerk in the end", open_clerk(&entity, &ring));
	while (entity.counts.readings == 0)
		must("cannot read", petal_entity_turn(&entity, 0));
	petal_entity_close(&entity);
	petal_ring_close(&ring);
	petal_node_detach(&node);
}

/* Until nothing is on its way any more. */
static void drain(void)
{
	struct petal_node node;
	struct petal_ring ring;

	find(RING, &node, &ring);
	must("orders are left",
	     petal_ring_drain(&ring, ORDERS, after(WAIT_NS)));
	must("operations are left",
	     petal_ring_drain(&ring, OPERATIONS, after(WAIT_NS)));
	petal_ring_close(&ring);
	petal_node_detach(&node);
}

int main(int argc, char **argv)
{
	uint64_t begin_ns = petal_clock_now_ns();
	pid_t workers[WORKERS], customer;
	int status;

	if (argc < 3)
		return 2;
	order_count = (uint32_t)strtoul(argv[1], NULL, 10) / LINES;
	dirs = (const char *const *)argv + 2;
	dir_count = (unsigned)argc - 2;
	setvbuf(stdout, NULL, _IOLBF, 0);
	shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE,
		      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	must("no memory", shared == MAP_FAILED ? -errno : 0);
	make(RING, RING_BYTES, ring_queues, EVENTS);
	for (unsigned i = 0; i < CLERKS; i++)
		start(serve);
	for (unsigned i = 0; i < WORKERS; i++)
		workers[i] = start(work);
	customer = start(order);
	go_on(STEP);
	clerk_that_is_stopped_is_followed();
	clerk_that_holds_all_back_is_followed();
	last_ones_go_on(workers);
	must("waitpid", waitpid(customer, &status, 0) < 0 ? -errno : 0);
	must("not all is ordered", status == 0 ? 0 : -ECHILD);
	drain();
	end(atomic_load(&shared->clerk));
	read_inventory();
	printf("%" PRIu64 " operations in %.1f s\n", inventory.operations,
	       (double)(petal_clock_now_ns() - begin_ns) / 1e9);
	must("the inventory is not what the orders say",
	     is_as_ordered() ? 0 : -EPROTO);
	return 0;
}

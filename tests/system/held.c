/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The client of held.sh.
 *
 *   held kill PETALD DIR     kills producers, and looks for all records that were held. PETALD is
 *                            the pid of the primary, which is stopped for half of the producers;
 *                            0: the primary is another node than that of DIR
 *   held orphan PETALD DIR   kills the primary, takes nothing, and sends until a call says so
 *   held behind 0 DIR        sends behind a record that another opening has only claimed
 *   held queue 0 DIR         adds a queue to the ring, whose primary is the node of DIR
 *   held follow 0 DIR...     sends in each epoch, until it is killed, and prints a line when an
 *                            epoch has its first record. The next epoch must have all held records
 */
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/log/log.h"
#include "rings/mpsc.h"
#include "shm/peer.h"
#include "tests/system/client.h"

#define RING "held"
#define ROUNDS 12u

/* The producer has opened the ring if this is 1, and each held record adds 1. */
static struct petal_u64 *progress;

/* The primary writes records, too. A producer would wait behind one that it has only claimed. */
static void stop_between_records(pid_t petald, struct petal_log *log)
{
	for (;;) {
		kill(petald, SIGSTOP);
		while (petal_peer_busy(petald) > 0)
			usleep(100);
		if (petal_load(&log->marks->level_pos[PETAL_LEVEL_LOCAL],
			       PETAL_RELAXED) == petal_mpsc_tail(&log->ring))
			return;
		kill(petald, SIGCONT);
		usleep(1000);
	}
}

static _Noreturn void produce(uint64_t round, pid_t stopped)
{
	struct petal_node node;
	struct petal_ring ring;

	find(RING, &node, &ring);
	if (stopped != 0)
		stop_between_records(stopped, &ring.log);
	for (uint64_t n = 0;; n++) {
		uint64_t message[2] = { round, n };

		petal_store(progress, n + 1, PETAL_RELAXED);
		must("cannot send",
		     petal_ring_send(&ring, 1, message, sizeof(message),
				     PETAL_LEVEL_HELD, after(WAIT_NS), NULL));
	}
}

/* Returns how many records were held. With a stopped petald, a producer that waits has none. */
static uint64_t kill_producer(uint64_t round, pid_t stopped)
{
	pid_t pid;
	int status;

	petal_store(progress, 0, PETAL_RELAXED);
	pid = fork();
	must("cannot fork", pid < 0 ? -errno : 0);
	if (pid == 0)
		produce(round, stopped);
	while (petal_load(progress, PETAL_RELAXED) < 2 + 10 * round) {
		must("the producer has ended",
		     waitpid(pid, NULL, WNOHANG) == 0 ? 0 : -ECHILD);
		usleep(100);
	}
	kill(pid, SIGKILL);
	waitpid(pid, &status, 0);
	if (stopped != 0)
		kill(stopped, SIGCONT);
	return petal_load(progress, PETAL_RELAXED) - 1;
}

static void take_all(struct petal_ring *ring, uint64_t round, uint64_t count)
{
	struct petal_message taken;
	uint64_t message[2];

	for (uint64_t n = 0; n < count;) {
		must("a held record is missing",
		     petal_ring_take(ring, 1, after(PETAL_S(60)), &taken) == 0
			     ? 0
			     : -ENOENT);
		memcpy(message, taken.bytes, sizeof(message));
		must("cannot acknowledge",
		     petal_ring_forward(ring, &taken, 1, NULL, 0,
					PETAL_LEVEL_HELD, after(WAIT_NS)));
		/* An earlier producer may have published a record that it could not count. */
		if (message[0] == round)
			must("a held record is missing",
			     message[1] == n++ ? 0 : -ENOENT);
	}
}

static void kill_producers(pid_t petald)
{
	const struct petal_node_queue queue = { "work", 1024, WAIT_NS, 0, 0 };
	struct petal_node node;
	struct petal_ring ring;

	progress = mmap(NULL, sizeof(*progress), PROT_READ | PROT_WRITE,
			MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	must("no memory", progress == MAP_FAILED ? -errno : 0);
	if (petald != 0)
		make(RING, 1 << 20, &queue, 1);
	find(RING, &node, &ring);
	must("the primary is elsewhere",
	     petal_ring_is_far(&ring) == (petald == 0) ? 0 : -EXDEV);
	/*
	 * A stopped petald frees no memory, so its rounds come first. Each of their producers sends
	 * at most PETAL_LOG_WINDOW records, whereas a later producer may fill the ring.
	 */
	for (uint64_t round = 1; round < ROUNDS; round += 2)
		take_all(&ring, round, kill_producer(round, petald));
	for (uint64_t round = 0; round < ROUNDS; round += 2)
		take_all(&ring, round, kill_producer(round, 0));
	petal_ring_close(&ring);
	petal_node_detach(&node);
}

/* The producer is too slow to fill its window, so only the level can tell it. */
static void outlive(pid_t petald)
{
	struct petal_ring ring, taker;
	struct petal_message message;
	struct petal_node node;
	int err = 0;

	find(RING, &node, &ring);
	must("cannot open", petal_ring_open(&node, RING, &taker));
	must("cannot send", petal_ring_send(&ring, 1, "x", 1, PETAL_LEVEL_MEM2,
					    after(WAIT_NS), NULL));
	kill(petald, SIGKILL);
	/* From the end of its connections on, another node may hand out the message. */
	poll(&(struct pollfd){ .fd = node.fd }, 1, -1);
	must("a dead primary hands out messages",
	     petal_ring_take(&taker, 1, 0, &message) == -PETAL_EUNKNOWN
		     ? 0
		     : -EPROTO);
	petal_ring_close(&taker);
	for (unsigned n = 0; err == 0 && n < PETAL_LOG_WINDOW - 1; n++) {
		err = petal_ring_send(&ring, 0, "x", 1, PETAL_LEVEL_HELD, 0,
				      NULL);
		usleep(250000);
	}
	must("records are held without a petald",
	     err == -PETAL_EUNKNOWN ? 0 : -EPROTO);
	petal_ring_close(&ring);
	petal_node_detach(&node);
}

/* If the claim is never published, the next epoch lacks all records behind it. */
static void send_behind_claim(void)
{
	struct petal_ring_ticket first, second;
	struct petal_ring_claim claim;
	struct petal_ring slow, ring;
	struct petal_node node;
	int err;

	find(RING, &node, &ring);
	must("cannot open", petal_ring_open(&node, RING, &slow));
	must("cannot claim",
	     petal_ring_claim(&slow, 0, 0, after(WAIT_NS), &claim));
	must("cannot publish", petal_ring_publish(&ring, 0, "x", 1, &second));
	err = petal_ring_wait(&ring, &second, PETAL_LEVEL_HELD, 0, NULL);
	must("a record behind a claim is held",
	     err == -ETIMEDOUT ? 0 : -EPROTO);
	must("cannot commit", petal_ring_commit(&slow, &claim, &first));
	must("a record behind a published one is not held at once",
	     petal_ring_wait(&ring, &second, PETAL_LEVEL_HELD, 0, NULL));
	petal_ring_close(&slow);
	petal_ring_close(&ring);
	petal_node_detach(&node);
}

static void find_here(struct petal_node *node, struct petal_ring *ring)
{
	for (find(RING, node, ring); petal_ring_is_far(ring);
	     find(RING, node, ring)) {
		petal_ring_close(ring);
		petal_node_detach(node);
	}
}

/* Returns the sequence of the last record that was held. */
static uint64_t send_until_lost(struct petal_ring *ring)
{
	uint64_t held = 0;
	int err;

	while ((err = petal_ring_send(ring, 0, "x", 1, PETAL_LEVEL_HELD,
				      after(WAIT_NS), NULL)) == 0) {
		if (held == 0)
			dprintf(STDOUT_FILENO, "sends\n");
		held = ring->sequence;
		usleep(200);
	}
	must("cannot send", err == -PETAL_EUNKNOWN ? 0 : err);
	return held;
}

static _Noreturn void follow(void)
{
	uint64_t session = 0, held = 0;
	struct petal_node node;
	struct petal_ring ring;

	for (;;) {
		int err = 0;

		find_here(&node, &ring);
		if (held != 0)
			err = petal_producer_outcome(&ring, session, held,
						     PETAL_LEVEL_LOCAL,
						     after(WAIT_NS), NULL);
		if (err != -PETAL_EUNKNOWN) {
			must("a held record is lost", err > 0 ? -ENOENT : err);
			session = ring.session;
			held = send_until_lost(&ring);
		}
		petal_ring_close(&ring);
		petal_node_detach(&node);
	}
}

static void add_queue(void)
{
	const struct petal_node_queue queue = { "more", 1024, WAIT_NS, 0, 0 };
	uint64_t end_ns = after(WAIT_NS);
	struct petal_node node;
	int err;

	must("no node", petal_node_attach(dirs[0], &node));
	while ((err = petal_ring_add_queue(&node, RING, &queue)) == -EAGAIN &&
	       petal_clock_now_ns() < end_ns)
		usleep(10000);
	must("cannot add a queue", err);
	petal_node_detach(&node);
}

int main(int argc, char **argv)
{
	if (argc < 4)
		return 2;
	dirs = (const char *const *)&argv[3];
	dir_count = (unsigned)argc - 3;
	if (strcmp(argv[1], "kill") == 0)
		kill_producers(atoi(argv[2]));
	else if (strcmp(argv[1], "behind") == 0)
		send_behind_claim();
	else if (strcmp(argv[1], "queue") == 0)
		add_queue();
	else if (strcmp(argv[1], "follow") == 0)
		follow();
	else
		outlive(atoi(argv[2]));
	return 0;
}

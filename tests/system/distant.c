/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A process that knows only the petald of its own host, and uses a ring that may be led
 * elsewhere.
 *
 *    distant make DIR RING       makes it; its leases last a minute
 *    distant hold DIR RING       puts a message, takes it twice, and waits to be killed
 *    distant take DIR RING       takes one, and acknowledges it
 *    distant fill DIR RING       puts until there is no room, and takes it all
 *    distant brim DIR RING       the same by sends, of which the last one is taken back
 *    distant apart DIR RING      puts many at once, and awaits each by its lsn
 *    distant change DIR RING PETAL  lets that program resize the ring and add a queue
 *    distant later DIR RING      puts at mem2, and waits for disk3 after each line of its input
 *    distant sealed DIR RING KEY puts and takes a sealed message, and then tries plaintext
 *    distant rate DIR RING N     how long a put takes, and a take with its acknowledgement
 *    distant put DIR RING N      puts so many
 *    distant say DIR RING TEXT   puts this text
 *    distant follow DIR RING     puts and takes in one opening, until it is killed: a line
 *                                for each epoch in which that works
 *    distant work DIR RING       takes what there is, wherever it is led, until it is killed:
 *                                a line for each message, when it asked for it, and the lsn
 *
 * Run by encrypt.py, far.sh, moved.sh, parted.sh and relay.sh.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "bench/method/mem2.h"
#include "fabric/ring.h"
#include "fabric/secret.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RING_BYTES (UINT64_C(4) << 20)
#define WAIT_NS PETAL_S(45) /* shorter than a lease */
#define BYTES 256u
#define WINDOW 64u
#define LONG_BYTES (200u << 10)

static struct petal_node node;
static struct petal_ring ring;

static uint64_t soon(void)
{
	return petal_clock_now_ns() + WAIT_NS;
}

static void check(int err, const char *what)
{
	if (err == 0)
		return;
	fprintf(stderr, "distant: %s: %s: %s\n", what,
		err > 0 ? "nothing came" : petal_strerror(err), node.error);
	exit(1);
}

static void expect(int got, int wanted, const char *what)
{
	if (got == wanted)
		return;
	fprintf(stderr, "distant: %s: %d, expected %d\n", what, got, wanted);
	exit(1);
}

static void make(const char *dir, const char *name)
{
	static const struct petal_node_queue queue = {
		.name = "q",
		.slots = 8192,
		.lease_ns = PETAL_S(60),
	};
	int err;

	check(petal_node_attach(dir, &node), "no node");
	err = petal_mem2_create(&node, name, RING_BYTES, &queue, 1);
	/* An earlier call may have made it, and heard no answer in time. */
	check(err == -EEXIST ? 0 : err, "no ring is made");
}

static void put(void)
{
	uint8_t bytes[BYTES] = { 0 };

	check(petal_ring_send(&ring, 1, bytes, sizeof(bytes), PETAL_LEVEL_MEM2,
			      soon(), NULL),
	      "cannot put");
}

static void take(struct petal_message *message)
{
	check(petal_ring_take(&ring, 1, soon(), message), "cannot take");
}

static void acknowledge(const struct petal_message *message)
{
	check(petal_ring_forward(&ring, message, 1, NULL, 0, PETAL_LEVEL_MEM2,
				 soon()),
	      "cannot acknowledge");
}

/* Its time goes on by the clock of who has it. */
static void put_and_take(uint64_t expires_ns, struct petal_message *message)
{
	const uint8_t bytes[BYTES] = { 0 };
	const struct petal_output output = {
		.queue = 1,
		.length = sizeof(bytes),
		.bytes = bytes,
		.expires_ns = expires_ns,
	};
	uint64_t begin_ns = petal_clock_now_ns();

	check(petal_ring_forward(&ring, NULL, 0, &output, 1, PETAL_LEVEL_MEM2,
				 soon()),
	      "cannot put for a while");
	take(message);
	check(message->lapse_ns > begin_ns &&
			      message->lapse_ns <=
				      petal_clock_now_ns() + expires_ns
		      ? 0
		      : -EPROTO,
	      "until when it is of use");
}

/* Who has it next is told why. */
static void give_back(struct petal_message *message)
{
	check(petal_ring_release(&ring, message, 1, -EIO), "cannot give back");
	take(message);
	check(message->ends.last[0].kind == PETAL_END_RETURNED &&
			      message->ends.last[0].reason == -EIO
		      ? 0
		      : -EPROTO,
	      "why it came back");
}

static void hold(void)
{
	struct petal_message message;

	put_and_take(PETAL_S(3600), &message);
	give_back(&message);
	printf("holds %" PRIu64 "%s\n", message.lsn,
	       petal_ring_is_far(&ring) ? " of afar" : "");
	fflush(stdout);
	pause();
}

static void take_one(void)
{
	struct petal_message message;

	take(&message);
	acknowledge(&message);
	printf("took %" PRIu64 ", handed out %" PRIu32 " times before\n",
	       message.lsn, message.redelivered);
}

static void take_in_order(uint32_t count)
{
	struct petal_message message;

	for (uint32_t i = 0; i < count; i++) {
		take(&message);
		expect(memcmp(message.bytes, &i, sizeof(i)), 0, "the order");
		acknowledge(&message);
	}
	expect(petal_ring_take(&ring, 1, 0, &message), 1, "one too many");
	printf("filled with %" PRIu32 "\n", count);
}

/* The last puts wait for room. They must neither pass for confirmed, nor hold up the taker. */
static void fill(void)
{
	static uint32_t bytes[LONG_BYTES / 16];
	struct petal_ring_ticket ticket;
	int err;

	while ((err = petal_ring_publish_until(
			&ring, 1, bytes, sizeof(bytes),
			petal_clock_now_ns() + PETAL_MS(100), &ticket)) == 0 ||
	       (err == -EAGAIN && bytes[0] * sizeof(bytes) <= RING_BYTES))
		bytes[0] += err == 0;
	expect(err, -EAGAIN, "a full ring");
	expect(petal_ring_wait(&ring, &ticket, PETAL_LEVEL_MEM2, 0, NULL),
	       -ETIMEDOUT, "a put without room");
	take_in_order(bytes[0]);
}

/* A send that ends at its deadline may still arrive, unless its result is -EAGAIN. */
static void brim(void)
{
	static uint32_t bytes[LONG_BYTES / 4];
	int err;

	while ((err = petal_ring_send(
			&ring, 1, bytes, sizeof(bytes), PETAL_LEVEL_MEM2,
			petal_clock_now_ns() + PETAL_S(2), NULL)) == 0 ||
	       err == -ETIMEDOUT)
		bytes[0]++;
	expect(err, -EAGAIN, "a full ring");
	expect(bytes[0] < PETAL_LOG_WINDOW, true, "before the window is full");
	take_in_order(bytes[0]);
}

static void apart(void)
{
	struct petal_ring_ticket tickets[WINDOW];
	struct petal_message message;
	uint64_t lsn;

	for (unsigned i = 0; i < WINDOW; i++)
		check(petal_ring_publish(&ring, 1, "", 0, &tickets[i]),
		      "cannot put");
	for (unsigned i = 0; i < WINDOW; i++) {
		check(petal_ring_wait(&ring, &tickets[i], PETAL_LEVEL_MEM2,
				      soon(), &lsn),
		      "cannot wait");
		expect(petal_ring_await(&ring, 1, lsn, 0, PETAL_FATE_DONE, 0),
		       PETAL_FATE_WAITS, "the fate");
		take(&message);
		expect(message.lsn == lsn && message.index == 0, true,
		       "a record of its own");
		acknowledge(&message);
	}
}

/* Runs petal ring with a verb, and with up to three more words. */
static void operate(char *const *main_argv, const char *verb,
		    const char *const words[3])
{
	const char *const argv[] = { main_argv[4], "ring",   verb,
				     main_argv[3], "--dir",  main_argv[2],
				     words[0],     words[1], words[2],
				     NULL };
	int status = -1;
	pid_t pid;

	check(-posix_spawn(&pid, argv[0], NULL, NULL, (char **)argv, environ),
	      verb);
	waitpid(pid, &status, 0);
	expect(status, 0, verb);
}

static void change(char *const *argv)
{
	static const uint8_t bytes[RING_BYTES / 8];
	struct petal_message message;

	operate(argv, "resize", (const char *[3]){ "--size=1M" });
	expect(petal_ring_send(&ring, 1, bytes, sizeof(bytes), PETAL_LEVEL_MEM2,
			       soon(), NULL),
	       -EMSGSIZE, "a ring that has shrunk");
	put();
	operate(argv, "resize", (const char *[3]){ "--size=4M" });
	check(petal_ring_send(&ring, 1, bytes, sizeof(bytes), PETAL_LEVEL_DISK2,
			      soon(), NULL),
	      "a ring that has grown");
	operate(argv, "keep", (const char *[3]){ "1h", "--queue=q" });
	operate(argv, "follow",
		(const char *[3]){ "audit", "--queue=q", "--from=now" });
	expect(petal_ring_queue(&ring, "audit"), 2, "a new queue");
	put();
	check(petal_ring_take(&ring, 2, soon(), &message), "its message");
}

/* Sleeps only on the completion fd. */
static int wait_by_descriptor(const struct petal_ring_ticket *ticket, int ms)
{
	const uint64_t end_ns = petal_clock_now_ns() + PETAL_MS(ms);
	struct pollfd done = { .fd = petal_ring_completion_fd(&ring),
			       .events = POLLIN };
	int err = -ETIMEDOUT;
	eventfd_t count;

	petal_ring_signal(&ring, ticket, PETAL_LEVEL_DISK3);
	while (err == -ETIMEDOUT && !petal_clock_has_come(end_ns) &&
	       poll(&done, 1, ms) == 1) {
		eventfd_read(done.fd, &count);
		err = petal_ring_wait(&ring, ticket, PETAL_LEVEL_DISK3, 0,
				      NULL);
	}
	return err;
}

/* Each line has the milliseconds of a wait, whose result is printed. */
static void later(void)
{
	struct petal_ring_ticket ticket;
	char line[32];

	check(petal_ring_publish(&ring, 1, "", 0, &ticket), "cannot put");
	check(petal_ring_wait(&ring, &ticket, PETAL_LEVEL_MEM2, soon(), NULL),
	      "mem2");
	dprintf(STDOUT_FILENO, "mem2\n");
	while (fgets(line, sizeof(line), stdin) != NULL) {
		int err = wait_by_descriptor(&ticket,
					     (int)strtol(line, NULL, 10));

		dprintf(STDOUT_FILENO, "%s\n",
			err < 0    ? petal_error_name(err)
			: err == 0 ? "disk3"
				   : "degraded");
	}
}

static void sealed(const char *key_file)
{
	static struct petal_secret_seen seen;
	char bytes[7 + PETAL_SECRET_BYTES], text[sizeof(bytes)];
	char name[PETAL_RING_NAME_BYTES];
	struct petal_message message;
	struct petal_secret *secret;

	check(petal_secret_load(key_file, &ring, 1, &seen, &secret), "no key");
	petal_secret_seal(secret, "pay ada", 7, bytes);
	check(petal_ring_send(&ring, 1, bytes, sizeof(bytes), PETAL_LEVEL_MEM2,
			      soon(), NULL),
	      "cannot put");
	take(&message);
	check(petal_secret_unseal(secret, &message, text), "cannot unseal");
	expect(memcmp(text, "pay ada", 7), 0, "the text");
	check(petal_ring_message_name(&ring, &message, name), "no name");
	expect(strtoull(name, NULL, 10) == message.lsn, true, "the name");
	acknowledge(&message);
	expect(petal_ring_send(&ring, 1, "pay bob", 7, PETAL_LEVEL_MEM2, soon(),
			       NULL),
	       -ENOKEY, "plaintext");
	expect(petal_ring_send(&ring, 0, "", 0, PETAL_LEVEL_MEM2, soon(), NULL),
	       -EOPNOTSUPP, "a record without a queue");
	petal_secret_free(secret);
}

static void put_many(unsigned count)
{
	struct petal_ring_ticket tickets[WINDOW];
	uint8_t bytes[BYTES] = { 0 };

	for (unsigned i = 0; i < count + WINDOW; i++) {
		if (i >= WINDOW)
			check(petal_ring_wait(&ring, &tickets[i % WINDOW],
					      PETAL_LEVEL_MEM2, soon(), NULL),
			      "cannot wait");
		if (i < count)
			check(petal_ring_publish_until(&ring, 1, bytes,
						       sizeof(bytes), soon(),
						       &tickets[i % WINDOW]),
			      "cannot publish");
	}
}

static void take_many(unsigned count)
{
	struct petal_message message;

	for (unsigned i = 0; i < count; i++) {
		take(&message);
		acknowledge(&message);
	}
}

/* Nobody waits for what becomes of it: who is cut off would do nothing else. */
static int work_on_one(void)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(20));
	uint64_t begin_ns = petal_clock_now_ns();
	struct petal_ring_ticket ticket;
	struct petal_message message;
	int err = petal_ring_take(&ring, 1, begin_ns + PETAL_MS(20), &message);

	if (err != 0)
		return err;
	printf("%" PRIu64 " %" PRIu64 "\n", begin_ns, message.lsn);
	fflush(stdout);
	nanosleep(&pause, NULL);
	return petal_ring_pass(&ring, &message, 1, NULL, 0, soon(), &ticket);
}

static void work(const char *const *dirs, const char *name)
{
	for (;;) {
		int err = work_on_one();

		if (err >= 0 || err == -ESTALE)
			continue;
		petal_ring_close(&ring);
		petal_node_detach(&node);
		check(petal_ring_find(dirs, 1, name, soon(), &node, &ring),
		      "no ring is found again");
	}
}

static _Noreturn void follow(void)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(10));
	struct petal_message message;

	for (uint32_t epoch = 0;; nanosleep(&pause, NULL)) {
		int err;

		put();
		take(&message);
		err = petal_ring_forward(&ring, &message, 1, NULL, 0,
					 PETAL_LEVEL_MEM2, soon());
		check(err == -ESTALE ? 0 : err, "cannot acknowledge");
		if (epoch != ring.log.geometry.epoch)
			dprintf(STDOUT_FILENO, "served in epoch %" PRIu32 "\n",
				epoch = ring.log.geometry.epoch);
	}
}

static double micros(uint64_t since_ns, unsigned count)
{
	return (double)(petal_clock_now_ns() - since_ns) / 1000 / count;
}

static void rate(unsigned count)
{
	uint64_t begin_ns = petal_clock_now_ns();
	double one, many, taken;

	for (unsigned i = 0; i < count; i++)
		put();
	one = micros(begin_ns, count);
	take_many(count);
	begin_ns = petal_clock_now_ns();
	put_many(count);
	many = micros(begin_ns, count);
	begin_ns = petal_clock_now_ns();
	take_many(count);
	taken = micros(begin_ns, count);
	printf("{\"far\": %s, \"put_us\": %.1f, \"put_%u_us\": %.1f, "
	       "\"take_us\": %.1f}\n",
	       petal_ring_is_far(&ring) ? "true" : "false", one, WINDOW, many,
	       taken);
}

int main(int argc, char **argv)
{
	const char *const dirs[] = { argc > 2 ? argv[2] : "" };

	if (argc < 4)
		return 2;
	if (strcmp(argv[1], "make") == 0) {
		make(argv[2], argv[3]);
		return 0;
	}
	check(petal_ring_find(dirs, 1, argv[3], soon(), &node, &ring),
	      "no ring is found");
	if (strcmp(argv[1], "hold") == 0)
		hold();
	else if (strcmp(argv[1], "take") == 0)
		take_one();
	else if (strcmp(argv[1], "fill") == 0)
		fill();
	else if (strcmp(argv[1], "brim") == 0)
		brim();
	else if (strcmp(argv[1], "apart") == 0)
		apart();
	else if (strcmp(argv[1], "change") == 0 && argc == 5)
		change(argv);
	else if (strcmp(argv[1], "later") == 0)
		later();
	else if (strcmp(argv[1], "sealed") == 0 && argc == 5)
		sealed(argv[4]);
	else if (strcmp(argv[1], "rate") == 0 && argc == 5)
		rate((unsigned)atoi(argv[4]));
	else if (strcmp(argv[1], "put") == 0 && argc == 5)
		put_many((unsigned)atoi(argv[4]));
	else if (strcmp(argv[1], "say") == 0 && argc == 5)
		check(petal_ring_send(&ring, 1, argv[4],
				      (uint32_t)strlen(argv[4]),
				      PETAL_LEVEL_MEM3, soon(), NULL),
		      "cannot put");
	else if (strcmp(argv[1], "work") == 0)
		work(dirs, argv[3]);
	else if (strcmp(argv[1], "follow") == 0)
		follow();
	else
		return 2;
	petal_ring_close(&ring);
	petal_node_detach(&node);
	return 0;
}

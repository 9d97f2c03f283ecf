/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/proofs/consistency/client.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/error.h"

struct client client;
volatile sig_atomic_t client_calm;
volatile sig_atomic_t client_over;

uint64_t client_wall_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return PETAL_S(now.tv_sec) + (uint64_t)now.tv_nsec;
}

uint64_t client_after_ms(uint64_t ms)
{
	return petal_clock_now_ns() + PETAL_MS(ms);
}

void client_nap(uint64_t us)
{
	struct timespec left = { (time_t)(us / 1000000),
				 (long)(us % 1000000) * 1000 };

	while (nanosleep(&left, &left) < 0 && errno == EINTR) {
	}
}

void client_note(const char *format, ...)
{
	char line[512];
	va_list args;
	int length;

	va_start(args, format);
	length = vsnprintf(line, sizeof(line) - 1, format, args);
	va_end(args);
	if (length < 0 || length > (int)sizeof(line) - 2)
		length = sizeof(line) - 2;
	line[length++] = '\n';
	if (write(client.notes, line, (size_t)length) != length)
		_exit(3);
}

static uint32_t sum(const struct client_body *body)
{
	const uint8_t *bytes = (const uint8_t *)(body + 1);
	uint64_t hash = 1469598103934665603u ^ body->uid ^ body->key * 31 ^
			body->value * 61 ^ body->length;

	for (uint32_t i = 0; i < body->length - sizeof(*body); i++)
		hash = (hash ^ bytes[i]) * 1099511628211u;
	return (uint32_t)(hash >> 16);
}

void client_seal(struct client_body *body, uint32_t length)
{
	uint8_t *bytes = (uint8_t *)(body + 1);

	body->length = length;
	for (uint32_t i = 0; i < length - sizeof(*body); i++)
		bytes[i] = (uint8_t)(body->uid + i);
	body->check = sum(body);
}

void client_fill(struct client_body *body, uint64_t uid, uint64_t key)
{
	uint32_t more = (uint32_t)(lrand48() % 300);

	if (lrand48() % 100 == 0)
		more += 4000;
	*body = (struct client_body){ .uid = uid, .key = key };
	client_seal(body, sizeof(*body) + more);
}

bool client_is_whole(const struct client_body *body, uint32_t length)
{
	return length >= sizeof(*body) && body->length == length &&
	       body->check == sum(body);
}

uint64_t client_uid(uint64_t number)
{
	return (uint64_t)client.number << 32 | number;
}

uint64_t client_key(void)
{
	uint64_t key = (uint64_t)lrand48() % 6;

	return key < 4 ? client.number * 16 + key + 1 : 0;
}

void client_let_go(void)
{
	if (client.is_open) {
		petal_ring_close(&client.ring);
		petal_node_detach(&client.node);
	}
	client.is_open = false;
}

static void note_refusal(uint64_t begin, int err)
{
	client_note("O %" PRIu64 " %" PRIu64 " failed:%s:%s", client_wall_ns(),
		    (client_wall_ns() - begin) / PETAL_MS(1),
		    petal_error_name(err), client.node.error);
	client_nap(100000);
}

static void find_queues(void)
{
	int queue = petal_ring_queue(&client.ring, client.queue_name);
	int next = client.next_name == NULL
			   ? 0
			   : petal_ring_queue(&client.ring, client.next_name);

	if (queue < 1 || next < 0)
		client_note("X %" PRIu64 " no queue", client_wall_ns());
	client.queue = (uint32_t)queue;
	client.next = (uint32_t)next;
}

bool client_find(void)
{
	uint64_t begin = client_wall_ns();

	while (!client.is_open) {
		int err;

		if (client_over)
			return false;
		err = petal_ring_find(&client.dir, 1, client.ring_name,
				      client_after_ms(2000), &client.node,
				      &client.ring);
		client.is_open = err == 0;
		if (err == 0)
			find_queues();
		else if (err != -ETIMEDOUT)
			note_refusal(begin, err);
	}
	if (client_wall_ns() - begin > PETAL_MS(50))
		client_note("O %" PRIu64 " %" PRIu64 " found", client_wall_ns(),
			    (client_wall_ns() - begin) / PETAL_MS(1));
	return true;
}

static void be_calm(int number)
{
	(void)number;
	client_calm = 1;
}

static void end(int number)
{
	(void)number;
	client_calm = 1;
	client_over = 1;
}

/* The child may die; this process has nothing open, and starts another one. */
static void keep(void (*work)(void), long seed)
{
	for (long life = 0; !client_over; life++) {
		pid_t child = fork();
		int status = 0;

		if (child == 0) {
			prctl(PR_SET_PDEATHSIG, SIGKILL);
			srand48(seed + life * 7919);
			work();
			_exit(0);
		}
		while (waitpid(child, &status, 0) < 0) {
			if (client_over)
				kill(child, SIGTERM);
			else if (client_calm)
				kill(child, SIGUSR1);
		}
		if (WIFSIGNALED(status) && WTERMSIG(status) != SIGKILL)
			client_note("X %" PRIu64 " client died of signal %d",
				    client_wall_ns(), WTERMSIG(status));
	}
}

static const struct {
	const char *name;
	void (*work)(void);
	bool crashes;
} modes[] = {
	{ "put", client_put, false },       { "send", client_send, false },
	{ "ids", client_put_by_id, false }, { "take", client_take, true },
	{ "step", client_take, true },      { "count", client_count, true },
	{ "push", client_push, false },     { "pull", client_pull, true },
};

int main(int argc, char **argv)
{
	struct sigaction calm = { .sa_handler = be_calm };
	struct sigaction over = { .sa_handler = end };
	long seed;

	if (argc < 10 || petal_level_parse(argv[5], &client.level) < 0)
		return 2;
	client.dir = argv[2];
	client.ring_name = argv[3];
	client.queue_name = argv[4];
	client.number = (uint32_t)strtoul(argv[6], NULL, 10);
	seed = strtol(argv[7], NULL, 10) * 1000 + client.number;
	client.notes =
		open(argv[8], O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	client.rate = (uint32_t)strtoul(argv[9], NULL, 10);
	client.next_name = argv[10];
	if (client.notes < 0 || client.rate == 0)
		return 2;
	srand48(seed);
	sigaction(SIGUSR1, &calm, NULL);
	sigaction(SIGTERM, &over, NULL);
	for (unsigned i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
		if (strcmp(argv[1], modes[i].name) != 0)
			continue;
		if (modes[i].crashes)
			keep(modes[i].work, seed);
		else
			modes[i].work();
		return 0;
	}
	return 2;
}

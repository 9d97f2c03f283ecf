/* SPDX-License-Identifier: Apache-2.0 */
/*
 * As many producers as may use a ring, and its primary is killed while all have records
 * under way. All of them write on before the first one asks what became of those.
 *
 *    users RING DIR...     makes it, says "ready NODE", its primary, and goes on at the end
 *                          of stdin
 *
 * Run by users.sh. One process plays all of them.
 */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "fabric/node.h"
#include "fabric/log/log.h"
#include "fabric/ring.h"
#include "shm/clock.h"
#include "shm/error.h"

#define USERS (PETAL_LOG_OWNERS - 1)
#define RECORDS 8u
#define RING_BYTES (UINT64_C(1) << 20)

struct user {
	struct petal_node node;
	struct petal_ring ring;
	uint64_t session; /* of the epoch before */
	struct petal_ring_ticket tickets[RECORDS];
};

static struct user users[USERS];
static const char *name;
static const char *const *dirs;
static unsigned dir_count;

static uint64_t until(void)
{
	return petal_clock_now_ns() + PETAL_S(120);
}

static int make(void)
{
	static const struct petal_node_queue queue = { "q", 64, PETAL_S(2), 0,
						       0 };
	uint64_t deadline_ns = until();
	struct petal_node node;
	int err = petal_node_attach(dirs[0], &node);

	if (err < 0)
		return err;
	/* The nodes may not have found each other yet. */
	while ((err = petal_ring_create(&node, name, RING_BYTES, &queue, 1)) <
		       0 &&
	       err != -EEXIST && petal_clock_now_ns() < deadline_ns)
		usleep(10000);
	petal_node_detach(&node);
	return err == -EEXIST ? 0 : err;
}

static int find(struct user *user)
{
	return petal_ring_find(dirs, dir_count, name, until(), &user->node,
			       &user->ring);
}

static int write_some(struct user *user)
{
	int err = 0;

	user->session = user->ring.session;
	for (unsigned i = 0; err == 0 && i < RECORDS; i++)
		err = petal_ring_publish(&user->ring, 0, &i, sizeof(i),
					 &user->tickets[i]);
	return err;
}

static int write_on(struct user *user)
{
	int err;

	petal_ring_close(&user->ring);
	petal_node_detach(&user->node);
	err = find(user);
	return err < 0 ? err
		       : petal_ring_send(&user->ring, 0, "on", 2,
					 PETAL_LEVEL_MEM2, until(), NULL);
}

/* Each is there, or never will be: then it can be sent again. */
static int ask(struct user *user)
{
	int err = 0;

	for (unsigned i = 0; i < RECORDS && (err >= 0 || err == -ENOENT); i++)
		err = petal_producer_outcome(&user->ring, user->session,
					     user->tickets[i].sequence,
					     PETAL_LEVEL_MEM2, until(), NULL);
	return err == 1 ? -ETIMEDOUT : err == -ENOENT ? 0 : err;
}

static int all(const char *what, int (*act)(struct user *user))
{
	for (unsigned i = 0; i < USERS; i++) {
		int err = act(&users[i]);

		if (err < 0) {
			fprintf(stderr, "users: number %u of %u %s: %s\n",
				i + 1, USERS, what, petal_strerror(err));
			return 1;
		}
	}
	return 0;
}

int main(int argc, char **argv)
{
	char nothing[64];

	if (argc < 3)
		return 2;
	name = argv[1];
	dirs = (const char *const *)argv + 2;
	dir_count = (unsigned)argc - 2;
	if (make() < 0) {
		fprintf(stderr, "users: the ring cannot be made\n");
		return 1;
	}
	if (all("finds the ring", find) || all("writes", write_some))
		return 1;
	printf("ready %u\n", users[0].node.id);
	fflush(stdout);
	while (read(STDIN_FILENO, nothing, sizeof(nothing)) > 0)
		continue;
	return all("writes on", write_on) || all("asks", ask);
}

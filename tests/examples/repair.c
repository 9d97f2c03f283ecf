/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A worker dies with a message of an mpmc ring. Its parent proves the death, repairs the ring, and
 * gets the message again.
 *
 *    cc repair.c $(pkg-config --cflags --libs petalith) -o repair
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "rings/mpmc.h"
#include "shm/error.h"
#include "shm/peer.h"
#include "shm/segment.h"

enum { PARENT, WORKER, OWNERS }; /* each thread has an owner number */

static const struct petal_mpmc_geometry geometry = {
	.slot_count = 64,
	.slot_bytes = sizeof(long),
	.owners = OWNERS,
};

static int put(struct petal_mpmc *ring, long number)
{
	struct petal_mpmc_claim claim;
	int err = petal_mpmc_claim(ring, &claim);

	if (err)
		return err;
	*(long *)claim.bytes = number;
	return petal_mpmc_publish(ring, &claim);
}

/* The worker takes a message, and is killed before it can release it. */
static void work_and_die(void *memory)
{
	struct petal_mpmc_view view;
	struct petal_mpmc ring;

	petal_mpmc_attach(memory, petal_mpmc_bytes(&geometry), WORKER, &ring);
	petal_mpmc_peek(&ring, &view);
	raise(SIGKILL);
}

/* Returns 0 when the process is proved dead. A timeout would prove nothing. */
static int wait_for_death(pid_t pid)
{
	struct petal_peer_id id;
	struct petal_peer peer;
	int err = petal_peer_identify(pid, &id);

	if (!err)
		err = petal_peer_open(&id, &peer);
	if (err) /* -ESRCH is a proof, too */
		return err == -ESRCH ? 0 : err;
	while ((err = petal_peer_dead(&peer)) == 0)
		usleep(1000); /* a service watches petal_peer_fd() by epoll */
	petal_peer_close(&peer);
	return err < 0 ? err : 0;
}

int main(void)
{
	const struct petal_segment_options options = {
		.name = "repair",
		.body_bytes = petal_mpmc_bytes(&geometry),
	};
	const uint64_t dead[PETAL_MPMC_OWNERS_MAX / 64] = { 1u << WORKER };
	struct petal_mpmc_view view;
	struct petal_segment segment;
	struct petal_mpmc ring;
	int err = petal_segment_open(&options, &segment);
	void *memory = err ? NULL : petal_segment_body(&segment);
	pid_t worker;

	if (!err)
		err = petal_mpmc_format(memory, &geometry);
	if (!err)
		err = petal_mpmc_attach(memory, options.body_bytes, PARENT,
					&ring);
	if (!err)
		err = put(&ring, 42);
	if (err)
		goto out;
	worker = fork();
	if (worker == 0)
		work_and_die(memory);

	err = wait_for_death(worker);
	if (!err)
		printf("repaired: %d\n", petal_mpmc_repair(&ring, dead));
	if (!err)
		err = petal_mpmc_peek(&ring, &view);
	if (!err) {
		printf("message %ld, delivered again: %u\n",
		       *(const long *)view.bytes, view.redelivered);
		err = petal_mpmc_release(&ring, &view);
	}
out:
	if (err)
		fprintf(stderr, "repair: %s\n", petal_strerror(err));
	return err != 0;
}

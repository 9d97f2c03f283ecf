/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts an encrypted message into the queue "orders" of a ring, and takes it again.
 *
 *    cc secret.c $(pkg-config --cflags --libs petalith-node) -o secret
 *    ./secret DIR RING KEY-FILE
 */
#include <errno.h>
#include <stdio.h>

#include "fabric/ring.h"
#include "fabric/secret.h"
#include "shm/clock.h"
#include "shm/error.h"

static int put_and_take(struct petal_ring *ring, struct petal_secret *secret,
			uint32_t queue)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_S(5), lsn;
	char sealed[7 + PETAL_SECRET_BYTES], text[sizeof(sealed)];
	struct petal_message message;
	int err;

	petal_secret_seal(secret, "pay ada", 7, sealed);
	err = petal_ring_send(ring, queue, sealed, sizeof(sealed),
			      PETAL_LEVEL_MEM2, end_ns, &lsn);
	if (err >= 0)
		err = petal_ring_take(ring, queue, end_ns, &message);
	if (err != 0 || message.length > sizeof(sealed))
		return err != 0 ? err : -EMSGSIZE;
	err = petal_secret_unseal(secret, &message, text);
	if (err < 0)
		return err; /* petal_secret_reason(err) says why */
	printf("%.*s\n", (int)(message.length - PETAL_SECRET_BYTES), text);
	return petal_ring_forward(ring, &message, 1, NULL, 0, PETAL_LEVEL_MEM2,
				  end_ns);
}

int main(int argc, char **argv)
{
	static struct petal_secret_seen seen; /* so that copies are refused */
	struct petal_secret *secret = NULL;
	struct petal_node node;
	struct petal_ring ring;
	int queue,
		err = argc == 4 ? petal_node_attach(argv[1], &node) : -EINVAL;

	if (err == 0)
		err = petal_ring_open(&node, argv[2], &ring);
	if (err == 0) {
		queue = petal_ring_queue(&ring, "orders");
		err = queue < 0 ? queue : 0;
		if (err == 0)
			err = petal_secret_load(argv[3], &ring, (uint32_t)queue,
						&seen, &secret);
		if (err == 0)
			err = put_and_take(&ring, secret, (uint32_t)queue);
		petal_secret_free(secret);
		petal_ring_close(&ring);
	}
	if (err < 0)
		fprintf(stderr, "secret: %s\n", petal_strerror(err));
	return err < 0;
}

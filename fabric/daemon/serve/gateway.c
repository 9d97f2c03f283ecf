/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets programs use rings whose primary is on another host.
 *
 *    a program -- "ring-open" --> its petald: the way to the primary, with a pass
 *              -- the pass -----> the front there (fabric/front/keys.h),
 *                                 which does the work as a program of that host
 *
 * So the program needs no key. The petald of its own host has the key, and
 * knows the ring's primary. Together with the way, the program gets a
 * descriptor. By this its petald tells it later that another node is the
 * primary, because a host that is cut off cannot say so itself.
 */
#include "fabric/daemon/serve/gateway.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/config/names.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/store.h"
#include "fabric/auth/seal.h"
#include "shm/clock.h"
#include "shm/error.h"

void daemon_gateway_seal(struct daemon *d, const uint8_t cluster[16],
			 const struct petal_keyring *keyring)
{
	memcpy(d->tokens.cluster, cluster, sizeof(d->tokens.cluster));
	d->tokens.keyring = *keyring;
	d->tokens.passes = *keyring;
	/* The vault's stored keys derive from this purpose. */
	petal_keyring_narrow(&d->tokens.keyring, "clients");
	petal_keyring_narrow(&d->tokens.passes, FRONT_PASS_PURPOSE);
	petal_seal_clock_open(&d->tokens.clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
}

/* The id is a token for the node's front, and the secret is the answer that only it can make. */
static json_t *make_pass(struct daemon *d, uint32_t node)
{
	uint8_t token[PETAL_SEAL_TOKEN_BYTES], answer[PETAL_SEAL_ANSWER_BYTES];
	char id[2 * sizeof(token) + 1], secret[2 * sizeof(answer) + 1];

	if (node == d->node.config.self)
		return d->front.shared == NULL
			       ? NULL
			       : json_pack(
					 "{s:s, s:s}", "id", FRONT_OWN_PASS,
					 "secret",
					 d->front.shared->front.seed.own_secret);
	petal_keyring_token_make(
		&d->tokens.passes, d->tokens.cluster, node,
		petal_seal_clock_call(&d->tokens.clock,
				      petal_clock_realtime_ns(),
				      petal_clock_now_ns()),
		token);
	petal_keyring_answer_make(&d->tokens.passes, d->tokens.cluster, node,
				  token, answer);
	sodium_bin2hex(id, sizeof(id), token, sizeof(token));
	sodium_bin2hex(secret, sizeof(secret), answer, sizeof(answer));
	return json_pack("{s:s+, s:s}", "id", "@", id, "secret", secret);
}

int daemon_gateway_way(struct daemon *d, uint32_t node, json_t **ret_way,
		       char *message, size_t room)
{
	if (node != d->node.config.self &&
	    (!d->node.peers[node].up || d->node.peers[node].inc[0] == '\0')) {
		snprintf(message, room,
			 "the ring's primary is node %" PRIu32 ", which does "
			 "not answer",
			 node);
		return -EAGAIN;
	}
	return daemon_gateway_spare(d, node, ret_way, message, room);
}

int daemon_gateway_spare(struct daemon *d, uint32_t node, json_t **ret_way,
			 char *message, size_t room)
{
	char address[PETAL_HOST_ADDRESS_BYTES];

	if (daemon_front_address(d, node)[0] == '\0') {
		snprintf(message, room,
			 "the ring's primary is node %" PRIu32 ", and [node "
			 "%" PRIu32 "] of petald.conf has no 'clients', the "
			 "address for programs of other hosts",
			 node, node);
		return -PETAL_ENOTPRIMARY;
	}
	if (petal_names_find(daemon_front_address(d, node), address) < 0) {
		snprintf(
			message, room,
			"the ring's primary is at '%s', for which the resolver "
			"has no address yet",
			daemon_front_address(d, node));
		return -EAGAIN;
	}
	*ret_way = json_pack("{s:b, s:i, s:s, s:o*}", "ok", 1, "node",
			     (int)node, "address", address, "front",
			     make_pass(d, node));
	return 0;
}

int daemon_gateway_follow(struct daemon_ring *ring)
{
	if (ring->moved_fd < 0)
		ring->moved_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return ring->moved_fd;
}

void daemon_gateway_close(struct daemon *d)
{
	daemon_store_close(d);
	sodium_memzero(&d->tokens, sizeof(d->tokens));
}

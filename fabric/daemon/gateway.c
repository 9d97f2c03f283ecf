/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets programs use rings whose primary is on another host.
 *
 *    a program -- "ring-open" --> its petald: the way to the primary, with a token
 *              -- the token ----> the front there (fabric/front/released.h),
 *                                 which does the work as a program of that host
 *
 * So the program needs no key. The petald of its own host has the key, and
 * knows the ring's primary. Together with the way, the program gets a
 * descriptor. By this its petald tells it later that another node is the
 * primary, because a host that is cut off cannot say so itself.
 *
 * The way also has a pass, for the native protocol (fabric/front/keys.h).
 */
#include "fabric/daemon/gateway.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/config/names.h"
#include "fabric/daemon/front.h"
#include "fabric/daemon/store.h"
#include "fabric/net/psk.h"
#include "fabric/auth/seal.h"
#include "shm/clock.h"
#include "shm/error.h"

void daemon_gateway_seal(struct daemon *d, const uint8_t cluster[16],
			 const struct petal_keyring *keyring)
{
	memcpy(d->tokens.cluster, cluster, sizeof(d->tokens.cluster));
	d->tokens.keyring = *keyring;
	d->tokens.passes = *keyring;
	petal_keyring_narrow(&d->tokens.keyring, FRONT_TOKEN_PURPOSE);
	petal_keyring_narrow(&d->tokens.passes, FRONT_PASS_PURPOSE);
	petal_seal_clock_open(&d->tokens.clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
}

/* A token for a node's front, and the answer that only that front can make, as text. */
struct proof {
	char token[2 * PETAL_SEAL_TOKEN_BYTES + 1];
	char answer[2 * PETAL_SEAL_ANSWER_BYTES + 1];
	char psk[2 * TLS_PSK_KEY_BYTES + 1]; /* "": plaintext */
};

static struct proof make_proof(struct daemon *d, struct petal_keyring *keyring,
			       uint32_t node)
{
	uint8_t token[PETAL_SEAL_TOKEN_BYTES], answer[PETAL_SEAL_ANSWER_BYTES];
	uint8_t psk[TLS_PSK_KEY_BYTES];
	struct proof proof = { 0 };

	petal_keyring_token_make(
		keyring, d->tokens.cluster, node,
		petal_seal_clock_call(&d->tokens.clock,
				      petal_clock_realtime_ns(),
				      petal_clock_now_ns()),
		token);
	petal_keyring_answer_make(keyring, d->tokens.cluster, node, token,
				  answer);
	sodium_bin2hex(proof.token, sizeof(proof.token), token, sizeof(token));
	sodium_bin2hex(proof.answer, sizeof(proof.answer), answer,
		       sizeof(answer));
	if (keyring == &d->tokens.keyring &&
	    keyring->encrypt != PETAL_ENCRYPT_NO) {
		keyring_psk(keyring, d->tokens.cluster, node, token, psk);
		sodium_bin2hex(proof.psk, sizeof(proof.psk), psk, sizeof(psk));
	}
	return proof;
}

static json_t *make_way(struct daemon *d, uint32_t node, const char *address)
{
	struct proof proof = make_proof(d, &d->tokens.keyring, node);
	json_t *way = json_pack(
		"{s:b, s:i, s:s, s:I, s:s, s:s}", "ok", 1, "node", (int)node,
		"address", address, "dial_ms",
		(json_int_t)(d->node.config.dial_timeout_ns / PETAL_MS(1)),
		"token", proof.token, "answer", proof.answer);

	if (proof.psk[0] != '\0')
		json_object_set_new(way, "psk", json_string(proof.psk));
	if (node == d->node.config.self) {
		if (d->front.shared != NULL)
			json_object_set_new(
				way, "front",
				json_pack(
					"{s:s, s:s}", "id", FRONT_OWN_PASS,
					"secret",
					d->front.shared->front.seed.own_secret));
		return way;
	}
	proof = make_proof(d, &d->tokens.passes, node);
	json_object_set_new(way, "front",
			    json_pack("{s:s+, s:s}", "id", "@", proof.token,
				      "secret", proof.answer));
	return way;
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
	*ret_way = make_way(d, node, address);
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

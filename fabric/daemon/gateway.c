/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets programs use rings whose primary is on another host.
 *
 *    a program -- "ring-open" --> its petald: the way to the primary, with a token
 *              -- the token ----> the gateway there (fabric/gateway/gateway.h),
 *                                 which does the work as a process of that host
 *
 * So the program needs no key. The petald of its own host has the key, and
 * knows the ring's primary. Together with the way, the program gets a
 * descriptor. By this its petald tells it later that another node is the
 * primary, because a host that is cut off cannot say so itself.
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
#include "fabric/daemon/journal.h"
#include "fabric/daemon/say.h"
#include "fabric/daemon/watch.h"
#include "fabric/router/relay.h"
#include "fabric/seal.h"
#include "shm/clock.h"
#include "shm/error.h"

#define RENEW_NS PETAL_MS(250)
#define RENEW_NS_MAX PETAL_S(8)

static const char *address_of(const struct daemon *d, uint32_t node)
{
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		if (d->node.config.nodes[i].member.node == node)
			return d->node.config.nodes[i].clients;
	}
	return "";
}

int daemon_gateway_open(struct daemon *d, const uint8_t cluster[16])
{
	struct petal_gateway_options options = {
		.node = d->node.config.self,
		.address = d->own.clients,
		.dir = d->node.config.dir,
		.keys = &d->keys.files,
		.relay = d->node.relay_port != 0 ? petal_relay_run : NULL,
		.relay_address = d->tunnel.address,
		.provider = d->node.config.provider,
	};
	int err;

	if (options.address[0] == '\0' || d->gateway.counts != NULL)
		return 0;
	memcpy(options.cluster, cluster, sizeof(options.cluster));
	err = petal_gateway_open(&options, &d->gateway);
	if (err < 0 && (err != -EADDRINUSE || !daemon_journal_is_held(d)))
		daemon_say(DAEMON_ERROR,
			   "cannot listen for clients at '%s': %s",
			   options.address, petal_strerror(err));
	return err;
}

void daemon_gateway_watch(struct daemon *d)
{
	for (unsigned i = 0; i < PETAL_GATEWAY_MINDERS; i++) {
		if (d->gateway.minders[i].pid > 0)
			daemon_watch(d, d->gateway.minders[i].fd,
				     DAEMON_TAG_GATEWAY, i);
	}
}

void daemon_gateway_ended(struct daemon *d, unsigned minder)
{
	daemon_unwatch(d, d->gateway.minders[minder].fd);
	daemon_say(DAEMON_WARNING,
		   "a process that restarts the listener for other hosts has "
		   "ended; %u such processes are left, and petald starts "
		   "another one",
		   petal_gateway_reap(&d->gateway, minder));
}

/*
 * If minders end again and again, the pause before the next ones grows. So a
 * program that cannot start any more does not fill the log.
 */
void daemon_gateway_step(struct daemon *d)
{
	int err = 0;

	if (d->gateway.counts == NULL || d->node.now_ns < d->renew_ns ||
	    petal_gateway_left(&d->gateway) == PETAL_GATEWAY_MINDERS)
		return;
	if (d->node.now_ns >= d->renew_ns + RENEW_NS_MAX ||
	    d->renew_pause_ns == 0)
		d->renew_pause_ns = RENEW_NS;
	else if (d->renew_pause_ns < RENEW_NS_MAX)
		d->renew_pause_ns *= 2;
	d->renew_ns = d->node.now_ns + d->renew_pause_ns;
	for (unsigned i = 0; i < PETAL_GATEWAY_MINDERS && err == 0; i++) {
		if (d->gateway.minders[i].pid > 0)
			continue;
		err = petal_gateway_renew(&d->gateway, i);
		if (err == 0)
			daemon_watch(d, d->gateway.minders[i].fd,
				     DAEMON_TAG_GATEWAY, i);
	}
	if (err < 0)
		daemon_say(
			DAEMON_ERROR,
			"cannot start a process for programs of other hosts: "
			"%s",
			petal_strerror(err));
}

void daemon_gateway_seal(struct daemon *d, const uint8_t cluster[16],
			 const struct petal_keyring *keyring)
{
	memcpy(d->tokens.cluster, cluster, sizeof(d->tokens.cluster));
	d->tokens.keyring = *keyring;
	petal_keyring_narrow(&d->tokens.keyring, PETAL_GATEWAY_PURPOSE);
	petal_seal_clock_open(&d->tokens.clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
}

/* Makes the address of a node's gateway, and a token for one connection. */
static json_t *make_way(struct daemon *d, uint32_t node, const char *address)
{
	uint8_t token[PETAL_SEAL_TOKEN_BYTES], answer[PETAL_SEAL_ANSWER_BYTES];
	char token_hex[2 * sizeof(token) + 1];
	char answer_hex[2 * sizeof(answer) + 1];

	petal_keyring_token_make(
		&d->tokens.keyring, d->tokens.cluster, node,
		petal_seal_clock_call(&d->tokens.clock,
				      petal_clock_realtime_ns(),
				      petal_clock_now_ns()),
		token);
	petal_keyring_answer_make(&d->tokens.keyring, d->tokens.cluster, node,
				  token, answer);
	sodium_bin2hex(token_hex, sizeof(token_hex), token, sizeof(token));
	sodium_bin2hex(answer_hex, sizeof(answer_hex), answer, sizeof(answer));
	return json_pack(
		"{s:b, s:i, s:s, s:I, s:s, s:s}", "ok", 1, "node", (int)node,
		"address", address, "dial_ms",
		(json_int_t)(d->node.config.dial_timeout_ns / PETAL_MS(1)),
		"token", token_hex, "answer", answer_hex);
}

int daemon_gateway_way(struct daemon *d, uint32_t node, json_t **ret_way,
		       char *message, size_t room)
{
	char address[PETAL_HOST_ADDRESS_BYTES];

	if (!d->node.peers[node].up) {
		snprintf(message, room,
			 "the ring's primary is node %" PRIu32 ", which does "
			 "not answer",
			 node);
		return -EAGAIN;
	}
	if (address_of(d, node)[0] == '\0') {
		snprintf(message, room,
			 "the ring's primary is node %" PRIu32 ", and [node "
			 "%" PRIu32 "] of petald.conf has no 'clients', the "
			 "address for programs of other hosts",
			 node, node);
		return -PETAL_ENOTPRIMARY;
	}
	if (petal_names_find(address_of(d, node), address) < 0) {
		snprintf(
			message, room,
			"the ring's primary is at '%s', for which the resolver "
			"has no address yet",
			address_of(d, node));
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

static json_int_t counted(const struct petal_u64 *counter)
{
	return (json_int_t)petal_load(counter, PETAL_RELAXED);
}

json_t *daemon_gateway_json(const struct daemon *d)
{
	const struct petal_gateway_counts *c = d->gateway.counts;

	if (c == NULL)
		return json_null();
	return json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:i}",
			 "address", address_of(d, d->node.config.self), "open",
			 counted(&c->open), "admitted", counted(&c->admitted),
			 "refused", counted(&c->refused), "silent",
			 counted(&c->silent), "full", counted(&c->full), "busy",
			 counted(&c->busy), "broken", counted(&c->broken),
			 "doors", counted(&c->doors), "minders",
			 (int)petal_gateway_left(&d->gateway));
}

void daemon_gateway_close(struct daemon *d)
{
	petal_gateway_close(&d->gateway);
	sodium_memzero(&d->tokens, sizeof(d->tokens));
}

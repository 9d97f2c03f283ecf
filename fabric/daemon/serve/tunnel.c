/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petald's part in the work of its relay (fabric/router/relay.h). Two nodes
 * with relays tell each other their ports. petald then makes a pair of sockets
 * for each program that opens a ring of the other node. No call here waits for
 * the relay, except at the start.
 */
#include "fabric/daemon/serve/tunnel.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "fabric/config/names.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/router/relay.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/packet.h"

#define START_NS PETAL_S(60)
#define SAID_NS PETAL_S(2)
#define QUIET_NS PETAL_S(60)

static const struct petal_config_node *node_of(const struct daemon *d,
					       uint32_t node)
{
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		if (d->node.config.nodes[i].member.node == node)
			return &d->node.config.nodes[i];
	}
	return NULL;
}

/* A relay listens at the host of "fabric", with a port of its own. */
static void name_address(const char *fabric, unsigned port,
			 char address[PETAL_MEMBER_ADDRESS_BYTES])
{
	const char *colon = strrchr(fabric, ':');

	snprintf(address, PETAL_MEMBER_ADDRESS_BYTES, "%.*s:%u",
		 colon == NULL ? 0 : (int)(colon - fabric), fabric, port);
}

int daemon_tunnel_find(struct daemon *d, const char *config)
{
	const struct petal_config_node *self = &d->own;
	char error[PETAL_CONFIG_ERROR_BYTES];
	int err = petal_config_relay_port(config, &d->node.relay_port, error);

	if (err < 0)
		daemon_say(DAEMON_ERROR, "%s", error);
	if (err < 0 || d->node.relay_port == 0)
		return err;
	name_address(self->member.address, d->node.relay_port,
		     d->tunnel.address);
	if (self->clients[0] == '\0')
		daemon_say(DAEMON_ERROR,
			   "%s: [petal] has 'relay_port', expected 'clients' "
			   "in [node %" PRIu32 "], too",
			   config, d->node.config.self);
	else if (strcmp(d->tunnel.address, self->member.address) == 0)
		daemon_say(DAEMON_ERROR,
			   "%s: 'relay_port' is %u, expected another port than "
			   "that of 'fabric'",
			   config, d->node.relay_port);
	else
		return 0;
	return -EINVAL;
}

static int start_error(const struct daemon *d)
{
	return -(int)petal_load(&d->front.shared->relay.start_errno,
				PETAL_RELAXED);
}

static int say_start(const struct daemon *d, int err)
{
	daemon_say(DAEMON_ERROR,
		   "the relay cannot listen at '%s' (relay_port): %s",
		   d->tunnel.address, petal_wire_strerror(err));
	return err;
}

int daemon_tunnel_await(struct daemon *d)
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(1));
	uint64_t begin_ns = petal_clock_now_ns();
	bool has_said = false;

	while (d->node.relay_port != 0 &&
	       petal_load(&d->front.shared->relay.starts, PETAL_RELAXED) == 0) {
		uint64_t waited_ns = petal_clock_now_ns() - begin_ns;
		int err = waited_ns < START_NS ? start_error(d) : -ETIMEDOUT;

		if (err < 0)
			return say_start(d, err);
		if (waited_ns >= SAID_NS && !has_said)
			daemon_say(DAEMON_INFO,
				   "this node waits until its relay listens "
				   "at '%s'",
				   d->tunnel.address);
		has_said = waited_ns >= SAID_NS;
		nanosleep(&pause, NULL);
	}
	return 0;
}

/* Returns the program's socket, or an error. */
static int call(const struct daemon *d, const struct petal_relay_call *packet)
{
	int ends[2], err;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0,
		       ends) < 0)
		return -errno;
	err = petal_packet_send(d->front.calls_fd, packet, sizeof(*packet),
				&ends[1], 1, MSG_DONTWAIT);
	close(ends[1]);
	if (err == 0)
		return ends[0];
	close(ends[0]);
	return err;
}

static bool has_relay(const struct daemon *d)
{
	return d->node.relay_port != 0;
}

int daemon_tunnel_way(struct daemon *d, uint32_t node, json_t *way, int *ret_fd,
		      char *message, size_t room)
{
	const struct daemon_peer *peer = &d->node.peers[node];
	struct petal_relay_call packet = { .node = node };
	char fabric[PETAL_HOST_ADDRESS_BYTES];
	bool has_greeted = peer->inc[0] != '\0';
	int fd;

	if (!has_relay(d) || (has_greeted && !peer->has_relay)) {
		*ret_fd = -1;
		return 0;
	}
	if (!has_greeted || peer->relay_port == 0 ||
	    petal_names_find(node_of(d, node)->member.address, fabric) < 0) {
		snprintf(message, room,
			 "the ring's primary is node %" PRIu32 ", whose "
			 "relay has no known address and port yet",
			 node);
		return -EAGAIN;
	}
	name_address(fabric, peer->relay_port, packet.address);
	fd = call(d, &packet);
	if (fd < 0) {
		snprintf(message, room,
			 "the relay of this node takes no connection: %s",
			 petal_strerror(fd));
		return -EAGAIN;
	}
	json_object_set_new(way, "relay", json_string(packet.address));
	*ret_fd = fd;
	return 0;
}

/* Starts a quiet minute. Returns the end of a line that may have waited for the last one. */
static const char *begin_quiet(const struct daemon *d, uint64_t *quiet_ns)
{
	bool is_late = *quiet_ns != 0 && d->node.now_ns < *quiet_ns + QUIET_NS;

	*quiet_ns = d->node.now_ns + QUIET_NS;
	return is_late ? " (this line sums up the last minute)" : "";
}

void daemon_tunnel_step(struct daemon *d)
{
	struct daemon_tunnel *r = &d->tunnel;
	const struct petal_relay_counts *c;
	uint64_t failures, starts, stalls;

	if (d->node.relay_port == 0)
		return;
	c = &d->front.shared->relay;
	starts = petal_load(&c->starts, PETAL_RELAXED);
	failures = petal_load(&c->failures, PETAL_RELAXED);
	if (start_error(d) < 0 && !r->said_start)
		say_start(d, start_error(d));
	r->said_start = start_error(d) < 0;
	stalls = d->front.relay.stalls;
	if (stalls > r->stalls)
		daemon_say(DAEMON_WARNING,
			   "the relay was suspended or stuck for five seconds, "
			   "so this node kills it and starts another one");
	r->stalls = stalls;
	if (starts > r->restarts + 1 && d->node.now_ns >= r->restart_quiet_ns) {
		r->restarts = starts - 1;
		daemon_say(DAEMON_WARNING,
			   "the relay has ended and was started again, so its "
			   "programs have to open their rings again%s",
			   begin_quiet(d, &r->restart_quiet_ns));
	}
	if (failures > r->failures && d->node.now_ns >= r->quiet_ns) {
		r->failures = failures;
		daemon_say(DAEMON_WARNING,
			   "the relay has no connection to the relay of node "
			   "%" PRIu32 ": %.*s%s",
			   petal_load(&c->failed_node, PETAL_RELAXED),
			   (int)sizeof(c->failure), c->failure,
			   begin_quiet(d, &r->quiet_ns));
	}
}

json_t *daemon_tunnel_json(const struct daemon *d)
{
	const struct petal_relay_counts *c;
	json_t *nodes;

	if (!has_relay(d))
		return json_null();
	c = &d->front.shared->relay;
	nodes = json_array();
	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		uint32_t node = d->node.config.nodes[i].member.node;

		if (d->node.peers[node].has_relay)
			json_array_append_new(nodes, json_integer(node));
	}
	return json_pack(
		"{s:s, s:s, s:b, s:o, s:o, s:i, s:i, s:I, s:I, s:I}", "address",
		d->tunnel.address, "provider", d->node.config.provider,
		"listens", start_error(d) == 0, "nodes", nodes, "older_nodes",
		json_array(), "out", (int)petal_load(&c->called, PETAL_RELAXED),
		"in", (int)petal_load(&c->answered, PETAL_RELAXED), "starts",
		(json_int_t)petal_load(&c->starts, PETAL_RELAXED), "failures",
		(json_int_t)petal_load(&c->failures, PETAL_RELAXED), "refused",
		(json_int_t)petal_load(&c->refused, PETAL_RELAXED));
}

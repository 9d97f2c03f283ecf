/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/serve/reach.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/config/host.h"
#include "fabric/daemon/host/logging.h"
#include "fabric/replica/core/send.h"
#include "fabric/replica/core/slots.h"
#include "shm/clock.h"

#define STEP_NS PETAL_MS(100)
#define PROBE_NS PETAL_S(1)
#define FAILURES 2u
/* A move is asked for so long after a complaint. */
#define WANTED_NS PETAL_S(5)
/* If the ports of all members are blocked, a ring must not move all the time. */
#define HOLD_OFF_NS PETAL_S(30)
#define MOVES_MAX 256u

struct probe {
	struct sockaddr_storage address;
	uint64_t begun_ns; /* of this connection; 0: the node is not probed */
	unsigned failures;
	int fd;
};

struct move {
	uint64_t ring;
	uint64_t wanted_ns;   /* until when */
	uint64_t hold_off_ns; /* no move in another epoch before */
	uint32_t epoch, from;
};

struct daemon_reach {
	uint64_t step_ns;
	struct probe probes[PETAL_MEMBER_NODE_MAX + 1];
	struct move moves[MOVES_MAX];
};

static bool is_blocked(const struct daemon *d, uint32_t node)
{
	return d->reach->probes[node].failures >= FAILURES;
}

static void end_probe(struct probe *probe)
{
	if (probe->begun_ns != 0)
		close(probe->fd);
	*probe = (struct probe){ 0 };
}

static void begin_probe(struct probe *probe, uint64_t now_ns)
{
	probe->fd = socket(probe->address.ss_family,
			   SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (probe->fd < 0) {
		*probe = (struct probe){ 0 };
		return;
	}
	probe->begun_ns = now_ns;
	/* NOLINTNEXTLINE(bugprone-unused-return-value): the socket is asked later. */
	(void)connect(probe->fd, (struct sockaddr *)&probe->address,
		      sizeof(probe->address));
}

/* A port works again, so not all of them are blocked. */
static void end_hold_offs(struct daemon_reach *reach, uint32_t node)
{
	for (unsigned i = 0; i < MOVES_MAX; i++) {
		if (reach->moves[i].from == node)
			reach->moves[i].hold_off_ns = 0;
	}
}

static void step_probe(struct daemon *d, uint32_t node)
{
	struct probe *probe = &d->reach->probes[node];
	struct sockaddr_storage peer;
	socklen_t length = sizeof(peer);

	if (!d->node.peers[node].up ||
	    getpeername(probe->fd, (struct sockaddr *)&peer, &length) == 0) {
		if (d->node.peers[node].up)
			end_hold_offs(d->reach, node);
		end_probe(probe);
	} else if (d->node.now_ns >= probe->begun_ns + PROBE_NS) {
		if (++probe->failures == FAILURES)
			daemon_say(
				DAEMON_WARNING,
				"node %" PRIu32
				" is up, but its port for clients cannot be reached, "
				"so the rings that are used here get another primary",
				node);
		close(probe->fd);
		begin_probe(probe, d->node.now_ns);
	}
}

/* Prefers this node. Returns 0 if no member would be better. */
static uint32_t choose_heir(const struct daemon *d,
			    const struct daemon_ring *ring)
{
	uint32_t heir = 0;

	for (unsigned i = 0; i < d->node.config.node_count; i++) {
		const struct petal_config_node *one = &d->node.config.nodes[i];
		uint32_t node = one->member.node;

		if (one->clients[0] == '\0' ||
		    petal_ring_config_member(&ring->config, node) < 0)
			continue;
		if (node == d->node.config.self)
			return node;
		if (d->node.peers[node].up && !is_blocked(d, node))
			heir = node;
	}
	return heir;
}

/* The primary prepares a move only while the request is repeated. */
static void step_move(struct daemon *d, struct move *move)
{
	const struct daemon_ring *ring =
		replica_slots_by_id(&d->node, move->ring);
	json_t *request;
	uint32_t heir;

	if (ring == NULL || ring->config.epoch != move->epoch ||
	    !is_blocked(d, move->from) || !d->node.peers[move->from].known ||
	    (heir = choose_heir(d, ring)) == 0)
		return;
	request = json_pack("{s:s, s:s, s:i}", "op", "ring-move", "name",
			    ring->config.name, "primary", (int)heir);
	if (request != NULL)
		replica_send_proxy(&d->node, move->from, false, 0, request);
	json_decref(request);
	move->hold_off_ns = d->node.now_ns + HOLD_OFF_NS;
}

static void want_move(struct daemon *d, const struct daemon_ring *ring)
{
	struct move *moves = d->reach->moves, *move = NULL;
	uint64_t now_ns = d->node.now_ns;

	for (unsigned i = 0; i < MOVES_MAX; i++) {
		if (moves[i].ring == ring->config.id) {
			move = &moves[i];
			break;
		}
		if (now_ns >= moves[i].wanted_ns &&
		    now_ns >= moves[i].hold_off_ns)
			move = &moves[i];
	}
	if (move == NULL ||
	    (now_ns < move->hold_off_ns && move->epoch != ring->config.epoch))
		return;
	move->ring = ring->config.id;
	move->epoch = ring->config.epoch;
	move->from = ring->config.primary;
	move->wanted_ns = now_ns + WANTED_NS;
}

void daemon_reach_complain(struct daemon *d, const struct daemon_ring *ring,
			   const char *address)
{
	struct probe *probe;

	if (d->reach == NULL)
		d->reach = calloc(1, sizeof(*d->reach));
	if (d->reach == NULL)
		return;
	probe = &d->reach->probes[ring->config.primary];
	if (probe->begun_ns == 0 &&
	    petal_host_address(address, &probe->address) == 0)
		begin_probe(probe, d->node.now_ns);
	want_move(d, ring);
}

void daemon_reach_step(struct daemon *d)
{
	struct daemon_reach *reach = d->reach;

	if (reach == NULL || d->node.now_ns < reach->step_ns)
		return;
	reach->step_ns = d->node.now_ns + STEP_NS;
	for (uint32_t node = 1; node <= PETAL_MEMBER_NODE_MAX; node++) {
		if (reach->probes[node].begun_ns != 0)
			step_probe(d, node);
	}
	for (unsigned i = 0; i < MOVES_MAX; i++) {
		if (d->node.now_ns < reach->moves[i].wanted_ns)
			step_move(d, &reach->moves[i]);
	}
}

json_t *daemon_reach_json(const struct daemon *d)
{
	json_t *nodes = json_array();

	for (uint32_t node = 1;
	     d->reach != NULL && node <= PETAL_MEMBER_NODE_MAX; node++) {
		if (is_blocked(d, node))
			json_array_append_new(nodes, json_integer(node));
	}
	return nodes;
}

void daemon_reach_close(struct daemon *d)
{
	for (uint32_t node = 1;
	     d->reach != NULL && node <= PETAL_MEMBER_NODE_MAX; node++)
		end_probe(&d->reach->probes[node]);
	free(d->reach);
	d->reach = NULL;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/daemon/mapping.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "fabric/daemon/death.h"
#include "fabric/daemon/host/preallocation.h"
#include "fabric/protocol/replication/gate.h"
#include "fabric/replica/core/logging.h"
#include "shm/error.h"
#include "shm/kernel/packet.h"

/* Listens at the name under which incarnation @inc awaits @node, or connects to it. -1: failed. */
static int open_socket(const char *inc, uint32_t node, bool listens)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int length = snprintf(address.sun_path + 1,
			      sizeof(address.sun_path) - 1,
			      "petalith-logs-%s-%u", inc, node);
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK,
			0);
	socklen_t size = offsetof(struct sockaddr_un, sun_path) + 1 + length;

	if (fd < 0 ||
	    (listens ? bind(fd, (struct sockaddr *)&address, size) == 0 &&
			       listen(fd, SOMAXCONN) == 0
		     : connect(fd, (struct sockaddr *)&address, size) == 0))
		return fd;
	close(fd);
	return -1;
}

static bool is_our_user(int fd)
{
	struct ucred other;
	socklen_t length = sizeof(other);

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &other, &length) == 0 &&
	       other.uid == geteuid();
}

static void say_why(struct replica *node, uint32_t peer, const char *reason)
{
	struct daemon_mailbox *mailbox = &daemon_of(node)->mailboxes[peer];

	if (!mailbox->has_said)
		replica_say(
			node, DAEMON_INFO,
			"node %" PRIu32
			" is on this host, but replication with it uses the network: %s",
			peer, reason);
	mailbox->has_said = true;
}

/* The primary's sockets. */

static void miss(struct replica *node, uint32_t peer)
{
	struct daemon_mailbox *mailbox = &daemon_of(node)->mailboxes[peer];

	if (mailbox->is_open)
		close(mailbox->fd);
	*mailbox = (struct daemon_mailbox){};
}

static void meet(struct replica *node, uint32_t peer)
{
	struct daemon_mailbox *mailbox = &daemon_of(node)->mailboxes[peer];

	miss(node, peer);
	mailbox->fd = open_socket(node->inc, peer, true);
	mailbox->is_open = mailbox->fd >= 0;
}

/* Returns the descriptor with this ticket, or -1. Older ones belong to offers that were lost. */
static int collect(struct replica *node, uint32_t peer, uint64_t ticket)
{
	const struct daemon_mailbox *mailbox =
		&daemon_of(node)->mailboxes[peer];

	for (unsigned i = 0; mailbox->is_open && i <= SOMAXCONN; i++) {
		int call = accept4(mailbox->fd, NULL, NULL, SOCK_CLOEXEC),
		    fd = -1;
		uint64_t theirs = ~ticket;

		if (call < 0)
			break;
		if (is_our_user(call))
			petal_packet_receive(call, &theirs, sizeof(theirs), &fd,
					     1, MSG_DONTWAIT);
		close(call);
		if (theirs == ticket)
			return fd;
		petal_packet_close(&fd, 1);
	}
	return -1;
}

static void decline(struct replica *node, uint32_t peer,
		    const struct daemon_way_offer *offer)
{
	int fd = collect(node, peer, offer->ticket);

	petal_packet_close(&fd, 1);
}

/* The backup. */

static int offer_log(struct daemon_ring *ring, struct daemon_way_offer *offer)
{
	struct replica *node = ring->daemon;
	const struct daemon_peer *primary = &node->peers[ring->config.primary];
	const char *reason = NULL;
	int fd, err;

	if (primary->host != node->host)
		return -EXDEV;
	fd = open_socket(primary->inc, node->config.self, false);
	if (fd < 0)
		reason =
			"its socket for logs cannot be reached, "
			"as with map_backups = no or in another network namespace";
	else if (!is_our_user(fd))
		reason = "it runs as another user";
	else if (!daemon_death_watch(ring->log.marks))
		reason = "the kernel refuses set_robust_list(2)";
	else if ((err = petal_packet_send(
			  fd, &offer->ticket, sizeof(offer->ticket),
			  &ring->log.segment.fd, 1, MSG_DONTWAIT)) < 0)
		reason = petal_strerror(err);
	petal_packet_close(&fd, 1);
	if (reason == NULL)
		return 0;
	say_why(node, ring->config.primary, reason);
	return -ECONNREFUSED;
}

static void withdraw(struct daemon_ring *ring)
{
	daemon_death_unwatch(ring->log.marks);
}

/* The primary. */

static void leave(struct daemon_ring *ring, unsigned member)
{
	struct petal_log *log = ring->members[member].target;

	daemon_stock_free(daemon_of(ring->daemon), &log->segment);
	free(log);
}

static int map_log(struct daemon_ring *ring, unsigned member,
		   const struct daemon_way_offer *offer)
{
	int fd = collect(ring->daemon, ring->config.members[member],
			 offer->ticket);
	struct petal_log *log = fd < 0 ? NULL : malloc(sizeof(*log));
	int err = log == NULL ? -ENOENT : petal_log_attach(fd, 0, log);

	petal_packet_close(&fd, 1);
	if (err < 0) {
		say_why(ring->daemon, ring->config.members[member],
			log == NULL
				? "this node has no descriptor or memory for its log"
				: petal_strerror(err));
		free(log);
		return err;
	}
	/* The mapping is enough, and a node may lead many rings. */
	petal_packet_close(&log->segment.fd, 1);
	log->segment.fd = -1;
	ring->members[member].target = log;
	if (log->geometry.ring == ring->config.id &&
	    log->geometry.epoch == ring->config.epoch &&
	    log->geometry.data_bytes == ring->config.data_bytes)
		return 0;
	leave(ring, member);
	return -PETAL_EGEOMETRY;
}

static const uint8_t *copy(struct daemon_ring *ring, unsigned member,
			   uint64_t pos, uint64_t length)
{
	return memcpy(petal_log_at(ring->members[member].target, pos),
		      petal_log_at(&ring->log, pos), length);
}

static const struct petal_log *mapped_log(struct daemon_ring *ring,
					  unsigned member)
{
	return ring->members[member].target;
}

static uint64_t landed_pos(struct daemon_ring *ring, unsigned member)
{
	return petal_gate_is_open(ring->members[member].target) ? UINT64_MAX
								: 0;
}

const struct replica_way daemon_mapping_way = {
	.meet = meet,
	.miss = miss,
	.offer = offer_log,
	.withdraw = withdraw,
	.accept = map_log,
	.decline = decline,
	.leave = leave,
	.copy = copy,
	.landed_pos = landed_pos,
	.mapped_log = mapped_log,
};

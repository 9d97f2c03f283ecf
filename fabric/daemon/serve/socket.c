/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Processes of this host connect to a socket in the node's directory, which
 * only the node's user can open. A pidfd watches each process from the moment
 * that it connects. When it proves that the process is dead, everything that
 * the process has left in its rings is repaired. The end of the socket proves
 * nothing, so a process stays the owner of its claims and leases until it is
 * dead.
 */
#include "fabric/daemon/serve/socket.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "fabric/config/local.h"
#include "fabric/daemon/serve/access.h"
#include "fabric/daemon/serve/audit.h"
#include "fabric/daemon/serve/front.h"
#include "fabric/daemon/serve/stage.h"
#include "fabric/daemon/host/watch.h"
#include "fabric/node.h"
#include "fabric/replica/core/clients.h"
#include "fabric/replica/core/opens.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/replica/core/logging.h"
#include "fabric/ring/control.h"
#include "shm/clock.h"
#include "shm/error.h"

#define MUTE_NS PETAL_S(2) /* a program has said hello by then */
#define LINGER_LOOK_NS PETAL_MS(10)

static struct daemon_connection *
connection_of(struct daemon *d, const struct daemon_client *client)
{
	return &d->connections[client - d->node.clients];
}

int daemon_socket_answer(struct replica *node, struct daemon_client *client,
			 const json_t *object, const int *fds,
			 unsigned fd_count)
{
	daemon_audit_answer(daemon_of(node), client, object);
	return petal_control_send(connection_of(daemon_of(node), client)->fd,
				  object, fds, fd_count);
}

/* Returns whether the process still has rings open. */
static bool end_socket(struct daemon *d, struct daemon_client *client)
{
	if (!client->gone) {
		daemon_unwatch(d, connection_of(d, client)->fd);
		close(connection_of(d, client)->fd);
	}
	daemon_audit_answer(d, client, NULL);
	daemon_stage_close(d, client);
	return replica_hang_up(&d->node, client);
}

static void forget(struct daemon *d, struct daemon_client *client)
{
	struct petal_peer *peer = &connection_of(d, client)->peer;

	end_socket(d, client);
	d->lingering -= connection_of(d, client)->lingers;
	connection_of(d, client)->lingers = false;
	/* The death of the front is not the fault of its clients' messages. */
	for (unsigned i = 0;
	     daemon_front_is(d, client->pid) && i < client->open_count; i++)
		replica_opens_end(&client->opens[i], petal_primary_quit);
	replica_bury(&d->node, client);
	daemon_unwatch(d, petal_peer_fd(peer));
	petal_peer_close(peer);
}

void daemon_socket_death(struct daemon *d, unsigned index)
{
	struct daemon_client *client = &d->node.clients[index];

	if (!client->used || petal_peer_dead(&d->connections[index].peer) != 1)
		return;
	replica_opens_died(&d->node, client);
	forget(d, client);
}

/* The socket of a dying process ends first, but so does that of one that goes to the next epoch. */
static void linger(struct daemon *d, struct daemon_client *client)
{
	replica_opens_hang_up(&d->node, client);
	if (!replica_opens_await(&d->node, client)) {
		forget(d, client);
		return;
	}
	connection_of(d, client)->lingers = true;
	d->lingering++;
}

void daemon_socket_step(struct daemon *d)
{
	if (d->lingering == 0 || d->node.now_ns < d->linger_ns)
		return;
	d->linger_ns = d->node.now_ns + LINGER_LOOK_NS;
	for (unsigned i = 0; i < d->node.clients_end; i++) {
		if (d->connections[i].lingers &&
		    !replica_opens_await(&d->node, &d->node.clients[i]))
			forget(d, &d->node.clients[i]);
	}
}

/* The socket. */

/*
 * The process takes this for the answer to its first request, and so learns the
 * reason.
 */
static void turn_away(struct daemon *d, int fd, int err, const char *why)
{
	json_t *answer = json_pack("{s:b, s:i, s:s}", "ok", 0, "error", err,
				   "message", why);

	d->node.counts.bad_requests++;
	replica_refusals_say(&d->node, DAEMON_REFUSAL_PROCESS,
			     "a process of this host: %s", why);
	if (answer != NULL)
		petal_control_send(fd, answer, NULL, 0);
	json_decref(answer);
	close(fd);
}

static void refuse_surplus(struct daemon *d, struct daemon_client *client)
{
	struct daemon_programs programs =
		replica_opens_programs(&d->node, d->programs_max);
	char why[160];

	snprintf(why, sizeof(why),
		 "petald already serves as many processes as it can: it has %u "
		 "connections, and process %d has %u of them",
		 programs.open, programs.most_pid, programs.most);
	d->node.counts.bad_requests++;
	replica_refusals_say(&d->node, DAEMON_REFUSAL_PROCESS,
			     "a process of this host: %s", why);
	client->request_id = 0;
	replica_clients_refuse(&d->node, client, -EUSERS, why);
	forget(d, client);
}

static bool only_watches(const json_t *request)
{
	static const char *const ops[] = { "status", "status-of", "rings",
					   "ring-of", "times" };
	const char *op = json_string_value(json_object_get(request, "op"));

	for (size_t i = 0; op != NULL && i < sizeof(ops) / sizeof(*ops); i++) {
		if (strcmp(op, ops[i]) == 0)
			return true;
	}
	return op != NULL && strcmp(op, "hello") == 0 &&
	       json_is_true(json_object_get(request, "watches"));
}

/*
 * An operator must see a node whose places are all taken. So further connections get the places
 * behind programs_max, where each new one pushes out the oldest. Only those stay that say
 * "watches" in their hello, and they may only ask for the state.
 *
 * Return: whether @request may be served. Otherwise the client was refused, and is gone.
 */
static bool admit(struct daemon *d, struct daemon_client *client,
		  const json_t *request)
{
	connection_of(d, client)->mute_ns = 0;
	if (client < &d->node.clients[d->programs_max] || only_watches(request))
		return true;
	refuse_surplus(d, client);
	return false;
}

void daemon_socket_take(struct daemon *d, unsigned index)
{
	struct daemon_client *client = &d->node.clients[index];
	json_t *request;
	int err;

	if (!client->used || client->gone)
		return;
	err = petal_control_receive(d->connections[index].fd, &request, NULL,
				    0);
	if (err == 0) {
		if (admit(d, client, request)) {
			daemon_audit_request(d, client, request);
			replica_request(&d->node, client, request);
		}
		json_decref(request);
	} else if (err == -PETAL_ECORRUPT) {
		d->node.counts.bad_requests++;
		client->request_id = 0;
		replica_clients_refuse(
			&d->node, client, err,
			"expected one JSON object as the request");
	} else if (err != -EAGAIN && !end_socket(d, client)) {
		linger(d, client);
	}
}

static bool may_connect(struct daemon *d, int fd)
{
	char why[160];

	if (daemon_access_may(d, fd, why, sizeof(why)))
		return true;
	turn_away(d, fd, -EACCES, why);
	return false;
}

/*
 * No descriptor is left. A process that waits to be accepted would wake the
 * loop again and again. So the spare descriptor is closed to accept the
 * process, and to send it away.
 */
static void accept_spare(struct daemon *d)
{
	int fd;

	if (d->spare_fd >= 0)
		close(d->spare_fd);
	fd = accept4(d->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (fd >= 0)
		turn_away(d, fd, -EUSERS,
			  "petald has no descriptor left: raise its limit "
			  "(ulimit -n, LimitNOFILE=)");
	d->spare_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
}

/*
 * The index of a free place. If programs have none, a connection that has never
 * spoken has to go. If watchers have none either, their oldest one has to go.
 */
static unsigned make_place(struct daemon *d)
{
	unsigned chosen = d->programs_max;

	for (unsigned i = 0; i < d->programs_max + DAEMON_WATCHERS_MAX; i++) {
		const struct daemon_client *client = &d->node.clients[i];
		uint64_t mute_ns = d->connections[i].mute_ns;

		if (i == d->programs_max && chosen < i)
			break;
		if (!client->used)
			return i;
		if (i < d->programs_max
			    ? mute_ns != 0 && d->node.now_ns > mute_ns + MUTE_NS
			    : client->generation <
				      d->node.clients[chosen].generation)
			chosen = i;
	}
	refuse_surplus(d, &d->node.clients[chosen]);
	return chosen;
}

/*
 * Watches a process. Otherwise nobody would know when to repair what it has
 * left.
 */
static bool watch_client(struct daemon *d, int fd, struct petal_peer *ret_peer)
{
	int err = petal_peer_watch_socket(fd, ret_peer);
	char why[160];

	if (err == 0)
		return true;
	snprintf(why, sizeof(why),
		 "petald cannot see when this process ends: %s",
		 err == -EXDEV ? "before Linux 6.5 both need one PID namespace "
				 "(hostPID: true, --pid=host)"
			       : petal_strerror(err));
	turn_away(d, fd, -EACCES, why);
	return false;
}

void daemon_socket_accept(struct daemon *d)
{
	/* A page of the list of rings has to fit into one packet. */
	const int room = PETAL_CONTROL_BYTES_MAX;
	struct petal_peer peer;
	unsigned index;
	int fd;

	fd = accept4(d->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (fd < 0 && (errno == EMFILE || errno == ENFILE))
		accept_spare(d);
	if (fd < 0 || !may_connect(d, fd))
		return;
	if (!watch_client(d, fd, &peer))
		return;
	index = make_place(d);
	setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof(room));
	d->connections[index] = (struct daemon_connection){
		.fd = fd, .mute_ns = d->node.now_ns, .peer = peer
	};
	replica_connect(&d->node, index, (int)peer.id.pid);
	daemon_watch(d, fd, DAEMON_TAG_CLIENT, index);
	daemon_watch(d, petal_peer_fd(&peer), DAEMON_TAG_DEATH, index);
}

int daemon_socket_open(struct daemon *d)
{
	struct petal_local local;
	int err =
		petal_local_open(d->node.config.dir, PETAL_NODE_SOCKET, &local);
	int fd;

	if (err < 0)
		return err;
	fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	/*
	 * This petald has the journal's lock, so no other one uses the socket.
	 */
	unlink(local.address.sun_path);
	if (fd < 0 || bind(fd, (struct sockaddr *)&local.address,
			   sizeof(local.address)) < 0)
		err = -errno;
	if (err == 0)
		err = daemon_access_open(d, local.address.sun_path);
	if (err == 0 && listen(fd, (int)DAEMON_CLIENTS_MAX) < 0)
		err = -errno;
	petal_local_close(&local);
	if (err < 0) {
		if (fd >= 0)
			close(fd);
		return err;
	}
	d->listen_fd = fd;
	d->spare_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
	return daemon_watch(d, fd, DAEMON_TAG_LISTEN, 0);
}

void daemon_socket_close(struct daemon *d)
{
	char path[PATH_MAX + sizeof(PETAL_NODE_SOCKET) + 1];

	for (unsigned i = 0; i < d->node.clients_end; i++) {
		if (d->node.clients[i].used)
			forget(d, &d->node.clients[i]);
	}
	if (d->listen_fd < 0)
		return;
	close(d->listen_fd);
	if (d->spare_fd >= 0)
		close(d->spare_fd);
	snprintf(path, sizeof(path), "%s/%s", d->node.config.dir,
		 PETAL_NODE_SOCKET);
	unlink(path);
}

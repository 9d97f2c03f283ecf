/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Processes of this host connect to a socket in the node's directory, which
 * only the node's user can open. A pidfd watches each process from the moment
 * that it connects. When it proves that the process is dead, everything that
 * the process has left in its rings is repaired. The end of the socket proves
 * nothing, so a process stays the owner of its claims and leases until it is
 * dead.
 */
#include "fabric/daemon/clients.h"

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
#include "fabric/daemon/access.h"
#include "fabric/daemon/opens.h"
#include "fabric/daemon/refusals.h"
#include "fabric/daemon/watch.h"
#include "fabric/node.h"
#include "fabric/ring/control.h"
#include "shm/clock.h"
#include "shm/error.h"

#define MUTE_NS PETAL_S(2) /* a program has said hello by then */

/* Answers. */

void daemon_clients_answer(struct daemon *d, struct daemon_client *client,
			   json_t *object, const int *fds, unsigned fd_count)
{
	int err;

	if (object == NULL) {
		daemon_clients_refuse(d, client, -EILSEQ,
				      "the answer contains a text that is not "
				      "UTF-8");
		return;
	}
	if (client->request_id != 0)
		json_object_set_new(object, "id",
				    json_integer(client->request_id));
	err = petal_control_send(client->fd, object, fds, fd_count);
	json_decref(object);
	if (err < 0)
		/* The client does not read its answers. */
		d->counts.bad_requests++;
	if (err == -EMSGSIZE)
		daemon_clients_refuse(d, client, err,
				      "the answer is too long for the socket");
}

void daemon_clients_refuse(struct daemon *d, struct daemon_client *client,
			   int err, const char *message)
{
	daemon_clients_answer(d, client,
			      json_pack("{s:b, s:i, s:s}", "ok", 0, "error",
					err, "message", message),
			      NULL, 0);
}

void daemon_clients_agree(struct daemon *d, struct daemon_client *client)
{
	daemon_clients_answer(d, client, json_pack("{s:b}", "ok", 1), NULL, 0);
}

static void end_socket(struct daemon *d, struct daemon_client *client)
{
	if (client->gone)
		return;
	daemon_unwatch(d, client->fd);
	close(client->fd);
	client->gone = true;
	d->held -= client->held != NULL;
	json_decref(client->held);
	client->held = NULL;
}

static bool holds_rings(const struct daemon_client *client)
{
	for (unsigned i = 0; i < DAEMON_OPENS_MAX; i++) {
		if (daemon_opens_is_live(&client->opens[i]))
			return true;
	}
	return false;
}

static void forget(struct daemon *d, struct daemon_client *client)
{
	end_socket(d, client);
	for (unsigned i = 0; i < DAEMON_OPENS_MAX; i++)
		daemon_opens_end(&client->opens[i], petal_primary_bury);
	daemon_unwatch(d, petal_peer_fd(&client->peer));
	petal_peer_close(&client->peer);
	client->used = false;
}

void daemon_clients_end(struct daemon *d, struct daemon_client *client)
{
	end_socket(d, client);
	if (!holds_rings(client))
		forget(d, client);
}

void daemon_clients_death(struct daemon *d, unsigned index)
{
	struct daemon_client *client = &d->clients[index];

	if (client->used && petal_peer_dead(&client->peer) == 1)
		forget(d, client);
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

	d->counts.bad_requests++;
	daemon_refusals_say(d, DAEMON_REFUSAL_PROCESS,
			    "a process of this host: %s", why);
	if (answer != NULL)
		petal_control_send(fd, answer, NULL, 0);
	json_decref(answer);
	close(fd);
}

static void refuse_surplus(struct daemon *d, struct daemon_client *client)
{
	struct daemon_programs programs = daemon_opens_programs(d);
	char why[160];

	snprintf(why, sizeof(why),
		 "petald already serves as many processes as it can: it has %u "
		 "connections, and process %d has %u of them",
		 programs.open, programs.most_pid, programs.most);
	d->counts.bad_requests++;
	daemon_refusals_say(d, DAEMON_REFUSAL_PROCESS,
			    "a process of this host: %s", why);
	client->request_id = 0;
	daemon_clients_refuse(d, client, -EUSERS, why);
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

bool daemon_clients_admit(struct daemon *d, struct daemon_client *client,
			  const json_t *request)
{
	client->mute_ns = 0;
	if (client < &d->clients[DAEMON_PROGRAMS_MAX] || only_watches(request))
		return true;
	refuse_surplus(d, client);
	return false;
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
	unsigned chosen = DAEMON_PROGRAMS_MAX;

	for (unsigned i = 0; i < DAEMON_CLIENTS_MAX; i++) {
		const struct daemon_client *client = &d->clients[i];

		if (i == DAEMON_PROGRAMS_MAX && chosen < i)
			break;
		if (!client->used)
			return i;
		if (i < DAEMON_PROGRAMS_MAX
			    ? client->mute_ns != 0 &&
				      d->now_ns > client->mute_ns + MUTE_NS
			    : client->generation <
				      d->clients[chosen].generation)
			chosen = i;
	}
	refuse_surplus(d, &d->clients[chosen]);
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

void daemon_clients_accept(struct daemon *d)
{
	/* An answer that lists all rings has to fit into one packet. */
	const int room = PETAL_CONTROL_BYTES_MAX;
	struct daemon_client *client;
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
	client = &d->clients[index];
	setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof(room));
	*client = (struct daemon_client){
		.used = true,
		.fd = fd,
		.mute_ns = d->now_ns,
		.generation = ++d->next_generation,
		.peer = peer,
	};
	daemon_watch(d, fd, DAEMON_TAG_CLIENT, index);
	daemon_watch(d, petal_peer_fd(&client->peer), DAEMON_TAG_DEATH, index);
}

int daemon_clients_open(struct daemon *d)
{
	struct petal_local local;
	int err = petal_local_open(d->config.dir, PETAL_NODE_SOCKET, &local);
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

void daemon_clients_close(struct daemon *d)
{
	char path[PATH_MAX + sizeof(PETAL_NODE_SOCKET) + 1];

	for (unsigned i = 0; i < DAEMON_CLIENTS_MAX; i++) {
		if (d->clients[i].used)
			forget(d, &d->clients[i]);
	}
	if (d->listen_fd < 0)
		return;
	close(d->listen_fd);
	if (d->spare_fd >= 0)
		close(d->spare_fd);
	snprintf(path, sizeof(path), "%s/%s", d->config.dir, PETAL_NODE_SOCKET);
	unlink(path);
}

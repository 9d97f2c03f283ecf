/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/local/link.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fabric/ring/dial.h"
#include "shm/error.h"

static void on_ready(struct petal_client *client, struct client_watch *watch,
		     uint32_t events)
{
	struct client_link *link = CLIENT_OF(watch, struct client_link, watch);
	struct client_answer answer = { .fds = { -1, -1, -1 } };
	int err = node_receive(watch->net.fd, &answer.object, answer.fds,
			       CLIENT_LINK_FDS);

	(void)events;
	if (err == -EAGAIN)
		return;
	if (err < 0) {
		answer.err = -EPIPE;
		if (!link->has_refused)
			snprintf(link->node.error, sizeof(link->node.error),
				 "petald has ended");
		client_link_close(client, link);
		link->answer(link, &answer);
		return;
	}
	if (!node_is_late(&link->node, answer.object)) {
		err = node_judge(&link->node, answer.object,
				 "petald has given no reason");
		answer.err = err == -EPIPE ? -PETAL_ECORRUPT : err;
		link->has_refused = answer.err < 0;
		link->answer(link, &answer);
	}
	json_decref(answer.object);
	for (unsigned i = 0; i < CLIENT_LINK_FDS; i++) {
		if (answer.fds[i] >= 0)
			close(answer.fds[i]);
	}
}

static int watch_socket(struct petal_client *client, struct client_link *link)
{
	int err;

	link->watch.ready = on_ready;
	link->has_refused = false;
	err = client_watch(client, &link->watch, link->node.fd, EPOLLIN);
	if (err < 0)
		close(link->node.fd);
	return err;
}

int client_link_open(struct petal_client *client, struct client_link *link,
		     const char *dir)
{
	char path[PATH_MAX];
	int err = node_dial(
		client_settings_path(client_settings(client), dir, path), 0);

	if (err >= 0) {
		link->node.fd = err;
		err = watch_socket(client, link);
	}
	if (err == -ENOENT || err == -ECONNREFUSED)
		snprintf(link->node.error, sizeof(link->node.error),
			 "no petald runs in '%s'", dir);
	else if (err < 0)
		snprintf(link->node.error, sizeof(link->node.error),
			 "cannot connect to the petald in '%s': %s", dir,
			 petal_strerror(err));
	return err == -ENOENT ? -ECONNREFUSED : err;
}

int client_link_move(struct petal_client *client, struct client_link *from,
		     struct client_link *to)
{
	client_unwatch(client, &from->watch);
	to->node = from->node;
	return watch_socket(client, to);
}

int client_link_ask(struct client_link *link, json_t *request)
{
	int err = request == NULL ? -ENOMEM
				  : petal_node_tell(&link->node, request);

	json_decref(request);
	/* After -EPIPE, the socket is readable, and may have a refusal. */
	return err == -EPIPE ? 0 : err;
}

void client_link_withdraw(struct petal_client *client, struct client_link *link)
{
	shutdown(link->watch.net.fd, SHUT_RD);
	on_ready(client, &link->watch, EPOLLIN);
}

void client_link_close(struct petal_client *client, struct client_link *link)
{
	if (!client_link_is_open(link))
		return;
	client_unwatch(client, &link->watch);
	petal_node_detach(&link->node);
}

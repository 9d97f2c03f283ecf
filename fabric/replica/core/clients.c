/* SPDX-License-Identifier: Apache-2.0 */
/* Answers to the programs of this host. */
#include "fabric/replica/core/clients.h"

#include <errno.h>

int replica_clients_answer(struct replica *d, struct daemon_client *client,
			   json_t *object, const int *fds, unsigned fd_count)
{
	int err;

	if (client == NULL) {
		json_decref(object);
		return -EPIPE;
	}
	if (object == NULL) {
		replica_clients_refuse(d, client, -EILSEQ,
				       "the answer contains a text that is not "
				       "UTF-8");
		return -EILSEQ;
	}
	if (client->request_id != 0)
		json_object_set_new(object, "id",
				    json_integer(client->request_id));
	if (client->map != 0)
		json_object_set_new(object, "map",
				    json_integer((json_int_t)client->map));
	client->map = 0;
	err = d->world.programs.answer(d, client, object, fds, fd_count);
	json_decref(object);
	if (err < 0)
		/* The client does not read its answers. */
		d->counts.bad_requests++;
	if (err == -EMSGSIZE)
		replica_clients_refuse(d, client, err,
				       "the answer is too long for the socket");
	return err;
}

void replica_clients_refuse(struct replica *d, struct daemon_client *client,
			    int err, const char *message)
{
	replica_clients_answer(d, client,
			       json_pack("{s:b, s:i, s:s, s:I}", "ok", 0,
					 "error", err, "message", message,
					 "self", (json_int_t)d->config.self),
			       NULL, 0);
}

void replica_clients_agree(struct replica *d, struct daemon_client *client)
{
	replica_clients_answer(d, client, json_pack("{s:b}", "ok", 1), NULL, 0);
}

void replica_clients_hold(struct replica *d, struct daemon_client *client,
			  const json_t *request)
{
	client->held = json_incref((json_t *)request);
	client->held_ns = d->now_ns;
	d->held++;
}

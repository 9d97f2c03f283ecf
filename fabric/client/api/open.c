/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a client with the backends that its address and its flags need, and closes them. */
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fabric/client/api/kept.h"
#include "fabric/client/core/state.h"
#include "fabric/client/local/cut.h"
#include "fabric/client/local/tail.h"
#include "fabric/client/local/view.h"
#include "fabric/client/shards/shards.h"
#include "shm/error.h"
#include "shm/invariant.h"

/* Uses the fields front, trust and cwd of @given. Without a @loop, the client gets a new one. */
static int make(struct client_loop *loop, const char *address,
		const struct petal_client_options *options,
		const struct client_settings *given,
		const struct client_way *way, struct petal_client **ret_client)
{
	struct petal_client *client = client_new();
	int err;

	*ret_client = client;
	if (client == NULL)
		return -ENOMEM;
	client->loop = loop;
	if (loop != NULL)
		loop->references++;
	client->settings.front = given->front;
	client->settings.trust = given->trust;
	client->settings.cwd = given->cwd != NULL ? strdup(given->cwd) : NULL;
	err = client_settings_read(client, address, options, &client->settings);
	client->may_route = given->front == NULL &&
			    strchr(client->settings.ring, '.') == NULL &&
			    (client->settings.flags &
			     (CLIENT_ONE_SHARD | CLIENT_CUT_READER)) == 0;
	if (err == 0 && loop == NULL)
		err = client_loop_open(&client->loop);
	if (err == 0 && sodium_init() < 0)
		err = -EIO;
	if (err == 0) {
		randombytes_buf(client->settings.origin,
				sizeof(client->settings.origin));
		err = client->settings.hosts != NULL || way != NULL
			      ? client_remote_open(client, way,
						   &client->backend)
			      : client_near_open(client, &client->backend);
	}
	if (err == 0 && (client->settings.flags & PETAL_CLIENT_BARE) != 0 &&
	    client->settings.hosts == NULL && way == NULL &&
	    (client->tail = client_tail_open(client)) == NULL)
		err = -ENOMEM;
	if (err < 0 && client->why[0] == '\0')
		client_fail(client, 0, "cannot make a client: %s",
			    petal_strerror(err));
	return err;
}

int client_open_shared(struct client_loop *loop, const char *dir,
		       const char *ring, void *front,
		       struct petal_client **ret_client)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.dirs = &dir,
		.dir_count = 1,
	};

	return make(loop, ring, &options,
		    &(struct client_settings){ .front = front }, NULL,
		    ret_client);
}

/* The only host of the first address may have died, so the new one has the learned fronts, too. */
static int make_like(struct client_loop *loop, const char *ring,
		     const struct client_settings *first, uint32_t flags,
		     const struct client_way *way,
		     struct petal_client **ret_client)
{
	const struct petal_client_options options = {
		.size = sizeof(options),
		.flags = flags,
		.key_id = first->key_id,
		.key_secret = first->key_secret,
		.ca_file = first->ca_file,
		.dirs = (const char *const *)first->dirs,
		.dir_count = first->dir_count,
	};
	char *url = NULL;
	int err;

	*ret_client = NULL;
	if (first->hosts != NULL &&
	    asprintf(&url, "petal://%s%s/%s", first->hosts,
		     first->fronts != NULL ? first->fronts : "", ring) < 0)
		return -ENOMEM;
	err = make(loop, url != NULL ? url : ring, &options, first, way,
		   ret_client);
	free(url);
	return err;
}

int client_open_second(struct client_loop *loop, const char *ring,
		       const struct client_settings *first,
		       const struct client_way *way,
		       struct petal_client **ret_client)
{
	uint32_t flags = first->flags & (PETAL_CLIENT_ONCE | CLIENT_FOR_OTHERS);
	struct petal_client *client;
	int err = make_like(loop, ring, first, flags | CLIENT_ONE_SHARD, way,
			    &client);

	if (err == 0)
		*ret_client = client;
	else
		petal_client_close(client);
	return err;
}

static int await_ring(struct petal_client *client, uint64_t deadline_ns)
{
	struct petal_client_call look = {
		.size = sizeof(look),
		.verb = PETAL_CLIENT_LOOK,
		.deadline_ns = deadline_ns,
		.until = PETAL_LOOK_ANY_SHARD,
	};

	return deadline_ns == 0 || client->settings.ring[0] == '\0'
		       ? 0
		       : petal_client_run(client, &look);
}

int petal_client_open(const char *address,
		      const struct petal_client_options *options,
		      uint64_t deadline_ns, struct petal_client **ret_client)
{
	int err = make(NULL, address, options, &(struct client_settings){ 0 },
		       NULL, ret_client);

	return err < 0 ? err : await_ring(*ret_client, deadline_ns);
}

int petal_client_open_beside(struct petal_client *first, const char *ring,
			     uint64_t deadline_ns,
			     struct petal_client **ret_client)
{
	int err = client_check_open(first);

	if (err == 0)
		err = client_ring_name_check(first, ring, strlen(ring));
	if (err < 0) {
		*ret_client = client_new();
		if (*ret_client == NULL)
			return -ENOMEM;
		return client_fail(*ret_client, err, "%s", first->why);
	}
	err = make_like(first->loop, ring, &first->settings,
			first->settings.flags, NULL, ret_client);
	if (err < 0)
		return err;
	(*ret_client)->settings.level = first->settings.level;
	(*ret_client)->settings.ring_level = first->settings.ring_level;
	return await_ring(*ret_client, deadline_ns);
}

static void free_features(struct petal_client *client)
{
	client_kept_free(client->kept);
	client_views_leave(&client->features.views);
	client_ownership_free(client->features.ownership);
	client_sealing_free(client->features.sealing);
}

/* Ends all calls, and leaves nothing of the client in its loop. */
static void leave_loop(struct petal_client *client)
{
	struct client_backend *backend = client->backend;
	struct client_loop *loop = client->loop;
	const bool was_stepping = loop->is_stepping;
	const bool is_inherited = client_is_inherited(client);
	struct petal_client_call *call;

	petal_client_drop_loan(client);
	/* The end of a lease by a closed client would count as a failed try. */
	if (client_takes_ahead(client) && !is_inherited && !was_stepping) {
		client_rest_takes(client);
		client_work(client);
	}
	client_heartbeat_close(client->heartbeat, is_inherited);
	client->heartbeat = NULL;
	client->backend = NULL;
	loop->is_stepping = true;
	if (client->shards != NULL)
		client_shards_close(client->shards);
	if (backend != NULL)
		backend->operations->close(backend, &client->fresh);
	if (client->tail != NULL)
		client_tail_close(client->tail, &client->fresh);
	while ((call = client_list_first(&client->fresh)) != NULL)
		client_end(client, call, -ECANCELED, NULL);
	if (client->tail != NULL)
		client_tail_free(client->tail);
	client->tail = NULL;
	if (client->shards != NULL)
		client_shards_free(client->shards);
	client_timer(client, &client->resumption, PETAL_CLOCK_NEVER);
	free_features(client);
	client_list_remove(&client->task.link);
	PETAL_INVARIANT("client.leaves_no_timer", client->timers == 0);
	if (!was_stepping)
		client_loop_send(loop);
	loop->is_stepping = was_stepping;
	if (!was_stepping && !is_inherited && loop->references > 1)
		client_loop_arm(loop);
	client_loop_drop(loop);
}

void petal_client_close(struct petal_client *client)
{
	if (client == NULL)
		return;
	if (client->loop != NULL)
		leave_loop(client);
	else
		free_features(client);
	client_free(client);
}

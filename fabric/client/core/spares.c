/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/spares.h"

#include <errno.h>
#include <stdio.h>

#include "shm/clock.h"

#define PASS_NS PETAL_S(30)
#define FRESH_NS PETAL_S(10)
#define RENEW_NS PETAL_S(10) /* before they are too old */
#define TIMEOUT_NS PETAL_S(3)

struct petal_client_call
client_passes_call(const struct client_settings *settings,
		   char request[CLIENT_SPARES_REQUEST_BYTES],
		   uint64_t deadline_ns)
{
	snprintf(request, CLIENT_SPARES_REQUEST_BYTES,
		 "{\"op\":\"front-ways\",\"name\":\"%s\"}", settings->ring);
	return (struct petal_client_call){
		.size = sizeof(struct petal_client_call),
		.verb = PETAL_CLIENT_ASK,
		.flags = CLIENT_FOR_HOLDER,
		.deadline_ns = deadline_ns,
		.request = request,
	};
}

void client_passes_read(struct client_passes *passes,
			const struct petal_client_call *call)
{
	json_t *answer = call->result < 0 ? NULL
					  : json_loads(call->answer, 0, NULL);

	if (answer == NULL)
		return;
	json_decref(passes->answer);
	/* The answer may have been left unread, so its age counts from the request. */
	*passes =
		(struct client_passes){ answer, call->deadline_ns - TIMEOUT_NS +
							PASS_NS };
}

bool client_passes_are_fresh(uint64_t valid_ns, uint64_t now_ns)
{
	return valid_ns >= now_ns + FRESH_NS;
}

bool client_spares_are_expiring(const struct client_spares *spares,
				uint64_t now_ns)
{
	return !client_passes_are_fresh(spares->passes.valid_ns,
					now_ns + RENEW_NS - TIMEOUT_NS);
}

static void on_ways(struct petal_client_call *call)
{
	struct client_spares *spares =
		CLIENT_OF(call, struct client_spares, ask);

	spares->is_asking = false;
	client_passes_read(&spares->passes, call);
}

static void ask(struct client_spares *spares, struct client_loop *loop,
		const struct client_settings *settings, uint64_t now_ns)
{
	if (spares->asker == NULL)
		client_open_second(loop, "", settings, NULL, &spares->asker);
	spares->ask = client_passes_call(settings, spares->request,
					 now_ns + TIMEOUT_NS);
	spares->ask.done = on_ways;
	spares->is_asking = spares->asker != NULL &&
			    client_start(spares->asker, &spares->ask) == 0;
}

static void on_lose(void *context, int err, const char *why)
{
	struct client_spare *spare = context;

	(void)err;
	(void)why;
	spare->is_lost = true;
}

static void open_spare(struct client_spare *spare, struct client_loop *loop,
		       const struct client_settings *settings)
{
	struct client_way way = { .relay_fd = -1,
				  .lose = on_lose,
				  .context = spare };

	if (json_unpack(spare->way, "{s:s, s:{s:s, s:s}}", "address",
			&way.address, "front", "id", &way.key_id, "secret",
			&way.key_secret) == 0)
		client_open_second(loop, settings->ring, settings, &way,
				   &spare->client);
}

static void close_spare(struct client_spare *spare)
{
	petal_client_close(spare->client);
	spare->client = NULL;
	spare->is_lost = false;
}

static json_int_t node_of(const json_t *way)
{
	return json_integer_value(json_object_get(way, "node"));
}

/* Returns the place of the node, or else the one with the oldest pass. */
static struct client_spare *place_of(struct client_spares *spares,
				     json_int_t node)
{
	struct client_spare *oldest = &spares->at[0];

	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		if (node_of(spares->at[i].way) == node)
			return &spares->at[i];
		if (spares->at[i].valid_ns < oldest->valid_ns)
			oldest = &spares->at[i];
	}
	return oldest;
}

static void adopt(struct client_spares *spares,
		  const struct client_passes *passes)
{
	const json_t *ways = json_object_get(passes->answer, "ways");

	for (size_t i = 0; i < json_array_size(ways); i++) {
		json_t *way = json_array_get(ways, i);
		struct client_spare *spare = place_of(spares, node_of(way));

		if (spare->valid_ns >= passes->valid_ns)
			continue;
		if (node_of(spare->way) != node_of(way))
			close_spare(spare);
		json_decref(spare->way);
		spare->way = json_incref(way);
		spare->valid_ns = passes->valid_ns;
	}
}

static void on_other_ways(struct petal_client_call *call)
{
	struct client_spare *spare = CLIENT_OF(call, struct client_spare, ask);

	client_passes_read(&spare->passes, call);
	spare->ask_ns = call->result < 0 ? 0 : petal_clock_now_ns() + RENEW_NS;
}

static void ask_spare(struct client_spares *spares, struct client_spare *spare,
		      const struct client_settings *settings, uint64_t now_ns)
{
	spare->ask = client_passes_call(settings, spares->request,
					now_ns + TIMEOUT_NS);
	spare->ask.done = on_other_ways;
	if (client_start(spare->client, &spare->ask) == 0)
		spare->ask_ns = PETAL_CLOCK_NEVER;
}

void client_spares_inherit(struct client_spares *spares,
			   const struct client_spares *parent)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		spares->at[i].way = json_incref(parent->at[i].way);
		spares->at[i].valid_ns = parent->at[i].valid_ns;
	}
}

void client_spares_tend(struct client_spares *spares, struct client_loop *loop,
			const struct client_settings *settings, bool are_needed,
			uint64_t now_ns)
{
	if (settings->hosts != NULL)
		return;
	adopt(spares, &spares->passes);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		adopt(spares, &spares->at[i].passes);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct client_spare *spare = &spares->at[i];

		if (spare->is_lost || !are_needed)
			close_spare(spare);
		if (are_needed && spare->client == NULL &&
		    now_ns < spare->valid_ns)
			open_spare(spare, loop, settings);
		if (spare->client != NULL && now_ns >= spare->ask_ns &&
		    client_spares_are_expiring(spares, now_ns))
			ask_spare(spares, spare, settings, now_ns);
	}
	if (!spares->is_asking &&
	    !client_passes_are_fresh(spares->passes.valid_ns,
				     now_ns + RENEW_NS))
		ask(spares, loop, settings, now_ns);
}

void client_spares_close(struct client_spares *spares)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		close_spare(&spares->at[i]);
		json_decref(spares->at[i].way);
		json_decref(spares->at[i].passes.answer);
	}
	petal_client_close(spares->asker);
	json_decref(spares->passes.answer);
}

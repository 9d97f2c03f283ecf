/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/spares.h"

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

	/* A petald before 0.4.0 does not know the request. */
	if (answer == NULL && call->result != -EINVAL)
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

static void on_ways(struct petal_client_call *call)
{
	struct client_spares *spares =
		CLIENT_OF(call, struct client_spares, ask);

	spares->is_asking = false;
	client_passes_read(&spares->passes, call);
}

static void ask(struct client_spares *spares,
		const struct client_settings *settings, uint64_t now_ns)
{
	if (spares->asker == NULL)
		spares->asker = client_open_second("", settings, NULL);
	spares->ask = client_passes_call(settings, spares->request,
					 now_ns + TIMEOUT_NS);
	spares->ask.done = on_ways;
	spares->is_asking = spares->asker != NULL &&
			    petal_client_start(spares->asker, &spares->ask) ==
				    0;
}

static void on_lose(void *context, int err, const char *why)
{
	struct client_spare *spare = context;

	(void)err;
	(void)why;
	spare->is_lost = true;
}

static void open_spare(struct client_spare *spare,
		       const struct client_settings *settings, json_t *offer)
{
	struct client_way way = { .relay_fd = -1,
				  .lose = on_lose,
				  .context = spare };

	if (json_unpack(offer, "{s:s, s:{s:s, s:s}}", "address", &way.address,
			"front", "id", &way.key_id, "secret",
			&way.key_secret) == 0)
		spare->client =
			client_open_second(settings->ring, settings, &way);
}

void client_spares_tend(struct client_spares *spares,
			const struct client_settings *settings, bool are_needed,
			uint64_t now_ns)
{
	const json_t *ways = json_object_get(spares->passes.answer, "ways");

	if (settings->hosts != NULL)
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct client_spare *spare = &spares->at[i];

		if (spare->client != NULL && (spare->is_lost || !are_needed)) {
			petal_client_close(spare->client);
			*spare = (struct client_spare){ 0 };
		}
		if (are_needed && spare->client == NULL &&
		    now_ns < spares->passes.valid_ns)
			open_spare(spare, settings, json_array_get(ways, i));
	}
	if (!spares->is_asking &&
	    !client_passes_are_fresh(spares->passes.valid_ns,
				     now_ns + RENEW_NS))
		ask(spares, settings, now_ns);
}

void client_spares_close(struct client_spares *spares)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		petal_client_close(spares->at[i].client);
	petal_client_close(spares->asker);
	json_decref(spares->passes.answer);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/spares.h"

#include <errno.h>
#include <stdio.h>

#include "shm/clock.h"

#define PASS_NS PETAL_S(30)
#define RENEW_NS PETAL_S(10)
#define TIMEOUT_NS PETAL_S(3)

static void on_ways(struct petal_client_call *call)
{
	struct client_spares *spares =
		CLIENT_OF(call, struct client_spares, ask);
	json_t *answer = call->result < 0 ? NULL
					  : json_loads(call->answer, 0, NULL);
	uint64_t now_ns = petal_clock_now_ns();

	/* A petald before 0.4.0 does not know the request. */
	spares->ask_ns = now_ns + (call->result == -EINVAL ? RENEW_NS : 0);
	if (answer == NULL)
		return;
	json_decref(spares->answer);
	spares->answer = answer;
	spares->ask_ns = now_ns + RENEW_NS;
	spares->valid_ns = now_ns + PASS_NS;
}

static void ask(struct client_spares *spares,
		const struct client_settings *settings, uint64_t now_ns)
{
	if (spares->asker == NULL)
		spares->asker = client_open_second("", settings, NULL);
	snprintf(spares->request, sizeof(spares->request),
		 "{\"op\":\"front-ways\",\"name\":\"%s\"}", settings->ring);
	spares->ask = (struct petal_client_call){
		.size = sizeof(spares->ask),
		.verb = PETAL_CLIENT_ASK,
		.deadline_ns = now_ns + TIMEOUT_NS,
		.done = on_ways,
		.request = spares->request,
	};
	if (spares->asker != NULL &&
	    petal_client_start(spares->asker, &spares->ask) == 0)
		spares->ask_ns = PETAL_CLOCK_NEVER;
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
	const json_t *ways = json_object_get(spares->answer, "ways");

	if (settings->hosts != NULL)
		return;
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++) {
		struct client_spare *spare = &spares->at[i];

		if (spare->client != NULL && (spare->is_lost || !are_needed)) {
			petal_client_close(spare->client);
			*spare = (struct client_spare){ 0 };
		}
		if (are_needed && spare->client == NULL &&
		    now_ns < spares->valid_ns)
			open_spare(spare, settings, json_array_get(ways, i));
	}
	if (now_ns >= spares->ask_ns)
		ask(spares, settings, now_ns);
}

void client_spares_close(struct client_spares *spares)
{
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		petal_client_close(spares->at[i].client);
	petal_client_close(spares->asker);
	json_decref(spares->answer);
}

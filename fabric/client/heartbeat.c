/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/heartbeat.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fabric/client/spares.h"
#include "fabric/protocol/lasting.h"
#include "shm/clock.h"
#include "shm/kernel/descriptor.h"

#define BEAT_NS PETAL_S(1)
#define YOUNG_NS PETAL_S(2)
#define PATIENCE_NS PETAL_S(3)
/* The connection stays for so long after the last heartbeat. */
#define LINGER_NS PETAL_S(5)

struct client_heartbeat {
	const struct client_settings *settings;
	const struct client_held *held;
	pthread_t thread;
	pthread_mutex_t lock;
	int stop_fd;
	struct petal_client *client; /* NULL: not needed */
	uint64_t needed_ns;
	bool is_unanswered; /* no heartbeat of that client has arrived since the last round */
	struct client_spares spares;
	/* Under the lock: the answer for the thread, if any, and the end of the newest passes. */
	struct client_passes given;
};

struct beat {
	struct petal_client_call call;
	struct beat *next;
	struct petal_receipt receipts[PETAL_CLIENT_RECEIPTS_MAX];
};

void client_heartbeat_lock(struct client_heartbeat *heartbeat)
{
	if (heartbeat != NULL)
		pthread_mutex_lock(&heartbeat->lock);
}

void client_heartbeat_unlock(struct client_heartbeat *heartbeat)
{
	if (heartbeat != NULL)
		pthread_mutex_unlock(&heartbeat->lock);
}

bool client_heartbeat_has_passes(struct client_heartbeat *heartbeat)
{
	uint64_t valid_ns;

	if (heartbeat->settings->hosts != NULL)
		return true;
	client_heartbeat_lock(heartbeat);
	valid_ns = heartbeat->given.valid_ns;
	client_heartbeat_unlock(heartbeat);
	return client_passes_are_fresh(valid_ns, petal_clock_now_ns());
}

void client_heartbeat_give_passes(struct client_heartbeat *heartbeat,
				  const struct petal_client_call *call)
{
	client_heartbeat_lock(heartbeat);
	client_passes_read(&heartbeat->given, call);
	client_heartbeat_unlock(heartbeat);
}

/* Needs the lock. */
static void exchange_passes(struct client_heartbeat *heartbeat)
{
	struct client_passes *own = &heartbeat->spares.passes;

	if (heartbeat->given.valid_ns > own->valid_ns) {
		json_decref(own->answer);
		*own = heartbeat->given;
	} else {
		json_decref(heartbeat->given.answer);
	}
	heartbeat->given = (struct client_passes){ NULL, own->valid_ns };
}

static void on_done(struct petal_client_call *call)
{
	bool *is_unanswered = call->context;

	if (is_unanswered != NULL && call->result == -ESRCH)
		*is_unanswered = false;
	free(CLIENT_OF(call, struct beat, call));
}

/* A heartbeat keeps an ownership for the grace time, but never beyond the end of its term. */
static uint64_t prolongation_ns(const struct client_lease *lease,
				uint64_t now_ns)
{
	uint64_t end_ns = lease->until_ns - CLIENT_HELD_SLACK_NS;

	if (!client_receipt_is_of_queue(&lease->receipt) || end_ns <= now_ns)
		return 0;
	return end_ns - now_ns < PETAL_LASTING_GRACE_NS
		       ? end_ns - now_ns
		       : PETAL_LASTING_GRACE_NS;
}

static bool needs_beat(const struct client_lease *lease, uint64_t now_ns)
{
	return lease->until_ns > now_ns && lease->vouched_ns != 0 &&
	       lease->vouched_ns + YOUNG_NS <= now_ns;
}

/* Returns a list of calls for the leases that need a heartbeat. */
static struct beat *gather(const struct client_held *held, uint64_t now_ns)
{
	struct beat *first = NULL, *added;

	for (uint32_t i = 0; i < held->room; i++) {
		const struct client_lease *lease = &held->places[i];
		uint64_t for_ns = prolongation_ns(lease, now_ns);

		if (!needs_beat(lease, now_ns))
			continue;
		if (first == NULL || first->call.for_ns != for_ns ||
		    first->call.receipt_count == PETAL_CLIENT_RECEIPTS_MAX) {
			added = malloc(sizeof(*added));
			if (added == NULL)
				break;
			added->next = first;
			added->call = (struct petal_client_call){
				.size = sizeof(added->call),
				.verb = PETAL_CLIENT_EXTEND,
				.flags = CLIENT_FOR_HOLDER,
				.deadline_ns = now_ns + PATIENCE_NS,
				.done = on_done,
				.receipts = added->receipts,
				.for_ns = for_ns,
			};
			first = added;
		}
		first->receipts[first->call.receipt_count++] = lease->receipt;
	}
	return first;
}

/* The only host of the address may be the one that has died. */
static struct petal_client *open_like(struct client_heartbeat *heartbeat)
{
	const struct client_settings *settings = heartbeat->settings;
	struct petal_client *client;
	char *url = NULL;
	int length = 0;

	client_heartbeat_lock(heartbeat);
	if (settings->hosts != NULL)
		length = asprintf(&url, "petal://%s%s/%s", settings->hosts,
				  settings->fronts != NULL ? settings->fronts
							   : "",
				  settings->ring);
	client_heartbeat_unlock(heartbeat);
	if (length < 0)
		return NULL;
	client = client_open_second(url != NULL ? url : settings->ring,
				    settings, NULL);
	free(url);
	return client;
}

static void send_all(struct petal_client *client, const struct beat *one,
		     bool *is_unanswered)
{
	for (; one != NULL && client != NULL; one = one->next) {
		struct beat *copy = malloc(sizeof(*copy));

		if (copy == NULL)
			return;
		*copy = *one;
		copy->call.receipts = copy->receipts;
		copy->call.context = is_unanswered;
		if (petal_client_start(client, &copy->call) < 0)
			free(copy);
	}
}

static void beat(struct client_heartbeat *heartbeat, uint64_t now_ns)
{
	struct beat *one, *next;

	client_heartbeat_lock(heartbeat);
	one = gather(heartbeat->held, now_ns);
	exchange_passes(heartbeat);
	client_heartbeat_unlock(heartbeat);
	if (one != NULL)
		heartbeat->needed_ns = now_ns;
	if (one != NULL && heartbeat->client == NULL)
		heartbeat->client = open_like(heartbeat);
	heartbeat->is_unanswered |=
		one != NULL &&
		client_spares_are_expiring(&heartbeat->spares, now_ns);
	client_spares_tend(&heartbeat->spares, heartbeat->settings,
			   heartbeat->is_unanswered, now_ns);
	heartbeat->is_unanswered = one != NULL;
	send_all(heartbeat->client, one, &heartbeat->is_unanswered);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		send_all(heartbeat->spares.at[i].client, one, NULL);
	for (; one != NULL; one = next) {
		next = one->next;
		free(one);
	}
	if (now_ns > heartbeat->needed_ns + LINGER_NS) {
		petal_client_close(heartbeat->client);
		heartbeat->client = NULL;
	}
}

/* Returns the number of descriptors that it has set: 0 or 1. */
static unsigned step(struct petal_client *client, struct pollfd *ret_fd)
{
	if (client == NULL)
		return 0;
	petal_client_step(client, 0);
	*ret_fd = (struct pollfd){ .fd = petal_client_fd(client),
				   .events = POLLIN };
	return 1;
}

static void *run(void *context)
{
	struct client_heartbeat *heartbeat = context;
	struct pollfd fds[3 + PETAL_LOG_MEMBERS] = { { .fd = heartbeat->stop_fd,
						       .events = POLLIN } };
	uint64_t next_ns = 0;

	while (fds[0].revents == 0) {
		uint64_t now_ns = petal_clock_now_ns();
		struct timespec left;
		unsigned count = 1;

		if (now_ns >= next_ns) {
			beat(heartbeat, now_ns);
			next_ns = now_ns + BEAT_NS;
		}
		count += step(heartbeat->client, &fds[count]);
		count += step(heartbeat->spares.asker, &fds[count]);
		for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
			count += step(heartbeat->spares.at[i].client,
				      &fds[count]);
		left = petal_clock_timespec(next_ns - now_ns);
		ppoll(fds, count, &left, NULL);
	}
	petal_client_close(heartbeat->client);
	client_spares_close(&heartbeat->spares);
	return NULL;
}

struct client_heartbeat *
client_heartbeat_open(const struct client_settings *settings,
		      const struct client_held *held)
{
	struct client_heartbeat *heartbeat = malloc(sizeof(*heartbeat));
	sigset_t all, before;
	int err;

	if (heartbeat == NULL)
		return NULL;
	*heartbeat = (struct client_heartbeat){
		.settings = settings,
		.held = held,
		.lock = PTHREAD_MUTEX_INITIALIZER,
		.stop_fd = petal_descriptor_raise(
			eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
	};
	if (heartbeat->stop_fd >= 0) {
		sigfillset(&all);
		pthread_sigmask(SIG_SETMASK, &all, &before);
		err = pthread_create(&heartbeat->thread, NULL, run, heartbeat);
		pthread_sigmask(SIG_SETMASK, &before, NULL);
		if (err == 0)
			return heartbeat;
		close(heartbeat->stop_fd);
	}
	free(heartbeat);
	return NULL;
}

void client_heartbeat_close(struct client_heartbeat *heartbeat,
			    bool is_inherited)
{
	const uint64_t one = 1;

	if (heartbeat == NULL)
		return;
	if (!is_inherited && write(heartbeat->stop_fd, &one, sizeof(one)) > 0)
		pthread_join(heartbeat->thread, NULL);
	close(heartbeat->stop_fd);
	json_decref(heartbeat->given.answer);
	free(heartbeat);
}

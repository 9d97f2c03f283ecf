/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/heartbeat.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "fabric/client/core/loop.h"
#include "fabric/client/core/map.h"
#include "fabric/client/core/spares.h"
#include "fabric/log/hash_slots.h"
#include "fabric/log/lease_transfer.h"
#include "shm/clock.h"
#include "shm/kernel/descriptor.h"

#define BEAT_NS PETAL_S(1)
#define YOUNG_NS PETAL_S(2)
#define PATIENCE_NS PETAL_S(3)
/* The connection stays for so long after the last heartbeat. */
#define LINGER_NS PETAL_S(5)

/* A shard that gets heartbeats: the client's own, or one to which a split has moved leases. */
struct target {
	struct target *next;
	unsigned first; /* lane */
	struct client_settings
		settings;            /* a shallow copy, with the shard's name */
	struct petal_client *client; /* NULL: not needed */
	uint64_t needed_ns;
	bool is_unanswered; /* no heartbeat of that client has arrived since the last round */
	struct client_spares spares;
};

struct client_heart {
	struct client_heart **home;
	pthread_t thread;
	int stop_fd;
	/* Guards the rest, and all targets. The thread takes it before the lock of a heartbeat. */
	pthread_mutex_t turn;
	struct client_loop *loop;
	struct client_list heartbeats;
};

struct client_heartbeat {
	struct client_heart *heart;
	struct client_list link;
	const struct client_settings *settings;
	const struct client_held *held;
	pthread_mutex_t lock;
	struct target own; /* heads the list */
	uint64_t map;      /* a bit for each target */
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
	struct client_passes *own = &heartbeat->own.spares.passes;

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

/* Returns a list of calls for the leases that need a heartbeat at a target. Needs the lock. */
static struct beat *gather(const struct client_heartbeat *heartbeat,
			   const struct target *target, uint64_t now_ns)
{
	const struct client_held *held = heartbeat->held;
	struct beat *first = NULL, *added;

	for (uint32_t i = 0; i < held->room; i++) {
		const struct client_lease *lease = &held->places[i];
		uint64_t for_ns = prolongation_ns(lease, now_ns);
		unsigned lane = MAX(lease->lane, heartbeat->own.first);

		if (!needs_beat(lease, now_ns) ||
		    petal_lanes_find(heartbeat->map, lane).first !=
			    target->first)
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

static void open_target(struct client_heartbeat *heartbeat,
			struct target *target)
{
	const char *fronts;

	client_heartbeat_lock(heartbeat);
	fronts = heartbeat->settings->fronts;
	target->settings.fronts = fronts != NULL ? strdup(fronts) : NULL;
	client_heartbeat_unlock(heartbeat);
	client_open_second(heartbeat->heart->loop, target->settings.ring,
			   &target->settings, NULL, &target->client);
	free(target->settings.fronts);
	target->settings.fronts = NULL;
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
		if (client_start(client, &copy->call) < 0)
			free(copy);
	}
}

static void beat(struct client_heartbeat *heartbeat, struct target *target,
		 uint64_t now_ns)
{
	struct beat *one, *next;

	client_heartbeat_lock(heartbeat);
	one = gather(heartbeat, target, now_ns);
	exchange_passes(heartbeat);
	client_heartbeat_unlock(heartbeat);
	if (one != NULL)
		target->needed_ns = now_ns;
	if (one != NULL && target->client == NULL)
		open_target(heartbeat, target);
	target->is_unanswered |=
		one != NULL &&
		client_spares_are_expiring(&target->spares, now_ns);
	if (target == &heartbeat->own || target->client != NULL)
		client_spares_tend(&target->spares, heartbeat->heart->loop,
				   &target->settings, target->is_unanswered,
				   now_ns);
	target->is_unanswered = one != NULL;
	send_all(target->client, one, &target->is_unanswered);
	for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
		send_all(target->spares.at[i].client, one, NULL);
	for (; one != NULL; one = next) {
		next = one->next;
		free(one);
	}
	if (now_ns > target->needed_ns + LINGER_NS) {
		petal_client_close(target->client);
		target->client = NULL;
	}
}

/* Without memory, a later round tries again. */
static void add_target(struct client_heartbeat *heartbeat,
		       struct target *parent, unsigned first)
{
	struct target *target = malloc(sizeof(*target));
	char ring[PETAL_QUEUE_NAME_BYTES];

	if (target == NULL)
		return;
	*target = (struct target){ .next = parent->next,
				   .first = first,
				   .settings = parent->settings };
	petal_lanes_ring(parent->settings.ring, ring);
	petal_lanes_name(ring, first, target->settings.ring);
	client_spares_inherit(&target->spares, &parent->spares);
	parent->next = target;
	heartbeat->map |= UINT64_C(1) << first;
}

/* Adds a target for each later shard that a client knows. */
static void follow_map(struct client_heartbeat *heartbeat,
		       struct target *target, const struct petal_client *client)
{
	for (uint64_t left = client == NULL
				     ? 0
				     : client_map(client) & ~heartbeat->map &
					       UINT64_MAX << target->first;
	     left != 0; left &= left - 1)
		add_target(heartbeat, target, (unsigned)__builtin_ctzll(left));
}

/* Returns whether there is a new target. */
static bool follow_splits(struct client_heartbeat *heartbeat)
{
	const uint64_t map = heartbeat->map;

	for (struct target *t = &heartbeat->own; t != NULL; t = t->next) {
		follow_map(heartbeat, t, t->client);
		for (unsigned i = 0; i < PETAL_LOG_MEMBERS; i++)
			follow_map(heartbeat, t, t->spares.at[i].client);
	}
	return heartbeat->map != map;
}

static struct client_heartbeat *heartbeat_at(struct client_list *link)
{
	return CLIENT_OF(link, struct client_heartbeat, link);
}

/* Returns the time of the next beats. */
static uint64_t take_turn(struct client_heart *heart, uint64_t next_ns)
{
	struct client_list *all = &heart->heartbeats;
	const uint64_t now_ns = petal_clock_now_ns();

	if (now_ns >= next_ns) {
		next_ns = now_ns + BEAT_NS;
		for (struct client_list *link = all->next; link != all;
		     link = link->next) {
			for (struct target *t = &heartbeat_at(link)->own;
			     t != NULL; t = t->next)
				beat(heartbeat_at(link), t, now_ns);
		}
	}
	client_loop_step(heart->loop, true);
	for (struct client_list *link = all->next; link != all;
	     link = link->next) {
		/* The grace time of a moved lease has begun already. */
		if (follow_splits(heartbeat_at(link)))
			next_ns = now_ns;
	}
	return next_ns;
}

static void *run(void *context)
{
	struct client_heart *heart = context;
	struct pollfd fds[] = { { .fd = heart->stop_fd, .events = POLLIN },
				{ .fd = heart->loop->fd, .events = POLLIN } };
	uint64_t next_ns = 0, now_ns;
	struct timespec left;

	while (fds[0].revents == 0) {
		pthread_mutex_lock(&heart->turn);
		next_ns = take_turn(heart, next_ns);
		pthread_mutex_unlock(&heart->turn);
		now_ns = petal_clock_now_ns();
		left = petal_clock_timespec(next_ns - MIN(now_ns, next_ns));
		ppoll(fds, 2, &left, NULL);
	}
	return NULL;
}

static void free_heart(struct client_heart *heart)
{
	*heart->home = NULL;
	if (heart->stop_fd >= 0)
		close(heart->stop_fd);
	if (heart->loop != NULL)
		client_loop_drop(heart->loop);
	free(heart);
}

static void open_heart(struct client_heart **home)
{
	struct client_heart *heart = *home = malloc(sizeof(*heart));
	sigset_t all, before;
	int err;

	if (heart == NULL)
		return;
	*heart = (struct client_heart){
		.home = home,
		.stop_fd = petal_descriptor_raise(
			eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
		.turn = PTHREAD_MUTEX_INITIALIZER,
	};
	client_list_init(&heart->heartbeats);
	err = heart->stop_fd < 0 ? heart->stop_fd
				 : client_loop_open(&heart->loop);
	if (err == 0) {
		sigfillset(&all);
		pthread_sigmask(SIG_SETMASK, &all, &before);
		err = pthread_create(&heart->thread, NULL, run, heart);
		pthread_sigmask(SIG_SETMASK, &before, NULL);
	}
	if (err != 0)
		free_heart(heart);
}

struct client_heartbeat *
client_heartbeat_open(struct client_heart **home,
		      const struct client_settings *settings,
		      const struct client_held *held)
{
	struct client_heartbeat *heartbeat = malloc(sizeof(*heartbeat));
	char ring[PETAL_QUEUE_NAME_BYTES];

	if (heartbeat != NULL && *home == NULL)
		open_heart(home);
	if (heartbeat == NULL || *home == NULL) {
		free(heartbeat);
		return NULL;
	}
	*heartbeat = (struct client_heartbeat){
		.heart = *home,
		.settings = settings,
		.held = held,
		.lock = PTHREAD_MUTEX_INITIALIZER,
	};
	heartbeat->own.settings = *settings;
	heartbeat->own.settings.fronts = NULL; /* the client may free them */
	heartbeat->own.first = petal_lanes_ring(settings->ring, ring);
	heartbeat->map = UINT64_C(1) << heartbeat->own.first;
	pthread_mutex_lock(&heartbeat->heart->turn);
	client_list_move(&heartbeat->heart->heartbeats, &heartbeat->link);
	pthread_mutex_unlock(&heartbeat->heart->turn);
	return heartbeat;
}

static void close_targets(struct client_heartbeat *heartbeat)
{
	for (struct target *t = &heartbeat->own, *next; t != NULL; t = next) {
		next = t->next;
		petal_client_close(t->client);
		client_spares_close(&t->spares);
		if (t != &heartbeat->own)
			free(t);
	}
}

/* In the child of a fork, the thread may have been in the middle of its turn. */
void client_heartbeat_close(struct client_heartbeat *heartbeat,
			    bool is_inherited)
{
	struct client_heart *heart;

	if (heartbeat == NULL)
		return;
	heart = heartbeat->heart;
	if (!is_inherited) {
		pthread_mutex_lock(&heart->turn);
		close_targets(heartbeat);
	}
	client_list_remove(&heartbeat->link);
	if (!is_inherited)
		pthread_mutex_unlock(&heart->turn);
	json_decref(heartbeat->given.answer);
	free(heartbeat);
	if (!client_list_is_empty(&heart->heartbeats))
		return;
	if (is_inherited)
		heart->loop = NULL;
	else if (eventfd_write(heart->stop_fd, 1) == 0)
		pthread_join(heart->thread, NULL);
	free_heart(heart);
}

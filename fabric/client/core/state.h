/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_STATE_H
#define PETAL_FABRIC_CLIENT_CORE_STATE_H

#include "fabric/client/core/heartbeat.h"
#include "fabric/client/core/loop.h"
#include "fabric/client/core/removals.h"
#include "fabric/client/core/rewrite.h"
#include "fabric/client/core/sequence.h"

/* A client's fields, for core/ and for the files of api/ that open it and start its calls. */

enum stage { ENDED, FRESH, STARTED, CONFIRMING, ROUTED };

enum wake_up {
	BY_DESCRIPTOR,
	MAY_POLL,   /* if the backend has calls that wait for shared memory */
	BY_POLLING, /* the backend has left out a request for a signal */
};

struct client_deadline {
	struct client_timer timer;
	struct petal_client_call *call; /* NULL: it is unused */
	struct client_deadline *next;   /* of the unused ones */
	struct client_deadline *older;  /* of all */
	/* For shards.h, because the words of a call have no room: */
	uint64_t given; /* a put's index or a scan's cursor, which its result replaces */
	uint64_t first_ns; /* when an ask began, at its client */
	bool is_repeated;  /* a node may have got that ask before */
	bool is_piece;
	bool is_recalled; /* it is cancelled only to be routed */
};

struct petal_client {
	struct client_settings settings;
	struct client_backend *backend; /* NULL: the client is closed */
	struct client_list fresh; /* calls that the backend has not got yet */
	size_t calls, forwards, releases;
	uint64_t serial, leases_ns;
	bool has_adopted;     /* a call, since the last step */
	enum wake_up wake_up; /* outside of a step: BY_DESCRIPTOR */
	struct client_polling polling;

	struct client_loop *loop; /* NULL: the client could not be made */
	struct client_task task;
	void (*flushed)(void *context); /* of client_follow(); may be NULL */
	void *follower;
	size_t timers; /* that are set */
	struct client_deadline *unused, *newest;

	pid_t pid;
	unsigned long forks; /* at the opening */
	int joined_fd;       /* of client_join(); -1: none */
	void *joined_data;

	struct client_ring ring;
	uint64_t map;
	bool may_route;   /* the client is for the whole ring */
	bool routes;      /* and that has shards */
	bool is_replaced; /* another ring has the name of its ring */
	struct client_backend
		*shards; /* NULL: it has none, or there was no memory */
	struct petal_client *outer; /* NULL: this is no inner client */
	struct client_removals removals;
	struct client_held held;            /* empty in a front */
	struct client_heartbeat *heartbeat; /* NULL: no message had a key yet */
	bool awaits_passes; /* petald has not answered the last request for them */
	uint32_t owned;     /* bit n: the client has acquired queue n + 1 */
	uint32_t rounds[PETAL_LOG_QUEUES_MAX];
	uint64_t takes; /* that have begun */
	struct {
		uint64_t last; /* that count, after the queue's last take; 0: none */
		uint32_t waiting; /* takes that have not ended */
		pthread_t thread; /* of the last take */
	} served[PETAL_LOG_QUEUES_MAX];
	struct client_timer resumption;
	struct petal_client_call look; /* of client_miss_ring() */
	struct client_features features;
	struct client_kept
		*kept; /* of api/kept.h; NULL: no call has waited yet */
	struct client_backend *tail; /* gets reads first; may be NULL */
	int waits;
	char waits_why[512], why[512];
	struct client_names names;
};

/* Returns a client without settings, loop and backend, or NULL. */
struct petal_client *client_new(void);
/* Frees a client that has left its loop. */
void client_free(struct petal_client *client);

/* Returns 0, or -EINVAL after client_fail() if the client is closed or belongs to the parent. */
int client_check_open(struct petal_client *client);

/*
 * A call starts in two parts, so that features (rewrite.h) can rewrite it in between.
 * client_check() returns 0, or an error after client_fail(). client_begin() then cannot fail.
 */
int client_check(struct petal_client *client,
		 const struct petal_client_call *call);

enum client_caller {
	CLIENT_GOES_ON,
	CLIENT_BLOCKS,    /* as with PETAL_CLIENT_BLOCKING */
	CLIENT_HAS_PIECE, /* see client_start_piece() */
};

void client_begin(struct petal_client *client, struct petal_client_call *call,
		  enum client_caller caller);

/*
 * Returns the opening if a checked put may skip the step, and then sets the call's defaults as
 * client_begin() would. Otherwise it returns NULL.
 */
struct opening *client_idle_opening(struct petal_client *client,
				    struct petal_client_call *call,
				    uint64_t now_ns);
/* Returns the tail if a read may skip the step, or NULL. */
struct client_backend *client_idle_tail(struct petal_client *client);

/* Runs the rounds of a step, without a look at the descriptors. */
void client_work(struct petal_client *client);

#endif

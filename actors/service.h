/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SERVICE_H
#define PETAL_ACTORS_SERVICE_H

#include <stdint.h>

#include "actors/address.h"
#include "actors/budget.h"
#include "actors/mailbox.h"
#include "actors/trace.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: service - load balancing and retries for requests to several equal actors (replicas)
 *
 *    petal_service_ask() ---> replica 0    no answer within try_ns: the next try costs a retry
 *                        ---> replica 1    refuses the request: the next try is free
 *                        ---> replica 2    answers
 *                                 |
 *    petal_service_step() <-------+        returns PETAL_SERVICE_ANSWERED
 *
 * A service is a table in the memory of one actor, the client. The client's behaviour
 * (actors/sched.h) must call petal_service_step() for each message that it gets.
 *
 * Balancing: the client sends each request to the replica that has the fewest open requests of this
 * client.
 *
 * Retries: if a replica has ended, or has not answered after try_ns, the client sends the request
 * to another replica. A budget limits these retries, so that they cannot overload a slow service
 * (actors/budget.h). If a request cannot be sent to a replica, for example because its inbox is
 * full, the next try does not use the budget. If the client itself was suspended or got no CPU
 * time, it waits for another half of try_ns before it asks another replica. While the memory of the
 * client's scheduler is full, a retry waits until the client gets a message and has memory again.
 *
 * Failed replicas: after a failure, a replica gets less work for backoff_ns. After each further
 * successive failure, this back-off doubles, up to backoff_max_ns. During the back-off, each open
 * request of the replica counts as PETAL_SERVICE_ALONE requests. So the replica still gets requests
 * when all others are very busy, or have failed, too.
 *
 * When its back-off has ended, and the budget for retries is at least half full, a replica gets one
 * request as a test. If the replica answers within try_ns, it gets its full share of requests
 * again.
 *
 * Always true:
 * - No replica gets a request twice.
 * - Each request has exactly one outcome, at the latest timeout_ns after petal_service_ask(). If
 *   the client itself works on a request with an earlier deadline, the earlier deadline applies:
 *   see petal_sched_until().
 * - The number of retries is at most burst + share / 1000 * requests: see actors/budget.h.
 * - If a request belongs to a trace (actors/trace.h), its retries belong to the same trace.
 *
 * Two replicas may carry out the same request, as with any retry, and the client uses only the
 * first answer.
 *
 * If the client's behaviour returns PETAL_ACTOR_LATER, and gets the same message again,
 * petal_service_step() returns the same outcome again.
 *
 * Replicas may live in other processes of this host. A supervision tree (actors/troupe.h) can give
 * such a replica a name. If the client addresses the replica by this name, and not by its own
 * address, the client notices the end of the replica only after try_ns.
 *
 * Threads: only the thread that runs the behaviour may use a service.
 *
 * Sources: the failover retries of Netflix, as described by Adrian Cockcroft; the outlier ejection
 * of Envoy; the failure accrual of Finagle.
 */

#define PETAL_SERVICE_REPLICAS_MAX 64u
#define PETAL_SERVICE_OPEN_MAX (1u << 20)
/* Default values of the options share, burst and backoff_max_ns (in units of backoff_ns). */
#define PETAL_SERVICE_SHARE 100u
#define PETAL_SERVICE_BURST 10u
#define PETAL_SERVICE_BACKOFFS 64u
/* During the back-off of a replica, each of its open requests counts as this number of requests. */
#define PETAL_SERVICE_ALONE 8u

struct petal_sched;

struct petal_service_options {
	/*
	 * Addresses of actors or of names (petal_sched_find()), which must all be different.
	 * Copied.
	 */
	const struct petal_address *replicas;
	uint32_t replica_count; /* 1 to PETAL_SERVICE_REPLICAS_MAX */
	/* The largest number of replicas that may get a request, 1 to replica_count. */
	uint32_t tries;
	/* Time limit of a request; not PETAL_CLOCK_NEVER. */
	uint64_t timeout_ns;
	/*
	 * Time limit of one try, up to timeout_ns. (tries - 1) * try_ns must be less than
	 * timeout_ns, so that the last try can begin in time.
	 */
	uint64_t try_ns;
	/* The largest number of open requests, 1 to PETAL_SERVICE_OPEN_MAX. */
	uint32_t open_max;
	uint32_t request_bytes; /* length of the longest request */
	/* The budget for retries: see actors/budget.h. 0: the default value. */
	uint32_t share;
	uint32_t burst;
	/* The first back-off: how long a replica gets less work after a failure; 0: try_ns. */
	uint64_t backoff_ns;
	/*
	 * The longest back-off, after several successive failures; 0: PETAL_SERVICE_BACKOFFS *
	 * backoff_ns.
	 */
	uint64_t backoff_max_ns;
};

/** enum petal_service_outcome - the outcome of a request, or the meaning of a message */
enum petal_service_outcome {
	/** The request was answered, and the message is the answer. */
	PETAL_SERVICE_ANSWERED = 1,
	/** No replica has answered in any try, or no further replica accepts the request. */
	PETAL_SERVICE_NO_REPLICA = 2,
	/** The budget for retries is spent. */
	PETAL_SERVICE_NO_BUDGET = 3,
	/** The deadline has passed. */
	PETAL_SERVICE_NO_TIME = 4,
	/** The message does not belong to the service. */
	PETAL_SERVICE_FOREIGN = 5,
};

struct petal_service_counts {
	uint64_t requests; /* requests of petal_service_ask() */
	uint64_t answered; /* requests with an answer */
	uint64_t retries;  /* tries after the first try of a request */
	/* Requests whose answer came from another replica than the first one that was asked. */
	uint64_t answered_by_retry;
	uint64_t refused; /* how often a replica refused a request */
	/* How often a replica got less work because it had failed. */
	uint64_t ejected;
	/* Requests without an answer, by their outcome: see enum petal_service_outcome. */
	uint64_t no_replica;
	uint64_t no_budget;
	uint64_t no_time;
	/*
	 * Calls of petal_service_ask() that returned -ENOBUFS or -EAGAIN, which "requests" does
	 * not include.
	 */
	uint64_t no_room;
};

/*
 * The result of petal_service_step() for a message, in case the behaviour passes the same message
 * again.
 */
struct petal_service_said {
	uint64_t message;         /* identifies the message */
	uint64_t context;         /* context of the request */
	uint64_t awaited_ns;      /* argument of petal_sched_until() */
	struct petal_trace cause; /* argument of petal_sched_trace() */
	int outcome;              /* enum petal_service_outcome; 0: none */
};

/* The head of the table. The replicas and the open requests follow in the same memory. */
struct petal_service {
	struct petal_sched *sched;
	struct petal_service_options options;
	struct petal_service_counts counts;
	struct petal_budget budget;
	/* the replica that is chosen next, if several are equally good */
	uint32_t turn;
	uint32_t free;      /* the first free place; 0: none */
	uint32_t key_count; /* size of the table of tries, a power of two */
	/* number of the last alarm, a timer for the open requests */
	uint64_t alarm;
	uint64_t alarm_ns; /* the time of the next alarm */
	/*
	 * The last results: one for a time-out, which overtakes other messages in the inbox, and
	 * one for any other message.
	 */
	struct petal_service_said said[2];
};

/**
 * petal_service_bytes() - memory that a table needs
 *
 * Return: the size in bytes; 0: the options are invalid.
 */
uint64_t petal_service_bytes(const struct petal_service_options *options);

/**
 * petal_service_init() - make a table without requests
 * @service: memory of petal_service_bytes(), 8-byte aligned. The caller must not move this memory
 *	while the actor lives
 *
 * Return: 0, or -EINVAL when the options are invalid.
 */
int petal_service_init(struct petal_service *service, struct petal_sched *sched,
		       const struct petal_service_options *options);

/**
 * petal_service_ask() - send a request to one of the replicas
 * @context: any number, which petal_service_step() returns with the outcome
 * @bytes: copied
 *
 * Only a behaviour may call this function.
 *
 * Return: 0, or one of these:
 *
 *    PETAL_SERVICE_NO_REPLICA    all replicas have refused the request
 *    -ENOBUFS                    open_max requests are already open
 *    -EAGAIN                     the memory of the client's scheduler is full
 *    -EMSGSIZE                   the request is longer than request_bytes
 *    -EINVAL                     the caller is not a behaviour, or @type is reserved
 */
int petal_service_ask(struct petal_service *service, uint64_t context,
		      uint32_t type, const void *bytes, uint32_t length);

/**
 * petal_service_step() - handle a message, if it belongs to the service
 * @ret_context: the context of the request that has this outcome
 *
 * Return: an enum petal_service_outcome, or 0 when the message belongs to the service, but no
 * request has ended.
 */
int petal_service_step(struct petal_service *service,
		       const struct petal_mail *mail, uint64_t *ret_context);

#ifdef __cplusplus
}
#endif

#endif

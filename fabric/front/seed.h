/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SEED_H
#define PETAL_FABRIC_FRONT_SEED_H

#include <limits.h>
#include <stdint.h>

#include "fabric/auth/keyring.h"
#include "shm/atomic.h"

/**
 * DOC: seed - what petald gives to its front, and what the front tells petald
 *
 * petald runs the program petal-front with the descriptor of a memfd, which has a struct
 * front_shared. petald keeps this memory and the listening socket. So callers wait while the front
 * starts again, and the counters go on.
 */

#define FRONT_PROGRAM "petal-front"

/* The files of a newer release may have replaced the program while petald runs. */
#define FRONT_SEED_VERSION "petal-front 6"

#define FRONT_CONNECTIONS_MAX 65536u

/* The purpose of the passes of keys.h, for the keyring. */
#define FRONT_PASS_PURPOSE "passes of the front"

enum front_fd {
	FRONT_FD_LISTEN, /* TCP, at "clients" */
	FRONT_FD_RELAYED, /* each packet has a socket from the relay; -1: no relay */
	FRONT_FD_CHANGED, /* an eventfd: the registry has changed */
	FRONT_FDS,
};

/* The id of the pass for programs of the front's own node. */
#define FRONT_OWN_PASS "@own"

struct front_seed {
	char version[32];
	int parent; /* the pid of petald */
	int fds[FRONT_FDS];
	uint32_t node;
	uint16_t poll_us; /* as in struct petal_config */
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	char address[PETAL_MEMBER_ADDRESS_BYTES]; /* "clients", as it is written */
	char dir[PATH_MAX];
	struct petal_keyring_files keys;
	/* The random secret of FRONT_OWN_PASS, because a node makes no token for itself. */
	char own_secret[33];
};

/* The counters of the object "front" in the status. Each X has a name, a JSON key and a text. */
/* clang-format off */
#define FRONT_GAUGES(X) \
	X(NATIVE_OPEN, "native", "Connections of the native protocol") \
	X(HTTP_OPEN, "http", "Connections of HTTP") \
	X(RINGS_OPEN, "rings", "Rings that the front has open") \
	X(KEYS, "keys", "Keys of clients that the front knows") \
	X(BUFFERED, "buffered_bytes", "Memory for the requests and answers of clients")
#define FRONT_COUNTERS(X) \
	X(ACCEPTED, "accepted", "Connections that were accepted") \
	X(NATIVE_CALLS, "native_calls", "Calls of the native protocol") \
	X(SQS_REQUESTS, "sqs_requests", "Requests of SQS") \
	X(SQS_ERRORS, "sqs_errors", "Requests of SQS that got an error") \
	X(SQS_FAILED_MOVES, "sqs_failed_moves", "Messages of SQS that another queue did not take") \
	X(ACTOR_REQUESTS, "actor_requests", "Requests of HTTP for durable actors") \
	X(ACTOR_ERRORS, "actor_errors", "Requests of HTTP for durable actors that got an error") \
	X(PARCELS, "parcels", "Batches of sends that other shards have taken") \
	X(STUCK_PARCELS, "stuck_parcels", "Failed batches for shards that took none for 5 s") \
	X(BAD_KEYS, "bad_keys", "Callers with an unknown key or a wrong secret") \
	X(DENIED, "denied", "Requests for which a key had no right") \
	X(MALFORMED, "malformed", "Requests that were malformed or too long") \
	X(SLOW, "slow", "Connections that were closed because they were too slow") \
	X(TLS_FAILURES, "tls_failures", "Handshakes of TLS that failed") \
	X(PLAIN, "plain", "Callers of other hosts that were refused for lack of TLS") \
	X(EVICTED, "evicted", "Connections that were closed to keep the memory budget") \
	X(FULL, "full", "Callers that were refused for lack of descriptors or memory")
/* clang-format on */

enum front_count {
#define FRONT_COUNT_NAME(name, key, text) FRONT_##name,
	FRONT_GAUGES(FRONT_COUNT_NAME) FRONT_COUNTERS(FRONT_COUNT_NAME)
#undef FRONT_COUNT_NAME
		FRONT_COUNTS,
};

/* Connections that no protocol has got. */
struct front_stranger_counts {
	struct petal_u64 refused; /* their first bytes were of none */
	struct petal_u64
		silent; /* they sent nothing, took too long, or lost their place */
};

/*
 * petald may read the text while the front changes it.
 *
 *    [REFUSAL] the front adds to refusals (release) -> petald loads it (acquire), and logs the text
 */
struct front_certificate_counts {
	struct petal_u64 loads;     /* certificates that were taken into use */
	struct petal_u64 refusals;  /* files that could not be used */
	struct petal_u64 expires_s; /* of the one in use, since 1970; 0: none */
	struct petal_u64 names_node; /* 1: that one names the host of "clients" */
	char refusal[512];     /* why the present files are not in use, or "" */
	char shared_name[256]; /* see FRONT_CERTIFICATE_SHARED; "": none */
};

struct front_counts {
	struct petal_u64 counts[FRONT_COUNTS];
	struct petal_u64 turns;    /* of the loop; two a second */
	struct petal_u64 revision; /* see front_store_revision() */
	struct front_stranger_counts strangers;
	struct front_certificate_counts certificate;
	char sqs_key_refusal[256]; /* why that file is not in use, or "" */
	char sqs_failed_move[384]; /* the queues and the reason of the last one */
	char stuck_parcel[384]; /* the shards and the reason of the last one */
	char failure[256]; /* why the last front has ended by itself, or "" */
	char sqs_missing_key
		[16]; /* the name of one that a message has lately needed, or "" */
};

/* The cluster as petald sees it (fabric/daemon/serve/view.h). The text may change at any time. */
struct front_view {
	/* Monotonic time from which the front's client keys may include a revoked one. */
	struct petal_u64 keys_until_ns;
	uint64_t reserved;
	char fronts[512]; /* "HOST:PORT,..." of this and other nodes */
};

struct front_shared {
	struct front_seed seed;
	struct front_counts counts;
	struct front_view view;
};

/* Only the thread of the loop may call this. @by is negative for a gauge that falls. */
static inline void front_count(struct front_counts *counts,
			       enum front_count which, int64_t by)
{
	struct petal_u64 *count = &counts->counts[which];

	petal_store(count, petal_load(count, PETAL_RELAXED) + (uint64_t)by,
		    PETAL_RELAXED);
}

#endif

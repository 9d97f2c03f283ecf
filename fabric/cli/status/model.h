/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_STATUS_MODEL_H
#define PETAL_FABRIC_CLI_STATUS_MODEL_H

#include <jansson.h>

#include "fabric/log/hash_slots.h"

/**
 * DOC: model - the status of a cluster, parsed and judged once
 *
 *    an answer of survey.h --> cli_status_parse() --> nodes, rings, sums of shards, faults
 *
 * petal status, rings, ready, top and metrics only print this model. The metrics have its
 * figures, but not its list of faults.
 * The answer comes from another process, and may make no sense. A missing number is 0, and a
 * missing text is "", unless a field says otherwise. petald(8) describes the keys, after which
 * most fields are named. Keys that are only printed, or that only one fault needs, stay in the
 * field @json of their object.
 *
 * All parts of a status live until cli_status_free(). Threads: one for each status.
 */

#define CLI_STATUS_LIST(type) \
	struct {              \
		type *at;     \
		size_t count; \
	}

#define CLI_STATUS_EACH(item, list)                      \
	for (const typeof(*(list).at) *item = (list).at; \
	     item != NULL && item < (list).at + (list).count; item++)

/* A rate that needs another answer, or a size that nobody has reported. */
#define CLI_STATUS_UNKNOWN (-1)

enum cli_node_state {
	CLI_NODE_UP,
	CLI_NODE_OFF, /* a client that is down, which is no fault */
	CLI_NODE_SILENT,
	CLI_NODE_GONE,
};

/* A node as the answering node sees it. One that is not in its list has the name "?". */
struct cli_status_node {
	const json_t *json;
	json_int_t number;
	const char *name;
	enum cli_node_state state;
	json_int_t state_ns;
	bool is_client, votes, is_slow;
	bool is_announced;     /* an operator has said that it may be away */
	json_int_t free_bytes; /* room for backlogs, or CLI_STATUS_UNKNOWN */
};

/* A node's report about itself. */
struct cli_status_report {
	const json_t *json;
	struct cli_status_node node;
	struct {
		json_int_t used_bytes, capacity_bytes, hung_ns;
		bool is_full, refuses, is_hung, is_frozen, keeps_damaged;
	} journal;
	int registry_err; /* why the registry has stopped there; 0: it works */
	bool is_leaderless;
	bool lacks_vote;     /* it is joining the registry, and is no client */
	bool lacks_list;     /* of rings, so there may be more */
	bool is_shut;        /* to programs of other hosts */
	bool has_deaf_relay; /* that cannot listen */
	bool has_expired_certificate;
	const char *stale_address;
};

struct cli_status_member {
	const json_t *json;
	struct cli_status_node node;
	const char *state; /* by the primary's word, if there is one */
	const char *disk, *way;
	bool is_self;
	bool is_confirmed;   /* @state is the primary's word */
	bool is_unreachable; /* for the answering node */
	bool shares_host;    /* with another member */
	bool has_lag;        /* the next two are known */
	json_int_t lag_records, lag_bytes, missing_packs;
};

struct cli_status_queue {
	json_t *json; /* NULL: there is no such queue */
	const char *name;
	const char *ring; /* the name by which programs know its ring */
	const char *follows;
	json_int_t enqueued, ready, leased, delayed, behind, done, oldest_ns;
	json_int_t blocked;
	bool is_blocked_partial; /* the backlog may hide more blocked keys */
	bool has_states;
	const json_t *on_disk, *history; /* or NULL */
	double in_s, out_s; /* messages a second, or CLI_STATUS_UNKNOWN */
};

/* Removed queues and the outbox of a shard are not in these lists. */
struct cli_status_queues {
	struct cli_status_queue *at;
	size_t count;
};

/* The name of a shard's outbox. All of its waiting messages count as ready. */
#define CLI_STATUS_SENDS "(sends)"

enum cli_ring_state {
	CLI_RING_OPEN,
	CLI_RING_WAITING, /* its primary hands out no messages */
	CLI_RING_CLOSED, /* by the word of the answering node, or of the primary */
};

/* A ring or a shard, as one node has it. */
struct cli_status_ring {
	const json_t *json;
	const char *name;
	const char *whole_name; /* by which programs know it */
	const char *role;
	bool is_primary, is_shard, is_splitting;
	bool is_untold; /* the primary has not said which members are in */
	struct petal_lanes lanes;
	enum cli_ring_state state;
	struct cli_status_node primary;
	json_int_t epoch, data_bytes;
	CLI_STATUS_LIST(struct cli_status_member) members;
	/* Its primary's own view, if that is another node and has answered; or NULL. */
	const struct cli_status_ring *primary_says;

	/* Only a primary has the rest: see cli_status_led(). */
	bool is_full;
	json_int_t used_bytes, room_bytes, accepted;
	json_int_t told_ns; /* the time of these counts, by the primary's clock */
	double records_s;   /* or CLI_STATUS_UNKNOWN */
	struct cli_status_queues queues;
	struct cli_status_queue outbox;
};

/* A ring with shards, whose queues and outboxes are added up. */
struct cli_status_sum {
	const char *name;
	CLI_STATUS_LIST(const struct cli_status_ring) shards;
	bool is_splitting;
	struct cli_status_queues queues;
	struct cli_status_queue outbox;
};

/* A fault has one or more of these bits. */
enum cli_fault_kind {
	CLI_FAULT_STOP = 1,   /* messages do not flow */
	CLI_FAULT_CROWD = 2,  /* no room for a message or a program */
	CLI_FAULT_COPIES = 4, /* no further node may be stopped */
	CLI_FAULT_OTHER = 8,
	CLI_FAULT_ANY = 15, /* the lines FAULT */
	CLI_FAULT_OWN = 16, /* the answering node is not ready */
};

struct cli_fault {
	unsigned kinds;
	const char *text;
};

struct cli_status_texts {
	const char **at;
	size_t count;
};

struct cli_status {
	json_t *json;           /* the answer; NULL after cli_status_join() */
	const char *dir_option; /* for printed commands */
	CLI_STATUS_LIST(struct cli_status_node) nodes;
	struct cli_status_report self;
	CLI_STATUS_LIST(struct cli_status_report) others;
	/* The shards of a ring follow each other, in the order of their lanes. */
	CLI_STATUS_LIST(struct cli_status_ring) rings;
	/* Shards that a split has yet to fill. They are in no other list. */
	CLI_STATUS_LIST(struct cli_status_ring) unborn;
	CLI_STATUS_LIST(struct cli_status_sum) sums;
	const json_t *mirrors;
	CLI_STATUS_LIST(struct cli_fault) faults;
	struct cli_status_texts advice; /* sentences that recommend splits */

	/* Only after cli_status_join(): */
	struct cli_status_queues queues; /* of all rings and sums */
	struct cli_status_texts unasked; /* primaries whose queues are unknown */

	struct cli_status_block *blocks; /* the memory of the lists */
	json_t *kept;                    /* the values that the status holds */
	bool lacks_memory;
};

/**
 * cli_status_parse() - make the model of an answer
 * @answer: released by this call. NULL: the node has not answered
 * @before: the last status of the same node, for rates; or NULL
 *
 * Return: the status; NULL without an answer, or without memory.
 */
struct cli_status *cli_status_parse(json_t *answer,
				    const struct cli_status *before);

/**
 * cli_status_join() - combine the views of several nodes
 * @parts: NULL for a node that does not answer, which is a fault. They must outlive the result
 * @dirs: the directories of these nodes
 *
 * The result has the worst view of each node, the latest view of each ring, and all faults. The
 * nodes that are down come first. It has no reports.
 *
 * Return: the status; NULL without memory.
 */
struct cli_status *cli_status_join(struct cli_status *const *parts,
				   const char *const *dirs, unsigned count);

void cli_status_free(struct cli_status *status);

/** cli_status_fault() - the first fault that has one of the bits @kinds; or NULL */
const char *cli_status_fault(const struct cli_status *status, unsigned kinds);

/** cli_status_node() - the node of this number */
struct cli_status_node cli_status_node(const struct cli_status *status,
				       json_int_t number);

/** cli_status_ring() - the ring or shard of this name; or NULL */
const struct cli_status_ring *cli_status_ring(const struct cli_status *status,
					      const char *name);

/** cli_status_led() - a ring as its primary has it, or else as the answering node has it */
static inline const struct cli_status_ring *
cli_status_led(const struct cli_status_ring *ring)
{
	return ring->primary_says != NULL ? ring->primary_says : ring;
}

/** cli_status_is_counted() - whether the sum of a ring includes the queues of this shard */
static inline bool cli_status_is_counted(const struct cli_status_ring *shard)
{
	return cli_status_led(shard)->outbox.json != NULL;
}

/** cli_status_sums_json() - the list "sharded" of petal(1), to be released by json_decref() */
json_t *cli_status_sums_json(const struct cli_status *status);

/* For faults.c: add a sentence to the faults, or with @kinds 0 to the advice. Releases @text. */
void cli_status_say(struct cli_status *status, unsigned kinds, json_t *text);

#endif

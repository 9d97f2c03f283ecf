/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_RING_RECONFIGURE_H
#define PETAL_FABRIC_CLI_RING_RECONFIGURE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "fabric/node.h"

/**
 * DOC: reconfigure - change the size, the primary or a member of a ring, and wait for the end
 *
 * The node of this host passes each request to the ring's primary. The functions repeat the request
 * until the ring has the wanted state, also across a failover (fabric/replica/admin/reconfigure.h)
 * and a restart of this host's node.
 *
 * Return, for the changes: 0, or a failure that was told on stderr.
 */

struct cli_reshape {
	const char *dir;
	struct petal_node node;
	json_t *status;   /* of the node, when it was attached */
	json_int_t epoch; /* of the ring, after the last change */
	json_int_t end;   /* of its range of lanes, after the last split */
	char next[PETAL_QUEUE_NAME_BYTES]; /* the shard after the changed one; or empty */
	unsigned shards; /* that the last resize has changed */
	bool pins;       /* each step of a move pins the ring */
};

/* Attaches to the node in @dir. Return: 0, or a failure that was told on stderr. */
int cli_reshape_open(const char *dir, struct cli_reshape *ret_reshape);
void cli_reshape_close(struct cli_reshape *reshape);

/* The name of a node; "?" if the cluster has no such node. */
const char *cli_reshape_name(const struct cli_reshape *reshape, uint32_t node);

/* Finds a node by its name or its number. Return: its id; 0, which was told on stderr. */
uint32_t cli_reshape_node(const struct cli_reshape *reshape, const char *text);

/* The answer of a node to the request "load", which the caller frees; NULL: there is none. */
json_t *cli_reshape_load(struct cli_reshape *reshape, uint32_t node);

/* These three change all shards of a ring, unless @ring names one. */
int cli_reshape_level(struct cli_reshape *reshape, const char *ring,
		      const char *level);
int cli_reshape_size(struct cli_reshape *reshape, const char *ring,
		     uint64_t bytes);
/* Gives a queue so many slots. @queue: NULL: each queue of the ring. */
int cli_reshape_slots(struct cli_reshape *reshape, const char *ring,
		      const char *queue, uint64_t slots);
int cli_reshape_primary(struct cli_reshape *reshape, const char *ring,
			uint32_t node);

/*
 * Gives the lanes from @lane on to a new shard. With 0, the call only waits for an earlier split.
 * Return: the end of the shard's range, or a failure.
 */
int cli_reshape_split(struct cli_reshape *reshape, const char *shard,
		      unsigned lane);

/* Sets whether balancing has to leave the ring where it is. */
int cli_reshape_pin(struct cli_reshape *reshape, const char *ring,
		    bool is_pinned);

/* Moves the copy at @from to @to. If @from is the primary, @to becomes the primary. */
int cli_reshape_copy(struct cli_reshape *reshape, const char *ring,
		     uint32_t from, uint32_t to);

/*
 * Moves the copy at @from, too, but only at the ring's primary, and also while another member is
 * away. @from must not be the primary.
 */
int cli_reshape_replace(struct cli_reshape *reshape, const char *ring,
			uint32_t from, uint32_t to);

/* @ring: as the node describes it. */
bool cli_reshape_is_member(const json_t *ring, uint32_t node);

#endif

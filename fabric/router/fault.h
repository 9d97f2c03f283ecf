/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_FAULT_H
#define PETAL_ROUTER_FAULT_H

#include "fabric/router/private.h"
#include "fabric/router/report.h"
#include "topology/faults.h"

/**
 * DOC: fault - the rules of `petal fault` in a live router
 *
 *    link --> held frames --> pick --> wait until due --+--> channel or gate
 *                                                       +--> shelf --^
 *
 *    fault_rules.c   the socket, the life of a rule, cuts and crashes
 *    fault_lines.c   messages
 *
 * Rules act where a message leaves the router for a program. So the frames between routers stay as
 * they are, and the other router needs no rule.
 *
 * Always true: a delayed message is not confirmed, so it survives a cut or a kill like any other.
 * Only reordered messages and repetitions are copied to the shelf, and they are confirmed.
 * Checked by tests/system/rules.py (queues), for a cut.
 *
 * The other files call the functions for messages only while the router's field has_rules is set.
 * A relay never has rules.
 */

struct fault_rule {
	uint32_t id; /* 0: the place is free */
	bool is_on;
	struct petal_fault fault;
	uint64_t begin_ns, end_ns;
	uint64_t seen, hits;
};

struct router_faults {
	int socket;
	uint32_t last_id;
	uint64_t seed;
	struct fault_line *lines;
	struct fault_rule rules[ROUTER_RULES_MAX];
};

struct petal_gate;

/* The length of the actor's part in a name of a rule; 0: the name stands for all actors. */
static inline size_t actor_length(const char *name)
{
	const char *at = strchr(name, '@');

	return at && strchr(at + 1, '@') && name[0] != '*' ? (size_t)(at - name)
							   : 0;
}

/* ---- fault_rules.c ---- */

int faults_open(struct petal_router *router);
void faults_chores(struct petal_router *router);
/* Ends a link whose node is known, if a rule cuts it. */
void faults_cut(struct router_link *link);
/* Return: the number of rows, at most ROUTER_RULES_MAX. */
uint32_t faults_report(const struct petal_router *router,
		       struct router_rule_report *ret_rows);
void faults_close(struct petal_router *router);

/* ---- fault_lines.c ---- */

/* Stands for take() of the mirror's kind. */
bool faults_take(struct router_mirror *mirror, const struct petal_frame *frame);
/* Stands for petal_channel_send() of a message in a BATCH. */
int faults_send(struct router_mirror *mirror, struct petal_channel *seat,
		const uint8_t *bytes, uint32_t length);
/* As deliver() of a gate. */
bool faults_letter(struct petal_gate *gate, uint32_t flags,
		   const uint8_t *record, uint32_t length);
/* Empties the shelf of a mirror or gate that ends, as far as there is room. */
void faults_leave(struct fault_line *line);
/* Delivers from the shelves. @is_release: no message waits for its time any longer. */
void fault_lines_serve(struct petal_router *router, bool is_release,
		       bool has_rules);

#endif

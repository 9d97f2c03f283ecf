/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_CLIENTS_ADMIN_H
#define PETAL_TESTS_SIM_CLIENTS_ADMIN_H

#include "tests/sim/clients/private.h"

/**
 * DOC: admin - an operator who does everything, in any order, during faults
 *
 * The ring r0 has a pipeline, a consumer group without consumers, and actors with timers:
 *
 *    producer --> work --> workers --> done --> consumer        caller --> clock --> timers
 *                  '--> copy
 *
 * The operator tells the judge what it has destroyed and limited, so no rule depends on a node's
 * own account of that.
 */

#define ADMIN_KIND "clock"
#define ADMIN_TIMER_NS PETAL_S(10) /* the longest delay */

/* The expectations of the programs. The operator and the history set these fields. */
struct admin {
	/* Jobs and timers whose calls began before these times may be gone. */
	uint64_t jobs_void_ns, timers_void_ns;
	uint64_t lossy_ns; /* a job from before this time may also come twice */
	/* Since limited_ns, both queues of each shard have had this limit; 0: none is known. */
	uint64_t limit_bytes, limited_ns;
	uint64_t calm_ns; /* no fault begins after this time, because the operator is stuck */
	uint64_t job_key, result_key; /* 0: each message draws one */
	uint32_t blocked; /* the node whose registry is cut off; or 0 */
	bool was_deleted, was_recovered; /* the ring, at any time */
	bool is_recovering;
	bool consumes;
};

extern struct admin admin;

/* admin_actions.c */
struct action {
	const char *name;
	bool (*run)(void); /* returns whether it has taken effect */
};

extern const struct action actions[ACTIONS];

/* Runs all actions in a random order. One that is given up gets a second try. */
void admin_deal(void);
void admin_block(uint32_t node);
typedef bool admin_condition(const struct sim *sim, unsigned ring);
/* Fails the history unless a condition holds for all rings and shards in time. */
void admin_await(admin_condition *holds, uint64_t for_ns,
		 const char *otherwise);
void admin_await_moves(uint64_t for_ns);
/* Copies the directories of the nodes. */
bool admin_back_up(void);
bool admin_is_open(const struct sim *sim, unsigned ring);
/* Removes the group, if it exists. Return: whether it is gone. */
bool admin_remove_group(uint64_t for_ns);

/* admin_programs.c */
void admin_produce(struct program *p);
void admin_forward(struct program *p);
void admin_consume(struct program *p);
void admin_drain(struct program *p);
void admin_serve(struct program *p);
/* Sets the timers of the actors, one after the other. */
void admin_call(struct program *p);
/* The first job that must reach the consumer, and has not; or 0. */
uint32_t admin_missing_job(void);
/* The first actor whose last timer must fire, and has not; or -1. */
int admin_missing_timer(void);

#endif

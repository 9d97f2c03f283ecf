/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_FAULTS_H
#define PETAL_TOPOLOGY_FAULTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/**
 * DOC: faults - rules for failures on demand, and the messages that they pick
 *
 * The simulator and live routers read the same rules. docs/reference/fault-injection.md is their
 * manual. No function here reads a clock, allocates, or does any I/O. This header is not installed.
 *
 *    drop | repeat | damage   \
 *    delay TIME [to TIME]      > [N%] [message N] [from NAME] [to NAME] \
 *    reorder [by TIME]        /                                          > [at TIME] [for TIME]
 *    cut NODE [NODE]                                                    /
 *    crash [PROCESS@]NODE                                              /
 *
 * A name in a rule matches the last parts of a full name. So "n2", "till@n2" and "stock@*@n2" all
 * match "stock@till@n2". A part that ends with `*` matches each part that begins like it.
 *
 * A way is a stream of messages from one sender to one receiver. The caller numbers the messages of
 * each way from 1.
 *
 * Always true: a pick depends only on the seed, the way, the number, and the rule without its `at`
 * and `for`. So the removal of one rule moves no pick of another one.
 * tests/unit/topology/faults_test.c checks this.
 */

#define PETAL_FAULT_NAME_BYTES 160u
#define PETAL_FAULT_TEXT_BYTES 512u /* of a rule, or of a sentence about one */
#define PETAL_FAULT_ALL 1000000u

enum petal_fault_kind {
	PETAL_FAULT_DELAY,
	PETAL_FAULT_DROP,
	PETAL_FAULT_REPEAT,
	PETAL_FAULT_REORDER,
	PETAL_FAULT_DAMAGE,
	PETAL_FAULT_CUT,
	PETAL_FAULT_CRASH,
};

struct petal_fault {
	enum petal_fault_kind kind;
	uint32_t per_million;       /* of the messages */
	uint64_t number;            /* the only message of each way; 0: any */
	uint64_t least_ns, most_ns; /* DELAY and REORDER */
	uint64_t at_ns;  /* after the start of the run, or of the rule */
	uint64_t for_ns; /* PETAL_CLOCK_NEVER: the rule names no end */
	uint64_t salt;
	/* "": any. CUT: the two nodes. CRASH: @to is the process or node. */
	char from[PETAL_FAULT_NAME_BYTES], to[PETAL_FAULT_NAME_BYTES];
};

/* The sum of the picks for one message. It begins with zeros. */
struct petal_fault_effect {
	bool is_dropped;
	bool is_repeated;  /* it arrives twice */
	uint64_t damage;   /* not 0: call petal_fault_damage() */
	uint64_t delay_ns; /* later messages of its way wait behind it */
	uint64_t aside_ns; /* a further delay, during which they overtake it */
};

/**
 * petal_fault_parse() - read the next rule of a text
 * @text: advanced past the rule. `;` or a new line ends a rule, and `#` begins a comment.
 * @ret_why: after an error, one sentence that quotes the rule
 *
 * Return: 0; 1: the text has no more rules; -EINVAL.
 */
int petal_fault_parse(const char **text, struct petal_fault *ret_fault,
		      char ret_why[PETAL_FAULT_TEXT_BYTES]);

/** petal_fault_format() - write a rule as a text that petal_fault_parse() reads */
void petal_fault_format(const struct petal_fault *fault,
			char ret_text[PETAL_FAULT_TEXT_BYTES]);

/** petal_fault_matches() - whether a name of a rule matches a full name; "" matches all */
bool petal_fault_matches(const char *pattern, const char *name);

/** petal_fault_is_on() - whether a time lies within the rule's `at` and `for` */
static inline bool petal_fault_is_on(const struct petal_fault *fault,
				     uint64_t now_ns)
{
	return now_ns >= fault->at_ns && now_ns - fault->at_ns < fault->for_ns;
}

/** petal_fault_is_for() - whether a rule acts on the messages between two full names */
bool petal_fault_is_for(const struct petal_fault *fault, const char *from,
			const char *to);

/** petal_fault_cuts() - whether a rule cuts the link between two nodes, in both directions */
bool petal_fault_cuts(const struct petal_fault *fault, const char *node,
		      const char *other);

/** petal_fault_way() - a number for the way between two full names */
uint64_t petal_fault_way(const char *from, const char *to);

/**
 * petal_fault_pick() - decide whether a rule hits a message, and add the result to @effect
 *
 * The caller has asked petal_fault_is_on(), and petal_fault_is_for(), whose answer it may keep for
 * the way.
 *
 * Return: whether the rule hits.
 */
bool petal_fault_pick(const struct petal_fault *fault, uint64_t seed,
		      uint64_t way, uint64_t number,
		      struct petal_fault_effect *effect);

/** petal_fault_damage() - invert one bit of the user's bytes, if @effect says so */
void petal_fault_damage(const struct petal_fault_effect *effect, void *bytes,
			size_t length);

#endif

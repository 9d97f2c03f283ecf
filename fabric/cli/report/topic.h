/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_REPORT_TOPIC_H
#define PETAL_FABRIC_CLI_REPORT_TOPIC_H

#include <stdbool.h>

/** DOC: topic - which rows answer the question of a bench program, and in which words */

enum petal_measure {
	PETAL_MEASURE_ANY, /* a time, or a rate if many messages are in flight */
	PETAL_MEASURE_TIME,
	PETAL_MEASURE_RATE,
	PETAL_MEASURE_CPU,
};

/**
 * struct petal_topic - one paragraph of a headline
 * @question: and the following three: what its row must have; NULL: anything. A final * matches
 *	any rest.
 * @impl: NULL: the fastest of Petalith's rows
 * @text: the first sentence; NULL: the usual one. In it, # is the figure, @ the number of parties,
 *	& the case, and $ the part of the note that has @noted.
 * @against: compare with the row of this name, and not with the peers
 * @baseline: compare with the first row that matches, and call it so
 * @window: of its row; 0: any
 * @is_last: take the last row that matches, which is the largest of a series
 * @two_hosts: only for rows between two hosts
 * @has_bars: also compare with TCP and gRPC, and draw all contenders
 */
struct petal_topic {
	const char *bench;
	const char *question;
	const char *impl;
	const char *wait;
	const char *level;
	const char *text;
	const char *noted;
	const char *against;
	const char *baseline;
	unsigned window;
	enum petal_measure measure;
	bool is_last;
	bool two_hosts;
	bool has_bars;
};

/* The list ends with a topic without @bench. */
extern const struct petal_topic petal_topics[];

#endif

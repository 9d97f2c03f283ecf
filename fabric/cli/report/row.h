/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLI_REPORT_ROW_H
#define PETAL_FABRIC_CLI_REPORT_ROW_H

#include <stdbool.h>
#include <stdint.h>

/**
 * DOC: row - one result of a bench program
 *
 * The programs write rows (bench/method/row.h), and the report reads them again.
 */

#define PETAL_ROW_PERCENTILES_MAX 48u

/* The case in which the client pauses before each request. The pause is not part of a sample. */
#define PETAL_ROW_PAUSE "pause"
/* The pause of a transport: longer than any contender spins before it sleeps. */
#define PETAL_ROW_PAUSE_US 100u

/** struct petal_percentile - so many millionths of the samples took at most so long */
struct petal_percentile {
	uint32_t ppm;
	uint64_t ns;
};

/**
 * struct petal_row - one result
 * @bench: the question
 * @question: the sub-question, "" if there is none; the key "case"
 * @impl: who answered it
 * @wait: "spin" or "sleep"
 * @level: the level of the guarantee, "none" without one
 * @way: by which its nodes replicate, as in petal status; NULL: it has none
 * @version: of what answered
 * @note: whatever a reader must know to judge the row; "" if nothing
 * @peer: something that a user could take instead of us
 * @floor: what the machine can do at all
 * @bytes: of payload per message; 0 when none moves
 * @producers: parties that send
 * @consumers: parties that receive
 * @window: messages in flight, or in one call
 * @rounds: in how many the samples were taken
 * @n: samples; 0 means that it did not run
 * @p50_ns: and the following: what n samples gave
 * @msgs_per_s: rate
 * @cpu_ns_per_msg: processor time of all parties together
 * @floor_ratio: this p50 over the floor's p50 of the same rounds; 0 if unknown
 * @floor_ratio_min: and @floor_ratio_max: the extremes of that ratio in single rounds; 0 if unknown
 * @due_per_s: the fixed rate at which requests were due; 0: each followed an answer
 * @two_hosts: the server ran on a listener's host
 * @far_cpu_ns_per_msg: the part of @cpu_ns_per_msg on the listener's host
 * @energy_nj_per_msg: nanojoules of all CPU packages, for all programs; 0 if unknown
 * @mean_ns: of the samples
 * @deviation_ns: their standard deviation
 * @percentile_count: 0: the program has no histogram for this row
 * @percentiles: from the minimum to the maximum, denser towards the maximum
 */
struct petal_row {
	const char *bench;
	const char *question;
	const char *impl;
	const char *wait;
	const char *level;
	const char *way;
	const char *version;
	const char *note;
	bool peer;
	bool floor;
	uint64_t bytes;
	unsigned producers;
	unsigned consumers;
	unsigned window;
	unsigned rounds;
	uint64_t n;
	uint64_t p50_ns;
	uint64_t p99_ns;
	uint64_t p999_ns;
	uint64_t max_ns;
	double msgs_per_s;
	double cpu_ns_per_msg;
	double floor_ratio;
	double floor_ratio_min;
	double floor_ratio_max;
	uint64_t due_per_s;
	bool two_hosts;
	double far_cpu_ns_per_msg;
	double energy_nj_per_msg;
	double mean_ns;
	double deviation_ns;
	unsigned percentile_count;
	struct petal_percentile percentiles[PETAL_ROW_PERCENTILES_MAX];
};

#endif

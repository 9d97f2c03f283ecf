/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_REPORT_H
#define PETAL_ROUTER_REPORT_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "topology/faults.h"
#include "topology/overlay.h"

/**
 * DOC: report - what a router says about its links
 *
 * A router locks the file "+router.status" in its folder, and rewrites it once a second. So a
 * monitor needs no answer from a router whose program is busy. All texts end with a zero.
 */

#define ROUTER_REPORT_FILE "+router.status"
#define ROUTER_REPORT_MAGIC UINT32_C(0x31525450) /* "PTR1" */
#define ROUTER_REPORT_LINKS_MAX 4096u
#define ROUTER_RULES_FILE "+router.faults"
#define ROUTER_RULES_MAX 16u

/* A byte in the pipe "+router" with this bit sets the option "neighbours" to its other bits. */
#define ROUTER_DOOR_NEIGHBOURS 0x80u
#define ROUTER_NEIGHBOURS_MAX 100u
#define ROUTER_NEIGHBOURS_EXPECTED "all, seeds, or a number from 3 to 100"

/* Return: the option "neighbours" as topology/overlay.h has it; -1: the text is not valid. */
static inline int router_neighbours_parse(const char *text)
{
	unsigned long number = strtoul(text, NULL, 10);

	if (strcmp(text, "all") == 0)
		return PETAL_OVERLAY_ALL;
	if (strcmp(text, "seeds") == 0)
		return PETAL_OVERLAY_SEEDS;
	return text[strspn(text, "0123456789")] ||
			       number < PETAL_OVERLAY_NEIGHBOURS_MIN ||
			       number > ROUTER_NEIGHBOURS_MAX
		       ? -1
		       : (int)number;
}

struct router_network_report {
	char address[PETAL_OVERLAY_ADDRESS_BYTES]; /* "": the router cannot be dialled */
	char problem[320];                         /* why it has no neighbour */
	uint32_t overlay;                          /* the option "neighbours" */
	uint32_t known, forwarded;
	uint32_t is_used; /* it has a seed, a neighbour, or a channel NAME@* */
	uint64_t sent, received, lost; /* messages of such channels */
};

/* All connections to a node, all connections from it, or the overlay's link to a neighbour. */
struct router_link_report {
	char node[64];
	char address[128];
	char carrier[8];
	char channel[104]; /* the one for which most waits, or "" */
	char problem[320]; /* why the link is down, or why a channel is refused */
	uint8_t is_dialled, is_up, is_encrypted, is_neighbour, reserved[4];
	uint32_t connections, channels;
	uint64_t round_trip_ns; /* 0: not measured yet */
	uint64_t sent_bytes, received_bytes;
	uint64_t sent_rate, received_rate; /* bytes a second */
	uint64_t waiting; /* messages and requests of this host that are not confirmed */
	uint64_t unconfirmed_bytes; /* sent, but not in their channels yet */
	uint64_t held_bytes; /* received, but their channels on this host are full */
};

struct router_rule_report {
	uint32_t id, reserved;
	uint64_t hits;
	uint64_t begin_ns, end_ns;
	char text[PETAL_FAULT_TEXT_BYTES];
};

struct router_report {
	uint32_t magic;
	uint32_t crc; /* of all later bytes */
	uint32_t count;
	uint32_t pid;
	uint64_t written_ns; /* by petal_clock_now_ns() */
	uint64_t refusals;
	char node[64];
	uint32_t rule_count, reserved; /* the rules follow the links */
	struct router_network_report network;
	struct router_link_report links[];
};

static inline struct router_rule_report *
router_report_rules(const struct router_report *report)
{
	return (void *)(report->links + report->count);
}

static inline size_t router_report_bytes(const struct router_report *report)
{
	return sizeof(*report) + report->count * sizeof(report->links[0]) +
	       report->rule_count * sizeof(struct router_rule_report);
}

enum {
	ROUTER_RULE_LIST,
	ROUTER_RULE_ADD,
	ROUTER_RULE_CLEAR,
	ROUTER_RULE_CHECK
};

/*
 * A datagram of `petal fault` to the socket ROUTER_RULES_FILE. It brings a socket, which proves the
 * user. The router rewrites its report, and then returns the request there, with the outcome.
 */
struct router_rule_request {
	uint32_t verb;
	uint32_t id; /* CLEAR: the rule, or 0 for all. CHECK: how many rules will come before it */
	int32_t err;
	char text[PETAL_FAULT_TEXT_BYTES]; /* the rule; or a sentence for @err */
};

#endif

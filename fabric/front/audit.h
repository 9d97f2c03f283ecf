/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_AUDIT_H
#define PETAL_FABRIC_FRONT_AUDIT_H

#include "fabric/front/keys.h"

/**
 * DOC: audit - tells petald's log who a client is: see fabric/daemon/serve/audit.h
 *
 * Anybody can cause refusals, and clients repeat theirs. So each one is reported once a minute, and
 * at most FRONT_AUDIT_LINES different ones. A later line counts the others.
 */

#define FRONT_AUDIT_LINES 32u

struct front_audit {
	struct {
		uint32_t hash;
		uint64_t until_ns;
	} lines[FRONT_AUDIT_LINES];
	uint64_t unsaid;
};

/* Returns the value of "by" for the client at the socket @fd. @key: NULL: it has proved none. */
json_t *front_audit_who(int fd, const struct front_key *key);

/* @why: printable ASCII */
void front_audit_refusal(struct front_audit *audit,
			 const struct front_parts *parts, int fd,
			 const struct front_key *key, const char *why);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_NATIVE_LEASES_H
#define PETAL_FABRIC_FRONT_NATIVE_LEASES_H

#include "fabric/client.h"

/*
 * The leases of one connection, which the front gives back when the connection ends. This is a hash
 * table with linear probing. A lease may end unseen, so the table drops old ones when it is full.
 */

struct native_lease {
	struct petal_receipt receipt;
	uint64_t until_ns; /* 0: the place is empty */
};

/* Zeros are an empty table. free() the places at the end. */
struct native_leases {
	struct native_lease *places;
	uint32_t room, count;
};

/* Without memory, the lease is not noted, and lasts until its deadline. */
void native_leases_add(struct native_leases *leases,
		       const struct petal_receipt *receipt, uint64_t until_ns,
		       uint64_t now_ns);
/* Returns NULL, or a place that is valid until the next change. */
struct native_lease *native_leases_find(const struct native_leases *leases,
					const struct petal_receipt *receipt);
/* Returns whether the table had the lease. */
bool native_leases_remove(struct native_leases *leases,
			  const struct petal_receipt *receipt);

#endif

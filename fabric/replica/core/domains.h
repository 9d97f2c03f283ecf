/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_DOMAINS_H
#define PETAL_FABRIC_REPLICA_CORE_DOMAINS_H

#include "fabric/replica/core/state.h"

/**
 * DOC: domains - when two copies of a ring may share a failure domain
 *
 *    domain     x        y        z
 *    before     P  .     b  .     b  .
 *    z is lost  P  b     b  .     -  -
 *
 * A ring has its copies in three domains if it can. Otherwise a third copy in a used domain is
 * better than none: the ring survives the loss of another host, and mem3 and disk3 work. The price
 * is that two hosts of one domain can acknowledge mem2 and disk2, and that the loss of this domain
 * closes the ring. So petal status reports such a ring, and allow_same_domain = no forbids it.
 * topology/balance.h counts the copy as at risk, which moves it back when the domain returns.
 *
 * Always true, unless allow_same_host is set: a ring's members are on three hosts, and in at least
 * two domains. Two nodes are on one host if they share an address or a boot. A member that is
 * away occupies its domain too. If its boot is unknown, no other node of that domain gets a copy.
 * Checked by tests/sim/heal.c, at each change of a ring in the registry.
 *
 * The functions do no I/O.
 */

/* Whether two nodes are known to be on one host. */
bool replica_domains_share_host(const struct replica *d, uint32_t a,
				uint32_t b);
/* Why @node cannot take the place with the index @leaves, as a sentence; NULL: it can. */
const char *replica_domains_refusal(const struct replica *d,
				    const struct petal_ring_config *config,
				    unsigned leaves, uint32_t node);
/* Whether a ring would lie in fewer domains if @node took the place of member @leaves. */
bool replica_domains_narrows(const struct replica *d,
			     const struct petal_ring_config *config,
			     unsigned leaves, uint32_t node);
/* Why no node can take a copy, as a part of a sentence. */
const char *replica_domains_say_no_spare(const struct replica *d);
/* The domain that has several members of a ring, or NULL. */
const char *replica_domains_shared(const struct replica *d,
				   const struct petal_ring_config *config);

#endif

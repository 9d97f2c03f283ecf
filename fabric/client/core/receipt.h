/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_RECEIPT_H
#define PETAL_FABRIC_CLIENT_CORE_RECEIPT_H

#include <sodium.h>
#include <string.h>

#include "fabric/client.h"

/* The fields of a struct petal_receipt. local/leases.c writes and checks them. */
struct receipt {
	uint8_t queue;
	uint8_t flags;
	uint8_t index;
	uint8_t shard; /* its first lane */
	uint32_t epoch;
	uint64_t lsn, ordinal, lease;
	uint32_t mac, redelivered;
	uint8_t hash[crypto_shorthash_BYTES];
};

static_assert(sizeof(struct receipt) == PETAL_RECEIPT_BYTES, "layout");

static inline struct receipt
client_receipt_fields(const struct petal_receipt *opaque)
{
	struct receipt receipt;

	memcpy(&receipt, opaque, sizeof(receipt));
	return receipt;
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/core/receipt.h"

#include "fabric/client/core/private.h"

uint32_t client_receipt_epoch(const struct petal_receipt *receipt)
{
	return client_receipt_fields(receipt).epoch;
}

uint64_t client_receipt_ordinal(const struct petal_receipt *receipt)
{
	return client_receipt_fields(receipt).ordinal;
}

void client_receipt_name(const struct petal_receipt *receipt, uint64_t *ret_lsn,
			 uint32_t *ret_index)
{
	*ret_lsn = client_receipt_fields(receipt).lsn;
	*ret_index = client_receipt_fields(receipt).index;
}

bool client_receipt_is_detached(const struct petal_receipt *receipt)
{
	return (client_receipt_fields(receipt).flags & PETAL_CLIENT_DETACHED) !=
	       0;
}

bool client_receipt_is_of_queue(const struct petal_receipt *receipt)
{
	return (client_receipt_fields(receipt).flags & CLIENT_OWN) != 0;
}

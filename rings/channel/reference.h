/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_REFERENCE_H
#define PETAL_RINGS_CHANNEL_REFERENCE_H

#include <stdint.h>

/* A buffer of a channel's file, as an actor's loan or a forwarded message names it. */
struct channel_loan_ref {
	uint64_t offset; /* in the arena of the seat */
	uint32_t length;
	uint32_t number; /* differs from earlier loans of the entry */
	uint32_t seat;
	uint32_t entry;
};

#endif

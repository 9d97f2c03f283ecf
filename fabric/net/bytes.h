/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_NET_BYTES_H
#define PETAL_FABRIC_NET_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The bytes from @begin to @end are in use. Zeros are an empty buffer. */
struct net_bytes {
	uint8_t *at;
	size_t begin, end, room;
};

static inline size_t bytes_used(const struct net_bytes *bytes)
{
	return bytes->end - bytes->begin;
}

static inline void bytes_drop(struct net_bytes *bytes, size_t length)
{
	bytes->begin += length;
	if (bytes->begin == bytes->end)
		bytes->begin = bytes->end = 0;
}

/* Space for @length more bytes; NULL: there is no memory. */
uint8_t *bytes_reserve(struct net_bytes *bytes, size_t length);
bool bytes_append(struct net_bytes *bytes, const void *from, size_t length);
void bytes_free(struct net_bytes *bytes);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_PARTS_H
#define PETAL_ROUTER_PARTS_H

#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

/* The bytes of a send that a carrier has not copied yet. */
struct router_parts {
	const struct iovec *next, *end;
	size_t at; /* in the next part */
};

/* Copies as many bytes as fit, and returns their number. */
static inline uint32_t router_parts_take(struct router_parts *parts,
					 uint8_t *room, uint32_t room_bytes)
{
	size_t done = 0;

	while (parts->next != parts->end && done < room_bytes) {
		size_t bytes = parts->next->iov_len - parts->at;

		if (bytes > room_bytes - done)
			bytes = room_bytes - done;
		if (bytes > 0)
			memcpy(room + done,
			       (const uint8_t *)parts->next->iov_base +
				       parts->at,
			       bytes);
		done += bytes;
		parts->at += bytes;
		if (parts->at == parts->next->iov_len) {
			parts->next++;
			parts->at = 0;
		}
	}
	return (uint32_t)done;
}

#endif

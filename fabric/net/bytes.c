/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/net/bytes.h"

#include <stdlib.h>
#include <string.h>

#define ROOM_LEAST 512u

uint8_t *bytes_reserve(struct net_bytes *bytes, size_t length)
{
	size_t room;
	uint8_t *at;

	if (bytes->at && bytes->room - bytes->end >= length)
		return bytes->at + bytes->end;
	/* A move frees at least as many bytes as it copies. */
	if (bytes->at && bytes->begin >= bytes_used(bytes)) {
		/* Frames stay aligned, also after a part of one was sent. */
		size_t gone = bytes->begin & ~(size_t)7;

		memmove(bytes->at, bytes->at + gone, bytes->end - gone);
		bytes->begin -= gone;
		bytes->end -= gone;
		if (bytes->room - bytes->end >= length)
			return bytes->at + bytes->end;
	}
	room = bytes->room ? 2 * bytes->room : ROOM_LEAST;
	if (room < bytes->end + length)
		room = bytes->end + length;
	at = realloc(bytes->at, room);
	if (!at)
		return NULL;
	bytes->at = at;
	bytes->room = room;
	return at + bytes->end;
}

bool bytes_append(struct net_bytes *bytes, const void *from, size_t length)
{
	uint8_t *to = bytes_reserve(bytes, length);

	if (!to)
		return false;
	if (length)
		memcpy(to, from, length);
	bytes->end += length;
	return true;
}

void bytes_free(struct net_bytes *bytes)
{
	free(bytes->at);
	*bytes = (struct net_bytes){ 0 };
}

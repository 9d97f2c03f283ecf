/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes of messages, which private.h draws. */
#include <endian.h>
#include <string.h>

#include "topology/overlay/private.h"

/* The number of leading characters that a name or an address may have. */
static size_t printable(const char *text, size_t most)
{
	size_t length = 0;

	while (length < most && text[length] > ' ' && text[length] <= '~')
		length++;
	return length;
}

bool overlay_peer_check(const struct petal_overlay_peer *peer)
{
	return peer != NULL && peer->name[0] != 0 &&
	       peer->name[printable(peer->name, sizeof(peer->name) - 1)] == 0 &&
	       peer->address[printable(peer->address,
				       sizeof(peer->address) - 1)] == 0;
}

uint8_t *overlay_write_number(uint8_t *at, uint64_t number)
{
	number = htole64(number);
	memcpy(at, &number, sizeof(number));
	return at + sizeof(number);
}

static uint8_t *write_text(uint8_t *at, const char *text, size_t size)
{
	uint8_t length = 0;

	for (; length < size - 1 && text[length] != 0; length++)
		at[1 + length] = (uint8_t)text[length];
	at[0] = length;
	return at + 1 + length;
}

static uint8_t *write_peer(uint8_t *at, const struct petal_overlay_peer *peer)
{
	at = overlay_write_number(at, peer->incarnation);
	at = write_text(at, peer->name, sizeof(peer->name));
	return write_text(at, peer->address, sizeof(peer->address));
}

uint8_t *overlay_write_mark(uint8_t *at, const struct overlay_mark *mark)
{
	at = overlay_write_number(at, mark->sequence);
	at = overlay_write_number(at, mark->previous);
	at = overlay_write_number(at, mark->age_ns);
	return write_peer(at, &mark->origin);
}

uint8_t *overlay_write_message(uint8_t *at,
			       const struct petal_overlay_message *message)
{
	*at++ = message->type;
	*at++ = message->flags;
	*at++ = message->hops;
	*at++ = message->count;
	at = overlay_write_number(at, message->number);
	for (uint32_t i = 0; i < message->count; i++) {
		*at++ = message->ages[i];
		at = write_peer(at, &message->peers[i]);
	}
	return at;
}

static bool read_byte(struct overlay_reader *r, uint8_t *ret_byte)
{
	if (r->at == r->end)
		return false;
	*ret_byte = *r->at++;
	return true;
}

static bool read_number(struct overlay_reader *r, uint64_t *ret_number)
{
	if (r->end - r->at < 8)
		return false;
	memcpy(ret_number, r->at, 8);
	*ret_number = le64toh(*ret_number);
	r->at += 8;
	return true;
}

static bool read_text(struct overlay_reader *r, char *ret_text, size_t size)
{
	uint8_t length;

	if (!read_byte(r, &length) || length >= size || length > r->end - r->at)
		return false;
	for (uint8_t i = 0; i < length; i++) {
		if (*r->at <= ' ' || *r->at > '~')
			return false;
		ret_text[i] = (char)*r->at++;
	}
	return true;
}

static bool read_peer(struct overlay_reader *r,
		      struct petal_overlay_peer *ret_peer)
{
	static const struct petal_overlay_peer zeros;

	*ret_peer = zeros;
	return read_number(r, &ret_peer->incarnation) &&
	       read_text(r, ret_peer->name, sizeof(ret_peer->name)) &&
	       read_text(r, ret_peer->address, sizeof(ret_peer->address)) &&
	       ret_peer->name[0] != 0;
}

bool overlay_read_mark(struct overlay_reader *r, struct overlay_mark *ret_mark)
{
	return read_number(r, &ret_mark->sequence) &&
	       read_number(r, &ret_mark->previous) &&
	       read_number(r, &ret_mark->age_ns) &&
	       read_peer(r, &ret_mark->origin) &&
	       ret_mark->previous < ret_mark->sequence &&
	       ret_mark->sequence <= INT64_MAX;
}

bool overlay_read_message(struct overlay_reader r,
			  struct petal_overlay_message *ret_message)
{
	bool is_good = read_byte(&r, &ret_message->type) &&
		       read_byte(&r, &ret_message->flags) &&
		       read_byte(&r, &ret_message->hops) &&
		       read_byte(&r, &ret_message->count) &&
		       read_number(&r, &ret_message->number) &&
		       ret_message->count <= PETAL_OVERLAY_PEERS_MAX;

	for (uint32_t i = 0; is_good && i < ret_message->count; i++)
		is_good = read_byte(&r, &ret_message->ages[i]) &&
			  read_peer(&r, &ret_message->peers[i]);
	return is_good && r.at == r.end;
}

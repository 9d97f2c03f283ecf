/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/router/tunnel.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>

#include <sodium.h>

#include "shm/crc32c.h"
#include "shm/error.h"
#include "shm/invariant.h"

#define HEAD_BYTES sizeof(struct petal_tunnel_head)
#define FRAME_BYTES (HEAD_BYTES + PETAL_TUNNEL_LENGTH_MAX)
/* A buffer with its spare bytes, in whole pages of any size. */
#define BUFFER_BYTES (PETAL_TUNNEL_BYTES + (64u << 10))
#define QUARTER (PETAL_TUNNEL_BYTES / 4)

static_assert(PETAL_TUNNEL_BYTES + FRAME_BYTES <= BUFFER_BYTES,
	      "a frame fits at the end of a lap");

static uint32_t extent_of(uint32_t length)
{
	return (uint32_t)HEAD_BYTES + ((length + 7) & ~UINT32_C(7));
}

static uint64_t offset_of(uint64_t position)
{
	return position % PETAL_TUNNEL_BYTES;
}

/* Returns the position of the frame that follows. */
static uint64_t behind(uint64_t position, uint32_t length)
{
	uint64_t left = PETAL_TUNNEL_BYTES - offset_of(position);

	return position + (extent_of(length) < left ? extent_of(length) : left);
}

static uint32_t crc_of(const struct petal_tunnel_head *head, const void *bytes)
{
	size_t skipped = offsetof(struct petal_tunnel_head, length);
	uint32_t crc = petal_crc32c(0, (const uint8_t *)head + skipped,
				    HEAD_BYTES - skipped);

	return petal_crc32c(crc, bytes, head->length);
}

int petal_tunnel_open(struct petal_tunnel *tunnel, struct petal_wire *wire,
		      uint32_t peer, uint64_t now_ns)
{
	uint8_t *memory = mmap(NULL, 2 * BUFFER_BYTES, PROT_READ | PROT_WRITE,
			       MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	int err;

	if (memory == MAP_FAILED)
		return -ENOMEM;
	*tunnel = (struct petal_tunnel){
		.wire = wire,
		.peer = peer,
		.in = memory,
		.out = memory + BUFFER_BYTES,
		.own.version = PETAL_TUNNEL_VERSION,
		.note_ns = now_ns,
		.heard_ns = now_ns,
	};
	randombytes_buf(&tunnel->own.secret, sizeof(tunnel->own.secret));
	err = petal_wire_register(wire, tunnel->in, BUFFER_BYTES,
				  &tunnel->in_region);
	if (err == 0)
		err = petal_wire_region_key(tunnel->in_region,
					    &tunnel->own.key);
	if (err == 0)
		err = petal_wire_register(wire, tunnel->out, BUFFER_BYTES,
					  &tunnel->out_region);
	if (err < 0)
		petal_tunnel_close(tunnel);
	return err;
}

void petal_tunnel_close(struct petal_tunnel *tunnel)
{
	if (tunnel->wire == NULL)
		return;
	petal_wire_unregister(tunnel->in_region);
	petal_wire_unregister(tunnel->out_region);
	munmap(tunnel->in, 2 * BUFFER_BYTES);
	*tunnel = (struct petal_tunnel){ 0 };
}

static int take_note(struct petal_tunnel *tunnel, const void *bytes,
		     uint32_t length)
{
	struct petal_tunnel_note note = { 0 };

	memcpy(&note, bytes, length < sizeof(note) ? length : sizeof(note));
	if (note.version != PETAL_TUNNEL_VERSION)
		return -PETAL_EVERSION;
	if (length != sizeof(note) || note.key.bytes != BUFFER_BYTES ||
	    note.read < tunnel->theirs.read || note.read > tunnel->pushed)
		return -PETAL_ECORRUPT;
	tunnel->theirs = note;
	return 0;
}

int petal_tunnel_event(struct petal_tunnel *tunnel,
		       const struct petal_wire_event *event, uint64_t now_ns)
{
	if (event->type == PETAL_WIRE_WROTE && event->status == 0)
		tunnel->wrote = event->cookie;
	if (event->type != PETAL_WIRE_MESSAGE)
		return 0;
	tunnel->heard_ns = now_ns;
	return take_note(tunnel, event->bytes, event->length);
}

bool petal_tunnel_is_ready(const struct petal_tunnel *tunnel)
{
	return tunnel->theirs.version != 0;
}

void *petal_tunnel_claim(const struct petal_tunnel *tunnel)
{
	uint64_t free_to = tunnel->theirs.read < tunnel->wrote
				   ? tunnel->theirs.read
				   : tunnel->wrote;
	uint64_t offset = offset_of(tunnel->filled);

	/* One write takes all unsent frames, so they must be of one lap. */
	if (!petal_tunnel_is_ready(tunnel) ||
	    tunnel->filled + FRAME_BYTES > free_to + PETAL_TUNNEL_BYTES ||
	    (offset == 0 && tunnel->unpushed_bytes > 0))
		return NULL;
	return tunnel->out + offset + HEAD_BYTES;
}

void petal_tunnel_publish(struct petal_tunnel *tunnel,
			  struct petal_tunnel_head head)
{
	uint8_t *at = tunnel->out + offset_of(tunnel->filled);

	assert(head.length <= PETAL_TUNNEL_LENGTH_MAX);
	PETAL_INVARIANT("tunnel.overwrites_only_read",
			petal_tunnel_claim(tunnel) != NULL);
	head.mark = tunnel->theirs.secret + tunnel->filled;
	head.crc = crc_of(&head, at + HEAD_BYTES);
	memcpy(at, &head, HEAD_BYTES);
	tunnel->unpushed_bytes += extent_of(head.length);
	tunnel->filled = behind(tunnel->filled, head.length);
}

const void *petal_tunnel_peek(const struct petal_tunnel *tunnel,
			      struct petal_tunnel_head *ret_head)
{
	const uint8_t *at = tunnel->in + offset_of(tunnel->own.read);
	struct petal_tunnel_head head;

	memcpy(&head, at, HEAD_BYTES);
	if (head.mark != tunnel->own.secret + tunnel->own.read ||
	    head.length > PETAL_TUNNEL_LENGTH_MAX ||
	    head.crc != crc_of(&head, at + HEAD_BYTES))
		return NULL;
	*ret_head = head;
	return at + HEAD_BYTES;
}

void petal_tunnel_release(struct petal_tunnel *tunnel, uint32_t length,
			  uint64_t now_ns)
{
	tunnel->own.read = behind(tunnel->own.read, length);
	tunnel->heard_ns = now_ns;
}

/* Asks for a WROTE event once in each quarter, because each event costs a wake-up. */
static int push(struct petal_tunnel *tunnel)
{
	uint64_t offset = offset_of(tunnel->pushed);
	bool asks = tunnel->filled - tunnel->asked >= QUARTER;
	int err = asks ? petal_wire_write(tunnel->wire, tunnel->peer,
					  tunnel->out_region,
					  tunnel->out + offset,
					  tunnel->unpushed_bytes,
					  &tunnel->theirs.key, offset, true, 0,
					  tunnel->filled)
		       : petal_wire_push(tunnel->wire, tunnel->peer,
					 tunnel->out_region,
					 tunnel->out + offset,
					 tunnel->unpushed_bytes,
					 &tunnel->theirs.key, offset);

	if (err < 0)
		return err;
	if (asks)
		tunnel->asked = tunnel->filled;
	tunnel->pushed = tunnel->filled;
	tunnel->unpushed_bytes = 0;
	return 1;
}

static int send_note(struct petal_tunnel *tunnel, uint64_t now_ns)
{
	int err = petal_wire_send(tunnel->wire, tunnel->peer, &tunnel->own,
				  sizeof(tunnel->own));

	if (err < 0)
		return err;
	tunnel->told = tunnel->own.read;
	tunnel->note_ns = now_ns + PETAL_TUNNEL_BEAT_NS;
	return 1;
}

int petal_tunnel_flush(struct petal_tunnel *tunnel, uint64_t now_ns)
{
	int result = 0;

	if (now_ns >= tunnel->heard_ns + PETAL_TUNNEL_SILENCE_NS)
		return -ETIMEDOUT;
	if (now_ns >= tunnel->note_ns ||
	    tunnel->own.read - tunnel->told >= QUARTER)
		result = send_note(tunnel, now_ns);
	return result >= 0 && tunnel->unpushed_bytes > 0 ? push(tunnel)
							 : result;
}

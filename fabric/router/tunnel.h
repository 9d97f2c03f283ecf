/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_TUNNEL_H
#define PETAL_ROUTER_TUNNEL_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/wire/wire.h"

/**
 * DOC: tunnel - carries frames between two routers, by one-sided writes
 *
 * A tunnel uses one connection of a wire. Each side has two circular buffers. The sender builds
 * frames in its buffer "out", and writes them to the same offsets of the peer's buffer "in":
 *
 *    0                                                  PETAL_TUNNEL_BYTES
 *    +------+-------+------+----------+-- ... --+------+---|----+--------+
 *    | head | bytes | head | bytes    |         | head | bytes  | unused |
 *    +------+-------+------+----------+-- ... --+------+---|----+--------+
 *
 * A position counts all bytes since the tunnel began. The last frame of a lap may reach into some
 * spare bytes behind the buffer. The next frame then begins at offset 0.
 *
 * No event reports a frame, and its bytes may arrive in any order. So the receiver looks at the
 * place of the next frame. The frame has arrived when its mark and its checksum are right. The mark
 * is the frame's position plus a random number of the receiver. So neither an earlier lap nor the
 * bytes of a program can look like the next frame.
 *
 * Each side also sends notes, which are messages of the wire. A note has the key of "in", the
 * random number, and the position up to which the side has read. A side sends a note first of all,
 * after each quarter of the buffer, and once a second as a heartbeat. The frames are no messages,
 * because the wire sends messages over TCP if the provider has only datagrams.
 *
 * Always true: frames arrive once and in order, until the connection ends. The sender overwrites no
 * byte that the peer has not read, or that the provider may still read.
 *
 * Threads: the wire's.
 */

#define PETAL_TUNNEL_VERSION 1u
#define PETAL_TUNNEL_BYTES (UINT64_C(1) << 20)
/* The most bytes of a frame, without its head. */
#define PETAL_TUNNEL_LENGTH_MAX (32u << 10)
#define PETAL_TUNNEL_BEAT_NS UINT64_C(1000000000)
/* A peer is lost after this silence, as on a program's TCP connection. */
#define PETAL_TUNNEL_SILENCE_NS UINT64_C(5000000000)

struct petal_tunnel_head {
	uint32_t crc; /* of all that follows, with the bytes */
	uint32_t length;
	uint64_t mark;
	uint32_t kind; /* the tunnel's user gives it a meaning */
	uint32_t reserved[3];
};

struct petal_tunnel_note {
	uint64_t version;
	struct petal_wire_key key;
	uint64_t secret;
	uint64_t read;
};

static_assert(sizeof(struct petal_tunnel_head) == 32, "layout");
static_assert(sizeof(struct petal_tunnel_note) == 48, "layout");

struct petal_tunnel {
	struct petal_wire *wire; /* NULL: the tunnel is closed */
	uint32_t peer;
	uint8_t *in, *out;
	struct petal_wire_region *in_region, *out_region;
	struct petal_tunnel_note own;    /* the next note of this side */
	struct petal_tunnel_note theirs; /* the last one; all 0: none came */
	uint64_t told;                   /* "read" of the last note sent */
	uint64_t note_ns;                /* when the next note is due */
	uint64_t heard_ns;               /* the last note or frame came */
	uint64_t filled;                 /* the position of the next frame */
	uint64_t pushed; /* the wire has got all frames before this position */
	uint32_t unpushed_bytes;
	uint64_t asked; /* a WROTE event is due for this position */
	uint64_t wrote; /* the provider reads nothing before this position */
};

/**
 * petal_tunnel_open() - begin to use a connection, after its UP
 *
 * Return: 0; -ENOMEM; or an error of petal_wire_register().
 */
int petal_tunnel_open(struct petal_tunnel *tunnel, struct petal_wire *wire,
		      uint32_t peer, uint64_t now_ns);

/** petal_tunnel_close() - free the memory, after the connection's DOWN */
void petal_tunnel_close(struct petal_tunnel *tunnel);

/**
 * petal_tunnel_event() - handle a MESSAGE or a WROTE of the connection
 *
 * Return: 0; -PETAL_EVERSION; or -PETAL_ECORRUPT. After an error the caller drops the connection.
 */
int petal_tunnel_event(struct petal_tunnel *tunnel,
		       const struct petal_wire_event *event, uint64_t now_ns);

/** petal_tunnel_is_ready() - whether the peer's first note has come */
bool petal_tunnel_is_ready(const struct petal_tunnel *tunnel);

/**
 * petal_tunnel_claim() - get the place for the bytes of the next frame
 *
 * Return: room for PETAL_TUNNEL_LENGTH_MAX bytes; NULL: the tunnel is full, or is not ready.
 */
void *petal_tunnel_claim(const struct petal_tunnel *tunnel);

/**
 * petal_tunnel_publish() - complete the claimed frame; petal_tunnel_flush() sends it
 * @head: has the length and the kind
 */
void petal_tunnel_publish(struct petal_tunnel *tunnel,
			  struct petal_tunnel_head head);

/**
 * petal_tunnel_peek() - get the next frame, if all of it has arrived
 *
 * Return: the frame's bytes, which are valid until petal_tunnel_release(); or NULL.
 */
const void *petal_tunnel_peek(const struct petal_tunnel *tunnel,
			      struct petal_tunnel_head *ret_head);

/**
 * petal_tunnel_release() - free the frame of petal_tunnel_peek()
 * @length: that of the frame's head
 */
void petal_tunnel_release(struct petal_tunnel *tunnel, uint32_t length,
			  uint64_t now_ns);

/**
 * petal_tunnel_flush() - give the published frames to the wire, and a note if one is due
 *
 * Return: 0: nothing was due; 1: something was sent; -EAGAIN: the wire has no room, so call again;
 * -ETIMEDOUT: the peer is silent; or another error of the wire.
 */
int petal_tunnel_flush(struct petal_tunnel *tunnel, uint64_t now_ns);

#endif

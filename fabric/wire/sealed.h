/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_SEALED_H
#define PETAL_FABRIC_WIRE_SEALED_H

#include "fabric/net/psk.h"
#include "fabric/wire/frames.h"

/**
 * DOC: sealed - the encrypted traffic of one connection
 *
 * After a TLS 1.3 handshake, each write and message travels in a sealed record. The receiver opens
 * the record in private memory, and only then places its bytes.
 *
 *    +------------------------+------------+-----+----------------+
 *    | length, number, kind   | ciphertext | tag | the head again |
 *    +------------------------+------------+-----+----------------+
 *      head, 8 bytes                         16    8
 *
 *    FRAME   a frame of frames.h. Messages are entries with a special offset
 *    BULK    a key, an offset, and a part of a write for which the frames have no credit
 *    OFFER   the address of the sender's inbox
 *
 * The cipher is that of the TLS session. Each direction takes its key from the session's exporter
 * (RFC 8446, 7.5), and a new one after each 2^20 records. The nonce counts the records, and the
 * head is authenticated. So a changed, repeated or reordered record ends the connection.
 *
 * Records take two ways, and their numbers give the order. The stream of the TLS handshake works
 * over any provider, and needs no credit. After an OFFER, a frame goes by one write into the peer's
 * inbox, which saves system calls over tcp. Its offset there is twice that in frames.h, to leave
 * room for the 32 added bytes.
 *
 * Always true: all writes and messages of a connection take effect in the order of their calls.
 *
 * Rejected: TLS records for frames, because GnuTLS copies each twice more and allocates for it.
 *
 * The functions do no I/O.
 */

#define WIRE_SEALED_EXTRA_BYTES 32u
#define WIRE_SEALED_RECORD_MAX (WIRE_FRAMES_FRAME_MAX + WIRE_SEALED_EXTRA_BYTES)
#define WIRE_SEALED_BOX_BYTES \
	(2 * WIRE_FRAMES_LAP_BYTES + WIRE_FRAMES_FRAME_MAX)
/* Pushes and puts that may wait for room, beside the writes and messages that wire.h allows. */
#define WIRE_SEALED_PUSHES_MAX 96u
/* A put to this offset is a message. */
#define WIRE_SEALED_MESSAGE UINT64_MAX

struct wire_sealed_offer {
	uint64_t key;
	uint64_t base;
};

/* One direction. */
struct wire_sealed_way {
	gnutls_aead_cipher_hd_t cipher;
	uint64_t period; /* of the cipher's key */
	uint64_t number; /* of the next record */
	bool is_callers;
};

/*
 * One end of a connection. Its owner moves psk->stream.out to the peer's psk->stream.in. The port
 * posts records to the peer's @inbox, and finds the targets of writes.
 */
struct wire_sealed {
	struct wire_frames_port port;
	struct tls_psk *psk;
	bool is_up; /* the handshake is complete */
	int status; /* the error after which nothing is taken; or 0 */
	struct wire_sealed_way sending, taking;
	bool has_offer;
	struct wire_sealed_offer theirs;

	struct net_bytes waiting; /* writes, each followed by any copied bytes */
	unsigned waiting_writes, waiting_pushes, waiting_messages;

	/* Each has a length of 8 bytes, and padding. Those before @messages_at are reported. */
	uint32_t messages_at, messages_end;
	uint8_t messages[2 * WIRE_FRAMES_FRAME_MAX];

	struct wire_frames frames;
	uint8_t bulk[WIRE_FRAMES_FRAME_MAX];
	uint8_t outbox[WIRE_SEALED_BOX_BYTES];
	uint8_t inbox[WIRE_SEALED_BOX_BYTES];
};

/** wire_sealed_open() - returns NULL if GnuTLS or memory is missing */
struct wire_sealed *wire_sealed_open(const struct wire_frames_port *port,
				     bool is_caller,
				     const uint8_t key[TLS_PSK_KEY_BYTES]);

/** wire_sealed_close() - @sealed may be NULL */
void wire_sealed_close(struct wire_sealed *sealed);

/** wire_sealed_offer() - let the peer write to the inbox. Return: 0, or -ENOMEM */
int wire_sealed_offer(struct wire_sealed *sealed,
		      const struct wire_sealed_offer *offer);

/**
 * wire_sealed_add() - accept a write or a message, after the handshake
 *
 * The call copies puts and messages. It may read other sources until the connection ends, or a
 * WROTE of this or a later write is reported.
 *
 * Return: 0; -EAGAIN if too many wait; or an error that ends the connection.
 */
int wire_sealed_add(struct wire_sealed *sealed,
		    const struct wire_frames_write *write);

/** wire_sealed_flush() - seal all that has room. Return: 0, or an error that ends the connection */
int wire_sealed_flush(struct wire_sealed *sealed);

/**
 * wire_sealed_take() - continue the handshake, and open all complete records
 *
 * Return: 0; -PETAL_EAUTH if the handshake fails, or a record is not the peer's next one; or an
 * error of wire_frames_take(). Later calls take nothing, and return the same error.
 */
int wire_sealed_take(struct wire_sealed *sealed);

/** wire_sealed_has_event() - whether wire_sealed_event() has an event */
bool wire_sealed_has_event(const struct wire_sealed *sealed, bool is_ended);

/** wire_sealed_event() - wire_frames_event(), and also messages */
bool wire_sealed_event(struct wire_sealed *sealed, bool is_ended,
		       struct petal_wire_event *ret_event);

/** wire_sealed_release() - reuse the memory of reported messages */
void wire_sealed_release(struct wire_sealed *sealed);

#endif

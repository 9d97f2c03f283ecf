/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_REMOTE_CONNECTION_H
#define PETAL_FABRIC_CLIENT_REMOTE_CONNECTION_H

#include "fabric/client/remote/frame.h"
#include "fabric/net/tls.h"

/**
 * DOC: connection - one connection of the native protocol, at either end
 *
 *    socket --> [TLS] --> in --> line_next()
 *    line_frame() --> out --> [TLS --> wire] --> socket
 *
 * GnuTLS works only on memory, so one system call moves many frames. An empty buffer is freed, so
 * a connection that waits costs little. A long frame gets its room early, and without TLS the
 * socket fills that directly. No function blocks.
 */

/* A frame of this length is not worth a copy. */
#define LINE_LONG_BYTES 65536u

/* A line begins as zeros, with its socket. It must not move. */
struct line {
	int fd;
	int err; /* the first error, after which the line is useless */
	const char *tls_error; /* explains -EPROTO */
	bool is_shaking;       /* the handshake of TLS has not ended */
	struct net_bytes in, out;
	size_t missing; /* bytes of the frame that line_next() has found incomplete */
	struct tls_stream wire; /* its "in" has bytes only during line_read() */
	uint64_t received;      /* bytes from the socket */
	struct frame_preamble mine, theirs;
	/* Only at a front: */
	bool is_direct;    /* both ends have the same line_ends() */
	bool has_probes;   /* a keepalive probe of the peer has come in time */
	uint32_t segments; /* received by the kernel */
	uint64_t segment_ns,
		checked_ns; /* when that count had risen, and was last read */
};

/* Closes the socket, and frees the buffers. The caller ends the session. */
void line_fini(struct line *line);

/* Sends this end's preamble, and lets the kernel notice a peer that has vanished. */
int line_greet(struct line *line, uint32_t flags);
/*
 * Returns for how long the peer's kernel has acknowledged nothing, although it was asked to; or 0.
 * Keepalive ends an idle connection at LINE_DEAD_S, but not one with unacknowledged data.
 * TCP_USER_TIMEOUT would, but it also ends the connection of a program that is too busy to read.
 *
 * Before Linux 6.15, the probes of a closed window become too rare for this. The peer's own
 * keepalive probes then show that it lives, if they are known to arrive. Call this once a second.
 */
#define LINE_DEAD_S 8
uint64_t line_silence_ns(struct line *line, uint64_t now_ns);
/* For a front, after line_greet(): asks an idle peer so often that its silence shows within 3 s. */
void line_watch_peer(const struct line *line);
/* A hash of the two addresses, which differs between the ends behind a proxy or NAT; 0: no TCP. */
uint32_t line_ends(const struct line *line);
/*
 * Lets the connection end with a reset, also if this process is killed. A front takes the orderly
 * end of a direct connection for the end of the worker. After any other end without a frame LEAVE,
 * the leases of keyed messages wait for their holder.
 */
void line_end_by_reset(const struct line *line);
/* Reads the other end's preamble. Return: 0; 1: it is not complete; -EPIPE; or another error. */
int line_read_preamble(struct line *line);
/* Begins TLS. line_read() goes on with its handshake. */
void line_secure(struct line *line, const struct tls *tls,
		 gnutls_session_t session);

/*
 * Makes a proof that this end has the key's secret: HMAC-SHA-256 of the prover's role, both
 * preambles, the exporter of the TLS session, and the hello's ring and id. So a proof is useless on
 * each other connection.
 */
void line_prove(const struct line *line, bool is_front, bool for_front,
		const struct frame_hello *hello, const char *secret,
		uint8_t ret_proof[FRAME_PROOF_BYTES]);

/* Reads once. Return: 0, also if nothing has come; -EPIPE at the end; -EPROTO; or another error. */
int line_read(struct line *line);
/* As frame_next(). The frame is valid until the next line_next() or line_read(). */
int line_next(struct line *line, uint32_t most, struct frame *ret_frame);
/*
 * Keeps that frame valid without a copy. Returns its buffer, which has @ret_bytes and which the
 * caller frees; or NULL without memory.
 */
void *line_keep(struct line *line, size_t *ret_bytes);

/*
 * Appends a frame, whose body the caller must fill. Returns NULL, and sets err, without memory.
 * @type: an enum frame_type for slot 0, or the result of frame_in()
 */
void *line_frame(struct line *line, uint32_t type, size_t length);
/*
 * Fills a gap of the last frame, which must be complete before the gap. Long bytes are sent from
 * where they are, as far as the socket takes them. The frame's end waits for line_write().
 */
void line_fill(struct line *line, const struct frame_gap *gap);
/* Appends a frame with a note. A long text is cut. */
void line_note(struct line *line, uint32_t type, int status, uint32_t value,
	       const char *text);
/* Sends as much as the socket takes. Return: 0; 1: bytes are left; or an error. */
int line_write(struct line *line);

static inline size_t line_backlog(const struct line *line)
{
	return bytes_used(&line->out) + bytes_used(&line->wire.out);
}

#endif

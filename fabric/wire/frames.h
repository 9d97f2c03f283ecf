/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_FRAMES_H
#define PETAL_FABRIC_WIRE_FRAMES_H

#include "fabric/wire/wire.h"

/**
 * DOC: frames - many short writes to one peer in a single send
 *
 * Over TCP, each write is a system call and a packet. So the sender copies short writes into a
 * frame in its outbox, and writes the whole frame to the same offset of the peer's inbox. The peer
 * checks the frame, and copies each entry to its region. Both boxes are circular buffers.
 *
 *    +------------------------------+---------------------------------------+-- --+------+
 *    | bytes  flags  credit  mark   | key  offset  data  length  flags  ... | ... | mark |
 *    +------------------------------+---------------------------------------+-- --+------+
 *      head, 24 bytes                 an entry: 32 bytes, then its payload          8 bytes
 *
 * The bytes of a frame land in order, and the receiver clears a frame when it has taken it. So the
 * first mark shows that the head is complete, and the second one that the frame is. A frame that
 * begins in one lap may run past the lap's end, and the next one then begins at offset 0.
 *
 * The credit is the position up to which the sender has taken the peer's frames. It frees the
 * peer's outbox, and ends the peer's reported writes. A frame may ask for credit, and the receiver
 * then answers with an empty frame unless it has entries of its own.
 *
 * Always true:
 *
 * - An entry lands only in a region that is open when the receiver takes the frame.
 * - Writes to the same bytes land in the order of their calls. A direct write can overtake frames
 *   that wait in the inbox, so it is refused while an entry without credit has the same target.
 * - Two full outboxes cannot block each other. Only an answer may use the last bytes of an outbox,
 *   and its credit makes room for an answer of the other side.
 *
 * The caller must flush before it sends a message, and take before it reports a message or a
 * notification. Then neither overtakes a write.
 *
 * Rejected: frames as messages, because each completion costs both sides several system calls.
 *
 * The functions do no I/O, so the simulator runs them, too.
 */

/* A longer write is not worth two copies. */
#define WIRE_FRAMES_ENTRY_MAX (UINT32_C(32) << 10)
#define WIRE_FRAMES_FRAME_MAX (UINT32_C(64) << 10)
#define WIRE_FRAMES_LAP_BYTES (UINT32_C(256) << 10)
#define WIRE_FRAMES_BOX_BYTES (WIRE_FRAMES_LAP_BYTES + WIRE_FRAMES_FRAME_MAX)
/* The most reported writes in frames without credit. */
#define WIRE_FRAMES_REPORTS_MAX 256u

/* The result of wire_frames_add() for a write that the caller has to post itself. */
#define WIRE_FRAMES_DIRECT 1

struct wire_frames_port {
	void *self;
	/* Writes a frame to the peer's inbox. Return: 0; -EAGAIN; or another error. */
	int (*post)(void *self, const void *frame, uint32_t bytes,
		    uint32_t offset);
	/* Return: the target of an entry; NULL: no open region has these bytes. */
	void *(*find)(void *self, uint64_t key, uint64_t offset,
		      uint32_t length);
};

enum wire_frames_kind {
	WIRE_FRAMES_PUT,
	WIRE_FRAMES_PUSH,
	WIRE_FRAMES_WRITE,  /* the sender gets WROTE */
	WIRE_FRAMES_NOTIFY, /* and the receiver gets LANDED */
};

struct wire_frames_write {
	enum wire_frames_kind kind;
	const void *bytes;
	uint64_t length;
	uint64_t key;
	uint64_t offset;
	uint64_t data;
	uint64_t cookie;
};

/* One end of a connection. The caller fills it with zeros, and sets @port. */
struct wire_frames {
	struct wire_frames_port port;

	uint64_t open_pos;   /* start of the frame that is being filled */
	uint32_t open_bytes; /* its entries */
	bool open_asks;
	uint64_t asked_pos; /* end of the last frame that has asked for credit */
	uint64_t freed_pos; /* the peer's credit */
	uint32_t reports_begun, reports_ended;
	struct {
		uint64_t cookie;
		uint64_t pos; /* start of its frame */
	} reports[WIRE_FRAMES_REPORTS_MAX];

	uint64_t taken_pos; /* start of the peer's next frame */
	uint64_t credit_pos; /* taken_pos when no notification was left to report */
	bool owes_credit;
	int status; /* the error after which no frame is taken; or 0 */
	uint32_t notes_begun, notes_ended;
	uint64_t notes[WIRE_FRAMES_REPORTS_MAX];

	uint8_t outbox[WIRE_FRAMES_BOX_BYTES];
	uint8_t inbox[WIRE_FRAMES_BOX_BYTES];
};

/**
 * wire_frames_add() - copy a write into the open frame
 *
 * Return: 0; WIRE_FRAMES_DIRECT if the write is too long or finds no room, and all earlier frames
 * are posted; -EAGAIN until more credit has come; or an error of the port.
 */
int wire_frames_add(struct wire_frames *frames,
		    const struct wire_frames_write *write);

/** wire_frames_make_way() - wire_frames_add() for a write that must not go into a frame */
int wire_frames_make_way(struct wire_frames *frames,
			 const struct wire_frames_write *write);

/** wire_frames_is_due() - whether wire_frames_flush() has a frame to post */
bool wire_frames_is_due(const struct wire_frames *frames);

/**
 * wire_frames_flush() - post the open frame, or an answer to the peer
 *
 * Return: 0, or an error of the port. After -EAGAIN, the frame is still open.
 */
int wire_frames_flush(struct wire_frames *frames);

/**
 * wire_frames_take() - place the entries of all complete frames in the inbox
 *
 * Return: 0; -EPROTO if a frame is malformed; -EACCES if an entry has no open region. The caller
 * must then end the connection. Later calls place nothing, and return the same error.
 */
int wire_frames_take(struct wire_frames *frames);

/** wire_frames_has_event() - whether wire_frames_event() has an event on a live connection */
bool wire_frames_has_event(const struct wire_frames *frames);

/**
 * wire_frames_event() - get the next LANDED or WROTE, with 0 as its peer
 * @is_ended: the connection has ended, so writes without credit get -ECANCELED
 *
 * Return: whether there was one.
 */
bool wire_frames_event(struct wire_frames *frames, bool is_ended,
		       struct petal_wire_event *ret_event);

#endif

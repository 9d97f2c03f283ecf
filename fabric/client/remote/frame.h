/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_REMOTE_FRAME_H
#define PETAL_FABRIC_CLIENT_REMOTE_FRAME_H

#include <assert.h>
#include <errno.h>

#include "fabric/client/core/private.h"
#include "fabric/config/host.h"

/**
 * DOC: frame - the native protocol between a client and a front
 *
 *    client                                       front
 *      preamble ------------------------------->
 *      <----------------------------------------  preamble
 *      <============== TLS 1.3, or nothing on loopback ==============>
 *      HELLO: key's id, proof ----------------->
 *      <----------------------------------------  WELCOME: proof, and FRONTS; or BYE
 *    for each ring, in a slot of its own:
 *      OPEN: ring; REACH ---------------------->
 *      <----------------------------------------  RING, and again after each change
 *      CALL, CALL, CANCEL, PING, ... ---------->
 *      <----------------------------------------  ANSWER for each CALL, in any order; STATE
 *      LEAVE or BYE --------------------------->
 *      <----------------------------------------  BYE, which may also come unasked
 *
 *    byte 0   4      6      8
 *    +--------+------+------+----------------------+---------------------+
 *    | length | type | slot | the struct of a type | lists, texts, bytes |
 *    +--------+------+------+----------------------+---------------------+
 *                           |<----------------- length ----------------->|
 *
 * Rights, tags, windows and leases belong to a slot, so a full ring blocks no other. A new slot's
 * number is at most one above all earlier ones, and is free again with the front's BYE. The front
 * ignores frames for a free number. Slot 0 is the connection itself, so its BYE ends all slots.
 *
 * Unless both ends set FRAME_SLOTS, the HELLO names a ring, and opens slot 0 for it.
 *
 * Each part is padded with zeros to a multiple of 8 bytes. A text ends with a NUL. Integers are
 * little-endian. Times are durations, because the clocks of two hosts differ.
 *
 * The functions of this header are pure, and accept any bytes at an address that is a multiple of
 * 8. Their results point into these bytes.
 */

#define FRAME_MAGIC "PRq"
#define FRAME_VERSION 1u
#define FRAME_PROOF_BYTES 32u
/* The greatest lengths: of a note's text, of a request to petald, and of frames. */
#define FRAME_NOTE_MAX 512u
#define FRAME_REQUEST_MAX 65536u
#define FRAME_HELLO_MAX 2048u /* until WELCOME */
#define FRAME_CALL_MAX (17u << 20)
#define FRAME_ANSWER_MAX (64u << 20)

/* Flags of a preamble. The front repeats FRAME_TLS if it agrees, and sets it if it insists. */
#define FRAME_TLS 1u
#define FRAME_CERTIFIED 2u /* the front has the operator's certificate */
#define FRAME_SLOTS 0x20u  /* since 0.6.0 */
/*
 * Each front and each client sets these bits, and refuses a peer that lacks them. They do not tell
 * a front of 0.4.0 from a later one, so a client also checks the length of RING.
 */
#define FRAME_FRONT_BITS 0x04u
#define FRAME_CLIENT_BITS 0x1cu

/* A front's preamble has its node's poll_us in the upper half of the flags. */
static inline uint16_t frame_poll_us(uint32_t flags)
{
	uint16_t us = (uint16_t)(flags >> 16);

	return us <= PETAL_CONFIG_POLL_US_MAX || us == PETAL_CONFIG_POLL_AUTO ||
			       us == PETAL_CONFIG_POLL_ALWAYS
		       ? us
		       : 0;
}

/* The highest number of a slot. */
#define FRAME_SLOTS_MAX 4096u

/* A client repeats a take with this result, also after its deadline. */
#define FRAME_TAKE_AGAIN (-ERESTART)

/* The same in all versions, so that each side can say that the versions differ. */
struct frame_preamble {
	char magic[3];
	uint8_t version;
	uint32_t flags;
	uint8_t nonce[32];
};

enum frame_type {
	/* Sent by the client: */
	FRAME_HELLO = 1, /* frame_hello */
	FRAME_REACH,     /* nothing; asks for RING */
	/* frame_call; then frame_name for a forward, receipts, and outputs or a request. */
	FRAME_CALL,
	FRAME_CANCEL, /* frame_note: "value" is a tag */
	FRAME_PING,   /* nothing; asks for STATE */
	/* Sent by the front: */
	FRAME_WELCOME, /* the front's proof */
	FRAME_BYE, /* frame_note: why the slot ends. From a client: see FRAME_LEAVE */
	FRAME_RING,    /* frame_ring */
	FRAME_NO_RING, /* frame_note: why the front has not reached the ring */
	FRAME_ANSWER,  /* frame_answer, a text, messages */
	/* frame_note: petal_client_waits(). "value": ms between pings of a client that waits. */
	FRAME_STATE,
	FRAME_FRONTS, /* frame_note: "HOST:PORT,..." of other fronts */
	/* Sent by the client: */
	FRAME_ENDS, /* frame_note: "value" is line_ends() */
	/*
	 * The program works on no message of this slot any more, whereas it may after a BYE. A
	 * client that closes with leases adds 1 to PETAL_CLIENT_RECEIPTS_MAX of their receipts.
	 */
	FRAME_LEAVE,
	/* Sent by the front: the map of shards.h in 8 bytes, before any answer that needs them. */
	FRAME_MAP,
	FRAME_OPEN, /* sent by the client: frame_open */
};

struct frame_head {
	uint32_t length;
	uint32_t type; /* of frame_in() */
};

static inline uint32_t frame_in(uint32_t slot, enum frame_type type)
{
	return slot << 16 | type;
}

struct frame_open {
	char ring[32]; /* "": the slot can only ask */
};

struct frame_hello {
	uint8_t proof[FRAME_PROOF_BYTES]; /* see line_prove() */
	char ring[32];
	char key_id[256];
};

/* A text follows. */
struct frame_note {
	int32_t status;
	uint32_t value;
};

/* A client of 0.5.0 relies on the names of its forwards only if it sees these bits. */
#define FRAME_DEDUP UINT32_C(0xc0000000)

struct frame_ring {
	uint64_t id;
	uint32_t length_max, queue_count;
	uint32_t dedup; /* FRAME_DEDUP */
	uint32_t epoch;
	uint64_t lease_ns[PETAL_LOG_QUEUES_MAX];
	char names[PETAL_LOG_QUEUES_MAX][PETAL_QUEUE_NAME_BYTES];
	/* The front to which this one passes calls; "": none. */
	char primary[PETAL_HOST_ADDRESS_BYTES];
	uint64_t since_lsn[PETAL_LOG_QUEUES_MAX];
};

/* The length of RING from a front before 0.5.0. */
#define FRAME_OLD_RING_BYTES offsetof(struct frame_ring, since_lsn)

/* The other fields are those of struct petal_client_call. */
struct frame_call {
	/* Unique among the slot's calls under way, and at most one above all earlier tags. */
	uint32_t tag;
	uint8_t verb, flags, level, until;
	uint64_t wait_ns; /* until the deadline; PETAL_CLOCK_NEVER: none */
	uint64_t for_ns, lsn;
	uint32_t index, queue, most;
	int32_t reason;
	uint32_t receipt_count, output_count;
};

/*
 * The name of a forward, which is the same on each connection and through each front. A ring
 * executes a name once, and gives its result to all that ask. A name below the client's floor gets
 * -EALREADY. An origin of zeros stands for no name.
 */
struct __attribute__((may_alias)) frame_name {
	uint64_t origin[2]; /* the client's random number */
	uint64_t number;
	uint64_t floor; /* the client has the answers to all lower numbers */
};

static inline struct frame_name *frame_name_of(struct petal_client_call *call)
{
	return (struct frame_name *)(void *)client_state(call)->name;
}

static inline bool frame_is_named(const struct frame_name *name)
{
	return (name->origin[0] | name->origin[1]) != 0;
}

/* Flags of an output or a message. A trace follows its struct, and then its bytes. */
#define FRAME_HAS_TRACE 1u
#define FRAME_OUTLIVES 2u
#define FRAME_HAS_SPAN 4u
/* A message's bytes are followed by the length of its state, in 8 bytes, and by the state. */
#define FRAME_HAS_STATE 8u
/* A message is from a history, and its left_ns is its time. */
#define FRAME_HAS_TIME 16u

struct frame_output {
	uint32_t length;
	uint16_t queue, flags;
	uint64_t after_ns, expires_ns, key, id;
};

struct frame_answer {
	uint32_t tag;
	int32_t result;
	uint64_t lsn;
	uint32_t index;
	uint16_t message_count, reserved;
	/* With padding; 0: no text. The text is the call's "why" or its "answer". */
	uint64_t text_bytes;
};

struct frame_message {
	struct petal_receipt receipt;
	uint64_t lsn, key;
	uint64_t left_ns; /* until it expires; 0: never */
	uint32_t length, redelivered, index;
	uint16_t queue, flags;
	struct petal_ends ends;
	char name[48];
};

static_assert(sizeof(struct frame_preamble) == 40, "layout");
static_assert(sizeof(struct frame_hello) == 320, "layout");
static_assert(sizeof(struct frame_ring) == 1240, "layout");
static_assert(sizeof(struct frame_call) == 56, "layout");
static_assert(sizeof(struct frame_output) == 40, "layout");
static_assert(sizeof(struct frame_answer) == 32, "layout");
static_assert(sizeof(struct frame_message) == 160, "layout");

/*
 * Each kind of call has a window in a slot. So the front's memory is bounded, and puts that
 * wait for room do not hold up the acknowledgements that make room. A client may send a call while
 * the costs of its kind's calls under way are below the window.
 */
enum frame_kind {
	FRAME_PUTS,   /* forwards without receipts */
	FRAME_PASSES, /* forwards with receipts and outputs, and parcels */
	FRAME_ACKS,   /* other calls with receipts */
	FRAME_WAITS,  /* take, read, get, scan, await, drain and outcome */
	FRAME_ASKS,   /* look and ask */
	FRAME_KINDS,
};

enum frame_kind frame_kind(const struct petal_client_call *call);

static inline uint32_t frame_window(enum frame_kind kind)
{
	return kind == FRAME_WAITS ? 32u << 20 : 4u << 20;
}

/* @length: that of the call's frame. */
static inline uint32_t frame_cost(enum frame_kind kind, uint32_t length)
{
	return length + (kind == FRAME_ASKS ? 65536u : 512u);
}

/* More calls than all windows hold. */
#define FRAME_TAGS 131072u

struct frame {
	uint32_t type, length;
	const void *body;
	uint32_t slot;
};

/*
 * Finds the first frame. It takes sizeof(struct frame_head) + length bytes.
 * Return: 0; 1: it is not complete; -EMSGSIZE: its length is above @most; or -EBADMSG.
 */
int frame_next(const void *bytes, size_t length, uint32_t most,
	       struct frame *ret_frame);

/* These four return NULL if the frame is malformed. */
const struct frame_open *frame_open_read(const struct frame *frame);
const struct frame_hello *frame_hello_read(const struct frame *frame);
const struct frame_note *frame_note_read(const struct frame *frame,
					 const char **ret_text);
/* Returns the field "primary". */
const char *frame_ring_read(const struct frame *frame,
			    struct client_ring *ret_ring);

void frame_ring_write(void *to, const struct client_ring *ring,
		      const char *primary);

/* The room that frame_call_read() needs for outputs; at most PETAL_CLIENT_OUTPUTS_MAX. */
unsigned frame_call_outputs(const struct frame *frame);

/*
 * Sets the fields of @call that come from a client, with its name, and without its deadline.
 * Returns NULL if the frame is malformed.
 */
const struct frame_call *frame_call_read(const struct frame *frame,
					 struct petal_client_call *call,
					 struct petal_output *outputs);

/* The length of a call's frame, which may be above FRAME_CALL_MAX. */
uint64_t frame_call_length(const struct petal_client_call *call);

/* Writes all but the outputs, and returns their place. @name is used for a forward. */
void *frame_call_write(void *to, const struct petal_client_call *call,
		       uint32_t tag, uint64_t wait_ns,
		       const struct frame_name *name);

/* A message's bytes, and their place in a frame. */
struct frame_gap {
	uint8_t *to;
	const void *bytes;
	size_t length;
};

/* Returns the place behind the output. With @ret_gap, it leaves the bytes to line_fill(). */
void *frame_output_write(void *to, const struct petal_output *output,
			 struct frame_gap *ret_gap);

/*
 * @messages has room for PETAL_CLIENT_TAKE_MAX. *@ret_text is NULL if there is no text.
 * Returns NULL if the frame is malformed.
 */
const struct frame_answer *
frame_answer_read(const struct frame *frame, uint64_t now_ns,
		  struct petal_client_message *messages, const char **ret_text);

/* These four give the length of a part with its padding, or write it and return its end. */
size_t frame_text_length(const char *text);
void *frame_text_write(void *to, const char *text);
size_t frame_message_length(const struct petal_client_message *message);
void *frame_message_write(void *to, const struct petal_client_message *message,
			  uint64_t now_ns, struct frame_gap *ret_gap);

#endif

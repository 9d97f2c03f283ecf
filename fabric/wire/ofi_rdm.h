/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_OFI_RDM_H
#define PETAL_FABRIC_WIRE_OFI_RDM_H

#include "fabric/wire/ofi.h"
#include "shm/atomic.h"

/**
 * DOC: wire_ofi_rdm - links over reliable datagrams (FI_EP_RDM)
 *
 * Some providers, such as efa, have no connections (FI_EP_MSG). Their endpoints
 * accept writes from any other endpoint, and report no disconnect. So the wire
 * makes the connections itself. Each link has two parts:
 *
 *    control socket   a TCP connection to the address at which the peer
 *                     listens. It carries the token, the answer, messages and
 *                     notifications. If it ends, the link ends
 *    endpoint         an FI_EP_RDM endpoint for this link only. It carries the
 *                     one-sided writes
 *
 *    calling node                                  called node
 *      | token, name of its endpoint    -------->  | checks the token
 *      | <--------  answer, name of its endpoint   |
 *      | writes a word by its endpoint  -------->  |
 *      | READY                          -------->  |
 *      | <--------  writes a word by its endpoint  |
 *      | <--------  READY                          | UP
 *      | UP
 *
 * The two words prove that the endpoints can reach each other in both
 * directions. A provider may also need them to begin a connection of its own.
 *
 * Each link has its own endpoint, for three reasons. Closing the endpoint is the
 * only way to make sure that the provider no longer reads the sources of writes
 * to a dead peer. After a link has ended, the peer cannot write by it any more.
 * And an earlier incarnation of a peer does not know the new endpoint's name.
 *
 * Closing an endpoint may take long. opx spins for a second, and efa until its
 * writes to a dead host have failed. So a calling node opens the endpoint only
 * when the control socket is connected, and a refused call closes none. After
 * petal_wire_end_aside(), a thread closes each endpoint. The link keeps its
 * queue and its memory until that thread has ended.
 *
 * Order: providers may complete writes in any order (efa). So the wire asks for a
 * completion of each write, and counts a write as ended only when all earlier
 * ones are complete. Each message waits until the writes before it have ended.
 * The control socket keeps the order of the messages. A put is refused while an
 * earlier one to the same bytes is in flight, because the older one might land last.
 *
 * ofi_rdm.c opens and closes the endpoint. ofi_rdm_io.c writes, sends and
 * receives. ofi_door.c accepts and makes calls.
 *
 * Price: an endpoint's memory for each other node, which matters for dozens of nodes.
 */

/* How many writes, pushes and puts of one link may be in flight. */
#define WIRE_RDM_OPS 256u

/* The longest name of an endpoint. That of efa has 32 bytes. */
#define WIRE_NAME_MAX 128u

/* How many messages and notifications may wait, and READY. */
#define WIRE_RDM_FRAMES 128u

/**
 * struct wire_name - how a peer reaches the endpoint of a link
 * @word: the key of the word that the peer writes
 * @length: of @bytes; 0 in a reply: the called node calls, too, and its call
 *	counts
 */
struct wire_name {
	struct petal_wire_key word;
	uint32_t version;
	uint32_t length;
	uint8_t bytes[WIRE_NAME_MAX];
};

#define WIRE_NAME_VERSION 1u
/* The version in a request that asks for TLS. */
#define WIRE_NAME_VERSION_TLS 2u

/* The first bytes that a calling node sends. */
struct wire_request {
	uint8_t token[PETAL_SEAL_TOKEN_BYTES];
	struct wire_name name;
};

/* The reply of the called node. */
struct wire_reply {
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES];
	struct wire_name name;
};

/* Everything after these is a frame: a head, and length bytes. */
enum wire_frame_kind {
	WIRE_FRAME_READY = 1,
	WIRE_FRAME_MESSAGE,
	WIRE_FRAME_LANDED,
};

struct wire_frame_head {
	uint32_t kind;
	uint32_t length;
	uint64_t data; /* the number of a notification */
};

/* The longest frame has to fit, wherever the one before it ends. */
#define WIRE_RDM_IN_BYTES \
	(4 * (PETAL_WIRE_MESSAGE_MAX + sizeof(struct wire_frame_head)))

/**
 * struct wire_frame - a frame that waits to be sent
 * @after: how many writes of this link have to end first
 */
struct wire_frame {
	struct wire_frame_head head;
	uint64_t after;
	const uint8_t *bytes;
};

/**
 * struct wire_rdm_op - a write, a push or a put
 * @is_done: the provider has completed it
 * @is_told: the caller gets a WROTE event
 * @status: the error with which it failed
 * @put: the target of a put; its length is 0 for other writes
 */
struct wire_rdm_op {
	struct fi_context2 context;
	bool is_done;
	bool is_told;
	int status;
	uint64_t cookie;
	struct fi_rma_iov put;
};

/**
 * enum wire_stage - how far a new link is
 * @WIRE_DIALS: the control socket is not connected yet
 * @WIRE_ASKS: this node has called, and waits for the answer
 * @WIRE_YIELDS: the peer calls, too, and its call counts. It has yet to arrive
 * @WIRE_TRIES: this node writes its word
 * @WIRE_WAITS: the peer has yet to send READY
 */
enum wire_stage {
	WIRE_DIALS,
	WIRE_ASKS,
	WIRE_YIELDS,
	WIRE_TRIES,
	WIRE_WAITS,
};

/**
 * struct wire_rdm - what a link has instead of a connection of libfabric
 * @sock_fd: the control socket; -1: none
 * @is_over: the peer has ended the control socket, and all of it was read
 * @is_full: the control socket had no room at the last send
 * @is_broken: a write failed after the last one that was reported
 * @ended_ep: the endpoint that @closer closes; NULL: there is no such thread
 * @is_closed: @closer has done that
 * @to: the peer's endpoint
 * @own: the name of this endpoint
 * @peer_word: where the word goes
 * @posted: how many writes were given to the provider
 * @ended: how many of these have ended, together with all earlier ones
 * @told: how many WROTE events are still due
 * @queued: how many frames were made
 * @sent: how many frames the control socket has taken
 * @sent_bytes: how many bytes it has taken of the next frame
 * @messages: how many of the waiting frames are messages
 * @next_message: which buffer the next message gets
 * @in_at: the first byte in @in that was not handled
 * @in_end: the end of the bytes in @in
 */
struct wire_rdm {
	int sock_fd;
	enum wire_stage stage;
	bool is_over;
	bool is_full;
	bool is_broken;
	struct fid_ep *ended_ep;
	pthread_t closer;
	petal_flag is_closed;
	struct fid_av *av;
	fi_addr_t to;
	struct wire_name own;
	struct petal_wire_key peer_word;
	struct petal_wire_region *word_region;
	struct petal_wire_region *puts_region;
	uint64_t word;
	uint64_t posted;
	uint64_t ended;
	unsigned told;
	uint64_t queued;
	uint64_t sent;
	size_t sent_bytes;
	unsigned messages;
	unsigned next_message;
	size_t in_at;
	size_t in_end;
	struct wire_rdm_op ops[WIRE_RDM_OPS];
	struct wire_frame frames[WIRE_RDM_FRAMES];
	uint8_t puts[WIRE_RDM_OPS][PETAL_WIRE_PUT_MAX];
	uint8_t out[PETAL_WIRE_SENDS_MAX][PETAL_WIRE_MESSAGE_MAX];
	uint8_t in[WIRE_RDM_IN_BYTES];
};

/**
 * struct wire_door - where peers call
 * @fd: the listening socket
 * @listen: its address
 * @guests: callers whose request is not complete
 */
struct wire_door {
	int fd;
	struct sockaddr_storage listen;
	unsigned count;
	struct wire_guest {
		int fd;
		uint64_t since_ns;
		struct sockaddr_storage from;
		size_t got;
		struct wire_request request;
	} guests[WIRE_GATE_MAX];
};

/* ofi_rdm.c */

/*
 * Finds a provider with reliable datagrams. @address is NULL: at any address.
 * Returns 0; -ENODATA: there is none; -EADDRNOTAVAIL: not at this address.
 */
int wire_rdm_find(const char *provider, const struct sockaddr *address,
		  struct fi_info **ret_info);

/*
 * Prepares a link, and opens its endpoint unless this node calls. After an
 * error, wire_rdm_close() follows.
 */
int wire_rdm_open(struct wire_link *link);

/* Opens the endpoint of a link. After an error, the link has to end. */
int wire_rdm_open_endpoint(struct wire_link *link);

/* Lets the endpoint write to that of the peer. */
int wire_rdm_meet(struct wire_link *link, const struct wire_name *name);

/* Ends the control socket. */
void wire_rdm_hang_up(struct wire_link *link);

/* Stops all writes in flight, and ends the control socket. */
void wire_rdm_end(struct wire_link *link);

/*
 * Closes everything but the completion queue. Returns false if a thread closes
 * the endpoint. Then call it again after wire_rdm_join().
 */
bool wire_rdm_close(struct wire_link *link);

/* Returns whether the thread that closes the endpoint has ended. */
bool wire_rdm_join(struct wire_link *link, bool waits);

/* ofi_rdm_io.c: these do for a link what petal_wire_send() and so on promise. */

int wire_rdm_send(struct wire_link *link, const void *bytes, uint32_t length);
int wire_rdm_write(struct wire_link *link, struct petal_wire_region *from,
		   const void *local, uint64_t length,
		   const struct petal_wire_key *to, uint64_t offset,
		   bool notify, uint64_t data, uint64_t cookie);
int wire_rdm_push(struct wire_link *link, struct petal_wire_region *from,
		  const void *local, uint64_t length,
		  const struct petal_wire_key *to, uint64_t offset);
int wire_rdm_put(struct wire_link *link, const void *bytes, uint32_t length,
		 const struct petal_wire_key *to, uint64_t offset);

/* As wire_link_arm(), wire_link_step() and wire_link_take_back(). */
int wire_rdm_arm(struct wire_link *link);
unsigned wire_rdm_step(struct wire_link *link, struct petal_wire_event *events,
		       unsigned max);
void wire_rdm_take_back(struct wire_link *link);

/* Writes the word. Returns 0; -EAGAIN: the provider is not ready yet. */
int wire_rdm_try(struct wire_link *link);

/* Lets the provider work, and notes which writes it has completed. */
void wire_rdm_collect(struct wire_link *link);

/* Counts writes as ended that need no event. */
void wire_rdm_settle(struct wire_link *link);

/* Sends the bytes of a new control socket, which has room for them. */
int wire_rdm_say(struct wire_link *link, const void *bytes, size_t length);

/* Sends READY. */
void wire_rdm_say_ready(struct wire_link *link);

/* Reads what the control socket has. */
void wire_rdm_hear(struct wire_link *link);

/*
 * Returns the next frame, if all of it has come, and takes it; else NULL. If it
 * makes no sense, the link ends.
 */
const uint8_t *wire_rdm_next(struct wire_link *link,
			     struct wire_frame_head *ret_head);

/* ofi_door.c */

/* Listens at the address. */
int wire_door_open(struct petal_wire *wire, const struct sockaddr *address);
void wire_door_close(struct petal_wire *wire);

/* Hears the callers. Returns whether there may be more. */
bool wire_door_step(struct petal_wire *wire, uint64_t now_ns);

/* Returns when wire_door_step() has to give up the next caller. */
uint64_t wire_door_deadline_ns(const struct petal_wire *wire);

/*
 * Returns for how long the user of the wire may sleep, although no descriptor
 * tells of everything.
 */
uint64_t wire_door_nap_ns(const struct petal_wire *wire);

/* Calls a peer. */
int wire_door_call(struct petal_wire *wire, uint32_t peer,
		   const struct sockaddr_storage *address, socklen_t size);

/*
 * Goes on with a new link. @is_ready: one of its descriptors was readable or
 * writable.
 */
void wire_door_shake(struct wire_link *link, bool is_ready);

#endif

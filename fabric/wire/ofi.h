/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_OFI_H
#define PETAL_FABRIC_WIRE_OFI_H

#include <pthread.h>
#include <rdma/fabric.h>
#include <rdma/fi_cm.h>
#include <rdma/fi_domain.h>
#include <rdma/fi_endpoint.h>
#include <rdma/fi_eq.h>
#include <rdma/fi_errno.h>
#include <rdma/fi_rma.h>

#include "fabric/auth/keyring.h"
#include "fabric/auth/seal.h"
#include "fabric/wire/wire.h"
#include "fabric/wire/frames.h"
#include "fabric/wire/gate.h"
#include "fabric/wire/nameless.h"
#include "fabric/wire/sealed.h"
#include "fabric/wire/service.h"

/**
 * DOC: wire_ofi - the declarations that the files of the wire share
 *
 * ofi.c opens a wire, registers memory, and has the poll. ofi_cm.c makes and
 * ends connections. ofi_knock.c looks for hosts. ofi_io.c sends, writes and
 * receives, and ofi_gather.c puts short writes into frames. ofi_tls.c encrypts. If the
 * provider has no connections (FI_EP_MSG), ofi_rdm.h says what is different. Each connection is a
 * link:
 *
 *    CALLING ----.                        .-> (nothing, or one DOWN)
 *                 >--> READY --> UP --> ENDING --> retired --> freed
 *    ANSWERING --'        \______________^
 *
 *    CALLING  has no endpoint while a thread looks for the host
 *    READY    both sides have proved that they know the key. UP is not reported
 *             yet, because an older link of the same peer has to end first
 *    ENDING   begins no operation. It reports what was completed, then all other
 *             writes as cancelled, then DOWN
 *    retired  has no endpoint and no queue, and has reported everything. Its
 *             memory is kept until the next poll, for messages that were lent
 *
 * Each link has its own completion queue, for two reasons. The tcp provider
 * reports a remote write without a context. So in a shared queue, only the
 * sender could tell to which link it belongs. And completions may come late,
 * after the end of a link. They disappear with the link's queue, and cannot
 * refer to memory that has another use by then.
 */

/* The receives with which a link begins. petal_wire_deepen() adds so many in each poll. */
#define WIRE_RECEIVES 64

/*
 * How many completions one link may report before the next link has its turn.
 */
#define WIRE_BATCH 32

/* Each peer may have a link that is UP or ending, and one that is coming. */
#define WIRE_LINKS_MAX (2 * PETAL_WIRE_PEER_MAX)

/*
 * How many ready descriptors one look returns. Others are found by the next
 * look.
 */
#define WIRE_READY_MAX 64

/* How many connection events one poll handles. */
#define WIRE_CM_BATCH 64

#define WIRE_KEY_CHAINS 1024
#define WIRE_OFFER_BYTES 24
/* In place of an offer, it asks for TLS. verbs has room for 7 bytes behind a token. */
#define WIRE_TLS_MAGIC "TLS1"
#define WIRE_TLS_MAGIC_BYTES 4

static inline uint64_t wire_bits(unsigned count)
{
	return count >= 64 ? UINT64_MAX : (UINT64_C(1) << count) - 1;
}

enum wire_state {
	WIRE_CALLING,
	WIRE_ANSWERING,
	WIRE_READY,
	WIRE_UP,
	WIRE_ENDING,
};

enum wire_op_kind {
	WIRE_RECEIVE,
	WIRE_SEND,
	WIRE_WRITE,
};

/*
 * An operation. Its context comes first, because libfabric returns the
 * context's address.
 */
struct wire_op {
	struct fi_context2 context;
	enum wire_op_kind kind;
	uint32_t index;
	uint64_t cookie;
	uint64_t order;
};

/**
 * struct wire_link - one connection
 * @ours: this node has called
 * @announce: the caller of the wire expects an UP or a DOWN
 * @was_up: UP was reported, so all WROTE events and DOWN have to follow
 * @status: the status of DOWN, when the link is ENDING
 * @deadline_ns: for CALLING and ANSWERING
 * @sends_busy: a bit for each send in flight
 * @writes_busy: a bit for each write in flight
 * @lent: how many receives the caller may be reading; @lent_receives has their numbers
 * @receive_count: the length of @receives
 * @posted: how many of them are in use so far
 * @buffers_mrs: one for each WIRE_RECEIVES of these. The first also covers the sends
 * @buffers: one for each send, and then one for each receive
 * @buffer_bytes: the size of each
 * @peer_polls: see petal_wire_peer_polls()
 * @orders: how many writes were accepted
 * @starved: a send or a write was refused, because no operation was free
 * @ready: its descriptor was readable at the last look
 * @injected: a short message was sent since the last poll, without a buffer
 * @armed: fi_trywait() has returned 0, and the link was not used after that
 * @lazy_ns: until then it counts as armed, in spite of short writes: see link_post_short(); or 0
 * @posted_ns: the time of the last short write
 * @token: the token that was sent, to check the answer
 * @gather: its frames; NULL: all writes are direct
 * @sealed: its encryption, which takes the place of @gather; NULL: plaintext
 * @inbox_mr: for the inbox of @sealed, or NULL
 * @is_proved: UP was reported after the handshake of @sealed
 * @rdm: what a link needs if the provider has no connections; else NULL. Such a
 *	link uses none of the operations and buffers here, and @lent says that it
 *	has more to report
 */
struct wire_link {
	struct petal_wire *wire;
	struct wire_rdm *rdm;
	struct wire_gather *gather;
	struct wire_sealed *sealed;
	struct fid_mr *inbox_mr;
	bool is_proved;
	uint32_t peer;
	enum wire_state state;
	bool ours;
	bool announce;
	bool was_up;
	int status;
	uint64_t deadline_ns;
	struct fid_ep *ep;
	struct fid_cq *cq;
	int cq_fd;
	struct fid_mr *buffers_mrs[PETAL_WIRE_RECEIVES_MAX / WIRE_RECEIVES];
	uint8_t *buffers;
	uint32_t buffer_bytes;
	uint64_t sends_busy;
	uint64_t writes_busy;
	unsigned lent;
	unsigned receive_count;
	unsigned posted;
	uint64_t orders;
	bool starved;
	bool ready;
	bool injected;
	bool armed;
	bool peer_polls;
	uint64_t lazy_ns;
	uint64_t posted_ns;
	uint16_t lent_receives[WIRE_BATCH];
	struct wire_op sends[PETAL_WIRE_SENDS_MAX];
	struct wire_op writes[PETAL_WIRE_WRITES_MAX];
	struct wire_link *next_dead;
	uint8_t token[PETAL_SEAL_TOKEN_BYTES];
	struct wire_op receives[];
};

/**
 * struct petal_wire_region - registered memory
 * @next_keyed: the next region in its chain of the wire's @keyed
 * @local: for reading by writes; NULL: the provider does not need it
 * @remote: for writing by peers; may be the same as @local
 * @key: names the region in frames, if @is_keyed
 * @is_read: a write that reads by @local may be in flight
 */
struct petal_wire_region {
	struct petal_wire *wire;
	struct petal_wire_region *next;
	struct petal_wire_region *next_keyed;
	uint8_t *base;
	uint64_t bytes;
	struct fid_mr *local;
	struct fid_mr *remote;
	uint64_t key;
	bool is_keyed;
	bool is_read;
};

/**
 * struct petal_wire - a wire
 * @current: for each peer, the link that is UP, or that has yet to report DOWN
 * @coming: for each peer, the link that is not UP yet
 * @links: all links; NULL: a link that was retired after the last poll
 * @turn: the link that is served first
 * @relief: a starved link has a free operation again, and the caller does not
 *	know yet
 * @eq_hot: the event queue may have events that its descriptor does not show
 * @eq_ready: the descriptor of the queue or of the timer was readable at the
 *	last look
 * @wakes: the bytes of a write wake the target, so no notify is needed
 * @waits: fi_endpoint() may wait for the other host
 * @knocks: the threads that wait there instead
 * @knock_fd: readable when one of these threads has ended
 * @is_nameless: see nameless.h
 * @spare: the last number that petal_wire_spare_peer() has returned
 * @closing: no caller is accepted any more
 * @door: where peers call if the provider has no connections; else NULL
 * @timer_ns: the time for which the timer is set; UINT64_MAX: none
 * @joined_fd: the epoll set of petal_wire_join() that has each descriptor, too; -1: none
 * @is_told: that set has reported what is readable, so the next poll need not look
 * @spins: this poll reads each queue, and arms none: see petal_wire_spin()
 * @receives: of each new link
 * @look_ns: when such a poll next looks at the descriptors
 * @ends_aside: threads close the endpoints: see petal_wire_end_aside()
 * @lingering: retired links whose endpoints these threads still close
 * @gathers: links get frames: see petal_wire_gather()
 * @is_plugged: see petal_wire_plug()
 * @keyed: the regions that are open to peers, by their keys
 * @lock: protects @regions, @keyed and @ends
 * @ends: how many of these threads close an endpoint of a link that was up
 * @ended: signalled when @ends becomes lower
 */
struct petal_wire {
	uint32_t node;
	uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES];
	struct petal_keyring keyring;
	char address[80];
	struct fi_info *info;
	struct fid_fabric *fabric;
	struct fid_domain *domain;
	struct fid_eq *eq;
	struct fid_pep *pep;
	int eq_fd;
	int epoll_fd;
	int timer_fd;
	int knock_fd;
	int joined_fd;
	uint8_t joined_tag;
	bool is_told;
	bool spins;
	unsigned receives;
	uint64_t look_ns;
	bool eq_hot;
	bool eq_ready;
	bool wakes;
	bool waits;
	bool relief;
	bool is_nameless;
	uint32_t nodes
		[PETAL_WIRE_PEER_MAX]; /* if nameless: of each connection, or 0 */
	uint32_t spare;
	bool closing;
	uint64_t timer_ns;
	uint64_t data_max;
	struct wire_link *current[PETAL_WIRE_PEER_MAX];
	struct wire_link *coming[PETAL_WIRE_PEER_MAX];
	struct wire_link *links[WIRE_LINKS_MAX + WIRE_CM_BATCH];
	unsigned link_count;
	unsigned turn;
	struct wire_link *dead;
	struct wire_knock *knocks;
	bool ends_aside;
	struct wire_link *lingering;
	pthread_mutex_t lock;
	unsigned ends;
	pthread_cond_t ended;
	struct petal_wire_region *regions;
	bool gathers;
	bool is_plugged;
	struct petal_wire_region *keyed[WIRE_KEY_CHAINS];
	struct petal_wire_counters counters;
	uint64_t refused_plaintext, refused_records;
	const char *tls_failure;              /* see petal_wire_tls_failure() */
	bool is_refused[PETAL_WIRE_PEER_MAX]; /* see petal_wire_has_refused() */
	/* The address of the last caller without a valid token. */
	char stranger[64];
	struct wire_gate gate;
	struct wire_door *door;
	struct petal_seal_replay replay;
	struct petal_seal_clock clock;
};

static inline unsigned wire_link_buffer_count(const struct wire_link *link)
{
	return PETAL_WIRE_SENDS_MAX + link->receive_count;
}

static inline bool wire_link_deepens(const struct wire_link *link)
{
	return link->state == WIRE_UP && link->rdm == NULL &&
	       link->posted < link->receive_count;
}

/* Whether the source of each write has to be registered. */
static inline bool wire_needs_local(const struct petal_wire *wire)
{
	return (wire->info->domain_attr->mr_mode & FI_MR_LOCAL) != 0;
}

/* Whether the provider is tcp, with connections. */
static inline bool wire_has_sockets(const struct petal_wire *wire)
{
	return wire->wakes && wire->door == NULL && !wire_needs_local(wire);
}

/* Whether the link is up, but its user has to wait for the TLS handshake. */
static inline bool wire_link_shakes(const struct wire_link *link)
{
	return link->state == WIRE_UP && link->sealed != NULL &&
	       !link->is_proved;
}

/* Whether an ended link has events of its encryption, which must precede DOWN. */
static inline bool wire_tls_owes(const struct wire_link *link)
{
	return link->sealed != NULL &&
	       wire_sealed_has_event(link->sealed, true);
}

static inline bool wire_calls_with_tls(const struct petal_wire *wire)
{
	return wire->keyring.encrypt != PETAL_ENCRYPT_NO;
}

/* The id by which a called node checks the token and makes its answer. */
static inline uint32_t wire_link_called(const struct wire_link *link)
{
	return link->wire->is_nameless ? link->wire->nodes[link->peer]
				       : link->peer;
}

/* ofi.c */

/* Registers memory. Its key is random if the provider lets us choose it. */
int wire_mr_open(struct petal_wire *wire, void *base, uint64_t bytes,
		 uint64_t access, struct fid_mr **ret_mr);

/*
 * Asks libfabric for providers, and frees the hints. @address is NULL: at any
 * address. @port is NULL: the port of the address.
 */
int wire_getinfo(struct fi_info *hints, const struct sockaddr *address,
		 const char *port, struct fi_info **ret_info);

/*
 * Adds a descriptor to the wire's epoll. @link is NULL if it belongs to the
 * wire itself.
 */
int wire_watch(struct petal_wire *wire, int fd, struct wire_link *link);

/* petal_wire_region_key() for memory of the wire itself, which encryption does not close. */
int wire_region_expose(struct petal_wire_region *region,
		       struct petal_wire_key *ret_key);

/* Starts a thread that leaves all signals to the program's own threads. */
int wire_thread_start(pthread_t *thread, void *(*run)(void *), void *arg);

/* ofi_io.c */

/* Fills the fields that all events have. */
struct petal_wire_event *wire_event(struct petal_wire_event *event,
				    enum petal_wire_event_type type,
				    const struct wire_link *link);

/*
 * Refuses an operation. The caller will try again, and petal_wire_arm() tells
 * it when.
 */
int wire_link_refuse(struct wire_link *link, uint64_t *counter);

/* Sends a message of the link itself, without encryption. */
int wire_link_send(struct wire_link *link, const void *bytes, uint32_t length);

/* An operation has ended, so a refused one may succeed. */
void wire_link_relieve(struct wire_link *link);

/* Handles the result of a write without a completion, and returns it. */
int wire_link_posted(struct wire_link *link, uint64_t length, ssize_t err);

/* Reports UP, unless an older link of the peer ends in this poll or later. */
unsigned wire_link_rise(struct wire_link *link, struct petal_wire_event *event);

/* Posts the next WIRE_RECEIVES receives, whose buffers are registered. A failure ends the link. */
void wire_receives_post(struct wire_link *link);

/* Posts the receives again whose bytes the caller has read. */
void wire_link_take_back(struct wire_link *link);

/*
 * Returns 0 if the link's descriptor shows all that comes; -FI_EAGAIN if the
 * link has to be polled.
 */
int wire_link_arm(struct wire_link *link);

/* Reports up to max events of a link. The link may not exist after that. */
unsigned wire_link_step(struct wire_link *link, struct petal_wire_event *events,
			unsigned max);

/* ofi_cm.c */

/* Parses "127.0.0.1:7101" or "[::1]:7101". Returns 0 or -EINVAL. */
int wire_address_parse(const char *text, struct sockaddr_storage *ret_address,
		       socklen_t *ret_size);

/* Writes an address as text. */
void wire_address_format(const struct sockaddr *address, char *text,
			 size_t size);

/* Handles up to WIRE_CM_BATCH events of the event queue, and all deadlines. */
void wire_cm_step(struct petal_wire *wire, uint64_t now_ns);

/* Ends all half-open connections. Call it after all links are closed. */
void wire_cm_close(struct petal_wire *wire);

/* Whether the event queue has events that its descriptor does not show. */
bool wire_cm_more(struct petal_wire *wire, uint64_t now_ns);

/* Returns when wire_cm_step() has to be called next. */
uint64_t wire_cm_deadline_ns(const struct petal_wire *wire);

/*
 * Makes a link. @info is for its endpoint; NULL: it is opened later, or the
 * provider has no connections. @has_tls: wire_tls_open() will follow.
 */
int wire_link_open(struct petal_wire *wire, uint32_t peer,
		   enum wire_state state, bool has_tls, struct fi_info *info,
		   struct wire_link **ret_link);

/* Sets the deadline of a call. Call it again when its endpoint exists. */
void wire_link_give_time(struct wire_link *link);

/*
 * Both sides have proved that they know the key. An older link of the same peer
 * has to end first.
 */
void wire_link_ready(struct wire_link *link);

/*
 * Checks the token of a caller, and counts a refusal. Returns 0, -PETAL_EAUTH,
 * or -EAGAIN if too many called.
 */
int wire_cm_judge(struct petal_wire *wire, const uint8_t *data, size_t size,
		  uint32_t *ret_peer);

/*
 * Whether the link of this caller may become the coming one. Returns 0; or
 * -EALREADY if this node's own call to the same peer counts.
 */
int wire_cm_may_answer(struct petal_wire *wire, uint32_t peer);

/*
 * Makes the link of a caller the coming one. If the user of the wire expects an
 * UP or a DOWN of an earlier link, the new link reports it.
 */
void wire_cm_admit(struct wire_link *link);

/* Makes the token for a call, and any encryption. Returns 0 or -ENOMEM. */
int wire_cm_token(struct wire_link *link);

/* Returns the status of DOWN for an error of a connection. */
int wire_cm_status(const struct wire_link *link, int err);

/* Ends a link. It begins no operation, and its last events follow. */
void wire_link_end(struct wire_link *link, int status);

/*
 * Closes everything that libfabric has for a link. The link's memory is freed
 * by the next poll. If a thread closes the endpoint, the rest waits for it.
 */
void wire_link_retire(struct wire_link *link);

/*
 * Frees retired links, and closes the gaps in the list. @waits: also those whose
 * endpoints are still being closed.
 */
void wire_links_reap(struct petal_wire *wire, bool waits);

/* Continues a call whose host was found, or ends it because of @err. */
void wire_call_go(struct wire_link *link, struct fi_info *info, int err);

/* ofi_gather.c. Each call does nothing for a link without frames. */

/* Opens a region for frames that have this key; closes it again. */
void wire_gather_share(struct petal_wire_region *region, uint64_t key);
void wire_gather_revoke(const struct petal_wire_region *region);

/* The target of a write, for the port of frames.h. */
void *wire_gather_find(void *link, uint64_t key, uint64_t offset,
		       uint32_t length);

/* Writes a frame or a record to the peer's inbox. */
int wire_gather_post(struct wire_link *link, const void *frame, uint32_t bytes,
		     uint64_t key, uint64_t address);

/* Gives a new link frames. Returns the size of its offer: WIRE_OFFER_BYTES, or 0. */
size_t wire_gather_offer(struct wire_link *link, uint8_t *ret_offer);

/* Reads the peer's offer, and returns whether the link keeps its frames. */
bool wire_gather_agree(struct wire_link *link, const uint8_t *offer,
		       size_t size);

/* Call it after the endpoint is closed, which reads the outbox. */
void wire_gather_close(struct wire_link *link);

/* Returns 0; WIRE_FRAMES_DIRECT; or an error of petal_wire_write(). */
int wire_gather_add(struct wire_link *link,
		    const struct wire_frames_write *write);

/* Returns 0; -EAGAIN; or the error that has ended the link. */
int wire_gather_flush(struct wire_link *link);

/* Places the frames that have come while the link is UP. Returns 0, unless one was bad. */
int wire_gather_take(struct wire_link *link);

/* wire_gather_take(), and then up to @max events of the frames. */
unsigned wire_gather_step(struct wire_link *link,
			  struct petal_wire_event *events, unsigned max);

/* After all links are armed: whether the frames let the caller sleep. */
bool wire_gather_rests(struct petal_wire *wire);

/* ofi_tls.c */

/* Returns 0; or -EPERM, and counts it, if a caller has to ask for TLS and does not. */
int wire_tls_judge(struct petal_wire *wire, uint32_t peer, bool is_asked);

/* Makes a new link encrypted. @token is that of its call. Returns 0 or -ENOMEM. */
int wire_tls_open(struct wire_link *link, const uint8_t *token);

/* These take the place of their namesakes above, for a link with encryption. */
int wire_tls_add(struct wire_link *link, const struct wire_frames_write *write);
void wire_tls_flush(struct wire_link *link);
void wire_tls_take(struct wire_link *link);
bool wire_tls_rests(struct wire_link *link);
unsigned wire_tls_step(struct wire_link *link, struct petal_wire_event *events,
		       unsigned max);

/* ofi_knock.c */

/* Looks for the host of a call. wire_call_go() follows. */
int wire_knock(struct wire_link *link, const struct fi_info *info);

/* The call has ended, so wire_call_go() must not follow. */
void wire_knock_forget(const struct wire_link *link);

/* Continues the calls whose hosts were found. */
void wire_knocks_step(struct petal_wire *wire);

/*
 * Waits until all threads have ended, which may take as long as the provider
 * waits.
 */
void wire_knocks_close(struct petal_wire *wire);

#endif

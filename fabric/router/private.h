/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ROUTER_PRIVATE_H
#define PETAL_ROUTER_PRIVATE_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "fabric/net/lookup.h"
#include "fabric/net/tls.h"
#include "fabric/router.h"
#include "fabric/router/carrier.h"
#include "fabric/auth/seal.h"
#include "rings/channel/far.h"
#include "topology/mirror.h"
#include "topology/overlay.h"

/**
 * DOC: router - the private state of a router
 *
 *    text.c       sentences, and lists of words
 *    address.c    addresses, and the look-up of host names
 *    tls.c        the proof of the key, and encryption
 *    link.c       one connection: its greeting, and its frames
 *    peers.c      dialling, listening, and the end of connections
 *    tasks.c      the ready list, which keeps idle channels out of a step
 *    terms.c      the type and the options of a mirror
 *    mirrors.c    opening and closing mirrors, credit and back-pressure
 *    boots.c      frees the seats of subscribers whose host has rebooted
 *    memory.c     the limit for the memory that other routers occupy
 *    records.c    the kind of mirror for queues and broadcasts
 *    requests.c   the kind of mirror for calls
 *    relay.c      the kind of mirror for sockets, and the router of a node, which has only that
 *    stubs.c      the channels that programs of this host have opened as NAME@NODE
 *    gates.h      actors across hosts: homes.c and letters.c
 *    fault.h      the rules of `petal fault`: fault_rules.c and fault_lines.c
 *    network.h    routers that find each other from seeds, and the channels NAME@*
 *    status.c     the report for `petal router status`
 *    loop.c       steps, and embedded channels
 *    open.c       options
 *
 * A function that finds a fault only notes it, by link_fail() or mirror_fail(). The loop frees the
 * link or the mirror later. So no pointer becomes invalid during a call.
 */

#define ROUTER_TEXT_BYTES (PETAL_MIRROR_TEXT_MAX + 1)
#define ROUTER_NODE_BYTES (PETAL_FAR_NODE_MAX + 1)
#define ROUTER_LISTENERS 16u
#define ROUTER_BUCKETS 64u
#define ROUTER_GATE_MIRROR UINT32_MAX /* in all frames of gates */
#define ROUTER_GOSSIP_MIRROR 1u       /* in the frames of the overlay's lane */
/* The number of the PING behind a stub's CLOSE is this plus the id of its mirror. */
#define ROUTER_CLOSE_PING (UINT64_C(1) << 63)
/* The lanes behind those of channels: the overlay, and the call back of forward.c. */
#define ROUTER_LANE_OVERLAY (PETAL_ROUTER_CONNECTIONS_MAX + 1)
#define ROUTER_LANE_BACK (PETAL_ROUTER_CONNECTIONS_MAX + 2)
#define ROUTER_NOTE_TERMS 256u    /* the field "way" of a NOTE of terms.c */
#define ROUTER_NOTE_PRESENCE 257u /* and of records.c */
#define ROUTER_NOTE_GAP 258u
#define ROUTER_NOTE_HISTORY 259u
#define ROUTER_NOTE_OLDER 260u
#define ROUTER_PATROL \
	16u /* mirrors, and topics, that get their ticks together */
#define ROUTER_KEY_NAME_BYTES 17u
#define ROUTER_TICK_NS PETAL_MS(500)
/* A longer message moves its mirror to a lane for large messages. */
#define ROUTER_SMALL_BYTES (64u << 10)
#define ROUTER_MEMORY_MAX (512u << 20)
/* The state of a mirror counts so much towards that limit. */
#define ROUTER_MIRROR_BYTES (32u << 10)

#define PRINTS(at) __attribute__((format(printf, at, (at) + 1)))

enum task_state {
	TASK_IDLE,
	TASK_DONE, /* it has just sent all that it had */
	TASK_BUSY, /* it has more to do at once */
	TASK_BLOCKED, /* it waits for something that does not wake it, such as a full link */
};

/* The first field of a mirror or a topic. */
struct router_task {
	TAILQ_ENTRY(router_task) entry;
	enum task_state (*run)(struct router_task *task);
	void (*arm)(struct router_task *task, bool is_armed);
	uint64_t used_ns;
	bool is_ready;
	bool must_poll; /* its publisher wakes nobody */
};

struct router_terms {
	struct net_bytes heard;
	void *sent; /* the last description of the types */
	uint32_t sent_length;
	uint64_t version; /* of that description */
	uint64_t written_ns; /* when the other end wrote its last terms, at the latest */
	bool is_text; /* the other end may send the text of `petal channel` */
};

struct router_key {
	uint8_t bytes[PETAL_ROUTER_KEY_BYTES];
	char name[ROUTER_KEY_NAME_BYTES]; /* a public fingerprint */
};

/* An address as a user has written it. */
struct router_place {
	const struct router_carrier *carrier;
	char text[ROUTER_ADDRESS_BYTES]; /* without the prefix */
	char host[NET_HOST_BYTES];
	uint16_t port;
	bool has_port; /* in the text */
};

/* The state of a link on the overlay's lane. */
struct router_gossip {
	struct petal_overlay_peer card; /* of the other router, if it is known */
	struct net_bytes early;         /* messages that wait for its card */
	uint64_t used_ns;
	bool has_told;  /* this router has sent its card */
	bool is_met;    /* the other router has */
	bool is_chosen; /* this router sends on this link */
	bool is_neighbour, is_seed;
	bool is_lagging; /* it gets no broadcasts until its link has drained */
	uint64_t alive_ns,
		acknowledged; /* the last unasked sign of life; the bytes received by then */
};

enum link_state {
	LINK_DOWN,
	LINK_RESOLVING,
	LINK_PROVING,
	LINK_GREETING,
	LINK_UP,
};

/* One connection. A dialled link stays while it is down. An accepted link ends with its stream. */
struct router_link {
	struct router_link *next;
	struct petal_router *router;
	struct router_peer *peer; /* NULL: the other router has dialled */
	uint32_t lane;
	enum link_state state;
	int lookup; /* of lookup_start(); 0: none */
	struct router_stream *stream;
	char key_name[ROUTER_KEY_NAME_BYTES]; /* of the key that it has proved */
	unsigned ready;   /* ROUTER_READABLE and ROUTER_WRITABLE, from epoll */
	bool is_stuck;    /* the carrier has refused bytes */
	uint32_t watched; /* the events that epoll reports */
	bool is_urgent;   /* the frames in @out must not wait for more */
	bool is_forwarded; /* it has called back a seed, which passes its frames on */
	/* See burst_count() in link.c. */
	uint32_t burst_mirror; /* of the last frame, if that asks for credit; otherwise 0 */
	uint32_t burst; /* dense sends with only such frames */
	bool is_mixed;  /* another frame has come since the last send */
	bool is_coalescing;
	bool is_unavailable; /* the carrier has no such lane, or nobody needs it */
	bool is_moved;       /* its fault is that its peer has another place */
	bool has_failed_dial; /* the last dial of this place has failed */
	bool is_reported;     /* petald knows of its fault */
	bool is_superseded; /* another boot of its router has linked since its last answer */
	uint64_t boot;            /* of the other router; 0: not known */
	struct net_bytes in, out; /* frames */
	struct tls_stream wire; /* without a session, the link is in clear now */
	struct router_mirror *buckets[ROUTER_BUCKETS];
	uint32_t mirror_count, last_id;
	int fault; /* why the link must end; 0: it is well */
	int err;   /* why it has ended last */
	char text[ROUTER_TEXT_BYTES];
	char node[ROUTER_NODE_BYTES];
	uint64_t due_ns; /* the next dial, or the end of the time for the greeting */
	uint64_t pause_ns;
	uint32_t dials;
	uint64_t ping_ns, round_trip_ns;
	/* The last two clock readings of the other router, and their arrival; 0: none. */
	struct router_clock {
		uint32_t sent_ms, heard_ms;
	} clocks[2];
	uint64_t heard_ns; /* the last bytes from the peer, or the dial */
	uint64_t sent, received, sent_before, received_before; /* bytes */
	size_t memory; /* with that of its mirrors, at the last count */
	struct router_gossip gossip;
	struct router_link
		*twin;  /* gets all frames of this link; see forward.c */
	uint32_t token; /* of a link that waits for its twin */
};

/* Whether RDMA reaches a node that the overlay has found. See here_hear() in names.c. */
enum peer_trial { TRIAL_NONE, TRIAL_RUNNING, TRIAL_FAILED };

struct router_peer {
	struct router_peer *next;
	char node[ROUTER_NODE_BYTES];
	struct router_place place;
	char said[ROUTER_TEXT_BYTES]; /* the last sentence about it */
	struct router_link *lanes[1 + ROUTER_LANE_BACK];
	bool is_passing; /* it is in no list, and ends with its links */
	bool is_sought; /* the overlay gives its place, which is empty at first */
	bool is_forwarded; /* the place is that of its seed */
	enum peer_trial trial;
	uint64_t trial_id; /* of the router that the trial concerns */
	uint64_t sought_ns, needed_ns;
	uint64_t ask_ns, ask_pause_ns; /* the next question for its place */
};

/* A kind of mirror. OPEN names it by its place in the table of mirrors.c. */
struct router_kind {
	/* The roles of the near router in the stub, and of the far router in the channel. */
	enum petal_channel_role near_role, far_role;
	/* Makes @end. This call and the next ones report a fault by mirror_fail(). */
	void (*open)(struct router_mirror *mirror);
	/* Sends some data. Return: whether more could follow at once. */
	bool (*pump)(struct router_mirror *mirror);
	/* Takes a data frame. Return: false: the channel is full, so offer it again later. */
	bool (*take)(struct router_mirror *mirror,
		     const struct petal_frame *frame);
	/* Hears of a NOTE or a CREDIT. A kind without channels lacks this call and the next two. */
	void (*note)(struct router_mirror *mirror,
		     const struct petal_frame *frame);
	/* Asks for a wake-up when pump() or take() may get further, or takes that wish back. */
	void (*arm)(struct router_mirror *mirror, bool is_armed);
	void (*tick)(struct router_mirror *mirror);
	/* Frees @end. Unless @is_final, another mirror will continue. */
	void (*close)(struct router_mirror *mirror, bool is_final);
};

/* The end of a mirror of relay.c. */
struct router_socket {
	int fd;
	bool is_open;
	bool is_readable; /* it may have bytes */
	bool has_hung_up; /* it will get no more bytes */
	bool is_full;
	bool is_waiting;  /* epoll reports when it has room */
	uint32_t written; /* of the frame for which it had no room */
	uint32_t unasked; /* bytes sent since the last request for credit */
};

/* A near mirror lives as long as its stub. A far mirror ends with its link. */
struct router_mirror {
	struct router_task task;
	struct router_mirror *next, *next_in_bucket;
	struct petal_router *router;
	const struct router_kind *kind;
	struct router_link *link; /* NULL: a near mirror waits for its link */
	void *end; /* the kind's state; NULL: the mirror is not open */
	struct router_peer
		*peer; /* of a near mirror; NULL: its node is not known */
	bool is_near;
	bool is_bulk;   /* it may send large messages on its lane */
	bool is_moving; /* it has a large message, and waits for another lane */
	bool is_over;   /* its program has ended, so no seat is kept */
	bool wants_past; /* the other host lacks the history of the stub's publishers */
	bool is_leaving; /* the router ends */
	/* The link that has to confirm the CLOSE of a near mirror, or NULL. */
	struct router_link *closing;
	uint64_t closed_ns;
	uint32_t lane;
	uint32_t next_lane; /* to which it moves when its program waits; 0: none */
	uint32_t flags;     /* of a far subscriber */
	struct petal_far_options options; /* of the stub's programs */
	struct router_terms terms;
	uint64_t key;                /* the id of the stub */
	struct petal_channel *watch; /* NULL in a node's router */
	struct fault_line *line;     /* NULL: no rule has seen its messages */
	struct router_socket socket;
	uint32_t changes, peers;
	uint64_t sittings;     /* of the channel, when its peers were counted */
	struct net_bytes held; /* frames for which the channel has no space */
	size_t copy_bytes;     /* of a large message that is being sent */
	int fault;       /* why the mirror must leave its link; 0: it is well */
	bool is_told;    /* the other router knows of the fault */
	uint64_t due_ns; /* the next OPEN */
	char text[ROUTER_TEXT_BYTES];
	struct petal_far_name name;
	char file[256]; /* of the stub, or of the channel */
	struct petal_mirror step;
};

struct router_guest {
	struct router_guest *next;
	struct petal_channel *channel;
};

/* The state that only the router of a node has. */
struct router_relay {
	struct router_member member;
	int calls_fd, door_fd;
	bool has_call;
	uint64_t refused; /* callers without a valid token */
	struct petal_relay_counts *counts;
};

struct petal_router {
	struct petal_far_host host;
	uint32_t flags;
	uint32_t connections;
	uint64_t patience_ns;
	char node[ROUTER_NODE_BYTES];
	char *exports, *provider, *folder;
	void (*say)(void *context, const char *sentence);
	void *context;
	struct router_key
		keys[PETAL_SEAL_KEYS_MAX]; /* it dials with the first one */
	uint32_t key_count;
	uint8_t carrier_key[PETAL_ROUTER_KEY_BYTES];
	gnutls_psk_client_credentials_t client;
	gnutls_psk_server_credentials_t server;
	gnutls_priority_t priority;

	int epoll_fd, timer_fd, wake_fd, door_fd, status_fd, folder_fd;
	bool is_removed; /* programs cannot find the router's files any more */
	bool has_new_link; /* the status does not show it yet */
	bool is_interrupted, has_knock, has_faults, has_callers, is_restless;
	uint64_t now_ns; /* when the router has last looked at its descriptors */
	uint64_t timer_ns; /* when timer_fd fires */
	uint64_t scan_ns; /* when it looks for stubs that it does not serve yet */
	uint64_t tick_ns, chores_ns, ping_ns, status_ns, listen_ns;
	uint64_t epoll_ns; /* the last epoll_wait() */
	uint64_t push_ns;  /* the end of the last send of an embedded channel */
	uint32_t deferred; /* sends since then */
	uint64_t dense_ns; /* a send before this time continues a burst; 0: none does */
	bool is_dense;   /* the router is inside such a send */
	uint32_t waits;  /* of the program since its last change of a channel */
	bool has_movers; /* a mirror may have a @next_lane */
	uint32_t spins;
	struct router_link *hot; /* the link of the last message, or NULL */
	uint32_t hot_reads; /* that have brought bytes, since it became that link */
	struct router_link *direct; /* the hot link, if epoll does not watch it */
	char knock[256]; /* the part of a stub's name that has come so far */
	uint32_t knock_length;

	TAILQ_HEAD(, router_task) ready;
	bool has_pollers; /* ready tasks that must poll */
	uint32_t ready_count;
	struct router_task **pipe_tasks; /* by the descriptor of a watched pipe */
	size_t pipe_count;
	struct router_mirror *patrol; /* the next mirror to get its tick */
	uint64_t patrol_ns;
	uint32_t mirror_count;

	struct router_stream *listeners[ROUTER_LISTENERS];
	char *addresses[ROUTER_LISTENERS];
	uint32_t listener_count;
	struct router_peer *peers;
	struct router_link *links;
	struct router_mirror *mirrors;
	struct router_relay *relay; /* NULL: the router has a folder instead */
	struct router_gates *gates; /* NULL: the router serves no schedulers */
	struct router_faults *faults; /* NULL: the router allows no rules */
	bool has_rules; /* or messages that a rule has held back */
	struct router_network *network; /* NULL in the router of a node */
	struct router_guest
		*guests; /* the channels of petal_router_open_channel() */

	uint64_t boot; /* see boots.c; 0: not known */
	struct router_orphan *orphans;
	bool has_inherited; /* that list covers the seats of earlier routers */

	size_t memory_max;
	size_t grown; /* bytes that may have been added since the last count */

	uint64_t refusals; /* callers and mirrors */
	char refusal[ROUTER_TEXT_BYTES];
	uint64_t refusal_ns;
};

/* The events of epoll. A link is reported by its address. */
enum router_event {
	EVENT_PIPE = 1, /* plus its descriptor << 3 */
	EVENT_TIMER,
	EVENT_WAKE,
	EVENT_DOOR,
	EVENT_CALLER,
	EVENT_LOOKUP,
	EVENT_SOCKET, /* plus the address of its mirror; without one: a call of petald */
};

/* ---- text.c ---- */

/* Notes the sentence of petal_router_explain(). Return: @err. */
int router_refuse(int err, const char *format, ...) PRINTS(2);
void router_say(struct petal_router *router, const char *format, ...) PRINTS(2);
/* Counts a refusal of another router. The operator hears of at most one in a second. */
void router_say_refusal(struct petal_router *router, const char *format, ...)
	PRINTS(2);
/* The same for a local program whose library is too old. */
void router_refuse_old(struct petal_router *router);
/* Copies a text of a peer, so that it cannot steer a terminal. */
void router_text_copy(char *to, size_t size, const void *from, size_t length);
/* Whether a text is printable, and has no blank. */
bool router_is_word(const char *text);
/* The next word of a list with commas or blanks. Return: its length; 0: the list has ended. */
size_t router_word_next(const char **list, const char **ret_word);

/* ---- address.c ---- */

int place_parse(const char *text, size_t length,
		struct router_place *ret_place);
/* Fills all of an address but its socket. */
void place_address(const struct petal_router *router,
		   const struct router_place *place,
		   struct router_address *ret_address);
/* These two fill the socket of an address. Return: 0, or an error of getaddrinfo(3). */
int address_take(struct router_address *address, struct net_found found);
int place_resolve(const struct router_place *place, int flags,
		  struct router_address *address);
void lookup_free(struct petal_router *router, int *lookup);

/* ---- tls.c ---- */

int tls_init(struct petal_router *router);
void tls_fini(struct petal_router *router);
/* These calls move bytes between the four buffers of a link, and report faults by link_fail(). */
void tls_begin(struct router_link *link);
/* Return: whether both routers have proved the key. */
bool tls_prove(struct router_link *link);
void tls_seal(struct router_link *link, const void *bytes, size_t length);
void tls_unseal(struct router_link *link);
void tls_end(struct router_link *link);

/* ---- link.c ---- */

void link_fail(struct router_link *link, int err, const char *format, ...)
	PRINTS(3);
/* Ends a link. Each router gets a sentence, in which "it" is the other one. */
void link_bye(struct router_link *link, int err, const char *theirs,
	      const char *ours);
/* Ends a link whose peer has sent @what. */
void link_refuse(struct router_link *link, const char *what);
void link_begin(struct router_link *link, struct router_stream *stream);
/* Ends the greeting. Unless @answer is NULL, the link first sends a HELLO with that name. */
void link_rise(struct router_link *link, const char *answer);
void link_receive(struct router_link *link);
void link_flush(struct router_link *link);
/* Sends what the carrier holds back for a burst. */
void link_end_burst(struct router_link *link);
/* Takes a link out of epoll, and puts the earlier one back. NULL: epoll watches all links. */
void link_set_direct(struct petal_router *router, struct router_link *link);
/* Asks for a sign of life, unless the link is down or such a question is open. */
void link_ping(struct router_link *link);
/* For how long the peer has owed an answer, and has sent nothing. */
uint64_t link_silence_ns(const struct router_link *link);
/* This router's clock for a frame. It wraps around, and is never 0. */
uint32_t link_clock_ms(void);
/* Whether the other router may not have read this clock yet, because a seed has greeted it. */
bool link_lacks_clock(const struct router_link *link);
/* A lower bound on the delay of the frame that has just brought @sent_ms. */
uint64_t link_delay_ns(const struct router_link *link, uint32_t sent_ms);
size_t link_waiting_bytes(const struct router_link *link);
/* Whether the link should get no more data now. */
bool link_is_full(const struct router_link *link);
/* Appends a frame. Unless @is_urgent, it waits for the next urgent frame, or for the next tick. */
void link_put(struct router_link *link, const struct petal_frame *frame,
	      bool is_urgent);
/* Space for the payload of the next frame, which link_put() then need not copy; NULL: a fault. */
uint8_t *link_space(struct router_link *link, size_t length);
void link_end(struct router_link *link);

/* ---- peers.c ---- */

/* The word before a peer's place in a sentence. */
static inline const char *peer_at(const struct router_peer *peer)
{
	return peer->is_forwarded ? "behind" : "at";
}

struct router_peer *peer_find(const struct petal_router *router,
			      const char *node);
/* Adds a peer, and its lane 0. NULL: there is no memory. */
struct router_peer *peer_new(struct petal_router *router, const char *node,
			     const struct router_place *place);
/* Gives a peer another place, and dials there at once. */
void peer_move(struct router_peer *peer, const struct router_place *place);
/* Ends a peer that has left the router's list. */
void peer_forget(struct router_peer *peer);
/* Dials whichever router is at an address of TCP, once. NULL: the router cannot. */
struct router_link *peer_pass(struct petal_router *router, const char *address,
			      uint32_t lane);
/* The link of a lane, which is dialled from now on; NULL: there is no memory. */
struct router_link *peer_lane(struct petal_router *router,
			      struct router_peer *peer, uint32_t lane);
int peers_listen(struct petal_router *router, const struct router_place *place);
void peers_accept(struct petal_router *router);
/* Ends the links and listeners whose carrier has a copy of the first key. Chores reopen them. */
void peers_rekey(struct petal_router *router);
/* Dials, and ends connections that have not greeted in time. */
void peers_chores(struct petal_router *router);
/* Frees the links that have a fault. */
void peers_reap(struct petal_router *router);
void peers_free(struct petal_router *router);

/* ---- tasks.c ---- */

/* Makes a task ready: for one run, or for a while. */
void task_poll(struct petal_router *router, struct router_task *task);
void task_wake(struct petal_router *router, struct router_task *task);
void task_remove(struct petal_router *router, struct router_task *task);
/* Lets a pipe wake the router and @task, which may be NULL. A negative @fd is returned. */
int task_watch(struct petal_router *router, struct router_task *task, int fd);
void tasks_disarm(struct petal_router *router);
/* Return: whether there is more to do at once. */
bool tasks_run(struct petal_router *router, bool will_sleep);

/* ---- terms.c ---- */

/* Unless @is_first, it sends only terms that have changed. */
void terms_send(struct router_mirror *mirror, bool is_first);
/* Whether the channel's type has changed since the last terms_send(). */
bool terms_are_stale(const struct router_mirror *mirror);
/* Return: whether the terms are complete, and wait for terms_apply(). */
bool terms_hear(struct router_mirror *mirror, const struct petal_frame *frame);
/* The time since the open of a far subscriber; 0: not known. */
uint64_t terms_age_ns(const struct router_mirror *mirror);
void terms_apply(struct router_mirror *mirror);
void terms_free(struct router_terms *terms);

/* ---- mirrors.c ---- */

extern const struct router_kind router_queue, router_broadcast,
	router_publishing, router_requests, router_socket_stream;

struct router_mirror *mirror_new_of(struct petal_router *router,
				    const struct router_kind *kind);
struct router_mirror *mirror_new(struct petal_router *router,
				 enum petal_channel_role role);
void mirror_fail(struct router_mirror *mirror, int err, const char *format, ...)
	PRINTS(3);
/* The same for an error of a channel, or of its open if @channel is NULL. */
void mirror_fail_by(struct router_mirror *mirror, struct petal_channel *channel,
		    int err);
/* Opens the mirror's file in a role, and watches its descriptor. NULL: there is a fault. */
struct petal_channel *
mirror_channel_open(struct router_mirror *mirror, enum petal_channel_role role,
		    const struct petal_channel_setup *options, uint64_t key);
void mirror_channel_tick(struct router_mirror *mirror,
			 struct petal_channel *channel);
void mirror_channel_close(struct router_mirror *mirror,
			  struct petal_channel *channel, bool is_final);
/* Whether an open must wait until the other host has a seat, which notices a reboot of this one. */
bool mirror_lacks_seat(const struct router_mirror *mirror);
bool mirror_may_send(const struct router_mirror *mirror);
/* Whether a message of this length may use the mirror's lane. Otherwise the mirror moves. */
bool mirror_admits(struct router_mirror *mirror, uint32_t length);
/* Moves the idle mirrors that have sent a large message on their first lane. */
void mirrors_move(struct petal_router *router);
void mirror_send(struct router_mirror *mirror, struct petal_frame *frame);
/* Sends the piece of a message from @frame->offset on, and advances that field. */
void mirror_send_piece(struct router_mirror *mirror, struct petal_frame *frame,
		       const void *message);
void mirror_attach(struct router_mirror *mirror, struct router_link *link);
bool router_is_exported(const struct petal_router *router, const char *name);
void mirrors_hear(struct router_link *link, const struct petal_frame *frame);
/* Gives a few mirrors their tick, so that no message waits for all. Return: their total. */
uint32_t mirrors_patrol(struct petal_router *router);
/* Ends the far mirrors whose channels are no longer exported. */
void mirrors_revoke(struct petal_router *router);
/* Detaches or frees the mirrors that have a fault, or whose link has one. */
void mirrors_reap(struct petal_router *router);

/* ---- records.c ---- */

/* The key under which the other host keeps the seat for a writer. */
uint64_t records_key(const struct petal_channel *channel, uint32_t way);
/* Whether a far mirror needs the history of its publishers. */
bool records_lack_past(const struct router_mirror *mirror);
/* Whether this end of a queue or a broadcast gets the messages from the other one. */
bool records_is_sink(const struct router_mirror *mirror);

/* ---- boots.c ---- */

uint64_t boot_of(const struct petal_router *router);
/* Notes that a channel keeps a seat for a subscriber of that boot, which has no mirror now. */
void boots_note(struct petal_router *router, const char *file, uint64_t boot);
void boots_hear(struct router_link *link, uint64_t boot);
void boots_free(struct petal_router *router);

/* ---- memory.c ---- */

/* Return: whether it has given a mirror or a link a fault. Then reap that, and call again. */
bool memory_limit(struct petal_router *router);

/* ---- relay.c ---- */

/* Notes the events of epoll for a mirror's socket, or for petald's calls if @mirror is NULL. */
void relay_note(struct petal_router *router, struct router_mirror *mirror,
		uint32_t events);
/* Takes a call of petald, and finds links for the streams that wait. */
void relay_serve(struct petal_router *router);
void relay_socket_close(struct router_mirror *mirror);

/* ---- stubs.c ---- */

/* Finds new stubs, and answers the programs that have opened one. */
void stubs_scan(struct petal_router *router);
/* As petal_far_watch(). If another program has locked the stub, a later scan finds it again. */
int stub_watch(struct petal_router *router, const char *file,
	       enum petal_channel_role role, struct petal_channel **ret_watch);
/* As stubs_scan() for one stub, which a program has opened or closed. */
void stub_knock(struct petal_router *router, const char *file);
/* Ends the mirror of a stub that nobody needs. */
void stub_check(struct router_mirror *mirror);
/* The other router has handled the CLOSE of the mirror @id. */
void stub_close_confirm(struct router_link *link, uint32_t id);
/* The link ends, so the next one repeats each CLOSE that it has not confirmed. */
void stubs_leave(const struct router_link *link);
/* Attaches the mirrors whose links are up, and tells programs of silent nodes. */
void stubs_chores(struct petal_router *router);

/* ---- homes.c and letters.c ---- */

int gates_open(struct petal_router *router,
	       const struct petal_router_options *options);
void gates_hear(struct router_link *link, const struct petal_frame *frame);
/* Pauses the gates of a link that ends. */
void gates_leave(struct router_link *link);
void gates_arm(struct petal_router *router);
/* Return: whether there is more to do at once. */
bool gates_pump(struct petal_router *router);
void gates_chores(struct petal_router *router);
/* Ends the gates to processes that are no longer exported. */
void gates_revoke(struct petal_router *router);
void gates_close(struct petal_router *router);

/* ---- the files of network.h ---- */

struct router_network_report;

int network_open(struct petal_router *router,
		 const struct petal_router_options *options);
/* Sets the option "neighbours", if the number is valid. */
void network_choose(struct petal_router *router, uint32_t neighbours);
/* Hear that a link of the overlay is up, has brought a frame, or ends. */
void network_greet(struct router_link *link);
void network_hear(struct router_link *link, const struct petal_frame *frame);
void network_leave(struct router_link *link);
void network_chores(struct petal_router *router);
/* Return: 0; -PETAL_ETAKEN, with its sentence: another router has this one's name. */
int network_refusal(const struct petal_router *router);
void network_report(const struct petal_router *router,
		    struct router_network_report *report);
void network_close(struct petal_router *router);
/* As peer_find(), but a router with an overlay searches. Lane 0 gets -ENXIO if that is in vain. */
struct router_peer *peer_seek(struct petal_router *router, const char *node);
/* Hear a HELLO that asks for another node, and one on the lane ROUTER_LANE_BACK. */
void forward_ask(struct router_link *link, const char *node);
void forward_join(struct router_link *link, const struct petal_frame *hello);
void topic_add(struct petal_router *router, const char *file,
	       const struct petal_far_name *name);
/* A hash of the node's name and of this boot of its host. */
uint32_t router_host_mark(const struct petal_router *router);
/* As mirrors_patrol(). */
uint32_t topics_patrol(struct petal_router *router);
/* Leaves the stub @file, or with NULL each stub, if nobody needs it. */
void topics_check(struct petal_router *router, const char *file);
/* If a link that is about to end leads to a neighbour, dials that router as a seed. */
void network_redial(const struct router_link *link);
/* Hears that a link with the mark is_lagging has sent all its frames. */
void network_drained(struct router_link *link);

/* ---- status.c ---- */

void status_write(struct petal_router *router);

/* ---- open.c ---- */

/* Opens or creates a file in the folder. Return: its descriptor, or an error. */
int router_file_open(const struct petal_router *router, const char *name);
/* Opens the router of a node, which does not listen yet. */
int router_open_relay(struct router_relay *relay, const char *provider,
		      struct petal_router **ret_router);

/* ---- loop.c ---- */

/* Whether further steps are likely to follow soon. One look without a timeout shows nothing. */
static inline bool router_is_attended(const struct petal_router *router)
{
	return !router->guests || router->host.is_polled || router->waits > 1;
}

int router_watch(struct petal_router *router, int fd, uint64_t event);
void router_unwatch(struct petal_router *router, int fd);
/* Makes the router do its chores at that time, or earlier. */
void router_chores_at(struct petal_router *router, uint64_t at_ns);
void router_host_init(struct petal_router *router);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_MESSAGE_H
#define PETAL_FABRIC_REPLICA_CORE_MESSAGE_H

#include "fabric/replica/core/state.h"

/**
 * DOC: message - control messages between nodes, as they travel
 *
 * Control messages are structs of fixed size in the machine's byte order. A
 * node of another byte order reads another magic number in the first message
 * (HELLO), and drops the connection. send.c writes the messages. messages.c
 * copies what comes in, and checks lengths and ranges before use.
 */

#define MESSAGE_MAGIC 0x31746550u
/* In the head of each message. */
#define MESSAGE_VERSION 13u
/* The only version in ABOUT (versions.h), that of 0.5.0. Nodes without it are refused. */
#define MESSAGE_VERSION_SPOKEN 15u

enum message_type {
	MESSAGE_HELLO = 1,
	MESSAGE_BEAT,
	MESSAGE_OFFER,
	MESSAGE_START,
	MESSAGE_SWAP,
	MESSAGE_SWAPPED,
	MESSAGE_CLOSED,
	MESSAGE_SUSPECT,
	MESSAGE_FENCE,
	MESSAGE_FENCED,
	MESSAGE_CALL,
	MESSAGE_REFUSED,
	MESSAGE_FETCH, /* struct daemon_fetch; the answer is daemon_part */
	MESSAGE_PART,
	MESSAGE_ROOM,
	MESSAGE_ROOM_ANSWER,
	MESSAGE_MEMBERS,
	MESSAGE_MEMBERS_ANSWER,
	MESSAGE_LEAVES,
	MESSAGE_ABOUT, /* struct message_about */
	MESSAGE_PROXY,
	MESSAGE_PROXY_ANSWER,
	MESSAGE_TUNNEL, /* only between nodes with MESSAGE_KNOWS_ROUTER */
	MESSAGE_QUOTA,
	MESSAGE_REST,
	MESSAGE_WAKE,
	MESSAGE_STORE,
	MESSAGE_STORED,
	MESSAGE_KEEP,
	MESSAGE_KEPT,
	MESSAGE_WANT,
	MESSAGE_PIECE,
	MESSAGE_PAGES,
	MESSAGE_CLOCK,
	MESSAGE_CLOCK_ANSWER,
	MESSAGE_NEED, /* only a head: see sizing.h */
	MESSAGE_SLOW,
	MESSAGE_TRANSPORT, /* struct daemon_transport */
	MESSAGE_SPEEDTEST,
};

struct message_head {
	uint32_t magic;
	uint16_t version;
	uint16_t type;
};

#define MESSAGE_KNOWS_ROUTER 0x04u /* it has the key relay_port */
#define MESSAGE_KNOWS_WAYS 0x40u   /* it reads the way in an OFFER */
#define MESSAGE_KNOWS_ABOUT 0x80u  /* all releases but 0.1.0 */
/* Without these bits, a refused node of 0.4.0 would begin to store records without stamps. */
#define MESSAGE_KNOWS_ALWAYS (MESSAGE_KNOWS_ABOUT | 0x3bu)

enum message_mode : uint8_t {
	MESSAGE_MODE_SLEEPS = 1,
	MESSAGE_MODE_POLLS, /* poll_us = always: see polling.h */
};

struct message_hello {
	struct message_head head;
	char inc[PETAL_RING_CONFIG_INC_BYTES];
	char disk[PETAL_RING_CONFIG_INC_BYTES];
	enum message_mode mode;
	uint8_t knows;        /* MESSAGE_KNOWS_* */
	uint32_t journal_kib; /* see replica_slots_journal_kib(); 0: unknown */
	uint64_t host;        /* a hash of its boot; 0: unknown */
	char address[PETAL_MEMBER_ADDRESS_BYTES]; /* where it listens */
};

static_assert(sizeof(struct message_hello) == 152,
	      "other releases refuse a HELLO of another length");

struct message_about {
	struct message_head head;
	struct daemon_about about;
	/*
	 * A node of 0.4.0 compares marks of directories here, before it looks at the versions. A
	 * uuid that no journal has, followed by zeros, keeps it from giving up its own directory.
	 */
	uint8_t no_uuid[16];
	uint8_t no_marks[312];
	/* struct daemon_lineages follows. */
};

static_assert(sizeof(struct message_about) == 368, "as in 0.5.0");
static_assert(sizeof(struct message_about) + sizeof(struct daemon_lineages) <=
		      PETAL_WIRE_MESSAGE_MAX,
	      "the lineages of all nodes go with one ABOUT");

/*
 * The receiver is not the node that it claims to be: that node is at this
 * address. "GENERATION.LAST" without a port: the cluster has no such node, by the
 * list of that generation, which has given out the numbers up to LAST.
 * ".REVISION.NONCE" of the sender's newest recovery follows (registry/recovery.h).
 */
struct message_refused {
	struct message_head head;
	char address[PETAL_MEMBER_ADDRESS_BYTES];
};

/* An operator removes this node, so the receiver replaces it in the rings that it leads. */
struct message_leaves {
	struct message_head head;
	uint32_t node;
	uint32_t reserved;
};

/* The answer to a HELLO: the port of the sender's relay. */
struct message_tunnel {
	struct message_head head;
	uint64_t port;
};

/* How much new work the sender's journal takes: see quota.h. */
struct message_quota {
	struct message_head head;
	struct petal_quota quota;
};

/* Whether the sender's rings exceed its ring_memory: see pages.h. */
struct message_pages {
	struct message_head head;
	uint64_t is_short;
};

/* Asks for the time of day: see clocks.h. The answer fills in all behind @asked_ns. */
struct message_clock {
	struct message_head head;
	uint64_t asked_ns;            /* by the clock of the node that asks */
	uint64_t host_ns, cluster_ns; /* since 1970 */
	uint64_t is_confirmed;
};

/* A node is slow: see slow.h. */
struct message_slow {
	struct message_head head;
	uint32_t node;
	uint32_t cause; /* enum daemon_slow_cause */
};

enum message_test_step : uint32_t {
	MESSAGE_TEST_ASK = 1,
	MESSAGE_TEST_PIECE, /* padded to PETAL_WIRE_MESSAGE_MAX */
	MESSAGE_TEST_GOT,
	MESSAGE_TEST_PASSED,
};

/* See speedtest.h. */
struct message_speedtest {
	struct message_head head;
	enum message_test_step step;
	uint32_t partner; /* ASK: the node that gets the pieces */
	uint64_t value; /* ASK: bytes for each sample; PIECE, GOT: the start of the test */
};

/* REST and WAKE: see doze.h. */
struct message_doze {
	struct message_head head;
	uint64_t ring;
	uint32_t epoch;
	uint32_t reserved;
};

/* STORE and STORED: see packs.h. */
struct message_store {
	struct message_head head;
	uint64_t ring;
	struct petal_pack_name name;
	uint32_t epoch;
	int16_t err; /* of STORED */
	uint16_t may_use_reserve;
};

/* It ends with the list's last row. */
struct message_keep {
	struct message_head head;
	struct petal_pack_list list;
};

static_assert(sizeof(struct message_keep) <= PETAL_WIRE_MESSAGE_MAX,
	      "a list of packs is one message");

struct message_kept {
	struct message_head head;
	uint64_t ring;
	uint64_t serial; /* of the list; 0: the member asks for one */
	uint64_t missing;
	uint64_t free_bytes;
	uint32_t epoch;
	uint32_t reserved;
};

/* WANT and PIECE: see pack_wire.h. */
struct message_want {
	struct message_head head;
	uint64_t ticket; /* another one begins another pack */
	uint64_t ring;
	struct petal_pack_name name;
	uint32_t until;
	uint32_t is_damaged; /* no request: the copy that has come is damaged */
};

/* The pack's bytes from @offset on follow. */
struct message_piece {
	struct message_head head;
	uint64_t ticket;
	uint32_t bytes; /* of the pack; 0: the sender does not have it */
	uint32_t offset;
};

struct message_beat {
	struct message_head head;
	struct petal_tenure_beat beat;
};

/* A backup tells its primary how far its log goes, and where to write. */
struct message_offer {
	struct message_head head;
	uint64_t ring;
	uint32_t epoch;
	uint16_t exact; /* its table of sessions fits the end of its log */
	uint16_t whole; /* that log speaks for it */
	struct petal_wire_key data;
	struct petal_wire_key lines;
	struct petal_record_cursor end;
	struct daemon_way_offer
		way; /* the message ends before DAEMON_WAY_ANSWER */
};

/*
 * The primary's answer: where the backup's log goes on, and the sessions that
 * it lacks.
 */
struct message_start {
	struct message_head head;
	uint64_t ring;
	uint32_t epoch;
	uint16_t exact;      /* the backup keeps its own, and none follow */
	enum daemon_way way; /* the offered one, or DAEMON_WAY_ANSWER */
	struct petal_wire_key lines;
	/* The end of the log in the offer that is answered. */
	struct petal_record_cursor offered;
	struct petal_record_cursor start;
	uint64_t whole_pos;
	uint64_t forgotten;
	struct petal_session sessions[];
};

static_assert(sizeof(struct message_start) +
			      PETAL_SESSIONS_MAX *
				      sizeof(struct petal_session) <=
		      PETAL_WIRE_MESSAGE_MAX,
	      "a table of sessions goes with one START");

struct message_swap {
	struct message_head head;
	uint64_t cookie;
	uint64_t expected;
	uint32_t length;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	char value[];
};

struct message_swapped {
	struct message_head head;
	uint64_t cookie;
	uint64_t revision; /* of the leader's registry, after the swap */
	uint64_t version;  /* of the key */
	int32_t status;
	uint32_t reserved;
};

/*
 * The sender does not write to the other members' memory of an epoch any more.
 */
struct message_closed {
	struct message_head head;
	uint64_t ring;
	uint32_t epoch;
	/* It answers a CLOSED for a ring that the sender does not have. */
	uint32_t is_answer;
};

/*
 * In FENCED, a number of lacking records above this one is a doubt (storage/suspect_logs.h).
 */
#define MESSAGE_DOUBT (UINT64_C(1) << 31)

/*
 * SUSPECT: the sender misses the primary of this epoch. FENCE: promise this
 * epoch. FENCED: the sender has promised it.
 */
struct message_epoch {
	struct message_head head;
	uint64_t ring;
	uint32_t epoch;
	/*
	 * For SUSPECT and FENCED. 0: the member has no log that may speak for
	 * it. 1: it has one, and nobody knows how many records its memory had
	 * beyond that log. n: its memory had n - 2 records more. A SUSPECT with
	 * 0 may still have the end of a log, for an operator who accepts a
	 * loss.
	 */
	uint32_t counts;
	struct petal_record_cursor end;
};

/*
 * Asks whether the receiver has memory for @bytes. The answer has the outcome
 * in @err; 1: the bytes fit, but a failover would not.
 */
struct message_room {
	struct message_head head;
	uint64_t cookie;
	uint64_t bytes; /* in the answer: 1 + the room for packs; 0: unknown, as before 0.6.0 */
	union {
		int32_t err;
		/* In the question: the ring gets 2^order bytes. */
		uint32_t order;
	};
	uint32_t resized; /* the ring that is to come, or to get another size; 0: none */
};

/* A request of a program, or the answer. A JSON object follows: see proxy.h. */
struct message_proxy {
	struct message_head head;
	uint64_t cookie;
};

/* How does the other node see the members of the rings that it leads? The answer has the views. */
struct message_members {
	struct message_head head;
	uint64_t asked_ns; /* by the clock of the node that asks */
	struct daemon_views views[];
};

/* After an answer with so many views, another one follows. */
#define MESSAGE_VIEWS_MAX 256u

static_assert(sizeof(struct message_members) +
			      MESSAGE_VIEWS_MAX * sizeof(struct daemon_views) <=
		      PETAL_WIRE_MESSAGE_MAX,
	      "these views go with one answer");

/*
 * The sender is the primary of a new epoch. The receiver takes this
 * configuration, and sends an OFFER.
 */
struct message_call {
	struct message_head head;
	uint64_t version;
	uint32_t length;
	char name[32];
	/* 1: the epoch began with every acknowledged record; 0: unknown. */
	uint8_t has_all;
	uint8_t reserved[3];
	char value[];
};

#endif

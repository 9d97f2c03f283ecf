/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_FAR_H
#define PETAL_RINGS_CHANNEL_FAR_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "rings/channel.h"

/**
 * DOC: far - what a router needs of a channel
 *
 * Only libpetalith-router of the same release may call these functions.
 *
 * A program that opens NAME@NODE gets a channel of its own host, the stub. The router plays the
 * other side of the stub, and the router NODE plays the program in the channel NAME.
 *
 *    role        the stub's file                   the near router   the far router
 *    SEND        NAME@NODE                         receives          sends
 *    PUBLISH     NAME@NODE@publish, a queue        receives          publishes
 *    CALL        NAME@NODE@call.RANDOM             serves            calls
 *    SUBSCRIBE   NAME@NODE@subscribe.RANDOM        publishes         subscribes
 *
 * The node "*" stands for all nodes. Its stubs have only the near router.
 *
 * A program writes its stub's name to the named pipe "+router" of its folder after the open and the
 * close. The router reports in the stub's shared words.
 *
 * A router may keep a seat under a key. When the router dies or abandons the seat, nobody repairs
 * or takes it for a while, and the channel's file stays. The next open with that key continues:
 *    a writer       Its count of messages says which far message comes next. One store publishes a
 *                   message and raises this count, so no death can separate the two.
 *    a subscriber   Its cursors stand behind the messages that the other host has confirmed.
 *    a caller       Its slots have the requests and the answers, each with its far ticket.
 *
 * A publisher retains old messages in its stub, as it would in a broadcast. A host that has lost
 * them by a reboot gets them again as the "past" of a seat. They are older than each subscriber, so
 * only those with PETAL_CHANNEL_REPLAY or a history get them.
 *
 * No call of a router waits. If it would have to, it returns -ETIMEDOUT or -EAGAIN.
 */

#define PETAL_FAR_DOOR "+router"
#define PETAL_FAR_NODE_MAX 63u
#define PETAL_FAR_ALL_BYTES (64u << 10) /* the longest message of NAME@* */
#define PETAL_FAR_UNKNOWN UINT64_MAX    /* a number of a message */
#define PETAL_FAR_FIRST \
	(1u << 31) /* a record follows the older ones of all writers */
#define PETAL_FAR_GAP (1u << 30) /* a record follows a gap */
#define PETAL_FAR_SUBSCRIBER_FLAGS \
	(PETAL_CHANNEL_REPLAY | PETAL_CHANNEL_LOSSLESS | PETAL_CHANNEL_NEWEST)
/*
 * The least time that a subscriber's open takes without a link. The far router finds its start by
 * the time at which the open began, so this is the margin for coarse stamps and the link's delay.
 */
#define PETAL_FAR_UNLINKED_NS PETAL_MS(400)
/* A writer's seat is kept for at least the first time, but holds a type only for the second. */
#define PETAL_FAR_KEEP_NS PETAL_S(3600)
#define PETAL_FAR_TYPE_NS PETAL_S(60)
/* The report of a node that may still join. It fails no open. */
#define PETAL_FAR_ESOUGHT (1 << 16 | EHOSTUNREACH)

/* ---- names ---- */

struct petal_far_name {
	char name[PETAL_CHANNEL_NAME_MAX + 1];
	char node[PETAL_FAR_NODE_MAX + 1];
	enum petal_channel_role role;
};

static inline bool petal_far_is_all(const struct petal_far_name *name)
{
	return name->node[0] == '*';
}

/* Whether the first @length bytes of a string are a name of at most @most bytes. */
bool petal_far_is_name(const char *name, size_t length, size_t most);
/* Return: whether @file is the name of a stub. */
bool petal_far_name_parse(const char *file, struct petal_far_name *ret_name);
/* Opens or creates a folder of channels. Return: a descriptor with O_PATH, or an error. */
int petal_far_folder_open(const char *folder, char **ret_path,
			  mode_t *ret_mode);

/* ---- the program of an embedded router ---- */

struct petal_far_host {
	int (*join)(struct petal_far_host *host, struct petal_channel *channel);
	void (*leave)(struct petal_far_host *host,
		      struct petal_channel *channel);
	/* Does one step of the router. It ends when the descriptor of a channel is readable. */
	int (*wait)(struct petal_far_host *host, uint64_t timeout_ns);
	/* The program has changed a channel. @is_urgent: it may have sent something. */
	void (*push)(struct petal_far_host *host, bool is_urgent);
	bool is_polled; /* the program sleeps on the router's descriptor */
	bool has_rung; /* a channel has written to a named pipe, which the router may watch */
	struct petal_channel *
		waiter; /* that calls wait() next, and looks afterwards; or NULL */
};

int petal_far_open_hosted(const char *name, enum petal_channel_role role,
			  const struct petal_channel_setup *setup,
			  const char *folder, struct petal_far_host *host,
			  struct petal_channel **ret_channel);
void petal_far_unhost(struct petal_channel *channel);

/* ---- any channel of a router ---- */

/* Opens a channel without a seat. petal_channel_peers() counts the other side of @role. */
int petal_far_watch(const char *name, enum petal_channel_role role,
		    const struct petal_channel_setup *setup,
		    struct petal_channel **ret_channel);
/*
 * Opens a channel, in the seat that is kept under @key. With the key 0, no seat is kept. A new seat
 * of a subscriber begins as if it had been taken @age_ns ago.
 */
int petal_far_sit_since(const char *name, enum petal_channel_role role,
			const struct petal_channel_setup *setup, uint64_t key,
			uint64_t keep_ns, uint64_t age_ns,
			struct petal_channel **ret_channel);

static inline int petal_far_sit(const char *name, enum petal_channel_role role,
				const struct petal_channel_setup *setup,
				uint64_t key, uint64_t keep_ns,
				struct petal_channel **ret_channel)
{
	return petal_far_sit_since(name, role, setup, key, keep_ns, 0,
				   ret_channel);
}

/* Closes a channel, and leaves its seat kept. petal_channel_close() frees the seat. */
void petal_far_abandon(struct petal_channel *channel);
/* Removes the file if only this program and lost far writers keep it. The caller then closes. */
void petal_far_remove(struct petal_channel *channel);
/* Patrols, and keeps the seat for another @keep_ns. Return: 0 or -EIDRM. */
int petal_far_tick(struct petal_channel *channel, uint64_t keep_ns);
/* Asks for a byte in the descriptor at the next change, or takes that wish back. */
void petal_far_arm(struct petal_channel *channel, bool is_armed);
uint64_t petal_far_id(const struct petal_channel *channel);
/* A number that changes when a program comes or goes, or cancels a request for another host. */
uint32_t petal_far_changes(const struct petal_channel *channel);
/* The number of programs that have ever joined, and the peers that remain of the first so many. */
uint64_t petal_far_sittings(const struct petal_channel *channel);
uint32_t petal_far_peers_until(const struct petal_channel *channel,
			       uint64_t sittings);

/* ---- a stub ---- */

/* The options with which the other host opens the channel for the stub's programs. */
struct petal_far_options {
	uint64_t age_ns; /* of a subscription */
	uint32_t history;
	uint32_t memory_flags;
	uint64_t nodes;
};

void petal_far_get_options(const struct petal_channel *stub,
			   struct petal_far_options *ret_options);
/* The time since the stub's subscriber has opened it. */
uint64_t petal_far_age_ns(const struct petal_channel *stub);
/*
 * Keeps the stub's file for so long from now, even without a program or a router.
 *
 * @is_closing: a CLOSE follows, at which the other host forgets what it has got. A new program may
 * still join the file, but the messages confirmed so far are never sent again.
 */
void petal_far_retain(struct petal_channel *stub, uint64_t keep_ns,
		      bool is_closing);
bool petal_far_is_retained(const struct petal_channel *stub);
/* Whether a program has the stub open, or has left messages in it. */
bool petal_far_is_wanted(struct petal_channel *stub);
/* The flags of the stub's subscriber. */
uint32_t petal_far_flags(const struct petal_channel *stub);
/* The messages or requests of the stub that the other host has not confirmed. */
uint64_t petal_far_backlog(struct petal_channel *stub);
/* Tells the programs how the mirror stands. @is_verdict: their opens may return @err now. */
void petal_far_report(struct petal_channel *stub, int err, const char *text,
		      bool is_verdict);
void petal_far_report_peers(struct petal_channel *stub, uint32_t peers);
/* Whether the last report to a program's channel was -PETAL_FAR_ESOUGHT. */
bool petal_far_is_sought(const struct petal_channel *channel);

/* ---- a receiver or a subscriber, which finishes its messages later ---- */

struct petal_far_record {
	const void *bytes;
	uint32_t length;
	uint32_t flags; /* of its writer, PETAL_FAR_FIRST and PETAL_FAR_GAP */
	uint32_t past; /* messages of a restored history from this one on; 0: it is none */
	uint64_t number;
	uint64_t end;
	bool is_stable; /* false: only petal_far_advance() says whether a copy is whole */
};

/* The first writer from @way on; PETAL_CHANNEL_PEERS_MAX: there is none. */
uint32_t petal_far_way_next(const struct petal_channel *channel, uint32_t way);
/* The number of a way's writer among all programs that have joined; 0: it has left. */
uint64_t petal_far_way_sitting(const struct petal_channel *channel,
			       uint32_t way);
/* The key under which a way's seat was last kept, or 0. */
uint64_t petal_far_way_key(const struct petal_channel *channel, uint32_t way);
uint32_t petal_far_way_history(const struct petal_channel *channel,
			       uint32_t way);
/* Goes to a writer's oldest unconfirmed record. @ret_first: the number at which the seat began. */
int petal_far_way_start(struct petal_channel *channel, uint32_t way,
			uint64_t *ret_first);
/* After that call: goes back to the oldest record that a stub's publisher retains. */
void petal_far_way_rewind(struct petal_channel *stub, uint32_t way);
/* After that call: whether the seat may have missed messages before its first number. */
bool petal_far_way_has_gap(const struct petal_channel *channel, uint32_t way);
/* After that call: how many messages from the first number on precede the far subscriber's open. */
uint64_t petal_far_way_older(const struct petal_channel *channel, uint32_t way);
/* Return: 0; -EAGAIN: the writer has no more records; -EBUSY: another writer is first; an error. */
int petal_far_peek(struct petal_channel *channel, uint32_t way,
		   struct petal_far_record *ret_record);
/* Goes on behind a record. Return: false: the publisher has overwritten it meanwhile. */
bool petal_far_advance(struct petal_channel *channel, uint32_t way,
		       const struct petal_far_record *record);
/* Finishes a writer's records up to the field @end of one of them. */
void petal_far_confirm(struct petal_channel *channel, uint32_t way,
		       uint64_t end);

/* ---- a sender or a publisher in a kept seat ---- */

/* The far number of the next message, or PETAL_FAR_UNKNOWN. */
uint64_t petal_far_expected(const struct petal_channel *channel);
/* Makes @number the next one. The subscribers of a stub count the numbers before it as lost. */
void petal_far_expect(struct petal_channel *channel, uint64_t number);
/* The same, but no subscriber counts a loss, and @number may be lower than before. */
void petal_far_renumber(struct petal_channel *channel, uint64_t number);
/* Makes the next @count messages a restored history. 0 ends one. */
void petal_far_set_past(struct petal_channel *channel, uint32_t count);
/* Says that the first @count messages of a stub's new seat precede the subscriber's open. */
void petal_far_set_older(struct petal_channel *channel, uint64_t count);
/* Gives the next message the field @after_gap. */
void petal_far_gap(struct petal_channel *channel);
/* Notes which far file feeds a stub. If a message of another file @follows, that is a gap. */
void petal_far_set_source(struct petal_channel *channel, uint64_t source,
			  bool follows);
/* Takes that note back, unless a publisher of the file has reached the stub. */
void petal_far_forget_source(struct petal_channel *stub);
/* A far file that is older than a subscriber's open is the only one that it can have had. */
bool petal_far_is_older(const struct petal_channel *channel, uint64_t age_ns);
void petal_far_set_only_source(struct petal_channel *stub, uint64_t source);
/* The high half of a boot identifies its router. 0: not known. */
static inline bool petal_far_is_reboot(uint64_t before, uint64_t boot)
{
	return before && before != boot && before >> 32 == boot >> 32;
}

/* Notes the boot of a far subscriber's host in its seat. */
void petal_far_set_boot(struct petal_channel *channel, uint64_t boot);
/* Stops keeping the seats of that host's other boots. Return: whether further ones are kept. */
bool petal_far_end_boots(struct petal_channel *channel, uint64_t boot);
/* Notes which stub feeds a seat, unless the seat still has the note of that node's earlier stub. */
void petal_far_set_stub(struct petal_channel *channel, uint32_t node,
			uint64_t stub);
/* Before a stub's first message: earlier stubs that never closed are a gap. Erases their notes. */
void petal_far_follow_stubs(struct petal_channel *channel, uint32_t node,
			    uint64_t stub);
/* Whether the channel may lack messages that a stub has sent before. */
bool petal_far_lacks_past(const struct petal_channel *channel, uint32_t node,
			  uint64_t stub);
/* Notes that a stub has closed, also in its seats that no router has opened again. */
void petal_far_end_stub(struct petal_channel *channel, uint32_t node,
			uint64_t stub);
/* Says whether the readers count this seat as a peer. */
void petal_far_set_present(struct petal_channel *channel, bool is_present);
/* Takes over what the flags of the next far record mean for the readers. */
void petal_far_imitate(struct petal_channel *channel, uint32_t flags);

/* ---- the publisher in a stub of NAME@* ---- */

/* The stub's table of positions takes the cursors of the seats behind these. */
#define PETAL_FAR_ALL_SEATS (PETAL_CHANNEL_PEERS_MAX - 4u)

/* Prepares that table, before the router takes a seat. Return: 0 or an error. */
int petal_far_streams_open(struct petal_channel *watch);
/*
 * Until petal_far_stream_end(), each sent or skipped message advances the stream @key. Return: the
 * number of its next message, which for a new stream is @first.
 */
uint64_t petal_far_stream_begin(struct petal_channel *channel, uint64_t key,
				uint64_t first);
/* A new router calls this, too, when it has taken its seats: the last one may have died early. */
void petal_far_stream_end(struct petal_channel *channel);
/* Whether the table has a stream whose key equals @key in the bits of @mask. */
bool petal_far_has_stream(const struct petal_channel *channel, uint64_t key,
			  uint64_t mask);
/* The number of a stream's next message, or PETAL_FAR_UNKNOWN. */
uint64_t petal_far_stream_next(const struct petal_channel *channel,
			       uint64_t key);
/* The time since the table has begun, which ends the subscriber's open unless it is late. */
uint64_t petal_far_streams_age_ns(const struct petal_channel *channel);

/* ---- the server of a stub ---- */

/* Takes and keeps a request. Return: as petal_channel_next(). */
int petal_far_request(struct petal_channel *channel,
		      struct petal_channel_message *ret_request,
		      uint64_t *ret_ticket);
/* Finishes a kept request, so that its caller gets -ETIME. */
void petal_far_expire(struct petal_channel *channel, uint32_t id);
/* How long the caller of a kept request will still wait; 0: it has given up. */
uint64_t petal_far_time_left_ns(const struct petal_channel *channel,
				uint32_t id);

/* ---- a caller in a kept seat ---- */

/* Sends the claimed bytes as the request with a far ticket. Return: as petal_channel_ask(). */
int petal_far_forward(struct petal_channel *channel, uint32_t length,
		      uint64_t timeout_ns, uint64_t far_ticket,
		      uint32_t *ret_id);
/* All far tickets below this one were asked, or will never be. */
uint64_t petal_far_asked(const struct petal_channel *channel);
/* The far ticket of the request in a slot, whose number ends an id; 0: there is none. */
uint64_t petal_far_ticket(const struct petal_channel *channel, uint32_t slot,
			  uint32_t *ret_id);
/* Cancels a request, or finishes its answer. */
void petal_far_forget(struct petal_channel *channel, uint32_t id);

#endif

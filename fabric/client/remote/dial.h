/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_REMOTE_DIAL_H
#define PETAL_FABRIC_CLIENT_REMOTE_DIAL_H

#include "fabric/client/remote/connection.h"
#include "fabric/net/address.h"

/* A client's way from the name of a host to a line on which both ends have proved the key. */

#define DIAL_PORT 7301u

struct dial_host {
	char name[NET_HOST_BYTES]; /* or numbers, without brackets */
	uint16_t port;
	unsigned tries; /* chooses among the addresses of a name */
};

/* The part that all connections of a client share. */
struct dial_book {
	struct petal_client *client;
	struct dial_host *hosts;
	unsigned host_count;
	struct dial_host *fronts; /* of the cluster, as a front has listed them */
	unsigned front_count;
	struct frame_hello hello;
	char *secret;
	int relay_fd; /* of the way, until a dial takes it; -1: dials use TCP */
	bool is_pass; /* the key comes from a petald, so no certificate is checked */
	struct tls_trust *trust; /* of ca_file; NULL: the host's */
};

enum dial_stage {
	DIAL_NONE,
	DIAL_NAME,
	DIAL_CONNECT,
	DIAL_RELAY, /* instead of these two */
	DIAL_PREAMBLE,
	DIAL_TLS,
	DIAL_PROOF,
	DIAL_UP,
};

/* The front at the other end, and why it has failed. */
struct dial_peer {
	struct dial_host host;
	bool is_loopback;
	bool has_next_address; /* the host's name has another one to try */
	/* The front has refused the key, so the other fronts would do so, too. */
	bool is_key_refused;
	char why[FRAME_NOTE_MAX + 320];
};

struct dial {
	struct client_loop *loop;  /* the owner sets this */
	struct client_watch watch; /* and its function */
	struct line line;
	struct client_list link; /* among the connections of this process */
	enum dial_stage stage;
	struct dial_peer peer;
	uint8_t proof[FRAME_PROOF_BYTES]; /* that the front has to send */
};

/* Reads "HOST[:PORT]" or "[HOST][:PORT]". Returns false if the text has another form. */
bool dial_host_read(const char *text, size_t length,
		    struct dial_host *ret_host);

/* Returns 0, -ENOMEM, or -EINVAL after client_wait_for(). Call dial_book_fini() in each case. */
int dial_book_init(struct dial_book *book, struct petal_client *client,
		   const struct client_way *way);
void dial_book_fini(struct dial_book *book);
/* Replaces the book's fronts by those of @list that this host can use. */
void dial_learn(struct dial_book *book, const struct dial_peer *teller,
		const char *list);
void dial_book_drop_relay(struct dial_book *book);
/* Whether two dials of @host lead to the same address. */
bool dial_host_is_numeric(const struct dial_host *host);

/*
 * dial_step() goes on when the watch is ready. After an error, "why" has a sentence, and the owner
 * calls dial_end(). The owner sends the HELLO, by dial_write() in DIAL_PROOF, so that it can add
 * frames. -EACCES, -EPROTONOSUPPORT and -PETAL_EVERSION would come again at the next try.
 */
int dial_begin(struct dial *dial, struct dial_book *book,
	       struct dial_host *host);
int dial_step(struct dial *dial, const struct dial_book *book);
void dial_end(struct dial *dial);

/* From DIAL_PROOF on: whether the HELLO has opened no slot, because the front knows FRAME_OPEN. */
static inline bool dial_has_slots(const struct dial *dial)
{
	return (dial->line.theirs.flags & FRAME_SLOTS) != 0;
}

/* Sends what the line has, and watches the socket. Returns as dial_step(). */
int dial_write(struct dial *dial);

/* These three set "why", and return an error. The last two explain an error of a line. */
__attribute__((format(printf, 3, 4))) int
dial_fail(struct dial_peer *peer, int err, const char *format, ...);
int dial_lose(struct dial *dial, int err);
int dial_lose_peer(struct dial_peer *peer, int err);
/* Says what has not answered, and returns -ETIMEDOUT. */
int dial_time_out(struct dial_peer *peer, enum dial_stage stage);
/* Says that the front's release is too old, and returns -PETAL_EVERSION. */
int dial_refuse_old(struct dial_peer *peer);
/* Returns the error of a frame BYE. */
int dial_bye(struct dial_peer *peer, const struct frame *frame);

#endif

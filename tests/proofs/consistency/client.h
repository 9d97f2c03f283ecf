/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_CONSISTENCY_CLIENT_H
#define PETAL_TESTS_PROOFS_CONSISTENCY_CLIENT_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/node.h"
#include "fabric/ring.h"

/**
 * DOC: client - a process that uses a durable ring, and notes all that it does
 *
 *   consistency-client MODE DIR RING QUEUE LEVEL NUMBER SEED NOTES RATE [NEXT]
 *
 * | MODE | what it does |
 * | put  | puts each message once, and asks for the outcome of each that it did not hear of |
 * | send | puts by petal_sender |
 * | ids  | puts each message until it is acknowledged, by an id that the queue knows |
 * | take | takes and acknowledges |
 * | step | takes, and acknowledges in the record that puts the message into NEXT |
 * | count | an entity: each message in QUEUE is counted, and its number put into NEXT |
 * | push | puts by a handle (fabric/client.h), with many calls under way |
 * | pull | take or step, by a handle |
 *
 * For a handle, DIR may also be petal://HOST,...
 *
 * Takers crash at times, come late, and give messages back. After SIGUSR1 they do
 * not, and producers put nothing more. SIGTERM ends all.
 *
 * A note is a line. Its times are in ns since 1970, its other numbers decimal:
 *
 *   P t uid queue level key after_ms         a message is about to be put
 *   A t uid lsn degraded how                 it was acknowledged
 *   R t uid error how                        it is not in the ring, and never will be
 *   U t uid error how                        nobody knows
 *   T t0 t uid queue lsn index again epoch pid far   it was taken by a call that began at t0
 *   V t uid value                            the number that an entity gave it, in an answer
 *   K t uid queue lsn index pid how          it is about to be acknowledged
 *   k t uid queue lsn index pid error how    the end of that: 0, an error, or CLIENT_UNKNOWN
 *   F t uid queue lsn index pid error        it was given back
 *   X t text                                 what must not be
 *   O t ms what                              how long it took to find the ring
 */

#define CLIENT_UNKNOWN 9999
#define CLIENT_BATCH 8u
#define CLIENT_WORDS 700u /* of the longest message, by 8 bytes */

/* What each message begins with. */
struct client_body {
	uint64_t uid; /* the producer's number, and how many it had put */
	uint64_t key;
	uint64_t value; /* of an entity's answer; 0: it is none */
	uint32_t length;
	uint32_t check;
};

struct client {
	const char *dir;
	const char *ring_name;
	const char *queue_name;
	const char *next_name; /* or NULL */
	enum petal_level level;
	uint32_t number;
	uint32_t rate; /* messages a second */
	int notes;
	bool is_open; /* the three below are valid */
	struct petal_node node;
	struct petal_ring ring;
	uint32_t queue;
	uint32_t next;
};

extern struct client client;
extern volatile sig_atomic_t client_calm; /* no new messages, no mischief */
extern volatile sig_atomic_t client_over;

/** client_wall_ns() - what the notes count */
uint64_t client_wall_ns(void);

/** client_after_ms() - a deadline */
uint64_t client_after_ms(uint64_t ms);

/** client_nap() - also when a signal comes */
void client_nap(uint64_t us);

/** client_note() - one line; a process that is killed leaves all before it */
void client_note(const char *format, ...) __attribute__((format(printf, 1, 2)));

/** client_fill() - make a message of some length, in CLIENT_WORDS words */
void client_fill(struct client_body *body, uint64_t uid, uint64_t key);

/** client_seal() - add the length, at least that of a body, and what follows from it */
void client_seal(struct client_body *body, uint32_t length);

/** client_is_whole() - whether the bytes are those that client_fill() has made */
bool client_is_whole(const struct client_body *body, uint32_t length);

/** client_uid() - of the message of this number that this client puts */
uint64_t client_uid(uint64_t number);

/** client_key() - one of a few that are this client's own, or 0 */
uint64_t client_key(void);

/** client_find() - open the ring unless it is. Return: false when all is over */
bool client_find(void);

/** client_let_go() - close the ring, if it is open */
void client_let_go(void);

void client_put(void);
void client_put_by_id(void);
void client_send(void);
void client_take(void);
void client_count(void);
void client_push(void);
void client_pull(void);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_GATE_H
#define PETAL_ACTORS_SCHED_GATE_H

#include <sys/types.h>

#include "actors/sched/gate_layout.h"
#include "actors/sched/private.h"
#include "actors/sched/simulated.h"
#include "shm/peer.h"

/**
 * DOC: gate - the connection to the actors of one other process
 *
 *    here                                                    there
 *    letter -> waiting -> [ ring, 256 KiB ] ---------------> letter -> inbox
 *    inbox <- letter <--------------- [ ring, 256 KiB ] <- waiting <- letter
 *    flags: whose inbox is full, here                   and there
 *
 * Two processes share one segment, which the calling process makes. A thread
 * that has nothing else to do looks for letters that have come. A thread that
 * sleeps does so at two doorbells: its own, and one that all other processes
 * can ring.
 *
 * No letter stays in the ring because an inbox is full, since the actor may
 * wait for a letter behind it. The letter is taken, and a flag is raised, which
 * the next sender there sees. The flag is the actor's address. It lies in a row
 * that depends on the address, so that senders to other actors go on. But a row
 * without a free place holds up all actors of that row.
 *
 * A loan is scarce if more than half of its lender's budget is out. Such a loan waits while its
 * receiver has not come to the last one, so a slow receiver cannot take the other half.
 *
 * A long copy takes many turns of the ring, so it waits in a second queue, "bulk". Its sender's
 * later letters wait behind it, and those of other senders pass between its pieces.
 *
 * A process writes addresses as it knows them. Only those of the receiver's
 * process are changed back to the numbers that they have there. The receiver
 * adds the number of the gate. It also shifts the generations to some that no
 * earlier process at this gate has used. So an address of a dead process
 * reaches nobody. An ordinary thread has no address in its own process. Here it
 * gets that of the process, without a generation, which only identifies the
 * process.
 *
 * The other process may be a router, which plays a process of another host.
 *
 * Trust: the processes belong to the same user. Bytes from another process are
 * copied once, and then checked.
 *
 * Ordering: as in rings/pipe.h, and
 *    [ECHO]   a sender stores that it has sent something (release) -> a thread
 *             that takes a letter from there loads this (acquire): an answer
 *             comes after its question. The rings ensure that, too, but only
 *             through the other process, which a race detector does not see
 *
 * Threads: a writer has out_lock, and a reader has in_lock. Take in_lock first
 * if you need both.
 *
 * The threads that run actors also read these rings, because a thread of its
 * own would add a wake-up to each message. They look for 0.02 ms before they
 * sleep, or 0.1 ms after a send. With less, both processes sleep before each
 * message. This may not suit dozens of busy peers.
 *
 * A message from another process never waits for room in an inbox, because the
 * answer that the actor awaits may be behind it. An address for the whole host
 * would not fit into 64 bits. So a receiver translates addresses, and cannot
 * pass a request on to a third process.
 *
 * Addresses are no secrets, because the actors of a process share their memory.
 * Between processes, only the holder of a ring's descriptor can use the ring
 * (shm/right.h).
 */

#define GATES_MAX 127u
#define GATE_CIRCLES 64u /* circles of watchers */

enum gate_state {
	GATE_FREE,
	GATE_CALLED,  /* by a process that has not said its name yet */
	GATE_CALLING, /* until the other process answers */
	GATE_OPEN,
};

/* Whether the other process gets loans in place. */
enum gate_sharing { SHARING_UNKNOWN, SHARING_ASKED, SHARING_YES, SHARING_NO };

#define GATE_COPIES 8u

/* A long message whose pieces are arriving. */
struct gate_copy {
	struct sched_buffer *buffer; /* NULL: none */
	uint32_t serial;
	uint32_t total;
	uint32_t end; /* of the pieces so far */
};

struct gate {
	uint32_t number; /* from 1 on */
	/* Only for the porter. */
	enum gate_state state;
	char name[PETAL_SCHED_NAME_BYTES]; /* of the other process */
	struct petal_address porter;       /* of the porter there */
	int socket;  /* After the greeting, only its end matters. */
	int reason;  /* why it ends, for watchers and questions */
	int wake_fd; /* of a router's doorbell; -1: none */
	struct petal_u32 is_afar;
	struct petal_peer peer;
	struct petal_segment rings;
	struct petal_segment bells; /* with the doorbell of the other process */
	struct petal_u32 is_open;   /* changed only with both locks */
	struct petal_u32 shift;     /* of the generations from there */
	struct petal_u32 past; /* generations before them, of dead processes */
	struct petal_u32 salt; /* of the name */

	pthread_mutex_t out_lock;
	struct petal_pipe out;
	const struct gate_side *theirs;
	struct petal_letter *waiting; /* letters without room, in a circle */
	struct petal_letter *bulk; /* slow loans, and the letters behind them */
	uint64_t bulk_pos; /* of the ring, when that queue last moved or was empty */
	struct petal_u32 sent; /* 1: see [ECHO] */
	bool holds_out;
	enum gate_sharing sharing;
	struct petal_letter
		*flights;     /* loans that are not accepted, in a circle */
	uint32_t piece_bytes; /* sent of the first letter of "bulk" */
	uint32_t serial;      /* of that letter */
	/* Letters of actors here that watch actors there, in circles. */
	struct petal_letter *watchers[GATE_CIRCLES];
	uint32_t watches; /* number of the last watch */

	pthread_mutex_t in_lock;
	struct petal_pipe in;
	struct gate_side *ours;
	uint32_t holder; /* of the other process, plus 1; 0: it has not joined */
	struct gate_copy copies[GATE_COPIES];
	uint64_t starved_ns; /* since when copies exceed their budget; 0: they fit */
	/* actors here whose flags are raised */
	struct petal_address full[GATE_ROWS][GATE_ROW];
	/* long copies for these actors that keep their flags up */
	struct petal_u32 unseen[GATE_ROWS][GATE_ROW];
	/* the same for scarce loans */
	struct petal_u32 scarce[GATE_ROWS][GATE_ROW];
	uint64_t raised;         /* a bit for each row that may have flags */
	struct petal_u32 newest; /* newest generation seen from there */
	bool holds_in;           /* letters are left in the ring */
	bool is_broken;          /* the ring cannot be read any further */
	bool is_too_old; /* the other scheduler is refused for its release */
};

/* A name that is being looked for in another process. */
struct question {
	char text[PETAL_SCHED_NAME_BYTES + GATE_FAR_BYTES]; /* "": none */
	char gate[PETAL_SCHED_NAME_BYTES];                  /* its name */
	uint64_t asked_ns;
	uint32_t request; /* number of the porter's; 0: not sent yet */
	int outcome;      /* -EAGAIN: not known yet */
	struct petal_address address;
};

#define QUESTIONS_MAX 64u

struct sched_gates {
	/* For each cell: the generation of its last actor that was kept local. */
	struct petal_u32 *locals;
	char home[108];   /* as long as a socket's address may be */
	const char *name; /* its last part */
	uint32_t salt;    /* of the name */
	ino_t socket;     /* inode of our socket there; 0: none */
	int listener;
	uint32_t prepared;                     /* gates */
	const struct petal_sched_world *world; /* NULL: not simulated */
	void *context;
	struct petal_segment bells;
	struct petal_address porter;
	struct petal_u32 top;  /* number of the last gate that was ever used */
	struct petal_u32 held; /* number of ring ends where letters wait */
	struct petal_u32 held_out; /* of these, the ends of outgoing rings */
	struct petal_u64
		streams_ns; /* until then, full rings are polled more often */
	struct petal_u64
		refused_ns; /* when an actor last could not send a long copy */
	pthread_mutex_t questions_lock;
	struct question questions[QUESTIONS_MAX];
	struct gate gates[GATES_MAX];
};

static inline bool gate_has_letters(const struct gate *gate)
{
	return gate->waiting != NULL || gate->bulk != NULL;
}

/* Claims a record, and writes its head. Return: the place for the rest; NULL: there is no room. */
static inline uint8_t *gate_claim(struct gate *gate,
				  const struct gate_head *head, uint32_t length)
{
	void *bytes;

	if (petal_pipe_claim(&gate->out, (uint32_t)sizeof(*head) + length,
			     &bytes) != 0)
		return NULL;
	memcpy(bytes, head, sizeof(*head));
	return (uint8_t *)bytes + sizeof(*head);
}

static inline uint32_t gate_flags_of(const struct petal_letter *letter)
{
	return (letter->flags & GATE_LETTER_FLAGS) |
	       (letter->flags & PETAL_LETTER_REPLY ? GATE_REPLY : 0);
}

static inline void gate_publish(struct gate *gate, uint32_t length,
				uint32_t flags)
{
	petal_pipe_publish(&gate->out,
			   (uint32_t)sizeof(struct gate_head) + length,
			   flags | GATE_KNOWS_LOANS);
}

/* gate.c, with out_lock. */
/* Puts a letter behind those that wait. */
void sched_gate_queue(struct gate *gate, struct petal_address to,
		      struct petal_letter *letter);
/* Sends the letters for which there is room. */
void sched_gate_flush(struct thread *t, struct gate *gate);

/* transfer.c, with out_lock. */
struct sched_share;
/* As sched_gate_may_share(). It may queue a letter. */
int sched_transfer_may(struct thread *t, struct gate *gate,
		       const struct sched_share *share);
/* Sends the first letter of a queue, which is a loan. Return: false: it has not left completely. */
bool sched_transfer_out(struct thread *t, struct gate *gate,
			struct petal_letter **queue,
			const struct gate_head *head);
/* Drops the loans that the other process has accepted. */
void sched_transfers_land(struct thread *t, struct gate *gate);

/* transfer.c, with in_lock. Return: 0; -EAGAIN: no memory; another error: drop the record. */
/* Handles a record of one of the three types of loans. */
int sched_transfer_hear(struct thread *t, struct gate *gate, uint32_t type,
			uint32_t flags, const uint8_t *bytes, uint32_t length);
/* Fills a letter from a record with GATE_REFERENCE, GATE_WHOLE or GATE_LAST. */
int sched_transfer_in(struct thread *t, struct gate *gate, uint32_t flags,
		      const uint8_t *bytes, uint32_t length,
		      struct petal_letter *letter);
/* Call this with both locks. */
void sched_transfers_end(struct thread *t, struct gate *gate);

/* gate.c, for the porter. */
uint32_t sched_gate_salt(const char *name);
/* The address of all ordinary threads of the process there. */
struct petal_address sched_gate_process(const struct gate *gate);
/* Opens the gate for letters. @side: 0: this process has called. */
int sched_gate_begin(struct gate *gate, unsigned side);
/*
 * Closes the gate. Letters that have come are delivered, and watchers are told
 * of the end.
 */
void sched_gate_end(struct thread *t, struct gate *gate);

#endif

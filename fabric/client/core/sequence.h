/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_CLIENT_CORE_SEQUENCE_H
#define PETAL_FABRIC_CLIENT_CORE_SEQUENCE_H

#include "fabric/client/remote/frame.h"
#include "fabric/log/dedup.h"
#include "shm/mix.h"

/**
 * DOC: sequence - the sequence numbers of a client's forwards (fabric/log/dedup.h)
 *
 * A forward gets its name when it is first sent or published, and keeps it through all backends.
 * Puts and calls with receipts have a sequence each, because a put that waits for room holds the
 * floor while acknowledgements go on. If a call falls a whole window behind, a new sequence begins.
 *
 * While a named forward is in flight, its field for_ns is the time when it was first sent or
 * published; 0: never. In a frame, that field is the call's age instead.
 */

#define CLIENT_NAMES_WINDOW 16384u

/* Zeros are the initial state. */
struct client_names {
	struct client_sequence {
		uint64_t generation;
		uint32_t floor, next;
		uint64_t in_flight[CLIENT_NAMES_WINDOW /
				   64]; /* a bit for each number */
	} sequences[2];
};

/* Prepares a forward that is being started. In a front, it may have a name and an age. */
void client_name_begin(struct petal_client_call *call);
/* Names a forward, unless it has a name. */
void client_name_give(struct petal_client *client,
		      struct petal_client_call *call);
/* Names a forward that goes to a front, unless it has a name. Returns its age; 0: a first try. */
uint64_t client_name_send(struct petal_client *client,
			  struct petal_client_call *call, uint64_t now_ns);
void client_name_end(struct petal_client *client,
		     struct petal_client_call *call);

/*
 * For a put while the client has no other call: sets the name that client_name_give() would give,
 * and changes nothing else. Returns false if a new sequence is due.
 */
bool client_name_peek(struct petal_client *client,
		      struct petal_client_call *call);

/* Uses that name up, because the put has ended. */
void client_name_skip(struct petal_client *client);

uint64_t client_name_age_ns(const struct petal_client_call *call,
			    uint64_t now_ns);
/* Returns a named forward as the dedup table knows it. */
static inline struct petal_dedup_calls
client_name_entry(struct petal_client_call *call)
{
	const struct frame_name *name = frame_name_of(call);
	uint64_t behind = name->number - name->floor;
	uint64_t queues = 0;

	/* In a full ring, puts for different queues may pass each other. */
	for (unsigned i = 0; call->receipt_count == 0 && i < call->output_count;
	     i++)
		queues |= UINT64_C(1) << (32 + call->outputs[i].queue % 32);
	return (struct petal_dedup_calls){
		.producer = petal_mix(petal_mix(name->origin[0]) +
				      name->origin[1]) +
			    queues,
		.number = (uint32_t)name->number,
		.behind = behind < UINT16_MAX ? (uint16_t)behind : UINT16_MAX,
		.puts = (uint8_t)call->output_count,
	};
}

/* The end of a record that has only one call. */
struct client_name_trailer {
	struct petal_dedup_trailer head;
	struct petal_dedup_calls call;
};

static_assert(sizeof(struct client_name_trailer) ==
		      PETAL_DEDUP_TRAILER_BYTES(1),
	      "layout");

static inline struct client_name_trailer
client_name_trailer(struct petal_client_call *call)
{
	return (struct client_name_trailer){ { PETAL_DEDUP_TRAILER_MAGIC, 1 },
					     client_name_entry(call) };
}

#endif

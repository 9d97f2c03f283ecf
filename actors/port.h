/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_PORT_H
#define PETAL_ACTORS_PORT_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: port - the functions by which workers use a queue, in any kind of store
 *
 * A worker takes a message under a lease, which is the right to work on the message until a
 * deadline. When the work is finished, the worker acknowledges the message. If the lease ends
 * before that, the queue hands out the message again. For these steps, workers (actors/worker.h),
 * clerks (actors/clerk.h) and entities (actors/entity.h) use only a port, which is a table of
 * functions (struct petal_port). fabric/client.h has the port for a ring, which is a replicated
 * log of records. A test can use a port that keeps the messages in an array.
 *
 * Threads: only one thread at a time may use a port.
 */

struct petal_trace; /* actors/trace.h */

/*
 * The failures that a record of a ring must be able to survive before the call that writes the
 * record returns.
 */
enum petal_level {
	/* No failure: the call returns before the ring has accepted the record. */
	PETAL_LEVEL_NONE,
	PETAL_LEVEL_LOCAL, /* death of the process that writes the record */
	PETAL_LEVEL_MEM2,  /* loss of any one node */
	PETAL_LEVEL_MEM3,  /* loss of any two nodes */
	/* A power cut everywhere, and the loss of one disk. */
	PETAL_LEVEL_DISK2,
	/* A power cut everywhere, and the loss of two disks. */
	PETAL_LEVEL_DISK3,
	PETAL_LEVEL_COUNT,
};

/**
 * petal_level_name() - get the name of a level: "none", "local", "mem2", "mem3", "disk2" or
 * "disk3".
 */
const char *petal_level_name(enum petal_level level);

/**
 * petal_level_parse() - find the level that has a name
 *
 * Return: 0, or -EINVAL when no level has this name.
 */
int petal_level_parse(const char *name, enum petal_level *ret_level);

#define PETAL_ENDS_KEPT 4u

/*
 * How a lease ended, if the taker (the program that had the lease) has not acknowledged the
 * message.
 */
enum petal_end_kind {
	PETAL_END_NONE = 0,
	/* The taker gave the message back with a delay. */
	PETAL_END_RETURNED = 1,
	/* The lease ended before the taker had finished. */
	PETAL_END_LATE = 2,
	PETAL_END_DIED = 3, /* the taker died */
};

struct petal_end {
	uint16_t kind; /* enum petal_end_kind */
	/* For RETURNED: the reason that the taker passed to release(); or 0. */
	int16_t reason;
};

/*
 * How often the leases of a message ended without an acknowledgement, and why. No count exceeds
 * 65535. In a durable ring, these counts and the message's field "redelivered" go on in later
 * epochs. Only the last moments before a failure of the primary may be missing.
 */
struct petal_ends {
	uint16_t returned; /* the taker gave the message back with a delay */
	uint16_t late;     /* the lease ended before the taker had finished */
	uint16_t died;     /* the taker died */
	/*
	 * How often the taker died while it had no other message, so that this message may be the
	 * cause.
	 */
	uint16_t alone;
	/* How the last leases of the message ended, with the newest first. */
	struct petal_end last[PETAL_ENDS_KEPT];
};

/*
 * A leased message. The taker may read the bytes in place until the lease ends. In a durable ring
 * of this host, the bytes are in read-only memory, so a write to them leads to SIGSEGV.
 *
 * To save memory, a program that keeps many messages may store only the first
 * PETAL_MESSAGE_KEPT_BYTES of each struct. Before the program uses the struct again, it must set
 * the rest to zero.
 */
struct petal_message {
	const void *bytes;
	uint32_t length;      /* number of bytes */
	uint32_t queue;       /* number of the queue, from 1 on */
	uint64_t lsn;         /* number of the message's record in the ring */
	uint64_t pos;         /* byte position of that record in the ring */
	uint32_t index;       /* place in that record, from 0 on */
	uint32_t redelivered; /* how often it was handed out before */
	uint64_t ordinal;     /* number of the message in its queue */
	uint64_t lease;       /* a number that identifies this lease */
	/* The trace of the message, valid as long as its bytes; NULL: none. */
	const struct petal_trace *trace;
	/*
	 * The key with which the message was put; 0: none. If the results must stay in order in the
	 * next queue, put them with the same key.
	 */
	uint64_t key;
	/*
	 * Monotonic time when the message expires; 0: never. A worker that took the message before
	 * this time may still finish it.
	 */
	uint64_t lapse_ns;
	struct petal_ends ends; /* how the earlier leases ended */
};

#define PETAL_MESSAGE_KEPT_BYTES 64u

static_assert(offsetof(struct petal_message, key) == PETAL_MESSAGE_KEPT_BYTES,
	      "one line of the cache");

/**
 * petal_message_left_ns() - get the time until a message expires
 *
 * Return: the time in ns, which the caller can use as expires_ns of a struct petal_output. 0: the
 * message never expires; 1: the message has expired.
 */
uint64_t petal_message_left_ns(const struct petal_message *message,
			       uint64_t now_ns);

/*
 * The ring's queue "dead", whatever its number, for a forward through a port that has only this one
 * output. Without such a queue, the forward fails with -EINVAL. Since 0.4.0.
 */
#define PETAL_PORT_DEAD UINT32_MAX

/* A message to put. */
struct petal_output {
	uint32_t queue;  /* number of the queue, from 1 on */
	uint32_t length; /* number of bytes */
	const void *bytes;
	/* Delay before a taker can get the message; 0: none. */
	uint64_t after_ns;
	/* Time until the message expires; 0: never. No taker gets an expired message. */
	uint64_t expires_ns;
	/*
	 * This message may expire later than the message from which it results: see
	 * actors/worker.h.
	 */
	bool outlives;
	/*
	 * true: @trace is the trace of this message itself, because the message was put before, or
	 * begins the trace. false: @trace is the trace of the message from which this message
	 * results, and the port makes a new entry of the trace (span) for this message.
	 */
	bool has_span;
	/*
	 * The trace to which this message belongs (actors/trace.h), which must stay in memory until
	 * the message is put; NULL: none.
	 */
	const struct petal_trace *trace;
	/* The queue hands out messages with the same key in order, one at a time. 0: no key. */
	uint64_t key;
	/*
	 * An id for deduplication: if the queue remembers a message with the same id, it drops the
	 * new message, but the call still succeeds. If that message had other bytes or another key,
	 * a call without inputs fails with -EEXIST. Only a queue with the option known_ids
	 * remembers ids. 0: no id.
	 */
	uint64_t id;
};

/*
 * With one of these bits in its field "queue", an output is no message. It replaces or deletes the
 * state of its key, in a queue that keeps states (fabric/client.h). Since 0.4.0.
 */
#define PETAL_STATE_SET 0x100u
#define PETAL_STATE_DELETE 0x200u

/** petal_output_queue() - the number of an output's queue, without the bits for a state */
static inline uint32_t petal_output_queue(const struct petal_output *output)
{
	return output->queue & ~(PETAL_STATE_SET | PETAL_STATE_DELETE);
}

struct petal_port {
	/*
	 * Take a message under a lease. Return 0 with a message, or 1 when no message came before
	 * the deadline. The owner of a queue gets -EPERM when it has lost the queue. It gets
	 * -ERESTART, once, when a port has followed a failover: all its messages of the queue are
	 * invalid, and come again with other ordinals.
	 */
	int (*take)(void *self, uint32_t queue, uint64_t deadline_ns,
		    struct petal_message *ret_message);
	/*
	 * Acknowledge all inputs and put all outputs, in one step. Return -ESTALE, without any
	 * effect, when the lease of an input has ended.
	 */
	int (*forward)(void *self, const struct petal_message *inputs,
		       unsigned input_count, const struct petal_output *outputs,
		       unsigned output_count, enum petal_level level,
		       uint64_t deadline_ns);
	/*
	 * Give a message back unfinished, so that the queue hands it out again after @after_ns. The
	 * next taker finds the reason (-errno or 0) in message->ends, unless @after_ns is 0.
	 */
	int (*release)(void *self, const struct petal_message *message,
		       uint64_t after_ns, int reason);
	/*
	 * Become the owner of a queue, so that no other program can take from the queue. Messages
	 * that the owner has taken stay readable until the owner acknowledges them. Return -EBUSY
	 * when the queue has another owner.
	 */
	int (*own)(void *self, uint32_t queue);
};

#ifdef __cplusplus
}
#endif

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_GATE_LAYOUT_H
#define PETAL_ACTORS_SCHED_GATE_LAYOUT_H

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "actors/sched.h"
#include "actors/sched/letter.h"
#include "rings/pipe.h"
#include "shm/kernel/descriptor.h"
#include "shm/segment.h"

/**
 * DOC: gate_layout - what the two sides of a gate share, and how they greet
 *
 * A side is a scheduler (gate.h), or a router that plays a process of another
 * host (fabric/router/gates.h). The caller makes the rings.
 *
 *    packet                  from, to               descriptors
 *    struct gate_hello       caller, scheduler      doorbell, rings
 *    struct gate_far_hello   scheduler, router      doorbell, rings
 *    struct gate_hello       the answer to both     doorbell
 *
 * A router sleeps in epoll, so it adds an eventfd as the last descriptor.
 * Before it hangs up, it sends a last hello with the reason.
 */

#define GATE_RING_BYTES (UINT64_C(1) << 18)
#define GATE_ROWS 64u /* rows of flags */
#define GATE_ROW 8u   /* flags in a row, which is a cache line */

/* A flag is an address, whose gate number is 1 plus these bits. Routers pass them on. */
#define GATE_FLAG_STARVED 2u  /* the actor waits for a buffer: see cycle.c */
#define GATE_FLAG_RATIONED 4u /* it has its share of long copies */
#define GATE_FLAG_CROWDED 8u  /* its inbox is full even for replies */
#define GATE_FLAG_KEEPER \
	16u /* the generation is replaced by its filter: see keeper.h */
#define GATE_FLAG_BITS 30u
/* Only records with GATE_SCARCE have to wait. A sender of no such record never gets this bit. */
#define GATE_FLAG_SCARCE 32u

/* The flags of one side. */
struct gate_side {
	struct petal_u64 full[GATE_ROWS][GATE_ROW]; /* addresses; 0: none */
};

struct gate_shared {
	struct gate_side sides[2]; /* of the caller, and of the other */
				   /* The two rings follow. */
};

/*
 * The head of a letter in the ring. The type of its record has the letter's
 * flags.
 */
struct gate_head {
	uint64_t to;
	uint64_t from;
	uint64_t deadline_ns; /* monotonic, of this host */
	uint32_t request;
	uint32_t type;
};

/*
 * Loans (transfer.c). Routers pass the next flags on. A trace follows the payload.
 *
 *    type       flags            payload
 *    JOIN                        struct gate_join: the receiver should open this file
 *    JOINED                      the same struct; zeros: it cannot
 *    a user's   REFERENCE        struct channel_loan_ref, and the buffer's ancestors (cycle.c)
 *    a user's   WHOLE            a short copy
 *    PIECE      a serial         struct gate_piece, and its bytes, from GATE_FIRST_BYTES on
 *    a user's   LAST, a serial   the first GATE_FIRST_BYTES of the message
 */
#define GATE_LETTER_FLAGS 0x3fu
#define GATE_REPLY 0x04u /* PETAL_LETTER_REPLY, as no closed request goes out */
#define GATE_KNOWS_LOANS 0x40u /* in every record of a scheduler */
#define GATE_REFERENCE 0x80u
#define GATE_LAST 0x100u
#define GATE_WHOLE 0x200u
/* In a REFERENCE, which has no serial: see sched_buffer.is_scarce. */
#define GATE_SCARCE 0x400u
#define GATE_SERIAL(number) (((number) & 63u) << 10)
#define GATE_SERIAL_OF(flags) ((flags) >> 10 & 63u)

/*
 * The upper bits of a head's addresses tell who has sent it. "to" has the number of an ordinary
 * thread. With PETAL_LETTER_FORWARDED, it has the lower six bits of the forwarder's index instead,
 * and "from" has the next six.
 */
#define GATE_TAG_SHIFT 58u
#define GATE_TAGS 64u
#define GATE_UNTAGGED(word) ((word) & ((UINT64_C(1) << GATE_TAG_SHIFT) - 1))

/* The asker of a router's own questions, which have no flags. The other host drops the answers. */
#define GATE_NOBODY ((UINT64_C(2) << PETAL_ADDRESS_INDEX_BITS) - 1)

#define GATE_TYPE_JOIN (PETAL_RECORD_TYPE_OURS + 0x1e8)
#define GATE_TYPE_JOINED (PETAL_RECORD_TYPE_OURS + 0x1e9)
#define GATE_TYPE_PIECE (PETAL_RECORD_TYPE_OURS + 0x1ea)
#define GATE_FIRST_BYTES 1024u
#define GATE_PIECE_BYTES 32704u /* two pieces fit into a frame of a router */

struct gate_join {
	uint64_t file;
	uint32_t holder;
	uint32_t reserved;
};

struct gate_piece {
	uint32_t total;
	uint32_t offset;
};

static_assert(sizeof(struct gate_side) == 4096, "layout");
static_assert(sizeof(struct gate_head) == 32, "layout");
static_assert(sizeof(struct gate_head) + PETAL_LETTER_LENGTH_MAX <=
		      GATE_RING_BYTES / 4 - PETAL_PIPE_HEADER_BYTES,
	      "the longest message has room, with its trace");

/* "PETALGAT" in memory. */
#define GATE_MAGIC UINT64_C(0x5441474c41544550)
#define GATE_LAYOUT 3u
#define GATE_AFAR 1
/* The router's socket, beside the homes. No process can have this name. */
#define GATE_ROUTER "@router"
#define GATE_FAR_BYTES (PETAL_SCHED_NAME_BYTES + 64u)

struct gate_hello {
	uint64_t magic;
	uint32_t layout;
	/*
	 * 0: between two schedulers. GATE_AFAR: from a router, or from a
	 * scheduler that will use the router's eventfd. < 0: why the gate ends.
	 */
	int32_t word;
	uint64_t porter;
	char name[PETAL_SCHED_NAME_BYTES];
};

struct gate_far_hello {
	struct gate_hello hello;
	char far[GATE_FAR_BYTES]; /* "till@n2" */
};

static_assert(sizeof(struct gate_hello) == 56, "layout");
static_assert(sizeof(struct gate_far_hello) == 152, "layout");

enum { GATE_FD_BELLS, GATE_FD_RINGS, GATE_FDS = 3 };

static inline bool gate_hello_is_sound(const struct gate_hello *hello)
{
	return hello->magic == GATE_MAGIC && hello->layout == GATE_LAYOUT &&
	       strnlen(hello->name, sizeof(hello->name)) < sizeof(hello->name);
}

/* The name of a process in a hello. A long "till@n2" becomes its hash. */
static inline void gate_name(const char *process,
			     char ret_name[PETAL_SCHED_NAME_BYTES])
{
	uint64_t hash = UINT64_C(14695981039346656037); /* FNV-1a */
	size_t length = strlen(process);

	if (length < PETAL_SCHED_NAME_BYTES) {
		memcpy(ret_name, process, length + 1);
		return;
	}
	for (; *process != 0; process++)
		hash = (hash ^ (uint8_t)*process) * UINT64_C(1099511628211);
	snprintf(ret_name, PETAL_SCHED_NAME_BYTES, "@%" PRIx64, hash);
}

/* ---- sockets ---- */

static inline int gate_socket(void)
{
	return petal_descriptor_raise(socket(
		AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
}

/* Return: a socket; -ENOENT: nobody listens there; or another error. */
static inline int gate_dial(const struct sockaddr_un *address)
{
	int fd = gate_socket(), err;

	if (fd < 0 || connect(fd, (const struct sockaddr *)address,
			      sizeof(*address)) == 0)
		return fd;
	err = errno == ECONNREFUSED ? -ENOENT : -errno;
	close(fd);
	return err;
}

static inline bool gate_is_same_user(int socket)
{
	struct ucred who;
	socklen_t size = sizeof(who);

	return getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &who, &size) == 0 &&
	       who.uid == geteuid();
}

/* ---- rings ---- */

static const struct petal_pipe_geometry gate_geometry = {
	.data_bytes = GATE_RING_BYTES,
};

/* Where the ring of a side begins. The side 2 gives the size of all. */
static inline uint64_t gate_ring_offset(unsigned side)
{
	return sizeof(struct gate_shared) +
	       side * petal_pipe_bytes(&gate_geometry);
}

static inline uint8_t *gate_ring(const struct petal_segment *rings,
				 unsigned side)
{
	return (uint8_t *)petal_segment_body(rings) + gate_ring_offset(side);
}

static inline int gate_rings_make(struct petal_segment *ret_rings)
{
	const struct petal_segment_options options = {
		.name = "petalith gate",
		.body_bytes = gate_ring_offset(2),
	};
	int err = petal_segment_open(&options, ret_rings);

	for (unsigned side = 0; err == 0 && side < 2; side++)
		err = petal_pipe_format(gate_ring(ret_rings, side),
					&gate_geometry);
	return err;
}

/* @side: 0: the caller. */
static inline int gate_rings_attach(const struct petal_segment *rings,
				    unsigned side, struct petal_pipe *ret_out,
				    struct petal_pipe *ret_in)
{
	uint64_t bytes = petal_pipe_bytes(&gate_geometry);
	int err;

	if (petal_segment_body_bytes(rings) < gate_ring_offset(2))
		return -PETAL_EGEOMETRY;
	err = petal_pipe_attach(gate_ring(rings, side), bytes,
				PETAL_PIPE_PRODUCER, ret_out);
	if (err == 0)
		err = petal_pipe_attach(gate_ring(rings, 1 - side), bytes,
					PETAL_PIPE_CONSUMER, ret_in);
	return err == 0 && ret_out->data_bytes != GATE_RING_BYTES
		       ? -PETAL_EGEOMETRY
		       : err;
}

#endif

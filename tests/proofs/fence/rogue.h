/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_PROOFS_FENCE_ROGUE_H
#define PETAL_TESTS_PROOFS_FENCE_ROGUE_H

#include <stdatomic.h>
#include <stdint.h>

#include "fabric/log/log.h"
#include "fabric/wire/wire.h"
#include "rings/record.h"

/**
 * DOC: rogue - a petald that does not accept that it was deposed
 *
 * The real petald, linked with these files, which stand between it and its wire
 * (the linker's --wrap). As long as it is the primary they only note where it
 * writes: the connection, the key, the offset, the last records. Told to attack,
 * it goes on writing there, by raw fi_writemsg() on whatever connection it has to
 * that node now, as often as the provider takes it; beside that petald is as
 * it always is.
 *
 * In each member the same program watches the logs that this member has fenced:
 * a digest of what it holds for valid is taken at the fence, and again all the
 * time, and whenever the log is read.
 *
 * The proof tells and hears by a page of words (PETAL_ROGUE names the file), in
 * this order; tests/prove/fence has the same list.
 */

enum rogue_act {
	ROGUE_NEXT,     /* well-formed records at the next place */
	ROGUE_NEWER,    /* the same, of epochs to come */
	ROGUE_RETAINED, /* garbage over records that were acknowledged */
	ROGUE_FORGED,   /* other records in their places, with good CRCs */
	ROGUE_ANYWHERE, /* garbage at any offset, of any length */
	ROGUE_LONG,     /* one write over most of the window */
	ROGUE_LINES,    /* orders: trimmed and visible, however far */
	ROGUE_ACKS,     /* M and D of every member, as far as any */
	ROGUE_ACTS,
};

struct rogue_page {
	_Atomic uint64_t attack; /* a bit for each act; 0: behave */
	_Atomic uint64_t seed;
	_Atomic uint64_t hold;  /* promises take for ever, like a slow disk */
	_Atomic uint64_t drop;  /* end the connection with this node, once */
	_Atomic uint64_t plant; /* a bug: memory stays open to writes for ever */
	_Atomic uint64_t victim; /* notes no keys of later epochs; 0: of all */
	_Atomic uint64_t posted;
	_Atomic uint64_t posted_bytes;
	_Atomic uint64_t refused; /* by our own provider, when we posted */
	_Atomic uint64_t ended;   /* connections that ended meanwhile */
	_Atomic uint64_t targets; /* keys that it knows */
	_Atomic uint64_t led; /* the last epoch in which it was the primary */
	_Atomic uint64_t fenced; /* the last epoch that it fenced as a backup */
	_Atomic uint64_t looks;  /* at all that is watched */
	_Atomic uint64_t reads;  /* of what was fenced, by petald */
	_Atomic uint64_t changed; /* looks or reads that found another byte */
	_Atomic uint64_t moved;   /* logs that went on after the fence */
	_Atomic uint64_t by_act[ROGUE_ACTS];
	/* The log that this member is in now. */
	_Atomic uint64_t epoch;
	_Atomic uint64_t from; /* trimmed up to there */
	_Atomic uint64_t to;   /* valid up to there */
	/* The digest of a part of it. */
	_Atomic uint64_t ask; /* counted up, when the two after are set */
	_Atomic uint64_t ask_from;
	_Atomic uint64_t ask_to;
	_Atomic uint64_t answer; /* to which ask */
	_Atomic uint64_t digest; /* 0: no such part */
};

extern struct rogue_page *rogue_page;

/* xorshift: the same seed, the same attack. */
uint64_t rogue_random(uint64_t *state);

/* rogue_attack.c */

/* What the primary writes, when it is over and the wire has taken it. */
void rogue_note_data(struct petal_wire *wire, uint32_t peer,
		     const struct petal_wire_key *to, const void *bytes,
		     uint64_t length, uint64_t offset);
void rogue_note_lines(struct petal_wire *wire, uint32_t peer,
		      const struct petal_wire_key *to);
void rogue_forget(const struct petal_wire *wire);
void rogue_attack(struct petal_wire *wire);

/* rogue_watch.c */
void rogue_watch_look(void);
/* The log that the answer to an ask is of. */
void rogue_watch_now(const struct petal_log *log, uint64_t from, uint64_t to);
void rogue_watch_answer(void);

#endif

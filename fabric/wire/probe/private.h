/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_PROBE_PRIVATE_H
#define PETAL_FABRIC_WIRE_PROBE_PRIVATE_H

#include <stddef.h>
#include <stdint.h>

#include "fabric/wire/probe/probe.h"
#include "fabric/wire/wire.h"

/**
 * DOC: probe_private - the declarations that both sides of the test share
 *
 * Integers have the machine's byte order. The magic shows whether both machines
 * have the same.
 */

#define PROBE_MAGIC 0x31727050u
#define PROBE_VERSION 1u
#define PROBE_ASKER 1u
#define PROBE_ANSWERER 2u

/**
 * The size of the memory that is written to; a power of two.
 */
#define PROBE_BYTES (UINT64_C(1) << 20)

/**
 * The longest time for which the answering side leaves the provider alone.
 */
#define PROBE_HOLD_MS 10000u

/**
 * enum probe_verb - the requests, and what the answer has besides the status
 */
enum probe_verb {
	PROBE_OPEN = 1, /* open a wire of the provider; returns its address */
	PROBE_SHUT,     /* close that wire */
	PROBE_LEND,     /* open the memory for writes; returns its key */
	PROBE_TAKE,     /* close the memory for writes */
	PROBE_FILL,     /* fill the memory with the bytes of a seed */
	PROBE_LOOK, /* count the bytes of a range that differ from the seed's */
	PROBE_HOLD, /* leave the provider alone for length ms */
	PROBE_GO,   /* end the time of HOLD */
	PROBE_DROP, /* end the connection; returns the memory's first word just after that */
	/* Read the records of a seed, from the start of the memory. */
	PROBE_READ,
	PROBE_STATE, /* return how many were read, damaged ones, and wake-ups */
	PROBE_VERBS,
};

struct probe_request {
	uint32_t magic;
	uint16_t version;
	uint16_t verb;
	uint64_t number;
	uint64_t seed;
	uint64_t offset;
	uint64_t length;
	char provider[PETAL_PROBE_NAME_BYTES];
};

struct probe_answer {
	uint32_t magic;
	uint16_t version;
	uint16_t verb;
	uint64_t number;
	int64_t status;
	struct petal_wire_key key;
	union {
		uint64_t wrong; /* for LOOK */
		uint64_t word;  /* for DROP */
		uint64_t is_up; /* for STATE: the tested wire has reported its connection */
	};
	uint64_t records; /* from here on for STATE */
	uint64_t pos;
	uint64_t torn;
	uint64_t turns;
	char address[80];
};

/**
 * The longest record of check P3, with its header.
 */
#define PROBE_RECORD_MAX 65536u

struct probe_record {
	uint32_t magic;
	uint32_t length; /* including the header */
	uint64_t order;
	uint64_t seed;
	uint32_t payload_crc;
	uint32_t header_crc; /* of all fields before it */
	uint64_t reserved[4];
};

/**
 * Writes the bytes of a seed for a place in the memory.
 */
void probe_pattern(uint64_t seed, uint64_t offset, void *to, size_t length);

/**
 * Makes a record. Its length is from that of a header to 65536.
 */
void probe_record_make(uint64_t seed, uint64_t order, uint32_t length,
		       uint8_t *to);

/**
 * probe_record_check() - check whether the expected record is in the memory
 * @ring: PROBE_BYTES, untrusted
 * @copy: PROBE_RECORD_MAX; the record is copied here, and then checked
 *
 * Return: the record's length if its checksums are right; 0: it has not arrived
 * yet; -EBADMSG if its checksums are right, but it is not what was sent.
 */
int probe_record_check(const uint8_t *ring, uint64_t pos, uint64_t seed,
		       uint64_t order, uint8_t *copy);

/**
 * Opens a wire of a provider at an address, with a key for this purpose only.
 */
int probe_wire_open(const struct petal_probe_options *options, uint32_t node,
		    const char *provider, const char *listen,
		    struct petal_wire **ret_wire);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_LOG_DIGEST_H
#define PETAL_FABRIC_LOG_DIGEST_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "shm/crc32c.h"

/**
 * DOC: digest - tells a repeated message from another one with the same id
 *
 *    bit 63        32         0
 *    +-------------+----------+
 *    | scheme      | checksum |     0: the content is unknown
 *    +-------------+----------+
 *
 * The checksum covers the message's bytes and its ordering key. The primary computes it from the
 * record, so neither records nor clients need a field for it. It writes PETAL_DIGEST_MARK into the
 * unused field "queue" of that TXN's header. The ids of unmarked records stand for any content.
 *
 * A sealed message (fabric/secret.h) has other bytes in each try. So its producer writes a keyed
 * hash of the plaintext into the nonce, and the scheme is the name of that key. Only digests of one
 * scheme can be compared, so a retry after a key rotation counts as a repetition.
 */

#define PETAL_DIGEST_MARK UINT32_C(0x31676964) /* "dig1" */

/* The fields of a sealed message, by their offsets. */
#define PETAL_DIGEST_KEY_OFFSET 4u
#define PETAL_DIGEST_SEQUENCE_OFFSET 24u
/* A sequence with this bit has the hash from PETAL_DIGEST_SHIFT on, and a counter below it. */
#define PETAL_DIGEST_PRESENT (UINT64_C(1) << 63)
#define PETAL_DIGEST_SHIFT 31

static inline uint64_t petal_digest(const uint8_t *bytes, uint32_t length,
				    uint64_t key)
{
	uint32_t sum = petal_crc32c(0, &key, sizeof(key)), name;
	uint64_t sequence;

	if (length < PETAL_DIGEST_SEQUENCE_OFFSET + sizeof(sequence) ||
	    (memcmp(bytes, "PTS1", 4) != 0 && memcmp(bytes, "PTS2", 4) != 0))
		return UINT64_C(1) << 32 | petal_crc32c(sum, bytes, length);
	memcpy(&name, bytes + PETAL_DIGEST_KEY_OFFSET, sizeof(name));
	memcpy(&sequence, bytes + PETAL_DIGEST_SEQUENCE_OFFSET,
	       sizeof(sequence));
	if ((sequence & PETAL_DIGEST_PRESENT) == 0)
		return 0;
	return (uint64_t)(name | 2) << 32 |
	       (sum ^ (uint32_t)(sequence >> PETAL_DIGEST_SHIFT));
}

/** petal_digests_differ() - whether two messages are known to have different contents */
static inline bool petal_digests_differ(uint64_t a, uint64_t b)
{
	return a >> 32 == b >> 32 && a != b;
}

#endif

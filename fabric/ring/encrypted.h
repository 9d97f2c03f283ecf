/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_RING_ENCRYPTED_H
#define PETAL_FABRIC_RING_ENCRYPTED_H

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "fabric/log/hash_slots.h"
#include "fabric/log/lifecycle.h"
#include "fabric/secret.h"

/**
 * DOC: encrypted - a queue that has had a sealed message accepts no plaintext
 *
 * The ring records such a queue (fabric/log/lifecycle.h), and its groups count as encrypted,
 * too. The check needs no key, so it runs wherever a put enters the ring, and lets a dead letter go
 * back. It prevents mistakes; only the consumer can detect a forged message.
 */

#define RING_PURPOSE_BYTES 80u
#define RING_NAME_BYTES 4u
#define RING_NAME_OFFSET 8u /* of the queue's name in a sealed message */

/** ring_name_queue() - the purpose of a queue's keys, and the name that its sealed messages have */
static inline void ring_name_queue(const char *ring, const char *queue,
				   char ret_purpose[RING_PURPOSE_BYTES],
				   uint8_t ret_name[RING_NAME_BYTES])
{
	uint8_t hash[crypto_generichash_BYTES];

	snprintf(ret_purpose, RING_PURPOSE_BYTES, "message %.31s/%.31s", ring,
		 queue);
	crypto_generichash(hash, sizeof(hash), (const uint8_t *)ret_purpose,
			   strlen(ret_purpose), NULL, 0);
	memcpy(ret_name, hash, RING_NAME_BYTES);
}

/** ring_looks_sealed() - whether a message has the head of fabric/secret.h, which no text has */
static inline bool ring_looks_sealed(const void *bytes, uint32_t length)
{
	const char *head = bytes;

	/* A sequence number has a digest (log/digest.h), or does not need its last bytes. */
	return length >= PETAL_SECRET_BYTES && memcmp(head, "PTS", 3) == 0 &&
	       (head[3] == '1' || head[3] == '2') &&
	       ((head[31] & 0x80) != 0 || (head[30] == 0 && head[31] == 0));
}

/**
 * ring_is_sealed_for() - whether a message that looks sealed names this queue
 * @ring: the name of the ring, or of one of its shards
 */
static inline bool ring_is_sealed_for(const void *bytes, const char *ring,
				      const char *queue)
{
	char whole[PETAL_QUEUE_NAME_BYTES], purpose[RING_PURPOSE_BYTES];
	uint8_t name[RING_NAME_BYTES];

	petal_lanes_ring(ring, whole);
	ring_name_queue(whole, queue, purpose, name);
	return memcmp((const uint8_t *)bytes + RING_NAME_OFFSET, name,
		      sizeof(name)) == 0;
}

/* The queue whose key a valid @queue uses. Both count from 1 on. */
static inline uint32_t ring_key_queue(const struct petal_ring *ring,
				      uint32_t queue)
{
	uint32_t follows = ring->log.geometry.queues[queue - 1].follows;

	return follows != 0 ? follows : queue;
}

/** ring_is_encrypted() - whether a valid queue of a ring on this host is encrypted */
static inline bool ring_is_encrypted(const struct petal_ring *ring,
				     uint32_t queue)
{
	return (petal_load(&petal_lifecycle_marks(&ring->log)->encrypted,
			   PETAL_RELAXED) >>
			(ring_key_queue(ring, queue) - 1) &
		1) != 0;
}

/**
 * ring_admit() - check a message before it is put, and record the first sealed one
 * @queue: any number; only a queue of the ring is checked
 *
 * Return: 0, or -ENOKEY for plaintext in an encrypted queue.
 */
static inline int ring_admit(const struct petal_ring *ring, uint32_t queue,
			     const void *bytes, uint32_t length)
{
	if (queue - 1 >= ring->log.geometry.queue_count)
		return 0;
	if (ring_is_encrypted(ring, queue))
		return ring_looks_sealed(bytes, length) ? 0 : -ENOKEY;
	queue = ring_key_queue(ring, queue);
	if (ring_looks_sealed(bytes, length) &&
	    ring_is_sealed_for(bytes, ring->name,
			       ring->log.queues[queue - 1].name))
		petal_or(&petal_lifecycle_marks(&ring->log)->encrypted,
			 UINT32_C(1) << (queue - 1), PETAL_RELAXED);
	return 0;
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_SECRET_H
#define PETAL_FABRIC_SECRET_H

#include <stdint.h>

#include "actors/port.h"
#include "fabric/key_file.h"
#include "fabric/ring.h"
#include "shm/atomic.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: secret - sealed messages, which only programs with the queue's key can read or make
 *
 *    producer -- seal --> queue: petald, network, memory, disks -- take, unseal --> consumer
 *
 * The producer encrypts a message before it puts the message into a queue. The consumer takes the
 * message, checks it, and decrypts it. petald needs no key, because it routes, leases, retries and
 * deduplicates messages without reading them. A sealed message is PETAL_SECRET_BYTES longer than
 * its text:
 *
 *    byte 0      4        8       12          24         32           32 + n   48 + n
 *    +-----------+--------+-------+-----------+----------+------------+--------+
 *    | magic and | name   | name  | session   | sequence | the text,  | MAC    |
 *    | version   | of key | of    | of the    | in the   | encrypted  |        |
 *    | "PTS1"    |        | queue | producer  | session  |            |        |
 *    +-----------+--------+-------+-----------+----------+------------+--------+
 *                         |<----------- nonce ---------->|
 *
 * The cipher is XChaCha20-Poly1305 of libsodium, without additional data. Its key is derived from a
 * key of the queue's key file, by petal_seal_key_derive() with the purpose "message RING/QUEUE".
 * The name of the key is the beginning of the key that is derived with the purpose "name". The name
 * of the queue is the beginning of the BLAKE2b-256 of "message RING/QUEUE". If a queue follows
 * another one, both queues have the same messages, so both use the name of the queue that is
 * followed.
 *
 * Ids: a queue refuses a message that has the id of another one (petal_ring_put()). After
 * petal_secret_set_id(), the sequence has bit 63, and petal_secret_digest() of the text in bits 31
 * to 62. So the nodes learn only whether two messages with the same id have the same text.
 *
 * Signatures: each program with the queue's key can seal. So a producer may also sign a message
 * with a secret key of its own, and is then called the message's originator. A consumer may demand
 * a signature of a known originator. A signed message begins with "PTS2", which is also the
 * cipher's additional data. The signature is encrypted with the text, so the nodes do not learn the
 * originator:
 *
 *    byte 0   32         32 + n       64 + n      128 + n  144 + n
 *    +--------+----------+------------+-----------+--------+
 *    | head   | the text | public key | signature | MAC    |
 *    +--------+----------+------------+-----------+--------+
 *
 *    signature = Ed25519(BLAKE2b-512("message RING/QUEUE" | 0 | head | the text))
 *
 * The signature covers the head, which is the first 32 bytes in both pictures. So another holder of
 * the queue's key cannot seal a signed text again, neither for another queue nor as a new message.
 * The seed of the Ed25519 key is derived from the originator's key file, with the purpose "sign".
 *
 * Refused messages: petal_secret_unseal() returns one of these errors.
 *
 *    -EBADMSG           the message is not sealed
 *    -ENOKEY            the key file does not have the message's key
 *    -EXDEV             the message was sealed for another queue, or for another ring
 *    -PETAL_ECORRUPT    the message was changed after it was sealed
 *    -EEXIST            the message is a copy
 *    -EPROTO            the message is signed, so it needs petal_secret_verify()
 *
 * After petal_secret_trust(), these errors are possible, too.
 *
 *    -ENOMSG            the message has no signature
 *    -EACCES            the file of signers does not have the message's public key
 *    -EKEYREJECTED      the signature is wrong
 *
 * Copies: a queue may hand out a message several times, for example because its worker has died.
 * Each time, the message has the same name: the number of its record in the ring (the lsn), and its
 * place in that record (the index). But if somebody puts the bytes of a sealed message into the
 * queue again, the new message has another name. petal_secret_unseal() refuses a message if it has
 * already unsealed the same bytes under another name. For this check, struct petal_secret_seen
 * stores the names of the last unsealed messages. If 16,000 other messages were unsealed between a
 * message and its copy, about 0.2 % of the copies are not refused. With more messages between them,
 * this share is higher. Programs that share a struct petal_secret_seen also refuse each other's
 * copies.
 *
 * Dead letters (actors/deadletter.h): an operator may put a dead letter back into its queue, where
 * the message gets another name. So a consumer that could not process a message must call
 * petal_secret_forget() before it releases the message or puts a dead letter. The queues that
 * follow this queue get the returned message, too. Their consumers accept it if they share a struct
 * petal_secret_seen with the consumer that has failed.
 *
 * Keys: a key file may have several keys (fabric/key_file.h). The first key seals, and all keys
 * unseal. The functions of this header notice a change of the file within a second, or as soon as
 * they get a message whose key they do not know. If the changed file cannot be read, they continue
 * with the old keys.
 *
 * Not protected: the length of a message, its ordering key (petal_ring_put()), its id, its delay
 * and expiry, its trace, the time when it was put, and the order of messages. Somebody who controls
 * a node can delay, drop or reorder messages. Without signatures, each program with the key can
 * make messages that seem to come from another producer.
 *
 * Memory: never let petal_secret_seal() write into shared memory, such as that of
 * petal_ring_claim(). Another process could change the encrypted text before the call computes the
 * MAC.
 *
 * Threads: only one thread at a time may use a struct petal_secret. Any number of threads and
 * processes may use the same struct petal_secret_seen.
 *
 * Fork: a child may continue to use the struct petal_secret of its parent. But a program that was
 * restored from a snapshot of its memory must load its secrets again. Otherwise the program would
 * use a nonce twice, which would make the encryption insecure.
 *
 * Crash: if a process is killed in one of these functions, struct petal_secret_seen may lack the
 * last message.
 *
 * Ordering:
 *    [COPY]  petal_secret_unseal() stores the name of a message -> it looks for other names.
 *            So if two processes unseal two copies at the same time, at least one of them sees the
 *            other name.
 */

#define PETAL_SECRET_BYTES 48u
#define PETAL_SECRET_SIGNED_BYTES 144u /* instead, for a signed message */
#define PETAL_SECRET_PUBLIC_BYTES 32u
#define PETAL_SECRET_NAME_BYTES 32u

#define PETAL_SECRET_SEEN_WAYS 4u
#define PETAL_SECRET_SEEN_SETS 32768u

/**
 * struct petal_secret_seen - which messages of a ring were unsealed
 * @refused: how often a message was refused
 * @sets: private
 *
 * The struct has 2 MiB, and must be zero in the beginning. It may lie in memory that several
 * processes share. The functions are fastest if its address is a multiple of 64.
 */
struct petal_secret_seen {
	struct petal_u64 refused;
	uint64_t reserved[7];
	struct petal_secret_set {
		/* For each message: name, and hash(nonce) XOR name. */
		struct petal_u64 names[PETAL_SECRET_SEEN_WAYS]; /* 0: none */
		struct petal_u64 marks[PETAL_SECRET_SEEN_WAYS];
	} sets[PETAL_SECRET_SEEN_SETS];
};

/* The keys of one queue. */
struct petal_secret;

/**
 * petal_secret_load() - read the keys of a queue
 * @path: the key file, which `petal key` or petal_seal_key_create() has made
 * @ring: an open ring. The call reads only its name and the names of its queues
 * @queue: the number of the queue
 * @seen: memory for the refusal of copies, which the caller must keep until petal_secret_free().
 *	NULL: copies are not refused, for example because the program is only a producer
 *
 * Return: 0, -EINVAL when the ring has no such queue, or an error of petal_seal_key_load(), such as
 * -EPERM when other users may read the file.
 */
int petal_secret_load(const char *path, const struct petal_ring *ring,
		      uint32_t queue, struct petal_secret_seen *seen,
		      struct petal_secret **ret_secret);

/**
 * petal_secret_load_named() - petal_secret_load() without an open ring
 * @queue: the name of the queue, or of the one that it follows
 * @followed: the number of the queue that it follows; 0: none
 *
 * petal_client_seal() and petal_client_secret() of fabric/client.h find these by themselves. Since
 * 0.4.0.
 */
int petal_secret_load_named(const char *path, const char *ring,
			    const char *queue, uint32_t followed,
			    struct petal_secret_seen *seen,
			    struct petal_secret **ret_secret);

/**
 * petal_secret_set_id() - give the id with which the next sealed or signed message will be put
 * @id: 0: none. The queue then drops a message with a known id whatever its text
 */
void petal_secret_set_id(struct petal_secret *secret, uint64_t id);

/**
 * petal_secret_digest() - hash an id and a text, so that only holders of a key can compute it
 * @key: the key's place in the key file, from 0 on
 *
 * Return: 0, or -ENOKEY when the file has no such key.
 */
int petal_secret_digest(const struct petal_secret *secret, unsigned key,
			uint64_t id, const void *bytes, uint32_t length,
			uint32_t *ret_digest);

/**
 * petal_secret_seal() - encrypt a message
 * @ret_sealed: private memory for @length + PETAL_SECRET_BYTES bytes, which must not overlap @bytes
 *
 * If the same sealed bytes are put twice, the consumer refuses the second message. So if a message
 * has to be in the queue twice, seal it twice.
 */
void petal_secret_seal(struct petal_secret *secret, const void *bytes,
		       uint32_t length, void *ret_sealed);

/**
 * petal_secret_set_spare() - also decrypt with one key that is not in the file
 * @key: the 32 bytes of one line of a key file. It replaces the key of an earlier call
 *
 * Since 0.6.0.
 */
void petal_secret_set_spare(struct petal_secret *secret, const uint8_t *key);

/**
 * petal_secret_unseal() - check and decrypt a message
 * @message: a message that the caller has taken from the queue
 * @ret_bytes: private memory for message->length - PETAL_SECRET_BYTES bytes. If the call fails, the
 *	memory does not contain the text
 *
 * Return: 0, or one of the errors above.
 */
int petal_secret_unseal(struct petal_secret *secret,
			const struct petal_message *message, void *ret_bytes);

/**
 * petal_secret_public_key() - get the public key of an originator, for the file of signers
 * @path: the originator's key file, which `petal key` or petal_seal_key_create() has made
 *
 * Return: 0, or an error of petal_seal_key_follow().
 */
int petal_secret_public_key(const char *path,
			    uint8_t ret_key[PETAL_SECRET_PUBLIC_BYTES]);

/**
 * petal_secret_identify() - read the key with which petal_secret_sign() signs
 * @path: the originator's key file, which is read only once
 *
 * Return: 0, or an error of petal_seal_key_follow().
 */
int petal_secret_identify(struct petal_secret *secret, const char *path);

/**
 * petal_secret_sign() - sign and encrypt a message
 * @ret_sealed: private memory for @length + PETAL_SECRET_SIGNED_BYTES bytes, which must not overlap
 *	@bytes
 *
 * Return: 0, or -ENOKEY if petal_secret_identify() has not succeeded.
 */
int petal_secret_sign(struct petal_secret *secret, const void *bytes,
		      uint32_t length, void *ret_sealed);

/**
 * petal_secret_trust() - accept only messages that one of certain originators has signed
 * @path: the file of signers. Each line has a name and a public key of 64 hexadecimal digits, as
 *	`petal key --signer` prints them. Only the owner may write to the file
 *
 * The functions of this header notice a change of this file in the same way as a change of the key
 * file.
 *
 * Return: 0, -EPERM when other users may write to the file, -PETAL_ECORRUPT when a line is wrong,
 * or an error of the kernel. After an error, nothing has changed.
 */
int petal_secret_trust(struct petal_secret *secret, const char *path);

/**
 * struct petal_secret_origin - the result of petal_secret_verify()
 * @length: the length of the text
 * @name: the originator's name in the file of signers; "" without petal_secret_trust()
 */
struct petal_secret_origin {
	uint32_t length;
	char name[PETAL_SECRET_NAME_BYTES];
};

/**
 * petal_secret_verify() - like petal_secret_unseal(), for messages with or without a signature
 * @ret_bytes: private memory for message->length - PETAL_SECRET_BYTES bytes, also if the message is
 *	signed
 *
 * Without petal_secret_trust(), the call checks no signature, and names no originator.
 *
 * Return: 0, or one of the errors above.
 */
int petal_secret_verify(struct petal_secret *secret,
			const struct petal_message *message, void *ret_bytes,
			struct petal_secret_origin *ret_origin);

/** petal_secret_forget() - let a message come back under another name: see "Dead letters" */
void petal_secret_forget(struct petal_secret *secret,
			 const struct petal_message *message);

/** petal_secret_reason() - say in a few words why petal_secret_unseal() has refused a message */
const char *petal_secret_reason(int err);

/** petal_secret_free() - erase the keys; @secret may be NULL */
void petal_secret_free(struct petal_secret *secret);

#ifdef __cplusplus
}
#endif

#endif

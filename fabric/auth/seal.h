/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: seal - mutual authentication of nodes by a pre-shared key
 *
 * A node is a running petald, and the nodes that work together are a cluster. Every node of a
 * cluster has the same 32-byte key. The node that opens a connection (the caller) first sends a
 * token. The called node (the receiver) reads nothing else before it has checked this token. A
 * token has 48 bytes, because an RDMA connection request has room for at most 55 bytes of the
 * program's own data:
 *
 *    byte 0      4      8          16            32            48
 *    +-----------+------+----------+-------------+-------------+
 *    | magic and | from | time_ns  | nonce       | MAC         |
 *    | version   | node | realtime | random      |             |
 *    +-----------+------+----------+-------------+-------------+
 *
 *    MAC    = BLAKE2b-128(key, "petalith token 1" | cluster | from | to |
 *                              time_ns | nonce)
 *    answer = BLAKE2b-128(key, "petalith answer 1" | cluster | from | to |
 *                              the whole token)
 *
 * The receiver proves by its answer that it has the key, too. The answer depends on the nonce, a
 * random number that the caller has chosen for this connection. So an attacker cannot use an old
 * answer again.
 *
 * Always true: a token is valid only once, and only for one cluster, one caller, one receiver and
 * one purpose. A purpose is a kind of connection, such as "wire" or "registry", and has its own
 * key, from petal_seal_key_derive(). The time in the token must not differ by more than 30 s from
 * the receiver's time.
 * Checked by tests/unit/fabric/seal_test.c.
 *
 * Limits: the key proves that a node belongs to the cluster, but not which node it is. To prove
 * which node it is, petald can use a separate key for each pair of nodes instead: see node_key in
 * petald.conf(5). The token protects only the beginning of a connection, and not the bytes that
 * follow. For those, petald adds TLS: see encrypt in petald.conf(5).
 *
 * Clocks: a wrong time of day can prevent a connection, but never damages data. Each node has two
 * clocks: the time of day, and the steady clock. The steady clock was set to the time of day when
 * the node started, and does not follow later changes of the time of day. A caller uses the two
 * clocks in turn for its tokens, and a receiver accepts the time of either clock. So running nodes
 * can still connect when the time of day jumps, even by hours. If a node starts with a wrong time,
 * the other nodes refuse its tokens with -ETIME until its time is corrected.
 *
 * Key file: see fabric/key_file.h.
 *
 * The integers in the token and in the input of the MAC are little-endian.
 *
 * Threads: any thread may call these functions at any time, but only one thread at a time may use
 * the same struct petal_seal_replay or struct petal_seal_clock.
 *
 * Crash: a restarted receiver has forgotten which tokens it has accepted. So an attacker who has
 * read such a token on the network could use it again within 30 s. With TLS, the attacker then
 * fails in the handshake.
 */
#ifndef PETAL_FABRIC_AUTH_SEAL_H
#define PETAL_FABRIC_AUTH_SEAL_H

#include <stdint.h>

#include "fabric/key_file.h"

#ifdef __cplusplus
extern "C" {
#endif

#define PETAL_SEAL_CLUSTER_BYTES 16
#define PETAL_SEAL_TOKEN_BYTES 48
#define PETAL_SEAL_ANSWER_BYTES 16
#define PETAL_SEAL_NONCE_BYTES 16

/* The greatest allowed difference between a token's time and the receiver's time. */
#define PETAL_SEAL_WINDOW_NS UINT64_C(30000000000)

/*
 * The number of tokens that a receiver remembers. This is also the largest number of connections
 * that a receiver accepts in a minute.
 */
#define PETAL_SEAL_REPLAY_MAX 1024

/**
 * struct petal_seal_clock - the two clocks of a node
 * @opened_realtime_ns: CLOCK_REALTIME when the node started
 * @opened_ns: CLOCK_MONOTONIC when the node started
 * @calls: the number of tokens for which petal_seal_clock_call() has returned a time
 */
struct petal_seal_clock {
	uint64_t opened_realtime_ns;
	uint64_t opened_ns;
	uint32_t calls;
};

/**
 * struct petal_seal_now - the present time by both clocks
 * @realtime_ns: CLOCK_REALTIME
 * @steady_ns: the time of the steady clock
 */
struct petal_seal_now {
	uint64_t realtime_ns;
	uint64_t steady_ns;
};

/**
 * petal_seal_clock_open() - set the steady clock, when the node starts
 * @realtime_ns: CLOCK_REALTIME
 * @now_ns: CLOCK_MONOTONIC
 */
void petal_seal_clock_open(struct petal_seal_clock *clock, uint64_t realtime_ns,
			   uint64_t now_ns);

/** petal_seal_clock_now() - get the present time by both clocks, for petal_seal_token_check() */
struct petal_seal_now petal_seal_clock_now(const struct petal_seal_clock *clock,
					   uint64_t realtime_ns,
					   uint64_t now_ns);

/** petal_seal_clock_call() - get the time for the next token, from the two clocks in turn */
uint64_t petal_seal_clock_call(struct petal_seal_clock *clock,
			       uint64_t realtime_ns, uint64_t now_ns);

/**
 * struct petal_seal_replay - the replay cache: valid tokens that a receiver has seen
 * @seen: the time and the nonce of each token; an entry with time 0 is empty
 * @next: where the search for a free entry begins
 *
 * The caller must set this struct to zero before the first use.
 */
struct petal_seal_replay {
	struct {
		uint64_t time_ns;
		uint8_t nonce[PETAL_SEAL_NONCE_BYTES];
	} seen[PETAL_SEAL_REPLAY_MAX];
	uint32_t next;
};

/** struct petal_seal_keys - the keys of a file, in the order of its lines */
struct petal_seal_keys {
	unsigned count; /* 1 to PETAL_SEAL_KEYS_MAX */
	uint8_t keys[PETAL_SEAL_KEYS_MAX][PETAL_SEAL_KEY_BYTES];
};

/**
 * petal_seal_keys_load() - read a file that may have several keys
 * @ret_keys: the keys. The caller should erase them after the last use
 *
 * Return: 0, or an error of petal_seal_key_follow(), because this call follows links, too.
 */
int petal_seal_keys_load(const char *path, struct petal_seal_keys *ret_keys);

/**
 * petal_seal_keys_store() - replace the keys of a file
 * @path: the file, which then belongs to this user, and has the mode 0600. If @path is a
 *	symbolic link, the call replaces the file to which the link leads
 *
 * A file of root that a group may read keeps its owner, group and mode. Only root can replace it.
 *
 * Other programs see either all old keys or all new keys, also after a crash. The call uses the
 * file @path.new for a moment, so only one program at a time may call it for a file.
 *
 * Return: 0, or an error of the kernel. After an error, the file has its old keys.
 */
[[nodiscard]] int petal_seal_keys_store(const char *path,
					const struct petal_seal_keys *keys);

/**
 * petal_seal_cluster_id() - compute the id of a cluster, which is a hash of its name
 * @name: the cluster's name in the configuration
 */
void petal_seal_cluster_id(const char *name,
			   uint8_t ret_id[PETAL_SEAL_CLUSTER_BYTES]);

/**
 * petal_seal_token_make() - make a token for one connection
 * @key: the derived key
 * @from: the id of the calling node
 * @to: the id of the called node
 * @time_ns: the result of petal_seal_clock_call()
 */
void petal_seal_token_make(const uint8_t key[PETAL_SEAL_KEY_BYTES],
			   const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			   uint32_t from, uint32_t to, uint64_t time_ns,
			   uint8_t ret_token[PETAL_SEAL_TOKEN_BYTES]);

/**
 * petal_seal_token_check() - decide whether to accept a connection with this token
 * @key: the derived key
 * @to: the id of this node
 * @now: the result of petal_seal_clock_now()
 * @replay: the replay cache, to which the call adds a valid token
 * @ret_from: the id of the node that made the token; also set when the call returns -ETIME
 *
 * Return: 0, or one of these:
 *
 *    -PETAL_EAUTH    the token is forged, was made for another node, or was used before
 *    -ETIME          the token is correct except for its time: see petal_seal_token_time_ns()
 *    -EAGAIN         @replay is full, because PETAL_SEAL_REPLAY_MAX connections were accepted
 *                    within a minute
 */
[[nodiscard]] int
petal_seal_token_check(const uint8_t key[PETAL_SEAL_KEY_BYTES],
		       const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
		       uint32_t to, const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
		       const struct petal_seal_now *now,
		       struct petal_seal_replay *replay, uint32_t *ret_from);

/** petal_seal_token_time_ns() - read the time from a token */
uint64_t petal_seal_token_time_ns(const uint8_t token[PETAL_SEAL_TOKEN_BYTES]);

/**
 * petal_seal_answer_make() - compute the answer of the called node
 * @key: the derived key
 * @to: the id of the called node, which is this node
 * @token: the caller's token, already checked
 */
void petal_seal_answer_make(const uint8_t key[PETAL_SEAL_KEY_BYTES],
			    const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			    uint32_t to,
			    const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			    uint8_t ret_answer[PETAL_SEAL_ANSWER_BYTES]);

/**
 * petal_seal_answer_check() - check the answer of the called node
 * @key: the derived key
 * @to: the id of the called node
 * @token: the token that this node has sent
 *
 * Return: 0, or -PETAL_EAUTH when the answer is wrong, which means that the called node does not
 * have the key.
 */
[[nodiscard]] int
petal_seal_answer_check(const uint8_t key[PETAL_SEAL_KEY_BYTES],
			const uint8_t cluster[PETAL_SEAL_CLUSTER_BYTES],
			uint32_t to,
			const uint8_t token[PETAL_SEAL_TOKEN_BYTES],
			const uint8_t answer[PETAL_SEAL_ANSWER_BYTES]);

#ifdef __cplusplus
}
#endif

#endif

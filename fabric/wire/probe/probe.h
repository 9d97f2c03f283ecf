/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_WIRE_PROBE_PROBE_H
#define PETAL_FABRIC_WIRE_PROBE_PROBE_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: probe - tests whether a libfabric provider keeps the promises that replication needs
 *
 * A provider is a driver of libfabric, such as tcp or verbs. By one-sided writes, petald copies
 * each record into the memory of other nodes, the backups. The provider reports a delivered write
 * by a completion. But some providers report writes that were not delivered, or do not keep other
 * promises of libfabric. So two processes test a provider, at the addresses where petald will use
 * it.
 *
 * The asking process sends requests, and the answering process, its peer, carries them out.
 *
 *    asks                                            answers
 *    control (tcp)   request, one at a time   ---->  looks, with its own CPU,
 *                    <----  answer                   at its own memory
 *    provider X      one-sided writes         ---->  memory of 1 MiB
 *
 * The probe makes five checks:
 *
 *    P1  When a write is reported as delivered, the bytes are in the peer's memory, even if the
 *        peer does not call libfabric.
 *    P2  If the peer has closed the memory or ended the connection, a write changes nothing, and is
 *        not reported as delivered.
 *    P3  Each record arrives in the end. As soon as the checksums of a record in the peer's memory
 *        are valid, all its bytes are right.
 *    P4  After the peer has ended the connection (a fence), the two processes can soon connect
 *        again.
 *    P5  A write wakes a sleeping peer. Without writes, the peer continues to sleep.
 *
 * A provider can be good enough for replication without passing all checks. P3 is necessary. In P1,
 * P4 and P5, the bytes, the connection or the wake-up may come late, but must come. The result of
 * P2 does not matter, because the CPU of a backup checks each record before acknowledging it.
 *
 * A node may count a completion as the backup's acknowledgement (fabric/replica/core/completion.h)
 * if its provider passes P1 to P3, and two more tests. A write must complete while the peer makes
 * no call. And if the peer ends the connection during a stream of writes, and then reads its
 * memory, it must find each write that is ever reported as delivered.
 *
 * Busy machines: a provider may fail P4 or P5 only because the machine is busy. Such a provider is
 * still good enough for replication.
 *
 * Security: the two processes authenticate each other by the cluster's key. A process that receives
 * an invalid request or answer ends the connection.
 *
 * Threads: only one thread at a time may use the same struct petal_probe_asker or struct
 * petal_probe_answerer.
 */

#define PETAL_PROBE_NAME_BYTES 32u
#define PETAL_PROBE_WORDS_BYTES 160u

/** enum petal_probe_check - the checks, in their order */
enum petal_probe_check {
	PETAL_PROBE_LANDED, /* P1 */
	PETAL_PROBE_FENCED, /* P2 */
	PETAL_PROBE_WHOLE,  /* P3 */
	PETAL_PROBE_AGAIN,  /* P4 */
	PETAL_PROBE_ASLEEP, /* P5 */
	PETAL_PROBE_CHECKS,
};

/**
 * struct petal_probe_row - the results for one provider
 * @provider: its name in libfabric
 * @status: 0: the probe has made all checks; -ENODATA: libfabric has no such provider; -EOPNOTSUPP:
 *	at this address, the provider does not support connections with one-sided writes; another
 *	value: the error that has ended a check
 * @reached: the last check that the probe has begun
 * @writes: P1: number of writes
 * @early: P1: writes that were reported as delivered before their bytes had arrived
 * @lost: P1: writes that were reported as delivered, but never arrived
 * @fences: P2: number of writes after the peer had closed the memory or ended the connection
 * @fence_landed: P2: how many of these writes changed the memory
 * @fence_reported: P2: how many of these writes were reported as delivered
 * @records: P3: number of records
 * @torn: P3: records with valid checksums, but other bytes than were sent
 * @stuck: P3: records whose checksums never became valid
 * @again_ns: P4: the longest time until the processes were connected again
 * @naps: P5: writes to a sleeping peer
 * @missed: P5: writes that did not wake the peer within PETAL_PROBE_PATIENCE_NS
 * @wake_ns: P5: the longest time that a write took to wake the peer, not counting those of @missed
 * @idle_ns: P5: how long the peer slept without writes
 * @idle_turns: P5: how often the peer woke up during @idle_ns
 * @is_one_sided: a write has completed while the peer made no call
 * @shuts: how often the peer has ended the connection during a stream of writes
 * @shuts_missed: how often it then did not find a write that was reported as delivered
 */
struct petal_probe_row {
	char provider[PETAL_PROBE_NAME_BYTES];
	int status;
	enum petal_probe_check reached;
	uint32_t writes;
	uint32_t early;
	uint32_t lost;
	uint32_t fences;
	uint32_t fence_landed;
	uint32_t fence_reported;
	uint32_t records;
	uint32_t torn;
	uint32_t stuck;
	uint32_t naps;
	uint32_t missed;
	uint64_t again_ns;
	uint64_t wake_ns;
	uint64_t idle_ns;
	uint64_t idle_turns;
	bool is_one_sided;
	uint32_t shuts;
	uint32_t shuts_missed;
};

/**
 * How long the probe waits for the peer.
 */
#define PETAL_PROBE_PATIENCE_NS UINT64_C(60000000000)

/**
 * A provider passes P4 only if a new connection takes at most PETAL_PROBE_AGAIN_NS. It passes P5
 * only if a wake-up takes at most PETAL_PROBE_WAKE_NS.
 */
#define PETAL_PROBE_AGAIN_NS UINT64_C(2000000000)
#define PETAL_PROBE_WAKE_NS UINT64_C(1000000000)

/**
 * struct petal_probe_options - options of both processes
 * @listen: for the answering process: the address at which it listens, as in struct
 *	petal_wire_options
 * @peer: for the asking process: the address of the answering process
 * @cluster: the cluster's id
 * @key: the cluster's key
 * @quick: whether to make only a tenth of the writes, as petald does when it starts
 */
struct petal_probe_options {
	const char *listen;
	const char *peer;
	uint8_t cluster[16];
	uint8_t key[32];
	bool quick;
};

struct petal_probe_answerer;

/**
 * petal_probe_open() - listen for an asking process
 * @options: the caller may free them after the call
 *
 * Return: the result of petal_wire_open().
 */
int petal_probe_open(const struct petal_probe_options *options,
		     struct petal_probe_answerer **ret_answerer);

/**
 * petal_probe_address() - the address at which the answering process listens, with the actual port
 */
const char *petal_probe_address(const struct petal_probe_answerer *answerer);

/**
 * petal_probe_answer() - answer requests until a descriptor is readable, or until a deadline
 * @stop_fd: the call returns when this descriptor is readable; -1: the call waits only for
 *	@until_ns
 * @until_ns: the call returns at this monotonic time
 *
 * The call serves one asking process at a time. When another asking process connects, the call ends
 * the connection of the earlier process.
 *
 * Return: 0 when @stop_fd is readable, -ETIMEDOUT at @until_ns, or an error of fabric/wire/wire.h.
 */
int petal_probe_answer(struct petal_probe_answerer *answerer, int stop_fd,
		       uint64_t until_ns);

/**
 * petal_probe_close() - stop listening
 * @answerer: may be NULL
 */
void petal_probe_close(struct petal_probe_answerer *answerer);

struct petal_probe_asker;

/**
 * petal_probe_call() - connect to the answering process
 * @options: the caller may free them after the call, except for the text of @peer
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL          the address is invalid
 *    -ECONNREFUSED    no process listens at the address, or that process has another key or
 *                     another cluster
 *    -ETIMEDOUT       the other process did not answer in time
 *    -PETAL_EAUTH     the program at the address has sent an invalid answer, so it is no probe
 *    another error    another error of fabric/wire/wire.h
 */
int petal_probe_call(const struct petal_probe_options *options,
		     struct petal_probe_asker **ret_asker);

/**
 * petal_probe_ask() - test one provider
 * @provider: its name in libfabric
 * @ret_row: the results, which the call also sets after an error
 *
 * On an idle machine, the test takes some 3 s, or 0.3 s with the option quick.
 *
 * Return: one of these:
 *
 *    0                          the test has ended, and @ret_row has the results
 *    -ECONNRESET, -ETIMEDOUT    the answering process is gone
 *    -ESTALE                    another asking process has replaced this one
 *    -EPROTO                    an answer is invalid
 */
int petal_probe_ask(struct petal_probe_asker *asker, const char *provider,
		    struct petal_probe_row *ret_row);

/**
 * petal_probe_hang_up() - end the connection
 * @asker: may be NULL
 */
void petal_probe_hang_up(struct petal_probe_asker *asker);

/**
 * petal_probe_passed() - whether the provider has passed a check
 *
 * Return: true, or false when the provider has failed or the probe has not made the check.
 */
bool petal_probe_passed(const struct petal_probe_row *row,
			enum petal_probe_check check);

/**
 * petal_probe_words() - describe the result of a check in a few words
 * @ret_words: the description, without a full stop
 */
void petal_probe_words(const struct petal_probe_row *row,
		       enum petal_probe_check check,
		       char ret_words[PETAL_PROBE_WORDS_BYTES]);

/**
 * petal_probe_replicates() - whether the provider is good enough for replication
 * @ret_why: the first reason why the provider is not good enough; "" if it is
 */
bool petal_probe_replicates(const struct petal_probe_row *row,
			    char ret_why[PETAL_PROBE_WORDS_BYTES]);

/**
 * petal_probe_completes() - whether a completion may count as the peer's acknowledgement
 * @ret_words: the reason for either result, without a full stop
 */
bool petal_probe_completes(const struct petal_probe_row *row,
			   char ret_words[PETAL_PROBE_WORDS_BYTES]);

#ifdef __cplusplus
}
#endif

#endif

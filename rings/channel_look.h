/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_LOOK_H
#define PETAL_RINGS_CHANNEL_LOOK_H

#include <stdbool.h>
#include <stdint.h>

#include "rings/channel.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: channel_look - read the counters and the programs of a channel, without taking part in it
 *
 * A snapshot is a private copy of what a channel's memory says at one moment. Taking it changes
 * nothing in the channel, takes no seat, and makes no program wait. The programs go on meanwhile,
 * so two numbers of a snapshot may be from slightly different moments.
 *
 * Writers note the time in some of their messages: in each one if they send less than a thousand a
 * second, and in at least one of 255. The quantiles and the age of the oldest message come from
 * these samples. A quantile is at most an eighth too high.
 *
 * All of this is new in 0.3.0.
 */

/**
 * struct petal_channel_peer - a program in a seat of a channel
 * @size: size of this struct in the library
 * @role: enum petal_channel_role
 * @flags: enum petal_channel_flag
 * @seat: 1 to PETAL_CHANNEL_PEERS_MAX; writers and readers are counted apart
 * @pid: its PID
 * @uid: its user
 * @is_alive: false: the program was killed, and nobody has freed its seat yet
 * @is_foreign: the program is in a container into which the looking process cannot see. Then @pid
 *	and @uid are those in that container.
 * @program: its name, in printable ASCII
 * @host: its host name, in printable ASCII, which tells containers apart
 * @joined_ns: how long ago it opened the channel
 * @messages: messages or requests that it has sent, or taken
 * @lost: a subscriber: messages that it has missed, up to the last one that it has taken. A
 *	publisher: messages that it has given up before all subscribers had them.
 * @behind: a writer: its messages that are not finished. A subscriber: messages that it has not
 *	finished. A server, or a receiver: messages that it has taken and not finished.
 * @waits_ns: a writer: how long it has found the channel full; 0: its last try had space
 */
struct petal_channel_peer {
	uint32_t size;
	uint32_t role;
	uint32_t flags;
	uint32_t seat;
	uint32_t pid;
	uint32_t uid;
	bool is_alive;
	bool is_foreign;
	char program[32];
	char host[32];
	uint64_t joined_ns;
	uint64_t messages;
	uint64_t lost;
	uint64_t behind;
	uint64_t waits_ns;
};

/**
 * struct petal_channel_state - a channel as a whole
 * @size: size of this struct in the library
 * @role: the role of its writers: PETAL_CHANNEL_SEND, PETAL_CHANNEL_PUBLISH or PETAL_CHANNEL_CALL
 * @id: a random number. The counters begin at 0 when a new channel gets the same name.
 * @taken_ns: when the snapshot was taken, by petal_clock_now_ns()
 * @writers: living writers
 * @readers: living readers
 * @sent: messages or requests of all writers, also of those that have ended
 * @sent_bytes: their payloads
 * @received: messages that readers have taken; each subscriber counts
 * @lost: messages that subscribers have missed; each subscriber counts. The number also rises while
 *	a subscriber does not read, but then a message counts only once.
 * @again: messages that came again after the death of a reader
 * @expired: requests that no server got, because they were cancelled or too old
 * @depth: messages that wait in the channel; of a broadcast: for the slowest living subscriber
 * @oldest_ns: age of the oldest of these messages; 0: there is none, or its age is not known
 * @samples: messages for which the quantiles stand
 * @used_bytes: memory that the channel takes
 * @held_ns: how long the channel has been held up; 0: it is not. It is held up while a living
 *	writer finds it full, or waits for an answer.
 * @holder: the reader for which that writer waits; NULL: there is no living reader, or no wait
 * @memory: as from petal_channel_get_memory()
 * @unfinished_ns: age of the oldest message that a receiver or a server has taken, and has not
 *	finished or answered; 0: there is none, or its age is not known
 */
struct petal_channel_state {
	uint32_t size;
	uint32_t role;
	uint64_t id;
	uint64_t taken_ns;
	uint32_t writers;
	uint32_t readers;
	uint64_t sent;
	uint64_t sent_bytes;
	uint64_t received;
	uint64_t lost;
	uint64_t again;
	uint64_t expired;
	uint64_t depth;
	uint64_t oldest_ns;
	uint64_t samples;
	uint64_t used_bytes;
	uint64_t held_ns;
	const struct petal_channel_peer *holder;
	const struct petal_channel_memory *memory;
	uint64_t unfinished_ns;
};

struct petal_channel_snapshot;

/**
 * petal_channel_list() - call a function for the name of each channel in a folder
 * @folder: the folder; NULL: the default folder, which need not exist
 * @found: gets the names in no particular order. If it returns another number than 0, the list
 *	ends.
 *
 * The call lists all files with valid names. petal_channel_look() tells whether one is a channel.
 *
 * Return: 0; the result of @found; or an error of opendir(3).
 */
int petal_channel_list(const char *folder,
		       int (*found)(void *context, const char *name),
		       void *context);

/**
 * petal_channel_look() - take a snapshot of a channel
 * @folder: the channel's folder; NULL: the default folder
 * @ret_snapshot: the snapshot, which the caller frees by petal_channel_snapshot_free()
 *
 * After an error, petal_channel_explain(NULL, error) says what is wrong.
 *
 * Return: 0.
 * -ENOENT: there is no such channel.
 * -PETAL_EKIND: the file is no channel.
 * -PETAL_EVERSION: the channel has another layout, such as that of release 0.2.0.
 * -PETAL_ECORRUPT: a faulty program has overwritten the channel's memory.
 * Other errors are those of petal_channel_open_with().
 */
int petal_channel_look(const char *name, const char *folder,
		       struct petal_channel_snapshot **ret_snapshot);

/**
 * petal_channel_look_own() - take a snapshot of a channel that this program has open
 *
 * For a writer, the fields @held_ns and @holder describe only its own wait.
 *
 * Return: as petal_channel_look().
 */
int petal_channel_look_own(struct petal_channel *channel,
			   struct petal_channel_snapshot **ret_snapshot);

/** petal_channel_snapshot_state() - the channel as a whole; valid until the snapshot is freed */
const struct petal_channel_state *
petal_channel_snapshot_state(const struct petal_channel_snapshot *snapshot);

/**
 * petal_channel_snapshot_peer() - a program of the channel; the writers come first
 * @index: from 0
 *
 * Return: the program, valid until the snapshot is freed; NULL: @index is behind the last one.
 */
const struct petal_channel_peer *
petal_channel_snapshot_peer(const struct petal_channel_snapshot *snapshot,
			    uint32_t index);

/**
 * petal_channel_snapshot_quantile() - the time from sending a message until a reader takes it
 * @earlier: count only the messages since this snapshot; NULL, or a snapshot of another channel:
 *	count all
 * @quantile: from 0 to 1, such as 0.99
 *
 * Return: nanoseconds; 0: there is no sample.
 */
uint64_t
petal_channel_snapshot_quantile(const struct petal_channel_snapshot *snapshot,
				const struct petal_channel_snapshot *earlier,
				double quantile);

/** petal_channel_snapshot_free() - free a snapshot; for NULL, the call does nothing */
void petal_channel_snapshot_free(struct petal_channel_snapshot *snapshot);

#ifdef __cplusplus
}
#endif

#endif

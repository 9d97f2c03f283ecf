/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_OLD_PRIVATE_H
#define PETAL_RINGS_CHANNEL_OLD_PRIVATE_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "rings/channel/old/calls.h"
#include "rings/doorbell.h"
#include "rings/pipe.h"
#include "rings/waiter.h"
#include "shm/atomic.h"
#include "shm/extent.h"
#include "shm/segment.h"

/*
 * channel.c sends and receives messages, seat.c assigns seats to
 * programs, and file.c finds and removes the file.
 *
 * The file is a segment (shm/segment.h). Its body is a struct channel_shared. The pipe of each seat
 * follows in extents. The "first side" of a queue is its receiver.
 *
 *    [SEATED]  a program fills its seat, and then increments "joins" or stores the seat's owner ->
 *              the first side, or the next owner, loads that word: it sees the seat and its pipe
 */

/* "PETALCHN" in memory */
#define CHANNEL_MAGIC UINT64_C(0x4e48434c41544550)
#define CHANNEL_LAYOUT 1u
#define CHANNEL_SEATS 64u

/*
 * The numbers in this enum are stored in shared memory, so they must not
 * change.
 */
enum channel_kind {
	CHANNEL_MESSAGES = 1,
	CHANNEL_BROADCAST = 2,
	CHANNEL_REQUESTS = 3,
};

/*
 * Identifies the program that uses a seat, or the first side of the channel.
 * The fields stamp and realm_hash are the identity of the process (shm/peer.h).
 * The field image is a random number, which changes when the process calls
 * execve().
 */
struct channel_owner {
	struct petal_u64 stamp; /* stored last; 0: no owner */
	struct petal_u64 realm_hash;
	struct petal_u64 image;
};

/* A sender sleeps on the doorbell "room" until its pipe has free space. */
struct channel_seat {
	struct channel_owner owner;
	struct petal_u32 has_pipes; /* stored last */
	uint8_t reserved0[100];
	struct petal_doorbell room;
	uint8_t reserved1[248];
};

/* The beginning of the segment's body. */
struct channel_shared {
	struct petal_u64 magic;
	struct petal_u32 layout;
	struct petal_u32 kind;
	struct petal_u64 data_bytes; /* of each pipe */
	uint8_t reserved0[104];
	struct channel_owner first;
	/*
	 * the message that the first side is working on: seat and end position
	 */
	struct petal_u64 hand;
	uint8_t reserved1[96];
	/* wakes the first side */
	struct petal_doorbell news;
	struct petal_u32 joins;
	uint8_t reserved2[4];
	struct petal_u64 fds; /* a bit for each program with a named pipe */
	uint8_t reserved3[104];
	struct channel_seat seats[CHANNEL_SEATS];
};

static_assert(sizeof(struct channel_seat) == 384, "layout");
static_assert(offsetof(struct channel_seat, has_pipes) == 24, "layout");
static_assert(offsetof(struct channel_seat, room) == 128, "layout");
static_assert(offsetof(struct channel_shared, kind) == 12, "layout");
static_assert(offsetof(struct channel_shared, first) == 128, "layout");
static_assert(offsetof(struct channel_shared, hand) == 152, "layout");
static_assert(offsetof(struct channel_shared, news) == 256, "layout");
static_assert(offsetof(struct channel_shared, fds) == 272, "layout");
static_assert(offsetof(struct channel_shared, seats) == 384, "layout");

/* A seat and its pipe, as one program uses them. */
struct channel_way {
	struct channel_seat *seat;
	struct petal_pipe there;
	bool is_open;
};

struct old_channel {
	enum petal_channel_role role;
	enum channel_kind kind;
	bool spin;
	struct petal_u32 *interrupt;
	uint64_t glance_ns; /* the next look whether the file is removed */
	bool is_removed;
	int pid; /* of the process that has opened the channel */
	char name[PETAL_CHANNEL_NAME_MAX + 1];
	struct petal_segment segment;
	struct petal_extents extents;
	struct channel_shared *shared;
	uint64_t data_bytes;
	struct petal_waiter waiter;
	/* entry for this program's place: the first side, or its seat */
	struct channel_owner *owner;
	int fd; /* named pipe for epoll; 0: none */

	/*
	 * Only for a receiver. The array "busy" lists the seats
	 * that may have messages.
	 */
	struct channel_way ways[CHANNEL_SEATS];
	uint32_t busy[CHANNEL_SEATS];
	uint32_t busy_count;
	uint32_t turn; /* index in busy of the next seat to look at */
	uint32_t joins_seen;
	/* value of the word "hand" when this program took its place */
	uint64_t hand_before;

	/* The seat and the end position of the last received message. */
	struct channel_way *hand;
	uint64_t hand_end;

	/* Only for a sender. */
	struct channel_way *own;
	bool is_claimed;
};

#define CHANNEL_PATH_BYTES (PETAL_CHANNEL_NAME_MAX + 64)

/* Functions of file.c. */

/*
 * Locks the folder of this user's channels. If another program has the lock,
 * the call waits for at most ten seconds. Return: a descriptor of the folder,
 * for old_folder_unlock(); < 0: an error.
 */
int old_folder_lock(void);

/* Unlocks the folder, and removes it if it is empty. */
void old_folder_unlock(int folder);

/*
 * Maps the file of a channel. Return: 0; -ENOENT: the channel does not exist;
 * or another error of old_channel_open().
 */
int old_file_attach(const char *name, struct petal_segment *ret_segment);

/*
 * Removes the file of a channel. If another program has already replaced the
 * file by a new one, the call does nothing.
 */
void old_file_remove(const char *name, const struct petal_segment *segment);

/*
 * Makes the path of the named pipe with the number @index, which wakes a
 * program that sleeps in epoll.
 */
void old_pipe_path(const char *name, uint32_t index,
		   char path[CHANNEL_PATH_BYTES]);

/* fd.c */

/*
 * Arms the doorbell before the program sleeps in epoll. After this call, the
 * caller must look for messages once more, because a message may have come
 * before the doorbell was armed.
 */
void old_fd_arm(struct old_channel *channel);

void old_fd_close(struct old_channel *channel);

/* If the previous program in this place was killed, removes its named pipe. */
void old_fd_forget(struct old_channel *channel);

/* Wakes the receiver, whether it sleeps on a futex or in epoll. */
void old_wake(struct old_channel *channel);

/*
 * Functions of seat.c. The caller must hold the folder's lock, unless
 * the function's comment says otherwise.
 */

/*
 * Checks the kind and the sizes in the channel's file, and copies them to
 * @channel.
 */
int old_shape_load(struct old_channel *channel);

/*
 * Whether the channel's file can be removed: no living program uses the
 * channel, and there are no unread messages for a receiver.
 */
bool old_is_left(struct old_channel *channel);

/*
 * Takes the first side or a free seat for this program, and attaches to the
 * rings of this place.
 */
int old_seat_take(struct old_channel *channel);

/*
 * Gives up this program's place in the channel. The caller need not hold the
 * lock.
 */
void old_seat_leave(struct old_channel *channel);

/*
 * Finds the seats that may have messages, after the word "joins" has changed.
 * The caller need not hold the lock.
 */
int old_seats_look(struct old_channel *channel, uint32_t joins);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_CHANNEL_H
#define PETAL_RINGS_CHANNEL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* Most callers need PETAL_S() and petal_strerror(), which these two headers define. */
#include "shm/clock.h"
#include "shm/error.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: channel - messages between programs: queue, publish/subscribe, request/reply
 *
 * Programs open a channel by its name, and exchange messages through shared memory:
 *
 *    petal_channel_open("orders", PETAL_CHANNEL_RECEIVE, NULL, &channel);
 *    while (petal_channel_next(channel, &message, PETAL_CHANNEL_FOREVER) == 0)
 *            printf("%.*s\n", (int)message.length, (const char *)message.bytes);
 *
 *    petal_channel_open("orders", PETAL_CHANNEL_SEND, NULL, &channel);
 *    petal_channel_send(channel, "hello", 5, PETAL_CHANNEL_FOREVER);
 *    petal_channel_close(channel);
 *
 * The first three lines are from a receiver, and the last three from a sender. Either program may
 * start first, and each of them may end or be killed, and start again later. No daemon is needed.
 *
 *    writers                 readers                    a message goes
 *    PETAL_CHANNEL_SEND      PETAL_CHANNEL_RECEIVE *    to one receiver
 *    PETAL_CHANNEL_PUBLISH * PETAL_CHANNEL_SUBSCRIBE    to all subscribers
 *    PETAL_CHANNEL_CALL      PETAL_CHANNEL_SERVE *      to one server, and an answer back
 *
 * A channel has 256 seats for writers, and 256 for readers. A role with a star is for one program,
 * unless all programs with this role set PETAL_CHANNEL_SHARED.
 *
 * How long messages and programs wait:
 *    SEND        A message stays in the channel until a receiver has finished it, even while no
 *                program is running. If the channel is full, the sender waits.
 *    PUBLISH     A subscriber gets the messages that are published after its open. The publisher
 *                does not wait. A subscriber that is too slow misses the oldest messages, and the
 *                field @lost of the next message says how many. With PETAL_CHANNEL_LOSSLESS, the
 *                publisher waits instead.
 *    CALL        A request waits until a server takes it, but not longer than its timeout.
 *
 * Last values: a publisher with the option @keys keeps the last message of each key. Where a
 * subscriber with PETAL_CHANNEL_LATEST would lose messages, it gets the last message of each key
 * among them, oldest first. A late start counts as the loss of everything before it. No key's value
 * ever goes back. A message that has only a key deletes its value, but the key keeps its place. The
 * next publisher continues with the values, if it has the same @key_bytes. Its open fails with
 * -EINVAL if its @keys or @value_bytes are too small for them.
 *
 * Sizes: each sender and each publisher has a ring of its own. A message that takes at most a
 * quarter of the ring is small, and lies in the ring. A larger message, up to 1 GiB, lies in a
 * buffer of its writer's arena. All readers read a buffer in place. Only two kinds of readers copy
 * small messages, so that they hold nobody up: receivers of a pool, and subscribers that may lose
 * messages. Requests and answers are never copied by their readers.
 *
 * Memory: the open allocates the ring, so a small message never fails for lack of memory. An arena
 * grows when a message needs it. Its writer's later calls give back memory that was unused for ten
 * seconds. PETAL_CHANNEL_FIXED allocates everything at the open instead. A subscriber maps the
 * payloads read-only.
 *
 * If all programs have PETAL_CHANNEL_FIXED and the same options, only petal_channel_keep(), the
 * first mapping of a new peer, and the following copies allocate. Lossy subscribers leave a fixed
 * arena room for its longest message so far, times the most loans that its writer has held at once,
 * and get copies instead. So a lossy publisher waits only if it exceeds its earlier needs, which it
 * can declare by taking and dropping its largest loans at startup.
 *
 * Wake-ups: a send makes one system call for all subscribers that sleep in a receive, and one for
 * all that sleep in wait sets. It makes one more for each that uses petal_channel_fd(), or whose
 * process has used an eighth of its descriptors. Even with PETAL_CHANNEL_NO_WAKE, a forward makes
 * two for each channel whose buffers the stage forwards. A reader that catches up with a dense
 * stream pauses for up to about 6 us, which raises throughput.
 *
 * Folder: a channel is the file FOLDER/NAME. The named pipes NAME+r0, NAME+w0 and so on wake
 * programs that sleep in epoll. The default folder is the value of the environment variable
 * PETAL_CHANNEL_DIR, or else /dev/shm/petalith.UID. The files get the rights of their folder: if
 * its group may write to it, all members of the group share its channels. A folder to which
 * everybody may write is refused.
 *
 * The last program that closes a channel removes the files, unless there are unread messages for a
 * receiver. A program that creates a channel also removes such files that killed programs have
 * left. If somebody removes the file of an open channel, new programs cannot reach its programs any
 * more. These get -EIDRM after about a second, and should open the channel again.
 *
 * Other hosts: a sender, publisher, caller or subscriber may open NAME@NODE, which is the channel
 * NAME of the router NODE (fabric/router.h). Its options and its memory concern only this host.
 * While the link is broken, such a publisher waits as a sender does. The publishers and subscribers
 * of NAME@* meet across all nodes, with messages of at most 64 KiB (docs/operating/networks.md).
 *
 * Concurrency: only one thread at a time may use a struct petal_channel, except for
 * petal_channel_interrupt(). Each thread may open the channel for itself, and takes a seat then.
 *
 * Ordering: the messages of one writer are taken in the order in which they were sent. The messages
 * of a sender or publisher also follow all messages that were sent before its open. So a restarted
 * writer never overtakes its own earlier messages.
 *
 * Crash: each program holds a lock on one byte of the file, which the kernel frees when the program
 * ends or calls execve(2). That proves its death to all others, also to those in other containers.
 * So a program must not close descriptors that it has not opened.
 *    a writer      The readers get all messages that were sent. A message that was claimed but not
 *                  published is lost. The next writer continues behind these messages.
 *    a receiver    Another receiver gets the message that the dead one was working on, with the
 *                  field @again set. All other messages come only once.
 *    a server      Another server gets the requests that the dead one has not answered, with @again
 *                  set, and the callers continue to wait. So work may be done twice.
 *    a caller      A server may still get its requests, until their timeouts.
 *    a subscriber  Its buffers are free again, and no publisher waits for it.
 * A program that opens the channel finds dead readers at once. The others find them in about a
 * second. If a program dies or is suspended between a message and the wake-up, the message may be
 * late by a second.
 *
 * A suspended program (SIGSTOP) keeps its seat, and the messages that it has taken. It holds up
 * only those that must wait for it, and petal_channel_explain() names it to them. If it is
 * suspended in the few microseconds in which it frees the seat of a dead program, that seat stays
 * taken meanwhile.
 *
 * Fork: a child must open the channel again. With its parent's struct, it gets -EPERM. The child
 * may close that struct, which leaves the channel open in the parent.
 *
 * Trust: all programs of a channel can write anywhere in its memory. A faulty program can destroy
 * messages, but cannot make other programs write outside of the channel. A program that truncates
 * the file ends the others by SIGBUS.
 *
 * Releases: programs of 0.5.0 and later share a channel. An older library cannot open a channel
 * that this one has opened. The unread messages of any release arrive once its programs have ended.
 */

#define PETAL_CHANNEL_NAME_MAX 100u
/* Seats for the writers of a channel, and for its readers. */
#define PETAL_CHANNEL_PEERS_MAX 256u
#define PETAL_CHANNEL_FOREVER PETAL_CLOCK_NEVER

/*
 * The default and the maximum of the option @bytes, which is the size of a ring. A small message
 * takes its length plus 16 bytes, rounded up to a multiple of 16.
 */
#define PETAL_CHANNEL_BYTES (UINT64_C(1) << 18)
#define PETAL_CHANNEL_BYTES_MAX (UINT64_C(1) << 30)

/* The longest message, request or answer. */
#define PETAL_CHANNEL_LENGTH_MAX (UINT32_C(1) << 30)
/* The default and the maximum of the option @arena_bytes. */
#define PETAL_CHANNEL_ARENA_BYTES (UINT64_C(1) << 26)
#define PETAL_CHANNEL_ARENA_BYTES_MAX (UINT64_C(1) << 35)
/* Open requests of one caller, including the answers that it keeps. */
#define PETAL_CHANNEL_REQUESTS_MAX 256u
/* Messages that one receiver or subscriber may keep. */
#define PETAL_CHANNEL_KEPT_MAX 256u
/* The maxima of the options @history and @alignment. */
#define PETAL_CHANNEL_HISTORY_MAX 512u
#define PETAL_CHANNEL_ALIGNMENT_MAX 4096u
/* The maxima and the defaults of the options @keys, @key_bytes and @value_bytes. */
#define PETAL_CHANNEL_KEYS_MAX (UINT32_C(1) << 24)
#define PETAL_CHANNEL_KEY_BYTES 8u
#define PETAL_CHANNEL_KEY_BYTES_MAX 32u
#define PETAL_CHANNEL_VALUE_BYTES 256u
#define PETAL_CHANNEL_VALUE_BYTES_MAX (UINT32_C(1) << 20)

/** enum petal_channel_role - whether a program sends or receives, and the kind of channel */
enum petal_channel_role {
	PETAL_CHANNEL_SEND,
	PETAL_CHANNEL_RECEIVE,
	PETAL_CHANNEL_SUBSCRIBE,
	PETAL_CHANNEL_PUBLISH,
	PETAL_CHANNEL_CALL,
	PETAL_CHANNEL_SERVE,
};

/**
 * enum petal_channel_flag - bits for the field @flags of struct petal_channel_setup
 * @PETAL_CHANNEL_SPIN: wait in a loop, and never sleep. Messages arrive sooner, but a waiting
 *	thread uses a whole CPU. While more than a thousand small messages a second flow, the
 *	program makes no system call, unless it wakes a sleeping program, or belongs to a pool.
 * @PETAL_CHANNEL_REPLAY: SUBSCRIBE: begin with the oldest message that the channel still contains.
 *	A publisher retains about one ring of messages, and at least its last one, of any size.
 * @PETAL_CHANNEL_SHARED: RECEIVE, SERVE: join a pool, of which one program gets each message.
 *	PUBLISH: allow other publishers. The programs on the other side need no flag.
 * @PETAL_CHANNEL_LOSSLESS: SUBSCRIBE: all publishers wait for this subscriber. PUBLISH: this
 *	publisher waits for all subscribers. Nobody waits for a subscriber that has ended.
 * @PETAL_CHANNEL_HUGE_PAGES: the messages lie in huge pages. In a folder on a hugetlbfs, these are
 *	reserved pages, even without the flag. On a tmpfs such as /dev/shm, they are transparent
 *	huge pages, which need Linux 6.1.
 * @PETAL_CHANNEL_SLOW_TIER: the messages lie on the nearest NUMA node without CPUs, such as CXL
 *	memory
 * @PETAL_CHANNEL_FIXED: the open allocates this program's ring and arena, which then neither grow
 *	nor shrink, whatever other programs ask for. The arena has @arena_bytes, or by default four
 *	times the ring's size, and a longer message gets -EMSGSIZE. A reader maps the whole arena of
 *	such a writer as soon as it sees the writer. Since 0.4.0.
 * @PETAL_CHANNEL_NEWEST: SUBSCRIBE: skip to each publisher's newest message. The field @lost counts
 *	the skipped ones. This flag excludes PETAL_CHANNEL_LOSSLESS. Since 0.4.0.
 * @PETAL_CHANNEL_TIMES: SEND, PUBLISH, CALL: read the clock for each message, so that
 *	petal_channel_sent_ns() is exact. RECEIVE, SUBSCRIBE, SERVE: ask the writers for that. They
 *	follow within 10 ms, unless they have PETAL_CHANNEL_SPIN or PETAL_CHANNEL_NO_WAKE. Since
 *	0.5.0.
 * @PETAL_CHANNEL_LOSSY: PUBLISH: wait for no subscriber. A later one with PETAL_CHANNEL_LOSSLESS
 *	gets -EACCES. One that is there already may lose this publisher's messages, which its field
 *	@lost counts. Since 0.5.0.
 * @PETAL_CHANNEL_NO_WAKE: PUBLISH: a send wakes nobody, and leaves the search for dead programs to
 *	the subscribers. Waiting subscribers, wait sets and routers poll each millisecond instead,
 *	and users of a descriptor follow petal_channel_fd_timeout_ns(). The flag has no effect on a
 *	name with a node, or with an embedded router. Since 0.5.0.
 * @PETAL_CHANNEL_REFERENCES: SEND: let petal_channel_forward() pass buffers without a copy. A
 *	publisher needs no flag. Since 0.5.0.
 * @PETAL_CHANNEL_LATEST: SUBSCRIBE, on this host: begin with the last value of each key, and catch
 *	up by these values after a loss. Without a publisher that has @keys, the flag changes
 *	nothing. Since 0.6.0.
 * @PETAL_CHANNEL_MERGE: SUBSCRIBE: take the oldest message of all publishers instead of one from
 *	each in turn, so that none precedes its cause. Each call looks at all publishers, and a
 *	batch then has one message. Since 0.6.0.
 * @PETAL_CHANNEL_COUNT_ALL: SUBSCRIBE, on this host: the field @lost also counts the messages that
 *	were published before the open. Since 0.6.0.
 *
 * A flag has no effect on the roles that its description does not name.
 */
enum petal_channel_flag {
	PETAL_CHANNEL_SPIN = 1 << 0,
	PETAL_CHANNEL_REPLAY = 1 << 1,
	PETAL_CHANNEL_SHARED = 1 << 2,
	PETAL_CHANNEL_LOSSLESS = 1 << 3,
	PETAL_CHANNEL_HUGE_PAGES = 1 << 4,
	PETAL_CHANNEL_SLOW_TIER = 1 << 5,
	PETAL_CHANNEL_FIXED = 1 << 6,
	PETAL_CHANNEL_NEWEST = 1 << 7,
	PETAL_CHANNEL_TIMES = 1 << 8,
	PETAL_CHANNEL_LOSSY = 1 << 9,
	PETAL_CHANNEL_NO_WAKE = 1 << 10,
	PETAL_CHANNEL_REFERENCES = 1 << 11,
	PETAL_CHANNEL_LATEST = 1 << 12,
	PETAL_CHANNEL_MERGE = 1 << 13,
	PETAL_CHANNEL_COUNT_ALL = 1 << 14,
};

/**
 * struct petal_channel_options - options of petal_channel_open(); all zero: the defaults
 * @bytes: as in struct petal_channel_setup
 * @spin: PETAL_CHANNEL_SPIN
 * @replay: PETAL_CHANNEL_REPLAY
 */
struct petal_channel_options {
	uint64_t bytes;
	bool spin;
	bool replay;
};

struct petal_channel_type;

/**
 * struct petal_channel_setup - options of petal_channel_open_with(); zero means the default
 * @size: sizeof(struct petal_channel_setup)
 * @flags: enum petal_channel_flag
 * @bytes: size of the ring of each sender or publisher, rounded up to a power of two, from 4 KiB to
 *	PETAL_CHANNEL_BYTES_MAX. The largest wish of any program counts: a smaller ring grows when
 *	it is full. Without any wish: PETAL_CHANNEL_BYTES. A caller or a server gets half of
 *	@bytes as the first memory of its arena.
 * @arena_bytes: space for the unread buffers of each writer; two always fit. The largest
 *	wish counts. Without any wish: PETAL_CHANNEL_ARENA_BYTES, but at most a quarter of the
 *	memory that the folder, the huge page pool and the cgroup leave to the writer. On a device,
 *	this is the whole size of an arena, and cannot grow.
 * @folder: the channel's folder. The call creates the last part of the path if it is missing. That
 *	folder is private, unless its parent has the set-group-ID bit and is writable for its group.
 * @device: a DAX device for the messages, such as "/dev/dax0.0". The channel takes the whole
 *	device, and overwrites its contents.
 * @nodes: the NUMA nodes for the messages: bit n stands for node n
 * @history: PUBLISH: retain at least the last @history messages, of any size, as far as there is
 *	memory. SUBSCRIBE: begin with the last @history messages that each publisher has retained.
 *	At most PETAL_CHANNEL_HISTORY_MAX. Since 0.4.0.
 * @alignment: of each payload that this program claims or receives: a power of two up to
 *	PETAL_CHANNEL_ALIGNMENT_MAX; the least is 16. A reader gets a copy of a message that its
 *	writer has not aligned. Since 0.4.0.
 * @type: the type of the messages or requests (rings/channel_type.h); NULL: not checked. Since
 *	0.4.0.
 * @answer_type: CALL, SERVE: the type of the answers; NULL: not checked. Since 0.4.0.
 * @keys: PUBLISH, on this host and without PETAL_CHANNEL_SHARED: keep the last value of up to so
 *	many keys. The open allocates 2 * @value_bytes + 104 bytes for each of 1.3 to 2.7 times as
 *	many places. Since 0.6.0.
 * @key_bytes: with @keys: each message begins with a key of this length. Since 0.6.0.
 * @value_bytes: with @keys: the longest message, including its key. Since 0.6.0.
 * @reserved: 0
 *
 * The program that creates a channel chooses its memory: huge pages, nodes or a device. A later
 * program without a wish gets the same memory. If it has another wish, its open fails.
 */
struct petal_channel_setup {
	uint32_t size;
	uint32_t flags;
	uint64_t bytes;
	uint64_t arena_bytes;
	const char *folder;
	const char *device;
	uint64_t nodes;
	uint32_t history;
	uint32_t alignment;
	const struct petal_channel_type *type;
	const struct petal_channel_type *answer_type;
	uint32_t keys;
	uint32_t key_bytes;
	uint32_t value_bytes;
	uint32_t reserved;
};

/** enum petal_channel_pages - the kind of memory in which messages lie */
enum petal_channel_pages {
	PETAL_CHANNEL_PAGES_PLAIN,
	PETAL_CHANNEL_PAGES_TRANSPARENT, /* huge pages on a tmpfs */
	PETAL_CHANNEL_PAGES_RESERVED,    /* huge pages on a hugetlbfs */
	PETAL_CHANNEL_PAGES_DEVICE,
};

/**
 * struct petal_channel_memory - the memory that a channel has got
 * @size: sizeof(struct petal_channel_memory), which the caller sets
 * @pages: enum petal_channel_pages
 * @page_bytes: size of a page
 * @nodes: the NUMA nodes to which the memory is bound; 0: the kernel chooses
 * @bytes: the option @bytes that counts now
 * @arena_bytes: the option @arena_bytes that counts now
 * @path: the channel's file; valid until the channel is closed
 * @device: the DAX device, or ""; valid until the channel is closed
 */
struct petal_channel_memory {
	uint32_t size;
	uint32_t pages;
	uint64_t page_bytes;
	uint64_t nodes;
	uint64_t bytes;
	uint64_t arena_bytes;
	const char *path;
	const char *device;
};

/**
 * struct petal_channel_message - a received message, request or answer
 * @bytes: the payload, 16-byte aligned. The payload stays valid until the program finishes the
 *	message: by the next petal_channel_next() or petal_channel_call(), by
 *	petal_channel_release() or petal_channel_reply(), or by closing the channel.
 * @length: length of the payload in bytes
 * @peer: the seat of the sender, of the caller, or of a publisher with PETAL_CHANNEL_SHARED: 1 to
 *	PETAL_CHANNEL_PEERS_MAX; otherwise 0. When this writer has ended, another one may get the
 *	same number.
 * @again: RECEIVE, SERVE: whether another program was killed while it was working on this message
 * @in_buffer: whether petal_channel_keep() would leave the payload at its address. Since 0.3.0.
 * @after_gap: SUBSCRIBE, from another host: messages that @lost cannot count may be missing before
 *	this one, for example because their host has rebooted. Since 0.4.0.
 * @is_latest: SUBSCRIBE: the message is the last value of its key, and stands for earlier ones that
 *	this subscriber has missed. Since 0.6.0.
 * @id: CALL: the number that petal_channel_ask() has returned. Otherwise a number for
 *	petal_channel_release() and petal_channel_reply(). Since 0.3.0.
 * @lost: SUBSCRIBE: number of messages that this subscriber has missed between the previous message
 *	and this one
 */
struct petal_channel_message {
	const void *bytes;
	uint32_t length;
	uint32_t peer;
	bool again;
	bool in_buffer;
	bool after_gap;
	bool is_latest;
	uint32_t id;
	uint64_t lost;
};

struct petal_channel;

/**
 * petal_channel_open_with() - open a channel, and create the channel if it does not exist
 * @name: 1 to PETAL_CHANNEL_NAME_MAX letters, digits, '.', '_' and '-', but no '.' at the start.
 *	Since 0.3.0, '@' and the name of a node may follow.
 * @role: whether this program sends or receives, and the kind of channel
 * @setup: the options; NULL: the defaults
 * @ret_channel: the channel, which the caller must close by petal_channel_close()
 *
 * The call does not wait for a program on the other side. After an error,
 * petal_channel_explain(NULL, error) says what is wrong. Since 0.3.0.
 *
 * For NAME@NODE, the call waits until the other router has answered, but at most ten seconds. If
 * that router cannot be reached, the call succeeds after a second, and the messages wait.
 *
 * Return: 0.
 * -ENOTCONN: NAME@NODE: the folder has no router.
 * -ETIMEDOUT: NAME@NODE: the folder's router has done nothing for five seconds.
 * -EHOSTUNREACH: NAME@NODE: the router has neither this peer nor a network.
 * -PETAL_EAUTH: NAME@NODE: the routers have different keys, or do not agree on the link, or the far
 * one is of a release before 0.5.0.
 * -EACCES: NAME@NODE: the node does not export the name.
 * -EINVAL: the name, the role or an option is not valid.
 * -ENAMETOOLONG: the name or a path is too long.
 * -PETAL_ETAKEN: the channel has a living receiver, publisher or server, and that program or this
 * one lacks PETAL_CHANNEL_SHARED.
 * -EUSERS: all seats for this role are taken.
 * -PETAL_EKIND: the channel exists, but was created for other roles; or the name belongs to another
 * file.
 * -EPROTOTYPE: the channel has another type.
 * -PETAL_ECONFLICT: the channel exists, but has other memory than @setup asks for.
 * -EACCES: this user may not use the folder or the file, or everybody may write to them.
 * -EACCES: SUBSCRIBE with PETAL_CHANNEL_LOSSLESS: a publisher has PETAL_CHANNEL_LOSSY.
 * -ENOSPC: the folder's file system or the device has not enough free space.
 * -ENOMEM: the machine has not enough free memory.
 * -PETAL_EHUGEPAGES: the channel cannot get huge pages.
 * -ENODEV: a NUMA node does not exist, or the machine has no slow tier.
 * -EOPNOTSUPP: the folder is not in memory, so it cannot have huge pages or NUMA nodes.
 * -ENXIO, -EMEDIUMTYPE: the device does not exist, or is no DAX device.
 * -EBUSY: another channel or a segment uses the device.
 * -ETIMEDOUT: another program has been removing the channel for ten seconds, for example because it
 * is suspended.
 * -ENOENT: the parent of the folder does not exist.
 * -PETAL_EVERSION: a program of a release before 0.5.0 uses the channel, or a later release has
 * created it with another layout.
 * Other errors come from the kernel.
 */
int petal_channel_open_with(const char *name, enum petal_channel_role role,
			    const struct petal_channel_setup *setup,
			    struct petal_channel **ret_channel);

/**
 * petal_channel_open() - as petal_channel_open_with(), with fewer options
 * @options: the options; NULL: the defaults
 */
int petal_channel_open(const char *name, enum petal_channel_role role,
		       const struct petal_channel_options *options,
		       struct petal_channel **ret_channel);

/**
 * petal_channel_send() - SEND, PUBLISH: send a message
 * @bytes: the payload, which the call copies, unless it is the space of the last claim
 * @timeout_ns: how long to wait while the channel is full; 0: do not wait
 *
 * Return: 0. After an error, the call has sent nothing.
 * -ETIMEDOUT: the channel is full.
 * -EINTR: petal_channel_interrupt() has ended the wait.
 * -EMSGSIZE: @length is above PETAL_CHANNEL_LENGTH_MAX, or above the size of an arena on a device.
 * -EMSGSIZE: with the option @keys: @length is below @key_bytes, or above @value_bytes.
 * -ENOSPC: with the option @keys: the key is new, and the channel has that many keys already.
 * -ENOSPC, -ENOMEM, -PETAL_EHUGEPAGES: there is no memory for a buffer.
 * -EIDRM: somebody has removed the channel's file.
 * -EINVAL: a program with this role cannot send.
 */
int petal_channel_send(struct petal_channel *channel, const void *bytes,
		       uint32_t length, uint64_t timeout_ns);

/**
 * petal_channel_send_batch() - SEND, PUBLISH: send several messages, with one wake-up
 * @messages: the payloads, which the call copies; each is a message of its own
 * @timeout_ns: how long to wait for space for the first message; 0: do not wait
 *
 * Since 0.4.0.
 *
 * Return: the number of messages sent, which is below @count if the next one did not fit or has
 * failed. If the first one fails, its error, as for petal_channel_send().
 */
int petal_channel_send_batch(struct petal_channel *channel,
			     const struct iovec *messages, uint32_t count,
			     uint64_t timeout_ns);

/**
 * petal_channel_claim() - get space in the channel, to write a message, request or answer there
 * @timeout_ns: how long to wait while the channel is full; 0: do not wait
 * @ret_bytes: @length writable bytes, 16-byte aligned. They may contain an earlier message.
 *
 * The program fills the space, and passes its address as @bytes to petal_channel_send(),
 * petal_channel_ask(), petal_channel_call(), petal_channel_answer() or petal_channel_reply(). That
 * call copies nothing, does not wait for space, and accepts a length below @length. A new claim, or
 * one of these calls with other bytes, drops the claim. A server's claim may lie beside its last
 * request, so it ends when the server answers or finishes that request. A loan does not.
 *
 * Return: as petal_channel_send(). -ENOBUFS: SERVE: as for petal_channel_answer().
 */
int petal_channel_claim(struct petal_channel *channel, uint32_t length,
			uint64_t timeout_ns, void **ret_bytes);

/**
 * petal_channel_loan() - as petal_channel_claim(), but in a buffer even if @length is small
 *
 * No reader copies such a message. A writer has at most 1024 buffers. If subscribers keep all of
 * them, even a publisher waits. Since 0.3.0.
 *
 * For builders that write backwards, as FlatBuffers does, the message may also begin inside the
 * loan. It is zero-copy if its offset is a multiple of 64 and of the channel's alignment, and is
 * moved otherwise. The bytes before it count towards @arena_bytes. Since 0.4.0.
 */
int petal_channel_loan(struct petal_channel *channel, uint32_t length,
		       uint64_t timeout_ns, void **ret_bytes);

/**
 * petal_channel_acquire() - SEND, PUBLISH: as petal_channel_loan(), but beside other open loans
 *
 * The buffer stays with the program until petal_channel_submit(), petal_channel_discard() or the
 * close, whatever else the program claims or sends. It counts towards @arena_bytes only once it is
 * submitted. The call drops a claim. Since 0.5.0.
 *
 * Return: as petal_channel_send().
 * -ENOBUFS: acquired buffers alone leave no space in the arena, so no wait can help. Any other
 * call that needs a buffer then returns this, too.
 */
int petal_channel_acquire(struct petal_channel *channel, uint32_t length,
			  uint64_t timeout_ns, void **ret_bytes);

/**
 * petal_channel_submit() - SEND, PUBLISH: send a buffer of petal_channel_acquire() without a copy
 * @bytes: the address that petal_channel_acquire() has returned
 * @length: at most the acquired length
 * @timeout_ns: how long to wait while the ring is full; 0: do not wait
 *
 * Readers get the buffers in the order in which they are submitted. The call drops a claim. Since
 * 0.5.0.
 *
 * Return: as petal_channel_send(). After an error, the program still has the buffer.
 * -EINVAL: the program has no such buffer, or @length is too large.
 */
int petal_channel_submit(struct petal_channel *channel, const void *bytes,
			 uint32_t length, uint64_t timeout_ns);

/**
 * petal_channel_discard() - SEND, PUBLISH: free a buffer of petal_channel_acquire() unsent
 *
 * Since 0.5.0.
 *
 * Return: 0; -EINVAL: the program has no such buffer.
 */
int petal_channel_discard(struct petal_channel *channel, const void *bytes);

/* An outcome of petal_channel_forward(). */
#define PETAL_CHANNEL_COPIED 1

/**
 * petal_channel_forward() - SEND, PUBLISH: pass a received message on, if possible without a copy
 * @to: the channel that gets the message
 * @from: the channel from which the program has it
 * @message: the last message of @from or a kept one, which the program still has to finish
 * @timeout_ns: how long to wait while @to is full; 0: do not wait
 *
 * The readers of @to read a buffer in the arena of its first writer. It stays there until they have
 * finished it, whichever programs end or die meanwhile. Unread messages keep at most half of that
 * arena, and at most @arena_bytes of @to; one always fits. Beyond that, @to is full. A publisher
 * does not retain these messages for later subscribers. Their readers get the time of this call
 * from petal_channel_sent_ns().
 *
 * The call copies the message in these cases:
 *    the message   It lacks @in_buffer or the alignment of @to, or this writer has forwarded it
 *                  before, and it is still unfinished.
 *    the writer    It is a sender without PETAL_CHANNEL_REFERENCES, or has a @history or @keys.
 *    the arena     It is fixed, @to is a lossy publisher, and the first writer needs the room:
 *                  its longest message so far, times the most loans that it has held at once.
 *    the files     They differ in their folder, group or mode, or in their owner unless the group
 *                  may read and write. One has a device, a node in its name, or an embedded router.
 *                  The first writer's file is @to, or 64 other stages forward from it.
 *    a reader      It is on another host, or has failed to map a buffer.
 *
 * The call counts as a call of both channels, and drops a claim of @to. Since 0.5.0.
 *
 * Return: 0: the message was passed without a copy; PETAL_CHANNEL_COPIED: a copy was sent;
 * -EPROTOTYPE: both channels have a type, and they differ; or an error of petal_channel_send().
 */
int petal_channel_forward(struct petal_channel *to, struct petal_channel *from,
			  const struct petal_channel_message *message,
			  uint64_t timeout_ns);

/**
 * petal_channel_get_arena() - get the addresses of an arena, to register them with a GPU or device
 * @ret_start: the first byte, at the start of a page. A subscriber can only read the range.
 * @ret_bytes: the size of the range, all of which has memory
 *
 * A sender or publisher gets its own arena, in which all its buffers lie. A receiver or subscriber
 * gets the arena in which its last message lies, and must not have finished or kept that message.
 * Both the caller and the arena's writer need PETAL_CHANNEL_FIXED: other mappings move and grow.
 *
 * The range stays mapped until the close. For a forwarded message, the first writer's file stays
 * open as long. A writer that closes frees the unused pages, so a reader must register the range
 * again when a new writer has joined. Since 0.5.0.
 *
 * Return: 0; -EINVAL: there is no such arena.
 */
int petal_channel_get_arena(struct petal_channel *channel, void **ret_start,
			    uint64_t *ret_bytes);

/**
 * petal_channel_publish() - SEND, PUBLISH: send all claimed bytes; without a claim, do nothing
 *
 * Return: 0. Only a publisher with the option @keys can fail, as in petal_channel_send().
 */
int petal_channel_publish(struct petal_channel *channel);

/**
 * petal_channel_flush() - SEND, PUBLISH: wait until the channel on the other host has all messages
 * @timeout_ns: how long to wait; 0: do not wait
 *
 * The routers deliver the messages even without this call, and after the program has ended. For a
 * channel of this host, the call returns at once. Since 0.3.0.
 *
 * An embedded router ends with its program. So with one, a publisher of this host also waits for
 * its subscribers on other hosts, and a server for its large answers. Since 0.4.0.
 *
 * Return: 0, -ETIMEDOUT, -EINTR or -EIDRM; -EINVAL: a program with this role cannot send.
 */
int petal_channel_flush(struct petal_channel *channel, uint64_t timeout_ns);

/**
 * petal_channel_next() - RECEIVE, SUBSCRIBE, SERVE: wait for a message; CALL: wait for an answer
 * @timeout_ns: how long to wait; 0: do not wait
 *
 * The call first finishes the previous message, so that this message is not delivered again. If
 * several writers have sent messages, the calls take one message from each writer in turn. A signal
 * does not end the wait, unless its handler calls petal_channel_interrupt().
 *
 * A caller gets exactly one result for each petal_channel_ask() that it has not cancelled: 0,
 * -ENODATA or -ETIME. In all three cases, the field @id names the request.
 *
 * Return: 0.
 * -ETIMEDOUT: nothing has arrived.
 * -EINTR: petal_channel_interrupt() has ended the wait.
 * -ENODATA: CALL: the server has finished a request without an answer.
 * -ETIME: CALL: the timeout of a request has passed.
 * -EIDRM: somebody has removed the channel's file, and no message is left.
 * -EPROTOTYPE: NAME@NODE: the channel on that node has turned out to have another type. Any call
 *	that would wait returns this, until the types match again. Since 0.4.0.
 * -ENOLINK: RECEIVE: a forwarded message is lost, because somebody has removed the file of its
 *	first writer. The next call goes on behind it. Since 0.5.0.
 * -EMFILE, -EACCES: this process cannot open that file. The next call tries again. A lossy
 *	subscriber counts the message as lost instead. Since 0.5.0.
 * -EINVAL: a program with this role cannot receive.
 * -ENOMEM: this process has no memory to map or copy the message.
 * -PETAL_ECORRUPT: a faulty program has overwritten the channel's memory.
 */
int petal_channel_next(struct petal_channel *channel,
		       struct petal_channel_message *ret_message,
		       uint64_t timeout_ns);

/**
 * petal_channel_next_batch() - as petal_channel_next(), and take the messages behind the first one
 * @ret_messages: space for @count messages
 * @count: at least 1
 * @timeout_ns: how long to wait for the first message; 0: do not wait
 *
 * A batch has consecutive small messages of one writer, so a short batch does not mean that the
 * channel is empty. Servers, callers and the receivers of a pool get one message at a time.
 *
 * The whole batch stays valid until the program finishes or keeps its last message. If a receiver
 * dies, the whole batch comes again, with @again set. Since 0.4.0.
 *
 * Return: the number of messages, at least 1; or an error of petal_channel_next().
 */
int petal_channel_next_batch(struct petal_channel *channel,
			     struct petal_channel_message *ret_messages,
			     uint32_t count, uint64_t timeout_ns);

/**
 * petal_channel_sent_ns() - RECEIVE, SUBSCRIBE, SERVE: tell when a message was sent
 * @message: the last message, a kept one, or one of an unfinished batch; NULL: the last message
 * @ret_ns: the time by this process's CLOCK_MONOTONIC, as petal_clock_now_ns() reads it
 *
 * The time is exact with PETAL_CHANNEL_TIMES. Otherwise it is the writer's last reading of the
 * clock, which is usually early by some milliseconds. For a sender that pauses in a stream of over
 * 500,000 messages a second, it may be early by up to a second.
 *
 * A message from another host has the time at which this host's router put it into the channel. The
 * age of a message must be below 26 days. Since 0.5.0.
 *
 * Return: 0; -ENODATA: the program has not got a message yet; -EINVAL: the role is another one, or
 * the program has released this kept message.
 */
int petal_channel_sent_ns(const struct petal_channel *channel,
			  const struct petal_channel_message *message,
			  uint64_t *ret_ns);

/**
 * petal_channel_keep() - keep the last message valid until petal_channel_release()
 * @message: the result of the last petal_channel_next() or petal_channel_call(). The call may
 *	change its fields @bytes and @id, because it copies a small message out of the ring.
 *
 * A server keeps requests to answer them later, in any order. If the server dies, another one gets
 * them. A receiver keeps only the bytes: this call confirms that the message need not come again.
 * Since 0.3.0.
 *
 * Return: 0.
 * -EINVAL: the program has finished or kept this message already.
 * -ENOBUFS: a receiver or subscriber keeps PETAL_CHANNEL_KEPT_MAX messages already.
 * -ENOMEM: there is no memory for the copy.
 */
int petal_channel_keep(struct petal_channel *channel,
		       struct petal_channel_message *message);

/**
 * petal_channel_release() - finish a kept message, or the last message
 * @id: the field @id of the message
 *
 * If a server releases a request without an answer, the caller gets -ENODATA. Since 0.3.0.
 *
 * Return: 0; -EINVAL: the program has no such message.
 */
int petal_channel_release(struct petal_channel *channel, uint32_t id);

/**
 * petal_channel_answer() - SERVE: answer the request that petal_channel_next() has returned last
 *
 * This call never waits. The request's bytes stay valid until the server finishes the request. If
 * the server finishes it without an answer, the caller gets -ENODATA.
 *
 * Return: 0. After an error, the server may send another answer.
 * -EMSGSIZE, -ENOSPC, -ENOMEM, -PETAL_EHUGEPAGES: as for petal_channel_send().
 * -ENOBUFS: callers still have 1024 long answers of this server, or its arena is full.
 * -EINVAL: the server has no request to answer, or has already answered the request; or the role is
 * not SERVE.
 */
int petal_channel_answer(struct petal_channel *channel, const void *bytes,
			 uint32_t length);

/**
 * petal_channel_answer_kept() - SERVE: as petal_channel_answer(), for any unfinished request
 * @id: the field @id of the request
 *
 * Since 0.3.0.
 */
int petal_channel_answer_kept(struct petal_channel *channel, uint32_t id,
			      const void *bytes, uint32_t length);

/** petal_channel_reply() - as petal_channel_answer_kept(), and then finish the request */
int petal_channel_reply(struct petal_channel *channel, uint32_t id,
			const void *bytes, uint32_t length);

/**
 * petal_channel_call() - CALL: send a request, and wait for its answer
 * @timeout_ns: how long to wait in total, for space in the channel and then for the answer
 *
 * Return: 0.
 * -ENODATA: the server has finished the request without an answer.
 * -ETIMEDOUT, -EINTR: no answer has arrived. A server may still finish the request if it has
 * already begun; otherwise no server gets the request.
 * -EINVAL: the role is not CALL.
 * Other errors are those of petal_channel_send() and petal_channel_next().
 */
int petal_channel_call(struct petal_channel *channel, const void *bytes,
		       uint32_t length, uint64_t timeout_ns,
		       struct petal_channel_message *ret_answer);

/**
 * petal_channel_ask() - CALL: send a request, whose result petal_channel_next() returns later
 * @wait_ns: how long to wait while the channel is full; 0: do not wait
 * @timeout_ns: how long the request may wait for its answer
 * @ret_id: the request's number, which is never 0
 *
 * Since 0.3.0.
 *
 * Return: as petal_channel_send().
 * -ENOBUFS: the caller has PETAL_CHANNEL_REQUESTS_MAX requests whose results it has not finished.
 */
int petal_channel_ask(struct petal_channel *channel, const void *bytes,
		      uint32_t length, uint64_t wait_ns, uint64_t timeout_ns,
		      uint32_t *ret_id);

/**
 * petal_channel_cancel() - CALL: give up a request of petal_channel_ask()
 *
 * No server gets the request, unless one has already begun. Since 0.3.0.
 *
 * Return: 0; -EINVAL: no open request has this number.
 */
int petal_channel_cancel(struct petal_channel *channel, uint32_t id);

/**
 * petal_channel_fd() - a descriptor for epoll, poll and select
 *
 * The descriptor becomes readable when there may be a message or an answer. Then the program must
 * repeat petal_channel_next() with a timeout of 0 until the result is -ETIMEDOUT. Otherwise the
 * descriptor may not become readable when the next message arrives. In the same way, after a writer
 * has found the channel full, its descriptor becomes readable when there may be space.
 *
 * The program should also repeat its call after petal_channel_fd_timeout_ns(), and when the timeout
 * of a request passes. No descriptor reports the death of another program.
 *
 * Return: the descriptor, which petal_channel_close() closes.
 * -EOPNOTSUPP: the kernel does not allow membarrier(2).
 * Other errors come from the kernel.
 */
int petal_channel_fd(struct petal_channel *channel);

/**
 * petal_channel_fd_timeout_ns() - how long a program may wait for its descriptor
 *
 * Ask before each wait, because the answer changes as publishers come and go. Since 0.5.0.
 *
 * Return: a millisecond beside a publisher with PETAL_CHANNEL_NO_WAKE; otherwise a second.
 */
uint64_t petal_channel_fd_timeout_ns(struct petal_channel *channel);

/**
 * petal_channel_interrupt() - end a wait, from a signal handler or from another thread
 *
 * The call that waits returns -EINTR. If none waits, then the next call that would wait, or the
 * next petal_channel_next(), returns -EINTR. The descriptor of petal_channel_fd() becomes readable.
 * The channel must stay open until this function has returned. Since 0.3.0.
 */
void petal_channel_interrupt(struct petal_channel *channel);

/**
 * petal_channel_peers() - count the living programs on the other side, or wait for them
 * @count: how many programs to wait for; 0: only count
 * @timeout_ns: how long to wait
 *
 * Since 0.3.0.
 *
 * Return: the number of programs, at least @count; or -ETIMEDOUT, -EINTR or -EIDRM.
 */
int petal_channel_peers(struct petal_channel *channel, uint32_t count,
			uint64_t timeout_ns);

/** enum petal_channel_change - what a program on the other side has done */
enum petal_channel_change {
	PETAL_CHANNEL_JOINED = 1,
	PETAL_CHANNEL_LEFT, /* it has closed the channel, or has died */
};

/**
 * struct petal_channel_event - a program on the other side has come or gone
 * @size: sizeof(struct petal_channel_event), which the caller sets
 * @change: enum petal_channel_change
 * @peer: the program's seat, from 1, as in its messages; 0 for NAME@NODE
 * @peers: the number of programs on the other side after this event
 * @pid: the program's PID in its own namespace; 0 for NAME@NODE
 * @program: the program's name; "" for NAME@NODE
 */
struct petal_channel_event {
	uint32_t size;
	uint32_t change;
	uint32_t peer;
	uint32_t peers;
	uint32_t pid;
	char program[32];
};

/**
 * petal_channel_next_event() - wait until a program on the other side comes or goes
 * @event: a struct whose field @size is set
 * @timeout_ns: how long to wait; 0: do not wait
 *
 * The first calls report the programs that are there already. An open or a close shows at once, and
 * a death within a second. A writer that has left may still have unread messages. If several
 * programs come and go in one seat between two calls, only the last one is reported.
 * The descriptor of petal_channel_fd() also reports opens and closes: make this call after each
 * petal_channel_next() that has timed out. Since 0.4.0.
 *
 * Return: 0, -ETIMEDOUT, -EINTR, -EIDRM or -ENOMEM; -EINVAL: @size is too small.
 */
int petal_channel_next_event(struct petal_channel *channel,
			     struct petal_channel_event *event,
			     uint64_t timeout_ns);

/**
 * enum petal_channel_interest - what a wait set watches in a channel
 * @PETAL_CHANNEL_READABLE: petal_channel_next() may have a result, or an error such as -EIDRM
 * @PETAL_CHANNEL_WRITABLE: SEND, PUBLISH: the last send or claim found the channel full, and should
 *	be repeated now. A batch that fit only in part counts, too. The set reports this once for
 *	each such call.
 * @PETAL_CHANNEL_EVENTS: petal_channel_next_event() has a result
 */
enum petal_channel_interest {
	PETAL_CHANNEL_READABLE = 1 << 0,
	PETAL_CHANNEL_WRITABLE = 1 << 1,
	PETAL_CHANNEL_EVENTS = 1 << 2,
};

struct petal_channel_set;

/**
 * petal_channel_set_open() - create a wait set, with which one thread waits for many channels
 * @flags: 0, or PETAL_CHANNEL_SPIN
 * @ret_set: the set, which the caller must close by petal_channel_set_close()
 *
 * Only one thread at a time may use a set and its channels. Since 0.4.0.
 *
 * Return: 0; -EINVAL: another flag is set; or an error of the kernel.
 */
int petal_channel_set_open(uint32_t flags, struct petal_channel_set **ret_set);

/**
 * petal_channel_set_add() - add a channel to a wait set, until it is removed or closed
 * @interests: bits of enum petal_channel_interest
 * @context: the value by which petal_channel_set_wait() names this channel
 *
 * Since 0.4.0.
 *
 * Return: 0.
 * -EEXIST: the channel is in a set already.
 * -EINVAL: @interests is 0, or does not suit the channel's role.
 * -EXDEV: a set has either the channels of one embedded router, or channels without one.
 * Other errors are those of petal_channel_fd().
 */
int petal_channel_set_add(struct petal_channel_set *set,
			  struct petal_channel *channel, uint32_t interests,
			  void *context);

/**
 * petal_channel_set_remove() - take a channel out of a wait set
 *
 * Since 0.4.0.
 *
 * Return: 0; -ENOENT: the channel is not in this set.
 */
int petal_channel_set_remove(struct petal_channel_set *set,
			     struct petal_channel *channel);

/**
 * petal_channel_set_watch() - let a wait set also watch one descriptor, such as petal_client_fd()
 * @fd: the descriptor, which must stay open meanwhile. It replaces the previous one; -1: none
 * @context: the value by which petal_channel_set_wait() names it, for as long as it is readable
 *
 * The set still needs a channel. For several descriptors, watch an epoll instance. Since 0.6.0.
 *
 * Return: 0.
 * -EINVAL: the set has PETAL_CHANNEL_SPIN.
 * -EXDEV: its channels belong to an embedded router.
 * -EPERM: the set belongs to the parent of this process.
 * Other errors are those of epoll_ctl(2), after which the set watches no descriptor.
 */
int petal_channel_set_watch(struct petal_channel_set *set, int fd,
			    void *context);

/**
 * petal_channel_set_wait() - wait until a channel of the set is ready
 * @timeout_ns: how long to wait; 0: do not wait
 * @ret_context: the context of that channel
 *
 * The program then makes its call with a timeout of 0, which may still find nothing. It need not
 * drain the channel: ready channels are reported in turn, for as long as they are ready.
 *
 * The wait finishes no message. So it reports a reader once more after its last message: the call
 * that then finds nothing finishes the message, and frees its space. Since 0.4.0.
 *
 * Return: the bits of enum petal_channel_interest that are ready, above 0.
 * -ETIMEDOUT: no channel is ready.
 * -EINTR: petal_channel_interrupt() was called for one of the channels.
 * -ENOENT: the set is empty.
 * -EPERM: the set belongs to the parent of this process.
 */
int petal_channel_set_wait(struct petal_channel_set *set, uint64_t timeout_ns,
			   void **ret_context);

/**
 * petal_channel_set_close() - free a wait set, and leave its channels open
 * @set: the set; NULL: the call does nothing
 *
 * Since 0.4.0.
 */
void petal_channel_set_close(struct petal_channel_set *set);

/**
 * petal_channel_get_memory() - tell which memory the channel has
 * @memory: a struct whose field @size is set
 *
 * Since 0.3.0.
 *
 * Return: 0; -EINVAL: @size is too small.
 */
int petal_channel_get_memory(const struct petal_channel *channel,
			     struct petal_channel_memory *memory);

/**
 * petal_channel_get_keys() - SUBSCRIBE: tell with which options the channel keeps last values
 * @setup: a struct whose field @size is set. The call sets @keys, @key_bytes and @value_bytes.
 *
 * Since 0.6.0.
 *
 * Return: 0; -ENODATA: it keeps none; -EINVAL: the role is another one, or @size is too small.
 */
int petal_channel_get_keys(struct petal_channel *channel,
			   struct petal_channel_setup *setup);

/**
 * petal_channel_explain() - describe the error of the last call in one sentence
 * @channel: the channel of that call; NULL: the call has tried to open or to look at a channel
 * @err: the result of that call
 *
 * The sentence names the channel. After a timeout, it names the program that holds things up, or
 * says that the other side is missing. rings/channel_look.h has these facts as numbers. Since
 * 0.3.0.
 *
 * Return: a text without a full stop, valid until this thread's next open or explanation.
 */
const char *petal_channel_explain(struct petal_channel *channel, int err);

/**
 * petal_channel_close() - close a channel
 * @channel: the channel; NULL: the call does nothing
 *
 * The call finishes the last message and all kept ones, and cancels all open requests.
 */
void petal_channel_close(struct petal_channel *channel);

/**
 * petal_channel_abort() - as petal_channel_close(), but as if the program had died
 *
 * Another receiver or server gets the unfinished messages again. Since 0.3.0.
 */
void petal_channel_abort(struct petal_channel *channel);

/**
 * petal_channel_leave() - give up the seat, but keep the addresses of all messages mapped
 * @finish: true: as petal_channel_close(); false: as petal_channel_abort()
 *
 * This call is for languages in which a pointer may outlive its channel. The bytes at these
 * addresses may change at once. Later calls return -EPERM, and the program must still call
 * petal_channel_close(). Since 0.3.0.
 */
void petal_channel_leave(struct petal_channel *channel, bool finish);

#ifdef __cplusplus
}
#endif

#endif

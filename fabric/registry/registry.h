/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: registry - a small key-value store for the cluster's metadata, replicated by Raft
 *
 * A node is a running petald. Each node has a copy of the registry, and is one of its members. The
 * registry has a few keys, for example one key for each ring (a replicated log of messages). A
 * program can change a key only by compare-and-swap. One to seven members are voters, and a change
 * takes effect when a majority of the voters has it on disk. The other members stand by: they store
 * the same changes, but have no vote.
 *
 * The library C-Raft (Debian's libraft, with libuv) stores the log of all changes, and elects one
 * voter as the leader.
 *
 *    caller's threads            registry's thread (one uv loop)
 *    cas ---> requests, 64 --+-> C-Raft ---- other members (TCP)
 *    get <--- applied keys <-+-- state machine  |
 *    poll <-- events, fd  <--+                  +-- DIR/log (Linux AIO)
 *
 * At the beginning of each connection, both members prove that they have the cluster's key
 * (fabric/auth/seal.h).
 *
 * Always true: each change of any key increments one counter, the revision. The new revision
 * becomes the version of the changed key. So if a key is deleted and created again, it does not get
 * an old version again. Two members that have applied the same revision have the same keys and
 * values.
 *
 * Consistency: petal_registry_get() reads the copy of this member, which may lack the latest
 * changes. petal_registry_leader() may return this member even if the others have already elected
 * another leader. So a program must not use the leadership as a lock. Only the event
 * PETAL_REGISTRY_APPLIED with status 0 proves that a compare-and-swap has taken effect.
 *
 * Lost logs: a voter without a log has no vote until the other voters have answered whether the
 * cluster is new (fabric/registry/join.h). If a voter that has lost its disk voted at once, the
 * registry could lose changes that this voter had confirmed. Therefore a new cluster with three
 * voters begins only when all three are running, or when an operator decides not to wait for a
 * missing voter (petal_registry_begin()).
 *
 * Files: DIR, the directory of this member, has mode 0700, and contains
 *
 *    identity    the cluster, the node and the list of members. The member refuses to start with
 *                another list
 *    log/        the files of C-Raft
 *    joining     exists while this voter has no vote, because it has lost its log
 *    survivor    names the voter whose log this one waits for: see petal_registry_begin()
 *
 * Threads: any thread may make any call at any time, except for petal_registry_close(), which must
 * be the last call. The registry starts one thread, and libuv starts four more for the disk. These
 * threads block all signals, except for signals of a fault, such as SIGSEGV. Each lookup of another
 * member's host name has a short-lived thread, too.
 *
 * Fork: a child of a process that has opened a registry must not call any function of this header.
 * The child must end by exec() or _exit(), because exit() would crash in libuv 1.44.
 *
 * Crash: when a member dies, no acknowledged change is lost.
 *
 * Failure: a member stops when its disk fails, or when it cannot read a change. See
 * PETAL_REGISTRY_FAILED.
 */
#ifndef PETAL_FABRIC_REGISTRY_REGISTRY_H
#define PETAL_FABRIC_REGISTRY_REGISTRY_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PETAL_REGISTRY_VOTERS_MAX 7
#define PETAL_REGISTRY_MEMBERS_MAX 64
#define PETAL_REGISTRY_ADDRESS_BYTES 64

/* A key is 1 to 63 printable ASCII characters without a space. */
#define PETAL_REGISTRY_KEY_MAX 63
#define PETAL_REGISTRY_VALUE_MAX 4096
#define PETAL_REGISTRY_KEYS_MAX 4096

/*
 * The largest number of compare-and-swaps whose result the caller has not got by
 * petal_registry_poll() yet.
 */
#define PETAL_REGISTRY_INFLIGHT_MAX 64

/*
 * The largest number of events PETAL_REGISTRY_CHANGED that wait for petal_registry_poll().
 */
#define PETAL_REGISTRY_CHANGED_MAX 256

#define PETAL_REGISTRY_ELECTION_MS 300
#define PETAL_REGISTRY_HEARTBEAT_MS 60

struct petal_registry;

/**
 * struct petal_registry_member - a member of the registry
 * @node: the member's id, 1 or higher
 * @stands_by: whether the member has no vote
 * @address: the address at which the member listens, such as "192.0.2.7:7201",
 *	"[2001:db8::7]:7201" or, from 0.3.0 on, "a.example.org:7201". The text must be the same at
 *	all members
 */
struct petal_registry_member {
	uint32_t node;
	bool stands_by;
	char address[PETAL_REGISTRY_ADDRESS_BYTES];
};

/**
 * struct petal_registry_options - options of petal_registry_open()
 * @node: the id of this member
 * @dir: the directory of this member. petal_registry_open() creates this directory if necessary,
 *	but not its parent
 * @members: all members of the registry, including this member. The list must be the same at all
 *	members
 * @member_count: 1 to PETAL_REGISTRY_MEMBERS_MAX. At least one of the members and at most
 *	PETAL_REGISTRY_VOTERS_MAX of them must have a vote
 * @cluster: the cluster's id
 * @key: the cluster's key, from petal_seal_key_load()
 * @election_ms: how long a leader may be silent before the voters elect another one, in
 *	milliseconds; 0: 300. After the loss of a leader, the next one is usually elected within
 *	twice this time, plus one heartbeat. If this time is too short for a busy machine, the
 *	voters may replace a healthy leader
 * @heartbeat_ms: the interval between messages of the leader, in milliseconds; 0: 60. This interval
 *	must be less than @election_ms
 * @must_exist: refuse an empty directory. A caller should set this option if the node has run
 *	before. An empty directory then means that the member has lost its data
 */
struct petal_registry_options {
	uint32_t node;
	const char *dir;
	const struct petal_registry_member *members;
	unsigned member_count;
	uint8_t cluster[16];
	uint8_t key[32];
	unsigned election_ms;
	unsigned heartbeat_ms;
	bool must_exist;
};

/**
 * enum petal_registry_event_type - the events of petal_registry_poll()
 * @PETAL_REGISTRY_APPLIED: a compare-and-swap has ended. The field cookie has the number that the
 *	caller gave to petal_registry_cas(). The field status is one of these:
 *	0: the key was changed or deleted. The field version has the new revision;
 *	-PETAL_ECONFLICT: the key had another version than expected. The field version has that
 *	version, or 0 if the key does not exist;
 *	-ENOSPC: the registry already has PETAL_REGISTRY_KEYS_MAX keys;
 *	-PETAL_ENOTLEADER: this member is not the leader, and has not tried the change;
 *	-PETAL_EUNKNOWN: this member lost its leadership or its disk during the change. The change
 *	may still take effect, so the caller must read the key before it tries again.
 * @PETAL_REGISTRY_CHANGED: the key has a new value, or was deleted. If a key changes several times
 *	between two polls, the caller gets one event. An event with an empty key means that any key
 *	may have changed. The caller gets such an event after a start, after a snapshot from the
 *	leader, and when too many keys have changed.
 * @PETAL_REGISTRY_LEADER: the leader has changed. The field node is the new leader, or 0 if this
 *	member knows no leader. If the leader changes several times between two polls, the caller
 *	gets one event.
 * @PETAL_REGISTRY_FAILED: this member has stopped, and its keys stay as they are. The field status
 *	is -PETAL_EDISK, -ENOSPC, -PETAL_ECORRUPT, -PETAL_EVERSION or -EMEDIUMTYPE. After the first
 *	two, the member tests its disk once a second. After the others, it works again only when
 *	the program has closed and opened it.
 * @PETAL_REGISTRY_RESUMED: the disk works again, and so does this member. Since 0.4.0.
 */
enum petal_registry_event_type {
	PETAL_REGISTRY_APPLIED,
	PETAL_REGISTRY_CHANGED,
	PETAL_REGISTRY_LEADER,
	PETAL_REGISTRY_FAILED,
	PETAL_REGISTRY_RESUMED,
};

/* An event. The list of types above says which fields are valid. */
struct petal_registry_event {
	enum petal_registry_event_type type;
	int status;
	uint32_t node;
	uint64_t cookie;
	uint64_t version;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
};

/**
 * struct petal_registry_status - state and counters
 * @leader: the leader's id, from petal_registry_leader(); 0: this member knows no leader
 * @failed: the error for which this member has stopped; 0: it works
 * @keys: the number of keys
 * @revision: the number of changes since the cluster was first started
 * @applied: compare-and-swaps since this member was opened, including those of @conflicts
 * @conflicts: compare-and-swaps that found another version than expected
 * @snapshots_taken: snapshots (copies of all keys) that this member has made, to shorten its log
 * @snapshots_restored: snapshots that this member has read at its start, or got from a leader
 * @changed_overflows: how often more than PETAL_REGISTRY_CHANGED_MAX keys had changed, so that the
 *	caller got one event for all keys
 * @accepted: incoming connections with a valid hello. The hello is the first message of a
 *	connection, and has a token that proves that the sender has the cluster's key
 * @refused: incoming connections with a wrong token, member or address
 * @timed_out: connections that were closed because no hello or no answer came in time
 * @evicted: incoming connections that were closed before their hello, to make room for others
 * @dialled: outgoing connections whose hello got a valid answer
 * @dial_refused: outgoing connections whose hello got a wrong answer
 * @dial_failed: outgoing connections that failed before an answer to the hello came
 */
struct petal_registry_status {
	uint32_t leader;
	int failed;
	uint32_t keys;
	uint64_t revision;
	uint64_t applied;
	uint64_t conflicts;
	uint64_t snapshots_taken;
	uint64_t snapshots_restored;
	uint64_t changed_overflows;
	uint64_t accepted;
	uint64_t refused;
	uint64_t timed_out;
	uint64_t evicted;
	uint64_t dialled;
	uint64_t dial_refused;
	uint64_t dial_failed;
};

/**
 * petal_registry_open() - start this member
 * @options: copied
 *
 * The call returns when this member has read its log and listens at its address. The registry may
 * have no leader yet: the event PETAL_REGISTRY_LEADER reports the leader. If the disk is too full
 * to open an existing log, the call succeeds, and the event PETAL_REGISTRY_FAILED follows.
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL               the options contradict each other, or contradict the file DIR/identity
 *    -EBUSY                another process uses the directory. The call has waited a second for
 *                          that other process
 *    -EADDRINUSE, -EADDRNOTAVAIL
 *                          this member cannot listen at its address
 *    -ENOENT               must_exist is set, and the directory is empty
 *    -PETAL_EDATALOSS      the log of this member is missing, although the member has run before
 *    -PETAL_ECORRUPT, -PETAL_EVERSION
 *                          the log, a snapshot or the identity cannot be read
 *    -PETAL_EDISK          an I/O error
 *    -EMEDIUMTYPE          C-Raft does not work on this file system, which has no O_DIRECT
 *    -EACCES, -EROFS, -ENOTDIR, -ENOSPC
 *                          the kernel's error for the directory
 */
int petal_registry_open(const struct petal_registry_options *options,
			struct petal_registry **ret_registry);

/**
 * petal_registry_last_word() - set a function that a second process calls if this process ends
 * without petal_registry_close()
 * @say: the function. @say must take no lock, because the thread that held the lock may be dead.
 *	@say cannot use the descriptors of this process, because the second process has closed them
 *
 * petal_registry_open() starts the second process, which shares the memory of this process. The
 * second process calls @say when all threads of this process have ended. If the second process was
 * killed, too, @say does not run.
 *
 * Until @say has returned, petal_registry_open() returns -EBUSY for the directory.
 */
void petal_registry_last_word(struct petal_registry *registry,
			      void (*say)(void *arg), void *arg);

/**
 * petal_registry_close() - stop this member, and free everything
 * @registry: may be NULL
 *
 * The caller gets no more events, but an unfinished compare-and-swap may still take effect. The
 * call waits for the disk for up to 30 s. If the disk hangs for longer, the call returns, but the
 * registry's thread and memory remain.
 */
void petal_registry_close(struct petal_registry *registry);

/**
 * petal_registry_fd() - get a descriptor, to wait for events by poll or epoll
 *
 * Return: a descriptor that is readable while petal_registry_poll() has events. The caller must not
 * call read() for this descriptor.
 */
int petal_registry_fd(struct petal_registry *registry);

/**
 * petal_registry_miss() - tell the registry that a member seems to be lost
 *
 * If the lost member is the leader, the voters begin an election at once, and do not wait for
 * election_ms. If the member is not lost, the call does no harm.
 */
void petal_registry_miss(struct petal_registry *registry, uint32_t node);

/**
 * petal_registry_meet() - tell the registry that a member can be reached
 *
 * A program should make this call when a member has started again. The registry then connects to
 * the member at once. Otherwise the next election may take up to election_ms longer.
 */
void petal_registry_meet(struct petal_registry *registry, uint32_t node);

/**
 * petal_registry_cas() - compare and swap: change a key if it has the expected version
 * @expected_version: the version that the key must have; 0: the key must not exist
 * @value: the new value, copied
 * @length: 1 to PETAL_REGISTRY_VALUE_MAX; 0 deletes the key
 * @cookie: any number. The caller gets it back in the event PETAL_REGISTRY_APPLIED
 *
 * Return: one of these:
 *
 *    0                       the change has begun, and the caller will get exactly one event
 *                            PETAL_REGISTRY_APPLIED for it
 *    -EINVAL                 the key or the length is invalid, or the call would delete a key with
 *                            version 0
 *    -PETAL_ENOTLEADER       this member is not the leader, and only the leader can change a key:
 *                            see petal_registry_leader()
 *    -EAGAIN                 PETAL_REGISTRY_INFLIGHT_MAX results wait for petal_registry_poll()
 *    -ENOMEM                 no memory is left
 *    another error           this member has stopped because of this error
 */
[[nodiscard]] int petal_registry_cas(struct petal_registry *registry,
				     const char *key, uint64_t expected_version,
				     const void *value, uint32_t length,
				     uint64_t cookie);

/**
 * petal_registry_get() - read a key from the copy of this member
 * @value: room for the value; NULL to get only its length and version
 * @size: the size of that room
 * @ret_length: may be NULL
 * @ret_version: may be NULL
 *
 * Return: 0, -ENOENT when the key does not exist, or -EMSGSIZE when the value is longer than @size.
 */
int petal_registry_get(struct petal_registry *registry, const char *key,
		       void *value, uint32_t size, uint32_t *ret_length,
		       uint64_t *ret_version);

/** petal_registry_each() calls this function for each key. A result other than 0 ends the visit. */
typedef int (*petal_registry_visit)(void *arg, const char *key,
				    const void *value, uint32_t length,
				    uint64_t version);

/**
 * petal_registry_each() - visit all keys with a prefix, in order
 * @prefix: "" for all keys
 * @visit: called for each key. @visit may call the registry
 *
 * The call visits each key at most once. If a key changes during the call, @visit gets the old
 * value or the new value.
 *
 * Return: 0, or the result of @visit if that was not 0.
 */
int petal_registry_each(struct petal_registry *registry, const char *prefix,
			petal_registry_visit visit, void *arg);

/**
 * petal_registry_leader() - find out which member is the leader
 *
 * Return: the leader's id, as far as this member knows; 0: this member knows no leader. The call
 * returns this member's own id only when its copy has all changes that earlier leaders have
 * acknowledged.
 */
uint32_t petal_registry_leader(struct petal_registry *registry);

/**
 * petal_registry_poll() - collect events
 *
 * The caller gets the events PETAL_REGISTRY_APPLIED in the order of the changes. Events of
 * different types may come in any order. After the call, petal_registry_get() returns values that
 * are at least as new as the events.
 *
 * Return: the number of events, 0 to @max.
 */
int petal_registry_poll(struct petal_registry *registry,
			struct petal_registry_event *events, unsigned max);

/**
 * petal_registry_awaited() - find out which voters must answer before this member gets its vote
 * @ret_nodes: the ids of these voters
 *
 * Return: the number of these voters; 0: this member does not wait.
 */
unsigned petal_registry_awaited(struct petal_registry *registry,
				uint32_t ret_nodes[PETAL_REGISTRY_VOTERS_MAX]);

/**
 * petal_registry_joins() - whether this voter has lost its log, and has no vote yet
 *
 * The voter gets its vote back about a second after the other voters have answered. While the voter
 * has no vote, petal_registry_get() may return old values. When the voter has got its vote, the
 * caller gets an event PETAL_REGISTRY_CHANGED for all keys. If another voter is lost before this
 * voter has its vote, the registry may accept no changes until that other voter is back.
 */
bool petal_registry_joins(struct petal_registry *registry);

/**
 * petal_registry_began() - whether this member had no log when it was opened
 *
 * Such a member is new, or has lost its directory. If the member stands by, it gets all changes
 * from the leader, beginning with the oldest. So petal_registry_get() returns old values at first.
 */
bool petal_registry_began(const struct petal_registry *registry);

/**
 * petal_registry_begin() - give this voter its vote at once, by order of an operator
 *
 * An operator needs this call when other voters are lost for good, because this voter would wait
 * for their answer for ever. After this call, the registry may lose those of its latest changes
 * that only the lost voters and the lost log of this voter had.
 *
 * If a voter with a log has answered, this voter waits for the log of that survivor, also after a
 * restart. Meanwhile it does not stand for election, it elects no candidate with a shorter log, and
 * petal_registry_awaited() names the survivor. A second call gives up the survivor. A voter that
 * is still empty waits again if the survivor answers within 5 seconds.
 *
 * The next leader records the call in the key "registry/recoveries", which callers must not change.
 *
 * Return: 0, or -EALREADY when this voter already has its vote, and waits for no survivor.
 */
int petal_registry_begin(struct petal_registry *registry);

/**
 * petal_registry_status() - copy the state and the counters
 */
void petal_registry_status(struct petal_registry *registry,
			   struct petal_registry_status *ret_status);

#ifdef __cplusplus
}
#endif

#endif

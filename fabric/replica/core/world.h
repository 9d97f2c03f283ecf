/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_WORLD_H
#define PETAL_FABRIC_REPLICA_CORE_WORLD_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fabric/config/host.h"
#include "fabric/journal/bases.h"
#include "fabric/log/log.h"
#include "fabric/protocol/primary/audit.h"
#include "fabric/registry/registry.h"
#include "fabric/replica/storage/kept.h"
#include "fabric/replica/storage/pack_job.h"
#include "fabric/config/ring_config.h"
#include "fabric/wire/wire.h"

/**
 * DOC: world - the one table through which a node reaches everything outside itself
 *
 * petald fills the table with the real functions (fabric/daemon/world.c), and the simulator with
 * its own. An entry without a comment is the function petal_PART_ENTRY(), and keeps its contract.
 * For example, wire.send is petal_wire_send().
 *
 * Other entries get the node, or one of its rings. The owner of a node embeds struct replica in a
 * struct of its own, and so finds its state. No entry may be NULL, and none may step the node.
 *
 * The node never uses a descriptor itself. So a descriptor is any number from 0 on that the table
 * knows again.
 *
 * Rejected: replacing functions when a test is linked, because a new system call would pass
 * unnoticed. Price: the code below the table needs tests with real processes.
 */

struct replica;
struct daemon_ring;
struct daemon_client;

enum daemon_level {
	DAEMON_ERROR = 3, /* as syslog(3) numbers them */
	DAEMON_WARNING = 4,
	DAEMON_NOTICE = 5,
	DAEMON_INFO = 6,
};

/* The longest sentence of a log line. */
#define DAEMON_SAY_BYTES 2048u

struct replica_wire {
	int (*poll)(struct petal_wire *wire, struct petal_wire_event *events,
		    unsigned max);
	int (*spin)(struct petal_wire *wire, struct petal_wire_event *events,
		    unsigned max);
	int (*arm)(struct petal_wire *wire);
	void (*peer_polls)(struct petal_wire *wire, uint32_t peer);
	int (*connect)(struct petal_wire *wire, uint32_t peer,
		       const char *address);
	int (*drop)(struct petal_wire *wire, uint32_t peer);
	int (*send)(struct petal_wire *wire, uint32_t peer, const void *bytes,
		    uint32_t length);
	int (*write)(struct petal_wire *wire, uint32_t peer,
		     struct petal_wire_region *from, const void *local,
		     uint64_t length, const struct petal_wire_key *to,
		     uint64_t offset, bool notify, uint64_t data,
		     uint64_t cookie);
	int (*push)(struct petal_wire *wire, uint32_t peer,
		    struct petal_wire_region *from, const void *local,
		    uint64_t length, const struct petal_wire_key *to,
		    uint64_t offset);
	int (*put)(struct petal_wire *wire, uint32_t peer, const void *bytes,
		   uint32_t length, const struct petal_wire_key *to,
		   uint64_t offset);
	void (*plug)(struct petal_wire *wire, bool is_on);
	/* petal_wire_register() */
	int (*open_region)(struct petal_wire *wire, void *base, uint64_t bytes,
			   struct petal_wire_region **ret_region);
	int (*region_key)(struct petal_wire_region *region,
			  struct petal_wire_key *ret_key);
	void (*unregister)(struct petal_wire_region *region);
	void (*counters)(const struct petal_wire *wire,
			 struct petal_wire_counters *ret_counters);
	/* petal_names_find(): the numbers of an address that may have a host name. */
	int (*find)(const char *address,
		    char ret_address[PETAL_HOST_ADDRESS_BYTES]);
};

struct replica_registry {
	int (*poll)(struct petal_registry *registry,
		    struct petal_registry_event *events, unsigned max);
	int (*cas)(struct petal_registry *registry, const char *key,
		   uint64_t expected_version, const void *value,
		   uint32_t length, uint64_t cookie);
	int (*get)(struct petal_registry *registry, const char *key,
		   void *value, uint32_t size, uint32_t *ret_length,
		   uint64_t *ret_version);
	int (*each)(struct petal_registry *registry, const char *prefix,
		    petal_registry_visit visit, void *arg);
	uint32_t (*leader)(struct petal_registry *registry);
	void (*status)(struct petal_registry *registry,
		       struct petal_registry_status *ret_status);
	void (*meet)(struct petal_registry *registry, uint32_t node);
	void (*miss)(struct petal_registry *registry, uint32_t node);
	void (*admit)(struct petal_registry *registry, uint32_t node);
	void (*bar)(struct petal_registry *registry, uint32_t node,
		    bool is_barred);
	void (*doubt)(struct petal_registry *registry);
	bool (*joins)(struct petal_registry *registry);
	unsigned (*awaited)(struct petal_registry *registry,
			    uint32_t ret_nodes[PETAL_REGISTRY_VOTERS_MAX]);
	bool (*began)(const struct petal_registry *registry);
	int (*begin)(struct petal_registry *registry);
	void (*last_word)(struct petal_registry *registry,
			  void (*say)(void *arg), void *arg);
	void (*close)(struct petal_registry *registry);
};

struct replica_journal {
	int (*replay)(struct petal_journal *journal, petal_journal_visit visit,
		      void *arg);
	int (*read)(struct petal_journal *journal, uint64_t ring,
		    uint64_t after_pos, petal_journal_visit visit, void *arg);
	int (*dropped)(const struct petal_journal *journal,
		       const struct petal_journal_range **ret_ranges);
	int (*attach)(struct petal_journal *journal, uint64_t ring,
		      const void *data, uint64_t data_bytes);
	int (*attach_sparse)(struct petal_journal *journal, uint64_t ring,
			     const void *data, uint64_t data_bytes);
	int (*detach)(struct petal_journal *journal, uint64_t ring);
	int (*retire)(struct petal_journal *journal, uint64_t ring);
	int (*append_summed)(struct petal_journal *journal,
			     const struct petal_journal_range *range,
			     const struct petal_journal_sum *sums,
			     unsigned sum_count);
	void (*plug)(struct petal_journal *journal, bool is_on);
	int (*poll)(struct petal_journal *journal,
		    struct petal_journal_done *done, unsigned max);
	int (*trim)(struct petal_journal *journal, uint64_t ring, uint64_t pos);
	void (*reclaim)(struct petal_journal *journal);
	bool (*progress)(const struct petal_journal *journal,
			 uint64_t *ret_bytes);
	int (*stall)(struct petal_journal *journal);
	bool (*is_stalled)(const struct petal_journal *journal);
	void (*uuid)(const struct petal_journal *journal, uint8_t ret_uuid[16]);
	void (*stats)(const struct petal_journal *journal,
		      struct petal_journal_stats *ret_stats);
	void (*bases_enable)(struct petal_journal *journal);
	void (*bases_reserve)(struct petal_journal *journal, uint64_t bytes,
			      uint64_t offer_bytes);
	uint64_t (*bases_lost)(const struct petal_journal *journal,
			       uint64_t after);
	void (*bases_look)(struct petal_journal *journal);
	void (*bases_stats)(const struct petal_journal *journal,
			    struct petal_journal_bases_stats *ret_stats);
	/* For a new file at the start: see storage/rewrite.h. */
	int (*open_anew)(const struct petal_journal *journal,
			 const struct petal_journal_options *options,
			 enum petal_journal_engine engine,
			 struct petal_journal **ret_anew);
	/* Waits until a write may have ended. */
	void (*wait)(struct petal_journal *anew);
	int (*replace)(struct petal_journal *anew, bool *ret_replaced);
	void (*close)(struct petal_journal *anew);
};

/* The small files in the node's directory. @name is a string literal. */
struct replica_files {
	/* Return: the number of bytes, at most @room; -ENOENT; or another error. */
	int (*read)(struct replica *d, const char *name, void *bytes,
		    size_t room);
	/* Replaces a file as a whole. -EINPROGRESS: a running node has to ask again later. */
	int (*replace)(struct replica *d, const char *name, const void *bytes,
		       size_t length);
	/* The same without waiting, for one file at a time. @bytes stay until it ends. */
	int (*begin_replace)(struct replica *d, const char *name,
			     const void *bytes, size_t length);
	/* Return: -EINPROGRESS; or, once, the result of begin_replace. */
	int (*end_replace)(struct replica *d);
	/* Removes a file, and waits as replace does. Return: 0; -ENOENT; or another error. */
	int (*remove)(struct replica *d, const char *name);
	/*
	 * Overwrites a file, so a crash may leave a part of it. registry.last_word
	 * leads here after a kill, so the entry may take no lock. Only an empty or a durable
	 * write has to create the file.
	 */
	void (*jot)(struct replica *d, const char *name, const void *bytes,
		    size_t length, bool is_durable);
	/* Whether a write of d->promise.put is still under way. */
	bool (*promise_waits)(struct replica *d);
};

/* The files of packs. The owner steps the node when a job is finished. */
struct replica_packs {
	void (*begin)(struct replica *d, struct daemon_pack_job *job);
	/* Return: a finished job, once; NULL: there is none. */
	struct daemon_pack_job *(*poll)(struct replica *d);
	/* The bytes that further packs may take. */
	uint64_t (*room)(struct replica *d);
};

/* The holder of memory that outlives the node. The node calls it only if d->keep.fd >= 0. */
struct replica_keep {
	void (*begin)(struct petal_keep *keep, const char *name);
	void (*put)(struct petal_keep *keep, struct petal_keep_item *item,
		    int fd);
	void (*mark)(struct petal_keep *keep, uint64_t id, uint32_t flags);
	void (*drop)(struct petal_keep *keep, uint64_t id);
};

struct replica_memory {
	/* Whether a ring has to wait for the memory of @config. The call may order it. */
	bool (*is_coming)(struct replica *d,
			  const struct petal_ring_config *config);
	/*
	 * Opens ring->log for ring->config. Registers log.data as data_region, and
	 * DAEMON_LINES_BYTES from log.acks on as lines_region.
	 */
	int (*take)(struct daemon_ring *ring, uint64_t start_pos);
	/* Unregisters the regions that are not NULL, clears them, and closes the log. */
	void (*drop)(struct daemon_ring *ring);
	/* Opens a log that the keeper has: petal_log_attach(). The node closes @fd. */
	int (*attach)(struct replica *d, int fd, struct petal_log *ret_log);
	/* Closes such a log, if no ring has taken it: petal_log_close(). */
	void (*detach)(struct replica *d, struct petal_log *log);
	/*
	 * Return: 0; 1 if a log of @bytes fits, but a failover of all rings would not; -ENOMEM; or
	 * -PETAL_EHUGEPAGES if only the required huge pages are lacking.
	 */
	int (*room)(const struct replica *d, uint64_t bytes);
	/* Whether locked memory and huge pages let the rings grow. Return: 0, or as room(). */
	int (*may_grow)(const struct replica *d, uint64_t more_bytes);
	/* Logs why a ring got no memory. False: the reason is unknown. */
	bool (*say_lack)(const struct daemon_ring *ring);
	/* petal_barrier_heavy() */
	int (*barrier)(void);
};

/* How records reach a backup's memory, from the slowest way to the fastest: see ways.h. */
enum daemon_way : uint16_t {
	DAEMON_WAY_ANSWER,     /* writes over the wire, and the backup's line */
	DAEMON_WAY_COMPLETION, /* writes whose completion counts */
	DAEMON_WAY_DEVICE,     /* memory that two hosts share */
	DAEMON_WAY_MEMORY,     /* the log itself, on the same host */
	DAEMON_WAYS
};

/* The part of an OFFER that names a way. This is the format on the wire. */
struct daemon_way_offer {
	enum daemon_way way;
	uint16_t reserved[3];
	uint64_t ticket;   /* new for each offer of this process */
	uint64_t place[2]; /* where the memory is, if the way needs that */
};

/* A way with a gate. Each OFFER of the way leads to either accept or decline. */
struct replica_way {
	/* A connection to a peer has begun, and HELLO follows. */
	void (*meet)(struct replica *d, uint32_t peer);
	/* That peer is gone. */
	void (*miss)(struct replica *d, uint32_t peer);
	/*
	 * A backup lets its primary reach it. Return: 0; an error if this way does not lead there.
	 */
	int (*offer)(struct daemon_ring *ring, struct daemon_way_offer *offer);
	/* The memory of a slot is about to be closed, whether it was offered or not. */
	void (*withdraw)(struct daemon_ring *ring);
	/* A primary takes an offer, which is untrusted, and may set the member's target. */
	int (*accept)(struct daemon_ring *ring, unsigned member,
		      const struct daemon_way_offer *offer);
	void (*decline)(struct replica *d, uint32_t peer,
			const struct daemon_way_offer *offer);
	/* Undoes accept. */
	void (*leave)(struct daemon_ring *ring, unsigned member);
	/* As in struct petal_primary_port. */
	const uint8_t *(*copy)(struct daemon_ring *ring, unsigned member,
			       uint64_t pos, uint64_t length);
	uint64_t (*landed_pos)(struct daemon_ring *ring, unsigned member);
	/* The backup's whole log, in the primary's memory. NULL: this way has none. */
	const struct petal_log *(*mapped_log)(struct daemon_ring *ring,
					      unsigned member);
};

/* The programs of the node's host. */
struct replica_programs {
	/* Sends the answer to a request. Return: 0; -EMSGSIZE; or another error. */
	int (*answer)(struct replica *d, struct daemon_client *client,
		      const json_t *object, const int *fds, unsigned fd_count);
	/*
	 * Serves a request that decides nothing about rings: "status", "rings", "times", "keys",
	 * "key-revoke", and "ring-open" at a node that is not the primary. False: it is another.
	 */
	bool (*serve)(struct replica *d, struct daemon_client *client,
		      const json_t *request);
	/* The answer to "load", "status-of" or "ring-of", which other nodes may ask for. */
	json_t *(*report)(struct replica *d, const json_t *request);
	/* petal_peer_busy(): whether a process runs, or waits for a CPU. */
	int (*is_busy)(const struct replica *d, int pid);
	/* A descriptor by which the node wakes a program, or an error. */
	int (*open_signal)(struct replica *d);
	void (*signal)(struct replica *d, int fd);
	/* A descriptor of memory with a copy of some bytes, or an error. */
	int (*share)(struct replica *d, const void *bytes, size_t length);
	/* Closes a signal, shared memory, a pack, or a descriptor of d->keep.fds. */
	void (*close)(struct replica *d, int fd);
	/* A descriptor by which programs wake the node, or an error. See replica_rang(). */
	int (*open_bell)(struct daemon_ring *ring);
	/* petal_doorbell_arm_fd() for the ring's node_bell. */
	int (*arm_bell)(struct daemon_ring *ring);
	void (*close_bell)(struct daemon_ring *ring);
};

struct replica_world {
	struct replica_wire wire;
	struct replica_registry registry;
	struct replica_journal journal;
	struct replica_files files;
	struct replica_packs packs;
	struct replica_keep keep;
	struct replica_memory memory;
	const struct replica_way
		*ways[DAEMON_WAYS]; /* NULL: the node lacks this way */
	struct replica_programs programs;
	struct petal_audit audit;
	/* Monotonic time. It is never 0. */
	uint64_t (*now_ns)(const struct replica *d);
	/* The time of day. */
	uint64_t (*day_ns)(const struct replica *d);
	void (*random)(struct replica *d, void *bytes, size_t length);
	/* Logs a line. @text has no newline. */
	void (*say)(const struct replica *d, enum daemon_level level,
		    const char *text);
};

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_PRIVATE_H
#define PETAL_TESTS_SIM_PRIVATE_H

#include "tests/sim/sim.h"

#include <inttypes.h>

#include "fabric/daemon/state.h"
#include "fabric/registry/nodes.h"
#include "fabric/log/tail.h"
#include "fabric/replica/loop/polling.h"
#include "fabric/replica/loop/replica.h"
#include "fabric/ring.h"
#include "topology/sim/kernel.h"

/**
 * DOC: sim, inside
 *
 *    sim.c        the story, the clock, and what scenes wait for
 *    wire.c       connections, messages and one-sided writes
 *    ways.c       primaries map the logs of backups, and the rules of the gate
 *    completions.c  primaries count completed writes
 *    device.c     the same over a device, with the product's way
 *    pause.c      suspends a primary in the middle of a step
 *    registry.c   one log of changes, of which each node has a prefix
 *    disk.c       the journal's file, the promises and the small files
 *    packs.c      the files of packs, and the rules for them
 *    segment.c    shared memory, on the heap
 *    memory.c     the logs of rings, and their keeper
 *    node.c       the life of a node: what petald does around fabric/replica
 *    programs.c   producers and takers
 *    reader.c     reads histories, and checks them
 *    operator.c   requests of an operator
 *    check.c      what a failure would lose, and the rules of a failover
 *    heal.c       zones, and the rules for steps that move copies and votes
 *    shards.c     the shards of a ring, and the rules of a split
 *    ledger.c     what became of each message
 *    census.c     whether a log and its packs have each open message once
 *    history.c    random faults and operations, from a seed
 */

/* The registry has the rings, the list of nodes, and the values of the fronts. */
#define SIM_VALUES 9u
#define SIM_KEYS (SIM_RINGS_MAX + 1 + SIM_VALUES)
#define SIM_DAY_NS PETAL_S(1800000000)     /* the time of day at the start */
#define SIM_FREE_BYTES (UINT64_C(1) << 30) /* of each host's memory */
#define SIM_QUEUES 3u
#define SIM_PROGRAMS 6u /* of a ring */
#define SIM_WINDOW 16u  /* messages of a producer without an answer */
#define SIM_HELD 4u     /* messages that a taker has at a time */
#define SIM_FILES 7u
#define SIM_WRITES 40u /* of a journal, in flight */
#define SIM_LEASE_NS PETAL_MS(200)

enum { SIM_WORK = 1, SIM_DONE, SIM_COPY };

/* A list that grows. */
#define SIM_LIST(type)        \
	struct {              \
		type *at;     \
		size_t count; \
	}
#define SIM_PUSH(list)                                                      \
	((list).at = sim_grow((list).at, (list).count, sizeof(*(list).at)), \
	 &(list).at[(list).count++])

/* A record, or the end of a log. One primary writes all records of an epoch, so this names it. */
struct sim_spot {
	uint32_t epoch;
	uint64_t lsn;
};

/* The log that a member has for a recovery, in its memory or on its disk. */
struct sim_copy {
	enum {
		SIM_MUTE,   /* it has no vote, and no fault explains that */
		SIM_LOST,   /* a fault has taken it */
		SIM_SPEAKS, /* a recovery accepts its log */
	} state;
	struct sim_spot end;
	bool is_partial; /* a disk's first run, which has not acknowledged anything yet */
};

/* The disk that counts for one of a ring's three places. */
struct sim_place {
	uint32_t node;
	struct sim_copy disk;
};

struct sim_packet;

#define SIM_PUTS 16u

struct sim_peer {
	enum { SIM_APART, SIM_CALLING, SIM_CONNECTED, SIM_ENDING } state;
	uint64_t connection;
	int status; /* with which it ends */
	unsigned sends;
	unsigned writes;
	uint64_t cookies[PETAL_WIRE_WRITES_MAX]; /* the oldest one first */
	/* On an unordered wire: the targets of the puts in flight. */
	struct sim_target {
		uint64_t key, offset;
	} puts[SIM_PUTS];
	unsigned put_count;
	struct sim_gather *gather; /* its frames, or NULL */
	bool polls;                /* pushes and puts do not wake it */
};

struct petal_wire_region {
	struct sim_node *node;
	struct petal_wire_region *next;
	uint64_t key, bytes;
	uint8_t *base;
};

struct sim_wire {
	struct sim_peer peers[SIM_NODES + 1];
	struct sim_packet *inbox, **inbox_end;
	struct sim_packet *polled;
	struct sim_packet
		*late[SIM_NODES +
		      1]; /* a write of each node that the next one overtakes */
	struct petal_wire_region *regions;
	bool is_plugged;
	unsigned notifications;
	bool has_plain, has_overtaken; /* the story has told of such a write */
};

struct sim_entry {
	unsigned key;
	uint32_t length; /* 0: the key is deleted */
	char *value;
};

/* A node's copy of the registry. */
struct sim_view {
	uint64_t revision;
	uint64_t versions[SIM_KEYS];
	uint32_t leader;
	bool is_open, began, has_changed;
	bool barred[SIM_NODES + 1];
	SIM_LIST(struct petal_registry_event) events;
	void (*last_word)(void *arg);
	void *last_arg;
};

struct sim_file {
	const char *name; /* NULL: there is no such file */
	bool is_durable;
	size_t length;
	alignas(8) uint8_t bytes[32 << 10];
};

struct sim_pack {
	uint64_t ring;
	struct petal_pack_name name;
	struct petal_pack *pack;
	bool is_damaged;
	bool is_deleted; /* but that is not durable yet */
};

/* All that a backup copies. */
struct sim_directory {
	uint8_t uuid[16];
	char name[33]; /* the uuid in hexadecimal; "": the directory is empty */
	uint8_t *journal;
	uint64_t bytes; /* of the journal */
	uint32_t *epochs; /* for each block: of the last record in the batch that begins there */
	uint64_t newest; /* offset of the newest durable batch; 0: there is none */
	uint64_t mark;
	uint8_t *pool; /* the file of the bases */
	uint64_t pool_bytes;
	bool has_promise;
	uint8_t promise[2 * PETAL_PROMISE_BLOCK_BYTES];
	struct sim_file files[SIM_FILES];
	SIM_LIST(struct sim_pack) packs;
	uint64_t revision; /* of the registry */
	uint64_t life;     /* of the node, when a backup was made */
	uint64_t birth;    /* changes when the files are copied */
	bool has_registry, joins;
	bool is_old; /* it was restored, and the node has not heard enough others yet */
};

struct sim_write {
	uint64_t offset, length, cookie;
	uint32_t epoch;
	bool is_followed; /* by another batch of the same write */
	int status;       /* of the earlier batches of that write */
	uint8_t *bytes;
	struct iovec pages; /* of a ring, which must not change; length 0: none */
};

#define SIM_LOGS 64u

/* A log on a disk. */
struct sim_log {
	uint64_t key, first_pos, end_pos;
	struct sim_spot end;
	bool is_whole, is_broken;
};

struct sim_drive {
	enum sim_disk state;
	struct sim_directory directory, backup;
	struct petal_journal *journal;
	struct sim_write writes[SIM_WRITES];
	unsigned write_count, ended_count;
	uint64_t longest_write;
	struct {
		uint64_t cookie;
		int status;
	} ended[SIM_WRITES];
	bool has_failed; /* a write of this process */
	bool is_busy;    /* an event will end a write */
	bool is_passing; /* a pass waits for the disk */
	bool is_tearing; /* the writes of a pass reach the disk only in part */
	/* The logs in the bases, by the table with this checksum. */
	struct sim_log based[SIM_LOGS];
	unsigned based_count;
	uint32_t based_crc;
	/* A block of promises, and a small file, on their way to the disk. */
	int64_t promise_offset; /* -1: none */
	uint8_t promise_block[PETAL_PROMISE_BLOCK_BYTES];
	struct sim_file replaced;
	int replace_status;
	/* The directory's log of each ring. It is found again after each change. */
	bool is_read, is_promise_read;
	struct petal_promise promised;
	struct sim_copy copies[SIM_RINGS_MAX];
	uint64_t first_pos[SIM_RINGS_MAX];
	uint32_t runs[SIM_RINGS_MAX]; /* the numbers of these logs; 0: there is none */
	enum sim_flip flip;           /* the next start finds it */
	/* The logs went so far before a flip or a restore, and are lost until they do again. */
	struct sim_spot owed[SIM_RINGS_MAX];
	uint64_t rotten; /* the key of the run that sim_rot_batch() has destroyed */
	bool has_part; /* a later run is not complete */
	struct daemon_pack_job *jobs[DAEMON_PACK_LIST], *ended_jobs;
	uint64_t job_life;
	uint64_t store_delay_ns, survey_delay_ns; /* see sim_delay_packs() */
	bool has_surveyed; /* the first survey has only its report left */
	uint64_t job_revision; /* of its registry, when it began to delete a ring's packs */
	uint64_t neighbour_bytes;
};

struct sim_keeper {
	char name[PETAL_KEEP_NAME_BYTES];
	uint64_t next_id;
	unsigned count;
	struct petal_keep_item items[PETAL_KEEP_MAX];
	int fds[PETAL_KEEP_MAX];
	struct sim_copy copies[SIM_RINGS_MAX]; /* when the last process ended */
};

enum sim_stage { SIM_DOWN, SIM_RUNS, SIM_DRAINS, SIM_FLUSHES, SIM_ENDS };

struct sim_process {
	union {
		struct replica replica;
		struct daemon daemon; /* only with a struct sim_service */
	};
	struct sim_node *node;
};

struct sim_ring;

/* The parts of petald that serve real clients, in place of programs.c. */
struct sim_service {
	/* Comes before replica_init(), and may change the world and the configuration. */
	void (*prepare)(struct sim_node *node, struct replica_world *world);
	void (*open)(struct sim_node *node);
	/* Comes before each replica_step(). @has_news: the registry had events. */
	void (*step)(struct sim_node *node, bool has_news);
	/* An orderly stop has drained the rings. */
	void (*close)(struct sim_node *node);
	/* The process ends. After a crash, its logs are still there. */
	void (*end)(struct sim_node *node);
	/* The registry has a new value of a ring. */
	void (*notice)(struct sim_ring *ring,
		       const struct petal_ring_config *before);
};

/* The packets of a connection that wait for a slow link. */
struct sim_backlog {
	uint64_t connection;
	uint64_t end_ns; /* PETAL_CLOCK_NEVER: the connection has stalled */
};

#define SIM_LETTERS 64u

/* The logs that a peer has offered, as in fabric/daemon/mapping.h. */
struct sim_mailbox {
	bool is_open;
	unsigned count;
	struct sim_letter {
		uint64_t ticket;
		int fd;
	} letters[SIM_LETTERS];
};

/* The log of a living backup that its primary may have mapped. */
struct sim_offered {
	const struct daemon_ring *slot;
	struct petal_record_cursor end; /* of the checker's scan */
	uint64_t starts; /* of the backup, when that scan began */
};

/* How far a backup's log was intact before its scan, on the way "rdma". */
struct sim_held {
	uint64_t ring;
	uint32_t epoch, node;
	uint64_t pos;
};

/* An extent of the device, as the checker sees it. */
struct sim_extent {
	uint64_t token;
	const uint8_t *data;
	struct petal_record_cursor end; /* of the checker's scan */
	uint64_t starts;   /* of the backup, when that scan began */
	uint64_t seen_pos; /* the backup has held the records before it */
};

struct sim_ways {
	uint8_t *device; /* NULL: no node has opened it */
	SIM_LIST(struct sim_extent) extents;
	SIM_LIST(struct sim_held) held;
	uint64_t random;
	bool are_flaky; /* some offers and mappings fail */
	SIM_LIST(struct sim_offered) offered;
};

struct sim_node {
	struct sim *sim;
	uint32_t id;
	struct petal_config_node place;
	bool exists;       /* the cluster has it, or had it */
	struct replica *d; /* NULL: it is down */
	enum sim_stage stage;
	bool is_suspended, is_starved, began_starved, has_power;
	bool is_blocked;      /* see sim_block_registry() */
	bool greets_as_older; /* its ABOUT is that of release 0.4.0 */
	int status;           /* of its last orderly end */
	uint64_t life;        /* counts its processes */
	uint64_t clock_ns;    /* its monotonic clock is so far ahead */
	int64_t wrong_ns;     /* its time of day is so far ahead */
	uint64_t due_ns;      /* of the next step */
	uint64_t timer_ns;    /* of the earliest event that looks at due_ns */
	uint64_t stop_ns;
	/* When the registry last reached it, and when it last did not. */
	uint64_t reached_ns, missed_ns;
	uint64_t memory_ns; /* the memory that was ordered is there then; 0: none was */
	enum replica_polling next; /* what its last step has asked for */
	bool is_woken;             /* since its last round */
	uint64_t seen;             /* see sim_check_skip() */
	unsigned hurry; /* steps in a row that asked for another one at once */
	struct sim_wire wire;
	struct sim_mailbox mailboxes[SIM_NODES + 1];
	struct petal_device *device;
	unsigned target_count; /* logs that it has mapped */
	unsigned way_marks;    /* a bit for each situation that the story has */
	enum sim_spoil spoil;
	struct sim_pause *pause; /* NULL: none is wanted */
	struct sim_view view;
	enum sim_slow slow;
	struct sim_backlog backlogs[SIM_NODES + 1]; /* by receiver */
	struct sim_drive drive;
	struct sim_keeper keeper;
	/* The memory that has had a whole log of each ring. */
	char whole_inc[SIM_RINGS_MAX][PETAL_RING_CONFIG_INC_BYTES];
	uint32_t promised
		[SIM_RINGS_MAX]; /* the last epoch, whatever it has forgotten since */
	/* The last epoch in which it had a place without the memory that has counted there. */
	uint32_t returned[SIM_RINGS_MAX];
	/* The process that has closed each ring after its deletion. */
	uint64_t closed_life[SIM_RINGS_MAX];
	uint64_t forgotten_ns
		[SIM_RINGS_MAX]; /* since when it has joined a primary that lacks it */
	uint64_t roomy_ns; /* when its journal was last below the stage OVERFULL */
	uint64_t looked_ns; /* when the checker last looked at that */
};

/* The meaning of a record that a program has published. */
struct sim_deed {
	uint32_t numbers[2]; /* of messages, from 1 on; 0: none */
	uint8_t queue;       /* in which it acknowledges them; 0: it puts one */
	bool is_repeated;
	uint64_t published_ns;
	struct sim_spot spot; /* lsn 0: no primary has accepted it */
};

struct sim_record {
	uint64_t end_pos;
	uint64_t stamp;
	struct sim_deed deed;
};

struct sim_opening {
	uint64_t session;
	SIM_LIST(struct sim_deed) deeds;
};

/* The records that the primary of an epoch has accepted. */
struct sim_epoch {
	struct sim_spot base; /* the record before EPOCH_START */
	SIM_LIST(struct sim_record) records;
	uint64_t reached[PETAL_LEVEL_COUNT]; /* number of records at each level */
	const struct daemon_ring *slot;
	uint64_t delayed_ns; /* since when a delay waits for its memo; 0: none does */
	uint64_t delayed_lsn;
	uint64_t probe_end_ns; /* of its primary, at the last look */
	uint32_t heir;
	bool has_one_disk;
	bool is_known;
};

struct sim_message {
	uint64_t put_ns; /* of the first try */
	uint64_t due_ns; /* the end of its result's delay or pause; 0: it has none */
	uint64_t end_pos;
	/* The latest record that puts it, and those that acknowledge it in each queue. */
	struct sim_spot spots[SIM_QUEUES + 1];
	bool is_answered; /* its producer was told that the ring has it */
	bool is_doubled;  /* it was repeated when its id was forgotten */
};

struct sim_put {
	uint32_t number;
	enum petal_level level;
	uint64_t session;  /* 0: it has to be put */
	uint64_t found_by; /* a later session that has found it in the ring */
	struct petal_ring_ticket ticket;
	uint64_t missed_session; /* of the last try, which the ring lacked; or 0 */
	uint32_t missed_epoch; /* in which the ring said so */
};

struct sim_program {
	struct sim_ring *ring;
	unsigned index;
	uint32_t queue;        /* from which it takes; 0: it is a producer */
	bool is_awake;         /* an event will let it act */
	struct sim_node *node; /* NULL: it does not have the ring open */
	uint64_t life;
	struct petal_ring handle;
	size_t opening;
	unsigned idle; /* acts in a row without work */
	/* A producer. */
	unsigned wanted;
	enum petal_level level;
	struct sim_put puts[SIM_WINDOW];
	unsigned put_count;
	struct petal_ring_claim claim;
	uint32_t claimed; /* the message in that claim */
	/* A taker. */
	uint64_t busy_ns; /* a slow consumer finishes no message before this time */
	struct petal_message held[SIM_HELD];
	uint32_t numbers[SIM_HELD];
	unsigned held_count;
};

/* A record's word about a row of packs. */
struct sim_note {
	struct sim_spot spot;
	uint64_t row;
	uint32_t first, end, kind;
};

struct sim_written {
	struct petal_pack_name name;
	struct petal_pack *pack;
	unsigned nodes;   /* a bit for each node that has ever stored it */
	uint32_t epoch;   /* of the last store */
	bool is_given_up; /* a stub has replaced it */
	bool is_noted;
};

/* How often a log puts a message, and acknowledges it in each queue. */
struct sim_tally {
	uint8_t counts[SIM_QUEUES + 1];
	uint64_t places[SIM_QUEUES + 1]; /* in the log, of such a record */
};

struct sim_reader {
	bool is_on, jumps, is_at_end, is_damaged;
	uint64_t after, from_ns;
	struct petal_pack_name guess;
	uint64_t turn; /* of the next act, and the id of the request */
	int status;    /* of the last answer */
	unsigned count;
	uint32_t first; /* the number and the time of the first message */
	uint64_t first_ns;
	struct petal_tail_name
		last; /* where a reader of a node's copy may begin */
};

struct sim_ring {
	struct sim *sim;
	unsigned index;
	char name[PETAL_QUEUE_NAME_BYTES];
	struct sim_shape shape;
	bool exists;
	uint64_t deleted; /* the revision that has deleted it; 0: none */
	struct petal_ring_config config; /* the registry's latest value */
	uint32_t formers[PETAL_LOG_MEMBERS];
	uint64_t arrived; /* the last revision that has followed a value with a former member */
	struct sim_place places[PETAL_LOG_MEMBERS]; /* at the last check */
	/* The incarnation that a member has itself replaced by "lost"; or empty. */
	char given_up[PETAL_LOG_MEMBERS][PETAL_RING_CONFIG_INC_BYTES];
	bool takes; /* its takers work */
	uint64_t pace_ns;
	struct sim_program programs[SIM_PROGRAMS];
	struct sim_reader reader;
	struct sim_tail *tails; /* one for each node; NULL: there was none */
	SIM_LIST(struct sim_opening) openings;
	SIM_LIST(struct sim_message) messages;
	SIM_LIST(struct sim_epoch) epochs;
	SIM_LIST(struct sim_note) notes;
	SIM_LIST(struct sim_written) written;
	uint64_t latest_ns; /* the longest time from such an end to the take, without a key */
	uint64_t finished; /* acknowledgements that takers have published */
	uint32_t epoch; /* the latest one whose first record has reached mem2 */
	struct sim_spot
		cut; /* of a child: the last record that it has from its parent */
	struct sim_spot acked[PETAL_LEVEL_COUNT];
	uint64_t done_pos; /* a primary has needed no record before it */
	uint64_t end_pos;  /* of the log that was looked at last */
	/* So many memories, and disks, were lost at a time since the ring was last safe. */
	unsigned lost_memories, lost_disks;
	bool accepts_loss; /* an operator has said so since then */
	bool lacks_third; /* since then, disks have gone on while a member was out of reach */
	uint32_t lost_epoch; /* the latest one of which acknowledged records are lost */
	uint32_t confirmed_epoch; /* of the last loss that an operator has confirmed */
	struct petal_ring_config_loss warning; /* when the ring was last open */
	uint32_t loss_epoch; /* the latest one that began with a permitted loss */
	uint32_t cold_epoch; /* the latest one that may have begun with a log from a disk */
	/* The node's log may lack sessions, as after a power cut. */
	bool is_inexact[SIM_NODES + 1];
	uint32_t last_put; /* the message that a primary has accepted last */
	bool is_damaged;
	bool is_tight; /* a member's journal has been short of room */
};

/* A request of the operator, which is repeated until it is done. */
struct sim_errand {
	json_t *request; /* NULL: there is none */
	uint32_t node;
	uint64_t number, life;
	uint64_t end_ns; /* 0: the request is not repeated */
	json_int_t id;   /* of the request that has no answer yet; 0: none */
	int status;
};

struct sim {
	struct sim_options options;
	struct petal_kernel *kernel;
	uint64_t scheduled; /* timers and packets so far */
	uint64_t steps;
	uint64_t cold_ns; /* when faults had last taken two memories of a ring */
	struct sim_node nodes[SIM_NODES + 1];
	struct petal_link *links[SIM_NODES + 1][SIM_NODES + 1];
	struct sim_ring rings[SIM_RINGS_MAX];
	unsigned ring_count;
	uint32_t offered_by,
		offered_to;   /* the last OFFER that was sent; 0: none */
	uint64_t next_number; /* for connections, keys and requests */
	uint64_t memory_ns; /* a thread needs so long for the memory of a log */
	bool is_preempted; /* a node may get no CPU between the reading of its clock and its step */
	bool is_careless;       /* programs die, stall and forget messages */
	struct sim_node *local; /* the host whose clock a program reads */
	struct sim_ways ways;
	/* The registry. */
	SIM_LIST(struct sim_entry) entries;
	uint64_t versions[SIM_KEYS];
	char value_keys[SIM_VALUES][PETAL_REGISTRY_KEY_MAX + 1];
	struct petal_nodes list;
	uint32_t leader;
	bool forgets;      /* see sim_block_registry() */
	uint64_t elect_ns; /* 0: no election is due */
	struct sim_errand errand;
	json_t *errand_answer; /* the last one to the operator */
	json_t *answer;        /* the last one to a program */
	struct petal_pack
		*shared; /* the memory that a node is passing to a program */
	SIM_LIST(char *) story;
	bool tells_at_once;
};

/* sim.c */
void *sim_grow(void *at, size_t count, size_t size);
__attribute__((format(printf, 2, 3))) void sim_tell(struct sim *sim,
						    const char *format, ...);
__attribute__((format(printf, 2, 3), noreturn)) void
sim_fail(struct sim *sim, const char *format, ...);
void sim_after(struct sim *sim, uint64_t delay_ns, petal_kernel_call *call,
	       void *arg, uint64_t word);
/* Runs until @is_over says so, and returns false if that takes too long. */
bool sim_await(struct sim *sim, bool (*is_over)(const struct sim *, unsigned),
	       unsigned arg);
extern struct sim *sim_current;

#define SIM_EXPECT(sim, condition, ...)             \
	do {                                        \
		if (!(condition))                   \
			sim_fail(sim, __VA_ARGS__); \
	} while (0)

static inline uint64_t sim_dice(struct sim *sim, uint64_t sides)
{
	return petal_kernel_random(sim->kernel, sides);
}

/* The word of sim_after(). */
static inline uint64_t sim_word(const void *bytes)
{
	return *(const uint64_t *)bytes;
}

static inline struct sim_node *sim_node_of(const struct replica *d)
{
	return ((const struct sim_process *)d)->node;
}

/* wire.c */
extern const struct replica_wire sim_wire;
struct petal_wire_region *sim_wire_register(struct sim_node *node, void *base,
					    uint64_t bytes);
/* @is_told: the peers get a reset. */
void sim_wire_close(struct sim_node *node, bool is_told);

/* ways.c */
extern const struct replica_way sim_memory_way;
void sim_ways_begin(struct sim *sim);
uint64_t sim_ways_dice(struct sim *sim, uint64_t sides);
/* The end of the records that a backup holds, whether it has seen them or not. */
struct petal_record_cursor sim_ways_end(const struct daemon_ring *backup);
/* A primary must count no more than its backups hold. */
void sim_ways_check(const struct sim_ring *ring,
		    const struct daemon_ring *slot);
/* Whether a backup has just joined, so that its gate opens before its line wakes the primary. */
bool sim_ways_awaits_gate(const struct daemon_ring *slot);
/* Does what the kernel does for a process that is killed. */
void sim_ways_die(struct sim_node *node);
/* The process has ended, in order or not. */
void sim_ways_close(struct sim_node *node);
/* Lets sim_ways_end() scan a backup's log, until the log is withdrawn. */
void sim_ways_watch(const struct daemon_ring *backup);
/* Tells of a situation once in the life of a process. */
void sim_ways_mark(struct sim_node *node, unsigned bit, const char *text);
/* Return: the byte that a producer overwrites before this copy, or NULL. */
uint8_t *sim_ways_spoilt_byte(struct daemon_ring *ring, unsigned member,
			      uint64_t pos);

/* completions.c */
const struct replica_way *sim_completions_way(void);
/* Notes what the node's backups hold now. */
void sim_completions_observe(struct sim_node *node);
/* A primary must count no more than that. */
void sim_completions_check(const struct sim_ring *ring,
			   const struct daemon_ring *slot);

/* device.c */
void sim_device_open(struct sim_node *node);
void sim_device_close(struct sim *sim);
/* Finds the end of the records that a backup holds there. Return: false if it holds none. */
bool sim_device_scan(const struct daemon_ring *backup,
		     struct petal_record_cursor *ret_end);
void sim_device_check(const struct sim_ring *ring,
		      const struct daemon_ring *slot);

/* pause.c */
/* Runs a step, which may pause. */
void sim_pause_step(struct sim_node *node, void (*step)(struct sim_node *node));
/* Returns at once, or when the node is continued. */
void sim_pause_at(struct sim_node *node, enum sim_point point);
/* Finishes a paused step, or cancels the pause. */
void sim_pause_end(struct sim_node *node);
/* The process has ended, perhaps in a paused step. */
void sim_pause_close(struct sim_node *node);
/* replica_bury() and replica_rang() for a node that may be paused. */
void sim_pause_bury(struct sim_node *node, struct daemon_client *client);
void sim_pause_rang(struct sim_node *node, unsigned slot);

/* registry.c */
extern const struct replica_registry sim_registry;
void sim_registry_begin(struct sim *sim);
void sim_registry_open(struct sim_node *node);
bool sim_registry_has_events(const struct sim_node *node);

/* disk.c */
extern const struct replica_journal sim_journal;
extern const struct replica_files sim_files;
void sim_disk_open(struct sim_node *node);
/* replica_restore(), with a new journal in place of a damaged one, as in petald. */
int sim_disk_restore(struct sim_node *node);
/* Lets a node that has read its journal rewrite it, as petald does. */
void sim_disk_tidy(struct sim_node *node);
/* Closes the journal. Without @is_orderly, it writes nothing more. */
void sim_disk_close(struct sim_node *node, bool is_orderly, bool has_power);
void sim_disk_wipe(struct sim_directory *directory);
/* Updates promised, copies and first_pos of the node's drive. */
void sim_disk_read(struct sim_node *node);
/* NULL: the directory has no such file. */
const struct daemon_lineages *
sim_disk_lineages(const struct sim_directory *directory);

/* packs.c */
extern const struct replica_packs sim_packs;
void sim_packs_close(struct sim_node *node, bool has_power);
/* NULL: no node has ever stored that pack. */
bool sim_is_given_up(const struct sim_ring *ring, uint64_t lsn);
struct sim_written *sim_written(const struct sim_ring *ring,
				struct petal_pack_name name);
/* Damages all copies of a pack. */
void sim_lose_named(struct sim *sim, unsigned ring,
		    struct petal_pack_name name);
void sim_packs_wipe(struct sim_directory *directory);
void sim_packs_copy(struct sim_directory *to, const struct sim_directory *from);
/* Notes and checks a record that a primary has accepted. */
void sim_packs_note(struct sim_ring *ring, const struct daemon_ring *slot,
		    const struct petal_record_durable *record);
/* NULL: the node has no such file. */
const struct petal_pack *sim_packs_find(const struct sim_node *node,
					const struct sim_ring *ring,
					struct petal_pack_name name);
/* Whether all rings could do without the packs of a node. */
bool sim_packs_are_spare(struct sim *sim, uint32_t node);

/* segment.c */
void sim_segment_hold(int fd);
void sim_segment_drop(int fd);

/* memory.c */
extern const struct replica_memory sim_memory;
extern const struct replica_keep sim_keep;
void sim_keeper_open(struct sim_node *node);
void sim_keeper_end(struct sim_node *node);

/* node.c */
void sim_node_place(struct petal_config_node *place, uint32_t id,
		    unsigned network);
void sim_node_wake(struct sim_node *node);
void sim_node_term(struct sim_node *node);
/* Whether it reads requests. */
bool sim_node_serves(const struct sim_node *node);

/* programs.c */
void sim_programs_open(struct sim_ring *ring);
void sim_programs_close(struct sim_ring *ring);
void sim_programs_wake(struct sim_ring *ring);
/* Lets the takers work, and returns whether the ring becomes empty. */
bool sim_programs_drain(struct sim_ring *ring);
/* For a scene that makes a program's calls itself, outside the ledger. NULL: the ring is closed. */
struct petal_ring *sim_program_handle(struct sim_program *p);
void sim_program_acted(struct sim_program *p, bool has_published);
bool sim_message_expires(const struct sim_ring *ring, uint32_t number,
			 uint32_t queue);
uint64_t sim_message_delay_ns(const struct sim_ring *ring, uint32_t number,
			      uint32_t queue);
uint64_t sim_message_key(const struct sim_ring *ring, uint32_t number);
/* Whether these are the bytes of a message of "work". */
bool sim_message_is(const struct sim_ring *ring, uint32_t number,
		    const void *bytes, uint32_t length);

/* reader.c */
void sim_reader_close(struct sim_ring *ring);
/* Lets the reader follow the history from a place on. */
void sim_reader_begin(struct sim_ring *ring, uint64_t after, uint64_t from_ns);
/* Returns false if the answer is for another program. */
bool sim_reader_answered(struct replica *d, const struct daemon_client *client,
			 const json_t *answer);

/* operator.c */
__attribute__((format(printf, 4, 5))) void
sim_errand_begin(struct sim *sim, uint32_t node, uint64_t patience_ns,
		 const char *format, ...);
void sim_errand_answered(struct sim *sim, const json_t *answer);
void sim_errand_create(struct sim *sim, uint32_t node,
		       const struct sim_shape *shape);
/* Adds or moves node @id. @op is "add" or "move". */
void sim_errand_place(struct sim *sim, uint32_t node, const char *op,
		      uint32_t id, unsigned network);

/* check.c */
/* The node's present slot of a ring, or NULL. */
struct daemon_ring *sim_slot(const struct sim_node *node,
			     const struct sim_ring *ring);
struct sim_copy sim_check_memory(struct sim_node *node,
				 const struct sim_ring *ring);
/* Notes and checks what the node has done since the last call. */
void sim_check_node(struct sim_node *node);
/* The same for its primaries only, which is possible in the middle of a step. */
void sim_check_primaries(struct sim_node *node);
/* Steps one sleeping ring, which must have no effect. Return: as replica_step(). */
bool sim_check_sleeper(struct sim_node *node);
/* The two functions of struct petal_audit, for a struct sim_node. */
bool sim_check_skip(void *self);
void sim_check_skipped(void *self, const char *task, int outcome);
/* Ends a step of @node, or of the world if that is NULL. */
void sim_check(struct sim *sim, struct sim_node *node);
/* The node is about to end with status 0, and has closed its journal. */
void sim_check_stop(struct sim_node *node);
/* The node has read its journal, and must have found what the checker counts on. */
void sim_check_restored(struct sim_node *node);
void sim_check_message(struct sim_node *node, uint32_t to, const void *bytes);

/* heal.c */
void sim_heal_check_disks(struct sim_ring *ring,
			  const struct sim_copy disks[PETAL_LOG_MEMBERS]);
void sim_heal_check_members(const struct sim_ring *ring);
/* The registry has a new list of nodes. */
void sim_heal_check_votes(struct sim *sim, const struct petal_nodes *before);

/* shards.c */
/* Return: the number of a ring or shard, or SIM_NO_RING. */
unsigned sim_shards_find(const struct sim *sim, const char *name);
void sim_shards_add(struct sim *sim, const char *name);
/* Forgets a deleted shard, because another one gets its name. */
void sim_shards_renew(struct sim_ring *ring);
/* Gives a child the ledger of its parent, up to the cut with which @slot begins. */
void sim_shards_inherit(struct sim_ring *child, const struct daemon_ring *slot);
/* The registry has a new value of the ring. */
void sim_shards_check(const struct sim_ring *ring,
		      const struct petal_ring_config *before);

/* ledger.c */
/* Whether the log that ends at @end has the record @spot. */
bool sim_ledger_holds(const struct sim_ring *ring, struct sim_spot end,
		      struct sim_spot spot);
/* Notes the records that a primary has accepted since the last call. */
struct sim_epoch *sim_ledger_note(struct sim_ring *ring,
				  const struct daemon_ring *slot);
/* Whether the log of @epoch has this record of a program. */
bool sim_ledger_has(const struct sim_ring *ring, uint32_t epoch,
		    uint64_t session, uint64_t sequence);
/* Checks the whole log of an empty ring, and returns its number of messages. */
unsigned sim_ledger_audit(struct sim_ring *ring);
/* Returns a tally for each message, for free(), of the log that ends at @end. */
struct sim_tally *sim_ledger_count(const struct sim_ring *ring,
				   struct sim_spot end);
void sim_ledger_close(struct sim_ring *ring);

/* slow.c */

/* How long a packet waits before it is sent, or PETAL_CLOCK_NEVER. */
uint64_t sim_slow_packet_ns(struct sim_node *node, uint32_t to,
			    uint64_t connection, uint32_t length);
/* How long a node waits for its CPU. */
uint64_t sim_slow_cpu_ns(const struct sim_node *node);
/* Makes a member slow for ever, and checks that the ring's rate recovers. */
void sim_slow_outlast(struct sim *sim, struct sim_ring *ring);

#endif

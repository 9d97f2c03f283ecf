/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_SIM_H
#define PETAL_TESTS_SIM_SIM_H

#include "tests/check.h"

#include "fabric/config/ring_config.h"
#include "shm/clock.h"
#include "shm/error.h"

/**
 * DOC: sim - a cluster of real nodes in virtual time
 *
 * Each node is the code of fabric/replica with the real journal, and programs put and take by
 * fabric/ring.h. The wire, the registry, the disks, the keeper of memory and the clocks are
 * simulated. After each step, check.c asks what a failure at this instant would lose.
 *
 * A scene is a cmocka test that calls the functions below:
 *
 *    struct sim *sim = sim_open(&(struct sim_options){ .nodes = 5 });
 *    unsigned ring = sim_create(sim, 1, &(struct sim_shape){ 0 });
 *
 *    sim_put(sim, ring, 100, PETAL_LEVEL_MEM2);
 *    sim_kill(sim, sim_member(sim, ring, 0), SIM_POWER);
 *    assert_open(sim, ring);
 *    assert_int_equal(sim_take(sim, ring), 100);
 *    sim_close(sim);
 *
 * Nodes have the numbers 1, 2, ... and the names "n1", "n2", ... Rings have the numbers 0, 1, ...
 * and the names "r0", "r1", ... A further shard, such as "r0.32", takes the next free number. A
 * function that waits does so for SIM_PATIENCE_NS at most.
 *
 * A failure prints the end of the story, which has the faults and the log lines of all nodes. With
 * PETAL_SIM_STORY=1 in the environment, each line is printed at once.
 *
 * Threads: one, with one simulation at a time.
 */

#define SIM_NODES 7u      /* the highest number of a node */
#define SIM_RINGS 4u      /* the most rings of a history */
#define SIM_RINGS_MAX 20u /* of a scene */
#define SIM_NO_RING UINT32_MAX
#define SIM_ALL_NODES UINT32_MAX
#define SIM_PATIENCE_NS PETAL_S(120)

struct sim;

/* 0 in a field selects the default. */
struct sim_options {
	uint64_t seed;
	unsigned nodes;         /* 3 */
	bool keeps;             /* memory outlives a node's process */
	uint64_t heartbeat_ns;  /* 20 ms, of which 5 may be missing */
	uint64_t member_out_ns; /* 30 s */
	uint64_t journal_bytes; /* 1 MiB */
	uint64_t quiet_ns;      /* after which a ring shrinks; 30 s */
	uint64_t budget_bytes;  /* ring_memory; no limit */
	uint64_t failback_ns;   /* no ring returns */
	uint64_t voter_out_ns;  /* no voter is replaced */
	const char
		*zones; /* a letter for each node; each has a zone of its own */
	uint32_t twins; /* a bit for each node on the one host that has several */
	uint32_t mapped;    /* a bit for each node that has the way "memory" */
	uint32_t completes; /* the same for the way "rdma" */
	bool has_device;    /* the mapped nodes have the way "device" instead */
	bool draws_ways; /* the seed sets those bits, and lets some mappings fail */
	bool keeps_domains_apart; /* allow_same_domain = no */
	bool spills;              /* backlogs spill to disk */
	bool is_unordered;        /* writes overtake each other, as with efa */
	bool has_fronts; /* each node has an address for clients, so primaries may move to it */
	bool gathers;     /* short writes travel in frames, as over tcp */
	uint16_t poll_us; /* of petald.conf(5) */
	uint32_t always; /* a bit for each node that has poll_us = always instead */
	bool starts_on_time; /* a wrong clock is set right before its node starts */
	bool checks_sleepers; /* sleeping rings get extra steps, which must do nothing */
	const struct sim_service *service; /* none */
};

/* A ring has the queue "work". Its takers put a result into the queue "done". */
struct sim_shape {
	enum petal_level least; /* mem2 */
	enum petal_ring_config_out when_out;
	uint64_t data_bytes;    /* 64 KiB */
	uint32_t slots;         /* 64 */
	uint32_t shards;        /* 1 */
	uint32_t message_bytes; /* the longest message; 64 */
	bool has_long_ones;     /* each second message is the longest */
	/* A result's length, in percent of its input's; 100. It keeps the 8 bytes of its number. */
	uint32_t result_percent;
	uint64_t consumer_ns; /* the time that the consumer of "done" needs for a message */
	uint64_t stuck_ns; /* that consumer gives some messages back for this long */
	uint32_t stuck_one_in; /* of the messages; 96 */
	uint64_t retry_ns;     /* each time with this delay; 200 ms */
	bool is_followed;      /* the queue "copy" follows "work" */
	uint32_t more_groups; /* further queues that follow it, for which there are no programs */
	/* Some messages have a delay of up to this time. Others expire, or have keys or traces. */
	uint64_t delay_ns;
	bool delays_all; /* most messages have a random delay, of at least half that time */
	bool delays_results; /* half of the results have one, of up to that time */
	uint32_t keys; /* most results have one of so many keys, of which 7/8 get stuck */
	uint64_t keep_ms, keep_bytes; /* the history of "work"; none */
	bool grows; /* the ring sizes itself, and data_bytes is its full size */
	bool has_state; /* both queues keep states, for the programs of clients/states.c */
	bool is_fixed; /* its programs say that they would notice a resize */
	bool has_ids;  /* producers put messages twice, with an id */
	uint32_t known_ids; /* without has_ids: for a test that puts ids itself */
	bool is_remote;     /* its programs open it as a front does */
	bool is_spread;     /* a front passes on the request that creates it */
	bool is_sparse; /* the ring sleeps when it is idle, and any node may be its first primary */
};

enum sim_death {
	SIM_PROCESS, /* SIGKILL: peers notice at once, and a keeper has the memory */
	SIM_POWER, /* the memory is lost, writes are torn, and peers notice only silence */
	SIM_DISK, /* the same, and the directory is lost */
};

enum sim_disk {
	SIM_DISK_WELL,
	SIM_DISK_SLOW,  /* a write takes up to 300 ms */
	SIM_DISK_HUNG,  /* no write ends */
	SIM_DISK_FULL,  /* only the journal, which has its space, can write */
	SIM_DISK_FAILS, /* each write returns an error */
};

/* The part of a node that stays slow, until a scene says otherwise. */
enum sim_slow {
	SIM_SLOW_NOT,
	SIM_SLOW_DISK, /* as SIM_DISK_SLOW */
	SIM_SLOW_LINK, /* each connection brings it 50 KB a second */
	SIM_SLOW_CPU,  /* it runs for 1.25 ms in each 100 ms */
	SIM_SLOW_PACKETS, /* a connection stalls at the first long packet that it sends */
	SIM_SLOW_UPLINK /* each connection takes 100 KB a second from it */
};

enum sim_flip {
	SIM_FLIP_NONE,
	SIM_FLIP_RECORDS, /* of the newest batch that has any */
	SIM_FLIP_HEADER,  /* of the newest batch */
	SIM_FLIP_EARLIER, /* any bit of one of the last batches */
};

/* Where a primary can be suspended in the middle of a step. */
enum sim_point {
	SIM_BEFORE_COPY, /* of an accepted record into a backup's log */
	SIM_BEFORE_GATE, /* between that copy and its look at the gate */
};

enum sim_spoil {
	SIM_SPOIL_NONE,
	SIM_SPOIL_BRIEFLY, /* the byte is put back after one copy */
	SIM_SPOIL_FOR_GOOD,
};

/* Starts the nodes, and waits until they have met. */
struct sim *sim_open(const struct sim_options *options);
void sim_close(struct sim *sim);
void sim_run(struct sim *sim, uint64_t for_ns);
uint64_t sim_now_ns(const struct sim *sim);

/* Faults. These functions let no time pass. */

void sim_kill(struct sim *sim, uint32_t node, enum sim_death death);
void sim_start(struct sim *sim, uint32_t node);
/* The same for all nodes with this letter in the option "zones". */
void sim_kill_zone(struct sim *sim, char zone, enum sim_death death);
void sim_start_zone(struct sim *sim, char zone);
/* SIGSTOP and SIGCONT. */
void sim_suspend(struct sim *sim, uint32_t node, bool is_suspended);
/*
 * Suspends a node when it next reaches @point, or else after @within_ns. sim_suspend() continues
 * it, or cancels the pause.
 */
void sim_pause(struct sim *sim, uint32_t node, enum sim_point point,
	       uint64_t within_ns);
/* A producer overwrites a byte of the next record that the node is about to copy. */
void sim_spoil(struct sim *sim, uint32_t node, enum sim_spoil how);
void sim_cut(struct sim *sim, uint32_t a, uint32_t b, bool is_cut);
void sim_isolate(struct sim *sim, uint32_t node, bool is_cut);
/*
 * Cuts only the registry's connections of a node. From the first call on, a forced recovery loses
 * the changes that no running node has. sim_config() still has them.
 */
void sim_block_registry(struct sim *sim, uint32_t node, bool is_blocked);
/* The network ends the connection between two nodes. */
void sim_disconnect(struct sim *sim, uint32_t a, uint32_t b);
void sim_disk(struct sim *sim, uint32_t node, enum sim_disk state);
void sim_slow(struct sim *sim, uint32_t node, enum sim_slow part);
/* Deletes the journal of a node that is down. The other files of its directory stay. */
void sim_lose_journal(struct sim *sim, uint32_t node);
/* Flips a bit in the journal of a node that is down. */
void sim_flip(struct sim *sim, uint32_t node, enum sim_flip where);
/* Flips a bit in the newest batch of a running node: in its header, or in its records. */
void sim_rot_batch(struct sim *sim, uint32_t node, bool is_header);
/* Deletes bases.0 of a node that is down, and starts it. */
void sim_start_without_bases(struct sim *sim, uint32_t node);
/* A neighbour leaves so much of the disk for more packs; UINT64_MAX: it goes away. */
void sim_crowd(struct sim *sim, uint32_t node, uint64_t left_bytes);
/* A pack takes @store_ns longer to write, and a survey ends @survey_ns after its last read. */
void sim_delay_packs(struct sim *sim, uint32_t node, uint64_t store_ns,
		     uint64_t survey_ns);
/* Damages up to @count packs, and returns their number. @spares_one: good copy of each. */
unsigned sim_rot(struct sim *sim, uint32_t node, unsigned count,
		 bool spares_one);
/* Damages all copies of a pack, in the longest row of a kind (enum petal_shelf_kind). */
void sim_lose_pack(struct sim *sim, unsigned ring, uint32_t kind,
		   uint32_t number);
/* Sets the time of day of a node's host, relative to the true one. */
void sim_set_clock(struct sim *sim, uint32_t node, int64_t ahead_ns);
/* The node gets no memory for another log. */
void sim_starve(struct sim *sim, uint32_t node, bool is_starved);
/* Changes a byte of the last record in a node's memory. False: it has no such record. */
bool sim_damage(struct sim *sim, unsigned ring, uint32_t node);
/* A program writes nonsense behind the primary's log. False: there is no primary. */
bool sim_scribble(struct sim *sim, unsigned ring);

/* The operator. */

/* SIGTERM. Waits for the end, and returns the exit status. */
int sim_stop(struct sim *sim, uint32_t node);
/* Takes a snapshot of a directory, or puts it back while the node is down. */
void sim_backup(struct sim *sim, uint32_t node);
void sim_restore(struct sim *sim, uint32_t node);
/* The same from a backup of the files, which the node can tell from the originals. */
void sim_restore_files(struct sim *sim, uint32_t node);
/* Creates the next ring, whose primary is @node. Waits until it is whole. */
unsigned sim_create(struct sim *sim, uint32_t node,
		    const struct sim_shape *shape);
/*
 * Sends a request of petald(8), and waits for the answer. The text is JSON with ' for ", such as
 * "{'op':'ring-recover','name':'r0','accept_loss':true}". Return: 0, or the error of the refusal.
 */
__attribute__((format(printf, 3, 4))) int
sim_ask(struct sim *sim, uint32_t node, const char *format, ...);
/* The same, but repeats the request while the answer is -EAGAIN or "not done", as petal does. */
__attribute__((format(printf, 3, 4))) int
sim_order(struct sim *sim, uint32_t node, const char *format, ...);
/* Adds the next node at node @at, starts it, and returns its number. */
uint32_t sim_add(struct sim *sim, uint32_t at);

/* Programs. */

/* Lets a producer put @count more messages, each of which waits for @level. No time passes. */
void sim_offer(struct sim *sim, unsigned ring, unsigned count,
	       enum petal_level level);
/* The same, and waits until the producer has an answer for all its messages. */
void sim_put(struct sim *sim, unsigned ring, unsigned count,
	     enum petal_level level);
/* The messages that were offered, and have no answer yet. */
unsigned sim_unanswered(const struct sim *sim, unsigned ring);
/*
 * Lets takers empty the ring. Checks that no message is missing or doubled, unless a permitted loss
 * explains it. Return: the number of messages that the ring has had.
 */
unsigned sim_take(struct sim *sim, unsigned ring);

/* Lets a producer and the takers work as fast as they can. Return: the number of answered puts. */
unsigned sim_rate(struct sim *sim, unsigned ring, enum petal_level level,
		  uint64_t for_ns);

/*
 * Reads the history of "work" to its end, and checks each message. The arguments are those of the
 * request history-read. Return: the number of messages, -ERANGE, -EIO or -EINVAL.
 */
int sim_read(struct sim *sim, unsigned ring, uint64_t after, uint64_t from_ns);

/* Questions. */

bool sim_is_up(const struct sim *sim, uint32_t node);
/* Whether the node is suspended at the point of sim_pause(). */
bool sim_is_paused(const struct sim *sim, uint32_t node);
bool sim_votes(const struct sim *sim, uint32_t node);
/* The number of zones that have a member of the ring. */
unsigned sim_zones(const struct sim *sim, unsigned ring);
/* The ring's value in the registry; NULL: there is no such ring. */
const struct petal_ring_config *sim_config(const struct sim *sim,
					   unsigned ring);
/* The number of the shard of @ring that has @lane; SIM_NO_RING: none has it at this moment. */
unsigned sim_shard(const struct sim *sim, unsigned ring, unsigned lane);
/* Member 0 is the primary that the registry names, and 1 and 2 are the others. */
uint32_t sim_member(const struct sim *sim, unsigned ring, unsigned i);
/* The node at which programs can open the latest epoch of the ring; 0: the ring is closed. */
uint32_t sim_primary(const struct sim *sim, unsigned ring);
/* Whether the ring is open, and all three members have it in memory and on disk. */
bool sim_is_whole(const struct sim *sim, unsigned ring);
/* The longest write of a node's journal since the last call. */
uint64_t sim_longest_write(struct sim *sim, uint32_t node);
/* The bytes of a node's packs, and how many of these files are damaged. */
uint64_t sim_pack_bytes(const struct sim *sim, uint32_t node);
unsigned sim_rotten(const struct sim *sim, uint32_t node);
/* How many lines of the story have this text. Log lines and answers show that a branch has run. */
unsigned sim_marks(const struct sim *sim, const char *text);

/* Balancing. */

/* The moves that the balancer has begun. */
unsigned sim_moves(const struct sim *sim);
unsigned sim_primaries(const struct sim *sim, uint32_t node);
unsigned sim_copies(const struct sim *sim, uint32_t node);
/* Waits until the moves stop, and fails if they go on. */
void sim_settle_moves(struct sim *sim);
/*
 * Waits at most @within_ns until the moves have stopped, all rings have failed back, and no node
 * leads more than one ring above its share.
 */
void assert_spread(struct sim *sim, uint64_t within_ns);

/* Assertions. The first two wait. */

void assert_open(struct sim *sim, unsigned ring);
void assert_whole(struct sim *sim, unsigned ring);
void assert_closed(struct sim *sim, unsigned ring);
void assert_marked(struct sim *sim, const char *text);
/* The primary's log, and a backup of it, have each open message once. No purge may precede this. */
void sim_census(struct sim *sim, unsigned ring);

#endif

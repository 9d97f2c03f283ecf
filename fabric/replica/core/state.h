/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_REPLICA_CORE_STATE_H
#define PETAL_FABRIC_REPLICA_CORE_STATE_H

#include <assert.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "fabric/replica/storage/suspect_logs.h"
#include "fabric/replica/core/lineage.h"
#include "actors/age.h"
#include "fabric/config/config.h"
#include "fabric/replica/core/contents.h"
#include "fabric/journal/journal.h"
#include "fabric/log/log.h"
#include "fabric/protocol/replication/backup.h"
#include "fabric/protocol/replication/failover.h"
#include "fabric/protocol/replication/repair.h"
#include "fabric/protocol/primary/primary.h"
#include "fabric/log/poll.h"
#include "fabric/protocol/replication/runs.h"
#include "fabric/protocol/replication/leader_lease.h"
#include "fabric/protocol/replication/window.h"
#include "fabric/registry/registry.h"
#include "fabric/replica/core/versions.h"
#include "fabric/replica/core/ahead.h"
#include "fabric/replica/storage/hang.h"
#include "fabric/replica/balance/lag.h"
#include "fabric/replica/storage/promise.h"
#include "fabric/replica/storage/log_ends.h"
#include "fabric/replica/core/world.h"
#include "fabric/config/ring_config.h"
#include "fabric/wire/wire.h"
#include "topology/member.h"

/**
 * DOC: state - what a node knows, and the files that work on it
 *
 * This folder has everything that decides about rings. It reaches the world only through the table
 * of world.h, and has no static variables. So petald and the simulator run the same node.
 *
 * A file calls only files that stand above it in this list. tests/source/rooms.py checks all this,
 * and that the list is complete.
 *
 * core/: the tables of a node, and its messages to others
 *    logging.c          log lines, and their limit for refusals
 *    versions.c         the releases and versions that nodes tell each other
 *    contents.c         a sentence about the data that a request would destroy
 *    lineage.c          when each directory has taken part in the cluster
 *    clients.c          answers to programs of this host
 *    roles.c            which nodes are clients, and for how long each has been up or away
 *    domains.c          when two copies of a ring may share a failure domain
 *    slots.c            the table of rings
 *    awake.c            which slots the loop steps
 *    former.c           the registry's note of a replaced member that keeps its log
 *    ahead.c            the values of rings that this node's registry lacks
 *    membership.c       whether the registry names this node as a member of a ring
 *    opens.c            rings that programs of this host have open
 *    retention.c        the histories with which a ring is created
 *    ways.c             how a primary's records reach the memory of each backup
 *    device.c           the way over a device that hosts share
 *    completion.c       the way on which a completed RDMA write counts
 *    send.c             control messages to other nodes; message.h has their format
 *    slow.c             which nodes are known as slow
 *    cas.c              compare-and-swaps under way in the registry
 *    views.c            how primaries on other nodes see the members of their rings
 *    doze.c             members agree that they need not watch the memory of an idle ring
 *    clocks.c           the time of day on which most hosts agree
 *
 * storage/: the journal, packs, and memory that outlives the process
 *    spill.c            the switch that lets backlogs spill to disk
 *    promise.c          epochs that this node has promised not to go below
 *    hang.c             treats a disk without progress as failed, until it is back
 *    pack_wire.c        gets packs from other nodes; pack_job.h has the jobs for the disk
 *    packs.c            keeps the pack files equal to the primaries' lists
 *    checksums.c        the checksums that the journal need not compute again
 *    high_water.c       how far the memory of each ring had come before the last end
 *    log_ends.c         where the logs ended of which the journal has no batch any more
 *    space.c            shares the journal's space among the rings
 *    pages.c            keeps the pages of sparse rings within ring_memory
 *    quota.c            tells primaries how much new work the journal takes
 *    disks.c            the log of each ring in the journal
 *    suspect_logs.c     rings of which this disk may lack acknowledged records
 *    restore.c          logs that the journal held at the start
 *    rewrite.c          writes the journal into a new file, if it is full or gets another size
 *    keep.c             memory that outlives the node's process; kept.h has its types
 *    shutdown_marker.c  a note for the next start: how far the memory had come
 *
 * epoch/: a ring during one epoch
 *    memos.c            clocks and random numbers for the protocol
 *    votes.c            which members have a vote for a ring, by their memory or their disk
 *    news.c             lines about the epochs of rings: who leads, and what may be lost
 *    ports.c            the I/O for which the protocol's primary and backup ask
 *    tails.c            readers of this node's copy of a ring
 *    intake.c           accepts all held records before a planned end of an epoch
 *    epochs.c           opens a ring in its role, and again when its epoch changes
 *    loss.c             a ring's warning of lost records, and its confirmation
 *    propose.c          proposes a ring's next epoch or state to the registry
 *    check.c            drops the logs of deleted rings, and restores values that a recovery has
 *                       lost
 *    retain.c           keeps the log of a ring in which this node was replaced
 *    rings.c            steps the rings, and takes messages from their other members
 *    capacity.c         decides whether this node has room for a new or a resized ring
 *    repair.c           fetches damaged records from other members
 *
 * admin/: an operator's changes of rings
 *    place.c            chooses the nodes of a ring
 *    queues.c           adds a queue to a ring that exists
 *    guard.c            refuses requests that would destroy stored data
 *    shards.c           keeps the shards of a ring together as one ring
 *    gaps.c             gives up the packs of a history that all nodes have lost
 *    history.c          requests that change and read histories
 *    peek.c             copies of a queue's open messages, for a listing without leases
 *    replace.c          replaces a member by another node
 *    reconfigure.c      gives a ring another size, level, primary or member, on request
 *    tally.c            counts the data of all shards before a deletion or a purge
 *    load.c             the answer to the request "load": the room and the work of this node
 *    sizing.c           lets a ring without a stated size grow and shrink
 *    import.c           gives a ring that is being restored the log of a backup
 *    split.c            gives the upper lanes of a shard to a new shard
 *    keyed.c            lists and repairs the messages of a key
 *    changes.c          requests to make, delete and change rings
 *
 * balance/: moves for load or speed
 *    speedtest.c        shows whether a backup would be a faster primary
 *    lag.c              finds the member that holds up a ring
 *    failback.c         gives a ring back to the primary that it had before a failure
 *    survey.c           collects the loads of all nodes, and chooses the next move
 *    balance.c          spreads the rings over the nodes, one move at a time
 *    pacing.c           detaches and replaces slow backups, and hands over the rings of a slow
 *                       primary
 *
 * failover/: lost members
 *    absence.c          applies when_out to a member that stays away
 *    recover.c          petal recover: why a ring waits, and how an operator lets it go on
 *    failover.c         detects that a primary is lost, and elects the next one
 *
 * cluster/: the nodes of the cluster
 *    rejoin.c           lets a restored node join again, and refuses diverged ones
 *    join.c             a voter of the registry that has lost its log
 *    peers.c            other nodes: which are up, and whether their identity is right
 *    voters.c           chooses the node that gets the vote of a lost one
 *    nodes.c            which nodes the cluster has now, by the registry
 *    enrol.c            requests to add, move and remove nodes
 *
 * loop/: requests, and the rounds of the loop
 *    idle.c             decides which rings need no steps
 *    stop.c             writes all records before the end, or says what is missing
 *    proxy.c            requests that another node has to serve
 *    messages.c         events of the wire, and control messages from other nodes
 *    requests.c         all other requests
 *    upkeep.c           the table of all that a node does besides moving records
 *    replica.c          the start, a round of the loop, and the end
 *    polling.c          whether the loop sleeps or polls between two rounds
 */

#define DAEMON_RINGS_MAX 1024u
/*
 * A ring may need three slots: one for its epoch, one for the older log that
 * still speaks for this member, and one that is closing.
 */
#define DAEMON_SLOTS_MAX (3 * DAEMON_RINGS_MAX)
#define DAEMON_ANSWERS_MAX 64u
#define DAEMON_RESTORED_MAX 4096u /* PETAL_JOURNAL_RINGS_MAX */
#define DAEMON_PROGRAMS_MAX 4096u
/* Connections that only watch have eight more places: see daemon/serve/socket.h. */
#define DAEMON_WATCHERS_MAX 8u
#define DAEMON_CLIENTS_MAX (DAEMON_PROGRAMS_MAX + DAEMON_WATCHERS_MAX)
#define DAEMON_HINT_BITS 15u   /* see replica_slots_hint() */
#define DAEMON_OPENS_MAX 1024u /* rings that one client may have open */
#define DAEMON_SWAPS_MAX 64u
#define DAEMON_LINES_BYTES \
	8192u /* the acks page and the orders page of a log */
/* Writes in flight to one member of a ring. */
#define DAEMON_FLIGHTS PETAL_WINDOW_MOST

/*
 * The incarnation and the disk of a new member that has no record of the ring
 * yet.
 */
#define DAEMON_NO_INCARNATION "none"
/* The incarnation of a member that came back or gave up its memory: only its disk may speak. */
#define DAEMON_LOST_INCARNATION "lost"

struct replica;

struct daemon_flight {
	bool busy;
	unsigned flights; /* writes in flight to that node, when this one had begun */
	uint64_t begun_ns;
	uint64_t from_pos;
	uint64_t end_pos;
};

enum daemon_role {
	DAEMON_NOT_MEMBER,
	DAEMON_PRIMARY,
	DAEMON_BACKUP,
	DAEMON_HEIR, /* elected, and collects promises */
	/*
	 * The registry names this node as the primary, but the memory of that
	 * epoch is lost.
	 */
	DAEMON_LOST,
};

/* Between the primary and one backup: see doze.h. */
enum daemon_doze {
	DAEMON_DOZE_NONE,
	DAEMON_DOZE_ASKED,  /* REST is not answered yet */
	DAEMON_DOZE_AGREED, /* WAKE comes before the next write of each side */
	DAEMON_DOZE_STIRRED, /* the backup has sent its WAKE, and the primary not yet */
};

/* Another member of the ring: its memory, and our writes to it. */
struct daemon_member {
	bool has_part; /* the last reported write has ended inside a record */
	struct petal_wire_key data;  /* a primary writes records there */
	struct petal_wire_key lines; /* and orders; a backup writes its acks */
	bool keyed;
	enum daemon_way
		way;  /* between the primary and this backup, or the reverse */
	void *target; /* what that way keeps for the primary */
	uint64_t announced_pos; /* a passive backup was told of the records before it */
	bool may_count_writes; /* this primary was offered the way of completion.h */
	uint64_t leave_ns; /* it has until then to leave an epoch that has ended; or 0 */
	enum daemon_doze doze;
	/* The end of its log, in the offer that our START has answered. */
	struct petal_record_cursor offered;
	bool closed; /* it has sent CLOSED: it does not write here any more */
	struct petal_log_line shown; /* to this member's readers: see tails.h */
	bool knows_of_readers; /* this primary was told that we have some */
	bool order_due;        /* our orders line has to be written again */
	/* Records were pushed after the last write whose end is reported. */
	bool pushed;
	uint64_t pushed_pos; /* where these begin */
	uint64_t ended_pos;  /* highest end of a write that has ended */
	struct daemon_flight flights[DAEMON_FLIGHTS];
};

/* How long a backup has made no progress, as its primary sees it. */
struct daemon_out {
	/* Since when it has made no progress; 0: it has all records. */
	uint64_t since_ns;
	uint64_t memory_pos;
};

/* How the primary of a ring sees a member. */
enum daemon_view {
	DAEMON_VIEW_UNKNOWN, /* it has not said */
	DAEMON_VIEW_AWAY,
	DAEMON_VIEW_CATCHING_UP,
	DAEMON_VIEW_IN, /* has everything, and counts */
	DAEMON_VIEWS
};

/* How it sees the disk of a member. */
enum daemon_view_disk {
	DAEMON_VIEW_DISK_UNKNOWN, /* the member is away, or the primary has not said */
	DAEMON_VIEW_DISK_CATCHING_UP,
	DAEMON_VIEW_DISK_IN, /* has the log, and the registry names it */
	DAEMON_VIEW_DISK_FAILED,
};

/* How it sees all members, as nodes tell each other. */
struct daemon_views {
	uint64_t ring;
	uint32_t epoch;
	uint8_t of[PETAL_LOG_MEMBERS]; /* enum daemon_view */
	uint8_t disks; /* enum daemon_view_disk, two bits for each */
};

#define DAEMON_PART_BYTES 3840u

/*
 * FETCH: the heir asks for a damaged record, from byte @offset on. This is the
 * format on the wire.
 */
struct daemon_fetch {
	uint64_t ring;
	uint32_t epoch;
	uint32_t offset;
	struct petal_mend_want want;
};

/* PART: the answer to FETCH, as it travels on the wire. */
struct daemon_part {
	struct daemon_fetch of;
	uint64_t pos;    /* position of the record */
	uint32_t length; /* 0: this member does not have the record */
	uint32_t reserved;
	uint8_t bytes[DAEMON_PART_BYTES];
};

static_assert(DAEMON_SLOTS_MAX < PETAL_KEEP_MAX,
	      "the keeper has room for each log, and for the journal's trail");
static_assert(sizeof(struct daemon_part) + 8 <= PETAL_WIRE_MESSAGE_MAX,
	      "a part is one message");

/* The records of a run that were read from the journal. */
struct daemon_restored {
	uint64_t key; /* PETAL_RUNS_KEY(); 0: free */
	uint64_t data_bytes;
	/* The oldest record that newer ones have not overwritten. */
	uint64_t first_pos;
	uint64_t to_pos;
	uint64_t trim_pos;
	uint64_t whole_pos; /* from its newest batch */
	uint32_t epoch;
	bool whole;
	uint8_t *data; /* NULL: there was no memory for the records */
	/* The end of a run without records (storage/log_ends.h); lsn 0: it has records. */
	struct petal_record_cursor rest;
};

/* The last search for a record in the journal: see epoch/repair.c. */
struct daemon_found {
	struct petal_mend_want want;
	int status; /* 0; -ENOENT: it is not there; or why the journal cannot tell */
	uint8_t *record;
	uint64_t pos;
	uint64_t retry_ns; /* after a failure */
};

struct daemon_mend {
	bool active;
	bool lacks[PETAL_LOG_MEMBERS]; /* members that do not have the record */
	unsigned asked;
	unsigned said_there; /* members that were up at the last log line */
	struct petal_mend_want want;
	uint64_t pos;
	uint32_t offset; /* bytes of the record that have arrived */
	uint64_t ask_ns;
	uint64_t said_lsn;
};

/* A change of the ring that its primary was asked for: see admin/reconfigure.c. */
struct daemon_reshape {
	uint64_t data_bytes; /* the size that was proposed last */
	uint32_t lacks;      /* a member without the memory for it; 0: none */
	int lacks_why; /* its answer to ROOM; -EDQUOT: it has used up its ring_memory */
	uint32_t heir;       /* the member that is to be the primary; 0: none */
	uint64_t asked_ns;   /* the last request for a smaller size */
	uint64_t pause_ns;   /* the primary accepts records again then */
	uint64_t rest_ns;    /* the next pause does not begin before */
	uint64_t closed_ns;  /* the backups were sent CLOSED then; 0: not yet */
	uint64_t propose_ns; /* the heir is proposed again then */
	/* The probe before a handover. */
	uint64_t probe_ns;     /* it has begun then */
	uint64_t probe_end_ns; /* a later request begins another one */
	uint64_t probe_pos;    /* a disk that works gets so far */
	uint64_t cookie;       /* of its swap; 0: none is under way */
	bool has_leader;       /* the registry has decided that swap */
};

/* The notes by which a primary chooses the size of its ring: see sizing.c. */
struct daemon_sizing {
	uint64_t second_ns, second_pos; /* start of the present second */
	uint64_t quiet_ns,
		quiet_pos;  /* start of the time that decides on a shrink */
	uint64_t shrink_ns; /* a shrink is given up then; 0: none is prepared */
	uint64_t wanted_ns; /* since when the ring waits to grow; 0: it does not */
	uint64_t grown_ns; /* when it last proposed a larger size; 0: never */
	uint64_t idle_ns,
		idle_pos; /* start of the time without records of programs */
	uint64_t retry_ns;
	uint64_t open_ns; /* until then, a program waits for the full size */
	bool is_frugal;   /* a member has refused a size with room to spare */
	bool is_denied;   /* the ring cannot grow, even beyond the budget */
	bool said_refusal;
	bool has_judged; /* it has tried a shrink or a growth in this epoch */
};

/* The notes by which a primary gives a ring back: see failback.h. */
struct daemon_failback_ring {
	bool is_due, has_looked;
	uint64_t begun_ns; /* start of the present try; 0: none */
	uint64_t retry_ns;
	uint32_t leases
		[PETAL_LOG_QUEUES_MAX]; /* the oldest ones, at the last look */
};

/* The notes by which a primary deals with a slow member: see pacing.h. */
struct daemon_pacing_ring {
	uint64_t idle_pos;     /* no sample is needed while the log ends here */
	uint64_t needs_all_ns; /* until then, no member is detached */
	uint64_t again_ns;     /* the next try to replace it, or to hand over */
	struct daemon_lag lag;
};

/* The notes by which a primary splits a shard: see split.h. */
struct daemon_split_ring {
	uint64_t since_version; /* of the first value that this slot has had */
	uint64_t wanted_ns; /* when the slot began, or a request last needed this child */
	uint64_t short_ns; /* until when the parent may shorten its log; 0: it has not begun */
	uint64_t cut_pos; /* end of the parent's log with which this child began */
	uint32_t cut_epoch; /* of the parent, at that time; 0: there was no cut */
	uint32_t lacks;     /* a member without room for the split; 0: none */
	bool awaits_memory; /* for the next epochs of this empty child and its parent */
};

/* The program that is one owner of a ring. */
struct daemon_owner {
	int pid; /* may be 0, in another PID namespace */
	int signal_fd;
	bool is_open;
	bool is_front;     /* it keeps nobody from deleting the ring */
	bool is_fixed;     /* it would notice a resize */
	bool knows_shards; /* it can go on after a split */
};

/* A ring in one epoch. */
struct daemon_ring {
	bool used;
	bool seen; /* the registry had it at the last look */
	struct replica *daemon;
	struct petal_ring_config config;
	enum daemon_role role;
	unsigned self; /* index of this node among the members */
	uint32_t generation;
	unsigned unreported; /* our writes whose end is not reported yet */
	bool closing;
	bool superseded; /* a later epoch of the ring has its own slot */
	bool stands_in; /* that slot could not be opened: see stay() in epochs.c */
	bool journaling;  /* the journal reads from this slot's memory */
	bool accept_loss; /* an operator accepts a loss: one log is enough */
	/*
	 * The slot of an earlier epoch, whose log speaks for this member until
	 * the log of this slot is whole.
	 */
	struct daemon_ring *older;
	bool retains;       /* this node is a former member: see retain.h */
	bool forgoes_packs; /* of former members, on an operator's word */
	/* Its memory, as the keeper knows it; id 0: the keeper has it not. */
	struct petal_keep_item kept;
	/* Its primary has said that it lost the memory of this epoch. */
	uint32_t lost_epoch;
	/* The journal's log of this ring could not be read for want of room. */
	bool unread;
	bool lacks_stock;  /* a log line says that its next memory is lacking */
	bool is_shut;      /* no other node may write to its memory any more */
	bool said_closed;  /* the other members were sent CLOSED */
	uint64_t close_ns; /* a closing slot waits for others until then */
	struct petal_log log;
	struct petal_wire_region *data_region;
	struct petal_wire_region *lines_region;
	struct daemon_member members[PETAL_LOG_MEMBERS];
	union {
		struct petal_primary primary;
		struct petal_backup backup;
	};
	int bell_fd;
	bool bell_armed;
	/*
	 * The primary looks for records again at this time, without being
	 * woken; or PETAL_CLOCK_NEVER.
	 */
	uint64_t nap_ns;
	/* A batch for the journal begins here, and waits for more records. */
	uint64_t linger_pos;
	uint64_t linger_ns; /* it waits until then; 0: no batch waits */
	uint64_t batch_ns;  /* when the journal got the last one */
	uint64_t announce_ns; /* passive backups are told of new records then; 0: there are none */
	/* See fabric/protocol/replication/pace.h. */
	uint64_t awaited_ns; /* it counts as waiting for the disk until then */
	uint64_t piece_ns;   /* when its batch began, if that is a full piece */
	bool yields;
	uint64_t offer_ns; /* a backup sends its next OFFER then */
	uint64_t start_ns; /* when a backup got its last START */
	/* The producer that stalls the ring lacks a CPU: it has until then. */
	uint64_t spared_ns;
	uint64_t sessions; /* number given out in this epoch */
	struct petal_failover failover;
	uint64_t tell_ns;   /* SUSPECT, FENCE or CALL are sent again then */
	uint64_t remind_ns; /* a backup calls its heir then; 0: never */
	/* An heir that had no memory for the new log tries again then. */
	uint64_t inherit_ns;
	unsigned inherit_failures;
	unsigned offers; /* a bit for each backup that has offered its memory to this heir */
	uint64_t abstain_ns; /* until then, this log answers no other heir: see resign() */
	/* Records that may be lost with the heir's log: petal_failover_lost(). */
	uint64_t lost;
	bool has_all;   /* its epoch began with every acknowledged record */
	bool told_open; /* the members know that the epoch is open */
	bool swapping;  /* our change of its epoch or state is under way */
	/* The member that leaves, and the node that follows it; 0: none. */
	uint32_t replace_from, replace_to;
	/* The last queue whose deletion we have proposed, and the last record before that. */
	struct {
		char name[PETAL_QUEUE_NAME_BYTES];
		uint64_t lsn;
		unsigned index;
		bool is_decided;
	} deletion;
	uint64_t replace_ns;     /* when that was asked for */
	uint64_t replace_pos;    /* end of the record that tests the disks */
	uint64_t replace_cookie; /* of the open question for disk space; 0: none */
	struct daemon_reshape reshape;
	struct daemon_sizing sizing;
	struct daemon_failback_ring failback;
	struct daemon_pacing_ring pacing;
	struct daemon_split_ring split;
	uint64_t cleared_pos; /* a sparse backup has freed its pages before this position */
	uint64_t pages_end_pos; /* see replica_pages_limit() */
	struct daemon_out out[PETAL_LOG_MEMBERS];
	uint64_t out_again_ns; /* the next search for a spare node */
	bool said_no_spare;
	/* A log line says that the ring is closed until a member follows. */
	bool said_lost;
	uint64_t lost_ns; /* since when it is closed */
	bool damaged;     /* a record is damaged: the next epoch repairs it */
	/* A damaged record exists in no other log, so this log has no vote. */
	bool unmendable;
	uint64_t mute_ns; /* since when the ring is closed and no log speaks here; or 0 */
	/* Other members have sent records that replaced damaged ones. */
	bool mended;
	struct daemon_mend mend;
	struct daemon_found found;
	/* The journal's log, as far as it is read: see recover.c. */
	struct daemon_restored reread;
	/* End of the recovered log with which this primary began its epoch. */
	struct petal_record_cursor sealed;
	struct petal_age ages[PETAL_LOG_QUEUES_MAX];
	uint64_t ages_ns; /* the next look at them */
	/* For each kind: its ended leases at the last look, and when it last had a worker. */
	struct {
		uint64_t ends, ns;
	} served[PETAL_LOG_QUEUES_MAX];
	uint64_t grow_ns; /* the next try to double a jammed ring */
	bool said_jam;
	struct {
		uint64_t since_ns; /* since when so many other shards exist; 0: not watched */
		unsigned count;
	} partial; /* of a first shard that is not whole: see shards.h */
	/*
	 * An eventfd for processes of this host that use the ring at a primary
	 * on another host. It becomes readable when another node is the
	 * primary; -1: there is no such process.
	 */
	int moved_fd;
	struct {
		unsigned count; /* of readers on this host */
		int signal_fd;  /* valid while there are some */
		bool is_shown; /* by this primary, to the readers of any member */
		uint64_t check; /* of the line that this backup has last seen */
	} tails;                /* see tails.h */
	uint8_t views[PETAL_LOG_MEMBERS]; /* enum daemon_view; see views.h */
	uint8_t views_disks;              /* as in struct daemon_views */
	uint64_t views_ns;                /* the question that these answer */
	uint64_t doze_ns;                 /* the primary sends no REST before */
	struct petal_primary_moves
		moves; /* after the last step, of a backup too */
	uint64_t round; /* the whole round whose news it has seen: see upkeep.h */
	uint64_t progress_ns; /* when a record or its acknowledgement last arrived */
	bool waits; /* petal_primary_waits(), after its last step or lane */
	bool has_writes_ended; /* since then */
	bool has_more;         /* it needs one more step: see awake.h */
	bool was_idle; /* its last step moved nothing, and followed no event but new positions */
	uint64_t local_ns; /* when a program of this host has last opened it; 0: never */
	unsigned open_count;  /* of owners */
	unsigned fixed_count; /* of these: see is_fixed */
	struct daemon_owner owners[PETAL_LOG_OWNERS];
};

/* Whether the primary does without member @i, because it is slow. */
static inline bool replica_ring_has_detached(const struct daemon_ring *ring,
					     unsigned i)
{
	return ring->pacing.lag.state == DAEMON_LAG_DETACHED &&
	       ring->pacing.lag.member == i;
}

/* A word that another member writes, and its value when the slot fell asleep. */
struct daemon_word {
	const struct petal_u64 *at;
	uint64_t seen;
};

/* All that the loop reads of a slot that is not awake, so that it touches little memory. */
struct daemon_sleeper {
	uint64_t until_ns; /* its next step; 0: the slot is awake or free */
	struct daemon_word
		words[3]; /* the first two or none; the last if it has readers */
	const struct petal_u64
		*commit; /* of the next record, if programs can publish one */
	struct petal_u64
		*tenure;    /* of a primary that programs have open, or NULL */
	uint64_t tenure_ns; /* as it was told last */
	uint8_t others[PETAL_LOG_MEMBERS - 1]; /* the backups' nodes */
	bool follows[PETAL_LOG_MEMBERS - 1];
	bool may_go_alone;
	bool has_tenure; /* it had not ended at the last step */
	bool is_refused; /* the journal had too many batches in flight for its own */
	bool awaits_disk; /* a producer waits for this node's disk */
	uint16_t timer;   /* index in the heap of timers; 0: none */
};

/* See awake.h. */
struct daemon_awake {
	uint64_t skipped[DAEMON_SLOTS_MAX /
			 64]; /* a bit for each slot that sleeps, or was closed */
	unsigned count; /* of the slots that were awake when this round began */
	uint64_t watched[DAEMON_SLOTS_MAX /
			 64];  /* a bit for each sleeper with words */
	unsigned refused;      /* sleepers whose batch was refused */
	unsigned refused_slot; /* the last of them that was woken */
	unsigned disk_waits;   /* sleepers that await the disk */
	unsigned polled_slot; /* the last one that replica_awake_published() has seen */
	uint64_t tell_ns; /* the first end of a sleeper's tenure; 0: a heartbeat has come */
	unsigned timer_count;
	uint16_t timers[DAEMON_SLOTS_MAX + 1];
	struct daemon_sleeper sleepers[DAEMON_SLOTS_MAX];
};

/* A backup offers its memory to its primary, and says how far its log goes. */
struct daemon_offer {
	uint64_t ring;
	uint32_t epoch;
	bool exact; /* its table of sessions fits the end of its log */
	bool whole; /* that log speaks for it */
	struct daemon_member keys;
	struct daemon_way_offer way;
	struct petal_record_cursor end;
};

/* The primary's answer to an offer: where the backup's log goes on. */
struct daemon_start {
	uint64_t ring;
	uint32_t epoch;
	bool exact; /* the backup keeps its own table of sessions */
	enum daemon_way way;
	struct petal_wire_key lines;
	/* The end of the log in the offer that is answered. */
	struct petal_record_cursor offered;
	struct petal_record_cursor start;
	uint64_t whole_pos;
	struct petal_sessions sessions;
};

/* A whole log in memory that has outlived the last petald. */
struct daemon_kept {
	struct petal_keep_item item; /* id 0: free, or in use by a slot */
	struct petal_log log;
	struct petal_backup backup;
};

/* See device.h. */
struct daemon_device {
	struct petal_device *map; /* NULL: the node has no device */
	uint64_t step_ns;
	bool is_wiping;
	bool said_full;
};

/* The log of one ring in this node's journal. */
struct daemon_disk {
	uint64_t ring; /* 0: free */
	struct petal_runs runs;
	struct petal_record_cursor
		last;        /* the run's end, even if it cannot go on there */
	uint64_t data_bytes; /* the ring's size in the batches of this run */
	uint64_t open_bytes; /* its size in the slot that was opened last */
	uint32_t bad_run;    /* a run that could not be read again; 0: none */
	/* The trim position that the journal knows for this run. */
	uint64_t trimmed_pos;
};

#define DAEMON_CLAIMS_MAX 128u

/* Disk space for a ring that is about to come or to grow: see space.h. */
struct daemon_claim {
	uint64_t ring;
	uint64_t data_bytes;
	uint64_t cookie; /* of the question */
	uint64_t asked_ns;
	uint32_t node; /* that waits for the answer; 0: it has got it */
	int answer;    /* if the disk has room */
};

struct daemon_open {
	struct daemon_ring *ring;
	uint32_t generation; /* of the slot, when the ring was opened */
	uint32_t owner;
	uint64_t id; /* of the ring */
	uint64_t session;
	int signal_fd;
	/* Its leases at the end of its epoch, on the heap: see opens.h. */
	struct daemon_lease *leases;
	unsigned lease_count;
};

/* A request that another node serves: see proxy.h. */
struct daemon_proxy {
	uint32_t node; /* 0: there is no such request */
	uint64_t cookie;
	json_int_t request_id;
	uint64_t end_ns; /* the answer counts as lost then */
};

/* The count of the data that a held request would destroy: see guard.h. */
struct daemon_guard {
	enum {
		DAEMON_GUARD_IDLE,
		DAEMON_GUARD_COUNTING,
		DAEMON_GUARD_PAUSING, /* all shards were empty, and are counted again */
		DAEMON_GUARD_COUNTED
	} state;
	char shard[PETAL_QUEUE_NAME_BYTES]; /* the next one to count */
	struct petal_contents sum;          /* of the shards before it */
	uint64_t cookie;                    /* of the open question; 0: none */
	uint64_t asked_ns, ask_ns; /* the last question, and the next one */
};

struct daemon_client {
	bool used;
	bool gone; /* its socket has ended, but its process may live */
	int pid;
	uint32_t generation;
	json_int_t request_id; /* the answer repeats it; 0: none */
	uint64_t map;          /* of the shards, for the next answer; 0: none */
	json_t *held;          /* a request that waits: see requests.h */
	uint64_t held_ns;      /* since when it waits */
	struct daemon_proxy proxy;
	struct daemon_guard guard;
	struct daemon_ring *tailed; /* whose log it reads (tails.h); NULL: none */
	struct daemon_open *opens; /* on the heap */
	unsigned open_count;
};

enum daemon_swap_kind {
	DAEMON_SWAP_CREATE,
	DAEMON_SWAP_DELETE,
	DAEMON_SWAP_ADMIT,
	DAEMON_SWAP_EPOCH,     /* a ring's next epoch or state: see propose.c */
	DAEMON_SWAP_FORWARDED, /* another node has asked for it */
	DAEMON_SWAP_BARRIER,   /* changes nothing: see check.c */
	DAEMON_SWAP_PROBE, /* a barrier that does not wait for our registry */
	DAEMON_SWAP_NODES, /* the list of nodes: see enrol.c */
	DAEMON_SWAP_VALUE, /* see keys.c and store.c in fabric/daemon/ */
};

/* The conditions for the members of a new ring: see place.h. */
struct daemon_placing {
	bool is_remote; /* a front has passed the request on, so this host has no advantage */
	uint8_t shards;    /* of the new ring; 0: it has none */
	uint64_t first_id; /* of its first shard, once that exists */
	uint8_t refusers[PETAL_MEMBER_NODE_MAX / 8 +
			 1]; /* a bit for each node without room */
};

/* A compare-and-swap of the registry, and the caller that waits for it. */
struct daemon_swap {
	bool used;
	bool submitted;
	/* The leader has applied it, and our own registry lacks it yet. */
	bool applied;
	uint64_t revision; /* of the leader's registry, after this swap */
	uint64_t version;  /* of the key, after this swap */
	enum daemon_swap_kind kind;
	/*
	 * Called with a copy of the swap when it is over. @status is 0, or why
	 * nothing was changed.
	 */
	void (*done)(struct replica *d, const struct daemon_swap *swap,
		     int status);
	unsigned tries;   /* nodes that were taken for the leader: see cas.c */
	uint32_t at_peer; /* node that has to apply it; 0: this node */
	uint64_t cookie;
	uint64_t retry_ns;
	uint64_t give_up_ns;
	uint64_t expected;
	uint32_t length;
	char key[PETAL_REGISTRY_KEY_MAX + 1];
	char value[PETAL_REGISTRY_VALUE_MAX];
	/* The caller that waits: a client, a ring or another node. */
	struct daemon_client *client;
	uint32_t client_generation;
	json_int_t client_request_id;
	uint64_t ring_id; /* ring to delete; 0: any ring of that name */
	uint32_t ring_epoch, ring_primary; /* of that ring */
	bool is_for_plain;                 /* that ring had no shards */
	/* Members that have not answered yet whether they have the memory. */
	unsigned asked;
	uint32_t lacks; /* node without the memory; 0: none */
	int lacks_why; /* its answer to ROOM; -EDQUOT: it has used up its ring_memory */
	bool has_budget; /* the members' ring_memory limits this change */
	struct daemon_placing placing; /* of a new ring */
	uint32_t tight; /* node without the memory for a failover; 0: none */
	struct daemon_ring *ring;
	uint32_t ring_generation;
	unsigned member;
	uint32_t from_peer;
	uint64_t from_cookie;
	bool is_over; /* only its answer has yet to be sent */
	int status;   /* of that answer */
};

/* The result of comparing lineages with a peer: see rejoin.h. */
struct daemon_kin {
	uint64_t revision; /* of its registry */
	bool is_restored;
	bool has_diverged;
	bool gave_us_up; /* it has a recovery that this node has gone past */
	bool is_ahead; /* it has no vote, and a later registry than all voters */
	bool is_stale;  /* a node has started since it was last connected */
	bool is_barred; /* as our registry was told */
};

/* See failback.h. */
struct daemon_health {
	uint64_t since_ns; /* since when the node is up, and its disk works; 0: it is not */
	unsigned relapses; /* failures in a row, each soon after a ring could return */
};

/* A node's answer to the request "load": see survey.h. */
struct daemon_capacity {
	uint64_t told_ns; /* 0: never */
	uint64_t memory_bytes, ring_bytes_max, disk_room_bytes;
};

/* Whether this node can run beside a peer's release. */
enum daemon_age {
	DAEMON_AGE_FITS,
	DAEMON_AGE_TOO_OLD,
	DAEMON_AGE_TOO_NEW,
};

/* The next action of a node's owner: see polling.h. */
enum replica_polling {
	REPLICA_POLLING_SLEEP, /* wait for an event, up to replica_sleep_ns() */
	REPLICA_POLLING_ROUND, /* take the events that are there, and call replica_step() */
	REPLICA_POLLING_LOOK, /* yield, read the clock, and call replica_polling_look() */
	/* The same, but begin a round if the journal has events, for which somebody waits. */
	REPLICA_POLLING_LOOK_AT_DISK,
	REPLICA_POLLING_SPIN, /* the same as a look, without any system call */
};

struct daemon_polling {
	struct petal_poll poll;
	uint64_t progress; /* that of the node, at the last look */
	uint64_t round_ns; /* when the next round is due */
	uint64_t listen_ns; /* until then, a backup expects records by the wire */
	enum replica_polling next; /* what the last look has asked for */
	uint32_t cpu; /* of the loop, from 1 on; the owner sets it */
};

/* Bounds for another time of day minus this host's monotonic clock. */
struct daemon_reading {
	int64_t least_ns, most_ns;
};

/* The part of a node that is slow, as nodes tell each other. */
enum daemon_slow_cause {
	DAEMON_SLOW_NOT,
	DAEMON_SLOW_DISK,
	DAEMON_SLOW_LINK_OR_CPU,
	DAEMON_SLOW_LINK,
	DAEMON_SLOW_CPU,
	DAEMON_SLOW_STARVED, /* it waits for a CPU, which may be true of all nodes */
};

/* The reports about a node, and the times at which they expire: see slow.h. */
struct daemon_slow {
	enum daemon_slow_cause cause;
	uint64_t named_ns, shunned_ns, starved_ns;
	uint64_t repeat_ns; /* our next report, at the earliest */
	uint64_t test_ns; /* its next speed test, and the expiry of @has_passed */
	bool has_passed;
};

struct daemon_peer {
	bool polls; /* its last HELLO has announced poll_us = always */
	bool up;
	struct daemon_health health;
	struct daemon_slow slow;
	struct daemon_capacity capacity;
	uint64_t away_ns; /* end of an announced absence: see balance.h */
	bool is_short, told_short; /* of pages, it and this node: see pages.h */
	struct daemon_kin lineage;
	uint64_t changed_ns; /* when "up" has changed; 0: never */
	uint64_t voted_ns;   /* when it has got its vote; 0: before the start */
	uint64_t host;       /* as in struct daemon_hello */
	/* Its identity was checked at least once since petald started. */
	bool known;
	bool refuses;        /* it says that this node's identity is wrong */
	char refuser[33];    /* incarnation that refused this node */
	uint64_t refusal_ns; /* the next log line about that, at the earliest */
	uint32_t journal_kib; /* see replica_slots_journal_kib(); 0: unknown */
	bool knows_ways;      /* it reads the way in an OFFER */
	bool has_relay;       /* it has the key relay_port */
	uint16_t relay_port;  /* 0 until its message TUNNEL */
	uint64_t asked_ns;    /* the last question for these members */
	uint64_t told_ns;     /* the last question that it has answered */
	/* Its identity is wrong, so its next message ends the connection. */
	bool shunned;
	bool said_up;
	bool said_double;
	bool said_host;
	bool said_clock;
	bool has_reading;              /* on this connection: see clocks.h */
	struct daemon_reading reading; /* of its host's clock */
	uint64_t no_room_ns; /* until then, its disk counts as too full for a further ring */
	uint64_t pack_room_bytes,
		pack_room_ns; /* by its last answer to ROOM, and when that came */
	uint64_t busy_ns; /* the last round in which the wire had no room for a message to it */
	int call_err;            /* error of the last connection, or attempt */
	uint64_t clock_refusals; /* its calls refused for its clock */
	char inc[33];            /* incarnation; "" until its HELLO */
	char disk[33];
	struct petal_tenure tenure;
	char release[DAEMON_RELEASE_BYTES]; /* as it has last said; "": never */
	struct daemon_transport transport;  /* zeros until it has told us */
	enum daemon_age age;
	uint16_t agreed; /* the version of the messages, by its last ABOUT; 0: none */
	uint16_t version; /* the same, once this connection is accepted; else 0 */
	uint64_t needs_ns; /* until then, it lacks ring_memory: see sizing.h */
	struct petal_window window;
	struct petal_quota quota;      /* of its journal */
	struct petal_quota told_quota; /* ours, as it was last sent */
};

/* The identity that a peer claims. */
struct daemon_hello {
	char inc[PETAL_RING_CONFIG_INC_BYTES];
	char disk[PETAL_RING_CONFIG_INC_BYTES];
	uint64_t host; /* a hash of its boot; 0: unknown */
	char address[PETAL_MEMBER_ADDRESS_BYTES]; /* where it listens */
	bool tells_about;
	uint32_t journal_kib;
};

/* How far the last petald had a ring's log in memory. */
struct daemon_had {
	uint64_t ring;
	uint32_t epoch; /* of the last record */
	uint64_t lsn;
};

/*
 * The text of the note for the next start, with 80 bytes for each ring: see
 * storage/shutdown_marker.c.
 */
struct daemon_note {
	size_t length;
	char bytes[2 * DAEMON_RINGS_MAX * 80 + 256];
};

/* The last writes before the end: see stop.h. */
struct daemon_flush {
	uint64_t begun_ns;    /* 0: not yet */
	uint64_t busy_ns;     /* when the journal last had a write */
	uint64_t ended_bytes; /* journal.progress at the last look */
};

/*
 * A candidate that asked this node for a promise. It is answered when the
 * promise is durable (I1).
 */
struct daemon_answer {
	uint64_t ring; /* 0: free */
	uint32_t epoch;
	uint32_t peer; /* the candidate; may be this node */
};

/* See rejoin.h. */
struct daemon_rejoin {
	struct registry_history logged; /* from the open of the registry */
	bool keeps_log;                 /* see replica_rejoin_keep_log() */
	struct daemon_lineages known;
	struct daemon_lineages image; /* the writer's, while it runs */
	struct daemon_lineage shown;  /* our own, as the disk has it */
	bool is_writing;
	bool is_dirty;
	bool is_living;           /* this process has begun a life */
	bool has_target;          /* a restored node has heard enough others */
	bool is_covered;          /* most voters were not restored */
	uint64_t target;          /* the latest revision that they had */
	uint64_t journaled_bytes; /* at the last stamp */
	uint64_t stamp_ns;        /* time of that stamp */
	uint64_t write_ns;        /* the next write does not begin before */
	uint64_t call_ns;         /* the next call of restored peers */
	uint64_t unsure_ns; /* until then, it may not know yet that it was given up */
	uint64_t look_ns;
	uint64_t close_ns; /* the end waits for a write until then; 0: no end yet */
};

/* The kinds of refusals. At most one log line a minute is written for each. */
enum daemon_refusal {
	DAEMON_REFUSAL_TOKEN,
	DAEMON_REFUSAL_RESOURCES,
	DAEMON_REFUSAL_SILENT,
	DAEMON_REFUSAL_FAR,
	DAEMON_REFUSAL_FULL,
	DAEMON_REFUSAL_PROCESS,
	DAEMON_REFUSAL_MESSAGE,
	DAEMON_REFUSALS
};

struct daemon_refusals {
	uint64_t quiet_ns[DAEMON_REFUSALS]; /* no log line before */
	uint64_t unsaid[DAEMON_REFUSALS];   /* refusals since the last line */
};

struct daemon_counts {
	uint64_t loops;
	uint64_t looks; /* times that the loop began to look for records */
	uint64_t finds; /* times that it found some that way: fabric/log/poll.h */
	uint64_t failovers; /* epochs that this node began as a new primary */
	/* Epochs begun to go on without the claim of a stopped producer. */
	uint64_t stalls;
	uint64_t degraded; /* epochs begun here without one member */
	uint64_t replaced; /* epochs begun here with another member */
	uint64_t mended;   /* damaged records repaired from another member */
	/* Records of this node without which a ring has gone on. */
	uint64_t given_up;
	uint64_t no_spare; /* times that no node could replace a member */
	uint64_t shut_out; /* connections ended to stop another node's writes */
	uint64_t damaged_packs; /* that the scrubber has found */
	uint64_t bad_messages;
	uint64_t bad_requests;
	uint64_t swaps_given_up;
};

/* The log of a backup, with which one epoch of one ring begins: see import.h. */
struct daemon_import {
	uint64_t ring; /* 0: none */
	uint32_t epoch;
	const struct petal_log *log;
	struct petal_record_cursor base, end;
	uint64_t age_ns; /* of the backup's point */
	bool keeps_expired; /* that time does not count for delays and expiry times */
};

/* See split.h. */
struct daemon_split {
	uint64_t look_ns; /* 0: this node has no work for a split */
	uint64_t news_ns; /* when a ring in a split last got a new value */
	bool is_swapping; /* a child is being created or deleted */
};

/* See clocks.h. */
struct daemon_clocks {
	int64_t offset_ns; /* the cluster's time minus the monotonic clock */
	uint64_t ask_ns;
	bool is_confirmed, said_wrong;
};

/* See packs.h and pack_wire.h. All lists are on the heap. */
struct daemon_packs {
	struct daemon_holding *holdings;
	struct daemon_task *running; /* the world has their jobs */
	struct daemon_task *waiting; /* for a node to fetch from */
	struct daemon_transfer *transfers;
	unsigned fills;
	uint64_t step_ns, wire_ns, scrub_ns;
	uint64_t full_ns; /* until then, the disk counts as full */
	uint64_t say_ns, say_read_ns;
};

/* See spill.h. */
struct daemon_spill {
	uint64_t version; /* of the registry's key; 0: there is none */
	bool is_on;
	bool is_new;    /* the cluster may be new: see replica_spill_step() */
	bool is_needed; /* a queue needs the key: see replica_spill_need_key() */
	bool is_writing;
	bool was_empty; /* the first check has found no ring */
};

/* See failback.h. */
struct daemon_failback {
	uint64_t wait_ns; /* failback_ms; 0: no ring returns */
	uint64_t look_ns;
	uint64_t again_ns; /* the next look at the ring that returns now */
	unsigned slot;     /* of that ring */
	bool is_busy;
};

/* The test that this node runs as an heir: see speedtest.h. */
struct daemon_speedtest {
	uint32_t asker; /* 0: no test runs */
	uint32_t partner;
	uint64_t begun_ns;
	uint64_t pieces, unsent; /* of each sample, and the rest of this one */
	unsigned samples, in_flight, window;
};

/* See pacing.h. */
struct daemon_pacing {
	uint64_t look_ns;
	uint64_t progress; /* that of the node, at the last look */
	uint64_t starved_ns; /* grows while the looks are late, and shrinks otherwise */
	uint64_t repeat_ns; /* the next report of that, at the earliest */
	uint64_t behind_ns; /* grows while both backups of a ring are behind */
	/* Since the last speed test: bytes copied to backups, and the time of delays. */
	struct daemon_lag_pace pace;
	struct daemon_speedtest test;
	bool was_behind; /* at the last look */
	bool is_busy;
};

/* The notes of the registry's leader on a ring: see survey.h. */
struct daemon_traffic {
	uint64_t ring;
	uint64_t lsn, told_ns; /* of the last report; 0: there is none */
	double peak;           /* records per second */
	uint64_t load;         /* the same, as plans use it */
	uint64_t disk_bytes;   /* that a new copy takes */
	uint64_t local_ns; /* the primary stays beside its programs until then */
	uint64_t retry_ns; /* the ring does not move before */
	unsigned failures; /* of its moves */
	uint8_t lanes_end; /* of its range, at the last report */
};

/* See survey.h. */
struct daemon_survey {
	uint64_t ask_ns;
	unsigned rounds; /* since this node leads the registry */
	unsigned count;
	struct daemon_traffic rings[DAEMON_RINGS_MAX];
};

/* The node @from gives its copy of a ring, its role as the primary, or both to the node @to. */
struct daemon_move {
	uint64_t ring; /* 0: there is no move */
	uint32_t from, to;
	bool is_copy, leads;
	bool heals; /* it takes a copy out of another copy's failure domain */
};

/* See balance.h. */
struct daemon_balance {
	uint64_t announced_ms; /* when this node's absence was announced, since 1970; 0: none */
	uint64_t version; /* of the registry's key; 0: there is none */
	bool is_off;
	bool is_writing;
	struct daemon_move move;
	uint64_t step_ns, plan_ns;
	uint64_t moved_ns; /* when this node has learned of the move */
	uint64_t give_up_ns; /* unless its next stage has begun; 0: that is not due yet */
	uint32_t begun_epoch; /* in which this node has begun a stage; 0: none */
};

/* See pages.h. */
struct daemon_pages {
	bool is_short;
	uint32_t generation; /* next_generation at the last look */
	uint64_t step_bytes; /* 0: the rings cannot exceed the budget */
	uint64_t look_ns, say_ns;
};

/* Rings whose deletion our own registry lacks: see membership.h. */
struct daemon_deleted {
	uint64_t revision; /* a registry of this revision has all these deletions */
	unsigned count;
	uint64_t ids[DAEMON_RINGS_MAX];
};

/* The last rings that this node has met, even if they are deleted: see membership.h. */
struct daemon_births {
	unsigned next;
	struct daemon_birth {
		uint32_t id, name_crc;
		uint64_t whole_ns; /* since when programs could use it; 0: unknown */
	} at[DAEMON_RINGS_MAX];
};

/* See upkeep.h. */
struct daemon_upkeep {
	uint64_t next_ns; /* the first deadline that wakes the loop */
	uint64_t due_ns;  /* rounds are whole from then on */
	uint64_t rounds;  /* whole ones */
	bool has_more;    /* a task wants the next round at once */
};

/* A node. */
struct replica {
	struct replica_world world;
	struct petal_config config;
	uint16_t relay_port; /* 0: this node has no relay */
	char group_name[PETAL_CONFIG_GROUP_BYTES]; /* may use the socket */
	struct petal_member members;
	struct petal_wire *wire;
	struct petal_journal *journal;
	struct daemon_hang hang;
	struct petal_registry *registry;
	/* When to log for which nodes the registry waits; 0: that is done. */
	uint64_t join_say_ns;
	char inc[33];
	char disk[33]; /* uuid of the journal */
	bool disk_in_memory;
	struct daemon_doubts doubts;
	bool are_doubts_dirty; /* the file lacks a change of them */
	uint64_t doubts_ns;    /* the next look at them */
	/* A number of the directory that a copy of its files does not keep; 0: unknown. */
	uint64_t birth;
	bool is_overwritten; /* the file of lineages has the bytes of another one */
	uint64_t host;       /* a hash of our boot; 0: unknown */
	uint64_t now_ns;
	struct daemon_clocks clocks;
	struct daemon_device device;
	bool looks; /* nobody needs to wake the loop, because it looks */
	struct daemon_polling polling;
	uint64_t started_ns;
	uint64_t clock_refusals; /* the wire's counter at the last look */
	struct daemon_refusals refusals;
	/* The version of the list of nodes in the registry; 0: there is none. */
	uint64_t nodes_version;
	uint32_t nodes_generation; /* of that list, or 0 */
	uint32_t nodes_last;       /* the number that it has given out last */
	/* How petald.conf differs from that list for this node; "": it does not. */
	char stale_address[320];
	uint64_t vote_ns; /* when this node may ask for a vote again */
	bool votes_soon;  /* it has asked, and waits for the registry */
	uint64_t voter_out_ns; /* absence after which a voter is replaced; 0: never */
	bool keeps_domains_apart; /* allow_same_domain = no */
	uint64_t next_cookie;
	uint32_t next_generation;
	/* Nodes that had not called this one were called, once: see peers.c. */
	bool introduced;
	uint64_t busy_end_ns; /* some time after a node has come or gone */
	/* The log lines about missing nodes were written. */
	bool said_missing;
	bool stopping;
	struct daemon_flush flush;
	bool stop_failed; /* the disk lacks records: see stop.h */
	uint64_t stop_ns; /* petald waits no longer for backups: see intake.h */
	/* The cluster refuses this node, and a log line says so. */
	bool refused;
	/* A restart would fail in the same way, and a log line says why. */
	bool misconfigured;
	bool wire_ready; /* the wire may have events */
	bool journal_ready;
	bool has_news; /* other than of records, so the next round is whole: see upkeep.h */
	struct daemon_upkeep upkeep;
	/* Problems with ring configurations up to this version were logged. */
	uint64_t said_version;
	/* Time for another try to open rings; 0: all are open. */
	uint64_t reopen_ns;
	uint64_t shards_ns; /* the next replica_shards_step(); 0: it has no work */
	uint64_t asked_room_ns; /* see replica_place_knows_room() */
	uint64_t ask_views_ns; /* the next question how primaries see this node */
	struct daemon_restored restored[DAEMON_RESTORED_MAX];
	unsigned restored_end; /* no entry from here on is used */
	struct petal_keep keep;
	struct daemon_kept *kept; /* on the heap */
	unsigned kept_count;
	bool has_read_note; /* so this node has to leave one: see storage/shutdown_marker.c */
	struct daemon_note note;
	struct daemon_had had[DAEMON_RINGS_MAX];
	unsigned had_count;
	/* Rings whose memory has outlived the last petald. */
	unsigned kept_rings;
	/* This node has the incarnation and the memory of the last petald. */
	bool resumed;
	/* Its registry has all that the leader's had when petald started. */
	bool checked;
	unsigned held; /* requests that wait: see requests.c */
	bool proxies;  /* a request may wait for another node: see proxy.c */
	/* That check has to be repeated when this node may vote again. */
	bool checks_late;
	/*
	 * The registry's revision at that check. Later versions were written
	 * while this petald ran.
	 */
	uint64_t checked_revision;
	struct daemon_disk disks[DAEMON_RESTORED_MAX];
	unsigned disk_count;
	unsigned batches; /* in flight */
	uint16_t disk_hints[1u << DAEMON_HINT_BITS];
	struct daemon_claim claims[DAEMON_CLAIMS_MAX];
	unsigned claim_count;
	bool has_open_claims;    /* a node waits for an answer */
	uint64_t waiting_end_ns; /* no batch waits for room from then on */
	struct daemon_rests rests;
	/* Batches that the journal had refused as full at the last look. */
	uint64_t refused_full;
	uint64_t journal_look_ns; /* the next look whether it is full */
	struct petal_quota quota; /* of this journal: see quota.h */
	uint64_t quota_ns;        /* when it has changed */
	unsigned turn_slot;       /* the ring that may get long messages */
	uint64_t turn_ns;         /* since when */
	bool is_quota_due;        /* a peer may not know it yet */
	uint64_t refuses_ns; /* since when it refuses new messages; 0: it does not */
	bool said_refuses; /* a log line says so */
	uint64_t linger_ns; /* when the batches that wait for more records are due */
	uint64_t journal_full_ns; /* since when it is full; 0: it has room */
	bool journal_full;        /* a log line says that it is full */
	struct daemon_peer peers[PETAL_WIRE_PEER_MAX];
	struct daemon_staging
		*stagings[PETAL_WIRE_PEER_MAX]; /* see completion.h */
	struct daemon_ring rings[DAEMON_SLOTS_MAX];
	unsigned slots_end;  /* no slot from here on is used */
	unsigned first_slot; /* where the last step began */
	uint64_t progress; /* steps in which records had arrived, here or at a backup */
	uint16_t id_hints[1u << DAEMON_HINT_BITS];
	uint16_t name_hints[1u << DAEMON_HINT_BITS];
	struct daemon_awake awake;
	unsigned opened; /* logs that this round has opened: see replica_epochs_must_pause() */
	bool is_behind; /* the last look at the registry has left rings for the next round */
	bool is_sweep_due; /* see check.c */
	struct petal_promise promise;
	struct daemon_answer answers[DAEMON_ANSWERS_MAX];
	bool owes_answers; /* one of them is in use */
	struct daemon_client clients[DAEMON_CLIENTS_MAX];
	unsigned clients_end; /* no client from here on was ever used */
	struct daemon_rejoin rejoin;
	struct daemon_import import;
	struct daemon_split split;
	uint64_t budget_bytes; /* ring_memory */
	uint64_t quiet_ns;     /* a ring shrinks after this time */
	uint64_t vouch_ns; /* when leases of earlier epochs are renewed; 0: there are none */
	/* Leases of openings that have ended, and the next look at them: see opens.h. */
	struct daemon_left *left;
	uint64_t left_ns;
	struct daemon_packs packs;
	struct daemon_spill spill;
	struct daemon_failback failback;
	struct daemon_pacing pacing;
	struct daemon_survey survey;
	struct daemon_balance balance;
	struct daemon_pages pages;
	struct daemon_deleted deleted;
	struct daemon_births births;
	struct daemon_ahead ahead;
	struct daemon_swap swaps[DAEMON_SWAPS_MAX];
	unsigned swaps_end; /* no swap from here on is used */
	struct daemon_counts counts;
};

#endif

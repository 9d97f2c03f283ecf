/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_HEIRS_PRIVATE_H
#define PETAL_TESTS_SIM_HEIRS_PRIVATE_H

#include "tests/sim/heirs.h"

#include "tests/check.h"

#include "fabric/replica/disks.h"
#include "fabric/replica/keep.h"
#include "fabric/replica/restore.h"
#include "fabric/replica/slots.h"
#include "shm/clock.h"

/**
 * DOC: heirs, inside
 *
 *    heirs.c           the registry, epochs and slots: what petald does
 *    heirs_failover.c  who follows whom, as petald decides it
 *    heirs_wire.c      messages, one-sided writes, and what cuts or crashes them
 *    heirs_disk.c      journals, on disks that tear, fail and are replaced
 *    heirs_truth.c     what was acknowledged, and what may be lost of it
 *    heirs_history.c   who puts and takes, what goes wrong, and the end
 */

#define DATA_BYTES UINT64_C(65536)
#define HEIRS_SLOTS 64u
#define FLIGHTS 128u
#define LINKS 64u /* messages under way on one */
#define NUMBERS 20000u
#define LSNS 200000u
#define WINDOW 16u
#define LEASE_NS PETAL_MS(50)
#define NOTES 2048u
#define LOSSES 64u
#define LAPSES 32768u /* accepted, and not committed yet, or to return */
#define RECORDS (4 * NUMBERS)
#define QUEUES 2u /* the second has the messages of the first, too, if there */

struct config {
	uint64_t version;
	uint32_t epoch;
	unsigned primary;
	bool recovering;
	enum petal_ring_config_source source;
	uint32_t loss; /* the last epoch in which something may be gone */
	struct petal_record_cursor sealed;
	uint32_t incs[HEIRS_MEMBERS];
	uint32_t disks[HEIRS_MEMBERS];
};

/* A message that a queue has let go. */
struct lapse {
	uint32_t lsn;
	uint32_t queue; /* from 1 on */
};

/* A record that was accepted. */
struct note {
	uint64_t lsn, end_pos, number, acks_lsn;
	uint32_t crc, prev_crc, epoch, acks_queue;
	uint64_t first_lapse, lapse_count, accepted_ns;
	uint32_t same_lsn; /* in heirs.records: the one before, from 1 on */
};

struct slot {
	uint64_t generation; /* 0: free */
	unsigned member;
	struct config config;
	struct daemon_ring *ring; /* role, log, primary, backup: for disks */
	bool has_log;
	struct petal_failover failover;
	struct slot *older;
	struct petal_record_cursor sealed;
	struct petal_record_cursor base; /* what its log began after */
	struct petal_record_cursor fenced_end;
	bool fenced;
	bool began;                   /* something of its epoch is committed */
	uint64_t keys[HEIRS_MEMBERS]; /* generation of their slots */
	struct note notes[NOTES];     /* accepted, and not committed yet */
	uint64_t note_first, note_count, noted_pos;
	uint64_t note_disk; /* the first that is not at disk2 */
	uint64_t sessions;
	bool was_primary;    /* its log outlived a process that was */
	uint32_t lost_epoch; /* its primary said that it has lost that one */
	uint64_t lost;       /* as petal_failover_lost() said to its heir */
	bool has_all;        /* as a daemon_ring has it */
};

enum message_type { OFFER, START, SUSPECT, FENCE, FENCED, CALL };

struct message {
	enum message_type type;
	uint32_t epoch;
	uint64_t generation;
	bool exact, whole, counts, has_all;
	uint64_t lacks;
	uint64_t whole_pos;
	struct petal_record_cursor at, offered;
	struct config config;
	struct petal_sessions sessions;
};

struct link {
	bool up;
	struct message at[LINKS];
	unsigned first, count;
};

enum flight_kind { WRITE, ORDER, ACK };

struct flight {
	bool used;
	enum flight_kind kind;
	unsigned from, to;
	uint64_t from_generation, to_generation;
	uint64_t pos, length, done;
	uint64_t number; /* of a write */
	enum petal_primary_told told;
	unsigned line; /* of an ack */
};

struct member {
	bool stopped;
	uint32_t inc;
	uint32_t disk; /* which it has now */
	uint32_t promise;
	uint32_t promised; /* the highest ever, whatever it has forgotten */
	bool checked;      /* it knows all that was as its process began */
	struct config known;
	struct slot *current;
	struct slot *kept;      /* memory that outlived a process, and waits */
	struct replica *daemon; /* of it: journal, restored, disks, rings */
	bool frozen;            /* its journal is */
	uint64_t forgot_lsn;    /* up to there, as it lost its memory */
	uint32_t voter;         /* the last inc that had a vote by memory */
	bool met;               /* others with a vote, as disks were asked */
	bool outlived; /* of its slot before: see fabric/protocol/failover.h */
	uint64_t start_version; /* the registry's, when its process began */
	/* The memory of the process before: see fabric/replica/end.c. */
	struct petal_record_cursor had;
	bool knows_had;
	bool was_whole; /* a log of this process; then the above is no more */
};

/* Who puts and takes, beside whichever primary is open. */
struct client {
	struct petal_log log;
	uint64_t slot_generation; /* 0: closed */
	uint32_t owner;
	uint32_t epoch; /* the last that it was in */
	uint64_t session, sequence;
	uint64_t share; /* of the ring, up to which it publishes */
};

struct put {
	uint64_t number, session, sequence, end_pos;
};

/* Memory was lost, and disks had no more than that. */
struct loss {
	uint32_t epoch;
	uint64_t lsn;
};

/* What a seed draws for its whole history. */
struct swarm {
	enum petal_level least; /* of the ring */
	enum petal_level level; /* that a producer waits for */
	bool power;             /* more memories go than mem2 survives */
	bool tears;             /* what is under way to a disk is torn then */
	bool fails;             /* a disk's write fails */
	bool replaces;          /* a disk is lost with its member's memory */
	bool keeps;             /* memory outlives its process */
	uint64_t delay_ns;      /* some messages are for later */
	uint64_t expires_ns;    /* and some are of no use then */
	bool ids;               /* what was put is put again, with its id */
	bool traces;            /* some belong to one */
	unsigned queues;        /* that have what was put */
	uint32_t slots;         /* of each */
	unsigned slow;          /* one of so many looks ends a disk's write */
	bool moves;             /* one disk is slower, and cuts move */
	bool empties;           /* directories are deleted, and the same */
	bool renews;            /* journals are short of room for batches */
	uint64_t pace_ns;
	/* The second queue has what is for later, and nothing else. */
	bool reminds;
};

struct heirs {
	uint64_t random, seed, now_ns;
	uint64_t step;
	struct swarm swarm;
	uint64_t generations;
	uint64_t writes;               /* of all slots */
	struct config registry, first; /* now, and as it began */
	struct member members[HEIRS_MEMBERS];
	struct slot slots[HEIRS_SLOTS];
	struct flight flights[FLIGHTS];
	struct link links[HEIRS_MEMBERS][HEIRS_MEMBERS]; /* from, to */
	struct client producer, takers[QUEUES];
	struct put window[WINDOW];
	unsigned window_count;
	uint64_t next_number;
	uint64_t resend[WINDOW];
	unsigned resend_count;
	bool quiet;    /* nothing new is put */
	bool recalled; /* a log that a journal held went on */
	unsigned away; /* whom a cut that moves has met, from 1 on */
	/* What was committed, once and for all but for losses. */
	uint32_t committed_crc[LSNS];
	uint32_t epoch_at[LSNS];
	uint32_t number_at[LSNS]; /* + 1 */
	uint32_t acks_at[LSNS];
	uint8_t acks_queue_at[LSNS]; /* from 1 on */
	uint32_t lsn_of[NUMBERS];
	uint8_t lost[NUMBERS]; /* nobody has to find it */
	uint8_t done[QUEUES][LSNS];
	uint8_t undone[QUEUES][LSNS]; /* that it was done is lost */
	struct lapse lapses[LAPSES];  /* the last that are in a note */
	uint64_t lapse_count;
	uint32_t lapsed_by[QUEUES][LSNS];
	/* All that was ever accepted: a disk may bring back what was lost. */
	struct note records[RECORDS];
	uint32_t record_count;
	uint32_t record_at[LSNS]; /* the last of that lsn, from 1 on */
	uint64_t put_ns[NUMBERS];
	uint64_t committed_lsn, disk_lsn;
	uint32_t began_epoch; /* the last of which something is committed */
	struct loss losses[LOSSES];
	unsigned loss_count;
	uint32_t sealed_by[4096]; /* per epoch: lsn + 1 */
	uint8_t primary_of[4096]; /* per epoch: member + 1 */
	struct heirs_counts *counts;
};

#define HEIRS_ASSERT(h, condition)                                          \
	do {                                                                \
		if (!(condition))                                           \
			fail_msg("seed %llu step %llu: %s (line %d)",       \
				 (unsigned long long)(h)->seed,             \
				 (unsigned long long)(h)->step, #condition, \
				 __LINE__);                                 \
	} while (0)

static inline uint64_t dice(struct heirs *h, uint64_t sides)
{
	return petal_test_random(&h->random) % sides;
}

extern struct heirs *heirs_current; /* ports know their slot, and this */

/* heirs.c */
struct slot *heirs_slot_of(struct heirs *h, uint64_t generation);
struct slot *heirs_slot_of_ring(const struct daemon_ring *ring);
/* What a process left in memory, as the next one finds it. */
struct slot *heirs_slot_resume(struct heirs *h, unsigned member,
			       const struct slot *left,
			       const struct petal_log *log);
void heirs_slot_free(struct slot *s);
void heirs_learn(struct heirs *h, unsigned i, const struct config *config);
struct slot *heirs_speaker_of(struct slot *s);
int heirs_leaves(const struct slot *s, struct petal_recovery *r);
struct petal_record_cursor heirs_end_of(const struct slot *s);
void heirs_fence(struct heirs *h, struct slot *s);
void heirs_inherit(struct heirs *h, struct slot *s);
bool heirs_is_up(const struct heirs *h, unsigned a, unsigned b);
/* The registry, which always answers. */
void heirs_swap(struct heirs *h, struct slot *s, const struct config *value);
void heirs_step_member(struct heirs *h, unsigned i);

/* heirs_failover.c */
enum petal_failover_voice heirs_voice(const struct heirs *h,
				      const struct slot *s, unsigned i);
bool heirs_may_lose(const struct config *config);
void heirs_answer_fence(struct heirs *h, unsigned i, unsigned to,
			uint32_t epoch);
void heirs_fenced(struct heirs *h, struct slot *s, unsigned from,
		  const struct message *m);
void heirs_step_follower(struct heirs *h, struct slot *s);
void heirs_step_heir(struct heirs *h, struct slot *s);
void heirs_step_opener(struct heirs *h, struct slot *s);

/* heirs_wire.c */
struct message *heirs_send(struct heirs *h, unsigned from, unsigned to,
			   enum message_type type, uint32_t epoch);
void heirs_deliver_message(struct heirs *h);
void heirs_fly_some(struct heirs *h);
void heirs_cut(struct heirs *h, unsigned a, unsigned b);
void heirs_mend(struct heirs *h, unsigned a, unsigned b);
/* Its memory is lost, and with @new_disk that, too. */
void heirs_crash(struct heirs *h, unsigned i, bool new_disk);
/* Its memory is not, if that has all that it acknowledged: whether it had. */
bool heirs_restart(struct heirs *h, unsigned i);
/* Whether what is left then can still tell. */
bool heirs_may_crash(struct heirs *h, unsigned i, bool new_disk);

/* heirs_disk.c */
void heirs_disk_open(struct heirs *h, unsigned i, bool is_new);
void heirs_disk_close(struct heirs *h, unsigned i);
/* What is under way lands, or not, or in part; then it is as after a start. */
void heirs_disk_crash(struct heirs *h, unsigned i, bool is_new);
/* A write of its journal ends, well or badly. */
void heirs_disk_ends(struct heirs *h, unsigned i);
/* Whether it would have a say after a crash. */
bool heirs_disk_speaks(const struct heirs *h, unsigned i);
/* Gives a log what the journal held of it. */
void heirs_disk_adopt(struct heirs *h, struct slot *s);
bool heirs_disk_is_busy(const struct slot *s);
void heirs_disk_attach(struct heirs *h, struct slot *s);

/* heirs_truth.c */
void heirs_note_accepted(struct heirs *h, struct slot *s);
void heirs_commit_new(struct heirs *h, struct slot *s);
bool heirs_is_lost(const struct heirs *h, const struct slot *s, uint64_t lsn);

#endif

/* SPDX-License-Identifier: Apache-2.0 */
/**
 * DOC: registry_private - the declarations that the registry's files share
 *
 *    registry.c          the calls: open, close, cas, get, each, poll, status
 *    store.c             the directory: its lock, its identity, an unfinished log
 *    segment.c           the files of the log, after a kill or a power cut
 *    ask.c               how a voter without a log gets its vote
 *    recovery.c          the record of a vote that an operator has forced
 *    generation.c        how the registry gets other members
 *    queues.c            requests to the loop, and events from it
 *    thread.c            the loop: its thread, requests, leadership, its end
 *    raft.c              C-Raft: its start, its state machine, its disk
 *    space.c             loans from the disk reserve for the files of the log
 *    resume.c            another start of C-Raft, after a full disk
 *    linger.c            a process that lets our descriptors close at once
 *
 * This goes from one thread to the other. The lock protects it:
 *
 *    caller                          the loop's thread
 *    cas --- queued[] -- wake -----> request_next --> C-Raft
 *                                                       |
 *    poll <-- done[], event_fd <--- note_done <---------+ applied, or not
 *    poll <-- marks, event_fd <---- note_changed, _leader, _failed
 *    get <--- fsm <----------------- applied commands, restored snapshots
 *
 * Always true: a request is in one place, and its state says where. FREE: it
 * waits for a cas. QUEUED: its slot is in queued. RAFT: C-Raft has it. DONE:
 * its slot is in done. So a queue with as many places as there are requests is
 * never full.
 *
 * Threads: the fields are in three groups, by their owner:
 *
 *    fixed    written by petal_registry_open() before the thread starts, and
 *             only read after that
 *    shared   written by the loop, under the lock. The loop may read them
 *             without it, and so are the members in the transport
 *    loop     for the thread that runs the loop: the caller of
 *             petal_registry_open() until the other thread starts, then that
 *             thread, and after its end the caller of petal_registry_close().
 *             All threads may use uv_async_send() and transport.counters
 *    lock     used under the lock, except by open and close while there is no
 *             other thread
 *
 * The lock is held only for work on memory, event_fd and uv_async_send(), and
 * never while C-Raft or the disk works. It is never taken twice. If a function
 * needs the lock, its comment says so.
 */
#ifndef PETAL_FABRIC_REGISTRY_PRIVATE_H
#define PETAL_FABRIC_REGISTRY_PRIVATE_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/statvfs.h>

#include <raft.h>
#include <uv.h>

#include "shm/atomic.h"
#include "fabric/config/reserve.h"
#include "fabric/registry/registry.h"
#include "fabric/registry/fsm.h"
#include "fabric/registry/match.h"
#include "fabric/registry/recovery.h"
#include "fabric/registry/space.h"
#include "fabric/registry/transport.h"

enum registry_request_state {
	REGISTRY_REQUEST_FREE,
	REGISTRY_REQUEST_QUEUED,
	REGISTRY_REQUEST_RAFT,
	REGISTRY_REQUEST_DONE,
};

/**
 * struct registry_request - a compare-and-swap in progress
 * @apply: for C-Raft, while it has the request
 * @registry: for C-Raft's callback
 * @command: encoded; C-Raft frees it after it has accepted the request
 * @state: where the request is
 * @status: the result, when the request is done
 * @cookie: the caller's number
 * @version: the resulting version, when the request is done
 */
struct registry_request {
	struct raft_apply apply;
	struct petal_registry *registry;
	struct raft_buffer command;
	enum registry_request_state state;
	int status;
	uint64_t cookie;
	uint64_t version;
};

/**
 * struct registry_fifo - a queue of slots of requests[]
 */
struct registry_fifo {
	uint8_t slots[PETAL_REGISTRY_INFLIGHT_MAX];
	unsigned head;
	unsigned count;
};

#define REGISTRY_SEGMENT_BYTES (2u << 20)

/* The voter whose log this one still lacks. */
struct registry_survivor {
	uint32_t node; /* 0: there is none */
	uint64_t last_index;
};

/* The term of an entry, which C-Raft does not tell. The log behind a snapshot has fewer entries. */
#define REGISTRY_LOGGED 1024u
struct registry_logged {
	raft_index index;
	raft_term term;
};

struct petal_registry {
	/* Shared: see generation.h. */
	uint32_t generation;
	unsigned member_count;
	bool sealed; /* the keys are those with which the next one begins */

	/* Fixed. */
	uint32_t node;
	int dir_fd;
	int event_fd;
	pthread_t thread;
	int linger_fd; /* this process's pidfd */
	pid_t linger_pid;
	void *linger_stack;
	/* Called by that process after we were killed. */
	void (*last_word)(void *arg);
	void *last_word_arg;

	/* Loop: structures of libuv and C-Raft. */
	uv_loop_t loop;
	uv_async_t async;
	uv_prepare_t prepare;
	uv_timer_t ticks; /* see ticks.c */
	/* Before this voter tries to replace a lost leader. */
	uv_timer_t patience;
	uv_timer_t ask; /* while this voter has no log, or no vote */
	/* The options for C-Raft, until it may begin. */
	struct petal_registry_options begin;
	char *begin_dir;
	/* It had no log, or no vote, when it was opened; never changes. */
	bool began;
	/* This voter has no vote below this term; 0: it has its vote. */
	uint64_t floor;
	uint64_t floor_index; /* of a stored entry with such a term; 0: none */
	unsigned ask_rounds;
	/* In which this voter looks for a survivor, and does not stand for election. */
	unsigned abstain_rounds;
	uint64_t waited_term; /* of the leader for which ask_rounds counts */
	unsigned deposed;     /* leaders that sent no entries in time */
	uint32_t missed;      /* the lost leader */
	struct raft raft;
	struct raft_io io;
	struct raft_fsm raft_fsm;
	struct raft_barrier barrier;
	struct petal_registry_transport transport;
	/*
	 * C-Raft's function that writes to the log. Ours is called before it.
	 */
	int (*append)(struct raft_io *io, struct raft_io_append *req,
		      const struct raft_entry entries[], unsigned n,
		      raft_io_append_cb cb);
	unsigned appends;     /* writes in flight */
	uint64_t appended_ms; /* the last progress of these, by uv_now() */
	struct registry_append *failed_appends; /* the newest one comes first */
	struct registry_send *failed_sends;
	struct registry_snapshot *failed_snapshot; /* of a leader; NULL: none */
	/* C-Raft's functions that store its term and its vote. */
	int (*set_term)(struct raft_io *io, raft_term term);
	int (*set_vote)(struct raft_io *io, raft_id node);
	/* See truncate.c: C-Raft's functions, and what is in progress. */
	int (*load)(struct raft_io *io, raft_term *term, raft_id *vote,
		    struct raft_snapshot **snapshot, raft_index *start,
		    struct raft_entry *entries[], size_t *count);
	int (*truncate)(struct raft_io *io, raft_index index);
	int (*snapshot_put)(struct raft_io *io, unsigned trailing,
			    struct raft_io_snapshot_put *req,
			    const struct raft_snapshot *snapshot,
			    raft_io_snapshot_put_cb cb);
	unsigned truncations;
	unsigned truncations_done;
	unsigned snapshots_writing;
	unsigned cuts;         /* truncations, and snapshots of a leader */
	raft_index last_index; /* of the files, when all writes have ended */
	raft_index confirmed;  /* as in the file "confirmed" */
	bool is_cutting;       /* that file may announce a cut */
	/* See space.h. */
	struct petal_reserve *reserve;
	struct petal_reserve_loan load_loan;
	struct registry_space space;
	/* C-Raft's function that closes. It may call back more than once. */
	void (*close)(struct raft_io *io, raft_io_close_cb cb);
	raft_io_close_cb close_cb;
	/* C-Raft's start, and its function for messages from other members. */
	int (*start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
		     raft_io_recv_cb recv);
	raft_io_recv_cb recv;
	raft_io_tick_cb tick;
	unsigned tick_ms;
	bool is_led;     /* a leader was heard, and no tick is needed soon */
	uint64_t led_ms; /* when, by the loop's clock */
	int (*send)(struct raft_io *io, struct raft_io_send *req,
		    const struct raft_message *message, raft_io_send_cb cb);
	struct registry_match match;
	unsigned long long stored_term; /* of the last entry that is written */
	/* The term of the last entry that was submitted for writing. */
	unsigned long long last_term;

	/* Loop: see recovery.h. */
	struct registry_history
		remembered; /* by the caller, from before the open */
	/* The end of the log at its first load, until a leader changes the log; then all 0. */
	struct registry_history loaded;
	raft_index loaded_index; /* of its last change */
	bool has_loaded;
	uint64_t first_term; /* of the next log; 0: the usual one */
	struct raft_apply record;
	bool is_recording;
	struct registry_logged
		logged[REGISTRY_LOGGED]; /* at its index, modulo their count */

	/* Lock: "loaded" as it was at first, and where a poll has yet to deliver it; or NULL. */
	struct registry_history first_loaded, *ret_logged;

	/* Loop: see resume.c. */
	uv_timer_t again;
	struct petal_registry_fsm *replay; /* NULL: the log has reached fsm */

	/* Loop: the change to the next generation. */
	bool begins_next;   /* the identity still names an earlier one */
	uint64_t leave_ms;  /* when C-Raft may stop; 0: not known yet */
	uint64_t follow_ms; /* when the next base may be asked for */
	uint32_t followed;  /* the member that was last asked for its base */
	uint32_t base_sender; /* of the next generation; 0: this log has the list */
	struct registry_retired *retired;

	/* Loop: what is open. It closes in the order raft, handles, io. */
	bool io_open;
	bool raft_open;
	bool raft_closing;
	bool handles_closing;

	/*
	 * Loop: the term whose barrier is in progress, and the last term whose
	 * barrier is committed.
	 */
	bool barrier_pending;
	unsigned long long barrier_term;
	unsigned long long ready_term;
	raft_index barrier_index;

	/* Loop: the last entry that each member has stored, and that it knows as committed. */
	struct {
		raft_index stored, announced;
	} followers[PETAL_REGISTRY_MEMBERS_MAX];

	/*
	 * Loop: results, from the application of a command to its callback.
	 * Later versions of C-Raft call back later, so there may be many.
	 */
	struct petal_registry_outcome outcomes[PETAL_REGISTRY_INFLIGHT_MAX];
	unsigned outcome_next;

	pthread_mutex_t lock;

	/* Lock: for the end of the thread. */
	pthread_cond_t ended_cond;
	bool ended;
	bool closing;

	/* Lock: see petal_registry_admit(). */
	bool admits_all;
	bool admitted[PETAL_MEMBER_NODE_MAX + 1];
	/* Any thread: see bar.h. */
	struct petal_u32 barred[PETAL_MEMBER_NODE_MAX + 1];
	struct petal_u32 is_doubted;
	uint64_t doubted_term; /* loop: of the leader that has to step down; 0: none */

	/* Lock: the member whose connection has ended; 0: none. */
	uint32_t gone;
	/* Lock: a bit for each member whose connection may be dead. */
	uint64_t links_doubted;

	/*
	 * Lock: before C-Raft begins. The other voters' reports, in the order
	 * of their ids.
	 */
	bool asking;
	bool trusted;  /* an operator has decided */
	bool gives_up; /* the survivor, by a second decision */
	struct registry_survivor survivor; /* only the loop sets it */
	struct registry_report reports[PETAL_REGISTRY_VOTERS_MAX];

	/*
	 * Lock: requests. While C-Raft has a request, its apply belongs to the
	 * loop.
	 */
	struct registry_request requests[PETAL_REGISTRY_INFLIGHT_MAX];
	struct registry_fifo queued;
	struct registry_fifo done;

	/*
	 * Lock: what the next poll reports, and whether event_fd is readable.
	 */
	bool signalled;
	uint32_t leader;
	bool leader_changed;
	int failed;
	bool failed_changed;
	bool all_changed;
	unsigned changed_count;
	char changed[PETAL_REGISTRY_CHANGED_MAX][PETAL_REGISTRY_KEY_MAX + 1];

	/* Lock: the keys, and counters. */
	uint64_t changed_overflows;
	uint64_t snapshots_taken;
	uint64_t snapshots_restored;
	struct petal_registry_fsm fsm;
};

static inline void registry_lock(struct petal_registry *registry)
{
	pthread_mutex_lock(&registry->lock);
}

static inline void registry_unlock(struct petal_registry *registry)
{
	pthread_mutex_unlock(&registry->lock);
}

static inline bool registry_bars(struct petal_registry *registry, uint64_t node)
{
	return node <= PETAL_MEMBER_NODE_MAX &&
	       petal_load(&registry->barred[node], PETAL_RELAXED);
}

static inline bool registry_disk_is_full(const struct petal_registry *registry)
{
	struct statvfs disk;

	return fstatvfs(registry->dir_fd, &disk) == 0 &&
	       disk.f_bavail * disk.f_frsize < REGISTRY_SEGMENT_BYTES;
}

/* In store.c. The members of @options are sorted by their ids. */

/* A result of registry_store_check(): there is no log yet. */
#define REGISTRY_STORE_UNBORN 1

/* Makes, opens and locks the directory, and sets dir_fd. */
int registry_store_open(struct petal_registry *registry,
			const struct petal_registry_options *options);

/*
 * Checks to whom the directory belongs. Returns 0: it is ours, and has a log;
 * REGISTRY_STORE_UNBORN: it is new, and log/ is empty; or an error.
 */
int registry_store_check(const struct petal_registry *registry,
			 const struct petal_registry_options *options);

/*
 * Finds out to which generation the log belongs; 1 also if there is none yet.
 */
int registry_store_generation(const struct petal_registry *registry,
			      uint32_t *ret_generation);

/* The keys with which a generation begins: the present one, or another one. */
int registry_store_base_read(const struct petal_registry *registry,
			     uint8_t **ret_base, size_t *ret_length);
int registry_store_base_write(const struct petal_registry *registry,
			      uint32_t generation, const uint8_t *base,
			      size_t length);

/* Removes the files of all other generations, as far as possible. */
void registry_store_sweep(const struct petal_registry *registry);

/* The name of the present generation's directory for C-Raft. */
#define REGISTRY_LOG_BYTES 16
void registry_store_name_log(const struct petal_registry *registry,
			     char ret_name[REGISTRY_LOG_BYTES]);

/* Writes the identity, because a log was begun. */
int registry_store_identify(const struct petal_registry *registry,
			    const struct petal_registry_options *options);

/*
 * Notes that this member asks the others before it begins a log. The note ends
 * with the identity.
 */
int registry_store_ask(const struct petal_registry *registry);

/*
 * The floor of a joining voter; 0: there is none. It is written before the
 * identity, and removed when the voter has its vote.
 */
int registry_store_floor_read(const struct petal_registry *registry,
			      uint64_t *ret_floor);
int registry_store_floor_write(const struct petal_registry *registry,
			       uint64_t floor);
int registry_store_floor_clear(const struct petal_registry *registry);

/* The survivor of petal_registry_begin(). It is written before the first vote. */
int registry_store_survivor_read(const struct petal_registry *registry,
				 struct registry_survivor *ret_survivor);
int registry_store_survivor_write(const struct petal_registry *registry,
				  struct registry_survivor survivor);

/*
 * Whether this voter has begun its log by registry_join_is_blind(). The note is written before
 * the identity, and stays until the voter has asked the members of a later generation.
 */
bool registry_store_is_forgetful(const struct petal_registry *registry);
int registry_store_note_forgetful(const struct petal_registry *registry,
				  bool is_forgetful);

/* In ask.c. */

/* Whether this voter must not stand for election, because another one may have a better log. */
static inline bool registry_ask_abstains(const struct petal_registry *registry)
{
	return registry->abstain_rounds != 0 || registry->survivor.node != 0;
}

/* Called before the next generation begins, in which the lengths of the old logs mean nothing. */
int registry_ask_leave(struct petal_registry *registry);

/* Begins at once, or asks the others first. Called by open. */
int registry_ask_open(struct petal_registry *registry,
		      const struct petal_registry_options *options);

/*
 * Prepares the timer, and the callbacks of the transport. Called by the loop.
 */
void registry_ask_init(struct petal_registry *registry);

/*
 * Begins the log of the next generation, or the same one again: at once if this
 * member may vote there, or after the others have answered. Called by the loop.
 */
int registry_ask_next(struct petal_registry *registry, bool may_vote);

/* Whether this member has a vote by the list of members, and how many have. */
bool registry_ask_has_vote(const struct petal_registry *registry);
unsigned registry_ask_count_voters(const struct petal_registry *registry);

/* A voter without a vote has heard a leader, so it may be able to go on at once. */
void registry_ask_led(struct petal_registry *registry);

/*
 * Notes that an entry of @term was stored, because it may give this voter its
 * vote.
 */
void registry_ask_stored(struct petal_registry *registry, uint64_t term,
			 uint64_t index);

/* In recovery.c. Called by the loop. */

/* Sets first_term to that of a new era, because an operator has forced this member's vote. */
void registry_recovery_begin(struct petal_registry *registry);

/* Sets first_term for the next generation, which inherits an era that has no record yet. */
void registry_recovery_leave(struct petal_registry *registry);

/* Whether a leader has to record its era before any other change. */
bool registry_recovery_is_due(const struct petal_registry *registry);

/* Proposes that record. Call it in each turn while it is due, once the barrier is committed. */
void registry_recovery_record(struct petal_registry *registry);

/* Whether @keys belong to another history than the one that this member has had. */
bool registry_recovery_diverges(const struct petal_registry *registry,
				const struct petal_registry_fsm *keys);

/* Whether the base of a later generation has all recoveries and changes that this member has. */
bool registry_recovery_admits_base(const struct petal_registry *registry,
				   const struct petal_registry_fsm *base);

/* The log now begins behind @snapshot, which may be NULL; or it gets entries, from @first on. */
void registry_recovery_note_snapshot(struct petal_registry *registry,
				     const struct raft_snapshot *snapshot);
void registry_recovery_note_entries(struct petal_registry *registry,
				    raft_index first,
				    const struct raft_entry *entries,
				    size_t count);

/* Sets loaded from the log that C-Raft has read for the first time. Return: 0 or -ENOMEM. */
int registry_recovery_note_load(struct petal_registry *registry,
				const struct raft_snapshot *snapshot,
				raft_index first,
				const struct raft_entry *entries, size_t count);

/*
 * Stops the registry with -ESTALE, and returns true, if a leader after a recovery contradicts a
 * committed entry, at which C-Raft 0.22 would abort the process, or one that may be committed.
 * It does the same at a snapshot of another history.
 */
bool registry_recovery_stops_at(struct petal_registry *registry,
				const struct raft_message *message);

/* In linger.c. Called by open and close. */

/* If this fails, the end of a killed process is noticed later. */
void registry_linger_start(struct petal_registry *registry);
void registry_linger_end(struct petal_registry *registry);

/* In raft.c. */

/* Tells C-Raft of the messages that were not sent. Never call it from within C-Raft's steps. */
void registry_raft_tell_failed_sends(struct petal_registry *registry);

/* Stops the registry if a write waits for disk space, which C-Raft 0.22 does not report. */
__attribute__((visibility("hidden"))) void
registry_raft_check_room(struct petal_registry *registry);

/* Stops the registry if a write has ended with this error of C-Raft. */
void registry_raft_note_disk(struct petal_registry *registry, int raft_err);

/*
 * Starts an election if @leader leads, as if it had given up its place. If
 * nobody is elected, another election follows after @again_ms.
 */
void registry_raft_succeed(struct petal_registry *registry, uint32_t leader,
			   unsigned again_ms);

/*
 * Sends a member a message that it ignores, so that C-Raft notices a dead
 * connection.
 */
void registry_raft_try(struct petal_registry *registry,
		       const struct petal_registry_member *member);

/*
 * Shows a member a higher term than its own. If it is the leader, it steps
 * down.
 */
void registry_raft_show_term(struct petal_registry *registry,
			     const struct petal_registry_member *member,
			     uint64_t term);

/* Tells the followers of new commits. This member leads, and its barrier is committed. */
void registry_raft_announce(struct petal_registry *registry);

/* Raises this member's own term. Returns 0 when the disk has it. */
int registry_raft_raise_term(struct petal_registry *registry, uint64_t term);

/* In queues.c. Called under the lock, or before there is a thread. */

/* Queues an encoded command. If it is refused, the caller frees it. */
int registry_request_put(struct petal_registry *registry,
			 struct raft_buffer command, uint64_t cookie);

/* Returns the next request for C-Raft; NULL: there is none. */
struct registry_request *registry_request_next(struct petal_registry *registry);

/* Each of these notes an event, and makes event_fd readable. */
void registry_note_changed(struct petal_registry *registry, const char *key);
void registry_note_all_changed(struct petal_registry *registry);
void registry_note_leader(struct petal_registry *registry, uint32_t leader);
void registry_note_failed(struct petal_registry *registry, int failed);
void registry_note_resumed(struct petal_registry *registry);
void registry_note_done(struct petal_registry *registry,
			struct registry_request *request, int status,
			uint64_t version);

/* Returns up to @max events. If more are left, event_fd stays readable. */
unsigned registry_events_take(struct petal_registry *registry,
			      struct petal_registry_event *events,
			      unsigned max);

/* In resume.c. Called by the loop. */

/* Whether a member that has stopped with this error tries again. */
bool registry_resume_may_follow(int failed);

/* Returns 0 if the disk takes a segment; -ENOSPC; or another error. */
int registry_resume_test_disk(struct petal_registry *registry);

/* Plans the next try, if C-Raft has closed after such an error. Call it before each sleep. */
void registry_resume_look(struct petal_registry *registry);

/* The keys at the last entry that C-Raft has applied: fsm, or older ones. */
struct petal_registry_fsm *
registry_resume_keys(struct petal_registry *registry);

/* In ticks.c. Called by the loop. */

/* Starts C-Raft's input and output, with a tick after each @ms. */
int registry_ticks_start(struct petal_registry *registry, unsigned ms,
			 raft_io_tick_cb tick, raft_io_recv_cb recv);

/* C-Raft has handled a message that the leader of a term has sent. */
void registry_ticks_heard(struct petal_registry *registry, raft_term term);

/*
 * Whether the leader has been silent for longer than any voter would wait. A member without a vote
 * starts no election then, so C-Raft goes on naming that leader.
 */
bool registry_ticks_miss_leader(const struct petal_registry *registry);

/* Gives all ticks to a member that is not a follower. Call it before each sleep. */
void registry_ticks_look(struct petal_registry *registry);

/* In truncate.c. Called by the loop. */

/* Watches C-Raft's truncations and snapshots. Call it before raft_start(). */
void registry_truncate_watch(struct petal_registry *registry);

/* Ends the write of a snapshot that could not begin. */
void registry_truncate_close(struct petal_registry *registry);

/* The files have all entries up to @index, as they were after so many @cuts. */
void registry_truncate_stored(struct petal_registry *registry, unsigned cuts,
			      raft_index index);

/* Checks that the files were truncated before the entry @first. Returns an error of C-Raft. */
int registry_truncate_check(struct petal_registry *registry, raft_index first);

/* Whether C-Raft still has to truncate its files. */
bool registry_truncate_is_pending(const struct petal_registry *registry);

/*
 * Whether C-Raft may have a message. Entries that it must not have yet are
 * removed, and a message that it must not have is freed.
 */
bool registry_truncate_admits(struct petal_registry *registry,
			      struct raft_message *message);

/* In raft.c. Called by the owner of the loop. */

/* Prepares C-Raft for the directory. If there is no log, begins one. */
int registry_raft_begin(struct petal_registry *registry,
			const struct petal_registry_options *options);

/* Reads the log, and joins the other members. */
int registry_raft_run(struct petal_registry *registry,
		      const struct petal_registry_options *options);

/* In thread.c. */

/* Prepares the loop, its handles, and the transport for C-Raft. */
int registry_loop_open(struct petal_registry *registry,
		       const struct petal_registry_options *options);

/*
 * Closes everything that is open, in the caller's thread. The loop's thread has
 * ended, or there was none.
 */
void registry_loop_close(struct petal_registry *registry);

/* Starts the thread that runs the loop. */
int registry_thread_start(struct petal_registry *registry);

/*
 * Tells the thread to close, and waits for its end. Returns false if it hangs.
 */
bool registry_thread_end(struct petal_registry *registry);

#endif

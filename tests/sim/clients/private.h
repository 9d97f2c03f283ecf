/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_CLIENTS_PRIVATE_H
#define PETAL_TESTS_SIM_CLIENTS_PRIVATE_H

#include "tests/sim/clients/os.h"

#include "fabric/actors.h"

/* README.md explains the parts. */

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define DRAW(array) ((array)[os_dice(COUNT(array))])

#define PROGRAMS 16u
#define HELD_MAX 4u
#define KEYS 4u        /* of messages; 0 is none */
#define SHARD_KEYS 13u /* the same, on a ring with shards */
#define TOKENS 32u
#define ACTIONS 12u /* of the operator in admin.h */
#define BODY_BYTES_MIN 8u
#define BODY_BYTES_MAX 15000u
#define HOUR_NS PETAL_S(3600)

/* Calls fill the story only if somebody reads it. */
#define TRACE(p, format, ...)                                           \
	do {                                                            \
		if (sim_current->tells_at_once)                         \
			sim_tell(sim_current, "%s: " format, (p)->name, \
				 __VA_ARGS__);                          \
	} while (0)

/* The first two queues are in ring 0, and the others in ring 1. */
enum queue { JOBS, RESULTS, STOCK, TASKS, QUEUES };

/* Each must occur in a proof, or the proof was blind for it. */
/* clang-format off */
#define SITUATIONS(X) \
	X(early_turns) X(run_turns) X(workflows) \
	X(client_messages) X(unknown_outcomes) X(full_rings) X(stale_leases) X(redeliveries) \
	X(counts) X(drains) X(dead_fronts) X(lost_answers) X(timed_failovers) X(lasting_leases) \
	X(dead_hosts) X(revoked_keys) X(batches) X(turns) X(answers) X(timers) \
	X(state_reads) X(scans) X(laps) X(loans) X(moved_loans) X(views) X(overwritten_views) \
	X(actor_turns) X(actor_sends) X(actor_timers) X(replaced_timers) X(repeated_ids) \
	X(long_turns) X(retried_turns) X(hung_turns) X(fatal_turns) X(poison_letters) \
	X(unknown_methods) X(busy_calls) X(worker_stops) X(takeovers) X(blackouts) \
	X(splits) X(shard_moves) X(shard_blackouts) X(hit_new_children) X(hit_narrowings) \
	X(hit_cuts) X(hit_openings) X(hit_split_ends) X(closed_shards) \
	X(full_shards) X(credits) X(awaits) X(moved_leases) X(repeated_puts) X(lagging_disks) \
	X(limited_puts) X(stale_survivors) X(balanced)
/* clang-format on */

struct counts {
	uint64_t steps, hash;
#define FIELD(name) uint64_t name;
	SITUATIONS(FIELD)
#undef FIELD
	uint64_t pairs[ACTIONS][ACTIONS]; /* how often two actions have met */
};

/* A message that a program has tried to put. Times are 0 until their event. */
struct item {
	uint32_t number, length;
	enum queue queue;
	uint64_t key;
	int producer;        /* a pid */
	struct item *source; /* the message that the same call acknowledges */
	struct item *result; /* the one that is known to exist */
	bool has_results;    /* its acknowledgements put one */
	int refusal;         /* the definite error of its put */
	uint64_t place;      /* lsn and index */
	uint64_t placed_ns;  /* when a program first saw it */
	uint64_t put_ns;     /* since when it is known to exist */
	uint64_t taken_ns;   /* of the last delivery */
	uint64_t done_ns;    /* since when it is known to be acknowledged */
	unsigned acks;  /* that have begun, and have not failed definitely */
	uint64_t batch; /* of the last delivery */
	bool has_left_batch; /* it has come again after a delivery in a batch */
	bool is_put, is_acked; /* a program was told so */
};

struct lease {
	struct item *item;
	struct petal_receipt receipt;
	const struct petal_client_message *view; /* NULL: it was copied */
	uint64_t until_ns;   /* the earliest time at which it may expire */
	uint64_t cut_off_ns; /* of its program, before the take */
	bool is_ending;      /* its program may have ended it */
	bool was_forwarded;  /* perhaps without success */
	uint32_t redelivered;
	uint64_t batch; /* the same for the leases of a take of batches; 0: another take */
};

struct access_key {
	char id[32], secret[64];
	uint64_t revoked_ns;
};

struct program {
	/* The history sets these fields. */
	const char *name;
	void (*work)(struct program *p);
	enum queue queue;
	enum { BY_LIST, BY_NAME, BY_HOST, BY_DIRECTORY, ADDRESSES } address;
	uint32_t node; /* the first or only one of its address */
	const struct access_key *access;
	uint64_t pause_ns;   /* the longest one between two calls */
	uint64_t timeout_ns; /* of a call */
	uint64_t lease_ns;
	uint64_t compute_ns; /* it works so long on its next message */
	uint64_t unread_ns; /* it works so long between the start of its next take and a step */
	uint64_t delay_ns; /* of the messages that it puts, which then have no key */
	unsigned wanted;      /* messages that it has yet to put */
	unsigned burst;       /* so many of them go without a pause */
	uint32_t least_bytes; /* that its messages have beyond the usual length */
	unsigned growth; /* results have up to so many times the length of a job */
	bool takes_batches; /* of one key, and finishes them in any order */
	bool is_careless;   /* it also cancels, extends and releases */
	bool extends_midway; /* it extends its lease after a third of compute_ns */
	bool has_actors;     /* it has @durable instead of @client */
	bool is_ending;

	struct os_process *process;
	struct petal_client *client;
	struct petal_durable *durable;
	struct server *server; /* of actors.h */
	struct lease held[HELD_MAX];
	unsigned held_count;
	bool is_owner;
	uint64_t cut_off_ns; /* for how long faults have silenced it, in all */
	uint64_t waits_ns; /* since when its calls have no success; 0: the last one had */
	uint64_t served_ns; /* the beginning of its last successful call */
};

extern struct program programs[PROGRAMS];
extern struct counts *met;

/* petald.c */
extern const struct sim_service petald_service;
/* NULL: the node has no front at this moment. */
struct os_process *petald_front(uint32_t node);

/* programs.c */
struct os_host *program_host(const struct program *p);
void program_start(struct program *p);
void program_produce(struct program *p);
void program_consume(struct program *p);
/* Ends the leases of its first take at once, and computes only for the last one. */
void program_keep_last(struct program *p);
/* Gives each message back, and pauses for compute_ns. */
void program_retry(struct program *p);
/* Takes messages, and lets their leases expire. */
void program_sample(struct program *p);
/* Owns an empty queue, with lease_ns as the term. */
void program_own(struct program *p);
/* Reaches the ring, works for compute_ns, and then produces. */
void program_produce_later(struct program *p);
/* Puts a message, and later waits until it is done. */
void program_await(struct program *p);
/* The same, after it has connected and has slept for compute_ns. */
void program_await_later(struct program *p);
void program_inspect(struct program *p);
void program_drain(struct program *p);
/* Asks for counts, while takes of the same client time out one after the other. */
void program_look_beside_takes(struct program *p);

static inline bool program_runs(const struct program *p)
{
	return p->process != NULL && !p->process->is_dead;
}

/* states.c. Its programs use ring 0. */
#define STATES_ANSWER_NS PETAL_S(6) /* the longest expiry */
void states_begin(unsigned keys, unsigned ballast);
void states_load(struct program *p);
void states_call(struct program *p);
void states_work(struct program *p);
void states_read(struct program *p);
void states_audit(struct program *p);
/* Whether each message has had its turn, and a later scan has found no answer any more. */
bool states_rest_since(uint64_t since_ns);

/* sharding.c. Ring 0 has the shards. */
struct sharding {
	bool is_on;
	bool may_lose; /* all nodes lose their power at times, whatever the ring's level */
};

extern struct sharding sharding;

/* Chooses the numbers of nodes and shards. */
void sharding_shape(struct sim_options *options, struct sim_shape *shape);
/* The number of a random shard; 0 if the history has none. */
unsigned sharding_any(void);
void sharding_notice(struct sim_ring *ring,
		     const struct petal_ring_config *before);
/* Begins splits and moves, which are spread out up to this step. */
void sharding_disturb(unsigned steps);
void sharding_end(void);
/* Waits until no split is left, and all shards are whole. */
void sharding_settle(void);
/*
 * Chooses two nodes without which some shards are closed, and others are not. The third node is the
 * last member of a closed shard.
 * Return: a bit for each lane that stays open; 0: there are no such nodes.
 */
uint64_t sharding_choose_outage(uint32_t ret_nodes[3]);
/* Two such disks hang. Then all nodes lose their power, and the third node its journal. */
void sharding_cut_lagging_disks(void);
/* Whether a shard with a split behind it has packs, whose foreign messages still count. */
bool sharding_may_count_twice(void);
/* Returns the key at whose lane a split would separate the most pairs of keys. */
uint64_t sharding_crowded_key(void);

/* judge.c. @begun_ns is the time when a call began. */
/* Reports the first breach of each rule. The history goes on, and fails at its end. */
__attribute__((format(printf, 3, 4))) bool judge(bool holds, const char *rule,
						 const char *format, ...);
bool judge_has_failed(void);
struct item *judge_item(const struct program *p, enum queue queue, uint64_t key,
			uint32_t length);
void judge_body(const struct item *item, uint8_t *ret_bytes);
/* The rules for each call. */
void judge_call(const struct program *p, const struct petal_client_call *call,
		uint64_t begun_ns);
/* Whether a forward with this result has done nothing. */
bool judge_is_refusal(int result);
void judge_put(struct item *item, const struct petal_client_call *call,
	       unsigned output);
void judge_ack(struct item *item, int result);
/* Sets the item of @lease. */
void judge_delivery(const struct program *p, struct lease *lease,
		    const struct petal_client_message *message,
		    uint64_t begun_ns);
void judge_view(const struct program *p,
		const struct petal_client_message *view);
void judge_stale(const struct program *p, const struct lease *lease);
void judge_count(enum queue queue, const json_t *counts, uint64_t begun_ns);
void judge_awaited(const struct item *item);
void judge_drained(enum queue queue, uint64_t begun_ns);
/* The first message that is known to exist, and is not known to be done; or NULL. */
const struct item *judge_waiting(enum queue queue);
/* The same among the messages from number @from on whose keys are in @lanes, a bit for each. */
const struct item *judge_waiting_in(uint64_t lanes, uint32_t from);
uint32_t judge_item_count(void);
const struct item *judge_last_item(void);
/* The last time when a message of ring 0 was done. */
uint64_t judge_progress_ns(void);
uint64_t judge_drained_ns(enum queue queue);
/* All queues but STOCK have been drained. */
void judge_end(void);

/* faults.c */
struct fault {
	const char *name;
	/* Begins or ends the fault. @target is a node, or the index of a program. */
	void (*set)(unsigned target, bool is_on);
	enum {
		FAULT_FAILOVER, /* the node's rings get another primary */
		FAULT_FRONT,    /* the node's clients need another way */
		FAULT_LINK,
		FAULT_PROGRAM,
	} kind;
	unsigned weight;
};

/* The last entry has no name. */
extern const struct fault faults[];
void fault_set(const struct fault *fault, unsigned target, bool is_on);
/* Starts the nodes and programs that are down, from now on. */
void faults_supervise(void);

/* history.c */

/* Lets time pass until a condition holds, and says whether it does. */
#define AWAIT(condition, for_ns)                               \
	__extension__({                                        \
		uint64_t await_ns = os_now_ns() + (for_ns);    \
		while (!(condition) && os_now_ns() < await_ns) \
			sim_run(sim_current, PETAL_MS(5));     \
		(condition);                                   \
	})

/* The places in programs[]. A probe of each form of address passes the messages of STOCK around. */
enum {
	PRODUCER,
	WORKER = PRODUCER + 2,
	CONSUMER = WORKER + 3,
	INSPECTOR,
	PROBE = INSPECTOR + 2,
	FEEDER = PROBE + ADDRESSES,
	HOLDER,
	RIVAL,
};

uint32_t any_node(void);
/* @manages: the key may add queues. Return: its version in the registry. */
uint64_t add_key(bool manages);
/* The supervisor will start the program. */
struct program *cast(unsigned place, void (*work)(struct program *),
		     enum queue queue);
const struct fault *find_fault(const char *name);
/* Begins a fault, and ends it later. play_faults() waits for that. */
void fault_inflict(const struct fault *fault, unsigned target);
/* Random faults hit the nodes and the programs before INSPECTOR, up to this step. */
void play_faults(unsigned steps);
/* Waits until the faults of fault_inflict() have ended. */
void end_faults(void);
void clients_history_run(uint64_t seed, unsigned steps);
void states_history_run(uint64_t seed, unsigned steps);
void shards_history_run(uint64_t seed, unsigned steps);

/* admin_history.c */
void admin_history_run(uint64_t seed, unsigned steps);

/* bank.c */
void bank_history_run(uint64_t seed, unsigned steps);

/* actors_history.c */
void actors_history_run(uint64_t seed, unsigned steps);

/* Whether batches are those of PETAL_TAKE_KEY_BATCHES, and not the detached ones of SQS. */
static inline bool uses_key_batches(void)
{
	return sim_current->options.seed % 4 == 3;
}

#endif

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TOPOLOGY_SIM_PRIVATE_H
#define PETAL_TOPOLOGY_SIM_PRIVATE_H

#include <setjmp.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "shm/mix.h"
#include "topology/faults.h"
#include "topology/sim.h"
#include "topology/sim/kernel.h"

/*
 * The parts of the simulator:
 *
 *    sim.c       processes: their boots, turns and crashes
 *    network.c   gates and links, around the steps of topology/gate.h
 *    store.c     the rings of durable actors
 *    fates.c     rules, and what they do to each message
 *    record.c    what a run leaves behind
 *    libc.c      the clock, sleep and random numbers of the C library
 *    checks.c    the checkers
 *    main.c      options, and runs in child processes
 *    file.c      saved runs
 *    diagram.c   a run as text and as SVG
 *
 * Always true: a run depends only on its seed, and on the list of single faults that have happened.
 * Even the random part of a latency is such a fault. So a replay needs no rules, and a run gets
 * shorter by removing entries from that list. tests/system/simulator.sh compares the hashes of a
 * run and its replays.
 */

#define PRINTS(at) __attribute__((format(printf, at, (at) + 1)))
#define SIM_NAME_BYTES 96u
#define SIM_NAMES 16384u
#define SIM_LABELS 256u
#define SIM_FAULTS (1u << 20)
#define SIM_MARKS (1u << 18)
#define SIM_RULES_MAX 64u
#define SIM_NOBODY 0u /* the name "" */

/* A single fault. A message is the @number-th of its type between two processes. */
struct sim_fault {
	enum petal_fault_kind kind;
	uint32_t from, to; /* names */
	uint32_t type;
	uint64_t number; /* CUT and CRASH: the time */
	uint64_t ns;     /* how long it lasts */
};

struct sim_faults {
	struct sim_fault *at;
	size_t count;
};

enum sim_mark_kind { MARK_SEND, MARK_ARRIVAL, MARK_NOTE, MARK_ALARM };

/* A line of a diagram. */
struct sim_mark {
	enum sim_mark_kind kind;
	uint32_t lane, other; /* names; @other is that of the receiver */
	uint32_t faults;      /* a bit for each kind that a rule has caused */
	uint64_t at_ns;
	uint64_t send; /* ARRIVAL: the number of the message's mark */
	char text[96];
};

enum sim_verdict {
	SIM_UNFINISHED,
	SIM_PASSED,
	SIM_FAILED,
	SIM_MISUSED,
	SIM_ENDLESS
};

struct sim_outcome {
	enum sim_verdict verdict;
	uint64_t kind; /* equal for failures that differ only in their numbers and names */
	uint64_t hash, contents;
	uint64_t now_ns;
	bool has_met_plan; /* the hash has been that of the plan */
	uint32_t running;  /* a name */
	uint32_t erring; /* a name; one of its behaviours has returned an error */
	size_t fault_count; /* may exceed SIM_FAULTS */
	uint64_t mark_count;
	char why[PETAL_FAULT_TEXT_BYTES];
};

/* A child process shares this with its parent, so it is complete after any signal. */
struct sim_record {
	struct sim_outcome outcome;
	const char *comments; /* of the user, for a saved run; may be NULL */
	/* Names, labels and rules stay for all runs. */
	uint32_t name_count, label_count, rule_count;
	struct sim_rule {
		uint64_t key;
		bool has_hit;
		char text[PETAL_FAULT_TEXT_BYTES];
	} rules[SIM_RULES_MAX];
	struct {
		uint32_t type;
		char text[32];
	} labels[SIM_LABELS];
	char names[SIM_NAMES][SIM_NAME_BYTES];
	struct sim_mark marks[SIM_MARKS]; /* the last ones, in a circle */
	struct sim_fault faults[SIM_FAULTS];
};

enum sim_mode {
	SIM_RULES,  /* the scenario's rules pick the faults */
	SIM_REPLAY, /* only the planned faults happen */
	SIM_SEARCH, /* so do all cuts and crashes; each other message is recorded as a delay of 0 */
};

struct sim_plan {
	enum sim_mode mode;
	uint64_t seed;
	uint64_t hash;            /* of a saved run */
	struct sim_faults faults; /* sorted by sim_fault_compare() */
};

struct sim_process {
	struct sim_process *next;
	struct petal_sim *sim;
	uint32_t id; /* of its name */
	char name[SIM_NAME_BYTES], own[PETAL_SCHED_NAME_BYTES];
	const char *node;
	petal_sim_boot *boot;
	void *context;
	int (*program)(int argc,
		       char **argv); /* NULL: none; @context is its argv */
	jmp_buf *exit_to;            /* on the stack of the running program */
	int status;                  /* of its end */
	struct petal_sched_options options;
	struct petal_sched *sched; /* NULL: the process is down */
	struct petal_address porter;
	struct sim_fiber *fiber; /* NULL: its boot has returned */
	uint8_t *variables;
	uint64_t boots, dropped;
	uint64_t boot_ns;  /* when it boots, or its boot continues */
	uint64_t timer_ns; /* of its scheduler */
	uint64_t alarm_ns; /* the event that will serve it */
	bool has_work;
	struct sim_gate *gates;
	struct sim_way *ways;
};

/* One direction between two processes. It outlives their gates and crashes. */
struct sim_way {
	struct sim_way *next, *back;
	struct sim_process *from, *to;
	bool is_far; /* between two nodes */
	struct petal_link *link;
	uint64_t cuts; /* so far; a frame is lost if one happens on its way */
	bool is_cut;
	uint64_t key;
	struct sim_count {
		uint32_t type;
		uint64_t count;
	} *types;
	size_t type_count;
	uint64_t *picks; /* for each rule: the messages so far, or UINT64_MAX if it is for none */
	size_t pick_count;
};

/* The faults of a letter. They are decided when the letter leaves. */
struct sim_fate {
	struct petal_fault_effect effect;
	uint64_t due_ns; /* 0: at once */
	uint64_t mark;
	bool is_shown;
};

struct petal_sim {
	struct sim_plan plan;
	struct sim_record *record;
	bool is_child; /* only a child records marks and faults */
	bool is_running;
	struct petal_kernel *kernel;
	uint64_t pending; /* events */
	uint64_t random;  /* of getrandom(2) */
	uint64_t least_ns, more_ns;
	uint64_t keys;
	struct petal_sched_options options;
	struct sim_process *first, **end;
	struct sim_process *running; /* NULL: the scenario */
	struct sim_process *viewed;  /* by the scenario */
	struct sim_process *owner; /* of the values in the private variables */
	struct sim_fiber *booting, *spare;
	struct sim_variable {
		void *at;
		size_t bytes;
	} *variables;
	size_t variable_count, variable_bytes;
	uint8_t *first_values;
	struct petal_fault *rules, *cuts; /* for messages; that last now */
	size_t rule_count, cut_count;
	petal_sim_describer *describe;
	struct sim_history *history;
	struct sim_store *stores;
};

/* ---- sim.c ---- */

extern _Thread_local struct petal_sim *sim_current;

int sim_open(const struct sim_plan *plan, struct sim_record *shared,
	     struct petal_sim **ret_sim);
/* The function of an event must first call sim_event_begin(). */
void sim_after(struct petal_sim *sim, uint64_t delay_ns,
	       petal_kernel_call *call, void *arg, const void *bytes,
	       size_t length);
void sim_event_begin(struct petal_sim *sim);
struct sim_process *sim_find(const struct petal_sim *sim, const char *name);
/* Lets a process and its gates do all that they can do now. */
void sim_serve(struct sim_process *process);
void sim_serve_after(struct sim_process *process, uint64_t delay_ns);
void sim_crash(struct sim_process *process, uint64_t for_ns, bool with_router);
void sim_sleep(struct petal_sim *sim, uint64_t for_ns);

/* ---- network.c ---- */

int network_call(void *process, const char *name);
/* Return: when the gates of the process need the next call. */
uint64_t network_pump(struct sim_process *process);
void network_lose(struct sim_process *process, bool with_router);
/* Breaks and mends links, after a change of the cuts. */
void network_cut(struct petal_sim *sim);
void network_free(struct sim_process *process);

/* ---- store.c ---- */

/* Ends the handles of a process. @is_silent: its host is gone, so its leases have to expire. */
void store_lose(struct sim_process *process, bool is_silent);
/* Lets the calls go on that a cut has held up. */
void store_cut(struct petal_sim *sim);
void store_free(struct petal_sim *sim);

/* ---- fates.c ---- */

int sim_fault_compare(const void *a, const void *b);
/* @to, @from: the addresses of the actors, each in its own process. */
void fate_decide(struct sim_way *way, uint32_t type, struct petal_address from,
		 struct petal_address to, struct sim_fate *fate);

/* ---- record.c ---- */

struct sim_record *record_open(bool is_shared);
void record_close(struct sim_record *record);
/* Return: SIM_NOBODY also if the name is too long, or one too many. */
uint32_t record_name(struct sim_record *record, const char *name);
void record_label(const struct sim_record *record, uint32_t type, char *text,
		  size_t size);
void record_fault(struct petal_sim *sim, struct sim_fault fault);
void record_rule(struct petal_sim *sim, const struct petal_fault *rule,
		 bool has_hit);
void record_hash(struct petal_sim *sim, uint64_t word);
/* Return: a mark for the caller to fill; NULL: this run keeps none. */
struct sim_mark *record_mark(struct petal_sim *sim, enum sim_mark_kind kind,
			     uint32_t lane);
void record_alarm(struct petal_sim *sim, uint32_t lane, const char *format, ...)
	PRINTS(3);
/* Replaces control characters and invalid UTF-8. */
void sim_clean(char *text);
/* Fails the run because of the scenario itself. Return: @err. */
int sim_misuse(struct petal_sim *sim, int err, const char *format, ...)
	PRINTS(3);
int sim_lack(struct petal_sim *sim);
/* Room for the item @count of an array that only this call grows. NULL: there is no memory. */
void *sim_grow(void *items, size_t count, size_t item_bytes);

/* ---- checks.c ---- */

void history_free(struct sim_history *history);

/* ---- file.c ---- */

#define SIM_LINE_BYTES (PETAL_FAULT_TEXT_BYTES + 64)

void fault_write(const struct sim_record *record, const struct sim_fault *fault,
		 char ret_line[SIM_LINE_BYTES]);
/* Writes the last run. */
void file_write(const struct sim_record *record, uint64_t seed, FILE *file);
/* Return: whether the file is sound. If not, a sentence has been printed. */
bool file_read(struct sim_record *record, const char *path,
	       struct sim_plan *ret_plan);
/* The comments that file_write() would not write by itself. The caller frees them. */
char *file_comments(const struct sim_record *record, const char *path);

/* ---- diagram.c ---- */

void diagram_print(const struct sim_record *record);
void diagram_write(const struct sim_record *record, uint64_t seed, FILE *file);

/* ---- main.c ---- */

void sim_say(const char *format, ...) PRINTS(1);
/* Ends the parent process. */
_Noreturn void sim_give_up(void);

#endif

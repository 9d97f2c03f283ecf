/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_ACTORS_SCHED_H
#define PETAL_ACTORS_SCHED_H

#include <stdbool.h>
#include <stdint.h>

#include "actors/actor.h"
#include "actors/address.h"
#include "actors/trace.h"
#include "shm/clock.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: sched - an actor scheduler: runs many actors on a few threads of one process
 *
 * Use a scheduler for many small tasks that each have a state, such as sessions, orders or devices.
 * Each task is an actor (actors/actor.h), with a private state, and a behaviour, which is a
 * function that handles one message at a time. Behaviours can send messages to other actors, send
 * requests with time limits, set timers, and wait for file descriptors.
 *
 *    senders ---> inbox of actor a: [3][2][1]
 *                 |
 *                 v
 *    thread 0: line of actors with work: [c][b][a] ---> turn of actor a: behave(), behave()
 *    thread 1: line of actors with work: [e][d]    ---> turn of actor d: behave()
 *
 * Each thread gives one actor after the other a turn, in which the actor handles some of its
 * messages. A thread whose line is empty takes actors from the lines of other threads. Only one
 * thread at a time runs an actor, so a behaviour needs no lock for its state.
 *
 * An actor counts as slow if its last two turns took more than 0.1 ms each, and more than 20 us for
 * each message. While quick actors have work, slow actors get only one of 61 turns.
 *
 * Always true:
 * - If one actor sends several messages to another, they arrive once and in order.
 * - inbox_max limits each inbox. memory_bytes limits the memory for all messages and states. Their
 *   sizes are rounded up to powers of two, and one size gets at most three quarters of the memory.
 *   A block of 64 KiB holds one size at a time, and can take another when it is empty.
 * - A send to a full inbox returns -EAGAIN. The sender's behaviour should then return
 *   PETAL_ACTOR_LATER, so that it gets its present message again later, and can repeat the send.
 * - Actors that wait for an inbox are woken in order when it has room, which is reserved for them.
 *   While it stays full, they still run again about once a millisecond (at most 256 of them in that
 *   time), so a behaviour can also choose another receiver, or give up.
 * - An actor whose own inbox is full may exceed the limit of another inbox. So may replies, while
 *   their receiver waits for a buffer (actors/loan.h).
 * - Full memory does not deadlock a pipeline within a process. Actors that are handling a message
 *   may borrow: together less than 7 MiB beyond the limit, and 128 KiB for each thread. That is
 *   enough for any number of actors side by side, and for 14 in a row with the longest messages.
 *   It includes 1 MiB for up to 1,024 timers, monitors, open requests and kept loans. States never
 *   borrow. Each buffer of actors/loan.h may add 192 bytes.
 * - An actor's timers and answers may wait behind a backlog that needs more of them. Then one such
 *   actor at a time gets the memory to handle that backlog, up to 4 MiB and half of memory_bytes.
 * - Borrowed memory returns only when its messages are read. So where other messages flow in a
 *   cycle, the memory must hold those in flight.
 *
 * Threads: any thread may make any call, unless the call says otherwise. In this header, an
 * ordinary thread is a thread that does not run actors of this scheduler. A behaviour must not
 * block its thread for a long time.
 *
 * Crashes: a behaviour that returns an error has crashed. The actor's supervisor, which is named in
 * struct petal_sched_spec, gets a report. The actor tries the message again, until deliveries_max
 * tries have failed (default 1), and then continues with its next message. But if the actor is
 * linked to others (petal_sched_link()), the last failed try ends this actor and the linked actors.
 * To restart actors that have ended, use actors/troupe.h.
 *
 * Bulkheads: each scheduler has its own limits of memory and actors, so a full scheduler does not
 * affect another one in the same process. The threads of a scheduler run on the CPUs that the
 * caller of petal_sched_open() could use at that time (sched_setaffinity(2)).
 *
 * Other processes of this host: two schedulers can find each other if the paths in their option
 * "home" are in the same directory. petal_sched_find("stock@till") returns the address of an actor
 * in another process. The functions to send, ask, call, answer, monitor and end accept such an
 * address like a local address. For actors of other processes, some guarantees are weaker:
 * - If one of the two processes dies, messages between them may be lost.
 * - If the other process dies, its actors end with the reason -EOWNERDEAD: see
 *   petal_sched_monitor(). Requests to the dead process get no answer, and time out.
 * - If no actor has a certain name at the moment, the first sends to this name may return 0
 *   although their messages are lost.
 * - If an ordinary thread sends a message, the sender's address only identifies the thread's
 *   process.
 * - The messages in an inbox may exceed inbox_max, by up to 256 KiB.
 * - The messages and monitors of all peers together may exceed memory_bytes by a further 2 MiB
 *   to 4 MiB. Beyond that, a message that finds no memory waits, and
 *   so do the later ones of its process.
 * - So that full processes do not wait for each other, they may add more while messages wait to go
 *   out: 2 MiB, and 2 MiB times the largest number of peers so far.
 * - The last 256 KiB of a process that has ended always arrive. While they bring the excess above
 *   8 MiB and above all that living peers can add, further processes get -ETIMEDOUT.
 *
 * A scheduler can connect to up to 127 other processes, which must all belong to the same user, and
 * must trust each other.
 *
 * Other hosts (since 0.3.0): petal_sched_find("stock@till@n2") finds an actor of the process till
 * on the node n2. Both processes need a home, and a router for its directory
 * (docs/guides/actors.md). The rules for other processes apply, with these differences:
 * - A link that breaks and returns within the routers' patience is a pause. No message is lost,
 *   repeated or reordered.
 * - After a longer break, or the end of a router, monitors report the reason -EHOSTUNREACH on both
 *   hosts, and messages may be lost. The actors may still live, but their old addresses stay dead.
 *   petal_sched_find() returns new ones.
 * - A request carries the time that is left, so the clocks of the hosts need not agree.
 * - The messages in an inbox may exceed inbox_max by up to 512 KiB, or 576 KiB beside long loans.
 *
 * Large messages (since 0.4.0): a send copies up to 64 KiB. actors/loan.h has zero-copy messages of
 * up to 1 GiB, and actors/input.h gives an actor the messages of a channel.
 *
 * Traces (actors/trace.h): while an actor handles a message of a trace, all messages, requests,
 * answers and timers that it sends join the same trace. Messages about file descriptors, and
 * reports about ends and crashes, do not join this trace.
 *
 * Deterministic runs: if the option "threads" is 0, the scheduler does all its work in
 * petal_sched_run(), with the time that the caller passes. The same value of the option "seed"
 * always leads to the same run.
 *
 * Ordering: see actors/sched/inbox.h and actors/sched/tables/runq.h.
 */

struct petal_sched;
struct petal_stack;

/** struct petal_sched_blocked - a behaviour that keeps its thread for too long */
struct petal_sched_blocked {
	struct petal_address address;
	uint32_t type;   /* type of the message that blocks the thread */
	unsigned thread; /* number of the thread, from 0 on */
	/* The thread has been blocked for at least this time. */
	uint64_t for_ns;
	/*
	 * The stack of the thread (actors/stack.h), which is valid until say_blocked() returns.
	 * NULL: stack_signal is 0, or the thread did not answer.
	 */
	const struct petal_stack *stack;
};

/** struct petal_sched_span - a message of a trace was handled */
struct petal_sched_span {
	struct petal_span span; /* its reason is 0, or the reason of a crash */
	/*
	 * The actor that has handled the message, which may be an internal actor of the scheduler.
	 */
	struct petal_address address;
	uint32_t type;     /* type of the message */
	uint32_t reserved; /* 0, so that the struct can be sent as a message */
};

struct petal_sched_options {
	/* In each field except threads, 0 means the default value. */
	unsigned threads; /* 0: none, see petal_sched_run() */
	bool pinned;      /* each thread stays on one CPU */
	/* The largest number of bytes for messages and states; default 1 GiB. */
	uint64_t memory_bytes;
	uint32_t actors_max; /* the largest number of actors; default 2^20 */
	/* The largest number of waiting messages of an actor; default 1024. */
	uint32_t inbox_max;
	uint32_t turn_max; /* the largest number of messages in one turn; default 64 */
	uint32_t names_max; /* the largest number of names of actors; default 4096 */
	/* Chooses the order of the actors; only for a scheduler without threads. */
	uint64_t seed;
	/*
	 * For tests: messages are in read-only memory. If a behaviour writes to a message, even
	 * after it has returned, SIGSEGV ends the process at that instruction. This mode is slower,
	 * and AddressSanitizer does not detect reads of a message after its end.
	 */
	bool read_only;
	/*
	 * Path of a socket by which other processes find this process, such as "/run/shop/till".
	 * NULL: none. A scheduler with a home must have threads.
	 *
	 * Other processes use the last part of the path, here "till", as the name of this process:
	 * petal_sched_find("stock@till"). The name has up to 31 characters, and no '@'. If this
	 * process dies, its children by fork(2) still occupy the path until they end or call
	 * execve(2).
	 */
	const char *home;
	/*
	 * If a behaviour works on a message for longer than this time (at least 1 ms), the message
	 * counts as blocked. A thread of the scheduler, the watchdog, reports each blocked message
	 * once. 0: no watchdog.
	 */
	uint64_t blocked_ns;
	/*
	 * The watchdog calls say_blocked() in the watchdog's own thread. NULL: the watchdog only
	 * counts blocked messages.
	 */
	void (*say_blocked)(void *context,
			    const struct petal_sched_blocked *blocked);
	/*
	 * The signal by which the watchdog asks a blocked thread for its stack. 0: no stacks.
	 *
	 * actors/stack.h says which signals are possible, and how they affect a sleeping thread.
	 */
	int stack_signal;
	/*
	 * On average, one of trace_each external messages begins a trace. External messages are
	 * those from ordinary threads, and those about ready file descriptors. 0: only
	 * petal_sched_trace() begins traces.
	 */
	uint32_t trace_each;
	/*
	 * After a thread has handled a message of a trace, the thread calls say_span(), which
	 * should return soon. NULL: no function.
	 */
	void (*say_span)(void *context, const struct petal_sched_span *span);
	void *context; /* the first argument of say_blocked() and say_span() */
};

#define PETAL_SCHED_THREADS_MAX 256u
/* The largest size of a message that is no loan, and of an actor's state, in bytes. */
#define PETAL_SCHED_LENGTH_MAX 65448u
/* The largest size of the name of an actor or a process, in bytes, with its final 0. */
#define PETAL_SCHED_NAME_BYTES 32u

/** struct petal_sched_first - the first message of a new actor */
struct petal_sched_first {
	uint32_t type;     /* type of the message; 0: no message */
	uint32_t length;   /* number of bytes */
	const void *bytes; /* copied */
};

struct petal_sched_spec {
	petal_actor_behave *behave;
	/*
	 * If state_bytes is more than 0, the scheduler copies the state into memory of its own, and
	 * frees this memory when the actor ends. NULL: the state begins with zeros.
	 */
	const void *state;
	/* 0: the actor uses the caller's memory as its state. */
	uint32_t state_bytes;
	/* The largest number of tries of a message, up to 65535; default 1. */
	uint32_t deliveries_max;
	/*
	 * The supervisor is an actor that gets a report when the new actor ends, and after each
	 * crash. While the scheduler's memory is full, the supervisor gets no reports about
	 * crashes.
	 */
	struct petal_address supervisor;
	/*
	 * The actor traps exits: when a linked actor ends, or petal_sched_end() is called for this
	 * actor, the actor gets a message, and does not end.
	 */
	bool traps_exits;
	/*
	 * The new actor is linked to the actor that spawns it, as by petal_sched_link(). If an
	 * ordinary thread spawns the actor, the actor has no link, but a crash in the last try of a
	 * message still ends it.
	 */
	bool linked;
	struct petal_sched_first first;
};

/* Types of messages that the scheduler itself sends. */
/* The supervisor gets this message, a struct petal_sched_report, after a crash of an actor. */
#define PETAL_SCHED_CRASHED (PETAL_RECORD_TYPE_OURS + 0x100)
/*
 * The supervisor and all monitoring actors get this message, a struct petal_sched_report, after the
 * end of an actor.
 */
#define PETAL_SCHED_STOPPED (PETAL_RECORD_TYPE_OURS + 0x101)
/*
 * If the deadline of a request has passed without an answer, the actor that has sent the request
 * gets this message. mail->request is the number of the request.
 */
#define PETAL_SCHED_TIMEOUT (PETAL_RECORD_TYPE_OURS + 0x102)
/*
 * An actor that traps exits (traps_exits) gets this message, without bytes, after a call of
 * petal_sched_end() for the actor.
 */
#define PETAL_SCHED_END (PETAL_RECORD_TYPE_OURS + 0x103)

struct petal_sched_report {
	/* The last crash. If the actor never crashed, crash.reason is 0. */
	struct petal_actor_crash crash;
	struct petal_actor_counts counts;
	/*
	 * Why the actor has ended. 0: the actor has stopped. -ESHUTDOWN: petal_sched_end() was
	 * called. -ESRCH: the actor had already ended when another actor began to monitor it, or
	 * linked to it, so the reason is unknown. -EOWNERDEAD: the actor's process has ended.
	 * -EHOSTUNREACH: the actor's host cannot be reached. Any other value: the reason of the
	 * actor's own crash, or of the crash of a linked actor.
	 */
	int reason;
	uint32_t reserved; /* 0, so that the struct can be sent as a message */
};

struct petal_sched_counts {
	uint64_t handled; /* handled messages */
	/* How often a thread has run an actor, for up to turn_max messages. */
	uint64_t turns;
	uint64_t spawned; /* actors that were spawned */
	uint64_t ended;   /* actors that have ended */
	/* How often a thread has taken actors from the line of another thread. */
	uint64_t stolen;
	uint64_t sleeps; /* how often a thread of the scheduler has slept */
	/* Requests and answers that came after their deadline. */
	uint64_t late;
	uint64_t dead;    /* messages to actors that had ended */
	uint64_t dropped; /* messages that were dropped after their last try */
	uint64_t refused; /* sends that found no room */
	uint64_t blocked; /* messages that took longer than blocked_ns */
	uint64_t strange; /* invalid messages from other processes */
};

/**
 * petal_sched_open() - open a scheduler, and start its threads
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL          an option is out of range
 *    -ENOMEM          not enough memory
 *    another error    a negated error of pthread_create(3) or getrandom(2). With stack_signal, also
 *                     an error of petal_stack_open()
 *
 * With the option home, the call may also return one of these:
 *
 *    -EADDRINUSE      another process uses the path
 *    -EAGAIN          another process kept the directory of home locked for 10 s: see flock(2)
 *    -ENAMETOOLONG    the path is too long
 *    another error    a negated error of open(2), socket(2), bind(2) or connect(2), or an error of
 *                     petal_segment_open()
 */
int petal_sched_open(const struct petal_sched_options *options,
		     struct petal_sched **ret_sched);

/**
 * petal_sched_close() - end all threads and actors
 *
 * The actors do not handle the messages that still wait. Messages that were sent to another process
 * still leave, unless that process takes none for 20 seconds. So do sends for durable actors,
 * unless the ring confirms none for 10 seconds. A wait of 2 seconds and a loss go to stderr.
 * A behaviour must not make this call, and no other thread may use the scheduler during the call.
 */
void petal_sched_close(struct petal_sched *sched);

/**
 * petal_sched_close_within() - as petal_sched_close(), with a timeout and a result (since 0.4.0)
 * @timeout_ns: how long to wait for another process that takes no message, and likewise for a ring
 *	that confirms no send for a durable actor. 0: do not wait. PETAL_CLOCK_NEVER: wait until it
 *	takes all of them, or the process ends
 *
 * It prints nothing. During the wait for a process, those that already have all their messages see
 * this one end.
 *
 * Return: 0; -ETIMEDOUT if messages were given up; or the error of a failed send for a durable
 * actor, unless its sender is an actor that has read that error. The scheduler is closed in any
 * case.
 */
int petal_sched_close_within(struct petal_sched *sched, uint64_t timeout_ns);

/**
 * petal_sched_spawn() - create an actor, which waits for its first message
 *
 * Return: 0, or one of these:
 *
 *    -EINVAL    @spec is invalid
 *    -EAGAIN    the scheduler's memory is full at the moment
 *    -ENOSPC    the scheduler already has actors_max actors
 */
int petal_sched_spawn(struct petal_sched *sched,
		      const struct petal_sched_spec *spec,
		      struct petal_address *ret_address);

/**
 * petal_sched_self() - get the address of the actor whose behaviour makes this call; 0: the caller
 * is not a behaviour
 */
struct petal_address petal_sched_self(const struct petal_sched *sched);

/**
 * petal_sched_end() - end an actor after its present message
 *
 * The actor does not handle its waiting messages. All actors that are linked to this actor end,
 * too, with the same reason -ESHUTDOWN.
 *
 * If the actor traps exits (traps_exits), it does not end, but gets the message PETAL_SCHED_END
 * after its waiting messages, so that it can clean up and stop.
 *
 * Return: 0, or one of these:
 *
 *    -ESRCH     the actor has already ended
 *    -EAGAIN    the scheduler's memory is full, or the actor with this name is restarting
 */
int petal_sched_end(struct petal_sched *sched, struct petal_address who);

/**
 * petal_sched_name() - give an actor a name, by which other actors can find it
 * @name: up to PETAL_SCHED_NAME_BYTES - 1 characters
 *
 * When the actor has ended, another actor can get the name. An actor of a supervision tree keeps
 * its name when it is restarted: see actors/troupe.h.
 *
 * Return: 0 when the actor has the name, or one of these:
 *
 *    -EEXIST          another actor has the name
 *    -ENOSPC          names_max names are in use
 *    -ESRCH           the actor has ended
 *    -EINVAL          the name is empty
 *    -ENAMETOOLONG    the name is too long
 */
int petal_sched_name(struct petal_sched *sched, struct petal_address who,
		     const char *name);

/**
 * petal_sched_find() - find the address of the actor that has a name
 *
 * The caller should make this call once, and keep the address. For an actor of a supervision tree,
 * messages to this address always reach the actor that was started last under the name.
 *
 * The name "stock@till" means the actor stock in the process till: see home in struct
 * petal_sched_options. If the scheduler must first ask the other process, a behaviour gets -EAGAIN,
 * and should return PETAL_ACTOR_LATER to try again. An ordinary thread waits for the answer, for at
 * most a second. The name "stock@till@n2" means the same on the node n2, and may take ten seconds.
 *
 * After petal_durable_attach(), the name "account/ann" means a durable actor (actors/durable.h).
 *
 * Return: 0, or one of these:
 *
 *    -ENOENT          no actor has the name, or no process has the name after '@'
 *    -EXDEV           in the other process, the name means a durable actor. Each process reaches
 *                     those through its own handle
 *    -EAGAIN          the scheduler is asking the other process
 *    -ETIMEDOUT       the other process does not answer
 *    -ENOSPC          the scheduler is already connected to 127 other processes
 *    -PETAL_EAUTH     the other process belongs to another user
 *    -PETAL_EVERSION  the other process is of a release before 0.5.0, and must be upgraded
 *    another error    a negated error of socket(2) or connect(2)
 *
 * For another node, the call may also return one of these. The router's log has a sentence:
 *
 *    -ENOTCONN        no router runs for the directory of this scheduler's home
 *    -ENXIO           the router does not know the node
 *    -EHOSTUNREACH    the router has got no link to the node for five seconds
 *    -EACCES          the node does not export the process
 *    -PETAL_EAUTH     the routers have different keys, or a router belongs to another user, or is
 *                     of a release before 0.5.0
 *    -EINVAL          the name of one of the two processes has other characters than letters,
 *                     digits, '.', '_' and '-'
 */
int petal_sched_find(struct petal_sched *sched, const char *name,
		     struct petal_address *ret_address);

/** enum petal_sched_distance - where an actor lives. Later releases may add values */
enum petal_sched_distance {
	/* The actor lives in this process, so no message to it is lost, unless the actor ends. */
	PETAL_SCHED_HERE,
	/*
	 * The actor lives in another process of this host. If one of the two processes dies,
	 * messages may be lost.
	 */
	PETAL_SCHED_BESIDE,
	/* The actor lives on another host, so a long break of the link may also lose messages. */
	PETAL_SCHED_AFAR,
};

/**
 * petal_sched_distance() - find out where an actor lives
 *
 * Return: an enum petal_sched_distance, or -ESRCH when the actor's process has ended.
 */
int petal_sched_distance(const struct petal_sched *sched,
			 struct petal_address who);

/**
 * petal_sched_translate() - translate an address that another process has sent
 * @from: the sender of the message, mail->from
 * @address: the address in the message, which must be of an actor in the sender's process
 *
 * If a message contains an address and may come from another process, the receiver must translate
 * this address. If the message comes from this process, the call returns the same address. The
 * addresses in struct petal_mail are already translated.
 *
 * Return: the address that is valid in this process; 0: the sender's process has ended, or the
 * actor is not in the sender's process.
 */
struct petal_address petal_sched_translate(struct petal_sched *sched,
					   struct petal_address from,
					   struct petal_address address);

/**
 * petal_sched_who() - find the actor that has a name at the moment
 * @address: the address of a name
 *
 * A message from that actor contains the actor's own address, and not the address of the name. So a
 * receiver needs this call to find out whether the sender has a certain name.
 *
 * Return: the actor's own address. If @address is not the address of a name in this process, or no
 * actor has the name, the call returns @address.
 */
struct petal_address petal_sched_who(struct petal_sched *sched,
				     struct petal_address address);

/**
 * petal_sched_send() - send a message to an actor
 * @type: any type less than PETAL_RECORD_TYPE_OURS
 * @bytes: copied
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN      the inbox or the scheduler's memory is full, or the actor with this name is
 *                 restarting
 *    -ESRCH       the actor has ended
 *    -EMSGSIZE    the message is longer than PETAL_SCHED_LENGTH_MAX
 *    -EINVAL      @type is reserved
 */
int petal_sched_send(struct petal_sched *sched, struct petal_address to,
		     uint32_t type, const void *bytes, uint32_t length);

/**
 * petal_sched_forward() - pass the present message on to another actor, without copying it
 *
 * Only a behaviour may call this function, and only once for each message. If the call returns 0,
 * the behaviour must not read the message any more.
 *
 * Return: 0, -EXDEV when the message is a request from another process and @to is in a third
 * process, or an error of petal_sched_send() or petal_sched_send_loan(). After an error, the caller
 * still has the message.
 */
int petal_sched_forward(struct petal_sched *sched, struct petal_address to,
			uint32_t type);

/**
 * petal_sched_after() - set a timer, which sends a message to the calling actor
 * @delay_ns: the time until the message comes
 *
 * Only a behaviour may call this function. The message never comes too early, but may come a little
 * late.
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN      the scheduler's memory is full
 *    -EMSGSIZE    the message is too long
 *    -EINVAL      the caller is not a behaviour, @type is reserved, or @delay_ns is
 *                 PETAL_CLOCK_NEVER
 */
int petal_sched_after(struct petal_sched *sched, uint64_t delay_ns,
		      uint32_t type, const void *bytes, uint32_t length);

/**
 * petal_sched_trace() - choose the trace of the messages that the behaviour sends from now on
 * @cause: the trace of the message or request that causes these messages; copied. NULL: the
 *	messages belong to no trace
 *
 * Only a behaviour may call this function. The choice is valid until the behaviour returns. An
 * actor needs this call in three cases:
 *
 * - A request has come from another system: see petal_trace_parse().
 * - The actor answers a request later, and has stored the petal_sched_cause() of the request.
 * - The actor sets the same timer again and again. In this case, @cause should be NULL, because
 *   otherwise the timer would stay in the same trace for ever.
 *
 * Return: 0, or -EINVAL when the caller is not a behaviour.
 */
int petal_sched_trace(struct petal_sched *sched,
		      const struct petal_trace *cause);

/**
 * petal_sched_cause() - get the trace of the messages that the behaviour sends at the moment
 *
 * To pass the trace on to another system, use petal_trace_text() or petal_trace_follow().
 *
 * Return: the trace, which is valid until the behaviour returns; NULL: the messages belong to no
 * trace.
 */
const struct petal_trace *petal_sched_cause(const struct petal_sched *sched);

/** struct petal_sched_ready - a file descriptor is ready, or has failed */
struct petal_sched_ready {
	int fd;
	uint32_t events; /* as in poll(2) */
};

/**
 * petal_sched_watch() - get a message when a file descriptor is ready
 * @events: POLLIN and POLLOUT, as in poll(2). The message also comes after errors and hang-ups
 * @type: the type of the message, whose bytes are a struct petal_sched_ready
 *
 * Only a behaviour may call this function, in a scheduler with threads. Each call leads to one
 * message. To get another message, the actor must first read until the descriptor has no more data,
 * and then repeat the call.
 *
 * - The message may come although the descriptor is not ready, so the descriptor must be
 *   non-blocking.
 * - If several actors watch the same descriptor, only the last actor that made this call gets the
 *   message.
 * - The actor must call petal_sched_unwatch() before it closes the descriptor.
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN          the scheduler's memory is full
 *    -EPERM           the descriptor is of a file, which is always ready
 *    -EINVAL          an argument is invalid, the descriptor is 2^20 or higher, or the caller is
 *                     not a behaviour
 *    another error    a negated error of epoll_ctl(2) or pthread_create(3)
 */
int petal_sched_watch(struct petal_sched *sched, int fd, uint32_t events,
		      uint32_t type);

/**
 * petal_sched_unwatch() - undo petal_sched_watch()
 *
 * A message that was already sent still comes.
 *
 * Return: 0, -ENOENT when no actor watches the descriptor, or -EINVAL when the descriptor is
 * invalid.
 */
int petal_sched_unwatch(struct petal_sched *sched, int fd);

/**
 * petal_sched_ask() - send a request, and get the answer as a message
 * @timeout_ns: how long to wait for the answer. If the calling actor itself works on a request with
 *	an earlier deadline, the earlier deadline applies: see petal_sched_until().
 *	PETAL_CLOCK_NEVER: no limit
 * @ret_request: the number of the request. The answer has the same number in mail->request
 *
 * Only a behaviour may call this function. The actor gets either the answer, or the message
 * PETAL_SCHED_TIMEOUT with the number of the request. The time-out never comes too early, but may
 * come a little late.
 *
 * If the time has passed before the receiver begins to handle the request, the scheduler drops the
 * request. The scheduler may notice a few milliseconds late that the time has passed.
 *
 * Return: 0, or an error of petal_sched_send().
 */
int petal_sched_ask(struct petal_sched *sched, struct petal_address to,
		    uint32_t type, const void *bytes, uint32_t length,
		    uint64_t timeout_ns, uint32_t *ret_request);

/**
 * petal_sched_until() - set the deadline of the request on which the actor works
 * @deadline_ns: mail->deadline_ns of that request. 0: the actor does not work on a request
 *
 * Only a behaviour may call this function. The deadline is valid until the behaviour returns.
 *
 * While an actor works on a request, its own requests to other actors time out at the deadline of
 * the original request, or earlier. The scheduler takes this deadline from the message that the
 * actor is handling.
 *
 * So an actor needs this call only if it continues with one request while it handles a message that
 * belongs to another request.
 *
 * Return: 0, or -EINVAL when the caller is not a behaviour.
 */
int petal_sched_until(struct petal_sched *sched, uint64_t deadline_ns);

/**
 * petal_sched_cancel() - cancel a request
 *
 * Only a behaviour may call this function.
 *
 * Return: one of these:
 *
 *    0          neither the answer nor the time-out will come
 *    -ENOENT    the answer or the time-out has already come, or the time-out is in the inbox and
 *               will still come
 *    -EINVAL    the caller is not a behaviour
 */
int petal_sched_cancel(struct petal_sched *sched, uint32_t request);

/**
 * petal_sched_answer() - answer a request
 * @to, @request: mail->from and mail->request of the request
 *
 * An actor must answer each request once, while it handles the request or later. The asking actor
 * gets the answer even if its inbox is full. If the request has already timed out, the answer is
 * dropped.
 *
 * Return: 0, or one of these:
 *
 *    -EAGAIN      the scheduler's memory is full
 *    -ESRCH       the asking actor has ended
 *    -EMSGSIZE    the answer is longer than PETAL_SCHED_LENGTH_MAX
 *    -EINVAL      @type is reserved, or @request is 0
 */
int petal_sched_answer(struct petal_sched *sched, struct petal_address to,
		       uint32_t request, uint32_t type, const void *bytes,
		       uint32_t length);

/** struct petal_sched_reply - the answer for an ordinary thread */
struct petal_sched_reply {
	void *bytes;         /* the caller's buffer for the answer */
	uint32_t length_max; /* size of the buffer */
	uint32_t length;     /* length of the answer */
	uint32_t type;       /* type of the answer */
};

/**
 * petal_sched_call() - send a request from an ordinary thread, and wait for the answer
 * @deadline_ns: until when to wait, in monotonic time; PETAL_CLOCK_NEVER: no deadline
 * @reply: the caller must set bytes and length_max. The call sets the other fields only after a
 *	success
 *
 * A behaviour must not make this call. Before the call can send the request, it waits while the
 * inbox of @to is full, or while that actor is restarting. If the actor ends before it has handled
 * the request, the request is lost, unless the next actor gets the inbox (keeps_inbox in
 * actors/troupe.h).
 *
 * Return: 0, or one of these:
 *
 *    -ETIMEDOUT    no answer came before the deadline. The actor may have handled the request
 *    -EAGAIN       the request could not be sent before the deadline
 *    -ESRCH        the actor has ended before it answered, or an actor to which it passed the
 *                  request has ended
 *    -EHOSTUNREACH the actor's host cannot be reached. The actor may have handled the request
 *    -EMSGSIZE     the request is too long, or the answer is longer than length_max
 *    -EINVAL       an argument is invalid, or the scheduler has no threads
 */
int petal_sched_call(struct petal_sched *sched, struct petal_address to,
		     uint32_t type, const void *bytes, uint32_t length,
		     uint64_t deadline_ns, struct petal_sched_reply *reply);

/**
 * petal_sched_monitor() - get a message when an actor ends
 *
 * Only a behaviour may call this function. When @who ends, the calling actor gets the message
 * PETAL_SCHED_STOPPED, after all other messages of @who. If the actor has made this call several
 * times, it gets the same number of messages. The message also comes if @who has already ended, or
 * if the scheduler's memory is full.
 *
 * If @who is the address of a name, the call monitors the actor that has the name at the moment.
 *
 * Return: 0, -EAGAIN when the scheduler's memory is full, or -EINVAL when the caller is not a
 * behaviour.
 */
int petal_sched_monitor(struct petal_sched *sched, struct petal_address who);

/**
 * petal_sched_demonitor() - undo one call of petal_sched_monitor()
 *
 * A message that was already sent still comes.
 *
 * Return: 0, or an error of petal_sched_monitor().
 */
int petal_sched_demonitor(struct petal_sched *sched, struct petal_address who);

/**
 * petal_sched_link() - link two actors, so that a crash of one actor ends both
 * @who: the other actor
 *
 * Only a behaviour may call this function. After this call, if one of the two actors crashes in the
 * last try of a message, both actors end. So do all further actors in a chain of links. These
 * actors end at once, and do not handle their waiting messages. Nothing can undo a link.
 *
 * - If an actor stops without a crash, the linked actors continue.
 * - If an actor traps exits (traps_exits), it does not end with a linked actor. Such an actor gets
 *   the message PETAL_SCHED_STOPPED instead, after a crash and after a stop.
 * - If @who has already ended, the call has the same effect as a crash of @who with the reason
 *   -ESRCH.
 *
 * Return: 0, -EXDEV when @who is in another process, or an error of petal_sched_monitor().
 */
int petal_sched_link(struct petal_sched *sched, struct petal_address who);

/**
 * petal_sched_run() - run all actors in the caller's thread, until no message is left
 * @now_ns: the present time, which must not be less than in the previous call
 *
 * This call is only for a scheduler without threads.
 *
 * Return: the time when the next timer is due, or PETAL_CLOCK_NEVER when no timer is set.
 */
uint64_t petal_sched_run(struct petal_sched *sched, uint64_t now_ns);

/**
 * petal_sched_wait() - wait until no thread of the scheduler has work
 * @deadline_ns: until when to wait, in monotonic time; PETAL_CLOCK_NEVER: no deadline
 *
 * The call also waits until all timers have fired, even the time limits of requests that are
 * already answered. But the call does not wait for file descriptors and for other processes, which
 * may lead to new work after the call.
 *
 * Return: 0, or one of these:
 *
 *    -ETIMEDOUT    some threads still had work at the deadline
 *    -EINVAL       the caller is a behaviour, or the scheduler has no threads
 */
int petal_sched_wait(struct petal_sched *sched, uint64_t deadline_ns);

/** petal_sched_counts() - get the counts of all threads together, which may be slightly old */
void petal_sched_counts(const struct petal_sched *sched,
			struct petal_sched_counts *ret_counts);

#ifdef __cplusplus
}
#endif

#endif

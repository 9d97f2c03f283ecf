/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_RINGS_BINDINGS_PYTHON_CORE_H
#define PETAL_RINGS_BINDINGS_PYTHON_CORE_H

#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "rings/channel.h"
#include "rings/channel_hold.h"
#include "rings/channel_type.h"

/**
 * DOC: core - the module petalith._core, on which the package's classes stand
 *
 *    memoryview or array -> view -> ticket -> handle -> struct petal_channel
 *
 * Each arrow is a reference. A handle is one opening of a channel. A ticket stands for bytes in the
 * channel: a message, a request, an answer or a loan. A view exports these bytes.
 *
 * Invariant: the bytes of a ticket that has a view stay at their address, and no other program gets
 * them for a new message. The life of the view counts, and not its exports, because numpy
 * releases an export at once and keeps only the reference.
 *
 * Concurrency: the GIL protects all fields. A thread may call the library while it has the GIL and
 * the handle is not busy, or between handle_suspend() and handle_resume().
 *
 * Errors: an int is 0, a negative error of the library, or CORE_RAISED.
 */

/* A Python exception is set. */
#define CORE_RAISED (-9000)
/* The loan of another thread is in the way, or other threads have all holds. */
#define CORE_LOANED (-9001)
/* A writer has at most so many buffers. */
#define CORE_BUFFERS 1024u

/* A copy of so many bytes is cheaper than a view. */
#define CORE_COPY_BYTES 4096u
/* A copy of more bytes releases the GIL. */
#define CORE_LONG_BYTES (UINT32_C(1) << 18)

/* The most messages of one batch. */
#define CORE_BATCH 64u

#define CORE_FUNCTION(function) ((PyCFunction)(void (*)(void))(function))

/* Whether a program that asks for a view gets the channel's memory, and not a copy. */
static inline bool core_is_in_place(const struct petal_channel_message *message)
{
	return message->in_buffer && message->length > CORE_COPY_BYTES;
}

/* A worker is a thread or an asyncio task, named by its address, or one of these. */
#define WORKER_NONE 0u
#define WORKER_ENDED 1u  /* any other worker confirms its message */
#define WORKER_FAILED 2u /* its message must be delivered again */

struct handle;

/**
 * struct job - a call that may have to wait
 * @step: tries once, and waits at most @wait_ns. -ETIMEDOUT and -EINTR ask for another step.
 * @is_done: whether another thread has done the work; may be NULL
 * @timeout_ns: how long all steps may take
 * @is_try: raise a cheap BlockingIOError instead of a TimeoutError with its explanation
 */
struct job {
	int (*step)(struct handle *handle, struct job *job, uint64_t wait_ns);
	bool (*is_done)(const struct job *job);
	uint64_t timeout_ns;
	bool is_try;
};

/**
 * struct handle - one opening of a channel
 * @channel: NULL when the channel is closed and unmapped
 * @forks: the value of core_forks in the process that has opened the channel
 * @is_closed: the program has closed the handle. Views may still need the mappings.
 * @is_unfinished: RECEIVE, SERVE: the program has not confirmed or answered the last message
 * @must_abort: the close must not finish messages
 * @is_busy: a thread is in the library without the GIL
 * @step: the step that this thread runs
 * @urgent: threads that have interrupted that step, and go first
 * @napping: threads that sleep on @turn
 * @turn: a futex, which changes when a napping thread may be able to go on
 * @tickets: tickets for which the library holds bytes
 * @viewed: tickets that have a view
 * @last: the ticket of the last message, until the message is kept or finished
 * @loan: the ticket of the library's one claim
 * @discarded: acquired buffers that were dropped, and that the next send or loan frees
 * @late_ids: messages to release as soon as the handle is not busy
 * @boxes: CALL: a dict from the number of each open request to the list that gets its result
 * @has_collected: CALL: a box has got a result since a wait set has last reported that
 * @interests: what the handle's wait set watches
 * @holds: RECEIVE: the unconfirmed messages of other workers, or NULL
 * @holders: for each hold, its worker and the facts about its message
 * @task: the asyncio task for which the next call runs; WORKER_NONE: the calling thread
 * @worker: the worker that has got the last message
 * @types: of messages and of answers: the last result of petal_channel_get_type(), and its tuple
 * @declared: the tuples of the types that this program has declared, or None
 * @message: the last message
 * @batch: messages that the library has returned, but the program has not got yet
 * @undelivered: their number, which is 0 between calls unless a MemoryError has occurred
 * @lost: all messages that this subscriber has missed
 * @gaps: its messages with the field @after_gap
 */
struct handle {
	PyObject ob_base;
	struct petal_channel *channel;
	enum petal_channel_role role;
	uint64_t page_bytes;
	uint64_t forks;
	bool is_closed;
	bool is_unfinished;
	bool must_abort;

	bool is_busy;
	int (*step)(struct handle *handle, struct job *job, uint64_t wait_ns);
	uint32_t urgent;
	uint32_t napping;
	uint32_t turn;

	uint32_t tickets;
	uint32_t viewed;
	struct ticket *last;
	struct ticket *loan;
	const void *discarded[CORE_BUFFERS];
	uint32_t discarded_count;
	uint32_t *late_ids;
	size_t late_count;
	PyObject *boxes;
	bool has_collected;
	uint32_t interests;
	struct petal_channel_holds *holds;
	struct holder {
		unsigned long worker;
		uint32_t peer;
		bool again;
	} holders[PETAL_CHANNEL_HOLDS_MAX];
	uint32_t holder_count;
	unsigned long task;
	unsigned long worker;
	struct {
		const struct petal_channel_type *raw;
		PyObject *tuple;
	} types[2];
	PyObject *declared[2];

	struct petal_channel_message message;
	struct petal_channel_message batch[CORE_BATCH];
	uint32_t undelivered;
	uint64_t lost;
	uint64_t gaps;
};

/**
 * struct ticket - bytes in a channel
 * @message: the bytes. A loan has only the fields @bytes and @length.
 * @thread: a loan: the thread that has asked for it
 * @is_acquired: a loan of petal_channel_acquire()
 * @is_held: the library holds the bytes for this ticket
 * @is_spent: the ticket was sent, answered or dropped, and gives no new view
 * @is_pinned: a thread is sending or answering the ticket
 * @is_private: the pages are a copy that only this process has
 * @copy: such a copy, before it takes their place
 * @previous: @next: the list of all tickets that have a view
 */
struct ticket {
	PyObject ob_base;
	struct handle *handle;
	struct petal_channel_message message;
	unsigned long thread;
	uint32_t views;
	bool is_loan;
	bool is_acquired;
	bool is_held;
	bool is_spent;
	bool is_pinned;
	bool is_private;
	void *copy;
	struct ticket *previous;
	struct ticket *next;
};

/* core.c */
extern PyObject *core_closed_error;
extern PyTypeObject *handle_type, *ticket_type, *view_type;
/* The exception for an error of the library; @channel as for petal_channel_explain(). */
PyObject *core_error(struct petal_channel *channel, int err);
/* Raises that exception, and returns NULL. */
PyObject *core_raise(struct petal_channel *channel, int err);
/* Raises an exception, and returns CORE_RAISED. */
int core_refuse(PyObject *type, const char *text);
void core_free(void *object);
/* Converters for "O&": a path or None to bytes or NULL; an int to uint64_t. */
int core_to_path(PyObject *object, void *ret_bytes);
int core_to_u64(PyObject *object, void *ret_number);

/* handle.c */
extern PyType_Spec handle_spec;
/* Raises an exception if the handle is closed, or belongs to the parent process. */
int handle_check(const struct handle *handle);
/* Ends the wait of another thread. After 0, the caller may use the library. */
int handle_enter(struct handle *handle);
PyThreadState *handle_suspend(struct handle *handle, const struct job *job);
void handle_resume(struct handle *handle, PyThreadState *thread);
void handle_end_busy(struct handle *handle);
void handle_notify(struct handle *handle);
/* Reads seconds, None for no limit, or Ellipsis for a try. */
int job_set_timeout(struct job *job, PyObject *seconds);
/* Runs steps until one has a result. Returns that result, or CORE_RAISED for each error. */
int handle_run(struct handle *handle, struct job *job);
/* Finishes a message, now or when the handle is not busy. It runs no Python code. */
void handle_release(struct handle *handle, uint32_t id);
/* Unmaps a closed channel whose last view has gone. */
void handle_settle(struct handle *handle);

/* transfer.c: the methods of a handle that move messages */
PyObject *handle_send(struct handle *handle, PyObject *const *args,
		      Py_ssize_t count);
PyObject *handle_acquire(struct handle *handle, PyObject *const *args,
			 Py_ssize_t count);
PyObject *handle_forward(struct handle *handle, PyObject *const *args,
			 Py_ssize_t count);
PyObject *handle_arena(struct handle *handle, PyObject *unused);
PyObject *handle_loan(struct handle *handle, PyObject *const *args,
		      Py_ssize_t count);
PyObject *handle_receive(struct handle *handle, PyObject *timeout);
PyObject *handle_take(struct handle *handle, PyObject *timeout);
PyObject *handle_send_many(struct handle *handle, PyObject *args);
PyObject *handle_receive_many(struct handle *handle, PyObject *const *args,
			      Py_ssize_t count);
PyObject *handle_event(struct handle *handle, PyObject *timeout);
PyObject *handle_ask(struct handle *handle, PyObject *const *args,
		     Py_ssize_t count);
PyObject *handle_collect(struct handle *handle, PyObject *const *args,
			 Py_ssize_t count);
PyObject *handle_cancel(struct handle *handle, PyObject *number);
PyObject *handle_call(struct handle *handle, PyObject *const *args,
		      Py_ssize_t count);
PyObject *handle_flush(struct handle *handle, PyObject *timeout);
PyObject *handle_peers(struct handle *handle, PyObject *const *args,
		       Py_ssize_t count);
PyObject *ticket_reply(struct ticket *ticket, PyObject *data);
int handle_keep_last(struct handle *handle);

/* worker.c */
/* Before a receive: confirms the caller's hold, and puts another worker's message on hold. */
int worker_switch(struct handle *handle);
/* Before the close. With @finish, it confirms the holds of all workers that have not failed. */
void workers_close(struct handle *handle, bool finish);
PyObject *handle_confirm(struct handle *handle, PyObject *for_any);
PyObject *handle_retire(struct handle *handle, PyObject *has_failed);
PyObject *handle_again(struct handle *handle, void *unused);
PyObject *handle_peer(struct handle *handle, void *unused);

/* ticket.c */
extern PyType_Spec ticket_spec, view_spec;
struct ticket *ticket_new(struct handle *handle,
			  const struct petal_channel_message *message);
/* Raises an exception if the ticket's bytes may not be used any more. */
/* The ticket whose bytes an object of view_type exports. */
struct ticket *view_ticket(PyObject *view);
int ticket_check(const struct ticket *ticket);
/* Gives the bytes back if the ticket is spent and has no view. */
void ticket_settle(struct ticket *ticket);
/* A new view, or else a copy of a short message. */
PyObject *ticket_buffer(struct ticket *ticket, PyObject *unused);

/* array.c */
/* array(read_header, unpack, taken): the array in bytes or a ticket. unpack() explains failures. */
PyObject *array_of(PyObject *module, PyObject *const *args, Py_ssize_t count);
/* The array in a loan, whose _arrays.Layout is known. */
PyObject *ticket_array(struct ticket *ticket, PyObject *layout);
/* Copies an array's header to the start of a loan. */
PyObject *ticket_begin(struct ticket *ticket, PyObject *header);

/* set.c */
extern PyType_Spec set_spec;

/* pages.c */
extern uint64_t core_forks;
int pages_init(void);
void pages_add(struct ticket *ticket);
void pages_remove(struct ticket *ticket);
/*
 * Copies the pages of each view of a handle. With @replaces, the copies take the place of the
 * shared pages. false: there is no memory for that.
 */
bool pages_copy(const struct handle *handle, bool replaces);

/* look.c */
PyObject *look_list(PyObject *module, PyObject *args);
PyObject *look_at(PyObject *module, PyObject *args);
PyObject *look_quantile(PyObject *module, PyObject *args);
PyObject *handle_look(struct handle *handle, PyObject *unused);
PyObject *handle_memory(struct handle *handle, PyObject *unused);

#endif

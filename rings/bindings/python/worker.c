/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Threads or asyncio tasks that share a receiver confirm only their own messages. The library has
 * one unconfirmed message, so that of another worker goes on hold before a receive. A worker has
 * either the last message or one hold.
 */
#include "rings/bindings/python/core.h"

static unsigned long worker_self(const struct handle *handle)
{
	return handle->task ? handle->task : PyThread_get_thread_ident();
}

static struct holder *holder_find(struct handle *handle, unsigned long worker)
{
	for (uint32_t i = 0;
	     handle->holder_count && i < PETAL_CHANNEL_HOLDS_MAX; i++)
		if (handle->holders[i].worker == worker)
			return &handle->holders[i];
	return NULL;
}

static void holder_end(struct handle *handle, struct holder *holder)
{
	petal_channel_unhold(handle->channel, handle->holds,
			     (uint32_t)(holder - handle->holders),
			     holder->worker != WORKER_FAILED);
	holder->worker = WORKER_NONE;
	handle->holder_count--;
}

/* Ends the caller's hold as that of @outcome, and those that an earlier error has left. */
static int holds_settle(struct handle *handle, unsigned long outcome)
{
	struct holder *holder = holder_find(handle, worker_self(handle));
	int err;

	if (holder)
		holder->worker = outcome;
	/* If a view could not be kept, only its hold protects its buffer. */
	err = handle->is_unfinished ? 0 : handle_keep_last(handle);
	while (!err && ((holder = holder_find(handle, WORKER_ENDED)) ||
			(holder = holder_find(handle, WORKER_FAILED)))) {
		holder_end(handle, holder);
		handle_notify(handle);
	}
	return err;
}

static bool has_last(const struct handle *handle)
{
	return handle->is_unfinished && !handle->undelivered;
}

static int last_finish(struct handle *handle)
{
	return handle->last ? handle_keep_last(handle)
			    : petal_channel_release(handle->channel,
						    handle->message.id);
}

static int last_hold(struct handle *handle)
{
	int err, number = petal_channel_hold(handle->channel, &handle->holds);

	/* A channel whose file is gone cannot deliver a message again. */
	if (number < 0)
		return number == -EIDRM ? 0 : number;
	handle->holders[number] = (struct holder){ handle->worker,
						   handle->message.peer,
						   handle->message.again };
	handle->holder_count++;
	handle->is_unfinished = false;
	err = last_finish(handle);
	return err ? err : holds_settle(handle, WORKER_ENDED);
}

int worker_switch(struct handle *handle)
{
	unsigned long self = worker_self(handle);
	int err = handle->holder_count ? holds_settle(handle, WORKER_ENDED) : 0;

	if (!err && handle->worker != self && handle->worker != WORKER_ENDED &&
	    has_last(handle))
		err = last_hold(handle);
	if (!err)
		handle->worker = self;
	return err == -EUSERS && !handle->task ? CORE_LOANED : err;
}

void workers_close(struct handle *handle, bool finish)
{
	for (uint32_t i = 0; finish && i < PETAL_CHANNEL_HOLDS_MAX; i++)
		if (handle->holders[i].worker)
			holder_end(handle, &handle->holders[i]);
	petal_channel_holds_free(handle->holds);
	handle->holds = NULL;
}

static PyObject *none_unless(struct handle *handle, int err)
{
	if (!err)
		Py_RETURN_NONE;
	return err == CORE_RAISED ? NULL : core_raise(handle->channel, err);
}

PyObject *handle_confirm(struct handle *handle, PyObject *for_any)
{
	int err = handle_enter(handle);

	if (!err)
		err = holds_settle(handle, WORKER_ENDED);
	if (!err && has_last(handle) && handle->worker != WORKER_FAILED &&
	    (for_any == Py_True || handle->worker == WORKER_ENDED ||
	     handle->worker == worker_self(handle))) {
		err = last_finish(handle);
		handle->is_unfinished = err != 0;
		handle_notify(handle);
	}
	return none_unless(handle, err);
}

/* A worker that ends may have passed the last message on, so only the next call confirms that. */
PyObject *handle_retire(struct handle *handle, PyObject *has_failed)
{
	unsigned long outcome = has_failed == Py_True ? WORKER_FAILED
						      : WORKER_ENDED;
	int err;

	if (handle_enter(handle))
		return NULL;
	if (handle->worker == worker_self(handle))
		handle->worker = outcome;
	err = holds_settle(handle, outcome);
	if (!err && handle->worker == WORKER_FAILED && has_last(handle))
		err = last_hold(handle);
	handle_notify(handle);
	/* Without a free seat, the next receive or the close gives the message back. */
	return none_unless(handle, err == -EUSERS ? 0 : err);
}

PyObject *handle_again(struct handle *handle, void *unused)
{
	const struct holder *holder = holder_find(handle, worker_self(handle));

	(void)unused;
	return PyBool_FromLong(holder ? holder->again : handle->message.again);
}

PyObject *handle_peer(struct handle *handle, void *unused)
{
	const struct holder *holder = holder_find(handle, worker_self(handle));

	(void)unused;
	return PyLong_FromUnsignedLong(holder ? holder->peer
					      : handle->message.peer);
}

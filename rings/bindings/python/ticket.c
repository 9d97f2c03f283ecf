/* SPDX-License-Identifier: Apache-2.0 */
/* A ticket holds bytes in a channel, until the ticket is spent and its last view has gone. */
#include "rings/bindings/python/core.h"

#include <structmember.h>

struct view {
	PyObject ob_base;
	struct ticket *ticket;
};

struct ticket *ticket_new(struct handle *handle,
			  const struct petal_channel_message *message)
{
	struct ticket *ticket =
		(struct ticket *)PyType_GenericAlloc(ticket_type, 0);

	if (!ticket)
		return NULL;
	Py_INCREF((PyObject *)handle);
	ticket->handle = handle;
	ticket->message = *message;
	ticket->is_held = true;
	handle->tickets++;
	return ticket;
}

struct ticket *view_ticket(PyObject *view)
{
	return ((struct view *)view)->ticket;
}

int ticket_check(const struct ticket *ticket)
{
	if (!ticket->is_spent && !ticket->is_pinned)
		return handle_check(ticket->handle);
	return core_refuse(
		PyExc_ValueError,
		ticket->is_loan ? "the loan is already sent or dropped"
				: "the request is already answered or dropped");
}

void ticket_settle(struct ticket *ticket)
{
	struct handle *handle = ticket->handle;

	if (!ticket->is_held || !ticket->is_spent || ticket->is_pinned ||
	    ticket->views)
		return;
	ticket->is_held = false;
	handle->tickets--;
	/* Another thread may be inside the library. */
	if (ticket->is_acquired) {
		if (ticket->message.bytes)
			handle->discarded[handle->discarded_count++] =
				ticket->message.bytes;
		return;
	}
	if (ticket->is_loan) {
		handle->loan = NULL;
		handle_notify(handle);
		return;
	}
	if (handle->last == ticket) {
		handle->last = NULL;
		/* A release would confirm the message. */
		if (handle->is_unfinished)
			return;
	}
	handle_release(handle, ticket->message.id);
}

static void ticket_dealloc(struct ticket *ticket)
{
	ticket->is_spent = true;
	ticket_settle(ticket);
	Py_DECREF((PyObject *)ticket->handle);
	core_free(ticket);
}

static PyObject *ticket_drop(struct ticket *ticket, PyObject *unused)
{
	(void)unused;
	if (ticket->handle->last == ticket && !ticket->is_pinned)
		ticket->handle->is_unfinished = false;
	ticket->is_spent = true;
	ticket_settle(ticket);
	Py_RETURN_NONE;
}

static PyObject *view_new(struct ticket *ticket)
{
	struct view *view = (struct view *)PyType_GenericAlloc(view_type, 0);

	if (!view)
		return NULL;
	Py_INCREF((PyObject *)ticket);
	view->ticket = ticket;
	if (!ticket->views++) {
		ticket->handle->viewed++;
		pages_add(ticket);
	}
	return (PyObject *)view;
}

static void view_dealloc(struct view *view)
{
	struct ticket *ticket = view->ticket;

	if (!--ticket->views) {
		pages_remove(ticket);
		ticket->handle->viewed--;
		ticket_settle(ticket);
		handle_settle(ticket->handle);
	}
	Py_DECREF((PyObject *)ticket);
	core_free(view);
}

static int view_export(struct view *view, Py_buffer *buffer, int flags)
{
	const struct ticket *ticket = view->ticket;

	return PyBuffer_FillInfo(buffer, (PyObject *)view,
				 (void *)ticket->message.bytes,
				 ticket->message.length, !ticket->is_loan,
				 flags);
}

static PyObject *ticket_read(struct ticket *ticket, PyObject *unused)
{
	uint32_t length = ticket->message.length;
	PyObject *view, *bytes;

	(void)unused;
	if (ticket_check(ticket))
		return NULL;
	if (length <= CORE_LONG_BYTES || !ticket->message.in_buffer)
		return PyBytes_FromStringAndSize(ticket->message.bytes, length);

	/* The view holds the bytes while other threads run. */
	view = view_new(ticket);
	bytes = view ? PyBytes_FromStringAndSize(NULL, length) : NULL;
	if (bytes) {
		char *to = PyBytes_AsString(bytes);
		const void *from = ticket->message.bytes;
		PyThreadState *thread = PyEval_SaveThread();

		memcpy(to, from, length);
		PyEval_RestoreThread(thread);
	}
	Py_XDECREF(view);
	return bytes;
}

PyObject *ticket_buffer(struct ticket *ticket, PyObject *unused)
{
	if (!ticket->is_loan && !core_is_in_place(&ticket->message))
		return ticket_read(ticket, unused);
	return ticket_check(ticket) ? NULL : view_new(ticket);
}

static PyObject *ticket_shorten(struct ticket *ticket, PyObject *number)
{
	uint64_t length;

	if (!core_to_u64(number, &length) || ticket_check(ticket))
		return NULL;
	if (ticket->views)
		return PyErr_Format(
			PyExc_BufferError,
			"a view or array of the loan still exists: delete it first");
	if (!ticket->is_loan || length > ticket->message.length)
		return PyErr_Format(PyExc_ValueError,
				    "the length is %R, expected at most %u",
				    number, ticket->message.length);
	ticket->message.length = (uint32_t)length;
	Py_RETURN_NONE;
}

static PyMethodDef ticket_methods[] = {
	{ "read", CORE_FUNCTION(ticket_read), METH_NOARGS, NULL },
	{ "buffer", CORE_FUNCTION(ticket_buffer), METH_NOARGS, NULL },
	{ "array", CORE_FUNCTION(ticket_array), METH_O, NULL },
	{ "begin", CORE_FUNCTION(ticket_begin), METH_O, NULL },
	{ "reply", CORE_FUNCTION(ticket_reply), METH_O, NULL },
	{ "shorten", CORE_FUNCTION(ticket_shorten), METH_O, NULL },
	{ "drop", CORE_FUNCTION(ticket_drop), METH_NOARGS, NULL },
	{ 0 },
};

static PyMemberDef ticket_members[] = {
	{ "spent", T_BOOL, offsetof(struct ticket, is_spent), READONLY, NULL },
	{ "again", T_BOOL, offsetof(struct ticket, message.again), READONLY,
	  NULL },
	{ "peer", T_UINT, offsetof(struct ticket, message.peer), READONLY,
	  NULL },
	{ "length", T_UINT, offsetof(struct ticket, message.length), READONLY,
	  NULL },
	{ "handle", T_OBJECT, offsetof(struct ticket, handle), READONLY, NULL },
	{ 0 },
};

#define FLAGS                                            \
	(Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | \
	 Py_TPFLAGS_DISALLOW_INSTANTIATION)

static PyType_Slot ticket_slots[] = {
	{ Py_tp_dealloc, ticket_dealloc },
	{ Py_tp_methods, ticket_methods },
	{ Py_tp_members, ticket_members },
	{ 0 },
};

PyType_Spec ticket_spec = {
	.name = "petalith._core.Ticket",
	.basicsize = sizeof(struct ticket),
	.flags = FLAGS,
	.slots = ticket_slots,
};

static PyType_Slot view_slots[] = {
	{ Py_tp_dealloc, view_dealloc },
	{ Py_bf_getbuffer, view_export },
	{ 0 },
};

PyType_Spec view_spec = {
	.name = "petalith._core.View",
	.basicsize = sizeof(struct view),
	.flags = FLAGS,
	.slots = view_slots,
};

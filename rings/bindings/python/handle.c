/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A handle opens and closes a channel, and lets the threads of a program take turns on it.
 *
 * Only one thread waits in the library. A thread with other work interrupts that wait and goes
 * first. Further threads nap on a futex, which needs no care after a fork.
 */
#include "rings/bindings/python/core.h"

#include <linux/futex.h>
#include <math.h>
#include <structmember.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Python's signal handler cannot interrupt the library, so a wait looks for signals this often. */
#define SLICE_NS PETAL_MS(100)
/* Threads that wait for different things take turns of this length. */
#define TURN_NS PETAL_MS(5)

static bool is_inherited(const struct handle *handle)
{
	return handle->forks != core_forks;
}

int handle_check(const struct handle *handle)
{
	if (handle->is_closed)
		return core_refuse(core_closed_error, "the channel is closed");
	if (is_inherited(handle))
		return core_refuse(
			core_closed_error,
			"this message or request belongs to the parent process");
	return 0;
}

static void nap(struct handle *handle, uint64_t wait_ns)
{
	struct timespec time = { .tv_nsec = (long)wait_ns };
	uint32_t turn = handle->turn;
	PyThreadState *thread;

	handle->napping++;
	thread = PyEval_SaveThread();
	syscall(SYS_futex, &handle->turn, FUTEX_WAIT_PRIVATE, turn, &time);
	PyEval_RestoreThread(thread);
	handle->napping--;
}

void handle_notify(struct handle *handle)
{
	if (!handle->napping)
		return;
	handle->turn++;
	syscall(SYS_futex, &handle->turn, FUTEX_WAKE_PRIVATE, INT_MAX);
}

/* false: the busy thread never returns, because the interpreter is ending. */
static bool take_turn(struct handle *handle)
{
	while (handle->is_busy) {
		if (!Py_IsInitialized())
			return false;
		petal_channel_interrupt(handle->channel);
		handle->urgent++;
		nap(handle, SLICE_NS);
		handle->urgent--;
		if (!handle->is_busy)
			handle_notify(handle);
	}
	return true;
}

int handle_enter(struct handle *handle)
{
	if (handle_check(handle))
		return CORE_RAISED;
	if (!take_turn(handle))
		return core_refuse(core_closed_error,
				   "the interpreter is ending");
	return handle_check(handle);
}

PyThreadState *handle_suspend(struct handle *handle, const struct job *job)
{
	handle->is_busy = true;
	handle->step = job->step;
	return PyEval_SaveThread();
}

void handle_resume(struct handle *handle, PyThreadState *thread)
{
	PyEval_RestoreThread(thread);
	handle_end_busy(handle);
}

void handle_end_busy(struct handle *handle)
{
	handle->is_busy = false;
	while (handle->late_count)
		petal_channel_release(handle->channel,
				      handle->late_ids[--handle->late_count]);
	handle_notify(handle);
}

void handle_release(struct handle *handle, uint32_t id)
{
	uint32_t *ids;

	if (handle->is_closed || is_inherited(handle))
		return;
	if (!handle->is_busy) {
		petal_channel_release(handle->channel, id);
		return;
	}
	/* Without memory, the message stays until the channel is closed. */
	ids = reallocarray(handle->late_ids, handle->late_count + 1,
			   sizeof(*ids));
	if (!ids)
		return;
	ids[handle->late_count++] = id;
	handle->late_ids = ids;
	/* The other thread may wait for a writer that waits for this buffer. */
	petal_channel_interrupt(handle->channel);
}

int job_set_timeout(struct job *job, PyObject *seconds)
{
	double ns;

	job->is_try = seconds == Py_Ellipsis;
	job->timeout_ns = job->is_try ? 0 : PETAL_CHANNEL_FOREVER;
	if (job->is_try || seconds == Py_None)
		return 0;
	ns = PyFloat_AsDouble(seconds) * 1e9;
	if (ns < 0 && PyErr_Occurred())
		return CORE_RAISED;
	if (isnan(ns) || ns < 0) {
		PyErr_Format(
			PyExc_ValueError,
			"the timeout is %R, expected seconds from 0, or None",
			seconds);
		return CORE_RAISED;
	}
	if (ns < 0x1p62)
		job->timeout_ns = (uint64_t)ns;
	return 0;
}

static bool must_wait(int err)
{
	return err == -ETIMEDOUT || err == CORE_LOANED;
}

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static int run_steps(struct handle *handle, struct job *job)
{
	uint64_t begin_ns = 0, turn_ns = 0, now_ns, left_ns;
	bool is_due = true;
	int err;

	for (;;) {
		if (is_due ? handle_enter(handle) : handle_check(handle))
			return CORE_RAISED;
		if (job->is_done && job->is_done(job))
			return 0;
		err = handle->is_busy ? -ETIMEDOUT : job->step(handle, job, 0);
		if (err == -EINTR)
			continue;
		if (!must_wait(err) || !job->timeout_ns)
			return err;

		now_ns = petal_clock_now_ns();
		if (!begin_ns)
			begin_ns = now_ns;
		if (is_due)
			turn_ns = now_ns + TURN_NS;
		if (now_ns - begin_ns >= job->timeout_ns)
			return err;
		left_ns =
			least(job->timeout_ns - (now_ns - begin_ns), SLICE_NS);

		is_due = false;
		if (handle->is_busy && handle->step != job->step) {
			is_due = now_ns >= turn_ns;
			if (!is_due)
				nap(handle, least(left_ns, TURN_NS));
		} else if (handle->is_busy || handle->urgent ||
			   err == CORE_LOANED) {
			nap(handle, left_ns);
		} else if (!handle->is_closed) {
			err = job->step(handle, job, left_ns);
			if (!must_wait(err) && err != -EINTR)
				return err;
		}
		if (PyErr_CheckSignals())
			return CORE_RAISED;
	}
}

int handle_run(struct handle *handle, struct job *job)
{
	int err = run_steps(handle, job);

	if (err >= 0 || err == CORE_RAISED)
		return err;
	if (must_wait(err) && job->is_try)
		PyErr_SetNone(PyExc_BlockingIOError);
	else if (err == CORE_LOANED)
		PyErr_SetString(
			PyExc_TimeoutError,
			handle->role == PETAL_CHANNEL_RECEIVE
				? "too many other threads have unconfirmed messages"
				: "another thread has an open loan of this channel");
	else if (!handle_enter(handle))
		core_raise(handle->channel, err);
	return CORE_RAISED;
}

/* The size of the pages that mremap(2) can replace in the channel. */
static uint64_t page_bytes_of(const struct petal_channel *channel)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };

	if (!petal_channel_get_memory(channel, &memory) &&
	    (memory.pages == PETAL_CHANNEL_PAGES_RESERVED ||
	     memory.pages == PETAL_CHANNEL_PAGES_DEVICE))
		return memory.page_bytes;
	return (uint64_t)sysconf(_SC_PAGESIZE);
}

/* Reads None, or the tuple of a type, which must outlive @type. */
static bool type_read(PyObject *tuple, struct petal_channel_type *type,
		      const struct petal_channel_type **ret_type)
{
	Py_ssize_t length;

	if (tuple == Py_None)
		return true;
	*type = (struct petal_channel_type){ .size = sizeof(*type) };
	if (!PyArg_ParseTuple(tuple, "ssy#I", &type->name, &type->encoding,
			      &type->schema, &length, &type->alignment))
		return false;
	type->schema_bytes = length < INT32_MAX ? (uint32_t)length : INT32_MAX;
	*ret_type = type;
	return true;
}

static PyObject *handle_new(PyTypeObject *type, PyObject *args,
			    PyObject *keywords)
{
	struct petal_channel_setup setup = { .size = sizeof(setup) };
	PyObject *folder = NULL, *device = NULL, *declared[2];
	struct petal_channel_type types[2];
	struct petal_channel *channel = NULL;
	struct handle *handle;
	PyThreadState *thread;
	const char *name;
	int role, err;

	(void)keywords;
	if (!PyArg_ParseTuple(args, "siIO&O&O&O&O&OOiiiii", &name, &role,
			      &setup.flags, core_to_u64, &setup.bytes,
			      core_to_u64, &setup.arena_bytes, core_to_path,
			      &folder, core_to_path, &device, core_to_u64,
			      &setup.nodes, &declared[0], &declared[1],
			      &setup.history, &setup.alignment, &setup.keys,
			      &setup.key_bytes, &setup.value_bytes))
		return NULL;
	if (!type_read(declared[0], &types[0], &setup.type) ||
	    !type_read(declared[1], &types[1], &setup.answer_type)) {
		Py_XDECREF(folder);
		Py_XDECREF(device);
		return NULL;
	}
	setup.folder = folder ? PyBytes_AsString(folder) : NULL;
	setup.device = device ? PyBytes_AsString(device) : NULL;
	thread = PyEval_SaveThread();
	err = petal_channel_open_with(name, role, &setup, &channel);
	PyEval_RestoreThread(thread);
	if (err)
		core_raise(NULL, err);
	Py_XDECREF(folder);
	Py_XDECREF(device);

	handle = err ? NULL : (struct handle *)PyType_GenericAlloc(type, 0);
	if (!handle) {
		petal_channel_close(channel);
		return NULL;
	}
	handle->channel = channel;
	handle->role = role;
	handle->page_bytes = page_bytes_of(channel);
	handle->forks = core_forks;
	handle->declared[0] = Py_NewRef(declared[0]);
	handle->declared[1] = Py_NewRef(declared[1]);
	handle->boxes = PyDict_New();
	if (!handle->boxes)
		Py_CLEAR(handle);
	return (PyObject *)handle;
}

void handle_settle(struct handle *handle)
{
	/* A fork may have caught the busy thread in the middle of a change. */
	if (!handle->is_closed || handle->viewed || handle->is_busy ||
	    !handle->channel)
		return;
	if (handle->must_abort)
		petal_channel_abort(handle->channel);
	else
		petal_channel_close(handle->channel);
	handle->channel = NULL;
}

/* Without memory for the copies, the seat stays taken until the last view has gone. */
static void leave(struct handle *handle)
{
	/* A huge page also has the words in which the library gives its buffers back. */
	bool is_early = handle->page_bytes <= 65536;

	if (!pages_copy(handle, is_early))
		return;
	petal_channel_leave(handle->channel, !handle->must_abort);
	if (!is_early)
		pages_copy(handle, true);
}

static void shut(struct handle *handle, bool finish)
{
	bool is_own = !is_inherited(handle);

	if ((is_own && !take_turn(handle)) || handle->is_closed)
		return;
	handle->is_closed = true;
	handle->must_abort =
		is_own &&
		(!finish || handle->undelivered ||
		 handle->worker == WORKER_FAILED) &&
		(handle->is_unfinished ||
		 (handle->role == PETAL_CHANNEL_SERVE && handle->tickets));
	workers_close(handle, is_own && finish);
	if (is_own && handle->viewed)
		leave(handle);
	handle_settle(handle);
	handle_notify(handle);
}

static PyObject *handle_close(struct handle *handle, PyObject *finish)
{
	shut(handle, finish == Py_True);
	Py_RETURN_NONE;
}

static void warn_unconfirmed(void)
{
	PyObject *type, *error, *trace;

	PyErr_Fetch(&type, &error, &trace);
	if (PyErr_WarnEx(
		    PyExc_ResourceWarning,
		    "a channel was not closed, so its last message will come again",
		    1))
		PyErr_WriteUnraisable(NULL);
	PyErr_Restore(type, error, trace);
}

/* Only a program that says so confirms a message: it may be ending by an exception. */
static void handle_dealloc(struct handle *handle)
{
	bool is_open = !handle->is_closed;

	shut(handle, false);
	if (is_open && handle->must_abort)
		warn_unconfirmed();
	Py_XDECREF(handle->boxes);
	for (int i = 0; i < 2; i++) {
		Py_XDECREF(handle->types[i].tuple);
		Py_XDECREF(handle->declared[i]);
	}
	free(handle->late_ids);
	core_free(handle);
}

static PyObject *handle_fileno(struct handle *handle, PyObject *unused)
{
	int fd;

	(void)unused;
	if (handle_enter(handle))
		return NULL;
	fd = petal_channel_fd(handle->channel);
	return fd < 0 ? core_raise(handle->channel, fd) : PyLong_FromLong(fd);
}

static PyObject *handle_check_method(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return handle_check(handle) ? NULL : Py_NewRef(Py_None);
}

/* The tuple of the declared type, or else that of the channel's type, or None. */
static PyObject *handle_get_type(struct handle *handle, PyObject *of_answers)
{
	const struct petal_channel_type *raw;
	bool part = of_answers == Py_True;
	int err;

	if (handle->declared[part] != Py_None)
		return Py_NewRef(handle->declared[part]);
	if (handle_enter(handle))
		return NULL;
	err = petal_channel_get_type(handle->channel, part, &raw);
	if (err)
		return err == -ENODATA ? Py_NewRef(Py_None)
				       : core_raise(handle->channel, err);
	if (raw != handle->types[part].raw) {
		PyObject *tuple = Py_BuildValue("ssy#I", raw->name,
						raw->encoding, raw->schema,
						(Py_ssize_t)raw->schema_bytes,
						raw->alignment);

		if (!tuple)
			return NULL;
		Py_XDECREF(handle->types[part].tuple);
		handle->types[part].tuple = tuple;
		handle->types[part].raw = raw;
	}
	return Py_NewRef(handle->types[part].tuple);
}

static PyMethodDef methods[] = {
	{ "type", CORE_FUNCTION(handle_get_type), METH_O, NULL },
	{ "send_many", CORE_FUNCTION(handle_send_many), METH_VARARGS, NULL },
	{ "receive_many", CORE_FUNCTION(handle_receive_many), METH_FASTCALL,
	  NULL },
	{ "event", CORE_FUNCTION(handle_event), METH_O, NULL },
	{ "retire", CORE_FUNCTION(handle_retire), METH_O, NULL },
	{ "check", CORE_FUNCTION(handle_check_method), METH_NOARGS, NULL },
	{ "send", CORE_FUNCTION(handle_send), METH_FASTCALL, NULL },
	{ "acquire", CORE_FUNCTION(handle_acquire), METH_FASTCALL, NULL },
	{ "forward", CORE_FUNCTION(handle_forward), METH_FASTCALL, NULL },
	{ "arena", CORE_FUNCTION(handle_arena), METH_NOARGS, NULL },
	{ "loan", CORE_FUNCTION(handle_loan), METH_FASTCALL, NULL },
	{ "receive", CORE_FUNCTION(handle_receive), METH_O, NULL },
	{ "take", CORE_FUNCTION(handle_take), METH_O, NULL },
	{ "confirm", CORE_FUNCTION(handle_confirm), METH_O, NULL },
	{ "ask", CORE_FUNCTION(handle_ask), METH_FASTCALL, NULL },
	{ "collect", CORE_FUNCTION(handle_collect), METH_FASTCALL, NULL },
	{ "cancel", CORE_FUNCTION(handle_cancel), METH_O, NULL },
	{ "call", CORE_FUNCTION(handle_call), METH_FASTCALL, NULL },
	{ "flush", CORE_FUNCTION(handle_flush), METH_O, NULL },
	{ "peers", CORE_FUNCTION(handle_peers), METH_FASTCALL, NULL },
	{ "look", CORE_FUNCTION(handle_look), METH_NOARGS, NULL },
	{ "memory", CORE_FUNCTION(handle_memory), METH_NOARGS, NULL },
	{ "fileno", CORE_FUNCTION(handle_fileno), METH_NOARGS, NULL },
	{ "close", CORE_FUNCTION(handle_close), METH_O, NULL },
	{ 0 },
};

static PyMemberDef members[] = {
	{ "closed", T_BOOL, offsetof(struct handle, is_closed), READONLY,
	  NULL },
	{ "task", T_ULONG, offsetof(struct handle, task), 0, NULL },
	{ "is_latest", T_BOOL, offsetof(struct handle, message.is_latest),
	  READONLY, NULL },
	{ "gaps", T_ULONGLONG, offsetof(struct handle, gaps), READONLY, NULL },
	{ "lost", T_ULONGLONG, offsetof(struct handle, lost), READONLY, NULL },
	{ 0 },
};

static PyObject *handle_sent_ns(struct handle *handle, void *unused)
{
	uint64_t ns;

	(void)unused;
	if (!handle->channel ||
	    petal_channel_sent_ns(handle->channel, NULL, &ns))
		return Py_BuildValue("");
	return PyLong_FromUnsignedLongLong(ns);
}

static PyObject *handle_fd_timeout(struct handle *handle, void *unused)
{
	(void)unused;
	if (handle_enter(handle))
		return NULL;
	return PyFloat_FromDouble(
		(double)petal_channel_fd_timeout_ns(handle->channel) / 1e9);
}

static PyGetSetDef getters[] = {
	{ "fd_timeout", (getter)handle_fd_timeout, NULL, NULL, NULL },
	{ "sent_ns", (getter)handle_sent_ns, NULL, NULL, NULL },
	{ "again", (getter)handle_again, NULL, NULL, NULL },
	{ "peer", (getter)handle_peer, NULL, NULL, NULL },
	{ 0 },
};

static PyType_Slot slots[] = {
	{ Py_tp_new, handle_new },  { Py_tp_dealloc, handle_dealloc },
	{ Py_tp_methods, methods }, { Py_tp_members, members },
	{ Py_tp_getset, getters },  { 0 },
};

PyType_Spec handle_spec = {
	.name = "petalith._core.Handle",
	.basicsize = sizeof(struct handle),
	.flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE,
	.slots = slots,
};

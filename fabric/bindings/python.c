/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The module petalith._queues, on which petalith.queues stands. A Handle is a struct petal_client,
 * and a Call is a struct petal_client_call with the objects to which it points.
 *
 * A View exports the bytes of a message that is read in the ring, and a Loan those of one that is
 * written there. Memory stays mapped while it is exported: a view keeps its call, which keeps the
 * library's view. A loan with exports cannot be put, and its end leaves private memory to them.
 *
 * Threads: each handle has a lock for its client, its lists and its calls under way. A thread that
 * waits has released the GIL, and steps without it until its call ends. Otherwise pings and TLS
 * handshakes would queue for the GIL, where each thread wakes every 5 ms, and 1,000 of them take
 * all CPU time. One waiting thread polls the client's descriptor, and the others sleep on a futex
 * each. So an answer wakes only its own thread and the poller.
 *
 * Invariant: the holder of a lock calls no function of Python. So a thread may keep the GIL while
 * it waits for a lock.
 */
#include "fabric/bindings/python_module.h"

#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "actors/keys.h"
#include "actors/trace.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

/* For the main thread: a signal that comes just before a sleep does not end it. */
#define SLEEP_NS PETAL_MS(500)
/* The least wait for another thread's loan, so that a call without a timeout rarely fails. */
#define LOAN_NS PETAL_MS(250)
#define GIVE_BACK_NS PETAL_S(10)

struct taken {
	const char *data, *name; /* behind the last struct taken of the call */
	const char *originator;
	struct petal_receipt receipt;
	struct petal_trace trace;
	uint64_t key, time_ns;
	uint32_t length, redelivered;
};

struct call {
	PyObject ob_base;
	struct handle *handle;
	struct call *next,
		**place; /* in a list of the handle, which holds a reference */
	PyObject *receipts, *outputs, *request;
	char *text; /* the answer, or the sentence of a failure */
	struct taken *taken;
	const struct petal_client_message
		*view; /* of a take with PETAL_CLIENT_VIEW */
	bool is_done, is_cancelled;
	struct petal_client_call call;
};

/* A thread that waits for a call. */
struct sleeper {
	struct sleeper *next;
	const struct call *call;
	uint32_t is_woken; /* a futex */
};

struct handle {
	PyObject ob_base;
	struct petal_client *
		client; /* NULL: closed. Changes under both the GIL and the lock */
	pthread_mutex_t lock;
	pid_t pid;
	int wake_fd; /* wakes the poller */
	struct sleeper *poller, *sleepers;
	struct call *under_way, *ended;
	/* Only the GIL guards these two. */
	struct loan *loan;   /* the open one; NULL: none */
	uint32_t loan_count; /* of those that have ended; a futex */
};

struct view {
	PyObject ob_base;
	struct call *call;
};

struct loan {
	PyObject ob_base;
	struct handle *handle;
	struct petal_output output;
	pthread_t thread;
	unsigned exports;
	struct petal_client_scratch *scratch; /* for the exports after its end */
	bool is_spent;
};

static PyTypeObject *call_type, *view_type, *loan_type;

/* Threads without the GIL are its readers. So fork() and exit() find nobody inside the library. */
static pthread_rwlock_t inside =
	PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;

static void bar_threads(void)
{
	pthread_rwlock_wrlock(&inside);
}

static void admit_threads(void)
{
	pthread_rwlock_unlock(&inside);
}

static void forget_threads(void)
{
	static const pthread_rwlock_t unused =
		PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;

	memcpy(&inside, &unused, sizeof(inside));
}

static void lock(struct handle *handle)
{
	pthread_mutex_lock(&handle->lock);
}

static void unlock(struct handle *handle)
{
	pthread_mutex_unlock(&handle->lock);
}

static PyObject *refuse_closed(void)
{
	return refuse(-ECANCELED, "the client is closed");
}

static uint64_t deadline_of(uint64_t timeout_ns)
{
	uint64_t now_ns = petal_clock_now_ns();

	return timeout_ns > PETAL_CLOCK_NEVER - now_ns ? PETAL_CLOCK_NEVER
						       : now_ns + timeout_ns;
}

static int to_u64(PyObject *object, void *ret_number)
{
	*(uint64_t *)ret_number = PyLong_AsUnsignedLongLong(object);
	return *(uint64_t *)ret_number != UINT64_MAX || !PyErr_Occurred();
}

/* The end of a call. */

static void unlist(struct call *call)
{
	*call->place = call->next;
	if (call->next != NULL)
		call->next->place = call->place;
}

static void enlist(struct call **list, struct call *call)
{
	call->next = *list;
	call->place = list;
	if (*list != NULL)
		(*list)->place = &call->next;
	*list = call;
}

static void wake(struct handle *handle, struct sleeper *sleeper)
{
	if (sleeper->is_woken)
		return;
	sleeper->is_woken = 1;
	if (sleeper == handle->poller)
		eventfd_write(handle->wake_fd, 1);
	else
		syscall(SYS_futex, &sleeper->is_woken, FUTEX_WAKE_PRIVATE, 1);
}

static void free_release(struct petal_client_call *call)
{
	free(call);
}

/* If this fails, the message returns when its lease ends. */
static void give_back(struct petal_client *client,
		      const struct petal_receipt *receipt)
{
	struct release {
		struct petal_client_call call;
		struct petal_receipt receipt;
	} *release = client == NULL ? NULL : malloc(sizeof(*release));

	if (release == NULL)
		return;
	release->receipt = *receipt;
	release->call = (struct petal_client_call){
		.size = sizeof(release->call),
		.verb = PETAL_CLIENT_RELEASE,
		.deadline_ns = deadline_of(GIVE_BACK_NS),
		.done = free_release,
		.receipts = &release->receipt,
		.receipt_count = 1,
	};
	if (petal_client_start(client, &release->call) < 0)
		free(release);
}

/* The program has stopped waiting for the queue, so nobody would know that the client owns it. */
static void disown_if_cancelled(struct call *call)
{
	struct petal_client *client = call->handle->client;
	struct petal_client_call *disown;

	if (!call->is_cancelled || !call->is_done || client == NULL ||
	    call->call.verb != PETAL_CLIENT_OWN || call->call.result < 0)
		return;
	call->call.result = -EINTR;
	disown = malloc(sizeof(*disown));
	if (disown == NULL)
		return;
	*disown = (struct petal_client_call){
		.size = sizeof(*disown),
		.verb = PETAL_CLIENT_DISOWN,
		.deadline_ns = deadline_of(GIVE_BACK_NS),
		.done = free_release,
		.queue = call->call.queue,
	};
	if (petal_client_start(client, disown) < 0)
		free(disown);
}

static const char *name_of(const struct petal_client_message *message)
{
	return message->name == NULL ? "" : message->name;
}

static const char *originator_of(const struct petal_client_message *message)
{
	return message->originator == NULL ? "" : message->originator;
}

static uint32_t copied_length(const struct call *call, size_t i)
{
	return call->view != NULL ? 0 : call->call.messages[i]->length;
}

static void copy_messages(struct call *call)
{
	struct petal_client_call *c = &call->call;
	size_t count = (size_t)c->result, bytes = count * sizeof(struct taken);
	char *to;

	if ((c->flags & PETAL_CLIENT_VIEW) != 0)
		call->view = c->messages[0];
	for (size_t i = 0; i < count; i++)
		bytes += copied_length(call, i) +
			 strlen(name_of(c->messages[i])) +
			 strlen(originator_of(c->messages[i])) + 2;
	call->taken = call->is_cancelled ? NULL : malloc(bytes);
	if (call->taken == NULL) {
		for (size_t i = 0; c->verb == PETAL_CLIENT_TAKE && i < count;
		     i++)
			give_back(call->handle->client,
				  &c->messages[i]->receipt);
		c->result = call->is_cancelled ? 0 : -ENOMEM;
		return;
	}
	to = (char *)(call->taken + count);
	for (size_t i = 0; i < count; i++) {
		const struct petal_client_message *message = c->messages[i];
		uint32_t length = copied_length(call, i);

		call->taken[i] = (struct taken){
			.data = to,
			.name = to + length,
			.receipt = message->receipt,
			.key = message->key,
			.time_ns = message->time_ns,
			.length = length,
			.redelivered = message->redelivered,
		};
		if (message->trace != NULL)
			call->taken[i].trace = *message->trace;
		if (length > 0)
			memcpy(to, message->bytes, length);
		to = stpcpy(to + length, name_of(message)) + 1;
		call->taken[i].originator = to;
		to = stpcpy(to, originator_of(message)) + 1;
	}
}

static void done(struct petal_client_call *c)
{
	struct call *call = c->context;
	struct handle *handle = call->handle;
	const char *text;

	if ((c->verb == PETAL_CLIENT_TAKE || c->verb == PETAL_CLIENT_READ) &&
	    c->result > 0)
		copy_messages(call);
	text = c->result >= 0   ? c->answer
	       : c->why != NULL ? c->why
				: petal_strerror(c->result);
	if (text != NULL && (call->text = strdup(text)) == NULL)
		c->result = c->result < 0 ? c->result : -ENOMEM;
	call->is_done = true;
	disown_if_cancelled(call);
	unlist(call);
	enlist(&handle->ended, call);
	for (struct sleeper *s = handle->sleepers; s != NULL; s = s->next) {
		if (s->call == call)
			wake(handle, s);
	}
}

static struct call *pop_ended(struct handle *handle)
{
	struct call *call;

	lock(handle);
	call = handle->ended;
	if (call != NULL)
		unlist(call);
	unlock(handle);
	return call;
}

/* Lets go of the calls that have ended, or moves them into @list. */
static void sweep(struct handle *handle, PyObject *list)
{
	struct call *call;

	while ((call = pop_ended(handle)) != NULL) {
		if (list != NULL && !PyErr_Occurred())
			PyList_Append(list, (PyObject *)call);
		Py_DECREF(call);
	}
}

static void step(struct handle *handle, PyObject *list)
{
	lock(handle);
	if (handle->client != NULL)
		petal_client_step(handle->client, 0);
	unlock(handle);
	sweep(handle, list);
}

/* Releases @call. */
static PyObject *start(struct handle *handle, struct call *call)
{
	char why[512];
	int err;

	call->handle = (struct handle *)Py_NewRef((PyObject *)handle);
	if (handle->client == NULL) {
		Py_DECREF(call);
		return refuse_closed();
	}
	lock(handle);
	err = petal_client_start(handle->client, &call->call);
	if (err < 0)
		snprintf(why, sizeof(why), "%s",
			 petal_client_why(handle->client));
	else
		enlist(&handle->under_way, call);
	unlock(handle);
	if (err >= 0)
		return Py_NewRef((PyObject *)call);
	Py_DECREF(call);
	return refuse(err, why);
}

/* View. */

static PyObject *view_new(struct call *call)
{
	struct view *view = (struct view *)PyType_GenericAlloc(view_type, 0);

	if (view != NULL)
		view->call = (struct call *)Py_NewRef((PyObject *)call);
	return (PyObject *)view;
}

static int view_export(struct view *view, Py_buffer *buffer, int flags)
{
	const struct petal_client_message *message = view->call->view;

	return PyBuffer_FillInfo(buffer, (PyObject *)view,
				 (void *)message->bytes, message->length, true,
				 flags);
}

static PyObject *view_check(struct view *view, PyObject *unused)
{
	(void)unused;
	if (petal_client_view_check(view->call->view) < 0)
		return refuse(-ESTALE,
			      "the ring has reused the bytes of the message");
	Py_RETURN_NONE;
}

static void view_free(struct view *view)
{
	Py_DECREF((PyObject *)view->call);
	free_object(view);
}

static PyMethodDef view_methods[] = {
	{ "check", FUNCTION(view_check), METH_NOARGS, NULL },
	{ 0 },
};

static PyType_Slot view_slots[] = {
	{ Py_tp_dealloc, view_free },
	{ Py_tp_methods, view_methods },
	{ Py_bf_getbuffer, view_export },
	{ 0 },
};

static PyType_Spec view_spec = {
	.name = "petalith._queues.View",
	.basicsize = sizeof(struct view),
	.flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
	.slots = view_slots,
};

/* Loan. */

static bool raise_error(PyObject *type, const char *why)
{
	PyErr_SetString(type, why);
	return false;
}

static bool is_open(const struct loan *loan)
{
	return !loan->is_spent ||
	       raise_error(PyExc_ValueError,
			   "the loan is already put or dropped");
}

static bool has_no_exports(const struct loan *loan)
{
	return loan->exports == 0 ||
	       raise_error(
		       PyExc_BufferError,
		       "a view or array of the loan still exists: delete it first");
}

/* If there is no memory to detach the loan, it ends with its last export. */
static void end_loan(struct loan *loan)
{
	struct handle *handle = loan->handle;
	int err = 0;

	loan->is_spent = true;
	if (handle->loan != loan)
		return;
	lock(handle);
	if (loan->exports > 0)
		err = petal_client_detach_loan(handle->client, &loan->scratch);
	else
		petal_client_drop_loan(handle->client);
	unlock(handle);
	if (err < 0)
		return;
	handle->loan = NULL;
	handle->loan_count++;
	syscall(SYS_futex, &handle->loan_count, FUTEX_WAKE_PRIVATE, INT_MAX);
}

/* Waits until no other thread has a loan. Returns false after it has raised an exception. */
static bool await_loan(struct handle *handle, uint64_t deadline_ns)
{
	if (handle->loan == NULL)
		return true;
	deadline_ns = Py_MAX(deadline_ns, deadline_of(LOAN_NS));
	while (handle->loan != NULL) {
		uint64_t now_ns = petal_clock_now_ns();
		uint32_t seen = handle->loan_count;
		struct timespec time;
		PyThreadState *thread;

		if (pthread_equal(handle->loan->thread, pthread_self()))
			return raise_error(PyExc_BufferError,
					   "the client has an open loan");
		if (now_ns >= deadline_ns) {
			refuse(-EAGAIN,
			       "another thread still has an open loan of this client");
			return false;
		}
		time = petal_clock_timespec(
			Py_MIN(deadline_ns - now_ns, SLEEP_NS));
		thread = PyEval_SaveThread();
		syscall(SYS_futex, &handle->loan_count, FUTEX_WAIT_PRIVATE,
			seen, &time);
		PyEval_RestoreThread(thread);
		if (PyErr_CheckSignals() < 0)
			return false;
	}
	return true;
}

static int loan_export(struct loan *loan, Py_buffer *buffer, int flags)
{
	if (!is_open(loan) ||
	    PyBuffer_FillInfo(buffer, (PyObject *)loan,
			      (void *)loan->output.bytes, loan->output.length,
			      false, flags) < 0)
		return -1;
	loan->exports++;
	return 0;
}

static void loan_release(struct loan *loan, Py_buffer *buffer)
{
	(void)buffer;
	if (--loan->exports == 0 && loan->is_spent)
		end_loan(loan);
}

static PyObject *loan_put(struct loan *loan, PyObject *arguments)
{
	struct call *call = (struct call *)PyType_GenericAlloc(call_type, 0);
	struct petal_output *output = malloc(sizeof(*output));
	uint64_t timeout_ns, length;
	PyObject *started;

	if (call == NULL || output == NULL ||
	    !PyArg_ParseTuple(arguments, "O&O&", to_u64, &length, to_u64,
			      &timeout_ns) ||
	    !is_open(loan) || !has_no_exports(loan)) {
		Py_XDECREF((PyObject *)call);
		free(output);
		return PyErr_Occurred() ? NULL : PyErr_NoMemory();
	}
	*output = loan->output;
	output->length = (uint32_t)Py_MIN(length, output->length);
	call->call = (struct petal_client_call){
		.size = sizeof(call->call),
		.verb = PETAL_CLIENT_FORWARD,
		.deadline_ns = deadline_of(timeout_ns),
		.done = done,
		.context = call,
		.outputs = output,
		.output_count = 1,
	};
	started = start(loan->handle, call);
	end_loan(loan);
	return started;
}

static PyObject *loan_drop(struct loan *loan, PyObject *unused)
{
	(void)unused;
	end_loan(loan);
	Py_RETURN_NONE;
}

static void loan_free(struct loan *loan)
{
	end_loan(loan);
	petal_client_scratch_free(loan->scratch);
	Py_DECREF((PyObject *)loan->handle);
	free_object(loan);
}

static PyMethodDef loan_methods[] = {
	{ "put", FUNCTION(loan_put), METH_VARARGS, NULL },
	{ "drop", FUNCTION(loan_drop), METH_NOARGS, NULL },
	{ 0 },
};

static PyType_Slot loan_slots[] = {
	{ Py_tp_dealloc, loan_free },
	{ Py_tp_methods, loan_methods },
	{ Py_bf_getbuffer, loan_export },
	{ Py_bf_releasebuffer, loan_release },
	{ 0 },
};

static PyType_Spec loan_spec = {
	.name = "petalith._queues.Loan",
	.basicsize = sizeof(struct loan),
	.flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
	.slots = loan_slots,
};

/* Call. */

static bool is_done(const struct call *call)
{
	bool result;

	lock(call->handle);
	result = call->is_done;
	unlock(call->handle);
	return result;
}

static void enter(struct handle *handle)
{
	pthread_rwlock_rdlock(&inside);
	lock(handle);
}

static void leave(struct handle *handle)
{
	unlock(handle);
	pthread_rwlock_unlock(&inside);
}

/* Leaves the handle meanwhile. Returns -EINTR, or whether a descriptor is readable. */
static int sleep_for(struct call *call, uint64_t ns)
{
	struct handle *handle = call->handle;
	struct sleeper self = { handle->sleepers, call, 0 },
		       **place = &handle->sleepers;
	const struct timespec time =
		petal_clock_timespec(Py_MIN(ns, PETAL_S(3600)));
	struct pollfd fds[] = { { petal_client_fd(handle->client), POLLIN, 0 },
				{ handle->wake_fd, POLLIN, 0 } };
	bool polls = handle->poller == NULL, has_signal;
	eventfd_t count;

	handle->sleepers = &self;
	if (polls)
		handle->poller = &self;
	leave(handle);
	has_signal = (polls ? ppoll(fds, 2, &time, NULL)
			    : syscall(SYS_futex, &self.is_woken,
				      FUTEX_WAIT_PRIVATE, 0, &time)) < 0 &&
		     errno == EINTR;
	enter(handle);
	while (*place != &self)
		place = &(*place)->next;
	*place = self.next;
	if (polls)
		handle->poller = NULL;
	if (polls && self.is_woken)
		eventfd_read(handle->wake_fd, &count);
	return has_signal ? -EINTR : fds[0].revents != 0;
}

/* Sleeps and steps without the GIL, until the call's end, a signal or @end_ns. */
static void serve(struct call *call, uint64_t end_ns)
{
	struct handle *handle = call->handle;
	PyThreadState *thread = PyEval_SaveThread();
	bool is_main = gettid() == handle->pid, was_busy = false;
	uint64_t now_ns;

	if (is_main)
		end_ns = Py_MIN(end_ns, petal_clock_now_ns() + SLEEP_NS);
	enter(handle);
	while (!call->is_done && (now_ns = petal_clock_now_ns()) < end_ns) {
		bool is_busy = handle->poller == NULL &&
			       petal_client_polls(handle->client);
		int ready;

		/* A signal may have come between two looks, so Python has to check. */
		if (is_main && was_busy && !is_busy)
			break;
		was_busy = is_busy;
		ready = sleep_for(call, is_busy ? 0 : end_ns - now_ns);
		if (ready < 0)
			break;
		if (!call->is_done && (ready > 0 || !is_busy))
			petal_client_step(handle->client, 0);
	}
	/* Another thread has to poll now. */
	if (handle->poller == NULL && handle->sleepers != NULL)
		wake(handle, handle->sleepers);
	leave(handle);
	PyEval_RestoreThread(thread);
	sweep(handle, NULL);
}

static PyObject *call_wait(struct call *call, PyObject *timeout)
{
	uint64_t end_ns;

	if (!to_u64(timeout, &end_ns))
		return NULL;
	end_ns = deadline_of(end_ns);
	while (!is_done(call)) {
		if (PyErr_CheckSignals() < 0)
			return NULL;
		step(call->handle, NULL);
		if (is_done(call) || petal_clock_now_ns() >= end_ns)
			break;
		serve(call, end_ns);
	}
	return PyBool_FromLong(is_done(call));
}

static PyObject *call_done(struct call *call, PyObject *unused)
{
	(void)unused;
	return PyBool_FromLong(is_done(call));
}

static PyObject *record_of(const struct taken *taken)
{
	return Py_BuildValue("y#sdKs", taken->data, (Py_ssize_t)taken->length,
			     taken->name, (double)taken->time_ns / 1e9,
			     (unsigned long long)taken->key, taken->originator);
}

static PyObject *call_first(struct call *call, PyObject *unused)
{
	(void)unused;
	return is_done(call)
		       ? Py_BuildValue("KK",
				       (unsigned long long)(call->call.lsn
								    << 8 |
							    call->call.index),
				       (unsigned long long)call->call.for_ns)
		       : refuse(-EINPROGRESS, "the call is still under way");
}

static PyObject *data_of(struct call *call, const struct taken *taken)
{
	return call->view != NULL
		       ? view_new(call)
		       : PyBytes_FromStringAndSize(taken->data, taken->length);
}

static PyObject *trace_of(const struct taken *taken)
{
	return petal_trace_is_on(&taken->trace)
		       ? PyBytes_FromStringAndSize((const char *)&taken->trace,
						   sizeof(taken->trace))
		       : Py_NewRef(Py_None);
}

static PyObject *list_messages(struct call *call)
{
	int count = call->call.result;
	PyObject *list = PyList_New(count);

	for (int i = 0; list != NULL && i < count; i++) {
		const struct taken *taken = &call->taken[i];
		PyObject *fields =
			call->call.verb == PETAL_CLIENT_READ
				? record_of(taken)
				: Py_BuildValue(
					  "Ny#NIKsN", data_of(call, taken),
					  &taken->receipt,
					  (Py_ssize_t)sizeof(taken->receipt),
					  PyUnicode_DecodeFSDefault(
						  taken->name),
					  taken->redelivered,
					  (unsigned long long)taken->key,
					  taken->originator, trace_of(taken));

		if (fields == NULL || PyList_SetItem(list, i, fields) < 0)
			Py_CLEAR(list);
	}
	return list;
}

static PyObject *call_result(struct call *call, PyObject *unused)
{
	(void)unused;
	if (!is_done(call))
		return refuse(-EINPROGRESS, "the call is still under way");
	if (call->call.result < 0)
		return refuse(call->call.result,
			      call->text == NULL ? "" : call->text);
	if (call->call.verb == PETAL_CLIENT_TAKE ||
	    call->call.verb == PETAL_CLIENT_READ)
		return list_messages(call);
	return call->text == NULL ? Py_NewRef(Py_None)
				  : PyBytes_FromString(call->text);
}

static PyObject *call_cancel(struct call *call, PyObject *unused)
{
	struct petal_client *client = call->handle->client;

	(void)unused;
	lock(call->handle);
	call->is_cancelled = true;
	disown_if_cancelled(call);
	if (!call->is_done && client != NULL)
		petal_client_cancel(client, &call->call);
	while (call->is_done && call->call.verb == PETAL_CLIENT_TAKE &&
	       call->call.result > 0)
		give_back(client, &call->taken[--call->call.result].receipt);
	unlock(call->handle);
	Py_RETURN_NONE;
}

static void call_free(struct call *call)
{
	if (call->view != NULL) {
		lock(call->handle);
		petal_client_view_close(call->view);
		unlock(call->handle);
	}
	free(call->text);
	free(call->taken);
	free((void *)call->call.outputs);
	Py_XDECREF(call->receipts);
	Py_XDECREF(call->outputs);
	Py_XDECREF(call->request);
	Py_XDECREF((PyObject *)call->handle);
	free_object(call);
}

static PyMethodDef call_methods[] = {
	{ "wait", FUNCTION(call_wait), METH_O, NULL },
	{ "done", FUNCTION(call_done), METH_NOARGS, NULL },
	{ "result", FUNCTION(call_result), METH_NOARGS, NULL },
	{ "first", FUNCTION(call_first), METH_NOARGS, NULL },
	{ "cancel", FUNCTION(call_cancel), METH_NOARGS, NULL },
	{ 0 },
};

static PyType_Slot call_slots[] = {
	{ Py_tp_dealloc, call_free },
	{ Py_tp_methods, call_methods },
	{ 0 },
};

static PyType_Spec call_spec = {
	.name = "petalith._queues.Call",
	.basicsize = sizeof(struct call),
	.flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_DISALLOW_INSTANTIATION,
	.slots = call_slots,
};

/* Handle. */

static bool read_output(PyObject *fields, struct petal_output *output)
{
	PyObject *data, *trace = Py_None;

	if (!PyArg_ParseTuple(fields, "ISO&O&O&O&|O", &output->queue, &data,
			      to_u64, &output->after_ns, to_u64,
			      &output->expires_ns, to_u64, &output->key, to_u64,
			      &output->id, &trace))
		return false;
	if (PyBytes_Check(trace) &&
	    PyBytes_Size(trace) == sizeof(*output->trace))
		output->trace = (const void *)PyBytes_AsString(trace);
	output->bytes = PyBytes_AsString(data);
	/* The library refuses the largest number, so a longer message is never cut. */
	output->length =
		(uint32_t)Py_MIN((uint64_t)PyBytes_Size(data), UINT32_MAX);
	return true;
}

static bool read_outputs(struct call *call)
{
	Py_ssize_t count = PyTuple_Size(call->outputs);
	struct petal_output *outputs =
		count == 0 ? NULL : calloc((size_t)count, sizeof(*outputs));

	if (count > 0 && outputs == NULL) {
		PyErr_NoMemory();
		return false;
	}
	call->call.outputs = outputs;
	call->call.output_count = (uint32_t)count;
	for (Py_ssize_t i = 0; i < count; i++) {
		if (!read_output(PyTuple_GetItem(call->outputs, i),
				 &outputs[i]))
			return false;
	}
	return true;
}

/* The flag by which a take asks for PETAL_TAKE_KEY_BATCHES. */
#define KEY_BATCHES 0x10000u

static bool read_call(struct call *call, PyObject *arguments)
{
	struct petal_client_call *c = &call->call;
	PyObject *receipts, *outputs, *request;
	uint64_t timeout_ns, first;
	int verb;

	if (!PyArg_ParseTuple(arguments, "iO&SO!IIO&SIO&", &verb, to_u64,
			      &timeout_ns, &receipts, &PyTuple_Type, &outputs,
			      &c->queue, &c->most, to_u64, &c->for_ns, &request,
			      &c->flags, to_u64, &first))
		return false;
	if (verb == PETAL_CLIENT_LOOK && c->most == 1)
		c->until = PETAL_LOOK_ANY_SHARD;
	if ((c->flags & KEY_BATCHES) != 0)
		c->until = PETAL_TAKE_KEY_BATCHES;
	c->flags &= ~KEY_BATCHES;
	c->lsn = first >> 8;
	c->index = first & UINT8_MAX;
	call->receipts = Py_NewRef(receipts);
	call->outputs = Py_NewRef(outputs);
	call->request = Py_NewRef(request);
	c->size = sizeof(*c);
	c->verb = (enum petal_client_verb)verb;
	c->deadline_ns = deadline_of(timeout_ns);
	c->done = done;
	c->context = call;
	c->receipts = (const struct petal_receipt *)PyBytes_AsString(receipts);
	c->receipt_count = (uint32_t)((size_t)PyBytes_Size(receipts) /
				      PETAL_RECEIPT_BYTES);
	c->request = verb == PETAL_CLIENT_ASK ? PyBytes_AsString(request)
					      : NULL;
	if ((c->flags & PETAL_CLIENT_VIEW) != 0)
		c->most = 1;
	return read_outputs(call);
}

static PyObject *handle_start(struct handle *handle, PyObject *arguments)
{
	struct call *call = (struct call *)PyType_GenericAlloc(call_type, 0);

	if (call != NULL && read_call(call, arguments) &&
	    ((call->call.verb != PETAL_CLIENT_FORWARD &&
	      call->call.verb != PETAL_CLIENT_TAKE) ||
	     await_loan(handle, call->call.deadline_ns)))
		return start(handle, call);
	Py_XDECREF((PyObject *)call);
	return NULL;
}

static PyObject *handle_loan(struct handle *handle, PyObject *arguments)
{
	struct loan *loan = (struct loan *)PyType_GenericAlloc(loan_type, 0);
	struct petal_output *output;
	int err = -ECANCELED;
	char why[512] = "the client is closed";
	uint64_t length, timeout_ns;
	void *bytes;

	if (loan == NULL)
		return NULL;
	loan->handle = (struct handle *)Py_NewRef((PyObject *)handle);
	output = &loan->output;
	if (!PyArg_ParseTuple(arguments, "IO&O&O&O&O&O&", &output->queue,
			      to_u64, &length, to_u64, &output->after_ns,
			      to_u64, &output->expires_ns, to_u64, &output->key,
			      to_u64, &output->id, to_u64, &timeout_ns) ||
	    !await_loan(handle, deadline_of(timeout_ns))) {
		Py_DECREF(loan);
		return NULL;
	}
	output->length = (uint32_t)Py_MIN(length, UINT32_MAX);
	lock(handle);
	if (handle->client != NULL &&
	    (err = petal_client_loan(handle->client, output, &bytes)) < 0)
		snprintf(why, sizeof(why), "%s",
			 petal_client_why(handle->client));
	unlock(handle);
	if (err < 0) {
		Py_DECREF(loan);
		return refuse(err, why);
	}
	output->bytes = bytes;
	loan->thread = pthread_self();
	handle->loan = loan;
	return (PyObject *)loan;
}

static PyObject *handle_step(struct handle *handle, PyObject *unused)
{
	PyObject *list = PyList_New(0);

	(void)unused;
	step(handle, list);
	if (PyErr_Occurred())
		Py_CLEAR(list);
	return list;
}

static PyObject *handle_unfinished(struct handle *handle, PyObject *unused)
{
	struct call *call;

	(void)unused;
	lock(handle);
	call = handle->under_way;
	while (call != NULL && call->call.verb != PETAL_CLIENT_FORWARD)
		call = call->next;
	unlock(handle);
	return Py_NewRef(call == NULL ? Py_None : (PyObject *)call);
}

static PyObject *handle_queue(struct handle *handle, PyObject *arguments)
{
	const char *name;
	int number;

	if (!PyArg_ParseTuple(arguments, "s", &name))
		return NULL;
	if (handle->client == NULL)
		return refuse_closed();
	lock(handle);
	number = petal_client_queue(handle->client, name);
	unlock(handle);
	return PyLong_FromLong(Py_MAX(number, 0));
}

static PyObject *handle_since(struct handle *handle, PyObject *argument)
{
	unsigned long queue = PyLong_AsUnsignedLong(argument);
	uint64_t since_lsn;

	if (PyErr_Occurred() != NULL)
		return NULL;
	if (handle->client == NULL)
		return refuse_closed();
	lock(handle);
	since_lsn = petal_client_queue_since(handle->client, (uint32_t)queue);
	unlock(handle);
	return PyLong_FromUnsignedLongLong(since_lsn);
}

static PyObject *handle_seal(struct handle *handle, PyObject *arguments)
{
	struct petal_client_keys keys = { .size = sizeof(keys) };
	const char *sign, *signers;
	unsigned queue;
	char why[512];
	int err;

	if (!PyArg_ParseTuple(arguments, "Iyyy", &queue, &keys.key_file, &sign,
			      &signers))
		return NULL;
	if (handle->client == NULL)
		return refuse_closed();
	keys.sign_file = sign[0] == '\0' ? NULL : sign;
	keys.signers_file = signers[0] == '\0' ? NULL : signers;
	lock(handle);
	err = petal_client_seal(handle->client, queue, &keys);
	snprintf(why, sizeof(why), "%s", petal_client_why(handle->client));
	unlock(handle);
	return err < 0 && err != -EAGAIN ? refuse(err, why)
					 : PyBool_FromLong(err == 0);
}

static PyObject *handle_length_max(struct handle *handle, PyObject *unused)
{
	uint32_t length;

	(void)unused;
	if (handle->client == NULL)
		return refuse_closed();
	lock(handle);
	length = petal_client_length_max(handle->client);
	unlock(handle);
	return PyLong_FromUnsignedLong(length);
}

static PyObject *handle_fileno(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return handle->client == NULL
		       ? refuse_closed()
		       : PyLong_FromLong(petal_client_fd(handle->client));
}

static PyObject *handle_ring(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return handle->client == NULL ? refuse_closed()
				      : PyUnicode_FromString(petal_client_ring(
						handle->client));
}

static PyObject *handle_close(struct handle *handle, PyObject *unused)
{
	struct petal_client *client = handle->client;

	(void)unused;
	if (handle->loan != NULL)
		end_loan(handle->loan);
	if (handle->loan != NULL && !has_no_exports(handle->loan))
		return NULL;
	lock(handle);
	handle->client = NULL;
	/* A child process does not have the threads of its parent. */
	if (handle->pid != getpid())
		handle->poller = handle->sleepers = NULL;
	petal_client_close(client);
	unlock(handle);
	sweep(handle, NULL);
	Py_RETURN_NONE;
}

static void handle_free(struct handle *handle)
{
	Py_DECREF(handle_close(handle, NULL));
	if (handle->wake_fd >= 0)
		close(handle->wake_fd);
	free_object(handle);
}

static PyObject *handle_new(PyTypeObject *type, PyObject *arguments,
			    PyObject *keywords)
{
	struct petal_client_options options = { .size = sizeof(options) };
	const char *address, *level;
	struct handle *handle;
	PyThreadState *thread;
	int is_bare, err;

	(void)keywords;
	if (!PyArg_ParseTuple(arguments, "yzzzzp", &address, &options.key_id,
			      &options.key_secret, &options.ca_file, &level,
			      &is_bare))
		return NULL;
	options.flags = is_bare ? PETAL_CLIENT_BARE : 0;
	if (!read_level(level, &options.level))
		return NULL;
	handle = (struct handle *)PyType_GenericAlloc(type, 0);
	if (handle == NULL)
		return NULL;
	pthread_mutex_init(&handle->lock, NULL);
	handle->pid = getpid();
	handle->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (handle->wake_fd < 0) {
		PyErr_SetFromErrno(PyExc_OSError);
		Py_DECREF(handle);
		return NULL;
	}
	thread = PyEval_SaveThread();
	enter(handle);
	err = petal_client_open(address, &options, 0, &handle->client);
	leave(handle);
	PyEval_RestoreThread(thread);
	if (err == 0)
		return (PyObject *)handle;
	refuse(err, handle->client == NULL ? petal_strerror(err)
					   : petal_client_why(handle->client));
	Py_DECREF(handle);
	return NULL;
}

static PyMethodDef handle_methods[] = {
	{ "start", FUNCTION(handle_start), METH_VARARGS, NULL },
	{ "loan", FUNCTION(handle_loan), METH_VARARGS, NULL },
	{ "step", FUNCTION(handle_step), METH_NOARGS, NULL },
	{ "unfinished", FUNCTION(handle_unfinished), METH_NOARGS, NULL },
	{ "queue", FUNCTION(handle_queue), METH_VARARGS, NULL },
	{ "since", FUNCTION(handle_since), METH_O, NULL },
	{ "seal", FUNCTION(handle_seal), METH_VARARGS, NULL },
	{ "length_max", FUNCTION(handle_length_max), METH_NOARGS, NULL },
	{ "ring", FUNCTION(handle_ring), METH_NOARGS, NULL },
	{ "fileno", FUNCTION(handle_fileno), METH_NOARGS, NULL },
	{ "close", FUNCTION(handle_close), METH_NOARGS, NULL },
	{ 0 },
};

static PyType_Slot handle_slots[] = {
	{ Py_tp_new, handle_new },
	{ Py_tp_dealloc, handle_free },
	{ Py_tp_methods, handle_methods },
	{ 0 },
};

static PyType_Spec handle_spec = {
	.name = "petalith._queues.Handle",
	.basicsize = sizeof(struct handle),
	.flags = Py_TPFLAGS_DEFAULT,
	.slots = handle_slots,
};

/* The module. */

static PyObject *hash(PyObject *module, PyObject *data)
{
	Py_ssize_t length;
	char *bytes;

	(void)module;
	if (PyBytes_AsStringAndSize(data, &bytes, &length) < 0)
		return NULL;
	return PyLong_FromUnsignedLongLong(
		petal_keys_hash(bytes, (size_t)length));
}

static PyObject *position_of(PyObject *module, PyObject *text)
{
	struct petal_position position;
	const char *name;

	(void)module;
	if (!PyArg_Parse(text, "s", &name))
		return NULL;
	if (petal_position_of(name, &position) < 0)
		return PyErr_Format(
			PyExc_ValueError,
			"start is %R, expected the name of a message", text);
	return Py_BuildValue(
		"KK", (unsigned long long)(position.lsn << 8 | position.index),
		(unsigned long long)position.time_ns);
}

static PyObject *request_of(struct petal_spec *spec, const char *ring,
			    PyObject *queues)
{
	Py_ssize_t count = PyTuple_Size(queues);
	const char **names = calloc((size_t)count + 1, sizeof(*names));
	PyObject *request;
	char *text;
	int err;

	if (names == NULL)
		return PyErr_NoMemory();
	for (Py_ssize_t i = 0; i < count; i++) {
		if (!PyArg_Parse(PyTuple_GetItem(queues, i), "s", &names[i])) {
			free(names);
			return NULL;
		}
	}
	spec->queues = names;
	spec->queue_count = (uint32_t)count;
	err = petal_spec_request(spec, ring, &text);
	request = text == NULL ? PyErr_NoMemory()
		  : err < 0    ? refuse(err, text)
			       : PyBytes_FromString(text);
	free(text);
	free(names);
	return request;
}

static PyObject *creation(PyObject *module, PyObject *arguments)
{
	struct petal_spec spec = PETAL_SPEC_DEFAULTS;
	const char *ring, *level;
	PyObject *queues, *ids;
	int with_dead;

	(void)module;
	if (!PyArg_ParseTuple(arguments, "sO!O&O&O&OzpO&", &ring, &PyTuple_Type,
			      &queues, to_u64, &spec.data_bytes, to_u64,
			      &spec.slots, to_u64, &spec.lease_ns, &ids, &level,
			      &with_dead, to_u64, &spec.shards) ||
	    (ids != Py_None && !to_u64(ids, &spec.known_ids)))
		return NULL;
	if (level != NULL && (petal_level_parse(level, &spec.level) < 0 ||
			      spec.level < PETAL_LEVEL_MEM2))
		return refuse(-EINVAL,
			      "expected the level mem2, mem3, disk2 or disk3");
	spec.flags = with_dead ? 0 : PETAL_SPEC_NO_DEAD;
	return request_of(&spec, ring, queues);
}

static PyMethodDef functions[] = {
	{ "hash", hash, METH_O, NULL },
	{ "position_of", position_of, METH_O, NULL },
	{ "creation", creation, METH_VARARGS, NULL },
	{ 0 },
};

static struct PyModuleDef definition = {
	PyModuleDef_HEAD_INIT,
	.m_name = "petalith._queues",
	.m_doc =
		"The private part of petalith.queues that calls the C library.",
	.m_size = -1,
	.m_methods = functions,
};

static const struct constant constants[] = {
	{ "BLOCKING", PETAL_CLIENT_BLOCKING },
	{ "VIEW", PETAL_CLIENT_VIEW },
	{ "KEY_BATCHES", KEY_BATCHES },
	{ "FORWARD", PETAL_CLIENT_FORWARD },
	{ "TAKE", PETAL_CLIENT_TAKE },
	{ "READ", PETAL_CLIENT_READ },
	{ "EXTEND", PETAL_CLIENT_EXTEND },
	{ "RELEASE", PETAL_CLIENT_RELEASE },
	{ "DRAIN", PETAL_CLIENT_DRAIN },
	{ "LOOK", PETAL_CLIENT_LOOK },
	{ "ASK", PETAL_CLIENT_ASK },
	{ "OWN", PETAL_CLIENT_OWN },
	{ "DISOWN", PETAL_CLIENT_DISOWN },
	{ "RECEIPTS_MAX", PETAL_CLIENT_RECEIPTS_MAX },
	{ "OUTPUTS_MAX", PETAL_CLIENT_OUTPUTS_MAX },
	{ "TAKE_MAX", PETAL_CLIENT_TAKE_MAX },
	{ 0 },
};

static void watch_process(void)
{
	pthread_atfork(bar_threads, admit_threads, forget_threads);
	atexit(bar_threads);
}

static bool add_type(PyObject *module, PyType_Spec *spec, PyTypeObject **type)
{
	*type = (PyTypeObject *)PyType_FromSpec(spec);
	return *type != NULL && PyModule_AddType(module, *type) == 0;
}

PyMODINIT_FUNC PyInit__queues(void);

PyMODINIT_FUNC PyInit__queues(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	PyObject *module = make_module(&definition, &handle_spec, constants);

	if (module == NULL)
		return NULL;
	pthread_once(&once, watch_process);
	if (!add_type(module, &call_spec, &call_type) ||
	    !add_type(module, &view_spec, &view_type) ||
	    !add_type(module, &loan_spec, &loan_type))
		Py_CLEAR(module);
	return module;
}

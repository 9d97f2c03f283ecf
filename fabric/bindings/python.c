/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The module petalith._queues, on which petalith.queues stands. A Handle is a struct petal_client,
 * and a Call is a struct petal_client_call with the objects to which it points.
 *
 * Threads: the GIL protects everything, because no step of the client waits. Any thread may step.
 * One waiting thread polls the client's descriptor, and the others sleep on a futex
 * each. So an answer wakes only its own thread and the poller.
 *
 * Invariant: no Python code runs inside the library, where it could let another thread in. So
 * done() drops no reference, and makes no object that the garbage collector tracks.
 */
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "actors/keys.h"
#include "fabric/client.h"
#include "shm/clock.h"
#include "shm/error.h"

/* A signal that comes just before a sleep does not end it. */
#define SLEEP_NS PETAL_MS(500)
#define GIVE_BACK_NS PETAL_S(10)

#define FUNCTION(function) ((PyCFunction)(void (*)(void))(function))

struct taken {
	PyObject *data, *name;
	struct petal_receipt receipt;
	uint64_t key;
	uint32_t redelivered;
};

struct call {
	PyObject ob_base;
	struct handle *handle;
	struct call *next,
		**place; /* in a list of the handle, which holds a reference */
	PyObject *receipts, *outputs, *request;
	PyObject *text; /* the answer, or the sentence of a failure */
	struct taken *taken;
	unsigned taken_count;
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
	struct petal_client *client; /* NULL: closed */
	pid_t pid;
	int wake_fd; /* wakes the poller */
	struct sleeper *poller, *sleepers;
	struct call *under_way, *ended;
};

static PyTypeObject *call_type;

static void free_object(void *object)
{
	PyObject *type = (PyObject *)Py_TYPE((PyObject *)object);

	PyObject_Free(object);
	Py_DECREF(type);
}

/* The package turns this into its own exceptions. */
static PyObject *refuse(int err, const char *why)
{
	PyObject *arguments =
		Py_BuildValue("iN", -err, PyUnicode_DecodeFSDefault(why));

	if (arguments != NULL)
		PyErr_SetObject(PyExc_OSError, arguments);
	Py_XDECREF(arguments);
	return NULL;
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

static bool copy_message(const struct petal_client_message *message,
			 struct taken *ret_taken)
{
	*ret_taken = (struct taken){
		.data = PyBytes_FromStringAndSize(message->bytes,
						  message->length),
		.name = PyUnicode_DecodeFSDefault(
			message->name == NULL ? "" : message->name),
		.receipt = message->receipt,
		.key = message->key,
		.redelivered = message->redelivered,
	};
	return ret_taken->data != NULL && ret_taken->name != NULL;
}

static void copy_messages(struct call *call)
{
	struct petal_client_call *c = &call->call;
	unsigned count = (unsigned)c->result;
	bool is_good = !call->is_cancelled &&
		       (call->taken = calloc(count, sizeof(*call->taken))) !=
			       NULL;

	for (unsigned i = 0; is_good && i < count; i++)
		is_good = copy_message(c->messages[i],
				       &call->taken[call->taken_count++]);
	if (is_good)
		return;
	for (unsigned i = 0; i < count; i++)
		give_back(call->handle->client, &c->messages[i]->receipt);
	c->result = call->is_cancelled ? 0 : -ENOMEM;
}

static void done(struct petal_client_call *c)
{
	struct call *call = c->context;
	struct handle *handle = call->handle;
	PyObject *type, *value, *trace;
	const char *text;

	PyErr_Fetch(&type, &value, &trace);
	if (c->verb == PETAL_CLIENT_TAKE && c->result > 0)
		copy_messages(call);
	text = c->result >= 0   ? c->answer
	       : c->why != NULL ? c->why
				: petal_strerror(c->result);
	if (text != NULL)
		call->text = PyBytes_FromString(text);
	PyErr_Restore(type, value, trace);
	call->is_done = true;
	unlist(call);
	enlist(&handle->ended, call);
	for (struct sleeper *s = handle->sleepers; s != NULL; s = s->next) {
		if (s->call == call)
			wake(handle, s);
	}
}

/* Lets go of the calls that have ended, or moves them into @list. */
static void sweep(struct handle *handle, PyObject *list)
{
	struct call *call;

	while ((call = handle->ended) != NULL) {
		unlist(call);
		if (list != NULL && !PyErr_Occurred())
			PyList_Append(list, (PyObject *)call);
		Py_DECREF(call);
	}
}

static void step(struct handle *handle, PyObject *list)
{
	if (handle->client != NULL)
		petal_client_step(handle->client, 0);
	sweep(handle, list);
}

/* Call. */

static void sleep_for(struct call *call, uint64_t ns)
{
	struct handle *handle = call->handle;
	struct sleeper self = { handle->sleepers, call, 0 },
		       **place = &handle->sleepers;
	const struct timespec time = petal_clock_timespec(ns);
	struct pollfd fds[] = { { petal_client_fd(handle->client), POLLIN, 0 },
				{ handle->wake_fd, POLLIN, 0 } };
	bool polls = handle->poller == NULL;
	PyThreadState *thread;
	eventfd_t count;

	handle->sleepers = &self;
	if (polls)
		handle->poller = &self;
	thread = PyEval_SaveThread();
	if (polls)
		ppoll(fds, 2, &time, NULL);
	else
		syscall(SYS_futex, &self.is_woken, FUTEX_WAIT_PRIVATE, 0,
			&time);
	PyEval_RestoreThread(thread);
	while (*place != &self)
		place = &(*place)->next;
	*place = self.next;
	if (polls)
		handle->poller = NULL;
	if (polls && self.is_woken)
		eventfd_read(handle->wake_fd, &count);
}

/* Before a thread stops waiting, it asks another one to poll. */
static void hand_over(struct handle *handle)
{
	if (handle->poller == NULL && handle->sleepers != NULL)
		wake(handle, handle->sleepers);
}

static PyObject *call_wait(struct call *call, PyObject *timeout)
{
	uint64_t end_ns;
	int err = 0;

	if (!to_u64(timeout, &end_ns))
		return NULL;
	end_ns = deadline_of(end_ns);
	while (!call->is_done && (err = PyErr_CheckSignals()) == 0) {
		uint64_t now_ns;

		step(call->handle, NULL);
		now_ns = petal_clock_now_ns();
		if (call->is_done || now_ns >= end_ns)
			break;
		sleep_for(call, end_ns - now_ns < SLEEP_NS ? end_ns - now_ns
							   : SLEEP_NS);
	}
	hand_over(call->handle);
	return err < 0 ? NULL : PyBool_FromLong(call->is_done);
}

static PyObject *call_done(struct call *call, PyObject *unused)
{
	(void)unused;
	return PyBool_FromLong(call->is_done);
}

static PyObject *list_messages(const struct call *call)
{
	PyObject *list = PyList_New(call->call.result);

	for (int i = 0; list != NULL && i < call->call.result; i++) {
		const struct taken *taken = &call->taken[i];
		PyObject *fields = Py_BuildValue(
			"Oy#OIK", taken->data, &taken->receipt,
			(Py_ssize_t)sizeof(taken->receipt), taken->name,
			taken->redelivered, (unsigned long long)taken->key);

		if (fields == NULL || PyList_SetItem(list, i, fields) < 0)
			Py_CLEAR(list);
	}
	return list;
}

static PyObject *call_result(struct call *call, PyObject *unused)
{
	(void)unused;
	if (!call->is_done)
		return refuse(-EINPROGRESS, "the call is still under way");
	if (call->call.result < 0)
		return refuse(
			call->call.result,
			call->text == NULL ? "" : PyBytes_AsString(call->text));
	if (call->call.verb == PETAL_CLIENT_TAKE)
		return list_messages(call);
	return Py_NewRef(call->text == NULL ? Py_None : call->text);
}

static PyObject *call_cancel(struct call *call, PyObject *unused)
{
	struct petal_client *client = call->handle->client;

	(void)unused;
	call->is_cancelled = true;
	if (!call->is_done && client != NULL)
		petal_client_cancel(client, &call->call);
	while (call->is_done && call->call.verb == PETAL_CLIENT_TAKE &&
	       call->call.result > 0)
		give_back(client, &call->taken[--call->call.result].receipt);
	Py_RETURN_NONE;
}

static void call_free(struct call *call)
{
	for (unsigned i = 0; i < call->taken_count; i++) {
		Py_XDECREF(call->taken[i].data);
		Py_XDECREF(call->taken[i].name);
	}
	free(call->taken);
	free((void *)call->call.outputs);
	Py_XDECREF(call->receipts);
	Py_XDECREF(call->outputs);
	Py_XDECREF(call->request);
	Py_XDECREF(call->text);
	Py_XDECREF((PyObject *)call->handle);
	free_object(call);
}

static PyMethodDef call_methods[] = {
	{ "wait", FUNCTION(call_wait), METH_O, NULL },
	{ "done", FUNCTION(call_done), METH_NOARGS, NULL },
	{ "result", FUNCTION(call_result), METH_NOARGS, NULL },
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
	PyObject *data;

	if (!PyArg_ParseTuple(fields, "ISO&O&O&O&", &output->queue, &data,
			      to_u64, &output->after_ns, to_u64,
			      &output->expires_ns, to_u64, &output->key, to_u64,
			      &output->id))
		return false;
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

static bool read_call(struct call *call, PyObject *arguments)
{
	struct petal_client_call *c = &call->call;
	PyObject *receipts, *outputs, *request;
	uint64_t timeout_ns;
	int verb;

	if (!PyArg_ParseTuple(arguments, "iO&SO!IIO&S", &verb, to_u64,
			      &timeout_ns, &receipts, &PyTuple_Type, &outputs,
			      &c->queue, &c->most, to_u64, &c->for_ns,
			      &request))
		return false;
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
	return read_outputs(call);
}

static PyObject *handle_start(struct handle *handle, PyObject *arguments)
{
	struct call *call = (struct call *)PyType_GenericAlloc(call_type, 0);
	int err;

	if (call == NULL || !read_call(call, arguments)) {
		Py_XDECREF((PyObject *)call);
		return NULL;
	}
	call->handle = (struct handle *)Py_NewRef((PyObject *)handle);
	err = handle->client == NULL
		      ? -ECANCELED
		      : petal_client_start(handle->client, &call->call);
	if (err < 0) {
		Py_DECREF(call);
		return err == -ECANCELED
			       ? refuse_closed()
			       : refuse(err, petal_client_why(handle->client));
	}
	enlist(&handle->under_way, call);
	return Py_NewRef((PyObject *)call);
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
	struct call *call = handle->under_way;

	(void)unused;
	while (call != NULL && call->call.verb != PETAL_CLIENT_FORWARD)
		call = call->next;
	return Py_NewRef(call == NULL ? Py_None : (PyObject *)call);
}

static PyObject *handle_queue(struct handle *handle, PyObject *arguments)
{
	const char *name;

	if (!PyArg_ParseTuple(arguments, "s", &name))
		return NULL;
	return handle->client == NULL
		       ? refuse_closed()
		       : PyLong_FromLong(Py_MAX(
				 petal_client_queue(handle->client, name), 0));
}

static PyObject *handle_length_max(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return handle->client == NULL
		       ? refuse_closed()
		       : PyLong_FromUnsignedLong(
				 petal_client_length_max(handle->client));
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
	handle->client = NULL;
	/* A child process does not have the threads of its parent. */
	if (handle->pid != getpid())
		handle->poller = handle->sleepers = NULL;
	petal_client_close(client);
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
	int err;

	(void)keywords;
	if (!PyArg_ParseTuple(arguments, "yzzzz", &address, &options.key_id,
			      &options.key_secret, &options.ca_file, &level))
		return NULL;
	if (level != NULL && petal_level_parse(level, &options.level) < 0)
		return PyErr_Format(
			PyExc_ValueError,
			"the level is '%s', expected local, mem2, mem3, disk2 or disk3",
			level);
	handle = (struct handle *)PyType_GenericAlloc(type, 0);
	if (handle == NULL)
		return NULL;
	handle->pid = getpid();
	handle->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (handle->wake_fd < 0) {
		PyErr_SetFromErrno(PyExc_OSError);
		Py_DECREF(handle);
		return NULL;
	}
	thread = PyEval_SaveThread();
	err = petal_client_open(address, &options, 0, &handle->client);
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
	{ "step", FUNCTION(handle_step), METH_NOARGS, NULL },
	{ "unfinished", FUNCTION(handle_unfinished), METH_NOARGS, NULL },
	{ "queue", FUNCTION(handle_queue), METH_VARARGS, NULL },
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

static PyMethodDef functions[] = { { "hash", hash, METH_O, NULL }, { 0 } };

static struct PyModuleDef definition = {
	PyModuleDef_HEAD_INIT,
	.m_name = "petalith._queues",
	.m_doc =
		"The private part of petalith.queues that calls the C library.",
	.m_size = -1,
	.m_methods = functions,
};

static bool add_constants(PyObject *module)
{
	static const struct {
		const char *name;
		long value;
	} constants[] = {
		{ "FORWARD", PETAL_CLIENT_FORWARD },
		{ "TAKE", PETAL_CLIENT_TAKE },
		{ "EXTEND", PETAL_CLIENT_EXTEND },
		{ "RELEASE", PETAL_CLIENT_RELEASE },
		{ "DRAIN", PETAL_CLIENT_DRAIN },
		{ "LOOK", PETAL_CLIENT_LOOK },
		{ "ASK", PETAL_CLIENT_ASK },
		{ "RECEIPTS_MAX", PETAL_CLIENT_RECEIPTS_MAX },
		{ "OUTPUTS_MAX", PETAL_CLIENT_OUTPUTS_MAX },
		{ "TAKE_MAX", PETAL_CLIENT_TAKE_MAX },
	};

	for (size_t i = 0; i < sizeof(constants) / sizeof(constants[0]); i++)
		if (PyModule_AddIntConstant(module, constants[i].name,
					    constants[i].value))
			return false;
	return true;
}

PyMODINIT_FUNC PyInit__queues(void);

PyMODINIT_FUNC PyInit__queues(void)
{
	PyObject *module = PyModule_Create(&definition);
	PyObject *handle_type = PyType_FromSpec(&handle_spec);

	call_type = (PyTypeObject *)PyType_FromSpec(&call_spec);
	if (module == NULL || handle_type == NULL || call_type == NULL ||
	    !add_constants(module) ||
	    PyModule_AddType(module, (PyTypeObject *)handle_type) ||
	    PyModule_AddType(module, call_type))
		Py_CLEAR(module);
	Py_XDECREF(handle_type);
	return module;
}

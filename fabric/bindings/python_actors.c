/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The module petalith._actors, on which petalith.actors stands. A Handle is a struct petal_durable.
 *
 * No function here waits or releases the GIL: the package sleeps on the handle's descriptor, and
 * lets one thread at a time use a handle. A turn's results arrive as one tuple when its method has
 * returned, so a failed method has left nothing behind.
 */
#include "fabric/bindings/python_module.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fabric/actors.h"
#include "shm/error.h"

enum action {
	ACTION_SEND,
	ACTION_ASK,
	ACTION_PUT,
	ACTION_TIMER,
	ACTION_DELETE
};

struct handle {
	PyObject ob_base;
	struct petal_durable *durable; /* NULL: closed */
	PyObject *handlers;            /* a list, which keeps them alive */
	bool is_stepping, is_stopping;
};

struct call {
	struct petal_durable_call call;
	struct petal_trace trace;
	PyObject *done, *each;
};

static PyObject *bytes_of(const void *bytes, uint32_t length)
{
	return PyBytes_FromStringAndSize(length == 0 ? "" : bytes, length);
}

static bool is_open(const struct handle *handle)
{
	if (handle->durable == NULL)
		refuse(-ECANCELED, "the handle is closed");
	return handle->durable != NULL;
}

static PyObject *outcome(const struct handle *handle, int err)
{
	return err < 0 ? refuse(err, petal_durable_why(handle->durable))
		       : Py_NewRef(Py_None);
}

static PyObject *bytes_of_failure(const struct petal_failure *failure)
{
	return PyBytes_FromFormat("%s%c%c%s%c%s", failure->text, 0,
				  failure->cause + 1, failure->type, 0,
				  failure->fields);
}

/* Turns. */

/* A call that the library refuses fails the turn by itself. */
static bool act(struct petal_turn *turn, PyObject *fields)
{
	const char *to, *method, *bytes, *then;
	unsigned long long number, every_ns;
	Py_ssize_t length;
	int action;

	if (!PyArg_ParseTuple(fields, "issy#sKK", &action, &to, &method, &bytes,
			      &length, &then, &number, &every_ns))
		return false;
	if (action == ACTION_SEND)
		petal_turn_send(turn, to, method, bytes, (size_t)length);
	else if (action == ACTION_ASK)
		petal_turn_ask(turn, to, method, bytes, (size_t)length, then,
			       number);
	else if (action == ACTION_PUT)
		petal_turn_put(turn, to, bytes, (size_t)length);
	else if (action == ACTION_TIMER)
		petal_turn_schedule(turn, to, method, number, every_ns, bytes,
				    (size_t)length);
	else
		petal_turn_delete(turn);
	return true;
}

/* A text with a zero byte or a lone surrogate is a mistake of the method, not of the worker. */
static int fail_by_exception(struct petal_turn *turn)
{
	PyErr_Clear();
	petal_turn_fail(
		turn,
		"ValueError: a name contains a zero byte, or is not valid Unicode");
	return -EINVAL;
}

/* @error: its text, its class and its fields, with a 0 after each. */
static void fail(struct petal_turn *turn, const char *error, Py_ssize_t length)
{
	const char *type = error + strlen(error) + 1;

	if (type >= error + length)
		return;
	petal_turn_fail(turn, "%s", error);
	petal_turn_describe(turn, type, type + strlen(type) + 1);
}

static int conclude_failure(struct petal_turn *turn, PyObject *fields)
{
	PyObject *error = PyList_GetItem(fields, 1);
	PyObject *pause = PyList_GetItem(fields, 2);
	PyObject *state = PyList_GetItem(fields, 3);

	fail(turn, PyBytes_AsString(error), PyBytes_Size(error));
	if (state != Py_None)
		petal_turn_save(turn, PyBytes_AsString(state),
				(size_t)PyBytes_Size(state));
	return pause == Py_None
		       ? (int)PyLong_AsLong(PyList_GetItem(fields, 0))
		       : petal_turn_retry(turn,
					  PyLong_AsUnsignedLongLongMask(pause));
}

/* Returns the result for the library. */
static int conclude(struct petal_turn *turn, PyObject *results)
{
	const char *state, *answer;
	Py_ssize_t state_length, answer_length;
	PyObject *actions;

	if (results == Py_None)
		return -EAGAIN;
	if (PyList_Check(results))
		return conclude_failure(turn, results);
	if (!PyArg_ParseTuple(results, "z#y#O!", &state, &state_length, &answer,
			      &answer_length, &PyList_Type, &actions))
		return fail_by_exception(turn);
	if (state != NULL)
		petal_turn_save(turn, state, (size_t)state_length);
	if (answer_length > 0)
		petal_turn_answer(turn, answer, (size_t)answer_length);
	for (Py_ssize_t i = 0; i < PyList_Size(actions); i++) {
		if (!act(turn, PyList_GetItem(actions, i)))
			return fail_by_exception(turn);
	}
	return 0;
}

static PyObject *traceparent_of(const struct petal_trace *trace)
{
	char text[PETAL_TRACE_TEXT_BYTES];

	if (trace == NULL)
		return Py_NewRef(Py_None);
	petal_trace_text(trace, text);
	return text_of(text);
}

/*
 * Only the exception of a signal handler leaves the turn's handler, and ends the worker. The step
 * raises it, and the turns that stay unfinished go to other workers.
 */
static int handle_turn(struct petal_turn *turn)
{
	PyObject *results;
	int err;

	if (PyErr_Occurred())
		return PETAL_TURN_LATER;
	results = PyObject_CallFunction(
		PyTuple_GetItem(turn->context, 0), "NNNINNNNINNiKNNK",
		PyLong_FromVoidPtr(turn), text_of(turn->actor),
		bytes_of(turn->state, turn->state_length), turn->version,
		PyBool_FromLong(turn->is_new), text_of(turn->method),
		turn->failure != NULL ? bytes_of_failure(turn->failure)
				      : bytes_of(turn->bytes, turn->length),
		text_of(turn->from), turn->tries, PyBool_FromLong(turn->is_ask),
		PyBool_FromLong(turn->has_id), -turn->error,
		(unsigned long long)turn->tag,
		turn->timer != NULL ? text_of(turn->timer) : Py_NewRef(Py_None),
		traceparent_of(turn->trace),
		(unsigned long long)turn->workflow);
	if (results == NULL)
		return -EAGAIN;
	err = results == Py_Ellipsis ? PETAL_TURN_LATER
				     : conclude(turn, results);
	Py_DECREF(results);
	return err;
}

static int check_turn(struct petal_turn *turn)
{
	PyObject *text;
	int err;

	if (PyErr_Occurred())
		return 0;
	text = PyObject_CallFunction(PyTuple_GetItem(turn->context, 1), "NN",
				     text_of(turn->method),
				     bytes_of(turn->bytes, turn->length));
	if (text == NULL)
		return 0;
	err = text == Py_None ? 0 : conclude(turn, text);
	Py_DECREF(text);
	return err;
}

static void cancel_turn(struct petal_turn *turn)
{
	if (!PyErr_Occurred())
		Py_XDECREF(
			PyObject_CallFunction(PyTuple_GetItem(turn->context, 2),
					      "N", PyLong_FromVoidPtr(turn)));
}

static PyObject *handle_add(struct handle *handle, PyObject *arguments)
{
	struct petal_kind kind = { .size = sizeof(kind),
				   .handle = handle_turn,
				   .cancel = cancel_turn };
	unsigned long long lease_ns, timeout_ns;
	PyObject *handler;

	if (!PyArg_ParseTuple(arguments, "sIKKIIO!", &kind.name, &kind.version,
			      &lease_ns, &timeout_ns, &kind.tries,
			      &kind.in_flight, &PyTuple_Type, &handler) ||
	    !is_open(handle) || PyList_Append(handle->handlers, handler) < 0)
		return NULL;
	kind.lease_ns = lease_ns;
	kind.timeout_ns = timeout_ns;
	kind.context = handler;
	kind.check = kind.tries == 1 ? check_turn : NULL;
	return outcome(handle, petal_durable_add(handle->durable, &kind));
}

static PyObject *handle_finish(struct handle *handle, PyObject *arguments)
{
	PyObject *token, *results;
	struct petal_turn *turn;

	if (!PyArg_ParseTuple(arguments, "OO", &token, &results) ||
	    !is_open(handle) || (turn = PyLong_AsVoidPtr(token)) == NULL)
		return NULL;
	petal_turn_finish(turn, conclude(turn, results));
	Py_RETURN_NONE;
}

static PyObject *handle_extend(struct handle *handle, PyObject *arguments)
{
	unsigned long long for_ns;
	struct petal_turn *turn;
	PyObject *token;
	int err;

	if (!PyArg_ParseTuple(arguments, "OK", &token, &for_ns) ||
	    !is_open(handle) || (turn = PyLong_AsVoidPtr(token)) == NULL)
		return NULL;
	err = petal_turn_extend(turn, for_ns);
	if (err < 0)
		return refuse(
			err,
			err == -ESTALE
				? "the turn has exceeded its timeout, or lost its lease"
				: petal_strerror(err));
	Py_RETURN_NONE;
}

/* Workflows. */

static int to_turn(PyObject *token, void *ret_turn)
{
	*(void **)ret_turn = PyLong_AsVoidPtr(token);
	if (*(void **)ret_turn == NULL && !PyErr_Occurred())
		refuse(-ESTALE, "the turn has ended");
	return *(void **)ret_turn != NULL;
}

static PyObject *handle_act(struct handle *handle, PyObject *arguments)
{
	struct petal_turn *turn;
	PyObject *action;

	if (!is_open(handle) ||
	    !PyArg_ParseTuple(arguments, "O&O!", to_turn, &turn, &PyTuple_Type,
			      &action) ||
	    !act(turn, action))
		return NULL;
	Py_RETURN_NONE;
}

static PyObject *handle_start_step(struct handle *handle, PyObject *arguments)
{
	struct petal_step step = { .size = sizeof(step) };
	unsigned long long after_ns;
	struct petal_turn *turn;
	Py_ssize_t length;

	if (!is_open(handle) ||
	    !PyArg_ParseTuple(arguments, "O&Issy#K", to_turn, &turn, &step.type,
			      &step.name, &step.method, &step.bytes, &length,
			      &after_ns))
		return NULL;
	step.length = (size_t)length;
	step.after_ns = after_ns;
	if (petal_turn_start(turn, &step) != 0)
		step.number = 0;
	return Py_BuildValue("IO", step.number,
			     step.is_true ? Py_True : Py_None);
}

static PyObject *value_of(const struct petal_turn *turn,
			  const struct petal_step *step, int outcome)
{
	if (outcome == PETAL_TURN_WAITS)
		return Py_BuildValue("K(KK)",
				     (unsigned long long)turn->workflow,
				     (unsigned long long)step->place[0],
				     (unsigned long long)step->place[1]);
	if (outcome == -EREMOTEIO && step->is_done)
		return Py_BuildValue("iN", -step->error,
				     bytes_of_failure(&step->failure));
	if (outcome != 0 || step->type == PETAL_STEP_SLEEP)
		return Py_NewRef(Py_None);
	return step->type == PETAL_STEP_UNTIL
		       ? PyBool_FromLong(step->is_true)
		       : bytes_of(step->result, step->result_length);
}

static PyObject *handle_await_step(struct handle *handle, PyObject *arguments)
{
	struct petal_step step = { .size = sizeof(step) };
	unsigned long long after_ns;
	struct petal_turn *turn;
	const char *bytes;
	Py_ssize_t length;
	PyObject *result;
	int outcome;

	if (!is_open(handle) ||
	    !PyArg_ParseTuple(arguments, "O&IIKOy#", to_turn, &turn, &step.type,
			      &step.number, &after_ns, &result, &bytes,
			      &length))
		return NULL;
	step.after_ns = after_ns;
	if (step.number == 0) {
		outcome = -EINVAL; /* its start has failed the turn */
	} else if (result == Py_None) {
		outcome = petal_turn_step(turn, &step);
	} else {
		outcome = (int)PyLong_AsLong(result);
		if (outcome == -EREMOTEIO)
			fail(turn, bytes, length);
		outcome = petal_turn_settle(turn, &step, outcome, bytes,
					    (size_t)length);
	}
	return Py_BuildValue(
		"iNN", outcome, value_of(turn, &step, outcome),
		step.has_state
			? Py_BuildValue(
				  "NIN",
				  bytes_of(turn->state, turn->state_length),
				  turn->version, PyBool_FromLong(turn->is_new))
			: Py_NewRef(Py_None));
}

static PyObject *handle_resume(struct handle *handle, PyObject *arguments)
{
	unsigned long long offset, number;
	struct petal_turn *turn;

	if (!is_open(handle) || !PyArg_ParseTuple(arguments, "O&(KK)", to_turn,
						  &turn, &offset, &number))
		return NULL;
	return PyBool_FromLong(petal_turn_resume(
		turn, &(struct petal_step){ .place = { offset, number } }));
}

/* Calls. */

static void free_call(struct call *call)
{
	Py_DECREF(call->done);
	Py_DECREF(call->each);
	free(call);
}

/* Appends @item to @list, and keeps an exception that is already on its way. */
static void report(PyObject *list, const char *format, ...)
{
	PyObject *type, *value, *traceback, *item;
	va_list fields;

	PyErr_Fetch(&type, &value, &traceback);
	va_start(fields, format);
	item = Py_VaBuildValue(format, fields);
	va_end(fields);
	if (item != NULL)
		PyList_Append(list, item);
	Py_XDECREF(item);
	if (type != NULL)
		PyErr_Restore(type, value, traceback);
}

static void on_done(struct petal_durable_call *c)
{
	struct call *call = c->context;
	const char *why = c->why != NULL ? c->why : petal_strerror(c->result);

	report(call->done, "NiN", PyLong_FromVoidPtr(call),
	       c->result < 0 ? -c->result : 0,
	       c->failure != NULL ? bytes_of_failure(c->failure)
	       : c->result < 0    ? PyBytes_FromString(why)
				  : bytes_of(c->answer, c->answer_length));
	free_call(call);
}

static void on_each(struct petal_durable_call *c,
		    const struct petal_durable_actor *actor)
{
	report(((struct call *)c->context)->each, "NNI", text_of(actor->name),
	       bytes_of(actor->state, actor->state_length), actor->version);
}

/* An invalid header is ignored, as W3C's Trace Context demands. */
static void join_trace(struct call *call, const char *traceparent)
{
	struct petal_trace cause;
	uint64_t now_ns;

	if (traceparent == NULL || petal_trace_parse(traceparent, &cause) != 0)
		return;
	now_ns = petal_trace_now_ns();
	petal_trace_follow(&cause, now_ns + (uintptr_t)call, now_ns,
			   &call->trace);
	call->call.trace = &call->trace;
}

static PyObject *handle_start(struct handle *handle, PyObject *arguments)
{
	struct petal_durable_call c = { .size = sizeof(c),
					.done = on_done,
					.each = on_each };
	unsigned long long timeout_ns;
	PyObject *done, *each, *token;
	struct call *call;
	Py_ssize_t length;
	const char *bytes, *traceparent;
	int verb, err;

	if (!PyArg_ParseTuple(arguments, "iszy#zzKO!O!", &verb, &c.to,
			      &c.method, &bytes, &length, &c.id, &traceparent,
			      &timeout_ns, &PyList_Type, &done, &PyList_Type,
			      &each) ||
	    !is_open(handle))
		return NULL;
	call = malloc(sizeof(*call));
	token = call == NULL ? PyErr_NoMemory() : PyLong_FromVoidPtr(call);
	if (token == NULL) {
		free(call);
		return NULL;
	}
	c.verb = (enum petal_durable_verb)verb;
	c.bytes = bytes;
	c.length = (size_t)length;
	c.deadline_ns = petal_clock_after_ns(petal_clock_now_ns(), timeout_ns);
	c.context = call;
	*call = (struct call){ .call = c,
			       .done = Py_NewRef(done),
			       .each = Py_NewRef(each) };
	join_trace(call, traceparent);
	err = petal_durable_start(handle->durable, &call->call);
	if (err == 0)
		return token;
	free_call(call);
	Py_DECREF(token);
	return outcome(handle, err);
}

static PyObject *handle_cancel(struct handle *handle, PyObject *token)
{
	struct call *call = PyLong_AsVoidPtr(token);

	if (call == NULL || !is_open(handle))
		return NULL;
	petal_durable_cancel(handle->durable, &call->call);
	Py_RETURN_NONE;
}

/* The handle. */

static bool is_idle(const struct handle *handle)
{
	if (handle->is_stepping)
		refuse(-EDEADLK, "the handle is in the middle of a step");
	return !handle->is_stepping;
}

/* Returns whether the function has given a positive result. */
static PyObject *step_by(struct handle *handle,
			 int (*function)(struct petal_durable *durable,
					 uint64_t ns),
			 uint64_t ns)
{
	int err;

	if (!is_open(handle) || !is_idle(handle))
		return NULL;
	handle->is_stepping = true;
	err = function(handle->durable, ns);
	handle->is_stepping = false;
	if (PyErr_Occurred())
		return NULL;
	return err < 0 && err != -EINTR ? outcome(handle, err)
					: PyBool_FromLong(err > 0);
}

static PyObject *handle_step(struct handle *handle, PyObject *)
{
	return step_by(handle, petal_durable_step, 0);
}

/* Virtual time takes none, so this function keeps the GIL, too. */
static PyObject *handle_wait(struct handle *handle, PyObject *)
{
	return step_by(handle, petal_durable_step, PETAL_CLOCK_NEVER);
}

static PyObject *handle_advance(struct handle *handle, PyObject *for_ns)
{
	const uint64_t ns = PyLong_AsUnsignedLongLong(for_ns);

	return PyErr_Occurred() ? NULL
				: step_by(handle, petal_durable_advance, ns);
}

static PyObject *handle_take(struct handle *handle, PyObject *arguments)
{
	const char *queue;
	const void *bytes;
	int length;

	if (!is_open(handle) || !PyArg_ParseTuple(arguments, "s", &queue))
		return NULL;
	length = petal_durable_take(handle->durable, queue, &bytes);
	return length >= 0 ? bytes_of(bytes, (uint32_t)length)
			   : outcome(handle, length == -ENOENT ? 0 : length);
}

static PyObject *handle_stop(struct handle *handle, PyObject *unused)
{
	(void)unused;
	handle->is_stopping = true;
	if (handle->durable != NULL)
		petal_durable_stop(handle->durable);
	Py_RETURN_NONE;
}

static PyObject *handle_is_stopping(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return PyBool_FromLong(handle->is_stopping);
}

static PyObject *handle_why(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return is_open(handle) ? text_of(petal_durable_why(handle->durable))
			       : NULL;
}

static PyObject *handle_fileno(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return is_open(handle)
		       ? PyLong_FromLong(petal_durable_fd(handle->durable))
		       : NULL;
}

static PyObject *handle_polls(struct handle *handle, PyObject *unused)
{
	(void)unused;
	return PyBool_FromLong(handle->durable != NULL &&
			       !handle->is_stepping &&
			       petal_durable_polls(handle->durable));
}

static void release(struct handle *handle)
{
	struct petal_durable *durable = handle->durable;

	handle->durable = NULL;
	petal_durable_close(durable);
	Py_CLEAR(handle->handlers);
}

static PyObject *handle_close(struct handle *handle, PyObject *unused)
{
	(void)unused;
	if (!is_idle(handle))
		return NULL;
	release(handle);
	return PyErr_Occurred() ? NULL : Py_NewRef(Py_None);
}

static void handle_free(struct handle *handle)
{
	release(handle);
	free_object(handle);
}

static PyObject *handle_new(PyTypeObject *type, PyObject *arguments,
			    PyObject *keywords)
{
	struct petal_client_options client = { .size = sizeof(client) };
	struct petal_durable_options options = { .size = sizeof(options),
						 .client = &client };
	unsigned long long data_bytes;
	const char *address, *level;
	struct handle *handle;
	int err;

	(void)keywords;
	if (!PyArg_ParseTuple(arguments, "yzzzzK", &address, &client.key_id,
			      &client.key_secret, &client.ca_file, &level,
			      &data_bytes))
		return NULL;
	if (!read_level(level, &client.level))
		return NULL;
	options.data_bytes = data_bytes;
	handle = (struct handle *)PyType_GenericAlloc(type, 0);
	if (handle == NULL || (handle->handlers = PyList_New(0)) == NULL) {
		Py_XDECREF((PyObject *)handle);
		return NULL;
	}
	err = petal_durable_open(address, &options, &handle->durable);
	if (err == 0)
		return (PyObject *)handle;
	refuse(err, handle->durable == NULL
			    ? petal_strerror(err)
			    : petal_durable_why(handle->durable));
	Py_DECREF(handle);
	return NULL;
}

static PyMethodDef handle_methods[] = {
	{ "add", FUNCTION(handle_add), METH_VARARGS, NULL },
	{ "finish", FUNCTION(handle_finish), METH_VARARGS, NULL },
	{ "extend", FUNCTION(handle_extend), METH_VARARGS, NULL },
	{ "start", FUNCTION(handle_start), METH_VARARGS, NULL },
	{ "cancel", FUNCTION(handle_cancel), METH_O, NULL },
	{ "step", FUNCTION(handle_step), METH_NOARGS, NULL },
	{ "stop", FUNCTION(handle_stop), METH_NOARGS, NULL },
	{ "is_stopping", FUNCTION(handle_is_stopping), METH_NOARGS, NULL },
	{ "act", FUNCTION(handle_act), METH_VARARGS, NULL },
	{ "start_step", FUNCTION(handle_start_step), METH_VARARGS, NULL },
	{ "await_step", FUNCTION(handle_await_step), METH_VARARGS, NULL },
	{ "resume", FUNCTION(handle_resume), METH_VARARGS, NULL },
	{ "advance", FUNCTION(handle_advance), METH_O, NULL },
	{ "wait", FUNCTION(handle_wait), METH_NOARGS, NULL },
	{ "take", FUNCTION(handle_take), METH_VARARGS, NULL },
	{ "why", FUNCTION(handle_why), METH_NOARGS, NULL },
	{ "fileno", FUNCTION(handle_fileno), METH_NOARGS, NULL },
	{ "polls", FUNCTION(handle_polls), METH_NOARGS, NULL },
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
	.name = "petalith._actors.Handle",
	.basicsize = sizeof(struct handle),
	.flags = Py_TPFLAGS_DEFAULT,
	.slots = handle_slots,
};

/* SIGTERM. Python lets only the main thread set a handler, and runs it only there. */

static volatile sig_atomic_t holder_pid, has_sigterm;

/* A child of a fork has no workers. */
static void on_sigterm(int number)
{
	if (getpid() == holder_pid) {
		has_sigterm = 1;
		return;
	}
	signal(number, SIG_DFL);
	raise(number);
}

static void swap_sigterm(void (*from)(int), void (*to)(int))
{
	struct sigaction action = { .sa_handler = to, .sa_flags = SA_RESTART };
	struct sigaction old;

	if (sigaction(SIGTERM, NULL, &old) == 0 && old.sa_handler == from)
		sigaction(SIGTERM, &action, NULL);
}

static PyObject *hold_sigterm(PyObject *module, PyObject *unused)
{
	(void)module, (void)unused;
	if (holder_pid != getpid())
		has_sigterm = 0;
	holder_pid = getpid();
	swap_sigterm(SIG_DFL, on_sigterm);
	Py_RETURN_NONE;
}

static PyObject *is_sigterm_held(PyObject *module, PyObject *unused)
{
	(void)module, (void)unused;
	return PyBool_FromLong(has_sigterm && holder_pid == getpid());
}

static PyObject *release_sigterm(PyObject *module, PyObject *unused)
{
	(void)module, (void)unused;
	swap_sigterm(on_sigterm, SIG_DFL);
	if (has_sigterm && holder_pid == getpid()) {
		has_sigterm = 0;
		kill(getpid(), SIGTERM);
	}
	Py_RETURN_NONE;
}

static PyMethodDef functions[] = {
	{ "hold_sigterm", hold_sigterm, METH_NOARGS, NULL },
	{ "is_sigterm_held", is_sigterm_held, METH_NOARGS, NULL },
	{ "release_sigterm", release_sigterm, METH_NOARGS, NULL },
	{ 0 },
};

static struct PyModuleDef definition = {
	PyModuleDef_HEAD_INIT,
	.m_name = "petalith._actors",
	.m_doc =
		"The private part of petalith.actors that calls the C library.",
	.m_size = -1,
	.m_methods = functions,
};

static const struct constant constants[] = {
	{ "SEND", PETAL_DURABLE_SEND },     { "ASK", PETAL_DURABLE_ASK },
	{ "READ", PETAL_DURABLE_READ },     { "LIST", PETAL_DURABLE_LIST },
	{ "ACTION_SEND", ACTION_SEND },     { "ACTION_ASK", ACTION_ASK },
	{ "ACTION_PUT", ACTION_PUT },       { "ACTION_TIMER", ACTION_TIMER },
	{ "ACTION_DELETE", ACTION_DELETE }, { "CANCEL", PETAL_DURABLE_CANCEL },
	{ "STEP_ASK", PETAL_STEP_ASK },     { "STEP_SLEEP", PETAL_STEP_SLEEP },
	{ "STEP_UNTIL", PETAL_STEP_UNTIL }, { "STEP_ONCE", PETAL_STEP_ONCE },
	{ "STEP_SINCE", PETAL_STEP_SINCE }, { "STEP_DUE", PETAL_STEP_DUE },
	{ "TURN_WAITS", PETAL_TURN_WAITS }, { 0 },
};

PyMODINIT_FUNC PyInit__actors(void);

PyMODINIT_FUNC PyInit__actors(void)
{
	return make_module(&definition, &handle_spec, constants);
}

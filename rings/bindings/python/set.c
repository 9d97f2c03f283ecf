/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A wait set uses all of its channels at once, so their handles are busy while it sleeps. A thread
 * that needs one of them interrupts the sleep, as it would for any other wait.
 */
#include "rings/bindings/python/core.h"

#include <unistd.h>

#define YIELD_US 50

struct set {
	PyObject ob_base;
	struct petal_channel_set *set;
	PyObject *handles; /* a list */
	size_t turn;       /* among them, for collected_find() */
	size_t waits;
};

static struct handle *member(const struct set *set, Py_ssize_t index)
{
	return (struct handle *)PyList_GetItem(set->handles, index);
}

static PyObject *set_raise(int err)
{
	errno = -err;
	return PyErr_SetFromErrno(PyExc_OSError);
}

static int member_remove(struct set *set, Py_ssize_t index)
{
	if (member(set, index)->channel)
		petal_channel_set_remove(set->set, member(set, index)->channel);
	return PySequence_DelItem(set->handles, index);
}

/* After 0, all members are open, and no other thread uses one or waits for its turn. */
static int set_enter(struct set *set)
{
	for (Py_ssize_t i = 0; i < PyList_Size(set->handles); i++) {
		struct handle *handle = member(set, i);
		int err = 0;

		if (!handle->is_closed && handle->forks != core_forks)
			return core_refuse(
				core_closed_error,
				"the wait set belongs to the parent process");
		if (handle->is_closed) {
			err = member_remove(set, i);
		} else if (handle->is_busy) {
			Py_INCREF((PyObject *)handle);
			err = handle_enter(handle);
			Py_DECREF((PyObject *)handle);
		} else if (handle->urgent) {
			PyThreadState *thread = PyEval_SaveThread();

			usleep(YIELD_US);
			PyEval_RestoreThread(thread);
		} else {
			continue;
		}
		if (err)
			return CORE_RAISED;
		i = -1;
	}
	return 0;
}

static PyObject *set_add(struct set *set, PyObject *args)
{
	struct handle *handle;
	unsigned interests;
	int err;

	if (!PyArg_ParseTuple(args, "O!I", handle_type, &handle, &interests))
		return NULL;
	do {
		if (handle_enter(handle) || set_enter(set))
			return NULL;
	} while (handle->is_busy || handle->is_closed);
	err = petal_channel_set_add(set->set, handle->channel, interests,
				    handle);
	if (err)
		return core_raise(handle->channel, err);
	handle->interests = interests;
	if (PyList_Append(set->handles, (PyObject *)handle) == 0)
		Py_RETURN_NONE;
	petal_channel_set_remove(set->set, handle->channel);
	return NULL;
}

static PyObject *set_remove(struct set *set, PyObject *handle)
{
	if (set_enter(set))
		return NULL;
	for (Py_ssize_t i = PyList_Size(set->handles); i--;) {
		if ((PyObject *)member(set, i) == handle)
			return member_remove(set, i) ? NULL
						     : Py_NewRef(Py_None);
	}
	Py_RETURN_NONE;
}

static int set_sleep(struct set *set, uint64_t wait_ns, void **ret_handle)
{
	PyThreadState *thread;
	int ready;

	for (Py_ssize_t i = PyList_Size(set->handles); i--;) {
		member(set, i)->is_busy = true;
		member(set, i)->step = NULL;
	}
	thread = PyEval_SaveThread();
	ready = petal_channel_set_wait(set->set, wait_ns, ret_handle);
	PyEval_RestoreThread(thread);
	for (Py_ssize_t i = PyList_Size(set->handles); i--;)
		handle_end_busy(member(set, i));
	return ready;
}

/*
 * A call for one request also collects the results of others, which the library then no longer
 * reports. Return: as petal_channel_set_wait().
 */
static int collected_find(struct set *set, void **ret_handle)
{
	size_t count = (size_t)PyList_Size(set->handles);

	for (size_t i = 0; i < count; i++) {
		struct handle *handle =
			member(set, (Py_ssize_t)(set->turn++ % count));

		if (handle->has_collected &&
		    handle->interests & PETAL_CHANNEL_READABLE) {
			handle->has_collected = false;
			*ret_handle = handle;
			return PETAL_CHANNEL_READABLE;
		}
	}
	return -ETIMEDOUT;
}

/* Return: a handle and its ready interests; None: the caller should try again. */
static PyObject *set_wait(struct set *set, PyObject *seconds)
{
	struct job job = { 0 };
	void *handle = NULL;
	int ready;

	if (job_set_timeout(&job, seconds) || set_enter(set))
		return NULL;
	/* The two sources take turns, so that neither starves the other. */
	ready = set->waits++ % 2 ? collected_find(set, &handle) : -ETIMEDOUT;
	if (ready < 0) {
		do
			ready = petal_channel_set_wait(set->set, 0, &handle);
		while (ready == -EINTR);
	}
	if (ready == -ETIMEDOUT)
		ready = collected_find(set, &handle);
	if (ready == -ETIMEDOUT && job.timeout_ns)
		ready = set_sleep(set, job.timeout_ns, &handle);
	if (ready == -ETIMEDOUT || ready == -EINTR)
		Py_RETURN_NONE;
	if (ready == -ENOENT)
		return PyErr_Format(core_closed_error,
				    "the wait set has no open channel");
	return ready < 0 ? set_raise(ready)
			 : Py_BuildValue("Oi", handle, ready);
}

static PyObject *set_new(PyTypeObject *type, PyObject *args, PyObject *keywords)
{
	struct set *set;
	unsigned flags;
	int err;

	(void)keywords;
	if (!PyArg_ParseTuple(args, "I", &flags))
		return NULL;
	set = (struct set *)PyType_GenericAlloc(type, 0);
	if (!set)
		return NULL;
	set->handles = PyList_New(0);
	err = set->handles ? petal_channel_set_open(flags, &set->set) : -ENOMEM;
	if (!err)
		return (PyObject *)set;
	Py_DECREF((PyObject *)set);
	return set_raise(err);
}

/* The close changes the members. If they cannot be entered, the library's set has to stay. */
static void set_dealloc(struct set *set)
{
	PyObject *type, *error, *trace;

	PyErr_Fetch(&type, &error, &trace);
	if (set->set && set_enter(set) == 0)
		petal_channel_set_close(set->set);
	PyErr_Restore(type, error, trace);
	Py_XDECREF(set->handles);
	core_free(set);
}

static PyMethodDef methods[] = {
	{ "add", CORE_FUNCTION(set_add), METH_VARARGS, NULL },
	{ "remove", CORE_FUNCTION(set_remove), METH_O, NULL },
	{ "wait", CORE_FUNCTION(set_wait), METH_O, NULL },
	{ 0 },
};

static PyType_Slot slots[] = {
	{ Py_tp_new, set_new },
	{ Py_tp_dealloc, set_dealloc },
	{ Py_tp_methods, methods },
	{ 0 },
};

PyType_Spec set_spec = {
	.name = "petalith._core.Set",
	.basicsize = sizeof(struct set),
	.flags = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE,
	.slots = slots,
};

/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots, as dicts whose keys are the fields of the package's dataclasses. */
#include "rings/bindings/python/core.h"

#include "rings/channel_look.h"

#define CAPSULE "petalith.snapshot"

/* Each of these is a pair of arguments for the format "sN". */
#define COUNT(from, field) #field, PyLong_FromUnsignedLongLong((from)->field)
#define SECONDS(from, field) \
#field, PyFloat_FromDouble((double)(from)->field##_ns / 1e9)
#define TEXT(from, field) #field, PyUnicode_DecodeFSDefault((from)->field)
#define FLAG(from, field) #field, PyBool_FromLong((from)->is_##field)

static PyObject *memory_dict(const struct petal_channel_memory *memory)
{
	return Py_BuildValue("{sN sN sN sN sN sN sN}", COUNT(memory, pages),
			     COUNT(memory, page_bytes), COUNT(memory, nodes),
			     COUNT(memory, bytes), COUNT(memory, arena_bytes),
			     TEXT(memory, path), TEXT(memory, device));
}

static PyObject *peer_dict(const struct petal_channel_peer *peer)
{
	return Py_BuildValue("{sN sN sN sN sN sN sN sN sN sN sN sN sN sN}",
			     COUNT(peer, role), COUNT(peer, flags),
			     COUNT(peer, seat), COUNT(peer, pid),
			     COUNT(peer, uid), FLAG(peer, alive),
			     FLAG(peer, foreign), TEXT(peer, program),
			     TEXT(peer, host), SECONDS(peer, joined),
			     COUNT(peer, messages), COUNT(peer, lost),
			     COUNT(peer, behind), SECONDS(peer, waits));
}

static PyObject *peer_list(const struct petal_channel_snapshot *snapshot)
{
	const struct petal_channel_peer *peer;
	PyObject *list = PyList_New(0);

	for (uint32_t i = 0;
	     list && (peer = petal_channel_snapshot_peer(snapshot, i)); i++) {
		PyObject *dict = peer_dict(peer);

		if (!dict || PyList_Append(list, dict))
			Py_CLEAR(list);
		Py_XDECREF(dict);
	}
	return list;
}

static void capsule_free(PyObject *capsule)
{
	petal_channel_snapshot_free(PyCapsule_GetPointer(capsule, CAPSULE));
}

/* The dict takes over the snapshot. */
static PyObject *snapshot_dict(struct petal_channel_snapshot *snapshot)
{
	const struct petal_channel_state *state =
		petal_channel_snapshot_state(snapshot);
	PyObject *capsule = PyCapsule_New(snapshot, CAPSULE, capsule_free);

	if (!capsule) {
		petal_channel_snapshot_free(snapshot);
		return NULL;
	}
	return Py_BuildValue(
		"{sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN sN}",
		COUNT(state, role), COUNT(state, id), SECONDS(state, taken),
		COUNT(state, writers), COUNT(state, readers),
		COUNT(state, sent), COUNT(state, sent_bytes),
		COUNT(state, received), COUNT(state, lost), COUNT(state, again),
		COUNT(state, expired), COUNT(state, depth),
		SECONDS(state, oldest), SECONDS(state, unfinished),
		COUNT(state, samples), COUNT(state, used_bytes),
		SECONDS(state, held), "holder",
		state->holder ? peer_dict(state->holder) : Py_NewRef(Py_None),
		"memory", memory_dict(state->memory), "peers",
		peer_list(snapshot), "_raw", capsule);
}

PyObject *look_at(PyObject *module, PyObject *args)
{
	struct petal_channel_snapshot *snapshot;
	PyObject *folder = NULL, *dict;
	const char *name;
	int err;

	(void)module;
	if (!PyArg_ParseTuple(args, "sO&", &name, core_to_path, &folder))
		return NULL;
	err = petal_channel_look(name, folder ? PyBytes_AsString(folder) : NULL,
				 &snapshot);
	dict = err ? core_raise(NULL, err) : snapshot_dict(snapshot);
	Py_XDECREF(folder);
	return dict;
}

PyObject *handle_look(struct handle *handle, PyObject *unused)
{
	struct petal_channel_snapshot *snapshot;
	int err;

	(void)unused;
	if (handle_enter(handle))
		return NULL;
	err = petal_channel_look_own(handle->channel, &snapshot);
	return err ? core_raise(handle->channel, err) : snapshot_dict(snapshot);
}

PyObject *handle_memory(struct handle *handle, PyObject *unused)
{
	struct petal_channel_memory memory = { .size = sizeof(memory) };
	int err;

	(void)unused;
	if (handle_enter(handle))
		return NULL;
	err = petal_channel_get_memory(handle->channel, &memory);
	return err ? core_raise(handle->channel, err) : memory_dict(&memory);
}

PyObject *look_quantile(PyObject *module, PyObject *args)
{
	struct petal_channel_snapshot *snapshot, *earlier = NULL;
	PyObject *capsule, *earlier_capsule;
	double quantile;

	(void)module;
	if (!PyArg_ParseTuple(args, "OOd", &capsule, &earlier_capsule,
			      &quantile))
		return NULL;
	snapshot = PyCapsule_GetPointer(capsule, CAPSULE);
	if (snapshot && earlier_capsule != Py_None)
		earlier = PyCapsule_GetPointer(earlier_capsule, CAPSULE);
	if (PyErr_Occurred())
		return NULL;
	return PyLong_FromUnsignedLongLong(
		petal_channel_snapshot_quantile(snapshot, earlier, quantile));
}

static int append_name(void *list, const char *name)
{
	PyObject *text = PyUnicode_DecodeFSDefault(name);
	int err = !text || PyList_Append(list, text) ? CORE_RAISED : 0;

	Py_XDECREF(text);
	return err;
}

PyObject *look_list(PyObject *module, PyObject *args)
{
	PyObject *folder = NULL, *list;
	int err = 0;

	(void)module;
	if (!PyArg_ParseTuple(args, "O&", core_to_path, &folder))
		return NULL;
	list = PyList_New(0);
	if (list)
		err = petal_channel_list(folder ? PyBytes_AsString(folder)
						: NULL,
					 append_name, list);
	Py_XDECREF(folder);
	if (err && err != CORE_RAISED) {
		errno = -err;
		PyErr_SetFromErrnoWithFilenameObject(PyExc_OSError,
						     PyTuple_GetItem(args, 0));
	}
	if (err)
		Py_CLEAR(list);
	return list;
}

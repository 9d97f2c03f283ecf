/* SPDX-License-Identifier: Apache-2.0 */
/* The module, its exceptions, and the conversion of arguments. */
#include "rings/bindings/python/core.h"

PyObject *core_closed_error;
PyTypeObject *handle_type, *ticket_type, *view_type;
static PyTypeObject *set_type;
static PyObject *no_answer_error;

PyObject *core_error(struct petal_channel *channel, int err)
{
	PyObject *text =
		PyUnicode_DecodeFSDefault(petal_channel_explain(channel, err));

	/* OSError chooses its subclass by the number. */
	return PyObject_CallFunction(
		err == -ENODATA ? no_answer_error : PyExc_OSError, "iN",
		err == -ETIME ? ETIMEDOUT : -err, text);
}

PyObject *core_raise(struct petal_channel *channel, int err)
{
	PyObject *error = core_error(channel, err);

	if (error) {
		PyErr_SetObject((PyObject *)Py_TYPE(error), error);
		Py_DECREF(error);
	}
	return NULL;
}

int core_refuse(PyObject *type, const char *text)
{
	PyErr_SetString(type, text);
	return CORE_RAISED;
}

void core_free(void *object)
{
	PyObject *type = (PyObject *)Py_TYPE((PyObject *)object);

	PyObject_Free(object);
	Py_DECREF(type);
}

int core_to_path(PyObject *object, void *ret_bytes)
{
	return object == Py_None ? 1 : PyUnicode_FSConverter(object, ret_bytes);
}

int core_to_u64(PyObject *object, void *ret_number)
{
	PyObject *number = PyNumber_Index(object);

	if (!number)
		return 0;
	*(uint64_t *)ret_number = PyLong_AsUnsignedLongLong(number);
	Py_DECREF(number);
	return !PyErr_Occurred();
}

static PyMethodDef functions[] = {
	{ "array", CORE_FUNCTION(array_of), METH_FASTCALL, NULL },
	{ "names", look_list, METH_VARARGS, NULL },
	{ "look", look_at, METH_VARARGS, NULL },
	{ "quantile", look_quantile, METH_VARARGS, NULL },
	{ 0 },
};

static struct PyModuleDef definition = {
	PyModuleDef_HEAD_INIT,
	.m_name = "petalith._core",
	.m_doc = "The private part of petalith that calls the C library.",
	.m_size = -1,
	.m_methods = functions,
};

static bool add_type(PyObject *module, PyType_Spec *spec,
		     PyTypeObject **ret_type)
{
	*ret_type = (PyTypeObject *)PyType_FromSpec(spec);
	return *ret_type && !PyModule_AddType(module, *ret_type);
}

static bool add_error(PyObject *module, const char *name, const char *doc,
		      PyObject *base, PyObject **ret_type)
{
	*ret_type = PyErr_NewExceptionWithDoc(name, doc, base, NULL);
	return *ret_type &&
	       !PyModule_AddType(module, (PyTypeObject *)*ret_type);
}

static bool add_constants(PyObject *module)
{
	static const struct {
		const char *name;
		long value;
	} constants[] = {
		{ "SEND", PETAL_CHANNEL_SEND },
		{ "RECEIVE", PETAL_CHANNEL_RECEIVE },
		{ "SUBSCRIBE", PETAL_CHANNEL_SUBSCRIBE },
		{ "PUBLISH", PETAL_CHANNEL_PUBLISH },
		{ "CALL", PETAL_CHANNEL_CALL },
		{ "SERVE", PETAL_CHANNEL_SERVE },
		{ "SPIN", PETAL_CHANNEL_SPIN },
		{ "REPLAY", PETAL_CHANNEL_REPLAY },
		{ "SHARED", PETAL_CHANNEL_SHARED },
		{ "LOSSLESS", PETAL_CHANNEL_LOSSLESS },
		{ "HUGE_PAGES", PETAL_CHANNEL_HUGE_PAGES },
		{ "SLOW_TIER", PETAL_CHANNEL_SLOW_TIER },
		{ "FIXED", PETAL_CHANNEL_FIXED },
		{ "NEWEST", PETAL_CHANNEL_NEWEST },
		{ "TIMES", PETAL_CHANNEL_TIMES },
		{ "LOSSY", PETAL_CHANNEL_LOSSY },
		{ "NO_WAKE", PETAL_CHANNEL_NO_WAKE },
		{ "REFERENCES", PETAL_CHANNEL_REFERENCES },
		{ "LATEST", PETAL_CHANNEL_LATEST },
		{ "READABLE", PETAL_CHANNEL_READABLE },
		{ "WRITABLE", PETAL_CHANNEL_WRITABLE },
		{ "EVENTS", PETAL_CHANNEL_EVENTS },
		{ "NO_TASK", WORKER_ENDED },
		{ "BATCH", CORE_BATCH },
		{ "ECORRUPT", PETAL_ECORRUPT },
		{ "EVERSION", PETAL_EVERSION },
		{ "ECONFLICT", PETAL_ECONFLICT },
		{ "EHUGEPAGES", PETAL_EHUGEPAGES },
		{ "ETAKEN", PETAL_ETAKEN },
		{ "EKIND", PETAL_EKIND },
	};

	for (size_t i = 0; i < sizeof(constants) / sizeof(constants[0]); i++)
		if (PyModule_AddIntConstant(module, constants[i].name,
					    constants[i].value))
			return false;
	return !PyModule_AddStringConstant(module, "VERSION", CORE_VERSION);
}

PyMODINIT_FUNC PyInit__core(void);

PyMODINIT_FUNC PyInit__core(void)
{
	PyObject *module;

	if (pages_init())
		return PyErr_NoMemory();
	module = PyModule_Create(&definition);
	if (module && add_constants(module) &&
	    add_type(module, &handle_spec, &handle_type) &&
	    add_type(module, &ticket_spec, &ticket_type) &&
	    add_type(module, &view_spec, &view_type) &&
	    add_type(module, &set_spec, &set_type) &&
	    add_error(module, "petalith.ClosedError",
		      "The program has closed the channel.", PyExc_ValueError,
		      &core_closed_error) &&
	    add_error(module, "petalith.NoAnswerError",
		      "The server has finished a request without an answer.",
		      PyExc_OSError, &no_answer_error))
		return module;
	Py_XDECREF(module);
	return NULL;
}

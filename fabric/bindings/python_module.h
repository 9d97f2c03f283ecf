/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_BINDINGS_PYTHON_MODULE_H
#define PETAL_FABRIC_BINDINGS_PYTHON_MODULE_H

/* The shared code of python.c and python_actors.c. Include it before all other headers. */
#define PY_SSIZE_T_CLEAN
#include <Python.h>

#include <stdbool.h>
#include <string.h>

#include "actors/port.h"

#define FUNCTION(function) ((PyCFunction)(void (*)(void))(function))

struct constant {
	const char *name; /* NULL: the end of a list */
	long value;
};

static inline PyObject *text_of(const char *text)
{
	return PyUnicode_DecodeUTF8(text, (Py_ssize_t)strlen(text), "replace");
}

/* The package turns this into its own exceptions. */
static inline PyObject *refuse(int err, const char *why)
{
	PyObject *arguments = Py_BuildValue("iN", -err, text_of(why));

	if (arguments != NULL)
		PyErr_SetObject(PyExc_OSError, arguments);
	Py_XDECREF(arguments);
	return NULL;
}

/* NULL leaves the level as it is. Returns false after it has raised an exception. */
static inline bool read_level(const char *name, enum petal_level *ret_level)
{
	if (name == NULL || petal_level_parse(name, ret_level) == 0)
		return true;
	PyErr_Format(
		PyExc_ValueError,
		"the level is '%s', expected local, mem2, mem3, disk2 or disk3",
		name);
	return false;
}

static inline void free_object(void *object)
{
	PyObject *type = (PyObject *)Py_TYPE((PyObject *)object);

	PyObject_Free(object);
	Py_DECREF(type);
}

/* Makes a module with its type Handle and its constants. */
static inline PyObject *make_module(struct PyModuleDef *definition,
				    PyType_Spec *handle_spec,
				    const struct constant *constants)
{
	PyObject *module = PyModule_Create(definition);
	PyObject *type = module == NULL ? NULL : PyType_FromSpec(handle_spec);

	if (type == NULL || PyModule_AddType(module, (PyTypeObject *)type))
		Py_CLEAR(module);
	Py_XDECREF(type);
	for (; module != NULL && constants->name != NULL; constants++) {
		if (PyModule_AddIntConstant(module, constants->name,
					    constants->value))
			Py_CLEAR(module);
	}
	return module;
}

#endif

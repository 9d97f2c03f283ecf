/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The common case of arrays, which would cost three times a plain view in Python. _arrays.py has
 * all other cases, and the errors.
 *
 * The module is built without numpy. It calls two functions from numpy's table of C functions,
 * whose positions are part of the ABI of numpy 1 and 2.
 */
#include "rings/bindings/python/core.h"

#define MAGIC "\x93NUMPY\x01"
#define PREFIX_BYTES \
	10 /* the magic with its 0, and the length of the rest of the header */
#define DIMENSIONS_MAX 32

enum { NUMPY_ARRAY_TYPE = 2, NUMPY_NEW_FROM_DESCR = 94, NUMPY_SET_BASE = 282 };
enum { NUMPY_WRITEABLE = 0x400 };

/* The first fields of _arrays.Layout. */
enum { LAYOUT_HEADER, LAYOUT_SHAPE, LAYOUT_DTYPE, LAYOUT_LENGTH, LAYOUT_API };

static PyObject *array_new(void **api, PyObject *layout, PyObject *buffer,
			   const Py_buffer *export)
{
	PyObject *(*new_from_descr)(void *, PyObject *, int, const Py_ssize_t *,
				    const Py_ssize_t *, void *, int,
				    PyObject *) = api[NUMPY_NEW_FROM_DESCR];
	int (*set_base)(PyObject *, PyObject *) = api[NUMPY_SET_BASE];
	PyObject *shape = PyTuple_GetItem(layout, LAYOUT_SHAPE), *array;
	Py_ssize_t sizes[DIMENSIONS_MAX], count = PyTuple_Size(shape);

	for (Py_ssize_t i = 0; i < count; i++)
		sizes[i] = PyLong_AsSsize_t(PyTuple_GetItem(shape, i));
	/* Both calls take over a reference, even if they fail. */
	array = new_from_descr(
		api[NUMPY_ARRAY_TYPE],
		Py_NewRef(PyTuple_GetItem(layout, LAYOUT_DTYPE)), (int)count,
		sizes, NULL,
		(char *)export->buf +
			PyBytes_Size(PyTuple_GetItem(layout, LAYOUT_HEADER)),
		export->readonly ? 0 : NUMPY_WRITEABLE, NULL);
	if (array && set_base(array, Py_NewRef(buffer)))
		Py_CLEAR(array);
	return array;
}

/* NULL without an exception: this is not the common case. */
static PyObject *array_try(PyObject *layout, PyObject *buffer,
			   const Py_buffer *export)
{
	PyObject *api = PyTuple_GetItem(layout, LAYOUT_API);

	if (!api || !PyCapsule_CheckExact(api) ||
	    PyLong_AsSsize_t(PyTuple_GetItem(layout, LAYOUT_LENGTH)) !=
		    export->len ||
	    PyTuple_Size(PyTuple_GetItem(layout, LAYOUT_SHAPE)) >
		    DIMENSIONS_MAX)
		return NULL;
	return array_new(PyCapsule_GetPointer(api, NULL), layout, buffer,
			 export);
}

/* Returns a new reference. NULL without an exception: the message has no header. */
static PyObject *layout_find(PyObject *read_header, const Py_buffer *export)
{
	static PyObject *last; /* most streams repeat one header */
	const uint8_t *bytes = export->buf;
	PyObject *header, *layout, *before;
	Py_ssize_t length;

	if (export->len < PREFIX_BYTES ||
	    memcmp(bytes, MAGIC, sizeof(MAGIC)) != 0)
		return NULL;
	length = PREFIX_BYTES + bytes[8] + 256 * bytes[9];
	if (length > export->len)
		return NULL;
	header = last ? PyTuple_GetItem(last, LAYOUT_HEADER) : NULL;
	if (header && PyBytes_Size(header) == length &&
	    memcmp(PyBytes_AsString(header), bytes, (size_t)length) == 0)
		return Py_NewRef(last);
	layout = PyObject_CallFunction(read_header, "y#", bytes, length);
	before = last;
	last = Py_XNewRef(layout);
	Py_XDECREF(before);
	return layout;
}

PyObject *array_of(PyObject *module, PyObject *const *args, Py_ssize_t count)
{
	PyObject *buffer, *layout = NULL, *array = NULL;
	Py_buffer export;

	(void)module;
	if (count != 3)
		return PyErr_Format(PyExc_TypeError, "expected 3 arguments");
	buffer = Py_IS_TYPE(args[2], ticket_type)
			 ? ticket_buffer((struct ticket *)args[2], NULL)
			 : Py_NewRef(args[2]);
	if (buffer && !PyObject_GetBuffer(buffer, &export, PyBUF_SIMPLE)) {
		layout = layout_find(args[0], &export);
		array = layout ? array_try(layout, buffer, &export) : NULL;
		PyBuffer_Release(&export);
	}
	if (!array && !PyErr_Occurred())
		array = PyObject_CallFunctionObjArgs(args[1], buffer, NULL);
	Py_XDECREF(layout);
	Py_XDECREF(buffer);
	return array;
}

PyObject *ticket_array(struct ticket *ticket, PyObject *layout)
{
	PyObject *buffer = ticket_buffer(ticket, NULL), *array = NULL;
	Py_buffer export;

	if (buffer && !PyObject_GetBuffer(buffer, &export, PyBUF_SIMPLE)) {
		array = array_try(layout, buffer, &export);
		PyBuffer_Release(&export);
	}
	if (!array && !PyErr_Occurred())
		array = PyObject_CallMethod(layout, "over", "O", buffer);
	Py_XDECREF(buffer);
	return array;
}

PyObject *ticket_begin(struct ticket *ticket, PyObject *header)
{
	Py_ssize_t length;
	char *bytes;

	if (PyBytes_AsStringAndSize(header, &bytes, &length) ||
	    ticket_check(ticket))
		return NULL;
	if (!ticket->is_loan || (size_t)length > ticket->message.length)
		return PyErr_Format(PyExc_ValueError,
				    "expected a loan with room for the header");
	memcpy((void *)ticket->message.bytes, bytes, (size_t)length);
	Py_RETURN_NONE;
}

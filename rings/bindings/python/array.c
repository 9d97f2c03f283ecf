/* SPDX-License-Identifier: Apache-2.0 */
/* The common case of arrays, which would cost three times a plain view in Python (_arrays.py). */
#include "rings/bindings/python/core.h"

#define MAGIC "\x93NUMPY\x01"
#define PREFIX_BYTES \
	10 /* the magic with its 0, and the length of the rest of the header */

/* Fields of _arrays.Layout. */
enum { LAYOUT_LENGTH = 3, LAYOUT_MAKE };

/* Returns the length of a message's header; 0: it has none. */
static Py_ssize_t header_length(const uint8_t *bytes, Py_ssize_t length)
{
	Py_ssize_t header;

	if (length < PREFIX_BYTES || memcmp(bytes, MAGIC, sizeof(MAGIC)) != 0)
		return 0;
	header = PREFIX_BYTES + bytes[8] + 256 * bytes[9];
	return header <= length ? header : 0;
}

/* NULL without an exception: the message is no array. */
static PyObject *array_over(PyObject *read_header, PyObject *buffer)
{
	PyObject *header, *layout, *offset, *array = NULL;
	Py_ssize_t length, begin;
	Py_buffer export;

	if (PyObject_GetBuffer(buffer, &export, PyBUF_SIMPLE))
		return NULL;
	length = export.len;
	begin = header_length(export.buf, length);
	header = begin ? PyBytes_FromStringAndSize(export.buf, begin) : NULL;
	PyBuffer_Release(&export);
	if (!header)
		return NULL;
	layout = PyObject_CallFunctionObjArgs(read_header, header, NULL);
	Py_DECREF(header);
	if (!layout)
		return NULL;
	/* A hostile shape may overflow, which gives -1 here. */
	if (PyLong_AsLongLongAndOverflow(PyTuple_GetItem(layout, LAYOUT_LENGTH),
					 &(int){ 0 }) == length &&
	    (offset = PyLong_FromSsize_t(begin))) {
		array = PyObject_CallFunctionObjArgs(
			PyTuple_GetItem(layout, LAYOUT_MAKE), buffer, offset,
			NULL);
		Py_DECREF(offset);
	}
	Py_DECREF(layout);
	return array;
}

PyObject *array_of(PyObject *module, PyObject *const *args, Py_ssize_t count)
{
	PyObject *buffer, *array;

	(void)module;
	if (count != 3)
		return PyErr_Format(PyExc_TypeError, "expected 3 arguments");
	buffer = Py_IS_TYPE(args[2], ticket_type)
			 ? ticket_buffer((struct ticket *)args[2], NULL)
			 : Py_NewRef(args[2]);
	if (!buffer)
		return NULL;
	array = array_over(args[0], buffer);
	if (!array && !PyErr_Occurred())
		array = PyObject_CallFunctionObjArgs(args[1], buffer, NULL);
	Py_DECREF(buffer);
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

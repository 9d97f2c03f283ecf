/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The calls that move messages. Each one is a job, whose step handle_run() repeats.
 *
 * A step that does not wait keeps the GIL, unless it copies a long message. A thread that gives up
 * the GIL may need 5 ms to get it back.
 */
#include "rings/bindings/python/core.h"

/* Further answers are copied, because each one that stays takes room from caller and server. */
#define ANSWERS_IN_PLACE 32u

/* Evaluates a call of the library, without the GIL if @is_slow. */
#define CALL(handle, job, is_slow, call)                                \
	({                                                              \
		PyThreadState *thread_ =                                \
			(is_slow) ? handle_suspend(handle, job) : NULL; \
		int result_ = (call);                                   \
		if (thread_)                                            \
			handle_resume(handle, thread_);                 \
		result_;                                                \
	})

static bool has_arguments(Py_ssize_t count, Py_ssize_t expected)
{
	if (count != expected)
		PyErr_Format(PyExc_TypeError, "got %zd arguments, expected %zd",
			     count, expected);
	return count == expected;
}

/**
 * struct output - a job that sends a message, a request or an answer
 * @loan: the loan to send; NULL: @buffer has the bytes
 * @request: the request to answer
 * @box: the list that gets the result of a new request
 * @end_ns: when the new request expires
 * @id: the number of the new request
 */
struct output {
	struct job job;
	Py_buffer buffer;
	struct ticket *loan;
	const void *bytes;
	uint32_t length;
	struct ticket *request;
	PyObject *box;
	uint64_t end_ns;
	uint32_t id;
};

/* The library refuses a length above its limit, and explains that. */
static uint32_t clamp(uint64_t length)
{
	return length < UINT32_MAX ? (uint32_t)length : UINT32_MAX;
}

static int output_init(struct output *output, PyObject *data)
{
	PyObject *ticket;

	if (PyObject_CheckBuffer(data))
		return PyObject_GetBuffer(data, &output->buffer, PyBUF_SIMPLE)
			       ? CORE_RAISED
			       : 0;
	ticket = PyObject_GetAttrString(data, "_loan");
	if (ticket && Py_IS_TYPE(ticket, ticket_type)) {
		output->loan = (struct ticket *)ticket;
		return 0;
	}
	Py_XDECREF(ticket);
	PyErr_Clear();
	PyErr_Format(
		PyExc_TypeError,
		"the data is of %R, expected a bytes-like object or a loan",
		Py_TYPE(data));
	return CORE_RAISED;
}

/* Runs the job with these data. */
static int output_run(struct handle *handle, struct output *output,
		      PyObject *data)
{
	int err = output_init(output, data);

	if (err)
		return err;
	err = handle_run(handle, &output->job);
	if (output->loan)
		Py_DECREF((PyObject *)output->loan);
	else
		PyBuffer_Release(&output->buffer);
	return err;
}

/* The library has one claim, which it drops for other bytes or a new claim. */
static int check_no_loan(struct handle *handle)
{
	while (handle->discarded_count)
		petal_channel_discard(
			handle->channel,
			handle->discarded[--handle->discarded_count]);
	if (!handle->loan)
		return 0;
	if (handle->loan->is_spent)
		return core_refuse(
			PyExc_BufferError,
			"a view or array of a dropped loan still exists: delete it first");
	if (handle->loan->thread != PyThread_get_thread_ident())
		return CORE_LOANED;
	return core_refuse(
		PyExc_BufferError,
		"the channel has an open loan: send or drop the loan first");
}

/* After 0, the step calls the library with the fields @bytes and @length, and then output_end(). */
static int output_begin(struct handle *handle, struct output *output)
{
	struct ticket *loan = output->loan;
	int err;

	if (!loan) {
		output->bytes = output->buffer.buf;
		output->length = clamp(output->buffer.len);
		return check_no_loan(handle);
	}
	if (ticket_check(loan))
		return CORE_RAISED;
	if (loan->handle != handle)
		return core_refuse(PyExc_ValueError,
				   "the loan belongs to another channel");
	/* A write through that view would change the message under its readers. */
	if (loan->views)
		return core_refuse(
			PyExc_BufferError,
			"a view or array of the loan still exists: delete it first");
	err = loan->is_acquired ? check_no_loan(handle) : 0;
	if (err)
		return err;
	output->bytes = loan->message.bytes;
	output->length = loan->message.length;
	loan->is_pinned = true;
	return 0;
}

static int output_end(struct output *output, int err)
{
	if (output->loan) {
		output->loan->is_pinned = false;
		output->loan->is_spent |= !err;
		if (!err && output->loan->is_acquired)
			output->loan->message.bytes = NULL;
		ticket_settle(output->loan);
	}
	return err;
}

static bool output_is_slow(const struct output *output, uint64_t wait_ns)
{
	return wait_ns || (!output->loan && output->length > CORE_LONG_BYTES);
}

static int send_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	struct output *output = (struct output *)job;
	int err = output_begin(handle, output);

	if (err)
		return err;
	err = CALL(handle, job, output_is_slow(output, wait_ns),
		   (output->loan && output->loan->is_acquired
			    ? petal_channel_submit
			    : petal_channel_send)(handle->channel,
						  output->bytes, output->length,
						  wait_ns));
	return output_end(output, err);
}

PyObject *handle_send(struct handle *handle, PyObject *const *args,
		      Py_ssize_t count)
{
	struct output output = { .job.step = send_step };

	if (!has_arguments(count, 2) || job_set_timeout(&output.job, args[1]) ||
	    output_run(handle, &output, args[0]))
		return NULL;
	Py_RETURN_NONE;
}

struct forward {
	struct output output;
	struct ticket
		*ticket; /* NULL: the program has got a copy of the message */
};

/* The library uses both channels, so the threads of the source wait for this step, too. */
static int forward_step(struct handle *handle, struct job *job,
			uint64_t wait_ns)
{
	struct ticket *ticket = ((struct forward *)job)->ticket;
	struct handle *from = ticket ? ticket->handle : NULL;
	int err;

	if (!from || from->is_closed || from->forks != core_forks) {
		err = send_step(handle, job, wait_ns);
		return err ? err : PETAL_CHANNEL_COPIED;
	}
	if (from->is_busy)
		return handle_enter(from) ? CORE_RAISED : -EINTR;
	err = check_no_loan(handle);
	if (err)
		return err;
	from->is_busy = true;
	from->step = forward_step;
	err = CALL(handle, job,
		   wait_ns || ticket->message.length > CORE_LONG_BYTES,
		   petal_channel_forward(handle->channel, from->channel,
					 &ticket->message, wait_ns));
	handle_end_busy(from);
	return err;
}

/* The view or the bytes of a whole message, behind the arrays and memoryviews that refer to it. */
static PyObject *message_of(PyObject *part)
{
	PyObject *object = part;

	Py_INCREF(object);
	for (int i = 0; object && i < 32; i++) {
		PyObject *base;

		if (Py_IS_TYPE(object, view_type)
			    ? !view_ticket(object)->is_loan
			    : PyBytes_Check(object))
			return object;
		base = PyObject_GetAttrString(
			object, PyMemoryView_Check(object) ? "obj" : "base");
		Py_DECREF(object);
		object = base;
	}
	Py_XDECREF(object);
	PyErr_Clear();
	return PyErr_Format(
		PyExc_TypeError,
		"this %R lies in no message, expected a received view, array or record",
		Py_TYPE(part));
}

PyObject *handle_forward(struct handle *handle, PyObject *const *args,
			 Py_ssize_t count)
{
	struct forward forward = { .output.job.step = forward_step };
	PyObject *message;
	int result;

	if (!has_arguments(count, 2) ||
	    job_set_timeout(&forward.output.job, args[1]))
		return NULL;
	message = message_of(args[0]);
	if (!message)
		return NULL;
	if (Py_IS_TYPE(message, view_type))
		forward.ticket = view_ticket(message);
	result = output_run(handle, &forward.output, message);
	Py_DECREF(message);
	return result < 0 ? NULL : PyBool_FromLong(result == 0);
}

struct outputs {
	struct job job;
	struct iovec messages[CORE_BATCH];
	uint32_t count;
	size_t bytes;
};

static int send_many_step(struct handle *handle, struct job *job,
			  uint64_t wait_ns)
{
	struct outputs *outputs = (struct outputs *)job;
	int err = check_no_loan(handle);

	if (err)
		return err;
	return CALL(handle, job, wait_ns || outputs->bytes > CORE_LONG_BYTES,
		    petal_channel_send_batch(handle->channel, outputs->messages,
					     outputs->count, wait_ns));
}

/* Return: how many of the first items of a tuple were sent. */
PyObject *handle_send_many(struct handle *handle, PyObject *args)
{
	struct outputs outputs = { .job.step = send_many_step };
	Py_buffer buffers[CORE_BATCH];
	PyObject *items, *timeout;
	int sent;

	if (!PyArg_ParseTuple(args, "O!O", &PyTuple_Type, &items, &timeout) ||
	    job_set_timeout(&outputs.job, timeout))
		return NULL;
	for (Py_ssize_t i = 0;
	     i < PyTuple_Size(items) && outputs.count < CORE_BATCH; i++) {
		if (PyObject_GetBuffer(PyTuple_GetItem(items, i), &buffers[i],
				       PyBUF_SIMPLE))
			break;
		outputs.messages[outputs.count++] =
			(struct iovec){ buffers[i].buf,
					(size_t)buffers[i].len };
		outputs.bytes += (size_t)buffers[i].len;
	}
	sent = PyErr_Occurred() ? CORE_RAISED
				: handle_run(handle, &outputs.job);
	while (outputs.count)
		PyBuffer_Release(&buffers[--outputs.count]);
	return sent < 0 ? NULL : PyLong_FromLong(sent);
}

static int reply_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	struct output *output = (struct output *)job;
	struct ticket *request = output->request;
	bool is_viewed = request->views;
	int err = ticket_check(request);

	if (!err)
		err = output_begin(handle, output);
	if (err)
		return err;
	request->is_pinned = true;
	err = CALL(handle, job, output_is_slow(output, wait_ns),
		   (is_viewed ? petal_channel_answer_kept
			      : petal_channel_reply)(
			   handle->channel, request->message.id, output->bytes,
			   output->length));
	request->is_pinned = false;
	if (!err) {
		request->is_spent = true;
		request->is_held = is_viewed;
		handle->tickets -= !is_viewed;
		if (handle->last == request) {
			handle->is_unfinished = false;
			handle->last = is_viewed ? request : NULL;
		}
	}
	ticket_settle(request);
	return output_end(output, err);
}

PyObject *ticket_reply(struct ticket *ticket, PyObject *data)
{
	struct output output = {
		.job = { .step = reply_step,
			 .timeout_ns = PETAL_CHANNEL_FOREVER },
		.request = ticket,
	};

	if (output_run(ticket->handle, &output, data))
		return NULL;
	Py_RETURN_NONE;
}

/* A job with a number as its argument, or an object as its result. */
struct input {
	struct job job;
	uint32_t number;
	bool wants_bytes;
	PyObject *object;
};

static PyObject *input_run(struct handle *handle, struct input *input,
			   PyObject *timeout)
{
	if (job_set_timeout(&input->job, timeout) ||
	    handle_run(handle, &input->job))
		return NULL;
	return input->object;
}

static int input_end(struct input *input, void *object)
{
	input->object = object;
	return object ? 0 : CORE_RAISED;
}

static int collect_step(struct handle *handle, struct job *job,
			uint64_t wait_ns);

/* A caller's results take room until it collects them. @err: why it has got no space. */
static int make_room(struct handle *handle, struct job *job, uint64_t wait_ns,
		     int err)
{
	if ((err != -ENOBUFS && err != -ETIMEDOUT) ||
	    !PyDict_Size(handle->boxes))
		return err;
	return collect_step(handle, job, err == -ENOBUFS ? wait_ns : 0);
}

static int loan_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	struct input *input = (struct input *)job;
	struct petal_channel_message space = { .length = input->number };
	int err = check_no_loan(handle);
	void *bytes;

	/* The arena may have to grow, which takes as long as a copy. */
	if (!err)
		err = CALL(handle, job,
			   wait_ns || space.length > CORE_LONG_BYTES,
			   petal_channel_loan(handle->channel, space.length,
					      wait_ns, &bytes));
	if (err)
		return make_room(handle, job, wait_ns, err);
	space.bytes = bytes;
	handle->loan = ticket_new(handle, &space);
	if (handle->loan) {
		handle->loan->is_loan = true;
		handle->loan->thread = PyThread_get_thread_ident();
	}
	return input_end(input, handle->loan);
}

static PyObject *run_with_number(struct handle *handle, struct input *input,
				 PyObject *const *args, Py_ssize_t count)
{
	uint64_t number;

	if (!has_arguments(count, 2) || !core_to_u64(args[0], &number))
		return NULL;
	input->number = clamp(number);
	return input_run(handle, input, args[1]);
}

PyObject *handle_loan(struct handle *handle, PyObject *const *args,
		      Py_ssize_t count)
{
	struct input input = { .job.step = loan_step };

	return run_with_number(handle, &input, args, count);
}

static int acquire_step(struct handle *handle, struct job *job,
			uint64_t wait_ns)
{
	struct input *input = (struct input *)job;
	struct petal_channel_message space = { .length = input->number };
	int err = check_no_loan(handle);
	struct ticket *ticket;
	void *bytes;

	if (!err)
		err = CALL(handle, job,
			   wait_ns || space.length > CORE_LONG_BYTES,
			   petal_channel_acquire(handle->channel, space.length,
						 wait_ns, &bytes));
	if (err)
		return err;
	space.bytes = bytes;
	ticket = ticket_new(handle, &space);
	if (ticket)
		ticket->is_loan = ticket->is_acquired = true;
	else
		petal_channel_discard(handle->channel, bytes);
	return input_end(input, ticket);
}

PyObject *handle_acquire(struct handle *handle, PyObject *const *args,
			 Py_ssize_t count)
{
	struct input input = { .job.step = acquire_step };

	return run_with_number(handle, &input, args, count);
}

static int arena_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	uint64_t bytes;
	void *start;

	(void)wait_ns;
	if (petal_channel_get_arena(handle->channel, &start, &bytes))
		return core_refuse(
			PyExc_ValueError,
			"there is no arena: expected \"fixed\" on both sides");
	return input_end((struct input *)job,
			 Py_BuildValue("NK", PyLong_FromVoidPtr(start),
				       (unsigned long long)bytes));
}

PyObject *handle_arena(struct handle *handle, PyObject *unused)
{
	struct input input = { .job.step = arena_step };

	(void)unused;
	return input_run(handle, &input, Py_None);
}

static int peers_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	struct input *input = (struct input *)job;
	int peers = CALL(handle, job, wait_ns,
			 petal_channel_peers(handle->channel, input->number,
					     wait_ns));

	return peers < 0 ? peers : input_end(input, PyLong_FromLong(peers));
}

PyObject *handle_peers(struct handle *handle, PyObject *const *args,
		       Py_ssize_t count)
{
	struct input input = { .job.step = peers_step };

	return run_with_number(handle, &input, args, count);
}

static int event_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	struct petal_channel_event event = { .size = sizeof(event) };
	int err = CALL(handle, job, wait_ns,
		       petal_channel_next_event(handle->channel, &event,
						wait_ns));

	if (err)
		return err;
	return input_end(
		(struct input *)job,
		Py_BuildValue("NIIIN",
			      PyBool_FromLong(event.change ==
					      PETAL_CHANNEL_JOINED),
			      event.peer, event.peers, event.pid,
			      PyUnicode_DecodeFSDefault(event.program)));
}

PyObject *handle_event(struct handle *handle, PyObject *timeout)
{
	struct input input = { .job.step = event_step };

	return input_run(handle, &input, timeout);
}

static int flush_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	int err = CALL(handle, job, wait_ns,
		       petal_channel_flush(handle->channel, wait_ns));

	return err ? err : input_end((struct input *)job, Py_NewRef(Py_None));
}

PyObject *handle_flush(struct handle *handle, PyObject *timeout)
{
	struct input input = { .job.step = flush_step };

	return input_run(handle, &input, timeout);
}

/*
 * Keeps the last message if its ticket is still alive. That happens as late as possible, because it
 * confirms a receiver's message.
 */
int handle_keep_last(struct handle *handle)
{
	struct petal_channel_message message;
	int err;

	if (!handle->last)
		return 0;
	message = handle->last->message;
	err = petal_channel_keep(handle->channel, &message);
	if (err == -ENOBUFS)
		return core_refuse(
			PyExc_BufferError,
			"views or arrays of too many messages exist: delete or copy some");
	if (err)
		return err;
	/* Other threads read the address of a viewed message, which stays the same. */
	if (!handle->last->views)
		handle->last->message.bytes = message.bytes;
	handle->last->message.id = message.id;
	handle->last = NULL;
	return 0;
}

static PyObject *copy_of(struct handle *handle, const struct job *job,
			 const struct petal_channel_message *message)
{
	PyObject *bytes;
	char *to;

	if (message->length <= CORE_LONG_BYTES)
		return PyBytes_FromStringAndSize(message->bytes,
						 message->length);
	bytes = PyBytes_FromStringAndSize(NULL, message->length);
	if (bytes) {
		PyThreadState *thread;

		to = PyBytes_AsString(bytes);
		thread = handle_suspend(handle, job);
		memcpy(to, message->bytes, message->length);
		handle_resume(handle, thread);
	}
	return bytes;
}

/* Takes up to @most messages, unless a MemoryError has left some undelivered. */
static int batch_fill(struct handle *handle, struct job *job, uint32_t most,
		      uint64_t wait_ns)
{
	int count = handle->role == PETAL_CHANNEL_RECEIVE
			    ? worker_switch(handle)
			    : 0;

	if (!count && !handle->undelivered)
		count = handle_keep_last(handle);
	if (count || handle->undelivered)
		return count;
	/* The batches of a few workers would take all holds. */
	if (handle->holder_count)
		most = 1;
	count = CALL(handle, job, wait_ns,
		     most > 1 ? petal_channel_next_batch(handle->channel,
							 handle->batch, most,
							 wait_ns)
			      : petal_channel_next(handle->channel,
						   handle->batch, wait_ns));
	handle->is_unfinished = count >= 0 &&
				handle->role != PETAL_CHANNEL_SUBSCRIBE;
	if (count < 0)
		return count;
	handle->undelivered = count ? (uint32_t)count : 1;
	return 0;
}

/* Notes that the program has got the first @count messages of the batch. */
static void batch_deliver(struct handle *handle, uint32_t count)
{
	handle->message = handle->batch[count - 1];
	for (uint32_t i = 0; i < count; i++) {
		handle->lost += handle->batch[i].lost;
		handle->gaps += handle->batch[i].after_gap;
		handle->message.again |= handle->batch[i].again;
	}
	handle->undelivered -= count;
	memmove(handle->batch, handle->batch + count,
		handle->undelivered * sizeof(*handle->batch));
	/* The publisher may use the buffer again while this program works on its copy. */
	if (!handle->is_unfinished && !handle->last &&
	    handle->message.in_buffer)
		petal_channel_release(handle->channel, handle->message.id);
}

static int receive_many_step(struct handle *handle, struct job *job,
			     uint64_t wait_ns)
{
	struct input *input = (struct input *)job;
	uint32_t count = input->number < CORE_BATCH ? input->number
						    : CORE_BATCH;
	int err = count ? batch_fill(handle, job, count, wait_ns)
			: core_refuse(PyExc_ValueError,
				      "most is 0, expected at least 1");

	if (err)
		return err;
	if (count > handle->undelivered)
		count = handle->undelivered;
	for (uint32_t i = 0; i < count; i++) {
		PyObject *bytes = copy_of(handle, job, &handle->batch[i]);

		err = !bytes || PyList_Append(input->object, bytes);
		Py_XDECREF(bytes);
		if (err)
			return CORE_RAISED;
	}
	batch_deliver(handle, count);
	return 0;
}

PyObject *handle_receive_many(struct handle *handle, PyObject *const *args,
			      Py_ssize_t count)
{
	struct input input = { .job.step = receive_many_step,
			       .object = PyList_New(0) };

	if (input.object && !run_with_number(handle, &input, args, count))
		Py_CLEAR(input.object);
	return input.object;
}

static int receive_step(struct handle *handle, struct job *job,
			uint64_t wait_ns)
{
	const struct petal_channel_message *message = handle->batch;
	struct input *input = (struct input *)job;
	int err = batch_fill(handle, job, 1, wait_ns);

	if (err)
		return err;
	if (handle->role == PETAL_CHANNEL_SERVE ||
	    (!input->wants_bytes && core_is_in_place(message))) {
		handle->last = ticket_new(handle, message);
		err = input_end(input, handle->last);
	} else {
		err = input_end(input, copy_of(handle, job, message));
	}
	if (!err)
		batch_deliver(handle, 1);
	return err;
}

PyObject *handle_receive(struct handle *handle, PyObject *timeout)
{
	struct input input = { .job.step = receive_step, .wants_bytes = true };

	return input_run(handle, &input, timeout);
}

PyObject *handle_take(struct handle *handle, PyObject *timeout)
{
	struct input input = { .job.step = receive_step };

	return input_run(handle, &input, timeout);
}

/* The result of a request: bytes, a ticket or an exception. */
static PyObject *result_of(struct handle *handle, int err,
			   struct petal_channel_message *answer)
{
	PyObject *result;

	if (err)
		return core_error(handle->channel, err);
	if (core_is_in_place(answer) && handle->tickets < ANSWERS_IN_PLACE &&
	    !petal_channel_keep(handle->channel, answer))
		return (PyObject *)ticket_new(handle, answer);
	result = PyBytes_FromStringAndSize(answer->bytes, answer->length);
	petal_channel_release(handle->channel, answer->id);
	if (result)
		return result;
	/* The request must end, and it may be that of another thread. */
	PyErr_Clear();
	return core_error(handle->channel, -ENOMEM);
}

/* Removes a request's box from the dict, and returns it. NULL: there is none, or an exception. */
static PyObject *pop_box(struct handle *handle, uint32_t id)
{
	PyObject *key = PyLong_FromUnsignedLong(id);
	PyObject *box = key ? PyDict_GetItem(handle->boxes, key) : NULL;

	if (box) {
		Py_INCREF(box);
		PyDict_DelItem(handle->boxes, key);
	}
	Py_XDECREF(key);
	return box;
}

/* Puts one result into its box, which may be that of another thread. Then the result is -EINTR. */
static int collect_step(struct handle *handle, struct job *job,
			uint64_t wait_ns)
{
	struct petal_channel_message answer = { 0 };
	PyObject *box, *result;
	int err = CALL(handle, job, wait_ns,
		       petal_channel_next(handle->channel, &answer, wait_ns));

	if (!answer.id)
		return err;
	box = pop_box(handle, answer.id);
	if (!box)
		return PyErr_Occurred() ? CORE_RAISED : -EINTR;
	result = result_of(handle, err, &answer);
	if (result && PyList_CheckExact(box))
		PyList_Append(box, result);
	else if (result)
		Py_XDECREF(PyObject_CallMethod(box, "append", "(O)", result));
	Py_XDECREF(result);
	Py_DECREF(box);
	handle->has_collected = true;
	/* Python code may have run, and another thread may have begun to wait meanwhile. */
	if (handle->is_busy)
		petal_channel_interrupt(handle->channel);
	handle_notify(handle);
	return PyErr_Occurred() ? CORE_RAISED : -EINTR;
}

static bool has_result(const struct job *job)
{
	PyObject *boxes = ((const struct input *)job)->object;

	for (Py_ssize_t i = PyTuple_Size(boxes); i--;) {
		PyObject *box = PyTuple_GetItem(boxes, i);

		if (PyList_Check(box) && PyList_Size(box))
			return true;
	}
	return false;
}

PyObject *handle_collect(struct handle *handle, PyObject *const *args,
			 Py_ssize_t count)
{
	struct input input = {
		.job = { .step = collect_step, .is_done = has_result },
	};

	if (!has_arguments(count, 2))
		return NULL;
	if (!PyTuple_Check(args[0]))
		return PyErr_Format(PyExc_TypeError,
				    "expected a tuple of lists");
	input.object = args[0];
	if (!input_run(handle, &input, args[1]))
		return NULL;
	Py_RETURN_NONE;
}

static uint64_t time_until(uint64_t end_ns)
{
	uint64_t now_ns;

	if (end_ns == PETAL_CHANNEL_FOREVER)
		return end_ns;
	now_ns = petal_clock_now_ns();
	return end_ns > now_ns ? end_ns - now_ns : 0;
}

static int ask_step(struct handle *handle, struct job *job, uint64_t wait_ns)
{
	struct output *output = (struct output *)job;
	int err = output_begin(handle, output);
	PyObject *key;
	void *space;

	if (err)
		return err;
	/* The request's own time is known only after the wait, so a wait only claims space. */
	if (wait_ns && !output->loan) {
		err = CALL(handle, job, true,
			   petal_channel_claim(handle->channel, output->length,
					       wait_ns, &space));
		return err ? make_room(handle, job, wait_ns, err) : -EINTR;
	}
	err = CALL(handle, job, output_is_slow(output, 0),
		   petal_channel_ask(handle->channel, output->bytes,
				     output->length, 0,
				     time_until(output->end_ns), &output->id));
	if (output_end(output, err))
		return make_room(handle, job, wait_ns, err);
	key = PyLong_FromUnsignedLong(output->id);
	if (!key || PyDict_SetItem(handle->boxes, key, output->box)) {
		petal_channel_cancel(handle->channel, output->id);
		err = CORE_RAISED;
	}
	Py_XDECREF(key);
	return err;
}

/* Return: the request's number, or 0 with an exception. */
static uint32_t ask(struct handle *handle, PyObject *data, PyObject *box,
		    PyObject *wait, PyObject *timeout)
{
	struct output output = { .job.step = ask_step, .box = box };

	if (job_set_timeout(&output.job, timeout))
		return 0;
	output.end_ns = output.job.timeout_ns;
	if (output.end_ns != PETAL_CHANNEL_FOREVER)
		output.end_ns += petal_clock_now_ns();
	if (job_set_timeout(&output.job, wait) ||
	    output_run(handle, &output, data))
		return 0;
	return output.id;
}

PyObject *handle_ask(struct handle *handle, PyObject *const *args,
		     Py_ssize_t count)
{
	uint32_t id = has_arguments(count, 4)
			      ? ask(handle, args[0], args[1], args[2], args[3])
			      : 0;

	return id ? PyLong_FromUnsignedLong(id) : NULL;
}

/* Return: 1; 0: the request has ended; or CORE_RAISED. */
static int cancel(struct handle *handle, uint32_t id)
{
	PyObject *box;

	if (handle_enter(handle))
		return CORE_RAISED;
	box = pop_box(handle, id);
	if (!box)
		return PyErr_Occurred() ? CORE_RAISED : 0;
	petal_channel_cancel(handle->channel, id);
	Py_DECREF(box);
	return 1;
}

PyObject *handle_cancel(struct handle *handle, PyObject *number)
{
	uint64_t id;
	int outcome = core_to_u64(number, &id) ? cancel(handle, (uint32_t)id)
					       : CORE_RAISED;

	return outcome < 0 ? NULL : PyBool_FromLong(outcome);
}

static bool is_filled(const struct job *job)
{
	return PyList_Size(((const struct input *)job)->object);
}

PyObject *handle_call(struct handle *handle, PyObject *const *args,
		      Py_ssize_t count)
{
	/* The library ends the request when its time has passed. */
	struct input input = {
		.job = { .step = collect_step,
			 .is_done = is_filled,
			 .timeout_ns = PETAL_CHANNEL_FOREVER },
		.object = has_arguments(count, 2) ? PyList_New(0) : NULL,
	};
	uint32_t id = input.object ? ask(handle, args[0], input.object, args[1],
					 args[1])
				   : 0;
	PyObject *result = NULL, *type, *error, *trace;

	if (id && !handle_run(handle, &input.job)) {
		result = Py_NewRef(PyList_GetItem(input.object, 0));
	} else if (id) {
		PyErr_Fetch(&type, &error, &trace);
		cancel(handle, id);
		PyErr_Restore(type, error, trace);
	}
	Py_XDECREF(input.object);
	return result;
}

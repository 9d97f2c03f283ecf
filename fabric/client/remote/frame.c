/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/client/remote/frame.h"

#include <errno.h>
#include <string.h>

#include "actors/trace.h"
#include "shm/clock.h"

struct reader {
	const uint8_t *at;
	size_t left;
	bool is_short;
};

static uint64_t padded(uint64_t length)
{
	return (length + 7) & ~UINT64_C(7);
}

static struct reader reader_of(const struct frame *frame)
{
	return (struct reader){ frame->body, frame->length, false };
}

static const void *take(struct reader *reader, uint64_t length)
{
	const uint8_t *part = reader->at;

	if (length > reader->left || padded(length) > reader->left) {
		reader->is_short = true;
		return NULL;
	}
	reader->at += padded(length);
	reader->left -= padded(length);
	return part;
}

static const char *take_text(struct reader *reader, uint64_t length)
{
	const char *text = take(reader, length);

	if (length == 0 || (text && text[length - 1] != 0))
		reader->is_short = true;
	return text;
}

static bool is_whole(const struct reader *reader)
{
	return !reader->is_short && reader->left == 0;
}

static void *put(void *to, const void *bytes, size_t length)
{
	uint8_t *end = (uint8_t *)to + padded(length);

	if (length == 0)
		return to;
	memset(end - 8, 0, 8);
	memcpy(to, bytes, length);
	return end;
}

static void *put_or_leave(void *to, const void *bytes, size_t length,
			  struct frame_gap *ret_gap)
{
	uint8_t *end = (uint8_t *)to + padded(length);

	if (!ret_gap)
		return put(to, bytes, length);
	*ret_gap = (struct frame_gap){ to, bytes, length };
	if (length > 0)
		memset(end - 8, 0, 8);
	return end;
}

#define ENDS_WITH_NUL(array) ((array)[sizeof(array) - 1] == 0)

int frame_next(const void *bytes, size_t length, uint32_t most,
	       struct frame *ret_frame)
{
	const struct frame_head *head = bytes;
	struct frame frame;

	if (length < sizeof(*head))
		return 1;
	frame = (struct frame){ .type = head->type & UINT16_MAX,
				.length = head->length,
				.body = head + 1,
				.slot = head->type >> 16 };
	if (frame.length > most)
		return -EMSGSIZE;
	if (frame.length % 8 != 0 || frame.type < FRAME_HELLO ||
	    frame.type > FRAME_OPEN || frame.slot > FRAME_SLOTS_MAX)
		return -EBADMSG;
	if (length - sizeof(*head) < frame.length)
		return 1;
	*ret_frame = frame;
	return 0;
}

const struct frame_open *frame_open_read(const struct frame *frame)
{
	const struct frame_open *open = frame->body;

	return frame->length == sizeof(*open) && ENDS_WITH_NUL(open->ring)
		       ? open
		       : NULL;
}

const struct frame_hello *frame_hello_read(const struct frame *frame)
{
	const struct frame_hello *hello = frame->body;

	return frame->length == sizeof(*hello) && ENDS_WITH_NUL(hello->ring) &&
			       ENDS_WITH_NUL(hello->key_id)
		       ? hello
		       : NULL;
}

const struct frame_note *frame_note_read(const struct frame *frame,
					 const char **ret_text)
{
	struct reader reader = reader_of(frame);
	const struct frame_note *note = take(&reader, sizeof(*note));
	const char *text = take_text(&reader, reader.left);

	if (!is_whole(&reader) || note->status > 0 ||
	    frame->length > sizeof(*note) + FRAME_NOTE_MAX)
		return NULL;
	*ret_text = text;
	return note;
}

const char *frame_ring_read(const struct frame *frame,
			    struct client_ring *ret_ring)
{
	const struct frame_ring *ring = frame->body;

	if (frame->length != sizeof(*ring) || !ENDS_WITH_NUL(ring->primary) ||
	    ring->queue_count > PETAL_LOG_QUEUES_MAX)
		return NULL;
	for (unsigned i = 0; i < PETAL_LOG_QUEUES_MAX; i++) {
		if (!ENDS_WITH_NUL(ring->names[i]))
			return NULL;
	}
	memset(ret_ring, 0, sizeof(*ret_ring));
	ret_ring->id = ring->id;
	ret_ring->epoch = ring->epoch;
	ret_ring->length_max = ring->length_max;
	ret_ring->queue_count = ring->queue_count;
	memcpy(ret_ring->lease_ns, ring->lease_ns, sizeof(ring->lease_ns));
	memcpy(ret_ring->names, ring->names, sizeof(ring->names));
	memcpy(ret_ring->since_lsn, ring->since_lsn, sizeof(ring->since_lsn));
	return ring->primary;
}

void frame_ring_write(void *to, const struct client_ring *ring,
		      const char *primary)
{
	struct frame_ring *frame = to;

	*frame = (struct frame_ring){ .id = ring->id,
				      .length_max = ring->length_max,
				      .queue_count = ring->queue_count,
				      .dedup = FRAME_DEDUP,
				      .epoch = ring->epoch };
	for (unsigned i = 0; i < ring->queue_count; i++) {
		frame->lease_ns[i] = ring->lease_ns[i];
		frame->since_lsn[i] = ring->since_lsn[i];
		memcpy(frame->names[i], ring->names[i],
		       strnlen(ring->names[i], sizeof(frame->names[i]) - 1));
	}
	memcpy(frame->primary, primary,
	       strnlen(primary, sizeof(frame->primary) - 1));
}

/* A caller may have left anything in the lists that its verb does not use. */
static uint32_t receipts_of(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD ||
			       call->verb == PETAL_CLIENT_EXTEND ||
			       call->verb == PETAL_CLIENT_RELEASE
		       ? call->receipt_count
		       : 0;
}

static uint32_t outputs_of(const struct petal_client_call *call)
{
	return call->verb == PETAL_CLIENT_FORWARD ? call->output_count : 0;
}

enum frame_kind frame_kind(const struct petal_client_call *call)
{
	if (outputs_of(call) > 0)
		return call->receipt_count > 0 || call->until == CLIENT_PARCEL
			       ? FRAME_PASSES
			       : FRAME_PUTS;
	if (call->verb == PETAL_CLIENT_LOOK || call->verb == PETAL_CLIENT_ASK)
		return FRAME_ASKS;
	return call->verb == PETAL_CLIENT_FORWARD || receipts_of(call) > 0
		       ? FRAME_ACKS
		       : FRAME_WAITS;
}

unsigned frame_call_outputs(const struct frame *frame)
{
	const struct frame_call *head = frame->body;

	return frame->length < sizeof(*head) ||
			       head->output_count > PETAL_CLIENT_OUTPUTS_MAX
		       ? 0
		       : head->output_count;
}

static const struct petal_trace *take_trace(struct reader *reader,
					    unsigned flags)
{
	return flags & FRAME_HAS_TRACE
		       ? take(reader, sizeof(struct petal_trace))
		       : NULL;
}

static void take_output(struct reader *reader, struct petal_output *ret_output)
{
	const struct frame_output *head = take(reader, sizeof(*head));

	if (!head)
		return;
	*ret_output = (struct petal_output){
		.queue = head->queue,
		.length = head->length,
		.after_ns = head->after_ns,
		.expires_ns = head->expires_ns,
		.outlives = head->flags & FRAME_OUTLIVES,
		.has_span = head->flags & FRAME_HAS_SPAN,
		.trace = take_trace(reader, head->flags),
		.key = head->key,
		.id = head->id,
	};
	ret_output->bytes = take(reader, head->length);
}

const struct frame_call *frame_call_read(const struct frame *frame,
					 struct petal_client_call *call,
					 struct petal_output *outputs)
{
	struct reader reader = reader_of(frame);
	const struct frame_call *head = take(&reader, sizeof(*head));
	const struct frame_name *name = NULL;

	if (!head || head->verb < PETAL_CLIENT_FORWARD ||
	    (head->verb > CLIENT_OUTCOME && head->verb != PETAL_CLIENT_GET &&
	     head->verb != PETAL_CLIENT_READ &&
	     head->verb != PETAL_CLIENT_SCAN) ||
	    head->tag >= FRAME_TAGS ||
	    head->receipt_count > PETAL_CLIENT_RECEIPTS_MAX ||
	    head->output_count > PETAL_CLIENT_OUTPUTS_MAX)
		return NULL;
	call->verb = (enum petal_client_verb)head->verb;
	call->flags = head->flags;
	call->level = (enum petal_level)head->level;
	call->until = head->until;
	call->for_ns = head->for_ns;
	call->lsn = head->lsn;
	call->index = head->index;
	call->queue = head->queue;
	call->most = head->most;
	call->reason = head->reason;
	call->receipt_count = head->receipt_count;
	call->output_count = head->output_count;
	if (receipts_of(call) != head->receipt_count ||
	    outputs_of(call) != head->output_count)
		return NULL;
	call->request = NULL;
	if (call->verb == PETAL_CLIENT_FORWARD)
		name = take(&reader, sizeof(*name));
	*frame_name_of(call) = name ? *name : (struct frame_name){ 0 };
	if (call->verb == PETAL_CLIENT_ASK && reader.left > FRAME_REQUEST_MAX)
		return NULL;
	if (call->verb == PETAL_CLIENT_ASK)
		call->request = take_text(&reader, reader.left);
	call->receipts = take(&reader, head->receipt_count *
					       sizeof(struct petal_receipt));
	call->outputs = outputs;
	for (unsigned i = 0; i < head->output_count; i++)
		take_output(&reader, &outputs[i]);
	return is_whole(&reader) ? head : NULL;
}

size_t frame_text_length(const char *text)
{
	return text ? padded(strlen(text) + 1) : 0;
}

void *frame_text_write(void *to, const char *text)
{
	return put(to, text, text ? strlen(text) + 1 : 0);
}

static size_t trace_length(const struct petal_trace *trace)
{
	return trace ? sizeof(*trace) : 0;
}

uint64_t frame_call_length(const struct petal_client_call *call)
{
	uint64_t length = sizeof(struct frame_call) +
			  receipts_of(call) * sizeof(struct petal_receipt);

	if (call->verb == PETAL_CLIENT_FORWARD)
		length += sizeof(struct frame_name);
	if (call->verb == PETAL_CLIENT_ASK)
		length += frame_text_length(call->request);
	for (unsigned i = 0; i < outputs_of(call); i++)
		length += sizeof(struct frame_output) +
			  trace_length(call->outputs[i].trace) +
			  padded(call->outputs[i].length);
	return length;
}

/* A number that does not fit its field must not become a valid one. */
static uint32_t at_most(uint32_t value, uint32_t most)
{
	return value < most ? value : most;
}

void *frame_call_write(void *to, const struct petal_client_call *call,
		       uint32_t tag, uint64_t wait_ns,
		       const struct frame_name *name)
{
	const struct frame_call head = {
		.tag = tag,
		.verb = (uint8_t)call->verb,
		.flags = (uint8_t)at_most(call->flags & ~PETAL_CLIENT_BLOCKING,
					  UINT8_MAX),
		.level = (uint8_t)at_most(call->level, UINT8_MAX),
		.until = (uint8_t)at_most(call->until, UINT8_MAX),
		.wait_ns = wait_ns,
		.for_ns = call->for_ns,
		.lsn = call->lsn,
		.index = call->index,
		.queue = call->queue,
		.most = call->most,
		.reason = call->reason,
		.receipt_count = receipts_of(call),
		.output_count = outputs_of(call),
	};

	to = put(to, &head, sizeof(head));
	if (call->verb == PETAL_CLIENT_FORWARD)
		to = put(to, name, sizeof(*name));
	if (call->verb == PETAL_CLIENT_ASK)
		to = frame_text_write(to, call->request);
	return put(to, call->receipts,
		   head.receipt_count * sizeof(struct petal_receipt));
}

void *frame_output_write(void *to, const struct petal_output *output,
			 struct frame_gap *ret_gap)
{
	const struct frame_output head = {
		.length = output->length,
		.queue = (uint16_t)at_most(output->queue, UINT16_MAX),
		.flags = (output->trace ? FRAME_HAS_TRACE : 0) |
			 (output->outlives ? FRAME_OUTLIVES : 0) |
			 (output->has_span ? FRAME_HAS_SPAN : 0),
		.after_ns = output->after_ns,
		.expires_ns = output->expires_ns,
		.key = output->key,
		.id = output->id,
	};

	to = put(to, &head, sizeof(head));
	to = put(to, output->trace, trace_length(output->trace));
	return put_or_leave(to, output->bytes, output->length, ret_gap);
}

static void take_message(struct reader *reader, uint64_t now_ns,
			 struct petal_client_message *ret_message)
{
	const struct frame_message *head = take(reader, sizeof(*head));

	if (!head || !ENDS_WITH_NUL(head->name)) {
		reader->is_short = true;
		return;
	}
	*ret_message = (struct petal_client_message){
		.size = sizeof(*ret_message),
		.length = head->length,
		.queue = head->queue,
		.redelivered = head->redelivered,
		.index = head->index,
		.lsn = head->lsn,
		.key = head->key,
		.lapse_ns = head->left_ns ? petal_clock_after_ns(now_ns,
								 head->left_ns)
					  : 0,
		.name = head->name,
		.trace = take_trace(reader, head->flags),
		.ends = head->ends,
		.receipt = head->receipt,
	};
	if (head->flags & FRAME_HAS_TIME) {
		ret_message->time_ns = head->left_ns;
		ret_message->lapse_ns = 0;
	}
	ret_message->bytes = take(reader, head->length);
	if (head->flags & FRAME_HAS_STATE) {
		const uint64_t *length = take(reader, sizeof(*length));

		ret_message->state = length ? take(reader, *length) : NULL;
		ret_message->state_length = length ? (uint32_t)*length : 0;
	}
}

const struct frame_answer *
frame_answer_read(const struct frame *frame, uint64_t now_ns,
		  struct petal_client_message *messages, const char **ret_text)
{
	struct reader reader = reader_of(frame);
	const struct frame_answer *head = take(&reader, sizeof(*head));
	const char *text = NULL;

	if (!head || head->message_count > PETAL_CLIENT_TAKE_MAX)
		return NULL;
	if (head->text_bytes > 0)
		text = take_text(&reader, head->text_bytes);
	for (unsigned i = 0; i < head->message_count; i++)
		take_message(&reader, now_ns, &messages[i]);
	if (!is_whole(&reader))
		return NULL;
	*ret_text = text;
	return head;
}

size_t frame_message_length(const struct petal_client_message *message)
{
	return sizeof(struct frame_message) + trace_length(message->trace) +
	       padded(message->length) +
	       (message->state
			? sizeof(uint64_t) + padded(message->state_length)
			: 0);
}

void *frame_message_write(void *to, const struct petal_client_message *message,
			  uint64_t now_ns, struct frame_gap *ret_gap)
{
	const uint64_t state_length = message->state_length;
	struct frame_message *head = to;

	*head = (struct frame_message){
		.receipt = message->receipt,
		.lsn = message->lsn,
		.key = message->key,
		.length = message->length,
		.redelivered = message->redelivered,
		.index = message->index,
		.queue = (uint16_t)message->queue,
		.flags = (message->trace ? FRAME_HAS_TRACE : 0) |
			 (message->state ? FRAME_HAS_STATE : 0),
		.ends = message->ends,
	};
	if (message->time_ns != 0) {
		head->flags |= FRAME_HAS_TIME;
		head->left_ns = message->time_ns;
	}
	if (message->lapse_ns != 0)
		head->left_ns = message->lapse_ns > now_ns
					? message->lapse_ns - now_ns
					: 1;
	if (message->name)
		memcpy(head->name, message->name,
		       strnlen(message->name, sizeof(head->name) - 1));
	to = put(head + 1, message->trace, trace_length(message->trace));
	to = put_or_leave(to, message->bytes, message->length, ret_gap);
	if (!message->state)
		return to;
	to = put(to, &state_length, sizeof(state_length));
	return put(to, message->state, state_length);
}

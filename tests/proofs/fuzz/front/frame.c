/* SPDX-License-Identifier: Apache-2.0 */
/* The frames of the native protocol, in both directions. An input is a type and a body. */
#include <stdlib.h>
#include <string.h>

#include "actors/trace.h"
#include "fabric/client/remote/frame.h"
#include "tests/proofs/fuzz/front/subject.h"

#define TYPE_BYTES 8u

static uint64_t draft[512];

static void add(enum frame_type type, const void *end)
{
	draft[0] = type;
	engine_add(draft, (size_t)((const char *)end - (const char *)draft));
}

static void *write_call(void *to, const struct petal_client_call *call,
			const struct frame_name *name)
{
	to = frame_call_write(to, call, 1, 1000, name);
	for (unsigned i = 0; i < call->output_count; i++)
		to = frame_output_write(to, &call->outputs[i], NULL);
	return to;
}

static void begin(void)
{
	static const struct petal_receipt receipts[2];
	static const struct petal_trace trace;
	const struct petal_output outputs[] = {
		{ .queue = 1, .bytes = "hello", .length = 5 },
		{ .queue = 2, .bytes = "", .trace = &trace, .id = 7 },
	};
	const struct petal_client_call calls[] = {
		{ .verb = PETAL_CLIENT_FORWARD,
		  .receipts = receipts,
		  .receipt_count = 2,
		  .outputs = outputs,
		  .output_count = 2 },
		{ .verb = PETAL_CLIENT_TAKE, .queue = 1, .most = 10 },
		{ .verb = PETAL_CLIENT_EXTEND,
		  .receipts = receipts,
		  .receipt_count = 1 },
		{ .verb = PETAL_CLIENT_ASK, .request = "{\"op\":\"rings\"}" },
	};
	const struct petal_client_message message = {
		.bytes = "hello", .length = 5, .name = "a", .trace = &trace
	};
	const struct client_ring ring = { .queue_count = 1, .names = { "q" } };
	struct frame_answer *answer = (void *)&draft[1];
	void *body = &draft[1];

	add(FRAME_HELLO, (struct frame_hello *)body + 1);
	add(FRAME_BYE, frame_text_write((struct frame_note *)body + 1, "why"));
	frame_ring_write(body, &ring, "127.0.0.1:1");
	add(FRAME_RING, (struct frame_ring *)body + 1);
	for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++)
		add(FRAME_CALL,
		    write_call(body, &calls[i],
			       &(struct frame_name){ .number = 1 }));
	*answer = (struct frame_answer){
		.message_count = 1, .text_bytes = frame_text_length("text")
	};
	add(FRAME_ANSWER,
	    frame_message_write(frame_text_write(answer + 1, "text"), &message,
				1, NULL));
}

static bool touch_text(const char *text)
{
	if (text != NULL)
		engine_touch(text, strlen(text));
	return text != NULL;
}

static void touch_payload(const void *bytes, uint32_t length,
			  const struct petal_trace *trace)
{
	engine_touch(bytes, length);
	engine_touch(trace, trace == NULL ? 0 : sizeof(*trace));
}

/* A front passes calls on. So a call that was read must fit into its frame again. */
static bool parse_call(const struct frame *frame)
{
	struct petal_output *outputs =
		calloc(frame_call_outputs(frame), sizeof(*outputs));
	struct petal_client_call call = { 0 };
	bool is_valid = frame_call_read(frame, &call, outputs) != NULL;
	char *again;

	if (is_valid) {
		touch_text(call.request);
		engine_touch(call.receipts,
			     call.receipt_count * sizeof(call.receipts[0]));
		for (unsigned i = 0; i < call.output_count; i++)
			touch_payload(outputs[i].bytes, outputs[i].length,
				      outputs[i].trace);
		CLAIM(frame_kind(&call) < FRAME_KINDS);
		CLAIM(frame_call_length(&call) <= frame->length);
		again = malloc(frame_call_length(&call));
		CLAIM(write_call(again, &call, frame_name_of(&call)) ==
		      again + frame_call_length(&call));
		free(again);
	}
	free(outputs);
	return is_valid;
}

static bool parse_answer(const struct frame *frame)
{
	static struct petal_client_message messages[PETAL_CLIENT_TAKE_MAX];
	const char *text = NULL;
	const struct frame_answer *answer =
		frame_answer_read(frame, 1, messages, &text);

	touch_text(text);
	for (unsigned i = 0; answer != NULL && i < answer->message_count; i++) {
		touch_payload(messages[i].bytes, messages[i].length,
			      messages[i].trace);
		CLAIM(strlen(messages[i].name) <
		      sizeof(((struct frame_message *)0)->name));
	}
	return answer != NULL;
}

static bool parse_frame(const struct frame *frame)
{
	const struct frame_hello *hello;
	struct client_ring ring;
	const char *text = NULL;

	switch (frame->type) {
	case FRAME_HELLO:
		hello = frame_hello_read(frame);
		return hello != NULL && touch_text(hello->ring) &&
		       touch_text(hello->key_id);
	case FRAME_CALL:
		return parse_call(frame);
	case FRAME_ANSWER:
		return parse_answer(frame);
	case FRAME_RING:
		text = frame_ring_read(frame, &ring);
		CLAIM(text == NULL || ring.queue_count <= PETAL_LOG_QUEUES_MAX);
		return touch_text(text);
	default:
		return frame_note_read(frame, &text) != NULL &&
		       touch_text(text);
	}
}

/* Few mutants would have the right length in their head, so they are also tried with that one. */
static bool parse(const uint8_t *bytes, size_t length)
{
	struct frame_head *head;
	struct frame frame;
	bool is_valid;

	if (frame_next(bytes, length, FRAME_CALL_MAX, &frame) == 0)
		parse_frame(&frame);
	if (length < TYPE_BYTES)
		return false;
	length -= length % 8;
	head = memcpy(malloc(length), bytes, length);
	*head = (struct frame_head){ .length = (uint32_t)length - TYPE_BYTES,
				     .type = bytes[0] };
	is_valid = frame_next(head, length, FRAME_CALL_MAX, &frame) == 0 &&
		   parse_frame(&frame);
	free(head);
	return is_valid;
}

const struct subject subject_frame = { "frame", begin, parse, NULL };

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/front/sqs/answer.h"

#include <assert.h>
#include <stdio.h>

#define XML_HEAD "<?xml version=\"1.0\"?><"
#define XML_SPACE " xmlns=\"http://queue.amazonaws.com/doc/2012-11-05/\">"

#define SAY(answer, ...) say(answer, (const char *const[]){ __VA_ARGS__, NULL })

static void say(struct sqs_answer *answer, const char *const *strings)
{
	for (; *strings != NULL; strings++)
		sqs_text_say(&answer->text, *strings);
}

static void escape(struct sqs_answer *answer, const char *bytes, size_t length)
{
	static const char *const json[256] = {
		['"'] = "\\\"", ['\\'] = "\\\\", ['\n'] = "\\n",
		['\r'] = "\\r", ['\t'] = "\\t",
	};
	static const char *const xml[256] = {
		['"'] = "&quot;", ['&'] = "&amp;",  ['<'] = "&lt;",
		['>'] = "&gt;",   ['\r'] = "&#xD;",
	};
	const char *const *escapes = answer->is_json ? json : xml;
	size_t from = 0;

	for (size_t i = 0; i < length; i++) {
		if (escapes[(uint8_t)bytes[i]] == NULL)
			continue;
		sqs_text_add(&answer->text, bytes + from, i - from);
		sqs_text_say(&answer->text, escapes[(uint8_t)bytes[i]]);
		from = i + 1;
	}
	sqs_text_add(&answer->text, bytes + from, length - from);
}

/* Begins a value of JSON. @name is NULL inside a list. */
static void json_next(struct sqs_answer *answer, const char *name)
{
	struct sqs_text *text = &answer->text;

	if (text->length > 0 && text->bytes[text->length - 1] != '{' &&
	    text->bytes[text->length - 1] != '[')
		sqs_text_say(text, ",");
	if (name == NULL)
		return;
	sqs_text_say(text, "\"");
	escape(answer, name, strlen(name));
	sqs_text_say(text, "\":");
}

static void put(struct sqs_answer *answer, const char *name,
		const char *element, const char *bytes, size_t length)
{
	if (answer->is_json) {
		json_next(answer, name);
		sqs_text_say(&answer->text, "\"");
		escape(answer, bytes, length);
		sqs_text_say(&answer->text, "\"");
	} else {
		SAY(answer, "<", element, ">");
		escape(answer, bytes, length);
		SAY(answer, "</", element, ">");
	}
}

static void descend(struct sqs_answer *answer, const char *name,
		    struct sqs_answer_level level)
{
	assert(answer->depth < sizeof(answer->levels) / sizeof(level));
	answer->levels[answer->depth++] = level;
	if (answer->is_json) {
		json_next(answer, name);
		sqs_text_add(&answer->text, &level.bracket, 1);
	} else if (level.element != NULL) {
		SAY(answer, "<", level.element, ">");
	}
}

void sqs_answer_list(struct sqs_answer *answer, const char *name)
{
	if (answer->is_wrapped && strcmp(name, "Messages") == 0)
		name = "messages";
	else if (answer->is_wrapped && strcmp(name, "QueueUrls") == 0)
		name = "queueUrls";
	descend(answer, name, (struct sqs_answer_level){ NULL, '[', false });
}

void sqs_answer_map(struct sqs_answer *answer, const char *name)
{
	descend(answer, name, (struct sqs_answer_level){ NULL, '{', false });
}

void sqs_answer_item(struct sqs_answer *answer, const char *element)
{
	descend(answer, NULL, (struct sqs_answer_level){ element, '{', false });
}

void sqs_answer_entry(struct sqs_answer *answer, const char *element,
		      const char *key)
{
	descend(answer, key, (struct sqs_answer_level){ element, '{', true });
	if (answer->is_json)
		return;
	sqs_answer_field(answer, "Name", key);
	SAY(answer, "<Value>");
}

void sqs_answer_close(struct sqs_answer *answer)
{
	const struct sqs_answer_level *level;

	assert(answer->depth > 0);
	level = &answer->levels[--answer->depth];
	if (answer->is_json)
		SAY(answer, level->bracket == '[' ? "]" : "}");
	else if (level->element != NULL)
		SAY(answer, level->is_entry ? "</Value></" : "</",
		    level->element, ">");
}

void sqs_answer_bytes(struct sqs_answer *answer, const char *name,
		      const char *bytes, size_t length)
{
	put(answer, name, name, bytes, length);
}

void sqs_answer_field(struct sqs_answer *answer, const char *name,
		      const char *value)
{
	put(answer, name, name, value, strlen(value));
}

void sqs_answer_number(struct sqs_answer *answer, const char *name,
		       long long number)
{
	char text[24];

	snprintf(text, sizeof(text), "%lld", number);
	if (!answer->is_json) {
		sqs_answer_field(answer, name, text);
		return;
	}
	json_next(answer, name);
	SAY(answer, text);
}

void sqs_answer_member(struct sqs_answer *answer, const char *element,
		       const char *value)
{
	put(answer, NULL, element, value, strlen(value));
}

void sqs_answer_pair(struct sqs_answer *answer, const char *element,
		     const char *key_element, const char *key,
		     const char *value)
{
	if (answer->is_json) {
		sqs_answer_field(answer, key, value);
		return;
	}
	sqs_answer_item(answer, element);
	sqs_answer_field(answer, key_element, key);
	sqs_answer_field(answer, "Value", value);
	sqs_answer_close(answer);
}

void sqs_answer_failed(struct sqs_answer *answer, const char *id,
		       const struct sqs_fault *fault)
{
	const struct sqs_error_names *names = &sqs_errors[fault->error];
	const char *is_sender = names->status < 500 ? "true" : "false";

	sqs_answer_item(answer, "BatchResultErrorEntry");
	sqs_answer_field(answer, "Id", id);
	if (answer->is_json)
		SAY(answer, ",\"SenderFault\":", is_sender);
	else
		sqs_answer_field(answer, "SenderFault", is_sender);
	sqs_answer_field(answer, "Code", names->code);
	sqs_answer_field(answer, "Message", fault->message);
	sqs_answer_close(answer);
}

static void reset(struct sqs_answer *answer, enum sqs_error error)
{
	answer->text.length = 0;
	answer->text.has_failed = false;
	answer->depth = 0;
	answer->error = error;
}

void sqs_answer_begin(struct sqs_answer *answer, const char *action)
{
	reset(answer, SQS_FINE);
	answer->action = action;
	if (answer->is_wrapped)
		SAY(answer, "{\"", action, "Response\":{\"", action,
		    "Result\":{");
	else if (answer->is_json)
		SAY(answer, "{");
	else
		SAY(answer, XML_HEAD, action, "Response", XML_SPACE, "<",
		    action, "Result>");
	answer->head_length = answer->text.length;
}

void sqs_answer_end(struct sqs_answer *answer)
{
	while (answer->depth > 0)
		sqs_answer_close(answer);
	if (answer->is_json) {
		if (answer->is_wrapped)
			SAY(answer, "},\"ResponseMetadata\":{\"RequestId\":\"",
			    answer->id, "\"}}");
		SAY(answer, "}");
		return;
	}
	if (answer->text.length == answer->head_length &&
	    !answer->text.has_failed) {
		answer->text.length--;
		SAY(answer, "/>");
	} else {
		SAY(answer, "</", answer->action, "Result>");
	}
	SAY(answer, "<ResponseMetadata><RequestId>", answer->id,
	    "</RequestId></ResponseMetadata></", answer->action, "Response>");
}

void sqs_answer_fault(struct sqs_answer *answer, const struct sqs_fault *fault)
{
	const struct sqs_error_names *names = &sqs_errors[fault->error];
	const char *side = names->status < 500 ? "Sender" : "Receiver";

	reset(answer, fault->error);
	if (fault->error == SQS_E_NO_ACTION) {
		answer->is_json = answer->is_wrapped = false;
		SAY(answer, "<", names->code, ">");
		sqs_answer_field(answer, "Message", fault->message);
		SAY(answer, "</", names->code, ">");
		return;
	}
	if (answer->is_wrapped) {
		SAY(answer, "{\"Error\":{\"Type\":\"", side, "\"");
		sqs_answer_field(answer, "Code", names->code);
		sqs_answer_field(answer, "Message", fault->message);
		SAY(answer, "},\"RequestId\":\"", answer->id, "\"}");
		return;
	}
	if (answer->is_json) {
		SAY(answer, "{\"__type\":\"com.amazonaws.sqs#", names->type,
		    "\"");
		sqs_answer_field(answer, "message", fault->message);
		SAY(answer, "}");
		return;
	}
	SAY(answer, XML_HEAD, "ErrorResponse", XML_SPACE, "<Error><Type>", side,
	    "</Type>");
	sqs_answer_field(answer, "Code", names->code);
	sqs_answer_field(answer, "Message", fault->message);
	SAY(answer, "<Detail/></Error><RequestId>", answer->id,
	    "</RequestId></ErrorResponse>");
}

/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_FABRIC_FRONT_SQS_ANSWER_H
#define PETAL_FABRIC_FRONT_SQS_ANSWER_H

#include "fabric/front/sqs/fault.h"
#include "fabric/front/sqs/text.h"

/*
 * The body of an answer, in JSON or XML. An action writes it once for both encodings:
 *
 *    call                       JSON           XML
 *    list("Messages")           "Messages":[   nothing
 *    item("Message")            {              <Message>
 *    field("Body", "a")         "Body":"a"     <Body>a</Body>
 *    map("Tags")                "Tags":{       nothing
 *    pair("Tag", "Key", k, v)   k:v            <Tag><Key>k</Key><Value>v</Value></Tag>
 *    entry("E", k)              k:{            <E><Name>k</Name><Value>
 *    member("QueueUrl", u)      u              <QueueUrl>u</QueueUrl>
 *
 * sqs_answer_close() ends the last list, item, map or entry. Values must pass sqs_is_text().
 */

struct sqs_answer {
	struct sqs_text text;
	bool is_json;
	bool is_wrapped; /* JSON for a request in Query, with the outer elements of XML */
	enum sqs_error error;
	char id[SQS_UUID_BYTES]; /* of the request */
	const char *action;
	size_t head_length; /* of the text, before the first value */
	unsigned depth;
	struct sqs_answer_level {
		const char *element;
		char bracket;
		bool is_entry;
	} levels[6];
};

/* Both functions discard what was written before. A fault is a complete answer. */
void sqs_answer_begin(struct sqs_answer *answer, const char *action);
void sqs_answer_fault(struct sqs_answer *answer, const struct sqs_fault *fault);
/* Closes all that is open. */
void sqs_answer_end(struct sqs_answer *answer);

void sqs_answer_list(struct sqs_answer *answer, const char *name);
void sqs_answer_map(struct sqs_answer *answer, const char *name);
void sqs_answer_item(struct sqs_answer *answer, const char *element);
void sqs_answer_entry(struct sqs_answer *answer, const char *element,
		      const char *key);
void sqs_answer_close(struct sqs_answer *answer);

void sqs_answer_bytes(struct sqs_answer *answer, const char *name,
		      const char *bytes, size_t length);
void sqs_answer_field(struct sqs_answer *answer, const char *name,
		      const char *value);
void sqs_answer_number(struct sqs_answer *answer, const char *name,
		       long long number);
void sqs_answer_member(struct sqs_answer *answer, const char *element,
		       const char *value);
void sqs_answer_pair(struct sqs_answer *answer, const char *element,
		     const char *key_element, const char *key,
		     const char *value);
/* One item of the list "Failed" of a batch. */
void sqs_answer_failed(struct sqs_answer *answer, const char *id,
		       const struct sqs_fault *fault);

#endif

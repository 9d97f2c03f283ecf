/* SPDX-License-Identifier: Apache-2.0 */
/* The requests of SQS with their signatures, and its messages as a ring stores them. */
#include <stdlib.h>
#include <string.h>

#include "fabric/front/sqs/answer.h"
#include "fabric/front/sqs/envelope.h"
#include "fabric/front/sqs/handle.h"
#include "fabric/front/sqs/signature.h"
#include "tests/proofs/fuzz/front/subject.h"

#define ZEROS "0000000000000000000000000000000000000000000000000000000000000000"
#define SIGNED                                                                 \
	"Host:a\nX-Amz-Date:20150830T123600Z\nAuthorization:AWS4-HMAC-SHA256 " \
	"Credential=KEY/20150830/us-east-1/sqs/aws4_request, "                 \
	"SignedHeaders=host;x-amz-date;x-amz-target, Signature=" ZEROS "\n"
#define ATTRIBUTES                                                        \
	"{\"a\":{\"DataType\":\"String\",\"StringValue\":\"\\u00e4<\"},"  \
	"\"b\":{\"DataType\":\"Binary.x\",\"BinaryValue\":\"AAECAw==\"}," \
	"\"c\":{\"DataType\":\"Number\",\"StringValue\":\"1.5e3\"}}"
#define ENTRY "&SendMessageBatchRequestEntry.1."

static const char *const words[] = {
	"&",
	"=",
	".",
	"%",
	"%00",
	"%ff",
	"%F0%9F%98%80",
	"+",
	"/",
	";",
	",",
	" ",
	"\n",
	"?",
	"\"",
	"\\",
	"\\u0000",
	"\\ud800",
	"{",
	"}",
	"[",
	"]",
	":",
	"null",
	"true",
	"-1",
	"1e999",
	"\"x\":[],",
	"\"x\":{},",
	"99999999999999999999",
	"0.",
	"100.",
	"101.",
	".1",
	"\xef\xbf\xbf",
	"\xc0\x80",
	"\xf4\x90\x80\x80",
	"]]>",
	"Attribute.",
	"Attributes",
	"AttributeName",
	"Entries",
	"Tag.",
	"TagKey.",
	"MessageAttribute.",
	"MessageAttributes",
	"Name",
	"Key",
	"Value",
	"DataType",
	"BinaryValue",
	"StringValue",
	"AWS.",
	ENTRY,
	NULL,
};

static void add_all(const char *const *texts)
{
	for (; *texts != NULL; texts++)
		engine_add(*texts, strlen(*texts));
}

/* Answers. Clients must be able to read them, whatever they quote. */

static json_t *read_answer(struct sqs_answer *answer)
{
	json_t *read = answer->is_json
			       ? json_loadb(answer->text.bytes,
					    answer->text.length, 0, NULL)
			       : NULL;

	CLAIM(answer->is_json
		      ? read != NULL
		      : sqs_is_text(answer->text.bytes, answer->text.length));
	free(answer->text.bytes);
	return read;
}

static bool refuse(const struct sqs_fault *fault)
{
	CLAIM(fault->error != SQS_FINE);
	for (unsigned is_json = 0; is_json < 2; is_json++) {
		struct sqs_answer answer = { .is_json = is_json };

		sqs_answer_fault(&answer, fault);
		json_decref(read_answer(&answer));
	}
	return false;
}

static void hand_out(const struct sqs_envelope *envelope)
{
	for (unsigned is_json = 0; is_json < 2; is_json++) {
		struct sqs_answer answer = { .is_json = is_json };
		const json_t *body;
		json_t *read;

		sqs_answer_begin(&answer, "ReceiveMessage");
		sqs_answer_field(&answer, "MessageId", envelope->id);
		sqs_answer_bytes(&answer, "Body", envelope->body,
				 envelope->length);
		sqs_answer_end(&answer);
		read = read_answer(&answer);
		body = json_object_get(read, "Body");
		CLAIM(!is_json ||
		      (json_string_length(body) == envelope->length &&
		       memcmp(json_string_value(body), envelope->body,
			      envelope->length) == 0));
		json_decref(read);
	}
}

/* Envelopes. A message that was accepted must come back unchanged. */

static bool are_equal(const json_t *one, const json_t *other)
{
	return one == other || json_equal(one, other);
}

static void store(const struct sqs_envelope *envelope)
{
	struct sqs_text text = { 0 };
	struct sqs_envelope again;
	char digest[SQS_MD5_BYTES];

	CLAIM(json_object_size(envelope->attributes) == 0 ||
	      sqs_envelope_digest(envelope->attributes, digest));
	sqs_envelope_write(envelope, &text);
	CLAIM(!text.has_failed &&
	      sqs_envelope_read(text.bytes, text.length, &again));
	CLAIM(again.length == envelope->length &&
	      memcmp(again.body, envelope->body, again.length) == 0);
	CLAIM(are_equal(again.attributes, envelope->attributes) &&
	      are_equal(again.system, envelope->system));
	hand_out(&again);
	sqs_envelope_fini(&again);
	free(text.bytes);
}

static void begin_envelope(void)
{
	add_all((const char *const[]){
		"sqs1 id 1 KEY\nhello <&> \"\xc3\xa4\"\r\n",
		"sqs1 id 1700000000000 KEY {\"attributes\":" ATTRIBUTES
		",\"system\":{\"MessageGroupId\":\"g\"}}\nbody",
		NULL });
}

static bool parse_envelope(const uint8_t *bytes, size_t length)
{
	struct sqs_envelope envelope;

	if (!sqs_envelope_read((const char *)bytes, length, &envelope))
		return false;
	store(&envelope);
	sqs_envelope_fini(&envelope);
	return true;
}

const struct subject subject_envelope = { "envelope", begin_envelope,
					  parse_envelope, words };

/* Receipt handles. Each receipt has one handle, which no other queue accepts. */

static const struct sqs_queue own = { .name = "q", .ring = "sqs-q-5f0c1e7a" };

static void begin_handle(void)
{
	const struct petal_receipt receipt = { { SQS_QUEUE, 1, 0xfb, 0xff } };
	char handle[SQS_HANDLE_BYTES];

	sqs_handle_write(&own, &receipt, handle);
	engine_add(handle, strlen(handle));
}

static bool parse_handle(const uint8_t *bytes, size_t length)
{
	static const struct sqs_queue other = { .name = "q",
						.ring = "sqs-q-5f0c1e7b" };
	json_t *entry =
		json_pack("{s:o}", "ReceiptHandle",
			  json_stringn_nocheck((const char *)bytes, length));
	struct sqs_fault fault = { 0 };
	struct petal_receipt receipt;
	char again[SQS_HANDLE_BYTES];
	bool is_valid = sqs_handle_read(&own, entry, &receipt, &fault) ||
			refuse(&fault);

	if (is_valid) {
		sqs_handle_write(&own, &receipt, again);
		CLAIM(length == strlen(again) &&
		      memcmp(again, bytes, length) == 0);
		CLAIM(petal_receipt_queue(&receipt) == SQS_QUEUE);
		CLAIM(!sqs_handle_read(&other, entry, &receipt, &fault));
	}
	json_decref(entry);
	return is_valid;
}

const struct subject subject_handle = { "handle", begin_handle, parse_handle,
					words };

/* Requests. An input has the target, lines NAME:VALUE, an empty line, and the body. */

static void begin_request(void)
{
	add_all((const char *const[]){
		"/\n" SIGNED "X-Amz-Target:AmazonSQS.SendMessage\n\n"
		"{\"MessageBody\":\"hi\",\"DelaySeconds\":5,\"MessageAttributes\":" ATTRIBUTES
		"}",
		"/\n" SIGNED "X-Amz-Target:AmazonSQS.SendMessageBatch\n\n"
		"{\"Entries\":[{\"Id\":\"a\",\"MessageBody\":\"1\"},{\"Id\":\"b\"}]}",
		"/0/q\n" SIGNED "\nAction=SendMessageBatch" ENTRY "Id=a" ENTRY
		"MessageBody=a+%C3%A4" ENTRY "DelaySeconds=1" ENTRY
		"MessageAttribute.1.Name=n" ENTRY
		"MessageAttribute.1.Value.DataType=Binary" ENTRY
		"MessageAttribute.1.Value.BinaryValue=AAE%3D",
		"/\n" SIGNED
		"\nAction=CreateQueue&Attribute.1.Name=a&Attribute.1.Value=b&Tag.Key=k&AttributeName.2=All",
		"//q?Action=ListQueues&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential="
		"KEY%2F20150830%2Fr%2Fsqs%2Faws4_request&X-Amz-Date=20150830T123600Z&"
		"X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=" ZEROS
		"\nHost:a\n\n",
		NULL });
}

static bool check_signature(const struct front_http_request *http)
{
	struct sqs_fault fault = { 0 };
	struct sqs_signature signature;
	char hex[SQS_SIGNATURE_BYTES];

	if (!sqs_signature_parse(http, &signature, &fault) ||
	    !sqs_signature_make(&signature, http, "secret", hex, &fault))
		return refuse(&fault);
	CLAIM(!sqs_signature_check(&signature, http, "secret", signature.time_s,
				   &fault));
	memcpy(signature.hex, hex, sizeof(hex));
	CLAIM(sqs_signature_check(&signature, http, "secret", signature.time_s,
				  &fault));
	return true;
}

static bool check_message(json_t *message)
{
	const json_t *body = sqs_request_get(message, "MessageBody");
	struct sqs_envelope envelope = {
		.id = "id",
		.sender = "KEY",
		.attributes = sqs_request_get(message, "MessageAttributes"),
		.body = sqs_string(body),
		.length = json_string_length(body),
	};
	struct sqs_fault fault = { 0 };
	uint32_t delay_s = 0;
	size_t bytes = 0;

	if (!sqs_request_number(message, "DelaySeconds", 0, 900, &delay_s,
				&fault) ||
	    !sqs_envelope_check_attributes(envelope.attributes, &bytes, &fault))
		return refuse(&fault);
	CLAIM(delay_s <= 900);
	if (envelope.body != NULL)
		store(&envelope);
	return true;
}

static bool check_request(const struct front_http_request *http)
{
	struct sqs_fault fault = { 0 };
	json_t *request, *entries;
	bool is_valid;

	if (!sqs_request_parse(http, &request, &fault))
		return refuse(&fault);
	entries = sqs_request_get(request, "Entries");
	is_valid = entries == NULL ? check_message(request)
				   : sqs_request_check_batch(entries, &fault) ||
					     refuse(&fault);
	for (size_t i = 0; is_valid && i < json_array_size(entries); i++)
		is_valid = check_message(json_array_get(entries, i));
	json_decref(request);
	return is_valid;
}

bool subject_check_http(const struct front_http_request *http)
{
	bool is_signed = check_signature(http);

	return check_request(http) && is_signed;
}

/* Each text gets a block of its own, so that the sanitizer sees a step beyond its end. */
static char *cut(const char **at, const char *end, char stop)
{
	const char *from = *at, *to = memchr(from, stop, (size_t)(end - from));

	*at = to == NULL ? end : to + 1;
	return engine_text(from, (size_t)((to == NULL ? end : to) - from));
}

static bool parse_request(const uint8_t *bytes, size_t length)
{
	const char *at = (const char *)bytes, *end = at + length;
	struct front_http_request http = { .method = "POST" };
	bool is_valid;

	http.target = cut(&at, end, '\n');
	while (at < end && *at != '\n' &&
	       http.header_count < FRONT_HTTP_HEADERS_MAX) {
		http.headers[http.header_count].name = cut(&at, end, ':');
		http.headers[http.header_count++].value = cut(&at, end, '\n');
	}
	http.body = at + (at < end);
	http.length = (size_t)(end - http.body);
	is_valid = subject_check_http(&http);
	free((char *)http.target);
	for (unsigned i = 0; i < http.header_count; i++) {
		free((char *)http.headers[i].name);
		free((char *)http.headers[i].value);
	}
	return is_valid;
}

const struct subject subject_request = { "request", begin_request,
					 parse_request, words };

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of fabric/front/sqs/ that have no state. botocore 1.29 has made the signatures, and
 * tests/proofs/sqs/script.py the digest. tests/system/sqs.py tests the actions.
 */
#include "tests/check.h"

#include "fabric/front/sqs/answer.h"
#include "fabric/front/sqs/envelope.h"
#include "fabric/front/sqs/queue.h"
#include "fabric/front/sqs/signature.h"

#define SIGNED_S 1709210160u
#define SECRET "secret/+"
#define SCOPE "AKID/20240229/eu-west-1/sqs/aws4_request"
#define HEX "1d16348c1a46ae780ab5f32583d2732292f4d3ff1c7a8bdbaee9cc6b774bfa03"
#define AUTHORIZATION(scope, names, hex)                              \
	"AWS4-HMAC-SHA256 Credential=" scope ", SignedHeaders=" names \
	", Signature=" hex
#define PRESIGNED(values, expires)                                                     \
	"/?Action=SendMessage&" values "&X-Amz-Algorithm=AWS4-HMAC-SHA256"             \
	"&X-Amz-Credential=AKID%2F20240229%2Feu-west-1%2Fsqs%2Faws4_request"           \
	"&X-Amz-Date=20240229T123600Z&X-Amz-SignedHeaders=host&X-Amz-Expires=" expires \
	"&X-Amz-Signature=8c976de08ba65ed231ef33a7d1b3ab72c2e7defaf51ceed4a279aebadf9db47d"

static const struct front_http_request by_header = {
	.method = "POST",
	.target = "/0/q%20a",
	.header_count = 5,
	.headers = { { "authorization",
		       AUTHORIZATION(SCOPE, "host;my;x-amz-date;x-amz-target",
				     HEX) },
		     { "Host", "h:1" },
		     { "X-Amz-Target", "AmazonSQS.ListQueues" },
		     { "My", "  a   b " },
		     { "X-Amz-Date", "20240229T123600Z" } },
	.body = "{\"a\":1}",
	.length = 7,
};

static enum sqs_error verify(const struct front_http_request *http,
			     const char *secret, uint64_t now_s)
{
	struct sqs_signature signature;
	struct sqs_fault fault;

	return sqs_signature_parse(http, &signature, &fault) &&
			       sqs_signature_check(&signature, http, secret,
						   now_s, &fault)
		       ? SQS_FINE
		       : fault.error;
}

static void signature__holds_for_its_request_secret_and_time(void **state)
{
	struct front_http_request other[5];

	(void)state;
	assert_int_equal(verify(&by_header, SECRET, SIGNED_S + 900), SQS_FINE);
	assert_int_equal(verify(&by_header, SECRET, SIGNED_S - 900), SQS_FINE);
	assert_int_equal(verify(&by_header, SECRET, SIGNED_S + 901),
			 SQS_E_EXPIRED);
	assert_int_equal(verify(&by_header, SECRET, SIGNED_S - 901),
			 SQS_E_EXPIRED);
	assert_int_equal(verify(&by_header, "other", SIGNED_S),
			 SQS_E_WRONG_SIGNATURE);
	for (unsigned i = 0; i < 5; i++)
		other[i] = by_header;
	other[0].method = "PUT";
	other[1].target = "/0/q%20b";
	other[2].target = "/0/q%20a?Action=DeleteQueue";
	other[3].body = "{\"a\":2}";
	other[4].headers[2].value = "AmazonSQS.DeleteQueue";
	for (unsigned i = 0; i < 5; i++)
		assert_int_equal(verify(&other[i], SECRET, SIGNED_S),
				 SQS_E_WRONG_SIGNATURE);
}

static void signature__incomplete_is_refused(void **state)
{
	static const char *const headers[] = {
		"",
		"AWS AKID:abc",
		AUTHORIZATION(SCOPE, "host;x-amz-date", HEX),
		AUTHORIZATION(SCOPE, "x-amz-target", HEX),
		AUTHORIZATION(SCOPE, "host;x-amz-target", "1d"),
		AUTHORIZATION("AKID/2024", "host;x-amz-target", HEX),
		AUTHORIZATION("AKID/20240228/a/sqs/aws4_request",
			      "host;x-amz-target", HEX),
		AUTHORIZATION("AKID/20240229/a/sns/aws4_request",
			      "host;x-amz-target", HEX),
	};
	struct front_http_request http = by_header;

	(void)state;
	for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
		http.headers[0].value = headers[i];
		assert_int_equal(verify(&http, SECRET, SIGNED_S),
				 SQS_E_BAD_SIGNATURE);
	}
	http.headers[0].name = "other";
	assert_int_equal(verify(&http, SECRET, SIGNED_S), SQS_E_UNSIGNED);
}

static void signature__presigned_url_lasts_as_it_says(void **state)
{
	struct front_http_request http = {
		.method = "GET",
		.target = PRESIGNED("A.1=x+y%2b%C3%A9&A=%7E&A-", "60"),
		.header_count = 1,
		.headers = { { "Host", "h:1" } },
	};

	(void)state;
	assert_int_equal(verify(&http, SECRET, SIGNED_S + 60), SQS_FINE);
	assert_int_equal(verify(&http, SECRET, SIGNED_S + 61), SQS_E_EXPIRED);
	http.target = PRESIGNED("A.1=x+y%2b%C3%A9&A=%7E&A-", "61");
	assert_int_equal(verify(&http, SECRET, SIGNED_S),
			 SQS_E_WRONG_SIGNATURE);
	http.target = PRESIGNED("A=%7", "60");
	assert_int_equal(verify(&http, SECRET, SIGNED_S),
			 SQS_E_MALFORMED_QUERY);
}

static json_t *parse(const char *target, const char *body,
		     struct sqs_fault *fault)
{
	struct front_http_request http = { .target = "/",
					   .header_count = target != NULL,
					   .headers = { { "x-amz-target",
							  target } },
					   .body = body,
					   .length = strlen(body) };
	json_t *request = NULL;

	sqs_request_parse(&http, &request, fault);
	return request;
}

static void request__both_encodings_give_the_same(void **state)
{
#define ENTRY "&SendMessageBatchRequestEntry."
	struct sqs_fault fault;
	json_t *query =
		parse(NULL,
		      "Action=A&AttributeName=All&Tag.1.Key=k&TagKey=" ENTRY
		      "10.Id=b" ENTRY "2.Id=a+%26" ENTRY
		      "2.MessageAttribute.1.Name=n.m" ENTRY
		      "2.MessageAttribute.1.Value.DataType=String",
		      &fault);
	json_t *json = parse(
		"AmazonSQS.A",
		"{\"AttributeNames\": [\"All\"], \"Tags\": {\"k\": \"\"}, \"TagKeys\": [],"
		" \"Entries\": [{\"Id\": \"a &\", \"MessageAttributes\":"
		" {\"n.m\": {\"DataType\": \"String\"}}}, {\"Id\": \"b\"}]}",
		&fault);

	(void)state;
	assert_true(json_equal(query, json));
	json_decref(query);
	json_decref(json);
}

static void request__malformed_is_refused(void **state)
{
	static const char *const queries[] = {
		"a=%",          "a=%4g",         "=a",
		"a%ff=1",       "a=1&a.b=2",     "TagKey.x=a",
		"TagKey.101=a", "Tag.1.Value=a", "TagKey.1=a&TagKey.01=b",
	};
	static char many[30000];
	struct sqs_fault fault;

	(void)state;
	for (size_t i = 0; i < sizeof(queries) / sizeof(queries[0]); i++) {
		assert_null(parse(NULL, queries[i], &fault));
		assert_int_equal(fault.error, SQS_E_MALFORMED_QUERY);
	}
	assert_null(parse("AmazonSQS.A", "[]", &fault));
	assert_null(parse("AmazonSQS.A", "{\"a\": \xff}", &fault));
	assert_true(sqs_is_text(fault.message, strlen(fault.message)));
	assert_null(parse("AmazonSNS.A", "{}", &fault));
	for (char *at = stpcpy(many, "{\"a\":["); at < many + 20000;)
		at = stpcpy(at, "1,");
	stpcpy(many + strlen(many), "1]}");
	assert_null(parse("AmazonSQS.A", many, &fault));
}

static void text__only_characters_of_xml(void **state)
{
	static const char *const bad[] = {
		"\x01",         "\x80",         "\xc0\xaf",
		"\xe2\x82",     "\xe2\x28\xac", "\xed\xa0\x80",
		"\xef\xbf\xbe", "\xe0\x82\x80", "\xf4\x90\x80\x80",
	};
	const char *good = "\t\n\r \x7f\xc2\x80\xef\xbf\xbd\xf4\x8f\xbf\xbf";

	(void)state;
	assert_true(sqs_is_text(good, strlen(good)));
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_false(sqs_is_text(bad[i], strlen(bad[i])));
}

static void envelope__keeps_its_bytes_and_its_digest(void **state)
{
	static const char stored[] =
		"sqs1 id 17 web {\"attributes\":{"
		"\"b\":{\"DataType\":\"Binary\",\"BinaryValue\":\"AAEC\"},"
		"\"a\":{\"DataType\":\"String\",\"StringValue\":\"x\\ny\"}},"
		"\"system\":{\"MessageGroupId\":\"g\"}}\ntwo\nlines";
	struct sqs_envelope envelope;
	struct sqs_text text = { 0 };
	char md5[SQS_MD5_BYTES];

	(void)state;
	assert_true(sqs_envelope_read(stored, strlen(stored), &envelope));
	assert_int_equal(envelope.sent_ms, 17);
	assert_int_equal(envelope.length, strlen("two\nlines"));
	assert_true(sqs_envelope_digest(envelope.attributes, md5));
	assert_string_equal(md5, "2a095a3463ed3fb54d7614b5de9da1ae");
	sqs_envelope_write(&envelope, &text);
	assert_int_equal(text.length, strlen(stored));
	assert_memory_equal(text.bytes, stored, text.length);
	sqs_envelope_fini(&envelope);
	free(text.bytes);
}

static void envelope__other_bytes_are_no_envelope(void **state)
{
	static const char *const bad[] = {
		"",
		"sqs1 id 1 web",
		"sqs1 id x web\na",
		"sqs1 id 1\na",
		"sqs1 id 1 web\n\x01",
		"sqs1 id 1 web [\na",
		"sqs1 id 1 web {\"system\":{\"a\":1}}\na",
		"sqs1 id 1 web {\"attributes\":{\"a\":1}}\na",
	};
	struct sqs_envelope envelope;

	(void)state;
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_false(
			sqs_envelope_read(bad[i], strlen(bad[i]), &envelope));
}

static void answer__has_both_encodings(void **state)
{
	static const char *const parts[] = {
		"<AResult><M><B>&lt;&quot;\\&#xD;</B>"
		"<E><Name>k</Name><Value><T>t</T></Value></E></M><U>u</U></AResult>",
		"{\"L\":[{\"B\":\"<\\\"\\\\\\r\",\"Es\":{\"k\":{\"T\":\"t\"}}},\"u\"]}",
	};

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		struct sqs_answer answer = { .is_json = i == 1 };

		sqs_answer_begin(&answer, "A");
		sqs_answer_list(&answer, "L");
		sqs_answer_item(&answer, "M");
		sqs_answer_field(&answer, "B", "<\"\\\r");
		sqs_answer_map(&answer, "Es");
		sqs_answer_entry(&answer, "E", "k");
		sqs_answer_field(&answer, "T", "t");
		for (unsigned level = 0; level < 3; level++)
			sqs_answer_close(&answer);
		sqs_answer_member(&answer, "U", "u");
		sqs_answer_end(&answer);
		assert_non_null(memmem(answer.text.bytes, answer.text.length,
				       parts[i], strlen(parts[i])));
		free(answer.text.bytes);
	}
}

static void queue__fifo_ring_knows_ids_for_five_minutes(void **state)
{
	json_t *value = sqs_queue_new("a.fifo", (uint8_t[]){ 1, 2, 3, 4 }, 0);
	json_t *given = json_pack("{s:s, s:s}", "PetalLevel", "disk2",
				  "MessageRetentionPeriod", "60");
	struct sqs_queue queue;
	struct sqs_fault fault;
	const char *level;
	json_t *request;
	int known_ms;

	(void)state;
	assert_true(sqs_queue_set(value, given, &fault));
	assert_false(sqs_queue_read(value, &queue));
	json_object_set_new(value, "made", json_true());
	assert_true(sqs_queue_read(value, &queue));
	assert_string_equal(queue.ring, "sqs-a-fifo-01020304");
	assert_int_equal(queue.level, PETAL_LEVEL_DISK2);
	assert_int_equal(queue.retention_s, 60);
	request = sqs_queue_ring_request(value);
	assert_ok(json_unpack(request, "{s:i, s:s}", "known_ms", &known_ms,
			      "level", &level));
	assert_int_equal(known_ms, 300000);
	assert_string_equal(level, "disk2");
	json_decref(request);
	json_decref(given);
	json_decref(value);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			signature__holds_for_its_request_secret_and_time),
		cmocka_unit_test(signature__incomplete_is_refused),
		cmocka_unit_test(signature__presigned_url_lasts_as_it_says),
		cmocka_unit_test(request__both_encodings_give_the_same),
		cmocka_unit_test(request__malformed_is_refused),
		cmocka_unit_test(text__only_characters_of_xml),
		cmocka_unit_test(envelope__keeps_its_bytes_and_its_digest),
		cmocka_unit_test(envelope__other_bytes_are_no_envelope),
		cmocka_unit_test(answer__has_both_encodings),
		cmocka_unit_test(queue__fifo_ring_knows_ids_for_five_minutes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The types of channels: declarations, mismatches, versions, and the descriptions of routers. */
#include "tests/check.h"

#include <signal.h>
#include <sys/wait.h>

#include "rings/channel/far.h"
#include "rings/channel/type.h"

#define V1 "[('id','<u8'),('price','<f8')]"
#define V2 "[('id','<u8'),('price','<f8'),('size','<u8')]"
#define V2_FIXED "[('id','<u8'),('price','<f8'),('size','<i8')]"

struct level {
	float price;
	int16_t size;
};
PETAL_CHANNEL_TYPE(level_type, struct level, price, size);

struct book {
	char symbol[3];
	bool is_open;
	enum { BUY, SELL } side;
	struct level bids[2];
	int64_t times[2];
	uint8_t _spare[8];
};
PETAL_CHANNEL_TYPE(book_type, struct book, symbol, is_open, side,
		   (bids, level_type), times, _spare);

static int open_as(const char *name, enum petal_channel_role role,
		   const char *schema, struct petal_channel **ret_channel)
{
	struct petal_channel_type type = {
		.size = sizeof(type),
		.name = "Quote",
		.schema = schema,
		.schema_bytes = schema ? (uint32_t)strlen(schema) : 0
	};
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .type = schema ? &type : NULL };

	return petal_channel_open_with(name, role, &setup, ret_channel);
}

static struct petal_channel *opened(enum petal_channel_role role,
				    const char *schema)
{
	struct petal_channel *channel = NULL;

	assert_ok(open_as("a", role, schema, &channel));
	return channel;
}

static void assert_refused(enum petal_channel_role role, const char *schema,
			   int err, const char *words)
{
	struct petal_channel *channel;

	assert_int_equal(open_as("a", role, schema, &channel), err);
	if (!strstr(petal_channel_explain(NULL, err), words))
		fail_msg("expected \"%s\" in: %s", words,
			 petal_channel_explain(NULL, err));
}

static const char *schema_of(struct petal_channel *channel)
{
	const struct petal_channel_type *type;

	return petal_channel_get_type(channel, false, &type) ? ""
							     : type->schema;
}

static void macro__describes_arrays_nesting_and_padding(void **state)
{
	struct petal_channel_setup setup = { .size = sizeof(setup),
					     .type = &book_type,
					     .answer_type = &level_type };
	struct petal_channel *caller = opened(PETAL_CHANNEL_CALL, NULL),
			     *server, *other;
	struct petal_channel_type *type;

	(void)state;
	assert_string_equal(schema_of(caller), "");
	assert_ok(petal_channel_open_with("a", PETAL_CHANNEL_SERVE, &setup,
					  &server));
	assert_string_equal(
		schema_of(caller),
		"[('symbol','|S3'),('is_open','|b1'),('side','<u4'),"
		"('bids',[('price','<f4'),('size','<i2'),('','|V2')],(2,)),"
		"('times','<i8',(2,)),('','|V8')]");
	assert_ok(petal_channel_look_type("a", NULL, true, &type));
	assert_string_equal(type->name, "level");
	petal_channel_type_free(type);
	setup.answer_type = &book_type;
	assert_int_equal(petal_channel_open_with("a", PETAL_CHANNEL_CALL,
						 &setup, &other),
			 -EPROTOTYPE);
	petal_channel_close(server);
	petal_channel_close(caller);
}

static void open__names_the_first_different_field(void **state)
{
	static const char *const cases[][3] = {
		{ V1, "[('id','<u8'),('price','<i8')]",
		  "'price' is float64 at byte 8, not int64" },
		{ V1, "[('id','<u8'),('cost','<f8')]",
		  "'price' in place of 'cost'" },
		{ V1, "[('id','>u8'),('price','<i8')]", "'id' is" },
		{ V1, "[('id','<u4',(2,))]", "not uint32[2]" },
		{ V1, "[('','|V8'),('id','<u8')]", "not uint64 at byte 8" },
		{ V1, "[('id','<u8'),('','|V16')]", "ends at byte 16, not 24" },
		{ "[('a',[('x','<f4')])]", "[('a',[('x','<u4')])]",
		  "'a.x' is float32" },
		{ "[('a',[('x','<f4')])]", "[('a',[('x','<f4'),('y','<f4')])]",
		  "lacks the field 'a.y'" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct petal_channel *first =
			opened(PETAL_CHANNEL_SEND, cases[i][0]);

		assert_refused(PETAL_CHANNEL_SEND, cases[i][1], -EPROTOTYPE,
			       cases[i][2]);
		assert_refused(PETAL_CHANNEL_RECEIVE, cases[i][1], -EPROTOTYPE,
			       cases[i][2]);
		petal_channel_close(first);
	}
}

static void open__refuses_bad_schemas(void **state)
{
	static const char *const schemas[] = {
		"",
		"[]",
		"[('a','|O8')]",
		"[('a','<i3')]",
		"[('a','')]",
		"[('a b','|u1')]",
		"[('a','|u1')]x",
		"[('a','|u1'),('a','|u1')]",
		"[('a','|u1',(0,))]",
		"[('a','<u8',(65536,65536))]",
		"[('a",
		"[('a',[('a',[('a',[('a',[('a',[('a',[('a',[('a',[('a','|u1')])])])])])])])])]",
	};

	(void)state;
	for (size_t i = 0; i < sizeof(schemas) / sizeof(*schemas); i++)
		assert_refused(PETAL_CHANNEL_SEND, schemas[i], -EINVAL,
			       "cannot use the type");
}

static void open__that_fails_leaves_no_type(void **state)
{
	struct petal_channel *receiver = opened(PETAL_CHANNEL_RECEIVE, NULL);

	(void)state;
	assert_refused(PETAL_CHANNEL_RECEIVE, V1, -PETAL_ETAKEN, "already");
	assert_string_equal(schema_of(receiver), "");
	petal_channel_close(receiver);
}

static void versions__writers_get_new_fields_first(void **state)
{
	struct petal_channel *old = opened(PETAL_CHANNEL_SUBSCRIBE, V1);
	struct petal_channel *feed = opened(PETAL_CHANNEL_PUBLISH, V1);
	int status;
	pid_t child;

	(void)state;
	assert_refused(PETAL_CHANNEL_SUBSCRIBE, V2, -EPROTOTYPE,
		       "needs the field 'size'");
	assert_string_equal(schema_of(old), V1);
	petal_channel_close(feed);
	feed = opened(PETAL_CHANNEL_PUBLISH, V2);
	assert_string_equal(schema_of(old), V2);
	petal_channel_close(opened(PETAL_CHANNEL_SUBSCRIBE, V1));
	child = fork();
	if (child == 0)
		_exit(open_as("a", PETAL_CHANNEL_SUBSCRIBE, V2, &old) ||
		      raise(SIGSTOP));
	assert_true(waitpid(child, &status, WUNTRACED) == child &&
		    WIFSTOPPED(status));
	petal_channel_close(feed);
	status = open_as("a", PETAL_CHANNEL_PUBLISH, V1, &feed);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	assert_int_equal(status, -EPROTOTYPE);
	petal_channel_close(opened(PETAL_CHANNEL_PUBLISH, V1));
	petal_channel_close(old);
}

static void versions__an_unused_field_can_be_withdrawn(void **state)
{
	(void)state;
	for (int is_queue = 0; is_queue < 2; is_queue++) {
		enum petal_channel_role role = is_queue ? PETAL_CHANNEL_SEND
							: PETAL_CHANNEL_PUBLISH;
		struct petal_channel *old =
			opened(is_queue ? PETAL_CHANNEL_RECEIVE
					: PETAL_CHANNEL_SUBSCRIBE,
			       V1);
		struct petal_channel *feed = opened(role, V2), *other;
		struct petal_channel_message message;

		assert_refused(role, V2_FIXED, -EPROTOTYPE, "'size'");
		assert_ok(petal_channel_send(feed, (uint64_t[3]){ 0 }, 24, 0));
		petal_channel_close(feed);
		/* An unread message has the field. */
		assert_refused(role, V2_FIXED, -EPROTOTYPE, "'size'");
		assert_ok(petal_channel_next(old, &message, 0));
		assert_int_equal(petal_channel_next(old, &message, 0),
				 -ETIMEDOUT);
		/* A program without a type of its own has learned the field. */
		other = opened(is_queue ? role : PETAL_CHANNEL_SUBSCRIBE, NULL);
		assert_string_equal(schema_of(other), V2);
		assert_refused(role, V2_FIXED, -EPROTOTYPE, "'size'");
		petal_channel_close(other);
		assert_refused(role, "[('id','<u8'),('price','<i8')]",
			       -EPROTOTYPE, "'price'");
		feed = opened(role, V2_FIXED);
		assert_string_equal(schema_of(old), V2_FIXED);
		assert_refused(role, V2, -EPROTOTYPE, "'size'");
		if (!is_queue) {
			struct petal_channel_setup late = {
				.size = sizeof(late), .history = 4
			};

			assert_ok(petal_channel_open_with(
				"a", PETAL_CHANNEL_SUBSCRIBE, &late, &other));
			assert_int_equal(petal_channel_next(other, &message, 0),
					 -ETIMEDOUT);
			petal_channel_close(other);
			petal_channel_close(
				opened(PETAL_CHANNEL_SUBSCRIBE, V2_FIXED));
		}
		petal_channel_close(feed);
		petal_channel_close(old);
	}
}

static void queue__remembers_its_type_without_programs(void **state)
{
	struct petal_channel *channel =
		opened(PETAL_CHANNEL_SEND, "[('n','<u4')]");
	struct petal_channel_message message;

	(void)state;
	assert_ok(petal_channel_send(channel, &(uint32_t){ 7 }, 4, 0));
	petal_channel_close(channel);
	assert_refused(PETAL_CHANNEL_RECEIVE, V1, -EPROTOTYPE, "'n'");
	channel = opened(PETAL_CHANNEL_RECEIVE, NULL);
	assert_ok(petal_channel_next(channel, &message, 0));
	assert_ptr_equal(PETAL_CHANNEL_VIEW(uint32_t, message), message.bytes);
	assert_null(PETAL_CHANNEL_VIEW(uint64_t, message));
	petal_channel_close(channel);
	petal_channel_close(opened(PETAL_CHANNEL_RECEIVE, V1));
}

static void import__stands_for_far_programs_and_checks_each_byte(void **state)
{
	struct petal_channel *feed, *far, *near,
		*reader = opened(PETAL_CHANNEL_SUBSCRIBE, NULL);
	uint32_t length;
	void *bytes;

	(void)state;
	assert_ok(open_as("b", PETAL_CHANNEL_PUBLISH, V1, &feed));
	assert_ok(petal_far_watch("b", PETAL_CHANNEL_SUBSCRIBE, NULL, &far));
	assert_ok(petal_far_watch("a", PETAL_CHANNEL_PUBLISH, NULL, &near));
	assert_ok(petal_far_type_export(far, &bytes, &length));
	assert_ok(petal_far_type_import(near, bytes, length));
	assert_refused(PETAL_CHANNEL_SUBSCRIBE, V2, -EPROTOTYPE, "'size'");
	for (uint32_t i = 1; i < length; i++)
		assert_int_equal(petal_far_type_import(near, bytes, i),
				 -EBADMSG);
	for (uint32_t i = 0; i < 8 * length; i++) {
		int err;

		((uint8_t *)bytes)[i / 8] ^= 1 << i % 8;
		err = petal_far_type_import(near, bytes, length);
		assert_true(!err || err == -EBADMSG || err == -EPROTOTYPE);
		((uint8_t *)bytes)[i / 8] ^= 1 << i % 8;
	}
	assert_string_equal(schema_of(reader), V1);
	assert_ok(petal_far_type_import(near, NULL, 0));
	petal_channel_close(opened(PETAL_CHANNEL_SUBSCRIBE, V2));
	free(bytes);
	petal_channel_close(near);
	petal_channel_close(far);
	petal_channel_close(feed);
	petal_channel_close(reader);
}

/* A later write to the loan shows whether the reader has got the same memory. */
static void loan__sends_its_tail_in_place_if_that_is_aligned(void **state)
{
	struct petal_channel *sender = opened(PETAL_CHANNEL_SEND, NULL),
			     *receiver = opened(PETAL_CHANNEL_RECEIVE, NULL);

	(void)state;
	for (uint32_t offset = 32; offset < 4096; offset += 32) {
		struct petal_channel_message message;
		uint8_t *tail;
		void *loan;

		assert_ok(petal_channel_loan(sender, 4096, 0, &loan));
		tail = memset((uint8_t *)memset(loan, 0, 4096) + offset, 1,
			      4096 - offset);
		assert_ok(petal_channel_send(sender, tail, 4096 - offset, 0));
		assert_ok(petal_channel_next(receiver, &message, 0));
		assert_int_equal(message.length, 4096 - offset);
		assert_memory_equal(message.bytes, tail, message.length);
		*tail = 2;
		assert_int_equal(*(const volatile uint8_t *)message.bytes,
				 offset % 64 ? 1 : 2);
	}
	petal_channel_close(sender);
	petal_channel_close(receiver);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(macro__describes_arrays_nesting_and_padding),
		cmocka_unit_test(open__names_the_first_different_field),
		cmocka_unit_test(
			loan__sends_its_tail_in_place_if_that_is_aligned),
		cmocka_unit_test(open__refuses_bad_schemas),
		cmocka_unit_test(open__that_fails_leaves_no_type),
		cmocka_unit_test(versions__writers_get_new_fields_first),
		cmocka_unit_test(versions__an_unused_field_can_be_withdrawn),
		cmocka_unit_test(queue__remembers_its_type_without_programs),
		cmocka_unit_test(
			import__stands_for_far_programs_and_checks_each_byte),
	};
	char folder[] = "/dev/shm/petal-type.XXXXXX";

	if (!mkdtemp(folder) || setenv("PETAL_CHANNEL_DIR", folder, 1))
		return 1;
	return cmocka_run_group_tests(tests, NULL, NULL) || rmdir(folder);
}

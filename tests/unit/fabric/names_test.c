/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers the host names of fabric/config/host.h and fabric/config/names.h. This file replaces the
 * resolver, so no name server is asked.
 */
#include "tests/check.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <semaphore.h>

#include "fabric/config/names.h"
#include "shm/clock.h"

#define ANSWERS_MAX 4
#define PATIENCE_NS PETAL_S(30)

/* The resolver says that it was asked, and answers when the test lets it. */
static sem_t asked, may_answer;
static const char *answers[ANSWERS_MAX];

struct answer {
	struct addrinfo info;
	union {
		struct sockaddr_in in4;
		struct sockaddr_in6 in6;
	};
};

int getaddrinfo(const char *name, const char *service,
		const struct addrinfo *hints, struct addrinfo **ret_list)
{
	struct answer *list;

	(void)name;
	(void)service;
	(void)hints;
	sem_post(&asked);
	sem_wait(&may_answer);
	if (answers[0] == NULL)
		return EAI_AGAIN;
	list = calloc(ANSWERS_MAX, sizeof(*list));
	for (unsigned i = 0; i < ANSWERS_MAX && answers[i] != NULL; i++) {
		struct answer *one = &list[i];
		int family = strchr(answers[i], ':') ? AF_INET6 : AF_INET;

		one->info.ai_family = one->in4.sin_family = (sa_family_t)family;
		one->info.ai_addr = (struct sockaddr *)&one->in4;
		one->info.ai_addrlen = sizeof(one->in6);
		inet_pton(family, answers[i],
			  family == AF_INET ? (void *)&one->in4.sin_addr
					    : (void *)&one->in6.sin6_addr);
		if (i > 0)
			list[i - 1].info.ai_next = &one->info;
	}
	*ret_list = &list->info;
	return 0;
}

void freeaddrinfo(struct addrinfo *list)
{
	free(list);
}

static void check__takes_names_and_no_mistyped_numbers(void **state)
{
	static const char *const right[] = { "a:1", "3f2a:7101",
					     "a-1.b_2.example.:65535",
					     "10.0.0.1:1", "[::1]:1" };
	static const char *const wrong[] = {
		"",       "a",     "a:",         "a:0",  "a:65536",
		"a:1:1",  ":1",    "a b:1",      "-a:1", ".a:1",
		"10.1:1", "[a]:1", "1.0.0.300:1"
	};

	(void)state;
	for (unsigned i = 0; i < sizeof(right) / sizeof(right[0]); i++)
		assert_ok(petal_host_check(right[i]));
	for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
		assert_outcome(petal_host_check(wrong[i]), -EINVAL);
	assert_true(petal_host_alike("a.b:1", "A.b:2"));
	assert_true(petal_host_alike("localhost:1", "127.0.0.2:2"));
	assert_false(petal_host_alike("a:1", "a.b:1"));
}

static void resolve__chooses_alike_in_any_order(void **state)
{
	static const struct {
		const char *answers[ANSWERS_MAX], *chosen;
	} rows[] = {
		{ { "10.0.0.9", "10.0.0.2" }, "10.0.0.2:7" },
		{ { "10.0.0.2", "10.0.0.9" }, "10.0.0.2:7" },
		{ { "2001:db8::1", "127.0.1.1", "200.0.0.1" }, "200.0.0.1:7" },
		{ { "127.0.1.1", "fe80::1", "2001:db8::1" },
		  "[2001:db8::1]:7" },
		{ { "::1", "127.0.0.1" }, "127.0.0.1:7" },
	};
	char numeric[PETAL_HOST_ADDRESS_BYTES];

	(void)state;
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		memcpy(answers, rows[i].answers, sizeof(answers));
		sem_post(&may_answer);
		assert_ok(petal_host_resolve("a:7", false, numeric));
		assert_string_equal(numeric, rows[i].chosen);
		sem_wait(&asked);
	}
	/* Only a cluster on one host may listen at a loopback address by any name. */
	for (int is_trial = 0; is_trial <= 1; is_trial++) {
		sem_post(&may_answer);
		assert_int_equal(petal_host_resolve_own("a:7", is_trial,
							numeric) == NULL,
				 is_trial);
		sem_wait(&asked);
	}
}

/* Repeats the call until the resolver is asked. By then, the lookup before has ended. */
static int find_until_asked(char numeric[PETAL_HOST_ADDRESS_BYTES])
{
	const struct timespec pause = petal_clock_timespec(PETAL_MS(20));
	uint64_t until_ns = petal_clock_now_ns() + PATIENCE_NS;

	while (sem_trywait(&asked) < 0) {
		assert_true(petal_clock_now_ns() < until_ns);
		petal_names_find("b:7", numeric);
		nanosleep(&pause, NULL);
	}
	return petal_names_find("b:7", numeric);
}

static void answer_with(const char *address)
{
	memset(answers, 0, sizeof(answers));
	answers[0] = address;
	sem_post(&may_answer);
}

/* Each result comes while the resolver hangs. */
static void find__never_waits_and_follows_the_name(void **state)
{
	char numeric[PETAL_HOST_ADDRESS_BYTES];

	(void)state;
	assert_outcome(find_until_asked(numeric), -EINPROGRESS);
	answer_with(NULL);
	assert_outcome(find_until_asked(numeric), -ENXIO);
	answer_with("10.0.0.1");
	assert_ok(find_until_asked(numeric));
	assert_string_equal(numeric, "10.0.0.1:7");
	answer_with(NULL);
	assert_ok(find_until_asked(numeric));
	assert_string_equal(numeric, "10.0.0.1:7");
	answer_with("10.0.0.2");
	assert_ok(find_until_asked(numeric));
	assert_string_equal(numeric, "10.0.0.2:7");
	assert_ok(petal_names_find("b:8", numeric));
	assert_string_equal(numeric, "10.0.0.2:8");
	assert_ok(petal_names_find("[::1]:9", numeric));
	assert_string_equal(numeric, "[::1]:9");
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(check__takes_names_and_no_mistyped_numbers),
		cmocka_unit_test(resolve__chooses_alike_in_any_order),
		cmocka_unit_test(find__never_waits_and_follows_the_name),
	};

	sem_init(&asked, 0, 0);
	sem_init(&may_answer, 0, 0);
	return cmocka_run_group_tests_name("names", tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* The threads in which a router looks up its peers. The hosts are numbers, and need no DNS. */
#include "tests/check.h"

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>

#include "fabric/router/private.h"
#include "shm/clock.h"

#define COUNT 16u
#define PORT 7000u
#define WAIT_MS 100000

/* The place is gone when the thread runs. */
static int begin(unsigned number)
{
	struct router_place place;
	char text[32];
	int lookup;

	snprintf(text, sizeof(text), "127.0.0.%u:%u", 1 + number,
		 PORT + number);
	assert_ok(place_parse(text, strlen(text), &place));
	lookup = lookup_start(place.host, place.port, number);
	assert_true(lookup > STDERR_FILENO);
	return lookup;
}

static void result__of_many_at_once_is_that_of_each_host(void **state)
{
	int lookups[COUNT];

	(void)state;
	for (unsigned i = 0; i < COUNT; i++)
		lookups[i] = begin(i);
	for (unsigned i = 0; i < COUNT; i++) {
		struct pollfd end = { lookups[i], POLLIN, 0 };
		struct router_address address;
		struct sockaddr_in found;

		assert_int_equal(poll(&end, 1, WAIT_MS), 1);
		assert_ok(address_take(&address, lookup_result(lookups[i])));
		assert_int_equal(address.socket_bytes, sizeof(found));
		memcpy(&found, &address.socket, sizeof(found));
		assert_int_equal(ntohl(found.sin_addr.s_addr),
				 INADDR_LOOPBACK + i);
		assert_int_equal(ntohs(found.sin_port), PORT + i);
		close(lookups[i]);
	}
}

static void free__before_the_result_leaves_no_descriptor(void **state)
{
	uint64_t end_ns = petal_clock_now_ns() + PETAL_MS(WAIT_MS);
	unsigned before = petal_test_fds();

	(void)state;
	for (unsigned i = 0; i < COUNT; i++)
		close(begin(i));
	while (petal_test_fds() > before && !petal_clock_has_come(end_ns))
		poll(NULL, 0, 1);
	assert_true(petal_test_fds() <= before);
}

int main(void)
{
	/* The count of descriptors comes first, while no other thread runs. */
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(free__before_the_result_leaves_no_descriptor),
		cmocka_unit_test(result__of_many_at_once_is_that_of_each_host),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Covers fabric/daemon/host/notify.h: a service manager that names its socket gets READY=1, once,
 * and a name that leads nowhere is an error. The test plays the service manager.
 */
#include "tests/check.h"

#include <sys/socket.h>
#include <sys/un.h>

#include "fabric/daemon/host/notify.h"

static char *directory;

static int begin(void **state)
{
	(void)state;
	directory = petal_test_tmpdir();
	return 0;
}

static int end(void **state)
{
	(void)state;
	unsetenv("NOTIFY_SOCKET");
	petal_test_tmpdir_remove(directory);
	return 0;
}

/* Binds a socket, and names it as systemd does. */
static int listen_at(const char *name)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	size_t length = strlen(name);
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);

	assert_true(fd >= 0 && length < sizeof(address.sun_path));
	memcpy(address.sun_path, name, length);
	if (name[0] == '@')
		address.sun_path[0] = '\0';
	length += offsetof(struct sockaddr_un, sun_path);
	assert_ok(bind(fd, (struct sockaddr *)&address, (socklen_t)length));
	assert_ok(setenv("NOTIFY_SOCKET", name, 1));
	return fd;
}

static void expect_ready(int fd)
{
	char text[64] = "";

	assert_true(daemon_notify_is_asked());
	assert_ok(daemon_notify_ready());
	assert_int_equal(recv(fd, text, sizeof(text) - 1, 0), 7);
	assert_string_equal(text, "READY=1");
	assert_int_equal(recv(fd, text, sizeof(text), 0), -1);
	close(fd);
}

static void notify__path_gets_one_datagram(void **state)
{
	char name[100];

	(void)state;
	snprintf(name, sizeof(name), "%s/notify", directory);
	expect_ready(listen_at(name));
}

static void notify__abstract_name_gets_one_datagram(void **state)
{
	char name[100];

	(void)state;
	snprintf(name, sizeof(name), "@petal-notify-%d", (int)getpid());
	expect_ready(listen_at(name));
}

static void notify__without_a_manager_nothing_is_sent(void **state)
{
	(void)state;
	unsetenv("NOTIFY_SOCKET");
	assert_false(daemon_notify_is_asked());
	assert_ok(daemon_notify_ready());
	assert_ok(setenv("NOTIFY_SOCKET", "", 1));
	assert_false(daemon_notify_is_asked());
	assert_ok(daemon_notify_ready());
}

static void notify__name_that_leads_nowhere_is_an_error(void **state)
{
	char name[200];

	(void)state;
	snprintf(name, sizeof(name), "%s/nobody", directory);
	assert_ok(setenv("NOTIFY_SOCKET", name, 1));
	assert_outcome(daemon_notify_ready(), -ENOENT);
	assert_ok(setenv("NOTIFY_SOCKET", "vsock:2:1234", 1));
	assert_outcome(daemon_notify_ready(), -EAFNOSUPPORT);
	memset(name, 'x', sizeof(name) - 1);
	name[0] = '/';
	name[sizeof(name) - 1] = '\0';
	assert_ok(setenv("NOTIFY_SOCKET", name, 1));
	assert_outcome(daemon_notify_ready(), -ENAMETOOLONG);
}

static void extend__asks_for_microseconds(void **state)
{
	char name[100], text[64] = "";
	int fd;

	(void)state;
	snprintf(name, sizeof(name), "%s/extend", directory);
	fd = listen_at(name);
	assert_ok(daemon_notify_extend(30));
	assert_true(recv(fd, text, sizeof(text) - 1, 0) > 0);
	assert_string_equal(text, "EXTEND_TIMEOUT_USEC=30000000");
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(extend__asks_for_microseconds),
		cmocka_unit_test(notify__path_gets_one_datagram),
		cmocka_unit_test(notify__abstract_name_gets_one_datagram),
		cmocka_unit_test(notify__without_a_manager_nothing_is_sent),
		cmocka_unit_test(notify__name_that_leads_nowhere_is_an_error),
	};

	return cmocka_run_group_tests(tests, begin, end);
}

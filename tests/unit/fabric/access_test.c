/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petald opens its socket to its own user and to one group: fabric/daemon/serve/access.c as it is.
 * The user who runs this test is in that group. With other users: system/group.sh.
 */
#include "tests/check.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "fabric/daemon/serve/access.h"

struct fixture {
	struct daemon *d;
	char *dir;
	char socket[100];
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->d = calloc(1, sizeof(*f->d));
	assert_non_null(f->d);
	f->dir = petal_test_tmpdir();
	strcpy(f->d->node.config.dir, f->dir);
	f->d->group = DAEMON_ACCESS_NONE;
	snprintf(f->socket, sizeof(f->socket), "%s/petald.sock", f->dir);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	petal_test_tmpdir_remove(f->dir);
	free(f->d);
	free(f);
	return 0;
}

static void make_socket(const struct fixture *f)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);

	assert_true(fd >= 0);
	strcpy(address.sun_path, f->socket);
	assert_ok(bind(fd, (struct sockaddr *)&address, sizeof(address)));
	close(fd);
}

static mode_t mode_of(const char *path)
{
	struct stat file;

	assert_ok(stat(path, &file));
	return file.st_mode & 07777;
}

static void open__without_a_group_only_the_user_may_connect(void **state)
{
	struct fixture *f = *state;

	make_socket(f);
	assert_ok(daemon_access_open(f->d, f->socket));
	assert_int_equal(mode_of(f->socket), 0600);
	assert_int_equal(mode_of(f->dir), 0700);
}

static void open__a_group_may_connect_and_not_list_the_directory(void **state)
{
	struct fixture *f = *state;

	f->d->group = getegid();
	make_socket(f);
	assert_ok(daemon_access_open(f->d, f->socket));
	assert_int_equal(mode_of(f->socket), 0660);
	assert_int_equal(mode_of(f->dir), 0710);
}

/* Another user, to whom the directory belongs, may have put it there. */
static void open__a_link_in_place_of_the_socket_opens_nothing(void **state)
{
	struct fixture *f = *state;
	char secret[100];
	int fd;

	f->d->group = getegid();
	snprintf(secret, sizeof(secret), "%s/secret", f->dir);
	fd = open(secret, O_CREAT | O_WRONLY, 0600);
	assert_true(fd >= 0);
	close(fd);
	assert_ok(symlink(secret, f->socket));
	assert_outcome(daemon_access_open(f->d, f->socket), -ENOTSOCK);
	assert_int_equal(mode_of(secret), 0600);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(open__without_a_group_only_the_user_may_connect),
		TEST(open__a_group_may_connect_and_not_list_the_directory),
		TEST(open__a_link_in_place_of_the_socket_opens_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

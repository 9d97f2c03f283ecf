/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests fabric/daemon/storage/keeper.h, with real processes: what was put is there for
 * the next one after a kill, to the byte and the flag, and everything else that
 * can happen to the keeper leaves nothing.
 */
#include "tests/check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/daemon/storage/keeper.h"
#include "shm/clock.h"

#define LINGER_NS PETAL_S(20)

static const struct petal_keep_owner owner = { .cluster = "cluster",
					       .node = 3 };

struct fixture {
	char dir[64];
	struct petal_keep keep;
};

static int setup(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	strcpy(f->dir, "/tmp/petal-keep-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	f->keep.fd = f->keep.pidfd = -1;
	*state = f;
	return 0;
}

/* Its end is known by the pidfd; so none is left of any test. */
static void await_end(int pidfd)
{
	struct pollfd end = { .fd = pidfd, .events = POLLIN };

	assert_int_equal(poll(&end, 1, 5000), 1);
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	char path[PATH_MAX];
	int pidfd;

	if (f->keep.pidfd >= 0) {
		pidfd = dup(f->keep.pidfd);
		petal_keep_close(&f->keep);
		petal_keep_end(f->dir);
		await_end(pidfd);
		close(pidfd);
	}
	snprintf(path, sizeof(path), "%s/%s", f->dir, PETAL_KEEP_SOCKET);
	unlink(path);
	assert_int_equal(rmdir(f->dir), 0);
	free(f);
	return 0;
}

static int memory(const char *text)
{
	int fd = memfd_create("kept", MFD_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	return fd;
}

static uint64_t put(struct petal_keep *keep, uint64_t ring, const char *text)
{
	struct petal_keep_item item = { .ring = ring, .epoch = 7, .member = 2 };
	int fd = memory(text);

	petal_keep_put(keep, &item, fd);
	close(fd);
	return item.id;
}

static void assert_held(const struct petal_keep *keep, unsigned i,
			uint64_t ring, uint32_t flags, const char *text)
{
	char bytes[64] = "";

	assert_int_equal(keep->items[i].ring, ring);
	assert_int_equal(keep->items[i].epoch, 7);
	assert_int_equal(keep->items[i].member, 2);
	assert_int_equal(keep->items[i].flags, flags);
	assert_true(pread(keep->fds[i], bytes, sizeof(bytes) - 1, 0) > 0);
	assert_string_equal(bytes, text);
}

/* A process that does this, and is killed. */
static void in_another(struct fixture *f, void (*act)(struct petal_keep *keep))
{
	int status, pid = fork();

	assert_true(pid >= 0);
	if (pid == 0) {
		if (petal_keep_open(f->dir, &owner, LINGER_NS, &f->keep) < 0)
			_exit(1);
		act(&f->keep);
		kill(getpid(), SIGKILL);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status));
}

static void reopen(struct fixture *f)
{
	assert_ok(petal_keep_open(f->dir, &owner, LINGER_NS, &f->keep));
}

static void open__a_new_keeper_holds_nothing(void **state)
{
	struct fixture *f = *state;

	reopen(f);
	assert_int_equal(f->keep.count, 0);
	assert_string_equal(f->keep.name, "");
	assert_true(petal_keep_is_there(&f->keep));
}

#define ADAPTER "/dev/infiniband/uverbs0"

/* A file stands in for the adapter. Its lock, like a queue pair, ends with its last mapping. */
static int open_beside_adapter(struct fixture *f)
{
	void *page;
	int fd;

	if (unshare(CLONE_NEWNS) < 0 ||
	    mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 ||
	    mount("none", "/dev", "tmpfs", 0, NULL) < 0)
		return 77;
	mkdir("/dev/infiniband", 0700);
	fd = open(ADAPTER, O_RDWR | O_CREAT, 0600);
	page = mmap(NULL, 1, PROT_READ, MAP_SHARED, fd, 0);
	if (page == MAP_FAILED || flock(fd, LOCK_EX) < 0 || close(fd) < 0 ||
	    petal_keep_open(f->dir, &owner, LINGER_NS, &f->keep) < 0)
		return 2;
	munmap(page, 1);
	return flock(open(ADAPTER, O_RDWR), LOCK_EX | LOCK_NB) < 0;
}

static void open__the_keeper_holds_no_rdma_adapter(void **state)
{
	struct fixture *f = *state;
	int status, pid = fork();

	assert_true(pid >= 0);
	if (pid == 0)
		_exit(open_beside_adapter(f));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	if (WEXITSTATUS(status) == 77) {
		print_message("needs the right to mount a file system\n");
		skip();
	}
	reopen(f);
	assert_int_equal(WEXITSTATUS(status), 0);
}

static void act_some(struct petal_keep *keep)
{
	uint64_t second;

	petal_keep_begin(keep, "me");
	put(keep, 10, "one");
	second = put(keep, 11, "two");
	petal_keep_mark(keep, second, PETAL_KEEP_WHOLE);
	petal_keep_drop(keep, put(keep, 12, "three"));
	petal_keep_mark(keep, put(keep, 13, "four"),
			PETAL_KEEP_WHOLE | PETAL_KEEP_PRIMARY);
}

/* What nobody has set is not zero by chance. */
static void soil_stack(void)
{
	volatile uint8_t bytes[16384];

	for (unsigned i = 0; i < sizeof(bytes); i++)
		bytes[i] = 0xa5;
}

/* As a petald may be started; no wait() tells then how a child ended. */
static void open__where_children_are_ignored(void **state)
{
	struct fixture *f = *state;

	signal(SIGCHLD, SIG_IGN);
	soil_stack();
	reopen(f);
	signal(SIGCHLD, SIG_DFL);
	assert_true(petal_keep_is_there(&f->keep));
}

static void kill__all_is_there_for_the_next_one(void **state)
{
	struct fixture *f = *state;

	in_another(f, act_some);
	reopen(f);
	assert_string_equal(f->keep.name, "me");
	assert_int_equal(f->keep.count, 3);
	assert_held(&f->keep, 0, 10, 0, "one");
	assert_held(&f->keep, 1, 11, PETAL_KEEP_WHOLE, "two");
	assert_held(&f->keep, 2, 13, PETAL_KEEP_WHOLE | PETAL_KEEP_PRIMARY,
		    "four");
	assert_true(f->keep.next_id > f->keep.items[2].id);
}

static void drop_first(struct petal_keep *keep)
{
	petal_keep_drop(keep, keep->items[0].id);
	put(keep, 20, "five");
}

static void next__it_goes_on_with_what_was_held(void **state)
{
	struct fixture *f = *state;

	in_another(f, act_some);
	in_another(f, drop_first);
	reopen(f);
	assert_int_equal(f->keep.count, 3);
	assert_held(&f->keep, 0, 20, 0, "five");
	assert_held(&f->keep, 1, 11, PETAL_KEEP_WHOLE, "two");
}

static void begin_anew(struct petal_keep *keep)
{
	petal_keep_begin(keep, "other");
}

static void begin__what_was_held_is_gone(void **state)
{
	struct fixture *f = *state;

	in_another(f, act_some);
	in_another(f, begin_anew);
	reopen(f);
	assert_int_equal(f->keep.count, 0);
	assert_string_equal(f->keep.name, "other");
}

/* A keeper that is made from now on can hold all that it has room for. */
static void need_descriptors(void)
{
	struct rlimit files;

	assert_ok(getrlimit(RLIMIT_NOFILE, &files));
	if (files.rlim_max < PETAL_KEEP_MAX + 100)
		skip();
	files.rlim_cur = files.rlim_max;
	assert_ok(setrlimit(RLIMIT_NOFILE, &files));
}

static void fill(struct petal_keep *keep)
{
	petal_keep_begin(keep, "full");
	for (unsigned i = 0; i < PETAL_KEEP_MAX; i++)
		put(keep, 100 + i, "x");
}

static void put__as_many_as_there_is_room_for(void **state)
{
	struct fixture *f = *state;

	need_descriptors();
	in_another(f, fill);
	reopen(f);
	assert_int_equal(f->keep.count, PETAL_KEEP_MAX);
}

/* Whatever does so, nothing may look like all there was. */
static void assert_nothing_kept(struct fixture *f)
{
	reopen(f);
	assert_int_equal(f->keep.count, 0);
	assert_string_equal(f->keep.name, "");
}

static void overfill(struct petal_keep *keep)
{
	fill(keep);
	put(keep, 1000, "x");
	await_end(keep->pidfd);
	assert_false(petal_keep_is_there(keep));
}

static void put__one_too_many_and_nothing_is_kept(void **state)
{
	struct fixture *f = *state;

	need_descriptors();
	in_another(f, overfill);
	assert_nothing_kept(f);
}

static void mark_none(struct petal_keep *keep)
{
	act_some(keep);
	petal_keep_mark(keep, 4711, PETAL_KEEP_WHOLE);
	await_end(keep->pidfd);
}

static void mark__of_what_is_not_there_ends_it(void **state)
{
	struct fixture *f = *state;

	in_another(f, mark_none);
	assert_nothing_kept(f);
}

static void kill_keeper(struct petal_keep *keep)
{
	act_some(keep);
	syscall(SYS_pidfd_send_signal, keep->pidfd, SIGKILL, NULL, 0);
	await_end(keep->pidfd);
	assert_false(petal_keep_is_there(keep));
	put(keep, 30, "into nothing");
	assert_int_equal(keep->fd, -1);
}

static void kill__of_the_keeper_leaves_nothing(void **state)
{
	struct fixture *f = *state;

	in_another(f, kill_keeper);
	assert_nothing_kept(f);
}

/* It holds less than we say, for it does not listen: then it is not to stay. */
static void stop_keeper(struct petal_keep *keep)
{
	act_some(keep);
	syscall(SYS_pidfd_send_signal, keep->pidfd, SIGSTOP, NULL, 0);
	for (unsigned i = 0; i < 10000 && keep->fd >= 0; i++)
		petal_keep_mark(keep, 1, 0);
	/* Nobody else would end it. */
	if (keep->fd >= 0)
		syscall(SYS_pidfd_send_signal, keep->pidfd, SIGKILL, NULL, 0);
	assert_int_equal(keep->fd, -1);
}

static void stop__of_the_keeper_leaves_nothing(void **state)
{
	struct fixture *f = *state;

	in_another(f, stop_keeper);
	assert_nothing_kept(f);
}

static void other_node__gets_nothing(void **state)
{
	struct petal_keep_owner other = owner;
	struct fixture *f = *state;

	in_another(f, act_some);
	other.node = 4;
	assert_ok(petal_keep_open(f->dir, &other, LINGER_NS, &f->keep));
	assert_int_equal(f->keep.count, 0);
}

static void open__of_two_the_second_is_refused(void **state)
{
	struct fixture *f = *state;
	struct petal_keep second;

	reopen(f);
	petal_keep_begin(&f->keep, "first");
	assert_int_equal(petal_keep_open(f->dir, &owner, LINGER_NS, &second),
			 -EBUSY);
	assert_true(petal_keep_is_there(&f->keep));
	petal_keep_close(&f->keep);
	reopen(f);
	assert_string_equal(f->keep.name, "first");
}

static void linger__it_ends_when_nobody_comes(void **state)
{
	struct fixture *f = *state;
	int pidfd;

	assert_ok(petal_keep_open(f->dir, &owner, PETAL_MS(50), &f->keep));
	pidfd = dup(f->keep.pidfd);
	petal_keep_close(&f->keep);
	await_end(pidfd);
	close(pidfd);
	assert_nothing_kept(f);
}

/* A socket's own address has room for 107 characters. */
static void open__a_long_path_leads_to_the_same_keeper(void **state)
{
	struct fixture *f = *state;
	char dir[300];

	in_another(f, act_some);
	snprintf(dir, sizeof(dir), "%s", f->dir);
	while (strlen(dir) < 200)
		strcat(dir, "/.");
	assert_ok(petal_keep_open(dir, &owner, LINGER_NS, &f->keep));
	assert_int_equal(f->keep.count, 3);
}

static int stranger(struct fixture *f)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%s/%s", f->dir,
		 PETAL_KEEP_SOCKET);
	assert_int_equal(
		connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	return fd;
}

/* Whatever comes first, of whatever length: it ends, and reads no further. */
static void garbage__ends_it(void **state)
{
	static const size_t lengths[] = { 1, 8, 100, 137, 144, 4096 };
	struct fixture *f = *state;
	uint8_t bytes[4096];

	for (unsigned i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(i * 37 + 11);
	for (unsigned i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
		int fd, pidfd;

		reopen(f);
		petal_keep_begin(&f->keep, "me");
		pidfd = dup(f->keep.pidfd);
		petal_keep_close(&f->keep);
		fd = stranger(f);
		assert_int_equal(send(fd, bytes, lengths[i], MSG_NOSIGNAL),
				 lengths[i]);
		await_end(pidfd);
		close(pidfd);
		close(fd);
	}
	assert_nothing_kept(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			open__a_new_keeper_holds_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(
			open__where_children_are_ignored, setup, teardown),
		cmocka_unit_test_setup_teardown(
			kill__all_is_there_for_the_next_one, setup, teardown),
		cmocka_unit_test_setup_teardown(
			next__it_goes_on_with_what_was_held, setup, teardown),
		cmocka_unit_test_setup_teardown(begin__what_was_held_is_gone,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			put__as_many_as_there_is_room_for, setup, teardown),
		cmocka_unit_test_setup_teardown(
			put__one_too_many_and_nothing_is_kept, setup, teardown),
		cmocka_unit_test_setup_teardown(
			mark__of_what_is_not_there_ends_it, setup, teardown),
		cmocka_unit_test_setup_teardown(
			kill__of_the_keeper_leaves_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(
			stop__of_the_keeper_leaves_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(other_node__gets_nothing, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			open__of_two_the_second_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(
			linger__it_ends_when_nobody_comes, setup, teardown),
		cmocka_unit_test_setup_teardown(
			open__a_long_path_leads_to_the_same_keeper, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			open__the_keeper_holds_no_rdma_adapter, setup,
			teardown),
		cmocka_unit_test_setup_teardown(garbage__ends_it, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}

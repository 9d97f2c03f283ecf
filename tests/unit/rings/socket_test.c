/* SPDX-License-Identifier: Apache-2.0 */
/*
 * socket_test LIBRARY: the preload library, in the forcing mode.
 *
 * Each case puts bytes into a ring, and then makes one end leave the library.
 * The watchdog may come at any moment, so each check holds with it and without.
 */
#include "tests/check.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/io_uring.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <spawn.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <threads.h>

#include "rings/socket/ring.h"

enum { ROWS = 1024, STRANGER = 54321, DESCRIPTORS = 1024, HANG_S = 20 };

static struct petal_socket_board *board;
static long (*unseen)(long number, ...); /* libc's own syscall() */
static int listener, writer, reader;

static const struct petal_socket_row *row_of(int fd)
{
	for (uint64_t i = board->used; i--;)
		if (board->rows[i].fd == fd && board->rows[i].pid == getpid())
			return &board->rows[i];
	abort();
}

static void say(int fd, const char *text)
{
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
}

static void expect(int fd, const char *text)
{
	char got[64] = "";

	assert_int_equal(recv(fd, got, strlen(text), MSG_WAITALL),
			 strlen(text));
	assert_string_equal(got, text);
}

static void expect_end(int fd, int error)
{
	char byte;

	errno = 0;
	assert_int_equal(read(fd, &byte, 1), error ? -1 : 0);
	assert_int_equal(errno, error);
}

static void expect_exit(pid_t child, int expected)
{
	int status = -1;

	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, expected);
}

/* A failure in a child must not run the later cases there. */
static void fail_alone(void)
{
	setenv("CMOCKA_TEST_ABORT", "1", 1);
}

static void say_by_ring(int fd, const char *text)
{
	uint64_t before = row_of(fd)->ring_writes;

	say(fd, text);
	assert_int_equal(row_of(fd)->ring_writes, before + 1);
}

/* The writer's end then waits at the meeting. */
static void dial(void)
{
	struct sockaddr_in address;
	socklen_t size = sizeof(address);

	assert_int_equal(
		getsockname(listener, (struct sockaddr *)&address, &size), 0);
	writer = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(connect(writer, (struct sockaddr *)&address, size), 0);
}

static void answer(void)
{
	reader = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
	assert_true(reader >= 0);
}

static void start(void)
{
	dial();
	answer();
	say_by_ring(writer, "one ");
}

static int hang_up(void **state)
{
	(void)state;
	close(writer);
	close(reader);
	return 0;
}

static void the_reader_calls_exec(void **state)
{
	int out[2], go[2];
	char got[8] = "";
	pid_t child;

	(void)state;
	assert_int_equal(pipe2(out, O_CLOEXEC), 0);
	assert_int_equal(pipe2(go, O_CLOEXEC), 0);
	start();
	expect(reader, "one ");
	if (!(child = fork())) {
		if (read(go[0], got, 1) != 1)
			_exit(1);
		dup2(reader, 0);
		dup2(out[1], 1);
		execlp("head", "head", "-c4", NULL);
		_exit(1);
	}
	say_by_ring(writer, "two ");
	say(go[1], "g");
	expect_exit(child, 0);
	assert_int_equal(read(out[0], got, sizeof(got)), 4);
	assert_string_equal(got, "two ");
	for (int i = 0; i < 2; i++) {
		close(out[i]);
		close(go[i]);
	}
}

union control {
	struct cmsghdr head;
	char space[CMSG_SPACE(sizeof(int))];
};

static bool pass(int over, int fd, void *bytes, size_t size)
{
	union control control = { .head = { CMSG_LEN(sizeof(fd)), SOL_SOCKET,
					    SCM_RIGHTS } };
	struct msghdr message = { .msg_iov = &(struct iovec){ bytes, size },
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = sizeof(control) };

	memcpy(CMSG_DATA(&control.head), &fd, sizeof(fd));
	return sendmsg(over, &message, 0) == (ssize_t)size;
}

static void the_reader_passes_the_socket(void **state)
{
	union control control;
	struct msghdr message = { .msg_control = &control,
				  .msg_controllen = sizeof(control) };
	int pair[2];

	(void)state;
	assert_int_equal(socketpair(AF_UNIX, SOCK_DGRAM, 0, pair), 0);
	start();
	assert_true(pass(pair[0], reader, NULL, 0));
	close(reader);
	assert_int_equal(recvmsg(pair[1], &message, 0), 0);
	memcpy(&reader, CMSG_DATA(&control.head), sizeof(reader));
	say(writer, "two");
	expect(reader, "one two");
	close(pair[0]);
	close(pair[1]);
}

static void the_reader_uses_stdio(void **state)
{
	char line[16];
	FILE *file;

	(void)state;
	start();
	file = fdopen(reader, "r");
	say(writer, "two\n");
	assert_string_equal(fgets(line, sizeof(line), file), "one two\n");
	fclose(file);
	reader = -1;
}

/* Only the watchdog can end this wait. */
static void the_reader_waits_in_a_nested_epoll(void **state)
{
	struct epoll_event event = { .events = EPOLLIN };
	int inner = epoll_create1(0), outer = epoll_create1(0);

	(void)state;
	start();
	assert_int_equal(epoll_ctl(inner, EPOLL_CTL_ADD, reader, &event), 0);
	assert_int_equal(epoll_ctl(outer, EPOLL_CTL_ADD, inner, &event), 0);
	assert_int_equal(epoll_wait(outer, &event, 1, -1), 1);
	expect(reader, "one ");
	close(inner);
	close(outer);
}

static void the_writer_closes(void **state)
{
	char got[8] = "";

	(void)state;
	start();
	close(writer);
	writer = -1;
	assert_int_equal(unseen(SYS_read, reader, got, sizeof(got)), 4);
	assert_string_equal(got, "one ");
	expect_end(reader, 0);
}

/* Returns the rings of the only connection. The end that dialled writes the first. */
static struct ring *find_rings(void)
{
	FILE *maps = fopen("/proc/self/maps", "r");
	void *rings = NULL;
	char line[512];

	while (!rings && fgets(line, sizeof(line), maps))
		if (strstr(line, "petalith-socket-rings"))
			assert_int_equal(sscanf(line, "%p", &rings), 1);
	fclose(maps);
	assert_non_null(rings);
	return rings;
}

/* A child writes into the ring, and is killed. */
static void start_and_kill(void)
{
	int ready[2], go[2];
	pid_t child;
	char byte;

	assert_int_equal(pipe(ready), 0);
	assert_int_equal(pipe(go), 0);
	if (!(child = fork())) {
		fail_alone();
		dial();
		say(ready[1], "r");
		if (read(go[0], &byte, 1) == 1)
			say_by_ring(writer, "one ");
		raise(SIGKILL);
	}
	assert_int_equal(read(ready[0], &byte, 1), 1);
	answer();
	say(go[1], "g");
	expect_exit(child, SIGKILL);
	writer = -1;
	for (int i = 0; i < 2; i++) {
		close(ready[i]);
		close(go[i]);
	}
	assert_int_equal(poll(&(struct pollfd){ reader, POLLRDHUP, 0 }, 1, -1),
			 1);
}

static void the_writer_is_killed(void **state)
{
	(void)state;
	start_and_kill();
	expect(reader, "one ");
	expect_end(reader, 0);
}

static void the_writer_dies_in_a_take_back(void **state)
{
	struct ring *ring;

	(void)state;
	start_and_kill();
	ring = find_rings();
	if (ring_unread(ring_word(ring)))
		petal_or(&ring->word, RING_TAKING, PETAL_SEQ_CST(WORD));
	expect(reader, "one ");
	expect_end(reader, 0);
}

static void a_copy_drains_the_ring_of_a_killed_writer(void **state)
{
	int copy;

	(void)state;
	start_and_kill();
	expect(reader, "o");
	copy = dup(reader);
	close(reader);
	reader = copy;
	expect(reader, "ne ");
	expect_end(reader, 0);
}

/* The first hole: stdio cannot get what only the ring has. */
static void lost_bytes_reset_the_connection(void **state)
{
	char got[8];
	FILE *file;
	bool is_lost;

	(void)state;
	start_and_kill();
	is_lost = ring_held(ring_word(find_rings()));
	file = fdopen(reader, "r");
	errno = 0;
	assert_int_equal(fread(got, 1, sizeof(got), file), is_lost ? 0 : 4);
	assert_int_equal(errno, is_lost ? ECONNRESET : 0);
	fclose(file);
	reader = -1;
}

/* The second hole: the program was told of an event that it had given up. */
static void a_stale_event_ends_the_rings(void **state)
{
	struct epoll_event event = { .events = EPOLLIN };
	int set = epoll_create1(0);

	(void)state;
	start();
	assert_int_equal(epoll_ctl(set, EPOLL_CTL_ADD, reader, &event), 0);
	assert_int_equal(
		unseen(SYS_epoll_ctl, set, EPOLL_CTL_DEL, reader, NULL), 0);
	epoll_wait(set, &event, 1, 0);
	assert_int_equal(epoll_ctl(set, EPOLL_CTL_ADD, reader, &event), 0);
	expect(reader, "one ");
	assert_int_equal(row_of(reader)->reason, PETAL_SOCKET_EPOLL);
	close(set);
}

static void the_writer_writes_unseen(void **state)
{
	(void)state;
	start();
	expect(reader, "one ");
	assert_int_equal(unseen(SYS_write, writer, "two ", 4), 4);
	say(writer, "three");
	expect(reader, "two three");
	assert_int_equal(row_of(writer)->reason, PETAL_SOCKET_UNSEEN);
}

static void the_writer_reuses_its_descriptor_unseen(void **state)
{
	int file = memfd_create("file", 0);
	char got[8] = "";

	(void)state;
	start();
	expect(reader, "one ");
	assert_int_equal(unseen(SYS_dup3, file, writer, 0), writer);
	say(writer, "secret");
	expect_end(reader, 0);
	assert_int_equal(pread(file, got, sizeof(got), 0), 6);
	close(file);
}

static void an_option_ends_the_rings(void **state)
{
	(void)state;
	start();
	assert_int_equal(setsockopt(reader, SOL_SOCKET, SO_RCVLOWAT,
				    &(int){ 2 }, sizeof(int)),
			 0);
	say(writer, "two");
	expect(reader, "one two");
	assert_int_equal(row_of(reader)->reason, PETAL_SOCKET_OPTION);
	assert_int_equal(row_of(writer)->ring_writes, 1);
}

static void *read_for_ever(void *unused)
{
	char byte;

	while (read(reader, &byte, 1) == 1)
		continue;
	return unused;
}

static void a_reader_is_cancelled(void **state)
{
	pthread_t thread;
	void *result;

	(void)state;
	start();
	expect(reader, "one ");
	assert_int_equal(pthread_create(&thread, NULL, read_for_ever, NULL), 0);
	assert_int_equal(pthread_cancel(thread), 0);
	assert_int_equal(pthread_join(thread, &result), 0);
	assert_ptr_equal(result, PTHREAD_CANCELED);
	say(writer, "two");
	expect(reader, "two");
}

static sigjmp_buf before_read;

static void jump_out(int number)
{
	siglongjmp(before_read, number);
}

/* The signals come at all stages of the read, so some find a lock held. */
static void a_handler_jumps_out_of_a_read(void **state)
{
	signal(SIGALRM, jump_out);
	for (volatile int us = 1; us < 60; us++) {
		start();
		expect(reader, "one ");
		if (!sigsetjmp(before_read, 1)) {
			setitimer(ITIMER_REAL,
				  &(struct itimerval){ .it_value.tv_usec = us },
				  NULL);
			read_for_ever(NULL);
			fail();
		}
		say(writer, "two");
		expect(reader, "two");
		hang_up(state);
	}
	writer = reader = -1;
}

/* The library calls the next two functions instead of libc's. */
#define REPLACES(name) __asm__(#name) __attribute__((visibility("default")))
int read_clock(clockid_t clock, struct timespec *now) REPLACES(clock_gettime);
int start_thread(pthread_t *thread, const pthread_attr_t *attributes,
		 void *(*run)(void *), void *argument) REPLACES(pthread_create);

static _Thread_local volatile bool signal_in_spin;
static volatile int clocks_before_signal;
static volatile int threads_started;
static bool threads_idle;
static void (*while_starting)(void);

/* A spin begins with a look at the clock. */
int read_clock(clockid_t clock, struct timespec *now)
{
	if (signal_in_spin && clocks_before_signal) {
		clocks_before_signal--;
	} else if (signal_in_spin) {
		signal_in_spin = false;
		raise(SIGUSR1);
	}
	return (int)syscall(SYS_clock_gettime, clock, now);
}

static void *do_nothing(void *unused)
{
	return unused;
}

int start_thread(pthread_t *thread, const pthread_attr_t *attributes,
		 void *(*run)(void *), void *argument)
{
	void *found = dlsym(RTLD_NEXT, "pthread_create");
	__typeof__(&start_thread) real;

	memcpy(&real, &found, sizeof(real));
	threads_started++;
	if (while_starting)
		while_starting();
	return real(thread, attributes, threads_idle ? do_nothing : run,
		    argument);
}

static void ignore(int number)
{
	(void)number;
}

static void handle(int number, void (*handler)(int), int flags)
{
	struct sigaction action = { .sa_handler = handler, .sa_flags = flags };

	assert_int_equal(sigaction(number, &action, NULL), 0);
}

#define EXPECT_EINTR(call)                      \
	do {                                    \
		signal_in_spin = true;          \
		assert_int_equal(call, -1);     \
		assert_int_equal(errno, EINTR); \
	} while (0)

static void a_signal_in_the_spin_ends_the_call(void **state)
{
	struct epoll_event event = { .events = EPOLLIN };
	struct pollfd one = { .events = POLLIN };
	int set = epoll_create1(0);
	sigset_t mask;
	fd_set in;
	char byte;

	(void)state;
	start();
	expect(reader, "one ");
	one.fd = reader;
	handle(SIGUSR1, ignore, 0);
	EXPECT_EINTR(read(reader, &byte, 1));

	/* These calls never restart. */
	assert_true(signal(SIGUSR1, ignore) == ignore);
	EXPECT_EINTR(poll(&one, 1, -1));
	FD_ZERO(&in);
	FD_SET(reader, &in);
	EXPECT_EINTR(select(reader + 1, &in, NULL, NULL, NULL));
	assert_true(FD_ISSET(reader, &in));
	assert_int_equal(epoll_ctl(set, EPOLL_CTL_ADD, reader, &event), 0);
	EXPECT_EINTR(epoll_wait(set, &event, 1, -1));
	close(set);

	sigfillset(&mask);
	signal_in_spin = true;
	assert_int_equal(ppoll(&one, 1,
			       &(struct timespec){ .tv_nsec = 1000000 }, &mask),
			 0);
	assert_false(signal_in_spin);
}

static void say_two(int number)
{
	(void)number;
	say(writer, "two");
}

/* The second signal comes in the sleep, or at any time before it. */
static void ask_for_two(int number)
{
	(void)number;
	setitimer(ITIMER_REAL, &(struct itimerval){ .it_value.tv_usec = 2000 },
		  NULL);
}

static void a_read_restarts_after_a_signal_in_the_spin(void **state)
{
	char byte;

	(void)state;
	start();
	expect(reader, "one ");
	handle(SIGUSR1, ask_for_two, SA_RESTART);
	handle(SIGALRM, say_two, SA_RESTART);
	signal_in_spin = true;
	assert_int_equal(read(reader, &byte, 1), 1);
	expect(reader, "wo");
}

/* The buffer shrinks unseen, so the ring gets more than a take-back can send. */
static void a_signal_ends_a_write_behind_a_take_back(void **state)
{
	static char bytes[400000];
	struct itimerval timer = { { 0, 2000 }, { 0, 2000 } };
	ssize_t sent, total = 0;
	int size = 4096, error;

	(void)state;
	start();
	expect(reader, "one ");
	unseen(SYS_setsockopt, writer, SOL_SOCKET, SO_SNDBUF, &size,
	       sizeof(size));
	handle(SIGALRM, ignore, 0);
	setitimer(ITIMER_REAL, &timer, NULL);
	while ((sent = write(writer, bytes, sizeof(bytes))) > 0)
		total += sent;
	error = errno;
	setitimer(ITIMER_REAL, &(struct itimerval){ 0 }, NULL);
	assert_int_equal(error, EINTR);

	size = sizeof(bytes);
	unseen(SYS_setsockopt, writer, SOL_SOCKET, SO_SNDBUF, &size,
	       sizeof(size));
	for (; total; total -= sent)
		assert_in_range(sent = read(reader, bytes, sizeof(bytes)), 1,
				total);
}

static void say_one(int number)
{
	(void)number;
	say(writer, "one ");
}

static void a_handler_starts_no_thread(void **state)
{
	pid_t child = fork();

	(void)state;
	if (!child) {
		fail_alone();
		threads_started = 0;
		dial();
		answer();
		handle(SIGUSR1, say_one, 0);
		raise(SIGUSR1);
		assert_int_equal(threads_started, 0);
		expect(reader, "one ");
		say_by_ring(writer, "two");
		_exit(threads_started != 1);
	}
	writer = reader = -1;
	expect_exit(child, 0);
}

/* The watchdog is idle here, so the unseen write cannot fall into a take-back. */
static void an_unseen_write_follows_the_bytes_in_the_ring(void **state)
{
	pid_t child = fork();

	(void)state;
	if (!child) {
		fail_alone();
		threads_idle = true;
		start();
		assert_int_equal(unseen(SYS_write, writer, "two ", 4), 4);
		say(writer, "three");
		expect(reader, "one two three");
		_exit(0);
	}
	writer = reader = -1;
	expect_exit(child, 0);
}

/* The writer has sent the bytes, but has not marked the end of its take-back yet. */
static void bytes_that_were_read_unseen_are_not_reported(void **state)
{
	pid_t child = fork();
	char got[4];

	(void)state;
	if (!child) {
		fail_alone();
		threads_idle = true;
		start();
		assert_int_equal(ioctl(writer, SIOCOUTQ, &(int){ 0 }), 0);
		assert_int_equal(unseen(SYS_read, reader, got, 4), 4);
		assert_true(ring_flip(find_rings(), RING_TAKING | RING_TAKEN));
		_exit(poll(&(struct pollfd){ reader, POLLIN, 0 }, 1, 0));
	}
	writer = reader = -1;
	expect_exit(child, 0);
}

static void a_child_of_vfork_changes_nothing(void **state)
{
	pid_t child;

	(void)state;
	start();
	expect(reader, "one ");
	/* NOLINTBEGIN: programs do this, so the library must bear it. */
	if (!(child = vfork())) {
		close(reader);
		closefrom(3);
		_exit(0);
	}
	/* NOLINTEND */
	expect_exit(child, 0);
	say_by_ring(writer, "two");
	expect(reader, "two");
}

/* The watchdog must not keep the process alive. */
static void the_last_thread_leaves(void **state)
{
	pid_t child;

	(void)state;
	fflush(NULL);
	if (!(child = fork())) {
		fail_alone();
		start();
		pthread_exit(NULL);
	}
	writer = reader = -1;
	expect_exit(child, 0);
}

static void io_uring_keeps_a_process_on_tcp(void **state)
{
	pid_t child = fork();

	(void)state;
	if (!child) {
		fail_alone();
		start();
		if (syscall(SYS_io_uring_setup, 1,
			    &(struct io_uring_params){ 0 }) < 0)
			_exit(0);
		say(writer, "two");
		expect(reader, "one two");
		_exit(row_of(writer)->reason != PETAL_SOCKET_IO_URING ||
		      row_of(writer)->ring_writes != 1);
	}
	writer = reader = -1;
	expect_exit(child, 0);
}

static void a_damaged_ring_resets_the_connection(void **state)
{
	(void)state;
	start_and_kill();
	petal_store(&find_rings()->word,
		    ring_with(RING_OPEN, 0, RING_BYTES + 1),
		    PETAL_SEQ_CST(WORD));

	expect_end(reader, ECONNRESET);
	assert_int_equal(row_of(reader)->reason, PETAL_SOCKET_FAULTY);
}

static uint64_t draw(void)
{
	static uint64_t x = 88172645463325252;

	x ^= x << 13;
	x ^= x >> 7;
	return x ^= x << 17;
}

/* No call may crash, hang, or write past its buffer. */
static void a_faulty_peer_writes_anything(void **state)
{
	static char bytes[3000];

	for (int round = 0; round < 60; round++) {
		struct ring *rings;
		int count;

		start();
		rings = find_rings();
		for (int i = 0; i < 2; i++) {
			uint64_t word = draw();

			petal_store(&rings[i].taken_base, draw(),
				    PETAL_SEQ_CST(COUNTS));
			petal_store(&rings[i].base, draw() % 2 ? draw() : 0,
				    PETAL_SEQ_CST(COUNTS));
			petal_store(&rings[i].consumed, draw() % 2 ? draw() : 0,
				    PETAL_SEQ_CST(COUNTS));
			petal_store(
				&rings[i].word,
				draw() % 2 ? word
					   : (ring_with(word, ring_head(word),
							ring_head(word) +
								draw() % 9000) &
					      ~RING_ENDED) |
						     RING_OPEN,
				PETAL_SEQ_CST(WORD));
		}
		for (int i = 0; i < 4; i++) {
			int fd = i % 2 ? reader : writer;

			bytes[2000] = 'x';
			poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, 0);
			ioctl(fd, FIONREAD, &count);
			assert_true(recv(fd, bytes, 2000, MSG_DONTWAIT) <=
				    2000);
			assert_int_equal(bytes[2000], 'x');
			assert_true(send(fd, bytes, 2000, MSG_DONTWAIT) <=
				    2000);
		}
		hang_up(state);
	}
	writer = reader = -1;
}

/* Returns the library's listening socket in this process. */
static int find_offer(struct sockaddr_un *name, socklen_t *size)
{
	for (int fd = 3; fd < DESCRIPTORS; fd++) {
		*size = sizeof(*name);
		memset(name, 0, sizeof(*name));
		if (!getsockname(fd, (struct sockaddr *)name, size) &&
		    name->sun_family == AF_UNIX &&
		    !strncmp(name->sun_path + 1, "petalith-socket-", 16))
			return fd;
	}
	abort();
}

static void become(uid_t user)
{
	if (user != geteuid() && setuid(user))
		_exit(PETAL_TEST_SKIPPED);
}

static bool has_stranger(void)
{
	pid_t child = fork();
	int status = -1;

	if (!child) {
		become(STRANGER);
		_exit(0);
	}
	waitpid(child, &status, 0);
	return !status;
}

/* A child of @user visits the writer's offer with a right hello. Returns the reason. */
static unsigned visit_as(uid_t user, int seals)
{
	struct ring_hello hello = { .magic = RING_MAGIC };
	const struct petal_socket_row *row;
	struct sockaddr_un name;
	socklen_t size;
	pid_t child;

	dial();
	reader = (int)unseen(SYS_accept4, listener, NULL, NULL, 0);
	find_offer(&name, &size);
	row = row_of(writer);
	memcpy(hello.ends.local, row->remote, 16);
	memcpy(hello.ends.remote, row->local, 16);
	hello.ends.local_port = row->remote_port;
	hello.ends.remote_port = row->local_port;
	if (!(child = fork())) {
		int memory = memfd_create("memory", MFD_ALLOW_SEALING), over;

		become(user);
		over = socket(AF_UNIX, SOCK_SEQPACKET, 0);
		_exit(ftruncate(memory, RING_MEMORY) ||
		      fcntl(memory, F_ADD_SEALS, seals) ||
		      connect(over, (struct sockaddr *)&name, size) ||
		      !pass(over, memory, &hello, sizeof(hello)));
	}
	expect_exit(child, 0);
	say(writer, "one");
	return row->reason;
}

static void memory_that_may_shrink_is_refused(void **state)
{
	assert_in_range(visit_as(geteuid(), F_SEAL_SHRINK), PETAL_SOCKET_RING,
			PETAL_SOCKET_NO_SPIN);
	hang_up(state);
	assert_int_equal(visit_as(geteuid(), 0), PETAL_SOCKET_STRANGER);
	expect(reader, "one");
}

static void another_user_cannot_pose_as_the_peer(void **state)
{
	(void)state;
	writer = reader = -1;
	if (!has_stranger())
		skip();
	assert_int_equal(visit_as(STRANGER, F_SEAL_SHRINK),
			 PETAL_SOCKET_STRANGER);
	expect(reader, "one");
}

static void a_squatter_gets_no_memory(void **state)
{
	struct sockaddr_un name;
	socklen_t size;
	int ready[2];
	pid_t child;
	char byte;

	(void)state;
	writer = reader = -1;
	if (!has_stranger())
		skip();
	assert_int_equal(pipe(ready), 0);
	dial();
	close(find_offer(&name, &size));
	if (!(child = fork())) {
		int own;

		become(STRANGER);
		own = socket(AF_UNIX, SOCK_SEQPACKET, 0);
		if (bind(own, (struct sockaddr *)&name, size) || listen(own, 1))
			_exit(1);
		say(ready[1], "r");
		_exit(read(accept(own, NULL, NULL), &byte, 1) != 0);
	}
	close(ready[1]);
	assert_int_equal(read(ready[0], &byte, 1), 1);
	close(ready[0]);
	answer();
	expect_exit(child, 0);
	assert_int_equal(row_of(reader)->reason, PETAL_SOCKET_STRANGER);
	say(writer, "one");
	expect(reader, "one");
}

/* As systemd's RestrictAddressFamilies= does. The library does not see this filter. */
static void forbid_netlink(void)
{
	struct sock_filter rules[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_socket, 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, args)),
		BPF_JUMP(BPF_JMP | BPF_JEQ, AF_NETLINK, 0, 1),
		BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EAFNOSUPPORT),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	if (unseen(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) ||
	    unseen(SYS_prctl, PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER,
		   &(struct sock_fprog){ sizeof(rules) / sizeof(*rules),
					 rules }))
		_exit(0);
	assert_int_equal(socket(AF_NETLINK, SOCK_DGRAM, 0), -1);
}

static void peers_are_checked_without_netlink(void **state)
{
	pid_t child = fork();

	if (!child) {
		fail_alone();
		forbid_netlink();
		start();
		expect(reader, "one ");
		hang_up(state);
		if (has_stranger()) {
			another_user_cannot_pose_as_the_peer(state);
			hang_up(state);
			a_squatter_gets_no_memory(state);
		}
		_exit(0);
	}
	writer = reader = -1;
	expect_exit(child, 0);
}

/* Defines a case that runs in a process of its own, which has no watchdog yet. */
#define IN_CHILD(name)                         \
	static void name##_in_child(void);     \
	static void name(void **state)         \
	{                                      \
		(void)state;                   \
		run_in_child(name##_in_child); \
	}                                      \
	static void name##_in_child(void)

static void run_in_child(void (*run)(void))
{
	int status = -1;
	pid_t child;

	fflush(NULL);
	if (!(child = fork())) {
		fail_alone();
		signal(SIGALRM, SIG_DFL);
		alarm(HANG_S);
		run();
		_exit(0);
	}
	writer = reader = -1;
	assert_int_equal(waitpid(child, &status, 0), child);
	if (status == PETAL_TEST_SKIPPED << 8)
		skip();
	assert_int_equal(status, 0);
}

static long own_status(const char *name)
{
	FILE *file = fopen("/proc/self/status", "r");
	char line[256];
	long value = -1;

	while (fgets(line, sizeof(line), file))
		if (!strncmp(line, name, strlen(name)))
			value = strtol(line + strlen(name), NULL, 10);
	fclose(file);
	return value;
}

static void take_back(void)
{
	assert_int_equal(ioctl(writer, SIOCOUTQ, &(int){ 0 }), 0);
}

IN_CHILD(a_connection_moves_to_another_set)
{
	struct epoll_event event = { .events = EPOLLIN };
	int first = epoll_create1(0), second = epoll_create1(0);

	threads_idle = true;
	start();
	assert_int_equal(epoll_ctl(first, EPOLL_CTL_ADD, reader, &event), 0);
	assert_int_equal(epoll_wait(first, &event, 1, -1), 1);
	assert_int_equal(epoll_ctl(second, EPOLL_CTL_ADD, reader, &event), 0);
	assert_int_equal(epoll_ctl(first, EPOLL_CTL_DEL, reader, NULL), 0);
	expect(reader, "one ");
}

static void a_reader_discards_into_one_buffer(void **state)
{
	char bin[2];

	(void)state;
	start();
	take_back();
	assert_int_equal(readv(reader,
			       (struct iovec[]){ { bin, 2 }, { bin, 2 } }, 2),
			 4);
}

IN_CHILD(an_unseen_write_in_a_take_back_resets)
{
	threads_idle = true;
	start();
	assert_true(ring_flip(find_rings(), RING_TAKING));
	assert_int_equal(unseen(SYS_write, writer, "two one ", 8), 8);
	expect_end(reader, ECONNRESET);
}

IN_CHILD(a_take_back_gives_no_second_edge)
{
	struct epoll_event event = { .events = EPOLLIN | EPOLLET };
	int set = epoll_create1(0);

	threads_idle = true;
	start();
	assert_int_equal(epoll_ctl(set, EPOLL_CTL_ADD, reader, &event), 0);
	assert_int_equal(epoll_wait(set, &event, 1, -1), 1);
	take_back();
	assert_int_equal(epoll_wait(set, &event, 1, 2), 0);
	say(writer, "two");
	assert_int_equal(epoll_wait(set, &event, 1, -1), 1);
	expect(reader, "one two");
}

/* A proxy may give both sockets of a session the same data. */
IN_CHILD(an_edge_with_the_same_data_is_no_echo)
{
	struct epoll_event event = { .events = EPOLLIN | EPOLLET };
	int set = epoll_create1(0), twin = eventfd(0, 0);

	threads_idle = true;
	start();
	assert_int_equal(epoll_ctl(set, EPOLL_CTL_ADD, reader, &event), 0);
	assert_int_equal(epoll_ctl(set, EPOLL_CTL_ADD, twin, &event), 0);
	assert_int_equal(epoll_wait(set, &event, 1, -1), 1);
	take_back();
	assert_int_equal(epoll_wait(set, &event, 1, 2), 0);
	assert_int_equal(eventfd_write(twin, 1), 0);
	assert_int_equal(epoll_wait(set, &event, 1, 0), 1);
}

static void a_reset_follows_a_short_read(void **state)
{
	char got[8];

	(void)state;
	start();
	expect(reader, "one ");
	say_by_ring(writer, "two");
	/* The unseen close leaves the bytes in the ring. */
	setsockopt(writer, SOL_SOCKET, SO_LINGER, &(struct linger){ 1, 0 },
		   sizeof(struct linger));
	unseen(SYS_close, writer);
	assert_int_equal(recv(reader, got, sizeof(got), MSG_WAITALL), 3);
	expect_end(reader, ECONNRESET);
}

static void a_command_leaves_the_answer(void **state)
{
	(void)state;
	start_and_kill();
	assert_int_equal(fcntl(reader, F_SETFD, 0), 0);
	assert_int_equal(system("true"), 0); /* NOLINT: the case itself */
	assert_int_equal(setsockopt(reader, SOL_SOCKET, SO_RCVLOWAT,
				    &(int){ 1 }, sizeof(int)),
			 0);
	expect(reader, "one ");
	expect_end(reader, 0);
}

static void rings_return_after_a_command(void **state)
{
	(void)state;
	start();
	assert_int_equal(fcntl(reader, F_SETFD, 0), 0);
	assert_int_equal(system("true"), 0); /* NOLINT: the case itself */
	expect(reader, "one ");
	for (int i = 0; i < 4 * PETAL_SOCKET_MEET_CALLS; i++) {
		say(writer, "two");
		expect(reader, "two");
	}
	say_by_ring(writer, "three");
}

static void a_command_that_reads_sees_no_clean_end(void **state)
{
	bool is_lost;

	(void)state;
	start_and_kill();
	is_lost = ring_held(ring_word(find_rings()));
	assert_int_equal(dup2(reader, 9), 9);
	/* NOLINTNEXTLINE: the case itself */
	assert_int_equal(system("cat <&9 >/dev/null 2>&1") != 0, is_lost);
	close(9);
}

/* The ring takes half of the buffer, so the write has two parts. */
IN_CHILD(a_handler_does_not_tear_a_write)
{
	static char bytes[100000], got[sizeof(bytes)];
	int size = 80000;

	threads_idle = true;
	start();
	expect(reader, "one ");
	setsockopt(writer, SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
	handle(SIGUSR1, say_two, (int)SA_RESETHAND);
	clocks_before_signal = 1;
	signal_in_spin = true;
	assert_int_equal(write(writer, bytes, sizeof(bytes)), sizeof(bytes));
	assert_int_equal(recv(reader, got, sizeof(got), MSG_WAITALL),
			 sizeof(got));
	assert_memory_equal(got, bytes, sizeof(bytes));
	expect(reader, "two");
}

static void end_thread(int number)
{
	(void)number;
	pthread_exit(NULL);
}

static void cancel_thread(int number)
{
	(void)number;
	pthread_cancel(pthread_self());
}

static void *read_until_signal(void *unused)
{
	/* NOLINTNEXTLINE: programs do this, so the library must bear it. */
	pthread_setcanceltype(PTHREAD_CANCEL_ASYNCHRONOUS, NULL);
	signal_in_spin = true;
	return read_for_ever(unused);
}

IN_CHILD(a_thread_ends_within_a_call)
{
	for (int way = 0; way < 2; way++) {
		pthread_t thread;

		start();
		expect(reader, "one ");
		handle(SIGUSR1, way ? end_thread : cancel_thread, 0);
		pthread_create(&thread, NULL, read_until_signal, NULL);
		pthread_join(thread, NULL);
		say(writer, "two");
		expect(reader, "two");
		hang_up(NULL);
	}
}

enum { BURST = 100 };
static volatile int in_order, on_own_stack;
static char signal_stack[1 << 16];

static void count_in_order(int number, siginfo_t *info, void *context)
{
	uintptr_t frame = (uintptr_t)__builtin_frame_address(0);

	(void)number, (void)context;
	in_order += info->si_value.sival_int == in_order;
	on_own_stack += frame - (uintptr_t)signal_stack < sizeof(signal_stack);
}

/* Under a lock, the library would not count this write. */
static void count_by_write(int number)
{
	uint64_t before = row_of(writer)->calls;

	(void)number;
	say(writer, "x");
	in_order += row_of(writer)->calls > before;
}

static void queue_for_process(int number)
{
	(void)number;
	for (int i = 0; i < BURST; i++)
		sigqueue(getpid(), SIGRTMIN, (union sigval){ .sival_int = i });
}

static void queue_for_thread(int number)
{
	(void)number;
	for (int i = 0; i < BURST; i++)
		pthread_sigqueue(pthread_self(), SIGRTMIN,
				 (union sigval){ .sival_int = i });
}

static void handle_without_relay(int number, const struct sigaction *action)
{
	int (*set)(int, const struct sigaction *, struct sigaction *);
	void *found = dlsym(dlopen("libc.so.6", RTLD_NOW), "sigaction");

	memcpy(&set, &found, sizeof(found));
	set(number, action, NULL);
}

static void expect_burst(void (*queue)(int), struct sigaction action)
{
	sigaction(SIGRTMIN, &action, NULL);
	action = (struct sigaction){ .sa_handler = queue };
	sigfillset(&action.sa_mask);
	handle_without_relay(SIGUSR1, &action);
	start();
	expect(reader, "one ");
	in_order = on_own_stack = 0;
	/* A write looks at the clock under its lock. */
	signal_in_spin = true;
	say(writer, "two");
	assert_int_equal(in_order, BURST);
	hang_up(NULL);
}

IN_CHILD(a_burst_of_signals_keeps_its_order)
{
	struct sigaction action = { .sa_sigaction = count_in_order,
				    .sa_flags = SA_SIGINFO };

	sigaltstack(&(stack_t){ .ss_sp = signal_stack,
				.ss_size = sizeof(signal_stack) },
		    NULL);
	expect_burst(queue_for_process, action);
	expect_burst(queue_for_thread, action);
	assert_int_equal(on_own_stack, 0);
	action.sa_flags |= SA_ONSTACK;
	expect_burst(queue_for_thread, action);
	assert_int_equal(on_own_stack, BURST);
}

IN_CHILD(a_burst_for_a_plain_handler_waits_for_the_lock)
{
	expect_burst(queue_for_thread,
		     (struct sigaction){ .sa_handler = count_by_write });
}

static void fill_the_queue(int number)
{
	(void)number;
	pthread_sigqueue(pthread_self(), SIGRTMIN, (union sigval){ 0 });
	setrlimit(RLIMIT_SIGPENDING, &(struct rlimit){ 0 });
}

IN_CHILD(a_full_queue_loses_no_signal)
{
	struct sigaction action = { .sa_sigaction = count_in_order,
				    .sa_flags = SA_SIGINFO };

	sigaction(SIGRTMIN, &action, NULL);
	handle_without_relay(
		SIGUSR1, &(struct sigaction){ .sa_handler = fill_the_queue });
	start();
	expect(reader, "one ");
	signal_in_spin = true;
	say(writer, "two");
	assert_int_equal(in_order, 1);
}

/* Nobody reads, so only the signal can end the write. */
IN_CHILD(a_signal_between_its_parts_ends_a_write)
{
	static char bytes[1 << 20];
	int size = 20000;

	start();
	expect(reader, "one ");
	setsockopt(writer, SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
	setsockopt(reader, SOL_SOCKET, SO_RCVBUF, &size, sizeof(size));
	handle(SIGUSR1, ignore, SA_RESTART);
	clocks_before_signal = 1;
	signal_in_spin = true;
	assert_in_range(write(writer, bytes, sizeof(bytes)), 1,
			sizeof(bytes) - 1);
}

IN_CHILD(a_signal_between_its_parts_ends_a_read)
{
	char got[16];

	threads_idle = true;
	start();
	assert_int_equal(unseen(SYS_write, writer, "two", 3), 3);
	assert_int_equal(unseen(SYS_ppoll,
				&(struct pollfd){ reader, POLLIN, 0 }, 1, NULL,
				NULL),
			 1);
	handle(SIGUSR1, ignore, SA_RESTART);
	signal_in_spin = true;
	assert_int_equal(recv(reader, got, sizeof(got), MSG_WAITALL), 7);
}

/* Waits until the first thread sleeps in the kernel. */
static void await_sleep(void)
{
	char text[512];

	do {
		int fd = open("/proc/self/stat", O_RDONLY);

		memset(text, 0, sizeof(text));
		assert_true(read(fd, text, sizeof(text) - 1) > 0);
		close(fd);
		usleep(1000);
	} while (strrchr(text, ')')[2] != 'S');
}

static void *interrupt_the_write(void *unused)
{
	unseen(SYS_ppoll, &(struct pollfd){ reader, POLLIN, 0 }, 1, NULL, NULL);
	await_sleep();
	unseen(SYS_tgkill, getpid(), getpid(), SIGUSR1);
	return unused;
}

/* The kernel would restart a send of the rest that has found no room. */
IN_CHILD(a_signal_in_its_sleep_ends_a_write)
{
	static char bytes[16 << 20];
	pthread_t thread;

	start();
	expect(reader, "one ");
	setsockopt(writer, SOL_SOCKET, SO_SNDBUF, &(int){ 20000 }, sizeof(int));
	setsockopt(reader, SOL_SOCKET, SO_RCVBUF, &(int){ 20000 }, sizeof(int));
	handle(SIGUSR1, ignore, SA_RESTART);
	pthread_create(&thread, NULL, interrupt_the_write, NULL);
	assert_in_range(write(writer, bytes, sizeof(bytes)), 1,
			sizeof(bytes) - 1);
}

static volatile bool has_said_two;

static void *say_the_rest(void *unused)
{
	while (!has_said_two)
		usleep(1000);
	await_sleep();
	say(writer, " three");
	return unused;
}

static void say_the_start(int number)
{
	say_two(number);
	has_said_two = true;
}

IN_CHILD(a_signal_before_the_first_byte_does_not_shorten_a_read)
{
	pthread_t thread;

	start();
	expect(reader, "one ");
	handle(SIGUSR1, say_the_start, SA_RESTART);
	pthread_create(&thread, NULL, say_the_rest, NULL);
	signal_in_spin = true;
	expect(reader, "two three");
}

static void replace_the_reader(int number)
{
	int pair[2];

	(void)number;
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	say(pair[1], "for another call");
	dup2(pair[0], reader);
}

/* The handler does what another thread might do. */
IN_CHILD(a_waiting_read_spares_the_next_file_of_its_number)
{
	char got[16];

	threads_idle = true;
	start();
	assert_int_equal(unseen(SYS_write, writer, "two", 3), 3);
	unseen(SYS_ppoll, &(struct pollfd){ reader, POLLIN, 0 }, 1, NULL, NULL);
	handle_without_relay(SIGUSR1,
			     &(struct sigaction){ .sa_handler =
							  replace_the_reader });
	signal_in_spin = true;
	assert_int_equal(recv(reader, got, sizeof(got), MSG_WAITALL), 7);
	expect(reader, "for another call");
}

static sem_t fork_wanted, has_forked;

static void fork_once(void)
{
	pid_t child = fork();

	if (!child)
		_exit(0);
	expect_exit(child, 0);
}

static void *fork_on_request(void *unused)
{
	sem_wait(&fork_wanted);
	fork_once();
	sem_post(&has_forked);
	return unused;
}

static void await_fork(void)
{
	while_starting = NULL;
	sem_post(&fork_wanted);
	sem_wait(&has_forked);
}

/* pthread_create() calls the allocator, whose handler for fork may hold its locks. */
IN_CHILD(a_fork_does_not_wait_for_the_start_of_the_watchdog)
{
	pthread_t thread;

	sem_init(&fork_wanted, 0, 0);
	sem_init(&has_forked, 0, 0);
	pthread_create(&thread, NULL, fork_on_request, NULL);
	while_starting = await_fork;
	start();
	pthread_join(thread, NULL);
	expect(reader, "one ");
}

static void *rest(void *unused)
{
	pause();
	return unused;
}

/* In a new namespace, the first thread after the main one has the number 2. */
IN_CHILD(another_thread_gets_the_number_of_the_watchdog)
{
	pthread_t thread;
	pid_t child;
	int last;

	if (unshare(CLONE_NEWPID) ||
	    (last = open("/proc/sys/kernel/ns_last_pid", O_WRONLY)) < 0)
		_exit(PETAL_TEST_SKIPPED);
	if ((child = fork())) {
		expect_exit(child, 0);
		return;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	start();
	expect(reader, "one ");
	while (!unseen(SYS_tgkill, 1, 2, 0))
		usleep(10000);
	say(last, "1");
	pthread_create(&thread, NULL, rest, NULL);
	say_by_ring(writer, "two");
	expect(reader, "two");
}

static void older_calls_return_the_handler(void **state)
{
	sighandler_t (*set)(int, sighandler_t);
	void *found = dlsym(RTLD_DEFAULT, "sigset");

	(void)state;
	memcpy(&set, &found, sizeof(set));
	signal(SIGUSR1, ignore);
	assert_true(sysv_signal(SIGUSR1, say_two) == ignore);
	assert_true(set(SIGUSR1, ignore) == say_two);
}

IN_CHILD(the_last_thread_of_c11_leaves)
{
	start();
	thrd_exit(0);
}

IN_CHILD(a_server_drops_its_rights)
{
	struct __user_cap_header_struct head = { _LINUX_CAPABILITY_VERSION_3,
						 0 };
	struct __user_cap_data_struct sets[2] = { { 1 << CAP_SETGID,
						    1 << CAP_SETGID, 0 } };

	start();
	assert_int_equal(prctl(PR_SET_KEEPCAPS, 1), 0);
	become(STRANGER);
	expect(reader, "one ");
	say_by_ring(writer, "two");
	assert_int_equal(syscall(SYS_capset, &head, sets), 0);
	assert_int_equal(setgid(STRANGER), 0);
	expect(reader, "two");
}

IN_CHILD(a_process_with_rings_is_alone_for_unshare)
{
	start();
	/* This does nothing, but fails in a process with a second thread. */
	if (unshare(CLONE_THREAD))
		_exit(errno == EINVAL ? 1 : PETAL_TEST_SKIPPED);
	expect(reader, "one ");
	say_by_ring(writer, "two");
}

IN_CHILD(a_low_limit_of_tasks_gets_no_thread)
{
	assert_int_equal(setrlimit(RLIMIT_NPROC, &(struct rlimit){ 35, 35 }),
			 0);
	dial();
	answer();
	say(writer, "one ");
	expect(reader, "one ");
	assert_int_equal(own_status("Threads:"), 1);
}

IN_CHILD(locked_memory_holds_no_rings)
{
	long before;

	start();
	if (mlockall(MCL_FUTURE))
		_exit(PETAL_TEST_SKIPPED);
	expect(reader, "one ");
	before = own_status("VmLck:");
	hang_up(NULL);
	dial();
	answer();
	say(writer, "one ");
	expect(reader, "one ");
	assert_in_range(own_status("VmLck:") - before, 0, 132);
}

IN_CHILD(a_child_serves_the_connection_by_ring)
{
	int ready[2], done[2];
	pid_t child;
	char byte;

	dial();
	answer();
	assert_int_equal(pipe(done), 0);
	assert_int_equal(pipe(ready), 0);
	if (!(child = fork())) {
		assert_int_equal(read(ready[0], &byte, 1), 1);
		while (read(reader, &byte, 1) == 1 && byte != '.') {
			say(reader, "x");
			say(done[1], "d");
		}
		_exit(0);
	}
	close(reader);
	say(ready[1], "r");
	for (int i = 0; i < 200; i++) {
		say(writer, "x");
		/* A sleep in the read would shut the gate. */
		assert_int_equal(read(done[0], &byte, 1), 1);
		expect(writer, "x");
	}
	say(writer, ".");
	expect_exit(child, 0);
	assert_true(row_of(writer)->ring_reads);
}

#define LOAD_NUMBER \
	BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr))
#define IF_CALL(number, verdict) \
	BPF_JUMP(BPF_JMP | BPF_JEQ, number, 0, 1), BPF_STMT(BPF_RET, verdict)

static void set_filter(struct sock_filter *rules, size_t bytes)
{
	struct sock_fprog program = { (uint16_t)(bytes / sizeof(*rules)),
				      rules };

	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) ||
	    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program))
		_exit(PETAL_TEST_SKIPPED);
}

IN_CHILD(its_own_filter_allows_only_its_own_calls)
{
	struct sock_filter rules[] = {
		LOAD_NUMBER,
		IF_CALL(SYS_read, SECCOMP_RET_ALLOW),
		IF_CALL(SYS_write, SECCOMP_RET_ALLOW),
		IF_CALL(SYS_close, SECCOMP_RET_ALLOW),
		IF_CALL(SYS_exit_group, SECCOMP_RET_ALLOW),
		BPF_STMT(BPF_RET, SECCOMP_RET_KILL_PROCESS),
	};
	int orphan, fresh[2];
	char got[4];

	/* Only the ring has the bytes of this connection. */
	start_and_kill();
	orphan = reader;
	start();
	assert_int_equal(pipe(fresh), 0);
	set_filter(rules, sizeof(rules));
	if (read(orphan, got, 4) != 4 || memcmp(got, "one ", 4) != 0)
		_exit(1);
	for (int i = 0; i < 200; i++)
		if (read(reader, got, 4) != 4 || write(writer, got, 4) != 4 ||
		    write(fresh[1], got, 4) != 4)
			_exit(1);
	hang_up(NULL);
}

static void open_listener(void)
{
	struct sockaddr_in loopback = {
		.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)
	};

	listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (bind(listener, (struct sockaddr *)&loopback, sizeof(loopback)) ||
	    listen(listener, 1))
		_exit(1);
}

/* A program that is given a filter. Returns 0 with rings, and 2 without. */
static int be_confined(void)
{
	/* libc's struct tcp_info ends before tcpi_bytes_received. */
	struct {
		char others[128];
		uint64_t received;
	} info = { 0 };
	char got[8];

	open_listener();
	dial();
	answer();
	handle(SIGUSR1, ignore, 0);
	for (int i = 0; i < 20; i++) {
		say(writer, "one ");
		expect(reader, "one ");
	}
	say(writer, "two");
	if (getsockopt(reader, IPPROTO_TCP, TCP_INFO, &info,
		       &(socklen_t){ sizeof(info) }))
		return 1;
	close(writer);
	if (recv(dup(reader), got, sizeof(got), MSG_WAITALL) != 3)
		return 1;
	return info.received < 80 ? 0 : 2;
}

/* Runs that program under a filter that kills for one call. Returns its status. */
static int run_confined(unsigned number, bool preloaded, bool may_fork)
{
	struct sock_filter rules[] = {
		LOAD_NUMBER,
		IF_CALL(number, SECCOMP_RET_KILL_PROCESS),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};
	pid_t child = fork();
	int status = -1;

	if (!child) {
		setrlimit(RLIMIT_CORE, &(struct rlimit){ 0 });
		unsetenv(PETAL_SOCKET_ENV_REPORT);
		if (!preloaded)
			unsetenv("LD_PRELOAD");
		if (!may_fork)
			unsetenv(PETAL_SOCKET_ENV_MAY_FORK);
		set_filter(rules, sizeof(rules));
		execl("/proc/self/exe", "socket_test", "be", "confined", NULL);
		_exit(1);
	}
	waitpid(child, &status, 0);
	return status;
}

static void no_inherited_filter_kills(void **state)
{
	const unsigned calls = 470;
	int status = run_confined(calls, true, true);

	(void)state;
	writer = reader = -1;
	if (status == PETAL_TEST_SKIPPED << 8)
		skip();
	/* The watchdog may beat the reader, but not to each of 20 messages. */
	assert_int_equal(status, 0);
	for (unsigned number = 0; number < calls; number++) {
		status = run_confined(number, true, number != SYS_clone);
		if (status && status != 2 << 8 &&
		    run_confined(number, false, false) == 2 << 8)
			fail_msg("status %#x without call %u", status, number);
	}
}

/* The call takes the library's lock, and fails without a system call. */
static void *copy_for_ever(void *unused)
{
	posix_spawn_file_actions_t actions;

	posix_spawn_file_actions_init(&actions);
	while (posix_spawn_file_actions_adddup2(&actions, 0, -1))
		continue;
	return unused;
}

/* More programs that are given a filter. */
static int be(const char *role)
{
	pthread_t thread;

	alarm(HANG_S);
	if (!strcmp(role, "threaded"))
		return pthread_create(&thread, NULL, do_nothing, NULL);
	if (!strcmp(role, "a container")) {
		if (unshare(CLONE_NEWPID))
			return PETAL_TEST_SKIPPED;
		open_listener();
		fork_once();
		return 0;
	}
	if (!strcmp(role, "a parent")) {
		pid_t child = fork();

		if (!child)
			execl("/proc/self/exe", "socket_test", "be", "confined",
			      NULL);
		expect_exit(child, 2 << 8);
		return be_confined() != 2;
	}
	if (strcmp(role, "forking") != 0)
		return be_confined();
	/* The library then has a table of descriptors. */
	close(dup(0));
	pthread_create(&thread, NULL, copy_for_ever, NULL);
	for (int i = 0; i < 100; i++) {
		pid_t child = fork();

		if (!child) {
			alarm(HANG_S);
			_exit(dup(0) < 0);
		}
		expect_exit(child, 0);
	}
	return 0;
}

static void become_confined(const char *role, struct sock_filter *rules,
			    size_t bytes)
{
	setrlimit(RLIMIT_CORE, &(struct rlimit){ 0 });
	unsetenv(PETAL_SOCKET_ENV_REPORT);
	dup2(listener, 0);
	set_filter(rules, bytes);
	execl("/proc/self/exe", "socket_test", "be", role, NULL);
	_exit(1);
}

/* A filter cannot see the flags of clone3(), so it makes libc use clone(). */
IN_CHILD(a_filter_allows_only_threads)
{
	struct sock_filter rules[] = {
		LOAD_NUMBER,
		IF_CALL(435, SECCOMP_RET_ERRNO | ENOSYS),
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_clone, 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, args)),
		BPF_JUMP(BPF_JMP | BPF_JSET, CLONE_THREAD, 1, 0),
		BPF_STMT(BPF_RET, SECCOMP_RET_KILL_PROCESS),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	unsetenv(PETAL_SOCKET_ENV_MAY_FORK);
	become_confined("threaded", rules, sizeof(rules));
}

/* Neither a fork nor a parent with the same filters says which flags are allowed. */
IN_CHILD(a_filter_allows_only_fork)
{
	struct sock_filter rules[] = {
		LOAD_NUMBER,
		BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_clone, 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, args)),
		BPF_JUMP(BPF_JMP | BPF_JEQ,
			 CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID | SIGCHLD, 1,
			 0),
		BPF_STMT(BPF_RET, SECCOMP_RET_KILL_PROCESS),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};
	char word[32];

	/* A test of fewer filters says nothing about this one. */
	snprintf(word, sizeof(word), PETAL_SOCKET_TESTED "%ld",
		 own_status("Seccomp_filters:"));
	setenv(PETAL_SOCKET_ENV_MAY_FORK, word, 1);
	become_confined("a parent", rules, sizeof(rules));
}

IN_CHILD(tested_filters_allow_rings)
{
	struct sock_filter rules[] = { BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW) };
	long before = own_status("Seccomp_filters:");
	char word[32];

	if (before < 0)
		_exit(PETAL_TEST_SKIPPED);
	snprintf(word, sizeof(word), PETAL_SOCKET_TESTED "%ld", before + 1);
	setenv(PETAL_SOCKET_ENV_MAY_FORK, word, 1);
	become_confined("confined", rules, sizeof(rules));
}

/* A new namespace of processes dies with its first child. */
IN_CHILD(the_test_of_a_filter_spares_a_new_namespace)
{
	struct sock_filter rules[] = { BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW) };

	become_confined("a container", rules, sizeof(rules));
}

IN_CHILD(a_child_under_a_strict_filter_inherits_no_lock)
{
	struct sock_filter rules[] = {
		LOAD_NUMBER,
		IF_CALL(SYS_memfd_create, SECCOMP_RET_ERRNO | EPERM),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};

	become_confined("forking", rules, sizeof(rules));
}

#define BOARD_BYTES (sizeof(*board) + ROWS * sizeof(*board->rows))
#define BOARD_FD 100

static void run_preloaded(char *program, const char *library)
{
	const struct petal_socket_board head = {
		.magic = PETAL_SOCKET_BOARD_MAGIC, .capacity = ROWS
	};
	int fd = dup2(memfd_create("board", MFD_CLOEXEC), BOARD_FD);

	if (ftruncate(fd, BOARD_BYTES) || write(fd, &head, sizeof(head)) < 0)
		return;
	/* For a relative path the loader calls getcwd(), which a filter may forbid. */
	setenv("LD_PRELOAD", realpath(library, NULL), 1);
	setenv(PETAL_SOCKET_ENV_FORCE, "1", 1);
	setenv(PETAL_SOCKET_ENV_MAY_FORK, "1", 1);
	setenv(PETAL_SOCKET_ENV_REPORT, "/proc/self/fd/100", 1);
	execl("/proc/self/exe", program, NULL);
}

int main(int argc, char **argv)
{
#define CASE(name) cmocka_unit_test_teardown(name, hang_up)
	const struct CMUnitTest tests[] = {
		CASE(the_reader_calls_exec),
		CASE(the_reader_passes_the_socket),
		CASE(the_reader_uses_stdio),
		CASE(the_reader_waits_in_a_nested_epoll),
		CASE(the_writer_closes),
		CASE(the_writer_is_killed),
		CASE(the_writer_writes_unseen),
		CASE(the_writer_reuses_its_descriptor_unseen),
		CASE(the_writer_dies_in_a_take_back),
		CASE(a_copy_drains_the_ring_of_a_killed_writer),
		CASE(lost_bytes_reset_the_connection),
		CASE(a_stale_event_ends_the_rings),
		CASE(an_option_ends_the_rings),
		CASE(a_reader_is_cancelled),
		CASE(a_handler_jumps_out_of_a_read),
		CASE(a_signal_in_the_spin_ends_the_call),
		CASE(a_read_restarts_after_a_signal_in_the_spin),
		CASE(a_signal_ends_a_write_behind_a_take_back),
		CASE(a_handler_starts_no_thread),
		CASE(an_unseen_write_follows_the_bytes_in_the_ring),
		CASE(bytes_that_were_read_unseen_are_not_reported),
		CASE(a_child_of_vfork_changes_nothing),
		CASE(the_last_thread_leaves),
		CASE(io_uring_keeps_a_process_on_tcp),
		CASE(a_damaged_ring_resets_the_connection),
		CASE(memory_that_may_shrink_is_refused),
		CASE(another_user_cannot_pose_as_the_peer),
		CASE(a_squatter_gets_no_memory),
		CASE(peers_are_checked_without_netlink),
		CASE(a_connection_moves_to_another_set),
		CASE(a_reader_discards_into_one_buffer),
		CASE(an_unseen_write_in_a_take_back_resets),
		CASE(a_take_back_gives_no_second_edge),
		CASE(a_reset_follows_a_short_read),
		CASE(a_command_leaves_the_answer),
		CASE(rings_return_after_a_command),
		CASE(a_command_that_reads_sees_no_clean_end),
		CASE(a_handler_does_not_tear_a_write),
		CASE(a_thread_ends_within_a_call),
		CASE(older_calls_return_the_handler),
		CASE(the_last_thread_of_c11_leaves),
		CASE(a_server_drops_its_rights),
		CASE(a_process_with_rings_is_alone_for_unshare),
		CASE(a_low_limit_of_tasks_gets_no_thread),
		CASE(locked_memory_holds_no_rings),
		CASE(a_child_serves_the_connection_by_ring),
		CASE(its_own_filter_allows_only_its_own_calls),
		CASE(no_inherited_filter_kills),
		CASE(a_filter_allows_only_threads),
		CASE(the_test_of_a_filter_spares_a_new_namespace),
		CASE(a_child_under_a_strict_filter_inherits_no_lock),
		CASE(an_edge_with_the_same_data_is_no_echo),
		CASE(a_burst_of_signals_keeps_its_order),
		CASE(a_fork_does_not_wait_for_the_start_of_the_watchdog),
		CASE(another_thread_gets_the_number_of_the_watchdog),
		CASE(a_burst_for_a_plain_handler_waits_for_the_lock),
		CASE(a_full_queue_loses_no_signal),
		CASE(a_signal_between_its_parts_ends_a_write),
		CASE(a_signal_between_its_parts_ends_a_read),
		CASE(a_signal_in_its_sleep_ends_a_write),
		CASE(a_signal_before_the_first_byte_does_not_shorten_a_read),
		CASE(a_waiting_read_spares_the_next_file_of_its_number),
		CASE(a_filter_allows_only_fork),
		CASE(tested_filters_allow_rings),
		CASE(a_faulty_peer_writes_anything),
	};
	void *found = dlsym(dlopen("libc.so.6", RTLD_NOW), "syscall");

	if (argc == 3)
		return be(argv[2]);
	if (argc == 2) {
		run_preloaded(argv[0], argv[1]);
		return 1;
	}
	memcpy(&unseen, &found, sizeof(found));
	signal(SIGPIPE, SIG_IGN);
	board = mmap(NULL, BOARD_BYTES, PROT_READ, MAP_SHARED, BOARD_FD, 0);
	open_listener();
	if (board == MAP_FAILED)
		return 1;
	dial();
	answer();
	if (row_of(reader)->reason == PETAL_SOCKET_NO_DIAG)
		petal_test_skip("the kernel has no sock_diag for TCP");
	hang_up(NULL);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

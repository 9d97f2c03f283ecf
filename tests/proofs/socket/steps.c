/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a connection, and its endings. The two ends run each function at the same time. */
#include "tests/proofs/socket/end.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

/* ThreadSanitizer does not bear a thread that ends at any instruction, and merges signals. */
#define THREAD_SANITIZER __has_feature(thread_sanitizer)

static int signalled_fd;

/* The handler enters the library, which the signal may have interrupted. */
static void on_signal(int number)
{
	int error = errno, count;

	(void)number;
	ioctl(signalled_fd, FIONREAD, &count);
	close(dup(stream_fd));
	errno = error;
}

/* A period of 0 stops the signals. */
static void send_signals(struct end *end, long period_us, int flags)
{
	const struct sigaction action = { .sa_handler = on_signal,
					  .sa_flags = flags };
	const struct itimerval timer = { { 0, period_us }, { 0, period_us } };

	signalled_fd = end->fd;
	sigaction(SIGALRM, &action, NULL);
	setitimer(ITIMER_REAL, &timer, NULL);
	end->interrupted = period_us;
}

static size_t draw_size(uint64_t *state, size_t most)
{
	static const uint32_t limits[] = { 8,    100,  100,      1500,
					   1500, 9000, BUFFERED, 100000 };
	uint32_t limit = draw(state, 150) ? limits[draw(state, COUNT(limits))]
					  : LARGEST;

	return 1 + draw(state, limit < most ? limit : (uint32_t)most);
}

static void move_message(struct end *end, bool writer, size_t size, bool unseen)
{
	for (uint32_t pieces = 1 + draw(&end->dice, unseen ? 4 : 3); size;
	     pieces--) {
		size_t piece = pieces > 1 ? 1 + draw(&end->dice, (uint32_t)size)
					  : size;

		(writer ? write_piece : read_piece)(end, piece, unseen);
		size -= piece;
	}
}

/* The writer has finished before the reader begins, so the bytes wait in a ring if there is one. */
static void hand_over(struct end *end, bool writer)
{
	(writer ? pass_mark : await_mark)(end);
}

static void message(struct end *end, bool writer, bool may_hide)
{
	bool in_turn = draw(&end->plan, 2), signals = !draw(&end->plan, 12);
	size_t size = draw_size(&end->plan, in_turn ? BUFFERED : LARGEST);
	bool writer_hides = draw(&end->plan, 2),
	     unseen = may_hide && writer == writer_hides;

	/* The reader's unseen calls of earlier steps must be over. */
	if (may_hide)
		meet(end);
	set_nonblocking(end, !draw(&end->dice, 3));
	if (signals)
		send_signals(end, 300, SA_RESTART);
	if (in_turn && !writer)
		hand_over(end, writer);
	move_message(end, writer, size, unseen);
	if (in_turn && writer)
		hand_over(end, writer);
	if (signals)
		send_signals(end, 0, SA_RESTART);
}

/*
 * Makes the connection's first unseen call while its rings are open and empty. Random calls get
 * there only by luck. A raw write must not be overtaken by the next write, and a raw read must find
 * the bytes of a ring.
 */
static void bypass_open_ring(struct end *end, bool writer, bool writer_hides)
{
	const size_t size = 16;

	set_nonblocking(end, false);
	for (int trip = 0; trip < 8; trip++) {
		move_plainly(end, writer, size, false);
		move_plainly(end, !writer, size, false);
	}
	meet(end);
	if (!writer)
		hand_over(end, writer);
	move_plainly(end, writer, size, writer == writer_hides);
	move_plainly(end, writer, size, false);
	if (writer)
		hand_over(end, writer);
}

struct job {
	struct end end;
	size_t size;
};

static void *write_in_thread(void *argument)
{
	struct job *job = argument;

	move_message(&job->end, true, job->size, false);
	return NULL;
}

/* Each end writes in one thread, and reads in another. */
static void both_ways(struct end *end)
{
	struct job job = { *end, draw_size(&end->plan, LARGEST) };
	pthread_t thread;

	job.end.threaded = true;
	job.end.dice = ~end->dice;
	if (pthread_create(&thread, NULL, write_in_thread, &job))
		fail(end, "no thread");
	move_message(end, false, job.size, false);
	pthread_join(thread, NULL);
}

/* The writer goes on until the socket is full. The kernel decides how many bytes that takes. */
static void fill(struct end *end, bool writer)
{
	size_t size = 20000 + draw(&end->plan, 200000);

	meet(end);
	set_nonblocking(end, false);
	if (writer) {
		while (write_some(end, size, MSG_DONTWAIT) > 0)
			continue;
		note_result(end, "a write to a full socket", -1);
	}
	hand_over(end, writer);
	while (!writer && end->own->read < end->peer->written)
		if (read_some(end, size) <= 0)
			fail(end, "bytes are missing");
	meet(end);
}

static void note_events(struct end *end, short awaited)
{
	struct pollfd one = { .fd = end->fd, .events = awaited };
	struct epoll_event event = { 0 };

	end->own->call = "poll";
	note_result(end, "poll", poll(&one, 1, -1));
	one.events = POLLOUT;
	poll(&one, 1, -1);
	one.events = POLLIN | POLLOUT | POLLPRI | POLLRDHUP | POLLRDNORM;
	poll(&one, 1, 0);
	register_events(end, 0);
	register_events(end, EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET);
	epoll_wait(end->epoll_fd, &event, 1, 0);
	note(end, "events: %#x by poll, %#x by epoll", (unsigned)one.revents,
	     event.events);
}

/* A pending signal ends a wait whose mask allows it. */
static void wait_with_mask(struct end *end, uint32_t kind)
{
	struct pollfd one = { .fd = end->fd, .events = POLLIN };
	struct epoll_event event;
	sigset_t only, before;
	fd_set set;

	FD_ZERO(&set);
	FD_SET(end->fd, &set);
	sigemptyset(&only);
	sigaddset(&only, SIGALRM);
	send_signals(end, 0, SA_RESTART);
	sigprocmask(SIG_BLOCK, &only, &before);
	raise(SIGALRM);
	note_result(
		end, "a wait with a mask",
		kind == 0 ? ppoll(&one, 1, NULL, &before)
		: kind == 1
			? pselect(end->fd + 1, &set, NULL, NULL, NULL, &before)
			: epoll_pwait(end->epoll_fd, &event, 1, -1, &before));
	sigprocmask(SIG_SETMASK, &before, NULL);
}

/* Nothing is on its way, so each call has one right result. */
static void silence(struct end *end)
{
	struct pollfd one = { .fd = end->fd, .events = POLLIN };
	struct timeval limit = { 0, 500 };
	struct epoll_event event;
	int count = -1;
	fd_set set;

	meet(end);
	set_nonblocking(end, false);
	register_events(end, EPOLLIN);
	end->own->call = "a call on a silent connection";
	switch (draw(&end->dice, 8)) {
	case 0:
		setsockopt(end->fd, SOL_SOCKET, SO_RCVTIMEO, &limit,
			   sizeof(limit));
		note_result(end, "a read with a time-out", read_some(end, 1));
		limit.tv_usec = 0;
		setsockopt(end->fd, SOL_SOCKET, SO_RCVTIMEO, &limit,
			   sizeof(limit));
		break;
	case 1:
		send_signals(end, 500, 0);
		note_result(end, "a read until a signal", read_some(end, 1));
		note_result(end, "poll until a signal", poll(&one, 1, -1));
		note_result(end, "epoll until a signal",
			    epoll_wait(end->epoll_fd, &event, 1, -1));
		send_signals(end, 0, 0);
		break;
	case 2:
		wait_with_mask(end, draw(&end->dice, 3));
		break;
	case 3:
		FD_ZERO(&set);
		FD_SET(end->fd, &set);
		note_result(end, "select",
			    select(end->fd + 1, &set, NULL, NULL, &limit));
		note(end, "left: %d, %ld us", FD_ISSET(end->fd, &set),
		     (long)limit.tv_usec);
		break;
	case 4:
		note_result(end, "poll",
			    poll(&one, 1, (int)draw(&end->dice, 2)));
		note_result(end, "epoll",
			    epoll_wait(end->epoll_fd, &event, 1, 0));
		break;
	case 5:
		note_events(end, POLLOUT);
		break;
	default:
		note_result(end, "an empty write", write_some(end, 0, 0));
		note_result(end, "an empty read", read_some(end, 0));
		note_result(end, "a peek",
			    recv(end->fd, &count, 1, MSG_PEEK | MSG_DONTWAIT));
		note_result(end, "FIONREAD",
			    ioctl(end->fd, FIONREAD, &count) ? -1 : count);
	}
	meet(end);
}

/* The reader looks at bytes that wait. FIONREAD rises to their number, and never falls. */
static void look(struct end *end, bool writer)
{
	size_t size = draw_size(&end->plan, BUFFERED);
	struct epoll_event event;

	meet(end);
	if (writer)
		move_message(end, true, size, false);
	hand_over(end, writer);
	if (!writer) {
		end->own->call = "FIONREAD";
		for (int count = 0, before = 0; (size_t)count != size;
		     before = count) {
			if (ioctl(end->fd, FIONREAD, &count) ||
			    count < before || (size_t)count > size)
				fail(end, "%d after %d of %zu bytes", count,
				     before, size);
			if ((size_t)count < size)
				usleep(200);
		}
		note_events(end, POLLIN);
		register_events(end, EPOLLIN);
		for (int i = 0; i < 2; i++)
			note_result(end, "a level",
				    epoll_wait(end->epoll_fd, &event, 1, 0));
		register_events(end, 0);
		note_result(end, "an empty set",
			    epoll_wait(end->epoll_fd, &event, 1, 0));
		move_message(end, false, size, false);
	}
	meet(end);
}

/* A readable socket moves to a second epoll set, or becomes EPOLLONESHOT. */
static void change_sets(struct end *end, bool writer)
{
	struct epoll_event event = { .events = EPOLLIN };
	size_t size = draw_size(&end->plan, BUFFERED);
	int second;

	meet(end);
	if (writer)
		move_message(end, true, size, false);
	hand_over(end, writer);
	if (!writer) {
		second = epoll_create1(EPOLL_CLOEXEC);
		register_events(end, EPOLLIN);
		end->own->call = "a change of epoll sets";
		note_result(end, "the first set",
			    epoll_wait(end->epoll_fd, &event, 1, -1));
		if (draw(&end->dice, 2))
			register_events(end, EPOLLIN | EPOLLONESHOT);
		epoll_ctl(second, EPOLL_CTL_ADD, end->fd, &event);
		register_events(end, 0);
		note_result(end, "the second set",
			    epoll_wait(second, &event, 1, -1));
		note(end, "its events: %#x", event.events);
		close(second);
		move_message(end, false, size, false);
	}
	meet(end);
}

enum { RECORD = 100000, RECORDS = 12, WRITERS = 2 };

static void *write_records(void *argument)
{
	struct job *job = argument;
	char *record = memset(malloc(RECORD), (int)job->size, RECORD), answer;

	for (int i = 0; i < RECORDS; i++)
		if (write(job->end.fd, record, RECORD) != RECORD ||
		    read(job->end.fd, &answer, 1) != 1)
			fail(&job->end, "a record fails");
	free(record);
	return NULL;
}

/* Two threads write records. Linux keeps a write whole if it need not wait. */
static void two_writers(struct end *end, bool writer)
{
	static char record[RECORD];
	struct job jobs[WRITERS] = { { *end, 'a' }, { *end, 'b' } };
	const uint64_t bytes = (uint64_t)WRITERS * RECORDS * RECORD;
	int room = 0;
	pthread_t thread;

	set_nonblocking(end, false);
	getsockopt(end->fd, SOL_SOCKET, SO_SNDBUF, &room,
		   &(socklen_t){ sizeof(room) });
	end->own->has_room = !end->low_mark && room > 4 * WRITERS * RECORD;
	meet(end);
	end->own->call = "the records of two threads";
	if (writer) {
		if (pthread_create(&thread, NULL, write_records, &jobs[0]))
			fail(end, "no thread");
		write_records(&jobs[1]);
		pthread_join(thread, NULL);
	}
	for (int i = 0; !writer && i < WRITERS * RECORDS; i++) {
		if (recv(end->fd, record, RECORD, MSG_WAITALL) != RECORD ||
		    write(end->fd, "k", 1) != 1)
			fail(end, "a record is missing");
		if (end->peer->has_room &&
		    memcmp(record, record + 1, RECORD - 1) != 0)
			fail(end, "two records are mixed");
	}
	end->own->written += writer ? bytes : (uint64_t)WRITERS * RECORDS;
	end->own->read += writer ? (uint64_t)WRITERS * RECORDS : bytes;
	end->own->offered = end->own->written;
	meet(end);
}

static _Atomic bool is_flooded;

static void *write_marks(void *argument)
{
	struct end *end = argument;

	while (!is_flooded) {
		end->own->written += send(end->fd, "b", 1, MSG_DONTWAIT) == 1;
		usleep(50);
	}
	return NULL;
}

/* Both threads share a CPU, so the second runs whenever the first wakes it. */
static void write_flood(struct end *end, const char *record)
{
	cpu_set_t all, one;
	pthread_t thread;
	ssize_t sent = RECORD;

	CPU_ZERO(&one);
	CPU_SET((size_t)sched_getcpu(), &one);
	sched_getaffinity(0, sizeof(all), &all);
	sched_setaffinity(0, sizeof(one), &one);
	is_flooded = false;
	if (pthread_create(&thread, NULL, write_marks, end))
		fail(end, "no thread");
	usleep(100);
	for (int i = 0; i < RECORDS && sent == RECORD; i++) {
		sent = send(end->fd, record, RECORD, MSG_DONTWAIT);
		end->own->written += sent > 0 ? (uint64_t)sent : 0;
	}
	is_flooded = true;
	pthread_join(thread, NULL);
	sched_setaffinity(0, sizeof(all), &all);
	end->own->offered = end->own->written;
}

/*
 * Nobody reads, so one record is more than a ring can take. A second thread writes single bytes.
 * None may lie within what one call has written.
 */
static void flood(struct end *end, bool writer)
{
	static char record[RECORD];
	size_t letters = 0;
	char last = 'a';

	set_nonblocking(end, false);
	meet(end);
	end->own->call = "a flood of two threads";
	if (writer)
		write_flood(end, memset(record, 'a', RECORD));
	hand_over(end, writer);
	end->own->call = "a flood of two threads";
	while (!writer && end->own->read < end->peer->written) {
		ssize_t got = read(end->fd, record, RECORD);

		if (got <= 0)
			fail(end, "a record is missing");
		for (ssize_t i = 0; i < got; last = record[i++])
			if (record[i] == 'a' && letters++ % RECORD &&
			    last != 'a')
				fail(end, "a record is torn");
		end->own->read += (uint64_t)got;
	}
	meet(end);
}

/* A second descriptor has the socket's data in the set. Its edge comes while bytes lie unread. */
static void share_data(struct end *end, bool writer)
{
	struct epoll_event event;
	size_t size = draw_size(&end->plan, BUFFERED);
	int twin;

	meet(end);
	if (writer)
		move_message(end, true, size, false);
	hand_over(end, writer);
	if (!writer) {
		register_events(end, 0);
		register_events(end, EPOLLIN | EPOLLET);
		end->own->call = "an edge with shared data";
		note_result(end, "the socket's edge",
			    epoll_wait(end->epoll_fd, &event, 1, -1));
	}
	hand_over(end, !writer);
	if (writer)
		ioctl(end->fd, SIOCOUTQ, &(int){ 0 });
	hand_over(end, writer);
	if (!writer) {
		twin = eventfd(1, EFD_CLOEXEC);
		epoll_wait(end->epoll_fd, &(struct epoll_event){ 0 }, 1, 0);
		event.events = EPOLLIN | EPOLLET;
		epoll_ctl(end->epoll_fd, EPOLL_CTL_ADD, twin, &event);
		note_result(end, "the other edge",
			    epoll_wait(end->epoll_fd, &event, 1, 0));
		close(twin);
		register_events(end, 0);
		move_message(end, false, size, false);
	}
	meet(end);
}

enum { BURST = 40 };
static _Atomic int signals_seen, signals_in_order;

static void count_signal(int number, siginfo_t *info, void *context)
{
	(void)number, (void)context;
	signals_in_order += info->si_value.sival_int == signals_seen++;
}

/* One end is stopped within a call, and finds many queued signals when it continues. */
static void queue_signals(struct end *end, bool sends)
{
	const struct sigaction action = { .sa_sigaction = count_signal,
					  .sa_flags = SA_SIGINFO };
	char byte;

	signals_seen = signals_in_order = 0;
	sigaction(SIGRTMIN, &action, NULL);
	meet(end);
	if (sends) {
		usleep(200);
		kill(end->peer->pid, SIGSTOP);
		for (int i = 0; i < BURST; i++)
			if (sigqueue(end->peer->pid, SIGRTMIN,
				     (union sigval){ .sival_int = i }))
				fail(end, "no signal");
		kill(end->peer->pid, SIGCONT);
	} else {
		end->own->call = "a burst of signals";
		while (signals_seen < BURST)
			recv(end->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
		note(end, "signals in order: %d", signals_in_order);
	}
	meet(end);
}

static _Atomic int peeks;

static void end_thread(int number)
{
	(void)number;
	/* NOLINTNEXTLINE(bugprone-signal-handler): programs do this, so the library must cope. */
	pthread_exit(NULL);
}

static void *peek_for_ever(void *argument)
{
	struct job *job = argument;
	char byte;

	if (job->size == 0) /* NOLINTNEXTLINE: iperf3 does this. */
		pthread_setcanceltype(PTHREAD_CANCEL_ASYNCHRONOUS, NULL);
	while (recv(job->end.fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) < 0)
		peeks++;
	fail(&job->end, "a silent connection has bytes");
}

/* A thread is cancelled at once, is cancelled at its next call, or ends in a handler. */
static void lose_thread(struct end *end, bool loses)
{
	struct job job = { *end, draw(&end->plan, 3) };
	pthread_t thread;

	meet(end);
	if (loses) {
		end->own->call = "the end of a thread";
		peeks = 0;
		signal(SIGUSR1, end_thread);
		if (pthread_create(&thread, NULL, peek_for_ever, &job))
			fail(end, "no thread");
		while (!peeks)
			usleep(100);
		job.size == 2 ? pthread_kill(thread, SIGUSR1)
			      : pthread_cancel(thread);
		pthread_join(thread, NULL);
		note_result(end, "FIONREAD after it",
			    ioctl(end->fd, FIONREAD, &(int){ 0 }));
	}
	meet(end);
}

/* The socket gets another number. */
static void renumber(struct end *end)
{
	int old = end->fd;

	register_events(end, 0);
	end->fd = draw(&end->dice, 2) ? fcntl(old, F_DUPFD, 20)
				      : dup2(old, old == 99 ? 98 : 99);
	note_result(end, "close of the first number", close(old));
}

/* The kernel's counter is the witness, so that the library cannot claim too much. */
static void count_ring_bytes(struct end *end)
{
	struct tcp_info info;
	socklen_t size = sizeof(info);

	if (syscall(SYS_getsockopt, end->fd, IPPROTO_TCP, TCP_INFO, &info,
		    &size))
		fail(end, "no TCP_INFO");
	if (end->own->read > info.tcpi_bytes_received)
		end->own->by_ring = end->own->read - info.tcpi_bytes_received;
}

static void read_to_end(struct end *end)
{
	size_t size = 500 + draw(&end->dice, 50000);
	ssize_t got;

	while ((got = read_some(end, size)) > 0)
		continue;
	note_result(end, "the last read", got);
	if (end->own->read < end->peer->written)
		fail(end, "bytes are lost that a write has accepted");
}

static void die(struct end *end)
{
	end->own->doomed = true;
	raise(SIGKILL);
}

/* An unseen close gives the socket's number to a file. */
static void reuse_number(struct end *end)
{
	int file = memfd_create("file", 0);
	char text[8] = "";

	raw_call(SYS_close, end->fd, 0, 0);
	note_result(end, "the same number",
		    raw_call(SYS_dup3, file, end->fd, 0) == end->fd);
	note_result(end, "a read of the empty file",
		    read(end->fd, text, sizeof(text)));
	note_result(end, "a write to the file", write(end->fd, "file", 4));
	note_result(end, "its bytes", pread(file, text, sizeof(text), 0));
}

/* The writer leaves right after its last bytes. The reader must get them all. */
static void leave(struct end *end, bool writer)
{
	uint32_t way = draw(&end->plan, 8);
	bool in_turn = draw(&end->plan, 2);
	size_t size = draw_size(&end->plan, BUFFERED);

	if (!writer) {
		if (in_turn) {
			hand_over(end, writer);
			note_events(end, POLLRDHUP);
		}
		read_to_end(end);
		note_events(end, POLLIN);
		return;
	}
	move_message(end, true, size, false);
	note(end, "leaves in way %u", way);
	hand_over(end, writer);
	if (way == 0)
		close(end->fd);
	else if (way == 1)
		dup2(stream_fd, end->fd);
	else if (way == 2)
		closefrom(3);
	else if (way == 3)
		reuse_number(end);
	else if (way == 4)
		_exit(0);
	else if (way == 5)
		execlp("true", "true", NULL);
	else if (way == 6)
		die(end);
}

/* Each end shuts its direction in turn. The other direction goes on meanwhile. */
static void shut(struct end *end, bool first)
{
	for (int turn = 0; turn < 2; turn++) {
		size_t size = draw_size(&end->plan, LARGEST);

		if (first == turn) {
			read_to_end(end);
			note_events(end, POLLRDHUP);
		} else {
			move_message(end, true, size, false);
			note_result(end, "shutdown",
				    shutdown(end->fd, SHUT_WR));
			note_result(end, "a write after it",
				    write_some(end, 1, 0));
		}
	}
}

/* A writer that is stopped in a take-back holds back its bytes. They must come after its death. */
static void stop_and_drain(struct end *end)
{
	struct timeval limit = { .tv_sec = 1 };

	setsockopt(end->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
	kill(end->peer->pid, SIGSTOP);
	while (end->own->read < end->peer->written) {
		ssize_t got = read_some(end, BUFFERED);

		if (got < 0 && errno == EAGAIN)
			break;
		if (got <= 0)
			fail(end, "the bytes of a stopped writer are missing");
	}
	limit.tv_sec = 0;
	setsockopt(end->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
}

/* The reader kills the writer in the middle of a stream, and may stop it first. */
static void murder(struct end *end, bool writer)
{
	uint64_t until = end->own->read + draw(&end->plan, 300000);

	end->own->doomed = writer;
	meet(end);
	while (writer)
		if (write_some(end, draw_size(&end->dice, BUFFERED), 0) < 0)
			fail(end, "the write fails");
	while (end->own->read < until)
		if (read_some(end, BUFFERED) <= 0)
			fail(end, "the stream ends early");
	if (!draw(&end->plan, 4))
		usleep(draw(&end->plan, 12000));
	if (draw(&end->plan, 2))
		stop_and_drain(end);
	kill(end->peer->pid, SIGKILL);
	read_to_end(end);
}

/* The reader leaves with unread bytes, which resets the connection. */
static void desert(struct end *end, bool writer)
{
	struct pollfd one = { .fd = end->fd, .events = POLLIN };
	uint32_t way = draw(&end->plan, 4);
	ssize_t got;

	if (writer)
		write_some(end, 100, 0);
	hand_over(end, writer);
	if (!writer) {
		poll(&one, 1, -1);
		if (way == 0)
			close(end->fd);
		else if (way == 1)
			reuse_number(end);
		else if (way == 2)
			die(end);
		return;
	}
	note(end, "the reader leaves in way %u", way);
	got = read_some(end, 1);
	/* The kernel sends FIN for RST if the bytes are still in a ring. */
	if (got > 0 || (got < 0 && errno != ECONNRESET))
		note_result(end, "a read", got);
	while (write_some(end, 100, 0) > 0)
		usleep(200);
	note(end, "the writes end: %d", errno == EPIPE || errno == ECONNRESET);
}

/* The reader runs a command that inherits the socket, after the writer's death. */
static void run_command(struct end *end, bool writer)
{
	size_t size = draw_size(&end->plan, BUFFERED);

	if (writer) {
		move_message(end, true, size, false);
		die(end);
	}
	note_events(end, POLLRDHUP);
	fcntl(end->fd, F_SETFD, 0);
	end->own->call = "a command";
	note_result(end, "system",
		    system("true")); /* NOLINT: the step itself */
	read_to_end(end);
}

/* The writer resets the connection, while the reader waits for more bytes. */
static void abort_transfer(struct end *end, bool writer)
{
	static char bytes[200];
	const struct linger at_once = { 1, 0 };

	if (writer) {
		setsockopt(end->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 },
			   sizeof(int));
		write_some(end, sizeof(bytes) / 2, 0);
		hand_over(end, writer);
		usleep(draw(&end->dice, 2000));
		setsockopt(end->fd, SOL_SOCKET, SO_LINGER, &at_once,
			   sizeof(at_once));
		close(end->fd);
		return;
	}
	hand_over(end, writer);
	end->own->call = "a read of an aborted transfer";
	note_result(end, "a part",
		    recv(end->fd, bytes, sizeof(bytes), MSG_WAITALL));
	note_result(end, "the read after it", read(end->fd, bytes, 1));
}

/* The writer sends what fits, and closes. Only then does the reader come, by stdio. */
static void close_early(struct end *end, bool writer)
{
	static unsigned char bytes[900000];
	uint64_t at = end->own->read;
	FILE *file;
	size_t got;

	if (writer) {
		write_some(end, sizeof(bytes), MSG_DONTWAIT);
		close(end->fd);
	}
	hand_over(end, writer);
	if (writer)
		return;
	end->own->call = "fread after the close";
	file = fdopen(end->fd, "r");
	got = fread(bytes, 1, sizeof(bytes), file);
	if (at + got != end->peer->written || ferror(file) ||
	    memcmp(bytes, stream + at % PERIOD, got) != 0)
		fail(end, "the stream is cut");
	fclose(file);
}

static long locked_kib(void)
{
	FILE *file = fopen("/proc/self/status", "r");
	char line[256];
	long kib = 0;

	while (fgets(line, sizeof(line), file))
		if (!strncmp(line, "VmLck:", 6))
			kib = strtol(line + 6, NULL, 10);
	fclose(file);
	return kib;
}

/* The connection of a program that locks its memory. */
static void run_locked(struct end *end)
{
	setsockopt(end->fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	for (int i = 0; i < 400; i++)
		move_message(end, i % 2 == end->side, 8, false);
	meet(end);
	close(end->fd);
	end->own->call = "a look at the locked memory";
	if (locked_kib() > 1024)
		fail(end, "%ld KiB stay locked", locked_kib());
}

static void run_step(struct end *end, bool writer, bool may_hide)
{
	uint32_t kind = draw(&end->plan, 400);

	if (kind < 20)
		silence(end);
	else if (kind < 40 && end->no_delay)
		look(end, writer);
	else if (kind < 52)
		both_ways(end);
	else if (kind == 52 && !draw(&end->plan, 4))
		fill(end, writer);
	else if (kind < 60 && may_hide)
		renumber(end);
	else if (kind < 130 && may_hide && end->no_delay)
		change_sets(end, writer);
	else if (kind == 130 && end->no_delay)
		two_writers(end, writer);
	else if (kind > 130 && kind < 135 && !THREAD_SANITIZER)
		lose_thread(end, writer);
	else if (kind == 135 && end->no_delay)
		flood(end, writer);
	else if (kind > 135 && kind < 139 && end->no_delay)
		share_data(end, writer);
	else if (kind == 139 && !THREAD_SANITIZER)
		queue_signals(end, writer);
	else
		message(end, writer, may_hide);
}

void run_steps(struct end *end)
{
	static void (*const endings[])(struct end *, bool) = {
		leave,  leave,       leave,          shut,       murder,
		desert, run_command, abort_transfer, close_early
	};
	/* Nagle's algorithm can delay each step by 40 ms, so those connections are short. */
	int no_delay = draw(&end->plan, 16) > 0;
	uint32_t steps = draw(&end->plan, no_delay ? 120 : 8);
	/* The first unseen call may end the use of the rings, so these calls come last. */
	uint32_t hidden = draw(&end->plan, 2) ? draw(&end->plan, 6) : 0;

	if (end->locks_memory) {
		run_locked(end);
		return;
	}
	setsockopt(end->fd, IPPROTO_TCP, TCP_NODELAY, &no_delay,
		   sizeof(no_delay));
	end->no_delay = no_delay;
	for (uint32_t step = 0; step < steps + hidden; step++) {
		bool writer = (int)draw(&end->plan, 2) == end->side;

		run_step(end, writer, step >= steps);
	}
	if (no_delay && !hidden && steps % 4 < 2)
		bypass_open_ring(end, steps / 4 % 2 == (uint32_t)end->side,
				 steps % 4 == 0);
	meet(end);
	count_ring_bytes(end);
	set_nonblocking(end, false);
	meet(end);
	steps = draw(&end->plan, 2 * COUNT(endings));
	/* A low mark matters only when many bytes wait. */
	if (end->low_mark && draw(&end->plan, 2))
		close_early(end, (int)steps % 2 == end->side);
	else
		endings[steps / 2](end, (int)steps % 2 == end->side);
}

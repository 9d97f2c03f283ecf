/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Plain socket programs for the cases of `exec` that no common client has. They know nothing of
 * rings, and run under `petal exec` like the others.
 *
 *    ask http|memcached CONNECTIONS REQUESTS [unix]    checks each answer
 *    hold CONNECTIONS                                  uses them, says "idle", and waits
 *    echo                                              the server of hold
 */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <unistd.h>

#include "bench/exec_leg.h"
#include "shm/clock.h"

#define EVENTS 64
#define VALUE "0123456789abcdef0123456789abcdef"
/* Every tenth connection of hold is busy for so many round trips, and gets rings. */
#define BUSY_TRIPS 128u

static void need(bool holds, const char *what)
{
	if (holds)
		return;
	fprintf(stderr, "cannot %s\n", what);
	exit(1);
}

static struct sockaddr_in address(void)
{
	return (struct sockaddr_in){ .sin_family = AF_INET,
				     .sin_port = htons(EXEC_PORT),
				     .sin_addr = { htonl(INADDR_LOOPBACK) } };
}

static int call(bool is_unix)
{
	const struct sockaddr_un path = { AF_UNIX, "socket" };
	const struct sockaddr_in port = address();
	int fd = socket(is_unix ? AF_UNIX : AF_INET, SOCK_STREAM, 0), yes = 1;

	need(fd >= 0, "open a socket: raise ulimit -n");
	if (!is_unix)
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
	need(connect(fd, is_unix ? (const void *)&path : (const void *)&port,
		     is_unix ? sizeof(path) : sizeof(port)) == 0,
	     "connect");
	return fd;
}

static void watch(int epoll, int fd)
{
	struct epoll_event event = { .events = EPOLLIN, .data.fd = fd };

	need(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) == 0, "use epoll");
}

static void say(int fd, const char *text)
{
	need(write(fd, text, strlen(text)) == (ssize_t)strlen(text), "write");
}

/* Reads an answer, which ends with @end. */
static void hear(int fd, const char *end)
{
	size_t used = 0, length = strlen(end);
	char answer[1024];

	while (used < length ||
	       memcmp(answer + used - length, end, length) != 0) {
		ssize_t got = read(fd, answer + used, sizeof(answer) - used);

		need(got > 0, "read the expected answer");
		used += (size_t)got;
	}
}

static void tell_result(unsigned requests, uint64_t start_ns)
{
	printf("%u requests in %.6f s\n", requests,
	       (double)(petal_clock_now_ns() - start_ns) / 1e9);
}

static void ask(bool is_http, unsigned connections, unsigned requests,
		bool is_unix)
{
	const char *request = is_http ? "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
				      : "get key\r\n";
	const char *end = is_http ? "\r\n\r\nhello" : VALUE "\r\nEND\r\n";
	int epoll = epoll_create1(0), fd = call(is_unix);
	struct epoll_event events[EVENTS];
	unsigned sent = 0, answered = 0;
	uint64_t start_ns;

	if (!is_http) {
		say(fd, "set key 0 0 32\r\n" VALUE "\r\n");
		hear(fd, "STORED\r\n");
	}
	start_ns = petal_clock_now_ns();
	for (; connections == 1 && answered < requests; answered++, sent++) {
		say(fd, request);
		hear(fd, end);
	}
	for (; sent < connections && sent < requests; sent++) {
		fd = call(is_unix);
		watch(epoll, fd);
		say(fd, request);
	}
	while (answered < requests) {
		int count = epoll_wait(epoll, events, EVENTS, -1);

		for (int i = 0; i < count; i++, answered++) {
			hear(events[i].data.fd, end);
			if (sent++ < requests)
				say(events[i].data.fd, request);
		}
	}
	tell_result(requests, start_ns);
}

static _Noreturn void hold(unsigned connections)
{
	uint64_t start_ns = petal_clock_now_ns();
	int epoll = epoll_create1(0);
	struct epoll_event event;
	unsigned requests = 0;

	for (unsigned i = 0; i < connections; i++) {
		unsigned trips = i % 10 == 0 ? BUSY_TRIPS : 1;
		int fd = call(false);

		for (requests += trips; trips > 0; trips--) {
			say(fd, VALUE);
			hear(fd, VALUE);
		}
		watch(epoll, fd);
	}
	tell_result(requests, start_ns);
	puts("idle");
	fflush(stdout);
	epoll_wait(epoll, &event, 1, -1);
	exit(1);
}

static _Noreturn void echo(void)
{
	const struct sockaddr_in port = address();
	int epoll = epoll_create1(0), door = socket(AF_INET, SOCK_STREAM, 0);
	struct epoll_event event;
	char text[64];

	need(door >= 0 && bind(door, (const void *)&port, sizeof(port)) == 0 &&
		     listen(door, SOMAXCONN) == 0,
	     "listen");
	watch(epoll, door);
	for (;;) {
		ssize_t got;

		if (epoll_wait(epoll, &event, 1, -1) != 1)
			continue;
		if (event.data.fd == door) {
			watch(epoll, accept(door, NULL, NULL));
			continue;
		}
		got = read(event.data.fd, text, sizeof(text) - 1);
		need(got > 0, "read");
		text[got] = '\0';
		say(event.data.fd, text);
	}
}

int exec_lean_main(int argc, char **argv)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	if (argc == 1 && strcmp(argv[0], "echo") == 0)
		echo();
	if (argc == 2 && strcmp(argv[0], "hold") == 0)
		hold((unsigned)strtoul(argv[1], NULL, 10));
	need(argc >= 4 && strcmp(argv[0], "ask") == 0,
	     "understand --lean, which only this program itself uses");
	ask(strcmp(argv[1], "http") == 0, (unsigned)strtoul(argv[2], NULL, 10),
	    (unsigned)strtoul(argv[3], NULL, 10), argc > 4);
	return 0;
}

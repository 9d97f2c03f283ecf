/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_SIM_CLIENTS_OS_H
#define PETAL_TESTS_SIM_CLIENTS_OS_H

#include "tests/sim/private.h"

#include <poll.h>
#include <sys/epoll.h>

/**
 * DOC: os - hosts, processes and sockets in virtual time
 *
 * The client library, petal-front and the socket side of petald run unchanged on these system
 * calls. The linker redirects each function that meson.build lists.
 *
 *    process.c   processes, threads, signals and randomness
 *    file.c      descriptors, eventfd, timerfd, epoll and poll
 *    socket.c    Unix sockets, TCP and DNS
 *    tls.c       a handshake of three flights, without encryption
 *
 * A thread is a coroutine. It runs until it waits, and takes no virtual time meanwhile. A killed
 * thread never runs again, and nobody frees its memory. So each history needs a real process.
 *
 * Host N has the address 10.0.0.N. The hosts up to SIM_NODES are those of the nodes.
 */

#define OS_HOSTS 32u
#define OS_PORT 7301
#define OS_NAME "queues.test" /* resolves to all nodes */
/* Lower numbers are the segments of tests/sim/segment.c. */
#define OS_FD_FIRST 4096
#define OS_FDS 1024

/* Begins the definition of a function that takes the place of @name. */
#define OS_WRAP(type, name, ...)         \
	type __real_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__)

struct os_host {
	unsigned id;
	struct sim_node *node; /* for its clock */
	bool is_off;
	bool is_unplugged;  /* no packet comes or goes */
	bool is_firewalled; /* no packet of another host reaches OS_PORT */
	bool is_proxied; /* its peers see another port, and an orderly end for each reset */
	bool is_mute; /* its data is lost, but its acknowledgements of TCP arrive */
	size_t window_bytes;     /* of its TCP sockets; 0: the usual size */
	uint8_t drops[OS_HOSTS]; /* faults that drop the packets to each host */
	struct os_file *tcp_listener, *unix_listener;
	struct os_process *petald;
	SIM_LIST(struct os_process *) processes;
};

struct os_process {
	struct os_host *host;
	int pid;
	bool is_dead, is_stopped;
	struct os_file *files[OS_FDS];
	SIM_LIST(struct os_thread *) threads;
	/* Optional. Called before a thread runs, and when a file of the host changes. */
	void (*enter)(struct os_process *process);
	void (*notice)(struct os_process *process);
	void *context;
};

struct os_interest {
	struct os_file *file;
	int fd;
	struct epoll_event event;
	uint64_t changes; /* of the file, when it was last reported */
};

struct os_file {
	struct os_host *host;
	unsigned users; /* 0: it is closed */
	uint64_t changes;
	uint32_t (*poll)(const struct os_file *file);
	void (*close)(struct os_file *file); /* optional */
	uint64_t count;                      /* of an eventfd or a timerfd */
	uint64_t setting;                    /* how often a timerfd was set */
	struct os_process *process;          /* of a pidfd */
	void *memory;                        /* of a memfd */
	SIM_LIST(struct os_interest) interests;
};

extern struct os_host os_hosts[OS_HOSTS];

static inline int os_fail(int err)
{
	errno = err;
	return -1;
}

static inline uint64_t os_now_ns(void)
{
	return sim_now_ns(sim_current);
}

static inline uint64_t os_dice(uint64_t sides)
{
	return sim_dice(sim_current, sides);
}

/* process.c */
void *os_zeros(size_t bytes);
struct os_host *os_host(unsigned id);
/* The process of the running thread, or else the petald of sim->local. */
struct os_process *os_self(void);
struct os_process *os_process(struct os_host *host);
struct os_process *os_find(int pid);
struct os_thread *os_thread(struct os_process *process, void *(*run)(void *),
			    void *arg);
void os_kill(struct os_process *process);
void os_stop(struct os_process *process, bool is_stopped);
/* Kills all processes, and tells no peer. The next process turns the host on. */
void os_power_off(struct os_host *host);
/* Wakes the threads whose descriptors are ready. */
void os_notice(struct os_host *host);
/* As poll(). */
int os_wait(struct pollfd *fds, size_t count, uint64_t timeout_ns);

static inline void os_sleep(uint64_t for_ns)
{
	os_wait(NULL, 0, for_ns);
}

/* file.c */
/* Makes a struct of @bytes that begins with a file. It has one user, and is never freed. */
void *os_file_open(struct os_host *host, size_t bytes,
		   uint32_t (*poll)(const struct os_file *file));
void os_file_drop(struct os_file *file);
void os_file_changed(struct os_file *file);
/* Gives one user of @file to os_self(), and returns the descriptor. */
int os_install(struct os_file *file);
/* A descriptor that is not open fails the history. */
struct os_file *os_file_of(const struct os_process *process, int fd);
int os_poll(const struct os_process *process, struct pollfd *fds, size_t count);
int os_pidfd(struct os_process *process);

/* socket.c */
extern uint64_t os_latency_ns; /* the longest trip of a packet */
bool os_passes(const struct os_host *from, const struct os_host *to);
/* Resets both ends of all TCP connections of a host, as a firewall does. */
void os_reset(struct os_host *host);

#endif

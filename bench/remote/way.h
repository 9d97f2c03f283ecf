/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_BENCH_REMOTE_WAY_H
#define PETAL_BENCH_REMOTE_WAY_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "shm/clock.h"
#include "shm/histogram.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * DOC: way - one contender, which carries a request to another host and an answer back
 *
 *    caller ------- control connection: leg, mark, mark, end -------> listener
 *      | forks for each leg                                             | forks for each leg
 *    client ================= the way under test =================> server
 *
 * A leg is one short measurement. Its client and its server are new processes, which are killed at
 * its end. So a way frees nothing, an idle way never spins, and a crash spoils only one row.
 *
 * The client fills each request (bench/method/payload.h). The server checks all its bytes and fills
 * an answer, which the client checks. The first 8 bytes tell the number of a message.
 */

#define RPC_BYTES_MIN 8u
#define RPC_BYTES_MAX (UINT32_C(16) << 20)
#define RPC_WINDOW_MAX 256u
#define RPC_PAIRS_MAX 16u
/* The limit for all requests that are under way. */
#define RPC_MEMORY_MAX (UINT64_C(256) << 20)
#define RPC_KEY_BYTES 32u
#define RPC_NAME_BYTES 32u
#define RPC_WORDS_BYTES 256u
#define RPC_PROCESSES_MAX 8u
/* The longest wait for a process, a connection or an answer. */
#define RPC_PATIENCE_NS PETAL_S(30)
/* The error for something that a machine does not have, which is no failure. */
#define RPC_LACKS (-ENOPKG)

struct rpc_way;

/** struct rpc_leg - what is measured; the listener learns the fields up to @key */
struct rpc_leg {
	const struct rpc_way *way;
	uint32_t bytes;        /* of a request */
	uint32_t answer_bytes; /* 0: a stream without answers */
	uint32_t bulk_bytes; /* of the requests of one more client; 0: there is none */
	uint32_t window; /* requests under way, for each pair */
	uint32_t pairs;  /* clients, with a thread and a connection each */
	bool spin;
	char provider[RPC_NAME_BYTES]; /* of libfabric */
	uint8_t key[RPC_KEY_BYTES];
	uint64_t due_per_s; /* 0: a request follows each answer */
	uint64_t pause_ns; /* after each answer, and not counted; for a window of 1 */
	uint64_t for_ns;
	uint64_t warm_ns; /* runs before @for_ns, and does not count */
};

/** struct rpc_meter - the counters of one host */
struct rpc_meter {
	uint64_t cpu_ns;
	uint64_t energy_uj;
	uint64_t served; /* messages of a stream */
};

/** struct rpc_board - memory that the processes of a leg share on one host */
struct rpc_board {
	pid_t processes[RPC_PROCESSES_MAX]; /* whose CPU time counts */
	unsigned process_count;
	bool has_exited;
	int err;
	char words[RPC_WORDS_BYTES]; /* about @err */
	char version[64];
	uint64_t served;
	/* The client's result. The meters are [before, after][here, there]. */
	struct rpc_meter meters[2][2];
	uint64_t answered, unsent, wall_ns;
	struct petal_histogram samples;
};

/** struct rpc_address - where a server listens */
struct rpc_address {
	char host[64]; /* in digits */
	uint16_t port;
	char text[80]; /* HOST:PORT, with brackets for IPv6 */
};

/** struct rpc_end - a server, or one thread of a client */
struct rpc_end {
	const struct rpc_leg *leg;
	struct rpc_board *board;
	struct rpc_address address;
	const char *folder; /* private, and removed after the leg */
	const char *dir;    /* the option --dir of this host */
	const char *device; /* the option --cxl of this host */
	int cpu; /* to which the process is bound, if there is one pair */
	int control_fd; /* -1: the server is on this host */
	int ready_fd;
	bool is_bulk;
	uint32_t bytes; /* of this client's requests */
	void *state;
};

/**
 * struct rpc_way - a contender; its calls return 0 or -errno
 * @question: the case of its rows; NULL: that of the run
 * @level: that an answer promises; NULL: none
 * @variant: for the way's own use
 * @is_local: its server, if it has one, runs on the caller's host
 * @needs_cpu: if it spins, each host needs a second CPU
 * @spins_first: it spins for a moment before it sleeps, and its sleeping row says so
 * @serve: calls rpc_ready(), and answers until it is killed
 * @begin: runs once in the client, before all threads; may be NULL
 * @connect: runs once for each thread of the client
 * @post: adds a request, which may wait for @await to leave. -EAGAIN: @await must make room.
 * @await: gets the number of an answer. 1: there is none, but the deadline has come, or there may
 *	be room now.
 * @finish: undoes what would outlive the client; may be NULL
 * @run: replaces the client's other calls, for a program with a loop of its own
 */
struct rpc_way {
	const char *name;
	const char *remark;
	const char *question;
	const char *level;
	unsigned variant;
	bool peer, floor;
	bool is_local, only_sleeps, only_spins, needs_cpu, spins_first;
	int (*serve)(struct rpc_end *end);
	int (*begin)(struct rpc_end *end);
	int (*connect)(struct rpc_end *end);
	int (*post)(struct rpc_end *end, uint64_t sequence);
	int (*await)(struct rpc_end *end, uint64_t deadline_ns,
		     uint64_t *ret_sequence);
	void (*finish)(struct rpc_end *end);
	int (*run)(struct rpc_end *end);
};

extern const struct rpc_way rpc_tcp, rpc_tls, rpc_grpc, rpc_ofi, rpc_perftest;
extern const struct rpc_way rpc_tcp_each, rpc_tcp_cork, rpc_grpc_stream;
extern const struct rpc_way rpc_channel, rpc_embedded, rpc_embedded_tls,
	rpc_router, rpc_router_tls;
extern const struct rpc_way rpc_embedded_rdma, rpc_router_rdma,
	rpc_embedded_cxl, rpc_router_cxl;
extern const struct rpc_way rpc_embedded_batch, rpc_embedded_crowd;
extern const struct rpc_way rpc_local, rpc_mem2, rpc_mem3, rpc_disk2, rpc_disk3,
	rpc_log;
extern const struct rpc_way rpc_idle, rpc_erlang, rpc_nats, rpc_zmq;

/** rpc_ready() - the server takes clients now */
void rpc_ready(const struct rpc_end *end);

/** rpc_count() - let the CPU time of one more process count */
void rpc_count(const struct rpc_end *end, pid_t pid);

/** rpc_fail() - say why a leg fails. Return: @err. */
int rpc_fail(const struct rpc_end *end, int err, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/** rpc_exit() - end this process of a leg from any thread, with 0 or -errno */
void rpc_exit(const struct rpc_end *end, int err) __attribute__((noreturn));

/**
 * rpc_spawn() - start an installed program, whose CPU time counts
 * @out_fd: for its output and its errors; -1: nowhere
 *
 * Return: its process id, or -errno; RPC_LACKS: it is not installed.
 */
pid_t rpc_spawn(const struct rpc_end *end, const char *const *argv, int out_fd);

/** rpc_work() - the server's work: check a request, and fill @answer. Return: 0 or -EBADMSG. */
int rpc_work(const struct rpc_end *end, const void *request, size_t length,
	     void *answer);

/** rpc_check() - the client's work: check an answer. Return: 0 or -EBADMSG. */
int rpc_check(const struct rpc_end *end, const void *answer, size_t length,
	      uint64_t *ret_sequence);

/** rpc_mark() - read the meters of both hosts, before or after the part that counts */
int rpc_mark(const struct rpc_end *end, bool is_after);

/** rpc_poll() - sleep until a descriptor has events. Return: 0; 1: the deadline has come. */
int rpc_poll(int fd, short events, uint64_t deadline_ns);

/** rpc_listen() - Return: a TCP socket that listens, or -errno. */
int rpc_listen(const struct rpc_address *address);

/** rpc_dial() - Return: a connected TCP socket with TCP_NODELAY, or -errno. */
int rpc_dial(const struct rpc_address *address);

/** rpc_accept() - Return: as rpc_dial(). */
int rpc_accept(int listener);

#ifdef __cplusplus
}
#endif

#endif

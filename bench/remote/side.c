/* SPDX-License-Identifier: Apache-2.0 */
#include "bench/remote/side.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench/method/machine.h"
#include "bench/method/pair.h"
#include "bench/method/payload.h"
#include "bench/remote/line.h"
#include "shm/error.h"

static bool is_size(uint32_t bytes)
{
	return bytes >= RPC_BYTES_MIN && bytes <= RPC_BYTES_MAX;
}

const char *rpc_leg_fault(const struct rpc_leg *leg)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789_;";

	if (!is_size(leg->bytes) ||
	    (leg->bulk_bytes && !is_size(leg->bulk_bytes)))
		return "a request must have 8 to 16777216 bytes";
	if (leg->answer_bytes &&
	    (!is_size(leg->answer_bytes) || leg->answer_bytes > leg->bytes))
		return "an answer must have at least 8 bytes, and no more than its request";
	if (leg->window < 1 || leg->window > RPC_WINDOW_MAX)
		return "1 to 256 requests may be under way";
	if (leg->pairs < 1 || leg->pairs > RPC_PAIRS_MAX)
		return "a leg must have 1 to 16 pairs";
	if ((uint64_t)leg->bytes * leg->window * leg->pairs > RPC_MEMORY_MAX)
		return "the requests under way must fit into 256 MiB";
	if (!*leg->provider || leg->provider[strspn(leg->provider, letters)])
		return "a provider must have a name such as tcp or verbs";
	return NULL;
}

void rpc_ready(const struct rpc_end *end)
{
	if (write(end->ready_fd, "", 1) < 0)
		_exit(1);
}

void rpc_count(const struct rpc_end *end, pid_t pid)
{
	if (end->board->process_count < RPC_PROCESSES_MAX)
		end->board->processes[end->board->process_count++] = pid;
}

int rpc_fail(const struct rpc_end *end, int err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(end->board->words, sizeof(end->board->words), format, args);
	va_end(args);
	return err;
}

void rpc_exit(const struct rpc_end *end, int err)
{
	if (err < 0)
		end->board->err = err;
	end->board->has_exited = true;
	rpc_ready(end);
	_exit(err < 0);
}

pid_t rpc_spawn(const struct rpc_end *end, const char *const *argv, int out_fd)
{
	char path[PETAL_NEST_PATH];
	pid_t pid;

	if (!petal_nest_find(argv[0], path))
		return rpc_fail(end, RPC_LACKS, "%s is not installed", argv[0]);
	pid = fork();
	if (pid == 0) {
		if (out_fd < 0)
			out_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
		if (dup2(out_fd, STDOUT_FILENO) >= 0 &&
		    dup2(out_fd, STDERR_FILENO) >= 0)
			execv(path, (char *const *)argv);
		_exit(127);
	}
	if (pid < 0)
		return -errno;
	rpc_count(end, pid);
	return pid;
}

int rpc_work(const struct rpc_end *end, const void *request, size_t length,
	     void *answer)
{
	const struct rpc_leg *leg = end->leg;
	uint64_t sequence;

	if (length == 0 || (length != leg->bytes && length != leg->bulk_bytes))
		return -EBADMSG;
	sequence = petal_payload_sequence(request);
	if (petal_payload_check(request, length, sequence) < 0)
		return -EBADMSG;
	if (leg->answer_bytes > 0) {
		petal_payload_fill(answer, leg->answer_bytes,
				   PETAL_PAYLOAD_ANSWER(sequence));
		return 0;
	}
	/* The messages of a stream are numbered from 0. */
	if (sequence != end->board->served)
		return -EBADMSG;
	__atomic_store_n(&end->board->served, sequence + 1, __ATOMIC_RELAXED);
	return 0;
}

int rpc_check(const struct rpc_end *end, const void *answer, size_t length,
	      uint64_t *ret_sequence)
{
	if (length != end->leg->answer_bytes)
		return -EBADMSG;
	*ret_sequence = PETAL_PAYLOAD_ANSWER(petal_payload_sequence(answer));
	return petal_payload_check(answer, length,
				   PETAL_PAYLOAD_ANSWER(*ret_sequence));
}

void rpc_meter_read(const struct rpc_board *board, struct rpc_meter *ret_meter)
{
	struct timespec time;
	clockid_t clock;

	*ret_meter = (struct rpc_meter){
		.served = __atomic_load_n(&board->served, __ATOMIC_RELAXED),
	};
	for (unsigned i = 0; i < board->process_count; i++)
		if (clock_getcpuclockid(board->processes[i], &clock) == 0 &&
		    clock_gettime(clock, &time) == 0)
			ret_meter->cpu_ns +=
				PETAL_S(time.tv_sec) + (uint64_t)time.tv_nsec;
	ret_meter->energy_uj = petal_machine_energy_uj();
}

int rpc_side_open(struct rpc_side *side)
{
	int ends[2], err = petal_nest_open(&side->nest, "/dev/shm");
	void *board;

	side->news_fd = side->end.ready_fd = -1;
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	if (err < 0)
		return err;
	side->end.folder = side->nest.dir;
	board = mmap(NULL, sizeof(struct rpc_board), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (board == MAP_FAILED)
		return -errno;
	side->end.board = board;
	petal_histogram_init(&side->end.board->samples);
	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	side->news_fd = ends[0];
	side->end.ready_fd = ends[1];
	return 0;
}

static void become(void *arg)
{
	struct rpc_side *side = arg;
	struct rpc_end *end = &side->end;
	int err = end->leg->pairs == 1 && !end->leg->bulk_bytes
			  ? petal_pair_pin(end->cpu)
			  : 0;

	/* By default a sleep may end 50 us late, which would count at a fixed rate. */
	prctl(PR_SET_TIMERSLACK, 1);
	rpc_count(end, getpid());
	rpc_exit(end, err < 0 ? err : side->main(end));
}

/* Only looks, because the answers to marks are for the client. */
static bool is_server_broken(int control_fd)
{
	char line[sizeof(RPC_BROKEN)] = "";

	return control_fd >= 0 && (recv(control_fd, line, sizeof(line) - 1,
					MSG_PEEK | MSG_DONTWAIT) == 0 ||
				   strcmp(line, RPC_BROKEN) == 0);
}

int rpc_side_run(struct rpc_side *side, int (*main)(struct rpc_end *end),
		 uint64_t timeout_ns)
{
	uint64_t deadline_ns = petal_clock_now_ns() + timeout_ns;
	char news;
	int err;

	side->main = main;
	err = petal_nest_fork(&side->nest, become, side);
	while (err == 0) {
		bool has_ended = petal_nest_check(&side->nest,
						  side->nest.count - 1, 1) < 0;

		if (petal_nest_stopped())
			return -EINTR;
		if (rpc_poll(side->news_fd, POLLIN,
			     has_ended
				     ? 0
				     : petal_clock_now_ns() + PETAL_S(1)) == 0)
			return read(side->news_fd, &news, 1) == 1
				       ? side->end.board->err
				       : -EIO;
		if (has_ended)
			return rpc_fail(&side->end, -ECHILD,
					"a signal has ended the process");
		if (is_server_broken(side->end.control_fd))
			return -ECONNRESET;
		if (petal_clock_has_come(deadline_ns))
			err = -ETIMEDOUT;
	}
	return err;
}

void rpc_side_explain(const struct rpc_side *side, int err,
		      char words[RPC_WORDS_BYTES])
{
	const struct rpc_board *board = side->end.board;

	if (!board)
		snprintf(words, RPC_WORDS_BYTES, "no memory in /dev/shm: %s",
			 petal_strerror(err));
	else
		snprintf(words, RPC_WORDS_BYTES, "%.255s",
			 *board->words ? board->words : petal_strerror(err));
}

void rpc_side_close(struct rpc_side *side)
{
	static const int signals[] = { SIGINT, SIGTERM, SIGHUP };
	unsigned count = side->nest.count;

	petal_nest_close(&side->nest);
	/* The children of a server, such as its router, hold the port until they have ended. */
	for (unsigned i = 0; i < count; i++)
		while (waitpid(-side->nest.children[i], NULL, 0) > 0)
			;
	/* Between two legs, a signal may end the program at once. */
	for (size_t i = 0; i < sizeof(signals) / sizeof(*signals); i++)
		signal(signals[i], SIG_DFL);
	if (petal_nest_stopped())
		raise(SIGTERM);
	if (side->end.board)
		munmap(side->end.board, sizeof(struct rpc_board));
	side->end.board = NULL;
	if (side->news_fd >= 0) {
		close(side->news_fd);
		close(side->end.ready_fd);
	}
}

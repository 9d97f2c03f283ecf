/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/pipeline/warden.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/durable/watch.h"
#include "fabric/cli/pipeline/crew.h"
#include "fabric/cli/pipeline/lookup.h"
#include "fabric/cli/pipeline/remains.h"
#include "shm/clock.h"

/* Limits are counted in ticks, so that a pause of the whole host does not count. */
#define TICK_NS PETAL_MS(250)
#define STOP_LOOK_NS PETAL_MS(20)
#define FOLLOW_NS PETAL_S(1) /* for the rest of the tree, after the servers */
#define SAY_NS PETAL_S(2)
#define ASKED_MAX 256u

struct server {
	pid_t pid;
	int tie[2];    /* a pipe whose end kills it; -1: none */
	bool is_late;  /* it came after the drain, so it never has a turn */
	bool is_asked; /* to end */
	bool is_killed;
};

struct warden {
	const struct petal_pipeline_worker *worker;
	const struct cli_board *board;
	unsigned place;
	int watch_fd;
	struct durable_watch *slots;
	struct server *owners[DURABLE_WATCH_SLOTS]; /* of the slots; NULL: none */
	uint64_t late_ns[DURABLE_WATCH_SLOTS]; /* for how long each is overdue */
	struct server servers[DURABLE_WATCH_SLOTS]; /* that live */
	unsigned server_count;
	pid_t child;
	int status;       /* of the child */
	bool has_started; /* a server, as the board says */
	bool is_watching; /* a turn, as the board says */
	uint32_t kinds[DURABLE_WATCH_SLOTS][DURABLE_WATCH_KINDS]; /* likewise */
	bool is_stopping;
	bool is_told_to_end;
	bool is_drained; /* all servers that may have a turn are known */
	bool has_failed; /* the stop began with a hang, or with the child's end */
	bool has_killed;
	uint64_t idle_ns;         /* in a stop, since the last turn */
	uint64_t busy_ns;         /* with turns after a failure */
	uint64_t follow_ns;       /* what is left of FOLLOW_NS */
	pid_t awaited[ASKED_MAX]; /* the child; after its end, the orphans */
	unsigned awaited_count;
	bool has_asked_awaited;
};

static int open_watch(struct warden *warden)
{
	int fd = memfd_create("petal-watch", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	char path[64];

	if (fd < 0 || ftruncate(fd, DURABLE_WATCH_BYTES) < 0 ||
	    fcntl(fd, F_ADD_SEALS, DURABLE_WATCH_SEALS) < 0)
		return -errno;
	warden->watch_fd = fd;
	warden->slots = mmap(NULL, DURABLE_WATCH_BYTES, PROT_READ | PROT_WRITE,
			     MAP_SHARED, fd, 0);
	if (warden->slots == MAP_FAILED)
		return -errno;
	snprintf(path, sizeof(path), "/proc/%d/fd/%d", getpid(), fd);
	return setenv(DURABLE_WATCH_VARIABLE, path, 1) < 0 ? -errno : 0;
}

/* SIGINT stays ignored: after Ctrl-C, petal run ends its workers by SIGTERM. */
static _Noreturn void become(const char *line, pid_t parent)
{
	sigset_t none;

	sigemptyset(&none);
	signal(SIGTERM, SIG_DFL);
	signal(SIGPIPE, SIG_DFL);
	sigprocmask(SIG_SETMASK, &none, NULL);
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
		execl(CLI_SHELL_PATH, CLI_SHELL, line, (char *)NULL);
		perror("petal run: cannot start " CLI_SHELL_PATH);
	}
	_exit(127);
}

static bool is_claimed(const struct warden *warden, unsigned slot)
{
	struct flock lock = durable_watch_lock(slot);

	return fcntl(warden->watch_fd, F_OFD_GETLK, &lock) == 0 &&
	       lock.l_type != F_UNLCK;
}

/*
 * Lets the kernel kill the server when the warden ends in any way. cli_remains_end() would miss one
 * that has overwritten its environment for a title. Either end of the pipe may close first.
 */
static void tie(struct server *server)
{
	if (pipe2(server->tie, O_CLOEXEC) < 0) {
		server->tie[0] = server->tie[1] = -1;
		return;
	}
	for (unsigned i = 0; i < 2; i++) {
		if (fcntl(server->tie[i], F_SETOWN, server->pid) == 0 &&
		    fcntl(server->tie[i], F_SETSIG, SIGKILL) == 0)
			fcntl(server->tie[i], F_SETFL, O_ASYNC);
	}
}

static void untie(const struct server *server)
{
	for (unsigned i = 0; i < 2 && server->tie[i] >= 0; i++)
		fcntl(server->tie[i], F_SETFL, 0);
	for (unsigned i = 0; i < 2 && server->tie[i] >= 0; i++)
		close(server->tie[i]);
}

/* Returns the living process that has a slot, or NULL. A fork keeps the lock of a dead one. */
static struct server *server_at(struct warden *warden, unsigned slot)
{
	pid_t pid = (pid_t)petal_load(&warden->slots[slot].pid, PETAL_RELAXED);
	struct server *server = warden->servers;

	if (pid == 0 || !is_claimed(warden, slot))
		return NULL;
	for (; server < warden->servers + warden->server_count; server++) {
		if (server->pid == pid)
			return server;
	}
	if (warden->server_count == DURABLE_WATCH_SLOTS ||
	    !cli_remains_is_descendant(pid))
		return NULL;
	warden->server_count++;
	*server = (struct server){ .pid = pid, .is_late = warden->is_drained };
	tie(server);
	return server;
}

/* A process stays a server until it ends. Returns whether any is busy. */
static bool find_servers(struct warden *warden)
{
	bool is_busy = false;

	for (unsigned i = warden->server_count; i-- > 0;) {
		if (cli_remains_is_descendant(warden->servers[i].pid))
			continue;
		untie(&warden->servers[i]);
		warden->servers[i] = warden->servers[--warden->server_count];
	}
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++) {
		uint32_t work = petal_load(&warden->slots[i].work,
					   PETAL_SEQ_CST(DRAIN));

		warden->owners[i] = server_at(warden, i);
		is_busy |= warden->owners[i] != NULL && work != 0;
	}
	return is_busy;
}

static bool awaits_servers(const struct warden *warden)
{
	for (unsigned i = 0; i < warden->server_count; i++) {
		if (!warden->servers[i].is_late)
			return true;
	}
	return false;
}

static void drain(struct warden *warden, bool has_failed)
{
	if (warden->is_stopping)
		return;
	warden->is_stopping = true;
	warden->has_failed = has_failed;
	if (has_failed)
		warden->follow_ns = FOLLOW_NS;
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++)
		petal_store(&warden->slots[i].order, DURABLE_ORDER_DRAIN,
			    PETAL_SEQ_CST(DRAIN));
}

static bool hangs(const struct warden *warden, unsigned slot)
{
	return warden->late_ns[slot] > TICK_NS;
}

/* Whether the end of the server, or of any if that is NULL, could cost a healthy turn. */
static bool has_turns(const struct warden *warden, const struct server *server,
		      uint64_t now_ns)
{
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++) {
		if (warden->owners[i] != NULL &&
		    (server == NULL || warden->owners[i] == server) &&
		    now_ns < petal_load(&warden->slots[i].last_ns,
					PETAL_RELAXED))
			return true;
	}
	return false;
}

static void end_hung(struct warden *warden, struct server *server,
		     uint64_t now_ns)
{
	drain(warden, true);
	if (server->is_killed || has_turns(warden, server, now_ns))
		return;
	fprintf(stderr,
		"petal run: process %d of worker '%s' has not ended a turn or a turn's work "
		"in time, and is killed: a call that can hang needs a timeout of its own, and "
		"a slow turn a longer timeout for its kind\n",
		server->pid, warden->worker->name);
	server->is_killed = warden->has_killed = true;
	kill(server->pid, SIGKILL);
}

static void say_started(struct warden *warden, unsigned slot)
{
	for (unsigned i = 0; i < DURABLE_WATCH_KINDS; i++) {
		uint32_t mark = petal_load(&warden->slots[slot].kinds[i],
					   PETAL_RELAXED);

		if (mark == warden->kinds[slot][i])
			continue;
		warden->kinds[slot][i] = mark;
		cli_board_say_served(warden->board, warden->place, mark);
		if (!warden->has_started)
			cli_board_say_started(warden->board, warden->place);
		warden->has_started = true;
	}
}

static void tick(struct warden *warden, uint64_t now_ns)
{
	bool is_watching = false;

	if (find_servers(warden) && warden->has_failed &&
	    !warden->is_told_to_end && (warden->busy_ns += TICK_NS) == SAY_NS)
		fprintf(stderr,
			"petal run: a command of worker '%s' has failed, and is started "
			"again when its other turns have ended\n",
			warden->worker->name);
	warden->idle_ns += warden->is_stopping ? TICK_NS : 0;
	if (!awaits_servers(warden) && warden->follow_ns > 0)
		warden->follow_ns -= TICK_NS;
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++) {
		uint64_t due_ns =
			petal_load(&warden->slots[i].due_ns, PETAL_RELAXED);
		bool has_turn = due_ns != 0 && warden->owners[i] != NULL;

		say_started(warden, i);
		warden->late_ns[i] = has_turn && now_ns >= due_ns
					     ? warden->late_ns[i] + TICK_NS
					     : 0;
		is_watching |= has_turn;
		if (hangs(warden, i))
			end_hung(warden, warden->owners[i], now_ns);
	}
	if (has_turns(warden, NULL, now_ns))
		warden->idle_ns = 0;
	if (is_watching != warden->is_watching)
		cli_board_say_late(warden->board, warden->place, is_watching);
	warden->is_watching = is_watching;
}

/* A late server is spared as long as its parent, which might only start another one. */
static void ask_servers(struct warden *warden, bool also_late)
{
	for (unsigned i = 0; i < warden->server_count; i++) {
		struct server *server = &warden->servers[i];

		if (server->is_asked || (server->is_late && !also_late))
			continue;
		server->is_asked = true;
		kill(server->pid, SIGTERM);
	}
}

/* Returns whether the stop is over. */
static bool stop(struct warden *warden)
{
	bool is_busy = find_servers(warden);

	warden->is_drained = true;
	if (awaits_servers(warden))
		warden->follow_ns = FOLLOW_NS;
	if (warden->awaited_count == 0) {
		warden->awaited_count = cli_remains_children(
			getpid(), warden->awaited, ASKED_MAX);
		warden->has_asked_awaited = false;
	}
	if (is_busy && warden->has_failed)
		cli_board_say_busy(warden->board, warden->place, true);
	if (!is_busy)
		ask_servers(warden, warden->follow_ns == 0);
	if (warden->follow_ns > 0)
		return warden->awaited_count == 0;
	/* The successor of a failed command must not wait for what ignores SIGTERM. */
	if (warden->has_failed)
		return true;
	for (unsigned i = 0;
	     i < warden->awaited_count && !warden->has_asked_awaited; i++)
		kill(warden->awaited[i], SIGTERM);
	warden->has_asked_awaited = true;
	return warden->awaited_count == 0;
}

static void reap(struct warden *warden)
{
	int status;

	for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
		if (pid == warden->child)
			warden->status = status;
		for (unsigned i = 0; i < warden->awaited_count; i++) {
			if (warden->awaited[i] == pid)
				warden->awaited[i] =
					warden->awaited[--warden->awaited_count];
		}
	}
}

static void await_end(struct warden *warden, const sigset_t *signals)
{
	uint64_t now_ns = petal_clock_now_ns(), tick_ns = now_ns + TICK_NS;

	while (warden->idle_ns <= cli_crew_grace_ns(warden->worker)) {
		const struct timespec pause = petal_clock_timespec(
			warden->is_stopping ? STOP_LOOK_NS : tick_ns - now_ns);
		int number = sigtimedwait(signals, NULL, &pause);

		warden->is_told_to_end |= number == SIGTERM;
		if (number == SIGTERM)
			drain(warden, false);
		reap(warden);
		if (warden->awaited_count == 0)
			drain(warden, true);
		if (warden->is_stopping && stop(warden))
			return;
		now_ns = petal_clock_now_ns();
		if (now_ns < tick_ns)
			continue;
		tick_ns = now_ns + TICK_NS;
		tick(warden, now_ns);
	}
	fprintf(stderr,
		"petal run: worker '%s' has not ended after SIGTERM, and is killed\n",
		warden->worker->name);
	warden->has_killed = true;
}

static void end_by(int number)
{
	sigset_t none;

	sigemptyset(&none);
	prctl(PR_SET_DUMPABLE, 0);
	signal(number, SIG_DFL);
	sigprocmask(SIG_SETMASK, &none, NULL);
	raise(number);
}

int cli_warden_run(const struct petal_pipeline_worker *worker,
		   const struct cli_board *board, unsigned place,
		   const char *line)
{
	struct warden warden = { .worker = worker,
				 .board = board,
				 .place = place,
				 .awaited_count = 1 };
	int err = open_watch(&warden);
	pid_t self = getpid();
	sigset_t signals;

	if (err < 0)
		return err;
	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGCHLD);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	cli_remains_watch();
	cli_remains_mark(1);
	warden.awaited[0] = warden.child = fork();
	if (warden.child < 0)
		return -errno;
	if (warden.child == 0)
		become(line, self);
	await_end(&warden, &signals);
	cli_remains_end(CLI_REMAINS_WORKER, 0);
	if (warden.has_killed)
		return 1;
	if (!WIFSIGNALED(warden.status))
		return WEXITSTATUS(warden.status);
	end_by(WTERMSIG(warden.status));
	return 1;
}

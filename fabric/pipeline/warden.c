/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/pipeline/warden.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/durable/watch.h"
#include "fabric/pipeline/crew.h"
#include "fabric/pipeline/remains.h"
#include "shm/clock.h"

/* Limits are counted in ticks, so that a pause of the whole host does not count. */
#define TICK_NS PETAL_MS(250)
#define STOP_LOOK_NS PETAL_MS(20)
#define FOLLOW_NS PETAL_S(1) /* for the rest of the tree, after the servers */
#define ASKED_MAX 256u

struct server {
	pid_t pid;
	bool is_asked; /* to end */
};

struct warden {
	const struct petal_pipeline_worker *worker;
	int watch_fd;
	struct durable_watch *slots;
	uint64_t late_ns[DURABLE_WATCH_SLOTS];
	uint64_t idle_ns; /* after SIGTERM, since the last turn */
	pid_t child;
	int status; /* of the child */
	bool is_stopping;
	struct server servers
		[DURABLE_WATCH_SLOTS]; /* that a stop has seen, and that live */
	unsigned server_count;
	uint64_t follow_ns; /* what is left of FOLLOW_NS */
	bool has_seen_server;
	pid_t awaited[ASKED_MAX]; /* the child; after its end in a stop, the orphans */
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
		execl("/bin/sh", "sh", "-c", line, (char *)NULL);
		perror("petal run: cannot start /bin/sh");
	}
	_exit(127);
}

static bool is_claimed(const struct warden *warden, unsigned slot)
{
	struct flock lock = durable_watch_lock(slot);

	return fcntl(warden->watch_fd, F_OFD_GETLK, &lock) == 0 &&
	       lock.l_type != F_UNLCK;
}

/* Returns why the program has to be killed, or NULL. */
static const char *tick(struct warden *warden, uint64_t now_ns)
{
	warden->idle_ns += warden->is_stopping ? TICK_NS : 0;
	if (warden->server_count == 0 && warden->follow_ns > 0)
		warden->follow_ns -= TICK_NS;
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++) {
		uint64_t due_ns =
			petal_load(&warden->slots[i].due_ns, PETAL_RELAXED);
		bool has_turn = due_ns != 0 && is_claimed(warden, i);

		if (has_turn && now_ns < due_ns)
			warden->idle_ns = 0;
		warden->late_ns[i] = has_turn && now_ns >= due_ns
					     ? warden->late_ns[i] + TICK_NS
					     : 0;
		if (warden->late_ns[i] > warden->worker->silence_ns)
			return "has not ended a turn long after its lease";
	}
	return warden->idle_ns > cli_crew_grace_ns(warden->worker)
		       ? "has not ended after SIGTERM"
		       : NULL;
}

static void drain(struct warden *warden)
{
	warden->is_stopping = true;
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++)
		petal_store(&warden->slots[i].is_draining, 1,
			    PETAL_SEQ_CST(DRAIN));
}

/* Returns the process that has a slot, or NULL. It stays a server until it ends. */
static struct server *server_at(struct warden *warden, unsigned slot)
{
	pid_t pid = (pid_t)petal_load(&warden->slots[slot].pid, PETAL_RELAXED);

	if (pid == 0 || !is_claimed(warden, slot))
		return NULL;
	for (unsigned i = 0; i < warden->server_count; i++) {
		if (warden->servers[i].pid == pid)
			return &warden->servers[i];
	}
	if (warden->server_count == DURABLE_WATCH_SLOTS ||
	    !cli_remains_is_descendant(pid))
		return NULL;
	if (!warden->has_seen_server)
		warden->follow_ns = FOLLOW_NS;
	warden->has_seen_server = true;
	warden->servers[warden->server_count] = (struct server){ .pid = pid };
	return &warden->servers[warden->server_count++];
}

static void end_servers(struct warden *warden)
{
	struct server *servers[DURABLE_WATCH_SLOTS];
	bool is_busy = false;

	for (unsigned i = warden->server_count; i-- > 0;) {
		if (!cli_remains_is_descendant(warden->servers[i].pid))
			warden->servers[i] =
				warden->servers[--warden->server_count];
	}
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS; i++) {
		bool has_work = petal_load(&warden->slots[i].is_busy,
					   PETAL_SEQ_CST(DRAIN)) != 0;

		servers[i] = server_at(warden, i);
		is_busy |= has_work && servers[i] != NULL;
	}
	for (unsigned i = 0; i < DURABLE_WATCH_SLOTS && !is_busy; i++) {
		if (servers[i] == NULL || servers[i]->is_asked)
			continue;
		servers[i]->is_asked = true;
		kill(servers[i]->pid, SIGTERM);
	}
}

static void stop(struct warden *warden)
{
	end_servers(warden);
	if (warden->awaited_count == 0) {
		warden->awaited_count =
			cli_remains_children(warden->awaited, ASKED_MAX);
		warden->has_asked_awaited = false;
	}
	if (warden->server_count > 0 || warden->follow_ns > 0 ||
	    warden->has_asked_awaited)
		return;
	warden->has_asked_awaited = true;
	for (unsigned i = 0; i < warden->awaited_count; i++)
		kill(warden->awaited[i], SIGTERM);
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

/* Returns as tick(). */
static const char *await_end(struct warden *warden, const sigset_t *signals)
{
	uint64_t tick_ns = petal_clock_now_ns() + TICK_NS, now_ns;
	const char *why = NULL;

	while (warden->awaited_count > 0 && why == NULL) {
		const struct timespec pause = petal_clock_timespec(
			warden->is_stopping ? STOP_LOOK_NS : TICK_NS);

		if (sigtimedwait(signals, NULL, &pause) == SIGTERM)
			drain(warden);
		reap(warden);
		if (warden->is_stopping)
			stop(warden);
		now_ns = petal_clock_now_ns();
		if (now_ns < tick_ns)
			continue;
		tick_ns = now_ns + TICK_NS;
		why = tick(warden, now_ns);
	}
	return why;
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

int cli_warden_run(const struct petal_pipeline_worker *worker, const char *line)
{
	struct warden warden = { .worker = worker, .awaited_count = 1 };
	int err = open_watch(&warden);
	pid_t self = getpid();
	sigset_t signals;
	const char *why;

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
	why = await_end(&warden, &signals);
	cli_remains_end(CLI_REMAINS_WORKER, 0);
	if (why != NULL) {
		fprintf(stderr, "petal run: worker '%s' %s, and is killed\n",
			worker->name, why);
		return 1;
	}
	if (!WIFSIGNALED(warden.status))
		return WEXITSTATUS(warden.status);
	end_by(WTERMSIG(warden.status));
	return 1;
}

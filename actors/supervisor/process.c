/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starting and ending processes. These things can go wrong:
 *
 *    the program cannot be executed   supervisor_spawn() reads the error from a
 *                                     pipe, which a successful exec closes
 *    the parent dies before prctl()   become() compares getppid()
 *    a signal comes before the exec   all signals are blocked from before the
 *                                     clone until the child has reset them
 *    the program waits for all of     waitid() gives ECHILD, which is reported
 *    its children itself              as the status
 *    the program ignores SIGCHLD      the same; the pidfd is from the clone, so
 *                                     it never belongs to another process
 */
#include "actors/supervisor/private.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shm/kernel/calls.h"

/* ---- between clone and exec: only async-signal-safe calls ---- */

static void reset_signals(void)
{
	const struct sigaction by_default = { .sa_handler = SIG_DFL };
	sigset_t none;

	/*
	 * The exec resets handlers, but ignored signals stay ignored. A daemon
	 * that ignores SIGPIPE must not pass that on to its children. The call
	 * fails for signals that cannot be changed, which does no harm.
	 */
	for (int i = 1; i < NSIG; i++)
		sigaction(i, &by_default, NULL);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
}

/*
 * The first number above all targets. A much higher one might exceed the
 * process's limit.
 */
static int first_free(const struct child *child)
{
	int first = STDERR_FILENO + 1;

	for (uint32_t i = 0; i < child->fd_count; i++) {
		if (child->fds[i].to >= first)
			first = child->fds[i].to + 1;
	}
	return first;
}

/*
 * First moves all descriptors above all targets, because the target of one may
 * be the source of the next. So source and target also differ in each dup2(),
 * which then clears close-on-exec.
 */
static int place_fds(const struct child *child, int *report_fd)
{
	int moved[PETAL_SUPERVISOR_FDS_MAX], first = first_free(child);

	*report_fd = fcntl(*report_fd, F_DUPFD_CLOEXEC, first);
	if (*report_fd < 0)
		return -errno;
	for (uint32_t i = 0; i < child->fd_count; i++) {
		moved[i] = fcntl(child->fds[i].from, F_DUPFD_CLOEXEC, first);
		if (moved[i] < 0)
			return -errno;
	}
	for (uint32_t i = 0; i < child->fd_count; i++)
		if (dup2(moved[i], child->fds[i].to) < 0)
			return -errno;
	return 0;
}

static int become(const struct child *child, pid_t parent, int *report_fd)
{
	int err;

	if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0)
		return -errno;
	/* If the parent has died before prctl(), no signal will come. */
	if (getppid() != parent)
		return -ESRCH;
	if (setpgid(0, 0) < 0)
		return -errno;
	err = place_fds(child, report_fd);
	if (err)
		return err;
	reset_signals();
	execve(child->argv[0], child->argv, environ);
	return -errno;
}

static _Noreturn void child_main(const struct child *child, pid_t parent,
				 int report_fd)
{
	int fallback_fd = report_fd;
	int err = become(child, parent, &report_fd);

	if (report_fd < 0)
		report_fd = fallback_fd;
	/*
	 * If the parent cannot be told, the exit status is the one that a shell
	 * would use.
	 */
	if (write(report_fd, &err, sizeof(err)) != sizeof(err))
		_exit(126);
	_exit(127);
}

/* ---- processes ---- */

/*
 * As fork(), but with a pidfd from the same moment. The kernel copies no page
 * tables of shared mappings, so a large segment does not slow this down.
 *
 * fork() of glibc would also run atfork handlers. A child that only calls exec
 * does not need them, and must not run them.
 */
static pid_t clone_process(int *ret_pidfd)
{
	return (pid_t)syscall(SYS_clone, CLONE_PIDFD | SIGCHLD, NULL, ret_pidfd,
			      NULL, 0);
}

/*
 * Reads the error that the child reports. A successful exec closes the pipe
 * without a report.
 */
static int read_report(int fd)
{
	ssize_t n;
	int err;

	do
		n = read(fd, &err, sizeof(err));
	while (n < 0 && errno == EINTR);
	if (n == 0)
		return 0;
	return n == sizeof(err) ? err : -EIO;
}

static int clone_child(struct child *child, int report_fd)
{
	pid_t parent = getpid();
	sigset_t all, before;
	int pidfd = -1, err;
	pid_t pid;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = clone_process(&pidfd);
	err = pid < 0 ? -errno : 0;
	if (pid == 0)
		child_main(child, parent, report_fd);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (err)
		return err;
	child->pid = pid;
	child->pidfd = pidfd;
	return 0;
}

static int watch(struct petal_supervisor *supervisor, struct child *child)
{
	struct epoll_event event = {
		.events = EPOLLIN,
		.data.u32 = (uint32_t)(child - supervisor->children),
	};

	if (epoll_ctl(supervisor->epoll_fd, EPOLL_CTL_ADD, child->pidfd,
		      &event) < 0)
		return -errno;
	return 0;
}

void supervisor_forget(struct petal_supervisor *supervisor, struct child *child)
{
	/*
	 * close() is not enough, because a fork by another thread may still
	 * have a copy of the pidfd.
	 */
	epoll_ctl(supervisor->epoll_fd, EPOLL_CTL_DEL, child->pidfd, NULL);
	close(child->pidfd);
	child->pidfd = -1;
	child->pid = 0;
}

void supervisor_wait(struct petal_supervisor *supervisor, struct child *child)
{
	siginfo_t info;

	while (waitid(PETAL_P_PIDFD, (id_t)child->pidfd, &info, WEXITED) < 0 &&
	       errno == EINTR)
		;
	supervisor_forget(supervisor, child);
}

void supervisor_send(const struct child *child, int signal)
{
	/*
	 * This fails only if the process has ended already, which is the aim.
	 */
	if (child->pidfd >= 0)
		petal_pidfd_signal(child->pidfd, signal);
}

int supervisor_spawn(struct petal_supervisor *supervisor, struct child *child)
{
	int report[2], err;

	if (pipe2(report, O_CLOEXEC) < 0)
		return -errno;
	err = clone_child(child, report[1]);
	close(report[1]);
	if (!err) {
		err = read_report(report[0]);
		if (!err)
			err = watch(supervisor, child);
		if (err) {
			supervisor_send(child, SIGKILL);
			supervisor_wait(supervisor, child);
		}
	}
	close(report[0]);
	return err;
}

bool supervisor_has_ended(const struct child *child, int *ret_status,
			  int *ret_signal)
{
	siginfo_t info = { .si_pid = 0 };

	*ret_status = 0;
	*ret_signal = 0;
	if (waitid(PETAL_P_PIDFD, (id_t)child->pidfd, &info,
		   WEXITED | WNOHANG) < 0) {
		/* The status is lost, but the process has ended. */
		*ret_status = -errno;
		return true;
	}
	if (info.si_pid == 0)
		return false;
	if (info.si_code == CLD_EXITED)
		*ret_status = info.si_status;
	else
		*ret_signal = info.si_status;
	return true;
}

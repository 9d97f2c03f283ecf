/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal exec: runs a program with the library of rings/socket/ preloaded.
 *
 * The program takes the place of petal, and finds all as petal found it: the pid, the descriptors
 * and the signals. Only --report needs a parent, which holds the board and prints it at the end.
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fabric/cli/exec/connections.h"
#include "fabric/cli/exec/fit.h"
#include "fabric/program/cli.h"
#include "fabric/program/option.h"
#include "fabric/program/program.h"
#include "rings/socket/report.h"

#define BOARD_ROWS 65536u
#define SEPARATORS " :" /* of LD_PRELOAD */

/* As a shell ends. */
enum { CANNOT_RUN = 126, NOT_FOUND = 127, SIGNALLED = 128 };

static void usage(FILE *to)
{
	fputs("Usage: petal exec [--report] [--folder DIR] [--] COMMAND [ARGUMENT]...\n"
	      "       petal exec --library\n\n"
	      "Runs an unmodified program. If both ends of a local TCP connection run this way,\n"
	      "their traffic goes through shared memory. All other connections stay plain TCP.\n\n"
	      "  --report      at the end, list each connection on standard error, with its\n"
	      "                bytes by ring and by TCP, and the reason for TCP\n"
	      "  --folder DIR  also meet peers of other network namespaces that share DIR\n"
	      "  --library     print the path of the library, for LD_PRELOAD\n",
	      to);
}

/* --- the environment --- */

/* Returns NULL, or what is wrong with the library. */
static const char *find_library(char path[PATH_MAX])
{
	char found[PATH_MAX];

	if (!cli_program_find_library("rings/socket", PETAL_SOCKET_LIBRARY,
				      found) ||
	    realpath(found, path) == NULL) {
		strcpy(path, found);
		return "is missing";
	}
	return strpbrk(path, SEPARATORS) == NULL
		       ? NULL
		       : "has a blank or a colon in its path, which LD_PRELOAD cannot hold";
}

static bool is_preloaded(const char *list)
{
	const size_t length = strlen(PETAL_SOCKET_LIBRARY);

	for (const char *at = list;
	     (at = strstr(at, PETAL_SOCKET_LIBRARY)) != NULL; at++) {
		if ((at == list || strchr("/" SEPARATORS, at[-1]) != NULL) &&
		    strchr(SEPARATORS, at[length]) != NULL)
			return true;
	}
	return false;
}

/* Our library is the last one, so that the user's libraries see each call as before. */
static void preload(const char *command)
{
	const char *before = getenv("LD_PRELOAD"), *fault;
	char library[PATH_MAX], *list;
	struct cli_fit fit;

	cli_fit_judge(command, &fit);
	if (fit.obstacle != NULL)
		fprintf(stderr,
			"petal exec: '%s' %s, so it runs with plain TCP\n",
			fit.path, fit.obstacle);
	/* Otherwise the program's children may still use the library. */
	if (fit.is_foreign || (before != NULL && is_preloaded(before)))
		return;
	fault = find_library(library);
	if (fault != NULL) {
		fprintf(stderr,
			"petal exec: '%s' %s, so the program runs with plain TCP\n",
			library, fault);
	} else if (before == NULL || before[0] == '\0') {
		setenv("LD_PRELOAD", library, 1);
	} else if (asprintf(&list, "%s:%s", before, library) > 0) {
		setenv("LD_PRELOAD", list, 1);
		free(list);
	}
}

static bool set_folder(const char *folder)
{
	char path[PATH_MAX];
	struct stat file;
	int err = 0;

	if (realpath(folder, path) == NULL || stat(path, &file) < 0 ||
	    (S_ISDIR(file.st_mode) && access(path, W_OK | X_OK) < 0))
		err = errno;
	else if (!S_ISDIR(file.st_mode))
		err = ENOTDIR;
	if (err != 0)
		fprintf(stderr,
			"petal exec: --folder is '%s', expected a writable directory: %s\n",
			folder, strerrordesc_np(err));
	else if (strlen(path) > PETAL_SOCKET_FOLDER_MAX)
		fprintf(stderr,
			"petal exec: --folder is '%s', expected a path of at most %d bytes\n",
			path, PETAL_SOCKET_FOLDER_MAX);
	else
		return setenv(PETAL_SOCKET_ENV_FOLDER, path, 1) == 0;
	return false;
}

/* Returns the number of a process's seccomp filters, or 0 if the kernel does not tell. */
static long count_filters(const char *process, long *ret_parent)
{
	char text[256];
	long count = 0;
	FILE *status;

	snprintf(text, sizeof(text), "/proc/%s/status", process);
	status = fopen(text, "re");
	if (status == NULL)
		return 0;
	while (fgets(text, sizeof(text), status) != NULL) {
		const char *value = text + strcspn(text, "\t");

		if (strstr(text, "PPid:") == text)
			*ret_parent = strtol(value, NULL, 10);
		else if (strstr(text, "Seccomp_filters:") == text)
			count = strtol(value, NULL, 10);
	}
	fclose(status);
	return count;
}

/* A child must leave no pending signal, and must not be the first of a new namespace. */
static bool can_hide_a_child(void)
{
	struct stat own, next;
	sigset_t blocked;

	return sigprocmask(SIG_BLOCK, NULL, &blocked) == 0 &&
	       !sigismember(&blocked, SIGCHLD) &&
	       stat("/proc/self/ns/pid", &own) == 0 &&
	       stat("/proc/self/ns/pid_for_children", &next) == 0 &&
	       own.st_ino == next.st_ino;
}

/*
 * Tells the library that the seccomp filters allow its child. We fork for that only if our parent
 * has started us under the same filters, or if we fork anyway.
 */
static void test_filters(bool forks_anyway)
{
	const char *before = getenv(PETAL_SOCKET_ENV_MAY_FORK);
	long parent = 0, count = count_filters("self", &parent);
	int status = -1;
	char text[32];
	pid_t child;

	snprintf(text, sizeof(text), "%ld", parent);
	if (count == 0 || (before != NULL && strcmp(before, "1") == 0) ||
	    (!forks_anyway && count_filters(text, &parent) != count) ||
	    !can_hide_a_child())
		return;
	child = fork();
	if (child == 0) {
		/* Its death by SIGSYS should leave no core. */
		prctl(PR_SET_DUMPABLE, 0);
		child = (pid_t)syscall(SYS_clone, (long)CLONE_VFORK, 0L, 0L, 0L,
				       0L);
		_exit(child <= 0 || waitpid(child, NULL, __WALL) != child);
	}
	snprintf(text, sizeof(text), PETAL_SOCKET_TESTED "%ld", count);
	if (child > 0 && waitpid(child, &status, 0) == child && status == 0)
		setenv(PETAL_SOCKET_ENV_MAY_FORK, text, 1);
}

static int become(char **command)
{
	int err;

	execvp(command[0], command);
	err = errno;
	fprintf(stderr, "petal exec: cannot run '%s': %s\n", command[0],
		strerrordesc_np(err));
	return err == ENOENT ? NOT_FOUND : CANNOT_RUN;
}

/* --- the report --- */

/* The programs open the board by its path, so they inherit no descriptor. Returns ours, or -1. */
static int open_board(void)
{
	const struct petal_socket_board head = {
		.magic = PETAL_SOCKET_BOARD_MAGIC,
		.capacity = BOARD_ROWS,
	};
	int low = memfd_create(PETAL_SOCKET_BOARD,
			       MFD_CLOEXEC | MFD_ALLOW_SEALING);
	int fd = low < 0 ? -1 : fcntl(low, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	char self[16] = "", path[64];

	if (fd < 0)
		return -1;
	close(low);
	if (ftruncate(fd, sizeof(head) + BOARD_ROWS * sizeof(*head.rows)) < 0 ||
	    pwrite(fd, &head, sizeof(head), 0) < 0 ||
	    fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK) < 0 ||
	    readlink("/proc/self", self, sizeof(self) - 1) < 0)
		return -1;
	snprintf(path, sizeof(path), "/proc/%s/fd/%d", self, fd);
	return setenv(PETAL_SOCKET_ENV_REPORT, path, 1) == 0 ? fd : -1;
}

static void print_board(int board)
{
	char line[CLI_CONNECTIONS_LINE_BYTES];
	uint64_t lost;
	json_t *list = cli_connections_read(board, &lost), *end;
	struct cli_connections_table table =
		cli_connections_heading(list, line);
	size_t i;

	fprintf(stderr, "%s\n",
		json_array_size(list) > 0
			? line
			: "petal exec: the library has seen no TCP connection");
	json_array_foreach (list, i, end) {
		cli_connections_line(table, end, line);
		fprintf(stderr, "%s\n", line);
	}
	if (lost > 0)
		fprintf(stderr, "... and %" PRIu64 " later connections\n",
			lost);
	json_decref(list);
}

/* Passes signals on, and returns the program's status. As process 1, it also collects orphans. */
static int await(pid_t program, const sigset_t *all)
{
	siginfo_t info;
	int status;
	pid_t pid;

	for (;;) {
		if (sigwaitinfo(all, &info) < 0)
			continue;
		/* The terminal signals the program itself, but hangs up only on a leader. */
		if (info.si_signo != SIGCHLD && info.si_pid != program &&
		    (info.si_code != SI_KERNEL || info.si_signo == SIGALRM ||
		     (info.si_signo == SIGHUP && getsid(0) == getpid())))
			kill(program, info.si_signo);
		while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
			if (pid == program && !WIFSTOPPED(status))
				return status;
			/* After Ctrl-Z, the shell waits until we stop, too. */
			if (pid == program && WSTOPSIG(status) != SIGSTOP)
				raise(SIGSTOP);
		}
	}
}

static int end_alike(int status)
{
	const struct rlimit no_core = { 0, 0 };
	sigset_t one;

	if (WIFEXITED(status))
		return WEXITSTATUS(status);
	setrlimit(RLIMIT_CORE, &no_core);
	signal(WTERMSIG(status), SIG_DFL);
	sigemptyset(&one);
	sigaddset(&one, WTERMSIG(status));
	sigprocmask(SIG_UNBLOCK, &one, NULL);
	raise(WTERMSIG(status));
	return SIGNALLED + WTERMSIG(status);
}

static int run_and_report(char **command)
{
	const pid_t parent = getpid();
	int board = open_board(), status;
	void (*on_child)(int) = signal(SIGCHLD, SIG_DFL);
	sigset_t all, before;
	pid_t program;

	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before);
	program = board < 0 ? -1 : fork();
	if (program < 0) {
		fprintf(stderr, "petal exec: cannot prepare the report: %s\n",
			strerrordesc_np(errno));
		return CANNOT_RUN;
	}
	if (program == 0) {
		/* SIGKILL cannot be passed on. */
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		signal(SIGCHLD, on_child);
		sigprocmask(SIG_SETMASK, &before, NULL);
		_exit(getppid() == parent ? become(command) : CANNOT_RUN);
	}
	/* If the program closes a pipe, its other end must notice. */
	close(STDIN_FILENO);
	close(STDOUT_FILENO);
	status = await(program, &all);
	print_board(board);
	return end_alike(status);
}

/* --- the command --- */

/* Returns the index of COMMAND, whose own options are not ours. */
static int find_command(int argc, char **argv)
{
	int at = 1;

	for (; at < argc && argv[at][0] == '-'; at++) {
		if (strcmp(argv[at], "--") == 0)
			return at + 1;
		/* getopt takes the beginning of a name, too. */
		if (strlen(argv[at]) > 2 && at + 1 < argc &&
		    strncmp(argv[at], "--folder", strlen(argv[at])) == 0)
			at++;
	}
	return at;
}

static int print_library(void)
{
	char path[PATH_MAX];
	const char *fault = find_library(path);

	if (fault != NULL)
		fprintf(stderr, "petal exec: '%s' %s\n", path, fault);
	else
		puts(path);
	return fault != NULL;
}

int cli_exec(int argc, char **argv)
{
	const int at = find_command(argc, argv);
	bool has_report = false, asks_library = false;
	const char *folder = NULL;
	const struct cli_option options[] = {
		{ "report", .flag = &has_report },
		{ "folder", .text = &folder },
		{ "library", .flag = &asks_library },
		{ 0 },
	};
	int code = cli_option_read(at, argv, options, usage);

	if (code >= 0)
		return code;
	if (optind < at || asks_library == (at < argc)) {
		fputs("petal exec: expected either a command, as in 'petal exec -- redis-server', "
		      "or --library\n",
		      stderr);
		return 2;
	}
	if (asks_library)
		return print_library();
	if (folder != NULL && !set_folder(folder))
		return 2;
	preload(argv[at]);
	test_filters(has_report);
	return has_report ? run_and_report(argv + at) : become(argv + at);
}

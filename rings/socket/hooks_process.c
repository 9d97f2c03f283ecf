/* SPDX-License-Identifier: Apache-2.0 */

/* The calls that start a program, change or end this one, or jump out of a signal handler. */

#include <alloca.h>
#include <pthread.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "rings/socket/private.h"

HOOK(int, execve, const char *path, char *const *words, char *const *settings)
{
	process_exec();
	return REAL(execve)(path, words, settings);
}

HOOK(int, execveat, int folder, const char *path, char *const *words,
     char *const *settings, int flags)
{
	process_exec();
	return REAL(execveat)(folder, path, words, settings, flags);
}

HOOK(int, fexecve, int fd, char *const *words, char *const *settings)
{
	process_exec();
	return REAL(fexecve)(fd, words, settings);
}

HOOK(int, execv, const char *path, char *const *words)
{
	process_exec();
	return REAL(execv)(path, words);
}

HOOK(int, execvp, const char *name, char *const *words)
{
	process_exec();
	return REAL(execvp)(name, words);
}

HOOK(int, execvpe, const char *name, char *const *words, char *const *settings)
{
	process_exec();
	return REAL(execvpe)(name, words, settings);
}

/* Runs execl() and its kin by the function that takes an array. */
static int exec_list(__typeof__(&hook_execve) exec, bool has_settings,
		     const char *path, char *first, va_list *list)
{
	size_t count = 1;
	va_list copy;
	char **words;

	va_copy(copy, *list);
	for (char *word = first; word; word = va_arg(copy, char *))
		count++;
	va_end(copy);
	words = alloca(count * sizeof(*words));
	words[0] = first;
	for (size_t i = 1; i < count; i++)
		words[i] = va_arg(*list, char *);
	return exec(path, words,
		    has_settings ? va_arg(*list, char **) : environ);
}

#define HOOK_EXEC_LIST(name, exec, has_settings)                            \
	HOOK(int, name, const char *path, char *first, ...)                 \
	{                                                                   \
		va_list list;                                               \
		int result;                                                 \
                                                                            \
		va_start(list, first);                                      \
		result = exec_list(exec, has_settings, path, first, &list); \
		va_end(list);                                               \
		return result;                                              \
	}

HOOK_EXEC_LIST(execl, hook_execve, false)
HOOK_EXEC_LIST(execle, hook_execve, true)
HOOK_EXEC_LIST(execlp, hook_execvpe, false)

#define HOOK_SPAWN(name)                                                 \
	HOOK(int, name, pid_t *pid, const char *path,                    \
	     const posix_spawn_file_actions_t *actions,                  \
	     const posix_spawnattr_t *attributes, char *const *words,    \
	     char *const *settings)                                      \
	{                                                                \
		process_spawn();                                         \
		return REAL(name)(pid, path, actions, attributes, words, \
				  settings);                             \
	}

HOOK_SPAWN(posix_spawn)
HOOK_SPAWN(posix_spawnp)

HOOK(int, posix_spawn_file_actions_adddup2, posix_spawn_file_actions_t *actions,
     int fd, int target)
{
	if (target)
		slot_bequeath(fd);
	else
		slot_hand_over(fd, PETAL_SOCKET_SHARED);
	return REAL(posix_spawn_file_actions_adddup2)(actions, fd, target);
}

HOOK(int, system, const char *command)
{
	process_spawn();
	return REAL(system)(command);
}

HOOK(FILE *, popen, const char *command, const char *mode)
{
	process_spawn();
	return REAL(popen)(command, mode);
}

HOOK(void, _exit, int status)
{
	process_exit();
	REAL(_exit)(status);
}

HOOK(void, _Exit, int status)
{
	process_exit();
	REAL(_Exit)(status);
}

HOOK(int, pthread_create, pthread_t *thread, const pthread_attr_t *attributes,
     void *(*run)(void *), void *argument)
{
	int error = REAL(pthread_create)(thread, attributes, run, argument);

	if (!error && process_ready()) {
		filter_allows_threads();
		filter_try();
	}
	return error;
}

HOOK(int, mlockall, int flags)
{
	process_lock_memory();
	return REAL(mlockall)(flags);
}

/* libc repeats a change of user in each thread, and aborts if the results differ. */
#define HOOK_ALONE(name, arguments, ...)            \
	HOOK(int, name, __VA_ARGS__)                \
	{                                           \
		return ALONE(REAL(name) arguments); \
	}

HOOK_ALONE(setuid, (a), uid_t a)
HOOK_ALONE(setgid, (a), gid_t a)
HOOK_ALONE(seteuid, (a), uid_t a)
HOOK_ALONE(setegid, (a), gid_t a)
HOOK_ALONE(setreuid, (a, b), uid_t a, uid_t b)
HOOK_ALONE(setregid, (a, b), gid_t a, gid_t b)
HOOK_ALONE(setresuid, (a, b, c), uid_t a, uid_t b, uid_t c)
HOOK_ALONE(setresgid, (a, b, c), gid_t a, gid_t b, gid_t c)
HOOK_ALONE(setgroups, (count, groups), size_t count, const gid_t *groups)
HOOK_ALONE(initgroups, (user, group), const char *user, gid_t group)
HOOK_ALONE(capset, (head, sets), void *head, const void *sets)
HOOK_ALONE(setns, (fd, type), int fd, int type)
HOOK_ALONE(unshare, (flags), int flags)

/* The rest is for handlers without a relay, which may run while a lock is held. */

HOOK(void, pthread_exit, void *result)
{
	lock_abandon();
	REAL(pthread_exit)(result);
}

HOOK(void, thrd_exit, int result)
{
	lock_abandon();
	REAL(thrd_exit)(result);
}

HOOK(int, setcontext, const void *context)
{
	lock_abandon();
	return REAL(setcontext)(context);
}

#define HOOK_JUMP(name)                                                \
	HOOK(void, name, void *place, int value)                       \
	{                                                              \
		lock_abandon();                                        \
		petal_store(&signal_depth, 0, PETAL_SEQ_CST(HANDLER)); \
		REAL(name)(place, value);                              \
	}

HOOK_JUMP(longjmp)
HOOK_JUMP(_longjmp)
HOOK_JUMP(siglongjmp)
HOOK_JUMP(__longjmp_chk)

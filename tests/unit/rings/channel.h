/* SPDX-License-Identifier: Apache-2.0 */
#ifndef PETAL_TESTS_UNIT_RINGS_CHANNEL_H
#define PETAL_TESTS_UNIT_RINGS_CHANNEL_H

/**
 * DOC: channel - what the tests of rings/channel.h share
 *
 * Each has a /dev/shm of its own where the kernel allows it, because a channel has a name there,
 * and because it can be full, read-only or another user's only so.
 */

#include "tests/check.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "rings/channel.h"

/* Ends a hang, and is no measurement. */
#define PATIENCE PETAL_S(60)

static char user_folder[64];

static inline void word_write(const char *path, const char *word)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	if (write(fd, word, strlen(word)) < 0)
		print_message("%s: %s\n", path, petal_strerror(errno));
	close(fd);
}

/* As the same user, so that the folder's name stays. */
static inline bool namespaces_enter(void)
{
	unsigned uid = geteuid();
	char map[64];

	if (uid == 0)
		return unshare(CLONE_NEWNS) == 0;
	if (unshare(CLONE_NEWUSER | CLONE_NEWNS))
		return false;
	snprintf(map, sizeof(map), "%u %u 1", uid, uid);
	word_write("/proc/self/uid_map", map);
	return geteuid() == uid;
}

/* Whether /dev/shm is ours alone. @size: as for mount(8). */
static inline bool shm_mount(const char *options)
{
	return mount("petal", "/dev/shm", "tmpfs", 0, options) == 0;
}

static inline bool shm_is_ours(void)
{
	snprintf(user_folder, sizeof(user_folder), "/dev/shm/petalith.%u",
		 geteuid());
	return namespaces_enter() &&
	       mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0 &&
	       shm_mount("size=256m,mode=1777");
}

static inline struct petal_channel *channel_of(const char *name,
					       enum petal_channel_role role)
{
	struct petal_channel *channel = NULL;

	assert_ok(petal_channel_open(name, role, NULL, &channel));
	return channel;
}

/* A program of its own; it may use assertions, which end it with a message. */
static inline pid_t start(void (*run)(uint64_t), uint64_t argument)
{
	pid_t child = fork();

	assert_true(child >= 0);
	if (child != 0)
		return child;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	/* Or it would go on with the next test. */
	setenv("CMOCKA_TEST_ABORT", "1", 1);
	run(argument);
	_exit(0);
}

static inline void reap(pid_t child)
{
	int status = -1;

	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

/* One that was done, or was killed; not one that failed. */
static inline void reap_killed(pid_t child)
{
	int status;

	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(status == 0 ||
		    (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL));
}

static inline void kill_one(pid_t child)
{
	kill(child, SIGKILL);
	reap_killed(child);
}

static inline void number_send(struct petal_channel *channel, uint64_t number)
{
	assert_ok(
		petal_channel_send(channel, &number, sizeof(number), PATIENCE));
}

static inline uint64_t number_next(struct petal_channel *channel)
{
	struct petal_channel_message message;
	uint64_t number;

	assert_ok(petal_channel_next(channel, &message, PATIENCE));
	assert_int_equal(message.length, sizeof(number));
	memcpy(&number, message.bytes, sizeof(number));
	return number;
}

#endif

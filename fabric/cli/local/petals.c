/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/local/petals.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "fabric/program/access.h"
#include "fabric/program/program.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/calls.h"

#define STOP_NS PETAL_S(5)
/*
 * In a minute. Who is killed now and then goes on, as by --chaos; who dies whenever he is
 * started has used them up before it is over.
 */
#define RESTARTS 30u
#define AGAIN_NS PETAL_S(10) /* after that */
#define JOURNAL_BYTES_LEAST (UINT64_C(64) << 20)
/* These journals limit no ring. The smaller one takes rings of less than half its size. */
#define JOURNAL_BYTES_GROWING (UINT64_C(65) << 20)
#define JOURNAL_BYTES_MOST (UINT64_C(80) << 20)

int cli_petals_fail(struct cli_petals *petals, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(petals->error, sizeof(petals->error), format, args);
	va_end(args);
	return -1;
}

static int start(struct cli_petals *petals, struct cli_petal *petal)
{
	/* Its configuration cannot say every path, but can say those from here. */
	const char *argv[] = { petals->petald,
			       "--config",
			       petal->config,
			       "--directory",
			       petals->dir,
			       "--allow-same-host",
			       NULL };
	struct petal_supervisor_pass log = { .to = STDERR_FILENO };
	struct petal_supervisor_spec spec = {
		.name = petal->name,
		.argv = argv,
		.restart = { .policy = PETAL_RESTART_PERMANENT,
			     .restarts_max = RESTARTS,
			     .window_ns = PETAL_S(60),
			     .backoff_ns = PETAL_MS(50),
			     .backoff_max_ns = PETAL_S(1) },
		.fds = &log,
		.fd_count = 1,
	};
	int err;

	log.from = open(petal->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC,
			0600);
	if (log.from < 0)
		return cli_petals_fail(petals, "cannot write '%s': %s",
				       petal->log, strerrordesc_np(errno));
	cli_petal_skip_log(petal);
	err = petal_supervisor_start(petals->supervisor, &spec, &petal->child);
	close(log.from);
	return err < 0 ? cli_petals_fail(petals, "cannot start '%s': %s",
					 petals->petald, petal_strerror(err))
		       : 0;
}

/* A later split needs fronts. But petald cannot start one without a pidfd. */
static bool can_have_fronts(void)
{
	int fd = petal_pidfd_open(getpid());

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

int cli_petals_open(struct cli_petals *petals, const char *dir,
		    const char *provider, const char *address,
		    uint64_t ring_bytes)
{
	char reason[CLI_ACCESS_BYTES];

	*petals = (struct cli_petals){
		.provider = provider,
		.address = address,
		.has_fronts = can_have_fronts(),
		.journal_bytes = ring_bytes < JOURNAL_BYTES_LEAST / 2
					 ? JOURNAL_BYTES_LEAST
					 : JOURNAL_BYTES_MOST,
		.keeps_journals = ring_bytes == 0,
	};
	if (ring_bytes == 0)
		petals->journal_bytes = JOURNAL_BYTES_GROWING;
	/* petald goes there first, and so needs the path from / on. */
	if (dir[0] != '/' && realpath(dir, petals->dir) == NULL)
		return cli_petals_fail(petals, "cannot find '%s': %s", dir,
				       strerrordesc_np(errno));
	if (dir[0] == '/')
		snprintf(petals->dir, sizeof(petals->dir), "%s", dir);
	if (cli_access_refused(dir, reason))
		return cli_petals_fail(petals, "%s", reason);
	petals->lock_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (petals->lock_fd < 0)
		return cli_petals_fail(petals, "cannot open '%s': %s", dir,
				       strerrordesc_np(errno));
	/* is_locked() of another process holds the lock for a moment. */
	if (cli_petal_lock(petals->lock_fd, 200) < 0)
		return cli_petals_fail(
			petals,
			"'%s' is in use: another process runs it "
			"already",
			dir);
	for (unsigned i = 0; i < CLI_PETALS; i++) {
		const char name[] = { (char)('a' + i), '\0' };

		if (cli_petal_init(&petals->at[i], petals->dir, name) < 0)
			return cli_petals_fail(
				petals, "the path '%.300s' is too long", dir);
	}
	if (!cli_program_beside("petald", petals->petald))
		return cli_petals_fail(petals, CLI_PROGRAM_NO_PETALD,
				       petals->petald);
	return cli_petals_settle(petals);
}

int cli_petals_start(struct cli_petals *petals)
{
	static const struct petal_supervisor_options options = {
		.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
		.children_max = CLI_PETALS,
	};
	int err = petal_supervisor_open(&options, &petals->supervisor);

	if (err < 0)
		return cli_petals_fail(petals, "cannot start a supervisor: %s",
				       petal_strerror(err));
	for (unsigned i = 0; i < CLI_PETALS; i++) {
		if (start(petals, &petals->at[i]) < 0)
			return -1;
	}
	return 0;
}

static int note(struct cli_petals *petals,
		const struct petal_supervisor_event *event)
{
	struct cli_petal *petal = &petals->at[event->name[0] - 'a'];

	switch (event->type) {
	case PETAL_SUPERVISOR_STARTED:
	case PETAL_SUPERVISOR_RESTARTED:
		petal->pid = event->pid;
		return 0;
	case PETAL_SUPERVISOR_EXITED:
		if (event->status < 0 && event->pid == 0)
			return cli_petals_fail(petals,
					       "cannot start petald '%s': %s",
					       petal->name,
					       petal_strerror(event->status));
		/* Killed is what is done to them; anything else is theirs. */
		if (event->signal != 0)
			return 0;
		cli_petal_last_error(petal, petals->error);
		cli_petal_skip_log(petal);
		return -1;
	case PETAL_SUPERVISOR_GAVE_UP:
		petal->again_ns =
			petal_clock_after_ns(petal_clock_now_ns(), AGAIN_NS);
		return cli_petals_fail(
			petals,
			"petald '%s' ends again and again: see '%.300s'",
			petal->name, petal->log);
	default:
		return 0;
	}
}

int cli_petals_poll(struct cli_petals *petals)
{
	struct petal_supervisor_event events[8];
	int count = petal_supervisor_poll(petals->supervisor, events, 8);
	uint64_t now_ns = petal_clock_now_ns();
	int err = 0;

	for (int i = 0; i < count; i++) {
		if (note(petals, &events[i]) < 0)
			err = -1;
	}
	for (unsigned i = 0; i < CLI_PETALS; i++) {
		struct cli_petal *petal = &petals->at[i];

		if (petal->again_ns == 0 || now_ns < petal->again_ns)
			continue;
		petal->again_ns = 0;
		if (start(petals, petal) == 0)
			continue;
		petal->again_ns = petal_clock_after_ns(now_ns, AGAIN_NS);
		err = -1;
	}
	return err;
}

static bool is_locked(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool is_free = fd < 0 || flock(fd, LOCK_SH | LOCK_NB) == 0;

	if (fd >= 0)
		close(fd);
	return !is_free;
}

bool cli_petals_await(const char *dir, uint64_t deadline_ns)
{
	const struct timespec pause = { .tv_nsec = (long)PETAL_MS(50) };

	while (!is_locked(dir)) {
		if (petal_clock_now_ns() >= deadline_ns)
			return false;
		nanosleep(&pause, NULL);
	}
	return true;
}

static void stop(struct cli_petals *petals)
{
	struct petal_supervisor_event events[8];
	struct pollfd wait = { .fd = petal_supervisor_fd(petals->supervisor),
			       .events = POLLIN };

	petal_supervisor_stop(petals->supervisor, STOP_NS);
	while (petal_supervisor_count(petals->supervisor) > 0) {
		poll(&wait, 1, -1);
		petal_supervisor_poll(petals->supervisor, events, 8);
	}
	petal_supervisor_close(petals->supervisor);
	petals->supervisor = NULL;
}

void cli_petals_close(struct cli_petals *petals)
{
	if (petals->supervisor != NULL)
		stop(petals);
	if (petals->lock_fd > 0)
		close(petals->lock_fd);
	petals->lock_fd = 0;
}

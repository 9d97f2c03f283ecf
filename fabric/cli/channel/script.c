/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/cli/channel/script.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/time.h>
#include <unistd.h>

#include "fabric/cli/pipeline/text.h"
#include "fabric/program/signals.h"
#include "rings/channel/far.h"

#define SIGNALLED 128 /* plus the signal's number: a shell's exit status */
#define REPEAT_NS PETAL_S(60)

/* For the signal handler. */
static volatile sig_atomic_t caught, is_opening_far;
static struct petal_channel *volatile interrupted;
static int stop_fd = -1;
static char far_sentence[512];

static void on_end(int number)
{
	int before = errno;

	/* Nothing interrupts an open, and nothing is sent yet. The router removes the stub. */
	if (is_opening_far)
		_exit(SIGNALLED + number);
	caught = number;
	eventfd_write(stop_fd, 1);
	if (interrupted != NULL)
		petal_channel_interrupt(interrupted);
	errno = before;
}

/* The library says nothing during an open, so a tick of the timer does. */
static void on_other(int number)
{
	static volatile sig_atomic_t ticks;
	int before = errno;

	if (number == SIGALRM && is_opening_far &&
	    ++ticks == CLI_SCRIPT_SILENCE_NS / PETAL_S(1) &&
	    write(STDERR_FILENO, far_sentence, strlen(far_sentence)) < 0)
		errno = before;
}

/* Handlers instead of SIG_IGN, which a command would inherit. */
static int catch_signals(void)
{
	static const int ends[] = { SIGINT, SIGTERM, SIGHUP };
	static const int others[] = { SIGALRM, SIGPIPE, SIGXFSZ };
	const struct itimerval tick = { { .tv_sec = 1 }, { .tv_sec = 1 } };
	const struct sigaction end = { .sa_handler = on_end };
	const struct sigaction other = { .sa_handler = on_other };

	stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (stop_fd < 0)
		return -errno;
	for (unsigned i = 0; i < 3; i++) {
		if (ends[i] != SIGHUP || !petal_signals_ignored(SIGHUP))
			sigaction(ends[i], &end, NULL);
		sigaction(others[i], &other, NULL);
	}
	return setitimer(ITIMER_REAL, &tick, NULL) < 0 ? -errno : 0;
}

int cli_script_signal(void)
{
	return caught;
}

void cli_script_say(const struct cli_script *script, const char *format, ...)
{
	char text[2 * PATH_MAX], escaped[4 * sizeof(text)] = "";
	FILE *out = fmemopen(escaped, sizeof(escaped), "w");
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	/* The sentence may quote a peer or a file, and goes out in one write. */
	if (out != NULL) {
		cli_text_print(out, text, strlen(text), false);
		fclose(out);
	}
	fprintf(stderr, "%s: %s\n", script->command,
		out != NULL ? escaped : "out of memory");
}

bool cli_script_may_speak(struct cli_script *script)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (script->said_ns != 0 && now_ns - script->said_ns < REPEAT_NS)
		return false;
	script->said_ns = now_ns;
	return true;
}

int cli_script_wait(struct cli_script *script,
		    int (*attempt)(struct cli_script *script, void *self,
				   uint64_t timeout_ns),
		    void *self)
{
	uint64_t timeout_ns = script->timeout_ns;
	int err;

	if (caught != 0)
		return -EINTR;
	if (timeout_ns <= CLI_SCRIPT_SILENCE_NS)
		return attempt(script, self, timeout_ns);
	err = attempt(script, self, CLI_SCRIPT_SILENCE_NS);
	if (err != -ETIMEDOUT)
		return err;
	if (cli_script_may_speak(script))
		cli_script_say(script, "still waiting: %s",
			       petal_channel_explain(script->channel, err));
	if (timeout_ns != PETAL_CHANNEL_FOREVER)
		timeout_ns -= CLI_SCRIPT_SILENCE_NS;
	return attempt(script, self, timeout_ns);
}

/* Returns -ETIMEDOUT when all events are told. */
static int events_tell(struct cli_script *script)
{
	struct petal_channel_event event = { .size = sizeof(event) };
	int err;

	while ((err = petal_channel_next_event(script->channel, &event, 0)) ==
	       0) {
		char peer[64] = "a program of another host";

		if (event.pid != 0)
			snprintf(peer, sizeof(peer), "%s (PID %u)",
				 event.program, event.pid);
		cli_script_say(script, "%s has %s; peers: %u", peer,
			       event.change == PETAL_CHANNEL_JOINED ? "joined"
								    : "left",
			       event.peers);
	}
	return err;
}

static int try_next_with_events(struct cli_script *script, void *message,
				uint64_t timeout_ns)
{
	uint64_t end_ns =
		petal_clock_after_ns(petal_clock_now_ns(), timeout_ns);
	void *context;
	int err;

	do {
		uint64_t now_ns = petal_clock_now_ns();

		err = events_tell(script);
		if (err != -EINTR)
			err = petal_channel_next(script->channel, message, 0);
		if (err == -ETIMEDOUT && now_ns < end_ns)
			err = petal_channel_set_wait(script->set,
						     end_ns - now_ns, &context);
	} while (err > 0);
	return err;
}

static int try_next(struct cli_script *script, void *message,
		    uint64_t timeout_ns)
{
	return petal_channel_next(script->channel, message, timeout_ns);
}

int cli_script_next(struct cli_script *script,
		    struct petal_channel_message *ret_message)
{
	return cli_script_wait(script,
			       script->set ? try_next_with_events : try_next,
			       ret_message);
}

int cli_script_fail(struct cli_script *script, int err)
{
	if (err == -EINTR && caught != 0)
		return SIGNALLED + caught;
	cli_script_say(script, "%s",
		       petal_channel_explain(script->channel, err));
	return 1;
}

static int try_peers(struct cli_script *script, void *self, uint64_t timeout_ns)
{
	(void)self;
	return petal_channel_peers(script->channel, script->peers, timeout_ns);
}

int cli_script_catch(struct cli_script *script)
{
	int err = catch_signals();

	if (err < 0)
		cli_script_say(script, "cannot wait for signals: %s",
			       petal_strerror(err));
	script->stop_fd = stop_fd;
	return err < 0;
}

int cli_script_open(struct cli_script *script)
{
	int err;

	if (script->peers > 0 && strstr(script->name, "@*") != NULL) {
		cli_script_say(script,
			       "--wait cannot count the programs of all "
			       "nodes: expected the name of one node");
		return 2;
	}
	snprintf(far_sentence, sizeof(far_sentence),
		 "%s: still waiting: the router of this host has not answered "
		 "the request to open the channel\n",
		 script->command);
	is_opening_far = strchr(script->name, '@') != NULL;
	if (cli_script_catch(script) != 0)
		return 1;
	err = petal_channel_open_with(script->name, script->role,
				      &script->setup, &script->channel);
	is_opening_far = false;
	if (err < 0) {
		cli_script_fail(script, err);
		return err == -EINVAL || err == -ENAMETOOLONG ? 2 : 1;
	}
	/* A mistyped node must neither hang a script, nor leave messages behind. */
	if (petal_far_is_sought(script->channel)) {
		cli_script_say(script,
			       script->peers > 0 ? "still waiting: %s"
						 : "%s (--wait 1 waits for it)",
			       petal_channel_explain(script->channel,
						     -ETIMEDOUT));
		if (script->peers == 0)
			return 1;
		script->said_ns = petal_clock_now_ns();
	}
	interrupted = script->channel;
	if (script->tells_events)
		err = petal_channel_set_open(
			script->setup.flags & PETAL_CHANNEL_SPIN, &script->set);
	if (script->set != NULL)
		err = petal_channel_set_add(
			script->set, script->channel,
			PETAL_CHANNEL_READABLE | PETAL_CHANNEL_EVENTS, NULL);
	if (err == 0 && script->peers > 0)
		err = cli_script_wait(script, try_peers, NULL);
	return err < 0 ? cli_script_fail(script, err) : 0;
}

void cli_script_close(struct cli_script *script, bool is_finished)
{
	interrupted = NULL;
	petal_channel_set_close(script->set);
	script->set = NULL;
	if (is_finished)
		petal_channel_close(script->channel);
	else
		petal_channel_abort(script->channel);
	script->channel = NULL;
	/* Later commands may write to the same pipe. */
	if (script->pipe_bytes > 0)
		fcntl(STDOUT_FILENO, F_SETPIPE_SZ, script->pipe_bytes);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One loop moves bytes both ways until the program has ended, or, if it is kept,
 * until it has answered with a line: so neither can wait for the other with full
 * pipes. What goes wrong ends in give_up(), which leaves no process behind.
 */
#include "fabric/cli/pipeline/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "fabric/cli/pipeline/lookup.h"
#include "fabric/cli/pipeline/remains.h"
#include "shm/clock.h"

/* A kept program that waits for a message has read it after this time. */
#define READ_NS PETAL_MS(10)

/*
 * petal put removes the newline of each line. The shell's read fails for such a line, so
 * "while read" would skip the message and exit with 0. This function accepts the line. Adding a
 * newline instead would change the result of programs such as sha256sum.
 */
#define READ_LAST_LINE                                                     \
	"read() { builtin read \"$@\" && return; local _status=$? _word; " \
	"[[ $* != -r ]] || set --; for _word in \"${@:-REPLY}\"; do "      \
	"case $_word in -r | -a | -ra | -ar) ;; -*) break ;; "             \
	"*) [[ -z ${!_word-} ]] || return 0 ;; esac; done; return $_status; }; "

enum { PART_NAME, PART_BLANK, PART_MESSAGE, PART_NEWLINE, PARTS };

static const struct petal_supervisor_options one_child = {
	.strategy = PETAL_SUPERVISOR_ONE_FOR_ONE,
	.children_max = 1,
};

static bool is_named(const struct cli_filter *filter)
{
	return filter->options.kept == CLI_FILTER_KEPT_NAMED;
}

/* The name of an answer does not count as output. */
static uint32_t room(const struct cli_filter *filter)
{
	return filter->options.bytes_max +
	       (is_named(filter) ? CLI_FILTER_NAME_BYTES : 0);
}

int cli_filter_open(const struct cli_filter_options *options,
		    struct cli_filter *ret_filter)
{
	bool may_read = options->kept == CLI_FILTER_KEPT_NO &&
			strstr(options->command, "read") != NULL;
	char *script;

	*ret_filter =
		(struct cli_filter){ .options = *options, .input_fd = -1 };
	for (unsigned i = 0; i < options->output_count; i++) {
		ret_filter->outputs[i].fd = -1;
		ret_filter->outputs[i].bytes = malloc(room(ret_filter) + 1);
		if (ret_filter->outputs[i].bytes == NULL)
			return -ENOMEM;
	}
	if (asprintf(&script, "%s%s", may_read ? READ_LAST_LINE : "",
		     options->command) < 0)
		return -ENOMEM;
	ret_filter->script = script;
	return petal_supervisor_open(&one_child, &ret_filter->supervisor);
}

/* Pipes. */

static void close_pipes(struct cli_filter *filter)
{
	if (filter->input_fd >= 0)
		close(filter->input_fd);
	filter->input_fd = -1;
	for (unsigned i = 0; i < filter->options.output_count; i++) {
		if (filter->outputs[i].fd >= 0)
			close(filter->outputs[i].fd);
		filter->outputs[i].fd = -1;
	}
}

/* Ours does not block; the program's end does, as programs expect. */
static int open_pipe(int *ret_ours, int *ret_theirs, bool we_write)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	*ret_ours = ends[we_write ? 1 : 0];
	*ret_theirs = ends[we_write ? 0 : 1];
	return fcntl(*ret_ours, F_SETFL, O_NONBLOCK) < 0 ? -errno : 0;
}

static int start(struct cli_filter *filter)
{
	const char *argv[] = { CLI_SHELL, filter->script, NULL };
	struct petal_supervisor_pass fds[1 + CLI_FILTER_OUTPUTS_MAX];
	struct petal_supervisor_spec spec = {
		.name = "filter",
		.argv = argv,
		.restart = { .policy = PETAL_RESTART_TEMPORARY },
		.fds = fds,
	};
	int err;

	/* A kept one may have answered, and ended. */
	close_pipes(filter);
	filter->pid = 0;
	filter->has_answered = false;
	cli_remains_mark(++filter->starts);
	err = open_pipe(&filter->input_fd, &fds[0].from, true);
	fds[0].to = STDIN_FILENO;
	spec.fd_count = err == 0 ? 1 : 0;
	for (unsigned i = 0; err == 0 && i < filter->options.output_count;
	     i++) {
		err = open_pipe(&filter->outputs[i].fd, &fds[i + 1].from,
				false);
		fds[i + 1].to = is_named(filter) ? 3
				: i == 0         ? STDOUT_FILENO
						 : (int)i + 2;
		spec.fd_count += err == 0;
	}
	if (err == 0)
		err = petal_supervisor_start(filter->supervisor, &spec,
					     &filter->child);
	for (unsigned i = 0; i < spec.fd_count; i++)
		close(fds[i].from);
	if (err < 0)
		close_pipes(filter);
	return err;
}

/* Ends. */

static void note_events(struct cli_filter *filter)
{
	struct petal_supervisor_event events[4];
	int count = petal_supervisor_poll(filter->supervisor, events, 4);

	for (int i = 0; i < count; i++) {
		if (events[i].type == PETAL_SUPERVISOR_STARTED)
			filter->pid = events[i].pid;
		if (events[i].type == PETAL_SUPERVISOR_EXITED)
			filter->status = events[i].signal != 0
						 ? 128 + events[i].signal
						 : events[i].status;
		if (events[i].type == PETAL_SUPERVISOR_ENDED)
			filter->child = 0;
	}
}

/* It and its process group; its own end is told by the supervisor. */
static void end(struct cli_filter *filter)
{
	struct pollfd wait = { .fd = petal_supervisor_fd(filter->supervisor),
			       .events = POLLIN };

	note_events(filter);
	if (filter->child != 0) {
		if (filter->pid > 0)
			kill(-filter->pid, SIGKILL);
		petal_supervisor_stop_child(filter->supervisor, filter->child,
					    0);
	}
	while (filter->child != 0) {
		poll(&wait, 1, -1);
		note_events(filter);
	}
	close_pipes(filter);
}

static int give_up(struct cli_filter *filter, int err, const char *reason)
{
	filter->err = err;
	snprintf(filter->reason, sizeof(filter->reason), "%s", reason);
	end(filter);
	cli_remains_end(CLI_REMAINS_WORKER, filter->starts);
	return 1;
}

static int judge(struct cli_filter *filter)
{
	close_pipes(filter);
	if (filter->status == 0)
		return 0;
	filter->err = -ECHILD;
	snprintf(filter->reason, sizeof(filter->reason),
		 filter->status > 128 ? "ended by signal %d" : "exit status %d",
		 filter->status > 128 ? filter->status - 128 : filter->status);
	return 1;
}

/* Moving bytes. */

/* The number of bytes that may go into the pipe now. */
static uint32_t unsent(const struct cli_filter_feed *feed)
{
	return feed->total - feed->holds - feed->sent;
}

static ssize_t write_some(const struct cli_filter *filter)
{
	const struct cli_filter_feed *feed = &filter->feed;
	struct iovec parts[PARTS];
	size_t skip = feed->sent;

	for (unsigned i = 0; i < PARTS; i++) {
		size_t length = feed->parts[i].iov_len;
		size_t done = skip < length ? skip : length;

		parts[i].iov_base = (char *)feed->parts[i].iov_base + done;
		parts[i].iov_len = length - done;
		skip -= done;
	}
	return writev(filter->input_fd, parts, PARTS - feed->holds);
}

static void feed(struct cli_filter *filter)
{
	struct cli_filter_feed *feed = &filter->feed;

	while (unsent(feed) > 0) {
		ssize_t n = write_some(filter);

		if (n < 0 && errno == EAGAIN)
			return;
		/* It does not want to read: that is its right. */
		feed->sent += n < 0 ? unsent(feed) : (uint32_t)n;
	}
	if (!filter->options.kept && filter->input_fd >= 0) {
		close(filter->input_fd);
		filter->input_fd = -1;
	}
}

static uint32_t left(const struct cli_filter *filter)
{
	uint32_t used = 0;

	for (unsigned i = 0; i < filter->options.output_count; i++)
		used += filter->outputs[i].length;
	return room(filter) - used;
}

/* 0, or -EMSGSIZE. */
static int drain(struct cli_filter *filter)
{
	for (unsigned i = 0; i < filter->options.output_count; i++) {
		struct cli_filter_output *output = &filter->outputs[i];
		ssize_t n = 1;

		while (output->fd >= 0 && n > 0) {
			/* One more than allowed, to see that there is more. */
			n = read(output->fd, output->bytes + output->length,
				 left(filter) + 1);
			if (n > 0 && (uint32_t)n > left(filter))
				return -EMSGSIZE;
			output->length += n > 0 ? (uint32_t)n : 0;
			if (n == 0) {
				close(output->fd);
				output->fd = -1;
			}
		}
	}
	return 0;
}

static void await(struct cli_filter *filter, uint64_t deadline_ns)
{
	struct pollfd fds[2 + CLI_FILTER_OUTPUTS_MAX];
	uint64_t now_ns = petal_clock_now_ns();
	struct timespec timeout = petal_clock_timespec(
		now_ns < deadline_ns ? deadline_ns - now_ns : 0);
	nfds_t count = 0;

	fds[count++] =
		(struct pollfd){ .fd = petal_supervisor_fd(filter->supervisor),
				 .events = POLLIN };
	if (unsent(&filter->feed) > 0)
		fds[count++] = (struct pollfd){ .fd = filter->input_fd,
						.events = POLLOUT };
	for (unsigned i = 0; i < filter->options.output_count; i++)
		fds[count++] = (struct pollfd){ .fd = filter->outputs[i].fd,
						.events = POLLIN };
	ppoll(fds, count, &timeout, NULL);
}

/* The answers of a kept program. */

/* The number of bytes in the pipe that the program has not read. */
static uint32_t unread(const struct cli_filter *filter)
{
	int count;

	return ioctl(filter->input_fd, FIONREAD, &count) < 0 ? 0
							     : (uint32_t)count;
}

static bool has_read_nothing(const struct cli_filter *filter)
{
	return unread(filter) >= filter->feed.sent;
}

/*
 * A program that does not read its message may still work on the last one, whose answer was then a
 * stray line. Such a program writes the late result, and reads at once. Nobody outside can see
 * which of the two came first. So this function takes the message out of the pipe, and feed()
 * writes it again without the newline. A line that comes before the newline is no answer.
 */
static void hold_newline(struct cli_filter *filter)
{
	static char back[64 << 10];
	struct cli_filter_feed *feed = &filter->feed;
	char path[32];
	ssize_t n;
	int fd;

	feed->late_ns = PETAL_CLOCK_NEVER;
	if (feed->total < 2 || feed->sent > sizeof(back) ||
	    unread(filter) != feed->sent)
		return;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", filter->input_fd);
	fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return;
	n = read(fd, back, sizeof(back));
	explicit_bzero(back, sizeof(back));
	close(fd);
	feed->holds = n > 0;
	feed->sent -= n > 0 ? (uint32_t)n : 0;
}

static int refuse_surplus(struct cli_filter *filter)
{
	if (filter->has_answered)
		filter->surplus = CLI_FILTER_SURPLUS_LATE;
	return give_up(filter, -EBADMSG, "answered with more than one line");
}

/* Removes the name from an answer. Returns false if the answer has not the right name. */
static bool cut_name(struct cli_filter *filter)
{
	const struct iovec *name = &filter->feed.parts[PART_NAME];
	struct cli_filter_output *output = &filter->outputs[0];
	uint32_t cut = (uint32_t)name->iov_len;

	if (output->length < cut ||
	    memcmp(output->bytes, name->iov_base, cut) != 0 ||
	    (output->length > cut && output->bytes[cut++] != ' '))
		return false;
	output->length -= cut;
	memmove(output->bytes, output->bytes + cut, output->length);
	return true;
}

/* Judges an output that has a newline. Returns as cli_filter_wait(). */
static int take_answer(struct cli_filter *filter)
{
	struct cli_filter_output *output = &filter->outputs[0];
	const uint8_t *last = output->bytes + output->length - 1;

	if (!is_named(filter) && has_read_nothing(filter)) {
		if (filter->has_answered)
			return refuse_surplus(filter);
		filter->surplus = CLI_FILTER_SURPLUS_EARLY;
		output->length = 0;
		return CLI_FILTER_WORKS;
	}
	if (filter->feed.sent < filter->feed.total ||
	    memchr(output->bytes, '\n', output->length) != last)
		return refuse_surplus(filter);
	output->length--;
	if (is_named(filter) && !cut_name(filter))
		return give_up(filter, -EBADMSG,
			       "answer does not begin with the name of its "
			       "message");
	if (output->length > filter->options.bytes_max)
		return give_up(filter, -EMSGSIZE, "wrote too much");
	filter->has_answered = true;
	return 0;
}

void cli_filter_idle(struct cli_filter *filter)
{
	for (unsigned i = 0; i < filter->options.output_count; i++)
		filter->outputs[i].length = 0;
	if (filter->options.kept && filter->child != 0 &&
	    (drain(filter) < 0 || filter->outputs[0].length > 0)) {
		refuse_surplus(filter);
		filter->outputs[0].length = 0;
	}
}

static void set_feed(struct cli_filter *filter, const char *name,
		     const void *bytes, uint32_t length)
{
	bool named = is_named(filter), kept = filter->options.kept;
	struct cli_filter_feed *feed = &filter->feed;

	*feed = (struct cli_filter_feed){
		.parts = {
			[PART_NAME] = { (char *)name, named ? strlen(name) : 0 },
			[PART_BLANK] = { (char *)" ", named },
			[PART_MESSAGE] = { (void *)bytes, length },
			[PART_NEWLINE] = { (char *)"\n", kept },
		},
		/* A program that starts is busy for a good reason. */
		.late_ns = kept && !named && filter->child != 0
				   ? filter->looked_ns + READ_NS
				   : PETAL_CLOCK_NEVER,
	};
	for (unsigned i = 0; i < PARTS; i++)
		feed->total += (uint32_t)feed->parts[i].iov_len;
}

int cli_filter_begin(struct cli_filter *filter, const char *name,
		     const void *bytes, uint32_t length)
{
	const struct cli_filter_options *options = &filter->options;

	/* The end of its only line: a kept program gets one in any case. */
	if (options->kept && length > 0 &&
	    ((const uint8_t *)bytes)[length - 1] == '\n')
		length--;
	if (options->kept && memchr(bytes, '\n', length) != NULL) {
		filter->err = -EBADMSG;
		snprintf(filter->reason, sizeof(filter->reason),
			 "message has several lines: its sender needs 'lines = "
			 "yes'");
		return 1;
	}
	cli_filter_idle(filter);
	filter->looked_ns = petal_clock_now_ns();
	filter->deadline_ns =
		petal_clock_after_ns(filter->looked_ns, options->timeout_ns);
	set_feed(filter, name, bytes, length);
	return filter->child == 0 ? start(filter) : 0;
}

/* As cli_filter_wait(). */
static int look(struct cli_filter *filter)
{
	const struct cli_filter_output *first = &filter->outputs[0];
	bool ended, wants_newline;
	int err = CLI_FILTER_WORKS;

	note_events(filter);
	ended = filter->child == 0;
	feed(filter);
	/* The program has written its surplus lines before it reads, so look in this order. */
	wants_newline = filter->feed.holds && unsent(&filter->feed) == 0 &&
			unread(filter) == 0;
	if (drain(filter) < 0)
		return give_up(filter, -EMSGSIZE, "wrote too much");
	if (filter->options.kept &&
	    memchr(first->bytes, '\n', first->length) != NULL)
		err = take_answer(filter);
	if (err != CLI_FILTER_WORKS)
		return err;
	if (ended)
		return filter->options.kept ? give_up(filter, -ECHILD,
						      "ended, although it is "
						      "'kept'")
					    : judge(filter);
	if (wants_newline)
		filter->feed.holds = false;
	else if (petal_clock_has_come(filter->feed.late_ns))
		hold_newline(filter);
	return CLI_FILTER_WORKS;
}

/* No event says that the program has read, so the filter looks from time to time. */
static uint64_t next_look_ns(const struct cli_filter *filter, uint64_t until_ns)
{
	uint64_t next_ns = filter->feed.holds ? filter->looked_ns + READ_NS / 4
					      : filter->feed.late_ns;

	return next_ns < until_ns ? next_ns : until_ns;
}

int cli_filter_wait(struct cli_filter *filter, uint64_t until_ns)
{
	bool is_last;
	int err;

	/* Meanwhile it may have waited for the rest of its message, or to write. */
	filter->deadline_ns = petal_clock_after_ns(
		filter->deadline_ns, petal_clock_now_ns() - filter->looked_ns);
	is_last = filter->deadline_ns <= until_ns;
	if (is_last)
		until_ns = filter->deadline_ns;
	/* Once in any case: it may have answered while nobody looked. */
	do {
		await(filter, next_look_ns(filter, until_ns));
		err = look(filter);
		filter->looked_ns = petal_clock_now_ns();
	} while (err == CLI_FILTER_WORKS && filter->looked_ns < until_ns);
	return err == CLI_FILTER_WORKS && is_last
		       ? give_up(filter, -ETIMEDOUT,
				 "took longer than 'timeout_ms'")
		       : err;
}

void cli_filter_close(struct cli_filter *filter)
{
	if (filter->supervisor != NULL) {
		end(filter);
		cli_remains_end(CLI_REMAINS_WORKER, 0);
		petal_supervisor_close(filter->supervisor);
	}
	for (unsigned i = 0; i < filter->options.output_count; i++)
		free(filter->outputs[i].bytes);
	free(filter->script);
}

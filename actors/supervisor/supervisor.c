/* SPDX-License-Identifier: Apache-2.0 */
/*
 * petal_supervisor_start() copies the spec into a free slot, asks the slot's
 * petal_restart, starts the process, and adds its pidfd to the epoll. The pidfd
 * becomes readable when the process ends. Then poll collects the status,
 * reports EXITED, and asks petal_restart again. Its answer sets the timer for a
 * restart.
 *
 * siblings.h says which children end with a failed one, and which one starts
 * next. A child loses its mark when its process ends.
 *
 * process.c deals with errors of processes. A child that ignores SIGTERM is
 * killed when its grace is over.
 *
 * Children are processes, because a process can be killed at any instruction,
 * and cannot damage another one's memory. They are stopped one after the other
 * in reverse order, because a child may need the earlier ones. Unlike in
 * Erlang, each child has a budget of its own, and a used-up budget does not end
 * the supervisor: its program decides.
 *
 * A sign of life is a write to an eventfd, which never blocks the child.
 * Rejected: a wake-up for each sign, which costs CPU time; and comparing a
 * child's work with its queue, which the supervisor does not know. Price: a
 * child can report more work than it has done.
 */
#include "actors/supervisor/private.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "shm/kernel/calls.h"

/*
 * READY_MAX: the most ends in one poll. In the epoll, each pidfd has the index
 * of its slot, and the timer has one that no slot has.
 */
enum { READY_MAX = 32, TIMER = PETAL_SUPERVISOR_CHILDREN_MAX };

/* The caller's array for the events of a poll. */
struct told {
	struct petal_supervisor_event *events;
	uint32_t count;
	uint32_t max;
};

/* ---- slots ---- */

static struct child *find_child(struct petal_supervisor *supervisor,
				uint32_t id)
{
	for (uint32_t i = 0; i < supervisor->children_max && id; i++)
		if (supervisor->children[i].self.id == id)
			return &supervisor->children[i];
	return NULL;
}

static struct child *free_slot(struct petal_supervisor *supervisor)
{
	for (uint32_t i = 0; i < supervisor->children_max; i++)
		if (supervisor->children[i].self.id == 0)
			return &supervisor->children[i];
	return NULL;
}

static void free_child(struct child *child)
{
	for (uint32_t i = 0; i < child->fd_count; i++)
		close(child->fds[i].from);
	*child = (struct child){ .pidfd = -1 };
}

static int copy_name(struct child *child, const char *name)
{
	size_t length = name ? strnlen(name, sizeof(child->name)) : 0;

	if (length == 0)
		return -EINVAL;
	if (length == sizeof(child->name))
		return -ENAMETOOLONG;
	memcpy(child->name, name, length);
	return 0;
}

static int copy_argv(struct child *child, const char *const *argv)
{
	size_t used = 0;
	uint32_t i;

	if (!argv || !argv[0])
		return -EINVAL;
	for (i = 0; argv[i]; i++) {
		size_t bytes = strlen(argv[i]) + 1;

		if (i == PETAL_SUPERVISOR_ARGS_MAX ||
		    bytes > sizeof(child->arguments) - used)
			return -E2BIG;
		child->argv[i] = child->arguments + used;
		memcpy(child->argv[i], argv[i], bytes);
		used += bytes;
	}
	child->argv[i] = NULL;
	return 0;
}

static int copy_fd(struct child *child, const struct petal_supervisor_pass *fd)
{
	int copy;

	if (fd->to < 0 || fd->to > PETAL_SUPERVISOR_FD_TO_MAX)
		return -EINVAL;
	for (uint32_t i = 0; i < child->fd_count; i++)
		if (child->fds[i].to == fd->to)
			return -EINVAL;
	copy = fcntl(fd->from, F_DUPFD_CLOEXEC, 3);
	if (copy < 0)
		return -errno;
	child->fds[child->fd_count++] = (struct petal_supervisor_pass){
		.from = copy,
		.to = fd->to,
	};
	return 0;
}

static int copy_fds(struct child *child,
		    const struct petal_supervisor_spec *spec)
{
	int err = 0;

	if (spec->fd_count > PETAL_SUPERVISOR_FDS_MAX)
		return -E2BIG;
	for (uint32_t i = 0; i < spec->fd_count && !err; i++)
		err = copy_fd(child, &spec->fds[i]);
	return err;
}

/* Opens an eventfd that the child gets, too. */
static int open_counter(struct child *child, int to, int *ret_fd)
{
	struct petal_supervisor_pass pass = { .to = to };
	int err;

	if (child->fd_count == PETAL_SUPERVISOR_FDS_MAX)
		return -E2BIG;
	pass.from = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (pass.from < 0)
		return -errno;
	err = copy_fd(child, &pass);
	close(pass.from);
	if (err)
		return err;
	*ret_fd = child->fds[child->fd_count - 1].from;
	return 0;
}

static int open_signs(struct child *child,
		      const struct petal_supervisor_spec *spec)
{
	int err;

	if (spec->silence_ns == 0)
		return 0;
	err = open_counter(child, spec->sign_to, &child->sign_fd);
	if (!err && spec->ping_to)
		err = open_counter(child, spec->ping_to, &child->ping_fd);
	if (err)
		return err;
	child->silence_ns = spec->silence_ns;
	child->signs_least = spec->signs_least ? spec->signs_least : 1;
	return 0;
}

static int copy_spec(struct child *child,
		     const struct petal_supervisor_spec *spec)
{
	int err = copy_name(child, spec->name);

	if (!err)
		err = copy_argv(child, spec->argv);
	if (!err)
		err = petal_restart_init(&child->self.restart, &spec->restart);
	if (!err)
		err = copy_fds(child, spec);
	if (!err)
		err = open_signs(child, spec);
	return err;
}

static int check_start(const struct petal_supervisor *supervisor,
		       const struct petal_supervisor_spec *spec)
{
	if (supervisor->stopped)
		return -ESHUTDOWN;
	if (!spec->name)
		return -EINVAL;
	for (uint32_t i = 0; i < supervisor->children_max; i++)
		if (supervisor->children[i].self.id &&
		    !strcmp(supervisor->children[i].name, spec->name))
			return -EEXIST;
	return 0;
}

/* ---- signs of life ---- */

static void look_after(struct child *child, uint64_t now_ns, uint64_t after_ns)
{
	child->look_ns = petal_clock_after_ns(now_ns, after_ns);
	/*
	 * This fails only if the counter is full. Then the child is being asked
	 * anyway.
	 */
	if (child->ping_fd)
		eventfd_write(child->ping_fd, 1);
}

/*
 * Begins to expect signs, as if there had been enough until now. So no child is
 * judged before silence_ns is over.
 */
static void expect_signs(struct child *child, uint64_t now_ns)
{
	child->gives_too_few = false;
	child->signs = child->signs_least;
	child->since_ns = now_ns;
	child->looked_ns = now_ns;
	look_after(child, now_ns, child->silence_ns / 2);
}

/* Number of signs since the last look, limited to signs_least. */
static uint64_t take_signs(const struct child *child)
{
	eventfd_t signs;

	if (eventfd_read(child->sign_fd, &signs) < 0)
		return 0;
	return signs < child->signs_least ? signs : child->signs_least;
}

static int spawn(struct petal_supervisor *supervisor, struct child *child)
{
	int err;

	child->cause = PETAL_SUPERVISOR_BY_ITSELF;
	child->look_ns = PETAL_CLOCK_NEVER;
	child->gives_too_few = false;
	/* Signs of the last process do not count for this one. */
	if (child->silence_ns)
		take_signs(child);
	err = supervisor_spawn(supervisor, child);
	if (!err && child->silence_ns)
		expect_signs(child, petal_clock_now_ns());
	return err;
}

static void kill_idler(struct child *child)
{
	child->look_ns = PETAL_CLOCK_NEVER;
	supervisor_send(child, SIGKILL);
}

static void on_too_few(struct child *child, uint64_t now_ns, bool is_alive,
		       uint64_t grace_ns)
{
	/*
	 * Perhaps the whole machine stood still until a moment ago. So look
	 * once more.
	 */
	if (!child->gives_too_few) {
		child->gives_too_few = true;
		look_after(child, now_ns, child->silence_ns / 4);
		return;
	}
	child->cause = is_alive ? PETAL_SUPERVISOR_BY_SLOWNESS
				: PETAL_SUPERVISOR_BY_SILENCE;
	/* A stopped process would not react to SIGTERM. */
	if (!is_alive || !grace_ns) {
		kill_idler(child);
		return;
	}
	child->look_ns = petal_clock_after_ns(now_ns, grace_ns);
	supervisor_send(child, SIGTERM);
}

static void look_for_signs(struct child *child, uint64_t grace_ns)
{
	uint64_t now_ns = petal_clock_now_ns(), due_ns = child->look_ns;
	uint64_t new_signs, signs;

	if (now_ns < due_ns)
		return;
	/* The child was asked to end, and has not. */
	if (child->cause != PETAL_SUPERVISOR_BY_ITSELF) {
		kill_idler(child);
		return;
	}
	new_signs = take_signs(child);
	signs = child->signs + new_signs;
	/*
	 * If this look is so late, this process was perhaps stopped, and the
	 * child, too.
	 */
	if (now_ns - due_ns >= child->silence_ns / 4) {
		expect_signs(child, now_ns);
		return;
	}
	if (signs < child->signs_least) {
		child->signs = signs;
		on_too_few(child, now_ns, new_signs > 0, grace_ns);
		return;
	}
	/* There were too few signs before, so the last count is no measure. */
	if (child->gives_too_few) {
		expect_signs(child, now_ns);
		return;
	}
	child->signs = new_signs;
	child->since_ns = child->looked_ns;
	child->looked_ns = now_ns;
	look_after(child, now_ns, child->silence_ns / 2);
}

/* ---- time ---- */

/* Whether the child has ended for good, and that is not reported yet. */
static bool is_over(const struct child *child)
{
	return child->self.id &&
	       child->self.restart.state == PETAL_RESTART_IS_OVER;
}

static uint64_t next_ns(struct petal_supervisor *supervisor)
{
	uint64_t first_ns = PETAL_CLOCK_NEVER;

	petal_siblings_next(&supervisor->siblings, &first_ns);
	for (uint32_t i = 0; i < supervisor->children_max; i++) {
		const struct child *child = &supervisor->children[i];
		uint64_t due_ns;

		if (!child->self.id)
			continue;
		if (child->tell_started || is_over(child))
			return 0;
		if (child->pidfd < 0)
			continue;
		due_ns = petal_restart_next_ns(&child->self.restart);
		if (child->look_ns < due_ns)
			due_ns = child->look_ns;
		if (due_ns < first_ns)
			first_ns = due_ns;
	}
	return first_ns;
}

static void set_timer(struct petal_supervisor *supervisor)
{
	struct itimerspec timer = { .it_value = { 0 } };
	uint64_t due_ns = next_ns(supervisor);

	/* A time of 0 would stop the timer. That is right for NEVER only. */
	if (due_ns != PETAL_CLOCK_NEVER)
		timer.it_value = petal_clock_timespec(due_ns ? due_ns : 1);
	/*
	 * This cannot fail, because fd and time are valid. It also clears an
	 * earlier expiry.
	 */
	timerfd_settime(supervisor->timer_fd, TFD_TIMER_ABSTIME, &timer, NULL);
}

/* ---- requests and events ---- */

static bool has_room(const struct told *told, uint32_t events)
{
	return told->max - told->count >= events;
}

static struct petal_supervisor_event *
tell(struct told *told, enum petal_supervisor_event_type type,
     const struct child *child)
{
	struct petal_supervisor_event *event = &told->events[told->count++];

	assert(told->count <= told->max);
	*event = (struct petal_supervisor_event){
		.type = type,
		.child = child->self.id,
		.pid = child->pid,
	};
	memcpy(event->name, child->name, sizeof(event->name));
	return event;
}

static void tell_last(struct petal_supervisor *supervisor, struct told *told,
		      enum petal_supervisor_event_type type,
		      struct child *child)
{
	tell(told, type, child);
	free_child(child);
	supervisor->child_count--;
}

static enum petal_restart_action ask(struct child *child,
				     const struct petal_restart_event *event)
{
	enum petal_restart_action action;

	petal_restart_step(&child->self.restart, petal_clock_now_ns(), event,
			   &action);
	return action;
}

/* @type: PETAL_RESTART_STOP or PETAL_RESTART_RENEW. */
static void ask_to_end(struct child *child, enum petal_restart_event_type type,
		       uint64_t grace_ns, enum petal_supervisor_cause cause)
{
	const struct petal_restart_event event = {
		.type = type,
		.grace_ns = grace_ns,
	};

	if (child->cause == PETAL_SUPERVISOR_BY_ITSELF)
		child->cause = cause;
	child->look_ns = PETAL_CLOCK_NEVER;
	switch (ask(child, &event)) {
	case PETAL_RESTART_TERMINATE:
		supervisor_send(child, SIGTERM);
		break;
	case PETAL_RESTART_KILL:
		supervisor_send(child, SIGKILL);
		break;
	default:
		break;
	}
}

/* ---- children that end with another one ---- */

static void ask_to_fall(const struct petal_supervisor *supervisor,
			struct child *child)
{
	ask_to_end(child,
		   child->self.fall == PETAL_SIBLING_STOP ? PETAL_RESTART_STOP
							  : PETAL_RESTART_RENEW,
		   supervisor->grace_ns, PETAL_SUPERVISOR_BY_ANOTHER);
}

static void mark_others(const struct petal_supervisor *supervisor,
			uint32_t failed, enum petal_sibling_fall fall)
{
	petal_siblings_fall(&supervisor->siblings, failed, fall,
			    petal_clock_now_ns());
}

/* Reports what follows from an end. Needs room for one event. */
static void on_ended(struct petal_supervisor *supervisor, struct told *told,
		     struct child *child, bool clean)
{
	const struct petal_restart_event ended = {
		.type = PETAL_RESTART_ENDED,
		.clean = clean && child->cause != PETAL_SUPERVISOR_BY_SLOWNESS,
		.silent_ns = child->gives_too_few
				     ? petal_clock_now_ns() - child->since_ns
				     : 0,
	};
	enum petal_sibling_fall fall = child->self.fall;
	uint32_t id = child->self.id;

	child->self.fall = PETAL_SIBLING_STANDS;
	switch (ask(child, &ended)) {
	case PETAL_RESTART_OVER:
		tell_last(supervisor, told, PETAL_SUPERVISOR_ENDED, child);
		break;
	case PETAL_RESTART_GIVE_UP:
		tell_last(supervisor, told, PETAL_SUPERVISOR_GAVE_UP, child);
		mark_others(supervisor, id, PETAL_SIBLING_STOP);
		break;
	default:
		if (fall == PETAL_SIBLING_STANDS)
			mark_others(supervisor, id, PETAL_SIBLING_RENEW);
		break;
	}
}

/* Needs room for two events. */
static void respawn(struct petal_supervisor *supervisor, struct told *told,
		    struct child *child)
{
	int err = spawn(supervisor, child);

	if (!err) {
		tell(told, PETAL_SUPERVISOR_RESTARTED, child);
		return;
	}
	tell(told, PETAL_SUPERVISOR_EXITED, child)->status = err;
	on_ended(supervisor, told, child, false);
}

/* Needs room for two events. */
static void on_readable(struct petal_supervisor *supervisor, struct told *told,
			struct child *child)
{
	struct petal_supervisor_event *event;
	int status, signal;

	if (!supervisor_has_ended(child, &status, &signal))
		return;
	/*
	 * The child has ended before its turn. But it needs the failed child,
	 * so this is no failure of its own.
	 */
	if (child->self.fall != PETAL_SIBLING_STANDS)
		ask_to_fall(supervisor, child);
	event = tell(told, PETAL_SUPERVISOR_EXITED, child);
	event->status = status;
	event->signal = signal;
	event->cause = child->cause;
	supervisor_forget(supervisor, child);
	on_ended(supervisor, told, child, status == 0 && signal == 0);
}

/* ---- the parts of a poll ---- */

/*
 * Reports what start and stop have left. This comes first, because a process
 * may have ended before its start was reported. If something is left here,
 * there is no room for other events, so none of them comes earlier.
 */
static void poll_untold(struct petal_supervisor *supervisor, struct told *told)
{
	for (uint32_t i = 0; i < supervisor->children_max; i++) {
		struct child *child = &supervisor->children[i];

		if (!has_room(told, 2))
			return;
		if (child->tell_started)
			tell(told, PETAL_SUPERVISOR_STARTED, child);
		child->tell_started = false;
		if (is_over(child))
			tell_last(supervisor, told, PETAL_SUPERVISOR_ENDED,
				  child);
	}
}

static void poll_ended(struct petal_supervisor *supervisor, struct told *told)
{
	struct epoll_event ready[READY_MAX];
	int n = epoll_wait(supervisor->epoll_fd, ready, READY_MAX, 0);

	for (int i = 0; i < n && has_room(told, 2); i++) {
		struct child *child;

		if (ready[i].data.u32 == TIMER)
			continue;
		child = &supervisor->children[ready[i].data.u32];
		if (child->pidfd >= 0)
			on_readable(supervisor, told, child);
	}
}

static void poll_running(struct petal_supervisor *supervisor)
{
	const struct petal_restart_event tick = { .type = PETAL_RESTART_TICK };

	for (uint32_t i = 0; i < supervisor->children_max; i++) {
		struct child *child = &supervisor->children[i];

		if (child->pidfd < 0)
			continue;
		look_for_signs(child, supervisor->grace_ns);
		if (ask(child, &tick) == PETAL_RESTART_KILL)
			supervisor_send(child, SIGKILL);
	}
}

/*
 * Asks the last marked child to end. The next one follows when it has ended. To
 * ask again changes nothing.
 */
static void poll_falling(struct petal_supervisor *supervisor)
{
	struct petal_sibling *last = petal_siblings_last(&supervisor->siblings);

	if (last)
		ask_to_fall(supervisor, (struct child *)last);
}

static void poll_starts(struct petal_supervisor *supervisor, struct told *told)
{
	const struct petal_restart_event tick = { .type = PETAL_RESTART_TICK };

	while (has_room(told, 2)) {
		uint64_t due_ns = PETAL_CLOCK_NEVER;
		struct child *child = (struct child *)petal_siblings_next(
			&supervisor->siblings, &due_ns);

		if (due_ns > petal_clock_now_ns() ||
		    ask(child, &tick) != PETAL_RESTART_SPAWN)
			return;
		respawn(supervisor, told, child);
	}
}

int petal_supervisor_poll(struct petal_supervisor *supervisor,
			  struct petal_supervisor_event *events, uint32_t max)
{
	struct told told = { .events = events, .max = max };

	if (max < 2)
		return -EINVAL;
	poll_untold(supervisor, &told);
	poll_ended(supervisor, &told);
	poll_running(supervisor);
	poll_starts(supervisor, &told);
	poll_falling(supervisor);
	set_timer(supervisor);
	return (int)told.count;
}

/* ---- the other calls ---- */

static int watch_timer(struct petal_supervisor *supervisor)
{
	struct epoll_event event = { .events = EPOLLIN, .data.u32 = TIMER };

	supervisor->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (supervisor->epoll_fd < 0)
		return -errno;
	supervisor->timer_fd =
		timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	if (supervisor->timer_fd < 0)
		return -errno;
	if (epoll_ctl(supervisor->epoll_fd, EPOLL_CTL_ADD, supervisor->timer_fd,
		      &event) < 0)
		return -errno;
	return 0;
}

int petal_supervisor_open(const struct petal_supervisor_options *options,
			  struct petal_supervisor **ret_supervisor)
{
	struct petal_supervisor *supervisor;
	int err;

	if (options->strategy > PETAL_SUPERVISOR_REST_FOR_ONE ||
	    options->children_max < 1 ||
	    options->children_max > PETAL_SUPERVISOR_CHILDREN_MAX)
		return -EINVAL;
	supervisor =
		calloc(1, sizeof(*supervisor) +
				  options->children_max * sizeof(struct child));
	if (!supervisor)
		return -ENOMEM;
	supervisor->epoll_fd = -1;
	supervisor->timer_fd = -1;
	supervisor->siblings = (struct petal_siblings){
		.strategy = options->strategy,
		.count = options->children_max,
		.first = &supervisor->children[0].self,
		.step_bytes = sizeof(struct child),
	};
	supervisor->grace_ns = options->grace_ns;
	supervisor->children_max = options->children_max;
	for (uint32_t i = 0; i < options->children_max; i++)
		free_child(&supervisor->children[i]);
	err = watch_timer(supervisor);
	if (err) {
		petal_supervisor_close(supervisor);
		return err;
	}
	*ret_supervisor = supervisor;
	return 0;
}

void petal_supervisor_close(struct petal_supervisor *supervisor)
{
	if (!supervisor)
		return;
	/* Kill all processes before the first wait. */
	for (uint32_t i = 0; i < supervisor->children_max; i++)
		supervisor_send(&supervisor->children[i], SIGKILL);
	for (uint32_t i = 0; i < supervisor->children_max; i++) {
		if (supervisor->children[i].pidfd >= 0)
			supervisor_wait(supervisor, &supervisor->children[i]);
		free_child(&supervisor->children[i]);
	}
	if (supervisor->timer_fd >= 0)
		close(supervisor->timer_fd);
	if (supervisor->epoll_fd >= 0)
		close(supervisor->epoll_fd);
	free(supervisor);
}

int petal_supervisor_start(struct petal_supervisor *supervisor,
			   const struct petal_supervisor_spec *spec,
			   uint32_t *ret_child)
{
	const struct petal_restart_event start = {
		.type = PETAL_RESTART_START,
	};
	struct child *child = free_slot(supervisor);
	int err = check_start(supervisor, spec);

	if (err)
		return err;
	if (!child)
		return -ENOSPC;
	err = copy_spec(child, spec);
	if (!err && ask(child, &start) == PETAL_RESTART_SPAWN)
		err = spawn(supervisor, child);
	if (err) {
		free_child(child);
		return err;
	}
	child->self.id = ++supervisor->last_id;
	child->tell_started = true;
	supervisor->child_count++;
	set_timer(supervisor);
	*ret_child = child->self.id;
	return 0;
}

int petal_supervisor_fd(const struct petal_supervisor *supervisor)
{
	return supervisor->epoll_fd;
}

void petal_supervisor_stop(struct petal_supervisor *supervisor,
			   uint64_t grace_ns)
{
	supervisor->stopped = true;
	for (uint32_t i = 0; i < supervisor->children_max; i++) {
		struct child *child = &supervisor->children[i];

		child->self.fall = PETAL_SIBLING_STANDS;
		if (child->self.id)
			ask_to_end(child, PETAL_RESTART_STOP, grace_ns,
				   PETAL_SUPERVISOR_BY_STOP);
	}
	set_timer(supervisor);
}

int petal_supervisor_stop_child(struct petal_supervisor *supervisor,
				uint32_t id, uint64_t grace_ns)
{
	struct child *child = find_child(supervisor, id);

	if (!child)
		return -ENOENT;
	ask_to_end(child, PETAL_RESTART_STOP, grace_ns,
		   PETAL_SUPERVISOR_BY_STOP);
	set_timer(supervisor);
	return 0;
}

int petal_supervisor_signal(struct petal_supervisor *supervisor, uint32_t id,
			    int signal)
{
	struct child *child = find_child(supervisor, id);

	if (!child)
		return -ENOENT;
	if (child->pidfd < 0)
		return -ESRCH;
	if (petal_pidfd_signal(child->pidfd, signal) < 0)
		return -errno;
	return 0;
}

bool petal_supervisor_has(const struct petal_supervisor *supervisor, pid_t pid)
{
	for (uint32_t i = 0; i < supervisor->children_max; i++)
		if (supervisor->children[i].pidfd >= 0 &&
		    supervisor->children[i].pid == pid)
			return true;
	return false;
}

uint32_t petal_supervisor_count(const struct petal_supervisor *supervisor)
{
	return supervisor->child_count;
}

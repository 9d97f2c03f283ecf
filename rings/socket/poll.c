/* SPDX-License-Identifier: Apache-2.0 */

/* poll() and select(). */

#include <poll.h>
#include <signal.h>
#include <sys/select.h>

#include "rings/socket/private.h"

#define READABLE (POLLIN | POLLRDNORM)

static const struct timespec zero;

struct poll_call {
	struct wait wait;
	struct pollfd *fds;
	nfds_t count;
	int ms;
	const struct timespec *limit;
};

static bool has_hot_links(void)
{
	return PEEK(gate_hot_count) && process_ready();
}

static int merge_poll(struct wait *wait, int found)
{
	struct poll_call *call = (struct poll_call *)wait;

	for (int i = 0; i < wait->count; i++) {
		struct pollfd *one = &call->fds[wait->watched[i].index];

		if (!wait->watched[i].ready)
			continue;
		found += !one->revents;
		one->revents = (short)(one->revents | (one->events & READABLE));
		wait_promise(&wait->watched[i]);
	}
	return found;
}

static int run_poll(struct poll_call *call, struct pollfd *fds, nfds_t count)
{
	struct wait *wait = &call->wait;

	call->fds = fds;
	call->count = count;
	wait->count = 0;
	wait->sleepers = NULL;
	wait->merge = merge_poll;
	for (nfds_t i = 0; fds && i < count && count <= INT32_MAX; i++) {
		struct slot *slot = slot_find(fds[i].fd);

		if (slot && fds[i].events & READABLE)
			wait_add(wait, slot, (int)i, false);
	}
	return wait_run(wait);
}

static int kernel_poll_ms(struct wait *wait, bool sleep);
static int kernel_ppoll(struct wait *wait, bool sleep);

HOOK(int, poll, struct pollfd *fds, nfds_t count, int ms)
{
	struct poll_call call;

	if (!has_hot_links())
		return REAL(poll)(fds, count, ms);
	call.wait.instant = !ms;
	call.wait.kernel = kernel_poll_ms;
	call.wait.mask = NULL;
	call.ms = ms;
	return run_poll(&call, fds, count);
}

HOOK(int, ppoll, struct pollfd *fds, nfds_t count, const struct timespec *limit,
     const sigset_t *mask)
{
	struct poll_call call;

	if (!has_hot_links())
		return REAL(ppoll)(fds, count, limit, mask);
	call.wait.instant = wait_is_short(limit);
	call.wait.kernel = kernel_ppoll;
	call.limit = limit;
	call.wait.mask = mask;
	return run_poll(&call, fds, count);
}

/* The real function ends the program if the array is too small. */
HOOK(int, __poll_chk, struct pollfd *fds, nfds_t count, int ms, size_t size)
{
	if (size / sizeof(*fds) < count)
		return REAL(__poll_chk)(fds, count, ms, size);
	return hook_poll(fds, count, ms);
}

HOOK(int, __ppoll_chk, struct pollfd *fds, nfds_t count,
     const struct timespec *limit, const sigset_t *mask, size_t size)
{
	if (size / sizeof(*fds) < count)
		return REAL(__ppoll_chk)(fds, count, limit, mask, size);
	return hook_ppoll(fds, count, limit, mask);
}

static int kernel_poll_ms(struct wait *wait, bool sleep)
{
	struct poll_call *call = (struct poll_call *)wait;

	return REAL(poll)(call->fds, call->count, sleep ? call->ms : 0);
}

/* A ready descriptor goes before a signal, so the mask waits for the sleep. */
static int kernel_ppoll(struct wait *wait, bool sleep)
{
	struct poll_call *call = (struct poll_call *)wait;

	return REAL(ppoll)(call->fds, call->count, sleep ? call->limit : &zero,
			   sleep ? wait->mask : NULL);
}

struct select_call {
	struct wait wait;
	int count;
	fd_set *sets[3];
	fd_set asked[3];
	struct timeval *left; /* of select() */
	const struct timespec *limit;
	bool is_pselect;
	bool has_slept;
};

/* A program may pass sets that are shorter or longer than fd_set. */
static size_t set_bytes(int count)
{
	return ((size_t)count + NFDBITS - 1) / NFDBITS * sizeof(fd_mask);
}

static fd_mask *set_word(fd_set *set, int fd)
{
	return (fd_mask *)(void *)set + fd / NFDBITS;
}

static fd_mask set_bit(int fd)
{
	return (fd_mask)(1UL << fd % NFDBITS);
}

static int merge_select(struct wait *wait, int found)
{
	struct select_call *call = (struct select_call *)wait;

	for (int i = 0; i < wait->count; i++) {
		int fd = wait->watched[i].index;

		if (!wait->watched[i].ready)
			continue;
		found += !(*set_word(call->sets[0], fd) & set_bit(fd));
		*set_word(call->sets[0], fd) |= set_bit(fd);
		wait_promise(&wait->watched[i]);
	}
	return found;
}

static void restore_sets(struct select_call *call)
{
	for (int i = 0; call->wait.count && i < 3; i++)
		if (call->sets[i])
			memcpy(call->sets[i], &call->asked[i],
			       set_bytes(call->count));
}

static int kernel_select(struct wait *wait, bool sleep);

static int run_select(struct select_call *call, int count, fd_set *in,
		      fd_set *out, fd_set *urgent)
{
	struct wait *wait = &call->wait;
	int found;

	call->count = count;
	call->sets[0] = in;
	call->sets[1] = out;
	call->sets[2] = urgent;
	call->has_slept = false;
	wait->count = 0;
	wait->sleepers = NULL;
	wait->kernel = kernel_select;
	wait->merge = merge_select;
	for (struct link *at = NULL; (at = link_next(gate_hot, at));) {
		struct slot *slot = link_slot(at);
		int fd = at->fd;

		if (!slot || fd >= count || !(*set_word(in, fd) & set_bit(fd)))
			continue;
		/* Longer sets have no room for their copy. */
		if (count > FD_SETSIZE)
			slot_bar(fd, PETAL_SOCKET_LIMIT);
		else
			wait_add(wait, slot, fd, false);
	}
	for (int i = 0; wait->count && i < 3; i++)
		if (call->sets[i])
			memcpy(&call->asked[i], call->sets[i],
			       set_bytes(count));
	found = wait_run(wait);
	if (found < 0)
		restore_sets(call);
	return found;
}

HOOK(int, select, int count, fd_set *in, fd_set *out, fd_set *urgent,
     struct timeval *left)
{
	struct select_call call;
	uint64_t start;
	long us;
	int found;

	if (!in || !has_hot_links())
		return REAL(select)(count, in, out, urgent, left);
	call.wait.instant = left && left->tv_sec <= 0 &&
			    left->tv_usec < (long)(4 * SPIN_NS / US);
	call.wait.mask = NULL;
	call.is_pselect = false;
	call.left = left;
	start = left ? kernel_now() : 0;
	found = run_select(&call, count, in, out, urgent);
	if (!left || call.has_slept)
		return found;

	/* Linux leaves the time that was not used. */
	us = (long)((kernel_now() - start) / US);
	left->tv_sec -= us / 1000000;
	left->tv_usec -= us % 1000000;
	if (left->tv_usec < 0) {
		left->tv_usec += 1000000;
		left->tv_sec--;
	}
	if (left->tv_sec < 0)
		*left = (struct timeval){ 0 };
	return found;
}

HOOK(int, pselect, int count, fd_set *in, fd_set *out, fd_set *urgent,
     const struct timespec *limit, const sigset_t *mask)
{
	struct select_call call;

	if (!in || !has_hot_links())
		return REAL(pselect)(count, in, out, urgent, limit, mask);
	call.wait.instant = wait_is_short(limit);
	call.is_pselect = true;
	call.limit = limit;
	call.wait.mask = mask;
	return run_select(&call, count, in, out, urgent);
}

static int kernel_select(struct wait *wait, bool sleep)
{
	struct select_call *call = (struct select_call *)wait;
	fd_set **sets = call->sets;

	restore_sets(call);
	call->has_slept = sleep;
	if (sleep && !call->is_pselect)
		return REAL(select)(call->count, sets[0], sets[1], sets[2],
				    call->left);
	return REAL(pselect)(call->count, sets[0], sets[1], sets[2],
			     sleep ? call->limit : &zero,
			     sleep ? wait->mask : NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Views outlive a close and a fork, although the channel then uses their buffers again.
 *
 * A numpy array cannot be revoked, and its address cannot change. So a private copy takes the place
 * of the shared pages. mremap(2) does that in one step, so other threads may read meanwhile.
 */
#include "rings/bindings/python/core.h"

#include <pthread.h>
#include <sys/mman.h>

uint64_t core_forks;

/* The list has a lock of its own, because C code may fork without the GIL. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct ticket *viewed;

static char *first_page(const struct ticket *ticket)
{
	char *bytes = (char *)ticket->message.bytes;

	return bytes - (uintptr_t)bytes % ticket->handle->page_bytes;
}

static size_t span_of(const struct ticket *ticket)
{
	size_t page = ticket->handle->page_bytes;
	size_t used = (uintptr_t)ticket->message.bytes % page +
		      ticket->message.length;

	return (used + page - 1) / page * page;
}

static void copy_make(struct ticket *ticket)
{
	void *copy;

	if (ticket->is_private || ticket->copy)
		return;
	copy = mmap(NULL, span_of(ticket), PROT_READ | PROT_WRITE,
		    MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (copy != MAP_FAILED)
		ticket->copy =
			memcpy(copy, first_page(ticket), span_of(ticket));
}

static void copy_drop(struct ticket *ticket)
{
	if (ticket->copy)
		munmap(ticket->copy, span_of(ticket));
	ticket->copy = NULL;
}

static void copy_place(struct ticket *ticket)
{
	if (ticket->copy &&
	    mremap(ticket->copy, span_of(ticket), span_of(ticket),
		   MREMAP_MAYMOVE | MREMAP_FIXED,
		   first_page(ticket)) != MAP_FAILED) {
		ticket->is_private = true;
		ticket->copy = NULL;
	}
	copy_drop(ticket);
}

void pages_add(struct ticket *ticket)
{
	pthread_mutex_lock(&lock);
	ticket->previous = NULL;
	ticket->next = viewed;
	if (viewed)
		viewed->previous = ticket;
	viewed = ticket;
	pthread_mutex_unlock(&lock);
}

void pages_remove(struct ticket *ticket)
{
	pthread_mutex_lock(&lock);
	*(ticket->previous ? &ticket->previous->next : &viewed) = ticket->next;
	if (ticket->next)
		ticket->next->previous = ticket->previous;
	copy_drop(ticket);
	pthread_mutex_unlock(&lock);
}

bool pages_copy(const struct handle *handle, bool replaces)
{
	bool is_whole = true;

	pthread_mutex_lock(&lock);
	for (struct ticket *each = viewed; each; each = each->next) {
		if (each->handle != handle || !each->message.length)
			continue;
		copy_make(each);
		if (replaces)
			copy_place(each);
		is_whole = is_whole && (each->is_private || each->copy);
	}
	pthread_mutex_unlock(&lock);
	return is_whole;
}

/* The parent copies, because it may release a buffer before the child runs. */
static void before_fork(void)
{
	pthread_mutex_lock(&lock);
	for (struct ticket *each = viewed; each; each = each->next)
		copy_make(each);
}

static void in_parent(void)
{
	for (struct ticket *each = viewed; each; each = each->next)
		copy_drop(each);
	pthread_mutex_unlock(&lock);
}

static void in_child(void)
{
	core_forks++;
	for (struct ticket *each = viewed; each; each = each->next)
		copy_place(each);
	pthread_mutex_unlock(&lock);
}

int pages_init(void)
{
	static bool is_done;

	if (!is_done)
		is_done = !pthread_atfork(before_fork, in_parent, in_child);
	return is_done ? 0 : -ENOMEM;
}

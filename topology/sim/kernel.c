/* SPDX-License-Identifier: Apache-2.0 */
#include "topology/sim/kernel.h"

#include <errno.h>
#include <stdalign.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "shm/mix.h"

struct event {
	uint64_t at_ns;
	uint64_t number;
	petal_kernel_call *call;
	void *arg;
	struct petal_link *link; /* NULL: the event is no message */
	struct event *next; /* among those that wait for the end of a cut */
	size_t length;
	alignas(max_align_t) unsigned char bytes[];
};

/* A place in the heap. It repeats the time, so that a comparison seldom reads the event. */
struct place {
	uint64_t at_ns;
	struct event *event;
};

struct petal_link {
	struct petal_kernel *kernel;
	struct petal_link *next;
	uint64_t least_ns, more_ns, resend_ns;
	uint64_t last_ns; /* the latest arrival so far */
	uint32_t per_million;
	bool is_ordered;
	bool is_cut;
	struct event *waiting;
};

struct petal_kernel {
	uint64_t now_ns, random, steps, hash;
	uint64_t added;
	struct place *heap;
	size_t count; /* in the heap */
	size_t alive; /* with those that wait; the heap has room for all */
	size_t room;
	struct petal_link *links;
};

static bool is_before(struct place a, struct place b)
{
	return a.at_ns != b.at_ns ? a.at_ns < b.at_ns
				  : a.event->number < b.event->number;
}

static void push(struct petal_kernel *k, struct event *event)
{
	const struct place place = { event->at_ns, event };
	size_t at = k->count++;

	for (; at > 0 && is_before(place, k->heap[(at - 1) / 2]);
	     at = (at - 1) / 2)
		k->heap[at] = k->heap[(at - 1) / 2];
	k->heap[at] = place;
}

static struct event *pop(struct petal_kernel *k)
{
	struct place first = k->heap[0], last = k->heap[--k->count];
	size_t at = 0;

	for (size_t child = 1; child < k->count; child = 2 * at + 1) {
		child += child + 1 < k->count &&
			 is_before(k->heap[child + 1], k->heap[child]);
		if (!is_before(k->heap[child], last))
			break;
		k->heap[at] = k->heap[child];
		at = child;
	}
	k->heap[at] = last;
	__builtin_prefetch(k->heap[0].event);
	return first.event;
}

static uint64_t later(uint64_t ns, uint64_t by_ns)
{
	return by_ns > UINT64_MAX - ns ? UINT64_MAX : ns + by_ns;
}

static int add(struct petal_kernel *k, const struct event *head,
	       const void *bytes)
{
	struct event *event;
	size_t size;

	if (k->alive == k->room) {
		size_t room = 2 * k->room + 64;
		struct place *heap = reallocarray(k->heap, room, sizeof(*heap));

		if (heap == NULL)
			return -ENOMEM;
		k->heap = heap;
		k->room = room;
	}
	event = ckd_add(&size, sizeof(*event), head->length) ? NULL
							     : malloc(size);
	if (event == NULL)
		return -ENOMEM;
	*event = *head;
	event->number = k->added++;
	if (head->length > 0)
		memcpy(event->bytes, bytes, head->length);
	k->alive++;
	push(k, event);
	return 0;
}

int petal_kernel_open(uint64_t seed, struct petal_kernel **ret_kernel)
{
	*ret_kernel = calloc(1, sizeof(**ret_kernel));
	if (*ret_kernel == NULL)
		return -ENOMEM;
	(*ret_kernel)->random = seed;
	return 0;
}

void petal_kernel_close(struct petal_kernel *k)
{
	if (k == NULL)
		return;
	while (k->links != NULL) {
		struct petal_link *link = k->links;

		petal_link_cut(link, false);
		k->links = link->next;
		free(link);
	}
	for (size_t i = 0; i < k->count; i++)
		free(k->heap[i].event);
	free(k->heap);
	free(k);
}

uint64_t petal_kernel_now_ns(const struct petal_kernel *k)
{
	return k->now_ns;
}

uint64_t petal_kernel_steps(const struct petal_kernel *k)
{
	return k->steps;
}

uint64_t petal_kernel_hash(const struct petal_kernel *k)
{
	return k->hash;
}

uint64_t petal_kernel_random(struct petal_kernel *k, uint64_t bound)
{
	uint64_t number = petal_mix(k->random += PETAL_MIX_STEP);

	return bound == 0 ? number : number % bound;
}

int petal_kernel_after(struct petal_kernel *k, uint64_t delay_ns,
		       petal_kernel_call *call, void *arg, const void *bytes,
		       size_t length)
{
	const struct event head = { .at_ns = later(k->now_ns, delay_ns),
				    .call = call,
				    .arg = arg,
				    .length = length };

	return add(k, &head, bytes);
}

bool petal_kernel_step(struct petal_kernel *k, uint64_t end_ns)
{
	while (k->count > 0 && k->heap[0].at_ns <= end_ns) {
		struct event *event = pop(k);
		struct petal_link *link = event->link;
		bool is_cut = link != NULL && link->is_cut;

		if (is_cut && link->is_ordered) {
			event->next = link->waiting;
			link->waiting = event;
			continue;
		}
		k->alive--;
		if (!is_cut) {
			/* A message that has waited keeps its earlier time. */
			if (event->at_ns > k->now_ns)
				k->now_ns = event->at_ns;
			k->steps++;
			k->hash =
				petal_mix(k->hash ^ k->now_ns) + event->number;
			event->call(event->arg, event->bytes, event->length);
		}
		free(event);
		if (!is_cut)
			return true;
	}
	if (end_ns > k->now_ns)
		k->now_ns = end_ns;
	return false;
}

int petal_link_open(struct petal_kernel *k, bool is_ordered,
		    struct petal_link **ret_link)
{
	*ret_link = malloc(sizeof(**ret_link));
	if (*ret_link == NULL)
		return -ENOMEM;
	**ret_link = (struct petal_link){ .kernel = k,
					  .next = k->links,
					  .is_ordered = is_ordered };
	k->links = *ret_link;
	return 0;
}

void petal_link_delay(struct petal_link *link, uint64_t least_ns,
		      uint64_t more_ns)
{
	link->least_ns = least_ns;
	link->more_ns = more_ns;
}

void petal_link_lose(struct petal_link *link, uint32_t per_million,
		     uint64_t resend_ns)
{
	link->per_million = per_million;
	link->resend_ns = resend_ns;
}

void petal_link_cut(struct petal_link *link, bool is_cut)
{
	link->is_cut = is_cut;
	for (; !is_cut && link->waiting != NULL;
	     link->waiting = link->waiting->next)
		push(link->kernel, link->waiting);
}

bool petal_link_is_cut(const struct petal_link *link)
{
	return link->is_cut;
}

int petal_link_send(struct petal_link *link, petal_kernel_call *call, void *arg,
		    const void *bytes, size_t length)
{
	struct petal_kernel *k = link->kernel;
	struct event head = { .at_ns = later(k->now_ns, link->least_ns),
			      .call = call,
			      .arg = arg,
			      .link = link,
			      .length = length };
	bool is_lost = link->per_million > 0 &&
		       petal_kernel_random(k, 1000000) < link->per_million;

	if (!link->is_ordered && (is_lost || link->is_cut))
		return 0;
	head.at_ns =
		later(head.at_ns, petal_kernel_random(k, link->more_ns + 1));
	if (is_lost)
		head.at_ns = later(head.at_ns, link->resend_ns);
	if (link->is_ordered && head.at_ns < link->last_ns)
		head.at_ns = link->last_ns;
	link->last_ns = head.at_ns;
	return add(k, &head, bytes);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out in a thread whether fi_endpoint() would wait. A provider may have
 * to look for the other host there. The provider verbs of libfabric 1.17 to
 * 1.20 waits up to two seconds for a host that is off. The caller's thread must
 * not wait, because it serves all other hosts, too.
 *
 * So a thread first makes such an endpoint, and closes it again. It uses a
 * domain of its own, because the wire's domain belongs to the caller's thread.
 * After that the kernel knows where the host is, and fi_endpoint() returns at
 * once in the caller's thread.
 *
 *    caller   connect() ------ polls, sends, writes ------ wire_call_go()
 *                  \                                      /
 *    thread         `-- fi_endpoint() ... waits ... -----'  eventfd
 *
 * Price: petald may wait two seconds for the thread when it ends. The libfabric
 * of Debian 13 does not wait, so this file can go with Debian 12.
 */
#include "fabric/wire/ofi.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "shm/atomic.h"

/**
 * struct wire_knock - one address that a thread looks for
 * @link: the call that waits for it; NULL: the call has ended
 * @info: for the endpoint
 * @told_fd: becomes readable when the thread is @over
 * @err: the result; valid when the thread is @over
 */
struct wire_knock {
	struct wire_knock *next;
	struct wire_link *link;
	struct fi_info *info;
	int told_fd;
	int err;
	petal_flag over;
	pthread_t thread;
};

static void *knock_run(void *arg)
{
	struct wire_knock *knock = arg;
	struct fid_fabric *fabric = NULL;
	struct fid_domain *domain = NULL;
	struct fid_ep *ep = NULL;

	knock->err = fi_fabric(knock->info->fabric_attr, &fabric, NULL);
	if (knock->err == 0)
		knock->err = fi_domain(fabric, knock->info, &domain, NULL);
	if (knock->err == 0)
		knock->err = fi_endpoint(domain, knock->info, &ep, NULL);
	if (ep != NULL)
		fi_close(&ep->fid);
	if (domain != NULL)
		fi_close(&domain->fid);
	if (fabric != NULL)
		fi_close(&fabric->fid);
	knock->over = true;
	eventfd_write(knock->told_fd, 1);
	return NULL;
}

static void knock_free(struct wire_knock *knock)
{
	fi_freeinfo(knock->info);
	free(knock);
}

/*
 * Finds a thread that looks for the same host, and whose call was dropped. The
 * new call can use it.
 */
static struct wire_knock *knock_left(const struct petal_wire *wire,
				     const struct fi_info *info)
{
	struct wire_knock *knock = wire->knocks;

	while (knock != NULL &&
	       (knock->link != NULL ||
		knock->info->dest_addrlen != info->dest_addrlen ||
		memcmp(knock->info->dest_addr, info->dest_addr,
		       info->dest_addrlen) != 0))
		knock = knock->next;
	return knock;
}

int wire_knock(struct wire_link *link, const struct fi_info *info)
{
	struct petal_wire *wire = link->wire;
	struct wire_knock *knock = knock_left(wire, info);
	int err = -ENOMEM;

	if (knock != NULL) {
		knock->link = link;
		return 0;
	}
	knock = calloc(1, sizeof(*knock));
	if (knock == NULL)
		return -ENOMEM;
	knock->link = link;
	knock->told_fd = wire->knock_fd;
	knock->info = fi_dupinfo(info);
	if (knock->info != NULL)
		err = wire_thread_start(&knock->thread, knock_run, knock);
	if (err != 0) {
		knock_free(knock);
		return err;
	}
	knock->next = wire->knocks;
	wire->knocks = knock;
	return 0;
}

void wire_knock_forget(const struct wire_link *link)
{
	for (struct wire_knock *knock = link->wire->knocks; knock != NULL;
	     knock = knock->next) {
		if (knock->link == link)
			knock->link = NULL;
	}
}

void wire_knocks_step(struct petal_wire *wire)
{
	struct wire_knock **at = &wire->knocks;
	struct wire_knock *knock;
	eventfd_t ignored;

	if (wire->knocks == NULL)
		return;
	/* Read it first. A thread that ends later writes to it again. */
	eventfd_read(wire->knock_fd, &ignored);
	while ((knock = *at) != NULL) {
		if (!knock->over) {
			at = &knock->next;
			continue;
		}
		*at = knock->next;
		pthread_join(knock->thread, NULL);
		if (knock->link != NULL)
			wire_call_go(knock->link, knock->info, knock->err);
		knock_free(knock);
	}
	/*
	 * A thread that has ended may have written to it after the first read.
	 * If no thread is left, this read loses nothing.
	 */
	if (wire->knocks == NULL)
		eventfd_read(wire->knock_fd, &ignored);
}

void wire_knocks_close(struct petal_wire *wire)
{
	while (wire->knocks != NULL) {
		struct wire_knock *knock = wire->knocks;

		wire->knocks = knock->next;
		pthread_join(knock->thread, NULL);
		knock_free(knock);
	}
}

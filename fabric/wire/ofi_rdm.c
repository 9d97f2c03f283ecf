/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens and closes the endpoint of a link, if the provider has no connections.
 * ofi_rdm.h explains such links.
 */
#include "fabric/wire/ofi_rdm.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

/*
 * The wire registers memory once for all links. So it cannot use a provider
 * that registers memory for one endpoint (FI_MR_ENDPOINT, cxi).
 */
#define RDM_MR_MODES (FI_MR_LOCAL | FI_MR_VIRT_ADDR | FI_MR_ALLOCATED)

/* Finding a provider. */

static struct fi_info *rdm_hints(const char *provider, int mr_mode)
{
	struct fi_info *hints = fi_allocinfo();

	if (hints == NULL)
		return NULL;
	/* Without FI_REMOTE_COMM, the provider reaches only this host (shm). */
	hints->caps = FI_MSG | FI_RMA | FI_REMOTE_COMM;
	hints->mode = FI_CONTEXT | FI_CONTEXT2;
	hints->ep_attr->type = FI_EP_RDM;
	hints->domain_attr->mr_mode = mr_mode;
	hints->domain_attr->threading = FI_THREAD_SAFE;
	hints->domain_attr->data_progress = FI_PROGRESS_MANUAL;
	hints->tx_attr->size = WIRE_RDM_OPS;
	/* efa locks a packet for each receive, and would take thousands. */
	hints->rx_attr->size = WIRE_RDM_OPS;
	hints->fabric_attr->prov_name = strdup(provider);
	if (hints->fabric_attr->prov_name == NULL) {
		fi_freeinfo(hints);
		return NULL;
	}
	return hints;
}

/*
 * From libfabric 2.1 on, efa lists the fabric "efa-direct" first. It has only
 * what the adapter does by itself, and the wire is written for the fabric "efa".
 * So such entries are dropped, if another one follows.
 */
static void rdm_skip_direct(struct fi_info **list)
{
	while ((*list)->next != NULL && (*list)->fabric_attr->name != NULL &&
	       strcmp((*list)->fabric_attr->name, "efa-direct") == 0) {
		struct fi_info *first = *list;

		*list = first->next;
		first->next = NULL;
		fi_freeinfo(first);
	}
}

/*
 * First asks for a provider that lets the wire choose the keys of memory. They
 * are random then, so nobody can guess them.
 */
static int rdm_info(const char *provider, const struct sockaddr *address,
		    struct fi_info **ret_info)
{
	static const int modes[] = { RDM_MR_MODES,
				     RDM_MR_MODES | FI_MR_PROV_KEY };
	int err = -FI_ENODATA;

	for (unsigned i = 0; err == -FI_ENODATA && i < 2; i++) {
		struct fi_info *hints = rdm_hints(provider, modes[i]);

		err = hints == NULL
			      ? -ENOMEM
			      : wire_getinfo(hints, address, "0", ret_info);
	}
	if (err == 0)
		rdm_skip_direct(ret_info);
	return err;
}

static bool rdm_has_ip(const struct fi_info *info)
{
	return info->addr_format == FI_SOCKADDR ||
	       info->addr_format == FI_SOCKADDR_IN ||
	       info->addr_format == FI_SOCKADDR_IN6;
}

/*
 * Adapters such as efa have addresses of their own kind, so an IP address says
 * nothing about them. Then the provider chooses the adapter.
 */
int wire_rdm_find(const char *provider, const struct sockaddr *address,
		  struct fi_info **ret_info)
{
	int err = rdm_info(provider, address, ret_info);

	if (err != -FI_ENODATA || address == NULL)
		return err;
	err = rdm_info(provider, NULL, ret_info);
	if (err == 0 && rdm_has_ip(*ret_info)) {
		fi_freeinfo(*ret_info);
		*ret_info = NULL;
		err = -EADDRNOTAVAIL;
	}
	return err;
}

/* Opening. */

/* A wire that polls needs no descriptor, and efa and opx may have none. */
static int rdm_open_queue(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	struct fi_cq_attr attr = {
		.size = 2 * (size_t)WIRE_RDM_OPS,
		.format = FI_CQ_FORMAT_DATA,
		.wait_obj = wire->wakes ? FI_WAIT_FD : FI_WAIT_NONE,
	};
	int err = fi_cq_open(wire->domain, &attr, &link->cq, link);

	if (err != 0 || !wire->wakes)
		return err;
	err = fi_control(&link->cq->fid, FI_GETWAIT, &link->cq_fd);
	return err == 0 ? wire_watch(wire, link->cq_fd, link) : err;
}

static int rdm_open_ep(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	struct fi_av_attr attr = {
		.type = wire->info->domain_attr->av_type,
		.count = 1,
	};
	int err;

	if (attr.type == FI_AV_UNSPEC)
		attr.type = FI_AV_TABLE;
	err = fi_av_open(wire->domain, &attr, &link->rdm->av, NULL);
	if (err == 0)
		err = fi_endpoint(wire->domain, wire->info, &link->ep, link);
	if (err == 0)
		err = fi_ep_bind(link->ep, &link->rdm->av->fid, 0);
	if (err == 0)
		err = fi_ep_bind(link->ep, &link->cq->fid,
				 FI_TRANSMIT | FI_RECV);
	return err == 0 ? fi_enable(link->ep) : err;
}

/* Makes the name by which the peer's endpoint reaches this one. */
static int rdm_open_name(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;
	size_t length = sizeof(rdm->own.bytes);
	int err = petal_wire_register(link->wire, &rdm->word, sizeof(rdm->word),
				      &rdm->word_region);

	if (err == 0)
		err = wire_region_expose(rdm->word_region, &rdm->own.word);
	if (err == 0)
		err = fi_getname(&link->ep->fid, rdm->own.bytes, &length);
	rdm->own.version = WIRE_NAME_VERSION;
	rdm->own.length = (uint32_t)length;
	return err;
}

int wire_rdm_open_endpoint(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;
	int err = rdm_open_queue(link);

	if (err == 0)
		err = rdm_open_ep(link);
	if (err == 0)
		err = rdm_open_name(link);
	if (err == 0)
		err = petal_wire_register(link->wire, rdm->puts,
					  sizeof(rdm->puts), &rdm->puts_region);
	return err;
}

int wire_rdm_open(struct wire_link *link)
{
	link->rdm = calloc(1, sizeof(*link->rdm));
	if (link->rdm == NULL)
		return -ENOMEM;
	link->rdm->sock_fd = -1;
	link->cq_fd = -1;
	return link->ours ? 0 : wire_rdm_open_endpoint(link);
}

int wire_rdm_meet(struct wire_link *link, const struct wire_name *name)
{
	struct wire_rdm *rdm = link->rdm;

	if (name->version != WIRE_NAME_VERSION ||
	    name->length != rdm->own.length ||
	    name->word.bytes != sizeof(rdm->word))
		return -EPROTO;
	rdm->peer_word = name->word;
	return fi_av_insert(rdm->av, name->bytes, 1, &rdm->to, 0, NULL) == 1
		       ? 0
		       : -EPROTO;
}

/* Closing. */

/*
 * A child process may have a copy of the socket. So closing it is not enough to
 * let the peer know.
 */
void wire_rdm_hang_up(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;

	if (rdm->sock_fd < 0)
		return;
	epoll_ctl(link->wire->epoll_fd, EPOLL_CTL_DEL, rdm->sock_fd, NULL);
	shutdown(rdm->sock_fd, SHUT_RDWR);
	close(rdm->sock_fd);
	rdm->sock_fd = -1;
}

void petal_wire_end_aside(struct petal_wire *wire)
{
	wire->ends_aside = true;
}

void petal_wire_await_ends(struct petal_wire *wire)
{
	pthread_mutex_lock(&wire->lock);
	while (wire->ends > 0)
		pthread_cond_wait(&wire->ended, &wire->lock);
	pthread_mutex_unlock(&wire->lock);
}

/* Only a link that was up can use memory of the caller. */
static void rdm_count_end(const struct wire_link *link, int more)
{
	struct petal_wire *wire = link->wire;

	if (!link->was_up)
		return;
	pthread_mutex_lock(&wire->lock);
	wire->ends += (unsigned)more;
	pthread_cond_broadcast(&wire->ended);
	pthread_mutex_unlock(&wire->lock);
}

static void *rdm_close_ep(void *arg)
{
	struct wire_link *link = arg;

	fi_close(&link->rdm->ended_ep->fid);
	rdm_count_end(link, -1);
	link->rdm->is_closed = true;
	return NULL;
}

/*
 * After this call, the queue must not be read or waited for, because it may
 * refer to parts of the endpoint (ofi_rxm).
 */
static void rdm_end_ep(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;

	if (link->cq_fd >= 0)
		epoll_ctl(link->wire->epoll_fd, EPOLL_CTL_DEL, link->cq_fd,
			  NULL);
	link->cq_fd = -1;
	if (link->ep == NULL)
		return;
	rdm->ended_ep = link->ep;
	link->ep = NULL;
	rdm_count_end(link, 1);
	if (link->wire->ends_aside &&
	    wire_thread_start(&rdm->closer, rdm_close_ep, link) == 0)
		return;
	rdm_close_ep(link);
	rdm->ended_ep = NULL;
}

/*
 * Collects first, because the provider forgets completions when the endpoint is
 * closed.
 */
void wire_rdm_end(struct wire_link *link)
{
	if (link->ep != NULL && link->rdm->posted > 0)
		wire_rdm_collect(link);
	wire_rdm_hang_up(link);
	rdm_end_ep(link);
}

bool wire_rdm_join(struct wire_link *link, bool waits)
{
	if (!waits && !link->rdm->is_closed)
		return false;
	pthread_join(link->rdm->closer, NULL);
	link->rdm->ended_ep = NULL;
	return true;
}

bool wire_rdm_close(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;

	wire_rdm_hang_up(link);
	rdm_end_ep(link);
	if (rdm->ended_ep != NULL)
		return false;
	if (rdm->av != NULL)
		fi_close(&rdm->av->fid);
	rdm->av = NULL;
	petal_wire_unregister(rdm->word_region);
	petal_wire_unregister(rdm->puts_region);
	rdm->word_region = NULL;
	rdm->puts_region = NULL;
	return true;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens and closes a wire, registers memory, and has the two calls of a
 * program's loop. A poll first takes back the receives that it had lent. Then
 * it looks at the event queue (ofi_cm.c), and gives each link its turn
 * (ofi_io.c). Nothing is stored in between. If the caller has no room for an
 * event, the event stays in libfabric.
 */
#include "fabric/wire/ofi_rdm.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <sodium.h>

#include "shm/clock.h"
#include "shm/error.h"

/* With an older API version, efa leaves device RDMA off on its first two kinds of adapters. */
#define OFI_VERSION_WANTED FI_VERSION(1, 18)
/* A write or a message arrives after all earlier writes, and messages arrive in order. */
#define OFI_ORDERS (FI_ORDER_SAS | FI_ORDER_SAW | FI_ORDER_WAW)
#define OFI_MR_MODES \
	(FI_MR_LOCAL | FI_MR_VIRT_ADDR | FI_MR_ALLOCATED | FI_MR_PROV_KEY)

/*
 * How many keys are tried. Two regions get the same random key once in 2^64
 * tries, or in 2^32 with short keys.
 */
#define OFI_KEY_DRAWS 8

/*
 * The registration cache of verbs would keep memory open to peers after its close. This flag
 * bypasses it without a variable of the process. It is OFI_MR_NOCACHE in libfabric 1.17 to 2.6,
 * but in no installed header, so the check P2 of fabric/wire/probe/probe.h tests its effect. efa
 * has no such cache for a program that accepts FI_MR_LOCAL.
 */
#define OFI_VERBS_NO_CACHE (UINT64_C(1) << 60)

/* A caller that spins learns of new and ended connections after so long. */
#define OFI_LOOK_NS PETAL_MS(1)

/*
 * Opening.
 */

/*
 * Some adapters lack one of these: enough bytes inline, which are sent without
 * registered memory, or the number of a notify.
 */
struct ofi_needs {
	size_t put_bytes;
	size_t notify_bytes;
};

static const struct ofi_needs ofi_all = { PETAL_WIRE_PUT_MAX, 4 };

static struct fi_info *ofi_hints(const char *provider,
				 const struct ofi_needs *needs)
{
	struct fi_info *hints = fi_allocinfo();

	if (hints == NULL)
		return NULL;
	hints->caps = FI_MSG | FI_RMA;
	/*
	 * verbs uses up a receive for each notify, and requires that the
	 * program knows it.
	 */
	hints->mode = FI_CONTEXT | FI_CONTEXT2 | FI_RX_CQ_DATA;
	hints->ep_attr->type = FI_EP_MSG;
	hints->domain_attr->mr_mode = OFI_MR_MODES;
	/* Other threads register memory: petal_wire_shares_regions(). */
	hints->domain_attr->threading = strcmp(provider, "tcp") == 0
						? FI_THREAD_DOMAIN
						: FI_THREAD_SAFE;
	hints->domain_attr->cq_data_size = needs->notify_bytes;
	hints->tx_attr->size = PETAL_WIRE_WRITES_MAX + PETAL_WIRE_SENDS_MAX;
	hints->tx_attr->msg_order = OFI_ORDERS;
	hints->tx_attr->inject_size = needs->put_bytes;
	/* An endpoint may have fewer receives than its domain, but not more. */
	hints->rx_attr->size = strcmp(provider, "verbs") == 0
				       ? PETAL_WIRE_RECEIVES_MAX
				       : WIRE_RECEIVES;
	hints->rx_attr->msg_order = OFI_ORDERS;
	hints->fabric_attr->prov_name = strdup(provider);
	if (hints->fabric_attr->prov_name == NULL) {
		fi_freeinfo(hints);
		return NULL;
	}
	return hints;
}

int wire_getinfo(struct fi_info *hints, const struct sockaddr *address,
		 const char *port, struct fi_info **ret_info)
{
	uint32_t version = MIN(fi_version(), OFI_VERSION_WANTED);
	char text[80];
	char *host = text;
	char *colon;
	int err;

	if (address == NULL) {
		err = fi_getinfo(version, NULL, NULL, 0, hints, ret_info);
		fi_freeinfo(hints);
		return err;
	}
	hints->addr_format = address->sa_family == AF_INET6 ? FI_SOCKADDR_IN6
							    : FI_SOCKADDR_IN;
	wire_address_format(address, text, sizeof(text));
	colon = strrchr(text, ':');
	*colon = '\0';
	if (text[0] == '[') {
		host = text + 1;
		text[strlen(text) - 1] = '\0';
	}
	err = fi_getinfo(version, host, port != NULL ? port : colon + 1,
			 FI_SOURCE | FI_NUMERICHOST, hints, ret_info);
	fi_freeinfo(hints);
	return err;
}

static int ofi_info(const char *provider, const struct sockaddr *address,
		    const char *port, const struct ofi_needs *needs,
		    struct fi_info **ret_info)
{
	struct fi_info *hints = ofi_hints(provider, needs);

	return hints == NULL ? -ENOMEM
			     : wire_getinfo(hints, address, port, ret_info);
}

/*
 * Finds the reason of an error. libfabric returns the same one for "no such
 * provider", "no such address", "the adapter lacks something" and, on verbs,
 * "port in use". So ask again, each time with fewer demands.
 */
static int ofi_why(const char *provider, const struct sockaddr *address)
{
	static const struct {
		struct ofi_needs needs;
		int err;
	} tries[] = {
		{ { PETAL_WIRE_PUT_MAX, 4 }, -EADDRINUSE },
		{ { 0, 4 }, -EMSGSIZE },
		{ { 0, 0 }, -EPROTONOSUPPORT },
	};
	const struct ofi_needs none = { 0 };
	struct fi_info *any;

	for (unsigned i = 0; i < sizeof(tries) / sizeof(tries[0]); i++) {
		if (ofi_info(provider, address, "0", &tries[i].needs, &any) ==
		    0) {
			fi_freeinfo(any);
			return tries[i].err;
		}
	}
	if (ofi_info(provider, NULL, NULL, &none, &any) != 0)
		return -ENODATA;
	fi_freeinfo(any);
	return -EADDRNOTAVAIL;
}

static int ofi_choose(const char *provider, const struct sockaddr *address,
		      struct fi_info **ret_info)
{
	static const char *const known[] = { "verbs", "tcp" };
	int err = -ENODATA;

	if (provider == NULL) {
		for (unsigned i = 0; err != 0 && i < 2; i++)
			err = ofi_info(known[i], address, NULL, &ofi_all,
				       ret_info);
		return err;
	}
	err = ofi_info(provider, address, NULL, &ofi_all, ret_info);
	return err == -FI_ENODATA ? ofi_why(provider, address) : err;
}

static int join_fd(int epoll_fd, uint8_t tag, int fd)
{
	struct epoll_event event = { .events = EPOLLIN,
				     .data.u64 = (uint64_t)fd << 8 | tag };

	return epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0 ? 0 : -errno;
}

int wire_watch(struct petal_wire *wire, int fd, struct wire_link *link)
{
	struct epoll_event event = { .events = EPOLLIN, .data.ptr = link };

	if (epoll_ctl(wire->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0)
		return -errno;
	return wire->joined_fd < 0
		       ? 0
		       : join_fd(wire->joined_fd, wire->joined_tag, fd);
}

/* A provider without connections changes its descriptors often, so they stay in the wire's set. */
int petal_wire_join(struct petal_wire *wire, int epoll_fd, uint8_t tag)
{
	const int fds[] = { wire->timer_fd, wire->knock_fd, wire->eq_fd };
	int err = 0;

	if (wire->door != NULL || wire->link_count > 0)
		return join_fd(epoll_fd, tag, wire->epoll_fd);
	wire->joined_fd = epoll_fd;
	wire->joined_tag = tag;
	for (size_t i = 0; err == 0 && i < sizeof(fds) / sizeof(fds[0]); i++)
		err = join_fd(epoll_fd, tag, fds[i]);
	return err;
}

void petal_wire_ready(struct petal_wire *wire, int fd)
{
	if (wire->joined_fd < 0)
		return;
	wire->eq_ready &= wire->is_told;
	wire->is_told = true;
	for (unsigned i = 0; i < wire->link_count; i++) {
		struct wire_link *link = wire->links[i];

		if (link != NULL && link->cq != NULL && link->cq_fd == fd) {
			link->ready = true;
			return;
		}
	}
	wire->eq_ready = true;
}

uint64_t petal_wire_sleep_ns(const struct petal_wire *wire, uint64_t now_ns)
{
	uint64_t due_ns = UINT64_MAX;

	for (unsigned i = 0; i < wire->link_count; i++) {
		const struct wire_link *link = wire->links[i];

		if (link != NULL && link->lazy_ns != 0 &&
		    link->lazy_ns < due_ns)
			due_ns = link->lazy_ns;
	}
	if (due_ns == UINT64_MAX)
		return UINT64_MAX;
	return due_ns > now_ns ? due_ns - now_ns : 0;
}

int wire_thread_start(pthread_t *thread, void *(*run)(void *), void *arg)
{
	sigset_t all, before;
	int err;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	err = pthread_create(thread, NULL, run, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return -err;
}

static int wire_open_fds(struct petal_wire *wire)
{
	int err;

	wire->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (wire->epoll_fd < 0)
		return -errno;
	wire->timer_fd =
		timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	if (wire->timer_fd < 0)
		return -errno;
	wire->knock_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (wire->knock_fd < 0)
		return -errno;
	err = wire_watch(wire, wire->timer_fd, NULL);
	return err == 0 ? wire_watch(wire, wire->knock_fd, NULL) : err;
}

static int wire_open_fabric(struct petal_wire *wire)
{
	int err = fi_fabric(wire->info->fabric_attr, &wire->fabric, NULL);

	return err == 0 ? fi_domain(wire->fabric, wire->info, &wire->domain,
				    NULL)
			: err;
}

static int wire_open_queue(struct petal_wire *wire)
{
	struct fi_eq_attr attr = { .wait_obj = FI_WAIT_FD };
	int err = fi_eq_open(wire->fabric, &attr, &wire->eq, NULL);

	if (err == 0)
		err = fi_control(&wire->eq->fid, FI_GETWAIT, &wire->eq_fd);
	if (err == 0)
		err = wire_watch(wire, wire->eq_fd, NULL);
	return err;
}

/*
 * Whether the wire listens on the requested address. An RDMA adapter has no
 * loopback address. If one is requested, its provider listens elsewhere, and
 * reports success.
 */
static bool is_asked(const struct sockaddr *asked,
		     const struct sockaddr_storage *taken)
{
	const struct sockaddr_in6 *in6 = (const void *)asked,
				  *taken6 = (const void *)taken;
	const struct sockaddr_in *in4 = (const void *)asked,
				 *taken4 = (const void *)taken;

	if (asked->sa_family != taken->ss_family)
		return false;
	if (asked->sa_family == AF_INET6)
		return (in6->sin6_port == 0 ||
			in6->sin6_port == taken6->sin6_port) &&
		       memcmp(&in6->sin6_addr, &taken6->sin6_addr,
			      sizeof(in6->sin6_addr)) == 0;
	return (in4->sin_port == 0 || in4->sin_port == taken4->sin_port) &&
	       in4->sin_addr.s_addr == taken4->sin_addr.s_addr;
}

static int wire_open_listener(struct petal_wire *wire,
			      const struct sockaddr *asked)
{
	struct sockaddr_storage address = { 0 };
	size_t size = sizeof(address);
	int err = fi_passive_ep(wire->fabric, wire->info, &wire->pep, NULL);

	if (err == 0)
		err = fi_pep_bind(wire->pep, &wire->eq->fid, 0);
	if (err == 0)
		err = fi_listen(wire->pep);
	if (err == 0)
		err = fi_getname(&wire->pep->fid, &address, &size);
	if (err == 0 && !is_asked(asked, &address))
		err = -EADDRNOTAVAIL;
	if (err == 0)
		err = wire_gate_open(wire->eq_fd, (struct sockaddr *)&address,
				     &wire->gate);
	if (err == 0)
		wire_address_format((struct sockaddr *)&address, wire->address,
				    sizeof(wire->address));
	return err;
}

/* Opens a wire over reliable datagrams, because there are no connections. */
static int wire_start_rdm(struct petal_wire *wire, const char *provider,
			  const struct sockaddr *address)
{
	const char *name;
	int err = wire_rdm_find(provider, address, &wire->info);

	if (err != 0)
		return err;
	/* Notifications come by the control socket. */
	wire->data_max = UINT64_MAX;
	/*
	 * No write wakes its target by a number. If the connection ends while a
	 * number is unread, ofi_rxm uses freed memory, and crashes. Over
	 * sockets, the bytes wake the target. Over an adapter nothing does, so
	 * the wire polls.
	 */
	name = petal_wire_provider(wire);
	wire->wakes = strstr(name, ";ofi_rxm") != NULL &&
		      strncmp(name, "verbs", 5) != 0;
	err = wire_open_fds(wire);
	if (err == 0)
		err = wire_door_open(wire, address);
	return err == 0 ? wire_open_fabric(wire) : err;
}

static int wire_start(struct petal_wire *wire, const char *provider,
		      const struct sockaddr *address)
{
	size_t data_bytes;
	int err = ofi_choose(provider, address, &wire->info);

	if (err == -ENODATA && provider != NULL)
		return wire_start_rdm(wire, provider, address);
	if (err != 0)
		return err;
	data_bytes = wire->info->domain_attr->cq_data_size;
	wire->data_max = data_bytes >= 8 ? UINT64_MAX
					 : wire_bits(8 * (unsigned)data_bytes);
	/* With tcp the bytes come by a socket, and that wakes the target. */
	wire->wakes = strcmp(petal_wire_provider(wire), "tcp") == 0;
	wire->waits = !wire->wakes;
	err = wire_open_fds(wire);
	if (err == 0)
		err = wire_open_fabric(wire);
	if (err == 0)
		err = wire_open_queue(wire);
	if (err == 0)
		err = wire_open_listener(wire, address);
	return err;
}

const char *petal_wire_strerror(int err)
{
	switch (err) {
	case -EMSGSIZE:
		return "the adapter cannot send 64 bytes inline, which nodes "
		       "need";
	case -EPROTONOSUPPORT:
		return "the adapter cannot notify a peer of a write (iWARP), "
		       "which nodes need";
	default:
		return petal_strerror(err);
	}
}

int petal_wire_open(const struct petal_wire_options *options,
		    struct petal_wire **ret_wire)
{
	struct sockaddr_storage address;
	struct petal_wire *wire;
	socklen_t size;
	int err;

	if (options->node >= PETAL_WIRE_PEER_MAX ||
	    wire_address_parse(options->listen, &address, &size) != 0)
		return -EINVAL;
	if (sodium_init() < 0)
		return -EIO;
	wire = calloc(1, sizeof(*wire));
	if (wire == NULL)
		return -ENOMEM;
	pthread_mutex_init(&wire->lock, NULL);
	pthread_cond_init(&wire->ended, NULL);
	wire->epoll_fd = -1;
	wire->joined_fd = -1;
	wire->timer_fd = -1;
	wire->knock_fd = -1;
	wire->gate.list_fd = -1;
	wire->timer_ns = UINT64_MAX;
	wire->eq_hot = true;
	wire->receives = WIRE_RECEIVES;
	wire->node = options->node;
	memcpy(wire->cluster, options->cluster, sizeof(wire->cluster));
	petal_keyring_init(&wire->keyring, wire->node, options->key);
	petal_keyring_narrow(&wire->keyring, "wire");
	petal_seal_clock_open(&wire->clock, petal_clock_realtime_ns(),
			      petal_clock_now_ns());
	err = wire_start(wire, options->provider, (struct sockaddr *)&address);
	if (err != 0) {
		petal_wire_close(wire);
		return err;
	}
	*ret_wire = wire;
	return 0;
}

void petal_wire_deepen(struct petal_wire *wire, unsigned receives)
{
	receives -= receives % WIRE_RECEIVES;
	if (strcmp(petal_wire_provider(wire), "verbs") == 0)
		wire->receives = MIN(MAX(receives, WIRE_RECEIVES),
				     PETAL_WIRE_RECEIVES_MAX);
}

void petal_wire_set_keyring(struct petal_wire *wire,
			    const struct petal_keyring *keyring)
{
	wire->keyring = *keyring;
	petal_keyring_narrow(&wire->keyring, "wire");
}

int petal_wire_start(const struct petal_wire_options *options,
		     const struct petal_keyring *keyring,
		     struct petal_wire **ret_wire)
{
	int err = petal_wire_open(options, ret_wire);

	if (err != 0)
		return err;
	if (keyring != NULL)
		petal_wire_set_keyring(*ret_wire, keyring);
	petal_wire_end_aside(*ret_wire);
	return 0;
}

static void close_fid(fid_t fid)
{
	if (fid != NULL)
		fi_close(fid);
}

static void close_mr(struct fid_mr **mr)
{
	close_fid(*mr ? &(*mr)->fid : NULL);
	*mr = NULL;
}

static void close_fd(int fd)
{
	if (fd >= 0)
		close(fd);
}

void petal_wire_close(struct petal_wire *wire)
{
	if (wire == NULL)
		return;
	for (unsigned i = 0; i < wire->link_count; i++) {
		if (wire->links[i] != NULL)
			wire_link_retire(wire->links[i]);
	}
	wire_links_reap(wire, true);
	while (wire->regions != NULL)
		petal_wire_unregister(wire->regions);
	if (wire->gate.list_fd >= 0)
		wire_cm_close(wire);
	close_fid(wire->pep ? &wire->pep->fid : NULL);
	if (wire->gate.list_fd >= 0)
		wire_gate_close(&wire->gate);
	wire_door_close(wire);
	close_fid(wire->domain ? &wire->domain->fid : NULL);
	close_fid(wire->eq ? &wire->eq->fid : NULL);
	close_fid(wire->fabric ? &wire->fabric->fid : NULL);
	if (wire->info != NULL)
		fi_freeinfo(wire->info);
	/*
	 * This comes last, because it may take seconds, and everything else is
	 * closed by then.
	 */
	wire_knocks_close(wire);
	close_fd(wire->knock_fd);
	close_fd(wire->timer_fd);
	close_fd(wire->epoll_fd);
	petal_keyring_fini(&wire->keyring);
	pthread_cond_destroy(&wire->ended);
	pthread_mutex_destroy(&wire->lock);
	free(wire);
}

const char *petal_wire_address(const struct petal_wire *wire)
{
	return wire->address;
}

const char *petal_wire_provider(const struct petal_wire *wire)
{
	return wire->info->fabric_attr->prov_name;
}

bool petal_wire_locks(const struct petal_wire *wire)
{
	return (wire->info->domain_attr->mr_mode & FI_MR_ALLOCATED) != 0;
}

bool petal_wire_shares_regions(const struct petal_wire *wire)
{
	return wire->door != NULL || !wire->wakes;
}

bool petal_wire_may_be_one_sided(const struct petal_wire *wire)
{
	return wire->door == NULL && !wire->wakes;
}

int petal_wire_fd(struct petal_wire *wire)
{
	return wire->epoll_fd;
}

const char *petal_wire_stranger(const struct petal_wire *wire)
{
	return wire->stranger;
}

void petal_wire_counters(const struct petal_wire *wire,
			 struct petal_wire_counters *ret_counters)
{
	*ret_counters = wire->counters;
}

/*
 * Memory.
 */

static uint64_t wire_key_draw(const struct petal_wire *wire)
{
	size_t key_bytes = wire->info->domain_attr->mr_key_size;
	uint64_t key;

	randombytes_buf(&key, sizeof(key));
	if (key_bytes < sizeof(key))
		key &= wire_bits(8 * (unsigned)key_bytes);
	return key;
}

int wire_mr_open(struct petal_wire *wire, void *base, uint64_t bytes,
		 uint64_t access, struct fid_mr **ret_mr)
{
	uint64_t flags = strncmp(petal_wire_provider(wire), "verbs", 5) == 0
				 ? OFI_VERBS_NO_CACHE
				 : 0;
	int err = -FI_ENOKEY;

	for (unsigned i = 0; err == -FI_ENOKEY && i < OFI_KEY_DRAWS; i++)
		err = fi_mr_reg(wire->domain, base, bytes, access, 0,
				wire_key_draw(wire), flags, ret_mr, NULL);
	return err;
}

static int region_open(struct petal_wire_region *region, uint64_t access,
		       struct fid_mr **ret_mr)
{
	return wire_mr_open(region->wire, region->base, region->bytes, access,
			    ret_mr);
}

int petal_wire_register(struct petal_wire *wire, void *base, uint64_t bytes,
			struct petal_wire_region **ret_region)
{
	struct petal_wire_region *region;
	int err = 0;

	if (bytes == 0 || (uintptr_t)base + bytes < (uintptr_t)base)
		return -EINVAL;
	region = calloc(1, sizeof(*region));
	if (region == NULL)
		return -ENOMEM;
	region->wire = wire;
	region->base = base;
	region->bytes = bytes;
	if (wire_needs_local(wire))
		err = region_open(region, FI_WRITE, &region->local);
	if (err != 0) {
		free(region);
		return err;
	}
	pthread_mutex_lock(&wire->lock);
	region->next = wire->regions;
	wire->regions = region;
	pthread_mutex_unlock(&wire->lock);
	*ret_region = region;
	return 0;
}

void petal_wire_unregister(struct petal_wire_region *region)
{
	struct petal_wire_region **at;

	if (region == NULL)
		return;
	pthread_mutex_lock(&region->wire->lock);
	for (at = &region->wire->regions; *at != region; at = &(*at)->next)
		;
	*at = region->next;
	pthread_mutex_unlock(&region->wire->lock);
	wire_gather_revoke(region);
	if (region->local != region->remote)
		close_mr(&region->local);
	close_mr(&region->remote);
	free(region);
}

/*
 * Opens a region for peers. An adapter locks the memory again for each
 * registration, and the kernel counts each one. So one registration with both
 * rights replaces the first one, unless that is in use.
 */
static int region_share(struct petal_wire_region *region)
{
	int err;

	if (!wire_needs_local(region->wire) || region->is_read)
		return region_open(region, FI_REMOTE_WRITE, &region->remote);
	close_mr(&region->local);
	err = region_open(region, FI_WRITE | FI_REMOTE_WRITE, &region->remote);
	region->local = region->remote;
	return err;
}

int wire_region_expose(struct petal_wire_region *region,
		       struct petal_wire_key *ret_key)
{
	uint64_t mode = (uint64_t)region->wire->info->domain_attr->mr_mode;

	if (!region->is_keyed) {
		int err = region_share(region);

		if (err != 0)
			return err;
		wire_gather_share(region, fi_mr_key(region->remote));
	}
	ret_key->key = region->key;
	ret_key->base = mode & FI_MR_VIRT_ADDR ? (uintptr_t)region->base : 0;
	ret_key->bytes = region->bytes;
	return 0;
}

/*
 * If all links are encrypted, the region stays closed to the provider, and the key only names it.
 * An adapter's keys cannot do that, because those without remote access may all be the same.
 */
int petal_wire_region_key(struct petal_wire_region *region,
			  struct petal_wire_key *ret_key)
{
	uint64_t key;

	if (region->wire->keyring.encrypt != PETAL_ENCRYPT_YES)
		return wire_region_expose(region, ret_key);
	if (!region->is_keyed) {
		randombytes_buf(&key, sizeof(key));
		wire_gather_share(region, key);
	}
	*ret_key = (struct petal_wire_key){ .key = region->key,
					    .bytes = region->bytes };
	return 0;
}

/*
 * Progress.
 */

static void wire_timer(struct petal_wire *wire)
{
	uint64_t deadline_ns = wire_cm_deadline_ns(wire);
	uint64_t nap_ns = wire_door_nap_ns(wire);
	struct itimerspec when = { 0 };

	if (nap_ns != UINT64_MAX) {
		nap_ns += petal_clock_now_ns();
		if (nap_ns < deadline_ns)
			deadline_ns = nap_ns;
	}
	if (deadline_ns == wire->timer_ns)
		return;
	if (deadline_ns != UINT64_MAX)
		when.it_value = petal_clock_timespec(deadline_ns);
	timerfd_settime(wire->timer_fd, TFD_TIMER_ABSTIME, &when, NULL);
	wire->timer_ns = deadline_ns;
}

/*
 * Notes which descriptors are readable. If there are very many, the next look
 * finds the others.
 */
static void wire_look(struct petal_wire *wire)
{
	struct epoll_event ready[WIRE_READY_MAX];
	int count = epoll_wait(wire->epoll_fd, ready, WIRE_READY_MAX, 0);

	/* If epoll_wait() fails, each link may have something. */
	wire->eq_ready = count < 0 || count == WIRE_READY_MAX;
	for (unsigned i = 0; count < 0 && i < wire->link_count; i++)
		wire->links[i]->ready = true;
	for (int i = 0; i < count; i++) {
		struct wire_link *link = ready[i].data.ptr;

		if (link != NULL)
			link->ready = true;
		else
			wire->eq_ready = true;
	}
}

static void wire_end_lazy(struct petal_wire *wire, uint64_t now_ns)
{
	for (unsigned i = 0; i < wire->link_count; i++) {
		struct wire_link *link = wire->links[i];

		if (link == NULL || link->lazy_ns == 0 ||
		    link->lazy_ns > now_ns)
			continue;
		link->lazy_ns = 0;
		link->armed = false;
	}
}

/*
 * From libfabric 1.18 on, tcp has one epoll set for all sockets of a domain, and each queue's
 * descriptor contains that set. So arriving bytes also make the event queue readable, and each
 * read of that queue needs a look of the gate. fi_trywait() moves no bytes there (xnet_trywait()).
 * A read of no entries from any link moves the bytes of all (xnet_cq_progress()), so the event
 * queue is quiet again. That read takes no completion and resets no signal, so it loses no wake-up.
 */
static void wire_move_bytes(struct petal_wire *wire)
{
	if (!wire->wakes || wire->door != NULL ||
	    fi_version() < FI_VERSION(1, 18))
		return;
	for (unsigned i = 0; i < wire->link_count; i++) {
		const struct wire_link *link = wire->links[i];

		if (link != NULL && link->ready && link->state == WIRE_UP) {
			fi_cq_read(link->cq, NULL, 0);
			return;
		}
	}
}

static int wire_poll(struct petal_wire *wire, struct petal_wire_event *events,
		     unsigned max, bool spins)
{
	unsigned count = 0;
	uint64_t now_ns;

	wire_links_reap(wire, false);
	for (unsigned i = 0; i < wire->link_count; i++)
		wire_link_take_back(wire->links[i]);
	now_ns = petal_clock_now_ns();
	if (!wire->is_told &&
	    (!spins || (wire->joined_fd < 0 && now_ns >= wire->look_ns))) {
		wire_look(wire);
		wire->look_ns = now_ns + OFI_LOOK_NS;
	}
	wire->is_told = false;
	wire->spins = spins;
	wire_end_lazy(wire, now_ns);
	wire_move_bytes(wire);
	if (wire->eq_ready || wire->eq_hot ||
	    now_ns >= wire_cm_deadline_ns(wire))
		wire_cm_step(wire, now_ns);
	for (unsigned i = 0; i < wire->link_count && count < max; i++) {
		struct wire_link *link =
			wire->links[(wire->turn + i) % wire->link_count];

		if (link != NULL && link->sealed != NULL)
			count += wire_tls_step(link, events + count,
					       max - count);
		else if (link != NULL)
			count += wire_link_step(link, events + count,
						max - count);
	}
	wire->turn++;
	return (int)count;
}

int petal_wire_poll(struct petal_wire *wire, struct petal_wire_event *events,
		    unsigned max)
{
	return wire_poll(wire, events, max, false);
}

/* Over sockets, one look at all descriptors is cheaper than a read of each queue. */
int petal_wire_spin(struct petal_wire *wire, struct petal_wire_event *events,
		    unsigned max)
{
	/* A timer that has expired stays readable, and this caller may never arm the wire again. */
	if (wire->timer_ns != UINT64_MAX &&
	    petal_clock_has_come(wire->timer_ns)) {
		timerfd_settime(wire->timer_fd, 0, &(struct itimerspec){ 0 },
				NULL);
		wire->timer_ns = UINT64_MAX;
	}
	return wire_poll(wire, events, max, !wire->wakes && wire->door == NULL);
}

/*
 * Whether there is work that only a poll can do, and that no descriptor shows.
 */
static bool wire_busy(const struct petal_wire *wire)
{
	for (unsigned i = 0; i < wire->link_count; i++) {
		const struct wire_link *link = wire->links[i];

		if (link != NULL &&
		    (link->state == WIRE_READY || link->state == WIRE_ENDING ||
		     link->lent != 0 || wire_link_deepens(link)))
			return true;
	}
	return false;
}

int petal_wire_arm(struct petal_wire *wire)
{
	wire->look_ns = 0;
	if (wire_busy(wire) || wire->relief || wire->eq_hot ||
	    (wire->eq_ready && wire_cm_more(wire, petal_clock_now_ns()))) {
		wire->relief = false;
		return 1;
	}
	wire_timer(wire);
	if (wire->joined_fd >= 0)
		wire_end_lazy(wire, petal_clock_now_ns());
	for (unsigned i = 0; i < wire->link_count; i++) {
		int err = wire->links[i] == NULL
				  ? 0
				  : wire_link_arm(wire->links[i]);

		if (err != 0)
			return err == -FI_EAGAIN ? 1 : err;
	}
	return !wire_gather_rests(wire);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A provider for libfabric that is tcp and lies, as providers have: found by
 * FI_PROVIDER_PATH, called "liar". PETAL_LIAR says how:
 *
 *    early   writes are reported when they were handed to the kernel
 *    lost    writes are reported as delivered, and nothing is sent
 *    open    memory that is closed stays open to writes
 *    torn    the second half of a long write is never sent
 *
 * or which trouble of an RDMA adapter it plays:
 *
 *    silent  fi_endpoint() waits two seconds for a peer at port 9, whose host
 *            is off, as verbs does in libfabric 1.17 to 1.20
 *    taken   a port in use is "no data", as with verbs, and all but port 0 are;
 *            so is an address that is not of the adapter, which has 127.*
 *    foreign the adapter has no loopback address
 *    late    the adapter has no address if the file PETAL_LIAR_HOLD existed at
 *            the first call of this process, as verbs lists addresses once
 *    astray  the adapter listens at 127.0.0.9, whatever the address is
 *    short   the adapter sends no more than 48 bytes inline
 *    iwarp   the adapter cannot notify, and sends no more than 48 bytes inline
 *    loose   the adapter has only connections, which do not order writes
 *    locks   memory is locked for each registration, and a process may lock
 *            RLIMIT_MEMLOCK, as an ordinary user may
 *    gone    fi_accept() fails, as with verbs if the caller has given up its call
 *    mute    the adapter has no connections, but reliable datagrams, and no
 *            descriptor tells of a completion, as with efa. If PETAL_LIAR_HOLD
 *            names a file, closing an endpoint waits while that file exists, as
 *            opx and efa wait. After a minute it removes the file
 *    direct  as mute, but the first fabric is "efa-direct", and does not open
 *    swaps   the adapter has reliable datagrams, and a write of 32 bytes waits
 *            until the next write has overtaken it, or until a queue is read
 *
 * It makes tcp's objects and puts tables of its own in the place of some of
 * theirs. One process uses one provider at a time in one way, so that the
 * tables it saves are the same for all objects. Threads open objects at the same
 * time, and the first one saves the tables.
 */
#include <rdma/fabric.h>
#include <rdma/fi_cm.h>
#include <rdma/fi_domain.h>
#include <rdma/fi_endpoint.h>
#include <rdma/fi_errno.h>
#include <rdma/fi_rma.h>
#include <rdma/providers/fi_prov.h>

#include <netinet/in.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define SILENT_PORT 9
#define SILENT_S 2
#define HOLD_MS 60000
#define INLINE_MAX 48
#define SWAPPED_BYTES 32
#define LOCKS_MAX 4096
#define LOCKS_MODE (FI_MR_LOCAL | FI_MR_ALLOCATED)

static pthread_mutex_t tables = PTHREAD_MUTEX_INITIALIZER;
static struct fi_ops_fabric *fabric_true, fabric_false;
static struct fi_ops_domain *domain_true, domain_false;
static struct fi_ops_rma *rma_true, rma_false;
static struct fi_ops_cq *cq_true, cq_false;
static struct fi_ops_cm cm_false;
static struct fi_ops *mr_true, mr_false, *ep_true, ep_false;
static struct fi_ops_mr *reg_true, reg_false;

static bool lies(const char *how)
{
	const char *told = getenv("PETAL_LIAR");

	return told != NULL && strcmp(told, how) == 0;
}

/* The provider that does the work. */
static char *true_name(void)
{
	return strdup(lies("mute") || lies("direct") || lies("swaps")
			      ? "tcp;ofi_rxm"
			      : "tcp");
}

/* The write that waits. Only one thread may write. */
static struct {
	struct fid_ep *ep;
	struct fi_msg_rma msg;
	struct iovec source;
	struct fi_rma_iov target;
	void *desc;
	uint64_t flags;
} held;

static void release(void)
{
	if (held.ep != NULL &&
	    rma_true->writemsg(held.ep, &held.msg, held.flags) != -FI_EAGAIN)
		held.ep = NULL;
}

static ssize_t swap(struct fid_ep *ep, const struct fi_msg_rma *msg,
		    uint64_t flags)
{
	if (held.ep != NULL || msg->msg_iov[0].iov_len != SWAPPED_BYTES) {
		ssize_t err = rma_true->writemsg(ep, msg, flags);

		release();
		return err;
	}
	held.ep = ep;
	held.msg = *msg;
	held.source = msg->msg_iov[0];
	held.target = msg->rma_iov[0];
	held.desc = msg->desc[0];
	held.flags = flags;
	held.msg.msg_iov = &held.source;
	held.msg.rma_iov = &held.target;
	held.msg.desc = &held.desc;
	return 0;
}

static ssize_t liar_cq_read(struct fid_cq *cq, void *entries, size_t count)
{
	release();
	return cq_true->read(cq, entries, count);
}

static ssize_t liar_writemsg(struct fid_ep *ep, const struct fi_msg_rma *msg,
			     uint64_t flags)
{
	struct fi_msg_rma less = *msg;
	struct fi_rma_iov target = msg->rma_iov[0];
	struct iovec source = msg->msg_iov[0];

	if (lies("swaps"))
		return swap(ep, msg, flags);
	if (lies("early"))
		flags &= ~(uint64_t)FI_DELIVERY_COMPLETE;
	if (lies("lost"))
		source.iov_len = 0;
	else if (lies("torn") && source.iov_len > 512)
		source.iov_len /= 2;
	target.len = source.iov_len;
	less.msg_iov = &source;
	less.rma_iov = &target;
	return rma_true->writemsg(ep, &less, flags);
}

/* What is locked, and for which registration. */
static struct {
	struct fid *fid;
	size_t bytes;
} locks[LOCKS_MAX];

static size_t locked(void)
{
	size_t bytes = 0;

	for (unsigned i = 0; i < LOCKS_MAX; i++)
		bytes += locks[i].bytes;
	return bytes;
}

static void lock(struct fid *fid, size_t bytes)
{
	unsigned i = 0;

	while (i < LOCKS_MAX - 1 && locks[i].fid != NULL)
		i++;
	locks[i].fid = fid;
	locks[i].bytes = bytes;
}

static void unlock(const struct fid *fid)
{
	for (unsigned i = 0; i < LOCKS_MAX; i++) {
		if (locks[i].fid != fid)
			continue;
		locks[i].fid = NULL;
		locks[i].bytes = 0;
	}
}

static bool may_lock(size_t bytes)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_MEMLOCK, &limit) == 0 &&
	       (limit.rlim_cur == RLIM_INFINITY ||
		locked() + bytes <= limit.rlim_cur);
}

static int liar_mr_close(struct fid *fid)
{
	if (lies("open"))
		return 0;
	pthread_mutex_lock(&tables);
	unlock(fid);
	pthread_mutex_unlock(&tables);
	return mr_true->close(fid);
}

static int liar_reg(struct fid *fid, const void *buf, size_t len,
		    uint64_t access, uint64_t offset, uint64_t key,
		    uint64_t flags, struct fid_mr **mr, void *context)
{
	int err = -FI_ENOMEM;

	pthread_mutex_lock(&tables);
	if (!lies("locks") || may_lock(len))
		err = reg_true->reg(fid, buf, len, access, offset, key, flags,
				    mr, context);
	if (err == 0 && lies("locks"))
		lock(&(*mr)->fid, len);
	if (err == 0 && mr_true == NULL) {
		mr_true = (*mr)->fid.ops;
		mr_false = *mr_true;
		mr_false.close = liar_mr_close;
	}
	pthread_mutex_unlock(&tables);
	if (err == 0 && (lies("open") || lies("locks")))
		(*mr)->fid.ops = &mr_false;
	return err;
}

static struct fi_info *true_info(const struct fi_info *info)
{
	struct fi_info *copy = fi_dupinfo(info);

	if (copy == NULL)
		return NULL;
	free(copy->fabric_attr->prov_name);
	copy->fabric_attr->prov_name = true_name();
	copy->domain_attr->mr_mode &= ~LOCKS_MODE;
	return copy;
}

static bool is_silent(const struct fi_info *info)
{
	const struct sockaddr_in *peer = info->dest_addr;

	return lies("silent") && info->handle == NULL && peer != NULL &&
	       ntohs(peer->sin_port) == SILENT_PORT;
}

static int liar_accept(struct fid_ep *ep, const void *data, size_t size)
{
	(void)ep;
	(void)data;
	(void)size;
	return -FI_EINVAL;
}

static int liar_ep_close(struct fid *fid)
{
	const char *hold = getenv("PETAL_LIAR_HOLD");

	for (unsigned ms = 0; access(hold, F_OK) == 0; ms += 10) {
		if (ms >= HOLD_MS)
			unlink(hold);
		usleep(10000);
	}
	return ep_true->close(fid);
}

static int liar_endpoint(struct fid_domain *domain, struct fi_info *info,
			 struct fid_ep **ep, void *context)
{
	struct fi_info *copy;
	int err;

	if (is_silent(info)) {
		sleep(SILENT_S);
		return -FI_ETIMEDOUT;
	}
	copy = true_info(info);
	err = copy == NULL ? -FI_ENOMEM
			   : domain_true->endpoint(domain, copy, ep, context);
	fi_freeinfo(copy);
	if (err != 0)
		return err;
	pthread_mutex_lock(&tables);
	if (rma_true == NULL) {
		rma_true = (*ep)->rma;
		rma_false = *rma_true;
		rma_false.writemsg = liar_writemsg;
		ep_true = (*ep)->fid.ops;
		ep_false = *ep_true;
		ep_false.close = liar_ep_close;
	}
	if (lies("gone") && cm_false.accept == NULL) {
		cm_false = *(*ep)->cm;
		cm_false.accept = liar_accept;
	}
	pthread_mutex_unlock(&tables);
	if (getenv("PETAL_LIAR_HOLD") != NULL)
		(*ep)->fid.ops = &ep_false;
	(*ep)->rma = &rma_false;
	if (lies("gone"))
		(*ep)->cm = &cm_false;
	return 0;
}

static int liar_cq_open(struct fid_domain *domain, struct fi_cq_attr *attr,
			struct fid_cq **cq, void *context)
{
	int err;

	if (lies("mute") && attr->wait_obj != FI_WAIT_NONE)
		return -FI_ENOSYS;
	err = domain_true->cq_open(domain, attr, cq, context);
	if (err != 0 || !lies("swaps"))
		return err;
	cq_true = (*cq)->ops;
	cq_false = *cq_true;
	cq_false.read = liar_cq_read;
	(*cq)->ops = &cq_false;
	return 0;
}

static int liar_domain(struct fid_fabric *fabric, struct fi_info *info,
		       struct fid_domain **domain, void *context)
{
	struct fi_info *copy = true_info(info);
	int err = copy == NULL
			  ? -FI_ENOMEM
			  : fabric_true->domain(fabric, copy, domain, context);

	fi_freeinfo(copy);
	if (err != 0)
		return err;
	pthread_mutex_lock(&tables);
	if (domain_true == NULL) {
		domain_true = (*domain)->ops;
		domain_false = *domain_true;
		domain_false.endpoint = liar_endpoint;
		domain_false.cq_open = liar_cq_open;
		reg_true = (*domain)->mr;
		reg_false = *reg_true;
		reg_false.reg = liar_reg;
	}
	pthread_mutex_unlock(&tables);
	(*domain)->ops = &domain_false;
	(*domain)->mr = &reg_false;
	return 0;
}

static int liar_passive(struct fid_fabric *fabric, struct fi_info *info,
			struct fid_pep **pep, void *context)
{
	struct fi_info *copy = true_info(info);
	struct sockaddr_in *own;
	int err = -FI_ENOMEM;

	if (copy != NULL) {
		own = copy->src_addr;
		if (lies("astray"))
			own->sin_addr.s_addr = htonl(INADDR_LOOPBACK + 8);
		err = fabric_true->passive_ep(fabric, copy, pep, context);
	}
	fi_freeinfo(copy);
	return err;
}

static int liar_fabric(struct fi_fabric_attr *attr, struct fid_fabric **fabric,
		       void *context)
{
	struct fi_fabric_attr truly = *attr;
	int err;

	if (strcmp(attr->name, "efa-direct") == 0)
		return -FI_ENOSYS;
	truly.prov_name = true_name();
	err = fi_fabric(&truly, fabric, context);
	free(truly.prov_name);
	if (err != 0)
		return err;
	pthread_mutex_lock(&tables);
	if (fabric_true == NULL) {
		fabric_true = (*fabric)->ops;
		fabric_false = *fabric_true;
		fabric_false.domain = liar_domain;
		fabric_false.passive_ep = liar_passive;
	}
	pthread_mutex_unlock(&tables);
	(*fabric)->ops = &fabric_false;
	return 0;
}

static bool is_no_data(const char *node, const char *service)
{
	static int is_late = -1;
	bool is_loopback;

	if (lies("late") && is_late < 0)
		is_late = access(getenv("PETAL_LIAR_HOLD"), F_OK) == 0;
	if (node == NULL || service == NULL)
		return false;
	is_loopback = strncmp(node, "127.", 4) == 0;
	return (lies("late") && is_late) || (lies("foreign") && is_loopback) ||
	       (lies("taken") && (strcmp(service, "0") != 0 || !is_loopback));
}

static bool is_beyond(const struct fi_info *want)
{
	bool is_iwarp = lies("iwarp");

	return ((is_iwarp || lies("short")) &&
		want->tx_attr->inject_size > INLINE_MAX) ||
	       (is_iwarp && want->domain_attr->cq_data_size > 0) ||
	       (lies("loose") && want->ep_attr != NULL &&
		want->tx_attr != NULL &&
		(want->ep_attr->type == FI_EP_RDM ||
		 (want->tx_attr->msg_order & FI_ORDER_WAW)));
}

static void put_direct_first(struct fi_info **list)
{
	struct fi_info *direct = fi_dupinfo(*list);

	if (direct == NULL)
		return;
	free(direct->fabric_attr->name);
	direct->fabric_attr->name = strdup("efa-direct");
	direct->next = *list;
	*list = direct;
}

static int liar_getinfo(uint32_t version, const char *node, const char *service,
			uint64_t flags, const struct fi_info *hints,
			struct fi_info **info)
{
	struct fi_info *want = hints != NULL ? fi_dupinfo(hints)
					     : fi_allocinfo();
	int err;

	if (want == NULL)
		return -FI_ENOMEM;
	if (is_no_data(node, service) || is_beyond(want)) {
		fi_freeinfo(want);
		return -FI_ENODATA;
	}
	free(want->fabric_attr->prov_name);
	want->fabric_attr->prov_name = true_name();
	err = fi_getinfo(version, node, service, flags, want, info);
	fi_freeinfo(want);
	if (err != 0)
		return err;
	for (struct fi_info *one = *info; one != NULL; one = one->next) {
		free(one->fabric_attr->prov_name);
		one->fabric_attr->prov_name = strdup("liar");
		if (lies("locks"))
			one->domain_attr->mr_mode |= LOCKS_MODE;
	}
	if (lies("direct"))
		put_direct_first(info);
	return 0;
}

static void liar_cleanup(void)
{
}

static struct fi_provider liar = {
	.version = FI_VERSION(1, 0),
	.fi_version = FI_VERSION(1, 18),
	.name = "liar",
	.getinfo = liar_getinfo,
	.fabric = liar_fabric,
	.cleanup = liar_cleanup,
};

__attribute__((visibility("default"))) struct fi_provider *fi_prov_ini(void);

struct fi_provider *fi_prov_ini(void)
{
	return &liar;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bare libfabric: messages over a connected endpoint, from and into registered memory. Each side
 * has a buffer for receiving and one for sending for each request that may be under way.
 */
#include <poll.h>
#include <rdma/fabric.h>
#include <rdma/fi_cm.h>
#include <rdma/fi_domain.h>
#include <rdma/fi_endpoint.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/method/payload.h"
#include "bench/remote/way.h"

static struct {
	struct fi_info *info;
	struct fid_fabric *fabric;
	struct fid_eq *events;
	struct fid_domain *domain;
	struct fid_cq *queue;
	struct fid_ep *endpoint;
	struct fid_mr *region;
	void *descriptor;
	int fd;
	uint8_t *memory;
	/* The contexts below the window are those of receives. */
	struct fi_context2 contexts[2 * RPC_WINDOW_MAX];
	unsigned free[RPC_WINDOW_MAX], free_count;
	/* Messages that have come, oldest first. */
	struct fi_cq_msg_entry came[RPC_WINDOW_MAX];
	uint64_t came_count, taken_count;
} ofi;

static int explain(const struct rpc_end *end, int err)
{
	if (err >= 0 || *end->board->words)
		return err;
	return rpc_fail(end, err, "libfabric's provider %s: %s",
			end->leg->provider, fi_strerror(-err));
}

static uint8_t *buffer_of(const struct rpc_end *end, size_t slot)
{
	return ofi.memory + slot * end->leg->bytes;
}

static int open_fabric(struct rpc_end *end, bool is_server)
{
	struct fi_eq_attr events = { .wait_obj = FI_WAIT_UNSPEC };
	const char *provider = end->leg->provider;
	struct fi_info *hints = fi_allocinfo();
	char port[8];
	int err;

	if (!hints)
		return -ENOMEM;
	hints->caps = FI_MSG;
	hints->mode = FI_CONTEXT | FI_CONTEXT2;
	hints->ep_attr->type = FI_EP_MSG;
	hints->domain_attr->threading = FI_THREAD_DOMAIN;
	hints->domain_attr->mr_mode = FI_MR_LOCAL | FI_MR_VIRT_ADDR |
				      FI_MR_ALLOCATED | FI_MR_PROV_KEY;
	/* The floor of "verbs;ofi_rxm" is verbs. */
	hints->fabric_attr->prov_name =
		strndup(provider, strcspn(provider, ";"));
	snprintf(port, sizeof(port), "%u", end->address.port);
	err = fi_getinfo(FI_VERSION(1, 17), end->address.host, port,
			 is_server ? FI_SOURCE : 0, hints, &ofi.info);
	fi_freeinfo(hints);
	if (err == -FI_ENODATA)
		return rpc_fail(
			end, RPC_LACKS,
			"libfabric has no connected endpoint of the provider %s for %s",
			provider, end->address.host);
	if (err == 0)
		err = fi_fabric(ofi.info->fabric_attr, &ofi.fabric, NULL);
	return err < 0 ? err
		       : fi_eq_open(ofi.fabric, &events, &ofi.events, NULL);
}

static int receive(const struct rpc_end *end, size_t slot)
{
	return (int)fi_recv(ofi.endpoint, buffer_of(end, slot), end->leg->bytes,
			    ofi.descriptor, 0, &ofi.contexts[slot]);
}

static int open_endpoint(struct rpc_end *end, struct fi_info *info)
{
	const struct rpc_leg *leg = end->leg;
	struct fi_cq_attr queue = { .format = FI_CQ_FORMAT_MSG,
				    .size = (size_t)4 * RPC_WINDOW_MAX,
				    .wait_obj = leg->spin ? FI_WAIT_NONE
							  : FI_WAIT_FD };
	size_t size = (size_t)2 * leg->window * leg->bytes;
	int err = fi_domain(ofi.fabric, info, &ofi.domain, NULL);

	ofi.memory = malloc(size);
	if (!ofi.memory)
		return -ENOMEM;
	if (err == 0)
		err = fi_mr_reg(ofi.domain, ofi.memory, size, FI_SEND | FI_RECV,
				0, 1, 0, &ofi.region, NULL);
	if (err == 0)
		err = fi_cq_open(ofi.domain, &queue, &ofi.queue, NULL);
	if (err == 0 && !leg->spin)
		err = fi_control(&ofi.queue->fid, FI_GETWAIT, &ofi.fd);
	if (err == 0)
		err = fi_endpoint(ofi.domain, info, &ofi.endpoint, NULL);
	if (err == 0)
		err = fi_ep_bind(ofi.endpoint, &ofi.events->fid, 0);
	if (err == 0)
		err = fi_ep_bind(ofi.endpoint, &ofi.queue->fid,
				 FI_SEND | FI_RECV);
	if (err == 0)
		err = fi_enable(ofi.endpoint);
	for (unsigned slot = 0; err == 0 && slot < leg->window; slot++) {
		ofi.descriptor = fi_mr_desc(ofi.region);
		ofi.free[ofi.free_count++] = leg->window + slot;
		err = receive(end, slot);
	}
	return err;
}

static int await_event(uint32_t expected, struct fi_info **ret_info)
{
	struct fi_eq_err_entry failure = { 0 };
	struct fi_eq_cm_entry entry;
	uint32_t event;
	ssize_t got = fi_eq_sread(ofi.events, &event, &entry, sizeof(entry),
				  (int)(RPC_PATIENCE_NS / PETAL_MS(1)), 0);

	if (got == -FI_EAVAIL && fi_eq_readerr(ofi.events, &failure, 0) > 0 &&
	    failure.err > 0)
		return -failure.err;
	if (got < 0)
		return got == -FI_EAGAIN ? -ETIMEDOUT : (int)got;
	if (ret_info)
		*ret_info = entry.info;
	return event == expected ? 0 : -ECONNRESET;
}

/* Takes one completion. Returns 1 if there is none until the deadline. */
static int progress(const struct rpc_end *end, uint64_t deadline_ns)
{
	struct fi_cq_err_entry failure = { 0 };
	struct fid *fid = &ofi.queue->fid;
	struct fi_cq_msg_entry entry;
	ssize_t got;
	size_t slot;

	while ((got = fi_cq_read(ofi.queue, &entry, 1)) == -FI_EAGAIN) {
		if (deadline_ns != PETAL_CLOCK_NEVER &&
		    petal_clock_has_come(deadline_ns))
			return 1;
		if (!end->leg->spin && fi_trywait(ofi.fabric, &fid, 1) == 0)
			rpc_poll(ofi.fd, POLLIN, deadline_ns);
	}
	if (got == -FI_EAVAIL && fi_cq_readerr(ofi.queue, &failure, 0) > 0 &&
	    failure.err > 0)
		return -failure.err;
	if (got < 0)
		return (int)got;
	slot = (size_t)((struct fi_context2 *)entry.op_context - ofi.contexts);
	if (slot < end->leg->window)
		ofi.came[ofi.came_count++ % RPC_WINDOW_MAX] = entry;
	else
		ofi.free[ofi.free_count++] = (unsigned)slot;
	return 0;
}

static int await_buffer(const struct rpc_end *end, uint8_t **ret_buffer)
{
	int err = 0;

	while (err == 0 && ofi.free_count == 0)
		err = progress(end, PETAL_CLOCK_NEVER);
	if (err == 0)
		*ret_buffer = buffer_of(end, ofi.free[ofi.free_count - 1]);
	return err;
}

/* Sends the buffer of await_buffer(). A small message needs no completion. */
static int send_buffer(const struct rpc_end *end, size_t length)
{
	bool is_small = length <= ofi.info->tx_attr->inject_size;
	unsigned slot = ofi.free[--ofi.free_count];
	int err;

	do
		err = (int)(is_small
				    ? fi_inject(ofi.endpoint,
						buffer_of(end, slot), length, 0)
				    : fi_send(ofi.endpoint,
					      buffer_of(end, slot), length,
					      ofi.descriptor, 0,
					      &ofi.contexts[slot]));
	while (err == -FI_EAGAIN && (err = progress(end, 0)) >= 0);
	if (is_small)
		ofi.free[ofi.free_count++] = slot;
	return err;
}

static int await_message(const struct rpc_end *end, uint64_t deadline_ns,
			 size_t *ret_slot, size_t *ret_length)
{
	const struct fi_cq_msg_entry *entry =
		&ofi.came[ofi.taken_count % RPC_WINDOW_MAX];
	int err = 0;

	while (err == 0 && ofi.came_count == ofi.taken_count)
		err = progress(end, deadline_ns);
	if (err != 0)
		return err;
	ofi.taken_count++;
	*ret_slot = (size_t)((struct fi_context2 *)entry->op_context -
			     ofi.contexts);
	*ret_length = entry->len;
	return 0;
}

static int answer_one(struct rpc_end *end)
{
	size_t slot = 0, length = 0;
	uint8_t *answer = NULL;
	int err = await_message(end, PETAL_CLOCK_NEVER, &slot, &length);

	if (err == 0)
		err = await_buffer(end, &answer);
	if (err == 0)
		err = rpc_work(end, buffer_of(end, slot), length, answer);
	if (err == 0)
		err = receive(end, slot);
	return err == 0 ? send_buffer(end, end->leg->answer_bytes) : err;
}

static int ofi_serve(struct rpc_end *end)
{
	struct fi_info *request = NULL;
	struct fid_pep *listener;
	int err = open_fabric(end, true);

	if (err == 0)
		err = fi_passive_ep(ofi.fabric, ofi.info, &listener, NULL);
	if (err == 0)
		err = fi_pep_bind(listener, &ofi.events->fid, 0);
	if (err == 0)
		err = fi_listen(listener);
	if (err < 0)
		return explain(end, err);
	rpc_ready(end);
	err = await_event(FI_CONNREQ, &request);
	if (err == 0)
		err = open_endpoint(end, request);
	if (err == 0)
		err = fi_accept(ofi.endpoint, NULL, 0);
	if (err == 0)
		err = await_event(FI_CONNECTED, NULL);
	while (err == 0)
		err = answer_one(end);
	return explain(end, err);
}

static int ofi_connect(struct rpc_end *end)
{
	int err = open_fabric(end, false);

	snprintf(end->board->version, sizeof(end->board->version),
		 "libfabric %u.%u, %s", FI_MAJOR(fi_version()),
		 FI_MINOR(fi_version()), end->leg->provider);
	if (err == 0)
		err = open_endpoint(end, ofi.info);
	if (err == 0)
		err = fi_connect(ofi.endpoint, ofi.info->dest_addr, NULL, 0);
	return explain(end, err < 0 ? err : await_event(FI_CONNECTED, NULL));
}

static int ofi_post(struct rpc_end *end, uint64_t sequence)
{
	uint8_t *request = NULL;
	int err = await_buffer(end, &request);

	if (err != 0)
		return explain(end, err);
	petal_payload_fill(request, end->bytes, sequence);
	return explain(end, send_buffer(end, end->bytes));
}

static int ofi_await(struct rpc_end *end, uint64_t deadline_ns,
		     uint64_t *ret_sequence)
{
	size_t slot = 0, length = 0;
	int err = await_message(end, deadline_ns, &slot, &length);

	if (err == 0)
		err = rpc_check(end, buffer_of(end, slot), length,
				ret_sequence);
	return explain(end, err == 0 ? receive(end, slot) : err);
}

const struct rpc_way rpc_ofi = {
	.name = "libfabric",
	.remark = "bare messages over a connected endpoint",
	.floor = true,
	.serve = ofi_serve,
	.connect = ofi_connect,
	.post = ofi_post,
	.await = ofi_await,
};

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes and ends connections. petal_wire_connect() makes a link in the state
 * CALLING, and gives a token to fi_connect(). The other node gets FI_CONNREQ,
 * and cm_request() checks the token. It makes a link in the state ANSWERING,
 * and gives a proof to fi_accept(). FI_CONNECTED makes both links READY, and
 * the poll reports UP.
 *
 * These things can go wrong:
 *
 * - The token is not valid. The connection is closed without an answer.
 * - Nobody answers. The call ends at its deadline.
 * - The wrong node answers. The call ends with -PETAL_EAUTH.
 * - The peer already had a link. The older one ends with -ESTALE.
 * - Both nodes call at once. The call of the node with the higher id counts.
 * - The other side dies. FI_SHUTDOWN, an error of the event queue, or a failed
 *   receive shows that, whichever comes first.
 */
#include "fabric/wire/ofi_rdm.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#include "shm/clock.h"
#include "shm/error.h"

#define CM_DATA_BYTES 256
#define CM_TEXT_BYTES 80
#define CM_PAGE_BYTES 4096
#define CM_CLOSING_READS (4 * WIRE_GATE_MAX)

/*
 * Addresses.
 */

static int address_port(const char *text, in_port_t *ret_port)
{
	unsigned long port = 0;
	const char *digit;

	for (digit = text; *digit >= '0' && *digit <= '9'; digit++) {
		port = port * 10 + (unsigned long)(*digit - '0');
		if (port > 65535)
			return -EINVAL;
	}
	if (digit == text || *digit != '\0')
		return -EINVAL;
	*ret_port = htons((uint16_t)port);
	return 0;
}

int wire_address_parse(const char *text, struct sockaddr_storage *ret_address,
		       socklen_t *ret_size)
{
	struct sockaddr_in6 v6 = { .sin6_family = AF_INET6 };
	struct sockaddr_in v4 = { .sin_family = AF_INET };
	char host[CM_TEXT_BYTES];
	const char *colon;
	in_port_t port;
	size_t length;

	if (text == NULL || (colon = strrchr(text, ':')) == NULL ||
	    address_port(colon + 1, &port) != 0)
		return -EINVAL;
	length = (size_t)(colon - text);
	if (length >= sizeof(host))
		return -EINVAL;
	memcpy(host, text, length);
	host[length] = '\0';
	memset(ret_address, 0, sizeof(*ret_address));
	if (inet_pton(AF_INET, host, &v4.sin_addr) == 1) {
		v4.sin_port = port;
		memcpy(ret_address, &v4, sizeof(v4));
		*ret_size = sizeof(v4);
		return 0;
	}
	if (length < 2 || host[0] != '[' || host[length - 1] != ']')
		return -EINVAL;
	host[length - 1] = '\0';
	if (inet_pton(AF_INET6, host + 1, &v6.sin6_addr) != 1)
		return -EINVAL;
	v6.sin6_port = port;
	memcpy(ret_address, &v6, sizeof(v6));
	*ret_size = sizeof(v6);
	return 0;
}

void wire_address_format(const struct sockaddr *address, char *text,
			 size_t size)
{
	const struct sockaddr_in6 *v6 = (const void *)address;
	const struct sockaddr_in *v4 = (const void *)address;
	char host[INET6_ADDRSTRLEN] = "";

	if (address->sa_family == AF_INET6) {
		inet_ntop(AF_INET6, &v6->sin6_addr, host, sizeof(host));
		snprintf(text, size, "[%s]:%u", host, ntohs(v6->sin6_port));
	} else {
		inet_ntop(AF_INET, &v4->sin_addr, host, sizeof(host));
		snprintf(text, size, "%s:%u", host, ntohs(v4->sin_port));
	}
}

/* Links. */

static void link_free(struct wire_link *link)
{
	wire_sealed_close(link->sealed);
	free(link->rdm);
	free(link->buffers);
	free(link);
}

/*
 * Closes the endpoint first, because it uses the queue, and its end adds
 * completions there. If a thread closes the endpoint, links_linger() calls this
 * again.
 */
static void link_close(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;

	if (link->rdm != NULL && !wire_rdm_close(link))
		return;
	if (link->ep != NULL)
		fi_close(&link->ep->fid);
	link->ep = NULL;
	wire_gather_close(link);
	if (link->inbox_mr != NULL)
		fi_close(&link->inbox_mr->fid);
	link->inbox_mr = NULL;
	if (link->cq != NULL) {
		epoll_ctl(wire->epoll_fd, EPOLL_CTL_DEL, link->cq_fd, NULL);
		if (wire->joined_fd >= 0)
			epoll_ctl(wire->joined_fd, EPOLL_CTL_DEL, link->cq_fd,
				  NULL);
		fi_close(&link->cq->fid);
	}
	link->cq = NULL;
	for (unsigned i = 0; i < PETAL_WIRE_RECEIVES_MAX / WIRE_RECEIVES; i++) {
		if (link->buffers_mrs[i] != NULL)
			fi_close(&link->buffers_mrs[i]->fid);
		link->buffers_mrs[i] = NULL;
	}
}

static int link_open_queue(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	struct fi_cq_attr attr = {
		.size = 2 *
			(wire_link_buffer_count(link) + PETAL_WIRE_WRITES_MAX),
		.format = FI_CQ_FORMAT_DATA,
		.wait_obj = FI_WAIT_FD,
	};
	int err = fi_cq_open(wire->domain, &attr, &link->cq, link);

	if (err != 0)
		return err;
	err = fi_control(&link->cq->fid, FI_GETWAIT, &link->cq_fd);
	if (err != 0)
		return err;
	return wire_watch(wire, link->cq_fd, link);
}

static int link_open_buffers(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	size_t bytes =
		(size_t)wire_link_buffer_count(link) * link->buffer_bytes;

	link->buffers = aligned_alloc(CM_PAGE_BYTES, bytes);
	if (link->buffers == NULL)
		return -ENOMEM;
	if (!wire_needs_local(wire))
		return 0;
	/*
	 * This memory is only for send and receive, so no peer ever gets its
	 * key.
	 */
	return wire_mr_open(wire, link->buffers,
			    (PETAL_WIRE_SENDS_MAX + WIRE_RECEIVES) *
				    (size_t)link->buffer_bytes,
			    FI_SEND | FI_RECV, &link->buffers_mrs[0]);
}

/*
 * Opens an endpoint, and posts its receives before the connection exists. So
 * the first message finds one.
 */
static int link_open_endpoint(struct wire_link *link, struct fi_info *info)
{
	struct petal_wire *wire = link->wire;
	int err;

	info->rx_attr->size = link->receive_count;
	err = fi_endpoint(wire->domain, info, &link->ep, link);
	if (err == 0)
		err = fi_ep_bind(link->ep, &wire->eq->fid, 0);
	if (err == 0)
		err = fi_ep_bind(link->ep, &link->cq->fid,
				 FI_TRANSMIT | FI_RECV |
					 FI_SELECTIVE_COMPLETION);
	if (err == 0)
		err = fi_enable(link->ep);
	if (err != 0)
		return err;
	wire_receives_post(link);
	return link->state == WIRE_ENDING ? link->status : 0;
}

static void link_name_ops(struct wire_op *ops, unsigned count,
			  enum wire_op_kind kind)
{
	for (unsigned i = 0; i < count; i++) {
		ops[i].kind = kind;
		ops[i].index = i;
	}
}

/*
 * The first endpoint of a wire may take seconds on a busy machine, because
 * libfabric 2.1 clears 17 MB for it.
 */
void wire_link_give_time(struct wire_link *link)
{
	link->deadline_ns = petal_clock_after_ns(petal_clock_now_ns(),
						 PETAL_WIRE_CONNECT_NS);
}

static int link_open_parts(struct wire_link *link, struct fi_info *info)
{
	int err;

	if (link->wire->door != NULL)
		return wire_rdm_open(link);
	link_name_ops(link->receives, link->receive_count, WIRE_RECEIVE);
	link_name_ops(link->sends, PETAL_WIRE_SENDS_MAX, WIRE_SEND);
	link_name_ops(link->writes, PETAL_WIRE_WRITES_MAX, WIRE_WRITE);
	err = link_open_queue(link);
	if (err == 0)
		err = link_open_buffers(link);
	if (err == 0 && info != NULL)
		err = link_open_endpoint(link, info);
	return err;
}

int wire_link_open(struct petal_wire *wire, uint32_t peer,
		   enum wire_state state, bool has_tls, struct fi_info *info,
		   struct wire_link **ret_link)
{
	struct wire_link *link;
	int err;

	if (wire->link_count == WIRE_LINKS_MAX + WIRE_CM_BATCH)
		return -ENOBUFS;
	link = calloc(1,
		      sizeof(*link) + wire->receives * sizeof(*link->receives));
	if (link == NULL)
		return -ENOMEM;
	link->wire = wire;
	link->receive_count = wire->receives;
	link->buffer_bytes = PETAL_WIRE_MESSAGE_MAX;
	/*
	 * With TLS, long writes travel in messages, each of which costs several system calls over
	 * tcp. Notifications travel in frames, so they need no receives.
	 */
	if (has_tls && wire_has_sockets(wire)) {
		link->receive_count = WIRE_RECEIVES;
		link->buffer_bytes =
			roundup(WIRE_SEALED_RECORD_MAX, CM_PAGE_BYTES);
	}
	link->peer = peer;
	link->state = state;
	link->ours = state == WIRE_CALLING;
	err = link_open_parts(link, info);
	if (err != 0) {
		wire_link_retire(link);
		return err;
	}
	wire_link_give_time(link);
	wire->links[wire->link_count++] = link;
	*ret_link = link;
	return 0;
}

void wire_link_end(struct wire_link *link, int status)
{
	enum wire_state before;

	/* Messages may still be reported, and no frame is placed after this call. */
	wire_gather_take(link);
	if (link->sealed != NULL)
		wire_tls_take(link);
	before = link->state;
	if (before == WIRE_ENDING)
		return;
	link->state = WIRE_ENDING;
	link->status = status;
	/*
	 * This cancels the operations in flight. The next steps find in the
	 * link's queue what was completed, and what was not.
	 */
	if (link->rdm != NULL)
		wire_rdm_end(link);
	else if (before == WIRE_UP)
		fi_shutdown(link->ep, 0);
}

void wire_link_retire(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;

	if (wire->current[link->peer] == link)
		wire->current[link->peer] = NULL;
	if (wire->coming[link->peer] == link)
		wire->coming[link->peer] = NULL;
	for (unsigned i = 0; i < wire->link_count; i++) {
		if (wire->links[i] == link)
			wire->links[i] = NULL;
	}
	wire_knock_forget(link);
	link_close(link);
	link->next_dead = wire->dead;
	wire->dead = link;
}

static bool link_lingers(const struct wire_link *link)
{
	return link->rdm != NULL && link->rdm->ended_ep != NULL;
}

static bool link_is_closing(const struct wire_link *link, uint32_t peer)
{
	return link != NULL && (peer == PETAL_WIRE_ANY || link->peer == peer) &&
	       link_lingers(link) && !link->rdm->is_closed;
}

bool petal_wire_is_closing(const struct petal_wire *wire, uint32_t peer)
{
	const struct wire_link *link;
	bool found = false;

	for (unsigned i = 0; i < wire->link_count; i++)
		found |= link_is_closing(wire->links[i], peer);
	for (link = wire->dead; link != NULL; link = link->next_dead)
		found |= link_is_closing(link, peer);
	for (link = wire->lingering; link != NULL; link = link->next_dead)
		found |= link_is_closing(link, peer);
	return found;
}

/* Frees the links whose endpoints a thread has closed. */
static void links_linger(struct petal_wire *wire, bool waits)
{
	struct wire_link **at = &wire->lingering;
	struct wire_link *link;

	while ((link = *at) != NULL) {
		if (!wire_rdm_join(link, waits)) {
			at = &link->next_dead;
			continue;
		}
		*at = link->next_dead;
		link_close(link);
		link_free(link);
	}
}

void wire_links_reap(struct petal_wire *wire, bool waits)
{
	unsigned kept = 0;

	if (wire->dead == NULL && wire->lingering == NULL)
		return;
	for (unsigned i = 0; i < wire->link_count; i++) {
		if (wire->links[i] != NULL)
			wire->links[kept++] = wire->links[i];
	}
	wire->link_count = kept;
	while (wire->dead != NULL) {
		struct wire_link *link = wire->dead;

		wire->dead = link->next_dead;
		if (link_lingers(link)) {
			link->next_dead = wire->lingering;
			wire->lingering = link;
		} else {
			link_free(link);
		}
	}
	links_linger(wire, waits);
}

void wire_link_ready(struct wire_link *link)
{
	struct wire_link *older = link->wire->current[link->peer];

	link->state = WIRE_READY;
	if (older != NULL && older->state == WIRE_UP) {
		link->wire->counters.replaced++;
		wire_link_end(older, -ESTALE);
	}
}

/* Incoming calls. */

/*
 * If two calls cross, both nodes must keep the same one, so each keeps that of
 * the node with the higher id. A call without an endpoint was not sent yet, so
 * it crosses nothing.
 */
int wire_cm_may_answer(struct petal_wire *wire, uint32_t peer)
{
	const struct wire_link *coming = wire->coming[peer];

	if (coming != NULL && coming->ours && coming->ep != NULL &&
	    coming->state != WIRE_ENDING && wire->node > peer) {
		wire->counters.refused_crossing++;
		return -EALREADY;
	}
	return 0;
}

void wire_cm_admit(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	struct wire_link *coming = wire->coming[link->peer];

	link->announce = coming != NULL && coming->announce;
	if (coming != NULL)
		wire_link_retire(coming);
	wire->coming[link->peer] = link;
	wire->counters.admitted++;
}

/*
 * Counts a call that this node could not answer. If two calls cross, the node with
 * the lower id gives up its own. verbs may still report that call, and then
 * refuses to answer it. This node lacks nothing in that case.
 */
static int cm_count_failure(struct petal_wire *wire, int err)
{
	if (err == -EINVAL || err == -ECONNRESET || err == -ECONNABORTED ||
	    err == -ECONNREFUSED || err == -ENOTCONN || err == -EPIPE)
		wire->counters.refused_crossing++;
	else
		wire->counters.refused_resources++;
	return err;
}

static int cm_answer(struct petal_wire *wire, uint32_t peer,
		     const uint8_t *token, size_t size, struct fi_info *info)
{
	uint8_t answer[PETAL_SEAL_ANSWER_BYTES + WIRE_OFFER_BYTES];
	bool has_tls = size >= PETAL_SEAL_TOKEN_BYTES + WIRE_TLS_MAGIC_BYTES &&
		       memcmp(token + PETAL_SEAL_TOKEN_BYTES, WIRE_TLS_MAGIC,
			      WIRE_TLS_MAGIC_BYTES) == 0;
	size_t offer_bytes = 0;
	struct wire_link *link;
	int err = wire_tls_judge(wire, peer, has_tls);

	if (err == 0)
		err = wire_cm_may_answer(wire, peer);
	if (err != 0)
		return err;
	err = wire_link_open(wire, peer, WIRE_ANSWERING, has_tls, info, &link);
	if (err != 0)
		return cm_count_failure(wire, err);
	petal_keyring_answer_make(&wire->keyring, wire->cluster, wire->node,
				  token, answer);
	if (has_tls)
		err = wire_tls_open(link, token);
	else
		offer_bytes = wire_gather_offer(
			link, answer + PETAL_SEAL_ANSWER_BYTES);
	if (!wire_gather_agree(link, token + PETAL_SEAL_TOKEN_BYTES,
			       size - PETAL_SEAL_TOKEN_BYTES))
		offer_bytes = 0;
	if (err == 0)
		err = fi_accept(link->ep, answer,
				PETAL_SEAL_ANSWER_BYTES + offer_bytes);
	if (err == 0) {
		wire_cm_admit(link);
		return 0;
	}
	wire_link_retire(link);
	return cm_count_failure(wire, err);
}

static int cm_judge_clock(struct petal_wire *wire, const uint8_t *token,
			  uint32_t peer, const struct petal_seal_now *now)
{
	struct petal_wire_counters *counters = &wire->counters;

	counters->refused_clock++;
	counters->clock_peer = peer;
	counters->clock_ahead_ns =
		(int64_t)(petal_seal_token_time_ns(token) - now->realtime_ns);
	return -PETAL_EAUTH;
}

int wire_cm_judge(struct petal_wire *wire, const uint8_t *data, size_t size,
		  uint32_t *ret_peer)
{
	struct petal_seal_now now = petal_seal_clock_now(
		&wire->clock, petal_clock_realtime_ns(), petal_clock_now_ns());
	uint32_t peer;
	int err = -PETAL_EAUTH;

	if (size >= PETAL_SEAL_TOKEN_BYTES)
		err = petal_keyring_token_check(&wire->keyring, wire->cluster,
						data, &now, &wire->replay,
						&peer);
	if ((err == 0 || err == -ETIME) && peer >= PETAL_WIRE_PEER_MAX)
		err = -PETAL_EAUTH;
	if (err == -ETIME && wire->is_nameless && wire->node == 0)
		err = 0;
	if (err == 0 && wire->is_nameless) {
		uint32_t node = wire->node == 0 ? 0 : peer;

		err = petal_wire_spare_peer(wire, &peer);
		if (err == 0)
			wire->nodes[peer] = node;
	}
	if (err == -ETIME)
		return cm_judge_clock(wire, data, peer, &now);
	if (err == -PETAL_EAUTH)
		wire->counters.refused_token++;
	else if (err != 0)
		wire->counters.refused_resources++;
	if (err == 0)
		*ret_peer = peer;
	return err;
}

/*
 * Decides about an incoming call. A stranger must not even learn that somebody
 * listens here, and fi_reject() would send an answer. So the connection is cut
 * first. fi_reject() also frees libfabric's handle, so it has to be called
 * unless fi_accept() succeeds.
 */
static void cm_request(struct petal_wire *wire, struct fi_info *info,
		       const uint8_t *data, size_t size)
{
	fid_t handle = info->handle;
	uint32_t peer = 0;
	int err = wire->closing ? -ECANCELED
				: wire_cm_judge(wire, data, size, &peer);

	if (err == -PETAL_EAUTH && info->dest_addr != NULL)
		wire_address_format(info->dest_addr, wire->stranger,
				    sizeof(wire->stranger));
	if (err != 0 && info->dest_addr != NULL)
		wire_gate_cut(&wire->gate, info->dest_addr);
	if (err == 0)
		err = cm_answer(wire, peer, data, size, info);
	if (err != 0)
		fi_reject(wire->pep, handle, NULL, 0);
	else if (info->dest_addr != NULL)
		wire_gate_pass(&wire->gate, info->dest_addr);
	fi_freeinfo(info);
}

/* Events. */

/*
 * Finds a link by the address of its endpoint, without reading there, because
 * the endpoint may be closed.
 */
static struct wire_link *cm_find(const struct petal_wire *wire, fid_t fid)
{
	for (unsigned i = 0; i < wire->link_count; i++) {
		struct wire_link *link = wire->links[i];

		if (link != NULL && link->ep != NULL && &link->ep->fid == fid)
			return link;
	}
	return NULL;
}

/*
 * Returns the status for an error of a connection. The tcp provider reports
 * errno even if the other side has only closed the connection. So for a call
 * without an answer, only some errors are trusted.
 */
int wire_cm_status(const struct wire_link *link, int err)
{
	if (link->state == WIRE_UP || link->state == WIRE_READY)
		return -ECONNRESET;
	if (err == ETIMEDOUT || err == EHOSTUNREACH || err == ENETUNREACH ||
	    err == ENOMEM || err == EADDRNOTAVAIL)
		return -err;
	return -ECONNREFUSED;
}

static void cm_connected(struct wire_link *link, const uint8_t *data,
			 size_t size)
{
	struct petal_wire *wire = link->wire;
	int err = 0;

	if (link->state == WIRE_CALLING)
		err = size < PETAL_SEAL_ANSWER_BYTES
			      ? -PETAL_EAUTH
			      : petal_keyring_answer_check(
					&wire->keyring, wire->cluster,
					wire_link_called(link), link->token,
					data);
	else if (link->state != WIRE_ANSWERING)
		return;
	if (err == 0 && link->state == WIRE_CALLING)
		wire_gather_agree(link, data + PETAL_SEAL_ANSWER_BYTES,
				  size - PETAL_SEAL_ANSWER_BYTES);
	if (err != 0)
		wire_link_end(link, err);
	else
		wire_link_ready(link);
}

static void cm_event(struct petal_wire *wire, uint32_t type,
		     const struct fi_eq_cm_entry *entry, size_t bytes)
{
	size_t size = bytes - sizeof(*entry);
	struct wire_link *link;

	if (type == FI_CONNREQ) {
		cm_request(wire, entry->info, entry->data, size);
		return;
	}
	link = cm_find(wire, entry->fid);
	if (link == NULL)
		wire->counters.stray++;
	else if (type == FI_CONNECTED)
		cm_connected(link, entry->data, size);
	else if (type == FI_SHUTDOWN)
		wire_link_end(link, wire_cm_status(link, ECONNRESET));
}

static void cm_error(struct petal_wire *wire)
{
	struct fi_eq_err_entry entry = { 0 };
	struct wire_link *link = NULL;

	if (fi_eq_readerr(wire->eq, &entry, 0) > 0)
		link = cm_find(wire, entry.fid);
	if (link == NULL)
		wire->counters.stray++;
	else
		wire_link_end(link, wire_cm_status(link, entry.err));
}

/*
 * Prepares a call that lets the provider look at connections: fi_eq_read(), and
 * also fi_trywait(). After a connection was closed, the provider takes errno as
 * the reason, although nothing has set it. An old EAGAIN would make it wait for
 * ever, so errno is cleared.
 */
static bool cm_guard(struct petal_wire *wire, uint64_t now_ns)
{
	if (wire_gate_sweep(&wire->gate, now_ns) != 0) {
		wire->counters.stray++;
		return false;
	}
	errno = 0;
	return true;
}

/* Handles one event. Returns whether there was one. */
static bool cm_read(struct petal_wire *wire, uint64_t now_ns)
{
	union {
		struct fi_eq_cm_entry entry;
		uint8_t bytes[sizeof(struct fi_eq_cm_entry) + CM_DATA_BYTES];
	} event;
	uint32_t type;
	ssize_t got;

	if (!cm_guard(wire, now_ns))
		return false;
	got = fi_eq_read(wire->eq, &type, &event, sizeof(event), 0);
	if (got == -FI_EAVAIL)
		cm_error(wire);
	else if (got >= (ssize_t)sizeof(event.entry))
		cm_event(wire, type, &event.entry, (size_t)got);
	else if (got == -FI_EAGAIN)
		wire_gate_drained(&wire->gate);
	return got == -FI_EAVAIL || got >= (ssize_t)sizeof(event.entry);
}

static bool cm_readable(const struct petal_wire *wire)
{
	struct pollfd waiting = { .fd = wire->eq_fd, .events = POLLIN };

	return poll(&waiting, 1, 0) == 1;
}

static bool has_deadline(const struct wire_link *link)
{
	return link->state == WIRE_CALLING || link->state == WIRE_ANSWERING ||
	       wire_link_shakes(link);
}

static void cm_expire(struct petal_wire *wire, uint64_t now_ns)
{
	for (unsigned i = 0; i < wire->link_count; i++) {
		struct wire_link *link = wire->links[i];

		if (link != NULL && link->deadline_ns <= now_ns &&
		    has_deadline(link))
			wire_link_end(link, -ETIMEDOUT);
	}
}

/*
 * Whether there is more to do. The queue's descriptor alone does not tell,
 * because it stays readable for old events until fi_trywait(). So that is
 * called first. If the descriptor is readable after that, a connection waits to
 * be accepted or read.
 */
bool wire_cm_more(struct petal_wire *wire, uint64_t now_ns)
{
	struct fid *fid;

	if (wire->eq_hot)
		return true;
	if (wire->door != NULL)
		return false;
	/* A later event makes the descriptor readable, so petal_wire_arm() need not look again. */
	wire->eq_ready = cm_readable(wire);
	if (!wire->eq_ready || !cm_guard(wire, now_ns))
		return false;
	fid = &wire->eq->fid;
	/*
	 * fi_trywait() has taken the wake-up away, so its answer must be kept.
	 */
	wire->eq_hot = fi_trywait(wire->fabric, &fid, 1) == -FI_EAGAIN;
	return wire->eq_hot || cm_readable(wire);
}

void wire_cm_step(struct petal_wire *wire, uint64_t now_ns)
{
	unsigned reads = 0;

	wire_knocks_step(wire);
	cm_expire(wire, now_ns);
	if (wire->door != NULL) {
		wire->eq_hot = wire_door_step(wire, now_ns);
		return;
	}
	if (now_ns >= wire_gate_deadline_ns(&wire->gate))
		wire->eq_hot = true;
	while (reads++ < WIRE_CM_BATCH && wire_cm_more(wire, now_ns))
		wire->eq_hot = cm_read(wire, now_ns);
	wire->counters.halfopen_expired = wire->gate.expired;
	wire->counters.halfopen_evicted = wire->gate.evicted;
}

/*
 * Ends all half-open connections. The number of tries is limited, because
 * strangers may go on calling. Connections that are left were accepted in the
 * last step.
 */
void wire_cm_close(struct petal_wire *wire)
{
	uint64_t now_ns = petal_clock_now_ns();

	wire->closing = true;
	for (unsigned i = 0; i < CM_CLOSING_READS; i++) {
		if (wire_gate_sweep(&wire->gate, now_ns) != 0)
			break;
		wire_gate_cut_all(&wire->gate);
		if (!wire_cm_more(wire, now_ns))
			break;
		wire->eq_hot = cm_read(wire, now_ns);
	}
}

uint64_t wire_cm_deadline_ns(const struct petal_wire *wire)
{
	uint64_t deadline_ns = wire->door != NULL
				       ? wire_door_deadline_ns(wire)
				       : wire_gate_deadline_ns(&wire->gate);

	for (unsigned i = 0; i < wire->link_count; i++) {
		const struct wire_link *link = wire->links[i];

		if (link != NULL && link->deadline_ns < deadline_ns &&
		    has_deadline(link))
			deadline_ns = link->deadline_ns;
	}
	return deadline_ns;
}

/* Outgoing calls. */

/*
 * Sets the address from which a call is made. It is the wire's own, because a
 * host with two adapters in one network might use the other one. The port has
 * to be another one than that on which the wire listens. If the peer's address
 * is of another family, the kernel chooses.
 */
static void cm_call_from(struct fi_info *info, int family)
{
	struct sockaddr_in6 *own6 = info->src_addr;
	struct sockaddr_in *own = info->src_addr;

	if (own != NULL && own->sin_family == family) {
		if (family == AF_INET6)
			own6->sin6_port = 0;
		else
			own->sin_port = 0;
		return;
	}
	free(info->src_addr);
	info->src_addr = NULL;
	info->src_addrlen = 0;
}

/*
 * Returns a copy of the listener's info, with the peer's address as the target.
 */
static struct fi_info *cm_call_info(const struct petal_wire *wire,
				    const struct sockaddr_storage *address,
				    socklen_t size)
{
	struct fi_info *info = fi_dupinfo(wire->info);

	if (info == NULL)
		return NULL;
	cm_call_from(info, address->ss_family);
	free(info->dest_addr);
	info->dest_addrlen = 0;
	info->dest_addr = malloc(size);
	if (info->dest_addr == NULL) {
		fi_freeinfo(info);
		return NULL;
	}
	memcpy(info->dest_addr, address, size);
	info->dest_addrlen = size;
	info->addr_format = address->ss_family == AF_INET6 ? FI_SOCKADDR_IN6
							   : FI_SOCKADDR_IN;
	info->handle = NULL;
	return info;
}

int wire_cm_token(struct wire_link *link)
{
	struct petal_wire *wire = link->wire;
	uint64_t time_ns = petal_seal_clock_call(
		&wire->clock, petal_clock_realtime_ns(), petal_clock_now_ns());

	/* A token from a node to itself is not valid, so the caller takes the next id. */
	if (wire->is_nameless && wire->node == 0)
		petal_seal_token_make(wire->keyring.cluster_key, wire->cluster,
				      wire->node + 1, wire->node, time_ns,
				      link->token);
	else
		petal_keyring_token_make(&wire->keyring, wire->cluster,
					 wire_link_called(link), time_ns,
					 link->token);
	return wire_calls_with_tls(wire) ? wire_tls_open(link, link->token) : 0;
}

static void cm_call_send(struct wire_link *link, const struct fi_info *info)
{
	uint8_t request[sizeof(link->token) + WIRE_OFFER_BYTES];
	size_t size = sizeof(link->token);
	int err = wire_cm_token(link);

	memcpy(request, link->token, size);
	if (link->sealed != NULL) {
		memcpy(request + size, WIRE_TLS_MAGIC, WIRE_TLS_MAGIC_BYTES);
		size += WIRE_TLS_MAGIC_BYTES;
	} else if (err == 0) {
		size += wire_gather_offer(link, request + size);
	}
	if (err == 0)
		err = fi_connect(link->ep, info->dest_addr, request, size);
	/*
	 * An error that is known at once is reported by a DOWN, like a later
	 * one.
	 */
	if (err != 0)
		wire_link_end(link, wire_cm_status(link, -err));
}

void wire_call_go(struct wire_link *link, struct fi_info *info, int err)
{
	if (link->state != WIRE_CALLING)
		return;
	if (err == 0)
		err = link_open_endpoint(link, info);
	wire_link_give_time(link);
	if (err == 0)
		cm_call_send(link, info);
	else
		wire_link_end(link, wire_cm_status(link, -err));
}

static int cm_call(struct petal_wire *wire, uint32_t peer, struct fi_info *info)
{
	struct wire_link *link;
	int err = wire_link_open(wire, peer, WIRE_CALLING,
				 wire_calls_with_tls(wire),
				 wire->waits ? NULL : info, &link);

	if (err != 0)
		return err;
	wire->coming[peer] = link;
	if (!wire->waits) {
		cm_call_send(link, info);
	} else {
		err = wire_knock(link, info);
		if (err != 0) {
			wire_link_retire(link);
			return err;
		}
	}
	link->announce = true;
	return 0;
}

int petal_wire_connect(struct petal_wire *wire, uint32_t peer,
		       const char *address)
{
	struct sockaddr_storage where;
	struct fi_info *info;
	socklen_t size;
	int err;

	if (peer >= PETAL_WIRE_PEER_MAX || peer == wire->node ||
	    wire_address_parse(address, &where, &size) != 0)
		return -EINVAL;
	if (wire->current[peer] != NULL &&
	    wire->current[peer]->sealed != NULL &&
	    !wire->current[peer]->is_proved) {
		err = wire->current[peer]->announce ? -EALREADY : 0;
		wire->current[peer]->announce = true;
		return err;
	}
	if (wire->current[peer] != NULL)
		return -EISCONN;
	if (wire->coming[peer] != NULL && wire->coming[peer]->announce)
		return -EALREADY;
	/* The peer is calling us, so its call serves for ours, too. */
	if (wire->coming[peer] != NULL &&
	    wire->coming[peer]->state != WIRE_ENDING) {
		wire->coming[peer]->announce = true;
		return 0;
	}
	if (wire->door != NULL)
		return wire_door_call(wire, peer, &where, size);
	info = cm_call_info(wire, &where, size);
	if (info == NULL)
		return -ENOMEM;
	err = cm_call(wire, peer, info);
	fi_freeinfo(info);
	return err;
}

/*
 * An adapter may still complete a write of the peer that it began before fi_shutdown(). Only the
 * destruction of its queue pair waits for that, so the endpoint does not stay until DOWN.
 */
static void link_drop(struct wire_link *link)
{
	wire_link_end(link, -ECANCELED);
	if (!petal_wire_may_be_one_sided(link->wire) || link->sealed != NULL ||
	    link->ep == NULL)
		return;
	fi_close(&link->ep->fid);
	link->ep = NULL;
}

int petal_wire_drop(struct petal_wire *wire, uint32_t peer)
{
	if (peer >= PETAL_WIRE_PEER_MAX ||
	    (wire->current[peer] == NULL && wire->coming[peer] == NULL))
		return -ENOTCONN;
	if (wire->coming[peer] != NULL)
		wire_link_end(wire->coming[peer], -ECANCELED);
	if (wire->current[peer] != NULL)
		link_drop(wire->current[peer]);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operations and events of a link. A write takes a free operation of the
 * link, whose address is the context. It is posted with FI_DELIVERY_COMPLETE.
 * Without this flag, tcp reports success when the bytes were copied to a
 * socket. They would never arrive if the target has closed the region.
 * petal_wire_poll() takes the completion from the link's queue, and reports
 * WROTE.
 *
 * A message does the same, with a buffer of the link. At the other side a
 * posted receive becomes MESSAGE, and is posted again by the next poll.
 *
 * A push and a put have no operation and ask for no completion, and the other
 * side sends no reply. On tcp each of these costs one to three system calls, and
 * the reply wakes this thread. verbs still has the adapter complete every
 * operation (sq_sig_all), and drops the completions that nobody asked for.
 *
 * If the descriptor of a link is readable, fi_trywait() finds out why. It moves
 * bytes like fi_cq_read(). If there is no completion, it arms the link again.
 * Then only bytes have come, or a push has gone. For tcp from libfabric 1.18
 * on, see wire_move_bytes().
 *
 * If anything fails, the link ends, because with FI_EP_MSG no connection can be
 * used after an error. Writes that did not end before are reported before DOWN.
 *
 * Most writes ask for no completion, and give the receiver no event, because
 * each event costs system calls. This needs a provider that lets no write or
 * message overtake a write (FI_ORDER_WAW, FI_ORDER_SAW). A write that was
 * delivered then proves that all earlier ones were, in whichever order the
 * provider reports completions. fi_verbs(7) does not promise
 * FI_DELIVERY_COMPLETE, so a completion counts as an acknowledgement (I4) only
 * if the adapter has passed the probe.
 */
#include "fabric/wire/ofi_rdm.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "shm/clock.h"
#include "shm/invariant.h"

#define SHORT_BYTES 4096u
#define LAZY_NS PETAL_MS(1)

static_assert(PETAL_WIRE_WRITES_MAX <= 64 && PETAL_WIRE_SENDS_MAX <= 64,
	      "one word has a bit for each operation");

/*
 * Operations.
 */

static struct wire_link *wire_up(const struct petal_wire *wire, uint32_t peer)
{
	struct wire_link *link = NULL;

	if (peer < PETAL_WIRE_PEER_MAX)
		link = wire->current[peer];
	return link != NULL && link->state == WIRE_UP && !wire_link_shakes(link)
		       ? link
		       : NULL;
}

static void *link_buffer(struct wire_link *link, unsigned index)
{
	return link->buffers + (size_t)index * link->buffer_bytes;
}

/* @receive: its number; 0 for a send. */
static void *link_desc(const struct wire_link *link, unsigned receive)
{
	struct fid_mr *mr = link->buffers_mrs[receive / WIRE_RECEIVES];

	return mr ? fi_mr_desc(mr) : NULL;
}

static void receive_post(struct wire_link *link, unsigned index)
{
	struct iovec into = {
		.iov_base = link_buffer(link, PETAL_WIRE_SENDS_MAX + index),
		.iov_len = link->buffer_bytes,
	};
	void *desc = link_desc(link, index);
	struct fi_msg message = {
		.msg_iov = &into,
		.desc = &desc,
		.iov_count = 1,
		.context = &link->receives[index].context,
	};
	ssize_t err = fi_recvmsg(link->ep, &message, FI_COMPLETION);

	link->armed = false;
	if (err != 0)
		wire_link_end(link, (int)err);
}

void wire_receives_post(struct wire_link *link)
{
	for (unsigned i = 0; i < WIRE_RECEIVES && link->state != WIRE_ENDING;
	     i++)
		receive_post(link, link->posted++);
}

/*
 * Locking all buffers at once would count against the deadline of each call, also of one that
 * fails. So a link gets them in parts when it is up, and as many as the kernel allows.
 */
static void link_deepen(struct wire_link *link)
{
	if (wire_mr_open(link->wire,
			 link_buffer(link, PETAL_WIRE_SENDS_MAX + link->posted),
			 WIRE_RECEIVES * (size_t)link->buffer_bytes, FI_RECV,
			 &link->buffers_mrs[link->posted / WIRE_RECEIVES]) == 0)
		wire_receives_post(link);
	else
		link->receive_count = link->posted;
}

static ssize_t send_post(struct wire_link *link, unsigned index,
			 uint32_t length)
{
	struct iovec source = {
		.iov_base = link_buffer(link, index),
		.iov_len = length,
	};
	void *desc = link_desc(link, 0);
	struct fi_msg message = {
		.msg_iov = &source,
		.desc = &desc,
		.iov_count = 1,
		.context = &link->sends[index].context,
	};

	link->armed = false;
	return fi_sendmsg(link->ep, &message, FI_COMPLETION);
}

int wire_link_refuse(struct wire_link *link, uint64_t *counter)
{
	link->starved = true;
	(*counter)++;
	return -EAGAIN;
}

void wire_link_relieve(struct wire_link *link)
{
	link->wire->relief |= link->starved;
	link->starved = false;
}

/*
 * Without a buffer there is no completion, which on tcp costs four system calls
 * and a wake-up. One such message for each poll is enough for heartbeats, and
 * cannot fill the memory of the provider.
 */
static bool may_inject(const struct wire_link *link, uint32_t length)
{
	return link->wire->wakes && length <= PETAL_WIRE_PUT_MAX &&
	       !link->injected && link->sends_busy == 0;
}

static int send_inject(struct wire_link *link, const void *bytes,
		       uint32_t length)
{
	ssize_t err = fi_inject(link->ep, bytes, length, 0);

	link->armed = false;
	link->injected = true;
	if (err == -FI_EAGAIN)
		return wire_link_refuse(link, &link->wire->counters.busy_sends);
	if (err != 0)
		wire_link_end(link, (int)err);
	return (int)err;
}

int wire_link_send(struct wire_link *link, const void *bytes, uint32_t length)
{
	struct petal_wire *wire = link->wire;
	uint64_t idle;
	unsigned index;
	ssize_t err;

	if (link->rdm != NULL)
		return wire_rdm_send(link, bytes, length);
	if (may_inject(link, length))
		return send_inject(link, bytes, length);
	idle = ~link->sends_busy & wire_bits(PETAL_WIRE_SENDS_MAX);
	if (idle == 0)
		return wire_link_refuse(link, &wire->counters.busy_sends);
	index = (unsigned)__builtin_ctzll(idle);
	memcpy(link_buffer(link, index), bytes, length);
	err = send_post(link, index, length);
	if (err == 0)
		link->sends_busy |= UINT64_C(1) << index;
	else if (err == -FI_EAGAIN)
		return wire_link_refuse(link, &wire->counters.busy_sends);
	else
		wire_link_end(link, (int)err);
	return (int)err;
}

int petal_wire_send(struct petal_wire *wire, uint32_t peer, const void *bytes,
		    uint32_t length)
{
	struct wire_link *link = wire_up(wire, peer);
	int err;

	if (length == 0 || length > PETAL_WIRE_MESSAGE_MAX)
		return -EMSGSIZE;
	if (link == NULL)
		return -ENOTCONN;
	if (link->sealed != NULL)
		return wire_tls_add(link,
				    &(struct wire_frames_write){
					    WIRE_FRAMES_PUT, bytes, length, 0,
					    WIRE_SEALED_MESSAGE, 0, 0 });
	err = wire_gather_flush(link);
	return err != 0 ? err : wire_link_send(link, bytes, length);
}

static int write_check(const struct petal_wire *wire,
		       const struct petal_wire_region *from, const void *local,
		       uint64_t length, const struct petal_wire_key *to,
		       uint64_t offset, bool notify, uint64_t data)
{
	uintptr_t start = (uintptr_t)local - (uintptr_t)from->base;

	if (length == 0 && !notify)
		return -EINVAL;
	if (start > from->bytes || length > from->bytes - start ||
	    offset > to->bytes || length > to->bytes - offset)
		return -EINVAL;
	if (length > wire->info->ep_attr->max_msg_size)
		return -EMSGSIZE;
	if (notify && data > wire->data_max)
		return -EOVERFLOW;
	/*
	 * The region could not be opened for peers, and lost its first
	 * registration by that.
	 */
	if (from->local == NULL && wire_needs_local(wire))
		return -ENOMEM;
	return 0;
}

static ssize_t write_post(struct wire_link *link, struct wire_op *op,
			  struct petal_wire_region *from, const void *local,
			  uint64_t length, const struct petal_wire_key *to,
			  uint64_t offset, uint64_t flags, uint64_t data)
{
	struct iovec source = {
		.iov_base = (void *)(uintptr_t)local,
		.iov_len = length,
	};
	struct fi_rma_iov target = {
		.addr = to->base + offset,
		.len = length,
		.key = to->key,
	};
	void *desc = from->local ? fi_mr_desc(from->local) : NULL;
	struct fi_msg_rma message = {
		.msg_iov = &source,
		.desc = &desc,
		.iov_count = 1,
		.rma_iov = &target,
		.rma_iov_count = 1,
		.context = op ? &op->context : NULL,
		.data = data,
	};

	from->is_read = true;
	return fi_writemsg(link->ep, &message, flags);
}

int petal_wire_write(struct petal_wire *wire, uint32_t peer,
		     struct petal_wire_region *from, const void *local,
		     uint64_t length, const struct petal_wire_key *to,
		     uint64_t offset, bool notify, uint64_t data,
		     uint64_t cookie)
{
	struct wire_link *link = wire_up(wire, peer);
	int check = write_check(wire, from, local, length, to, offset, notify,
				data);
	uint64_t idle;
	struct wire_op *op;
	ssize_t err;

	if (check != 0)
		return check;
	if (link == NULL)
		return -ENOTCONN;
	err = wire_gather_add(
		link, &(struct wire_frames_write){
			      notify ? WIRE_FRAMES_NOTIFY : WIRE_FRAMES_WRITE,
			      local, length, to->key, offset, data, cookie });
	if (err != WIRE_FRAMES_DIRECT)
		return (int)err;
	if (link->rdm != NULL)
		return wire_rdm_write(link, from, local, length, to, offset,
				      notify, data, cookie);
	idle = ~link->writes_busy & wire_bits(PETAL_WIRE_WRITES_MAX);
	if (idle == 0)
		return wire_link_refuse(link, &wire->counters.busy_writes);
	op = &link->writes[__builtin_ctzll(idle)];
	link->armed = false;
	err = write_post(link, op, from, local, length, to, offset,
			 FI_DELIVERY_COMPLETE | FI_COMPLETION |
				 (notify ? FI_REMOTE_CQ_DATA : 0),
			 data);
	if (err == 0) {
		link->writes_busy |= UINT64_C(1) << op->index;
		op->cookie = cookie;
		op->order = link->orders++;
	} else if (err == -FI_EAGAIN) {
		return wire_link_refuse(link, &wire->counters.busy_writes);
	} else {
		wire_link_end(link, (int)err);
	}
	return (int)err;
}

/*
 * tcp sends a short write inside its call unless the socket is full, so the fi_trywait() after it
 * nearly always finds nothing to do. While such writes follow each other closely, the link counts
 * as armed for up to LAZY_NS. Arriving bytes still wake the caller.
 *
 * If the socket was full, libfabric 1.17 asks epoll for room only in tcpx_update_epoll(). Each
 * fi_trywait() calls that, for all earlier writes, so it ends the link's time. A link on which
 * answers keep coming thus needs no wake-up of its own.
 */
static void link_post_short(struct wire_link *link)
{
	uint64_t now_ns = petal_clock_now_ns();

	link->armed &= now_ns < link->posted_ns + LAZY_NS;
	link->posted_ns = now_ns;
	if (link->armed && link->lazy_ns == 0)
		link->lazy_ns = now_ns + LAZY_NS;
}

/*
 * Handles the result of an operation without a completion. Only the provider
 * can have no room for it.
 */
int wire_link_posted(struct wire_link *link, uint64_t length, ssize_t err)
{
	if (err == 0 && length <= SHORT_BYTES && link->wire->wakes &&
	    link->wire->joined_fd >= 0)
		link_post_short(link);
	else
		link->armed = false;
	if (err == -FI_EAGAIN)
		link->wire->counters.busy_writes++;
	else if (err != 0)
		wire_link_end(link, (int)err);
	return (int)err;
}

void petal_wire_peer_polls(struct petal_wire *wire, uint32_t peer)
{
	struct wire_link *link = wire_up(wire, peer);

	if (link != NULL)
		link->peer_polls = true;
}

/* Whether only immediate data would tell the peer of a push or a put. */
static bool link_must_wake(const struct wire_link *link)
{
	return !link->wire->wakes && !link->peer_polls;
}

int petal_wire_push(struct petal_wire *wire, uint32_t peer,
		    struct petal_wire_region *from, const void *local,
		    uint64_t length, const struct petal_wire_key *to,
		    uint64_t offset)
{
	struct wire_link *link = wire_up(wire, peer);
	int check =
		write_check(wire, from, local, length, to, offset, false, 0);

	if (check != 0)
		return check;
	if (link == NULL)
		return -ENOTCONN;
	check = wire_gather_add(link, &(struct wire_frames_write){
					      WIRE_FRAMES_PUSH, local, length,
					      to->key, offset, 0, 0 });
	if (check != WIRE_FRAMES_DIRECT)
		return check;
	if (link->rdm != NULL)
		return wire_rdm_push(link, from, local, length, to, offset);
	return wire_link_posted(
		link, length,
		write_post(link, NULL, from, local, length, to, offset,
			   link_must_wake(link) ? FI_REMOTE_CQ_DATA : 0, 0));
}

int petal_wire_put(struct petal_wire *wire, uint32_t peer, const void *bytes,
		   uint32_t length, const struct petal_wire_key *to,
		   uint64_t offset)
{
	struct wire_link *link = wire_up(wire, peer);
	ssize_t err;

	if (length == 0 || length > PETAL_WIRE_PUT_MAX || offset > to->bytes ||
	    length > to->bytes - offset)
		return -EINVAL;
	if (link == NULL)
		return -ENOTCONN;
	err = wire_gather_add(link, &(struct wire_frames_write){
					    WIRE_FRAMES_PUT, bytes, length,
					    to->key, offset, 0, 0 });
	if (err != WIRE_FRAMES_DIRECT)
		return (int)err;
	if (link->rdm != NULL)
		return wire_rdm_put(link, bytes, length, to, offset);
	if (!link_must_wake(link))
		err = fi_inject_write(link->ep, bytes, length, 0,
				      to->base + offset, to->key);
	else
		err = fi_inject_writedata(link->ep, bytes, length, 0, 0,
					  to->base + offset, to->key);
	return wire_link_posted(link, length, err);
}

/*
 * Events.
 */

struct petal_wire_event *wire_event(struct petal_wire_event *event,
				    enum petal_wire_event_type type,
				    const struct wire_link *link)
{
	PETAL_INVARIANT("wire.events_between_up_and_down",
			type == PETAL_WIRE_DOWN ||
				link->wire->current[link->peer] == link);
	memset(event, 0, sizeof(*event));
	event->type = type;
	event->peer = link->peer;
	return event;
}

static unsigned event_wrote(struct wire_link *link, const struct wire_op *op,
			    int status, struct petal_wire_event *event)
{
	uint64_t bit = UINT64_C(1) << op->index;

	if ((link->writes_busy & bit) == 0)
		return 0;
	link->writes_busy &= ~bit;
	wire_link_relieve(link);
	wire_event(event, PETAL_WIRE_WROTE, link);
	event->cookie = op->cookie;
	event->status = status;
	return 1;
}

/* Each poll takes the receives back, and then collects up to WIRE_BATCH completions. */
static void link_lend(struct wire_link *link, const struct wire_op *op)
{
	/* A link that ends takes none back. */
	if (link->state != WIRE_UP)
		return;
	assert(link->lent < WIRE_BATCH);
	link->lent_receives[link->lent++] = (uint16_t)op->index;
}

static unsigned event_message(struct wire_link *link, const struct wire_op *op,
			      size_t length, struct petal_wire_event *event)
{
	link_lend(link, op);
	if (length == 0 || length > link->buffer_bytes)
		return 0;
	wire_event(event, PETAL_WIRE_MESSAGE, link);
	event->bytes = link_buffer(link, PETAL_WIRE_SENDS_MAX + op->index);
	event->length = (uint32_t)length;
	return 1;
}

static void link_sent(struct wire_link *link, const struct wire_op *op)
{
	link->sends_busy &= ~(UINT64_C(1) << op->index);
	wire_link_relieve(link);
}

/*
 * Returns the operation of a completion; NULL: it has none, like a remote write
 * on tcp.
 */
static struct wire_op *link_op(const struct wire_link *link,
			       const void *context)
{
	uintptr_t at = (uintptr_t)context;

	if (at < (uintptr_t)link ||
	    at >= (uintptr_t)&link->receives[link->receive_count])
		return NULL;
	return (struct wire_op *)at;
}

static unsigned link_completed(struct wire_link *link,
			       const struct fi_cq_data_entry *entry,
			       struct petal_wire_event *event)
{
	const struct wire_op *op = link_op(link, entry->op_context);

	/* No event may overtake a frame, not even a bad one. Writes are cancelled later. */
	if (wire_gather_take(link) != 0)
		return 0;
	if ((entry->flags & FI_REMOTE_CQ_DATA) != 0) {
		/* On verbs the notify has used up a receive. */
		if (op != NULL && op->kind == WIRE_RECEIVE)
			link_lend(link, op);
		wire_event(event, PETAL_WIRE_LANDED, link);
		event->data = entry->data;
		return 1;
	}
	if (op == NULL)
		link->wire->counters.stray++;
	else if (op->kind == WIRE_WRITE)
		return event_wrote(link, op, 0, event);
	else if (op->kind == WIRE_RECEIVE)
		return event_message(link, op, entry->len, event);
	else
		link_sent(link, op);
	return 0;
}

static int link_status(int err)
{
	if (err == FI_ECANCELED || err == FI_ENOTCONN || err == EPIPE ||
	    err == FI_EIO || err == 0)
		return -ECONNRESET;
	return -err;
}

/*
 * Handles a failed completion. A write with an error of its own reports that
 * error. A write that was cancelled by the end of the link reports -ECANCELED.
 */
static unsigned link_failed(struct wire_link *link,
			    struct petal_wire_event *event)
{
	struct fi_cq_err_entry entry = { 0 };
	const struct wire_op *op;

	if (fi_cq_readerr(link->cq, &entry, 0) <= 0)
		return 0;
	op = link_op(link, entry.op_context);
	wire_link_end(link, link_status(entry.err));
	if (op == NULL || op->kind == WIRE_RECEIVE)
		return 0;
	if (op->kind == WIRE_WRITE)
		return event_wrote(link, op,
				   entry.err == FI_ECANCELED ? -ECANCELED
							     : -entry.err,
				   event);
	link_sent(link, op);
	return 0;
}

/*
 * Reports what the queue has, up to WIRE_BATCH successful completions. Each
 * becomes one event at most. Failed ones have their own limit, because each
 * operation fails once at most, and the first failure ends the link.
 */
static unsigned link_collect(struct wire_link *link,
			     struct petal_wire_event *events, unsigned max,
			     bool *ret_empty)
{
	struct fi_cq_data_entry entries[WIRE_BATCH];
	unsigned failures = 0;
	unsigned taken = 0;
	unsigned count = 0;

	link->armed = false;
	/* The remaining completions of a dropped endpoint may refer to freed memory. */
	if (link->ep == NULL) {
		*ret_empty = true;
		return 0;
	}
	while (count < max && taken < WIRE_BATCH &&
	       failures <
		       wire_link_buffer_count(link) + PETAL_WIRE_WRITES_MAX) {
		unsigned room = max - count;
		unsigned want = WIRE_BATCH - taken;
		ssize_t got = fi_cq_read(link->cq, entries,
					 room < want ? room : want);

		if (got == -FI_EAVAIL) {
			count += link_failed(link, &events[count]);
			failures++;
			continue;
		}
		if (got <= 0) {
			if (got != 0 && got != -FI_EAGAIN)
				wire_link_end(link, (int)got);
			*ret_empty = true;
			break;
		}
		for (ssize_t i = 0; i < got; i++)
			count += link_completed(link, &entries[i],
						&events[count]);
		taken += (unsigned)got;
	}
	return count;
}

static struct wire_op *link_oldest_write(struct wire_link *link)
{
	struct wire_op *oldest = NULL;

	for (unsigned i = 0; i < PETAL_WIRE_WRITES_MAX; i++) {
		struct wire_op *op = &link->writes[i];

		if ((link->writes_busy >> i & 1) != 0 &&
		    (oldest == NULL || op->order < oldest->order))
			oldest = op;
	}
	return oldest;
}

/*
 * Reports the writes that did not end, the oldest first, and then DOWN. After
 * that the link is gone.
 */
static unsigned link_bury(struct wire_link *link,
			  struct petal_wire_event *events, unsigned max)
{
	struct wire_op *op;
	unsigned count = 0;

	while (count < max && (op = link_oldest_write(link)) != NULL)
		count += event_wrote(link, op, -ECANCELED, &events[count]);
	if (count == max &&
	    (link->writes_busy != 0 || link->was_up || link->announce))
		return count;
	if (link->was_up || link->announce)
		wire_event(&events[count++], PETAL_WIRE_DOWN, link)->status =
			link->status;
	wire_link_retire(link);
	return count;
}

/*
 * Whether an older link of the peer is left, or has ended in this poll. The
 * caller has yet to handle its last events. If the newer link were up, the
 * answers to these events would leave by it, and the DOWN would undo them at
 * this node only.
 */
static bool has_older(const struct wire_link *link)
{
	const struct wire_link *dead = link->wire->dead;

	while (dead != NULL && dead->peer != link->peer)
		dead = dead->next_dead;
	return dead != NULL || link->wire->current[link->peer] != NULL;
}

unsigned wire_link_rise(struct wire_link *link, struct petal_wire_event *event)
{
	struct petal_wire *wire = link->wire;

	if (has_older(link))
		return 0;
	wire->coming[link->peer] = NULL;
	wire->current[link->peer] = link;
	link->state = WIRE_UP;
	PETAL_INVARIANT("wire.one_up_for_each_down", !link->was_up);
	link->was_up = true;
	wire_event(event, PETAL_WIRE_UP, link);
	return 1;
}

int wire_link_arm(struct wire_link *link)
{
	struct fid *fid;
	int err;

	if (link->armed)
		return 0;
	if (link->rdm != NULL)
		return wire_rdm_arm(link);
	fid = &link->cq->fid;
	err = fi_trywait(link->wire->fabric, &fid, 1);
	link->armed = err == 0;
	link->lazy_ns = 0;
	return err;
}

/*
 * Whether the queue has nothing to collect. A link that is new, or that ends,
 * is always looked at. So is each link while the caller spins, because arming an
 * adapter's queue costs a system call, and an interrupt for the next completion.
 */
static bool link_rests(struct wire_link *link)
{
	if (link->ready)
		link->armed = false;
	link->ready = false;
	return link->state == WIRE_UP && !link->wire->spins &&
	       wire_link_arm(link) == 0;
}

unsigned wire_link_step(struct wire_link *link, struct petal_wire_event *events,
			unsigned max)
{
	bool empty = false;
	unsigned count = 0;

	if (link->rdm != NULL)
		return wire_rdm_step(link, events, max);
	if (link_rests(link))
		return wire_gather_step(link, events, max);
	if (link->state == WIRE_READY)
		count += wire_link_rise(link, events);
	if (count < max && (link->state == WIRE_UP || link->was_up))
		count +=
			link_collect(link, events + count, max - count, &empty);
	count += wire_gather_step(link, events + count, max - count);
	if (count < max && link->state == WIRE_ENDING && !wire_tls_owes(link) &&
	    (empty || !link->was_up))
		count += link_bury(link, events + count, max - count);
	return count;
}

void wire_link_take_back(struct wire_link *link)
{
	link->injected = false;
	if (link->sealed != NULL)
		wire_sealed_release(link->sealed);
	wire_gather_flush(link);
	if (link->rdm != NULL) {
		wire_rdm_take_back(link);
		return;
	}
	while (link->lent != 0 && link->state == WIRE_UP)
		receive_post(link, link->lent_receives[--link->lent]);
	if (wire_link_deepens(link))
		link_deepen(link);
}

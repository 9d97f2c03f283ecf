/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operations and events of a link over reliable datagrams. ofi_rdm.h
 * explains the order in which they end.
 *
 * A write takes the next place in @ops, and the provider gets the place as its
 * context. Writes are reported in the order of these places. A message takes
 * the next place in @frames, together with the number of the writes before it.
 * It is sent when so many writes have ended.
 */
#include "fabric/wire/ofi_rdm.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

/*
 * How often one step asks the provider for completions. Each answer has up to
 * WIRE_BATCH of them.
 */
#define RDM_ROUNDS 16u

static_assert((WIRE_RDM_OPS & (WIRE_RDM_OPS - 1)) == 0 &&
		      (WIRE_RDM_FRAMES & (WIRE_RDM_FRAMES - 1)) == 0,
	      "the numbers of places may wrap around");

static struct wire_rdm_op *rdm_op(struct wire_rdm *rdm, uint64_t number)
{
	return &rdm->ops[number % WIRE_RDM_OPS];
}

static struct wire_frame *rdm_frame(struct wire_rdm *rdm, uint64_t number)
{
	return &rdm->frames[number % WIRE_RDM_FRAMES];
}

/* Writes. */

/*
 * Whether another write has a place. If half of the places are taken, the ends
 * of pushes and puts are counted here, because the caller may not poll between
 * them. That may also end the link.
 */
static int rdm_has_place(struct wire_link *link)
{
	const struct wire_rdm *rdm = link->rdm;

	if (rdm->posted - rdm->ended >= WIRE_RDM_OPS / 2) {
		wire_rdm_collect(link);
		wire_rdm_settle(link);
	}
	if (link->ep == NULL)
		return -ENOTCONN;
	return rdm->posted - rdm->ended < WIRE_RDM_OPS ? 0 : -FI_EAGAIN;
}

/*
 * Gives a write to the provider. An empty write is complete at once, and is
 * reported after all earlier ones.
 */
static ssize_t rdm_post(struct wire_link *link,
			const struct petal_wire_region *from, const void *local,
			uint64_t length, const struct petal_wire_key *to,
			uint64_t offset)
{
	struct wire_rdm *rdm = link->rdm;
	struct wire_rdm_op *op = rdm_op(rdm, rdm->posted);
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
		.addr = rdm->to,
		.rma_iov = &target,
		.rma_iov_count = 1,
		.context = &op->context,
	};
	uint64_t flags = FI_COMPLETION | FI_DELIVERY_COMPLETE;
	ssize_t err = 0;

	memset(op, 0, sizeof(*op));
	op->is_done = length == 0;
	if (length > 0)
		err = fi_writemsg(link->ep, &message, flags);
	else
		link->lent = 1;
	link->armed = false;
	if (err == 0)
		rdm->posted++;
	return err;
}

/*
 * Handles the result of rdm_post(). If no write is in flight that could wake the
 * caller, the caller has to try again at once.
 */
static int rdm_posted(struct wire_link *link, ssize_t err)
{
	if (err == -FI_EAGAIN) {
		link->wire->relief |= link->rdm->posted == link->rdm->ended;
		return wire_link_refuse(link,
					&link->wire->counters.busy_writes);
	}
	if (err != 0)
		wire_link_end(link, (int)err);
	return (int)err;
}

static void rdm_queue(struct wire_rdm *rdm, enum wire_frame_kind kind,
		      const uint8_t *bytes, uint32_t length, uint64_t data)
{
	*rdm_frame(rdm, rdm->queued++) = (struct wire_frame){
		.head = { .kind = kind, .length = length, .data = data },
		.after = rdm->posted,
		.bytes = bytes,
	};
}

static bool rdm_has_frame(const struct wire_rdm *rdm)
{
	return rdm->queued - rdm->sent < WIRE_RDM_FRAMES;
}

int wire_rdm_write(struct wire_link *link, struct petal_wire_region *from,
		   const void *local, uint64_t length,
		   const struct petal_wire_key *to, uint64_t offset,
		   bool notify, uint64_t data, uint64_t cookie)
{
	struct wire_rdm *rdm = link->rdm;
	struct wire_rdm_op *op = rdm_op(rdm, rdm->posted);
	ssize_t err = rdm_has_place(link);

	from->is_read = true;
	if (rdm->told == PETAL_WIRE_WRITES_MAX ||
	    (notify && !rdm_has_frame(rdm)))
		err = err == 0 ? -FI_EAGAIN : err;
	if (err == 0)
		err = rdm_post(link, from, local, length, to, offset);
	if (err != 0)
		return rdm_posted(link, err);
	op->is_told = true;
	op->cookie = cookie;
	rdm->told++;
	if (notify)
		rdm_queue(rdm, WIRE_FRAME_LANDED, NULL, 0, data);
	return 0;
}

int wire_rdm_push(struct wire_link *link, struct petal_wire_region *from,
		  const void *local, uint64_t length,
		  const struct petal_wire_key *to, uint64_t offset)
{
	ssize_t err = rdm_has_place(link);

	from->is_read = true;
	if (err == 0)
		err = rdm_post(link, from, local, length, to, offset);
	return rdm_posted(link, err);
}

/*
 * Copies the bytes to a place that nobody uses until the write has ended, because
 * not all providers send bytes inline (efa).
 */
static ssize_t rdm_put(struct wire_link *link, const void *bytes,
		       uint32_t length, const struct petal_wire_key *to,
		       uint64_t offset)
{
	struct wire_rdm *rdm = link->rdm;
	uint8_t *copy = rdm->puts[rdm->posted % WIRE_RDM_OPS];
	int err = rdm_has_place(link);

	if (err != 0)
		return err;
	memcpy(copy, bytes, length);
	return rdm_post(link, rdm->puts_region, copy, length, to, offset);
}

/* Whether a put to some of these bytes is in flight. */
static bool rdm_is_putting(struct wire_rdm *rdm,
			   const struct fi_rma_iov *target)
{
	for (uint64_t n = rdm->ended; n < rdm->posted; n++) {
		const struct wire_rdm_op *op = rdm_op(rdm, n);

		if (!op->is_done && op->put.key == target->key &&
		    op->put.addr < target->addr + target->len &&
		    target->addr < op->put.addr + op->put.len)
			return true;
	}
	return false;
}

int wire_rdm_put(struct wire_link *link, const void *bytes, uint32_t length,
		 const struct petal_wire_key *to, uint64_t offset)
{
	const struct fi_rma_iov target = { to->base + offset, length, to->key };
	struct wire_rdm *rdm = link->rdm;
	ssize_t err = -FI_EAGAIN;

	/* The caller may not have polled since the earlier put. */
	if (rdm_is_putting(rdm, &target))
		wire_rdm_collect(link);
	if (link->ep == NULL)
		return -ENOTCONN;
	if (!rdm_is_putting(rdm, &target))
		err = rdm_put(link, bytes, length, to, offset);
	if (err == 0)
		rdm_op(rdm, rdm->posted - 1)->put = target;
	return rdm_posted(link, err);
}

int wire_rdm_try(struct wire_link *link)
{
	uint64_t word = 1;

	return (int)rdm_put(link, &word, sizeof(word), &link->rdm->peer_word,
			    0);
}

/* Completions. */

/* Returns the write of a completion; NULL: it has none. */
static struct wire_rdm_op *rdm_op_of(struct wire_rdm *rdm, const void *context)
{
	uintptr_t at = (uintptr_t)context;

	if (at < (uintptr_t)rdm->ops ||
	    at >= (uintptr_t)(rdm->ops + WIRE_RDM_OPS))
		return NULL;
	return (struct wire_rdm_op *)at;
}

static void rdm_failed(struct wire_link *link)
{
	struct fi_cq_err_entry entry = { 0 };
	struct wire_rdm_op *op;

	if (fi_cq_readerr(link->cq, &entry, 0) <= 0)
		return;
	op = rdm_op_of(link->rdm, entry.op_context);
	if (op != NULL)
		op->status = entry.err > 0 ? -entry.err : -EIO;
	wire_link_end(link, wire_cm_status(link, entry.err));
}

/*
 * The number of rounds is limited, so that other links have their turn. errno is
 * cleared for the reason that cm_guard() gives.
 */
void wire_rdm_collect(struct wire_link *link)
{
	struct fi_cq_data_entry entries[WIRE_BATCH];

	link->armed = false;
	for (unsigned i = 0; i < RDM_ROUNDS; i++) {
		ssize_t got;

		errno = 0;
		got = fi_cq_read(link->cq, entries, WIRE_BATCH);
		if (got == -FI_EAVAIL) {
			rdm_failed(link);
			if (link->ep == NULL)
				return;
			continue;
		}
		if (got <= 0) {
			if (got != 0 && got != -FI_EAGAIN)
				wire_link_end(link, (int)got);
			return;
		}
		for (ssize_t n = 0; n < got; n++) {
			struct wire_rdm_op *op =
				rdm_op_of(link->rdm, entries[n].op_context);

			if (op != NULL)
				op->is_done = true;
			else
				link->wire->counters.stray++;
		}
	}
}

static unsigned rdm_report(struct wire_link *link, int status,
			   struct petal_wire_event *event)
{
	struct wire_rdm *rdm = link->rdm;
	const struct wire_rdm_op *op = rdm_op(rdm, rdm->ended++);

	wire_link_relieve(link);
	if (!op->is_told)
		return 0;
	rdm->told--;
	wire_event(event, PETAL_WIRE_WROTE, link);
	event->cookie = op->cookie;
	event->status = status;
	return 1;
}

/* Reports the writes that are complete, together with all earlier ones. */
static unsigned rdm_settle(struct wire_link *link,
			   struct petal_wire_event *events, unsigned max)
{
	struct wire_rdm *rdm = link->rdm;
	unsigned count = 0;

	while (rdm->ended < rdm->posted && rdm_op(rdm, rdm->ended)->is_done &&
	       (count < max || !rdm_op(rdm, rdm->ended)->is_told))
		count += rdm_report(link, 0, &events[count]);
	return count;
}

void wire_rdm_settle(struct wire_link *link)
{
	struct petal_wire_event none;

	rdm_settle(link, &none, 0);
}

/* Sending by the control socket. */

/* Lets the wire's descriptor tell when the socket has room again. */
static void rdm_watch_room(struct wire_link *link, bool is_full)
{
	struct epoll_event event = {
		.events = is_full ? EPOLLIN | EPOLLOUT : EPOLLIN,
		.data.ptr = link,
	};

	if (link->rdm->is_full == is_full)
		return;
	link->rdm->is_full = is_full;
	epoll_ctl(link->wire->epoll_fd, EPOLL_CTL_MOD, link->rdm->sock_fd,
		  &event);
}

/* Sends the rest of a frame. Returns whether all of it was taken. */
static bool rdm_send_frame(struct wire_rdm *rdm, struct wire_frame *frame)
{
	size_t head = sizeof(frame->head);
	size_t in_head = rdm->sent_bytes < head ? rdm->sent_bytes : head;
	size_t in_bytes = rdm->sent_bytes - in_head;
	struct iovec parts[2] = {
		{ (uint8_t *)&frame->head + in_head, head - in_head },
	};
	struct msghdr message = { .msg_iov = parts, .msg_iovlen = 1 };
	ssize_t got;

	if (frame->bytes != NULL) {
		parts[1].iov_base =
			(void *)(uintptr_t)(frame->bytes + in_bytes);
		parts[1].iov_len = frame->head.length - in_bytes;
		message.msg_iovlen = 2;
	}
	got = sendmsg(rdm->sock_fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
	if (got > 0)
		rdm->sent_bytes += (size_t)got;
	return rdm->sent_bytes == head + frame->head.length;
}

/*
 * Sends the frames whose writes have ended. An error is not handled here, because
 * the socket may still have bytes of the peer. wire_rdm_hear() finds the end.
 */
static void rdm_flush(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;

	while (rdm->sent < rdm->queued) {
		struct wire_frame *frame = rdm_frame(rdm, rdm->sent);

		if (frame->after > rdm->ended)
			break;
		if (!rdm_send_frame(rdm, frame)) {
			rdm_watch_room(link, true);
			return;
		}
		rdm->sent++;
		rdm->sent_bytes = 0;
		rdm->messages -= frame->head.kind == WIRE_FRAME_MESSAGE;
		wire_link_relieve(link);
	}
	rdm_watch_room(link, false);
}

int wire_rdm_send(struct wire_link *link, const void *bytes, uint32_t length)
{
	struct wire_rdm *rdm = link->rdm;
	uint8_t *copy;

	if (rdm->messages == PETAL_WIRE_SENDS_MAX || !rdm_has_frame(rdm))
		return wire_link_refuse(link, &link->wire->counters.busy_sends);
	copy = rdm->out[rdm->next_message++ % PETAL_WIRE_SENDS_MAX];
	memcpy(copy, bytes, length);
	rdm->messages++;
	rdm_queue(rdm, WIRE_FRAME_MESSAGE, copy, length, 0);
	rdm_flush(link);
	return 0;
}

int wire_rdm_say(struct wire_link *link, const void *bytes, size_t length)
{
	ssize_t got = send(link->rdm->sock_fd, bytes, length,
			   MSG_DONTWAIT | MSG_NOSIGNAL);

	if (got < 0)
		return -errno;
	return (size_t)got == length ? 0 : -ECONNRESET;
}

void wire_rdm_say_ready(struct wire_link *link)
{
	rdm_queue(link->rdm, WIRE_FRAME_READY, NULL, 0, 0);
	rdm_flush(link);
}

/* Receiving by the control socket. */

void wire_rdm_hear(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;
	size_t room = sizeof(rdm->in) - rdm->in_end;
	ssize_t got;

	if (room == 0 || rdm->is_over || rdm->sock_fd < 0)
		return;
	got = recv(rdm->sock_fd, rdm->in + rdm->in_end, room, MSG_DONTWAIT);
	if (got > 0)
		rdm->in_end += (size_t)got;
	else
		rdm->is_over = got == 0 || (errno != EAGAIN && errno != EINTR);
}

static bool rdm_makes_sense(const struct wire_frame_head *head)
{
	if (head->kind == WIRE_FRAME_MESSAGE)
		return head->length > 0 &&
		       head->length <= PETAL_WIRE_MESSAGE_MAX;
	return head->length == 0 && (head->kind == WIRE_FRAME_READY ||
				     head->kind == WIRE_FRAME_LANDED);
}

/* Whether all bytes of the next frame have come. */
static bool rdm_is_whole(const struct wire_rdm *rdm,
			 struct wire_frame_head *ret_head)
{
	size_t held = rdm->in_end - rdm->in_at;

	if (held < sizeof(*ret_head))
		return false;
	memcpy(ret_head, rdm->in + rdm->in_at, sizeof(*ret_head));
	return !rdm_makes_sense(ret_head) ||
	       held - sizeof(*ret_head) >= ret_head->length;
}

const uint8_t *wire_rdm_next(struct wire_link *link,
			     struct wire_frame_head *ret_head)
{
	struct wire_rdm *rdm = link->rdm;
	const uint8_t *bytes = rdm->in + rdm->in_at + sizeof(*ret_head);

	if (!rdm_is_whole(rdm, ret_head))
		return NULL;
	if (!rdm_makes_sense(ret_head)) {
		wire_link_end(link, -EPROTO);
		return NULL;
	}
	rdm->in_at += sizeof(*ret_head) + ret_head->length;
	return bytes;
}

/* The caller has read the messages that were lent, so their place is free. */
void wire_rdm_take_back(struct wire_link *link)
{
	struct wire_rdm *rdm = link->rdm;

	if (rdm->in_at == 0)
		return;
	rdm->in_end -= rdm->in_at;
	memmove(rdm->in, rdm->in + rdm->in_at, rdm->in_end);
	rdm->in_at = 0;
}

static unsigned rdm_deliver(struct wire_link *link,
			    struct petal_wire_event *events, unsigned max)
{
	struct wire_frame_head head;
	const uint8_t *bytes;
	unsigned count = 0;

	while (count < max && (bytes = wire_rdm_next(link, &head)) != NULL) {
		struct petal_wire_event *event = &events[count];

		if (head.kind == WIRE_FRAME_READY) {
			wire_link_end(link, -EPROTO);
			break;
		}
		count++;
		if (head.kind == WIRE_FRAME_LANDED) {
			wire_event(event, PETAL_WIRE_LANDED, link);
			event->data = head.data;
			continue;
		}
		wire_event(event, PETAL_WIRE_MESSAGE, link);
		event->bytes = bytes;
		event->length = head.length;
	}
	return count;
}

/* The events of a link. */

/* Whether the next step has something to report. */
static bool rdm_has_more(struct wire_rdm *rdm)
{
	struct wire_frame_head head;

	return (rdm->ended < rdm->posted && rdm_op(rdm, rdm->ended)->is_done) ||
	       rdm_is_whole(rdm, &head) || rdm->is_over;
}

static unsigned rdm_work(struct wire_link *link, bool is_ready,
			 struct petal_wire_event *events, unsigned max)
{
	struct wire_rdm *rdm = link->rdm;
	struct wire_frame_head head;
	unsigned count;

	if (!link->armed)
		wire_rdm_collect(link);
	if (link->state != WIRE_UP)
		return 0;
	count = rdm_settle(link, events, max);
	rdm_flush(link);
	if (is_ready)
		wire_rdm_hear(link);
	count += rdm_deliver(link, events + count, max - count);
	if (link->state != WIRE_UP)
		return count;
	if (rdm->is_over && !rdm_is_whole(rdm, &head))
		wire_link_end(link, -ECONNRESET);
	link->lent = rdm_has_more(rdm);
	return count;
}

/*
 * Reports the writes that did not end, the oldest first, and then DOWN. After
 * that the link is gone. If a write has failed, nobody knows whether the sources
 * of earlier pushes were read. So no later write is reported as successful.
 */
static unsigned rdm_bury(struct wire_link *link,
			 struct petal_wire_event *events, unsigned max)
{
	struct wire_rdm *rdm = link->rdm;
	unsigned count = 0;

	while (rdm->ended < rdm->posted) {
		const struct wire_rdm_op *op = rdm_op(rdm, rdm->ended);
		int status = op->status != 0 ? op->status : -ECANCELED;

		if (count == max && op->is_told)
			return count;
		rdm->is_broken |= !op->is_done;
		count += rdm_report(link, rdm->is_broken ? status : 0,
				    &events[count]);
	}
	if (link->was_up || link->announce) {
		if (count == max)
			return count;
		wire_event(&events[count++], PETAL_WIRE_DOWN, link)->status =
			link->status;
	}
	wire_link_retire(link);
	return count;
}

unsigned wire_rdm_step(struct wire_link *link, struct petal_wire_event *events,
		       unsigned max)
{
	bool is_ready = link->ready;
	unsigned count = 0;

	link->ready = false;
	if (is_ready)
		link->armed = false;
	if (link->state == WIRE_UP && link->armed && link->lent == 0)
		return 0;
	if (link->state == WIRE_CALLING || link->state == WIRE_ANSWERING)
		wire_door_shake(link, is_ready);
	if (link->state == WIRE_READY)
		count += wire_link_rise(link, events);
	if (count < max && link->state == WIRE_UP)
		count += rdm_work(link, is_ready, events + count, max - count);
	if (count < max && link->state == WIRE_ENDING && !wire_tls_owes(link))
		count += rdm_bury(link, events + count, max - count);
	return count;
}

/*
 * No descriptor shows the events that the link has taken already, for example
 * the completions that a push has collected. A provider without descriptors
 * cannot be waited for, so petal_wire_arm() sets the timer instead.
 */
int wire_rdm_arm(struct wire_link *link)
{
	struct fid *fid;
	int err;

	if (link->state == WIRE_UP && rdm_has_more(link->rdm))
		return -FI_EAGAIN;
	if (link->cq_fd < 0)
		return 0;
	fid = &link->cq->fid;
	errno = 0;
	err = fi_trywait(link->wire->fabric, &fid, 1);
	link->armed = err == 0;
	return err;
}

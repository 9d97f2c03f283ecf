/* SPDX-License-Identifier: Apache-2.0 */

/* The writer: the guard, writes into the ring, and taking bytes back. */

#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdckdint.h>

#include "rings/socket/private.h"

#define PIECE \
	(32u << 10) /* bytes that the reader copies while we copy the next */
#define RING_FLAGS (MSG_DONTWAIT | MSG_NOSIGNAL | MSG_MORE | MSG_EOR)
#define LONGEST_PENALTY 4096 /* writes */
#define FLUSH_NS (1000 * MS)

/* Returns the bytes of a vector, or -1 if the kernel would refuse it. */
ssize_t transfer_size(const struct transfer *transfer)
{
	ssize_t size = 0;

	if (transfer->count > IOV_MAX || (transfer->count && !transfer->vector))
		return -1;
	for (size_t i = 0; i < transfer->count; i++) {
		const struct iovec *part = &transfer->vector[i];

		if (ckd_add(&size, size, part->iov_len) ||
		    (part->iov_len && !part->iov_base && !transfer->offset &&
		     !(transfer->flags & MSG_TRUNC)))
			return -1;
	}
	return size;
}

/* Lets the kernel go on after @done bytes. Returns the bytes that it has moved. */
size_t transfer_rest(const struct transfer *transfer, size_t done, int flags,
		     bool sending)
{
	const struct iovec *part = transfer->vector;
	const struct iovec *end = part + transfer->count;
	long call = sending ? SYS_sendmsg : SYS_recvmsg;
	struct iovec few[16];
	size_t total = 0;

	for (; part < end && done >= part->iov_len; part++)
		done -= part->iov_len;
	while (part < end) {
		struct msghdr message = { .msg_iov = few };
		size_t size = 0;
		long moved;

		for (; part < end && message.msg_iovlen < 16;
		     part++, done = 0) {
			few[message.msg_iovlen++] =
				(struct iovec){ (char *)part->iov_base + done,
						part->iov_len - done };
			size += part->iov_len - done;
		}
		/* The call may block, so it is a cancellation point as libc's is. */
		if (lock_depth || !filter_is_open()) {
			moved = kernel_call(call, transfer->fd, (long)&message,
					    flags, 0, 0, 0);
		} else {
			int saved = errno;

			moved = ((ssize_t (*)(int, struct msghdr *, int))
					 real_get(sending ? REAL_sendmsg
							  : REAL_recvmsg))(
				transfer->fd, &message, flags);
			moved = moved < 0 ? -errno : moved;
			errno = saved;
		}
		slot_owe(slot_find(transfer->fd), moved);
		total += moved > 0 ? (size_t)moved : 0;
		if (moved != (long)size || flags & MSG_PEEK)
			break;
	}
	return total;
}

/* Reports the error of slot_owe() in errno, unless the number has another file now. */
bool transfer_fails(struct slot *slot, int fd)
{
	uint32_t error = petal_swap(&slot->error, 0, PETAL_RELAXED);
	struct stream stream;

	if (!error || !kernel_stream(fd, &stream) ||
	    stream.state != STATE_CLOSE)
		return false;
	errno = (int)error;
	return true;
}

/* Makes the next writes avoid a ring whose reader does not keep up. */
void send_penalize(struct link *link)
{
	if (process.force)
		return;
	link->shunned = link->penalty;
	link->penalty = LEAST(2 * link->penalty + 1, LONGEST_PENALTY);
}

/* The reader may know of the bytes, so neither Nagle's rule nor a cork may hold them. */
static void push(int fd)
{
	int no_delay = kernel_option(fd, IPPROTO_TCP, TCP_NODELAY);

	kernel_set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	if (!no_delay)
		kernel_set_option(fd, IPPROTO_TCP, TCP_NODELAY, 0);
}

/* Claims the unread bytes for a take-back. */
static enum take_back claim(struct link *link)
{
	uint64_t word = ring_word(link->out);

	link->taken = 0;
	petal_store(&link->out->taken_base, link->base, PETAL_SEQ_CST(COUNTS));
	for (int i = 0; i < RING_TRIES; i++) {
		if (!ring_unread(word) ||
		    petal_cas(&link->out->word, &word, word | RING_TAKING,
			      PETAL_SEQ_CST(WORD)))
			return BACK_DONE;
	}
	link_reset(link, PETAL_SOCKET_FAULTY);
	return BACK_NEVER;
}

/* The ring's limit lets its bytes fit the buffer, but not net.ipv4.tcp_notsent_lowat. */
static long send_piece(struct link *link, uint32_t at, size_t size)
{
	const void *bytes = link->out_bytes + at % RING_BYTES;
	long sent = KERNEL(sendto, link->fd, bytes, size,
			   MSG_DONTWAIT | MSG_NOSIGNAL);

	if (sent == -EAGAIN) {
		int own =
			kernel_option(link->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT);

		kernel_set_option(link->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT,
				  INT_MAX);
		sent = KERNEL(sendto, link->fd, bytes, size,
			      MSG_DONTWAIT | MSG_NOSIGNAL);
		kernel_set_option(link->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT,
				  own);
	}
	slot_owe(link_slot(link), sent);
	return sent;
}

/*
 * Sends the ring's unread bytes through the kernel, and never blocks. The link
 * may be gone afterwards.
 */
enum take_back send_take_back(struct link *link)
{
	uint64_t word = ring_word(link->out);
	struct stream stream;

	if (link->heir || !ring_held(word))
		return BACK_DONE;
	if (!filter_is_open() || !link_stream(link, &stream) ||
	    (stream.state != STATE_ESTABLISHED &&
	     stream.state != STATE_CLOSE_WAIT))
		return BACK_NEVER;
	/* After an unseen write, newer bytes are in the kernel already. */
	if (stream.sent !=
	    link->base + (word & RING_TAKING ? link->taken : 0)) {
		petal_or(&link->out->word, RING_ENDED, PETAL_SEQ_CST(WORD));
		petal_or(&link_inbound(link)->word, RING_ENDED,
			 PETAL_SEQ_CST(WORD));
		board_reason(link_slot(link), PETAL_SOCKET_UNSEEN);
		return BACK_NEVER;
	}
	if (!(word & RING_TAKING) && claim(link) != BACK_DONE)
		return BACK_NEVER;

	word = ring_word(link->out);
	if (!(word & RING_TAKING))
		return BACK_DONE;
	if (ring_span(word) > LEAST(link->put, RING_BYTES)) {
		link_reset(link, PETAL_SOCKET_FAULTY);
		return BACK_NEVER;
	}
	while (link->taken < ring_span(word)) {
		uint32_t at = ring_head(word) + link->taken;
		size_t left = ring_span(word) - link->taken;
		long sent = send_piece(link, at, ring_piece(at, left));

		if (sent <= 0)
			return sent == -EAGAIN ? BACK_FULL : BACK_NEVER;
		link->taken += (uint32_t)sent;
		link->sent += (uint64_t)sent;
		COUNT(link_slot(link), tcp_sent, sent);
		COUNT(link_slot(link), ring_sent, -sent);
	}
	push(link->fd);
	COUNT(link_slot(link), taken_back, 1);
	if (ring_flip(link->out, RING_TAKING | RING_TAKEN))
		return BACK_DONE;
	link_reset(link, PETAL_SOCKET_FAULTY);
	return BACK_NEVER;
}

/*
 * Takes back before a call that cannot fail for a full buffer. Returns false if
 * bytes are left, which only a kernel that is short of memory causes.
 */
bool send_flush(struct link *link)
{
	uint64_t until;

	if (!link_slot(link) || send_take_back(link) != BACK_FULL)
		return true;
	for (until = kernel_now() + FLUSH_NS; kernel_now() < until;) {
		kernel_poll(link->fd, POLLOUT, MS);
		if (send_take_back(link) != BACK_FULL)
			return true;
	}
	return false;
}

/*
 * The same before the end of the stream, which must not follow a part of the bytes.
 * After the reset, a seen reader still gets the rest from the ring.
 */
void send_finish(struct link *link)
{
	if (!send_flush(link))
		link_reset(link, PETAL_SOCKET_LIMIT);
}

/* The guard: the socket is ours, and the reader has read all that the kernel got. */
static bool guard(struct link *link)
{
	uint64_t consumed =
		petal_load(&link->out->consumed, PETAL_SEQ_CST(COUNTS));
	struct stream stream;

	if (link->counts_writes && link->sent != consumed)
		return false;
	if (!link_stream(link, &stream) || stream.state != STATE_ESTABLISHED)
		return false;
	if (link->counts_writes && stream.sent != link->sent) {
		link_end(link, PETAL_SOCKET_UNSEEN);
		return false;
	}
	link->sent = stream.sent;
	link->counts_writes = true;
	return stream.sent == consumed;
}

/* Copies from the program. Returns fewer bytes only at the end of a file. */
static size_t fill(struct link *link, const struct transfer *transfer,
		   struct cursor *from, uint32_t tail, size_t size)
{
	size_t done = 0;

	while (done < size) {
		uint32_t at = tail + (uint32_t)done;
		unsigned char *to = link->out_bytes + at % RING_BYTES;
		size_t piece = ring_piece(at, size - done);

		if (transfer->offset) {
			long got = KERNEL(pread64, transfer->file, to, piece,
					  (size_t)*transfer->offset +
						  from->offset);

			if (got <= 0)
				break;
			piece = (size_t)got;
			from->offset += piece;
		} else {
			const void *source = cursor_step(from, &piece);

			memcpy(to, source, piece);
		}
		done += piece;
	}
	return done;
}

/* Returns the bytes that fit now. An empty ring starts again at its first page. */
static size_t room(struct link *link, uint64_t word, size_t wanted)
{
	uint32_t held = ring_held(word), tail = held ? ring_tail(word) : 0;
	size_t free;

	if (held >= link->room)
		return 0;
	free = LEAST(wanted, link->room - held);
	if (tail + free <= PETAL_SOCKET_NARROW || link_widen(link))
		return free;
	return tail < PETAL_SOCKET_NARROW ? PETAL_SOCKET_NARROW - tail : 0;
}

/* Says whether the gate has stayed open since the guard saw @first. */
static bool is_still_open(uint64_t word, uint64_t first)
{
	return (word & (RING_OPEN | RING_ENDED | RING_TAKING)) == RING_OPEN &&
	       word / RING_SHUTTING == first / RING_SHUTTING;
}

static bool publish(struct link *link, uint64_t word, uint32_t size)
{
	const uint64_t first = word;
	bool was_empty = !ring_held(word);

	for (int i = 0; i < RING_TRIES && is_still_open(word, first); i++) {
		uint64_t next = was_empty ? ring_with(word, 0, size)
					  : ring_with(word, ring_head(word),
						      ring_tail(first) + size);

		if (petal_cas(&link->out->word, &word, next,
			      PETAL_SEQ_CST(WORD)))
			return true;
	}
	return false;
}

/* Gives a running reader a moment to make room. */
static bool await_room(struct link *link, uint64_t word)
{
	uint64_t until = kernel_now() + 2 * SPIN_NS;

	while (PEEK(spin_allowed) && kernel_now() < until) {
		if (ring_word(link->out) != word)
			return true;
		spin_step();
	}
	send_penalize(link);
	link_read_options(link);
	return false;
}

/* Returns the bytes that went into the ring. The link may be gone afterwards. */
static size_t put(struct link *link, const struct transfer *transfer,
		  size_t size, enum watch *ret_watch)
{
	const uint64_t first = ring_word(link->out);
	struct cursor from = { transfer->vector, 0 };
	size_t done = 0;

	if (!is_still_open(first, first) ||
	    petal_load(&link_slot(link)->writers, PETAL_SEQ_CST(SLEEP)))
		return 0;
	if (link->shunned) {
		link->shunned--;
		return 0;
	}
	if (!guard(link) || (*ret_watch = watchdog_watch(link)) != WATCH_KEPT)
		return 0;
	if (link->base != link->sent) {
		link->base = link->sent;
		petal_store(&link->out->base, link->base,
			    PETAL_SEQ_CST(COUNTS));
	}

	for (int stalls = 0; done < size && stalls < 64;) {
		uint64_t word = ring_word(link->out);
		size_t piece = room(link, word, LEAST(size - done, PIECE));

		if (!is_still_open(word, first))
			break;
		if (!piece) {
			if (!await_room(link, word))
				break;
			stalls++;
			continue;
		}
		piece = fill(link, transfer, &from,
			     ring_held(word) ? ring_tail(word) : 0, piece);
		if (!piece || !publish(link, word, (uint32_t)piece))
			break;
		link->put += piece;
		done += piece;
	}
	if (!done)
		return 0;

	COUNT(link_slot(link), ring_writes, 1);
	COUNT(link_slot(link), ring_sent, done);
	/*
	 * An answer by ring carries no ACK, and Nagle's rule would hold the
	 * peer's next message for it. The value 2 keeps later ACKs delayed.
	 */
	if (link->owes_ack &&
	    !petal_load(&link->out->no_delay, PETAL_SEQ_CST(NOTES)))
		kernel_set_option(link->fd, IPPROTO_TCP, TCP_QUICKACK, 2);
	link->owes_ack = false;
	return done;
}

static bool may_wait(const struct transfer *transfer)
{
	return !(transfer->flags & MSG_DONTWAIT ||
		 KERNEL(fcntl, transfer->fd, F_GETFL) & O_NONBLOCK);
}

/* Waits for room as the program's own write would. Returns false with errno set. */
static bool await_buffer(const struct transfer *transfer, uint64_t since,
			 size_t done)
{
	struct pollfd one = { .fd = transfer->fd, .events = POLLOUT };
	struct timeval limit = { 0 };
	socklen_t size = sizeof(limit);
	uint64_t ns;

	KERNEL(getsockopt, one.fd, SOL_SOCKET, SO_SNDTIMEO, &limit, &size);
	ns = (uint64_t)limit.tv_sec * SECOND + (uint64_t)limit.tv_usec * US;
	if (!may_wait(transfer) || (ns && kernel_now() - since > ns)) {
		errno = EAGAIN;
		return false;
	}
	if (signal_ends_transfer(one.fd, SO_SNDTIMEO, done)) {
		errno = EINTR;
		return false;
	}
	pthread_testcancel();
	kernel_poll(one.fd, POLLOUT, 10 * MS);
	return true;
}

/*
 * Sends what follows @first bytes, and returns how much. It waits in ppoll(): after a
 * signal with SA_RESTART, the kernel would restart a send that has moved nothing yet.
 */
static size_t send_all(struct slot *slot, uint32_t life,
		       const struct transfer *transfer, size_t first)
{
	int (*wait)(struct pollfd *, nfds_t, const struct timespec *,
		    const sigset_t *) = (__typeof__(wait))real_get(REAL_ppoll);
	struct pollfd one = { .fd = transfer->fd, .events = POLLOUT };
	const size_t size = (size_t)transfer_size(transfer);
	const int flags = transfer->flags | MSG_NOSIGNAL;
	struct timeval limit = { 0 };
	socklen_t length = sizeof(limit);
	size_t done = first;
	int saved = errno;

	/* A send with a time-out never restarts. */
	KERNEL(getsockopt, one.fd, SOL_SOCKET, SO_SNDTIMEO, &limit, &length);
	while (!limit.tv_sec && !limit.tv_usec && filter_is_open() &&
	       may_wait(transfer)) {
		/* A signal may come just before the wait. */
		struct timespec slice = { .tv_nsec = 500 * MS };
		int ready = wait(&one, 1, &slice, NULL);
		size_t more;

		errno = saved;
		/* After a close by another thread, the number may have a new file. */
		if (ready < 0 || life != PEEK(slot->life))
			return done - first;
		more = transfer_rest(transfer, done, flags | MSG_DONTWAIT,
				     true);
		done += more;
		if (done == size || PEEK(slot->error) ||
		    signal_ends_transfer(one.fd, SO_SNDTIMEO, done))
			return done - first;
		/* Only the kernel knows whether that is an error or a reason to wait. */
		if (ready && !more)
			break;
	}
	return done - first + transfer_rest(transfer, done, flags, true);
}

/* Sends by TCP. The caller has counted this thread among the slot's writers. */
static ssize_t by_kernel(struct slot *slot, const struct transfer *transfer,
			 size_t done)
{
	uint32_t life = PEEK(slot->life);
	ssize_t sent = done ? (ssize_t)send_all(slot, life, transfer, done)
			    : transfer->kernel(transfer);
	struct link *link;

	if (life != PEEK(slot->life))
		return sent;
	link = link_lock(slot);
	if (link && sent > 0)
		link->sent += (uint64_t)sent;
	petal_add(&slot->writers, MINUS_ONE, PETAL_SEQ_CST(SLEEP));
	if (link)
		link_unlock(link);
	if (sent > 0)
		COUNT(slot, tcp_sent, sent);
	return sent;
}

static ssize_t by_link(struct slot *slot, const struct transfer *transfer)
{
	struct link *link = link_lock(slot);
	ssize_t size = transfer_size(transfer);
	enum watch watch = WATCH_NONE;
	uint64_t since = 0;
	size_t done = 0;

	if (link && !ring_held(ring_word(link->out)) &&
	    (!link->counts_writes ||
	     link->sent ==
		     petal_load(&link->out->consumed, PETAL_SEQ_CST(COUNTS))))
		POKE(link->out->since, kernel_now());
	if (link && link->heir)
		link_end(link, 0);
	else if (link && transfer->flags & (MSG_OOB | MSG_ZEROCOPY))
		link_end(link, PETAL_SOCKET_OPTION);
	else if (link && size > 0 && !transfer->needs_kernel &&
		 !(transfer->flags & ~RING_FLAGS))
		done = put(link, transfer, (size_t)size, &watch);
	if (watch == WATCH_WANTED) {
		bool is_provided;

		link_unlock(link);
		is_provided = watchdog_provide();
		link = link_lock(slot);
		if (link && is_provided)
			done = put(link, transfer, (size_t)size, &watch);
		else if (link)
			link_end(link, PETAL_SOCKET_LIMIT);
	}

	if (done && transfer->offset)
		*transfer->offset += (off_t)done;
	if (done && done == (size_t)size) {
		link_unlock(link);
		return size;
	}
	while (link && link_slot(link) && send_take_back(link) == BACK_FULL) {
		link_unlock(link);
		since = since ? since : kernel_now();
		if (!await_buffer(transfer, since, done))
			return done ? (ssize_t)done : -1;
		link = link_lock(slot);
	}
	if (done && !transfer->offset && link && link_slot(link)) {
		/* Under the lock, no other thread's bytes come between the parts. */
		size_t more = transfer_rest(
			transfer, done,
			transfer->flags | MSG_NOSIGNAL | MSG_DONTWAIT, true);

		link->sent += more;
		COUNT(slot, tcp_sent, more);
		done += more;
		if (done == (size_t)size || PEEK(slot->error) ||
		    !may_wait(transfer) ||
		    signal_ends_transfer(transfer->fd, SO_SNDTIMEO, done)) {
			link_unlock(link);
			return (ssize_t)done;
		}
	}
	petal_add(&slot->writers, 1, PETAL_SEQ_CST(SLEEP));
	if (link)
		link_unlock(link);
	if (done && transfer->offset) {
		/* The hook has the kernel send the rest of the file. */
		petal_add(&slot->writers, MINUS_ONE, PETAL_SEQ_CST(SLEEP));
		return (ssize_t)done;
	}
	return (ssize_t)done + by_kernel(slot, transfer, done);
}

ssize_t transfer_send(const struct transfer *transfer)
{
	struct slot *slot = slot_for_io(transfer->fd);
	ssize_t sent;

	if (!slot)
		return transfer->kernel(transfer);
	if (PEEK(slot->error) && transfer_fails(slot, transfer->fd))
		return -1;
	if (PEEK(slot->link)) {
		pthread_testcancel();
		POKE(signal_handled, 0);
		sent = by_link(slot, transfer);
	} else {
		/* A link that another thread makes now sees this count. */
		petal_add(&slot->writers, 1, PETAL_SEQ_CST(SLEEP));
		if (slot_link(slot)) {
			petal_add(&slot->writers, MINUS_ONE,
				  PETAL_SEQ_CST(SLEEP));
			return transfer_send(transfer);
		}
		sent = by_kernel(slot, transfer, 0);
	}
	if (sent > 0)
		slot_moved(slot, transfer->fd, (size_t)sent);
	return sent;
}

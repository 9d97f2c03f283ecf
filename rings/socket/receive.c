/* SPDX-License-Identifier: Apache-2.0 */

/*
 * The reader. It takes the ring's bytes first, because they are older than the
 * kernel's. It reads from the kernel only behind a shut gate, so no byte can
 * enter the ring meanwhile.
 */

#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sys/ioctl.h>

#include "rings/socket/private.h"

#define PROBE_NS (10 * US) /* between a spinning reader's looks at the kernel */
#define ROUNDS 1000        /* more mean that the peer plays with the word */

struct reading {
	const struct transfer *transfer;
	struct slot *slot;
	struct link *link; /* locked; NULL: none */
	size_t size, done;
	struct stream stream; /* as it was before the last look at the ring */
	bool has_spun;
	bool reopen;  /* the gate was open, or should be */
	bool is_wait; /* the call counts as a wait of this thread */
};

/* Forgets a link that the last call has released. */
static bool has_link(struct reading *r)
{
	if (r->link && !link_slot(r->link)) {
		link_unlock(r->link);
		r->link = NULL;
	}
	return r->link;
}

static bool has_news(const struct link *link, const struct stream *stream)
{
	return stream->state != STATE_ESTABLISHED || !link->counts_reads ||
	       stream->received != link->consumed;
}

/* Returns the place after the bytes that the call has got so far. */
static struct cursor cursor_after(const struct reading *r)
{
	struct cursor at = { r->transfer->vector, 0 };

	for (size_t skip = r->done, piece; skip; skip -= piece) {
		piece = skip;
		cursor_step(&at, &piece);
	}
	return at;
}

static void copy_out(const struct reading *r, uint32_t head, size_t size)
{
	struct cursor to = cursor_after(r);

	for (size_t piece; size; size -= piece, head += (uint32_t)piece) {
		void *place;

		piece = ring_piece(head, size);
		place = cursor_step(&to, &piece);
		memcpy(place, r->link->in_bytes + head % RING_BYTES, piece);
	}
}

/* Returns false if the writer or another holder took the bytes first. */
static bool take(struct reading *r, uint64_t word)
{
	struct link *link = r->link;
	uint32_t head = ring_head(word);
	uint32_t size = (uint32_t)LEAST(ring_unread(word), r->size - r->done);
	int flags = r->transfer->flags;

	if (!(flags & MSG_TRUNC))
		copy_out(r, head, size);
	if (flags & MSG_PEEK) {
		/* An ended ring may have a second reader. */
		word = ring_word(link_inbound(link));
		if (ring_head(word) != head || ring_unread(word) < size)
			return false;
		r->done += size;
		petal_store(&link->promised, true, PETAL_SEQ_CST(PROMISE));
		return true;
	}
	for (int i = 0;
	     !petal_cas(&link_inbound(link)->word, &word,
			ring_with(word, head + size, ring_tail(word)),
			PETAL_SEQ_CST(WORD));
	     i++)
		if (ring_head(word) != head || ring_unread(word) < size ||
		    i == RING_TRIES)
			return false;

	r->done += size;
	POKE(link->promised, false);
	POKE(link->told, 0);
	if (ring_unread(word) == size)
		POKE(link->edge, 0);
	COUNT(r->slot, ring_reads, 1);
	COUNT(r->slot, ring_received, size);
	return true;
}

/* Says whether an unseen read has taken newer bytes than the ring's. */
static bool is_overtaken(const struct reading *r, uint64_t word)
{
	struct link *link = r->link;
	uint64_t base =
		petal_load(&link_inbound(link)->base, PETAL_SEQ_CST(COUNTS));

	return r->stream.received > base &&
	       r->stream.received - base > (uint64_t)kernel_queued(link->fd) &&
	       ring_word(link_inbound(link)) == word;
}

/* Returns the bytes of a take-back that have not arrived yet. */
static uint32_t on_their_way(const struct link *link, uint64_t word,
			     const struct stream *stream)
{
	uint64_t missing = petal_load(&link_inbound(link)->taken_base,
				      PETAL_SEQ_CST(COUNTS)) +
			   ring_span(word) - stream->received;

	if (!(word & (RING_TAKING | RING_TAKEN)) ||
	    !petal_load(&link->patience, PETAL_SEQ_CST(PROMISE)) ||
	    stream->state > STATE_FIN_WAIT2 || missing > RING_BYTES)
		return 0;
	return (uint32_t)missing;
}

/*
 * Waits for bytes that the writer is taking back. Their write has returned, and
 * a wait may have reported them, so a read must not miss them. A stopped or
 * faulty peer can use up only the link's patience.
 */
static void await_take_back(struct link *link, struct stream *stream)
{
	uint64_t start = kernel_now(), waited = 0;

	while (on_their_way(link, ring_word(link_inbound(link)), stream) &&
	       !kernel_queued(link->fd)) {
		/* Nagle's rule may hold them for our ACK. */
		kernel_set_option(link->fd, IPPROTO_TCP, TCP_QUICKACK, 2);
		kernel_poll(link->fd, POLLIN, MS);
		waited = kernel_now() - start;
		if (!link_stream(link, stream))
			return;
		if (waited >=
		    petal_load(&link->patience, PETAL_SEQ_CST(PROMISE))) {
			petal_store(&link->patience, 0, PETAL_SEQ_CST(PROMISE));
			link_end(link, PETAL_SOCKET_PEER_LEFT);
			return;
		}
	}
	petal_add(&link->patience, -waited, PETAL_SEQ_CST(PROMISE));
}

/* A writer that died in a take-back has left the rest of its bytes in the ring. */
static bool revive(struct link *link, const struct stream *stream,
		   bool was_reset)
{
	uint64_t word = ring_word(link_inbound(link)),
		 base = petal_load(&link_inbound(link)->taken_base,
				   PETAL_SEQ_CST(COUNTS));
	uint64_t received = stream->received + (was_reset && stream->received);

	if (!(word & RING_TAKING) || received < base ||
	    received - base >= ring_span(word))
		return false;
	petal_store(&link_inbound(link)->base, received, PETAL_SEQ_CST(COUNTS));
	return petal_cas(
		&link_inbound(link)->word, &word,
		ring_with(word, ring_head(word) + (uint32_t)(received - base),
			  ring_tail(word)) |
			RING_ENDED,
		PETAL_SEQ_CST(WORD));
}

/*
 * An unseen write may slip between the guard and the send of a take-back. The
 * ring still has the taken bytes, so the reader can compare. It peeks for that,
 * because the program may use its own buffer for anything.
 */
static bool is_reordered(const struct reading *r)
{
	struct link *link = r->link;
	uint64_t word = ring_word(link_inbound(link));
	uint64_t into =
		link->consumed - petal_load(&link_inbound(link)->taken_base,
					    PETAL_SEQ_CST(COUNTS));
	uint32_t head = ring_head(word) + (uint32_t)into;
	unsigned char next[512];
	struct stream stream;
	long got;

	if (!(word & (RING_TAKING | RING_TAKEN)) || into >= ring_span(word) ||
	    !link->counts_reads ||
	    petal_load(&r->slot->readers, PETAL_SEQ_CST(SLEEP)) ||
	    !kernel_queued(link->fd))
		return false;
	got = KERNEL(recvfrom, link->fd, next,
		     ring_piece(head,
				LEAST(sizeof(next), ring_span(word) - into)),
		     MSG_PEEK | MSG_DONTWAIT);
	slot_owe(r->slot, got);
	if (got <= 0 ||
	    !memcmp(next, link->in_bytes + head % RING_BYTES, (size_t)got))
		return false;
	/* After a read by another holder, our count points at the wrong bytes. */
	got = kernel_queued(link->fd);
	return link_stream(link, &stream) && stream.state <= STATE_FIN_WAIT2 &&
	       stream.received - (uint64_t)got == link->consumed;
}

/* Notes @got bytes from the kernel. */
static void note(struct reading *r, size_t got)
{
	struct link *link = r->link;

	if (r->transfer->flags & MSG_PEEK)
		return;
	COUNT(r->slot, tcp_received, got);
	if (!link)
		return;
	link->consumed += got;
	link->owes_ack = true;
	if (petal_load(&link->patience, PETAL_SEQ_CST(PROMISE)) &&
	    petal_load(&link->patience, PETAL_SEQ_CST(PROMISE)) < LINK_PATIENCE)
		POKE(link->patience,
		     petal_load(&link->patience, PETAL_SEQ_CST(PROMISE)) +
			     50 * US);
	POKE(link->promised, false);
	POKE(link->edge, 0);
	POKE(link->told, 0);
	if (link->counts_reads)
		petal_store(&link_inbound(link)->consumed, link->consumed,
			    PETAL_SEQ_CST(COUNTS));
}

/*
 * Goes on after @done bytes, without a wait. A read of an empty socket would
 * consume its error, which belongs to the program's next call.
 */
static size_t read_on(const struct transfer *transfer, size_t done)
{
	if (!kernel_queued(transfer->fd))
		return 0;
	return transfer_rest(transfer, done, transfer->flags | MSG_DONTWAIT,
			     false);
}

/* The same for MSG_WAITALL. The end, an error, a signal or the time-out stops it. */
static size_t read_all(const struct reading *r, uint32_t life)
{
	int (*wait)(struct pollfd *, nfds_t, const struct timespec *,
		    const sigset_t *) = (__typeof__(wait))real_get(REAL_ppoll);
	struct pollfd one = { .fd = r->transfer->fd, .events = POLLIN };
	uint64_t start = kernel_now(), ns;
	struct timeval limit = { 0 };
	socklen_t size = sizeof(limit);
	size_t done = r->done;
	int saved = errno;

	if (r->transfer->flags & MSG_DONTWAIT ||
	    KERNEL(fcntl, one.fd, F_GETFL) & O_NONBLOCK ||
	    KERNEL(getsockopt, one.fd, SOL_SOCKET, SO_RCVTIMEO, &limit, &size))
		return 0;
	ns = (uint64_t)limit.tv_sec * SECOND + (uint64_t)limit.tv_usec * US;
	while (done < r->size) {
		uint64_t spent = kernel_now() - start;
		/* Below SO_RCVLOWAT, bytes come without an event. */
		struct timespec slice = { .tv_nsec = 500 * MS };
		size_t got;
		int ready;

		if ((ns && spent >= ns) ||
		    signal_ends_transfer(one.fd, SO_RCVTIMEO, done))
			break;
		if (ns)
			slice.tv_nsec = (long)LEAST(500 * MS, ns - spent);
		ready = wait(&one, 1, &slice, NULL);
		/* After a close by another thread, the number may have a new file. */
		if (ready < 0 || life != PEEK(r->slot->life))
			break;
		got = read_on(r->transfer, done);
		done += got;
		/* Another thread may have taken the bytes of a plain POLLIN. */
		if (!got && ready &&
		    (one.revents != POLLIN || one.events != POLLIN))
			break;
		one.events = !got && ready ? POLLIN | POLLRDHUP : POLLIN;
	}
	errno = saved;
	return done - r->done;
}

/*
 * Makes the program's own call, or goes on after the ring's bytes. The caller
 * has counted this thread among the slot's readers, and holds no lock. Returns
 * with the link locked, if there is one.
 */
static ssize_t by_kernel(struct reading *r)
{
	uint32_t life = PEEK(r->slot->life);
	ssize_t got = r->done ? (ssize_t)read_all(r, life)
			      : r->transfer->kernel(r->transfer);

	r->link = NULL;
	if (life != PEEK(r->slot->life))
		return got;
	r->link = link_lock(r->slot);
	if (got > 0)
		note(r, (size_t)got);
	petal_add(&r->slot->readers, MINUS_ONE, PETAL_SEQ_CST(SLEEP));
	return got;
}

/* Spins without the lock until the ring or the kernel has something. */
static void spin(struct reading *r)
{
	struct link *link = r->link;
	struct ring *ring = link_inbound(link);
	uint64_t start = kernel_now(), now = start, probe = start + PROBE_NS;
	struct pollfd one = { .fd = link->fd, .events = POLLIN };
	struct timespec zero = { 0 };
	bool found = false, in_kernel = false;

	link_unlock(link);
	while (!found && now - start < SPIN_NS) {
		uint64_t word = ring_word(ring);

		found = ring_held(word) ||
			(word & (RING_OPEN | RING_ENDED)) != RING_OPEN;
		if (!found && now >= probe) {
			found = in_kernel = KERNEL(ppoll, &one, 1, &zero);
			probe = now + PROBE_NS;
		}
		if (!found)
			spin_step();
		now = kernel_now();
	}
	if (!found && spin_saw_writer(ring, start))
		spin_ended_late();
	else
		spin_ended(found && now - start < 2 * SPIN_NS);
	r->link = link_lock(r->slot);
	if (r->link && in_kernel)
		link_stream(r->link, &r->stream);
}

static bool would_block(struct reading *r)
{
	if (r->transfer->flags & MSG_DONTWAIT)
		return false;
	r->link->nonblocking = KERNEL(fcntl, r->link->fd, F_GETFL) & O_NONBLOCK;
	return !r->link->nonblocking;
}

/* A blocking read is a seen wait. The guess saves other reads a system call. */
static bool may_be_wait(struct reading *r)
{
	struct link *link = r->link;

	if (r->transfer->flags & MSG_DONTWAIT)
		return false;
	if (link->guesses++ % 256 == 0)
		would_block(r);
	return !link->nonblocking;
}

enum next { NEXT_RETURN, NEXT_KERNEL, NEXT_AGAIN, NEXT_EMPTY, NEXT_SIGNAL };

static enum next from_ring(struct reading *r, uint64_t word)
{
	struct link *link = r->link;
	int flags = r->transfer->flags;

	if (ring_span(word) > RING_BYTES) {
		link_reset(link, PETAL_SOCKET_FAULTY);
		return NEXT_KERNEL;
	}
	if (is_overtaken(r, word)) {
		link_reset(link, PETAL_SOCKET_HOLE);
		return NEXT_KERNEL;
	}
	/* A peek cannot wait in two places. */
	if (flags & MSG_PEEK && flags & MSG_WAITALL && !r->has_spun &&
	    ring_unread(word) < r->size && would_block(r)) {
		r->has_spun = true;
		link_end(link, PETAL_SOCKET_OPTION);
		link_recall(link, 500 * MS);
		return NEXT_AGAIN;
	}
	if (!take(r, word))
		return NEXT_AGAIN;
	if (r->done == r->size)
		return NEXT_RETURN;
	if (flags & MSG_PEEK) {
		if (r->stream.received > petal_load(&link_inbound(link)->base,
						    PETAL_SEQ_CST(COUNTS)))
			r->done += read_on(r->transfer, r->done);
		return NEXT_RETURN;
	}
	/* Edge-triggered programs take a short read for an empty socket. */
	return flags & MSG_WAITALL ||
			       r->stream.received >
				       petal_load(&link_inbound(link)->base,
						  PETAL_SEQ_CST(COUNTS))
		       ? NEXT_AGAIN
		       : NEXT_RETURN;
}

/* Decides what a read does while the ring is empty. */
static enum next without_ring(struct reading *r, uint64_t word)
{
	struct link *link = r->link;
	uint64_t handled;

	if (r->done && !(r->transfer->flags & MSG_WAITALL))
		return NEXT_KERNEL;
	if (on_their_way(link, word, &r->stream)) {
		await_take_back(link, &r->stream);
		return NEXT_KERNEL;
	}
	if ((word & (RING_OPEN | RING_ENDED)) != RING_OPEN ||
	    has_news(link, &r->stream))
		return NEXT_KERNEL;
	if (!would_block(r))
		return r->done ? NEXT_RETURN : NEXT_EMPTY;
	if (signal_ends_transfer(link->fd, SO_RCVTIMEO, r->done))
		return r->done ? NEXT_RETURN : NEXT_SIGNAL;
	if (r->has_spun || !spin_wanted(1))
		return NEXT_KERNEL;
	r->has_spun = true;
	spin(r);
	/* The kernel would restart the call, so these signals must not cut it short later. */
	handled = PEEK(signal_handled);
	if (handled &&
	    !signal_ends_transfer(r->transfer->fd, SO_RCVTIMEO, r->done))
		petal_and(&signal_handled, ~handled, PETAL_SEQ_CST(HANDLER));
	return NEXT_AGAIN;
}

/* Says whether only the kernel can have bytes, and no check is needed. */
static bool is_plain(const struct link *link, uint64_t word)
{
	if (word & RING_OPEN || ring_held(word))
		return false;
	return !(word & RING_TAKEN) ||
	       (link->counts_reads &&
		link->consumed >= petal_load(&link_inbound(link)->taken_base,
					     PETAL_SEQ_CST(COUNTS)) +
					  ring_span(word));
}

/* Reads the ring. For NEXT_KERNEL, the gate is shut and the ring is empty. */
static enum next look(struct reading *r)
{
	if (!has_link(r) ||
	    is_plain(r->link, ring_word(link_inbound(r->link))) ||
	    !link_stream(r->link, &r->stream))
		return NEXT_KERNEL;

	for (int round = 0; has_link(r); round++) {
		uint64_t word = ring_word(link_inbound(r->link));
		enum next next;

		if (round > ROUNDS + (long)r->done) {
			link_reset(r->link, PETAL_SOCKET_FAULTY);
			break;
		}
		next = ring_unread(word) ? from_ring(r, word)
					 : without_ring(r, word);
		if (next == NEXT_KERNEL && has_link(r)) {
			r->reopen |= !r->is_wait && word & RING_OPEN;
			/* The writer may have come just before the gate was shut. */
			if (ring_unread(gate_shut(r->link)) ||
			    (ring_word(link_inbound(r->link)) ^ word) &
				    (RING_TAKING | RING_TAKEN))
				continue;
		}
		if (next != NEXT_AGAIN)
			return next;
	}
	return NEXT_KERNEL;
}

/* Fills in what the kernel tells beside the bytes. */
static void describe(const struct reading *r)
{
	struct msghdr *message = r->transfer->message;
	struct cmsghdr *head;
	int left;

	if (r->transfer->address && r->transfer->address_size)
		*r->transfer->address_size = 0;
	if (!message)
		return;
	head = r->link && r->link->says_inq && message->msg_control &&
			       message->msg_controllen >= CMSG_LEN(sizeof(left))
		       ? message->msg_control
		       : NULL;
	if (message->msg_name)
		message->msg_namelen = 0;
	message->msg_flags = r->transfer->flags & MSG_CMSG_CLOEXEC;
	message->msg_controllen =
		head ? LEAST(message->msg_controllen, CMSG_SPACE(sizeof(left)))
		     : 0;
	if (!head)
		return;
	left = (int)ring_held(ring_word(link_inbound(r->link)));
	if (has_news(r->link, &r->stream))
		left += kernel_queued(r->link->fd);
	if (!left && r->stream.state > STATE_FIN_WAIT2)
		left = 1;
	*head = (struct cmsghdr){ CMSG_LEN(sizeof(left)), IPPROTO_TCP,
				  TCP_CM_INQ };
	memcpy(CMSG_DATA(head), &left, sizeof(left));
}

/* Runs after the kernel had no bytes. Returns true if the ring has some now. */
static bool after_nothing(struct reading *r, ssize_t got)
{
	struct link *link = r->link;
	int error = got < 0 ? errno : 0;

	/* The kernel had counted bytes that it does not have. */
	if (error == EAGAIN && link->counts_reads &&
	    !petal_load(&r->slot->readers, PETAL_SEQ_CST(SLEEP)) &&
	    r->stream.received > link->consumed)
		link_end(link, PETAL_SOCKET_UNSEEN);
	if (!link_slot(link) || (error && error != ECONNRESET))
		return false;
	petal_store(&link->promised, false, PETAL_SEQ_CST(PROMISE));
	if (!r->size || !(ring_word(link_inbound(link)) & RING_TAKING) ||
	    !link_stream(link, &r->stream) ||
	    r->stream.state <= STATE_FIN_WAIT2 ||
	    !revive(link, &r->stream,
		    error || (r->done && r->stream.state == STATE_CLOSE)))
		return false;
	slot_owe(r->slot, -error);
	return true;
}

static ssize_t by_link(struct reading *r)
{
	bool from_kernel = false;
	ssize_t got = 0;
	enum next next;

	if (r->link && r->link->heir)
		link_end(r->link, 0);
	r->is_wait = r->link && may_be_wait(r);
	while ((next = look(r)) == NEXT_KERNEL) {
		if (has_link(r) && is_reordered(r))
			link_reset(r->link, PETAL_SOCKET_HOLE);
		if (r->done) {
			/* Under the lock, no other thread reads between the parts. */
			size_t more = read_on(r->transfer, r->done);

			has_link(r);
			if (more)
				note(r, more);
			r->done += more;
			if (r->done == r->size ||
			    !(r->transfer->flags & MSG_WAITALL))
				break;
		}
		petal_add(&r->slot->readers, 1, PETAL_SEQ_CST(SLEEP));
		if (r->link)
			link_unlock(r->link);
		got = by_kernel(r);
		from_kernel = !r->done;
		if (got > 0)
			r->done += (size_t)got;
		if (got > 0 || !has_link(r) || !after_nothing(r, got))
			break;
		from_kernel = false;
	}
	if (next == NEXT_EMPTY || next == NEXT_SIGNAL) {
		errno = next == NEXT_EMPTY ? EAGAIN : EINTR;
		got = -1;
	} else if (!from_kernel) {
		describe(r);
	}

	if (has_link(r)) {
		if (r->done)
			gate_heat(r->link);
		if (r->is_wait && r->done)
			r->reopen |= spin_count(1);
		if (r->is_wait && !r->has_spun && !r->reopen)
			spin_wanted(1);
		if (r->reopen || process.force)
			gate_open(r->link);
		link_unlock(r->link);
	}
	return r->done ? (ssize_t)r->done : got;
}

ssize_t transfer_receive(const struct transfer *transfer)
{
	struct reading r = { transfer, slot_for_io(transfer->fd),
			     NULL,     0,
			     0,        { 0 },
			     false,    false,
			     false };
	ssize_t got;

	if (!r.slot || transfer->flags & (MSG_OOB | MSG_ERRQUEUE))
		return transfer->kernel(transfer);
	if (!PEEK(r.slot->is_checked)) {
		POKE(r.slot->is_checked, true);
		slot_check_debt(transfer->fd);
	}
	if (PEEK(r.slot->link)) {
		got = transfer_size(transfer);
		if (!got && transfer->is_file_call)
			return transfer->kernel(transfer);
		if (got < 0) {
			/* The kernel says what is wrong, but may fill a part first. */
			slot_recall(transfer->fd, PETAL_SOCKET_OPTION);
			return transfer->kernel(transfer);
		}
		pthread_testcancel();
		POKE(signal_handled, 0);
		r.size = (size_t)got;
		r.link = link_lock(r.slot);
		got = by_link(&r);
	} else {
		/* A link that another thread makes now sees this count. */
		petal_add(&r.slot->readers, 1, PETAL_SEQ_CST(SLEEP));
		if (slot_link(r.slot)) {
			petal_add(&r.slot->readers, MINUS_ONE,
				  PETAL_SEQ_CST(SLEEP));
			return transfer_receive(transfer);
		}
		got = by_kernel(&r);
		if (r.link)
			link_unlock(r.link);
	}
	if (!got && PEEK(r.slot->error) && transfer_size(transfer) > 0 &&
	    transfer_fails(r.slot, transfer->fd))
		return -1;
	if (got > 0 && !(transfer->flags & MSG_PEEK))
		slot_moved(r.slot, transfer->fd, (size_t)got);
	return got;
}

/* Answers FIONREAD. Returns 0, or -1 if the kernel should answer. */
int receive_queued(struct link *link, int *ret_bytes)
{
	struct stream before, after;

	for (int round = 0; round < ROUNDS; round++) {
		uint64_t word = ring_word(link_inbound(link));
		int bytes;

		if (is_plain(link, word) || ring_span(word) > RING_BYTES ||
		    !link_stream(link, &before))
			break;
		bytes = has_news(link, &before) ? kernel_queued(link->fd) : 0;
		after = before;
		if (bytes && !link_stream(link, &after))
			break;
		/* A take-back must count once, wherever its bytes are. */
		if (after.received != before.received ||
		    (ring_word(link_inbound(link)) ^ word) &
			    (RING_TAKING | RING_TAKEN))
			continue;
		*ret_bytes = bytes + (int)(ring_unread(word) +
					   on_their_way(link, word, &after));
		return 0;
	}
	return -1;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "fabric/ring/remote.h"

#include <errno.h>
#include <jansson.h>
#include <linux/aio_abi.h>
#include <poll.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <sodium.h>

#include "fabric/config/config.h"
#include "fabric/config/host.h"
#include "fabric/net/psk.h"
#include "fabric/ring/private.h"
#include "fabric/ring/remote_line.h"
#include "fabric/protocol/txn.h"
#include "shm/clock.h"
#include "shm/error.h"
#include "shm/kernel/descriptor.h"

/* How many messages a program may have at a time. Each one is copied. */
#define HELD_MAX 4096u
/*
 * How much longer than its lease a copy is kept. The primary may end the lease
 * late, so a late acknowledgement may still count.
 */
#define LATE_NS PETAL_S(60)

/* A taken message. Its bytes stay here at least as long as its lease lasts. */
struct held {
	uint64_t until_ns; /* 0: the place is free */
	uint64_t lsn;
	uint64_t stamp; /* fabric/protocol/stamps.h */
	uint32_t queue;
	uint32_t index;
	uint32_t room;
	void *bytes;
};

struct petal_far {
	struct petal_log_marks marks; /* with sequences instead of positions */
	struct petal_log_owner owner;
	struct petal_far_line line;
	/* The level that the other side reports at once. */
	enum petal_level told;

	uint64_t asked_ns; /* when we last asked for a sign of life */
	uint64_t owed_ns;  /* since when an answer is due; 0: none is */

	uint64_t unasked_bytes; /* see struct petal_far_news */
	/*
	 * Bytes of all records that were ever sent, and up to each recent one.
	 */
	uint64_t sent_bytes;
	uint64_t sent_upto[PETAL_LOG_WINDOW];
	void *room; /* for a claim, or for a TXN */
	uint32_t room_bytes;

	struct held *held;
	unsigned held_count;
	uint32_t owned; /* a bit for each queue that only we take from */

	uint64_t signal_sequence; /* for the descriptor; 0: nobody waits */
	enum petal_level signal_level;
	aio_context_t watch;
	unsigned watched; /* a bit for each descriptor of ends_of() */
};

enum { ENDS = 2 };

static uint64_t accepted_of(const struct petal_far *far)
{
	return petal_load(&far->owner.accepted_sequence, PETAL_RELAXED);
}

static bool is_closed(const struct petal_far *far)
{
	return petal_load(&far->marks.state, PETAL_RELAXED) != PETAL_LOG_OPEN;
}

static uint64_t earlier(uint64_t a_ns, uint64_t b_ns)
{
	return a_ns < b_ns ? a_ns : b_ns;
}

static uint64_t left_ns(uint64_t deadline_ns)
{
	uint64_t now_ns = petal_clock_now_ns();

	if (deadline_ns == PETAL_CLOCK_NEVER)
		return PETAL_CLOCK_NEVER;
	return deadline_ns > now_ns ? deadline_ns - now_ns : 0;
}

/* The connection. */

/*
 * Gives up the connection. Every program that looks at the marks then sees a
 * closed ring.
 */
static int lose(const struct petal_ring *ring)
{
	petal_store(&ring->far->marks.state, PETAL_LOG_CLOSED, PETAL_RELAXED);
	shutdown(ring->far->line.fd, SHUT_RDWR);
	return -PETAL_EUNKNOWN;
}

static int send_frame(const struct petal_ring *ring, enum petal_far_type type,
		      const struct iovec *parts, unsigned count)
{
	return petal_far_line_send(&ring->far->line, type, parts, count) < 0
		       ? lose(ring)
		       : 0;
}

/* Returns when the connection is lost if nothing comes. */
static uint64_t due_ns(const struct petal_far *far)
{
	return far->owed_ns == 0 ? PETAL_CLOCK_NEVER
				 : far->owed_ns + PETAL_FAR_PATIENCE_NS;
}

static bool is_overdue(const struct petal_far *far)
{
	return petal_clock_now_ns() >= due_ns(far);
}

/*
 * Returns two descriptors that show an end: the connection, and the one of this
 * host's node.
 */
static void ends_of(const struct petal_far *far, struct pollfd ret_ends[ENDS])
{
	ret_ends[0] =
		(struct pollfd){ .fd = far->line.fd, .events = POLLRDHUP };
	ret_ends[1] =
		(struct pollfd){ .fd = far->line.moved_fd, .events = POLLIN };
}

static bool has_ended(const struct petal_far *far)
{
	struct pollfd ends[ENDS];

	ends_of(far, ends);
	return poll(ends, ENDS, 0) > 0;
}

/*
 * Reads what has arrived. While bytes come, nothing is overdue, however slow
 * the connection is.
 */
static int fill(const struct petal_ring *ring)
{
	struct petal_far *far = ring->far;
	uint32_t before = far->line.to - far->line.from;

	if (petal_far_line_fill(&far->line) < 0)
		return lose(ring);
	if (far->owed_ns != 0 && far->line.to - far->line.from > before)
		far->owed_ns = petal_clock_now_ns();
	return 0;
}

static int receive(const struct petal_ring *ring, uint64_t deadline_ns,
		   struct petal_far_frame *ret_frame)
{
	struct petal_far *far = ring->far;
	int err;

	while ((err = petal_far_line_next(&far->line, ret_frame)) == 1) {
		err = petal_far_line_wait(&far->line,
					  earlier(deadline_ns, due_ns(far)));
		if (err == -ETIMEDOUT && !is_overdue(far))
			return err;
		err = err < 0 ? lose(ring) : fill(ring);
		if (err < 0)
			return err;
	}
	return err < 0 ? lose(ring) : 0;
}

static int learn(const struct petal_ring *ring,
		 const struct petal_far_frame *frame)
{
	struct petal_far *far = ring->far;
	uint64_t accepted = accepted_of(far);
	struct petal_far_news news;
	const uint8_t *at = frame->body + sizeof(news);
	uint64_t count;
	int64_t lsn;

	if (frame->type != PETAL_FAR_NEWS || frame->length < sizeof(news))
		return lose(ring);
	memcpy(&news, frame->body, sizeof(news));
	count = (frame->length - sizeof(news)) / sizeof(lsn);
	if (count > PETAL_LOG_WINDOW || news.accepted != accepted + count ||
	    news.accepted > ring->sequence)
		return lose(ring);
	for (uint64_t i = 1; i <= count; i++, at += sizeof(lsn)) {
		memcpy(&lsn, at, sizeof(lsn));
		petal_store(
			&far->owner.outcomes[(accepted + i) % PETAL_LOG_WINDOW]
				 .lsn,
			lsn, PETAL_RELAXED);
	}
	petal_store(&far->owner.accepted_sequence, news.accepted,
		    PETAL_RELAXED);
	for (unsigned i = 0; i < PETAL_LEVEL_COUNT; i++)
		petal_store(&far->marks.level_pos[i], news.reached[i],
			    PETAL_RELAXED);
	far->unasked_bytes = news.unasked_bytes;
	far->owed_ns = 0;
	return 0;
}

/* Reads all frames that have arrived. */
static void catch_up(const struct petal_ring *ring)
{
	struct petal_far_frame frame;
	int err;

	do
		err = petal_far_line_next(&ring->far->line, &frame);
	while (err == 0 && learn(ring, &frame) == 0);
	if (err < 0)
		lose(ring);
}

/* Each request is a heartbeat for owned queues, whose term may be only a second. */
static uint64_t word_ns(const struct petal_far *far)
{
	return far->owned != 0 ? PETAL_FAR_WORD_NS / 4 : PETAL_FAR_WORD_NS;
}

/*
 * Says which level the other side has to report. Also asks for a sign of life,
 * once a second.
 */
static int want_level(const struct petal_ring *ring, enum petal_level level)
{
	struct petal_far_ask ask = { .level = level };
	struct petal_far *far = ring->far;
	uint64_t now_ns = petal_clock_now_ns();

	if (far->told == level && now_ns < far->asked_ns + word_ns(far))
		return 0;
	far->told = level;
	far->asked_ns = now_ns;
	if (far->owed_ns == 0)
		far->owed_ns = now_ns;
	return send_frame(ring, PETAL_FAR_LEVEL,
			  &(struct iovec){ &ask, sizeof(ask) }, 1);
}

/* Signalling by a descriptor. */

static void make_readable(const struct petal_ring *ring)
{
	uint64_t one = 1;

	if (write(ring->signal_fd, &one, sizeof(one)) < 0)
		return; /* the descriptor is readable already */
}

static bool watch_one(const struct petal_ring *ring, unsigned i, int fd)
{
	struct petal_far *far = ring->far;
	struct iocb wish = {
		.aio_data = i,
		.aio_lio_opcode = IOCB_CMD_POLL,
		.aio_fildes = (uint32_t)fd,
		.aio_buf = POLLIN,
		.aio_flags = IOCB_FLAG_RESFD,
		.aio_resfd = (uint32_t)ring->signal_fd,
	};
	struct iocb *wishes = &wish;

	if (fd < 0 || (far->watched & 1u << i) != 0)
		return true;
	if (syscall(SYS_io_submit, far->watch, 1, &wishes) != 1)
		return false;
	far->watched |= 1u << i;
	return true;
}

/*
 * Lets the kernel write to the eventfd once, when there is something to read.
 * This needs no thread. If the kernel refuses, the eventfd is always readable.
 */
static void watch_ends(const struct petal_ring *ring)
{
	struct petal_far *far = ring->far;
	struct io_event events[ENDS];
	struct timespec now = { 0 };
	struct pollfd ends[ENDS];
	bool all = true;
	long count = 0;

	if (far->watch == 0 && syscall(SYS_io_setup, ENDS, &far->watch) < 0)
		far->watch = 0;
	if (far->watched != 0)
		count = syscall(SYS_io_getevents, far->watch, 0, ENDS, events,
				&now);
	for (long i = 0; i < count; i++)
		far->watched &= ~(1u << events[i].data);
	ends_of(far, ends);
	for (unsigned i = 0; i < ENDS; i++)
		all &= watch_one(ring, i, ends[i].fd);
	if (!all)
		make_readable(ring);
}

/*
 * Prepares the descriptor again after each read. That read may have got the
 * news for which the descriptor was to become readable. The kernel does not
 * report the same bytes twice.
 */
static void remind(const struct petal_ring *ring)
{
	struct petal_far *far = ring->far;

	catch_up(ring);
	if (far->signal_sequence == 0)
		return;
	if (petal_load(&far->marks.level_pos[far->signal_level],
		       PETAL_RELAXED) < far->signal_sequence &&
	    want_level(ring, far->signal_level) == 0 && !has_ended(far)) {
		watch_ends(ring);
		return;
	}
	far->signal_sequence = 0;
	make_readable(ring);
}

static void far_signal(struct petal_ring *ring,
		       const struct petal_ring_ticket *ticket,
		       enum petal_level level)
{
	ring->far->signal_sequence = ticket->sequence;
	ring->far->signal_level = level;
	remind(ring);
}

/*
 * Also asks the other side once a second. So a program that only calls this
 * function notices a frozen host.
 */
static bool far_is_lost(const struct petal_ring *ring)
{
	struct petal_far *far = ring->far;
	bool is_over = has_ended(far);

	/* News from before the end still say which records have reached a level. */
	if (fill(ring) < 0)
		return true;
	remind(ring);
	if (is_over)
		return true;
	if (is_overdue(far) || want_level(ring, far->told) < 0)
		lose(ring);
	return is_closed(far);
}

/*
 * Waits for news about our records. The other side reports at once when records
 * reach this level. Returns 0: look at the marks again; -ETIMEDOUT;
 * -PETAL_EUNKNOWN.
 */
static int hear(struct petal_ring *ring, enum petal_level level,
		uint64_t deadline_ns)
{
	uint64_t until_ns =
		earlier(deadline_ns, petal_clock_now_ns() + word_ns(ring->far));
	struct petal_far_frame frame;
	int err = want_level(ring, level);

	if (err == 0)
		err = receive(ring, until_ns, &frame);
	if (err == 0)
		err = learn(ring, &frame);
	else if (err == -ETIMEDOUT && until_ns < deadline_ns)
		err = 0;
	remind(ring);
	return err;
}

/* Returns the level for which the caller waits next. */
static enum petal_level next_level(const struct petal_ring *ring)
{
	return ring->waits_for == PETAL_LEVEL_NONE
		       ? PETAL_LEVEL_LOCAL
		       : ring_awaited(ring, ring->waits_for);
}

/* News come by the connection, so there is no bell to arm. */
static uint32_t far_arm(const struct petal_ring *ring, uint64_t pos,
			enum petal_level level)
{
	(void)ring;
	(void)pos;
	(void)level;
	return 0;
}

static int far_sleep(struct petal_ring *ring, struct petal_doorbell *bell,
		     uint32_t seen, uint64_t deadline_ns)
{
	(void)bell;
	(void)seen;
	return hear(ring, next_level(ring), deadline_ns);
}

/* Requests. */

/*
 * Waits for the answer, and returns its status. @ret_more has the data behind
 * it. The other side knows the deadline, too, and answers by then.
 */
static int hear_answer(const struct petal_ring *ring,
		       struct petal_far_frame *ret_more, uint64_t *ret_value)
{
	struct petal_far_answer answer;
	int err;

	do {
		ring->far->owed_ns = petal_clock_now_ns();
		err = receive(ring, PETAL_CLOCK_NEVER, ret_more);
	} while (err == 0 && ret_more->type != PETAL_FAR_ANSWER &&
		 (err = learn(ring, ret_more)) == 0);
	ring->far->owed_ns = 0;
	remind(ring);
	if (err < 0)
		return err;
	if (ret_more->length < sizeof(answer))
		return lose(ring);
	memcpy(&answer, ret_more->body, sizeof(answer));
	ret_more->body += sizeof(answer);
	ret_more->length -= (uint32_t)sizeof(answer);
	if (ret_value != NULL)
		*ret_value = answer.value;
	return answer.status;
}

static int ask(struct petal_ring *ring, enum petal_far_type type,
	       struct petal_far_ask *wish, struct petal_far_frame *ret_more,
	       uint64_t *ret_value)
{
	int err = send_frame(ring, type, &(struct iovec){ wish, sizeof(*wish) },
			     1);

	return err < 0 ? err : hear_answer(ring, ret_more, ret_value);
}

/* Opening. */

/*
 * Connects to an address. The call ends if the ring moves, because the old host
 * may never answer.
 */
static int connect_to(const char *address, uint64_t for_ns, int moved_fd)
{
	struct sockaddr_storage storage;
	struct pollfd polls[] = { { .events = POLLOUT },
				  { .fd = moved_fd, .events = POLLIN } };
	struct timespec timeout = petal_clock_timespec(for_ns);
	socklen_t size = sizeof(int);
	int err = 0, fd;

	if (petal_host_address(address, &storage) < 0)
		return -PETAL_ECORRUPT;
	fd = petal_descriptor_raise(
		socket(storage.ss_family,
		       SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
	if (fd < 0)
		return fd;
	polls[0].fd = fd;
	if (connect(fd, (struct sockaddr *)&storage, sizeof(storage)) < 0 &&
	    errno != EINPROGRESS)
		err = errno;
	else if (ppoll(polls, 2, &timeout, NULL) <= 0 || polls[0].revents == 0)
		err = ETIMEDOUT;
	else if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &size) < 0)
		err = errno;
	if (err == 0)
		return fd;
	close(fd);
	return -err;
}

/*
 * Waits until this node's relay has reached the other one, as connect_to() waits.
 * Returns @fd, or closes it.
 */
static int connect_by_relay(int fd, uint64_t for_ns, int moved_fd)
{
	const struct petal_far_line line = { .fd = fd, .moved_fd = moved_fd };
	char byte;

	if (petal_far_line_wait(&line, petal_clock_now_ns() + for_ns) == 0 &&
	    recv(fd, &byte, sizeof(byte), MSG_DONTWAIT) == sizeof(byte))
		return fd;
	close(fd);
	return -ETIMEDOUT;
}

static bool read_hex(const json_t *way, const char *key, uint8_t *to,
		     size_t size)
{
	const char *text = json_string_value(json_object_get(way, key));
	size_t length = 0;

	return text != NULL &&
	       sodium_hex2bin(to, size, text, strlen(text), NULL, &length,
			      NULL) == 0 &&
	       length == size;
}

/* Makes the TLS handshake, and names the ring. */
static int secure(const struct petal_ring *ring, const json_t *way)
{
	struct petal_far_line *line = &ring->far->line;
	const struct iovec name = { (void *)ring->name, sizeof(ring->name) };
	uint8_t key[TLS_PSK_KEY_BYTES];

	if (!read_hex(way, "psk", key, sizeof(key)))
		return -PETAL_ECORRUPT;
	line->tls = tls_psk_open(true, key);
	sodium_memzero(key, sizeof(key));
	if (line->tls == NULL) {
		snprintf(ring->node->error, sizeof(ring->node->error),
			 "the cluster encrypts its traffic, and this process "
			 "cannot load or start GnuTLS (" TLS_LIBRARY ")");
		return -EOPNOTSUPP;
	}
	return tls_psk_connect(line->tls, line->fd, line->moved_fd,
			       petal_clock_now_ns() + PETAL_FAR_PATIENCE_NS) <
				       0 ||
			       petal_far_line_send(line, PETAL_FAR_RING, &name,
						   1) < 0
		       ? -EAGAIN
		       : 0;
}

/* Sends the token, and checks that the expected node answers. */
static int introduce(const struct petal_ring *ring, const json_t *way)
{
	struct petal_far_hello hello = {
		.magic = PETAL_FAR_MAGIC,
		.version = PETAL_FAR_VERSION,
		.asks_tls = json_object_get(way, "psk") != NULL,
	};
	const struct petal_far_line *line = &ring->far->line;
	uint8_t expected[PETAL_SEAL_ANSWER_BYTES], answer[sizeof(expected)];

	if (!read_hex(way, "token", hello.token, sizeof(hello.token)) ||
	    !read_hex(way, "answer", expected, sizeof(expected)))
		return -PETAL_ECORRUPT;
	if (!hello.asks_tls)
		memcpy(hello.ring, ring->name, sizeof(hello.ring));
	if (send(line->fd, &hello, sizeof(hello), MSG_NOSIGNAL) !=
		    sizeof(hello) ||
	    petal_far_line_wait(line, petal_clock_now_ns() +
					      PETAL_FAR_PATIENCE_NS) < 0 ||
	    recv(line->fd, answer, sizeof(answer), 0) != sizeof(answer))
		return -EAGAIN;
	if (sodium_memcmp(answer, expected, sizeof(answer)) != 0)
		return -PETAL_EAUTH;
	return hello.asks_tls ? secure(ring, way) : 0;
}

/* Copies what ring.c needs to know about the ring. */
static int adopt(struct petal_ring *ring, const struct petal_far_frame *frame)
{
	struct petal_far *far = ring->far;
	struct petal_far_opened opened;

	if (frame->length != sizeof(opened))
		return -PETAL_ECORRUPT;
	memcpy(&opened, frame->body, sizeof(opened));
	if (petal_log_geometry_check(&opened.geometry) < 0 ||
	    opened.length_max > PETAL_LOG_RECORD_BYTES_MAX ||
	    opened.length_max < PETAL_RECORD_ENVELOPE_BYTES)
		return -PETAL_ECORRUPT;
	ring->session = opened.session;
	ring->loss_epoch = opened.loss_epoch;
	ring->loss_lsn = opened.loss_lsn;
	ring->degraded_epoch = opened.degraded_epoch;
	ring->log.geometry = opened.geometry;
	ring->log.marks = &far->marks;
	ring->log.owners = &far->owner;
	ring->log.ring.length_max = opened.length_max;
	for (unsigned i = 0; i < opened.geometry.queue_count; i++) {
		struct petal_queue_geometry *queue =
			&ring->log.geometry.queues[i];

		queue->name[sizeof(queue->name) - 1] = '\0';
		ring->log.queues[i].lease_ns = queue->lease_ns;
		strcpy(ring->log.queues[i].name, queue->name);
	}
	far->unasked_bytes = opened.unasked_bytes;
	far->line.length_max = opened.length_max + PETAL_FAR_MORE_BYTES;
	far->told = PETAL_LEVEL_LOCAL;
	return 0;
}

/*
 * Reads the first answer, which comes without a request: the ring, or an error.
 */
static int enter(struct petal_ring *ring)
{
	struct petal_far_answer answer;
	struct petal_far_frame frame;
	int err = receive(ring, petal_clock_now_ns() + PETAL_FAR_PATIENCE_NS,
			  &frame);

	if (err < 0)
		return -EAGAIN;
	if (frame.type != PETAL_FAR_ANSWER || frame.length < sizeof(answer))
		return -PETAL_ECORRUPT;
	memcpy(&answer, frame.body, sizeof(answer));
	frame.body += sizeof(answer);
	frame.length -= (uint32_t)sizeof(answer);
	if (answer.status == 0)
		return adopt(ring, &frame);
	snprintf(ring->node->error, sizeof(ring->node->error), "%.*s",
		 (int)frame.length, (const char *)frame.body);
	return answer.status < 0 ? answer.status : -PETAL_ECORRUPT;
}

static void release_all(struct petal_ring *ring)
{
	struct petal_far *far = ring->far;

	if (far->watch != 0)
		syscall(SYS_io_destroy, far->watch);
	petal_far_line_fini(&far->line);
	for (unsigned i = 0; i < far->held_count; i++)
		free(far->held[i].bytes);
	free(far->held);
	free(far->room);
	free(far);
	if (ring->signal_fd >= 0)
		close(ring->signal_fd);
	ring->far = NULL;
}

/* Notes an error, until a better reason is known. */
static void say(struct petal_ring *ring, const char *address, const char *what)
{
	snprintf(ring->node->error, sizeof(ring->node->error),
		 "the ring's primary, at '%s', %s", address, what);
}

int petal_far_open(struct petal_ring *ring, const struct json_t *way,
		   int moved_fd, int relay_fd)
{
	const char *address = json_string_value(
		json_object_get(way, relay_fd >= 0 ? "relay" : "address"));
	json_int_t dial_ms =
		json_integer_value(json_object_get(way, "dial_ms"));
	struct petal_far *far;
	uint64_t for_ns;
	int err, fd;

	if (address == NULL || dial_ms < 1 ||
	    dial_ms > PETAL_CONFIG_DIAL_MS_MAX) {
		if (relay_fd >= 0)
			close(relay_fd);
		return -PETAL_ECORRUPT;
	}
	for_ns = PETAL_MS((uint64_t)dial_ms);
	fd = relay_fd >= 0 ? connect_by_relay(relay_fd, for_ns, moved_fd)
			   : connect_to(address, for_ns, moved_fd);
	if (fd < 0) {
		say(ring, address,
		    relay_fd >= 0 ? "cannot be reached by the relay: the log "
				    "of this host's petald says why"
				  : "cannot be reached");
		return -EAGAIN;
	}
	say(ring, address, "refuses this process: its petald's log says why");
	far = aligned_alloc(alignof(struct petal_far), sizeof(*far));
	if (far == NULL) {
		close(fd);
		return -ENOMEM;
	}
	memset(far, 0, sizeof(*far));
	petal_store(&far->marks.state, PETAL_LOG_OPEN, PETAL_RELAXED);
	petal_far_line_init(&far->line, fd, PETAL_FAR_MORE_BYTES);
	far->line.moved_fd = moved_fd;
	ring->far = far;
	ring->bell_fd = -1;
	ring->signal_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	err = ring->signal_fd < 0 ? -errno : introduce(ring, way);
	if (err == 0)
		err = enter(ring);
	if (err < 0)
		release_all(ring);
	return err;
}

static void far_close(struct petal_ring *ring)
{
	int moved_fd = ring->far->line.moved_fd;
	struct petal_far_frame more;
	struct petal_far_ask wish = { 0 };

	/*
	 * When the answer has come, the other host has freed our owner number
	 * and our leases.
	 */
	ask(ring, PETAL_FAR_CLOSE, &wish, &more, NULL);
	release_all(ring);
	if (moved_fd >= 0)
		close(moved_fd);
}

/* Records. */

static void *room_for(struct petal_far *far, uint32_t length)
{
	if (length > far->room_bytes || far->room == NULL) {
		void *more = realloc(far->room, length + 1);

		if (more == NULL)
			return NULL;
		far->room = more;
		far->room_bytes = length;
	}
	return far->room;
}

static bool has_room_aside(const struct petal_far *far, uint64_t extent)
{
	uint64_t under_way =
		far->sent_bytes -
		far->sent_upto[accepted_of(far) % PETAL_LOG_WINDOW];

	return under_way + extent <= far->unasked_bytes;
}

/*
 * Whether room is reserved for the record. If the last news does not say so,
 * newer ones may have arrived.
 */
static bool will_get_in(const struct petal_ring *ring, uint64_t extent)
{
	if (has_room_aside(ring->far, extent))
		return true;
	if (fill(ring) == 0)
		remind(ring);
	return has_room_aside(ring->far, extent);
}

static int await_window(struct petal_ring *ring, uint64_t deadline_ns)
{
	int err = 0;

	if (ring->claimed)
		return -EBUSY;
	while (err == 0 &&
	       ring->sequence - accepted_of(ring->far) >= PETAL_LOG_WINDOW)
		err = hear(ring, PETAL_LEVEL_LOCAL, deadline_ns);
	return err == -ETIMEDOUT ? -EAGAIN : err;
}

int petal_far_claim(struct petal_ring *ring, uint32_t length,
		    uint64_t deadline_ns, void **ret_payload)
{
	int err = await_window(ring, deadline_ns);
	void *room = err < 0 ? NULL : room_for(ring->far, length);

	if (room == NULL)
		return err < 0 ? err : -ENOMEM;
	*ret_payload = room;
	return 0;
}

/* @parts: the first one is free for @put */
static int send_put(struct petal_ring *ring, enum petal_far_type type,
		    struct petal_far_put *put, struct iovec *parts,
		    unsigned count, uint32_t length, uint64_t deadline_ns,
		    struct petal_ring_ticket *ret_ticket)
{
	struct petal_far *far = ring->far;
	uint64_t extent =
		petal_record_extent(length + PETAL_RECORD_ENVELOPE_BYTES);
	struct petal_far_frame more;
	int err;

	put->for_ns = left_ns(deadline_ns);
	put->asks = put->ack_count > 0 || !will_get_in(ring, extent);
	/* Set it first, because news about it may come at once. */
	put->sequence = ++ring->sequence;
	parts[0] = (struct iovec){ put, sizeof(*put) };
	far->told = (enum petal_level)put->level;
	err = send_frame(ring, type, parts, count);
	if (err == 0 && put->asks) {
		err = hear_answer(ring, &more, NULL);
		/*
		 * The record may be in the ring. A later wait says that nobody
		 * knows.
		 */
		if (is_closed(far))
			err = 0;
	}
	if (err != 0) {
		ring->sequence--;
		return err < 0 ? err : lose(ring);
	}
	far->sent_bytes += extent;
	far->sent_upto[ring->sequence % PETAL_LOG_WINDOW] = far->sent_bytes;
	*ret_ticket =
		(struct petal_ring_ticket){ ring->sequence, ring->sequence };
	return 0;
}

int petal_far_put(struct petal_ring *ring, const struct petal_output *message,
		  uint64_t deadline_ns, struct petal_ring_ticket *ret_ticket)
{
	struct petal_far_put put = { .level = next_level(ring),
				     .queue = message->queue };
	struct iovec parts[2] = {
		[1] = { (void *)message->bytes, message->length },
	};
	int err;

	if (message->queue > ring->log.geometry.queue_count)
		return -EINVAL;
	if (message->length > petal_ring_length_max(ring))
		return -EMSGSIZE;
	err = await_window(ring, deadline_ns);
	return err < 0 ? err
		       : send_put(ring, PETAL_FAR_PUBLISH, &put, parts, 2,
				  message->length, deadline_ns, ret_ticket);
}

static struct held *find_held(const struct petal_far *far,
			      const struct petal_message *message)
{
	for (unsigned i = 0; i < far->held_count; i++) {
		struct held *held = &far->held[i];

		if (held->until_ns != 0 && held->lsn == message->lsn &&
		    held->index == message->index &&
		    held->queue == message->queue)
			return held;
	}
	return NULL;
}

static void let_go(struct petal_far *far, const struct petal_message *message)
{
	struct held *held = find_held(far, message);

	if (held != NULL)
		held->until_ns = 0;
}

int petal_far_pass(struct petal_ring *ring, const struct petal_message *inputs,
		   unsigned input_count, const struct petal_output *outputs,
		   unsigned output_count, uint64_t deadline_ns,
		   struct petal_ring_ticket *ret_ticket)
{
	struct petal_far_put put = { .level = next_level(ring),
				     .ack_count = input_count };
	uint64_t positions[PETAL_TXN_ACKS_MAX];
	struct iovec parts[3] = {
		[1] = { positions, input_count * sizeof(positions[0]) },
	};
	uint32_t length;
	int err = petal_txn_bytes(input_count, outputs, output_count, &length);

	if (err == 0 &&
	    length > ring->log.ring.length_max - PETAL_RECORD_ENVELOPE_BYTES)
		err = -EMSGSIZE;
	if (err == 0)
		err = await_window(ring, deadline_ns);
	if (err < 0)
		return err;
	parts[2].iov_base = room_for(ring->far, length);
	parts[2].iov_len = length;
	if (parts[2].iov_base == NULL)
		return -ENOMEM;
	for (unsigned i = 0; i < input_count; i++)
		positions[i] = inputs[i].pos;
	petal_txn_write(parts[2].iov_base, inputs, input_count, outputs,
			output_count,
			petal_txn_number(ring->span_seed, ring->sequence + 1));
	err = send_put(ring, PETAL_FAR_PASS, &put, parts, 3, length,
		       deadline_ns, ret_ticket);
	for (unsigned i = 0; err == 0 && i < input_count; i++)
		let_go(ring->far, &inputs[i]);
	return err;
}

/* Messages. */

/*
 * Finds a place for a message. If the same message came before, it gets its old
 * place, because a program may still read there.
 */
static struct held *find_place(struct petal_far *far,
			       const struct petal_message *message,
			       uint32_t length)
{
	struct held *place = find_held(far, message);
	uint64_t now_ns = petal_clock_now_ns();

	for (unsigned i = 0; place == NULL && i < far->held_count; i++) {
		if (far->held[i].until_ns <= now_ns)
			place = &far->held[i];
	}
	if (place == NULL && far->held_count < HELD_MAX) {
		unsigned count = far->held_count == 0 ? 8 : 2 * far->held_count;
		struct held *more =
			realloc(far->held, count * sizeof(far->held[0]));

		if (more == NULL)
			return NULL;
		place = &more[far->held_count];
		memset(place, 0,
		       (count - far->held_count) * sizeof(far->held[0]));
		far->held = more;
		far->held_count = count;
	}
	if (place != NULL && (place->bytes == NULL || place->room < length)) {
		void *bytes = realloc(place->bytes, length + 1);

		if (bytes == NULL)
			return NULL;
		place->bytes = bytes;
		place->room = length;
	}
	return place;
}

/*
 * Returns how long the bytes can be read. A queue's only taker may read them
 * until it has acknowledged them.
 */
static uint64_t lease_until_ns(const struct petal_ring *ring, uint32_t queue)
{
	return (ring->far->owned & 1u << queue) != 0
		       ? PETAL_CLOCK_NEVER
		       : petal_clock_after_ns(
				 petal_clock_now_ns() + LATE_NS,
				 ring->log.queues[queue - 1].lease_ns);
}

static int ask_about(struct petal_ring *ring, enum petal_far_type type,
		     const struct petal_message *message, uint64_t for_ns,
		     int reason)
{
	struct petal_far_ask wish = {
		.queue = message->queue,
		.index = message->index,
		.lsn = message->lsn,
		.ordinal = message->ordinal,
		.lease = message->lease,
		.for_ns = for_ns,
		.reason = reason,
	};
	struct petal_far_frame more;

	return ask(ring, type, &wish, &more, NULL);
}

static int far_release(struct petal_ring *ring,
		       const struct petal_message *message, uint64_t after_ns,
		       int reason)
{
	let_go(ring->far, message);
	return ask_about(ring, PETAL_FAR_RELEASE, message, after_ns, reason);
}

int petal_far_take(struct petal_ring *ring, uint32_t queue,
		   uint64_t deadline_ns, struct petal_message *ret_message)
{
	struct petal_far_ask wish = { .queue = queue,
				      .for_ns = left_ns(deadline_ns) };
	struct petal_message about;
	struct petal_far_frame more;
	uint32_t length, trace_bytes;
	struct held *held;
	uint64_t stamp = 0;
	int err = ask(ring, PETAL_FAR_TAKE, &wish, &more, &stamp);

	if (err != 0)
		return err;
	if (more.length < sizeof(about))
		return lose(ring);
	memcpy(&about, more.body, sizeof(about));
	length = more.length - (uint32_t)sizeof(about);
	trace_bytes = length - about.length;
	if (about.length > length || about.queue != queue ||
	    (trace_bytes != 0 && trace_bytes != sizeof(struct petal_trace)))
		return lose(ring);
	held = find_place(ring->far, &about, length);
	if (held == NULL) {
		far_release(ring, &about, 0, 0);
		return -ENOMEM;
	}
	if (length > 0)
		memcpy(held->bytes, more.body + sizeof(about), length);
	held->lsn = about.lsn;
	held->stamp = stamp;
	held->queue = queue;
	held->index = about.index;
	held->until_ns = lease_until_ns(ring, queue);
	about.bytes = (uint8_t *)held->bytes + trace_bytes;
	about.trace = trace_bytes == 0 ? NULL : petal_txn_trace(about.bytes);
	if (about.lapse_ns != 0)
		about.lapse_ns = petal_clock_after_ns(petal_clock_now_ns(),
						      about.lapse_ns);
	*ret_message = about;
	return 0;
}

/* All messages of a record have one stamp, and a free place still knows it. */
int petal_far_stamp(const struct petal_ring *ring,
		    const struct petal_message *message, uint64_t *ret_stamp)
{
	for (unsigned i = 0; i < ring->far->held_count; i++) {
		if (ring->far->held[i].lsn == message->lsn) {
			*ret_stamp = ring->far->held[i].stamp;
			return 0;
		}
	}
	return -ESTALE;
}

static int far_extend(struct petal_ring *ring,
		      const struct petal_message *message, uint64_t for_ns)
{
	struct held *held = find_held(ring->far, message);
	int err = ask_about(ring, PETAL_FAR_EXTEND, message, for_ns, 0);

	if (err == 0 && held != NULL && held->until_ns != PETAL_CLOCK_NEVER)
		held->until_ns = petal_clock_after_ns(
			petal_clock_now_ns() + LATE_NS, for_ns);
	return err;
}

static int far_own(struct petal_ring *ring, uint32_t queue, bool is_evictable)
{
	struct petal_far_ask wish = { .queue = queue, .level = is_evictable };
	struct petal_far_frame more;
	int err = ask(ring, PETAL_FAR_OWN, &wish, &more, NULL);

	if (err == 0)
		ring->far->owned |= 1u << queue;
	return err;
}

static int far_await(struct petal_ring *ring, uint32_t queue, uint64_t lsn,
		     uint32_t index, enum petal_fate until,
		     uint64_t deadline_ns)
{
	struct petal_far_ask wish = {
		.queue = queue,
		.index = index,
		.lsn = lsn,
		.for_ns = left_ns(deadline_ns),
		.level = until,
	};
	struct petal_far_frame more;

	return ask(ring, PETAL_FAR_AWAIT, &wish, &more, NULL);
}

static int far_outcome(struct petal_ring *ring, uint64_t session,
		       uint64_t sequence, enum petal_level level,
		       uint64_t deadline_ns, uint64_t *ret_lsn)
{
	struct petal_far_ask wish = {
		.for_ns = left_ns(deadline_ns),
		.session = session,
		.sequence = sequence,
		.level = level,
	};
	struct petal_far_frame more;
	uint64_t lsn;
	int err = ask(ring, PETAL_FAR_OUTCOME, &wish, &more, &lsn);

	if (err >= 0 && ret_lsn != NULL)
		*ret_lsn = lsn;
	return err;
}

static int far_depths(struct petal_ring *ring,
		      struct petal_ring_depths *ret_depths,
		      struct petal_queue_counts *ret_counts)
{
	size_t size = PETAL_LOG_QUEUES_MAX * sizeof(*ret_counts);
	struct petal_far_ask wish = { 0 };
	struct petal_far_frame more;
	int err = ask(ring, PETAL_FAR_DEPTHS, &wish, &more, NULL);

	if (err != 0)
		return err;
	if (more.length != sizeof(*ret_depths) + size)
		return lose(ring);
	memcpy(ret_depths, more.body, sizeof(*ret_depths));
	if (ret_counts != NULL)
		memcpy(ret_counts, more.body + sizeof(*ret_depths), size);
	return 0;
}

const struct ring_operations ring_far_operations = {
	.close = far_close,
	.is_lost = far_is_lost,
	.arm = far_arm,
	.sleep = far_sleep,
	.signal = far_signal,
	.outcome = far_outcome,
	.await = far_await,
	.release = far_release,
	.extend = far_extend,
	.own = far_own,
	.depths = far_depths,
};

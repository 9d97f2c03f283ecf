/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves one client of released.h. To petald, this thread is a program of its own host that
 * has the ring open.
 *
 *    sleep until the client, the ring or petald has something new
 *    for each complete frame: do what it requests, and answer
 *    if the client's records have come further: tell it
 *
 * If the client has to wait, this thread waits in short steps, and checks the
 * connection in between. When this thread ends, all messages of the client go
 * back.
 *
 * A record without an answer must get into the ring, because the client goes on
 * as if it were there. So some room is reserved for such records, and nobody
 * else uses it:
 *
 *    0         5/16  3/8       7/16         1/2                              1
 *    | new work       | passed, | promised   | the taker of the oldest       |
 *    |                | carried |            | message                       |
 *
 * Between 3/8 and 25/64 each queue has a small part of its own: see
 * fabric/protocol/room.h.
 *
 * The opening with the number n may use 1/n of 1/128 of the ring. All 95
 * openings together need at most 5.2 times 1/128, in whatever order they come
 * and go. When more than 5/16 of the ring is in use, or while a queue is
 * closed, nothing more is promised. Records that were promised before still get
 * in.
 *
 * Only takers of the oldest message, one after the other, can fill the reserved
 * room, too. Then the record waits here until there is room. If the connection
 * ends before, the client asks what became of the record. A client that sends
 * more than it was promised could fill the ring for good, so its connection is
 * ended.
 *
 * A client does not wait for an answer to each put, so it cannot learn in time
 * that the ring is full. Therefore the ring reserves up to 1/128 of its room
 * for each client. The client waits only if a put needs more, or if more than
 * 5/16 of the ring is in use.
 *
 * The thread takes no messages in advance, because their leases would begin
 * too early. A primary that is cut off cannot name its successor, so the
 * client's own petald signals that by an eventfd. Price: a thread for each
 * open ring, and two more context switches for each call. Thousands of
 * clients use fabric/client.h, where they share one opening.
 */
#include "fabric/front/visit.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "fabric/net/psk.h"
#include "fabric/protocol/room.h"
#include "fabric/ring.h"
#include "fabric/ring/remote.h"
#include "fabric/ring/remote_line.h"
#include "fabric/protocol/txn.h"
#include "shm/clock.h"
#include "shm/error.h"

#define PIECE_NS PETAL_MS(10)
#define HELD_NS PETAL_S(2)
#define OPEN_NS PETAL_S(2)
#define LOOK_MS 100
#define LOOK_IDLE_MS 1000
/* The client may ask for the level of each record whose outcome is kept. */
#define ENDS (2 * PETAL_LOG_WINDOW)
/* If only acceptance is new, tell the client after half of its window. */
#define ACCEPTED_MANY (PETAL_LOG_WINDOW / 2)

struct visit {
	struct petal_far_line line;
	struct petal_node node;
	struct petal_ring ring;
	bool has_node, has_ring;
	enum petal_level level; /* the level that the client wants to hear of */
	uint64_t ends[ENDS];    /* the ends of its records, by sequence */
	uint64_t put_bytes; /* bytes of all its records, and up to each one */
	uint64_t put_upto[ENDS];
	/* put_bytes may grow to this without answers. */
	uint64_t promised_bytes;
	struct petal_far_news told; /* the last news that was sent */
	uint64_t told_ns;
	struct petal_txn txn; /* of the present frame */
	struct petal_message inputs[PETAL_TXN_ACKS_MAX];
	struct petal_output outputs[PETAL_TXN_PUTS_MAX];
};

/* News. */

/* Returns the last record of this client that has reached a level. */
static uint64_t reached(const struct visit *v, enum petal_level level)
{
	/* [MARK] The outcomes before this position can be read. */
	uint64_t mark = petal_load(&v->ring.log.marks->level_pos[level],
				   PETAL_ACQUIRE(MARK));
	uint64_t sequence = v->told.reached[level], last = v->ring.sequence;

	if (last - sequence > ENDS)
		sequence = last - ENDS;
	while (sequence < last && v->ends[(sequence + 1) % ENDS] <= mark)
		sequence++;
	return sequence;
}

/*
 * Notes how many bytes these news allow. The client may use any news that it
 * gets.
 */
static void promise(struct visit *v, const struct petal_far_news *news)
{
	uint64_t bytes =
		v->put_upto[news->accepted % ENDS] + news->unasked_bytes;

	if (bytes > v->promised_bytes)
		v->promised_bytes = bytes;
}

static int send_news(struct visit *v, const struct petal_far_news *news)
{
	int64_t outcomes[PETAL_LOG_WINDOW];
	unsigned count = 0;

	for (uint64_t s = v->told.accepted + 1; s <= news->accepted; s++) {
		uint64_t lsn = 0;
		int err = petal_ring_outcome(&v->ring, s, &lsn);

		if (count == PETAL_LOG_WINDOW)
			return -PETAL_ECORRUPT;
		outcomes[count++] = err == 0 ? (int64_t)lsn : err;
	}
	promise(v, news);
	v->told = *news;
	v->told_ns = petal_clock_now_ns();
	return petal_far_line_send(
		&v->line, PETAL_FAR_NEWS,
		(struct iovec[]){ { (void *)news, sizeof(*news) },
				  { outcomes, count * sizeof(outcomes[0]) } },
		2);
}

/*
 * Returns how many bytes the client may send without answers. The queue of a
 * record is not known yet, so one closed queue is enough to promise nothing.
 */
static uint64_t unasked_bytes(const struct visit *v)
{
	const struct petal_log *log = &v->ring.log;
	uint64_t whole = log->geometry.data_bytes;
	uint64_t window = petal_room_window(log);

	if (petal_room_is_closed(log, UINT32_MAX) ||
	    petal_room_is_journal_full(log) ||
	    petal_room_backlog(log) > whole / 16 * 5 ||
	    petal_mpsc_used(&log->ring) > whole / 16 * 5)
		return 0;
	return (window < whole / 128 ? window : whole / 128) / v->ring.owner;
}

static struct petal_far_news look(const struct visit *v)
{
	struct petal_far_news news = { .unasked_bytes = unasked_bytes(v) };

	for (unsigned i = PETAL_LEVEL_LOCAL; i < PETAL_LEVEL_COUNT; i++)
		news.reached[i] = reached(v, (enum petal_level)i);
	news.accepted =
		petal_load(&v->ring.log.owners[v->ring.owner].accepted_sequence,
			   PETAL_ACQUIRE(OUTCOME));
	return news;
}

/*
 * Tells the client what is new, if it wants to know that. Also asks for a
 * signal when there is more.
 * @awaited: the client waits for an answer, so a sign of life is also due
 */
static int tell(struct visit *v, bool awaited)
{
	struct petal_far_news news = look(v);
	struct petal_ring_ticket next;

	next.sequence = news.reached[v->level] + 1;
	next.end_pos = v->ends[next.sequence % ENDS];
	if (next.sequence <= v->ring.sequence)
		petal_ring_signal(&v->ring, &next, v->level);
	if (news.reached[v->level] > v->told.reached[v->level] ||
	    news.accepted - v->told.accepted >= ACCEPTED_MANY ||
	    (awaited && petal_clock_now_ns() >= v->told_ns + PETAL_FAR_WORD_NS))
		return send_news(v, &news);
	return 0;
}

/* Waiting on behalf of the client. */

static bool has_left(const struct visit *v)
{
	struct pollfd client = { .fd = v->line.fd, .events = POLLRDHUP };

	return poll(&client, 1, 0) == 1;
}

static uint64_t piece_of(uint64_t end_ns)
{
	uint64_t piece_ns = petal_clock_now_ns() + PIECE_NS;

	return piece_ns < end_ns ? piece_ns : end_ns;
}

static bool goes_on(struct visit *v, uint64_t end_ns)
{
	return petal_clock_now_ns() < end_ns && !has_left(v) &&
	       tell(v, true) == 0;
}

static uint64_t end_of(uint64_t for_ns)
{
	return petal_clock_after_ns(petal_clock_now_ns(), for_ns);
}

/* Answers. */

static int answer_with(struct visit *v, int status, uint64_t value,
		       const struct iovec *more, unsigned count)
{
	struct petal_far_answer answer = { .status = status, .value = value };
	struct iovec parts[4] = { { &answer, sizeof(answer) } };

	for (unsigned i = 0; i < count; i++)
		parts[i + 1] = more[i];
	return petal_far_line_send(&v->line, PETAL_FAR_ANSWER, parts,
				   count + 1);
}

static int answer(struct visit *v, int status)
{
	return answer_with(v, status, 0, NULL, 0);
}

/* Records. */

/* Reads the rest of a PUBLISH frame: a message. */
static int read_publish(struct visit *v, const struct petal_far_put *put,
			const uint8_t *at, uint32_t length)
{
	v->txn.ack_count = 0;
	v->txn.put_count = 1;
	v->outputs[0] = (struct petal_output){
		.queue = put->queue,
		.length = length,
		.bytes = at,
	};
	return put->ack_count == 0 ? 0 : -PETAL_ECORRUPT;
}

/*
 * Reads the rest of a PASS frame: a position for each acknowledgement, and a
 * TXN.
 */
static int read_pass(struct visit *v, const struct petal_far_put *put,
		     const uint8_t *at, uint32_t length)
{
	const uint8_t *positions = at;
	uint32_t count = put->ack_count;
	int err;

	if (count > PETAL_TXN_ACKS_MAX || length < count * sizeof(uint64_t))
		return -PETAL_ECORRUPT;
	at += count * sizeof(uint64_t);
	length -= count * (uint32_t)sizeof(uint64_t);
	err = petal_txn_check(at, length, v->ring.log.geometry.queue_count,
			      &v->txn);
	if (err < 0 || v->txn.ack_count != count)
		return -PETAL_ECORRUPT;
	for (unsigned i = 0; i < count; i++) {
		const struct petal_txn_ack *ack = &v->txn.acks[i];

		v->inputs[i] = (struct petal_message){
			.queue = ack->queue,
			.index = ack->index,
			.lsn = ack->lsn,
			.ordinal = ack->ordinal,
			.lease = ack->lease,
		};
		memcpy(&v->inputs[i].pos, positions + i * sizeof(uint64_t),
		       sizeof(uint64_t));
	}
	for (unsigned i = 0; i < v->txn.put_count; i++)
		petal_txn_output(at, &v->txn, i, &v->outputs[i]);
	return 0;
}

static int put_now(struct visit *v, bool is_message, uint64_t deadline_ns,
		   struct petal_ring_ticket *ticket)
{
	return is_message
		       ? petal_ring_put(&v->ring, &v->outputs[0], deadline_ns,
					ticket)
		       : petal_ring_pass(&v->ring, v->inputs, v->txn.ack_count,
					 v->outputs, v->txn.put_count,
					 deadline_ns, ticket);
}

/*
 * Returns the bytes that a record takes in the ring, as the client counts them.
 */
static uint64_t extent_of(const struct petal_far_put *put, uint32_t length)
{
	uint64_t positions = put->ack_count * sizeof(uint64_t);

	return petal_record_extent((uint32_t)(length - positions) +
				   PETAL_RECORD_ENVELOPE_BYTES);
}

static int serve_put(struct visit *v, const struct petal_far_frame *frame)
{
	bool is_message = frame->type == PETAL_FAR_PUBLISH;
	struct petal_ring_ticket ticket;
	struct petal_far_put put;
	uint64_t end_ns, bytes;
	int err;

	if (frame->length < sizeof(put))
		return -PETAL_ECORRUPT;
	memcpy(&put, frame->body, sizeof(put));
	err = (is_message ? read_publish
			  : read_pass)(v, &put, frame->body + sizeof(put),
				       frame->length - (uint32_t)sizeof(put));
	if (err < 0 || put.sequence != v->ring.sequence + 1 ||
	    put.level == PETAL_LEVEL_NONE || put.level >= PETAL_LEVEL_COUNT)
		return -PETAL_ECORRUPT;
	bytes = v->put_bytes +
		extent_of(&put, frame->length - (uint32_t)sizeof(put));
	if (!put.asks && bytes > v->promised_bytes)
		return -PETAL_ECORRUPT;
	v->level = v->ring.waits_for = (enum petal_level)put.level;
	v->ring.promised = !put.asks;
	end_ns = end_of(put.asks ? put.for_ns : HELD_NS);
	err = put_now(v, is_message, 0, &ticket);
	while (err == -EAGAIN && goes_on(v, end_ns))
		err = put_now(v, is_message, piece_of(end_ns), &ticket);
	if (err == 0) {
		v->ends[ticket.sequence % ENDS] = ticket.end_pos;
		v->put_bytes = bytes;
		v->put_upto[ticket.sequence % ENDS] = bytes;
	}
	return put.asks ? answer(v, err) : err;
}

/* Other requests. */

static int serve_take(struct visit *v, const struct petal_far_ask *ask)
{
	uint64_t end_ns = end_of(ask->for_ns);
	struct petal_message message = { 0 };
	struct iovec parts[3];
	uint64_t stamp = 0;
	int err = petal_ring_take(&v->ring, ask->queue, 0, &message);

	while (err == 1 && goes_on(v, end_ns))
		err = petal_ring_take(&v->ring, ask->queue, piece_of(end_ns),
				      &message);
	if (err == 0)
		err = petal_ring_stamp(&v->ring, &message, &stamp);
	if (err != 0)
		return answer(v, err);
	parts[0] = (struct iovec){ &message, sizeof(message) };
	parts[1] = (struct iovec){
		(void *)message.trace,
		message.trace == NULL ? 0 : sizeof(*message.trace),
	};
	parts[2] = (struct iovec){ (void *)message.bytes, message.length };
	message.bytes = NULL;
	/*
	 * The clock of the client's host differs, so send the time that is
	 * left.
	 */
	message.lapse_ns =
		petal_message_left_ns(&message, petal_clock_now_ns());
	message.trace = NULL;
	return answer_with(v, 0, stamp, parts, 3);
}

static int serve_await(struct visit *v, const struct petal_far_ask *ask)
{
	uint64_t end_ns = end_of(ask->for_ns);
	struct petal_ring_watch watch;
	int fate = petal_ring_watch_init(&v->ring, ask->queue, ask->lsn,
					 ask->index,
					 (enum petal_fate)ask->level, &watch);

	if (fate < 0)
		return answer(v, fate);
	do
		fate = petal_ring_watch(&v->ring, &watch, piece_of(end_ns));
	while (fate >= 0 && fate < (int)watch.until && goes_on(v, end_ns));
	return answer(v, fate);
}

static int serve_outcome(struct visit *v, const struct petal_far_ask *ask)
{
	uint64_t end_ns = end_of(ask->for_ns), lsn = 0;
	int err;

	do
		err = petal_producer_outcome(&v->ring, ask->session,
					     ask->sequence,
					     (enum petal_level)ask->level,
					     piece_of(end_ns), &lsn);
	while ((err == -ETIMEDOUT || err == 1) && goes_on(v, end_ns));
	return answer_with(v, err, lsn, NULL, 0);
}

static int serve_depths(struct visit *v)
{
	struct petal_queue_counts counts[PETAL_LOG_QUEUES_MAX] = { 0 };
	struct petal_ring_depths depths;
	int err = petal_ring_depths(&v->ring, &depths, counts);

	if (err < 0) {
		answer(v, err);
		return err;
	}
	return answer_with(v, 0, 0,
			   (struct iovec[]){ { &depths, sizeof(depths) },
					     { counts, sizeof(counts) } },
			   2);
}

/* Answers a sign of life, which the client asks for once a second. */
static int serve_level(struct visit *v, const struct petal_far_ask *ask)
{
	int err = petal_ring_look(&v->ring);
	struct petal_far_news news;

	if (ask->level == PETAL_LEVEL_NONE || ask->level >= PETAL_LEVEL_COUNT)
		return -PETAL_ECORRUPT;
	v->level = (enum petal_level)ask->level;
	news = look(v);
	return err < 0 ? err : send_news(v, &news);
}

static int serve_ask(struct visit *v, const struct petal_far_frame *frame)
{
	struct petal_message message;
	struct petal_far_ask ask;

	if (frame->length != sizeof(ask))
		return -PETAL_ECORRUPT;
	memcpy(&ask, frame->body, sizeof(ask));
	message = (struct petal_message){
		.queue = ask.queue,
		.index = ask.index,
		.lsn = ask.lsn,
		.ordinal = ask.ordinal,
		.lease = ask.lease,
	};
	switch ((enum petal_far_type)frame->type) {
	case PETAL_FAR_LEVEL:
		return serve_level(v, &ask);
	case PETAL_FAR_TAKE:
		return serve_take(v, &ask);
	case PETAL_FAR_RELEASE:
		return answer(v, petal_ring_release(&v->ring, &message,
						    ask.for_ns, ask.reason));
	case PETAL_FAR_EXTEND:
		return answer(v, petal_ring_extend(&v->ring, &message,
						   ask.for_ns));
	case PETAL_FAR_OWN:
		return answer(v,
			      ask.level != 0
				      ? petal_ring_occupy(&v->ring, ask.queue)
				      : petal_ring_own(&v->ring, ask.queue));
	case PETAL_FAR_AWAIT:
		return serve_await(v, &ask);
	case PETAL_FAR_OUTCOME:
		return serve_outcome(v, &ask);
	case PETAL_FAR_DEPTHS:
		return serve_depths(v);
	case PETAL_FAR_CLOSE:
		petal_ring_close(&v->ring);
		v->has_ring = false;
		answer(v, 0);
		return -EPIPE;
	default:
		return -PETAL_ECORRUPT;
	}
}

static int serve_frames(struct visit *v)
{
	struct petal_far_frame frame;
	int err;

	while ((err = petal_far_line_next(&v->line, &frame)) == 0) {
		petal_ring_heartbeat(&v->ring);
		err = frame.type == PETAL_FAR_PUBLISH ||
				      frame.type == PETAL_FAR_PASS
			      ? serve_put(v, &frame)
			      : serve_ask(v, &frame);
		if (err < 0)
			return err;
	}
	/*
	 * If a part of a frame has come, the client may already wait for its
	 * answer.
	 */
	return err == 1 ? tell(v, v->line.to > v->line.from) : err;
}

/*
 * Returns how long to sleep. Nothing wakes this thread when petald is stopped,
 * so it has to look by itself, to tell the client.
 */
static int patience_ms(const struct visit *v)
{
	return v->told.reached[v->level] < v->ring.sequence ? LOOK_MS
							    : LOOK_IDLE_MS;
}

/* Sleeps until the client, the ring or petald has something new. */
static int listen_to_all(struct visit *v)
{
	struct pollfd polls[] = {
		{ .fd = v->line.fd, .events = POLLIN },
		{ .fd = petal_ring_completion_fd(&v->ring), .events = POLLIN },
		{ .fd = v->node.fd, .events = POLLIN },
	};
	int count = poll(polls, 3, patience_ms(v));
	uint64_t times;

	if (count < 0)
		return errno == EINTR ? 0 : -errno;
	if (count > 0 && polls[0].revents != 0)
		return petal_far_line_fill(&v->line);
	if (count > 0 && polls[1].revents != 0 &&
	    read(polls[1].fd, &times, sizeof(times)) < 0 && errno != EAGAIN)
		return -errno;
	return petal_ring_look(&v->ring);
}

static int say_refusal(struct visit *v, int err)
{
	answer_with(
		v, err, 0,
		(struct iovec[]){ { v->node.error, strlen(v->node.error) } },
		1);
	return err;
}

/*
 * Whether this node may soon be able to open the ring. The client's node says
 * that this node leads it. So this petald may be about to hear that, or to
 * recover the ring. It is better to try again here, because the client would
 * need a token for each try.
 */
static bool may_open_soon(int err)
{
	return err == -ENOENT || err == -EAGAIN || err == -PETAL_EDATALOSS ||
	       err == -PETAL_ECORRUPT;
}

static int find_ring(struct visit *v, const char *name)
{
	const struct timespec pause = petal_clock_timespec(PIECE_NS);
	uint64_t end_ns = end_of(OPEN_NS);
	int err = petal_ring_open_here(&v->node, name, &v->ring);

	while (may_open_soon(err) && petal_clock_now_ns() < end_ns &&
	       !has_left(v)) {
		nanosleep(&pause, NULL);
		err = petal_ring_open_here(&v->node, name, &v->ring);
	}
	return err;
}

static int open_ring(struct visit *v, const char *dir, const char *name)
{
	struct petal_far_opened opened = { 0 };
	int err = petal_node_attach(dir, &v->node);

	v->has_node = err == 0;
	if (err == 0)
		err = find_ring(v, name);
	v->has_ring = err == 0;
	if (err < 0)
		return say_refusal(v, err);
	v->level = PETAL_LEVEL_LOCAL;
	v->line.length_max = v->ring.log.ring.length_max + PETAL_FAR_MORE_BYTES;
	opened.session = v->ring.session;
	opened.loss_epoch = v->ring.loss_epoch;
	opened.loss_lsn = v->ring.loss_lsn;
	opened.degraded_epoch = v->ring.degraded_epoch;
	opened.unasked_bytes = v->promised_bytes = unasked_bytes(v);
	opened.length_max = v->ring.log.ring.length_max;
	opened.geometry = v->ring.log.geometry;
	return answer_with(v, 0, 0,
			   (struct iovec[]){ { &opened, sizeof(opened) } }, 1);
}

/*
 * The client has not closed the ring, so its messages count as those of a dead process. The
 * request of petal_ring_close() would say otherwise, so that call gets no connection.
 */
static void bury(struct visit *v)
{
	json_t *request = json_pack("{s:s}", "op", "ring-bury");
	int fd = v->node.fd;

	v->node.fd = -1;
	petal_ring_close(&v->ring);
	v->node.fd = fd;
	petal_node_tell(&v->node, request);
	json_decref(request);
}

/* Makes the TLS handshake, and then opens the ring that the client names. */
static int open_secure(struct visit *v, const char *dir, const uint8_t *key)
{
	uint64_t end_ns = end_of(PETAL_FAR_PATIENCE_NS);
	char name[sizeof(v->ring.name)];
	struct petal_far_frame frame;
	int err;

	v->line.tls = tls_psk_open(false, key);
	if (v->line.tls == NULL)
		return -ENOMEM;
	err = tls_psk_connect(v->line.tls, v->line.fd, -1, end_ns);
	while (err == 0 && (err = petal_far_line_fill(&v->line)) == 0 &&
	       (err = petal_far_line_next(&v->line, &frame)) == 1)
		err = petal_far_line_wait(&v->line, end_ns);
	if (err != 0)
		return err;
	if (frame.type != PETAL_FAR_RING || frame.length != sizeof(name) ||
	    memchr(frame.body, 0, sizeof(name)) == NULL)
		return -PETAL_ECORRUPT;
	memcpy(name, frame.body, sizeof(name));
	return open_ring(v, dir, name);
}

int front_visit(int fd, const char *dir, const char *ring, const uint8_t *key)
{
	struct visit *v = calloc(1, sizeof(*v));
	int err;

	if (v == NULL)
		return -ENOMEM;
	petal_far_line_init(&v->line, fd, PETAL_FAR_MORE_BYTES);
	err = key != NULL ? open_secure(v, dir, key) : open_ring(v, dir, ring);
	while (err == 0) {
		err = serve_frames(v);
		if (err == 0)
			err = listen_to_all(v);
	}
	if (v->has_ring)
		bury(v);
	if (v->has_node)
		petal_node_detach(&v->node);
	v->line.fd = -1;
	petal_far_line_fini(&v->line);
	free(v);
	return err == -EPIPE || err == -ECONNRESET ? 0 : err;
}
